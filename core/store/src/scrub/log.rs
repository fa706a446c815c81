//! Scrubs the write-ahead log. A recycled segment keeps old batches beyond its new ones, so the log moves to a new file,
//! and all earlier files are wiped and removed when nothing needs them.

use super::Scrubber;
use crate::CheckpointReason;
use crate::commit::queue::{Item, NO_TXN};
use crate::commit::slot::CommitSlot;
use crate::full_disk::Growth;
use crate::log::format::{CommitHeader, EncodedFrame};
use crate::log::space::LogSpace;
use crate::pages::wipe_range;
use crate::recovery::remove_segments;
use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::task::lock;
use orrery_base::{Cx, Result};

impl Scrubber<'_> {
    /// Retires all segments, and writes a batch after them: a segment is freed only when the next one has begun.
    pub(super) async fn cut_log(self, cx: &Cx) -> Result<()> {
        if self.store.options.in_memory {
            return Ok(());
        }
        // After a clean close, the superblock must first declare a log.
        self.store.grow_log(cx, Growth::of(0)).await?;
        self.switch_to_new_segment(cx).await?;
        if let Some(replica) = self.store.replica.get() {
            replica.request_batch();
            return Ok(());
        }
        // Every reader skips a commit without a timestamp.
        let frame =
            EncodedFrame { is_commit: false, ..EncodedFrame::commit(&CommitHeader::of(NO_TXN), 0, |_| {}) };
        let (slot, growth) = (CommitSlot::new(), Growth::of(frame.log_bytes(self.store.cipher())));
        let item = Item { txn: NO_TXN, frame, commit: None, slot: slot.clone(), needs_sync: true };
        self.store.shared().queue_item(cx, item, growth, &self.store.local_log).await?;
        self.store.wait_for(cx, slot).await.map(drop)
    }

    async fn switch_to_new_segment(self, cx: &Cx) -> Result<()> {
        let _growing = self.store.growing.enter().await;
        self.store.refuse_if_closed()?;
        let Some(fresh) = self.with_log_space(LogSpace::unused_segment) else { return Ok(()) };
        let fresh = self.store.allocate_segment(cx, fresh, Growth::of(0)).await?;
        loop {
            let end = {
                let mut sequencer = lock(&self.store.sequencer);
                let (has_pending, is_writing) =
                    (!sequencer.pending.is_empty(), sequencer.in_flight.is_some());
                let log = sequencer.log.as_mut().expect("the log stays");
                // New commits now wait for `growing`, so the queue drains.
                log.space.admit(0);
                if !has_pending && !is_writing {
                    log.space.retire_all_before(fresh, log.end.batch_no);
                    return Ok(());
                }
                log.end.batch_no + u64::from(has_pending)
            };
            self.store.sync_log(cx, end).await?;
        }
    }

    /// Wipes and removes the retired segments that checkpoints can free. Says whether none is left.
    pub(super) async fn wipe_retired_log(self, cx: &Cx) -> Result<bool> {
        self.store.checkpoint_alone(cx, CheckpointReason::Requested).await?;
        self.store.write_both_generations(cx, false).await?;
        while let Some(segment) = self.with_log_space(|it| it.retired().last().copied()).flatten() {
            let file = FileId::Log(segment.file);
            if let DiskReply::Len(len) = cx.disk(DiskOp::Len { file }).await? {
                wipe_range(cx, file, 0..len).await?;
            }
            // A removed file may be back after a crash.
            cx.sync(file).await?;
            self.with_log_space(|it| it.retired().pop());
            remove_segments(cx, vec![segment.file]).await?;
        }
        Ok(self.with_log_space(|it| it.uses_retired()) != Some(true))
    }

    fn with_log_space<T>(self, then: impl FnOnce(&mut LogSpace) -> T) -> Option<T> {
        lock(&self.store.sequencer).log.as_mut().map(|log| then(&mut log.space))
    }
}
