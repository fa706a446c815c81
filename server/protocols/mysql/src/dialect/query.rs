//! SELECT, set operations and WITH.

use super::convert::common_class;
use super::from::{CommonTable, Named, Scope, lookup, numbers, rename};
use super::relation::{is_same_name, last_name, unknown_column};
use super::value::{Class, Origin, Value, quoted};
use super::{Translator, refusal, refuse_if};
use crate::errors::syntax;
use orrery_base::Result;
use sqlparser::ast::{self, Expr, GroupByExpr, LimitClause, OrderByExpr, SelectItem, SetExpr, SetQuantifier};

/// A translated query. Of its columns' values only the classes and origins count.
pub(super) struct Rows {
    pub(super) sql: String,
    pub(super) columns: Vec<Named>,
}

/// An item of a select list before its translation.
enum Item<'q> {
    Written {
        name: String,
        expr: &'q Expr,
    },
    /// One of the columns that a star stands for.
    Column(Named),
}

impl Translator<'_> {
    pub(super) fn query(&mut self, query: &ast::Query) -> Result<Rows> {
        let outer_count = self.common_tables.len();
        let rows = self.nested(|translator| translator.clauses(query));
        self.common_tables.truncate(outer_count);
        rows
    }

    fn clauses(&mut self, query: &ast::Query) -> Result<Rows> {
        let has_foreign_clause =
            query.fetch.is_some() || query.for_clause.is_some() || query.settings.is_some();
        refuse_if(has_foreign_clause || query.format_clause.is_some(), "this clause of a query")?;
        let with = query.with.as_ref().map_or(Ok(String::new()), |with| self.with(with))?;
        let order = match query.order_by.as_ref().map(|order| &order.kind) {
            None => &[],
            Some(ast::OrderByKind::Expressions(keys)) => keys.as_slice(),
            Some(all) => return Err(refusal(&format!("{all:?}"))),
        };
        let mut rows = match &*query.body {
            SetExpr::Select(select) => self.select(select, order)?,
            body if order.is_empty() && query.limit_clause.is_none() && with.is_empty() => self.body(body)?,
            body => self.body(body).and_then(|rows| self.sorted(rows, order))?,
        };
        rows.sql = with + &rows.sql + &self.limit(query.limit_clause.as_ref())?;
        for lock in &query.locks {
            refuse_if(lock.of.is_some(), "a lock OF some tables")?;
            rows.sql += &format!(" {lock}");
        }
        Ok(rows)
    }

    fn with(&mut self, with: &ast::With) -> Result<String> {
        let mut definitions = Vec::new();
        for table in &with.cte_tables {
            let (name, alias) = (table.alias.name.value.clone(), self.new_alias());
            let mut rows = match &*table.query.body {
                SetExpr::SetOperation { .. } if with.recursive => self.recursive(table, &alias)?,
                _ => self.query(&table.query)?,
            };
            rename(&mut rows.columns, &table.alias)?;
            definitions.push(format!("{alias}({}) AS ({})", numbers(rows.columns.len()), rows.sql));
            self.common_tables.push(CommonTable { name, alias, columns: rows.columns });
        }
        Ok(format!("WITH {}{} ", if with.recursive { "RECURSIVE " } else { "" }, definitions.join(", ")))
    }

    /// The first part alone decides the types of the columns.
    fn recursive(&mut self, table: &ast::Cte, alias: &str) -> Result<Rows> {
        let query = &table.query;
        let SetExpr::SetOperation { left, op: ast::SetOperator::Union, set_quantifier, right } = &*query.body
        else {
            return Err(refusal(query));
        };
        refuse_if(
            query.order_by.is_some() || query.limit_clause.is_some() || query.with.is_some(),
            "this recursive query",
        )?;
        let is_all = *set_quantifier == SetQuantifier::All;
        let first = self.body(left)?;
        let classes = first
            .columns
            .iter()
            .map(|column| common_class([column.value.class].into_iter()))
            .collect::<Result<Vec<_>>>()?;
        let mut first = self.recast(first, &classes, true)?;
        rename(&mut first.columns, &table.alias)?;
        let own = CommonTable {
            name: table.alias.name.value.clone(),
            alias: alias.to_owned(),
            columns: first.columns.clone(),
        };
        self.common_tables.push(own);
        let rest = self.body(right)?;
        self.common_tables.pop();
        for (column, class) in rest.columns.iter().zip(&classes) {
            let common = common_class([*class, column.value.class].into_iter())?;
            refuse_if(
                common != *class && !(common.is_text() && class.is_text()),
                "a recursive query whose parts differ in type",
            )?;
        }
        let rest = self.recast(rest, &classes, true)?;
        Ok(Rows {
            sql: format!("({}) UNION {}({})", first.sql, if is_all { "ALL " } else { "" }, rest.sql),
            columns: first.columns,
        })
    }

    fn body(&mut self, body: &SetExpr) -> Result<Rows> {
        // Set operations group to the left, so a long chain is walked in a loop.
        let (mut first, mut links) = (body, Vec::new());
        while let SetExpr::SetOperation { left, op, set_quantifier, right } = first {
            refuse_if(
                !matches!(set_quantifier, SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None),
                "BY NAME",
            )?;
            links.push((format!(" {op} {set_quantifier} "), &**right));
            first = left;
        }
        let first = match first {
            SetExpr::Select(select) => self.select(select, &[])?,
            SetExpr::Query(query) => self.query(query)?,
            _ => return Err(refusal(first)),
        };
        if links.is_empty() {
            return Ok(first);
        }
        let column_count = first.columns.len();
        let mut parts = vec![(String::new(), first)];
        for (operator, part) in links.into_iter().rev() {
            parts.push((operator, self.nested(|translator| translator.body(part))?));
        }
        if parts.iter().any(|(_, part)| part.columns.len() != column_count) {
            return Err(syntax("The used SELECT statements have a different number of columns"));
        }
        let class =
            |index: usize| common_class(parts.iter().map(|(_, part)| part.columns[index].value.class));
        let classes = (0..column_count).map(class).collect::<Result<Vec<_>>>()?;
        let compares = parts.iter().skip(1).any(|(operator, _)| operator != " UNION ALL ");
        let (mut sql, mut columns) = (String::new(), None);
        for (operator, part) in parts {
            let part = self.recast(part, &classes, compares)?;
            sql += &format!("{operator}({})", part.sql);
            columns.get_or_insert(part.columns);
        }
        Ok(Rows { sql, columns: columns.unwrap_or_default() })
    }

    /// The rows with columns of these classes. `as_keys` makes texts compare as they must where duplicates are removed.
    fn recast(&mut self, rows: Rows, classes: &[Class], as_keys: bool) -> Result<Rows> {
        refuse_if(rows.columns.len() != classes.len(), "a set operation of different numbers of columns")?;
        let (from, mut relation) = self.derived(rows, "");
        for (column, class) in relation.columns.iter_mut().zip(classes) {
            // The other parts of the set operation may have what this column's table forbids.
            self.source_columns.remove(&column.value.sql);
            let converted = match class {
                // A bare NULL would be a text.
                Class::Date if column.value.class == Class::Null => Value::new("NULL::date", *class),
                _ => self.converted(&column.value, *class)?,
            };
            column.value = if as_keys { self.key(&converted)? } else { converted };
        }
        Ok(Rows {
            sql: format!("SELECT {} FROM {from}", select_list(&relation.columns)),
            columns: relation.columns,
        })
    }

    /// ORDER BY after a set operation or parentheses.
    fn sorted(&mut self, rows: Rows, order: &[OrderByExpr]) -> Result<Rows> {
        let (from, relation) = self.derived(rows, "");
        let mut columns = relation.columns.clone();
        let order =
            self.in_scope(Scope::of(relation), |translator| translator.order_of_items(order, &mut columns))?;
        Ok(Rows { sql: format!("SELECT {} FROM {from}{order}", select_list(&columns)), columns })
    }

    fn select(&mut self, select: &ast::Select, order: &[OrderByExpr]) -> Result<Rows> {
        refuse_if(select.into.is_some(), "SELECT … INTO")?;
        refuse_if(
            select.select_modifiers.as_ref().is_some_and(|modifiers| modifiers.sql_calc_found_rows),
            "SQL_CALC_FOUND_ROWS",
        )?;
        let has_foreign_list =
            [&select.cluster_by, &select.distribute_by].iter().any(|list| !list.is_empty());
        let has_foreign_clause = select.top.is_some()
            || select.qualify.is_some()
            || select.prewhere.is_some()
            || !select.sort_by.is_empty();
        let has_foreign_source = !select.lateral_views.is_empty() || !select.connect_by.is_empty();
        let is_distinct_on = matches!(select.distinct, Some(ast::Distinct::On(_)));
        refuse_if(
            has_foreign_list || has_foreign_clause || has_foreign_source || is_distinct_on,
            "this clause of SELECT",
        )?;
        let (from, scope) = self.tables(&select.from)?;
        let scope = Scope { windows: select.named_window.clone(), ..scope };
        self.in_scope(scope, |translator| translator.select_from(select, &from, order))
    }

    fn select_from(&mut self, select: &ast::Select, from: &str, order: &[OrderByExpr]) -> Result<Rows> {
        let mut tail = if from.is_empty() { String::new() } else { format!(" FROM {from}") };
        if let Some(condition) = &select.selection {
            tail += &format!(" WHERE {}", self.condition(condition)?.sql);
        }
        let items = self.items(select)?;
        let GroupByExpr::Expressions(groups, modifiers) = &select.group_by else {
            return Err(refusal(&select.group_by));
        };
        refuse_if(!modifiers.is_empty(), "WITH ROLLUP")?;
        let groups = groups.iter().map(|group| self.group(group, &items)).collect::<Result<Vec<_>>>()?;
        if !groups.is_empty() {
            // A bare number would be taken for a position.
            let key = |group: &Value| {
                if group.constant().is_some() { group.map("#0::text", Class::Other) } else { self.key(group) }
            };
            tail += &format!(
                " GROUP BY {}",
                Value::list(&groups.iter().map(key).collect::<Result<Vec<_>>>()?, ", ").sql
            );
        }
        self.scope().groups = groups.iter().map(|group| group.sql.clone()).collect();
        let mut columns = items.iter().map(|item| self.item(item)).collect::<Result<Vec<_>>>()?;
        if let Some(condition) = &select.having {
            // A grouped column hides an item of the same name.
            let scope = self.scope();
            let is_hidden = |item: &Named| {
                scope.columns.iter().any(|column| {
                    is_same_name(&column.name, &item.name) && scope.groups.contains(&column.value.sql)
                })
            };
            scope.items = Vec::from_iter(columns.iter().filter(|item| !is_hidden(item)).cloned());
            scope.prefers_items = true;
            let condition = self.condition(condition)?.sql;
            // Without groups and aggregates, MySQL's HAVING filters the rows.
            let filters_rows = groups.is_empty() && !self.scope().has_aggregates;
            let keyword = if !filters_rows {
                "HAVING"
            } else if select.selection.is_some() {
                "AND"
            } else {
                "WHERE"
            };
            tail += &format!(" {keyword} {condition}");
        }
        let is_distinct = select.distinct == Some(ast::Distinct::Distinct);
        for column in &mut columns {
            column.value = if is_distinct { self.key(&column.value)? } else { self.shown(&column.value)? };
        }
        tail += &self.order_of_items(order, &mut columns)?;
        Ok(Rows {
            sql: format!(
                "SELECT {}{}{tail}",
                if is_distinct { "DISTINCT " } else { "" },
                select_list(&columns)
            ),
            columns,
        })
    }

    /// The select list, with its stars expanded and its columns named.
    fn items<'q>(&mut self, select: &'q ast::Select) -> Result<Vec<Item<'q>>> {
        let texts = self.source.item_texts(select.select_token.0.span);
        let mut items = Vec::new();
        for (index, item) in select.projection.iter().enumerate() {
            match item {
                SelectItem::ExprWithAlias { expr, alias } => {
                    items.push(Item::Written { name: alias.value.clone(), expr })
                }
                SelectItem::UnnamedExpr(expr) => {
                    let name = own_name(expr).or(texts.get(index).map(String::as_str)).unwrap_or_default();
                    items.push(Item::Written { name: name.to_owned(), expr });
                }
                SelectItem::Wildcard(_) => {
                    items.extend(self.scope().columns.iter().cloned().map(Item::Column))
                }
                SelectItem::QualifiedWildcard(ast::SelectItemQualifiedWildcardKind::ObjectName(table), _) => {
                    let table = last_name(table)?;
                    let relation = self.scope().relations.iter().find(|relation| relation.name == table);
                    let relation = relation.ok_or_else(|| unknown_column(&format!("{table}.*")))?;
                    items.extend(relation.columns.iter().cloned().map(Item::Column));
                }
                _ => return Err(refusal(item)),
            }
        }
        refuse_if(items.is_empty(), "a select list without columns")?;
        Ok(items)
    }

    fn item(&mut self, item: &Item<'_>) -> Result<Named> {
        match item {
            Item::Written { name, expr } => Ok(Named { name: name.clone(), value: self.expression(expr)? }),
            Item::Column(column) if self.scope().groups.contains(&column.value.sql) => {
                Ok(Named { name: column.name.clone(), value: self.key(&column.value)? })
            }
            Item::Column(column) => Ok(column.clone()),
        }
    }

    /// An expression of GROUP BY, which may be an item's position, or its name if no column has that.
    fn group(&mut self, group: &Expr, items: &[Item<'_>]) -> Result<Value> {
        let item = match group {
            Expr::Identifier(name)
                if !self.scope().columns.iter().any(|column| is_same_name(&column.name, &name.value)) =>
            {
                items.iter().find(
                    |item| matches!(item, Item::Written { name: own, .. } if is_same_name(own, &name.value)),
                )
            }
            _ => position(group, items.len())?.map(|index| &items[index]),
        };
        let value = item.map(|item| self.item(item)).transpose()?;
        let value = value.map_or_else(|| self.expression(group), |item| Ok(item.value))?;
        value.check_repeatable()?;
        Ok(value)
    }

    /// The ORDER BY of a select list. An item that it sorts by gets the collation of a key.
    fn order_of_items(&mut self, order: &[OrderByExpr], items: &mut [Named]) -> Result<String> {
        let scope = self.scope();
        (scope.items, scope.prefers_items) = (items.to_vec(), false);
        let mut keys = Vec::new();
        for key in order {
            let mut bare = &key.expr;
            while let Expr::Nested(inner) = bare {
                bare = inner;
            }
            let named = match bare {
                Expr::Identifier(name) => lookup(&self.scope().items, &name.value)?
                    .and_then(|_| items.iter().position(|item| is_same_name(&item.name, &name.value))),
                expr => position(expr, items.len())?,
            };
            match named {
                Some(index) => {
                    items[index].value = self.key(&items[index].value)?;
                    keys.push(format!("{} {}", index + 1, direction(key)?));
                }
                None => keys.extend(self.sort_key(key)?),
            }
        }
        Ok(order_clause(&keys))
    }

    /// An ORDER BY that has only expressions.
    pub(super) fn order(&mut self, order: &[OrderByExpr]) -> Result<String> {
        let mut keys = Vec::new();
        for key in order {
            refuse_if(
                matches!(&key.expr, Expr::Value(value) if matches!(value.value, ast::Value::Number(..))),
                "a position in this ORDER BY",
            )?;
            keys.extend(self.sort_key(key)?);
        }
        Ok(order_clause(&keys))
    }

    /// `None` for a constant, which sorts nothing.
    fn sort_key(&mut self, key: &OrderByExpr) -> Result<Option<String>> {
        let value = self.expression(&key.expr)?;
        if value.class == Class::Null || matches!(value.origin, Origin::Constant(_)) {
            return Ok(None);
        }
        Ok(Some(format!("{} {}", self.key(&value)?.sql, direction(key)?)))
    }

    fn limit(&mut self, clause: Option<&LimitClause>) -> Result<String> {
        let (count, offset) = match clause {
            None => (None, None),
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (Some(limit), Some(offset)),
            Some(LimitClause::LimitOffset { limit, offset, limit_by }) if limit_by.is_empty() => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
            Some(other) => return Err(refusal(other)),
        };
        Ok(self.row_count("LIMIT", count)? + &self.row_count("OFFSET", offset)?)
    }

    /// `keyword` and the count, or nothing.
    pub(super) fn row_count(&mut self, keyword: &str, count: Option<&Expr>) -> Result<String> {
        let Some(count) = count else { return Ok(String::new()) };
        let value = self.expression(count)?;
        match value.constant().map(str::parse::<u64>) {
            // The manual's way to ask for all rows is the largest unsigned number.
            Some(Ok(count)) => Ok(format!(" {keyword} {}", count.min(i64::MAX as u64 / 2))),
            None if value.class == Class::Null => Ok(format!(" {keyword} 0")),
            _ => Err(syntax(format!("{keyword} takes a constant that is not negative"))),
        }
    }
}

