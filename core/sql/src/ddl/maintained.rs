//! Checks maintained views after a schema change, and keeps what they store beside their rows.

use super::Ddl;
use super::change::Change;
use crate::maintain;
use orrery_base::codec::Stored;
use orrery_base::kv::{self, ReadMode, RowLock, Wait};
use orrery_base::{Cx, Error, Result};
use orrery_plan::incremental::unmaintainable;
use orrery_types::catalog::Table;
use orrery_types::catalog::trees::CHANGE_READERS;
use orrery_types::changes::RETENTION_OPTION;

impl Change {
    /// Errors: 0A000.
    pub(super) async fn keep_maintained_views(&self, cx: &Cx, ddl: &Ddl) -> Result<()> {
        for id in self.txn.redefined() {
            match (self.before.table_by_id(id), self.catalog.table_by_id(id)) {
                (None, Some(new)) if new.is_maintained() => self.check_new_view(new)?,
                (Some(old), Some(new)) if old.is_maintained() || new.is_maintained() => {
                    check_altered(old, new)?
                }
                (Some(old), None) if let Some(groups) = old.group_tree() => {
                    // A fold that is under way would write them again.
                    self.txn
                        .lock(cx, CHANGE_READERS, &old.reader_keys()[0], RowLock::Update, Wait::Block)
                        .await?;
                    self.txn.drop_tree(groups)?;
                    old.reader_keys().iter().try_for_each(|key| self.txn.delete(CHANGE_READERS, key))?;
                }
                (Some(old), Some(_)) if old.is_hypertable() && matches!(ddl, Ddl::Truncate { .. }) => {
                    self.catalog
                        .maintained_views_on(id)
                        .try_for_each(|it| self.txn.delete(CHANGE_READERS, &it.reader_keys()[1]))?;
                }
                (Some(old), None) if self.is_expired_chunk(old) && !matches!(ddl, Ddl::Truncate { .. }) => {
                    self.keep_buckets_of(cx, old).await?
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

    /// Whether a dropped table was a chunk, and no older one is left. Dropping any other chunk counts as deleting its rows.
    pub(super) fn is_expired_chunk(&self, dropped: &Table) -> bool {
        let is_later = |it: &std::sync::Arc<Table>| it.time_range().start >= dropped.time_range().end;
        self.before.hypertable_of(dropped).is_some_and(|it| {
            self.catalog.table_by_id(it.id.0).is_some() && self.catalog.chunks(it.id.0).0.iter().all(is_later)
        })
    }

    async fn keep_buckets_of(&self, cx: &Cx, chunk: &Table) -> Result<()> {
        for view in
            self.catalog.maintained_views_on(chunk.inheritance.parents[0]).filter(|it| it.is_continuous())
        {
            let [_, key] = view.reader_keys();
            let known = kv::value_of(cx, &*self.txn, CHANGE_READERS, &key, ReadMode::Current).await?;
            let known = known.and_then(|it| <([u8; 8], i64)>::from_bytes(&it)).map_or(i64::MIN, |it| it.1);
            let end = i64::try_from(chunk.time_range().end).unwrap_or(i64::MAX);
            // Position 0 holds no changes back.
            self.txn.put(CHANGE_READERS, &key, &([0; 8], known.max(end)).to_bytes())?;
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
        let hypertable_count = query
            .tables()
            .iter()
            .filter(|it| it.is_hypertable())
            .map(|it| it.id)
            .collect::<std::collections::BTreeSet<_>>()
            .len();
        if table.is_continuous() && (query.bucket.is_none() || hypertable_count > 1) {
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
