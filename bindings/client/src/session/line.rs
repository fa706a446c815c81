//! The socket of one session, and the state of the protocol on it. A *round* is a request and its answers up to ReadyForQuery.

use crate::protocol::{Address, Client, Host, Reader, malformed, report};
use crate::values;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Cancel, Field, Notice, Tag};
use orrery_types::SqlType;
use orrery_types::notice::Severity;
use orrerydb::remote::Tick;
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How often a waiting thread looks for an interrupt.
const TICK: Duration = Duration::from_millis(20);
/// A request to cancel may overtake its statement, so it is repeated.
const CANCEL_PAUSE: Duration = Duration::from_millis(200);
const NOTICE_COUNT_MAX: usize = 10_000;
const COMMAND_COUNT_MAX: usize = 1000;
const BATCH_ROW_COUNT: usize = 2048;
const BATCH_BYTES: usize = 1 << 20;
/// Values are read in these formats, whatever the role's defaults are.
const FORMATS: [[&str; 2]; 4] = [
    ["client_encoding", "UTF8"],
    ["DateStyle", "ISO"],
    ["IntervalStyle", "postgres"],
    ["extra_float_digits", "3"],
];

pub(super) struct Line {
    pub(super) client: Client,
    address: Arc<Address>,
    host: Host,
    /// Its node counts these.
    _token: Arc<()>,
    pub(super) cancel: Cancel,
    cancelled_at: Option<Instant>,
    /// The latest round.
    round: Arc<Mutex<Round>>,
    pub(super) block: Arc<Mutex<Block>>,
    /// Why it has ended.
    pub(super) end: Option<Error>,
    /// Rounds that have committed, or may have (CLIENT2).
    pub(super) commit_count: u64,
    pub(super) notices: VecDeque<Notice>,
}

/// It has a lock of its own, since Python asks for it while it holds the interpreter, for which the line's holder may be waiting.
#[derive(Default)]
pub(super) struct Block {
    /// Whether one is open on the server, and whether it has failed.
    pub(super) on_server: Option<bool>,
    /// The client has refused a statement, and the server does not know yet.
    pub(super) must_fail: bool,
}

/// What has arrived of a round.
#[derive(Default)]
pub(super) struct Round {
    pub(super) is_open: bool,
    /// What was sent commits a transaction.
    pub(super) commits: bool,
    pub(super) awaits_copy_data: bool,
    pub(super) parameters: Vec<SqlType>,
    pub(super) fields: Option<Vec<Field>>,
    /// Bodies of DataRow or CopyData messages.
    pub(super) batches: VecDeque<Vec<Vec<u8>>>,
    pub(super) tag: Option<Tag>,
    pub(super) error: Option<Error>,
}

impl Line {
    pub(super) fn open(address: &Arc<Address>, host: &Host, token: Arc<()>) -> Result<Line> {
        let client = Client::connect_to(address, host, FORMATS.as_flattened())?;
        client.set_timeout(Some(TICK))?;
        let (cancel, cancelled_at, round, block, end, commit_count, notices) = Default::default();
        Ok(Line {
            client,
            address: address.clone(),
            host: host.clone(),
            _token: token,
            cancel,
            cancelled_at,
            round,
            block,
            end,
            commit_count,
            notices,
        })
    }

    /// Reads the rest of the last round into memory, and starts one for the messages that are sent next.
    pub(super) fn begin(&mut self, may_cancel: bool, tick: Tick<'_>) -> Result<Arc<Mutex<Round>>> {
        match Arc::try_unwrap(std::mem::take(&mut self.round)) {
            Ok(abandoned) => self.discard(&mut lock(&abandoned), may_cancel, tick),
            Err(shared) => self.finish(&mut lock(&shared), tick),
        }
        if std::mem::take(&mut lock(&self.block).must_fail) && self.end.is_none() {
            self.query("the client has refused a statement");
            self.finish(&mut Round { is_open: true, ..Round::default() }, tick);
        }
        self.end.clone().map_or(Ok(()), Err)?;
        (self.round, self.cancelled_at) =
            (Arc::new(Round { is_open: true, ..Round::default() }.into()), None);
        Ok(self.round.clone())
    }

    pub(super) fn status(&self) -> Option<bool> {
        lock(&self.block).on_server
    }

    /// Ends a round whose rows nobody wants. Cancelling it fails an open block.
    pub(super) fn discard(&mut self, round: &mut Round, may_cancel: bool, tick: Tick<'_>) {
        let (start, may_cancel) = (Instant::now(), may_cancel && !round.commits);
        let cancel = std::mem::take(&mut self.cancel);
        let tick = |own: &Cancel| {
            tick(&cancel);
            // A request to cancel costs a connection, so a short result is read instead.
            if cancel.is_asked() || may_cancel && start.elapsed() > CANCEL_PAUSE {
                own.cancel();
            }
        };
        while round.is_open && !round.awaits_copy_data {
            round.batches.clear();
            self.receive(round, &tick);
        }
        self.finish(round, &tick);
        self.cancel = cancel;
    }

