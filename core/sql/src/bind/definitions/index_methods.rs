//! Binds exclusion constraints, and checks an index's keys against its method.

use super::DdlBinder;
use super::index::as_made;
use crate::ddl::{NewIndex, NewTable};
use orrery_base::{Result, TreeId};
use orrery_exec::methods::method_of;
use orrery_expr::gin::{OperatorClass, no_class};
use orrery_parse::ast;
use orrery_types::SqlType;
use orrery_types::catalog::{IndexKind, Table};
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// Adds the constraint's index, and the hidden columns of its expressions.
    pub(super) fn exclusion(
        &mut self,
        new: &mut NewTable,
        index: &ast::CreateIndex,
        constraint: &ast::Constraint,
    ) -> Result<()> {
        let table = Table {
            id: TreeId(new.id),
            name: new.name.clone(),
            columns: new.columns.clone(),
            ..Table::default()
        };
        let (index, words) = self.unnamed_index(&Arc::new(table), index)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let given = constraint.name.as_ref().map(|it| it.text.clone());
        let name = self.relation_name(new, given, &words, "excl", constraint.at)?;
        new.columns.extend(index.hidden.iter().cloned());
        new.indexes.push(NewIndex { name, is_constraint: true, timing: constraint.deferrable, ..index });
        Ok(())
    }

    /// Errors: the method's; 42704 for a key that needs `btree_gin` or `btree_gist`.
    pub(super) fn check_method(&self, table: &Table, index: &NewIndex) -> Result<()> {
        if index.kind.is_ordered() {
            return Ok(());
        }
        let (table, index) = as_made(table, index);
        let method = index.kind.name();
        for key in &index.columns[..index.key_column_count()] {
            let ty = table.columns[key.ordinal].ty;
            let needs_extension = match index.kind {
                // Earlier releases took a scalar beside other keys without it.
                IndexKind::Gin => {
                    index.key_column_count() == 1
                        && matches!(OperatorClass::of(&table, &index, 0)?, OperatorClass::Scalar(_))
                }
                _ => method == "gist" && !matches!(ty, SqlType::TextBacked(_)),
            };
            if needs_extension && !self.catalog.extensions.contains_key(&format!("btree_{method}")) {
                return Err(no_class(ty, method).with_hint(format!("Run CREATE EXTENSION btree_{method}.")));
            }
        }
        method_of(&index).validate(&table, &index)
    }
}
