//! The operator's decisions, as pure functions.
//!
//! - A node is stopped or drained only while all others that stay, and all shards, are healthy.
//! - A pod goes for good only after its node has left the cluster, and its volume only after the pod.

pub mod health;
pub mod size;
#[cfg(test)]
mod tests;

use crate::observed::{Observed, Report};
use crate::resource::{NodeNumber, SIZE_MAX, Spec, Status};
use std::cmp::Reverse;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Done,
    Paused,
    Wait(String),
    Add(NodeNumber),
    /// Deletes a pod, which comes back with the current template.
    Restart(NodeNumber),
    BeginLeaving(NodeNumber),
    CancelLeaving(NodeNumber),
    Drain(NodeNumber),
    Remove(NodeNumber),
    DropPod(NodeNumber),
    DeleteClaim(NodeNumber),
}

pub fn next_step(spec: &Spec, status: &Status, seen: &Observed) -> Step {
    if spec.paused {
        return Step::Paused;
    }
    // Replacing a pod that does not run harms nobody, and is the way back from a bad image.
    let broken = seen.pods.iter().find(|(_, it)| it.is_outdated && !it.is_running && !it.is_terminating);
    if let Some((&node, _)) = broken {
        return Step::Restart(node);
    }
    let Some(leader) = seen.leader() else { return Step::Wait(health::NO_LEADER.into()) };
    let planner = Planner { spec, status, seen, leader };
    match (planner.resize(), planner.upgrade()) {
        // The new template may be what the resize is waiting for.
        (Step::Done, step) | (Step::Wait(_), step @ Step::Restart(_)) => step,
        (step, _) => step,
    }
}

struct Planner<'a> {
    spec: &'a Spec,
    status: &'a Status,
    seen: &'a Observed,
    leader: &'a Report,
}

impl Planner<'_> {
    fn resize(&self) -> Step {
        let Status { size, target_size, leaving, .. } = *self.status;
        if let Some(node) = leaving {
            return self.leave(node);
        }
        // A node that joined just as its pod was dropped gets it back, and then leaves in order.
        if (size + 1..=SIZE_MAX).any(|it| self.leader.has_member(it)) {
            return Step::Add(size + 1);
        }
        if let Some(node) = self.seen.pods.keys().find(|it| **it > size) {
            return Step::Wait(format!("node {node} is stopping"));
        }
        // On its old volume, a node would remember that it was removed.
        if let Some(&node) = self.seen.claims.iter().find(|it| **it > size) {
            return Step::DeleteClaim(node);
        }
        match size.cmp(&target_size) {
            std::cmp::Ordering::Equal => Step::Done,
            std::cmp::Ordering::Greater => self.if_healthy(1..=target_size, Step::BeginLeaving(size)),
            // A cluster with a dead node may grow, but by one learner at a time.
            _ if self.leader.members.iter().any(|it| it.node == size && it.is_voter) => Step::Add(size + 1),
            _ => Step::Wait(format!("node {size} is joining")),
        }
    }

    fn leave(&self, node: NodeNumber) -> Step {
        let shards = match &self.seen.shards {
            Ok(shards) => shards,
            Err(why) => return Step::Wait(why.clone()),
        };
        let is_member = self.leader.has_member(node);
        if is_member && node <= self.status.target_size {
            Step::CancelLeaving(node)
        } else if shards.iter().any(|it| it.replicas.contains(&node)) {
            Step::Drain(node)
        } else if is_member {
            self.if_healthy(1..=self.status.target_size, Step::Remove(node))
        } else if let Some(database) = self.leader.databases.iter().find(|it| it.voters.contains(&node)) {
            Step::Wait(format!("node {node} still votes in database {}", database.name))
        } else {
            Step::DropPod(node)
        }
    }

    /// The leader is last, so that the leadership moves once. It hands over by itself when it is stopped.
    fn upgrade(&self) -> Step {
        let nodes = 1..=self.status.size;
        let outdated = self.seen.pods.range(nodes.clone()).filter(|it| it.1.is_outdated);
        let next = outdated.min_by_key(|&(&node, pod)| {
            let is_healthy = health::check_node(self.seen, node, 0).is_ok();
            (!pod.is_terminating, is_healthy, node == self.leader.node, Reverse(node))
        });
        match next {
            None => self.if_healthy(nodes, Step::Done),
            Some((node, pod)) if pod.is_terminating => Step::Wait(format!("node {node} is stopping")),
            Some((&node, _)) => self.if_healthy(nodes.filter(|it| *it != node), Step::Restart(node)),
        }
    }

    fn if_healthy(&self, mut nodes: impl Iterator<Item = NodeNumber>, step: Step) -> Step {
        nodes
            .try_for_each(|it| health::check_node(self.seen, it, self.spec.min_ready_seconds))
            // The balancer's own moves delay a disruption, but are no unfinished work of the operator.
            .and_then(|()| {
                if step == Step::Done {
                    health::check_shards_led(self.seen)
                } else {
                    health::check_shards_settled(self.seen)
                }
            })
            .map_or_else(Step::Wait, |()| step)
    }
}
