//! Sequence values. A small separate transaction reserves a block of values, and all sessions take values
//! from it in memory. So a crash or a rollback leaves a gap but never a duplicate, as in PostgreSQL.
//!
//! A sequence's position is stored under a value id. The id belongs to one definition of one sequence and is
//! never reused, even if the creating transaction rolls back. A statement that changes the definition holds
//! locks that keep others from taking values.
//!
//! At most one reservation per sequence is in progress. It is recorded under the row lock of the stored
//! position, and the next session to get that lock commits it again instead of reserving another. So
//! reservations stay in order, and a dropped task loses none.
//!
//! The values of one request are consecutive, unless the sequence reaches its limit or others keep draining it.
//! MySQL's drivers compute the ids of an INSERT from the first.

mod from_leader;
mod held;

pub(crate) use from_leader::{reserve_at_leader, reserve_for_follower};
pub(crate) use held::{HeldValues, Reserved};

use crate::state::database::DatabaseState;
use orrery_base::kv::{self, Isolation, ReadMode, RowLock, Transaction, Wait};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result};
use orrery_expr::functions::SequenceRange;
use orrery_sql::ddl::SEQUENCE_VALUES;
use orrery_store::sharded::{SETVAL_KEY, SHARD_MAP};
use orrery_store::{Txn, TxnOptions};
use orrery_types::catalog::Sequence;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Reserved blocks by value id.
#[derive(Default)]
pub(crate) struct Sequences(Mutex<Blocks>);

#[derive(Default)]
struct Blocks {
    blocks: BTreeMap<u32, Block>,
    /// How often `setval` was called, by value id. A block reserved before a call is discarded.
    setval_counts: BTreeMap<u32, u64>,
    /// On a follower: the values that it has taken ahead from the leader, by value id.
    from_leader: BTreeMap<u32, Block>,
    /// How often those were discarded. A block that was asked for earlier is discarded too.
    discard_count: u64,
    /// On a follower: its requests to the leader, by value id.
    requests: BTreeMap<u32, Arc<from_leader::Requests>>,
    /// See [`Sequences::expire_held_values`].
    expiry_count: u64,
}

/// See [`Sequences::give_back`].
enum Return {
    Accepted,
    /// Another session has taken a later value.
    Overtaken {
        epoch: u64,
    },
    /// The value's block is gone.
    Discarded,
}

impl Blocks {
    /// A number that grows whenever the values that statements hold of a sequence become invalid.
    fn epoch(&self, value_id: u32) -> u64 {
        self.setval_counts.get(&value_id).copied().unwrap_or(0) + self.discard_count + self.expiry_count
    }

    /// A node has blocks of its own only while it leads.
    fn block_mut(&mut self, value_id: u32) -> Option<&mut Block> {
        self.from_leader.get_mut(&value_id).or(self.blocks.get_mut(&value_id))
    }
}

#[derive(Clone, Copy)]
struct Block {
    next: i64,
    left: u32,
    /// What was handed out last, if anything was.
    last: Option<i64>,
    /// The last value of the block, which is also the stored position until another reservation or `setval`.
    end: i64,
    /// A range that is being reserved and continues after this block.
    in_progress: Option<SequenceRange>,
    is_from_leader: bool,
}

struct UnusedBlock {
    value_id: u32,
    /// The position that the sequence has reached: a value, and whether it was used.
    position: (i64, bool),
    /// The last reserved value.
    end: i64,
}

impl Block {
    /// Takes at most `count` values of a block that has some left.
    fn take(&mut self, sequence: &Sequence, count: u32) -> SequenceRange {
        let first = self.next;
        let count = count.min(self.left);
        let last = first + i64::from(count - 1) * sequence.increment;
        self.left -= count;
        self.last = Some(last);
        self.next = last.wrapping_add(sequence.increment);
        (first, count)
    }

    /// The sequence's position, if it has reserved values that are unused.
    fn position(&self) -> Option<(i64, bool)> {
        let is_ahead = self.left > 0 || self.in_progress.is_some();
        is_ahead.then(|| self.last.map_or((self.next, false), |last| (last, true)))
    }

