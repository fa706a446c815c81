//! What a leader does unasked. It ends the transactions of coordinators that are gone, follows the map with its
//! members and its leadership, and deletes the rows that it has given away.

use super::rows::Descriptor;
use super::staged::Phase;
use super::{Leader, State};
use crate::host::Volume;
use crate::key::{Decision, TxnId};
use crate::message::{Call, ShardResult, Stop};
use crate::wait::unless;
use orrery_base::{Cx, SqlState, probe};
use orrery_store::{ClusterStatus, Member, MemberStatus, NodeNumber};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A transaction's node is asked about it so often.
const CHECK_TICKS: u64 = 4;
/// A node that misses so many calls in a row is taken for dead.
const MISSED_CALL_COUNT: usize = 3;
/// A follower that lacks more entries would make a hand-over slow.
const HAND_OVER_LAG_MAX: u64 = 64;

/// The tasks that are under way.
#[derive(Default)]
pub(super) struct Running {
    /// The transactions that the shard had at the last check.
    seen: BTreeSet<TxnId>,
    checks: BTreeSet<TxnId>,
    has_job: bool,
    /// A leader begins no job before it has served for a while, since a job that fails may end it.
    ticks: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Job {
    HandOver(NodeNumber),
    Remove(NodeNumber),
    DeleteForeignRows,
}

impl State {
    fn transactions(&self) -> impl Iterator<Item = TxnId> {
        self.locks.participants().chain(self.staged.records().map(|record| record.txn))
    }

    /// Returns the transactions that have lasted from one check to the next, and are not being checked.
    fn take_due_checks(&mut self) -> Vec<TxnId> {
        if !self.upkeep.ticks.is_multiple_of(CHECK_TICKS) {
            return Vec::new();
        }
        let present = BTreeSet::from_iter(self.transactions());
        let lasting = &present & &self.upkeep.seen;
        self.upkeep.seen = present;
        lasting.into_iter().filter(|txn| self.upkeep.checks.insert(*txn)).collect()
    }
}

impl Leader {
    /// Returns whether the leader has work that needs its group awake.
    pub fn tick(self: &Arc<Self>, volume: Volume, status: &ClusterStatus) -> bool {
        if self.member.leading_term() != Some(self.term) {
            self.end();
        }
        // This drops the wakers of those who no longer wait.
        self.has_ended.notify(|_| {});
        let has_due_job = self.due_job(status).is_some();
        let due_checks = self.state.notify(|state| {
            state.meter.tick();
            state.upkeep.ticks += 1;
            state.take_due_checks()
        });
        for txn in due_checks {
            let leader = self.clone();
            self.router.spawn(volume, |cx| async move {
                let outcome = leader.end_if_abandoned(&cx, txn).await;
                leader.router.record_job(&cx, "abandoned transaction cleanup", outcome);
                leader.state.with(|state| state.upkeep.checks.remove(&txn));
            });
        }
        let claim_job = |State { upkeep, .. }: &mut State| {
            upkeep.ticks > self.router.silence_ticks() && !std::mem::replace(&mut upkeep.has_job, true)
        };
        if has_due_job && self.state.with(claim_job) {
            let leader = self.clone();
            self.router.spawn(volume, |cx| async move {
                leader.router.record_job(&cx, "shard upkeep", leader.do_job(&cx).await);
                leader.state.with(|state| state.upkeep.has_job = false);
            });
        }
        let is_busy =
            self.state.with(|state| state.writer_count > 0 || state.transactions().next().is_some());
        is_busy || has_due_job || self.maintenance.is_taken()
    }

    /// To err here only fails a transaction that could have committed.
    async fn end_if_abandoned(&self, cx: &Cx, txn: TxnId) -> ShardResult<()> {
        let staged_phase =
            || self.state.with(|state| state.staged.get(txn).map(|record| record.phase.clone()));
        // A leader that takes over a commit applies it without being asked.
        if let Some(Phase::Committed { time, .. }) = staged_phase() {
            return self.end_transaction(cx, txn, Decision::Commit { time }).await;
        }
        for _ in 0..MISSED_CALL_COUNT {
            match self.router.call(cx, txn.owner.node(), Call::IsRunning { owner: txn.owner }).await? {
                Some(true) => return Ok(()),
                Some(false) => break,
                None => {}
            }
        }
        if staged_phase().is_some() {
            self.discard_unprepared(cx, txn).await?;
        }
        let primary = self.state.notify(|state| match state.staged.get(txn).map(|record| &record.phase) {
            Some(Phase::Prepared { primary, .. }) => Some(primary.clone()),
            Some(_) => None,
            None => {
                state.locks.release_all(txn);
                state.locks.intents_of(txn).next().map(|intent| intent.primary.clone())
            }
        });
        let Some(primary) = primary else { return Ok(()) };
        let decision = match self.router.abort(cx, txn, &primary).await {
            // A decision is kept as long as an intent needs it, and the transaction is too old to get one.
            Err(error) if error.code() == SqlState::SNAPSHOT_TOO_OLD => Decision::ABORT,
            decision => decision?,
        };
        match decision {
            Decision::Commit { .. } => probe!(cx.hooks(), "shards: an abandoned transaction had committed"),
            Decision::Abort {} => probe!(cx.hooks(), "shards: an abandoned transaction is aborted"),
        }
        self.end_transaction(cx, txn, decision).await
    }

