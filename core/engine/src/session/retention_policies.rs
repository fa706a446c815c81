//! Runs the retention and tiering policies of hypertables, as part of the background task. In a cluster only the leader does.
//!
//! When a policy last ran is kept in memory, so after a start or an election each runs once early. That is harmless: a run takes only what
//! is past its age.

use crate::session::Session;
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::identity::Login;
use crate::state::plan_cache::parse_one;
use crate::state::prepared::Prepared;
use crate::state::session::INTERNAL_SESSION_ID;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_types::catalog::hypertable::{
    DROP_AFTER, DROP_CREATED_BEFORE, RETENTION_SCHEDULE, RETENTION_START,
};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, civil, text};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;

/// How often it looks for policies that are due, and how often while the extension is not known to exist.
const TICK_MICROS: Micros = 60_000_000;
const IDLE_TICK_MICROS: Micros = 5 * TICK_MICROS;
/// New queries of a hypertable queue behind a drop that waits for a running one. So it gives up soon, and waits twice as long at each retry.
const LOCK_TIMEOUT_MS: u64 = 100;
const DOUBLING_COUNT_MAX: u32 = 6;

/// A kind of policy: its options, and the function that runs it once.
struct Policy {
    ages: &'static [&'static str],
    schedule: &'static str,
    start: Option<&'static str>,
    function: &'static str,
}

static POLICIES: [Policy; 2] = [
    Policy {
        ages: &[DROP_AFTER, DROP_CREATED_BEFORE],
        schedule: RETENTION_SCHEDULE,
        start: Some(RETENTION_START),
        function: "_timescaledb_retain",
    },
    Policy {
        ages: &["timescaledb.move_after"],
        schedule: "timescaledb.tiering_schedule",
        start: None,
        function: "_timescaledb_tier",
    },
];

#[derive(Clone, Copy, Default)]
struct Job {
    succeeded_at: Option<Micros>,
    failure_count: u32,
}

/// It never returns.
pub(super) async fn run_in_background(db: &Arc<DatabaseState>, cx: &Cx) {
    // By the id of the hypertable and the policy's function.
    let mut jobs = BTreeMap::<(u32, &str), Job>::new();
    loop {
        wait_for_tick(db, cx).await;
        if db.store.is_following() || db.store.refuse_if_read_only().is_err() {
            jobs.clear();
            continue;
        }
        let Ok(catalog) = catalog_cache::newest(db, cx).await else { continue };
        let mut policies = Vec::from_iter(
            catalog.hypertables().flat_map(|table| POLICIES.iter().map(move |it| (table, it))),
        );
        policies
            .retain(|(table, policy)| policy.ages.iter().any(|it| table.declared.options.get(it).is_some()));
        let before = std::mem::take(&mut jobs);
        for (table, policy) in policies {
            let key = (table.id.0, policy.function);
            let (mut job, now) = (before.get(&key).copied().unwrap_or_default(), cx.now());
            if is_due(table, policy, job, now) {
                job = match Box::pin(run(db, cx, &catalog, table, policy, job)).await {
                    Ok(()) => Job { succeeded_at: Some(now), failure_count: 0 },
                    Err(_) => Job { failure_count: job.failure_count.saturating_add(1), ..job },
                };
            }
            jobs.insert(key, job);
        }
    }
}

async fn wait_for_tick(db: &DatabaseState, cx: &Cx) {
    let mut since = cx.now();
    std::future::poll_fn(|_| {
        // The clock may have been set back.
        since = since.min(cx.now());
        let is_used = db.schema.last_known().is_some_and(|it| it.has_time_series());
        let due = since.saturating_add(if is_used { TICK_MICROS } else { IDLE_TICK_MICROS });
        if cx.now() >= due {
            return Poll::Ready(());
        }
        // Without threads, statements wake the background task. A timer would make one that waits for a lock sleep for ever.
        if db.monitor_host.get().is_some_and(|it| it.has_timer) {
            cx.wake_no_later_than(due);
        }
        Poll::Pending
    })
    .await
}

fn is_due(table: &Table, policy: &Policy, job: Job, now: Micros) -> bool {
    let option = |name, ty| table.declared.options.get(name).and_then(|it| text::parse(it, ty).ok());
    let start = policy.start.and_then(|it| option(it, SqlType::Timestamptz));
    if matches!(start, Some(Datum::Timestamptz(start)) if i128::from(now) < start.into()) {
        return false;
    }
    let pause = match option(policy.schedule, SqlType::Interval) {
        Some(Datum::Interval(pause)) => civil::interval_key(pause),
        _ => civil::DAY.into(),
    };
    job.succeeded_at.is_none_or(|last| i128::from(now.abs_diff(last)) >= pause)
}

/// It logs in as the table's owner, because a policy on integer time calls a function of that user's.
async fn run(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    catalog: &Catalog,
    table: &Table,
    policy: &Policy,
    job: Job,
) -> Result<()> {
    let session = Session::new(db.clone(), INTERNAL_SESSION_ID);
    {
        let (mut state, owner) = (session.handle.slot.take()?, catalog.access.of(table.id.0).owner);
        state.mark_succeeded();
        state.login = Some(Login { name: catalog.access.name_of(owner).into(), id: Some(owner) });
        let settings = Arc::make_mut(&mut state.settings);
        settings.lock_timeout_ms = LOCK_TIMEOUT_MS << job.failure_count.min(DOUBLING_COUNT_MAX);
        // It is the victim of every deadlock.
        settings.deadlock_timeout_ms = 1;
    }
    let text = format!(
        "DO 'BEGIN PERFORM timescaledb.{}({}::regclass); END'",
        policy.function,
        orrery_sql::system::oids::of(table.id.0)
    );
    let statement = Arc::new(Prepared::new(Arc::new(parse_one(&text)?), Vec::new()));
    cx.run(session.execute(&statement, Vec::new())).await.map(drop)
}
