//! Custom plans: the planner peeks at the values of parameters, and the plan records in guards what it concluded from them. A guard sorts
//! values into a few classes, so one custom plan serves all values of its classes. A generic plan lists the guards that a custom one would have.
//!
//! Invariant PAR1: a plan is correct for all values that pass its strict guards. The other guards only protect estimates.

use std::cell::RefCell;
use std::sync::Arc;

use orrery_base::Governor;
use orrery_base::time::Micros;
use orrery_expr::functions::records::READ;
use orrery_expr::functions::{EvalContext, Volatility};
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::civil::Zone;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;

use super::conditions;
use super::guarded_estimates::Estimate;
use super::unnest::raises;
use super::{is_large, partial};
use crate::logical::Logical;
use crate::{Plan, SeriesCall};

/// Guards are checked at each execution, so there are at most this many of each sort.
const GUARD_COUNT_MAX: usize = 16;
/// The limits on computing one value while planning.
const PEEK_WORK_MAX: u64 = 1 << 20;
const PEEK_BYTES_MAX: usize = 4 << 20;
/// Estimates below this are in one class.
const FEW_ROWS: u64 = 64;
/// Arrays shorter than this have a class of their own, because each element may cost a lookup in every partition.
const FEW_ELEMENTS: u64 = 4;

/// One conclusion that a plan draws from the values of parameters.
#[derive(Clone, Debug)]
pub struct ParameterGuard {
    test: Test,
    /// `None`: the values were unknown, or the test fails on them.
    class: Option<u8>,
    clock: Clock,
}

/// The time at which estimates are made. Strict guards must not depend on it, and take the default.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    /// The value of `now()`; 0 if it is unknown.
    pub(super) now: Micros,
    pub(super) zone: Zone,
}

#[derive(Clone, Debug)]
enum Test {
    /// A condition without columns is false, true or NULL.
    Truth(Expr),
    /// A predicate implies the condition of a partial index.
    Implies(Expr, Expr),
    /// LIMIT plus OFFSET is at most 4 to the power of the class.
    RowCount(Vec<Expr>),
    /// The rows that pass a condition are fewer than 4 to the power of the class plus one.
    Selectivity(Estimate),
    /// The class of the length of the longest of these arrays.
    Length(Vec<Expr>),
}

/// What the planner knows of the parameters.
#[derive(Default)]
pub(super) struct Parameters {
    /// How many of them may be peeked at. Higher numbers stand for columns of outer rows.
    pub(super) count: usize,
    /// Empty for a generic plan.
    pub(super) values: Arc<[Datum]>,
    pub(super) clock: Clock,
    pub(super) guards: RefCell<Vec<ParameterGuard>>,
}

impl Plan {
    /// How many selectivity classes lie between these values and those that it was planned for, if that is at most `limit`. `None` also if it
    /// would be wrong for them (PAR1).
    pub fn distance_to(&self, values: &[Datum], limit: u32) -> Option<u32> {
        self.guards.iter().try_fold(0, |sum, guard| {
            let class = guard.test.class(values, guard.clock);
            let distance = match class.zip(guard.class) {
                _ if class == guard.class => 0,
                _ if guard.test.is_strict() => return None,
                both => both.map_or(u8::MAX, |(a, b)| a.abs_diff(b)),
            };
            Some(sum + u32::from(distance)).filter(|sum| *sum <= limit)
        })
    }
}

impl Parameters {
    /// The value of an expression without columns, for an estimate.
    pub(super) fn peek(&self, expr: &Expr) -> Option<Datum> {
        peek(expr, &self.values, self.clock)
    }

    /// The length of an array that parameters give, for an estimate.
    pub(super) fn element_count(&self, array: &Expr) -> Option<usize> {
        self.decides(array).then(|| element_count(array, &self.values)).flatten()
    }

    /// An upper limit on LIMIT plus OFFSET.
    pub(super) fn row_count(&self, limit: Option<&Expr>, offset: Option<&Expr>) -> Option<i64> {
        let parts: Vec<Expr> = [limit?].into_iter().chain(offset).cloned().collect();
        if parts.iter().all(|it| is_exact(it, 0)) {
            return sum_of_counts(&parts, &[]);
        }
        parts.iter().all(|it| matches!(it, Expr::Literal { .. }) || self.decides(it)).then_some(())?;
        4_i64.checked_pow(self.guard(Test::RowCount(parts))?.into())
    }

    /// Whether a predicate with parameters implies the condition of a partial index.
    pub(super) fn implies(&self, given: &Expr, wanted: &Expr) -> bool {
        let is_shared = |id| !wanted.columns_all(|other| other != id);
        self.are_in(given)
            && given.columns_all(is_shared)
            && self.guard(Test::Implies(given.clone(), wanted.clone())) == Some(1)
    }

