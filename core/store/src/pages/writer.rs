//! Writes the pages of one checkpoint. It allocates them in long contiguous runs, in key order, and keeps
//! several large writes in flight.
//!
//! - WRITE1: every unit that an attempt takes is in `taken` before anything is written to it. A failed
//!   attempt returns all of them after its last write has completed. An attempt that is *dropped* with writes
//!   in flight never returns them, because a late write may still arrive; the next open finds them free.

use super::free_space::{Extent, Need};
use super::leaf::packed;
use super::page::{self, HEADER_BYTES, Header, PageKind};
use super::size::Tail;
use super::spill::SpilledUnits;
use super::{PageStore, TreeVersion};
use crate::pages::leaf::packed::Packing;
use orrery_base::disk::{DiskErrorKind, DiskOp, DiskReply, FileId};
use orrery_base::task::{IoReply, lock};
use orrery_base::{AlignedBuf, Cx, Error, PageNo, PagePtr, Result, TreeId, buggify, injected_bug, probe};
use orrery_cipher::Sealer;
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes of one write, at most.
const WRITE_BYTES_MAX: usize = 1 << 20;
/// Writes in flight, at most.
const IN_FLIGHT_MAX: usize = 4;
/// Units a stream takes first; doubled each time.
const FIRST_RUN_UNITS: u64 = 4;
/// Long values and column leaves up to this enter the pool when written.
const POOLED_OVERFLOW_BYTES_MAX: usize = 256 << 10;

/// Which run of places a page goes to: leaves and inner pages are apart, each in key order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Leaves.
    Leaves = 0,
    /// Inner pages.
    Inner = 1,
}

#[derive(Default)]
struct OpenRun {
    start: u64,
    unit_count: u64,
    /// Index in `taken`.
    taken_index: usize,
    buf: AlignedBuf,
    /// The pages in it, and whether they enter the pool.
    pages: Vec<(PagePtr, bool)>,
    next_unit_count: u64,
}

struct InFlight {
    reply: IoReply,
    offset: u64,
    /// What is written: the disk may do less than asked.
    data: AlignedBuf,
}

/// The writer of one attempt.
pub struct PageWriter<'s> {
    store: &'s PageStore,
    cx: &'s Cx,
    /// The tree version being written.
    pub version: u64,
    runs: [OpenRun; 2],
    in_flight: VecDeque<InFlight>,
    /// The buffer of the last write that was done.
    spare: Option<AlignedBuf>,
    taken: Vec<Extent>,
    freed: Vec<Extent>,
    /// Pages that this attempt has both written and replaced: those of a remote tree that it changes.
    pub superseded: Vec<Extent>,
    /// Pages of spilled trees that the new version reaches, last owner last.
    adopted: Vec<(Arc<SpilledUnits>, Vec<Extent>)>,
    /// Bytes written so far.
    pub bytes_written: u64,
    /// What of the file is to be left.
    pub tail: Tail,
    /// What the old version has lost.
    pub damage: Option<&'s super::Damage>,
    /// Whether pages enter the pool when written.
    pub is_pooled: bool,
    /// A spill keeps its column leaves out of the pool, so that a load does not displace what others read.
    pub is_spill: bool,
    /// The newest of the leaves that it has written or adopted.
    pub packing: Packing,
    pub layouts: super::layout::TreeLayouts,
    is_settled: bool,
    sealer: Option<Sealer>,
}

impl<'s> PageWriter<'s> {
    /// A writer of pages of `version`.
    pub fn new(store: &'s PageStore, cx: &'s Cx, version: u64) -> Self {
        PageWriter {
            store,
            cx,
            version,
            runs: Default::default(),
            in_flight: VecDeque::new(),
            spare: None,
            taken: vec![],
            freed: vec![],
            superseded: vec![],
            adopted: vec![],
            bytes_written: 0,
            tail: Tail::default(),
            damage: None,
            is_pooled: true,
            is_spill: false,
            packing: Packing::None,
            layouts: store.tree_layouts(),
            is_settled: false,
            sealer: store.cipher().map(|it| it.sealer()),
        }
    }

    /// The epoch of the data key that it writes under.
    pub fn epoch(&self) -> Option<u32> {
        self.sealer.as_ref().map(Sealer::epoch)
    }

