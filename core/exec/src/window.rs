//! Window functions. The input comes partition by partition, each in its order ([`hashed`] does without a sort); whole partitions are put together into blocks, and
//! the functions are computed over a block at a time.
//!
//! A partition is held in memory (its bytes are counted against the budget, so that others spill), up to the statement's limit (BUD2).

mod aggregates;
mod frames;
mod hashed;

pub use hashed::HashedWindow;

use self::aggregates::{Input, aggregated};
use self::frames::{Block, Frames};
use super::Batch;
use super::aggregate::arguments;
use super::keys::{SortForm, encode_sort};
use super::memory::Reservation;
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use arrow_array::{Array, ArrayRef, BooleanArray, Float64Array, Int64Array, UInt32Array};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_expr::eval;
use orrery_expr::eval::sizes::variable_part;
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, WindowCall, WindowFunction};
use orrery_plan::SortKey;
use orrery_types::SqlType;
use orrery_types::columns::{self, datum_at};
use orrery_types::datum::Datum;
use orrery_types::kernels;
use std::collections::VecDeque;
use std::sync::Arc;

/// Rows of a block, about; a partition is never cut.
const BLOCK_ROW_COUNT: usize = 8192;
/// Blocks grow from this size on, for a reader that wants few rows.
const FIRST_BLOCK_ROW_COUNT: usize = 32;
/// What a call takes for each row beside its value, about.
const FRAME_BYTES: usize = 64;

/// See the module.
pub struct Window {
    input: BoxOperator,
    partition: Vec<Expr>,
    order: Vec<SortKey>,
    calls: Vec<WindowCall>,
    types: Vec<SqlType>,
    /// Rows of the block so far.
    held: Vec<Batch>,
    held_rows: usize,
    held_bytes: usize,
    block_row_count: usize,
    /// Where its partitions begin.
    starts: Vec<usize>,
    /// The key of its last partition.
    last_key: Option<Vec<u8>>,
    ready: VecDeque<Batch>,
    is_ended: bool,
    reservation: Reservation,
    place: Place,
}

impl Window {
    /// Over input of these types.
    pub fn new(
        input: BoxOperator,
        partition: Vec<Expr>,
        order: Vec<SortKey>,
        calls: Vec<WindowCall>,
        types: Vec<SqlType>,
        place: Place,
    ) -> Self {
        Window {
            input,
            partition,
            order,
            calls,
            types,
            held: Vec::new(),
            held_rows: 0,
            held_bytes: 0,
            block_row_count: FIRST_BLOCK_ROW_COUNT,
            starts: Vec::new(),
            last_key: None,
            ready: VecDeque::new(),
            is_ended: false,
            reservation: place.reserve(),
            place,
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if let Some(batch) = self.ready.pop_front() {
                return Ok(Some(batch));
            }
            if self.is_ended {
                return Ok(None);
            }
            match self.input.next(cx).await? {
                Some(batch) if batch.row_count == 0 => {}
                Some(batch) => self.take_in(cx, batch).await?,
                None => {
                    self.is_ended = true;
                    self.close(cx).await?;
                }
            }
        }
    }

    /// Adds rows to the block; where a partition ends and there are enough of them, the block is computed.
    async fn take_in(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        cx.charge(batch_bytes(&batch)).await?;
        let exprs: Vec<&Expr> = self.partition.iter().collect();
        let columns = evaluate_all(&exprs, &batch, &self.place.eval())?;
        let forms: Vec<SortForm> = self.partition.iter().map(ascending).collect();
        let keys = encode_sort(&columns, &forms, batch.row_count)?;
        let mut first = 0;
        // Without PARTITION BY only the first row can begin one. Comparing empty keys is slow on some processors.
        let candidate_count = if self.partition.is_empty() { 1 } else { batch.row_count };
        for row in 0..candidate_count {
            let begins = match (row, &self.last_key) {
                (0, Some(last)) => keys.row(0) != last.as_slice(),
                (0, None) => true,
                _ => keys.row(row) != keys.row(row - 1),
            };
            if !begins {
                continue;
            }
            if self.held_rows + row - first >= self.block_row_count {
                self.hold(slice(&batch, first, row - first))?;
                first = row;
                self.block_row_count = (2 * self.block_row_count).min(BLOCK_ROW_COUNT);
                self.close(cx).await?;
            }
            self.starts.push(self.held_rows + row - first);
        }
        self.last_key = Some(keys.row(batch.row_count - 1).to_vec());
        self.hold(slice(&batch, first, batch.row_count - first))
    }

    /// Errors: 53200 where a partition is too large.
    fn hold(&mut self, batch: Batch) -> Result<()> {
        if batch.row_count > 0 {
            self.held_rows += batch.row_count;
            self.held_bytes += batch_bytes(&batch);
            self.held.push(batch);
            self.reservation.hold(self.held_bytes)?;
        }
        Ok(())
    }

