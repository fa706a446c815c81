//! Runs `orrery cluster`. Its verbs are a stable interface, unlike the protocol between nodes.

use super::CLUSTER_PORT;
use crate::error::{Error, Result};
use crate::observed::Report;
use crate::resource::NodeNumber;
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(10);

pub struct Admin<'a> {
    orrery: &'a Path,
    key_file: NamedTempFile,
}

impl<'a> Admin<'a> {
    pub fn new(orrery: &'a Path, key: &str) -> Result<Self> {
        let mut key_file = NamedTempFile::new()?;
        key_file.write_all(key.as_bytes())?;
        Ok(Admin { orrery, key_file })
    }

    pub async fn status(&self, at: IpAddr) -> Result<Report> {
        Ok(serde_json::from_slice(&self.run(at, "status", &["--json"]).await?)?)
    }

    /// Begins a drain. It may take hours, and goes on without the command.
    pub async fn drain(&self, at: IpAddr, node: NodeNumber) -> Result<()> {
        match self.run(at, "drain", &[&node.to_string()]).await {
            Ok(_) | Err(Error::Timeout(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub async fn cancel_drain(&self, at: IpAddr, node: NodeNumber) -> Result<()> {
        self.run(at, "drain", &[&node.to_string(), "--cancel"]).await.map(drop)
    }

    /// The cluster refuses it while the node has a replica, or is needed for the quorum.
    pub async fn remove(&self, at: IpAddr, node: NodeNumber) -> Result<()> {
        // Keeps the balancer off a node that had nothing to drain. That fails for a dead node, which gets no replicas anyway.
        if let Err(error) = self.drain(at, node).await {
            tracing::warn!("{error}");
        }
        self.run(at, "remove", &[&node.to_string()]).await.map(drop)
    }

    async fn run(&self, at: IpAddr, verb: &str, arguments: &[&str]) -> Result<Vec<u8>> {
        let failure = |message| Error::Command { verb: verb.into(), message };
        let mut command = Command::new(self.orrery);
        command.args(["cluster", verb]).args(arguments).kill_on_drop(true);
        command.arg("--host").arg(SocketAddr::new(at, CLUSTER_PORT).to_string());
        command.arg("--cluster-key").arg(self.key_file.path());
        let output =
            tokio::time::timeout(TIMEOUT, command.output()).await?.map_err(|it| failure(it.to_string()))?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        // The file's name is new in each round, and a message that changes would start the next one at once.
        let message =
            String::from_utf8_lossy(&output.stderr).replace(&*self.key_file.path().to_string_lossy(), "key");
        Err(failure(message.trim().replace('\n', " ")))
    }
}
