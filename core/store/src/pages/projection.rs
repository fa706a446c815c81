//! Reads, checks and caches single columns of a chunked leaf, for scans of tables that do not fit the pool.
//!
//! The pool keeps the *parts* of such a leaf, its outline and its unpacked chunks, like pages. Each has the leaf's header before it.
//!
//! - PART1: every byte is checked against the leaf's pointer. The outline has the CRC of the rest of the page, so the CRC of the whole
//!   page follows from the outline alone. It also has that of each chunk.
//! - PART2: where anything fails a check, the whole leaf is loaded, which reports the damage.

use super::leaf::packed::{self, Packing};
use super::objects::is_remote;
use super::page::{self, HEADER_BYTES};
use super::{PageStore, Reader, TreeCursor, leaf};
use orrery_base::disk::FileId;
use orrery_base::hash::{checksum, checksum_chain, checksum_of_both};
use orrery_base::kv::RowSink;
use orrery_base::{AlignedBuf, Cx, PageNo, PagePtr, Result, Timestamp, buggify, injected_bug, probe};
use orrery_column::{Chunk, Outline, Projection};
use std::ops::Range;

/// A part's number in the pool has this bit, its leaf's number, and 16 bits: 0 for the outline, and from 1 on for the chunks.
const PART_MARK: u64 = 1 << 63;
/// Column leaves that take more than this part of the pool on the disk may not fit it when they are unpacked.
const POOL_SHARE: u64 = 8;
/// It holds the outline of about 128 columns.
const FIRST_READ_BYTES: usize = 8192;

pub(super) fn is_part(page_no: u64) -> bool {
    page_no & PART_MARK != 0
}

impl PageStore {
    /// Gives the cursor its next leaf with only the fields that the sink reads. `false`: the whole page must be loaded. Errors: XX001, the disk's.
    pub(crate) async fn load_fields(
        &self,
        cx: &Cx,
        cursor: &mut TreeCursor,
        ptr: PagePtr,
        sink: &mut dyn RowSink,
    ) -> Result<bool> {
        let Some(unit_count @ 1..) = cursor.column_units_if_next(&ptr).filter(|_| !is_remote(&ptr)) else {
            return Ok(false);
        };
        let is_forced = buggify!(cx.hooks(), "scan: single columns of a small table are read");
        let is_large = ptr.unit_count > 1
            && u64::from(unit_count) * self.unit_bytes as u64 > self.pool.budget() / POOL_SHARE;
        if !is_large && !is_forced {
            return Ok(false);
        }
        page::verify_place(&ptr, self.file_unit_count())?;
        let mut parts = LeafParts { store: self, cx, ptr, reader: self.reader(), decrypted: None };
        match (parts.project(sink, is_forced).await?, &parts.decrypted) {
            (Some(leaf), _) => cursor.set_projected(ptr, leaf),
            (None, Some(stored)) => {
                self.pool.insert(&ptr, packed::unpacked(stored, &ptr)?.as_ref().unwrap_or(stored), true)
            }
            (None, None) => return Ok(false),
        }
        Ok(true)
    }
}

struct LeafParts<'a> {
    store: &'a PageStore,
    cx: &'a Cx,
    ptr: PagePtr,
    reader: Reader,
    /// An encrypted page is authenticated as a whole, so its parts come out of one read.
    decrypted: Option<AlignedBuf>,
}

