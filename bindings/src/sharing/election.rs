//! Decides whether this process owns a file or is a guest: when it opens the file, and whenever its owner has gone (OWNER1).

use super::location::Location;
use super::{Owner, Program, SILENCE_MAX, liveness, other_user, proof_of};
use crate::attached::{Line, Peer, Server, closed};
use crate::database::{self, Engine, elsewhere};
use crate::encryption::files::{stored_keyring, unlock};
use crate::{Database, Options};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_cipher::Keyring;
use orrery_drivers::FileDriver;
use orrery_drivers::files::{Signature, socket_of};
use orrery_store::Encryption;
use orrery_wire::attach::{client, sharing};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const RETRY_INTERVAL: Duration = Duration::from_millis(2);
/// For so long after a file was locked, the name in its log's folder may be that of an earlier process.
const SIGNING_TIME: Duration = Duration::from_millis(100);

/// Opens a file as its owner or as a guest. Errors: those of [`Database::open`].
pub(crate) fn open(path: &Path, options: &Options, encryption: Option<Encryption>) -> Result<Database> {
    let mut wait = Wait::new(SIGNING_TIME);
    loop {
        let refusal = match own(path, options, encryption.clone()) {
            Err(error) if error.code() == SqlState::OBJECT_IN_USE => error,
            opened => return opened,
        };
        if let Some(served) = database::attach(path, options, encryption.clone())? {
            return Ok(served);
        }
        let guest = Guest::new(path, options, encryption.clone())
            .map_err(|error| crate::backup::refused(path, &error))?;
        if guest.try_owner(&Arc::default(), &mut wait)?.is_some() {
            if encryption.is_some() && guest.keyring().is_none() {
                return Err(orrery_cipher::not_encrypted("the database"));
            }
            let server = Server::of_guest(
                guest.location.path()?,
                guest,
                encryption.map(|encryption| encryption.credentials),
            );
            return Ok(elsewhere(Engine::Attached(Arc::new(server))));
        }
        wait.pause(&guest.location.path()?, refusal)?;
    }
}

/// Errors: 55006 if the file is locked.
fn own(path: &Path, options: &Options, encryption: Option<Encryption>) -> Result<Database> {
    let (files, can_listen) = FileDriver::open_to_share(path, &database::file_options(options))?;
    let object_store = crate::object_directory_beside(files.path());
    if !can_listen {
        return database::start_on(files, options, encryption, object_store);
    }
    let door = super::door::Door::new(files.path()).map_err(|error| crate::backup::refused(path, &error))?;
    let owner = Owner::listen(door)?;
    match database::start_on(files, options, encryption, object_store) {
        Ok(database) => {
            owner.serve(database.clone());
            database.kept_by(owner)
        }
        Err(error) => owner.close().and(Err(error)),
    }
}

/// What a process needs to reach the owners of a file, and to become one.
pub(crate) struct Guest {
    pub(super) location: Arc<Location>,
    options: Options,
    encryption: Option<Encryption>,
    keyring: Mutex<Option<Arc<Keyring>>>,
    role: Mutex<Role>,
}

enum Role {
    Guest,
    Owner(Database),
    Closed,
}

impl Guest {
    fn new(path: &Path, options: &Options, encryption: Option<Encryption>) -> std::io::Result<Guest> {
        Ok(Guest {
            location: Arc::new(Location::of(path)?),
            options: Options { create: false, ..options.clone() },
            encryption,
            keyring: Mutex::default(),
            role: Mutex::new(Role::Guest),
        })
    }

    /// The database, if this process has taken it over.
    pub(crate) fn owned(&self) -> Option<Database> {
        match &*lock(&self.role) {
            Role::Owner(database) => Some(database.clone()),
            Role::Guest | Role::Closed => None,
        }
    }

    /// Returns what it owns, and takes nothing over any more.
    pub(crate) fn close(&self) -> Option<Database> {
        match std::mem::replace(&mut *lock(&self.role), Role::Closed) {
            Role::Owner(database) => Some(database),
            Role::Guest | Role::Closed => None,
        }
    }

    /// That of an encrypted file, as the last owner has accepted it.
    pub(crate) fn keyring(&self) -> Option<Arc<Keyring>> {
        lock(&self.keyring).clone()
    }

