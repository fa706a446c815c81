//! Tells an owner that is busy from one that is stopped, while a guest waits for it.

use super::Location;
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::files::{Signature, socket_of};
use orrery_drivers::sockets::{Socket, is_transient};
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// How long an owner may take to answer a ping.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(5);
const PING_INTERVAL: Duration = Duration::from_millis(250);
const PING_WAIT: Duration = Duration::from_millis(5);

/// It lasts for one wait.
pub(crate) struct Liveness<'l> {
    file: &'l Location,
    cancel_request: &'l [u8],
    heard: Instant,
    pinged: Option<Instant>,
    ping: Option<Socket>,
}

impl<'l> Liveness<'l> {
    pub(crate) fn new(file: &'l Location, cancel_request: &'l [u8]) -> Self {
        Liveness { file, cancel_request, heard: Instant::now(), pinged: None, ping: None }
    }

    /// Call it whenever a short wait has passed in vain. Errors: 40001 if the owner is gone, 08006 if it is stopped.
    pub(crate) fn check(&mut self) -> Result<()> {
        if self.heard.elapsed() < PING_INTERVAL {
            return Ok(());
        }
        let pinged = *self.pinged.get_or_insert_with(Instant::now);
        match self.read_pong() {
            Err(error) if is_transient(&error) && pinged.elapsed() < SILENCE_MAX => Ok(()),
            Err(error) if is_transient(&error) => Err(stopped(&self.file.last_path())),
            // A child that the owner has forked just as it accepted this session may keep that socket open.
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::UnexpectedEof) => {
                Err(super::cut_off())
            }
            // Other errors, as of a folder that was deleted, say nothing about the owner.
            Ok(()) | Err(_) => {
                *self = Liveness::new(self.file, self.cancel_request);
                Ok(())
            }
        }
    }

    fn read_pong(&mut self) -> io::Result<()> {
        let ping = match self.ping.take() {
            Some(ping) => ping,
            None => {
                let ping = Socket::connect(&socket_of(&self.file.last_path()), PING_WAIT)?;
                (&*ping).write_all(&orrery_wire::attach::sharing::ping(self.cancel_request))?;
                ping
            }
        };
        (&**self.ping.insert(ping)).read_exact(&mut [0])
    }
}

/// 08006
pub(super) fn stopped(file: &Path) -> Error {
    let message = format!(
        "timed out: {} owns database {} and has not answered for {} s",
        Signature::name_of(file),
        file.display(),
        SILENCE_MAX.as_secs()
    );
    Error::new(SqlState::CONNECTION_FAILURE, message)
        .with_hint("It may be stopped, as by Ctrl-Z or a debugger. Let it go on, or end it.")
}
