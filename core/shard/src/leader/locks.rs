//! The row locks and prepared writes of a shard, in its leader's memory.

use super::rows::{Intent, ParkedLock};
use crate::key::{Grant, Key, TxnId};
use crate::message::WaitEdge;
use orrery_base::Timestamp;
use orrery_base::kv::{KeyRange, RowLock};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The number of the entry that stands for a staged lock. Real requests count from 1.
const STAGED_REQUEST: u64 = 0;

#[derive(Default)]
pub(super) struct LockTable {
    /// The entries of a key are in the order of their arrival.
    queues: BTreeMap<Key, Vec<Entry>>,
    writes: BTreeMap<Key, PreparedWrite>,
    participants: BTreeMap<TxnId, Participant>,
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
    /// The request was chosen to break a deadlock.
    Victim,
}

#[derive(Clone, Copy)]
pub(super) struct PreparedWrite {
    pub txn: TxnId,
    /// The least commit time.
    pub time: Timestamp,
}

/// See [`LockTable::list`].
pub(crate) struct RowLockRequest {
    pub txn: TxnId,
    pub key: Key,
    pub mode: RowLock,
    pub is_granted: bool,
    /// How many wait for the key.
    pub waiter_count: u64,
}

/// What one transaction has in the table.
#[derive(Default)]
struct Participant {
    locked: BTreeSet<Key>,
    intents: BTreeMap<Key, Intent>,
    has_waited: bool,
}

impl Entry {
    fn is(&self, txn: TxnId, request: u64) -> bool {
        self.txn == txn && self.grant.request == request
    }
}

impl LockTable {
    pub fn entry(&self, txn: TxnId, key: &Key, request: u64) -> Option<Entry> {
        self.queues.get(key)?.iter().find(|entry| entry.is(txn, request)).copied()
    }

    /// A repeated request keeps its place and its token.
    pub fn enqueue(&mut self, txn: TxnId, key: &Key, grant: Grant) -> EntryState {
        if let Some(entry) = self.entry(txn, key, grant.request) {
            return entry.state;
        }
        let queue = self.queues.entry(key.clone()).or_default();
        queue.push(Entry { txn, grant, state: EntryState::Waiting });
        grant_free(queue);
        let state = queue[queue.len() - 1].state;
        let participant = self.participants.entry(txn).or_default();
        participant.locked.insert(key.clone());
        participant.has_waited |= state == EntryState::Waiting;
        state
    }

    /// Puts a lock that is in the store back into the table, ahead of the requests that came without knowing it.
    pub fn restore_staged(&mut self, txn: TxnId, key: &Key, mode: RowLock) {
        let queue = self.queues.entry(key.clone()).or_default();
        let mode = queue
            .iter()
            .filter(|entry| entry.is(txn, STAGED_REQUEST))
            .fold(mode, |mode, entry| mode.max(entry.grant.mode));
        queue.retain(|entry| !entry.is(txn, STAGED_REQUEST));
        // None of these has been told of its grant, since each looks for staged locks first.
        let is_mistaken = |entry: &&mut Entry| {
            entry.txn != txn && entry.state == EntryState::Granted && entry.grant.mode.conflicts_with(mode)
        };
        for entry in queue.iter_mut().filter(is_mistaken) {
            entry.state = EntryState::Waiting;
            self.participants.entry(entry.txn).or_default().has_waited = true;
        }
        queue.insert(
            0,
            Entry {
                txn,
                grant: Grant { request: STAGED_REQUEST, mode, token: 0 },
                state: EntryState::Granted,
            },
        );
        self.participants.entry(txn).or_default().locked.insert(key.clone());
    }

    /// The keys whose staged locks [`LockTable::restore_staged`] has put here for a transaction.
    pub fn restored_keys(&self, txn: TxnId) -> Vec<Key> {
        let locked = self.participants.get(&txn).into_iter().flat_map(|participant| &participant.locked);
        locked.filter(|key| self.entry(txn, key, STAGED_REQUEST).is_some()).cloned().collect()
    }

    /// Weakens such a lock to `mode`, or releases it.
    pub fn reduce_staged(&mut self, txn: TxnId, key: &Key, mode: Option<RowLock>) {
        let Some(mode) = mode else { return self.release(txn, key, Some(STAGED_REQUEST)) };
        let Some(queue) = self.queues.get_mut(key) else { return };
        for entry in queue.iter_mut().filter(|entry| entry.is(txn, STAGED_REQUEST)) {
            entry.grant.mode = mode;
        }
        grant_free(queue);
    }

