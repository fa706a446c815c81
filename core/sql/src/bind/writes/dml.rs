//! INSERT, UPDATE, DELETE.

use crate::bind::access::Secured;
use crate::bind::expressions::expr::location;
use crate::bind::logical::{Action, LogicalPlan};
use crate::bind::narrowing::Site;
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::partitioned::Change;
use crate::bind::writes::parts::{Targets, insert_columns};
use crate::bind::writes::returning::Versions;
use crate::bind::writes::rules::Purpose;
pub(crate) use crate::bind::writes::table_scope::TableScope;
use crate::bind::writes::updatable::{Changed, Through, Verb};
use crate::bind::writes::update_from::FromClause;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind, InsertSource, Name, SelectItem, SetExpr};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::recheck::SourceColumns;
use orrery_plan::{Arbiters, ConflictUpdate, Field, PartitionedChange, ROW_KEY, Returning, Rule, Written};
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Column, Table};
use orrery_types::{Reg, SqlType};
use std::rc::Rc;
use std::sync::Arc;

/// INSERT before planning.
pub(crate) struct BoundInsert {
    pub(crate) table: Arc<Table>,
    pub(crate) source: Query,
    pub(crate) generated: Vec<(usize, Expr)>,
    pub(crate) checks: Vec<(Rule, Expr)>,
    pub(crate) skip: Option<Arbiters>,
    pub(crate) conflict_update: Option<ConflictUpdate>,
    pub(crate) returning: Option<Returning>,
    /// The tables that the rows go into, if not this one.
    pub(crate) members: Option<Arc<PartitionedChange>>,
}

/// UPDATE and DELETE before planning.
pub(crate) struct BoundChange {
    pub(crate) table: Arc<Table>,
    pub(crate) source: Query,
    pub(crate) columns: SourceColumns,
    /// The whole WHERE over the table's columns, unless a subquery is in the statement.
    pub(crate) recheck: Option<Option<Expr>>,
    pub(crate) assignments: Vec<(usize, Expr)>,
    pub(crate) generated: Vec<(usize, Expr)>,
    pub(crate) checks: Vec<(Rule, Expr)>,
    pub(crate) returning: Option<Returning>,
    /// The tables that have the rows, if not this one alone.
    pub(crate) members: Option<Arc<PartitionedChange>>,
}

impl DmlBinder<'_, '_> {
    /// The rows that a materialized view is to have.
    pub(crate) fn materialized_query(&mut self, table: &Table, name: &Name) -> Result<Query> {
        let view = self.catalog.materialized.get(&table.id.0).cloned();
        let view = view.ok_or_else(|| Error::internal("a table is no materialized view"))?;
        self.binder.view_query(&view, name)
    }

    pub(crate) fn insert(&mut self, insert: &ast::Insert) -> Result<LogicalPlan> {
        let bound = self.binder.with(&insert.with, |binder| DmlBinder::new(binder).insert_body(insert))?;
        let relations = self.relations_of_change(
            &bound.table,
            bound.members.as_deref(),
            if bound.conflict_update.is_some() {
                &[Operation::Insert, Operation::Update]
            } else {
                &[Operation::Insert]
            },
        )?;
        let table = bound.table.clone();
        let plan = LogicalPlan::new(self.binder, Action::Insert(bound), relations)?;
        self.with_rules(plan, &table, Operation::Insert, || ast::Statement::Insert(insert.clone()))
    }

