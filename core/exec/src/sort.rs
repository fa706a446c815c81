//! ORDER BY: stable, in memory, by sorted runs in temporary files beyond the budget, or as a top-N that forgets what
//! cannot come among the first rows.
//!
//! Rows are compared by their encoded keys ([`super::keys`]); equal keys keep the order in which their rows came.

mod held;

use super::Batch;
use super::filter::select;
use super::keys::{SortForm, encode_sort};
use super::memory::Reservation;
use super::parallel::InParts;
use super::probe::empty;
use super::query::{BoxOperator, Cutoff, Operator, Place, batch_bytes};
use super::sort_merge::{FAN_IN, Merge, reduce};
use super::spill::{SpillFile, SpillReader, data_types};
use arrow_array::{Array, ArrayRef, BooleanArray};
use held::{Held, Shape};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::{Expr, eval};
use orrery_plan::SortKey;
use orrery_types::SqlType;
use orrery_types::kernels;

/// Rows in the blocks of a run, at most: a merge holds one block a run.
pub const RUN_BLOCK_ROW_COUNT: usize = 1024;

/// Under a larger LIMIT the parts of a parallel sort would together keep too many rows.
const PART_LIMIT_MAX: u64 = 1024;
const PART_COUNT: usize = 4;

/// See the module.
pub struct Sort {
    input: Option<BoxOperator>,
    keys: Vec<SortKey>,
    forms: Vec<SortForm>,
    limit: Option<usize>,
    types: Vec<SqlType>,
    is_parallel: bool,
    held: Held,
    runs: Vec<SpillReader>,
    output: Output,
    reservation: Reservation,
    place: Place,
}

enum Output {
    Nothing,
    Memory(BoxOperator),
    Merge(Box<Merge>),
}

impl Sort {
    /// Sorts rows of these types.
    pub fn new(
        input: BoxOperator,
        keys: Vec<SortKey>,
        limit: Option<u64>,
        types: Vec<SqlType>,
        place: Place,
    ) -> Self {
        let form = |key: &SortKey| SortForm {
            ty: key.expr.ty(),
            descending: key.descending,
            nulls_first: key.nulls_first,
        };
        Sort {
            input: Some(input),
            forms: keys.iter().map(form).collect(),
            keys,
            limit: limit.and_then(|limit| usize::try_from(limit).ok()),
            types,
            is_parallel: false,
            held: Held::default(),
            runs: Vec::new(),
            output: Output::Nothing,
            reservation: place.reserve(),
            place,
        }
    }

    /// The same on several threads. Under a small limit each part of the input first finds its own first rows.
    pub fn in_parts(
        mut input: BoxOperator,
        keys: Vec<SortKey>,
        limit: Option<u64>,
        types: Vec<SqlType>,
        place: Place,
    ) -> Self {
        if limit.is_some_and(|it| it <= PART_LIMIT_MAX) {
            let (keys, types, own) = (keys.clone(), types.clone(), place.clone());
            let first_rows = move |part, _| -> BoxOperator {
                Box::new(Sort::new(part, keys.clone(), limit, types.clone(), own.clone()))
            };
            input = InParts::boxed(input, PART_COUNT, &place, Box::new(first_rows));
        }
        Sort { is_parallel: true, ..Sort::new(input, keys, limit, types, place) }
    }

    /// Takes the rows that are in memory, and gives them in order.
    async fn sorted(&mut self, cx: &Cx, batch_row_count: usize, has_keys: bool) -> Result<BoxOperator> {
        let mut held = std::mem::take(&mut self.held);
        // A threshold holds for all rows that come, whatever run the rows below it are in.
        self.held.threshold = held.threshold.take();
        let shape = Shape { batch_row_count, has_keys, limit: self.limit.unwrap_or(usize::MAX) };
        held.into_sorted(cx, shape, self.is_parallel.then_some(&self.place)).await
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if let Some(input) = self.input.take() {
            if self.limit == Some(0) {
                return Ok(None);
            }
            self.read(cx, input).await?;
        }
        let batch = match &mut self.output {
            Output::Nothing => None,
            Output::Memory(rows) => rows.next(cx).await?,
            Output::Merge(merge) => merge.next(cx).await?.map(|(batch, _)| batch),
        };
        match &batch {
            Some(batch) => cx.charge(batch_bytes(batch)).await?,
            None => {
                (self.output, self.held) = (Output::Nothing, Held::default());
                self.reservation.set(0);
            }
        }
        Ok(batch)
    }

