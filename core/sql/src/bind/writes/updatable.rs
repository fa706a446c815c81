//! Views that INSERT, UPDATE and DELETE go through: those over one table, or over one such view, whose columns are the table's or
//! are computed of them, with a condition or without.
//!
//! The statement is bound over the table. Its clauses see the view's columns: one that is the table's by that column's id, one that
//! is computed by an id of its own, which [`TableScope::by_ordinal`] puts the expression back for.

use crate::bind::access::Target;
use crate::bind::binder::Binder;
use crate::bind::definitions::materialized::refuse_change;
use crate::bind::definitions::views::column_places;
use crate::bind::queries::scope::{Scope, ScopeColumn, Source, SourceColumn};
use crate::bind::state::Level;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, without_positions};
use orrery_base::{Cause, Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Name, SetExpr, TableExpr};
use orrery_plan::logical::Logical;
use orrery_plan::{Field, Rule};
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Catalog, CheckOption, Ref, Table, View};
use std::rc::Rc;
use std::sync::Arc;

/// What a statement does to a relation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Insert,
    Update,
    Delete,
    /// MERGE, with what its clauses do.
    Merge {
        inserts: bool,
        updates: bool,
        deletes: bool,
    },
}

/// The table that a statement changes, and what the statement sees of it.
pub(crate) struct Changed {
    pub(crate) table: Arc<Table>,
    pub(crate) scope: TableScope,
    /// The view that stands between them.
    pub(crate) through: Option<Through>,
    pub(crate) target: Target,
}

/// A view as a way to its table's rows.
pub(crate) struct Through {
    view: Arc<View>,
    verb: Verb,
    /// The ordinal in the table of each of its columns that is one.
    ordinals: Vec<Option<usize>>,
    /// Its condition and those of the views below it, the lowest first.
    conditions: Vec<Condition>,
    /// It, or a view below it, is a security barrier.
    pub(crate) is_barrier: bool,
}

struct Condition {
    view: String,
    predicate: Expr,
    /// New rows must fulfil it.
    checked: bool,
}

impl Verb {
    fn operations(self) -> Vec<Operation> {
        match self {
            Verb::Insert => vec![Operation::Insert],
            Verb::Update => vec![Operation::Update],
            Verb::Delete => vec![Operation::Delete],
            Verb::Merge { inserts, updates, deletes } => {
                [(inserts, Operation::Insert), (updates, Operation::Update), (deletes, Operation::Delete)]
                    .into_iter()
                    .filter_map(|(is_done, operation)| is_done.then_some(operation))
                    .collect()
            }
        }
    }

    /// How it is said before the relation, and before a column.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Verb::Insert => ("insert into", "insert into"),
            Verb::Update => ("update", "update"),
            Verb::Delete => ("delete from", "delete from"),
            Verb::Merge { .. } => ("merge into", "merge into"),
        }
    }

    fn not_updatable(self, view: &str, why: &str) -> Error {
        let (doing, event) = match self {
            Verb::Insert | Verb::Merge { inserts: true, .. } => ("inserting into", "INSERT"),
            Verb::Update | Verb::Merge { updates: true, .. } => ("updating", "UPDATE"),
            Verb::Delete | Verb::Merge { .. } => ("deleting from", "DELETE"),
        };
        let hint = format!(
            "To enable {doing} the view, provide an INSTEAD OF {event} trigger or an unconditional ON {event} DO INSTEAD rule."
        );
        let message = format!("cannot {} view \"{view}\"", self.words().0);
        Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_detail(format!("{why} not automatically updatable."))
            .with_hint(hint)
    }
}

