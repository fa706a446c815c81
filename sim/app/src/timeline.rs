//! Events as lines: who ran what, and saw what. Steps are numbered from 1, after the set-up.
//!
//! An event that tells the reader nothing has no line, and shares the number of the one before it: a driver's routine, or the commit of
//! an autocommit statement that follows it at once.

use crate::script::{Action, Call, Injection, Param, SETUP};
use crate::world::{Event, Pause, Table};

const SQL_CHARS_MAX: usize = 300;
const VALUE_CHARS_MAX: usize = 60;
const ROW_COUNT_MAX: usize = 4;
/// A longer timeline is shown without its middle.
const STEP_COUNT_MAX: usize = 60;

/// How many events belong to the set-up.
pub(crate) fn setup_count(events: &[Event]) -> usize {
    events.iter().take_while(|it| it.step.actor == SETUP).count()
}

pub(crate) struct Timeline<'a> {
    events: &'a [Event],
    /// See [`numbers`].
    pub numbers: Vec<usize>,
    /// Who took each step. An actor that used several connections at once has a name for each, such as `app:2`.
    pub names: Vec<String>,
}

/// The number of each event's step; 0 for the set-up.
pub(crate) fn numbers(events: &[Event]) -> Vec<usize> {
    let (first, mut numbers) = (setup_count(events), Vec::new());
    // For each request, the number of the step that last moved it on.
    let mut moved_at = vec![0; events.len()];
    let (mut number, mut is_passing_time) = (0, false);
    for (index, event) in events.iter().enumerate() {
        let is_wait = matches!(event.step.action, Action::Wait | Action::WaitUntil(_));
        let is_shown = match event.resumed {
            _ if index < first || event.request().is_some_and(|request| request.call == Call::Restore) => {
                false
            }
            Some((request, _)) => moved_at[request] != number,
            None if is_wait => !is_passing_time,
            None => !event.role.is_routine || event.has_waited || event.error().is_some(),
        };
        if is_shown {
            number += 1;
            is_passing_time = is_wait;
        }
        moved_at[event.resumed.map_or(index, |(request, _)| request)] = number;
        numbers.push(number);
    }
    numbers
}

