//! An open folder on Windows. Its handle does not share deletion, so nobody can move or remove it, and its path keeps its meaning.
//!
//! Each method does what its namesake for Unix does.

use super::windows::{has_code, identity, identity_at, rename};
use super::{Entry, if_found};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_SHARING_VIOLATION,
};
use windows_sys::Win32::Storage::FileSystem::{
    FILE_ATTRIBUTE_TEMPORARY, FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_DELETE_ON_CLOSE, FILE_SHARE_READ,
    FILE_SHARE_WRITE,
};

/// Virus scanners and indexers open new files for a moment, without sharing them.
const RETRY_COUNT: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_millis(25);

bitflags::bitflags! {
    /// The flags of open(2) that the driver uses.
    #[derive(Clone, Copy)]
    pub(crate) struct OFlags: u8 {
        const RDONLY = 1;
        const WRONLY = 2;
        const RDWR = 3;
        const CREATE = 4;
        const EXCL = 8;
        const TRUNC = 16;
        /// No file in a folder blocks when it is opened.
        const NONBLOCK = 32;
    }
}

pub(crate) struct Folder {
    path: PathBuf,
    _handle: File,
}

impl Folder {
    pub(crate) fn open(path: &Path) -> io::Result<Folder> {
        let handle = File::options()
            .read(true)
            .share_mode(FILE_SHARE_READ | FILE_SHARE_WRITE)
            .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
            .open(path)?;
        // Some RAM disks have no final paths.
        Ok(Folder { path: path.canonicalize().or_else(|_| std::path::absolute(path))?, _handle: handle })
    }

    pub(crate) fn open_file(&self, name: impl AsRef<Path>, flags: OFlags, _mode: u32) -> io::Result<File> {
        let mut options = File::options();
        options
            .read(flags.contains(OFlags::RDONLY))
            .write(flags.contains(OFlags::WRONLY))
            .create(flags.contains(OFlags::CREATE))
            .create_new(flags.contains(OFlags::EXCL))
            .truncate(flags.contains(OFlags::TRUNC));
        patiently(|| options.open(self.path.join(&name)))
    }

    pub(crate) fn temporary_file(&self, name: &Path) -> io::Result<File> {
        File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .share_mode(0)
            .attributes(FILE_ATTRIBUTE_TEMPORARY)
            .custom_flags(FILE_FLAG_DELETE_ON_CLOSE)
            .open(self.path.join(name))
    }

    pub(crate) fn create_folder(&self, name: &Path, _mode: u32) -> io::Result<()> {
        fs::create_dir_all(self.path.join(name))
    }

    pub(crate) fn list(&self, name: &Path) -> io::Result<Vec<OsString>> {
        if_found(fs::read_dir(self.path.join(name)))?
            .into_iter()
            .flatten()
            .map(|entry| Ok(entry?.file_name()))
            .collect()
    }

    /// It asks the file, because the size in a folder's entry lags while the file is open.
    pub(crate) fn file_len(&self, name: &Path) -> io::Result<u64> {
        Ok(self.path.join(name).metadata()?.len())
    }

    pub(crate) fn compare(&self, name: &Path, file: &File) -> io::Result<Entry> {
        let Some(named) = if_found(identity_at(&self.path.join(name)))? else { return Ok(Entry::Absent) };
        Ok(if named == identity(file)? { Entry::Same } else { Entry::Other })
    }

    /// On some file systems the name stays until the file's last handle is closed.
    pub(crate) fn remove_file(&self, name: &Path) -> io::Result<()> {
        if_found(patiently(|| fs::remove_file(self.path.join(name)))).map(drop)
    }

    pub(crate) fn remove_empty_folder(&self, name: &Path) -> io::Result<()> {
        fs::remove_dir(self.path.join(name))
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        patiently(|| rename(&self.path.join(from), &self.path.join(to)))
    }

    /// Where a folder cannot be flushed, the flush of a new file has to cover its entry, as NTFS's journal does.
    pub(crate) fn sync(&self, name: impl AsRef<Path>) -> io::Result<()> {
        match File::options()
            .write(true)
            .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
            .open(self.path.join(name))
            .and_then(|folder| folder.sync_all())
        {
            Err(error)
                if has_code(
                    &error,
                    &[
                        ERROR_ACCESS_DENIED,
                        ERROR_INVALID_FUNCTION,
                        ERROR_NOT_SUPPORTED,
                        ERROR_SHARING_VIOLATION,
                    ],
                ) =>
            {
                Ok(())
            }
            synced => synced,
        }
    }
}

fn patiently<T>(attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
    for count in 1..=RETRY_COUNT {
        match attempt() {
            Err(error) if has_code(&error, &[ERROR_SHARING_VIOLATION]) => {
                std::thread::sleep(count * FIRST_PAUSE)
            }
            outcome => return outcome,
        }
    }
    attempt()
}
