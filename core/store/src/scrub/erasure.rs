//! Erasures: the record of which rows must leave the history and the disk. It is written by the transaction that deletes
//! them, so it reaches replicas and archives with that commit.
//!
//! | key | value |
//! |---|---|
//! | 0, number (u64, big-endian) | an [`Erasure`] |
//! | 1, number, the keyed hash of a tree and a key (16 bytes) | the timestamp before which the row's versions are erased |
//! | 1, number, the keyed hash of a tree and the empty key | the timestamp from which on the tree's history was searched (ERASE2) |
//!
//! - ERASE1: no read that begins after the commit returns an erased version. A snapshot from before it, and time travel
//!   until the history is purged, get 72000 in the trees that the commit wrote. A READ COMMITTED statement may finish.
//! - ERASE2: the nodes of a cluster expire their histories apart, and only the leader's is searched for matching versions. So every
//!   node drops what the leader did not have of the searched trees. In a table that a cascade reaches, the search also
//!   leaves out the time in which its rows referred to rows that have left the history.
//! - ERASE3: a run may begin before a tree's history does: it was merged with a part of a large checkpoint whose other parts have
//!   expired, or the node has installed a snapshot. No search finds the versions that were replaced before, so they go in all trees.

use super::Scrubber;
use crate::commit::queue::Commit;
use crate::mem::view::{Layer, View};
use crate::pages::{HistoryRun, PurgeRules, TreeGet, TreeRule};
use crate::{Txn, replica};
use orrery_base::codec::Stored;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::system_trees::SystemTree;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, stored};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

pub const ERASURES_TREE: TreeId = SystemTree::Erasures.id();

const RECORD: u8 = 0;
const ROW: u8 = 1;
/// Holds the last number. Its lock makes the numbers follow the order of commits.
const COUNTER_KEY: &[u8] = &[2];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erasure {
    /// From 1.
    pub number: u64,
    pub time: Micros,
    /// The key of the rows' hashes.
    pub salt: [u8; 16],
    /// The trees that have erased rows.
    pub tables: BTreeSet<u32>,
    /// Trees that are derived from those. They lose all their history up to the erasure.
    pub indexes: BTreeSet<u32>,
    /// For people: the table, the role, and the number of rows.
    pub name: String,
    pub role: String,
    pub row_count: u64,
}

stored!(Erasure { number, time, salt, tables, indexes, name, role, row_count });

impl Erasure {
    /// The rows of an erasure are held in memory. Errors: 54000.
    pub fn check_row_count(count: usize) -> Result<()> {
        const ROW_COUNT_MAX: usize = 1_000_000;
        if count <= ROW_COUNT_MAX {
            return Ok(());
        }
        Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("one ERASE takes at most {ROW_COUNT_MAX} rows"),
        )
        .with_hint("Erase them in several statements."))
    }
}

/// An erasure with its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErasedRows {
    pub erasure: Erasure,
    until: BTreeMap<[u8; 16], u64>,
}

stored!(ErasedRows { erasure, until });

impl ErasedRows {
    pub fn new(erasure: Erasure) -> ErasedRows {
        ErasedRows { erasure, until: BTreeMap::new() }
    }

    /// Erases the versions of a row from before `until`; with [`Timestamp::MAX`], all up to the erasure's commit. Says
    /// whether the row is new here.
    pub fn add(&mut self, tree: TreeId, key: &[u8], until: Timestamp) -> bool {
        self.erasure.tables.insert(tree.0);
        let known = self.until.entry(self.hash(tree, key)).or_default();
        std::mem::replace(known, until.0.max(*known)) == 0
    }

    /// Records from when on the history of a tree was searched (ERASE2). No row has the empty key.
    pub fn set_searched_since(&mut self, tree: TreeId, since: Timestamp) {
        self.add(tree, &[], since);
    }

    /// See [`ErasedRows::add`].
    pub fn until(&self, tree: TreeId, key: &[u8]) -> Option<Timestamp> {
        self.erasure.tables.get(&tree.0)?;
        self.until.get(&self.hash(tree, key)).copied().map(Timestamp)
    }

    fn hash(&self, tree: TreeId, key: &[u8]) -> [u8; 16] {
        let hash = orrery_cipher::keyed_hash(&self.erasure.salt, &[&tree.0.to_be_bytes(), key].concat());
        std::array::from_fn(|index| hash[index])
    }
}

/// The keys that a transaction deletes in some trees while this exists, by cascades and triggers too.
pub struct DeleteLog {
    trees: BTreeSet<TreeId>,
    keys: Mutex<Vec<(TreeId, Vec<u8>)>>,
}

impl DeleteLog {
    pub fn take(&self) -> Vec<(TreeId, Vec<u8>)> {
        std::mem::take(&mut lock(&self.keys))
    }
}

