//! The store: one data file, one write-ahead log, the MVCC views over them, and the locks and queues in which
//! tasks wait.
//!
//! Lock order: `install`, then `sequencer`, then `conflicts`, then the views' and the lock table's own. None is held across an await.

use crate::budgets::{Budgets, memtable_budget_of};
use crate::cipher::Cipher;
use crate::commit::async_mutex::AsyncMutex;
use crate::commit::conflict::Conflicts;
use crate::commit::local_log::LocalLog;
use crate::commit::queue::{LogState, Sequencer};
use crate::commit::schema::Definitions;
use crate::lock::LockTable;
use crate::log::read::LogOwner;
use crate::log::space::LogSpace;
use crate::mem::memtable::Memtable;
use crate::mem::view::{Layer, View, Views};
use crate::observe::{CheckpointLog, CheckpointReason, Gauges};
use crate::options::{Durability, StoreOptions, StoreStats, TxnOptions};
use crate::pages::{
    CheckFinding, CheckSummary, HistoryPlan, LogPosition, PageStore, PageStoreOptions, Reader, StoreState,
};
use crate::replica::Replica;
use crate::txn::Txn;
use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Error, Result, SimHooks, SqlState, Timestamp, probe};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Waker;

/// A counter for [`StoreStats`].
#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) commits: Counter,
    pub(crate) batches: Counter,
    pub(crate) syncs: Counter,
    pub(crate) checkpoints: Counter,
}

/// Where the log of each superblock generation begins, by batch number.
pub(crate) struct Generations {
    pub(crate) newer: u64,
    pub(crate) older: u64,
}

impl Generations {
    /// A new generation was written.
    pub(crate) fn push(&mut self, batch_no: u64) {
        self.older = std::mem::replace(&mut self.newer, batch_no);
    }
}

/// See the file's head.
pub struct Store {
    shared: std::sync::Weak<Store>,
    pub(crate) options: StoreOptions,
    pub(crate) hooks: Arc<SimHooks>,
    pub(crate) pages: Arc<PageStore>,
    pub(crate) views: Views,
    pub(crate) locks: LockTable,
    /// Of SERIALIZABLE transactions.
    pub(crate) conflicts: Conflicts,
    pub(crate) prepared: Mutex<crate::txn::two_phase::ParkedByName>,
    pub(crate) sequencer: Mutex<Sequencer>,
    pub(crate) local_log: LocalLog,
    pub(crate) install: Mutex<()>,
    pub(crate) watches: crate::commit::watch::KeyWatches,
    /// The background work of this store and of the layers above it.
    pub jobs: orrery_base::jobs::JobLog,
    pub(crate) moves: crate::lock::moves::MoveLog,
    pub(crate) tree_watches: crate::commit::tree_watch::TreeWatches,
    pub(crate) change_order: crate::changes::ChangeOrder,
    pub(crate) growing: AsyncMutex,
    pub(crate) checkpointing: AsyncMutex,
    pub(crate) generations: Mutex<Generations>,
    /// How many schema changes were sequenced since the database was opened.
    pub(crate) schema_version: AtomicU64,
    pub(crate) next_txn_id: AtomicU64,
    pub(crate) data_bytes: AtomicU64,
    pub(crate) retry_not_before: AtomicU64,
    pub(crate) starved_not_before: AtomicU64,
    pub(crate) housekeeping_waker: Mutex<Option<Waker>>,
    pub(crate) has_sync_timer: AtomicBool,
    pub(crate) pacing: crate::pacing::Pacing,
    pub(crate) flushing: crate::flush::Flushing,
    pub(crate) merge_debt: crate::merge_debt::MergeDebt,
    pub(crate) is_closed: AtomicBool,
    pub(crate) counters: Counters,
    pub(crate) checkpoint_log: CheckpointLog,
    pub(crate) gauges: Gauges,
    pub(crate) scrub: crate::scrub::Scrub,
    pub(crate) checkpoint_metadata: std::sync::OnceLock<Arc<dyn crate::CheckpointMetadata>>,
    /// Of a cluster's node, from the end of its opening on.
    pub(crate) replica: std::sync::OnceLock<Replica>,
    /// A timestamp before which this node lacks versions.
    pub(crate) history_from: AtomicU64,
    pub(crate) budgets: Budgets,
    pub(crate) quota: crate::quota::Quota,
    pub(crate) tiering: crate::tiering::Tiering,
    pub(crate) sharding: crate::sharded::ShardState,
    readers: Mutex<Vec<Reader>>,
}

