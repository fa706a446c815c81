//! Hands column leaves to a sink that takes them as they are, with the newer entries that fall among their rows.

use super::{SourcesOf, Step, StoreScan, refill};
use crate::mem::merge::Patches;
use crate::pages::{ColumnRows, Pin};
use orrery_base::kv::{ColumnRun, Flow, RowChange, RowRef, RowSink};
use orrery_base::{Result, injected_bug, probe};
use std::ops::Range;

/// What a row counts towards the budget of a poll.
const ROW_BYTES: usize = 8;

impl StoreScan {
    pub(super) fn push_columns(
        &mut self,
        leaf: ColumnRows<'_>,
        sink: &mut dyn RowSink,
        pin: &Pin<'_>,
    ) -> Result<Step> {
        let (own, view, pages) = (&self.own, &*self.view, &*self.store.pages);
        let sources = SourcesOf { own, view, depth: self.depth, at: self.timestamp, pages, pin };
        let cursor = self.cursor.as_mut().expect("a leaf came from it");
        if let Some(step) = refill(&mut self.patches, &mut self.progress, &sources)? {
            cursor.set_back(0);
            return Ok(step);
        }
        let start = leaf.rows.start;
        let mut rows = start..leaf.rows.end.min(start + sink.wanted_column_rows());
        let mut changes = changes_among(&self.patches, &leaf, &mut rows);
        let (done, taken) = (rows.len(), changes.len());
        assert!(done + taken > 0, "a step of a scan makes progress");
        if taken > 0 {
            probe!(self.store.hooks, "scan: newer entries over a column leaf");
            if injected_bug!(self.store.hooks, ColumnsIgnoreDeletes) {
                changes.retain(|it| it.new.is_some());
            }
        }
        let kept = changes
            .iter()
            .fold(done, |kept, it| kept + usize::from(it.new.is_some()) - usize::from(it.replaces));
        let flow =
            sink.columns(ColumnRun { block: leaf.block.bytes(), id: leaf.id, rows, changes: &changes })?;
        (0..taken).for_each(|_| self.patches.advance());
        self.progress.add(kept, ROW_BYTES * done + 16 * ROW_BYTES * taken);
        self.scanned.as_columns += done as u64;
        self.scanned.change_count += taken as u64;
        if done < leaf.rows.len() {
            cursor.set_back(done);
        } else {
            let mut key = Vec::new();
            leaf.block.key_into(leaf.rows.end - 1, &mut key);
            self.last_key.record_key(&[], &key, false)?;
        }
        Ok(if flow == Flow::Full { Step::Full } else { Step::Leaf })
    }
}

/// The entries of the window that come before the end of `rows`. That is lowered to where the window ends, if another may follow.
fn changes_among<'a>(
    patches: &'a Patches,
    leaf: &ColumnRows<'_>,
    rows: &mut Range<usize>,
) -> Vec<RowChange<'a>> {
    let (mut changes, mut known_until) = (Vec::new(), rows.start);
    for index in std::iter::successors(patches.peek(), |it| patches.after(*it)) {
        let key = patches.key(index);
        let found = leaf.block.search(key);
        let row = found.unwrap_or_else(|it| it).max(known_until);
        if row >= rows.end {
            return changes;
        }
        let new =
            patches.version(index).value.map(|value| RowRef { key_prefix: &[], key_suffix: key, value });
        changes.push(RowChange { row, replaces: found == Ok(row), new });
        known_until = row + usize::from(found == Ok(row));
    }
    if patches.is_unfinished() {
        rows.end = known_until;
    }
    changes
}
