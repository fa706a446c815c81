//! The catalogue of functions, operators (functions named by their symbol), aggregates and casts. The binder resolves
//! overloads over it; the executor calls what it found. Each function works on whole arrays.

//!
//! Argument type [`SqlType::Unknown`] in a signature means "any type, passed as it is".

pub use dates::interval_over;
pub use orrery_types::CastContext;
pub use orrery_types::catalog::Volatility;
mod advisory;
pub mod aggregates;
mod arithmetic;
mod armor;
pub mod array_assign;
mod array_order;
mod array_parts;
pub mod arrays;
mod bytes;
pub mod cast;
mod ciphers;
pub mod collated_search;
pub mod collations;
pub mod compare;
mod crypto;
mod dates;
mod datetime_pattern;
pub(crate) mod datetime_reading;
pub mod deferred_error;
mod digests;
mod double;
pub mod effort;
pub mod enums;
pub mod extensions;
pub mod extras;
pub mod extremes;
mod format;
mod hashes;
mod in_place;
pub mod input_checks;
pub mod json_assign;
mod json_build;
mod json_records;
mod json_sets;
pub mod jsonb_lookup;
mod jsonb_parts;
mod jsonpath;
mod jsons;
pub mod kernel;
mod math;
mod number_pattern;
mod number_reading;
pub(crate) mod numeric;
mod operator;
mod overlaps;
pub mod partitions;
mod passwords;
mod pattern;
pub mod prices;
pub mod quantified;
mod randoms;
pub mod records;
mod regex_cache;
mod regexps;
pub mod row_identity;
mod running;
pub mod sampling;
pub mod scram;
mod send;
mod sequence;
pub mod sets;
mod signals;
mod spread;
pub mod sql_json;
mod strings;
pub mod text_backed_casts;
pub mod text_search;
mod times;
pub mod unbuilt;
mod units;
mod uuids;
pub mod vector_casts;
mod zoned;

pub use advisory::{AdvisoryAction, AdvisoryCall, asks_advisory};
pub use aggregates::{is_ordered_set, takes_order};
pub use array_order::SORT_BY_KEYS;
use arrow_array::{Array, ArrayRef};
pub use crypto::hmac_sha256;
pub use json_build::write_value as write_json;
pub use operator::Operator;
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;
pub use randoms::EACH_ROW;
pub use randoms::Randomness;
pub use regex_cache::RecentRegexes;
pub use running::{Numbering, Running, asks_running};
pub use sequence::{
    Effect, SequencePool, SequenceRange, SessionSequences, asks_sequence, nextval, not_yet_defined,
    sequence_function,
};
pub use signals::{Signal, SlotAction, SlotRead, snapshot_name};
pub use spread::{not_an_array, spread_name};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// What an evaluation may look at beside its arguments.
pub struct EvalContext<'a> {
    /// The transaction's start: `now()`.
    pub transaction_start: Micros,
    /// The statement's start.
    pub statement_start: Micros,
    /// The session's time zone, and how it reads and writes values.
    pub format: orrery_types::text::FormatSettings,
    /// What random numbers are drawn from; `None` where nothing may be drawn.
    pub random: Option<&'a Randomness>,
    /// The statement itself; `None` where none runs.
    pub running: Option<&'a Running>,
    /// Parameters `$1…`, cast to their types.
    pub params: &'a [orrery_types::datum::Datum],
    /// Results of the plan's subqueries.
    pub subqueries: &'a crate::eval::subquery::SubqueryResults,
    /// Values reserved for [`nextval`] before the evaluation began.
    pub sequences: &'a SequencePool,
    /// The limits on time and memory.
    pub governor: &'a orrery_base::Governor,
    /// Answers of correlated subqueries, and what is missing of them.
    pub subplan_cache: crate::eval::subquery::SubplanCache,
}

impl EvalContext<'_> {
    /// What texts depend on.
    pub fn settings(&self) -> orrery_types::text::FormatSettings {
        let now = i64::try_from(self.transaction_start).ok();
        orrery_types::text::FormatSettings { now, ..self.format }
    }

    /// The session's time zone.
    pub fn zone(&self) -> orrery_types::civil::Zone {
        self.format.zone
    }

    /// A context for constants: no parameters, no subqueries, no sequences.
    pub fn constant(
        transaction_start: Micros,
        statement_start: Micros,
        format: orrery_types::text::FormatSettings,
        governor: &orrery_base::Governor,
    ) -> EvalContext<'_> {
        static SUBQUERIES: crate::eval::subquery::SubqueryResults =
            crate::eval::subquery::SubqueryResults::none();
        static SEQUENCES: SequencePool = SequencePool::empty();
        EvalContext {
            transaction_start,
            statement_start,
            format,
            random: None,
            running: None,
            params: &[],
            subqueries: &SUBQUERIES,
            sequences: &SEQUENCES,
            governor,
            subplan_cache: Default::default(),
        }
    }
}

