//! What a write set knows of a load in key order.

use super::{TOMBSTONE, TreeWrites, WriteSet};
use crate::mem::spill::SpilledPiece;
use crate::pages::TreeLayouts;
use orrery_base::TreeId;

impl WriteSet {
    /// Whether a piece may have this key. A sorted load learns by one comparison that none has.
    #[inline]
    pub fn may_be_in_pieces(&self, tree: TreeId, key: &[u8]) -> bool {
        self.spilled_up_to.get(&tree).is_some_and(|greatest| key <= greatest.as_slice())
    }

    pub(super) fn record_spans(&mut self, piece: &SpilledPiece) {
        for (tree, span) in piece.version().trees().filter_map(|it| Some((it, piece.span(it)?))) {
            let greatest = self.spilled_up_to.entry(tree).or_default();
            if *greatest < span.greatest {
                greatest.clone_from(&span.greatest);
            }
        }
    }

    /// Whether spilling now costs nothing later: nearly all that is in memory would become column leaves that overlap no earlier piece.
    pub fn is_mostly_appended(&self, layouts: &TreeLayouts) -> bool {
        let mut appended_bytes = 0;
        for (tree, writes) in &self.trees {
            let Some(layout) = layouts.get(tree) else { continue };
            // `Txn::has_deleted` looks only in memory.
            if writes.entries.iter().any(|it| it.value_len == TOMBSTONE) {
                return false;
            }
            if writes.is_sorted()
                && layout.appends_columns(writes.entries.len(), writes.byte_count())
                && !self.may_be_in_pieces(*tree, writes.key(0))
            {
                appended_bytes += writes.byte_count();
            }
        }
        appended_bytes >= self.byte_count / 8 * 7
    }
}

impl TreeWrites {
    /// Whether each key was written once, in order.
    fn is_sorted(&self) -> bool {
        !self.entries.is_empty() && self.sorted.len() == self.entries.len()
    }
}
