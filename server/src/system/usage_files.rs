//! The folder `usage` of the data directory: one file for each hour, named by its number since 1970.

use orrery_drivers::files::if_found;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

const FOLDER: &str = "usage";

pub(super) fn hours(data: &Path) -> Vec<u64> {
    let files = fs::read_dir(data.join(FOLDER)).into_iter().flatten().flatten();
    files.filter_map(|it| it.file_name().to_str()?.parse().ok()).collect()
}

pub(super) fn read(data: &Path, hour: u64) -> io::Result<Option<Vec<u8>>> {
    if_found(fs::read(data.join(FOLDER).join(hour.to_string())))
}

pub(super) fn write(data: &Path, hour: u64, bytes: Option<&[u8]>) -> io::Result<()> {
    let folder = data.join(FOLDER);
    let (path, part) = (folder.join(hour.to_string()), folder.join("part"));
    let Some(bytes) = bytes else { return if_found(fs::remove_file(path)).map(drop) };
    DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&part)?;
    file.write_all(bytes).and_then(|()| file.sync_all())?;
    fs::rename(part, path).and_then(|()| orrery_drivers::files::sync_dir(&folder))
}
