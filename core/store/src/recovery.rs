//! Crash recovery (I3): replays the WAL from the superblock's position, and then continues the log in a new
//! segment with a fresh salt. Recovery never appends to a segment that it found.
//!
//! A commit whose timestamp is not above the superblock's is already in the trees and is skipped. The
//! position can precede such commits because the chunks of a later commit begin there. Chunks without a
//! commit frame are ignored.
//!
//! The log of a cluster node is read to its end before any of it is applied ([`crate::replica`]).
//!
//! What a process reads may not be on the disk: after a failed fsync the kernel keeps the pages, marks them
//! clean and forgets the error. So everything that recovery reads and cannot prove durable is written again
//! before it is synced ([`Doubtful`]). The superblocks are written first, because a replayed commit may spill
//! to pages that they call free and that the superblocks on disk still use.

use crate::log::format::{ChunkHeader, CommitHeader, FrameKind, frames, round_up_to_sector};
use crate::log::read::{LogEnd, ReadBatch, Replay, read_log};
use crate::log::rebuild::{Chunks, Rebuilt};
use crate::options::StoreOptions;
use crate::pages::{PageStore, StoreState};
use crate::replica::RecoveredLog;
use crate::store::{Store, page_options};
use orrery_base::disk::{DiskOp, FileId};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, Timestamp, TxnId, injected_bug, probe};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Bytes of writes above which a replayed commit becomes a layer of its own.
pub(crate) const ADOPT_BYTES_MIN: usize = 4 << 20;

impl Store {
    pub(crate) async fn recover(
        cx: &Cx,
        options: StoreOptions,
        pages: Arc<PageStore>,
        state: StoreState,
    ) -> Result<Arc<Store>> {
        let recovered = Store::replay_log(cx, options.clone(), pages, &state).await;
        match recovered {
            Err(error)
                if injected_bug!(cx.hooks(), FallBackToOldSuperblock)
                    && error.code() == SqlState::DATA_CORRUPTED =>
            {
                let (pages, state) = PageStore::open_older(cx, page_options(&options)).await?;
                Store::replay_log(cx, options, pages, &state).await
            }
            recovered => recovered,
        }
    }

    async fn replay_log(
        cx: &Cx,
        mut options: StoreOptions,
        pages: Arc<PageStore>,
        state: &StoreState,
    ) -> Result<Arc<Store>> {
        check_time(state.commit_timestamp.max(state.clock_bound))?;
        let group = RecoveredLog::from_superblock(state, &mut options)?;
        let store = Store::assemble(cx, options, pages, state);
        store.measure_data();
        if store.options.in_memory {
            return match state.clean {
                true => Ok(store),
                false => {
                    Err(Error::corrupt("the file needs its log, which a database in memory does not have")
                        .with_hint("close the database that it comes from, or back it up"))
                }
            };
        }

        let keep_from = lock(&store.generations).older.min(store.local_log.needed_from());
        let doubtful = Doubtful::default();
        let mut replay =
            LogReplay { store: &store, cx, chunks: BTreeMap::new(), txn_id_max: TxnId(0), doubtful, group };
        let end =
            read_log(cx, state.log_position, store.log_owner(), state.clean, keep_from, &mut replay).await?;
        if !replay.chunks.is_empty() {
            probe!(store.hooks, "recovery: unsealed chunks are dead");
        }
        check_time(store.views.published())?;
        let LogReplay { txn_id_max, doubtful, group, .. } = replay;
        store.skip_txn_ids_through(txn_id_max)?;
        if end.batch_count > 0 {
            probe!(store.hooks, "recovery: log replayed");
        }
        // After a clean close nothing is left of the log, and the first commit writes a superblock of its own.
        if !store.options.read_only && (!state.clean || end.has_segments()) {
            store.make_durable(cx, &end, doubtful).await?;
        }
        store.continue_after(end);
        if let Some(found) = group {
            store.replicator().resume_group(cx, found).await?;
        }
        Ok(store)
    }