    /// Computes the block.
    async fn close(&mut self, cx: &Cx) -> Result<()> {
        if self.held_rows == 0 {
            return Ok(());
        }
        // Beside the rows there are their copies, end to end, what is computed for them, and where their frames are.
        let frames_bytes = self.held_rows * FRAME_BYTES;
        self.reservation.hold(2 * self.held_bytes + self.calls.len() * frames_bytes)?;
        let batch = whole(&std::mem::take(&mut self.held), &self.types)?;
        let starts = std::mem::take(&mut self.starts);
        (self.held_rows, self.held_bytes) = (0, 0);
        let exprs: Vec<&Expr> = self.order.iter().map(|key| &key.expr).collect();
        let order = evaluate_all(&exprs, &batch, &self.place.eval())?;
        let forms: Vec<SortForm> = self.order.iter().map(form).collect();
        let keys = encode_sort(&order, &forms, batch.row_count)?;
        let block =
            Block::new(batch.row_count, starts, |a, b| order.is_empty() || keys.row(a) == keys.row(b));
        let mut columns = batch.columns.clone();
        let calls = std::mem::take(&mut self.calls);
        for call in &calls {
            let computed = self.compute(cx, call, &batch, &block).await;
            columns.push(computed.map_err(|error| error.at(call.position))?);
        }
        self.calls = calls;
        for first in (0..batch.row_count).step_by(BATCH_ROW_COUNT) {
            let row_count = BATCH_ROW_COUNT.min(batch.row_count - first);
            let columns = columns.iter().map(|column| column.slice(first, row_count)).collect();
            self.ready.push_back(Batch { columns, row_count });
        }
        self.reservation.set(0);
        Ok(())
    }

    async fn compute(
        &mut self,
        cx: &Cx,
        call: &WindowCall,
        batch: &Batch,
        block: &Block,
    ) -> Result<ArrayRef> {
        cx.charge(16 * batch.row_count).await?;
        let rows = 0..batch.row_count;
        let bigint = |f: &dyn Fn(usize) -> usize| -> ArrayRef {
            Arc::new(Int64Array::from_iter_values(rows.clone().map(|row| f(row) as i64)))
        };
        let double = |f: &dyn Fn(usize) -> f64| -> ArrayRef {
            Arc::new(Float64Array::from_iter_values(rows.clone().map(f)))
        };
        match call.function {
            WindowFunction::RowNumber => Ok(bigint(&|row| row - block.start(row) + 1)),
            WindowFunction::Rank => Ok(bigint(&|row| block.rank(row))),
            WindowFunction::DenseRank => {
                Ok(bigint(&|row| block.peer(row) - block.peer(block.start(row)) + 1))
            }
            WindowFunction::PercentRank => Ok(double(&|row| {
                let count = block.end(row) - block.start(row);
                if count < 2 { 0.0 } else { (block.rank(row) - 1) as f64 / (count - 1) as f64 }
            })),
            WindowFunction::CumeDist => Ok(double(&|row| {
                (block.peer_end(row) - block.start(row)) as f64 / (block.end(row) - block.start(row)) as f64
            })),
            WindowFunction::Ntile => ntile(&evaluated(cx, &self.place, call, batch).await?.0, block),
            WindowFunction::Lag | WindowFunction::Lead => {
                let (args, _) = evaluated(cx, &self.place, call, batch).await?;
                shifted(&args, matches!(call.function, WindowFunction::Lag), call, block)
            }
            WindowFunction::FirstValue | WindowFunction::LastValue | WindowFunction::NthValue => {
                let (args, _) = evaluated(cx, &self.place, call, batch).await?;
                let frames = frames(cx, &self.place, call, &self.order, batch, block).await?;
                let places = picked(&args, call.function, &frames, block)?;
                self.repeat(&args[0], &places)
            }
            WindowFunction::Aggregate(function) => {
                let frames = frames(cx, &self.place, call, &self.order, batch, block).await?;
                let (args, selected) = evaluated(cx, &self.place, call, batch).await?;
                let held_bytes = self.reservation.bytes();
                let (args, selected, reservation) = (&args[..], selected.as_ref(), &mut self.reservation);
                let input = Input { args, selected, frames: &frames, block, reservation, held_bytes };
                let (values, places) = aggregated(cx, function, call, input).await?;
                self.repeat(&values, &places)
            }
        }
    }

    /// The values at these places. One long value may be that of every row, so the result is counted first. Errors: 53200.
    fn repeat(&mut self, values: &ArrayRef, places: &UInt32Array) -> Result<ArrayRef> {
        if let Some((offsets, _)) = variable_part(&**values) {
            let length = |place: u32| (offsets[place as usize + 1] - offsets[place as usize]) as usize;
            self.reservation
                .hold(self.reservation.bytes() + places.iter().flatten().map(length).sum::<usize>())?;
        }
        kernels::take(values, places)
    }
}

/// The arguments of a call, and for FILTER the rows selected.
async fn evaluated(
    cx: &Cx,
    place: &Place,
    call: &WindowCall,
    batch: &Batch,
) -> Result<(Vec<ArrayRef>, Option<BooleanArray>)> {
    arguments(cx, &place.shared, &call.args, call.filter.as_ref(), batch).await
}

