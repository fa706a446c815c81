//! The traits at which SQL meets the store. SQL sees transactions over ordered trees of byte keys and
//! values; it sees no page, no log and no file. The store sees no SQL type.
//!
//! Point reads are plain functions: [`Transaction::get`] answers at once from memory, or says which page is missing;
//! the caller awaits [`Transaction::load`] and calls again. Scans push runs of rows into a [`RowSink`].
//!
//! **Visibility inside a transaction.** Every write carries the number of the statement that made it. A scan or a
//! snapshot read sees the transaction's own writes of *earlier* statements only, so a statement never sees its own
//! effects (PostgreSQL's command ids); a `Current` read sees all of them.

use crate::long_values::{ColumnSet, RowWrite, VariableFields};
use crate::prefetch::Ahead;
use crate::{BoxFuture, Cx, Error, PagePtr, Result, Timestamp, TreeId, TxnId};
use std::ops::{Bound, Range};

/// Which version a read gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// The transaction's (READ COMMITTED: the statement's) snapshot, over own writes of earlier statements.
    Snapshot,
    /// The newest published version, over all own writes. Meaningful under a lock just taken: unique and foreign-key
    /// checks, re-evaluation after a lock wait.
    Current,
}

/// The answer of a point read.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Lookup {
    /// The value was handed to the closure. `newer`: (only in mode `Current`) another transaction committed this
    /// version after the reader's snapshot.
    Found { newer: bool },
    /// No such row. `newer` as for `Found`: a tombstone committed after the snapshot. A checkpoint may have dropped the
    /// tombstone already, so a row that the snapshot saw and `Current` does not is gone whatever `newer` says.
    Absent { newer: bool },
    /// A page, or a row of a shard, is not in memory: await [`Transaction::load`] and ask again.
    Missing(PagePtr),
}

/// Isolation levels. READ UNCOMMITTED is READ COMMITTED.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// A fresh snapshot a statement.
    ReadCommitted,
    /// One snapshot; a newer version under a lock is 40001.
    RepeatableRead,
    /// One snapshot, validated at commit.
    Serializable,
}

/// A range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// First key.
    pub start: Bound<Vec<u8>>,
    /// Last key.
    pub end: Bound<Vec<u8>>,
}

crate::stored!(KeyRange { start, end });

impl KeyRange {
    /// Every key.
    pub fn all() -> Self {
        KeyRange { start: Bound::Unbounded, end: Bound::Unbounded }
    }

    /// The keys that begin with `prefix`.
    pub fn prefix(prefix: &[u8]) -> Self {
        KeyRange { start: Bound::Included(prefix.to_vec()), end: prefix_end(prefix) }
    }

    /// Makes it that of [`KeyRange::prefix`], in the memory that it has.
    pub fn set_prefix(&mut self, prefix: &[u8]) {
        let reuse = |bound: &mut Bound<Vec<u8>>| match std::mem::replace(bound, Bound::Unbounded) {
            Bound::Included(mut key) | Bound::Excluded(mut key) => {
                key.clear();
                key.extend_from_slice(prefix);
                key
            }
            Bound::Unbounded => prefix.to_vec(),
        };
        self.start = Bound::Included(reuse(&mut self.start));
        self.end = above(reuse(&mut self.end));
    }

    /// Whether `key` is in it.
    pub fn contains(&self, key: &[u8]) -> bool {
        let above = match &self.start {
            Bound::Included(start) => key >= start.as_slice(),
            Bound::Excluded(start) => key > start.as_slice(),
            Bound::Unbounded => true,
        };
        above
            && match &self.end {
                Bound::Included(end) => key <= end.as_slice(),
                Bound::Excluded(end) => key < end.as_slice(),
                Bound::Unbounded => true,
            }
    }
}

/// The bound just above all keys that begin with `prefix`.
pub fn prefix_end(prefix: &[u8]) -> Bound<Vec<u8>> {
    above(prefix.to_vec())
}

fn above(mut end: Vec<u8>) -> Bound<Vec<u8>> {
    while let Some(last) = end.pop() {
        if last < 0xff {
            end.push(last + 1);
            return Bound::Excluded(end);
        }
    }
    Bound::Unbounded
}

/// A row in place, valid for one call. The key is `prefix ++ suffix` (leaves store a common prefix once).
#[derive(Clone, Copy, Debug)]
pub struct RowRef<'a> {
    /// What the key shares with its neighbours.
    pub key_prefix: &'a [u8],
    /// The rest of the key.
    pub key_suffix: &'a [u8],
    pub value: &'a [u8],
}

