//! Chooses the kind of the leaves that a merge writes, and writes column leaves. The policy is in [`crate::pages::layout`].

use super::TreeMerge;
use super::encode::{EncodedLeaf, LEAF_BYTES_MAX, LeafEncoder};
use crate::pages::assemble::{Assembler, Next};
use crate::pages::layout::{AUTO_BYTES_MIN, AUTO_ROW_COUNT_MIN, Layout, auto_row_bytes_max};
use crate::pages::leaf::{ColumnLeaf, Leaf};
use crate::pages::page;
use crate::pages::writer::PageWriter;
use orrery_base::{Result, SqlState, Timestamp, TreeId, buggify, probe};
use orrery_column::{ROW_COUNT_MAX, RowFormat};
use std::ops::Range;

/// Bytes of a column leaf's rows before they are encoded, at most.
const ROW_BYTES_MAX: usize = 2 << 20;
/// A column leaf has at least this part of the rows or bytes that it could have.
const FILL_MIN_SHARE: usize = 32;
/// How often a column leaf is encoded anew before scans must pay for it.
const FREE_REWRITE_COUNT: usize = 2;
/// Leaves that are encoded in parallel, at most, and the bytes of the pool's budget that allow one.
const PARALLEL_COUNT_MAX: usize = 8;
const BUDGET_BYTES_PER_LEAF: usize = 32 << 20;

/// What the pending rows become.
#[derive(Clone, Copy, PartialEq)]
enum Target {
    Rows,
    /// They are appended. If there turn out to be few, they become row leaves.
    ColumnsIfMany,
    Columns,
}

pub(super) struct LeafPlan {
    /// `None` if the engine has said nothing of the tree.
    layout: Option<Layout>,
    format: Option<RowFormat>,
    target: Target,
    /// Of the leaf that the pending rows come from.
    rewrite_count: usize,
    is_from_columns: bool,
    /// The rows, and their bytes, of a full leaf; and from how many on appended ones are many.
    full: (usize, usize),
    many: (usize, usize),
    /// Leaves that are encoded at once. After one that did not turn out as planned it is 1, since the work on those after it is lost.
    parallel_count: usize,
    parallel_count_max: usize,
}

impl LeafPlan {
    pub(super) fn new(writer: &PageWriter<'_>, tree: TreeId, has_columns: bool) -> LeafPlan {
        let known = writer.layouts.get(&tree);
        // Pending rows and the pages loaded last are beyond the pool's budget.
        let budget = usize::try_from(writer.store().pool_stats().budget_bytes).unwrap_or(usize::MAX);
        let mut full = (ROW_COUNT_MAX, (budget / 8).clamp(64 << 10, ROW_BYTES_MAX));
        let mut many = (AUTO_ROW_COUNT_MIN, AUTO_BYTES_MIN.min(4 * full.1));
        let mut parallel_count_max = (budget / BUDGET_BYTES_PER_LEAF).clamp(1, PARALLEL_COUNT_MAX);
        if known.is_some() && buggify!(writer.cx().hooks(), "pages: small column leaves") {
            (full.0, many.0, parallel_count_max) = (12, 4, 3);
        } else if has_columns {
            many = (full.0 / 8, full.1 / 8);
        }
        let layout = known.map(|it| it.layout);
        let format = known.map(|it| it.format.clone());
        LeafPlan {
            layout,
            format,
            target: Target::Rows,
            rewrite_count: 0,
            is_from_columns: false,
            full,
            many,
            parallel_count: 1,
            parallel_count_max,
        }
    }

    /// Rows are appended where the tree has none.
    #[inline]
    pub(super) fn expect_appends(&mut self) {
        self.target = match (self.layout, self.target) {
            (Some(Layout::Auto), Target::Rows) => Target::ColumnsIfMany,
            (Some(Layout::Column), _) => Target::Columns,
            (_, target) => target,
        };
    }

    /// Whether leaves should be written before more rows are pushed.
    #[inline]
    pub(super) fn is_overfull(&self, pending: &Assembler) -> bool {
        match self.target {
            Target::Rows => pending.is_overfull(),
            Target::ColumnsIfMany => reaches(pending, self.many),
            Target::Columns => self.fills(pending, self.parallel_count),
        }
    }

    /// Whether the pending rows fill so many column leaves. Some must stay, so that the last leaf is not tiny.
    #[inline]
    fn fills(&self, pending: &Assembler, leaf_count: usize) -> bool {
        let with_rest = |full: usize| full * leaf_count + full.div_ceil(4);
        reaches(pending, (with_rest(self.full.0), with_rest(self.full.1)))
    }