impl LeafParts<'_> {
    async fn project(&mut self, sink: &mut dyn RowSink, is_forced: bool) -> Result<Option<AlignedBuf>> {
        let Some(head) = self.head().await? else { return Ok(None) };
        let outline = Outline::reopen(&head[HEADER_BYTES..]).expect("it was checked when it was read");
        let Some(chunks) = sink.wanted_fields(outline.directory()).map(|fields| outline.chunks_of(fields))
        else {
            return Ok(None);
        };
        // For most of a leaf, one read is better than many, and serves reads by key too.
        if 2 * chunks.iter().map(|chunk| chunk.stored.len()).sum::<usize>() > self.page_bytes() && !is_forced
        {
            return Ok(None);
        }
        let mut projection = Projection::new(&outline);
        for chunk in &chunks {
            if !self.add_chunk(chunk, &head[..HEADER_BYTES], &mut projection).await? {
                return Ok(None);
            }
        }
        probe!(self.cx.hooks(), "scan: single columns of a leaf are read");
        let block = projection.finish();
        Ok(packed::leaf_of(&head, block.len(), |into| {
            into.copy_from_slice(&block);
            Some(())
        }))
    }

    /// The page's header and its outline. `None` unless it is a chunked leaf.
    async fn head(&mut self) -> Result<Option<AlignedBuf>> {
        if let Some(head) = self.store.pool.lookup(&self.reader.pin(), &self.part(0)) {
            return Ok(Some(head.into()));
        }
        let mut head = self.read(0..FIRST_READ_BYTES.min(self.page_bytes())).await?;
        let len =
            head.get(HEADER_BYTES..).and_then(Outline::len_of).map(|len| len.saturating_add(HEADER_BYTES));
        let Some(len) =
            len.filter(|len| *len <= self.page_bytes() && packed::packing(&head) == Packing::Chunks)
        else {
            return Ok(None);
        };
        if len > head.len() {
            head = self.read(0..len).await?;
        }
        head.resize(len);
        if Outline::new(&head[HEADER_BYTES..]).is_none() {
            return Ok(None);
        }
        if !self.is_pointed_to(&head) {
            // A leaf that a large transaction wrote lacks the time of its commit.
            leaf::date(&mut head, Timestamp(self.ptr.version));
            if !self.is_pointed_to(&head) {
                return Ok(None);
            }
        }
        self.store.pool.insert(&self.part(0), &head, false);
        Ok(Some(head))
    }

    /// PART1.
    fn is_pointed_to(&self, head: &[u8]) -> bool {
        let outline = Outline::reopen(&head[HEADER_BYTES..]).expect("the caller has checked it");
        let (chunks, of_chunks) = outline.all_chunks();
        let Some(padding) = (self.page_bytes() - HEADER_BYTES).checked_sub(chunks.end) else { return false };
        let of_payload = checksum_of_both(checksum(head), of_chunks, chunks.len());
        page::number(head) == self.ptr.page_no.0
            && checksum_chain(of_payload, &vec![0; padding]) == self.ptr.checksum
    }

    /// `false` if the chunk is damaged.
    async fn add_chunk(
        &mut self,
        chunk: &Chunk,
        header: &[u8],
        projection: &mut Projection<'_>,
    ) -> Result<bool> {
        let ptr = self.part(1 + chunk.entry);
        if chunk.stored.is_empty() {
            // The directory says all about a constant or a sequence.
            projection.add(chunk, &[]);
            return Ok(true);
        }
        if let Some(part) = self.store.pool.lookup(&self.reader.pin(), &ptr) {
            projection.add(chunk, &part[HEADER_BYTES..]);
            return Ok(true);
        }
        let stored = self.read(HEADER_BYTES + chunk.stored.start..HEADER_BYTES + chunk.stored.end).await?;
        let mut part = header.to_vec();
        part.resize(HEADER_BYTES + chunk.unpacked_len(), 0);
        if !injected_bug!(self.cx.hooks(), ChunkStaysEmpty)
            && chunk.unpack(&stored, &mut part[HEADER_BYTES..]).is_none()
        {
            return Ok(false);
        }
        self.store.pool.insert(&ptr, &part, false);
        projection.add(chunk, &part[HEADER_BYTES..]);
        Ok(true)
    }

    /// Some bytes of the plain page.
    async fn read(&mut self, bytes: Range<usize>) -> Result<AlignedBuf> {
        debug_assert!(bytes.end <= self.page_bytes(), "a part is inside its page");
        if self.store.cipher().is_some() && self.decrypted.is_none() {
            self.decrypted = Some(self.store.read_stored_page(self.cx, &self.ptr).await?);
        }
        let offset = self.ptr.page_no.0 * self.store.unit_bytes as u64 + bytes.start as u64;
        match &self.decrypted {
            Some(page) => Ok(page[bytes].into()),
            None => Ok(self.cx.read(FileId::Data, offset, bytes.len()).await?),
        }
    }

    fn part(&self, number: usize) -> PagePtr {
        PagePtr {
            page_no: PageNo(PART_MARK | self.ptr.page_no.0 << 16 | number as u64),
            unit_count: 1,
            ..self.ptr
        }
    }

    fn page_bytes(&self) -> usize {
        self.ptr.unit_count as usize * self.store.unit_bytes
    }
}
