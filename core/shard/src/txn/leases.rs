//! A follower's side of leases. Its transactions share a lease for each table lock, so most take their locks without a message. Such a lease
//! soon takes no new users, and ends with its last one, so that a schema change gets its turn.
//!
//! A transaction's own lease has its locks on rows of the home, and those for which it had to wait.

use crate::key::Owner;
use crate::message::{HomeRequest, LeaseRequest, Reply, WaitEdge, wrong_reply};
use crate::router::Router;
use crate::wait::{Monitor, unless};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, injected_bug, probe};
use orrery_store::Member;
use orrery_store::sharded::HomeLock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How long a shared lease takes new users,
const SHARED_TICKS: u64 = 4;
/// unless none has come for so long.
const IDLE_TICKS: u64 = 1;
const RETRY_MICROS_MAX: Micros = 32_000;

pub(crate) struct Leases {
    router: Arc<Router>,
    state: Monitor<State>,
}

#[derive(Default)]
struct State {
    shared: BTreeMap<HomeLock, SharedLease>,
    /// By the numbers of their transactions.
    users: BTreeMap<u64, User>,
    /// A commit with an unknown outcome may happen up to this time.
    least: Timestamp,
    /// The leader should hear at once that a lease has ended.
    is_urgent: bool,
    /// The leader may have a lease of this node.
    may_hold: bool,
}

struct SharedLease {
    number: u64,
    epoch: u64,
    first_tick: u64,
    used_tick: u64,
}

#[derive(Default)]
struct User {
    shared: Vec<u64>,
    own: Option<u64>,
    locks: BTreeSet<HomeLock>,
    /// Of all its leases.
    epoch: Option<u64>,
    /// The number of its wait, and whom that is for.
    wait: Option<(u64, Vec<Owner>)>,
    is_victim: bool,
}

impl User {
    fn leases(&self) -> impl Iterator<Item = u64> {
        self.shared.iter().copied().chain(self.own)
    }

    fn add(&mut self, lock: Option<HomeLock>, epoch: u64) -> Result<()> {
        self.locks.extend(lock);
        if *self.epoch.get_or_insert(epoch) == epoch { Ok(()) } else { Err(leases_lost()) }
    }
}

impl Leases {
    pub fn new(router: Arc<Router>) -> Leases {
        Leases { router, state: Monitor::default() }
    }

    pub fn has(&self, txn: u64, lock: HomeLock) -> bool {
        self.state.with(|it| it.users.get(&txn).is_some_and(|it| it.locks.contains(&lock)))
    }

    /// See [`orrery_store::Txn::lease_table`].
    pub async fn share(&self, cx: &Cx, txn: u64, lock: HomeLock) -> Result<bool> {
        if self.has(txn, lock) {
            return Ok(true);
        }
        let now = self.router.ticks();
        let (number, epoch) = self.state.with(|state| {
            let (number, epoch) =
                state.shared.get_mut(&lock).map_or((self.router.unique_number(), None), |lease| {
                    lease.used_tick = now;
                    (lease.number, Some(lease.epoch))
                });
            state.users.entry(txn).or_default().shared.push(number);
            (number, epoch)
        });
        if let Some(epoch) = epoch {
            return self.with_user(txn, |it| it.add(Some(lock), epoch))?.map(|()| true);
        }
        let request = LeaseRequest {
            lease: self.owner(number),
            lock: Some(lock),
            inherits: Vec::new(),
            is_shared: true,
        };
        let Ok(epoch) = self.ask(cx, txn, request).await? else { return Ok(false) };
        self.state.with(|state| {
            state.shared.retain(|_, it| it.epoch == epoch);
            // If its transaction has ended, so may the lease have.
            if state.users.contains_key(&txn) {
                state.shared.insert(
                    lock,
                    SharedLease { number, epoch, first_tick: now, used_tick: self.router.ticks() },
                );
            }
        });
        Ok(true)
    }

    /// See [`orrery_store::sharded::ShardedTxn::lease`]. The leader keeps no queue for it, so it asks again.
    pub async fn lock(&self, cx: &Cx, txn: u64, lock: HomeLock, timeout: Micros) -> Result<bool> {
        let (wait, mut waited) = (self.router.unique_number(), 0);
        let is_held = loop {
            let Err(blockers) = self.ask(cx, txn, self.own_request(txn, Some(lock))).await? else {
                break true;
            };
            probe!(cx.hooks(), "shards: a follower waits for a lock of the home");
            if waited >= timeout {
                break false;
            } else if self.with_user(txn, |it| it.is_victim)? {
                return Err(Error::new(SqlState::DEADLOCK_DETECTED, "deadlock detected"));
            }
            self.with_user(txn, |it| it.wait = Some((wait, blockers)))?;
            let pause = waited.clamp(500, RETRY_MICROS_MAX);
            self.router.sleep(cx, pause).await?;
            waited += pause;
        };
        self.with_user(txn, |it| (it.wait, it.is_victim) = (None, false)).map(|()| is_held)
    }

    /// Puts all of a transaction's locks into its own lease, and returns that with its epoch.
    pub async fn gather(&self, cx: &Cx, txn: u64) -> Result<(Owner, u64)> {
        let request = self.own_request(txn, None);
        let (lease, epoch) = (request.lease, self.ask(cx, txn, request).await?.map_err(|_| leases_lost())?);
        self.with_user(txn, |it| it.shared.clear()).map(|()| (lease, epoch))
    }