async fn frames(
    cx: &Cx,
    place: &Place,
    call: &WindowCall,
    order: &[SortKey],
    batch: &Batch,
    block: &Block,
) -> Result<Frames> {
    let given = |context: &EvalContext<'_>| Frames::of(&call.frame, order, batch, block, context);
    place.shared.evaluate(cx, given).await
}

fn evaluate_all(exprs: &[&Expr], batch: &Batch, context: &EvalContext<'_>) -> Result<Vec<ArrayRef>> {
    exprs.iter().map(|expr| eval::evaluate_array(expr, &batch.columns, batch.row_count, context)).collect()
}

fn ascending(expr: &Expr) -> SortForm {
    SortForm { ty: expr.ty(), descending: false, nulls_first: false }
}

fn form(key: &SortKey) -> SortForm {
    SortForm { ty: key.expr.ty(), descending: key.descending, nulls_first: key.nulls_first }
}

fn slice(batch: &Batch, start: usize, row_count: usize) -> Batch {
    let columns = batch.columns.iter().map(|column| column.slice(start, row_count)).collect();
    Batch { columns, row_count }
}

fn whole(batches: &[Batch], types: &[SqlType]) -> Result<Batch> {
    let row_count = batches.iter().map(|batch| batch.row_count).sum();
    let column = |column: usize| {
        let parts: Vec<&dyn Array> = batches.iter().map(|batch| &*batch.columns[column]).collect();
        kernels::concat(&parts)
    };
    Ok(Batch { columns: (0..types.len()).map(column).collect::<Result<_>>()?, row_count })
}

/// `ntile(n)`; n is that of the partition's first row. Errors: 22014.
fn ntile(args: &[ArrayRef], block: &Block) -> Result<ArrayRef> {
    let mut values = Vec::with_capacity(block.row_count);
    for row in 0..block.row_count {
        let (start, end) = (block.start(row), block.end(row));
        let Datum::Int4(buckets) = datum_at(&*args[0], SqlType::Int4, start)? else {
            values.push(Datum::Null);
            continue;
        };
        if buckets <= 0 {
            let message = "argument of ntile must be greater than zero";
            return Err(Error::new(SqlState::INVALID_ARGUMENT_FOR_NTILE, message));
        }
        let (count, place) = (end - start, row - start);
        let (size, larger) = (count / buckets as usize, count % buckets as usize);
        let bucket = if place < larger * (size + 1) {
            place / (size + 1)
        } else {
            larger + (place - larger * (size + 1)) / size.max(1)
        };
        values.push(Datum::Int4(bucket as i32 + 1));
    }
    columns::array_of(&values, SqlType::Int4)
}

/// `lag`, `lead`: the value so many rows before or after, or the default where the partition has no such row.
fn shifted(args: &[ArrayRef], is_lag: bool, call: &WindowCall, block: &Block) -> Result<ArrayRef> {
    let mut places = Vec::with_capacity(block.row_count);
    for row in 0..block.row_count {
        let offset = match args.get(1) {
            None => Some(1),
            Some(offsets) => match datum_at(&**offsets, SqlType::Int4, row)? {
                Datum::Int4(offset) => Some(i64::from(offset)),
                _ => None,
            },
        };
        let Some(offset) = offset else {
            // An offset of NULL gives NULL, whatever the default.
            places.push((2, 0));
            continue;
        };
        let place = if is_lag { row as i64 - offset } else { row as i64 + offset };
        let within = (block.start(row) as i64..block.end(row) as i64).contains(&place);
        places.push(if within { (0, place as usize) } else { (1, row) });
    }
    let nulls = columns::nulls_of(call.ty, block.row_count)?;
    let otherwise = args.get(2).unwrap_or(&nulls);
    let parts: [&dyn Array; 3] = [&*args[0], &**otherwise, &*nulls];
    kernels::interleave(&parts, &places)
}

/// The rows that `first_value`, `last_value` and `nth_value` take their values from.
fn picked(
    args: &[ArrayRef],
    function: WindowFunction,
    frames: &Frames,
    block: &Block,
) -> Result<UInt32Array> {
    let mut places: Vec<Option<u32>> = Vec::with_capacity(block.row_count);
    for row in 0..block.row_count {
        let mut rows = frames.rows(block, row);
        let place = match function {
            WindowFunction::FirstValue => rows.next(),
            WindowFunction::LastValue => rows.next_back(),
            _ => match datum_at(&*args[1], SqlType::Int4, row)? {
                Datum::Int4(nth) if nth <= 0 => {
                    let message = "argument of nth_value must be greater than zero";
                    return Err(Error::new(SqlState::INVALID_ARGUMENT_FOR_NTH_VALUE, message));
                }
                Datum::Int4(nth) => rows.nth(nth as usize - 1),
                _ => None,
            },
        };
        places.push(place.map(|place| place as u32));
    }
    Ok(UInt32Array::from(places))
}

impl Operator for Window {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
