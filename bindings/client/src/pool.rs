//! The known nodes, their idle sessions, and the choice among them.

use crate::protocol::{Address, Host};
use crate::session::Session;
use orrery_base::task::lock;
use orrery_base::{Result, SqlState};
use orrerydb::remote::RemoteSession;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// For each node.
const IDLE_COUNT_MAX: usize = 16;
/// A node that has failed is avoided for this long, doubled with each further failure.
const AVOID_TIME: Duration = Duration::from_millis(250);
const DOUBLING_COUNT_MAX: u32 = 6;

pub(crate) struct Pool {
    pub(crate) address: Arc<Address>,
    nodes: Mutex<BTreeMap<Host, Node>>,
}

#[derive(Default)]
struct Node {
    /// The cluster has named this address. Others in the URL, such as a load balancer's, are a fallback.
    is_member: bool,
    idle: Vec<Session>,
    /// Each session holds a clone.
    token: Arc<()>,
    chosen_at: Option<Instant>,
    failure_count: u32,
    avoided_until: Option<Instant>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Wish<'a> {
    pub(crate) preferred: Option<&'a Host>,
    pub(crate) avoided: &'a [Host],
    pub(crate) is_new: bool,
    /// For the client's own queries, which must not take a node's turn.
    pub(crate) is_internal: bool,
}

impl Pool {
    pub(crate) fn new(address: Address) -> Pool {
        let nodes = Mutex::new(address.hosts.iter().map(|it| (it.clone(), Node::default())).collect());
        Pool { address: address.into(), nodes }
    }

    pub(crate) fn set_members(&self, members: &[Host]) {
        let mut nodes = lock(&self.nodes);
        members.iter().for_each(|it| _ = nodes.entry(it.clone()).or_default());
        nodes.retain(|host, node| {
            node.is_member = members.contains(host);
            node.is_member || self.address.hosts.contains(host)
        });
    }

    /// Tries each node once, the best first. Errors: a refusal of the login, or else the last node's.
    pub(crate) fn take(&self, wish: Wish<'_>) -> Result<(Host, Session)> {
        let (mut tried, mut failure) = (Vec::new(), None::<orrery_base::Error>);
        while let Some((host, idle, token)) = self.choose(wish, &tried) {
            let start = Instant::now();
            match idle.map_or_else(|| Session::open(&self.address, &host, token), Ok) {
                Ok(session) => return Ok((host, session)),
                // A wrong password is wrong everywhere.
                Err(error) if error.code() == SqlState::INVALID_PASSWORD => return Err(error),
                Err(error) => failure = failure.filter(|it| !is_unavailable(it.code())).or(Some(error)),
            }
            self.avoid(&host, start.elapsed());
            tried.push(host);
        }
        Err(failure.expect("a URL has a host"))
    }

    pub(crate) fn give_back(&self, host: &Host, session: Session) {
        if session.is_idle()
            && let Some(node) = lock(&self.nodes).get_mut(host).filter(|it| it.idle.len() < IDLE_COUNT_MAX)
        {
            session.take_notices();
            node.failure_count = 0;
            node.idle.push(session);
        }
    }

    pub(crate) fn close_idle(&self) {
        lock(&self.nodes).values_mut().for_each(|it| it.idle.clear());
    }

    /// `cost` is how long it took to find out. A node that only times out is tried less often than one that refuses.
    pub(crate) fn avoid(&self, host: &Host, cost: Duration) {
        if let Some(node) = lock(&self.nodes).get_mut(host) {
            node.avoided_until = Some(Instant::now() + (AVOID_TIME + 2 * cost) * (1 << node.failure_count));
            node.failure_count = DOUBLING_COUNT_MAX.min(node.failure_count + 1);
            node.idle.clear();
        }
    }

    fn choose(&self, wish: Wish<'_>, tried: &[Host]) -> Option<(Host, Option<Session>, Arc<()>)> {
        let (mut nodes, now) = (lock(&self.nodes), Instant::now());
        let (host, node) =
            nodes.iter_mut().filter(|it| !tried.contains(it.0)).min_by_key(|(host, node)| {
                let is_avoided = wish.avoided.contains(host) || node.avoided_until.is_some_and(|it| it > now);
                let busy_count = Arc::strong_count(&node.token).saturating_sub(node.idle.len());
                // By chance among unused nodes, so that processes with one connection each do not all take the first.
                (
                    is_avoided,
                    wish.preferred != Some(host),
                    !node.is_member,
                    busy_count,
                    node.chosen_at,
                    random(),
                )
            })?;
        node.chosen_at = if wish.is_internal { node.chosen_at } else { Some(now) };
        Some((host.clone(), node.idle.pop_if(|_| !wish.is_new), node.token.clone()))
    }
}

/// Whether another node, or the same one later, may do better.
pub(crate) fn is_unavailable(code: SqlState) -> bool {
    [
        SqlState::CONNECTION_FAILURE,
        SqlState::ADMIN_SHUTDOWN,
        SqlState::CANNOT_CONNECT_NOW,
        SqlState::IDLE_SESSION_TIMEOUT,
        SqlState::TOO_MANY_CONNECTIONS,
    ]
    .contains(&code)
}

pub(crate) fn random() -> u16 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0) as u16
}