    /// What was found may have been read from the page cache of a process that died before its sync, or whose sync failed: it becomes
    /// durable before anyone sees it, and before anything of the log is used again.
    async fn make_durable(&self, cx: &Cx, end: &LogEnd, mut doubtful: Doubtful) -> Result<()> {
        assert!(!self.options.read_only, "a read-only recovery writes nothing");
        if !injected_bug!(self.hooks, RecoveryOnlySyncs) {
            doubtful.write_all(cx).await?;
        }
        self.settle_superblocks(cx).await?;
        if end.batch_count > 0 {
            for used in &end.used {
                cx.sync(FileId::Log(used.segment.file)).await?;
            }
        }
        Ok(())
    }

    async fn settle_superblocks(&self, cx: &Cx) -> Result<()> {
        match injected_bug!(self.hooks, RecoveryOnlySyncs) {
            true => Ok(()),
            false => self.pages.write_superblocks_again(cx).await,
        }
    }

    /// The log goes on in a segment of its own, after what was found.
    fn continue_after(&self, end: LogEnd) {
        let mut sequencer = lock(&self.sequencer);
        assert!(sequencer.items().next().is_none(), "nothing commits before recovery has ended");
        assert!(end.position.batch_no >= sequencer.installed.batch_no, "replay only moves forward");
        sequencer.installed = end.position;
        sequencer.last_timestamp = sequencer.last_timestamp.max(self.views.published());
        let log = sequencer.log.as_mut().expect("recovery is of a log");
        let (first, max) = (self.options.log_segment_first_bytes, self.options.log_segment_max_bytes);
        log.space = crate::log::space::LogSpace::new(end.salt_max, end.next_file, first, max.max(first));
        for used in end.used {
            log.space.add_used(used);
        }
        if let Some(next) = end.next {
            log.space.add_ready(next);
        }
        for idle in end.idle {
            log.space.add_idle(idle);
        }
        log.end = end.position;
        log.synced_through = end.position.batch_no.saturating_sub(1);
        // A clean superblock stays right as long as nothing was logged since; else it must not claim an empty log.
        log.is_superblock_clean &= end.batch_count == 0;
    }
}

/// Errors: XX001 for a commit after which no clock could go on.
fn check_time(last: Timestamp) -> Result<()> {
    match last > Timestamp::LATEST {
        true => Err(Error::corrupt(format!("the last commit has the timestamp {last}"))),
        false => Ok(()),
    }
}

impl Store {
    /// Makes new transactions take higher ids than one that the log has. Errors: XX001 if no superblock could store them.
    pub(crate) fn skip_txn_ids_through(&self, last: TxnId) -> Result<()> {
        if last.0 >= crate::pages::COUNTER_MAX {
            return Err(Error::corrupt(format!("the log has the transaction number {}", last.0)));
        }
        self.next_txn_id.fetch_max(last.0 + 1, Ordering::Relaxed);
        Ok(())
    }
}

/// Batches that were read, and of which no later one says that they were durable.
#[derive(Default)]
struct Doubtful {
    batches: VecDeque<ReadBatch>,
    byte_count: usize,
}

/// Bytes of doubtful batches in memory. Those beyond are written at once: to write again what is durable does no harm.
const DOUBTFUL_BYTES_MAX: usize = 8 << 20;

impl Doubtful {
    async fn add(&mut self, cx: &Cx, batch: ReadBatch) -> Result<()> {
        assert!(
            self.batches.back().is_none_or(|it| it.header.batch_no < batch.header.batch_no),
            "batches are replayed in order (I3)"
        );
        while self.batches.front().is_some_and(|it| it.header.batch_no <= batch.header.synced_through) {
            self.take_first();
        }
        self.byte_count += batch.bytes.len();
        self.batches.push_back(batch);
        while self.byte_count > DOUBTFUL_BYTES_MAX {
            self.write_first(cx).await?;
        }
        Ok(())
    }

