//! Runs prepared statements in a client's session. Commands see it as a trait object, so they are compiled once.

use crate::Bytes;
use crate::fault::exceeded;
use crate::limits::{ITEM_BYTES, TRANSACTION_BYTES_MAX};
use orrery_base::{BoxFuture, Error, Result, SqlState, Timestamp};
use orrery_engine::{Execution, Host, OwnedRows, Prepared, RowSet};
use orrery_gateway::served::ServedSession;
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) trait Sql: Send {
    fn now(&self) -> u64;

    /// That of the session's user, if there is one.
    fn memory_limit_bytes(&self) -> Option<usize>;

    fn run(&mut self, text: &'static str, params: Vec<Datum>) -> BoxFuture<'_, Result<Output>>;
}

#[derive(Default)]
pub(crate) struct Output {
    pub(crate) rows: Vec<Row>,
    /// The rows that it changed.
    pub(crate) count: i64,
    pub(crate) byte_count: usize,
}

pub(crate) struct Row(pub(crate) Vec<Datum>);

impl Row {
    pub(crate) fn optional_integer(&self, column: usize) -> Option<i64> {
        if let Datum::Int8(value) = self.0[column] { Some(value) } else { None }
    }

    pub(crate) fn integer(&self, column: usize) -> i64 {
        self.optional_integer(column).unwrap_or(0)
    }

    pub(crate) fn truth(&self, column: usize) -> bool {
        matches!(self.0[column], Datum::Bool(true))
    }

    pub(crate) fn float(&self, column: usize) -> f64 {
        if let Datum::Float8(value) = self.0[column] { value } else { 0.0 }
    }

    pub(crate) fn bytes(&self, column: usize) -> Bytes {
        bytes_of(&self.0[column])
    }

    pub(crate) fn text(&self, column: usize) -> &str {
        if let Datum::Text(text) = &self.0[column] { text } else { "" }
    }

    /// A key or member whose short and long forms are the first two columns.
    pub(crate) fn name(&self) -> Bytes {
        self.bytes(if matches!(self.0[1], Datum::Null) { 0 } else { 1 })
    }
}

pub(crate) fn bytes_of(value: &Datum) -> Bytes {
    if let Datum::Bytea(bytes) = value { bytes.clone() } else { Bytes::default() }
}

pub(crate) fn bytea(bytes: &Bytes) -> Datum {
    Datum::Bytea(bytes.clone())
}

fn byte_count(value: &Datum) -> usize {
    match value {
        Datum::Bytea(bytes) => ITEM_BYTES + bytes.len(),
        Datum::Array(array) => array.items.iter().map(byte_count).sum(),
        _ => ITEM_BYTES,
    }
}

/// Errors: 54000.
pub(crate) fn check_size(byte_count: usize) -> Result<()> {
    if byte_count > TRANSACTION_BYTES_MAX {
        return Err(exceeded("the command reads, creates or returns too much data"));
    }
    Ok(())
}

impl Output {
    /// Errors: 55000 unless it changed so many rows.
    pub(crate) fn expect_count(&self, count: i64) -> Result<()> {
        if self.count == count { Ok(()) } else { Err(crate::keyspace::inconsistent()) }
    }

    fn append(&mut self, rows: &RowSet<'_>) -> Result<()> {
        for row in rows.rows().filter(|_| rows.fields().is_some()) {
            let values = (0..row.column_count())
                .map(|it| row.value(it).map(Datum::from))
                .collect::<Result<Vec<_>>>()?;
            self.byte_count += values.iter().map(byte_count).sum::<usize>();
            self.rows.push(Row(values));
        }
        check_size(self.byte_count)
    }
}

/// Errors: 53200 beyond the limit of the session's user.
pub(crate) fn check_memory(byte_count: usize, limit_bytes: Option<usize>) -> Result<()> {
    let Some(limit_bytes) = limit_bytes.filter(|limit_bytes| byte_count > *limit_bytes) else {
        return Ok(());
    };
    let message =
        format!("out of memory: the transaction needs more than its user's {} MiB", limit_bytes >> 20);
    Err(Error::new(SqlState::OUT_OF_MEMORY, message))
}

/// Which snapshots the statements of a read outside a transaction block have had.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Snapshots {
    #[default]
    Untracked,
    None,
    One(Timestamp),
    Several,
}

