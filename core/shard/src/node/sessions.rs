//! Gathers the sessions, the locks and the waits of the whole cluster, for `pg_blocking_pids` and the lock views.

use super::Node;
use super::deadlock::waits_of;
use crate::key::Owner;
use crate::message::{Call, ListedLock, SessionOfTxn};
use orrery_base::codec::Bytes;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, TreeId, TxnId};
use orrery_store::sharded::{MetadataLock, RemoteLock, RowWait};
use orrery_store::{LockInfo, LockMode, NodeNumber};
use std::collections::{BTreeMap, BTreeSet};

/// A node lists the locks of at most so many rows for each of its shards, and as many of its lock table.
/// Locks that somebody waits for come first.
const LISTED_COUNT_MAX: usize = 1000;

impl Node {
    /// The sessions of this node that have a transaction.
    pub(super) fn sessions(&self) -> Vec<SessionOfTxn> {
        let service = self.router.metadata.as_ref().and_then(|metadata| metadata.sql_service());
        let mut sessions = Vec::new();
        for (TxnId(number), pid) in service.into_iter().flat_map(|service| service.sessions()) {
            let local_name = Owner { process: self.router.process, number };
            // The shards know a transaction that has moved here by its first name.
            let first_name = lock(&self.transactions.open).get(&number).map(|txn| txn.owner);
            let names = first_name.filter(|name| *name != local_name).into_iter().chain([local_name]);
            sessions.extend(names.map(|txn| SessionOfTxn { txn, pid }));
        }
        sessions
    }

    /// The locks in this node's lock table, in its leases and in the shards that it leads.
    pub(super) fn locks(&self) -> Vec<ListedLock> {
        let Some(metadata) = &self.router.metadata else { return Vec::new() };
        let here = |number: u64| Owner { process: self.router.process, number };
        let mut quiet_row_count = 0;
        let is_listed = |info: &LockInfo| {
            let is_quiet_row =
                matches!(info.mode, LockMode::Row(..)) && info.is_granted && info.waiter_count == 0;
            quiet_row_count += usize::from(is_quiet_row);
            !is_quiet_row || quiet_row_count <= LISTED_COUNT_MAX
        };
        let in_table = (0..).map_while(|part| metadata.locks(part)).flatten().filter(is_listed);
        let mut locks = Vec::from_iter(in_table.map(|info| {
            let LockInfo { mode, row, owner: TxnId(number), is_granted, waiter_count, since } = info;
            let row = row.map(|(TreeId(tree), key)| (tree, key));
            ListedLock {
                owner: here(number),
                mode,
                row,
                is_granted,
                waiter_count,
                since,
                is_in_lock_table: true,
            }
        }));
        let granted = |owner, mode| ListedLock {
            owner,
            mode,
            row: None,
            is_granted: true,
            waiter_count: 0,
            since: None,
            is_in_lock_table: false,
        };
        for (number, leased) in self.transactions.leases.list() {
            locks.extend(match leased {
                MetadataLock::Table { table, mode } => {
                    Some(granted(here(number), LockMode::Table(TreeId(table), mode)))
                }
                MetadataLock::Row { hash, mode } => Some(granted(here(number), LockMode::Row(hash, mode))),
                MetadataLock::Snapshot {} => None,
            });
        }
        let tree_ids = metadata.sharded_tree_ids();
        let leaders = Vec::from_iter(self.replicas().iter().filter_map(|replica| replica.leader()));
        for request in leaders.iter().flat_map(|leader| leader.list_locks(LISTED_COUNT_MAX)) {
            let mode = LockMode::Row(hash64(request.key.tree.into(), &request.key.bytes), request.mode as u8);
            locks.push(ListedLock {
                row: tree_ids.get(&request.key.tree).map(|TreeId(tree)| (*tree, request.key.bytes.to_vec())),
                is_granted: request.is_granted,
                waiter_count: if request.is_granted { request.waiter_count } else { 0 },
                ..granted(request.txn.owner, mode)
            });
        }
        locks
    }

    /// See [`orrery_store::sharded::Shards::remote_locks`]. A node that does not answer is left out.
    pub(super) async fn gather_locks(&self, cx: &Cx) -> Result<Vec<RemoteLock>> {
        let own_number = self.router.config.number;
        let answers = match self.router.members_are_upgraded() {
            true => self.ask_all_nodes(cx, Call::Locks {}).await,
            false => vec![(own_number, self.locks())],
        };
        let pids = self.gather_sessions(cx).await;
        let mut locks = Vec::new();
        for (node, listed) in answers {
            for listed in listed.into_iter().filter(|listed| node != own_number || !listed.is_in_lock_table) {
                let ListedLock { owner, mode, row, is_granted, waiter_count, since, .. } = listed;
                let row = row.map(|(tree, key)| (TreeId(tree), key));
                let info =
                    LockInfo { mode, row, owner: TxnId(owner.number), is_granted, waiter_count, since };
                locks.push(RemoteLock { info, pid: pids.get(&owner).copied() });
            }
        }
        cx.check_cancel().map(|()| locks)
    }

    /// See [`orrery_store::sharded::Shards::ask_other_nodes`].
    pub(super) async fn ask_other_engines(
        &self,
        cx: &Cx,
        request: Bytes,
    ) -> Result<Vec<(NodeNumber, Bytes)>> {
        if !self.router.members_are_upgraded() {
            return Ok(Vec::new());
        }
        let mut nodes = self.all_nodes();
        nodes.remove(&self.router.config.number);
        let answers = self.ask_nodes(cx, nodes, Call::Engine { request }).await;
        cx.check_cancel().map(|()| answers)
    }

    /// The process ids of the sessions, by the names of their transactions.
    async fn gather_sessions(&self, cx: &Cx) -> BTreeMap<Owner, u32> {
        let answers = match self.router.members_are_upgraded() {
            true => self.ask_all_nodes(cx, Call::Sessions {}).await,
            false => vec![(self.router.config.number, self.sessions())],
        };
        answers
            .into_iter()
            .flat_map(|(_, sessions)| sessions)
            .map(|session| (session.txn, session.pid))
            .collect()
    }

    /// A node that does not answer is left out, with its sessions and the waits in its shards.
    pub(super) async fn waits_between_sessions(&self, cx: &Cx) -> Result<Vec<RowWait>> {
        let graph = self.gather_waits(cx).await;
        let pids = self.gather_sessions(cx).await;
        let mut waits = BTreeSet::new();
        for (&txn, &waiter_pid) in &pids {
            // Leases, and the earlier names of moved transactions, stand between two sessions.
            let mut reached = BTreeSet::from([txn]);
            let mut open = vec![txn];
            while let Some(next) = open.pop() {
                for holder in
                    waits_of(&graph, next).map(|edge| edge.holder).filter(|holder| reached.insert(*holder))
                {
                    match pids.get(&holder) {
                        Some(&holder_pid) if holder_pid != waiter_pid => {
                            _ = waits.insert(RowWait { waiter_pid, holder_pid })
                        }
                        _ => open.push(holder),
                    }
                }
            }
        }
        cx.check_cancel().map(|()| waits.into_iter().collect())
    }
}
