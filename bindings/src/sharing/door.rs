//! An owner makes its socket only when somebody asks for it, because some programs fail to copy a folder that has one.

use super::location::Location;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_drivers::files::{Signature, socket_of};
use orrery_drivers::sockets::Listener;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Door {
    pub(super) location: Location,
    state: Mutex<State>,
    changed: Condvar,
}

enum State {
    Unwanted,
    Listening(Arc<Listener>),
    Stopped,
}

impl Door {
    /// The caller has the file's lock.
    pub(super) fn new(file: &Path) -> io::Result<Door> {
        Ok(Door {
            location: Location::of(file)?,
            state: Mutex::new(State::Unwanted),
            changed: Condvar::new(),
        })
    }

    /// Makes the socket, unless it was made before. Returns where the file is.
    pub(super) fn open(&self) -> Result<PathBuf> {
        let file = self.location.path()?;
        self.listen_beside(&file).map_err(|error| crate::backup::refused(&file, &error))?;
        Ok(file)
    }

    fn listen_beside(&self, file: &Path) -> io::Result<()> {
        let mut state = lock(&self.state);
        if let State::Unwanted = *state {
            *state = State::Listening(Arc::new(Listener::bind(&socket_of(file))?));
            self.changed.notify_all();
        }
        Ok(())
    }

    /// Opens it when a guest asks. Returns `None` after [`Door::stop`].
    pub(super) fn wait_until_open(&self) -> Option<Arc<Listener>> {
        loop {
            let is_unwanted = |state: &mut State| matches!(state, State::Unwanted);
            let (state, _) = self
                .changed
                .wait_timeout_while(lock(&self.state), POLL_INTERVAL, is_unwanted)
                .unwrap_or_else(PoisonError::into_inner);
            match &*state {
                State::Listening(listener) => return Some(listener.clone()),
                State::Stopped => return None,
                State::Unwanted => drop(state),
            }
            if let Ok(file) = self.location.path()
                && Signature::is_socket_wanted(&file)
                && let Err(reason) = self.listen_beside(&file)
            {
                // If this fails too, the guest reports its timeout without the reason.
                drop(Signature::report_no_socket(&file, &reason));
            }
        }
    }

    pub(super) fn stop(&self) {
        if let State::Listening(listener) = std::mem::replace(&mut *lock(&self.state), State::Stopped) {
            listener.stop();
        }
        self.changed.notify_all();
    }
}
