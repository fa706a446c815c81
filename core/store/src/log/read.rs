//! Reads the WAL at recovery (I3), batch after batch from a position until one fails its checks. It then
//! scans everything after that point, to tell a torn write from damage.
//!
//! - A batch counts when its number, its chain and both checksums are right.
//! - Where a segment begins with the expected batch and carries a newer salt, reading goes on there, whatever is at
//!   the old place: recovery seals a torn tail by starting such a segment.
//! - If any batch after the stop claims `synced_through` at or beyond the missing one, and that is still missing when it is read once
//!   more, acknowledged data is damaged.
//!
//! It writes nothing and replays nothing: batches go to the caller one by one.

use super::format::{
    BATCH_HEADER_BYTES, BATCH_MAGIC, BatchHeader, SECTOR_BYTES, batch_checksum, open_batch,
    round_up_to_sector,
};
use super::space::{Segment, UsedSegment};
use crate::cipher::Cipher;
use crate::pages::LogPosition;
use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::{AlignedBuf, BoxFuture, Cx, Error, Result, injected_bug, probe};
use std::collections::BTreeMap;

/// What reading found.
#[derive(Debug)]
pub struct LogEnd {
    /// Where the next batch is expected.
    pub position: LogPosition,
    /// Segments with batches that were read, oldest first.
    pub used: Vec<UsedSegment>,
    /// The segment that the position is the beginning of: the next superblock may name it, so it is the next to be written.
    pub next: Option<Segment>,
    /// The other segments.
    pub idle: Vec<Segment>,
    /// The largest salt seen anywhere.
    pub salt_max: u64,
    /// Above every file number.
    pub next_file: u64,
    /// How many batches were read.
    pub batch_count: u64,
}

impl LogEnd {
    /// Whether there is any file of the log.
    pub fn has_segments(&self) -> bool {
        !self.used.is_empty() || !self.idle.is_empty() || self.next.is_some()
    }
}

/// A whole batch, with right checksums.
pub struct ReadBatch {
    /// The segment that it is in, at its header's offset.
    pub file: u64,
    /// Its header, decoded.
    pub header: BatchHeader,
    /// All of it.
    pub bytes: AlignedBuf,
    /// Its bytes in the file, if they differ.
    pub encrypted: Option<AlignedBuf>,
}

/// Whose log is read.
#[derive(Clone, Copy)]
pub struct LogOwner<'a> {
    /// The hash of the database's id.
    pub database: u64,
    pub cipher: Option<&'a Cipher>,
}

/// Who is given the batches.
pub trait Replay: Send {
    /// The next batch. Errors end the reading.
    fn batch(&mut self, batch: ReadBatch) -> BoxFuture<'_, Result<()>>;
}

/// Bytes read at once.
const WINDOW_BYTES: usize = 1 << 20;

/// One log file as found.
struct SegmentFile {
    len: u64,
    head: Option<BatchHeader>,
}

/// Reads batches from `position` and hands them to `replay`. `clean`: the superblock says that the log was empty there.
/// Segments with batches from `keep_from` on (the older superblock's position) count as used even when they are before.
/// Errors: XX001 when the log is missing, does not connect, or acknowledged batches are damaged; what `replay` gives.
pub async fn read_log(
    cx: &Cx,
    position: LogPosition,
    LogOwner { database, cipher }: LogOwner<'_>,
    clean: bool,
    keep_from: u64,
    replay: &mut dyn Replay,
) -> Result<LogEnd> {
    let found = find_segments(cx, database).await?;
    let mut reader =
        Reader { cx, database, cipher, found, at: position, used: Vec::new(), window: Window::default() };
    let has_successor = reader.successor().is_some();
    if !has_successor && clean {
        // Cleanly closed: any segment is left over from before the close, or the file is an old copy.
        // A torn tail that came back after a crash has later batches too, but none that was acknowledged.
        if reader.heads().any(|(_, head)| head.batch_no >= position.batch_no) {
            probe!(cx.hooks(), "recovery: a clean file has later batches");
            if let Some(proof) = reader.scan_tail(replay).await?.proof {
                return Err(Error::corrupt(format!(
                    "the file is older than its log: segment {} goes on later",
                    proof.file
                ))
                .with_hint(
                    "Put the newest file beside this log, or put the log away to go on with this one.",
                ));
            }
        }
        return reader.finish(0, position.salt).checked();
    }
    let connection = reader.check_connection();
    if connection.is_ok() && position.offset > 0 {
        // The next superblock may name this very place, so its segment stays until the next one's first batch is durable.
        reader.record_use(position.segment, position.batch_no);
    }
    if has_successor {
        // The position is the end of a segment that nobody may need any more.
        probe!(cx.hooks(), "recovery: replay begins with the next segment");
    }
    let mut batch_count = 0;
    let mut next = reader.next_batch().await?;
    let salt_max = loop {
        while let Some(batch) = next {
            replay.batch(batch).await?;
            batch_count += 1;
            next = reader.next_batch().await?;
        }
        if batch_count == 0 && !clean {
            connection.clone()?;
        }
        let error = match reader.scan_tail(replay).await {
            Ok(TailScan { proof: None, salt_max }) => break salt_max,
            Ok(TailScan { proof: Some(proof), .. }) => {
                probe!(cx.hooks(), "recovery: acknowledged batch damaged");
                proof.damage_at(&reader.at)
            }
            Err(error) => error,
        };
        // Somebody may be writing this log: what follows its end proves damage only if that is still the end.
        reader.look_again().await?;
        next = reader.next_batch().await?;
        if next.is_none() {
            return Err(error);
        }
        probe!(cx.hooks(), "recovery: the log grew while it was read");
    };
    assert_eq!(reader.at.batch_no, position.batch_no + batch_count, "replay skips no batch (I3)");
    reader.keep_older(position.batch_no, keep_from);
    reader.finish(batch_count, salt_max).checked()
}