impl RowRef<'_> {
    /// Appends the whole key to `into`.
    pub fn key_into(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(self.key_prefix);
        into.extend_from_slice(self.key_suffix);
    }
}

/// Rows of a column leaf, valid for one call.
pub struct ColumnRun<'a> {
    /// A verified block of `orrery_column`.
    pub block: &'a [u8],
    /// The same for all runs of one leaf, and for no other in a scan.
    pub id: (u64, u64),
    pub rows: Range<usize>,
    /// What is newer than the leaf, in key order.
    pub changes: &'a [RowChange<'a>],
}

/// A change among the rows of a [`ColumnRun`].
#[derive(Clone, Copy, Debug)]
pub struct RowChange<'a> {
    /// The row of the block that it replaces, or comes before. That may be the end of the run.
    pub row: usize,
    pub replaces: bool,
    /// `None` for a deletion.
    pub new: Option<RowRef<'a>>,
}

/// Takes rows of a scan.
pub trait RowSink: Send {
    /// Takes all of `rows` (at most [`SINK_ROW_COUNT_MAX`]) in scan order; answers whether it wants more now.
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow>;

    /// Takes rows without their keys, where [`RowSink::wants_keys`] says that it reads none. For sinks to which every row counts:
    /// the others get them through [`RowSink::rows`], with empty keys. `ahead`: what loops over the rows may ask memory for meanwhile.
    fn values(&mut self, values: &[&[u8]], _ahead: Ahead) -> Result<Flow> {
        let rows: Vec<_> =
            values.iter().map(|value| RowRef { key_prefix: &[], key_suffix: &[], value }).collect();
        self.rows(&rows)
    }

    /// Takes rows of a column leaf in a forward scan, if [`RowSink::wanted_column_rows`] is above 0.
    fn columns(&mut self, _run: ColumnRun<'_>) -> Result<Flow> {
        Err(Error::internal("columns for a sink that takes rows"))
    }

    /// How many rows of a column leaf it wants in one call, at most. With 0 it gets them as rows.
    fn wanted_column_rows(&self) -> usize {
        0
    }

    /// The fields that it reads of a block which begins with `directory`, the same for a whole scan. `None` for all. The others may
    /// have any values in [`RowSink::columns`].
    fn wanted_fields(&self, _directory: &[u8]) -> Option<&[usize]> {
        None
    }

    /// The columns of a table that it reads, the same for a whole scan. Long values of the others may come as NULL.
    fn wanted_columns(&self) -> ColumnSet {
        ColumnSet::ALL
    }

    /// Those of the wanted columns that it only tests for NULL. Their long values may come as empty ones.
    fn null_tested_columns(&self) -> ColumnSet {
        ColumnSet::NONE
    }

    /// Sees rows before their long values are fetched, with NULL for these in the `missing` columns. Returns the places of the rows
    /// that it still wants, in order, or `None` for all.
    fn screen(&mut self, _rows: &[RowRef<'_>], _missing: ColumnSet) -> Option<Vec<usize>> {
        None
    }

    /// Whether it has no use for the next row, of which it has thus learned only the length. It may be asked again after `false`.
    fn passes_over(&mut self, _row_bytes: usize) -> bool {
        false
    }

    /// Whether its scan counts towards giving the table column leaves. That of maintenance does not.
    fn is_query(&self) -> bool {
        true
    }

    /// Whether it reads the rows' keys. Asked once a leaf.
    fn wants_keys(&self) -> bool {
        true
    }

    /// How many bytes at the beginning of each value it is going to look at, about: only these are asked for in advance.
    /// A hint; the whole value is there all the same. Asked once a leaf.
    fn wanted_bytes(&self) -> usize {
        usize::MAX
    }

    /// How many rows it wants in one call, at most: who looks for the first row need not be given hundreds. It gets them once there are
    /// half as many and a leaf ends. Asked once a leaf.
    fn wanted_rows(&self) -> usize {
        SINK_ROW_COUNT_MAX
    }
}

/// Rows of one [`RowSink::rows`] call, at most.
pub const SINK_ROW_COUNT_MAX: usize = 256;

/// Keys of one [`Transaction::prefetch_keys`] call, at most: what the processor can ask memory for at once.
pub const PREFETCH_KEY_COUNT_MAX: usize = 16;

/// Whether a sink wants more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Go on.
    More,
    /// The batch is full: return from [`Scan::next_batch`].
    Full,
}

