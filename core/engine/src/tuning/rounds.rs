//! Tuning rounds. A round keeps or drops the indexes on trial according to measurements, drops unused
//! automatic indexes, and builds what the advisor proposes. TUNE runs one, and the background task runs one
//! after statements in `auto` mode have run for a while.
//!
//! - ROUND1: each change is a transaction in an internal session, so a crash leaves an index complete or
//!   absent.
//! - ROUND2: a round never blocks users for long. It gives up on a lock after a short timeout, is the victim
//!   of every deadlock, and builds online.
//! - ROUND3: between two rounds, statements run for many times as long as the advisor took.

use super::Tuner;
use super::advisor::{Advice, Effect, MEMORY_MICROS};
use super::auto_analyze;
use super::decisions::{Decision, DecisionState, Undo};
use super::own_indexes::drop_statement;
use crate::session::Session;
use crate::state::catalog_cache;
use crate::state::cluster::with_leader;
use crate::state::database::DatabaseState;
use crate::state::jobs::Job;
use crate::state::plan_cache::parse_one;
use crate::state::prepared::Prepared;
use crate::state::session::INTERNAL_SESSION_ID;
use crate::state::statement_log::plan_history::PlanRecord;
use crate::tuning::advisor::Audience;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, stored};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_store::AsyncMutex;
use orrery_types::catalog::{Catalog, Index, Table};
use orrery_types::names;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// Between two rounds statements must run at least this long, and this many times as long as the advisor
/// (ROUND3).
const WORK_MICROS_MIN: u64 = 20_000;
const WORK_FACTOR: u64 = 20;
/// A round is delayed so that it also sees the rest of the burst that triggered it.
const DELAY_MICROS: Micros = 1_000_000;
const LOCK_TIMEOUT_MS: u64 = 50;
/// Runs of a statement with an index before it counts as measured.
const MEASURED_RUN_COUNT: u64 = 3;
/// The minimum space budget for automatic indexes, however small the tables are.
const SPACE_BYTES_MIN: u64 = 64 << 20;

/// Triggers the next round.
#[derive(Default)]
pub(super) struct Alarm {
    work_micros: AtomicU64,
    advisor_micros: AtomicU64,
    waker: Mutex<Option<Waker>>,
    /// One round at a time.
    mutex: AsyncMutex,
}

impl Alarm {
    /// Adds the duration of a statement in `auto` mode.
    pub(super) fn add(&self, micros: u64) {
        self.work_micros.fetch_add(micros, Ordering::Relaxed);
        if self.is_due()
            && let Some(waker) = lock(&self.waker).take()
        {
            waker.wake();
        }
    }

    /// Makes a round due.
    pub(super) fn ring(&self) {
        self.add(self.threshold_micros());
    }

    fn is_due(&self) -> bool {
        self.work_micros.load(Ordering::Relaxed) >= self.threshold_micros()
    }

    fn threshold_micros(&self) -> u64 {
        WORK_MICROS_MIN.max(WORK_FACTOR * self.advisor_micros.load(Ordering::Relaxed))
    }
}

/// An index that was built, and what was expected of it.
#[derive(Clone)]
pub(super) struct Trial {
    pub(super) index: String,
    pub(super) decision: u64,
    built: Micros,
    pub(super) effects: Vec<Effect>,
    upkeep_micros: u64,
}
stored!(Trial { index, decision, built, effects, upkeep_micros });

/// Runs a round when the alarm rings. The next round retries whatever fails.
pub(super) struct TuningRounds<'a> {
    pub(super) tuner: &'a Tuner,
}