    /// The pending rows of the next column leaves, and how few rows still make one.
    fn next_rows(&self, pending: &Assembler, is_last: bool) -> Option<(Vec<Range<usize>>, usize)> {
        let len = pending.len();
        if self.layout == Some(Layout::Auto)
            && pending.raw_bytes() / len > auto_row_bytes_max(self.format.as_ref()?)
        {
            return None;
        }
        let by_bytes = self.full.1 as u64 * len as u64 / pending.raw_bytes() as u64;
        let full = by_bytes.clamp(1, self.full.0 as u64) as usize;
        let (row_count, leaf_count) = match is_last {
            true => (len.div_ceil(len.div_ceil(full)), len.div_ceil(full)),
            false => (full, len.saturating_sub(full.div_ceil(4)) / full),
        };
        let starts = (0..len).step_by(row_count).take(leaf_count.clamp(1, self.parallel_count));
        let asked_for = if self.layout == Some(Layout::Column) { len } else { usize::MAX };
        Some((starts.map(|it| it..len.min(it + row_count)).collect(), asked_for.min(full / FILL_MIN_SHARE)))
    }
}

fn reaches(pending: &Assembler, (row_count, byte_count): (usize, usize)) -> bool {
    pending.len() >= row_count || pending.raw_bytes() >= byte_count
}

impl TreeMerge<'_, '_> {
    /// Chooses for the rows of an old leaf, which ends below `upper`.
    pub(super) fn choose_kind(&mut self, old: &Leaf<'_>, upper: Option<&[u8]>) {
        let (is_columns, rewrite_count) = match old {
            Leaf::Rows(_) => match self.plan.layout {
                Some(Layout::Auto) => (self.writer.tail.converts, 0),
                layout => (layout == Some(Layout::Column), 0),
            },
            Leaf::Columns(leaf) => self.choose_for_columns(leaf, upper),
        };
        self.plan.target = if is_columns { Target::Columns } else { Target::Rows };
        self.plan.rewrite_count = rewrite_count;
        self.plan.is_from_columns = matches!(old, Leaf::Columns(_));
    }

    fn choose_for_columns(&mut self, old: &ColumnLeaf<'_>, upper: Option<&[u8]>) -> (bool, usize) {
        let row_count = old.block.row_count();
        // Appending to a leaf, or moving it, is no change of its rows.
        let is_changed = self.entry_below(upper).is_some_and(|it| old.block.search(it.key) != Err(row_count));
        let count = old.rewrite_count() + usize::from(is_changed);
        let stays = match self.plan.layout {
            None => {
                self.plan.format = Some(old.block.format());
                true
            }
            Some(Layout::Auto) => {
                !is_changed
                    || count <= FREE_REWRITE_COUNT
                    || self.writer.store().spend_credit(self.writer.cx(), self.tree, row_count)
            }
            Some(layout) => layout == Layout::Column,
        };
        if !stays {
            probe!(self.writer.cx().hooks(), "merge: a column leaf becomes row leaves");
        }
        (stays, if stays { count } else { 0 })
    }

    /// Writes leaves until [`LeafPlan::is_overfull`] is false.
    pub(super) async fn emit_overfull_leaves(&mut self) -> Result<()> {
        if self.plan.target == Target::Rows {
            return self.emit_overfull(0).await;
        }
        if self.plan.target == Target::ColumnsIfMany {
            self.decide_for_appends();
        }
        self.plan.target = Target::Columns;
        Box::pin(self.emit_columns(false)).await
    }

    /// Records what [`LeafPlan::is_overfull`] has found, unless the rows are too long for column leaves anyway.
    fn decide_for_appends(&self) {
        let (pending, (row_count, byte_count)) = (&self.levels[0], self.plan.many);
        if pending.raw_bytes() <= pending.len() * self.plan.format.as_ref().map_or(0, auto_row_bytes_max) {
            let inputs = [
                ("appended_rows", pending.len() as u64, row_count as u64),
                ("appended_bytes", pending.raw_bytes() as u64, byte_count as u64),
            ];
            let is_many = self.writer.store().decide_layout(
                self.writer.cx(),
                self.tree,
                crate::pages::LayoutCause::Appends,
                &inputs,
            );
            debug_assert!(is_many, "the recorded rule is the one that decided (L7)");
        }
    }