/// Reads about a window of batches from a log that is in use, up to the durable batch `last`. Returns them and the
/// position after them. There are none if the log no longer has the batch at `position`. Errors: disk errors.
pub async fn read_batches(
    cx: &Cx,
    position: LogPosition,
    LogOwner { database, cipher }: LogOwner<'_>,
    last: u64,
) -> Result<(Vec<ReadBatch>, LogPosition)> {
    let found = find_segments(cx, database).await?;
    let mut reader =
        Reader { cx, database, cipher, found, at: position, used: Vec::new(), window: Window::default() };
    let (mut batches, mut byte_count) = (Vec::new(), 0);
    while reader.at.batch_no <= last
        && byte_count < WINDOW_BYTES
        && let Some(batch) = reader.next_batch().await?
    {
        byte_count += batch.bytes.len();
        batches.push(batch);
    }
    Ok((batches, reader.at))
}

impl LogEnd {
    /// Salts count up from 0, one for each segment, and must never wrap around. Errors: XX001.
    fn checked(self) -> Result<Self> {
        match self.salt_max > u64::MAX / 2 {
            true => Err(Error::corrupt(format!("a log segment has the impossible salt {}", self.salt_max))),
            false => Ok(self),
        }
    }
}

async fn find_segments(cx: &Cx, database: u64) -> Result<BTreeMap<u64, SegmentFile>> {
    let DiskReply::Files(files) = cx.disk(DiskOp::List).await? else {
        return Err(Error::internal("the driver did not list the files"));
    };
    let mut found = BTreeMap::new();
    for (file, len) in files {
        let FileId::Log(number) = file else { continue };
        let bytes = cx.read(file, 0, BATCH_HEADER_BYTES).await?;
        let head = BatchHeader::decode(&bytes).filter(|it| it.offset == 0);
        if head.as_ref().is_some_and(|it| it.database != database) {
            return Err(Error::corrupt(format!("log segment {number} belongs to another database")).with_hint(
                "Put the log away (the folder beside the file whose name ends in -log), and where this file has a log of its own, \
                 put that there.",
            ));
        }
        found.insert(number, SegmentFile { len, head });
    }
    Ok(found)
}

struct Reader<'a> {
    cx: &'a Cx,
    database: u64,
    cipher: Option<&'a Cipher>,
    found: BTreeMap<u64, SegmentFile>,
    at: LogPosition,
    used: Vec<UsedSegment>,
    window: Window,
}

