//! Index methods. Writing rows, building, checking and salvaging go through [`IndexMethod`], and know no method's layout.

pub mod brin;
mod btree;
pub mod exclusion;
pub mod gin;
pub mod pending;
mod row_key;
mod search_scan;
mod skip_scan;
pub mod vector;

pub use row_key::RowKey;
pub(crate) use search_scan::{SearchScan, fetch_rows};

use crate::{CopiedRows, Shared, VirtualColumns};
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, Scan, Transaction};
use orrery_base::{BoxFuture, Cx, Error, Governor, Result, SqlState, TreeId};
use orrery_types::SqlType;
use orrery_types::catalog::{Index, IndexKind, Table};
use orrery_types::datum::Datum;

const COLUMN_COUNT_MAX: usize = 32;

/// All that an index holds of one row.
#[derive(Default)]
pub struct Entry {
    /// In the method's own form; empty if the index holds nothing of the row.
    pub bytes: Vec<u8>,
    /// The bytes are a key that no other row may have.
    pub is_unique: bool,
}

/// A summary of an index's contents that does not depend on their order.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    pub count: u64,
    pub checksum: u64,
}

/// What a search asks of the key in this place.
pub struct Search {
    place: usize,
    wanted: Wanted,
}

/// A [`orrery_plan::SearchCondition`] with its values computed.
enum Wanted {
    Operator {
        operator: &'static str,
        value: Datum,
        ty: SqlType,
    },
    /// Of a scalar's terms, in order and apart from each other.
    Ranges(Vec<KeyRange>),
}

/// The rows that a search found, in key order.
pub enum Found {
    /// With `is_exact` all of them match, so none needs a recheck.
    Rows { keys: Vec<RowKey>, is_exact: bool },
    /// The parts of the table in which rows may match.
    Ranges(Vec<KeyRange>),
    /// Any row may match.
    Unknown,
}

/// One index, as a transaction sees it.
#[derive(Clone, Copy)]
pub struct IndexAccess<'a> {
    pub cx: &'a Cx,
    pub txn: &'a dyn Transaction,
    pub table: &'a Table,
    pub index: &'a Index,
}

/// The rows that an index is built from, and what the build may use.
#[derive(Clone, Copy)]
pub struct BuildSource<'a> {
    pub txn: &'a dyn Transaction,
    pub mode: ReadMode,
    pub computed: &'a VirtualColumns,
    pub governor: &'a Governor,
    pub runtime: &'a vector::VectorRuntime,
    pub memory_bytes: usize,
    pub session: u64,
}

impl<'a> BuildSource<'a> {
    /// The newest rows, for a statement that keeps writers out.
    pub fn new(context: &'a crate::ExecContext, computed: &'a VirtualColumns) -> Self {
        let (environment, runtime) = (&context.environment, context.environment.vectors());
        let wanted_bytes = runtime.build_bytes(environment.vector_settings());
        BuildSource {
            txn: &*context.txn,
            mode: ReadMode::Current,
            computed,
            governor: &context.governor,
            runtime,
            memory_bytes: environment.quota().map_or(wanted_bytes, |it| it.budget_bytes(wanted_bytes)),
            session: environment.session_id(),
        }
    }
}

pub trait IndexMethod: Sync {
    /// Errors: 42704, 42809 or 0A000 for a definition that it cannot index.
    fn validate(&self, _table: &Table, _index: &Index) -> Result<()> {
        Ok(())
    }

    /// The entry of a row whose virtual columns are computed.
    fn entry(&self, table: &Table, index: &Index, row: &[Datum], row_key: &[u8]) -> Result<Entry>;

    /// Whether a writer locks the row's key in the index's tree before it changes the entry. A unique entry is locked itself.
    fn locks_rows(&self) -> bool {
        true
    }

