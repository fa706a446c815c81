//! Aggregates: `count`, `sum`, `avg`, `min`, `max`, `bool_and`, `bool_or`, `every`, `string_agg`, and the variance family.
//!
//! Sums of integers and numerics are exact, and overflow is judged on the final sum. Sums of floats are PostgreSQL's: rounded row by
//! row, in the order of the rows ([`floats`]).

mod any_value;
mod bits;
pub(super) mod bookends;
mod extremes;
mod floats;
mod gathered;
mod json;
mod median;
mod ordered;
mod quantile;
mod runs;
mod segment_tree;
mod spread;
mod string_agg;
mod sums;
pub(super) mod vectors;

pub use self::segment_tree::{FrameRanges, FramedRows, SegmentTree};

use self::bits::{BitConfig, BitKind, Bits, PairKind, Pairs};
use self::extremes::{Extreme, ExtremeConfig, Truth};
use self::floats::{FloatSpread, FloatSum, Precision, SpreadKind};
use self::ordered::{OrderedConfig, OrderedKind, OrderedSet};
use self::spread::{Spread, SpreadConfig};
use self::string_agg::{Joined, OrderedJoined};
use self::sums::{Count, IntegerSum, IntervalSum, NumericSum, SumKind};
use super::kernel::Arg;
use super::{Aggregate, GroupedAccumulator, ResultType, RunningGroups, RunningStep as Step, Value};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_schema::DataType;
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;

/// The state of one group.
trait State: Default + Clone + Send + 'static {
    /// What the accumulator knows beside the states.
    type Config: Clone + Send;
    /// Folds in row `row` of the arguments, none of which is NULL there.
    fn add(&mut self, config: &Self::Config, args: &[Arg<'_>], row: usize) -> Result<()>;
    /// Writes the state.
    fn write(&self, into: &mut Vec<u8>);
    /// Reads a state and folds it in; `None` when the bytes are no state.
    fn merge(&mut self, config: &Self::Config, bytes: &mut &[u8]) -> Option<Result<()>>;
    /// The result.
    fn finish(&self, config: &Self::Config) -> Result<Datum>;
    /// Bytes held beyond the struct.
    fn extra_bytes(&self) -> usize {
        0
    }
    /// Folds many rows of one group in, if there is a quicker way than one by one.
    fn add_all(&mut self, _config: &Self::Config, _args: &[ArrayRef]) -> Option<Result<()>> {
        None
    }
    /// The same for rows of many groups. It changes no [`State::extra_bytes`]. Returns how many of the first rows it has dealt with.
    fn add_grouped(
        _states: &mut [Self],
        _config: &Self::Config,
        _args: &[Arg<'_>],
        _rows: GroupedRows<'_>,
    ) -> usize {
        0
    }
}

/// The group of each row, and which rows count if not all do.
#[derive(Clone, Copy)]
struct GroupedRows<'a> {
    groups: &'a [u32],
    counted: Option<&'a NullBuffer>,
}

impl GroupedRows<'_> {
    /// Calls `add` with the state and the value of each row that counts, until it returns false. Returns how far that got.
    #[inline]
    fn each<S, V>(self, states: &mut [S], values: &[V], mut add: impl FnMut(&mut S, &V) -> bool) -> usize {
        let stopped = match self.counted {
            None => self
                .groups
                .iter()
                .zip(values)
                .position(|(group, value)| !add(&mut states[*group as usize], value)),
            Some(counted) => counted
                .valid_indices()
                .find(|row| !add(&mut states[self.groups[*row] as usize], &values[*row])),
        };
        stopped.unwrap_or(self.groups.len())
    }

    /// The count and the sum of each group, if the groups are few, all rows count, and all values fit 64 bits.
    ///
    /// An addition to memory waits for the one before it, so neighbouring rows add to different cells. A cell has the count in its top bits.
    fn totals<V: Copy + Into<i128>>(self, group_count: usize, values: &[V]) -> Option<Vec<(i64, i128)>> {
        const LANES: usize = 4;
        const ONE_ROW: u128 = 1 << 96;
        // Makes every value that fits positive.
        const BIAS: u128 = 1 << 63;
        if self.counted.is_some() || 16 * LANES * group_count > values.len() {
            return None;
        }
        let (mut cells, mut high_bits) = (vec![[0_u128; LANES]; group_count], 0);
        let mut add = |groups: &[u32], values: &[V]| {
            for (lane, (group, value)) in groups.iter().zip(values).enumerate() {
                let biased = ((*value).into() as u128).wrapping_add(BIAS);
                high_bits |= biased >> 64;
                cells[*group as usize][lane] += ONE_ROW | u128::from(biased as u64);
            }
        };
        let (groups, values) = (self.groups.as_chunks::<LANES>(), values.as_chunks::<LANES>());
        groups.0.iter().zip(values.0).for_each(|(groups, values)| add(groups, values));
        add(groups.1, values.1);
        let total = |lanes: &[u128; LANES]| {
            let all: u128 = lanes.iter().sum();
            ((all / ONE_ROW) as i64, (all % ONE_ROW) as i128 - (all / ONE_ROW * BIAS) as i128)
        };
        (high_bits == 0).then(|| cells.iter().map(total).collect())
    }
}

