//! The interface between a node and its owner: the node hands out work, and the owner reports when it is
//! done.
//!
//! The owner must make writes durable, and apply entries, in the order in which it received them. Writing,
//! applying and sending run concurrently, so a leader writes to its own disk in parallel with replication
//! (§10.2.1).

use super::{Node, Read};
use crate::message::{Entry, EntryId, HardState, Index, Message, Payload, Snapshot, Term};
use orrery_base::{injected_bug, probe};

/// The work that a node has for its owner.
pub struct Ready<P> {
    /// Messages to send now.
    pub messages: Vec<Message<P>>,
    pub write: Option<Write<P>>,
    /// Entries to apply and then report to [`Node::record_applied`].
    pub committed: Vec<Entry<P>>,
    pub reads: Vec<Read>,
}

/// An atomic write. Once it is durable, the owner reports it to [`Node::record_written`].
pub struct Write<P> {
    /// The new hard state, if it has changed.
    pub hard_state: Option<HardState>,
    /// A snapshot that replaces the whole log, and the state machine once that has applied all earlier
    /// entries.
    pub snapshot: Option<Snapshot>,
    /// Entries to append. The first one overwrites the entry at its index and all after it.
    pub entries: Vec<Entry<P>>,
    /// Whether the write needs an fsync. If this is `false` and there is no snapshot, only the commit index
    /// is new, and it may be written later with the next entries.
    pub must_sync: bool,
    /// Replies that must wait until this write and all earlier ones are durable (RAFT1).
    pub answers: Vec<Message<P>>,
    pub receipt: Receipt,
}

/// Says what is durable once a write has completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The node's term when it handed out the write.
    pub term: Term,
    /// The last entry of the log at that time, unless the whole log was already durable.
    pub last: Option<EntryId>,
    pub snapshot: Option<Index>,
}

/// A snapshot that the node has accepted and that is not durable yet.
pub(super) struct PendingSnapshot {
    pub snapshot: Snapshot,
    /// Whether the owner has received it in a [`Write`].
    pub is_handed_out: bool,
}

pub(super) struct Outbox<P> {
    pub messages: Vec<Message<P>>,
    pub answers: Vec<Message<P>>,
    pub reads: Vec<Read>,
    pub snapshot: Option<PendingSnapshot>,
    /// The hard state of the last write that was handed out.
    pub hard_state: HardState,
    /// The size of the entries that are handed out and not yet applied.
    pub applying_bytes: u64,
    /// Committed entries are held back by the size limit until the owner has applied some.
    is_applying_paused: bool,
}

impl<P> Outbox<P> {
    pub fn new(hard_state: HardState) -> Outbox<P> {
        let (messages, answers, reads) = Default::default();
        Outbox {
            messages,
            answers,
            reads,
            snapshot: None,
            hard_state,
            applying_bytes: 0,
            is_applying_paused: false,
        }
    }
}

impl<P: Payload> Node<P> {
    /// Whether [`Node::ready`] would return any work.
    pub fn has_ready(&self) -> bool {
        let out = &self.out;
        !out.messages.is_empty()
            || !out.reads.is_empty()
            || self.has_write()
            || self.appliable() > self.log.applying
    }

    /// Takes the pending work.
    pub fn ready(&mut self) -> Ready<P> {
        let committed = self.take_committed();
        let write = self.has_write().then(|| self.take_write());
        let (messages, reads) = (std::mem::take(&mut self.out.messages), std::mem::take(&mut self.out.reads));
        Ready { messages, write, committed, reads }
    }

    /// Reports that a write and all earlier ones are durable. The replies that waited for it are sent, or
    /// handled here if they are addressed to this node.
    pub fn record_written(&mut self, answers: Vec<Message<P>>, receipt: Receipt) {
        assert!(receipt.term <= self.term, "a receipt comes from a write of this node");
        for answer in answers {
            assert_eq!(answer.from, self.id, "a reply comes from a write of this node");
            match answer.to == self.id {
                // The step fails if this node was removed in the meantime, which is harmless.
                true => _ = self.step(answer),
                false => self.out.messages.push(answer),
            }
        }
        if let Some(last) = receipt.last {
            self.record_durable(receipt.term, last);
        }
        let is_written = |it: &mut PendingSnapshot| Some(it.snapshot.last.index) == receipt.snapshot;
        if let Some(pending) = self.out.snapshot.take_if(is_written) {
            self.advance_applied(pending.snapshot.last);
        }
    }

