//! Access by secondary index, and joins that look the inner rows up by key.

use super::entries::{EntryScan, may_have_long_keys};
use super::metrics::Counters;
use super::parallel::{Split, split_under};
use super::query::{Operator, Place, Shared};
use super::row_widths::RowWidths;
use super::scan::{Ranges, RowDecoder, column_type, find_key};
use super::scans_ahead::{ScansAhead, is_sharded};
use super::{Batch, ExecContext};
use arrow_array::{ArrayRef, BooleanArray, UInt32Array};
use orrery_base::kv::lookup_columns;
use orrery_base::kv::{Flow, KeyRange, Lookup, PREFETCH_KEY_COUNT_MAX, ReadMode, RowRef, RowSink, Scan};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::long_values::ColumnSet;
use orrery_base::prefetch::Ahead;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, TreeId};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::Value;
use orrery_plan::{JoinKind, KeyBounds, ROW_KEY};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::columns::ColumnBuilder;
use orrery_types::encode;
use orrery_types::kernels::{self, Selection};
use orrery_types::key::KeyReader;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// What to fetch of a table's rows.
pub struct Fetcher {
    table: Arc<Table>,
    columns: Vec<usize>,
}

impl Fetcher {
    /// These columns.
    pub fn new(table: Arc<Table>, columns: Vec<usize>) -> Self {
        Fetcher { table, columns }
    }
}

/// Byte strings one after the other.
#[derive(Default)]
pub(crate) struct Arena {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Arena {
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        self.ends.push(self.bytes.len());
    }

    fn push_key(&mut self, row: &RowRef<'_>) {
        row.key_into(&mut self.bytes);
        self.ends.push(self.bytes.len());
    }

    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.ends.clear();
    }

    pub(crate) fn get(&self, index: usize) -> &[u8] {
        let start = if index == 0 { 0 } else { self.ends[index - 1] };
        &self.bytes[start..self.ends[index]]
    }

    fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether it has so many strings, or a batch's worth of bytes.
    fn is_full(&self, count: usize) -> bool {
        self.len() >= count || self.bytes.len() >= BATCH_BYTES
    }

    pub(crate) fn all(&self) -> Vec<&[u8]> {
        (0..self.len()).map(|index| self.get(index)).collect()
    }
}

/// Collects rows, or entries of an index: their values, and if they are asked for, their keys.
struct EntrySink<'a> {
    keys: Option<&'a mut Arena>,
    values: &'a mut Arena,
    columns: ColumnSet,
    limit: usize,
}

impl RowSink for EntrySink<'_> {
    fn wanted_columns(&self) -> ColumnSet {
        self.columns
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            if let Some(keys) = &mut self.keys {
                keys.push_key(row);
            }
            self.values.push(row.value);
        }
        Ok(if self.values.is_full(self.limit) { Flow::Full } else { Flow::More })
    }

    fn values(&mut self, values: &[&[u8]], _: Ahead) -> Result<Flow> {
        values.iter().for_each(|value| self.values.push(value));
        Ok(if self.values.is_full(self.limit) { Flow::Full } else { Flow::More })
    }

    fn wants_keys(&self) -> bool {
        self.keys.is_some()
    }

    fn wanted_rows(&self) -> usize {
        self.limit
    }
}

/// Sees whether there is a row.
struct First(bool);

impl RowSink for First {
    fn wanted_columns(&self) -> ColumnSet {
        ColumnSet::NONE
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.0 |= !rows.is_empty();
        Ok(if self.0 { Flow::Full } else { Flow::More })
    }

    fn values(&mut self, values: &[&[u8]], _: Ahead) -> Result<Flow> {
        self.0 |= !values.is_empty();
        Ok(if self.0 { Flow::Full } else { Flow::More })
    }

    fn wants_keys(&self) -> bool {
        false
    }
}

/// Says which keys are looked for next, as many as can be said at once.
pub(crate) fn prefetch_keys<'k>(
    txn: &dyn orrery_base::kv::Transaction,
    tree: TreeId,
    next: impl Iterator<Item = &'k [u8]>,
) {
    let mut keys: [&[u8]; PREFETCH_KEY_COUNT_MAX] = [&[]; PREFETCH_KEY_COUNT_MAX];
    let mut count = 0;
    for (place, key) in keys.iter_mut().zip(next) {
        *place = key;
        count += 1;
    }
    // A single one waits as long either way.
    if count > 1 {
        txn.prefetch_keys(tree, &keys[..count]);
    }
}

