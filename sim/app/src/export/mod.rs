//! Writes a run as a Python script that takes the same steps on a real PostgreSQL, and compares the answers.
//!
//! A server cannot be paused in the middle of a request. So where others ran between an autocommit statement and its commit, the script
//! puts that statement into a transaction, which holds the same locks and has the same snapshot.
//!
//! The script has a scratch database, but no scratch server. It never sends what the simulation has refused to run, and asks before
//! anything that may reach beyond its database.

use crate::explain::effects;
use crate::run::History;
use crate::script::{Action, Call, Injection, Messages, Origin, Param, Request, Step};
use crate::timeline::Timeline;
use crate::world::{Event, Pause, Seen, World};
use orrery_base::{Result, SqlState};
use orrery_engine::{Parser, Prepared};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The part of the script that is the same for all runs.
const RUNNER: &str = include_str!("runner.py");
/// Of a longer result only the count of rows is compared.
const ROW_COUNT_MAX: usize = 100;

pub(crate) fn script(history: &History<'_>, timeline: &Timeline<'_>, finding: &str) -> Result<String> {
    let (mut lines, mut far_reaching) = (Vec::new(), Vec::new());
    if let Some(template) = history.template {
        let origin = Origin::of_migration(history.origin.is_cluster);
        let (world, answers) = replay(World::new(origin, None), &template.steps)?;
        let numbers = vec![0; world.events.len()];
        far_reaching.extend(far_reaching_statements(&world));
        lines.push("# The migration".to_owned());
        lines.extend(Writer::new(&world, &answers, &numbers, BTreeSet::new()).all_lines(&[]));
        lines.push("server.disconnect_all()".to_owned());
    }
    let steps = Vec::from_iter(history.events.iter().map(|event| event.step.clone()));
    let (world, answers) = replay(World::new(history.origin, history.template), &steps)?;
    let has_faults = steps.iter().filter_map(Step::request).any(|request| request.fault.is_some());
    let commits = if has_faults { effects::commits(history)? } else { Vec::new() };
    let effective = commits.iter().filter(|commit| commit.has_effect()).map(|commit| commit.event).collect();
    lines.push(format!("server.isolation = {}", literal(history.origin.isolation.name())));
    far_reaching.extend(far_reaching_statements(&world));
    lines.push("# The set-up".to_owned());
    lines.extend(Writer::new(&world, &answers, &timeline.numbers, effective).all_lines(&timeline.lines()));
    let body = Vec::from_iter(lines.iter().map(|line| format!("    {line}\n"))).concat();
    let (finding, far_reaching) = (literal(finding), list(far_reaching.into_iter()));
    Ok(format!(
        "{RUNNER}\n\ndef steps(server: Server) -> None:\n{body}\n\nraise SystemExit(main(steps, {far_reaching}, {finding}))\n"
    ))
}

/// The texts of those that the script sends, as literals.
fn far_reaching_statements(world: &World) -> Vec<String> {
    let sent = world.events.iter().filter(|event| !is_refused(world, event)).filter_map(Event::request);
    let statements = sent.flat_map(|request| world.statements(request).unwrap_or_default());
    statements
        .filter(|statement| statement.reaches_beyond_database())
        .map(|statement| literal(statement.text()))
        .collect()
}

/// Whether a request has failed in a way that says nothing about what it would do on PostgreSQL.
fn is_refused(world: &World, event: &Event) -> bool {
    let Some((request, code)) = event.request().zip(event.error()) else { return false };
    let is_far_reaching = |statements: Vec<Arc<Prepared>>| {
        statements.iter().any(|statement| statement.reaches_beyond_database())
    };
    [SqlState::FEATURE_NOT_SUPPORTED, SqlState::SYNTAX_ERROR].contains(&code)
        || world.statements(request).is_none_or(is_far_reaching)
}

