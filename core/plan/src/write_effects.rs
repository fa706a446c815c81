//! What must happen beside writing a row.
//!
//! The row writer does all of it. Every shortcut around that writer destructures [`WriteEffects`] without `..`, so a new effect breaks
//! the build until each shortcut handles it or declines the statement.

use crate::triggers::BoundTrigger;
use crate::{Referrer, Relations};
use orrery_types::catalog::{ForeignKey, Index, Table};
use std::sync::Arc;

/// The effects of changing rows of one table.
#[derive(Clone, Copy)]
pub struct WriteEffects<'a> {
    /// Secondary indexes, with the unique and exclusion constraints that they enforce.
    pub indexes: &'a [Index],
    /// New rows are checked, or get generated values. The statement's plan has the expressions, and adds those of policies and views.
    pub has_row_rules: bool,
    /// The table's own foreign keys.
    pub references: &'a [ForeignKey],
    /// The foreign keys that refer to the table.
    pub referrers: &'a [Referrer],
    pub triggers: &'a [Arc<BoundTrigger>],
    /// Each change goes into the change log.
    pub is_captured: bool,
}

impl<'a> WriteEffects<'a> {
    /// `relations` are those of the statement. Without them, no trigger fires and no referrer is checked.
    pub fn of(table: &'a Table, relations: Option<&'a Relations>) -> Self {
        let related = relations.and_then(|relations| relations.tables.get(&table.id.0));
        let triggers = relations.and_then(|relations| relations.triggers.get(&table.id.0));
        WriteEffects {
            indexes: &table.indexes,
            has_row_rules: !table.checks.is_empty()
                || table.columns.iter().any(|column| column.generated.is_some()),
            references: &table.foreign_keys,
            referrers: related.map_or(&[], |related| &related.referrers),
            triggers: triggers.map_or(&[], |triggers| &triggers.all),
            is_captured: table.declared.is_captured,
        }
    }
}
