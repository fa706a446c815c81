//! What the journal has in memory: its generations, the batches that wait for the disk, and for each log file
//! the writes that are not durable in it yet. Nothing here does I/O.

use super::format::{JournaledWrite, stored_bytes_max};
use crate::host::{TICKS_PER_SECOND, Volume};
use orrery_base::codec::Stored;
use orrery_base::disk::DiskError;
use orrery_base::task::IoRequest;
use orrery_store::AsyncMutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// A generation is checkpointed when its first write is so old.
const GENERATION_TICKS: u64 = 2 * TICKS_PER_SECOND;
/// After a failure the journal takes no writes for so long.
const FAILURE_TICKS: u64 = 10 * TICKS_PER_SECOND;
/// A larger write is worth a sync of its own, and is not written twice.
const JOURNALED_BYTES_MAX: usize = 64 << 10;

pub(super) struct State {
    pub file_bytes: u64,
    pub ticks: u64,
    pub is_open: bool,
    pub is_enabled: bool,
    pub is_closed: bool,
    /// The files exist, and the tasks that write and checkpoint them run.
    pub is_running: bool,
    /// A write has gone to its file because the journal was not running.
    pub is_wanted: bool,
    /// The volumes that may have lost writes to damage in the journal.
    pub damaged: BTreeSet<Volume>,
    paused_until: u64,
    /// The generation that takes writes. It is `oldest_generation` or the one after it.
    pub generation: u64,
    /// The first generation that is not wiped.
    pub oldest_generation: u64,
    /// The generations below this one should be wiped without delay.
    wanted_generation: u64,
    /// The most that the writes of the current generation take in its file.
    reserved_bytes: u64,
    first_write_tick: u64,
    /// By the parity of the generation: how much of its file may not be zeros.
    pub dirty_bytes: [u64; 2],
    /// The number of the last write that was appended, and of the last that is durable in the journal.
    last_sequence: u64,
    pub durable_sequence: u64,
    /// The first batch stays here while it is written.
    pub batches: VecDeque<Batch>,
    pub waiting_syncs: Vec<WaitingSync>,
    /// How many checkpoints have failed, and why the last one has.
    pub failure_count: u64,
    pub last_failure: Option<DiskError>,
    volumes: BTreeMap<Volume, VolumeLogs>,
}

pub(super) struct Batch {
    pub generation: u64,
    pub writes: Vec<u8>,
    pub last_sequence: u64,
    /// The batch is being written, so it takes no more writes.
    pub is_taken: bool,
}

/// A sync of a log file that is answered when the journal is durable up to a write.
pub(super) struct WaitingSync {
    pub volume: Volume,
    pub sequence: u64,
    pub request: IoRequest,
}

/// What a sync of a log file has to wait for.
pub(super) enum SyncNeed {
    Nothing,
    Journal { sequence: u64 },
    File,
}

#[derive(Default)]
struct VolumeLogs {
    files: BTreeMap<u64, LogFile>,
    /// How many of the journal's tasks work in the volume.
    task_count: usize,
}

pub(super) struct LogFile {
    /// Held by the task that works in the file.
    pub turn: Arc<AsyncMutex>,
    /// The writes that are not durable in the file yet, the oldest first.
    pub kept: VecDeque<KeptWrite>,
    /// The kept writes up to this number are in the file, though not synced.
    pub written_sequence: u64,
    /// The file may have changes that are neither synced nor in the journal.
    pub needs_sync: bool,
    /// A checkpoint's sync has failed, and may have lost such changes. The store must hear of it.
    pub unreported_failure: Option<DiskError>,
    /// By the parity of the generation: the bytes that the journal has writes for.
    journaled: [Option<Range<u64>>; 2],
}

impl Default for LogFile {
    fn default() -> LogFile {
        LogFile {
            turn: Arc::default(),
            kept: VecDeque::new(),
            written_sequence: 0,
            // An earlier process may have written without a sync.
            needs_sync: true,
            unreported_failure: None,
            journaled: [None, None],
        }
    }
}

pub(super) struct KeptWrite {
    pub sequence: u64,
    pub write: JournaledWrite,
}

pub(super) fn parity(generation: u64) -> usize {
    (generation % 2) as usize
}

