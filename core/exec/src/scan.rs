//! Scans of a table's main tree: rows are decoded column by column straight from the pages, filter columns first. Column leaves are
//! read by [`columns`].

mod columns;
mod decode;
mod morsels;
mod predicates;
mod screen;
pub(crate) mod unordered;

use super::filter::select;
use super::parallel::Split;
use super::query::{Cutoff, Operator, Place};
use super::reads::{Read, Reads};
use super::runtime_filters::{self, KeySet};
use super::{Batch, ExecContext};
use crate::scans_ahead::{ScansAhead, is_sharded};
use arrow_array::{BooleanArray, NullArray};
use columns::ColumnScan;
use orrery_base::kv::{ColumnRun, Flow, KeyRange, ReadMode, RowRef, RowSink, SINK_ROW_COUNT_MAX, Scan};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::long_values::ColumnSet;
use orrery_base::prefetch::Ahead;
use orrery_base::{BoxFuture, Cx, Result, TreeId};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::eval::each_column;
use orrery_expr::functions::EvalContext;
use orrery_plan::{KeyBounds, ROW_KEY};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::codec::RowLayout;
use orrery_types::columns::ColumnBuilder;
use orrery_types::encode::{self, OldRows, RowBytes};
pub(crate) use predicates::is_pure;
use std::collections::VecDeque;
use std::sync::Arc;

/// Rows of the first batch, and of the first call for some; the next ones grow. Many a scan is for one row.
const FIRST_BATCH_ROW_COUNT: usize = 16;
/// Rows of one call where each is only decoded: about a leaf, while the next comes into the cache. A filter does work a call, and wants
/// more.
const LOOP_ROW_COUNT: usize = 64;

/// The type of an output column.
pub fn column_type(table: &Table, ordinal: usize) -> SqlType {
    if ordinal == ROW_KEY { SqlType::Bytea } else { table.columns[ordinal].ty }
}

/// The fields of a table's rows, for its column leaves.
pub fn row_format(table: &Table) -> orrery_column::RowFormat {
    let layout = encode::layout(table);
    orrery_column::RowFormat::new((0..layout.column_count()).map(|it| decode::field_of(layout.place(it).ty)))
}

/// Decodes rows into columns.
pub struct RowDecoder {
    layout: RowLayout,
    old: OldRows,
    columns: Vec<usize>,
    /// Up to where a row is looked at.
    wanted_bytes: usize,
    /// 0, 1, … up to the number of output columns.
    all_columns: Vec<usize>,
    types: Vec<SqlType>,
    builders: Vec<ColumnBuilder>,
    row_count: usize,
    /// Rows of a whole batch.
    batch_row_count: usize,
    /// Rows that it wants in one call.
    wanted_rows: usize,
    filter: Option<Expr>,
    /// Keys that some output columns must have one of.
    sets: Vec<(usize, Arc<KeySet>)>,
    /// Output columns that the filter and the sets read.
    filter_columns: Vec<usize>,
    /// What the loops over the rows ask memory for.
    ahead: Ahead,
}

impl RowDecoder {
    /// For these columns of a table; a filter is over the output columns.
    pub fn new(table: &Table, columns: Vec<usize>, filter: Option<Expr>) -> Self {
        let types: Vec<_> = columns.iter().map(|&ordinal| column_type(table, ordinal)).collect();
        let mut filter_columns = Vec::new();
        if let Some(filter) = &filter {
            each_column(filter, &mut |id| filter_columns.push(id));
        }
        let mut decoder = RowDecoder {
            wanted_bytes: 0,
            layout: encode::layout(table),
            old: OldRows::of(table),
            all_columns: (0..columns.len()).collect(),
            columns,
            types,
            builders: Vec::new(),
            row_count: 0,
            batch_row_count: FIRST_BATCH_ROW_COUNT,
            wanted_rows: FIRST_BATCH_ROW_COUNT,
            filter,
            sets: Vec::new(),
            filter_columns,
            ahead: Ahead::default(),
        };
        decoder.builders = decoder.new_builders(0);
        decoder.look_ahead();
        decoder
    }

    /// Leaves out the rows that have none of these keys.
    fn filter_by(&mut self, sets: Vec<(usize, Arc<KeySet>)>) {
        self.filter_columns.extend(sets.iter().map(|it| it.0));
        self.sets = sets;
        self.look_ahead();
    }