impl Reader<'_> {
    /// The chosen superblock's log must be there.
    fn check_connection(&self) -> Result<()> {
        let at = self.at;
        let refuse = |why: &str| {
            let detail = format!("the superblock needs batch {} at offset {}", at.batch_no, at.offset);
            Err(Error::corrupt(format!("log segment {} {why}", at.segment)).with_detail(detail).with_hint(
                "The log is in a folder beside the file, with -log after the name under which the file was last open. It goes \
                 where the file goes; \"orrery backup\" makes one file of both.",
            ))
        };
        let Some(found) = self.found.get(&at.segment) else { return refuse("is missing") };
        if found.len < at.offset {
            return refuse("is too short");
        }
        if at.offset > 0 && found.head.is_none_or(|head| head.salt != at.salt) {
            return refuse("does not connect to the superblock");
        }
        Ok(())
    }

    /// The segment that begins with the expected batch, if it is newer than the one being read.
    fn successor(&self) -> Option<(u64, u64)> {
        let connects = |head: &BatchHeader| {
            let newer = head.salt > self.at.salt || (head.salt == self.at.salt && self.at.offset == 0);
            head.batch_no == self.at.batch_no && head.previous == self.at.chain_checksum && newer
        };
        self.heads().filter(|(_, head)| connects(head)).map(|(file, head)| (head.salt, file)).max()
    }

    /// The segments' first batches.
    fn heads(&self) -> impl Iterator<Item = (u64, BatchHeader)> {
        self.found.iter().filter_map(|(&file, found)| found.head.map(|head| (file, head)))
    }

    /// The batch at the current position, or at the start of the segment that follows.
    async fn next_batch(&mut self) -> Result<Option<ReadBatch>> {
        let mut at = self.at;
        if let Some((salt, file)) = self.successor() {
            (at.segment, at.salt, at.offset) = (file, salt, 0);
        }
        let is_expected = |it: &BatchHeader| {
            it.salt == at.salt && it.batch_no == at.batch_no && it.previous == at.chain_checksum
        };
        // Where the batch is torn the old place stays: its segment is in use, the torn one is not.
        let Some(batch) = self.batch_at(at.segment, at.offset, is_expected).await? else {
            return Ok(None);
        };
        let header = &batch.header;

        self.record_use(at.segment, header.batch_no);
        at.offset += round_up_to_sector(u64::from(header.length));
        at.batch_no += 1;
        at.chain_checksum = header.checksum;
        self.at = at;
        Ok(Some(batch))
    }

    /// A whole batch with right checksums at this place, whatever its number.
    async fn batch_at(
        &mut self,
        file: u64,
        offset: u64,
        is_expected: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<ReadBatch>> {
        let Some(len) = self.found.get(&file).map(|found| found.len) else { return Ok(None) };
        let head = self.window.get(self.cx, file, offset, BATCH_HEADER_BYTES).await?;
        let Some(header) = head.and_then(BatchHeader::decode) else { return Ok(None) };
        let length = header.length as usize;
        let placed = header.database == self.database
            && header.offset == offset
            && length >= BATCH_HEADER_BYTES
            && offset + length as u64 <= len;
        if !placed {
            return Ok(None);
        }
        let Some(batch) = self.window.get(self.cx, file, offset, length).await? else { return Ok(None) };
        if batch_checksum(header.previous, batch) != header.checksum {
            probe!(self.cx.hooks(), "recovery: torn batch");
            return Ok(None);
        }
        // What is left from a segment's earlier use may be under a retired key.
        if !is_expected(&header) {
            return Ok(None);
        }
        let bytes = open_batch(batch, self.cipher).ok_or_else(|| {
            Error::corrupt(format!(
                "log segment {file} is damaged at offset {offset}: a batch fails authentication"
            ))
        })?;
        Ok(Some(ReadBatch { file, header, bytes, encrypted: self.cipher.map(|_| AlignedBuf::from(batch)) }))
    }

    /// Forgets what was read ahead.
    async fn look_again(&mut self) -> Result<()> {
        self.window = Window::default();
        self.found = find_segments(self.cx, self.database).await?;
        Ok(())
    }

    fn record_use(&mut self, file: u64, batch_no: u64) {
        if self.used.last().is_none_or(|it| it.segment.file != file) {
            let len = self.found.get(&file).map_or(0, |found| found.len);
            self.used.push(UsedSegment { segment: Segment { file, len }, first_batch: batch_no });
        }
    }

    /// Keeps the segments that the older superblock would replay, or that an archive may need.
    fn keep_older(&mut self, start: u64, keep_from: u64) {
        let is_used = |file: u64| self.used.iter().any(|it| it.segment.file == file);
        let is_next = |file: u64| self.at.offset == 0 && file == self.at.segment;
        let older = self.found.iter().filter_map(|(&file, found)| {
            let head = found.head.filter(|head| head.batch_no < start && !is_used(file) && !is_next(file))?;
            Some(UsedSegment { segment: Segment { file, len: found.len }, first_batch: head.batch_no })
        });
        let mut older: Vec<UsedSegment> = older.collect();
        // Of two segments that begin with the same batch, the one with the older salt was torn.
        older.sort_by_key(|it| (it.first_batch, self.found[&it.segment.file].head.map(|head| head.salt)));
        // A segment goes only when the next one begins at or before what must be kept.
        let next_first =
            |index: usize, older: &[UsedSegment]| older.get(index + 1).map_or(start, |it| it.first_batch);
        let kept =
            (0..older.len()).filter(|&index| next_first(index, &older) > keep_from).map(|index| older[index]);
        let kept: Vec<UsedSegment> = if keep_from < start { kept.collect() } else { Vec::new() };
        self.used.splice(0..0, kept);
        debug_assert!(self.used.is_sorted_by_key(|it| it.first_batch), "segments are recycled oldest first");
    }

    /// Looks through everything after the stop for a batch that proves that the missing one was durable.
    async fn scan_tail(&mut self, replay: &mut dyn Replay) -> Result<TailScan> {
        let missing = self.at;
        let mut salt_max = missing.salt;
        let files: Vec<(u64, u64)> = self.found.iter().map(|(&file, found)| (file, found.len)).collect();
        for (file, len) in files {
            let is_read = self.used.iter().any(|it| it.segment.file == file) && file != missing.segment;
            if is_read {
                continue;
            }
            let mut offset = if file == missing.segment { missing.offset } else { 0 };
            while offset + BATCH_HEADER_BYTES as u64 <= len {
                let sector = self.window.get(self.cx, file, offset, BATCH_HEADER_BYTES).await?;
                let is_header = sector.is_some_and(|bytes| bytes[..4] == BATCH_MAGIC);
                let header = sector.filter(|_| is_header).and_then(BatchHeader::decode);
                if let Some(header) = header.filter(|it| it.database == self.database && it.offset == offset)
                {
                    salt_max = salt_max.max(header.salt);
                    if self.is_proof(&header, file, replay).await? {
                        let proof =
                            Proof { file, batch_no: header.batch_no, synced_through: header.synced_through };
                        return Ok(TailScan { salt_max, proof: Some(proof) });
                    }
                }
                offset += SECTOR_BYTES as u64;
            }
        }
        Ok(TailScan { salt_max, proof: None })
    }

    async fn is_proof(&mut self, header: &BatchHeader, file: u64, replay: &mut dyn Replay) -> Result<bool> {
        let missing = self.at;
        if header.batch_no <= missing.batch_no {
            return Ok(false);
        }
        probe!(self.cx.hooks(), "recovery: a batch follows the torn one");
        if injected_bug!(self.cx.hooks(), ResurrectCutBatch) && header.salt == missing.salt {
            if let Some(batch) = self.batch_at(file, header.offset, |_| true).await? {
                replay.batch(batch).await?;
            }
            return Ok(false);
        }
        Ok(header.synced_through >= missing.batch_no
            && !injected_bug!(self.cx.hooks(), ReplicaDamageIsShorterLog))
    }

    fn finish(self, batch_count: u64, salt_max: u64) -> LogEnd {
        let is_used = |file: u64| self.used.iter().any(|it| it.segment.file == file);
        let is_next = |file: u64| self.at.offset == 0 && file == self.at.segment && !is_used(file);
        let idle = self.found.iter().filter(|&(&file, _)| !is_used(file) && !is_next(file));
        let next = self.found.iter().find(|&(&file, _)| is_next(file));
        let heads = self.found.values().filter_map(|found| found.head.map(|head| head.salt));
        LogEnd {
            position: self.at,
            salt_max: heads.max().unwrap_or(0).max(salt_max).max(self.at.salt),
            next_file: self.found.keys().max().map_or(1, |file| file + 1),
            next: next.map(|(&file, found)| Segment { file, len: found.len }),
            idle: idle.map(|(&file, found)| Segment { file, len: found.len }).collect(),
            used: self.used,
            batch_count,
        }
    }
}

