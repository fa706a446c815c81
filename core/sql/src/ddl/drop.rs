//! DROP, with or without CASCADE: the dependency graph says what goes, and in which order.

use super::alter::At;
use super::change::Change;
use super::{FUNCTIONS, STATISTICS, TABLES, TYPES, VIEWS};
use orrery_base::kv::{TableLock, Wait};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_types::catalog::access::PUBLIC_SCHEMA;
use orrery_types::catalog::{Catalog, Dependency, Node, Table, UserType, UserTypeKind};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An error lists no more dependent objects.
const LISTED_MAX: usize = 100;

impl Change {
    /// See [`Change::drop_nodes`].
    pub(super) async fn drop_ids(&mut self, at: At<'_>, ids: Vec<u32>, cascade: bool) -> Result<()> {
        self.drop_nodes(at, &ids.into_iter().map(Node::Object).collect::<Vec<_>>(), cascade).await
    }

    /// Drops `roots` and what depends on them. Errors: 2BP01 without CASCADE; 42P01 when another transaction was first; those of locks.
    pub(super) async fn drop_nodes(&mut self, at: At<'_>, roots: &[Node], cascade: bool) -> Result<()> {
        if roots.iter().any(|it| !has_object(&self.catalog, it.object())) {
            return Err(Error::new(
                SqlState::UNDEFINED_TABLE,
                "an object to be dropped does not exist any more",
            ));
        }
        let going = self.catalog.cascade(roots);
        if !cascade && !going.blocking.is_empty() {
            return Err(still_needed(&self.catalog, roots, &going.blocking));
        }
        let mut tables = Vec::new();
        for id in BTreeSet::from_iter(going.order.iter().map(Node::object)) {
            let table = self.catalog.table_by_id(id);
            if table.is_some() || self.catalog.sequences.contains_key(&id) {
                self.txn.lock_table(at.cx, TreeId(id), TableLock::AccessExclusive, Wait::Block).await?;
            }
            tables.extend(table.filter(|_| going.order.contains(&Node::Object(id))).cloned());
        }
        // A foreign key to a partitioned table also needs each of its partitions.
        let ids: Vec<TreeId> = tables.iter().map(|table| table.id).collect();
        let mut shortened = BTreeSet::new();
        for table in tables.iter().filter(|it| it.inheritance.bound.is_some()) {
            if let Some(hypertable) = self.catalog.hypertable_of(table) {
                shortened.insert(hypertable.id);
                continue;
            }
            self.drop_referring_keys(table, &ids, &|_| true, &format!("table {}", table.name), cascade)?;
        }
        for node in &going.order {
            self.remove(at, node).await?;
        }
        self.left_parents(&tables)?;
        for hypertable in shortened {
            Box::pin(self.check_referrers(at, hypertable)).await?;
        }
        Ok(())
    }

    /// Nothing depends on it any more.
    async fn remove(&mut self, at: At<'_>, node: &Node) -> Result<()> {
        let id = node.object();
        if let Node::Object(_) = node {
            return self.remove_object(id);
        }
        if let Node::Published(_, member) = node {
            return self.unpublish(id, *member);
        }
        if let Some(ty) = self.catalog.types.get(&id).cloned() {
            return self.remove_part_of_type((*ty).clone(), node);
        }
        if let Node::Trigger(_, name) | Node::Rule(_, name) = node {
            self.catalog.access.update(id, |security| match node {
                Node::Rule(..) => security.rules.retain(|rule| rule.name != *name),
                _ => security.triggers.retain(|trigger| trigger.name != *name),
            });
            if self.catalog.table_by_id(id).is_none() {
                return Ok(());
            }
        }
        let table = self.newest(id)?;
        let mut new = (*table).clone();
        match node {
            Node::Column(_, ordinal) => return self.remove_column(at, &table, *ordinal).await,
            Node::Index(_, name) => return self.drop_index(&table, name),
            Node::Policy(_, name) => {
                self.catalog.access.update(id, |it| it.policies.retain(|it| it.name != *name))
            }
            Node::Default(_, ordinal) => new.columns[*ordinal].default = None,
            Node::Check(_, name) => new.checks.retain(|it| it.name != *name),
            Node::ForeignKey(_, name) => new.foreign_keys.retain(|it| it.name != *name),
            Node::Object(_) | Node::Trigger(..) | Node::Rule(..) | Node::Published(..) => {}
        }
        self.put_altered(new)
    }

