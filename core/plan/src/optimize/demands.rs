//! What a query asks of each large table that it reads ([`Demand`]): what an index advisor makes its candidates of. Whether one would be
//! used, only planning with it says.

use super::conditions::{conjuncts_of, equals_any};
use super::guide::is_large;
use super::statistics::{Known, Tables};
use super::{ColumnSet, Planner};
use crate::logical::{ColumnId, Logical};
use crate::{Demand, ROW_KEY, Search};
use orrery_expr::Expr;
use orrery_expr::functions::Operator;
use orrery_expr::functions::compare::Comparison;
use orrery_types::catalog::Table;
use std::sync::Arc;

/// A kind of row is rare up to this share.
const RARE_SHARE_MAX: f64 = 0.1;
/// A column of more values than this does not tell kinds of rows apart.
const KIND_COUNT_MAX: f64 = 20.0;

/// So many arms of disjunctions give candidates.
const ARM_COUNT_MAX: usize = 4;

/// What stands above a scan.
#[derive(Clone, Default)]
struct Above {
    joined: Vec<ColumnId>,
    order: Vec<(ColumnId, bool)>,
    nearest: Option<(ColumnId, &'static str)>,
}

/// A scan with what is asked of it.
struct Asked<'a> {
    scan: &'a Logical,
    table: &'a Arc<Table>,
    columns: &'a [(usize, ColumnId)],
    predicates: &'a [Expr],
}

impl Planner {
    /// Those of a tree whose conditions were moved down. `used`: the columns that are read above the scans.
    pub(super) fn demands(&self, root: &Logical, used: &ColumnSet) -> Vec<Demand> {
        let mut all = Vec::new();
        self.add_demands(root, Above::default(), used, &mut all);
        all
    }

    fn add_demands(&self, node: &Logical, mut above: Above, used: &ColumnSet, all: &mut Vec<Demand>) {
        let (scan, predicates) = match node {
            Logical::Filter { input, predicates } => (&**input, &predicates[..]),
            other => (other, &[][..]),
        };
        if let Logical::Scan { table, columns } = scan {
            let asked = Asked { scan, table, columns, predicates };
            if is_large(table) {
                all.push(self.demand(&asked, &above, used));
                // Each arm of a disjunction may use an index of its own.
                let arms = predicates
                    .iter()
                    .filter_map(|it| if let Expr::Or(arms) = it { Some(arms) } else { None });
                for arm in arms.flatten().take(ARM_COUNT_MAX) {
                    all.push(self.demand(
                        &Asked { predicates: conjuncts_of(arm), ..asked },
                        &Above::default(),
                        used,
                    ));
                }
            }
            return;
        }
        match node {
            Logical::Join { on, .. } => {
                let sides = on.iter().filter_map(|it| match it {
                    Expr::Call { function, args, .. } if function.is_equality() => Some(args),
                    _ => None,
                });
                above.joined.extend(sides.flatten().filter_map(column_of));
            }
            Logical::Sort { input, keys } => {
                above.nearest = super::nearest::distance_order(input, keys)
                    .and_then(|it| Some((column_of(&it.key)?, it.operator)));
                above.order = keys.iter().map(|it| (it.column, it.descending)).collect()
            }
            Logical::Aggregate { groups, .. } => {
                above.order = groups.iter().filter_map(|it| Some((column_of(&it.1)?, false))).collect();
            }
            _ => {}
        }
        node.inputs().into_iter().for_each(|input| self.add_demands(input, above.clone(), used, all));
    }

