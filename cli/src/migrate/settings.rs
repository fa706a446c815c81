//! The settings with which the source's sessions begin: those of the server, of the database and of its roles.

use super::client::Client;
use super::database::DatabaseStatement;
use super::roles::NEEDED;
use super::source::Source;
use super::sql::{identifier, literal, select};
use super::words::{split, unquoted};
use orrerydb::Result;
use std::collections::BTreeMap;

/// These change what an expression gives. The values are Orrery's defaults.
const OF_EXPRESSIONS: [(&str, &str); 7] = [
    ("search_path", "\"$user\", public"),
    ("timezone", "UTC"),
    ("datestyle", "ISO, MDY"),
    ("intervalstyle", "postgres"),
    ("default_text_search_config", "pg_catalog.english"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "1"),
];
const ISOLATION: (&str, &str) = ("default_transaction_isolation", "read committed");

pub struct Setting {
    /// `None` for all roles.
    pub role: Option<String>,
    is_for_all_databases: bool,
    pub name: String,
    value: String,
}

/// A later one overrides an earlier one. Of the server's configuration, it has only what changes answers.
pub fn read(source: &mut Source<'_>) -> Result<Vec<Setting>> {
    let mut settings = Vec::new();
    // The usual connection has overridden them.
    let fresh = &mut Client::connect(source.address, &[])?;
    for [name, value, origin] in select(fresh, "SELECT name, setting, source FROM pg_catalog.pg_settings")? {
        let name = name.to_ascii_lowercase();
        if matches!(origin.as_str(), "configuration file" | "command line" | "environment variable")
            && OF_EXPRESSIONS
                .into_iter()
                .chain([ISOLATION])
                .any(|(known, default)| name == known && value != default)
        {
            settings.push(Setting { role: None, is_for_all_databases: true, name, value });
        }
    }
    let stored = format!(
        "{NEEDED} SELECT rolname, setdatabase = 0, lower(split_part(entry, '=', 1)), substr(entry, strpos(entry, '=') + 1)
        FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole, db, unnest(setconfig) entry
        WHERE setdatabase IN (0, db.oid) AND (setrole = 0 OR setrole IN (TABLE needed)) ORDER BY setrole, setdatabase"
    );
    for [role, is_global, name, value] in select(&mut source.client, &stored)? {
        settings.push(Setting {
            role: (!role.is_empty()).then_some(role),
            is_for_all_databases: is_global == "t",
            name,
            value,
        });
    }
    Ok(settings)
}

/// The values that a role's expressions depend on, by name. The application's own settings have a dot in theirs.
pub fn of_role<'a>(settings: &'a [Setting], role: &str) -> BTreeMap<&'a str, &'a str> {
    let mut values = BTreeMap::from(OF_EXPRESSIONS);
    for setting in settings.iter().filter(|setting| setting.role.as_ref().is_none_or(|name| name == role)) {
        if values.contains_key(setting.name.as_str()) || setting.name.contains('.') {
            values.insert(&setting.name, &setting.value);
        }
    }
    values
}

impl Setting {
    /// It names no value, which may be a secret.
    pub fn label(&self) -> String {
        let holder = self.role.as_ref().map_or("the database".to_owned(), |role| format!("role \"{role}\""));
        format!("the default of {} for {holder}", self.name)
    }

    pub fn fact(&self) -> String {
        format!("{} = {}", self.label(), self.value)
    }

    /// A role that the target had before keeps its settings in other databases.
    pub fn statement(&self, known_roles: &[String]) -> DatabaseStatement {
        let mut items = vec![literal(&self.value)];
        if self.name == "search_path" && !self.value.is_empty() {
            items = split(&self.value, b", ").into_iter().map(|schema| literal(&unquoted(schema))).collect();
        }
        let name = Vec::from_iter(self.name.split('.').map(identifier)).join(".");
        let set = format!("SET {name} TO {}", items.join(", "));
        match &self.role {
            None => DatabaseStatement::new("ALTER DATABASE", &set),
            Some(role) if self.is_for_all_databases && !known_roles.contains(role) => {
                DatabaseStatement { parts: vec![format!("ALTER ROLE {} {set}", identifier(role))] }
            }
            Some(role) => {
                DatabaseStatement::new(&format!("ALTER ROLE {} IN DATABASE", identifier(role)), &set)
            }
        }
    }
}
