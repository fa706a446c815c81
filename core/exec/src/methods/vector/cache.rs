//! Decoded parts of vector indexes, the least recently used evicted first.
//!
//! A part is found by a hash of its bytes, which the reader has from its own snapshot. So nothing is ever invalidated, and rollbacks, AS OF
//! and replication need no care.

use orrery_base::TreeId;
use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The index, the kind of part, and its id.
pub(super) type Slot = (TreeId, u8, u32);
pub(super) type Part = Arc<dyn Any + Send + Sync>;

/// The one that searches read, and the one that maintenance is about to commit.
const VERSION_COUNT: usize = 2;

#[derive(Default)]
pub(super) struct Cache {
    parts: BTreeMap<(Slot, u64), Cached>,
    byte_count: usize,
    clock: u64,
}

struct Cached {
    part: Part,
    byte_count: usize,
    used: u64,
}

impl Cache {
    pub(super) fn get(&mut self, slot: Slot, hash: u64) -> Option<Part> {
        let cached = self.parts.get_mut(&(slot, hash))?;
        self.clock += 1;
        cached.used = self.clock;
        Some(cached.part.clone())
    }

    pub(super) fn put(
        &mut self,
        slot: Slot,
        hash: u64,
        part: Part,
        byte_count: usize,
        byte_count_max: usize,
    ) {
        if byte_count > byte_count_max || self.parts.contains_key(&(slot, hash)) {
            return;
        }
        let versions = self.parts.range((slot, 0)..=(slot, u64::MAX));
        if let Some((&oldest, _)) =
            versions.clone().min_by_key(|it| it.1.used).filter(|_| versions.count() >= VERSION_COUNT)
        {
            self.remove(oldest);
        }
        if self.byte_count + byte_count > byte_count_max {
            // Some more than needed, since it takes a sort.
            self.shrink_to((byte_count_max - byte_count) / 8 * 7);
        }
        self.clock += 1;
        self.byte_count += byte_count;
        self.parts.insert((slot, hash), Cached { part, byte_count, used: self.clock });
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(TreeId) -> bool) {
        self.parts.retain(|key, _| keeps(key.0.0));
        self.byte_count = self.parts.values().map(|it| it.byte_count).sum();
    }

    pub(super) fn bytes_of(&self, tree: TreeId) -> usize {
        self.parts.iter().filter(|it| it.0.0.0 == tree).map(|it| it.1.byte_count).sum()
    }

    fn shrink_to(&mut self, byte_count: usize) {
        let mut by_use: BTreeMap<_, _> = self.parts.iter().map(|(key, it)| (it.used, *key)).collect();
        while self.byte_count > byte_count
            && let Some((_, key)) = by_use.pop_first()
        {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: (Slot, u64)) {
        self.byte_count -= self.parts.remove(&key).map_or(0, |it| it.byte_count);
    }
}