/// A scalar function or operator.
#[derive(Debug)]
pub struct Scalar {
    /// Its name: `lower`, `+`, `~~` (LIKE).
    pub name: &'static str,
    /// Which operator it is, if one that more is known of.
    pub operator: Option<Operator>,
    /// Its argument types, modifiers left out.
    pub args: &'static [SqlType],
    /// The last argument type may repeat.
    pub variadic: bool,
    pub result: ResultType,
    /// NULL if any argument is NULL; the implementation sees the nulls and may skip them.
    pub strict: bool,
    /// Whether the same arguments always give the same result (constant folding).
    pub volatility: Volatility,
    /// Earlier releases lacked it, as they did `uuidv7` and `area`. Many databases define such functions themselves, so a user's function comes first.
    pub is_recent: bool,
    /// The implementation: a result for `row_count` rows, a constant only when all arguments are.
    pub eval: fn(&EvalContext<'_>, &[Value], row_count: usize) -> Result<Value>,
    /// The implementation in place of `eval` for functions that must know the types of their arguments.
    pub typed: Option<fn(&TypedCall<'_>) -> Result<Value>>,
}

/// Computes a whole column: [`Scalar::eval`].
pub type Eval = fn(&EvalContext<'_>, &[Value], usize) -> Result<Value>;
/// The same, knowing the types of the arguments: [`Scalar::typed`].
pub type TypedEval = fn(&TypedCall<'_>) -> Result<Value>;

impl Scalar {
    /// Whether its empty text stands for PostgreSQL's `void`.
    pub fn is_void(&self) -> bool {
        matches!(self.name, "pg_notify" | "setseed" | "pg_drop_replication_slot" | "pg_advisory_unlock_all")
            || ["pg_sleep", "pg_advisory_lock", "pg_advisory_xact_lock"]
                .iter()
                .any(|it| self.name.starts_with(it))
    }

    /// A function or operator that is strict and immutable, until the methods below say otherwise.
    pub const fn new(name: &'static str, args: &'static [SqlType], result: ResultType, eval: Eval) -> Scalar {
        Scalar {
            name,
            operator: Operator::named(name),
            args,
            variadic: false,
            result,
            strict: true,
            volatility: Volatility::Immutable,
            is_recent: false,
            eval,
            typed: None,
        }
    }

    /// The same, of one that must know the types of its arguments.
    pub const fn of_types(
        name: &'static str,
        args: &'static [SqlType],
        result: ResultType,
        typed: TypedEval,
    ) -> Scalar {
        Scalar { typed: Some(typed), ..Scalar::new(name, args, result, untyped) }
    }

    /// It is called where an argument is NULL, too.
    pub const fn with_nulls(self) -> Scalar {
        Scalar { strict: false, ..self }
    }

    /// Its last argument may repeat.
    pub const fn variadic(self) -> Scalar {
        Scalar { variadic: true, ..self }
    }

    /// See [`Scalar::is_recent`].
    pub const fn recent(self) -> Scalar {
        Scalar { is_recent: true, ..self }
    }

    /// How often its value may change.
    pub const fn changing(self, volatility: Volatility) -> Scalar {
        Scalar { volatility, ..self }
    }
}

/// A function that must know the types of its arguments, and gives the same for the same.
pub const fn typed_entry(
    name: &'static str,
    args: &'static [SqlType],
    result: SqlType,
    strict: bool,
    typed: TypedEval,
) -> Scalar {
    Scalar { strict, ..Scalar::of_types(name, args, ResultType::Fixed(result), typed) }
}

/// A function whose value may be another one each time.
pub(crate) const fn volatile(
    name: &'static str,
    args: &'static [SqlType],
    result: SqlType,
    eval: Eval,
) -> Scalar {
    Scalar::new(name, args, ResultType::Fixed(result), eval).changing(Volatility::Volatile)
}

/// A volatile function of PostgreSQL 16 or later.
const fn recent_volatile(
    name: &'static str,
    args: &'static [SqlType],
    result: SqlType,
    typed: TypedEval,
) -> Scalar {
    typed_entry(name, args, result, true, typed).changing(Volatility::Volatile).recent()
}

/// A call of a function that must know its types.
pub struct TypedCall<'a> {
    /// What it may look at.
    pub context: &'a EvalContext<'a>,
    pub args: &'a [Value],
    /// Their types.
    pub types: &'a [SqlType],
    /// Its result's type.
    pub result: SqlType,
    /// Rows of the batch.
    pub row_count: usize,
}

impl TypedCall<'_> {
    /// The session's settings that texts depend on.
    pub fn settings(&self) -> orrery_types::text::FormatSettings {
        self.context.settings()
    }

    /// Computes each row from single values. `f` sees NULLs where the function is not strict; a strict one gives NULL.
    pub fn rows(
        &self,
        strict: bool,
        mut f: impl FnMut(&[orrery_types::datum::Datum]) -> Result<orrery_types::datum::Datum>,
    ) -> Result<Value> {
        self.each_row(strict, &mut f)
    }

    /// One loop for all callers of `rows`.
    fn each_row(
        &self,
        strict: bool,
        f: &mut dyn FnMut(&[orrery_types::datum::Datum]) -> Result<orrery_types::datum::Datum>,
    ) -> Result<Value> {
        let constant = self.args.iter().all(|arg| matches!(arg, Value::Constant(_)));
        let rows = if constant { 1 } else { self.row_count };
        let mut builder = orrery_types::columns::ColumnBuilder::new(self.result, rows);
        let mut values = vec![orrery_types::datum::Datum::Null; self.args.len()];
        // A long constant is worked through for every row.
        let constants = self.args.iter().filter(|arg| matches!(arg, Value::Constant(_)));
        let decoded_bytes: usize = constants.map(|arg| crate::eval::sizes::variable_bytes(arg.array())).sum();
        for row in 0..rows {
            for (index, (value, arg)) in values.iter_mut().zip(self.args).enumerate() {
                // A constant is read once.
                if row == 0 || matches!(arg, Value::Array(_)) {
                    *value = orrery_types::columns::datum_at(arg.array(), self.types[index], row)?;
                }
            }
            if strict && values.iter().any(orrery_types::datum::Datum::is_null) {
                builder.push_null();
            } else {
                builder.push(&f(&values)?)?;
            }
            if decoded_bytes > 0 {
                self.context.governor.spend(decoded_bytes)?;
            }
        }
        let array = builder.finish()?;
        Ok(if constant { Value::Constant(array) } else { Value::Array(array) })
    }

    /// As [`TypedCall::rows`] for a strict and volatile function: each row gets a value of its own, even from constants.
    fn volatile_rows(
        &self,
        f: &dyn Fn(&[orrery_types::datum::Datum]) -> Result<orrery_types::datum::Datum>,
    ) -> Result<Value> {
        let mut results = ColumnBuilder::new(self.result, self.row_count);
        for row in 0..self.row_count {
            let values =
                (0..self.args.len()).map(|arg| self.datum_at(arg, row)).collect::<Result<Vec<_>>>()?;
            if values.iter().any(orrery_types::datum::Datum::is_null) {
                results.push_null();
            } else {
                results.push(&f(&values)?)?;
            }
            self.context.governor.spend(values.iter().map(crate::eval::sizes::datum_bytes).sum())?;
        }
        results.finish().map(Value::Array)
    }
}

/// The `eval` of functions that have `typed`.
pub(crate) fn untyped(_: &EvalContext<'_>, _: &[Value], _: usize) -> Result<Value> {
    Err(orrery_base::Error::internal("a call without the types of its arguments"))
}

/// A column of values, or one value for all rows.
#[derive(Clone, Debug)]
pub enum Value {
    /// One for each row.
    Array(ArrayRef),
    /// An array of length 1 that stands for every row.
    Constant(ArrayRef),
}

impl Value {
    /// Its array: as long as the batch, or of length 1.
    pub fn array(&self) -> &ArrayRef {
        match self {
            Value::Array(array) | Value::Constant(array) => array,
        }
    }

    /// An array of `row_count` values.
    pub fn into_array(self, row_count: usize) -> Result<ArrayRef> {
        match self {
            Value::Array(array) => Ok(array),
            Value::Constant(array) if row_count == 1 => Ok(array),
            Value::Constant(array) if array.data_type() == &arrow_schema::DataType::Null => {
                Ok(std::sync::Arc::new(arrow_array::NullArray::new(row_count)))
            }
            Value::Constant(array) => {
                let indices = arrow_array::UInt32Array::from(vec![0; row_count]);
                orrery_types::kernels::take(&array, &indices)
            }
        }
    }
}

/// How the result type follows from the argument types.
#[derive(Clone, Copy, Debug)]
pub enum ResultType {
    /// Always this.
    Fixed(SqlType),
    /// From the argument types with their modifiers (decimal precision and scale).
    From(fn(&[SqlType]) -> SqlType),
}

/// An aggregate function.
#[derive(Debug)]
pub struct Aggregate {
    /// Its name: `sum`.
    pub name: &'static str,
    /// Its argument types; `count(*)` has none.
    pub args: &'static [SqlType],
    pub result: ResultType,
    /// Makes an accumulator for the given argument types.
    pub accumulator: fn(&[SqlType]) -> Box<dyn GroupedAccumulator>,
}

/// Groups one after the other, of which each has the rows of the one before, too. They may come in parts.
#[derive(Clone, Copy)]
pub struct RunningGroups<'a> {
    /// The arguments.
    pub args: &'a [ArrayRef],
    /// To which group each row comes, ascending.
    pub groups: &'a [u32],
    /// Which rows count (`None`: all).
    pub selected: Option<&'a arrow_array::BooleanArray>,
    /// Of each group, whether it has nothing of the one before.
    pub begins: &'a [bool],
    /// No more rows come to the last group: it has a result.
    pub is_whole: bool,
}

/// What is done with running groups, one thing after the other.
pub enum RunningStep {
    /// All rows go.
    Begin,
    /// This row comes.
    Add(usize),
    /// A group has all its rows.
    End,
}

impl RunningGroups<'_> {
    /// Calls `f` for each step.
    pub fn each(&self, mut f: impl FnMut(RunningStep) -> Result<()>) -> Result<()> {
        let mut row = 0;
        for (group, &begins) in self.begins.iter().enumerate() {
            if begins {
                f(RunningStep::Begin)?;
            }
            while self.groups.get(row).is_some_and(|&of| of as usize == group) {
                if self.selected.is_none_or(|selected| selected.value(row) && !selected.is_null(row)) {
                    f(RunningStep::Add(row))?;
                }
                row += 1;
            }
            if self.is_whole || group + 1 < self.begins.len() {
                f(RunningStep::End)?;
            }
        }
        Ok(())
    }
}

