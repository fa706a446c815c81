//! Schema locks per object. They are derived from what a change wrote, so no kind of statement can forget one.
//!
//! A change locks exclusively the rows that it writes, the objects that it redefines and the names that it takes. It locks in shared mode what
//! it newly depends on. Old dependencies need no lock, since other changes see them.

use super::SEQUENCE_VALUES;
use super::state::Reach;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::{Arc, Mutex};

use orrery_base::kv::{self, ReadMode, RowLock, Transaction, Wait};
use orrery_base::task::lock;
use orrery_base::{Cx, Result, TreeId};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::Access;
use orrery_types::catalog::trees::{EXTENSIONS, PUBLICATIONS, ROLES, SECURITY};

use super::{COMMENTS, Ddl, FUNCTIONS, SCHEMAS, SEQUENCES, STATE, STATISTICS, TABLES, TYPES, VIEWS};

/// The trees with one row for each object, by its id.
const DEFINITIONS: [TreeId; 7] = [TABLES, SEQUENCES, VIEWS, TYPES, SCHEMAS, FUNCTIONS, PUBLICATIONS];

/// A transaction that records which rows of the catalog are written through it.
pub(super) struct CatalogWriter {
    txn: Arc<dyn Transaction>,
    written: Mutex<BTreeSet<(TreeId, Vec<u8>)>>,
}

/// In the order in which they are locked.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    /// Memberships and names are checked over all roles, so roles are changed one transaction at a time.
    AllRoles,
    /// Which tables exist in which schema. A publication of all tables or of a schema must not miss one that is being created.
    AllTables,
    Role(u32),
    Object(u32),
    Name(String),
    SchemaName(String),
    Row(TreeId, Vec<u8>),
}

/// Resources, and whether each is locked exclusively.
#[derive(Default)]
pub(super) struct SchemaLocks(BTreeMap<Resource, bool>);

impl CatalogWriter {
    pub(super) fn new(txn: Arc<dyn Transaction>) -> Self {
        CatalogWriter { txn, written: Mutex::default() }
    }

    pub(super) fn put(&self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<()> {
        lock(&self.written).insert((tree, key.to_vec()));
        self.txn.put(tree, key, value)
    }

    pub(super) fn delete(&self, tree: TreeId, key: &[u8]) -> Result<()> {
        lock(&self.written).insert((tree, key.to_vec()));
        self.txn.delete(tree, key)
    }

    pub(super) fn reach(&self, before: &Catalog, after: &Catalog) -> Reach {
        let written = lock(&self.written);
        let is_temporary = |tree: TreeId, id: u32| {
            let mut names =
                [before, after].into_iter().filter_map(|catalog| catalog.name_by_id(id)).peekable();
            let is_of_object =
                DEFINITIONS.contains(&tree) || [STATISTICS, COMMENTS, SECURITY].contains(&tree);
            // A sequence without a name has the row ids of a table, which is written with it.
            is_of_object
                && (names.peek().is_some() || tree == SEQUENCES)
                && names.all(orrery_types::catalog::is_temporary)
        };
        let mut rows = written.iter().filter(|(tree, _)| *tree != SEQUENCE_VALUES).peekable();
        if rows.peek().is_some() && rows.all(|(tree, key)| is_temporary(*tree, id_of(key))) {
            Reach::Temporary
        } else {
            Reach::Everybody
        }
    }

    /// The objects that were created, altered or dropped.
    pub(super) fn redefined(&self) -> BTreeSet<u32> {
        lock(&self.written).iter().filter(|it| DEFINITIONS.contains(&it.0)).map(|it| id_of(&it.1)).collect()
    }
}

impl Deref for CatalogWriter {
    type Target = dyn Transaction;

    fn deref(&self) -> &Self::Target {
        &*self.txn
    }
}

impl SchemaLocks {
    pub(super) fn on_tables(tables: impl IntoIterator<Item = TreeId>) -> Self {
        SchemaLocks(tables.into_iter().map(|it| (Resource::Object(it.0), true)).collect())
    }

    /// What a statement that reads whole tables is known to need. Taking it first saves running that twice.
    pub(super) fn expected(ddl: &Ddl) -> Self {
        let mut locks = SchemaLocks::on_tables(ddl.changed_tables().iter().map(|it| it.id));
        ddl.replaced_object().into_iter().for_each(|id| locks.add(Resource::Object(id), true));
        if let Ddl::CreateIndex(indexes) = ddl {
            indexes.iter().for_each(|it| locks.add(Resource::Name(it.1.name.clone()), true));
        }
        locks
    }

    /// What the change from `before` to `after` needs. No other transaction knows the objects with `new_ids`.
    pub(super) fn needed(
        writer: &CatalogWriter,
        before: &Catalog,
        after: &Catalog,
        new_ids: &BTreeSet<u32>,
    ) -> Self {
        let (mut locks, redefined) = (SchemaLocks::default(), writer.redefined());
        for &id in &redefined {
            locks.add(Resource::Object(id), true);
            names_of(after, id)
                .difference(&names_of(before, id))
                .for_each(|name| locks.add(name.clone(), true));
            locks.add_new_dependencies(before, after, id);
            locks.add_for_publications(before, after, id);
        }
        for (tree, key) in lock(&writer.written).iter() {
            let id = id_of(key);
            match *tree {
                ROLES if !new_ids.contains(&id) => locks.add(Resource::Row(ROLES, key.clone()), true),
                EXTENSIONS => locks.add(Resource::Row(EXTENSIONS, key.clone()), true),
                STATISTICS | COMMENTS | SECURITY if !redefined.contains(&id) => {
                    locks.add(Resource::Row(*tree, key.clone()), true);
                    locks.add(Resource::Object(id), false);
                    locks.add_new_dependencies(before, after, id);
                }
                _ => {}
            }
        }
        after
            .extensions
            .iter()
            .filter(|it| !before.extensions.contains_key(it.0))
            .filter_map(|it| it.1.schema)
            .for_each(|id| locks.add(Resource::Object(id), false));
        // No table may be made meanwhile, since its indexes would follow the old rules.
        if before.locale != after.locale {
            locks.add(Resource::AllTables, true);
        }
        locks.add_roles(&before.access, &after.access);
        locks
            .0
            .retain(|it, _| !matches!(it, Resource::Object(id) | Resource::Role(id) if new_ids.contains(id)));
        locks
    }

