//! The steps of a transaction with staged writes: stage, prepare, and apply or discard.

use super::{AppliedRow, Phase, StagedLock, StagedRow, StagedTxn, StagedWrite, staged_writes_lost};
use crate::key::{Decision, Item, Key, Keyed, Rollback, StagedItem, TxnId};
use crate::leader::commit::{WRITER_WAIT_TICKS_MAX, concurrent_commit};
use crate::leader::rows::{self, DESCRIPTOR};
use crate::leader::write::{Batch, Permit};
use crate::leader::{Leader, State};
use crate::message::{PrepareStaged, ShardResult, Stage, StagedPrepare, Stop, UnlockStaged, decoded};
use orrery_base::codec::Stored;
use orrery_base::kv::{KeyRange, Transaction};
use orrery_base::sharding::Span;
use orrery_base::{Cx, SqlState, Timestamp, TreeId, probe};
use orrery_store::{Txn, read_rows};
use std::ops::Bound;

/// A key's staged writes are one row, which each read of the key decodes.
const EARLIER_WRITES_BYTES_MAX: usize = 64 << 20;

impl Leader {
    pub(in crate::leader) async fn stage(
        &self,
        cx: &Cx,
        Stage { txn, flush, items }: Stage,
    ) -> ShardResult<Span> {
        let mut permit = self.permit_to_stage(txn).await?;
        let span = self.state.with(|state| state.descriptor.span.clone());
        let record = self.state.with(|state| {
            state.check_items(&items).and(state.check_horizon(txn.start))?;
            let record = state.staged.get(txn).cloned().unwrap_or_else(|| StagedTxn::new(txn));
            let is_open = matches!(record.phase, Phase::Open {}) && !state.staged.preparing.contains(&txn);
            ShardResult::Ok(is_open.then_some(record))
        })?;
        // The coordinator prepares only after all its flushes, so this one is a repetition (SHARD6).
        let Some(mut record) = record else { return Ok(span) };
        probe!(cx.hooks(), "shards: writes are staged");
        let batch = permit.batch()?;
        let mut new_items = Vec::new();
        for item in items {
            let tree = self.staged_tree(&mut record, item.key.tree);
            let earlier: Option<StagedRow> = rows::read(cx, &batch.txn, tree, &item.key.bytes).await?;
            if earlier.as_ref().is_none_or(|row| row.flush < flush) {
                let row = merged(earlier, &item, flush).to_bytes();
                if row.len() > item.byte_count() + EARLIER_WRITES_BYTES_MAX {
                    let message =
                        "the transaction has written too many versions of one row of a sharded table";
                    return Err(Stop::fail(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
                }
                batch.txn.put(tree, &item.key.bytes, &row)?;
                new_items.push(item);
            }
        }
        self.state.with(|state| {
            new_items
                .iter()
                .try_for_each(|item| self.check_locks_are_held(state, txn, &item.key, &item.grants()))
        })?;
        record.item_count += new_items.len() as u64;
        batch.txn.put(DESCRIPTOR, &record.key(), &record.to_bytes())?;
        let adopt = |state: &mut State| {
            state.staged.insert(record);
            for item in &new_items {
                state.meter.record(item.key.route, &item.key.bytes);
                state.locks.forget_staged(txn, &item.key, &item.grants());
            }
        };
        permit.commit(cx, batch, adopt).await.map(|()| span)
    }

    /// Waits until no copy of a transfer is under way (SHARD9). None begins while the permit exists.
    async fn permit_to_stage(&self, txn: TxnId) -> ShardResult<Permit<'_>> {
        loop {
            self.until(|state| Ok(state.changes.is_none().then_some(()))).await?;
            let permit = self.permit(Some(txn)).await?;
            // An empty record holds a transfer off until the real one is logged, or the transaction is found gone.
            let is_claimed = self.state.with(|state| {
                if state.changes.is_none() && !state.staged.has(txn) {
                    state.staged.insert(StagedTxn::new(txn));
                }
                state.changes.is_none()
            });
            if is_claimed {
                return Ok(permit);
            }
        }
    }

    fn staged_tree(&self, record: &mut StagedTxn, user_tree: u32) -> TreeId {
        let draw = || loop {
            if let Some(number) = self.state.with(|state| state.staged.new_tree(self.router.unique_number()))
            {
                break number;
            }
        };
        TreeId(*record.trees.entry(user_tree).or_insert_with(draw))
    }

    /// Puts the staged locks on a key into the lock table, so that a request waits for them.
    pub(in crate::leader) async fn restore_staged_locks(&self, cx: &Cx, key: &Key) -> ShardResult<()> {
        let (txn, trees) = self.state.with(|state| {
            let trees =
                state.staged.records().filter_map(|record| Some((record.txn, record.tree_for(key.tree)?)));
            ShardResult::Ok((self.begin()?, Vec::from_iter(trees)))
        })?;
        for (holder, tree) in trees {
            let row: Option<StagedRow> = rows::read(cx, &txn, tree, &key.bytes).await?;
            let Some(row) = row else { continue };
            self.state.with(|state| {
                let record =
                    state.staged.get(holder).filter(|record| record.tree_for(key.tree) == Some(tree));
                if let Some(mode) = record.and_then(|record| record.lock_of(&row)) {
                    probe!(cx.hooks(), "shards: a request finds a staged lock");
                    state.locks.restore_staged(holder, key, mode);
                }
            });
        }
        Ok(())
    }

    pub(in crate::leader) async fn unlock_staged(
        &self,
        cx: &Cx,
        UnlockStaged { txn, rollback }: UnlockStaged,
    ) -> ShardResult<()> {
        // The permit keeps the transaction's flushes and its prepare away.
        let mut permit = self.permit(Some(txn)).await?;
        let record = self.state.with(|state| state.staged.get(txn).cloned());
        let Some(mut record) = record.filter(|record| record.least_commit_time().is_none()) else {
            return Ok(());
        };
        probe!(cx.hooks(), "shards: staged locks are rolled back");
        let is_implied = |earlier: &Rollback| rollback.undoes(earlier.from_mark, earlier.through_flush);
        record.unlocks.retain(|earlier| !is_implied(earlier));
        record.unlocks.push(rollback);
        commit_record(cx, &mut permit, None, record.clone()).await?;
        // The locks that others have asked for are in the lock table too.
        let snapshot = self.begin()?;
        for key in self.state.with(|state| state.locks.restored_keys(txn)) {
            let Some(tree) = record.tree_for(key.tree) else { continue };
            let row: Option<StagedRow> = rows::read(cx, &snapshot, tree, &key.bytes).await?;
            let mode = row.and_then(|row| record.lock_of(&row));
            self.state.notify(|state| state.locks.reduce_staged(txn, &key, mode));
        }
        Ok(())
    }

    /// Waits for the end of the transactions that prepare or apply a staged write of one of the items' keys.
    pub(in crate::leader) async fn wait_for_staged_writers(
        &self,
        cx: &Cx,
        txn: TxnId,
        items: &[Item],
    ) -> ShardResult<()> {
        let keys = Vec::from_iter(items.iter().filter(|item| item.write.is_some()).map(|item| &item.key));
        for rival in self.state.with(|state| state.staged.rivals_of(txn)) {
            let snapshot = self.begin()?;
            for key in &keys {
                if has_write(cx, &snapshot, &rival, key.tree, &key.bytes).await? {
                    self.wait_for_end_of(rival.txn).await?;
                    break;
                }
            }
        }
        Ok(())
    }

    async fn wait_for_end_of(&self, rival: TxnId) -> ShardResult<()> {
        let last_tick = self.router.ticks() + WRITER_WAIT_TICKS_MAX;
        self.until(|state| match state.staged.get(rival).map(|record| &record.phase) {
            None => Ok(Some(())),
            // A transaction that is applied waits for nobody, however long it takes.
            Some(Phase::Open {} | Phase::Prepared { .. }) if self.router.ticks() > last_tick => {
                Err(concurrent_commit())
            }
            Some(_) => Ok(None),
        })
        .await
    }

    pub(in crate::leader) async fn prepare_staged(
        &self,
        cx: &Cx,
        request: PrepareStaged,
    ) -> ShardResult<StagedPrepare> {
        let PrepareStaged { txn, primary, rollbacks } = request;
        loop {
            Box::pin(self.wait_for_earlier_writers(cx, txn)).await?;
            self.replenish_clock(cx).await?;
            let mut permit = self.permit(Some(txn)).await?;
            let record = self.state.with(|state| {
                state.check_horizon(txn.start)?;
                let mut record = state.staged.get(txn).ok_or_else(staged_writes_lost)?.clone();
                if record.least_commit_time().is_none() {
                    if !state.has_time_left() || !state.staged.preparing.contains(&txn) {
                        return Ok(None);
                    }
                    // The time is drawn and readers wait in one step (SHARD2).
                    permit.ends_leader = true;
                    state.clock = state.clock.next();
                    record.phase = Phase::Prepared { primary: primary.clone(), time: state.clock };
                    record.rollbacks.clone_from(&rollbacks);
                    state.staged.insert(record.clone());
                }
                ShardResult::Ok(Some(record))
            })?;
            let Some(record) = record else { continue };
            let min_commit_time = record.least_commit_time().expect("the transaction is prepared");
            let prepared = StagedPrepare { min_commit_time, item_count: record.item_count };
            return commit_record(cx, &mut permit, None, record).await.map(|()| prepared);
        }
    }

    /// Keeps other writers of the transaction's keys from preparing, and waits for those that have.
    async fn wait_for_earlier_writers(&self, cx: &Cx, txn: TxnId) -> ShardResult<()> {
        let earlier = self.state.with(|state| {
            let record = state.staged.get(txn).ok_or_else(staged_writes_lost)?.clone();
            if record.least_commit_time().is_some() {
                return Ok(None);
            }
            state.staged.preparing.insert(txn);
            state.staged.epoch += 1;
            let writes =
                state.locks.prepared_writes().filter(|(key, _)| record.trees.contains_key(&key.tree));
            let keys = Vec::from_iter(writes.map(|(key, _)| key.clone()));
            ShardResult::Ok(Some((record, keys, state.staged.rivals_of(txn))))
        })?;
        let Some((record, prepared_keys, rivals)) = earlier else { return Ok(()) };
        let last_tick = self.router.ticks() + WRITER_WAIT_TICKS_MAX;
        for key in prepared_keys {
            if has_write(cx, &*self.begin()?, &record, key.tree, &key.bytes).await? {
                let is_free = |state: &mut State| match state.locks.prepared_write(&key) {
                    Some(_) if self.router.ticks() > last_tick => Err(concurrent_commit()),
                    write => Ok(write.is_none().then_some(())),
                };
                self.until(is_free).await?;
            }
        }
        for rival in rivals {
            if self.write_same_key(cx, &record, &rival).await? {
                self.wait_for_end_of(rival.txn).await?;
            }
        }
        Ok(())
    }

    async fn write_same_key(&self, cx: &Cx, one: &StagedTxn, other: &StagedTxn) -> ShardResult<bool> {
        let (smaller, larger) = if one.item_count <= other.item_count { (one, other) } else { (other, one) };
        let snapshot = self.begin()?;
        for (user_tree, tree) in
            smaller.trees.iter().filter(|(user_tree, _)| larger.trees.contains_key(user_tree))
        {
            let mut unread = KeyRange::all();
            while let rows = read_rows(cx, &snapshot, TreeId(*tree), &mut unread).await?
                && !rows.is_empty()
            {
                for (key, value) in rows {
                    cx.charge(256).await?;
                    let is_written = !decoded::<StagedRow>(&value)?.writes.is_empty();
                    if is_written && has_write(cx, &snapshot, larger, *user_tree, &key).await? {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Applies or discards a transaction's staged writes, and removes its record.
    pub(in crate::leader) async fn resolve_staged(
        &self,
        cx: &Cx,
        txn: TxnId,
        decision: Decision,
    ) -> ShardResult<()> {
        loop {
            let mut permit = self.permit(Some(txn)).await?;
            let Some(mut record) = self.state.with(|state| state.staged.get(txn).cloned()) else {
                return Ok(());
            };
            match (&record.phase, decision) {
                (Phase::Prepared { .. }, Decision::Commit { time }) => {
                    // Readers go on as soon as this is logged.
                    record.phase = Phase::Committed { time, applied: None };
                    commit_record(cx, &mut permit, None, record).await?;
                }
                (Phase::Committed { time, applied }, _) => {
                    let time = *time;
                    let mut batch = permit.batch()?;
                    let Some(last) = apply_some(cx, &mut batch, &record, applied.as_ref(), time).await?
                    else {
                        probe!(cx.hooks(), "shards: staged writes are applied");
                        return discard(cx, &mut permit, &record).await;
                    };
                    record.phase = Phase::Committed { time, applied: Some(last) };
                    commit_record(cx, &mut permit, Some(batch), record).await?;
                }
                // An open record of a committed transaction comes from a late repetition of a flush.
                _ => return discard(cx, &mut permit, &record).await,
            }
        }
    }

    /// Discards the staged writes of a transaction that is gone, unless it is prepared.
    pub(in crate::leader) async fn discard_unprepared(&self, cx: &Cx, txn: TxnId) -> ShardResult<()> {
        let mut permit = self.permit(Some(txn)).await?;
        match self.state.with(|state| state.staged.get(txn).cloned()) {
            Some(record) if record.least_commit_time().is_none() => discard(cx, &mut permit, &record).await,
            _ => Ok(()),
        }
    }
}

/// Adds an item to what earlier flushes have staged of its key.
fn merged(earlier: Option<StagedRow>, item: &StagedItem, flush: u32) -> StagedRow {
    let empty = StagedRow {
        route: item.key.route,
        ordinal: item.ordinal,
        flush,
        locks: Vec::new(),
        writes: Vec::new(),
    };
    let mut row = StagedRow { flush, ..earlier.unwrap_or(empty) };
    row.locks.extend(item.locks.iter().map(|lock| StagedLock {
        flush,
        mark: lock.mark,
        mode: lock.grant.mode,
    }));
    row.writes.extend(item.writes.iter().map(|write| StagedWrite {
        flush,
        mark: write.mark,
        value: write.value.clone(),
    }));
    row
}

/// Whether a transaction has staged a write of a key, even one that it has rolled back.
async fn has_write(
    cx: &Cx,
    snapshot: &Txn,
    record: &StagedTxn,
    user_tree: u32,
    key: &[u8],
) -> ShardResult<bool> {
    let Some(tree) = record.tree_for(user_tree) else { return Ok(false) };
    let row: Option<StagedRow> = rows::read(cx, snapshot, tree, key).await?;
    Ok(row.is_some_and(|row| !row.writes.is_empty()))
}

/// Applies the next staged rows, and returns the last of them. Returns `None` if none is left.
async fn apply_some(
    cx: &Cx,
    batch: &mut Batch,
    record: &StagedTxn,
    applied: Option<&AppliedRow>,
    time: Timestamp,
) -> ShardResult<Option<AppliedRow>> {
    for (&user_tree, &tree) in record.trees.range(applied.map_or(0, |applied| applied.tree)..) {
        let applied_key =
            applied.filter(|applied| applied.tree == user_tree).map(|applied| applied.key.to_vec());
        let mut unread =
            KeyRange { start: applied_key.map_or(Bound::Unbounded, Bound::Excluded), end: Bound::Unbounded };
        let mut last = None;
        for (key, value) in read_rows(cx, &batch.txn, TreeId(tree), &mut unread).await? {
            cx.charge(256 + value.len()).await?;
            let row: StagedRow = decoded(&value)?;
            let key = Key { tree: user_tree, bytes: key.into(), route: row.route };
            let item = Item { ordinal: row.ordinal, key, write: record.write_of(row), grants: Vec::new() };
            batch.apply(cx, record.txn, &item, time).await?;
            last = Some(AppliedRow { tree: user_tree, key: item.key.bytes });
        }
        if last.is_some() {
            return Ok(last);
        }
    }
    Ok(None)
}

/// Logs a record, with the other writes of a batch.
async fn commit_record(
    cx: &Cx,
    permit: &mut Permit<'_>,
    batch: Option<Batch>,
    record: StagedTxn,
) -> ShardResult<()> {
    let batch = batch.map_or_else(|| permit.batch(), Ok)?;
    batch.txn.put(DESCRIPTOR, &record.key(), &record.to_bytes())?;
    permit.commit(cx, batch, |state| state.staged.insert(record)).await
}

/// Drops a transaction's staged rows and its record, and releases its locks.
async fn discard(cx: &Cx, permit: &mut Permit<'_>, record: &StagedTxn) -> ShardResult<()> {
    let batch = permit.batch()?;
    record.trees.values().try_for_each(|tree| batch.txn.drop_tree(TreeId(*tree)))?;
    batch.txn.delete(DESCRIPTOR, &record.key())?;
    let forget = |state: &mut State| {
        state.staged.remove(record.txn);
        state.locks.release_all(record.txn);
    };
    permit.commit(cx, batch, forget).await
}
