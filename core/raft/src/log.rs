//! A node's Raft log since the last compaction (§3.5), with the indexes that track writing, commitment and
//! application.
//!
//! [`Log::verify`] states how the indexes are ordered. A committed entry is never truncated.

use crate::message::{Entry, EntryId, Index, Payload, Term};
use std::collections::VecDeque;

pub(crate) struct Log<P> {
    /// The last entry that compaction or a snapshot removed.
    base: EntryId,
    entries: VecDeque<Entry<P>>,
    pub committed: Index,
    /// Entries up to this index were handed to the owner for writing and have not been overwritten since.
    pub writing: Index,
    /// Entries up to this index are on disk.
    pub durable: Index,
    /// Entries up to this index were handed to the owner for applying.
    pub applying: Index,
    pub applied: Index,
}

impl<P: Payload> Log<P> {
    /// Creates a log from recovered entries, all of which are durable.
    pub fn new(base: EntryId, entries: Vec<Entry<P>>, applied: Index, committed: Index) -> Log<P> {
        let indexes = (base.index + 1..).zip(&entries);
        assert!(indexes.clone().all(|(index, it)| it.id.index == index), "a log has no gap");
        let last = base.index + entries.len() as u64;
        assert!(
            base.index <= applied && applied <= committed && committed <= last,
            "the log holds what is committed"
        );
        Log {
            base,
            entries: entries.into(),
            committed,
            writing: last,
            durable: last,
            applying: applied,
            applied,
        }
    }

    pub fn base(&self) -> EntryId {
        self.base
    }

    pub fn last(&self) -> EntryId {
        self.entries.back().map_or(self.base, |it| it.id)
    }

    pub fn last_committed(&self) -> EntryId {
        EntryId {
            term: self.term(self.committed).expect("it is in the log, or its base"),
            index: self.committed,
        }
    }

    /// Returns `None` for an index before the base or after the last entry.
    pub fn term(&self, index: Index) -> Option<Term> {
        match index.checked_sub(self.base.index)? {
            0 => Some(self.base.term),
            place => self.entries.get(usize::try_from(place - 1).ok()?).map(|it| it.id.term),
        }
    }

    pub fn has(&self, id: EntryId) -> bool {
        self.term(id.index) == Some(id.term)
    }

    /// Returns the entries after `index`, which must not be before the base.
    pub fn after(&self, index: Index) -> impl Iterator<Item = &Entry<P>> {
        assert!(index >= self.base.index, "entries after {index} were compacted");
        self.entries.range(((index - self.base.index) as usize).min(self.entries.len())..)
    }

    /// Returns the first entry after `index` and as many more, up to `last`, as fit into `bytes_max`, with
    /// their total size.
    pub fn batch(&self, index: Index, last: Index, bytes_max: u64) -> (Vec<Entry<P>>, u64) {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for entry in self.after(index).take_while(|it| it.id.index <= last) {
            if !batch.is_empty() && bytes + entry.byte_count() > bytes_max {
                break;
            }
            bytes += entry.byte_count();
            batch.push(entry.clone());
        }
        (batch, bytes)
    }

    /// Finds the last entry, at or before `id.index`, that this log can share with a log that contains `id`.
    /// Terms never decrease along a log, so entries of a term above `id.term` cannot match (the optimization
    /// at the end of §3.5). The returned term is 0 if the entry was compacted.
    pub fn find_conflict_by_term(&self, id: EntryId) -> EntryId {
        let candidates =
            (1..=id.index).rev().map(|index| EntryId { term: self.term(index).unwrap_or(0), index });
        candidates.into_iter().find(|it| it.term <= id.term).unwrap_or_default()
    }

    /// Stores an entry at its index, and truncates the conflicting entry and all that follow it (§3.5).
    pub fn put(&mut self, entry: Entry<P>) {
        let before = entry.id.index - 1;
        assert!(before <= self.last().index, "a log has no gap");
        self.truncate_after(before);
        self.entries.push_back(entry);
    }

    pub fn truncate_after(&mut self, index: Index) {
        assert!(index >= self.committed, "a committed entry is never overwritten");
        self.entries.truncate((index - self.base.index) as usize);
        (self.writing, self.durable) = (self.writing.min(index), self.durable.min(index));
    }

    pub fn commit(&mut self, index: Index) {
        assert!(index <= self.last().index, "what is committed is in the log");
        self.committed = self.committed.max(index);
    }

    /// Discards the whole log in favour of a snapshot that ends at `base` (§5.1).
    pub fn replace(&mut self, base: EntryId) {
        assert!(base.index > self.committed, "a snapshot never takes the commit index back");
        self.entries.clear();
        (self.base, self.committed, self.writing, self.durable) = (base, base.index, base.index, base.index);
    }

    /// Removes the entries up to `index`, as far as they are applied and durable.
    pub fn compact(&mut self, index: Index) {
        let index = index.min(self.applied).min(self.durable);
        while let Some(entry) = self.entries.pop_front_if(|it| it.id.index <= index) {
            self.base = entry.id;
        }
    }

    /// Panics unless the indexes are in order. Looks only at the ends of the log, so it takes
    /// constant time.
    pub fn verify(&self) {
        let (base, last) = (self.base, self.last());
        assert_eq!(last.index - base.index, self.entries.len() as u64, "the log has a gap");
        assert!((base.index..=last.index).contains(&self.committed), "the commit index is outside the log");
        assert!(self.applying <= self.committed, "an uncommitted entry was handed out to be applied");
        assert!(self.applied <= self.applying, "an entry was applied before it was handed out");
        assert!(self.writing <= last.index, "a truncated entry counts as being written");
        assert!((base.index..=self.writing).contains(&self.durable), "an unwritten entry counts as durable");
        assert!(
            [base.term, self.last_committed().term, last.term].is_sorted(),
            "terms decrease along the log"
        );
    }
}
