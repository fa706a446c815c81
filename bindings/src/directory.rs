//! Backups of a server's data directory, and the way back into one.
//!
//! - D1: a directory is copied under another name (`TARGET.part`) and then renamed: what is at TARGET is whole.
//! - D2: a restore only reads the backup, and replaces nothing. No database gets its name before all are checked and copied.

use crate::Key;
use crate::backup::{BackupSummary, Part, parent_of, refuse_existing, refused, with_suffix};
use crate::database::{Database, Options};
use orrery_base::{Error, Result, SqlState, limits};
use orrery_drivers::files::sync_dir;
use orrery_drivers::served;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::path::{Path, PathBuf};

/// The files that were made, and what each holds.
type Made = Vec<(PathBuf, BackupSummary)>;

impl Database {
    /// *Preview.* Copies every database of a data directory, served or not, into a new directory, each from a snapshot of its own. Answers
    /// the files that it made. Errors: as [`Database::backup_file`]; 58P01 when there is no database; nothing is at `target` then.
    pub fn backup_directory(source: impl AsRef<Path>, target: impl AsRef<Path>) -> Result<Made> {
        Database::backup_directory_with_key(source, target, None)
    }

    /// [`Database::backup_directory`] with the directory's key.
    pub fn backup_directory_with_key(
        source: impl AsRef<Path>,
        target: impl AsRef<Path>,
        key: Option<&Key>,
    ) -> Result<Made> {
        // Without a slash at its end.
        let (source, target) = (source.as_ref(), target.as_ref().components().as_path());
        let names = database_names(source)?;
        refuse_existing(target)?;
        let part = PartDirectory::new(target, source)?;
        let mut made = Made::new();
        for name in names {
            let file = served::file_name(&name);
            match Database::backup_file_with_key(source.join(&file), part.path.join(&file), key) {
                Ok(summary) => made.push((target.join(file), summary)),
                // It was dropped meanwhile.
                Err(_) if !database_names(source)?.contains(&name) => {}
                Err(error) => return Err(about(&source.join(file), error)),
            }
        }
        part.finish(target).map(|()| made)
    }

    /// *Preview.* Checks a backup, a file or a directory of them, and copies it into a data directory, which is made if it is not there. A
    /// server that runs there serves it at once. `name`: what the database of a single file is called, if not as the file is. Answers the
    /// files that it made. Errors: 58030 when a database or a log of the name is there, XX001 for damage, 22023 for the name, the disk's.
    pub fn restore(backup: impl AsRef<Path>, data: impl AsRef<Path>, name: Option<&str>) -> Result<Made> {
        Database::restore_with_key(backup, data, name, None)
    }

    /// [`Database::restore`] with the backup's key.
    pub fn restore_with_key(
        backup: impl AsRef<Path>,
        data: impl AsRef<Path>,
        name: Option<&str>,
        key: Option<&Key>,
    ) -> Result<Made> {
        let (files, data) = (files_of(backup.as_ref(), name)?, data.as_ref());
        if !data.is_dir() {
            make_directory(data).map_err(|error| refused(data, &error))?;
        }
        // Its server could not open a database with other keys.
        if database_names(data).is_ok() {
            crate::DirectoryKeys::open(data, key).map_err(|error| about(data, error))?;
        }
        let mut parts = Vec::new();
        for (source, name) in files {
            let target = data.join(served::file_name(&name));
            refuse_same(&with_suffix(&target, ".part"), &source)?;
            parts.push((source, Part::new(&target)?, target));
        }
        let mut made = Made::new();
        for (source, part, target) in &parts {
            made.push((
                target.clone(),
                check_and_copy(source, part, key).map_err(|error| about(source, error))?,
            ));
        }
        for (_, part, target) in parts {
            // A server's files are private to its user, whoever may read the backup.
            File::open(&part.path)
                .and_then(|file| orrery_drivers::os::set_mode(&file, 0o600))
                .map_err(|error| refused(&part.path, &error))?;
            part.finish(&target)?;
            // A server opens a database for its first client: this one, or else the next.
            #[cfg(unix)]
            drop(crate::attached::Server::find(&target));
        }
        Ok(made)
    }
}