impl State {
    pub fn new(file_bytes: u64, generation: u64) -> State {
        State {
            file_bytes,
            ticks: 0,
            is_open: false,
            is_enabled: false,
            is_closed: false,
            is_running: false,
            is_wanted: false,
            damaged: BTreeSet::new(),
            paused_until: 0,
            generation,
            oldest_generation: generation,
            wanted_generation: generation,
            reserved_bytes: 0,
            first_write_tick: 0,
            dirty_bytes: [0; 2],
            last_sequence: 0,
            durable_sequence: 0,
            batches: VecDeque::new(),
            waiting_syncs: Vec::new(),
            failure_count: 0,
            last_failure: None,
            volumes: BTreeMap::new(),
        }
    }

    pub fn tick(&mut self) {
        self.ticks += 1;
        if self.ticks >= self.first_write_tick + GENERATION_TICKS {
            self.want_checkpoint();
        }
    }

    pub fn close(&mut self) {
        self.is_closed = true;
        self.want_checkpoint();
    }

    /// Asks for a checkpoint of all writes so far. Returns the oldest generation that is left after it.
    pub fn want_checkpoint(&mut self) -> u64 {
        self.wanted_generation = self.generation + u64::from(self.reserved_bytes > 0);
        self.seal_if_wanted();
        self.wanted_generation
    }

    /// Begins the next generation if that is wanted and its file is free.
    fn seal_if_wanted(&mut self) {
        if self.generation < self.wanted_generation && self.generation == self.oldest_generation {
            self.generation += 1;
            self.reserved_bytes = 0;
        }
    }

    /// Whether a generation takes no more writes, and all that it has are written.
    pub fn has_due_checkpoint(&self) -> bool {
        self.oldest_generation < self.generation
            && self.batches.front().is_none_or(|batch| batch.generation > self.oldest_generation)
    }

    pub fn has_due_batch(&self) -> bool {
        let is_due = |batch: &Batch| !self.waiting_syncs.is_empty() || batch.generation < self.generation;
        self.batches.front().is_some_and(is_due)
    }

    pub fn is_empty(&self) -> bool {
        self.oldest_generation == self.generation && self.reserved_bytes == 0
    }

    /// Records that the oldest generation is wiped.
    pub fn record_wiped(&mut self) {
        assert!(self.has_due_checkpoint(), "only a sealed generation is wiped");
        let wiped = parity(self.oldest_generation);
        self.files_mut().for_each(|file| file.journaled[wiped] = None);
        self.dirty_bytes[wiped] = 0;
        self.oldest_generation += 1;
        self.seal_if_wanted();
    }

    /// Records that a batch could not be written. Returns the syncs that must go to their files instead.
    pub fn record_write_failure(&mut self) -> Vec<WaitingSync> {
        self.batches.clear();
        // Writes that were meant for the journal are in memory only.
        self.files_mut().filter(|file| !file.kept.is_empty()).for_each(|file| file.needs_sync = true);
        self.paused_until = self.ticks + FAILURE_TICKS;
        self.want_checkpoint();
        std::mem::take(&mut self.waiting_syncs)
    }

    /// Takes a write into the journal, unless it must go to its file.
    pub fn try_append(&mut self, volume: Volume, file: u64, offset: u64, data: &[u8]) -> bool {
        let bytes = stored_bytes_max(data.len());
        if !self.is_enabled
            || self.is_closed
            || data.len() > JOURNALED_BYTES_MAX
            || bytes > self.file_bytes / 4
        {
            return false;
        }
        self.is_wanted = true;
        if self.paused_until > 0 {
            // Nothing may follow a batch that has failed, since a replay stops there.
            if self.ticks < self.paused_until || !self.is_empty() {
                return false;
            }
            self.paused_until = 0;
        }
        if self.reserved_bytes + bytes > self.file_bytes {
            self.want_checkpoint();
        }
        if !self.is_running || self.reserved_bytes + bytes > self.file_bytes {
            return false;
        }
        if self.reserved_bytes == 0 {
            self.first_write_tick = self.ticks;
        }
        self.reserved_bytes += bytes;
        self.append(JournaledWrite::new(volume, file, offset, data));
        true
    }

