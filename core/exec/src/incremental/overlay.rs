//! A transaction that reads some trees from another one, in which maintained views were brought up to date.

use orrery_base::kv::RowFate;
use orrery_base::kv::{
    Isolation, KeyRange, Lookup, Period, ReadMode, RowLock, Savepoint, Scan, TableLock, Transaction,
    Versions, Wait,
};
use orrery_base::long_values::{ColumnSet, RowWrite};
use orrery_base::{BoxFuture, Cx, PagePtr, Result, Timestamp, TreeId, TxnId};
use std::sync::Arc;

pub struct Overlay {
    pub base: Arc<dyn Transaction>,
    /// It has the snapshot of `base`.
    pub top: Arc<dyn Transaction>,
    pub trees: Vec<TreeId>,
}

macro_rules! by_tree {
    ($($name:ident($($arg:ident: $ty:ty),*) -> $result:ty;)*) => {$(
        fn $name(&self, tree: TreeId, $($arg: $ty),*) -> $result {
            if self.trees.contains(&tree) { &self.top } else { &self.base }.$name(tree, $($arg),*)
        }
    )*};
}

macro_rules! to_base {
    ($($name:ident $(<$life:lifetime>)? ($($arg:ident: $ty:ty),*) $(-> $result:ty)?;)*) => {$(
        fn $name $(<$life>)? (&$($life)? self, $($arg: $ty),*) $(-> $result)? {
            self.base.$name($($arg),*)
        }
    )*};
}

impl Transaction for Overlay {
    by_tree! {
        get(key: &[u8], mode: ReadMode, found: &mut dyn FnMut(&[u8])) -> Result<Lookup>;
        get_columns(key: &[u8], mode: ReadMode, wanted: ColumnSet, found: &mut dyn FnMut(&[u8])) -> Result<Lookup>;
        scan(range: KeyRange, mode: ReadMode, reverse: bool) -> Result<Box<dyn Scan>>;
        scan_prefix(prefix: &[u8], used: Option<Box<dyn Scan>>) -> Result<Box<dyn Scan>>;
        split(range: &KeyRange, parts: usize) -> Vec<KeyRange>;
        estimated_row_count() -> u64;
        estimated_byte_count() -> u64;
    }

    to_base! {
        id() -> TxnId;
        isolation() -> Isolation;
        snapshot_timestamp() -> Timestamp;
        begin_statement() -> Result<()>;
        prefetch_keys(tree: TreeId, keys: &[&[u8]]);
        load<'a>(cx: &'a Cx, missing: PagePtr) -> BoxFuture<'a, Result<()>>;
        versions_since(tree: TreeId) -> Result<Timestamp>;
        versions(tree: TreeId, range: KeyRange, period: Period) -> Result<Box<dyn Versions>>;
        put(tree: TreeId, key: &[u8], value: &[u8]) -> Result<()>;
        delete(tree: TreeId, key: &[u8]) -> Result<()>;
        try_write_row(tree: TreeId, key: &[u8], write: &RowWrite<'_>) -> Result<Option<PagePtr>>;
        record_move(tree: TreeId, from: &[u8], to: Option<&[u8]>);
        row_fate(tree: TreeId, key: &[u8], step: u64) -> RowFate;
        log_change(write: &mut dyn FnMut(&mut Vec<u8>)) -> Result<()>;
        is_going_to_write(tree: TreeId, key: &[u8]) -> Result<()>;
        drop_tree(tree: TreeId) -> Result<()>;
        needs_spill() -> bool;
        has_many_locks() -> bool;
        spill_writes<'a>(cx: &'a Cx) -> BoxFuture<'a, Result<()>>;
        savepoint() -> Savepoint;
        rollback_to(savepoint: Savepoint);
        undo_writes_to(savepoint: Savepoint);
        try_lock(tree: TreeId, key: &[u8], mode: RowLock) -> Result<bool>;
        lock<'a>(cx: &'a Cx, tree: TreeId, key: &'a [u8], mode: RowLock, wait: Wait) -> BoxFuture<'a, Result<bool>>;
        try_lock_table(table: TreeId, mode: TableLock) -> Result<bool>;
        lock_table<'a>(cx: &'a Cx, table: TreeId, mode: TableLock, wait: Wait) -> BoxFuture<'a, Result<bool>>;
    }
}
