//! The buffer pool: immutable pages in memory, found by a flat table from page number to frame.
//!
//! - A lookup takes no lock and writes nothing but a two-bit counter: table entry, frame head, page.
//! - Pages are immutable (L4), so there is no dirty bit and no write-back; the table may hold an old version of a page
//!   number, so the frame's version and checksum are compared with the pointer's.
//! - Eviction is S3-FIFO (Yang et al., "FIFO queues are all you need for cache eviction", 2023): new pages enter a small
//!   queue and leave it early unless they are touched again, so a scan does not wash the pool out.
//! - Frames unlinked from the table are freed when no pin can see them ([`super::epoch`]).
//!
//! All changes of the table happen under one mutex; only lookups run beside it.
//!
//! - The pages loaded last stay, whatever the budget: a way down and the long value at its end must be in memory together,
//!   or their reader would go round for ever.
//!
//! - POOL1: a frame that the table points to is alive.
//! - POOL2: a frame is freed once: from `limbo` when its tag is older than every pin, or when the pool is
//!   dropped.
//! - POOL3: a linked frame's bytes are never written again, except for its atomics.
#![allow(unsafe_code, reason = "frames are plain memory, shared with readers that hold no lock")]

mod ghosts;
mod tiers;

use super::epoch::{Epochs, Slot};
use super::frame::{Frame, Frames};
use super::objects::is_remote_page;
use super::{PoolStats, Tier};
use orrery_base::prefetch::{MemoryHint, prefetch_line};
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, PagePtr};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// Entries of the table's first chunk; each further one is twice as long.
const FIRST_CHUNK: u64 = 1024;
const CHUNK_COUNT: usize = 44;
/// Unlinked frames that may wait before the pins are looked at.
const LIMBO_COUNT: usize = 32;
const FREQUENCY_MAX: u8 = 3;
/// After so many looks a page of the main queue that nobody uses meanwhile is thrown out.
const LOOKS_MAX: usize = FREQUENCY_MAX as usize + 1;
/// Pages loaded last that no eviction takes: the ways down to a row and to a part of its long values.
const RECENT_COUNT: usize = 12;

/// The small queue's share of the budget, unless it is tuned.
pub const SMALL_QUEUE_PER_MILLE: u64 = 100;

/// The pool of one data file.
pub struct Pool {
    chunks: [OnceLock<Box<[AtomicPtr<u8>]>>; CHUNK_COUNT],
    /// The part of the table for pages in object storage and for parts of column leaves, whose numbers are sparse. Their lookups take its lock.
    remote: Mutex<BTreeMap<u64, Frame>>,
    epochs: Epochs,
    queues: Mutex<Queues>,
    budget_bytes: AtomicU64,
    /// The small queue's share of the budget.
    small_per_mille: AtomicU64,
    hit_count: AtomicU64,
}

#[derive(Default)]
struct Queues {
    frames: Frames,
    tiers: tiers::Tiers,
    /// (page number, version) of frames, oldest first. An id whose frame is gone is skipped.
    small: VecDeque<(u64, u64)>,
    main: VecDeque<(u64, u64)>,
    ghosts: ghosts::Ghosts,
    /// The pages loaded last.
    recent: VecDeque<(u64, u64)>,
    small_bytes: u64,
    used_bytes: u64,
    peak_bytes: u64,
    page_count: u64,
    load_count: u64,
    evicted_count: u64,
    limbo: VecDeque<(u64, Frame)>,
}

/// A registered reader: one for each transaction or scan. It may be shared between threads.
pub struct Reader {
    pool: Arc<Pool>,
    slot: Arc<Slot>,
    /// Pages found that the pool has not heard of. Threads that share a reader may miscount: it is a figure, not a fact to act on.
    hit_count: AtomicU64,
}

/// While it lives, pages reached through it stay in memory. Never hold it across an await.
pub struct Pin<'r> {
    reader: &'r Reader,
    kept: Kept,
    shared: OnceCell<Arc<AlignedBuf>>,
}