    pub(super) fn insert_body(&mut self, insert: &ast::Insert) -> Result<BoundInsert> {
        let ast::Insert { table: name, alias, columns, parts, source, on_conflict, returning, .. } = insert;
        let Changed { table, scope, through, target } = match source {
            InsertSource::Materialized => {
                let table = self.binder.names().table(name)?;
                let scope = TableScope::new(self.binder, &table, &name.own().text);
                Changed { target: self.target(table.id.0, &scope.ids), table, scope, through: None }
            }
            _ => self.changed((name, false), alias.as_ref(), Verb::Insert)?,
        };
        let expanded = self.expanded_values(source)?;
        let source = expanded.as_ref().unwrap_or(source);
        let below = match &through {
            Some(through) => Some(through.targets(&table, columns, source_width(source))?),
            None => None,
        };
        let targets = insert_columns(&table, below.as_ref().unwrap_or(columns), parts)?;
        let given = targets.ordinals.iter().copied().take(source_width(source));
        // REFRESH has checked MAINTAIN, and the functions of the view's indexes must not run with a maintainer's rights.
        let writer = if matches!(source, InsertSource::Materialized) {
            self.binder.access().owner_as_actor(table.id.0)
        } else {
            self.binder.access().require_change(&target, Privileges::INSERT, given)?;
            self.binder.actor.clone()
        };
        let mut source = self.inserted_rows(insert, source, &table, &targets)?;
        self.keep_inserted(&table, &mut source, on_conflict.as_ref())?;
        let generated = self.binder.acting_as(&writer).for_table(&table).generated(&scope)?;
        let mut checks =
            if insert.fills_new_table { Vec::new() } else { self.binder.for_table(&table).checks(&scope)? };
        let (mut below, mut view_checks) = (None, Vec::new());
        if let Some(through) = &through {
            view_checks = through.checks(&table, &scope)?;
            below = on_conflict.as_ref().map(|it| through.on_conflict(&table, it)).transpose()?;
        }
        let on_conflict = below.as_ref().or(on_conflict.as_ref());
        let (mut skip, mut conflict_update) = (None, None);
        if let Some(on_conflict) = on_conflict {
            (skip, conflict_update) = self.on_conflict(&table, &scope, on_conflict, &mut source.root)?;
        }
        let is_several = scope.is_of_several(&table);
        let returning = returning
            .as_ref()
            .filter(|_| self.purpose == Purpose::Change)
            .map(|clause| self.returning_of_insert(&table, &scope, clause, conflict_update.is_some()))
            .transpose()?;
        if let Some(update) = &conflict_update {
            self.binder.access().require_change(
                &target,
                Privileges::UPDATE,
                update.assignments.iter().map(|it| it.0),
            )?;
        }
        if let Some(secured) = self.secured(&target, &table, &scope, None) {
            view_checks.push(self.binder.for_policies(&secured).policy_check(
                &scope,
                Privileges::INSERT,
                Written::Inserted,
            )?);
            if let Some(update) = &mut conflict_update {
                self.secure_conflict(&secured, (&table, &scope), update)?;
                view_checks.push(self.binder.for_policies(&secured).policy_check(
                    &scope,
                    Privileges::UPDATE,
                    Written::Updated,
                )?);
            }
        }
        checks.extend(view_checks.iter().cloned());
        let mut members = None;
        if is_several {
            let (skip, conflict_update) = (skip.as_ref(), conflict_update.as_ref());
            let (returning, view_checks) = (returning.as_ref(), view_checks.as_slice());
            let change = Change { returning, skip, conflict_update, view_checks, ..Change::default() };
            let family = self
                .binder
                .written_family(&table, conflict_update.map_or(&[], |update| &update.assignments))?;
            let change = self.members_of(&family, &change)?;
            if family.is_narrowed() {
                self.binder.shared.limits.narrowing.add(Site::Insert(table.clone(), change.clone()));
            }
            members = Some(change);
        }
        Ok(BoundInsert { table, source, generated, checks, skip, conflict_update, returning, members })
    }

