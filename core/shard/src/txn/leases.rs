//! A follower's side of leases.
//!
//! The transactions of a follower share one lease for each table lock, so most take their locks without a message.
//! Such a lease takes new users until the metadata leader recalls it, because somebody waits for the table. It ends
//! with its last user. A transaction's own leases have its locks on rows of the metadata group, and the locks for
//! which it had to wait. It gives a lock up by leaving its lease, so each mark has own leases apart.

use crate::key::Owner;
use crate::message::{LeaseAnswer, RenewLeases, RenewLongLeases, Renewed, TakeLease, WaitEdge, wrong_reply};
use crate::router::Router;
use crate::wait::{Monitor, unless};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, injected_bug, probe};
use orrery_store::Member;
use orrery_store::sharded::MetadataLock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A shared lease that nobody would recall takes new users only for so long.
const SHORT_LEASE_TICKS: u64 = 4;
/// A shared lease takes no more users when none has come for so long.
const IDLE_TICKS: u64 = 1;
const RETRY_MICROS_MAX: Micros = 32_000;
/// Each renewal names all leases. Beyond this number a transaction's locks join its last own lease, and last as
/// long as that.
const OWN_LEASE_COUNT_MAX: usize = 256;

pub(crate) struct Leases {
    router: Arc<Router>,
    state: Monitor<State>,
}

#[derive(Default)]
struct State {
    shared: BTreeMap<MetadataLock, SharedLease>,
    /// By the numbers of their transactions.
    users: BTreeMap<u64, User>,
    /// A commit with an unknown outcome may happen up to this time.
    last_commit_time: Timestamp,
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
    shared: Vec<UsedLease>,
    own: Vec<UsedLease>,
    /// Each lock with the mark at which it was taken.
    locks: BTreeMap<MetadataLock, u32>,
    /// The epoch of all its leases.
    epoch: Option<u64>,
    wait: Option<LockWait>,
    is_victim: bool,
}

#[derive(Clone, Copy)]
struct UsedLease {
    number: u64,
    /// A rollback to this mark or an earlier one leaves the lease.
    mark: u32,
}

struct LockWait {
    number: u64,
    blockers: Vec<Owner>,
}

/// The outcome of a request for a lease.
enum Asked {
    Granted { epoch: u64 },
    Blocked { by: Vec<Owner> },
}

impl User {
    fn leases(&self) -> impl Iterator<Item = u64> {
        self.shared.iter().chain(&self.own).map(|lease| lease.number)
    }

    fn add(&mut self, lock: Option<MetadataLock>, mark: u32, epoch: u64) -> Result<()> {
        if let Some(lock) = lock {
            self.locks.entry(lock).or_insert(mark);
        }
        if *self.epoch.get_or_insert(epoch) == epoch { Ok(()) } else { Err(leases_lost()) }
    }
}

impl Leases {
    pub fn new(router: Arc<Router>) -> Leases {
        Leases { router, state: Monitor::default() }
    }

    pub fn has(&self, txn: u64, lock: MetadataLock) -> bool {
        self.state.with(|state| state.users.get(&txn).is_some_and(|user| user.locks.contains_key(&lock)))
    }

    /// The numbers of this node's transactions, each with a lock that it has.
    pub fn list(&self) -> Vec<(u64, MetadataLock)> {
        let of_user =
            |(txn, user): (&u64, &User)| Vec::from_iter(user.locks.keys().map(|lock| (*txn, *lock)));
        self.state.with(|state| state.users.iter().flat_map(of_user).collect())
    }

    /// See [`orrery_store::Txn::lease_table`].
    pub async fn share(&self, cx: &Cx, txn: u64, lock: MetadataLock, mark: u32) -> Result<bool> {
        if self.has(txn, lock) {
            return Ok(true);
        }
        let now = self.router.ticks();
        let (number, known_epoch) = self.state.with(|state| {
            let known = state.shared.get_mut(&lock);
            let number = known.as_ref().map_or_else(|| self.router.unique_number(), |lease| lease.number);
            state.users.entry(txn).or_default().shared.push(UsedLease { number, mark });
            let epoch = known.map(|lease| {
                lease.used_tick = now;
                lease.epoch
            });
            (number, epoch)
        });
        if let Some(epoch) = known_epoch {
            return self.with_user(txn, |user| user.add(Some(lock), mark, epoch))?.map(|()| true);
        }
        let request =
            TakeLease { lease: self.owner(number), lock: Some(lock), inherits: Vec::new(), is_shared: true };
        let Asked::Granted { epoch } = Box::pin(self.ask(cx, txn, request, mark)).await? else {
            return Ok(false);
        };
        self.state.with(|state| {
            state.shared.retain(|_, lease| lease.epoch == epoch);
            // If the transaction has ended, the lease may have too.
            if state.users.contains_key(&txn) {
                let lease = SharedLease { number, epoch, first_tick: now, used_tick: self.router.ticks() };
                state.shared.insert(lock, lease);
            }
        });
        Ok(true)
    }

