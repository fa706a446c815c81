//! A node's log since its last compaction, and how far each kind of work on it has come.
//!
//! Invariants: `base.index <= committed <= last`; `applied <= applying <= committed`; `durable <= writing <= last`. Nothing committed is cut.

use crate::message::{Entry, EntryId, Index, Payload, Term};
use std::collections::VecDeque;

pub(crate) struct Log<P> {
    /// The last entry that is not here any more.
    base: EntryId,
    entries: VecDeque<Entry<P>>,
    pub committed: Index,
    /// Up to here entries were given out to be written, and were not overwritten since.
    pub writing: Index,
    pub durable: Index,
    /// Up to here they were given out to be applied.
    pub applying: Index,
    pub applied: Index,
}

impl<P: Payload> Log<P> {
    /// All of it is durable.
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

    /// `None` before the base and behind the end.
    pub fn term(&self, index: Index) -> Option<Term> {
        match index.checked_sub(self.base.index)? {
            0 => Some(self.base.term),
            place => self.entries.get(usize::try_from(place - 1).ok()?).map(|it| it.id.term),
        }
    }

    pub fn has(&self, id: EntryId) -> bool {
        self.term(id.index) == Some(id.term)
    }

    /// The entries behind an index that is not before the base.
    pub fn after(&self, index: Index) -> impl Iterator<Item = &Entry<P>> {
        self.entries.range(((index - self.base.index) as usize).min(self.entries.len())..)
    }

    /// The first entry behind `index`, and as many more up to `last` as fit. Gives their bytes too.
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

    /// The last entry up to `id`'s index that a log with `id` in it can have too: terms only grow along a log. Its term is 0 where
    /// that is not known any more.
    pub fn last_shared_at_best(&self, id: EntryId) -> EntryId {
        let candidates =
            (1..=id.index).rev().map(|index| EntryId { term: self.term(index).unwrap_or(0), index });
        candidates.into_iter().find(|it| it.term <= id.term).unwrap_or_default()
    }

    /// Puts an entry in its place, and cuts what was there and behind.
    pub fn put(&mut self, entry: Entry<P>) {
        let before = entry.id.index - 1;
        assert!(before <= self.last().index, "a log has no gap");
        self.cut_behind(before);
        self.entries.push_back(entry);
    }

    pub fn cut_behind(&mut self, index: Index) {
        assert!(index >= self.committed, "a committed entry is never overwritten");
        self.entries.truncate((index - self.base.index) as usize);
        (self.writing, self.durable) = (self.writing.min(index), self.durable.min(index));
    }

    pub fn commit(&mut self, index: Index) {
        assert!(index <= self.last().index, "what is committed is in the log");
        self.committed = self.committed.max(index);
    }

    /// A snapshot takes the place of all of it.
    pub fn replace(&mut self, base: EntryId) {
        self.entries.clear();
        (self.base, self.committed, self.writing, self.durable) = (base, base.index, base.index, base.index);
    }

    /// Forgets the entries up to an index, as far as they are applied and durable.
    pub fn compact(&mut self, index: Index) {
        let index = index.min(self.applied).min(self.durable);
        while let Some(entry) = self.entries.pop_front_if(|it| it.id.index <= index) {
            self.base = entry.id;
        }
    }
}
