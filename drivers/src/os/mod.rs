//! What the file driver needs of an operating system, once for Unix and once for Windows.

#[cfg(unix)]
mod unix;
#[cfg(unix)]
mod unix_folder;
#[cfg(windows)]
mod windows;
#[cfg(windows)]
mod windows_folder;

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;
#[cfg(windows)]
pub(crate) use windows_folder::{Folder, OFlags};
#[cfg(unix)]
pub(crate) use {rustix::fs::OFlags, unix_folder::Folder};

use std::fs::File;
use std::io;

/// The name of a folder within itself.
pub(crate) const ITSELF: &str = ".";

/// What tells a file from all others of this machine, by whatever name it is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub device: u64,
    pub number: u64,
}

/// What a name leads to, compared with an open file.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Entry {
    Same,
    Other,
    Absent,
}

/// Turns the error of an absent file into `None`.
pub fn if_found<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// A file in the system's place for temporary ones: see [`Folder::temporary_file`].
pub(crate) fn temporary_file() -> io::Result<File> {
    Folder::open(&std::env::temp_dir())?
        .temporary_file(format!("orrery-temp-{:016x}", crate::entropy()).as_ref())
}

/// Syncs a file by its name. Windows flushes only through a handle that may write.
pub fn sync_file(path: &std::path::Path) -> io::Result<()> {
    File::options().read(true).write(cfg!(windows)).open(path)?.sync_all()
}
