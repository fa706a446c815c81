//! INSERT, UPDATE, DELETE.

use crate::bind::access::Secured;
use crate::bind::binder::Binder;
use crate::bind::expressions::expr::location;
use crate::bind::queries::scope::{Scope, ScopeColumn, StoredTable};
use crate::bind::state::Level;
use crate::bind::writes::partitioned::Change;
use crate::bind::writes::parts::Targets;
pub(crate) use crate::bind::writes::table_scope::TableScope;
use crate::bind::writes::updatable::{Changed, Through, Verb};
use crate::bind::writes::update_from::{Behind, FromClause};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, Volatility};
use orrery_parse::ast::{self, ExprKind, InsertSource, Name, SelectItem, SetExpr};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::{Arbiters, ConflictUpdate, Field, PartitionedChange, ROW_KEY, Returning};
use orrery_plan::{Rule, Written};
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::{Column, Table};
use orrery_types::datum::Datum;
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
    /// The whole WHERE over the table's columns, unless a subquery is in the statement.
    pub(crate) recheck: Option<Option<Expr>>,
    pub(crate) assignments: Vec<(usize, Expr)>,
    pub(crate) generated: Vec<(usize, Expr)>,
    pub(crate) checks: Vec<(Rule, Expr)>,
    pub(crate) returning: Option<Returning>,
    /// The tables that have the rows, if not this one alone.
    pub(crate) members: Option<Arc<PartitionedChange>>,
}

