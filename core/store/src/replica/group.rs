//! What a node keeps of its group beside the log: in the superblock, and in the snapshots that it ships.

use orrery_base::codec::Stored;
use orrery_base::{Error, Result, stored};
use orrery_raft::{Change, EntryId, HardState, NodeId, Snapshot};
use std::collections::BTreeMap;

/// Members of a group, learners too. With addresses of the greatest length, a superblock holds them.
pub const MEMBER_COUNT_MAX: usize = 15;
/// Bytes of a member's address.
pub const ADDRESS_BYTES_MAX: usize = 200;

/// What the operator calls a node. It stays when the node's disk is replaced.
pub type NodeNumber = u16;

/// The number in a node's id. The bits above it are drawn when the node's files are made: a node that has lost its files has lost its
/// votes and what it acknowledged, so to Raft it is another, which has to be admitted and to catch up before it counts.
pub fn number_of(id: NodeId) -> NodeNumber {
    id as NodeNumber
}

pub(super) fn new_id(number: NodeNumber, random: u64) -> NodeId {
    (random | 1) << NodeNumber::BITS | u64::from(number)
}

/// Where the other nodes find each member, in the driver's words.
pub(super) type Addresses = BTreeMap<NodeId, String>;

/// What the entries up to one have made of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Applied {
    pub snapshot: Snapshot,
    pub addresses: Addresses,
}
stored!(Applied { snapshot, addresses });

impl Applied {
    pub fn index(&self) -> u64 {
        self.snapshot.last.index
    }

    /// One that does not fit has no effect.
    pub fn change(&mut self, id: EntryId, change: &Change, mut addresses: Addresses) {
        self.snapshot.last = id;
        let Ok(membership) = self.snapshot.membership.changed(change) else { return };
        self.addresses.append(&mut addresses);
        self.addresses.retain(|id, _| membership.contains(*id));
        self.snapshot.membership = membership;
    }
}

/// A superblock's part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Kept {
    /// Drawn by the first node; 0 while this one waits to be admitted.
    pub cluster: u64,
    pub id: NodeId,
    pub hard_state: HardState,
    /// Replay goes on behind this. The trees may hold later commits (G3).
    pub applied: Applied,
    /// The timestamp of the last snapshot that was taken in: of the time before it, versions are missing.
    pub history_from: u64,
}
stored!(Kept { cluster, id, hard_state, applied, history_from });

impl Kept {
    pub fn read(bytes: &[u8]) -> Result<Kept> {
        Kept::from_bytes(bytes)
            .ok_or_else(|| Error::corrupt("the superblock's state of the cluster is malformed"))
    }
}

/// The superblock's part while a checkpoint is merged in parts: replay begins where it did, and goes as far as the parts do. Errors: XX001.
pub(crate) fn kept_for_a_part(old: &[u8], new: &[u8]) -> Result<Vec<u8>> {
    Ok(Kept { applied: Kept::read(old)?.applied, ..Kept::read(new)? }.to_bytes())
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
        let applied =
            Applied { snapshot, addresses: ids().map(|id| (id, "a".repeat(ADDRESS_BYTES_MAX))).collect() };
        let hard_state = HardState { term: u64::MAX, vote: Some(u64::MAX), commit: u64::MAX };
        let kept = Kept { cluster: u64::MAX, id: u64::MAX, hard_state, applied, history_from: u64::MAX };
        assert!(kept.to_bytes().len() <= crate::pages::GROUP_BYTES_MAX);
    }
}
