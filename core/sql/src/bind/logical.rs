//! The binder's result for a statement that reads or changes rows, and the separate step that optimizes it.

use crate::bind::binder::Binder;
use crate::bind::system_columns::XminFlow;
use crate::bind::writes::changes::with_changes;
use crate::bind::writes::dml::{BoundChange, BoundInsert};
use crate::bind::writes::merge::BoundMerge;
use crate::bind::writes::rules::RuleActions;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_plan as plan;
use orrery_plan::logical::{self, Query};
use orrery_plan::optimize::{self, Guide, Methods};
use orrery_plan::recheck::{RecheckBuilder, RowRecheck};
use orrery_types::{LogicalType, SqlType};
use std::sync::Arc;

/// A statement with all names and types resolved, and no access path or join order chosen.
pub(super) struct LogicalPlan {
    action: Action,
    /// The foreign keys that a change of rows must maintain.
    relations: Option<Arc<plan::Relations>>,
    /// The columns, tables and subqueries that `action` refers to by number.
    statement: logical::Statement,
    pub(super) param_types: Vec<SqlType>,
    /// The parts of WITH that run once, as statements of their own.
    changes: Vec<LogicalChange>,
    reads_ctid: bool,
    reads_xmin: bool,
    /// It is a change in another statement's WITH.
    is_part: bool,
    /// What runs beside it, or in its place.
    pub(super) rules: Option<RuleActions>,
}

/// What a statement does with the rows of its query.
pub(super) enum Action {
    Query(Query),
    Insert(BoundInsert),
    Update(BoundChange),
    Delete(BoundChange),
    Merge(BoundMerge),
}

impl Action {
    fn source_mut(&mut self) -> &mut Query {
        match self {
            Action::Query(source)
            | Action::Insert(BoundInsert { source, .. })
            | Action::Update(BoundChange { source, .. })
            | Action::Delete(BoundChange { source, .. })
            | Action::Merge(BoundMerge { source, .. }) => source,
        }
    }
}

/// A [`plan::Change`] before optimization.
pub(super) struct LogicalChange {
    pub(super) name: String,
    pub(super) working: usize,
    pub(super) plan: LogicalPlan,
}

impl LogicalPlan {
    /// Takes what the root binder has collected for `action`. Errors: 42P18 for a parameter without a type; 0A000.
    pub(super) fn new(
        binder: &mut Binder<'_>,
        mut action: Action,
        relations: Option<Arc<plan::Relations>>,
    ) -> Result<LogicalPlan> {
        if !binder.shared.with.is_part {
            binder.shared.parameters.check_params()?;
        }
        if !binder.whole_rows.is_empty() {
            return Err(Error::unsupported("a table's row as a value in this place"));
        }
        if !binder.reading.defines {
            super::replica_identity::check(
                binder.catalog,
                &action,
                relations.as_deref(),
                !binder.shared.erases,
            )?;
        }
        binder.check_orders(action.source_mut())?;
        Ok(LogicalPlan {
            action,
            relations,
            statement: std::mem::take(&mut binder.shared.statement),
            param_types: std::mem::take(&mut binder.shared.parameters.types),
            changes: std::mem::take(&mut binder.shared.with.changes),
            is_part: binder.shared.with.is_part,
            reads_ctid: !binder.shared.keys.ctids.is_empty(),
            reads_xmin: binder.shared.keys.reads_xmin,
            rules: None,
        })
    }

    /// The columns of the result; `None` for a change without RETURNING.
    pub(super) fn fields(&self) -> Option<(Vec<plan::Field>, Vec<LogicalType>)> {
        match &self.action {
            Action::Query(query) => {
                let types = query.output.iter().map(|&id| self.statement.columns[id].logical_type());
                Some((query.fields.clone(), types.collect()))
            }
            Action::Insert(BoundInsert { returning, .. })
            | Action::Update(BoundChange { returning, .. })
            | Action::Delete(BoundChange { returning, .. })
            | Action::Merge(BoundMerge { returning, .. }) => {
                returning.as_ref().map(|returning| (returning.fields.clone(), returning.types.clone()))
            }
        }
    }

    /// Whether the rows that it could see may change while it runs, through its own work or while it waits for others.
    pub(super) fn writes_or_waits(&self) -> bool {
        let Action::Query(main) = &self.action else { return true };
        let mut has_effect = |expr: &Expr| {
            expr.is_volatile_routine() || matches!(expr, Expr::Call { function, .. } if function.has_effect())
        };
        let mut queries = self.statement.subqueries.iter().chain([main]);
        queries.any(|query| query.root.locks_rows() || query.root.any_expr(&mut has_effect))
            || self.changes.iter().any(|change| change.plan.writes_or_waits())
    }