/// A scan under way. It holds no page between batches; it goes on from its last key.
pub trait Scan: Send {
    /// Pushes rows until the sink is full or the range ends. `Ok(true)`: there may be more. Suspends for pages and
    /// budget; errors as they come (57014, XX001, 72000).
    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>>;

    /// Pushes some rows, perhaps none, without suspending. Errors: those of [`Scan::next_batch`]; 0A000 if the scan cannot do so.
    fn try_next(&mut self, _sink: &mut dyn RowSink) -> Result<ScanStep> {
        Err(Error::unsupported("this scan without a task"))
    }

    /// Begins anew, in the same tree and snapshot, with the keys that begin with `prefix`; keeps what was allocated. `false`: it
    /// cannot, and is as it was. [`Transaction::scan_prefix`] calls it.
    fn restart(&mut self, _prefix: &[u8]) -> bool {
        false
    }

    /// Fetches the first rows now, if they must come from another node. Errors: those of [`Scan::next_batch`].
    fn read_ahead<'a>(&'a mut self, _cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
}

/// What follows the rows of [`Scan::try_next`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ScanStep {
    More,
    End,
    /// A page that [`Transaction::load`] must bring in.
    Missing(PagePtr),
}

/// A span of commit time, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// From this
    pub from: Timestamp,
    /// to this.
    pub to: Timestamp,
}

/// A version of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowVersion {
    /// The row's key.
    pub key: Vec<u8>,
    /// Its value then.
    pub value: Vec<u8>,
    /// Whoever read at this time or later saw it,
    pub since: Timestamp,
    /// up to this, when it was replaced or deleted; [`Timestamp::MAX`]: it is current.
    pub until: Timestamp,
}

/// Versions of rows on their way, by key, the oldest first.
pub trait Versions: Send {
    /// Some more; none: that was all. Suspends for pages and budget; errors as they come (57014, XX001).
    fn next_batch<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowVersion>>>;
}

/// Row-lock strengths with PostgreSQL's conflict table (documentation, 13.3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RowLock {
    /// Blocks `Update` only: foreign-key checks.
    KeyShare,
    /// Blocks writers.
    Share,
    /// Blocks all but `KeyShare`: updates that leave the key.
    NoKeyUpdate,
    /// Blocks all: deletes, key updates, inserts.
    Update,
}

crate::stored!(
    enum RowLock {
        KeyShare,
        Share,
        NoKeyUpdate,
        Update,
    }
);

impl RowLock {
    pub fn conflicts_with(self, other: RowLock) -> bool {
        self.max(other) == RowLock::Update
            || self.max(other) == RowLock::NoKeyUpdate && self.min(other) != RowLock::KeyShare
    }
}

/// Table-lock modes (PostgreSQL documentation, table 13.2), weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableLock {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}

/// The name of an advisory lock: the two kinds of names never meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdvisoryKey {
    /// One number.
    One(i64),
    /// Two numbers.
    Two(i32, i32),
}

/// How strong an advisory lock is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdvisoryMode {
    /// Others may have it in this mode, too.
    Shared,
    /// Nobody else has it.
    Exclusive,
}

/// How long an advisory lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdvisoryScope {
    /// Until it is given back as often as it was taken, whatever becomes of transactions.
    Session,
    /// Until the transaction ends, or is rolled back to before it.
    Transaction,
}

/// What to do when a lock is held by another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Wait in the fair queue; 40P01 for the victim of a deadlock.
    Block,
    /// 55P03 at once.
    Nowait,
    /// Answer `false` at once (SKIP LOCKED).
    Skip,
}

/// What later commits did to the key of a row that a snapshot has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowFate {
    /// The row is still at its key, or was deleted.
    Stayed,
    /// It got another key. `step` is from where to follow it further.
    Moved { key: Vec<u8>, step: u64 },
    /// It went to another partition.
    LeftTree,
    /// It was deleted, and another row has had its key since.
    Replaced,
    /// Too many rows moved to remember them all.
    Forgotten,
    /// Moves in its tree are not recorded.
    Untracked,
}

/// A point in a transaction to which its writes and locks can be rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Savepoint(pub u64);

