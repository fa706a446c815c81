//! Schema changes as catalog rows.

use super::alter::{At, drop_hidden};
use super::change::{Change, DdlHost};
use super::locks::SchemaLocks;
use super::shards;
use super::{Ddl, NewColumnSequence, NewIndex, NewTable, STATE, STATISTICS, TABLES, codec};
use crate::bind::ITSELF;
use orrery_base::kv::Wait;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_exec::ExecContext;
use orrery_types::catalog::access::ObjectKind;
use orrery_types::catalog::options::{Parameter, ParameterScope};
use orrery_types::catalog::{Commented, HashVersion};

use orrery_types::catalog::{
    Catalog, CatalogFormat, Definition, Entries, Identity, Index, IndexColumn, LiveRows, PlaceholderIndex,
    Sequence, Table, TableStatistics,
};
use std::sync::Arc;

/// Hidden row ids that one reservation takes.
pub(super) const ROW_ID_CACHE: u32 = 1024;

/// Carries out a schema change in the transaction and gives the catalog as it is then. Suspends for locks and pages.
///
/// # Errors
/// 42P07, 42P01, 42704 when another transaction was first; 40001 when it was and the level is above READ COMMITTED; 23505
/// when a unique index finds equal keys; those of locks.
pub async fn execute(
    cx: &Cx,
    ctx: &ExecContext,
    catalog: &Catalog,
    ddl: &Ddl,
    host: &DdlHost,
) -> Result<Catalog> {
    if matches!(ddl, Ddl::Nothing(_)) {
        return Ok(catalog.clone());
    }
    for (table, mode) in ddl.locks() {
        ctx.txn.lock_table(cx, table, mode, Wait::Block).await?;
    }
    if let Some((table, points, merges)) = ddl.as_split() {
        return Box::pin(shards::split(At { cx, ctx }, catalog, table, points, merges))
            .await
            .map(|()| catalog.clone());
    }
    let copies = Box::pin(shards::copy_and_lock(At { cx, ctx }, catalog, host, ddl)).await?;
    let mut held = SchemaLocks::default();
    held.acquire(cx, &*ctx.txn, SchemaLocks::expected(ddl)).await?;
    let mut is_temporary = ddl.names_temporary_objects(catalog);
    loop {
        let mut change = Change::begin_holding(cx, ctx, catalog, host, &held, is_temporary).await?;
        change.shards.copies.clone_from(&copies);
        change.raise_format(host.newest_format);
        change.check_redefined(ddl, catalog)?;
        apply(&mut change, cx, ctx, ddl.clone()).await?;
        if change.follows_others(catalog) {
            change.check_used(catalog)?;
            change.check_references()?;
        }
        change.keep_extensions()?;
        change.keep_hypertables(At { cx, ctx }).await?;
        change.keep_publications()?;
        change.keep_maintained_views(cx).await?;
        change.keep_capture(cx, ddl, &ddl.expired_chunks(catalog)).await?;
        change.keep_comments()?;
        change.check_new_types()?;
        change.check_row_types()?;
        change.keep_access()?;
        change.store_old_definitions()?;
        is_temporary &= change.reach() == super::state::Reach::Temporary;
        let trees_to_shard = change.trees_to_shard()?;
        if let Some(changed) = change.finish(cx, &mut held).await? {
            for (tree, scheme) in trees_to_shard {
                shards::sharding_of(&*ctx.txn)?.shard_tree(cx, tree, scheme).await?;
            }
            return Ok(changed);
        }
    }
}