    /// Itself and the changes in its WITH; `None` if rules add other statements.
    pub(super) fn parts(&self) -> Option<Vec<&LogicalPlan>> {
        let mut parts = vec![self];
        for change in &self.changes {
            parts.extend(change.plan.parts()?);
        }
        self.rules.is_none().then_some(parts)
    }

    /// Its source and its subqueries.
    pub(super) fn queries(&self) -> impl Iterator<Item = &Query> {
        let (Action::Query(source)
        | Action::Insert(BoundInsert { source, .. })
        | Action::Update(BoundChange { source, .. })
        | Action::Delete(BoundChange { source, .. })
        | Action::Merge(BoundMerge { source, .. })) = &self.action;
        self.statement.subqueries.iter().chain([source])
    }

    /// Its source, if it is the INSERT into these tables.
    pub(super) fn source_of_insert(&self, members: &Arc<plan::PartitionedChange>) -> Option<&Query> {
        let Action::Insert(BoundInsert { source, members: Some(own), .. }) = &self.action else {
            return None;
        };
        Arc::ptr_eq(own, members).then_some(source)
    }

    /// `None` unless it is a query that runs as one plan.
    pub(super) fn into_query(self) -> Option<(optimize::Input, Query)> {
        let (Action::Query(query), true) = (self.action, self.changes.is_empty()) else { return None };
        let (methods, guide, governor) = Default::default();
        Some((
            optimize::Input {
                statement: self.statement,
                param_types: self.param_types,
                methods,
                costs: &optimize::cost::FixedPrices,
                guide,
                governor,
            },
            query,
        ))
    }

    /// Whether it shares its snapshot with other parts of a WITH.
    pub(super) fn has_other_parts(&self) -> bool {
        self.is_part || !self.changes.is_empty()
    }

    /// Makes it a statement that changes no row and fires no trigger. It still locks its table.
    pub(super) fn drop_rows(&mut self) {
        let source = self.action.source_mut();
        source.root = logical::Logical::no_row(source.root.columns());
        self.relations = None;
    }

