//! A node's database is opened, runs until it halts or is told to, is closed, and is opened again.
//!
//! - After a failed write or sync it is recovered, as at a restart.
//! - Files whose damage the store cannot repair are put aside, never removed, and the node asks to be admitted as a new one: it gets the rows from the leader, and
//!   votes once it has them. That takes a quorum of the others, so with fewer than three nodes it stays closed instead.
//! - When it ceases to lead, its sessions end as soon as they are idle: their locks mean nothing any more, and their clients are to look
//!   for the new leader.

use super::ClusterNode;
use crate::database::{Database, shutting_down};
use crate::server::Server;
use orrery_base::task::lock;
use orrery_base::{Duty, Error, Result, SqlState};
use orrery_engine::Mailbox;
use orrery_store::{Cluster, Member, NodeOptions};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Before a database that has failed is opened again.
const PAUSE: Duration = Duration::from_secs(1);
/// For a leader that stops to find a successor.
const HANDOVER_TIME: Duration = Duration::from_secs(2);

/// What a node can be told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Be the first of a new cluster.
    Init,
    /// Put the files aside, and ask to be admitted.
    Join,
    Stop,
}

pub(crate) struct Order(Command, oneshot::Sender<Result<()>>);
pub(crate) type Orders = mpsc::Receiver<Order>;

/// Why the database is not open, or no longer.
enum End {
    Failed(Error),
    Told(Order),
}

impl ClusterNode {
    /// Waits until it is carried out. Errors: 55000 where it does not fit, the disk's.
    pub(crate) async fn order(&self, command: Command) -> Result<()> {
        let (answer, answered) = oneshot::channel();
        self.orders.send(Order(command, answer)).await.map_err(|_| shutting_down())?;
        answered.await.map_err(|_| shutting_down())?
    }

    /// Until it is told to stop.
    pub(crate) async fn live(self: Arc<Self>, server: Arc<Server>, mut orders: Orders) {
        let name = &server.config.database;
        // It is answered when the database has been opened again.
        let mut pending: Option<Order> = None;
        loop {
            let is_first = pending.as_ref().is_some_and(|it| it.0 == Command::Init);
            let (address, peers) = (self.peers[&self.number].clone(), self.peers.keys().copied().collect());
            let options = NodeOptions {
                number: self.number,
                address,
                peers,
                is_first,
                group: None,
                election_ticks: None,
                is_archived: server.config.archive.is_some(),
            };
            let opened = server.databases.open_node(name, Cluster::Node(options)).await;
            *lock(&self.member) =
                opened.clone().map(|it| it.engine.store().member().expect("it was opened as a node"));
            self.has_started.store(true, Ordering::Release);
            if let Some(Order(_, answer)) = pending.take() {
                drop(answer.send(opened.as_ref().map(drop).map_err(Error::clone)));
            }
            let (end, closed) = match opened {
                Ok(database) => self.run(&server, database, &mut orders).await,
                Err(error) => (End::Failed(error), Ok(())),
            };
            let Some(order) = self.next_order(&server, end, &mut orders).await else { continue };
            let prepared = match order.0 {
                Command::Stop => return drop(order.1.send(closed)),
                Command::Join => server.databases.set_aside(name),
                Command::Init => Ok(()),
            };
            match prepared {
                Ok(()) => pending = Some(order),
                Err(error) => drop(order.1.send(Err(error))),
            }
        }
    }

    /// `None`: the database is to be opened again.
    async fn next_order(&self, server: &Server, end: End, orders: &mut Orders) -> Option<Order> {
        let error = match end {
            End::Told(order) => return Some(order),
            End::Failed(error) => error,
        };
        let has_own_data = error.code() == SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE;
        match has_own_data {
            true => tracing::warn!(
                reason = error.message(),
                "the node waits for \"orrery cluster init\" or \"orrery cluster join\""
            ),
            false => {
                self.complain(&format!("the node's database is closed: {error}"), &self.peers[&self.number])
            }
        }
        *lock(&self.member) = Err(error.clone());
        if error.duty() == Duty::Corrupt
            && self.peers.len() >= 3
            && server.databases.set_aside(&server.config.database).is_ok()
        {
            return None;
        }
        match has_own_data || error.duty() == Duty::Corrupt {
            true => orders.recv().await,
            false => self.platform.within(PAUSE, orders.recv()).await?,
        }
    }

