//! Merges one tree's part of a run into the tree.
//!
//! The old tree is walked once, left to right. A subtree that no entry of the run falls into is adopted as it is, by its
//! pointer, as high up as possible. A leaf that is touched is rewritten once, and so is the path above it. Everything
//! flows through one [`Assembler`] a level, which decides by fill where pages end.
//!
//! - MERGE1: items reach each level in key order; a subtree is adopted into a level only when nothing is pending below.
//! - MERGE2: every old page that is not adopted is freed, and every row not carried over frees its long value.
//! - MERGE3: the counts kept for the tree (rows, units) change by exactly what was done.
//!
//! - MERGE4: a page in the tail that the file is to lose is not adopted, as far as the walk comes by it.
//! - MERGE5: a lost page ([`super::Damage`]) is not read: it counts as empty, and is neither counted nor freed here.
//!
//! Old pages are read into buffers of the merge's own (from the pool's copy where there is one), so a checkpoint neither
//! pins pages across awaits nor washes the pool out.

mod adopt;
mod columns;
mod encode;
mod ranges;
mod root;

pub use root::{ROOT_BYTES, TreeRoot, free_tree};

use super::assemble::{Assembler, Cut, Next};
use super::history::{self, KEY_PREFIX_BYTES, Replaced, VERSION_HEAD_BYTES};
use super::inner::InnerView;
use super::leaf::{self, Leaf, LeafValue, LeafView};
use super::page::{self, PageKind};
use super::writer::{PageWriter, Stream};
use super::{LostPage, RunCursor, RunEntry};
use crate::range_tombstone::RangeTombstone;
use orrery_base::disk::FileId;
use orrery_base::limits::{INLINE_VALUE_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX};
use orrery_base::{
    AlignedBuf, Error, PagePtr, Result, SqlState, Timestamp, TreeId, buggify, injected_bug, probe,
};
use std::collections::VecDeque;

/// Bytes of leaves read ahead in one request, at most.
const READ_AHEAD_UNITS_MAX: usize = 32;

/// An inner page of the old tree, on the path that is walked.
struct Node {
    page: AlignedBuf,
    level: u32,
    next_index: usize,
    lower: Vec<u8>,
    /// `None`: the right edge of the tree.
    upper: Option<Vec<u8>>,
    /// Whether the child before was rewritten: then those that follow are probably too.
    was_touched: bool,
}

/// A child about to be handled.
struct Child {
    ptr: PagePtr,
    level: u32,
    lower: Vec<u8>,
    upper: Option<Vec<u8>>,
}

impl Node {
    fn take_child(&mut self) -> Option<Child> {
        let (view, index) = (InnerView::new(&self.page), self.next_index);
        if index == view.len() {
            return None;
        }
        self.next_index += 1;
        let lower = if index == 0 { self.lower.clone() } else { view.separator(index) };
        let upper = if index + 1 < view.len() { Some(view.separator(index + 1)) } else { self.upper.clone() };
        Some(Child { ptr: view.child(index), level: self.level - 1, lower, upper })
    }

    /// The child after the one taken last, and its upper bound; `None` when that is not in this page.
    fn next_child(&self) -> Option<(PagePtr, Option<Vec<u8>>)> {
        let view = InnerView::new(&self.page);
        let index = self.next_index;
        (index < view.len()).then(|| match index + 1 < view.len() {
            true => (view.child(index), Some(view.separator(index + 1))),
            false => (view.child(index), self.upper.clone()),
        })
    }
}

/// Leaves read in one request.
#[derive(Default)]
struct ReadAhead {
    first_unit: u64,
    bytes: AlignedBuf,
}

