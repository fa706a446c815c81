//! The replication connection. PostgreSQL ends it when its reader is silent for `wal_sender_timeout`, so a thread answers while the
//! target is busy. That thread reads nothing: what the target cannot take yet stays at the source.
//!
//! - MIGRATE3: the source hears only of positions that the target has committed.

use super::client::Client;
use super::pgoutput;
use super::source::Lsn;
use orrerydb::Result;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const STATUS_PERIOD: Duration = Duration::from_millis(250);
const SILENCE_MAX: Duration = Duration::from_secs(120);

pub struct Stream {
    link: Mutex<Link>,
}

struct Link {
    client: Client,
    committed: Lsn,
    answered: Instant,
    /// How long the reader has waited in vain.
    silence: Duration,
}

impl Stream {
    /// Keeps the source answered for as long as `read` runs.
    pub fn run(client: Client, committed: Lsn, read: impl FnOnce(&Stream) -> Result<()>) -> Result<()> {
        client.set_timeout(Some(STATUS_PERIOD))?;
        let link = Link { client, committed, answered: Instant::now(), silence: Duration::ZERO };
        let stream = &Stream { link: Mutex::new(link) };
        std::thread::scope(|scope| {
            // Dropping the sender ends the thread.
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(STATUS_PERIOD) == Err(RecvTimeoutError::Timeout) {
                    // The reader meets the broken connection too, and reports it.
                    if stream.answer().is_err() {
                        break;
                    }
                }
            });
            read(stream)
        })
    }

    /// The next message, or `None` after a short wait.
    pub fn poll(&self) -> Result<Option<Vec<u8>>> {
        let mut link = self.lock();
        // A waiting reader holds the lock nearly all the time, so it answers too. The reply tells how far the source has read.
        if link.answered.elapsed() >= STATUS_PERIOD {
            link.answered = Instant::now();
            link.send_status(true)?;
        }
        let message = link.client.poll()?;
        link.silence = if message.is_some() { Duration::ZERO } else { link.silence + STATUS_PERIOD };
        match message {
            Some((b'd', data)) => Ok(Some(data)),
            Some(_) => Err(link.client.lost("it ended the stream")),
            None if link.silence > SILENCE_MAX => Err(link.client.lost("it does not answer")),
            None => Ok(None),
        }
    }

    pub fn has_message(&self) -> bool {
        self.lock().client.has_message()
    }

    /// MIGRATE3
    pub fn set_committed(&self, position: Lsn) {
        self.lock().committed = position;
    }

    pub fn answer(&self) -> Result<()> {
        self.lock().send_status(false)
    }

    fn lock(&self) -> MutexGuard<'_, Link> {
        self.link.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Link {
    fn send_status(&mut self, wants_reply: bool) -> Result<()> {
        self.client.send(b'd', &[&pgoutput::status(self.committed, wants_reply)]);
        self.client.flush()
    }
}
