//! What `orrery cluster` asks of a running node: a line of JSON each way, over a Unix socket that only the server's own system user
//! is answered on.

use super::ClusterNode;
use super::life::Command;
use crate::platform::{Peer, Stream};
use orrery_base::{Error, Result, SqlState};
use orrery_store::{ClusterStatus, NodeNumber};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// In a node's data directory: a symbolic link to the socket.
pub(crate) const SOCKET_LINK: &str = "cluster.socket";

const REQUEST_BYTES_MAX: u64 = 1024;
const REQUEST_TIME: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub enum Request {
    Status,
    Init,
    Join,
    Remove(NodeNumber),
    Transfer(Option<NodeNumber>),
}

/// How things stand after the request; or the SQLSTATE and the message of its error.
pub type Answer = std::result::Result<Status, (String, String)>;

/// What a node knows of its cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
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
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct MemberLine {
    pub node: NodeNumber,
    pub address: String,
    pub is_voter: bool,
    /// Only the leader knows these.
    pub lag_entries: Option<u64>,
    pub flow: Option<String>,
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
            lag_entries: it.progress.map(|it| commit_index.saturating_sub(it.0)),
            flow: it.progress.map(|it| it.1.to_owned()),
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

    async fn carry_out(&self, request: Request) -> Result<Status> {
        let member = || self.member().ok_or_else(|| self.why_closed());
        match request {
            Request::Status => {}
            Request::Init | Request::Join => {
                let is_init = matches!(request, Request::Init);
                self.order(if is_init { Command::Init } else { Command::Join }).await?;
                let is_there = || self.member().is_some_and(|it| it.is_leading() || !is_init);
                let unready = || {
                    Error::new(
                        SqlState::CANNOT_CONNECT_NOW,
                        "the node does not come to serve: its log says why",
                    )
                };
                self.platform
                    .within(REQUEST_TIME, self.platform.until(is_there))
                    .await
                    .ok_or_else(unready)?;
            }
            Request::Remove(number) => member()?.remove(number).await?,
            Request::Transfer(to) => member()?.transfer(to).await?,
        }
        Ok(member()?.status().into())
    }
}
