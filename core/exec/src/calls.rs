//! How the executor calls a routine. It cannot reach the session, so it leaves a request here and suspends. The engine, which polls
//! it, runs the routine and polls again. It asks for the chunks of hypertables in the same way.

use crate::ExecContext;
use crate::spool::Spool;
use orrery_base::task::lock;
use orrery_base::{Error, Result};
use orrery_expr::routine::{Arguments, Callee};
use orrery_types::catalog::{Sequence, Table};
use orrery_types::datum::Datum;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::Poll;

pub struct CallRequest {
    pub callee: Arc<Callee>,
    pub arguments: Arguments,
}

/// Asks for the chunk that has a time, locked.
pub struct ChunkRequest {
    pub hypertable: Arc<Table>,
    /// In the unit of the time column.
    pub time: i64,
    /// Rows go into it, so it is made if there is none.
    pub is_for_writing: bool,
}

pub enum CallResult {
    Value(Datum),
    /// One column.
    Rows(Box<Spool>),
}

/// It holds one call at a time.
#[derive(Default)]
pub struct CallChannel {
    request: Mutex<Option<CallRequest>>,
    answer: Mutex<Option<Result<CallResult>>>,
    chunk_request: Mutex<Option<ChunkRequest>>,
    chunk_answer: Mutex<Option<Result<Option<Arc<Table>>>>>,
    /// Those of the chunks' row ids, by id. The statement's catalog may be older than they are.
    chunk_sequences: Mutex<std::collections::BTreeMap<u32, Sequence>>,
    is_served: AtomicBool,
    has_run_statements: AtomicBool,
}

impl CallChannel {
    /// Whether the engine looks for requests when the executor suspends.
    pub fn set_served(&self, is_served: bool) {
        self.is_served.store(is_served, Relaxed);
    }

    pub fn take_request(&self) -> Option<CallRequest> {
        lock(&self.request).take()
    }

    pub fn take_chunk_request(&self) -> Option<ChunkRequest> {
        lock(&self.chunk_request).take()
    }

    /// Answers with a chunk and the sequence of its row ids.
    pub fn answer_chunk(&self, answer: Result<Option<(Arc<Table>, Option<Sequence>)>>) {
        let chunk = |(chunk, sequence): (_, Option<Sequence>)| {
            lock(&self.chunk_sequences).extend(sequence.map(|it| (it.id, it)));
            chunk
        };
        *lock(&self.chunk_answer) = Some(answer.map(|it| it.map(chunk)));
    }

    pub fn chunk_sequence(&self, id: u32) -> Option<Sequence> {
        lock(&self.chunk_sequences).get(&id).cloned()
    }

    /// `may_have_written`: the routine ran a statement that is not bound to the caller's snapshot.
    pub fn answer(&self, answer: Result<CallResult>, may_have_written: bool) {
        self.has_run_statements.fetch_or(may_have_written, Relaxed);
        *lock(&self.answer) = Some(answer);
    }
}

impl ExecContext {
    pub(crate) async fn call(&self, callee: &Arc<Callee>, arguments: Arguments) -> Result<CallResult> {
        if matches!(&arguments, Arguments::Values(values) if callee.skips(values)) {
            return Ok(CallResult::Value(Datum::Null));
        }
        let Some(channel) =
            self.environment.calls().filter(|it| callee.suspends && it.is_served.load(Relaxed))
        else {
            return callee
                .call_directly(arguments, &self.eval(&Default::default(), &Default::default()))
                .map(CallResult::Value);
        };
        *lock(&channel.request) = Some(CallRequest { callee: callee.clone(), arguments });
        std::future::poll_fn(|_| lock(&channel.answer).take().map_or(Poll::Pending, Poll::Ready)).await
    }

    pub(crate) async fn call_for_value(&self, callee: &Arc<Callee>, arguments: Arguments) -> Result<Datum> {
        match self.call(callee, arguments).await? {
            CallResult::Value(value) => Ok(value),
            CallResult::Rows(_) => Err(Error::internal("a set where one value belongs")),
        }
    }

    /// `None`: there is no such chunk, or the engine does not listen.
    pub(crate) async fn chunk(&self, request: ChunkRequest) -> Result<Option<Arc<Table>>> {
        let Some(channel) = self.environment.calls().filter(|it| it.is_served.load(Relaxed)) else {
            return Ok(None);
        };
        *lock(&channel.chunk_request) = Some(request);
        std::future::poll_fn(|_| lock(&channel.chunk_answer).take().map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Whether a routine may have changed rows since the statement began.
    pub(crate) fn has_nested_writes(&self) -> bool {
        self.environment.calls().is_some_and(|it| it.has_run_statements.load(Relaxed))
    }
}
