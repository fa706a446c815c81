//! What the connections of one port share: the queue of writes, watched keys, subscriptions and the configuration.

mod client;
mod config;
mod queue;

pub(crate) use client::Client;
pub(crate) use queue::{Credentials, Job, Turn};

use crate::reply::Reply;
use crate::{Bytes, DbKey, glob};
use orrery_base::task::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

/// See the module. All of its connections must use the same database.
#[derive(Default)]
pub struct Hub {
    pub(crate) config: config::Config,
    pub(crate) scripts: Mutex<crate::commands::scripts::Scripts>,
    pub(crate) clients: Mutex<Clients>,
    pub(crate) last_client_id: AtomicI64,
    pub(crate) watchers: Mutex<Registry<DbKey>>,
    /// Of channels, and of patterns.
    pub(crate) subscribers: Mutex<[Registry<Bytes>; 2]>,
    /// When to look for expired keys.
    pub(crate) sweep_at_ms: AtomicI64,
    /// Blocked commands are being retried. Reads queue after them, so that a client sees its push consumed.
    pub(crate) is_unblocking: AtomicBool,
    /// The queue's running transaction takes them, and puts them back.
    pub(crate) counts: Mutex<crate::counts::Counts>,
    queue: Mutex<queue::Queue>,
}

type Clients = BTreeMap<i64, Arc<Client>>;

/// The clients that are interested in each name.
#[derive(Default)]
pub(crate) struct Registry<K>(pub(crate) BTreeMap<K, Clients>);

impl<K: Ord + Clone> Registry<K> {
    pub(crate) fn add(&mut self, name: &K, client: &Arc<Client>) {
        self.0.entry(name.clone()).or_default().insert(client.id, client.clone());
    }

    pub(crate) fn remove(&mut self, name: &K, client: &Client) {
        if self.0.get_mut(name).is_some_and(|it| it.remove(&client.id).is_some() && it.is_empty()) {
            self.0.remove(name);
        }
    }

    pub(crate) fn of(&self, name: &K) -> impl Iterator<Item = &Arc<Client>> {
        self.0.get(name).into_iter().flat_map(BTreeMap::values)
    }
}

/// What others learn of a transaction once it has committed (REDIS2).
#[derive(Default)]
pub(crate) struct Effects {
    pub(crate) changed: BTreeSet<DbKey>,
    pub(crate) has_flushed: bool,
    /// Channels and payloads.
    pub(crate) messages: Vec<(Bytes, Bytes)>,
    pub(crate) first_expiry_ms: Option<i64>,
}

impl Hub {
    /// Visits the subscriptions that match, with their patterns.
    pub(crate) fn each_subscriber(&self, channel: &Bytes, mut visit: impl FnMut(&Client, Option<&Bytes>)) {
        let [channels, patterns] = &*lock(&self.subscribers);
        channels.of(channel).for_each(|it| visit(it, None));
        for (pattern, clients) in patterns.0.iter().filter(|it| glob::matches(it.0, channel).unwrap_or(false))
        {
            clients.values().for_each(|it| visit(it, Some(pattern)));
        }
    }

    pub(crate) fn announce(&self, effects: &Effects) {
        for key in &effects.changed {
            lock(&self.watchers).of(key).for_each(|it| it.has_stale_watch.store(true, Ordering::SeqCst));
        }
        for (channel, payload) in &effects.messages {
            self.each_subscriber(channel, |client, pattern| {
                client.deliver(Reply::Push(match pattern {
                    Some(pattern) => vec!["pmessage".into(), pattern.into(), channel.into(), payload.into()],
                    None => vec!["message".into(), channel.into(), payload.into()],
                }));
            });
        }
        if let Some(at_ms) = effects.first_expiry_ms {
            // Rounded up, so that keys are deleted in groups.
            self.sweep_at_ms.fetch_min(at_ms | 63, Ordering::Relaxed);
        }
    }
}
