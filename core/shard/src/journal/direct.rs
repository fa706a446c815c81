//! The journal's work in the files of replicas: requests that it does not answer itself, and the writes that it
//! has kept. Each piece of work is a task on the replica's volume.

use super::Journal;
use crate::host::Volume;
use crate::wait::Monitor;
use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult, FileId};
use orrery_base::task::IoRequest;
use orrery_base::task::join_all;
use orrery_base::{AlignedBuf, Cx, injected_bug, probe};
use std::sync::Arc;

/// Kept writes that follow each other are joined up to this size.
const JOINED_BYTES_MAX: usize = 1 << 20;

/// The right to work in a volume, which keeps the volume from being removed.
struct VolumeWork {
    journal: Arc<Journal>,
    volume: Volume,
}

impl Drop for VolumeWork {
    fn drop(&mut self) {
        self.journal.state.notify(|state| *state.task_count(self.volume) -= 1);
    }
}

/// Hands the outcome of a task to whoever has started it, also if the host drops the task.
struct Outcome(Arc<Monitor<Option<Result<(), DiskError>>>>);

impl Outcome {
    fn set(&self, result: Result<(), DiskError>) {
        let Outcome(slot) = self;
        slot.notify(|slot| _ = slot.get_or_insert(result));
    }
}

impl Drop for Outcome {
    fn drop(&mut self) {
        self.set(Err(DiskError::new(DiskErrorKind::Abandoned, "the files of a replica are not open")));
    }
}

impl Journal {
    pub(super) fn perform_directly(self: &Arc<Self>, volume: Volume, request: IoRequest) {
        self.state.with(|state| *state.task_count(volume) += 1);
        let work = VolumeWork { journal: self.clone(), volume };
        let (op, completion) = request.split();
        self.spawn(volume, |cx| async move { completion.complete(work.perform(&cx, op).await) });
    }

    /// Waits until no request of the volume is under way, so that its store can be opened again.
    pub async fn until_idle(&self, volume: Volume) {
        self.state.until(|state| (*state.task_count(volume) == 0).then_some(())).await;
    }

    /// Makes all kept writes durable in their files. Errors: the first of a disk.
    pub(super) async fn settle_all(self: &Arc<Self>) -> Result<(), DiskError> {
        let volumes = self.state.with(|state| {
            let volumes = state.unsettled_volumes();
            volumes.iter().for_each(|volume| *state.task_count(*volume) += 1);
            volumes
        });
        let mut outcomes = Vec::new();
        for volume in volumes {
            let work = VolumeWork { journal: self.clone(), volume };
            let slot = Arc::new(Monitor::new(None));
            let outcome = Outcome(slot.clone());
            self.spawn(volume, |cx| async move { outcome.set(work.settle(&cx).await) });
            outcomes.push(async move { slot.until(|slot| slot.clone()).await });
        }
        join_all(outcomes).await.into_iter().collect()
    }

    /// Waits for a checkpoint of all that the journal has now. Errors: why a checkpoint has failed.
    async fn checkpointed(&self) -> Result<(), DiskError> {
        let (wanted, failure_count) =
            self.state.notify(|state| (state.want_checkpoint(), state.failure_count));
        self.wake_writer_if_needed();
        self.state
            .until(|state| match state.oldest_generation >= wanted {
                true => Some(Ok(())),
                false if state.failure_count == failure_count && state.is_running => None,
                false => state.last_failure.clone().map(Err),
            })
            .await
    }
}

