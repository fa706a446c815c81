//! Where work comes out of a node, and where its owner says that the work is done.
//!
//! Writes are made durable in the order in which they came out, and entries are applied in theirs. The two go on beside each other, and
//! beside the sending of messages.

use super::{Node, Read};
use crate::message::{Entry, EntryId, HardState, Index, Message, Payload, Snapshot, Term};
use orrery_base::{injected_bug, probe};

/// What is to be done.
pub struct Ready<P> {
    /// To be sent now.
    pub messages: Vec<Message<P>>,
    pub write: Option<Write<P>>,
    /// To be applied, and then named to [`Node::record_applied`].
    pub committed: Vec<Entry<P>>,
    pub reads: Vec<Read>,
}

/// What is to be written, all or nothing, and then given back to [`Node::record_written`].
pub struct Write<P> {
    /// If it has changed.
    pub hard_state: Option<HardState>,
    /// It replaces the state machine, once that has applied what was given out before, and the whole log.
    pub snapshot: Option<Snapshot>,
    /// The first replaces the entry at its index, and all behind that.
    pub entries: Vec<Entry<P>>,
    /// Without this, and without a snapshot, nothing but the commit index is new: that need not be written before the next entries.
    pub must_sync: bool,
    /// They wait until this write and all before it are durable (N1).
    pub answers: Vec<Message<P>>,
    pub receipt: Receipt,
}

/// What is durable once a write is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// When it came out.
    pub term: Term,
    /// The log up to here, if any of it was not durable then.
    pub last: Option<EntryId>,
    pub snapshot: Option<Index>,
}

pub(super) struct Outbox<P> {
    pub messages: Vec<Message<P>>,
    pub answers: Vec<Message<P>>,
    pub reads: Vec<Read>,
    /// One that is not durable yet, and whether it has come out.
    pub snapshot: Option<(Snapshot, bool)>,
    /// As it came out last.
    hard_state: HardState,
    applying_bytes: u64,
    /// More was committed than came out: the rest comes when something was applied.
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
    /// Whether [`Node::ready`] would give anything.
    pub fn has_ready(&self) -> bool {
        let out = &self.out;
        !out.messages.is_empty()
            || !out.reads.is_empty()
            || self.has_write()
            || self.appliable() > self.log.applying
    }

    /// Takes what is to be done.
    pub fn ready(&mut self) -> Ready<P> {
        let committed = self.take_committed();
        let write = self.has_write().then(|| self.take_write());
        let (messages, reads) = (std::mem::take(&mut self.out.messages), std::mem::take(&mut self.out.reads));
        Ready { messages, write, committed, reads }
    }

    /// A write is durable, and all before it. Its answers are sent, or heard if they are for this node.
    pub fn record_written(&mut self, answers: Vec<Message<P>>, receipt: Receipt) {
        for answer in answers {
            match answer.to == self.id {
                // It may have been removed meanwhile.
                true => _ = self.step(answer),
                false => self.out.messages.push(answer),
            }
        }
        if let Some(last) = receipt.last {
            self.record_durable(receipt.term, last);
        }
        if let Some((snapshot, _)) = self.out.snapshot.take_if(|it| Some(it.0.last.index) == receipt.snapshot)
        {
            self.advance_applied(snapshot.last);
        }
    }

    /// The state machine has applied these entries of a [`Ready`].
    pub fn record_applied(&mut self, entries: &[Entry<P>]) {
        let Some(last) = entries.last() else { return };
        self.out.applying_bytes -= entries.iter().map(Entry::byte_count).sum::<u64>();
        self.advance_applied(last.id);
    }

    fn record_durable(&mut self, term: Term, last: EntryId) {
        // Since a write of an earlier term its entries may have been overwritten, and then appended again: the log has them, and the
        // disk is about to lose them. The write that began this term brings a receipt of its own.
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

    /// Up to where entries can come out to be applied.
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
        self.log.applying += entries.len() as u64;
        self.out.applying_bytes += bytes;
        self.out.is_applying_paused = self.out.applying_bytes >= bytes_max || self.log.applying < last;
        entries
    }

    fn has_write(&self) -> bool {
        self.hard_state() != self.out.hard_state
            || self.log.writing < self.log.last().index
            || !self.out.answers.is_empty()
            || matches!(self.out.snapshot, Some((_, false)))
    }

    fn take_write(&mut self) -> Write<P> {
        let (now, last) = (self.hard_state(), self.log.last());
        let before = std::mem::replace(&mut self.out.hard_state, now);
        let entries: Vec<Entry<P>> = self.log.after(self.log.writing).cloned().collect();
        self.log.writing = last.index;
        let snapshot = self.out.snapshot.as_mut().filter(|it| !it.1).map(|(snapshot, has_come_out)| {
            *has_come_out = true;
            snapshot.clone()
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
