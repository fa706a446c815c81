//! A session in another process, with the methods of one that is here. A guest's session outlasts its owners.

use super::Server;
use super::line::{Handle, Line};
use crate::connection::Answer;
use crate::session::Work;
use crate::sharing::Program;
use crate::stream::{Link, RowStream};
use orrery_base::task::lock;
use orrery_base::{Result, SqlState};
use orrery_engine::{Cancel, Parser, Prepared, Tag};
use orrery_types::datum::Datum;
use orrery_wire::attach::sharing::Request;
use orrery_wire::attach::{Call, Codec, Executed, Source, Values};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// A call is not sent to more owners that die, because it may be what kills them.
const LOST_OWNER_COUNT_MAX: usize = 3;

pub(crate) struct Session {
    /// Tells it from the others of this process.
    pub(crate) id: u64,
    pub(crate) server: Arc<Server>,
    pub(crate) program: Arc<Program>,
    /// A guest connects at its first call. Connecting to a server has no way to fail, so every call answers why it did.
    line: Mutex<Option<Result<Arc<Line>>>>,
    parser: Parser,
    /// Shared with what is under way in a transaction block.
    block: Arc<()>,
}

impl Session {
    pub(crate) fn new(server: &Arc<Server>, program: Program) -> Session {
        static COUNT: AtomicU64 = AtomicU64::new(1);
        let program = Arc::new(program);
        let line = server.guest.is_none().then(|| server.connect_for(&program));
        Session {
            id: COUNT.fetch_add(1, Ordering::Relaxed),
            server: server.clone(),
            program,
            line: line.into(),
            parser: Parser::default(),
            block: Arc::default(),
        }
    }

    pub(crate) fn is_guest(&self) -> bool {
        self.server.guest.is_some()
    }

    pub(crate) fn transaction_status(&self) -> Option<bool> {
        self.last_line()?.transaction_status()
    }

    pub(crate) fn cancel_handle(&self) -> Cancel {
        self.program.cancel.clone()
    }

    /// See [`orrery_engine::Session::set_thread`].
    pub(crate) fn set_thread(&self, thread: u64) {
        self.program.set_thread(thread);
        if let Some(line) = self.last_line().filter(|_| self.is_guest()) {
            // It fails only with the line, and the next line begins with it.
            drop(line.request::<()>(&Request::SetThread { thread }, false));
        }
    }

    pub(crate) fn prepare(&self, sql: &str) -> Result<Arc<Prepared>> {
        self.parser.prepare(sql).inspect_err(|_| self.fail_transaction())
    }

    pub(crate) fn parse(&self, sql: &str) -> Result<Vec<Arc<Prepared>>> {
        Parser::parse(sql).inspect_err(|_| self.fail_transaction())
    }

    pub(crate) fn execute(&self, link: &Link, prepared: &Prepared, params: Vec<Datum>) -> Result<Answer> {
        let call = Call::Execute { statement: Source::of(prepared), params: Values::of(&params) };
        let answer = self.on_line(|line| self.execute_on(line, link, prepared, &call));
        match self.last_line().filter(|line| self.is_guest() && line.has_ended() && prepared.ends_block()) {
            // The block has ended with its owner, which is all that ROLLBACK asks for.
            Some(line) if answer.is_err() => {
                line.forget_block();
                self.program.end_block();
                if prepared.is_rollback() && !prepared.chains() {
                    Ok(Answer::Done(Tag { command: "ROLLBACK", row_count: None, notice: None }))
                } else {
                    answer
                }
            }
            _ => answer,
        }
    }

    fn execute_on(&self, line: &Arc<Line>, link: &Link, prepared: &Prepared, call: &Call) -> Result<Answer> {
        let block = line.transaction_status();
        let has_only_read =
            || self.is_guest() && self.program.check_portable().is_ok() && !prepared.prepares_transaction();
        let commits = || match block {
            Some(has_failed) => {
                !has_failed && prepared.ends_block() && !prepared.is_rollback() && !has_only_read()
            }
            None => {
                prepared.may_write()
                    || line.has_run_routine.load(Ordering::Relaxed)
                    || self.is_guest() && prepared.runs_alone()
            }
        };
        let stream = match line.call_that_commits(call, link.watch.as_ref(), commits)? {
            Executed::Done { tag } => return Ok(Answer::Done(tag)),
            Executed::Row { fields, format, values } => {
                prepared.record_fields(&fields.as_slice().into());
                RowStream::of_row(link.clone(), fields, values.as_deref(), format)?
            }
            Executed::Rows { fields, format, tag, handle } => {
                prepared.record_fields(&fields.as_slice().into());
                let mut rows = line.handle(handle).counted_in(self.open_block());
                rows.may_have_committed = self.is_guest() && commits();
                let stream = RowStream::new(link.clone(), Work::Attached(rows), fields, tag, format, self.id);
                // A small result then holds nothing in the owner, and a query that is cut off so early can be sent again.
                if self.is_guest()
                    && let Some(error) = stream.prefetch()
                    && line.has_ended()
                {
                    return Err(error);
                }
                stream
            }
        };
        Ok(Answer::Rows(stream))
    }