/// The states of one aggregate for all groups.
pub trait GroupedAccumulator: Send {
    /// Folds row i into group `groups[i]`, for the rows selected (`None`: all). Groups are numbered from 0 to `group_count`.
    fn update(
        &mut self,
        args: &[ArrayRef],
        groups: &[u32],
        selected: Option<&arrow_array::BooleanArray>,
        group_count: usize,
    ) -> Result<()>;
    /// Serialised states, one value a group (spilling, partial aggregation): a Binary array.
    fn states(&mut self, group_count: usize) -> Result<ArrayRef>;
    /// Folds serialised states in.
    fn merge(&mut self, states: &ArrayRef, groups: &[u32], group_count: usize) -> Result<()>;
    /// Appends running results: see [`RunningGroups`].
    fn run_on(&mut self, rows: &RunningGroups<'_>, into: &mut ColumnBuilder) -> Result<()>;
    /// Appends the result of each frame. Only an aggregate that [`Aggregate::has_small_state`] can do that.
    fn over_frames(&self, _frames: aggregates::FramedRows<'_>, _into: &mut ColumnBuilder) -> Result<()> {
        Err(orrery_base::Error::internal("a segment tree of an aggregate whose states grow"))
    }
    /// The results of all groups; resets.
    fn finish(&mut self, group_count: usize) -> Result<ArrayRef>;
    /// Bytes held.
    fn memory_bytes(&self) -> usize;
}

type Index<T> = BTreeMap<&'static str, Vec<&'static T>>;

static SCALARS: LazyLock<Index<Scalar>> = LazyLock::new(|| {
    let mut all = vec![compare::ENTRIES];
    all.extend([
        &compare::KEYED[..],
        &times::INTERVALS,
        times::ENTRIES,
        &jsons::JSON,
        &jsons::JSONB,
        jsons::ENTRIES,
        &jsonb_lookup::STEPS,
        &jsonb_lookup::PATHS,
        &jsonb_lookup::LENGTH,
        jsonb_parts::ENTRIES,
    ]);
    all.extend(arithmetic::ENTRIES);
    all.extend(math::ENTRIES);
    all.extend(dates::ENTRIES);
    all.extend([
        numeric::ENTRIES,
        strings::ENTRIES,
        bytes::ENTRIES,
        pattern::ENTRIES,
        arrays::ENTRIES,
        regexps::ENTRIES,
    ]);
    all.extend([
        randoms::ENTRIES,
        running::ENTRIES,
        crypto::ENTRIES,
        crypto::UUID_ENTRIES,
        ciphers::ENTRIES,
        armor::ENTRIES,
        digests::ENTRIES,
        hashes::ENTRIES,
        math::MORE,
        format::ENTRIES,
        number_pattern::ENTRIES,
        number_reading::ENTRIES,
        spread::ENTRIES,
        json_records::ENTRIES,
        records::ENTRIES,
        datetime_pattern::ENTRIES,
        overlaps::ENTRIES,
        array_order::ENTRIES,
        uuids::ENTRIES,
        zoned::ENTRIES,
        send::ENTRIES,
    ]);
    let mut index: Index<Scalar> = BTreeMap::new();
    for scalar in all
        .into_iter()
        .flatten()
        .chain(advisory::entries())
        .chain(&signals::ENTRIES)
        .chain(&passwords::ENTRIES)
        .chain(extras::entries())
        .chain(text_search::entries())
    {
        index.entry(scalar.name).or_default().push(scalar);
    }
    index
});

static AGGREGATES: LazyLock<Index<Aggregate>> = LazyLock::new(|| {
    let mut index: Index<Aggregate> = BTreeMap::new();
    for aggregate in aggregates::ENTRIES.into_iter().flatten() {
        index.entry(aggregate.name).or_default().push(aggregate);
    }
    index
});

/// Whether PostgreSQL has a function in an extension, and thus in a schema, which is built in here.
pub fn is_of_extension(name: &str) -> bool {
    name == "gen_random_uuid" || extensions::of_function(name).is_some()
}

/// All overloads of a function or operator; none when there is no such function.
pub fn scalars(name: &str) -> &'static [&'static Scalar] {
    SCALARS.get(name).map_or(&[], Vec::as_slice)
}