    /// Forgets locks that are in the store now, unless another transaction has a request for the key.
    pub fn forget_staged(&mut self, txn: TxnId, key: &Key, grants: &[Grant]) {
        let is_contended =
            self.queues.get(key).is_some_and(|queue| queue.iter().any(|entry| entry.txn != txn));
        if let Some(mode) = grants.iter().map(|grant| grant.mode).max().filter(|_| is_contended) {
            self.restore_staged(txn, key, mode);
        }
        grants.iter().for_each(|grant| self.release(txn, key, Some(grant.request)));
    }

    /// Whether a request waits for a transaction that is not committing yet.
    pub fn waits_for_unprepared(&self, txn: TxnId, key: &Key, request: u64) -> bool {
        let Some(queue) = self.queues.get(key) else { return false };
        let index = queue.iter().position(|entry| entry.is(txn, request));
        index.is_some_and(|index| blockers(queue, index).any(|blocker| !self.is_prepared(blocker, key)))
    }

    pub fn is_prepared(&self, txn: TxnId, key: &Key) -> bool {
        self.participants.get(&txn).is_some_and(|participant| participant.intents.contains_key(key))
    }

    /// Whether the transaction has had all these locks since they were granted (SHARD4).
    pub fn holds(&self, txn: TxnId, key: &Key, grants: &[Grant]) -> bool {
        grants.iter().all(|grant| {
            let entry = self.entry(txn, key, grant.request);
            entry.is_some_and(|entry| entry.state == EntryState::Granted && entry.grant == *grant)
        })
    }

