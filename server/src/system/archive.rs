//! A node's archive as files of a directory, and point-in-time recovery from them (*preview*).
//!
//! A file is `GENERATION-PART.archive`: the timestamp of the generation's base, and a number from 0. Part 0 holds the base, and gets its name
//! when that is whole. A file is a run of blocks, each after its length and its CRC-32 (u32, little-endian). One is never written to
//! again after a restart or an error, so only its last block can be torn, and the next part then has those entries again.

use super::{Tokio, failed};
use crate::cluster::ClusterNode;
use crate::database::Database;
use crate::platform::Platform;
use orrery_base::codec::Stored;
use orrery_base::hash::checksum;
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState, Timestamp};
use orrery_drivers::files::sync_dir;
use orrery_drivers::{Driver, FileDriver, FileOptions};
use orrery_store::{Block, ForArchive, Member, Restorer, Store, StoreOptions};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Between two syncs: what a node that is lost takes with it.
const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(2);
const PART_BYTES_MAX: u64 = 64 << 20;
/// A generation ends when its entries are larger than its base and than this: so a restore takes a few times as long as a copy.
const GENERATION_BYTES_MIN: u64 = 1 << 30;
const UNFINISHED: &str = "base.unfinished";

/// The parts of each generation, in order.
type Generations = BTreeMap<u64, BTreeMap<u32, PathBuf>>;

/// The generation that is being written.
struct Writer {
    generation: u64,
    /// The last entry that it has.
    index: u64,
    next_part: u32,
    part: Option<(File, u64)>,
    base_bytes: u64,
    entry_bytes: u64,
}

struct Archiver<'a> {
    folder: &'a Path,
    database: &'a Database,
    member: &'a Member,
}

/// Keeps the archive up to date, until the node has halted.
pub(crate) async fn keep(node: &ClusterNode, folder: &Path, database: &Database, member: &Member) {
    let archiver = Archiver { folder, database, member };
    while !archiver.has_halted() {
        Tokio.sleep(PAUSE).await;
        if member.status().applied_index > 0
            && let Err(error) = archiver.run().await
        {
            node.complain(
                &format!("the archive cannot be written: {}", error.message()),
                &folder.to_string_lossy(),
            );
            Tokio.sleep(PAUSE_AFTER_ERROR).await;
        }
    }
}

impl Archiver<'_> {
    async fn run(&self) -> Result<()> {
        let mut writer = self.blocking(|| resume(self.folder, self.member.status().cluster))?;
        loop {
            let is_last = self.has_halted();
            let has_log = match &mut writer {
                Some(writer) => self.catch_up(writer, self.member.status().applied_index).await?,
                None => false,
            };
            if is_last {
                return Ok(());
            }
            if !has_log
                || writer.as_ref().is_some_and(|it| it.entry_bytes > it.base_bytes.max(GENERATION_BYTES_MIN))
            {
                writer = Some(self.begin_generation(writer.filter(|_| has_log)).await?);
            }
            Tokio.sleep(PAUSE).await;
        }
    }

    /// `false`: the log does not reach back to it.
    async fn catch_up(&self, writer: &mut Writer, index: u64) -> Result<bool> {
        while writer.index < index {
            let (member, after) = (self.member.clone(), writer.index);
            let task = Task::new(self.database.engine.hooks().clone(), |cx| async move {
                member.applied_after(&cx, after).await
            });
            match self.database.runner().run(task).await? {
                ForArchive::None => break,
                ForArchive::Gone => return Ok(false),
                ForArchive::Block(block, mark) => {
                    self.blocking(|| writer.append(self.folder, &block))?;
                    self.member.record_archived(mark);
                }
            }
        }
        Ok(true)
    }

    /// The one before is brought up to the new base first, so that no point in time is between them.
    async fn begin_generation(&self, before: Option<Writer>) -> Result<Writer> {
        let mut base = self.member.archive_base()?;
        if let Some(mut before) = before {
            self.catch_up(&mut before, base.applied_index).await?;
        }
        let (generation, unfinished) = (base.timestamp().0, self.folder.join(UNFINISHED));
        let mut file = self.blocking(|| create(&unfinished))?;
        let mut writer =
            Writer { generation, index: 0, next_part: 1, part: None, base_bytes: 0, entry_bytes: 0 };
        loop {
            let task =
                Task::new(
                    self.database.engine.hooks().clone(),
                    |cx| async move { (base.next(&cx).await, base) },
                );
            let (block, rest) = self.database.runner().run(task).await;
            let Some(block) = block? else { break };
            if self.has_halted() {
                return Err(crate::database::shutting_down());
            }
            writer.base_bytes += self.blocking(|| write_block(&mut file, &block))?;
            (base, writer.index) = (rest, block.end().map_or(0, |it| it.1));
        }
        self.blocking(|| {
            file.sync_data()?;
            // One of the same point in time has no commit that this one lacks.
            list(self.folder)?
                .remove(&generation)
                .into_iter()
                .flat_map(BTreeMap::into_values)
                .rev()
                .try_for_each(fs::remove_file)?;
            fs::rename(&unfinished, path_of(self.folder, generation, 0)).and_then(|()| sync_dir(self.folder))
        })?;
        tracing::info!(generation, bytes = writer.base_bytes, "the archive has a new base");
        Ok(writer)
    }

    fn has_halted(&self) -> bool {
        self.member.status().role == "halted"
    }

    fn blocking<T>(&self, work: impl FnOnce() -> io::Result<T>) -> Result<T> {
        (&Tokio as &dyn Platform).blocking(work).map_err(failed(format!("use {}", self.folder.display())))
    }
}