/// Primary keys that an index gave, and how many of their rows were fetched.
#[derive(Default)]
pub(crate) struct RowKeys {
    pub(crate) keys: Arena,
    fetched_count: usize,
}

impl RowKeys {
    pub(crate) fn are_fetched(&self) -> bool {
        self.fetched_count == self.keys.len()
    }

    pub(crate) fn clear(&mut self) {
        self.keys.clear();
        self.fetched_count = 0;
    }
}

/// Fetches the next rows in order, until `rows` has a batch's worth of bytes or `count_max` were added. Returns the numbers of their
/// keys. Errors: XX002 when an entry has no row.
pub(crate) async fn fetch(
    cx: &Cx,
    (context, table): (&ExecContext, &Table),
    wanted: ColumnSet,
    RowKeys { keys, fetched_count }: &mut RowKeys,
    rows: &mut Arena,
    count_max: usize,
) -> Result<Range<usize>> {
    let first = *fetched_count;
    for index in (first..keys.len()).take(count_max) {
        if rows.bytes.len() >= BATCH_BYTES {
            break;
        }
        *fetched_count += 1;
        if index % PREFETCH_KEY_COUNT_MAX == 0 {
            prefetch_keys(&*context.txn, table.tree, (index..keys.len()).map(|index| keys.get(index)));
        }
        let found = lookup_columns(
            cx,
            &*context.txn,
            table.tree,
            keys.get(index),
            ReadMode::Snapshot,
            wanted,
            &mut |row| rows.push(row),
        )
        .await?;
        if !matches!(found, Lookup::Found { .. }) {
            let message = format!("an index entry of table \"{}\" has no row", table.name);
            return Err(Error::new(SqlState::INDEX_CORRUPTED, message));
        }
        cx.charge(128).await?;
    }
    Ok(first..*fetched_count)
}

/// Rows in the order of a secondary index.
pub struct IndexScan {
    place: Place,
    table: Arc<Table>,
    columns: Vec<usize>,
    index: usize,
    bounds: KeyBounds,
    filter: Option<Expr>,
    covering: bool,
    decoder: RowDecoder,
    ranges: Ranges,
    row_keys: RowKeys,
    done: bool,
    run: usize,
}

impl IndexScan {
    /// See `Op::IndexScan`.
    pub fn new(
        place: Place,
        rows: Fetcher,
        index: usize,
        bounds: KeyBounds,
        filter: Option<Expr>,
        reverse: bool,
        covering: bool,
    ) -> Self {
        let decoder = RowDecoder::new(&rows.table, rows.columns.clone(), filter.clone());
        let Fetcher { table, columns } = rows;
        // What a key does not give back exactly is read from the row after all (ENC2).
        let in_key = |ordinal: &usize| {
            *ordinal == ROW_KEY
                || (table.indexes[index].columns.iter().any(|column| column.ordinal == *ordinal)
                    && encode::is_invertible(table.columns[*ordinal].ty))
        };
        let covering = covering && columns.iter().all(in_key);
        // The first run is short: a LIMIT above may want few rows.
        IndexScan {
            place,
            table,
            columns,
            index,
            bounds,
            filter,
            covering,
            decoder,
            ranges: Ranges::new(reverse),
            row_keys: RowKeys::default(),
            done: false,
            run: 16,
        }
    }

    /// A batch from the entries alone.
    fn covered(&self, keys: &Arena, row_keys: &Arena) -> Result<Batch> {
        let index = &self.table.indexes[self.index];
        let mut builders: Vec<_> = self
            .columns
            .iter()
            .map(|&ordinal| ColumnBuilder::new(column_type(&self.table, ordinal), 64))
            .collect();
        let place = |ordinal: usize| index.columns.iter().position(|column| column.ordinal == ordinal);
        let last = self.columns.iter().filter_map(|&ordinal| place(ordinal)).max().map_or(0, |last| last + 1);
        let mut values = Vec::with_capacity(last);
        for entry in 0..keys.len() {
            let mut reader = KeyReader::new(keys.get(entry));
            values.clear();
            for column in &index.columns[..last] {
                let ty = self.table.columns[column.ordinal].ty;
                if !encode::is_invertible(ty) {
                    return Err(Error::internal(
                        "a covering scan over a column that its key does not give back",
                    ));
                }
                values.push(encode::read_key(&mut reader, ty, column.descending)?);
            }
            for (&ordinal, builder) in self.columns.iter().zip(&mut builders) {
                if ordinal == ROW_KEY {
                    builder.push_bytes(row_keys.get(entry))?;
                    continue;
                }
                builder.push(&values[place(ordinal).expect("checked when the scan was made")])?;
            }
        }
        let columns = builders.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        let batch = Batch { columns, row_count: keys.len() };
        let Some(filter) = &self.filter else { return Ok(batch) };
        let mask = eval::filter_mask(filter, &batch.columns, batch.row_count, &self.place.eval())?;
        filter_batch(batch, &mask)
    }

