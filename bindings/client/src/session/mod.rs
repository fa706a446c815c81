//! A session on one node. Each statement is one round trip, as the unnamed statement: servers cache plans by text, and nothing can go stale.

mod line;
mod transfer;

use crate::protocol::{Address, Host, malformed};
use crate::values;
use line::{Block, Line, Round};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Cancel, Notice, Prepared, StatementDescription, Tag};
use orrery_types::civil::Zone;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrerydb::Birth;
use orrerydb::remote::{Executed, RemoteSession, Tick, Transfer};
use std::sync::{Arc, Mutex, MutexGuard};
use transfer::OpenRound;

/// Requests that are sent before any answer is read. They fit a socket's buffer, so the two sides cannot both wait to write.
const PIPELINE_BYTES: usize = 32 << 10;

#[derive(Clone)]
pub(crate) struct Session {
    line: Arc<Mutex<Line>>,
    block: Arc<Mutex<Block>>,
    cancel: Cancel,
    birth: Birth,
}

impl Session {
    /// Errors: 08006, the server's refusal.
    pub(crate) fn open(address: &Arc<Address>, host: &Host, token: Arc<()>) -> Result<Session> {
        let line = Line::open(address, host, token)?;
        Ok(Session {
            block: line.block.clone(),
            cancel: line.cancel.clone(),
            line: Arc::new(line.into()),
            birth: Birth::here(),
        })
    }

    pub(crate) fn commit_count(&self) -> u64 {
        self.line().commit_count
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.line().end.is_some()
    }

    /// Whether another transaction can have it.
    pub(crate) fn is_idle(&self) -> bool {
        Arc::strong_count(&self.line) == 1 && !self.is_lost() && self.transaction_status().is_none()
    }

    fn line(&self) -> MutexGuard<'_, Line> {
        lock(&self.line)
    }

    /// Sends a statement, and reads up to its first rows.
    fn start(&self, prepared: &Prepared, tick: Tick<'_>, send: impl FnOnce(&mut Line)) -> Result<OpenRound> {
        self.cancel.reset();
        let mut line = self.line();
        let shared = line.begin(prepared.is_rollback(), tick)?;
        let mut round = lock(&shared);
        round.commits = match line.status() {
            Some(has_failed) => !has_failed && prepared.ends_block() && !prepared.is_rollback(),
            None => prepared.may_write() && !prepared.is_copy_in() || prepared.runs_alone(),
        };
        send(&mut line);
        line.receive(&mut round, tick);
        // The outcome of a write must not depend on whether its rows are read.
        if !prepared.only_reads() && !prepared.is_copy_in() && !prepared.is_copy_out() {
            line.finish(&mut round, tick);
        }
        round.error.take().map_or(Ok(()), Err)?;
        Ok(OpenRound {
            session: self.clone(),
            round: shared.clone(),
            command: prepared.command().unwrap_or("COPY"),
        })
    }

    /// A whole round that commits nothing.
    fn exchange(&self, tick: Tick<'_>, send: impl FnOnce(&mut Line)) -> Result<Round> {
        let mut line = self.line();
        let shared = line.begin(false, tick)?;
        let mut round = std::mem::take(&mut *lock(&shared));
        send(&mut line);
        line.finish(&mut round, tick);
        round.error.take().map_or(Ok(round), Err)
    }

    fn check(&self, prepared: &Prepared, params: &[Datum]) -> Result<()> {
        let (given, wanted) = (params.len(), prepared.param_count());
        let outcome = if given != wanted || given > u16::MAX.into() {
            Err(Error::new(
                SqlState::UNDEFINED_PARAMETER,
                format!("the statement has {wanted} parameters, but {given} were given"),
            ))
        } else if prepared.text().contains('\0') {
            Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "a statement cannot contain NUL"))
        } else if prepared.is_control() {
            Ok(())
        } else {
            self.line().check_formats()
        };
        outcome.inspect_err(|_| self.fail_transaction())
    }
}

impl RemoteSession for Session {
    fn execute(&self, prepared: &Prepared, params: &[Datum], tick: Tick<'_>) -> Result<Executed> {
        self.check(prepared, params)?;
        if prepared.is_copy_in() || prepared.is_copy_out() {
            return Err(Error::unsupported("COPY with the client outside the methods for COPY"));
        }
        let started = self.start(prepared, tick, |line| {
            line.parse(prepared.text(), &oids(params));
            line.run(params);
            line.sync();
        });
        let mut open = match started {
            // The server rolls back a session that it has lost.
            Err(_) if prepared.is_rollback() && self.is_lost() => {
                lock(&self.block).on_server = None;
                return Ok(Executed::Done(Tag { command: "ROLLBACK", row_count: None, notice: None }));
            }
            other => other?,
        };
        let (tag, fields) = (open.tag(), lock(&open.round).fields.clone());
        let Some(fields) = fields else { return Ok(Executed::Done(tag)) };
        let mut format = FormatSettings::default();
        format.zone = self.line().client.setting("TimeZone").and_then(Zone::named).unwrap_or(format.zone);
        if lock(&open.round).is_open {
            return Ok(Executed::Rows {
                fields,
                format,
                tag,
                batches: Vec::new(),
                rest: Some(Box::new(open)),
            });
        }
        let batches = std::iter::from_fn(|| open.next_batch(tick).transpose()).collect::<Result<_>>()?;
        Ok(Executed::Rows { fields, format, tag, batches, rest: None })
    }