    /// Finds out which columns are read of all rows, and up to where that looks at a row.
    fn look_ahead(&mut self) {
        self.filter_columns.sort();
        self.filter_columns.dedup();
        // With a filter the other columns are read of few rows.
        let reads = |column: &usize| !self.is_filtered() || self.filter_columns.contains(column);
        let is_variable = |column: usize| {
            let ordinal = self.columns[column];
            ordinal < self.layout.column_count() && self.layout.place(ordinal).ty.width().is_none()
        };
        let has_variable = (0..self.columns.len()).filter(reads).any(is_variable);
        self.wanted_bytes = if has_variable { usize::MAX } else { self.layout.variable_offset() };
    }

    fn is_filtered(&self) -> bool {
        self.filter.is_some() || !self.sets.is_empty()
    }

    fn new_builders(&self, capacity: usize) -> Vec<ColumnBuilder> {
        self.types.iter().map(|&ty| ColumnBuilder::new(ty, capacity)).collect()
    }

    /// Those of its columns that can have long values.
    pub fn wanted_columns(&self) -> ColumnSet {
        let is_variable = |ordinal: &usize| {
            *ordinal < self.layout.column_count() && self.layout.place(*ordinal).ty.width().is_none()
        };
        self.columns.iter().copied().filter(is_variable).collect()
    }

    /// Rows so far.
    pub fn row_count(&self) -> usize {
        self.row_count
    }

    /// Whether a batch's worth is there.
    pub fn is_full(&self) -> bool {
        self.row_count >= self.batch_row_count
            || self.builders.iter().map(ColumnBuilder::byte_count).sum::<usize>() >= BATCH_BYTES
    }

    /// What a sink answers after rows: wants more in one call from then on.
    fn flow(&mut self) -> Flow {
        let row_count_max = if self.is_filtered() { SINK_ROW_COUNT_MAX } else { LOOP_ROW_COUNT };
        self.wanted_rows = (8 * self.wanted_rows).min(row_count_max);
        if self.is_full() { Flow::Full } else { Flow::More }
    }

    /// The batch so far; starts a new one.
    pub fn finish(&mut self) -> Result<Batch> {
        let was_full = self.row_count >= self.batch_row_count;
        self.batch_row_count = (8 * self.batch_row_count).min(BATCH_ROW_COUNT);
        // After a batch that did not get full there is hardly another.
        let fresh = self.new_builders(if was_full { self.batch_row_count } else { 0 });
        let builders = std::mem::replace(&mut self.builders, fresh);
        let columns = builders.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        Ok(Batch { columns, row_count: std::mem::take(&mut self.row_count) })
    }

    /// Decodes rows; `keys` gives the key of row `i` when ROW_KEY is wanted. Answers which rows passed the filter
    /// (`None`: all).
    pub fn push<R: RowBytes>(
        &mut self,
        values: &[R],
        keys: &dyn Fn(usize, &mut Vec<u8>),
        context: &EvalContext<'_>,
    ) -> Result<Option<Vec<usize>>> {
        let ahead = self.ahead.part(values.len());
        let fits = |(item, value): (usize, &R)| {
            ahead.ask(item);
            self.layout.fits(value.bytes())
        };
        if !values.iter().enumerate().all(fits) {
            let whole = |row: &[u8]| {
                if self.layout.fits(row) { Ok(row.to_vec()) } else { self.old.upgrade(&self.layout, row) }
            };
            let upgraded = values.iter().map(|value| whole(value.bytes())).collect::<Result<Vec<_>>>()?;
            let upgraded: Vec<&[u8]> = upgraded.iter().map(Vec::as_slice).collect();
            return self.push_fitting(&upgraded, keys, context);
        }
        self.push_fitting(values, keys, context)
    }

