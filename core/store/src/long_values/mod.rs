//! Keeps the long values of a table's rows out of line, in a tree beside the table's ([`TreeId::long_values`]).
//!
//! The row becomes a head with references (`core/column/src/long_values.rs`). A value is cut into *parts*, which are ordinary
//! entries of that tree. So the log, checkpoints, the history, replication and backups need not know of them.
//!
//! | key | value |
//! |---|---|
//! | the row's key; the column's ordinal and the part's number (u16 each, big-endian) | the value's fingerprint (u64), and the part |
//!
//! - LVAL1: in every snapshot the tree has exactly the parts that the heads refer to. The row's lock protects them.
//! - LVAL2: a head and its parts are read at one [`ReadPoint`](crate::txn::read::ReadPoint).
//! - LVAL3: what looks like a head but lacks its parts is handed on as it is. In an index it is an ordinary value, and in a table no
//!   layout fits it, so its reader reports XX001.

mod check;
mod join;
pub(crate) mod scan;
pub(crate) mod versions;
mod write;

pub(crate) use join::UnfinishedJoins;

#[cfg(doc)]
use orrery_base::TreeId;

const KEY_SUFFIX_BYTES: usize = 4;

#[derive(Clone, Copy)]
pub(crate) struct PartKey<'a> {
    pub(crate) row: &'a [u8],
    ordinal: u16,
    number: u16,
}

impl<'a> PartKey<'a> {
    pub(crate) fn decode(key: &'a [u8]) -> Option<PartKey<'a>> {
        let (rest, number) = key.split_last_chunk()?;
        let (row, ordinal) = rest.split_last_chunk()?;
        Some(PartKey { row, ordinal: u16::from_be_bytes(*ordinal), number: u16::from_be_bytes(*number) })
    }

    fn encode(self) -> Vec<u8> {
        [self.row, &self.ordinal.to_be_bytes(), &self.number.to_be_bytes()].concat()
    }
}
