//! The limits that `docs/clients/protocols/redis.md` states.

pub(crate) const DATABASE_COUNT: i64 = 16;
pub(crate) const VALUE_BYTES_MAX: usize = 64 << 20;
pub(crate) const LINE_BYTES_MAX: usize = 64 << 10;
/// A command, with the connection's queued commands and watched keys.
pub(crate) const REQUEST_BYTES_MAX: usize = 256 << 20;
pub(crate) const ANONYMOUS_REQUEST_BYTES_MAX: usize = 16 << 10;
/// What a transaction reads, creates and replies.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 512 << 20;
/// What an argument, a cell or an element of a reply counts beyond its bytes.
pub(crate) const ITEM_BYTES: usize = 32;
/// Messages that a subscriber has not taken.
pub(crate) const INBOX_BYTES_MAX: usize = 32 << 20;
/// A subscription's channel or pattern, or a client's name.
pub(crate) const LABEL_BYTES_MAX: usize = 1024;
pub(crate) const SUBSCRIPTION_COUNT_MAX: usize = 1 << 16;
/// Random members that may repeat.
pub(crate) const SAMPLE_COUNT_MAX: i64 = 1 << 20;
/// The product of the lengths of two strings that LCS compares.
pub(crate) const LCS_CELL_COUNT_MAX: usize = 1 << 24;
pub(crate) const SCRIPT_BYTES_MAX: usize = 1 << 20;
pub(crate) const SCRIPT_CACHE_BYTES_MAX: usize = 64 << 20;
pub(crate) const SCRIPT_MEMORY_BYTES_MAX: usize = 256 << 20;
pub(crate) const SCRIPT_MICROS_MAX: u64 = 5_000_000;
