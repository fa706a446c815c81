//! The server as a node of a cluster (*preview*). Each database is a store in a Raft group of its own
//! ([`groups`]). The *first* group is that of the configured database: its members are the cluster's, and the
//! other groups follow its leader ([`leadership`]).
//!
//! Nodes call each other over TLS ([`keys`], [`calls`]) to carry Raft's messages ([`links`], [`formats`]), clients'
//! transactions ([`forward`]) and operators' commands ([`admin`]), and to form a cluster ([`founding`]).

pub mod admin;
mod audit;
pub(crate) mod calls;
mod client_address;
mod database_end;
mod events;
mod formats;
pub(crate) mod forward;
mod founding;
mod groups;
mod keys;
mod leadership;
mod links;
mod may_stop;
mod options;
mod shards;

pub(crate) use groups::{Command, Group};
pub(crate) use leadership::{OpenTransactions, Ticket};
pub(crate) use shards::DatabaseShards;

use crate::config::Config;
use crate::database::{Database, shutting_down};
use crate::platform::Platform;
use crate::server::Server;
use keys::Keys;
use orrery_base::Result;
use orrery_base::task::{Task, lock};
use orrery_store::{Member, NodeNumber, NodeOptions};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

const TICK: Duration = Duration::from_micros(Member::TICK_MICROS);
/// Between two readings of the key file.
const KEY_PAUSE: Duration = Duration::from_secs(1);

/// See the module.
pub(crate) struct ClusterNode {
    pub(crate) number: NodeNumber,
    /// The addresses that it was started with, its own among them.
    peers: BTreeMap<NodeNumber, String>,
    client_address: Option<String>,
    flight_uri: Option<String>,
    options: NodeOptions,
    shard_policy: orrery_shard::Policy,
    /// Tells this process from another with the same number.
    instance: u64,
    platform: Arc<dyn Platform>,
    server: OnceLock<Weak<Server>>,
    keys: Mutex<Arc<Keys>>,
    links: links::Links,
    formats: formats::Formats,
    pub(crate) first: Arc<Group>,
    others: Mutex<Vec<Arc<Group>>>,
    founding: founding::Founding,
    /// It is handing over before it stops.
    pub(crate) is_leaving: AtomicBool,
    has_stopped: AtomicBool,
    complaints: events::Complaints,
}

impl ClusterNode {
    /// Errors: F0000.
    pub(crate) fn new(config: &Config, platform: Arc<dyn Platform>) -> Result<Option<Arc<ClusterNode>>> {
        let Some(((number, peers), key)) = config.cluster_peers()?.zip(config.cluster_key.as_ref()) else {
            return Ok(None);
        };
        let (server, links, formats, others, founding, is_leaving, has_stopped, complaints) =
            Default::default();
        Ok(Some(Arc::new(ClusterNode {
            options: config.node_options(number, &peers)?,
            client_address: config.client_address(&peers[&number])?,
            flight_uri: config.flight_uri(&peers[&number]),
            shard_policy: config.shard_policy()?,
            instance: u64::from_le_bytes(platform.random()),
            keys: Mutex::new(Keys::load(key)?.into()),
            first: Group::new(&config.database, 0),
            number,
            peers,
            platform,
            server,
            links,
            formats,
            others,
            founding,
            is_leaving,
            has_stopped,
            complaints,
        })))
    }

    /// Starts the node's tasks. Its databases are recovered meanwhile.
    pub(crate) fn start(self: &Arc<Self>, server: &Arc<Server>) {
        self.server.get_or_init(|| Arc::downgrade(server));
        server.clients.number_sessions_for(self.number);
        self.platform.spawn(Box::pin(self.clone().run_group(server.clone(), self.first.clone(), false)));
        self.peers.keys().filter(|it| **it != self.number).for_each(|it| drop(self.link(*it)));
        self.repeat(TICK, |node, _| async move { node.tick() });
        self.repeat(2 * TICK, |node, server| async move { node.found_if_due(&server).await });
        self.repeat(2 * TICK, |node, _| async move { node.place_leaders().await });
        self.repeat(TICK, |_, server| async move { server.databases.follow_registry().await });
        self.repeat(audit::AUDIT_PAUSE, |node, _| async move { node.deliver_audit_entries().await });
        self.repeat(KEY_PAUSE, |node, server| async move { node.reload_keys(&server.config) });
    }

