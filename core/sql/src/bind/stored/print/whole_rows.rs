//! A FROM item whose whole row is used must not be printed under the name of a column, because that name would mean the column.

use orrery_parse::ast::{ExprKind, SelectItem, SetExpr, TableExpr};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::{Catalog, Definition, Ref};
use std::collections::BTreeSet;

/// The FROM items of a definition whose whole rows are used, and the columns that it may see.
#[derive(Default)]
pub(super) struct RowNames {
    ranges: BTreeSet<u32>,
    columns: BTreeSet<String>,
}

impl RowNames {
    pub(super) fn of(catalog: &Catalog, definition: &Definition, root: Node<'_>) -> Self {
        let mut names = RowNames::default();
        // The output columns of the outermost SELECT are not visible inside it.
        let mut is_outermost = matches!(root, Node::Query(ref query) if query.with.is_empty());
        walk(root, &mut |node| match node {
            Node::Expr(expr) => {
                if let ExprKind::Column { table: None, name } = &expr.kind
                    && let Some(Ref::Range { number, .. }) = Ref::of(&name.text)
                {
                    names.ranges.insert(number);
                }
            }
            Node::Body(SetExpr::Select(select)) if !std::mem::take(&mut is_outermost) => {
                for item in &select.items {
                    if let SelectItem::Expr { alias: Some(alias), .. } = item {
                        names.columns.insert(alias.text.clone());
                    }
                }
            }
            Node::Query(query) => {
                names.columns.extend(query.with.iter().flat_map(|it| &it.columns).map(|it| it.text.clone()))
            }
            Node::From(
                TableExpr::Subquery { alias: Some(alias), .. } | TableExpr::Table { alias: Some(alias), .. },
            ) => {
                names.columns.extend(alias.columns.iter().map(|it| it.text.clone()));
            }
            _ => {}
        });
        if !names.ranges.is_empty() {
            let attributes = definition.objects().into_iter().flat_map(|id| catalog.attributes(id));
            names.columns.extend(attributes.map(|it| it.1.to_owned()));
        }
        names
    }

    /// Whether a column would hide the row of this FROM item under this name.
    pub(super) fn is_hidden(&self, range: u32, name: &str) -> bool {
        self.ranges.contains(&range) && self.columns.contains(name)
    }
}
