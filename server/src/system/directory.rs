//! The data directory as the server's storage. Its layout is [`orrery_drivers::served`]'s.

use super::failed;
use crate::http::Token;
use crate::platform::{Platform, Storage};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::{Driver, FileDriver, FileOptions, served};
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) struct Directory {
    path: PathBuf,
    /// The directory itself, locked for as long as the process lives.
    _lock: File,
}

impl Directory {
    /// Makes it, for its owner alone, where it is not there. Errors: 55006 when another server has it.
    pub(super) fn lock(path: &Path) -> Result<Directory> {
        let unusable = failed(format!("use the directory {}", path.display()));
        let is_new = !path.exists();
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(&unusable)?;
        let path = path.canonicalize().map_err(&unusable)?;
        if let Some(parent) = path.parent().filter(|_| is_new) {
            orrery_drivers::files::sync_dir(parent).map_err(&unusable)?;
        }
        let handle = File::open(&path).map_err(&unusable)?;
        match handle.try_lock() {
            Ok(()) => Ok(Directory { path, _lock: handle }),
            Err(TryLockError::WouldBlock) => Err(Error::new(
                SqlState::OBJECT_IN_USE,
                format!("another server has the directory {}", path.display()),
            )),
            Err(TryLockError::Error(error)) => Err(unusable(error)),
        }
    }

    /// Says where the server is found, to processes that open one of its databases.
    pub(super) fn announce(&self, link: &str, socket: &Path) -> Result<()> {
        let link = self.path.join(link);
        // Nothing is written where it stands already, so that a server starts again on a full disk.
        if std::fs::read_link(&link).is_ok_and(|known| known == socket) {
            return Ok(());
        }
        let made = gone(std::fs::remove_file(&link)).and_then(|()| std::os::unix::fs::symlink(socket, &link));
        made.map_err(failed(format!("make {}", link.display())))
    }

    pub(super) fn token_path(&self) -> PathBuf {
        self.path.join("http.token")
    }

    /// The owner's token for HTTP, made where there is none.
    pub(super) fn token(&self, platform: &dyn Platform) -> Result<String> {
        let (path, fresh) = (self.token_path(), Token::hash(&platform.random::<32>()));
        // A shorter one was cut off while it was written.
        if let Some(known) = std::fs::read_to_string(&path).ok().filter(|it| it.trim().len() >= fresh.len()) {
            return Ok(known.trim().to_owned());
        }
        let file = gone(std::fs::remove_file(&path))
            .and_then(|()| File::options().write(true).create_new(true).mode(0o600).open(&path));
        file.and_then(|mut file| writeln!(file, "{fresh}"))
            .map_err(failed(format!("write {}", path.display())))?;
        Ok(fresh)
    }

    fn file_of(&self, name: &str) -> PathBuf {
        self.path.join(served::file_name(name))
    }
}

impl Storage for Directory {
    fn names(&self) -> Result<Vec<String>> {
        served::database_names(&self.path).map_err(failed(format!("read {}", self.path.display())))
    }

    fn open(&self, name: &str) -> Result<Arc<dyn Driver>> {
        Ok(Arc::new(FileDriver::open(self.file_of(name), &FileOptions::default())?))
    }

    fn copy(&self, from: &str, to: &str) -> Result<()> {
        // It joins this server, which lets it into an open database without waiting for a change or a turn.
        orrerydb::Database::backup_file(self.file_of(from), self.file_of(to)).map(drop)
    }

    fn identity(&self, name: &str) -> Option<String> {
        served::identity(&self.file_of(name)).ok()
    }

    fn remove(&self, name: &str) -> Result<()> {
        let file = self.file_of(name);
        // The file first: without its log it would be a database that has lost commits.
        let removed = gone(std::fs::remove_file(&file))
            .and_then(|()| orrery_drivers::files::sync_dir(&self.path))
            .and_then(|()| gone(std::fs::remove_dir_all(orrery_drivers::files::log_dir_of(&file))));
        removed.map_err(failed(format!("remove {}", file.display())))
    }

    fn set_aside(&self, name: &str) -> Result<String> {
        let file = self.file_of(name);
        let is_free = |folder: &PathBuf| !folder.exists();
        let folder = (1..)
            .map(|it| self.path.join(format!("aside-{it}")))
            .find(is_free)
            .expect("there is no last number");
        let set_aside = || {
            DirBuilder::new().create(&folder)?;
            for part in [file.clone(), orrery_drivers::files::log_dir_of(&file)] {
                gone(std::fs::rename(&part, folder.join(part.file_name().unwrap_or_default())))?;
                orrery_drivers::files::sync_dir(&folder).and(orrery_drivers::files::sync_dir(&self.path))?;
            }
            Ok(folder.display().to_string())
        };
        set_aside().map_err(failed(format!("move {} to {}", file.display(), folder.display())))
    }
}

/// What was not there is removed, too.
fn gone(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