    /// Ends one request, or all of the transaction's for the key. The locks of an intent stay.
    pub fn release(&mut self, txn: TxnId, key: &Key, request: Option<u64>) {
        let Some(participant) = self.participants.get_mut(&txn) else { return };
        if participant.intents.contains_key(key) {
            return;
        }
        if let Some(queue) = self.queues.get_mut(key) {
            queue.retain(|entry| {
                entry.txn != txn || request.is_some_and(|request| entry.grant.request != request)
            });
            grant_free(queue);
            if queue.iter().all(|entry| entry.txn != txn) {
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
        let locked = self.participants.get(&txn).map(|participant| participant.locked.clone());
        locked.iter().flatten().for_each(|key| self.release(txn, key, None));
    }

    pub fn add_intent(&mut self, intent: Intent) {
        let Intent { txn, time, .. } = intent;
        let key = intent.item.key.clone();
        for grant in &intent.item.grants {
            self.enqueue(txn, &key, *grant);
        }
        if intent.item.write.is_some() {
            let earlier = self.writes.insert(key.clone(), PreparedWrite { txn, time });
            assert!(earlier.is_none(), "a key has one prepared write");
        }
        self.participants.entry(txn).or_default().intents.insert(key, intent);
    }

    /// Removes an intent with its locks.
    pub fn remove_intent(&mut self, Intent { txn, item, .. }: &Intent) {
        if item.write.is_some() {
            self.writes.remove(&item.key);
        }
        self.participants.entry(*txn).or_default().intents.remove(&item.key);
        self.release(*txn, &item.key, None);
    }

    /// The transactions that have locks, requests or intents.
    pub fn participants(&self) -> impl Iterator<Item = TxnId> {
        self.participants.keys().copied()
    }

    /// The intents of earlier transactions come first.
    pub fn intents(&self) -> impl Iterator<Item = &Intent> {
        self.participants.values().flat_map(|participant| participant.intents.values())
    }

    pub fn intents_of(&self, txn: TxnId) -> impl Iterator<Item = &Intent> {
        self.participants.get(&txn).into_iter().flat_map(|participant| participant.intents.values())
    }

    pub fn prepared_write(&self, key: &Key) -> Option<PreparedWrite> {
        self.writes.get(key).copied()
    }

    pub fn prepared_writes(&self) -> impl Iterator<Item = (&Key, &PreparedWrite)> {
        self.writes.iter()
    }

    /// Whether a write in the range is prepared at or before a time.
    pub fn has_write(&self, tree: u32, range: &KeyRange, through: Timestamp) -> bool {
        let first =
            if let Bound::Included(key) | Bound::Excluded(key) = &range.start { &key[..] } else { &[] };
        let is_within = |key: &Key| key.tree == tree && (*key.bytes == *first || range.contains(&key.bytes));
        let mut within = self.writes.range(Key::before(tree, first)..).take_while(|(key, _)| is_within(key));
        within.any(|(_, write)| write.time <= through)
    }

    /// The locks that the next leader would not find among the intents or the staged rows.
    pub fn parked(&self) -> Vec<ParkedLock> {
        let mut parked = Vec::new();
        for (key, queue) in &self.queues {
            let granted = queue.iter().filter(|entry| entry.state == EntryState::Granted);
            let unlogged = granted
                .filter(|entry| entry.grant.request != STAGED_REQUEST && !self.is_prepared(entry.txn, key));
            parked.extend(unlogged.map(|entry| ParkedLock {
                key: key.clone(),
                txn: entry.txn,
                grant: entry.grant,
            }));
        }
        parked
    }

    /// The requests of at most so many keys. Those of keys that somebody waits for come first.
    pub fn list(&self, key_count_max: usize) -> Vec<RowLockRequest> {
        let waiter_count =
            |queue: &[Entry]| queue.iter().filter(|entry| entry.state != EntryState::Granted).count();
        let contended = self.queues.iter().filter(|(_, queue)| waiter_count(queue) > 0);
        let others = self.queues.iter().filter(|(_, queue)| waiter_count(queue) == 0);
        let mut requests = Vec::new();
        for (key, queue) in contended.chain(others).take(key_count_max) {
            requests.extend(queue.iter().map(|entry| RowLockRequest {
                txn: entry.txn,
                key: key.clone(),
                mode: entry.grant.mode,
                is_granted: entry.state == EntryState::Granted,
                waiter_count: waiter_count(queue) as u64,
            }));
        }
        requests
    }

    pub fn waits(&self) -> Vec<WaitEdge> {
        let mut edges = Vec::new();
        // This spares a visit to each lock of a large transaction.
        if self.participants.values().all(|participant| !participant.has_waited) {
            return edges;
        }
        for queue in self.queues.values().filter(|queue| queue.len() > 1) {
            for (index, entry) in
                queue.iter().enumerate().filter(|(_, entry)| entry.state == EntryState::Waiting)
            {
                let edge = |holder: TxnId| WaitEdge {
                    waiter: entry.txn.owner,
                    request: Some(entry.grant.request),
                    holder: holder.owner,
                };
                edges.extend(blockers(queue, index).map(edge));
            }
        }
        edges
    }

    pub fn break_wait(&mut self, edge: WaitEdge) {
        let is_victim = |entry: &&mut Entry| {
            entry.txn.owner == edge.waiter
                && Some(entry.grant.request) == edge.request
                && entry.state == EntryState::Waiting
        };
        for queue in self.queues.values_mut() {
            if let Some(entry) = queue.iter_mut().find(is_victim) {
                entry.state = EntryState::Victim;
                grant_free(queue);
            }
        }
    }

    pub fn verify(&self) {
        for (key, queue) in &self.queues {
            assert!(!queue.is_empty(), "an empty queue is removed");
            for (index, entry) in queue.iter().enumerate() {
                assert!(
                    self.participants[&entry.txn].locked.contains(key),
                    "a transaction knows its requests"
                );
                let is_blocked = blockers(queue, index).next().is_some();
                assert!(
                    entry.state != EntryState::Waiting || is_blocked,
                    "a request waits only for somebody"
                );
            }
            let granted = Vec::from_iter(queue.iter().filter(|entry| entry.state == EntryState::Granted));
            for entry in &granted {
                let conflicts = |other: &&Entry| {
                    other.txn != entry.txn && other.grant.mode.conflicts_with(entry.grant.mode)
                };
                assert!(!granted.iter().any(conflicts), "granted locks do not conflict");
            }
        }
        for (key, write) in &self.writes {
            assert!(self.is_prepared(write.txn, key), "a prepared write has its intent");
        }
    }
}

/// A holder's request for a stronger lock passes those that wait, since they wait for it.
fn blockers(queue: &[Entry], index: usize) -> impl Iterator<Item = TxnId> {
    let Entry { txn, grant, .. } = queue[index];
    let is_upgrade = queue.iter().any(|entry| entry.txn == txn && entry.state == EntryState::Granted);
    queue.iter().enumerate().filter_map(move |(other_index, other)| {
        let is_ahead = match other.state {
            EntryState::Granted => true,
            EntryState::Waiting => other_index < index && !is_upgrade,
            EntryState::Victim => false,
        };
        (is_ahead && other.txn != txn && other.grant.mode.conflicts_with(grant.mode)).then_some(other.txn)
    })
}

fn grant_free(queue: &mut [Entry]) {
    for index in 0..queue.len() {
        if queue[index].state == EntryState::Waiting && blockers(queue, index).next().is_none() {
            queue[index].state = EntryState::Granted;
        }
    }
}
