//! The decision log (L7): each decision's inputs, its outcome, its predicted and measured effect, and how to
//! undo it.

use super::monitor::Action;
use crate::state::settings::tuning::Feature;
use orrery_base::codec::Stored;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, stored};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_plan::Outline;
use orrery_types::names;
use std::collections::VecDeque;

/// When the log is full, the oldest decision about a plan is evicted, or else the oldest of all.
const DECISION_COUNT_MAX: usize = 400;
const SUBJECT_BYTES_MAX: usize = 300;

#[derive(Clone, Default)]
pub(super) struct Decisions {
    /// The oldest first.
    pub(super) all: VecDeque<Decision>,
    last_id: u64,
}
stored!(Decisions { all, last_id });

#[derive(Clone)]
pub(super) struct Decision {
    pub(super) id: u64,
    pub(super) at: Micros,
    /// A statement, a table, or a part of self-tuning.
    pub(super) subject: String,
    pub(super) question: Question,
    /// The alternative that was chosen.
    pub(super) chosen: usize,
    pub(super) reason: String,
    /// The duration of one call of the affected statements.
    pub(super) before_micros: Option<u64>,
    pub(super) predicted_micros: Option<u64>,
    pub(super) measured_micros: Option<u64>,
    pub(super) state: DecisionState,
    pub(super) undo: Undo,
}
stored!(Decision {
    id,
    at,
    subject,
    question,
    chosen,
    reason,
    before_micros,
    predicted_micros,
    measured_micros,
    state,
    undo
});

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DecisionState {
    Done,
    /// An index that is still to be measured.
    OnTrial,
    /// A later decision undid it.
    Undone,
    /// A user reverted it.
    Reverted,
    /// It could not be carried out.
    Failed,
}
stored!(
    enum DecisionState {
        Done,
        OnTrial,
        Undone,
        Reverted,
        Failed,
    }
);

/// How to undo a decision. Statements are identified by their ids.
#[derive(Clone)]
pub(super) enum Undo {
    /// Run this SQL statement, and leave the index of this name alone from then on.
    Run(String, String),
    /// Pin this plan, or unpin.
    Pin(u64, Option<Outline>),
    /// Exempt this plan from the plan guard.
    Accept(u64, Outline),
    /// Put a feature in use or in shadow mode, regardless of its errors.
    Trust(Feature, bool),
    /// Take back one of the monitor's actions.
    Monitor(Action),
    /// Nothing was changed.
    Nothing,
}

impl Stored for Undo {
    fn put(&self, out: &mut Vec<u8>) {
        match self.clone() {
            Undo::Run(statement, index) => (0_u8, (statement, index)).put(out),
            Undo::Pin(statement, outline) => (1_u8, (statement, outline)).put(out),
            Undo::Accept(statement, outline) => (2_u8, (statement, outline)).put(out),
            Undo::Trust(feature, is_trusted) => (3_u8, (feature, is_trusted)).put(out),
            Undo::Nothing => 4_u8.put(out),
            Undo::Monitor(action) => (5_u8, action).put(out),
        }
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        Some(match u8::take(input)? {
            0 => Undo::Run(Stored::take(input)?, Stored::take(input)?),
            1 => Undo::Pin(Stored::take(input)?, Stored::take(input)?),
            2 => Undo::Accept(Stored::take(input)?, Stored::take(input)?),
            3 => Undo::Trust(Stored::take(input)?, Stored::take(input)?),
            4 => Undo::Nothing,
            5 => Undo::Monitor(Stored::take(input)?),
            _ => return None,
        })
    }
}

impl Decision {
    /// Creates a decision from a question, without a reason or an undo action.
    pub(super) fn new(at: Micros, subject: &str, question: Question) -> Self {
        let (id, reason, before_micros, predicted_micros, measured_micros) = Default::default();
        Decision {
            id,
            at,
            subject: names::cut(subject, SUBJECT_BYTES_MAX).to_owned(),
            chosen: question.answer(),
            question,
            reason,
            before_micros,
            predicted_micros,
            measured_micros,
            state: DecisionState::Done,
            undo: Undo::Nothing,
        }
    }

