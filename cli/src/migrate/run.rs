//! One run of the command: the order of its phases, and what it does after an error.

use super::client::{Address, random_token};
use super::facts::Fact;
use super::follow::Until;
use super::schema::Stage;
use super::source::{Lsn, Source};
use super::state::{self, Migration};
use super::tables::Following;
use super::target::{Target, match_version};
use super::{MigrateArguments, check, is_transient, refused, say};
use orrerydb::Result;
use std::time::{Duration, Instant};

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
const REHEARSAL_PAUSE_MIN: Duration = Duration::from_secs(300);
/// No change is applied during a rehearsal, so the pause after one is at least this many times as long as it took.
const REHEARSAL_PAUSE_FACTOR: u32 = 20;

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
    source: &'a Address,
    target: Target,
    token: &'a str,
    reached: Reached,
    next_rehearsal: Instant,
}

/// Without `--check`, `--rehearse`, `--switch` or `--abort` it follows until the process is ended.
pub fn run(arguments: &MigrateArguments) -> Result<()> {
    let mut run = Run {
        arguments,
        source: &Address::parse("source", &arguments.source, |name| std::env::var(name).ok())?,
        target: Target::parse(&arguments.target)?,
        token: &random_token()?,
        reached: Reached::Nothing,
        next_rehearsal: Instant::now(),
    };
    let outcome = run.with_retries();
    if run.reached == Reached::Claim {
        say(format_args!("until --switch or --abort succeeds, the source keeps WAL for this migration"));
    }
    outcome.and(run.target.close())?;
    if arguments.switch {
        say(format_args!("switched: the target is ready for the application"));
    } else if arguments.abort {
        say(format_args!(
            "aborted: the slot and the publications are dropped; the target keeps what was copied"
        ));
    }
    Ok(())
}

impl<'a> Run<'a> {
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
        let mut source = Source::connect(self.source, arguments)?;
        let mut target = self.target.exists().then(|| self.target.connect()).transpose()?;
        if arguments.check {
            return check::run(&mut source, target.as_mut(), arguments.skip_unsupported).map(drop);
        }
        self.reached = self.reached.max(Reached::BothSides);
        let has_begun = target.as_mut().map_or(Ok(false), |target| state::exists(&mut **target))?;
        let plan = match self.reached {
            _ if has_begun => None,
            Reached::CleanUp => return Ok(()),
            Reached::Claim => return Err(state::superseded()),
            _ if arguments.abort => return Err(refused("the target has no migration to abort")),
            _ => Some(check::run(&mut source, target.as_mut(), arguments.skip_unsupported)?),
        };
        let mut target = target.map_or_else(|| self.target.connect(), Ok)?;
        if let Some(plan) = plan {
            match_version(&mut *target, &source)?;
            state::create(&mut *target, &plan, &source.identity()?)?;
        }
        let mut migration =
            Migration::claim(source, target, arguments, self.token, self.reached < Reached::Claim)?;
        self.reached = self.reached.max(Reached::Claim);
        if !arguments.abort && !migration.is_switched {
            migration = self.advance(migration)?;
            if arguments.rehearse {
                return Ok(());
            }
        }
        migration.source.unpublish(&migration.name)?;
        self.reached = Reached::CleanUp;
        migration.target.run("DROP SCHEMA orrery_migrate CASCADE")
    }

    /// Loads, and then switches, rehearses, or follows for ever.
    fn advance(&mut self, mut migration: Migration<'a>) -> Result<Migration<'a>> {
        loop {
            let mut is_warning = false;
            let outcome = migration.load().and_then(|()| match self.arguments {
                MigrateArguments { switch: true, .. } => migration.switch(),
                MigrateArguments { rehearse: true, .. } => migration.rehearse(true),
                _ => loop {
                    self.rehearse_if_due(&mut migration).inspect_err(|_| is_warning = true)?;
                    say(format_args!("following: to finish, stop the source's writers and this command, and run it with --switch"));
                    migration.follow(Until::Time(self.next_rehearsal))?;
                },
            });
            let error = match outcome {
                Err(error) if !is_transient(&error) => error,
                _ => return outcome.map(|()| migration),
            };
            // A schema change can show as any error: a new enum label, for one, only as a row that the target refuses.
            // The old connections may be in the middle of a COPY.
            drop(migration);
            migration = self.reconnect()?;
            migration.source.withdraw_unfit_tables(&migration.name)?;
            let has_changed = migration.follow_partitions()?;
            match (has_changed, is_warning) {
                (true, true) => self.next_rehearsal = Instant::now(),
                (true, false) => {}
                (false, true) => {
                    let lines = Vec::from_iter(
                        [error.message()].into_iter().chain(error.detail()).chain(error.hint()),
                    );
                    say(format_args!("the switch would fail: {}", lines.join("\n")));
                }
                (false, false) => return Err(error),
            }
        }
    }

    fn reconnect(&mut self) -> Result<Migration<'a>> {
        let mut target = self.target.connect()?;
        if !state::exists(&mut *target)? {
            return Err(state::superseded());
        }
        Migration::claim(
            Source::connect(self.source, self.arguments)?,
            target,
            self.arguments,
            self.token,
            false,
        )
    }

    /// Reading all rows is a load on the source, so they are compared only until a rehearsal has passed.
    fn rehearse_if_due(&mut self, migration: &mut Migration<'_>) -> Result<()> {
        let begun = Instant::now();
        if begun < self.next_rehearsal {
            return Ok(());
        }
        let has_passed = Fact::Rehearsed.holds(&mut *migration.target)?;
        let outcome = migration.rehearse(!has_passed);
        self.next_rehearsal =
            Instant::now() + REHEARSAL_PAUSE_MIN.max(REHEARSAL_PAUSE_FACTOR * begun.elapsed());
        outcome
    }
}

impl Migration<'_> {
    /// Does what is left of the initial load, or of the load of new partitions.
    fn load(&mut self) -> Result<()> {
        self.load_tables()?;
        if self.position == Lsn::default() {
            say(format_args!("creating slot {}, once the source's open transactions have ended", self.name));
            self.position = self.source.create_slot(&self.name)?;
        }
        self.source.publish_generated_columns(&self.name)?;
        // A table that was withdrawn from its publication has missed changes.
        let unpublished = self.source.unpublished(&self.name, &self.tables)?;
        self.target.run("BEGIN")?;
        unpublished.iter().try_for_each(|oid| self.forget_copy(*oid))?;
        self.commit()?;
        unpublished.iter().try_for_each(|oid| self.source.publish(&self.name, &self.tables[oid]))?;
        // The snapshot waits for the writers that began before their tables were published.
        let is_left =
            |oid: &u32| self.tables[oid].following != Following::Nothing && !self.copied_at.contains_key(oid);
        self.copy(&Vec::from_iter(self.tables.keys().copied().filter(is_left)))?;
        self.run_steps(Stage::Indexes)?;
        self.follow(Until::Position(self.copied_at.values().copied().max().unwrap_or_default()))?;
        self.run_steps(Stage::ForeignKeys)
    }
}