    /// The rows of an INSERT, with a value for each column of the table.
    fn inserted_rows(
        &mut self,
        insert: &ast::Insert,
        source: &InsertSource,
        table: &Arc<Table>,
        targets: &Targets<'_>,
    ) -> Result<Query> {
        let ast::Insert { table: name, columns, overriding, .. } = insert;
        Ok(match source {
            InsertSource::Materialized => {
                let rows = self.materialized_query(table, name)?;
                self.insert_rows(table, targets, rows, (*overriding, true, name.at))?
            }
            InsertSource::Defaults => {
                let none = Targets { ordinals: Vec::new(), parts: &[] };
                self.insert_values(table, &none, &[Vec::new()], *overriding)?
            }
            InsertSource::Query(query) => match plain_values(query) {
                Some([row]) if row.iter().any(is_series) => {
                    let query = select_of(row, query.at);
                    self.insert_query(table, targets, &query, *overriding, !columns.is_empty())?
                }
                Some(rows) => {
                    check_width(&rows, targets.ordinals.len(), !columns.is_empty(), columns)?;
                    self.insert_values(table, targets, rows, *overriding)?
                }
                None => self.insert_query(table, targets, query, *overriding, !columns.is_empty())?,
            },
        })
    }

    /// Rows of VALUES: each cell is cast to its column by itself.
    fn insert_values(
        &mut self,
        table: &Arc<Table>,
        targets: &Targets<'_>,
        rows: &[Vec<ast::Expr>],
        overriding: ast::Overriding,
    ) -> Result<Query> {
        let width = rows[0].len();
        let mut cell_of = vec![None; table.columns.len()];
        for (cell, ordinal) in targets.ordinals.iter().take(width).enumerate() {
            cell_of[*ordinal] = Some(cell);
        }
        let scope = Rc::new(Scope::default());
        *self.binder.level = Level::forbidding("VALUES");
        // What the row does not give is the same for all rows: bound once.
        let mut defaults: Vec<Option<Expr>> = vec![None; table.columns.len()];
        let mut bound = Vec::with_capacity(rows.len());
        for row in rows {
            let mut cells = Vec::with_capacity(table.columns.len());
            for (ordinal, column) in table.columns.iter().enumerate() {
                let cell = cell_of[ordinal].map(|cell| &row[cell]);
                let parts = targets.parts_of(ordinal);
                cells.push(match cell {
                    Some(cell) if !parts.is_empty() => {
                        refuse_always(column, overriding, location(cell))?;
                        let value = |place: usize| Ok((place, self.part_value(&scope, &row[place])?));
                        let given = parts.into_iter().map(value).collect::<Result<_>>()?;
                        self.made_of_parts(column, targets, given)?
                    }
                    Some(cell) if !matches!(cell.kind, ExprKind::Default) && !overriding.drops(column) => {
                        refuse_always(column, overriding, location(cell))?;
                        let value = self.binder.expr(&scope, cell)?;
                        self.binder.coerce_assignment(
                            value,
                            &column.name,
                            column.assigned(),
                            location(cell),
                        )?
                    }
                    _ => {
                        if defaults[ordinal].is_none() {
                            defaults[ordinal] = Some(self.binder.default_value(column)?);
                        }
                        defaults[ordinal].clone().expect("it was just made")
                    }
                });
            }
            bound.push(cells);
        }
        let columns: Vec<ColumnId> =
            table.columns.iter().map(|column| self.binder.column(column.ty)).collect();
        let root = Logical::Values { columns: columns.clone(), rows: bound };
        Ok(Query { root, output: columns, fields: table_fields(table) })
    }

    /// `VALUES (NEW.*)` with the row's fields. `None`: the source has no such item.
    fn expanded_values(&mut self, source: &InsertSource) -> Result<Option<InsertSource>> {
        let InsertSource::Query(query) = source else { return Ok(None) };
        if !plain_values(query)
            .is_some_and(|rows| rows.iter().flatten().any(crate::bind::expressions::row::is_star))
        {
            return Ok(None);
        }
        let mut query = query.clone();
        if let SetExpr::Values { rows, .. } = &mut query.body {
            for row in rows {
                *row = self.binder.in_scope(&Rc::default()).expand_stars(row)?.into_owned();
            }
        }
        Ok(Some(InsertSource::Query(query)))
    }