    fn push_fitting<R: RowBytes>(
        &mut self,
        values: &[R],
        keys: &dyn Fn(usize, &mut Vec<u8>),
        context: &EvalContext<'_>,
    ) -> Result<Option<Vec<usize>>> {
        if !self.is_filtered() {
            let (all, builders) = (&self.all_columns, &mut self.builders);
            decode(&self.layout, &self.columns, all, values, None, &[], keys, builders, &mut self.ahead)?;
            self.row_count += values.len();
            return Ok(None);
        }
        // The columns of the filter are decoded for all rows, the others for those that pass.
        let mut scratch: Vec<ColumnBuilder> = Vec::with_capacity(self.types.len());
        for (column, &ty) in self.types.iter().enumerate() {
            let wanted = self.filter_columns.binary_search(&column).is_ok();
            scratch.push(ColumnBuilder::new(ty, if wanted { values.len() } else { 0 }));
        }
        decode(
            &self.layout,
            &self.columns,
            &self.filter_columns,
            values,
            None,
            &[],
            keys,
            &mut scratch,
            &mut self.ahead,
        )?;
        let arrays = scratch.into_iter().map(ColumnBuilder::finish).collect::<Result<Vec<_>>>()?;
        let mut mask = runtime_filters::mask(&self.sets, &arrays, values.len())?;
        if let Some(filter) = &self.filter {
            let own = eval::filter_mask(filter, &arrays, values.len(), context)?;
            mask = BooleanArray::new(mask.values() & own.values(), None);
        }
        let passed: Vec<usize> = mask.values().set_indices().collect();
        if !passed.is_empty() {
            let kept: Vec<&[u8]> = passed.iter().map(|&row| values[row].bytes()).collect();
            decode(
                &self.layout,
                &self.columns,
                &self.all_columns,
                &kept,
                Some(()),
                &passed,
                keys,
                &mut self.builders,
                &mut self.ahead,
            )?;
            self.row_count += kept.len();
        }
        Ok(Some(passed))
    }
}

/// Decodes output columns `which` of the rows; row `i` has number `numbers[i]` when some were left out.
#[allow(clippy::too_many_arguments, reason = "the parts of a decoder that are borrowed apart")]
fn decode<R: RowBytes>(
    layout: &RowLayout,
    ordinals: &[usize],
    which: &[usize],
    rows: &[R],
    renumbered: Option<()>,
    numbers: &[usize],
    keys: &dyn Fn(usize, &mut Vec<u8>),
    builders: &mut [ColumnBuilder],
    ahead: &mut Ahead,
) -> Result<()> {
    for &column in which {
        if ordinals[column] == ROW_KEY {
            let mut key = Vec::new();
            let number_of = |row: usize| if renumbered.is_some() { numbers[row] } else { row };
            for number in (0..rows.len()).map(number_of) {
                key.clear();
                keys(number, &mut key);
                builders[column].push_bytes(&key)?;
            }
        } else {
            encode::decode_rows(layout, ordinals[column], rows, &mut builders[column], ahead)?;
        }
    }
    Ok(())
}

/// Whether all output columns but short ones are decoded for the filter in any case; none reads nothing.
fn is_decoded_anyway(table: &Table, columns: &[usize], filter: Option<&Expr>) -> bool {
    let mut is_read = vec![false; columns.len()];
    filter.into_iter().for_each(|filter| each_column(filter, &mut |id| is_read[id] = true));
    columns.iter().zip(is_read).all(|(&ordinal, is_read)| {
        is_read || encode::physical_type(column_type(table, ordinal)).width().is_some()
    })
}

/// Makes the batches of a scan, from leaves of either kind.
struct Batches {
    table: Arc<Table>,
    decoder: RowDecoder,
    /// The filter, where whole batches are filtered.
    late_filter: Option<Expr>,
    /// Keys that rows must have one of, where whole batches are held against them.
    late_sets: Vec<(usize, Arc<KeySet>)>,
    /// There from the first column leaf on.
    columns: Option<Box<ColumnScan>>,
    reads: Vec<Read>,
    /// See [`RowSink::null_tested_columns`].
    null_tested: ColumnSet,
    /// An aggregate takes batches of any length.
    is_aggregated: bool,
    /// Rows of the first run of a column leaf.
    first_row_count: usize,
    /// On its way to the scan of column leaves.
    cutoff: Option<Cutoff>,
    ready: VecDeque<Batch>,
}

impl Batches {
    fn filter(&self) -> Option<&Expr> {
        self.late_filter.as_ref().or(self.decoder.filter.as_ref())
    }