impl Job for TuningRounds<'_> {
    const NAME: &'static str = "tuning round";

    async fn due(&mut self, _: &Arc<DatabaseState>, cx: &Cx) {
        let alarm = &self.tuner.alarm;
        let mut due = None;
        std::future::poll_fn(|context| {
            *lock(&alarm.waker) = Some(context.waker().clone());
            if !alarm.is_due() {
                return Poll::Pending;
            }
            lock(&alarm.waker).take();
            let latest = cx.now().saturating_add(DELAY_MICROS);
            let at = *due.insert(due.map_or(latest, |it: Micros| it.min(latest)));
            cx.wake_no_later_than(at);
            if cx.now() >= at { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        round(self.tuner, db, cx, Builds::InQuietHours).await.map(drop)
    }
}

/// When a round builds what is advised.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Builds {
    Now,
    InQuietHours,
}

/// Runs one round and returns the ids of its decisions. Errors: 25006, 57014, the disk's.
pub(super) async fn round(
    tuner: &Tuner,
    db: &Arc<DatabaseState>,
    cx: &Cx,
    builds: Builds,
) -> Result<Vec<u64>> {
    let _guard = tuner.alarm.mutex.enter().await;
    tuner.alarm.work_micros.store(0, Ordering::Relaxed);
    db.store.refuse_if_read_only()?;
    if db.store.is_following() {
        let error =
            Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, "only a cluster's leader tunes its indexes");
        return Err(with_leader(db, error));
    }
    let mut round = Round { tuner, db, cx, decided: Vec::new() };
    auto_analyze::refresh(db, cx).await;
    round.drop_replaced().await?;
    round.judge_trials().await?;
    round.drop_unused().await?;
    let (catalog, begun) = (catalog_cache::newest(db, cx).await?, cx.now());
    let advice = tuner.advise(cx, &catalog, tuner.free_bytes(db, &catalog), Audience::Tuner).await?;
    tuner.alarm.advisor_micros.store(cx.now().saturating_sub(begun), Ordering::Relaxed);
    for advice in advice.into_iter().filter(|it| tuner.obstacle(it).is_none()) {
        if builds == Builds::Now || !tuner.postpones_build(db, &advice, cx.now()) {
            round.build(advice).await?;
        }
    }
    if !round.decided.is_empty() {
        // Make the decision log as durable as the indexes.
        tuner.save(db, cx).await?;
    }
    Ok(round.decided)
}

struct Round<'a> {
    tuner: &'a Tuner,
    db: &'a Arc<DatabaseState>,
    cx: &'a Cx,
    decided: Vec<u64>,
}

