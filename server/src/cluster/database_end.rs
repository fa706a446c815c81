//! Lets every archive get a database's last commits before the database is dropped or renamed.
//!
//! An archive's writer needs the group's leader and a majority to learn that it has all commits. Once the change is in
//! the registry, each node closes the group when it sees fit, so the leader asks beforehand.

use super::calls::Purpose;
use super::{ClusterNode, TICK};
use crate::archive::EndReceipt;
use orrery_base::{Result, SqlState};
use std::sync::Arc;
use std::time::Duration;

/// Enough for a standby to replace a writer that has died. An archive that is down must not keep a database from
/// being dropped.
const WAIT_TIME_MAX: Duration = Duration::from_secs(12);

impl ClusterNode {
    /// Tells all nodes that a database has no clients left, and waits until the writer of each archive has answered.
    pub(crate) async fn announce_end(self: &Arc<Self>, name: &str) {
        let answered = async {
            while lacks_writer(&self.tell_members(name).await) {
                self.platform.sleep(TICK).await;
            }
        };
        if self.platform.within(WAIT_TIME_MAX, answered).await.is_none() {
            tracing::warn!(database = name, "archive: no writer has confirmed the end of a database");
        }
    }

    /// Calls the members side by side, and returns their answers.
    async fn tell_members(self: &Arc<Self>, name: &str) -> Vec<Result<Option<EndReceipt>>> {
        let members = self.member().map(|member| member.status().members).unwrap_or_default();
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        for member in members.iter().filter(|member| member.is_heard || member.number == self.number) {
            let sender = sender.clone();
            let node = self.clone();
            let number = member.number;
            let name = name.to_owned();
            self.platform.spawn(Box::pin(async move {
                let answer = match number == node.number {
                    true => node.archive_end(&name).await,
                    false => node.call(number, Purpose::DatabaseEnd(name)).await.map(|(receipt, _)| receipt),
                };
                // It fails only if the leader has given up waiting.
                drop(sender.send(answer));
            }));
        }
        drop(sender);
        let mut answers = Vec::new();
        while let Some(answer) = receiver.recv().await {
            answers.push(answer);
        }
        answers
    }

    /// Returns `None` if this node has no archive or no such database. Errors: 57P03.
    pub(super) async fn archive_end(&self, name: &str) -> Result<Option<EndReceipt>> {
        let server = self.server()?;
        let group = self.groups().into_iter().find(|group| group.name == name);
        let Some((archive, group)) = server.archive.get().zip(group) else { return Ok(None) };
        Ok(archive.upload_end(&server, &*group.database()?).await)
    }
}

/// Whether some archive has only standbys, so that one of them is about to take over.
fn lacks_writer(answers: &[Result<Option<EndReceipt>>]) -> bool {
    let mut errors = answers.iter().filter_map(|answer| answer.as_ref().err());
    // A node of an earlier release cannot say that it is the writer.
    if errors.any(|error| error.code() == SqlState::FEATURE_NOT_SUPPORTED) {
        return false;
    }
    let receipts = || answers.iter().flatten().flatten();
    let has_writer = |id: &str| receipts().any(|receipt| receipt.is_writer && receipt.archive_id == id);
    receipts().any(|receipt| !has_writer(&receipt.archive_id))
}
