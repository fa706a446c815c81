//! FROM: tables, names of WITH, subqueries, functions, joins.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::common_type;
use crate::bind::expressions::logical_types::common_domain;
use crate::bind::queries::qualifier::{self, SYSTEM_RELATION};
use crate::bind::queries::sampled::{SampledBy, sample};
use crate::bind::queries::scope::{Scope, ScopeColumn, Source, SourceColumn, StoredTable};
use crate::bind::state::Level;
use crate::bind::stored::implied::marked_operator;
use crate::bind::stored::record::{ColumnUse, Expansion, FIRST_NODE, Meaning};
use crate::bind::system::system_view;
use crate::bind::writes::rules::EVENT_ROWS;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Alias, JoinCondition, MergedColumn, Name, TableExpr};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::{JoinKind, ROW_KEY};
use orrery_types::catalog::{Catalog, Function};
use orrery_types::{CastContext, Reg, SqlType};
use std::rc::Rc;
use std::sync::Arc;

/// What messages and printed definitions call a subquery without an alias.
pub(crate) const UNNAMED_SUBQUERY: &str = "unnamed_subquery";

/// An item of FROM, or several joined.
struct Item {
    root: Logical,
    scope: Scope,
    /// Parameters in `root` for columns of items to the left that are not joined to it yet.
    free: Vec<(usize, Expr)>,
}

impl From<(Logical, Scope)> for Item {
    fn from((root, scope): (Logical, Scope)) -> Item {
        Item { root, scope, free: Vec::new() }
    }
}

/// Binds the items of one FROM clause.
pub(crate) struct FromBinder<'b, 'a> {
    pub(crate) binder: &'b mut Binder<'a>,
    /// The items to the left of the one being bound, which a LATERAL item sees.
    lateral: &'b [Rc<Scope>],
}

impl Binder<'_> {
    /// The comma list of FROM.
    pub(crate) fn bind_from_list(&mut self, from: &[TableExpr]) -> Result<(Logical, Rc<Scope>)> {
        let Item { root, scope, free } = FromBinder { binder: self, lateral: &[] }.bind_from_items(from)?;
        if !free.is_empty() {
            return Err(Error::internal("a LATERAL item without what it refers to"));
        }
        Ok((root, Rc::new(scope)))
    }

    /// A query under a name. A column that it gives twice becomes two: grouping sets tell them apart.
    pub(crate) fn derived(
        &mut self,
        query: Query,
        name: &Name,
        renamed: &[Name],
    ) -> Result<(Logical, Scope)> {
        let Query { mut root, mut output, fields } = query;
        // Out of FROM a literal is a text, and NULL where an outer join misses it.
        self.shared.literals.bare.retain(|it| !output.contains(&it.0));
        let mut exprs: Vec<(ColumnId, Expr)> = Vec::new();
        for place in 1..output.len() {
            let id = output[place];
            if output[..place].contains(&id) {
                let copy = self.common_column(&[id]);
                exprs.push((copy, self.column_expr(id)));
                output[place] = copy;
            }
        }
        if !exprs.is_empty() {
            root = Logical::Extend { input: Box::new(root), exprs };
        }
        let columns = fields.iter().zip(&output).map(|(field, id)| (field.name.as_str(), *id, field.ty));
        let scope = named(name, columns, renamed)?;
        self.shared.subqueries.push(root.columns());
        Ok((root, scope))
    }
}

impl FromBinder<'_, '_> {
    fn bind_from_items(&mut self, from: &[TableExpr]) -> Result<Item> {
        let mut all: Option<Item> = None;
        for item in from {
            let Some(left) = all else {
                all = Some(self.bind_from_item(item)?);
                continue;
            };
            let right = self.bind_beside(&left.scope, item)?;
            let left_root = self.binder.place_whole_rows(left.root)?;
            let (root, free) = join(left_root, right.root, JoinKind::Inner, Vec::new(), right.free);
            all = Some(Item { root, scope: left.scope.join(right.scope, table_at(item))?, free });
        }
        Ok(all.unwrap_or_else(|| (Logical::one_row(), Scope::default()).into()))
    }

