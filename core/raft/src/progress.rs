//! What a leader knows of each follower, and how much it may send there.

use crate::membership::Membership;
use crate::message::{Index, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// How entries get to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Where its log parts from ours is unknown: one append at a time.
    Probe,
    /// Appends follow each other without waiting, as far as the window goes.
    Replicate,
    /// It waits for the snapshot at this index.
    Snapshot(Index),
}

/// Invariant: `matched < next`.
#[derive(Clone, Debug)]
pub struct Progress {
    /// Up to here its log is ours, durably.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    pub flow: Flow,
    /// It was heard since the leader last looked for its quorum.
    pub is_active: bool,
    /// The last round of heartbeats that it answered.
    pub(crate) round: u64,
    /// The commit index that it has been told, if nothing was lost.
    pub(crate) told_commit: Index,
    /// Until it answers an append or a heartbeat.
    pub(crate) waits: bool,
    /// Appends without an answer: the last index and the bytes of each.
    window: VecDeque<(Index, u64)>,
}

/// How much may be on its way to one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowLimit {
    pub count: usize,
    pub bytes: u64,
}

impl Progress {
    pub(crate) fn new(next: Index, is_active: bool) -> Progress {
        let window = VecDeque::new();
        Progress {
            matched: 0,
            next,
            flow: Flow::Probe,
            is_active,
            round: 0,
            told_commit: 0,
            waits: false,
            window,
        }
    }

    /// Whether no append goes there now.
    pub fn is_paused(&self) -> bool {
        self.waits || matches!(self.flow, Flow::Snapshot(_))
    }

    /// Appends without an answer.
    pub fn in_flight_count(&self) -> usize {
        self.window.len()
    }

    pub(crate) fn is_full(&self, limit: WindowLimit) -> bool {
        self.window.len() >= limit.count || self.window.iter().map(|it| it.1).sum::<u64>() >= limit.bytes
    }

    pub(crate) fn enter(&mut self, flow: Flow) {
        self.next = 1 + match (self.flow, flow) {
            (_, Flow::Snapshot(index)) => index,
            (Flow::Snapshot(index), Flow::Probe) => index.max(self.matched),
            _ => self.matched,
        };
        self.told_commit = match flow {
            Flow::Snapshot(index) => index,
            Flow::Probe => self.told_commit.min(self.next - 1),
            Flow::Replicate => self.told_commit,
        };
        (self.flow, self.waits) = (flow, false);
        self.window.clear();
    }

    pub(crate) fn sent(&mut self, count: usize, bytes: u64, limit: WindowLimit) {
        if self.flow == Flow::Probe {
            self.waits |= count > 0;
            return;
        }
        if count > 0 {
            self.next += count as u64;
            self.window.push_back((self.next - 1, bytes));
        }
        self.waits = self.is_full(limit);
    }

    /// `false`: that was known.
    pub(crate) fn accepted(&mut self, index: Index) -> bool {
        if index <= self.matched {
            return false;
        }
        (self.matched, self.next, self.waits) = (index, self.next.max(index + 1), false);
        while self.window.pop_front_if(|it| it.0 <= index).is_some() {}
        true
    }

    /// It does not have our entry at `index`, nor any behind `hint`. `false`: the answer is of an append long ago.
    pub(crate) fn rejected(&mut self, index: Index, hint: Index) -> bool {
        match self.flow {
            Flow::Replicate if index > self.matched => self.enter(Flow::Probe),
            Flow::Probe | Flow::Snapshot(_) if index == self.next - 1 => {
                self.next = index.min(hint + 1).max(self.matched + 1);
                (self.told_commit, self.waits) = (self.told_commit.min(self.next - 1), false);
            }
            _ => return false,
        }
        true
    }

    /// Whether an empty append could raise its commit index.
    pub(crate) fn could_learn(&self, commit: Index) -> bool {
        self.told_commit < commit.min(self.next - 1)
    }
}

/// The members, each with its progress.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    pub(crate) membership: Membership,
    pub(crate) progress: BTreeMap<NodeId, Progress>,
}

impl Peers {
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// It means something on a leader only.
    pub fn progress(&self) -> &BTreeMap<NodeId, Progress> {
        &self.progress
    }

    /// Who is new is asked for the last entry first, and counts as heard: it had no time to answer.
    pub fn configure(&mut self, membership: Membership, last_index: Index) {
        self.progress.retain(|id, _| membership.contains(*id));
        for id in membership.all() {
            self.progress.entry(id).or_insert_with(|| Progress::new(last_index.max(1), true));
        }
        self.membership = membership;
    }
}
