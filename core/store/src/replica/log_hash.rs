//! The running hash of the applied log, by which replicas find out that their histories differ.
//!
//! Raft identifies a log by its last term and index. That fails when a node is restored from an old copy,
//! because a term can then be used twice. The hash is a sum over the entries, so the hash at an earlier index
//! follows from the entries after it.

use super::State;
use super::record::Record;
use orrery_base::hash::hash64;
use orrery_base::{Error, Result, stored};
use orrery_raft::{Entry, EntryId, Index};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LogHash {
    /// Names the point where the sum began: only sums of one origin can be compared. It is 0 on a node that
    /// was upgraded from a release without the hash, until the leader has chosen one.
    pub origin: u64,
    pub sum: u64,
}
stored!(LogHash { origin, sum });

impl LogHash {
    pub fn add(&mut self, entry: &Entry<Record>) {
        self.sum = self.sum.wrapping_add(hash_of(entry));
    }
}

fn hash_of(entry: &Entry<Record>) -> u64 {
    hash64(entry.payload.digest(), [entry.id.term, entry.id.index].map(u64::to_le_bytes).as_flattened())
}

impl State {
    /// Returns `None` if the entry is not applied yet, or if entries after it were compacted.
    pub(super) fn hash_at(&self, index: Index) -> Option<LogHash> {
        let (mut hash, applied) = (self.machine.applied.hash, self.machine.applied.index());
        let mut missing_count = applied.checked_sub(index)?;
        for entry in self.node.entries_after(index).take_while(|it| it.id.index <= applied) {
            hash.sum = hash.sum.wrapping_sub(hash_of(entry));
            missing_count -= 1;
        }
        (missing_count == 0).then_some(hash)
    }

    /// Compares this node's log up to an applied `index` with its leader's, which ends at `last_index`.
    /// Errors: XX001 if they differ.
    pub(super) fn compare_logs(
        &mut self,
        index: Index,
        leaders: Option<LogHash>,
        last_index: Index,
    ) -> Result<()> {
        let is_different = match leaders.filter(|it| it.origin != 0).zip(self.hash_at(index)) {
            Some((leaders, own)) if leaders.origin == own.origin => leaders != own,
            Some((leaders, own)) => {
                let since = self.machine.applied.hash.sum.wrapping_sub(own.sum);
                self.machine.applied.hash = LogHash { sum: leaders.sum.wrapping_add(since), ..leaders };
                false
            }
            // A leader has every committed entry.
            None => index > last_index,
        };
        if is_different { Err(self.diverged(index)) } else { Ok(()) }
    }

    /// Compares this node's last committed entry with the one after which its leader appends. If a majority has another, the leader
    /// never applies that far, and so has no hash to compare. Errors: XX001 if they differ.
    pub(super) fn compare_committed_entry(&mut self, leaders: EntryId) -> Result<()> {
        let own = self.node.applied().last;
        let is_comparable = own.index == leaders.index && own.index == self.node.hard_state().commit;
        if is_comparable && own.term != leaders.term { Err(self.diverged(own.index)) } else { Ok(()) }
    }

    /// Records that the node has diverged, and returns the reason to halt.
    pub(super) fn diverged(&mut self, index: Index) -> Error {
        self.health.has_diverged = true;
        Error::corrupt(format!(
            "this node has diverged: its committed entries up to {index} are not the leader's, \
             as happens when a node is restored from an old copy"
        ))
        .with_hint("Its file may hold commits that the others lack. \"orrery cluster join\" puts it aside.")
    }
}