    /// An old leaf has ended, or the tree has. Returns whether the pending rows wait for those of the next leaf. If not, what is left
    /// of them is for row leaves.
    pub(super) async fn end_columns(&mut self, next: Next) -> Result<bool> {
        match self.plan.target {
            Target::Rows => Ok(false),
            Target::ColumnsIfMany => {
                self.plan.target = Target::Rows;
                self.emit_overfull(0).await.map(|()| false)
            }
            Target::Columns => {
                // A column leaf keeps its bounds and its count of rewrites, unless it has shrunk much.
                let is_filled = reaches(&self.levels[0], (self.plan.full.0 / 8, self.plan.full.1 / 8));
                let waits = next == Next::Rewritten && !(self.plan.is_from_columns && is_filled);
                Box::pin(self.emit_columns(!waits)).await.map(|()| waits)
            }
        }
    }

    /// Rows that fit no column leaf go into row leaves on the way.
    async fn emit_columns(&mut self, is_last: bool) -> Result<()> {
        while !self.levels[0].is_empty() && (is_last || self.plan.fills(&self.levels[0], 1)) {
            if !self.try_column_leaves(is_last).await? {
                let cut = self.levels[0].cut_whole();
                // The next leaf's separator is made of a row that stays.
                if cut.count == self.levels[0].len() {
                    break;
                }
                self.emit(0, cut).await?;
            }
            self.emit_overfull(1).await?;
        }
        Ok(())
    }

    /// Writes column leaves, or makes later ones smaller. `false`: the first pending rows make none.
    async fn try_column_leaves(&mut self, is_last: bool) -> Result<bool> {
        let planned = self.plan.next_rows(&self.levels[0], is_last).zip(self.plan.format.clone());
        let Some(((ranges, row_count_min), format)) = planned else { return Ok(false) };
        let encoder = LeafEncoder {
            tree: self.tree,
            format,
            codec: self.writer.store().codec.clone(),
            rewrite_count: self.plan.rewrite_count,
            row_count_min,
            may_chunk: self.writer.layouts.get(&self.tree).is_some_and(|layout| layout.may_chunk)
                && !buggify!(self.writer.cx().hooks(), "pages: a column leaf has an older form"),
            always_packs: buggify!(self.writer.cx().hooks(), "pages: a small column leaf is packed"),
        };
        let leaves = encoder.encode_all(self.writer.cx(), &mut self.levels[0], &ranges).await?;
        let pending_count = self.levels[0].len();
        self.plan.parallel_count = 1;
        for (leaf, range) in leaves.into_iter().zip(ranges) {
            let Some(leaf) = leaf else { return Ok(false) };
            let goes_on = self.try_column_leaf(leaf).await?;
            if pending_count - self.levels[0].len() != range.end {
                return Ok(goes_on);
            }
        }
        self.plan.parallel_count = self.plan.parallel_count_max;
        Ok(true)
    }

    /// The same for one leaf, which begins with the first pending row.
    async fn try_column_leaf(&mut self, leaf: EncodedLeaf) -> Result<bool> {
        let EncodedLeaf { header, payload, packing, block_bytes } = leaf;
        let count = header.entry_count;
        self.writer.cx().charge(64 * count).await?;
        if block_bytes > LEAF_BYTES_MAX && count > 1 {
            self.plan.full.0 =
                (count * (LEAF_BYTES_MAX / 1024) / block_bytes.div_ceil(1000)).clamp(1, count - 1);
            return Ok(true);
        }
        let extent = match self.writer.take_extent(payload.len()).await {
            Ok(extent) => extent,
            // I6 reserves units, not contiguous ones.
            Err(error)
                if error.code() == SqlState::DISK_FULL
                    && self.writer.store().codec.units_for(payload.len()) > 1 =>
            {
                self.plan.full.0 = (count / 2).max(1);
                return Ok(count > 1);
            }
            Err(error) => return Err(error),
        };
        let ptr = self.writer.write_payload(extent, header, [&payload, &[]], packing).await?;
        probe!(self.writer.cx().hooks(), "merge: a column leaf is written");
        let lower = self.levels[0].lower_bound();
        self.levels[0].consume(count);
        self.unit_count += extent.count;
        self.column_unit_count += ptr.unit_count;
        self.leaf_count += 1;
        self.level(1).push([&lower, &[]], &page::encode_ptr(&ptr), false, Timestamp::ZERO)?;
        Ok(true)
    }
}
