//! The write-ahead log (WAL): its byte format ([`format`]), its space management ([`space`]), and reading it
//! at recovery ([`read`], [`rebuild`]).
//!
//! One batch is one write. Batches are numbered without gaps and chained by checksum across all segments. A
//! segment is a preallocated file `Log(n)`, which is recycled with a fresh salt once both superblocks point
//! past it.
//!
//! This module knows nothing of transactions. The commit queue decides who writes a batch and when it is
//! synced.

pub mod blocks;
pub mod format;
pub mod read;
pub mod rebuild;
pub mod space;