struct Accumulator<S: State> {
    config: S::Config,
    result: SqlType,
    states: Vec<S>,
    extra_bytes: usize,
}

fn boxed<S: State>(config: S::Config, result: SqlType) -> Box<dyn GroupedAccumulator> {
    Box::new(Accumulator::<S> { config, result, states: Vec::new(), extra_bytes: 0 })
}

fn damaged() -> Error {
    Error::internal("a spilled aggregate state is damaged")
}

impl<S: State> GroupedAccumulator for Accumulator<S> {
    fn update(
        &mut self,
        args: &[ArrayRef],
        groups: &[u32],
        selected: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.states.resize(group_count.max(self.states.len()), S::default());
        if group_count == 1
            && selected.is_none()
            && let Some(done) = self.states[0].add_all(&self.config, args)
        {
            return done;
        }
        if args.iter().any(|array| array.data_type() == &DataType::Null) {
            return Ok(());
        }
        let values: Vec<Value> = args.iter().map(|array| Value::Array(array.clone())).collect();
        let resolved = values.iter().map(Arg::new).collect::<Result<Vec<_>>>()?;
        let mut counted = selected.map(|it| NullBuffer::new(it.values().clone()));
        for nulls in args.iter().map(|it| it.nulls()).chain(selected.map(Array::nulls)) {
            counted = NullBuffer::union(counted.as_ref(), nulls);
        }
        let counted = counted.as_ref().filter(|it| it.null_count() > 0);
        let done = S::add_grouped(&mut self.states, &self.config, &resolved, GroupedRows { groups, counted });
        let track = std::mem::needs_drop::<S>();
        for (row, &group) in groups.iter().enumerate().skip(done) {
            if counted.is_some_and(|it| it.is_null(row)) {
                continue;
            }
            let state = &mut self.states[group as usize];
            if track {
                let before = state.extra_bytes();
                state.add(&self.config, &resolved, row)?;
                self.extra_bytes = self.extra_bytes + state.extra_bytes() - before;
            } else {
                state.add(&self.config, &resolved, row)?;
            }
        }
        Ok(())
    }

    fn states(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.states.resize(group_count.max(self.states.len()), S::default());
        let mut builder = ColumnBuilder::new(SqlType::Bytea, group_count);
        let mut bytes = Vec::new();
        for state in &self.states {
            bytes.clear();
            state.write(&mut bytes);
            builder.push_bytes(&bytes)?;
        }
        // A caller that is over its memory gives its states away to get below it.
        self.states = Vec::new();
        self.extra_bytes = 0;
        builder.finish()
    }

    fn merge(&mut self, states: &ArrayRef, groups: &[u32], group_count: usize) -> Result<()> {
        self.states.resize(group_count.max(self.states.len()), S::default());
        let bytes = states.as_binary::<i32>();
        // An outer join gives NULL for the state of no rows.
        for (row, &group) in groups.iter().enumerate().filter(|(row, _)| bytes.is_valid(*row)) {
            let state = &mut self.states[group as usize];
            let before = state.extra_bytes();
            state.merge(&self.config, &mut bytes.value(row)).ok_or_else(damaged)??;
            self.extra_bytes = self.extra_bytes + state.extra_bytes() - before;
        }
        Ok(())
    }

