//! SERIALIZABLE READ ONLY DEFERRABLE: waits for a safe snapshot, which no running transaction can make part
//! of an anomaly, and then reads without SSI tracking.

use super::Txn;
use crate::commit::conflict::Safety;
use orrery_base::{Cx, Error, Result};
use std::task::Poll;

impl Txn {
    /// Waits until nothing that the transaction is going to read can keep others from having an order; its snapshot may be taken again
    /// for that. To be called before its first read. Errors: 57014. No effect on who is not SERIALIZABLE and read-only.
    pub async fn wait_until_safe(&self, cx: &Cx) -> Result<()> {
        if !self.is_serializable() || !self.options.read_only {
            return Ok(());
        }
        loop {
            let safety = std::future::poll_fn(|context| {
                cx.wake_on_cancel(context.waker());
                cx.check_cancel()?;
                match self.store.conflicts.safety(self.id, context.waker()) {
                    Safety::Open => Poll::Pending,
                    known => Poll::Ready(Ok::<_, Error>(known)),
                }
            });
            if safety.await? == Safety::Safe {
                return Ok(());
            }
            self.restart_snapshot()?;
        }
    }
}
