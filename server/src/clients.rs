//! The clients that are in: how many, whose, and how each is reached.

use crate::config::Config;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Credentials, Mailbox, MemoryQuota};
use orrery_wire::CancelKey;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Connections beyond the limit that superusers get, to see to a server that is full.
pub(crate) const RESERVED_COUNT: usize = 3;

#[derive(Default)]
pub(crate) struct Clients(Mutex<State>);

#[derive(Default)]
struct State {
    by_number: BTreeMap<u64, Entry>,
    last_number: u64,
    users: BTreeMap<String, User>,
}

/// What others know of a client.
pub(crate) struct Entry {
    pub(crate) key: CancelKey,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) mailbox: Arc<Mailbox>,
}

struct User {
    connection_count: usize,
    quota: Option<Arc<MemoryQuota>>,
}

/// A client's place among them, given up when it is dropped.
pub(crate) struct Seat {
    clients: Arc<Clients>,
    number: u64,
    pub(crate) quota: Option<Arc<MemoryQuota>>,
}

impl Clients {
    /// Errors: 53300.
    pub(crate) fn seat(self: &Arc<Self>, entry: Entry, role: &Credentials, config: &Config) -> Result<Seat> {
        let mut state = lock(&self.0);
        let reserved = if role.is_superuser { RESERVED_COUNT } else { 0 };
        if state.by_number.len() >= config.max_connections + reserved {
            return Err(Error::new(SqlState::TOO_MANY_CONNECTIONS, "sorry, too many clients already"));
        }
        let count = state.users.get(&entry.user).map_or(0, |user| user.connection_count);
        if !role.is_superuser && role.connection_limit.is_some_and(|limit| count >= limit as usize) {
            let message = format!("too many connections for role \"{}\"", entry.user);
            return Err(Error::new(SqlState::TOO_MANY_CONNECTIONS, message));
        }
        let user = state.users.entry(entry.user.clone()).or_insert_with(|| {
            let quota =
                config.user_memory_mb.map(|mb| Arc::new(MemoryQuota::new(mb.saturating_mul(1 << 20))));
            User { connection_count: 0, quota }
        });
        user.connection_count += 1;
        let quota = user.quota.clone();
        state.last_number += 1;
        let number = state.last_number;
        state.by_number.insert(number, entry);
        Ok(Seat { clients: self.clone(), number, quota })
    }

    /// How many of them are such.
    pub(crate) fn count(&self, is_such: impl Fn(&Entry) -> bool) -> usize {
        lock(&self.0).by_number.values().filter(|entry| is_such(entry)).count()
    }

    /// Tells those that are such to cancel, drain or terminate.
    pub(crate) fn signal(&self, is_such: impl Fn(&Entry) -> bool, signal: fn(&Mailbox)) {
        lock(&self.0)
            .by_number
            .values()
            .filter(|entry| is_such(entry))
            .for_each(|entry| signal(&entry.mailbox));
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut state = lock(&self.clients.0);
        let entry = state.by_number.remove(&self.number).expect("a seat is given up once");
        let user = state.users.get_mut(&entry.user).expect("a client's user is counted");
        user.connection_count -= 1;
        if user.connection_count == 0 {
            state.users.remove(&entry.user);
        }
    }
}
