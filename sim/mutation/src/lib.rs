//! Mutation testing of the simulator: each injected bug must be caught by a checker. Builds with debug assertions have the bugs; release
//! builds do not.

use orrery_base::sim_hooks::InjectedBug;
use orrery_sim::{SeedOptions, SeedOutcome, Workload, run_seed};

/// What one injected bug came to.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The bug's name.
    pub name: &'static str,
    /// What it does.
    pub what: &'static str,
    /// Seeds run until it was caught, and how; `None` when it was not.
    pub caught: Option<(u64, SeedOutcome)>,
}

/// The bugs that the first hundred seeds are sure to find: for a check at every change.
pub const QUICK: &[InjectedBug] = &[
    InjectedBug::ErasureKeepsLog,
    InjectedBug::SkipLogSync,
    InjectedBug::AckEarly,
    InjectedBug::PublishBeforeInstall,
    InjectedBug::ResurrectCutBatch,
    InjectedBug::MissTombstoneInMerge,
    InjectedBug::ForgetCommittedReads,
    InjectedBug::FreePageEarly,
    InjectedBug::CompactionForgetsLocks,
    InjectedBug::CheckpointWithoutLogSync,
    InjectedBug::SuperblockBeforePages,
    InjectedBug::SkipDeadlockCheck,
    InjectedBug::LoseOldestVersion,
    InjectedBug::RollbackKeepsWrites,
    InjectedBug::ReleaseLocksBeforeInstall,
    InjectedBug::StaleFilter,
    InjectedBug::NonceFromPageAndVersion,
    InjectedBug::HistoryForgetsDeletes,
    InjectedBug::HistoryForgetsChains,
    InjectedBug::ErasureTakesSharedValue,
    InjectedBug::LongValueOutlivesRow,
    InjectedBug::RaftLeaderCountsUnwritten,
    InjectedBug::RaftUnsortedQuorum,
    InjectedBug::RaftAppendAlwaysCuts,
    InjectedBug::RaftNoSnapshotForProbe,
    InjectedBug::RaftReadBeforeOwnCommit,
    InjectedBug::RaftJointIgnoresOutgoing,
    InjectedBug::RaftVoteIgnoresLog,
    InjectedBug::MovedRowIsLost,
    InjectedBug::CursorReadsLaterSnapshot,
    InjectedBug::ReplicaAnswersUnsynced,
    InjectedBug::ShardReadSkipsIntents,
    InjectedBug::ShardCommitsBelowRead,
];
/// Seeds for each of them.
pub const QUICK_SEED_COUNT: u64 = 100;

/// Injects one bug and runs seeds from 0 until a checker catches it, at most `seed_count_max`. The seeds must pass without
/// the bug, which the ordinary runs see to.
pub fn run_until_caught(bug: InjectedBug, seed_count_max: u64) -> Finding {
    let (_, name, what) =
        *InjectedBug::ALL.iter().find(|(it, _, _)| *it == bug).expect("every bug is listed");
    let workloads = [
        ("StreamKeeps", Workload::Everything),
        ("ErasureKeepsPrepared", Workload::Everything),
        ("ErasureSkipsDropped", Workload::Everything),
        ("Raft", Workload::Raft),
        ("Replica", Workload::Cluster),
        ("Shard", Workload::Shards),
        ("Tail", Workload::KeyValue),
        ("Gin", Workload::Bookings),
        ("Gist", Workload::Bookings),
        ("Brin", Workload::Bookings),
        ("Trigger", Workload::Bookings),
        ("Prepared", Workload::Bookings),
        ("MovedRow", Workload::Bookings),
        ("CursorReads", Workload::Bookings),
        ("Vector", Workload::Vectors),
        ("Columns", Workload::Columns),
        ("ChunkStaysEmpty", Workload::Columns),
        ("RangeDelete", Workload::Columns),
        ("Tier", Workload::Columns),
        ("Morsels", Workload::Columns),
        ("ChangeLog", Workload::Changes),
        ("ViewIgnores", Workload::Changes),
        ("ViewForgets", Workload::Changes),
        ("LiveQuery", Workload::Changes),
        ("CacheIgnores", Workload::Changes),
        ("Erasure", Workload::Erasure),
        ("LongValue", Workload::Erasure),
        ("Monitor", Workload::Forecasts),
        ("Trial", Workload::Tuning),
        ("Nonce", Workload::KeyValue),
        ("Rotation", Workload::Erasure),
    ];
    let workload = workloads.into_iter().find(|it| name.starts_with(it.0)).map(|it| it.1);
    let options = SeedOptions { bug: Some(bug), workload, ..SeedOptions::default() };
    let caught = (0..seed_count_max).filter(|seed| can_meet(bug, *seed)).find_map(|seed| {
        let outcome = run_seed(seed, &options).outcome;
        (outcome != SeedOutcome::Pass).then_some((seed + 1, outcome))
    });
    Finding { name, what, caught }
}

/// Whether the seed's configuration lets the bug show. The other seeds are not worth their time.
fn can_meet(bug: InjectedBug, seed: u64) -> bool {
    match bug {
        InjectedBug::TailReadsUnsynced | InjectedBug::TailIsRecycled => orrery_sim::seed::is_archived(seed),
        InjectedBug::WritersNeverWait => orrery_sim::seed::floods_memtable(seed),
        _ => true,
    }
}
