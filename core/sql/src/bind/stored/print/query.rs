//! Prints queries, with PostgreSQL's line breaks.

use super::{Printer, Style};
use orrery_base::kv::{RowLock, Wait};
use orrery_parse::ast::{
    CommonTable, Expr, ExprKind, GroupItem, OrderItem, Query, Select, SelectItem, SetExpr, SetKind, TableExpr,
};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::Ref;
use orrery_types::names::quoted;

/// The clauses of a query end their first word at this column.
const CLAUSE: i32 = 8;

/// The arm of a set operation that names its columns.
pub(super) fn first_arm(mut body: &SetExpr) -> &SetExpr {
    loop {
        body = match body {
            SetExpr::Query(query) => &query.body,
            SetExpr::SetOperation { left, .. } => left,
            other => return other,
        }
    }
}

fn has_clauses(query: &Query) -> bool {
    !(query.with.is_empty() && query.order_by.is_empty() && query.locks.is_empty())
        || query.limit.is_some()
        || query.offset.is_some()
}

impl<'t> Printer<'t> {
    /// Prints something that has FROM items and WITH queries of its own.
    pub(super) fn in_scope(&mut self, from: &'t [TableExpr], print: impl FnOnce(&mut Self)) {
        let (indent, taken, ctes) = (self.indent, self.taken.len(), self.ctes.len());
        self.depth += 1;
        from.iter().for_each(|item| self.declare_item(item));
        print(self);
        self.depth -= 1;
        self.indent = indent;
        self.taken.truncate(taken);
        self.ctes.truncate(ctes);
    }

    /// `columns`: what its output columns are to be called, if not as it says.
    pub(super) fn query(&mut self, query: &'t Query, columns: &[&str]) {
        let Query { with, body, order_by, limit, offset, with_ties, locks, at: _ } = query;
        let select = if let SetExpr::Select(select) = body { Some(&**select) } else { None };
        self.in_scope(select.map_or(&[], |it| &it.from), |printer| {
            printer.with(with);
            match select {
                Some(select) => printer.select(select, columns),
                None => {
                    printer.body(body, columns);
                    printer.indent += CLAUSE;
                }
            }
            if !order_by.is_empty() {
                printer.line("ORDER BY ", -6);
                printer.order(order_by, select);
            }
            if let Some(offset) = offset {
                printer.line("OFFSET ", -7);
                printer.expr(offset, 0);
            }
            if let Some(limit) = limit {
                printer.line(if *with_ties { "FETCH FIRST (" } else { "LIMIT " }, -7);
                printer.expr(limit, 0);
                printer.push_if(*with_ties, ") ROWS WITH TIES");
            }
            for lock in locks {
                let word = match lock.lock {
                    RowLock::Update => "FOR UPDATE",
                    RowLock::NoKeyUpdate => "FOR NO KEY UPDATE",
                    RowLock::Share => "FOR SHARE",
                    RowLock::KeyShare => "FOR KEY SHARE",
                };
                printer.line(word, -7);
                printer.push_if(!lock.of.is_empty(), " OF ");
                printer.separated(&lock.of, ", ", |printer, it| printer.name(it));
                printer.push_if(lock.wait == Wait::Nowait, " NOWAIT");
                printer.push_if(lock.wait == Wait::Skip, " SKIP LOCKED");
            }
        });
    }

    /// The first word of a statement or a query.
    pub(super) fn begin(&mut self, word: &str) {
        self.push_if(self.has_lines, " ");
        self.push(word);
        self.indent += CLAUSE;
    }

    pub(super) fn with(&mut self, tables: &'t [CommonTable]) {
        let Some(first) = tables.first() else { return };
        self.ctes.extend(tables.iter().map(|it| it.name.text.as_str()));
        self.begin(if first.recursive { "WITH RECURSIVE " } else { "WITH " });
        self.separated(tables, ", ", |printer, table| {
            printer.name(&table.name);
            if !table.columns.is_empty() {
                printer.names(&table.columns);
            }
            if let Some(count) = table.key_count {
                printer.push(" DISTINCT ON ");
                printer.names(&table.columns[..count]);
            }
            printer.push(" AS (");
            printer.line("", 0);
            match &table.change {
                Some(change) => printer.statement(change),
                None => printer.query(&table.query, &[]),
            }
            printer.line(")", 0);
        });
        self.indent -= CLAUSE;
        self.line("", 0);
    }

