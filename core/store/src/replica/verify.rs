//! The invariants that connect a replica's queues and state machine with its Raft node.
//!
//! They hold between any two polls of the node's tasks. The simulator checks them after each step.

use super::{Replica, State};
use orrery_base::Timestamp;
use orrery_base::task::lock;
use orrery_raft::Role;

impl Replica {
    /// Panics if an invariant is broken.
    pub fn verify(&self) {
        let state = lock(&self.state);
        assert_eq!(
            self.is_leading(),
            state.leader_term.is_some(),
            "only a leader's transactions write (REPL4)"
        );
        state.verify();
    }
}

impl State {
    fn verify(&self) {
        self.node.verify();
        self.verify_leadership();
        // The tasks of a halted node stop wherever they are.
        if self.halted.is_none() {
            self.verify_state_machine();
            self.log.verify(self.node.hard_state());
            self.reads.verify();
            self.receiving.verify();
        }
    }

    fn verify_leadership(&self) {
        let applied = self.machine.applied.snapshot.last;
        let newest = self.proposed.back().map_or(0, |it| it.id.index);
        if let Some(term) = self.leader_term {
            assert!(self.halted.is_none(), "a halted node accepts writes");
            assert_eq!(
                (self.node.role(), self.term()),
                (Role::Leader, term),
                "a former leader accepts writes"
            );
            assert_eq!(applied.term, term, "a leader accepts writes before it has applied its no-op (REPL4)");
            assert!(newest <= self.node.last_entry().index, "a proposal is not in the log");
        } else {
            assert_eq!(self.closed, Timestamp::ZERO, "a closed timestamp outlives its leader");
            assert!(newest <= self.node.hard_state().commit, "a client waits for an entry that may be lost");
        }
        assert!(
            self.proposed.front().is_none_or(|it| it.id.index > applied.index),
            "a proposal was applied and its client still waits"
        );
    }

    fn verify_state_machine(&self) {
        let (machine, applied) = (&self.machine, self.machine.applied.index());
        assert!(applied <= self.node.hard_state().commit, "an uncommitted entry was applied (REPL1)");
        assert!(machine.resumable().index() <= applied, "replay would skip entries (REPL3)");
        assert!(
            machine.archived.as_ref().is_none_or(|it| it.index() <= applied),
            "the archive is ahead of the node"
        );
        assert!(self.sending.index.is_none_or(|it| it <= applied), "a snapshot is ahead of its sender");
        if !self.receiving.is_staged() {
            assert!(self.node.applied().last.index <= applied, "Raft counts an entry as applied that is not");
            assert_eq!(
                *self.node.membership(),
                machine.applied.snapshot.membership,
                "Raft and the state machine disagree about the members"
            );
        }
        if let Some(next) = self.committed.front().and_then(|it| it.first()).filter(|_| !machine.is_busy) {
            assert_eq!(next.id.index, applied + 1, "the apply queue has a gap");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit::verify::tests::empty_store;
    use crate::replica::group::{Applied, GroupState};
    use crate::replica::{NodeOptions, RecoveredLog};
    use orrery_raft::{EntryId, HardState, Membership, Snapshot};

    /// Corrupts the first node of a new cluster, which has not been elected yet.
    fn verify_after(corrupt: impl FnOnce(&mut State)) {
        let store = empty_store();
        let snapshot = Snapshot { last: EntryId { term: 1, index: 1 }, membership: Membership::of([1]) };
        let kept = GroupState {
            id: 1,
            hard_state: HardState { term: 1, vote: None, commit: 1 },
            applied: Applied { snapshot, ..Applied::default() },
            ..GroupState::default()
        };
        let found = RecoveredLog::new(kept, &store.options);
        let replica =
            store.replica.get_or_init(|| store.replicator().new_replica(NodeOptions::default(), found));
        let member = store.member().unwrap();
        member.verify();
        corrupt(&mut lock(&replica.state));
        member.verify();
    }

    #[test]
    #[should_panic(expected = "an uncommitted entry was applied")]
    fn applying_beyond_the_commit_index_is_caught() {
        verify_after(|state| state.machine.applied.snapshot.last.index += 1);
    }

    #[test]
    #[should_panic(expected = "only a leader's transactions write")]
    fn a_follower_that_accepts_writes_is_caught() {
        verify_after(|state| state.leader_term = Some(1));
    }

    #[test]
    #[should_panic(expected = "disagree about the members")]
    fn a_diverged_membership_is_caught() {
        verify_after(|state| _ = state.machine.applied.snapshot.membership.voters.insert(2));
    }

    #[test]
    #[should_panic(expected = "log space is requested for entries that are written")]
    fn leaked_log_space_is_caught() {
        verify_after(|state| state.log.unplanned_bytes = 1);
    }
}