impl DmlBinder<'_, '_> {
    /// The table that a name leads to. Errors: 42P01, 42809; 55000 for a view that no row can be changed through.
    pub(crate) fn changed(
        &mut self,
        (name, only): (&Name, bool),
        alias: Option<&Name>,
        verb: Verb,
    ) -> Result<Changed> {
        let shown = alias.map_or_else(|| name.own().text, |alias| alias.text.clone());
        let at = alias.unwrap_or(name).at;
        let Some(view) = self.catalog.view(&self.binder.names().stored(&name.text)).cloned() else {
            let table = self.binder.names().table(name)?;
            refuse_change(self.catalog, &table, name)?;
            // Only a partitioned table's new rows go elsewhere than into it. A hypertable's are routed without a plan for each chunk.
            let is_several = match verb {
                Verb::Insert => table.is_partitioned() && !table.is_hypertable(),
                Verb::Merge { .. } if table.is_partitioned() => true,
                _ => !only && self.catalog.has_children(&table),
            };
            let scope = if is_several {
                TableScope::of_several(self.binder, &table, &shown)
            } else {
                TableScope::new(self.binder, &table, &shown)
            };
            let target = self.target(table.id.0, &scope.ids);
            return Ok(Changed { table, scope: scope.at(at), through: None, target });
        };
        self.binder.access().require_usage(&view.name)?;
        if let Some(table) = self.view_as_target(&view, &verb.operations(), name.at)? {
            let scope = TableScope::new(self.binder, &table, &shown).at(at);
            return Ok(Changed { target: self.target(view.id, &scope.ids), table, scope, through: None });
        }
        let parsed = orrery_parse::stored::statements(&view.query)?.pop();
        let Some(parsed) = parsed else { return Err(Error::corrupt("a view has no query")) };
        let ast::Statement::Query(query) = &*parsed.statement else {
            return Err(Error::corrupt("a view is no query"));
        };
        let (select, below) = plain(query).map_err(|why| verb.not_updatable(names_last(&view), why))?;

        if self.binder.views.contains(&view.id) {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", view.name);
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message).at(name.at));
        }
        let first_subquery = self.binder.shared.statement.subqueries.len();
        let child = &mut Binder {
            actor: &self.binder.access().actor_in_view(&view),
            views: &[self.binder.views, &[view.id]].concat(),
            ctes: &mut Vec::new(),
            outer: &mut Vec::new(),
            hidden: &[],
            level: &mut Level::default(),
            ..self.binder.child()
        };
        child.enter_level(name.at)?;
        let bound = DmlBinder::new(child).view_parts(select, below, verb);
        self.binder.leave_level();
        for subquery in &mut self.binder.shared.statement.subqueries[first_subquery..] {
            crate::bind::definitions::views::without_positions(&mut subquery.root);
        }

        let (below, fields, exprs, predicate) = bound
            .map_err(|error| self.binder.outdated_definition(view.id, aggregated(error, &view, verb)))?;
        self.binder.shared.texts.push(parsed);
        let places = column_places(&view, &fields)?;
        let exprs: Vec<Expr> = places.into_iter().map(|place| exprs[place].clone()).collect();
        let node_count = exprs.iter().chain(&predicate).map(|it| below.scope.expanded_node_count(it)).sum();
        self.binder.shared.limits.check_size(node_count, name.at)?;
        let changed = self.through(view, below, exprs, predicate, &shown, verb);
        Ok(Changed { scope: changed.scope.at(at), ..changed })
    }

    /// What a view selects from, its columns and its condition.
    #[allow(clippy::type_complexity, reason = "the parts of one thing, taken apart at once")]
    fn view_parts(
        &mut self,
        select: &ast::Select,
        (name, alias): (&Name, Option<&Name>),
        verb: Verb,
    ) -> Result<(Changed, Vec<Field>, Vec<Expr>, Option<Expr>)> {
        let below = self.changed((name, false), alias, verb)?;
        let first_subquery = self.binder.shared.statement.subqueries.len();
        let orrery_plan::Returning { exprs, fields, .. } =
            self.binder.unshown_items(&below.scope.scope, &select.items)?;
        if self.binder.shared.statement.subqueries.len() > first_subquery {
            return Err(Error::unsupported("changes through a view with a subquery among its columns"));
        }
        self.binder.level.forbidden = Some("WHERE");
        let filter = select.filter.as_ref();
        let predicate =
            filter.map(|it| self.binder.condition(&below.scope.scope, it, "WHERE")).transpose()?;
        Ok((below, fields, exprs, predicate))
    }

    fn through(
        &mut self,
        view: Arc<View>,
        below: Changed,
        exprs: Vec<Expr>,
        predicate: Option<Expr>,
        shown: &str,
        verb: Verb,
    ) -> Changed {
        let Changed { table, mut scope, through, mut target } = below;
        let shown: Rc<str> = Rc::from(shown);
        let (mut columns, mut ordinals) = (Vec::new(), Vec::new());
        for (column, expr) in view.columns.iter().zip(exprs) {
            let (id, ty) = match &expr {
                Expr::Column { id, ty } => (*id, *ty),
                _ => {
                    let (id, ty) = (self.binder.column_of(&expr), expr.ty());
                    let expr = scope.expanded(without_positions(expr));
                    scope.computed.push((id, expr));
                    (id, ty)
                }
            };
            ordinals.push(scope.ids.iter().position(|known| *known == id));
            let name = Rc::from(column.name.as_str());
            let column = SourceColumn::Attribute { of: view.id, place: columns.len() as u32 };
            let source = Source { range: Source::OWN, column };
            columns.push(ScopeColumn { table: Some(shown.clone()), name, id, ty, merged: false, source });
        }
        let ids: Vec<_> = columns.iter().map(|it| it.id).collect();
        self.pass_through(&mut target, view.id, &ids, ordinals.clone());
        let is_barrier =
            self.catalog.access.of(view.id).is_barrier || through.as_ref().is_some_and(|it| it.is_barrier);
        let seen = Scope { columns, tables: vec![shown], ..Scope::default() };
        scope.scope = Rc::new(seen.of_relation(view.id, &view.name));
        let mut conditions = through.map_or_else(Vec::new, |through| through.conditions);
        if let Some(predicate) = predicate {
            let name = names_last(&view).to_owned();
            let checked = view.check_option.is_some();
            conditions.push(Condition { view: name, predicate: without_positions(predicate), checked });
        }
        if view.check_option == Some(CheckOption::Cascaded) {
            conditions.iter_mut().for_each(|condition| condition.checked = true);
        }
        Changed {
            table,
            scope,
            through: Some(Through { view, verb, ordinals, conditions, is_barrier }),
            target,
        }
    }
}

