//! Computes popular results again ahead of a peak, with the roles and settings of the clients that asked for them.

use crate::state::database::DatabaseState;
use crate::state::params::Params;
use crate::state::plan_cache::parse_one;
use crate::state::prepared::Prepared;
use crate::state::result_cache::entry::CacheEntry;
use crate::state::result_cache::key::CachedQuery;
use crate::state::result_cache::{CacheMode, TTL_MS_DEFAULT};
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::state::statement_log::LoggedStatement;
use crate::state::statement_log::usage::STEP_MICROS;
use crate::statement::result::Execution;
use crate::statement::run;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_types::datum::Datum;
use std::sync::Arc;

const RESULT_COUNT_MAX: usize = 64;
/// For all of them together.
const TIME_MICROS_MAX: Micros = 60_000_000;
const LOCK_TIMEOUT_MS: u64 = 100;

struct Call {
    query: Arc<CachedQuery>,
    params: Arc<[Datum]>,
    logged: Arc<LoggedStatement>,
    saved_micros: u64,
}

/// Returns how many results it has computed for this hour of the day.
pub(in crate::tuning) async fn before_hour(db: &Arc<DatabaseState>, cx: &Cx, hour: u64) -> u64 {
    let mut calls = db.results.collect(|entry| Call::of(entry, hour));
    calls.sort_by_key(|it| std::cmp::Reverse(it.saved_micros));
    let (end, mut count) = (cx.now().saturating_add(TIME_MICROS_MAX), 0);
    for call in calls.into_iter().take(RESULT_COUNT_MAX) {
        let timeout_ms @ 1.. = end.saturating_sub(cx.now()) / 1000 else { break };
        let task = call.session(db, timeout_ms).task(|session, cx| call.compute(session, cx));
        count += u64::from(cx.run(task).await.is_ok());
    }
    count
}

impl Call {
    fn of(entry: &CacheEntry, hour: u64) -> Option<Call> {
        let key = &entry.query.key;
        let needs_its_session =
            key.from.temporary.is_some() || key.from.has_registrations() || key.literal_format.is_some();
        let is_popular = entry.hours & (1 << hour) != 0 && entry.repeat_count() > entry.invalidations;
        let logged = entry
            .logged
            .upgrade()
            .filter(|it| is_popular && !needs_its_session && it.admission.is_admitted())?;
        Some(Call {
            query: entry.query.clone(),
            params: entry.params.clone(),
            logged,
            saved_micros: entry.saved_micros(),
        })
    }

    fn session(&self, db: &Arc<DatabaseState>, timeout_ms: u64) -> SessionHandle {
        let (session, key) = (SessionHandle::new(db.clone(), INTERNAL_SESSION_ID), &self.query.key);
        session.slot.with(|state| {
            state.login.clone_from(&key.from.identity.login);
            let settings = Arc::make_mut(&mut state.settings);
            (settings.assumed, settings.path) = (key.from.identity.assumed.clone(), key.from.path.clone());
            (settings.format, settings.is_served) = (key.settings.format, key.settings.keeps_types);
            (settings.statement_timeout_ms, settings.lock_timeout_ms) = (timeout_ms, LOCK_TIMEOUT_MS);
            (settings.read_only, settings.result_cache) = (true, CacheMode::Refresh);
            // The peak begins a step from now.
            settings.result_cache_ttl_ms = STEP_MICROS / 1000 + TTL_MS_DEFAULT;
        });
        session
    }

    async fn compute(self, session: SessionHandle, cx: Cx) -> Result<()> {
        let key = &self.query.key;
        let prepared = Arc::new(Prepared::new(Arc::new(parse_one(&key.text)?), key.types.to_vec()));
        prepared.logged.get_or_init(|| self.logged);
        if let Execution::Rows(mut rows) =
            run::statement(&session, &cx, &prepared, Params::Cast(self.params.to_vec())).await?
        {
            while rows.pull(&cx).await?.is_some() {}
        }
        Ok(())
    }
}
