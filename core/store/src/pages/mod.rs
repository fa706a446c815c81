//! The page store: the data file with its superblocks, pages, buffer pool, free space and copy-on-write
//! B+ trees. The rest of the store hands it sorted runs ([`PageStore::checkpoint`]) and reads the trees of one
//! [`TreeVersion`] ([`PageStore::get`], [`PageStore::cursor`]).
//!
//! It upholds these rules of ARCHITECTURE.md:
//! - no page that a superblock copy or a live [`TreeVersion`] reaches is ever overwritten (I4);
//! - after a failed fsync nothing more is written (I5, [`PageStore::is_poisoned`]);
//! - a checkpoint that fails leaves everything as it was (I6);
//! - pages are immutable, so a pointer stays valid as long as its version is pinned (L4).
//!
//! It knows no transaction, no log and no memtable: [`StoreState`] is carried for its owner, not read.

mod assemble;
mod check;
mod checkpoint;
mod codec;
mod cursor;
mod damage;
mod epoch;
mod frame;
mod free_space;
mod heads;
mod history;
mod inner;
mod key_block;
mod layout;
mod leaf;
mod merge;
mod objects;
mod open;
mod page;
mod pool;
mod prefetch;
mod projection;
mod purge;
mod read_ahead;
mod rewrite;
mod salvage;
mod shape;
mod size;
mod spill;
mod spilled_leaves;
mod superblock;
mod tier;
mod tree;
mod wipe;
mod working_set;
mod writer;

pub use cursor::{ColumnRows, LeafRows, LeafStep, TreeCursor};
pub use damage::{Damage, LostPage};
pub use history::{History, HistoryPlan, HistoryRun, is_history};
pub(crate) use history::{
    KEY_PREFIX_BYTES as HISTORY_KEY_PREFIX_BYTES, encode_version, version_at, versions,
};
pub(crate) use inner::CHILD_FIXED_BYTES;
pub use key_block::read_keyring;
pub(crate) use layout::SCANS_PER_REWRITE;
pub use layout::{Layout, LayoutCause, LayoutDecision, LayoutSource, TreeLayout, TreeLayouts};
pub use leaf::LeafValue;
pub(crate) use leaf::ROW_FIXED_BYTES;
pub(crate) use objects::ObjectId;
pub use objects::{ObjectFolder, ObjectStore, read_object_folder, remove_object_folder};
pub(crate) use page::HEADER_BYTES;
pub(crate) use pool::SMALL_QUEUE_PER_MILLE;
pub use pool::{Pin, Reader};
pub(crate) use purge::{PurgeCursor, PurgeRules, TreeRule};
pub(crate) use rewrite::{Rewrite, RewriteCursor, Stale};
pub use salvage::{FileSalvage, Loss, TakeRow, TreeSalvage};
pub use shape::TreeShape;
pub use spill::{LoneTree, SpilledTrees};
pub(crate) use superblock::COUNTER_MAX;
pub use superblock::GROUP_BYTES_MAX;
pub use tier::{Residency, Tier, TreeTiers};
pub use tree::TreeVersion;
pub(crate) use wipe::{Unwiped, wipe_range};
pub use working_set::WorkingSet;

use crate::cipher::Cipher;
use free_space::FreeSpace;
use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::kv::KeyRange;
use orrery_base::prefetch::MemoryHint;
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, BoxFuture, Cx, Error, PagePtr, Result, Timestamp, TreeId, buggify};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use superblock::Superblock;

/// How to make or open a page store.
#[derive(Clone, Debug)]
pub struct PageStoreOptions {
    /// Bytes of a page unit, for [`PageStore::create`]; an existing file says its own.
    pub page_unit_bytes: usize,
    /// Bytes of pages kept in memory.
    pub pool_budget_bytes: u64,
    /// As in [`crate::StoreOptions`].
    pub huge_pages: Option<MemoryHint>,
    /// The new database's id, for [`PageStore::create`].
    pub database_id: [u8; 16],
    /// As in [`crate::StoreOptions`].
    pub encryption: Option<crate::Encryption>,
    /// As in [`crate::StoreOptions`].
    pub object_store: Option<Arc<dyn ObjectStore>>,
}