    fn is_covered(&self) -> bool {
        let index = &self.table.indexes[self.index];
        let readable =
            index.columns.iter().all(|column| encode::is_invertible(self.table.columns[column.ordinal].ty));
        self.covering && readable
    }
}

impl Operator for IndexScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if self.ranges.is_new() {
                self.ranges.has_long_keys =
                    may_have_long_keys(&self.table, self.table.indexes[self.index].tree);
                let columns = encode::index_columns(&self.table, &self.table.indexes[self.index]);
                self.ranges.set(super::key_ranges::key_ranges_under(
                    &self.bounds,
                    &columns,
                    self.filter.as_ref(),
                    &self.place.eval(),
                )?);
            }
            while !self.done || !self.row_keys.are_fetched() {
                let (context, tree) = (&self.place.shared.context, self.table.indexes[self.index].tree);
                if self.row_keys.are_fetched() {
                    let (mut keys, is_covered) = (Arena::default(), self.is_covered());
                    self.row_keys.clear();
                    let keys_wanted = is_covered.then_some(&mut keys);
                    let mut entries = EntrySink {
                        keys: keys_wanted,
                        values: &mut self.row_keys.keys,
                        columns: ColumnSet::ALL,
                        limit: self.run,
                    };
                    self.run = (self.run * 4).min(BATCH_ROW_COUNT);
                    // A list of keys has many short ranges.
                    while !self.done && !entries.values.is_full(entries.limit) {
                        self.done = !self.ranges.next_batch(cx, context, tree, &mut entries).await?;
                    }
                    self.place.scanned(self.row_keys.keys.len());
                    if is_covered {
                        let batch = self.covered(&keys, &self.row_keys.keys)?;
                        self.row_keys.clear();
                        if batch.row_count > 0 {
                            return Ok(Some(batch));
                        }
                        continue;
                    }
                }
                let mut rows = Arena::default();
                let fetched = fetch(
                    cx,
                    (context, &self.table),
                    self.decoder.wanted_columns(),
                    &mut self.row_keys,
                    &mut rows,
                    usize::MAX,
                )
                .await?;
                let key_of = |row, key: &mut Vec<u8>| {
                    key.extend_from_slice(self.row_keys.keys.get(fetched.start + row))
                };
                self.decoder.push(&rows.all(), &key_of, &self.place.eval())?;
                if self.decoder.row_count() > 0 {
                    return self.decoder.finish().map(Some);
                }
            }
            Ok(None)
        })
    }
}

/// Looks the inner rows of each outer row up by key.
pub struct IndexJoin {
    shared: Arc<Shared>,
    outer: Box<dyn Operator>,
    table: Arc<Table>,
    columns: Vec<usize>,
    wanted: ColumnSet,
    index: Option<usize>,
    keys: Vec<Expr>,
    kind: JoinKind,
    residual: Option<Expr>,
    ready: VecDeque<Batch>,
    counters: Option<Arc<Counters>>,
    tree: TreeId,
    has_long_keys: bool,
    /// Types and directions of the columns of the tree's keys.
    key_columns: Vec<(SqlType, bool)>,
    /// Scratch: what the entries of one outer row point to.
    entries: RowKeys,
    /// The scan of the lookup before, to be used again.
    idle: Option<Box<dyn Scan>>,
    /// The scans for the next outer rows that have a prefix, if the tree is sharded.
    ahead: ScansAhead,
    /// A buffer for what is found, used again batch after batch.
    found: IndexMatches,
    pending: Option<Pending>,
}