/// All overloads of an aggregate.
pub fn aggregates(name: &str) -> &'static [&'static Aggregate] {
    AGGREGATES.get(name).map_or(&[], Vec::as_slice)
}

/// Whether functions or aggregates of this name take so many arguments, and all of them are [recent](Scalar::is_recent).
pub fn is_recent(name: &str, arg_count: usize) -> bool {
    let plain = scalars(name).iter().map(|function| (function.args, function.is_recent));
    let all = plain.chain(aggregates(name).iter().map(|function| (function.args, function.is_recent())));
    let mut fitting = all.filter(|(args, _)| args.len() == arg_count).peekable();
    fitting.peek().is_some() && fitting.all(|(_, is_recent)| is_recent)
}

/// What a call of `median` means where no user has defined that name. Under its own name it would hide those of many schemas.
pub const MEDIAN_AGGREGATE: &str = "orrery_median";

/// The names of all functions, operators and aggregates, sorted.
pub fn names() -> Vec<&'static str> {
    let mut names: Vec<_> = SCALARS.keys().chain(AGGREGATES.keys()).copied().collect();
    names.sort();
    names.dedup();
    names
}

/// When a cast may be applied unwritten; `None` when there is no such cast. Types of one base with other modifiers, and
/// NULLs of unknown type, cast implicitly.
pub fn cast_context(from: SqlType, to: SqlType) -> Option<CastContext> {
    cast::context(from, to)
}

/// A strict, immutable scalar with a fixed result type.
macro_rules! scalar {
    ($name:literal, [$($arg:ident),*] => $result:ident, $eval:expr) => {
        $crate::functions::Scalar::new(
            $name,
            &[$(orrery_types::SqlType::$arg),*],
            $crate::functions::ResultType::Fixed(orrery_types::SqlType::$result),
            $eval,
        )
    };
}
pub(crate) use scalar;

#[cfg(test)]
mod tests;
