//! Admission control: only `max_active` sessions are in a statement or a transaction at once, and the others wait in line.

use crate::clients::RESERVED_COUNT;
use crate::platform::Platform;
use orrery_base::{Error, Result, SqlState};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// See the module.
pub(crate) struct Admission {
    count_max: usize,
    permits: Arc<Semaphore>,
    /// A few more for superusers, who may have to end those that have the others.
    reserved: Arc<Semaphore>,
}

impl Admission {
    pub(crate) fn new(count_max: usize) -> Admission {
        Admission {
            count_max,
            permits: Semaphore::new(count_max).into(),
            reserved: Semaphore::new(RESERVED_COUNT).into(),
        }
    }

    /// Sessions that have a turn.
    pub(crate) fn active_count(&self) -> usize {
        self.count_max + RESERVED_COUNT - self.permits.available_permits() - self.reserved.available_permits()
    }

    pub(crate) fn try_enter(&self) -> Option<OwnedSemaphorePermit> {
        self.permits.clone().try_acquire_owned().ok()
    }

    /// First come, first served. Errors: 53400 after `limit`.
    pub(crate) async fn wait(
        &self,
        platform: &dyn Platform,
        limit: Duration,
        is_superuser: bool,
    ) -> Result<OwnedSemaphorePermit> {
        let permit = tokio::select! {
            biased;
            permit = self.permits.clone().acquire_owned() => permit.ok(),
            permit = self.reserved.clone().acquire_owned(), if is_superuser => permit.ok(),
            () = platform.sleep(limit) => None,
        };
        permit.ok_or_else(|| {
            let message = format!("the server is busy with {} transactions (max_active)", self.count_max);
            Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message)
        })
    }
}
