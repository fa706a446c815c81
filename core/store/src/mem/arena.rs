//! Bytes of a write set: keys and values one after the other in chunks that never move, so that a large write set
//! costs no copying as it grows.
//!
//! It frees nothing but its end ([`Arena::truncate`], for rollbacks to a savepoint).

use orrery_base::prefetch::{MemoryHint, hint_huge_pages};

/// The location of bytes in an arena.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArenaAt {
    chunk: u32,
    offset: u32,
}

/// See the file's head.
#[derive(Debug, Default)]
pub struct Arena {
    chunks: Vec<Vec<u8>>,
    reserved_bytes: usize,
    huge_pages: Option<MemoryHint>,
}

const FIRST_CHUNK_BYTES: usize = 256;
/// Chunks are no longer than this, until the arena is so large that the last one may be longer and hardly used.
const SMALL_CHUNK_BYTES_MAX: usize = 1 << 20;
const CHUNK_BYTES_MAX: usize = 16 << 20;

impl Arena {
    /// One that asks for huge pages once it is large: most of what a bulk load's writes cost is the first touch of their memory.
    pub fn new(huge_pages: Option<MemoryHint>) -> Self {
        Arena { huge_pages, ..Arena::default() }
    }

    /// As it was made.
    pub fn huge_pages(&self) -> Option<MemoryHint> {
        self.huge_pages
    }

    /// Adds a key and a value; they are side by side.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> ArenaAt {
        let len = key.len() + value.len();
        if self.chunks.last().is_none_or(|last| last.capacity() - last.len() < len) {
            self.add_chunk(len);
        }
        let chunk = self.chunks.len() - 1;
        let last = &mut self.chunks[chunk];
        debug_assert!(last.capacity() - last.len() >= len, "a chunk never moves");
        let at = ArenaAt { chunk: chunk as u32, offset: last.len() as u32 };
        last.extend_from_slice(key);
        last.extend_from_slice(value);
        at
    }

    #[cold]
    fn add_chunk(&mut self, len: usize) {
        let longer = self.chunks.last().map_or(FIRST_CHUNK_BYTES, |last| last.capacity() * 4);
        let longest = match self.huge_pages {
            Some(_) => (self.reserved_bytes / 4).clamp(SMALL_CHUNK_BYTES_MAX, CHUNK_BYTES_MAX),
            None => SMALL_CHUNK_BYTES_MAX,
        };
        let capacity = longer.min(longest).max(len);
        self.reserved_bytes += capacity;
        let mut chunk = Vec::with_capacity(capacity);
        hint_huge_pages(self.huge_pages, &mut chunk);
        self.chunks.push(chunk);
    }

    /// `len` bytes from `at` plus `skip`.
    // Always: a module built for size would call it, several times for each row.
    #[inline(always)]
    pub fn get(&self, at: ArenaAt, skip: usize, len: usize) -> &[u8] {
        let start = at.offset as usize + skip;
        &self.chunks[at.chunk as usize][start..start + len]
    }

    /// Forgets everything from `at` on.
    pub fn truncate(&mut self, at: ArenaAt) {
        let keep = at.chunk as usize + 1;
        debug_assert!(at.offset as usize <= self.chunks[keep - 1].len(), "only allocated bytes are freed");
        for chunk in self.chunks.drain(keep..) {
            self.reserved_bytes -= chunk.capacity();
        }
        if let Some(last) = self.chunks.last_mut() {
            last.truncate(at.offset as usize);
        }
    }

    /// Bytes taken from the allocator.
    pub fn reserved_bytes(&self) -> usize {
        self.reserved_bytes
    }
}
