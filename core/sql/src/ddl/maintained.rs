//! Checks maintained views after a schema change, and keeps what they store beside their rows.

use super::Ddl;
use super::change::Change;
use crate::maintain;
use orrery_base::kv::{RowLock, Wait};
use orrery_base::{Cx, Error, Result, TreeId};
use orrery_plan::incremental::unmaintainable;
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::trees::CHANGE_READERS;
use orrery_types::catalog::{Catalog, Table, UserTypeKind};
use orrery_types::{SqlType, names};
use std::collections::BTreeSet;

impl Ddl {
    /// The chunks that it drops from hypertables that stay. Continuous aggregates keep their rows.
    pub fn expired_chunks(&self, catalog: &Catalog) -> BTreeSet<TreeId> {
        let Ddl::DropTable { tables, .. } = self else { return BTreeSet::new() };
        let dropped = BTreeSet::from_iter(tables.iter().map(|it| it.id));
        let chunks =
            tables.iter().filter(|it| catalog.hypertable_of(it).is_some_and(|of| !dropped.contains(&of.id)));
        chunks.map(|it| it.id).collect()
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
        self.check_expired_types()
    }

    /// The groups of dropped chunks cannot be computed again, so the types of their values must stay.
    fn check_expired_types(&self) -> Result<()> {
        let views = self.before.maintained_views().filter(|it| it.is_continuous());
        for view in views.filter(|it| self.catalog.table_by_id(it.id.0).is_some()) {
            let Ok(query) = maintain::of_view(&self.before, view) else { continue };
            if !query.core_types.iter().all(|it| self.keeps_values_of(*it)) {
                return Err(Error::unsupported(format!(
                    "changing a type whose values continuous aggregate \"{}\" stores",
                    names::last(&view.name)
                )));
            }
        }
        Ok(())
    }

    fn keeps_values_of(&self, ty: SqlType) -> bool {
        let catalogs: [&Catalog; 2] = [&self.before, &self.catalog];
        match ty.element().unwrap_or(ty) {
            SqlType::Record(id) => {
                let [old, new] = catalogs.map(|it| it.row_fields(id));
                old == new && old.iter().all(|it| self.keeps_values_of(it.1))
            }
            SqlType::Enum(id) => match catalogs.map(|it| it.types.get(&id).map(|it| &it.kind)) {
                [Some(UserTypeKind::Enum(old)), Some(UserTypeKind::Enum(new))] => {
                    old.iter().all(|it| new.contains(it))
                }
                _ => true,
            },
            _ => true,
        }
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
        if table.is_continuous()
            && query.core_types.iter().any(|it| it.element().unwrap_or(*it) == SqlType::Record(0))
        {
            return Err(Error::unsupported("a row of no named type in a continuous aggregate"));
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
        (new.declared.options.has(Parameter::Changes), "a change stream of a maintained view"),
    ];
    obstacles.into_iter().find(|it| it.0).map_or(Ok(()), |it| Err(Error::unsupported(it.1)))
}
