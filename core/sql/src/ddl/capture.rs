//! Keeps the change log in step with a schema change: which tables are captured, their definitions, and records for the rows that
//! changed as a whole. All of it is derived from the two catalogs, so no kind of statement can forget it.

use super::Ddl;
use super::change::Change;
use orrery_base::kv::{TableLock, Wait};
use orrery_base::{Cx, Result, TreeId};
use orrery_types::catalog::Table;
use orrery_types::catalog::trees::CHANGE_RELATIONS;
use orrery_types::changes::{ChangeKind, Record, Relation, RelationId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Change {
    pub(super) async fn keep_capture(
        &mut self,
        cx: &Cx,
        ddl: &Ddl,
        expired: &BTreeSet<TreeId>,
    ) -> Result<()> {
        for id in self.capture_candidates() {
            let Some(table) = self.catalog.table_by_id(id).cloned() else { continue };
            let is_needed = self.catalog.needs_changes_of(&table);
            if is_needed != table.declared.is_captured || is_needed && self.has_moved(&table) {
                self.catalog.format.require_v4("logging the changes of a table")?;
                // Open writers go by the old definition, so they must end first.
                self.txn.lock_table(cx, table.id, TableLock::ShareRowExclusive, Wait::Block).await?;
                let mut table = (*table).clone();
                table.declared.is_captured = is_needed;
                self.put_altered(table)?;
            }
        }
        let mut events = Vec::new();
        for id in self.txn.redefined() {
            self.catalog.table_by_id(id).map_or(Ok(()), |it| self.store_relation(it))?;
            self.add_events(
                id,
                matches!(ddl, Ddl::Truncate { .. }),
                expired.contains(&TreeId(id)),
                &mut events,
            );
        }
        events.dedup();
        events.iter().try_for_each(|it| it.log(&*self.txn))
    }

    pub(super) fn store_relation(&self, table: &Arc<Table>) -> Result<()> {
        if !table.declared.is_captured {
            return Ok(());
        }
        self.txn.put(
            CHANGE_RELATIONS,
            &RelationId::of(table).to_key(),
            &Relation::of(&self.catalog, table).to_bytes(),
        )
    }

    /// The tables for which [`orrery_types::catalog::Catalog::needs_changes_of`] or the [`Relation`] may have changed.
    fn capture_candidates(&self) -> BTreeSet<u32> {
        let mut ids = self.txn.redefined();
        for (id, catalog) in
            self.txn.redefined().into_iter().flat_map(|id| [(id, &self.before), (id, &self.catalog)])
        {
            ids.extend(catalog.materialized.get(&id).into_iter().flat_map(|it| &it.depends));
            if catalog.publications.contains_key(&id) {
                ids.extend(catalog.tables.values().filter(|it| catalog.is_published(it)).map(|it| it.id.0));
            }
            if catalog.schemas.contains_key(&id) {
                ids.extend(catalog.tables.values().filter(|it| it.declared.is_captured).map(|it| it.id.0));
            }
        }
        let parents = ids.iter().filter_map(|id| self.catalog.table_by_id(*id));
        let parents = parents.filter(|it| {
            it.is_partitioned() && (it.declared.is_captured || self.catalog.needs_changes_of(it))
        });
        let partitions =
            Vec::from_iter(parents.flat_map(|it| self.catalog.descendants(it)).map(|it| it.id.0));
        ids.extend(partitions);
        ids
    }

    /// Whether its schema's name, its publications or the tables above it have changed. Readers cache a relation by its id, so that needs a new version.
    fn has_moved(&self, table: &Arc<Table>) -> bool {
        self.before
            .table_by_id(table.id.0)
            .filter(|old| RelationId::of(old) == RelationId::of(table))
            .is_some_and(|old| {
                let (old, new) = (Relation::of(&self.before, old), Relation::of(&self.catalog, table));
                (old.schema, old.lineage, old.routes) != (new.schema, new.lineage, new.routes)
            })
    }

    fn add_events(&self, id: u32, is_truncate: bool, is_expired: bool, events: &mut Vec<Record<'static>>) {
        let (old, new) = (self.before.table_by_id(id), self.catalog.table_by_id(id));
        let mut add = |kind, table: Option<&Arc<Table>>| {
            events.extend(table.filter(|it| it.declared.is_captured).map(|it| Record::of_table(kind, it)));
        };
        // A new table has no earlier changes.
        let Some(old) = old else { return };
        if !old.declared.is_captured {
            add(ChangeKind::Start, new);
        } else if new.is_some_and(|new| new.tree != old.tree) {
            add(if is_truncate { ChangeKind::Truncate } else { ChangeKind::Reset }, new);
        }
        let parents =
            [self.before.partition_parent(old), new.and_then(|it| self.catalog.partition_parent(it))]
                .map(|it| it.map(|it| it.id.0));
        if parents[0] != parents[1] && !is_truncate {
            for parent in parents.into_iter().flatten().filter_map(|id| self.catalog.table_by_id(id)) {
                add(if is_expired { ChangeKind::DropChunk } else { ChangeKind::Reset }, Some(parent));
            }
        }
    }
}
