//! The clients that are in: how many, whose, and how each is reached.

use crate::config::Config;
use crate::descriptors::{Descriptors, UserFiles};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Credentials, Mailbox, MemoryQuota};
use orrery_types::catalog::access::RoleId;
use orrery_wire::CancelKey;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Connections beyond the limit that superusers get, to see to a server that is full.
pub(crate) const RESERVED_COUNT: usize = 3;
/// The bits of a session's id that count on one node of a cluster.
const NODE_SESSION_BITS: u32 = 22;

pub(crate) struct Clients {
    state: Mutex<State>,
    /// For the statements of all users in all databases.
    quota: Arc<MemoryQuota>,
}

#[derive(Default)]
struct State {
    by_number: BTreeMap<u64, Entry>,
    last_number: u64,
    last_session: u64,
    /// On a node, the high bits of its sessions' ids.
    session_prefix: Option<u64>,
    /// By the keys of their roles.
    users: BTreeMap<RoleId, User>,
}

/// What others know of a client.
pub(crate) struct Entry {
    pub(crate) key: CancelKey,
    pub(crate) database: String,
    pub(crate) role: RoleId,
    pub(crate) mailbox: Arc<Mailbox>,
}

struct User {
    connection_count: usize,
    quota: Arc<MemoryQuota>,
    files: Arc<UserFiles>,
}

/// A client's place among them, given up when it is dropped.
pub(crate) struct Seat {
    clients: Arc<Clients>,
    number: u64,
    pub(crate) quota: Arc<MemoryQuota>,
    pub(crate) files: Arc<UserFiles>,
}

impl Clients {
    /// Clients whose statements may hold so many bytes together.
    pub(crate) fn new(memory_bytes: u64) -> Self {
        Clients { state: Mutex::default(), quota: Arc::new(MemoryQuota::new(memory_bytes)) }
    }

    /// The process id of a new session, in whichever database.
    pub(crate) fn next_session_id(&self) -> u64 {
        let mut state = lock(&self.state);
        let Some(prefix) = state.session_prefix else {
            state.last_session = state.last_session % i32::MAX as u64 + 1;
            return state.last_session;
        };
        loop {
            state.last_session += 1;
            let id = prefix << NODE_SESSION_BITS | (state.last_session % (1 << NODE_SESSION_BITS));
            let has_wrapped = state.last_session >> NODE_SESSION_BITS > 0;
            if !has_wrapped || state.by_number.values().all(|it| u64::from(it.key.process) != id) {
                return id;
            }
        }
    }

    /// Makes the ids differ from those of a cluster's other nodes, so that a session can keep its id on the leader.
    pub(crate) fn number_sessions_for(&self, node: u16) {
        lock(&self.state).session_prefix = Some(u64::from(node - 1) % 511 + 1);
    }

    /// Errors: 53300.
    pub(crate) fn seat(
        self: &Arc<Self>,
        entry: Entry,
        (name, role): (&str, &Credentials),
        config: &Config,
        descriptors: &Arc<Descriptors>,
    ) -> Result<Seat> {
        let mut state = lock(&self.state);
        let reserved = if role.is_superuser { RESERVED_COUNT } else { 0 };
        if state.by_number.len() >= config.max_connections + reserved {
            return Err(too_many_clients());
        }
        let count = state.users.get(&entry.role).map_or(0, |user| user.connection_count);
        if !role.is_superuser && role.connection_limit.is_some_and(|limit| count >= limit as usize) {
            let message = format!("too many connections for role \"{name}\"");
            return Err(Error::new(SqlState::TOO_MANY_CONNECTIONS, message));
        }
        let is_full = |limit| {
            state.by_number.values().filter(|it| it.database == entry.database).count() >= limit as usize
        };
        if !role.is_superuser && role.database.connection_limit.is_some_and(is_full) {
            let message = format!("too many connections for database \"{}\"", entry.database);
            return Err(Error::new(SqlState::TOO_MANY_CONNECTIONS, message));
        }
        let user = state.users.entry(entry.role).or_insert_with(|| {
            let quota = config.user_memory_mb.map_or_else(
                || self.quota.clone(),
                |mb| Arc::new(self.quota.part(mb.saturating_mul(1 << 20))),
            );
            User { connection_count: 0, quota, files: descriptors.for_user() }
        });
        user.connection_count += 1;
        let (quota, files) = (user.quota.clone(), user.files.clone());
        state.last_number += 1;
        let number = state.last_number;
        state.by_number.insert(number, entry);
        Ok(Seat { clients: self.clone(), number, quota, files })
    }

    pub(crate) fn key_of(&self, session: u64) -> Option<CancelKey> {
        lock(&self.state)
            .by_number
            .values()
            .map(|it| &it.key)
            .find(|it| u64::from(it.process) == session)
            .cloned()
    }

    /// How many of them are such.
    pub(crate) fn count(&self, is_such: impl Fn(&Entry) -> bool) -> usize {
        lock(&self.state).by_number.values().filter(|entry| is_such(entry)).count()
    }

    /// Tells those that are such to cancel, drain or terminate.
    pub(crate) fn signal(&self, is_such: impl Fn(&Entry) -> bool, signal: fn(&Mailbox)) {
        lock(&self.state)
            .by_number
            .values()
            .filter(|entry| is_such(entry))
            .for_each(|entry| signal(&entry.mailbox));
    }
}

/// 53300
pub(crate) fn too_many_clients() -> Error {
    Error::new(SqlState::TOO_MANY_CONNECTIONS, "sorry, too many clients already")
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut state = lock(&self.clients.state);
        let entry = state.by_number.remove(&self.number).expect("a seat is given up once");
        let user = state.users.get_mut(&entry.role).expect("a client's user is counted");
        user.connection_count -= 1;
        if user.connection_count == 0 {
            state.users.remove(&entry.role);
        }
    }
}