    fn run_on(&mut self, rows: &RunningGroups<'_>, into: &mut ColumnBuilder) -> Result<()> {
        let has_values = rows.args.iter().all(|array| array.data_type() != &DataType::Null);
        let values: Vec<Value> = rows.args.iter().map(|array| Value::Array(array.clone())).collect();
        let resolved =
            if has_values { values.iter().map(Arg::new).collect::<Result<Vec<_>>>()? } else { Vec::new() };
        self.states.resize(1, S::default());
        rows.each(|step| {
            let state = &mut self.states[0];
            match step {
                Step::Begin => *state = S::default(),
                Step::Add(row) if has_values && rows.args.iter().all(|array| !array.is_null(row)) => {
                    state.add(&self.config, &resolved, row)?;
                }
                Step::Add(_) => {}
                Step::End => into.push(&state.finish(&self.config)?)?,
            }
            Ok(())
        })?;
        self.extra_bytes = self.states[0].extra_bytes();
        Ok(())
    }

    fn over_frames(&self, frames: FramedRows<'_>, into: &mut ColumnBuilder) -> Result<()> {
        segment_tree::over_frames::<S>(&self.config, frames, into)
    }

    fn finish(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.states.resize(group_count.max(self.states.len()), S::default());
        let mut builder = ColumnBuilder::new(self.result, group_count);
        for state in &self.states {
            builder.push(&state.finish(&self.config)?)?;
        }
        self.states.clear();
        self.extra_bytes = 0;
        builder.finish()
    }