impl<'a> Timeline<'a> {
    pub fn new(events: &'a [Event], actors: &[String], concurrent: &[usize]) -> Timeline<'a> {
        // Each actor's connections, in the order of their first statements.
        let mut connections = vec![Vec::new(); actors.len()];
        let name = |event: &Event| {
            let (actor, name) = (event.step.actor, cut(&actors[event.step.actor], VALUE_CHARS_MAX));
            let connection = event.step.action.connection().filter(|_| concurrent.contains(&actor));
            let Some(connection) = connection.filter(|_| !event.role.is_routine) else { return name };
            let own: &mut Vec<u32> = &mut connections[actor];
            if !own.contains(&connection) {
                own.push(connection);
            }
            format!("{name}:{}", 1 + own.iter().take_while(|earlier| **earlier != connection).count())
        };
        Timeline { events, numbers: numbers(events), names: events.iter().map(name).collect() }
    }

    /// The index of the event that each step shows.
    pub fn shown(&self) -> impl Iterator<Item = usize> {
        let before = |index: usize| index.checked_sub(1).map_or(0, |earlier| self.numbers[earlier]);
        (0..self.events.len()).filter(move |index| self.numbers[*index] > before(*index))
    }

    /// A text for each step. A fault has a line of its own.
    pub fn lines(&self) -> Vec<String> {
        let width = self.shown().map(|index| self.names[index].chars().count()).max().unwrap_or(0);
        self.shown().map(|index| self.line(index, width)).collect()
    }

    fn line(&self, index: usize, width: usize) -> String {
        let (event, number) = (&self.events[index], self.numbers[index]);
        let what = match event.resumed {
            Some((request, Pause::Commit(_))) => format!("(step {} commits)", self.numbers[request]),
            Some((request, Pause::Statement(_))) => format!("(step {} goes on)", self.numbers[request]),
            None => action(&event.step.action),
        };
        let mut line = format!("{number:>3}  {:width$}  {what}", self.names[index]);
        match event.outcome.as_ref().map(|outcome| self.numbers[outcome.at]) {
            None if event.request().is_some() => {
                line += if event.has_waited { "  (waits)" } else { "  (does not end)" }
            }
            Some(end) if end > number && event.has_waited => line += &format!("  (waits until step {end})"),
            Some(end) if end > number => line += &format!("  (ends at step {end})"),
            _ => {}
        }
        match &event.outcome {
            Some(outcome)
                if outcome.command == "ROLLBACK" && event.role.ends_block && !event.role.is_rollback =>
            {
                line += "  -> ROLLBACK";
            }
            Some(outcome) if !outcome.text.is_empty() => {
                line += &format!("  -> {}", cut(&outcome.text, SQL_CHARS_MAX))
            }
            _ => {}
        }
        if let Some(injection) = event.request().and_then(|it| it.fault) {
            line += &format!("\n     {:width$}  FAULT: {}", "", fault(injection));
        }
        line
    }
}

pub(crate) fn abridged(steps: &[String]) -> String {
    if steps.len() <= STEP_COUNT_MAX {
        return steps.join("\n");
    }
    let (head, tail) = (&steps[..STEP_COUNT_MAX / 2], &steps[steps.len() - STEP_COUNT_MAX / 2..]);
    let gap = counted(steps.len() - STEP_COUNT_MAX, "more step");
    format!("{}\n     ... {gap} ...\n{}", head.join("\n"), tail.join("\n"))
}

pub(crate) fn action(action: &Action) -> String {
    let request = match action {
        Action::Send(request) => request,
        Action::Close(_) => return "(disconnects; an open transaction is rolled back)".to_owned(),
        Action::Sleep { micros, .. } => return format!("(sleeps {} s)", *micros as f64 / 1e6),
        Action::Wait | Action::WaitUntil(_) => return "(time passes)".to_owned(),
        Action::Resume(_) => return "(goes on)".to_owned(),
        Action::Cancel(_) => return "(cancels its statement)".to_owned(),
    };
    let sql = cut(&Vec::from_iter(request.sql.split_whitespace()).join(" "), SQL_CHARS_MAX);
    let params = |row: &Vec<Param>| format!("[{}]", values(row.iter().map(Param::text)));
    match &request.call {
        Call::Execute(row) if row.is_empty() => sql,
        Call::Restore => sql,
        Call::Fetch => format!("(fetches more of {sql})"),
        Call::Execute(row) => format!("{sql}  {}", params(row)),
        Call::ExecuteMany(rows) => format!("{sql}  {}", first_rows(rows, params)),
        Call::Describe => format!("(prepares {sql})"),
        Call::Login => "(connects)".to_owned(),
        Call::CopyData => "(sends the rows of COPY)".to_owned(),
        Call::Sync => "(ends its pipeline)".to_owned(),
    }
}

pub(crate) fn rows(table: &Table) -> String {
    match table.rows.is_empty() {
        true => "no rows".to_owned(),
        false => first_rows(&table.rows, |row| format!("({})", values(row.iter().map(Option::as_deref)))),
    }
}

pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Without the characters by which somebody's file could steer a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(|it: char| it.is_control() && it != '\n', " ")
}

fn fault(injection: Injection) -> &'static str {
    match injection {
        Injection::Crash(_) => "the power fails, and the database restarts",
        Injection::Failover(_) => "the leader fails, and another node takes over",
        Injection::LostRequest => "the connection breaks before the commit arrives",
        Injection::LostAnswer => "the connection breaks after the commit has run",
        Injection::SerializationFailure | Injection::Deadlock => {
            "a conflict with a transaction outside the test"
        }
        Injection::DiskFull => "the disk is full",
    }
}

fn first_rows<T>(rows: &[T], show: impl Fn(&T) -> String) -> String {
    let rest = (rows.len() > ROW_COUNT_MAX).then(|| format!("and {} more", rows.len() - ROW_COUNT_MAX));
    Vec::from_iter(rows.iter().take(ROW_COUNT_MAX).map(show).chain(rest)).join(" ")
}

fn values<'a>(values: impl Iterator<Item = Option<&'a str>>) -> String {
    Vec::from_iter(values.map(|it| cut(it.unwrap_or("NULL"), VALUE_CHARS_MAX))).join(", ")
}

/// One line of at most so many characters. It keeps both ends, because an ORM's query has its condition after a long list of columns.
fn cut(text: &str, chars_max: usize) -> String {
    let mut starts = text.char_indices().map(|it| it.0);
    let line = match (starts.nth(chars_max / 2), starts.nth_back(chars_max / 2)) {
        (Some(head), Some(tail)) => format!("{} ... {}", &text[..head], &text[tail..]),
        _ => text.to_owned(),
    };
    line.replace(char::is_control, " ")
}
