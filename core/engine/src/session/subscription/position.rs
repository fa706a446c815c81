//! A place in one table's change stream. Clients store its text, so that form never changes.

use orrery_base::{Error, Result, SqlState};
use orrery_store::Lsn;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// Tells the table from a later one of the same name.
    pub(super) table: u32,
    /// The end of the last commit that was delivered whole.
    pub(super) commit: Lsn,
    /// How far the next commit was delivered. Each record of the table counts two steps, whoever may see it, since an erasure can turn
    /// it into a delete and an insert.
    pub(super) step: u64,
}

impl Position {
    pub(super) fn after(table: u32, commit: Lsn) -> Position {
        Position { table, commit, step: 0 }
    }

    /// Errors: 22023.
    pub(super) fn parse(text: &str) -> Result<Position> {
        match Vec::from_iter(text.splitn(3, '-').map(|it| u64::from_str_radix(it, 16)))[..] {
            [Ok(table), Ok(commit), Ok(step)] if table <= u32::MAX.into() => {
                Ok(Position { table: table as u32, commit: Lsn(commit), step })
            }
            _ => Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid position \"{text}\""))
                .with_hint("Pass the position of an event as it was given.")),
        }
    }

    /// 72000
    pub(super) fn too_old(self, why: &str) -> Error {
        Error::new(SqlState::SNAPSHOT_TOO_OLD, format!("position {self} is too old: {why}"))
            .with_hint("Subscribe with a snapshot and without a position, to read the table anew.")
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:x}-{:x}-{:x}", self.table, self.commit.0, self.step)
    }
}
