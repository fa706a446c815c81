//! Finds and makes the chunks of hypertables for a running statement, and keeps statements right beside chunks that are newer than their plans.
//!
//! - HYP3: a chunk is made in a transaction of its own, which commits at once, so writers do not wait for each other's commits. Only a
//!   transaction that has changed the hypertable itself, or that holds up all schema changes (DDL3), makes chunks in its own.
//! - HYP4: a chunk that a snapshot does not know has no row in it. So a plan is outdated only if its statement restarts on a new snapshot, or
//!   looks for the newest rows that refer to a key. Then the statement is bound again.
//! - HYP5: a SERIALIZABLE reader also reads the chunks that it does not know. These stand as keys in the hypertable's own tree, which has no
//!   rows: writers delete a key that begins with their chunk's id, and readers scan the keys above the ids that they know.

use crate::state::catalog_cache::{self, keeps_trees, same_definition};
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session_plans::Entry;
use crate::state::transaction::{self, OwnCatalog, Scope};
use crate::statement::bind;
use crate::statement::hooks::{FastAdmission, FastStatement, PlannedStatement, StatementHooks, Work};
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, TableLock, Transaction, Wait};
use orrery_base::time::Micros;
use orrery_base::{Cause, Cx, Error, Result, SqlState, TreeId};
use orrery_exec::{ChunkRequest, ExecContext};
use orrery_sql::bind::Bound;
use orrery_sql::ddl;
use orrery_store::{Durability, TxnOptions};
use orrery_types::catalog::{Catalog, Sequence, Table};
use std::sync::Arc;

/// How long a chunk's own transaction waits for a lock. Then the writer's transaction waits in its place, where a deadlock can be found.
const LOCK_TIMEOUT_MICROS: Micros = 20_000;
/// After so many such waits the lock is probably the writer's own, from a statement that was restarted.
const WAIT_COUNT_MAX: usize = 50;
/// Each further time takes another new chunk.
const REBIND_COUNT_MAX: usize = 100;
const OUTDATED: &str = "could not serialize access due to a concurrent change of a hypertable's chunks";

fn outdated() -> Error {
    Error::new(SqlState::SERIALIZATION_FAILURE, OUTDATED).caused_by(Cause::ChunksChanged)
}

/// The hypertables that a statement reads or writes, or whose foreign keys it is held to.
fn hypertables_of(bound: &Bound) -> Vec<&Arc<Table>> {
    let (written, read) = bind::tables_of(bound);
    written.into_iter().chain(read).filter(|it| it.is_hypertable()).collect()
}

/// Whether [`Running::run_with_chunks`] must run it.
pub(super) fn uses_hypertables(catalog: &Catalog, bound: &Bound) -> bool {
    catalog.has_time_series() && matches!(bound, Bound::Dml(_)) && !hypertables_of(bound).is_empty()
}

/// Whether [`record_accesses`] has anything to do.
fn has_accesses(catalog: &Catalog, bound: &Bound) -> bool {
    uses_hypertables(catalog, bound)
        || catalog.has_time_series()
            && bind::written_tables(bound).iter().any(|it| catalog.hypertable_of(it).is_some())
}

/// HYP5, for a chunk that rows go into.
fn mark_written(txn: &dyn Transaction, hypertable: &Table, chunk: &Table) -> Result<()> {
    txn.delete(hypertable.tree, &[&chunk.id.0.to_be_bytes()[..], &txn.id().0.to_be_bytes()].concat())
}

