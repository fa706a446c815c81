//! The choices of [`super::Layout::Auto`] as data (L7). One is kept for each table, cause and checkpoint: the first that changed something.

use crate::pages::PageStore;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, TreeId};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};

/// Decisions that wait to be taken. Beyond this the oldest is forgotten.
const WAITING_COUNT_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LayoutCause {
    Appends,
    Scans,
    Rewrites,
    Misses,
    Offload,
}

#[derive(Clone, Debug)]
pub struct LayoutDecision {
    pub tree: TreeId,
    pub at: Micros,
    pub cause: LayoutCause,
    pub question: Question,
    /// The tree version that it started from.
    sequence: u64,
}

impl LayoutCause {
    pub fn reason(self) -> &'static str {
        match self {
            LayoutCause::Appends => "many rows were appended in key order",
            LayoutCause::Scans => "scans of row leaves have cost more than converting them does",
            LayoutCause::Rewrites => {
                "column leaves keep changing, and scans do not pay for encoding them again"
            }
            LayoutCause::Misses => {
                "reads by key fetch column leaves from the disk far more often than scans do"
            }
            LayoutCause::Offload => "the table moves to object storage, where it does not change",
        }
    }

    fn alternatives(self) -> [&'static str; 2] {
        match self {
            LayoutCause::Appends => ["append row leaves", "append column leaves"],
            LayoutCause::Scans | LayoutCause::Offload => ["keep row leaves", "convert to column leaves"],
            LayoutCause::Rewrites => ["keep column leaves", "convert changed leaves to row leaves"],
            LayoutCause::Misses => ["keep column leaves", "convert to row leaves"],
        }
    }
}

impl PageStore {
    /// The decisions since the last call, oldest first.
    pub fn take_layout_decisions(&self) -> Vec<LayoutDecision> {
        std::mem::take(&mut *lock(&self.layouts.decisions)).into()
    }

    /// Whether to change the layout. Each input is a name, a value, and the threshold from which that value calls for the change.
    pub(in crate::pages) fn decide_layout(
        &self,
        cx: &Cx,
        tree: TreeId,
        cause: LayoutCause,
        inputs: &[(&str, u64, u64)],
    ) -> bool {
        let known = inputs.iter().fold(Facts::default(), |facts, it| facts.one(it.0, it.1));
        let thresholds = inputs.iter().fold(Facts::default(), |facts, it| facts.one(it.0, it.2));
        let [keep, change] = cause.alternatives();
        let alternatives =
            vec![Alternative::new(keep, Facts::default()), Alternative::new(change, thresholds)];
        let question = Question { rule: Rule::Layout, known, alternatives };
        if question.answer() == 0 {
            return false;
        }
        let (sequence, mut waiting) = (self.current().sequence, lock(&self.layouts.decisions));
        if !waiting.iter().any(|it| (it.tree, it.cause, it.sequence) == (tree, cause, sequence)) {
            if waiting.len() == WAITING_COUNT_MAX {
                waiting.pop_front();
            }
            waiting.push_back(LayoutDecision { tree, at: cx.now(), cause, question, sequence });
        }
        true
    }
}