    /// Whether `run` goes on where this block ends.
    fn is_continued_by(&self, run: SequenceRange, sequence: &Sequence) -> bool {
        self.end.checked_add(sequence.increment) == Some(run.0)
    }
}

impl Sequences {
    /// Takes at most `count` consecutive values of what is reserved, if the block suits the caller.
    fn take(&self, sequence: &Sequence, count: u32, suits: impl Fn(&Block) -> bool) -> Option<SequenceRange> {
        let mut state = lock(&self.0);
        let block = state.block_mut(sequence.value_id).filter(|block| block.left > 0 && suits(block))?;
        Some(block.take(sequence, count))
    }

    /// Undoes the taking of a value.
    fn give_back(&self, sequence: &Sequence, value: i64) -> Return {
        let mut state = lock(&self.0);
        let epoch = state.epoch(sequence.value_id);
        let Some(block) = state.block_mut(sequence.value_id) else { return Return::Discarded };
        if block.last != Some(value) || block.next != value.wrapping_add(sequence.increment) {
            return Return::Overtaken { epoch };
        }
        block.next = value;
        block.left += 1;
        block.last = value.checked_sub(sequence.increment);
        Return::Accepted
    }

    /// Makes all held values invalid (SQN3).
    pub(crate) fn expire_held_values(&self) {
        lock(&self.0).expiry_count += 1;
    }

    fn setval_count(&self, value_id: u32) -> u64 {
        lock(&self.0).setval_counts.get(&value_id).copied().unwrap_or(0)
    }

    /// Tells the holder of the sequence's row lock whether it must reserve more, so that `least` values are left.
    fn reservation(&self, value_id: u32, least: u32) -> Reservation {
        match lock(&self.0).blocks.get(&value_id) {
            Some(block) if block.left >= least => Reservation::Available,
            Some(Block { in_progress: Some(run), .. }) => Reservation::InProgress(*run),
            block => Reservation::Needed(block.copied().filter(|it| it.left > 0)),
        }
    }

    /// Records that a range is being reserved.
    fn begin(&self, value_id: u32, run: SequenceRange, end: i64) {
        let empty = Block { next: run.0, left: 0, last: None, end, in_progress: None, is_from_leader: false };
        lock(&self.0).blocks.entry(value_id).or_insert(empty).in_progress = Some(run);
    }

    /// Makes a committed range available, unless another session already did or `setval` was called since
    /// `setval_count`.
    fn reserved(&self, sequence: &Sequence, run: SequenceRange, end: i64, setval_count: u64) {
        let (mut state, value_id) = (lock(&self.0), sequence.value_id);
        if state.setval_counts.get(&value_id).copied().unwrap_or(0) != setval_count {
            return;
        }
        if let Some(block) = state.blocks.get_mut(&value_id).filter(|block| block.in_progress == Some(run)) {
            // Even a block that was empty may have been given values back.
            if block.left == 0 || !block.is_continued_by(run, sequence) {
                (block.next, block.left) = (run.0, 0);
            }
            (block.left, block.end, block.in_progress) = (block.left.saturating_add(run.1), end, None);
        }
    }

    /// Discards a block, because `setval` changes the position.
    fn forget(&self, value_id: u32) {
        let mut state = lock(&self.0);
        state.blocks.remove(&value_id);
        *state.setval_counts.entry(value_id).or_default() += 1;
    }

    /// Discards all blocks, because another cluster node may have moved any sequence.
    pub(crate) fn forget_all(&self) {
        let ids: Vec<u32> = lock(&self.0).blocks.keys().copied().collect();
        ids.into_iter().for_each(|id| self.forget(id));
    }

    /// Discards the values that were taken ahead from the leader, because `setval` was called or this node leads.
    pub(crate) fn forget_from_leader(&self) {
        let mut state = lock(&self.0);
        state.from_leader.clear();
        state.discard_count += 1;
    }

