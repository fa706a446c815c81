//! Column blocks: a run of rows in key order, stored field by field. A column leaf of the store is one block, and `docs/internals/format.md` has its bytes.
//!
//! Each field is stored as *codes*, one for each row, and a *mapping* from codes to values: a base and a step, or a sorted dictionary. Codes take
//! 0, 1, 2, 4 or 8 bytes, so one value is one load, and filters compare codes without decoding them.
//!
//! - BLOCK1: a block gives back exactly the bytes of the keys and rows that it was made of. So a [`RowFormat`] is only a hint: a wrong one
//!   costs space, never an answer.
//! - BLOCK2: a block describes itself. Reading it takes no catalog.
//! - BLOCK3: a greater code stands for a greater integer, or for a string that sorts later if there is a dictionary.
//! - BLOCK4: no accessor panics on a block that [`Block::verify`] accepts.
//! - BLOCK5: a block has no value that none of its rows has, so erasing a row leaves nothing of it behind.

mod block;
mod chunks;
mod column;
mod decode;
mod encode;
mod filter;
mod format;
mod keys;
pub mod long_values;
mod packing;
#[cfg(test)]
mod tests;

pub use block::{Block, ROW_COUNT_MAX};
pub use chunks::{Chunk, Outline, Projection, chunk};
pub use column::Column;
pub use decode::{Integer, Rows};
pub use encode::{Row, encode};
pub use filter::{count_kept, kept_rows};
pub use format::{Field, RowFormat};
pub use packing::{pack, unpack, unpacked_len};

#[inline(always)]
fn u16_at(bytes: &[u8], at: usize) -> usize {
    u16::from_le_bytes(bytes[at..at + 2].try_into().expect("two bytes")).into()
}

#[inline(always)]
fn u32_at(bytes: &[u8], at: usize) -> usize {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes")) as usize
}

#[inline(always)]
fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The first of `0..count` for which `is_before` is false.
#[inline]
fn partition_point(count: usize, mut is_before: impl FnMut(usize) -> bool) -> usize {
    let (mut low, mut size) = (0, count);
    while size > 0 {
        let half = size.div_ceil(2);
        low += half * usize::from(is_before(low + half - 1));
        size -= half;
    }
    low
}
