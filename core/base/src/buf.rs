//! A byte buffer aligned to a disk's sector, so that column values in a page can be read in place and a driver may write
//! past the system's page cache.
//!
//! What is shorter than any page is neither: it is where the allocator likes, which costs a commit several hundred
//! instructions less each time.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

#[derive(Clone, Copy, bytemuck::Zeroable, bytemuck::Pod)]
#[repr(C, align(512))]
struct Block([u8; BLOCK_BYTES]);

/// As long, and aligned as everything is that is allocated.
#[derive(Clone, Copy, bytemuck::Zeroable, bytemuck::Pod)]
#[repr(C, align(16))]
struct LooseBlock([u8; BLOCK_BYTES]);

/// The alignment.
const BLOCK_BYTES: usize = 512;
/// From this length on a buffer is aligned.
const ALIGNED_BYTES_MIN: usize = 4096;

#[derive(Clone)]
enum Blocks {
    Loose(Vec<LooseBlock>),
    Aligned(Vec<Block>),
    /// Several buffers have it until one of them changes.
    Shared(Arc<Blocks>),
}

impl Blocks {
    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Blocks::Loose(blocks) => bytemuck::cast_slice(blocks),
            Blocks::Aligned(blocks) => bytemuck::cast_slice(blocks),
            Blocks::Shared(blocks) => blocks.bytes(),
        }
    }

    /// Copies what others have too.
    #[inline]
    fn bytes_mut(&mut self) -> &mut [u8] {
        match self {
            Blocks::Loose(blocks) => bytemuck::cast_slice_mut(blocks),
            Blocks::Aligned(blocks) => bytemuck::cast_slice_mut(blocks),
            Blocks::Shared(blocks) => Arc::make_mut(blocks).bytes_mut(),
        }
    }

    /// As many blocks as `len` bytes take, aligned if they must be.
    fn resize(&mut self, len: usize) {
        let count = len.div_ceil(BLOCK_BYTES);
        if let Blocks::Loose(blocks) = self
            && len >= ALIGNED_BYTES_MIN
        {
            let mut aligned = Vec::with_capacity(count);
            aligned.extend(blocks.iter().map(|block| Block(block.0)));
            *self = Blocks::Aligned(aligned);
        }
        match self {
            Blocks::Loose(blocks) => blocks.resize(count, LooseBlock([0; BLOCK_BYTES])),
            Blocks::Aligned(blocks) => blocks.resize(count, Block([0; BLOCK_BYTES])),
            Blocks::Shared(blocks) => Arc::make_mut(blocks).resize(len),
        }
    }

    fn capacity(&self) -> usize {
        match self {
            Blocks::Loose(blocks) => blocks.capacity() * BLOCK_BYTES,
            Blocks::Aligned(blocks) => blocks.capacity() * BLOCK_BYTES,
            Blocks::Shared(blocks) => blocks.capacity(),
        }
    }
}

/// An owned byte buffer; the first byte of one of 4 KiB and more is 512-byte aligned.
#[derive(Clone)]
pub struct AlignedBuf {
    blocks: Blocks,
    len: usize,
}

impl Default for AlignedBuf {
    fn default() -> Self {
        AlignedBuf { blocks: Blocks::Loose(Vec::new()), len: 0 }
    }
}

impl AlignedBuf {
    /// `len` zero bytes.
    pub fn zeroed(len: usize) -> Self {
        let count = len.div_ceil(BLOCK_BYTES);
        let blocks = match len {
            ALIGNED_BYTES_MIN.. => Blocks::Aligned(vec![Block([0; BLOCK_BYTES]); count]),
            _ => Blocks::Loose(vec![LooseBlock([0; BLOCK_BYTES]); count]),
        };
        AlignedBuf { blocks, len }
    }

    /// An empty buffer with space for `capacity` bytes.
    pub fn with_capacity(capacity: usize) -> Self {
        let count = capacity.div_ceil(BLOCK_BYTES);
        let blocks = match capacity {
            ALIGNED_BYTES_MIN.. => Blocks::Aligned(Vec::with_capacity(count)),
            _ => Blocks::Loose(Vec::with_capacity(count)),
        };
        AlignedBuf { blocks, len: 0 }
    }