    /// The position of a sequence that has unused reserved values.
    fn position(&self, value_id: u32) -> Option<(i64, bool)> {
        lock(&self.0).blocks.get(&value_id)?.position()
    }

    /// Takes the blocks that have unused values, to return those at a clean close.
    fn take_unused(&self) -> Vec<UnusedBlock> {
        let blocks = std::mem::take(&mut lock(&self.0).blocks);
        let unused = |(value_id, block): (u32, Block)| {
            Some(UnusedBlock { value_id, position: block.position()?, end: block.end })
        };
        blocks.into_iter().filter_map(unused).collect()
    }
}

/// See [`Sequences::reservation`].
enum Reservation {
    /// Another session has reserved values in the meantime.
    Available,
    /// Another session began to reserve this range and did not finish.
    InProgress(SequenceRange),
    /// With the block, if it has values left.
    Needed(Option<Block>),
}

/// The internal sequence that generates value ids. It has the highest id itself.
pub(crate) fn value_ids() -> Sequence {
    Sequence { value_id: u32::MAX, ..Sequence::new(u32::MAX, i64::from(1_u32 << 31), 1, 32) }
}

fn begin(db: &Arc<DatabaseState>) -> Result<Arc<Txn>> {
    let options = TxnOptions { isolation: Isolation::ReadCommitted, read_only: false };
    db.store.begin(options)
}

/// Takes `count` values. Errors: 2200H if the sequence has fewer left.
pub(crate) async fn reserve(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    sequence: &Sequence,
    count: u32,
) -> Result<Vec<SequenceRange>> {
    // Other sessions take values during a reservation, so each attempt asks for more.
    const ATTEMPT_COUNT: u32 = 16;
    for attempt in (1..=ATTEMPT_COUNT).take_while(|_| count > 1) {
        if let Some(run) = db.sequences.take(sequence, count, |block| block.left >= count) {
            return Ok(vec![run]);
        }
        if !reserve_block(db, cx, sequence, count.saturating_mul(attempt), count).await? {
            break;
        }
    }
    let (mut runs, mut missing) = (Vec::new(), count);
    while missing > 0 {
        match db.sequences.take(sequence, missing, |_| true) {
            Some(run) => {
                missing -= run.1;
                runs.push(run);
            }
            None => _ = reserve_block(db, cx, sequence, missing, 1).await?,
        }
    }
    Ok(runs)
}

/// Fills the block durably up to `count` values, unless `least` are left by now. Returns false if the new values would not follow
/// those that are left.
async fn reserve_block(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    sequence: &Sequence,
    count: u32,
    least: u32,
) -> Result<bool> {
    let txn = begin(db)?;
    let key = sequence.value_id.to_be_bytes();
    txn.lock(cx, SEQUENCE_VALUES, &key, RowLock::Update, Wait::Block).await?;
    let setval_count = db.sequences.setval_count(sequence.value_id);
    let end_of = |run: SequenceRange| run.0 + i64::from(run.1 - 1) * sequence.increment;
    let run = match db.sequences.reservation(sequence.value_id, least) {
        Reservation::Available => {
            txn.rollback();
            return Ok(true);
        }
        Reservation::InProgress(run) => run,
        Reservation::Needed(block) => {
            let position = read_position(&txn, cx, sequence.value_id).await?.unwrap_or(sequence.position);
            let run = next_run(sequence, position, count - block.map_or(0, |it| it.left));
            if block.is_some_and(|block| !run.as_ref().is_ok_and(|run| block.is_continued_by(*run, sequence)))
            {
                txn.rollback();
                return Ok(false);
            }
            let run = run?;
            db.sequences.begin(sequence.value_id, run, end_of(run));
            run
        }
    };
    let end = end_of(run);
    txn.put(SEQUENCE_VALUES, &key, &encode((end, true)))?;
    txn.commit(cx).await?;
    db.sequences.reserved(sequence, run, end, setval_count);
    Ok(true)
}