    fn insert_query(
        &mut self,
        table: &Arc<Table>,
        targets: &Targets<'_>,
        query: &ast::Query,
        overriding: ast::Overriding,
        named: bool,
    ) -> Result<Query> {
        if is_select(query) && targets.parts.is_empty() {
            let target = |&ordinal: &usize| {
                let column = &table.columns[ordinal];
                (column.name.clone(), column.ty)
            };
            *self.binder.targets = targets.ordinals.iter().map(target).collect();
        }
        let source = self.binder.query(query)?;
        self.insert_rows(table, targets, source, (overriding, named, query.at))
    }

    /// The rows of a query as rows of the table.
    fn insert_rows(
        &mut self,
        table: &Arc<Table>,
        targets: &Targets<'_>,
        mut source: Query,
        (overriding, named, at): (ast::Overriding, bool, u32),
    ) -> Result<Query> {
        let width = source.fields.len();
        let count = targets.ordinals.len();
        if width > count || width < count && named {
            let message = if width > count {
                "INSERT has more expressions than target columns"
            } else {
                "INSERT has more target columns than expressions"
            };
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let mut exprs = Vec::new();
        let mut output = Vec::with_capacity(table.columns.len());
        for (ordinal, column) in table.columns.iter().enumerate() {
            let given = targets.ordinals.iter().take(width).position(|target| *target == ordinal);
            let parts = targets.parts_of(ordinal);
            let value = match given {
                Some(_) if !parts.is_empty() => {
                    refuse_always(column, overriding, at)?;
                    let value = |place: usize| (place, (self.binder.column_expr(source.output[place]), at));
                    let given = parts.into_iter().map(value).collect();
                    self.made_of_parts(column, targets, given)?
                }
                Some(index) if !overriding.drops(column) => {
                    refuse_always(column, overriding, at)?;
                    let value = self.binder.column_expr(source.output[index]);
                    self.binder.coerce_assignment(value, &column.name, column.assigned(), at)?
                }
                _ => self.binder.default_value(column)?,
            };
            output.push(match value {
                Expr::Column { id, .. } => id,
                value => {
                    let id = self.binder.column(column.ty);
                    exprs.push((id, value));
                    id
                }
            });
        }
        if !exprs.is_empty() {
            source.root = Logical::Extend { input: Box::new(source.root), exprs };
        }
        Ok(Query { root: source.root, output, fields: table_fields(table) })
    }

    pub(crate) fn update(&mut self, update: &ast::Update) -> Result<LogicalPlan> {
        let bound = self.binder.with(&update.with, |binder| DmlBinder::new(binder).update_body(update))?;
        let relations =
            self.relations_of_change(&bound.table, bound.members.as_deref(), &[Operation::Update])?;
        let table = bound.table.clone();
        let plan = LogicalPlan::new(self.binder, Action::Update(bound), relations)?;
        self.with_rules(plan, &table, Operation::Update, || ast::Statement::Update(update.clone()))
    }

    pub(super) fn update_body(&mut self, update: &ast::Update) -> Result<BoundChange> {
        let ast::Update { with: _, table: name, only, alias, assignments, from, filter, returning } = update;
        let changed = self.changed((name, *only), alias.as_ref(), Verb::Update)?;
        let Changed { table, scope, through, .. } = &changed;
        let from_clause = self.joined_tables(scope, from)?;
        let below = through.as_ref().map(|it| it.assignments(table, assignments)).transpose()?;
        let assignments = below.as_ref().unwrap_or(assignments);
        self.change(changed, from_clause, filter.as_ref(), assignments, returning.as_ref())
    }

    pub(crate) fn delete(&mut self, delete: &ast::Delete) -> Result<LogicalPlan> {
        let bound = self.binder.with(&delete.with, |binder| DmlBinder::new(binder).delete_body(delete))?;
        let relations =
            self.relations_of_change(&bound.table, bound.members.as_deref(), &[Operation::Delete])?;
        let table = bound.table.clone();
        let plan = LogicalPlan::new(self.binder, Action::Delete(bound), relations)?;
        self.with_rules(plan, &table, Operation::Delete, || ast::Statement::Delete(delete.clone()))
    }

    /// The DELETE that an ERASE begins with. No rule can keep a row from it.
    pub(crate) fn erase(&mut self, erase: &ast::Delete) -> Result<LogicalPlan> {
        self.binder.shared.erases = true;
        let bound = self.binder.with(&erase.with, |binder| {
            DmlBinder { purpose: Purpose::Erase, ..DmlBinder::new(binder) }.delete_body(erase)
        })?;
        let relations =
            self.relations_of_change(&bound.table, bound.members.as_deref(), &[Operation::Delete])?;
        LogicalPlan::new(self.binder, Action::Delete(bound), relations)
    }

    pub(super) fn delete_body(&mut self, delete: &ast::Delete) -> Result<BoundChange> {
        let ast::Delete { with: _, table: name, only, alias, using, filter, returning } = delete;
        let changed = self.changed((name, *only), alias.as_ref(), Verb::Delete)?;
        let from_clause = self.joined_tables(&changed.scope, using)?;
        self.change(changed, from_clause, filter.as_ref(), &[], returning.as_ref())
    }

    /// WHERE: what finds the row of a cursor, or a condition over what `seen` shows.
    fn which_rows(
        &mut self,
        (table, scope, through): (&Arc<Table>, &TableScope, Option<&Through>),
        key: ColumnId,
        seen: &Rc<Scope>,
        filter: Option<&ast::Expr>,
    ) -> Result<(Vec<Expr>, Option<Expr>)> {
        let Some(filter) = filter else { return Ok((Vec::new(), None)) };
        let ExprKind::CurrentOf { cursor, keys } = &filter.kind else {
            self.binder.level.forbidden = Some("WHERE");
            let seen = if through.is_none() { scope.with_key(seen.clone(), key) } else { seen.clone() };
            let condition = self.binder.condition(&seen, filter, "WHERE")?;
            return Ok((self.binder.implied_by_ctid(table, scope, key, &condition)?, Some(condition)));
        };
        if through.is_some() {
            return Err(Error::unsupported("WHERE CURRENT OF on a view").at(cursor.at));
        }
        if scope.is_of_several(table) {
            let message = "WHERE CURRENT OF on a table that others inherit from";
            return Err(Error::unsupported(message).at(cursor.at));
        }
        Ok((self.current_row(table, scope, key, (cursor, keys.as_deref()))?, None))
    }

    /// The rows that are there for UPDATE or DELETE, with their keys and a view's computed columns.
    pub(super) fn rows_to_change(
        &mut self,
        (table, scope, through): (&Arc<Table>, &TableScope, Option<&Through>),
        key: ColumnId,
        secured: Option<&Secured>,
        command: Privileges,
    ) -> Result<Logical> {
        let mut root = self.keyed_rows(table, scope, key)?;
        if let Some(secured) = secured {
            root = self.binder.for_policies(secured).visible_rows(command, root)?;
        }
        if let Some(through) = through.filter(|it| it.is_barrier) {
            root = through.above_barriers(root, scope);
        }
        if !scope.computed.is_empty() {
            root = Logical::Extend { input: Box::new(root), exprs: scope.computed.clone() };
        }
        Ok(root)
    }

    /// All rows of a table that changes, with their keys.
    pub(crate) fn keyed_rows(
        &mut self,
        table: &Arc<Table>,
        scope: &TableScope,
        key: ColumnId,
    ) -> Result<Logical> {
        if let Some(view) = self.catalog.view(&table.name) {
            return self.rows_of_view(view, scope, key);
        }
        if scope.is_of_several(table) {
            let (ids, row_table) = scope.ids.split_at(table.columns.len());
            return self.binder.whole_table(table, ids, row_table[0], Some(key));
        }
        self.binder.for_table(table).record_hidden(&scope.ids)?;
        let columns = scope.ids.iter().copied().enumerate().chain([(ROW_KEY, key)]).collect();
        Ok(Logical::Scan { table: table.clone(), columns })
    }

    /// What views and policies ask of the rows that an UPDATE writes.
    fn view_checks(
        &mut self,
        (table, scope, through): (&Arc<Table>, &TableScope, Option<&Through>),
        secured: Option<&Secured>,
    ) -> Result<Vec<(Rule, Expr)>> {
        let mut checks = through.map_or(Ok(Vec::new()), |through| through.checks(table, scope))?;
        if let Some(secured) = secured {
            checks.push(self.binder.for_policies(secured).policy_check(
                scope,
                Privileges::UPDATE,
                Written::Any,
            )?);
        }
        Ok(checks)
    }

    fn returning_of_change(
        &mut self,
        scope: &TableScope,
        seen: &Scope,
        clause: Option<&ast::Returning>,
        key: ColumnId,
        is_update: bool,
    ) -> Result<Option<(Returning, Versions)>> {
        let Some(clause) = clause.filter(|_| self.purpose == Purpose::Change) else { return Ok(None) };
        let old = if is_update { self.old_columns(scope) } else { scope.ids.clone() };
        let key = self.binder.shared.keys.are_wanted.then(|| (key, self.binder.column(SqlType::Bytea)));
        let versions = Versions { old, key, has_old: Expr::bool(true), has_new: Expr::bool(is_update) };
        Ok(Some((self.returning(scope, seen, clause, &versions)?, versions)))
    }

    fn change(
        &mut self,
        Changed { table, scope, through, target }: Changed,
        from_clause: Option<FromClause>,
        filter: Option<&ast::Expr>,
        assignments: &[ast::Assignment],
        returning: Option<&ast::Returning>,
    ) -> Result<BoundChange> {
        let seen =
            from_clause.as_ref().map_or_else(|| scope.scope.clone(), |from_clause| from_clause.scope.clone());
        self.binder.inlines_rows = from_clause.as_ref().is_none_or(|it| !it.has_outer_join);
        let key = self.binder.column(SqlType::Bytea);
        let changed = (&table, &scope, through.as_ref());
        let command = if assignments.is_empty() { Privileges::DELETE } else { Privileges::UPDATE };
        let (current, mut predicate) = self.which_rows(changed, key, &seen, filter)?;
        self.binder.level.forbidden = Some("UPDATE");
        let assignments = self.assignments(&table, &seen, &scope.ids, assignments)?;
        self.binder.access().require_change(&target, command, assignments.iter().map(|it| it.0))?;
        let mut returning =
            self.returning_of_change(&scope, &seen, returning, key, !assignments.is_empty())?;
        predicate = self.keep_changed(&table, &scope, &assignments, predicate)?;
        let secured = self.secured(&target, &table, &scope, Some(key));
        let has_barrier = secured.is_some() || through.as_ref().is_some_and(|it| it.is_barrier);
        if let Some(through) = through.as_ref().filter(|it| !it.is_barrier) {
            // What the view does not show is not there to the statement's own conditions.
            predicate = Expr::conjunction(through.conditions().chain(predicate).collect());
        }
        let mut output = [&scope.ids[..], &[key]].concat();
        let first_extra = output.len();
        let mut root = self.rows_to_change(changed, key, secured.as_ref(), command)?;
        root = self.rows_for_purpose(
            root,
            predicate.as_ref(),
            secured.is_some(),
            has_barrier || !current.is_empty(),
        )?;
        let (mut generated, mut checks, mut view_checks) = (Vec::new(), Vec::new(), Vec::new());
        if !assignments.is_empty() || table.columns.iter().any(|it| it.is_virtual) {
            generated = self.binder.for_table(&table).generated(&scope)?;
        }
        if !assignments.is_empty() {
            checks = self.binder.for_table(&table).checks_of_update(&scope, &assignments)?;
            view_checks = self.view_checks(changed, secured.as_ref())?;
            checks.extend(view_checks.iter().cloned());
        }
        let mut predicates = current;
        // The key is no column of the row.
        let is_alone = from_clause.is_none() && predicate.iter().all(|it| it.columns_all(|id| id != key));
        let recheck = predicate.clone().filter(|_| is_alone).map(|it| scope.by_ordinal(it, &table));
        predicate.into_iter().for_each(|it| it.into_conjuncts(&mut predicates));
        let mut columns = SourceColumns { key, partner_count: None };
        let assignments = match from_clause {
            None => {
                if !predicates.is_empty() {
                    root = Logical::Filter { input: Box::new(root), predicates };
                }
                let by_ordinal = |(ordinal, value)| (ordinal, scope.by_ordinal(value, &table));
                assignments.into_iter().map(by_ordinal).collect()
            }
            Some(from_clause) => {
                let is_once = self.catalog.view(&table.name).is_none() && self.purpose == Purpose::Change;
                let row_sign = is_once.then(|| scope.row_sign(&table, key));
                (root, columns.partner_count) =
                    self.once_each(root, from_clause.root, predicates, row_sign)?;
                let (below, placed) = self.append_new_values(root, assignments, &mut output);
                root = below;
                placed
            }
        };
        if let Some(returning) = &mut returning {
            root = self.place_returning(returning, &scope, root, &mut output, first_extra);
        }
        let returning = returning.map(|(returning, _)| returning);
        // Copies of old values would be stale after the row executor's recheck.
        let is_alone = is_alone && output.len() == first_extra;
        // Over one relation without subqueries and barriers, the condition alone judges a row that changed meanwhile.
        let recheck = (is_alone && !has_barrier && self.binder.shared.statement.subqueries.is_empty())
            .then_some(recheck);
        let mut members = None;
        if scope.is_of_several(&table) {
            let (returning, view_checks) = (returning.as_ref(), view_checks.as_slice());
            let change = Change { assignments: &assignments, returning, view_checks, ..Change::default() };
            let family = self.binder.written_family(&table, &assignments)?;
            members = Some(self.members_of(&family, &change)?);
        }
        let source = self.source_query(root, output, keyed_fields(&table, &scope));
        Ok(BoundChange {
            table,
            source,
            columns,
            recheck,
            assignments,
            generated,
            checks,
            returning,
            members,
        })
    }
}

/// The fields that the source of an UPDATE or DELETE begins with.
fn keyed_fields(table: &Table, scope: &TableScope) -> Vec<Field> {
    let mut fields = table_fields(table);
    if scope.is_of_several(table) {
        fields.push(Field { name: "tableoid".to_owned(), ty: SqlType::Reg(Reg::Oid) });
    }
    fields.push(Field { name: "row_key".to_owned(), ty: SqlType::Bytea });
    fields
}

/// The ordinals that INSERT or COPY names; all when it names none. Errors: 42703, 42701.
pub(crate) fn target_columns(table: &Table, names: &[Name]) -> Result<Vec<usize>> {
    if names.is_empty() {
        return Ok(table.visible().map(|(ordinal, _)| ordinal).collect());
    }
    let mut targets = Vec::with_capacity(names.len());
    for name in names {
        let ordinal = table_column(table, name)?;
        if targets.contains(&ordinal) {
            let message = format!("column \"{}\" specified more than once", name.text);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(name.at));
        }
        targets.push(ordinal);
    }
    Ok(targets)
}