    /// Adds bytes at the end.
    #[inline(never)]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        let free_bytes = self.len.next_multiple_of(BLOCK_BYTES) - self.len;
        let (first, rest) = bytes.split_at(bytes.len().min(free_bytes));
        let (whole, last) = rest.as_chunks::<BLOCK_BYTES>();
        match &mut self.blocks {
            // Copied into place, without zeros first: a large write has megabytes of them.
            Blocks::Aligned(blocks) if !whole.is_empty() => {
                if let Some(begun) = blocks.last_mut() {
                    begun.0[BLOCK_BYTES - free_bytes..].copy_from_slice(first);
                }
                blocks.extend(whole.iter().map(|block| Block(*block)));
                self.len += first.len() + whole.len() * BLOCK_BYTES;
                self.extend_zeroed(last);
            }
            _ => self.extend_zeroed(bytes),
        }
    }

    fn extend_zeroed(&mut self, bytes: &[u8]) {
        let start = self.len;
        self.resize(start + bytes.len());
        self[start..].copy_from_slice(bytes);
    }

    /// Cuts, or grows with zeros.
    pub fn resize(&mut self, len: usize) {
        if len < self.len {
            // What is beyond the end is zero, always: growing again must give zeros.
            let old = self.len;
            self[len..old].fill(0);
        }
        self.blocks.resize(len);
        self.len = len;
    }

    /// The same bytes, of which clones are no copies: a request to a disk takes its data, and may have to be made again.
    pub fn into_shared(self) -> Self {
        AlignedBuf { blocks: Blocks::Shared(Arc::new(self.blocks)), len: self.len }
    }

    /// Its memory, for other bytes; `None` while somebody else has these ([`AlignedBuf::into_shared`]). Fresh memory costs more than a copy
    /// where a system has to find it first.
    pub fn recycled(self) -> Option<Self> {
        let mut blocks = self.blocks;
        while let Blocks::Shared(shared) = blocks {
            blocks = Arc::try_unwrap(shared).ok()?;
        }
        match &mut blocks {
            Blocks::Loose(blocks) => blocks.clear(),
            Blocks::Aligned(blocks) => blocks.clear(),
            Blocks::Shared(_) => {}
        }
        Some(AlignedBuf { blocks, len: 0 })
    }

    /// Bytes reserved.
    pub fn capacity(&self) -> usize {
        self.blocks.capacity()
    }
}

impl Deref for AlignedBuf {
    type Target = [u8];
    #[inline]
    fn deref(&self) -> &[u8] {
        &self.blocks.bytes()[..self.len]
    }
}

impl DerefMut for AlignedBuf {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.blocks.bytes_mut()[..self.len]
    }
}

impl From<&[u8]> for AlignedBuf {
    fn from(bytes: &[u8]) -> Self {
        let mut buf = AlignedBuf::with_capacity(bytes.len());
        buf.extend_from_slice(bytes);
        buf
    }
}

impl fmt::Debug for AlignedBuf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AlignedBuf({} bytes)", self.len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_after_shrinking_and_aligned_from_a_page_on() {
        for len in [100, 512, 4095, 4096, 10_000] {
            let mut buf = AlignedBuf::from(&vec![7u8; len][..]);
            buf.resize(10);
            buf.resize(len);
            assert_eq!(&buf[..10], &[7; 10]);
            assert!(buf[10..].iter().all(|&byte| byte == 0), "{len} bytes");
            buf.resize(len + 4096);
            assert_eq!(buf.as_ptr() as usize % BLOCK_BYTES, 0, "{len} bytes, grown");
            assert_eq!(&buf[..10], &[7; 10]);
            assert!(buf[10..].iter().all(|&byte| byte == 0), "{len} bytes, grown");
        }
        assert_eq!(AlignedBuf::zeroed(4096).as_ptr() as usize % BLOCK_BYTES, 0);
    }

    #[test]
    fn what_is_added_follows_what_is_there() {
        for first in [0, 1, 511, 512, 4000, 4096, 5000] {
            for second in [0, 1, 11, 512, 513, 1024, 9000] {
                let bytes: Vec<u8> = (0..first + second).map(|at| (at % 251) as u8 + 1).collect();
                for mut buf in [AlignedBuf::default(), AlignedBuf::with_capacity(5000)] {
                    buf.extend_from_slice(&bytes[..first]);
                    buf.extend_from_slice(&bytes[first..]);
                    assert_eq!(&buf[..], &bytes[..], "{first} and {second}");
                    buf.resize(first + second + 600);
                    assert!(buf[first + second..].iter().all(|&byte| byte == 0), "{first} and {second}");
                }
            }
        }
    }

    #[test]
    fn shared_until_one_changes() {
        for len in [100, 10_000] {
            let one = AlignedBuf::from(&vec![7u8; len][..]).into_shared();
            let (mut other, mut longer) = (one.clone(), one.clone());
            assert_eq!(one.as_ptr(), other.as_ptr());
            other[3] = 8;
            longer.resize(len + 4096);
            assert_eq!((one[3], other[3], one.len(), longer[len]), (7, 8, len, 0));
            assert_eq!(&longer[..len], &one[..]);
            let last = one.clone();
            assert!(one.recycled().is_none(), "another has the bytes");
            let mut empty = last.recycled().expect("nobody else has them");
            assert!(empty.is_empty() && empty.capacity() >= len);
            empty.resize(len);
            assert!(empty.iter().all(|&byte| byte == 0));
        }
    }
}
