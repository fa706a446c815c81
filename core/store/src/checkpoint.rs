//! Checkpoints, the clean shutdown, and the background task that runs them.
//!
//! A checkpoint freezes the active memtable, merges all frozen layers into the copy-on-write trees, publishes
//! a view without those layers, and recycles the WAL before the position of the *older* superblock. Readers
//! keep their view, and writers continue in the new memtable. A checkpoint that fails leaves the layers in
//! place (I6).

use crate::commit::queue::LogState;
use crate::full_disk::Growth;
use crate::mem::merge::{AdoptedRun, MergedRun};
use crate::mem::view::{Layer, View};
use crate::observe::{CheckpointReason, CheckpointRecord};
use crate::options::Durability;
use crate::pages::{CheckpointExtras, CheckpointReport, LogPosition, RunCursor, StoreState};
use crate::recovery::remove_segments;
use crate::replica::Replica;
use crate::store::Store;
use orrery_base::Timestamp;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, TreeId, buggify, injected_bug, probe};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Poll, Waker};

/// Of a database in memory a close folds no more: nobody may want its file.
const FOLD_BYTES_MAX: u64 = 32 << 20;
/// How long after something failed it is tried again.
pub(crate) const RETRY_MICROS: u64 = 1_000_000;

/// When something may be tried again. The clock may have been set back since it failed: the wait is no longer for that.
pub(crate) fn not_before(retry_at: &AtomicU64, now: Micros) -> Micros {
    let latest = now + RETRY_MICROS;
    retry_at.fetch_min(latest, Ordering::Relaxed).min(latest)
}

enum BackgroundTask {
    Checkpoint(CheckpointReason),
    Sync(u64),
    Grow,
    Scrub,
    Stop,
}

impl Store {
    /// Merges everything committed so far into the trees. One at a time; another waits its turn. Errors: 53100 (dropped
    /// whole, the memtable stays), 58030 when the store is or becomes poisoned, disk errors. Suspends on the disk.
    pub fn checkpoint<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<CheckpointReport>> {
        self.checkpoint_for(cx, CheckpointReason::Requested)
    }

