//! Positions in a table (`tid`), in the log (`pg_lsn`) and among transactions (`pg_snapshot`, `txid_snapshot`).

use super::invalid_input;
use orrery_base::{Error, Result};
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tid {
    pub block: u32,
    pub offset: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PgLsn(pub u64);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// All earlier transactions have ended.
    pub xmin: u64,
    /// Neither this transaction nor a later one has ended.
    pub xmax: u64,
    /// Those between the two that have not ended, in ascending order.
    pub in_progress: Vec<u64>,
}

impl Tid {
    /// Its key, and its binary format.
    pub fn to_be_bytes(self) -> [u8; 6] {
        let [_, _, bytes @ ..] = (u64::from(self.block) << 16 | u64::from(self.offset)).to_be_bytes();
        bytes
    }
}

impl Snapshot {
    pub fn sees(&self, transaction: u64) -> bool {
        transaction < self.xmax && self.in_progress.binary_search(&transaction).is_err()
    }
}

impl FromStr for Tid {
    type Err = Error;

    fn from_str(text: &str) -> Result<Tid> {
        let read = || {
            let (block, offset) = text.trim_ascii().strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
            let block = block.trim_ascii_start();
            // A negative number wraps around, as that of an `oid` does.
            let block = block.parse().or_else(|_| block.parse().map(i32::cast_unsigned)).ok()?;
            Some(Tid { block, offset: offset.trim_ascii_start().parse().ok()? })
        };
        read().ok_or_else(|| invalid_input("tid", text))
    }
}

impl FromStr for PgLsn {
    type Err = Error;

    fn from_str(text: &str) -> Result<PgLsn> {
        let half = |digits: &str| {
            u64::from_str_radix(digits, 16).ok().filter(|_| digits.len() <= 8 && !digits.starts_with('+'))
        };
        let number = text.split_once('/').and_then(|(high, low)| Some(half(high)? << 32 | half(low)?));
        number.map(PgLsn).ok_or_else(|| invalid_input("pg_lsn", text))
    }
}

impl FromStr for Snapshot {
    type Err = Error;

    fn from_str(text: &str) -> Result<Snapshot> {
        let number = |digits: &str| digits.trim_ascii_start().parse::<u64>().ok();
        let read = || {
            let mut parts = text.splitn(3, ':');
            let xmin = number(parts.next()?)?;
            let xmax = number(parts.next()?)?;
            let mut in_progress: Vec<u64> =
                parts.next()?.split_terminator(',').map(number).collect::<Option<_>>()?;
            in_progress.dedup();
            // PostgreSQL has no transaction whose id is 0 in its lower 32 bits.
            let is_valid = xmin as u32 != 0
                && xmax as u32 != 0
                && xmin <= xmax
                && in_progress.is_sorted()
                && in_progress.iter().all(|id| (xmin..xmax).contains(id));
            is_valid.then_some(Snapshot { xmin, xmax, in_progress })
        };
        read().ok_or_else(|| invalid_input("pg_snapshot", text))
    }
}

impl fmt::Display for Tid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "({},{})", self.block, self.offset)
    }
}

impl fmt::Display for PgLsn {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PgLsn(number) = *self;
        write!(out, "{:X}/{:X}", number >> 32, number as u32)
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}:", self.xmin, self.xmax)?;
        for (place, id) in self.in_progress.iter().enumerate() {
            write!(out, "{}{id}", if place > 0 { "," } else { "" })?;
        }
        Ok(())
    }
}
