//! What the passing runs of a test have covered: their schedules, their faults, and whether the clients ever met.

use crate::explain::effects::{self, Commit};
use crate::options::Options;
use crate::run::Record;
use crate::script::json_line;
use crate::timeline::{Timeline, counted};
use crate::world::Event;
use orrery_base::hash::hash64;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Looking at the effects of a run costs a replay for each commit, so only so many runs are kept for that.
const SAMPLE_COUNT_MAX: usize = 3;
const NO_CONTACT: &str = "the clients never touched the same data, so no order of their statements could matter. \
    Let them work on the same rows.";

/// What the seeds of a passing test did. It prints as one line, and another for each warning.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Summary {
    pub seeds: u64,
    /// Those of clients.
    pub statements: usize,
    pub faults: usize,
    /// How many runs differed from all others in the order of their steps or in their faults.
    pub schedules: usize,
    /// For each kind of fault that the test allows, how often it happened.
    pub faults_by_kind: BTreeMap<&'static str, usize>,
    /// Why the pass may mean little.
    pub warnings: Vec<String>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seeds, schedules) =
            (counted(self.seeds as usize, "seed"), counted(self.schedules, "distinct schedule"));
        write!(
            f,
            "{seeds} passed: {schedules}, {}, {}",
            counted(self.statements, "statement"),
            counted(self.faults, "fault")
        )?;
        if !self.faults_by_kind.is_empty() {
            let kinds =
                Vec::from_iter(self.faults_by_kind.iter().map(|(kind, count)| format!("{count} {kind}")));
            write!(f, " ({})", kinds.join(", "))?;
        }
        self.warnings.iter().try_for_each(|warning| write!(f, "\nwarning: {warning}"))
    }
}

pub(crate) struct Coverage {
    pub summary: Summary,
    actors: Vec<String>,
    schedules: BTreeSet<u64>,
    /// Whether any run had two clients, or one with two connections at once.
    has_rivals: bool,
    has_contact: bool,
    /// The clients that have not sent a statement in any run.
    mute_clients: BTreeSet<usize>,
    /// The errors and row counts of each client in the first run without faults.
    usual_outcomes: Option<u64>,
    samples: Vec<Record>,
    /// See [`Options::real_clock`]. It is given once a run has sent a time.
    clock_warning: Option<String>,
}

impl Coverage {
    pub fn new(options: &Options) -> Coverage {
        let faults_by_kind = options.faults.iter().map(|fault| (fault.name(), 0)).collect();
        Coverage {
            summary: Summary { faults_by_kind, ..Summary::default() },
            actors: options.actors(),
            schedules: BTreeSet::new(),
            has_rivals: false,
            has_contact: false,
            mute_clients: (1..=options.clients.len()).collect(),
            usual_outcomes: None,
            samples: Vec::new(),
            clock_warning: options.real_clock.clone(),
        }
    }

    pub fn add(&mut self, record: Record) {
        self.summary.seeds += 1;
        self.summary.statements += record.statement_count();
        self.summary.faults += record.choices.faults.len();
        for (_, injection) in &record.choices.faults {
            *self.summary.faults_by_kind.entry(injection.kind().name()).or_default() += 1;
        }
        // A driver may write its values into the text, where they cannot be told.
        let sends_time = |event: &Event| event.step.clone().without_times() != event.step;
        let clock_warning =
            self.clock_warning.take_if(|_| record.has_drivers() || record.events.iter().any(sends_time));
        self.summary.warnings.extend(clock_warning);
        let is_new = self.schedules.insert(self.schedule_hash(&record));
        // The statements of a client that waited for a pool may all be put down to others.
        self.mute_clients.retain(|client| record.actors[*client].statement_count == 0 && !record.has_guesses);
        self.has_rivals |= record.client_count() > 1 || !record.concurrent_actors().is_empty();
        self.has_contact |= record.events.iter().any(|event| event.has_waited) || repeats_a_write(&record);
        if record.choices.faults.is_empty() {
            let outcomes = outcome_hash(&record);
            self.has_contact |= *self.usual_outcomes.get_or_insert(outcomes) != outcomes;
        }
        if is_new && !self.has_contact {
            // Runs with fewer faults get further.
            self.samples.push(record);
            self.samples.sort_by_key(|sample| sample.choices.faults.len());
            self.samples.truncate(SAMPLE_COUNT_MAX);
        }
    }

