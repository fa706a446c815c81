//! Finds the versions in the change log that go with an erased one, by the rules that hold for the history: a row that is gone loses
//! all its versions, and one that stays loses those up to the last that matched. A row also matches if it refers to an erased one.
//!
//! The log is not read in order. An update says which version preceded which. A rewrite moves rows to another tree without a record, so
//! two versions in different trees are of one row only if all their values are equal.

use super::change_log::{Matches, VersionHash, hash_of};
use super::logged_tables::{LoggedTable, LoggedTables, converted};
use orrery_base::hash::hash64;
use orrery_base::kv::{self, ReadMode};
use orrery_base::{Cx, Result, Timestamp, TreeId};
use orrery_store::{ErasedRows, Erasure, Txn};
use orrery_types::catalog::{Action, Catalog, ForeignKey, Table};
use orrery_types::changes::{ChangeKind, Record};
use orrery_types::datum::Datum;
use orrery_types::{encode, text};
use std::collections::{BTreeMap, BTreeSet};

/// A row in a record.
struct Image<'a> {
    logged: &'a LoggedTable,
    values: Vec<Datum>,
    /// Empty if the table has a primary key.
    row_id: &'a [u8],
}

/// A table, and a key in its current tree. The row of a dropped table has its last key.
type Identity = (TreeId, Vec<u8>);

/// The logged versions under one [`Identity`].
#[derive(Default)]
struct LoggedRow {
    exists: bool,
    versions: BTreeMap<VersionHash, Version>,
}

struct Version {
    tree: TreeId,
    /// Of the texts of its values, which a change of their types keeps.
    content_hash: u64,
    predecessors: Vec<VersionHash>,
}

/// Adds them to `matches`. `erased` has the rows that the history has shown.
pub(super) async fn complete(
    cx: &Cx,
    txn: &Txn,
    (catalog, tables): (&Catalog, &LoggedTables),
    mut erased: ErasedRows,
    matches: &mut Matches,
) -> Result<()> {
    let mut rows = BTreeMap::<Identity, LoggedRow>::new();
    // Each round reaches one more level of a cascade.
    loop {
        let mut found = BTreeSet::new();
        each_record(cx, txn, tables, &mut |images| {
            for image in images {
                if matches.contains(&image.hash()) || image.is_erased(catalog, &erased)? {
                    matches.insert(image.hash());
                    found.insert(image.identity(catalog)?);
                }
            }
            Erasure::check_row_count(found.len())
        })
        .await?;
        found.retain(|identity| !rows.contains_key(identity));
        let mut has_new_parents = false;
        for (id, key) in found {
            let mut exists = false;
            if let Some(table) = catalog.table_by_id(id.0) {
                exists = kv::value_of(cx, txn, table.tree, &key, ReadMode::Current).await?.is_some();
                has_new_parents |= !exists && erased.add(table.tree, &key, Timestamp::MAX);
            }
            rows.insert((id, key), LoggedRow { exists, ..LoggedRow::default() });
        }
        if !has_new_parents {
            break;
        }
    }
    each_record(cx, txn, tables, &mut |images| {
        let mut predecessor = None;
        for image in images {
            if let Some(row) = rows.get_mut(&image.identity(catalog)?) {
                row.versions
                    .entry(image.hash())
                    .or_insert_with(|| image.version())
                    .predecessors
                    .extend(predecessor.replace(image.hash()));
            }
        }
        Ok(())
    })
    .await?;
    rows.into_values().for_each(|row| row.spread(matches));
    Ok(())
}

