//! Placeholders of GiST, SP-GiST and BRIN indexes: why one has no entries, and how it becomes an index.

use super::alter::At;
use super::change::Change;
use super::{Ddl, NewIndex};
use crate::bind::{BindSettings, Bound, bind};
use orrery_base::kv::{TableLock, Wait};
use orrery_base::{Error, Result};
use orrery_parse::ast::Statement;
use orrery_types::catalog::{Catalog, CatalogFormat, PlaceholderIndex, Table, full_name};
use orrery_types::names;
use std::sync::Arc;

/// The index of a table, then those of its partitions.
type TableIndexes = Vec<(Arc<Table>, NewIndex)>;

/// The notice for a CREATE INDEX that has left a placeholder in `catalog`.
pub fn placeholder_notice(ddl: &Ddl, catalog: &Catalog) -> Option<String> {
    let Ddl::CreateIndex(indexes) = ddl else { return None };
    let (table, index) = indexes.first()?;
    let table = catalog.table_by_id(table.id.0)?;
    let placeholder = table.placeholder_indexes.iter().find(|placeholder| placeholder.name == index.name)?;
    let reason = match bind_as_index(catalog, table, placeholder) {
        Ok(_) => "REINDEX builds it once every node of the cluster runs this release".to_owned(),
        Err(error) => names::shown(error.message()).into_owned(),
    };
    Some(format!("index \"{}\" has no entries and speeds up no query: {reason}", names::last(&index.name)))
}

/// The placeholders that can become indexes which pass a test. Those of partitions come first.
pub fn buildable_placeholders(
    catalog: &Catalog,
    passes: &dyn Fn(&Table, &NewIndex) -> bool,
) -> Vec<(Arc<Table>, String)> {
    let mut all = Vec::new();
    for table in catalog.tables.values() {
        for placeholder in &table.placeholder_indexes {
            if let Ok(indexes) = bind_as_index(catalog, table, placeholder)
                && indexes
                    .first()
                    .is_some_and(|(_, index)| index.kind.is_gist_or_brin() && passes(table, index))
            {
                all.push((table.clone(), placeholder.name.clone()));
            }
        }
    }
    all.sort_by_cached_key(|(table, _)| catalog.descendants(table).len());
    all
}

impl Change {
    /// Chooses between an index and its placeholder, where the binder has left both.
    pub(super) fn in_catalog_format(&self, mut indexes: TableIndexes) -> TableIndexes {
        if let Some((_, index)) = indexes.first_mut().filter(|(_, index)| index.kind.is_gist_or_brin()) {
            if self.catalog.format >= CatalogFormat::V12 {
                index.placeholder = None;
            } else {
                // A placeholder is not passed on to partitions.
                indexes.truncate(1);
            }
        }
        indexes
    }

    /// Replaces a placeholder by an index, if the catalog's format allows that. Errors: those of CREATE INDEX.
    pub(super) async fn build_placeholder(
        &mut self,
        at: At<'_>,
        table: &Table,
        placeholder: &PlaceholderIndex,
    ) -> Result<()> {
        if self.catalog.format < CatalogFormat::V12 {
            return Ok(());
        }
        // The partitions' own placeholders are built first, so that the table adopts them.
        let partitions = if table.is_partitioned() { self.catalog.descendants(table) } else { Vec::new() };
        for partition in partitions.iter().rev() {
            at.ctx.txn.lock_table(at.cx, partition.id, TableLock::AccessExclusive, Wait::Block).await?;
            if let Some(own) = partition.placeholder_indexes.iter().find(|own| own.text == placeholder.text) {
                self.replace_placeholder(at, partition, own).await?;
            }
        }
        self.replace_placeholder(at, table, placeholder).await
    }

    async fn replace_placeholder(
        &mut self,
        at: At<'_>,
        table: &Table,
        placeholder: &PlaceholderIndex,
    ) -> Result<()> {
        let indexes = bind_as_index(&self.catalog, table, placeholder)?;
        self.drop_index(table, &placeholder.name)?;
        for (table, index) in indexes {
            self.create_index(at.cx, at.ctx, &table, index).await?;
            self.txn.begin_statement()?;
        }
        Ok(())
    }
}

/// Binds with the rights and the search path of the catalog's viewer. An error says why it stays a placeholder.
fn bind_as_index(catalog: &Catalog, table: &Table, placeholder: &PlaceholderIndex) -> Result<TableIndexes> {
    let unreadable = || Error::corrupt("an index's definition cannot be read");
    let text = format!("CREATE INDEX ON {} {}", full_name(catalog, &table.name), placeholder.text);
    let mut parsed = orrery_parse::statements(&text)?.into_iter().next().ok_or_else(unreadable)?;
    let Statement::CreateIndex(create) = &*parsed.statement else { return Err(unreadable()) };
    parsed.statement = Arc::new(Statement::CreateIndex(create.without_placeholder()?));
    let Bound::Ddl(Ddl::CreateIndex(mut indexes)) = bind(&parsed, catalog, &[], BindSettings::default())?
    else {
        return Err(unreadable());
    };
    // The name of another session's temporary table may stand for one of this session.
    let (_, own) = indexes.first_mut().filter(|(bound, _)| bound.id == table.id).ok_or_else(unreadable)?;
    own.name.clone_from(&placeholder.name);
    Ok(indexes)
}
