//! Lets every node archive a database's last commits before the database is dropped or renamed.
//!
//! An archive's writer needs the group's leader and a majority to learn that it has all commits. Once the change is in
//! the registry, each node closes the group when it sees fit, so the leader asks beforehand.

use super::ClusterNode;
use super::calls::Purpose;
use orrery_base::Result;
use std::sync::Arc;
use std::time::Duration;

/// For all nodes together. An archive that is down must not keep a database from being dropped.
const ANSWER_TIME: Duration = Duration::from_secs(3);

impl ClusterNode {
    /// Tells all nodes that a database has no clients left, and waits until they have archived it.
    pub(crate) async fn announce_end(self: &Arc<Self>, name: &str) {
        let members = self.member().map(|member| member.status().members).unwrap_or_default();
        // Nothing is sent: the channel closes when the last task has dropped its sender.
        let (running, mut finished) = tokio::sync::mpsc::channel::<()>(1);
        for member in members.iter().filter(|member| member.is_heard || member.number == self.number) {
            let running = running.clone();
            let node = self.clone();
            let number = member.number;
            let name = name.to_owned();
            self.platform.spawn(Box::pin(async move {
                let outcome = match number == node.number {
                    true => node.archive_end(&name).await,
                    false => node.call::<()>(number, Purpose::DatabaseEnd(name)).await.map(drop),
                };
                if let Err(error) = outcome {
                    tracing::warn!(node = number, "a node was not told that a database ends: {error}");
                }
                drop(running);
            }));
        }
        drop(running);
        self.platform.within(ANSWER_TIME, finished.recv()).await;
    }

    /// Errors: 57P03.
    pub(super) async fn archive_end(&self, name: &str) -> Result<()> {
        let server = self.server()?;
        if let Some(archive) = server.archive.get() {
            archive.upload_end(&server, name).await;
        }
        Ok(())
    }
}
