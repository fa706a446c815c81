//! Planned changes of the leader: for a stop, a command, the preferred leader, and to keep all groups' leaders on one node.
//!
//! A transaction cannot commit after its node has ceased to lead. So the leader waits for the open ones while it
//! goes on serving, holds new ones back for a moment, and hands over when none is left. Those that it held back are
//! then forwarded.

use super::ClusterNode;
use crate::database::Database;
use crate::platform::Platform;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_store::{ClusterStatus, MemberStatus, NodeNumber};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long new transactions are held back at the first attempt. It doubles with each.
const HOLD_TIME: Duration = Duration::from_millis(100);
const HOLD_TIME_MAX: Duration = Duration::from_secs(1);
/// How long a command waits for open transactions.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);
/// A node that lacks more entries is not handed the leadership unasked.
const LAG_ENTRIES_MAX: u64 = 64;

/// The clients' transactions in one database.
#[derive(Default)]
pub(crate) struct OpenTransactions(Mutex<Tickets>);

#[derive(Default)]
struct Tickets {
    open: BTreeSet<u64>,
    next: u64,
    hold_count: usize,
}

/// Stands for an open transaction.
pub(crate) struct Ticket(Arc<OpenTransactions>, u64);

/// Keeps new transactions from starting.
struct Hold<'a>(&'a OpenTransactions);

impl OpenTransactions {
    pub(crate) async fn enter(self: &Arc<Self>, platform: &dyn Platform) -> Ticket {
        loop {
            if let Tickets { open, next, hold_count: 0 } = &mut *lock(&self.0) {
                *next += 1;
                open.insert(*next);
                return Ticket(self.clone(), *next);
            }
            platform.until(|| lock(&self.0).hold_count == 0).await;
        }
    }

    /// Waits for those that are open now.
    async fn ended(&self, platform: &dyn Platform) {
        let last = lock(&self.0).next;
        platform.until(|| lock(&self.0).open.first().is_none_or(|it| *it > last)).await;
    }

    fn hold(&self) -> Hold<'_> {
        lock(&self.0).hold_count += 1;
        Hold(self)
    }

    /// Waits for a moment without any, and keeps it so.
    async fn quiesce(&self, platform: &dyn Platform) -> Hold<'_> {
        let mut limit = HOLD_TIME;
        loop {
            self.ended(platform).await;
            let hold = self.hold();
            if platform.within(limit, self.ended(platform)).await.is_some() {
                return hold;
            }
            limit = HOLD_TIME_MAX.min(2 * limit);
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        lock(&self.0.0).open.remove(&self.1);
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        lock(&self.0.0).hold_count -= 1;
    }
}

impl ClusterNode {
    /// Transactions that are still open after `timeout` fail with 40001. Errors: 55000, 57P03.
    pub(super) async fn hand_over(
        &self,
        database: &Database,
        to: Option<NodeNumber>,
        timeout: Duration,
        cause: &str,
    ) -> Result<()> {
        tracing::info!(database = database.name, to, cause, "handing the leadership over");
        let (open, platform) = (&database.transactions, &*self.platform);
        let shards = database.shard_node();
        let _pause = shards.as_ref().and_then(|it| it.pause_leases());
        let quiet = platform.within(timeout, async {
            // The writers on followers end there, or move here.
            platform.until(|| !shards.as_ref().is_some_and(|it| it.has_leases())).await;
            open.quiesce(platform).await
        });
        let quiet = quiet.await;
        let _hold = open.hold();
        if quiet.is_none() {
            platform.within(HOLD_TIME, open.ended(platform)).await;
        }
        database.member().transfer(to).await
    }