/// Outer rows, some of them not looked up yet: what is found for one batch of them may not fit into memory.
struct Pending {
    outer: Batch,
    /// The key prefix of each; empty where a key is NULL.
    prefixes: Arena,
    widths: RowWidths,
    matched: Vec<bool>,
    /// The first that is not done.
    row: usize,
    /// The rest of its matches, and how many came.
    scan: Option<Box<dyn Scan>>,
    found_count: usize,
    /// The scan of a secondary index has not ended.
    has_more_entries: bool,
}

/// Inner rows, their keys where somebody reads them, and the outer rows they were found for.
#[derive(Default)]
struct IndexMatches {
    keys: Arena,
    rows: Arena,
    owners: Vec<u32>,
    /// Bytes of the outer rows, each as often as it is an owner.
    outer_bytes: usize,
}

impl IndexMatches {
    fn clear(&mut self) {
        self.keys.clear();
        self.rows.clear();
        self.owners.clear();
        self.outer_bytes = 0;
    }
}

impl IndexJoin {
    /// See `Op::IndexJoin`.
    #[allow(clippy::too_many_arguments, reason = "the parts of the plan's node")]
    pub fn new(
        shared: &Arc<Shared>,
        outer: Box<dyn Operator>,
        inner: Fetcher,
        index: Option<usize>,
        keys: Vec<Expr>,
        kind: JoinKind,
        residual: Option<Expr>,
        counters: Option<Arc<Counters>>,
    ) -> Self {
        let Fetcher { table, columns } = inner;
        let (tree, key_columns) = match index {
            None => (table.tree, encode::primary_key_columns(&table)),
            Some(index) => (table.indexes[index].tree, encode::index_columns(&table, &table.indexes[index])),
        };
        let (shared, ready, entries) = (shared.clone(), VecDeque::new(), RowKeys::default());
        IndexJoin {
            wanted: columns.iter().copied().collect(),
            has_long_keys: may_have_long_keys(&table, tree),
            shared,
            outer,
            table,
            columns,
            index,
            keys,
            kind,
            residual,
            ready,
            counters,
            tree,
            key_columns,
            entries,
            idle: None,
            ahead: ScansAhead::default(),
            found: IndexMatches::default(),
            pending: None,
        }
    }

    /// Whether a prefix is the key of one row.
    fn is_row_key(&self) -> bool {
        self.index.is_none() && self.keys.len() == self.key_columns.len()
    }

    /// See [`Pending::prefixes`].
    fn prefixes(&self, batch: &Batch) -> Result<Arena> {
        let key_columns = &self.key_columns;
        let context = self.shared.eval();
        let mut values = Vec::with_capacity(self.keys.len());
        for key in &self.keys {
            values.push(Value::Array(eval::evaluate_array(key, &batch.columns, batch.row_count, &context)?));
        }
        let types: Vec<_> = key_columns.iter().map(|column| column.0).take(values.len()).collect();
        let columns = orrery_expr::key_columns::KeyColumns::new(&values, &types)?;
        let mut prefixes = Arena::default();
        for row in 0..batch.row_count {
            if !(0..columns.column_count()).any(|column| columns.is_null(column, row)) {
                for (column, &(_, descending)) in key_columns.iter().enumerate().take(columns.column_count())
                {
                    columns.push(column, row, descending, &mut prefixes.bytes)?;
                }
            }
            prefixes.ends.push(prefixes.bytes.len());
        }
        Ok(prefixes)
    }