    /// Makes a batch of the rows that were decoded.
    fn flush_rows(&mut self, context: &EvalContext<'_>) -> Result<()> {
        if self.decoder.row_count() == 0 {
            return Ok(());
        }
        let mut batch = self.decoder.finish()?;
        if !self.late_sets.is_empty() {
            batch =
                select(&batch, &runtime_filters::mask(&self.late_sets, &batch.columns, batch.row_count)?)?;
        }
        if let Some(filter) = self.late_filter.as_ref().filter(|_| batch.row_count > 0) {
            batch = select(&batch, &eval::filter_mask(filter, &batch.columns, batch.row_count, context)?)?;
        }
        self.push(batch);
        Ok(())
    }

    fn push(&mut self, mut batch: Batch) {
        for (column, _) in batch.columns.iter_mut().zip(&self.reads).filter(|it| *it.1 == Read::Never) {
            *column = Arc::new(NullArray::new(batch.row_count));
        }
        match batch.row_count {
            0 => {}
            count if count <= BATCH_ROW_COUNT || self.is_aggregated => self.ready.push_back(batch),
            count => {
                let starts = (0..count).step_by(BATCH_ROW_COUNT);
                self.ready.extend(starts.map(|start| batch.slice(start, BATCH_ROW_COUNT.min(count - start))));
            }
        }
    }
}

struct DecodingSink<'a> {
    batches: &'a mut Batches,
    context: EvalContext<'a>,
    /// Rows that came, before any filter.
    row_count: usize,
}

impl RowSink for DecodingSink<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.row_count += rows.len();
        self.batches.decoder.push(rows, &|row, key| rows[row].key_into(key), &self.context)?;
        Ok(self.batches.decoder.flow())
    }

    fn values(&mut self, values: &[&[u8]], ahead: Ahead) -> Result<Flow> {
        self.row_count += values.len();
        let decoder = &mut self.batches.decoder;
        decoder.ahead = ahead;
        decoder.push(values, &|_, _| unreachable!("no column is the row's key"), &self.context)?;
        Ok(decoder.flow())
    }

    fn columns(&mut self, run: ColumnRun<'_>) -> Result<Flow> {
        let added = |count, it: &orrery_base::kv::RowChange<'_>| {
            count + usize::from(it.new.is_some()) - usize::from(it.replaces)
        };
        self.row_count += run.changes.iter().fold(run.rows.len(), added);
        let batches = &mut *self.batches;
        batches.flush_rows(&self.context)?;
        let mut scan = batches.columns.take().unwrap_or_else(|| {
            let sets = [&batches.late_sets[..], &batches.decoder.sets].concat();
            let output = (&batches.decoder.columns[..], &batches.reads[..]);
            let filters = (batches.filter(), sets);
            Box::new(ColumnScan::new(&batches.table, output, filters, batches.first_row_count, &self.context))
        });
        scan.cutoff = batches.cutoff.take().or(scan.cutoff.take());
        batches.push(scan.read(&run, &self.context)?);
        batches.columns = Some(scan);
        Ok(if batches.ready.is_empty() { Flow::More } else { Flow::Full })
    }

    fn wanted_fields(&self, directory: &[u8]) -> Option<&[usize]> {
        let decoder = &self.batches.decoder;
        let directory = Some(orrery_column::Block::new(directory))
            .filter(|block| columns::fits(&decoder.layout, *block))?;
        Some(if self.batches.columns.as_ref().is_some_and(|scan| scan.rules_out(directory)) {
            &[]
        } else {
            &decoder.columns
        })
    }

    fn wanted_columns(&self) -> ColumnSet {
        self.batches.decoder.wanted_columns()
    }

    fn null_tested_columns(&self) -> ColumnSet {
        self.batches.null_tested
    }

    fn screen(&mut self, rows: &[RowRef<'_>], missing: ColumnSet) -> Option<Vec<usize>> {
        let passed = self.batches.screen(rows, missing, &self.context)?;
        self.row_count += rows.len() - passed.len();
        Some(passed)
    }

    fn wanted_column_rows(&self) -> usize {
        self.batches.columns.as_ref().map_or(self.batches.first_row_count, |it| it.wanted_rows)
    }

    fn wants_keys(&self) -> bool {
        self.batches.decoder.columns.contains(&ROW_KEY)
    }

    fn wanted_bytes(&self) -> usize {
        self.batches.decoder.wanted_bytes
    }

    fn wanted_rows(&self) -> usize {
        self.batches.decoder.wanted_rows
    }
}