    fn execute_many(&self, prepared: &Prepared, mut rows: &[Vec<Datum>], tick: Tick<'_>) -> Result<Tag> {
        let gives_rows = || {
            Error::new(
                SqlState::SYNTAX_ERROR,
                "only a change that gives no rows can run over many rows of parameters",
            )
        };
        let (command, mut row_count) = (prepared.command().ok_or_else(gives_rows)?, 0);
        self.cancel.reset();
        while let Some(first) = rows.first() {
            self.check(prepared, first)?;
            let round = self.exchange(tick, |line| {
                let mut declared = None;
                while line.client.unsent_bytes() < PIPELINE_BYTES
                    && let Some(row) = rows.split_off_first()
                {
                    let oids = oids(row);
                    if declared.as_ref() != Some(&oids) {
                        line.parse(prepared.text(), declared.insert(oids));
                    }
                    line.run(row);
                }
                line.sync();
            })?;
            if round.fields.is_some() {
                return Err(gives_rows());
            } else if self.cancel.is_asked() {
                return Err(Error::new(SqlState::QUERY_CANCELED, "canceling statement due to user request"));
            }
            row_count += round.tag.ok_or_else(malformed)?.row_count.unwrap_or(0);
        }
        Ok(Tag { command, row_count: Some(row_count), notice: None })
    }

    fn describe(&self, prepared: &Prepared, tick: Tick<'_>) -> Result<StatementDescription> {
        self.cancel.reset_unless_armed();
        // An error of describing must not fail the block.
        let is_guarded = self.transaction_status() == Some(false);
        let guard =
            |sql| if is_guarded { self.exchange(tick, |line| line.query(sql)).map(drop) } else { Ok(()) };
        guard("SAVEPOINT orrery_describe")?;
        let round = self.exchange(tick, |line| {
            line.parse(prepared.text(), &[]);
            line.client.send(b'D', &[b"S\0"]);
            line.sync();
        });
        guard("ROLLBACK TO orrery_describe; RELEASE orrery_describe")?;
        round.map(|it| StatementDescription { parameters: it.parameters, fields: it.fields })
    }

    fn copy(&self, prepared: &Prepared, is_in: bool, tick: Tick<'_>) -> Result<Box<dyn Transfer>> {
        self.check(prepared, &[])?;
        if (prepared.is_copy_in(), prepared.is_copy_out()) != (is_in, !is_in) {
            let message =
                format!("the statement is not COPY … {}", if is_in { "FROM STDIN" } else { "TO STDOUT" });
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
        Ok(Box::new(self.start(prepared, tick, |line| line.query(prepared.text()))?))
    }

    fn fail_transaction(&self) {
        let mut block = lock(&self.block);
        block.must_fail = block.on_server == Some(false);
    }

    fn transaction_status(&self) -> Option<bool> {
        let block = lock(&self.block);
        block.on_server.map(|has_failed| has_failed || block.must_fail)
    }

    fn take_notices(&self) -> Vec<Notice> {
        self.line().notices.drain(..).collect()
    }

    fn cancel_handle(&self) -> Cancel {
        self.cancel.clone()
    }
}

fn oids(params: &[Datum]) -> Vec<[u8; 4]> {
    params.iter().map(|it| values::declared_oid(it).to_be_bytes()).collect()
}

impl Line {
    fn query(&mut self, sql: &str) {
        self.client.send(b'Q', &[sql.as_bytes(), b"\0"]);
    }

    fn parse(&mut self, sql: &str, oids: &[[u8; 4]]) {
        self.client.send(
            b'P',
            &[b"\0", sql.as_bytes(), b"\0", &(oids.len() as u16).to_be_bytes(), oids.as_flattened()],
        );
    }

    fn run(&mut self, params: &[Datum]) {
        self.client.bind("", &Vec::from_iter(params.iter().map(values::text_of)));
        self.client.send(b'D', &[b"P\0"]);
        self.client.send(b'E', &[&[0; 5]]);
    }

    fn sync(&mut self) {
        self.client.send(b'S', &[]);
    }
}