    /// Adds inner rows (key and value) of the first outer row that is not done; goes on to the next when there are no more.
    async fn look_up(&mut self, cx: &Cx, pending: &mut Pending, found: &mut IndexMatches) -> Result<()> {
        let context = &self.shared.context;
        let before = found.rows.len();
        let (prefix, width) = (pending.prefixes.get(pending.row), pending.widths.get(pending.row));
        let count_max = (BATCH_BYTES / width.max(1)).clamp(1, BATCH_ROW_COUNT);
        if !prefix.is_empty() {
            let IndexMatches { keys, rows, .. } = found;
            let wants_keys = self.columns.contains(&ROW_KEY);
            if self.is_row_key() {
                let mut take = |row: &[u8]| rows.push(row);
                let answer = lookup_columns(
                    cx,
                    &*context.txn,
                    self.tree,
                    prefix,
                    ReadMode::Snapshot,
                    self.wanted,
                    &mut take,
                )
                .await?;
                if wants_keys && matches!(answer, Lookup::Found { .. }) {
                    keys.push(prefix);
                }
            } else {
                let mut scan = match pending.scan.take().or_else(|| self.ahead.take()) {
                    Some(scan) => scan,
                    None => scan_prefix(context, (self.tree, self.has_long_keys), prefix, self.idle.take())?,
                };
                let has_more = if self.index.is_none() {
                    let keys = wants_keys.then_some(keys);
                    let mut sink = EntrySink {
                        keys,
                        values: rows,
                        columns: self.wanted,
                        limit: BATCH_ROW_COUNT.min(before + count_max),
                    };
                    scan.next_batch(cx, &mut sink).await?
                } else {
                    if self.entries.are_fetched() {
                        self.entries.clear();
                        let mut sink = EntrySink {
                            keys: None,
                            values: &mut self.entries.keys,
                            columns: ColumnSet::ALL,
                            limit: BATCH_ROW_COUNT,
                        };
                        pending.has_more_entries = scan.next_batch(cx, &mut sink).await?;
                    }
                    let fetched =
                        fetch(cx, (context, &self.table), self.wanted, &mut self.entries, rows, count_max)
                            .await?;
                    if wants_keys {
                        fetched.for_each(|entry| keys.push(self.entries.keys.get(entry)));
                    }
                    pending.has_more_entries || !self.entries.are_fetched()
                };
                *if has_more { &mut pending.scan } else { &mut self.idle } = Some(scan);
            }
            cx.charge(128).await?;
            found.owners.resize(found.rows.len(), pending.row as u32);
            found.outer_bytes += width * (found.rows.len() - before);
            pending.found_count += found.rows.len() - before;
            if let Some(counters) = self.counters.as_ref().filter(|_| pending.scan.is_none()) {
                counters.looked_up(std::mem::take(&mut pending.found_count));
            }
        }
        pending.row += usize::from(pending.scan.is_none());
        Ok(())
    }

    /// Before row `row` is looked up: says the next keys, every so many rows.
    fn prefetch_keys(&self, prefixes: &Arena, row: usize) {
        if row.is_multiple_of(PREFETCH_KEY_COUNT_MAX) {
            let rows = row..prefixes.len().min(row + PREFETCH_KEY_COUNT_MAX);
            let next = rows.map(|row| prefixes.get(row)).filter(|prefix| !prefix.is_empty());
            prefetch_keys(&*self.shared.context.txn, self.tree, next);
        }
    }

    /// Opens the scans for the outer rows from `row` on, of which those without a prefix have none.
    async fn open_scans_ahead(&mut self, cx: &Cx, prefixes: &Arena, row: usize) -> Result<()> {
        let next = (row..prefixes.len()).map(|row| prefixes.get(row)).filter(|prefix| !prefix.is_empty());
        let open = |prefix| scan_prefix(&self.shared.context, (self.tree, self.has_long_keys), prefix, None);
        let scans = next.take(self.ahead.window()).map(open).collect::<Result<_>>()?;
        self.ahead.refill(cx, scans).await
    }

    /// Whether a prefix has an inner row; which is not read.
    async fn exists(&mut self, cx: &Cx, prefix: &[u8]) -> Result<bool> {
        let context = &self.shared.context;
        cx.charge(128).await?;
        if self.is_row_key() {
            let found = find_key(cx, context, self.tree, prefix, ReadMode::Snapshot).await?;
            return Ok(matches!(found, Lookup::Found { .. }));
        }
        let mut scan = match self.ahead.take() {
            Some(scan) => scan,
            None => scan_prefix(context, (self.tree, self.has_long_keys), prefix, self.idle.take())?,
        };
        let mut first = First(false);
        while !first.0 && scan.next_batch(cx, &mut first).await? {}
        self.idle = Some(scan);
        Ok(first.0)
    }

    /// Begins with the next outer rows. `false`: there are none.
    async fn begin(&mut self, cx: &Cx) -> Result<bool> {
        let Some(outer) = self.outer.next(cx).await? else { return Ok(false) };
        let prefixes = self.prefixes(&outer)?;
        let matched = vec![false; outer.row_count];
        let widths = RowWidths::of(&outer);
        self.pending = Some(Pending {
            outer,
            prefixes,
            widths,
            matched,
            row: 0,
            scan: None,
            found_count: 0,
            has_more_entries: false,
        });
        Ok(true)
    }

