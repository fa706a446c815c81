//! Keeps the databases of one server from starving each other, and meters them (`docs/operating/tenants.md`). A tenant is a database.
//!
//! This file is what happens before each statement of a client: its token must still be valid, and it must be within its rates.

pub(crate) mod rates;
pub(crate) mod usage;

use crate::auth::SECOND;
use crate::auth::expiry::SessionToken;
use crate::host::Client;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, Subject};
use orrery_engine::Quotas;
use orrery_types::catalog::access::RoleId;
use rates::{Scope, WAIT_MAX};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The constraint that the error of any rate limit names.
pub(crate) const RATE_LIMIT: &str = "rate_limit";
/// How long a session relies on its quotas and its API key before it reads them again.
const RECHECK_AFTER: Micros = SECOND;

/// What limits a client.
pub(crate) struct Limits {
    role: RoleId,
    token: Option<Arc<SessionToken>>,
    /// Statements per second.
    rates: Vec<(Scope, u64)>,
    checked_at: Micros,
    /// How long its current statement was held back.
    paused: Micros,
    meter: Arc<usage::Meter>,
}

impl Limits {
    /// The first statement reads the rates.
    pub(crate) fn new(role: RoleId, token: Option<Arc<SessionToken>>, meter: Arc<usage::Meter>) -> Limits {
        Limits { role, token, rates: Vec::new(), checked_at: 0, paused: 0, meter }
    }

    /// For a connection that moves to the leader, which checks its token and sees its renewals.
    pub(crate) fn stop_watching_token(&mut self) {
        self.token = None;
    }

    /// Whether a statement can begin without [`Client::enforce_limits`].
    pub(crate) fn are_idle(&self, now: Micros) -> bool {
        self.rates.is_empty() && self.checked_at.abs_diff(now) < RECHECK_AFTER
    }

    pub(crate) fn count_statement(&mut self, micros: Micros, has_failed: bool) {
        self.meter.statements.fetch_add(1, Ordering::Relaxed);
        self.meter
            .busy_micros
            .fetch_add(micros.saturating_sub(std::mem::take(&mut self.paused)), Ordering::Relaxed);
        if has_failed {
            self.meter.failed.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Client {
    /// Errors: 53400; 28P01, and the session ends after its transaction.
    pub(crate) async fn enforce_limits(&mut self, now: Micros) -> Result<()> {
        if self.limits.checked_at.abs_diff(now) >= RECHECK_AFTER {
            self.recheck(now).await?;
        }
        let (platform, limits) = (&self.server.platform, &mut self.limits);
        let turn = {
            let mut rates = lock(&self.server.rates);
            rates.take_turn(&limits.rates, platform.now())
        };
        // A refusal waits too. Otherwise a client that retries at once would cost as much as one without a limit.
        limits.paused = turn.unwrap_or(WAIT_MAX);
        if limits.paused > 0 {
            limits.meter.throttled.fetch_add(1, Ordering::Relaxed);
            platform.sleep(Duration::from_micros(limits.paused)).await;
        }
        turn.map(drop).map_err(|(scope, rate)| {
            let message = format!("the {} is limited to {rate} statements per second", scope.noun());
            Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message).about(Subject::Constraint, RATE_LIMIT)
        })
    }

    async fn recheck(&mut self, now: Micros) -> Result<()> {
        let Client { database, limits, runner, .. } = self;
        if let Some(token) = &limits.token {
            token.check(database, now).await?;
        }
        let key = limits.token.as_ref().and_then(|token| token.grant.api_key.as_ref());
        // A statement that needs the catalog reports what is wrong with it.
        if let Ok(Quotas { statements_per_second, rate_limit, .. }) =
            runner.run(database.engine.refresh_quotas(limits.role)).await
        {
            let rates = [
                key.and_then(|it| it.rate_limit.map(|rate| (Scope::ApiKey(it.sha256.as_str().into()), rate))),
                rate_limit.map(|rate| (Scope::Role(limits.role, rate), rate)),
                statements_per_second.map(|rate| (Scope::Database(database.name.as_str().into()), rate)),
            ];
            limits.rates = rates.into_iter().flatten().collect();
        }
        limits.checked_at = now;
        Ok(())
    }
}
