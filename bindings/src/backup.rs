//! Backups: a copy of what is committed, made beside whoever goes on writing.
//!
//! - B1: the copy is made under another name (`TARGET.part`), walked by `check`, made durable, and then renamed: what is at
//!   TARGET is whole. A crash leaves at most the other name, which the next backup to the same place clears away.
//! - B2: it is one snapshot: all of each transaction that was committed when it began, nothing of the others.

use crate::Key;
use crate::database::{Database, Engine, Options, open_file, open_self_contained};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::os;
use orrery_drivers::run;
use orrery_engine::BackupChunk;
use orrery_store::Durability;
use orrery_store::Encryption;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// What a backup holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackupSummary {
    /// Rows, index entries and the catalog's own among them.
    pub row_count: u64,
    /// Bytes of their keys and values.
    pub row_bytes: u64,
    /// Bytes of the file.
    pub file_bytes: u64,
}

/// How often a copy of a file that another process writes to begins anew.
const ATTEMPT_COUNT_MAX: usize = 5;
/// The buffer pools and the memtable of a backup, which reads and writes each page once.
const BUFFER_BYTES: Option<u64> = Some(16 << 20);

impl Database {
    /// Copies what is committed now into a new database file at `target`, while others go on reading and writing here. The history for time travel
    /// (`AS OF`) is not copied. Errors: 58030 when there is a file at `target`, XX001 for damage on either side, the disk's;
    /// nothing is at `target` then.
    pub fn backup(&self, target: impl AsRef<Path>) -> Result<BackupSummary> {
        let target = target.as_ref();
        let part = Part::new(target)?;
        let summary = self.copy_to(&part)?;
        part.finish(target)?;
        Ok(summary)
    }

    /// Copies the database file at `source`, whether another process has it open or not. A server holds a snapshot for it; of any other
    /// process, what it has committed is copied as it stands in the file. Errors: as [`Database::backup`]; 58P01 when it is not there;
    /// 72000 when that other process replaces what is to be read faster than it is read.
    pub fn backup_file(source: impl AsRef<Path>, target: impl AsRef<Path>) -> Result<BackupSummary> {
        Database::backup_file_with_key(source, target, None)
    }

    /// [`Database::backup_file`] with the database's key. All keys that open it open the backup.
    pub fn backup_file_with_key(
        source: impl AsRef<Path>,
        target: impl AsRef<Path>,
        key: Option<&Key>,
    ) -> Result<BackupSummary> {
        backup_file(source.as_ref(), target.as_ref(), key.map(Key::encryption))
    }

    pub(crate) fn copy_to(&self, part: &Part) -> Result<BackupSummary> {
        let keyring = match &self.0.engine {
            Engine::Embedded(engine) => engine.store().keyring(),
            #[cfg(unix)]
            Engine::Attached(server) => server.keyring()?,
            Engine::Simulated(_) | Engine::Remote(_) => None,
        };
        self.copy_under(part, keyring.map(Encryption::from), false)
    }

    /// `replaces`: the copy will take this database's place.
    pub(crate) fn copy_under(
        &self,
        part: &Part,
        encryption: Option<Encryption>,
        replaces: bool,
    ) -> Result<BackupSummary> {
        let options = Options {
            durability: Durability::None,
            create: true,
            // The rows come once; a past of this copy would be empty.
            history_seconds: 0,
            pool_bytes: BUFFER_BYTES,
            memtable_bytes: BUFFER_BYTES,
            ..Options::default()
        };
        let permissions = match &self.0.engine {
            Engine::Embedded(_) => self.0.driver.permissions(),
            #[cfg(unix)]
            Engine::Attached(server) => Some(server.permissions()),
            Engine::Simulated(_) | Engine::Remote(_) => None,
        };
        // The copy of a write-protected file has to be written, too.
        part.make_file(permissions.map(|mode| mode | 0o600))?;
        let copy = open_self_contained(&part.path, &options, encryption)?;
        let mut summary = BackupSummary::default();
        self.each_piece(replaces, |piece| {
            summary.row_count += piece.row_count() as u64;
            summary.row_bytes += piece.byte_count() as u64;
            run(&*copy.0.driver, copy.0.engine("taking in a copy")?.take_in(piece))
        })?;
        if !replaces {
            copy.begin_timeline()?;
        }
        copy.checkpoint()?;
        let (_, findings) = run(&*copy.0.driver, copy.0.engine("check")?.check_for_damage())?;
        if let Some(finding) = findings.first() {
            return Err(Error::corrupt(format!("the copy is damaged: {finding}")));
        }
        copy.close()?;
        summary.file_bytes =
            std::fs::metadata(&part.path).map_err(|error| refused(&part.path, &error))?.len();
        Ok(summary)
    }

    pub(crate) fn begin_timeline(&self) -> Result<()> {
        run(&*self.0.driver, self.0.engine("a copy")?.begin_timeline(self.0.driver.entropy()))
    }

