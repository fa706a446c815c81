//! Reading the catalog's rows.

use super::state::State;
use super::{COMMENTS, FUNCTIONS, SCHEMAS, SEQUENCES, STATISTICS, TABLES, TYPES, VIEWS, codec};
use crate::bind::{free_name, resolve_old_texts};
use orrery_base::kv;
use orrery_base::kv::{KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, Error, Result, TreeId};
use orrery_types::catalog::access::{Access, PUBLIC_SCHEMA};
use orrery_types::catalog::trees::{EXTENSIONS, PUBLICATIONS, ROLES, SECURITY};
use orrery_types::catalog::{Catalog, CatalogFormat, Table, TableStatistics};
use orrery_types::catalog::{Entries, Index};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The catalog as the transaction's snapshot has it. Suspends for pages.
///
/// # Errors
/// XX001 when a row cannot be read, and the store's.
pub async fn load_catalog(cx: &Cx, txn: &dyn Transaction) -> Result<Catalog> {
    load(cx, txn, ReadMode::Snapshot).await
}

/// The `newest` catalog, as a transaction can use it whose rows are those of an older `snapshot`. It maintains the indexes that were built
/// since, and reads none of them. A table that was rewritten or dropped keeps its old definition.
pub fn newest_for_snapshot(newest: &Catalog, snapshot: &Catalog) -> Catalog {
    // The old version keeps the transaction from storing these definitions .
    let mut merged = Catalog { version: snapshot.version, ..newest.clone() };
    // A renamed table would be there twice. New tables stay, since they may refer to old ones.
    let is_renamed = |it: &Table| snapshot.table_by_id(it.id.0).is_some_and(|old| old.name != it.name);
    if newest.tables.values().any(|it| is_renamed(it)) {
        return snapshot.clone();
    }
    let has_other_columns = |id: &u32| {
        newest.table_by_id(*id).zip(snapshot.table_by_id(*id)).is_some_and(|(new, old)| {
            !new.visible()
                .map(|(at, column)| (at, &column.name, column.ty))
                .eq(old.visible().map(|(at, column)| (at, &column.name, column.ty)))
        })
    };
    for old in snapshot.tables.values() {
        let is_readable = |index: &Index| old.readable_indexes().any(|it| old.indexes[it].tree == index.tree);
        // An unchecked index in which NULLs are equal refuses new rows.
        let is_usable = |new: &&Arc<Table>| {
            new.tree == old.tree && new.indexes.iter().all(|it| !it.nulls_equal || is_readable(it))
        };
        match newest.tables.get(&old.name).filter(is_usable) {
            Some(new) if new.indexes.iter().all(is_readable) => {}
            Some(new) => {
                let mut table = (**new).clone();
                table
                    .indexes
                    .iter_mut()
                    .filter(|it| !is_readable(it))
                    .for_each(|it| it.entries = Entries::Unchecked);
                merged.insert_table(table);
            }
            // Its tables may no longer log their changes, so it could miss the transaction's own.
            None if old.is_maintained() => {}
            // Its old definition does not fit under the new one of its parent.
            None if old.inheritance.parents.iter().any(has_other_columns) => return snapshot.clone(),
            None => {
                merged.insert_table((**old).clone());
                if let Some(view) = snapshot.materialized.get(&old.id.0) {
                    merged.materialized.insert(old.id.0, view.clone());
                }
            }
        }
    }
    merged
}

