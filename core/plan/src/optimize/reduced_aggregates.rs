//! Computes once for each group what an aggregate would compute for each row: a group key that follows from other keys, and the constant
//! in `sum(x + 1)`.

use super::{ColumnSet, Planner, rules};
use crate::logical::{ColumnId, ColumnInfo, Logical};
use orrery_expr::functions::{self, Operator};
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// With fewer sums of one column, the count that they would need costs more than their additions.
const SHIFTED_SUM_COUNT_MIN: usize = 2;

/// `sum(term + offset)`, where the addition cannot overflow.
struct ShiftedSum<'a> {
    call: &'a AggregateCall,
    term: &'a Expr,
    offset: i32,
}

impl Planner {
    /// `used` has the columns that the query reads.
    pub(super) fn reduce_aggregates(&mut self, node: &mut Logical, used: &ColumnSet) {
        node.inputs_mut().into_iter().for_each(|input| self.reduce_aggregates(input, used));
        let Logical::Aggregate { groups, aggregates, .. } = node else { return };
        let mut exprs = take_dependent_keys(groups, used);
        exprs.extend(self.take_shifted_sums(aggregates));
        if !exprs.is_empty() {
            let input = Box::new(std::mem::replace(node, Logical::one_row()));
            *node = Logical::Extend { input, exprs };
        }
    }

    /// Replaces the sums that differ only in an offset by one sum and one count, and returns how their results follow from those.
    fn take_shifted_sums(
        &mut self,
        aggregates: &mut Vec<(ColumnId, AggregateCall)>,
    ) -> Vec<(ColumnId, Expr)> {
        let mut results = Vec::new();
        // The sums that are put at the end have no offset, so each term is looked at once.
        let mut place = 0;
        while let Some((_, call)) = aggregates.get(place) {
            let Some(ShiftedSum { call, term, .. }) = ShiftedSum::of(call) else {
                place += 1;
                continue;
            };
            let offsets = Vec::from_iter(aggregates.iter().filter_map(|(id, other)| {
                ShiftedSum::of(other).filter(|other| other.term.same(term)).map(|other| (*id, other.offset))
            }));
            let calls = sum_and_count(call, term).filter(|_| offsets.len() >= SHIFTED_SUM_COUNT_MIN);
            let (sum, count) = (self.columns.len(), self.columns.len() + 1);
            let shifted = |(id, offset): &(ColumnId, i32)| Some((*id, shifted_sum(sum, count, *offset)?));
            let Some((calls, shifted)) = calls.zip(offsets.iter().map(shifted).collect::<Option<Vec<_>>>())
            else {
                place += 1;
                continue;
            };
            self.columns.extend([SqlType::Int8; 2].map(ColumnInfo::computed));
            aggregates.retain(|(id, _)| offsets.iter().all(|(taken, _)| taken != id));
            aggregates.extend([sum, count].into_iter().zip(calls));
            results.extend(shifted);
        }
        results
    }
}

/// Removes the keys that are functions of the keys which are plain columns, and returns them as expressions over those.
fn take_dependent_keys(groups: &mut Vec<(ColumnId, Expr)>, used: &ColumnSet) -> Vec<(ColumnId, Expr)> {
    let plain_keys = Vec::from_iter(groups.iter().filter_map(|(group, key)| match key {
        Expr::Column { id, ty } => Some((*id, Expr::Column { id: *group, ty: *ty })),
        _ => None,
    }));
    let key_of = |read: ColumnId| plain_keys.iter().find(|(id, _)| *id == read).map(|(_, key)| key.clone());
    let is_dependent = |(group, key): &mut (ColumnId, Expr)| {
        // An expression that nothing reads would be dropped, and its errors with it.
        used.contains(*group)
            && !matches!(key, Expr::Column { .. })
            && key.has_columns()
            && key.columns_all(|id| key_of(id).is_some())
            && !key.is_volatile()
            && !key.any(&mut |part| matches!(part, Expr::Callee(_) | Expr::Subquery { .. }))
            && !rules::tells_equals_apart(key)
    };
    groups.extract_if(.., is_dependent).map(|(id, key)| (id, key.replace_columns(&key_of))).collect()
}

impl ShiftedSum<'_> {
    fn of(call: &AggregateCall) -> Option<ShiftedSum<'_>> {
        let is_plain_sum = call.function.name == "sum"
            && call.function.args == [SqlType::Int4]
            && !call.distinct
            && call.filter.is_none()
            && call.order_by.is_empty()
            && call.stage == Stage::Whole;
        let [Expr::Call { function, args, .. }] = &call.args[..] else { return None };
        let [term, Expr::Literal { value: Datum::Int4(constant), .. }] = &args[..] else { return None };
        let offset = match function.operator? {
            Operator::Add => *constant,
            Operator::Subtract => constant.checked_neg()?,
            _ => return None,
        };
        // Only a `smallint` leaves room in an `integer` whatever its value.
        let is_small = matches!(term, Expr::Cast { input, ty: SqlType::Int4, .. } if matches!(**input, Expr::Column { ty: SqlType::Int2, .. }));
        let fits = [i16::MIN, i16::MAX].iter().all(|limit| offset.checked_add((*limit).into()).is_some());
        (is_plain_sum && is_small && fits).then_some(ShiftedSum { call, term, offset })
    }
}

/// The sum and the count of a term, in the place of the sum `call`.
fn sum_and_count(call: &AggregateCall, term: &Expr) -> Option<[AggregateCall; 2]> {
    let function = functions::aggregates("count").iter().find(|count| count.args.len() == 1)?;
    let sum = AggregateCall { args: vec![term.clone()], ..call.clone() };
    let count = AggregateCall { function, ..sum.clone() };
    Some([sum, count])
}

/// `sum + count * offset`, which is NULL where there was no row, as the sum is.
fn shifted_sum(sum: ColumnId, count: ColumnId, offset: i32) -> Option<Expr> {
    let ty = SqlType::Int8;
    let operation = |name: &str, args: Vec<Expr>| {
        let function = functions::scalars(name).iter().find(|function| function.args == [ty; 2])?;
        Some(Expr::Call { function, args, ty, position: 0 })
    };
    let offset = Expr::Literal { value: Datum::Int8(offset.into()), ty };
    let offsets = operation("*", vec![Expr::Column { id: count, ty }, offset])?;
    operation("+", vec![Expr::Column { id: sum, ty }, offsets])
}