/// HYP5, for the tables of a SERIALIZABLE statement that holds its locks.
async fn record_accesses(cx: &Cx, scope: &Scope, ready: &Ready) -> Result<()> {
    let (catalog, (written, read)) = (&ready.catalog, bind::tables_of(&ready.bound));
    if scope.is_time_travel
        || !matches!(*ready.bound, Bound::Dml(_) | Bound::Control(orrery_sql::bind::Control::Copy(_)))
    {
        return Ok(());
    }
    for chunk in written {
        catalog.hypertable_of(chunk).map_or(Ok(()), |it| mark_written(&*scope.txn, it, chunk))?;
    }
    for hypertable in read.into_iter().filter(|it| it.is_hypertable()) {
        let unknown = catalog.chunks(hypertable.id.0).0.iter().map(|it| it.id.0 + 1).max().unwrap_or(0);
        let range =
            KeyRange { start: std::ops::Bound::Included(unknown.to_be_bytes().to_vec()), ..KeyRange::all() };
        kv::rows_of(cx, &*scope.txn, hypertable.tree, range, ReadMode::Snapshot).await?;
    }
    Ok(())
}

impl Running<'_> {
    /// Runs a statement, and binds it again while [`Running::check_chunks`] finds its plan outdated (HYP4).
    pub(super) async fn run_with_chunks(
        &mut self,
        prepared: &Arc<Prepared>,
        mut ready: Ready,
        params: &Params,
    ) -> Result<Execution> {
        let start = self.restart_point();
        for _ in 0..REBIND_COUNT_MAX {
            match self.ready(prepared, &ready, params).await {
                Err(error) if error.is_caused_by(Cause::ChunksChanged) && !self.scope.calls.has_failed => {
                    self.restart(&start)?
                }
                outcome => return outcome,
            }
            if self.scope.isolation != Isolation::ReadCommitted {
                let newest = self.newest_catalog().await?;
                hypertables_of(&ready.bound).iter().try_for_each(|it| self.adopt_chunks(&newest, it.id))?;
            }
            let generic =
                bind::prepare_one_run(&self.session.db, self.cx, self.scope, prepared, params).await?;
            ready = self.plan_for_values(prepared, generic, params.values())?;
        }
        Err(outdated())
    }

    /// HYP4, after a restart or at the end of a change. Errors: 40001.
    pub(super) async fn check_chunks(&mut self, has_restarted: bool) -> Result<()> {
        let Some((bound, known)) = self.scope.calls.bound.clone().zip(self.scope.calls.catalog.clone())
        else {
            return Ok(());
        };
        if !uses_hypertables(&known, &bound) {
            return Ok(());
        }
        let referrers = bind::relations_of(&bound)
            .into_iter()
            .flat_map(|it| it.tables.values())
            .flat_map(|it| &it.referrers);
        let mut ids = Vec::from_iter(
            referrers
                .map(|it| it.table)
                .filter(|id| known.table_by_id(*id).is_some_and(|it| it.is_hypertable())),
        );
        ids.extend(hypertables_of(&bound).iter().filter(|_| has_restarted).map(|it| it.id.0));
        if ids.is_empty() {
            return Ok(());
        }
        let committed = catalog_cache::newest(&self.session.db, self.cx).await?;
        let mut unknown = Vec::from_iter(ids.into_iter().flat_map(|id| committed.chunks(id).0.to_vec()));
        unknown.retain(|it| known.table_by_id(it.id.0).is_none());
        if !unknown.is_empty() && self.scope.own.has_shared_changes() {
            // The transaction may have dropped them itself.
            let own = self.newest_catalog().await?;
            unknown.retain(|it| own.table_by_id(it.id.0).is_some());
        }
        if unknown.is_empty() { Ok(()) } else { Err(outdated()) }
    }

    /// The newest committed catalog, with the transaction's own changes.
    async fn newest_catalog(&mut self) -> Result<Arc<Catalog>> {
        let db = &self.session.db;
        let newest = match self.scope.own.has_shared_changes() {
            false => catalog_cache::newest(db, self.cx).await?,
            true => {
                let _statement = self.scope.txn.suspend_statement();
                bind::catalog(db, self.cx, self.scope).await?
            }
        };
        newest.start_memo();
        Ok(newest)
    }

    /// Answers the executor with a chunk and the sequence of its row ids. Errors: 54000, 40001; those of locks.
    pub(super) async fn serve_chunk(
        &mut self,
        context: &ExecContext,
        ChunkRequest { hypertable, time, is_for_writing }: ChunkRequest,
    ) -> Result<Option<(Arc<Table>, Option<Sequence>)>> {
        let (mut locked, mut wait_count) = (None, 0);
        loop {
            self.cx.check_cancel()?;
            let newest = self.newest_catalog().await?;
            let Some(chunk) = newest.chunks(hypertable.id.0).at(time).cloned() else {
                if !is_for_writing {
                    return Ok(None);
                }
                if wait_count == WAIT_COUNT_MAX || !self.may_commit_chunk(&newest, hypertable.id).await? {
                    Box::pin(self.add_own_chunk(context, &newest, (hypertable.id, time))).await?;
                } else {
                    wait_count +=
                        usize::from(!Box::pin(self.commit_chunk(context, (hypertable.id, time))).await?);
                }
                continue;
            };
            // It may have been dropped or altered before it was locked.
            if locked.replace(chunk.id) != Some(chunk.id) {
                let mode = if is_for_writing { TableLock::RowExclusive } else { TableLock::RowShare };
                if !self.scope.txn.try_lock_table(chunk.id, mode)? {
                    self.scope.txn.lock_table(self.cx, chunk.id, mode, Wait::Block).await?;
                }
                continue;
            }
            if is_for_writing && self.scope.isolation != Isolation::ReadCommitted {
                self.adopt_chunk(&newest, &hypertable, &chunk)?;
            }
            let row_ids = chunk.row_id_sequence.and_then(|id| newest.sequences.get(&id).cloned());
            return Ok(Some((chunk, row_ids)));
        }
    }

    /// HYP3
    async fn may_commit_chunk(&self, own: &Catalog, hypertable: TreeId) -> Result<bool> {
        let changed = self.scope.own.has_shared_changes();
        if self.scope.own.has_made_chunks || changed && self.scope.isolation != Isolation::ReadCommitted {
            return Ok(false);
        }
        if !changed {
            return Ok(true);
        }
        let committed = catalog_cache::newest(&self.session.db, self.cx).await?;
        Ok(committed
            .table_by_id(hypertable.0)
            .zip(own.table_by_id(hypertable.0))
            .is_some_and(|(a, b)| same_definition(a, b)))
    }

    /// Makes a chunk in a transaction of its own. Returns `false` if it had to wait for a lock instead.
    async fn commit_chunk(&self, context: &ExecContext, wanted: (TreeId, i64)) -> Result<bool> {
        let (db, cx) = (&self.session.db, self.cx);
        let base_epoch = db.schema.quiet_epoch();
        let catalog = catalog_cache::newest(db, cx).await?;
        let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        txn.set_lock_timeout(Some(LOCK_TIMEOUT_MICROS));
        // The log has it before any row of it, so the commit of those rows makes it durable.
        txn.set_durability(Durability::None);
        txn.begin_statement()?;
        let (context, host) = (ExecContext { txn: txn.clone(), ..context.clone() }, db.ddl_host());
        let outcome = match ddl::add_chunk(cx, &context, &catalog, wanted, &host).await {
            Ok(Some(changed)) => {
                let own = OwnCatalog {
                    catalog: Some(Arc::new(changed)),
                    base_epoch,
                    changed: true,
                    ..OwnCatalog::default()
                };
                transaction::commit(db, cx, &txn, &own).await.map(drop)
            }
            other => other.map(drop),
        };
        txn.rollback();
        match outcome {
            Err(error) if error.code() == SqlState::LOCK_NOT_AVAILABLE => {
                ddl::wait_to_add_chunk(cx, &*self.scope.txn, wanted.0).await.map(|()| false)
            }
            outcome => outcome.map(|()| true),
        }
    }

    async fn add_own_chunk(
        &mut self,
        context: &ExecContext,
        catalog: &Catalog,
        wanted: (TreeId, i64),
    ) -> Result<()> {
        let (_statement, host) = (self.scope.txn.suspend_statement(), self.session.db.ddl_host());
        self.scope.txn.begin_statement()?;
        self.scope.own.has_made_chunks = true;
        if let Some(changed) = ddl::add_chunk(self.cx, context, catalog, wanted, &host).await? {
            let own = &mut self.scope.own;
            // Unless it had changed the schema before, it does not know which epoch that catalog follows.
            own.base_epoch = own.base_epoch.filter(|_| own.has_shared_changes());
            (own.catalog, own.changed) = (Some(Arc::new(changed)), true);
        }
        Ok(())
    }

    /// Above READ COMMITTED: lets the transaction read what it writes to a chunk. Errors: 40001 if the chunk was rewritten since its snapshot.
    fn adopt_chunk(&mut self, newest: &Catalog, hypertable: &Table, chunk: &Table) -> Result<()> {
        let known =
            |scope: &Scope| scope.own.catalog.as_ref().and_then(|it| it.table_by_id(chunk.id.0).cloned());
        if known(self.scope).is_none() {
            self.adopt_chunks(newest, hypertable.id)?;
        }
        if !known(self.scope).is_some_and(|known| keeps_trees(chunk, &known)) {
            return Err(changed_definition());
        }
        match self.scope.isolation {
            Isolation::Serializable => mark_written(&*self.scope.txn, hypertable, chunk),
            _ => Ok(()),
        }
    }

    /// Adds the newer chunks to the catalog of a snapshot. Errors: 40001 if one has taken the place of a chunk that the snapshot has.
    fn adopt_chunks(&mut self, newest: &Catalog, hypertable: TreeId) -> Result<()> {
        let Some(snapshot) =
            self.scope.own.snapshot.as_ref().filter(|_| !self.scope.own.has_shared_changes())
        else {
            return Ok(());
        };
        let (known, mut catalog) = (snapshot.chunks(hypertable.0), Catalog::clone(snapshot));
        for chunk in newest.chunks(hypertable.0).0.iter().filter(|it| snapshot.table_by_id(it.id.0).is_none())
        {
            if known.overlap(&chunk.time_range()) {
                return Err(changed_definition());
            }
            chunk
                .row_id_sequence
                .and_then(|id| newest.sequences.get(&id))
                .into_iter()
                .for_each(|it| catalog.insert_sequence(it.clone()));
            catalog.insert_table(Table::clone(chunk));
        }
        self.scope.own.adopt(catalog);
        Ok(())
    }
}