/// Visits the old and the new row of each record, as far as it has them.
async fn each_record(
    cx: &Cx,
    txn: &Txn,
    tables: &LoggedTables,
    visit: &mut (dyn FnMut(&[Image<'_>]) -> Result<()> + Send),
) -> Result<()> {
    txn.rewrite_changes(cx, |mut records| {
        while let Some(record) = Record::take(&mut records)? {
            let Some(logged) = tables.get(&record.relation) else { continue };
            let old = logged.relation.decode(record.old)?.filter(|_| record.kind != ChangeKind::Erased);
            let rows = old.into_iter().chain(logged.relation.decode(record.new)?);
            visit(&Vec::from_iter(rows.map(|values| Image { logged, values, row_id: record.row_id })))?;
        }
        Ok(None)
    })
    .await
}

impl LoggedRow {
    /// Adds the versions that go with those in `matches`.
    fn spread(mut self, matches: &mut Matches) {
        let mut by_content = BTreeMap::<_, Vec<_>>::new();
        let mut by_tree = BTreeMap::<_, Vec<_>>::new();
        for (hash, version) in &self.versions {
            by_content.entry(version.content_hash).or_default().push((version.tree, hash.clone()));
            by_tree.entry(version.tree).or_default().push(hash.clone());
        }
        let mut open = Vec::from_iter(self.versions.keys().filter(|hash| matches.contains(*hash)).cloned());
        while let Some(hash) = open.pop() {
            let Some(version) = self.versions.remove(&hash) else { continue };
            matches.insert(hash);
            open.extend(version.predecessors);
            // Trees are numbered in the order in which they are made.
            let copies = by_content
                .entry(version.content_hash)
                .or_default()
                .extract_if(.., |(tree, _)| *tree < version.tree || !self.exists);
            open.extend(copies.map(|(_, hash)| hash));
            if !self.exists {
                open.extend(by_tree.remove(&version.tree).into_iter().flatten());
            }
        }
    }
}

impl Image<'_> {
    fn table(&self) -> &Table {
        &self.logged.relation.table
    }

    fn hash(&self) -> VersionHash {
        hash_of(&self.logged.relation, &self.values)
    }

    fn version(&self) -> Version {
        let table = self.table();
        let mix = |hash, &ordinal: &usize| match &self.values[ordinal] {
            Datum::Null => hash64(hash, &[0]),
            value => {
                hash64(hash, text::format(value, table.columns[ordinal].ty, Default::default()).as_bytes())
            }
        };
        Version {
            tree: table.tree,
            content_hash: self.logged.lasting_columns.iter().fold(0, mix),
            predecessors: Vec::new(),
        }
    }

    fn key_in(&self, table: &Table, values: &[Datum]) -> Result<Vec<u8>> {
        let mut key = Vec::new();
        match table.primary_key.is_empty() {
            true => key.extend(self.row_id),
            false => encode::primary_key(table, values, &mut key)?,
        }
        Ok(key)
    }

    fn identity(&self, catalog: &Catalog) -> Result<Identity> {
        let logged = self.table();
        let rewritten = catalog
            .table_by_id(logged.id.0)
            .filter(|current| current.tree != logged.tree && !current.primary_key.is_empty());
        // An old row need not fit a key that the table got later.
        let current_key = rewritten
            .and_then(|current| self.key_in(current, &self.logged.as_row_of(&self.values, current)).ok());
        Ok((logged.id, current_key.map_or_else(|| self.key_in(logged, &self.values), Ok)?))
    }

    /// Whether its row, or one that it refers to with ON DELETE CASCADE, is erased whole.
    fn is_erased(&self, catalog: &Catalog, erased: &ErasedRows) -> Result<bool> {
        let is_whole = |tree, key: &[u8]| erased.until(tree, key) == Some(Timestamp::MAX);
        let has_erased_parent = |reference: &ForeignKey| {
            let parent =
                catalog.table_by_id(reference.target).filter(|_| reference.on_delete == Action::Cascade)?;
            let key = self.referred_key(reference, parent)?;
            Some(catalog.descendants(parent).iter().chain([parent]).any(|table| is_whole(table.tree, &key)))
        };
        let table = self.table();
        Ok(is_whole(table.tree, &self.key_in(table, &self.values)?)
            || table.foreign_keys.iter().any(|reference| has_erased_parent(reference) == Some(true)))
    }

    /// Returns `None` unless the reference is to the primary key.
    fn referred_key(&self, reference: &ForeignKey, parent: &Table) -> Option<Vec<u8>> {
        let mut values = vec![Datum::Null; parent.columns.len()];
        for &ordinal in &parent.primary_key {
            let own =
                reference.columns[reference.target_columns.iter().position(|target| *target == ordinal)?];
            values[ordinal] =
                Some(converted(&self.values[own], self.table().columns[own].ty, parent.columns[ordinal].ty))
                    .filter(|value| !value.is_null())?;
        }
        self.key_in(parent, &values).ok().filter(|_| !parent.primary_key.is_empty())
    }
}
