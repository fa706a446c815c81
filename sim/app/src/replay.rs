//! Replays a failure from its file, without the code that made it.

use crate::host::Host;
use crate::run::History;
use crate::script::{self, Head, Request};
use crate::timeline::{self, Timeline, printable};
use crate::world::{Event, OBSERVER, Table, Template, World, trace_hash};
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
    Application(Box<Application>),
    Seed(SeedFile),
}

struct Application {
    head: Head,
    template: Option<Template>,
    events: Vec<Event>,
}

impl Application {
    fn timeline(&self) -> Timeline<'_> {
        Timeline::new(&self.events, &self.head.actors, &self.head.concurrent)
    }

    fn history(&self) -> History<'_> {
        let clients = 1..self.head.actors.len().saturating_sub(1);
        History { origin: self.head.origin, template: self.template.as_ref(), events: &self.events, clients }
    }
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
                let (mut head, steps) = script::read(body)?;
                let migration = head.migration.take();
                let template =
                    migration.map(|steps| Template::new(head.origin.is_cluster, steps)).transpose()?;
                let events = World::after(head.origin, template.as_ref(), &steps)?.events;
                let run = Box::new(Application { head, template, events });
                Ok(Replay {
                    seed: run.head.origin.seed,
                    steps: run.timeline().lines(),
                    finding: printable(&run.head.finding),
                    trace_hash: trace_hash(&run.events),
                    recorded_hash: printable(&run.head.trace_hash),
                    source: Source::Application(run),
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
        let Source::Application(run) = &self.source else { return Vec::new() };
        let (timeline, clients) = (run.timeline(), run.history().clients);
        let requests = timeline.shown().filter(|index| run.events[*index].request().is_some());
        let active = requests.map(|index| (run.events[index].step.actor, &timeline.names[index]));
        let active =
            std::collections::BTreeSet::from_iter(active.filter(|(actor, _)| clients.contains(actor)));
        active.into_iter().map(|(_, name)| name.clone()).collect()
    }

    /// A Python script that takes the same steps on a PostgreSQL server, and compares the answers. Errors: 0A000 for a seed of
    /// Orrery's own simulator.
    pub fn export(&self) -> Result<String> {
        match &self.source {
            Source::Application(run) => crate::export::script(&run.history(), &run.timeline(), &self.finding),
            Source::Seed(_) => Err(Error::unsupported("exporting a seed of Orrery's own simulator")),
        }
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
            Source::Application(run) => {
                let Timeline { numbers, names, .. } = run.timeline();
                let events = &run.events[..numbers.partition_point(|number| *number <= step)];
                let own = events.iter().zip(&names).rev().filter(|(_, name)| Some(name.as_str()) == client);
                let request =
                    own.filter(|(event, _)| !event.role.is_routine).find_map(|(event, _)| event.request());
                let connection = request.map_or(OBSERVER, |request| request.connection);
                let steps = events.iter().map(|event| &event.step);
                World::after(run.head.origin, run.template.as_ref(), steps)?
                    .inspect(Request::plain(connection, sql))
            }
            Source::Seed(file) => {
                // A line of the trace begins with the scheduler's count of steps.
                let count =
                    self.steps[..step].last().and_then(|it| it.split_whitespace().nth(1)?.parse().ok());
                let (disk, store) =
                    orrery_sim::seed::disk_after(file.seed, &file.options, count.unwrap_or(0)).ok_or_else(
                        || Error::unsupported("a query at a step of the workloads `raft` and `cluster`"),
                    )?;
                World::on(Host::on_disk(disk, store)).inspect(Request::plain(OBSERVER, sql))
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