    fn memory_bytes(&self) -> usize {
        self.states.capacity() * size_of::<S>() + self.extra_bytes
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

fn wrong_argument() -> Error {
    Error::internal("an aggregate's argument has another type than planned")
}

/// An integer argument widened.
#[inline]
fn integer(arg: &Arg<'_>, row: usize) -> Result<i64> {
    match arg {
        Arg::I16(values, _) => Ok(values[row].into()),
        Arg::I32(values, _) => Ok(values[row].into()),
        Arg::I64(values, _) => Ok(values[row]),
        _ => Err(wrong_argument()),
    }
}

#[inline]
fn float(arg: &Arg<'_>, row: usize) -> Result<f64> {
    match arg {
        Arg::F32(values, _) => Ok(values[row].into()),
        Arg::F64(values, _) => Ok(values[row]),
        _ => Err(wrong_argument()),
    }
}

// ---- The catalogue.

/// `count(*)` of the rows that EXCEPT takes away: what equals a row of the other side must not be left out before.
pub static COUNT_TAKEN: Aggregate =
    entry("count", &[], SqlType::Int8, |_| wrapped(boxed::<Count>((), SqlType::Int8), WrapKind::CountRows));

/// `count(*)` has no argument; `string_agg` takes NULL delimiters as empty. Both are wrapped.
struct Wrapped {
    inner: Box<dyn GroupedAccumulator>,
    kind: WrapKind,
}

#[derive(Clone, Copy, PartialEq)]
enum WrapKind {
    CountRows,
    EmptyDelimiters,
}

impl Wrapped {
    /// The arguments that the accumulator inside takes.
    fn wrapped(&self, args: &[ArrayRef], row_count: usize) -> Result<Vec<ArrayRef>> {
        if self.kind == WrapKind::CountRows {
            return Ok(vec![std::sync::Arc::new(BooleanArray::new(BooleanBuffer::new_set(row_count), None))]);
        }
        let mut delimiters = ColumnBuilder::new(SqlType::Text, row_count);
        for row in 0..row_count {
            let is_null = args[1].data_type() == &DataType::Null || args[1].is_null(row);
            let given = if is_null { "" } else { args[1].as_string::<i32>().value(row) };
            delimiters.push_bytes(given.as_bytes())?;
        }
        let mut args = args.to_vec();
        args[1] = delimiters.finish()?;
        Ok(args)
    }
}

impl GroupedAccumulator for Wrapped {
    fn update(
        &mut self,
        args: &[ArrayRef],
        groups: &[u32],
        selected: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.inner.update(&self.wrapped(args, groups.len())?, groups, selected, group_count)
    }
    fn states(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.inner.states(group_count)
    }
    fn merge(&mut self, states: &ArrayRef, groups: &[u32], group_count: usize) -> Result<()> {
        self.inner.merge(states, groups, group_count)
    }
    fn run_on(&mut self, rows: &RunningGroups<'_>, into: &mut ColumnBuilder) -> Result<()> {
        let args = self.wrapped(rows.args, rows.groups.len())?;
        self.inner.run_on(&RunningGroups { args: &args, ..*rows }, into)
    }
    fn over_frames(&self, frames: FramedRows<'_>, into: &mut ColumnBuilder) -> Result<()> {
        debug_assert!(self.kind == WrapKind::CountRows, "only a count needs no argument");
        self.inner.over_frames(frames, into)
    }
    fn finish(&mut self, group_count: usize) -> Result<ArrayRef> {
        self.inner.finish(group_count)
    }
    fn memory_bytes(&self) -> usize {
        self.inner.memory_bytes()
    }
}

fn wrapped(inner: Box<dyn GroupedAccumulator>, kind: WrapKind) -> Box<dyn GroupedAccumulator> {
    Box::new(Wrapped { inner, kind })
}

const fn entry(
    name: &'static str,
    args: &'static [SqlType],
    result: SqlType,
    accumulator: fn(&[SqlType]) -> Box<dyn GroupedAccumulator>,
) -> Aggregate {
    Aggregate { name, args, result: ResultType::Fixed(result), accumulator }
}

fn first_type(args: &[SqlType]) -> SqlType {
    args[0]
}

fn extreme(args: &[SqlType], greatest: bool) -> Box<dyn GroupedAccumulator> {
    boxed::<Extreme>(ExtremeConfig { ty: args[0], greatest }, args[0])
}

macro_rules! extremes {
    ($($ty:ident),*) => { [$(
        Aggregate {
            name: "min",
            args: &[SqlType::$ty],
            result: ResultType::From(first_type),
            accumulator: |args| extreme(args, false),
        },
        Aggregate {
            name: "max",
            args: &[SqlType::$ty],
            result: ResultType::From(first_type),
            accumulator: |args| extreme(args, true),
        },
    )*] };
}

macro_rules! spreads {
    ($($name:literal: $root:literal, $population:literal;)*) => { [$(
        entry($name, &[SqlType::Numeric], SqlType::Numeric, |_| {
            let config = SpreadConfig { root: $root, population: $population };
            boxed::<Spread>(config, SqlType::Numeric)
        }),
        entry($name, &[SqlType::Int8], SqlType::Numeric, |_| {
            let config = SpreadConfig { root: $root, population: $population };
            boxed::<Spread>(config, SqlType::Numeric)
        }),
        entry($name, &[SqlType::Int4], SqlType::Numeric, |_| {
            let config = SpreadConfig { root: $root, population: $population };
            boxed::<Spread>(config, SqlType::Numeric)
        }),
        entry($name, &[SqlType::Int2], SqlType::Numeric, |_| {
            let config = SpreadConfig { root: $root, population: $population };
            boxed::<Spread>(config, SqlType::Numeric)
        }),
        entry($name, &[SqlType::Float8], SqlType::Float8, |_| {
            let kind = SpreadKind::Variance { root: $root, population: $population };
            boxed::<FloatSpread>(kind, SqlType::Float8)
        }),
    )*] };
}

static SUMS: [Aggregate; 19] = {
    use SqlType::{Bool, Float4, Float8, Int2, Int4, Int8, Interval, Numeric as Num, Text, Unknown};
    [
        entry("count", &[], Int8, |_| wrapped(boxed::<Count>((), Int8), WrapKind::CountRows)),
        entry("count", &[Unknown], Int8, |_| boxed::<Count>((), Int8)),
        entry("sum", &[Int2], Int8, |_| boxed::<IntegerSum>(SumKind::Bigint, Int8)),
        entry("sum", &[Int4], Int8, |_| boxed::<IntegerSum>(SumKind::Bigint, Int8)),
        entry("sum", &[Int8], Num, |_| boxed::<IntegerSum>(SumKind::Numeric, Num)),
        entry("sum", &[Num], Num, |_| boxed::<NumericSum>(SumKind::Numeric, Num)),
        entry("sum", &[Float4], Float4, |_| boxed::<FloatSum>(Precision::Single, Float4)),
        entry("sum", &[Float8], Float8, |_| boxed::<FloatSum>(Precision::Double, Float8)),
        entry("sum", &[Interval], Interval, |_| boxed::<IntervalSum>(SumKind::Numeric, Interval)),
        entry("avg", &[Int2], Num, |_| boxed::<IntegerSum>(SumKind::Average, Num)),
        entry("avg", &[Int4], Num, |_| boxed::<IntegerSum>(SumKind::Average, Num)),
        entry("avg", &[Int8], Num, |_| boxed::<IntegerSum>(SumKind::Average, Num)),
        entry("avg", &[Num], Num, |_| boxed::<NumericSum>(SumKind::Average, Num)),
        entry("avg", &[Float4], Float8, |_| boxed::<FloatSpread>(SpreadKind::Average, Float8)),
        entry("avg", &[Float8], Float8, |_| boxed::<FloatSpread>(SpreadKind::Average, Float8)),
        entry("avg", &[Interval], Interval, |_| boxed::<IntervalSum>(SumKind::Average, Interval)),
        entry("bool_and", &[Bool], Bool, |_| boxed::<Truth>(true, Bool)),
        entry("bool_or", &[Bool], Bool, |_| boxed::<Truth>(false, Bool)),
        entry("string_agg", &[Text, Text], Text, |args| {
            // A third argument is the key of ORDER BY.
            let joined =
                if args.len() > 2 { boxed::<OrderedJoined>((), Text) } else { boxed::<Joined>((), Text) };
            wrapped(joined, WrapKind::EmptyDelimiters)
        }),
    ]
};

static EVERY: [Aggregate; 1] =
    [entry("every", &[SqlType::Bool], SqlType::Bool, |_| boxed::<Truth>(true, SqlType::Bool))];

static EXTREMES: [Aggregate; 26] = extremes!(
    Int2,
    Int4,
    Int8,
    Float4,
    Float8,
    Numeric,
    Text,
    Bytea,
    Date,
    Timestamp,
    Timestamptz,
    Interval,
    Time
);

static SPREADS: [Aggregate; 30] = spreads! {
    "variance": false, false;
    "var_samp": false, false;
    "var_pop": false, true;
    "stddev": true, false;
    "stddev_samp": true, false;
    "stddev_pop": true, true;
};

fn second_type(args: &[SqlType]) -> SqlType {
    args[1]
}

/// The value argument of an ordered set stands before the key.
fn ordered(args: &[SqlType], kind: OrderedKind) -> Box<dyn GroupedAccumulator> {
    let ty = args[usize::from(kind != OrderedKind::Mode)];
    if kind != OrderedKind::Mode && quantile::word_reader(ty).is_some() {
        return boxed::<quantile::WordQuantile>(OrderedConfig { kind, ty }, ty);
    }
    boxed::<OrderedSet>(OrderedConfig { kind, ty }, ty)
}

static ORDERED: [Aggregate; 4] = [
    Aggregate {
        name: "percentile_disc",
        args: &[SqlType::Float8, SqlType::Unknown],
        result: ResultType::From(second_type),
        accumulator: |args| ordered(args, OrderedKind::Discrete),
    },
    entry("percentile_cont", &[SqlType::Float8, SqlType::Float8], SqlType::Float8, |args| {
        ordered(args, OrderedKind::Continuous)
    }),
    entry("percentile_cont", &[SqlType::Float8, SqlType::Interval], SqlType::Interval, |args| {
        ordered(args, OrderedKind::Continuous)
    }),
    Aggregate {
        name: "mode",
        args: &[SqlType::Unknown],
        result: ResultType::From(first_type),
        accumulator: |args| ordered(args, OrderedKind::Mode),
    },
];

/// Whether an aggregate takes its values by WITHIN GROUP.
pub fn is_ordered_set(name: &str) -> bool {
    matches!(name, "percentile_disc" | "percentile_cont" | "mode")
}

fn gathered_type(args: &[SqlType]) -> SqlType {
    if matches!(args[0], SqlType::Array(_)) { args[0] } else { args[0].array().unwrap_or(args[0]) }
}

macro_rules! bit_aggregates {
    ($($name:literal $kind:ident),*) => { [$(
        entry($name, &[SqlType::Int4], SqlType::Int4, |_| bits(BitKind::$kind, SqlType::Int4)),
        entry($name, &[SqlType::Int8], SqlType::Int8, |_| bits(BitKind::$kind, SqlType::Int8)),
        entry($name, &[SqlType::Int2], SqlType::Int2, |_| bits(BitKind::$kind, SqlType::Int2)),
        entry($name, &[BIT], BIT, |_| boxed::<bits::BitString>(BitKind::$kind, BIT)),
    )*] };
}

fn bits(kind: BitKind, ty: SqlType) -> Box<dyn GroupedAccumulator> {
    boxed::<Bits>(BitConfig { kind, ty }, ty)
}

const BIT: SqlType = SqlType::TextBacked(TextBacked::Bit(None));

static BITS: [Aggregate; 12] = bit_aggregates!("bit_and" And, "bit_or" Or, "bit_xor" Xor);

macro_rules! pair_aggregates {
    ($($name:literal $kind:ident $result:ident),*) => { [$(
        entry($name, &[SqlType::Float8, SqlType::Float8], SqlType::$result, |_| {
            boxed::<Pairs>(PairKind::$kind, SqlType::$result)
        }),
    )*] };
}

static PAIRS: [Aggregate; 12] = pair_aggregates!(
    "corr" Corr Float8,
    "covar_pop" CovarPop Float8,
    "covar_samp" CovarSamp Float8,
    "regr_avgx" AvgX Float8,
    "regr_avgy" AvgY Float8,
    "regr_count" Count Int8,
    "regr_intercept" Intercept Float8,
    "regr_r2" R2 Float8,
    "regr_slope" Slope Float8,
    "regr_sxx" Sxx Float8,
    "regr_sxy" Sxy Float8,
    "regr_syy" Syy Float8
);

static KEYED: [Aggregate; 14] = [
    keyed_extreme("min", &[SqlType::TextBacked(TextBacked::PgLsn)], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::TextBacked(TextBacked::PgLsn)], |args| extreme(args, true)),
    keyed_extreme("min", &[SqlType::TextBacked(TextBacked::Tid)], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::TextBacked(TextBacked::Tid)], |args| extreme(args, true)),
    keyed_extreme("min", &[SqlType::TextBacked(TextBacked::Citext)], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::TextBacked(TextBacked::Citext)], |args| extreme(args, true)),
    keyed_extreme("min", &[SqlType::TextBacked(TextBacked::Inet)], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::TextBacked(TextBacked::Inet)], |args| extreme(args, true)),
    keyed_extreme("min", &[SqlType::TextBacked(TextBacked::Timetz(None))], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::TextBacked(TextBacked::Timetz(None))], |args| extreme(args, true)),
    keyed_extreme("min", &[SqlType::Char(None)], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::Char(None)], |args| extreme(args, true)),
    keyed_extreme("min", &[SqlType::ANY_ARRAY], |args| extreme(args, false)),
    keyed_extreme("max", &[SqlType::ANY_ARRAY], |args| extreme(args, true)),
];

