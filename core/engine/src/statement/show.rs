//! The statements that read and change settings: SHOW, `set_config` and ALTER SYSTEM.

use crate::state::identity;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{SessionHandle, SessionState, StateGuard};
use crate::state::settings::setting::{Context, System};
use crate::state::settings::{Settings, table, values};
use crate::state::transaction::Modes;
use crate::statement::control::set_text;
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use crate::statement::{privileges, system_views};
use arrow_array::{ArrayRef, Int64Array, StringArray};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec as exec;
use orrery_exec::Batch;
use orrery_parse::Parsed;
use orrery_parse::ast::{SetValue, Statement};
use orrery_plan::Field;
use orrery_sql::bind::{SetConfig, SetConfigItem};
use orrery_store::MemoryBudget;
use orrery_types::SqlType;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// The arguments of all calls are held in memory.
const CALL_COUNT_MAX: usize = 10_000;

/// Runs `SELECT set_config(…)`: changes the settings in order and returns their new values.
pub(crate) async fn set_config(
    running: &mut Running<'_>,
    config: &SetConfig,
    prepared: &Prepared,
    ready: &Ready,
    params: &[Datum],
) -> Result<Execution> {
    let before = running.state.settings.clone();
    let mut lasting = running.state.explicit.is_none().then(|| before.clone());
    let columns = items(running, config, prepared, ready, params, &mut lasting).await;
    if let Some(lasting) = lasting {
        running.state.settings = if columns.is_ok() { lasting } else { before };
    }
    let columns = columns?;
    if running.is_implicit && !config.items.iter().all(|item| matches!(item, SetConfigItem::Call(_))) {
        running.autocommit().await?;
    }
    let row_count = columns[0].len();
    let batches = Vec::from_iter((row_count > 0).then_some(Batch { columns, row_count }));
    let tag = Tag::rows("SELECT", row_count as u64);
    Ok(Execution::Rows(Rows::of_batches(batches, config.fields.clone(), tag, running.link(false))))
}

/// Outside a transaction block: the settings without the local changes, which end with the statement.
type Lasting = Option<Arc<Settings>>;

async fn items(
    running: &mut Running<'_>,
    config: &SetConfig,
    prepared: &Prepared,
    ready: &Ready,
    params: &[Datum],
    lasting: &mut Lasting,
) -> Result<Vec<ArrayRef>> {
    let context = running.context(&ready.catalog, &config.param_types, params)?;
    let part = |statement: &Arc<Statement>| {
        let parsed = Parsed { statement: statement.clone(), ..(*prepared.parsed).clone() };
        Arc::new(Prepared::new(Arc::new(parsed), config.param_types.clone()))
    };
    let mut columns: Vec<ArrayRef> = Vec::with_capacity(config.items.len());
    for (item, field) in config.items.iter().zip(&config.fields) {
        let rows = match item {
            SetConfigItem::Call(args) => {
                vec![args.iter().map(|arg| exec::constant_in(&context, arg)).collect::<Result<_>>()?]
            }
            SetConfigItem::Calls(query) | SetConfigItem::Value(query) => {
                rows_of(running, &part(query), params).await?
            }
        };
        let values = match item {
            SetConfigItem::Value(_) => rows.concat(),
            _ => rows.iter().map(|args| set_one(running, ready, args, lasting)).collect::<Result<_>>()?,
        };
        columns.push(array_of(&values, field.ty)?);
    }
    Ok(columns)
}

