//! What reaches a session from outside: notifications, and requests to cancel its statement or to end.

use orrery_base::task::{Cancel, lock};
use orrery_base::{Error, SqlState};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// What a session may leave untaken before it is ended: it must not lose any, nor hold up those who send them.
const QUEUE_BYTES_MAX: usize = 64 << 20;

/// What NOTIFY sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// The session that sent it.
    pub sender: u64,
    pub channel: String,
    pub payload: String,
}

/// See the module. Anybody may put something in; one task, the session's owner, waits for it.
#[derive(Default)]
pub struct Mailbox {
    pub(crate) cancel: Cancel,
    contents: Mutex<Contents>,
}

#[derive(Default)]
struct Contents {
    notifications: Vec<Arc<Notification>>,
    bytes: usize,
    /// Why the session is to end now.
    end: Option<Error>,
    is_draining: bool,
    waker: Option<Waker>,
}

impl Mailbox {
    /// 57P01
    pub fn shutdown() -> Error {
        Error::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
    }

    /// Cancels the statement that runs, if one does.
    pub fn cancel(&self) {
        self.cancel.cancel();
    }

    /// Ends the session, whatever it does.
    pub fn terminate(&self) {
        self.change(|contents| contents.end = Some(Mailbox::shutdown()));
        self.cancel();
    }

    /// Ends the session once it is idle outside a transaction.
    pub fn drain(&self) {
        self.change(|contents| contents.is_draining = true);
    }

    /// Why the session is to end now, if it is.
    pub fn end(&self) -> Option<Error> {
        lock(&self.contents).end.clone()
    }

    /// Waits for [`Mailbox::end`]. The waker hears of everything else that arrives, too.
    pub fn poll_end(&self, waker: &Waker) -> Poll<Error> {
        let mut contents = lock(&self.contents);
        contents.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        contents.end.clone().map_or(Poll::Pending, Poll::Ready)
    }

    /// Whether there is something for a session that is idle.
    pub fn has_news(&self) -> bool {
        let contents = lock(&self.contents);
        contents.is_draining || !contents.notifications.is_empty()
    }

    /// See [`Mailbox::drain`].
    pub fn is_draining(&self) -> bool {
        lock(&self.contents).is_draining
    }

    /// The notifications that came, oldest first.
    pub fn take_notifications(&self) -> Vec<Arc<Notification>> {
        let mut contents = lock(&self.contents);
        contents.bytes = 0;
        std::mem::take(&mut contents.notifications)
    }

    pub(crate) fn deliver(&self, notification: &Arc<Notification>) {
        self.change(|contents| {
            let bytes = size_of::<Notification>() + notification.channel.len() + notification.payload.len();
            contents.bytes = contents.bytes.saturating_add(bytes);
            if contents.bytes <= QUEUE_BYTES_MAX {
                return contents.notifications.push(notification.clone());
            }
            let message = "terminating connection because it does not take its notifications";
            contents.end = Some(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        });
    }

    fn change(&self, change: impl FnOnce(&mut Contents)) {
        let mut contents = lock(&self.contents);
        change(&mut contents);
        let waker = contents.waker.clone();
        drop(contents);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}
