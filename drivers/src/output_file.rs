//! Creates the files that users name for output (`COPY … TO`, the shell's `\o`), and refuses those of an open database or a server.
//!
//! Files are told by device and inode, so no spelling, symbolic link or hard link gets past. A database of another process is known by
//! the `owner` file in its log directory.

use crate::files::{log_dir_of, resolve};
use crate::fork::PerProcess;
use crate::os::{self, Identity};
use crate::served;
use orrery_base::task::lock;
use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

/// Like [`File::create`]. Errors: those of [`check`], before anything is changed.
pub fn create(path: impl AsRef<Path>) -> io::Result<File> {
    check(path.as_ref())?;
    File::create(path)
}

/// Errors: `PermissionDenied` for the file of an open database, any file in its log directory, and what a server keeps in its data directory.
pub fn check(path: &Path) -> io::Result<()> {
    let path = resolve(path);
    let found = fs::metadata(&path).ok();
    let (file, folder) = (identity_at(&path), path.parent().and_then(identity_at));
    let open: Vec<_> = lock(OPEN.get()).iter().filter_map(Weak::upgrade).collect();
    if open.iter().any(|database| database.has(file, folder)) || is_of_other_process(&path, found.as_ref()) {
        let message = "it is a file of an open database, which writing would destroy";
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
    }
    if is_of_server(&path) {
        let message = "it belongs to a server's data directory, which writing would damage";
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
    }
    Ok(())
}

/// Has [`check`] refuse a database's files, as long as it lives.
pub(crate) struct Protection {
    _files: Arc<DatabaseFiles>,
}

impl Protection {
    pub(crate) fn new(data: Identity, log_dir: &Path) -> Protection {
        let files = Arc::new(DatabaseFiles { data, log_dir: log_dir.to_owned() });
        let mut open = lock(OPEN.get());
        open.retain(|it| it.strong_count() > 0);
        open.push(Arc::downgrade(&files));
        Protection { _files: files }
    }
}

static OPEN: PerProcess<Mutex<Vec<Weak<DatabaseFiles>>>> = PerProcess::new();

struct DatabaseFiles {
    data: Identity,
    log_dir: PathBuf,
}

impl DatabaseFiles {
    fn has(&self, file: Option<Identity>, folder: Option<Identity>) -> bool {
        let logs = || fs::read_dir(&self.log_dir).into_iter().flatten().flatten();
        folder.is_some() && folder == identity_at(&self.log_dir)
            || file.is_some_and(|file| {
                file == self.data || logs().any(|log| identity_at(&log.path()) == Some(file))
            })
    }
}

fn is_of_other_process(path: &Path, found: Option<&Metadata>) -> bool {
    let is_log_dir =
        |dir: &Path| dir.as_os_str().as_encoded_bytes().ends_with(b"-log") && dir.join("owner").is_file();
    // Another name of the file has no log beside it, but the same lock.
    let is_locked = || {
        File::open(path)
            .is_ok_and(|file| os::link_count(&file).is_ok_and(|count| count > 1) && os::is_locked(file))
    };
    path.parent().is_some_and(is_log_dir)
        || found.is_some_and(|found| found.is_file() && (is_log_dir(&log_dir_of(path)) || is_locked()))
}

/// A server opens a database only for its first client, and takes any new `NAME.db` for one.
fn is_of_server(path: &Path) -> bool {
    let is_reserved = served::database_name(path).is_some()
        || [served::ROLES_FILE, served::TOKEN_FILE].iter().any(|name| path.ends_with(name));
    is_reserved && path.with_file_name(served::SOCKET_LINK).is_symlink()
}

fn identity_at(path: &Path) -> Option<Identity> {
    os::identity_at(path).ok()
}
