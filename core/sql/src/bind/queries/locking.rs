//! SELECT … FOR UPDATE and the like over one table (over others: [`crate::bind::marks`]), whose rows are locked after ORDER BY and before LIMIT. What the query gives
//! is computed from the rows as they are once they are locked.

use crate::bind::binder::Binder;
use crate::bind::expressions::names::output_name;
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use crate::bind::writes::dml::TableScope;
use orrery_base::kv::Wait;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind, Locking, Name, OrderItem, Select, SelectItem, SetExpr, TableExpr};
use orrery_plan::ROW_KEY;
use orrery_plan::Returning;
use orrery_plan::logical::{LockRows, Logical, Query, RowMark};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use std::rc::Rc;
use std::sync::Arc;

/// Errors: 0A000.
pub(crate) fn refuse<T>(lock: &Locking, what: &str) -> Result<T> {
    Err(Error::unsupported(format!("row locking clause with {what}")).at(lock.at))
}

impl Binder<'_> {
    /// A SELECT whose rows are locked. Errors: 0A000 for anything but plain rows of one table; 42P01 when OF names another.
    pub(crate) fn locked(
        &mut self,
        body: &SetExpr,
        order_by: &[OrderItem],
        locks: &[Locking],
        is_cursor: bool,
    ) -> Result<(Query, Rc<Scope>)> {
        let [lock, ..] = locks else { return Err(Error::internal("no row locking clause")) };
        let SetExpr::Select(select) = body else { return refuse(lock, "anything but a SELECT") };
        let is_one_table =
            !is_cursor && !self.shared.keys.marks.wants_more() && self.is_one_table(&select.from);
        let keys: Option<Vec<_>> =
            order_by.iter().map(|it| Some((sort_key(&it.expr, &select.items)?, it))).collect();
        let Some(keys) = keys.filter(|_| is_one_table) else {
            return self.locked_many(select, order_by, locks, is_cursor);
        };
        if let Some(clause) = unlockable_clause(select) {
            return refuse(lock, clause);
        }
        let Select { items, from, filter, .. } = &**select;
        let [TableExpr::Table { name, alias, .. }] = from.as_slice() else {
            return Err(Error::internal("a FROM of other things than one table"));
        };
        let shown = &alias.as_ref().map_or_else(|| name.own(), |alias| alias.name.clone());
        let lock = strongest(locks, shown)?;
        self.count_relation(name.at)?;
        let table = self.names().table(name)?;
        self.access().open_relation(table.id.0, true)?;
        let mut level = Level::default();
        let child = &mut self.at_level(&mut level);
        let scope = TableScope::new(child, &table, &shown.text).at(shown.at);
        let key = child.column(SqlType::Bytea);
        child.for_table(&table).record_hidden(&scope.ids)?;
        let mut columns: Vec<_> = scope.ids.iter().copied().enumerate().collect();
        columns.push((ROW_KEY, key));
        let mut root = Logical::Scan { table: table.clone(), columns };
        let mut predicate = None;
        if let Some(filter) = filter {
            child.level.forbidden = Some("WHERE");
            let bound = child.condition(&scope.scope, filter, "WHERE")?;
            let mut predicates = Vec::new();
            bound.clone().into_conjuncts(&mut predicates);
            root = Logical::Filter { input: Box::new(root), predicates };
            predicate = Some(bound);
        }
        root = child.sorted_before_lock(root, &scope, &keys)?;
        let locked = TableScope::new(child, &table, &shown.text).at(shown.at);
        let (first, first_locked) = (scope.ids.first().copied(), locked.ids.first().copied());
        let moved = |expr: Expr| {
            expr.replace_columns(&|id| {
                let ordinal = id - first.unwrap_or(0);
                Some(Expr::Column { id: first_locked.unwrap_or(0) + ordinal, ty: table.columns[ordinal].ty })
            })
        };
        let mut conditions = Vec::new();
        predicate.into_iter().for_each(|it: Expr| it.into_conjuncts(&mut conditions));
        // What asks for an advisory lock whatever the row is, has been asked.
        conditions.retain(|it| it.effect_count() == 0 || it.has_columns());
        let is_of_row =
            |it: &Expr| it.effect_count() == 0 && !it.any(&mut |it| matches!(it, Expr::Subquery { .. }));
        let is_simple = conditions.iter().all(is_of_row);
        root = Logical::LockRows {
            input: Box::new(root),
            rows: LockRows {
                marks: vec![RowMark {
                    table: table.clone(),
                    members: None,
                    key,
                    lock: lock.lock,
                    wait: lock.wait,
                }],
                old: scope.ids.clone(),
                columns: locked.ids.clone(),
                row_recheck: None,
                is_simple,
            },
            recheck: Expr::conjunction(conditions).filter(|_| is_simple).map(moved),
        };
        let Returning { exprs, fields, types } =
            child.unshown_items(&locked.scope, items).map_err(|error| {
                let is_misplaced =
                    [SqlState::GROUPING_ERROR, SqlState::WINDOWING_ERROR].contains(&error.code());
                let refused = Error::unsupported("row locking clause with aggregate or window functions");
                if is_misplaced { refused.at(lock.at) } else { error }
            })?;
        let exprs: Vec<_> = exprs
            .into_iter()
            .zip(types)
            .map(|(expr, ty)| (child.column_in_domain(&expr, ty.domain), expr))
            .collect();
        let output = exprs.iter().map(|it| it.0).collect();
        root = Logical::Extend { input: Box::new(root), exprs };

        Ok((Query { root, output, fields }, Rc::default()))
    }

    /// Whether rows can be locked and judged again by themselves.
    fn is_one_table(&self, from: &[TableExpr]) -> bool {
        let [TableExpr::Table { name, alias, only }] = from else { return false };
        let is_with = self.ctes.iter().any(|cte| cte.definition.name.text == name.text);
        let renames = alias.as_ref().is_some_and(|alias| !alias.columns.is_empty());
        let is_alone = |table: &Arc<Table>| *only || !self.catalog.has_children(table);
        let is_open =
            |table: &Arc<Table>| self.access().may_read(table.id.0) && !self.access().has_row_security(table);
        let is_table = self
            .catalog
            .table(&self.names().stored(&name.text))
            .is_some_and(|it| is_alone(it) && is_open(it));
        is_table && !is_with && !renames && !self.shared.keys.are_wanted
    }

    /// ORDER BY, over the rows before they are locked.
    fn sorted_before_lock(
        &mut self,
        root: Logical,
        scope: &TableScope,
        order_by: &[(&ast::Expr, &OrderItem)],
    ) -> Result<Logical> {
        if order_by.is_empty() {
            return Ok(root);
        }
        self.level.forbidden = Some("ORDER BY");
        let (mut keys, mut exprs) = (Vec::with_capacity(order_by.len()), Vec::new());
        for (tree, item) in order_by {
            let bound = self.expr(&scope.scope, tree)?;
            let bound = self.known(bound, item.expr.at)?;
            let column = match self.sorted_value(bound, item) {
                Expr::Column { id, .. } => id,
                other => {
                    let id = self.column_of(&other);
                    exprs.push((id, other));
                    id
                }
            };
            keys.push(super::sort_keys::logical_key(column, item));
        }
        let mut root = root;
        if !exprs.is_empty() {
            root = Logical::Extend { input: Box::new(root), exprs };
        }
        Ok(Logical::Sort { input: Box::new(root), keys })
    }
}

