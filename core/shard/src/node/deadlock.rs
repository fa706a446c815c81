//! Finds deadlocks across the shards and the metadata group.
//!
//! A node on which a lock has been awaited for a while gathers the wait-for graph from all nodes. It breaks a cycle
//! if it has the cycle's greatest waiter in a shard, so that each cycle has one victim.

use super::Node;
use crate::key::Owner;
use crate::map::Shard;
use crate::message::{Answer, Call, WaitEdge};
use orrery_base::task::{join_all, lock};
use orrery_base::{Cx, Result, TxnId, injected_bug, probe};
use orrery_store::{Member, NodeNumber};
use std::collections::BTreeSet;

const CHECK_MICROS: u64 = 2 * Member::TICK_MICROS;

pub(super) type Graph = BTreeSet<WaitEdge>;

impl Node {
    /// This node's part of the wait-for graph.
    pub(super) fn waits(&self) -> Vec<WaitEdge> {
        let here = |TxnId(number)| Owner { process: self.router.process, number };
        let edge = |waiter, holder| WaitEdge { waiter, request: None, holder };
        let mut edges = self.transactions.leases.waits();
        edges.extend(
            self.replicas().iter().filter_map(|replica| replica.leader()).flat_map(|leader| leader.waits()),
        );
        for (waiter, holder) in self.router.metadata.iter().flat_map(|metadata| metadata.lock_waits()) {
            edges.push(edge(here(waiter), here(holder)));
        }
        // A lease, and a transaction that has moved here, have another name in the metadata group's lock table.
        for (local_name, lease) in
            lock(&self.controller).iter().flat_map(|controller| controller.lease_owners())
        {
            edges.push(edge(here(local_name), lease));
        }
        for (&number, txn) in lock(&self.transactions.open).iter() {
            let local_name = here(TxnId(number));
            if local_name != txn.owner {
                edges.extend([edge(local_name, txn.owner), edge(txn.owner, local_name)]);
            }
        }
        edges
    }

    /// Errors: 57P03 when the node is closed.
    pub(super) async fn break_deadlocks(&self, cx: &Cx) -> Result<()> {
        let mut before = Graph::new();
        loop {
            self.router.sleep(cx, CHECK_MICROS).await?;
            let breakable = Graph::from_iter(self.waits().into_iter().filter(|edge| edge.request.is_some()));
            let lasting = &breakable & &before;
            before = breakable;
            if lasting.is_empty() {
                continue;
            }
            let first = self.gather_waits(cx).await;
            if !lasting.iter().any(|edge| is_victim(&first, edge)) {
                continue;
            }
            // The nodes answer at different times. Waits that are in two rounds did exist together.
            let mut graph = &first & &self.gather_waits(cx).await;
            for edge in &lasting {
                if is_victim(&graph, edge) {
                    probe!(cx.hooks(), "shards: a deadlock is broken");
                    self.replicas()
                        .iter()
                        .filter_map(|replica| replica.leader())
                        .for_each(|leader| leader.break_wait(*edge));
                    self.transactions.leases.break_wait(*edge);
                    graph.retain(|other| other.waiter != edge.waiter);
                }
            }
        }
    }

    pub(super) async fn gather_waits(&self, cx: &Cx) -> Graph {
        let mut answers = self.ask_all_nodes::<Vec<WaitEdge>>(cx, Call::Waits {}).await;
        answers.retain(|(node, _)| {
            *node == self.router.config.number || !injected_bug!(cx.hooks(), ShardMissesDeadlocks)
        });
        answers.into_iter().flat_map(|(_, edges)| edges).collect()
    }

    /// Returns the answers of the nodes that give one.
    pub(super) async fn ask_all_nodes<A: Answer>(&self, cx: &Cx, call: Call) -> Vec<(NodeNumber, A)> {
        self.ask_nodes(cx, self.all_nodes(), call).await
    }

    pub(super) fn all_nodes(&self) -> BTreeSet<NodeNumber> {
        let mut nodes = BTreeSet::from_iter(self.router.map().all().flat_map(Shard::nodes));
        match self.router.metadata_member() {
            Some(metadata) => nodes.extend(metadata.status().members.iter().map(|member| member.number)),
            None => nodes.extend(&self.router.config.metadata_nodes),
        }
        nodes
    }

    pub(super) async fn ask_nodes<A: Answer>(
        &self,
        cx: &Cx,
        nodes: BTreeSet<NodeNumber>,
        call: Call,
    ) -> Vec<(NodeNumber, A)> {
        let calls = Vec::from_iter(nodes.iter().map(|node| self.router.call::<A>(cx, *node, call.clone())));
        let answers = nodes.into_iter().zip(join_all(calls).await);
        answers.filter_map(|(node, answer)| Some((node, answer.ok()??))).collect()
    }
}

/// The edges from one waiter.
pub(super) fn waits_of(graph: &Graph, waiter: Owner) -> impl Iterator<Item = &WaitEdge> {
    let least = WaitEdge { waiter, request: None, holder: Owner::default() };
    graph.range(least..).take_while(move |edge| edge.waiter == waiter)
}

/// Whether the edge is in a cycle in which no greater transaction waits in a shard.
fn is_victim(graph: &Graph, edge: &WaitEdge) -> bool {
    let mut reached = BTreeSet::new();
    let mut open = vec![edge.holder];
    while let Some(waiter) = open.pop() {
        let followed = waits_of(graph, waiter).filter(|wait| wait.request.is_none() || waiter < edge.waiter);
        open.extend(followed.map(|wait| wait.holder).filter(|holder| reached.insert(*holder)));
    }
    graph.contains(edge) && reached.contains(&edge.waiter)
}
