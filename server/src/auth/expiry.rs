//! Ends the sessions of a token that has expired or was revoked, also those that run no statement: subscribers, listeners and blocked
//! commands. A running statement and an open transaction get a grace period in which to end.

use super::{Grant, api_keys, expired, no_valid_token};
use crate::database::Database;
use crate::platform::Platform;
use orrery_base::time::Micros;
use orrery_base::{Result, SqlState};
use orrery_engine::Mailbox;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After so many failed checks the session is terminated, so that it cannot keep its locks.
const GRACE_CHECK_COUNT: u32 = 60;

/// The token of one session.
pub(crate) struct SessionToken {
    pub(crate) grant: Grant,
    /// The role whose VALID UNTIL applies. The server's owner has none, so that it cannot lock itself out.
    role: Option<String>,
    mailbox: Arc<Mailbox>,
    /// Dropping it ends the periodic checks.
    _stop: oneshot::Sender<()>,
}

impl SessionToken {
    /// Checks the token periodically for as long as the result lives.
    pub(crate) fn watch(
        platform: &Arc<dyn Platform>,
        database: &Arc<Database>,
        grant: Grant,
        role: Option<String>,
        mailbox: Arc<Mailbox>,
    ) -> Arc<SessionToken> {
        let (stop, mut stopped) = oneshot::channel();
        let token = Arc::new(SessionToken { grant, role, mailbox, _stop: stop });
        let watched = Arc::downgrade(&token);
        let database = Arc::downgrade(database);
        let clock = platform.clone();
        platform.spawn(Box::pin(async move {
            let mut refusal_count = 0;
            while clock.within(CHECK_INTERVAL, &mut stopped).await.is_none() {
                let Some((token, database)) = watched.upgrade().zip(database.upgrade()) else { return };
                if let Err(error) = token.check(&database, clock.now()).await {
                    tracing::debug!(code = %error.code(), reason = error.message(), "a session's token failed its check");
                    refusal_count += u32::from(error.code() == SqlState::INVALID_PASSWORD);
                }
                if refusal_count > GRACE_CHECK_COUNT {
                    return token.mailbox.terminate();
                }
            }
        }));
        token
    }

    /// Errors: 28P01, and the session is told to end; those of reading the database.
    pub(crate) async fn check(&self, database: &Database, now: Micros) -> Result<()> {
        self.verify(database, now).await.inspect_err(|error| {
            if error.code() == SqlState::INVALID_PASSWORD {
                self.mailbox.drain_because(error.clone());
            }
        })
    }

    async fn verify(&self, database: &Database, now: Micros) -> Result<()> {
        if self.grant.expires.is_some_and(|expires| expires <= now) {
            return Err(expired());
        }
        if let Some(key) = &self.grant.api_key {
            api_keys::look_up(database, &key.name, &key.sha256).await?;
        }
        let Some(role) = &self.role else { return Ok(()) };
        match database.runner().run(database.engine.credentials(role)).await? {
            Some(credentials) if !credentials.has_expired => Ok(()),
            _ => Err(no_valid_token().with_detail("Its role is gone, or past its VALID UNTIL.")),
        }
    }
}
