//! A scan's filter as tests of a block's codes. A comparison with a constant becomes a range of codes, which the zone map may decide at once.
//! Any other condition on one column with few codes is evaluated once for each code.
//!
//! - PRED1: a code may be that of no row which the scan sees. So where evaluating fails, the condition is left for the rows themselves, and
//!   no error tells of another row's value.

use super::decode;
use arrow_array::{ArrayRef, BooleanArray};
use orrery_column::Column;
use orrery_expr::functions::compare::Comparison;
use orrery_expr::functions::{EvalContext, Operator};
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::columns::{decimal_of, nulls_of};
use orrery_types::datum::Datum;
use std::ops::RangeInclusive;

/// A condition is evaluated for each code if there are so many rows a code.
const ROWS_PER_CODE: u64 = 2;

/// One operand of the filter's AND.
pub(super) struct Conjunct {
    pub expr: Expr,
    shape: Shape,
    /// The values of the codes that it was last evaluated for, and which passed. Neighbouring leaves often have the same.
    last: Option<(ArrayRef, BooleanArray)>,
}

enum Shape {
    /// The column's integer is in this range.
    Between(usize, RangeInclusive<i128>),
    /// The column is NULL, or is not.
    Null(usize, bool),
    /// It depends on this column alone, which it has as column 0.
    OfOne(usize, Expr),
    Other,
}

/// What a conjunct comes to in one block. The number is an output column.
pub(super) enum Test {
    Never,
    Between(usize, RangeInclusive<u64>),
    /// 1 for each code that passes.
    Listed(usize, Vec<u8>),
    Null(usize, bool),
}

impl Test {
    pub fn apply(&self, columns: &[Option<Column<'_>>], first: usize, mask: &mut [u8]) {
        let column = |id: &usize| columns[*id].expect("a test is of a stored column");
        match self {
            Test::Never => mask.fill(0),
            Test::Between(id, codes) => column(id).keep_between(codes.clone(), first, mask),
            Test::Listed(id, passes) => column(id).keep_listed(passes, first, mask),
            Test::Null(id, is_null) => column(id).keep_nulls(*is_null, first, mask),
        }
    }
}

pub(super) fn conjuncts(filter: Option<&Expr>, context: &EvalContext<'_>) -> Vec<Conjunct> {
    let mut exprs = Vec::new();
    filter.into_iter().for_each(|it| it.clone().into_conjuncts(&mut exprs));
    exprs.into_iter().map(|expr| Conjunct { shape: shape_of(&expr, context), expr, last: None }).collect()
}

/// Whether evaluating it more or less often changes nothing.
pub fn is_pure(expr: &Expr) -> bool {
    !expr.is_volatile()
        && !expr.any(&mut |it| matches!(it, Expr::Callee(_)) || it.has_effect())
        && !expr.has_correlated()
}

fn shape_of(expr: &Expr, context: &EvalContext<'_>) -> Shape {
    let (inner, is_negated) = if let Expr::Not(inner) = expr { (&**inner, true) } else { (expr, false) };
    if let Expr::IsNull(operand) = inner
        && let Expr::Column { id, .. } = **operand
    {
        return Shape::Null(id, !is_negated);
    }
    let mut ids = Vec::new();
    expr.each_column(&mut |id| ids.push(id));
    ids.dedup();
    let (&[id], true) = (&ids[..], is_pure(expr)) else { return Shape::Other };
    if let Some(range) = range_of(expr, context) {
        return Shape::Between(id, range);
    }
    // A subquery or a shared value numbers columns of its own.
    if expr.any(&mut |it| matches!(it, Expr::Subquery { .. }) || it.as_shared_value().is_some()) {
        return Shape::Other;
    }
    let mut alone = expr.clone();
    renumber(&mut alone);
    Shape::OfOne(id, alone)
}

fn renumber(expr: &mut Expr) {
    match expr {
        Expr::Column { id, .. } => *id = 0,
        _ => expr.children_mut(renumber),
    }
}

/// The integers that pass `column op constant`, where the type's order is that of its integers.
fn range_of(expr: &Expr, context: &EvalContext<'_>) -> Option<RangeInclusive<i128>> {
    let Expr::Call { function, args, .. } = expr else { return None };
    let Some(Operator::Compare(op)) = function.operator else { return None };
    let (op, ty, constant) = match &args[..] {
        [Expr::Column { ty, .. }, other] => (op, ty.layout(), other),
        [other, Expr::Column { ty, .. }] => (op.turned(), ty.layout(), other),
        _ => return None,
    };
    if constant.has_columns() || constant.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
        return None;
    }
    let value: i128 = match (ty, eval::constant(constant, context).ok()?) {
        (SqlType::Int2, Datum::Int2(value)) => value.into(),
        (SqlType::Int4, Datum::Int4(value)) | (SqlType::Date, Datum::Date(value)) => value.into(),
        (SqlType::Int8, Datum::Int8(value))
        | (SqlType::Time, Datum::Time(value))
        | (SqlType::Timestamp, Datum::Timestamp(value))
        | (SqlType::Timestamptz, Datum::Timestamptz(value)) => value.into(),
        // NaN and what does not fit 64 bits are left to the comparison itself.
        (SqlType::Decimal { .. }, Datum::Numeric(value)) => {
            i64::try_from(decimal_of(&value, ty).ok()?).ok()?.into()
        }
        _ => return None,
    };
    Some(match op {
        Comparison::Equal => value..=value,
        Comparison::Less => i128::MIN..=value - 1,
        Comparison::LessEqual => i128::MIN..=value,
        Comparison::Greater => value + 1..=i128::MAX,
        Comparison::GreaterEqual => value..=i128::MAX,
        Comparison::NotEqual => return None,
    })
}

