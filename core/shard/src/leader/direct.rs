//! Reads and locks for a transaction on the leader's own node, without a message or a task. Each does what its request would do, or returns `None`
//! if that would wait or fail.

use super::locks::EntryState;
use super::rows::Version;
use super::{Leader, State};
use crate::key::{Grant, Key, TxnId};
use crate::message::ReadTime;
use orrery_base::codec::Bytes;
use orrery_base::kv::{Lookup, ReadMode, Transaction};
use orrery_base::{Timestamp, TreeId};

impl State {
    /// SHARD2, SHARD3, SHARD5, SHARD8
    fn admit_directly(&mut self, key: &Key, at: ReadTime) -> Option<()> {
        self.clock = self.clock.max(at.snapshot);
        self.check_holds(&key.position()).and(self.check_horizon(at.snapshot)).ok()?;
        (at.snapshot <= self.confirmed && self.locks.prepared_at(key).is_none_or(|it| it > at.limit()))
            .then_some(())
    }
}

impl Leader {
    pub fn try_get(&self, key: &Key, at: ReadTime) -> Option<(Option<Bytes>, Timestamp)> {
        let txn = self.state.with(|state| {
            state.admit_directly(key, at)?;
            state.meter.record(key.route, &key.bytes.0);
            self.begin().ok()
        })?;
        let mut found = None;
        let mut take = |bytes: &[u8]| {
            found = Version::peek(bytes).map(|(_, time, value)| (value.map(|it| Bytes(it.into())), time))
        };
        match txn.get(TreeId(key.tree), &key.bytes.0, ReadMode::Snapshot, &mut take).ok()? {
            Lookup::Found { .. } => found.filter(|it| it.1 <= at.limit()),
            Lookup::Absent { .. } => Some(Default::default()),
            Lookup::Missing(_) => None,
        }
    }

    /// Returns the time of [`crate::message::Found::grant`].
    pub fn try_lock(&self, txn: TxnId, key: &Key, grant: Grant, snapshot: Timestamp) -> Option<Timestamp> {
        self.state.with(|state| {
            state
                .admit_directly(key, ReadTime { snapshot, is_current: true })
                .filter(|()| !state.is_frozen)?;
            state.locks.enqueue(txn, key, grant);
            if state.locks.entry(txn, key, grant.request)?.state == EntryState::Granted {
                return Some(state.clock);
            }
            state.locks.release(txn, key, Some(grant.request));
            None
        })
    }

    pub fn try_unlock(&self, txn: TxnId, key: &Key, grant: Grant) -> Option<()> {
        self.state.notify(|state| {
            // A request that is still on its way must be followed by its release.
            state.locks.entry(txn, key, grant.request).filter(|_| !state.is_frozen && !state.has_ended)?;
            state.locks.release(txn, key, Some(grant.request));
            Some(())
        })
    }
}