fn select_list(columns: &[Named]) -> String {
    let name = |column: &Named| {
        quoted(if column.name.is_empty() { crate::results::EMPTY_NAME } else { &column.name })
    };
    Vec::from_iter(columns.iter().map(|column| format!("{} AS {}", column.value.sql, name(column))))
        .join(", ")
}

/// The name of an item that is a column or a constant.
fn own_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Identifier(name) => Some(&name.value),
        Expr::CompoundIdentifier(parts) => Some(&parts.last()?.value),
        Expr::Nested(inner) => match &**inner {
            Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, _), .. }) => Some(digits),
            Expr::Value(ast::ValueWithSpan { value: ast::Value::Boolean(truth), .. }) => {
                Some(if *truth { "TRUE" } else { "FALSE" })
            }
            inner => own_name(inner),
        },
        Expr::Value(ast::ValueWithSpan { value: ast::Value::SingleQuotedString(text), .. }) => {
            Some(text.trim_start())
        }
        _ => None,
    }
}

/// The index of the item that a number names.
fn position(expr: &Expr, item_count: usize) -> Result<Option<usize>> {
    match expr {
        Expr::Nested(inner) => position(inner, item_count),
        Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, _), .. }) => {
            match digits.parse::<usize>() {
                Ok(position) if (1..=item_count).contains(&position) => Ok(Some(position - 1)),
                Ok(_) => Err(unknown_column(digits)),
                Err(_) => Ok(None),
            }
        }
        _ => Ok(None),
    }
}

/// In MySQL, NULL is the smallest value.
fn direction(key: &OrderByExpr) -> Result<&'static str> {
    match (&key.options.sort, key.options.nulls_first) {
        (None | Some(ast::OrderBySort::Asc), None) => Ok("NULLS FIRST"),
        (Some(ast::OrderBySort::Desc), None) => Ok("DESC NULLS LAST"),
        _ => Err(refusal(key)),
    }
}

fn order_clause(keys: &[String]) -> String {
    if keys.is_empty() { String::new() } else { format!(" ORDER BY {}", keys.join(", ")) }
}
