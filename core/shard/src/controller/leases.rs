//! Holds locks of the metadata group for the transactions that write on its followers (SHARD7).

use super::Controller;
use crate::key::{Owner, Process};
use crate::message::{
    Granted, LeaseAnswer, LeaseTerm, RenewLeases, RenewLongLeases, Renewed, ShardResult, Stop, TakeLease,
};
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
    /// While somebody else has a copy, no shared lease is granted, and all are recalled.
    pause: Arc<()>,
}

struct Holder {
    term: LeaseTerm,
    heard_tick: u64,
    /// `None` stands for a lease whose transaction has moved here. A late request must not bring it back.
    leases: BTreeMap<u64, Option<Lease>>,
}

/// See [`Controller::add_locks`].
enum Locked {
    Yes { epoch: u64 },
    No { blockers: Vec<TxnId> },
}

impl LeaseTable {
    fn is_paused(&self) -> bool {
        Arc::strong_count(&self.pause) > 1
    }
}

impl Controller {
    pub(super) async fn grant_lease(&self, cx: &Cx, request: TakeLease) -> ShardResult<LeaseAnswer> {
        let epoch = match self.add_locks(&request)? {
            Locked::Yes { epoch } => epoch,
            Locked::No { blockers } => {
                let owner = |TxnId(number)| Owner { process: self.router.process, number };
                return Ok(LeaseAnswer::Blocked { by: blockers.into_iter().map(owner).collect() });
            }
        };
        // The follower must see what the earlier holders have committed.
        let granted =
            self.grant(request.lease.process, self.member.close_time(cx, Timestamp::ZERO).await?)?;
        let has_lasted = granted.leases.is_some_and(|term| term.epoch == epoch);
        if has_lasted { Ok(LeaseAnswer::Granted(granted)) } else { Err(Stop::Retry) }
    }

    fn add_locks(&self, request: &TakeLease) -> ShardResult<Locked> {
        let mut table = lock(&self.leases);
        self.check_leading()?;
        if request.is_shared && table.is_paused() {
            return Ok(Locked::No { blockers: Vec::new() });
        }
        let holder = table.holders.entry(request.lease.process).or_insert_with(|| Holder {
            term: LeaseTerm { epoch: self.router.unique_number(), deadline: Timestamp::ZERO },
            heard_tick: 0,
            leases: BTreeMap::new(),
        });
        holder.heard_tick = self.router.ticks();
        let slot =
            holder.leases.entry(request.lease.number).or_insert_with(|| Some(Lease::new(&self.metadata)));
        let Some(mut lease) = slot.take() else { return Ok(Locked::No { blockers: Vec::new() }) };
        let mut inherited = request.inherits.iter().filter_map(|number| holder.leases.get(number)?.as_ref());
        let wanted = request.lock.filter(|_| !injected_bug!(self.router.hooks, ShardLeaseLocksNothing));
        let blockers = inherited
            .try_for_each(|other| lease.inherit(other))
            .and_then(|()| wanted.map_or(Ok(None), |wanted| lease.try_lock(wanted)));
        holder.leases.insert(request.lease.number, Some(lease));
        Ok(match blockers.map_err(Stop::Fail)? {
            Some(blockers) => Locked::No { blockers },
            None => Locked::Yes { epoch: holder.term.epoch },
        })
    }

    pub(super) async fn renew_leases(&self, cx: &Cx, renewal: RenewLeases) -> ShardResult<Granted> {
        let RenewLeases { below, live, last_commit_time } = renewal;
        lock(&self.leases)
            .holders
            .entry(below.process)
            .and_modify(|holder| holder.heard_tick = self.router.ticks());
        // The time is closed before the locks go (SHARD7).
        let closed = self.member.close_time(cx, last_commit_time).await?;
        let is_kept = |number: &u64, _: &mut _| *number >= below.number || live.contains(number);
        lock(&self.leases).holders.entry(below.process).and_modify(|holder| holder.leases.retain(is_kept));
        self.grant(below.process, closed)
    }

    /// Recalls the leases that a transaction of this node waits for. Leases never conflict with each other.
    pub(super) async fn renew_long_leases(&self, cx: &Cx, request: RenewLongLeases) -> ShardResult<Renewed> {
        let process = request.renewal.below.process;
        let granted = self.renew_leases(cx, request.renewal).await?;
        let awaited = BTreeSet::from_iter(self.metadata.lock_waits().into_iter().map(|(_, holder)| holder));
        let table = lock(&self.leases);
        let is_recalled = |lease: &Lease| table.is_paused() || awaited.contains(&lease.owner);
        let leases = table.holders.get(&process).into_iter().flat_map(|holder| &holder.leases);
        let recalled =
            leases.filter(|(_, lease)| lease.as_ref().is_some_and(is_recalled)).map(|(number, _)| *number);
        Ok(Renewed { granted, recalled: recalled.collect() })
    }

    /// Answers with a closed time, and lets the process commit for a while after it.
    pub(super) fn grant(&self, process: Process, closed: ClosedTime) -> ShardResult<Granted> {
        let leases = lock(&self.leases).holders.get_mut(&process).map(|holder| {
            holder.term.deadline = self.member.commit_deadline();
            holder.term
        });
        self.check_leading().map(|()| Granted { closed, leases })
    }

    /// Runs until the term ends.
    pub(super) async fn expire_leases(&self, cx: &Cx) {
        let mut expired = Vec::<Holder>::new();
        while self.router.sleep(cx, 4 * Member::TICK_MICROS).await.is_ok() && self.check_leading().is_ok() {
            let limit = self.router.ticks().saturating_sub(SILENCE_COUNT * self.router.silence_ticks());
            let silent = Vec::from_iter(
                lock(&self.leases).holders.extract_if(.., |_, holder| holder.heard_tick < limit),
            );
            expired.extend(
                silent.into_iter().map(|(_, holder)| holder).filter(|holder| !holder.leases.is_empty()),
            );
            // The locks go only when their users can no longer commit (SHARD7).
            if let Some(deadline) = expired.iter().map(|holder| holder.term.deadline).max()
                && self.member.close_time(cx, deadline).await.is_ok()
            {
                probe!(cx.hooks(), "shards: the leases of a silent node end");
                expired.clear();
            }
        }
        lock(&self.leases).holders.clear();
    }

    /// Gives a lease to the transaction that has moved here.
    pub fn take_lease(&self, lease: Owner, epoch: u64) -> Option<Lease> {
        let mut table = lock(&self.leases);
        let holder = table.holders.get_mut(&lease.process).filter(|holder| holder.term.epoch == epoch)?;
        holder.leases.get_mut(&lease.number)?.take()
    }

    /// Each lease's name in the lock table of the metadata group, and its name on its follower.
    pub fn lease_owners(&self) -> Vec<(TxnId, Owner)> {
        let mut names = Vec::new();
        for (&process, holder) in &lock(&self.leases).holders {
            let name = |(&number, lease): (&u64, &Option<Lease>)| {
                Some((lease.as_ref()?.owner, Owner { process, number }))
            };
            names.extend(holder.leases.iter().filter_map(name));
        }
        names
    }

    pub fn pause_leases(&self) -> Arc<()> {
        lock(&self.leases).pause.clone()
    }
}