    /// See [`orrery_store::sharded::ShardedTxn::lease`]. The leader keeps no queue for it, so it asks again.
    pub async fn lock(
        &self,
        cx: &Cx,
        txn: u64,
        lock: MetadataLock,
        mark: u32,
        timeout: Micros,
    ) -> Result<bool> {
        let number = self.router.unique_number();
        let mut waited = 0;
        let is_held = loop {
            let request = self.own_request(txn, Some(lock), mark);
            let Asked::Blocked { by } = self.ask(cx, txn, request, mark).await? else {
                break true;
            };
            probe!(cx.hooks(), "shards: a follower waits for a lock of the metadata group");
            if waited >= timeout {
                break false;
            } else if self.with_user(txn, |user| user.is_victim)? {
                return Err(Error::new(SqlState::DEADLOCK_DETECTED, "deadlock detected"));
            }
            self.with_user(txn, |user| user.wait = Some(LockWait { number, blockers: by }))?;
            let pause = waited.clamp(500, RETRY_MICROS_MAX);
            self.router.sleep(cx, pause).await?;
            waited += pause;
        };
        self.with_user(txn, |user| {
            user.wait = None;
            user.is_victim = false;
            is_held
        })
    }

    /// Puts all of a transaction's locks into one lease of its own, and returns that with its epoch.
    pub async fn gather(&self, cx: &Cx, txn: u64) -> Result<(Owner, u64)> {
        let request = self.own_request(txn, None, 0);
        let lease = request.lease;
        let Asked::Granted { epoch } = self.ask(cx, txn, request, 0).await? else {
            return Err(leases_lost());
        };
        self.with_user(txn, |user| {
            user.shared.clear();
            user.own.retain(|own| own.number == lease.number);
            (lease, epoch)
        })
    }

    /// The latest time at which a transaction may commit, which should be after `after`. Errors: 40001.
    pub async fn deadline(&self, cx: &Cx, txn: u64, after: Timestamp) -> Result<Timestamp> {
        let epoch = self.with_user(txn, |user| user.epoch)?.ok_or_else(leases_lost)?;
        let known =
            || lock(&self.router.lease_term).filter(|term| term.epoch == epoch).map(|term| term.deadline);
        // The last answer may be an old one that came late.
        for _ in 0..2 {
            if known() <= Some(after) {
                Box::pin(self.router.closed_time(cx)).await?;
            }
        }
        known()
            .or(injected_bug!(cx.hooks(), ShardTrustsLostLease).then_some(Timestamp::MAX))
            .ok_or_else(leases_lost)
    }

    /// SHARD7
    pub fn record_unknown_commit(&self, deadline: Timestamp) {
        self.state.with(|state| state.last_commit_time = state.last_commit_time.max(deadline));
    }

    pub fn release(&self, txn: u64) {
        if self.state.with(|state| state.users.remove(&txn)).is_some_and(|user| !user.own.is_empty()) {
            self.state.notify(|state| state.is_urgent = true);
        }
    }

    /// Gives up the locks that a transaction has taken from a mark on.
    pub fn release_from(&self, txn: u64, mark: u32) {
        let leave = |user: &mut User| {
            let own_count = user.own.len();
            user.shared.retain(|lease| lease.mark < mark);
            user.own.retain(|lease| lease.mark < mark);
            user.locks.retain(|_, taken_at| *taken_at < mark);
            if user.leases().next().is_none() {
                // Nothing depends on the epoch now, and later leases may belong to another.
                user.epoch = None;
            }
            user.own.len() < own_count
        };
        if self.state.with(|state| state.users.get_mut(&txn).is_some_and(leave)) {
            self.state.notify(|state| state.is_urgent = true);
        }
    }

    /// A lease waits for its users.
    pub fn waits(&self) -> Vec<WaitEdge> {
        let mut edges = Vec::new();
        self.state.with(|state| {
            for (number, user) in &state.users {
                let txn = self.owner(*number);
                edges.extend(user.leases().map(|lease| WaitEdge {
                    waiter: self.owner(lease),
                    request: None,
                    holder: txn,
                }));
                if let Some(LockWait { number, blockers }) = &user.wait {
                    edges.extend(blockers.iter().map(|&holder| WaitEdge {
                        waiter: txn,
                        request: Some(*number),
                        holder,
                    }));
                }
            }
        });
        edges
    }

    pub fn break_wait(&self, edge: WaitEdge) {
        self.state.with(|state| {
            let is_here = edge.waiter.process == self.router.process;
            if let Some(user) = state.users.get_mut(&edge.waiter.number).filter(|_| is_here) {
                user.is_victim |= user.wait.as_ref().map(|wait| wait.number) == edge.request;
            }
        });
    }