    /// An item right of others, whose names it sees if it is LATERAL.
    fn bind_beside(&mut self, before: &Scope, item: &TableExpr) -> Result<Item> {
        let lateral = [self.lateral, &[Rc::new(before.clone())]].concat();
        FromBinder { binder: self.binder, lateral: &lateral }.bind_from_item(item)
    }

    /// Binds what sees the items to the left.
    fn bind_lateral(
        &mut self,
        bind: impl FnOnce(&mut Binder<'_>) -> Result<(Logical, Scope)>,
    ) -> Result<Item> {
        let mut seen = Scope::default();
        for scope in self.lateral {
            let mut scope = Scope { stored: Vec::new(), ..Scope::clone(scope) };
            seen.tell_apart(&mut scope);
            seen.append(scope);
        }
        let level = Level::forbidding("FROM clause of their own query level");
        let (_, result) = self.binder.inside(Rc::new(seen), level, bind);
        let ((root, scope), captures) = result?;
        let sees_left = captures.iter().any(|it| matches!(it.1, Expr::Column { .. }));
        let anew = (sees_left && is_volatile(&root)).then(|| self.binder.each_row_anew()).transpose()?;
        // A column of a query further outside is its parameter here as there.
        let free = captures.into_iter().map(|it| (it.0, it.1));
        Ok(Item {
            root,
            scope,
            free: free.filter(|it| matches!(it.1, Expr::Column { .. })).chain(anew).collect(),
        })
    }

    fn bind_from_item(&mut self, item: &TableExpr) -> Result<Item> {
        let mut bound = self.bind_by_kind(item)?;
        let table = if let TableExpr::Sampled { table, .. } = item { table } else { item };
        // An alias hides the relation from `schema.table.column`, even if it is the relation's own name.
        if let TableExpr::Table { alias: Some(_), .. } | TableExpr::Versions { alias: Some(_), .. } = table {
            bound.scope.relations.clear();
        }
        if !matches!(item, TableExpr::Join { .. }) {
            let (at, columns) = (range_of(item), bound.scope.columns.iter());
            self.binder.record(at, |it| drop(it.ranges.insert(at, columns.map(ColumnUse::from).collect())));
        }
        Ok(bound)
    }

    fn bind_by_kind(&mut self, item: &TableExpr) -> Result<Item> {
        match item {
            TableExpr::Table { name, alias, only } => {
                Ok(self.bind_from_table(name, alias.as_ref(), *only, None)?.into())
            }
            TableExpr::Versions { name, time, alias } => {
                Ok(self.bind_versions(name, time, alias.as_ref())?.into())
            }
            TableExpr::Subquery { query, lateral, alias, at } => {
                // Without an alias it gets a name that no text can spell, and that no other item has.
                let name = Name { text: qualifier::of_relation(*at, UNNAMED_SUBQUERY), at: *at };
                let unnamed = Alias { name, columns: Vec::new() };
                let alias = alias.as_ref().unwrap_or(&unnamed);
                self.binder.count_relation(*at)?;
                let mut level = Level::default();
                let child = &mut self.binder.at_level(&mut level);
                let bind = |binder: &mut Binder<'_>| {
                    binder.shared.keys.mark_inside(&alias.name);
                    let query = binder.query(query)?;
                    binder.derived(query, &alias.name, &alias.columns)
                };
                match lateral {
                    true => FromBinder { binder: child, lateral: self.lateral }.bind_lateral(bind),
                    false => bind(child).map(Item::from),
                }
            }
            TableExpr::Function { call, ordinality, alias, definitions } => self.bind_lateral(|binder| {
                binder.bind_from_function(call, *ordinality, alias.as_ref(), definitions)
            }),
            TableExpr::Value { value, ordinality, alias } => {
                self.bind_lateral(|binder| binder.value_in_from(value, *ordinality, alias.as_ref()))
            }
            TableExpr::Rows { calls, ordinality, alias } => {
                self.bind_lateral(|binder| binder.rows_from(calls, *ordinality, alias.as_ref()))
            }
            TableExpr::Inspected { inspection, query } => {
                Ok(self.binder.bind_inspection(*inspection, query)?.into())
            }
            TableExpr::Graph { query, alias } => {
                self.bind_by_kind(&self.binder.expand_graph_table(query, alias)?)
            }
            TableExpr::Sampled { table, sample } => Ok(self.bind_sampled(table, sample)?.into()),
            TableExpr::Aliased { inner, alias } => {
                let mut item = self.bind_from_item(inner)?;
                let all = || Expansion::Columns(item.scope.star().map(ColumnUse::from).collect());
                self.binder.record_star(alias.name.at, all);
                let columns = item.scope.star().map(|column| (&*column.name, column.id, column.ty));
                item.scope = named(&alias.name, columns, &alias.columns)?;
                Ok(item)
            }
            TableExpr::Join { left, right, kind, condition, at } => {
                self.bind_from_join(left, right, *kind, condition, *at)
            }
        }
    }