/// A list that grows through a shared reference.
#[derive(Default)]
struct Kept {
    bytes: OnceCell<Vec<u8>>,
    next: OnceCell<Box<Kept>>,
}

impl Pin<'_> {
    /// Keeps a page from outside the pool for as long as those in it.
    pub(super) fn keep_shared(&self, page: &Arc<AlignedBuf>) -> &[u8] {
        let kept = self.shared.get_or_init(|| page.clone());
        assert!(Arc::ptr_eq(kept, page), "a scan loads another leaf only between two pins");
        kept
    }

    /// Keeps rows that were put together from columns for as long as those that are read in place.
    #[inline]
    pub(super) fn keep(&self, bytes: Vec<u8>) -> &[u8] {
        let mut kept = &self.kept;
        while kept.bytes.get().is_some() {
            kept = kept.next.get_or_init(Box::default);
        }
        kept.bytes.get_or_init(|| bytes)
    }
}

impl Reader {
    /// A reader of `pool`.
    pub fn new(pool: &Arc<Pool>) -> Self {
        Reader { pool: pool.clone(), slot: pool.epochs.register(), hit_count: AtomicU64::new(0) }
    }

    /// Counts without an atomic addition, and tells the pool now and then.
    #[inline]
    fn count_hit(&self) {
        const TOLD_AT: u64 = 64;
        let count = self.hit_count.load(Ordering::Relaxed) + 1;
        self.hit_count.store(count % TOLD_AT, Ordering::Relaxed);
        if count == TOLD_AT {
            self.pool.hit_count.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// Takes a pin. Pins may be nested.
    #[inline]
    pub fn pin(&self) -> Pin<'_> {
        self.pool.epochs.pin(&self.slot);
        Pin { reader: self, kept: Kept::default(), shared: OnceCell::new() }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.pool.hit_count.fetch_add(self.hit_count.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl Drop for Pin<'_> {
    #[inline]
    fn drop(&mut self) {
        self.reader.pool.epochs.unpin(&self.reader.slot);
    }
}

/// Whether it is no place in the data file.
fn is_sparse(page_no: u64) -> bool {
    is_remote_page(page_no) || super::projection::is_part(page_no)
}

/// Chunk and place in it of a page number; a damaged pointer's may be any number, and has no chunk then.
#[inline]
fn place(page_no: u64) -> (usize, usize) {
    let shifted = page_no.saturating_add(FIRST_CHUNK);
    let level = shifted.ilog2();
    ((level - FIRST_CHUNK.ilog2()) as usize, (shifted - (1 << level)) as usize)
}

impl Pool {
    /// An empty pool. The hint is given for memory that will hold pages for long.
    pub fn new(budget_bytes: u64, huge_pages: Option<MemoryHint>) -> Self {
        Pool {
            chunks: [const { OnceLock::new() }; CHUNK_COUNT],
            remote: Mutex::default(),
            epochs: Epochs::default(),
            queues: Mutex::new(Queues { frames: Frames::new(huge_pages, budget_bytes), ..Queues::default() }),
            budget_bytes: AtomicU64::new(budget_bytes),
            small_per_mille: AtomicU64::new(SMALL_QUEUE_PER_MILLE),
            hit_count: AtomicU64::new(0),
        }
    }

    #[inline]
    fn entry(&self, page_no: u64) -> Option<&AtomicPtr<u8>> {
        let (chunk, index) = place(page_no);
        self.chunks.get(chunk)?.get().map(|entries| &entries[index])
    }

    /// The page, if it is in memory.
    #[inline]
    pub fn lookup<'p>(&self, pin: &'p Pin<'_>, ptr: &PagePtr) -> Option<&'p [u8]> {
        assert!(std::ptr::eq(Arc::as_ptr(&pin.reader.pool), self), "a pin of another store");
        let frame = self.linked(ptr.page_no.0)?;
        // SAFETY: the frame was in the table while the pin was held, so it is not freed before the pin is given back
        // (module `epoch`), and the pin outlives 'p.
        let (head, page) = unsafe { (frame.head(), frame.page()) };
        if head.version != ptr.version || head.checksum != ptr.checksum {
            return None;
        }
        let frequency = head.frequency.load(Ordering::Relaxed);
        if frequency < FREQUENCY_MAX {
            head.frequency.store(frequency + 1, Ordering::Relaxed);
        }
        pin.reader.count_hit();
        Some(page)
    }

    /// The page, if it is in memory, without counting as a use of it: for those who only prefetch.
    #[inline]
    pub fn peek<'p>(&self, pin: &'p Pin<'_>, ptr: &PagePtr) -> Option<&'p [u8]> {
        assert!(std::ptr::eq(Arc::as_ptr(&pin.reader.pool), self), "a pin of another store");
        let frame = self.linked(ptr.page_no.0)?;
        // SAFETY: as in `lookup`.
        let (head, page) = unsafe { (frame.head(), frame.page()) };
        (head.version == ptr.version && head.checksum == ptr.checksum).then_some(page)
    }

    /// Whether a page in memory has more than one recent use. A scan gives it one, and so does [`Pool::expect_use`].
    pub fn was_used(&self, ptr: &PagePtr) -> bool {
        let _queues = lock(&self.queues);
        // SAFETY: under the mutex, as in `copy_into`.
        self.frame_of((ptr.page_no.0, ptr.version))
            .is_some_and(|frame| unsafe { frame.head() }.frequency.load(Ordering::Relaxed) > 1)
    }

    /// Asks the processor for what [`Pool::prefetch_head`] reads.
    #[inline]
    pub fn prefetch_entry(&self, ptr: &PagePtr) {
        if let Some(entry) = self.entry(ptr.page_no.0) {
            prefetch_line(std::ptr::from_ref(entry).cast());
        }
    }

    /// Asks the processor for the head of the page's frame and the page's header, so that [`Pool::peek`] need not wait.
    #[inline]
    pub fn prefetch_head(&self, ptr: &PagePtr) {
        let frame = self.entry(ptr.page_no.0).map_or(null_mut(), |entry| entry.load(Ordering::Relaxed));
        Frame(frame).prefetch();
    }

    /// A copy of the page's bytes in `into`, if it is in memory. Leaves the page's standing as it is.
    pub fn copy_into(&self, ptr: &PagePtr, into: &mut AlignedBuf) -> bool {
        let queues = lock(&self.queues);
        let Some(frame) = self.linked(ptr.page_no.0) else { return false };
        // SAFETY: frames are taken out of the table and freed only under the mutex, which is held.
        let (head, page) = unsafe { (frame.head(), frame.page()) };
        let found = head.version == ptr.version && head.checksum == ptr.checksum;
        if found {
            into.resize(page.len());
            into.copy_from_slice(page);
        }
        drop(queues);
        found
    }

    /// Whether the page is in memory now.
    pub fn contains(&self, ptr: &PagePtr) -> bool {
        let _queues = lock(&self.queues);
        // SAFETY: as in `copy_into`.
        let head = self.linked(ptr.page_no.0).map(|frame| unsafe { frame.head() });
        head.is_some_and(|head| head.version == ptr.version && head.checksum == ptr.checksum)
    }

    /// Puts a page in, in place of whatever has its number.
    pub fn insert(&self, ptr: &PagePtr, page: &[u8], loaded: bool) {
        assert!(!page.is_empty() && ptr.unit_count > 0, "the pool accounts for a frame by its size");
        let mut queues = lock(&self.queues);
        let budget = self.budget_bytes.load(Ordering::Relaxed);
        let id = (ptr.page_no.0, ptr.version);
        if loaded {
            queues.load_count += 1;
            if !queues.recent.contains(&id) {
                queues.recent.push_back(id);
            }
            if queues.recent.len() > RECENT_COUNT {
                queues.recent.pop_front();
            }
        }
        if let Some(frame) = self.linked(ptr.page_no.0) {
            // SAFETY: as in `copy_into`.
            let head = unsafe { frame.head() };
            if head.version == ptr.version && head.checksum == ptr.checksum {
                // Another page may have ceased to be one of those loaded last.
                self.shrink(&mut queues, budget);
                return;
            }
            self.unlink(&mut queues, ptr.page_no.0);
        }
        let bytes = page.len() as u64;
        let is_full = queues.used_bytes + bytes > budget;
        if !loaded && queues.tiers.of(page) == Tier::Uncached {
            return;
        }
        if !loaded && is_full && self.recent_bytes(&queues) + bytes > budget {
            // Nobody asked for it yet, and those loaded last need the space.
            return;
        }
        self.shrink(&mut queues, budget.saturating_sub(bytes));
        let frame = queues.frames.make(ptr, page);
        let to_main = queues.ghosts.remove(ptr.page_no.0);
        if to_main {
            // SAFETY: just made.
            unsafe { frame.head() }.in_main.store(true, Ordering::Relaxed);
            queues.main.push_back(id);
        } else {
            queues.small.push_back(id);
            queues.small_bytes += bytes;
        }
        queues.used_bytes += bytes;
        queues.peak_bytes = queues.peak_bytes.max(queues.used_bytes);
        queues.page_count += 1;
        let replaced = self.swap(ptr.page_no.0, Some(frame));
        assert!(replaced.is_none(), "a frame leaves the table only through limbo (POOL2)");
        self.apply_tier(&mut queues, id);
        // A large page has displaced many bytes.
        self.collect(&mut queues, LIMBO_COUNT / ptr.unit_count as usize);
    }

    /// Forgets whatever has this page number: the page was freed.
    pub fn remove(&self, page_no: u64) {
        let mut queues = lock(&self.queues);
        if self.linked(page_no).is_some() {
            self.unlink(&mut queues, page_no);
            self.collect(&mut queues, LIMBO_COUNT);
        }
    }

    pub fn budget(&self) -> u64 {
        self.budget_bytes.load(Ordering::Relaxed)
    }

    /// Changes the budget; what is over it goes at once.
    pub fn set_budget(&self, bytes: u64) {
        self.budget_bytes.store(bytes, Ordering::Relaxed);
        let mut queues = lock(&self.queues);
        queues.unpin_above(bytes);
        self.shrink(&mut queues, bytes);
        self.collect(&mut queues, 0);
        queues.frames.set_budget(bytes);
    }

    /// Changes the small queue's share of the budget. Later evictions bring it about.
    pub fn set_small_queue_share(&self, per_mille: u64) {
        self.small_per_mille.store(per_mille, Ordering::Relaxed);
    }

    /// Puts all pages into the main queue as unused, so that they are evicted before those that are used from now on.
    pub fn forget_uses(&self) {
        let queues = &mut *lock(&self.queues);
        for id in Vec::from_iter(queues.small.drain(..).chain(queues.main.iter().copied())) {
            self.promote(queues, id, 0);
        }
    }

    /// Puts a page that is in memory into the main queue, as used once.
    pub fn expect_use(&self, ptr: &PagePtr) {
        self.promote(&mut lock(&self.queues), (ptr.page_no.0, ptr.version), 1);
    }

    fn promote(&self, queues: &mut Queues, id: (u64, u64), frequency: u8) {
        let Some(frame) = self.frame_of(id) else { return };
        // SAFETY: under the mutex, as in `copy_into`.
        let head = unsafe { frame.head() };
        head.frequency.store(frequency, Ordering::Relaxed);
        if !head.in_main.swap(true, Ordering::Relaxed) {
            queues.small_bytes -= head.page_bytes as u64;
            queues.main.push_back(id);
        }
    }

    /// Panics unless the counters agree with the eviction queues.
    pub fn verify(&self) {
        let queues = lock(&self.queues);
        assert!(queues.small_bytes <= queues.used_bytes, "the small queue is larger than the pool");
        assert!(
            queues.page_count <= (queues.small.len() + queues.main.len() + queues.tiers.pinned.len()) as u64,
            "a page can never be evicted"
        );
        queues.ghosts.verify();
    }

    /// Figures.
    pub fn stats(&self) -> PoolStats {
        let queues = lock(&self.queues);
        PoolStats {
            budget_bytes: self.budget_bytes.load(Ordering::Relaxed),
            used_bytes: queues.used_bytes,
            peak_bytes: queues.peak_bytes,
            recent_bytes: self.recent_bytes(&queues),
            page_count: queues.page_count,
            hit_count: self.hit_count.load(Ordering::Relaxed),
            load_count: queues.load_count,
            evicted_count: queues.evicted_count,
        }
    }

    /// Under the mutex, or under a pin.
    #[inline]
    fn linked(&self, page_no: u64) -> Option<Frame> {
        let Some(entry) = self.entry(page_no) else { return self.linked_remote(page_no) };
        let frame = Frame(entry.load(Ordering::SeqCst));
        (!frame.0.is_null()).then_some(frame)
    }

    #[cold]
    fn linked_remote(&self, page_no: u64) -> Option<Frame> {
        lock(&self.remote).get(&page_no).copied()
    }

    /// Changes an entry of the table. Under the mutex.
    fn swap(&self, page_no: u64, new: Option<Frame>) -> Option<Frame> {
        if is_sparse(page_no) {
            let mut remote = lock(&self.remote);
            return match new {
                Some(frame) => remote.insert(page_no, frame),
                None => remote.remove(&page_no),
            };
        }
        let (chunk, index) = place(page_no);
        let entries = self.chunks[chunk]
            .get_or_init(|| (0..FIRST_CHUNK << chunk).map(|_| AtomicPtr::new(null_mut())).collect());
        let old = entries[index].swap(new.map_or(null_mut(), |it| it.0), Ordering::SeqCst);
        (!old.is_null()).then_some(Frame(old))
    }

    /// The page of a queue's id, unless it is gone.
    fn page_of<'q>(&self, _locked: &'q Queues, id: (u64, u64)) -> Option<&'q [u8]> {
        // SAFETY: freeing a frame takes the queues mutably, and they are borrowed for 'q.
        self.frame_of(id).map(|frame| unsafe { frame.page() })
    }

    /// Takes a linked frame out of the table and into limbo.
    fn unlink(&self, queues: &mut Queues, page_no: u64) {
        let frame = self.swap(page_no, None).expect("only a linked frame is unlinked (POOL1)");
        // SAFETY: under the mutex, as in `copy_into`.
        let head = unsafe { frame.head() };
        let bytes = head.page_bytes as u64;
        queues.tiers.unpin((page_no, head.version));
        queues.used_bytes -= bytes;
        queues.page_count -= 1;
        if !head.in_main.load(Ordering::Relaxed) {
            queues.small_bytes -= bytes;
        }
        debug_assert!(queues.small_bytes <= queues.used_bytes, "the small queue is a part of the pool");
        debug_assert_eq!(
            queues.page_count == 0,
            queues.used_bytes == 0,
            "pages and bytes are counted together"
        );
        queues.limbo.push_back((self.epochs.retire(), frame));
        self.drop_stale_ids(queues);
    }

    /// Keeps the queues as short as what they name: removed pages leave their ids behind.
    fn drop_stale_ids(&self, queues: &mut Queues) {
        let (ids, pages) = (queues.small.len() + queues.main.len(), queues.page_count as usize);
        if ids > 2 * pages + 1024 {
            // A page that was removed and loaded again is named twice.
            for queue in [&mut queues.small, &mut queues.main] {
                let mut seen = BTreeSet::new();
                queue.retain(|&id| self.frame_of(id).is_some() && seen.insert(id));
            }
        }
    }

    /// Frees the frames in limbo that no pin can see, when there are more than `leave`.
    fn collect(&self, queues: &mut Queues, leave: usize) {
        if queues.limbo.len() <= leave {
            return;
        }
        let oldest = self.epochs.oldest_pin();
        while queues.limbo.front().is_some_and(|(tag, _)| *tag < oldest) {
            let (_, frame) = queues.limbo.pop_front().expect("just seen");
            // SAFETY: unlinked before its tag was drawn, and every pin is younger than the tag (POOL2).
            unsafe { queues.frames.free(frame) };
        }
    }

    /// What the pages loaded last take. Under the mutex.
    fn recent_bytes(&self, queues: &Queues) -> u64 {
        let recent = queues.recent.iter().filter_map(|&id| self.frame_of(id));
        // SAFETY: under the mutex, as in `copy_into`.
        recent.map(|frame| unsafe { frame.head() }.page_bytes as u64).sum()
    }

    /// Throws pages out until at most `bytes` are used, or only those loaded last are left.
    fn shrink(&self, queues: &mut Queues, bytes: u64) {
        if queues.used_bytes <= bytes {
            return;
        }
        let recent_bytes = self.recent_bytes(queues);
        let small_bytes_max = bytes.saturating_mul(self.small_per_mille.load(Ordering::Relaxed)) / 1000;
        // How often to look into each queue: what stays in the small one is of those loaded last, and in the main one a page is
        // passed over once for each of its uses.
        let (mut small_looks, mut main_looks) = (queues.small.len(), LOOKS_MAX * queues.main.len());
        while queues.used_bytes > bytes.max(recent_bytes) {
            if small_looks > 0 && (queues.small_bytes > small_bytes_max || main_looks == 0) {
                let main_len = queues.main.len();
                self.evict_small(queues);
                small_looks -= 1;
                if queues.main.len() > main_len {
                    main_looks = LOOKS_MAX * queues.main.len();
                }
            } else if main_looks > 0 {
                self.evict_main(queues);
                main_looks -= 1;
            } else if !self.evict_pinned(queues) {
                return;
            }
        }
    }

    /// The frame of a queue's id, unless it is gone.
    fn frame_of(&self, (page_no, version): (u64, u64)) -> Option<Frame> {
        // SAFETY: under the mutex, as in `copy_into`.
        self.linked(page_no).filter(|frame| unsafe { frame.head() }.version == version)
    }

    /// Throws the oldest page of the small queue out, unless it has to stay.
    fn evict_small(&self, queues: &mut Queues) {
        let Some(id) = queues.small.pop_front() else { return };
        let Some(frame) = self.frame_of(id) else { return };
        // SAFETY: under the mutex, as in `copy_into`.
        let head = unsafe { frame.head() };
        if head.in_main.load(Ordering::Relaxed) {
            return;
        }
        if queues.recent.contains(&id) {
            queues.small.push_back(id);
            return;
        }
        if head.frequency.load(Ordering::Relaxed) > 1 {
            return self.promote(queues, id, 0);
        }
        queues.ghosts.add(id.0, head.page_bytes as u64);
        self.unlink(queues, id.0);
        queues.evicted_count += 1;
        queues.ghosts.expire(queues.main.len(), queues.used_bytes - queues.small_bytes);
    }

    /// The same for the main queue.
    fn evict_main(&self, queues: &mut Queues) {
        let Some(id) = queues.main.pop_front().filter(|it| !queues.tiers.pinned.contains_key(it)) else {
            return;
        };
        let Some(frame) = self.frame_of(id) else { return };
        // SAFETY: under the mutex, as in `copy_into`.
        let head = unsafe { frame.head() };
        if queues.recent.contains(&id) {
            queues.main.push_back(id);
            return;
        }
        let frequency = head.frequency.load(Ordering::Relaxed);
        if frequency > 0 {
            head.frequency.store(frequency - 1, Ordering::Relaxed);
            queues.main.push_back(id);
            return;
        }
        self.unlink(queues, id.0);
        queues.evicted_count += 1;
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let queues = self.queues.get_mut().unwrap_or_else(std::sync::PoisonError::into_inner);
        for entry in self.chunks.iter_mut().filter_map(OnceLock::get_mut).flatten() {
            let frame = Frame(std::mem::replace(entry.get_mut(), null_mut()));
            if !frame.0.is_null() {
                // SAFETY: readers hold an `Arc` of the pool, so none is left; each linked frame is in one entry (POOL2).
                unsafe { queues.frames.free(frame) };
            }
        }
        for (_, frame) in
            std::mem::take(&mut queues.limbo).into_iter().chain(std::mem::take(&mut *lock(&self.remote)))
        {
            // SAFETY: as above; these are in none of those entries.
            unsafe { queues.frames.free(frame) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::PageNo;
    use orrery_base::rng::Rng;

    fn ptr(page_no: u64, version: u64) -> PagePtr {
        PagePtr {
            page_no: PageNo(page_no),
            unit_count: 1,
            version,
            checksum: (page_no * 31 + version) as u32,
        }
    }

    fn page(page_no: u64, version: u64) -> Vec<u8> {
        let mut page = vec![(page_no * 7 + version) as u8; 8192];
        page[..8].copy_from_slice(&page_no.to_le_bytes());
        page
    }

    #[test]
    fn places_cover_all_numbers_once() {
        assert_eq!((place(0), place(1023), place(1024), place(3071)), ((0, 0), (0, 1023), (1, 0), (1, 2047)));
        assert!(place(1 << 50).0 < CHUNK_COUNT);
    }

    #[test]
    fn an_old_version_is_not_answered() {
        let pool = Arc::new(Pool::new(1 << 20, None));
        let reader = Reader::new(&pool);
        pool.insert(&ptr(5, 1), &page(5, 1), false);
        let pin = reader.pin();
        let old = pool.lookup(&pin, &ptr(5, 1)).expect("in the pool");
        pool.insert(&ptr(5, 2), &page(5, 2), false);
        assert!(pool.lookup(&pin, &ptr(5, 1)).is_none());
        assert_eq!(pool.lookup(&pin, &ptr(5, 2)), Some(&page(5, 2)[..]));
        assert_eq!(old, page(5, 1), "what a pin reached stays readable");
    }

    /// A little more than the pages loaded last, which stay under any budget.
    const SMALL_BYTES: u64 = (RECENT_COUNT as u64 + 2) * 8192;

    #[test]
    fn a_scan_does_not_wash_out_what_is_used() {
        let pool = Arc::new(Pool::new(100 * 8192, None));
        let reader = Reader::new(&pool);
        for page_no in 0..50 {
            pool.insert(&ptr(page_no, 1), &page(page_no, 1), true);
            for _ in 0..3 {
                pool.lookup(&reader.pin(), &ptr(page_no, 1));
            }
        }
        for page_no in 1000..5000 {
            pool.insert(&ptr(page_no, 1), &page(page_no, 1), true);
        }
        let kept = (0..50).filter(|&page_no| pool.lookup(&reader.pin(), &ptr(page_no, 1)).is_some()).count();
        assert!(kept >= 45, "only {kept} of 50 survived");
        let stats = pool.stats();
        assert!(stats.used_bytes <= 100 * 8192 && stats.page_count == stats.used_bytes / 8192);
        pool.set_budget(SMALL_BYTES);
        assert!(pool.stats().used_bytes <= SMALL_BYTES);
    }

    #[test]
    fn many_small_pages_in_use_displace_a_few_large_idle_ones() {
        let pool = Arc::new(Pool::new(1000 * 8192, None));
        let reader = Reader::new(&pool);
        for page_no in 0..50 {
            pool.insert(&ptr(page_no, 1), &page(page_no, 1).repeat(20), false);
            pool.expect_use(&ptr(page_no, 1));
        }
        let misses_of_scan = || {
            let missed =
                (1000..1400).filter(|page_no| pool.lookup(&reader.pin(), &ptr(*page_no, 1)).is_none());
            missed.inspect(|page_no| pool.insert(&ptr(*page_no, 1), &page(*page_no, 1), false)).count()
        };
        let misses = Vec::from_iter((0..5).map(|_| misses_of_scan()));
        assert_eq!(misses[4], 0, "{misses:?}");
    }

    #[test]
    fn a_way_down_and_a_value_larger_than_the_budget_stay_together() {
        let pool = Arc::new(Pool::new(SMALL_BYTES, None));
        let reader = Reader::new(&pool);
        for page_no in 10..40 {
            pool.insert(&ptr(page_no, 1), &page(page_no, 1), true);
        }
        let mut way: Vec<(PagePtr, Vec<u8>)> = (0..6).map(|no| (ptr(no, 1), page(no, 1))).collect();
        way.push((ptr(6, 1), vec![7; 50 * 8192]));
        for round in 0..way.len() + 1 {
            let missing = way.iter().find(|(ptr, _)| pool.lookup(&reader.pin(), ptr).is_none());
            match missing {
                Some((ptr, page)) => pool.insert(ptr, page, true),
                None => break,
            }
            assert!(round < way.len(), "a page of the way was thrown out again");
        }
        // What comes later takes their places, one by one.
        for page_no in 100..100 + RECENT_COUNT as u64 {
            pool.insert(&ptr(page_no, 1), &page(page_no, 1), true);
        }
        assert!(pool.stats().used_bytes <= SMALL_BYTES);
    }

    /// A few bytes in the small queue, and in the main queue only what was loaded last: there is an end.
    #[test]
    fn pages_of_all_sizes_find_space() {
        let pool = Arc::new(Pool::new(64 << 10, None));
        let (reader, mut rng) = (Reader::new(&pool), Rng::new(7));
        for _ in 0..100_000 {
            let ptr = ptr(rng.range(0..40), 1);
            let len = *rng.pick(&[512, 512, 512, 4096, 16384, 65536]);
            if pool.lookup(&reader.pin(), &ptr).is_none() {
                pool.insert(&ptr, &vec![1; len], rng.chance(1, 2));
            }
            let stats = pool.stats();
            assert!(stats.used_bytes <= stats.recent_bytes.max(64 << 10), "{stats:?}");
        }
        assert!(pool.stats().page_count > 0);
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "threads are what is tested")]
    fn threads_read_whole_pages_while_others_evict() {
        let pool = Arc::new(Pool::new(40 * 8192, None));
        let run = |seed: u64| {
            let pool = pool.clone();
            move || {
                let (reader, mut rng, mut hits) = (Reader::new(&pool), Rng::new(seed), 0u64);
                for round in 0..20_000u64 {
                    let (page_no, version) = (rng.below(100), 1 + rng.below(2));
                    let wanted = ptr(page_no, version);
                    let pin = reader.pin();
                    match pool.lookup(&pin, &wanted) {
                        Some(found) => {
                            hits += 1;
                            let other = rng.below(100);
                            pool.insert(&ptr(other, 1), &page(other, 1), true);
                            assert_eq!(found, page(page_no, version));
                        }
                        None => pool.insert(&wanted, &page(page_no, version), true),
                    }
                    if round % 1000 == 0 {
                        pool.set_budget((20 + rng.below(30)) * 8192);
                        pool.remove(rng.below(100));
                    }
                }
                hits
            }
        };
        let threads: Vec<_> = (0..4).map(|seed| std::thread::spawn(run(seed))).collect();
        let hits: u64 = threads.into_iter().map(|thread| thread.join().expect("no panic")).sum();
        assert!(hits > 1000, "{hits}");
        assert!(pool.stats().page_count <= 50);
    }
}
