//! Builds a leader's memory from the shard's store.

use super::rows::{self, DESCRIPTOR, DESCRIPTOR_KEY, Descriptor, INTENTS, Intent, PARKED_LOCKS, ParkedLock};
use super::staged::StagedTxns;
use super::{Leader, State, read_lease};
use crate::message::{ShardResult, Stop, decoded};
use crate::router::Router;
use crate::wait::Monitor;
use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, injected_bug, probe};
use orrery_store::{AsyncMutex, Store, Txn};
use std::sync::Arc;

impl Leader {
    /// No write of an earlier leader on this node may be under way. `last_term` is that leader's.
    pub async fn load(
        cx: &Cx,
        router: Arc<Router>,
        shard: u64,
        store: Arc<Store>,
        last_term: u64,
    ) -> ShardResult<Arc<Leader>> {
        let member = store.member().ok_or(Stop::Retry)?;
        let mut leader = Leader {
            term: member.leading_term().ok_or(Stop::Retry)?,
            router,
            shard,
            store,
            member,
            state: Monitor::default(),
            has_ended: Monitor::default(),
            maintenance: AsyncMutex::default(),
        };
        let txn = leader.begin()?;
        let mut state = State::default();
        if !injected_bug!(cx.hooks(), ShardForgetsClock) {
            state.clock = leader.router.closed_time(cx).await?.time;
            if leader.term != last_term && !injected_bug!(cx.hooks(), ShardIgnoresReadLease) {
                state.clock = read_lease::outlast_earlier(cx, &leader.router, &txn, state.clock).await?;
            }
        }
        state.descriptor = leader.load_descriptor(cx, &txn).await?;
        state.staged = StagedTxns::load(cx, &txn).await?;
        // Rows outside the span are left from a split, and their new shard has a copy.
        let span = &state.descriptor.span;
        for (_, value) in kv::rows_of(cx, &*txn, INTENTS, KeyRange::all(), ReadMode::Snapshot).await? {
            let intent: Intent = decoded(&value)?;
            if intent.item.key.is_in(span) {
                probe!(cx.hooks(), "shards: a leader finds a prepared transaction");
                state.locks.add_intent(intent);
            }
        }
        for (key, value) in kv::rows_of(cx, &*txn, PARKED_LOCKS, KeyRange::all(), ReadMode::Snapshot).await? {
            let parked: ParkedLock = decoded(&value)?;
            if parked.key.is_in(span) {
                probe!(cx.hooks(), "shards: a leader takes over a lock");
                state.locks.enqueue(parked.txn, &parked.key, parked.grant);
                txn.delete(PARKED_LOCKS, &key)?;
            }
        }
        txn.commit(cx).await?;
        leader.state = Monitor::new(state);
        Ok(Arc::new(leader))
    }

    /// The first leader of a shard that replaces a lost one takes its span from the map.
    async fn load_descriptor(&self, cx: &Cx, txn: &Txn) -> ShardResult<Descriptor> {
        let stored: Descriptor = rows::read(cx, txn, DESCRIPTOR, DESCRIPTOR_KEY).await?.unwrap_or_default();
        let map = self.router.map();
        let Some(recovery) = map.extension.recoveries.get(&self.shard) else { return Ok(stored) };
        probe!(cx.hooks(), "shards: a lost shard is founded anew");
        let mut descriptor = Descriptor { horizon: stored.horizon.max(recovery.horizon), ..stored };
        if descriptor.transfer < recovery.last_transfer {
            descriptor.has_foreign_rows |=
                !recovery.span.covers(&descriptor.span) && !descriptor.span.is_empty();
            descriptor.span = recovery.span.clone();
            descriptor.transfer = recovery.last_transfer;
            // A copy of an earlier transfer will never be completed.
            descriptor.incoming.take_if(|incoming| incoming.attempt.transfer <= recovery.last_transfer);
        }
        txn.put(DESCRIPTOR, DESCRIPTOR_KEY, &descriptor.to_bytes())?;
        Ok(descriptor)
    }
}
