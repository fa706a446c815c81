//! The server as a node of a cluster (*preview*). It serves one database, whose store is a member of a Raft group; here are its ticks, its
//! connections ([`links`], [`keys`], [`formats`]), its life ([`life`]) and the commands of `orrery cluster` ([`admin`]).

pub mod admin;
mod formats;
mod keys;
mod life;
mod links;

pub(crate) use life::Command;

use crate::config::{Config, invalid};
use crate::database::Database;
use crate::platform::Platform;
use keys::Keys;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_store::{ADDRESS_BYTES_MAX, MEMBER_COUNT_MAX, Member, NodeNumber};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;

/// The same complaint is logged once in so long.
const COMPLAINT_MICROS: Micros = 60_000_000;

/// See the module.
pub(crate) struct ClusterNode {
    number: NodeNumber,
    /// The addresses that it was started with, its own among them.
    peers: BTreeMap<NodeNumber, String>,
    platform: Arc<dyn Platform>,
    keys: Keys,
    links: links::Links,
    formats: formats::Formats,
    /// Or why the database is not open.
    member: Mutex<Result<Member>>,
    /// The database has been opened once, or has failed to.
    pub(crate) has_started: AtomicBool,
    orders: mpsc::Sender<life::Order>,
    /// All that the cluster had committed by this time of our clock is applied here.
    current_at: AtomicU64,
    complaints: Mutex<BTreeMap<String, Micros>>,
}

impl Config {
    /// The nodes' addresses by their numbers; `None` for a server that is no node. Errors: F0000.
    pub(crate) fn cluster_peers(&self) -> Result<Option<(NodeNumber, BTreeMap<NodeNumber, String>)>> {
        let Some(number) = self.node else {
            let is_plain =
                self.peers.is_empty() && self.cluster_listen.is_none() && self.cluster_key.is_none();
            return if is_plain {
                Ok(None)
            } else {
                Err(invalid("peers and a cluster's key are for a node: give --node NUMBER"))
            };
        };
        let mut peers = BTreeMap::new();
        for peer in self.peers.iter().map(|it| it.trim()) {
            let has_port = |address: &str| {
                address.rsplit_once(':').is_some_and(|it| !it.0.is_empty() && it.1.parse::<u16>().is_ok())
            };
            let parsed = peer.split_once('=').filter(|it| has_port(it.1) && it.1.len() <= ADDRESS_BYTES_MAX);
            let parsed = parsed
                .and_then(|(number, address)| Some((number.parse().ok().filter(|it| *it > 0)?, address)));
            let (number, address) = parsed.ok_or_else(|| {
                invalid(format!("a peer is NUMBER=HOST:PORT, with a number from 1, not \"{peer}\""))
            })?;
            if peers.values().any(|it| it == address) || peers.insert(number, address.to_owned()).is_some() {
                return Err(invalid(format!("the peers name the number or the address of \"{peer}\" twice")));
            }
        }
        if !peers.contains_key(&number) || peers.len() > MEMBER_COUNT_MAX {
            return Err(invalid(format!(
                "the peers must name node {number} itself, and at most {MEMBER_COUNT_MAX} nodes"
            )));
        }
        if self.cluster_key.is_none() {
            return Err(invalid("the nodes of a cluster share a secret: give --cluster-key FILE"));
        }
        let options = self.database_options()?;
        if options.seed.is_some() || options.durability != orrerydb::Durability::Full {
            return Err(invalid("the options seed and durability are not for a node"));
        }
        Ok(Some((number, peers)))
    }
}

impl ClusterNode {
    /// With the orders that its life is to take. Errors: F0000.
    pub(crate) fn new(
        config: &Config,
        platform: Arc<dyn Platform>,
    ) -> Result<Option<(Arc<ClusterNode>, life::Orders)>> {
        let Some(((number, peers), key)) = config.cluster_peers()?.zip(config.cluster_key.as_ref()) else {
            return Ok(None);
        };
        let (orders, taken) = mpsc::channel(1);
        let node = ClusterNode {
            number,
            peers,
            platform,
            keys: Keys::load(key)?,
            links: links::Links::default(),
            formats: formats::Formats::default(),
            member: Mutex::new(Err(Error::new(
                SqlState::CANNOT_CONNECT_NOW,
                "the database system is starting up",
            ))),
            has_started: AtomicBool::new(false),
            orders,
            current_at: AtomicU64::new(0),
            complaints: Mutex::default(),
        };
        Ok(Some((Arc::new(node), taken)))
    }

    /// A secret that all nodes have.
    pub(crate) fn secret(&self) -> [u8; 32] {
        self.keys.derived_secret
    }

    /// While the database is open.
    pub(crate) fn member(&self) -> Option<Member> {
        lock(&self.member).clone().ok()
    }

    /// 57P03, with the reason, for clients of a node whose database is not open.
    pub(crate) fn why_closed(&self) -> Error {
        let reason = lock(&self.member)
            .as_ref()
            .err()
            .map_or("it is being opened".to_owned(), |it| it.message().to_owned());
        Error::new(SqlState::CANNOT_CONNECT_NOW, format!("node {} is not serving: {reason}", self.number))
    }

    /// Waits until this node has all that its cluster had committed so long ago. Errors: 57P03.
    pub(crate) async fn catch_up(&self, database: &Database, staleness_ms: u64) -> Result<()> {
        let now = self.platform.now();
        let age = now.checked_sub(self.current_at.load(Ordering::Acquire));
        if age.is_some_and(|age| age < staleness_ms.saturating_mul(1000)) {
            return Ok(());
        }
        let member = database.engine.store().member().ok_or_else(|| self.why_closed())?;
        let task = Task::new(database.engine.hooks().clone(), |cx| async move { member.catch_up(&cx).await });
        database.runner().run(task).await?;
        self.current_at.store(now, Ordering::Release);
        Ok(())
    }

    /// The same, where that can be hoped for; a node without rows has nothing to go by otherwise. Errors: 57P03.
    pub(crate) async fn catch_up_if_led(&self, database: &Database) -> Result<()> {
        let is_adrift =
            self.member().map(|it| it.status()).is_some_and(|it| it.leader.is_none() && it.applied_index > 0);
        if is_adrift { Ok(()) } else { self.catch_up(database, 0).await }
    }

    /// Logs what may happen ten times a second for hours.
    pub(crate) fn complain(&self, what: &str, address: &str) {
        let (now, mut complaints) = (self.platform.now(), lock(&self.complaints));
        complaints.retain(|_, at| at.abs_diff(now) < COMPLAINT_MICROS);
        if !complaints.contains_key(what) {
            complaints.insert(what.to_owned(), now);
            tracing::warn!(address, "{what}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_named() {
        let good = "node = 1\ncluster_key = 'k'\noptions = 'format=preview'\npeers = ['1=a:1', ' 2=[::1]:2']";
        for (old, new, named) in [
            ("", "", "Ok"),
            ("node = 1", "", "give --node"),
            ("node = 1", "node = 3", "name node 3 itself"),
            ("cluster_key = 'k'", "", "share a secret"),
            ("format=preview", "", "Ok"),
            ("format=preview", "format=preview durability=none", "not for a node"),
            ("1=a:1", "a:1", "NUMBER=HOST:PORT"),
            ("1=a:1", "1=a", "NUMBER=HOST:PORT"),
            (" 2=", "1=", "twice"),
        ] {
            let config: Config = good.replacen(old, new, 1).parse().unwrap();
            assert!(format!("{:?}", config.cluster_peers()).contains(named), "{old} → {new}");
        }
    }
}
