//! Remembers which rows changed their keys, so that a statement that has waited for a row can follow it. A key alone does not
//! identify a row: to the trees, a move is a deletion and an insertion.
//!
//! - MOV1: a commit's moves are published before its locks are released, so whoever holds a key's lock sees all that happened to it.
//! - MOV2: a move is kept while a snapshot from before it exists, or else its tree is marked as forgotten for those snapshots.

use orrery_base::kv::RowFate;
use orrery_base::task::lock;
use orrery_base::{Timestamp, TreeId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

const TRANSACTION_BYTES_MAX: usize = 4 << 20;
const LOG_BYTES_MAX: usize = 16 << 20;
/// What an event takes beside its keys.
const EVENT_OVERHEAD_BYTES: usize = 192;

/// What happened at a key.
#[derive(Clone)]
pub enum KeyEvent {
    MovedTo(Vec<u8>),
    LeftTree,
    /// A row came, so the one that was there before is gone.
    Arrived,
}

impl KeyEvent {
    fn bytes(&self, key: &[u8]) -> usize {
        let target_bytes = if let KeyEvent::MovedTo(target) = self { target.len() } else { 0 };
        EVENT_OVERHEAD_BYTES + 2 * key.len() + target_bytes
    }
}

#[derive(Clone)]
struct OwnEvent {
    tree: TreeId,
    key: Vec<u8>,
    event: KeyEvent,
    sequence: u32,
}

/// The moves of one transaction, in order.
#[derive(Clone, Default)]
pub struct OwnMoves {
    events: Vec<OwnEvent>,
    bytes: usize,
    /// The trees with events that were left out, each with the write sequence number of the first.
    forgotten: BTreeMap<TreeId, u32>,
}

impl OwnMoves {
    pub fn record(&mut self, tree: TreeId, key: &[u8], event: KeyEvent, sequence: u32) {
        if self.bytes > TRANSACTION_BYTES_MAX {
            return self.forget(tree, sequence);
        }
        self.bytes += event.bytes(key);
        self.events.push(OwnEvent { tree, key: key.to_vec(), event, sequence });
    }

    pub fn forget(&mut self, tree: TreeId, sequence: u32) {
        self.forgotten.entry(tree).or_insert(sequence);
    }

    /// Undoes what was recorded at `sequence` or later.
    pub fn rollback_to(&mut self, sequence: u32) {
        while let Some(undone) = self.events.pop_if(|event| event.sequence >= sequence) {
            self.bytes -= undone.event.bytes(&undone.key);
        }
        self.forgotten.retain(|_, since| *since < sequence);
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct EventId {
    tree: TreeId,
    key: Vec<u8>,
    committed_at: Timestamp,
    /// Counts all events of the store, from 1.
    step: u64,
}

/// The committed moves of a store.
#[derive(Default)]
pub struct MoveLog {
    /// The timestamp of the newest one, which spares most readers the mutex.
    newest: AtomicU64,
    state: Mutex<LogState>,
}

#[derive(Default)]
struct LogState {
    events: BTreeMap<EventId, KeyEvent>,
    oldest_first: VecDeque<EventId>,
    last_step: u64,
    bytes: usize,
    forgotten_until: BTreeMap<TreeId, Timestamp>,
}

impl MoveLog {
    /// MOV1
    pub fn publish(&self, moves: OwnMoves, committed_at: Timestamp, oldest_snapshot: Timestamp) {
        let state = &mut *lock(&self.state);
        if committed_at > oldest_snapshot {
            for OwnEvent { tree, key, event, .. } in moves.events {
                state.last_step += 1;
                let id = EventId { tree, key, committed_at, step: state.last_step };
                state.oldest_first.push_back(id.clone());
                state.events.insert(id, event);
            }
            state.bytes += moves.bytes;
            state.forgotten_until.extend(moves.forgotten.into_keys().map(|tree| (tree, committed_at)));
            self.newest.fetch_max(committed_at.0, Ordering::Release);
        }
        state.trim(oldest_snapshot);
    }

    /// See [`orrery_base::kv::Transaction::row_fate`].
    pub fn fate(&self, tree: TreeId, key: &[u8], snapshot: Timestamp, step: u64) -> RowFate {
        if self.newest.load(Ordering::Acquire) <= snapshot.0 {
            return RowFate::Stayed;
        }
        let state = lock(&self.state);
        if state.forgotten_until.get(&tree).is_some_and(|until| *until > snapshot) {
            return RowFate::Forgotten;
        }
        let first = EventId { tree, key: key.to_vec(), committed_at: snapshot, step: u64::MAX };
        let mut later = state.events.range(first..).take_while(|(id, _)| id.tree == tree && id.key == key);
        match later.find(|(id, _)| id.step > step) {
            None => RowFate::Stayed,
            Some((id, KeyEvent::MovedTo(key))) => RowFate::Moved { key: key.clone(), step: id.step },
            Some((_, KeyEvent::LeftTree)) => RowFate::LeftTree,
            Some((_, KeyEvent::Arrived)) => RowFate::Replaced,
        }
    }
}

impl LogState {
    /// MOV2
    fn trim(&mut self, oldest_snapshot: Timestamp) {
        while let Some(id) = self
            .oldest_first
            .pop_front_if(|id| id.committed_at <= oldest_snapshot || self.bytes > LOG_BYTES_MAX)
        {
            self.bytes -= self.events.remove(&id).expect("both lists have each event").bytes(&id.key);
            let until = self.forgotten_until.entry(id.tree).or_insert(id.committed_at);
            *until = id.committed_at.max(*until);
        }
        self.forgotten_until.retain(|_, until| *until > oldest_snapshot);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_fit_is_reported_as_forgotten() {
        let log = MoveLog::default();
        let tree = TreeId(100);
        let publish = |time: u64, count: u32| {
            let mut moves = OwnMoves::default();
            (0..count).for_each(|key| moves.record(tree, &key.to_be_bytes(), KeyEvent::LeftTree, 1));
            log.publish(moves, Timestamp(time), Timestamp::ZERO);
        };
        let fate_after = |time| log.fate(tree, &[0; 4], Timestamp(time), 0);
        (1..=10).for_each(|time| publish(time, 10_000));
        assert_eq!([0, 9, 10].map(fate_after), [RowFate::Forgotten, RowFate::LeftTree, RowFate::Stayed]);
        publish(11, 100_000);
        assert_eq!(fate_after(10), RowFate::Forgotten);
    }
}