/// What follows the end of the log.
struct TailScan {
    /// The largest salt seen.
    salt_max: u64,
    /// Where it is there, the end is none: what is missing was acknowledged.
    proof: Option<Proof>,
}

/// A batch that says that a missing one was durable.
struct Proof {
    file: u64,
    batch_no: u64,
    synced_through: u64,
}

impl Proof {
    fn damage_at(&self, missing: &LogPosition) -> Error {
        Error::corrupt(format!(
            "log segment {} is damaged at offset {}: batch {} was acknowledged and cannot be read",
            missing.segment, missing.offset, missing.batch_no
        ))
        .with_detail(format!(
            "batch {} in segment {} says that everything up to batch {} was durable",
            self.batch_no, self.file, self.synced_through
        ))
    }
}

/// A read-ahead window over one file.
#[derive(Default)]
struct Window {
    file: u64,
    start: u64,
    bytes: AlignedBuf,
}

impl Window {
    /// `len` bytes at `offset`; `None` where the file ends before.
    async fn get(&mut self, cx: &Cx, file: u64, offset: u64, len: usize) -> Result<Option<&[u8]>> {
        let inside = file == self.file
            && offset >= self.start
            && offset + len as u64 <= self.start + self.bytes.len() as u64;
        if !inside {
            self.bytes = cx.read(FileId::Log(file), offset, len.max(WINDOW_BYTES)).await?;
            (self.file, self.start) = (file, offset);
        }
        cx.charge(len.min(SECTOR_BYTES)).await?;
        let at = (offset - self.start) as usize;
        Ok(self.bytes.get(at..at + len))
    }
}
