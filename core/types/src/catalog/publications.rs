//! Publications and replica identity: which changes of a table subscribers get, and how they find its rows.

use super::access::schema_id;
use super::declared::ReplicaIdentity;
use super::{Catalog, Definition, Table, is_temporary};
use crate::names;
use orrery_base::codec::Stored;
use orrery_base::{Error, Result, SqlState, stored};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Publication {
    pub id: u32,
    pub name: String,
    pub operations: Operations,
    /// `publish_via_partition_root`
    pub via_root: bool,
    pub has_all_tables: bool,
    pub schemas: BTreeSet<u32>,
    pub tables: BTreeMap<u32, ListedTable>,
}

/// The option `publish`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operations {
    pub insert: bool,
    pub update: bool,
    pub delete: bool,
    pub truncate: bool,
}

/// What FOR TABLE says after a table's name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedTable {
    /// Ordinals; `None`: all, also those added later.
    pub columns: Option<BTreeSet<usize>>,
    pub filter: Option<Definition>,
}

/// How one publication sends the changes of one table. The change log keeps it, so a change is sent as it was published when it was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub publication_id: u32,
    pub publication: String,
    pub operations: Operations,
    /// The table that subscribers see: 0 for the table itself, 1 for the one that it is a partition of, and so on.
    pub level: usize,
    pub schema: String,
    pub name: String,
    /// Ordinals in the changed table, in the order in which they are sent.
    pub columns: Vec<usize>,
    pub has_column_list: bool,
    pub filter: Option<Definition>,
    /// As `pg_class.relreplident`.
    pub identity: u8,
    /// The ordinals of the replica identity.
    pub key: Vec<usize>,
}

stored!(Publication { id, name, operations, via_root, has_all_tables, schemas, tables });
stored!(Operations { insert, update, delete, truncate });
stored!(ListedTable { columns, filter });
stored!(Route {
    publication_id,
    publication,
    operations,
    level,
    schema,
    name,
    columns,
    has_column_list,
    filter,
    identity,
    key
});

impl Stored for Definition {
    fn put(&self, out: &mut Vec<u8>) {
        self.encode().put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        String::take(input).map(|it| Definition::decode(&it))
    }
}

impl Operations {
    pub const ALL: Operations = Operations { insert: true, update: true, delete: true, truncate: true };

    pub fn by_name(self) -> [(&'static str, bool); 4] {
        [
            ("insert", self.insert),
            ("update", self.update),
            ("delete", self.delete),
            ("truncate", self.truncate),
        ]
    }
}

impl Publication {
    /// Errors: XX001.
    pub fn decode(bytes: &[u8]) -> Result<Publication> {
        Publication::from_bytes(bytes).ok_or_else(|| Error::corrupt("a publication's row is damaged"))
    }

    /// Whether it includes tables that it does not list.
    pub fn is_open_ended(&self) -> bool {
        self.has_all_tables || !self.schemas.is_empty()
    }

    /// The column list and row filter that apply. Publishing the table's schema overrides them.
    pub fn limits_of(&self, table: &Table) -> Option<&ListedTable> {
        self.tables.get(&table.id.0).filter(|_| !self.has_schema_of(table))
    }

    fn has_schema_of(&self, table: &Table) -> bool {
        self.has_all_tables || schema_id(&table.name).is_some_and(|it| self.schemas.contains(&it))
    }

    /// [`Route::level`] for the first table of a [`Catalog::partition_line`]; `None` if it is not published.
    fn level_in(&self, line: &[Arc<Table>]) -> Option<usize> {
        let top = line.iter().rposition(|it| self.has_schema_of(it) || self.tables.contains_key(&it.id.0))?;
        match line.iter().position(|it| it.is_hypertable()) {
            Some(hypertable) => (top >= hypertable).then_some(hypertable),
            None => Some(if self.via_root { top } else { 0 }),
        }
    }

    /// Whether subscribers can see the table under its own name.
    pub fn can_show(&self, table: &Table) -> bool {
        self.via_root || !table.is_partitioned() || table.is_hypertable()
    }
}

impl Table {
    /// The stored name in REPLICA IDENTITY USING INDEX.
    pub fn identity_index(&self) -> Option<&str> {
        if let ReplicaIdentity::Index(name) = &self.declared.replica_identity { Some(name) } else { None }
    }

