//! What an entry of the group's log carries: the kind and the payload of a frame. The newest are in memory; the others are read from
//! the log again when a follower lags or a large commit is applied (I7).

use crate::log::format::{FRAME_HEADER_BYTES, FrameKind};
use orrery_base::codec::Bytes;
use orrery_base::disk::FileId;
use orrery_base::hash::checksum;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, probe};
use orrery_raft::Payload;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// Records that lie within so many bytes of a segment are read at once.
const SPAN_BYTES_MAX: u64 = 4 << 20;

/// The default is that of a new leader's first entry.
#[derive(Clone, Default)]
pub(crate) struct Record(Option<Arc<Shared>>);

struct Shared {
    kind: FrameKind,
    len: usize,
    body: Mutex<Body>,
}

#[derive(Clone)]
enum Body {
    /// As it is sent: the kind's number, then the payload.
    Here(Bytes),
    /// The segment may be used again before it is read: the checksum tells.
    Logged(Place, u32),
}

/// Where a payload lies in the log.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub file: u64,
    pub offset: u64,
}

impl Payload for Record {
    fn byte_count(&self) -> u64 {
        (FRAME_HEADER_BYTES + self.len()) as u64
    }
}

impl Record {
    pub fn new(kind: FrameKind, payload: &[u8]) -> Record {
        Record::of(kind, joined(kind, payload))
    }

    /// Of what [`Record::bytes`] gave on another node. `None`: no entry is of that kind.
    pub fn received(bytes: Bytes) -> Option<Record> {
        let Some(&kind) = bytes.0.first() else { return Some(Record::default()) };
        FrameKind::from_byte(kind).filter(|it| it.is_entry()).map(|kind| Record::of(kind, bytes))
    }

    pub fn kind(&self) -> FrameKind {
        self.0.as_ref().map_or(FrameKind::Empty, |it| it.kind)
    }

    /// As it is sent, if it is in memory.
    pub fn bytes(&self) -> Option<Bytes> {
        match self.0.as_ref().map(|it| lock(&it.body).clone()) {
            None => Some(Bytes::default()),
            Some(Body::Here(bytes)) => Some(bytes),
            Some(Body::Logged(..)) => None,
        }
    }

    fn of(kind: FrameKind, bytes: Bytes) -> Record {
        Record(Some(Arc::new(Shared { kind, len: bytes.0.len() - 1, body: Mutex::new(Body::Here(bytes)) })))
    }

    fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |it| it.len)
    }
}

/// The payload in what [`Record::bytes`] gives.
pub(super) fn payload_of(bytes: &Bytes) -> &[u8] {
    bytes.0.get(1..).unwrap_or_default()
}

fn joined(kind: FrameKind, payload: &[u8]) -> Bytes {
    Bytes(std::iter::once(kind as u8).chain(payload.iter().copied()).collect())
}

/// The records that are in the log and in memory too, oldest first.
#[derive(Default)]
pub(super) struct Cache {
    records: VecDeque<(Record, Place)>,
    byte_count: u64,
}

impl Cache {
    pub fn add(&mut self, record: &Record, place: Place, bytes_max: u64) {
        if !matches!(record.kind(), FrameKind::Chunk | FrameKind::Commit) {
            return;
        }
        self.byte_count += record.byte_count();
        self.records.push_back((record.clone(), place));
        while self.byte_count > bytes_max
            && let Some((record, place)) = self.records.pop_front()
        {
            self.byte_count -= record.byte_count();
            if let (Some(shared), Some(bytes)) = (&record.0, record.bytes()) {
                *lock(&shared.body) = Body::Logged(place, checksum(payload_of(&bytes)));
            }
        }
    }
}

/// The bytes of records, from memory or from the log. Errors: XX001 for one that is not in its place, the disk's.
pub(super) async fn load<'a>(cx: &Cx, records: impl Iterator<Item = &'a Record>) -> Result<Vec<Bytes>> {
    let body = |it: &Record| it.0.as_ref().map_or(Body::Here(Bytes::default()), |it| lock(&it.body).clone());
    let bodies: Vec<(Body, FrameKind, usize)> = records.map(|it| (body(it), it.kind(), it.len())).collect();
    let mut loaded = Vec::with_capacity(bodies.len());
    let mut span: Option<(Place, orrery_base::AlignedBuf)> = None;
    for (at, (body, kind, len)) in bodies.iter().enumerate() {
        let (place, sum) = match body {
            Body::Here(bytes) => {
                loaded.push(bytes.clone());
                continue;
            }
            Body::Logged(place, sum) => (*place, *sum),
        };
        if span.as_ref().is_none_or(|(start, bytes)| within(*start, bytes, place, *len).is_none()) {
            probe!(cx.hooks(), "replica: entries are read from the log");
            let ends = bodies[at..].iter().map_while(|(body, _, len)| match body {
                Body::Logged(it, _) if it.file == place.file => {
                    Some(it.offset.checked_sub(place.offset)? + *len as u64)
                }
                _ => None,
            });
            let span_len = ends.take_while(|it| *it <= SPAN_BYTES_MAX).max().map_or(*len, |it| it as usize);
            span = Some((place, cx.read(FileId::Log(place.file), place.offset, span_len).await?));
        }
        let payload = span.as_ref().and_then(|(start, bytes)| within(*start, bytes, place, *len));
        let payload = payload.filter(|it| checksum(it) == sum).ok_or_else(|| {
            Error::corrupt(format!("log segment {} is damaged at offset {}", place.file, place.offset))
        })?;
        loaded.push(joined(*kind, payload));
    }
    Ok(loaded)
}

fn within(start: Place, bytes: &[u8], place: Place, len: usize) -> Option<&[u8]> {
    let from = usize::try_from(place.offset.checked_sub(start.offset)?).ok()?;
    bytes.get(from..from + len).filter(|_| place.file == start.file)
}
