//! The life of one replicated database: it is opened, runs until it halts or is told to, is closed, and is opened again.
//!
//! - After a failed write or sync it is recovered, as at a restart.
//! - Files whose damage the store cannot repair are put aside, never removed, and the node asks to be admitted as a
//!   new member. That takes a quorum of the others, so with fewer than three nodes it stays closed instead.
//! - One that has diverged stays closed: only a person can say whose commits count.

use super::ClusterNode;
use crate::database::{Database, shutting_down};
use crate::server::Server;
use orrery_base::task::lock;
use orrery_base::{Duty, Error, Result, SqlState};
use orrery_engine::Mailbox;
use orrery_store::{Cluster, ClusterStatus, Member, NodeOptions};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Before a database that has failed is opened again.
const PAUSE: Duration = Duration::from_secs(1);

/// A database of this node, open or not.
pub(crate) struct Group {
    pub(crate) name: String,
    /// Addresses its messages. It is 0 for the first group, and for another until its file has been read.
    id: AtomicU64,
    /// Or why it is not open.
    database: Mutex<Result<Arc<Database>>>,
    /// It has been opened once, or has failed to.
    has_started: AtomicBool,
    pub(crate) has_diverged: AtomicBool,
    /// As it was at the last tick.
    pub(super) logged: Mutex<Option<ClusterStatus>>,
    pub(super) logged_shard_problems: Mutex<Vec<orrery_store::sharded::ShardProblem>>,
    orders: mpsc::Sender<Order>,
    /// Until its task takes it.
    unread_orders: Mutex<Option<mpsc::Receiver<Order>>>,
}

/// What a group can be told.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    /// Be the first of a new cluster.
    Init,
    /// Put the files aside, and ask to be admitted.
    Join,
    /// Stop, because the database is dropped or renamed.
    Retire,
    Stop,
}

struct Order(Command, oneshot::Sender<Result<()>>);

/// Why the database is not open, or no longer.
enum End {
    Failed(Error),
    Told(Order),
}

impl Group {
    pub(super) fn new(name: &str, id: u64) -> Arc<Group> {
        let (orders, unread) = mpsc::channel(1);
        let (has_started, has_diverged, logged) = Default::default();
        let database =
            Mutex::new(Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "the database system is starting up")));
        Arc::new(Group {
            name: name.to_owned(),
            id: id.into(),
            database,
            has_started,
            has_diverged,
            logged,
            logged_shard_problems: Mutex::default(),
            orders,
            unread_orders: Mutex::new(Some(unread)),
        })
    }

    pub(crate) fn id(&self) -> u64 {
        self.id.load(Ordering::SeqCst)
    }

    pub(crate) fn has_started(&self) -> bool {
        self.has_started.load(Ordering::SeqCst)
    }

    /// Errors: 57P03, with the reason.
    pub(crate) fn database(&self) -> Result<Arc<Database>> {
        let closed = |why: Error| {
            Error::new(SqlState::CANNOT_CONNECT_NOW, format!("this node is not serving: {}", why.message()))
        };
        lock(&self.database).clone().map_err(closed)
    }

    pub(crate) fn member(&self) -> Option<Member> {
        lock(&self.database).as_ref().ok().map(|it| it.member())
    }

    /// Whether its file has rows and belongs to no cluster.
    pub(super) fn has_own_data(&self) -> bool {
        lock(&self.database).as_ref().is_err_and(is_own_data)
    }

    /// Waits until it is carried out. Errors: the disk's.
    pub(crate) async fn order(&self, command: Command) -> Result<()> {
        let (answer, answered) = oneshot::channel();
        // An order that is not delivered drops `answer`, which the wait below reports.
        drop(self.orders.send(Order(command, answer)).await);
        answered.await.unwrap_or_else(|_| {
            if matches!(command, Command::Stop | Command::Retire) { Ok(()) } else { Err(shutting_down()) }
        })
    }
}

impl ClusterNode {
    /// All of them, beginning with the first.
    pub(crate) fn groups(&self) -> Vec<Arc<Group>> {
        [&self.first].into_iter().chain(&*lock(&self.others)).cloned().collect()
    }

    pub(crate) fn group(&self, id: u64) -> Option<Arc<Group>> {
        if id == 0 {
            Some(self.first.clone())
        } else {
            lock(&self.others).iter().find(|it| it.id() == id).cloned()
        }
    }

    /// Opens a further database, which founds the group `id` or joins it. With 0, the file must belong to a group already.
    pub(crate) fn start_group(self: &Arc<Self>, name: &str, id: u64, founds: bool) -> Result<Arc<Group>> {
        let (server, group) = (self.server()?, Group::new(name, id));
        lock(&self.others).push(group.clone());
        self.platform.spawn(Box::pin(self.clone().run_group(server, group.clone(), founds)));
        Ok(group)
    }

