//! Events as lines: who ran what, and saw what. Steps are numbered from 1, after the set-up.

use crate::script::{Action, Call, Injection, Param, SETUP};
use crate::world::{Event, Table};

const SQL_CHARS_MAX: usize = 300;
const VALUE_CHARS_MAX: usize = 60;
const ROW_COUNT_MAX: usize = 4;
/// A longer timeline is shown without its middle.
const STEP_COUNT_MAX: usize = 60;

/// How many events belong to the set-up.
pub(crate) fn setup_count(events: &[Event]) -> usize {
    events.iter().take_while(|it| it.step.actor == SETUP).count()
}

/// A text for each step. A fault has a line of its own.
pub(crate) fn steps(events: &[Event], actors: &[String]) -> Vec<String> {
    let first = setup_count(events);
    let name = |event: &Event| cut(&actors[event.step.actor], VALUE_CHARS_MAX);
    let width = events[first..].iter().map(|it| name(it).chars().count()).max().unwrap_or(0);
    let step = |(index, event): (usize, &Event)| {
        let mut line =
            format!("{:>3}  {:width$}  {}", index + 1 - first, name(event), action(&event.step.action));
        match &event.outcome {
            None if event.request().is_some() => line += "  (waits)",
            Some(outcome) if outcome.at > index => {
                line += &format!("  (waits until step {})", outcome.at + 1 - first)
            }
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
    };
    events.iter().enumerate().skip(first).map(step).collect()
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
        Action::Wait => return "(time passes)".to_owned(),
    };
    let sql = cut(&Vec::from_iter(request.sql.split_whitespace()).join(" "), SQL_CHARS_MAX);
    let params = |row: &Vec<Param>| format!("[{}]", values(row.iter().map(Param::text)));
    match &request.call {
        Call::Execute(row) if row.is_empty() => sql,
        Call::Execute(row) => format!("{sql}  {}", params(row)),
        Call::ExecuteMany(rows) => format!("{sql}  {}", first_rows(rows, params)),
        Call::Describe => format!("(prepares {sql})"),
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
