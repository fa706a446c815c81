//! The state of the Raft group that a node keeps outside the log: in its superblock, and in the snapshots
//! that it sends.

use super::log_hash::LogHash;
use orrery_base::codec::Stored;
use orrery_base::{Error, Result, Timestamp, stored};
use orrery_raft::{Change, EntryId, HardState, NodeId, Snapshot};
use std::collections::BTreeMap;

/// The maximum number of members, learners included. That many addresses of the maximum length fit into a
/// superblock.
pub const MEMBER_COUNT_MAX: usize = 15;
/// The maximum length of a member's address.
pub const ADDRESS_BYTES_MAX: usize = 200;

/// The operator's name for a node. It stays the same when the node's disk is replaced.
pub type NodeNumber = u16;

/// Returns the node number in the low bits of a Raft id.
///
/// The high bits are drawn at random when the node's files are created. A node that has lost its files has
/// also lost its votes and acknowledged entries (§3.8), so Raft must treat it as a new member, which is
/// admitted and catches up before it votes.
pub fn number_of(id: NodeId) -> NodeNumber {
    id as NodeNumber
}

pub(super) fn new_id(number: NodeNumber, random: u64) -> NodeId {
    assert!(number > 0, "node numbers start at 1");
    (random | 1) << NodeNumber::BITS | u64::from(number)
}

/// Each member's network address. Only the driver interprets it.
pub(super) type Addresses = BTreeMap<NodeId, String>;

/// The group's configuration and addresses as of one applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Applied {
    pub snapshot: Snapshot,
    pub addresses: Addresses,
    /// Stored separately, because earlier releases do not have it.
    pub hash: LogHash,
}
stored!(Applied { snapshot, addresses; hash });

impl Applied {
    pub fn index(&self) -> u64 {
        self.snapshot.last.index
    }

    /// Applies a membership change. An invalid change has no effect.
    pub fn change(&mut self, id: EntryId, change: &Change, mut addresses: Addresses) {
        self.snapshot.last = id;
        let Ok(membership) = self.snapshot.membership.changed(change) else { return };
        self.addresses.append(&mut addresses);
        self.addresses.retain(|id, _| membership.contains(*id));
        self.snapshot.membership = membership;
    }
}

/// The group state that is stored in the superblock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GroupState {
    /// The cluster's id, drawn by its first node. It is 0 while this node waits to be admitted.
    pub cluster: u64,
    pub id: NodeId,
    pub hard_state: HardState,
    /// Recovery replays the log after this entry. The trees may already contain later commits (REPL3).
    pub applied: Applied,
    /// The timestamp of the last installed snapshot. The node has no row versions from before it.
    pub history_from: u64,
}
stored!(GroupState { cluster, id, hard_state, applied, history_from });

impl GroupState {
    pub fn read(bytes: &[u8]) -> Result<GroupState> {
        let read = |mut rest| {
            let mut state = GroupState::take(&mut rest)?;
            if !rest.is_empty() {
                state.applied.hash = LogHash::from_bytes(rest)?;
            }
            Some(state)
        };
        read(bytes).ok_or_else(|| Error::corrupt("the superblock's state of the cluster is malformed"))
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.to_bytes();
        if self.applied.hash.origin != 0 {
            self.applied.hash.put(&mut bytes);
        }
        bytes
    }
}

/// Returns the group state for an intermediate superblock of a checkpoint in parts. Replay starts at the old
/// position, and runs to the new commit index. Errors: XX001.
pub(crate) fn group_state_for_part(old: &[u8], new: &[u8]) -> Result<Vec<u8>> {
    Ok(GroupState { applied: GroupState::read(old)?.applied, ..GroupState::read(new)? }.encode())
}

/// [`GroupState::history_from`] of a superblock's group state. Errors: XX001.
pub(crate) fn history_from(group: &[u8]) -> Result<Timestamp> {
    Ok(Timestamp(GroupState::read(group)?.history_from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_raft::Membership;

    #[test]
    fn the_largest_group_fits_a_superblock() {
        let ids = || (0..MEMBER_COUNT_MAX as u64).map(|it| u64::MAX - it);
        let membership =
            Membership { outgoing: ids().collect(), next_learners: ids().collect(), ..Membership::of(ids()) };
        let snapshot = Snapshot { last: EntryId { term: u64::MAX, index: u64::MAX }, membership };
        let applied = Applied {
            snapshot,
            hash: LogHash { origin: u64::MAX, sum: u64::MAX },
            addresses: ids().map(|id| (id, "a".repeat(ADDRESS_BYTES_MAX))).collect(),
        };
        let hard_state = HardState { term: u64::MAX, vote: Some(u64::MAX), commit: u64::MAX };
        let kept =
            GroupState { cluster: u64::MAX, id: u64::MAX, hard_state, applied, history_from: u64::MAX };
        assert!(kept.encode().len() <= crate::pages::GROUP_BYTES_MAX);
    }
}
