//! Reads a sharded tree in *parts*, one for each shard that it had at a snapshot. Any node can read any part, also after later splits.

use super::{MAP_KEY, MappedShard, SHARD_MAP};
use crate::{Store, Txn};
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::sharding::{ShardedTree, Span};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, Timestamp};

/// For how long the shards keep a snapshot after the read of one of its parts has begun.
const HOLD_MICROS: Micros = 30 * 60 * 1_000_000;
/// Beyond so many held snapshots, the oldest ones share a hold.
const HOLD_COUNT_MAX: usize = 256;

impl Txn {
    /// The parts of a tree at the transaction's snapshot, in order. Errors: XX001.
    pub async fn parts_of(&self, cx: &Cx, tree: &ShardedTree) -> Result<Vec<MappedShard>> {
        let Some(map) = kv::value_of(cx, self, SHARD_MAP, MAP_KEY, ReadMode::Snapshot).await? else {
            return Ok(Vec::new());
        };
        let whole = tree.scheme.span(&KeyRange::all());
        let clip = |shard: MappedShard| Some(MappedShard { span: shard.span.intersection(&whole)?, ..shard });
        Ok(self.store.shards()?.decode_map(&map)?.shards.into_iter().filter_map(clip).collect())
    }

    /// Makes the scans of sharded trees give only the rows of one part, and keeps the snapshot for the other parts.
    pub fn confine_to_part(&self, span: Span, now: Micros) -> Result<()> {
        self.sharded_part()?.confine_scans(span);
        let mut held = lock(&self.store.sharding.held_snapshots);
        held.insert(self.snapshot_timestamp(), now + HOLD_MICROS);
        if held.len() > HOLD_COUNT_MAX
            && let Some((oldest, until)) = held.pop_first()
            && let Some((_, next_until)) = held.pop_first()
        {
            held.insert(oldest, until.max(next_until));
        }
        Ok(())
    }
}

impl Store {
    /// The earliest snapshot whose parts may still be read. An erasure ends all that were taken before it.
    pub fn oldest_held_snapshot(&self, now: Micros) -> Option<Timestamp> {
        let erased = self.scrub.erased.newest();
        let mut held = lock(&self.sharding.held_snapshots);
        held.retain(|snapshot, until| *until > now && *snapshot >= erased);
        held.keys().next().copied()
    }
}