    /// Begins a session with the owner, which this process becomes if there is none. Errors: those of opening.
    pub(crate) fn connect(&self, program: &Arc<Program>) -> Result<Line> {
        // A tool may have taken the file for itself between two owners.
        let mut wait = Wait::new(SILENCE_MAX);
        loop {
            if let Some(line) = self.try_owner(program, &mut wait)? {
                return Ok(line);
            }
            match self.take_over() {
                Err(error) if error.code() == SqlState::OBJECT_IN_USE => {
                    wait.pause(&self.location.path()?, error)?
                }
                taken => {
                    taken?;
                    wait = Wait::new(SILENCE_MAX);
                }
            }
        }
    }

    /// Errors: 55006 if the file has an owner, be it this process.
    fn take_over(&self) -> Result<()> {
        let mut role = lock(&self.role);
        if let Role::Closed = *role {
            return Err(closed());
        }
        let database = own(&self.location.path()?, &self.options, self.encryption.clone())?;
        database.0.owner.iter().try_for_each(|owner| owner.open_door().map(drop))?;
        *role = Role::Owner(database);
        Ok(())
    }

    /// `None` if no owner serves at the moment.
    fn try_owner(&self, program: &Arc<Program>, wait: &mut Wait) -> Result<Option<Line>> {
        let mut outcome = self.log_in(program);
        if outcome.as_ref().is_err_and(|error| error.code() == SqlState::INVALID_PASSWORD) {
            let credentials = self.encryption.as_ref().map(|encryption| &encryption.credentials);
            *lock(&self.keyring) = unlock(stored_keyring(&self.location.path()?)?.as_deref(), credentials)?;
            outcome = self.log_in(program);
        }
        match outcome {
            // An owner that is closing answers, however long its last checkpoint takes.
            Err(error) if error.code() == SqlState::CANNOT_CONNECT_NOW => {
                *wait = Wait::new(wait.exclusive_timeout);
                Ok(None)
            }
            Err(error)
                if matches!(error.code(), SqlState::SERIALIZATION_FAILURE | SqlState::OBJECT_IN_USE) =>
            {
                Ok(None)
            }
            outcome => outcome,
        }
    }

    fn log_in(&self, program: &Arc<Program>) -> Result<Option<Line>> {
        let socket = socket_of(&self.location.path()?);
        let stream = match Line::dial(&socket) {
            Ok(stream) => stream,
            // The socket may be left from a process that was killed, so the lock decides.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::ConnectionRefused | ErrorKind::WouldBlock
                ) =>
            {
                return Ok(None);
            }
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(other_user()),
            Err(error) => return Err(crate::backup::refused(&socket, &error)),
        };
        match stream.peer() {
            Ok(peer) if peer.is_same_user => {}
            Ok(_) => return Err(other_user()),
            Err(_) => return Ok(None),
        }
        let proof = self.keyring().as_deref().map(proof_of).unwrap_or_default();
        let startup = client::startup(
            orrery_types::names::DATABASE_NAME,
            &format!("{} {} {proof}", sharing::VERSION, self.location.identity),
        );
        let line =
            Line::open(stream, Peer::Owner { file: self.location.clone() }, &startup, program.clone())?;
        program
            .introduction(self.options.durability)
            .iter()
            .try_for_each(|request| line.request::<()>(request, false))?;
        Ok(Some(line))
    }
}

/// The wait for a process that has locked the file, and does not serve it yet or any more.
struct Wait {
    since: Instant,
    exclusive_since: Option<Instant>,
    exclusive_timeout: Duration,
}

impl Wait {
    fn new(exclusive_timeout: Duration) -> Wait {
        Wait { since: Instant::now(), exclusive_since: None, exclusive_timeout }
    }

    /// Errors: `refusal`, or 08006 if that process has said that it would serve.
    fn pause(&mut self, file: &Path, refusal: Error) -> Result<()> {
        let is_late = self.since.elapsed() > SILENCE_MAX;
        let is_shared = Signature::of(file).map(|signature| signature.is_shared);
        // Any other failure means that the owner has just left.
        if is_shared == Some(true)
            && Signature::ask_for_socket(file).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        {
            return Err(other_user());
        }
        match is_shared {
            Some(true) if is_late => return Err(liveness::stopped(file)),
            None if is_late => return Err(refusal),
            Some(false)
                if self.exclusive_since.get_or_insert_with(Instant::now).elapsed()
                    > self.exclusive_timeout =>
            {
                return Err(refusal);
            }
            _ => std::thread::sleep(RETRY_INTERVAL),
        }
        Ok(())
    }
}
