//! Changes of temporary objects above READ COMMITTED. They neither hold up other sessions' changes nor fail for them.
//!
//! - DDL5: such a change starts from the snapshot's catalog and takes no lock on the state row. It stands only if it wrote nothing but
//!   temporary objects, and the objects that it has locked are still as the snapshot has them. Otherwise it runs again under DDL3.

use super::locks::SchemaLocks;
use super::state::has_changed_catalog;
use super::{Ddl, FunctionChange};
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Cx, Result};
use orrery_types::catalog::{Catalog, CatalogFormat, is_temporary};

impl Ddl {
    /// Whether it is worth trying under DDL5.
    pub(super) fn names_temporary_objects(&self, catalog: &Catalog) -> bool {
        let is_temporary_id = |id: &u32| catalog.name_by_id(*id).is_some_and(is_temporary);
        match self {
            Ddl::CreateTable(table) => is_temporary(&table.name),
            Ddl::CreateView(view) => is_temporary(&view.name),
            Ddl::DropView { views, .. } => views.iter().all(|view| is_temporary(&view.name)),
            Ddl::CreateSequence(sequence) => sequence.name.as_deref().is_some_and(is_temporary),
            Ddl::Function(FunctionChange::Create { function, .. }) => is_temporary(&function.name),
            Ddl::DropSequence { ids, .. } => ids.iter().all(is_temporary_id),
            Ddl::AlterSequence(change, _) => is_temporary_id(&change.id),
            Ddl::Comment(on, _) => is_temporary_id(&on.object),
            Ddl::Function(FunctionChange::Drop { functions, .. }) => {
                functions.iter().all(|function| is_temporary(&function.name))
            }
            other => {
                let tables = other.tables();
                !tables.is_empty() && tables.iter().all(|table| is_temporary(&table.name))
            }
        }
    }
}

/// Whether a change that holds these locks may start from `bound_under`.
pub(super) async fn may_stay_private(
    cx: &Cx,
    txn: &dyn Transaction,
    bound_under: &Catalog,
    held: &SchemaLocks,
) -> Result<bool> {
    Ok(txn.isolation() != Isolation::ReadCommitted
        && bound_under.format >= CatalogFormat::V4
        && (bound_under.is_private || !has_changed_catalog(cx, txn).await?)
        && held.are_as_in_snapshot(cx, txn).await?)
}