/// The world after the steps, and what each request gave, by the index of its event.
fn replay(mut world: World, steps: &[Step]) -> Result<(World, BTreeMap<usize, Result<Seen>>)> {
    steps.iter().try_for_each(|step| world.apply(step.clone()))?;
    let answers = world.answers.drain(..).map(|answer| (answer.index, answer.seen)).collect();
    Ok((world, answers))
}

struct Writer<'a> {
    world: &'a World,
    answers: &'a BTreeMap<usize, Result<Seen>>,
    numbers: &'a [usize],
    /// The events whose commits changed rows, whatever their clients were told.
    effective: BTreeSet<usize>,
    /// The connections that are in a transaction of the script's own.
    wrapped: BTreeSet<u32>,
    /// For each request that is sent in parts, how many of its statements have been sent.
    sent_counts: BTreeMap<usize, usize>,
    lines: Vec<String>,
}

impl<'a> Writer<'a> {
    fn new(
        world: &'a World,
        answers: &'a BTreeMap<usize, Result<Seen>>,
        numbers: &'a [usize],
        effective: BTreeSet<usize>,
    ) -> Writer<'a> {
        let (wrapped, sent_counts, lines) = Default::default();
        Writer { world, answers, numbers, effective, wrapped, sent_counts, lines }
    }

    fn all_lines(mut self, captions: &[String]) -> Vec<String> {
        let events = &self.world.events;
        let mut endings = BTreeMap::<usize, Vec<usize>>::new();
        for (index, event) in events.iter().enumerate().rev() {
            event.outcome.iter().for_each(|outcome| endings.entry(outcome.at).or_default().push(index));
        }
        let mut last_number = 0;
        for (index, event) in events.iter().enumerate() {
            if std::mem::replace(&mut last_number, self.numbers[index]) < last_number {
                self.lines.push(format!("print({})", literal(&captions[last_number - 1])));
            }
            self.act(index, event);
            // The request that this step moved on comes first, because its end releases the others.
            let own = event.resumed.map_or(index, |(request, _)| request);
            let mut ended = endings.remove(&index).unwrap_or_default();
            ended.sort_by_key(|request| *request != own);
            ended.into_iter().for_each(|request| self.conclude(request));
        }
        self.lines
    }

    fn act(&mut self, index: usize, event: &Event) {
        match &event.step.action {
            Action::Send(request) => self.begin(index, event, request),
            Action::Resume(_) => {
                event.resumed.into_iter().for_each(|(request, _)| self.send_part(request, index))
            }
            Action::Close(connection) => self.disconnect(*connection),
            Action::Cancel(connection) => self.lines.push(format!("server.cancel({connection})")),
            Action::Sleep { micros, .. } => {
                self.lines.push(format!("server.sleep({})", *micros as f64 / 1e6))
            }
            Action::Wait | Action::WaitUntil(_) => {}
        }
    }

    fn begin(&mut self, index: usize, event: &Event, request: &Request) {
        let connection = request.connection;
        let has_run = match request.fault {
            _ if is_refused(self.world, event) => false,
            Some(Injection::LostAnswer) => true,
            Some(Injection::Crash(_) | Injection::Failover(_)) => self.effective.contains(&index),
            Some(_) => event.error().is_none() || self.effective.contains(&index),
            None => !event.is_cut_off() || event.outcome.as_ref().is_some_and(|outcome| outcome.at > index),
        };
        match &request.call {
            Call::Login => {
                self.lines.push(format!("server.connect({connection}, {})", startup_settings(request)))
            }
            Call::Execute(_) | Call::ExecuteMany(_) | Call::Restore if has_run => {
                if self.needs_transaction(index, event, request) && self.wrapped.insert(connection) {
                    self.lines.push(format!("server.control({connection}, \"BEGIN\")"));
                }
                self.send_part(index, index);
            }
            Call::CopyData if has_run => {
                self.lines.push(format!("server.copy({connection}, {})", copy_data(request)))
            }
            _ => {}
        }
        if let Some(code) = event.error().filter(|_| !has_run && !event.is_cut_off()) {
            self.lines.push(match event.role.ends_block {
                true => format!("server.control({connection}, \"ROLLBACK\")"),
                false => format!("server.abort({connection}, \"{code}\")"),
            });
        }
        if has_run && event.is_cut_off() && request.fault.is_some() {
            self.end_transaction(request);
            self.lines.push(format!("server.finish({connection})"));
        }
        if matches!(request.fault, Some(Injection::Crash(_) | Injection::Failover(_))) {
            self.wrapped.clear();
            self.lines.push("server.disconnect_all()".to_owned());
        }
    }

    /// Whether the request's implicit transaction was open while others ran, or spans a pipeline.
    fn needs_transaction(&self, index: usize, event: &Event, request: &Request) -> bool {
        let end = event.outcome.as_ref().map_or(usize::MAX, |outcome| self.numbers[outcome.at]);
        let is_interrupted = request.pauses && end != self.numbers[index];
        let statements = self.world.statements(request).unwrap_or_default();
        let manages_itself = statements.iter().any(|statement| {
            statement.begins_block()
                || statement.ends_block()
                || statement.runs_alone()
                || statement.is_copy_in()
        });
        event.transaction == index && !manages_itself && (is_interrupted || !request.ends_round())
    }

    /// Sends the statements of a request that ran at the event `at`: those up to its next pause.
    fn send_part(&mut self, index: usize, at: usize) {
        let event = &self.world.events[index];
        let Some(request) = event.request().filter(|_| !is_refused(self.world, event)) else { return };
        let statements = self.world.statements(request).unwrap_or_default();
        let end = event.outcome.as_ref().map_or(self.world.events.len(), |outcome| outcome.at + 1);
        let later = self.world.events[at + 1..end.max(at + 1)].iter().filter_map(|later| later.resumed);
        let part_end = match later.into_iter().find(|(request, _)| *request == index) {
            Some((_, Pause::Statement(next))) => next,
            Some((_, Pause::Commit(during)))
                if statements.get(during).is_some_and(|own| own.ends_block()) =>
            {
                during
            }
            Some((_, Pause::Commit(during))) => during + 1,
            None => usize::MAX,
        };
        let part_start = self.sent_counts.insert(index, part_end).unwrap_or(0);
        let part = statements.iter().take(part_end).skip(part_start);
        let sql = match statements.len() {
            0 | 1 if part_start == 0 => numbered(&request.sql),
            _ => Vec::from_iter(part.map(|statement| statement.text())).join("\n;"),
        };
        let rows = match &request.call {
            Call::Execute(params) if !sql.is_empty() => std::slice::from_ref(params),
            Call::ExecuteMany(rows) => rows,
            Call::Restore => &[Vec::new()],
            _ => &[],
        };
        for params in rows {
            // An embedded statement gives its parameters the types that it needs.
            let params = parameters(params, request.messages.is_some());
            self.lines.push(format!("server.send({}, {}{params})", request.connection, literal(&sql)));
        }
    }

    fn conclude(&mut self, index: usize) {
        let event = &self.world.events[index];
        let Some(request) = event.request() else { return };
        if event.is_cut_off() {
            return self.disconnect(request.connection);
        }
        self.end_transaction(request);
        let is_copy = |statement: &Arc<Prepared>| statement.is_copy_in();
        let awaits_rows =
            self.world.statements(request).is_some_and(|statements| statements.iter().any(is_copy));
        let is_compared =
            matches!(request.call, Call::Execute(_) | Call::CopyData | Call::ExecuteMany(_) | Call::Restore)
                && !is_refused(self.world, event)
                && !(awaits_rows && event.error().is_none())
                && (request.fault.is_none() || event.error().is_none());
        let Some(seen) = self.answers.get(&index).filter(|_| is_compared) else { return };
        let step = self.numbers[index];
        let expected = match seen {
            Err(error) => format!(", error=\"{}\"", error.code()),
            // The catalogues and settings of the two databases differ, and a driver reads them.
            Ok(_)
                if step == 0
                    || event.role.is_routine
                    || request.sql.contains("pg_catalog.")
                    || matches!(request.call, Call::ExecuteMany(_)) =>
            {
                String::new()
            }
            Ok(seen) if seen.has_rows && seen.table.rows.len() <= ROW_COUNT_MAX => {
                let row = |row: &Vec<Option<String>>| list(row.iter().map(|cell| optional(cell.as_deref())));
                format!(
                    ", {}={}",
                    if seen.is_partial { "some_rows" } else { "rows" },
                    list(seen.table.rows.iter().map(row))
                )
            }
            Ok(seen) => seen.row_count.map_or(String::new(), |count| format!(", count={count}")),
        };
        self.lines.push(format!("server.expect({}, {step}{expected})", request.connection));
    }

    fn end_transaction(&mut self, request: &Request) {
        if request.ends_round() && self.wrapped.remove(&request.connection) {
            self.lines.push(format!("server.control({}, \"COMMIT\")", request.connection));
        }
    }

    fn disconnect(&mut self, connection: u32) {
        self.wrapped.remove(&connection);
        self.lines.push(format!("server.disconnect({connection})"));
    }
}