fn check_and_copy(source: &Path, part: &Part, key: Option<&Key>) -> Result<BackupSummary> {
    if fs::metadata(source).is_ok_and(|found| found.len() == 0) {
        return Err(Error::corrupt("the backup is an empty file"));
    }
    let backup = Database::open_with_key(source, &Options { read_only: true, ..Options::default() }, key)?;
    match backup.check_for_damage()?.1.first() {
        Some(finding) => Err(Error::corrupt(format!("the backup is damaged: {finding}"))),
        None => backup.copy_to(part),
    }
}

/// The files of a backup, each with the name of its database.
fn files_of(backup: &Path, name: Option<&str>) -> Result<Vec<(PathBuf, String)>> {
    let invalid = |message: String| Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    if fs::metadata(backup).map_err(|error| refused(backup, &error))?.is_dir() {
        if name.is_some() {
            return invalid(format!(
                "{} is a directory: only one of its files can get another name",
                backup.display()
            ));
        }
        return Ok(database_names(backup)?
            .into_iter()
            .map(|name| (backup.join(served::file_name(&name)), name))
            .collect());
    }
    let name = name.map(str::to_owned).or_else(|| served::database_name(backup));
    let name = name.unwrap_or_else(|| backup.file_stem().unwrap_or_default().to_string_lossy().into_owned());
    if name.is_empty() || name.len() > limits::IDENTIFIER_BYTES_MAX || name.contains('\0') {
        return invalid(format!("\"{name}\" cannot be the name of a database"));
    }
    Ok(vec![(backup.to_owned(), name)])
}

/// Errors: 58P01 when there is none.
pub(crate) fn database_names(directory: &Path) -> Result<Vec<String>> {
    let names = served::database_names(directory).map_err(|error| refused(directory, &error))?;
    if names.is_empty() {
        let message = format!("there is no database (NAME.db) in {}", directory.display());
        return Err(Error::new(SqlState::UNDEFINED_FILE, message));
    }
    Ok(names)
}

/// A directory of copies that is not whole yet. Dropping it clears it away.
struct PartDirectory {
    path: PathBuf,
    is_finished: bool,
    _lock: File,
}

impl PartDirectory {
    /// Errors: 55006 when another backup to `target` is under way.
    fn new(target: &Path, source: &Path) -> Result<PartDirectory> {
        let path = with_suffix(target, ".part");
        refuse_same(&path, source)?;
        if path.is_symlink() {
            refuse_existing(&path)?;
        }
        let lock =
            make_directory(&path).and_then(|()| File::open(&path)).map_err(|error| refused(&path, &error))?;
        if lock.try_lock().is_err() {
            let message = format!("another backup to {} is under way", target.display());
            return Err(Error::new(SqlState::OBJECT_IN_USE, message));
        }
        clear(&path).map_err(|error| refused(&path, &error))?;
        Ok(PartDirectory { path, is_finished: false, _lock: lock })
    }

    fn finish(mut self, target: &Path) -> Result<()> {
        // This replaces nothing but an empty directory.
        let renamed = fs::rename(&self.path, target);
        self.is_finished = renamed.is_ok();
        renamed.and_then(|()| sync_dir(parent_of(target))).map_err(|error| refused(target, &error))
    }
}

impl Drop for PartDirectory {
    fn drop(&mut self) {
        if !self.is_finished {
            // Best effort; the next backup to the same place tries again.
            drop(fs::remove_dir_all(&self.path));
        }
    }
}

/// Empties a directory of what a backup that was cut short has left; one that holds anything else is not touched.
fn clear(directory: &Path) -> io::Result<()> {
    let paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let is_ours = |path: &PathBuf| {
        [".db", ".db.part", ".db.part-log"].iter().any(|end| path.to_string_lossy().ends_with(end))
    };
    if !paths.iter().all(is_ours) {
        return Err(io::ErrorKind::DirectoryNotEmpty.into());
    }
    paths
        .iter()
        .try_for_each(|path| if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) })
}

/// What is copied must not be taken for a leftover.
fn refuse_same(part: &Path, source: &Path) -> Result<()> {
    if served::identity(part).ok() == served::identity(source).ok() { refuse_existing(part) } else { Ok(()) }
}

/// For its owner alone, as the server makes it.
fn make_directory(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)?;
    sync_dir(parent_of(path))
}

pub(crate) fn about(file: &Path, error: Error) -> Error {
    error.reworded(|why| format!("{}: {why}", file.display()))
}
