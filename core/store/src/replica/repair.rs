//! A node with damaged pages mends them while it runs. No other node has the same pages, so it borrows the rows that they stood for
//! ([`super::loan`]), and a checkpoint puts those in their place.
//!
//! - D1: the rows are those of a time at which this node had applied all that its trees hold, and which it has reached itself before they
//!   go into them. Whatever has changed since lies in the layers and the log, over them: as with a checkpoint in parts.
//! - D2: a node that cannot be mended halts with XX001, if two others vote: then it can be replaced. One whose peers are away waits for them.

use super::group::kept_for_a_part;
use super::loan::{Borrowed, RANGE_COUNT_MAX, Range};
use super::{Replica, State, Topic};
use crate::log::format::{Operation, first_operation};
use crate::observe::CheckpointReason;
use crate::pages::{Beside, Damage, HistoryPlan, RunCursor, RunEntry, StoreState};
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Cx, Duty, Error, Result, SqlState, Timestamp, injected_bug, probe};
use std::sync::Arc;

/// Damage that is still there, or there again, after so many attempts stays.
const ATTEMPT_COUNT_MAX: usize = 3;
/// Ticks between two examinations, at least.
const REST_TICKS: u64 = 10;
/// Ticks that the node may take to reach the time of the rows (D1).
const PATIENCE_TICKS: u64 = 100;

#[derive(Default)]
pub(super) struct Repairing {
    /// Damage was met, and may yet be mended.
    is_under_way: bool,
    /// It could not be, and nobody can take this node's place.
    is_given_up: bool,
    /// Since the node was opened.
    pub page_count: u64,
}

impl State {
    fn can_be_replaced(&self) -> bool {
        self.node.membership().voters.iter().filter(|id| **id != self.node.id()).count() >= 2
    }
}

impl Store {
    /// Whether it is no use to try again what has failed so.
    pub(super) fn is_fatal(&self, replica: &Replica, error: &Error) -> bool {
        self.is_poisoned() || error.duty() == Duty::Corrupt && !self.is_repairing(&lock(&replica.state))
    }

    /// Or about to.
    pub(super) fn is_repairing(&self, state: &State) -> bool {
        let has_hope = !state.repairing.is_given_up || state.can_be_replaced();
        state.repairing.is_under_way || self.pages.is_suspect() && has_hope
    }

    /// Runs until the node halts.
    pub(super) async fn repair_pages(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let begin = |state: &mut State| {
                state.repairing.is_under_way = self.is_repairing(state);
                state.repairing.is_under_way.then_some(state.ticks)
            };
            let begun = replica.until(Topic::Repair, begin).await?;
            let repaired = self.repair(cx, replica).await;
            let is_hopeless = repaired.as_ref().is_err_and(|it| it.duty() == Duty::Corrupt);
            if is_hopeless && lock(&replica.state).can_be_replaced() {
                return repaired;
            }
            // Readers of old snapshots may meet the same damage again and again: looking takes no more than half of the time.
            let end = replica.with(|state| {
                state.repairing.is_under_way = repaired.is_err() && !is_hopeless;
                state.repairing.is_given_up = is_hopeless;
                state.ticks + REST_TICKS.max(state.ticks - begun)
            });
            replica.until(Topic::Repair, |state| (state.ticks >= end).then_some(())).await?;
        }
    }

    /// Errors: XX001 where there is no hope; the disk's, and 57P03, where there is.
    async fn repair(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut attempt_count = 0;
        while let Some(damage) = self.find_damage(cx).await? {
            if attempt_count == ATTEMPT_COUNT_MAX {
                return Err(damage);
            }
            attempt_count += 1;
            let _guard = self.checkpointing.enter().await;
            self.refuse_if_closed()?;
            self.replace_lost_pages(cx, replica).await.map_err(|error| match error.duty() {
                Duty::Corrupt => Error::corrupt(format!("{}, and {}", damage.message(), error.message())),
                _ => error,
            })?;
            // The older generation has them too.
            self.write_both_generations(cx, false).await?;
        }
        Ok(())
    }

    /// Only checksums and structure count: what is wrong in the rows themselves is wrong on every node.
    async fn find_damage(self: &Arc<Self>, cx: &Cx) -> Result<Option<Error>> {
        self.pages.set_suspect(false);
        // It reads what large commits have spilled, and writes superblocks and free space anew.
        match self.checkpoint_for(cx, CheckpointReason::Requested).await {
            Err(error) if error.duty() == Duty::Corrupt => return Ok(Some(error)),
            Err(error) if error.code() != SqlState::DISK_FULL => return Err(error),
            _ => {}
        }
        let mut first = None;
        self.check(cx, &mut |finding| _ = first.get_or_insert(finding)).await?;
        Ok(first.map(|it| Error::corrupt(it.to_string())))
    }

    /// Inside the checkpoints' gate.
    async fn replace_lost_pages(&self, cx: &Cx, replica: &Replica) -> Result<()> {
        let damage = self.pages.survey(cx, self.checkpoint_metadata.get().map(|it| it.tree())).await?;
        if damage.page_count == 0 {
            return Ok(());
        }
        if damage.lost.len() > RANGE_COUNT_MAX {
            return Err(Error::corrupt(format!("so are {} more pages", damage.page_count - 1)));
        }
        if replica.has_unlogged_layers() {
            return Err(Error::corrupt("a snapshot waits to be written"));
        }
        let since = match injected_bug!(self.hooks, ReplicaRepairsWithOldRows) {
            true => self.history_since(),
            false => self.views.published(),
        };
        let borrowed = replica.borrow(damage.lost.iter().map(Range::of).collect(), since).await?;
        let end = lock(&replica.state).ticks + PATIENCE_TICKS;
        let has_reached = || self.views.published() >= borrowed.timestamp;
        replica.until(Topic::Repair, |state| (has_reached() || state.ticks >= end).then_some(())).await?;
        if has_reached() {
            self.merge_borrowed(cx, &damage, &borrowed)
                .await
                .inspect_err(|it| self.poison_if_pages_are(it))?;
            probe!(self.hooks, "replica: damaged pages are replaced");
            lock(&replica.state).repairing.page_count += damage.page_count;
        }
        Ok(())
    }

    /// D1.
    async fn merge_borrowed(&self, cx: &Cx, damage: &Damage, borrowed: &Borrowed) -> Result<()> {
        let (old, (_, new)) = (self.pages.newest_state(), self.freeze_for_checkpoint());
        let group = old.group.as_deref().zip(new.group.as_deref());
        let state =
            StoreState { group: group.map(|(old, new)| kept_for_a_part(old, new)).transpose()?, ..old };
        let history = HistoryPlan { to: new.commit_timestamp, ..HistoryPlan::default() };
        let beside =
            Beside { dropped_trees: &[], history: &history, checkpoint_metadata: None, damage: Some(damage) };
        let mut run = BorrowedRun { rest: &borrowed.operations, timestamp: borrowed.timestamp };
        // What is applied is durable (G1).
        self.pages.checkpoint(cx, &mut run, beside, state, Box::pin(async { Ok(()) })).await?;
        self.show_merged(&[]);
        Ok(())
    }
}

struct BorrowedRun<'a> {
    rest: &'a [u8],
    timestamp: Timestamp,
}

impl RunCursor for BorrowedRun<'_> {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let (Operation::Put { tree, key, value }, _) = first_operation(self.rest)? else { return None };
        Some(RunEntry { tree, key, timestamp: self.timestamp, value: Some(value) })
    }

    fn advance(&mut self) {
        self.rest = first_operation(self.rest).map_or(&[], |it| it.1);
    }
}
