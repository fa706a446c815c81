//! `orrery migrate` (`docs/guides/moving.md`): takes a running PostgreSQL database over by logical replication.
//!
//! All progress is in the target ([`state`]), so a lost connection is handled as a restart is: connect again, and do what is left.

mod changes;
mod check;
mod client;
mod copy;
mod database;
mod facts;
mod follow;
mod large_objects;
mod partitions;
mod pgoutput;
mod privileges;
mod publication;
mod refused_writes;
mod roles;
mod rows;
mod run;
mod schema;
mod selection;
mod settings;
mod source;
mod sql;
mod state;
mod stream;
mod switch;
mod tables;
mod target;
mod words;

pub use run::run;

use clap::Args;
use orrerydb::{Duty, Error, SqlState};
use selection::Selection;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

const REPORT_PERIOD: Duration = Duration::from_secs(5);

/// Arguments of `migrate`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct MigrateArguments {
    /// The PostgreSQL database, as `postgresql://USER@HOST:PORT/DATABASE`
    source: String,
    /// A database file, or the URL of an empty database on an Orrery server or cluster
    target: String,
    /// Only list what cannot be taken over
    #[arg(long, group = "action")]
    check: bool,
    /// Catch up, try the whole switch beside the source's writers without making it, and exit
    #[arg(long, group = "action")]
    rehearse: bool,
    /// Finish, once the source's writers have stopped: verify all tables, set the sequences, and drop the slot
    #[arg(long, group = "action")]
    switch: bool,
    /// Give up: drop the slot and the publications at the source
    #[arg(long, group = "action")]
    abort: bool,
    /// Leave out what cannot be taken over
    #[arg(long)]
    skip_unsupported: bool,
    #[command(flatten)]
    selection: Selection,
    /// The program that reads the source's schema
    #[arg(long, value_name = "PATH", default_value = "pg_dump")]
    pg_dump: PathBuf,
}

/// Whether the error comes of a restart, a failover, a busy lock, or a connection of ours that the server has not yet cleared away.
fn is_transient(error: &Error) -> bool {
    error.duty() == Duty::Retry
        || ["080", "57P", "25006", "53300", "53400", "55006", "55P03"]
            .iter()
            .any(|it| error.code().as_str().starts_with(it))
}

/// Whether Orrery lacks a feature, or an object that was left out.
fn is_unsupported(error: &Error) -> bool {
    ["0A", "3F", "42"].iter().any(|class| error.code().as_str().starts_with(class))
}

fn refused(message: impl Into<String>) -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// A closed output does not stop a migration.
fn say(line: std::fmt::Arguments<'_>) {
    drop(writeln!(std::io::stdout(), "{line}"));
}
