//! Runs rivals of a query's plan for self-tuning, before the query itself. They read its snapshot, and their rows are dropped.

use crate::state::custom_plans::PlanCacheMode;
use crate::state::prepared::{Prepared, Ready};
use crate::state::statement_log::StatementRun;
use crate::state::tuning_hooks::TrialTrack;
use crate::statement::run::Running;
use orrery_base::kv::Isolation;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, probe};
use orrery_exec::{ExecContext, Query};
use orrery_plan::Plan;
use orrery_plan::optimize::Guide;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A statement with a timeout tries rivals only if it has so many times its usual duration left.
const TIMEOUT_FACTOR_MIN: u64 = 20;

struct Track<'a> {
    cx: &'a Cx,
    db: &'a crate::state::database::DatabaseState,
    prepared: &'a Prepared,
    ready: &'a Ready,
    context: ExecContext,
    /// The values that custom plans are made for.
    peeked: Arc<[Datum]>,
    ranks_by_network: bool,
    begun: Micros,
}

impl Running<'_> {
    /// Lets self-tuning try rivals of the plan, if the statement has earned that. Errors: 57014; those of the values.
    pub(super) async fn try_rivals(
        &mut self,
        prepared: &Prepared,
        ready: &Ready,
        values: &[Datum],
    ) -> Result<()> {
        let Some(run) = self.state.run.clone().filter(|run| self.may_try_rivals(run, ready)) else {
            return Ok(());
        };
        let Some((watch, statement)) = run.watch.get().zip(ready.statement()) else { return Ok(()) };
        // What the rivals read and spill is not the statement's.
        self.state.run = None;
        let context = self.context(&ready.catalog, statement.param_types(), values);
        self.state.run = Some(run.clone());
        let context = context?;
        let is_custom = !statement.source().guards.is_empty()
            && self.state.settings.plan_cache_mode != PlanCacheMode::Generic;
        let peeked = if is_custom { context.params.clone() } else { Arc::default() };
        self.cx.yield_now().await;
        let mut track = Track {
            cx: self.cx,
            db: &self.session.db,
            prepared,
            ready,
            context,
            peeked,
            ranks_by_network: self.state.settings.ranks_by_network,
            begun: self.cx.now(),
        };
        let outcome = watch.tuning.try_rivals(watch, &run.logged, &mut track).await;
        run.trial_micros.store(track.elapsed_micros().await, Ordering::Relaxed);
        outcome
    }

    fn may_try_rivals(&self, run: &StatementRun, ready: &Ready) -> bool {
        let has_time = |deadline: Micros| {
            let record = run.logged.record();
            let longest = record.history.plans.iter().flat_map(|plan| plan.times.times()).max().unwrap_or(0);
            deadline.saturating_sub(self.cx.now()) / TIMEOUT_FACTOR_MIN > longest
        };
        run.watch.get().is_some_and(|watch| watch.has_trial_due && Arc::ptr_eq(&watch.bound, &ready.bound))
            && self.scope.calls.frame.is_none()
            // What a rival reads could fail the transaction.
            && self.scope.isolation != Isolation::Serializable
            && self.cx.deadline().is_none_or(has_time)
    }
}

impl TrialTrack for Track<'_> {
    fn plan(&self, guide: Guide) -> Option<Arc<Plan>> {
        let guide = Guide { values: self.peeked.clone(), ..guide };
        let governor = Arc::new(self.context.governor.with_value_limit(usize::MAX));
        // A rival that cannot be planned is not tried, and a cancellation ends the statement's own run.
        self.db.off_thread_if(true, || self.prepared.plan_rival(self.ready, &guide, &governor)).ok()?
    }

    fn run<'a>(&'a mut self, plan: &'a Arc<Plan>, limit_micros: u64) -> BoxFuture<'a, Result<Option<u64>>> {
        Box::pin(async move {
            let cx = self.cx;
            probe!(cx.hooks(), "tuning: a rival plan is tried");
            // The task's clock moves only when it gives way.
            cx.yield_now().await;
            let (begun, own_deadline) = (cx.now(), cx.deadline());
            let deadline = Some(begun.saturating_add(limit_micros).min(own_deadline.unwrap_or(Micros::MAX)));
            let governor = Arc::new(self.context.governor.with_value_limit(usize::MAX));
            governor.set_deadline(deadline);
            cx.set_deadline(deadline);
            let outcome =
                drain(cx, Query::open(plan.clone(), ExecContext { governor, ..self.context.clone() })).await;
            cx.set_deadline(own_deadline);
            cx.yield_now().await;
            cx.check_cancel()?;
            // Another order of evaluation may meet an error that the statement's own plan avoids. Such a rival just loses.
            Ok(outcome.is_ok().then(|| cx.now().saturating_sub(begun)))
        })
    }

    fn ranks_by_network(&self) -> bool {
        self.ranks_by_network
    }

    fn off_thread(&self, work: &mut dyn FnMut()) {
        self.db.off_thread_if(true, work);
    }

    fn elapsed_micros(&mut self) -> BoxFuture<'_, u64> {
        Box::pin(async move {
            self.cx.yield_now().await;
            self.cx.now().saturating_sub(self.begun)
        })
    }
}

async fn drain(cx: &Cx, mut query: Query) -> Result<()> {
    while query.next(cx).await?.is_some() {}
    Ok(())
}