/// A place in the log. The page store carries it and does not look inside.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The segment's number.
    pub segment: u64,
    /// The segment's salt.
    pub salt: u64,
    /// The number of the next batch.
    pub batch_no: u64,
    /// Bytes from the segment's start.
    pub offset: u64,
    /// The checksum of the batch before, to which the next one is chained.
    pub chain_checksum: u32,
}

/// What the superblock says beside the roots: the log's half of the store owns the meaning.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoreState {
    /// Replay starts here.
    pub log_position: LogPosition,
    /// The newest commit contained in the trees.
    pub commit_timestamp: Timestamp,
    /// Upper bound of handed-out time.
    pub clock_bound: Timestamp,
    /// High-water mark of transaction ids.
    pub next_txn_id: u64,
    /// Reserved: 0.
    pub oldest_unsealed_txn: u64,
    /// Clean close: both generations at one root, log empty.
    pub clean: bool,
    /// Of a cluster's node: at most [`GROUP_BYTES_MAX`].
    pub group: Option<Vec<u8>>,
}

/// Facts of the superblock chosen at open, or of the newest one written since.
#[derive(Clone, Debug, PartialEq)]
pub struct SuperblockInfo {
    /// The newest generation's sequence number.
    pub sequence: u64,
    /// The database's id.
    pub database_id: [u8; 16],
    /// The older generation's state, where it is known: the log may be freed only up to its position.
    pub older: Option<StoreState>,
    /// Superblock copies found damaged at open, in words.
    pub damaged_copies: Vec<String>,
}

/// The answer of a point lookup in the trees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TreeGet<'p> {
    /// The row.
    Found {
        /// Its value, in place or kept by the pin.
        value: &'p [u8],
        /// When it was committed.
        timestamp: Timestamp,
    },
    /// No such key in this version.
    Absent,
    /// A page (of the tree, or of a long value) is not in memory: [`PageStore::load`] it and ask again.
    Missing(PagePtr),
}

/// What a checkpoint does beside merging its run.
#[derive(Clone, Copy)]
pub struct CheckpointExtras<'a> {
    /// Run entries of these trees start them again.
    pub dropped_trees: &'a [TreeId],
    /// What becomes of replaced versions.
    pub history: &'a HistoryPlan,
    /// A tree, and the bytes that take the place of all its rows: see [`crate::CheckpointMetadata`].
    pub checkpoint_metadata: Option<(TreeId, &'a [u8])>,
    /// The checkpoint goes on from what this has left of the trees.
    pub damage: Option<&'a Damage>,
}

/// Fields of the superblock that no checkpoint changes.
#[derive(Default)]
pub(crate) struct Amendment {
    pub keyring: Option<Arc<orrery_cipher::Keyring>>,
    pub erased_through: Option<u64>,
    pub has_objects: Option<bool>,
    pub advances_object_epoch: bool,
}

/// One entry of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RunEntry<'a> {
    pub tree: TreeId,
    pub key: &'a [u8],
    /// When it was committed.
    pub timestamp: Timestamp,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// A sorted run: entries by (tree, key), each key once.