pub(crate) fn table_column(table: &Table, name: &Name) -> Result<usize> {
    table.column(&name.text).ok_or_else(|| {
        let message = format!("column \"{}\" of relation \"{}\" does not exist", name.text, table.name);
        Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at)
    })
}

pub(crate) fn check_width(
    rows: &&[Vec<ast::Expr>],
    targets: usize,
    named: bool,
    names: &[Name],
) -> Result<()> {
    let width = rows[0].len();
    for row in *rows {
        if row.len() != width {
            let message = "VALUES lists must all be the same length";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(row.first().map_or(0, location)));
        }
    }
    if width > targets {
        let at = location(&rows[0][targets]);
        return Err(
            Error::new(SqlState::SYNTAX_ERROR, "INSERT has more expressions than target columns").at(at)
        );
    }
    if width < targets && named {
        let message = "INSERT has more target columns than expressions";
        return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(names[width].at));
    }
    Ok(())
}

/// A row of VALUES as a SELECT list, in which set-returning functions are allowed.
pub(super) fn select_of(row: &[ast::Expr], at: u32) -> ast::Query {
    let item = |expr: &ast::Expr| SelectItem::Expr { expr: expr.clone(), alias: None };
    let select = ast::Select { items: row.iter().map(item).collect(), ..ast::Select::empty(at) };
    ast::Query { body: SetExpr::Select(Box::new(select)), ..ast::Query::empty(at) }
}

