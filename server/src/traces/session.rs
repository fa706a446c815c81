//! Turns one session's statements, and the phases that the engine has timed, into spans.
//!
//! A statement's spans are held back until the next statement or the end of the client's request, because an
//! implicit commit may still follow, and belongs to it.

use super::otlp::Span;
use super::{Exporter, SpanContext};
use crate::assist::prefix;
use crate::server::Server;
use orrery_base::time::Micros;
use orrery_base::{Error, SqlState};
use orrery_engine::{Prepared, Session, TraceEvent};
use orrery_store::{Phase, PhaseInterval, PhaseTimer, Timeline};
use std::sync::Arc;

const TEXT_BYTES_MAX: usize = 2 << 10;
/// A statement that was prepared longer than this before it runs does not show its preparation.
const PREPARATION_GAP_MAX: Micros = 100_000;

pub(crate) struct SessionTracer {
    exporter: Arc<Exporter>,
    timeline: Arc<Timeline>,
    attributes: [(&'static str, String); 3],
    id_seed: u64,
    id_count: u64,
    /// The caller's span. It holds until the transaction ends.
    pub(crate) parent: Option<SpanContext>,
    parsing: Option<PhaseTimer>,
    /// A text has come, and nothing has run since.
    is_preparing: bool,
    held: Option<Statement>,
}

/// A sampled statement that has ended.
struct Statement {
    trace_id: u128,
    parent_id: Option<u64>,
    name: String,
    /// `None` if it failed before it ran.
    text: Option<String>,
    begun: Micros,
    ended: Micros,
    intervals: Vec<PhaseInterval>,
    error: Option<SqlState>,
}

impl Server {
    /// `None` unless traces are exported.
    pub(crate) fn tracer_for(
        &self,
        session: &mut Session,
        user: &str,
        database: &str,
    ) -> Option<Box<SessionTracer>> {
        let (exporter, platform) = (self.traces.get()?.clone(), self.platform.clone());
        let id_seed = u64::from_le_bytes(platform.random());
        let timeline = Timeline::new(Box::new(move || platform.now()));
        session.set_timeline(timeline.clone());
        let attributes = [
            ("db.namespace", database.to_owned()),
            ("user.name", user.to_owned()),
            ("session.id", session.id().to_string()),
        ];
        let (id_count, parent, parsing, is_preparing, held) = Default::default();
        Some(Box::new(SessionTracer {
            exporter,
            timeline,
            attributes,
            id_seed,
            id_count,
            parent,
            parsing,
            is_preparing,
            held,
        }))
    }
}

impl SessionTracer {
    pub(crate) fn event(&mut self, event: TraceEvent<'_>) {
        self.parsing = None;
        match event {
            TraceEvent::Text(text) => {
                self.export();
                self.timeline.clear();
                self.parent = SpanContext::of_sql(text).or(self.parent);
                (self.parsing, self.is_preparing) = (Some(self.timeline.time(Phase::Parse)), true);
            }
            TraceEvent::Parsed => {}
            TraceEvent::Failed(error) if self.is_preparing => {
                self.statement(None, self.timeline.now(), Some(error))
            }
            TraceEvent::Failed(error) => self.held.iter_mut().for_each(|it| it.error = Some(error.code())),
            // Some drivers prepare a statement in one round trip, and run it in the next.
            TraceEvent::Answered { .. } if self.is_preparing => {}
            TraceEvent::Answered { is_in_transaction } => {
                match &mut self.held {
                    Some(held) => held.intervals.extend(self.timeline.take()),
                    None => self.timeline.clear(),
                }
                self.export();
                self.parent = self.parent.filter(|_| is_in_transaction);
            }
        }
    }

    pub(crate) fn statement(&mut self, prepared: Option<&Prepared>, begun: Micros, error: Option<&Error>) {
        self.export();
        self.is_preparing = false;
        let trace_id = match self.parent {
            Some(parent) => parent.trace_id,
            None => (u128::from(self.new_id()) << 64) | u128::from(self.new_id()),
        };
        if !self.exporter.settings.sampler.takes(self.parent, trace_id) {
            return self.timeline.clear();
        }
        let (ended, mut intervals) = (self.timeline.now(), self.timeline.take());
        if intervals
            .iter()
            .rfind(|it| it.start < begun)
            .is_some_and(|it| it.end + PREPARATION_GAP_MAX < begun)
        {
            intervals.retain(|it| it.start >= begun);
        }
        let text = prepared.map(Prepared::normal_text);
        let first_word = || text.as_ref()?.split(|it: char| !it.is_ascii_alphabetic()).next();
        let name =
            prepared.and_then(Prepared::command).or_else(first_word).unwrap_or("PREPARE").to_uppercase();
        let (parent_id, error) = (self.parent.map(|it| it.span_id), error.map(Error::code));
        self.held = Some(Statement { trace_id, parent_id, name, text, begun, ended, intervals, error });
    }

    fn new_id(&mut self) -> u64 {
        self.id_count += 1;
        orrery_base::hash::hash64(self.id_seed, &self.id_count.to_le_bytes()).max(1)
    }

    fn export(&mut self) {
        let Some(statement) = self.held.take() else { return };
        let (root_id, execute_id, execution) = (self.new_id(), self.new_id(), statement.execution());
        let mut spans = vec![self.root_span(&statement, root_id)];
        let mut add = |name, id, parent_id, (start, end)| {
            let (trace_id, parent_id) = (statement.trace_id, Some(parent_id));
            let span = Span {
                trace_id,
                id,
                parent_id,
                name,
                is_statement: false,
                start,
                end,
                attributes: &[],
                has_failed: false,
            };
            spans.push(span.encode());
        };
        if let Some(times) = execution {
            add("execute", execute_id, root_id, times);
        }
        // Backwards, a commit comes before the replication within it.
        let mut commit_id = root_id;
        for &PhaseInterval { phase, start, end } in statement.intervals.iter().rev() {
            let is_executing = execution.is_some_and(|it| it.0 <= start && start < it.1);
            let (id, enclosing_id) = (self.new_id(), if is_executing { execute_id } else { root_id });
            let (name, parent_id) = match phase {
                Phase::Parse => ("parse", root_id),
                Phase::Plan => ("plan", root_id),
                Phase::LockWait => ("lock wait", enclosing_id),
                Phase::Commit => {
                    commit_id = id;
                    ("commit", enclosing_id)
                }
                Phase::Replication => ("replication", commit_id),
            };
            add(name, id, parent_id, (start, end));
        }
        self.exporter.push(spans);
    }

    fn root_span(&self, statement: &Statement, id: u64) -> Vec<u8> {
        let Statement { trace_id, parent_id, ref name, ref intervals, .. } = *statement;
        let mut attributes = vec![("db.system.name", "orrery"), ("db.operation.name", name.as_str())];
        attributes.extend(self.attributes.iter().map(|it| (it.0, it.1.as_str())));
        attributes.extend(statement.text.as_ref().map(|it| ("db.query.text", prefix(it, TEXT_BYTES_MAX))));
        if let Some(code) = &statement.error {
            attributes.extend([("db.response.status_code", code.as_str()), ("error.type", code.as_str())]);
        }
        let start = intervals.iter().map(|it| it.start).fold(statement.begun, Micros::min);
        let end = intervals.iter().map(|it| it.end).fold(statement.ended, Micros::max);
        let has_failed = statement.error.is_some();
        Span {
            trace_id,
            id,
            parent_id,
            name,
            is_statement: true,
            start,
            end,
            attributes: &attributes,
            has_failed,
        }
        .encode()
    }
}

impl Statement {
    /// From the end of planning to the final commit, or to the last row.
    fn execution(&self) -> Option<(Micros, Micros)> {
        self.text.as_ref()?;
        let planned = self.intervals.iter().rfind(|it| it.phase == Phase::Plan && it.end <= self.ended);
        let commit = self.intervals.last().filter(|it| it.phase == Phase::Commit);
        Some((
            planned.map_or(self.begun, |it| it.end.max(self.begun)),
            commit.map_or(self.ended, |it| it.start.min(self.ended)),
        ))
    }
}

impl Drop for SessionTracer {
    fn drop(&mut self) {
        self.event(TraceEvent::Answered { is_in_transaction: false });
    }
}