pub trait RunCursor: Send {
    /// The entry under the cursor; `None` at the end.
    fn entry(&self) -> Option<RunEntry<'_>>;
    /// Goes to the next entry.
    fn advance(&mut self);
    /// Whether the entry under the cursor replaces others of the same run.
    fn has_older(&self) -> bool {
        false
    }
    /// The versions that the entry under the cursor replaces in the same run, newest first.
    fn older(&self, _each: &mut dyn FnMut(Timestamp, Option<&[u8]>)) {}
    /// From the entry under the cursor on, the run is this tree up to its greatest key: its leaves may be taken as they are, and the
    /// cursor goes on after them with [`RunCursor::pass_lone_tree`].
    #[inline]
    fn lone_tree(&self) -> Option<&LoneTree> {
        None
    }
    /// See [`RunCursor::lone_tree`].
    fn pass_lone_tree(&mut self) {}
    /// Whether the run's rows of this tree continue a load that has made column leaves.
    fn follows_columns(&self, _tree: TreeId) -> bool {
        false
    }
    /// The trees that have range tombstones in the run, in order. They may have no entry.
    fn trees_with_ranges(&self) -> Vec<TreeId> {
        Vec::new()
    }
    /// Those of one tree, newest first. They delete old rows; the entries have them applied already.
    fn range_tombstones(&self, _tree: TreeId) -> Vec<crate::RangeTombstone> {
        Vec::new()
    }
    /// Whether pages must be read before the cursor stands anywhere: it is asked nothing else until
    /// [`RunCursor::load`] read them. To be asked after each [`RunCursor::advance`], and of a new cursor.
    #[inline]
    fn needs_io(&self) -> bool {
        false
    }
    /// Reads them. Errors: XX001, disk errors.
    fn load<'a>(&'a mut self, _store: &'a PageStore, _cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

/// A long value outside of the pool.
pub(crate) struct LongValue {
    ptr: PagePtr,
    page: AlignedBuf,
}

impl LongValue {
    /// Its bytes, if it is the one of this page.
    pub fn of(&self, ptr: &PagePtr) -> Option<&[u8]> {
        (self.ptr == *ptr).then(|| page::payload(&self.page))
    }
}

/// What [`TreeCursor::next`] gives.
pub enum CursorStep<'p> {
    /// The rows of the next leaf that are in the range.
    Leaf(LeafRows<'p>),
    /// A page is not in memory: [`PageStore::load`] it and call again.
    Missing(PagePtr),
    /// The range is done.
    End,
}

/// What a tree is estimated to hold. No I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TreeStats {
    pub entry_count: u64,
    /// Bytes of its pages, overflow pages included.
    pub page_bytes: u64,
    /// Of these, its column leaves.
    pub column_bytes: u64,
    /// Levels; 0 for an empty tree.
    pub height: u32,
    /// The newest row.
    pub max_timestamp: Timestamp,
}

/// What a checkpoint did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointReport {
    /// The new generation's sequence number.
    pub sequence: u64,
    /// Entries of the run.
    pub entry_count: u64,
    /// Leaves written.
    pub leaf_count: u64,
    /// Leaves that large transactions had written, taken as they are.
    pub adopted_leaf_count: u64,
    /// Bytes written, superblocks included.
    pub bytes_written: u64,
}

/// Something wrong, found by [`PageStore::check`].
#[derive(Clone, Debug, PartialEq)]
pub struct CheckFinding {
    /// Where: a page, a tree, a superblock copy.
    pub place: String,
    pub message: String,
}

impl core::fmt::Display for CheckFinding {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

/// What [`PageStore::check`] went through.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckSummary {
    /// Trees of the newest generation.
    pub tree_count: u64,
    /// Their rows.
    pub entry_count: u64,
    /// Pages read, both generations.
    pub page_count: u64,
    /// Units of the file that nothing reaches.
    pub free_unit_count: u64,
    /// Units that are taken although neither generation reaches them: readers, spilled write sets and attempts under way hold them.
    pub held_unit_count: u64,
    /// Findings reported.
    pub finding_count: u64,
}

/// Figures of the buffer pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolStats {
    /// Budget.
    pub budget_bytes: u64,
    /// Pages in memory.
    pub used_bytes: u64,
    /// The most there ever were.
    pub peak_bytes: u64,
    /// Of these, the pages loaded last, which stay whatever the budget.
    pub recent_bytes: u64,
    pub page_count: u64,
    /// Pages found in memory so far; a few of each reader are not counted yet.
    pub hit_count: u64,
    /// Pages loaded from the disk so far.
    pub load_count: u64,
    /// Pages thrown out so far.
    pub evicted_count: u64,
}

/// Bytes of one read, at most, when pages are loaded together.
const LOAD_BYTES_MAX: u64 = 1 << 20;

