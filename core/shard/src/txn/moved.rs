//! Moves a transaction from a follower to the metadata leader. It keeps its name, so the shards notice nothing,
//! and go on asking the follower whether it runs.

use super::buffer::{Buffer, KeyLock};
use super::staging::Staging;
use super::{Coordinator, State, Transactions};
use crate::key::{Item, Owner, TxnId};
use crate::message::decoded;
use orrery_base::codec::Stored;
use orrery_base::{Cx, Error, Result, Timestamp, probe, stored};
use orrery_store::sharded::MovedTxn;
use std::sync::Arc;

pub(crate) struct MovedState {
    id: TxnId,
    pub lease: Owner,
    pub epoch: u64,
    /// These have no marks. They are for a leader of release 0.1.0.
    items: Vec<Item>,
    request_count: u64,
    seen: Timestamp,
    /// This follows the other fields, for any later release.
    marked: Option<MarkedState>,
}

stored!(MovedState { id, lease, epoch, items, request_count, seen; marked });

struct MarkedState {
    buffer: Buffer,
    staging: Option<Staging>,
    /// The mark of the next write.
    mark: u32,
}

stored!(MarkedState { buffer, staging, mark });

impl MovedState {
    /// Errors: XX001.
    pub fn decode(mut bytes: &[u8]) -> Result<MovedState> {
        let moved =
            MovedState::take(&mut bytes).ok_or_else(|| Error::corrupt("a moved transaction is damaged"))?;
        let marked = (!bytes.is_empty()).then(|| decoded(bytes)).transpose()?;
        Ok(MovedState { marked, ..moved })
    }

    /// No write or lock has a later mark.
    pub fn mark(&self) -> u32 {
        self.marked.as_ref().map_or(0, |marked| marked.mark)
    }
}

/// Keeps the transaction among the follower's open ones.
struct Guard {
    all: Arc<Transactions>,
    number: u64,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.all.forget(self.number);
    }
}

impl Coordinator {
    pub(super) async fn move_to_leader(&self, cx: &Cx, mark: u32) -> Result<MovedTxn> {
        let (lease, epoch) = self.all.leases.gather(cx, self.number).await?;
        self.give_back_unclaimed(0);
        let State { buffer, staging, request_count, seen, .. } = self.take_state();
        let mut moved =
            MovedState { id: self.id, lease, epoch, items: Vec::new(), request_count, seen, marked: None };
        if self.router.members_are_upgraded() || staging.is_some() {
            moved.marked = Some(MarkedState { buffer, staging, mark });
        } else {
            moved.items = buffer.into_items();
        }
        let mut bytes = moved.to_bytes();
        moved.marked.inspect(|marked| marked.put(&mut bytes));
        Ok(MovedTxn {
            state: bytes.into(),
            guard: Box::new(Guard { all: self.all.clone(), number: self.number }),
        })
    }

    /// `number` is that of the transaction here.
    pub(crate) fn resume(all: &Arc<Transactions>, number: u64, moved: MovedState) -> Arc<Coordinator> {
        probe!(all.router.hooks, "shards: a transaction moves to the leader");
        let mut state = State { request_count: moved.request_count, seen: moved.seen, ..State::default() };
        if let Some(MarkedState { buffer, staging, .. }) = moved.marked {
            state = State { buffer, staging, ..state };
        }
        for Item { key, write, grants, .. } in moved.items {
            grants
                .into_iter()
                .for_each(|grant| state.buffer.add_lock(KeyLock { key: key.clone(), grant }, 0));
            write.into_iter().for_each(|value| state.buffer.add_write(key.clone(), value, 0));
        }
        Coordinator::with_state(all, number, moved.id, state)
    }
}