/// The statement with `$1`, `$2` and so on in place of `?`, which may also be an operator or part of a string.
fn numbered(sql: &str) -> String {
    let param_count = |sql: &str| Parser::parse(sql).ok()?.first().map(|statement| statement.param_count());
    let Some(count) = param_count(sql).filter(|count| *count > 0) else { return sql.to_owned() };
    let marks = Vec::from_iter(sql.match_indices('?').map(|(offset, _)| offset));
    // Only the parser knows. Without a placeholder, the statement has one parameter fewer.
    let is_placeholder = |offset: &usize| {
        let without = format!("{} NULL {}", &sql[..*offset], &sql[offset + 1..]);
        let are_all_placeholders = marks.len() == count && !sql.contains('$');
        are_all_placeholders || param_count(&without) == Some(count - 1)
    };
    let (mut text, mut copied) = (String::new(), 0);
    for (index, offset) in marks.iter().copied().filter(is_placeholder).enumerate() {
        text += &format!("{} ${} ", sql[copied..offset].trim_end_matches(' '), index + 1);
        copied = offset + 1;
    }
    text + &sql[copied..]
}

fn parameters(params: &[Param], has_types: bool) -> String {
    if params.is_empty() {
        return String::new();
    }
    let values = list(params.iter().map(|param| optional(param.text())));
    let type_of = |param: &Param| optional(param.type_name().filter(|name| !name.starts_with("text")));
    if has_types {
        format!(", {values}, {}", list(params.iter().map(type_of)))
    } else {
        format!(", {values}")
    }
}

/// The names and values of a start-up packet, as a dictionary.
fn startup_settings(request: &Request) -> String {
    let packet = request.messages.as_ref().and_then(|Messages(bytes)| bytes.get(8..)).unwrap_or_default();
    let words = Vec::from_iter(packet.split(|byte| *byte == 0).map(String::from_utf8_lossy));
    let pairs = words.as_chunks::<2>().0.iter().filter(|pair| !pair[0].is_empty());
    let entries = Vec::from_iter(pairs.map(|pair| format!("{}: {}", literal(&pair[0]), literal(&pair[1]))));
    format!("{{{}}}", entries.join(", "))
}

fn copy_data(request: &Request) -> String {
    let chunks = request.messages.iter().flat_map(Messages::iter).filter(|(tag, _)| *tag == b'd');
    let escaped = Vec::from_iter(chunks.map(|(_, bytes)| bytes.escape_ascii().to_string()));
    format!("b\"{}\"", escaped.concat())
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(", "))
}

fn optional(text: Option<&str>) -> String {
    text.map_or("None".to_owned(), literal)
}

/// JSON's strings are also Python's, so no text of a file can become code.
fn literal(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
