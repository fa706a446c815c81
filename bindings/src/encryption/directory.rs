//! The keys of a server's data directory. Its file `keys` is an empty envelope, whose keyring gives new databases their
//! slots and encrypts the roles and the archive.
//!
//! The server and `orrery key` both write the roles, so each holds the lock of `keys.lock` meanwhile.

use super::Key;
use super::files::{stored_keyring, unlock};
use crate::backup::refused;
use orrery_base::{Error, Result};
use orrery_cipher::{Credentials, KeyChange, Keyring, is_envelope, keyring_of_envelope, open_envelope};
use orrery_drivers::files::sync_dir;
use orrery_drivers::served::{self, ROLES_FILE};
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

const KEYS_FILE: &str = "keys";
const LOCK_FILE: &str = "keys.lock";

/// Reads and writes what a data directory has beside its databases, encrypted or not.
#[doc(hidden)]
#[derive(Clone)]
pub struct DirectoryKeys {
    path: PathBuf,
    pub credentials: Option<Credentials>,
}

impl DirectoryKeys {
    /// With a key, a directory without databases becomes encrypted. Errors: 28K01, 28K02, 55000.
    pub fn open(path: &Path, key: Option<&Key>) -> Result<DirectoryKeys> {
        let keys = DirectoryKeys { path: path.to_owned(), credentials: key.map(Key::credentials) };
        let stored = DirectoryKeys::stored(path)?;
        let keyring = match &keys.credentials {
            Some(credentials) if stored.is_none() && first_keyring(path).is_none() => {
                Some(Arc::new(Keyring::create(credentials)))
            }
            credentials => unlock(stored.as_deref(), credentials.as_ref())?,
        };
        if let Some(keyring) = keyring.filter(|_| !path.join(KEYS_FILE).exists()) {
            keys.write(KEYS_FILE, &[], Some(&keyring.for_copy()))?;
        }
        Ok(keys)
    }

    /// The current keyring, which `orrery key` may change at any time.
    pub fn keyring(&self) -> Result<Option<Arc<Keyring>>> {
        match &self.credentials {
            Some(credentials) => unlock(DirectoryKeys::stored(&self.path)?.as_deref(), Some(credentials)),
            None => Ok(None),
        }
    }

    /// When the keyring last changed.
    pub fn changed_at(&self) -> Option<SystemTime> {
        self.credentials.as_ref().and_then(|_| self.path.join(KEYS_FILE).metadata().ok()?.modified().ok())
    }

    pub fn read_roles(&self) -> Result<Option<Vec<u8>>> {
        read(&self.path.join(ROLES_FILE))?
            .map(|it| open_envelope(self.credentials.as_ref(), ROLES_FILE, it))
            .transpose()
    }

    pub fn write_roles(&self, roles: &[u8]) -> Result<()> {
        let _lock = self.credentials.as_ref().map(|_| self.lock()).transpose()?;
        self.write(ROLES_FILE, roles, self.keyring()?.as_deref())
    }

    /// Copies a database of the server that has this directory, under the same keys.
    pub fn copy_database(&self, from: &Path, to: &Path) -> Result<()> {
        crate::backup::backup_file(from, to, self.credentials.clone().map(Into::into)).map(drop)
    }

    /// Opens what [`DirectoryKeys::copy_database`] has made.
    pub fn open_copy(&self, path: &Path, options: &crate::Options) -> Result<crate::Database> {
        crate::database::open_file(path, options, self.credentials.clone().map(Into::into))
    }

    /// The stored keyring. A directory that a backup or a restore made has only that of its databases.
    pub(super) fn stored(path: &Path) -> Result<Option<Arc<[u8]>>> {
        let file = path.join(KEYS_FILE);
        let Some(bytes) = read(&file)? else { return Ok(first_keyring(path).flatten()) };
        let damaged = || {
            Error::corrupt(format!("{} is damaged", file.display()))
                .with_hint("Remove it: it is made again from the databases.")
        };
        keyring_of_envelope(&bytes).map(|it| Some(it.0)).ok_or_else(damaged)
    }

    pub(super) fn change(&self, change: &KeyChange) -> Result<()> {
        let _lock = self.lock()?;
        let keyring =
            self.keyring()?.map(|it| it.changed(change)).transpose()?.map(|it| it.without_older_keys());
        self.read_roles()?.map_or(Ok(()), |roles| self.write(ROLES_FILE, &roles, keyring.as_ref()))?;
        self.write(KEYS_FILE, &[], keyring.as_ref())
    }

    /// Converts a directory, with `databases` for those. `keys` is there from the first step of an encryption to the last of
    /// a decryption, and the roles are plain meanwhile, so no server starts on a directory that is half converted.
    pub(super) fn convert(
        path: &Path,
        key: &Key,
        encrypts: bool,
        databases: impl FnOnce(Option<Arc<Keyring>>) -> Result<()>,
    ) -> Result<()> {
        let keys = DirectoryKeys { path: path.to_owned(), credentials: Some(key.credentials()) };
        if encrypts && DirectoryKeys::stored(path)?.is_none() {
            keys.write(KEYS_FILE, &[], Some(&Keyring::create(&key.credentials())))?;
        }
        let keyring = DirectoryKeys::open(path, Some(key))?.keyring()?.filter(|_| encrypts);
        let roles = match read(&path.join(ROLES_FILE))? {
            Some(bytes) if is_envelope(&bytes) => keys.read_roles()?,
            plain => plain,
        };
        let write_roles =
            || roles.as_ref().map_or(Ok(()), |roles| keys.write(ROLES_FILE, roles, keyring.as_deref()));
        if encrypts {
            return databases(keyring.clone()).and_then(|()| write_roles());
        }
        write_roles().and_then(|()| databases(None))?;
        fs::remove_file(path.join(KEYS_FILE))
            .and_then(|()| sync_dir(path))
            .map_err(|error| refused(path, &error))
    }

    fn write(&self, name: &str, content: &[u8], keyring: Option<&Keyring>) -> Result<()> {
        let bytes = keyring.map_or_else(|| content.to_vec(), |it| it.envelope(name, content));
        let path = self.path.join(name);
        let write = || {
            let mut file = self.create(&path.with_extension("part"))?;
            file.write_all(&bytes).and_then(|()| file.sync_all())?;
            fs::rename(path.with_extension("part"), &path).and_then(|()| sync_dir(&self.path))
        };
        let failed = |error| Error::from(orrery_drivers::files::disk_error(&error));
        write().map_err(|error| {
            failed(error).reworded(|why| format!("could not write {}: {why}", path.display()))
        })
    }

    fn lock(&self) -> Result<File> {
        let path = self.path.join(LOCK_FILE);
        self.create(&path).and_then(|file| file.lock().map(|()| file)).map_err(|error| refused(&path, &error))
    }

    fn create(&self, path: &Path) -> std::io::Result<File> {
        let file = orrery_drivers::os::options_with_mode(0o600)
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)?;
        if self.credentials.is_some() {
            super::convert::give_owner(path, &self.path.metadata()?);
        }
        Ok(file)
    }
}

/// The stored keyring of the first database that can be read.
fn first_keyring(path: &Path) -> Option<Option<Arc<[u8]>>> {
    served::database_names(path)
        .ok()?
        .iter()
        .find_map(|name| stored_keyring(&path.join(served::file_name(name))).ok())
}

fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some).map_err(|error| refused(path, &error)),
    }
}