impl VolumeWork {
    async fn perform(&self, cx: &Cx, op: DiskOp) -> DiskResult {
        let Some(FileId::Log(file)) = op.file() else {
            // This is a listing, which must show the lengths that the store has written, or JOURNAL4.
            self.settle(cx).await?;
            return cx.disk(op).await;
        };
        let state = &self.journal.state;
        let changed_bytes = match &op {
            DiskOp::Write { offset, data, .. } => Some(*offset..offset + data.len() as u64),
            DiskOp::Truncate { len, .. } => Some(*len..u64::MAX),
            DiskOp::Remove { .. } => Some(0..u64::MAX),
            _ => None,
        };
        // The checkpoint needs the file's turn, so it comes first (JOURNAL3).
        if changed_bytes
            .is_some_and(|bytes| state.with(|state| state.has_write_in(self.volume, file, &bytes)))
        {
            probe!(cx.hooks(), "shards: a change of a log file waits for the journal's checkpoint");
            self.journal.checkpointed().await?;
        }
        let turn = state.with(|state| state.file(self.volume, file).turn.clone());
        let _turn = turn.enter().await;
        if let DiskOp::Sync { .. } = op {
            let synced = self.sync(cx, file).await;
            let earlier = state.with(|state| state.file(self.volume, file).unreported_failure.take());
            return earlier.map_or(synced, Err).map(|()| DiskReply::Done);
        }
        self.write_kept(cx, file).await?;
        let is_read = matches!(op, DiskOp::Read { .. } | DiskOp::Len { .. });
        let is_removal = matches!(op, DiskOp::Remove { .. });
        let outcome = cx.disk(op).await;
        state.with(|state| match is_removal && outcome.is_ok() {
            true => state.remove_file(self.volume, file),
            false => state.file(self.volume, file).needs_sync |= !is_read,
        });
        outcome
    }

    /// Makes the volume's kept writes durable in their files.
    async fn settle(&self, cx: &Cx) -> Result<(), DiskError> {
        let state = &self.journal.state;
        for file in state.with(|state| state.unsettled_files(self.volume)) {
            let turn = state.with(|state| state.file(self.volume, file).turn.clone());
            let _turn = turn.enter().await;
            // Another task may have settled the file while this one waited, and the store may have removed it.
            if state.with(|state| state.unsettled_files(self.volume).contains(&file)) {
                self.sync(cx, file).await?;
            }
        }
        Ok(())
    }

    /// Writes the kept writes and syncs the file. The caller has the file's turn.
    async fn sync(&self, cx: &Cx, number: u64) -> Result<(), DiskError> {
        self.write_kept(cx, number).await?;
        let synced = match injected_bug!(cx.hooks(), ShardJournalWipesUnsynced) {
            true => Ok(()),
            false => cx.sync(FileId::Log(number)).await,
        };
        self.journal.state.with(|state| {
            let file = state.file(self.volume, number);
            match &synced {
                Ok(()) => {
                    while file.kept.pop_front_if(|kept| kept.sequence <= file.written_sequence).is_some() {}
                    file.needs_sync = false;
                }
                // The system may have dropped the pages. Kept writes are written again, and others are lost.
                Err(error) => {
                    file.written_sequence = 0;
                    if file.needs_sync {
                        file.unreported_failure = Some(error.clone());
                    }
                }
            }
        });
        synced
    }

    /// Writes the writes that are kept now to the file, without a sync. The caller has the file's turn.
    async fn write_kept(&self, cx: &Cx, number: u64) -> Result<(), DiskError> {
        let state = &self.journal.state;
        let (writes, last_sequence) = state.with(|state| {
            let file = state.file(self.volume, number);
            let unwritten = file.kept.iter().filter(|kept| kept.sequence > file.written_sequence);
            let last_sequence = file.kept.back().map_or(0, |kept| kept.sequence);
            (Vec::from_iter(unwritten.map(|kept| kept.write.clone())), last_sequence)
        });
        let mut writes = writes.into_iter().peekable();
        while let Some(first) = writes.next() {
            let mut data = AlignedBuf::default();
            first.expand_into(&mut data);
            while data.len() < JOINED_BYTES_MAX
                && let Some(next) = writes.next_if(|next| next.offset == first.offset + data.len() as u64)
            {
                next.expand_into(&mut data);
            }
            cx.write(FileId::Log(number), first.offset, data).await?;
        }
        state.with(|state| state.file(self.volume, number).written_sequence = last_sequence);
        Ok(())
    }
}
