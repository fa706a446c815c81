//! Moves a transaction from a follower to the home's leader. It keeps its name, so the shards notice nothing, and go on asking the follower
//! whether it runs.

use super::{Coordinator, State, Transactions};
use crate::key::{Item, Owner, TxnId};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::task::lock;
use orrery_base::{Cx, Result, Timestamp, probe, stored};
use orrery_store::sharded::MovedTxn;
use std::sync::Arc;

pub(crate) struct MovedState {
    id: TxnId,
    pub lease: Owner,
    pub epoch: u64,
    items: Vec<Item>,
    request_count: u64,
    seen: Timestamp,
}

stored!(MovedState { id, lease, epoch, items, request_count, seen });

/// Keeps the transaction among the follower's open ones.
struct Guard(Arc<Transactions>, u64);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.forget(self.1);
    }
}

impl Coordinator {
    pub(super) async fn move_to_leader(&self, cx: &Cx) -> Result<MovedTxn> {
        let (lease, epoch) = self.all.leases.gather(cx, self.number).await?;
        let mut state =
            std::mem::replace(&mut *lock(&self.state), State { has_ended: true, ..State::default() });
        let moved = MovedState {
            id: self.id,
            lease,
            epoch,
            items: state.take_items(),
            request_count: state.request_count,
            seen: state.seen,
        };
        Ok(MovedTxn {
            state: Bytes(moved.to_bytes().into()),
            guard: Box::new(Guard(self.all.clone(), self.number)),
        })
    }

    /// `number` is that of the transaction here.
    pub(crate) fn resume(all: &Arc<Transactions>, number: u64, moved: MovedState) -> Arc<Coordinator> {
        probe!(all.router.hooks, "shards: a transaction moves to the leader");
        let mut state = State { request_count: moved.request_count, seen: moved.seen, ..State::default() };
        for Item { key, write, grants, .. } in moved.items {
            grants.into_iter().for_each(|it| state.add_lock(key.clone(), it, 0));
            write.into_iter().for_each(|it| state.add_write(key.clone(), it, 0));
        }
        Coordinator::with_state(all, number, moved.id, state)
    }
}
