//! `orrery migrate` (`docs/guides/migrate.md`): takes a running PostgreSQL database over by logical replication.
//!
//! All progress is in the target ([`state`]), so a lost connection is handled as a restart is: connect again, and do what is left.

mod changes;
mod check;
mod client;
mod copy;
mod follow;
mod pgoutput;
mod roles;
mod schema;
mod source;
mod sql;
mod state;
mod switch;
mod tables;
mod target;

use clap::Args;
use client::Address;
use orrerydb::{Duty, Error, Result, SqlState};
use schema::Stage;
use source::{Lsn, Source};
use state::Migration;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tables::Following;
use target::Target;

const REPORT_PERIOD: Duration = Duration::from_secs(5);
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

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
    /// Finish, once the source's writers have stopped: verify all tables, set the sequences, and drop the slot
    #[arg(long, group = "action")]
    switch: bool,
    /// Give up: drop the slot and the publications at the source
    #[arg(long, group = "action")]
    abort: bool,
    /// Leave out what cannot be taken over
    #[arg(long)]
    skip_unsupported: bool,
    /// The program that reads the source's schema
    #[arg(long, value_name = "PATH", default_value = "pg_dump")]
    pg_dump: PathBuf,
}

/// How far this process has come, over all its connections.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reached {
    Nothing,
    BothSides,
    Claim,
    CleanUp,
}

struct Run<'a> {
    arguments: &'a MigrateArguments,
    source: Address,
    target: Target,
    token: String,
    reached: Reached,
}

/// Without `--check`, `--switch` or `--abort` it follows until the process is ended.
pub fn run(arguments: &MigrateArguments) -> Result<()> {
    let mut run = Run {
        arguments,
        source: Address::parse("source", &arguments.source, |name| std::env::var(name).ok())?,
        target: Target::parse(&arguments.target)?,
        token: client::random_token()?,
        reached: Reached::Nothing,
    };
    let (outcome, closed) = (run.with_retries(), run.target.close());
    if outcome.is_err() && run.reached == Reached::Claim {
        say(format_args!("until --switch or --abort succeeds, the source keeps WAL for this migration"));
    }
    outcome.and(closed)?;
    if arguments.switch {
        say(format_args!("switched: the target is ready for the application"));
    } else if arguments.abort {
        say(format_args!(
            "aborted: the slot and the publications are dropped; the target keeps what was copied"
        ));
    }
    Ok(())
}

impl Run<'_> {
    fn with_retries(&mut self) -> Result<()> {
        let mut pause = RETRY_PAUSE_MIN;
        loop {
            let begun = Instant::now();
            match self.attempt() {
                // A first connection that fails is more likely a wrong address.
                Err(error) if self.reached > Reached::Nothing && is_transient(&error) => {
                    say(format_args!("retrying: {}", error.message()))
                }
                outcome => return outcome,
            }
            pause = if begun.elapsed() > RETRY_PAUSE_MAX {
                RETRY_PAUSE_MIN
            } else {
                RETRY_PAUSE_MAX.min(2 * pause)
            };
            std::thread::sleep(pause);
        }
    }

    fn attempt(&mut self) -> Result<()> {
        let arguments = self.arguments;
        let mut source = Source::connect(&self.source, &arguments.pg_dump)?;
        let mut target = self.target.exists().then(|| self.target.connect()).transpose()?;
        if arguments.check {
            return check::run(&mut source, target.as_mut(), arguments.skip_unsupported).map(drop);
        }
        self.reached = self.reached.max(Reached::BothSides);
        let has_begun = target.as_mut().map_or(Ok(false), |it| state::exists(&mut **it))?;
        let plan = match self.reached {
            _ if has_begun => None,
            Reached::CleanUp => return Ok(()),
            Reached::Claim => return Err(state::superseded()),
            _ if arguments.abort => return Err(refused("the target has no migration to abort")),
            _ => Some(check::run(&mut source, target.as_mut(), arguments.skip_unsupported)?),
        };
        let mut target = target.map_or_else(|| self.target.connect(), Ok)?;
        if let Some(plan) = plan {
            state::create(&mut *target, &plan, &source.identity()?)?;
        }
        let mut migration = Migration::claim(source, target, &self.token, self.reached < Reached::Claim)?;
        self.reached = self.reached.max(Reached::Claim);
        if !arguments.abort && !migration.is_switched {
            migration.load()?;
            if !arguments.switch {
                say(format_args!(
                    "following: to finish, stop the source's writers and this command, and run it with --switch"
                ));
                return migration.follow(None).map(drop);
            }
            if !arguments.skip_unsupported {
                check::refuse_losses(&mut migration.source)?;
            }
            migration.switch()?;
        }
        migration.source.unpublish(&migration.name)?;
        self.reached = Reached::CleanUp;
        migration.target.run("DROP SCHEMA orrery_migrate CASCADE")
    }
}

impl Migration<'_> {
    /// Does what is left of the initial load.
    fn load(&mut self) -> Result<()> {
        self.load_tables()?;
        if self.position == Lsn::default() {
            say(format_args!("creating slot {}, once the source's open transactions have ended", self.name));
            self.position = self.source.publish(&self.name, &self.tables)?;
            self.target.run("BEGIN")?;
            self.commit()?;
        }
        let left = self
            .tables
            .iter()
            .filter(|it| it.1.following != Following::Nothing && !self.copied_at.contains_key(it.0));
        self.copy(&Vec::from_iter(left.map(|it| *it.0)))?;
        self.run_steps(Stage::Indexes)?;
        self.follow(Some(self.copied_at.values().copied().max().unwrap_or_default()))?;
        self.run_steps(Stage::ForeignKeys)
    }
}

/// Whether the error comes of a restart, a failover, or a connection of ours that the server has not yet cleared away.
fn is_transient(error: &Error) -> bool {
    error.duty() == Duty::Retry
        || ["080", "57P", "25006", "53300", "53400", "55006"]
            .iter()
            .any(|it| error.code().as_str().starts_with(it))
}

fn refused(message: impl Into<String>) -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// A closed output does not stop a migration.
fn say(line: std::fmt::Arguments<'_>) {
    drop(writeln!(std::io::stdout(), "{line}"));
}