async fn apply(change: &mut Change, cx: &Cx, ctx: &ExecContext, ddl: Ddl) -> Result<()> {
    let at = At { cx, ctx };
    match ddl {
        Ddl::Nothing(_) => {}
        Ddl::CreateTable(new) => change.create_table(cx, ctx, *new).await?,
        Ddl::AlterTable { table, alter, .. } => change.alter_table(cx, ctx, &table, &alter).await?,
        Ddl::CreateSequence(new) => drop(change.create_sequence(cx, ctx, new).await?),
        Ddl::AlterSequence(alter, _) => change.alter_sequence(cx, ctx, *alter).await?,
        Ddl::DropSequence { ids, cascade } => change.drop_sequences(at, ids, cascade).await?,
        Ddl::CreateType(new) => change.create_type(new)?,
        Ddl::AlterType(changed) => change.alter_type(changed)?,
        Ddl::RewriteType(bound) => change.rewrite_type(at, &bound).await?,
        Ddl::AlterDomain { domain, columns, checks } => {
            change.alter_domain(at, domain, &columns, &checks).await?;
        }
        Ddl::DropTypes { types, cascade, .. } => {
            change.drop_ids(at, types.iter().map(|it| it.id).collect(), cascade).await?
        }
        Ddl::CreateView(new) => change.create_view(new)?,
        Ddl::AlterView(changed, security) => change.alter_view(changed, security)?,
        Ddl::DropView { views, cascade } => {
            change.drop_ids(at, views.iter().map(|it| it.id).collect(), cascade).await?
        }
        Ddl::Schema(it) => change.change_schema(at, it).await?,
        Ddl::Function(it) => change.change_function(at, it).await?,
        Ddl::Access { statement, .. } => change.change_access(at, &statement).await?,
        Ddl::Extension(it) => change.change_extension(at, it).await?,
        Ddl::SetLocale(locale) => change.set_locale(locale)?,
        Ddl::Text(it) => change.change_text_object(at, it).await?,
        Ddl::CreateRange { name, multirange, element } => change.create_range(name, multirange, element)?,
        Ddl::Comment(on, text) => change.change_comment(&on, text)?,
        Ddl::DropTable { tables, cascade } => {
            change.drop_ids(at, tables.iter().map(|it| it.id.0).collect(), cascade).await?
        }
        Ddl::CreateIndex(indexes) => {
            for (table, index) in change.in_catalog_format(indexes) {
                change.create_index(cx, ctx, &table, index).await?;
                change.txn.begin_statement()?;
            }
        }
        Ddl::Reindex { indexes, is_forced } => {
            for (table, name) in indexes {
                change.rebuild_index(at, &table, &name, is_forced).await?;
                change.txn.begin_statement()?;
            }
        }
        Ddl::DropIndex(indexes) => change.drop_indexes(&indexes, false)?,
        Ddl::DropIndexCascade(indexes) => change.drop_indexes(&indexes, true)?,
        Ddl::Truncate { tables, restart_identity, refreshes } => {
            for table in &tables {
                // A hypertable that is emptied needs no chunks.
                if change
                    .catalog
                    .hypertable_of(table)
                    .is_some_and(|it| tables.iter().any(|named| named.id == it.id))
                {
                    change.remove_table(&change.newest(table.id.0)?)?;
                    continue;
                }
                change.truncate(cx, ctx, table, restart_identity).await?;
                if let Some(populated) = refreshes {
                    change.record_refresh(table.id.0, populated)?;
                }
            }
        }
    }
    Ok(())
}

/// Keeps what ANALYZE found, and gives the catalog as it is then.
///
/// # Errors
/// 42P01 when the table is gone; those of locks.
pub async fn set_statistics(
    cx: &Cx,
    ctx: &ExecContext,
    catalog: &Catalog,
    table: &Table,
    statistics: Arc<TableStatistics>,
    host: &DdlHost,
) -> Result<Catalog> {
    let mut held = SchemaLocks::default();
    loop {
        let mut change = Change::begin_holding(
            cx,
            ctx,
            catalog,
            host,
            &held,
            orrery_types::catalog::is_temporary(&table.name),
        )
        .await?;
        let table = change.current(table)?;
        change.txn.put(STATISTICS, &table.id.0.to_be_bytes(), &codec::encode_statistics(&statistics))?;
        // Planning goes by this count, which otherwise follows the table only in large steps.
        table.live_rows.set(statistics.row_count);
        change.catalog.insert_table(Table { statistics: Some(statistics.clone()), ..table });
        if let Some(changed) = change.finish(cx, &mut held).await? {
            return Ok(changed);
        }
    }
}

impl Change {
    /// The newest definition of a table that binding found.
    pub(super) fn current(&self, table: &Table) -> Result<Table> {
        match self.catalog.tables.get(&table.name) {
            Some(current) if current.id == table.id => Ok((**current).clone()),
            _ => {
                let message = format!("relation \"{}\" does not exist", table.name);
                Err(Error::new(SqlState::UNDEFINED_TABLE, message))
            }
        }
    }

    /// Tables, views and indexes share one space of names.
    pub(super) fn check_free(&self, name: &str) -> Result<()> {
        self.check_schema(name)?;
        if codec::looks_temporary(name) {
            self.catalog.format.require(CatalogFormat::V10, "such a name")?;
        }
        if self.catalog.is_taken(name) {
            return Err(Error::duplicate_relation(name));
        }
        Ok(())
    }

