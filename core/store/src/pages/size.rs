//! The length of the data file: space is preallocated for checkpoints (I6), and an unused tail is truncated
//! while the database is open.
//!
//! A checkpoint that finds the file much longer than it was needed of late moves what is at its end to free units before,
//! within a budget. When neither generation nor a reader reaches the tail any more, it is cut off.
//!
//! - SIZE1: the file keeps what the last few checkpoints and reservations needed at once, so a steady state is left alone.
//! - SIZE2: where the pages of the tail hang is guessed from what they say of themselves. A wrong guess costs a page written for
//!   nothing, or leaves one where it is; what moves is decided by the pointers to it.
//! - SIZE3: the file grows and is cut by one task at a time, and nobody is given a unit of a tail that is being cut. A cut that was
//!   asked for may happen after its task was dropped, so whoever comes next waits for it.

use super::free_space::Extent;
use super::leaf::{Leaf, packed};
use super::page::{self, HEADER_BYTES, PageKind};
use super::{PageStore, inner::InnerView, open};
use crate::commit::async_mutex::AsyncMutex;
use orrery_base::PageNo;
use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, FileId};
use orrery_base::task::{IoReply, lock};
use orrery_base::{Cx, PagePtr, Result, TreeId, buggify, probe};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::Poll;

/// Checkpoints whose needs count.
const RECENT_COUNT: usize = 4;
/// Units that the smallest part of a checkpoint may take: paths in a tree and in the meta tree, split, with neighbours.
const CHECKPOINT_UNITS_MIN: u64 = 32;
/// One changed row rewrites a whole column leaf, which may grow by it.
const COLUMN_LEAF_RESERVE_BYTES: u64 = 1 << 20;
/// Unused units at the file's end that are not worth a cut.
const TAIL_UNITS_MAX: u64 = 64;
/// Units that any checkpoint may move; one that writes much may move half as much again.
const MOVED_UNITS_MIN: u64 = 1024;
/// Units that the last checkpoint of all may move.
const LAST_MOVED_UNITS_MAX: u64 = 32 << 10;
/// Bytes of one read of the tail.
const READ_BYTES_MAX: u64 = 1 << 20;

/// Units of the file that were needed at once, by checkpoint, the newest first (SIZE1).
#[derive(Debug)]
pub struct Demand {
    recent: [u64; RECENT_COUNT],
    /// Units that the last checkpoint wrote.
    written: u64,
}

impl Demand {
    /// Of a file just opened: all that it has may be needed.
    pub fn new(unit_count: u64) -> Self {
        Demand { recent: [unit_count; RECENT_COUNT], written: 0 }
    }

    /// Only the live units are needed, and the next checkpoint may move many.
    fn only(live: u64) -> Self {
        Demand { recent: [live; RECENT_COUNT], written: 2 * LAST_MOVED_UNITS_MAX }
    }

    fn saw(&mut self, unit_count: u64) {
        self.recent[0] = self.recent[0].max(unit_count);
    }

    /// A checkpoint is published that took the file to `busy` units and wrote `written` of them.
    pub fn end_checkpoint(&mut self, busy: u64, written: u64) {
        self.saw(busy);
        self.written = written;
        self.recent.rotate_right(1);
        self.recent[0] = 0;
    }

    fn peak(&self) -> u64 {
        self.recent.iter().copied().max().unwrap_or(0)
    }
}

/// Who changes the file's length (SIZE3).
#[derive(Default)]
pub struct Resizing {
    mutex: AsyncMutex,
    /// A cut on its way.
    cut: Mutex<Option<IoReply>>,
}

impl Resizing {
    /// Waits for a cut that was asked for. Errors: disk errors.
    async fn settle(&self) -> Result<(), DiskError> {
        std::future::poll_fn(|context| {
            let mut cut = lock(&self.cut);
            let Some(reply) = &mut *cut else { return Poll::Ready(Ok(())) };
            let answer = std::task::ready!(Pin::new(reply).poll(context));
            *cut = None;
            Poll::Ready(match answer {
                // Its task was dropped before anybody saw it.
                Err(error) if error.kind == DiskErrorKind::Abandoned => Ok(()),
                answer => answer.map(drop),
            })
        })
        .await
    }
}