    /// The latest time, after `least`, at which a transaction may commit. Errors: 40001.
    pub async fn deadline(&self, cx: &Cx, txn: u64, least: Timestamp) -> Result<Timestamp> {
        let Some(epoch) = self.with_user(txn, |it| it.epoch)? else { return Err(leases_lost()) };
        let known = || {
            orrery_base::task::lock(&self.router.lease_term)
                .filter(|it| it.epoch == epoch)
                .map(|it| it.deadline)
        };
        // The last answer may be an old one that came late.
        for _ in 0..2 {
            if known() <= Some(least) {
                self.router.closed_time(cx).await?;
            }
        }
        known()
            .or(injected_bug!(cx.hooks(), ShardTrustsLostLease).then_some(Timestamp::MAX))
            .ok_or_else(leases_lost)
    }

    /// SHARD7
    pub fn record_unknown_commit(&self, deadline: Timestamp) {
        self.state.with(|it| it.least = it.least.max(deadline));
    }

    pub fn release(&self, txn: u64) {
        if self.state.with(|it| it.users.remove(&txn)).is_some_and(|it| it.own.is_some()) {
            self.state.notify(|it| it.is_urgent = true);
        }
    }

    /// A lease waits for its users.
    pub fn waits(&self) -> Vec<WaitEdge> {
        let mut edges = Vec::new();
        self.state.with(|state| {
            for (txn, user) in state.users.iter().map(|it| (self.owner(*it.0), it.1)) {
                edges.extend(user.leases().map(|it| WaitEdge {
                    waiter: self.owner(it),
                    request: None,
                    holder: txn,
                }));
                if let Some((wait, blockers)) = &user.wait {
                    edges.extend(blockers.iter().map(|&holder| WaitEdge {
                        waiter: txn,
                        request: Some(*wait),
                        holder,
                    }));
                }
            }
        });
        edges
    }

    pub fn break_wait(&self, edge: WaitEdge) {
        if edge.waiter.process == self.router.process {
            drop(self.with_user(edge.waiter.number, |it| {
                it.is_victim |= it.wait.as_ref().map(|it| it.0) == edge.request
            }));
        }
    }

    /// Tells the leader which leases are in use, at each tick while there are any. Errors: 57P03 when the node is closed.
    pub async fn keep_renewing(&self, cx: &Cx) -> Result<()> {
        loop {
            self.state.until(|it| (it.may_hold || self.router.is_closed()).then_some(())).await;
            let is_urgent = self.state.until(|it| std::mem::take(&mut it.is_urgent).then_some(()));
            unless(is_urgent, self.router.sleep(cx, Member::TICK_MICROS)).await.transpose()?;
            let now = self.router.ticks();
            let request = self.state.with(|state| {
                state
                    .shared
                    .retain(|_, it| now <= (it.first_tick + SHARED_TICKS).min(it.used_tick + IDLE_TICKS));
                let live = BTreeSet::from_iter(
                    state
                        .shared
                        .values()
                        .map(|it| it.number)
                        .chain(state.users.values().flat_map(User::leases)),
                );
                state.may_hold = !live.is_empty();
                HomeRequest::RenewLeases {
                    below: self.owner(self.router.unique_number()),
                    live,
                    least: state.least,
                }
            });
            match self.router.try_home(cx, request).await {
                Ok(Some(Reply::Closed { closed, .. })) => {
                    drop(self.router.home_member().inspect(|it| it.offer_time(closed)))
                }
                _ => self.state.with(|it| (it.may_hold, it.shared) = (true, BTreeMap::new())),
            }
        }
    }

    /// Wakes [`Leases::keep_renewing`] after the router was closed.
    pub fn close(&self) {
        self.state.notify(|_| {});
    }

    fn own_request(&self, txn: u64, lock: Option<HomeLock>) -> LeaseRequest {
        self.state.with(|state| {
            let user = state.users.entry(txn).or_default();
            let lease = self.owner(*user.own.get_or_insert(self.router.unique_number()));
            // As a holder of the table's lock, it passes those who wait for that.
            let inherits =
                if matches!(lock, Some(HomeLock::Row { .. })) { Vec::new() } else { user.shared.clone() };
            LeaseRequest { lease, lock, inherits, is_shared: false }
        })
    }

    /// Returns the epoch, or who is in the way.
    async fn ask(&self, cx: &Cx, txn: u64, request: LeaseRequest) -> Result<Result<u64, Vec<Owner>>> {
        let lock = request.lock;
        self.state.notify(|it| it.may_hold = true);
        match self.router.ask_home(cx, HomeRequest::Lease { request }).await? {
            Reply::Closed { closed, leases: Some(term) } => {
                self.router.home_member().ok_or_else(wrong_reply)?.follow_time(cx, closed).await?;
                self.with_user(txn, |it| it.add(lock, term.epoch))?.map(|()| Ok(term.epoch))
            }
            Reply::Blocked { by } => Ok(Err(by)),
            _ => Err(wrong_reply()),
        }
    }

    fn with_user<T>(&self, txn: u64, look: impl FnOnce(&mut User) -> T) -> Result<T> {
        self.state.with(|it| it.users.get_mut(&txn).map(look)).ok_or_else(leases_lost)
    }

    fn owner(&self, number: u64) -> Owner {
        Owner { process: self.router.process, number }
    }
}

pub(crate) fn leases_lost() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "the transaction has lost its table locks, because this node lost the cluster's leader",
    )
}
