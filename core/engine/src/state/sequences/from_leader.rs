//! Sequence values for the transactions that write sharded tables on a follower.
//!
//! A follower takes as many values ahead as the sequence's `CACHE` allows, so the values of a sequence with
//! `CACHE 1` grow in the order of their use on all nodes. It has one request for a sequence under way at a time, and
//! the next one asks for all who have come meanwhile.

use super::{Block, reserve};
use crate::state::database::DatabaseState;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result};
use orrery_expr::functions::SequenceRange;
use orrery_store::AsyncMutex;
use orrery_types::catalog::{Sequence, codec};
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// How many hidden row ids are taken ahead.
const ROW_ID_COUNT: u32 = 1024;
/// A request asks for at most so many values beyond those of its sender.
const EXTRA_COUNT_MAX: u32 = 1 << 20;

#[derive(Default)]
pub(super) struct Requests {
    turn: AsyncMutex,
    /// Those who wait for the turn, in order.
    waiting: Mutex<Vec<Weak<Waiter>>>,
}

struct Waiter {
    count: u32,
    /// Another's request has brought these values.
    served: OnceLock<SequenceRange>,
}

/// [`reserve`] on a follower.
pub(crate) async fn reserve_at_leader(
    db: &DatabaseState,
    cx: &Cx,
    sequence: &Sequence,
    count: u32,
) -> Result<Vec<SequenceRange>> {
    let take_cached =
        || db.sequences.take(sequence, count, |block| block.left >= count && block.is_from_leader);
    if let Some(run) = take_cached() {
        return Ok(vec![run]);
    }
    let requests = lock(&db.sequences.0).requests.entry(sequence.value_id).or_default().clone();
    let own = Arc::new(Waiter { count, served: OnceLock::new() });
    lock(&requests.waiting).push(Arc::downgrade(&own));
    let _turn = requests.turn.enter().await;
    if let Some(run) = own.served.get().copied().or_else(take_cached) {
        lock(&requests.waiting).retain(|waiter| waiter.as_ptr() != Arc::as_ptr(&own));
        return Ok(vec![run]);
    }
    let mut others = Vec::from_iter(lock(&requests.waiting).drain(..).filter_map(|waiter| waiter.upgrade()));
    others.retain(|other| !Arc::ptr_eq(other, &own));
    let cache = if sequence.name.is_none() {
        ROW_ID_COUNT
    } else {
        u32::try_from(sequence.declared_cache).unwrap_or(u32::MAX)
    };
    let wanted = others.iter().fold(count, |sum, other| sum.saturating_add(other.count)).max(cache);
    let extra_count = EXTRA_COUNT_MAX.min(wanted - count);
    let discard_count = lock(&db.sequences.0).discard_count;
    let (runs, mut extra) = ask(db, cx, sequence, count, extra_count).await?;
    // Those for whom too few values have come ask again when they have the turn.
    for other in others {
        if let Some(run) = extra
            .as_mut()
            .filter(|block| block.left >= other.count)
            .map(|block| block.take(sequence, other.count))
        {
            other.served.get_or_init(|| run);
        }
    }
    let mut state = lock(&db.sequences.0);
    if cache > 1 && state.discard_count == discard_count && db.store.is_following() {
        state.from_leader.extend(extra.map(|block| (sequence.value_id, block)));
    }
    Ok(runs)
}

/// Returns `count` values, and a block of up to `extra_count` later ones.
async fn ask(
    db: &DatabaseState,
    cx: &Cx,
    sequence: &Sequence,
    count: u32,
    extra_count: u32,
) -> Result<(Vec<SequenceRange>, Option<Block>)> {
    let mut request = (codec::encode_sequence(sequence), count).to_bytes();
    // A leader of release 0.1.0 knows no extra values.
    if extra_count > 0 && db.store.has_upgraded_shards() {
        extra_count.put(&mut request);
    }
    let answer = db.store.shards()?.next_values(cx, request.into()).await?;
    let mut rest = &answer[..];
    let runs = Vec::<SequenceRange>::take(&mut rest).ok_or_else(malformed)?;
    let block =
        |(next, left)| Block { next, left, last: None, end: next, in_progress: None, is_from_leader: true };
    Ok((runs, SequenceRange::take(&mut rest).map(block)))
}

/// The leader's side of a request.
pub(crate) async fn reserve_for_follower(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    mut request: &[u8],
) -> Result<Bytes> {
    let (sequence, count) = <(Vec<u8>, u32)>::take(&mut request).ok_or_else(malformed)?;
    let extra_count = u32::take(&mut request).unwrap_or(0);
    let sequence = codec::decode_sequence(&sequence)?;
    let sequence = Sequence { cache: sequence.cache.max(count.saturating_add(extra_count)), ..sequence };
    let mut answer = reserve(db, cx, &sequence, count).await?.to_bytes();
    // The extra values are only those that are reserved anyway, so they never make a sequence run out.
    if let Some(extra) =
        (extra_count > 0).then(|| db.sequences.take(&sequence, extra_count, |_| true)).flatten()
    {
        extra.put(&mut answer);
    }
    Ok(answer.into())
}

fn malformed() -> Error {
    Error::internal("a message about a sequence is malformed")
}
