//! What self-tuning has gained, for `orrery.gains`: each statement's time before its automatic indexes and chosen plans, and with them.
//!
//! Only changes that are still in force count. The plan guard is left out, because it only prevents a loss, and so is the upkeep of
//! indexes, which the statement log does not tell apart.

use super::Tuner;
use super::decisions::{Decision, DecisionState, Undo};
use crate::state::statement_log::LoggedStatement;
use crate::state::statement_log::plan_history::PlanRecord;
use orrery_learn::decision::Rule;
use orrery_plan::Outline;
use orrery_types::catalog::Catalog;
use orrery_types::names;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) struct Gain {
    pub(super) statement: Arc<LoggedStatement>,
    /// The time of a call before the first of its changes.
    pub(super) before_micros: u64,
    pub(super) now_micros: u64,
    /// The calls that ran with a plan that self-tuning has brought about.
    pub(super) calls: u64,
    pub(super) decisions: Vec<u64>,
}

/// What one decision did for one statement.
struct Change {
    decision: u64,
    statement: u64,
    before_micros: u64,
    means: Means,
}

enum Means {
    /// An automatic index of this name.
    Index(String),
    /// Another plan in place of this one.
    Replaced(Outline),
}

impl Gain {
    /// It is negative if the statement has become slower.
    pub(super) fn saved_micros(&self) -> f64 {
        (self.before_micros as f64 - self.now_micros as f64) * self.calls as f64
    }
}

/// The statements that have run since a change, with the greatest saving first.
pub(super) fn all(tuner: &Tuner, catalog: &Catalog) -> Vec<Gain> {
    // A user may have dropped an index or its table, or renamed the index to own it. No decision records that.
    let indexes = catalog.tables.values().flat_map(|table| &table.indexes);
    let automatic = BTreeSet::from_iter(
        indexes.filter(|index| index.is_automatic()).map(|index| names::last(&index.name)),
    );
    let is_in_force = |change: &Change| match &change.means {
        Means::Index(name) => automatic.contains(name.as_str()),
        Means::Replaced(_) => true,
    };
    let mut by_statement: BTreeMap<u64, Vec<Change>> = BTreeMap::new();
    for change in changes(tuner).into_iter().filter(is_in_force) {
        by_statement.entry(change.statement).or_default().push(change);
    }
    let gain_of = |logged: Arc<LoggedStatement>| gain(by_statement.get(&logged.id)?, logged);
    let mut gains = Vec::from_iter(tuner.statements.list().into_iter().filter_map(gain_of));
    gains.sort_by(|left, right| right.saved_micros().total_cmp(&left.saved_micros()));
    gains
}

/// The changes that no decision has undone, oldest first.
fn changes(tuner: &Tuner) -> Vec<Change> {
    let state = tuner.state();
    let standing = state.decisions.all.iter().filter(|decision| decision.state == DecisionState::Done);
    let mut changes = Vec::from_iter(standing.flat_map(changes_of));
    // An index on trial has no decision yet that lists the times of its statements.
    for trial in &state.trials {
        changes.extend(trial.effects.iter().map(|effect| Change {
            decision: trial.decision,
            statement: effect.statement,
            before_micros: effect.before_micros,
            means: Means::Index(trial.index.clone()),
        }));
    }
    changes.sort_by_key(|change| change.decision);
    changes
}

fn changes_of(decision: &Decision) -> Vec<Change> {
    let change =
        |statement, before_micros, means| Change { decision: decision.id, statement, before_micros, means };
    match (decision.question.rule, &decision.undo) {
        (Rule::KeepIndex, Undo::Run(_, index)) if decision.has_chosen_second() => {
            let statements = decision.question.known.values("statements");
            // The first alternative is to drop the index, so it has the times without it.
            let times = decision.question.alternatives[0].facts.values("micros");
            let with_index = |(&statement, &micros): (&i64, &i64)| {
                change(statement as u64, micros as u64, Means::Index(index.clone()))
            };
            statements.iter().zip(times).map(with_index).collect()
        }
        (Rule::TriedPlan, Undo::Accept(statement, loser))
        | (Rule::CheaperPlan | Rule::PredictedPlan, Undo::Pin(statement, Some(loser))) => Vec::from_iter(
            decision.before_micros.map(|micros| change(*statement, micros, Means::Replaced(loser.clone()))),
        ),
        _ => Vec::new(),
    }
}

fn gain(changes: &[Change], statement: Arc<LoggedStatement>) -> Option<Gain> {
    let plans = statement.record().history.plans.clone();
    let latest = plans.last()?;
    let is_due_to = |plan: &PlanRecord, change: &Change| match &change.means {
        Means::Index(name) => plan.indexes.contains(name),
        Means::Replaced(loser) => plan.outline == latest.outline && plan.outline != *loser,
    };
    let in_use =
        Vec::from_iter(changes.iter().filter(|change| plans.iter().any(|plan| is_due_to(plan, change))));
    let tuned = plans.iter().filter(|plan| in_use.iter().any(|change| is_due_to(plan, change)));
    let calls: u64 = tuned.clone().map(|plan| plan.calls).sum();
    let micros =
        tuned.map(|plan| plan.calls.saturating_mul(plan.times.median())).fold(0, u64::saturating_add);
    Some(Gain {
        before_micros: in_use.first()?.before_micros,
        now_micros: micros.checked_div(calls)?,
        calls,
        decisions: in_use.iter().map(|change| change.decision).collect(),
        statement,
    })
}