    /// Looks up until there is a batch of inner rows, or all outer rows are done.
    async fn join(&mut self, cx: &Cx, mut pending: Pending) -> Result<()> {
        let scans_shards = !self.is_row_key() && is_sharded(&*self.shared.context.txn, self.tree);
        if self.residual.is_none() && matches!(self.kind, JoinKind::Semi | JoinKind::Anti) {
            for (row, matched) in pending.matched.iter_mut().enumerate() {
                self.prefetch_keys(&pending.prefixes, row);
                let prefix = pending.prefixes.get(row);
                if !prefix.is_empty() {
                    if scans_shards && self.ahead.is_empty() {
                        Box::pin(self.open_scans_ahead(cx, &pending.prefixes, row)).await?;
                    }
                    *matched = self.exists(cx, prefix).await?;
                    if let Some(counters) = &self.counters {
                        counters.looked_up(usize::from(*matched));
                    }
                }
            }
            self.shared.context.environment.scanned(pending.matched.len() as u64);
            return self.finish(pending.outer, &pending.matched);
        }
        let mut found = std::mem::take(&mut self.found);
        found.clear();
        let first_row = pending.row;
        while pending.row < pending.outer.row_count
            && !found.rows.is_full(BATCH_ROW_COUNT)
            && found.outer_bytes < BATCH_BYTES
        {
            if pending.scan.is_none() {
                self.prefetch_keys(&pending.prefixes, pending.row);
                if scans_shards && self.ahead.is_empty() && !pending.prefixes.get(pending.row).is_empty() {
                    Box::pin(self.open_scans_ahead(cx, &pending.prefixes, pending.row)).await?;
                }
            }
            self.look_up(cx, &mut pending, &mut found).await?;
        }
        self.shared.context.environment.scanned(found.rows.len() as u64);
        self.emit(cx, &found, &mut pending, first_row).await?;
        self.found = found;
        if pending.row < pending.outer.row_count {
            self.pending = Some(pending);
            return Ok(());
        }
        self.finish(pending.outer, &pending.matched)
    }

    /// Joins the collected rows with their outer rows, which begin at `first_row`.
    async fn emit(
        &mut self,
        cx: &Cx,
        found: &IndexMatches,
        pending: &mut Pending,
        first_row: usize,
    ) -> Result<()> {
        let IndexMatches { keys, rows, owners, .. } = found;
        if rows.len() == 0 && self.kind != JoinKind::Left {
            return Ok(());
        }
        let mut decoder = RowDecoder::new(&self.table, self.columns.clone(), None);
        decoder.push(&rows.all(), &|row, key| key.extend_from_slice(keys.get(row)), &self.shared.eval())?;
        let inner = decoder.finish()?;
        let (mut owners, mut kept) = (owners.clone(), inner);
        if let Some(residual) = &self.residual {
            let candidates = candidates(&pending.outer, &UInt32Array::from(owners.clone()), &kept, residual)?;
            let mask = self.shared.mask(cx, residual, &candidates.columns, candidates.row_count).await?;
            if mask.true_count() < kept.row_count {
                owners = mask.values().set_indices().map(|row| owners[row]).collect();
                kept = filter_batch(kept, &mask)?;
            }
        }
        owners.iter().for_each(|&row| pending.matched[row as usize] = true);
        if self.kind == JoinKind::Left {
            let unmatched = (first_row..pending.row).filter(|&row| !pending.matched[row]);
            (owners, kept) = self.null_extended(owners, kept, unmatched)?;
        }
        if self.kind.has_right() {
            let mut columns = take_rows(&pending.outer.columns, &UInt32Array::from(owners))?;
            columns.extend(kept.columns);
            let joined = Batch { columns, row_count: kept.row_count };
            let starts = (0..joined.row_count).step_by(BATCH_ROW_COUNT);
            self.ready.extend(
                starts.map(|start| joined.slice(start, BATCH_ROW_COUNT.min(joined.row_count - start))),
            );
        }
        Ok(())
    }

