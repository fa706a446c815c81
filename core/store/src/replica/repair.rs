//! Online repair of damaged pages.
//!
//! Each node checkpoints on its own, so no peer has the same pages. The node therefore fetches the rows that
//! the damaged pages held ([`super::fetch`]), and a checkpoint writes them in place of those pages.
//!
//! - REPAIR1: the fetched rows are read at a timestamp that is no older than this node's trees, and the node
//!   has applied that timestamp before it merges them. Later changes are in the memtables and the log, which
//!   override the trees, as after a checkpoint in parts.
//! - REPAIR2: a node that cannot be repaired halts with XX001 if two other nodes vote, because it can then be
//!   replaced. A node whose peers are unreachable waits for them.

use super::Replicator;
use super::fetch::{FetchedRows, RANGE_COUNT_MAX, Range};
use super::group::group_state_for_part;
use super::{Replica, State, Topic};
use crate::log::format::{Operation, first_operation};
use crate::observe::CheckpointReason;
use crate::pages::{CheckpointExtras, Damage, HistoryPlan, RunCursor, RunEntry, StoreState};
use orrery_base::task::lock;
use orrery_base::{Cx, Duty, Error, Result, SqlState, Timestamp, injected_bug, probe};

/// Damage that remains or returns after this many attempts counts as permanent.
const ATTEMPT_COUNT_MAX: usize = 3;
/// The minimum pause between two scans for damage, in ticks.
const REST_TICKS: u64 = 10;
/// How many ticks the node may take to apply the timestamp of the fetched rows (REPAIR1).
const TIMEOUT_TICKS: u64 = 100;

#[derive(Default)]
pub(super) struct RepairState {
    pub phase: RepairPhase,
    /// The number of pages repaired since the node was opened.
    pub page_count: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RepairPhase {
    #[default]
    Idle,
    /// Damage was found, and may still be repaired.
    InProgress,
    /// The damage is permanent, and the node keeps running because the cluster cannot replace it (REPAIR2).
    Failed,
}

impl State {
    fn can_be_replaced(&self) -> bool {
        self.node.membership().voters.iter().filter(|id| **id != self.node.id()).count() >= 2
    }
}

impl Replicator<'_> {
    /// Whether it is pointless to retry work that failed with this error.
    pub(super) fn is_fatal(self, replica: &Replica, error: &Error) -> bool {
        self.store.is_poisoned() || error.duty() == Duty::Corrupt && !self.is_repairing(&lock(&replica.state))
    }

    /// Whether a repair is in progress or about to start.
    pub(super) fn is_repairing(self, state: &State) -> bool {
        match state.repairing.phase {
            RepairPhase::Idle => self.store.pages.is_suspect(),
            RepairPhase::InProgress => true,
            RepairPhase::Failed => self.store.pages.is_suspect() && state.can_be_replaced(),
        }
    }