    pub(crate) fn checkpoint_for<'a>(
        &'a self,
        cx: &'a Cx,
        reason: CheckpointReason,
    ) -> BoxFuture<'a, Result<CheckpointReport>> {
        Box::pin(async move {
            let _guard = self.checkpointing.enter().await;
            // The log that its superblock would name is going away.
            self.refuse_if_closed()?;
            let report = self.checkpoint_alone(cx, reason).await?;
            Box::pin(self.scrubber().convert_leaves(cx, reason == CheckpointReason::Requested)).await?;
            Ok(report)
        })
    }

    async fn checkpoint_or_flush(&self, cx: &Cx, reason: CheckpointReason) -> Result<()> {
        if matches!(reason, CheckpointReason::Memtable | CheckpointReason::Layer | CheckpointReason::Early) {
            let _guard = self.checkpointing.enter().await;
            self.refuse_if_closed()?;
            if Box::pin(self.flusher().flush_if_cheaper(cx)).await? {
                return Ok(());
            }
        }
        self.checkpoint_for(cx, reason).await.map(drop)
    }

    /// Runs a checkpoint. The caller holds `checkpointing`.
    pub(crate) async fn checkpoint_alone(
        &self,
        cx: &Cx,
        reason: CheckpointReason,
    ) -> Result<CheckpointReport> {
        assert!(self.checkpointing.is_taken(), "one checkpoint runs at a time");
        lock(&self.sequencer).check_poison()?;
        self.refuse_if_read_only()?;
        let begun = cx.now();
        let (layers, state) = self.freeze_for_checkpoint();
        self.gauges.memtables.saw(self.views.current().0.byte_count());
        let log_batch = state.log_position.batch_no;
        // The last one of all says itself that no log is needed, if it is whole.
        let last = if reason == CheckpointReason::Close { self.clean_state() } else { None };
        let last = last.filter(|last| last.commit_timestamp == state.commit_timestamp);
        // Parts name the log, which is gone once the file is clean.
        let is_sealed = last.is_some()
            && self.is_clean_throughout()
            && self.pages.newest_state().commit_timestamp == state.commit_timestamp;
        // A poisoned page store answers for itself.
        let may_split = || {
            !is_sealed && !self.is_poisoned() && !self.replica.get().is_some_and(Replica::has_unlogged_layers)
        };
        // Parts keep no history, which would take the very space that deletes are to free.
        let is_for_delete = reason == CheckpointReason::DiskForDelete;
        let is_split = may_split()
            && (is_for_delete || buggify!(self.hooks, "checkpoint: in parts though there is room"));
        let mut result = match is_split {
            true => Err(Error::new(SqlState::DISK_FULL, "not tried")),
            false => self.merge_with_metadata(cx, &layers, last.unwrap_or_else(|| state.clone())).await,
        };
        let is_disk_full = result.as_ref().is_err_and(|error| error.code() == SqlState::DISK_FULL);
        self.pages.set_disk_full(is_disk_full);
        if is_disk_full && may_split() {
            result = Box::pin(self.merge_in_parts(cx, &layers, &state)).await;
        }
        let outcome = result.as_ref().copied().map_err(Error::clone);
        self.checkpoint_log.push(CheckpointRecord { reason, begun, ended: cx.now(), log_batch, outcome });
        match result {
            Ok(report) => {
                self.counters.checkpoints.add(1);
                self.flushing.record_checkpoint(reason, &layers, &report);
                self.pacing.record_checkpoint(cx.now().saturating_sub(begun));
                self.starved_not_before.store(0, Ordering::Relaxed);
                if buggify!(self.hooks, "checkpoint: the pool is emptied") {
                    self.pages.empty_pool();
                }
                let removed =
                    self.after_superblock(&state, is_for_delete || reason == CheckpointReason::Disk);
                // A file that could not be cut is only longer than it need be.
                self.jobs.record("file shrinking", self.shrink(cx).await, cx.now());
                self.measure_data();
                remove_segments(cx, removed).await?;
                Ok(report)
            }
            Err(error) => {
                self.poison_if_pages_are(&error);
                if error.code() == SqlState::DISK_FULL {
                    probe!(self.hooks, "checkpoint: dropped on a full disk");
                }
                Err(error)
            }
        }
    }

    /// A checkpoint after which neither generation needs anything of the log so far. Errors: as [`Store::checkpoint`].
    pub(crate) async fn checkpoint_both(&self, cx: &Cx, reason: CheckpointReason) -> Result<()> {
        let _guard = self.checkpointing.enter().await;
        self.checkpoint_alone(cx, reason).await?;
        self.write_both_generations(cx, false).await
    }

    /// One round of VACUUM FULL: cuts the unused end off the data file, and moves the last pages into its holes, for the next round to cut.
    /// Returns the file's length in units. Errors: as [`Store::checkpoint`].
    pub async fn vacuum(&self, cx: &Cx) -> Result<u64> {
        let _guard = self.checkpointing.enter().await;
        self.refuse_if_closed()?;
        self.pages.forget_demand();
        self.checkpoint_alone(cx, CheckpointReason::Requested).await?;
        self.write_both_generations(cx, false).await?;
        // The next commit reserves again what it needs.
        lock(&self.sequencer).log.iter_mut().for_each(|log| log.space.admit(0));
        self.pages.forget_demand();
        self.shrink(cx).await?;
        Ok(self.pages.file_unit_count())
    }

    /// Freezes the active memtable; says what the superblock will say.
    pub(crate) fn freeze_for_checkpoint(&self) -> (Vec<Arc<Layer>>, StoreState) {
        let _installing = lock(&self.install);
        let layers = self.freeze();
        self.flushing.claim(&layers);
        self.merge_debt.clear();
        let published = self.views.published();
        let sequencer = lock(&self.sequencer);
        let installed = sequencer.installed;
        let (log_position, group) = match self.replica.get().map(|it| it.checkpoint_state(self)) {
            Some((position, group)) => (position, Some(group)),
            None => (sequencer.replay_position(), None),
        };
        assert!(
            log_position.batch_no <= installed.batch_no,
            "recovery replays every batch that the trees lack"
        );
        assert!(published <= sequencer.last_timestamp, "nothing is published that was not sequenced");
        assert!(
            sequencer.unsealed.is_empty() || group.is_none(),
            "a node's chunks are tracked by its replica"
        );
        let state = StoreState {
            log_position,
            commit_timestamp: published,
            clock_bound: sequencer.last_timestamp,
            next_txn_id: self.next_txn_id.load(Ordering::Relaxed),
            oldest_unsealed_txn: 0,
            clean: sequencer.log.as_ref().is_none_or(|log| log.is_superblock_clean),
            group,
        };
        (layers, state)
    }

    /// The checkpoint metadata must not fail a checkpoint: if there is no space for it, or its old pages are damaged, the checkpoint goes without.
    async fn merge_with_metadata(
        &self,
        cx: &Cx,
        layers: &[Arc<Layer>],
        state: StoreState,
    ) -> Result<CheckpointReport> {
        if let Some(checkpoint_metadata) = self.checkpoint_metadata.get()
            && let Some(bytes) = checkpoint_metadata.changed_bytes()
        {
            let result = self
                .merge_layers(cx, layers, Some((checkpoint_metadata.tree(), &bytes)), state.clone())
                .await;
            match result.as_ref().map_err(Error::code) {
                Ok(_) => {
                    checkpoint_metadata.written();
                    return result;
                }
                Err(SqlState::DISK_FULL | SqlState::DATA_CORRUPTED) if !self.is_poisoned() => {
                    probe!(self.hooks, "checkpoint: tried again without its metadata");
                }
                Err(_) => return result,
            }
        }
        self.merge_layers(cx, layers, None, state).await
    }

    async fn merge_layers(
        &self,
        cx: &Cx,
        layers: &[Arc<Layer>],
        checkpoint_metadata: Option<(TreeId, &[u8])>,
        state: StoreState,
    ) -> Result<CheckpointReport> {
        debug_assert!(
            !layers.iter().any(|it| Arc::ptr_eq(it, &self.views.current().0.layers[0])),
            "only frozen layers are merged"
        );
        let mut plan = self.history_plan(cx.now(), state.commit_timestamp);
        let mut run: Box<dyn RunCursor> = match layers {
            [layer]
                if let Layer::Run { writes, timestamp } = &**layer
                    && writes.deleted_ranges().is_empty() =>
            {
                plan.dropped_at =
                    BTreeMap::from_iter(writes.dropped().iter().map(|tree| (*tree, *timestamp)));
                Box::new(AdoptedRun::new(writes.clone(), *timestamp))
            }
            layers => {
                let run = MergedRun::new(layers.to_vec());
                plan.dropped_at = run.dropped_trees().clone();
                Box::new(run)
            }
        };
        plan.unkept_trees.extend(crate::CHANGE_TREES);
        for tree in run.trees_with_ranges() {
            // A kept row needs its long values, whose tree comes after the table's.
            let has_kept_owner = tree.owner().is_some_and(|table| !plan.unkept_trees.contains(&table));
            if !has_kept_owner && Box::pin(self.scrubber().needs_no_history(cx, tree)).await? {
                plan.unkept_trees.push(tree);
            }
        }
        let dropped: Vec<TreeId> = plan.dropped_at.keys().copied().collect();
        let batch_no = self.log_end_to_sync(&state);
        let skip_sync = injected_bug!(self.hooks, CheckpointWithoutLogSync);
        let before_superblock: BoxFuture<'_, Result<()>> =
            Box::pin(async move { if skip_sync { Ok(()) } else { self.sync_log(cx, batch_no).await } });
        let extras =
            CheckpointExtras { dropped_trees: &dropped, history: &plan, checkpoint_metadata, damage: None };
        let report = self.pages.checkpoint(cx, &mut *run, extras, state, before_superblock).await?;
        self.show_merged(layers);
        Ok(report)
    }

    /// The batch before which the log must be durable when a superblock with this state is written. The chunks of an open commit hold the
    /// replay position back, and the trees have commits from after it. If a crash took those from the log, the archive would never get them.
    fn log_end_to_sync(&self, state: &StoreState) -> u64 {
        match self.replica.get() {
            Some(_) => state.log_position.batch_no,
            None => lock(&self.sequencer).installed.batch_no,
        }
    }

    /// A view of the trees as they are now, without the layers that they hold.
    pub(crate) fn show_merged(&self, layers: &[Arc<Layer>]) {
        let _installing = lock(&self.install);
        let tree = self.pages.current();
        self.views.replace(|view| {
            assert!(tree.sequence() >= view.tree.sequence(), "a view never goes back to older trees");
            let is_merged = |layer: &Arc<Layer>| layers.iter().any(|it| Arc::ptr_eq(it, layer));
            View { layers: view.layers.iter().filter(|it| !is_merged(it)).cloned().collect(), tree }
        });
    }

    /// A superblock was written: the log before the older generation's position is free.
    pub(crate) fn after_superblock(&self, state: &StoreState, is_disk_full: bool) -> Vec<u64> {
        let free_before = {
            let mut generations = lock(&self.generations);
            generations.push(state.log_position.batch_no);
            if injected_bug!(self.hooks, RecycleLogEarly) { generations.newer } else { generations.older }
        };
        let mut sequencer = lock(&self.sequencer);
        let Some(log) = &mut sequencer.log else { return Vec::new() };
        assert!(free_before <= log.end.batch_no, "no superblock points past the end of the log");
        let free_before = self.commit_log().recyclable_before(self, log, free_before, is_disk_full);
        let mut removed = log.space.free_before(free_before, log.synced_through);
        if is_disk_full {
            removed.extend(log.space.trim_idle(0));
        }
        removed
    }

    pub(crate) fn poison_if_pages_are(&self, error: &Error) {
        if self.pages.is_poisoned() {
            self.poison(&format!("the data file could not be synced: {error}"));
        }
    }

    /// The superblock must not claim an empty log once there is one. Before the first commit after a clean close.
    pub(crate) async fn declare_log(&self, cx: &Cx) -> Result<()> {
        let state = {
            let mut sequencer = lock(&self.sequencer);
            let clock_bound = sequencer.last_timestamp;
            let Some(log) = sequencer.log.as_mut().filter(|log| log.is_superblock_clean) else {
                return Ok(());
            };
            let (segment, salt) = log.space.next_segment().expect("a segment was made ready");
            let log_position = LogPosition { segment, salt, offset: 0, ..log.end };
            StoreState {
                log_position,
                commit_timestamp: self.pages.current().state().commit_timestamp,
                clock_bound,
                next_txn_id: self.next_txn_id.load(Ordering::Relaxed),
                oldest_unsealed_txn: 0,
                clean: false,
                group: None,
            }
        };
        let _guard = self.checkpointing.enter().await;
        // Set first: if the write fails or this task is dropped, a copy that needs the log may be on disk.
        lock(&self.sequencer).log.iter_mut().for_each(|log| log.is_superblock_in_doubt = true);
        self.pages.seal(cx, state.clone()).await.inspect_err(|error| self.poison_if_pages_are(error))?;
        lock(&self.generations).push(state.log_position.batch_no);
        let mut sequencer = lock(&self.sequencer);
        sequencer.installed = state.log_position;
        let log = sequencer.log.as_mut().expect("the log stays");
        assert!(log.unsynced.is_empty(), "nothing is logged before the superblock declares a log");
        assert_eq!(log.end.batch_no, state.log_position.batch_no, "the superblock points to the first batch");
        log.end = state.log_position;
        log.is_superblock_clean = false;
        Ok(())
    }

    /// Closes: nothing is accepted any more; what is in flight completes; the memtable is folded into the trees and the log goes, so that a
    /// plain database is one file, about as long as what is in it; on a full disk, or for an archive that lags, the log stays. (Folding costs what the next opening would
    /// take to replay the log.) Of a database in memory what is not small is forgotten: who wants its file asks for a checkpoint
    /// before. Errors: as [`Store::checkpoint`]; the database is then as after a crash, with nothing lost.
    pub fn close<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.is_closed.store(true, Ordering::Release);
            self.tree_watches.close();
            self.wake_housekeeping();
            if self.options.read_only {
                return Ok(());
            }
            // Whoever makes a segment, or a superblock that names it, ends first; nobody begins to any more.
            drop(self.growing.enter().await);
            if let Some(replica) = self.replica.get() {
                return self.close_node(cx, replica).await;
            }
            self.drain(cx).await?;
            if self.options.in_memory && self.views.current().0.byte_count() > FOLD_BYTES_MAX {
                return Ok(());
            }
            let is_unarchived =
                |log: &LogState| !log.is_superblock_clean && self.local_log.needed_from() < log.end.batch_no;
            if lock(&self.sequencer).log.as_ref().is_some_and(is_unarchived) {
                return self.close_with_log(cx).await;
            }
            let is_needed = |log: &LogState| !log.is_superblock_clean || log.is_superblock_in_doubt;
            // Without a log nobody knows whether the file has everything.
            let is_log_needed = lock(&self.sequencer).log.as_ref().is_none_or(is_needed);
            // A close that was cut off may have left one generation clean, and the other not or damaged.
            let is_lagging = is_log_needed || !self.is_clean_throughout();
            if is_lagging {
                let _guard = self.checkpointing.enter().await;
                match self.checkpoint_alone(cx, CheckpointReason::Close).await {
                    Ok(_) => self.seal_clean(cx).await?,
                    // Nothing is lost: the log holds what was not folded, and stays.
                    Err(error) if error.code() == SqlState::DISK_FULL && !self.pages.is_poisoned() => {
                        return Ok(());
                    }
                    Err(error) => return Err(error),
                }
            }
            let files = lock(&self.sequencer).log.as_mut().map_or(Vec::new(), |log| log.space.take_all());
            remove_segments(cx, files).await?;
            if is_lagging {
                self.compact(cx).await?;
                // Only what a checkpoint was kept ready for; nothing is there.
                self.pages.give_tail_back(cx).await?;
            }
            Ok(())
        })
    }

    /// A node keeps its log: what is not applied there may be committed.
    async fn close_node(&self, cx: &Cx, replica: &Replica) -> Result<()> {
        self.replicator().halt(replica, Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed"));
        self.drain(cx).await?;
        self.close_with_log(cx).await
    }

    /// The last checkpoint of a store whose log is still needed.
    async fn close_with_log(&self, cx: &Cx) -> Result<()> {
        let _guard = self.checkpointing.enter().await;
        match self.checkpoint_alone(cx, CheckpointReason::Requested).await {
            Err(error) if error.code() != SqlState::DISK_FULL || self.pages.is_poisoned() => Err(error),
            _ => Ok(()),
        }
    }

    /// A load leaves holes where its pieces and the log's folding lay: the last pages of the file move into them. What cannot be moved
    /// stays; the file is whole either way. Errors: disk errors.
    async fn compact(&self, cx: &Cx) -> Result<()> {
        if !self.pages.expect_no_more() {
            return Ok(());
        }
        probe!(self.hooks, "close: the file is made shorter");
        let _guard = self.checkpointing.enter().await;
        match self.checkpoint_alone(cx, CheckpointReason::Close).await {
            Ok(_) => self.seal_clean(cx).await,
            Err(error) if error.code() == SqlState::DISK_FULL && !self.pages.is_poisoned() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Refuses new commits and waits for those in flight.
    async fn drain(&self, cx: &Cx) -> Result<()> {
        assert!(self.is_closed.load(Ordering::Acquire), "the queue drains only once it refuses new commits");
        let end = {
            let sequencer = lock(&self.sequencer);
            sequencer.check_poison()?;
            sequencer.log.as_ref().map_or(0, |log| log.end.batch_no)
        };
        loop {
            let is_idle = {
                let sequencer = lock(&self.sequencer);
                sequencer.pending.is_empty() && sequencer.in_flight.is_none()
            };
            if is_idle {
                break;
            }
            // A sync of everything formed so far; what is sequenced after it comes with the next round.
            let end = {
                let sequencer = lock(&self.sequencer);
                let after = u64::from(!sequencer.pending.is_empty());
                sequencer.log.as_ref().map_or(0, |log| log.end.batch_no + after)
            };
            self.sync_log(cx, end).await?;
        }
        // Another thread may still be installing a batch that it saw complete.
        self.install_written();
        self.sync_log(cx, end).await
    }

    /// Waits until no commit can get a timestamp up to `at` any more, and those that have one are published (I2).
    pub(crate) async fn close_time(&self, cx: &Cx, at: Timestamp) -> Result<()> {
        if let Some(replica) = self.replica.get() {
            return Box::pin(self.replicator().close_time_in_group(cx, replica, at)).await;
        }
        loop {
            let end = {
                let mut sequencer = lock(&self.sequencer);
                sequencer.check_poison()?;
                sequencer.last_timestamp = sequencer.last_timestamp.max(at);
                let after = u64::from(!sequencer.pending.is_empty());
                let end = sequencer.log.as_ref().map_or(0, |log| log.end.batch_no + after);
                sequencer.has_commit_up_to(at).then_some(end)
            };
            // Who takes commits off the queue installs them under this lock.
            self.install_written();
            let Some(end) = end else { return Ok(()) };
            probe!(self.hooks, "history: a commit on its way is waited for");
            // What is pending may be more than one batch: what this round leaves comes with the next.
            self.sync_log(cx, end).await?;
        }
    }

    /// What a superblock says when the trees hold everything; `None` while a commit is on its way.
    fn clean_state(&self) -> Option<StoreState> {
        // Nothing is being installed while this is held.
        let _installing = lock(&self.install);
        let sequencer = lock(&self.sequencer);
        if sequencer.has_commit_up_to(Timestamp(u64::MAX)) {
            return None;
        }
        let end = sequencer.log.as_ref().map_or(sequencer.installed, |log| log.end);
        Some(StoreState {
            log_position: LogPosition { segment: 0, offset: 0, ..end },
            commit_timestamp: self.views.published(),
            clock_bound: sequencer.last_timestamp,
            next_txn_id: self.next_txn_id.load(Ordering::Relaxed),
            oldest_unsealed_txn: 0,
            clean: true,
            group: None,
        })
    }

    /// Whether both generations say that no log is needed, and of the same commits.
    fn is_clean_throughout(&self) -> bool {
        let (newest, older) = (self.pages.newest_state(), self.pages.superblock_info().older);
        let is_level = |older: StoreState| older.clean && older.commit_timestamp == newest.commit_timestamp;
        newest.clean && older.is_some_and(is_level)
    }

    /// Both generations say that the log is not needed, whichever is found. The last checkpoint has done it if it could.
    async fn seal_clean(&self, cx: &Cx) -> Result<()> {
        assert!(self.replica.get().is_none(), "a node's superblock never claims that there is no log");
        let is_lagging = self.views.published() > self.pages.current().state().commit_timestamp;
        let Some(state) = self.clean_state().filter(|_| !is_lagging) else {
            return Err(Error::internal("a commit arrived while the database was being closed"));
        };
        while !self.is_clean_throughout() {
            let sealed = self.pages.seal(cx, state.clone()).await;
            sealed.inspect_err(|error| self.poison_if_pages_are(error))?;
        }
        Ok(())
    }

    /// The store's own long-running task: the driver polls it beside the others. Checkpoints when one is due, syncs at
    /// the interval, makes the next log segment ready, and finishes batches whose owners are gone. Ends when the store
    /// is closed. A failure goes to [`Store::jobs`], and whoever needs its effect meets the same failure.
    pub fn housekeeping<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        let mut tasks = self.run_background_tasks(cx);
        let mut search = Box::pin(self.scrubber().search_for_former_members(cx));
        Box::pin(std::future::poll_fn(move |context| {
            let end = tasks.as_mut().poll(context);
            let _never_ready = search.as_mut().poll(context);
            end
        }))
    }

    fn run_background_tasks<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // When the interval's sync is due: other background tasks in between must not put it off.
            let mut sync_due = None;
            loop {
                let background_task = std::future::poll_fn(|context| {
                    *lock(&self.housekeeping_waker) = Some(context.waker().clone());
                    self.drive_if_orphaned(cx, context.waker());
                    let may_scrub =
                        || !self.options.read_only && self.scrubber().is_scrub_due(cx) && !self.is_poisoned();
                    self.next_background_task(cx, &mut sync_due)
                        .or_else(|| may_scrub().then_some(BackgroundTask::Scrub))
                        .map_or(Poll::Pending, Poll::Ready)
                })
                .await;
                self.has_sync_timer.store(false, Ordering::Relaxed);
                match background_task {
                    BackgroundTask::Stop => {
                        // The engine drops its background work now, which must not cut off the write of a superblock.
                        drop(self.growing.enter().await);
                        drop(self.checkpointing.enter().await);
                        return Ok(());
                    }
                    BackgroundTask::Scrub => {
                        self.jobs.record("scrub", self.scrubber().scrub_step(cx).await, cx.now());
                    }
                    BackgroundTask::Checkpoint(reason) => {
                        if self
                            .jobs
                            .record("checkpoint", self.checkpoint_or_flush(cx, reason).await, cx.now())
                            .is_none()
                        {
                            self.retry_not_before.store(cx.now() + RETRY_MICROS, Ordering::Relaxed);
                        }
                    }
                    BackgroundTask::Sync(batch_no) => {
                        sync_due = None;
                        self.jobs.record("log sync", self.sync_log(cx, batch_no).await, cx.now());
                    }
                    BackgroundTask::Grow => {
                        let bytes =
                            lock(&self.sequencer).log.as_ref().map_or(0, |log| log.space.preallocation());
                        let grown = self.grow_log(cx, Growth::of(bytes)).await;
                        if self.jobs.record("log growth", grown, cx.now()).is_none() {
                            self.retry_not_before.store(cx.now() + RETRY_MICROS, Ordering::Relaxed);
                        }
                    }
                }
                // Yield between background tasks: a failing one must not spin.
                cx.yield_now().await;
            }
        })
    }

    fn next_background_task(&self, cx: &Cx, sync_due: &mut Option<u64>) -> Option<BackgroundTask> {
        if self.is_closed.load(Ordering::Acquire) {
            return Some(BackgroundTask::Stop);
        }
        if self.is_poisoned() || self.options.read_only {
            return None;
        }
        let not_before = not_before(&self.retry_not_before, cx.now());
        if !self.checkpointing.is_taken()
            && let Some(reason) = self.due_checkpoint()
        {
            if cx.now() >= not_before {
                return Some(BackgroundTask::Checkpoint(reason));
            }
            cx.wake_no_later_than(not_before);
        }
        let sequencer = lock(&self.sequencer);
        let log = sequencer.log.as_ref()?;
        if log.space.wants_ready() {
            if cx.now() >= not_before {
                return Some(BackgroundTask::Grow);
            }
            cx.wake_no_later_than(not_before);
        }
        if let Durability::Interval { ms } = self.options.durability
            && !log.unsynced.is_empty()
        {
            let latest = cx.now() + u64::from(ms) * 1000;
            let mut due = sync_due.unwrap_or(latest);
            // The clock was set back, and nobody knows how long ago that was: the interval may be over.
            if due > latest && !injected_bug!(self.hooks, ClockPutsSyncOff) {
                due = cx.now();
            }
            *sync_due = Some(due);
            if cx.now() >= due {
                return Some(BackgroundTask::Sync(log.end.batch_no));
            }
            self.has_sync_timer.store(true, Ordering::Relaxed);
            cx.wake_no_later_than(due);
        } else {
            *sync_due = None;
        }
        None
    }

    /// Wakes housekeeping if it has something to do.
    pub(crate) fn nudge_housekeeping(&self) {
        let is_interval = matches!(self.options.durability, Durability::Interval { .. });
        let wants_timer = is_interval && !self.has_sync_timer.load(Ordering::Relaxed);
        let wants_segment = || lock(&self.sequencer).log.as_ref().is_some_and(|log| log.space.wants_ready());
        let has_waker = lock(&self.housekeeping_waker).is_some();
        if has_waker
            && (wants_timer || wants_segment() || (!self.checkpointing.is_taken() && self.wants_checkpoint()))
        {
            self.wake_housekeeping();
        }
    }

    /// Wakes housekeeping.
    pub(crate) fn wake_housekeeping(&self) {
        let waker = lock(&self.housekeeping_waker).take();
        waker.into_iter().for_each(Waker::wake);
    }
}