/// Scans a table's main tree.
pub struct TableScan {
    place: Place,
    bounds: KeyBounds,
    batches: Batches,
    ranges: Ranges,
    /// The planner's, by which it is cut into morsels.
    cost: f64,
    /// Keys that agree in so many first bytes stay in one morsel.
    grouped_key_bytes: Option<usize>,
}

/// The ranges of one tree that a scan goes through, one after the other.
pub struct Ranges {
    reverse: bool,
    /// See [`may_have_long_keys`](crate::entries::may_have_long_keys).
    pub(crate) has_long_keys: bool,
    pub(crate) pushdown: Option<Box<orrery_base::sharding::Pushdown>>,
    /// Those to come, the next one last; `None` before the first is asked for.
    waiting: Option<Vec<KeyRange>>,
    /// Those of a sharded tree that come before `waiting`.
    ahead: ScansAhead,
    scan: Option<Box<dyn Scan>>,
}

impl Ranges {
    /// None yet.
    pub fn new(reverse: bool) -> Self {
        Ranges {
            reverse,
            has_long_keys: false,
            pushdown: None,
            waiting: None,
            ahead: ScansAhead::default(),
            scan: None,
        }
    }

    /// Whether [`Ranges::set`] is still to come.
    pub fn is_new(&self) -> bool {
        self.waiting.is_none()
    }

    /// Which ranges, in key order.
    pub fn set(&mut self, mut ranges: Vec<KeyRange>) {
        if !self.reverse {
            ranges.reverse();
        }
        self.waiting = Some(ranges);
        self.ahead = ScansAhead::default();
    }

    /// Pushes rows until the sink is full or a range ends. `false`: there are no more.
    pub async fn next_batch(
        &mut self,
        cx: &Cx,
        context: &ExecContext,
        tree: TreeId,
        sink: &mut dyn RowSink,
    ) -> Result<bool> {
        if self.scan.is_none() {
            let waiting_count = self.waiting.as_ref().map_or(0, Vec::len);
            if self.ahead.is_empty() && waiting_count > 1 && is_sharded(&*context.txn, tree) {
                let window = self.ahead.window();
                let scans = std::iter::from_fn(|| self.open_next(context, tree).transpose()).take(window);
                let scans = scans.collect::<Result<_>>()?;
                Box::pin(self.ahead.refill(cx, scans)).await?;
            }
            self.scan = match self.ahead.take() {
                None => self.open_next(context, tree)?,
                opened => opened,
            };
        }
        let Some(scan) = &mut self.scan else { return Ok(false) };
        if !scan.next_batch(cx, sink).await? {
            self.scan = None;
        }
        let has_waiting = self.waiting.as_ref().is_some_and(|waiting| !waiting.is_empty());
        Ok(self.scan.is_some() || has_waiting || !self.ahead.is_empty())
    }

    fn open_next(&mut self, context: &ExecContext, tree: TreeId) -> Result<Option<Box<dyn Scan>>> {
        let Some(range) = self.waiting.as_mut().and_then(Vec::pop) else { return Ok(None) };
        let txn = &context.txn;
        Ok(Some(match self.has_long_keys {
            true => crate::entries::EntryScan::open(txn, tree, range, ReadMode::Snapshot, self.reverse),
            false
                if let Some(pushdown) = &self.pushdown
                    && let Some(sharding) = txn.sharding() =>
            {
                sharding.scan_with(tree, range, self.reverse, pushdown)?
            }
            false => txn.scan(tree, range, ReadMode::Snapshot, self.reverse)?,
        }))
    }
}

impl TableScan {
    /// See `Op::TableScan`.
    pub fn new(
        place: Place,
        table: Arc<Table>,
        columns: Vec<usize>,
        bounds: KeyBounds,
        filter: Option<Expr>,
        reverse: bool,
    ) -> Self {
        // Where the filter saves the decoding of long values, it is run on each run of rows before them; where it saves
        // next to nothing, once a batch.
        let (early, late) = match filter {
            Some(filter) if is_decoded_anyway(&table, &columns, Some(&filter)) => (None, Some(filter)),
            filter => (filter, None),
        };
        let decoder = RowDecoder::new(&table, columns, early);
        let batches = Batches {
            table,
            decoder,
            late_filter: late,
            late_sets: Vec::new(),
            columns: None,
            reads: Vec::new(),
            null_tested: ColumnSet::NONE,
            is_aggregated: false,
            first_row_count: FIRST_BATCH_ROW_COUNT,
            cutoff: None,
            ready: VecDeque::new(),
        };
        TableScan { place, bounds, batches, ranges: Ranges::new(reverse), cost: 0.0, grouped_key_bytes: None }
    }