    /// Adds a row of NULLs for each unmatched outer row, in the outer order.
    fn null_extended(
        &self,
        owners: Vec<u32>,
        inner: Batch,
        unmatched: impl Iterator<Item = usize>,
    ) -> Result<(Vec<u32>, Batch)> {
        let mut pairs: Vec<(u32, u32)> = unmatched.map(|row| (row as u32, inner.row_count as u32)).collect();
        if pairs.is_empty() {
            return Ok((owners, inner));
        }
        pairs.extend(owners.into_iter().zip(0..));
        pairs.sort();
        let (owners, rows): (Vec<u32>, Vec<u32>) = pairs.into_iter().unzip();
        let (row_count, rows) = (rows.len(), UInt32Array::from(rows));
        let extended = |(column, &ordinal): (&ArrayRef, &usize)| {
            let null = orrery_types::columns::nulls_of(column_type(&self.table, ordinal), 1)?;
            kernels::take(&kernels::concat(&[&**column, &*null])?, &rows)
        };
        Ok((
            owners,
            Batch {
                columns: inner.columns.iter().zip(&self.columns).map(extended).collect::<Result<_>>()?,
                row_count,
            },
        ))
    }

    /// What the join gives of outer rows by whether they matched.
    fn finish(&mut self, outer: Batch, matched: &[bool]) -> Result<()> {
        let wanted = match self.kind {
            JoinKind::Inner | JoinKind::Left => return Ok(()),
            JoinKind::Semi => matched.to_vec(),
            JoinKind::Full => return Err(Error::internal("a FULL JOIN by lookups")),
            JoinKind::Anti => matched.iter().map(|matched| !matched).collect(),
        };
        let kept = filter_batch(outer, &BooleanArray::from(wanted))?;
        if kept.row_count == 0 {
            return Ok(());
        }

        self.ready.push_back(kept);
        Ok(())
    }
}

impl Operator for IndexJoin {
    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        split_under(cx, &mut self.outer, |outer| {
            let inner = Fetcher::new(self.table.clone(), self.columns.clone());
            let (keys, residual, counters) =
                (self.keys.clone(), self.residual.clone(), self.counters.clone());
            IndexJoin::new(&self.shared, outer, inner, self.index, keys, self.kind, residual, counters)
        })
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            loop {
                if let Some(batch) = self.ready.pop_front() {
                    return Ok(Some(batch));
                }
                match self.pending.take() {
                    Some(pending) => self.join(cx, pending).await?,
                    None if self.begin(cx).await? => {}
                    None => return Ok(None),
                }
            }
        })
    }
}

fn scan_prefix(
    context: &ExecContext,
    (tree, has_long_keys): (TreeId, bool),
    prefix: &[u8],
    used: Option<Box<dyn Scan>>,
) -> Result<Box<dyn Scan>> {
    if !has_long_keys {
        return context.txn.scan_prefix(tree, prefix, used);
    }
    let restarted = used.and_then(|mut it| it.restart(prefix).then_some(it));
    Ok(restarted.unwrap_or_else(|| {
        EntryScan::open(&context.txn, tree, KeyRange::prefix(prefix), ReadMode::Snapshot, false)
    }))
}

/// Inner rows beside their outer rows, of which only the columns are in place that the condition reads.
fn candidates(outer: &Batch, owners: &UInt32Array, inner: &Batch, condition: &Expr) -> Result<Batch> {
    let mut columns = outer.columns.clone();
    let mut read = Vec::new();
    eval::each_column(condition, &mut |id| read.push(id));
    read.sort();
    read.dedup();
    for id in read.into_iter().filter(|id| *id < outer.columns.len()) {
        columns[id] = kernels::take(&outer.columns[id], owners)?;
    }
    columns.extend(inner.columns.iter().cloned());
    Ok(Batch { columns, row_count: inner.row_count })
}

/// The rows of a batch that a mask selects.
pub(crate) fn filter_batch(batch: Batch, mask: &BooleanArray) -> Result<Batch> {
    let row_count = mask.true_count();
    if row_count == batch.row_count {
        return Ok(batch);
    }
    let selection = Selection::of(mask);
    let keep = |column: &ArrayRef| selection.filter(column);
    Ok(Batch { columns: batch.columns.iter().map(keep).collect::<Result<_>>()?, row_count })
}

/// Rows by number; `None` gives NULLs.
fn take_rows(columns: &[ArrayRef], rows: &UInt32Array) -> Result<Vec<ArrayRef>> {
    columns.iter().map(|column| kernels::take(column, rows)).collect()
}
