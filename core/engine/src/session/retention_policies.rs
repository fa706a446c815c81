//! Runs the retention and tiering policies of hypertables, as part of the background task. In a cluster only the leader does.
//!
//! When a policy last ran is kept in memory, so after a start or an election each runs once early. That is harmless: a run takes only what
//! is past its age.

use crate::session::Session;
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::jobs::Job;
use crate::state::plan_cache::parse_one;
use crate::state::prepared::Prepared;
use crate::state::session::SessionHandle;
use orrery_base::jobs::{JobId, JobStatus};
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::civil;
use std::sync::Arc;
use std::task::Poll;

/// How often it looks for policies that are due, and how often while the extension is not known to exist.
const TICK_MICROS: Micros = 60_000_000;
const IDLE_TICK_MICROS: Micros = 5 * TICK_MICROS;
/// New queries of a hypertable queue behind a drop that waits for a running one. So it gives up soon, and waits twice as long at each retry.
const LOCK_TIMEOUT_MS: u64 = 100;
const DOUBLING_COUNT_MAX: u32 = 6;
/// Policies run one after another, so none may take longer, whatever its owner has set.
const RUN_MS_MAX: u64 = 300_000;

/// A kind of policy: its options, and the function that runs it once.
struct Policy {
    name: &'static str,
    ages: &'static [Parameter],
    schedule: Parameter,
    start: Option<Parameter>,
    function: &'static str,
}

static POLICIES: [Policy; 2] = [
    Policy {
        name: "retention policy",
        ages: &[Parameter::DropAfter, Parameter::DropCreatedBefore],
        schedule: Parameter::RetentionSchedule,
        start: Some(Parameter::RetentionStart),
        function: "_timescaledb_retain",
    },
    Policy {
        name: "tiering policy",
        ages: &[Parameter::MoveAfter],
        schedule: Parameter::TieringSchedule,
        start: None,
        function: "_timescaledb_tier",
    },
];

pub(super) struct RunPolicies;

impl Job for RunPolicies {
    const NAME: &'static str = "policy scheduler";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        wait_for_tick(db, cx).await
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let log = &db.store.jobs;
        let catalog = catalog_cache::newest(db, cx).await?;
        let mut policies = Vec::new();
        for table in catalog.hypertables().filter(|_| db.is_writable()) {
            let is_set = |policy: &&Policy| policy.ages.iter().any(|&age| table.declared.options.has(age));
            policies.extend(
                POLICIES
                    .iter()
                    .filter(is_set)
                    .map(|policy| (JobId { name: policy.name, relation: Some(table.id.0) }, table, policy)),
            );
        }
        log.retain(|job| {
            POLICIES.iter().all(|policy| policy.name != job.name)
                || policies.iter().any(|(id, ..)| *id == job)
        });
        for (id, table, policy) in policies {
            let status = log.status(id);
            let began = cx.now();
            if is_due(table, policy, &status, began) {
                log.begin(id, began);
                log.record(id, Box::pin(run(db, cx, &catalog, table, policy, &status)).await, began);
            }
        }
        Ok(())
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
        if db.has_timer() {
            cx.wake_no_later_than(due);
        }
        Poll::Pending
    })
    .await
}

fn is_due(table: &Table, policy: &Policy, job: &JobStatus, now: Micros) -> bool {
    let micros = |parameter| table.declared.options.number::<i128>(parameter);
    if policy.start.and_then(micros).is_some_and(|start| i128::from(now) < start) {
        return false;
    }
    let pause = micros(policy.schedule).unwrap_or(civil::DAY.into());
    job.succeeded_at.is_none_or(|last| i128::from(now.abs_diff(last)) >= pause)
}

/// It logs in as the table's owner, because a policy on integer time calls a function of that user's.
async fn run(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    catalog: &Catalog,
    table: &Table,
    policy: &Policy,
    job: &JobStatus,
) -> Result<()> {
    let session = Session { handle: SessionHandle::of_owner(db, catalog, policy.name, table)? };
    {
        let mut state = session.handle.slot.take()?;
        state.mark_succeeded();
        let settings = Arc::make_mut(&mut state.settings);
        settings.lock_timeout_ms = LOCK_TIMEOUT_MS << job.failure_streak.min(DOUBLING_COUNT_MAX);
        if !(1..RUN_MS_MAX).contains(&settings.statement_timeout_ms) {
            settings.statement_timeout_ms = RUN_MS_MAX;
        }
        // It is the victim of every deadlock.
        settings.deadlock_timeout_ms = 1;
    }
    let text = format!(
        "DO 'BEGIN PERFORM timescaledb.{}({}::regclass); END'",
        policy.function,
        orrery_sql::system::oids::of(table.id.0)
    );
    let statement = Arc::new(Prepared::new(Arc::new(parse_one(&text)?), Vec::new()));
    session.handle.run_as_job(cx, session.execute(&statement, Vec::new())).await.map(drop)
}