impl Through {
    /// The name in the table of a column that a statement gives a value to. Errors: 42703; 0A000 for a computed one.
    fn name_below(&self, table: &Table, name: &Name) -> Result<Name> {
        let view = names_last(&self.view);
        let place = match Ref::of(&name.text) {
            Some(Ref::Attribute { place, .. }) => Some(place as usize).filter(|it| *it < self.ordinals.len()),
            _ => self.view.columns.iter().position(|column| column.name == name.text),
        };
        let Some(place) = place else {
            let message = format!("column \"{}\" of relation \"{view}\" does not exist", name.text);
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at));
        };
        match self.ordinals[place] {
            Some(ordinal) => Ok(Name { text: table.columns[ordinal].name.clone(), at: name.at }),
            None => Err(self.computed(&name.text)),
        }
    }

    fn computed(&self, column: &str) -> Error {
        let message = format!(
            "cannot {} column \"{column}\" of view \"{}\"",
            self.verb.words().1,
            names_last(&self.view)
        );
        Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_detail("View columns that are not columns of their base relation are not updatable.")
    }

    /// The columns that INSERT names, by their names in the table; all of the view when it names none. Errors: 42703; 0A000 for a
    /// computed one that a row of this width reaches.
    pub(crate) fn targets(&self, table: &Table, names: &[Name], width: usize) -> Result<Vec<Name>> {
        if !names.is_empty() {
            return names.iter().map(|name| self.name_below(table, name)).collect();
        }
        let all = self.view.columns.iter().take(width.max(1));
        all.map(|column| self.name_below(table, &Name { text: column.name.clone(), at: 0 })).collect()
    }

    /// SET with the table's names in place of the view's. Errors: 42703; 0A000 for a computed column.
    pub(crate) fn assignments(
        &self,
        table: &Table,
        assignments: &[ast::Assignment],
    ) -> Result<Vec<ast::Assignment>> {
        let below = |assignment: &ast::Assignment| {
            let column = self.name_below(table, &assignment.column)?;
            Ok(ast::Assignment { column, ..assignment.clone() })
        };
        assignments.iter().map(below).collect()
    }

    /// ON CONFLICT with the table's names. Errors: 42703; 0A000 for a computed column.
    pub(crate) fn on_conflict(&self, table: &Table, given: &ast::OnConflict) -> Result<ast::OnConflict> {
        let mut given = given.clone();
        if let ast::ConflictTarget::Keys { keys, .. } = &mut given.target {
            for key in keys {
                match key {
                    ast::IndexKey::Column(name) => *name = self.name_below(table, name)?,
                    ast::IndexKey::Expr(..) => {
                        return Err(Error::unsupported("ON CONFLICT (expression) of a view"));
                    }
                }
            }
        }
        if let Some(update) = &mut given.update {
            update.assignments = self.assignments(table, &update.assignments)?;
        }
        Ok(given)
    }

    /// What rows must fulfil to be seen by the statement.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = Expr> + '_ {
        self.conditions.iter().map(|condition| condition.predicate.clone())
    }

    /// The rows that fulfil them, each condition under a barrier for those above it.
    pub(crate) fn above_barriers(&self, rows: Logical, scope: &TableScope) -> Logical {
        self.conditions().fold(rows, |rows, it| {
            Logical::Filter { input: Box::new(rows), predicates: vec![scope.expanded(it)] }.barrier()
        })
    }

    /// What new rows must fulfil (WITH CHECK OPTION). Errors: 0A000 for
    /// conditions with subqueries.
    pub(crate) fn checks(&self, table: &Table, scope: &TableScope) -> Result<Vec<(Rule, Expr)>> {
        let mut checks = Vec::new();
        for Condition { view, predicate, .. } in self.conditions.iter().filter(|it| it.checked) {
            if predicate.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
                return Err(Error::unsupported("WITH CHECK OPTION over a condition with a subquery"));
            }
            // NULL does not pass.
            let is_true = Expr::Case {
                branches: vec![(predicate.clone(), Expr::bool(true))],
                otherwise: Box::new(Expr::bool(false)),
                ty: orrery_types::SqlType::Bool,
            };
            checks.push((Rule::View(view.to_string()), scope.by_ordinal(is_true, table)));
        }
        Ok(checks)
    }
}

