//! The triggers that a statement may fire.

use orrery_expr::Expr;
use orrery_expr::routine::{Callee, TriggerDescription};
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::{Firing, Operation, Timing, TriggerKind};
use std::sync::Arc;

/// Those of one table, or of a view in the form of one.
#[derive(Clone, Debug)]
pub struct TableTriggers {
    pub table: Arc<Table>,
    /// In the order in which they fire.
    pub all: Vec<Arc<BoundTrigger>>,
    /// The same as the table's owner runs them, where a foreign key's action may fire them for another user.
    pub as_owner: Option<Box<TableTriggers>>,
}

#[derive(Debug)]
pub struct BoundTrigger {
    pub kind: TriggerKind,
    /// The table that it fires for, and the one that it was created on.
    pub table: u32,
    pub owner: u32,
    /// With UPDATE OF, an update must assign one of these.
    pub columns: Vec<usize>,
    /// WHEN, over the columns of the old row and then those of the new one.
    pub condition: Option<Expr>,
    pub firing: Firing,
    pub callee: Arc<Callee>,
    pub description: Arc<TriggerDescription>,
}

impl BoundTrigger {
    pub fn is_for(&self, timing: Timing, is_for_row: bool, operation: Operation) -> bool {
        self.kind.timing == timing
            && self.kind.is_for_row == is_for_row
            && self.kind.operations.contains(&operation)
    }
}
