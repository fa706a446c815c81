//! Chooses the kind of the leaves that a merge writes, and writes column leaves. The policy is in [`crate::pages::layout`].

use super::TreeMerge;
use crate::pages::assemble::{Assembler, Next};
use crate::pages::layout::{AUTO_BYTES_MIN, AUTO_ROW_BYTES_MAX, AUTO_ROW_COUNT_MIN, Layout};
use crate::pages::leaf::{ColumnLeaf, Leaf, column};
use crate::pages::page;
use crate::pages::writer::PageWriter;
use orrery_base::{Result, SqlState, Timestamp, TreeId, buggify, probe};
use orrery_column::{ROW_COUNT_MAX, Row, RowFormat};

/// Bytes of a column leaf, at most: a point read that misses the pool reads them all.
const LEAF_BYTES_MAX: usize = (256 << 10) - 256;
/// Bytes of its rows before they are encoded, at most.
const ROW_BYTES_MAX: usize = 2 << 20;
/// A column leaf has at least this part of the rows or bytes that it could have.
const FILL_MIN_SHARE: usize = 32;
/// How often a column leaf is encoded anew before scans must pay for it.
const FREE_REWRITE_COUNT: usize = 2;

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
}

impl LeafPlan {
    pub(super) fn new(writer: &PageWriter<'_>, tree: TreeId, has_columns: bool) -> LeafPlan {
        let known = writer.layouts.get(&tree);
        // Pending rows and the pages loaded last are beyond the pool's budget.
        let budget = usize::try_from(writer.store().pool_stats().budget_bytes).unwrap_or(usize::MAX);
        let mut full = (ROW_COUNT_MAX, (budget / 8).clamp(64 << 10, ROW_BYTES_MAX));
        let mut many = (AUTO_ROW_COUNT_MIN, AUTO_BYTES_MIN.min(4 * full.1));
        if known.is_some() && buggify!(writer.cx().hooks(), "pages: small column leaves") {
            (full.0, many.0) = (12, 4);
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

    /// Whether leaves should be written before more rows are pushed. Some rows stay, so that the last leaf is not tiny.
    #[inline]
    pub(super) fn is_overfull(&self, pending: &Assembler) -> bool {
        match self.target {
            Target::Rows => pending.is_overfull(),
            Target::ColumnsIfMany => reaches(pending, self.many),
            Target::Columns => reaches(pending, (self.full.0 + self.full.0.div_ceil(4), self.full.1 / 4 * 5)),
        }
    }

    /// The format and the rows of the next column leaf, if the first pending rows make one.
    fn next_rows<'a>(&self, pending: &'a Assembler, is_last: bool) -> Option<(RowFormat, Vec<Row<'a>>)> {
        let first = pending.inline_row(0)?.value;
        if self.layout == Some(Layout::Auto) && pending.raw_bytes() / pending.len() > AUTO_ROW_BYTES_MAX {
            return None;
        }
        let format = self.format.as_ref()?.of_row(first)?;
        let by_bytes = self.full.1 as u64 * pending.len() as u64 / pending.raw_bytes() as u64;
        let full = by_bytes.clamp(1, self.full.0 as u64) as usize;
        let count = if is_last {
            pending.len().div_ceil(pending.len().div_ceil(full))
        } else {
            full.min(pending.len())
        };
        let rows =
            (0..count).map_while(|it| pending.inline_row(it).filter(|it| format.accepts(first, it.value)));
        let rows = Vec::from_iter(rows);
        let is_asked_for = self.layout == Some(Layout::Column) && rows.len() == pending.len();
        (rows.len() >= full / FILL_MIN_SHARE || is_asked_for).then_some((format, rows))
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
                    || self.writer.store().spend_credit(self.tree, row_count)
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
        self.plan.target = Target::Columns;
        Box::pin(self.emit_columns(false)).await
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
        while !self.levels[0].is_empty() && (is_last || self.plan.is_overfull(&self.levels[0])) {
            if !self.try_column_leaf(is_last).await? {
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

    /// Writes a column leaf, or makes later ones smaller. `false`: the first pending rows make none.
    async fn try_column_leaf(&mut self, is_last: bool) -> Result<bool> {
        let Some((format, rows)) = self.plan.next_rows(&self.levels[0], is_last) else { return Ok(false) };
        let (block, count) = (orrery_column::encode(&format, &rows), rows.len());
        let header = column::header(self.tree.0, &rows, &block, self.plan.rewrite_count);
        self.writer.cx().charge(64 * count).await?;
        if block.len() > LEAF_BYTES_MAX && count > 1 {
            self.plan.full.0 =
                (count * (LEAF_BYTES_MAX / 1024) / block.len().div_ceil(1000)).clamp(1, count - 1);
            return Ok(true);
        }
        let extent = match self.writer.take_extent(block.len()).await {
            Ok(extent) => extent,
            // I6 reserves units, not contiguous ones.
            Err(error)
                if error.code() == SqlState::DISK_FULL
                    && self.writer.store().codec.units_for(block.len()) > 1 =>
            {
                self.plan.full.0 = (count / 2).max(1);
                return Ok(count > 1);
            }
            Err(error) => return Err(error),
        };
        let ptr = self.writer.write_extent_at(extent, header, [&block, &[]]).await?;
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