impl Txn {
    /// Errors: 0A000 while another log is in use.
    pub fn log_deletes(&self, trees: BTreeSet<TreeId>) -> Result<Arc<DeleteLog>> {
        let (log, mut known) =
            (Arc::new(DeleteLog { trees, keys: Mutex::default() }), lock(&self.delete_log));
        if known.strong_count() > 0 {
            return Err(Error::unsupported("ERASE within another ERASE"));
        }
        *known = Arc::downgrade(&log);
        self.has_erased.store(true, Ordering::Relaxed);
        Ok(log)
    }

    /// Has the commit name a sharded tree, so that all nodes end its older snapshots (ERASE1). The tree has no rows
    /// here, so the deletion changes nothing.
    pub(crate) fn mark_erased_in_shards(&self, tree: TreeId) {
        let mut writes = lock(&self.writes);
        if self.store.sharded_tree(tree).is_some() && !writes.has_tree(tree) {
            writes.write(tree, &[0], None, self.mark.load(Ordering::Relaxed));
        }
    }

    #[cold]
    pub(crate) fn log_delete(&self, tree: TreeId, key: &[u8]) -> Result<()> {
        let Some(log) = lock(&self.delete_log).upgrade().filter(|it| it.trees.contains(&tree)) else {
            return Ok(());
        };
        let mut keys = lock(&log.keys);
        keys.push((tree, key.to_vec()));
        Erasure::check_row_count(keys.len())
    }

    /// Records an erasure under the next number. Other erasures wait for this transaction. Errors: those of a lock and a write.
    pub async fn record_erasure(&self, cx: &Cx, mut rows: ErasedRows) -> Result<u64> {
        self.lock(cx, ERASURES_TREE, COUNTER_KEY, RowLock::Update, Wait::Block).await?;
        let last = kv::value_of(cx, self, ERASURES_TREE, COUNTER_KEY, ReadMode::Current).await?;
        let number = last.map_or(Ok(0), |it| decode::<u64>(&it))? + 1;
        rows.erasure.number = number;
        self.put(ERASURES_TREE, COUNTER_KEY, &number.to_bytes())?;
        self.put(ERASURES_TREE, &key_of(RECORD, number), &rows.erasure.to_bytes())?;
        for (hash, until) in &rows.until {
            self.put(ERASURES_TREE, &[&key_of(ROW, number)[..], hash].concat(), &until.to_bytes())?;
            if self.needs_spill() {
                self.spill_writes(cx).await?;
            }
        }
        self.has_erased.store(true, Ordering::Relaxed);
        Ok(number)
    }

    /// Whether its commit may leave something to [`crate::Scrubber::scrub`].
    pub fn has_erased(&self) -> bool {
        self.has_erased.load(Ordering::Relaxed)
    }

    /// The erasures after number `after`. Errors: XX001, disk errors.
    pub async fn erasures(&self, cx: &Cx, after: u64) -> Result<Vec<Erasure>> {
        let range =
            KeyRange { start: Bound::Excluded(key_of(RECORD, after)), end: Bound::Excluded(vec![ROW]) };
        kv::rows_of(cx, self, ERASURES_TREE, range, ReadMode::Snapshot)
            .await?
            .iter()
            .map(|it| decode(&it.1))
            .collect()
    }

    async fn erased_rows(&self, cx: &Cx, erasure: Erasure) -> Result<ErasedRows> {
        let prefix = key_of(ROW, erasure.number);
        let rows =
            kv::rows_of(cx, self, ERASURES_TREE, KeyRange::prefix(&prefix), ReadMode::Snapshot).await?;
        let until = rows.iter().map(|(key, value)| Ok((decode(&key[prefix.len()..])?, decode(value)?)));
        Ok(ErasedRows { erasure, until: until.collect::<Result<_>>()? })
    }

    /// Upholds ERASE1 for a read of a sharded tree at `at`.
    pub(crate) fn refuse_erased_in_shards(&self, at: Timestamp, tree: TreeId) -> Result<()> {
        let erased = &self.store.scrub.erased;
        if at >= erased.newest() || self.options.isolation == Isolation::ReadCommitted {
            return Ok(());
        }
        let state = lock(&erased.state);
        let erased_at = state.written.get(&tree).copied().unwrap_or_default().max(state.all_shards_written);
        // An erasure makes the shards give up the history of all trees.
        if self.is_time_travel || erased_at > at { Err(erased_since()) } else { Ok(()) }
    }

    /// Upholds ERASE1 for a read of `view` at `at`.
    #[inline]
    pub(crate) fn refuse_erased(&self, view: &View, at: Timestamp, tree: TreeId) -> Result<()> {
        let erased = &self.store.scrub.erased;
        if at.0 >= erased.newest.load(Ordering::Acquire) || self.options.isolation == Isolation::ReadCommitted
        {
            return Ok(());
        }
        match self.is_time_travel {
            true => erased.refuse_unpurged(view, tree),
            false if lock(&erased.state).written.get(&tree).is_some_and(|it| *it > at) => Err(erased_since()),
            false => Ok(()),
        }
    }
}

