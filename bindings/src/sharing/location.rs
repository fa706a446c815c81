//! Finds a shared file again after its folder was moved, and notices when its name has come to mean another.

use orrery_base::{Error, Result, SqlState};
use orrery_drivers::{os, served};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

pub(crate) struct Location {
    /// Without symbolic links.
    first_path: PathBuf,
    pub(super) identity: String,
    /// While it is open, no other file gets the same identity.
    _held: File,
    /// `None` if the process may enter it, but not list it.
    folder: Option<File>,
}

impl Location {
    pub(super) fn of(path: &Path) -> io::Result<Location> {
        let first_path = path.canonicalize()?;
        Ok(Location {
            folder: first_path.parent().and_then(|folder| File::open(folder).ok()),
            _held: File::open(&first_path)?,
            identity: served::identity(&first_path)?,
            first_path,
        })
    }

    /// For a session that is open: without the file, its owner's socket may still be where it was.
    pub(crate) fn last_path(&self) -> PathBuf {
        self.path().unwrap_or_else(|_| self.first_path.clone())
    }

    /// Where the file and its log are now. Errors: 58030.
    pub(super) fn path(&self) -> Result<PathBuf> {
        let is_ours = |path: &PathBuf| served::identity(path).is_ok_and(|identity| identity == self.identity);
        if is_ours(&self.first_path) {
            return Ok(self.first_path.clone());
        }
        // If the file was moved out of its folder or renamed, its log has stayed behind.
        let moved = self
            .folder
            .as_ref()
            .and_then(|folder| os::current_path(folder).ok())
            .zip(self.first_path.file_name());
        moved.map(|(folder, name)| folder.join(name)).filter(is_ours).ok_or_else(|| {
            Error::new(
                SqlState::IO_ERROR,
                format!("{} was deleted or replaced while it was open", self.first_path.display()),
            )
        })
    }
}
