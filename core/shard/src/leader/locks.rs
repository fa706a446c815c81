//! The row locks and prepared writes of a shard, in its leader's memory.

use super::rows::{Intent, ParkedLock};
use crate::key::{Grant, Item, Key, TxnId};
use crate::message::WaitEdge;
use orrery_base::Timestamp;
use orrery_base::kv::KeyRange;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

#[derive(Default)]
pub(super) struct LockTable {
    /// In the order of arrival.
    queues: BTreeMap<Key, Vec<Entry>>,
    /// The intents that write.
    writes: BTreeMap<Key, (TxnId, Timestamp)>,
    pub participants: BTreeMap<TxnId, Participant>,
}

#[derive(Clone, Copy)]
pub(super) struct Entry {
    txn: TxnId,
    pub grant: Grant,
    pub state: EntryState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryState {
    Waiting,
    Granted,
    /// It was chosen to break a deadlock.
    Victim,
}

/// What one transaction has here.
#[derive(Default)]
pub(super) struct Participant {
    locked: BTreeSet<Key>,
    pub intents: BTreeMap<Key, Intent>,
    /// Ticks since it was known to run.
    pub unconfirmed_ticks: u64,
    has_waited: bool,
}

impl LockTable {
    pub fn entry(&self, txn: TxnId, key: &Key, request: u64) -> Option<Entry> {
        self.queues.get(key)?.iter().find(|it| it.txn == txn && it.grant.request == request).copied()
    }

    /// A repeated request keeps its place and its token.
    pub fn enqueue(&mut self, txn: TxnId, key: &Key, grant: Grant) {
        if self.entry(txn, key, grant.request).is_some() {
            return;
        }
        let (queue, participant) =
            (self.queues.entry(key.clone()).or_default(), self.participants.entry(txn).or_default());
        participant.locked.insert(key.clone());
        queue.push(Entry { txn, grant, state: EntryState::Waiting });
        grant_free(queue);
        participant.has_waited |= queue.last().is_some_and(|it| it.state == EntryState::Waiting);
    }

    /// Whether a request waits for a transaction that is not committing yet.
    pub fn waits_for_open(&self, txn: TxnId, key: &Key, request: u64) -> bool {
        let queue = self.queues.get(key).map_or(&[][..], |it| it);
        let place = queue.iter().position(|it| it.txn == txn && it.grant.request == request);
        place.is_some_and(|place| blockers(queue, place).any(|it| !self.is_prepared(it, key)))
    }

    pub fn is_prepared(&self, txn: TxnId, key: &Key) -> bool {
        self.participants.get(&txn).is_some_and(|it| it.intents.contains_key(key))
    }

    /// SHARD4
    pub fn holds_locks(&self, txn: TxnId, item: &Item) -> bool {
        let is_held = |grant: &Grant| {
            self.entry(txn, &item.key, grant.request)
                .is_some_and(|it| it.state == EntryState::Granted && it.grant == *grant)
        };
        item.grants.iter().all(is_held)
    }

    /// Ends one request, or all for the key. The locks of an intent stay.
    pub fn release(&mut self, txn: TxnId, key: &Key, request: Option<u64>) {
        let Some(participant) = self.participants.get_mut(&txn).filter(|it| !it.intents.contains_key(key))
        else {
            return;
        };
        if let Some(queue) = self.queues.get_mut(key) {
            queue.retain(|it| it.txn != txn || request.is_some_and(|request| it.grant.request != request));
            grant_free(queue);
            if queue.iter().all(|it| it.txn != txn) {
                participant.locked.remove(key);
            }
            if queue.is_empty() {
                self.queues.remove(key);
            }
        }
        if participant.locked.is_empty() && participant.intents.is_empty() {
            self.participants.remove(&txn);
        }
    }

    pub fn release_all(&mut self, txn: TxnId) {
        for key in self.participants.get(&txn).map(|it| it.locked.clone()).unwrap_or_default() {
            self.release(txn, &key, None);
        }
    }

