//! An owner makes its socket only when somebody asks for it, because some programs fail to copy a folder that has one.

use orrery_base::task::lock;
use orrery_drivers::files::{Signature, socket_of};
use orrery_drivers::served;
use orrery_drivers::sockets::Listener;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Door {
    pub(super) file: PathBuf,
    pub(super) identity: String,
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
    pub(super) fn new(file: PathBuf) -> io::Result<Door> {
        Ok(Door {
            identity: served::identity(&file)?,
            file,
            state: Mutex::new(State::Unwanted),
            changed: Condvar::new(),
        })
    }

    /// Makes the socket, unless it was made before.
    pub(super) fn open(&self) -> io::Result<()> {
        let mut state = lock(&self.state);
        if let State::Unwanted = *state {
            *state = State::Listening(Arc::new(Listener::bind(&self.socket()?)?));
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
            if Signature::is_socket_wanted(&self.file) {
                // The next round tries again, and the guest reports a timeout.
                drop(self.open());
            }
        }
    }

    pub(super) fn stop(&self) {
        if let State::Listening(listener) = std::mem::replace(&mut *lock(&self.state), State::Stopped) {
            listener.stop();
        }
        self.changed.notify_all();
    }

    /// Errors: the file's name has come to mean another, whose socket this would be.
    fn socket(&self) -> io::Result<PathBuf> {
        if served::identity(&self.file)? == self.identity {
            Ok(socket_of(&self.file))
        } else {
            Err(io::ErrorKind::NotFound.into())
        }
    }
}
