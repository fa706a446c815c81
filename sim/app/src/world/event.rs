//! The record of a run: each step with what came of it.

use super::execute::{Seen, Table};
use super::gate::Pause;
use crate::script::{Request, Step, json_line};
use crate::timeline;
use orrery_base::hash::hash64;
use orrery_base::{Result, SqlState};

#[derive(Clone, PartialEq)]
pub(crate) struct Event {
    pub step: Step,
    pub role: Role,
    /// The index of the first event of its transaction.
    pub transaction: usize,
    /// `None` for a statement that still waits, and for a step that is no statement.
    pub outcome: Option<Outcome>,
    /// The statement was blocked, by a lock or a timer.
    pub has_waited: bool,
    /// For a step that resumes a request: the index of that request's event, and where it had paused.
    pub resumed: Option<(usize, Pause)>,
}

/// What a statement is to its transaction, judged by its text.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct Role {
    pub is_query: bool,
    pub writes: bool,
    /// It commits writes: its own outside a block, or those of the block.
    pub commits: bool,
    pub ends_block: bool,
    pub is_rollback: bool,
    /// No other client can notice it: a driver's login, Parse or SET. It takes no turn and no time, and is shown only if it fails.
    pub is_routine: bool,
    /// Others could run in the middle of it: between its statements, or before its own commit.
    pub can_pause: bool,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Outcome {
    /// The index of the event during which the answer came: a later one if the statement waited.
    pub at: usize,
    pub error: Option<SqlState>,
    pub command: String,
    pub row_count: u64,
    /// See [`digest`].
    pub digest: u64,
    /// For the timeline.
    pub text: String,
}

impl Outcome {
    pub(super) fn of(seen: &Result<Seen>, at: usize) -> Outcome {
        match seen {
            Err(error) => {
                let text = format!("ERROR {}: {}", error.code(), error.message());
                Outcome {
                    at,
                    error: Some(error.code()),
                    command: String::new(),
                    row_count: 0,
                    digest: 0,
                    text,
                }
            }
            Ok(Seen { command, row_count, has_rows, table, .. }) => {
                let text = match row_count {
                    _ if *has_rows => timeline::rows(table),
                    Some(count) => timeline::counted(*count as usize, "row"),
                    None => String::new(),
                };
                let row_count = row_count.unwrap_or(0);
                Outcome { at, error: None, command: command.clone(), row_count, digest: digest(table), text }
            }
        }
    }

    pub fn has_changed_rows(&self) -> bool {
        self.row_count > 0
            && ["INSERT", "UPDATE", "DELETE", "MERGE"].iter().any(|it| self.command.starts_with(it))
    }
}

impl Event {
    pub fn request(&self) -> Option<&Request> {
        self.step.request()
    }

    pub fn sql(&self) -> &str {
        self.request().map_or("", |it| &it.sql)
    }

    pub fn error(&self) -> Option<SqlState> {
        self.outcome.as_ref()?.error
    }

    /// Whether its connection was lost.
    pub fn is_cut_off(&self) -> bool {
        matches!(self.error(), Some(SqlState::CONNECTION_FAILURE | SqlState::TRANSACTION_RESOLUTION_UNKNOWN))
    }

    pub fn success(&self) -> Option<&Outcome> {
        self.outcome.as_ref().filter(|it| it.error.is_none())
    }
}

/// A hash of the rows, whatever their order.
pub(crate) fn digest(table: &Table) -> u64 {
    let cell = |sum: u64, cell: &Option<String>| {
        cell.as_ref().map_or(!sum.rotate_left(1), |it| hash64(sum, it.as_bytes()))
    };
    table.rows.iter().map(|row| row.iter().fold(1, cell)).fold(0, u64::wrapping_add)
}

/// A hash of all steps, their answers, and the order in which those came.
pub(crate) fn trace_hash(events: &[Event]) -> String {
    let add = |sum, event: &Event| {
        let outcome = event.outcome.as_ref().map(|it| (it.at, &it.command, it.digest, &it.text));
        hash64(sum, json_line(&(&event.step, outcome)).as_bytes())
    };
    format!("{:016x}", events.iter().fold(0, add))
}