/// The merge of one tree.
pub struct TreeMerge<'a, 's> {
    writer: &'a mut PageWriter<'s>,
    run: &'a mut dyn RunCursor,
    tree: TreeId,
    levels: Vec<Assembler>,
    plan: columns::LeafPlan,
    /// Where replaced versions go, if they are kept.
    replaced: Option<&'a mut Replaced>,
    read_ahead: ReadAhead,
    /// A page's buffer, used again.
    spare: AlignedBuf,
    entry_count: u64,
    unit_count: u64,
    overflow_unit_count: u64,
    column_unit_count: u32,
    timestamp_max: Timestamp,
    /// Entries of the run taken.
    taken_count: u64,
    leaf_count: u64,
    adopted_leaf_count: u64,
    /// Keys that lead to pages in the file's tail, which are not adopted but written again elsewhere.
    tail_keys: VecDeque<Vec<u8>>,
    /// Lost pages that the walk has still to come by.
    holes: VecDeque<LostPage>,
    /// Newest first.
    tombstones: Vec<RangeTombstone>,
}

/// What a merge of one tree gave.
pub struct Merged {
    /// The new root; `None`: the tree is empty.
    pub root: Option<TreeRoot>,
    /// Entries of the run taken.
    pub taken_count: u64,
    /// Leaves written.
    pub leaf_count: u64,
    /// Leaves of spilled trees taken as they are.
    pub adopted_leaf_count: u64,
}

/// Merges the run's entries of `tree`, which come next in it, into `old`. What they replace goes into `replaced`.
pub async fn merge_tree(
    writer: &mut PageWriter<'_>,
    run: &mut dyn RunCursor,
    tree: TreeId,
    old: Option<TreeRoot>,
    replaced: Option<&mut Replaced>,
) -> Result<Merged> {
    let old = match old {
        Some(root) if super::objects::is_remote(&root.ptr) => {
            probe!(writer.cx().hooks(), "tiers: a merge meets a remote tree");
            Some(Box::pin(super::objects::download(writer, root)).await?)
        }
        old => old,
    };
    let capacity = writer.store().codec.capacity();
    let counts =
        old.map(|root| (root.entry_count, root.unit_count, root.overflow_unit_count, root.timestamp_max));
    let (entry_count, unit_count, overflow_unit_count, timestamp_max) = counts.unwrap_or_default();
    assert!(!run.needs_io(), "a run that waits for pages would look empty");
    let tail_keys = writer.tail.take_keys(tree);
    let holes = writer.damage.map(|it| it.holes_of(tree)).unwrap_or_default();
    let is_thin = buggify!(writer.cx().hooks(), "pages: three items a page");
    let leaves = Assembler::new(0, capacity).with_item_count_max(if is_thin { 3 } else { usize::MAX });
    let column_unit_count = old.map_or(0, |root| root.column_unit_count);
    let merge = TreeMerge {
        tombstones: run.range_tombstones(tree),
        plan: columns::LeafPlan::new(writer, tree, column_unit_count > 0 || run.follows_columns(tree)),
        column_unit_count,
        writer,
        run,
        tree,
        levels: vec![leaves],
        replaced,
        read_ahead: ReadAhead::default(),
        spare: AlignedBuf::default(),
        entry_count,
        unit_count,
        overflow_unit_count,
        timestamp_max,
        taken_count: 0,
        leaf_count: 0,
        adopted_leaf_count: 0,
        tail_keys,
        holes,
    };
    merge.merge(old).await
}

impl TreeMerge<'_, '_> {
    async fn merge(mut self, old: Option<TreeRoot>) -> Result<Merged> {
        let next = match old {
            None => {
                self.levels[0].begin_at(&[]);
                self.insert_below(None).await?;
                Next::Appended
            }
            Some(root) if root.height == 1 => {
                let child = Child { ptr: root.ptr, level: 0, lower: vec![], upper: None };
                self.merge_leaf(&child).await?
            }
            Some(root) => self.walk(root).await?,
        };
        assert!(self.entry_below(None).is_none(), "a merge takes every row of its tree");
        self.end_columns(Next::Kept).await?;
        let (root, height) = self.finish(next).await?.unzip();
        assert_eq!(root.is_none(), self.entry_count == 0, "a tree without rows has no pages (MERGE3)");
        let root = root.zip(height).map(|(ptr, height)| TreeRoot {
            ptr,
            height,
            entry_count: self.entry_count,
            unit_count: self.unit_count,
            overflow_unit_count: self.overflow_unit_count,
            column_unit_count: self.column_unit_count,
            timestamp_max: self.timestamp_max,
        });
        let TreeMerge { taken_count, leaf_count, adopted_leaf_count, .. } = self;
        Ok(Merged { root, taken_count, leaf_count, adopted_leaf_count })
    }