    /// Until it is told to stop.
    pub(super) async fn run_group(self: Arc<Self>, server: Arc<Server>, group: Arc<Group>, mut founds: bool) {
        let mut orders = lock(&group.unread_orders).take().expect("a group has one task");
        let is_first_group = Arc::ptr_eq(&group, &self.first);
        // It is answered when the database has been opened again.
        let mut pending: Option<Order> = None;
        let last = loop {
            let options = NodeOptions {
                is_first: founds,
                group: Some(group.id()).filter(|it| *it != 0),
                ..self.options.clone()
            };
            let opened = server.databases.open_node(&group.name, Cluster::Node(options)).await;
            if let Some(database) = opened.as_ref().ok().filter(|_| !is_first_group) {
                group.id.store(database.member().status().cluster, Ordering::SeqCst);
            }
            opened.iter().for_each(|it| self.attach_shards(&server, group.id(), it));
            *lock(&group.database) = opened.clone();
            group.has_diverged.store(false, Ordering::SeqCst);
            group.has_started.store(true, Ordering::SeqCst);
            if let Some(Order(_, answer)) = pending.take() {
                drop(answer.send(opened.as_ref().map(drop).map_err(Error::clone)));
            }
            let (end, closed) = match opened {
                Ok(database) => self.run(&server, &group, database, &mut orders).await,
                // Nothing says that the file is the cluster's.
                Err(_) if !is_first_group && (group.id() == 0 || founds) => break None,
                Err(error) => (End::Failed(error), Ok(())),
            };
            founds = false;
            let Some(order) = self.next_order(&server, &group, end, &mut orders).await else { continue };
            let prepared = match order.0 {
                Command::Stop | Command::Retire => break Some((order, closed)),
                Command::Join => server.databases.set_aside(&group.name),
                Command::Init => Ok(()),
            };
            match prepared {
                Ok(()) => (founds, pending) = (order.0 == Command::Init, Some(order)),
                Err(error) => drop(order.1.send(Err(error))),
            }
        };
        lock(&self.others).retain(|it| !Arc::ptr_eq(it, &group));
        if let Some((Order(_, answer), closed)) = last {
            drop(answer.send(closed));
        }
    }

    /// `None`: the database is to be opened again.
    async fn next_order(
        &self,
        server: &Server,
        group: &Group,
        end: End,
        orders: &mut mpsc::Receiver<Order>,
    ) -> Option<Order> {
        let error = match end {
            End::Told(order) => return Some(order),
            End::Failed(error) => error,
        };
        let hint = error.hint().map(|it| format!(". {it}")).unwrap_or_default();
        self.complain(&format!(
            "database \"{}\" is closed: {} ({}){hint}",
            group.name,
            error.message(),
            error.code()
        ));
        *lock(&group.database) = Err(error.clone());
        let is_damaged = error.duty() == Duty::Corrupt;
        let is_replaced = is_damaged && self.peers.len() >= 3 && !group.has_diverged.load(Ordering::SeqCst)
            || is_own_data(&error) && group.id() != 0;
        match () {
            () if is_replaced && server.databases.set_aside(&group.name).is_ok() => None,
            () if is_damaged || is_own_data(&error) => orders.recv().await,
            () => self.platform.within(PAUSE, orders.recv()).await?,
        }
    }

    /// Gives also how the closing went.
    async fn run(
        self: &Arc<Self>,
        server: &Arc<Server>,
        group: &Group,
        database: Arc<Database>,
        orders: &mut mpsc::Receiver<Order>,
    ) -> (End, Result<()>) {
        let (member, (halts, mut halted)) = (database.member(), mpsc::unbounded_channel());
        for (_, background_task) in member.background_tasks() {
            let (mut runner, halts) = (database.runner(), halts.clone());
            // Only the first task that halts is listened for.
            self.platform.spawn(Box::pin(async move { drop(halts.send(runner.run(background_task).await)) }));
        }
        self.spawn_drivers(server, group.id(), &database, halts);
        let end = loop {
            tokio::select! {
                biased;
                Some(error) = halted.recv() => break End::Failed(error),
                Some(order) = orders.recv() => match order {
                    // It was admitted in the meantime.
                    Order(Command::Init, answer) if member.status().cluster != 0 => drop(answer.send(Ok(()))),
                    order => break End::Told(order),
                },
            }
        };
        let command = if let End::Told(order) = &end { Some(order.0) } else { None };
        group.has_diverged.store(member.status().has_diverged, Ordering::SeqCst);
        // It still gets ticks and messages, which its archive needs to finish.
        let mut closed =
            server.databases.close_node(&database, &server.clients, command != Some(Command::Stop)).await;
        *lock(&group.database) =
            Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "its database is being closed"));
        // All of its tasks end, and let its files go.
        while halted.recv().await.is_some() {}
        let (is_empty, files) = (member.status().applied_index == 0, database.files());
        drop((member, database));
        self.platform.within(PAUSE, self.platform.until(|| files.strong_count() == 0)).await;
        if is_empty && command == Some(Command::Init) {
            closed = server.databases.remove(&group.name);
        }
        (end, closed)
    }

    /// Messages, and what follows from leading. Each task holds `running` until it has ended.
    fn spawn_drivers(
        self: &Arc<Self>,
        server: &Arc<Server>,
        id: u64,
        database: &Arc<Database>,
        running: mpsc::UnboundedSender<Error>,
    ) {
        let (node, member, alive) = (self.clone(), database.member(), running.clone());
        let is_first_group = database.name == self.first.name;
        if is_first_group {
            self.formats.set_database(database);
        }
        // Another file without a group must not pass for the first one.
        if is_first_group || id != 0 {
            self.platform.spawn(Box::pin(async move {
                node.send_all(id, &member).await;
                drop((member, alive));
            }));
        }
        let (server, database, member) = (server.clone(), database.clone(), database.member());
        self.platform.spawn(Box::pin(async move {
            while member.leadership_changed(false).await.is_ok() {
                if is_first_group {
                    // Where it fails, the owner's first login tries again.
                    drop(server.databases.ensure_superuser(&database, &server.owner).await);
                }
                if member.leadership_changed(true).await.is_ok() {
                    server.clients.signal(|it| it.database == database.name, Mailbox::lose_leader);
                }
            }
            drop((database, member));
            drop(running);
        }));
    }
}

fn is_own_data(error: &Error) -> bool {
    error.code() == SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE
}
