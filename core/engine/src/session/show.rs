//! SHOW, `set_config` and ALTER SYSTEM: settings as they are, and as a query gives them.

use crate::observe::live;
use crate::session::all_settings;
use crate::session::control::set_text;
use crate::session::settings::{Settings, on_off};
use crate::session::{Session, StateGuard};
use crate::statement::bind::Ready;
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use arrow_array::{ArrayRef, Int64Array, StringArray};
use orrery_base::{Error, Result, SqlState};
use orrery_exec as exec;
use orrery_exec::Batch;
use orrery_parse::ast::SetValue;
use orrery_plan::Field;
use orrery_sql::bind::SetConfig;
use orrery_store::MemoryBudget;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// `SELECT set_config(…)`: changes settings, one after the other, and gives what they are then. Errors: 22004 without a name.
pub(crate) fn set_config(
    running: &mut Running<'_>,
    config: &SetConfig,
    ready: &Ready,
    params: &[Datum],
) -> Result<Execution> {
    let context = running.context(&ready.catalog, &config.param_types, params)?;
    let mut columns: Vec<ArrayRef> = Vec::with_capacity(config.calls.len());
    for [name, value, local] in &config.calls {
        let Datum::Text(name) = exec::constant_in(&context, name)? else {
            let message = "SET requires parameter name";
            return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        };
        let name = name.to_ascii_lowercase();
        let value = exec::constant_in(&context, value)?;
        let value = if let Datum::Text(value) = &value { Some(&**value) } else { None };
        let local = matches!(exec::constant_in(&context, local)?, Datum::Bool(true));
        running.state.check_setting(&ready.catalog, &name, value)?;
        let now = if local && running.state.explicit.is_none() {
            // Its transaction ends with it.
            let mut settings = Settings::clone(&running.state.settings);
            settings.set(&name, value)?;
            settings.show(&name)?
        } else {
            set_text(running.state, &name, value, local)?;
            shown(running.session, running.state, &name)?
        };
        columns.push(Arc::new(StringArray::from(vec![now])));
    }
    let batch = Batch { columns, row_count: 1 };
    let rows =
        Rows::of_batches(vec![batch], config.fields.clone(), Tag::rows("SELECT", 1), running.link(false));
    Ok(Execution::Rows(rows))
}

/// The columns of SHOW.
pub(crate) fn fields(name: Option<&str>) -> Vec<Field> {
    let field = |name: &str, ty| Field { name: name.to_owned(), ty };
    let text = |name| field(name, SqlType::Text);
    match name {
        None => vec![text("name"), text("setting")],
        Some("memory") => {
            let bytes = ["limit_bytes", "used_bytes", "peak_bytes"].map(|name| field(name, SqlType::Int8));
            std::iter::once(text("name")).chain(bytes).collect()
        }
        Some(name) => {
            // These have capitals in PostgreSQL.
            let capitals = ["DateStyle", "IntervalStyle", "TimeZone"];
            vec![text(capitals.into_iter().find(|it| it.eq_ignore_ascii_case(name)).unwrap_or(name))]
        }
    }
}

/// SHOW. Errors: 42704.
pub(crate) fn show(session: &Session, state: &StateGuard, name: Option<&str>) -> Result<Execution> {
    let link = Link::detached(session, state.settings.format);
    let Some(name) = name else {
        let names = Settings::names();
        let shown = |name: &&str| match all_settings::shared(&session.db, name) {
            Some(value) => Ok(value),
            None => state.settings.show(name),
        };
        let values = names.iter().map(shown).collect::<Result<Vec<_>>>()?;
        let row_count = names.len();
        let columns: Vec<ArrayRef> =
            vec![Arc::new(StringArray::from(names)), Arc::new(StringArray::from(values))];
        let batches = vec![Batch { columns, row_count }];
        return Ok(Execution::Rows(Rows::of_batches(batches, fields(None), Tag::command("SHOW"), link)));
    };
    if name == "memory" {
        return Ok(Execution::Rows(show_memory(session, state, link)));
    }
    let value = shown(session, state, name)?;
    Ok(Execution::Rows(Rows::of_lines(&fields(Some(name))[0].name, vec![value], "SHOW", link)))
}

/// The value of one setting. Errors: 42704.
fn shown(session: &Session, state: &StateGuard, name: &str) -> Result<String> {
    if let Some(value) = all_settings::shared(&session.db, name) {
        return Ok(value);
    }
    Ok(match (name, &state.explicit) {
        ("transaction_isolation", Some(explicit)) => explicit.level.name().to_owned(),
        ("transaction_read_only", Some(explicit)) => on_off(explicit.read_only),
        ("transaction_read_only", None) => on_off(state.settings.read_only),
        ("transaction_deferrable", explicit) => {
            on_off(explicit.as_ref().is_some_and(|explicit| explicit.deferrable))
        }
        ("durability", _) => session.db.store.durability().to_string(),
        _ => state.settings.show(name)?,
    })
}

/// SHOW memory: what `orrery.memory` has.
fn show_memory(session: &Session, state: &StateGuard, link: Link) -> Rows {
    let budgets = live::memory(&session.db, state.settings.work_memory_bytes);
    let bytes = |of: fn(&MemoryBudget) -> Option<u64>| -> ArrayRef {
        Arc::new(Int64Array::from_iter(budgets.iter().map(|it| of(it).map(|bytes| bytes as i64))))
    };
    let names: ArrayRef = Arc::new(StringArray::from_iter_values(budgets.iter().map(|it| it.name)));
    let columns = vec![names, bytes(|it| it.limit), bytes(|it| it.used), bytes(|it| it.peak)];
    let batch = Batch { columns, row_count: budgets.len() };
    Rows::of_batches(vec![batch], fields(Some("memory")), Tag::command("SHOW"), link)
}

/// ALTER SYSTEM: changes what all sessions share, at once, for as long as the database is open. Errors: 25001, 42704, 22023.
pub(crate) fn alter_system(
    session: &Session,
    state: &StateGuard,
    name: &str,
    value: &SetValue,
) -> Result<Tag> {
    if state.explicit.is_some() {
        let message = "ALTER SYSTEM cannot run inside a transaction block";
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    let value = match value {
        SetValue::Default => None,
        SetValue::Values(values) => Some(values.join(", ")),
    };
    all_settings::set_shared(&session.db, name, value.as_deref())?;
    Ok(Tag::command("ALTER SYSTEM"))
}
