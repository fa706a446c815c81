//! The part of a filter that a reader of files can test against statistics and partition keys (FILE2).

use super::conditions::{compared, conjuncts_of, equals_any, ordered_column};
use crate::external::{Comparison, Condition, FileScan};
use crate::virtual_table::VirtualTable;
use crate::{Op, PlanNode};
use orrery_expr::Expr;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// A longer list would cost more to test against each row group than it is likely to save.
const LIST_LENGTH_MAX: usize = 1000;

/// If `node` scans files, tells it the conjuncts of the filter above that its reader can use.
pub(super) fn push_down(node: &mut PlanNode, predicate: &Expr) {
    let Op::SystemViewScan { source: VirtualTable::File(scan), columns } = &mut node.op else { return };
    let is_usable = |conjunct: &&Expr| {
        // Any value stands in: the real ones are known when the scan starts.
        let condition = file_condition(conjunct, &|_| Some(Datum::Null));
        condition.is_some_and(|it| prunes(&it, &|place| scan.table.prunes_by(columns[place])))
    };
    let mut usable: Vec<Expr> = conjuncts_of(predicate).iter().filter(is_usable).cloned().collect();
    let pushed = if usable.len() > 1 { Some(Expr::And(usable)) } else { usable.pop() };
    *scan = Arc::new(FileScan { pushed, ..FileScan::clone(scan) });
}

/// A condition that `predicate` implies. `value` computes an expression without columns, if it can.
pub fn file_condition(predicate: &Expr, value: &dyn Fn(&Expr) -> Option<Datum>) -> Option<Condition> {
    let column = |expr: &Expr| ordered_column(expr).filter(|it| it.1).map(|it| it.0);
    let value = &|expr: &Expr| {
        let must_run = expr.any(&mut |it| matches!(it, Expr::Subquery { .. } | Expr::Callee(_)));
        if must_run { None } else { value(expr) }
    };
    let one_of = |input: &Expr, list: &[Datum]| {
        let place = column(input).filter(|_| list.len() <= LIST_LENGTH_MAX)?;
        let equals = |item: &Datum| Condition::Compare(place, Comparison::Equal, item.clone());
        Some(Condition::Any(list.iter().map(equals).collect()))
    };
    match predicate {
        Expr::And(parts) => {
            let parts: Vec<_> = parts.iter().filter_map(|it| file_condition(it, value)).collect();
            (!parts.is_empty()).then_some(Condition::All(parts))
        }
        Expr::Or(arms) => {
            arms.iter().map(|it| file_condition(it, value)).collect::<Option<_>>().map(Condition::Any)
        }
        Expr::IsNull(input) => column(input).map(Condition::IsNull),
        Expr::Not(inner) if let Expr::IsNull(input) = &**inner => column(input).map(Condition::IsNotNull),
        Expr::InList { input, list } => one_of(input, list),
        _ if let Some((input, array)) = equals_any(predicate) => match value(array)? {
            Datum::Array(array) => one_of(input, &array.items),
            other => one_of(input, &[other]),
        },
        _ => {
            let it = compared(predicate).filter(|it| it.is_exact)?;
            Some(Condition::Compare(it.column, it.comparison, value(it.value)?))
        }
    }
}

fn prunes(condition: &Condition, by: &dyn Fn(usize) -> bool) -> bool {
    match condition {
        Condition::Compare(place, ..) | Condition::IsNull(place) | Condition::IsNotNull(place) => by(*place),
        Condition::All(parts) => parts.iter().any(|it| prunes(it, by)),
        Condition::Any(arms) => arms.iter().all(|it| prunes(it, by)),
    }
}
