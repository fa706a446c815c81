//! Every limit in one place; relations between them are asserted at compile time.

/// Bytes of a page unit. The superblock keeps it, so that it may differ by file one day.
pub const PAGE_UNIT_BYTES: usize = 8192;
/// Bytes of the longest encoded key, tag and escape bytes included.
pub const KEY_BYTES_MAX: usize = 2048;
/// Bytes of the longest value that is in its leaf; longer ones go to overflow pages.
pub const INLINE_VALUE_BYTES_MAX: usize = 2048;
/// Bytes of the longest value.
pub const VALUE_BYTES_MAX: usize = 1 << 30;
/// Bytes of one chunk frame of a large transaction.
pub const CHUNK_BYTES_MAX: usize = 1 << 20;
/// Columns of a table.
pub const COLUMN_COUNT_MAX: usize = 1600;
/// Bytes of an identifier; a longer one is cut.
pub const IDENTIFIER_BYTES_MAX: usize = 63;
/// Bytes of one statement's text.
pub const STATEMENT_BYTES_MAX: usize = 64 << 20;
/// Depth of nested expressions and subqueries.
pub const NESTING_DEPTH_MAX: usize = 200;
/// Operators or UNIONs in a chain, less what its nesting takes.
pub const CHAIN_LENGTH_MAX: usize = 1000;
/// Depth of WITH queries inside WITH queries. WebAssembly has a smaller stack, and a debug build has larger frames.
pub const WITH_DEPTH_MAX: usize =
    if cfg!(any(target_family = "wasm", debug_assertions)) { 200 } else { 1000 };
/// Depth of expressions and queries after views and SQL functions are expanded.
pub const EXPANDED_DEPTH_MAX: usize = 2000;
/// Rows of a batch between operators.
pub const BATCH_ROW_COUNT: usize = 2048;
/// Bytes of a batch between operators, unless one row is larger.
pub const BATCH_BYTES: usize = 2 << 20;
/// Logical bytes a task may work on before it gives way (about 200 µs; calibrated in bench).
pub const POLL_BUDGET_BYTES: i64 = 512 << 10;

const _: () = assert!(PAGE_UNIT_BYTES.is_power_of_two());
// A leaf holds at least two entries, or splitting could not help.
const _: () = assert!(2 * (KEY_BYTES_MAX + INLINE_VALUE_BYTES_MAX) <= PAGE_UNIT_BYTES + 256);