/// What readers must know of the erasures since the store was opened.
#[derive(Default)]
pub(crate) struct ErasedTrees {
    /// The timestamp of the last one.
    newest: AtomicU64,
    state: Mutex<ErasedState>,
}

#[derive(Default)]
struct ErasedState {
    /// When an erasure last wrote to each of the users' trees.
    written: BTreeMap<TreeId, Timestamp>,
    /// When an erasure was last committed that may not name its sharded trees, as those of release 0.1.0 do not.
    all_shards_written: Timestamp,
    /// From this tree version on, the history lacks all that was erased up to `purged_through`.
    purged_sequence: u64,
    purged_through: Timestamp,
}

impl ErasedTrees {
    pub(crate) fn newest(&self) -> Timestamp {
        Timestamp(self.newest.load(Ordering::Acquire))
    }

    /// Errors: 72000 if the history of `view` may have erased rows.
    #[cold]
    pub(crate) fn refuse_unpurged(&self, view: &View, tree: TreeId) -> Result<()> {
        let is_clean = self.is_purged() && view.tree.sequence() >= lock(&self.state).purged_sequence;
        if is_clean || tree < TreeId::FIRST_USER { Ok(()) } else { Err(erased_since()) }
    }

    fn is_purged(&self) -> bool {
        lock(&self.state).purged_through.0 >= self.newest.load(Ordering::Acquire)
    }
}

/// The erasures that a scrub carries out, each with its commit.
pub(super) struct PendingErasures {
    all: Vec<(ErasedRows, Timestamp)>,
    /// The trees of which this node may have a longer history than was searched, and from when on that was (ERASE2).
    searched_since: BTreeMap<TreeId, Timestamp>,
    /// When this node's history begins, and that of the trees with a shorter one (ERASE3).
    history_since: Timestamp,
    tree_since: BTreeMap<TreeId, Timestamp>,
    /// There are no others up to this commit.
    through: Timestamp,
}

impl Scrubber<'_> {
    /// The number of the last erasure that is complete here, and of the last that is complete on all members.
    pub fn erased_through(self) -> (u64, u64) {
        let here = self.store.pages.erased_through();
        (here, self.store.replica.get().map_or(here, |it| it.erased_everywhere().min(here)))
    }

    /// The committed erasures after number `after`, with their rows. Errors: XX001, disk errors.
    pub async fn erasures_after(self, cx: &Cx, after: u64) -> Result<Vec<ErasedRows>> {
        let (txn, mut all) = (self.store.begin_reading()?, Vec::new());
        for erasure in txn.erasures(cx, after).await? {
            all.push(txn.erased_rows(cx, erasure).await?);
        }
        Ok(all)
    }

    /// Called for each commit before it is published.
    pub(crate) fn notice_erasure(self, commit: &Commit) {
        let writes = &commit.writes;
        if !writes.trees().contains_key(&ERASURES_TREE)
            && !writes.pieces().0.iter().any(|it| it.version().has_rows(ERASURES_TREE))
        {
            return;
        }
        let layers = Layer::of_commit(writes, commit.timestamp);
        let trees = layers.iter().flat_map(|it| it.trees()).filter(|it| *it >= TreeId::FIRST_USER);
        lock(&self.store.scrub.erased.state).written.extend(trees.map(|tree| (tree, commit.timestamp)));
        if !self.store.has_upgraded_shards() {
            lock(&self.store.scrub.erased.state).all_shards_written = commit.timestamp;
        }
        self.store.scrub.erased.newest.store(commit.timestamp.0, Ordering::Release);
        self.request_scrub();
    }

    /// Helps with the scrub until time travel is possible again. Errors: as [`Store::checkpoint`].
    pub async fn purge_erased_history(self, cx: &Cx) -> Result<()> {
        while !self.store.scrub.erased.is_purged() && !self.store.options.read_only {
            self.scrub_step(cx).await?;
        }
        Ok(())
    }

    pub(super) async fn find_unfinished_erasures(self, cx: &Cx) {
        let version = self.store.pages.current();
        let unfinished = async {
            let txn = self.store.begin_reading()?;
            txn.erasures(cx, txn.erased_in_shards(cx).await?.min(self.store.pages.erased_through())).await
        };
        if version.has_rows(ERASURES_TREE) && !unfinished.await.is_ok_and(|it| it.is_empty()) {
            self.store.scrub.erased.newest.fetch_max(version.state().commit_timestamp.0, Ordering::AcqRel);
            self.request_scrub();
        }
    }

    /// The erasures that the last checkpoint has, and that are not complete.
    pub(super) async fn pending_erasures(self, cx: &Cx) -> Result<PendingErasures> {
        let (version, reader) = (self.store.pages.current(), self.store.pages.reader());
        // A snapshot counts only once a crash cannot undo it.
        let snapshot_at =
            self.store.pages.newest_state().group.as_deref().map(replica::history_from).transpose()?;
        let mut pending = PendingErasures {
            all: Vec::new(),
            searched_since: BTreeMap::new(),
            history_since: version.history().since.max(snapshot_at).unwrap_or_default(),
            tree_since: version.history().tree_since.clone(),
            through: version.state().commit_timestamp,
        };
        for rows in self.erasures_after(cx, self.store.pages.erased_through()).await? {
            let committed = loop {
                let missing = match self.store.pages.get(
                    &version,
                    &reader.pin(),
                    ERASURES_TREE,
                    &key_of(RECORD, rows.erasure.number),
                )? {
                    TreeGet::Found { timestamp, .. } => break timestamp,
                    TreeGet::Absent => return Ok(pending),
                    TreeGet::Missing(ptr) => ptr,
                };
                self.store.pages.load(cx, missing).await?;
            };
            let history = version.history();
            for tree in rows.erasure.tables.iter().copied().map(TreeId) {
                let own_since = history.since.max(history.tree_since.get(&tree).copied());
                // The two are equal also after a purge that a crash has interrupted.
                if let Some(since) =
                    rows.until(tree, &[]).filter(|since| own_since.is_some_and(|own| own <= *since))
                {
                    let known = pending.searched_since.entry(tree).or_default();
                    *known = since.min(committed).max(*known);
                }
            }
            pending.all.push((rows, committed));
        }
        Ok(pending)
    }

    pub(super) fn history_is_purged(self, erasures: &PendingErasures) {
        let sequence = self.store.pages.current().sequence();
        let mut state = lock(&self.store.scrub.erased.state);
        if erasures.horizon() > state.purged_through {
            state.purged_sequence = sequence;
        }
        state.purged_through = erasures.through;
    }
}

