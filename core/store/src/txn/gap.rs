//! Tracks a scan's progress, and skips long runs of tombstones. When a whole window of newer entries yields
//! no row, the scan records a gap in the memtable, and it jumps over gaps that other scans have recorded
//! (GAP1 in [`crate::mem::gaps`]).

use super::scan::SourcesOf;
use crate::mem::KeyBounds;
use crate::mem::merge::Patches;
use orrery_base::task::lock;
use std::ops::Bound;

/// What a scan gave so far.
#[derive(Default)]
pub(super) struct Progress {
    /// Bytes since the task was last charged.
    pub(super) byte_count: usize,
    row_count: usize,
    /// Rows when the window of newer entries was read.
    window_row_count: usize,
    /// The last key so far of a gap that the scan is in, so that what follows becomes one with it.
    gap_end: Option<Vec<u8>>,
}

impl Progress {
    /// Rows were given.
    pub(super) fn add(&mut self, row_count: usize, byte_count: usize) {
        self.row_count += row_count;
        self.byte_count += byte_count;
    }

    /// Before another window is read: where to go on, when it is known that up to there all rows are deleted.
    pub(super) fn find_gap(&mut self, patches: &Patches, from: &SourcesOf<'_>) -> Option<Vec<u8>> {
        let has_rows = std::mem::replace(&mut self.window_row_count, self.row_count) != self.row_count;
        if has_rows {
            self.gap_end = None;
        }
        let (first, last) = patches.used_up()?;
        let (tree, reverse, memtable) = (patches.tree(), patches.is_reverse(), from.view.active());
        let gap_end = memtable
            .gap_end(tree, last, from.at, reverse)
            .and_then(|end| before_own_rows(patches, from, last, end));
        if gap_end.is_none() && has_rows {
            return None;
        }
        if gap_end.is_none() {
            let begin = self.gap_end.as_deref().unwrap_or(first);
            if is_silent(patches, from, Bound::Included(begin), last) {
                let (first, last) = if reverse { (last, begin) } else { (begin, last) };
                memtable.add_gap(tree, first, last, from.at);
            }
        }
        self.gap_end = Some(gap_end.as_deref().unwrap_or(last).to_vec());
        gap_end
    }
}

/// How far a scan may skip from `after` in a gap that ends at `end`. Rows that its own transaction has put there are not deleted.
fn before_own_rows(patches: &Patches, from: &SourcesOf<'_>, after: &[u8], end: Vec<u8>) -> Option<Vec<u8>> {
    let Some((writes, limit)) = from.own else { return Some(end) };
    let mut writes = lock(writes);
    if writes.has_spilled() {
        return None;
    }
    writes.put_in_order(patches.tree());
    let mut own_row = None;
    let rest = in_key_order(patches, Bound::Excluded(after), Bound::Included(&end));
    writes.gather(patches.tree(), rest, patches.is_reverse(), *limit, &mut |key, value| {
        own_row = value.map(|_| key.to_vec());
        own_row.is_none()
    });
    let Some(own_row) = own_row else { return Some(end) };
    // It goes on after the last deleted key before that row.
    let mut last = None;
    let skipped = in_key_order(patches, Bound::Excluded(after), Bound::Excluded(&own_row));
    from.view.active().gather(patches.tree(), skipped, !patches.is_reverse(), from.at, &mut |key, _| {
        last = Some(key.to_vec());
        false
    });
    last
}

fn in_key_order<'k>(patches: &Patches, begin: Bound<&'k [u8]>, end: Bound<&'k [u8]>) -> KeyBounds<'k> {
    if patches.is_reverse() { (end, begin) } else { (begin, end) }
}

/// Whether the transaction itself wrote nothing there that the scan sees. The ends are in scan direction.
fn is_silent(patches: &Patches, from: &SourcesOf<'_>, begin: Bound<&[u8]>, end: &[u8]) -> bool {
    let Some((writes, limit)) = from.own else { return true };
    let bounds = in_key_order(patches, begin, Bound::Included(end));
    let mut writes = lock(writes);
    writes.put_in_order(patches.tree());
    !writes.has_spilled() && writes.gather(patches.tree(), bounds, false, *limit, &mut |_, _| false)
}
