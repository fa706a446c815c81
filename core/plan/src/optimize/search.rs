//! Ways into a table through an index that answers predicates and has no order: GIN, GiST, BRIN, or that of an exclusion constraint.

use super::Planner;
use super::access::{Access, correlation};
use super::conditions::is_stable;
use super::cost::{Cost, Leaves, Operands, Source, Step, switched};
use super::paths::{Path, PathOp};
use super::statistics::{Tables, table_pages, table_rows};
use crate::logical::ColumnId;
use crate::{Estimates, IndexSearch, KeyBounds, KeyMatch, SearchCondition};
use orrery_expr::Expr;
use orrery_expr::functions::collations::is_turkic;
use orrery_expr::gin::{OperatorClass, keeps_terms};
use orrery_types::SqlType;
use orrery_types::catalog::{Index, IndexKind, Table};
use std::sync::Arc;

/// Rows are fetched in key order, which costs less than in any other.
const SCATTERED: f64 = 0.3;
/// A scan of zones runs on one core, so it must save a good part of the table.
const ZONE_SCAN_FACTOR: f64 = 1.5;

/// A key of an index, whose column the scan has.
struct Key {
    place: usize,
    column: ColumnId,
    class: OperatorClass,
}

/// A condition on a key, and the predicates that it stands for.
struct Answer {
    place: usize,
    condition: SearchCondition,
    predicates: Vec<Expr>,
}

impl Planner {
    /// Reads the index in this place, if it answers a predicate. `other` is another way to the same rows.
    pub(super) fn search_path(
        &self,
        (table, place): (&Arc<Table>, usize),
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        tables: &Tables<'_>,
        other: &Path,
    ) -> Option<Path> {
        let PathOp::Access(access) = &other.op else { return None };
        let index = &table.indexes[place];
        let mut filter = predicates.to_vec();
        let mut answers = self.take_answers(table, index, columns, &mut filter);
        // An exclusion constraint has no entry for a row with a NULL or an empty range in any key.
        let is_searched = |place| answers.iter().any(|answer| answer.place == place);
        if answers.is_empty() || index.kind.is_exclusion() && !(0..index.key_column_count()).all(is_searched)
        {
            return None;
        }
        let (visited, work) = match index.kind {
            IndexKind::Brin => self.zone_scan_cost(table, index, &answers, predicates.len(), tables),
            _ => self.fetch_cost(table, index, &mut answers, predicates.len(), tables),
        };
        let calls = match index.kind {
            IndexKind::Brin => self.cost_of_calls(visited, predicates),
            _ => self.cost_of_calls(visited, &filter),
        };
        let searches = answers.into_iter().map(|answer| self.search(answer, columns)).collect();
        let access = Access {
            table: table.clone(),
            columns: columns.to_vec(),
            index: Some(place),
            bounds: KeyBounds { searches, ..KeyBounds::default() },
            filter: filter.iter().map(|predicate| self.hidden.restored(predicate)).collect(),
            reverse: false,
            covering: false,
            estimates: Estimates { visited, output: access.estimates.output.clone(), entries: None },
        };
        let penalty = switched(self.methods.index_scan);
        Some(Path {
            op: PathOp::Access(Box::new(access)),
            rows: other.rows,
            width: other.width,
            startup: work.startup + penalty,
            total: work.total + calls + penalty,
            order: Vec::new(),
            constant: Vec::new(),
        })
    }

    /// Takes the predicates that the index answers out of `filter`.
    fn take_answers(
        &self,
        table: &Table,
        index: &Index,
        columns: &[(usize, ColumnId)],
        filter: &mut Vec<Expr>,
    ) -> Vec<Answer> {
        let keys = Vec::from_iter((0..index.key_column_count()).filter_map(|place| {
            let &(_, column) =
                columns.iter().find(|(ordinal, _)| *ordinal == index.columns[place].ordinal)?;
            let class = OperatorClass::of(table, index, place).ok()?;
            Some(Key { place, column: self.hidden.representative(column), class })
        }));
        let mut answers = Vec::new();
        for predicate in std::mem::take(filter) {
            match self.operator_answer(index, &keys, &predicate) {
                Some(answer) => answers.push(answer),
                None => filter.push(predicate),
            }
        }
        for key in keys.iter().filter(|key| matches!(key.class, OperatorClass::Scalar(_))) {
            if !index.kind.is_exclusion() && answers.iter().all(|answer| answer.place != key.place) {
                answers.extend(self.take_bounds(index, key, filter));
            }
        }
        answers
    }

    fn operator_answer(&self, index: &Index, keys: &[Key], predicate: &Expr) -> Option<Answer> {
        let (input, operator, value) = searched(predicate)?;
        let column = self.hidden.column_of(input)?;
        let key =
            keys.iter().find(|key| key.column == column && supports(index, key, operator, value.ty()))?;
        let condition = SearchCondition::Operator { operator, value: value.clone() };
        Some(Answer { place: key.place, condition, predicates: vec![predicate.clone()] })
    }

    fn take_bounds(&self, index: &Index, key: &Key, filter: &mut Vec<Expr>) -> Option<Answer> {
        let matched = self.match_bounds(&[(key.column, false)], filter);
        // NULL has no term, but a zone knows whether it has one.
        let asks_for_null = matches!(matched.bounds.equal.first(), Some(KeyMatch::Null));
        if matched.bounds.is_unbounded() || asks_for_null && index.kind != IndexKind::Brin {
            return None;
        }
        let mut predicates = matched.implied;
        for (position, predicate) in std::mem::take(filter).into_iter().enumerate() {
            if matched.exact.contains(&position) || matched.lossy.contains(&position) {
                predicates.push(predicate);
            } else {
                filter.push(predicate);
            }
        }
        Some(Answer {
            place: key.place,
            condition: SearchCondition::Bounds(Box::new(matched.bounds)),
            predicates,
        })
    }