    /// Whether an expression of parameters has a literal's value.
    pub(super) fn equals(&self, value: &Expr, literal: &Expr) -> bool {
        self.decides(value)
            && conditions::comparison("=", value.clone(), literal.clone())
                .is_some_and(|it| self.guard(Test::Truth(it)) == Some(1))
    }

    /// Replaces conditions on parameters alone, as in `$1 IS NULL OR k = $1`, by their values.
    pub(super) fn fold_conditions(&self, node: &mut Logical) {
        if self.count == 0 {
            return;
        }
        if let Logical::Filter { predicates, .. } | Logical::Join { on: predicates, .. } = node {
            predicates.iter_mut().for_each(|it| self.fold(it));
        }
        node.inputs_mut().into_iter().for_each(|input| self.fold_conditions(input));
    }

    fn fold(&self, expr: &mut Expr) {
        match expr {
            Expr::And(_) | Expr::Or(_) | Expr::Not(_) | Expr::Case { .. } => {
                expr.children_mut(|child| self.fold(child))
            }
            _ if expr.ty() == SqlType::Bool && self.decides(expr) => {
                if let Some(class) = self.guard(Test::Truth(expr.clone())) {
                    *expr =
                        Expr::Literal { value: (class < 2).then_some(class == 1).into(), ty: SqlType::Bool };
                }
            }
            // `k = coalesce($1, k)`
            Expr::Call { function, args, .. } if function.comparison().is_some() => {
                for arg in args {
                    if let Expr::Coalesce { args, ty } = arg
                        && self.decides(&args[0])
                        && args[0].ty() == *ty
                        && self.guard(Test::Truth(Expr::IsNull(Box::new(args[0].clone())))) == Some(0)
                    {
                        *arg = args[0].clone();
                    }
                }
            }
            _ => {}
        }
    }

    /// Adds guards for the estimates of scans that depend much on a value.
    pub(super) fn guard_estimates(&self, node: &Logical) {
        if self.count == 0 {
            return;
        }
        for estimate in self.estimates(node) {
            self.guard(Test::Selectivity(estimate.sampled()));
        }
        // The length of an array decides whether its elements are looked up in a table, or the table is scanned.
        if reads_many_rows(node) {
            self.guard_lengths(node);
        }
    }

    fn guard_lengths(&self, node: &Logical) {
        node.inputs().into_iter().for_each(|input| self.guard_lengths(input));
        let Logical::Series { series, .. } = node else { return };
        let arrays = series.calls.iter().filter_map(SeriesCall::unnested);
        let arrays = Vec::from_iter(arrays.filter(|array| self.decides(array)).cloned());
        if !arrays.is_empty() {
            self.guard(Test::Length(arrays));
        }
    }

    /// The estimates below a node that are worth a guard. Those of the partitions under one Append become one.
    fn estimates(&self, node: &Logical) -> Vec<Estimate> {
        let below = node.inputs().into_iter().flat_map(|input| self.estimates(input));
        let mut all: Vec<Estimate> = Vec::new();
        for estimate in below.chain(self.estimates_of_scan(node)) {
            let is_append = matches!(node, Logical::Append { .. });
            if let Some(whole) = all.iter_mut().find(|known| is_append && known.is_sibling_of(&estimate)) {
                whole.merge(estimate);
            } else if all.len() < GUARD_COUNT_MAX {
                all.push(estimate);
            }
        }
        all
    }

    fn estimates_of_scan(&self, node: &Logical) -> Vec<Estimate> {
        let Logical::Filter { input, predicates } = node else { return Vec::new() };
        let Logical::Scan { table, columns } = &**input else { return Vec::new() };
        let is_pinned = |id| predicates.iter().any(|it| conditions::equal_value(it, id).is_some());
        if !reads_many_rows(input) || super::unique::has_key(table, columns, &is_pinned) {
            return Vec::new();
        }
        let predicates: Vec<&Expr> = predicates.iter().filter(|it| self.are_in(it)).collect();
        Estimate::of_scan(table, columns, &predicates)
    }

    fn are_in(&self, expr: &Expr) -> bool {
        expr.any(&mut |it| matches!(it, Expr::Param { index, .. } if *index < self.count))
    }

    /// Whether the parameters alone decide its value.
    fn decides(&self, expr: &Expr) -> bool {
        self.are_in(expr) && is_exact(expr, self.count)
    }

    /// Records a guard, and returns the class of the values.
    fn guard(&self, test: Test) -> Option<u8> {
        let mut guards = self.guards.borrow_mut();
        if let Some(known) = guards.iter().find(|it| it.test.same(&test)) {
            return known.class;
        }
        if guards.iter().filter(|it| it.test.is_strict() == test.is_strict()).count() >= GUARD_COUNT_MAX {
            return None;
        }
        let class = test.class(&self.values, self.clock).filter(|_| !self.values.is_empty());
        guards.push(ParameterGuard { test, class, clock: self.clock });
        class
    }
}