    pub(crate) fn bind_from_table(
        &mut self,
        name: &Name,
        alias: Option<&Alias>,
        only: bool,
        sampled: Option<SampledBy>,
    ) -> Result<(Logical, Scope)> {
        self.binder.count_relation(name.at)?;
        if name.text == EVENT_ROWS {
            return self.binder.event_rows();
        }
        let shown = &alias.map_or_else(|| name.own(), |alias| alias.name.clone());
        let renamed: &[Name] = alias.map_or(&[], |alias| &alias.columns);
        if self.binder.ctes.iter().all(|it| it.definition.name.text != name.text)
            && let Some(rows) = self.binder.transition_table(name)
        {
            return self.binder.derived(rows, shown, renamed);
        }
        if let Some(position) = self.binder.ctes.iter().rposition(|cte| cte.definition.name.text == name.text)
        {
            self.binder.record_meaning(name.at, || Meaning::NotInCatalog);
            let query = self.binder.cte_query(position, name.at)?;
            return self.binder.derived(query, shown, renamed);
        }
        let recursions = &self.binder.shared.with.recursions;
        let bound = recursions.last().and_then(|recursion| self.binder.ctes.get(recursion.cte));
        if bound.is_some_and(|cte| cte.definition.later.contains(&name.text)) {
            return Err(Error::unsupported("mutual recursion between WITH items").at(name.at));
        }
        if let Some(frame) = self.binder.bind_frame(name, shown, renamed)? {
            return Ok(frame);
        }
        if let Some((root, scope)) = self.bind_system_relation(name, shown, renamed)? {
            self.binder.record_meaning(name.at, || Meaning::NotInCatalog);
            return Ok((
                root,
                scope.of_object(0, std::iter::empty()).of_relation(SYSTEM_RELATION, &name.text),
            ));
        }
        if let Some(view) = self.binder.expanded_view(name) {
            let is_locked = self.binder.shared.keys.lock_of(shown).is_some();
            self.binder.access().require_usage(&view.name)?;
            self.binder.access().open_relation(view.id, is_locked)?;
            self.binder.shared.keys.mark_inside(shown);
            let query = self.binder.view_query(&view, name)?;
            let names = view.columns.iter().map(|column| column.name.clone()).collect();
            let (root, mut scope) = self.binder.derived(query, shown, renamed)?;
            scope.keep_names(names, renamed);
            self.binder.guard_columns(view.id, scope.columns.iter().map(|it| it.id));
            return Ok((
                root,
                scope.of_object(view.id, 0..view.columns.len()).of_relation(view.id, &view.name),
            ));
        }
        if let Some(sequence) =
            self.binder.catalog.sequence(&self.binder.names().stored(&name.text)).map(|it| it.id)
        {
            self.binder.access().require_usage(&self.binder.names().stored(&name.text))?;
            self.binder.access().require_read(sequence)?;
            return self.binder.sequence_in_from(sequence, shown, renamed);
        }
        let table = self.binder.names().table(name)?;
        self.binder.check_populated(&table)?;
        self.binder.add_base_tables(&table);
        let ids = self.binder.table_columns(&table);
        let shown_columns = || self.binder.catalog.access.shown_columns(&table);
        let columns =
            shown_columns().map(|(ordinal, column)| (column.name.as_str(), ids[ordinal], column.ty));
        let scope = named(shown, columns, renamed)?.of_relation(table.id.0, &table.name);
        let mut scope = scope.of_object(table.id.0, shown_columns().map(|it| it.0));
        scope.keep_names(shown_columns().map(|it| it.1.name.clone()).collect(), renamed);
        let nullable = (self.binder.nullable_count > 0).then(|| ids.clone());
        let name = scope.tables[0].clone();
        let (id, row_table, is_joined) = (table.id.0, None, false);

        let key = (self.binder.shared.keys.are_wanted || sampled.is_some())
            .then(|| self.binder.column(SqlType::Bytea));
        scope.stored.push(StoredTable { name, id, row_table, nullable, key, changed_by: None, is_joined });
        if !only && self.binder.catalog.has_children(&table) {
            let row_table = self.binder.column(SqlType::Reg(Reg::Oid));
            scope.stored[0].row_table = Some(row_table);
            let marked = self.binder.marked_members(&table, shown, row_table, key)?;
            let root = self.binder.whole_table(&table, &ids, row_table, key.or(marked))?;
            let number = Expr::Column { id: row_table, ty: SqlType::Reg(Reg::Oid) };
            return Ok((
                self.binder.readable(&table, &ids, sample(root, sampled, key, number), marked.is_some())?,
                scope,
            ));
        }
        self.binder.for_table(&table).record_hidden(&ids)?;
        let mut columns: Vec<(usize, ColumnId)> = ids.iter().copied().enumerate().collect();
        let marked = self.binder.marked(&table, shown)?;
        columns.extend(marked.into_iter().chain(key).map(|key| (ROW_KEY, key)));
        let number = crate::bind::system_columns::number_of(table.id.0);
        let rows = sample(Logical::Scan { table: table.clone(), columns }, sampled, key, number);
        Ok((
            self.binder.readable(&table, &ids, rows, self.binder.shared.keys.lock_of(shown).is_some())?,
            scope,
        ))
    }

