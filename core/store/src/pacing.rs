//! Keeps the memtables within their memory. Writers that outrun a checkpoint are slowed, so that the memory which is left lasts about as
//! long as a checkpoint takes. Only when it is used up do they wait for the checkpoint's end.

use crate::observe::CheckpointReason;
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, injected_bug, probe};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::Poll;

/// In budgets of a memtable: from where on writers are slowed, and where they stop.
const SLOWED_FROM: u64 = 2;
const STOPPED_FROM: u64 = 3;
/// Timers are no finer, so shorter delays add up until they come to this.
const DELAY_MIN: Micros = 1000;
const DELAY_MAX: Micros = 100_000;

#[derive(Default)]
pub(crate) struct Pacing {
    /// How long recent checkpoints took.
    checkpoint_micros: AtomicU64,
    /// When the commits so far have had their delays.
    resume_at: AtomicU64,
}

impl Pacing {
    pub(crate) fn record_checkpoint(&self, micros: Micros) {
        // One short checkpoint among long ones must not let writers run free.
        self.checkpoint_micros.store(micros.max(self.checkpoint_micros.load(Relaxed) / 2), Relaxed);
    }

    /// When a commit of `bytes` may go on, with `free_bytes` left for all writers.
    fn schedule(&self, bytes: u64, free_bytes: u64, now: Micros) -> Micros {
        let delay = self.checkpoint_micros.load(Relaxed).saturating_mul(bytes) / free_bytes.max(1);
        let after = |earlier: Micros| earlier.max(now).saturating_add(delay).min(now + DELAY_MAX);
        let (Ok(earlier) | Err(earlier)) =
            self.resume_at.try_update(Relaxed, Relaxed, |earlier| Some(after(earlier)));
        after(earlier)
    }
}

impl Store {
    /// Before a commit of so many bytes, or 0 for one that must not be slowed. Errors: as [`Store::checkpoint`].
    pub(crate) async fn wait_for_memory(&self, cx: &Cx, bytes: u64) -> Result<()> {
        lock(&self.sequencer).check_poison()?;
        let used_bytes = || self.views.current().0.byte_count();
        if used_bytes() <= SLOWED_FROM * self.memtable_budget() || injected_bug!(self.hooks, WritersNeverWait)
        {
            return Ok(());
        }
        let limit = || STOPPED_FROM * self.memtable_budget();
        if bytes > 0 && self.checkpointing.is_taken() {
            Box::pin(self.flusher().flush_beside_checkpoint(cx)).await?;
        }
        if bytes > 0 && self.checkpointing.is_taken() && used_bytes() > SLOWED_FROM * self.memtable_budget() {
            let begun = cx.now();
            let resume_at = self.pacing.schedule(bytes, limit().saturating_sub(used_bytes()), begun);
            if resume_at >= begun + DELAY_MIN {
                probe!(self.hooks, "commit: is slowed while a checkpoint runs");
                self.pause(cx, begun..resume_at).await;
            }
        }
        while used_bytes() > limit() {
            probe!(self.hooks, "commit: waits for a checkpoint to free memory");
            // The checkpoint that runs now may free enough.
            let _guard = self.checkpointing.enter().await;
            self.refuse_if_closed()?;
            if used_bytes() > limit() && !Box::pin(self.flusher().flush_if_cheaper(cx)).await? {
                Box::pin(self.checkpoint_alone(cx, CheckpointReason::Backpressure)).await?;
            }
        }
        Ok(())
    }

    /// It ends early if the clock is set back.
    async fn pause(&self, cx: &Cx, period: std::ops::Range<Micros>) {
        std::future::poll_fn(|_| {
            if !period.contains(&cx.now()) {
                return Poll::Ready(());
            }
            cx.wake_no_later_than(period.end);
            Poll::Pending
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_outlasts_a_checkpoint_that_takes_twice_as_long_as_the_last() {
        let pacing = Pacing::default();
        pacing.record_checkpoint(500_000);
        let mut now = 0;
        let mut free_bytes = 8 << 20;
        while now < 1_000_000 {
            let resume_at = pacing.schedule(64 << 10, free_bytes, now);
            assert!(resume_at - now < 50_000, "a writer stalls at {now}");
            now = resume_at;
            free_bytes -= 64 << 10;
        }
        assert!((512 << 10..2 << 20).contains(&free_bytes), "{free_bytes} bytes are left");
    }
}
