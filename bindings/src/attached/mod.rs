//! A database that `orrery serve` has open, used through the server's Unix socket. Each connection is a session there, with a socket of its
//! own. The messages are those of [`orrery_wire::attach`].

mod line;
mod session;

pub(crate) use line::Handle;
pub(crate) use session::Session;

use crate::encryption::files::{stored_keyring, unlock};
use line::Line;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_cipher::{Credentials, KeyChange, Keyring};
use orrery_drivers::served;
use orrery_wire::attach::{Call, client};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::{fs, io};

/// The way to the server of one database.
pub(crate) struct Server {
    /// Without symbolic links.
    file: PathBuf,
    /// Only a backup needs them: the server's system user may connect without a key.
    credentials: Option<Credentials>,
    /// `None` once the database is closed.
    lines: Mutex<Option<Vec<Weak<Line>>>>,
}

impl Server {
    /// The server that has this file; `None` when none does. Errors: its refusal.
    pub(crate) fn find(file: &Path) -> Result<Option<Server>> {
        let Ok(file) = file.canonicalize() else { return Ok(None) };
        let server = Server { file, credentials: None, lines: Mutex::new(Some(Vec::new())) };
        match server.connect() {
            Ok(_) => Ok(Some(server)),
            Err(error) if error.code() == SqlState::CONNECTION_FAILURE => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Those of the database's file.
    pub(crate) fn permissions(&self) -> u32 {
        fs::metadata(&self.file).map_or(0o600, |found| found.mode() & 0o777)
    }

    /// Has the server hold a snapshot, whose pieces the handle gives.
    pub(crate) fn begin_backup(&self) -> Result<Handle> {
        let line = self.connect()?;
        Ok(line.handle(line.call(&Call::Backup, None)?))
    }

    /// Errors: 28K02, 55000.
    pub(crate) fn with_credentials(mut self, credentials: Option<Credentials>) -> Result<Server> {
        self.credentials = credentials;
        if self.credentials.is_some() {
            self.keyring()?;
        }
        Ok(self)
    }

    pub(crate) fn keyring(&self) -> Result<Option<Arc<Keyring>>> {
        unlock(stored_keyring(&self.file)?.as_deref(), self.credentials.as_ref())
    }

    pub(crate) fn change_keys(&self, change: &KeyChange) -> Result<Option<String>> {
        let call = match change.clone() {
            KeyChange::Add { name, secret, salt } => Call::AddKey {
                name,
                secret: secret.expose().to_vec(),
                is_passphrase: secret.is_passphrase(),
                salt,
            },
            KeyChange::Remove { name } => Call::RemoveKey { name },
            KeyChange::Rotate => Call::RotateKey,
        };
        self.connect()?.call(&call, None)
    }

    /// Ends all sessions.
    pub(crate) fn close(&self) {
        let lines = lock(&self.lines).take();
        for line in lines.iter().flatten().filter_map(Weak::upgrade) {
            line.end(closed());
        }
    }

    /// Errors: 08006 when no server of this file answers; 57P03; the server's refusal.
    fn connect(&self) -> Result<Arc<Line>> {
        let (socket, startup) = self.address().map_err(lost)?;
        let line = Line::open(socket, &startup).map_err(|error| match error.code() {
            SqlState::OBJECT_IN_USE | SqlState::PROTOCOL_VIOLATION => lost(error.message()),
            _ => error,
        });
        let (line, mut lines) = (Arc::new(line?), lock(&self.lines));
        let lines = lines.as_mut().ok_or_else(closed)?;
        lines.retain(|it| it.strong_count() > 0);
        lines.push(Arc::downgrade(&line));
        Ok(line)
    }

    /// The socket, which may be another after a restart, and what to say there first.
    fn address(&self) -> io::Result<(PathBuf, Vec<u8>)> {
        let name = served::database_name(&self.file).ok_or(io::ErrorKind::NotFound)?;
        let link = self.file.with_file_name(served::SOCKET_LINK);
        // The link's own path may be too long for a socket's address.
        let socket = fs::read_link(&link)?;
        // Anybody can put a socket where a server has left its own.
        if fs::symlink_metadata(&socket)?.uid() != fs::symlink_metadata(&link)?.uid() {
            return Err(io::Error::other("its socket belongs to another user"));
        }
        Ok((socket, client::startup(&name, &served::identity(&self.file)?)))
    }
}

fn lost(why: impl std::fmt::Display) -> Error {
    Error::new(SqlState::CONNECTION_FAILURE, format!("no connection to the server of this database: {why}"))
        .with_hint("Open the database again.")
}

fn closed() -> Error {
    Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed")
}
