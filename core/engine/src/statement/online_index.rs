//! CREATE INDEX CONCURRENTLY and DROP INDEX CONCURRENTLY.
//!
//! A build takes no lock on its table while it works. It fills a private tree from a snapshot, catches up with the rows that were written
//! meanwhile, and publishes the index under a short lock. So writers never maintain, or fail because of, an index that is not finished.
//!
//! - ONL1: after each catch-up, the tree holds exactly the entries of one snapshot. The last one is taken while writers are locked out.
//! - ONL2: others queue behind a lock request, so each request soon gives up and is repeated after a pause.
//! - ONL3: an erasure comes between two catch-ups and discards the tree, so no entry of an erased row is written after its commit.

use crate::state::database::DatabaseState;
use crate::state::prepared::{Prepared, Ready};
use crate::state::session::INTERNAL_SESSION_ID;
use crate::state::transaction::{self, OwnCatalog};
use crate::statement::bind::bind_unlocked;
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::kv::{Isolation, TableLock, Transaction, Wait};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, TreeId, injected_bug, probe};
use orrery_exec::ExecContext;
use orrery_sql::bind::Bound;
use orrery_sql::ddl::online::{self, CatchUp, IndexBuild};
use orrery_sql::ddl::{Ddl, NewIndex};
use orrery_store::{KeyWatch, Txn, TxnOptions};
use orrery_types::catalog::Table;
use std::sync::Arc;
use std::task::Poll;

/// A lock request waits this long at first. Where transactions always overlap that would never do, so it then grows by this share of the
/// time that has passed, up to a limit.
const LOCK_WAIT_MICROS_MIN: Micros = 20_000;
const LOCK_WAIT_SHARE: u64 = 500;
const LOCK_WAIT_MICROS_MAX: Micros = 2_000_000;
/// With shards, the leader keeps the table locks of a follower's writers after they end, and grants new ones in each pause. So once
/// requests have failed for this long, each waits at least as long.
const LEASE_WAIT_MICROS: Micros = 500_000;
/// The pause after a request, in multiples of its wait.
const PAUSE_FACTOR: u64 = 4;
/// The most writes that are caught up with under the lock, unless this many catch-ups did not get below it.
const BACKLOG_MAX: usize = 1000;
const CATCH_UP_COUNT_MAX: usize = 32;
/// How often a build starts again because its table was altered or erased from.
const RESTART_COUNT_MAX: usize = 8;

/// Runs an autocommit statement with CONCURRENTLY. Returns `None` if it is to go on as it would without that word; it holds its locks then.
pub(super) async fn run(running: &mut Running<'_>, prepared: &Prepared) -> Result<Option<Execution>> {
    let (db, cx) = (&running.session.db, running.cx);
    for _ in 0..RESTART_COUNT_MAX {
        let ready = bind_unlocked(db, cx, running.scope, prepared).await?;
        let Bound::Ddl(ddl) = &*ready.bound else { return Ok(None) };
        let build = new_index(&ready)
            .map(|(table, index)| IndexBuild::new(&ready.catalog, table, index))
            .transpose()?
            .flatten();
        let Some((build, (table, _))) = build.zip(new_index(&ready)) else {
            if running.session.id == INTERNAL_SESSION_ID
                && new_index(&ready).is_some_and(|it| !it.1.hidden.is_empty())
            {
                return Err(Error::unsupported("an automatic index that rewrites its table"));
            }
            let (begun, locks) = (cx.now(), ddl.locks());
            while !locks.is_empty() && !try_locks(running, &locks, begun, 0).await? {}
            return Ok(None);
        };
        let start = running.scope.txn.savepoint();
        let outcome = build_and_publish(running, prepared, &ready, table, build).await;
        if !matches!(outcome, Ok(Some(_))) {
            running.scope.txn.rollback_to(start);
            db.best_effort(cx, "abandoned index cleanup", drop_abandoned(db, cx).await);
        }
        if let Some(execution) = outcome? {
            return Ok(Some(execution));
        }
    }
    Err(Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "the table kept being altered or erased from while the index was built",
    ))
}