impl Round<'_> {
    async fn build(&mut self, advice: Advice) -> Result<()> {
        let (tuner, candidate) = (self.tuner, &advice.candidate);
        let build_ms = tuner.state().budget.build_ms;

        let built = run(self.db, self.cx, &candidate.online_statement(), Some(build_ms)).await;
        self.cx.check_cancel()?;
        if built.as_ref().is_err_and(|error| is_busy(error.code())) {
            return Ok(());
        }
        let (catalog, now) = (catalog_cache::newest(self.db, self.cx).await?, self.cx.now());
        let subject = catalog.shown_name(&candidate.table.name);
        let mut decision = Decision {
            reason: tuner.reason(&advice),
            before_micros: Some(mean(&advice.effects, |it| it.before_micros)),
            predicted_micros: Some(mean(&advice.effects, |it| it.after_micros)),
            ..Decision::new(now, &subject, advice.question)
        };
        let (name, mut state) = (candidate.name.clone(), tuner.state());
        match (built, find(&catalog, &name)) {
            (Ok(()), Some((_, index))) => {
                (decision.state, decision.undo) =
                    (DecisionState::OnTrial, Undo::Run(drop_statement(&catalog, index), name.clone()));
                let decision = state.decisions.add(decision);
                state.trials.push(Trial {
                    index: name,
                    decision,
                    built: now,
                    effects: advice.effects,
                    upkeep_micros: advice.upkeep_micros,
                });
                self.decided.push(decision);
            }
            (Ok(()), None) => {}
            (Err(error), _) => {
                state.blocked_indexes.insert(name, now.saturating_add(MEMORY_MICROS));
                let reason = format!("{}; it failed: {}", decision.reason, error.message());
                self.decided.push(state.decisions.add(Decision {
                    reason,
                    state: DecisionState::Failed,
                    ..decision
                }));
            }
        }
        Ok(())
    }

    async fn judge_trials(&mut self) -> Result<()> {
        let (tuner, catalog) = (self.tuner, catalog_cache::newest(self.db, self.cx).await?);
        let trials = tuner.state().trials.clone();
        for trial in trials {
            let Some((table, index)) = find(&catalog, &trial.index) else {
                // A user has dropped or renamed the index.
                let mut state = tuner.state();
                state.trials.retain(|it| it.index != trial.index);
                state.decisions.close_those_of(&trial.index, DecisionState::Reverted);
                state.blocked_indexes.insert(trial.index, self.cx.now().saturating_add(MEMORY_MICROS));
                continue;
            };
            let Some(measured) = tuner.measured(&trial) else { continue };
            let (before, after) =
                (mean(&measured, |it| it.before_micros), mean(&measured, |it| it.after_micros));
            let question =
                keep_or_drop(&measured, trial.upkeep_micros, drop_statement(&catalog, index), &trial.index);
            let [with, without] = [after, before].map(|micros| micros as f64 / 1e3);
            let decision = Decision {
                reason: match measured.iter().all(|it| it.after_micros == it.before_micros) {
                    true => "its statements do not read it, or gain nothing by it".to_owned(),
                    false => format!("its statements take {with:.2} ms with it, and took {without:.2} ms"),
                },
                before_micros: Some(before),
                measured_micros: Some(after),
                undo: Undo::Run(drop_statement(&catalog, index), trial.index.clone()),
                ..Decision::new(self.cx.now(), &catalog.shown_name(&table.name), question)
            };
            tuner.state().decisions.measured(trial.decision, after);
            if decision.chosen == 0 {
                self.drop_index(&catalog, (table, index), decision).await?;
                continue;
            }
            let mut state = tuner.state();
            state.trials.retain(|it| it.index != trial.index);
            state.decisions.close_those_of(&trial.index, DecisionState::Done);
            self.decided.push(state.decisions.add(decision));
        }
        Ok(())
    }

    /// Drops the automatic indexes that a user has since created too, or with which a longer one begins that has passed its trial.
    async fn drop_replaced(&mut self) -> Result<()> {
        let on_trial = Vec::from_iter(self.tuner.state().trials.iter().map(|trial| trial.index.clone()));
        let catalog = catalog_cache::newest(self.db, self.cx).await?;
        for table in catalog.tables.values() {
            for own in &table.indexes {
                let replaces = |index: &&Index| {
                    super::own_indexes::replaces(table, index, own)
                        && !on_trial.iter().any(|name| name == names::last(&index.name))
                };
                if let Some(index) = table.indexes.iter().find(replaces) {
                    let (subject, reason) = (
                        catalog.shown_name(&table.name),
                        format!("{} does the same", names::last(&index.name)),
                    );
                    let decision = Decision::forced(
                        self.cx.now(),
                        &subject,
                        drop_statement(&catalog, own),
                        &reason,
                        Undo::Nothing,
                    );
                    self.drop_index(&catalog, (table, own), decision).await?;
                    // Plans passed it over only for its twin.
                    lock(&self.tuner.index_uses).remove(&index.tree.0);
                }
            }
        }
        Ok(())
    }

    async fn drop_unused(&mut self) -> Result<()> {
        let (catalog, now) = (catalog_cache::newest(self.db, self.cx).await?, self.cx.now());
        for unused in self.tuner.unused(&catalog, now, MEMORY_MICROS) {
            let is_kept =
                self.tuner.state().blocked_indexes.get(names::last(&unused.index.name)) == Some(&Micros::MAX);
            if unused.index.is_automatic() && !is_kept {
                let subject = catalog.shown_name(&unused.table.name);
                let decision =
                    Decision { reason: unused.reason, ..Decision::new(now, &subject, unused.question) };
                self.drop_index(&catalog, (&unused.table, &unused.index), decision).await?;
            }
        }
        Ok(())
    }

    async fn drop_index(
        &mut self,
        catalog: &Catalog,
        of: (&Table, &Index),
        decision: Decision,
    ) -> Result<()> {
        match run(self.db, self.cx, &drop_statement(catalog, of.1), Some(0)).await {
            Ok(()) => self.decided.push(self.tuner.record_drop(catalog, of, decision)),
            Err(error) if is_busy(error.code()) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

impl Tuner {
    /// The unused part of the space budget for automatic indexes.
    pub(super) fn free_bytes(&self, db: &DatabaseState, catalog: &Catalog) -> u64 {
        let bytes = |tree| db.store.tree_stats(tree).page_bytes;
        let own = catalog.tables.values().flat_map(|table| &table.indexes).filter(|it| it.is_automatic());
        let budget = match self.state().budget.bytes {
            0 => catalog.tables.values().map(|table| bytes(table.tree)).sum::<u64>().max(SPACE_BYTES_MIN),
            given => given,
        };
        budget.saturating_sub(own.map(|index| bytes(index.tree)).sum())
    }

    /// The reason why an advised index is not built automatically, if there is one.
    pub(super) fn obstacle(&self, advice: &Advice) -> Option<&'static str> {
        let build_ms = self.state().budget.build_ms;
        match advice.candidate.is_total {
            _ if advice.candidate.is_approximate => Some("it makes searches approximate"),
            false => Some("its expression could fail for a row to come"),
            true => (build_ms > 0 && advice.build_micros / 1000 > build_ms)
                .then_some("building it would take too long"),
        }
    }

    pub(super) fn reason(&self, advice: &Advice) -> String {
        let Some(first) = advice.effects.first() else { return String::new() };
        let text =
            self.statements.list().into_iter().find(|it| it.id == first.statement).map(|it| it.text.clone());
        let others = match advice.effects.len() - 1 {
            0 => String::new(),
            count => format!(" (and {count} more)"),
        };
        let (before, after) = (first.before_micros as f64 / 1e3, first.after_micros as f64 / 1e3);
        let text = names::cut(text.as_deref().unwrap_or_default(), 120);
        let calls = if first.calls == 1 {
            "its one call".to_owned()
        } else {
            format!("each of {} calls", first.calls)
        };
        format!("{before:.2} ms would be {after:.2} ms in {calls}{others}: {text}")
    }

    /// Returns a trial's measured effects, or `None` until statements that account for half of the expected
    /// gain have run often enough. A statement that does not read the index gains nothing from it.
    fn measured(&self, trial: &Trial) -> Option<Vec<Effect>> {
        let all = self.statements.list();
        let (mut effects, mut expected) = (Vec::new(), 0.0);
        for effect in &trial.effects {
            let Some(logged) = all.iter().find(|it| it.id == effect.statement) else { continue };
            let record = logged.record();
            let run_count = record.counters.calls.saturating_sub(effect.calls);
            if run_count < MEASURED_RUN_COUNT.min(effect.calls) || record.counters.last_seen < trial.built {
                continue;
            }
            if !record.history.guard.is_stable() {
                return None;
            }
            let reads_it = |it: &&PlanRecord| {
                it.indexes.contains(&trial.index) && record.history.guard.in_place_of(&it.outline).is_none()
            };
            // With a fixed clock there are no measurements, so the prediction is used.
            let with = record.history.plans.iter().rfind(reads_it).map(|it| it.times.median());
            let with =
                with.map(|micros| if record.counters.micros == 0 { effect.after_micros } else { micros });
            effects.push(Effect { after_micros: with.unwrap_or(effect.before_micros), ..effect.clone() });
            expected += effect.gain_micros();
        }
        let whole: f64 = trial.effects.iter().map(Effect::gain_micros).sum();
        (!effects.is_empty() && 2.0 * expected >= whole).then_some(effects)
    }
}

fn keep_or_drop(effects: &[Effect], upkeep_micros: u64, drop: String, name: &str) -> Question {
    let list = |name, of: fn(&Effect) -> u64| Facts::default().list(name, effects.iter().map(of));
    let kept = list("micros", |it| it.after_micros).one("upkeep_micros", upkeep_micros);
    Question {
        rule: Rule::KeepIndex,
        known: list("statements", |it| it.statement).list("calls", effects.iter().map(|it| it.calls)),
        alternatives: vec![
            Alternative::new(drop, list("micros", |it| it.before_micros)),
            Alternative::new(format!("keep {name}"), kept),
        ],
    }
}

/// The mean, weighted by calls.
fn mean(effects: &[Effect], of: fn(&Effect) -> u64) -> u64 {
    let calls: u64 = effects.iter().map(|it| it.calls).sum();
    effects.iter().map(|it| it.calls.saturating_mul(of(it))).fold(0, u64::saturating_add) / calls.max(1)
}

fn find<'c>(catalog: &'c Catalog, name: &str) -> Option<(&'c Table, &'c Index)> {
    let of = |table: &'c Arc<Table>| {
        Some((&**table, table.indexes.iter().find(|it| names::last(&it.name) == name)?))
    };
    catalog.tables.values().find_map(of)
}