    /// The task's context.
    pub fn cx(&self) -> &'s Cx {
        self.cx
    }

    /// The store written to.
    pub fn store(&self) -> &'s PageStore {
        self.store
    }

    /// The new version does not reach this old page any more.
    pub fn free(&mut self, ptr: &PagePtr) {
        if injected_bug!(self.cx.hooks(), LeakReplacedPages) {
            return;
        }
        let list = if ptr.version == self.version { &mut self.superseded } else { &mut self.freed };
        list.push(Extent::of(ptr));
    }

    /// Frees whole extents of the old version.
    pub fn free_extents(&mut self, extents: &[Extent]) {
        self.freed.extend_from_slice(extents);
    }

    /// The new version reaches this page of a spilled tree.
    pub fn adopt(&mut self, units: &Arc<SpilledUnits>, ptr: &PagePtr) {
        if self.adopted.last().is_none_or(|(last, _)| !Arc::ptr_eq(last, units)) {
            self.adopted.push((units.clone(), Vec::new()));
        }
        let Some((_, extents)) = self.adopted.last_mut() else { return };
        let (start, count) = (ptr.page_no.0, u64::from(ptr.unit_count));
        match extents.last_mut() {
            Some(last) if last.start + last.count == start => last.count += count,
            _ => extents.push(Extent { start, count }),
        }
    }

    /// Units that the new version reaches and the old one did not, and the other way round, so far.
    pub fn taken_and_freed(&self) -> (impl Iterator<Item = &Extent>, &[Extent]) {
        (self.taken.iter().chain(self.adopted.iter().flat_map(|(_, extents)| extents)), &self.freed)
    }

    /// Takes units, growing the file where it must. Errors: 53100.
    async fn take(&mut self, count: u64, mut need: Need) -> Result<Extent> {
        loop {
            let (found, file_units) = {
                let mut state = lock(&self.store.state);
                (state.free.take(count, need), state.free.file_unit_count())
            };
            if let Some(extent) = found {
                self.taken.push(extent);
                return Ok(extent);
            }
            let step = (file_units / 8).clamp(64, 8192).max(count);
            if let Err(error) = self.store.grow(self.cx, file_units + step).await {
                if error.kind != DiskErrorKind::Full || need == Need::Any {
                    return Err(error.into());
                }
                probe!(self.cx.hooks(), "pages: little space left, the file grows by the least");
                match self.store.grow(self.cx, file_units + count).await {
                    Ok(()) => {}
                    Err(error) if error.kind != DiskErrorKind::Full || need == Need::All => {
                        return Err(error.into());
                    }
                    // Single free units will do.
                    Err(_) => need = Need::Any,
                }
            }
        }
    }

    /// Makes space for one page of `stream`, to be filled with [`PageWriter::put`] next.
    pub async fn reserve_page(&mut self, stream: Stream) -> Result<()> {
        let run = &self.runs[stream as usize];
        if (run.pages.len() as u64) < run.unit_count {
            return Ok(());
        }
        self.flush(stream).await?;
        let longest = (WRITE_BYTES_MAX / self.store.unit_bytes) as u64;
        let short = buggify!(self.cx.hooks(), "pages: a short run of places");
        let count = if short {
            1
        } else {
            self.runs[stream as usize].next_unit_count.clamp(FIRST_RUN_UNITS, longest)
        };
        let extent = self.take(count, Need::LongRun).await?;
        let run = &mut self.runs[stream as usize];
        assert!(run.pages.is_empty(), "the previous run was written");
        run.start = extent.start;
        run.unit_count = extent.count;
        run.taken_index = self.taken.len() - 1;
        run.next_unit_count = count * 2;
        let bytes = extent.count as usize * self.store.unit_bytes;
        self.runs[stream as usize].buf = self.buffer(bytes).await?;
        Ok(())
    }

    /// An empty buffer with space for so many bytes: one whose write is done, if there is one.
    async fn buffer(&mut self, bytes: usize) -> Result<AlignedBuf> {
        while self.in_flight.front().is_some_and(|oldest| oldest.reply.is_ready()) {
            self.wait_oldest().await?;
        }
        let spare = self.spare.take().filter(|spare| spare.capacity() >= bytes);
        Ok(spare.unwrap_or_else(|| AlignedBuf::with_capacity(bytes)))
    }

    /// Puts a page of one unit where [`PageWriter::reserve_page`] made space; `encode` fills its zeroed bytes.
    pub fn put<T>(&mut self, stream: Stream, encode: impl FnOnce(&mut [u8]) -> T) -> (PagePtr, T) {
        let (unit, version) = (self.store.unit_bytes, self.version);
        let run = &mut self.runs[stream as usize];
        let index = run.pages.len();
        assert!((index as u64) < run.unit_count, "a page was reserved");
        run.buf.resize((index + 1) * unit);
        let bytes = &mut run.buf[index * unit..];
        let answer = encode(&mut bytes[..self.store.codec.capacity()]);
        let ptr = page::finish(bytes, PageNo(run.start + index as u64), 1, version);
        run.pages.push((ptr, self.is_pooled));
        (ptr, answer)
    }

    /// Submits the open run of `stream` and gives its unused rest back.
    async fn flush(&mut self, stream: Stream) -> Result<()> {
        let unit = self.store.unit_bytes;
        let run = &mut self.runs[stream as usize];
        let used = run.pages.len() as u64;
        if used < run.unit_count {
            let rest = Extent { start: run.start + used, count: run.unit_count - used };
            assert_eq!(
                self.taken[run.taken_index].start, run.start,
                "an open run is listed as taken (WRITE1)"
            );
            self.taken[run.taken_index].count = used;
            lock(&self.store.state).free.give_back(rest);
        }
        run.unit_count = 0;
        if used == 0 {
            return Ok(());
        }
        let mut buf = std::mem::take(&mut run.buf);
        assert_eq!(buf.len() as u64, used * unit as u64, "a write ends with the run's last page");
        for (index, (ptr, _)) in run.pages.drain(..).enumerate().filter(|(_, (_, is_pooled))| *is_pooled) {
            self.store.pool.insert(&ptr, &buf[index * unit..(index + 1) * unit], false);
        }
        buf.chunks_mut(unit).for_each(|page| self.store.codec.encode(self.cx, &mut self.sealer, page));
        let offset = run.start * unit as u64;
        self.submit(offset, buf).await
    }

    async fn submit(&mut self, offset: u64, data: AlignedBuf) -> Result<()> {
        while self.in_flight.len() >= IN_FLIGHT_MAX {
            self.wait_oldest().await?;
        }
        assert!(offset.is_multiple_of(self.store.unit_bytes as u64), "pages start at unit boundaries");
        let data = data.into_shared();
        assert!(data.len().is_multiple_of(self.store.unit_bytes), "only whole units are written");
        self.bytes_written += data.len() as u64;
        let reply = self.cx.submit(DiskOp::Write { file: FileId::Data, offset, data: data.clone() });
        self.in_flight.push_back(InFlight { reply, offset, data });
        Ok(())
    }

    async fn wait_oldest(&mut self) -> Result<()> {
        // Stays in the queue while it is awaited: a drop in between must still see it in flight (WRITE1).
        let Some(oldest) = self.in_flight.front_mut() else { return Ok(()) };
        let reply = (&mut oldest.reply).await;
        let InFlight { offset, data, .. } = self.in_flight.pop_front().expect("just seen");
        let DiskReply::Written(written) = reply? else {
            return Err(Error::internal("the driver answered another question"));
        };
        if written < data.len() {
            probe!(self.cx.hooks(), "pages: a short write");
            let rest = AlignedBuf::from(&data[written..]);
            self.cx.write(FileId::Data, offset + written as u64, rest).await?;
        }
        self.spare = data.recycled();
        Ok(())
    }

    /// Writes one long value into a page of its own, after it the key of its row: who finds the page knows where it hangs.
    pub async fn write_overflow(&mut self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<PagePtr> {
        let header = Header {
            kind: PageKind::Overflow,
            tree: tree.0,
            entry_count: 0,
            prefix_bytes: key.len(),
            timestamp_max: 0,
            payload_bytes: value.len() as u64,
        };
        let extent = self.take_extent(value.len() + key.len()).await?;
        self.write_extent_at(extent, header, [value, key]).await
    }

    /// Takes a place for [`PageWriter::write_extent_at`].
    pub async fn take_extent(&mut self, payload_bytes: usize) -> Result<Extent> {
        self.take(self.store.codec.units_for(payload_bytes), Need::All).await
    }

    /// Gives a place back that nothing was written to.
    pub fn give_back(&mut self, extent: Extent) {
        debug_assert!(self.taken.contains(&extent), "only units of this attempt are given back (WRITE1)");
        debug_assert!(
            self.runs.iter().all(|it| it.unit_count == 0),
            "no open run refers to `taken` by index"
        );
        self.taken.retain(|taken| *taken != extent);
        lock(&self.store.state).free.give_back(extent);
    }

    /// Writes a page with a payload, and what follows it, to a place taken before.
    pub async fn write_extent_at(
        &mut self,
        extent: Extent,
        header: Header,
        [payload, after]: [&[u8]; 2],
    ) -> Result<PagePtr> {
        self.write_payload(extent, header, [payload, after], Packing::None).await
    }

    /// The same for a page that may be a packed column leaf.
    pub async fn write_payload(
        &mut self,
        extent: Extent,
        header: Header,
        [payload, after]: [&[u8]; 2],
        packing: Packing,
    ) -> Result<PagePtr> {
        let unit = self.store.unit_bytes;
        assert!(
            self.store.codec.units_for(payload.len() + after.len()) <= extent.count,
            "the page fits its extent"
        );
        let mut bytes = self.buffer(extent.count as usize * unit).await?;
        bytes.resize(HEADER_BYTES);
        bytes.extend_from_slice(payload);
        bytes.extend_from_slice(after);
        bytes.resize(extent.count as usize * unit);
        header.encode(&mut bytes);
        packed::mark(&mut bytes, packing);
        self.packing = self.packing.max(packing);
        self.write_page_at(extent, bytes).await
    }

    /// Writes a page of a tree that comes from elsewhere.
    pub async fn write_copy(&mut self, page: AlignedBuf) -> Result<PagePtr> {
        assert!(!self.is_pooled, "a packed leaf must not enter the pool (PACKED1)");
        if page.len() > self.store.unit_bytes {
            let extent = self.take((page.len() / self.store.unit_bytes) as u64, Need::All).await?;
            return self.write_page_at(extent, page).await;
        }
        let stream =
            if page::kind_byte(&page) == PageKind::Inner as u8 { Stream::Inner } else { Stream::Leaves };
        self.reserve_page(stream).await?;
        Ok(self.put(stream, |into| into.copy_from_slice(&page[..into.len()])).0)
    }

    async fn write_page_at(&mut self, extent: Extent, mut bytes: AlignedBuf) -> Result<PagePtr> {
        let unit = self.store.unit_bytes;
        let ptr = page::finish(&mut bytes, PageNo(extent.start), extent.count as u32, self.version);
        let is_of_tree =
            [PageKind::Overflow as u8, PageKind::ColumnLeaf as u8].contains(&page::kind_byte(&bytes));
        let is_loaded_in_bulk = self.is_spill && page::kind_byte(&bytes) == PageKind::ColumnLeaf as u8;
        if self.is_pooled && is_of_tree && !is_loaded_in_bulk && bytes.len() <= POOLED_OVERFLOW_BYTES_MAX {
            self.store.pool.insert(&ptr, packed::unpacked(&bytes, &ptr)?.as_deref().unwrap_or(&bytes), false);
        }
        self.store.codec.encode(self.cx, &mut self.sealer, &mut bytes);
        let offset = extent.start * unit as u64;
        if bytes.len() <= WRITE_BYTES_MAX {
            self.submit(offset, bytes).await?;
        } else {
            for (index, part) in bytes.chunks(WRITE_BYTES_MAX).enumerate() {
                let mut copy = self.buffer(part.len()).await?;
                copy.extend_from_slice(part);
                self.submit(offset + (index * WRITE_BYTES_MAX) as u64, copy).await?;
                self.cx.charge(part.len()).await?;
            }
        }
        Ok(ptr)
    }

    /// Writes out what is open and waits until all writes are done.
    pub async fn finish(&mut self) -> Result<()> {
        self.flush(Stream::Leaves).await?;
        self.flush(Stream::Inner).await?;
        while !self.in_flight.is_empty() {
            self.wait_oldest().await?;
        }
        Ok(())
    }

    /// The attempt failed: waits for its writes and gives all units back (WRITE1). With `is_reachable` a superblock on disk
    /// may point to them, so they stay taken for two more checkpoints.
    pub async fn abandon(mut self, is_reachable: bool) {
        while !self.in_flight.is_empty() {
            // The attempt has failed already; what its other writes say changes nothing.
            let _ = self.wait_oldest().await;
        }
        let taken = std::mem::take(&mut self.taken);
        if is_reachable {
            self.adopted.iter().for_each(|(units, _)| units.doubt());
        }
        let mut state = lock(&self.store.state);
        if is_reachable {
            state.free.orphan(taken);
        } else {
            for extent in taken.into_iter().filter(|extent| extent.count > 0) {
                (0..extent.count).for_each(|unit| self.store.pool.remove(extent.start + unit));
                state.free.give_back(extent);
            }
        }
        drop(state);
        self.is_settled = true;
    }

    /// Nothing points to what was written, and its owner frees it: answers the units.
    pub fn settle_unpublished(mut self) -> Vec<Extent> {
        assert!(self.in_flight.is_empty(), "spilled pages are written before they are read");
        assert!(
            self.freed.is_empty() && self.adopted.is_empty(),
            "a spill leaves the database's trees alone"
        );
        self.is_settled = true;
        std::mem::take(&mut self.taken).into_iter().filter(|extent| extent.count > 0).collect()
    }

    /// The attempt is durable and published: answers what it freed.
    pub fn settle(mut self, published: &Arc<TreeVersion>) -> Vec<Extent> {
        assert!(
            self.in_flight.is_empty(),
            "a version is published only after all its pages are written (CKPT1)"
        );
        self.is_settled = true;
        self.adopted.drain(..).for_each(|(units, extents)| units.hand_over(extents, published));
        self.freed.append(&mut self.superseded);
        std::mem::take(&mut self.freed)
    }
}

impl Drop for PageWriter<'_> {
    fn drop(&mut self) {
        if !self.is_settled {
            probe!(self.cx.hooks(), "pages: a checkpoint was dropped half-way");
        }
    }
}