fn changed_definition() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "could not serialize access due to a concurrent change of the table's definition",
    )
}

pub(super) struct Hypertables;

impl StatementHooks for Hypertables {
    /// A new chunk begins a new schema epoch, which ends the plan (FAST2).
    #[inline]
    fn admit_fast(_: &mut FastStatement<'_>) -> FastAdmission {
        FastAdmission::Run
    }

    fn admits_fast_serializable(entry: &Entry) -> bool {
        !has_accesses(&entry.catalog, &entry.planned.bound)
    }

    fn planned<'a>(cx: &'a Cx, scope: &'a mut Scope, _: &'a Prepared, ready: &'a Result<Ready>) -> Work<'a> {
        let ready = ready
            .as_ref()
            .ok()
            .filter(|ready| scope.isolation == Isolation::Serializable && ready.catalog.has_time_series())?;
        Some(Box::pin(record_accesses(cx, scope, ready)))
    }

    fn surround<'a>(
        running: &'a mut Running<'_>,
        statement: PlannedStatement<'a>,
    ) -> Work<'a, Result<Execution>> {
        let PlannedStatement { prepared, ready, params } = statement;
        if !uses_hypertables(&ready.catalog, &ready.bound) {
            return None;
        }
        Some(Box::pin(running.run_with_chunks(prepared, ready.clone(), params)))
    }
}
