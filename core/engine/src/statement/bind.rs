//! Makes a parsed statement ready to run: finds its catalog, binds and plans it, and takes its table locks.

use crate::state::calls::RowParameters;
use crate::state::catalog_cache::{keeps_trees, same_definition};
use crate::state::cluster::with_leader;
use crate::state::database::DatabaseState;
use crate::state::params::Params;
use crate::state::partition_plans::{self, Run};
use crate::state::prepared::{Planning, Prepared, Ready};
use crate::state::session::{SessionHandle, StateGuard};
use crate::state::transaction::{OwnCatalog, Scope};
use crate::state::tuning_hooks::Steering;
use crate::statement::{privileges, run};
use orrery_base::kv::{Isolation, TableLock, Transaction, Wait};
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_expr::functions::EvalContext;
use orrery_plan::{Plan, Relations, Statement, With};
use orrery_sql::bind::{Bound, Control, RoutineResolver};
use orrery_sql::ddl;
use orrery_store::Txn;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// How often a statement is bound again after a lock wait or a schema change before it fails.
const ROUND_COUNT_MAX: usize = 100;
/// The plan cache counts texts, so it cannot keep a plan whose folded constants are larger than this.
const CACHED_CONSTANT_BYTES_MAX: usize = 16 << 10;

/// Binds and plans a statement and takes its table locks. It suspends for locks and catalog pages. Errors:
/// those of binding; 40P01, 55P03, 25006; 40001 if a transaction above READ COMMITTED would write under a
/// schema newer than its snapshot.
pub(crate) async fn prepare_to_run(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    scope: &mut Scope,
    prepared: &Prepared,
    params: &Params,
) -> Result<Ready> {
    let ready = bind_and_lock(db, cx, scope, (prepared, params), Runs::Any).await;
    super::hooks::planned(cx, scope, prepared, &ready).await?;
    ready
}

/// Like [`prepare_to_run`], for a plan that runs once, in this transaction and with these values. It may lack partitions that other runs need.
pub(crate) async fn prepare_one_run(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    scope: &mut Scope,
    prepared: &Prepared,
    params: &Params,
) -> Result<Ready> {
    let ready = bind_and_lock(db, cx, scope, (prepared, params), Runs::One).await;
    super::hooks::planned(cx, scope, prepared, &ready).await?;
    ready
}

/// The runs that a plan must be right for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Runs {
    One,
    Any,
}

fn is_nested_on_follower(scope: &Scope) -> bool {
    scope.calls.frame.is_some() && scope.txn.uses_leases()
}

/// Whether this node must catch up before the statement takes its snapshot.
fn needs_new_time(scope: &Scope) -> bool {
    // On the leader, a statement of a volatile routine would see all commits so far (CAL1).
    let takes_snapshot =
        || scope.isolation == Isolation::ReadCommitted && scope.calls.kept_catalog().is_none();
    is_nested_on_follower(scope) && takes_snapshot() || scope.txn.lags_behind_shards()
}

fn may_be_restoring(db: &DatabaseState, scope: &Scope) -> bool {
    db.store.may_have_former_layout() && !scope.ends_restore
}

/// Errors: 57P03 while the shards are being restored, or cannot be reached.
async fn wait_for_shards(db: &DatabaseState, cx: &Cx, scope: &mut Scope) -> Result<()> {
    if may_be_restoring(db, scope) {
        db.store.refuse_while_restoring(cx).await?;
    }
    if needs_new_time(scope) { scope.txn.catch_up_with_shards(cx).await } else { Ok(()) }
}