/// The page store of one data file.
pub struct PageStore {
    pool: Arc<pool::Pool>,
    unit_bytes: usize,
    codec: codec::PageCodec,
    /// Superblock copies found damaged at open.
    damaged_copies: Vec<String>,
    state: Mutex<State>,
    resizing: size::Resizing,
    layouts: layout::Layouts,
    is_writing: AtomicBool,
    is_poisoned: AtomicBool,
    is_suspect: AtomicBool,
}

struct State {
    current: Arc<TreeVersion>,
    /// Published versions, oldest first; those nobody holds are dropped from the list.
    versions: Vec<Weak<TreeVersion>>,
    free: FreeSpace,
    demand: size::Demand,
    newest: Superblock,
    /// Both copies of the newest are known durable: they were written since the database was opened.
    is_newest_whole: bool,
    older: Option<Superblock>,
    /// The copies of both as they were found at open, until it is known that the disk has them.
    found_copies: Vec<(u64, AlignedBuf)>,
    /// The last version number used, by failed checkpoints too: a page's number and version together are used once.
    last_version: u64,
}

impl PageStore {
    /// Makes a new data file. Errors: 55000 when there is one with data already, 58000 when the file is not ours, 22023
    /// for an impossible page unit, disk errors.
    pub async fn create(cx: &Cx, options: PageStoreOptions, state: StoreState) -> Result<Arc<PageStore>> {
        open::create(cx, options, state).await
    }

    /// Opens: chooses the newest valid superblock. Errors: 58P01 where there is no database (or its creation never
    /// finished), 58000 where the file is not ours, XX001 for damage.
    pub async fn open(cx: &Cx, options: PageStoreOptions) -> Result<(Arc<PageStore>, StoreState)> {
        open::open(cx, options, false).await
    }

    /// Opens the *older* generation: for salvage, and for the injected bug that falls back to it. XX001 without one.
    pub async fn open_older(cx: &Cx, options: PageStoreOptions) -> Result<(Arc<PageStore>, StoreState)> {
        open::open(cx, options, true).await
    }

    /// Makes the superblocks durable that were found at open: the process that wrote them may have died before its sync, or the sync
    /// failed and the bytes are in the page cache alone. To be called before anything is written that relies on them: what is free by
    /// them may be in use by those that the disk has. Once is enough. Errors: disk errors.
    pub async fn write_superblocks_again(&self, cx: &Cx) -> Result<()> {
        let copies = lock(&self.state).found_copies.clone();
        if copies.is_empty() {
            return Ok(());
        }
        for (at, copy) in copies {
            cx.write(FileId::Data, at, copy).await?;
        }
        cx.sync(FileId::Data).await?;
        lock(&self.state).found_copies.clear();
        Ok(())
    }

    /// Whether it has no superblocks but the two that [`PageStore::create`] writes.
    pub(crate) fn is_as_created(&self) -> bool {
        lock(&self.state).newest.sequence <= 2
    }

    /// Facts for recovery and for freeing the log.
    pub fn superblock_info(&self) -> SuperblockInfo {
        let state = lock(&self.state);
        SuperblockInfo {
            sequence: state.newest.sequence,
            database_id: state.newest.database_id,
            older: state.older.as_ref().map(|older| older.state.clone()),
            damaged_copies: self.damaged_copies.clone(),
        }
    }

    /// The newest published version; holding it pins its pages (I4).
    pub fn current(&self) -> Arc<TreeVersion> {
        lock(&self.state).current.clone()
    }

    /// A reader slot: one for each transaction or scan.
    pub fn reader(&self) -> Reader {
        Reader::new(&self.pool)
    }

