//! The rows behind `pg_blocking_pids`, `pg_postmaster_start_time`, `inet_server_port`, `pg_stat_bgwriter` and `pg_current_wal_lsn`.

use crate::statement::environment::StatementEnvironment;
use crate::statement::system_views::{ViewRows, int, opt, timestamp};
use orrery_store::LockInfo;
use orrery_types::datum::Datum;
use std::collections::BTreeSet;

/// Each waiting session with those that hold what it wants, or wait for it in front of it.
pub(super) async fn blockers(
    environment: &StatementEnvironment,
    cx: &orrery_base::Cx,
) -> orrery_base::Result<ViewRows> {
    let all = (0..).map_while(|part| environment.db.store.locks(part)).flatten();
    let contended: Vec<LockInfo> = all.filter(|it| it.waiter_count > 0 || !it.is_granted).collect();
    let owners = environment.db.sessions.owners();
    let process = |lock: &LockInfo| i32::try_from(owners.get(&lock.owner.0)?.session).ok();
    let mut pairs = BTreeSet::new();
    // A lock's holders are listed first, then its waiters in order.
    for (place, waiter) in contended.iter().enumerate().filter(|it| !it.1.is_granted) {
        let ahead = contended[..place].iter().filter(|it| it.mode.conflicts_with(waiter.mode));
        pairs.extend(ahead.filter_map(|it| process(waiter).zip(process(it))).filter(|it| it.0 != it.1));
    }
    if environment.db.store.has_sharded_trees() {
        let waits = environment.db.store.shards()?.row_waits(cx).await?;
        pairs.extend(
            waits
                .iter()
                .filter_map(|wait| i32::try_from(wait.waiter_pid).ok().zip(wait.holder_pid.try_into().ok())),
        );
    }
    Ok(pairs.into_iter().map(|(waiter, blocker)| vec![Datum::Int4(waiter), Datum::Int4(blocker)]).collect())
}

/// The log has no byte positions that outlast a checkpoint, so the time of the newest commit stands for its end.
pub(super) async fn rows(
    environment: &StatementEnvironment,
    cx: &orrery_base::Cx,
) -> orrery_base::Result<ViewRows> {
    let db = &environment.db;
    let change_position = crate::state::replication::current_position(db, cx, &environment.catalog).await?;
    let own = db.sessions.list().into_iter().find(|it| it.id == environment.session_id);
    let reached = own.and_then(|it| it.connection.get()?.server_address.clone());
    let port = reached.as_ref().map_or(Datum::Null, |it| Datum::Int4(it.1.into()));
    let checkpoints = db.store.checkpoint_totals();
    Ok(vec![vec![
        timestamp(db.opened),
        int(db.store.published().micros()),
        opt(reached.map(|it| it.0)),
        port,
        int(checkpoints.count),
        int(checkpoints.duration),
        int(checkpoints.bytes_written),
        change_position.map_or(Datum::Null, |it| int(it.0)),
    ]])
}