async fn bind_and_lock(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    scope: &mut Scope,
    (prepared, params): (&Prepared, &Params),
    runs: Runs,
) -> Result<Ready> {
    let (mut held, mut settings, mut adopted_version) = (Vec::new(), scope.settings, None);
    if orrery_sql::bind::defines(&prepared.parsed.statement) {
        settings.format.now = Some(scope.start as i64);
    }
    if needs_new_time(scope) || may_be_restoring(db, scope) {
        Box::pin(wait_for_shards(db, cx, scope)).await?;
    }
    let row_parameters = std::mem::take(&mut scope.calls.row_parameters);
    for _ in 0..ROUND_COUNT_MAX {
        let kept = scope.calls.kept_catalog();
        let base = match &kept {
            Some(kept) => kept.clone(),
            None => {
                scope.txn.begin_statement()?;
                catalog(db, cx, scope).await?
            }
        };
        let catalog = privileges::current(db, cx, scope, &base).await?;
        check_row_parameters(scope, prepared, &row_parameters, (&base, &catalog))?;
        let steering = scope.guided.as_ref().map(|guided| Steering { tuning: &*db.tuning, guided });
        let planning = Planning { steering, governor: &scope.governor };
        let bind = || {
            db.binding(prepared, &catalog, || {
                let context =
                    EvalContext::constant(scope.start, scope.start, settings.format, &scope.governor);
                let run = (runs == Runs::One).then(|| Run { context, values: params.values() });
                partition_plans::runnable(
                    prepared,
                    prepared.bind_for(&catalog, settings, params, planning)?,
                    run,
                    planning,
                )
            })
        };
        let timer = time_planning(scope);
        let mut planned = bind()?;
        if planned.has_stale_sizes(&*scope.txn, &db.store) {
            prepared.forget_plans();
            planned = bind()?;
        }
        drop(timer);
        if scope.governor.produced_bytes() > CACHED_CONSTANT_BYTES_MAX {
            scope.view.plans.forget(&prepared.parsed.commented_text());
        }
        privileges::check_bound(scope, &catalog, &planned.bound)?;
        if scope.read_only && rebuilds_sound_indexes(&planned.bound) {
            planned.bound = Arc::new(Bound::Control(Control::Reindex));
        }
        let bound = planned.bound.clone();
        if scope.calls.frame.is_some() {
            check_labels(&catalog, &bound, params)?;
        }
        (scope.calls.bound, scope.calls.catalog) = (Some(bound.clone()), Some(base.clone()));
        scope.calls.withheld = catalog.access.withheld.clone();
        if (scope.read_only || kept.is_some())
            && let Some(what) = writing_command(&bound)
        {
            return Err(write_refusal(db, scope, what, kept.is_some()));
        }
        if is_nested_on_follower(scope) {
            super::placement::check_nested(db, &planned)?;
        }
        // A time-travel query reads immutable versions, so it needs no table locks, even if a table is
        // dropped meanwhile.
        if !scope.is_time_travel && lock_tables(db, cx, &scope.txn, &bound).await? {
            // The previous lock holder may have changed the data or the schema, so take a new snapshot and
            // plan again.
            if scope.is_locking {
                scope.txn.restart_snapshot()?;
                scope.own = OwnCatalog::default();
            }
            continue;
        }
        if kept.is_some() {
            return Ok(planned);
        }
        if scope.isolation != Isolation::ReadCommitted {
            let Some(newest) = changed_definitions(db, cx, scope, &bound).await? else { return Ok(planned) };
            adopt(scope, &newest, &mut adopted_version)?;
            continue;
        }
        // If the schema changed between the snapshot and the locks, repeat everything while holding the
        // locks. A newer snapshot alone would not match the views, functions and policies in the plan.
        let needed = if is_newest(db, &scope.own, &base) { Vec::new() } else { locks_on_definitions(&bound) };
        if needed.iter().all(|it| held.contains(it)) {
            return Ok(planned);
        }
        held.extend(needed);
    }
    let message = "the schema kept changing while the statement was planned";
    Err(Error::new(SqlState::SERIALIZATION_FAILURE, message))
}

/// Fails if an ALTER has changed the type of the rows that a routine gives to its statement. The routine then takes over `base`,
/// converts the rows and tries again, so no user sees the error.
fn check_row_parameters(
    scope: &mut Scope,
    prepared: &Prepared,
    parameters: &RowParameters,
    (base, catalog): (&Arc<Catalog>, &Arc<Catalog>),
) -> Result<()> {
    let RowParameters::MadeUnder(before) = parameters else { return Ok(()) };
    if scope.is_time_travel
        || !orrery_pl::has_outdated_rows(&prepared.parsed, &RoutineResolver, before, catalog)
    {
        return Ok(());
    }
    scope.calls.catalog = Some(base.clone());
    scope.calls.withheld = catalog.access.withheld.clone();
    scope.calls.row_parameters = RowParameters::Outdated;
    Err(Error::new(SqlState::SERIALIZATION_FAILURE, "the row type of a variable has changed"))
}