/// What a checkpoint moves.
#[derive(Default)]
pub struct Tail {
    /// Where it begins.
    from: Option<u64>,
    /// Keys below which its pages hang, in order.
    keys: BTreeMap<TreeId, VecDeque<Vec<u8>>>,
    /// Further pages to write again, wherever they are. With a page, it has all that are above it.
    pages: BTreeSet<PageNo>,
    /// The leaves among those are to change their kind.
    pub converts: bool,
}

impl Tail {
    /// Whether a page reaches into it.
    #[inline]
    pub fn has(&self, ptr: &PagePtr) -> bool {
        self.from.is_some_and(|from| ptr.page_no.0 + u64::from(ptr.unit_count) > from)
            || self.pages.contains(&ptr.page_no)
    }

    /// Adds a page and the path from its tree's root.
    pub fn add(&mut self, tree: TreeId, path: &[PageNo]) {
        self.keys.entry(tree).or_default();
        self.pages.extend(path);
    }

    /// The keys that lead to it in one tree.
    pub fn take_keys(&mut self, tree: TreeId) -> VecDeque<Vec<u8>> {
        self.keys.remove(&tree).unwrap_or_default()
    }

    /// The trees that it has pages of and that were not asked for yet.
    pub fn trees(&self) -> Vec<TreeId> {
        self.keys.keys().copied().collect()
    }
}

impl PageStore {
    /// What the checkpoint that begins moves, if the file is much longer than it need be; no page is put there from now on.
    pub(super) async fn find_tail(&self, cx: &Cx) -> Tail {
        let (from, runs) = {
            let mut state = lock(&self.state);
            let mut keep = state.demand.peak().max(open::FIRST_FILE_BYTES / self.unit_bytes as u64);
            let unit_count = state.free.file_unit_count();
            if buggify!(cx.hooks(), "pages: half of a short file is its tail") {
                keep = unit_count / 2;
            } else if unit_count <= keep + keep / 4 + TAIL_UNITS_MAX {
                state.free.set_ceiling(None);
                return Tail::default();
            }
            let budget = MOVED_UNITS_MIN.max(state.demand.written / 2);
            let from = state.free.live().tail_start(keep + keep / 8, budget);
            state.free.set_ceiling(Some(from));
            (from, state.free.live().runs_from(from))
        };
        probe!(cx.hooks(), "pages: the file's tail is moved");
        let mut keys: BTreeMap<TreeId, Vec<Vec<u8>>> = BTreeMap::new();
        for run in runs {
            for (tree, key) in self.keys_of_run(cx, run).await {
                keys.entry(tree).or_default().push(key);
            }
        }
        let in_order = |mut keys: Vec<Vec<u8>>| {
            keys.sort();
            VecDeque::from(keys)
        };
        Tail {
            from: Some(from),
            pages: BTreeSet::new(),
            converts: false,
            keys: BTreeMap::from_iter(keys.into_iter().map(|(tree, keys)| (tree, in_order(keys)))),
        }
    }

    /// A key of each page that seems to begin in a run of units (SIZE2). What cannot be read stays where it is.
    async fn keys_of_run(&self, cx: &Cx, run: Extent) -> Vec<(TreeId, Vec<u8>)> {
        let (unit, mut found) = (self.unit_bytes as u64, Vec::new());
        let (mut at, end) = (run.start, run.start + run.count);
        while at < end {
            let count = (end - at).min(READ_BYTES_MAX / unit);
            let Ok(bytes) = cx.read(FileId::Data, at * unit, (count * unit) as usize).await else { break };
            let mut next = at;
            for (page_no, bytes) in (at..).zip(bytes.chunks_exact(self.unit_bytes)) {
                if page_no < next {
                    continue;
                }
                let Some(bytes) = self.page_beginning_with(cx, page_no..end, bytes).await else { continue };
                let bytes = &*bytes;
                next = page_no + u64::from(page::unit_count(bytes)).max(1);
                let tree = TreeId(page::tree_id(bytes));
                found.extend(self.key_of(cx, page_no, bytes).await.map(|key| (tree, key)));
            }
            at = next.max(at + count);
            if cx.charge((count * unit) as usize).await.is_err() {
                break;
            }
        }
        found
    }

