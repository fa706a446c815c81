//! What `orrery cluster` asks of a running node: a line of JSON each way, over a Unix socket that only the server's own system user
//! is answered on; or a call to its cluster port, by whoever has the key.

use super::ClusterNode;
use super::Command;
use super::calls::{Call, Purpose};
use super::founding::Stage;
use super::keys::Keys;
use super::leadership::COMMAND_TIMEOUT;
use crate::platform::{Peer, Stream};
use orrery_base::{Error, Result, SqlState};
use orrery_store::{ClusterStatus, NodeNumber};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// In a node's data directory: a symbolic link to the socket.
pub const SOCKET_LINK: &str = "cluster.socket";

const REQUEST_BYTES_MAX: u64 = 1024;
const REQUEST_TIME: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub enum Request {
    Status,
    Init,
    Join,
    Remove(NodeNumber),
    Transfer(Option<NodeNumber>),
    /// Fails unless the cluster can do without a node: by default, the one that is asked.
    MayStop(Option<NodeNumber>),
    /// Between nodes: fills [`Status::replicas`].
    Replicas,
    /// Begins to move the shards off a node, or lets it have shards again.
    Drain {
        node: NodeNumber,
        is_on: bool,
    },
    /// Checks all databases and all replicas of their shards, and fills [`Status::findings`].
    Check,
}

/// How things stand after the request; or the SQLSTATE and the message of its error.
pub type Answer = std::result::Result<Status, (String, String)>;

/// What a node knows of its cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Status {
    pub node: NodeNumber,
    /// See [`ClusterStatus::role`].
    pub role: String,
    pub term: u64,
    pub leader: Option<NodeNumber>,
    pub commit_index: u64,
    pub applied_index: u64,
    /// Its disk refuses.
    pub is_stuck: bool,
    pub members: Vec<MemberLine>,
    /// The cluster's id in hexadecimal.
    #[serde(default)]
    pub cluster: String,
    #[serde(default)]
    pub databases: Vec<DatabaseLine>,
    #[serde(default)]
    pub warnings: Vec<String>,
    /// As in the status over HTTP.
    pub archive: Option<serde_json::Value>,
    /// After a request to drain a node: how many replicas of shards it still has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas_left: Option<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<super::may_stop::ReplicaLine>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<String>,
}

/// A database's group, as the node knows it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct DatabaseLine {
    pub name: String,
    pub role: String,
    pub leader: Option<NodeNumber>,
    pub voters: Vec<NodeNumber>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct MemberLine {
    pub node: NodeNumber,
    pub address: String,
    pub is_voter: bool,
    /// Only the leader knows these.
    pub lag_entries: Option<u64>,
    pub flow: Option<String>,
    /// An earlier release does not say.
    pub is_heard: Option<bool>,
    pub zone: Option<String>,
    #[serde(default)]
    pub is_preferred: bool,
    #[serde(default)]
    pub is_non_voting: bool,
}

impl From<ClusterStatus> for Status {
    fn from(status: ClusterStatus) -> Status {
        let ClusterStatus {
            number, role, term, leader, commit_index, applied_index, is_stuck, members, ..
        } = status;
        let line = |it: orrery_store::MemberStatus| MemberLine {
            node: it.number,
            address: it.address,
            is_voter: it.is_voter,
            is_heard: Some(it.is_heard),
            zone: it.placement.zone,
            is_preferred: it.placement.is_preferred,
            is_non_voting: it.placement.is_non_voting,
            lag_entries: it.progress.map(|progress| commit_index.saturating_sub(progress.match_index)),
            flow: it.progress.map(|progress| progress.flow_name().to_owned()),
        };
        let members = members.into_iter().map(line).collect();
        Status {
            node: number,
            role: role.to_owned(),
            term,
            leader,
            commit_index,
            applied_index,
            is_stuck,
            members,
            cluster: format!("{:016x}", status.cluster),
            ..Status::default()
        }
    }
}

/// Asks the node that runs in a data directory, and waits for its answer.
#[cfg(unix)]
pub fn ask(data: &std::path::Path, request: Request) -> std::io::Result<Answer> {
    use std::io::{BufRead, Write};
    let mut stream = std::os::unix::net::UnixStream::connect(std::fs::read_link(data.join(SOCKET_LINK))?)?;
    writeln!(stream, "{}", serde_json::to_string(&request)?)?;
    let mut line = String::new();
    std::io::BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// Asks the node that has this cluster address. Errors: the node's; 08006, F0000.
pub(crate) async fn ask_at(
    platform: &dyn crate::platform::Platform,
    address: &str,
    key: &std::path::Path,
    request: Request,
) -> Result<Status> {
    let mut call = Call::connect(platform, &Keys::load(key)?, address, false).await?;
    call.ask(platform, None, Purpose::Command(request)).await
}

pub(super) fn refused(why: impl Into<String>) -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, why)
}

