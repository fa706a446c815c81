//! What changes with a table: the foreign keys around it, and the tables that their actions reach.

use crate::PartitionedChange;
use crate::checks::Rule;
use orrery_expr::Expr;
use orrery_types::catalog::{ForeignKey, Table};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The foreign keys around a table that changes: those of the table, those that refer to it, and what the latter's actions change
/// in turn.
#[derive(Clone, Debug, Default)]
pub struct Relations {
    /// By id: all tables of which rows are looked up or changed.
    pub tables: BTreeMap<u32, Related>,
    /// By id: the tables whose triggers may fire.
    pub triggers: BTreeMap<u32, crate::triggers::TableTriggers>,
}

impl Relations {
    pub fn all_triggers(&self) -> impl Iterator<Item = &crate::triggers::BoundTrigger> {
        self.triggers.values().flat_map(|it| &it.all).map(|it| &**it)
    }
}

/// One of them.
#[derive(Clone, Debug)]
pub struct Related {
    pub table: Arc<Table>,
    /// The partitions that have its rows, where it is partitioned.
    pub parts: Vec<Arc<Table>>,
    /// Foreign keys that refer to it, or to a table that it is a partition of; their columns there are its own.
    pub referrers: Vec<Referrer>,
    /// Rows of it may change: the statement's own table, or one that an action reaches.
    pub is_changed: bool,
    /// Its generated columns, where actions change it.
    pub generated: Vec<(usize, Expr)>,
    /// CHECK constraints over its columns, where actions change it.
    pub checks: Vec<(Rule, Expr)>,
    /// What its columns get by SET DEFAULT.
    pub defaults: Vec<Expr>,
    /// All partitions of the table that it is a partition of, where actions change it: its rows may move.
    pub root: Option<Arc<PartitionedChange>>,
}

/// A foreign key that refers to a table.
#[derive(Clone, Debug)]
pub struct Referrer {
    pub table: u32,
    /// The key.
    pub key: ForeignKey,
}

/// Relations one statement may come to, names of WITH put in place: what bounds exponential growth.
pub const RELATION_COUNT_MAX: usize = 127;
