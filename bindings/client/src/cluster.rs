//! The public interface: routing and retries.

use crate::pool::{Pool, Wish, is_unavailable, random};
use crate::protocol::{Address, Host};
use crate::session::Session;
use crate::topology::{Members, TableMap};
use orrery_base::task::lock;
use orrerydb::{Birth, Connection, Database, Error, Result, SqlState, Transaction, Value, remote};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A node whose machine acknowledges nothing for so long is lost.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// See [`Cluster::open_with`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterOptions {
    /// For how long after its first failure a transaction is tried again. Default: 30 seconds.
    pub retry_time: Duration,
    /// For how long the members and shard maps are cached. Default: 5 seconds.
    pub refresh_time: Duration,
    /// Whether to use the nodes that the cluster names. Otherwise only the URL's hosts are used, without routing. Default: true.
    pub discover: bool,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        ClusterOptions {
            retry_time: Duration::from_secs(30),
            refresh_time: Duration::from_secs(5),
            discover: true,
        }
    }
}

/// Which node to prefer. If it is unknown or down, another is taken.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Route<'a> {
    /// The one on which this client has the least work.
    Any,
    /// The cluster's leader, which writes to the tables that are not sharded.
    Leader,
    /// The leader of a shard, by a table's name as SQL writes it, and the values of its shard key.
    Key(&'a str, &'a [Value]),
}

/// The way to a server or cluster, with a pool of sessions. Threads share it by reference or in an `Arc`.
pub struct Cluster {
    pool: Arc<Pool>,
    database: Database,
    options: ClusterOptions,
    cache: Mutex<Cache>,
    birth: Birth,
}

#[derive(Default)]
struct Cache {
    members: Cached<Members>,
    tables: BTreeMap<String, Cached<TableMap>>,
}

#[derive(Default)]
struct Cached<T> {
    value: T,
    read_at: Option<Instant>,
}

impl Cluster {
    /// Logs in at `postgresql://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?sslmode=MODE`. libpq's environment variables fill in what the
    /// URL leaves out. Errors: 22023 for the URL, 08006 if no host answers, the server's refusal.
    pub fn open(url: &str) -> Result<Cluster> {
        Cluster::open_with(url, ClusterOptions::default())
    }

    /// As [`Cluster::open`], with options.
    pub fn open_with(url: &str, mut options: ClusterOptions) -> Result<Cluster> {
        let mut address = Address::parse("server", url, |name| std::env::var(name).ok())?;
        (address.application, address.silence_max) = ("orrerydb", Some(SILENCE_MAX));
        // Who logs in by a Unix socket may have no password for the other nodes.
        options.discover &= !address.hosts.iter().any(|it| it.0.starts_with('/'));
        let pool = Arc::new(Pool::new(address));
        let (host, session) = pool.take(Wish { is_internal: true, ..Wish::default() })?;
        pool.give_back(&host, session);
        let shared = pool.clone();
        let database = remote::database(Box::new(move || {
            Ok(Arc::new(shared.take(Wish { is_new: true, ..Wish::default() })?.1))
        }));
        let cluster = Cluster { pool, database, options, cache: Mutex::default(), birth: Birth::here() };
        cluster.host_for(Route::Any).map(|_| cluster)
    }

    /// A new session, which stays on its node and ends with it. Errors: 08006 if no node answers; 42P01 and class 22 for the route.
    pub fn connect(&self, route: Route<'_>) -> Result<Connection> {
        let wish = Wish { is_new: true, ..Wish::default() };
        Ok(self.connection(self.pool.take(Wish { preferred: self.host_for(route)?.as_ref(), ..wish })?.1))
    }