fn size_class(row_count: u64) -> u8 {
    (row_count.max(FEW_ROWS - 1).ilog2() / 2) as u8
}

fn reads_many_rows(node: &Logical) -> bool {
    match node {
        // Many small partitions add up.
        Logical::Scan { table, .. } => is_large(table) || !table.inheritance.parents.is_empty(),
        _ => node.inputs().into_iter().any(reads_many_rows),
    }
}

fn element_count(array: &Expr, values: &[Datum]) -> Option<usize> {
    match peek(array, values, Clock::default())? {
        Datum::Array(array) => Some(array.items.len()),
        _ => Some(0),
    }
}

impl Test {
    fn is_strict(&self) -> bool {
        !matches!(self, Test::Selectivity(_) | Test::Length(_))
    }

    fn same(&self, other: &Test) -> bool {
        match (self, other) {
            (Test::Truth(a), Test::Truth(b)) => a.same(b),
            (Test::Implies(a, b), Test::Implies(c, d)) => a.same(c) && b.same(d),
            (Test::RowCount(a), Test::RowCount(b)) | (Test::Length(a), Test::Length(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.same(b))
            }
            _ => false,
        }
    }

    fn class(&self, values: &[Datum], clock: Clock) -> Option<u8> {
        Some(match self {
            Test::Truth(condition) => match peek(condition, values, Clock::default())? {
                Datum::Bool(truth) => truth.into(),
                _ => 2,
            },
            Test::Implies(given, wanted) => {
                let mut given = given.clone();
                inline(&mut given, values);
                partial::implies(&given, wanted).into()
            }
            Test::RowCount(parts) => {
                (sum_of_counts(parts, values)? as u64).next_power_of_two().ilog2().div_ceil(2) as u8
            }
            Test::Length(arrays) => {
                let longest = arrays.iter().filter_map(|array| element_count(array, values)).max()? as u64;
                size_class(longest) - u8::from(longest < FEW_ELEMENTS)
            }
            Test::Selectivity(estimate) => size_class(estimate.rows(values, clock)? as u64),
        })
    }
}

/// Whether it depends on nothing but the first parameters: not on the time, nor on a setting.
fn is_exact(expr: &Expr, param_count: usize) -> bool {
    is_computable(expr, param_count, false) && (reads_label(expr) || !raises(expr))
}

/// Whether it turns a parameter into an enum's value, which no setting affects.
fn reads_label(expr: &Expr) -> bool {
    matches!(expr, Expr::Call { function, args, ty: SqlType::Enum(_), .. } if std::ptr::eq(*function, &READ) && matches!(args[0], Expr::Param { .. }))
}

pub(super) fn is_computable(expr: &Expr, param_count: usize, knows_time: bool) -> bool {
    !expr.any(&mut |it| match it {
        Expr::Column { .. } | Expr::Subquery { .. } => true,
        Expr::Param { index, .. } => *index >= param_count,
        _ if reads_label(it) => false,
        Expr::Call { function, .. } => match function.volatility {
            Volatility::Immutable => false,
            Volatility::Stable => !knows_time || function.needs_statement(),
            Volatility::Volatile => true,
        },
        _ => false,
    })
}

pub(super) fn peek(expr: &Expr, values: &[Datum], clock: Clock) -> Option<Datum> {
    match expr {
        Expr::Literal { value, .. } => Some(value.clone()),
        Expr::Param { index, .. } => values.get(*index).cloned(),
        Expr::IsNull(input) => peek(input, values, clock).map(|it| it.is_null().into()),
        _ if is_computable(expr, values.len(), clock.now > 0) => {
            let governor = Governor::bounded(PEEK_WORK_MAX, PEEK_BYTES_MAX);
            let format = FormatSettings { zone: clock.zone, ..FormatSettings::default() };
            let context = EvalContext::constant(clock.now, clock.now, format, &governor);
            eval::constant(expr, &EvalContext { params: values, ..context }).ok()
        }
        _ => None,
    }
}

fn inline(expr: &mut Expr, values: &[Datum]) {
    match is_exact(expr, values.len()).then(|| peek(expr, values, Clock::default())).flatten() {
        Some(value) => *expr = Expr::Literal { value, ty: expr.ty() },
        None => expr.children_mut(|child| inline(child, values)),
    }
}

fn sum_of_counts(parts: &[Expr], values: &[Datum]) -> Option<i64> {
    parts.iter().try_fold(0_i64, |sum, part| match peek(part, values, Clock::default())? {
        Datum::Int8(count @ 0..) => sum.checked_add(count),
        _ => None,
    })
}