/// An open transaction. All methods take `&self`: operators and sub-tasks share it.
///
/// Errors that any method may give: 57P03 or 58030 when the engine is poisoned (I5), XX001 for damage, 72000 when the
/// snapshot's versions are gone. State is unchanged by a method that fails.
pub trait Transaction: Send + Sync {
    fn id(&self) -> TxnId;
    /// Its level.
    fn isolation(&self) -> Isolation;
    /// The timestamp its snapshot reads at.
    fn snapshot_timestamp(&self) -> Timestamp;

    /// `None` where no tree can be sharded.
    fn sharding(&self) -> Option<&dyn crate::sharding::Sharding> {
        None
    }

    /// Starts a statement: later writes get a new statement number, and under READ COMMITTED the snapshot is renewed.
    /// Called again to restart a statement on a fresh snapshot (with [`Transaction::undo_writes_to`] before).
    fn begin_statement(&self) -> Result<()>;

    /// Reads one key. `found` is called at most once, with the value in place; it must not call back into the store.
    fn get(&self, tree: TreeId, key: &[u8], mode: ReadMode, found: &mut dyn FnMut(&[u8])) -> Result<Lookup>;

    /// [`Transaction::get`] for a table's row. Long values of columns that are not `wanted` may come as NULL.
    fn get_columns(
        &self,
        tree: TreeId,
        key: &[u8],
        mode: ReadMode,
        _wanted: ColumnSet,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        self.get(tree, key, mode, found)
    }

    /// Says which keys are looked for next, at most [`PREFETCH_KEY_COUNT_MAX`]: one after the other they would wait for memory, together
    /// they wait once. A hint; it changes nothing but speed.
    fn prefetch_keys(&self, tree: TreeId, keys: &[&[u8]]) {
        let _ = (tree, keys);
    }

    /// Brings a missing page in. Suspends on the disk.
    fn load<'a>(&'a self, cx: &'a Cx, missing: PagePtr) -> BoxFuture<'a, Result<()>>;

    /// Scans a range, backwards if `reverse`. Under SERIALIZABLE the range joins the read set.
    fn scan(&self, tree: TreeId, range: KeyRange, mode: ReadMode, reverse: bool) -> Result<Box<dyn Scan>>;

    /// Scans the keys that begin with `prefix`, forward in mode `Snapshot`. `used` is a scan that came from here for the same tree in the
    /// same statement and is not needed any more: where one lookup follows another, it costs a small part of a new one.
    fn scan_prefix(
        &self,
        tree: TreeId,
        prefix: &[u8],
        _used: Option<Box<dyn Scan>>,
    ) -> Result<Box<dyn Scan>> {
        self.scan(tree, KeyRange::prefix(prefix), ReadMode::Snapshot, false)
    }

    /// From when on all versions of a tree's rows are known. Errors: 0A000 where none are kept, 72000.
    fn versions_since(&self, tree: TreeId) -> Result<Timestamp> {
        let _ = tree;
        Err(Error::unsupported("versions of rows"))
    }

    /// Reads the versions of a range's rows that were current at some time of `period`, as far as the snapshot sees them; not
    /// what the transaction itself wrote. Errors: those of [`Transaction::versions_since`], and 72000 for a period that begins before that.
    fn versions(&self, tree: TreeId, range: KeyRange, period: Period) -> Result<Box<dyn Versions>> {
        let _ = (range, period);
        Err(self.versions_since(tree).err().unwrap_or_else(|| Error::unsupported("versions of rows")))
    }

    /// Cuts a range into at most `parts` pieces of about equal size by leaf boundaries in memory: by data, never by
    /// thread count.
    fn split(&self, tree: TreeId, range: &KeyRange, parts: usize) -> Vec<KeyRange>;

    /// About how many rows the tree holds. No I/O.
    fn estimated_row_count(&self, tree: TreeId) -> u64;

    /// About how many bytes of pages the tree takes. No I/O.
    fn estimated_byte_count(&self, tree: TreeId) -> u64;