/// A client that has logged in.
pub(crate) struct Backend<H> {
    pub(crate) served: ServedSession<H>,
    memory_limit_bytes: Option<usize>,
    pub(crate) snapshots: Snapshots,
    /// By the address and length of their texts.
    statements: BTreeMap<(usize, usize), Arc<Prepared>>,
}

impl<H: Host> Backend<H> {
    pub(crate) fn new(served: ServedSession<H>) -> Self {
        Backend {
            memory_limit_bytes: served.session.memory_limit_bytes(),
            served,
            snapshots: Snapshots::Untracked,
            statements: BTreeMap::new(),
        }
    }

    pub(crate) fn now_ms(&self) -> i64 {
        (self.served.host.now() / 1000) as i64
    }

    /// Counts a command against rate limits. A delay here, unlike one before each statement, does not hold up the queue.
    pub(crate) async fn pace(&mut self) -> Result<()> {
        let statement = self.prepare("SELECT")?;
        self.served.host.pace(&self.served.session, &statement).await
    }

    pub(crate) async fn create_tables(&mut self) -> Result<()> {
        for text in include_str!("schema.sql").trim().split_terminator(';') {
            self.run(text, Vec::new()).await?;
        }
        Ok(())
    }

    /// Errors: 40001.
    fn track_snapshot(&mut self) -> Result<()> {
        if self.snapshots == Snapshots::Untracked {
            return Ok(());
        }
        let latest = self.served.session.last_snapshot().map(Snapshots::One);
        let same = latest.filter(|it| [Snapshots::None, *it].contains(&self.snapshots));
        self.snapshots = same.unwrap_or(Snapshots::Several);
        same.map(drop).ok_or_else(|| Error::new(SqlState::SERIALIZATION_FAILURE, "the snapshot has changed"))
    }

    fn prepare(&mut self, text: &'static str) -> Result<Arc<Prepared>> {
        let address = (text.as_ptr().addr(), text.len());
        match self.statements.get(&address) {
            Some(known) => Ok(known.clone()),
            None => Ok(self
                .statements
                .entry(address)
                .or_insert(self.served.session.prepare(&with_builtin_hint(text))?)
                .clone()),
        }
    }

    async fn execute(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Result<Output> {
        let mut output = Output::default();
        match self
            .served
            .session
            .run_fast(&mut self.served.host, prepared, &params, |rows| output.append(rows).is_ok())
            .await?
        {
            Some(count) => Ok(Output { count: count as i64, ..output }),
            None => Box::pin(self.execute_as_task(prepared, params)).await,
        }
    }

    async fn execute_as_task(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Result<Output> {
        let mut output = Output::default();
        let mut rows = match self.served.host.run(self.served.session.execute(prepared, params)).await? {
            Execution::Done(tag) => return Ok(Output { count: tag.row_count.unwrap_or(0) as i64, ..output }),
            Execution::Rows(rows) => rows,
        };
        let fields = rows.fields().into();
        while let (rest, Some(batch)) = self.served.host.run(rows.next_batch()).await? {
            output.append(&OwnedRows::of_batches(&fields, &[batch])?.view())?;
            check_memory(output.byte_count, self.memory_limit_bytes)?;
            rows = rest;
        }
        Ok(output)
    }
}

impl<H: Host> Sql for Backend<H> {
    fn memory_limit_bytes(&self) -> Option<usize> {
        self.memory_limit_bytes
    }

    fn now(&self) -> u64 {
        self.served.host.now()
    }

    fn run(&mut self, text: &'static str, params: Vec<Datum>) -> BoxFuture<'_, Result<Output>> {
        Box::pin(async move {
            let (prepared, begun) = (self.prepare(text)?, self.served.host.now());
            let output = self.execute(&prepared, params).await;
            self.served.observe(&prepared, begun, output.as_ref().err());
            output.and_then(|it| self.track_snapshot().map(|()| it))
        })
    }
}
