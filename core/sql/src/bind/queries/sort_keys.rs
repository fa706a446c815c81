//! Turns the items of an ORDER BY into the keys of a plan.

use crate::bind::binder::Binder;
use orrery_parse::ast::OrderItem;
use orrery_plan::logical::{ColumnId, Logical, LogicalKey};

/// An item of ORDER BY, and the column that has its values.
#[derive(Clone, Copy)]
pub(crate) struct SortItem<'a> {
    pub(super) column: ColumnId,
    pub(super) written: &'a OrderItem,
}

impl SortItem<'_> {
    /// Whether it can break no tie that the earlier items leave.
    pub(super) fn repeats(&self, earlier: &[SortItem<'_>]) -> bool {
        earlier
            .iter()
            .any(|item| item.column == self.column && item.written.by_bytes == self.written.by_bytes)
    }
}

impl Binder<'_> {
    /// The keys that sort `input`, which gains a column for each item that overrides its collation.
    pub(super) fn keys_of_items(&mut self, input: &mut Logical, items: &[SortItem<'_>]) -> Vec<LogicalKey> {
        let mut keys = Vec::with_capacity(items.len());
        for item in items {
            let value = self.sorted_value(self.column_expr(item.column), item.written);
            keys.push(logical_key(self.computed(input, value), item.written));
        }
        keys
    }
}

pub(super) fn logical_key(column: ColumnId, item: &OrderItem) -> LogicalKey {
    LogicalKey {
        column,
        descending: item.descending,
        nulls_first: item.nulls_first.unwrap_or(item.descending),
    }
}
