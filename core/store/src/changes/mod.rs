//! The change log: what transactions say of their changes, in commit order. The store does not look into the records.
//!
//! It consists of ordinary rows (docs/internals/format.md), so it is logged, replicated, encrypted and backed up with the data. A commit has one
//! *entry*, keyed by the position of its end, which holds its first records. Further ones are *parts*, written while the transaction runs.
//!
//! - CHANGES1: positions grow with commit timestamps, so a snapshot sees a prefix of the log, and exactly the changes of its own rows.
//! - CHANGES2: the log has every commit after its *floor*. A reader at an earlier position gets 72000, never a gap.

mod read;
mod trim;
mod write;

pub use read::{ChangeBlock, ChangeCursor, read_rows};
pub(crate) use write::{ChangeBuffer, ChangeOrder};

use orrery_base::codec::Stored;
use orrery_base::system_trees::SystemTree;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, TreeId, stored};

const ENTRIES: TreeId = SystemTree::ChangeEntries.id();
pub(crate) const PARTS: TreeId = SystemTree::ChangeParts.id();
/// They keep no history.
pub const CHANGE_TREES: [TreeId; 2] = [ENTRIES, PARTS];
/// In [`ENTRIES`], before all entries.
const FLOOR_KEY: &[u8] = &[0];

/// A position in the change log (log sequence number). It counts bytes, since PostgreSQL's clients subtract positions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lsn(pub u64);

impl Lsn {
    /// Where an empty log ends. Clients take 0 for no position.
    pub const FIRST: Lsn = Lsn(1 << 24);

    pub fn to_key(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    /// Reads the first eight bytes. Errors: XX001.
    pub fn from_key(bytes: &[u8]) -> Result<Lsn> {
        bytes.first_chunk().map(|it| Lsn(u64::from_be_bytes(*it))).ok_or_else(damaged)
    }
}

impl std::fmt::Display for Lsn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

impl std::str::FromStr for Lsn {
    type Err = Error;

    fn from_str(text: &str) -> Result<Lsn> {
        let half = |digits| u32::from_str_radix(digits, 16).ok().map(u64::from);
        text.split_once('/').and_then(|(high, low)| Some(Lsn(half(high)? << 32 | half(low)?))).ok_or_else(
            || {
                Error::new(
                    SqlState::INVALID_TEXT_REPRESENTATION,
                    format!("invalid position \"{text}\": it has the form 0/16B3748"),
                )
            },
        )
    }
}

/// A commit in the change log. It spans more positions than its records have bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedCommit {
    /// At or after the end of the commit before it.
    pub start: Lsn,
    pub end: Lsn,
    /// Its number on the node that ran it.
    pub txn: u64,
    pub time: Micros,
}

/// What the keys of one transaction's parts begin with.
type PartPrefix = [u8; 16];

/// Precedes the records of an entry.
#[derive(Clone, Copy)]
struct EntryHeader {
    length: u64,
    txn: u64,
    time: Micros,
    parts: Option<PartPrefix>,
}

stored!(EntryHeader { length, txn, time, parts });

impl EntryHeader {
    fn split(mut value: &[u8]) -> Result<(EntryHeader, &[u8])> {
        Ok((EntryHeader::take(&mut value).ok_or_else(damaged)?, value))
    }
}

fn part_key(prefix: &PartPrefix, number: u64) -> Vec<u8> {
    [&prefix[..], &number.to_be_bytes()].concat()
}

fn damaged() -> Error {
    Error::corrupt("the change log is damaged")
}
