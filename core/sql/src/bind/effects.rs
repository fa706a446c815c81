//! What can be told of a query's effects without a catalog.

use crate::bind::expressions::window::is_window_function;
use crate::bind::system;
use orrery_expr::functions;
use orrery_parse::Parsed;
use orrery_parse::ast::{Query, SetExpr, Statement};

/// Built-in functions whose work outlasts the session.
const LASTING: [&str; 7] = [
    "nextval",
    "pg_notify",
    "setval",
    "pg_create_logical_replication_slot",
    "pg_drop_replication_slot",
    "pg_logical_slot_get_binary_changes",
    "pg_replication_slot_advance",
];

/// Whether a statement may leave a lasting effect. A query does by a change in WITH, by one of a few built-in functions, and for all that
/// is known here by any function of a user's. What views call is not seen.
pub fn may_write(parsed: &Parsed) -> bool {
    let Statement::Query(query) = &*parsed.statement else { return true };
    let is_harmless = |name: &String| is_built_in(name) && !LASTING.contains(&name.as_str());
    has_change(query)
        || !orrery_parse::called_functions(&parsed.text).is_ok_and(|all| all.iter().all(is_harmless))
}

/// Whether it calls a built-in function that acts on the session, such as `pg_sleep` or an advisory lock.
pub fn calls_effect(parsed: &Parsed) -> bool {
    let has_effect = |name: &String| {
        name == "set_config" || functions::scalars(name).iter().any(|it| functions::asks_sequence(it))
    };
    orrery_parse::called_functions(&parsed.text).is_ok_and(|all| all.iter().any(has_effect))
}

fn has_change(query: &Query) -> bool {
    query.with.iter().any(|it| it.change.is_some())
        || matches!(&query.body, SetExpr::Query(inner) if has_change(inner))
}

fn is_built_in(name: &str) -> bool {
    !functions::scalars(name).is_empty()
        || !functions::aggregates(name).is_empty()
        || functions::sets::is_set_function(name)
        || functions::extensions::time_series::NAMES.contains(&name)
        || is_window_function(name)
        || orrery_parse::is_sql_json_name(name)
        || orrery_parse::FILE_FUNCTIONS.contains(&name)
        || system::FUNCTIONS.contains(&name)
}
