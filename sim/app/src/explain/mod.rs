//! Names the anomaly of a shrunk run, and says what prevents it. The name never decides whether a test fails.

pub(crate) mod effects;
mod faults;
mod races;

use crate::run::{Cause, Finding, Record};
use crate::shrink::{RETRY_COUNT, Shrunk};
use crate::timeline::{Timeline, counted};
use crate::world::Event;
use effects::Commit;

struct Anomaly {
    name: &'static str,
    story: String,
    fix: &'static str,
}

/// What the rules look at. Events are known by their index.
struct Case<'a> {
    record: &'a Record,
    events: &'a [Event],
    finding: &'a Finding,
    timeline: Timeline<'a>,
    serial_commit_counts: &'a [usize],
    commits: Vec<Commit>,
}

/// Returns the anomaly's name, and the paragraph that follows the timeline.
pub(crate) fn explain(shrunk: &Shrunk, actors: &[String]) -> (Option<&'static str>, String) {
    let Shrunk { record, serial_commit_counts, .. } = shrunk;
    let finding = record.finding.as_ref().expect("only a failure is shrunk");
    let mut lines = vec![format!("{} failed: {}", actors[finding.actor], finding.problem.message)];
    let timeline = Timeline::new(&record.events, actors, &record.concurrent_actors());
    let mut case =
        Case { record, events: &record.events, finding, timeline, serial_commit_counts, commits: Vec::new() };
    let anomaly = match finding.cause {
        Cause::Client | Cause::Invariant if shrunk.fails_serially => {
            lines.push("It also fails when the clients run one after another without faults.".to_owned());
            None
        }
        Cause::Client | Cause::Invariant => case.unhandled_conflict().or_else(|| {
            case.commits = effects::commits(&record.history()).ok()?;
            case.mishandled_fault().or_else(|| case.race())
        }),
        cause => of_cause(cause),
    };
    lines.extend(anomaly.iter().flat_map(|it| [format!("Why: {}", it.story), format!("Fix: {}", it.fix)]));
    lines.extend(shrunk.levels.iter().map(|(level, is_gone)| match is_gone {
        true => format!(
            "Tried: with {} as the default level it is gone, in this order and {RETRY_COUNT} others. Retry on 40001 there.",
            level.name()
        ),
        false => format!("Tried: with {} as the default level it still fails.", level.name()),
    }));
    for client in record.clients() {
        let (tally, limit) = (record.actors[client], record.plan.commit_limits[client]);
        if tally.is_stopped && tally.commit_count >= limit {
            lines.push(format!("Shrinking stopped {} after {}.", actors[client], counted(limit, "commit")));
        }
    }
    (anomaly.map(|it| it.name), lines.join("\n"))
}

fn of_cause(cause: Cause) -> Option<Anomaly> {
    let (name, story, fix) = match cause {
        Cause::Uncommitted => (
            "uncommitted writes",
            "they are rolled back when its connection ends.",
            "commit or roll back on every path. If its caller commits, do that in the test's client too.",
        ),
        Cause::Blocked => (
            "endless wait",
            "the lock's holder cannot go on, as when a client waits for another connection of its own.",
            "use one connection for the work, end the first transaction before the second begins, or set lock_timeout.",
        ),
        Cause::Endless => (
            "no progress",
            "a loop retries or polls without an end.",
            "roll back before a retry, and bound the attempts. If the test is just long, raise its limit on statements.",
        ),
        Cause::Setup | Cause::Client | Cause::Invariant | Cause::Simulation => return None,
    };
    Some(Anomaly { name, story: story.to_owned(), fix })
}

impl Case<'_> {
    /// Its number in the timeline.
    fn step(&self, event: usize) -> usize {
        self.timeline.numbers[event]
    }

    fn actor(&self, event: usize) -> usize {
        self.events[event].step.actor
    }

    fn name(&self, event: usize) -> &str {
        &self.timeline.names[event]
    }

    /// Whether two events are of one client, and of one connection if that client used several at once.
    fn is_same_party(&self, first: usize, second: usize) -> bool {
        self.actor(first) == self.actor(second) && self.name(first) == self.name(second)
    }

    /// The commits of the actor of this event.
    fn own_commits(&self, event: usize) -> impl Iterator<Item = &Commit> {
        self.commits.iter().filter(move |it| self.is_same_party(it.event, event))
    }

    /// The statements that may have written in the transaction of this event.
    fn writes(&self, event: usize) -> impl Iterator<Item = &Event> {
        self.events
            .iter()
            .filter(move |it| it.role.writes && it.transaction == self.events[event].transaction)
    }

    /// The statement with whose error a client ended.
    fn fatal_statement(&self) -> Option<(usize, &str)> {
        let code = self.finding.problem.sqlstate.as_deref()?;
        let is_it = |it: &Event| {
            it.step.actor == self.finding.actor && it.error().is_some_and(|it| it.as_str() == code)
        };
        Some((self.events.iter().rposition(is_it)?, code))
    }
}
