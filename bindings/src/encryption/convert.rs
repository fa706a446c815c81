//! Encrypts or decrypts a closed database. A checked copy takes the file's place in one rename, so a kill at any step leaves
//! the old file or the new one.

use super::files::stored_keyring;
use super::{DirectoryKeys, Key};
use crate::backup::{Part, parent_of, refused, with_suffix};
use crate::database::{Database, Options, open_file};
use crate::directory::{about, database_names};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::files::{log_dir_of, sync_dir};
use orrery_drivers::os;
use orrery_drivers::served;
use orrery_store::Encryption;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::path::Path;

impl Database {
    /// Encrypts a database file or a data directory that nobody has open. It needs space for a copy, and keeps no history
    /// for time travel. Errors: 55000 if the file is encrypted already, or a cluster's node; 55006.
    pub fn encrypt(path: impl AsRef<Path>, key: &Key) -> Result<()> {
        convert(path.as_ref(), key, true)
    }

    /// The reverse of [`Database::encrypt`].
    pub fn decrypt(path: impl AsRef<Path>, key: &Key) -> Result<()> {
        convert(path.as_ref(), key, false)
    }
}

fn convert(path: &Path, key: &Key, encrypts: bool) -> Result<()> {
    let from = (!encrypts).then(|| key.encryption());
    if !path.is_dir() {
        return match stored_keyring(path)? {
            Some(_) if encrypts => Err(wrong_state("the database is encrypted already")),
            _ => convert_file(path, from, encrypts.then(|| key.encryption())),
        };
    }
    let _lock = lock(path, File::open(path))?;
    let mut files = Vec::new();
    for file in database_names(path)?.iter().map(|it| path.join(served::file_name(it))) {
        if stored_keyring(&file).map_err(|error| about(&file, error))?.is_some() != encrypts {
            fold_log(&file, from.clone()).map_err(|error| about(&file, error))?;
            files.push(file);
        }
    }
    DirectoryKeys::convert(path, key, encrypts, |keyring| {
        let to = keyring.map(Encryption::from);
        files.iter().try_for_each(|file| {
            convert_file(file, from.clone(), to.clone()).map_err(|error| about(file, error))
        })
    })
}

fn convert_file(path: &Path, from: Option<Encryption>, to: Option<Encryption>) -> Result<()> {
    let path = &path.canonicalize().map_err(|error| refused(path, &error))?;
    fold_log(path, from.clone())?;
    let mut old = lock(path, File::options().write(true).open(path))?;
    if fs::read_dir(log_dir_of(path)).is_ok_and(|mut it| it.next().is_some()) {
        return Err(wrong_state(
            "the database still has a log: the disk is full, or another process uses it",
        ));
    }
    let (part, wipes) = (Part::new(&with_suffix(path, ".converted"))?, to.is_some());
    open_file(path, &Options { read_only: true, ..Options::default() }, from)?.copy_under(&part, to, true)?;
    let mut replace = || {
        give_owner(&part.path, &old.metadata()?);
        os::sync_file(&part.path)?;
        fs::rename(&part.path, path).and_then(|()| sync_dir(parent_of(path)))?;
        // Another name of the old file is somebody's backup.
        let left = old.metadata()?;
        if wipes && os::link_count(&old)? == 0 {
            io::copy(&mut io::repeat(0).take(left.len()), &mut old)?;
        }
        old.sync_all()
    };
    replace().map_err(|error| refused(path, &error))
}

/// Closes the database cleanly, so that it is one file.
fn fold_log(path: &Path, encryption: Option<Encryption>) -> Result<()> {
    let database = crate::database::open_self_contained(
        path,
        &Options { create: false, ..Options::default() },
        encryption,
    )?;
    if database.0.engine("a conversion")?.store().refuse_if_read_only().is_err() {
        return Err(wrong_state("a node of a cluster cannot be converted")
            .with_hint("Start one node after another on an empty directory, with or without a key: it copies the data from the others."));
    }
    // The new file would not know the objects, and they would stay as they are.
    if database.0.engine("a conversion")?.store().pages().has_objects() {
        return Err(wrong_state("a database with tables in object storage cannot be converted")
            .with_hint("Set their tier to cached, and run CHECKPOINT."));
    }
    database.close()
}

/// A file that root makes for a service must belong to the service. Anybody else has no such right, and no such need.
pub(super) fn give_owner(path: &Path, like: &Metadata) {
    drop(os::copy_owner(path, like));
}

fn lock(path: &Path, file: io::Result<File>) -> Result<File> {
    let file = file.map_err(|error| refused(path, &error))?;
    os::try_lock(&file).map(|()| file).map_err(|_| {
        Error::new(SqlState::OBJECT_IN_USE, format!("another process has {} open", path.display()))
    })
}

fn wrong_state(message: &str) -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}
