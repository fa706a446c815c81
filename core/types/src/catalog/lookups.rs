//! Finds tables and sequences by other keys than those of the catalog's maps, without a search.

use orrery_base::{Result, TreeId};
use std::sync::Arc;

use super::memo::Memo;
use super::{Catalog, Index, Sequence, Table};
use crate::shared_map::SharedMap;

/// The secondary indexes of a catalog.
#[derive(Clone, Debug, Default)]
pub struct Lookups {
    table_names: SharedMap<u32, String>,
    primary_keys: SharedMap<String, ()>,
    sequence_ids: SharedMap<String, u32>,
    /// Pairs of an object and a table or sequence that depends on it. Schemas and policies are left out.
    users: SharedMap<(u32, u32), ()>,
    /// The ids of the tables that have storage options, and of those that have an automatic index.
    with_options: SharedMap<u32, ()>,
    with_automatic_indexes: SharedMap<u32, ()>,
    /// For each partitioned table. Versions of the catalog share one until that table or a partition below it changes.
    family_memos: SharedMap<u32, Arc<Memo>>,
}

impl Catalog {
    pub fn table_by_id(&self, id: u32) -> Option<&Arc<Table>> {
        self.tables.get(self.lookups.table_names.get(&id)?)
    }

    /// The sequence of this stored name.
    pub fn sequence(&self, name: &str) -> Option<&Sequence> {
        self.sequences.get(self.lookups.sequence_ids.get(name)?)
    }

    /// Whether an index or a primary key has this stored name.
    pub fn has_index_named(&self, name: &str) -> bool {
        self.index_owner.contains_key(name) || self.lookups.primary_keys.contains_key(name)
    }

    /// The ids of the other tables and the sequences that depend on an object, except through a policy.
    pub(super) fn users_of(&self, id: u32) -> impl Iterator<Item = u32> {
        self.lookups
            .users
            .iter_from(&(id, 0))
            .map_while(move |&((used, user), ())| (used == id).then_some(user))
    }

    /// These tables and those that depend on one of them, as by a foreign key, in the order of their names.
    pub fn tables_around(&self, ids: impl IntoIterator<Item = TreeId>) -> Vec<&Arc<Table>> {
        let ids = ids.into_iter().flat_map(|id| self.users_of(id.0).chain([id.0]));
        let mut tables: Vec<&Arc<Table>> = ids.filter_map(|id| self.table_by_id(id)).collect();
        tables.sort_by(|a, b| a.name.cmp(&b.name));
        tables.dedup_by_key(|it| it.id);
        tables
    }

    /// The tables that have any storage option of their own, by id.
    pub fn tables_with_options(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.lookups.with_options.keys().filter_map(|id| self.table_by_id(*id))
    }

    /// The tables on which self-tuning has an index, by id.
    pub fn tables_with_automatic_indexes(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.lookups.with_automatic_indexes.keys().filter_map(|id| self.table_by_id(*id))
    }

    /// The ids of the tables, views and sequences whose stored names begin so.
    pub(super) fn relations_under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = u32> {
        let tables = self.tables.values_under(prefix).map(|table| table.id.0);
        let views = self.views.values_under(prefix).map(|view| view.id);
        tables.chain(views).chain(self.lookups.sequence_ids.values_under(prefix).copied())
    }

    /// Like [`Catalog::memoized`], for a value that depends only on a partitioned table and the partitions below it. Such a value outlasts
    /// the changes of other tables.
    pub fn memoized_for_family<V: Clone + Send + 'static>(
        &self,
        table: &Table,
        compute: impl FnOnce() -> Result<V>,
    ) -> Result<V> {
        match self.lookups.family_memos.get(&table.id.0) {
            Some(memo) => memo.get_or_compute((), compute),
            None => compute(),
        }
    }

    /// Gives the partitioned tables above a table empty memos.
    fn forget_families_above(&mut self, table: &Table) {
        let mut parent = self.partition_parent(table).cloned();
        // A damaged catalog may have a cycle of parents, which no walk up is longer than without repeating itself.
        for _ in 0..=self.lookups.family_memos.len() {
            let Some(above) = parent else { return };
            self.lookups.family_memos.insert(above.id.0, Arc::new(Memo::started()));
            parent = self.partition_parent(&above).cloned();
        }
    }

    /// Adds a table with its indexes, or replaces the one of that name.
    pub fn insert_table(&mut self, table: Table) {
        self.remove_table(&table.name);
        for name in table.index_names() {
            self.index_owner.insert(name.clone(), table.name.clone());
        }
        if let Some(name) = &table.primary_key_name {
            self.lookups.primary_keys.insert(name.clone(), ());
        }
        for parent in &table.inheritance.parents {
            let count = self.child_counts.get(parent).unwrap_or(&0) + 1;
            self.child_counts.insert(*parent, count);
        }
        for used in self.used_by_table(&table) {
            self.lookups.users.insert((used, table.id.0), ());
        }
        if table.declared.options.iter().next().is_some() {
            self.lookups.with_options.insert(table.id.0, ());
        }
        if table.indexes.iter().any(Index::is_automatic) {
            self.lookups.with_automatic_indexes.insert(table.id.0, ());
        }
        if table.is_partitioned() {
            self.lookups.family_memos.insert(table.id.0, Arc::new(Memo::started()));
        }
        self.forget_families_above(&table);
        self.lookups.table_names.insert(table.id.0, table.name.clone());
        self.tables.insert(table.name.clone(), Arc::new(table));
    }

    pub fn remove_table(&mut self, name: &str) {
        let Some(table) = self.tables.remove(name) else { return };
        self.lookups.table_names.remove(&table.id.0);
        self.lookups.with_options.remove(&table.id.0);
        self.lookups.with_automatic_indexes.remove(&table.id.0);
        self.lookups.family_memos.remove(&table.id.0);
        self.forget_families_above(&table);
        for used in self.used_by_table(&table) {
            self.lookups.users.remove(&(used, table.id.0));
        }
        for name in table.index_names() {
            self.index_owner.remove(name);
        }
        if let Some(name) = &table.primary_key_name {
            self.lookups.primary_keys.remove(name);
        }
        for parent in &table.inheritance.parents {
            if let Some(&count) = self.child_counts.get(parent) {
                self.child_counts.insert(*parent, count - 1);
            }
        }
    }

    /// Adds a sequence, or replaces the one of that id.
    pub fn insert_sequence(&mut self, sequence: Sequence) {
        self.remove_sequence(sequence.id);
        if let Some(name) = &sequence.name {
            self.lookups.sequence_ids.insert(name.clone(), sequence.id);
        }
        if let Some((table, _)) = sequence.owner {
            self.lookups.users.insert((table, sequence.id), ());
        }
        self.sequences.insert(sequence.id, sequence);
    }

    pub fn remove_sequence(&mut self, id: u32) {
        let Some(sequence) = self.sequences.remove(&id) else { return };
        if let Some((table, _)) = sequence.owner {
            self.lookups.users.remove(&(table, id));
        }
        if let Some(name) = sequence.name {
            self.lookups.sequence_ids.remove(&name);
        }
    }
}