    pub fn add_intent(&mut self, intent: Intent) {
        let (txn, key) = (intent.txn, intent.item.key.clone());
        intent.item.grants.iter().for_each(|it| self.enqueue(txn, &key, *it));
        if intent.item.write.is_some() {
            assert!(
                self.writes.insert(key.clone(), (txn, intent.time)).is_none(),
                "a key has one prepared write"
            );
        }
        self.participants.entry(txn).or_default().intents.insert(key, intent);
    }

    /// Releases its locks too.
    pub fn remove_intent(&mut self, Intent { txn, item, .. }: &Intent) {
        if item.write.is_some() {
            self.writes.remove(&item.key);
        }
        self.participants.entry(*txn).or_default().intents.remove(&item.key);
        self.release(*txn, &item.key, None);
    }

    pub fn writer_of(&self, key: &Key) -> Option<TxnId> {
        self.writes.get(key).map(|it| it.0)
    }

    pub fn prepared_at(&self, key: &Key) -> Option<Timestamp> {
        self.writes.get(key).map(|it| it.1)
    }

    pub fn has_any_write(&self, through: Timestamp) -> bool {
        self.writes.values().any(|it| it.1 <= through)
    }

    /// Whether a write in the range is prepared at or before a time.
    pub fn has_write(&self, tree: u32, range: &KeyRange, through: Timestamp) -> bool {
        let first =
            if let Bound::Included(key) | Bound::Excluded(key) = &range.start { &key[..] } else { &[] };
        let from_first = self.writes.range(Key::before(tree, first)..).take_while(|it| it.0.tree == tree);
        let mut within = from_first.take_while(|it| *it.0.bytes.0 == *first || range.contains(&it.0.bytes.0));
        within.any(|(_, (_, time))| *time <= through)
    }

    pub fn parked(&self) -> Vec<ParkedLock> {
        let entries = self.queues.iter().flat_map(|(key, queue)| queue.iter().map(move |it| (key, it)));
        let granted =
            entries.filter(|(key, it)| it.state == EntryState::Granted && !self.is_prepared(it.txn, key));
        granted.map(|(key, it)| ParkedLock { key: key.clone(), txn: it.txn, grant: it.grant }).collect()
    }

    pub fn waits(&self) -> Vec<WaitEdge> {
        let mut edges = Vec::new();
        for queue in self.queues.values().filter(|it| it.len() > 1) {
            for (place, entry) in queue.iter().enumerate().filter(|it| it.1.state == EntryState::Waiting) {
                let (waiter, request) = (entry.txn.owner, Some(entry.grant.request));
                edges.extend(blockers(queue, place).map(|it| WaitEdge { waiter, request, holder: it.owner }));
            }
        }
        edges
    }

    /// False only if nobody waits. It does not visit the locks.
    pub fn may_have_waits(&self) -> bool {
        self.participants.values().any(|it| it.has_waited)
    }

    pub fn break_wait(&mut self, edge: WaitEdge) {
        let is_victim = |it: &&mut Entry| {
            (it.txn.owner, Some(it.grant.request), it.state)
                == (edge.waiter, edge.request, EntryState::Waiting)
        };
        for queue in self.queues.values_mut() {
            if let Some(entry) = queue.iter_mut().find(is_victim) {
                entry.state = EntryState::Victim;
                grant_free(queue);
            }
        }
    }
}

/// A holder's request for a stronger lock passes those that wait, since they wait for it.
fn blockers(queue: &[Entry], place: usize) -> impl Iterator<Item = TxnId> {
    let Entry { txn, grant, .. } = queue[place];
    let is_upgrade = queue.iter().any(|it| it.txn == txn && it.state == EntryState::Granted);
    let is_ahead = move |(at, it): &(usize, &Entry)| {
        it.state == EntryState::Granted || it.state == EntryState::Waiting && *at < place && !is_upgrade
    };
    let ahead = queue.iter().enumerate().filter(is_ahead).map(|it| it.1);
    ahead.filter(move |it| it.txn != txn && it.grant.mode.conflicts_with(grant.mode)).map(|it| it.txn)
}

fn grant_free(queue: &mut [Entry]) {
    for place in 0..queue.len() {
        if queue[place].state == EntryState::Waiting && blockers(queue, place).next().is_none() {
            queue[place].state = EntryState::Granted;
        }
    }
}
