//! `settings.md`, from `pg_settings`. Each of its categories is a part of the page.

use super::{assert_current, code, table};
use orrerydb::{Database, Outcome};
use std::collections::BTreeMap;

/// The category of the settings that change nothing, of which the page lists only the names.
const WITHOUT_EFFECT: &str = "Other Platforms and Clients";
/// The category of the settings that can be set only to the value that they have.
const FIXED: &str = "Preset Options";

struct Setting {
    category: String,
    name: String,
    default: String,
    description: String,
    context: String,
    choices: String,
}

fn settings() -> Vec<Setting> {
    let mut connection = Database::in_memory().unwrap().connect();
    let query = "select split_part(category, ' / ', -1), name, current_setting(name), short_desc, context,
                        array_to_string(enumvals, '`, `') from pg_settings order by name";
    let statement = connection.prepare(query).unwrap();
    let Outcome::Rows(rows) = connection.execute_statement(&statement, &[]).unwrap() else {
        panic!("no rows")
    };
    let setting = |row: orrerydb::Row| {
        let [category, name, default, description, context, choices] =
            std::array::from_fn(|column| row.text(column).unwrap().unwrap_or_default());
        Setting { category, name, default, description, context, choices }
    };
    rows.map(|row| setting(row.unwrap())).collect()
}

fn row(setting: &Setting) -> [String; 4] {
    let default = match setting.default.as_str() {
        _ if setting.name.starts_with("memory.") => "depends on `memory`".to_owned(),
        "" => "empty".to_owned(),
        value => code(value),
    };
    let changed_by = match setting.context.as_str() {
        _ if setting.category == FIXED => "nobody",
        "user" => "any session",
        "superuser" => "a superuser",
        "sighup" => "`ALTER SYSTEM`",
        "internal" => "nobody",
        other => panic!("{} has the context {other}", setting.name),
    };
    let mut meaning = setting.description.replace('<', "&lt;");
    if !setting.choices.is_empty() {
        meaning += &format!(" Values: {}.", code(&setting.choices));
    }
    [code(&setting.name), default, changed_by.to_owned(), meaning]
}

#[test]
fn the_page_has_every_setting() {
    let mut by_category: BTreeMap<String, Vec<Setting>> = BTreeMap::new();
    for setting in settings() {
        by_category.entry(setting.category.clone()).or_default().push(setting);
    }
    let part = |(category, settings): (String, Vec<Setting>)| {
        let text = match category.as_str() {
            WITHOUT_EFFECT => Vec::from_iter(settings.iter().map(|setting| code(&setting.name))).join(", "),
            _ => table(["setting", "default", "changed by", "meaning"], settings.iter().map(row)),
        };
        (category, text)
    };
    assert_current("settings.md", by_category.into_iter().map(part).collect());
}
