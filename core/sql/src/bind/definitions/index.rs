//! CREATE INDEX. What an expression gives is a hidden column of the table, mostly a virtual one, and an index is one of columns; that of a
//! predicate is true where the row passes and NULL elsewhere, and stands last in the key: NULLs are distinct, so a unique index
//! asks nothing of the rows that do not pass.

use crate::bind::binder::Binder;
use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::is_taken;
use crate::bind::expressions::collations;
use crate::bind::expressions::names;
use crate::bind::stored::{Place, print};
use crate::candidates::{is_named_as_candidate, takes_every_row};
use crate::ddl::{Ddl, NewIndex};
use crate::system::{oids, operator_classes};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{self, IndexKey};
use orrery_types::SqlType;
use orrery_types::catalog::codec::implied_origin;
use orrery_types::catalog::declared::DeclaredKey;
use orrery_types::catalog::{
    Catalog, CatalogFormat, Column, Definition, Index, IndexColumn, IndexKind, IndexOrigin, Table,
};
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    pub(crate) fn create_index(&mut self, create: &ast::CreateIndex) -> Result<Ddl> {
        let ast::CreateIndex { name, if_not_exists, table: table_name, only, .. } = create;
        let table = self.names.table(table_name)?;
        // An index is stored in its table's schema.
        let stored = |name: &ast::Name| ast::Name {
            text: format!("{}{}", orrery_types::names::prefix_of(&table.name), name.text),
            at: name.at,
        };
        let name = &name.as_ref().map(stored);
        if let Some(name) = name
            && let Some(notice) = self.check_new_name(name, *if_not_exists)?
        {
            return Ok(notice);
        }
        if let Some(placeholder) = &create.placeholder {
            if let Some(ddl) = self.served_index(create)? {
                return Ok(ddl);
            }
            return self.create_placeholder_index(&table, name.as_ref(), placeholder);
        }
        let mut index = self.new_index(&table, name.as_ref(), create)?;
        index.origin = self.origin_of(&table, &index, create.origin);
        let mut all = vec![(table.clone(), index)];
        if !table.is_partitioned() {
            return Ok(Ddl::CreateIndex(all));
        }
        self.check_partitioned_index(&table, &all[0].1)?;
        if *only && !table.is_hypertable() {
            return Ok(Ddl::CreateIndex(all));
        }
        for part in self.catalog.descendants(&table) {
            let index = self.new_index(&part, None, create)?;
            // One that is there already does for both.
            let made = as_made(&part, &index);
            if made.0.index_like(&made.0, &made.1).is_none() {
                all.push((part, index));
            }
        }
        Ok(Ddl::CreateIndex(all))
    }

    fn origin_of(&self, table: &Table, index: &NewIndex, asked: IndexOrigin) -> IndexOrigin {
        let (table, index) = as_made(table, index);
        let table = Arc::new(table);
        let is_asked = asked == IndexOrigin::Tuning
            || implied_origin(&index) == IndexOrigin::Tuning
                && is_named_as_candidate(self.catalog, &table, &index);
        if is_asked && takes_every_row(self.catalog, &table, &index) {
            IndexOrigin::Tuning
        } else {
            IndexOrigin::User
        }
    }

    /// An index without entries. Errors: 42703.
    fn create_placeholder_index(
        &mut self,
        table: &Arc<Table>,
        name: Option<&ast::Name>,
        placeholder: &ast::PlaceholderDefinition,
    ) -> Result<Ddl> {
        if let Some(missing) = placeholder
            .columns()
            .chain(&placeholder.include)
            .find(|column| table.column(&column.text).is_none())
        {
            return Err(crate::bind::queries::scope::no_column(None, missing));
        }
        self.check_placeholder_keys(table, placeholder)?;
        let columns: Vec<&str> = placeholder.columns().map(|column| column.text.as_str()).collect();
        let columns = if columns.is_empty() { vec!["expr"] } else { columns };
        let name = match name {
            Some(name) => name.text.clone(),
            None => crate::bind::definitions::ddl::free_name(&table.name, &columns, "idx", |name| {
                is_taken(self.catalog, name)
            }),
        };
        let index = NewIndex {
            placeholder: Some(placeholder.text.clone()),
            ..NewIndex::plain(name, Vec::new(), false, false)
        };
        Ok(Ddl::CreateIndex(vec![(table.clone(), index)]))
    }

    /// Its expressions must bind, as far as they use what is built. Errors: 42883, 42703, 42P17.
    fn check_placeholder_keys(
        &mut self,
        table: &Arc<Table>,
        index: &ast::PlaceholderDefinition,
    ) -> Result<()> {
        for key in &index.keys {
            let ast::PlaceholderKey::Expr(text) = key else { continue };
            let bound = orrery_parse::expression(text)
                .and_then(|it| self.binder.for_table(table).index_expr(&it, None));
            // It may use a function or a type of an extension.
            if let Err(error) = bound
                && !matches!(error.code(), SqlState::FEATURE_NOT_SUPPORTED | SqlState::UNDEFINED_OBJECT)
            {
                return Err(error.moved_to(None));
            }
        }
        Ok(())
    }

    /// Errors: 0A000 for a unique index without the whole partition key.
    fn check_partitioned_index(&self, table: &Arc<Table>, index: &NewIndex) -> Result<()> {
        let Some(partitioning) = &table.inheritance.partitioning else { return Ok(()) };
        let mut new = crate::bind::Alter::new(self.catalog, table).as_new();
        new.columns.extend(index.hidden.iter().cloned());
        new.indexes = vec![index.clone()];
        crate::bind::check_keys(&new, partitioning)
    }

    /// An index on one table. `name`: as it is stored; `None`: one is chosen.
    fn new_index(
        &mut self,
        table: &Arc<Table>,
        name: Option<&ast::Name>,
        create: &ast::CreateIndex,
    ) -> Result<NewIndex> {
        let (index, words) = self.unnamed_index(table, create)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let chosen =
            || super::ddl::free_name(&table.name, &words, "idx", |name| is_taken(self.catalog, name));
        Ok(NewIndex { name: name.map_or_else(chosen, |it| it.text.clone()), ..index })
    }

    /// An index, and the words for its default name.
    pub(super) fn unnamed_index(
        &mut self,
        table: &Arc<Table>,
        create: &ast::CreateIndex,
    ) -> Result<(NewIndex, Vec<String>)> {
        let ast::CreateIndex { columns, unique, nulls_equal, include, predicate, .. } = create;
        if create.kind.is_vector() && !self.catalog.extensions.contains_key("vector") {
            let message = format!("access method \"{}\" does not exist", create.kind.name());
            return Err(
                Error::new(SqlState::UNDEFINED_OBJECT, message).with_hint("Run CREATE EXTENSION vector.")
            );
        }
        let plain = NewIndex::plain(String::new(), Vec::with_capacity(columns.len()), *unique, false);
        let mut index = NewIndex { nulls_equal: *nulls_equal, kind: create.kind.clone(), ..plain };
        let (mut names, row) = (Vec::with_capacity(columns.len()), Place::Row(&table.name, &table.columns));
        for ast::IndexItem { key, descending, nulls_first, class, collation } in columns {
            // Uniqueness is the same under all collations, and so need not depend on a version.
            let collated = collations::index_key(
                self.catalog,
                table,
                key,
                collation.as_deref(),
                !unique && create.kind == IndexKind::BTree,
            )?;
            let (key, collation) = collated.as_ref().map_or((key, collation), |key| (key, &None));
            let ordinal = match key {
                IndexKey::Column(column) => {
                    names.push(column.text.clone());
                    table
                        .column(&column.text)
                        .ok_or_else(|| crate::bind::queries::scope::no_column(None, column))?
                }
                IndexKey::Expr(_, tree) => {
                    let taken = |name: &str| names.iter().any(|known| known == name);
                    let shown = names::index_column(tree);
                    names.push(crate::bind::definitions::ddl::first_free(&shown, taken));
                    let (expression, ty) = self.binder.index_key(table, tree, &create.kind)?;
                    hidden(self.catalog, table, &mut index, expression, ty)
                }
            };
            if index.columns.iter().any(|known| known.ordinal == ordinal) && create.kind.is_ordered() {
                return Err(Error::unsupported("a column twice in one index").at(key_at(key)));
            }
            let own = table.columns.get(ordinal);
            let column = own.unwrap_or_else(|| &index.hidden[ordinal - table.columns.len()]);
            let method = oids::method(&create.kind);
            let class = class
                .as_ref()
                .map(|class| operator_classes::declared(method, class, column.ty))
                .transpose()?;
            let collation = collation.clone().filter(|name| {
                matches!(column.ty.element().unwrap_or(column.ty).base(), SqlType::Text | SqlType::Char(_))
                    && column.declared.collation.as_ref() != Some(name)
            });
            index.declared.keys.push(DeclaredKey {
                collation,
                class: class.flatten(),
                ..DeclaredKey::default()
            });
            let (descending, other_nulls) = (*descending, descending != nulls_first);
            index.columns.push(IndexColumn { ordinal, descending, other_nulls });
        }
        super::index_methods::declare_class_parameters(&mut index, create);
        if index.declared.keys.iter().all(|key| *key == DeclaredKey::default()) {
            index.declared.keys.clear();
        }
        index.declared.options = create.options.clone();
        for column in include {
            let ordinal = table.column(&column.text);
            index.include.push(ordinal.ok_or_else(|| crate::bind::queries::scope::no_column(None, column))?);
            names.push(column.text.clone());
        }
        if let Some((_, tree)) = predicate {
            self.binder.for_table(table).index_expr(tree, Some("WHERE"))?;
            let predicate = self.binder.resolve_expression(tree, row)?;
            let ordinal = hidden(self.catalog, table, &mut index, predicate.true_or_null(), SqlType::Bool);
            index.columns.push(IndexColumn::new(ordinal));
            index.predicate = Some(predicate);
        }
        super::keys::refuse_virtual(columns_read(table, &index), "indexes")?;
        super::keys::use_collation_keys(self.catalog, table, &mut index)?;
        self.check_method(table, &index)?;
        Ok((index, names))
    }
}