fn names_last(view: &View) -> &str {
    orrery_types::names::last(&view.name)
}

/// A query of one relation that is nothing but columns and a condition; or why it is none.
#[allow(clippy::type_complexity, reason = "the relation's name and alias")]
pub(crate) fn plain(
    query: &ast::Query,
) -> std::result::Result<(&ast::Select, (&Name, Option<&Name>)), &'static str> {
    let ast::Query { with, body, order_by: _, limit, offset, with_ties: _, locks: _, at: _ } = query;
    let select = match body {
        _ if !with.is_empty() => return Err("Views containing WITH are"),
        _ if limit.is_some() || offset.is_some() => return Err("Views containing LIMIT or OFFSET are"),
        SetExpr::Query(inner) => return plain(inner),
        SetExpr::SetOperation { .. } => return Err("Views containing UNION, INTERSECT, or EXCEPT are"),
        SetExpr::Values { .. } => return Err("Views that do not select from a single table or view are"),
        SetExpr::Select(select) => select,
    };
    if select.distinct || !select.distinct_on.is_empty() {
        return Err("Views containing DISTINCT are");
    }
    if !select.group_by.is_empty() {
        return Err("Views containing GROUP BY are");
    }
    if select.qualify.is_some() {
        return Err("Views containing QUALIFY are");
    }
    if select.having.is_some() {
        return Err("Views containing HAVING are");
    }
    match select.from.as_slice() {
        [TableExpr::Table { name, alias, only: false }]
            if alias.as_ref().is_none_or(|it| it.columns.is_empty()) =>
        {
            Ok((select, (name, alias.as_ref().map(|alias| &alias.name))))
        }
        _ => Err("Views that do not select from a single table or view are"),
    }
}

/// Whether a view can be written through, as far as its text and the views below it say.
pub(crate) fn is_updatable(catalog: &Catalog, view: &View) -> bool {
    let Ok(parsed) = orrery_parse::stored::statements(&view.query) else { return false };
    let Some(ast::Statement::Query(query)) = parsed.last().map(|it| &*it.statement) else { return false };
    let Ok((select, _)) = plain(query) else { return false };
    let computes_over_rows = |item: &ast::SelectItem| match item {
        ast::SelectItem::Expr { expr: ast::Expr { kind: ast::ExprKind::Function(call), .. }, .. } => {
            call.over.is_some() || !orrery_expr::functions::aggregates(&call.name.text).is_empty()
        }
        _ => false,
    };
    let is_written = |id: &u32| match catalog.views.values().find(|it| it.id == *id) {
        Some(below) => is_updatable(catalog, below),
        None => catalog.table_by_id(*id).is_some() && !catalog.materialized.contains_key(id),
    };
    !select.items.iter().any(computes_over_rows) && view.depends.iter().any(is_written)
}

/// What the binder says of aggregates and their like in a view's columns is a reason, not an error of the statement's.
fn aggregated(error: Error, view: &View, verb: Verb) -> Error {
    let why = match error.code() {
        SqlState::GROUPING_ERROR => "Views that return aggregate functions are",
        SqlState::WINDOWING_ERROR => "Views that return window functions are",
        _ if error.is_caused_by(Cause::MisplacedSetFunction) => {
            "Views that return set-returning functions are"
        }
        // Positions inside the stored text are not the statement's.
        code if error.position().is_some() => return Error::new(code, error.message()),
        _ => return error,
    };
    verb.not_updatable(names_last(view), why)
}