    fn remove_part_of_type(&mut self, mut ty: UserType, node: &Node) -> Result<()> {
        match (&mut ty.kind, node) {
            (UserTypeKind::Domain(domain), Node::Check(_, name)) => {
                domain.checks.retain(|it| it.name != *name)
            }
            (UserTypeKind::Composite(fields), Node::Column(id, place)) => {
                // Fields before it may be gone already.
                let name = self.before.attribute_name(*id, *place as u32);
                fields.retain(|it| Some(&*it.0) != name);
            }
            _ => {}
        }
        self.alter_type(ty)
    }

    fn remove_object(&mut self, id: u32) -> Result<()> {
        let key = id.to_be_bytes();
        if self.catalog.functions.remove(&id).is_some() {
            self.txn.delete(FUNCTIONS, &key)
        } else if self.catalog.types.remove(&id).is_some() || self.catalog.text_objects.remove(&id).is_some()
        {
            self.txn.delete(TYPES, &key)
        } else if self.catalog.publications.remove(&id).is_some() {
            self.txn.delete(orrery_types::catalog::trees::PUBLICATIONS, &key)
        } else if self.catalog.sequences.contains_key(&id) {
            self.drop_sequence(id)
        } else if let Some(table) = self.catalog.table_by_id(id).cloned() {
            self.remove_table(&table)
        } else if let Some(view) = self.catalog.view_by_id(id).cloned() {
            self.catalog.views.remove(&view.name);
            self.txn.delete(VIEWS, &key)
        } else {
            self.remove_schema(id)
        }
    }

    pub(super) fn remove_table(&mut self, table: &Arc<Table>) -> Result<()> {
        let key = table.id.0.to_be_bytes();
        if self.catalog.materialized.remove(&table.id.0).is_some() {
            self.txn.delete(VIEWS, &key)?;
        }
        self.txn.delete(TABLES, &key)?;
        self.txn.delete(STATISTICS, &key)?;
        self.drop_trees(table)?;
        self.catalog.remove_table(&table.name);
        table.row_id_sequence.map_or(Ok(()), |row_ids| self.drop_sequence(row_ids))
    }

    /// What directly depends on a node.
    pub(super) fn dependents(&self, on: &Node) -> Vec<Node> {
        let is_on_it = |it: &Dependency| it.on == *on || *on == Node::Object(it.on.object());
        self.catalog
            .dependencies_around(std::slice::from_ref(on))
            .into_iter()
            .filter(is_on_it)
            .map(|it| it.dependent)
            .collect()
    }

    /// A statement that was bound under an older catalog may name what is gone by now. Errors: 42P01.
    pub(super) fn check_references(&self) -> Result<()> {
        let ids = BTreeSet::from_iter(self.catalog.objects().map(|it| it.id));
        let is_there = |node: &Node| match node {
            Node::Column(id, place) => self.catalog.attribute_name(*id, *place as u32).is_some(),
            _ => ids.contains(&node.object()),
        };
        let before = self.before.dependencies();
        let mut new = self.catalog.dependencies().into_iter().filter(|it| before.binary_search(it).is_err());
        match new.find(|it| !is_there(&it.on)) {
            None => Ok(()),
            Some(lost) => {
                let what = self.catalog.describe_node(&lost.dependent);
                Err(Error::new(
                    SqlState::UNDEFINED_TABLE,
                    format!("what {what} uses does not exist any more"),
                ))
            }
        }
    }
}

pub(super) fn has_object(catalog: &Catalog, id: u32) -> bool {
    catalog.schemas.contains_key(&id)
        || id == PUBLIC_SCHEMA && !catalog.lacks_public
        || catalog.name_by_id(id).is_some()
}

/// 2BP01
pub(super) fn still_needed(catalog: &Catalog, roots: &[Node], blocking: &[Dependency]) -> Error {
    let message = match roots {
        [one] => format!("cannot drop {} because other objects depend on it", catalog.describe_node(one)),
        _ => "cannot drop desired object(s) because other objects depend on them".to_owned(),
    };
    let line = |it: &Dependency| {
        format!("{} depends on {}", catalog.describe_node(&it.dependent), catalog.describe_node(&it.on))
    };
    let mut lines: Vec<String> = blocking.iter().take(LISTED_MAX).map(line).collect();
    lines.extend(
        blocking.len().checked_sub(LISTED_MAX + 1).map(|more| format!("and {} other objects", more + 1)),
    );
    Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_detail(lines.join("\n"))
        .with_hint("Use DROP ... CASCADE to drop the dependent objects too.")
}