/// Why the command `what` must not run here.
fn write_refusal(db: &Arc<DatabaseState>, scope: &Scope, what: &str, is_non_volatile: bool) -> Error {
    let is_frozen = scope.calls.frame.as_ref().is_some_and(|it| it.is_frozen);
    // A non-volatile function cannot write on the leader either, so a follower must not suggest a retry.
    match scope.read_only && (!is_non_volatile || is_frozen) {
        true => with_leader(
            db,
            Error::new(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                format!("cannot execute {what} in a read-only transaction"),
            ),
        ),
        false if is_frozen => Error::unsupported(format!("{what} in a function that a schema change calls")),
        false => Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("{what} is not allowed in a non-volatile function"),
        ),
    }
}

/// A read-only transaction may ask for that, as in PostgreSQL. It cannot write, so it leaves them as they are.
fn rebuilds_sound_indexes(bound: &Bound) -> bool {
    let Bound::Ddl(ddl::Ddl::Reindex { indexes, .. }) = bound else { return false };
    indexes.iter().all(|(table, name)| {
        !table.indexes.iter().any(|index| index.name == *name && table.may_be_stale(index))
    })
}

/// A routine's variable may hold a label that was renamed after it was assigned, which no row may get. Errors: 22P02.
fn check_labels(catalog: &Catalog, bound: &Bound, params: &Params) -> Result<()> {
    let Bound::Dml(statement) = bound else { return Ok(()) };
    let unknown = params
        .values()
        .iter()
        .zip(statement.param_types())
        .find_map(|(value, &ty)| catalog.unknown_label(value, ty));
    match unknown.filter(|_| writing_command(bound).is_some()) {
        Some((name, label)) => Err(orrery_expr::functions::enums::no_label(name, label)
            .with_detail("The label was renamed while the function was running.")),
        None => Ok(()),
    }
}

/// The statements of a routine count as the execution of its caller.
pub(super) fn time_planning(scope: &Scope) -> Option<orrery_store::PhaseTimer> {
    scope.calls.frame.is_none().then(|| scope.txn.time(orrery_store::Phase::Plan))?
}

/// Binds a definition under the newest catalog, and takes no lock. The transaction is READ COMMITTED.
pub(crate) async fn bind_unlocked(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    scope: &mut Scope,
    prepared: &Prepared,
) -> Result<Ready> {
    scope.txn.begin_statement()?;
    let base = catalog(db, cx, scope).await?;
    let catalog = privileges::current(db, cx, scope, &base).await?;
    let mut settings = scope.settings;
    settings.format.now = Some(scope.start as i64);
    let planned = db.binding(prepared, &catalog, || prepared.bind(&catalog, settings, &scope.governor))?;
    let ready = privileges::check_bound(scope, &catalog, &planned.bound).map(|()| planned);
    super::hooks::planned(cx, scope, prepared, &ready).await?;
    ready
}

/// Takes the session's state and returns it with a scope and its catalog, for callers that only read the
/// schema. Errors: 25P02.
pub(crate) async fn read_catalog(
    session: &SessionHandle,
    cx: &Cx,
) -> Result<(StateGuard, Scope, Arc<Catalog>)> {
    let mut state = session.slot.take()?;
    // The caller changes nothing, so an error must not fail an open block.
    state.mark_succeeded();
    if state.explicit.as_ref().is_some_and(|explicit| explicit.failed) {
        return Err(run::failed_transaction());
    }
    run::refuse_open_rows(&state)?;
    let mut scope = run::scope(session, cx, &mut state)?;
    scope.txn.begin_statement()?;
    let catalog = catalog(&session.db, cx, &mut scope).await?;
    Ok((state, scope, catalog))
}