/// Returns the range after `position`: `count` values or the sequence's cache size, whichever is larger, and
/// fewer at its limit. Errors: 2200H.
fn next_run(sequence: &Sequence, position: (i64, bool), count: u32) -> Result<SequenceRange> {
    let first = sequence.after(position).ok_or_else(|| sequence.exhausted())?;
    let available = if sequence.increment < 0 {
        i128::from(first) - i128::from(sequence.min)
    } else {
        i128::from(sequence.max) - i128::from(first)
    };
    let available = available / i128::from(sequence.increment).abs() + 1;
    let block = u32::try_from(available).unwrap_or(u32::MAX).min(count.max(sequence.cache).max(1));
    Ok((first, block))
}

/// Returns the unused values at a clean close, so that the next open continues without a gap.
pub(crate) async fn release_unused(db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
    let unused = db.sequences.take_unused();
    if unused.is_empty() {
        return Ok(());
    }
    let txn = begin(db)?;
    for UnusedBlock { value_id: id, position, end } in unused {
        let key = id.to_be_bytes();
        txn.lock(cx, SEQUENCE_VALUES, &key, RowLock::Update, Wait::Block).await?;
        // A sequence that was dropped has no stored position. One that was advanced while the database closes
        // has a different position, and the values up to it may be in use.
        if read_position(&txn, cx, id).await? == Some((end, true)) {
            txn.put(SEQUENCE_VALUES, &key, &encode(position))?;
        }
    }
    txn.commit(cx).await.map(drop)
}

fn encode((value, is_called): (i64, bool)) -> Vec<u8> {
    let mut bytes = value.to_le_bytes().to_vec();
    bytes.push(u8::from(is_called));
    bytes
}

/// Reads a sequence's position for a read-only transaction. The result is never before a value that was used.
pub(crate) async fn position_of(
    db: &DatabaseState,
    cx: &Cx,
    txn: &Arc<Txn>,
    sequence: &Sequence,
) -> Result<(i64, bool)> {
    if let Some(position) = db.sequences.position(sequence.value_id) {
        return Ok(position);
    }
    Ok(read_position(txn, cx, sequence.value_id).await?.unwrap_or(sequence.position))
}

async fn read_position(txn: &Arc<Txn>, cx: &Cx, value_id: u32) -> Result<Option<(i64, bool)>> {
    let key = value_id.to_be_bytes();
    let Some(bytes) = kv::value_of(cx, &**txn, SEQUENCE_VALUES, &key, ReadMode::Current).await? else {
        return Ok(None);
    };
    let (value, called) = bytes.split_at(bytes.len().min(8));
    let value = <[u8; 8]>::try_from(value).ok().map(i64::from_le_bytes);
    match (value, called) {
        (Some(value), [] | [0]) => Ok(Some((value, false))),
        (Some(value), [1]) => Ok(Some((value, true))),
        _ => Err(Error::corrupt("a sequence's value cannot be read")),
    }
}

/// Runs `setval`: stores a position durably and discards the reserved block.
pub(crate) async fn set_position(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    sequence: &Sequence,
    position: (i64, bool),
) -> Result<()> {
    let txn = begin(db)?;
    let key = sequence.value_id.to_be_bytes();
    txn.lock(cx, SEQUENCE_VALUES, &key, RowLock::Update, Wait::Block).await?;
    txn.put(SEQUENCE_VALUES, &key, &encode(position))?;
    if db.store.is_sharded() {
        // The followers discard what they have taken ahead when they apply this.
        txn.put(SHARD_MAP, SETVAL_KEY, &key)?;
    }
    // This happens under the row lock, so a session that now finds no block waits for the commit.
    db.sequences.forget(sequence.value_id);
    txn.commit(cx).await.map(drop)
}

/// Reads a sequence's latest position in a transaction of its own.
pub(crate) async fn latest_position(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    sequence: &Sequence,
) -> Result<(i64, bool)> {
    if let Some(position) = db.sequences.position(sequence.value_id) {
        return Ok(position);
    }
    let txn = begin(db)?;
    let position = read_position(&txn, cx, sequence.value_id).await?;
    txn.rollback();
    Ok(position.unwrap_or(sequence.position))
}
