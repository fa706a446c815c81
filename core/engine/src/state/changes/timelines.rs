//! The timelines of the change log. A copy of a database goes on from the same position as its original, with other changes. So each copy
//! begins a timeline, and a reader that has seen the original's changes beyond that point is refused.

use orrery_base::codec::Stored;
use orrery_base::kv::{self, ReadMode, Transaction};
use orrery_base::{Cx, Error, Result, stored};
use orrery_store::{Lsn, Txn};
use orrery_types::catalog::trees::CHANGE_LIMIT;

/// The keys of the forks and of the inherited slots. They share the tree of the log's limit, where release 0.1.0 passes them by.
const FORKS_KEY: &[u8] = &[1];
const INHERITED_SLOT_PREFIX: &[u8] = &[2];

/// The timeline of a database that is no copy, and of all positions of release 0.1.0.
pub(crate) const FIRST_TIMELINE: u64 = 0;

struct Fork {
    /// The last position that the new timeline shares with the one before.
    position: u64,
    timeline: u64,
}
stored!(Fork { position, timeline });

/// A database's timeline and those that it comes from.
pub(crate) struct Timelines {
    /// The oldest first.
    forks: Vec<Fork>,
}

impl Timelines {
    /// Errors: XX001.
    pub(crate) async fn read(cx: &Cx, txn: &Txn) -> Result<Timelines> {
        let bytes = kv::value_of(cx, txn, CHANGE_LIMIT, FORKS_KEY, ReadMode::Snapshot).await?;
        let forks = bytes.map_or(Some(Vec::new()), |bytes| Stored::from_bytes(&bytes));
        Ok(Timelines { forks: forks.ok_or_else(|| Error::corrupt("the list of timelines is damaged"))? })
    }

    pub(crate) fn current(&self) -> u64 {
        self.forks.last().map_or(FIRST_TIMELINE, |fork| fork.timeline)
    }

    /// Where this database has left an earlier timeline; `None` if it does not come from that one.
    pub(crate) fn end_of(&self, timeline: u64) -> Option<Lsn> {
        let left = std::iter::once(FIRST_TIMELINE).chain(self.forks.iter().map(|fork| fork.timeline));
        left.zip(&self.forks).find(|(left, _)| *left == timeline).map(|(_, fork)| Lsn(fork.position))
    }
}

/// Begins a timeline at the end of the log. PostgreSQL's subscribers name no timeline, so each slot remembers the fork until its
/// subscriber has come back.
pub(crate) async fn fork(cx: &Cx, txn: &Txn, timeline: u64, slots: &[String]) -> Result<()> {
    assert_ne!(timeline, FIRST_TIMELINE, "a copy has a timeline of its own");
    let end = txn.change_position(cx).await?;
    let mut timelines = Timelines::read(cx, txn).await?;
    timelines.forks.push(Fork { position: end.0, timeline });
    for slot in slots {
        if inherited_at(cx, txn, slot).await?.is_none() {
            txn.put(CHANGE_LIMIT, &slot_key(slot), &end.to_key())?;
        }
    }
    txn.put(CHANGE_LIMIT, FORKS_KEY, &timelines.forks.to_bytes())
}

/// Where the timeline ended that a slot's subscriber last followed, if that is not the current one.
pub(crate) async fn inherited_at(cx: &Cx, txn: &Txn, slot: &str) -> Result<Option<Lsn>> {
    let position = kv::value_of(cx, txn, CHANGE_LIMIT, &slot_key(slot), ReadMode::Snapshot).await?;
    position.as_deref().map(Lsn::from_key).transpose()
}

/// Records that a slot is on the current timeline, or gone.
pub(crate) fn forget_inheritance(txn: &Txn, slot: &str) -> Result<()> {
    txn.delete(CHANGE_LIMIT, &slot_key(slot))
}

fn slot_key(slot: &str) -> Vec<u8> {
    [INHERITED_SLOT_PREFIX, slot.as_bytes()].concat()
}
