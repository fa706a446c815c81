//! Partitions that cannot have a row which a query asks for are left out of its plan. Where that depends on parameters, it is asked once, when
//! the partition is about to be read.
//!
//! What is asked is a condition without columns that follows from the query's and from the partition's bound: `key < c` and `key >= low`
//! say `low < c`; a key whose value is known is of one partition only.

use super::simplify::simplify;
use crate::logical::PartitionedScan;
use crate::{Op, PlanNode, Pruning};
use orrery_expr::Expr;
use orrery_expr::functions::collations::{EQUALITY_KEY, SORT_KEY};
use orrery_expr::functions::compare::Comparison;
use orrery_types::SqlType;
use orrery_types::catalog::hypertable::time_of;
use orrery_types::catalog::{Bound, Edge};
use orrery_types::datum::Datum;

/// Values of a list that are looked at one by one.
const VALUE_COUNT_MAX: usize = 64;

/// What must be true if a partition has a row for which all of `predicates` are true; these are over the columns of the whole.
pub(super) fn may_have_rows(scan: &PartitionedScan, input: usize, predicates: &[Expr]) -> Expr {
    if predicates.is_empty() {
        return Expr::bool(true);
    }
    let mut all = Vec::new();
    for (level, id, bound) in &scan.inputs[input] {
        let partition = Partition { call: &scan.levels[*level].call, id: *id, bound };
        all.extend(partition.of_known_key(predicates));
        all.extend(predicates.iter().map(|predicate| partition.follows(predicate)));
    }
    let mut all = Expr::And(all);
    simplify(&mut all);
    all
}

/// Finds the call that the inputs' one-time filters share, so that it is evaluated once and not for each partition.
pub(super) fn pruning(inputs: &[PlanNode]) -> Option<Pruning> {
    let partition = inputs.iter().find_map(required_partition)?.0.clone();
    let ids = inputs
        .iter()
        .map(|it| required_partition(it).filter(|it| it.0.same(&partition)).map(|it| it.1.clone()))
        .collect();
    Some(Pruning { partition, ids })
}

/// A call and the id that it must give for the node to have rows.
fn required_partition(node: &PlanNode) -> Option<(&Expr, &Datum)> {
    match &node.op {
        Op::Project { input, .. } | Op::Limit { input, .. } | Op::Sort { input, .. } => {
            required_partition(input)
        }
        Op::Filter { predicate, .. }
        | Op::TableScan { filter: Some(predicate), .. }
        | Op::IndexScan { filter: Some(predicate), .. } => {
            super::conditions::conjuncts_of(predicate).iter().find_map(|it| {
                let Expr::IsNotDistinct(call, id) = it else { return None };
                let Expr::Literal { value: id @ Datum::Int4(_), .. } = &**id else { return None };
                is_constant(call).then_some((&**call, id))
            })
        }
        _ => None,
    }
}

struct Partition<'a> {
    call: &'a Expr,
    id: u32,
    bound: &'a Bound,
}

fn is_constant(expr: &Expr) -> bool {
    !expr.has_columns() && !expr.is_volatile() && !expr.any(&mut |it| matches!(it, Expr::Subquery { .. }))
}