    fn search(&self, answer: Answer, columns: &[(usize, ColumnId)]) -> IndexSearch {
        let by_ordinal = |id: ColumnId| {
            let &(ordinal, _) = columns.iter().find(|(_, column)| *column == id)?;
            Some(Expr::Column { id: ordinal, ty: self.columns[id].ty })
        };
        let recheck = self.hidden.restored(&Expr::And(answer.predicates)).replace_columns(&by_ordinal);
        IndexSearch { place: answer.place, condition: answer.condition, recheck }
    }

    /// The rows that are fetched by their keys, and the cost. For GiST it puts the most selective answer first, which limits the others' scans.
    fn fetch_cost(
        &self,
        table: &Table,
        index: &Index,
        answers: &mut [Answer],
        predicates: usize,
        tables: &Tables<'_>,
    ) -> (f64, Cost) {
        let rows_of = |answered: &[Expr]| (table_rows(table) * self.selectivity(answered, tables)).max(1.0);
        let visited = rows_of(&Vec::from_iter(answers.iter().flat_map(|answer| &answer.predicates).cloned()));
        // Without the cost of column leaves: a scan of those is not charged all that these predicates cost either.
        let source =
            Source::References { scattered: SCATTERED, leaves: Leaves::Rows { pages: table_pages(table) } };
        let mut work = self.costs.of(Step::Scan {
            source,
            visited,
            descents: 2.0 * answers.len() as f64,
            compared: Operands::fixed(predicates),
        });
        if index.kind.is_gist_or_brin() && answers.len() > 1 {
            answers.sort_by_cached_key(|answer| rows_of(&answer.predicates) as u64);
            // Each key's entries are read before they are intersected.
            work.total += self
                .costs
                .of(Step::Emit { rows: rows_of(&answers[0].predicates) * answers.len() as f64 })
                .total;
        }
        (visited, work)
    }

    /// The rows in the zones that BRIN cannot rule out, and the cost.
    fn zone_scan_cost(
        &self,
        table: &Table,
        index: &Index,
        answers: &[Answer],
        predicates: usize,
        tables: &Tables<'_>,
    ) -> (f64, Cost) {
        let row_count = table_rows(table);
        let zone_count = (row_count / index.zone_row_count() as f64).max(1.0);
        // The less a key follows the table's order, the more zones span the wanted values.
        let share_of = |answer: &Answer| {
            let order = correlation(table, index.columns[answer.place].ordinal);
            self.selectivity(&answer.predicates, tables) + (1.0 - order * order) + 1.0 / zone_count
        };
        let share = answers.iter().map(share_of).fold(1.0, f64::min);
        let source = match table.live_rows.are_in_columns() {
            true => Source::Columns,
            false => Source::Rows { pages: (table_pages(table) * share).ceil() },
        };
        let visited = row_count * share;
        let scan = self.costs.of(Step::Scan {
            source,
            visited,
            descents: 3.0,
            compared: Operands::fixed(predicates),
        });
        let summaries = self.costs.of(Step::Evaluate { rows: zone_count, exprs: answers.len() }).total;
        (
            visited,
            Cost { startup: summaries + scan.startup, total: summaries + ZONE_SCAN_FACTOR * scan.total },
        )
    }
}

/// A predicate as `key operator value`, where the value is the same for all rows.
pub(super) fn searched(predicate: &Expr) -> Option<(&Expr, &'static str, &Expr)> {
    let Expr::Call { function, args, .. } = predicate else { return None };
    // Trigrams have `i` for `I`, so they would miss rows that a Turkish ILIKE matches.
    if is_turkic(function) {
        return None;
    }
    let (input, operator, value) = match args.as_slice() {
        [a, b] if is_stable(b) => (a, function.name, b),
        [a, b] if is_stable(a) => (b, commuted(function.name)?, a),
        _ => return None,
    };
    match input {
        Expr::Cast { input, ty, .. } if keeps_terms(input.ty(), *ty) => Some((input, operator, value)),
        _ => Some((input, operator, value)),
    }
}

/// Whether the index answers `key operator value`.
fn supports(index: &Index, key: &Key, operator: &str, value: SqlType) -> bool {
    let suits_method = match &index.kind {
        IndexKind::Brin => false,
        // It finds the rows that would conflict with the value.
        IndexKind::Exclusion { operators, .. } => match operators[key.place].as_str() {
            "=" => matches!(key.class, OperatorClass::Scalar(_)),
            "<>" => false,
            _ => matches!(operator, "&&" | "@>") || key.class == OperatorClass::Network,
        },
        _ => true,
    };
    suits_method && key.class.supports(operator, value)
}

/// The operator that gives the same with its operands swapped.
fn commuted(operator: &'static str) -> Option<&'static str> {
    const PAIRS: [(&str, &str); 17] = [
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
        ("<<", ">>"),
        ("<<=", ">>="),
        ("<<|", "|>>"),
        ("-|-", "-|-"),
        ("~=", "~="),
        ("~", "~"),
        ("@", "@"),
    ];
    PAIRS.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).find(|it| it.0 == operator).map(|it| it.1)
}
