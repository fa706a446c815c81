//! The simulator's hooks: probes for rare states, buggify points and injected bugs. In production [`SimHooks`] are quiet and each
//! costs one branch; with the feature `quiet` they cost nothing.
//!
//! - `probe!(hooks, "log: torn tail cut")` marks a rare state. A set of runs that never reaches a listed probe fails.
//! - `buggify!(hooks, "checkpoint: start early")` is true now and then in a simulation, and the code then does something legal but
//!   unlikely. Each point has its own generator, so a new point leaves the others as they were. Firing counts as the probe `buggify: …`.
//! - `injected_bug!(hooks, SkipLogSync)` is true in a run that asked for that bug (mutation testing). Without debug assertions it is the
//!   constant `false`, so release builds contain no injected bug.

use crate::rng::Rng;
use crate::task::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The hooks of one run.
#[derive(Default)]
pub struct SimHooks {
    simulated: Option<Simulated>,
    may_shorten: bool,
}

struct Simulated {
    probes: Mutex<BTreeMap<&'static str, u64>>,
    seed: u64,
    buggify_per_mille: u64,
    points: Mutex<BTreeMap<&'static str, Point>>,
    bug: Option<InjectedBug>,
}

/// A `buggify!` point in one run.
struct Point {
    rng: Rng,
    per_mille: u64,
}

impl Simulated {
    fn buggify(&self, why: &'static str) -> bool {
        if self.buggify_per_mille == 0 {
            return false;
        }
        let mut points = lock(&self.points);
        let point = points.entry(why).or_insert_with(|| {
            let mut rng = Rng::fork(self.seed, why);
            // A point is off in one run and extreme in another.
            let usual = self.buggify_per_mille;
            let per_mille =
                if usual < 1000 { *rng.pick(&[0, usual, usual, (4 * usual).min(900)]) } else { usual };
            Point { rng, per_mille }
        });
        let fires = point.rng.chance(point.per_mille, 1000);
        drop(points);
        if fires {
            self.probe(why);
        }
        fires
    }

    fn probe(&self, name: &'static str) {
        *lock(&self.probes).entry(name).or_default() += 1;
    }
}

impl SimHooks {
    #[inline]
    fn simulation(&self) -> Option<&Simulated> {
        if cfg!(feature = "quiet") { None } else { self.simulated.as_ref() }
    }

    /// No hooks: production.
    pub fn quiet() -> Arc<SimHooks> {
        Arc::new(SimHooks::default())
    }

    /// No hooks, but the disk may shorten writes (test drivers).
    pub fn shortening() -> Arc<SimHooks> {
        Arc::new(SimHooks { simulated: None, may_shorten: true })
    }

    /// Hooks drawn from `seed`: buggify points fire `buggify_per_mille` times in a thousand, some never and some more often, and all
    /// of them always at 1000; at most one bug is injected.
    pub fn simulated(seed: u64, buggify_per_mille: u64, bug: Option<InjectedBug>) -> Arc<SimHooks> {
        let simulated =
            Simulated { probes: Mutex::default(), seed, buggify_per_mille, points: Mutex::default(), bug };
        Arc::new(SimHooks { simulated: Some(simulated), may_shorten: true })
    }

    /// Whether the disk may do less than it was asked.
    pub fn may_shorten(&self) -> bool {
        self.may_shorten
    }

    /// See [`probe!`](crate::probe).
    #[inline]
    pub fn probe(&self, name: &'static str) {
        if let Some(simulated) = self.simulation() {
            simulated.probe(name);
        }
    }

    /// How often one probe was reached.
    pub fn probe_count(&self, name: &str) -> u64 {
        self.simulated.as_ref().and_then(|it| lock(&it.probes).get(name).copied()).unwrap_or(0)
    }

    /// How often each probe was reached, by name.
    pub fn probes(&self) -> BTreeMap<&'static str, u64> {
        self.simulated.as_ref().map(|simulated| lock(&simulated.probes).clone()).unwrap_or_default()
    }

    /// See [`buggify!`](crate::buggify).
    #[inline]
    pub fn buggify(&self, why: &'static str) -> bool {
        self.simulation().is_some_and(|simulated| simulated.buggify(why))
    }

    /// See [`injected_bug!`](crate::injected_bug).
    #[inline]
    pub fn is_injected(&self, bug: InjectedBug) -> bool {
        cfg!(debug_assertions) && self.simulated.as_ref().is_some_and(|it| it.bug == Some(bug))
    }
}

