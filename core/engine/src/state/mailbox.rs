//! A session's mailbox: notifications from other sessions, and requests to cancel its statement or to
//! terminate it.

use orrery_base::task::{Cancel, lock};
use orrery_base::{Error, SqlState};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// A session whose unread notifications exceed this size is terminated, because none may be lost and senders
/// must not block.
const QUEUE_BYTES_MAX: usize = 64 << 20;

/// A message sent by NOTIFY.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// The session that sent it.
    pub sender: u64,
    pub channel: String,
    pub payload: String,
}

/// Any thread may deliver to a mailbox. Only the task that owns the session waits on it.
#[derive(Default)]
pub struct Mailbox {
    pub(crate) cancel: Cancel,
    pub(crate) notices: super::notices::Notices,
    contents: Mutex<Contents>,
}

#[derive(Default)]
struct Contents {
    notifications: Vec<Arc<Notification>>,
    bytes: usize,
    /// The reason why the session must terminate.
    end: Option<Error>,
    is_draining: bool,
    drain_reason: Option<Error>,
    has_lost_leader: bool,
    cancel_count: u64,
    waker: Option<Waker>,
}

impl Mailbox {
    /// How long a session that was told to end may take to finish a commit, so that its client learns the outcome.
    pub const COMMIT_GRACE_MICROS: u64 = 3_000_000;

    /// 57P01
    pub fn shutdown() -> Error {
        Error::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
    }

    /// Cancels the statement that runs, if one does.
    pub fn cancel(&self) {
        self.change(|contents| contents.cancel_count += 1);
        self.cancel.cancel();
    }

    /// Grows with each [`Mailbox::cancel`]. It shows one that came between two tasks of a statement.
    pub fn cancel_count(&self) -> u64 {
        lock(&self.contents).cancel_count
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

    /// Like [`Mailbox::drain`], with the error that the client gets.
    pub fn drain_because(&self, reason: Error) {
        lock(&self.contents).drain_reason = Some(reason);
        self.drain();
    }

    /// The error with which a drained session ends.
    pub fn drain_reason(&self) -> Error {
        lock(&self.contents).drain_reason.clone().unwrap_or_else(Mailbox::shutdown)
    }

    /// Tells the session that its node no longer leads the cluster.
    pub fn lose_leader(&self) {
        self.change(|contents| contents.has_lost_leader = true);
    }

    /// Whether [`Mailbox::lose_leader`] was called since the last time.
    pub fn take_lost_leader(&self) -> bool {
        std::mem::take(&mut lock(&self.contents).has_lost_leader)
    }

    /// Returns the reason why the session must terminate, if there is one.
    pub fn end(&self) -> Option<Error> {
        lock(&self.contents).end.clone()
    }

    /// Polls [`Mailbox::end`]. Every other delivery also wakes the waker.
    pub fn poll_end(&self, waker: &Waker) -> Poll<Error> {
        let mut contents = lock(&self.contents);
        contents.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
        contents.end.clone().map_or(Poll::Pending, Poll::Ready)
    }

    /// Whether an idle session has notifications to send or must drain.
    pub fn has_news(&self) -> bool {
        let contents = lock(&self.contents);
        contents.is_draining || contents.has_lost_leader || !contents.notifications.is_empty()
    }

    /// See [`Mailbox::drain`].
    pub fn is_draining(&self) -> bool {
        lock(&self.contents).is_draining
    }

    /// Takes the pending notifications, oldest first.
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