/// The newest catalog, if it differs from the snapshot's only in statistics and automatic indexes, or only in new chunks and
/// temporary objects.
pub(super) async fn load_if_only_tuned(cx: &Cx, txn: &dyn Transaction) -> Result<Option<Catalog>> {
    let then = State::read(cx, txn, ReadMode::Snapshot).await?;
    let now = State::read(cx, txn, ReadMode::Current).await?;
    if then.format() >= CatalogFormat::V10 && then.lineage.definitions == now.lineage.definitions {
        return load(cx, txn, ReadMode::Current).await.map(Some);
    }

    for tree in
        [SEQUENCES, VIEWS, SCHEMAS, TYPES, FUNCTIONS, COMMENTS, EXTENSIONS, ROLES, SECURITY, PUBLICATIONS]
    {
        if rows(cx, txn, tree, ReadMode::Snapshot).await? != rows(cx, txn, tree, ReadMode::Current).await? {
            return Ok(None);
        }
    }
    let (snapshot, mut newest) = (load_catalog(cx, txn).await?, load(cx, txn, ReadMode::Current).await?);
    let untuned = |table: &Arc<Table>| {
        let mut table = Table { schema_version: 0, ..(**table).clone() };
        table.indexes.retain(|it| !it.is_automatic());
        table.columns.retain(|it| !it.is_of_index());
        codec::encode_table(&table)
    };
    if !snapshot.tables.values().map(untuned).eq(newest.tables.values().map(untuned)) {
        return Ok(None);
    }
    for (old, new) in snapshot.tables.values().zip(newest.tables.clone().values()) {
        let mut new = (**new).clone();
        let built = new.indexes.iter_mut().filter(|new| old.indexes.iter().all(|it| it.tree != new.tree));
        built.for_each(|it| it.entries = Entries::AfterSnapshot);
        newest.insert_table(new);
    }
    Ok(Some(newest))
}

pub(super) async fn load(cx: &Cx, txn: &dyn Transaction, mode: ReadMode) -> Result<Catalog> {
    let state = State::read(cx, txn, mode).await?;
    let (version, next_tree, format) = (state.version, state.next_tree, state.format());
    let predates_format_10 = super::state::predates_format_10(cx, txn, mode).await?;
    let mut catalog = Catalog {
        version,
        next_tree,
        format,
        predates_format_10,
        lineage: state.lineage,
        locale: super::locale::read(cx, txn, mode).await?,
        ..Catalog::default()
    };
    // Tables are indexed by the types and collations that they use.
    load_types(cx, txn, mode, &mut catalog).await?;
    for (_, value) in rows(cx, txn, SEQUENCES, mode).await? {
        let sequence = codec::decode_sequence(&value)?;
        catalog.insert_sequence(sequence);
    }
    let mut statistics: BTreeMap<Vec<u8>, Arc<TableStatistics>> = BTreeMap::new();
    for (key, value) in rows(cx, txn, STATISTICS, mode).await? {
        statistics.insert(key, Arc::new(codec::decode_statistics(&value)?));
    }
    for (key, value) in rows(cx, txn, TABLES, mode).await? {
        let mut table = codec::decode_table(&value)?;
        if key != table.id.0.to_be_bytes() {
            return Err(Error::corrupt(format!(
                "table \"{}\" is stored under another table's key",
                table.name
            )));
        }
        table.statistics = statistics.remove(&key);
        table.indexes.iter_mut().for_each(|it| it.limits_keys = format < CatalogFormat::V4);
        catalog.insert_table(table);
    }
    if let Some(sharding) = txn.sharding() {
        let trees = catalog
            .tables
            .values()
            .flat_map(|it| it.indexes.iter().map(|it| it.tree).chain([it.tree]))
            .collect();
        sharding.load_sharded_trees(cx, mode, trees).await?;
    }
    name_old_sequences(&mut catalog);
    for (key, value) in rows(cx, txn, VIEWS, mode).await? {
        let view = codec::decode_view(&value)?;
        if key != view.id.to_be_bytes() {
            return Err(Error::corrupt(format!("view \"{}\" is stored under another view's key", view.name)));
        }
        match view.materialized {
            Some(_) => catalog.materialized.insert(view.id, Arc::new(view)),
            None => catalog.views.insert(view.name.clone(), Arc::new(view)),
        };
    }
    for (key, value) in rows(cx, txn, SCHEMAS, mode).await? {
        let (id, name) = codec::decode_schema(&value)?;
        if key != id.to_be_bytes() {
            return Err(Error::corrupt(format!("schema \"{name}\" is stored under another schema's key")));
        }
        match id {
            PUBLIC_SCHEMA => catalog.lacks_public = true,
            id => drop(catalog.schemas.insert(id, name)),
        }
    }
    for (key, value) in rows(cx, txn, FUNCTIONS, mode).await? {
        let function = codec::decode_function(&value)?;
        if key != function.id.to_be_bytes() {
            let message = format!("function \"{}\" is stored under another function's key", function.name);
            return Err(Error::corrupt(message));
        }
        catalog.functions.insert(function.id, Arc::new(function));
    }
    for (key, value) in rows(cx, txn, COMMENTS, mode).await? {
        catalog.comments.insert(codec::decode_commented(&key)?, codec::decode_comment(&value)?);
    }
    for (_, value) in rows(cx, txn, EXTENSIONS, mode).await? {
        let extension = codec::decode_extension(&value)?;
        catalog.extensions.insert(extension.name.clone(), extension);
    }
    for (_, value) in rows(cx, txn, PUBLICATIONS, mode).await? {
        let publication = orrery_types::catalog::publications::Publication::decode(&value)?;
        catalog.publications.insert(publication.id, Arc::new(publication));
    }
    catalog.access = load_access(cx, txn, mode).await?;
    if format == CatalogFormat::V3 {
        resolve_old_texts(&mut catalog);
    }
    Ok(catalog)
}