    /// Takes those of `wanted` that it lacks, and returns whether there were any. Errors: those of locks.
    pub(super) async fn acquire(
        &mut self,
        cx: &Cx,
        txn: &dyn Transaction,
        mut wanted: SchemaLocks,
    ) -> Result<bool> {
        wanted.0.retain(|resource, is_exclusive| self.0.get(resource) < Some(is_exclusive));
        let has_new = !wanted.0.is_empty();
        for (resource, is_exclusive) in wanted.0 {
            txn.lock(
                cx,
                STATE,
                &resource.key(),
                if is_exclusive { RowLock::Update } else { RowLock::KeyShare },
                Wait::Block,
            )
            .await?;
            self.add(resource, is_exclusive);
        }
        Ok(has_new)
    }

    /// Whether nobody has redefined a locked object, or changed its privileges, since the transaction's snapshot.
    pub(super) async fn are_as_in_snapshot(&self, cx: &Cx, txn: &dyn Transaction) -> Result<bool> {
        for resource in self.0.keys() {
            let Resource::Object(id) = resource else { continue };
            let key = id.to_be_bytes();
            for tree in DEFINITIONS.into_iter().chain([SECURITY]) {
                let then = kv::value_of(cx, txn, tree, &key, ReadMode::Snapshot).await?;
                if then != kv::value_of(cx, txn, tree, &key, ReadMode::Current).await? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    fn add(&mut self, resource: Resource, is_exclusive: bool) {
        *self.0.entry(resource).or_default() |= is_exclusive;
    }

    /// Types, views and functions count transitively: a change of an enum rewrites the tables that have a domain over it.
    fn add_new_dependencies(&mut self, before: &Catalog, after: &Catalog, id: u32) {
        let old = before.dependencies_of(id);
        let mut next: Vec<u32> = after
            .dependencies_of(id)
            .iter()
            .filter(|it| old.binary_search(it).is_err())
            .map(|it| it.on.object())
            .filter(|it| *it != id)
            .collect();
        let mut seen = BTreeSet::new();
        while let Some(id) = next.pop() {
            if seen.insert(id) {
                self.add(Resource::Object(id), false);
                let is_followed =
                    |id: &u32| after.table_by_id(*id).is_none() && !after.sequences.contains_key(id);
                next.extend(after.dependencies_of(id).iter().map(|it| it.on.object()).filter(is_followed));
            }
        }
    }

    fn add_for_publications(&mut self, before: &Catalog, after: &Catalog, id: u32) {
        if [before, after].iter().filter_map(|it| it.publications.get(&id)).any(|it| it.is_open_ended()) {
            self.add(Resource::AllTables, true);
        } else if let Some(new) = after.table_by_id(id)
            && !orrery_types::catalog::is_temporary(&new.name)
            && after.hypertable_of(new).is_none()
            && before.table_by_id(id).is_none_or(|old| {
                old.name != new.name || old.declared.is_unlogged != new.declared.is_unlogged
            })
        {
            self.add(Resource::AllTables, false);
        }
    }

    /// On a server, roles and the privileges on databases need not be among the rows that were written.
    fn add_roles(&mut self, before: &Access, after: &Access) {
        for (id, role) in before.roles.difference(&after.roles).chain(after.roles.difference(&before.roles)) {
            self.add(Resource::AllRoles, true);
            self.add(Resource::Role(id.0), !after.roles.contains_key(id));
            role.default_acls
                .iter()
                .filter_map(|it| it.schema)
                .for_each(|id| self.add(Resource::Object(id), false));
        }
        for (id, security) in after.objects.difference(&before.objects) {
            security.roles().for_each(|role| self.add(Resource::Role(role.0), false));
            if after.other_databases.contains_key(id) {
                self.add(Resource::AllRoles, true);
            }
        }
    }
}

impl Resource {
    /// Its lock is that of a key of the state tree, which no row has.
    fn key(&self) -> Vec<u8> {
        match self {
            Resource::AllRoles => b"a".to_vec(),
            Resource::AllTables => b"t".to_vec(),
            Resource::Role(id) => [b"r", &id.to_be_bytes()[..]].concat(),
            Resource::Object(id) => [b"o", &id.to_be_bytes()[..]].concat(),
            Resource::Name(name) => [b"n", name.as_bytes()].concat(),
            Resource::SchemaName(name) => [b"s", name.as_bytes()].concat(),
            Resource::Row(tree, key) => [b"k", &tree.0.to_be_bytes()[..], key].concat(),
        }
    }
}

fn id_of(key: &[u8]) -> u32 {
    key.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

/// The names of an object and of its indexes.
fn names_of(catalog: &Catalog, id: u32) -> BTreeSet<Resource> {
    let indexes = catalog
        .table_by_id(id)
        .into_iter()
        .flat_map(|it| it.index_names().chain(&it.primary_key_name))
        .cloned();
    let names = indexes.chain(catalog.name_by_id(id).map(str::to_owned)).map(Resource::Name);
    names.chain(catalog.schemas.get(&id).cloned().map(Resource::SchemaName)).collect()
}
