//! Binds exclusion constraints, checks an index's keys against its method, and decides what stays a placeholder.

use super::DdlBinder;
use super::index::as_made;
use crate::ddl::{Ddl, NewIndex, NewTable, buildable_placeholders};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_exec::methods::method_of;
use orrery_expr::gin::{OperatorClass, no_class};
use orrery_parse::ast::{self, Reindexed};
use orrery_types::SqlType;
use orrery_types::catalog::options::ParameterScope;
use orrery_types::catalog::{CatalogFormat, Index, IndexKind, Table, is_temporary};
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

    /// Binds a definition of GiST, SP-GiST or BRIN. Returns `None` if it can only be a placeholder.
    pub(super) fn served_index(&mut self, create: &ast::CreateIndex) -> Result<Option<Ddl>> {
        let mut ddl = match create.without_placeholder().and_then(|full| self.create_index(&full)) {
            Ok(ddl) => ddl,
            Err(error) if is_about_definition(&error) => return Ok(None),
            Err(error) => return Err(error.moved_to(None)),
        };
        // Only the schema change learns whether the catalog can move to a newer format, so it gets both forms.
        if self.catalog.format < CatalogFormat::V12
            && let Ddl::CreateIndex(indexes) = &mut ddl
            && let Some((_, index)) = indexes.first_mut()
        {
            index.placeholder = create.placeholder.as_ref().map(|definition| definition.text.clone());
        }
        Ok(Some(ddl))
    }

    /// The placeholders that REINDEX builds.
    pub(crate) fn reindexed_placeholders(
        &self,
        kind: Reindexed,
        name: &ast::Name,
    ) -> Vec<(Arc<Table>, String)> {
        let stored = self.names.stored(&name.text);
        buildable_placeholders(self.catalog, &|table, index| {
            let line = self.catalog.partition_line(table);
            match kind {
                Reindexed::Index => index.name == *stored,
                Reindexed::Table => line.iter().any(|parent| parent.name == *stored),
                Reindexed::Schema => {
                    line.iter().any(|parent| self.catalog.schema_name(&parent.name) == name.text)
                }
                Reindexed::Database => !is_temporary(&table.name),
            }
        })
    }

    /// Errors: the method's; 42704 for a key that needs `btree_gin` or `btree_gist`.
    pub(super) fn check_method(&self, table: &Table, index: &NewIndex) -> Result<()> {
        if index.kind.is_ordered() {
            return Ok(());
        }
        let (table, index) = as_made(table, index);
        if index.kind.is_gist_or_brin() {
            return check_served(&table, &index);
        }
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

/// Records the parameters of the keys' operator classes. A class that has some is named even if it is the default.
pub(super) fn declare_class_parameters(index: &mut NewIndex, create: &ast::CreateIndex) {
    for ((key, item), parameters) in
        index.declared.keys.iter_mut().zip(&create.columns).zip(&create.class_parameters)
    {
        if parameters.iter().next().is_some() {
            key.class = item.class.as_ref().map(|name| name.text.clone());
            key.parameters = parameters.clone();
        }
    }
}

/// Errors: 0A000 for a GiST or BRIN index that would hold nothing, or that its table cannot have; 22023; the method's.
fn check_served(table: &Table, index: &Index) -> Result<()> {
    let refuse = |message: &str| Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    if table.is_maintained() {
        return refuse("a maintained view has only B-tree indexes");
    }
    if (0..index.key_column_count())
        .all(|place| matches!(OperatorClass::of(table, index, place), Ok(OperatorClass::Unserved)))
    {
        return refuse("no operator class serves its keys");
    }
    let mut parameters = index.declared.options.iter().filter_map(|option| option.name.parameter());
    if let Some(foreign) = parameters.find(|parameter| parameter.scope() != ParameterScope::BrinIndex) {
        let message = format!("unrecognized parameter \"{}\"", foreign.name());
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    method_of(index).validate(table, index)
}

/// Whether an error comes from what a definition says, and not from who runs it or when.
fn is_about_definition(error: &Error) -> bool {
    !matches!(error.code(), SqlState::INSUFFICIENT_PRIVILEGE | SqlState::INVALID_PARAMETER_VALUE)
        && ["0A", "22", "3F", "42", "54"].iter().any(|class| error.code().as_str().starts_with(class))
}