/// Frees the trees of builds that failed or were cut off. After an error they stay for the next call.
pub(crate) async fn drop_abandoned(db: &DatabaseState, cx: &Cx) -> Result<()> {
    let txn = begin(db)?;
    online::drop_abandoned(cx, &*txn).await?;
    if txn.has_written() {
        probe!(db.hooks, "online index: an abandoned tree is dropped");
        txn.commit(cx).await?;
    }
    Ok(())
}

fn new_index(ready: &Ready) -> Option<&(Arc<Table>, NewIndex)> {
    match &*ready.bound {
        Bound::Ddl(Ddl::CreateIndex(indexes)) if indexes.len() == 1 => indexes.first(),
        _ => None,
    }
}

/// Returns `None` if the table was altered meanwhile.
async fn build_and_publish(
    running: &mut Running<'_>,
    prepared: &Prepared,
    ready: &Ready,
    table: &Table,
    mut build: IndexBuild,
) -> Result<Option<Execution>> {
    let (db, cx, begun) = (&running.session.db, running.cx, running.cx.now());
    reserve_tree(running, ready, table, &mut build).await?;
    let mut progress = Progress { watch: db.store.watch_keys(table.tree), snapshot: None, build, table };
    let mut waiting_since = None;
    loop {
        let mut count = 0;
        while progress.snapshot.is_none()
            || count < CATCH_UP_COUNT_MAX && progress.backlog(db, cx).await? > BACKLOG_MAX / 4
        {
            let writer = begin(db)?;
            writer.set_lock_timeout(lock_timeout(running));
            if progress.catch_up(running, prepared, &writer).await?.is_none() {
                return Ok(None);
            }
            writer.commit(cx).await?;
            count += 1;
        }
        let (since, unlocked) = (*waiting_since.get_or_insert(cx.now()), running.scope.txn.savepoint());
        // Self-tuning has a very short lock timeout, which must not waste a long build.
        let timeout_min =
            if running.session.id == INTERNAL_SESSION_ID { 2 * since.saturating_sub(begun) } else { 0 };
        if !online::is_unfinished(cx, &*running.scope.txn, progress.build.index.tree).await? {
            // The erasure waits for this build's snapshot (ONL3).
            return Ok(None);
        }
        if try_locks(running, &[(table.id, TableLock::Share)], since, timeout_min).await? {
            if progress.backlog(db, cx).await? <= BACKLOG_MAX
                || count == CATCH_UP_COUNT_MAX
                || cx.now().saturating_sub(since) > LOCK_WAIT_MICROS_MAX
            {
                break;
            }
            running.scope.txn.rollback_to(unlocked);
        }
    }
    if injected_bug!(db.hooks, PublishIndexEarly) {
        progress.watch = db.store.watch_keys(table.tree);
    }
    let writer = running.scope.txn.clone();
    let Some(ready) = progress.catch_up(running, prepared, &writer).await? else { return Ok(None) };
    let built = new_index(&ready).map(|(table, index)| {
        (table.clone(), NewIndex { built: Some(progress.build.index.tree), ..index.clone() })
    });
    running.ddl(&Ddl::CreateIndex(built.into_iter().collect()), &ready).await.map(Some)
}

async fn reserve_tree(
    running: &Running<'_>,
    ready: &Ready,
    table: &Table,
    build: &mut IndexBuild,
) -> Result<()> {
    let (db, cx) = (&running.session.db, running.cx);
    db.best_effort(cx, "abandoned index cleanup", drop_abandoned(db, cx).await);
    let txn = begin(db)?;
    txn.set_background();
    txn.set_lock_timeout(lock_timeout(running));
    let context = ExecContext { txn: txn.clone(), ..running.context(&ready.catalog, &[], &[])? };
    let owner = &*running.scope.txn;
    build.index.tree =
        online::reserve_tree(cx, &context, &ready.catalog, table, owner, &db.ddl_host()).await?;
    build.shard_tree(cx, &*txn).await?;
    transaction::commit(db, cx, &txn, &OwnCatalog { changed: true, ..OwnCatalog::default() }).await.map(drop)
}

struct Progress<'a> {
    build: IndexBuild,
    table: &'a Table,
    watch: Arc<KeyWatch>,
    /// The snapshot whose entries the tree holds (ONL1).
    snapshot: Option<Arc<Txn>>,
}