const fn keyed_extreme(
    name: &'static str,
    args: &'static [SqlType],
    accumulator: fn(&[SqlType]) -> Box<dyn GroupedAccumulator>,
) -> Aggregate {
    Aggregate { name, args, result: ResultType::From(first_type), accumulator }
}

/// Aggregates that mind the order of their rows.
pub fn takes_order(name: &str) -> bool {
    let tables: [&[Aggregate]; 4] = [&GATHERED, &ANY_VALUE, &json::ENTRIES, &json::RECENT];
    name == "string_agg" || tables.into_iter().flatten().any(|aggregate| aggregate.name == name)
}

static GATHERED: [Aggregate; 1] = [Aggregate {
    name: "array_agg",
    args: &[SqlType::Unknown],
    result: ResultType::From(gathered_type),
    accumulator: |args| gathered::gathered(args, 1, gathered_type(args), gathered::array),
}];

static ANY_VALUE: [Aggregate; 1] = [Aggregate {
    name: "any_value",
    args: &[SqlType::Unknown],
    result: ResultType::From(first_type),
    accumulator: |args| match *args {
        [ty] => boxed::<any_value::AnyValue>(ty, ty),
        // A second argument is the key of ORDER BY.
        _ => gathered::gathered(args, 1, args[0], gathered::first_value),
    },
}];

impl Aggregate {
    /// Whether its state does not grow with the rows, and two states can be combined.
    pub fn has_small_state(&self) -> bool {
        self.is_decomposable() || PAIRS.iter().any(|pair| std::ptr::eq(pair, self))
    }

    /// See [`super::Scalar::is_recent`].
    pub fn is_recent(&self) -> bool {
        ANY_VALUE.iter().chain(&json::RECENT).any(|recent| std::ptr::eq(recent, self))
    }
}

pub(super) static ENTRIES: [&[Aggregate]; 14] = [
    &SUMS,
    &EVERY,
    &EXTREMES,
    &SPREADS,
    &ORDERED,
    &GATHERED,
    &KEYED,
    &BITS,
    &PAIRS,
    &median::ENTRIES,
    &ANY_VALUE,
    &json::ENTRIES,
    &json::RECENT,
    &vectors::ENTRIES,
];