    /// Writes into the private write set. Errors: 54000 for a key or value over the limits, 25006 in a read-only
    /// transaction, 53200 when the write set is over its budget.
    fn put(&self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<()>;

    /// Deletes in the private write set. A key that does not exist is no error.
    fn delete(&self, tree: TreeId, key: &[u8]) -> Result<()>;

    /// Changes a table's row together with its long values, which [`Transaction::put`] and [`Transaction::delete`] know nothing of.
    /// If it returns a page, it has done nothing: await [`Transaction::load`] and call again. Errors: those of `put`.
    fn try_write_row(&self, tree: TreeId, key: &[u8], write: &RowWrite<'_>) -> Result<Option<PagePtr>> {
        write.row().map_or_else(|| self.delete(tree, key), |row| self.put(tree, key, row)).map(|()| None)
    }

    /// Records that a locked row was written under another key, or with `None` to another tree. Savepoints undo it like a write.
    fn record_move(&self, _tree: TreeId, _from: &[u8], _to: Option<&[u8]>) {}

    /// The first thing that happened to a locked key after the snapshot, and after `step`, which begins at 0.
    fn row_fate(&self, _tree: TreeId, _key: &[u8], _step: u64) -> RowFate {
        RowFate::Untracked
    }

    /// Appends to what the commit adds to the change log. Savepoints undo it like a write. Errors: those of [`Transaction::put`].
    fn log_change(&self, write: &mut dyn FnMut(&mut Vec<u8>)) -> Result<()> {
        let _ = write;
        Err(Error::unsupported("a change log"))
    }

    /// Deletes all rows in these ranges of a table's trees by one range tombstone each, under an `Exclusive` lock on the table. They are
    /// exactly the rows that the statement's snapshot sees there. `false`: nothing was done or locked, and the caller deletes row by
    /// row. That is so if the lock would take a wait, or if the ranges may have changed since the snapshot. Errors: 25006, 40001.
    fn try_delete_ranges(&self, table: TreeId, ranges: &[(TreeId, KeyRange)]) -> Result<bool> {
        let _ = (table, ranges);
        Ok(false)
    }

    /// Whether it has an `Exclusive` lock on the table, or a stronger one.
    fn excludes_writers_of(&self, _table: TreeId) -> bool {
        false
    }

    /// Says that a key would be written, were it not taken: SERIALIZABLE transactions that could not both commit are told so, rather
    /// than that one met what the other wrote. Errors: 40001.
    fn is_going_to_write(&self, tree: TreeId, key: &[u8]) -> Result<()> {
        let _ = (tree, key);
        Ok(())
    }

    /// Drops the whole tree at commit. The caller holds an `AccessExclusive` lock on its table.
    fn drop_tree(&self, tree: TreeId) -> Result<()>;

    /// Whether the write set or the row locks should leave memory ([`Transaction::spill_writes`]).
    fn needs_spill(&self) -> bool {
        false
    }

    /// To be called between the batches of a load. Rows that came in key order leave memory long before they must, as the column leaves
    /// that they will be in the table. `None`: that is not due. Errors: as [`Transaction::spill_writes`].
    fn spill_appended_rows<'a>(&'a self, _cx: &'a Cx) -> Option<BoxFuture<'a, Result<()>>> {
        None
    }

    /// Whether it holds so many row locks that it should take coarser ones where it can.
    fn has_many_locks(&self) -> bool {
        false
    }

    /// Writes the write set and the row locks out if they have grown large. To be called now and then by whoever writes much, between writes. Errors:
    /// 53100, the disk's; the writes stay where they are, and more may follow until the budget is used up.
    fn spill_writes<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        let _ = cx;
        Box::pin(async { Ok(()) })
    }

    /// Where [`Transaction::rollback_to`] can go back to.
    fn savepoint(&self) -> Savepoint;

    /// Undoes the writes made since, and gives back the locks taken since.
    fn rollback_to(&self, savepoint: Savepoint);

    /// Undoes the writes made since, and keeps the locks: before a statement starts again.
    fn undo_writes_to(&self, savepoint: Savepoint);

    /// Takes a row lock without waiting; `false` when that would take a wait, or a read from the disk. A key is locked whether it exists or not.
    fn try_lock(&self, tree: TreeId, key: &[u8], mode: RowLock) -> Result<bool>;

    /// Takes a row lock. `Ok(false)` only under [`Wait::Skip`]. The lock is kept until the transaction ends or is rolled
    /// back to before it. Errors: 40P01, 55P03, 57014.
    fn lock<'a>(
        &'a self,
        cx: &'a Cx,
        tree: TreeId,
        key: &'a [u8],
        mode: RowLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>>;

    /// Takes a table lock without waiting; `false` when that would take a wait. `table` is the id of the table's main
    /// tree.
    fn try_lock_table(&self, table: TreeId, mode: TableLock) -> Result<bool>;

