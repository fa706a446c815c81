//! Replays a failure from its file, without the code that made it.

use crate::host::Host;
use crate::options::Level;
use crate::script::{self, Head, Request, Step};
use crate::timeline::{self, printable};
use crate::world::{OBSERVER, Table, World, trace_hash};
use orrery_base::{Error, Result, SqlState};
use orrery_sim::replay_file::{BYTES_MAX, SeedFile, damaged, unseal};
use orrery_sim::{SeedOptions, run_seed};
use std::fmt;
use std::io::Read;
use std::path::Path;

/// A file that has been run again. It prints as its timeline, its finding and its trace hash.
#[non_exhaustive]
pub struct Replay {
    pub seed: u64,
    /// The timeline: step 1 is the first.
    pub steps: Vec<String>,
    /// What failed, and why.
    pub finding: String,
    /// That of this run.
    pub trace_hash: String,
    /// That of the run that wrote the file. It differs if this build behaves differently.
    pub recorded_hash: String,
    source: Source,
}

enum Source {
    Application { head: Head, steps: Vec<Step> },
    Seed(SeedFile),
}

impl Replay {
    /// Errors: 58030 if the file cannot be read, and those of [`Replay::from_bytes`].
    pub fn open(path: impl AsRef<Path>) -> Result<Replay> {
        let (path, mut bytes) = (path.as_ref(), Vec::new());
        std::fs::File::open(path)
            .and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| {
                Error::new(SqlState::IO_ERROR, format!("could not read {}: {error}", path.display()))
            })?;
        Replay::from_bytes(&bytes)
    }

    /// Errors: 22023 for another sort of file, 0A000 for another version, XX001 for damage, 54000 beyond the limits.
    pub fn from_bytes(bytes: &[u8]) -> Result<Replay> {
        match unseal(bytes)? {
            (script::KIND, body) => {
                let (head, steps) = script::read(body)?;
                let events = World::after(head.origin, &steps)?.events;
                Ok(Replay {
                    seed: head.origin.seed,
                    steps: timeline::steps(&events, &head.actors),
                    finding: printable(&head.finding),
                    trace_hash: trace_hash(&events),
                    recorded_hash: printable(&head.trace_hash),
                    source: Source::Application { head, steps },
                })
            }
            (SeedFile::KIND, body) => {
                let file = SeedFile::parse(body)?;
                let report = run_seed(file.seed, &SeedOptions { keep_trace: true, ..file.options.clone() });
                Ok(Replay {
                    seed: file.seed,
                    steps: report
                        .trace
                        .iter()
                        .zip(1..)
                        .map(|(line, step)| format!("{step:>3}  {line}"))
                        .collect(),
                    finding: report.outcome.to_string(),
                    trace_hash: format!("{:016x}", report.trace_hash),
                    recorded_hash: format!("{:016x}", file.trace_hash),
                    source: Source::Seed(file),
                })
            }
            _ => Err(damaged("its kind is unknown")),
        }
    }

    /// The names that [`Replay::query`] takes.
    pub fn clients(&self) -> Vec<String> {
        let Source::Application { head, steps } = &self.source else { return Vec::new() };
        let active = std::collections::BTreeSet::from_iter(steps.iter().map(|it| it.actor));
        let clients = active.into_iter().filter(|it| (1..head.actors.len() - 1).contains(it));
        clients.map(|it| printable(&head.actors[it])).collect()
    }

    /// Runs a statement on a copy of the state after a step; step 0 is the end of the set-up. It sees what is committed, or with
    /// `client` what that client's open transaction sees. Errors: the statement's; 22023; 55P03 or 55006 if it would wait.
    pub fn query(&self, step: usize, client: Option<&str>, sql: &str) -> Result<Table> {
        let invalid = |message| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
        if step > self.steps.len() {
            return Err(invalid(format!("there is no step {step}: the last is {}", self.steps.len())));
        }
        if let Some(name) = client.filter(|name| !self.clients().iter().any(|it| it == name)) {
            return Err(invalid(format!("there is no client {name:?} among {:?}", self.clients())));
        }
        match &self.source {
            Source::Application { head, steps } => {
                let steps = &steps[..steps.len() - self.steps.len() + step];
                let own = steps.iter().rev().filter(|it| Some(head.actors[it.actor].as_str()) == client);
                let connection =
                    own.filter_map(Step::request).map(|it| it.connection).next().unwrap_or(OBSERVER);
                World::after(head.origin, steps)?.inspect(Request::plain(connection, sql))
            }
            Source::Seed(file) => {
                // A line of the trace begins with the scheduler's count of steps.
                let count =
                    self.steps[..step].last().and_then(|it| it.split_whitespace().nth(1)?.parse().ok());
                let (disk, store) =
                    orrery_sim::seed::disk_after(file.seed, &file.options, count.unwrap_or(0)).ok_or_else(
                        || Error::unsupported("a query at a step of the workloads `raft` and `cluster`"),
                    )?;
                World::on(Host::on_disk(disk, store), Level::default()).inspect(Request::plain(OBSERVER, sql))
            }
        }
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\n{}\n\n", timeline::abridged(&self.steps), self.finding)?;
        write!(f, "seed {}, trace hash {}", self.seed, self.trace_hash)?;
        match self.trace_hash == self.recorded_hash {
            true => write!(f, ", as recorded"),
            false => {
                write!(f, ", but {} was recorded: this build runs the file differently", self.recorded_hash)
            }
        }
    }
}