    pub(super) fn put_table(&mut self, mut table: Table) -> Result<()> {
        if table.indexes.iter().any(|it| !it.kind.is_ordered()) {
            self.catalog.format.require_v4("a GIN index, a vector index or an exclusion constraint")?;
        }
        if table.indexes.iter().any(Index::has_format_12_entries) {
            self.catalog.format.require(CatalogFormat::V12, "such an index")?;
        }
        super::declared::check_vector_options(&table)?;
        if table.is_hypertable() && table.indexes.iter().any(|index| index.kind.is_exclusion()) {
            return Err(Error::unsupported("an exclusion constraint on a hypertable"));
        }
        if self.catalog.format < CatalogFormat::V12 {
            // Earlier releases took these definitions too, and kept less of them.
            for column in &mut table.columns {
                column.declared.not_null.name = None;
                column.declared.not_null.is_redeclared = false;
            }
            if let Some(partitioning) = &mut table.inheritance.partitioning {
                partitioning.hash = HashVersion::First;
                partitioning.keys.iter_mut().for_each(|key| key.collation = None);
            }
            if table.needs_format_12() {
                self.catalog.format.require(CatalogFormat::V12, "this definition")?;
            }
        }
        if !table.declared.key_include.is_empty() {
            self.catalog.format.require_v4("INCLUDE in a primary key")?;
        }
        if table.is_maintained() || table.declared.options.has(Parameter::Changes) {
            self.catalog.format.require_v4("logging the changes of a table")?;
        }
        if self.catalog.format < CatalogFormat::V4 {
            table.forget_declarations();
        }
        if self.catalog.format < CatalogFormat::V10 {
            table.indexes.iter_mut().for_each(|index| index.origin = codec::implied_origin(index));
        }
        self.keep_index_ids(&mut table);
        // PostgreSQL refuses these, so a dump with them would not load. Our own options apply to the partitions.
        if table.is_partitioned() && !table.is_hypertable() {
            table.declared.options.retain(|name| name.is_for(ParameterScope::Table));
            table.declared.is_unlogged = false;
        }
        self.txn.put(TABLES, &table.id.0.to_be_bytes(), &codec::encode_table(&table))?;
        self.catalog.insert_table(table);
        Ok(())
    }

    async fn create_table(&mut self, cx: &Cx, ctx: &ExecContext, new: NewTable) -> Result<()> {
        let NewTable {
            id: _,
            name,
            mut columns,
            sequences,
            primary_key,
            primary_key_name,
            indexes,
            checks,
            mut foreign_keys,
            inheritance,
            touched: _,
            referred: _,
            materialized,
            // The session's affair.
            on_commit: _,
            declared,
            placeholders,
            comments,
        } = new;
        self.check_free(&name)?;
        if let Some(key_name) = &primary_key_name {
            self.check_free(key_name)?;
        }
        self.check_parents(&name, &inheritance)?;
        let (parents, is_partition) = (inheritance.parents.clone(), inheritance.bound.is_some());
        let id = TreeId(self.new_object(ObjectKind::Table, &name)?);
        for NewColumnSequence { column, identity, mut sequence } in sequences {
            sequence.owner = Some((id.0, column));
            let sequence = self.create_sequence(cx, ctx, sequence).await?;
            match identity {
                Some(always) => columns[column].identity = Some(Identity { always, sequence }),
                None => columns[column].default = Some(Definition::next_value(sequence)),
            }
        }
        let mut row_id_sequence = None;
        if primary_key.is_empty() {
            let row_ids = Sequence::new(0, 1, 1, ROW_ID_CACHE);
            row_id_sequence = Some(self.create_sequence(cx, ctx, row_ids).await?);
        }
        let mut made = Vec::with_capacity(indexes.len());
        for index in indexes {
            self.check_free(&index.name)?;
            made.push(self.new_index(index)?);
        }
        for key in &mut foreign_keys {
            if key.target == ITSELF {
                key.target = id.0;
            }
        }
        let mut placeholder_indexes = Vec::with_capacity(placeholders.len());
        for NewIndex { name, placeholder, has_failed, .. } in placeholders {
            self.check_free(&name)?;
            placeholder_indexes.push(PlaceholderIndex {
                id: self.next_id()?,
                name,
                text: placeholder.unwrap_or_default(),
                has_failed,
            });
        }
        let targets: Vec<u32> = foreign_keys.iter().map(|key| key.target).collect();
        self.put_table(Table {
            id,
            tree: id,
            name,
            schema_version: 1,
            columns,
            primary_key,
            primary_key_name,
            row_id_sequence,
            indexes: made,
            checks,
            foreign_keys,
            inheritance,
            statistics: None,
            live_rows: LiveRows::default(),
            placeholder_indexes,
            declared,
        })?;
        self.check_key_types(id.0)?;
        for (part, text) in comments {
            self.change_comment(&Commented { object: id.0, part }, Some(text))?;
        }
        self.joined_parents(At { cx, ctx }, &parents, id.0, is_partition).await?;
        self.settle_hash(id.0)?;
        if let Some((view, populated)) = materialized {
            self.create_materialized(id.0, view, populated)?;
        }
        targets
            .into_iter()
            .filter(|target| *target != id.0)
            .try_for_each(|target| self.touch_referred(target))
    }