impl Binder<'_> {
    pub(crate) fn insert(&mut self, insert: &ast::Insert) -> Result<BoundInsert> {
        self.with(&insert.with, |binder| binder.insert_body(insert))
    }

    fn insert_body(&mut self, insert: &ast::Insert) -> Result<BoundInsert> {
        let ast::Insert {
            with: _,
            table: name,
            alias,
            columns,
            parts,
            source,
            overriding,
            on_conflict,
            returning,
        } = insert;
        let Changed { table, scope, through, target } = match source {
            InsertSource::Materialized => {
                let table = self.table(name)?;
                let scope = TableScope::new(self, &table, &name.own().text);
                Changed { target: self.target(table.id.0, &scope.ids), table, scope, through: None }
            }
            _ => self.changed((name, false), alias.as_ref(), Verb::Insert)?,
        };
        let below = match &through {
            Some(through) => Some(through.targets(&table, columns, source_width(source))?),
            None => None,
        };
        let targets = self.insert_columns(&table, below.as_ref().unwrap_or(columns), parts)?;
        self.require_change(
            &target,
            Privileges::INSERT,
            targets.ordinals.iter().copied().take(source_width(source)),
        )?;
        let source = match source {
            InsertSource::Materialized => {
                let rows = self.materialized_query(&table, name)?;
                self.insert_rows(&table, &targets, rows, (*overriding, true, name.at))?
            }
            InsertSource::Defaults => {
                let none = Targets { ordinals: Vec::new(), parts: &[] };
                self.insert_values(&table, &none, &[Vec::new()], *overriding)?
            }
            InsertSource::Query(query) => match plain_values(query) {
                Some([row]) if row.iter().any(is_series) => {
                    // One row whose functions give several.
                    let item = |expr: &ast::Expr| SelectItem::Expr { expr: expr.clone(), alias: None };
                    let select =
                        ast::Select { items: row.iter().map(item).collect(), ..ast::Select::empty(query.at) };
                    let body = SetExpr::Select(Box::new(select));
                    let query = ast::Query { body, ..ast::Query::empty(query.at) };
                    self.insert_query(&table, &targets, &query, *overriding, !columns.is_empty())?
                }
                Some(rows) => {
                    self.check_width(&rows, targets.ordinals.len(), !columns.is_empty(), columns)?;
                    self.insert_values(&table, &targets, rows, *overriding)?
                }
                None => self.insert_query(&table, &targets, query, *overriding, !columns.is_empty())?,
            },
        };
        let generated = self.generated(&table, &scope)?;
        let mut checks = self.checks(&table, &scope)?;
        let (mut below, mut view_checks) = (None, Vec::new());
        if let Some(through) = &through {
            view_checks = through.checks(&table, &scope)?;
            below = on_conflict.as_ref().map(|it| through.on_conflict(&table, it)).transpose()?;
        }
        let on_conflict = below.as_ref().or(on_conflict.as_ref());
        let (mut skip, mut conflict_update) = (None, None);
        if let Some(on_conflict) = on_conflict {
            (skip, conflict_update) = self.on_conflict(&table, &scope, on_conflict)?;
        }
        let is_several = scope.is_of_several(&table);
        let scope = scope.with_changed_by(&table, conflict_update.is_some());
        let returning = self.returning(&table, &scope, returning.as_deref())?;
        if let Some(update) = &conflict_update {
            self.require_change(&target, Privileges::UPDATE, update.assignments.iter().map(|it| it.0))?;
        }
        if let Some(secured) = self.secured(&target, &table, &scope, None) {
            view_checks.push(self.policy_check(&secured, &scope, Privileges::INSERT, Written::Inserted)?);
            if let Some(update) = &mut conflict_update {
                self.secure_conflict(&secured, (&table, &scope), update)?;
                view_checks.push(self.policy_check(
                    &secured,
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
            members = Some(self.members(&table, &change)?);
        }
        Ok(BoundInsert { table, source, generated, checks, skip, conflict_update, returning, members })
    }

    /// The ordinals that INSERT or COPY names; all when it names none. Errors: 42703, 42701.
    pub(crate) fn target_columns(&self, table: &Table, names: &[Name]) -> Result<Vec<usize>> {
        if names.is_empty() {
            return Ok(table.visible().map(|(ordinal, _)| ordinal).collect());
        }
        let mut targets = Vec::with_capacity(names.len());
        for name in names {
            let ordinal = self.table_column(table, name)?;
            if targets.contains(&ordinal) {
                let message = format!("column \"{}\" specified more than once", name.text);
                return Err(Error::new(SqlState::DUPLICATE_COLUMN, message).at(name.at));
            }
            targets.push(ordinal);
        }
        Ok(targets)
    }

    pub(crate) fn table_column(&self, table: &Table, name: &Name) -> Result<usize> {
        table.column(&name.text).ok_or_else(|| {
            let message = format!("column \"{}\" of relation \"{}\" does not exist", name.text, table.name);
            Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at)
        })
    }

    pub(crate) fn check_width(
        &self,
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
            return Err(Error::new(
                SqlState::SYNTAX_ERROR,
                "INSERT has more expressions than target columns",
            )
            .at(at));
        }
        if width < targets && named {
            let message = "INSERT has more target columns than expressions";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(names[width].at));
        }
        Ok(())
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
        self.level = Level { forbidden: Some("VALUES"), ..Level::default() };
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
                        let value = self.expr(&scope, cell)?;
                        self.coerce_assignment(value, &column.name, column.assigned(), location(cell))?
                    }
                    _ => {
                        if defaults[ordinal].is_none() {
                            defaults[ordinal] = Some(self.default_value(column)?);
                        }
                        defaults[ordinal].clone().expect("it was just made")
                    }
                });
            }
            bound.push(cells);
        }
        let columns: Vec<ColumnId> = table.columns.iter().map(|column| self.column(column.ty)).collect();
        let root = Logical::Values { columns: columns.clone(), rows: bound };
        Ok(Query { root, output: columns, fields: table_fields(table) })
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
            self.literals.targets = targets.ordinals.iter().map(target).collect();
        }
        let source = self.query(query)?;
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
                    let value = |place: usize| (place, (self.column_expr(source.output[place]), at));
                    let given = parts.into_iter().map(value).collect();
                    self.made_of_parts(column, targets, given)?
                }
                Some(index) if !overriding.drops(column) => {
                    refuse_always(column, overriding, at)?;
                    let value = self.column_expr(source.output[index]);
                    self.coerce_assignment(value, &column.name, column.assigned(), at)?
                }
                _ => self.default_value(column)?,
            };
            output.push(match value {
                Expr::Column { id, .. } => id,
                value => {
                    let id = self.column(column.ty);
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

    /// What a column gets when nothing is given: its identity's next value, its default, or NULL.
    pub(crate) fn default_value(&mut self, column: &Column) -> Result<Expr> {
        if let Some(identity) = column.identity {
            let next = self.next_value(identity.sequence)?;
            return self.coerce(next, column.ty, CastContext::Assignment, 0);
        }
        match self.catalog.default_of(column) {
            None => Ok(Expr::Literal { value: Datum::Null, ty: column.ty }),
            Some(text) => {
                if let Some(sequence) = self.serial_sequence(text) {
                    self.require(sequence, ObjectKind::Sequence, Privileges::USAGE | Privileges::UPDATE)?;
                    let next = self.next_value(sequence)?;
                    return self.coerce(next, column.ty, CastContext::Assignment, 0);
                }
                let tree = orrery_parse::expression(text)?;
                let level = std::mem::replace(
                    &mut self.level,
                    Level { forbidden: Some("DEFAULT expressions"), ..Level::default() },
                );
                let value = self.as_stored(|it| {
                    let value = it.expr(&Rc::new(Scope::default()), &tree)?;
                    // Positions inside a stored text are not the statement's.
                    it.coerce_assignment(without_positions(value), &column.name, column.assigned(), 0)
                });
                self.level = level;
                value
            }
        }
    }

    /// A default that is worked out where no subquery runs. Errors: 0A000 for one with a function whose body is a query.
    pub(crate) fn default_alone(&mut self, column: &Column) -> Result<Expr> {
        let value = self.default_value(column)?;
        if value.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("default that runs a query in COPY or ADD COLUMN"));
        }
        Ok(value)
    }

    /// The generated columns: ordinals and expressions by ordinal.
    pub(crate) fn generated(&mut self, table: &Arc<Table>, scope: &TableScope) -> Result<Vec<(usize, Expr)>> {
        let mut generated = Vec::new();
        for (ordinal, column) in table.columns.iter().enumerate() {
            let Some(text) = &column.generated else { continue };
            let tree = orrery_parse::expression(text)?;
            let value = self.as_stored(|it| {
                let value = without_positions(it.expr(&scope.own, &tree)?);
                it.coerce_assignment(value, &column.name, column.assigned(), 0)
            })?;
            generated.push((ordinal, scope.by_ordinal(value, table)));
        }
        Ok(generated)
    }

    /// A generated column of a table that is being made: bound to find its errors.
    pub(crate) fn validate_generated(
        &mut self,
        columns: &[Column],
        ordinal: usize,
        (_, tree): &(String, ast::Expr),
    ) -> Result<()> {
        let shown: Rc<str> = Rc::from("");
        let first = self.statement.columns.len();
        let scope_columns = columns.iter().map(|column| ScopeColumn {
            table: Some(shown.clone()),
            name: Rc::from(column.name.as_str()),
            id: self.column(column.ty),
            ty: column.ty,
            merged: false,
        });
        let scope = Rc::new(Scope { columns: scope_columns.collect(), ..Scope::default() });
        self.level = Level { forbidden: Some("column generation expressions"), ..Level::default() };
        let bound = self.expr(&scope, tree)?;
        let column = &columns[ordinal];
        let bound = self.coerce_assignment(bound, &column.name, column.assigned(), location(tree))?;
        let refuse = |message: &str| Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            let message = "cannot use subquery in column generation expression";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(tree.at));
        }
        if !bound.columns_all(|id| columns[id - first].generated.is_none() && id - first != ordinal) {
            return refuse("cannot use generated column in column generation expression");
        }
        let is_immutable = |it: &Expr| match it {
            Expr::Call { function, .. } => function.volatility == Volatility::Immutable,
            Expr::Cast { input, ty, .. } => crate::bind::binder::is_stable_cast(input.ty(), *ty),
            _ => true,
        };
        if bound.any(&mut |it| !is_immutable(it)) {
            return refuse("generation expression is not immutable");
        }
        Ok(())
    }

    /// What the table asks of its rows, and the tables that it is a partition of.
    pub(crate) fn checks(&mut self, table: &Arc<Table>, scope: &TableScope) -> Result<Vec<(Rule, Expr)>> {
        let mut checks = self.own_checks(table, scope)?;
        if table.inheritance.bound.is_some() {
            checks.extend(self.partition_checks(table, scope)?);
        }
        Ok(checks)
    }

    pub(crate) fn own_checks(&mut self, table: &Arc<Table>, scope: &TableScope) -> Result<Vec<(Rule, Expr)>> {
        let mut checks = Vec::with_capacity(table.checks.len());
        for (ordinal, _) in table.visible() {
            checks.extend(self.domain_checks(table, scope, ordinal)?);
        }
        for check in &table.checks {
            let tree = orrery_parse::expression(&check.expression)?;
            let predicate = self.as_stored(|it| it.condition(&scope.own, &tree, "CHECK"))?;
            let predicate = without_positions(predicate);
            checks.push((Rule::Check(check.name.clone()), scope.by_ordinal(predicate, table)));
        }
        Ok(checks)
    }

    /// A CHECK of a table that is being made: bound to find its errors, with the columns it may name. Gives the one column that it is
    /// about, if there is one.
    pub(crate) fn validate_check(&mut self, columns: &[Column], expr: &ast::Expr) -> Result<Option<usize>> {
        let shown: Rc<str> = Rc::from("");
        let columns = columns.iter().map(|column| ScopeColumn {
            table: Some(shown.clone()),
            name: Rc::from(column.name.as_str()),
            id: self.column(column.ty),
            ty: column.ty,
            merged: false,
        });
        let columns: Vec<ScopeColumn> = columns.collect();
        let ids: Vec<ColumnId> = columns.iter().map(|column| column.id).collect();
        // Its number is not known yet, and nobody asks for it here.
        let stored = StoredTable { name: shown, ..StoredTable::default() };
        let scope = Rc::new(Scope { columns, stored: vec![stored], ..Scope::default() });
        self.level = Level { forbidden: Some("check constraints"), ..Level::default() };
        let bound = self.condition(&scope, expr, "CHECK")?;
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("subquery in CHECK").at(expr.at));
        }
        let mut named = ids.iter().enumerate().filter(|(_, id)| {
            let mut is_named = false;
            bound.each_column(&mut |it| is_named |= it == **id);
            is_named
        });
        Ok(named.next().filter(|_| named.next().is_none()).map(|it| it.0))
    }

    fn returning(
        &mut self,
        table: &Arc<Table>,
        scope: &TableScope,
        items: Option<&[SelectItem]>,
    ) -> Result<Option<Returning>> {
        let Some(items) = items else { return Ok(None) };
        let (exprs, fields) = self.returning_items(&scope.scope, items)?;
        let exprs = exprs.into_iter().map(|expr| scope.by_ordinal(expr, table)).collect();
        Ok(Some(Returning { exprs, fields }))
    }

    pub(crate) fn update(&mut self, update: &ast::Update) -> Result<BoundChange> {
        self.with(&update.with, |binder| binder.update_body(update))
    }

    fn update_body(&mut self, update: &ast::Update) -> Result<BoundChange> {
        let ast::Update { with: _, table: name, only, alias, assignments, from, filter, returning } = update;
        let changed = self.changed((name, *only), alias.as_ref(), Verb::Update)?;
        let Changed { table, scope, through, .. } = &changed;
        let from_clause = self.joined_tables(scope, from)?;
        let below = through.as_ref().map(|it| it.assignments(table, assignments)).transpose()?;
        let assignments = below.as_ref().unwrap_or(assignments);
        self.change(changed, from_clause, filter.as_ref(), assignments, returning.as_deref())
    }

    pub(crate) fn delete(&mut self, delete: &ast::Delete) -> Result<BoundChange> {
        self.with(&delete.with, |binder| binder.delete_body(delete))
    }

    fn delete_body(&mut self, delete: &ast::Delete) -> Result<BoundChange> {
        let ast::Delete { with: _, table: name, only, alias, using, filter, returning } = delete;
        let changed = self.changed((name, *only), alias.as_ref(), Verb::Delete)?;
        let from_clause = self.joined_tables(&changed.scope, using)?;
        self.change(changed, from_clause, filter.as_ref(), &[], returning.as_deref())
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
            self.level.forbidden = Some("WHERE");
            let seen = if through.is_none() { scope.with_key(seen.clone(), key) } else { seen.clone() };
            return Ok((Vec::new(), Some(self.condition(&seen, filter, "WHERE")?)));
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
    fn rows_to_change(
        &mut self,
        (table, scope, through): (&Arc<Table>, &TableScope, Option<&Through>),
        key: ColumnId,
        secured: Option<&Secured>,
        command: Privileges,
    ) -> Result<Logical> {
        let mut root = self.keyed_rows(table, scope, key)?;
        if let Some(secured) = secured {
            root = self.visible_rows(secured, command, root)?;
        }
        if let Some(through) = through.filter(|it| it.is_barrier) {
            root = through.behind_barriers(root, scope);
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
        if scope.is_of_several(table) {
            let (ids, row_table) = scope.ids.split_at(table.columns.len());
            return self.whole_table(table, ids, row_table[0], Some(key));
        }
        self.record_hidden(table, &scope.ids)?;
        let columns = scope.ids.iter().copied().enumerate().chain([(ROW_KEY, key)]).collect();
        Ok(Logical::Scan { table: table.clone(), columns })
    }

    fn change(
        &mut self,
        Changed { table, scope, through, target }: Changed,
        from_clause: Option<FromClause>,
        filter: Option<&ast::Expr>,
        assignments: &[ast::Assignment],
        returning: Option<&[SelectItem]>,
    ) -> Result<BoundChange> {
        let seen =
            from_clause.as_ref().map_or_else(|| scope.scope.clone(), |from_clause| from_clause.scope.clone());
        self.rows.are_inline = from_clause.is_none();
        let key = self.column(SqlType::Bytea);
        let changed = (&table, &scope, through.as_ref());
        let command = if assignments.is_empty() { Privileges::DELETE } else { Privileges::UPDATE };
        let (current, mut predicate) = self.which_rows(changed, key, &seen, filter)?;
        self.level.forbidden = Some("UPDATE");
        let assignments = self.assignments(&table, &seen, &scope.ids, assignments)?;
        self.require_change(&target, command, assignments.iter().map(|it| it.0))?;
        let given = returning.map(|items| self.returning_items(&seen, items)).transpose()?;
        let secured = self.secured(&target, &table, &scope, Some(key));
        let has_barrier = secured.is_some() || through.as_ref().is_some_and(|it| it.is_barrier);
        if let Some(through) = through.as_ref().filter(|it| !it.is_barrier) {
            // What the view does not show is not there to the statement's own conditions.
            predicate = Expr::conjunction(through.conditions().chain(predicate).collect());
        }
        let mut output = scope.ids.clone();
        output.push(key);
        let mut fields = table_fields(&table);
        let mut root = self.rows_to_change(changed, key, secured.as_ref(), command)?;
        if scope.is_of_several(&table) {
            fields.push(Field { name: "tableoid".to_owned(), ty: SqlType::Reg(Reg::Oid) });
        }
        fields.push(Field { name: "row_key".to_owned(), ty: SqlType::Bytea });
        let (mut generated, mut checks, mut view_checks) = (Vec::new(), Vec::new(), Vec::new());
        if !assignments.is_empty() {
            generated = self.generated(&table, &scope)?;
            checks = self.checks(&table, &scope)?;
            if let Some(through) = &through {
                view_checks = through.checks(&table, &scope)?;
            }
            if let Some(secured) = &secured {
                view_checks.push(self.policy_check(secured, &scope, command, Written::Any)?);
            }
            checks.extend(view_checks.iter().cloned());
        }
        let mut predicates = current;
        // The key is no column of the row.
        let is_alone = from_clause.is_none() && predicate.iter().all(|it| it.columns_all(|id| id != key));
        let recheck = predicate.clone().filter(|_| is_alone).map(|it| scope.by_ordinal(it, &table));
        predicate.into_iter().for_each(|it| it.into_conjuncts(&mut predicates));
        let assignments = match from_clause {
            None => {
                if !predicates.is_empty() {
                    root = Logical::Filter { input: Box::new(root), predicates };
                }
                let by_ordinal = |(ordinal, value)| (ordinal, scope.by_ordinal(value, &table));
                assignments.into_iter().map(by_ordinal).collect()
            }
            Some(from_clause) => {
                // What RETURNING reads of the other tables stands behind the row, too.
                root = self.once_each(root, from_clause.root, predicates, scope.row_sign(&table, key))?;
                let mut behind = Behind { output: &mut output, fields: &mut fields };
                let (below, placed) = self.values_behind(root, &table, assignments, &mut behind);
                root = below;
                if let Some((exprs, _)) = &given {
                    self.read_behind(exprs, &scope, &mut behind);
                }
                placed
            }
        };
        let returning = given.map(|(exprs, fields)| self.returning_behind(exprs, fields, &scope, &output));
        // Over one relation without subqueries and barriers, a row that changed meanwhile is evaluated again by itself.
        let recheck = (is_alone && !has_barrier && self.statement.subqueries.is_empty()).then_some(recheck);
        let mut members = None;
        if scope.is_of_several(&table) {
            let (assignments, recheck) = (assignments.as_slice(), recheck.as_ref());
            let (returning, view_checks) = (returning.as_ref(), view_checks.as_slice());
            let change = Change { assignments, recheck, returning, view_checks, ..Change::default() };
            members = Some(self.members(&table, &change)?);
        }
        let source = Query { root, output, fields };
        Ok(BoundChange { table, source, recheck, assignments, generated, checks, returning, members })
    }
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
fn plain_values(query: &ast::Query) -> Option<&[Vec<ast::Expr>]> {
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