impl PendingErasures {
    pub fn last_number(&self) -> Option<u64> {
        self.all.last().map(|it| it.0.erasure.number)
    }

    pub fn trees(&self) -> BTreeSet<TreeId> {
        self.all
            .iter()
            .flat_map(|it| it.0.erasure.tables.union(&it.0.erasure.indexes))
            .flat_map(|tree| TreeId(*tree).with_long_values())
            .collect()
    }

    /// The trees whose past is not known any more, each up to a time.
    pub fn forgotten(&self) -> impl Iterator<Item = (TreeId, Timestamp)> {
        let indexes = self
            .all
            .iter()
            .flat_map(|(rows, at)| rows.erasure.indexes.iter().map(|tree| (TreeId(*tree), *at)));
        // Time travel can do without old statistics.
        indexes.chain(self.searched_since.range(TreeId::FIRST_USER..).map(|(tree, since)| (*tree, *since)))
    }
}

impl PurgeRules for PendingErasures {
    fn horizon(&self) -> Timestamp {
        self.all.iter().map(|it| it.1).max().unwrap_or_default()
    }

    fn rule(&self, tree: TreeId, run: &HistoryRun) -> TreeRule {
        let later = || self.all.iter().filter(|it| it.1 > run.after).map(|it| &it.0.erasure);
        if later().any(|it| it.indexes.contains(&tree.0)) {
            TreeRule::Drop
        } else if run.after < self.kept_since(tree) || later().any(|it| it.tables.contains(&tree.0)) {
            TreeRule::Filter
        } else {
            TreeRule::Keep
        }
    }

    fn kept_since(&self, tree: TreeId) -> Timestamp {
        let of_tree = self.searched_since.get(&tree).max(self.tree_since.get(&tree));
        self.history_since.max(of_tree.copied().unwrap_or_default())
    }

    fn erased_until(&self, tree: TreeId, key: &[u8]) -> Timestamp {
        self.all
            .iter()
            .filter_map(|(rows, committed)| Some(rows.until(tree, key)?.min(*committed)))
            .max()
            .unwrap_or_default()
    }
}

fn key_of(kind: u8, number: u64) -> Vec<u8> {
    [&[kind][..], &number.to_be_bytes()].concat()
}

fn decode<T: Stored>(bytes: &[u8]) -> Result<T> {
    T::from_bytes(bytes).ok_or_else(|| Error::corrupt("the record of an erasure is damaged"))
}

pub(crate) fn erased_since() -> Error {
    Error::new(SqlState::SNAPSHOT_TOO_OLD, "snapshot too old: rows were erased since")
        .with_hint("Retry the transaction.")
}
