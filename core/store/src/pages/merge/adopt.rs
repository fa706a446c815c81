//! Adopts the leaves that a large transaction spilled into the tree without rewriting them, if no other key
//! falls into their range. So a bulk load writes each leaf once. The pointers to those leaves carry the
//! commit timestamp that they lack ([`leaf::date`]). The inner pages above them are written as usual.

use super::{Child, Node, TreeMerge};
use crate::pages::LoneTree;
use crate::pages::assemble::Next;
use crate::pages::leaf::{self, Leaf, packed};
use crate::pages::page::{self, PageKind};
use orrery_base::hash::checksum;
use orrery_base::{AlignedBuf, PagePtr, Result, Timestamp, probe};

impl TreeMerge<'_, '_> {
    /// Takes the spilled tree under the cursor, if it ends below `upper`, the key up to which there is no old row. Returns whether it did.
    pub(super) async fn adopt_leaves(&mut self, upper: Option<&[u8]>) -> Result<bool> {
        let Some(lone) = self.run.lone_tree() else { return Ok(false) };
        let is_free = upper.is_none_or(|upper| lone.greatest.as_slice() < upper);
        // MERGE4: what the file is to lose is written elsewhere.
        // A key rotation may have passed these keys already.
        if !is_free
            || lone.units.epoch != self.writer.epoch()
            || lone.units.any(|ptr| self.writer.tail.has(ptr))
        {
            return Ok(false);
        }
        let lone = lone.clone();
        let least = self.run.entry().map_or_else(Vec::new, |entry| entry.key.to_vec());
        // MERGE1
        self.end_columns(Next::Kept).await?;
        while let Some(cut) = self.levels[0].cut_at_end(Next::Appended) {
            self.emit(0, cut).await?;
        }
        let top = Child { ptr: lone.root.ptr, level: lone.root.height - 1, lower: least, upper: None };
        let mut stack: Vec<Node> = Vec::new();
        let mut next = Some(top);
        loop {
            match next {
                None if stack.pop().is_none() => break,
                None => {}
                Some(child) if child.level == 0 => {
                    if let Some(node) = stack.last().filter(|_| lone.root.column_unit_count == 0) {
                        self.fill_read_ahead(&child.ptr, node).await?;
                    }
                    self.adopt_leaf(&child, &lone).await?;
                }
                Some(Child { ptr, level, lower, upper }) => {
                    let mut page = AlignedBuf::default();
                    self.read_into(&ptr, &mut page).await?;
                    if page::kind_byte(&page) != PageKind::Inner as u8 {
                        return Err(page::wrong_kind(&ptr, &page));
                    }
                    stack.push(Node { page, level, next_index: 0, lower, upper, was_touched: false });
                }
            }
            next = stack.last_mut().and_then(Node::take_child);
        }
        self.timestamp_max = self.timestamp_max.max(lone.timestamp);
        probe!(self.writer.cx().hooks(), "checkpoint: leaves of a large transaction adopted");
        self.run.pass_lone_tree();
        if self.run.needs_io() {
            self.run.load(self.writer.store(), self.writer.cx()).await?;
        }
        if let Some(entry) = self.run.entry() {
            self.levels[0].begin_at(entry.key);
            self.plan.expect_appends();
        }
        Ok(true)
    }

    async fn adopt_leaf(&mut self, child: &Child, lone: &LoneTree) -> Result<()> {
        let mut page = std::mem::take(&mut self.spare);
        match lone.root.column_unit_count {
            0 => self.read_into(&child.ptr, &mut page).await?,
            // The new pointer needs the checksum of the stored form (PACKED1).
            _ => page = self.writer.store().read_stored_page(self.writer.cx(), &child.ptr).await?,
        }
        self.writer.packing = self.writer.packing.max(packed::packing(&page));
        let rows = (leaf::column_units(&page) == 0).then(|| Leaf::at(&child.ptr, &page)).transpose()?;
        if let Some(leaf) = rows.filter(|_| lone.root.overflow_unit_count > 0) {
            for (_, ptr, _) in leaf.long_values() {
                self.writer.adopt(&lone.units, &ptr);
                self.unit_count += u64::from(ptr.unit_count);
                self.overflow_unit_count += u64::from(ptr.unit_count);
            }
        }
        self.entry_count += page::entry_count(&page) as u64;
        self.taken_count += page::entry_count(&page) as u64;
        self.unit_count += u64::from(child.ptr.unit_count);
        self.column_unit_count += leaf::column_units(&page);
        self.adopted_leaf_count += 1;
        leaf::date(&mut page, lone.timestamp);
        let ptr = PagePtr { version: lone.timestamp.0, checksum: checksum(&page), ..child.ptr };
        self.writer.adopt(&lone.units, &ptr);
        if leaf::column_units(&page) == 0 {
            self.writer.store().pool.insert(&ptr, &page, false);
        }
        self.spare = page;
        self.level(1).push([&child.lower, &[]], &page::encode_ptr(&ptr), false, Timestamp::ZERO)?;
        if self.levels[1].is_overfull() {
            self.emit_overfull(1).await?;
        }
        self.writer.cx().charge(self.spare.len()).await
    }
}
