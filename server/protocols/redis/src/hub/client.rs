//! A connection as other connections see it. Its locks are taken last.

use crate::limits::INBOX_BYTES_MAX;
use crate::reply::Reply;
use crate::transaction::Outcome;
use orrery_base::task::lock;
use orrery_engine::Mailbox;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::task::Waker;

#[derive(Default)]
pub(crate) struct Client {
    pub(crate) id: i64,
    pub(crate) has_stale_watch: AtomicBool,
    pub(crate) labels: Mutex<Labels>,
    pub(crate) inbox: Mutex<Inbox>,
}

/// What CLIENT LIST shows.
#[derive(Default)]
pub(crate) struct Labels {
    pub(crate) address: String,
    pub(crate) user: String,
    pub(crate) name: String,
    pub(crate) library: String,
    pub(crate) library_version: String,
    pub(crate) db: i64,
    pub(crate) command: &'static str,
}

#[derive(Default)]
pub(crate) struct Inbox {
    pub(crate) waker: Option<Waker>,
    /// Of its session.
    pub(crate) mailbox: Option<Arc<Mailbox>>,
    /// Of its job.
    pub(crate) outcome: Option<Outcome>,
    pub(crate) messages: Vec<Reply>,
    pub(crate) has_overflowed: bool,
    message_bytes: usize,
}

impl Client {
    /// Changes the inbox, and wakes the connection.
    pub(crate) fn signal(&self, change: impl FnOnce(&mut Inbox)) {
        let mut inbox = lock(&self.inbox);
        change(&mut inbox);
        let waker = inbox.waker.take();
        drop(inbox);
        waker.into_iter().for_each(Waker::wake);
    }

    pub(crate) fn deliver(&self, message: Reply) {
        self.signal(|inbox| {
            inbox.has_overflowed |= inbox.message_bytes > INBOX_BYTES_MAX;
            if !inbox.has_overflowed {
                inbox.message_bytes += message.byte_count();
                inbox.messages.push(message);
            }
        });
    }

    pub(crate) fn take_messages(&self) -> Vec<Reply> {
        let mut inbox = lock(&self.inbox);
        inbox.message_bytes = 0;
        std::mem::take(&mut inbox.messages)
    }
}