    /// Closes all databases. Errors: the first.
    pub(crate) async fn stop(&self) -> Result<()> {
        self.deliver_last_audit_entries().await;
        let mut outcome = Ok(());
        for group in self.groups().into_iter().rev() {
            outcome = outcome.and(group.order(Command::Stop).await);
        }
        self.has_stopped.store(true, Ordering::SeqCst);
        outcome
    }

    fn repeat<F: Future<Output = ()> + Send>(
        self: &Arc<Self>,
        pause: Duration,
        step: impl Fn(Arc<Self>, Arc<Server>) -> F + Send + 'static,
    ) {
        let node = self.clone();
        self.platform.spawn(Box::pin(async move {
            while let Ok(server) = node.server() {
                step(node.clone(), server).await;
                node.platform.sleep(pause).await;
            }
        }));
    }

    /// All groups tick together, so that their heartbeats share a write to each peer.
    fn tick(&self) {
        for group in self.groups() {
            let Ok(database) = group.database() else { continue };
            let member = database.member();
            member.tick(self.platform.now());
            database.shard_node().inspect(|it| it.tick(self.platform.now()));
            let status = member.status();
            self.follow_members(&database, &status);
            self.log_changes(&group, &member, status);
        }
    }

    fn reload_keys(&self, config: &Config) {
        match config.cluster_key.as_ref().map(|it| self.platform.blocking(|| Keys::load(it))) {
            Some(Ok(keys)) if keys.public != self.keys().public => {
                tracing::info!(
                    keys = keys.public.len(),
                    "the cluster's key file has changed, and is in force"
                );
                *lock(&self.keys) = keys.into();
            }
            Some(Err(error)) => self.complain(&format!("{}; the keys before it hold", error.message())),
            _ => {}
        }
    }

    /// Errors: 57P03 once the node has stopped.
    pub(crate) fn server(&self) -> Result<Arc<Server>> {
        self.server
            .get()
            .and_then(Weak::upgrade)
            .filter(|_| !self.has_stopped.load(Ordering::SeqCst))
            .ok_or_else(shutting_down)
    }

    fn keys(&self) -> Arc<Keys> {
        lock(&self.keys).clone()
    }

    /// A secret that all nodes have.
    pub(crate) fn secret(&self) -> [u8; 32] {
        self.keys().derived_secret
    }

    /// That of the first group, while its database is open.
    pub(crate) fn member(&self) -> Option<Member> {
        self.first.member()
    }

    /// The minimum election timeout.
    fn election_time(&self) -> Duration {
        TICK * self.options.election_ticks.unwrap_or(10)
    }

    /// How long a client waits for a leader.
    pub(crate) fn leader_timeout(&self) -> Duration {
        Duration::from_secs(5).max(4 * self.election_time())
    }

    /// Waits until a database has all that its group had committed so long ago. Errors: 57P03.
    pub(crate) async fn catch_up(&self, database: &Database, staleness_ms: u64) -> Result<()> {
        let now = self.platform.now();
        let age = now.checked_sub(database.current_at.load(Ordering::Acquire));
        if age.is_some_and(|age| age < staleness_ms.saturating_mul(1000)) {
            return Ok(());
        }
        let member = database.member();
        let task = Task::new(database.engine.hooks().clone(), |cx| async move { member.catch_up(&cx).await });
        database.runner().run(task).await?;
        database.current_at.store(now, Ordering::Release);
        Ok(())
    }

    /// Whether it has rows to go by, and no hope of newer ones.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.member().map(|it| it.status()).is_some_and(|it| it.leader.is_none() && it.applied_index > 0)
    }
}
