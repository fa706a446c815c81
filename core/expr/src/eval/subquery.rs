//! Subqueries in expressions: uncorrelated ones, which run once, and correlated ones, whose answers an evaluation looks up by the values
//! of their arguments.
//!
//! An evaluation cannot wait. So one that misses an answer records the subplan call in [`SubplanCache`] and fails; whoever called it
//! (`evaluate`) has the subqueries run and evaluates once more. Only rows that come to the
//! subquery ask (invariant EVL1), and each distinct tuple asks once.

use super::lists::List;
use super::{constant, evaluate};
use crate::functions::{Effect, EvalContext, Value, compare};
use crate::{Expr, SubqueryUse};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::codec::RowLayout;
use orrery_types::columns::{self, datum_at};
use orrery_types::datum::Datum;
use orrery_types::encode;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

/// Which answer: the subquery's index, and the values of its arguments and of what is compared with its rows.
pub type Key = (usize, Vec<u8>);

/// One call of a correlated subquery (a subplan).
#[derive(Clone, Debug)]
pub struct SubplanCall {
    /// Values of its parameters.
    pub params: Vec<(usize, Datum)>,
    /// What is wanted of its rows.
    pub probe: Probe,
}

/// What is wanted of the rows of a subquery; the answer is one value.
#[derive(Clone, Debug)]
pub enum Probe {
    /// The only row's value.
    Scalar {
        /// Where the subquery stands.
        position: u32,
    },
    /// Whether there is a row.
    Exists,
    /// Whether a row equals the value.
    In(Datum, SqlType),
    /// Whether a row passes the test with these inputs.
    Any(Vec<(Datum, SqlType)>, Arc<Expr>),
}

/// The results of subplan calls during one evaluation, and the calls that have no result yet.
#[derive(Debug, Default)]
pub struct SubplanCache(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    found: BTreeMap<Key, Datum>,
    wanted: BTreeMap<Key, SubplanCall>,
    /// What was asked of sequences during the evaluation, in order, with the answers.
    effects: Vec<(Effect, Vec<i64>)>,
    /// How many of them the evaluation has come to, this time.
    effect_count: usize,
    effect_wanted: Option<Effect>,
    /// An uncorrelated subquery whose result is needed and not there.
    subquery_wanted: Option<usize>,
    /// Where the marks of rows begin, and how many were given, this time.
    mark_base: Option<u64>,
    mark_count: u64,
}

impl SubplanCache {
    /// Records that an uncorrelated subquery must run; the evaluation fails with this.
    pub fn want_subquery(&self, index: usize) -> Error {
        lock(&self.0).subquery_wanted = Some(index);
        Error::internal("a subquery was used before it ran")
    }

    /// The uncorrelated subquery that the evaluation came to.
    pub fn take_subquery(&self) -> Option<usize> {
        lock(&self.0).subquery_wanted.take()
    }

    /// The questions since the last call.
    pub fn take_wanted(&self) -> BTreeMap<Key, SubplanCall> {
        std::mem::take(&mut lock(&self.0).wanted)
    }

    /// The evaluation starts from its beginning: it will ask the same in the same order.
    pub fn restart(&self) {
        let mut state = lock(&self.0);
        (state.effect_count, state.mark_count) = (0, 0);
    }

    /// So many numbers that no other row has; an evaluation that starts anew gets the same.
    pub fn marks(&self, count: usize, draw: impl FnOnce() -> u64) -> Vec<i64> {
        let mut state = lock(&self.0);
        let base = *state.mark_base.get_or_insert_with(draw);
        let first = base.wrapping_add(state.mark_count);
        state.mark_count += count as u64;
        (0..count as u64).map(move |at| first.wrapping_add(at) as i64).collect()
    }

