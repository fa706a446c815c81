//! Objects as private files. Each is written under a temporary name, synced and renamed.

use super::{Objects, Version};
use crate::system::failed;
use orrery_base::hash::hash64;
use orrery_base::{BoxFuture, Result};
use orrery_drivers::files::if_found;
use orrery_drivers::files::sync_dir;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub(super) struct Directory(pub PathBuf);

impl Directory {
    /// On a thread of its own, so that the caller can give up on a disk that hangs.
    fn with<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let path = self.0.join(key);
        let unusable = failed(format!("use {}", path.display()));
        Box::pin(async move {
            let done = tokio::task::spawn_blocking(move || work(&path)).await;
            done.unwrap_or_else(|error| Err(error.into())).map_err(unusable)
        })
    }
}

impl Objects for Directory {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<(Vec<u8>, Version)>>> {
        self.with(key, read)
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        self.with(key, move |path| write(path, &bytes))
    }

    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>> {
        self.with(key, move |path| {
            let guard = create(&path.with_added_extension("lock"))?;
            guard.lock()?;
            if read(path)?.map(|it| it.1) != expected {
                return Ok(None);
            }
            write(path, &bytes).map(|()| Some(version_of(&bytes)))
        })
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        self.with(folder, |path| {
            let entries = if_found(fs::read_dir(path))?.into_iter().flatten();
            entries.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect()
        })
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        self.with(folder, |path| if_found(fs::remove_dir_all(path)).map(drop))
    }
}

fn read(path: &Path) -> io::Result<Option<(Vec<u8>, Version)>> {
    let Some(bytes) = if_found(fs::read(path))? else { return Ok(None) };
    let version = version_of(&bytes);
    Ok(Some((bytes, version)))
}

/// Replaces a file atomically and durably.
pub(in crate::archive) fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let part = path.with_added_extension("part");
    let mut file = create(&part)?;
    // The failed write is reported, and the next one replaces a part that stays.
    file.write_all(bytes).and_then(|()| file.sync_data()).inspect_err(|_| drop(fs::remove_file(&part)))?;
    fs::rename(&part, path).and_then(|()| sync_dir(parent_of(path)))
}

fn create(path: &Path) -> io::Result<File> {
    make_folder(parent_of(path))?;
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Makes a private directory and its parents, durably.
pub(in crate::archive) fn make_folder(path: &Path) -> io::Result<()> {
    let missing = Vec::from_iter(path.ancestors().take_while(|it| !it.exists()));
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    missing.into_iter().try_for_each(|it| sync_dir(parent_of(it)))
}

fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn version_of(bytes: &[u8]) -> Version {
    format!("{:016x}", hash64(0, bytes))
}
