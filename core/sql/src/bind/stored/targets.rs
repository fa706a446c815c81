//! The table and the columns that an INSERT, UPDATE, DELETE or MERGE in a function's body writes to, as references.

use super::rewrite::{Rewriter, name};
use orrery_parse::ast::{
    Assignment, ConflictTarget, IndexKey, InsertSource, MergeAction, Name, SetExpr, Statement,
};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::{Catalog, Ref};

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, statement: &mut Statement) {
    let mut columns: Vec<&mut Name> = Vec::new();
    let (table, alias, returning) = match statement {
        Statement::Insert(insert) => {
            columns.extend(&mut insert.columns);
            if let Some(conflict) = &mut insert.on_conflict {
                if let ConflictTarget::Keys { keys, .. } = &mut conflict.target {
                    columns.extend(keys.iter_mut().filter_map(|key| match key {
                        IndexKey::Column(name) => Some(name),
                        IndexKey::Expr(..) => None,
                    }));
                }
                columns.extend(conflict.update.iter_mut().flat_map(|it| assigned(&mut it.assignments)));
            }
            (&mut insert.table, &mut insert.alias, insert.returning.as_mut())
        }
        Statement::Update(update) => {
            columns.extend(assigned(&mut update.assignments));
            (&mut update.table, &mut update.alias, update.returning.as_mut())
        }
        Statement::Delete(delete) | Statement::Erase(delete) => {
            (&mut delete.table, &mut delete.alias, delete.returning.as_mut())
        }
        Statement::Merge(merge) => {
            for clause in &mut merge.clauses {
                match &mut clause.action {
                    MergeAction::Update(assignments) => columns.extend(assigned(assignments)),
                    MergeAction::Insert { columns: named, .. } => columns.extend(named),
                    MergeAction::Nothing | MergeAction::Delete => {}
                }
            }
            (&mut merge.table, &mut merge.alias, merge.returning.as_mut())
        }
        _ => return,
    };
    *alias = rewriter.range(alias.as_ref().unwrap_or(table).at);
    returning.into_iter().for_each(|clause| rewriter.returning(clause));
    let Some(of) = rewriter.relation(table) else { return };
    let attributes = rewriter.names.catalog.attributes(of);
    for column in columns {
        if let Some(&(place, _)) = attributes.iter().find(|it| it.1 == column.text) {
            column.text = Ref::Attribute { of, place }.name();
        }
    }
}

fn assigned(assignments: &mut [Assignment]) -> impl Iterator<Item = &mut Name> {
    assignments.iter_mut().map(|it| &mut it.column)
}

/// Gives each INSERT without a list of columns that list. Its stars are expanded by now.
pub(super) fn name_inserted_columns(root: Node<'_>, catalog: &Catalog) {
    let fill = |table: &Name, columns: &mut Vec<Name>, width: usize| {
        if let (Some(Ref::Object(of)), true) = (Ref::of(&table.text), columns.is_empty()) {
            let first = catalog.attributes(of).into_iter().take(width);
            columns.extend(first.map(|(place, _)| name(Ref::Attribute { of, place }.name())));
        }
    };
    walk(root, &mut |node| match node {
        Node::Statement(Statement::Insert(insert)) => {
            if let InsertSource::Query(query) = &insert.source {
                fill(&insert.table, &mut insert.columns, width(&query.body));
            }
        }
        Node::Statement(Statement::Merge(merge)) => {
            for clause in &mut merge.clauses {
                if let MergeAction::Insert { columns, values, .. } = &mut clause.action {
                    fill(&merge.table, columns, values.len());
                }
            }
        }
        _ => {}
    });
}

fn width(mut body: &SetExpr) -> usize {
    loop {
        body = match body {
            SetExpr::Select(select) => return select.items.len(),
            SetExpr::Values { rows, .. } => return rows.first().map_or(0, Vec::len),
            SetExpr::Query(query) => &query.body,
            SetExpr::SetOperation { left, .. } => left,
        }
    }
}