/// The catalog of the statement's snapshot. It may be a session's view already, when the
/// transaction changed the schema.
pub(crate) async fn catalog(db: &Arc<DatabaseState>, cx: &Cx, scope: &mut Scope) -> Result<Arc<Catalog>> {
    let read_committed = scope.isolation == Isolation::ReadCommitted;
    if !scope.own.changed {
        scope.own.base_epoch = db.schema.quiet_epoch();
    }
    if let Some(own) = &scope.own.catalog
        && (!read_committed || scope.own.changed && is_newest(db, &scope.own, own))
    {
        return Ok(own.clone());
    }
    if !scope.own.changed
        && let Some(cached) = db.schema.current(scope.txn.snapshot_timestamp())
    {
        if !read_committed {
            scope.own.catalog = Some(cached.clone());
            scope.own.snapshot = Some(cached.clone());
        }
        return Ok(cached);
    }
    let epoch = db.schema.quiet_epoch();
    scope.txn.begin_statement()?;
    let loaded = ddl::load_catalog(cx, &*scope.txn).await?;
    let loaded = Arc::new(db.schema.with_roles(loaded, scope.own.catalog.as_deref()));
    if scope.own.changed {
        scope.own.catalog = Some(loaded.clone());
        scope.own.base_epoch = epoch;
    } else if !read_committed {
        scope.own.catalog = Some(loaded.clone());
        scope.own.snapshot = Some(loaded.clone());
    } else if let Some(epoch) = epoch {
        db.schema.offer(epoch, scope.txn.snapshot_timestamp(), &loaded);
    }
    Ok(loaded)
}

/// Takes the statement's table locks. Returns whether it had to wait for one.
async fn lock_tables(db: &DatabaseState, cx: &Cx, txn: &Arc<Txn>, bound: &Bound) -> Result<bool> {
    let mut waited = false;
    let granted = |mode: TableLock| {
        // These modes conflict with that of an INSERT (SQN3).
        if mode >= TableLock::Share {
            db.sequences.expire_held_values();
        }
    };
    if let Bound::Control(Control::LockTable { tables, mode, nowait: true }) = bound {
        for table in tables {
            if !txn.try_lock_table(table.id, *mode)? {
                let message = format!("could not obtain lock on relation \"{}\"", table.name);
                return Err(Error::new(SqlState::LOCK_NOT_AVAILABLE, message));
            }
            granted(*mode);
        }
        return Ok(false);
    }
    for (table, mode) in table_locks(bound).into_iter().chain(index_locks(txn, bound)) {
        if !txn.try_lock_table(table, mode)? {
            txn.lock_table(cx, table, mode, Wait::Block).await?;
            waited = true;
        }
        granted(mode);
    }
    Ok(waited)
}

/// An automatic index is dropped beside readers, except SERIALIZABLE ones, whose conflicts would be lost with it (SSI5).
#[inline]
pub(crate) fn index_locks(txn: &Txn, bound: &Bound) -> Vec<(TreeId, TableLock)> {
    if txn.isolation() != Isolation::Serializable {
        return Vec::new();
    }
    let indexes = own_tables_of(bound).1.into_iter().flat_map(|table| &table.indexes);
    indexes.filter(|it| it.is_automatic()).map(|it| (it.tree, TableLock::AccessShare)).collect()
}

