//! A session in the server, with the methods of one that is here.

use super::Server;
use super::line::{Handle, Line};
use crate::connection::Answer;
use crate::session::Work;
use crate::stream::{Link, RowStream};
use orrery_base::Result;
use orrery_engine::{Cancel, Parser, Prepared, Tag};
use orrery_types::datum::Datum;
use orrery_wire::attach::{Call, Codec, Executed, Source, Values};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) struct Session {
    /// Tells it from the others of this process.
    pub(crate) id: u64,
    /// Connecting has no way to fail, so every call answers why it did.
    line: Result<Arc<Line>>,
    parser: Parser,
    /// Shared with what is under way in a transaction block.
    block: Arc<()>,
}

impl Session {
    /// `server`: an error where it must not be used.
    pub(crate) fn new(server: Result<&Server>) -> Session {
        static COUNT: AtomicU64 = AtomicU64::new(1);
        let (id, line) = (COUNT.fetch_add(1, Ordering::Relaxed), server.and_then(Server::connect));
        Session { id, line, parser: Parser::default(), block: Arc::default() }
    }

    pub(crate) fn transaction_status(&self) -> Option<bool> {
        self.line.as_ref().ok()?.transaction_status()
    }

    pub(crate) fn cancel_handle(&self) -> Cancel {
        self.line.as_ref().map(|line| line.cancel.clone()).unwrap_or_default()
    }

    pub(crate) fn prepare(&self, sql: &str) -> Result<Arc<Prepared>> {
        self.parser.prepare(sql).inspect_err(|_| self.fail_transaction())
    }

    pub(crate) fn parse(&self, sql: &str) -> Result<Vec<Arc<Prepared>>> {
        Parser::parse(sql).inspect_err(|_| self.fail_transaction())
    }

    pub(crate) fn execute(&self, link: &Link, prepared: &Prepared, params: Vec<Datum>) -> Result<Answer> {
        let block = self.transaction_status();
        let commits = || match block {
            Some(has_failed) => !has_failed && prepared.ends_block() && !prepared.is_rollback(),
            None => prepared.may_write(),
        };
        let call = Call::Execute { statement: Source::of(prepared), params: Values::of(&params) };
        let stream = match self.line()?.call_that_commits(&call, link.watch.as_ref(), commits)? {
            Executed::Done { tag } => return Ok(Answer::Done(tag)),
            Executed::Row { fields, format, values } => {
                prepared.record_fields(&fields.as_slice().into());
                RowStream::of_row(link.clone(), fields, values.as_deref(), format)?
            }
            Executed::Rows { fields, format, tag, handle } => {
                prepared.record_fields(&fields.as_slice().into());
                let rows = Work::Attached(self.line()?.handle(handle).counted_in(self.open_block()));
                RowStream::new(link.clone(), rows, fields, tag, format, self.id)
            }
        };
        Ok(Answer::Rows(stream))
    }

    pub(crate) fn copy_in(&self, link: &Link, prepared: &Prepared) -> Result<Handle> {
        let number = self.call(link, &Call::CopyIn { statement: Source::of(prepared) })?;
        Ok(self.line()?.handle(number).counted_in(self.open_block()))
    }

    pub(crate) fn copy_out(&self, link: &Link, prepared: &Prepared) -> Result<(Handle, Tag)> {
        let (number, tag) = self.call(link, &Call::CopyOut { statement: Source::of(prepared) })?;
        Ok((self.line()?.handle(number), tag))
    }

    /// Also returns the position at which it starts.
    pub(crate) fn subscribe<T>(&self, link: &Link, call: &Call) -> Result<(Option<String>, Work<T>)> {
        let (position, number) = self.call(link, call)?;
        Ok((position, Work::Attached(self.line()?.handle(number))))
    }

    /// A call that commits nothing.
    pub(crate) fn call<T: Codec>(&self, link: &Link, call: &Call) -> Result<T> {
        self.line()?.call(call, link.watch.as_ref())
    }

    fn line(&self) -> Result<&Arc<Line>> {
        self.line.as_ref().map_err(Clone::clone)
    }

    fn open_block(&self) -> Option<Arc<()>> {
        self.transaction_status().map(|_| self.block.clone())
    }

    fn fail_transaction(&self) {
        if let (Ok(line), Some(false)) = (&self.line, self.transaction_status()) {
            // Without the line the transaction has failed as well.
            drop(line.call::<()>(&Call::FailTransaction, None));
        }
    }
}

impl Drop for Session {
    /// Any result keeps the line, but only one of the open block may keep that block's locks.
    fn drop(&mut self) {
        if self.transaction_status().is_some()
            && Arc::strong_count(&self.block) == 1
            && let (Ok(line), Ok(rollback)) = (&self.line, self.parser.prepare("rollback"))
        {
            let call = Call::Execute { statement: Source::of(&rollback), params: Values::default() };
            drop(line.call::<Executed>(&call, None));
        }
    }
}