    /// Reads one key. Errors: XX001.
    #[inline]
    pub fn get<'p>(
        &self,
        version: &TreeVersion,
        pin: &'p Pin<'_>,
        tree: TreeId,
        key: &[u8],
    ) -> Result<TreeGet<'p>> {
        let found = tree::get(&self.pool, version, pin, tree, key);
        if let Ok(TreeGet::Missing(page)) = &found
            && page.unit_count > 1
        {
            self.count_miss(tree, page.unit_count.into());
        }
        found
    }

    /// Prefetches the memory that [`PageStore::get`] will read for each of these keys.
    pub fn prefetch_keys(&self, version: &TreeVersion, pin: &Pin<'_>, tree: TreeId, keys: &[&[u8]]) {
        prefetch::prefetch_keys(&self.pool, version, pin, tree, keys);
    }

    /// Like [`PageStore::get`]; a long value may be one that the caller has.
    pub(crate) fn get_with<'p>(
        &self,
        version: &TreeVersion,
        pin: &'p Pin<'_>,
        (tree, key): (TreeId, &[u8]),
        long: &'p [LongValue],
    ) -> Result<TreeGet<'p>> {
        tree::get_with(&self.pool, version, pin, (tree, key), long)
    }

    /// A long value's bytes; `None` when its page must be loaded first.
    pub fn overflow<'p>(&self, pin: &'p Pin<'_>, ptr: PagePtr, len: usize) -> Result<Option<&'p [u8]>> {
        tree::overflow(&self.pool, pin, &ptr, len)
    }

    /// Brings a page in, verified. Several loads of one page do no harm. Errors: XX001, disk errors.
    pub async fn load(&self, cx: &Cx, ptr: PagePtr) -> Result<()> {
        let page = self.read_from_disk(cx, &ptr).await?;
        self.pool.insert(&ptr, &page, true);
        if buggify!(cx.hooks(), "pages: gone before it is looked at") {
            self.pool.remove(ptr.page_no.0);
        }
        Ok(())
    }

    /// Like [`PageStore::load`], but a long value of several units is returned instead, since the pool may be too small for it.
    pub(crate) async fn load_unless_long(&self, cx: &Cx, ptr: PagePtr) -> Result<Option<LongValue>> {
        if ptr.unit_count == 1 {
            return self.load(cx, ptr).await.map(|()| None);
        }
        let page = self.read_from_disk(cx, &ptr).await?;
        if page::kind_byte(&page) == page::PageKind::Overflow as u8 {
            return Ok(Some(LongValue { ptr, page }));
        }
        self.pool.insert(&ptr, &page, true);
        Ok(None)
    }

    /// Brings pages in together: what is side by side on the disk comes in one read, and all reads are in flight at
    /// once. For scans: see [`TreeCursor::upcoming`]. Errors: XX001, disk errors.
    pub async fn load_all(&self, cx: &Cx, ptrs: &[PagePtr]) -> Result<()> {
        let mut sorted = ptrs.to_vec();
        sorted.sort_by_key(|ptr| ptr.page_no);
        sorted.dedup();
        let unit = self.unit_bytes as u64;
        let units_max = LOAD_BYTES_MAX / unit;
        let mut groups: Vec<(u64, u64, Vec<PagePtr>)> = Vec::new();
        let file_unit_count = self.file_unit_count();
        for ptr in sorted {
            page::verify_place(&ptr, file_unit_count)?;
            let (start, count) = (ptr.page_no.0, u64::from(ptr.unit_count));
            match groups.last_mut() {
                Some((first, units, group)) if *first + *units == start && *units + count <= units_max => {
                    *units += count;
                    group.push(ptr);
                }
                _ => groups.push((start, count, vec![ptr])),
            }
        }
        let read = |first: u64, units: u64| {
            cx.submit(DiskOp::Read { file: FileId::Data, offset: first * unit, len: (units * unit) as usize })
        };
        let replies: Vec<_> = groups.iter().map(|(first, units, _)| read(*first, *units)).collect();
        for ((first, _, group), reply) in groups.into_iter().zip(replies) {
            let DiskReply::Read(mut bytes) = reply.await? else {
                return Err(Error::internal("the driver answered another question"));
            };
            for ptr in group {
                let at = ((ptr.page_no.0 - first) * unit) as usize;
                match bytes.get_mut(at..at + ptr.unit_count as usize * self.unit_bytes) {
                    Some(page) => self.decode_into_pool(cx, page, &ptr)?,
                    // A short read: the rest comes alone.
                    None => self.load(cx, ptr).await?,
                }
                cx.charge(self.unit_bytes).await?;
            }
        }
        Ok(())
    }

    /// A cursor over the rows of `range`, backwards if `reverse`.
    pub fn cursor(
        &self,
        version: Arc<TreeVersion>,
        tree: TreeId,
        range: KeyRange,
        reverse: bool,
    ) -> TreeCursor {
        TreeCursor::new(version, tree, range, reverse)
    }

    /// Cuts `range` into at most `parts` pieces by page boundaries in memory.
    pub fn split(
        &self,
        version: &TreeVersion,
        tree: TreeId,
        range: &KeyRange,
        parts: usize,
    ) -> Vec<KeyRange> {
        let reader = self.reader();
        tree::split(&self.pool, &reader.pin(), version, tree, range, parts)
    }

    /// A tree's figures.
    pub fn tree_stats(&self, version: &TreeVersion, tree: TreeId) -> TreeStats {
        tree::stats(version, tree, self.unit_bytes)
    }

    /// What a tree is made of, from reading all of its pages but long values'. Reads from the disk, bypassing the pool. Errors: XX001,
    /// disk errors, 57014.
    pub async fn tree_shape(&self, cx: &Cx, version: &TreeVersion, tree: TreeId) -> Result<TreeShape> {
        shape::shape(self, cx, version, tree).await
    }

    /// Merges a run into the trees and makes it durable: pages, sync, superblock copies, sync, publish.
    /// `before_superblock` is awaited after the pages' sync.
    ///
    /// Errors: 55006 when another one runs; 53100; disk errors;
    /// XX001. On any error nothing is published and the old version stays (I6). When a sync failed,
    /// [`PageStore::is_poisoned`] is true afterwards (I5). Dropping it drops the checkpoint; dropped while the superblock
    /// is being written, it poisons.
    pub async fn checkpoint(
        &self,
        cx: &Cx,
        run: &mut dyn RunCursor,
        extras: CheckpointExtras<'_>,
        state: StoreState,
        before_superblock: BoxFuture<'_, Result<()>>,
    ) -> Result<CheckpointReport> {
        checkpoint::checkpoint(self, cx, run, extras, None, state, before_superblock).await
    }

    /// Writes a run as trees that no superblock reaches; see [`SpilledTrees`]. It may run beside a checkpoint. Errors: 53100, 58030, disk errors.
    pub async fn spill(self: &Arc<Self>, cx: &Cx, run: &mut dyn RunCursor) -> Result<SpilledTrees> {
        spill::spill(self, cx, run).await
    }

    /// Rewrites the other generation, so that both are at one root with the newest one's trees; it gets `state`. A clean
    /// close is a checkpoint and a seal with the same state.
    pub async fn seal(&self, cx: &Cx, state: StoreState) -> Result<()> {
        checkpoint::seal(self, cx, state, Amendment::default()).await
    }

    /// Like [`PageStore::seal`] with the newest state, but changes the keyring or the progress of erasures.
    pub(crate) async fn amend(&self, cx: &Cx, amendment: Amendment) -> Result<()> {
        checkpoint::seal(self, cx, self.newest_state(), amendment).await
    }

    /// The number of the last erasure that is complete here.
    pub(crate) fn erased_through(&self) -> u64 {
        lock(&self.state).newest.erased_through
    }

    /// Panics unless the two superblocks, the current version, the free space and the pool agree.
    pub(crate) fn verify_state(&self) {
        let state = lock(&self.state);
        let (newest, current) = (&state.newest, &state.current);
        assert!(newest.sequence <= state.last_version, "a version number would be used twice");
        assert!(current.sequence <= newest.sequence, "a version was published before its superblock (CKPT1)");
        assert_eq!(current.meta, newest.meta, "readers and recovery would see different trees");
        assert_eq!(
            current.state.commit_timestamp, newest.state.commit_timestamp,
            "the superblock claims other commits than the trees hold"
        );
        if let Some(older) = &state.older {
            assert_ne!(
                older.generation, newest.generation,
                "a checkpoint would overwrite both superblocks (CKPT2)"
            );
            assert!(older.sequence < newest.sequence, "recovery would choose the older superblock");
        }
        state.free.verify();
        drop(state);
        self.pool.verify();
    }

    /// What the newest superblock says.
    pub fn newest_state(&self) -> StoreState {
        lock(&self.state).newest.state.clone()
    }

    /// Whether a sync failed: nothing more is written until the database is opened again (I5).
    pub fn is_poisoned(&self) -> bool {
        self.is_poisoned.load(Ordering::Acquire)
    }

    /// Whether a reader, a checkpoint or a check has met damage.
    pub(crate) fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::SeqCst)
    }

    pub(crate) fn set_suspect(&self, is_suspect: bool) {
        self.is_suspect.store(is_suspect, Ordering::SeqCst);
    }

    /// Walks every page of both generations and says what is wrong where. Reads from the disk, bypassing the pool. Errors:
    /// disk errors and cancellation; damage is reported, not an error. A checkpoint may run beside it.
    pub async fn check(
        &self,
        cx: &Cx,
        report: &mut (dyn FnMut(CheckFinding) + Send),
    ) -> Result<CheckSummary> {
        check::check(self, cx, report).await
    }

    /// Changes the pool's budget; pages over it are thrown out at once.
    pub fn set_pool_budget(&self, bytes: u64) {
        self.pool.set_budget(bytes.max(open::pool_budget_min(self.unit_bytes)));
    }

    pub(crate) fn set_small_queue_share(&self, per_mille: u64) {
        self.pool.set_small_queue_share(per_mille);
    }

    /// Throws out all pages but those loaded last.
    pub fn empty_pool(&self) {
        let budget = self.pool.stats().budget_bytes;
        self.pool.set_budget(0);
        self.pool.set_budget(budget);
    }

    /// The pool's figures.
    pub fn pool_stats(&self) -> PoolStats {
        self.pool.stats()
    }

    /// Bytes of a page unit.
    pub fn page_unit_bytes(&self) -> usize {
        self.unit_bytes
    }

    /// A page's bytes, from the pool or the disk, for whoever changes trees.
    async fn read_page(&self, cx: &Cx, ptr: &PagePtr) -> Result<AlignedBuf> {
        let mut page = AlignedBuf::default();
        if self.pool.copy_into(ptr, &mut page) {
            return Ok(page);
        }
        self.read_from_disk(cx, ptr).await
    }

    async fn read_from_disk(&self, cx: &Cx, ptr: &PagePtr) -> Result<AlignedBuf> {
        let mut page = self.codec.read_stored(cx, ptr, self.file_unit_count()).await?;
        self.decode(cx, &mut page, ptr)?;
        Ok(page)
    }

    /// How many page units the file has.
    pub(crate) fn file_unit_count(&self) -> u64 {
        lock(&self.state).free.file_unit_count()
    }

    pub(crate) fn cipher(&self) -> Option<&Arc<Cipher>> {
        self.codec.cipher.as_ref()
    }

    fn loader<'c>(&self, cx: &'c Cx) -> open::Loader<'c> {
        open::Loader { cx, codec: self.codec.clone(), file_unit_count: self.file_unit_count() }
    }

    fn decode(&self, cx: &Cx, page: &mut AlignedBuf, ptr: &PagePtr) -> Result<()> {
        self.codec.decode(cx, page, ptr).inspect_err(|_| self.note_damage(ptr))
    }

    fn note_damage(&self, ptr: &PagePtr) {
        if !objects::is_remote(ptr) {
            self.set_suspect(true);
        }
    }

    fn decode_into_pool(&self, cx: &Cx, stored: &mut [u8], ptr: &PagePtr) -> Result<()> {
        let unpacked = self.codec.verify(cx, stored, ptr).and_then(|()| leaf::packed::unpacked(stored, ptr));
        let unpacked = unpacked.inspect_err(|_| self.note_damage(ptr))?;
        self.pool.insert(ptr, unpacked.as_deref().unwrap_or(stored), true);
        Ok(())
    }
}