    /// The background task that repairs pages. Runs until the node halts.
    pub(super) async fn repair_pages(self, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let begin = |state: &mut State| {
                self.is_repairing(state).then(|| {
                    state.repairing.phase = RepairPhase::InProgress;
                    state.ticks
                })
            };
            let begun = replica.until(Topic::Repair, begin).await?;
            let repaired = self.repair(cx, replica).await;
            let is_permanent = repaired.as_ref().is_err_and(|it| it.duty() == Duty::Corrupt);
            if is_permanent && lock(&replica.state).can_be_replaced() {
                return repaired;
            }
            // Readers of old snapshots may hit the same damage again and again, so scanning is limited to
            // half of the time.
            let end = replica.with(|state| {
                assert_eq!(state.repairing.phase, RepairPhase::InProgress, "one task repairs pages");
                state.repairing.phase = match repaired {
                    Ok(()) => RepairPhase::Idle,
                    Err(_) if is_permanent => RepairPhase::Failed,
                    Err(_) => RepairPhase::InProgress,
                };
                state.ticks + REST_TICKS.max(state.ticks - begun)
            });
            replica.until(Topic::Repair, |state| (state.ticks >= end).then_some(())).await?;
        }
    }

    /// Errors: XX001 if the damage is permanent; disk errors and 57P03 if a retry may succeed.
    async fn repair(self, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut attempt_count = 0;
        while let Some(damage) = self.find_damage(cx).await? {
            if attempt_count == ATTEMPT_COUNT_MAX {
                return Err(damage);
            }
            attempt_count += 1;
            let _guard = self.store.checkpointing.enter().await;
            self.store.refuse_if_closed()?;
            self.replace_lost_pages(cx, replica).await.map_err(|error| match error.duty() {
                Duty::Corrupt => Error::corrupt(format!("{}, and {}", damage.message(), error.message())),
                _ => error,
            })?;
            // The older superblock still points to the damaged pages.
            self.store.write_both_generations(cx, false).await?;
        }
        Ok(())
    }

    /// Checks only checksums and structure, because an error in the rows themselves is the same on every
    /// node.
    async fn find_damage(self, cx: &Cx) -> Result<Option<Error>> {
        self.store.pages.set_suspect(false);
        // A checkpoint reads the pages that large commits have spilled, and rewrites the superblocks and the
        // free-space map.
        match self.store.checkpoint_for(cx, CheckpointReason::Requested).await {
            Err(error) if error.duty() == Duty::Corrupt => return Ok(Some(error)),
            Err(error) if error.code() != SqlState::DISK_FULL => return Err(error),
            _ => {}
        }
        let mut first = None;
        self.store.check(cx, &mut |finding| _ = first.get_or_insert(finding)).await?;
        Ok(first.map(|it| Error::corrupt(it.to_string())))
    }

    async fn replace_lost_pages(self, cx: &Cx, replica: &Replica) -> Result<()> {
        assert!(self.store.checkpointing.is_taken(), "no checkpoint runs between the survey and the repair");
        let damage =
            self.store.pages.survey(cx, self.store.checkpoint_metadata.get().map(|it| it.tree())).await?;
        if damage.page_count == 0 {
            return Ok(());
        }
        if damage.lost.len() > RANGE_COUNT_MAX {
            return Err(Error::corrupt(format!("so are {} more pages", damage.page_count - 1)));
        }
        if replica.has_unlogged_layers() {
            return Err(Error::corrupt("a snapshot waits to be written"));
        }
        let since = match injected_bug!(self.store.hooks, ReplicaRepairsWithOldRows) {
            true => self.store.history_since(),
            false => self.store.views.published(),
        };
        let fetched = replica.fetch_rows(damage.lost.iter().map(Range::of).collect(), since).await?;
        let end = lock(&replica.state).ticks + TIMEOUT_TICKS;
        let has_reached = || self.store.views.published() >= fetched.timestamp;
        replica.until(Topic::Repair, |state| (has_reached() || state.ticks >= end).then_some(())).await?;
        if has_reached() {
            self.merge_fetched(cx, &damage, &fetched)
                .await
                .inspect_err(|it| self.store.poison_if_pages_are(it))?;
            probe!(self.store.hooks, "replica: damaged pages are replaced");
            lock(&replica.state).repairing.page_count += damage.page_count;
        }
        Ok(())
    }

    /// Writes the fetched rows into the trees.
    async fn merge_fetched(self, cx: &Cx, damage: &Damage, fetched: &FetchedRows) -> Result<()> {
        let (old, (_, new)) = (self.store.pages.newest_state(), self.store.freeze_for_checkpoint());
        assert!(
            fetched.timestamp <= new.commit_timestamp,
            "the node has applied the fetched rows' timestamp (REPAIR1)"
        );
        let group = old.group.as_deref().zip(new.group.as_deref());
        let state =
            StoreState { group: group.map(|(old, new)| group_state_for_part(old, new)).transpose()?, ..old };
        let history = HistoryPlan { to: new.commit_timestamp, ..HistoryPlan::default() };
        let extras = CheckpointExtras {
            dropped_trees: &[],
            history: &history,
            checkpoint_metadata: None,
            damage: Some(damage),
        };
        let mut run = FetchedRun { rest: &fetched.operations, timestamp: fetched.timestamp };
        // The log needs no fsync first, because everything that is applied is already durable (REPL1).
        self.store.pages.checkpoint(cx, &mut run, extras, state, Box::pin(async { Ok(()) })).await?;
        self.store.show_merged(&[]);
        Ok(())
    }
}

struct FetchedRun<'a> {
    rest: &'a [u8],
    timestamp: Timestamp,
}

impl RunCursor for FetchedRun<'_> {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let (Operation::Put { tree, key, value }, _) = first_operation(self.rest)? else { return None };
        Some(RunEntry { tree, key, timestamp: self.timestamp, value: Some(value) })
    }

    fn advance(&mut self) {
        self.rest = first_operation(self.rest).map_or(&[], |it| it.1);
    }
}
