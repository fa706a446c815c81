//! What must hold of a group at every moment, whatever is done to it:
//!
//! 1. A term has one leader, which has all that was committed in earlier terms.
//! 2. What a leader calls committed is on the disks of a quorum, of the old voters and of the new.
//! 3. All apply the same entries, each only once it is on their own disk, and know the same members after it.
//! 4. A read index is no less than anything that was committed when it was asked for.

use super::{Machine, Value};
use orrery_raft::{
    Entry, EntryId, Index, Membership, Node, NodeId, Read, Recovered, Role, Snapshot, Tally, Term, Write,
};
use std::collections::BTreeMap;

pub(super) struct Judge {
    leaders: BTreeMap<Term, NodeId>,
    /// What was committed, from index 2 on, and the term of the node that first said so.
    committed: Vec<(Entry<Value>, Term)>,
    /// By the index from which on each holds.
    memberships: BTreeMap<Index, Membership>,
    /// By the id of each read, what was committed when it was asked.
    reads: Vec<Index>,
}

impl Judge {
    pub fn new(first: Snapshot) -> Judge {
        let memberships = BTreeMap::from([(first.last.index, first.membership)]);
        Judge { leaders: BTreeMap::new(), committed: Vec::new(), memberships, reads: Vec::new() }
    }

    pub fn last_index(&self) -> Index {
        self.committed.len() as u64 + 1
    }

    /// Of the last entry that a client proposed.
    pub fn last_value_index(&self) -> Index {
        self.committed.iter().rfind(|it| it.0.payload != Value(0)).map_or(0, |it| it.0.id.index)
    }

    pub fn membership(&self) -> &Membership {
        self.membership_at(Index::MAX)
    }

    /// Gives the read's id.
    pub fn begin_read(&mut self) -> u64 {
        self.reads.push(self.last_index());
        self.reads.len() as u64 - 1
    }

    pub fn read(&self, read: &Read) -> Result<(), String> {
        let least = self.reads[read.id as usize];
        holds(read.index >= least, || {
            format!("a read is given index {}, and {least} was committed before", read.index)
        })
    }

    /// Rules 1 and 2, of a node that has done something.
    pub fn look_at(&mut self, place: usize, machines: &[Machine]) -> Result<(), String> {
        let Some(node) = &machines[place].node else { return Ok(()) };
        let (id, state) = (node.id(), node.hard_state());
        if node.role() == Role::Leader && self.leaders.get(&state.term) != Some(&id) {
            let other = self.leaders.insert(state.term, id);
            holds(other.is_none(), || format!("term {} has two leaders: {other:?} and {id}", state.term))?;
            let last = self.committed.iter().rfind(|it| it.1 < state.term).map(|it| it.0.id);
            let has = |last: EntryId| {
                last.index <= node.applied().last.index
                    || node.entries_after(last.index - 1).any(|it| it.id == last)
            };
            holds(last.is_none_or(has), || format!("node {id} leads term {} without {last:?}", state.term))?;
        }
        for entry in node.entries_after(self.last_index()).take_while(|it| it.id.index <= state.commit) {
            let has_it = |id: NodeId| Some(is_on(&machines[id as usize - 1].disk, entry.id));
            let is_safe = node.membership().tally(has_it) == Tally::Won;
            holds(is_safe, || {
                format!("node {id} calls {:?} committed, which no quorum has on its disks", entry.id)
            })?;
            if let Some(next) = entry.change.as_ref().and_then(|it| self.membership().changed(it).ok()) {
                self.memberships.insert(entry.id.index, next);
            }
            self.committed.push((entry.clone(), state.term));
        }
        Ok(())
    }

    /// Rule 3.
    pub fn apply(
        &self,
        node: &mut Node<Value>,
        disk: &Recovered<Value>,
        entry: &Entry<Value>,
    ) -> Result<(), String> {
        let (id, known) = (node.id(), self.committed.get(entry.id.index as usize - 2).map(|it| &it.0));
        holds(known == Some(entry), || format!("node {id} applies {entry:?}, others {known:?}"))?;
        holds(is_on(disk, entry.id), || format!("node {id} applies {:?}, which its disk has not", entry.id))?;
        if let Some(change) = &entry.change {
            node.apply_change(entry.id, change)
                .map_err(|error| format!("node {id} cannot apply {entry:?}: {error}"))?;
        }
        let expected = self.membership_at(entry.id.index.max(node.applied().last.index));
        holds(node.membership() == expected, || {
            format!("node {id} has {:?}, not {expected:?}", node.membership())
        })
    }

    /// Makes a write durable.
    pub fn store(&self, disk: &mut Recovered<Value>, write: &Write<Value>) -> Result<(), String> {
        if let Some(snapshot) = &write.snapshot {
            let is_true = snapshot.membership == *self.membership_at(snapshot.last.index);
            holds(is_true, || format!("{snapshot:?} has other members than the log"))?;
            (disk.snapshot, disk.entries) = (snapshot.clone(), Vec::new());
        }
        if let Some(first) = write.entries.first() {
            disk.entries.retain(|it| it.id.index < first.id.index);
            disk.entries
                .extend(write.entries.iter().filter(|it| it.id.index > disk.snapshot.last.index).cloned());
        }
        disk.hard_state = write.hard_state.unwrap_or(disk.hard_state);
        Ok(())
    }

    /// Whether the last configurations, and those that a log may yet commit, have their quorums without a node.
    pub fn can_do_without(&self, gone: NodeId, machines: &[Machine]) -> bool {
        let nodes = || machines.iter().flat_map(|it| &it.node);
        let is_coming =
            nodes().flat_map(|it| it.entries_after(self.last_index())).any(|it| it.change.is_some());
        let mut last = self.memberships.values().rev().take(2);
        !is_coming && last.all(|it| it.tally(|id| Some(id != gone)) == Tally::Won)
    }

    fn membership_at(&self, index: Index) -> &Membership {
        self.memberships.range(..=index).next_back().expect("there is one from the start").1
    }
}

fn is_on(disk: &Recovered<Value>, id: EntryId) -> bool {
    match id.index.checked_sub(disk.snapshot.last.index + 1) {
        Some(place) => disk.entries.get(place as usize).is_some_and(|it| it.id == id),
        None => true,
    }
}

fn holds(is_so: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if is_so { Ok(()) } else { Err(otherwise()) }
}
