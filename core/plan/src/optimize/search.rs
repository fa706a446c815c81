//! Ways into a table through an index that answers operators and has no order: GIN.

use super::Planner;
use super::access::Access;
use super::conditions::is_stable;
use super::cost::{Source, Step, switched};
use super::paths::{Path, PathOp};
use super::statistics::{Tables, table_rows};
use crate::logical::ColumnId;
use crate::{Estimates, IndexSearch, KeyBounds};
use orrery_expr::Expr;
use orrery_expr::gin::{OperatorClass, keeps_terms};
use orrery_types::catalog::{Index, Table};
use std::sync::Arc;

/// Rows are fetched in key order, which costs less than in any other.
const SCATTERED: f64 = 0.3;

impl Planner {
    /// Reads the index in this place, if it answers a predicate. `other` is another way to the same rows.
    pub(super) fn search_path(
        &self,
        (table, index): (&Arc<Table>, usize),
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        tables: &Tables<'_>,
        other: &Path,
    ) -> Option<Path> {
        let (mut searches, mut answered, mut filter) = (Vec::new(), Vec::new(), Vec::new());
        for predicate in predicates {
            match self.search(table, &table.indexes[index], columns, predicate) {
                Some(search) => {
                    searches.push(search);
                    answered.push(predicate.clone());
                }
                None => filter.push(self.hidden.restored(predicate)),
            }
        }
        let (PathOp::Access(access), false) = (&other.op, searches.is_empty()) else { return None };
        let visited = (table_rows(table) * self.selectivity(&answered, tables)).max(1.0);
        // Without the cost of column leaves: a scan of those is not charged what these predicates cost either.
        let source = Source::References { scattered: SCATTERED, in_columns: false };
        let work = self.costs.of(Step::Scan {
            source,
            visited,
            descents: 2.0 * searches.len() as f64,
            predicates: predicates.len(),
        });
        let access = Access {
            table: table.clone(),
            columns: columns.to_vec(),
            index: Some(index),
            bounds: KeyBounds { searches, ..KeyBounds::default() },
            filter,
            reverse: false,
            covering: false,
            estimates: Estimates { visited, output: access.estimates.output.clone(), entries: None },
        };
        let penalty = switched(self.methods.index_scan);
        let (startup, total, op) =
            (work.startup + penalty, work.total + penalty, PathOp::Access(Box::new(access)));
        Some(Path {
            op,
            rows: other.rows,
            width: other.width,
            startup,
            total,
            order: Vec::new(),
            constant: Vec::new(),
        })
    }

    fn search(
        &self,
        table: &Table,
        index: &Index,
        columns: &[(usize, ColumnId)],
        predicate: &Expr,
    ) -> Option<IndexSearch> {
        let Expr::Call { function, args, .. } = predicate else { return None };
        let (input, operator, value) = match args.as_slice() {
            [a, b] if is_stable(b) => (a, function.name, b),
            [a, b] if is_stable(a) => (b, commuted(function.name)?, a),
            _ => return None,
        };
        let input = match input {
            Expr::Cast { input, ty, .. } if keeps_terms(input.ty(), *ty) => input,
            _ => input,
        };
        let id = self.hidden.column_of(input)?;
        let place = (0..index.key_column_count()).find(|&place| {
            let is_key = |it: &(usize, ColumnId)| {
                it.0 == index.columns[place].ordinal && self.hidden.representative(it.1) == id
            };
            columns.iter().any(is_key)
                && OperatorClass::of(table, index, place).is_ok_and(|it| it.supports(operator, value.ty()))
        })?;
        let by_ordinal =
            |id| Some(Expr::Column { id: columns.iter().find(|it| it.1 == id)?.0, ty: self.columns[id].ty });
        let recheck = self.hidden.restored(predicate).replace_columns(&by_ordinal);
        Some(IndexSearch { place, operator, value: value.clone(), recheck })
    }
}

/// The operator that gives the same with its operands swapped.
fn commuted(operator: &'static str) -> Option<&'static str> {
    const PAIRS: [(&str, &str); 10] = [
        ("=", "="),
        ("&&", "&&"),
        ("@@", "@@"),
        ("%", "%"),
        ("@>", "<@"),
        ("<", ">"),
        ("<=", ">="),
        ("<%", "%>"),
        ("<<%", "%>>"),
        ("@@@", "@@@"),
    ];
    PAIRS.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).find(|it| it.0 == operator).map(|it| it.1)
}
