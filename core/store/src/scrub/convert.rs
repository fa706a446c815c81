//! Converts leaves that no write touches to their table's layout ([`crate::pages::Layout`]), in steps that follow a checkpoint.

use super::Scrubber;
use crate::Store;
use orrery_base::{Cx, Result, SqlState, probe};

/// Steps after a checkpoint that nobody asked for. The next one waits for them.
const STEP_COUNT: usize = 4;

impl Store {
    /// See [`crate::StoreOptions::layout`].
    pub fn default_layout(&self) -> crate::pages::Layout {
        self.options.layout
    }
}

impl Scrubber<'_> {
    /// To be called after a read by key has missed the pool.
    pub(crate) fn consider_conversion(self) {
        if self.store.pages.is_conversion_due() && !self.store.checkpointing.is_taken() {
            self.store.wake_housekeeping();
        }
    }

    /// The caller holds `checkpointing`. A full disk or damage ends a conversion, and is no error. Errors: as [`Store::checkpoint`].
    pub(crate) async fn convert_leaves(self, cx: &Cx, is_requested: bool) -> Result<()> {
        let mut next = self.store.pages.next_conversion(cx);
        for _ in 0..if is_requested { usize::MAX } else { STEP_COUNT } {
            let Some((stale, cursor)) = next else { break };
            probe!(self.store.hooks, "checkpoint: leaves are converted");
            let step = async {
                let (rewrite, rest) = self.store.pages.find_stale(cx, &stale, &cursor).await?;
                self.store.rewrite(cx, rewrite).await.map(|()| rest)
            };
            next = match step.await {
                Ok(rest) => rest.map(|cursor| (stale, cursor)),
                Err(error)
                    if matches!(error.code(), SqlState::DISK_FULL | SqlState::DATA_CORRUPTED)
                        && !self.store.is_poisoned() =>
                {
                    None
                }
                Err(error) => return Err(error),
            };
            self.store.measure_data();
        }
        next.into_iter().for_each(|it| self.store.pages.postpone_conversion(it));
        Ok(())
    }
}
