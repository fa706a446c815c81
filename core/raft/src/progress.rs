//! The leader's record of each follower (`matchIndex` and `nextIndex`, §3.5), and flow control for pipelined
//! appends (§10.2.2).

use crate::membership::Membership;
use crate::message::{Index, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// How the leader sends entries to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The leader does not know where the logs diverge, so it sends one append at a time.
    Probe,
    /// The leader pipelines appends up to the limit of the window.
    Replicate,
    /// The follower needs the snapshot at this index, and gets no appends until then.
    Snapshot(Index),
}

/// The replication state of one follower. `matched` is always below `next`.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The follower's log matches the leader's up to this index and is durable that far.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    pub flow: Flow,
    /// The follower has replied since the last quorum check.
    pub is_active: bool,
    /// The last round of heartbeats that the follower acknowledged.
    pub(crate) round: u64,
    /// The commit index that was last sent to the follower.
    pub(crate) sent_commit: Index,
    /// Sending is paused until the follower replies to an append or a heartbeat.
    pub(crate) is_awaiting_reply: bool,
    /// The unacknowledged appends, oldest first.
    window: VecDeque<InFlight>,
}

/// An append that the follower has not acknowledged.
#[derive(Clone, Copy, Debug)]
struct InFlight {
    last_index: Index,
    bytes: u64,
}

/// The limit on unacknowledged appends to one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowLimit {
    pub count: usize,
    pub bytes: u64,
}

impl Progress {
    pub(crate) fn new(next: Index, is_active: bool) -> Progress {
        debug_assert!(next > 0, "log indexes start at 1");
        let window = VecDeque::new();
        Progress {
            matched: 0,
            next,
            flow: Flow::Probe,
            is_active,
            round: 0,
            sent_commit: 0,
            is_awaiting_reply: false,
            window,
        }
    }

    /// Whether the leader must not send an append now.
    pub fn is_paused(&self) -> bool {
        self.is_awaiting_reply || matches!(self.flow, Flow::Snapshot(_))
    }

    /// Returns the number of unacknowledged appends.
    pub fn in_flight_count(&self) -> usize {
        self.window.len()
    }

    pub(crate) fn is_full(&self, limit: WindowLimit) -> bool {
        self.window.len() >= limit.count || self.window.iter().map(|it| it.bytes).sum::<u64>() >= limit.bytes
    }

    pub(crate) fn enter(&mut self, flow: Flow) {
        self.next = 1 + match (self.flow, flow) {
            (_, Flow::Snapshot(index)) => index,
            (Flow::Snapshot(index), Flow::Probe) => index.max(self.matched),
            _ => self.matched,
        };
        self.sent_commit = match flow {
            Flow::Snapshot(index) => index,
            Flow::Probe => self.sent_commit.min(self.next - 1),
            Flow::Replicate => self.sent_commit,
        };
        (self.flow, self.is_awaiting_reply) = (flow, false);
        self.window.clear();
    }

    pub(crate) fn sent(&mut self, count: usize, bytes: u64, limit: WindowLimit) {
        assert!(!self.is_paused(), "nothing is sent to a paused follower");
        if self.flow == Flow::Probe {
            self.is_awaiting_reply |= count > 0;
            return;
        }
        if count > 0 {
            self.next += count as u64;
            self.window.push_back(InFlight { last_index: self.next - 1, bytes });
        }
        self.is_awaiting_reply = self.is_full(limit);
    }

    /// Records that the follower has the log up to `index`. Returns `false` if that was already known.
    pub(crate) fn accepted(&mut self, index: Index) -> bool {
        if index <= self.matched {
            return false;
        }
        (self.matched, self.next, self.is_awaiting_reply) = (index, self.next.max(index + 1), false);
        while self.window.pop_front_if(|it| it.last_index <= index).is_some() {}
        true
    }

    /// Records that the follower lacks the entry at `index` and all after `hint`. Returns `false` for a stale
    /// rejection.
    pub(crate) fn rejected(&mut self, index: Index, hint: Index) -> bool {
        match self.flow {
            Flow::Replicate if index > self.matched => self.enter(Flow::Probe),
            Flow::Probe | Flow::Snapshot(_) if index == self.next - 1 => {
                self.next = index.min(hint + 1).max(self.matched + 1);
                (self.sent_commit, self.is_awaiting_reply) = (self.sent_commit.min(self.next - 1), false);
            }
            _ => return false,
        }
        true
    }

    /// Whether an empty append could raise the follower's commit index.
    pub(crate) fn can_advance_commit(&self, commit: Index) -> bool {
        self.sent_commit < commit.min(self.next - 1)
    }

    /// Panics unless the record is consistent with a leader whose log ends at `last_index`.
    pub(crate) fn verify(&self, last_index: Index) {
        assert!(self.matched < self.next, "acknowledged entries would be sent again: {self:?}");
        assert!(self.next <= last_index + 1, "a follower is ahead of its leader: {self:?}");
        if let (Some(oldest), Some(newest)) = (self.window.front(), self.window.back()) {
            assert_eq!(self.flow, Flow::Replicate, "appends are pipelined only while replicating");
            assert!(
                self.matched < oldest.last_index && newest.last_index < self.next,
                "the window holds appends that are not in flight: {self:?}"
            );
        }
    }
}

/// The current configuration, with the progress of each member.
#[derive(Clone, Debug, Default)]
pub struct Peers {
    pub(crate) membership: Membership,
    pub(crate) progress: BTreeMap<NodeId, Progress>,
}

impl Peers {
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// The progress is meaningful only on a leader.
    pub fn progress(&self) -> &BTreeMap<NodeId, Progress> {
        &self.progress
    }

    /// Switches to a new configuration. A new member is probed at the last entry, and counts as active
    /// because it has had no time to reply.
    pub fn configure(&mut self, membership: Membership, last_index: Index) {
        self.progress.retain(|id, _| membership.contains(*id));
        for id in membership.all() {
            self.progress.entry(id).or_insert_with(|| Progress::new(last_index.max(1), true));
        }
        self.membership = membership;
    }
}
