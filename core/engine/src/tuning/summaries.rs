//! Decisions in words for a person: the columns `summary`, `statement` and `is_routine` of `orrery.decisions`.
//!
//! They are derived from the record whenever the view is read, so the decisions in older files have them too.

use super::decisions::{Decision, DecisionState, Undo};
use super::monitor::{Action, BACKUP};
use crate::state::settings::tuning::Feature;
use orrery_learn::decision::Rule;

/// One or two sentences that say what was done, and why.
pub(super) fn summary(decision: &Decision) -> String {
    let Decision { subject, reason, .. } = decision;
    let action = decision.action();
    let is_second = decision.has_chosen_second();
    let effect = effect(decision);
    match (decision.question.rule, &decision.undo) {
        (Rule::BuildIndex, _) if decision.state == DecisionState::Failed => {
            format!("Could not build an index on {subject}.")
        }
        (Rule::BuildIndex, _) => format!("Built an index on {subject}.{effect}"),
        (Rule::KeepIndex, _) if is_second => {
            format!("Kept the new index on {subject} after measuring it.{effect}")
        }
        (Rule::KeepIndex | Rule::UnusedIndex, _) | (Rule::Forced, Undo::Run(..)) => {
            format!("Dropped an automatic index on {subject}: {reason}.")
        }
        (Rule::FasterPlan, _) if is_second => {
            format!("Went back to a statement's earlier plan, because the new one was slower.{effect}")
        }
        (Rule::FasterPlan, _) => {
            "Kept a statement's new plan, because the earlier one was no faster.".to_owned()
        }
        (Rule::TriedPlan, _) => format!("Tried other plans for a statement, and found a faster one.{effect}"),
        (Rule::CheaperPlan, _) => format!("Changed a statement's plan after counting its real rows.{effect}"),
        (Rule::PredictedPlan, _) => {
            format!("Changed a statement's plan as the learned cost model advised.{effect}")
        }
        (Rule::Trust, undo) => trust(undo),
        (Rule::WarmUp, Undo::Monitor(Action::WarmUp { hour: None })) => {
            "Loaded the data that was in use before the restart into memory.".to_owned()
        }
        (Rule::WarmUp, _) => format!("Loaded data into memory ahead of {subject}."),
        (Rule::QuietHour, _) => {
            let job = if subject == BACKUP { "a base backup" } else { "building an index" };
            format!("Put off {job} until a quiet hour. It will {action}.")
        }
        (Rule::FasterSetting, _) => {
            format!("Tried another size for the memory setting \"{subject}\", and chose to {action}.")
        }
        (Rule::CacheResults, _) if is_second => {
            "Began to cache a statement's results, because its calls repeat.".to_owned()
        }
        (Rule::CacheResults, _) => {
            "Stopped caching a statement's results, because too few calls repeat.".to_owned()
        }
        (Rule::Layout, _) => format!("Chose to {action} in {subject}, because {reason}."),
        (Rule::Forced, _) => format!("A user ran {action}."),
    }
}

/// Whether it is upkeep that an owner need not read: it changes no index, no plan and no setting.
pub(super) fn is_routine(decision: &Decision) -> bool {
    match decision.question.rule {
        Rule::Trust | Rule::WarmUp | Rule::QuietHour | Rule::CacheResults | Rule::Layout => true,
        Rule::FasterPlan | Rule::FasterSetting => !decision.has_chosen_second(),
        Rule::BuildIndex
        | Rule::KeepIndex
        | Rule::UnusedIndex
        | Rule::TriedPlan
        | Rule::CheaperPlan
        | Rule::PredictedPlan
        | Rule::Forced => false,
    }
}

/// The statement that it is about. For an index, that is the one that gains most.
pub(super) fn statement_id(decision: &Decision) -> Option<u64> {
    let question = &decision.question;
    let known = &question.known;
    let facts_of = |alternative: usize| question.alternatives.get(alternative).map(|chosen| &chosen.facts);
    let gains: Vec<f64> = match (question.rule, &decision.undo) {
        (_, Undo::Pin(statement, _) | Undo::Accept(statement, _)) => return Some(*statement),
        (Rule::CacheResults, _) => return Some(known.value("statement") as u64),
        (Rule::BuildIndex, _) => {
            // A statement's time shrinks as its cost does.
            let costs = known.values("costs").iter().zip(facts_of(decision.chosen)?.values("costs"));
            let shares = costs.map(|(&without, &with)| 1.0 - with as f64 / without.max(1) as f64);
            shares.zip(known.values("micros")).map(|(share, &micros)| share * micros as f64).collect()
        }
        (Rule::KeepIndex, _) => {
            let times = facts_of(0)?.values("micros").iter().zip(facts_of(1)?.values("micros"));
            let saved = times.map(|(&without, &with)| without as f64 - with as f64);
            saved.zip(known.values("calls")).map(|(micros, &calls)| micros * calls as f64).collect()
        }
        _ => return None,
    };
    let statements = known.values("statements").iter().zip(gains);
    statements.max_by(|(_, left), (_, right)| left.total_cmp(right)).map(|(&id, _)| id as u64)
}

/// A sentence with the measured or else the predicted time of a call, after a blank. It is empty if neither is known.
fn effect(decision: &Decision) -> String {
    let Some(before) = decision.before_micros.map(duration) else { return String::new() };
    let is_in_force = matches!(decision.state, DecisionState::Done | DecisionState::OnTrial);
    let (verb, after) = match (decision.measured_micros, decision.predicted_micros) {
        (Some(measured), _) => (if is_in_force { "now takes" } else { "then took" }, measured),
        (None, Some(predicted)) => {
            (if is_in_force { "should take" } else { "was expected to take" }, predicted)
        }
        (None, None) => return String::new(),
    };
    format!(" A call took {before}, and {verb} {}.", duration(after))
}

fn trust(undo: &Undo) -> String {
    let part = match undo {
        Undo::Trust(Feature::Network, _) => "the learned cost model",
        _ => "its corrections of row estimates",
    };
    match undo {
        Undo::Trust(_, true) => format!("Stopped using {part}, because plans were judged better without."),
        _ => format!("Began to use {part}, which proved to judge plans better."),
    }
}

/// About two digits, in the unit that fits.
fn duration(micros: u64) -> String {
    let millis = micros as f64 / 1e3;
    match micros {
        ..1_000 => format!("{millis:.2} ms"),
        1_000..10_000 => format!("{millis:.1} ms"),
        10_000..1_000_000 => format!("{millis:.0} ms"),
        1_000_000.. => format!("{:.1} s", millis / 1e3),
    }
}
