//! Spilling a large transaction's writes to disk (I7). They are first *frozen* and then written as *pieces*:
//! trees in the data file that only this transaction points to ([`crate::pages::SpilledTrees`]). After the
//! commit, the pieces are ordinary layers until a checkpoint merges them.
//!
//! A key's value in a piece is its versions, newest first, as the history writes them; the place of the timestamp has the
//! write's number. So statement visibility and rollback to a savepoint work as in memory: a version counts when its number is below a
//! limit and it was not undone. Of a tree whose keys were all put once, the rows are *plain*: value and number stand where a
//! committed row has its value and timestamp, so a checkpoint can take the leaves as they are.

pub mod flushed;
pub mod tiers;

use super::filter::Filter;
use super::frozen::FrozenWrites;
use super::{Footprint, key_hash};
use crate::pages::{
    CursorStep, LeafValue, LoneTree, LongValue, PageStore, Pin, RunCursor, RunEntry, SpilledTrees,
    TreeCursor, TreeGet, TreeVersion, encode_version, versions,
};
use orrery_base::kv::KeyRange;
use orrery_base::{Cx, PagePtr, Result, Timestamp, TreeId, probe};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Pages of a piece that are read together.
const READ_AHEAD_COUNT: usize = 16;

/// The numbers of writes that were rolled back after they had left the memory: spans, ends included, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Undone(Vec<(u32, u32)>);

impl Undone {
    /// The writes from `limit` to `last` are undone.
    pub fn add(&mut self, limit: u32, last: u32) {
        assert!(limit <= last, "a rollback undoes a range of writes");
        while self.0.last().is_some_and(|&(from, _)| from >= limit) {
            self.0.pop();
        }
        self.0.push((limit, last));
    }

    /// Whether this write is.
    #[inline]
    pub fn contains(&self, sequence: u32) -> bool {
        self.0.iter().any(|&(from, to)| (from..=to).contains(&sequence))
    }

    /// Whether one of the writes numbered from the first to the second may be.
    pub fn touches(&self, (first, last): (u32, u32)) -> bool {
        self.0.iter().any(|&(from, to)| from <= last && first <= to)
    }
}

