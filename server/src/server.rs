//! The server's life: start, accept, reload, drain, close.

use crate::admission::Admission;
use crate::auth::jwt::Issuer;
use crate::auth::throttle::Throttle;
use crate::clients::Clients;
use crate::cluster::ClusterNode;
use crate::config::Config;
use crate::databases::Databases;
use crate::descriptors::Descriptors;
use crate::metrics::Metrics;
use crate::platform::{Listener, Peer, Platform, Storage, Stream};
use crate::protocols::{Accepted, Service};
use crate::tenants::rates::Rates;
use crate::tls::Tls;
use crate::{connection, http};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_engine::Mailbox;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};

/// Connections beyond `max_connections`, for those that log in, cancel, or are told that the server is full.
const LOBBY_COUNT: usize = 256;
/// The pause after `accept` failed, as it does while the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A node whose recovery takes longer listens meanwhile, to tell its operator and its peers so.
const RECOVERY_TIME: Duration = Duration::from_secs(1);
/// Connections of the listener for a cluster's nodes during their handshakes, and of that for its commands.
const NODE_CONNECTION_COUNT: usize = 64;
/// How long a new connection waits for a place.
const PLACE_TIME: Duration = Duration::from_secs(2);

/// What a listener's clients speak.
#[derive(Clone, Copy, Debug)]
pub enum Protocol {
    Postgres,
    Http,
    /// The other nodes of a cluster (*preview*).
    Nodes,
    /// `orrery cluster`.
    ClusterAdmin,
}

/// What a listener is for.
#[derive(Clone, Copy)]
pub(crate) enum Port {
    Own(Protocol),
    Other(&'static Service),
}

/// The configuration as it was last read, with what was made of it.
pub(crate) struct Loaded {
    pub(crate) config: Config,
    pub(crate) tls: Option<Tls>,
    pub(crate) issuers: Vec<Arc<Issuer>>,
    pub(crate) ask: Option<crate::assist::Endpoint>,
}

/// See the crate.
pub struct Server {
    /// As it was at the start. What a reload may change is taken from [`Server::loaded`].
    pub(crate) config: Config,
    loaded: Mutex<Arc<Loaded>>,
    pub(crate) reload_count: AtomicU64,
    /// The name of the system user who runs it.
    pub(crate) owner: String,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) databases: Databases,
    pub(crate) clients: Arc<Clients>,
    pub(crate) admission: Admission,
    pub(crate) throttle: Mutex<Throttle>,
    pub(crate) rates: Mutex<Rates>,
    pub(crate) descriptors: Arc<Descriptors>,
    pub(crate) metrics: Metrics,
    pub(crate) redis: orrery_redis::Hub,
    pub(crate) mysql_lockers: orrery_mysql::Lockers,
    pub(crate) flight_logins: crate::protocols::flight::Logins,
    pub(crate) archive: std::sync::OnceLock<Arc<crate::archive::Archive>>,
    pub(crate) traces: std::sync::OnceLock<Arc<crate::traces::Exporter>>,
    /// Held while an MCP client's trial has its copy.
    pub(crate) trial_turn: tokio::sync::Mutex<()>,
    pub(crate) started: orrery_base::time::Micros,
    pub(crate) is_stopping: AtomicBool,
    /// Not a `watch` channel: that wakes its receivers in a random order, which a simulation cannot replay.
    stop_began: Notify,
    pub(crate) cluster: Option<Arc<ClusterNode>>,
}

