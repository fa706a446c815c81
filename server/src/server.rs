//! The server's life: start, accept, drain, close.

use crate::clients::{Clients, RESERVED_COUNT};
use crate::cluster::{ClusterNode, Command};
use crate::config::Config;
use crate::databases::{Caller, Databases};
use crate::metrics::Metrics;
use crate::platform::{Listener, Platform, Storage};
use crate::tls::Tls;
use crate::{connection, http};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{DatabaseCommand, Mailbox, Tag};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Connections of a listener beyond `max_connections`, for those that log in, cancel, or are told that the server is full.
const LOBBY_COUNT: usize = 256;
/// The pause after `accept` failed, as it does while the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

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

/// See the crate.
pub struct Server {
    pub(crate) config: Config,
    /// The name of the system user who runs it.
    pub(crate) owner: String,
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) databases: Databases,
    pub(crate) clients: Arc<Clients>,
    /// One for each session that may work at a time.
    pub(crate) admission_permits: Arc<Semaphore>,
    /// A few more for superusers, who may have to end those that have the others.
    reserved_permits: Arc<Semaphore>,
    pub(crate) metrics: Metrics,
    pub(crate) started: orrery_base::time::Micros,
    pub(crate) tls: Option<Tls>,
    pub(crate) decoy_key: [u8; 32],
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
        config.check()?;
        let files = config.tls_certificate.as_ref().zip(config.tls_key.as_ref());
        let tls = files.map(|(chain, key)| Tls::load(chain, key)).transpose()?;
        let (cluster, orders) = ClusterNode::new(&config, platform.clone())?.unzip();
        let only = cluster.clone().map(|node| (config.database.clone(), node));
        let databases = Databases::new(platform.clone(), storage, config.database_options()?, only);
        if cluster.is_none() {
            databases.start(owner).await?;
        }
        let server = Arc::new(Server {
            cluster,
            owner: owner.to_owned(),
            databases,
            clients: Arc::default(),
            admission_permits: Arc::new(Semaphore::new(config.max_active)),
            reserved_permits: Arc::new(Semaphore::new(RESERVED_COUNT)),
            metrics: Metrics::default(),
            started: platform.now(),
            tls,
            decoy_key: platform.random(),
            is_stopping: AtomicBool::new(false),
            stop_began: Notify::new(),
            config,
            platform,
        });
        if let Some((node, orders)) = server.cluster.clone().zip(orders) {
            server.platform.spawn(Box::pin(node.clone().live(server.clone(), orders)));
            server.platform.until(|| node.has_started.load(Ordering::Acquire)).await;
        }
        Ok(server)
    }

    /// Answers whoever connects there, until the server stops.
    pub fn listen(self: &Arc<Self>, listener: Box<dyn Listener>, protocol: Protocol) {
        let server = self.clone();
        self.platform.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                () = server.stopping() => {}
                () = server.accept_all(listener, protocol) => {}
            }
        }));
    }

    /// Lets nobody in any more, gives open transactions their time (or until `hurry`), ends the rest, and closes the databases with a
    /// checkpoint. Errors: the disk's; nothing that was acknowledged is lost by them.
    pub async fn stop(&self, hurry: impl Future<Output = ()>) -> Result<()> {
        self.is_stopping.store(true, Ordering::SeqCst);
        self.stop_began.notify_waiters();
        let all_gone = || self.platform.until(|| self.clients.count(|_| true) == 0);
        self.clients.signal(|_| true, Mailbox::drain);
        tokio::select! {
            biased;
            _ = self.platform.within(Duration::from_secs(self.config.drain_seconds), all_gone()) => {}
            () = hurry => {}
        }
        self.clients.signal(|_| true, Mailbox::terminate);
        all_gone().await;
        match &self.cluster {
            Some(node) => node.order(Command::Stop).await,
            None => self.databases.close().await,
        }
    }

    /// Waits until the server begins to stop.
    pub(crate) async fn stopping(&self) {
        // Made before the flag is read, so that a stop in between is not missed.
        let began = self.stop_began.notified();
        if !self.is_stopping.load(Ordering::SeqCst) {
            began.await;
        }
    }

    async fn accept_all(self: &Arc<Self>, mut listener: Box<dyn Listener>, protocol: Protocol) {
        let slots = Arc::new(Semaphore::new(self.config.max_connections + LOBBY_COUNT));
        while let Ok(place) = slots.clone().acquire_owned().await {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    let server = self.clone();
                    self.platform.spawn(Box::pin(async move {
                        match (protocol, server.cluster.clone()) {
                            (Protocol::Postgres, _) => connection::serve(server, stream, peer).await,
                            (Protocol::Http, _) => Box::pin(http::serve(server, stream, peer)).await,
                            (Protocol::Nodes, Some(node)) => Box::pin(node.receive_all(stream, peer)).await,
                            (Protocol::ClusterAdmin, Some(node)) => {
                                Box::pin(node.answer_admin(stream, peer)).await
                            }
                            (Protocol::Nodes | Protocol::ClusterAdmin, None) => {}
                        }
                        drop(place);
                    }));
                }
                Err(error) => {
                    tracing::warn!(%error, "could not accept a connection");
                    self.platform.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Sessions that have a turn.
    pub(crate) fn active_count(&self) -> usize {
        self.config.max_active + RESERVED_COUNT
            - self.admission_permits.available_permits()
            - self.reserved_permits.available_permits()
    }

    /// First come, first served. Errors: 53400 after `admission_timeout_seconds`.
    pub(crate) async fn wait_for_admission(&self, is_superuser: bool) -> Result<OwnedSemaphorePermit> {
        let permit = tokio::select! {
            biased;
            permit = self.admission_permits.clone().acquire_owned() => permit.ok(),
            permit = self.reserved_permits.clone().acquire_owned(), if is_superuser => permit.ok(),
            () = self.platform.sleep(Duration::from_secs(self.config.admission_timeout_seconds)) => None,
        };
        permit.ok_or_else(|| {
            let message =
                format!("the server is busy with {} transactions (max_active)", self.config.max_active);
            Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message)
        })
    }

    pub(crate) async fn manage(&self, caller: Caller, command: DatabaseCommand) -> Result<Tag> {
        if self.cluster.is_some() {
            return Err(Error::unsupported(format!("{} on a node of a cluster", command.tag())));
        }
        let mut tag = Tag { command: command.tag(), row_count: None, notice: None };
        match &command {
            DatabaseCommand::Create { name, owner, template } => {
                self.databases.create(&caller, name, owner.as_deref(), template.as_deref()).await?;
                tracing::info!(database = name, user = caller.role, "created a database");
            }
            DatabaseCommand::Drop { name, if_exists, force } => {
                match self.databases.drop_one(&caller, name, *force, &self.clients).await {
                    Ok(()) => tracing::info!(database = name, user = caller.role, "dropped a database"),
                    Err(error) if *if_exists && error.code() == SqlState::INVALID_CATALOG_NAME => {
                        tag.notice = Some(format!("{}, skipping", error.message()));
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(tag)
    }
}