impl Partition<'_> {
    fn key(&self) -> &[Expr] {
        match self.call {
            Expr::Call { args, .. } => &args[2..],
            _ => &[],
        }
    }

    /// Whether a key of these values is this partition's.
    fn is_own(&self, values: Vec<Expr>) -> Expr {
        let Expr::Call { function, args, ty, position } = self.call else { return Expr::bool(true) };
        // The call reads the bounds of all partitions, so asking it for each would take quadratic time.
        if let ([Expr::Literal { value, .. }], Bound::Range(low, high)) = (&values[..], self.bound) {
            let number = |edge: &Edge| if let Edge::Value(it) = edge { time_of(it) } else { None };
            let is_outside = |it| {
                number(&low[0]).is_some_and(|low| it < low) || number(&high[0]).is_some_and(|high| it >= high)
            };
            if time_of(value).is_some_and(is_outside) {
                return Expr::bool(false);
            }
        }
        let mut args = args[..2].to_vec();
        args.extend(values);
        let mut call = Expr::Call { function, args, ty: *ty, position: *position };
        simplify(&mut call);
        let id = Datum::Int4(self.id as i32);
        match call {
            Expr::Literal { value, .. } => Expr::bool(value == id),
            call => {
                Expr::IsNotDistinct(Box::new(call), Box::new(Expr::Literal { value: id, ty: SqlType::Int4 }))
            }
        }
    }

    /// Each part of the key has a known value.
    fn of_known_key(&self, predicates: &[Expr]) -> Option<Expr> {
        let known = |part: &Expr| predicates.iter().find_map(|it| value_of(part, it));
        let values: Vec<Expr> = self.key().iter().map(known).collect::<Option<_>>()?;
        Some(self.is_own(values))
    }

    /// What follows from one condition.
    fn follows(&self, predicate: &Expr) -> Expr {
        let all = |parts: &[Expr]| parts.iter().map(|it| self.follows(it)).collect();
        let mut found = match (predicate, self.key()) {
            (Expr::And(parts), _) => Expr::And(all(parts)),
            (Expr::Or(parts), key) => {
                // A branch may give the whole key by itself.
                let branch = |part: &Expr| {
                    let mut conjuncts = Vec::new();
                    part.clone().into_conjuncts(&mut conjuncts);
                    let own = if key.len() == 1 { self.of_known_key(&conjuncts) } else { None };
                    Expr::And(own.into_iter().chain([self.follows(part)]).collect())
                };
                Expr::Or(parts.iter().map(branch).collect())
            }
            (Expr::InList { input, list }, [key]) if input.same(key) => {
                let own =
                    |value: &Datum| self.is_own(vec![Expr::Literal { value: value.clone(), ty: key.ty() }]);
                Expr::Or(list.iter().map(own).collect())
            }
            (predicate, key) => match self.bound {
                Bound::List(values) if values.len() <= VALUE_COUNT_MAX => self.of_values(predicate, values),
                Bound::Range(low, high) if !key.is_empty() => {
                    in_range(predicate, &key[0], (&low[0], &high[0]), key.len() == 1)
                }
                _ => Expr::bool(true),
            },
        };
        simplify(&mut found);
        found
    }

    /// A condition on a key that has one of these values.
    fn of_values(&self, predicate: &Expr, values: &[Datum]) -> Expr {
        let [Expr::Column { id, ty }] = self.key() else { return Expr::bool(true) };
        // The partition holds all values that equal its bounds.
        let is_plain = !predicate.is_volatile()
            && !super::rules::tells_equals_apart(predicate)
            && !predicate.has_correlated()
            && !predicate.any(&mut |it| matches!(it, Expr::Subquery { .. }));
        if !is_plain || !predicate.has_columns() || !predicate.columns_all(|column| column == *id) {
            return Expr::bool(true);
        }
        let with = |value: &Datum| {
            let value = Expr::Literal { value: value.clone(), ty: *ty };
            let mut with = predicate.clone().replace_columns(&|_| Some(value.clone()));
            simplify(&mut with);
            with
        };
        let with: Vec<Expr> = values.iter().map(with).collect();
        // What raises for a value would raise for its rows, if there are any.
        let is_said = |it: &Expr| matches!(it, Expr::Literal { .. });
        if with.iter().all(is_said) { Expr::Or(with) } else { Expr::bool(true) }
    }
}