impl Server {
    /// Opens and recovers the databases. `owner` is a superuser in those that it makes. Errors: F0000, the disk's.
    pub async fn start(
        config: Config,
        owner: &str,
        platform: Arc<dyn Platform>,
        storage: Box<dyn Storage>,
    ) -> Result<Arc<Server>> {
        let loaded = Loaded::new(config.clone(), &[])?;
        let cluster = ClusterNode::new(&config, platform.clone())?;
        let databases = Databases::new(platform.clone(), storage.into(), &config, cluster.clone())?;
        *lock(&databases.user_limits) = config.user_limits();
        if cluster.is_none() {
            databases.start(owner, &config).await?;
        }
        let server = Arc::new(Server {
            cluster,
            owner: owner.to_owned(),
            databases,
            clients: Arc::new(Clients::new(orrerydb::Options::default().memory_bytes)),
            admission: Admission::new(config.max_active),
            descriptors: Descriptors::new(config.max_connections + LOBBY_COUNT, platform.descriptor_limit()),
            throttle: Mutex::default(),
            rates: Mutex::default(),
            metrics: Metrics::default(),
            archive: Default::default(),
            traces: Default::default(),
            trial_turn: Default::default(),
            redis: Default::default(),
            mysql_lockers: Default::default(),
            flight_logins: Default::default(),
            started: platform.now(),
            loaded: Mutex::new(loaded),
            reload_count: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
            stop_began: Notify::new(),
            config,
            platform,
        });
        if let Some(node) = &server.cluster {
            node.start(&server);
            server.platform.within(RECOVERY_TIME, server.platform.until(|| node.first.has_started())).await;
        }
        let own = server.clone();
        server.spawn_until_stop(async move { own.databases.divide_memory(&own.config.options).await });
        let own = server.clone();
        server.spawn_until_stop(async move { own.databases.ledger.keep_saving(&*own.platform).await });
        server.spawn_until_stop(server.clone().keep_closing_idle_databases());
        server.spawn_until_stop(crate::alerts::keep_logging(server.clone()));
        Ok(server)
    }

