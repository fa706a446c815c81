//! What the logged statements join and update. The log keeps texts, so the most frequent are planned again, and their join keys traced to
//! the tables' columns.

use super::ColumnId;
use crate::state::limits::governor_for_trial;
use crate::state::plan_cache::parse_one;
use crate::state::statement_log::plan_history::Example;
use crate::state::statement_log::{LoggedStatement, StatementLog};
use crate::tuning::advisor::MEMORY_MICROS;
use orrery_base::{Cx, Result};
use orrery_expr::Expr;
use orrery_expr::functions::Operator;
use orrery_plan::nodes::inputs;
use orrery_plan::optimize::Guide;
use orrery_plan::{Op, PlanNode};
use orrery_sql::bind::{self, Bound};
use orrery_types::catalog::{Catalog, Table};
use std::collections::{BTreeMap, BTreeSet};

const STATEMENT_COUNT_MAX: usize = 128;

#[derive(Default)]
pub(super) struct Workload {
    /// For each column, those that it is joined to.
    joins: BTreeMap<ColumnId, BTreeMap<ColumnId, Vec<Join>>>,
    /// Calls that set a column.
    updates: BTreeMap<ColumnId, u64>,
}

/// One statement's join to a table.
pub(super) struct Join {
    pub(super) statement: u64,
    pub(super) calls: u64,
    /// The columns that it needs of that table, beside the join key.
    pub(super) read: Vec<usize>,
}

impl Workload {
    /// Errors: 57014.
    pub(super) async fn read(log: &StatementLog, cx: &Cx, catalog: &Catalog) -> Result<Workload> {
        let (mut workload, mut all) = (Workload::default(), log.list());
        all.retain(|it| it.record().counters.last_seen.saturating_add(MEMORY_MICROS) >= cx.now());
        all.iter().for_each(|it| workload.add_updates(catalog, it));
        all.retain(|it| it.record().history.generic.is_some());
        all.sort_by_cached_key(|it| std::cmp::Reverse(it.record().counters.calls));
        for logged in all.iter().take(STATEMENT_COUNT_MAX) {
            cx.yield_now().await;
            cx.check_cancel()?;
            let Some(trace) = Trace::of(catalog, logged) else { continue };
            let calls = logged.record().counters.calls;
            for (from, to) in trace.pairs {
                let read =
                    trace.read.iter().filter(|it| it.0 == to.0 && it.1 != to.1).map(|it| it.1).collect();
                workload.joins.entry(from).or_default().entry(to).or_default().push(Join {
                    statement: logged.id,
                    calls,
                    read,
                });
            }
        }
        Ok(workload)
    }

    pub(super) fn is_joined(&self, column: ColumnId) -> bool {
        self.joins.contains_key(&column)
    }

    /// The columns that one is joined to, each with the calls that did so.
    pub(super) fn partners(&self, column: ColumnId) -> impl Iterator<Item = (ColumnId, u64)> {
        self.joins
            .get(&column)
            .into_iter()
            .flatten()
            .map(|(to, joins)| (*to, joins.iter().map(|it| it.calls).sum()))
    }

    pub(super) fn joins(&self, from: ColumnId, to: ColumnId) -> &[Join] {
        self.joins.get(&from).and_then(|it| it.get(&to)).map_or(&[], Vec::as_slice)
    }

    pub(super) fn update_count(&self, column: ColumnId) -> u64 {
        self.updates.get(&column).copied().unwrap_or(0)
    }

    fn add_updates(&mut self, catalog: &Catalog, logged: &LoggedStatement) {
        let record = logged.record();
        let Some(writes) = &record.history.writes else { return };
        let Some(table) = catalog.table_by_id(writes.table) else { return };
        for column in writes.columns.iter().flatten().filter_map(|it| root_column(catalog, table, *it)) {
            *self.updates.entry(column).or_default() += record.counters.calls;
        }
    }
}

/// For each output of an operator, the table's column that it is.
type Origins = Vec<Option<ColumnId>>;

/// The joins of one plan, in both directions, and the columns that it reads.
#[derive(Default)]
struct Trace {
    pairs: BTreeSet<(ColumnId, ColumnId)>,
    read: BTreeSet<ColumnId>,
}

