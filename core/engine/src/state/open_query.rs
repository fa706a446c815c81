//! The query of a cursor or a FOR loop, between two fetches. `statement/on_demand.rs` runs it.

use orrery_base::task::lock;
use orrery_exec::spool::Spool;
use orrery_exec::{ExecContext, Query};
use orrery_sql::bind::Bound;
use orrery_store::PausedStatement;
use orrery_types::catalog::access::WithheldColumns;
use orrery_types::catalog::{Catalog, Sequence, Table};
use std::sync::{Arc, Mutex};

/// Dropping it ends the query.
#[derive(Default)]
pub(crate) struct OpenQuery(Mutex<Remaining>);

/// The rows that nobody has fetched yet.
#[derive(Default)]
pub(crate) enum Remaining {
    #[default]
    Nothing,
    Paused(Box<PausedQuery>),
    /// The query had to run to its end early.
    Spooled {
        rows: Box<Spool>,
        next_row: u64,
    },
    /// A fetch is under way, or has failed.
    Unusable,
}

pub(crate) struct PausedQuery {
    pub(crate) query: Query,
    pub(crate) context: ExecContext,
    pub(crate) statement: PausedStatement,
    /// Its tables, if it locks rows.
    pub(crate) locked_tables: Vec<Arc<Table>>,
    pub(crate) sequences: Vec<Sequence>,
    /// As in [`super::calls::CallScope`], for the routines that it calls.
    pub(crate) bound: Option<Arc<Bound>>,
    pub(crate) catalog: Option<Arc<Catalog>>,
    pub(crate) withheld: WithheldColumns,
}

impl OpenQuery {
    /// It is unusable until [`OpenQuery::put`].
    pub(crate) fn take(&self) -> Remaining {
        std::mem::replace(&mut lock(&self.0), Remaining::Unusable)
    }

    pub(crate) fn put(&self, remaining: Remaining) {
        *lock(&self.0) = remaining;
    }

    pub(crate) fn is_paused_and(&self, test: impl Fn(&PausedQuery) -> bool) -> bool {
        matches!(&*lock(&self.0), Remaining::Paused(paused) if test(paused))
    }
}