/// Whether the error is transient.
fn is_busy(code: SqlState) -> bool {
    matches!(
        code,
        SqlState::LOCK_NOT_AVAILABLE | SqlState::DEADLOCK_DETECTED | SqlState::SERIALIZATION_FAILURE
    )
}

/// Runs a statement in an internal session (ROUND1). With a timeout (0 means none) it also gets a round's
/// lock timeouts (ROUND2). Cancelling the task cancels the statement.
pub(super) async fn run(db: &Arc<DatabaseState>, cx: &Cx, text: &str, timeout_ms: Option<u64>) -> Result<()> {
    let session = Session::new(db.clone(), INTERNAL_SESSION_ID);
    session.handle.slot.with(|state| {
        let settings = Arc::make_mut(&mut state.settings);
        if let Some(timeout_ms) = timeout_ms {
            (settings.lock_timeout_ms, settings.deadlock_timeout_ms) = (LOCK_TIMEOUT_MS, 1);
            settings.statement_timeout_ms = timeout_ms;
        }
    });
    let prepared = Arc::new(Prepared::new(Arc::new(parse_one(text)?), Vec::new()));
    let mut running = std::pin::pin!(cx.run(session.execute(&prepared, Vec::new())));
    let outcome = std::future::poll_fn(|context| {
        cx.wake_on_cancel(context.waker());
        if cx.check_cancel().is_err() {
            session.handle.cancel().cancel();
        }
        running.as_mut().poll(context)
    });
    // Its positions are in a text that the caller has not seen.
    outcome.await.map(drop).map_err(|error| error.moved_to(None))
}
