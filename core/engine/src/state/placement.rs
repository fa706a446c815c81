//! What decides where a plan runs in a cluster. It is found once for each plan, by `statement::placement`.

use orrery_base::TreeId;
use orrery_base::kv::TableLock;
use std::sync::atomic::AtomicBool;

pub(crate) struct Placement {
    /// Why only the leader can run the statement, whichever tables are sharded.
    pub(crate) reason_for_leader: Option<&'static str>,
    /// It changes or locks rows by itself, and not only in its routines.
    pub(crate) writes: bool,
    /// A follower can run it only if all of these are sharded.
    pub(crate) trees_to_be_sharded: Vec<TreeId>,
    pub(crate) read_trees: Vec<TreeId>,
    pub(crate) table_locks: Vec<(TreeId, TableLock)>,
    pub(crate) routines: RoutineUse,
    /// It calls both `pg_is_in_recovery` and a function for the transaction's number. Monitoring guards the
    /// second with the first, so only running the statement shows whether it needs the leader's number.
    pub(crate) may_guard_number: bool,
    /// It may leave checks for the transaction's end.
    pub(crate) defers_checks: bool,
    /// One of its runs has needed the leader, so later runs go there at once.
    pub(crate) has_needed_leader: AtomicBool,
}

/// The most that a statement's routines and triggers may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RoutineUse {
    /// There are none, or they depend on their arguments alone.
    None,
    Computes,
    RunsStatements,
}
