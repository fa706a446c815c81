//! The invariants that hold between a node's fields whenever none of its methods is running.
//!
//! The simulator checks them after each step. They assume correct peers, so production code does not call them.

use super::{Node, Role};
use crate::message::Payload;

impl<P: Payload> Node<P> {
    /// Checks the node's invariants, in time proportional to the number of members.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn verify(&self) {
        self.log.verify();
        self.reads.verify(self.role == Role::Leader);
        self.verify_role();
        self.verify_members();
        self.verify_pending_work();
    }

    fn verify_role(&self) {
        let last = self.log.last();
        assert!(last == self.log.base() || last.term <= self.term, "the log has an entry of a future term");
        assert_eq!(self.leader == Some(self.id), self.role == Role::Leader, "role and leader disagree");
        if matches!(self.role, Role::Candidate | Role::Leader) {
            assert_eq!(self.vote, Some(self.id), "a candidate or leader has not voted for itself");
        }
        match self.role {
            Role::PreCandidate | Role::Candidate => {
                assert_eq!(self.leader, None, "a candidate follows a leader")
            }
            Role::Follower | Role::Leader => assert!(self.votes.is_empty(), "votes outlive their election"),
        }
        if self.role == Role::Leader {
            assert_eq!(last.term, self.term, "a leader has no entry of its own term");
            assert!(self.last_change <= last.index, "the pending membership change is not in the log");
            assert_ne!(self.transferee, Some(self.id), "a leader transfers leadership to itself");
        } else {
            assert_eq!((self.transferee, self.last_change), (None, 0), "a leader's state outlives its term");
        }
    }

    fn verify_members(&self) {
        let (members, progress) = (self.membership(), &self.peers.progress);
        assert!(members.is_well_formed(), "the configuration is inconsistent: {members:?}");
        assert_eq!(*members, self.applied.membership, "the configuration is not the applied one (RAFT2)");
        let mut ids = members.voters.iter().chain(&members.outgoing).chain(&members.learners);
        assert!(ids.all(|id| progress.contains_key(id)), "a member has no progress");
        for (id, follower) in progress {
            assert!(members.contains(*id), "node {id} has progress and is not a member");
            if self.role == Role::Leader {
                follower.verify(self.log.last().index);
                assert!(follower.round <= self.reads.round(), "node {id} acknowledged a future heartbeat");
            }
        }
    }

    fn verify_pending_work(&self) {
        let (log, written) = (&self.log, self.out.hard_state);
        assert!(written.term <= self.term && written.commit <= log.committed, "the hard state went back");
        assert!(
            log.applying == log.applied || self.out.applying_bytes > 0,
            "entries being applied are not counted"
        );
        assert!(
            (log.applied..=log.committed).contains(&self.applied.last.index),
            "the state machine is not between the applied index and the commit index"
        );
        match &self.out.snapshot {
            Some(pending) => {
                assert_eq!(pending.snapshot.last, log.base(), "the log does not continue the snapshot");
                assert_eq!(self.role, Role::Follower, "a node campaigns before its snapshot is durable");
            }
            None => assert!(log.base().index <= log.applied, "an entry was compacted before it was applied"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, EntryId, Membership, Recovered, Snapshot};
    use orrery_base::SimHooks;
    use orrery_base::rng::Rng;

    #[derive(Clone, Default)]
    struct Empty;

    impl Payload for Empty {
        fn byte_count(&self) -> u64 {
            0
        }
    }

    /// The only voter of a group with one learner, after it has won its election and applied its no-op.
    fn leader() -> Node<Empty> {
        let membership = Membership { learners: [2].into(), ..Membership::of([1]) };
        let snapshot = Snapshot { last: EntryId { term: 1, index: 1 }, membership };
        let recovered = Recovered { snapshot, ..Recovered::default() };
        let mut node =
            Node::new(1, Config::default(), recovered, SimHooks::simulated(0, 0, None), Rng::new(0));
        node.campaign();
        while node.has_ready() {
            let ready = node.ready();
            node.verify();
            if let Some(write) = ready.write {
                node.record_written(write.answers, write.receipt);
            }
            node.record_applied(&ready.committed);
            node.verify();
        }
        node
    }

    fn verify_after(corrupt: impl FnOnce(&mut Node<Empty>)) {
        let mut node = leader();
        corrupt(&mut node);
        node.verify();
    }

    #[test]
    fn a_node_is_consistent_throughout_an_election() {
        let node = leader();
        assert_eq!((node.role(), node.applied().last.index), (Role::Leader, 2));
    }

    #[test]
    #[should_panic(expected = "the commit index is outside the log")]
    fn a_commit_index_beyond_the_log_is_caught() {
        verify_after(|node| node.log.committed += 1);
    }

    #[test]
    #[should_panic(expected = "has not voted for itself")]
    fn a_leader_that_voted_for_another_node_is_caught() {
        verify_after(|node| node.vote = Some(2));
    }

    #[test]
    #[should_panic(expected = "a follower is ahead of its leader")]
    fn progress_beyond_the_log_is_caught() {
        verify_after(|node| node.peers.progress.get_mut(&2).unwrap().next = 9);
    }

    #[test]
    #[should_panic(expected = "a member has no progress")]
    fn a_forgotten_member_is_caught() {
        verify_after(|node| _ = node.peers.progress.remove(&2));
    }
}