    /// Tells the leader which leases are in use, at each tick while there are any. Errors: 57P03 when the node is
    /// closed.
    pub async fn keep_renewing(&self, cx: &Cx) -> Result<()> {
        loop {
            self.state.until(|state| (state.may_hold || self.router.is_closed()).then_some(())).await;
            let is_urgent = self.state.until(|state| std::mem::take(&mut state.is_urgent).then_some(()));
            unless(is_urgent, self.router.sleep(cx, Member::TICK_MICROS)).await.transpose()?;
            let Ok(Some(Renewed { granted, recalled })) = self.renew(cx).await else {
                // The leader may have changed. The next user of each lock asks again, and so finds that out.
                self.state.with(|state| {
                    state.may_hold = true;
                    state.shared.clear();
                });
                continue;
            };
            self.router.metadata_member().inspect(|member| member.offer_time(granted.closed));
            let epoch = granted.leases.map(|term| term.epoch);
            self.state.with(|state| {
                let count = state.shared.len();
                state
                    .shared
                    .retain(|_, lease| !recalled.contains(&lease.number) && Some(lease.epoch) == epoch);
                state.is_urgent |= state.shared.len() < count;
            });
        }
    }

    async fn renew(&self, cx: &Cx) -> Result<Option<Renewed>> {
        let now = self.router.ticks();
        let can_be_recalled = self.router.members_are_upgraded();
        let takes_users = |lock: &MetadataLock, lease: &mut SharedLease| {
            // A snapshot keeps old versions alive, so that lease is replaced as long as it is used.
            let is_long = can_be_recalled && *lock != MetadataLock::Snapshot {};
            now <= lease.used_tick + IDLE_TICKS && (is_long || now <= lease.first_tick + SHORT_LEASE_TICKS)
        };
        let renewal = self.state.with(|state| {
            state.shared.retain(takes_users);
            let shared = state.shared.values().map(|lease| lease.number);
            let live = BTreeSet::from_iter(shared.chain(state.users.values().flat_map(User::leases)));
            state.may_hold = !live.is_empty();
            RenewLeases {
                below: self.owner(self.router.unique_number()),
                live,
                last_commit_time: state.last_commit_time,
            }
        });
        if can_be_recalled {
            return self.router.try_metadata(cx, RenewLongLeases { renewal }).await;
        }
        let granted = self.router.try_metadata(cx, renewal).await?;
        Ok(granted.map(|granted| Renewed { granted, recalled: BTreeSet::new() }))
    }

    /// Wakes [`Leases::keep_renewing`] after the router was closed.
    pub fn close(&self) {
        self.state.notify(|_| {});
    }

    fn own_request(&self, txn: u64, lock: Option<MetadataLock>, mark: u32) -> TakeLease {
        self.state.with(|state| {
            let user = state.users.entry(txn).or_default();
            let is_reused = |last: &&UsedLease| last.mark >= mark || user.own.len() >= OWN_LEASE_COUNT_MAX;
            let number = user.own.last().filter(is_reused).map(|last| last.number).unwrap_or_else(|| {
                let number = self.router.unique_number();
                user.own.push(UsedLease { number, mark });
                number
            });
            // As a holder of the table's lock, the lease passes those who wait for that.
            let inherits = match lock {
                Some(MetadataLock::Row { .. }) => Vec::new(),
                _ => user.leases().filter(|other| *other != number).collect(),
            };
            TakeLease { lease: self.owner(number), lock, inherits, is_shared: false }
        })
    }

    async fn ask(&self, cx: &Cx, txn: u64, request: TakeLease, mark: u32) -> Result<Asked> {
        let lock = request.lock;
        self.state.notify(|state| state.may_hold = true);
        let granted = match self.router.ask_metadata(cx, request).await? {
            LeaseAnswer::Granted(granted) => granted,
            LeaseAnswer::Blocked { by } => return Ok(Asked::Blocked { by }),
        };
        let epoch = granted.leases.ok_or_else(wrong_reply)?.epoch;
        self.router.metadata_member().ok_or_else(wrong_reply)?.follow_time(cx, granted.closed).await?;
        self.with_user(txn, |user| user.add(lock, mark, epoch))?.map(|()| Asked::Granted { epoch })
    }

    fn with_user<T>(&self, txn: u64, look: impl FnOnce(&mut User) -> T) -> Result<T> {
        self.state.with(|state| state.users.get_mut(&txn).map(look)).ok_or_else(leases_lost)
    }

    fn owner(&self, number: u64) -> Owner {
        Owner { process: self.router.process, number }
    }
}

pub(crate) fn leases_lost() -> Error {
    Error::transaction_lost(
        "the transaction has lost its table locks, because this node lost the cluster's leader",
    )
}