    /// Hands all groups over before a stop. Returns what is left of the time for open transactions.
    pub(crate) async fn leave(&self, drain_time: Duration) -> Duration {
        self.is_leaving.store(true, Ordering::SeqCst);
        let databases = Vec::from_iter(self.groups().iter().filter_map(|it| it.database().ok()));
        databases.iter().for_each(|it| it.member().announce_stop());
        self.shard_nodes().iter().for_each(|it| it.1.resign());
        let has_resigned = || !self.shard_nodes().iter().any(|it| it.1.leads_a_shard());
        self.platform.within(2 * self.election_time(), self.platform.until(has_resigned)).await;
        let begun = self.platform.now();
        let left =
            || drain_time.saturating_sub(Duration::from_micros(self.platform.now().saturating_sub(begun)));
        // While the groups have different leaders, roles cannot be changed. So that time is kept short.
        for database in
            databases.iter().filter(|it| it.member().is_leading() && it.member().status().members.len() > 1)
        {
            self.platform.within(left(), database.transactions.ended(&*self.platform)).await;
        }
        for database in databases {
            let status = database.member().status();
            let first_leader = self.member().and_then(|it| Some(it.leader()?.0));
            let to = successors(&status).map(|it| it.number).find(|it| Some(*it) == first_leader);
            let can_lead = |it: &MemberStatus| it.is_voter && it.is_heard && it.number != self.number;
            if status.role == "leader" && status.members.iter().any(can_lead) {
                let handover = self.hand_over(&database, to, left(), "the node stops");
                self.platform.within(left() + 4 * self.election_time(), handover).await;
            }
        }
        left()
    }

    /// Moves the first group's leadership to a preferred node, and has the other groups follow the first.
    pub(super) async fn place_leaders(&self) {
        let Ok(server) = self.server() else { return };
        let databases = Vec::from_iter(self.groups().iter().filter_map(|it| it.database().ok()));
        for database in databases.iter().filter(|it| it.member().is_leading()) {
            let Some(first) =
                self.member().map(|it| it.status()).filter(|it| it.leader.is_some() || it.role == "removed")
            else {
                return;
            };
            if self.is_leaving.load(Ordering::SeqCst) {
                return;
            }
            let (status, mut timeout) = (database.member().status(), COMMAND_TIMEOUT);
            let (to, cause) = if first.role == "removed" {
                (successors(&status).next(), "this node was removed")
            } else if database.name != self.first.name {
                self.remove_former_members(database, &status).await;
                (successors(&status).find(|it| Some(it.number) == first.leader), "it leads the cluster")
            } else if databases.iter().any(|it| it.member().status().is_stuck) {
                (successors(&status).next(), "this node's disk does not take writes")
            } else {
                let is_preferred =
                    status.members.iter().any(|it| it.number == self.number && it.placement.is_preferred);
                timeout = Duration::from_secs(server.loaded().config.drain_seconds);
                (
                    successors(&status).find(|it| it.placement.is_preferred && !is_preferred),
                    "it is the preferred leader",
                )
            };
            if let Some(to) = to
                && let Err(error) = self.hand_over(database, Some(to.number), timeout, cause).await
            {
                self.complain(&format!("database \"{}\": {}", database.name, error.message()));
                self.platform.sleep(self.leader_timeout()).await;
            }
        }
    }

    /// Takes a node that has left the first group out of another.
    async fn remove_former_members(&self, database: &Database, status: &ClusterStatus) {
        // A follower's list of members may be old.
        let Some(first) = self.member().filter(|it| it.is_leading()).map(|it| it.status()) else { return };
        if let Some(gone) =
            status.members.iter().find(|own| first.members.iter().all(|it| it.number != own.number))
            && let Err(error) = database.member().remove(gone.number).await
        {
            self.complain(&format!("database \"{}\": {}", database.name, error.message()));
        }
    }
}

/// The voters that could lead at once.
fn successors(status: &ClusterStatus) -> impl Iterator<Item = &MemberStatus> {
    let others = status.members.iter().filter(|member| member.number != status.number);
    others.filter(|member| status.can_take_over(member, LAG_ENTRIES_MAX))
}