    async fn write_all(&mut self, cx: &Cx) -> Result<()> {
        while !self.batches.is_empty() {
            self.write_first(cx).await?;
        }
        assert_eq!(self.byte_count, 0, "every doubtful batch was written again");
        Ok(())
    }

    async fn write_first(&mut self, cx: &Cx) -> Result<()> {
        let Some(ReadBatch { file, header, bytes, encrypted }) = self.take_first() else { return Ok(()) };
        let mut bytes = encrypted.unwrap_or(bytes);
        bytes.resize(round_up_to_sector(bytes.len() as u64) as usize);
        Ok(cx.write(FileId::Log(file), header.offset, bytes).await?)
    }

    fn take_first(&mut self) -> Option<ReadBatch> {
        let first = self.batches.pop_front()?;
        self.byte_count -= first.bytes.len();
        Some(first)
    }
}

struct LogReplay<'a> {
    store: &'a Arc<Store>,
    cx: &'a Cx,
    chunks: BTreeMap<TxnId, Chunks>,
    txn_id_max: TxnId,
    doubtful: Doubtful,
    /// Of a cluster's node. Its frames are no commits yet: they are only recorded.
    group: Option<RecoveredLog>,
}

impl Replay for LogReplay<'_> {
    fn batch(&mut self, batch: ReadBatch) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let is_plain = self.group.is_none();
            let at = |error: Error| error.with_detail(format!("in log batch {}", batch.header.batch_no));
            self.group.as_mut().map_or(Ok(()), |group| group.add(&batch)).map_err(at)?;
            for frame in frames(&batch.bytes).filter(|_| is_plain) {
                let frame = frame.map_err(at)?;
                match frame.kind {
                    FrameKind::Chunk => self.chunk(frame.payload).await.map_err(at)?,
                    FrameKind::Commit => self.commit(frame.payload).map_err(at)?,
                    other => return Err(at(Error::unsupported(format!("a log frame of kind {other:?}")))),
                }
            }
            if !self.store.options.read_only && self.store.flusher().is_replay_over_budget() {
                // The run goes to pages that nothing on the disk uses.
                self.store.settle_superblocks(self.cx).await?;
                self.store.flusher().flush_replayed(self.cx).await?;
            }
            match self.store.options.read_only {
                true => Ok(()),
                false => self.doubtful.add(self.cx, batch).await,
            }
        })
    }
}

impl LogReplay<'_> {
    async fn chunk(&mut self, payload: &[u8]) -> Result<()> {
        let (header, part) = ChunkHeader::decode(payload)?;
        let chunks = self.chunks.entry(header.txn).or_default();
        chunks.add(header.chunk_no, part)?;
        if chunks.rebuilt.is_large(self.store) {
            // The piece goes to pages that nothing on the disk uses.
            self.store.settle_superblocks(self.cx).await?;
            chunks.rebuilt.spill(self.store, self.cx).await?;
        }
        Ok(())
    }

    fn commit(&mut self, payload: &[u8]) -> Result<()> {
        let (header, inline) = CommitHeader::decode(payload)?;
        self.txn_id_max = self.txn_id_max.max(header.txn);
        let chunks = self.chunks.remove(&header.txn);
        if header.timestamp <= self.store.views.published() {
            return Ok(());
        }
        let commit = Rebuilt::of_commit(&header, inline, chunks)?.into_commit(header.timestamp);
        assert!(
            self.group.is_none(),
            "a node installs entries only once they are known to be committed (REPL1)"
        );
        let _installing = lock(&self.store.install);
        self.store.install_and_publish([&commit]);
        Ok(())
    }
}

/// Removes log files: those that are not needed any more, best effort after the point where it matters.
pub(crate) async fn remove_segments(cx: &Cx, files: Vec<u64>) -> Result<()> {
    for file in files {
        cx.disk(DiskOp::Remove { file: FileId::Log(file) }).await?;
    }
    Ok(())
}