    /// A table's foreign keys from elsewhere changed: plans made before do not know. Errors: 42P01.
    pub(super) fn touch(&mut self, id: u32) -> Result<()> {
        let Some(table) = self.catalog.table_by_id(id) else {
            return Err(Error::new(
                SqlState::UNDEFINED_TABLE,
                "the referenced table does not exist any more",
            ));
        };
        let mut table = (**table).clone();
        table.schema_version += 1;
        self.put_table(table)
    }

    pub(super) fn new_index(&mut self, new: NewIndex) -> Result<Index> {
        Ok(new.into_index(TreeId(self.next_id()?), self.catalog.format))
    }

    pub(super) fn drop_trees(&self, table: &Table) -> Result<()> {
        self.txn.drop_tree(table.tree)?;
        table.indexes.iter().try_for_each(|index| self.txn.drop_tree(index.tree))
    }

    pub(super) async fn create_index(
        &mut self,
        cx: &Cx,
        ctx: &ExecContext,
        table: &Table,
        new: NewIndex,
    ) -> Result<()> {
        let mut table = self.current(table)?;
        self.check_free(&new.name)?;
        if let Some(text) = new.placeholder {
            table.placeholder_indexes.push(PlaceholderIndex {
                id: self.next_id()?,
                name: new.name,
                text,
                has_failed: new.has_failed,
            });
            return self.put_altered(table);
        }
        if !new.hidden.is_empty() {
            let is_first_hidden = |column: &IndexColumn| column.ordinal == table.columns.len();
            if !new.columns.iter().any(is_first_hidden) {
                let message = format!("relation \"{}\" was changed by another transaction", table.name);
                return Err(Error::new(SqlState::SERIALIZATION_FAILURE, message));
            }
            let extended = super::virtual_columns::with_index_columns(&self.catalog, &table, &new.hidden)?;
            if extended.columns.last().is_some_and(|column| !column.is_virtual) {
                // The rewrite gives each index its tree.
                let index = new.into_index(table.tree, self.catalog.format);
                return self.add_stored_index(At { cx, ctx }, &table, extended, index).await;
            }
            table = extended;
        }
        let has_hidden = !new.hidden.is_empty();
        let index = match new.built {
            Some(tree) => {
                self.txn.delete(STATE, &super::online::unfinished_key(tree))?;
                new.into_index(tree, self.catalog.format)
            }
            None => {
                let index = self.new_index(new)?;
                self.build_index(At { cx, ctx }, &table, &index).await?;
                index
            }
        };
        table.indexes.push(index);
        if has_hidden { self.put_altered(table) } else { self.put_table(table) }
    }

    /// Errors: 2BP01 without CASCADE if a foreign key needs one.
    fn drop_indexes(&mut self, indexes: &[(Arc<Table>, String)], cascade: bool) -> Result<()> {
        for (table, name) in indexes {
            let shown = format!("index {}", orrery_types::names::last(name));
            self.drop_keys_over(&self.current(table)?, name, &shown, cascade)?;
            self.drop_index(table, name)?;
            self.trim_virtual_columns(table)?;
        }
        Ok(())
    }

    pub(super) fn drop_index(&mut self, table: &Table, name: &str) -> Result<()> {
        let mut table = self.current(table)?;
        if let Some(place) = table.placeholder_indexes.iter().position(|placeholder| placeholder.name == name)
        {
            table.placeholder_indexes.remove(place);
            return self.put_altered(table);
        }
        let position =
            table.indexes.iter().position(|index| index.name == name).ok_or_else(|| no_index(name))?;
        let index = table.indexes.remove(position);
        self.txn.drop_tree(index.tree)?;
        // Nobody else has its hidden columns: they are as dropped ones from here on.
        if drop_hidden(&mut table, &index) { self.put_altered(table) } else { self.put_table(table) }
    }

    /// New, empty trees in place of the old ones.
    async fn truncate(
        &mut self,
        cx: &Cx,
        ctx: &ExecContext,
        table: &Table,
        restart_identity: bool,
    ) -> Result<()> {
        let mut table = self.current(table)?;
        self.drop_trees(&table)?;
        table.tree = TreeId(self.next_id()?);
        for index in &mut table.indexes {
            index.tree = TreeId(self.next_id()?);
            index.entries = Entries::Sound;
        }
        if restart_identity {
            for id in self.owned_sequences(&table, None) {
                let mut sequence = self.sequence(id)?;
                sequence.position = (sequence.start, false);
                self.move_value(cx, ctx, sequence).await?;
            }
        }
        self.put_table(table)
    }
}

pub(super) fn no_index(name: &str) -> Error {
    Error::new(SqlState::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist"))
}
