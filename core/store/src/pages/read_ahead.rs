//! Read-ahead for scans that miss the pool. The window doubles with each miss, so a scan that ends early has read little in vain.

use super::objects::is_remote;
use super::{PageStore, TreeCursor};
use orrery_base::{Cx, PagePtr, Result, SqlState, probe};
use std::ops::Range;

/// The first and the largest window. A request to object storage takes about as long as a megabyte of it.
const LOCAL_BYTES: Range<u64> = 32 << 10..1 << 20;
const REMOTE_BYTES: Range<u64> = 256 << 10..8 << 20;
/// A window is at most this part of the pool, so that those of several scans fit into its small queue.
const POOL_SHARE: u64 = 64;
/// Column leaves are unpacked in the pool, so they get a smaller part.
const COLUMN_POOL_SHARE: u64 = 4 * POOL_SHARE;

impl PageStore {
    /// Loads a page that a scan needs. If that is its next leaf, those that follow come with it. Errors: as [`PageStore::load`].
    pub(crate) async fn load_for_scan(
        &self,
        cx: &Cx,
        cursor: Option<&mut TreeCursor>,
        missing: PagePtr,
    ) -> Result<()> {
        let leaves = cursor.map_or_else(Vec::new, |it| self.next_window(it, &missing));
        if leaves.len() > 1 {
            probe!(cx.hooks(), "scan: leaves read ahead");
            let loaded = match is_remote(&missing) {
                true => Box::pin(self.load_remote_leaves(cx, &leaves)).await,
                false => Box::pin(self.load_all(cx, &leaves)).await,
            };
            match loaded {
                // The scan may end before it comes to a damaged leaf.
                Err(error) if error.code() != SqlState::DATA_CORRUPTED => return Err(error),
                _ if self.pool.contains(&missing) => return Ok(()),
                _ => {}
            }
        }
        self.load(cx, missing).await
    }

    fn next_window(&self, cursor: &mut TreeCursor, missing: &PagePtr) -> Vec<PagePtr> {
        let Some(miss_count) = cursor.count_miss(missing) else { return Vec::new() };
        let limits = if is_remote(missing) { REMOTE_BYTES } else { LOCAL_BYTES };
        let bytes = limits.start.saturating_mul(2u64.saturating_pow(miss_count)).min(limits.end);
        let share = if missing.unit_count > 1 { COLUMN_POOL_SHARE } else { POOL_SHARE };
        let unit_count_max = bytes.min(self.pool.budget() / share) / self.unit_bytes as u64;
        let (reader, mut unit_count) = (self.reader(), 0);
        let pin = reader.pin();
        let fits = |leaf: &PagePtr| {
            // One request reads all that lies between remote leaves.
            if is_remote(missing) {
                unit_count = leaf.page_no.0.abs_diff(missing.page_no.0);
            }
            unit_count = unit_count.saturating_add(leaf.unit_count.into());
            unit_count <= unit_count_max
        };
        let leaves = std::iter::once(*missing).chain(cursor.later_leaves(&self.pool, &pin)).take_while(fits);
        leaves.filter(|it| self.pool.peek(&pin, it).is_none()).collect()
    }
}
