//! The key-value interface of a guest, as requests to the file's owner.

use super::{Place, Reader, ValueReader, ValueVersion, ValueWriter};
use crate::attached::{Line, Server, Session};
use crate::database::Shared;
use crate::kv::{Ahead, KeyRange, RowRef, RowSink};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_wire::attach::Codec;
use orrery_wire::attach::sharing::{KeyValueRequest, Pair, Request};
use std::ops::Bound;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// About so many bytes of a large transaction are sent at once.
const BATCH_BYTES: usize = 1 << 20;

/// Its methods are those of [`super::KeyValue`].
pub(super) struct Pairs {
    server: Arc<Server>,
    /// One for each thread that has used it at the same time as others.
    idle_sessions: Mutex<Vec<Session>>,
}

impl Pairs {
    pub(super) fn new(server: &Arc<Server>) -> Pairs {
        Pairs { server: server.clone(), idle_sessions: Mutex::default() }
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.ask(KeyValueRequest::Get { key: key.to_vec() })
    }

    pub(super) fn exists(&self, key: &[u8]) -> Result<bool> {
        self.ask(KeyValueRequest::Exists { key: key.to_vec() })
    }

    pub(super) fn delete(&self, key: &[u8]) -> Result<bool> {
        self.ask(KeyValueRequest::Delete { key: key.to_vec() })
    }

    pub(super) fn set(&self, key: &[u8], value: &[u8]) -> Result<()> {
        self.set_all(std::iter::once((key.to_vec(), value.to_vec())))
    }

    pub(super) fn set_all(&self, pairs: impl Iterator<Item = Pair>) -> Result<()> {
        let mut rest = pairs.peekable();
        let mut transaction: Option<Open> = None;
        loop {
            let mut pairs = Vec::new();
            let mut byte_count = 0;
            while byte_count < BATCH_BYTES
                && let Some((key, value)) = rest.next()
            {
                byte_count += size_of::<Pair>() + key.len() + value.len();
                pairs.push((key, value));
            }
            let commits = rest.peek().is_none();
            let request = KeyValueRequest::Set { pairs, commits };
            match &transaction {
                None if commits => return self.ask(request),
                Some(open) if commits => return open.ask(request),
                None => transaction = Some(self.open(request).map(|(open, ())| open)?),
                Some(open) => open.ask(request)?,
            }
        }
    }

    pub(super) fn list(&self, prefix: &[u8], limit: usize) -> Result<Vec<Pair>> {
        self.ask(KeyValueRequest::List { prefix: prefix.to_vec(), limit })
    }

    pub(super) fn history_since(&self) -> Result<SystemTime> {
        self.ask(KeyValueRequest::HistorySince).map(time_of)
    }

    pub(super) fn versions(
        &self,
        prefix: &[u8],
        from: SystemTime,
        to: SystemTime,
    ) -> Result<Vec<ValueVersion>> {
        let versions: Vec<(Pair, (Duration, Option<Duration>))> = self.ask(KeyValueRequest::Versions {
            prefix: prefix.to_vec(),
            from: since_1970(from),
            to: since_1970(to),
        })?;
        Ok(versions
            .into_iter()
            .map(|((key, value), (since, until))| ValueVersion {
                key,
                value,
                since: time_of(since),
                until: until.map(time_of),
            })
            .collect())
    }

    pub(super) fn reader(&self, shared: &Arc<Shared>) -> Result<Reader> {
        self.open(KeyValueRequest::OpenSnapshot)
            .map(|(open, ())| Reader { shared: shared.clone(), snapshot: Place::InOwner(open) })
    }

    pub(super) fn reader_of(&self, shared: &Arc<Shared>, key: &[u8]) -> Result<Option<ValueReader>> {
        let (open, is_there): (_, bool) = self.open(KeyValueRequest::OpenValue { key: key.to_vec() })?;
        Ok(is_there.then(|| ValueReader::new(shared.clone(), Place::InOwner(open))))
    }

    pub(super) fn writer(&self, shared: &Arc<Shared>, key: &[u8]) -> Result<ValueWriter> {
        self.open(KeyValueRequest::CreateValue { key: key.to_vec() })
            .map(|(open, ())| ValueWriter::new(shared.clone(), Place::InOwner(open)))
    }

    fn ask<T: Codec>(&self, request: KeyValueRequest) -> Result<T> {
        self.server.check_open()?;
        let session =
            lock(&self.idle_sessions).pop().unwrap_or_else(|| Session::new(&self.server, Default::default()));
        let commits = commits(&request);
        let answer = session.request(&Request::KeyValue(request), commits);
        lock(&self.idle_sessions).push(session);
        answer
    }

    fn open<T: Codec>(&self, request: KeyValueRequest) -> Result<(Open, T)> {
        let request = Request::KeyValue(request);
        Session::new(&self.server, Default::default())
            .on_line(|line| Ok((Open { line: line.clone() }, line.request(&request, false)?)))
    }
}

/// A transaction, a snapshot or a long value. It has a line of its own, and ends with that.
pub(super) struct Open {
    line: Arc<Line>,
}

impl Open {
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.ask(KeyValueRequest::Get { key: key.to_vec() })
    }

    pub(super) fn scan<S: RowSink>(&self, range: KeyRange, mut sink: S) -> Result<S> {
        let KeyRange { mut start, end } = range;
        loop {
            let pairs: Vec<Pair> = self.ask(KeyValueRequest::Scan { start, end: end.clone() })?;
            let Some((last_key, _)) = pairs.last() else { return Ok(sink) };
            start = Bound::Excluded(last_key.clone());
            for run in pairs.chunks(sink.wanted_rows().clamp(1, orrery_base::kv::SINK_ROW_COUNT_MAX)) {
                match sink.wants_keys() {
                    true => sink.rows(&Vec::from_iter(run.iter().map(|(key, value)| RowRef {
                        key_prefix: &[],
                        key_suffix: key,
                        value,
                    })))?,
                    false => sink
                        .values(&Vec::from_iter(run.iter().map(|(_, value)| &value[..])), Ahead::default())?,
                };
            }
        }
    }

    pub(super) fn read_value(&self) -> Result<Option<Vec<u8>>> {
        self.ask(KeyValueRequest::ReadValue)
    }

    pub(super) fn write_value(&self, bytes: Vec<u8>) -> Result<()> {
        self.ask(KeyValueRequest::WriteValue { bytes })
    }

    pub(super) fn finish_value(&self) -> Result<u64> {
        self.ask(KeyValueRequest::FinishValue)
    }

    fn ask<T: Codec>(&self, request: KeyValueRequest) -> Result<T> {
        let commits = commits(&request);
        self.line.request(&Request::KeyValue(request), commits).map_err(|error| self.line.give_up(error))
    }
}

fn commits(request: &KeyValueRequest) -> bool {
    matches!(
        request,
        KeyValueRequest::Delete { .. }
            | KeyValueRequest::Set { commits: true, .. }
            | KeyValueRequest::FinishValue
    )
}

/// No version is older than that.
pub(super) fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

pub(super) fn time_of(since_1970: Duration) -> SystemTime {
    SystemTime::UNIX_EPOCH + since_1970
}
