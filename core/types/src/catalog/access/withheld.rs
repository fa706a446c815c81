//! Columns of an older snapshot that a session must not read, because they were dropped since.
//!
//! Their tables keep them, since checks, indexes and partitions still name them. Only statements do not find them.

use super::Access;
use crate::catalog::{Column, Table};
use std::collections::BTreeSet;
use std::sync::Arc;

/// See the module. They belong to one session's catalog, and are never stored.
#[derive(Clone, Debug, Default)]
pub struct WithheldColumns(Option<Arc<BTreeSet<ColumnPlace>>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ColumnPlace {
    table: u32,
    ordinal: usize,
}

impl WithheldColumns {
    pub fn insert(&mut self, table: u32, ordinal: usize) {
        Arc::make_mut(self.0.get_or_insert_default()).insert(ColumnPlace { table, ordinal });
    }

    pub fn contains(&self, table: u32, ordinal: usize) -> bool {
        self.0.as_ref().is_some_and(|columns| columns.contains(&ColumnPlace { table, ordinal }))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

impl Access {
    /// The columns of a table that a statement can name, and that `*` and its row type have, with their ordinals.
    pub fn shown_columns<'t>(&self, table: &'t Table) -> impl Iterator<Item = (usize, &'t Column)> {
        table.visible().filter(|(ordinal, _)| !self.withheld.contains(table.id.0, *ordinal))
    }
}