    /// The answer to what is asked of a sequence; `None`: not yet, and it was recorded.
    pub fn sequence(&self, request: Effect) -> Option<Vec<i64>> {
        let mut state = lock(&self.0);
        let at = state.effect_count;
        match state.effects.get(at) {
            Some((known, values)) if *known == request => {
                let values = values.clone();
                state.effect_count += 1;
                Some(values)
            }
            _ => {
                state.effect_wanted.get_or_insert(request);
                None
            }
        }
    }

    /// What was asked of a sequence and has no answer.
    pub fn take_effect(&self) -> Option<Effect> {
        lock(&self.0).effect_wanted.take()
    }

    /// Puts the answer in to what [`SubplanCache::take_effect`] gave.
    pub fn put_effect(&self, request: Effect, values: Vec<i64>) {
        let mut state = lock(&self.0);
        let at = state.effect_count;
        state.effects.truncate(at);
        state.effects.push((request, values));
    }

    /// Puts an answer in.
    pub fn put(&self, key: Key, answer: Datum) {
        lock(&self.0).found.insert(key, answer);
    }

    fn get(&self, key: &Key) -> Option<Datum> {
        lock(&self.0).found.get(key).cloned()
    }

    fn want(&self, key: Key, subplan_call: impl FnOnce() -> SubplanCall) {
        lock(&self.0).wanted.entry(key).or_insert_with(subplan_call);
    }
}