impl ClusterNode {
    pub(crate) async fn answer_admin(self: Arc<Self>, mut stream: Box<dyn Stream>, peer: Peer) {
        let mut line = String::new();
        self.platform
            .within(REQUEST_TIME, BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).read_line(&mut line))
            .await;
        let status = match serde_json::from_str(&line) {
            _ if peer != Peer::Owner => {
                Err(Error::denied("only the system user who runs a node may command it"))
            }
            Ok(request) => self.carry_out(request).await,
            Err(_) => Err(Error::unsupported("this request of another release")),
        };
        let answer: Answer = status.map_err(|error| (error.code().to_string(), error.message().to_owned()));
        let line = serde_json::to_string(&answer).expect("it has no map") + "\n";
        // Who has asked may be gone.
        drop(stream.write_all(line.as_bytes()).await);
    }

    pub(crate) async fn carry_out(self: &Arc<Self>, request: Request) -> Result<Status> {
        match request {
            Request::Status => {}
            Request::MayStop(node) => self.check_may_stop(node.unwrap_or(self.number)).await?,
            Request::Replicas => return Ok(Status { replicas: self.replica_lines(), ..Status::default() }),
            Request::Check => {
                return Ok(Status { findings: self.check_databases().await?, ..self.status()? });
            }
            Request::Init => self.init().await?,
            Request::Join => self.join().await?,
            Request::Drain { node, is_on } => {
                self.drain(node, is_on).await?;
                return Ok(Status { replicas_left: Some(self.replica_count(node).await?), ..self.status()? });
            }
            Request::Remove(node) if self.replica_count(node).await? > 0 => {
                return Err(refused(format!(
                    "node {node} has replicas of shards: run \"orrery cluster drain {node}\" first"
                )));
            }
            Request::Remove(_) | Request::Transfer(_) => {
                self.change_at_leader(request).await?;
                // So that the status shows the change. A node that was removed gets no answer.
                self.platform.within(self.election_time(), self.catch_up(&*self.first.database()?, 0)).await;
            }
        }
        self.status()
    }

    /// Errors: 57P03 while the first database is closed.
    pub(crate) fn status(&self) -> Result<Status> {
        let role = |it: &str| Status { node: self.number, role: it.to_owned(), ..Status::default() };
        let status = match self.first.database() {
            Err(_) if !self.first.has_started() => role("recovering"),
            Err(_) if self.first.has_diverged.load(std::sync::atomic::Ordering::SeqCst) => role("halted"),
            Err(error) if self.first.has_own_data() => {
                return Err(error.reworded(|_| self.warnings().join("\n")));
            }
            database => database?.member().status().into(),
        };
        let line = |group: &Arc<super::Group>| {
            let Status { role, leader, members, .. } =
                group.member().map_or_else(|| role("closed"), |it| it.status().into());
            DatabaseLine {
                name: group.name.clone(),
                role,
                leader,
                voters: members.iter().filter(|it| it.is_voter).map(|it| it.node).collect(),
            }
        };
        Ok(Status {
            databases: self.groups().iter().map(line).collect(),
            warnings: self.warnings(),
            archive: self.server()?.archive.get().map(|it| it.status(&|_| true)),
            ..status
        })
    }

    /// Returns a line for each finding. Errors: 57P03, 55000, the disk's.
    async fn check_databases(&self) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for group in self.groups() {
            let database = group.database()?;
            self.catch_up(&database, 0).await?;
            let findings = database.runner().run(database.engine.check_with_shards()).await?;
            lines.extend(findings.iter().map(|finding| format!("database {}: {finding}", database.name)));
        }
        Ok(lines)
    }

    /// Runs a removal or a transfer on the leader, wherever that is.
    async fn change_at_leader(&self, request: Request) -> Result<()> {
        let database = self.first.database()?;
        let member = database.member();
        self.catch_up(&database, 0).await?;
        let status = member.status();
        let can_lead = |to: Option<NodeNumber>| {
            status.members.iter().any(|it| {
                it.is_voter && it.is_heard && to.map_or(it.number != self.number, |to| it.number == to)
            })
        };
        match request {
            _ if !member.is_leading() => {}
            Request::Transfer(Some(to)) if to == self.number => return Ok(()),
            Request::Transfer(Some(to)) if !can_lead(Some(to)) => {
                return Err(refused(format!("node {to} is no voter of the cluster, or is not heard")));
            }
            Request::Transfer(to) => {
                return self.hand_over(&database, to, COMMAND_TIMEOUT, "a command").await;
            }
            Request::Remove(number) if number != self.number || !can_lead(None) => {
                return member.remove(number).await;
            }
            _ => {
                // A preferred leader would get the leadership back.
                member.announce_removal();
                self.hand_over(&database, None, COMMAND_TIMEOUT, "this node is to be removed").await?;
            }
        }
        let leader = member.leader().ok_or_else(|| refused("this node hears no leader of its cluster"))?.0;
        match (self.call::<Status>(leader, Purpose::Command(request)).await.map(drop), request) {
            (Err(error), Request::Transfer(to)) if error.code() == SqlState::FEATURE_NOT_SUPPORTED => {
                member.transfer(to).await
            }
            (outcome, _) => outcome,
        }
    }

    /// Puts the node's files aside, unless its cluster needs its vote.
    async fn join(self: &Arc<Self>) -> Result<()> {
        if let Some(status) = self
            .member()
            .map(|it| it.status())
            .filter(|it| matches!(it.role, "leader" | "follower" | "candidate"))
        {
            let voters = || status.members.iter().filter(|it| it.is_voter);
            let can_be_spared = status.role != "leader"
                && status.leader.is_some()
                && voters().filter(|it| it.is_heard && it.number != self.number).count()
                    > voters().count() / 2;
            let is_other = |stage| matches!(stage, Stage::Member { cluster, hears_leader: true } if cluster != status.cluster);
            if !can_be_spared && !self.survey_peers().await.values().flatten().any(|it| is_other(it.stage)) {
                return Err(refused(match status.role {
                    "leader" => "the node leads its cluster: hand that over first",
                    _ => "without this node's vote the cluster could not admit it again",
                }));
            }
        }
        self.server()?.databases.set_others_aside(self.first.order(Command::Join)).await
    }
}
