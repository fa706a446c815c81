//! A place in one table's change stream. Clients store its text, so that form never changes.

use crate::state::changes::timelines::{FIRST_TIMELINE, Timelines};
use orrery_base::{Error, Result, SqlState};
use orrery_store::Lsn;

const START_OVER: &str = "Subscribe with a snapshot and without a position, to read the table anew.";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// Tells the table from a later one of the same name.
    pub(super) table: u32,
    /// The end of the last commit that was delivered whole.
    pub(super) commit: Lsn,
    /// How far the next commit was delivered. Each record of the table counts two steps, whoever may see it, since an erasure can turn
    /// it into a delete and an insert.
    pub(super) step: u64,
    pub(super) timeline: u64,
}

impl Position {
    /// The end of a commit in the same stream.
    pub(super) fn after(self, commit: Lsn) -> Position {
        Position { commit, step: 0, ..self }
    }

    /// The same place on the database's own timeline. Errors: 72000 if its changes are not among this database's.
    pub(super) fn on(self, timelines: &Timelines) -> Result<Position> {
        let timeline = timelines.current();
        if self.timeline == timeline
            || timelines.end_of(self.timeline).is_some_and(|end| self <= self.after(end))
        {
            return Ok(Position { timeline, ..self });
        }
        let message =
            format!("position {self} is on another timeline: this database was restored without its changes");
        Err(Error::new(SqlState::SNAPSHOT_TOO_OLD, message).with_hint(START_OVER))
    }

    /// Errors: 22023.
    pub(super) fn parse(text: &str) -> Result<Position> {
        let numbers = text.splitn(4, '-').map(|digits| u64::from_str_radix(digits, 16));
        match Vec::from_iter(numbers.chain([Ok(FIRST_TIMELINE)]))[..] {
            [Ok(table), Ok(commit), Ok(step), Ok(timeline), ..] if table <= u32::MAX.into() => {
                Ok(Position { table: table as u32, commit: Lsn(commit), step, timeline })
            }
            _ => Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid position \"{text}\""))
                .with_hint("Pass the position of an event as it was given.")),
        }
    }

    /// 72000
    pub(super) fn too_old(self, why: &str) -> Error {
        Error::new(SqlState::SNAPSHOT_TOO_OLD, format!("position {self} is too old: {why}"))
            .with_hint(START_OVER)
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:x}-{:x}-{:x}", self.table, self.commit.0, self.step)?;
        if self.timeline == FIRST_TIMELINE { Ok(()) } else { write!(f, "-{:x}", self.timeline) }
    }
}
