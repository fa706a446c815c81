//! What a leader does unasked: it ends the transactions of coordinators that are gone, follows the map with its members and its leadership,
//! and deletes the rows that it has given away.

use super::Leader;
use super::rows::Descriptor;
use crate::host::Volume;
use crate::key::TxnId;
use crate::message::{Call, Reply, Served};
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

impl Leader {
    /// Returns whether it has work that needs its group awake.
    pub fn tick(self: &Arc<Self>, volume: Volume, status: &ClusterStatus) -> bool {
        let (job, has_lost_term) = (self.due_job(status), self.member.leading_term() != Some(self.term));
        let (due, starts_job, is_busy) = self.state.notify(|state| {
            state.has_ended |= has_lost_term;
            state.meter.tick();
            state.upkeep.ticks += 1;
            let mut due = Vec::new();
            for (txn, participant) in &mut state.locks.participants {
                participant.unconfirmed_ticks += 1;
                if participant.unconfirmed_ticks >= CHECK_TICKS && state.upkeep.checks.insert(*txn) {
                    participant.unconfirmed_ticks = 0;
                    due.push(*txn);
                }
            }
            let may_start = job.is_some() && state.upkeep.ticks > self.router.silence_ticks();
            let starts_job = may_start && !std::mem::replace(&mut state.upkeep.has_job, true);
            (due, starts_job, state.writer_count > 0 || !state.locks.participants.is_empty())
        });
        for txn in due {
            let leader = self.clone();
            self.router.spawn(volume, |cx| async move {
                leader.router.record_job(
                    &cx,
                    "abandoned transaction cleanup",
                    leader.end_if_abandoned(&cx, txn).await,
                );
                leader.state.with(|it| it.upkeep.checks.remove(&txn));
            });
        }
        if starts_job {
            let leader = self.clone();
            self.router.spawn(volume, |cx| async move {
                leader.router.record_job(&cx, "shard upkeep", leader.do_job(&cx).await);
                leader.state.with(|it| it.upkeep.has_job = false);
            });
        }
        is_busy || job.is_some() || self.maintenance.is_taken()
    }

    /// To err here only fails a transaction that could have committed.
    async fn end_if_abandoned(&self, cx: &Cx, txn: TxnId) -> Served<()> {
        for _ in 0..MISSED_CALL_COUNT {
            match self.router.call(cx, txn.owner.node(), Call::IsRunning { owner: txn.owner }).await? {
                Some(Reply::Done {}) => return Ok(()),
                Some(_) => break,
                None => {}
            }
        }
        let anchor = self.state.notify(|state| {
            state.locks.release_all(txn);
            state.locks.participants.get(&txn)?.intents.values().next().map(|it| it.anchor.clone())
        });
        let Some(anchor) = anchor else { return Ok(()) };
        let verdict = match self.router.abort(cx, txn, &anchor).await {
            // A verdict is kept as long as an intent needs it, and the transaction is too old to get one.
            Err(error) if error.code() == SqlState::SNAPSHOT_TOO_OLD => None,
            verdict => verdict?,
        };
        match verdict {
            Some(_) => probe!(cx.hooks(), "shards: an abandoned transaction had committed"),
            None => probe!(cx.hooks(), "shards: an abandoned transaction is aborted"),
        }
        self.resolve(cx, txn, verdict).await
    }

    fn due_job(&self, status: &ClusterStatus) -> Option<Job> {
        let map = self.router.map();
        let shard = map.shard(self.shard)?;
        let staying = shard.staying();
        let is_near = |it: &MemberStatus| {
            it.progress
                .is_some_and(|it| it.1 == "replicate" && it.0 + HAND_OVER_LAG_MAX >= status.commit_index)
        };
        let can_lead = |node: &NodeNumber| {
            status.members.iter().any(|it| it.number == *node && it.is_voter && it.is_fit && is_near(it))
        };
        let others = staying.iter().copied().filter(|_| !staying.contains(&status.number));
        let successor =
            std::iter::once(shard.preferred).chain(others).filter(|it| *it != status.number).find(can_lead);
        let all_vote =
            staying.iter().all(|node| status.members.iter().any(|it| it.number == *node && it.is_voter));
        let extra = status
            .members
            .iter()
            .filter(|it| all_vote && it.number != status.number && !staying.contains(&it.number));
        let has_waste = |it: &Descriptor| it.has_foreign_rows && it.incoming.is_none() && !it.span.is_empty();
        successor
            .map(Job::HandOver)
            .or(extra.min_by_key(|it| it.is_heard).map(|it| Job::Remove(it.number)))
            .or(self.state.with(|it| has_waste(&it.descriptor)).then_some(Job::DeleteForeignRows))
    }

    async fn do_job(&self, cx: &Cx) -> Served<()> {
        let Some(_maintenance) = self.maintenance.try_enter() else { return Ok(()) };
        // The members first: the map that follows knows all who were added.
        let status = self.member.status();
        let is_current = self.router.fetch_map(cx).await?;
        match self.due_job(&status).filter(|_| is_current) {
            Some(Job::HandOver(node)) => self.hand_over(cx, Some(node)).await,
            Some(Job::Remove(node)) => Ok(self.member.remove(node).await?),
            Some(Job::DeleteForeignRows) => {
                self.delete_foreign_rows(cx).await?;
                // Until then the deleted rows count in its size.
                self.store.checkpoint(cx).await?;
                self.store_descriptor(cx, Descriptor { has_foreign_rows: false, ..self.descriptor()? }).await
            }
            None => Ok(()),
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

    async fn hand_over(&self, cx: &Cx, to: Option<NodeNumber>) -> Served<()> {
        let _frozen = self.freeze(cx).await?;
        probe!(cx.hooks(), "shards: a leader hands over");
        let limit = self.router.sleep(cx, 2 * self.router.silence_ticks() * Member::TICK_MICROS);
        // However it ends, this node either no longer leads, or finds the job due again.
        drop(unless(limit, unless(self.member.leadership_changed(true), self.member.transfer(to))).await);
        Ok(())
    }
}