/// The newest version numbered below `limit` that was not undone. Errors: XX001.
pub fn visible_version<'a>(bytes: &'a [u8], limit: u32, undone: &Undone) -> Result<Option<Option<&'a [u8]>>> {
    for version in versions(bytes) {
        let (number, value) = version?;
        if is_visible(number, limit, undone) {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

#[inline]
fn is_visible(Timestamp(number): Timestamp, limit: u32, undone: &Undone) -> bool {
    number < u64::from(limit) && !undone.contains(number as u32)
}

/// Where a piece has keys of one tree.
#[derive(Clone, Debug)]
pub struct Span {
    /// The first one.
    pub least: Vec<u8>,
    /// The last one.
    pub greatest: Vec<u8>,
    /// See the module.
    pub is_plain: bool,
}

impl Span {
    /// Whether a key from the first to the last may be in a range.
    pub fn reaches(&self, range: &KeyRange) -> bool {
        let from = match &range.start {
            Bound::Included(start) => *start <= self.greatest,
            Bound::Excluded(start) => *start < self.greatest,
            Bound::Unbounded => true,
        };
        from && match &range.end {
            Bound::Included(end) => *end >= self.least,
            Bound::Excluded(end) => *end > self.least,
            Bound::Unbounded => true,
        }
    }
}

/// A part of a transaction's writes on the disk. It never changes.
pub struct SpilledPiece {
    trees: SpilledTrees,
    /// `None`: there are too many pieces to have one for each.
    filter: Option<Filter>,
    /// Of each tree: what a sorted load adds comes after all pieces.
    spans: BTreeMap<TreeId, Span>,
    /// The least and the greatest number of its writes.
    pub marks: (u32, u32),
    /// What it will take in the trees, about.
    pub footprint: Footprint,
    /// How often its writes were merged ([`tiers`]).
    tier: u32,
    key_count: usize,
    /// What scans have read of it.
    scanned_unit_count: AtomicU64,
    /// Bytes of a key's versions, at most.
    value_bytes_max: u64,
}

impl SpilledPiece {
    /// Writes frozen writes out, after the piece `previous`; with a filter if that takes no more than `filter_bytes_max`. Errors: as
    /// [`PageStore::spill`].
    pub async fn write(
        pages: &Arc<PageStore>,
        cx: &Cx,
        frozen: &Arc<FrozenWrites>,
        previous: Option<Arc<SpilledPiece>>,
        filter_bytes_max: usize,
    ) -> Result<SpilledPiece> {
        assert!(frozen.key_count() > 0, "an empty write set is not spilled");
        let filter = Filter::with_capacity(frozen.key_count());
        let filter = (filter.byte_count() <= filter_bytes_max).then_some(filter);
        if let Some(filter) = &filter {
            frozen.each_key(&mut |tree, key| filter.insert(key_hash(tree, key)));
        } else {
            probe!(cx.hooks(), "spill: a piece without a filter");
        }
        let spans = frozen.spans();
        let mut run = FrozenRun::new(frozen.clone(), &spans);
        if let Some(previous) = previous {
            let has_columns = |tree: &TreeId| pages.tree_stats(previous.version(), *tree).column_bytes > 0;
            run.column_trees.extend(spans.keys().copied().filter(has_columns));
        }
        let trees = pages.spill(cx, &mut run).await?;
        debug_assert!(spans.keys().copied().eq(trees.version().trees()), "every spilled tree has its span");
        let stats = || spans.keys().map(|tree| pages.tree_stats(trees.version(), *tree));
        // Rows of column leaves may end up in row leaves.
        let unpacked_bytes = if stats().any(|it| it.column_bytes > 0) { frozen.footprint().bytes } else { 0 };
        let packed_bytes = unpacked_bytes.max(stats().map(|it| it.page_bytes).sum());
        let footprint = frozen.footprint().packed(
            packed_bytes,
            run.key_bytes_max + run.value_bytes_max,
            pages.page_unit_bytes() as u64,
        );
        let marks = frozen.marks();
        let (key_count, value_bytes_max) = (frozen.key_count(), run.value_bytes_max);
        Ok(SpilledPiece {
            trees,
            filter,
            spans,
            marks,
            footprint,
            tier: 0,
            key_count,
            scanned_unit_count: AtomicU64::new(0),
            value_bytes_max,
        })
    }

    /// How its trees are read.
    pub fn version(&self) -> &Arc<TreeVersion> {
        self.trees.version()
    }

    /// Whether it may have this key.
    #[inline]
    pub fn may_contain(&self, tree: TreeId, key: &[u8], hash: u64) -> bool {
        let Some(span) = self.spans.get(&tree) else { return false };
        key <= span.greatest.as_slice()
            && key >= span.least.as_slice()
            && self.filter.as_ref().is_none_or(|filter| filter.may_contain(hash))
    }

    /// Where it has keys of a tree.
    pub fn span(&self, tree: TreeId) -> Option<&Span> {
        self.spans.get(&tree)
    }

    /// One of its trees, if that can become a part of the database's as it is.
    pub fn lone_tree(&self, tree: TreeId, undone: &Undone, timestamp: Timestamp) -> Option<LoneTree> {
        let span = self.spans.get(&tree).filter(|span| span.is_plain && !undone.touches(self.marks))?;
        self.trees.lone_tree(tree, &span.greatest, timestamp)
    }

    fn is_plain(&self, tree: TreeId) -> bool {
        self.spans.get(&tree).is_some_and(|span| span.is_plain)
    }

    /// Bytes of memory taken.
    pub fn byte_count(&self) -> usize {
        self.filter.as_ref().map_or(0, Filter::byte_count)
    }

    /// What it says of a key to who may see writes below `limit`; a long value may be one that the caller has. Errors: XX001.
    pub(crate) fn get<R>(
        &self,
        pages: &PageStore,
        pin: &Pin<'_>,
        (tree, key, long): (TreeId, &[u8], &[LongValue]),
        (limit, undone): (u32, &Undone),
        found: impl FnOnce(Option<&[u8]>) -> R,
    ) -> Result<PieceGet<R>> {
        Ok(match pages.get_with(self.version(), pin, (tree, key), long)? {
            TreeGet::Missing(page) => PieceGet::Missing(page),
            TreeGet::Absent => PieceGet::Nothing,
            TreeGet::Found { value, timestamp } if self.is_plain(tree) => {
                match is_visible(timestamp, limit, undone) {
                    true => PieceGet::Found(found(Some(value))),
                    false => PieceGet::Nothing,
                }
            }
            TreeGet::Found { value, .. } => match visible_version(value, limit, undone)? {
                Some(value) => PieceGet::Found(found(value)),
                None => PieceGet::Nothing,
            },
        })
    }
}

/// The answer of [`SpilledPiece::get`].
pub enum PieceGet<R> {
    /// Nothing of this key: look further.
    Nothing,
    /// A page must be loaded first.
    Missing(PagePtr),
    /// What became of it.
    Found(R),
}

/// Frozen writes as a run for the page store.
struct FrozenRun {
    frozen: Arc<FrozenWrites>,
    /// And whether they are plain.
    trees: Vec<(TreeId, bool)>,
    /// Those that have column leaves in the piece before.
    column_trees: Vec<TreeId>,
    tree: usize,
    index: usize,
    /// A copy, since a merge asks for each entry several times.
    key: Vec<u8>,
    value: Vec<u8>,
    /// Of a plain row.
    number: Timestamp,
    value_bytes_max: u64,
    key_bytes_max: u64,
}

impl FrozenRun {
    fn new(frozen: Arc<FrozenWrites>, spans: &BTreeMap<TreeId, Span>) -> Self {
        let mut run = FrozenRun {
            frozen,
            trees: spans.iter().map(|(tree, span)| (*tree, span.is_plain)).collect(),
            column_trees: Vec::new(),
            tree: 0,
            index: 0,
            key: Vec::new(),
            value: Vec::new(),
            number: Timestamp::ZERO,
            value_bytes_max: 0,
            key_bytes_max: 0,
        };
        run.settle();
        run
    }

    fn settle(&mut self) {
        while let Some((tree, is_plain)) = self.trees.get(self.tree).copied() {
            self.value.clear();
            self.number = Timestamp::ZERO;
            let FrozenRun { frozen, index, value, number: plain_number, .. } = self;
            if frozen.each_version(tree, *index, &mut |number, version| {
                let number = Timestamp(u64::from(number));
                match version.filter(|_| is_plain) {
                    Some(version) => {
                        *plain_number = number;
                        value.extend_from_slice(version);
                    }
                    None => encode_version(value, number, version),
                }
            }) {
                self.value_bytes_max = self.value_bytes_max.max(self.value.len() as u64);
                self.frozen.key(tree, self.index).clone_into(&mut self.key);
                self.key_bytes_max = self.key_bytes_max.max(self.key.len() as u64);
                return;
            }
            (self.tree, self.index) = (self.tree + 1, 0);
        }
    }
}

impl RunCursor for FrozenRun {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let &(tree, _) = self.trees.get(self.tree)?;
        Some(RunEntry { tree, key: &self.key, timestamp: self.number, value: Some(&self.value) })
    }

    fn advance(&mut self) {
        self.index += 1;
        self.settle();
    }

    fn follows_columns(&self, tree: TreeId) -> bool {
        self.column_trees.contains(&tree)
    }
}

struct InputRow {
    at: usize,
    key_len: usize,
    value_len: usize,
}

/// The rows of one tree of a piece, a leaf at a time, copied out: for whoever merges several sources.
pub struct MergeInput {
    piece: Arc<SpilledPiece>,
    is_plain: bool,
    cursor: TreeCursor,
    bytes: Vec<u8>,
    rows: VecDeque<InputRow>,
    is_done: bool,
}

impl MergeInput {
    /// The rows of a range.
    pub fn new(piece: Arc<SpilledPiece>, tree: TreeId, range: KeyRange, reverse: bool) -> Self {
        let cursor = TreeCursor::new(piece.version().clone(), tree, range, reverse);
        let is_plain = piece.is_plain(tree);
        MergeInput { piece, is_plain, cursor, bytes: Vec::new(), rows: VecDeque::new(), is_done: false }
    }

    /// Whether it reads this piece.
    pub fn is_of(&self, piece: &Arc<SpilledPiece>) -> bool {
        Arc::ptr_eq(&self.piece, piece)
    }

    /// Whether a leaf must be read before it can say what comes next.
    #[inline]
    pub fn needs_io(&self) -> bool {
        self.rows.is_empty() && !self.is_done
    }

    /// Whether nothing comes after the rows that are copied out.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Rows copied out.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Row `index` of these: its key and its versions.
    pub fn row(&self, index: usize) -> (&[u8], &[u8]) {
        let row = &self.rows[index];
        self.bytes[row.at..row.at + row.key_len + row.value_len].split_at(row.key_len)
    }

    /// Forgets the first row.
    pub fn pop(&mut self) {
        debug_assert!(!self.rows.is_empty(), "a row is taken only after it was read");
        self.rows.pop_front();
    }

    /// The pages that will be read next, where that is known.
    pub fn upcoming(&self, pages: &PageStore, pin: &Pin<'_>) -> Vec<PagePtr> {
        self.cursor.upcoming(pages, pin, READ_AHEAD_COUNT)
    }

    /// Reads the next leaf. Answers a page that is missing; `long`: a long value that the caller has. Errors: XX001.
    pub fn fill(
        &mut self,
        pages: &PageStore,
        pin: &Pin<'_>,
        long: Option<&LongValue>,
    ) -> Result<Option<PagePtr>> {
        debug_assert!(!self.is_done, "a piece is not read past its end");
        if self.rows.is_empty() {
            self.bytes.clear();
        }
        self.piece.scanned_unit_count.fetch_add(1, Ordering::Relaxed);
        let leaf = match self.cursor.next(pages, pin)? {
            CursorStep::Missing(page) => return Ok(Some(page)),
            CursorStep::End => {
                self.is_done = true;
                return Ok(None);
            }
            CursorStep::Leaf(leaf) => leaf,
        };
        for row in 0..leaf.len() {
            let at = self.bytes.len();
            self.bytes.extend_from_slice(leaf.prefix());
            self.bytes.extend_from_slice(leaf.suffix(row));
            let key_len = self.bytes.len() - at;
            let value = match leaf.value(row) {
                LeafValue::Inline(value) => Some(value),
                LeafValue::Overflow(page, len) => {
                    let value = match long.and_then(|long| long.of(&page)) {
                        Some(value) => Some(value),
                        None => pages.overflow(pin, page, len)?,
                    };
                    if value.is_none() {
                        // The rows before it are taken; the input comes back for this one.
                        self.cursor.seek_from(&self.bytes[at..]);
                        self.bytes.truncate(at);
                        return Ok(self.rows.is_empty().then_some(page));
                    }
                    // All versions of a row that changes often may be far longer than a leaf.
                    self.piece.scanned_unit_count.fetch_add(page.unit_count.into(), Ordering::Relaxed);
                    value
                }
            };
            let value = value.expect("a missing one was answered");
            match self.is_plain {
                true => encode_version(&mut self.bytes, leaf.timestamp(row), Some(value)),
                false => self.bytes.extend_from_slice(value),
            }
            let value_len = self.bytes.len() - at - key_len;
            self.rows.push_back(InputRow { at, key_len, value_len });
        }
        Ok(None)
    }
}
