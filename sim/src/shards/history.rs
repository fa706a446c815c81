//! The clients' record, and its judge. Each transaction writes its own number into its rows and into a marker row. In the end the markers say
//! which have committed and when, also of those whose clients never learned it. That gives the one history that every read must agree with.

use orrery_base::Timestamp;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A table and a key.
pub(super) type Row = (usize, u8);
/// The number of the writer; `None` for no row.
pub(super) type Value = Option<u64>;

#[derive(Debug, Default)]
pub(super) struct Update {
    pub marker: Row,
    /// What it found under its locks.
    pub locked: BTreeMap<Row, Value>,
    pub written: BTreeMap<Row, Value>,
    /// What its client was told, if anything.
    pub told: Option<Option<Timestamp>>,
}

#[derive(Debug)]
pub(super) struct Read {
    pub snapshot: Timestamp,
    pub rows: RangeInclusive<Row>,
    /// The reader's writes so far.
    pub own: BTreeMap<Row, Value>,
    pub found: Vec<(Row, u64)>,
}

#[derive(Default)]
pub(super) struct History {
    /// The transfers that have had the lock of their table,
    pub inserted: std::collections::BTreeSet<u64>,
    /// and those of them that a later holder of a conflicting lock did not see.
    pub overtaken: std::collections::BTreeSet<u64>,
    /// For the script to start.
    pub moves: Vec<super::follower::Move>,
    /// Those that asked to commit, by number.
    pub updates: BTreeMap<u64, Update>,
    pub reads: Vec<Read>,
    /// Of all snapshots and acknowledged commits.
    pub latest: Timestamp,
    /// Transfers in SQL that were acknowledged, and that were refused.
    pub transfers: BTreeMap<u64, bool>,
    /// No fault excuses a failed transaction.
    pub is_calm: bool,
    /// A writer on a follower has begun a long pause before its commit.
    pub has_paused_writer: bool,
    pub loss: Option<super::loss::Loss>,
    pub failure: Option<String>,
}

impl History {
    /// `committed` has the times of the markers.
    pub fn judge(&self, committed: &BTreeMap<u64, Timestamp>) -> Result<(), String> {
        let mut versions = BTreeMap::<Row, BTreeMap<Timestamp, Value>>::new();
        for (number, update) in &self.updates {
            let time = committed.get(number).copied();
            if update.told.is_some_and(|it| it != time) {
                return Err(format!("transaction {number} has the outcome {time:?}: {update:?}"));
            }
            for (row, value) in &update.written {
                if time.is_some_and(|it| versions.entry(*row).or_default().insert(it, *value).is_some()) {
                    return Err(format!("two transactions wrote {row:?} at {time:?}"));
                }
            }
        }
        let before = |row: &Row, time: Timestamp| *versions.get(row)?.range(..time).next_back()?.1;
        for (number, time) in committed {
            if let Some((row, value)) =
                self.updates[number].locked.iter().find(|it| before(it.0, *time) != *it.1)
            {
                return Err(format!(
                    "transaction {number} locked {row:?} with {value:?}, and committed over {:?}",
                    before(row, *time)
                ));
            }
        }
        for read in &self.reads {
            let mut rows = BTreeMap::from_iter(
                versions.range(read.rows.clone()).map(|it| (*it.0, before(it.0, read.snapshot.next()))),
            );
            rows.extend(read.own.range(read.rows.clone()));
            let expected = Vec::from_iter(rows.into_iter().filter_map(|it| Some((it.0, it.1?))));
            if expected != read.found {
                return Err(format!("{read:?} should have found {expected:?}"));
            }
        }
        Ok(())
    }
}