    /// The page at the start of `units`, if one begins there: its first unit, or all of it if it is encrypted or a column leaf.
    async fn page_beginning_with<'a>(
        &self,
        cx: &Cx,
        units: Range<u64>,
        first_unit: &'a [u8],
    ) -> Option<Cow<'a, [u8]>> {
        let is_plain = self.cipher().is_none();
        if is_plain && page::number(first_unit) != units.start {
            return None;
        }
        if is_plain && page::kind_byte(first_unit) != PageKind::ColumnLeaf as u8 {
            return Some(first_unit.into());
        }
        let unit = self.unit_bytes as u64;
        let mut page = match u64::from(page::unit_count(first_unit)) {
            _ if !is_plain && page::u32_at(first_unit, 0) != 0 => return None,
            count if count == 0 || count > units.end - units.start => return None,
            1 => first_unit.to_vec(),
            count => cx.read(FileId::Data, units.start * unit, (count * unit) as usize).await.ok()?.to_vec(),
        };
        self.codec
            .decrypt(units.start, &mut page)
            .filter(|()| page.len() >= self.unit_bytes)
            .map(|()| page.into())
    }

    /// A key below which a page hangs, by its first unit.
    async fn key_of(&self, cx: &Cx, page_no: u64, first_unit: &[u8]) -> Option<Vec<u8>> {
        let kind = page::kind_byte(first_unit);
        if kind == PageKind::Overflow as u8 {
            let key_bytes = page::prefix_bytes(first_unit);
            if self.cipher().is_some() {
                return first_unit
                    .get(HEADER_BYTES + page::payload_bytes(first_unit) as usize..)?
                    .get(..key_bytes)
                    .map(<[u8]>::to_vec);
            }
            let payload_at = page_no * self.unit_bytes as u64 + HEADER_BYTES as u64;
            let file_bytes = self.file_unit_count() * self.unit_bytes as u64;
            let at = payload_at.checked_add(page::payload_bytes(first_unit)).filter(|at| *at < file_bytes)?;
            let key = cx.read(FileId::Data, at, key_bytes).await.ok()?;
            return (key_bytes > 0 && key.len() == key_bytes).then(|| key.to_vec());
        }
        page::verify_bounds(first_unit).ok()?;
        if packed::is_packed(first_unit) {
            return Some(Leaf::new(&packed::try_unpack(first_unit)?)?.key(0));
        }
        if let Some(leaf) = Leaf::new(first_unit) {
            return Some(leaf.key(0));
        }
        // The first child has no separator here; the one after it leads through the same page.
        let inner = (kind == PageKind::Inner as u8).then(|| InnerView::new(first_unit))?;
        (inner.len() > 1).then(|| inner.separator(1))
    }

    /// Units that a checkpoint needs for `bytes` of pages beside what each needs.
    fn units_for(&self, bytes: u64, state: &super::State) -> u64 {
        let (unit, file_units) = (self.unit_bytes as u64, state.free.file_unit_count());
        // The bitmap is written whole, beside the one that it replaces.
        let bitmap_units = 2 * (1 + (file_units / 8).div_ceil(unit));
        let column_bytes = if state.newest.has_columns { COLUMN_LEAF_RESERVE_BYTES } else { 0 };
        (bytes + column_bytes).div_ceil(unit) + CHECKPOINT_UNITS_MIN + bitmap_units
    }

    /// Makes sure that a checkpoint finds places for `bytes` of pages beside what each needs (I6); the file grows where
    /// it must. Errors: 53100, disk errors.
    pub async fn reserve(&self, cx: &Cx, bytes: u64) -> Result<()> {
        let missing = || {
            let mut state = lock(&self.state);
            let file_units = state.free.file_unit_count();
            let (free, wanted) = (state.free.free_unit_count(), self.units_for(bytes, &state));
            state.demand.saw(file_units - free + wanted);
            (free < wanted).then(|| file_units + (wanted - free))
        };
        if missing().is_none() {
            return Ok(());
        }
        let _alone = self.resizing.mutex.enter().await;
        match missing() {
            Some(unit_count) => Ok(self.grow_alone(cx, unit_count).await?),
            None => Ok(()),
        }
    }

    /// Makes the file longer, up to so many units.
    pub(super) async fn grow(&self, cx: &Cx, unit_count: u64) -> Result<(), DiskError> {
        let _alone = self.resizing.mutex.enter().await;
        self.grow_alone(cx, unit_count).await
    }

    async fn grow_alone(&self, cx: &Cx, unit_count: u64) -> Result<(), DiskError> {
        assert!(self.resizing.mutex.is_taken(), "one task resizes the file at a time (SIZE3)");
        // A file that could not be cut is long enough.
        let _ = self.resizing.settle().await;
        let len = unit_count * self.unit_bytes as u64;
        cx.disk(DiskOp::Allocate { file: FileId::Data, len, fill: false }).await?;
        lock(&self.state).free.grow(unit_count);
        Ok(())
    }

    /// The next checkpoint is the last one: it need not keep space for more, and may move much. Answers whether it is worth while, since the
    /// file has far more units before its last page than pages.
    pub fn expect_no_more(&self) -> bool {
        let mut state = lock(&self.state);
        let (live, end) = (state.free.live().set_count(), state.free.live().end());
        let is_loose = end > live + live / 4 + TAIL_UNITS_MAX;
        if is_loose {
            state.demand = Demand::only(live);
        }
        is_loose
    }

    /// Bytes of the pages that the newest superblock reaches.
    pub fn live_bytes(&self) -> u64 {
        lock(&self.state).free.live().set_count() * self.unit_bytes as u64
    }

    /// Lets the next checkpoint and cut disregard what the file needed of late (SIZE1).
    pub fn forget_demand(&self) {
        let mut state = lock(&self.state);
        state.demand = Demand::only(state.free.live().set_count());
    }

    /// Cuts the file after its last page, if much is unused there: at a clean close, when both generations are at one
    /// root. Errors: disk errors.
    pub async fn give_tail_back(&self, cx: &Cx) -> Result<()> {
        self.cut(cx, 0, TAIL_UNITS_MAX).await
    }

    /// Cuts the file's tail off as far as nothing reaches it, and nobody needed it of late or was promised it: `promised_bytes`
    /// of pages, as in [`PageStore::reserve`], which nobody may call meanwhile. Errors: disk errors.
    pub async fn shrink(&self, cx: &Cx, promised_bytes: u64) -> Result<()> {
        let keep = {
            let state = lock(&self.state);
            let file_units = state.free.file_unit_count();
            let busy = file_units - state.free.free_unit_count();
            state.demand.peak().max(busy + self.units_for(promised_bytes, &state))
        };
        self.cut(cx, keep, keep / 8 + TAIL_UNITS_MAX).await
    }

    async fn cut(&self, cx: &Cx, keep: u64, slack: u64) -> Result<()> {
        let _alone = self.resizing.mutex.enter().await;
        self.resizing.settle().await?;
        let unit = self.unit_bytes as u64;
        let unit_count_min = keep.max(open::FIRST_FILE_BYTES / unit);
        let Some(end) = lock(&self.state).free.cut_tail(unit_count_min, slack) else {
            return Ok(());
        };
        assert!(end * unit >= open::FIRST_FILE_BYTES, "a cut spares the superblocks");
        probe!(cx.hooks(), "pages: the file's tail is given back");
        debug_assert!(lock(&self.resizing.cut).is_none(), "one truncation is in flight at a time (SIZE3)");
        *lock(&self.resizing.cut) = Some(cx.submit(DiskOp::Truncate { file: FileId::Data, len: end * unit }));
        Ok(self.resizing.settle().await?)
    }
}
