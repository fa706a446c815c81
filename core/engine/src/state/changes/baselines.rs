//! What a live query compares the next snapshot with: the snapshot of its last result, and the keys that were written since.
//!
//! That needs no change log, so a live query changes no table's definition, and works on a follower. But a snapshot pins memory and pages.
//! So the background task moves an idle query's snapshot forward, and takes that of a query whose client does not read.

use crate::state::database::DatabaseState;
use orrery_base::kv::{self, ReadMode, Transaction};
use orrery_base::task::lock;
use orrery_base::{Result, injected_bug};
use orrery_exec::incremental::{Deltas, Evaluator};
use orrery_store::{KeyWatch, TreeWatch, Txn};
use orrery_types::catalog::Table;
use orrery_types::encode::{self, OldRows};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Poll, Waker};

/// Tables, with watches that are older than the snapshot.
pub(crate) type KeyWatches = Vec<(Arc<Table>, Arc<KeyWatch>)>;

pub(crate) struct Baseline {
    pub(crate) snapshot: Arc<Txn>,
    pub(crate) keys: KeyWatches,
    pub(crate) watch: Arc<TreeWatch>,
    /// It had unread commits at the last round.
    pub(crate) is_lagging: bool,
}

pub(crate) type BaselineSlot = Mutex<Option<Baseline>>;

#[derive(Default)]
pub(crate) struct Baselines(Mutex<(Vec<Weak<BaselineSlot>>, Option<Waker>)>);

impl Baselines {
    pub(crate) fn new_slot(&self) -> Arc<BaselineSlot> {
        let (slot, mut state) = (Arc::default(), lock(&self.0));
        state.0.push(Arc::downgrade(&slot));
        state.1.take().into_iter().for_each(Waker::wake);
        slot
    }

    pub(crate) fn poll_any(&self, waker: &Waker) -> Poll<()> {
        let (slots, waiting) = &mut *lock(&self.0);
        *waiting = slots.is_empty().then(|| waker.clone());
        if slots.is_empty() { Poll::Pending } else { Poll::Ready(()) }
    }

    pub(crate) fn renew(&self, db: &DatabaseState) {
        let Ok(newest) = db.snapshot() else { return };
        newest.set_dormant();
        lock(&self.0).0.retain(|slot| {
            let Some(slot) = slot.upgrade() else { return false };
            lock(&slot).take_if(|it| {
                let is_unchanged = it.watch.written_at()
                    <= it.snapshot.snapshot_timestamp().min(newest.snapshot_timestamp());
                if is_unchanged {
                    it.snapshot = newest.clone();
                }
                std::mem::replace(&mut it.is_lagging, !is_unchanged)
            });
            true
        });
    }
}

impl Baseline {
    /// The rows that differ in a later snapshot. `None`: they are too many. Errors: 72000 after an erasure.
    pub(crate) async fn changes_until(
        &self,
        later: &Txn,
        Evaluator { cx, query, bytes_max, .. }: Evaluator<'_>,
    ) -> Result<Option<Deltas>> {
        let mut deltas = Deltas::default();
        for (table, watch) in &self.keys {
            let Some(keys) = watch.take_until(later.snapshot_timestamp()) else { return Ok(None) };
            let mut codec = None;
            for key in keys {
                let (layout, rows) = codec.get_or_insert_with(|| (encode::layout(table), OldRows::of(table)));
                for (txn, weight) in [(later, 1), (&*self.snapshot, -1)] {
                    match kv::value_of(cx, txn, table.tree, &key, ReadMode::Snapshot).await? {
                        Some(row) => {
                            let row = rows.decode(layout, &row)?;
                            deltas.add(
                                table,
                                query.read_columns(table.id).iter().map(|it| &row[*it]),
                                weight,
                            );
                        }
                        None if injected_bug!(cx.hooks(), LiveQueryMissesDeletes) => break,
                        None => {}
                    }
                }
                cx.charge(256).await?;
                if deltas.byte_count > bytes_max {
                    return Ok(None);
                }
            }
        }
        Ok(Some(deltas))
    }
}