impl Writer {
    fn append(&mut self, folder: &Path, block: &Block) -> io::Result<()> {
        let (mut file, len) = match self.part.take().filter(|it| it.1 < PART_BYTES_MAX) {
            Some(part) => part,
            None => {
                let file = create(&path_of(folder, self.generation, self.next_part))?;
                self.next_part += 1;
                sync_dir(folder).map(|()| (file, 0))?
            }
        };
        let written = write_block(&mut file, block)?;
        file.sync_data()?;
        (self.part, self.entry_bytes) = (Some((file, len + written)), self.entry_bytes + written);
        self.index = block.end().map_or(self.index, |it| it.1);
        Ok(())
    }
}

/// The newest generation, if there is one. Errors: also for the archive of another cluster.
fn resume(folder: &Path, cluster: u64) -> io::Result<Option<Writer>> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let Some((generation, parts)) = list(folder)?.pop_last() else { return Ok(None) };
    let lens = parts.values().map(|it| Ok(fs::metadata(it)?.len())).collect::<io::Result<Vec<u64>>>()?;
    let next_part = parts.last_key_value().map_or(0, |it| it.0 + 1);
    for path in parts.values().rev() {
        // Who wrote it may have died before its sync.
        File::open(path)?.sync_data()?;
        match blocks(path)?.try_fold(None, |end, block| io::Result::Ok(block?.end().or(end)))? {
            Some((other, _)) if other != cluster => {
                return Err(io::Error::other("it is the archive of another cluster"));
            }
            Some((_, index)) => {
                let (base_bytes, entry_bytes) = (lens[0], lens[1..].iter().sum());
                return Ok(Some(Writer {
                    generation,
                    index,
                    next_part,
                    part: None,
                    base_bytes,
                    entry_bytes,
                }));
            }
            None => {}
        }
    }
    Ok(None)
}

fn path_of(folder: &Path, generation: u64, part: u32) -> PathBuf {
    folder.join(format!("{generation:020}-{part:06}.archive"))
}

fn list(folder: &Path) -> io::Result<Generations> {
    let mut generations = Generations::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|it| it.to_str()?.strip_suffix(".archive")?.split_once('-'));
        if let Some((generation, part)) = name.and_then(|it| it.0.parse().ok().zip(it.1.parse().ok())) {
            generations.entry(generation).or_default().insert(part, path);
        }
    }
    Ok(generations)
}

fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Gives how many bytes that were.
fn write_block(file: &mut impl Write, block: &Block) -> io::Result<u64> {
    let bytes = block.to_bytes();
    let framed = [&(bytes.len() as u32).to_le_bytes()[..], &checksum(&bytes).to_le_bytes(), &bytes].concat();
    file.write_all(&framed).map(|()| framed.len() as u64)
}

/// Up to the file's end, or to a block that is torn there. Errors: `InvalidData` for one that is damaged.
fn blocks(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Block>>> {
    let (mut file, name) = (BufReader::new(File::open(path)?), path.display().to_string());
    Ok(std::iter::from_fn(move || read_block(&mut file, &name).transpose()))
}

/// `None` at the end, and for what a crash can leave of a block there: it is cut off, or has zeros in places.
fn read_block(file: &mut impl BufRead, name: &str) -> io::Result<Option<Block>> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, format!("{name} is damaged"));
    let (mut len, mut sum) = ([0; 4], [0; 4]);
    match file.read_exact(&mut len).and_then(|()| file.read_exact(&mut sum)) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    let (len, sum) = (u32::from_le_bytes(len) as usize, u32::from_le_bytes(sum));
    if len > Block::BYTES_MAX {
        return Err(damaged());
    }
    let mut bytes = Vec::with_capacity(len);
    file.take(len as u64).read_to_end(&mut bytes)?;
    // The checksum does not cover the length, and one that is too large would pass for a tear. A block tells its own end.
    let mut rest = &bytes[..];
    let block = Block::take(&mut rest);
    let own_len = bytes.len() - rest.len();
    if let Some(block) = block.filter(|_| checksum(&bytes[..own_len]) == sum) {
        return if own_len == len { Ok(Some(block)) } else { Err(damaged()) };
    }
    match file.bytes().find(|it| !matches!(it, Ok(0))).transpose()? {
        None => Ok(None),
        Some(_) => Err(damaged()),
    }
}

