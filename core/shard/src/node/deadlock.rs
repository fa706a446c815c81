//! Finds deadlocks across shards and the home. A node on which a lock has been awaited for a while gathers the wait-for graph from all nodes.
//! It breaks a cycle if it has the cycle's greatest waiter in a shard, so that each cycle has one victim.

use super::Node;
use crate::key::Owner;
use crate::message::{Call, Reply, WaitEdge};
use crate::wait::join_all;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, injected_bug, probe};
use orrery_store::Member;
use std::collections::BTreeSet;

const CHECK_MICROS: u64 = 2 * Member::TICK_MICROS;

type Graph = BTreeSet<WaitEdge>;

impl Node {
    pub(super) fn waits(&self) -> Vec<WaitEdge> {
        let here = |number| Owner { process: self.router.process, number };
        let edge = |waiter, holder| WaitEdge { waiter, request: None, holder };
        let mut edges = self.transactions.leases.waits();
        edges.extend(self.replicas().iter().filter_map(|it| it.leader()).flat_map(|it| it.waits()));
        edges.extend(
            self.router.home.iter().flat_map(|it| it.lock_waits()).map(|it| edge(here(it.0.0), here(it.1.0))),
        );
        // A lease, and a transaction that has moved here, have another name in the home's lock table.
        edges.extend(
            lock(&self.controller).iter().flat_map(|it| it.lease_owners()).map(|it| edge(here(it.0.0), it.1)),
        );
        for (number, id) in lock(&self.transactions.open).iter().filter(|it| here(*it.0) != it.1.owner) {
            edges.extend([edge(here(*number), id.owner), edge(id.owner, here(*number))]);
        }
        edges
    }

    /// Errors: 57P03 when the node is closed.
    pub(super) async fn break_deadlocks(&self, cx: &Cx) -> Result<()> {
        let mut before = Graph::new();
        loop {
            self.router.sleep(cx, CHECK_MICROS).await?;
            let own = Graph::from_iter(self.waits().into_iter().filter(|it| it.request.is_some()));
            let lasting = &own & &before;
            before = own;
            if lasting.is_empty() {
                continue;
            }
            let first = self.gather_waits(cx).await;
            if !lasting.iter().any(|it| is_victim(&first, it)) {
                continue;
            }
            // The nodes answer at different times. Waits that are in two rounds did exist together.
            let mut graph = &first & &self.gather_waits(cx).await;
            for edge in &lasting {
                if is_victim(&graph, edge) {
                    probe!(cx.hooks(), "shards: a deadlock is broken");
                    self.replicas().iter().filter_map(|it| it.leader()).for_each(|it| it.break_wait(*edge));
                    self.transactions.leases.break_wait(*edge);
                    graph.retain(|it| it.waiter != edge.waiter);
                }
            }
        }
    }

    async fn gather_waits(&self, cx: &Cx) -> Graph {
        let mut nodes = BTreeSet::from_iter(self.router.map().all().flat_map(|it| it.nodes()));
        match self.router.home_member() {
            Some(home) => nodes.extend(home.status().members.iter().map(|it| it.number)),
            None => nodes.extend(&self.router.config.home_nodes),
        }
        nodes.retain(|it| {
            *it == self.router.config.number || !injected_bug!(cx.hooks(), ShardMissesDeadlocks)
        });
        let replies =
            join_all(nodes.into_iter().map(|it| self.router.call(cx, it, Call::Waits {})).collect()).await;
        replies
            .into_iter()
            .flat_map(|it| if let Ok(Some(Reply::Waits { edges })) = it { edges } else { Vec::new() })
            .collect()
    }
}

/// Whether the edge is in a cycle in which no greater transaction waits in a shard.
fn is_victim(graph: &Graph, edge: &WaitEdge) -> bool {
    let (mut seen, mut open) = (BTreeSet::new(), vec![edge.holder]);
    while let Some(waiter) = open.pop() {
        let waits = graph
            .range(WaitEdge { waiter, request: None, holder: Owner::default() }..)
            .take_while(|it| it.waiter == waiter);
        open.extend(
            waits
                .filter(|it| it.request.is_none() || waiter < edge.waiter)
                .map(|it| it.holder)
                .filter(|it| seen.insert(*it)),
        );
    }
    graph.contains(edge) && seen.contains(&edge.waiter)
}