    fn append(&mut self, write: JournaledWrite) {
        let generation = self.generation;
        if self.batches.back().is_none_or(|batch| batch.is_taken || batch.generation != generation) {
            self.batches.push_back(Batch {
                generation,
                writes: Vec::new(),
                last_sequence: 0,
                is_taken: false,
            });
        }
        let batch = self.batches.back_mut().expect("there is a batch that takes writes");
        write.put(&mut batch.writes);
        batch.last_sequence = self.last_sequence + 1;
        let journaled = &mut self.file(write.volume, write.file).journaled[parity(generation)];
        let before = journaled.take().unwrap_or(write.offset..write.end());
        *journaled = Some(before.start.min(write.offset)..before.end.max(write.end()));
        self.keep(write);
    }

    /// Keeps a write in memory until it is durable in its file.
    pub fn keep(&mut self, write: JournaledWrite) {
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        self.file(write.volume, write.file).kept.push_back(KeptWrite { sequence, write });
    }

    pub fn sync_need(&mut self, volume: Volume, file: u64) -> SyncNeed {
        let durable_sequence = self.durable_sequence;
        let file = self.file(volume, file);
        match file.kept.back() {
            _ if file.needs_sync || file.unreported_failure.is_some() => SyncNeed::File,
            Some(last) if last.sequence > durable_sequence => SyncNeed::Journal { sequence: last.sequence },
            _ => SyncNeed::Nothing,
        }
    }

    /// Whether a read of the file would miss a write.
    pub fn has_unwritten(&mut self, volume: Volume, file: u64) -> bool {
        let file = self.file(volume, file);
        file.kept.back().is_some_and(|last| last.sequence > file.written_sequence)
    }

    /// Whether the journal has a write for any of these bytes (JOURNAL3).
    pub fn has_write_in(&mut self, volume: Volume, file: u64, bytes: &Range<u64>) -> bool {
        let overlaps = |journaled: &Range<u64>| journaled.start < bytes.end && bytes.start < journaled.end;
        self.file(volume, file).journaled.iter().flatten().any(overlaps)
    }

    /// The volume's files that have kept writes.
    pub fn unsettled_files(&self, volume: Volume) -> Vec<u64> {
        let files = self.volumes.get(&volume).into_iter().flat_map(|logs| &logs.files);
        files.filter(|(_, file)| !file.kept.is_empty()).map(|(number, _)| *number).collect()
    }

    pub fn unsettled_volumes(&self) -> Vec<Volume> {
        self.volumes.keys().copied().filter(|volume| !self.unsettled_files(*volume).is_empty()).collect()
    }

    pub fn file(&mut self, volume: Volume, file: u64) -> &mut LogFile {
        self.volumes.entry(volume).or_default().files.entry(file).or_default()
    }

    pub fn remove_file(&mut self, volume: Volume, file: u64) {
        let removed = self.volumes.entry(volume).or_default().files.remove(&file);
        assert!(
            removed.is_none_or(|file| file.kept.is_empty()),
            "a removed file has no kept writes (JOURNAL3)"
        );
    }

    fn files_mut(&mut self) -> impl Iterator<Item = &mut LogFile> {
        self.volumes.values_mut().flat_map(|logs| logs.files.values_mut())
    }

    pub fn task_count(&mut self, volume: Volume) -> &mut usize {
        &mut self.volumes.entry(volume).or_default().task_count
    }

    /// See [`super::Journal::forget`].
    pub fn forget(&mut self, volume: Volume) -> bool {
        if *self.task_count(volume) > 0 {
            return false;
        }
        self.volumes.remove(&volume);
        self.want_checkpoint();
        true
    }

    pub fn verify(&self) {
        assert!(self.generation - self.oldest_generation <= 1, "each generation has a file of its own");
        assert!(self.reserved_bytes <= self.file_bytes, "a generation fits its file");
        assert!(self.durable_sequence <= self.last_sequence, "only writes that were appended are durable");
        assert!(self.batches.iter().is_sorted_by_key(|batch| batch.last_sequence), "batches are in order");
        for sync in &self.waiting_syncs {
            let has_its_write = |batch: &Batch| batch.last_sequence >= sync.sequence;
            assert!(self.batches.iter().any(has_its_write), "a sync waits for a batch that will be written");
        }
        for file in self.volumes.values().flat_map(|logs| logs.files.values()).filter(|_| self.is_open) {
            for kept in &file.kept {
                let covers =
                    |bytes: &Range<u64>| bytes.start <= kept.write.offset && kept.write.end() <= bytes.end;
                assert!(
                    file.journaled.iter().flatten().any(covers),
                    "a write was wiped before it was durable in its file (JOURNAL2)"
                );
            }
        }
    }
}