/// Whether a directory has an archive's files.
pub fn is_archive(folder: &Path) -> bool {
    list(folder).is_ok_and(|it| !it.is_empty())
}

/// Makes a plain database at `target`, where there is no file, of all that was committed until a point in time, or of all there is. Gives the
/// time of its last commit. Errors: 22023 for a time that the archive does not have, XX001, the disk's; the file is of no use then.
pub fn restore(folder: &Path, until: Option<Micros>, target: &Path) -> Result<Micros> {
    let unreadable = |error: io::Error| match error.kind() {
        io::ErrorKind::InvalidData => Error::corrupt(error.to_string()),
        _ => failed(format!("read {}", folder.display()))(error),
    };
    let lacks = |why: &str| Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("the archive {why}"));
    let until =
        until.map_or(Timestamp::MAX, |it| Timestamp(Timestamp::from_micros(it.saturating_add(1)).0 - 1));
    let generations = list(folder).map_err(unreadable)?;
    let (generation, parts) =
        generations.range(..=until.0).next_back().ok_or_else(|| lacks("begins after that time"))?;
    let disk = FileDriver::open(target, &FileOptions::default())?;
    let options =
        orrerydb::Options::default().for_store(|| u64::from_le_bytes((&Tokio as &dyn Platform).random()));
    let options = StoreOptions { history_micros: 0, ..options };
    let store = orrery_drivers::run(
        &disk,
        Task::new(disk.hooks(), |cx| async move { Store::open(&cx, options).await }),
    )?;
    let (mut restorer, mut has_base) = (Restorer::new(store.clone(), until), false);
    'parts: for path in parts.values() {
        for block in blocks(path).map_err(unreadable)? {
            let (block, store) = (block.map_err(unreadable)?, store.clone());
            has_base |= matches!(block, Block::Base { .. });
            let task = Task::new(disk.hooks(), |cx| async move {
                restorer.add(&cx, block).await?;
                if store.wants_checkpoint() {
                    store.checkpoint(&cx).await?;
                }
                Ok::<_, Error>(restorer)
            });
            restorer = orrery_drivers::run(&disk, task)?;
            if restorer.is_complete {
                break 'parts;
            }
        }
    }
    if !has_base {
        return Err(Error::corrupt(format!(
            "{} is missing or cut off",
            path_of(folder, *generation, 0).display()
        )));
    }
    if !restorer.is_complete && generations.last_key_value().is_some_and(|it| it.0 > generation) {
        return Err(lacks("has a gap at that time: its node had lost its log, or fallen behind its cluster"));
    }
    let restored = restorer.restored.micros();
    drop(restorer);
    orrery_drivers::run(&disk, Task::new(disk.hooks(), |cx| async move { store.close(&cx).await }))
        .map(|()| restored)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::codec::Bytes;

    /// Three blocks, and where each ends.
    fn part() -> (Vec<u8>, Vec<usize>) {
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        for first_index in 1..=3 {
            let entries = vec![(1, Bytes(b"an entry"[..].into()))];
            let block = Block::Entries { cluster: 7, first_index, entries, timestamp: 9 };
            write_block(&mut bytes, &block).unwrap();
            ends.push(bytes.len());
        }
        (bytes, ends)
    }

    fn block_count(mut bytes: &[u8]) -> Result<usize, io::ErrorKind> {
        std::iter::from_fn(|| read_block(&mut bytes, "it").transpose())
            .try_fold(0, |count, block| block.map(|_| count + 1).map_err(|error| error.kind()))
    }

    #[test]
    fn a_torn_part_has_the_blocks_before_the_tear() {
        let (bytes, ends) = part();
        for cut in 0..=bytes.len() {
            let whole = ends.partition_point(|end| *end <= cut);
            let mut torn = bytes[..cut].to_vec();
            assert_eq!(block_count(&torn), Ok(whole), "cut at {cut}");
            torn.resize(bytes.len(), 0);
            assert_eq!(block_count(&torn), Ok(whole), "zeros from {cut}");
        }
    }

    #[test]
    fn damage_before_the_last_block_never_passes_for_a_tear() {
        let (bytes, ends) = part();
        for bit in 0..ends[1] * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(block_count(&damaged), Err(io::ErrorKind::InvalidData), "bit {bit}");
        }
        let mut overwritten = bytes;
        overwritten[ends[0]..][..12].fill(0xa5);
        assert_eq!(block_count(&overwritten), Err(io::ErrorKind::InvalidData));
    }
}
