//! The pool's exceptions to S3-FIFO: pages of [`Tier::Memory`] are pinned, and those of [`Tier::Uncached`] pass through a small ring.

use super::{Pool, Queues, RECENT_COUNT, is_sparse};
use crate::pages::page::{self, PageKind};
use crate::pages::tier::{Residency, Tier, TreeTiers};
use orrery_base::task::lock;
use orrery_base::{PagePtr, TreeId};
use std::collections::{BTreeMap, VecDeque};

/// Pinned pages take at most this part of the budget.
const PINNED_SHARE: u64 = 2;
/// The ring takes at most this part, which holds the read-ahead of a few scans.
const RING_SHARE: u64 = 16;
const RING_BYTES_MAX: u64 = 32 << 20;

/// A page's number and version.
type Id = (u64, u64);

#[derive(Default)]
pub(super) struct Tiers {
    by_tree: TreeTiers,
    /// With their bytes. Their frames count as in the main queue, which drops their ids.
    pub pinned: BTreeMap<Id, u64>,
    pinned_bytes: u64,
    /// Oldest first. They are in the queues too.
    ring: VecDeque<(Id, u64)>,
    ring_bytes: u64,
}

impl Tiers {
    pub fn of(&self, page: &[u8]) -> Tier {
        match self.by_tree.get(&TreeId(page::tree_id(page))) {
            // They are few, and every read needs them.
            Some(Tier::Uncached) if page::kind_byte(page) == PageKind::Inner as u8 => Tier::Cached,
            tier => tier.copied().unwrap_or_default(),
        }
    }

    pub fn unpin(&mut self, id: Id) {
        self.pinned_bytes -= self.pinned.remove(&id).unwrap_or(0);
    }
}

impl Pool {
    /// Applies the tiers to the pages that are in memory too.
    pub fn set_tiers(&self, by_tree: TreeTiers) {
        let queues = &mut *lock(&self.queues);
        let concerns_pool = |it: &(&TreeId, &Tier)| *it.1 != Tier::Object;
        if by_tree.iter().filter(concerns_pool).eq(queues.tiers.by_tree.iter().filter(concerns_pool)) {
            return;
        }
        let ids = queues.ids();
        queues.unpin_above(0);
        queues.tiers = Tiers { by_tree, ..Tiers::default() };
        ids.into_iter().for_each(|id| self.apply_tier(queues, id));
    }

    /// Pins a page if it is in memory, its tier says so and there is room. Returns whether it is pinned.
    pub fn keep(&self, ptr: &PagePtr) -> bool {
        let (queues, id) = (&mut *lock(&self.queues), (ptr.page_no.0, ptr.version));
        self.apply_tier(queues, id);
        queues.tiers.pinned.contains_key(&id)
    }

    pub fn residency(&self) -> BTreeMap<TreeId, Residency> {
        let (queues, mut all) = (lock(&self.queues), BTreeMap::<_, Residency>::new());
        for id in queues.ids() {
            let Some(page) = self.page_of(&queues, id) else { continue };
            let of_tree = all.entry(TreeId(page::tree_id(page))).or_default();
            of_tree.cached_bytes += page.len() as u64;
            of_tree.pinned_bytes += queues.tiers.pinned.get(&id).unwrap_or(&0);
        }
        all
    }

    pub(super) fn apply_tier(&self, queues: &mut Queues, id: Id) {
        let Some(page) = self.page_of(queues, id) else { return };
        let (tier, bytes) = (queues.tiers.of(page), page.len() as u64);
        let has_room = queues.tiers.pinned_bytes + bytes <= self.budget() / PINNED_SHARE;
        match tier {
            // A remote page or a part of a leaf is never freed, so it would stay for ever.
            Tier::Memory if has_room && !is_sparse(id.0) && !queues.tiers.pinned.contains_key(&id) => {
                queues.tiers.pinned.insert(id, bytes);
                queues.tiers.pinned_bytes += bytes;
                self.promote(queues, id, 0);
            }
            Tier::Uncached => self.add_to_ring(queues, id, bytes),
            _ => {}
        }
    }

    fn add_to_ring(&self, queues: &mut Queues, id: Id, bytes: u64) {
        queues.tiers.ring.push_back((id, bytes));
        queues.tiers.ring_bytes += bytes;
        let bytes_max = (self.budget() / RING_SHARE).min(RING_BYTES_MAX);
        while queues.tiers.ring_bytes > bytes_max && queues.tiers.ring.len() > RECENT_COUNT {
            let (oldest, bytes) = queues.tiers.ring.pop_front().expect("longer than that");
            queues.tiers.ring_bytes -= bytes;
            if self.frame_of(oldest).is_some() && !queues.recent.contains(&oldest) {
                self.unlink(queues, oldest.0);
                queues.evicted_count += 1;
            }
        }
    }

    /// The budget comes before pinning (I7): a very long value may need the room. Returns whether there was a page to evict.
    pub(super) fn evict_pinned(&self, queues: &mut Queues) -> bool {
        let Some(&id) = queues.tiers.pinned.keys().find(|it| !queues.recent.contains(it)) else {
            return false;
        };
        self.unlink(queues, id.0);
        queues.evicted_count += 1;
        true
    }
}

impl Queues {
    /// Unpins what a pool of this budget may not pin.
    pub(super) fn unpin_above(&mut self, budget_bytes: u64) {
        while self.tiers.pinned_bytes > budget_bytes / PINNED_SHARE {
            let (id, bytes) = self.tiers.pinned.pop_last().expect("pinned bytes belong to pages");
            self.tiers.pinned_bytes -= bytes;
            self.main.push_back(id);
        }
    }

    /// Those of all frames, and some whose frames are gone.
    fn ids(&self) -> Vec<Id> {
        let mut ids =
            Vec::from_iter(self.small.iter().chain(&self.main).chain(self.tiers.pinned.keys()).copied());
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}
