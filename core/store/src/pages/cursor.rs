//! A cursor over one tree of one version: a leaf at a time, forward or backward.
//!
//! It keeps its path as pointers, not as pages, so it holds nothing in memory between calls, and it can be set after any
//! key of its range ([`TreeCursor::seek_after`]). A column leaf comes as several row leaves, unless the caller takes columns.

use super::inner::InnerView;
use super::leaf::{ColumnLeaf, Leaf, LeafValue, LeafView};
use super::page::{self, PageKind};
use super::pool::{Pin, Pool};
use super::tree::TreeVersion;
use super::{CursorStep, PageStore};
use orrery_base::kv::KeyRange;
use orrery_base::prefetch::Ahead;
use orrery_base::{AlignedBuf, PagePtr, Result, Timestamp, TreeId};
use std::ops::{Bound, Range};
use std::sync::Arc;

/// The rows of one leaf that are in a cursor's range, counted in scan order.
#[derive(Clone, Copy)]
pub struct LeafRows<'p> {
    leaf: LeafView<'p>,
    start: usize,
    end: usize,
    is_reverse: bool,
    /// The leaf after it: its memory is asked for while this one is read.
    next_leaf: Option<LeafView<'p>>,
}

impl<'p> LeafRows<'p> {
    #[inline]
    pub fn len(&self) -> usize {
        self.end - self.start
    }

    /// Whether there is none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    #[inline]
    fn row(&self, index: usize) -> usize {
        assert!(index < self.len(), "a row of the leaf");
        if self.is_reverse { self.end - 1 - index } else { self.start + index }
    }

    /// What all keys of the leaf begin with.
    #[inline]
    pub fn prefix(&self) -> &'p [u8] {
        self.leaf.prefix()
    }

    /// The rest of row `index`'s key.
    #[inline]
    pub fn suffix(&self, index: usize) -> &'p [u8] {
        self.leaf.suffix(self.row(index))
    }

    /// Row `index`'s value.
    #[inline]
    pub fn value(&self, index: usize) -> LeafValue<'p> {
        self.leaf.value(self.row(index))
    }

    /// Appends the values of rows `from` to `until` up to the first long one; none in a backward scan. On the way the first
    /// `wanted_bytes` of the next leaf's values are asked for: a scan over pages in memory mostly waits for that memory, and
    /// only about a dozen requests for it may be under way at once, so little more is asked for than will be read.
    #[inline]
    pub fn inline_values(
        &self,
        rows: Range<usize>,
        wanted_bytes: usize,
        into: &mut Vec<&'p [u8]>,
        ahead: &mut Ahead,
    ) {
        let Range { start: from, end: until } = rows;
        assert!(from <= until && until <= self.len(), "rows of the leaf");
        if self.is_reverse {
            return;
        }
        if let Some(next) = &self.next_leaf {
            next.prefetch_values(from..until, wanted_bytes);
        }
        self.leaf.inline_values(self.start + from..self.start + until, into, ahead);
    }

    /// How many bytes a row takes, on average.
    #[inline]
    pub fn mean_row_bytes(&self) -> usize {
        self.leaf.mean_row_bytes()
    }

    /// What a scan reads after this leaf.
    #[inline]
    pub fn ahead(&self) -> Ahead {
        self.next_leaf.map_or(Ahead::default(), |leaf| leaf.ahead())
    }

    /// When row `index` was committed.
    #[inline]
    pub fn timestamp(&self, index: usize) -> Timestamp {
        self.leaf.timestamp(self.row(index))
    }

    /// Not below any row's timestamp.
    #[inline]
    pub fn max_timestamp(&self) -> Timestamp {
        self.leaf.timestamp_max()
    }

    /// How many of the rows come before `key` in scan order, and whether `key` itself follows.
    #[inline]
    pub fn position(&self, key: &[u8]) -> (usize, bool) {
        let (row, found) = self.leaf.search(key).map_or_else(|row| (row, false), |row| (row, true));
        let found = found && row >= self.start && row < self.end;
        let index = match self.is_reverse {
            false => row.clamp(self.start, self.end) - self.start,
            true => self.end - (row + usize::from(found)).clamp(self.start, self.end),
        };
        (index, found)
    }
}

/// The rows of a column leaf that are in a cursor's range.
pub struct ColumnRows<'p> {
    pub block: orrery_column::Block<'p>,
    /// The page's number and version.
    pub id: (u64, u64),
    pub rows: Range<usize>,
}

