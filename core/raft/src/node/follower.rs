//! The follower's side of log replication (§3.5) and of snapshot installation (§5.1).

use super::election::Campaign;
use super::ready::PendingSnapshot;
use super::{Node, Refusal, Role};
use crate::message::{Body, Entry, EntryId, Index, NodeId, Payload, Snapshot};
use orrery_base::{injected_bug, probe};

impl<P: Payload> Node<P> {
    pub(super) fn step_as_follower(&mut self, from: NodeId, body: Body<P>) -> Result<(), Refusal> {
        debug_assert_eq!(self.role, Role::Follower);
        if body.is_from_leader() {
            (self.leader, self.timers.election) = (Some(from), 0);
            self.timers.promised_until = self.timers.ticks + u64::from(self.config.election_ticks);
        }
        match body {
            Body::Append { previous, entries, commit } => {
                let answer = self.append(previous, entries, commit)?;
                self.send(from, answer);
            }
            Body::Heartbeat { commit, .. } if commit > self.log.last().index => {
                return Err(Refusal::LostEntries);
            }
            Body::Heartbeat { commit, round } => {
                self.log.commit(commit);
                self.send(from, Body::HeartbeatReply { round });
            }
            Body::Snapshot { snapshot } => {
                self.restore_snapshot(snapshot);
                self.send(from, Body::Appended { index: self.log.committed });
            }
            Body::TimeoutNow => self.campaign_if_eligible(Campaign::Transfer),
            Body::ReadIndexReply { id, index } => self.out.reads.push(super::Read { id, index }),
            Body::Transfer { .. } => self.send(self.leader.ok_or(Refusal::NoLeader)?, body),
            // A request is forwarded only once, because the leader replies to the node that sent it.
            Body::ReadIndex { .. } if from != self.id => {}
            Body::Propose { .. } | Body::ReadIndex { .. } => {
                self.send_in(0, self.leader.ok_or(Refusal::NoLeader)?, body);
            }
            _ => {}
        }
        Ok(())
    }

    /// Handles AppendEntries (§3.5) and returns the reply.
    fn append(
        &mut self,
        previous: EntryId,
        entries: Vec<Entry<P>>,
        commit: Index,
    ) -> Result<Body<P>, Refusal> {
        let follows = |before: EntryId, it: &Entry<P>| {
            let is_next = before.index.checked_add(1) == Some(it.id.index);
            (is_next && (before.term..=self.term).contains(&it.id.term)).then_some(it.id)
        };
        let last = entries.iter().try_fold(previous, follows).ok_or(Refusal::Malformed)?;
        if previous.index < self.log.committed {
            return Ok(Body::Appended { index: self.log.committed });
        }
        if !self.log.has(previous) {
            let index = previous.index.min(self.log.last().index);
            let hint = self.log.find_conflict_by_term(EntryId { index, ..previous });
            return Ok(Body::Rejected { index: previous.index, hint });
        }
        if injected_bug!(self.hooks, RaftAppendAlwaysCuts) {
            self.log.truncate_after(previous.index);
        }
        for entry in entries {
            if !self.log.has(entry.id) {
                if entry.id.index <= self.log.last().index {
                    probe!(self.hooks, "raft: entries are overwritten");
                }
                self.log.put(entry);
            }
        }
        // Entries after the end of the message may come from another leader, so they cannot be committed yet.
        self.log.commit(commit.min(last.index));
        debug_assert!(self.log.has(last), "the follower acknowledges an entry that it does not have");
        Ok(Body::Appended { index: last.index })
    }

    fn restore_snapshot(&mut self, snapshot: Snapshot) {
        let last = snapshot.last;
        if last.index <= self.log.committed || !snapshot.membership.contains(self.id) {
            return;
        }
        let is_long_enough = last.index <= self.log.last().index;
        if self.log.has(last) || is_long_enough && injected_bug!(self.hooks, RaftSnapshotMatchesByIndex) {
            probe!(self.hooks, "raft: a snapshot is of entries that the log has");
            return self.log.commit(last.index);
        }
        probe!(self.hooks, "raft: a snapshot replaces the log");
        self.log.replace(last);
        let is_known = !self.membership().voters.is_empty();
        if !(is_known && injected_bug!(self.hooks, RaftSnapshotKeepsMembers)) {
            self.peers.configure(snapshot.membership.clone(), last.index);
        }
        self.applied = Snapshot { last, membership: self.membership().clone() };
        self.out.snapshot = Some(PendingSnapshot { snapshot, is_handed_out: false });
    }
}