fn table_fields(table: &Table) -> Vec<Field> {
    table.columns.iter().map(|column| Field { name: column.name.clone(), ty: column.ty }).collect()
}

/// How many columns the rows of an INSERT have, as far as its text says.
fn source_width(source: &InsertSource) -> usize {
    match source {
        InsertSource::Query(query) => match &query.body {
            SetExpr::Values { rows, .. } => rows.first().map_or(0, Vec::len),
            _ => usize::MAX,
        },
        _ => 0,
    }
}

/// Whether a cell of VALUES gives rows.
fn is_series(expr: &ast::Expr) -> bool {
    matches!(&expr.kind, ExprKind::Function(call) if crate::bind::queries::set_returning::is_series(&call.name.text))
}

/// A query that is nothing but VALUES.
pub(super) fn plain_values(query: &ast::Query) -> Option<&[Vec<ast::Expr>]> {
    let ast::Query { with, body, order_by, limit, offset, with_ties: _, locks, at: _ } = query;
    match body {
        SetExpr::Values { rows, .. }
            if with.is_empty()
                && locks.is_empty()
                && order_by.is_empty()
                && limit.is_none()
                && offset.is_none() =>
        {
            Some(rows)
        }
        _ => None,
    }
}

/// A query that is one SELECT, in parentheses or not.
fn is_select(query: &ast::Query) -> bool {
    match &query.body {
        SetExpr::Select(_) => true,
        SetExpr::Query(inner) => is_select(inner),
        SetExpr::Values { .. } | SetExpr::SetOperation { .. } => false,
    }
}

pub(crate) fn refuse_always(column: &Column, overriding: ast::Overriding, at: u32) -> Result<()> {
    let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
    let refused = Error::new(SqlState::GENERATED_ALWAYS, message).at(at);
    if column.generated.is_some() {
        return Err(refused.with_detail(format!("Column \"{}\" is a generated column.", column.name)));
    }
    if overriding == ast::Overriding::System || !column.identity.is_some_and(|identity| identity.always) {
        return Ok(());
    }
    Err(refused
        .with_detail(format!("Column \"{}\" is an identity column defined as GENERATED ALWAYS.", column.name))
        .with_hint("Use OVERRIDING SYSTEM VALUE to override."))
}

/// The expression as if it stood nowhere.
pub(crate) fn without_positions(mut expr: Expr) -> Expr {
    fn clear(expr: &mut Expr) {
        if let Expr::Call { position, .. } | Expr::Cast { position, .. } | Expr::Subquery { position, .. } =
            expr
        {
            *position = 0;
        }
        expr.children_mut(clear);
    }
    clear(&mut expr);
    expr
}