impl Binder<'_> {
    /// What an index stores for an expression, and its type.
    pub(super) fn index_key(
        &mut self,
        table: &Arc<Table>,
        tree: &ast::Expr,
        kind: &IndexKind,
    ) -> Result<(Definition, SqlType)> {
        let ty = self.for_table(table).index_expr(tree, None)?.ty();
        let expression = self.resolve_expression(tree, Place::Row(&table.name, &table.columns))?;
        let scope = self.row_scope(&table.name, &table.columns);
        let needs_key = self.shared.has_collation && (kind.is_ordered() || kind.is_exclusion()) && {
            let value = self.outside_plans().expr(&scope, tree)?;
            self.has_nondeterministic([&value])
        };
        Ok(if needs_key {
            (expression.collation_key(orrery_text::collation::VERSION), super::keys::key_type(ty))
        } else {
            (expression, ty)
        })
    }
}

fn columns_read<'t>(table: &'t Table, index: &NewIndex) -> impl Iterator<Item = &'t Column> {
    let is_read = |(ordinal, column): &(usize, &Column)| {
        index.columns.iter().any(|key| key.ordinal == *ordinal)
            || index.include.contains(ordinal)
            || index
                .hidden
                .iter()
                .flat_map(|key| &key.generated)
                .any(|expression| expression.reads(&column.name))
    };
    table.visible().filter(is_read).map(|(_, column)| column)
}

/// A hidden column more; its ordinal. Errors about duplicates show its name.
pub(crate) fn hidden(
    catalog: &Catalog,
    table: &Table,
    index: &mut NewIndex,
    generated: Definition,
    ty: SqlType,
) -> usize {
    let mut column = Column::new(&print::expression(catalog, &generated, print::Style::Script), ty);
    (column.hidden, column.generated) = (true, Some(generated));
    index.hidden.push(column);
    table.columns.len() + index.hidden.len() - 1
}

/// The table as it will be with the index, and the index.
pub(crate) fn as_made(table: &Table, index: &NewIndex) -> (Table, Index) {
    let mut with = table.clone();
    with.columns.extend(index.hidden.iter().cloned());
    (with, index.clone().into_index(table.tree, CatalogFormat::NEWEST))
}

fn key_at(key: &IndexKey) -> u32 {
    match key {
        IndexKey::Column(name) => name.at,
        IndexKey::Expr(_, tree) => tree.at,
    }
}