async fn rows_of(
    running: &mut Running<'_>,
    query: &Arc<Prepared>,
    params: &[Datum],
) -> Result<Vec<Vec<Datum>>> {
    let mut part = Running { is_implicit: false, ..running.reborrow() };
    let Execution::Rows(mut rows) = Box::pin(part.prepared(query, Params::Cast(params.to_vec()))).await?
    else {
        return Err(Error::internal("a query that gives no rows"));
    };
    let mut all = Vec::new();
    while let Some(batch) = rows.pull(running.cx).await? {
        if all.len() + batch.row_count > CALL_COUNT_MAX {
            let message = format!("set_config is called for at most {CALL_COUNT_MAX} rows");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        for row in 0..batch.row_count {
            let values = batch
                .columns
                .iter()
                .zip(rows.fields())
                .map(|(column, field)| datum_at(&**column, field.ty, row));
            all.push(values.collect::<Result<_>>()?);
        }
    }
    Ok(all)
}

/// One call of `set_config`. Errors: 22004 without a name.
fn set_one(running: &mut Running<'_>, ready: &Ready, args: &[Datum], lasting: &mut Lasting) -> Result<Datum> {
    running.state.settings.sandbox.check_effect("change a setting")?;
    let [Datum::Text(name), value, local] = args else {
        return Err(Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "SET requires parameter name"));
    };
    let name = name.to_ascii_lowercase();
    let value = if let Datum::Text(value) = value { Some(&**value) } else { None };
    running.state.check_setting(&ready.catalog, &name, value)?;
    let is_local = *local == Datum::Bool(true);
    if let Some(lasting) = lasting.as_mut().filter(|_| !is_local) {
        std::mem::swap(&mut running.state.settings, lasting);
        set_text(running.state, &name, value, false)?;
        std::mem::swap(&mut running.state.settings, lasting);
    }
    set_text(running.state, &name, value, is_local && lasting.is_none())?;
    Ok(Datum::Text(shown(running.session, running.state, &name)?.into()))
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
pub(crate) fn show(session: &SessionHandle, state: &StateGuard, name: &str) -> Result<Execution> {
    let link = Link::detached(session, state.settings.format);
    if name == "memory" {
        return Ok(Execution::Rows(show_memory(session, state, link)));
    }
    let value = shown(session, state, name)?;
    Ok(Execution::Rows(Rows::of_lines(&fields(Some(name))[0].name, vec![value], "SHOW", link)))
}

/// SHOW ALL
pub(crate) async fn show_all(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
) -> Result<Execution> {
    let catalog = privileges::newest_catalog(session, cx, state).await?;
    let names = Settings::names();
    let shown = |name: &&str| match identity::DERIVED.contains(name) {
        true => Ok(identity::shown(&catalog, &state.settings, name)),
        false => state.settings.show_in(Some(&session.db), name),
    };
    let values = names.iter().map(shown).collect::<Result<Vec<_>>>()?;
    let row_count = names.len();
    let columns: Vec<ArrayRef> =
        vec![Arc::new(StringArray::from(names)), Arc::new(StringArray::from(values))];
    let batches = vec![Batch { columns, row_count }];
    let link = Link::detached(session, state.settings.format);
    Ok(Execution::Rows(Rows::of_batches(batches, fields(None), Tag::command("SHOW"), link)))
}

/// The value of one setting. Errors: 42704.
fn shown(session: &SessionHandle, state: &StateGuard, name: &str) -> Result<String> {
    if let Some((_, value)) = Modes::of(state, &session.db).shown().into_iter().find(|it| it.0 == name) {
        return Ok(value);
    }
    state.settings.show_in(Some(&session.db), name)
}

/// Runs SHOW memory, which has the rows of `orrery.memory`.
fn show_memory(session: &SessionHandle, state: &StateGuard, link: Link) -> Rows {
    let budgets = system_views::memory(&session.db, state.settings.work_memory_bytes);
    let bytes = |of: fn(&MemoryBudget) -> Option<u64>| -> ArrayRef {
        Arc::new(Int64Array::from_iter(budgets.iter().map(|it| of(it).map(|bytes| bytes as i64))))
    };
    let names: ArrayRef = Arc::new(StringArray::from_iter_values(budgets.iter().map(|it| it.name)));
    let columns = vec![names, bytes(|it| it.limit), bytes(|it| it.used), bytes(|it| it.peak)];
    let batch = Batch { columns, row_count: budgets.len() };
    Rows::of_batches(vec![batch], fields(Some("memory")), Tag::command("SHOW"), link)
}

/// Runs ALTER SYSTEM, which affects all sessions at once. Self-tuning's settings and the slots' limit are stored in the file; the
/// others last until the database closes. Errors: 25001, 42704, 22023.
pub(crate) async fn alter_system(
    session: &SessionHandle,
    cx: &orrery_base::Cx,
    state: &StateGuard,
    name: &str,
    value: &SetValue,
) -> Result<Tag> {
    refuse_in_block(state)?;
    let value = match value {
        SetValue::Default => None,
        SetValue::Values(values) => Some(values.join(", ")),
    };
    let setting = table::find(name)
        .filter(|it| it.context != Context::Unlisted)
        .ok_or_else(|| values::unknown(name))?;
    match setting.system {
        Some(System::Tuning(setting)) => {
            session.db.tuning.alter_system(&session.db, cx, setting, value.as_deref()).await?
        }
        Some(System::SlotLimit) => {
            let bytes = value.map(|value| match value.parse::<i64>() {
                Ok(-1) => Ok(u64::MAX),
                // PostgreSQL's unit for it.
                Ok(_) => values::any_bytes(name, &format!("{value}MB")),
                Err(_) => values::any_bytes(name, &value),
            });
            Box::pin(crate::state::replication::set_limit(&session.db, cx, bytes.transpose()?)).await?;
        }
        Some(System::Budget(set_budget)) => {
            let bytes = value.map(|value| values::bytes(name, &value)).transpose()?;
            set_budget(&session.db.store, bytes.map(|bytes| bytes as u64));
        }
        None => {
            let message = format!("parameter \"{name}\" cannot be changed for all sessions");
            return Err(Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, message));
        }
    }
    Ok(Tag::command("ALTER SYSTEM"))
}

/// ALTER SYSTEM MOVE SHARD and the like. Errors: 25001, 55000, 22023.
pub(crate) async fn alter_shards(
    session: &SessionHandle,
    cx: &orrery_base::Cx,
    state: &StateGuard,
    action: &orrery_base::sharding::ShardAction,
) -> Result<Tag> {
    refuse_in_block(state)?;
    session.db.store.shards()?.change(cx, action.clone()).await.map(|()| Tag::command("ALTER SYSTEM"))
}

fn refuse_in_block(state: &StateGuard) -> Result<()> {
    match state.explicit {
        Some(_) => Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            "ALTER SYSTEM cannot run inside a transaction block",
        )),
        None => Ok(()),
    }
}

/// Runs SHOW for one of [`DERIVED`].
pub(crate) async fn show_derived(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
    name: &str,
) -> Result<Execution> {
    let catalog = privileges::newest_catalog(session, cx, state).await?;
    let link = Link::detached(session, state.settings.format);
    Ok(Execution::Rows(Rows::of_lines(
        name,
        vec![identity::shown(&catalog, &state.settings, name)],
        "SHOW",
        link,
    )))
}