impl Conjunct {
    /// The output column and the integers that pass, if it is such a comparison.
    pub fn range(&self) -> Option<(usize, RangeInclusive<i128>)> {
        if let Shape::Between(id, range) = &self.shape { Some((*id, range.clone())) } else { None }
    }

    /// Adds its tests for a block of which so many rows are read. `None`: it must be evaluated over the rows.
    pub fn add_tests(
        &mut self,
        (columns, types): (&[Option<Column<'_>>], &[SqlType]),
        row_count: usize,
        context: &EvalContext<'_>,
        tests: &mut Vec<Test>,
    ) -> Option<()> {
        match &self.shape {
            Shape::Other => return None,
            Shape::Null(id, is_null) => tests.push(columns[*id].map(|_| Test::Null(*id, *is_null))?),
            Shape::Between(id, range) => add_range(*id, &columns[*id]?, range.clone(), tests)?,
            Shape::OfOne(id, expr) => {
                let column = columns[*id]
                    .filter(|it| it.shares_codes() && it.code_max() < row_count as u64 / ROWS_PER_CODE)?;
                let passing = |array: ArrayRef| {
                    let count = array.len();
                    eval::filter_mask(expr, &[array], count, context).ok()
                };
                if column.validity().is_some() && passing(nulls_of(types[*id], 1).ok()?)?.true_count() > 0 {
                    return None;
                }
                let domain = decode::domain(&column, types[*id])?;
                if self.last.as_ref().is_none_or(|it| *it.0 != *domain) {
                    self.last = Some((domain.clone(), passing(domain)?));
                }
                let passes = &self.last.as_ref()?.1;
                let runs = Vec::from_iter(passes.values().set_slices().take(2));
                match runs[..] {
                    [] => tests.push(Test::Never),
                    [(start, end)] => add_codes(*id, &column, start as u64..=end as u64 - 1, tests),
                    _ => tests.extend([
                        Test::Listed(*id, passes.values().iter().map(u8::from).collect()),
                        Test::Null(*id, false),
                    ]),
                }
            }
        }
        Some(())
    }
}

/// Adds the tests that keep the rows whose integer is in the range. `None` if the column has no integers.
pub(super) fn add_range(
    id: usize,
    column: &Column<'_>,
    range: RangeInclusive<i128>,
    tests: &mut Vec<Test>,
) -> Option<()> {
    if column.has_strings() {
        return None;
    }
    match column.codes_between(range) {
        Some(codes) => add_codes(id, column, codes, tests),
        None => tests.push(Test::Never),
    }
    Some(())
}

fn add_codes(id: usize, column: &Column<'_>, codes: RangeInclusive<u64>, tests: &mut Vec<Test>) {
    if codes != (0..=column.code_max()) {
        tests.push(Test::Between(id, codes));
    }
    if column.validity().is_some() {
        tests.push(Test::Null(id, false));
    }
}