async fn load_types(cx: &Cx, txn: &dyn Transaction, mode: ReadMode, catalog: &mut Catalog) -> Result<()> {
    for (key, value) in rows(cx, txn, TYPES, mode).await? {
        if let Some(object) = codec::decode_text_object(&value)? {
            catalog.text_objects.insert(object.id, Arc::new(object));
            continue;
        }
        let ty = codec::decode_type(&value)?;
        if key != ty.id.to_be_bytes() {
            return Err(Error::corrupt(format!("type \"{}\" is stored under another type's key", ty.name)));
        }
        catalog.types.insert(ty.id, Arc::new(ty));
    }
    Ok(())
}

async fn load_access(cx: &Cx, txn: &dyn Transaction, mode: ReadMode) -> Result<Access> {
    let mut access = Access::default();
    for (key, value) in rows(cx, txn, ROLES, mode).await? {
        let role = codec::decode_role(&value)?;
        if key != role.id.0.to_be_bytes() {
            return Err(Error::corrupt(format!("role \"{}\" is stored under another role's key", role.name)));
        }
        access.roles.insert(role.id, Arc::new(role));
    }
    for (key, value) in rows(cx, txn, SECURITY, mode).await? {
        let id = key.try_into().map_err(|_| Error::corrupt("privileges are stored under no object's key"))?;
        access.objects.insert(u32::from_be_bytes(id), Arc::new(codec::decode_security(&value)?));
    }
    Ok(access)
}

/// Sequences of identity columns made before sequences had names get theirs, their owner and the limits of their column.
fn name_old_sequences(catalog: &mut Catalog) {
    let tables: Vec<Arc<Table>> = catalog.tables.values().cloned().collect();
    for table in tables {
        for (ordinal, column) in table.columns.iter().enumerate() {
            let Some(id) = column.identity.map(|identity| identity.sequence) else { continue };
            let Some(old) = catalog.sequences.get(&id).filter(|it| it.name.is_none()) else { continue };
            let mut sequence = old.clone();
            let columns = [column.name.as_str()];
            sequence.name = Some(free_name(&table.name, &columns, "seq", |name| catalog.is_taken(name)));
            sequence.owner = Some((table.id.0, ordinal));
            sequence.ty = column.ty;
            sequence.min = sequence.min.max(column.ty.integer_min());
            sequence.max = sequence.max.min(column.ty.integer_max());
            catalog.insert_sequence(sequence);
        }
    }
}

type Row = (Vec<u8>, Vec<u8>);

async fn rows(cx: &Cx, txn: &dyn Transaction, tree: TreeId, mode: ReadMode) -> Result<Vec<Row>> {
    kv::rows_of(cx, txn, tree, KeyRange::all(), mode).await
}