    fn body(&mut self, body: &'t SetExpr, columns: &[&str]) {
        match body {
            SetExpr::Select(select) => self.in_scope(&select.from, |printer| printer.select(select, columns)),
            SetExpr::Query(query)
                if has_clauses(query) || matches!(query.body, SetExpr::SetOperation { .. }) =>
            {
                self.push("(");
                self.query(query, columns);
                self.push(")");
            }
            SetExpr::Query(query) => self.query(query, columns),
            SetExpr::Values { rows, .. } => {
                self.push_if(self.has_lines, " ");
                self.push("VALUES ");
                let between = if self.is_like_postgres() { "," } else { ", " };
                self.separated(rows, ", ", |printer, row| {
                    printer.push("(");
                    printer.separated(row, between, |printer, it| printer.expr(it, 0));
                    printer.push(")");
                });
            }
            SetExpr::SetOperation { .. } => self.set_chain(body, columns),
        }
    }

    /// `a UNION b UNION c`, in a loop. The parser nests only what binds tighter, or stands in parentheses.
    fn set_chain(&mut self, mut first: &'t SetExpr, columns: &[&str]) {
        let mut links = Vec::new();
        while let SetExpr::SetOperation { kind, all, left, right, at: _ } = first {
            links.push((kind, all, right));
            first = left;
        }
        self.body(first, columns);
        for (kind, all, right) in links.into_iter().rev() {
            let word = match kind {
                SetKind::Union => "UNION",
                SetKind::Intersect => "INTERSECT",
                SetKind::Except => "EXCEPT",
            };
            self.line(word, 0);
            self.push_if(*all, " ALL");
            self.line("", 0);
            self.body(right, columns);
        }
    }

    fn select(&mut self, select: &'t Select, columns: &[&str]) {
        let Select {
            distinct,
            distinct_on,
            items,
            from,
            filter,
            group_by,
            group_distinct,
            having,
            windows,
            qualify,
            at: _,
        } = select;
        self.begin(if *distinct { "SELECT DISTINCT" } else { "SELECT" });
        if !distinct_on.is_empty() {
            self.push(" DISTINCT ON (");
            self.separated(distinct_on, ", ", |printer, it| printer.sort_key(it, Some(select)));
            self.push(")");
        }
        self.items(items, columns);
        self.items_of_from("FROM ", from);
        self.clause("WHERE ", -6, filter.as_ref());
        if !group_by.is_empty() {
            self.line(if *group_distinct { "GROUP BY DISTINCT " } else { "GROUP BY " }, -6);
            self.groups(group_by, select);
        }
        self.clause("HAVING ", -7, having.as_ref());
        if !windows.is_empty() {
            self.line("WINDOW ", -6);
            self.separated(windows, ", ", |printer, (name, window)| {
                printer.name(name);
                printer.push(" AS ");
                printer.window(window);
            });
        }
        self.clause("QUALIFY ", -8, qualify.as_ref());
    }

    pub(super) fn clause(&mut self, word: &str, offset: i32, condition: Option<&'t Expr>) {
        if let Some(condition) = condition {
            self.line(word, offset);
            self.expr(condition, 0);
        }
    }

    pub(super) fn items(&mut self, items: &'t [SelectItem], columns: &[&str]) {
        for (place, item) in items.iter().enumerate() {
            self.push_if(place > 0, ",");
            let SelectItem::Expr { expr, alias } = item else {
                self.push(" *");
                continue;
            };
            // CASE begins a line by itself.
            match place > 0 && !matches!(self.shown(expr).kind, ExprKind::Case { .. }) {
                true => self.line("", -4),
                false => self.push(" "),
            }
            self.expr(expr, 0);
            let Some(name) = columns.get(place).copied().or(alias.as_ref().map(|it| it.text.as_str())) else {
                continue;
            };
            let is_implied = match &self.shown(expr).kind {
                _ if self.style == Style::Stored => false,
                ExprKind::Column { table: Some(table), name: own } => {
                    !self.is_join(table) && self.column_name(own) == name
                }
                ExprKind::Column { .. } | ExprKind::Param(_) => false,
                // Other names come from forms that may be printed otherwise than they were written.
                ExprKind::Number(digits) if !digits.starts_with('-') && digits.len() < 10 => {
                    name == "?column?" && (self.depth > 1 || !self.is_like_postgres())
                }
                _ => false,
            };
            self.push_if(!is_implied, &format!(" AS {}", quoted(name)));
        }
    }

