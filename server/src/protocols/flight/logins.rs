//! What a server knows of Flight's clients beyond their connections: the logins that handshakes have made, and the running sessions.

use super::task::{Handle, WeakHandle};
use crate::auth::SECOND;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_flight::Suspended;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// How long a login lasts after its last call.
const IDLE_TIME_MAX: Micros = 24 * 3600 * SECOND;
/// Most clients leave without a word. Beyond this, the login that has been unused for the longest time is forgotten, among those
/// of the credentials that have the most.
const LOGIN_COUNT_MAX: usize = 4096;

#[derive(Default)]
pub(crate) struct Logins {
    /// By the hash of their token.
    by_token: Mutex<BTreeMap<String, Entry>>,
    /// By the id of their conversation.
    sessions: Mutex<BTreeMap<u64, WeakHandle>>,
}

struct Entry {
    login: Arc<Login>,
    last_used: Micros,
}

pub(super) struct Login {
    /// The header of its handshake. Each new connection logs in with it, so the rules for that connection and a new password count.
    pub authorization: String,
    pub database: String,
    /// Locked while a connection finds or starts its session.
    pub session: tokio::sync::Mutex<WeakHandle>,
    pub suspended: Arc<tokio::sync::Mutex<Option<Suspended>>>,
}

impl Logins {
    pub(super) fn add(&self, token_hash: String, login: Login, now: Micros) {
        let mut all = lock(&self.by_token);
        if all.len() >= LOGIN_COUNT_MAX {
            let mut counts = BTreeMap::<&str, usize>::new();
            all.values().for_each(|entry| *counts.entry(&entry.login.authorization).or_default() += 1);
            let rank = |entry: &Entry| {
                (counts[entry.login.authorization.as_str()], std::cmp::Reverse(entry.last_used))
            };
            let victim = all.iter().max_by_key(|(_, entry)| rank(entry)).map(|(hash, _)| hash.clone());
            victim.inspect(|hash| drop(all.remove(hash)));
        }
        all.insert(token_hash, Entry { login: Arc::new(login), last_used: now });
    }

    /// Counts as a use.
    pub(super) fn find(&self, token_hash: &str, now: Micros) -> Option<Arc<Login>> {
        let mut all = lock(&self.by_token);
        let entry = all.get_mut(token_hash)?;
        if now.saturating_sub(std::mem::replace(&mut entry.last_used, now)) > IDLE_TIME_MAX {
            all.remove(token_hash);
            return None;
        }
        Some(entry.login.clone())
    }

    pub(super) fn forget(&self, token_hash: &str) {
        lock(&self.by_token).remove(token_hash);
    }

    pub(super) fn add_session(&self, session: &Handle) {
        let mut all = lock(&self.sessions);
        all.retain(|_, known| known.upgrade().is_some());
        all.insert(session.facts.id, session.downgrade());
    }

    /// The running session with this id, if it has logged in as `like` has.
    pub(super) fn session_like(&self, id: u64, like: &Handle) -> Option<Handle> {
        let found = lock(&self.sessions).get(&id)?.upgrade()?;
        (found.facts.credentials == like.facts.credentials && found.facts.database == like.facts.database)
            .then_some(found)
    }
}
