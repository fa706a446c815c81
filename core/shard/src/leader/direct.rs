//! Reads and locks without a task, for a transaction on the leader's own node and for a message that has just come.
//! Each does what its request would do, or returns `None` if that would wait or fail.

use super::locks::EntryState;
use super::rows::Version;
use super::{Leader, State};
use crate::key::{BATCH_BYTES, Grant, Key, TxnId};
use crate::message::{Answer, Found, HeldLock, Lock, ReadTime, Reply, ShardRequest};
use orrery_base::codec::Bytes;
use orrery_base::kv::{Lookup, ReadMode, Transaction};
use orrery_base::{Timestamp, TreeId};

/// A longer batch gets a task, so that it does not hold up the messages behind it.
const REQUEST_COUNT_MAX: usize = 16;

impl State {
    /// SHARD2, SHARD3, SHARD5, SHARD8
    fn admit_directly(&mut self, key: &Key, at: ReadTime) -> Option<()> {
        self.advance_clock(at.snapshot);
        self.check_holds(key).and(self.check_horizon(at.snapshot)).ok()?;
        let is_settled = self.locks.prepared_write(key).is_none_or(|write| write.time > at.limit());
        (at.snapshot <= self.read_lease.end && is_settled && !self.staged.has_tree(key.tree)).then_some(())
    }
}

impl Leader {
    /// After `None`, the request is served in full. It finds the locks that were granted here (SHARD6).
    pub fn try_serve(&self, request: &ShardRequest) -> Option<Reply> {
        let ShardRequest::Many { request: many } = request else { return None };
        if many.requests.len() > REQUEST_COUNT_MAX {
            return None;
        }
        let mut answers = Vec::new();
        let mut bytes = 0;
        for request in &many.requests {
            let found = match request {
                _ if bytes >= BATCH_BYTES => break,
                ShardRequest::Get { request } => self.try_get(&request.key, request.at)?,
                ShardRequest::Lock { request } => self.try_lock_and_get(request)?,
                _ => return None,
            };
            bytes += found.byte_count();
            answers.push(Some(found));
        }
        Some(answers.into_reply())
    }

    pub fn try_get(&self, key: &Key, at: ReadTime) -> Option<Found> {
        let txn = self.state.with(|state| {
            state.admit_directly(key, at)?;
            state.meter.record(key.route, &key.bytes);
            self.begin().ok()
        })?;
        let mut found = None;
        let mut take = |bytes: &[u8]| {
            let copy = |version: super::rows::VersionRef<'_>| Found {
                value: version.value.map(Bytes::from),
                time: version.time,
                ..Found::default()
            };
            found = Version::peek(bytes).map(copy);
        };
        match txn.get(TreeId(key.tree), &key.bytes, ReadMode::Snapshot, &mut take).ok()? {
            Lookup::Found { .. } => found.filter(|found| found.time <= at.limit()),
            Lookup::Absent { .. } => Some(Found::default()),
            Lookup::Missing(_) => None,
        }
    }

    fn try_lock_and_get(&self, lock: &Lock) -> Option<Found> {
        let grant = Grant { request: lock.request, mode: lock.mode, token: self.router.unique_number() };
        let clock = self.try_lock(lock.txn, &lock.key, grant, lock.snapshot)?;
        let found = self.try_get(&lock.key, ReadTime::current(lock.snapshot))?;
        Some(Found { lock: Some(HeldLock { token: grant.token, clock }), ..found })
    }

    /// Returns [`HeldLock::clock`].
    pub fn try_lock(&self, txn: TxnId, key: &Key, grant: Grant, snapshot: Timestamp) -> Option<Timestamp> {
        self.state.with(|state| {
            state.admit_directly(key, ReadTime::current(snapshot))?;
            // A repeated request has a place in the queue already.
            if state.is_frozen || state.locks.entry(txn, key, grant.request).is_some() {
                return None;
            }
            if state.locks.enqueue(txn, key, grant) == EntryState::Granted {
                return Some(state.clock);
            }
            state.locks.release(txn, key, Some(grant.request));
            None
        })
    }

    /// Returns whether the lock was released.
    pub fn try_unlock(&self, txn: TxnId, key: &Key, grant: Grant) -> bool {
        self.state.notify(|state| {
            // A request that is still on its way must be followed by its release.
            let is_here = state.locks.entry(txn, key, grant.request).is_some();
            let can_release = is_here && !state.is_frozen && !state.has_ended;
            if can_release {
                state.locks.release(txn, key, Some(grant.request));
            }
            can_release
        })
    }
}
