//! Live queries: a first result, then its differences. Each is that of one snapshot, under the privileges of that moment. Commits that come
//! faster than the client reads are taken together.
//!
//! A query that a view could maintain is evaluated over the changed rows. Any other runs again after each commit to its tables.

mod incremental;
mod refresh;
mod result_list;

use crate::session::Session;
use crate::state::changes::Wakeup;
use crate::state::changes::wait_for_commit;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::session::SessionHandle;
use crate::statement::errors::shown_error;
use crate::statement::run::Running;
use crate::statement::{audit, run};
use orrery_base::kv::Isolation;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_plan::Field;
use orrery_types::datum::Datum;
use refresh::LiveState;
use std::sync::Arc;

/// Dropping it ends the query.
pub struct LiveQuery {
    session: SessionHandle,
    state: Arc<LiveState>,
}

/// How a result differs from the one before.
#[derive(Clone, Debug)]
pub struct LiveUpdate {
    pub fields: Vec<Field>,
    /// It adds the whole result.
    pub is_first: bool,
    /// With ascending indexes into the previous result.
    pub removed: Vec<(usize, Vec<Datum>)>,
    /// With ascending indexes into the new result.
    pub added: Vec<(usize, Vec<Datum>)>,
    /// It was computed from the changed rows alone.
    pub is_incremental: bool,
}

impl Session {
    /// The query runs in this session, outside a transaction block. Nothing happens before [`LiveQuery::next`].
    pub fn live_query(&self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> LiveQuery {
        let state = LiveState::new(&self.handle.db, prepared.clone(), Params::One(params));
        LiveQuery { session: self.handle.clone(), state: Arc::new(state) }
    }
}

impl LiveQuery {
    /// Waits for the next difference; `None` at `until`. Dropping the task loses nothing. Errors: those of the query; 0A000 for a statement
    /// that is no plain query; 53200 for a result beyond the memory; 25001 in a transaction block.
    pub fn next(&self, until: Option<Micros>) -> Task<Result<Option<LiveUpdate>>> {
        let state = self.state.clone();
        self.session
            .task(move |session, cx| async move { LiveQuery { session, state }.next_in(&cx, until).await })
    }

    /// The same within the caller's task.
    pub(crate) async fn next_in(&self, cx: &Cx, until: Option<Micros>) -> Result<Option<LiveUpdate>> {
        while self.wait(cx, until).await? {
            let update = Box::pin(statement(&self.session, cx, &self.state)).await.map_err(shown_error)?;
            if update.is_some() || until.is_some_and(|it| cx.now() >= it) {
                return Ok(update);
            }
            cx.yield_now().await;
        }
        Ok(None)
    }

    /// Waits until it is due. Returns `false` at `until`.
    pub(crate) async fn wait(&self, cx: &Cx, until: Option<Micros>) -> Result<bool> {
        let Some((watch, snapshot)) = lock(&self.state.seen).clone() else { return Ok(true) };
        Ok(match wait_for_commit(cx, &watch, snapshot, until).await? {
            // The refresh takes a new watch.
            Wakeup::Commit | Wakeup::Expired => true,
            Wakeup::Timeout => false,
        })
    }

    /// Whether [`LiveQuery::next`] has work to do.
    pub fn is_due(&self) -> bool {
        lock(&self.state.seen).as_ref().is_none_or(|(watch, snapshot)| watch.written_at() > *snapshot)
    }
}

/// One evaluation, with the limits and the audit of a statement.
async fn statement(session: &SessionHandle, cx: &Cx, live: &LiveState) -> Result<Option<LiveUpdate>> {
    let mut state = session.slot.take()?;
    state.mark_succeeded();
    if state.explicit.is_some() {
        return Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            "a live query cannot run inside a transaction block",
        ));
    }
    let deadline = state.deadline(|| cx.now());
    cx.set_deadline(deadline);
    let trail = audit::begin(session, cx, &mut state, &live.prepared).await?;
    let mut scope = run::scope_at(session, cx, &mut state, Some(Isolation::RepeatableRead))?;
    scope.read_only = true;
    let outcome = live
        .refresh(&mut Running {
            session,
            cx,
            state: &mut state,
            scope: &mut scope,
            deadline,
            is_implicit: true,
        })
        .await;
    state.last_snapshot = lock(&live.seen).as_ref().map(|it| it.1);
    if state.has_statement_block() {
        state.roll_back_block();
    }
    scope.txn.rollback();
    match (trail, &outcome) {
        // The client is told nothing. An entry would be a commit, after which a query over sharded tables runs again, and so on for ever.
        (Some(trail), Ok(None)) => trail.withdraw(),
        (Some(trail), _) => _ = trail.end(outcome.as_ref().map(|_| None)),
        (None, _) => {}
    }
    cx.set_deadline(None);
    outcome
}
