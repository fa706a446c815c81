//! Holds locks of the home for the transactions that write on its followers (SHARD7).

use super::Controller;
use crate::key::{Owner, Process};
use crate::message::{LeaseRequest, LeaseTerm, Reply, Served, Stop};
use orrery_base::task::lock;
use orrery_base::{Cx, Timestamp, TxnId, injected_bug, probe};
use orrery_store::sharded::Lease;
use orrery_store::{ClosedTime, Member};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The leases of a process end when it has been silent for so many timeouts of a call.
const SILENCE_COUNT: u64 = 5;

#[derive(Default)]
pub(super) struct LeaseTable {
    holders: BTreeMap<Process, Holder>,
    /// While somebody else has a copy, no shared lease is granted.
    pause: Arc<()>,
}

struct Holder {
    term: LeaseTerm,
    heard_tick: u64,
    /// `None` for one whose transaction has moved here. A late request must not bring it back.
    leases: BTreeMap<u64, Option<Lease>>,
}

impl Controller {
    pub(super) async fn grant_lease(&self, cx: &Cx, request: &LeaseRequest) -> Served {
        let epoch = match self.add_locks(request)? {
            Ok(epoch) => epoch,
            Err(blockers) => {
                let owner = |it: TxnId| Owner { process: self.router.process, number: it.0 };
                return Ok(Reply::Blocked { by: blockers.into_iter().map(owner).collect() });
            }
        };
        // The follower must see what the earlier holders have committed.
        let reply =
            self.with_lease_term(request.lease.process, self.member.close_time(cx, Timestamp::ZERO).await?)?;
        if matches!(reply, Reply::Closed { leases: Some(it), .. } if it.epoch == epoch) {
            Ok(reply)
        } else {
            Err(Stop::Retry)
        }
    }

    /// Returns the epoch, or who is in the way.
    fn add_locks(&self, request: &LeaseRequest) -> Served<Result<u64, Vec<TxnId>>> {
        let mut table = lock(&self.leases);
        self.check_leading()?;
        if request.is_shared && Arc::strong_count(&table.pause) > 1 {
            return Ok(Err(Vec::new()));
        }
        let term = LeaseTerm { epoch: self.router.unique_number(), deadline: Timestamp::ZERO };
        let holder = table.holders.entry(request.lease.process).or_insert(Holder {
            term,
            heard_tick: 0,
            leases: BTreeMap::new(),
        });
        holder.heard_tick = self.router.ticks();
        let slot = holder.leases.entry(request.lease.number).or_insert_with(|| Some(Lease::new(&self.home)));
        let Some(mut lease) = slot.take() else { return Ok(Err(Vec::new())) };
        let inherited = request
            .inherits
            .iter()
            .filter_map(|it| holder.leases.get(it)?.as_ref())
            .try_for_each(|it| lease.inherit(it));
        let wanted = request.lock.filter(|_| !injected_bug!(self.router.hooks, ShardLeaseLocksNothing));
        let blockers = inherited.and_then(|()| wanted.map_or(Ok(None), |it| lease.try_lock(it)));
        holder.leases.insert(request.lease.number, Some(lease));
        Ok(blockers.map_err(Stop::Fail)?.map_or(Ok(holder.term.epoch), Err))
    }

    pub(super) async fn renew_leases(
        &self,
        cx: &Cx,
        below: Owner,
        live: &BTreeSet<u64>,
        least: Timestamp,
    ) -> Served {
        lock(&self.leases).holders.entry(below.process).and_modify(|it| it.heard_tick = self.router.ticks());
        let closed = self.member.close_time(cx, least).await?;
        let is_kept = |number: &u64, _: &mut _| *number >= below.number || live.contains(number);
        lock(&self.leases).holders.entry(below.process).and_modify(|it| it.leases.retain(is_kept));
        self.with_lease_term(below.process, closed)
    }

    /// Answers with a closed time, and lets the process commit for a while after it.
    pub(super) fn with_lease_term(&self, process: Process, closed: ClosedTime) -> Served {
        let leases = lock(&self.leases).holders.get_mut(&process).map(|holder| {
            holder.term.deadline = self.member.commit_deadline();
            holder.term
        });
        self.check_leading().map(|()| Reply::Closed { closed, leases })
    }

    /// Runs until the term ends.
    pub(super) async fn expire_leases(&self, cx: &Cx) {
        let mut expired = Vec::new();
        while self.router.sleep(cx, 4 * Member::TICK_MICROS).await.is_ok() && self.check_leading().is_ok() {
            let limit = self.router.ticks().saturating_sub(SILENCE_COUNT * self.router.silence_ticks());
            expired.extend(
                lock(&self.leases)
                    .holders
                    .extract_if(.., |_, it| it.heard_tick < limit)
                    .map(|it| it.1)
                    .filter(|it| !it.leases.is_empty()),
            );
            if let Some(deadline) = expired.iter().map(|it| it.term.deadline).max()
                && self.member.close_time(cx, deadline).await.is_ok()
            {
                probe!(cx.hooks(), "shards: the leases of a silent node end");
                expired.clear();
            }
        }
        lock(&self.leases).holders.clear();
    }

    /// For the transaction that has moved here.
    pub fn take_lease(&self, lease: Owner, epoch: u64) -> Option<Lease> {
        lock(&self.leases)
            .holders
            .get_mut(&lease.process)
            .filter(|it| it.term.epoch == epoch)?
            .leases
            .get_mut(&lease.number)?
            .take()
    }

    /// Each lease's name in the home's lock table, and on its follower.
    pub fn lease_owners(&self) -> Vec<(TxnId, Owner)> {
        let table = lock(&self.leases);
        let leases = table.holders.iter().flat_map(|(&process, it)| {
            it.leases.iter().map(move |(&number, it)| (it, Owner { process, number }))
        });
        leases.filter_map(|(lease, owner)| Some((lease.as_ref()?.owner, owner))).collect()
    }

    pub fn pause_leases(&self) -> Arc<()> {
        lock(&self.leases).pause.clone()
    }
}
