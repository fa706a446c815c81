//! A database that another process has open: `orrery serve`, or the owner of a [shared](crate::sharing) file. Each connection is a session
//! there, with a socket of its own. The messages are those of [`orrery_wire::attach`].

mod line;
mod session;

pub(crate) use line::{Handle, Line, Peer};
pub(crate) use session::Session;

use crate::encryption::files::{stored_keyring, unlock};
use crate::sharing::{Guest, Program};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_cipher::{Credentials, KeyChange, Keyring};
use orrery_drivers::{Birth, served};
use orrery_store::{CheckFinding, CheckSummary};
use orrery_wire::attach::sharing::Request;
use orrery_wire::attach::{Call, client};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::{fs, io};

/// The way to the server of one database.
pub(crate) struct Server {
    /// Without symbolic links.
    pub(crate) file: PathBuf,
    /// Set if the file has an owner instead of a server.
    pub(crate) guest: Option<Guest>,
    /// Only a backup needs them: the server's system user may connect without a key.
    credentials: Option<Credentials>,
    /// `None` once the database is closed.
    lines: Mutex<Option<Vec<Weak<Line>>>>,
    birth: Birth,
}

impl Server {
    /// The server that has this file; `None` when none does. Errors: its refusal.
    pub(crate) fn find(file: &Path) -> Result<Option<Server>> {
        let Ok(file) = file.canonicalize() else { return Ok(None) };
        let server = Server {
            file,
            guest: None,
            credentials: None,
            lines: Mutex::new(Some(Vec::new())),
            birth: Birth::here(),
        };
        match server.connect() {
            Ok(_) => Ok(Some(server)),
            Err(error) if error.code() == SqlState::CONNECTION_FAILURE => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn of_guest(file: PathBuf, guest: Guest, credentials: Option<Credentials>) -> Server {
        Server {
            file,
            guest: Some(guest),
            credentials,
            lines: Mutex::new(Some(Vec::new())),
            birth: Birth::here(),
        }
    }

    /// Those of the database's file.
    pub(crate) fn permissions(&self) -> u32 {
        fs::metadata(&self.file).map_or(0o600, |found| found.mode() & 0o777)
    }

    /// Has the server hold a snapshot, whose pieces the handle gives.
    pub(crate) fn begin_backup(self: &Arc<Self>) -> Result<Handle> {
        Session::new(self, Program::default())
            .on_line(|line| Ok(line.handle(line.call(&Call::Backup, None)?)))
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
        self.connect()?.call_that_commits(&call, None, || self.guest.is_some())
    }

    /// Asks the owner something that commits nothing.
    pub(crate) fn request<T: orrery_wire::attach::Codec>(self: &Arc<Self>, request: &Request) -> Result<T> {
        Session::new(self, Program::default()).request(request, false)
    }

    pub(crate) fn check(self: &Arc<Self>, only_damage: bool) -> Result<(CheckSummary, Vec<CheckFinding>)> {
        let (counts, findings): (Vec<u64>, Vec<(String, String)>) =
            self.request(&Request::Check { only_damage })?;
        let [tree_count, entry_count, page_count, free_unit_count, held_unit_count, finding_count] =
            counts[..]
        else {
            return Err(Error::internal("the summary of a check lacks counts"));
        };
        let findings = findings.into_iter().map(|(place, message)| CheckFinding { place, message });
        Ok((
            CheckSummary {
                tree_count,
                entry_count,
                page_count,
                free_unit_count,
                held_unit_count,
                finding_count,
            },
            findings.collect(),
        ))
    }

    /// Ends all sessions, and returns the database if this process has taken it over.
    pub(crate) fn close(&self) -> Option<crate::Database> {
        let lines = lock(&self.lines).take();
        for line in lines.iter().flatten().filter_map(Weak::upgrade) {
            line.end(closed());
        }
        self.guest.as_ref()?.close()
    }

    /// Errors: 08006 when no server of this file answers; 57P03; the server's refusal.
    pub(crate) fn connect(&self) -> Result<Arc<Line>> {
        self.connect_for(&Arc::default())
    }

    pub(crate) fn check_open(&self) -> Result<()> {
        if self.birth.is_inherited() {
            return Err(crate::database::inherited());
        }
        lock(&self.lines).as_ref().map(drop).ok_or_else(closed)
    }

    fn log_in(&self, program: &Arc<Program>) -> Result<Line> {
        let (socket, startup) = self.address().map_err(lost)?;
        Line::open(Line::dial(&socket).map_err(lost)?, Peer::Server { socket }, &startup, program.clone())
            .map_err(|error| match error.code() {
                SqlState::OBJECT_IN_USE | SqlState::PROTOCOL_VIOLATION => lost(error.message()),
                _ => error,
            })
    }

    fn connect_for(&self, program: &Arc<Program>) -> Result<Arc<Line>> {
        self.check_open()?;
        let line = self.guest.as_ref().map_or_else(|| self.log_in(program), |guest| guest.connect(program));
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

pub(crate) fn closed() -> Error {
    Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed")
}