    fn groups(&mut self, items: &'t [GroupItem], select: &'t Select) {
        let set = |printer: &mut Self, exprs: &'t [Expr], is_wrapped: bool| {
            printer.push_if(is_wrapped, "(");
            printer.separated(exprs, ", ", |printer, it| printer.sort_key(it, Some(select)));
            printer.push_if(is_wrapped, ")");
        };
        self.separated(items, ", ", |printer, item| match item {
            GroupItem::Expr(expr) => printer.sort_key(expr, Some(select)),
            GroupItem::All { .. } => printer.push("ALL"),
            GroupItem::List(exprs) => set(printer, exprs, true),
            GroupItem::Rollup(parts, _) | GroupItem::Cube(parts, _) => {
                printer.push(if matches!(item, GroupItem::Rollup(..)) { "ROLLUP(" } else { "CUBE(" });
                printer.separated(parts, ", ", |printer, it| set(printer, it, it.len() != 1));
                printer.push(")");
            }
            GroupItem::Sets(items) => {
                printer.push("GROUPING SETS (");
                printer.groups(items, select);
                printer.push(")");
            }
        });
    }

    /// `select`: the query whose output columns a number stands for.
    pub(super) fn order(&mut self, items: &'t [OrderItem], select: Option<&'t Select>) {
        self.separated(items, ", ", |printer, OrderItem { expr, descending, nulls_first, by_bytes }| {
            match (&expr.kind, select) {
                (ExprKind::Number(digits), None) => printer.push(digits),
                _ => printer.sort_key(expr, select),
            }
            if *by_bytes {
                printer.push(if *descending { " USING ~>~" } else { " USING ~<~" });
            } else {
                printer.push_if(*descending, " DESC");
            }
            match nulls_first.filter(|first| first != descending) {
                Some(true) => printer.push(" NULLS FIRST"),
                Some(false) => printer.push(" NULLS LAST"),
                None => {}
            }
        });
    }

    /// An output column is stored as its number, and printed as its expression where that says the same.
    fn sort_key(&mut self, mut key: &'t Expr, select: Option<&'t Select>) {
        if let (ExprKind::Number(digits), Some(select)) = (&key.kind, select) {
            let item = digits.parse::<usize>().ok().and_then(|it| select.items.get(it.checked_sub(1)?));
            let has_sets = select.group_by.iter().any(|it| !matches!(it, GroupItem::Expr(_)));
            match item {
                Some(SelectItem::Expr { expr, .. })
                    if self.style != Style::Stored
                        && self.is_repeatable(expr, has_sets)
                        && !(has_sets && self.is_output_twice(expr, select)) =>
                {
                    key = expr;
                }
                _ => return self.push(digits),
            }
        }
        let is_wrapped = match self.shown(key).kind {
            ExprKind::Column { .. } => false,
            ExprKind::Function(_) => select.is_some() && self.is_like_postgres(),
            _ => select.is_some() && self.style == Style::Catalog,
        };
        self.push_if(is_wrapped, "(");
        self.expr(key, 0);
        self.push_if(is_wrapped, ")");
    }

    /// Grouping sets tell two equal output columns apart, which only their numbers can say.
    fn is_output_twice(&mut self, expr: &'t Expr, select: &'t Select) -> bool {
        let before = std::mem::take(&mut self.out);
        let mut text_of = |expr: &'t Expr| {
            self.expr(expr, 0);
            std::mem::take(&mut self.out)
        };
        let text = text_of(expr);
        let is_equal =
            |item: &&'t SelectItem| matches!(item, SelectItem::Expr { expr, .. } if text_of(expr) == text);
        let count = select.items.iter().filter(is_equal).count();
        self.out = before;
        count > 1
    }

    /// Whether the binder takes a second mention of the expression for the output column.
    fn is_repeatable(&self, expr: &'t Expr, has_sets: bool) -> bool {
        match &self.shown(expr).kind {
            ExprKind::Column { table, .. } => {
                return table.is_some() && (!has_sets || self.is_like_postgres());
            }
            ExprKind::Row(_) => return false,
            _ if !self.is_like_postgres() => return false,
            _ => {}
        }
        let (mut is_plain, mut varies) = (true, false);
        walk(Node::Expr(&mut expr.clone()), &mut |node| match node {
            Node::Expr(Expr { kind: ExprKind::Column { .. }, .. }) => varies = true,
            Node::Expr(Expr { kind: ExprKind::Function(call), .. }) => {
                let name = &call.name.text;
                let is_volatile = |it: &&orrery_expr::functions::Scalar| {
                    it.volatility == orrery_expr::functions::Volatility::Volatile
                };
                varies |= call.star;
                is_plain &= Ref::of(name).is_none()
                    && !crate::bind::queries::set_returning::is_series(name)
                    && !orrery_expr::functions::scalars(name).iter().any(is_volatile);
            }
            Node::Expr(_) => {}
            _ => is_plain = false,
        });
        is_plain && varies
    }
}