    async fn read(&mut self, cx: &Cx, mut input: BoxOperator) -> Result<()> {
        while let Some(batch) = input.next(cx).await? {
            cx.charge(2 * batch_bytes(&batch)).await?;
            self.take_in(batch)?;
            if let Some(limit) = self.limit
                && self.held.row_count / 2 >= limit.max(self.held.batch_row_count() / 16)
            {
                self.held.keep_first(cx, limit).await?;
                self.cutoff().inspect(|it| input.narrow(it));
            }
            if self.reservation.set(self.held.bytes) {
                self.spill(cx).await?;
            }
        }
        drop(input);
        if self.runs.is_empty() {
            self.output = Output::Memory(self.sorted(cx, self.held.batch_row_count(), false).await?);
            return Ok(());
        }
        self.spill(cx).await?;
        let runs = reduce(cx, std::mem::take(&mut self.runs), &self.types, self.limit, &self.place).await?;
        self.output = Output::Merge(Box::new(Merge::open(cx, runs, &self.types, self.limit).await?));
        Ok(())
    }

    fn cutoff(&self) -> Option<Cutoff> {
        let Expr::Column { id: column, .. } = self.keys.first()?.expr else { return None };
        let values = crate::keys::values_before(&self.forms[0], self.held.threshold.as_ref()?)?;
        Some(Cutoff { column, values, keeps_nulls: self.forms[0].nulls_first })
    }

    fn take_in(&mut self, mut batch: Batch) -> Result<()> {
        let context = self.place.eval();
        let evaluate =
            |key: &SortKey| eval::evaluate_array(&key.expr, &batch.columns, batch.row_count, &context);
        let mut columns = self.keys.iter().map(evaluate).collect::<Result<Vec<ArrayRef>>>()?;
        // Under a LIMIT most rows lose by their first key, and need no sort key.
        if let (Some(threshold), Some(first)) = (&self.held.threshold, columns.first())
            && let Some(kept) = crate::keys::may_sort_before(first, &self.forms[0], threshold)
        {
            let kept = BooleanArray::new(kept, None);
            columns = select(&Batch { columns, row_count: batch.row_count }, &kept)?.columns;
            batch = select(&batch, &kept)?;
            if batch.row_count == 0 {
                return Ok(());
            }
        }
        let keys = encode_sort(&columns, &self.forms, batch.row_count)?;
        let Some(threshold) = &self.held.threshold else {
            self.held.push(batch, keys);
            return Ok(());
        };
        let below = BooleanArray::from_iter(
            (0..batch.row_count).map(|row| Some(keys.row(row) < threshold.as_slice())),
        );
        if below.true_count() == batch.row_count {
            self.held.push(batch, keys);
            return Ok(());
        }
        let batch = select(&batch, &below)?;
        if batch.row_count > 0 {
            let columns: Result<Vec<_>> =
                columns.iter().map(|column| kernels::filter(column, &below)).collect();
            let keys = encode_sort(&columns?, &self.forms, batch.row_count)?;
            self.held.push(batch, keys);
        }
        Ok(())
    }

    /// Writes what is in memory as a run: the rows, with their keys as a last column.
    async fn spill(&mut self, cx: &Cx) -> Result<()> {
        let mut file: Option<SpillFile> = None;
        // All blocks of a merge take half of the memory at most.
        let row_bytes = self.held.bytes / self.held.row_count.max(1) + 1;
        let block_bytes = self.place.shared.memory.budget_bytes() / (2 * FAN_IN);
        let mut blocks =
            self.sorted(cx, (block_bytes / row_bytes).clamp(1, RUN_BLOCK_ROW_COUNT), true).await?;
        while let Some(block) = blocks.next(cx).await? {
            let file = file.get_or_insert_with(|| SpillFile::new(&self.place, data_types(&block), cx));
            file.write(cx, &block).await?;
        }
        drop(blocks);
        self.reservation.set(0);
        if let Some(file) = file {
            self.runs.push(file.into_reader(cx).await?);
        }
        Ok(())
    }
}

/// Rows of several batches: by batch and row number.
pub fn interleave(batches: &[&Batch], picks: &[(usize, usize)], types: &[SqlType]) -> Result<Batch> {
    if picks.is_empty() || batches.is_empty() {
        return empty(types);
    }
    let column = |index: usize| {
        let arrays: Vec<&dyn Array> = batches.iter().map(|batch| &*batch.columns[index]).collect();
        kernels::interleave(&arrays, picks)
    };
    let columns = (0..batches[0].columns.len()).map(column).collect::<Result<_>>()?;
    Ok(Batch { columns, row_count: picks.len() })
}

impl Operator for Sort {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