    pub fn into_summary(self) -> Summary {
        let is_apart = self.has_rivals
            && !self.has_contact
            && !self.samples.iter().any(|sample| self.shares_data(sample));
        let mut summary = Summary { schedules: self.schedules.len(), ..self.summary };
        let mute = self.mute_clients.iter().map(|client| &self.actors[*client]);
        summary.warnings.extend(mute.map(|name| {
            format!("{name} never sent a statement to the simulated database. Does it use another?")
        }));
        summary.warnings.extend(is_apart.then(|| NO_CONTACT.to_owned()));
        summary
    }

    /// Who took each step, and with which fault. Values may differ between runs, and do not count.
    fn schedule_hash(&self, record: &Record) -> u64 {
        let timeline = Timeline::new(&record.events, &self.actors, &record.concurrent_actors());
        timeline.shown().fold(0, |sum, index| {
            let event = &record.events[index];
            let fault = event
                .request()
                .and_then(|request| request.fault)
                .map(|injection| (injection.kind(), event.error()));
            hash64(sum, format!("{} {} {fault:?}", timeline.names[index], event.resumed.is_some()).as_bytes())
        })
    }

    /// Whether a commit changed what another party read, or a row that another had written.
    fn shares_data(&self, record: &Record) -> bool {
        // Where the effects cannot be measured, there is no ground for a warning.
        let Ok(commits) = effects::commits(&record.history()) else { return true };
        let Timeline { names, .. } = Timeline::new(&record.events, &self.actors, &record.concurrent_actors());
        let overwrites = |later: &Commit, earlier: &Commit| {
            names[later.event] != names[earlier.event] && !later.removed.is_disjoint(&earlier.added)
        };
        commits.iter().any(|commit| {
            commit.changed_reads.keys().any(|read| names[*read] != names[commit.event])
                || commits.iter().any(|earlier| overwrites(commit, earlier))
        })
    }
}

/// Whether two clients sent the same write. The second may change nothing, and so have no effect to find. Inserting equal rows side by
/// side is no contact.
fn repeats_a_write(record: &Record) -> bool {
    let is_write = |event: &&Event| event.role.writes && record.clients().contains(&event.step.actor);
    let mut earlier = BTreeMap::new();
    record.events.iter().filter(is_write).any(|event| {
        let (Some(request), Some(outcome)) = (event.request(), event.success()) else { return false };
        let own = (event.step.actor, outcome.row_count);
        let (actor, row_count) = *earlier.entry(json_line(&(&request.sql, &request.call))).or_insert(own);
        let only_adds = outcome.command == "INSERT" && !request.sql.to_ascii_lowercase().contains("conflict");
        actor != event.step.actor && (!only_adds || row_count != outcome.row_count)
    })
}

/// Equal for runs in which each client got the same errors and row counts, and changed the same rows, in whatever order.
fn outcome_hash(record: &Record) -> u64 {
    let outcomes = record
        .events
        .iter()
        .filter(|event| record.clients().contains(&event.step.actor) && !event.role.is_routine);
    let hashes = outcomes.filter_map(|event| {
        let outcome = event.outcome.as_ref()?;
        // New rows get their keys from sequences, in any order.
        let changed = if event.role.writes && outcome.command != "INSERT" { outcome.digest } else { 0 };
        Some(hash64(
            changed,
            format!("{} {:?} {}", event.step.actor, outcome.error, outcome.row_count).as_bytes(),
        ))
    });
    hashes.fold(0, u64::wrapping_add)
}
