//! The payload of a Raft entry: the kind and the bytes of one log frame.
//!
//! The newest payloads are cached in memory. Older ones are read back from the log when a follower lags or a
//! large commit is applied (I7).

use crate::cipher::Cipher;
use crate::log::format::{BatchHeader, open_batch, round_up_to_sector};
use crate::log::format::{FRAME_HEADER_BYTES, FrameKind};
use orrery_base::AlignedBuf;
use orrery_base::codec::Bytes;
use orrery_base::disk::FileId;
use orrery_base::hash::checksum;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, probe};
use orrery_raft::Payload;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// Records within this many bytes of each other in a segment are fetched by one read.
const SPAN_BYTES_MAX: u64 = 4 << 20;

/// The default is the no-op of a new leader.
#[derive(Clone, Default)]
pub(crate) struct Record(Option<Arc<Shared>>);

struct Shared {
    kind: FrameKind,
    len: usize,
    digest: u64,
    body: Mutex<Body>,
}

#[derive(Clone)]
enum Body {
    /// In memory, in its wire form: the frame kind, then the payload.
    Here(Bytes),
    /// On disk, with its checksum, which detects that the segment was recycled before the read.
    Logged(LogOffset, u32),
}

/// The location of a payload in the log.
#[derive(Clone, Copy)]
pub(super) struct LogOffset {
    pub file: u64,
    /// Where its batch begins.
    pub batch: u64,
    pub offset: u64,
}

impl Payload for Record {
    fn byte_count(&self) -> u64 {
        (FRAME_HEADER_BYTES + self.len()) as u64
    }
}

impl Record {
    pub fn new(kind: FrameKind, payload: &[u8]) -> Record {
        Record::of(kind, wire_form(kind, payload))
    }

    /// Decodes what [`Record::bytes`] returned on another node. Returns `None` if the frame kind is not that
    /// of an entry.
    pub fn received(bytes: Bytes) -> Option<Record> {
        let Some(&kind) = bytes.0.first() else { return Some(Record::default()) };
        FrameKind::from_byte(kind).filter(|it| it.is_entry()).map(|kind| Record::of(kind, bytes))
    }

    pub fn kind(&self) -> FrameKind {
        self.0.as_ref().map_or(FrameKind::Empty, |it| it.kind)
    }

    /// The hash of the payload; 0 for an empty one, whose kind is not kept over a restart.
    pub fn digest(&self) -> u64 {
        self.0.as_ref().map_or(0, |it| it.digest)
    }

    /// Returns the wire form, if the record is in memory.
    pub fn bytes(&self) -> Option<Bytes> {
        match self.0.as_ref().map(|it| lock(&it.body).clone()) {
            None => Some(Bytes::default()),
            Some(Body::Here(bytes)) => Some(bytes),
            Some(Body::Logged(..)) => None,
        }
    }

    fn of(kind: FrameKind, bytes: Bytes) -> Record {
        assert!(kind.is_entry(), "a {kind:?} frame is not a Raft entry");
        debug_assert_eq!(bytes.0.first(), Some(&(kind as u8)), "the wire form starts with the frame kind");
        let digest = if bytes.0.len() > 1 { orrery_base::hash::hash64(0, &bytes.0) } else { 0 };
        Record(Some(Arc::new(Shared {
            kind,
            digest,
            len: bytes.0.len() - 1,
            body: Mutex::new(Body::Here(bytes)),
        })))
    }

    fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |it| it.len)
    }
}

/// Returns the payload part of a record's wire form.
pub(super) fn payload_of(bytes: &Bytes) -> &[u8] {
    bytes.0.get(1..).unwrap_or_default()
}

fn wire_form(kind: FrameKind, payload: &[u8]) -> Bytes {
    Bytes(std::iter::once(kind as u8).chain(payload.iter().copied()).collect())
}

/// The records that are both in the log and in memory, oldest first.
#[derive(Default)]
pub(super) struct Cache {
    records: VecDeque<(Record, LogOffset)>,
    byte_count: u64,
}

impl Cache {
    /// Panics unless the byte count agrees with the records.
    pub fn verify(&self) {
        assert_eq!(
            self.records.is_empty(),
            self.byte_count == 0,
            "the entry cache has lost count of its size"
        );
    }

    /// Adds a record that was written to `place`, and evicts the oldest ones beyond `bytes_max`.
    pub fn add(&mut self, record: &Record, place: LogOffset, bytes_max: u64) {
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

/// Returns the wire form of records, from memory or from the log. Errors: XX001 if a record is no longer at
/// its location; disk errors.
pub(super) async fn load<'a>(
    cx: &Cx,
    cipher: Option<&Cipher>,
    records: impl Iterator<Item = &'a Record>,
) -> Result<Vec<Bytes>> {
    let body = |it: &Record| it.0.as_ref().map_or(Body::Here(Bytes::default()), |it| lock(&it.body).clone());
    let bodies: Vec<(Body, FrameKind, usize)> = records.map(|it| (body(it), it.kind(), it.len())).collect();
    let mut loaded = Vec::with_capacity(bodies.len());
    let mut span: Option<(LogOffset, AlignedBuf)> = None;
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
            span = match cipher {
                None => Some((place, cx.read(FileId::Log(place.file), place.offset, span_len).await?)),
                Some(cipher) => {
                    let end = place.offset + span_len as u64;
                    Some((
                        LogOffset { offset: place.batch, ..place },
                        read_decrypted(cx, cipher, place.file, place.batch..end).await?,
                    ))
                }
            };
        }
        let payload = span.as_ref().and_then(|(start, bytes)| within(*start, bytes, place, *len));
        let payload = payload.filter(|it| checksum(it) == sum).ok_or_else(|| {
            Error::corrupt(format!("log segment {} is damaged at offset {}", place.file, place.offset))
        })?;
        loaded.push(wire_form(*kind, payload));
    }
    debug_assert_eq!(loaded.len(), bodies.len(), "callers pair each record with its bytes");
    Ok(loaded)
}

fn within(start: LogOffset, bytes: &[u8], place: LogOffset, len: usize) -> Option<&[u8]> {
    let from = usize::try_from(place.offset.checked_sub(start.offset)?).ok()?;
    bytes.get(from..from + len).filter(|_| place.file == start.file)
}

/// Reads the batches that begin in `span`, each decrypted in its place. It stops before one that is damaged.
async fn read_decrypted(cx: &Cx, cipher: &Cipher, file: u64, span: Range<u64>) -> Result<AlignedBuf> {
    let (file, len) = (FileId::Log(file), (span.end - span.start) as usize);
    let (mut bytes, mut at) = (cx.read(file, span.start, len).await?, 0);
    while let Some(header) = bytes.get(at..).filter(|_| at < len).and_then(BatchHeader::decode) {
        let end = at + header.length as usize;
        if end > bytes.len() {
            let rest = cx.read(file, span.start + bytes.len() as u64, end - bytes.len()).await?;
            bytes.extend_from_slice(&rest);
        }
        let Some(plain) = bytes.get(at..end).and_then(|it| open_batch(it, Some(cipher))) else { break };
        bytes[at..at + plain.len()].copy_from_slice(&plain);
        at = round_up_to_sector(end as u64) as usize;
    }
    bytes.resize(at.min(bytes.len()));
    Ok(bytes)
}