    /// Gives also how the closing went.
    async fn run(
        self: &Arc<Self>,
        server: &Arc<Server>,
        database: Arc<Database>,
        orders: &mut Orders,
    ) -> (End, Result<()>) {
        let member = self.member().expect("it is open");
        let (halts, mut halted) = mpsc::unbounded_channel();
        for (_, background_task) in member.background_tasks() {
            let (mut runner, halts) = (database.runner(), halts.clone());
            self.platform.spawn(Box::pin(async move { drop(halts.send(runner.run(background_task).await)) }));
        }
        self.spawn_drivers(server, &database, &member, halts);
        let end = loop {
            let order = tokio::select! {
                biased;
                Some(error) = halted.recv() => break End::Failed(error),
                Some(order) = orders.recv() => order,
            };
            match refusal(order.0, &member) {
                Some(why) => {
                    drop(order.1.send(Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, why))))
                }
                None => break End::Told(order),
            }
        };
        if member.is_leading() {
            self.platform.within(HANDOVER_TIME, member.transfer(None)).await;
        }
        *lock(&self.member) = Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "its database is being closed"));
        let (is_waiting, mut closed) =
            (member.status().cluster == 0, server.databases.close_node(&database, &server.clients).await);
        self.current_at.store(0, Ordering::Release);
        // All of its tasks end, and let its files go.
        while halted.recv().await.is_some() {}
        drop((member, database));
        if is_waiting && matches!(end, End::Told(Order(Command::Init, _))) {
            closed = server.databases.remove(&server.config.database);
        }
        (end, closed)
    }

    /// Ticks, messages and what follows from leading. Each task holds `running` until it has ended.
    fn spawn_drivers(
        self: &Arc<Self>,
        server: &Arc<Server>,
        database: &Arc<Database>,
        member: &Member,
        running: mpsc::UnboundedSender<Error>,
    ) {
        self.formats.set_database(database);
        let (node, own, alive, open) = (self.clone(), member.clone(), running.clone(), database.clone());
        self.platform.spawn(Box::pin(async move {
            let ticks = async {
                let mut logged_count = 0;
                loop {
                    own.tick(node.platform.now());
                    let status = own.status();
                    node.follow_members(&open, &status);
                    let count = status.repaired_page_count;
                    if count > logged_count {
                        tracing::warn!(
                            pages = count - logged_count,
                            "damaged pages were replaced: look after the disk"
                        );
                        logged_count = count;
                    }
                    node.platform.sleep(Duration::from_micros(Member::TICK_MICROS)).await;
                }
            };
            tokio::select! {
                biased;
                () = node.send_all(&own) => {}
                _ = ticks => {}
            }
            drop((own, open, alive));
        }));
        let (server, database, member) = (server.clone(), database.clone(), member.clone());
        self.platform.spawn(Box::pin(async move {
            while member.leadership_changed(false).await.is_ok() {
                tracing::info!(term = member.status().term, "this node leads");
                // Where it fails, the owner's first login tries again.
                drop(server.databases.ensure_superuser(&database, &server.owner).await);
                if member.leadership_changed(true).await.is_ok() {
                    tracing::info!("this node leads no more");
                    server.clients.signal(|_| true, Mailbox::drain);
                }
            }
            drop((database, member));
            drop(running);
        }));
    }
}

/// Why an order is not for a node that runs.
fn refusal(command: Command, member: &Member) -> Option<&'static str> {
    let status = member.status();
    let voter_count = status.members.iter().filter(|it| it.is_voter).count();
    match command {
        Command::Init if status.cluster != 0 => Some("the node belongs to a cluster already"),
        Command::Join if status.role == "leader" => Some("the node leads its cluster: hand that over first"),
        Command::Join if status.role == "follower" && voter_count < 3 => {
            Some("without this node's vote the cluster could not admit it again")
        }
        _ => None,
    }
}