    /// Hands over all that one snapshot sees.
    fn each_piece(&self, takes_all: bool, mut take: impl FnMut(BackupChunk) -> Result<()>) -> Result<()> {
        self.0.check_process()?;
        match &self.0.engine {
            Engine::Embedded(engine) => {
                let mut rest = run(&*self.0.driver, engine.backup_source())?;
                if takes_all {
                    rest = rest.with_all_trees();
                }
                while let Some((piece, further)) = self.0.explain(run(&*self.0.driver, rest.next()))? {
                    take(piece)?;
                    rest = further;
                }
            }
            Engine::Simulated(_) => return Err(crate::simulated::refused("a backup")),
            Engine::Remote(_) => return Err(crate::remote::refused("a backup")),
            #[cfg(unix)]
            Engine::Attached(server) => {
                let mut rest = server.begin_backup()?;
                while let (Some(piece), ()) = rest.next(None)? {
                    take(piece)?;
                }
            }
        }
        Ok(())
    }
}

pub(crate) fn backup_file(
    source: &Path,
    target: &Path,
    encryption: Option<Encryption>,
) -> Result<BackupSummary> {
    let options = Options { create: false, pool_bytes: BUFFER_BYTES, ..Options::default() };
    #[cfg(unix)]
    let opened = crate::sharing::open(source, &options, encryption.clone());
    #[cfg(not(unix))]
    let opened = open_file(source, &options, encryption.clone());
    match opened {
        Ok(database) => {
            let summary = database.backup(target)?;
            database.close()?;
            return Ok(summary);
        }
        // Whoever is refused by the process that has the file may still be able to read it.
        Err(error) if error.code() == SqlState::OBJECT_IN_USE || orrery_drivers::files::is_locked(source) => {
        }
        Err(error) => return Err(error),
    }
    let options = Options { read_only: true, ..options };
    let mut attempt = 1;
    loop {
        let copied =
            open_file(source, &options, encryption.clone()).and_then(|database| database.backup(target));
        match copied {
            // The writer went on while it was read.
            Err(error) if is_stale(&error) && attempt < ATTEMPT_COUNT_MAX => attempt += 1,
            copied => return copied,
        }
    }
}

fn is_stale(error: &Error) -> bool {
    [SqlState::SNAPSHOT_TOO_OLD, SqlState::DATA_CORRUPTED].contains(&error.code())
}

/// A copy that is not whole yet. Dropping it clears it away.
pub(crate) struct Part {
    pub(crate) path: PathBuf,
    is_finished: bool,
}

impl Part {
    /// Errors: 58030 when there is something at `target`; 55006 when another backup to it is under way.
    pub(crate) fn new(target: &Path) -> Result<Part> {
        refuse_existing(target)?;
        let hint = "It is the log of an earlier database of this name. Move it away, or choose another name.";
        refuse_existing(&with_suffix(target, "-log")).map_err(|error| error.with_hint(hint))?;
        let path = with_suffix(target, ".part");
        // Whoever is still at work there has it locked, and it is not ours to clear away.
        match File::open(&path).map(|file| os::try_lock(&file).is_ok()) {
            Ok(false) => {
                let message = format!("another backup to {} is under way", target.display());
                return Err(Error::new(SqlState::OBJECT_IN_USE, message));
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(refused(&path, &error)),
            _ => {}
        }
        let part = Part { path, is_finished: false };
        part.clear()?;
        Ok(part)
    }

    /// An empty file for the copy, which nobody may read who may not read what is copied.
    fn make_file(&self, permissions: Option<u32>) -> Result<()> {
        let Some(permissions) = permissions else { return Ok(()) };
        let made = os::options_with_mode(0o600).write(true).create_new(true).open(&self.path);
        let made = made.and_then(|file| os::set_mode(&file, permissions));
        made.map_err(|error| refused(&self.path, &error))
    }

    fn clear(&self) -> Result<()> {
        let log = with_suffix(&self.path, "-log");
        for (path, removed) in
            [(&log, std::fs::remove_dir_all(&log)), (&self.path, std::fs::remove_file(&self.path))]
        {
            match removed {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(refused(path, &error)),
                _ => {}
            }
        }
        Ok(())
    }

    /// It is whole and durable: it gets its name.
    pub(crate) fn finish(mut self, target: &Path) -> Result<()> {
        let renamed = os::sync_file(&self.path)
            .and_then(|()| give_name(&self.path, target))
            .and_then(|()| orrery_drivers::files::sync_dir(parent_of(target)));
        self.is_finished = renamed.is_ok();
        renamed.map_err(|error| refused(target, &error))
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if !self.is_finished {
            // Best effort; the next backup to the same place tries again.
            drop(self.clear());
        }
    }
}

/// A link does not replace what somebody else put there meanwhile, as a renaming would. Some file systems have no links (FAT, some of
/// networks and phones): there it is looked at, and renamed.
fn give_name(path: &Path, target: &Path) -> io::Result<()> {
    match std::fs::hard_link(path, target) {
        Ok(()) => std::fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Err(error),
        Err(_) if target.symlink_metadata().is_ok() => Err(io::ErrorKind::AlreadyExists.into()),
        Err(_) => std::fs::rename(path, target),
    }
}

/// Errors: 58030 when there is something at `path`.
pub(crate) fn refuse_existing(path: &Path) -> Result<()> {
    if path.symlink_metadata().is_ok() {
        let message = format!("there is a file at {} already", path.display());
        return Err(Error::new(SqlState::IO_ERROR, message));
    }
    Ok(())
}

pub(crate) fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

pub(crate) fn refused(path: &Path, error: &io::Error) -> Error {
    let code = match error.kind() {
        io::ErrorKind::NotFound => SqlState::UNDEFINED_FILE,
        _ => SqlState::IO_ERROR,
    };
    Error::new(code, format!("{}: {error}", path.display()))
}