    /// Runs `body` in a transaction on a pooled session, and commits if it answers `Ok`. After a serialization failure, a deadlock or the
    /// loss of a node it runs again, so it should have no effect outside the transaction.
    ///
    /// Errors: 08007 if nobody knows whether it committed, which is never retried; the last attempt's.
    pub fn transaction<T>(
        &self,
        route: Route<'_>,
        mut body: impl FnMut(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        self.retry(route, |mut connection| connection.transaction(&mut body), || Ok(()))
    }

    /// For other languages' bindings: `attempt` begins and ends the transaction, and an error of `may_go_on` ends the retries.
    #[doc(hidden)]
    pub fn retry<T>(
        &self,
        route: Route<'_>,
        mut attempt: impl FnMut(Connection) -> Result<T>,
        may_go_on: impl Fn() -> Result<()>,
    ) -> Result<T> {
        let (mut failed_at, mut pause, mut followers) = (None, FIRST_PAUSE, Vec::new());
        loop {
            let (preferred, mut may_have_committed, mut is_redirected) =
                (self.host_for(route)?, false, false);
            let taken = self.pool.take(Wish {
                preferred: preferred.as_ref(),
                avoided: &followers,
                ..Wish::default()
            });
            let outcome = taken.and_then(|(host, session)| {
                let (before, outcome) = (session.commit_count(), attempt(self.connection(session.clone())));
                may_have_committed = session.commit_count() != before;
                is_redirected = outcome.as_ref().is_err_and(was_not_forwarded) && !followers.contains(&host);
                self.release(&host, session, outcome.as_ref().err());
                followers.extend(is_redirected.then_some(host));
                outcome
            });
            let Err(error) = &outcome else { return outcome };
            let is_conflict =
                [SqlState::SERIALIZATION_FAILURE, SqlState::DEADLOCK_DETECTED].contains(&error.code());
            let is_late = failed_at.get_or_insert_with(Instant::now).elapsed() >= self.options.retry_time;
            if may_have_committed
                || is_late
                || !(is_conflict || is_redirected || is_unavailable(error.code()))
            {
                return outcome;
            }
            // Jitter keeps the two sides of a conflict from meeting again.
            std::thread::sleep(pause * random().into() / u16::MAX.into());
            pause = PAUSE_MAX.min(2 * pause);
            may_go_on()?;
        }
    }

    /// For other languages' bindings.
    #[doc(hidden)]
    pub fn database(&self) -> &Database {
        &self.database
    }

    fn connection(&self, session: Session) -> Connection {
        remote::connection(&self.database, Arc::new(session))
    }

    fn release(&self, host: &Host, session: Session, error: Option<&Error>) {
        if !session.is_lost() && !error.is_some_and(|it| is_unavailable(it.code())) {
            return self.pool.give_back(host, session);
        }
        self.pool.avoid(host, Duration::ZERO);
        let mut cache = lock(&self.cache);
        cache.members.read_at = None;
        cache.tables.values_mut().for_each(|it| it.read_at = None);
    }

    fn host_for(&self, route: Route<'_>) -> Result<Option<Host>> {
        if self.birth.is_inherited() {
            let message = "the cluster's connections belong to the process that this one was forked from";
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        } else if !self.options.discover {
            return Ok(None);
        }
        let known = || lock(&self.cache).members.value.hosts.clone();
        let adopt = |it: &Members| self.pool.set_members(&Vec::from_iter(it.hosts.values().cloned()));
        self.refresh(|cache| &mut cache.members, |it| Members::read(it, known()).inspect(adopt))?;
        let node = match route {
            Route::Any => None,
            Route::Leader => lock(&self.cache).members.value.leader,
            Route::Key(table, key) => {
                self.refresh(
                    |cache| cache.tables.entry(table.to_owned()).or_default(),
                    |it| TableMap::read(it, table),
                )?;
                lock(&self.cache).tables[table].value.leader_of(key)?
            }
        };
        Ok(node.and_then(|it| lock(&self.cache).members.value.hosts.get(&it).cloned()))
    }

    /// One thread reads what is stale, while the others go by the old value. So does that one if the cluster cannot answer (CLIENT3).
    fn refresh<T>(
        &self,
        entry: impl Fn(&mut Cache) -> &mut Cached<T>,
        read: impl FnOnce(&mut Connection) -> Result<T>,
    ) -> Result<()> {
        match &mut entry(&mut lock(&self.cache)).read_at {
            Some(at) if at.elapsed() < self.options.refresh_time => return Ok(()),
            read_at => *read_at = Some(Instant::now()),
        }
        let outcome =
            self.pool.take(Wish { is_internal: true, ..Wish::default() }).and_then(|(host, session)| {
                let outcome = read(&mut self.connection(session.clone()));
                self.release(&host, session, outcome.as_ref().err());
                outcome
            });
        let mut cache = lock(&self.cache);
        match outcome {
            Ok(value) => entry(&mut cache).value = value,
            Err(error) if [SqlState::UNDEFINED_TABLE, SqlState::INVALID_PASSWORD].contains(&error.code()) => {
                entry(&mut cache).read_at = None;
                return Err(error);
            }
            Err(_) => {}
        }
        Ok(())
    }
}

/// During an upgrade from a release without forwarding, only the leader takes writes. Those releases say so in the detail alone.
fn was_not_forwarded(error: &Error) -> bool {
    error.code() == SqlState::READ_ONLY_SQL_TRANSACTION
        && error.detail().is_some_and(|it| it.contains("of a cluster"))
}

impl Drop for Cluster {
    /// Connections may outlive it, and they hold the pool.
    fn drop(&mut self) {
        if !self.birth.is_inherited() {
            self.pool.close_idle();
        }
    }
}