    /// Reports that the state machine has applied these entries of a [`Ready`].
    pub fn record_applied(&mut self, entries: &[Entry<P>]) {
        let Some(last) = entries.last() else { return };
        assert!(last.id.index <= self.log.applying, "only entries that were handed out are applied");
        self.out.applying_bytes -= entries.iter().map(Entry::byte_count).sum::<u64>();
        self.advance_applied(last.id);
    }

    fn record_durable(&mut self, term: Term, last: EntryId) {
        // After a write of an earlier term, its entries may have been overwritten and then appended again
        // (the ABA problem): the log has them, but a queued write is about to remove them from the disk. Such
        // a receipt is ignored. The write that began this term brings its own.
        let is_ours = term == self.term && self.log.has(last);
        if !is_ours {
            probe!(self.hooks, "raft: a write was overtaken");
        }
        if is_ours || injected_bug!(self.hooks, RaftStaleWriteVouches) {
            let least = if injected_bug!(self.hooks, RaftCompletionsGoBack) {
                self.log.applying
            } else {
                self.log.durable
            };
            self.log.durable = last.index.min(self.log.writing).max(least);
        }
    }

    fn advance_applied(&mut self, last: EntryId) {
        self.log.applied = self.log.applied.max(last.index);
        self.log.applying = self.log.applying.max(last.index);
        self.out.is_applying_paused = self.out.applying_bytes >= self.config.applying_bytes_max;
        self.applied.last = self.applied.last.max(last);
        self.leave_joint_if_due();
    }

    /// Returns the index up to which entries may be handed out for applying.
    fn appliable(&self) -> Index {
        match self.config.applies_durable_only {
            _ if self.out.is_applying_paused || self.out.snapshot.is_some() => 0,
            true => self.log.committed.min(self.log.durable),
            false => self.log.committed,
        }
    }

    fn take_committed(&mut self) -> Vec<Entry<P>> {
        let (last, bytes_max) = (self.appliable(), self.config.applying_bytes_max);
        if last <= self.log.applying {
            return Vec::new();
        }
        let (entries, bytes) = self.log.batch(self.log.applying, last, bytes_max - self.out.applying_bytes);
        assert_eq!(
            entries.first().map(|it| it.id.index),
            Some(self.log.applying + 1),
            "entries are applied without gaps"
        );
        self.log.applying += entries.len() as u64;
        self.out.applying_bytes += bytes;
        self.out.is_applying_paused = self.out.applying_bytes >= bytes_max || self.log.applying < last;
        entries
    }

    fn has_write(&self) -> bool {
        self.hard_state() != self.out.hard_state
            || self.log.writing < self.log.last().index
            || !self.out.answers.is_empty()
            || self.out.snapshot.as_ref().is_some_and(|it| !it.is_handed_out)
    }

    fn take_write(&mut self) -> Write<P> {
        let (now, last) = (self.hard_state(), self.log.last());
        let before = std::mem::replace(&mut self.out.hard_state, now);
        assert!(now.term >= before.term && now.commit >= before.commit, "the hard state never goes back");
        assert!(
            now.term > before.term || before.vote.is_none() || now.vote == before.vote,
            "a vote is never changed within its term"
        );
        let entries: Vec<Entry<P>> = self.log.after(self.log.writing).cloned().collect();
        self.log.writing = last.index;
        let snapshot = self.out.snapshot.as_mut().filter(|it| !it.is_handed_out).map(|pending| {
            pending.is_handed_out = true;
            pending.snapshot.clone()
        });
        Write {
            hard_state: (now != before).then_some(now),
            must_sync: !entries.is_empty() || (now.term, now.vote) != (before.term, before.vote),
            answers: std::mem::take(&mut self.out.answers),
            receipt: Receipt {
                term: self.term,
                last: (self.log.durable < last.index).then_some(last),
                snapshot: snapshot.as_ref().map(|it| it.last.index),
            },
            snapshot,
            entries,
        }
    }
}
