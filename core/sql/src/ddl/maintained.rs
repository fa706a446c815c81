//! Checks maintained views after a schema change, and keeps what they store beside their rows.

use super::Ddl;
use super::change::Change;
use crate::maintain;
use orrery_base::kv::{RowLock, Wait};
use orrery_base::{Cx, Error, Result, TreeId};
use orrery_plan::incremental::unmaintainable;
use orrery_types::catalog::trees::CHANGE_READERS;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::changes::RETENTION_OPTION;
use std::collections::BTreeSet;

impl Ddl {
    /// The chunks that it drops while it leaves no older one. Continuous aggregates keep their rows; dropping any other chunk deletes them.
    pub fn expired_chunks(&self, catalog: &Catalog) -> BTreeSet<TreeId> {
        let Ddl::DropTable { tables, .. } = self else { return BTreeSet::new() };
        let (dropped, mut expired) = (BTreeSet::from_iter(tables.iter().map(|it| it.id)), BTreeSet::new());
        let hypertables =
            BTreeSet::from_iter(tables.iter().filter_map(|it| Some(catalog.hypertable_of(it)?.id)));
        for hypertable in hypertables.difference(&dropped) {
            let chunks = &catalog.chunks(hypertable.0).0;
            let first_kept =
                chunks.iter().filter(|it| !dropped.contains(&it.id)).map(|it| it.time_range().start).min();
            let older =
                chunks.iter().filter(|it| first_kept.is_none_or(|start| it.time_range().end <= start));
            expired.extend(older.map(|it| it.id));
        }
        expired
    }
}

impl Change {
    /// Errors: 0A000.
    pub(super) async fn keep_maintained_views(&self, cx: &Cx) -> Result<()> {
        for id in self.txn.redefined() {
            match (self.before.table_by_id(id), self.catalog.table_by_id(id)) {
                (None, Some(new)) if new.is_maintained() => self.check_new_view(new)?,
                (Some(old), Some(new)) if old.is_maintained() || new.is_maintained() => {
                    check_altered(old, new)?
                }
                (Some(old), None) if let Some(groups) = old.group_tree() => {
                    // A fold that is under way would write them again.
                    self.txn
                        .lock(cx, CHANGE_READERS, &old.reader_key(), RowLock::Update, Wait::Block)
                        .await?;
                    self.txn.drop_tree(groups)?;
                    self.txn.delete(CHANGE_READERS, &old.reader_key())?;
                }
                _ => {}
            }
        }
        let mut bases = self
            .catalog
            .maintained_views()
            .flat_map(|it| self.catalog.depends_of(it.id.0))
            .filter_map(|id| self.catalog.table_by_id(*id));
        if bases.any(|it| !it.is_partitioned() && self.catalog.has_children(it)) {
            return Err(unmaintainable("a table that others inherit from"));
        }
        Ok(())
    }

    fn check_new_view(&self, table: &Table) -> Result<()> {
        let Some(view) = self.catalog.materialized.get(&table.id.0) else {
            return Err(Error::unsupported("incremental maintenance of what is no materialized view"));
        };
        // They can be replaced beneath it.
        if view
            .depends
            .iter()
            .any(|id| self.catalog.functions.contains_key(id) || self.catalog.view_by_id(*id).is_some())
        {
            return Err(unmaintainable("another view or a user's function"));
        }
        let query = maintain::of_view(&self.catalog, table)?;
        if table.is_continuous() && (query.bucket.is_none() || query.hypertable_count() > 1) {
            return Err(Error::unsupported(
                "a continuous aggregate that is not grouped by time_bucket of the time of one hypertable",
            ));
        }
        check_altered(table, table)
    }
}

fn check_altered(old: &Table, new: &Table) -> Result<()> {
    let obstacles = [
        (
            (old.is_maintained(), old.is_continuous()) != (new.is_maintained(), new.is_continuous()),
            "switching incremental maintenance on or off",
        ),
        // Writers do not wait for the view, so it cannot refuse their rows.
        (new.indexes.iter().any(|it| it.unique), "a unique index on a maintained view"),
        (
            new.columns.iter().any(|it| it.hidden) || new.indexes.iter().any(|it| !it.kind.is_ordered()),
            "an index on a maintained view that is no B-tree over columns",
        ),
        (
            old.tree != new.tree || old.columns.len() != new.columns.len(),
            "a change that rewrites a maintained view",
        ),
        (new.declared.options.get(RETENTION_OPTION).is_some(), "a change stream of a maintained view"),
    ];
    obstacles.into_iter().find(|it| it.0).map_or(Ok(()), |it| Err(Error::unsupported(it.1)))
}
