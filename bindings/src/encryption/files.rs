//! The keys of a database file or a data directory, by its path. A server may have it open.

use super::{DirectoryKeys, Key, KeyChange};
use crate::database::{Database, Options, file_driver};
use crate::directory::{about, database_names};
use orrery_base::task::Task;
use orrery_base::{Result, SqlState};
use orrery_cipher::{Credentials, Keyring, key_missing, not_encrypted};
use orrery_drivers::served;
use std::path::{Path, PathBuf};
use std::sync::Arc;

impl Database {
    /// The names of the keys of a file or a data directory, each with whether it is a passphrase. There are none if it is
    /// not encrypted. It needs no key. Errors: 58P01, 58000, XX001.
    pub fn key_names(path: impl AsRef<Path>) -> Result<Vec<(String, bool)>> {
        let path = path.as_ref();
        let stored = if path.is_dir() { DirectoryKeys::stored(path)? } else { stored_keyring(path)? };
        let slots = stored.map_or(Ok(Vec::new()), |it| orrery_cipher::slots_of(&it))?;
        Ok(slots.into_iter().map(|it| (it.name, it.is_passphrase)).collect())
    }

    /// [`Database::change_keys`] for a file, or for all of a data directory. Returns the files whose rotation has to wait,
    /// and for what. If it is cut off, `key` still opens everything, and the same call finishes the change.
    pub fn change_keys_at(
        path: impl AsRef<Path>,
        key: &Key,
        change: &KeyChange,
    ) -> Result<Vec<(PathBuf, String)>> {
        let path = path.as_ref();
        if !path.is_dir() {
            return Ok(Vec::from_iter(change_file(path, key, change)?.map(|it| (path.to_owned(), it))));
        }
        database_names(path)?;
        let keys = DirectoryKeys::open(path, Some(key))?;
        keys.keyring()?.map(|it| it.changed(&change.0)).transpose()?;
        let (mut done, mut waiting) = (Vec::new(), Vec::new());
        // The directory's keyring changes after its files. The second round is for databases that were created meanwhile.
        for is_first in [true, false] {
            for file in database_names(path)?.iter().map(|it| path.join(served::file_name(it))) {
                if done.contains(&file) {
                    continue;
                }
                match change_file(&file, key, change) {
                    Ok(reason) => waiting.extend(reason.map(|it| (file.clone(), it))),
                    Err(error) if error.code() == SqlState::UNDEFINED_OBJECT || !file.exists() => {}
                    Err(error) => return Err(about(&file, error)),
                }
                done.push(file);
            }
            if is_first {
                keys.change(&change.0)?;
            }
        }
        Ok(waiting)
    }
}

fn change_file(file: &Path, key: &Key, change: &KeyChange) -> Result<Option<String>> {
    // A server would judge a removal by its own key only.
    unlock(stored_keyring(file)?.as_deref(), Some(&key.credentials()))?
        .map(|it| it.changed(&change.0))
        .transpose()?;
    let database =
        Database::open_with_key(file, &Options { create: false, ..Options::default() }, Some(key))?;
    let waiting = database.change_keys(change)?;
    database.close().map(|()| waiting)
}

/// The stored keyring of a database file; `None` if it is plain.
pub(crate) fn stored_keyring(file: &Path) -> Result<Option<Arc<[u8]>>> {
    let driver = file_driver(file, &Options { read_only: true, threads: false, ..Options::default() })?;
    orrery_drivers::run(
        &*driver,
        Task::new(driver.hooks(), |cx| async move { orrery_store::pages::read_keyring(&cx).await }),
    )
}

/// Errors: 28K01, 28K02, 55000, as when a database is opened.
pub(crate) fn unlock(
    stored: Option<&[u8]>,
    credentials: Option<&Credentials>,
) -> Result<Option<Arc<Keyring>>> {
    match (stored, credentials) {
        (None, None) => Ok(None),
        (Some(_), None) => Err(key_missing("the database")),
        (None, Some(_)) => Err(not_encrypted("the database")),
        (Some(stored), Some(credentials)) => {
            Keyring::unlock(stored, credentials).map(|it| Some(Arc::new(it)))
        }
    }
}