    pub(super) fn finish(&mut self, round: &mut Round, tick: Tick<'_>) {
        while round.is_open {
            if std::mem::take(&mut round.awaits_copy_data) {
                self.client.send(b'f', &[b"the client has abandoned it\0"]);
            }
            self.receive(round, tick);
        }
    }

    /// Reads up to a batch of rows. Errors go into the round.
    pub(super) fn receive(&mut self, round: &mut Round, tick: Tick<'_>) {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while round.is_open && !round.awaits_copy_data && rows.len() < BATCH_ROW_COUNT && bytes < BATCH_BYTES
        {
            let outcome = self.next_message(tick).and_then(|(kind, body)| {
                if !matches!(kind, b'D' | b'd') {
                    return self.take(round, kind, &body);
                }
                bytes += body.len();
                rows.push(body);
                Ok(())
            });
            if let Err(error) = outcome {
                self.lose(round, error);
            }
        }
        round.batches.extend(Some(rows).filter(|it| !it.is_empty()));
    }

    pub(super) fn lose(&mut self, round: &mut Round, error: Error) {
        self.client.hang_up();
        // The block stays open and failed, so that no commit of it seems to succeed.
        (self.end, lock(&self.block).on_server, round.is_open) =
            (Some(error.clone()), self.status().map(|_| true), false);
        self.commit_count += u64::from(round.commits);
        let message =
            "the connection to the server ended, and it is not known whether the transaction committed";
        round.error = Some(match round.commits {
            true => {
                Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message).with_detail(error.message())
            }
            false => error,
        });
    }

    /// Returns once the node has acted on it. Errors: the node is gone.
    fn ask_to_cancel(&mut self) -> Result<()> {
        let outcome = self.client.cancel(&self.address, &self.host);
        self.cancelled_at = Some(Instant::now());
        outcome
    }

    /// Errors: 0A000 if the session was set to a format in which values would be misread.
    pub(super) fn check_formats(&self) -> Result<()> {
        let changed = FORMATS.iter().find(|[name, value]| {
            self.client.setting(name).is_some_and(|it| it.split(',').next() != Some(value))
        });
        changed.map_or(Ok(()), |[name, value]| {
            Err(Error::unsupported(format!("a {name} other than {value} over a connection by URL")))
        })
    }

    fn next_message(&mut self, tick: Tick<'_>) -> Result<(u8, Vec<u8>)> {
        loop {
            if !self.client.has_message() {
                self.client.flush()?;
                tick(&self.cancel);
                if self.cancel.is_asked() && self.cancelled_at.is_none_or(|it| it.elapsed() > CANCEL_PAUSE) {
                    self.ask_to_cancel()?;
                }
            }
            if let Some(message) = self.client.read_message()? {
                return Ok(message);
            }
        }
    }

    /// Errors: what ends the session.
    fn take(&mut self, round: &mut Round, kind: u8, body: &[u8]) -> Result<()> {
        let mut reader = Reader(body);
        match kind {
            b'T' => round.fields = Some(values::fields(body)?),
            b't' => {
                round.parameters = (0..reader.u16()?)
                    .map(|_| Ok(values::type_of(reader.u32()?, u32::MAX)))
                    .collect::<Result<_>>()?
            }
            b'G' => round.awaits_copy_data = true,
            b'C' => round.tag = Some(tag_after(round.tag.take(), reader.text()?)?),
            b'E' => match report(body) {
                (severity, error) if severity == "ERROR" => round.error = Some(error),
                (_, error) => return Err(error),
            },
            b'N' => {
                let (name, report) = report(body);
                let severity =
                    Severity::ALL.into_iter().find(|it| it.name() == name).unwrap_or(Severity::Notice);
                self.notices.drain(..usize::from(self.notices.len() == NOTICE_COUNT_MAX));
                self.notices.push_back(Notice { severity, report });
            }
            b'Z' => {
                // Outside a block, a procedure may have committed before it failed.
                let is_refused = self.status().is_some()
                    && round.error.as_ref().is_some_and(|it| !it.code().as_str().starts_with("08"));
                self.commit_count += u64::from(round.commits && !is_refused);
                (lock(&self.block).on_server, round.is_open) =
                    (Some(reader.u8()?).filter(|it| *it != b'I').map(|it| it == b'E'), false);
            }
            _ => {}
        }
        Ok(())
    }
}

/// Reads a command tag, and adds the rows of the round's earlier statements.
fn tag_after(earlier: Option<Tag>, text: &str) -> Result<Tag> {
    static COMMANDS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let (name, mut known) =
        (text.trim_end_matches(|it: char| it == ' ' || it.is_ascii_digit()), lock(&COMMANDS));
    let leaked = || (known.len() < COMMAND_COUNT_MAX).then(|| &*name.to_owned().leak());
    let command = known.get(name).copied().or_else(leaked).ok_or_else(malformed)?;
    known.insert(command);
    let row_count = text.rsplit(' ').next().and_then(|it| it.parse::<u64>().ok());
    Ok(Tag {
        command,
        row_count: row_count.map(|it| it.saturating_add(earlier.and_then(|it| it.row_count).unwrap_or(0))),
        notice: None,
    })
}