/// `part = value`, or `part IS NULL`: the value.
pub(super) fn value_of(part: &Expr, predicate: &Expr) -> Option<Expr> {
    // Equal texts have equal sort keys.
    if let Expr::Call { function, args, ty, position } = part
        && std::ptr::eq(*function, &SORT_KEY)
    {
        let args = [value_of(&args[0], predicate)?].into_iter().chain(args[1..].iter().cloned()).collect();
        return Some(Expr::Call { function, args, ty: *ty, position: *position });
    }
    match predicate {
        Expr::Call { function, args, .. } if function.is_equality() => match args.as_slice() {
            [a, b] if a.same(part) && is_constant(b) && b.ty() == part.ty() => Some(b.clone()),
            [a, b] if b.same(part) && is_constant(a) && a.ty() == part.ty() => Some(a.clone()),
            _ => None,
        },
        Expr::IsNotDistinct(a, b) if a.same(part) && is_constant(b) && b.ty() == part.ty() => {
            Some((**b).clone())
        }
        Expr::IsNull(input) if input.same(part) => Some(Expr::Literal { value: Datum::Null, ty: part.ty() }),
        // A column of truths is its own condition.
        part_itself if part_itself.same(part) => Some(Expr::bool(true)),
        Expr::Not(input) if input.same(part) => Some(Expr::bool(false)),
        _ => None,
    }
}

/// What a comparison of a range's first key says of the range's ends. `is_alone`: it is the whole key.
fn in_range(predicate: &Expr, key: &Expr, (low, high): (&Edge, &Edge), is_alone: bool) -> Expr {
    if matches!(predicate, Expr::IsNull(input) if input.same(key)) {
        return Expr::bool(false);
    }
    // The ends keep their spelling, which the keys of a nondeterministic collation lack.
    if matches!(key, Expr::Call { function, .. } if std::ptr::eq(*function, &EQUALITY_KEY)) {
        return Expr::bool(true);
    }
    let Expr::Call { function, args, ty, position } = predicate else { return Expr::bool(true) };
    let [left, right] = args.as_slice() else { return Expr::bool(true) };
    let is_left = is_key(left, key) && is_constant(right);
    if !(is_left || is_key(right, key) && is_constant(left)) {
        return Expr::bool(true);
    }
    let Some(comparison) = function.comparison() else { return Expr::bool(true) };
    let edge = match if is_left { comparison } else { comparison.turned() } {
        Comparison::Less | Comparison::LessEqual => low,
        Comparison::Greater | Comparison::GreaterEqual => high,
        Comparison::Equal | Comparison::NotEqual => return Expr::bool(true),
    };
    let Edge::Value(value) = edge else { return Expr::bool(true) };
    let value = Expr::Literal { value: value.clone(), ty: key.ty() };
    let put = |side: &Expr| match side {
        Expr::Cast { input, ty, explicit, position } if input.same(key) => {
            Expr::Cast { input: Box::new(value.clone()), ty: *ty, explicit: *explicit, position: *position }
        }
        side if side.same(key) => value.clone(),
        side => side.clone(),
    };
    let constant = if is_left { right } else { left };
    let args = vec![put(left), put(right)];
    let follows = Expr::Call { function, args, ty: *ty, position: *position };
    // The upper end is no value of the range: what is only known to reach it is not there.
    let is_reached = edge == high
        && is_alone
        && matches!(comparison, Comparison::GreaterEqual | Comparison::LessEqual)
        && constant.ty() == value.ty();
    if !is_reached {
        return follows;
    }
    let is_end = match constant {
        Expr::Literal { .. } => Expr::bool(constant.same(&value)),
        constant => Expr::IsNotDistinct(Box::new(constant.clone()), Box::new(value)),
    };
    Expr::And(vec![follows, Expr::Not(Box::new(is_end))])
}

/// The key, or a cast of it that keeps its order.
fn is_key(expr: &Expr, key: &Expr) -> bool {
    let is_number = |ty: SqlType| {
        matches!(
            ty.base(),
            SqlType::Int2
                | SqlType::Int4
                | SqlType::Int8
                | SqlType::Numeric
                | SqlType::Float4
                | SqlType::Float8
        )
    };
    match expr {
        Expr::Cast { input, ty, .. } => {
            let from = key.ty();
            let keeps_order =
                is_number(from) && is_number(*ty) || (from, *ty) == (SqlType::Date, SqlType::Timestamp);
            keeps_order && input.same(key)
        }
        expr => expr.same(key),
    }
}