    /// Takes a table lock. As [`Transaction::lock`].
    fn lock_table<'a>(
        &'a self,
        cx: &'a Cx,
        table: TreeId,
        mode: TableLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>>;
}

/// [`Transaction::try_write_row`] under a vacant key.
#[inline]
pub fn insert_row(
    txn: &dyn Transaction,
    tree: TreeId,
    key: &[u8],
    row: &[u8],
    fields: VariableFields<'_>,
) -> Result<()> {
    let missing = txn.try_write_row(tree, key, &RowWrite::Insert { row, fields })?;
    assert!(missing.is_none(), "an insert reads nothing");
    Ok(())
}

/// [`Transaction::try_write_row`] that waits for pages.
pub async fn write_row(
    cx: &Cx,
    txn: &dyn Transaction,
    tree: TreeId,
    key: &[u8],
    write: RowWrite<'_>,
) -> Result<()> {
    while let Some(page) = txn.try_write_row(tree, key, &write)? {
        txn.load(cx, page).await?;
    }
    Ok(())
}

/// [`Transaction::get`] that waits for pages: never [`Lookup::Missing`].
pub async fn lookup(
    cx: &Cx,
    txn: &dyn Transaction,
    tree: TreeId,
    key: &[u8],
    mode: ReadMode,
    found: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<Lookup> {
    lookup_columns(cx, txn, tree, key, mode, ColumnSet::ALL, found).await
}

/// [`Transaction::get_columns`] that waits for pages.
pub async fn lookup_columns(
    cx: &Cx,
    txn: &dyn Transaction,
    tree: TreeId,
    key: &[u8],
    mode: ReadMode,
    wanted: ColumnSet,
    found: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<Lookup> {
    loop {
        match txn.get_columns(tree, key, mode, wanted, found)? {
            Lookup::Missing(page) => txn.load(cx, page).await?,
            answer => return Ok(answer),
        }
    }
}

/// The value of a key.
pub async fn value_of(
    cx: &Cx,
    txn: &dyn Transaction,
    tree: TreeId,
    key: &[u8],
    mode: ReadMode,
) -> Result<Option<Vec<u8>>> {
    let mut value = None;
    lookup(cx, txn, tree, key, mode, &mut |bytes| value = Some(bytes.to_vec())).await?;
    Ok(value)
}

/// Has these keys of a sharded tree read with one round trip to each shard, so that looking them up next takes none. For another tree it
/// does nothing.
pub async fn read_ahead_in_shards(
    cx: &Cx,
    txn: &dyn Transaction,
    tree: TreeId,
    keys: &[&[u8]],
    mode: ReadMode,
) -> Result<()> {
    if txn.sharding().is_none_or(|sharding| sharding.sharded_tree(tree).is_none()) {
        return Ok(());
    }
    txn.prefetch_keys(tree, keys);
    // The first key that must come from another node brings all the others.
    for key in keys {
        if let Lookup::Missing(missing) = txn.get(tree, key, mode, &mut |_| {})? {
            return txn.load(cx, missing).await;
        }
    }
    Ok(())
}

/// All rows of a range, by key: for what is known to be small.
pub async fn rows_of(
    cx: &Cx,
    txn: &dyn Transaction,
    tree: TreeId,
    range: KeyRange,
    mode: ReadMode,
) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut scan = txn.scan(tree, range, mode, false)?;
    let mut all = Everything::default();
    while scan.next_batch(cx, &mut all).await? {}
    Ok(all.0)
}

#[derive(Default)]
struct Everything(Vec<(Vec<u8>, Vec<u8>)>);

impl RowSink for Everything {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::with_capacity(row.key_prefix.len() + row.key_suffix.len());
            row.key_into(&mut key);
            self.0.push((key, row.value.to_vec()));
        }
        Ok(Flow::More)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_ranges() {
        let range = KeyRange::prefix(b"ab\xff");
        assert_eq!(range.end, Bound::Excluded(b"ac".to_vec()));
        assert!(range.contains(b"ab\xff\xff") && !range.contains(b"ac"));
        assert_eq!(prefix_end(b"\xff\xff"), Bound::Unbounded);
        for (before, prefix) in [(range, "b"), (KeyRange::all(), "cd"), (KeyRange::prefix(b"\xff"), "")] {
            let mut again = before;
            again.set_prefix(prefix.as_bytes());
            assert_eq!(again, KeyRange::prefix(prefix.as_bytes()));
        }
    }
}
