//! The journal's tasks. One opens it, one writes and syncs batches, and one checkpoints generations.

use super::Journal;
use super::format::{BatchId, encode_batch, file_of};
use super::recovery::wipe;
use super::state::parity;
use crate::host::{JOURNAL, TICKS_PER_SECOND};
use orrery_base::disk::{DiskError, DiskOp, DiskReply, FileId};
use orrery_base::{Cx, Result, probe};
use std::sync::Arc;

/// The pause before work that has failed is tried again.
const RETRY_TICKS: u64 = TICKS_PER_SECOND / 2;
/// The same for making the files, which replicas can do without.
const ALLOCATION_RETRY_TICKS: u64 = 10 * TICKS_PER_SECOND;

impl Journal {
    /// Opens the journal's volume if it exists, and else once a replica has something to write.
    pub(super) async fn open(self: Arc<Self>) {
        if !self.host.volumes().contains(&JOURNAL) {
            self.state.notify(|state| state.is_open = true);
            if !self.until_wanted().await {
                return;
            }
        }
        while let Err(error) = self.host.open(JOURNAL) {
            self.host.warn(&format!("the journal of the shards cannot be opened: {}", error.message()));
            if !self.pause(RETRY_TICKS).await {
                return;
            }
        }
        let journal = self.clone();
        self.spawn(JOURNAL, |cx| async move { journal.run(&cx).await });
    }

    async fn run(self: Arc<Self>, cx: &Cx) {
        while !self.is_open()
            && let Err(error) = self.replay(cx).await
        {
            self.host.warn(&format!("the journal of the shards cannot be replayed: {}", error.message()));
            if !self.pause(RETRY_TICKS).await {
                return;
            }
        }
        if !self.until_wanted().await {
            return;
        }
        while let Err(error) = self.allocate(cx).await {
            self.host
                .warn(&format!("the journal of the shards cannot be made, so each syncs by itself: {error}"));
            if !self.pause(ALLOCATION_RETRY_TICKS).await {
                return;
            }
        }
        self.state.with(|state| state.is_running = true);
        let journal = self.clone();
        self.spawn(JOURNAL, |cx| async move { journal.keep_checkpointing(&cx).await });
        self.keep_writing(cx).await;
    }

    /// Returns `false` if the journal is closed first.
    async fn until_wanted(&self) -> bool {
        self.state.until(|state| (state.is_wanted || state.is_closed).then_some(!state.is_closed)).await
    }

    /// Returns `false` if the journal is closed first.
    async fn pause(&self, ticks: u64) -> bool {
        let end = self.state.with(|state| state.ticks) + ticks;
        self.state.until(|state| (state.ticks >= end || state.is_closed).then_some(!state.is_closed)).await
    }

    /// Fills both files with zeros, so that a commit's sync changes no metadata of the file system.
    async fn allocate(&self, cx: &Cx) -> Result<(), DiskError> {
        let len = self.state.with(|state| state.file_bytes);
        for file in [FileId::Log(0), FileId::Log(1)] {
            cx.disk(DiskOp::Allocate { file, len, fill: true }).await?;
            cx.sync(file).await?;
        }
        Ok(())
    }

    /// Group commit: all writes that have gathered during one sync go into the next batch.
    async fn keep_writing(self: &Arc<Self>, cx: &Cx) {
        let mut batch_count = 0;
        loop {
            if !self.state.with(|state| state.has_due_batch()) {
                if self.state.with(|state| state.is_closed && (state.batches.is_empty() || !state.is_running))
                {
                    return;
                }
                self.has_batch.raised().await;
                continue;
            }
            cx.gather().await;
            batch_count += 1;
            match self.write_batch(cx, batch_count).await {
                Ok(()) => self.finish_batch(),
                Err(error) => {
                    probe!(cx.hooks(), "shards: the journal cannot be written");
                    self.host.warn(&format!("the journal of the shards cannot be written: {error}"));
                    for sync in self.state.notify(|state| state.record_write_failure()) {
                        self.perform_directly(sync.volume, sync.request);
                    }
                }
            }
        }
    }

    async fn write_batch(&self, cx: &Cx, number: u64) -> Result<(), DiskError> {
        let (file, offset, data) = self.state.with(|state| {
            let batch = state.batches.front_mut().expect("a batch is due");
            batch.is_taken = true;
            let data = encode_batch(BatchId { generation: batch.generation, number }, &batch.writes);
            let dirty_bytes = &mut state.dirty_bytes[parity(batch.generation)];
            let offset = std::mem::replace(dirty_bytes, *dirty_bytes + data.len() as u64);
            assert!(*dirty_bytes <= state.file_bytes, "a batch takes no more space than was reserved for it");
            (file_of(batch.generation), offset, data)
        });
        cx.write(file, offset, data).await?;
        cx.sync(file).await
    }

    fn finish_batch(&self) {
        let (answered, has_due_checkpoint) = self.state.with(|state| {
            let durable =
                state.batches.pop_front().expect("the batch stays while it is written").last_sequence;
            state.durable_sequence = durable;
            let answered =
                Vec::from_iter(state.waiting_syncs.extract_if(.., |sync| sync.sequence <= durable));
            (answered, state.has_due_checkpoint())
        });
        if has_due_checkpoint {
            self.state.notify(|_| {});
        }
        answered.into_iter().for_each(|sync| sync.request.complete(Ok(DiskReply::Done)));
    }

    async fn keep_checkpointing(self: &Arc<Self>, cx: &Cx) {
        loop {
            let is_due = self.state.until(|state| match state.has_due_checkpoint() {
                true => Some(true),
                false => (state.is_closed && state.is_empty()).then_some(false),
            });
            if !is_due.await {
                break;
            }
            if let Err(error) = self.checkpoint(cx).await {
                self.host.warn(&format!("the journal of the shards cannot be checkpointed: {error}"));
                self.state.notify(|state| {
                    state.failure_count += 1;
                    state.last_failure = Some(error);
                });
                // A node that closes leaves the rest to the replay.
                if !self.pause(RETRY_TICKS).await {
                    break;
                }
            }
        }
        self.state.notify(|state| state.is_running = false);
        self.has_batch.raise();
    }

    /// Upholds JOURNAL2.
    async fn checkpoint(self: &Arc<Self>, cx: &Cx) -> Result<(), DiskError> {
        self.settle_all().await?;
        let (generation, dirty_bytes) = self
            .state
            .with(|state| (state.oldest_generation, state.dirty_bytes[parity(state.oldest_generation)]));
        wipe(cx, file_of(generation), dirty_bytes).await?;
        probe!(cx.hooks(), "shards: the journal is checkpointed");
        self.state.notify(|state| state.record_wiped());
        // The next generation may have been sealed with writes that no sync waits for.
        self.wake_writer_if_needed();
        Ok(())
    }
}