    /// Walks the inner pages; answers how the right edge was left.
    async fn walk(&mut self, root: TreeRoot) -> Result<Next> {
        let mut edge = Next::Kept;
        let mut stack = vec![self.open_node(&root.ptr, root.height - 1, vec![], None).await?];
        while let Some(node) = stack.last_mut() {
            let Some(child) = node.take_child() else {
                let level = node.level;
                let at_edge = node.upper.is_none();
                stack.pop();
                if !at_edge {
                    self.emit_at_boundary(level, Next::Kept).await?;
                }
                continue;
            };
            if self.holes.pop_front_if(|it| it.ptr == child.ptr).is_some() {
                self.fill_hole(&child).await?;
                continue;
            }
            let is_below = |hole: &LostPage| child.upper.as_ref().is_none_or(|upper| hole.lower < *upper);
            let must_go = self.leads_to_tail(&child) || self.holes.front().is_some_and(is_below);
            let touched =
                must_go || self.meets_tombstone(&child) || self.entry_below(child.upper.as_deref()).is_some();
            if !touched && self.is_clean_up_to(child.level) {
                node.was_touched = false;
                self.adopt(&child)?;
            } else if child.level == 0 {
                if std::mem::replace(&mut node.was_touched, true) {
                    self.fill_read_ahead(&child.ptr, node).await?;
                }
                let following = node.next_child();
                let next = self.merge_leaf(&child).await?;
                if child.upper.is_none() {
                    edge = next;
                } else {
                    let rewritten = following.is_some_and(|(ptr, upper)| {
                        self.entry_below(upper.as_deref()).is_some()
                            || self.writer.tail.converts && self.writer.tail.has(&ptr)
                    });
                    self.end_leaf(if rewritten { Next::Rewritten } else { Next::Kept }).await?;
                }
            } else {
                node.was_touched = true;
                let node = self.open_node(&child.ptr, child.level, child.lower, child.upper).await?;
                stack.push(node);
            }
            self.writer.cx().charge(256).await?;
        }
        Ok(edge)
    }

    /// MERGE5.
    #[cold]
    async fn fill_hole(&mut self, child: &Child) -> Result<()> {
        self.levels[0].begin_at(&child.lower);
        self.insert_below(child.upper.as_deref()).await?;
        self.end_leaf(Next::Kept).await
    }

    async fn end_leaf(&mut self, next: Next) -> Result<()> {
        if self.end_columns(next).await? { Ok(()) } else { self.emit_at_boundary(0, next).await }
    }

    async fn open_node(
        &mut self,
        ptr: &PagePtr,
        level: u32,
        lower: Vec<u8>,
        upper: Option<Vec<u8>>,
    ) -> Result<Node> {
        let mut page = AlignedBuf::default();
        self.read_into(ptr, &mut page).await?;
        if page::kind_byte(&page) != PageKind::Inner as u8 {
            return Err(page::wrong_kind(ptr, &page));
        }
        self.drop_page(ptr);
        Ok(Node { page, level, next_index: 0, lower, upper, was_touched: false })
    }

    /// An old page is not adopted (MERGE2).
    fn drop_page(&mut self, ptr: &PagePtr) {
        self.writer.free(ptr);
        self.unit_count -= u64::from(ptr.unit_count);
    }

