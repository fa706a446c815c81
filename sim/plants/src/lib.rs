//! The planted bugs' runner: checks the checkers. This package alone enables `orrery-base/plants`, and it is outside
//! the default members, so no other build carries a planted bug.

use orrery_base::world::Plant;
use orrery_sim::{Door, SeedOptions, SeedOutcome, run_watched};

/// What one plant came to.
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
pub const QUICK: &[Plant] = &[
    Plant::SkipLogSync,
    Plant::AckEarly,
    Plant::PublishBeforeInstall,
    Plant::ResurrectCutBatch,
    Plant::MissTombstoneInMerge,
    Plant::ForgetCommittedReads,
    Plant::FreePageEarly,
    Plant::CheckpointWithoutLogSync,
    Plant::SuperblockBeforePages,
    Plant::SkipDeadlockCheck,
    Plant::LoseOldestVersion,
    Plant::RollbackKeepsWrites,
    Plant::ReleaseLocksBeforeInstall,
    Plant::StaleFilter,
    Plant::HistoryForgetsDeletes,
    Plant::HistoryForgetsChains,
    Plant::RaftLeaderCountsUnwritten,
    Plant::RaftUnsortedQuorum,
    Plant::RaftAppendAlwaysCuts,
    Plant::RaftNoSnapshotForProbe,
    Plant::RaftReadBeforeOwnCommit,
    Plant::RaftJointIgnoresOutgoing,
    Plant::RaftVoteIgnoresLog,
];
/// Seeds for each of them.
pub const QUICK_SEED_COUNT: u64 = 100;

/// Plants one bug and runs seeds from 0 until a checker catches it, at most `seed_count_max`. The seeds must pass without
/// the bug, which the ordinary runs see to.
pub fn hunt(plant: Plant, seed_count_max: u64) -> Finding {
    let (_, name, what) = *Plant::ALL.iter().find(|(it, _, _)| *it == plant).expect("every plant is listed");
    let doors = [("Raft", Door::Raft), ("Replica", Door::Cluster)];
    let door = doors.into_iter().find(|it| name.starts_with(it.0)).map(|it| it.1);
    let options = SeedOptions { plant: Some(plant), door, ..SeedOptions::default() };
    let caught = (0..seed_count_max).find_map(|seed| {
        let outcome = run_watched(seed, &options).outcome;
        (outcome != SeedOutcome::Pass).then_some((seed + 1, outcome))
    });
    Finding { name, what, caught }
}