    fn demand(&self, asked: &Asked<'_>, above: &Above, used: &ColumnSet) -> Demand {
        let Asked { scan, table, columns, predicates } = *asked;
        let ordinal = |id: ColumnId| columns.iter().find(|it| it.1 == id && it.0 != ROW_KEY).map(|it| it.0);
        let by_ordinal = |expr: &Expr| {
            let column = |id| ordinal(id).map(|at| Expr::Column { id: at, ty: table.columns[at].ty });
            expr.columns_all(|id| ordinal(id).is_some()).then(|| expr.clone().replace_columns(&column))
        };
        let tables = Tables::of(scan, self);
        let share_of = |it: &Expr| self.selectivity(std::slice::from_ref(it), &tables);
        let mut ranked: Vec<(Expr, f64)> =
            predicates.iter().filter_map(|it| Some((by_ordinal(it)?, share_of(it)))).collect();
        ranked.sort_by(|a, b| a.1.total_cmp(&b.1));
        let (mut equal, mut ranges): (Vec<Expr>, Vec<Expr>) = Default::default();
        for (key, is_equal) in ranked.iter().filter_map(|it| key_of(&it.0)) {
            if !equal.iter().chain(&ranges).any(|it| it.same(key)) {
                if is_equal { equal.push(key.clone()) } else { ranges.push(key.clone()) }
            }
        }
        let search = |(predicate, _): &(Expr, f64)| {
            let (key, operator, value) = super::search::searched(predicate)?;
            let is_compared =
                matches!(predicate, Expr::Call { function, .. } if function.comparison().is_some());
            (!is_compared && key.has_columns() && is_of_the_row(key)).then(|| Search {
                key: key.clone(),
                operator,
                value_type: value.ty(),
            })
        };
        let searches = ranked.iter().filter_map(search).collect();
        let mut joined: Vec<usize> = above.joined.iter().filter_map(|id| ordinal(*id)).collect();
        joined.sort_unstable();
        joined.dedup();
        let is_read =
            |id: ColumnId| used.contains(id) || predicates.iter().any(|it| !it.columns_all(|own| own != id));
        ranked.retain(|(predicate, share)| *share <= RARE_SHARE_MAX && picks_a_kind(predicate, table));
        Demand {
            table: table.clone(),
            equal,
            ranges,
            searches,
            joined,
            order: above.order.iter().map_while(|it| Some((ordinal(it.0)?, it.1))).collect(),
            rare: ranked,
            nearest: above.nearest.and_then(|it| Some((ordinal(it.0)?, it.1))),
            read: columns.iter().filter(|it| it.0 != ROW_KEY && is_read(it.1)).map(|it| it.0).collect(),
        }
    }
}

fn column_of(expr: &Expr) -> Option<ColumnId> {
    match expr {
        Expr::Column { id, .. } => Some(*id),
        _ => None,
    }
}

/// What a predicate holds against values that are the same for all rows, and whether by equality.
fn key_of(predicate: &Expr) -> Option<(&Expr, bool)> {
    let (key, is_equal) = match predicate {
        Expr::Column { .. } => (predicate, true),
        Expr::Not(inner) if column_of(inner).is_some() => (&**inner, true),
        Expr::InList { input, .. } => (&**input, false),
        Expr::IsNull(input) => (&**input, true),
        _ if let Some((input, _)) = equals_any(predicate) => (input, false),
        Expr::Call { function, args, .. } => {
            let comparison = function.comparison().filter(|it| *it != Comparison::NotEqual);
            let key = match args.as_slice() {
                [key, value] | [value, key] if comparison.is_some() && !value.has_columns() => key,
                [key, Expr::Literal { .. }] if function.operator == Some(Operator::Like) => key,
                _ => return None,
            };
            (key, comparison == Some(Comparison::Equal))
        }
        _ => return None,
    };
    let key = match key {
        Expr::Cast { input, explicit: false, .. } => input,
        key => key,
    };
    (key.has_columns() && is_of_the_row(key)).then_some((key, is_equal))
}

/// Whether it is about NULLs, or about one column of few values.
fn picks_a_kind(predicate: &Expr, table: &Table) -> bool {
    let is_about_nulls = match predicate {
        Expr::Not(inner) => matches!(**inner, Expr::IsNull(_)),
        other => matches!(other, Expr::IsNull(_)),
    };
    let has_kinds = predicate.columns_all(|ordinal| Known::of(table, ordinal).distinct() <= KIND_COUNT_MAX);
    predicate.has_columns() && is_of_the_row(predicate) && (is_about_nulls || has_kinds)
}

fn is_of_the_row(expr: &Expr) -> bool {
    !expr.is_volatile() && !expr.any(&mut |it| matches!(it, Expr::Param { .. } | Expr::Subquery { .. }))
}