    /// Creates a decision that had no alternative.
    pub(super) fn forced(at: Micros, subject: &str, action: String, reason: &str, undo: Undo) -> Self {
        let alternatives = vec![Alternative::new(action, Facts::default())];
        let question = Question { rule: Rule::Forced, known: Facts::default(), alternatives };
        Decision { reason: reason.to_owned(), undo, ..Decision::new(at, subject, question) }
    }

    pub(super) fn action(&self) -> &str {
        self.question.alternatives.get(self.chosen).map_or("", |it| &it.name)
    }

    /// Of a question with two alternatives, the second is to keep an index, to go back to a plan, or to make a change.
    pub(super) fn has_chosen_second(&self) -> bool {
        self.chosen == 1
    }

    pub(super) fn kind(&self) -> &'static str {
        match (self.question.rule, &self.undo) {
            (Rule::BuildIndex, _) => "create index",
            (Rule::KeepIndex, _) if self.has_chosen_second() => "keep index",
            (Rule::KeepIndex | Rule::UnusedIndex, _) | (Rule::Forced, Undo::Run(..)) => "drop index",
            (Rule::FasterPlan, _) => "guard",
            (Rule::TriedPlan, _) => "trial",
            (Rule::CheaperPlan, _) => "estimates",
            (Rule::PredictedPlan, _) => "network",
            (Rule::Trust, _) => "trust",
            (Rule::WarmUp, _) => "warm up",
            (Rule::QuietHour, _) => "postpone",
            (Rule::FasterSetting, _) => "setting",
            (Rule::CacheResults, _) => "result cache",
            (Rule::Layout, _) => "layout",
            (Rule::Forced, _) => "pin",
        }
    }
}

impl DecisionState {
    pub(super) fn name(self) -> &'static str {
        match self {
            DecisionState::Done => "done",
            DecisionState::OnTrial => "on trial",
            DecisionState::Undone => "undone",
            DecisionState::Reverted => "reverted",
            DecisionState::Failed => "failed",
        }
    }
}

impl Decisions {
    /// Records a decision and returns its id.
    pub(super) fn add(&mut self, decision: Decision) -> u64 {
        if self.all.len() >= DECISION_COUNT_MAX {
            let place = self.all.iter().position(|it| !matches!(it.undo, Undo::Run(..)));
            self.all.remove(place.filter(|it| *it < DECISION_COUNT_MAX / 2).unwrap_or(0));
        }
        self.last_id += 1;
        self.all.push_back(Decision { id: self.last_id, ..decision });
        self.last_id
    }

    /// Records a decision, and keeps only the latest `count_max` of its rule.
    pub(super) fn add_frequent(&mut self, decision: Decision, count_max: usize) {
        let earlier = self.all.iter().enumerate().filter(|it| it.1.question.rule == decision.question.rule);
        if let Some((oldest, _)) = earlier.rev().nth(count_max - 1) {
            self.all.remove(oldest);
        }
        self.add(decision);
    }

    /// Errors: 42704.
    pub(super) fn get(&mut self, id: u64) -> Result<&mut Decision> {
        self.all.iter_mut().find(|it| it.id == id).ok_or_else(|| {
            Error::new(SqlState::UNDEFINED_OBJECT, format!("decision {id} does not exist"))
                .with_hint("orrery.decisions lists those that are remembered.")
        })
    }

    pub(super) fn measured(&mut self, id: u64, micros: u64) {
        if let Ok(decision) = self.get(id) {
            decision.measured_micros = Some(micros);
        }
    }

    /// Sets the state of every open decision about this index.
    pub(super) fn close_those_of(&mut self, index: &str, state: DecisionState) {
        let is_open = |it: &&mut Decision| matches!(it.state, DecisionState::Done | DecisionState::OnTrial);
        for decision in self.all.iter_mut().filter(is_open) {
            if matches!(&decision.undo, Undo::Run(_, name) if name == index) {
                decision.state = state;
            }
        }
    }
}