    fn bind_system_relation(
        &mut self,
        name: &Name,
        shown: &Name,
        renamed: &[Name],
    ) -> Result<Option<(Logical, Scope)>> {
        if let Some(found) = self.binder.bind_written(name, shown, renamed)? {
            return Ok(Some(self.binder.with_number(name, found)));
        }
        if let Some(view) = system_view(name) {
            return self.binder.bind_system_view(view, shown, renamed).map(Some);
        }
        let Some(view) = self.binder.names().catalog_view(name)? else { return Ok(None) };
        let found = self.binder.bind_catalog_view(view, shown, renamed)?;
        Ok(Some(self.binder.with_number(name, found)))
    }

    fn bind_from_join(
        &mut self,
        left: &TableExpr,
        right: &TableExpr,
        kind: ast::JoinKind,
        condition: &JoinCondition,
        at: u32,
    ) -> Result<Item> {
        let (left, right) = self.bind_sides(left, right, kind)?;
        let (left_scope, right_scope) = (left.scope, right.scope);
        let (mut scope, on, merged) = match condition {
            JoinCondition::None => (left_scope.join(right_scope, at)?, Vec::new(), Vec::new()),
            JoinCondition::On(expr) => {
                let scope = Rc::new(left_scope.join(right_scope, at)?);
                let condition = self
                    .binder
                    .in_clause("JOIN conditions", |binder| binder.condition(&scope, expr, "JOIN/ON"));
                let mut on = Vec::new();
                condition?.into_conjuncts(&mut on);
                (Rc::unwrap_or_clone(scope), on, Vec::new())
            }
            JoinCondition::Using(names, alias) => {
                let columns: Vec<_> = names.iter().map(UsingColumn::by_name).collect();
                self.join_using(left_scope, right_scope, &columns, (kind, alias.as_ref()), at)?
            }
            JoinCondition::Merged(columns, alias) => {
                let catalog = self.binder.catalog;
                let columns: Vec<_> =
                    columns.iter().map(|column| UsingColumn::resolved(catalog, column)).collect();
                self.join_using(left_scope, right_scope, &columns, (kind, Some(alias)), at)?
            }
            JoinCondition::Natural => {
                let names: Vec<Name> = left_scope
                    .star()
                    .filter(|column| right_scope.star().any(|other| other.name == column.name))
                    .map(|column| Name { text: column.name.to_string(), at })
                    .collect();
                let columns: Vec<_> = names.iter().map(UsingColumn::by_name).collect();
                self.join_using(left_scope, right_scope, &columns, (kind, None), at)?
            }
        };
        scope.stored.iter_mut().for_each(|table| table.is_joined = true);
        let left_root = self.binder.place_whole_rows(left.root)?;
        let left_columns = left_root.columns();
        let sees_left =
            |it: &(usize, Expr)| it.1.has_columns() && it.1.columns_all(|id| left_columns.contains(&id));
        if matches!(kind, ast::JoinKind::Right | ast::JoinKind::Full) && right.free.iter().any(sees_left) {
            let message = "the combining JOIN type must be INNER or LEFT for a LATERAL reference";
            return Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(at));
        }
        let (root, mut free) = match kind {
            ast::JoinKind::Inner | ast::JoinKind::Cross => {
                join(left_root, right.root, JoinKind::Inner, on, right.free)
            }
            ast::JoinKind::Left => join(left_root, right.root, JoinKind::Left, on, right.free),
            // The columns are found by id, so the sides may change places.
            ast::JoinKind::Right => {
                let (root, _) = join(right.root, left_root, JoinKind::Left, on, Vec::new());
                (root, right.free)
            }
            ast::JoinKind::Full => {
                let (root, _) = join(left_root, right.root, JoinKind::Full, on, Vec::new());
                (root, right.free)
            }
        };
        free.extend(left.free);
        let root =
            if merged.is_empty() { root } else { Logical::Extend { input: Box::new(root), exprs: merged } };
        Ok(Item { root, scope, free })
    }

    /// The sides of a join, the second of which sees the first.
    fn bind_sides(
        &mut self,
        left: &TableExpr,
        right: &TableExpr,
        kind: ast::JoinKind,
    ) -> Result<(Item, Item)> {
        let (nullable_left, nullable_right) = match kind {
            ast::JoinKind::Inner | ast::JoinKind::Cross => (0, 0),
            ast::JoinKind::Left => (0, 1),
            ast::JoinKind::Right => (1, 0),
            ast::JoinKind::Full => (1, 1),
        };
        let (lateral, enclosing) = (self.lateral, self.binder.nullable_count);
        let binder = &mut Binder { nullable_count: enclosing + nullable_left, ..self.binder.child() };
        let left = FromBinder { binder, lateral }.bind_from_item(left)?;
        let binder = &mut Binder { nullable_count: enclosing + nullable_right, ..self.binder.child() };
        let right = FromBinder { binder, lateral }.bind_beside(&left.scope, right)?;
        Ok((left, right))
    }

    /// The scope, the conditions, and the merged columns that have another type than either side's.
    fn join_using(
        &mut self,
        mut left: Scope,
        mut right: Scope,
        columns: &[UsingColumn<'_>],
        (kind, alias): (ast::JoinKind, Option<&Name>),
        at: u32,
    ) -> Result<UsingJoin> {
        let mut on = Vec::with_capacity(columns.len());
        let mut merged: Vec<ScopeColumn> = Vec::with_capacity(columns.len());
        let (mut casts, mut pairs) = (Vec::new(), Vec::new());
        for UsingColumn { name, sides, operator } in columns {
            let find = |scope: &Scope, (table, own), side: &str| match scope.find(table, own)? {
                Some(column) => Ok(column.clone()),
                None => {
                    let message = format!(
                        "column \"{}\" specified in USING clause does not exist in {side} table",
                        name.text
                    );
                    Err(Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at))
                }
            };
            let (a, b) = (find(&left, sides[0], "left")?, find(&right, sides[1], "right")?);
            self.binder.read_column(a.id)?;
            self.binder.read_column(b.id)?;
            pairs.push([ColumnUse::from(&a), ColumnUse::from(&b)]);
            let sides =
                vec![(self.binder.column_expr(a.id), name.at), (self.binder.column_expr(b.id), name.at)];
            let operator = match operator {
                Some(stored) => Some(Arc::clone(stored)),
                None => self.binder.operator_of_row("=", &sides, name.at)?,
            };
            on.push(match operator {
                Some(operator) => {
                    self.binder.record(at, |recorder| {
                        recorder.merging_operators.insert((at, merged.len()), operator.id);
                    });
                    self.binder.operator_call(&operator, sides, name.at)?
                }
                None => self.binder.built_in_operator("=", sides, name.at)?,
            });
            // The side that has no made-up NULLs gives the value; of an inner join, the one that has the common type.
            let ty = common_type(self.binder.catalog, "JOIN/USING", &[(a.ty, name.at), (b.ty, name.at)])?;
            let inner = matches!(kind, ast::JoinKind::Inner | ast::JoinKind::Cross);
            let full = kind == ast::JoinKind::Full;
            let takes_right = kind == ast::JoinKind::Right || inner && a.ty != ty && b.ty == ty;
            let kept = if takes_right { &b } else { &a };
            let mut column = ScopeColumn { table: None, merged: false, ..kept.clone() };
            if full {
                let a =
                    self.binder.coerce(self.binder.column_expr(a.id), ty, CastContext::Implicit, name.at)?;
                let b =
                    self.binder.coerce(self.binder.column_expr(b.id), ty, CastContext::Implicit, name.at)?;
                (column.id, column.ty) = (self.binder.column(ty), ty);
                self.binder.inherit_type(column.id, [&a, &b]);
                casts.push((column.id, Expr::Coalesce { args: vec![a, b], ty }));
            } else if column.ty != ty {
                let cast = self.binder.coerce(
                    self.binder.column_expr(column.id),
                    ty,
                    CastContext::Implicit,
                    name.at,
                )?;
                (column.id, column.ty) = (self.binder.column(ty), ty);
                self.binder.inherit_type(column.id, [&cast]);
                casts.push((column.id, cast));
            }
            if column.id != kept.id {
                column.source = Source { range: at, column: SourceColumn::Derived(merged.len() as u32) };
            }
            // The merged column may be that of one side, so that GROUP BY can name either. That side then loses its domain too.
            let known = &mut self.binder.shared.statement.columns;
            known[column.id].domain = common_domain([known[a.id].domain, known[b.id].domain]);
            let other = if takes_right { a.id } else { b.id };
            self.binder.shared.literals.merged_with.push((column.id, other));
            merged.push(column);
            for column in left.columns.iter_mut().filter(|column| column.id == a.id) {
                column.merged = true;
            }
            for column in right.columns.iter_mut().filter(|column| column.id == b.id) {
                column.merged = true;
            }
        }
        // A column merged before has no table name left to be found by.
        left.columns.retain(|column| !(column.merged && column.table.is_none()));
        right.columns.retain(|column| !(column.merged && column.table.is_none()));
        let mut scope = left.join(right, at)?;
        if let Some(alias) = alias {
            // Its columns are the merged ones alone, found by its name only.
            let mut own = named(alias, merged.iter().map(|it| (&*it.name, it.id, it.ty)), &[])?;
            own.columns.iter_mut().for_each(|it| it.merged = true);
            own.set_range(at);
            scope = scope.join(own, alias.at)?;
        }
        merged.append(&mut scope.columns);
        scope.columns = merged;
        self.binder.record(at, |recorder| drop(recorder.merged.insert(at, pairs)));
        Ok((scope, on, casts))
    }
}