/// The strongest of the locks that concern the table. Errors: 42P01.
fn strongest<'l>(locks: &'l [Locking], shown: &Name) -> Result<Locking> {
    let stray = locks.iter().flat_map(|lock: &'l Locking| &lock.of).find(|name| name.text != shown.text);
    if let Some(stray) = stray {
        let message = format!("relation \"{}\" in FOR UPDATE clause not found in FROM clause", stray.text);
        return Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(stray.at));
    }
    combined(locks.iter()).ok_or_else(|| Error::internal("no row locking clause"))
}

/// One lock that does what several ask for.
pub(crate) fn combined<'l>(mut all: impl Iterator<Item = &'l Locking>) -> Option<Locking> {
    let mut chosen = all.next()?.clone();
    for other in all {
        chosen.lock = chosen.lock.max(other.lock);
        // As in PostgreSQL: NOWAIT before SKIP LOCKED before waiting.
        chosen.wait = match (chosen.wait, other.wait) {
            (Wait::Nowait, _) | (_, Wait::Nowait) => Wait::Nowait,
            (Wait::Skip, _) | (_, Wait::Skip) => Wait::Skip,
            _ => Wait::Block,
        };
    }
    Some(chosen)
}

/// What an ORDER BY item means in terms of the table. `None` if only the bound select list can tell, or if it names a computed output.
fn sort_key<'a>(key: &'a ast::Expr, items: &'a [SelectItem]) -> Option<&'a ast::Expr> {
    let plain_column = |item: &'a SelectItem| match item {
        SelectItem::Expr { expr, .. } if matches!(expr.kind, ExprKind::Column { .. }) => Some(expr),
        _ => None,
    };
    match &key.kind {
        ExprKind::Number(number) => {
            let through = items.get(..number.parse().ok()?)?;
            plain_column(through.last()?).filter(|_| through.iter().all(|it| plain_column(it).is_some()))
        }
        ExprKind::Column { table: None, name } => {
            let is_named = |item: &&SelectItem| match item {
                SelectItem::Expr { alias: Some(alias), .. } => alias.text == name.text,
                SelectItem::Expr { expr, alias: None } => output_name(expr) == name.text,
                SelectItem::Star { .. } => false,
            };
            match Vec::from_iter(items.iter().filter(is_named))[..] {
                [] => Some(key),
                [item] if items.iter().all(|it| matches!(it, SelectItem::Expr { .. })) => plain_column(item),
                _ => None,
            }
        }
        ExprKind::String(_) | ExprKind::Bool(_) | ExprKind::Null => None,
        _ => Some(key),
    }
}

/// The clause of `select`, if any, after which a row of the result is no longer a row of a table.
fn unlockable_clause(select: &Select) -> Option<&'static str> {
    if select.distinct || !select.distinct_on.is_empty() {
        Some("DISTINCT")
    } else if select.qualify.is_some() {
        Some("QUALIFY")
    } else if !select.group_by.is_empty() || select.having.is_some() || !select.windows.is_empty() {
        Some("GROUP BY, HAVING or WINDOW")
    } else {
        None
    }
}
