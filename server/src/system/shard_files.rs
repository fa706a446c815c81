//! The files of shards in a data directory: `shards/DATABASE_ID/VOLUME/shard.db`, with its log beside it. The volume of
//! the node's journal is named `journal`.

use orrery_drivers::served::{SHARD_FILE, SHARDS_FOLDER};
use orrery_shard::JOURNAL;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// A split or a move writes a whole shard to a disk on which others commit.
pub(super) const BYTES_PER_SYNC: u64 = 2 << 20;

pub(super) const JOURNAL_FOLDER: &str = "journal";

/// Of one volume, or of all.
pub(super) fn folder(data: &Path, database: u64, volume: Option<u64>) -> PathBuf {
    let all = data.join(SHARDS_FOLDER).join(format!("{database:016x}"));
    match volume {
        Some(JOURNAL) => all.join(JOURNAL_FOLDER),
        Some(volume) => all.join(volume.to_string()),
        None => all,
    }
}

/// Makes the folder of a volume durably, and returns the path of its file.
pub(super) fn prepare(data: &Path, database: u64, volume: u64) -> io::Result<PathBuf> {
    let folder = folder(data, database, Some(volume));
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    folder
        .ancestors()
        .skip(1)
        .take_while(|it| it.starts_with(data))
        .try_for_each(orrery_drivers::files::sync_dir)?;
    Ok(folder.join(SHARD_FILE))
}

pub(super) fn volumes(data: &Path, database: u64) -> Vec<u64> {
    let entries = std::fs::read_dir(folder(data, database, None)).into_iter().flatten().flatten();
    let volume = |name: &str| if name == JOURNAL_FOLDER { Some(JOURNAL) } else { name.parse().ok() };
    entries.filter_map(|entry| volume(entry.file_name().to_str()?)).collect()
}