/// A column of USING: its name, and how each side calls it.
struct UsingColumn<'n> {
    name: &'n Name,
    sides: [(Option<&'n Name>, &'n Name); 2],
    /// The user's `=` that a stored definition compares them by.
    operator: Option<&'n Arc<Function>>,
}

impl<'n> UsingColumn<'n> {
    fn by_name(name: &'n Name) -> Self {
        UsingColumn { name, sides: [(None, name); 2], operator: None }
    }

    fn resolved(catalog: &'n Catalog, MergedColumn { name, left, right }: &'n MergedColumn) -> Self {
        let mark = marked_operator(catalog, right);
        let right = mark.map_or(right, |(_, column)| column);
        let side = |expr: &'n ast::Expr| match &expr.kind {
            ast::ExprKind::Column { table, name } => (table.as_ref(), name),
            _ => (None, name),
        };
        UsingColumn { name, sides: [side(left), side(right)], operator: mark.map(|(operator, _)| operator) }
    }
}

/// See `join_using`.
type UsingJoin = (Scope, Vec<Expr>, Vec<(ColumnId, Expr)>);

/// A join; where the right side has columns of the left as parameters (`free`), a dependent one. Gives with it the
/// parameters for columns that are of neither side.
fn join(
    left: Logical,
    right: Logical,
    kind: JoinKind,
    on: Vec<Expr>,
    free: Vec<(usize, Expr)>,
) -> (Logical, Vec<(usize, Expr)>) {
    let columns = left.columns();
    let (args, free): (Vec<_>, Vec<_>) =
        free.into_iter().partition(|it| it.1.columns_all(|id| columns.contains(&id)));
    let (left, right) = (Box::new(left), Box::new(right));
    let root = if args.is_empty() {
        Logical::Join { left, right, kind, on }
    } else {
        Logical::Apply { left, right, kind, on, args }
    };
    (root, free)
}

