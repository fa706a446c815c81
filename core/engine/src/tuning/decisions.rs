//! The record of what was decided (L7): the question as it was put, the answer, what was expected and what came, and how to take it back.

use super::switches::Part;
use orrery_base::codec::Stored;
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_plan::Outline;
use orrery_types::names;
use std::collections::VecDeque;

/// When there is one more, the oldest about a plan goes, or else the oldest.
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
    /// The answer that it had then.
    pub(super) chosen: usize,
    pub(super) reason: String,
    /// The time of a call of the statements that it is about.
    pub(super) before_micros: Option<u64>,
    pub(super) predicted_micros: Option<u64>,
    pub(super) measured_micros: Option<u64>,
    pub(super) state: Standing,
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
pub(super) enum Standing {
    Done,
    /// An index that is still to be measured.
    OnTrial,
    /// By a later decision.
    Undone,
    /// By hand.
    Reverted,
    /// It could not be carried out.
    Failed,
}
stored!(
    enum Standing {
        Done,
        OnTrial,
        Undone,
        Reverted,
        Failed,
    }
);

/// What takes a decision back. Statements go by their ids.
#[derive(Clone)]
pub(super) enum Undo {
    /// A statement of SQL about the index of this name, which is left alone from then on.
    Run(String, String),
    /// This plan is pinned, or none.
    Pin(u64, Option<Outline>),
    /// The guard leaves this plan alone.
    Accept(u64, Outline),
    /// A part is in use, or in shadow, whatever its errors are.
    Trust(Part, bool),
    /// Nothing was changed.
    Nothing,
}

impl Stored for Undo {
    fn put(&self, out: &mut Vec<u8>) {
        match self.clone() {
            Undo::Run(statement, index) => (0_u8, (statement, index)).put(out),
            Undo::Pin(statement, outline) => (1_u8, (statement, outline)).put(out),
            Undo::Accept(statement, outline) => (2_u8, (statement, outline)).put(out),
            Undo::Trust(part, is_trusted) => (3_u8, (part, is_trusted)).put(out),
            Undo::Nothing => 4_u8.put(out),
        }
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        Some(match u8::take(input)? {
            0 => Undo::Run(Stored::take(input)?, Stored::take(input)?),
            1 => Undo::Pin(Stored::take(input)?, Stored::take(input)?),
            2 => Undo::Accept(Stored::take(input)?, Stored::take(input)?),
            3 => Undo::Trust(Stored::take(input)?, Stored::take(input)?),
            4 => Undo::Nothing,
            _ => return None,
        })
    }
}

impl Decision {
    /// The answer to a question, with nothing else said of it.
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
            state: Standing::Done,
            undo: Undo::Nothing,
        }
    }

    /// One without an alternative.
    pub(super) fn forced(at: Micros, subject: &str, action: String, reason: &str, undo: Undo) -> Self {
        let alternatives = vec![Alternative::new(action, Facts::default())];
        let question = Question { rule: Rule::Forced, known: Facts::default(), alternatives };
        Decision { reason: reason.to_owned(), undo, ..Decision::new(at, subject, question) }
    }

    pub(super) fn action(&self) -> &str {
        self.question.alternatives.get(self.chosen).map_or("", |it| &it.name)
    }

    pub(super) fn kind(&self) -> &'static str {
        match (self.question.rule, &self.undo) {
            (Rule::BuildIndex, _) => "create index",
            (Rule::KeepIndex, _) if self.chosen == 1 => "keep index",
            (Rule::KeepIndex | Rule::UnusedIndex, _) | (Rule::Forced, Undo::Run(..)) => "drop index",
            (Rule::FasterPlan, _) => "guard",
            (Rule::CheaperPlan, _) => "estimates",
            (Rule::PredictedPlan, _) => "network",
            (Rule::Trust, _) => "trust",
            (Rule::Forced, _) => "pin",
        }
    }
}

impl Standing {
    pub(super) fn name(self) -> &'static str {
        match self {
            Standing::Done => "done",
            Standing::OnTrial => "on trial",
            Standing::Undone => "undone",
            Standing::Reverted => "reverted",
            Standing::Failed => "failed",
        }
    }
}

impl Decisions {
    /// Gives its number.
    pub(super) fn add(&mut self, decision: Decision) -> u64 {
        if self.all.len() >= DECISION_COUNT_MAX {
            let place = self.all.iter().position(|it| !matches!(it.undo, Undo::Run(..)));
            self.all.remove(place.filter(|it| *it < DECISION_COUNT_MAX / 2).unwrap_or(0));
        }
        self.last_id += 1;
        self.all.push_back(Decision { id: self.last_id, ..decision });
        self.last_id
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

    /// All that would be taken back by dropping or making this index stand so from now on.
    pub(super) fn close_those_of(&mut self, index: &str, state: Standing) {
        let is_open = |it: &&mut Decision| matches!(it.state, Standing::Done | Standing::OnTrial);
        for decision in self.all.iter_mut().filter(is_open) {
            if matches!(&decision.undo, Undo::Run(_, name) if name == index) {
                decision.state = state;
            }
        }
    }
}