pub(crate) fn table_locks(bound: &Bound) -> Vec<(TreeId, TableLock)> {
    let mut locks = Vec::new();
    let reads = |plan: &Plan, locks: &mut Vec<_>| {
        let locked = plan.locked_tables();
        let mode = |id| if locked.contains(&id) { TableLock::RowShare } else { TableLock::AccessShare };
        locks.extend(plan.tables.iter().map(|table| (table.id, mode(table.id))));
        locks.extend(plan.sequences.iter().map(|&id| (TreeId(id), TableLock::RowExclusive)));
    };
    for related in relations_of(bound).into_iter().flat_map(|relations| relations.tables.values()) {
        let mode = if related.is_changed { TableLock::RowExclusive } else { TableLock::RowShare };
        locks.push((related.table.id, mode));
    }
    match bound {
        Bound::Dml(statement) => {
            for part in statement.parts() {
                locks.extend(part.target().map(|table| (table.id, TableLock::RowExclusive)));
                let members = part.members().into_iter().flat_map(|members| members.all_tables());
                locks.extend(members.map(|table| (table.id, TableLock::RowExclusive)));
                reads(part.source(), &mut locks);
            }
        }
        Bound::Ddl(ddl) => locks.extend(ddl.locks()),
        Bound::Control(Control::Copy(copy)) => {
            let members = copy.members.iter().flat_map(|members| members.all_tables());
            locks.extend(members.chain([&copy.table]).map(|table| (table.id, TableLock::RowExclusive)));
        }
        Bound::Control(Control::LockTable { tables, mode, .. }) => {
            locks.extend(tables.iter().map(|table| (table.id, *mode)));
        }
        Bound::Control(Control::Analyze(tables) | Control::Vacuum { tables, .. }) => {
            locks.extend(tables.iter().map(|table| (table.id, TableLock::ShareUpdateExclusive)));
        }
        Bound::Control(_) => {}
    }
    locks
}

/// The tables whose definition a statement relies on, written ones first.
pub(super) fn tables_of(bound: &Bound) -> (Vec<&Arc<Table>>, Vec<&Arc<Table>>) {
    let (mut written, read) = own_tables_of(bound);
    let relations = relations_of(bound).into_iter().flat_map(|relations| relations.tables.values());
    written.extend(relations.map(|related| &related.table));
    (written, read)
}

/// The tables that a statement changes.
pub(crate) fn written_tables(bound: &Bound) -> Vec<&Arc<Table>> {
    tables_of(bound).0
}

pub(super) fn own_tables_of(bound: &Bound) -> (Vec<&Arc<Table>>, Vec<&Arc<Table>>) {
    match bound {
        Bound::Dml(statement) => {
            let parts = statement.parts();
            let members = parts.iter().filter_map(|part| part.members()).flat_map(|it| it.all_tables());
            let written = parts.iter().filter_map(|part| part.target()).chain(members).collect();
            (written, parts.iter().flat_map(|part| &part.source().tables).collect())
        }
        Bound::Ddl(ddl) => (ddl.tables(), Vec::new()),
        Bound::Control(Control::Copy(copy)) => {
            let members = copy.members.iter().flat_map(|members| members.all_tables());
            (members.chain([&copy.table]).collect(), Vec::new())
        }
        Bound::Control(
            Control::Analyze(tables) | Control::Vacuum { tables, .. } | Control::LockTable { tables, .. },
        ) => (tables.iter().collect(), Vec::new()),
        Bound::Control(_) => (Vec::new(), Vec::new()),
    }
}

/// The foreign keys around what a statement changes.
pub(super) fn relations_of(bound: &Bound) -> Vec<&Arc<Relations>> {
    match bound {
        Bound::Dml(statement) => statement.parts().into_iter().filter_map(Statement::relations).collect(),
        Bound::Control(Control::Copy(copy)) => copy.relations.iter().collect(),
        _ => Vec::new(),
    }
}

/// The sequences whose definition a statement relies on, beside those of its tables' columns.
fn sequences_of(bound: &Bound) -> Vec<u32> {
    match bound {
        Bound::Dml(statement) => {
            statement.parts().into_iter().flat_map(|part| &part.source().sequences).copied().collect()
        }
        Bound::Ddl(ddl::Ddl::DropSequence { ids, .. }) => ids.clone(),
        Bound::Ddl(_) | Bound::Control(_) => Vec::new(),
    }
}

/// Whether no schema change has committed or begun to commit since `catalog` was current.
pub(super) fn is_newest(db: &DatabaseState, own: &OwnCatalog, catalog: &Arc<Catalog>) -> bool {
    match own.changed {
        true => own.base_epoch.is_some() && own.base_epoch == db.schema.quiet_epoch(),
        false => db.schema.is_current(catalog),
    }
}

/// The statement's locks that protect the definitions on which it relies.
fn locks_on_definitions(bound: &Bound) -> Vec<(TreeId, TableLock)> {
    let ((written, read), sequences) = (tables_of(bound), sequences_of(bound));
    let is_relied_on =
        |id: TreeId| written.iter().chain(&read).any(|it| it.id == id) || sequences.contains(&id.0);
    table_locks(bound).into_iter().filter(|it| is_relied_on(it.0)).collect()
}