/// Reader slots kept for the next transactions.
const READER_COUNT_MAX: usize = 64;

impl Store {
    /// Whether a transaction that is no background work waits for a lock of `txn`.
    pub fn holds_up_a_user(&self, txn: orrery_base::TxnId) -> bool {
        self.locks.holds_up_a_user(txn)
    }

    /// Opens the database, makes it where there is none (unless the options forbid it), recovers it where it was not
    /// closed. Errors: 58P01 where there is none, 58000 for a file that is not ours, XX001 for damage, disk errors.
    /// Suspends on the disk. Dropping the future leaves the database as a crash would.
    pub fn open<'a>(cx: &'a Cx, options: StoreOptions) -> BoxFuture<'a, Result<Arc<Store>>> {
        Box::pin(async move {
            let store = match options.read_only {
                true => Store::open_read_only(cx, options).await?,
                false => Store::open_alone(cx, options).await?,
            };
            store.replicator().enter_group(cx).await?;
            store.scrubber().resume_scrub(cx).await;
            Ok(store)
        })
    }

    async fn open_alone(cx: &Cx, options: StoreOptions) -> Result<Arc<Store>> {
        match PageStore::open(cx, page_options(&options)).await {
            Ok((pages, state)) => Store::recover(cx, options, pages, state).await,
            Err(error) if error.code() == SqlState::UNDEFINED_FILE && options.create => {
                Store::create(cx, options).await
            }
            Err(error) => Err(error),
        }
    }

    /// Whoever writes to the file may fold the log, and use its segments again, between a look at the superblock and one at the log. Then
    /// there is a newer superblock, and it is begun again.
    async fn open_read_only(cx: &Cx, options: StoreOptions) -> Result<Arc<Store>> {
        /// Checkpoints in a row that are each faster than a reading: nobody has so many.
        const ATTEMPT_COUNT_MAX: usize = 100;
        let mut last = None;
        for attempt in 1.. {
            let opened = PageStore::open(cx, page_options(&options)).await;
            let sequence = opened.as_ref().ok().map(|(pages, _)| pages.superblock_info().sequence);
            let is_new = sequence.is_none() || last.replace(sequence) != Some(sequence);
            let recovered = match opened {
                Ok((pages, state)) => Store::recover(cx, options.clone(), pages, state).await,
                Err(error) => Err(error),
            };
            match recovered {
                Err(error)
                    if error.code() == SqlState::DATA_CORRUPTED && is_new && attempt < ATTEMPT_COUNT_MAX =>
                {
                    probe!(cx.hooks(), "recovery: a writer went on while it was read");
                }
                recovered => return recovered,
            }
        }
        unreachable!("the loop has no end")
    }

    async fn create(cx: &Cx, options: StoreOptions) -> Result<Arc<Store>> {
        if let DiskReply::Files(files) = cx.disk(DiskOp::List).await?
            && files.iter().any(|(file, _)| matches!(file, FileId::Log(_)))
        {
            return Err(Error::corrupt("there are log segments but no data file")
                .with_hint("put the data file back, or remove the log segments to start anew"));
        }
        let position = LogPosition { batch_no: 1, ..LogPosition::default() };
        let state =
            StoreState { log_position: position, next_txn_id: 1, clean: true, ..StoreState::default() };
        let pages = PageStore::create(cx, page_options(&options), state.clone()).await?;
        let store = Store::assemble(cx, options, pages, &state);
        store.measure_data();
        Ok(store)
    }

    /// A store at the state of a superblock: what the log says is not in it yet.
    pub(crate) fn assemble(
        cx: &Cx,
        options: StoreOptions,
        pages: Arc<PageStore>,
        state: &StoreState,
    ) -> Arc<Store> {
        let hooks = cx.hooks().clone();
        let info = pages.superblock_info();
        let position = state.log_position;
        let older =
            info.older.map_or(position.batch_no, |older| older.log_position.batch_no.min(position.batch_no));
        let log = (!options.in_memory).then(|| LogState {
            space: LogSpace::new(
                position.salt,
                1,
                options.log_segment_first_bytes,
                options.log_segment_max_bytes.max(options.log_segment_first_bytes),
            ),
            database: database_hash(&info.database_id),
            end: position,
            synced_through: position.batch_no.saturating_sub(1),
            sync_wanted: 0,
            unsynced: Vec::new(),
            is_superblock_clean: state.clean,
            is_superblock_in_doubt: false,
        });
        let published = state.commit_timestamp;
        let sequencer = Sequencer {
            definitions: Definitions::default(),
            log,
            pending: VecDeque::new(),
            in_flight: None,
            written: VecDeque::new(),
            installed: position,
            last_timestamp: state.commit_timestamp.max(state.clock_bound),
            unsealed: BTreeMap::new(),
            poisoned: None,
            sync_waiters: Vec::new(),
        };
        let budget = memtable_budget_of(&options, options.memtable_budget_bytes, 0);
        let layers = vec![Arc::new(Layer::Memtable(Memtable::new(budget)))];
        if orrery_base::injected_bug!(hooks, PoolForgetsBudget) {
            pages.set_pool_budget(u64::MAX);
        }
        let row_count_max = (options.memory_bytes / 8 / 24).max(1 << 16) as usize;
        Arc::new_cyclic(|shared| Store {
            shared: shared.clone(),
            views: Views::new(View { layers, tree: pages.current() }, published),
            locks: LockTable::new(row_count_max, hooks.clone()),
            conflicts: Conflicts::new((options.memory_bytes / 16) as usize, hooks.clone()),
            sequencer: Mutex::new(sequencer),
            local_log: LocalLog::new(options.is_archived && matches!(options.cluster, crate::Cluster::None)),
            install: Mutex::default(),
            prepared: Mutex::default(),
            watches: Default::default(),
            jobs: Default::default(),
            moves: Default::default(),
            tree_watches: Default::default(),
            change_order: Default::default(),
            growing: AsyncMutex::default(),
            checkpointing: AsyncMutex::default(),
            generations: Mutex::new(Generations { newer: position.batch_no, older }),
            schema_version: AtomicU64::new(0),
            next_txn_id: AtomicU64::new(state.next_txn_id.max(1)),
            data_bytes: AtomicU64::new(0),
            retry_not_before: AtomicU64::new(0),
            starved_not_before: AtomicU64::new(0),
            housekeeping_waker: Mutex::default(),
            has_sync_timer: AtomicBool::new(false),
            pacing: Default::default(),
            merge_debt: Default::default(),
            is_closed: AtomicBool::new(false),
            counters: Counters::default(),
            checkpoint_log: CheckpointLog::default(),
            gauges: Gauges::default(),
            scrub: Default::default(),
            checkpoint_metadata: Default::default(),
            replica: Default::default(),
            history_from: AtomicU64::new(0),
            flushing: Default::default(),
            budgets: Budgets::new(&options),
            quota: Default::default(),
            tiering: crate::tiering::Tiering::new(pages.has_objects()),
            sharding: Default::default(),
            readers: Mutex::default(),
            options,
            hooks,
            pages,
        })
    }

    /// Begins a transaction. Errors: 57P03 when the store is closed.
    pub fn begin(self: &Arc<Self>, options: TxnOptions) -> Result<Arc<Txn>> {
        self.refuse_if_closed()?;
        let is_following = self.is_following();
        if is_following && options.isolation == orrery_base::kv::Isolation::Serializable {
            let message = "cannot use serializable mode on a node that does not lead";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("Use REPEATABLE READ, or the leader."));
        }
        let read_only = options.read_only || self.options.read_only || is_following;
        Ok(Txn::begin(self.clone(), TxnOptions { read_only, ..options }))
    }

    /// Whether it is a cluster's node on which no transaction may write now.
    #[inline]
    pub fn is_following(&self) -> bool {
        self.replica.get().is_some_and(|it| !it.is_leading())
    }

    /// Errors: 57P03 once its closing has begun.
    #[inline]
    pub(crate) fn refuse_if_closed(&self) -> Result<()> {
        match self.is_closed.load(Ordering::Acquire) {
            true => Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed")),
            false => Ok(()),
        }
    }

    /// Errors: 25006 if it was opened for reading only.
    pub fn refuse_if_read_only(&self) -> Result<()> {
        match self.options.read_only {
            true if self.pages.newest_state().group.is_some() => {
                let message = "the database is a node of a cluster, and open for reading only";
                let hint = "Write through the cluster's leader, or make a plain file of it with \"orrery cluster leave\".";
                Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message).with_hint(hint))
            }
            true => {
                Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, "the database is open for reading only"))
            }
            false => Ok(()),
        }
    }

    /// Whether a log or data sync failed, so that nothing is written any more (I5).
    pub fn is_poisoned(&self) -> bool {
        lock(&self.sequencer).poisoned.is_some() || self.pages.is_poisoned()
    }

    /// Whether a checkpoint is due: by memtable size, by layers, or by log size.
    pub fn wants_checkpoint(&self) -> bool {
        self.due_checkpoint().is_some()
    }

    pub(crate) fn is_log_full(&self, is_flushing: bool) -> bool {
        // What is retained for followers or an archive, no checkpoint frees.
        let kept_before = self.commit_log().retained_before(self);
        let unkept = |log: &LogState| log.space.used_bytes() - log.space.bytes_before(kept_before);
        let log_bytes = lock(&self.sequencer).log.as_ref().map_or(0, unkept);
        let factor =
            if is_flushing && self.options.log_budget_bytes == 0 { crate::flush::LOG_FACTOR } else { 1 };
        log_bytes >= self.log_budget().saturating_mul(factor)
    }

    /// What a checkpoint is due for, if one is.
    pub(crate) fn due_checkpoint(&self) -> Option<CheckpointReason> {
        let (view, published) = self.views.current();
        let is_ahead = || self.replica.get().is_some() && published > view.tree.state().commit_timestamp;
        let has_writes = !view.active().is_empty() || view.layers.len() > 1 || is_ahead();
        let is_early = has_writes && orrery_base::buggify!(self.hooks, "checkpoint: start early");
        let is_full = view.active().byte_count() >= self.memtable_budget();
        if is_full && !orrery_base::injected_bug!(self.hooks, WritersNeverWait) {
            Some(CheckpointReason::Memtable)
        } else if view.unflushed_layer_count() > 1 {
            Some(CheckpointReason::Layer)
        } else if has_writes && self.is_log_full(view.layers.len() > 1 || self.flushing.has_merged_runs()) {
            Some(CheckpointReason::Log)
        } else if has_writes && self.merge_debt.is_due() || self.flusher().is_merge_due(&view) {
            Some(CheckpointReason::Scans)
        } else if self.pages.is_conversion_due() {
            Some(CheckpointReason::Reads)
        } else {
            is_early.then_some(CheckpointReason::Early)
        }
    }

    pub(crate) fn cipher(&self) -> Option<&Cipher> {
        self.pages.cipher().map(|it| &**it)
    }

    pub(crate) fn log_owner(&self) -> LogOwner<'_> {
        LogOwner { database: database_hash(&self.pages.superblock_info().database_id), cipher: self.cipher() }
    }

    /// A handle for what outlives a call, such as a transaction.
    pub(crate) fn shared(&self) -> Arc<Store> {
        self.shared.upgrade().expect("a store is borrowed from a handle")
    }

    /// The page store: for tools that walk it.
    pub fn pages(&self) -> &Arc<PageStore> {
        &self.pages
    }

    /// The newest published commit.
    pub fn published(&self) -> Timestamp {
        self.views.published()
    }

    /// Walks every page of the data file (I8). Errors: disk errors; damage is reported, not an error.
    pub async fn check(
        &self,
        cx: &Cx,
        report: &mut (dyn FnMut(CheckFinding) + Send),
    ) -> Result<CheckSummary> {
        // A checkpoint would change what is reachable while it is looked at.
        let _guard = self.checkpointing.enter().await;
        self.pages.check(cx, report).await
    }

    /// About how many bytes its trees had at the last checkpoint.
    pub fn data_bytes(&self) -> u64 {
        self.data_bytes.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// How many checkpoints there were: one of the figures, for who asks all the time.
    pub fn checkpoint_count(&self) -> u64 {
        self.counters.checkpoints.get()
    }

    /// Figures.
    pub fn stats(&self) -> StoreStats {
        let (view, published) = self.views.current();
        StoreStats {
            commit_count: self.counters.commits.get(),
            batch_count: self.counters.batches.get(),
            sync_count: self.counters.syncs.get(),
            checkpoint_count: self.checkpoint_count(),
            memtable_bytes: view.byte_count(),
            layer_count: view.layers.len() as u64,
            log_bytes: lock(&self.sequencer).log.as_ref().map_or(0, |log| log.space.used_bytes()),
            row_lock_count: self.locks.row_count() as u64,
            lock_wait_count: (self.locks.waiting_count() + self.conflicts.waiting_count()) as u64,
            snapshot_count: self.views.snapshot_count(),
            published,
            pool: self.pages.pool_stats(),
        }
    }

    /// A reader slot of the pool, used again where one is free.
    pub(crate) fn take_reader(&self) -> Reader {
        let free = lock(&self.readers).pop();
        free.unwrap_or_else(|| self.pages.reader())
    }

    /// Gives a reader slot back.
    pub(crate) fn give_reader(&self, reader: Reader) {
        let mut readers = lock(&self.readers);
        if readers.len() < READER_COUNT_MAX {
            readers.push(reader);
        }
    }

    /// The memory that it was opened with.
    pub fn memory_bytes(&self) -> usize {
        usize::try_from(self.options.memory_bytes).unwrap_or(usize::MAX)
    }

    pub(crate) fn write_set_budget(&self) -> usize {
        match self.options.write_set_budget_bytes {
            0 => (self.options.memory_bytes / 2) as usize,
            bytes => bytes as usize,
        }
    }

    /// Bytes of a write set from which on it is written out, if its transaction gets to it.
    pub(crate) fn spill_bytes_min(&self) -> usize {
        match self.options.spill_bytes_min {
            0 => self.write_set_budget() / 4,
            bytes => bytes as usize,
        }
    }

    /// Bytes that the filter of one more piece may take beside those that there are.
    pub(crate) fn piece_filter_bytes_max(&self, piece_bytes: usize) -> usize {
        if orrery_base::buggify!(self.hooks, "spill: no room for a filter") {
            return 0;
        }
        (self.write_set_budget() / 8).saturating_sub(piece_bytes)
    }

    /// Whether replaced row versions are kept for time travel.
    pub fn keeps_history(&self) -> bool {
        self.options.history_micros > 0
    }

    pub(crate) fn history_budget(&self) -> u64 {
        match self.options.history_bytes_max {
            0 => (64 << 20).max(self.data_bytes.load(Ordering::Relaxed) / 5),
            bytes => bytes,
        }
    }

    /// What a checkpoint up to `to` does with replaced versions.
    pub(crate) fn history_plan(&self, now: Micros, to: Timestamp) -> HistoryPlan {
        let bytes_max = self.history_budget();
        let expire_before = Timestamp::from_micros(now.saturating_sub(self.scrubber().longest_retention()));
        let hides_expiry = orrery_base::injected_bug!(self.hooks, HistoryHidesExpiry);
        HistoryPlan {
            is_kept: self.keeps_history(),
            to,
            expire_before,
            run_bytes_max: if orrery_base::buggify!(self.hooks, "history: a checkpoint writes several runs") {
                4096
            } else {
                (self.options.memory_bytes / 32).clamp(4 << 20, 256 << 20)
            },
            bytes_max,
            hides_expiry,
            ..HistoryPlan::default()
        }
    }

    /// No version that somebody may read is older: the memtable may forget those before.
    pub(crate) fn oldest_readable(&self) -> Timestamp {
        if self.keeps_history() { Timestamp::ZERO } else { self.views.oldest_snapshot() }
    }

    /// When commits answer, unless a transaction says otherwise.
    pub fn durability(&self) -> Durability {
        self.options.durability
    }

    /// Budgets follow the pages in use. The file's length includes what is reserved for those budgets.
    pub(crate) fn measure_data(&self) {
        self.data_bytes.store(self.pages.live_bytes(), Ordering::Relaxed);
        self.follow_memtable_budget();
    }
}

pub(crate) fn page_options(options: &StoreOptions) -> PageStoreOptions {
    let mut database_id = [0; 16];
    Rng::fork(options.seed, "database id").fill(&mut database_id);
    PageStoreOptions {
        page_unit_bytes: options.page_unit_bytes,
        pool_budget_bytes: options.pool_budget_bytes,
        huge_pages: options.huge_pages,
        database_id,
        encryption: options.encryption.clone(),
        object_store: options.object_store.clone(),
    }
}

pub(crate) fn database_hash(database_id: &[u8; 16]) -> u64 {
    orrery_base::hash::hash64(0, database_id)
}
