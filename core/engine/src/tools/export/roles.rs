//! Roles with their passwords' verifiers, memberships and settings.

use super::syntax::{list, literal, name};
use crate::state::settings::values::identifiers;
use orrery_types::SqlType;
use orrery_types::catalog::access::{Access, Attribute, MembershipOptions, Role, RoleId, StoredSettings};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};

/// The statements that create the roles in a database that has none.
pub(crate) fn statements(access: &Access) -> Vec<String> {
    let mut all = Vec::new();
    for role in access.roles.values().filter(|it| it.id.is_created() || it.id == RoleId::BUILT_IN) {
        let verb = if role.id.is_created() { "CREATE" } else { "ALTER" };
        all.push(format!("{verb} ROLE {} {}", name(&role.name), options(role).join(" ")));
        all.extend(settings(&format!("ROLE {}", name(&role.name)), &role.settings));
    }
    for role in access.roles.values() {
        for it in &role.memberships {
            let with = with_clause(it.options);
            let grantor = access.role(it.grantor).map(|it| format!(" GRANTED BY {}", name(&it.name)));
            let (group, member) = (name(access.name_of(it.group)), name(&role.name));
            all.push(format!("GRANT {group} TO {member}{with}{}", grantor.unwrap_or_default()));
        }
    }
    all
}

/// `ALTER whose SET …` for each.
pub(super) fn settings(whose: &str, all: &StoredSettings) -> Vec<String> {
    let one = |(setting, value): &(String, String)| {
        let schemas = identifiers(value).filter(|_| setting == "search_path");
        let value = schemas.map_or_else(|| literal(value), |it| list(it.iter().map(|it| literal(it))));
        format!("ALTER {whose} SET {} TO {value}", name(setting))
    };
    all.iter().map(one).collect()
}

fn options(role: &Role) -> Vec<String> {
    let mut words =
        Attribute::ALL.map(|(it, word)| format!("{}{word}", if role.has(it) { "" } else { "NO" })).to_vec();
    let timestamp =
        |micros| text::format(&Datum::Timestamptz(micros), SqlType::Timestamptz, FormatSettings::default());
    words.extend(role.connection_limit.map(|it| format!("CONNECTION LIMIT {it}")));
    words.extend(role.verifier.as_ref().map(|it| format!("PASSWORD {}", literal(it))));
    words.extend(role.valid_until.map(|it| format!("VALID UNTIL {}", literal(&timestamp(it)))));
    words
}

fn with_clause(options: MembershipOptions) -> String {
    let mut words = Vec::from_iter(options.is_admin.then_some("ADMIN OPTION"));
    words.extend(options.inherit.map(|inherits| if inherits { "INHERIT TRUE" } else { "INHERIT FALSE" }));
    words.extend(options.refuses_set.then_some("SET FALSE"));
    if words.is_empty() { String::new() } else { format!(" WITH {}", words.join(", ")) }
}