/// What [`TreeCursor::next_of_any_kind`] gives.
pub enum LeafStep<'p> {
    Rows(CursorStep<'p>),
    Columns(ColumnRows<'p>),
}

/// Rows of a column leaf that are put together after a seek, and at most. Many a scan is for one row.
const WINDOW_ROW_COUNTS: Range<usize> = 8..512;

/// See the module.
pub struct TreeCursor {
    version: Arc<TreeVersion>,
    tree: TreeId,
    range: KeyRange,
    is_reverse: bool,
    /// The inner pages above the next leaf, from the root, each with the child to take next.
    path: Vec<(PagePtr, usize)>,
    place: Position,
    /// The leaf that the path leads to.
    leaf: Option<PagePtr>,
    /// Whether it is the first since the seek, and how many of its rows in the range were dealt with before.
    at_hand: (bool, usize),
    /// The two leaves after the next one, when they are known cheaply.
    following: [Option<PagePtr>; 2],
    /// Going forward, the children of the path's lowest page before this one are before the range's end with all their rows.
    whole_until: usize,
    /// Leaves after the first that were not in memory, since the last restart.
    miss_count: u32,
    /// A column leaf of which only the fields that the scan reads were loaded.
    projected: Option<(PagePtr, Arc<AlignedBuf>)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Position {
    /// Descend to the range's start.
    Seek,
    /// As `Seek`, unless the range starts inside this leaf, which the path leads to.
    Near(PagePtr),
    /// The leaf to take next; whether it is the first since the seek, and how many of its rows are to be passed over.
    At(PagePtr, bool, usize),
    /// The lowest page of the path has the next child, or is done.
    Climb,
    End,
}

impl TreeCursor {
    /// A cursor at the start of `range` (at its end, if reverse).
    pub fn new(version: Arc<TreeVersion>, tree: TreeId, range: KeyRange, is_reverse: bool) -> Self {
        TreeCursor {
            version,
            tree,
            range,
            is_reverse,
            path: Vec::new(),
            place: Position::Seek,
            leaf: None,
            at_hand: (true, 0),
            following: [None; 2],
            whole_until: 0,
            miss_count: 0,
            projected: None,
        }
    }

    /// Begins again with the keys that begin with `prefix`. Only forward cursors do.
    pub fn restart(&mut self, prefix: &[u8]) {
        assert!(!self.is_reverse, "a cursor that goes backward starts once");
        self.range.set_prefix(prefix);
        (self.whole_until, self.miss_count) = (0, 0);
        self.place = self.leaf.map_or(Position::Seek, Position::Near);
    }

    /// The version it reads.
    pub fn version(&self) -> &Arc<TreeVersion> {
        &self.version
    }

    /// Gives the leaf that came last once more, without its first `done` rows.
    pub fn set_back(&mut self, done: usize) {
        let leaf = self.leaf.expect("a leaf came before");
        debug_assert_ne!(
            self.place,
            Position::Seek,
            "a cursor is set back only to the leaf that it just gave"
        );
        let (is_first, before) = self.at_hand;
        self.place = Position::At(leaf, is_first, before + done);
    }

    /// Goes on after `key`, in scan direction.
    pub fn seek_after(&mut self, key: &[u8]) {
        let bound = Bound::Excluded(key.to_vec());
        if self.is_reverse {
            self.range.end = bound;
        } else {
            self.range.start = bound;
        }
        self.place = Position::Seek;
    }

    /// Goes on at `key`, in scan direction.
    pub fn seek_from(&mut self, key: &[u8]) {
        let bound = Bound::Included(key.to_vec());
        if self.is_reverse {
            self.range.end = bound;
        } else {
            self.range.start = bound;
        }
        self.place = Position::Seek;
    }

    /// The next leaf's rows in the range. Leaves without any are passed over.
    #[inline]
    pub fn next<'p>(&mut self, store: &PageStore, pin: &'p Pin<'_>) -> Result<CursorStep<'p>> {
        match self.next_of_any_kind(store, pin, false)? {
            LeafStep::Rows(step) => Ok(step),
            LeafStep::Columns(_) => unreachable!("columns come only to who takes them"),
        }
    }

    /// The same, but a forward cursor gives a column leaf as it is if `takes_columns`.
    pub fn next_of_any_kind<'p>(
        &mut self,
        store: &PageStore,
        pin: &'p Pin<'_>,
        takes_columns: bool,
    ) -> Result<LeafStep<'p>> {
        let missing = loop {
            let missing = match self.place {
                Position::End => return Ok(LeafStep::Rows(CursorStep::End)),
                Position::Near(ptr) => {
                    self.following = [None; 2];
                    let is_inside = self.starts_inside(&store.pool, pin, &ptr);
                    self.place = if is_inside { Position::At(ptr, true, 0) } else { Position::Seek };
                    None
                }
                Position::Seek => self.seek(&store.pool, pin)?,
                Position::Climb => self.climb(&store.pool, pin)?,
                Position::At(ptr, is_first, done) => {
                    let projected = || {
                        let (_, leaf) = self
                            .projected
                            .as_ref()
                            .filter(|(of, _)| *of == ptr && takes_columns && !self.is_reverse)?;
                        Some(pin.keep_shared(leaf))
                    };
                    let Some(page) = store.pool.lookup(pin, &ptr).or_else(projected) else { break ptr };
                    let leaf = Leaf::at(&ptr, page)?;
                    let rows = self.rows_in_range(&leaf, is_first, done);
                    self.at_hand = (is_first, done);
                    let rows = match leaf {
                        _ if rows.is_empty() => continue,
                        Leaf::Rows(leaf) => {
                            let (is_reverse, next_leaf) =
                                (self.is_reverse, self.look_ahead(&store.pool, pin));
                            LeafRows { leaf, start: rows.start, end: rows.end, is_reverse, next_leaf }
                        }
                        Leaf::Columns(ColumnLeaf { block, .. }) if takes_columns && !self.is_reverse => {
                            return Ok(LeafStep::Columns(ColumnRows {
                                block,
                                id: (ptr.page_no.0, ptr.version),
                                rows,
                            }));
                        }
                        Leaf::Columns(leaf) => self.window(&leaf, rows, pin),
                    };
                    return Ok(LeafStep::Rows(CursorStep::Leaf(rows)));
                }
            };
            if let Some(missing) = missing {
                break missing;
            }
        };
        Ok(LeafStep::Rows(CursorStep::Missing(missing)))
    }

    /// The next of these rows as a row leaf. The cursor stays at the rest.
    #[inline(never)]
    fn window<'p>(&mut self, leaf: &ColumnLeaf<'_>, rows: Range<usize>, pin: &'p Pin<'_>) -> LeafRows<'p> {
        let (is_reverse, done) = (self.is_reverse, self.at_hand.1);
        let count = rows.len().min((2 * done).clamp(WINDOW_ROW_COUNTS.start, WINDOW_ROW_COUNTS.end));
        let wanted = if is_reverse { rows.end - count..rows.end } else { rows.start..rows.start + count };
        let leaf = LeafView::new(pin.keep(leaf.window(wanted, is_reverse)));
        if leaf.len() < rows.len() {
            self.set_back(leaf.len());
        }
        LeafRows { leaf, start: 0, end: leaf.len(), is_reverse, next_leaf: None }
    }

    /// The next leaf and those that follow it in the lowest inner page, up to `count`, as far as they are not in memory:
    /// to be loaded together ([`PageStore::load_all`]) when the scan is going to take them.
    pub fn upcoming(&self, store: &PageStore, pin: &Pin<'_>, count: usize) -> Vec<PagePtr> {
        let Some((ptr, index)) = self.path.last() else { return vec![] };
        let Some(page) = store.pool.lookup(pin, ptr) else { return vec![] };
        let inner = InnerView::new(page);
        let mut children: Vec<PagePtr> = match self.is_reverse {
            false => (*index..inner.len().min(index + count)).map(|index| inner.child(index)).collect(),
            true => (index.saturating_sub(count)..*index).rev().map(|index| inner.child(index)).collect(),
        };
        if let Position::At(next, ..) = self.place {
            children.insert(0, next);
        }
        // The pool's room for pages read ahead is counted in units, and a column leaf has many.
        let mut unit_count = 0;
        children.retain(|child| {
            unit_count += child.unit_count as usize;
            unit_count <= count + 1 && store.pool.lookup(pin, child).is_none()
        });
        children
    }

    /// The units of its tree's column leaves, if the page is its next leaf.
    pub(super) fn column_units_if_next(&self, page: &PagePtr) -> Option<u32> {
        let is_next = matches!(self.place, Position::At(next, ..) if next == *page);
        self.version.root(self.tree).filter(|_| is_next).map(|root| root.column_unit_count)
    }

    pub(super) fn set_projected(&mut self, of: PagePtr, leaf: AlignedBuf) {
        self.projected = Some((of, Arc::new(leaf)));
    }

    /// If the page is the next leaf, and not the first: counts it, and returns how many were counted before.
    pub(super) fn count_miss(&mut self, missing: &PagePtr) -> Option<u32> {
        let before = (self.place == Position::At(*missing, false, 0)).then_some(self.miss_count)?;
        self.miss_count = before.saturating_add(1);
        Some(before)
    }

    /// The leaves of the range that follow the next one under the same parent, in scan order.
    pub(super) fn later_leaves(&self, pool: &Pool, pin: &Pin<'_>) -> Vec<PagePtr> {
        let Some((ptr, next)) = self.path.last() else { return vec![] };
        let Some(inner) = pool.peek(pin, ptr).map(InnerView::new) else { return vec![] };
        if !self.is_reverse {
            return (*next..inner.len())
                .take_while(|it| !self.ends_before(&inner, *it))
                .map(|it| inner.child(it))
                .collect();
        }
        let first = match &self.range.start {
            Bound::Included(key) | Bound::Excluded(key) => inner.child_index(key),
            Bound::Unbounded => 0,
        };
        (first..*next).rev().map(|it| inner.child(it)).collect()
    }

    /// Descends from the root to the leaf where the range begins. Answers a missing page.
    fn seek(&mut self, pool: &Pool, pin: &Pin<'_>) -> Result<Option<PagePtr>> {
        let Some(root) = self.version.root(self.tree) else {
            self.place = Position::End;
            return Ok(None);
        };
        let (mut ptr, height) = (root.ptr, root.height);
        self.path.clear();
        self.leaf = None;
        for _ in 1..height {
            let Some(inner) = inner_page(pool, pin, &ptr)? else { return Ok(Some(ptr)) };
            let index = match (self.is_reverse, &self.range.start, &self.range.end) {
                (false, Bound::Included(key) | Bound::Excluded(key), _) => inner.child_index(key),
                (false, Bound::Unbounded, _) => 0,
                (true, _, Bound::Included(key) | Bound::Excluded(key)) => inner.child_index(key),
                (true, _, Bound::Unbounded) => inner.len() - 1,
            };
            self.path.push((ptr, self.next_index(index)));
            ptr = inner.child(index);
            self.record_page(&inner, index);
        }
        (self.place, self.leaf) = (Position::At(ptr, true, 0), Some(ptr));
        Ok(None)
    }

    /// Whether the leaf has keys on both sides of the range's start, or the start itself: then no other leaf can begin the range.
    fn starts_inside(&self, pool: &Pool, pin: &Pin<'_>, ptr: &PagePtr) -> bool {
        let (Some(page), Bound::Included(start)) = (pool.lookup(pin, ptr), &self.range.start) else {
            return false;
        };
        let Some(leaf) = Leaf::new(page) else { return false };
        leaf.search(start).map_or_else(|at| at > 0 && at < leaf.len(), |_| true)
    }

    /// The pages after child `index` in a forward scan.
    fn following(&self, inner: &InnerView<'_>, index: usize) -> [Option<PagePtr>; 2] {
        let child = |index| (!self.is_reverse && index < inner.len()).then(|| inner.child(index));
        [child(index + 1), child(index + 2)]
    }

    /// The leaf after the one that was just found, its slots asked for; of the leaf after that, the header.
    fn look_ahead<'p>(&mut self, pool: &Pool, pin: &'p Pin<'_>) -> Option<LeafView<'p>> {
        let [next, after] = self.following;
        if let Some(after) = after {
            pool.prefetch_head(&after);
        }
        let page = pool.peek(pin, &next?)?;
        let leaf = (page::kind_byte(page) == PageKind::RowLeaf as u8).then(|| LeafView::new(page))?;
        leaf.prefetch_slots();
        Some(leaf)
    }

    /// The child to take after `index`. Backward, children are counted from 1, so that 0 is "none left".
    fn next_index(&self, index: usize) -> usize {
        if self.is_reverse { index } else { index + 1 }
    }

    /// Goes to the next leaf by the path. Changes nothing when a page is missing.
    fn climb(&mut self, pool: &Pool, pin: &Pin<'_>) -> Result<Option<PagePtr>> {
        let mut kept = self.path.len();
        let (mut ptr, mut index);
        let inner = loop {
            if kept == 0 {
                self.place = Position::End;
                return Ok(None);
            }
            (ptr, index) = self.path[kept - 1];
            let Some(inner) = inner_page(pool, pin, &ptr)? else { return Ok(Some(ptr)) };
            if if self.is_reverse { index > 0 } else { index < inner.len() } {
                break inner;
            }
            kept -= 1;
        };
        let depth = self.path.len();
        if kept == depth {
            // The usual case: the next child of the same page.
            let child = if self.is_reverse { index - 1 } else { index };
            if !self.is_reverse && child >= self.whole_until && self.ends_before(&inner, child) {
                self.place = Position::End;
                return Ok(None);
            }
            self.path[depth - 1].1 = self.next_index(child);
            let leaf = inner.child(child);
            (self.place, self.leaf) = (Position::At(leaf, false, 0), Some(leaf));
            self.following = self.following(&inner, child);
            return Ok(None);
        }
        let mut path = self.path[..kept - 1].to_vec();
        for level in kept - 1..depth {
            let Some(inner) = inner_page(pool, pin, &ptr)? else { return Ok(Some(ptr)) };
            if level > kept - 1 {
                index = if self.is_reverse { inner.len() } else { 0 };
            }
            let child = if self.is_reverse { index - 1 } else { index };
            path.push((ptr, self.next_index(child)));
            ptr = inner.child(child);
            self.record_page(&inner, child);
        }
        debug_assert_eq!(path.len(), depth, "all leaves are at the same depth");
        self.path = path;
        (self.place, self.leaf) = (Position::At(ptr, false, 0), Some(ptr));
        Ok(None)
    }

    /// Records what the lowest page of the path says beside its child `index`.
    fn record_page(&mut self, inner: &InnerView<'_>, index: usize) {
        self.following = self.following(inner, index);
        self.whole_until = match &self.range.end {
            _ if self.is_reverse => 0,
            Bound::Included(end) | Bound::Excluded(end) => inner.child_index(end),
            Bound::Unbounded => inner.len(),
        };
    }

    /// Whether the range ends at or before `child`'s lower bound.
    fn ends_before(&self, inner: &InnerView<'_>, child: usize) -> bool {
        match &self.range.end {
            Bound::Included(end) => child > 0 && inner.compare_separator(child, end).is_gt(),
            Bound::Excluded(end) => child > 0 && inner.compare_separator(child, end).is_ge(),
            Bound::Unbounded => false,
        }
    }

    /// Cuts the leaf by the range, leaves out the first `done` rows in scan order, and says where to go next.
    #[inline]
    fn rows_in_range(&mut self, leaf: &Leaf<'_>, is_first: bool, done: usize) -> Range<usize> {
        let (mut start, mut end) = (0, leaf.len());
        // The side where the scan began is cut in its first leaf only.
        if is_first || self.is_reverse {
            start = match &self.range.start {
                Bound::Included(key) => leaf.search(key).unwrap_or_else(|at| at),
                Bound::Excluded(key) => leaf.search(key).map_or_else(|at| at, |at| at + 1),
                Bound::Unbounded => 0,
            };
        }
        // The path has the number after the leaf's.
        let is_whole = self.path.last().is_some_and(|(_, next)| *next <= self.whole_until);
        if is_first && self.is_reverse || !self.is_reverse && !is_whole {
            end = match &self.range.end {
                Bound::Included(key) => leaf.search(key).map_or_else(|at| at, |at| at + 1),
                Bound::Excluded(key) => leaf.search(key).unwrap_or_else(|at| at),
                Bound::Unbounded => leaf.len(),
            };
        }
        let is_last = if self.is_reverse { start > 0 } else { end < leaf.len() };
        self.place = if is_last { Position::End } else { Position::Climb };
        let start = start.min(end);
        assert!(done <= end - start, "as many rows as were there before");
        if self.is_reverse { start..end - done } else { start + done..end }
    }
}

fn inner_page<'p>(pool: &Pool, pin: &'p Pin<'_>, ptr: &PagePtr) -> Result<Option<InnerView<'p>>> {
    let Some(page) = pool.lookup(pin, ptr) else { return Ok(None) };
    match page::kind_byte(page) == PageKind::Inner as u8 {
        true => Ok(Some(InnerView::new(page))),
        false => Err(page::wrong_kind(ptr, page)),
    }
}
