//! Tells which sessions wait for which across the cluster, for `pg_blocking_pids` and the lock views.

use super::Node;
use super::deadlock::waits_of;
use crate::key::Owner;
use crate::message::{Call, SessionOfTxn};
use orrery_base::{Cx, Result, TxnId};
use orrery_store::sharded::RowWait;
use std::collections::{BTreeMap, BTreeSet};

impl Node {
    /// The sessions of this node that have a transaction.
    pub(super) fn sessions(&self) -> Vec<SessionOfTxn> {
        let service = self.router.metadata.as_ref().and_then(|metadata| metadata.sql_service());
        let session =
            |(TxnId(number), pid)| SessionOfTxn { txn: Owner { process: self.router.process, number }, pid };
        service.into_iter().flat_map(|service| service.sessions()).map(session).collect()
    }

    /// A node that does not answer is left out, with its sessions and the waits in its shards.
    pub(super) async fn waits_between_sessions(&self, cx: &Cx) -> Result<Vec<RowWait>> {
        let graph = self.gather_waits(cx).await;
        let answers = match self.router.members_are_upgraded() {
            true => self.ask_all_nodes(cx, Call::Sessions {}).await,
            false => vec![(self.router.config.number, self.sessions())],
        };
        let pids = BTreeMap::from_iter(
            answers.into_iter().flat_map(|(_, sessions)| sessions).map(|session| (session.txn, session.pid)),
        );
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
