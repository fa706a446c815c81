//! The process's file descriptors: the sockets of all listeners for clients share one limit, and users' temporary files may not take
//! what logins and the databases' logs need.

use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::TempFileQuota;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;

/// Left to the files of databases, the runtime and the listeners.
const RESERVED_COUNT: usize = 128;
/// A connection that has not logged in after so long gives way to a new one, if there is no place left.
const LOGIN_GRACE_MICROS: Micros = 1_000_000;

/// See the module.
pub(crate) struct Descriptors {
    socket_limit: usize,
    /// What the system allows.
    process_limit: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    socket_count: usize,
    temp_file_count: usize,
    last_number: u64,
    /// The connections that have not proved who they are, oldest first: since when, and how each is sent away.
    strangers: BTreeMap<u64, (Micros, oneshot::Sender<()>)>,
}

/// A connection's place, given up when it is dropped.
pub(crate) struct Place {
    descriptors: Arc<Descriptors>,
    number: u64,
}

/// The temporary files of all sessions of one user.
pub(crate) struct UserFiles {
    descriptors: Arc<Descriptors>,
    /// Changed under the lock of the state.
    count: AtomicUsize,
}

impl Descriptors {
    pub(crate) fn new(socket_limit: usize, process_limit: Option<usize>) -> Arc<Descriptors> {
        Arc::new(Descriptors {
            socket_limit,
            process_limit: process_limit.unwrap_or(usize::MAX),
            state: Mutex::default(),
        })
    }

    /// A place for a new connection, if need be that of the oldest stranger. The receiver gets a value when the new one loses it in turn.
    pub(crate) fn place(self: &Arc<Self>, now: Micros) -> Option<(Place, oneshot::Receiver<()>)> {
        let mut state = lock(&self.state);
        if state.socket_count >= self.socket_limit {
            let oldest =
                state.strangers.first_entry().filter(|it| it.get().0.abs_diff(now) >= LOGIN_GRACE_MICROS)?;
            // It may be leaving already.
            let _ = oldest.remove().1.send(());
        }
        (state.socket_count, state.last_number) = (state.socket_count + 1, state.last_number + 1);
        let (number, (send_away, sent_away)) = (state.last_number, oneshot::channel());
        state.strangers.insert(number, (now, send_away));
        Some((Place { descriptors: self.clone(), number }, sent_away))
    }

    /// Connections that have proved who they are.
    pub(crate) fn known_count(&self) -> usize {
        let state = lock(&self.state);
        state.socket_count - state.strangers.len()
    }

    pub(crate) fn for_user(self: &Arc<Self>) -> Arc<UserFiles> {
        Arc::new(UserFiles { descriptors: self.clone(), count: AtomicUsize::new(0) })
    }
}

impl Place {
    /// The client has proved who it is, and keeps its place.
    pub(crate) fn keep(&self) {
        lock(&self.descriptors.state).strangers.remove(&self.number);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut state = lock(&self.descriptors.state);
        state.strangers.remove(&self.number);
        state.socket_count -= 1;
    }
}

impl TempFileQuota for UserFiles {
    /// A user may have three quarters of what everybody else has left.
    fn open(&self) -> Result<()> {
        let (mut state, own) = (lock(&self.descriptors.state), self.count.load(Ordering::Relaxed));
        let taken = RESERVED_COUNT + state.socket_count + state.temp_file_count - own;
        if own >= self.descriptors.process_limit.saturating_sub(taken) / 4 * 3 {
            let message = format!("the user has too many temporary files open ({own})");
            return Err(Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message)
                .with_hint("Close cursors, raise work_mem, or raise the server's limit on open files."));
        }
        state.temp_file_count += 1;
        self.count.store(own + 1, Ordering::Relaxed);
        Ok(())
    }

    fn close(&self) {
        let mut state = lock(&self.descriptors.state);
        state.temp_file_count -= 1;
        self.count.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stranger_gives_way_after_its_grace_and_a_client_never() {
        let descriptors = Descriptors::new(2, None);
        let ((client, _), (stranger, mut sent_away)) =
            (descriptors.place(0).unwrap(), descriptors.place(5).unwrap());
        client.keep();
        assert!(descriptors.place(LOGIN_GRACE_MICROS).is_none());
        let (next, _) = descriptors.place(5 + LOGIN_GRACE_MICROS).unwrap();
        assert_eq!(sent_away.try_recv(), Ok(()));
        drop(stranger);
        next.keep();
        assert!(descriptors.place(9 * LOGIN_GRACE_MICROS).is_none());
    }

    #[test]
    fn one_users_temporary_files_leave_some_to_the_next() {
        let descriptors = Descriptors::new(2, Some(RESERVED_COUNT + 160));
        let (ann, bob) = (descriptors.for_user(), descriptors.for_user());
        let fill = |user: &UserFiles| (0..).take_while(|_| user.open().is_ok()).count();
        assert_eq!((fill(&ann), fill(&bob)), (120, 30));
        bob.close();
        assert_eq!(fill(&bob), 1);
    }
}