/// Above READ COMMITTED a transaction reads under its snapshot's schema but may write only under the newest
/// one: otherwise an index that the snapshot does not know would miss an entry. Returns the newest catalog if it differs in that way.
async fn changed_definitions(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    scope: &Scope,
    bound: &Bound,
) -> Result<Option<Arc<Catalog>>> {
    let (written, mut read) = tables_of(bound);
    // A read-only transaction serializes before the one that changed the definition.
    if scope.isolation != Isolation::Serializable || scope.read_only || scope.is_time_travel {
        read.clear();
    }
    let Some(snapshot) = &scope.own.snapshot else { return Ok(None) };
    // Its own schema change started from the newest catalog, and keeps others out (DDL3).
    let has_newest =
        scope.own.catalog.as_ref().is_some_and(|own| own.version != snapshot.version && !own.is_private);
    if has_newest || written.is_empty() && read.is_empty() || db.schema.is_current(snapshot) {
        return Ok(None);
    }
    let newest = crate::state::catalog_cache::newest(db, cx).await?;
    let holds = |tables: Vec<&Arc<Table>>, is_fit: fn(&Table, &Table) -> bool| {
        let mut before = tables.into_iter().filter_map(|table| snapshot.table(&table.name));
        before.all(|before| newest.table(&before.name).is_some_and(|newest| is_fit(newest, before)))
    };
    Ok((!holds(written, same_definition) || !holds(read, keeps_trees)).then_some(newest))
}

/// Lets a transaction that keeps its snapshot go on under the newest definitions. Errors: 40001 if it has changed the schema itself, or has
/// adopted this version already and still uses a table that was rewritten.
fn adopt(scope: &mut Scope, newest: &Catalog, adopted_version: &mut Option<u64>) -> Result<()> {
    if let Some(snapshot) = scope.own.snapshot.as_ref().filter(|_| !scope.own.has_shared_changes())
        && adopted_version.replace(newest.version) != Some(newest.version)
    {
        scope.own.adopt(ddl::newest_for_snapshot(newest, snapshot));
        return Ok(());
    }
    let message = "could not serialize access due to a concurrent change of the table's definition";
    Err(Error::new(SqlState::SERIALIZATION_FAILURE, message))
}

/// Whether every part is a query without row locks.
fn only_reads(with: &With) -> bool {
    let reads = |it: &Statement| matches!(it, Statement::Query(plan) if !plan.locks_rows());
    let mut parts = with.before.iter().chain(&with.after);
    reads(&with.main) && parts.all(|part| reads(&part.statement))
}

fn writing_command(bound: &Bound) -> Option<&'static str> {
    Some(match bound {
        Bound::Dml(Statement::Query(plan)) if plan.locks_rows() => "SELECT FOR UPDATE",
        Bound::Dml(Statement::Query(_)) => return None,
        Bound::Dml(Statement::Insert(_)) => "INSERT",
        Bound::Dml(Statement::Update(_)) => "UPDATE",
        Bound::Dml(Statement::Delete(_)) => "DELETE",
        Bound::Dml(Statement::Merge(_)) => "MERGE",
        Bound::Dml(Statement::With(with)) if only_reads(with) => return None,
        Bound::Dml(Statement::With(with)) => {
            with.rewritten.map_or("a change in WITH", |rewritten| rewritten.operation.name())
        }
        Bound::Ddl(ddl) => ddl.tag(),
        Bound::Control(Control::Copy(_)) => "COPY FROM",
        Bound::Control(Control::Audit(command, _)) => command.tag(),
        Bound::Control(Control::Analyze(_)) => "ANALYZE",
        Bound::Control(Control::Vacuum { .. }) => "VACUUM",
        Bound::Control(Control::TableAs(create)) => match create.table.tag() {
            "CREATE TABLE" => "CREATE TABLE AS",
            other => other,
        },
        Bound::Control(_) => return None,
    })
}
