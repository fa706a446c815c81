//! Gives each node and each name of a syntax tree a position of its own, parents lower ones than their children.
//!
//! The parser's positions do not tell nodes apart: it rewrites SEARCH and CYCLE into many nodes at one place. With parents first,
//! the place where an expression begins is the expression's own.

use super::record::FIRST_NODE;
use crate::bind::queries::from::{UNNAMED_SUBQUERY, range_of};
use orrery_parse::ast::{Alias, ExprKind, Name, SelectItem, SetExpr, Statement, TableExpr};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::Ref;
use std::collections::BTreeMap;

/// The names that FROM items, joins and targets of changes get in the resolved tree, by their positions.
pub(super) type Ranges = BTreeMap<u32, String>;

struct Numbers {
    next: u32,
    ranges: Ranges,
}

pub(super) fn number(root: Node<'_>) -> Ranges {
    let mut numbers = Numbers { next: FIRST_NODE, ranges: Ranges::new() };
    walk(root, &mut |node| match node {
        Node::Expr(expr) => {
            numbers.give(&mut expr.at);
            match &mut expr.kind {
                ExprKind::Column { table, name } => numbers.names(table.iter_mut().chain([name])),
                ExprKind::Field { name, .. } => numbers.give(&mut name.at),
                ExprKind::Function(call) => numbers.give(&mut call.name.at),
                _ => {}
            }
        }
        Node::Body(SetExpr::Select(select)) => {
            numbers.stars(&mut select.items);
            if let [orrery_parse::ast::GroupItem::All { at }] = &mut select.group_by[..] {
                numbers.give(at);
            }
        }
        Node::From(item) => numbers.of_item(item),
        Node::Statement(statement) => numbers.of_statement(statement),
        Node::Body(_) | Node::Query(_) => {}
    });
    numbers.ranges
}

impl Numbers {
    fn give(&mut self, at: &mut u32) {
        *at = self.next;
        self.next += 1;
    }

    fn names<'n>(&mut self, names: impl IntoIterator<Item = &'n mut Name>) {
        names.into_iter().for_each(|name| self.give(&mut name.at));
    }

    fn stars(&mut self, items: &mut [SelectItem]) {
        for item in items {
            if let SelectItem::Star { at, .. } = item {
                self.give(at);
            }
        }
    }

    fn range(&mut self, at: u32, alias: &str) {
        let number = self.ranges.len() as u32 + 1;
        self.ranges.insert(at, Ref::Range { number, alias }.name());
    }

    fn of_item(&mut self, item: &mut TableExpr) {
        let alias = match item {
            TableExpr::Table { name, alias, .. } | TableExpr::Versions { name, alias, .. } => {
                self.give(&mut name.at);
                alias.as_mut()
            }
            TableExpr::Function { call, alias, .. } => {
                self.give(&mut call.name.at);
                alias.as_mut()
            }
            TableExpr::Subquery { alias: None, at, .. } => {
                self.give(at);
                return self.range(*at, UNNAMED_SUBQUERY);
            }
            TableExpr::Subquery { alias, .. } => alias.as_mut(),
            TableExpr::Aliased { alias, .. } => Some(alias),
            // These two stand where their first part does, which has no number yet.
            TableExpr::Value { value, alias, .. } => {
                Some(alias.get_or_insert_with(|| named(crate::bind::expressions::names::output_name(value))))
            }
            TableExpr::Rows { calls, alias, .. } => Some(alias.get_or_insert_with(|| match calls.first() {
                Some(TableExpr::Function { call, .. }) => named(call.name.own().text),
                _ => named(String::new()),
            })),
            TableExpr::Join { at, .. } => {
                self.give(at);
                None
            }
            TableExpr::Sampled { .. } | TableExpr::Graph { .. } | TableExpr::Inspected { .. } => return,
        };
        let alias = alias.map_or(String::new(), |alias| {
            self.give(&mut alias.name.at);
            alias.name.text.clone()
        });
        self.range(range_of(item), &alias);
    }

    fn of_statement(&mut self, statement: &mut Statement) {
        let (table, alias, returning) = match statement {
            Statement::Insert(it) => (&mut it.table, &mut it.alias, it.returning.as_mut()),
            Statement::Update(it) => (&mut it.table, &mut it.alias, it.returning.as_mut()),
            Statement::Delete(it) | Statement::Erase(it) => {
                (&mut it.table, &mut it.alias, it.returning.as_mut())
            }
            Statement::Merge(merge) => (&mut merge.table, &mut merge.alias, merge.returning.as_mut()),
            _ => return,
        };
        self.names([&mut *table].into_iter().chain(alias.as_mut()));
        self.range(alias.as_ref().unwrap_or(table).at, alias.as_ref().map_or("", |it| &it.text));
        let Some(returning) = returning else { return };
        for row in &mut returning.rows {
            self.give(&mut row.name.at);
            self.range(row.name.at, &row.name.text);
        }
        self.stars(&mut returning.items);
    }
}

fn named(text: String) -> Alias {
    Alias { name: Name { text, at: 0 }, columns: Vec::new() }
}