    fn due_job(&self, status: &ClusterStatus) -> Option<Job> {
        let map = self.router.map();
        let shard = map.shard(self.shard)?;
        let staying = shard.staying();
        let voter =
            |node: NodeNumber| status.members.iter().find(|member| member.number == node && member.is_voter);
        let can_lead = |member: &MemberStatus| status.can_take_over(member, HAND_OVER_LAG_MAX);
        // A leader whose replica is leaving takes any successor.
        let others = staying.iter().copied().filter(|_| !staying.contains(&status.number));
        let mut candidates =
            std::iter::once(shard.preferred).chain(others).filter(|node| *node != status.number);
        if let Some(successor) = candidates.find(|node| voter(*node).is_some_and(can_lead)) {
            return Some(Job::HandOver(successor));
        }
        if staying.iter().all(|node| voter(*node).is_some()) {
            let is_extra =
                |member: &&MemberStatus| member.number != status.number && !staying.contains(&member.number);
            // Silent members go first, so that the others keep a majority.
            if let Some(extra) = status.members.iter().filter(is_extra).min_by_key(|member| member.is_heard) {
                return Some(Job::Remove(extra.number));
            }
        }
        let has_waste = |State { descriptor, .. }: &mut State| {
            descriptor.has_foreign_rows && descriptor.incoming.is_none() && !descriptor.span.is_empty()
        };
        self.state.with(has_waste).then_some(Job::DeleteForeignRows)
    }

    async fn do_job(&self, cx: &Cx) -> ShardResult<()> {
        let Some(_maintenance) = self.maintenance.try_enter() else { return Ok(()) };
        // The members are read first, so that the map knows all who were added.
        let status = self.member.status();
        let is_current = self.router.fetch_map(cx).await?;
        match self.due_job(&status).filter(|_| is_current) {
            Some(Job::HandOver(node)) => self.hand_over(cx, Some(node)).await,
            Some(Job::Remove(node)) => self.remove_member(node).await,
            Some(Job::DeleteForeignRows) => {
                self.delete_foreign_rows(cx).await?;
                // Until the checkpoint, the deleted rows count in the shard's size.
                self.store.checkpoint(cx).await?;
                self.store_descriptor(cx, Descriptor { has_foreign_rows: false, ..self.descriptor()? }).await
            }
            None => Ok(()),
        }
    }

    async fn remove_member(&self, node: NodeNumber) -> ShardResult<()> {
        let Err(error) = self.member.remove(node).await else { return Ok(()) };
        // The job was chosen before the map was fetched. Meanwhile an earlier removal may have taken effect,
        // or another replica may have come to lead, and neither is a failure.
        if self.member.status().members.iter().all(|member| member.number != node) {
            return Ok(());
        }
        match self.member.leading_term() == Some(self.term) {
            true => Err(error.into()),
            false => Err(Stop::Retry),
        }
    }

    /// Hands the leadership to any other voter, because the node stops.
    pub async fn resign(&self, cx: &Cx) {
        match self.maintenance.try_enter() {
            Some(_maintenance) => {
                self.router.record_job(cx, "shard handover", self.hand_over(cx, None).await)
            }
            None => self.router.record_job(cx, "shard handover", self.member.transfer(None).await),
        }
    }

    async fn hand_over(&self, cx: &Cx, to: Option<NodeNumber>) -> ShardResult<()> {
        let _frozen = self.freeze(cx).await?;
        probe!(cx.hooks(), "shards: a leader hands over");
        let limit = self.router.sleep(cx, 2 * self.router.silence_ticks() * Member::TICK_MICROS);
        // However it ends, this node either no longer leads, or finds the job due again.
        drop(unless(limit, unless(self.member.leadership_changed(true), self.member.transfer(to))).await);
        Ok(())
    }
}
