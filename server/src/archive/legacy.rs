//! Restores the archives of version 0.1: one database of a node, as files of a directory. Nothing writes or removes them.
//!
//! A file is `GENERATION-PART.archive`: the timestamp of the generation's base, and a number from 0. Part 0 holds the base, and gets its name
//! when that is whole. A file is a run of blocks, each after its length and its CRC-32 (u32, little-endian). One is never written to
//! again after a restart or an error, so only its last block can be torn, and the next part then has those entries again.

use super::manifest::{ends_early, lacks};
use super::replay::DrivenStore;
use super::time_text;
use crate::databases::MAINTENANCE;
use crate::system::failed;
use orrery_base::codec::Stored;
use orrery_base::hash::checksum;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, Timestamp};
use orrery_store::{Block, Restorer};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

const BLOCK_BYTES_MAX: usize = 4 * orrery_base::limits::CHUNK_BYTES_MAX;

/// The parts of each generation, in order.
type Generations = BTreeMap<u64, BTreeMap<u32, PathBuf>>;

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
    if len > BLOCK_BYTES_MAX {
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
pub(super) fn is_archive(folder: &Path) -> bool {
    list(folder).is_ok_and(|it| !it.is_empty())
}

/// One line for each generation.
pub(super) fn describe(folder: &Path) -> Vec<String> {
    let line = |base| {
        format!("{MAINTENANCE}: from {}, in the format of version 0.1", time_text(Timestamp(base).micros()))
    };
    list(folder).unwrap_or_default().into_keys().map(line).collect()
}

/// Makes a plain database at `target`, where there is no file, of all that was committed until a point in time, or of all there is. Gives the
/// time of its last commit. Errors: 22023 for a time that the archive does not have, XX001, the disk's; the file is of no use then.
pub(super) async fn restore(folder: &Path, until: Timestamp, target: &Path) -> Result<Micros> {
    let unreadable = |error: io::Error| match error.kind() {
        io::ErrorKind::InvalidData => Error::corrupt(error.to_string()),
        _ => failed(format!("read {}", folder.display()))(error),
    };
    let generations = list(folder).map_err(unreadable)?;
    let (generation, parts) =
        generations.range(..=until.0).next_back().ok_or_else(|| lacks("begins after that time"))?;
    let target = DrivenStore::create(target, None).await?;
    let (mut restorer, mut has_base) = (Restorer::new(target.store.clone(), until), false);
    'parts: for path in parts.values() {
        for block in blocks(path).map_err(unreadable)? {
            let block = block.map_err(unreadable)?;
            has_base |= matches!(block, Block::Base { .. });
            restorer = target.add(restorer, block).await?;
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
    if !restorer.is_complete && until != Timestamp::MAX && until.micros() > restored {
        return Err(ends_early(MAINTENANCE, restored));
    }
    drop(restorer);
    target.close().await.map(|()| restored)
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
            let body = block.to_bytes();
            bytes.extend(
                [&(body.len() as u32).to_le_bytes()[..], &checksum(&body).to_le_bytes(), &body].concat(),
            );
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