impl Trace {
    /// `None` if the statement can no longer be planned.
    fn of(catalog: &Catalog, logged: &LoggedStatement) -> Option<Trace> {
        let history = logged.record().history.clone();
        let (param_types, from, settings) = Default::default();
        let generic = Example { text: history.generic?.into(), param_types, declared: None, from, settings };
        let Example { text, param_types, from, settings, .. } = history.examples.back().unwrap_or(&generic);
        let (parsed, seen) = (parse_one(text).ok()?, from.see(catalog.clone()));
        let bound = bind::bind_with_uses(
            &parsed,
            &seen,
            param_types,
            *settings,
            &Guide::default(),
            &governor_for_trial(),
        );
        let Ok((Bound::Dml(statement), ..)) = bound else { return None };
        let mut trace = Trace::default();
        for tree in statement.source().trees() {
            trace.walk(catalog, tree);
        }
        Some(trace)
    }

    fn walk(&mut self, catalog: &Catalog, node: &PlanNode) -> Origins {
        let below: Vec<Origins> = inputs(node).into_iter().map(|it| self.walk(catalog, it)).collect();
        let traced = |exprs: &[Expr], input: usize| {
            exprs.iter().map(|it| origin(it, &below[input])).collect::<Origins>()
        };
        let mut origins = match &node.op {
            Op::Fetch { columns, .. } => {
                let mut origins = below.concat();
                for column in columns {
                    origins[column.place] = self.add_read(catalog, &column.table, &[column.ordinal])[0];
                }
                origins
            }
            Op::TableScan { table, columns, .. } => self.add_read(catalog, table, columns),
            Op::IndexScan { table, columns, index, .. } => {
                self.add_read(catalog, table, &[table.indexes[*index].columns[0].ordinal]);
                self.add_read(catalog, table, columns)
            }
            Op::EquiJoin { left_keys, right_keys, .. } => {
                self.add_pairs(traced(left_keys, 0), traced(right_keys, 1));
                below.concat()
            }
            Op::IndexJoin { table, index, keys, columns, .. } => {
                let mut key = match index {
                    Some(index) => table.indexes[*index].columns.iter().map(|it| it.ordinal).collect(),
                    None => table.primary_key.clone(),
                };
                key.truncate(keys.len());
                let key = self.add_read(catalog, table, &key);
                self.add_pairs(traced(keys, 0), key);
                [below.concat(), self.add_read(catalog, table, columns)].concat()
            }
            Op::Project { exprs, .. } | Op::Aggregate { groups: exprs, .. } => traced(exprs, 0),
            Op::With { .. } => Vec::new(),
            Op::Append { .. } | Op::Recursive { .. } if below.iter().any(|it| *it != below[0]) => Vec::new(),
            _ => below.concat(),
        };
        origins.resize(node.fields.len(), None);
        origins
    }

    fn add_read(&mut self, catalog: &Catalog, table: &Table, ordinals: &[usize]) -> Origins {
        let origins: Origins = ordinals.iter().map(|it| root_column(catalog, table, *it)).collect();
        self.read.extend(origins.iter().flatten());
        origins
    }

    fn add_pairs(&mut self, left: Origins, right: Origins) {
        let pairs = left.into_iter().zip(right).filter_map(|(a, b)| a.zip(b)).filter(|(a, b)| a != b);
        self.pairs.extend(pairs.flat_map(|(a, b)| [(a, b), (b, a)]));
    }
}

fn origin(expr: &Expr, input: &Origins) -> Option<ColumnId> {
    match expr {
        Expr::Column { id, .. } => *input.get(*id)?,
        Expr::Cast { input: inner, explicit: false, .. } => origin(inner, input),
        Expr::Call { function, args, .. } if function.operator == Some(Operator::Retype) => {
            origin(&args[0], input)
        }
        _ => None,
    }
}

/// A partition's column counts as its partitioned table's.
fn root_column(catalog: &Catalog, table: &Table, ordinal: usize) -> Option<ColumnId> {
    let root = catalog.partition_line(table).pop()?;
    Some((root.id.0, root.column(&table.columns.get(ordinal)?.name)?))
}