    /// Replaces a row's entry. Either may be empty.
    fn replace(&self, at: IndexAccess<'_>, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()>;

    /// A way to fill an empty tree that is better than adding entries one by one.
    fn loader(&self, _memory_bytes: usize) -> Option<Box<dyn Loader>> {
        None
    }

    /// Fills an empty tree, if the method needs more than one pass over the rows.
    fn build<'a>(&self, _at: IndexAccess<'a>, _source: BuildSource<'a>) -> Option<BoxFuture<'a, Result<()>>> {
        None
    }

    /// Finds the rows that may pass all searches.
    fn search<'a>(
        &self,
        _at: IndexAccess<'a>,
        _shared: &'a Shared,
        _searches: &'a [Search],
    ) -> BoxFuture<'a, Result<Found>> {
        Box::pin(async { Ok(Found::Unknown) })
    }

    /// For a method that keeps summaries in place of entries: whether a search would find the row that has this entry.
    fn covers<'a>(
        &self,
        _at: IndexAccess<'a>,
        _entry: &'a [u8],
        _row_key: &'a [u8],
    ) -> Option<BoxFuture<'a, Result<bool>>> {
        None
    }

    /// Adds an entry that should be there to the tally. Returns a key and a value that the tree must have, if it knows them.
    fn expect(&self, entry: &[u8], row_key: &[u8], tally: &mut Tally) -> Option<(Vec<u8>, Vec<u8>)>;

    /// The tally of what is there.
    fn tally<'a>(&self, at: IndexAccess<'a>) -> BoxFuture<'a, Result<Tally>> {
        Box::pin(async move {
            let (mut entries, mut tally) = (at.read(KeyRange::all(), ReadMode::Snapshot)?, Tally::default());
            while entries.next().await?.is_some() {
                tally.count += 1;
            }
            Ok(tally)
        })
    }
}

/// Fills an empty index from rows that come in key order.
pub trait Loader: Send {
    fn add<'a>(
        &'a mut self,
        at: IndexAccess<'a>,
        row: &'a [Datum],
        row_key: &'a [u8],
    ) -> BoxFuture<'a, Result<()>>;

    /// Writes what it still holds.
    fn flush<'a>(&'a mut self, at: IndexAccess<'a>) -> BoxFuture<'a, Result<()>>;
}

pub fn method_of(index: &Index) -> &'static dyn IndexMethod {
    match index.kind {
        IndexKind::BTree | IndexKind::Hash => &btree::BTree,
        IndexKind::Gin | IndexKind::Gist | IndexKind::SpGist => &gin::Gin,
        IndexKind::Brin => &brin::Brin,
        IndexKind::Hnsw | IndexKind::IvfFlat => &vector::VectorMethod,
        IndexKind::Exclusion { .. } => &exclusion::Exclusion,
    }
}

/// Errors: 54011.
fn check_column_count(index: &Index) -> Result<()> {
    if index.key_column_count() > COLUMN_COUNT_MAX {
        let message = format!("cannot use more than {COLUMN_COUNT_MAX} columns in an index");
        return Err(Error::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    Ok(())
}

impl<'a> IndexAccess<'a> {
    pub fn entry(self, row: &[Datum], row_key: &[u8]) -> Result<Entry> {
        method_of(self.index).entry(self.table, self.index, row, row_key)
    }

    pub fn replace(self, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()> {
        method_of(self.index).replace(self, old, new, row_key)
    }

    fn tree(self) -> TreeId {
        self.index.tree
    }

    fn read(self, range: KeyRange, mode: ReadMode) -> Result<Reader<'a>> {
        Ok(Reader::new(self.cx, self.txn.scan(self.tree(), range, mode, false)?))
    }

    /// The first key and value of a range, or the last, in the newest version.
    pub(crate) async fn first(self, range: KeyRange, reverse: bool) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
        self.first_in(range, ReadMode::Current, reverse).await
    }

    async fn first_in(
        self,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
        let mut scan = self.txn.scan(self.tree(), range, mode, reverse)?;
        let mut first = First(None);
        while first.0.is_none() && scan.next_batch(self.cx, &mut first).await? {}
        Ok(first.0)
    }

    /// Lets a large write set leave memory.
    pub async fn spill(self) -> Result<()> {
        if !self.txn.needs_spill() {
            return Ok(());
        }
        self.txn.spill_writes(self.cx).await
    }
}

/// Gives the keys and values of a range one by one.
struct Reader<'a> {
    cx: &'a Cx,
    scan: Option<Box<dyn Scan>>,
    rows: std::vec::IntoIter<(Vec<u8>, Vec<u8>)>,
}

impl<'a> Reader<'a> {
    fn new(cx: &'a Cx, scan: Box<dyn Scan>) -> Self {
        Reader { cx, scan: Some(scan), rows: Vec::new().into_iter() }
    }

    async fn next(&mut self) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
        while self.rows.as_slice().is_empty()
            && let Some(mut scan) = self.scan.take()
        {
            let mut rows = CopiedRows::default();
            self.scan = scan.next_batch(self.cx, &mut rows).await?.then_some(scan);
            self.rows = rows.0.into_iter();
        }
        Ok(self.rows.next())
    }
}

struct First(Option<(Vec<u8>, Vec<u8>)>);

impl RowSink for First {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        if self.0.is_none() {
            self.0 = rows.first().map(|it| ([it.key_prefix, it.key_suffix].concat(), it.value.to_vec()));
        }
        Ok(Flow::Full)
    }

    fn wanted_rows(&self) -> usize {
        1
    }
}