    /// The letter of `pg_class.relreplident`, and the identity's columns.
    pub fn replica_identity(&self) -> (u8, Vec<usize>) {
        let columns = match &self.declared.replica_identity {
            ReplicaIdentity::Full => self.visible().map(|(ordinal, _)| ordinal).collect(),
            ReplicaIdentity::Nothing | ReplicaIdentity::DroppedIndex => Vec::new(),
            ReplicaIdentity::Index(name) if self.primary_key_name.as_ref() != Some(name) => {
                let index = self.indexes.iter().filter(|index| index.name == *name);
                index.flat_map(|index| self.declared_keys(index)).collect()
            }
            ReplicaIdentity::PrimaryKey | ReplicaIdentity::Index(_) => self.identifying_columns(),
        };
        (self.declared.replica_identity.letter(), columns)
    }
}

impl Catalog {
    /// Errors: 42704.
    pub fn publication(&self, name: &str) -> Result<&Arc<Publication>> {
        let missing =
            || Error::new(SqlState::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist"));
        self.publications.values().find(|it| it.name == name).ok_or_else(missing)
    }

    /// Whether a publication includes the table, or one that it is a partition of.
    pub fn is_published(&self, table: &Table) -> bool {
        let line = self.publishable_line(table);
        self.publications.values().any(|it| it.level_in(&line).is_some())
    }

    /// The tables that subscribers see.
    pub fn published_tables<'a>(
        &'a self,
        publication: &'a Publication,
    ) -> impl Iterator<Item = &'a Arc<Table>> {
        self.tables.values().filter(|it| {
            publication.can_show(it) && publication.level_in(&self.publishable_line(it)) == Some(0)
        })
    }

    /// One for each publication of the table.
    pub fn routes_of(&self, table: &Table) -> Vec<Route> {
        let line = self.publishable_line(table);
        let route = |publication: &Arc<Publication>| {
            let level = publication.level_in(&line)?;
            let shown = &*line[level];
            let ListedTable { columns: list, filter } =
                publication.limits_of(shown).cloned().unwrap_or_default();
            let sent = shown.visible().filter(|(ordinal, it)| {
                it.generated.is_none() && list.as_ref().is_none_or(|list| list.contains(ordinal))
            });
            let identified = if shown.is_hypertable() { shown } else { table };
            let (identity, key) = identified.replica_identity();
            // Emptying one partition cannot be expressed as a change of its root.
            let truncate = publication.operations.truncate && level == 0 && publication.can_show(table);
            Some(Route {
                publication_id: publication.id,
                publication: publication.name.clone(),
                operations: Operations { truncate, ..publication.operations },
                level,
                schema: self.schema_name(&shown.name).to_owned(),
                name: names::last(&shown.name).to_owned(),
                columns: sent.filter_map(|it| table.column(&it.1.name)).collect(),
                has_column_list: list.is_some(),
                filter,
                identity,
                key: key.iter().filter_map(|it| table.column(&identified.columns[*it].name)).collect(),
            })
        };
        self.publications.values().filter_map(route).collect()
    }

    /// Empty if the table cannot be published.
    fn publishable_line(&self, table: &Table) -> Vec<Arc<Table>> {
        let is_excluded = self.publications.is_empty()
            || is_temporary(&table.name)
            || table.declared.is_unlogged
            || self.materialized.contains_key(&table.id.0);
        if is_excluded { Vec::new() } else { self.partition_line(table) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes_of_a_publication() {
        let listed = ListedTable { columns: Some([2].into()), filter: Some(Definition::resolved("x")) };
        let publication = Publication {
            id: 5,
            name: "p".into(),
            operations: Operations::ALL,
            schemas: [6].into(),
            tables: [(7, listed)].into(),
            ..Publication::default()
        };
        let bytes = [5, 1, b'p', 1, 1, 1, 1, 0, 0, 1, 6, 1, 7, 1, 1, 2, 1, 2, 1, b'x'];
        assert_eq!(publication.to_bytes(), bytes);
        assert_eq!(Publication::decode(&bytes).unwrap(), publication);
        assert!(Publication::decode(&bytes[..19]).is_err());
    }
}