/// A subquery that ran before.
///
/// Errors: 21000; what a comparison raises.
pub fn known(
    result: &SubqueryResult,
    kind: &SubqueryUse,
    ty: SqlType,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<Value> {
    match kind {
        SubqueryUse::Exists => {
            let exists: ArrayRef = Arc::new(BooleanArray::from(vec![result.row_count > 0]));
            Ok(Value::Constant(exists))
        }
        SubqueryUse::Scalar if result.row_count > 1 => Err(too_many_rows()),
        SubqueryUse::Scalar if result.row_count == 0 => Ok(Value::Constant(columns::nulls_of(ty, 1)?)),
        SubqueryUse::Scalar => Ok(Value::Constant(result.columns[0].slice(0, 1))),
        SubqueryUse::In(input) => {
            let value = evaluate(input, columns, row_count, context)?;
            let ty = input.ty();
            let make = || -> Result<Arc<List>> {
                let column = &result.columns[0];
                let list = (0..column.len()).map(|row| datum_at(column, ty, row));
                Ok(Arc::new(List::new(ty, list.collect::<Result<_>>()?)))
            };
            // Made for the first batch, asked by all.
            let list = match result.list.get().filter(|list| list.is_for(ty)) {
                Some(list) => list.clone(),
                None => {
                    let list = make()?;
                    result.list.get_or_init(|| list.clone());
                    list
                }
            };
            list.test(&value, row_count)
        }
        SubqueryUse::Any { inputs, test } => {
            let tuples = Tuples::evaluate(inputs.iter(), columns, row_count, context)?;
            let mut answers: BTreeMap<Vec<u8>, Datum> = BTreeMap::new();
            tuples.values(ty, |row| {
                let key = tuples.key(row)?;
                if let Some(answer) = answers.get(&key) {
                    return Ok(answer.clone());
                }
                let probe = Probe::Any(tuples.row(row)?, test.clone());
                let answer = any(&probe, &result.columns, result.row_count, context)?;
                let answer = answer.map_or(Datum::Null, Datum::Bool);
                answers.insert(key, answer.clone());
                Ok(answer)
            })
        }
    }
}

/// 21000
pub fn too_many_rows() -> Error {
    let message = "more than one row returned by a subquery used as an expression";
    Error::new(SqlState::CARDINALITY_VIOLATION, message)
}

/// A correlated subquery: the answers for all rows, if they are at hand.
pub fn correlated(
    expr: &Expr,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<Value> {
    let Expr::Subquery { index, kind, args, ty, position } = expr else {
        return Err(Error::internal("not a subquery"));
    };
    let inputs: &[Expr] = match kind {
        SubqueryUse::Scalar | SubqueryUse::Exists => &[],
        SubqueryUse::In(input) => std::slice::from_ref(&**input),
        SubqueryUse::Any { inputs, .. } => inputs,
    };
    let tuples = Tuples::evaluate(args.iter().map(|arg| &arg.1).chain(inputs), columns, row_count, context)?;
    let mut missing = false;
    let value = tuples.values(*ty, |row| {
        let key = (*index, tuples.key(row)?);
        if let Some(answer) = context.subplan_cache.get(&key).or_else(|| context.subqueries.answer(&key)) {
            return Ok(answer);
        }
        missing = true;
        let mut values = tuples.row(row)?;
        let inputs = values.split_off(args.len());
        context.subplan_cache.want(key, || SubplanCall {
            params: args.iter().zip(values).map(|(arg, value)| (arg.0, value.0)).collect(),
            probe: match kind {
                SubqueryUse::Scalar => Probe::Scalar { position: *position },
                SubqueryUse::Exists => Probe::Exists,
                SubqueryUse::In(_) => {
                    let (value, ty) = inputs[0].clone();
                    Probe::In(value, ty)
                }
                SubqueryUse::Any { test, .. } => Probe::Any(inputs, test.clone()),
            },
        });
        Ok(Datum::Null)
    })?;
    if missing {
        return Err(Error::internal("a correlated subquery where nobody waits for it"));
    }
    // One answer may be that of many rows.
    context.governor.count_produced(super::sizes::variable_bytes(value.array()));
    Ok(value)
}

/// Whether some row passes: SQL's OR over the rows.
///
/// Errors: what the comparison raises.
pub fn any(
    probe: &Probe,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<Option<bool>> {
    let tests = match probe {
        Probe::In(value, ty) => {
            let value = Value::Constant(columns::array_of([value], *ty)?);
            let args = [value, Value::Array(columns[0].clone())];
            compare::equal(&args, row_count, *ty)?.into_array(row_count)?
        }
        Probe::Any(inputs, test) => {
            let mut all = Vec::with_capacity(inputs.len() + columns.len());
            for (value, ty) in inputs {
                all.push(columns::array_of(std::iter::repeat_n(value, row_count), *ty)?);
            }
            all.extend(columns.iter().cloned());
            evaluate(test, &all, row_count, context)?.into_array(row_count)?
        }
        Probe::Scalar { .. } | Probe::Exists => return Err(Error::internal("no comparison with rows")),
    };
    if row_count == 0 {
        return Ok(Some(false));
    }
    if tests.data_type() == &arrow_schema::DataType::Null {
        return Ok(None);
    }
    let tests = tests.as_boolean();
    Ok(if tests.true_count() > 0 {
        Some(true)
    } else if tests.null_count() > 0 {
        None
    } else {
        Some(false)
    })
}

/// Values of several expressions, row by row.
pub struct Tuples {
    values: Vec<Value>,
    types: Vec<SqlType>,
    layout: RowLayout,
    row_count: usize,
}

impl Tuples {
    /// Evaluates them over `row_count` rows of `columns`.
    pub fn evaluate<'e>(
        exprs: impl Iterator<Item = &'e Expr>,
        columns: &[ArrayRef],
        row_count: usize,
        context: &EvalContext<'_>,
    ) -> Result<Tuples> {
        let (mut values, mut types) = (Vec::new(), Vec::new());
        for expr in exprs {
            types.push(expr.ty());
            values.push(match expr {
                // What the rows outside give is the same for the whole run.
                Expr::Param { .. } | Expr::Literal { .. } => {
                    let value = constant(expr, context)?;
                    Value::Constant(columns::array_of([&value], expr.ty())?)
                }
                expr => evaluate(expr, columns, row_count, context)?,
            });
        }
        let physical: Vec<_> = types.iter().map(|ty| encode::physical_type(*ty)).collect();
        Ok(Tuples { values, layout: RowLayout::new(0, &physical), types, row_count })
    }

    /// The values of a row, with their types.
    pub fn row(&self, row: usize) -> Result<Vec<(Datum, SqlType)>> {
        let value = |(value, &ty): (&Value, &SqlType)| {
            let at = if matches!(value, Value::Constant(_)) { 0 } else { row };
            Ok((datum_at(value.array(), ty, at)?, ty))
        };
        self.values.iter().zip(&self.types).map(value).collect()
    }

    /// Bytes that no other tuple has.
    pub fn key(&self, row: usize) -> Result<Vec<u8>> {
        let values: Vec<Datum> = self.row(row)?.into_iter().map(|it| it.0).collect();
        let mut key = Vec::new();
        encode::row(&self.layout, &self.types, &values, &mut key)?;
        Ok(key)
    }

    /// One value a row; one alone when all tuples are the same.
    fn values(&self, ty: SqlType, mut f: impl FnMut(usize) -> Result<Datum>) -> Result<Value> {
        if self.row_count == 0 {
            return Ok(Value::Array(columns::nulls_of(ty, 0)?));
        }
        if self.values.iter().all(|value| matches!(value, Value::Constant(_))) {
            return Ok(Value::Constant(columns::array_of([&f(0)?], ty)?));
        }
        let values = (0..self.row_count).map(&mut f).collect::<Result<Vec<_>>>()?;
        Ok(Value::Array(columns::array_of(&values, ty)?))
    }
}

/// Answers that correlated subqueries gave before.
pub trait Answers: std::fmt::Debug + Send + Sync {
    /// One that is still known.
    fn get(&self, key: &Key) -> Option<Datum>;
}

/// What the uncorrelated subqueries of a plan gave, by index, and what the correlated ones answered.
///
/// What is wrong with a row of a subquery is told to whom asks for its result: maybe nobody does.
#[derive(Debug, Default)]
pub struct SubqueryResults {
    results: Vec<OnceLock<Result<SubqueryResult>>>,
    correlated: Option<Arc<dyn Answers>>,
}

/// The rows of one subquery.
#[derive(Clone, Debug)]
pub struct SubqueryResult {
    /// Its columns, all rows; for EXISTS and for subqueries without a column they may be shorter than `row_count`.
    pub columns: Vec<ArrayRef>,
    /// How many rows it gave (at least; EXISTS looks at one).
    pub row_count: usize,
    /// The rows as IN looks them up, once it did.
    pub list: Arc<OnceLock<Arc<List>>>,
}

impl SubqueryResults {
    /// No subqueries.
    pub const fn none() -> Self {
        SubqueryResults { results: Vec::new(), correlated: None }
    }

    /// So many, of which none has run.
    pub fn with(correlated: Arc<dyn Answers>, count: usize) -> Self {
        let results = (0..count).map(|_| OnceLock::new()).collect();
        SubqueryResults { results, correlated: Some(correlated) }
    }

    /// Result number `index`. Errors: those that have nothing to do with the rows.
    pub fn set(&self, index: usize, result: Result<SubqueryResult>) -> Result<()> {
        if let Err(error) = &result
            && !error.code().is_of_data()
// A routine has raised it.
&& (error.subject(orrery_base::Subject::Context).is_none() || error.code() == SqlState::QUERY_CANCELED)
        {
            return Err(error.clone());
        }
        if let Some(place) = self.results.get(index) {
            place.get_or_init(|| result);
        }
        Ok(())
    }

    /// The answer that a correlated subquery gave before, if it is still known.
    pub fn answer(&self, key: &Key) -> Option<Datum> {
        self.correlated.as_ref().and_then(|correlated| correlated.get(key))
    }

    /// Result number `index`; `None`: it has not run. Errors: what is wrong with its rows.
    pub fn get(&self, index: usize) -> Result<Option<&SubqueryResult>> {
        match self.results.get(index).and_then(OnceLock::get) {
            None => Ok(None),
            Some(Ok(result)) => Ok(Some(result)),
            Some(Err(error)) => Err(error.clone()),
        }
    }
}