    /// The run's entry, if it belongs to this tree and is below `upper`.
    fn entry_below(&self, upper: Option<&[u8]>) -> Option<RunEntry<'_>> {
        self.run
            .entry()
            .filter(|entry| entry.tree == self.tree && upper.is_none_or(|upper| entry.key < upper))
    }

    /// Whether a subtree has something in the file's tail, as far as is known.
    #[inline]
    fn leads_to_tail(&mut self, child: &Child) -> bool {
        let is_there = self.writer.tail.has(&child.ptr);
        let is_below = |key: &mut Vec<u8>| child.upper.as_ref().is_none_or(|upper| *key < *upper);
        let has_key = self.tail_keys.front_mut().is_some_and(is_below);
        if child.level > 0 || !has_key {
            return is_there || has_key;
        }
        while self.tail_keys.pop_front_if(is_below).is_some() {}
        // If the leaf itself is elsewhere, the key may be that of a long value.
        is_there || self.overflow_unit_count > 0
    }

    fn is_clean_up_to(&self, level: u32) -> bool {
        self.levels.iter().take(level as usize + 1).all(Assembler::is_empty)
    }

    fn level(&mut self, level: usize) -> &mut Assembler {
        let (capacity, item_count_max) =
            (self.writer.store().codec.capacity(), self.levels[0].item_count_max());
        while self.levels.len() <= level {
            let above = Assembler::new(self.levels.len() as u32, capacity);
            self.levels.push(above.with_item_count_max(item_count_max));
        }
        &mut self.levels[level]
    }

    fn adopt(&mut self, child: &Child) -> Result<()> {
        debug_assert!(
            self.is_clean_up_to(child.level),
            "nothing is pending below an adopted subtree (MERGE1)"
        );
        let ptr = page::encode_ptr(&child.ptr);
        self.level(child.level as usize + 1).push([&child.lower, &[]], &ptr, false, Timestamp::ZERO)
    }

    /// Rewrites one leaf with what the run has for its range. Answers what its rows end with.
    async fn merge_leaf(&mut self, child: &Child) -> Result<Next> {
        let mut page = std::mem::take(&mut self.spare);
        self.read_into(&child.ptr, &mut page).await?;
        let next = self.merge_leaf_page(child, &page).await?;
        self.spare = page;
        Ok(next)
    }

    async fn merge_leaf_page(&mut self, child: &Child, page: &[u8]) -> Result<Next> {
        let leaf = Leaf::at(&child.ptr, page)?;
        self.drop_page(&child.ptr);
        self.column_unit_count = self.column_unit_count.saturating_sub(leaf::column_units(page));
        self.levels[0].begin_at(&child.lower);
        let upper = child.upper.as_deref();
        self.choose_kind(&leaf, upper);
        let mut inserted_between = false;
        match leaf {
            _ if self.is_dropped_whole(&leaf) => self.drop_leaf_rows(leaf, page.len()).await?,
            Leaf::Rows(rows) => inserted_between = self.merge_rows(rows, upper).await?,
            Leaf::Columns(columns) => {
                let mut done = 0;
                while done < leaf.len() {
                    let window = columns.window(done..leaf.len(), false);
                    done += page::entry_count(&window);
                    inserted_between |= self.merge_rows(LeafView::new(&window), upper).await?;
                    if self.plan.is_overfull(&self.levels[0]) {
                        self.emit_overfull_leaves().await?;
                    }
                }
            }
        }
        let appended = self.entry_below(upper).is_some();
        if appended {
            self.insert_below(upper).await?;
        }
        Ok(if appended && !inserted_between { Next::Appended } else { Next::Kept })
    }

    /// Takes a leaf's rows, and the run's entries up to its last. Returns whether a new key came between them.
    async fn merge_rows(&mut self, leaf: LeafView<'_>, upper: Option<&[u8]>) -> Result<bool> {
        self.writer.cx().charge(leaf.len() * leaf.mean_row_bytes()).await?;
        let (mut row, mut inserted_between) = (0, false);
        while let Some(entry) = self.entry_below(upper) {
            let found = leaf.search(entry.key);
            let (at, is_same) = found.map_or_else(|at| (at, false), |at| (at, true));
            if at == leaf.len() {
                break;
            }
            inserted_between |= !is_same;
            self.keep_rows(&leaf, row..at).await?;
            row = at;
            self.keep_replaced(is_same.then_some((&leaf, at))).await?;
            if is_same {
                if injected_bug!(self.writer.cx().hooks(), MissTombstoneInMerge) && self.run_is_at_tombstone()
                {
                    self.advance().await?;
                    self.taken_count += 1;
                    continue;
                }
                self.drop_row(&leaf, row);
                row += 1;
            }
            self.take_entry().await?;
        }
        self.keep_rows(&leaf, row..leaf.len()).await?;
        Ok(inserted_between)
    }

    fn run_is_at_tombstone(&self) -> bool {
        self.run.entry().is_some_and(|entry| entry.value.is_none())
    }

    #[inline]
    async fn keep_rows(&mut self, leaf: &LeafView<'_>, rows: std::ops::Range<usize>) -> Result<()> {
        let (prefix, mut key) = (leaf.prefix(), Vec::new());
        for row in rows {
            if !self.tombstones.is_empty() && self.drop_if_covered(leaf, row, &mut key).await? {
                continue;
            }
            let (value, overflow) = leaf.raw_value(row);
            if overflow && self.writer.tail.has(&page::decode_ptr(value)) {
                self.move_long_value(leaf, row).await?;
                continue;
            }
            self.levels[0].push([prefix, leaf.suffix(row)], value, overflow, leaf.timestamp(row))?;
        }
        Ok(())
    }

    #[cold]
    async fn move_long_value(&mut self, leaf: &LeafView<'_>, row: usize) -> Result<()> {
        let LeafValue::Overflow(ptr, len) = leaf.value(row) else {
            return Err(Error::internal("a value that is moved is a long one"));
        };
        let value = history::read_long(self.writer.store(), self.writer.cx(), &ptr, len).await?;
        self.drop_long_value(&ptr);
        let key = [leaf.prefix(), leaf.suffix(row)].concat();
        self.put_long_value(&key, leaf.timestamp(row), &value).await
    }

    fn drop_long_value(&mut self, ptr: &PagePtr) {
        self.drop_page(ptr);
        self.overflow_unit_count -= u64::from(ptr.unit_count);
    }

    /// A row is replaced or deleted.
    fn drop_row(&mut self, leaf: &LeafView<'_>, row: usize) {
        self.entry_count -= 1;
        if let (reference, true) = leaf.raw_value(row) {
            self.drop_long_value(&page::decode_ptr(reference));
        }
    }

    /// Keeps what the run's entry replaces: versions of the run itself, and the row of the tree.
    #[inline]
    async fn keep_replaced(&mut self, row: Option<(&LeafView<'_>, usize)>) -> Result<()> {
        if self.replaced.is_some() && (row.is_some() || self.run.has_older()) {
            return self.keep_versions(row).await;
        }
        Ok(())
    }

    async fn keep_versions(&mut self, row: Option<(&LeafView<'_>, usize)>) -> Result<()> {
        let entry = self.run.entry().expect("the caller saw it");
        let mut long = None;
        // After a crash a part of the run may be in the tree already, and what it replaced in the history.
        let row = row.filter(|(leaf, row)| leaf.timestamp(*row) < entry.timestamp);
        if let Some((leaf, row)) = row
            && let LeafValue::Overflow(ptr, len) = leaf.value(row)
        {
            long = Some(history::read_long(self.writer.store(), self.writer.cx(), &ptr, len).await?);
        }
        let (entry, Some(replaced)) = (self.run.entry().expect("the caller saw it"), &mut self.replaced)
        else {
            return Ok(());
        };
        if replaced.is_over() {
            return Ok(());
        }
        replaced.begin(self.tree, entry.key);
        let hooks = self.writer.cx().hooks();
        if entry.value.is_none() && !injected_bug!(hooks, HistoryForgetsDeletes) {
            replaced.push(entry.timestamp, None);
        }
        if !injected_bug!(hooks, HistoryForgetsChains) {
            self.run.older(&mut |timestamp, value| replaced.push(timestamp, value));
        }
        if let Some((leaf, row)) = row {
            let value = match (&long, leaf.value(row)) {
                (Some(long), _) => long,
                (None, LeafValue::Inline(value)) => value,
                (None, LeafValue::Overflow(..)) => unreachable!("it was read above"),
            };
            replaced.push(leaf.timestamp(row), Some(value));
        }
        replaced.end();
        if replaced.is_run_full() {
            replaced.write_run(self.writer).await?;
        }
        Ok(())
    }

    /// Takes all entries below `upper`: no old row is among them. Here a bulk load spends its time.
    async fn insert_below(&mut self, upper: Option<&[u8]>) -> Result<()> {
        self.plan.expect_appends();
        while self.entry_below(upper).is_some() {
            if self.run.lone_tree().is_some() && self.adopt_leaves(upper).await? {
                continue;
            }
            self.keep_replaced(None).await?;
            self.take_entry().await?;
        }
        Ok(())
    }

    /// Puts the run's entry into the leaf level, and advances.
    #[inline]
    async fn take_entry(&mut self) -> Result<()> {
        let entry = self.run.entry().expect("the caller saw it");
        debug_assert_eq!(entry.tree, self.tree, "a merge takes only the rows of its tree");
        if entry.key.len() > KEY_BYTES_MAX + KEY_PREFIX_BYTES {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a key is too long"));
        }
        self.taken_count += 1;
        if let Some(value) = entry.value {
            self.entry_count += 1;
            self.timestamp_max = self.timestamp_max.max(entry.timestamp);
            if value.len() > INLINE_VALUE_BYTES_MAX {
                self.take_long_value().await?;
            } else {
                self.levels[0].push([entry.key, &[]], value, false, entry.timestamp)?;
            }
        }
        self.advance().await?;
        if self.plan.is_overfull(&self.levels[0]) {
            self.emit_overfull_leaves().await?;
        }
        Ok(())
    }

    #[inline]
    async fn advance(&mut self) -> Result<()> {
        self.run.advance();
        if self.run.needs_io() {
            return self.run.load(self.writer.store(), self.writer.cx()).await;
        }
        Ok(())
    }

    #[cold]
    async fn take_long_value(&mut self) -> Result<()> {
        let entry = self.run.entry().expect("the caller saw it");
        let value = entry.value.expect("the caller saw it");
        if value.len() > VALUE_BYTES_MAX + VERSION_HEAD_BYTES {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a value is too long"));
        }
        let (key, timestamp) = (entry.key.to_vec(), entry.timestamp);
        // The run's cursor is not shared between threads, so its bytes cannot be held while the write is awaited.
        let value = value.to_vec();
        self.put_long_value(&key, timestamp, &value).await
    }

    async fn put_long_value(&mut self, key: &[u8], timestamp: Timestamp, value: &[u8]) -> Result<()> {
        let ptr = self.writer.write_overflow(self.tree, key, value).await?;
        self.unit_count += u64::from(ptr.unit_count);
        self.overflow_unit_count += u64::from(ptr.unit_count);
        let reference = [&page::encode_ptr(&ptr)[..], &(value.len() as u64).to_le_bytes()].concat();
        self.levels[0].push([key, &[]], &reference, true, timestamp)
    }

    /// Emits whole pages of the levels that have many pending, so that memory stays bounded.
    async fn emit_overfull(&mut self, from: usize) -> Result<()> {
        let mut level = from;
        while level < self.levels.len() && self.levels[level].is_overfull() {
            while let Some(cut) = self.levels[level].cut_overfull() {
                self.emit(level, cut).await?;
            }
            level += 1;
        }
        Ok(())
    }

    async fn emit_at_boundary(&mut self, level: u32, next: Next) -> Result<()> {
        while let Some(cut) = self.level(level as usize).cut_at_boundary(next) {
            self.emit(level as usize, cut).await?;
        }
        if self.levels.get(level as usize + 1).is_some_and(Assembler::is_overfull) {
            self.emit_overfull(level as usize + 1).await?;
        }
        Ok(())
    }

    /// Makes one page of `level` and hands it to the level above.
    async fn emit(&mut self, level: usize, cut: Cut) -> Result<()> {
        let stream = if level == 0 { Stream::Leaves } else { Stream::Inner };
        self.writer.reserve_page(stream).await?;
        let (assembler, tree) = (&self.levels[level], self.tree.0);
        let (ptr, lower) = self.writer.put(stream, |page| assembler.encode(cut, tree, page));
        self.levels[level].consume(cut.count);
        self.unit_count += 1;
        self.leaf_count += u64::from(level == 0);
        self.level(level + 1).push([&lower, &[]], &page::encode_ptr(&ptr), false, Timestamp::ZERO)?;
        self.writer.cx().charge(self.writer.store().unit_bytes).await
    }

    /// Ends every level; answers the root and its levels.
    async fn finish(&mut self, next: Next) -> Result<Option<(PagePtr, u32)>> {
        let mut level = 0;
        loop {
            let is_unused = |level: &Assembler| level.is_empty() && level.emitted() == 0;
            if self.levels[level..].iter().all(is_unused) {
                return Ok(None);
            }
            if self.levels[level].emitted() == 0
                && self.levels[level + 1..].iter().all(is_unused)
                && let Some(root) = self.levels[level].only_child()
            {
                assert!(
                    level > 0 && self.levels[..level].iter().all(Assembler::is_empty),
                    "every row is under the root"
                );
                return Ok(Some((root, level as u32)));
            }
            while let Some(cut) = self.levels[level].cut_at_end(if level == 0 { next } else { Next::Kept }) {
                self.emit(level, cut).await?;
            }
            level += 1;
        }
    }

    /// An old page: read ahead, copied from the pool, or read.
    async fn read_into(&mut self, ptr: &PagePtr, page: &mut AlignedBuf) -> Result<()> {
        let unit = self.writer.store().unit_bytes;
        let ahead = &self.read_ahead;
        let at = ptr.page_no.0.wrapping_sub(ahead.first_unit) as usize;
        if ptr.page_no.0 >= ahead.first_unit && at < ahead.bytes.len() / unit && ptr.unit_count == 1 {
            page.resize(unit);
            page.copy_from_slice(&ahead.bytes[at * unit..(at + 1) * unit]);
            return self.writer.store().decode(self.writer.cx(), page, ptr);
        }
        if !self.writer.store().pool.copy_into(ptr, page) {
            *page = self.writer.store().read_from_disk(self.writer.cx(), ptr).await?;
        }
        Ok(())
    }

    /// When leaves are rewritten one after the other: reads `ptr` and those that follow it on the disk in one request.
    async fn fill_read_ahead(&mut self, ptr: &PagePtr, node: &Node) -> Result<()> {
        let store = self.writer.store();
        let unit = store.unit_bytes as u64;
        let have = self.read_ahead.first_unit
            ..self.read_ahead.first_unit + self.read_ahead.bytes.len() as u64 / unit;
        if have.contains(&ptr.page_no.0) || store.pool.contains(ptr) {
            return Ok(());
        }
        let view = InnerView::new(&node.page);
        let following = (node.next_index..view.len()).map(|index| view.child(index).page_no.0);
        let run = following.zip(ptr.page_no.0 + 1..).take_while(|(found, next)| found == next).count();
        let count = (1 + run.min(READ_AHEAD_UNITS_MAX - 1)) as u64;
        if count == 1 {
            return Ok(());
        }
        probe!(self.writer.cx().hooks(), "merge: leaves read ahead");
        let cx = self.writer.cx();
        let bytes = cx.read(FileId::Data, ptr.page_no.0 * unit, (count * unit) as usize).await?;
        self.read_ahead = ReadAhead { first_unit: ptr.page_no.0, bytes };
        Ok(())
    }
}
