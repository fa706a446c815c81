//! An open folder. Names are resolved against its descriptor, so they keep their meaning when the folder is moved, or is removed and
//! another takes its path.

use super::{Entry, if_found};
use rustix::fs::{self, AtFlags, Dir, Mode, OFlags, RawMode, Stat};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Linux can hold a folder that the process may enter but not list.
#[cfg(target_os = "linux")]
const HOLD: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const HOLD: OFlags = OFlags::RDONLY;

/// All names that its methods take are relative to it.
pub(crate) struct Folder {
    descriptor: OwnedFd,
}

impl Folder {
    pub(crate) fn open(path: &Path) -> io::Result<Folder> {
        Ok(Folder { descriptor: fs::open(path, HOLD | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())? })
    }

    /// `mode`, less the umask, goes to a file that `flags` create.
    pub(crate) fn open_file(&self, name: impl AsRef<Path>, flags: OFlags, mode: u32) -> io::Result<File> {
        let open = || fs::openat(&self.descriptor, name.as_ref(), flags | OFlags::CLOEXEC, mode_of(mode));
        Ok(rustix::io::retry_on_intr(open)?.into())
    }

    /// Creates a private file that is gone when it is closed, or when the process dies.
    pub(crate) fn temporary_file(&self, name: &Path) -> io::Result<File> {
        let file = self.open_file(name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL, 0o600)?;
        self.remove_file(name).map(|()| file)
    }

    /// Creates a folder with exactly this mode, unless it exists.
    pub(crate) fn create_folder(&self, name: &Path, mode: u32) -> io::Result<()> {
        match fs::mkdirat(&self.descriptor, name, mode_of(mode)) {
            Ok(()) => Ok(fs::chmodat(&self.descriptor, name, mode_of(mode), AtFlags::empty())?),
            Err(rustix::io::Errno::EXIST) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The names in a folder below this one; none if it is absent.
    pub(crate) fn list(&self, name: &Path) -> io::Result<Vec<OsString>> {
        let Some(folder) = if_found(self.open_file(name, OFlags::DIRECTORY, 0))? else {
            return Ok(Vec::new());
        };
        Dir::new(folder)?
            .map(|entry| Ok(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned()))
            .collect()
    }

    pub(crate) fn file_len(&self, name: &Path) -> io::Result<u64> {
        Ok(self.stat(name)?.st_size.unsigned_abs())
    }

    pub(crate) fn compare(&self, name: &Path, file: &File) -> io::Result<Entry> {
        let Some(named) = if_found(self.stat(name))? else { return Ok(Entry::Absent) };
        let open = fs::fstat(file)?;
        Ok(if named.st_dev == open.st_dev && named.st_ino == open.st_ino {
            Entry::Same
        } else {
            Entry::Other
        })
    }

    /// An absent file is no error.
    pub(crate) fn remove_file(&self, name: &Path) -> io::Result<()> {
        if_found(fs::unlinkat(&self.descriptor, name, AtFlags::empty()).map_err(io::Error::from)).map(drop)
    }

    pub(crate) fn remove_empty_folder(&self, name: &Path) -> io::Result<()> {
        Ok(fs::unlinkat(&self.descriptor, name, AtFlags::REMOVEDIR)?)
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        Ok(fs::renameat(&self.descriptor, from, &self.descriptor, to)?)
    }

    /// Makes the entries of a folder durable. Some file systems, such as those of networks, cannot sync a folder and answer EINVAL.
    pub(crate) fn sync(&self, name: impl AsRef<Path>) -> io::Result<()> {
        match self.open_file(name, OFlags::DIRECTORY, 0)?.sync_all() {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced,
        }
    }

    fn stat(&self, name: &Path) -> io::Result<Stat> {
        Ok(fs::statat(&self.descriptor, name, AtFlags::empty())?)
    }
}

fn mode_of(bits: u32) -> Mode {
    Mode::from_raw_mode(bits as RawMode)
}