    /// `working`: where later parts of the statement find its result. Errors: 0A000 if it relies on the order of `xmin`.
    fn check_xmin<'p>(&'p self, flow: &mut XminFlow<'p>, working: Option<usize>) -> Result<()> {
        for change in &self.changes {
            change.plan.check_xmin(flow, Some(change.working))?;
        }
        let column = |&id: &usize| Expr::Column { id, ty: self.statement.columns[id].ty };
        let subqueries = &self.statement.subqueries;
        let mut others: Vec<&Expr> = Vec::new();
        // A change reads its source by position, without the row's key and the number of MERGE's action.
        let (source, returning, key, skipped_count) = match &self.action {
            Action::Query(query) => {
                return flow.check(
                    &query.root,
                    subqueries,
                    &Vec::from_iter(query.output.iter().map(column)),
                    working,
                );
            }
            Action::Insert(insert) => {
                if let Some(update) = &insert.conflict_update {
                    others.extend(update.assignments.iter().map(|(_, value)| value).chain(&update.filter));
                }
                (&insert.source, &insert.returning, None, 0)
            }
            Action::Update(change) | Action::Delete(change) => {
                others.extend(change.assignments.iter().map(|(_, value)| value));
                (&change.source, &change.returning, Some(change.columns.key), 1)
            }
            Action::Merge(merge) => {
                for action in &merge.actions {
                    match action {
                        plan::MergeAction::Update(assignments) => {
                            others.extend(assignments.iter().map(|(_, value)| value))
                        }
                        plan::MergeAction::Insert(values) => others.extend(values),
                        plan::MergeAction::Delete | plan::MergeAction::Nothing => {}
                    }
                }
                (&merge.source, &merge.returning, Some(merge.columns.key), 2)
            }
        };
        let width = source.output.iter().take_while(|id| Some(**id) != key).count();
        let input = |position: usize| {
            let id = source.output.get(if position < width { position } else { position + skipped_count });
            Some(id.map_or_else(|| super::null(SqlType::Unknown), column))
        };
        let exprs = returning.iter().flat_map(|returning| &returning.exprs).chain(others);
        flow.check(
            &source.root,
            subqueries,
            &Vec::from_iter(exprs.map(|expr| expr.clone().replace_columns(&input))),
            working,
        )
    }

    /// Gives each locking clause its recheck, and returns that of the rows that the statement changes.
    fn add_rechecks(&mut self) -> Option<Arc<RowRecheck>> {
        // Programs rely on each update giving a row another `ctid`. Here it is the row's key, so only a restart leaves that row alone.
        let has_plain_condition = matches!(&self.action, Action::Update(change) | Action::Delete(change) if change.recheck.is_some());
        if self.reads_ctid && !has_plain_condition {
            return None;
        }
        let LogicalPlan { action, statement, param_types, .. } = self;
        // In this order, the copy that a recheck keeps of a subquery has the recheck of that.
        for index in 0..statement.subqueries.len() {
            if statement.subqueries[index].root.locks_rows() {
                let mut root = statement.subqueries[index].root.clone();
                RecheckBuilder { statement, param_types }.attach_to_locks(&mut root);
                statement.subqueries[index].root = root;
            }
        }
        let builder = RecheckBuilder { statement, param_types };
        builder.attach_to_locks(&mut action.source_mut().root);
        match action {
            Action::Query(_) | Action::Insert(_) => None,
            Action::Update(BoundChange { source, table, columns, .. })
            | Action::Delete(BoundChange { source, table, columns, .. })
            | Action::Merge(BoundMerge { source, table, columns, .. }) => {
                builder.for_change(source, table, *columns)
            }
        }
    }

    /// Chooses the physical plan. `guide` applies to the main statement only, not to the changes in its WITH.
    pub(super) fn optimize(
        mut self,
        methods: Methods,
        guide: Guide,
        governor: &Arc<orrery_base::Governor>,
    ) -> Result<plan::Statement> {
        if self.rules.is_some() {
            return RuleActions::optimize(self, methods, governor);
        }
        if self.reads_xmin || self.changes.iter().any(|change| change.plan.reads_xmin) {
            self.check_xmin(&mut XminFlow::new(governor), None)?;
        }
        let row_recheck = self.add_rechecks();
        let carried = match &mut self.action {
            Action::Update(change) | Action::Delete(change) if self.changes.is_empty() && !self.is_part => {
                change.carry_columns(&mut self.statement, self.relations.as_deref(), row_recheck.as_deref())
            }
            _ => None,
        };
        let carried = carried.unwrap_or_else(|| plan::CarriedColumns::none().clone());
        let LogicalPlan { action, relations, statement, param_types, changes, .. } = self;
        let mut planned = Vec::with_capacity(changes.len());
        for LogicalChange { name, working, plan } in changes {
            planned.push(plan::Change {
                name,
                working,
                statement: plan.optimize(methods, Guide::default(), governor)?,
            });
        }
        let input = optimize::Input {
            statement,
            param_types,
            methods,
            costs: &optimize::cost::FixedPrices,
            guide,
            governor: governor.clone(),
        };
        let main = match action {
            Action::Query(query) => plan::Statement::Query(optimize::plan(input, query)?),
            Action::Insert(it) => plan::Statement::Insert(plan::Insert {
                table: it.table,
                source: optimize::plan(input, it.source)?,
                generated: it.generated,
                checks: it.checks,
                skip: it.skip,
                conflict_update: it.conflict_update,
                relations,
                returning: it.returning,
                members: it.members,
            }),
            Action::Update(it) => plan::Statement::Update(plan::Update {
                carried,
                table: it.table,
                source: optimize::plan(input, it.source)?,
                recheck: it.recheck.map(plan::Recheck),
                row_recheck,
                assignments: it.assignments,
                generated: it.generated,
                checks: it.checks,
                relations,
                returning: it.returning,
                members: it.members,
            }),
            Action::Delete(it) => plan::Statement::Delete(plan::Delete {
                carried,
                generated: it.generated,
                table: it.table,
                source: optimize::plan(input, it.source)?,
                recheck: it.recheck.map(plan::Recheck),
                row_recheck,
                relations,
                returning: it.returning,
                members: it.members,
            }),
            Action::Merge(it) => plan::Statement::Merge(plan::Merge {
                table: it.table,
                source: optimize::plan(input, it.source)?,
                row_recheck,
                actions: it.actions,
                returning: it.returning,
                generated: it.generated,
                checks: it.checks,
                relations,
                members: it.members,
            }),
        };
        Ok(with_changes(planned, main))
    }
}