    #[must_use]
    pub fn costing(self, cost: f64) -> Self {
        TableScan { cost, ..self }
    }

    /// Reads these ranges of keys, which are in order, in place of those of its bounds.
    pub(crate) fn within(mut self, ranges: Vec<KeyRange>) -> Self {
        self.ranges.set(ranges);
        self
    }

    /// Has the shards run a program that chooses rows, in place of the filter alone.
    pub(crate) fn with_pushdown(mut self, pushdown: orrery_base::sharding::Pushdown) -> Self {
        self.ranges.pushdown = Some(Box::new(pushdown));
        self
    }

    /// Says what the operator above does with the rows.
    #[must_use]
    pub fn read_as(mut self, reads: &Reads) -> Self {
        self.batches.reads = reads.columns.clone();
        self.grouped_key_bytes = reads.grouped_key_bytes;
        self.batches.is_aggregated = reads.is_aggregated;
        self
    }

    /// Takes in what joins above know by now, and finds the ranges.
    fn begin(&mut self) -> Result<()> {
        let sets = self.place.shared.runtime_filters.to_scan(self.place.number);
        let batches = &mut self.batches;
        let (table, columns) = (&batches.table, &batches.decoder.columns);
        if let Some((column, set)) = sets.iter().find(|it| table.primary_key.first() == Some(&columns[it.0]))
            && self.bounds.is_unbounded()
        {
            self.bounds = set.bounds(column_type(table, columns[*column]), table.assumed_rows());
        }
        if batches.decoder.is_filtered() || !is_decoded_anyway(table, columns, batches.late_filter.as_ref()) {
            batches.decoder.filter_by(sets);
        } else {
            batches.late_sets = sets;
        }
        batches.null_tested = batches.null_tested_columns();
        let (key, context) = (encode::primary_key_columns(&batches.table), self.place.shared.eval());
        self.ranges.set(super::key_ranges::key_ranges_under(&self.bounds, &key, batches.filter(), &context)?);
        if self.ranges.pushdown.is_none()
            && (self.bounds.equal.len() < key.len() || self.bounds.is_unbounded())
        {
            self.ranges.pushdown = crate::pushdown::of_filter(
                &self.place,
                &batches.table,
                &batches.decoder.columns,
                batches.filter(),
            );
        }
        Ok(())
    }
}

impl Operator for TableScan {
    fn narrow(&mut self, cutoff: &Cutoff) {
        if self.batches.filter().is_none_or(is_pure) {
            self.batches.cutoff = Some(cutoff.clone());
        }
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        Box::pin(self.morsels(cx))
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if self.ranges.is_new() {
                self.begin()?;
            }
            let (tree, mut has_more) = (self.batches.table.tree, true);
            while has_more && self.batches.ready.is_empty() {
                let mut sink =
                    DecodingSink { batches: &mut self.batches, context: self.place.eval(), row_count: 0 };
                has_more = self.ranges.next_batch(cx, &self.place.shared.context, tree, &mut sink).await?;
                let row_count = sink.row_count;
                self.place.scanned(row_count);
                cx.charge(8 * row_count).await?;
                if !has_more || self.batches.decoder.is_full() {
                    self.batches.flush_rows(&self.place.eval())?;
                }
            }
            Ok(self.batches.ready.pop_front())
        })
    }
}

/// Looks for a key, waiting for its page. No long value is read.
pub async fn find_key(
    cx: &Cx,
    context: &ExecContext,
    tree: TreeId,
    key: &[u8],
    mode: ReadMode,
) -> Result<orrery_base::kv::Lookup> {
    orrery_base::kv::lookup_columns(cx, &*context.txn, tree, key, mode, ColumnSet::NONE, &mut |_| {}).await
}