impl Progress<'_> {
    /// How many writes the next catch-up has to look at.
    async fn backlog(&self, db: &DatabaseState, cx: &Cx) -> Result<usize> {
        self.watch.follow_shards(cx, &db.store, db.store.published()).await?;
        Ok(self.watch.backlog())
    }

    /// Writes what brings the tree to a new snapshot, and returns the statement as it binds now, unless the table was altered.
    async fn catch_up(
        &mut self,
        running: &mut Running<'_>,
        prepared: &Prepared,
        writer: &Txn,
    ) -> Result<Option<Ready>> {
        let (db, cx) = (&running.session.db, running.cx);
        online::lock_for_catch_up(cx, writer, self.table).await?;
        let to = db.store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })?;
        // After the snapshot is taken, so that it has no row of a later definition.
        let ready = bind_unlocked(db, cx, running.scope, prepared).await?;
        let is_same = new_index(&ready).is_some_and(|(now, index)| {
            (now.tree, now.schema_version) == (self.table.tree, self.table.schema_version)
                && self.build.is_for(index)
        });
        if !is_same || !online::is_unfinished(cx, writer, self.build.index.tree).await? {
            return Ok(None);
        }
        self.watch.follow_shards(cx, &db.store, to.snapshot_timestamp()).await?;
        let keys = self.watch.take_until(to.snapshot_timestamp()).filter(|_| self.snapshot.is_some());
        let context = running.context(&ready.catalog, &[], &[])?;
        let from = self.snapshot.as_deref().map(|it| it as &dyn Transaction);
        self.build
            .catch_up(&CatchUp { cx, context: &context, from, to: &*to, keys: keys.as_deref(), writer })
            .await?;
        self.snapshot = Some(to);
        Ok(Some(ready))
    }
}

fn begin(db: &DatabaseState) -> Result<Arc<Txn>> {
    db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })
}

fn lock_timeout(running: &Running<'_>) -> Option<Micros> {
    Some(running.state.settings.lock_timeout_ms.saturating_mul(1000)).filter(|it| *it > 0)
}

/// Takes the catalog's lock and these, or none of them and pauses (ONL2). Errors: 55P03 once `lock_timeout` and `timeout_min` have passed since
/// the first request; 57014.
async fn try_locks(
    running: &Running<'_>,
    locks: &[(TreeId, TableLock)],
    since: Micros,
    timeout_min: Micros,
) -> Result<bool> {
    let (cx, txn) = (running.cx, &*running.scope.txn);
    let (start, waited) = (txn.savepoint(), cx.now().saturating_sub(since));
    let least = match waited >= LEASE_WAIT_MICROS && running.session.db.store.has_sharded_trees() {
        true => LEASE_WAIT_MICROS,
        false => LOCK_WAIT_MICROS_MIN,
    };
    let wait = (waited / LOCK_WAIT_SHARE).clamp(least, LOCK_WAIT_MICROS_MAX);
    txn.set_lock_timeout(Some(wait));
    // The shortest timeout makes it the victim of any deadlock.
    txn.set_deadlock_timeout(1);
    let mut outcome = online::lock_catalog(cx, txn, locks.iter().map(|it| it.0).collect()).await;
    for &(table, mode) in locks {
        if outcome.is_ok() {
            outcome = txn.lock_table(cx, table, mode, Wait::Block).await.map(drop);
        }
    }
    txn.set_lock_timeout(lock_timeout(running));
    let Err(error) = outcome else { return Ok(true) };
    txn.rollback_to(start);
    let is_busy = matches!(error.code(), SqlState::LOCK_NOT_AVAILABLE | SqlState::DEADLOCK_DETECTED);
    if !is_busy
        || lock_timeout(running).is_some_and(|it| cx.now().saturating_sub(since) >= it.max(timeout_min))
    {
        return Err(error);
    }
    pause(cx, PAUSE_FACTOR * wait).await.map(|()| false)
}

async fn pause(cx: &Cx, micros: Micros) -> Result<()> {
    let mut until = Micros::MAX;
    std::future::poll_fn(|context| {
        cx.wake_on_cancel(context.waker());
        cx.check_cancel()?;
        // The clock may be set back.
        until = until.min(cx.now().saturating_add(micros));
        cx.wake_no_later_than(until);
        if cx.now() >= until { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}