    /// Takes rules, tokens, the certificate, settings and timeouts from a configuration that was read again, and warns of other keys
    /// that differ. Errors: F0000; nothing changes then.
    pub fn reload(&self, config: Config) -> Result<()> {
        let loaded = self.platform.blocking(|| Loaded::new(config, &self.loaded().issuers))?;
        for key in self.config.keys_that_need_a_restart(&loaded.config) {
            tracing::warn!(key, "a changed key takes effect at the next start");
        }
        *lock(&self.databases.user_limits) = loaded.config.user_limits();
        *lock(&self.loaded) = loaded;
        self.reload_count.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// Waits until somebody calls `pg_reload_conf()`.
    pub async fn reload_requested(&self) {
        self.databases.reload_requests.notified().await;
    }

    pub(crate) fn loaded(&self) -> Arc<Loaded> {
        lock(&self.loaded).clone()
    }

    /// Answers whoever connects there, until the server stops.
    pub fn listen(self: &Arc<Self>, listener: Box<dyn Listener>, protocol: Protocol) {
        self.listen_on(listener, Port::Own(protocol));
    }

    pub(crate) fn listen_on(self: &Arc<Self>, listener: Box<dyn Listener>, protocol: Port) {
        let server = self.clone();
        self.spawn_until_stop(async move { server.accept_all(listener, protocol).await });
    }

    fn spawn_until_stop(self: &Arc<Self>, work: impl Future<Output = ()> + Send + 'static) {
        let server = self.clone();
        self.platform.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                () = server.stopping() => {}
                () = work => {}
            }
        }));
    }

    /// Lets nobody in any more, gives open transactions their time (or until `hurry`), ends the rest, and closes the databases with a
    /// checkpoint. Errors: the disk's; nothing that was acknowledged is lost by them.
    pub async fn stop(&self, hurry: impl Future<Output = ()>) -> Result<()> {
        let (mut hurry, mut drain_time) =
            (std::pin::pin!(hurry), Duration::from_secs(self.loaded().config.drain_seconds));
        if let Some(node) = &self.cluster {
            drain_time = tokio::select! {
                biased;
                left = node.leave(drain_time) => left,
                () = &mut hurry => node.leave(Duration::ZERO).await,
            };
        }
        self.is_stopping.store(true, Ordering::SeqCst);
        self.stop_began.notify_waiters();
        let all_gone = || self.platform.until(|| self.clients.count(|_| true) == 0);
        // An answer over HTTP may still be on its way when its session has ended.
        let all_answered =
            self.platform.until(|| self.clients.count(|_| true) + self.descriptors.known_count() == 0);
        self.clients.signal(|_| true, Mailbox::drain);
        tokio::select! {
            biased;
            _ = self.platform.within(drain_time, all_answered) => {}
            () = hurry, if !drain_time.is_zero() => {}
        }
        self.clients.signal(|_| true, Mailbox::terminate);
        all_gone().await;
        self.platform.blocking(|| self.databases.ledger.save(self.platform.now()));
        self.databases.close().await
    }

    /// Waits until the server begins to stop.
    pub(crate) async fn stopping(&self) {
        // Made before the flag is read, so that a stop in between is not missed.
        let began = self.stop_began.notified();
        if !self.is_stopping.load(Ordering::SeqCst) {
            began.await;
        }
    }

    async fn accept_all(self: &Arc<Self>, mut listener: Box<dyn Listener>, protocol: Port) {
        // Not shared with clients, so that they cannot cut a node off.
        let node_places = Arc::new(Semaphore::new(NODE_CONNECTION_COUNT));
        while let Ok(node_place) = node_places.clone().acquire_owned().await {
            match (listener.accept().await, protocol, self.cluster.clone()) {
                (Ok((stream, peer)), Port::Own(Protocol::Postgres | Protocol::Http) | Port::Other(_), _) => {
                    self.take_client(stream, peer, protocol).await
                }
                (Ok((stream, peer)), _, Some(node)) => self.platform.spawn(Box::pin(async move {
                    match protocol {
                        Port::Own(Protocol::Nodes) => node.take_call(stream, peer, node_place).await,
                        _ => node.answer_admin(stream, peer).await,
                    }
                })),
                (Ok(_), _, None) => {}
                (Err(error), ..) => {
                    tracing::warn!(%error, "could not accept a connection");
                    self.platform.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Finds a connection a place, and starts its task.
    async fn take_client(self: &Arc<Self>, stream: Box<dyn Stream>, peer: Peer, protocol: Port) {
        let find_place = || self.descriptors.place(self.platform.now());
        let (mut found, mut waited) = (find_place(), Duration::ZERO);
        while found.is_none() && waited < PLACE_TIME {
            self.platform.sleep(ACCEPT_PAUSE).await;
            (found, waited) = (find_place(), waited + ACCEPT_PAUSE);
        }
        let Some((place, sent_away)) = found else {
            if let Port::Own(Protocol::Postgres) = protocol {
                self.platform.within(ACCEPT_PAUSE, connection::refuse(stream)).await;
            }
            return tracing::warn!(%peer, "no place is left for a connection");
        };
        let server = self.clone();
        self.platform.spawn(Box::pin(async move {
            let serving = async {
                match protocol {
                    Port::Other(it) => {
                        (it.serve)(Accepted { server, protocol: it.protocol, stream, peer, place }).await
                    }
                    Port::Own(Protocol::Http) => Box::pin(http::serve(server, stream, peer, place)).await,
                    _ => connection::serve(server, stream, peer, place).await,
                }
            };
            tokio::select! {
                biased;
                () = serving => {}
                Ok(()) = sent_away => tracing::debug!("a connection that has not logged in gives way"),
            }
        }));
    }
}

impl Loaded {
    /// Errors: F0000.
    fn new(config: Config, earlier_issuers: &[Arc<Issuer>]) -> Result<Arc<Loaded>> {
        config.check()?;
        let files = config.tls_certificate.as_ref().zip(config.tls_key.as_ref());
        let tls = files.map(|(chain, key)| Tls::load(chain, key, &config)).transpose()?;
        let issuers = config
            .jwt
            .iter()
            .map(|it| Issuer::new(it, earlier_issuers).map(Arc::new))
            .collect::<Result<_>>()?;
        let ask = crate::assist::Endpoint::new(&config.ask)?;
        Ok(Arc::new(Loaded { config, tls, issuers, ask }))
    }
}
