//! Object storage in the directory `orrery-objects` beside a data file, if the operator has made one (`docs/operating/tiers.md`).
//!
//! Requests are performed by the thread that polls them, as those for the data file are.

use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_drivers::files::sync_dir;
use orrery_drivers::os;
use orrery_drivers::served::{OBJECTS_DIRECTORY, lasting_identity};
use orrery_store::pages::ObjectStore;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug)]
struct ObjectDirectory {
    path: PathBuf,
    identity: String,
    /// Objects get the permissions of the data file.
    mode: u32,
}

/// The object storage of a data file. No part of the interface.
///
/// A link counts even while its target is absent, since that may be mounted later.
pub fn object_directory_beside(data_file: &Path) -> Option<Arc<dyn ObjectStore>> {
    let path =
        Some(data_file.with_file_name(OBJECTS_DIRECTORY)).filter(|it| it.symlink_metadata().is_ok())?;
    let found = data_file.metadata().ok()?;
    Some(Arc::new(ObjectDirectory {
        path,
        identity: lasting_identity(data_file).ok()?,
        mode: os::mode(&found),
    }))
}

impl ObjectDirectory {
    /// Returns the default where the key is absent. An absent directory is an error: it must not pass for an empty one.
    fn with<'a, T: Default>(
        &'a self,
        key: &'a str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'a,
    ) -> BoxFuture<'a, Result<T>> {
        Box::pin(async move {
            match work(&self.path.join(key)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && self.path.is_dir() => {
                    Ok(T::default())
                }
                outcome => outcome.map_err(|error| self.failed(key, &error)),
            }
        })
    }

    fn write(&self, key: &str, bytes: &[u8]) -> io::Result<()> {
        let folders = Vec::from_iter(Path::new(key).ancestors().skip(1).map(|it| self.path.join(it)));
        folders.iter().rev().skip(1).filter(|it| !it.exists()).try_for_each(fs::create_dir)?;
        let path = self.path.join(key);
        let part = path.with_added_extension("part");
        let mut file =
            os::options_with_mode(self.mode).write(true).create(true).truncate(true).open(&part)?;
        file.write_all(bytes).and_then(|()| file.sync_data())?;
        fs::rename(&part, path)?;
        folders.iter().try_for_each(|it| sync_dir(it))
    }

    fn failed(&self, key: &str, error: &io::Error) -> Error {
        Error::new(SqlState::IO_ERROR, format!("could not use {}: {error}", self.path.join(key).display()))
    }
}

impl ObjectStore for ObjectDirectory {
    fn identity(&self) -> &str {
        &self.identity
    }

    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Option<Vec<u8>>>> {
        self.with(key, move |path| {
            let (mut file, len) = (File::open(path)?, range.end - range.start);
            let mut bytes = Vec::with_capacity(len as usize);
            file.seek(SeekFrom::Start(range.start))?;
            file.take(len).read_to_end(&mut bytes).map(|_| Some(bytes))
        })
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.write(key, &bytes).map_err(|error| self.failed(key, &error)) })
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        self.with(folder, |path| {
            fs::read_dir(path)?.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect()
        })
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        self.with(folder, |path| {
            fs::remove_dir_all(path).and_then(|()| path.parent().map_or(Ok(()), sync_dir))
        })
    }
}