fn table_at(item: &TableExpr) -> u32 {
    match item {
        TableExpr::Table { name, alias, .. } | TableExpr::Versions { name, alias, .. } => {
            alias.as_ref().map_or(name.at, |alias| alias.name.at)
        }
        TableExpr::Function { alias, .. }
        | TableExpr::Rows { alias, .. }
        | TableExpr::Value { alias, .. } => alias.as_ref().map_or(item.at(), |alias| alias.name.at),
        TableExpr::Inspected { query, .. } => query.at,
        TableExpr::Sampled { table, .. } => table_at(table),
        TableExpr::Subquery { at, .. } | TableExpr::Join { at, .. } => *at,
        TableExpr::Aliased { alias, .. } | TableExpr::Graph { alias, .. } => alias.name.at,
    }
}

/// The position that stands for the item in the [`Source`] of its columns.
pub(crate) fn range_of(item: &TableExpr) -> u32 {
    match item {
        TableExpr::Subquery { alias: Some(alias), .. } => alias.name.at,
        other => table_at(other),
    }
}

/// A scope of one table.
pub(crate) fn named<'n>(
    table: &Name,
    columns: impl Iterator<Item = (&'n str, ColumnId, SqlType)>,
    renamed: &[Name],
) -> Result<Scope> {
    let shown: Rc<str> = Rc::from(table.text.as_str());
    let mut scope = Scope { tables: vec![shown.clone()], ..Scope::default() };
    let mut names = renamed.iter();
    for (name, id, ty) in columns {
        let name = names.next().map_or(name, |name| name.text.as_str());
        scope.columns.push(ScopeColumn {
            table: Some(shown.clone()),
            name: Rc::from(name),
            id,
            ty,
            merged: false,
            source: Source { range: table.at, column: SourceColumn::Derived(scope.columns.len() as u32) },
        });
    }
    if table.at >= FIRST_NODE {
        scope.set_range(table.at);
    }
    if names.next().is_some() {
        return Err(too_many_names(table, scope.columns.len(), renamed.len()));
    }
    Ok(scope)
}

fn too_many_names(table: &Name, has: usize, given: usize) -> Error {
    let message =
        format!("table \"{}\" has {has} columns available but {given} columns specified", table.text);
    Error::new(SqlState::INVALID_COLUMN_REFERENCE, message).at(table.at)
}

pub(crate) fn rename_fields(query: &mut Query, name: &Name, columns: &[Name]) -> Result<()> {
    if columns.len() > query.fields.len() {
        return Err(too_many_names(name, query.fields.len(), columns.len()));
    }
    for (field, column) in query.fields.iter_mut().zip(columns) {
        field.name.clone_from(&column.text);
    }
    Ok(())
}

/// Whether a volatile function is anywhere in it.
pub(crate) fn is_volatile(root: &Logical) -> bool {
    matches!(root, Logical::LockRows { .. })
        || root.exprs().into_iter().any(Expr::is_volatile)
        || root.inputs().into_iter().any(is_volatile)
}