/// Marks a rare state.
#[macro_export]
macro_rules! probe {
    ($hooks:expr, $name:literal) => {
        $hooks.probe($name)
    };
}

/// True now and then in a simulated run: do something legal but unlikely.
#[macro_export]
macro_rules! buggify {
    ($hooks:expr, $why:literal) => {
        $hooks.buggify(concat!("buggify: ", $why))
    };
}

/// True where this bug was injected. Constant false without debug assertions.
#[macro_export]
macro_rules! injected_bug {
    ($hooks:expr, $bug:ident) => {
        $hooks.is_injected($crate::sim_hooks::InjectedBug::$bug)
    };
}

macro_rules! injected_bugs {
    ($($name:ident = $what:literal,)*) => {
        /// The injected bugs: each is one wrong line in the core that some checker must catch.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum InjectedBug { $(#[doc = $what] $name,)* }

        impl InjectedBug {
            /// All of them, in order, with what each does.
            pub const ALL: &'static [(InjectedBug, &'static str, &'static str)] =
                &[$((InjectedBug::$name, stringify!($name), $what),)*];
        }
    };
}

injected_bugs! {
    SkipLogSync = "acknowledge a commit without syncing its batch",
    AckEarly = "acknowledge a commit when its batch is submitted, before the sync completes",
    PublishBeforeInstall = "publish a commit's timestamp before its write set is in the memtable",
    RecycleLogEarly = "recycle log segments past the newer superblock instead of the older",
    FallBackToOldSuperblock = "open the older superblock when the newer one's log does not connect",
    ResurrectCutBatch = "replay a batch that comes after the first bad one",
    MissTombstoneInMerge = "drop a tombstone in the checkpoint merge instead of removing the row",
    ChunkStaysEmpty = "a scan that reads single columns of a leaf does not unpack them",
    ColumnsIgnoreDeletes = "a scan of a column leaf overlooks the deletions that are newer than it",
    RangeDeleteIgnoresNewer = "write a range tombstone over rows that were committed after the snapshot",
    RangeDeleteSparesEdges = "apply a range tombstone only to the leaves that it covers whole",
    MorselsOutOfOrder = "gather the rows of a parallel scan in another order than that of its morsels",
    ForgetCommittedReads = "forget what a SERIALIZABLE transaction read as soon as it has committed",
    SkipRecheckAfterLock = "skip the newest-version check when the lock was granted without waiting",
    LongValueOutlivesRow = "leave the parts of a long value behind when its row is deleted",
    ErasureTakesSharedValue = "erase a long value that a later version of its row shares",
    FlushForgetsVersions = "flush only the newest version of each key of a memtable",
    MovedRowIsLost = "take a row that got another key during a lock wait for deleted",
    CursorReadsLaterSnapshot = "resume a cursor in the snapshot of the statement that fetches",
    SnapshotReadUniqueCheck = "check uniqueness on the snapshot instead of the newest version",
    OnlyOldestVersionHoldsPages = "free the replaced pages that the oldest snapshot cannot see, whatever later ones see",
    FreePageEarly = "free a replaced page one superblock generation early",
    CheckpointWithoutLogSync = "write the superblock before the log up to its position is synced",
    SuperblockBeforePages = "write the superblock before the pages are synced",
    SkipDeadlockCheck = "never look for a cycle of waiting transactions",
    LoseOldestVersion = "drop the version an old snapshot still needs when the memtable is frozen",
    RollbackKeepsWrites = "ROLLBACK TO leaves the writes made after the savepoint",
    ReleaseLocksBeforeInstall = "release row locks before the commit is installed",
    FallbackKeepsWrites = "the row executor leaves its writes when it gives a statement up",
    TrialRepeatsEffects = "try rivals of a query that draws values of a sequence",
    PublishIndexEarly = "publish an index that was built online without its last catch-up",
    GinKeepsOldPostings = "leave a changed row in the posting lists of keys that it lost",
    GistSkipsPendingEntries = "search a GiST index without its pending entries",
    BrinMergeKeepsSummary = "delete a pending entry of a BRIN index without widening its zone",
    VectorUpdateIsNotIndexed = "leave the new vector of a changed row out of a vector index",
    VectorMergeLosesEntry = "delete a pending entry of a vector index without adding it to a segment",
    PreparedForgetsLocks = "recover a prepared transaction without its locks",
    SkipSchemaRerun = "keep a schema change although another committed before it had its locks",
    IgnorePageChecksum = "accept a page whose checksum differs from its pointer's",
    IgnoreIndexOnDelete = "leave the index entries of a deleted row",
    StaleFilter = "skip adding a key to the memtable's filter",
    HistoryForgetsDeletes = "keep no tombstone in the history, so that a deleted row stays visible to time travel",
    HistoryForgetsChains = "keep of each key only the version that the tree had",
    CompactionForgetsLocks = "forget the row locks that were compacted before, at each compaction",
    ShareLockIsForgotten = "let who wants to change a row have its lock, although one transaction shares it",
    UpgradeForgetsWaiters = "a holder that waits for a stronger mode takes the places of those that waited already",
    GivenUpWaitKeepsPlace = "leave the place in a lock's queue when the wait is given up",
    AdvisoryUnlockTakesAll = "giving back one mode of an advisory lock gives back the other, too",
    SpillForgetsRollback = "commit writes of a piece that were rolled back to a savepoint",
    SpillShowsOwnStatement = "let a statement see its own writes once they have left memory",
    SpillPiecesReversed = "commit the pieces of a write set as if the oldest were the newest",
    ColumnsAreNotLogged = "leave a column leaf of a spilled write set out of the log",
    ClockPutsSyncOff = "wait for the interval's sync by the clock alone, which somebody may set back",
    LeakReplacedPages = "leave what a checkpoint replaced taken in free space",
    LeakSpilledPages = "give no page of a spilled write set back",
    PoolForgetsBudget = "throw no page out of the pool",
    WritersNeverWait = "let writers go on however full the memtable is, and fold it for the log's sake only",
    RecoveryOnlySyncs = "sync what recovery read, and do not write it again",
    AbortBatchUnchecked = "refuse a batch that found the disk full without looking whether it is there",
    HistoryHidesExpiry = "let a run of the history go and say nothing of it",
    TailReadsUnsynced = "archive batches of the log before they are durable",
    TailIsRecycled = "recycle log segments that the archive has not read",
    NonceFromPageAndVersion = "derive a page's key and nonce from its version and its number",
    RotationSkipsLongValues = "retire a data key without encrypting overflow pages again",
    StreamKeepsExpiredWatch = "let a change stream wait again on a watch that a change of roles has expired",
    ErasureKeepsPreparedWrites = "leave erased rows in the history of prepared transactions",
    ErasureSkipsDroppedPartitions = "leave erased rows of dropped partitions and chunks in the change log",
    ErasureSkipsFreeSpace = "call an erasure complete without overwriting free pages",
    ErasureKeepsLog = "call an erasure complete while old log segments exist",
    ErasureKeepsObjects = "call an erasure complete while object storage has a replaced copy of the table",
    TierRemovesHeldObject = "remove an object that an older snapshot still reads",
    ChangeLogKeepsUndone = "keep in the change log what a rollback to a savepoint undid",
    ChangeLogSendsUnsynced = "send a subscriber commits that a crash may take back",
    ViewIgnoresPending = "read a maintained view without the changes that are not folded into it yet",
    ViewForgetsExpired = "compute a bucket of a continuous aggregate again without the rows of dropped chunks",
    LiveQueryMissesDeletes = "a live query overlooks the rows that were deleted",
    CacheIgnoresCommits = "answer from the result cache after a commit to one of the statement's tables",
    MonitorCountsTwice = "add the calls from before a restart to the metrics history again",
    MonitorKeepsPool = "change the memtables' budget and leave the pool's as it is",
    ShardReadsAfterSplit = "answer a read of positions that a split has given to another shard",
    ShardReadsAfterMerge = "answer a read from a shard that was merged away",
    ShardReadsUnconfirmed = "answer a read without confirming that this replica still leads",
    ShardReadSkipsIntents = "read without waiting for a write that is prepared at or before the snapshot",
    ShardCommitsBelowRead = "commit at or before a time at which the shard was read",
    ShardForgetsClock = "begin to lead a shard without a time from the oracle",
    ShardCommitsBelowPrepare = "choose a commit time before that of a prepare",
    ShardCommitsHalf = "take a prepare that must be retried for one that has succeeded",
    ShardReportsFailure = "report a failure without asking whether an earlier attempt has committed",
    ShardDecidesTwice = "commit a transaction without looking for its commit decision",
    ShardTrustsOldLocks = "accept a lock of an earlier leader",
    ShardSkipsCatchUp = "leave out of a split what was written during its copy",
    ShardMissesDeadlocks = "look for deadlocks on one node only",
    ShardIgnoresReadLease = "begin to lead a shard while the last leader may still answer reads",
    ShardLeaseLocksNothing = "grant a follower a lease without taking its lock",
    ShardMoveDropsLocks = "move a transaction to the metadata leader without its leased locks",
    ShardMoveDropsChecks = "move a transaction to the metadata leader without its deferred checks",
    ShardTrustsLostLease = "commit on a follower although its leases have ended",
    ShardExportSkipsIntents = "archive a shard's changes without waiting for prepared writes",
    ShardReusesTimestamp = "let a transaction use the answer to a request for time that was sent before it asked",
    ShardJournalAnswersEarly = "answer a replica's sync before the journal is durable",
    ShardJournalWipesUnsynced = "wipe the journal without syncing the files of the replicas",
    ShardJournalIsNotReplayed = "open the replicas without replaying the journal",
    ShardIgnoresLoggedLease = "begin to lead a shard before the read lease in its log has ended",
    ShardIgnoresStagedLocks = "grant a lock that a large transaction has moved into the shard's store",
    ShardReadSkipsStaged = "read without the committed writes that a large transaction has staged",
    ShardKeepsDeadRange = "go on skipping a range of deleted rows after a write to it",
    ShardJoinSkipsIntents = "look up the rows of a pushed-down join without waiting for prepared writes",
    ShardIgnoresReplacement = "use a timestamp without knowing of the shard that has replaced a lost one",
    ShardGivesToReplaced = "give a span up after its rows were copied to a shard that has been replaced meanwhile",
    ShardOracleSkipsFence = "begin to lead the metadata group without passing the times that the last leader closed",
    RaftLeaderCountsUnwritten = "a leader counts its own entry before that is durable",
    RaftStaleWriteVouches = "let the completion of an older write vouch for entries that were overwritten since",
    RaftCompletionsGoBack = "let a completion that comes late take back what a later one made durable",
    RaftOldAnswerCounts = "count an answer of an earlier term, from before the follower's log was cut",
    RaftUnsortedQuorum = "take the quorum's index from an unsorted list",
    RaftAppendAlwaysCuts = "let a delayed append cut what came after it",
    RaftSnapshotMatchesByIndex = "keep a log in place of a snapshot whose last entry differs",
    RaftSnapshotKeepsMembers = "keep the members of a log that a snapshot replaced",
    RaftNoSnapshotForProbe = "send no snapshot to a follower whose position is unknown",
    RaftReadBeforeOwnCommit = "give a read index before the first commit of the term",
    RaftReadDuringTransfer = "give a read index without a quorum while the leadership is handed over",
    RaftLeaseDuringTransfer = "read by the lease although the leadership was offered to another",
    RaftReadReusesRound = "let a read be confirmed by heartbeats from before it was asked",
    RaftJointIgnoresOutgoing = "decide by the new voters alone in a joint configuration",
    RaftLeaveUncommittedJoint = "take a change of members into effect when it is appended by the leader, and leave it at once",
    RaftLearnerNeverVotes = "a learner that was promoted and does not know it refuses to vote",
    RaftPreVotesRefuseForEver = "refuse pre-votes of one's own next term after having voted in this one",
    RaftVoteIgnoresLog = "vote for a candidate whose log lacks committed entries",
    RaftRemovedIsSilent = "a node that knows that it was removed answers nobody",
    ReplicaIgnoresLogHash = "follow a leader whose committed entries are not one's own",
    ReplicaTrustsAnyClock = "commit at a time that the other nodes' clocks contradict",
    ReplicaLeadsWhileStalled = "go on leading while a write to the log does not end",
    ReplicaRemovesUnchecked = "remove a voter although the others are no quorum",
    ReplicaAnswersUnsynced = "answer for entries when they are written, not when they are synced",
    ReplicaRecoveryAppliesAll = "apply at recovery what the log has, committed or not",
    ReplicaDamageIsShorterLog = "take a damaged batch that was synced for the end of the log",
    ReplicaRepairsWithOldRows = "replace a damaged page by rows that are older than the tree",
    ReplicaStaysFull = "never write again once the disk was full",
    TriggerSkipsLastRow = "fire no AFTER trigger for the last of several rows",
}
