//! The session of a job that runs a user's code. It logs in as the owner of the job's relation and has that role's limits. Others see it in
//! `pg_stat_activity` and can cancel it, and it gives way to a user who waits for one of its locks.

use super::SECOND_MICROS;
use crate::state::database::DatabaseState;
use crate::state::identity::Login;
use crate::state::quotas::Quotas;
use crate::state::session::SessionHandle;
use crate::state::settings::token::VerifiedToken;
use orrery_base::hash::hash64;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, TxnId};
use orrery_exec::MemoryQuota;
use orrery_types::catalog::access::DATABASE;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A job that ends within this time is waited for.
pub(crate) const GRACE_MICROS: Micros = SECOND_MICROS;
/// The ids of jobs' sessions are spread over the upper half of the process ids.
const FIRST_ID: u64 = 1 << 30;

/// What a server's configuration says of every user.
#[derive(Clone, Default)]
pub struct UserLimits {
    pub settings: Vec<(String, String)>,
    pub memory_bytes: Option<u64>,
}

impl SessionHandle {
    /// Errors: 22023 for a stored timeout that is not valid.
    pub(crate) fn of_owner(
        db: &Arc<DatabaseState>,
        catalog: &Catalog,
        job: &str,
        relation: &Table,
    ) -> Result<SessionHandle> {
        let access = &catalog.access;
        let owner = access.of(relation.id.0).owner;
        let description = format!("{job}: {}", catalog.shown_name(&relation.name));
        let session =
            SessionHandle::new(db.clone(), FIRST_ID + hash64(db.seed, description.as_bytes()) % FIRST_ID);
        let mut state = session.slot.take()?;
        state.mark_succeeded();
        state.activity.job.get_or_init(|| description);
        state.login = Some(Login { name: access.name_of(owner).into(), id: Some(owner) });
        lock(&state.activity.latest).login = state.login.clone();
        Arc::make_mut(&mut state.settings).token = Some(Arc::new(VerifiedToken::of_job()));

        // As at a login, the role's settings override the database's, and those the server's.
        let of_server = db.server.hooks.get().map(|server| server.user_limits()).unwrap_or_default();
        let of_role = access
            .role(owner)
            .into_iter()
            .flat_map(|role| role.settings.iter().chain(&role.database_settings));
        let mut settings = of_server.settings.iter().chain(&access.of(DATABASE).settings).chain(of_role);
        if let Some((name, value)) =
            settings.rfind(|(name, _)| name.eq_ignore_ascii_case("statement_timeout"))
        {
            Arc::make_mut(&mut state.settings).set(name, Some(value))?;
        }
        let memory_bytes =
            of_server.memory_bytes.into_iter().chain(Quotas::for_session(access, owner).memory_bytes).min();
        state.quota = memory_bytes.map(|limit| Arc::new(Arc::new(MemoryQuota::new(limit)).part(limit)));
        if let Some((server, limit_bytes)) = db.server.hooks.get().zip(memory_bytes) {
            session.cancel().set_watchdog(server.memory_backstop(limit_bytes as usize, &db.store));
        }
        Ok(session)
    }

    /// Runs a task of this session inside the task of `cx`, whose cancellation ends it too.
    pub(crate) async fn run_as_job<T>(&self, cx: &Cx, task: Task<Result<T>>) -> Result<T> {
        let activity = self.slot.with(|state| state.activity.clone()).expect("the task has not begun");
        let mut checked_at = cx.now();
        lock(&activity.latest).begun = checked_at;
        self.cancel().watchdog().inspect(|watchdog| watchdog.begin_task());
        let mut running = std::pin::pin!(cx.run(task));
        std::future::poll_fn(|context| {
            cx.wake_on_cancel(context.waker());
            if let Err(error) = cx.check_cancel()
                && !self.cancel().is_asked()
            {
                self.cancel().cancel_with(error);
            }
            if cx.now().abs_diff(checked_at) >= GRACE_MICROS {
                checked_at = cx.now();
                if self.db.store.holds_up_a_user(TxnId(activity.txn.load(Ordering::Relaxed))) {
                    self.cancel().cancel_with(Error::new(
                        SqlState::QUERY_CANCELED,
                        "canceling the job, because a statement waits for its lock",
                    ));
                }
            }
            let outcome = self.cancel().watched(|| running.as_mut().poll(context));
            if outcome.is_pending() && self.db.has_timer() {
                cx.wake_no_later_than(checked_at.saturating_add(GRACE_MICROS));
            }
            outcome
        })
        .await
        .map_err(|error| {
            if self.db.is_writable() { error.caused_by(orrery_base::Cause::JobCode) } else { error }
        })
    }
}