    pub(crate) fn execute_many(&self, link: &Link, call: &Call) -> Result<Tag> {
        self.on_line(|line| {
            line.call_that_commits(call, link.watch.as_ref(), || line.transaction_status().is_none())
        })
    }

    pub(crate) fn copy_in(&self, link: &Link, prepared: &Prepared) -> Result<Handle> {
        let call = Call::CopyIn { statement: Source::of(prepared) };
        self.on_line(|line| {
            Ok(line.handle(line.call(&call, link.watch.as_ref())?).counted_in(self.open_block()))
        })
    }

    pub(crate) fn copy_out(&self, link: &Link, prepared: &Prepared) -> Result<(Handle, Tag)> {
        let call = Call::CopyOut { statement: Source::of(prepared) };
        self.on_line(|line| {
            // Its query may be a DELETE with RETURNING.
            let may_commit = self.is_guest() && line.transaction_status().is_none();
            let (number, tag) = line.call_that_commits(&call, link.watch.as_ref(), || may_commit)?;
            let mut copy = line.handle(number);
            copy.may_have_committed = may_commit;
            Ok((copy, tag))
        })
    }

    /// Also returns the position at which it starts.
    pub(crate) fn subscribe<T>(&self, link: &Link, call: &Call) -> Result<(Option<String>, Work<T>)> {
        self.on_line(|line| {
            let (position, number) = line.call(call, link.watch.as_ref())?;
            Ok((position, Work::Attached(line.handle(number))))
        })
    }

    /// A call that commits nothing.
    pub(crate) fn call<T: Codec>(&self, link: &Link, call: &Call) -> Result<T> {
        self.on_line(|line| line.call(call, link.watch.as_ref()))
    }

    /// See [`Line::request`].
    pub(crate) fn request<T: Codec>(&self, request: &Request, commits: bool) -> Result<T> {
        self.on_line(|line| line.request(request, commits))
    }

    /// Does `work`, and does it again with the next owner if nothing is lost by that (OWNER2).
    pub(crate) fn on_line<T>(&self, work: impl Fn(&Arc<Line>) -> Result<T>) -> Result<T> {
        let mut lost_count = 0;
        loop {
            let line = self.line()?;
            let was_portable = self.program.check_portable().is_ok();
            match work(&line) {
                Err(error) if line.was_cut_off(&error) && lost_count < LOST_OWNER_COUNT_MAX => {
                    lost_count += usize::from(error.code() != SqlState::CANNOT_CONNECT_NOW);
                    // What the statement has done in its block is undone, and is about to be done again.
                    if was_portable {
                        self.program.revive_block();
                    }
                }
                outcome => return outcome.map_err(|error| line.give_up(error)),
            }
        }
    }

    fn last_line(&self) -> Option<Arc<Line>> {
        lock(&self.line).as_ref()?.as_ref().ok().cloned()
    }

    fn line(&self) -> Result<Arc<Line>> {
        let last = lock(&self.line).clone().transpose()?;
        if let Some(line) = last.as_ref().filter(|line| !self.is_guest() || !line.has_ended()) {
            return Ok(line.clone());
        }
        self.server.check_open()?;
        self.program.check_portable()?;
        let line = self
            .server
            .connect_for(&self.program)
            .map_err(|error| last.iter().fold(error, |error, last| last.give_up(error)))?;
        // Results of the earlier line must not fail the block that goes on here.
        last.inspect(|last| last.forget_block());
        *lock(&self.line) = Some(Ok(line.clone()));
        Ok(line)
    }

    fn open_block(&self) -> Option<Arc<()>> {
        self.transaction_status().map(|_| self.block.clone())
    }

    fn fail_transaction(&self) {
        if self.transaction_status() == Some(false) {
            // Without the line the transaction has failed as well.
            drop(self.on_line(|line| line.call::<()>(&Call::FailTransaction, None)));
        }
    }
}

impl Drop for Session {
    /// Any result keeps the line, but only one of the open block may keep that block's locks.
    fn drop(&mut self) {
        if !self.server.birth.is_inherited()
            && self.transaction_status().is_some()
            && Arc::strong_count(&self.block) == 1
            && let (Some(line), Ok(rollback)) = (self.last_line(), self.parser.prepare("rollback"))
        {
            let call = Call::Execute { statement: Source::of(&rollback), params: Values::default() };
            drop(line.call::<Executed>(&call, None));
        }
    }
}
