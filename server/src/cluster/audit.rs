//! Carries a follower's audit entries to the leader, which appends them to the database's one chain.

use super::ClusterNode;
use super::calls::{CALL_TIME, Purpose};
use crate::database::{Database, shutting_down};
use orrery_base::Result;
use std::time::Duration;

/// Between two deliveries.
pub(super) const AUDIT_PAUSE: Duration = Duration::from_millis(200);

impl ClusterNode {
    /// What is not acknowledged stays queued for the next time.
    pub(super) async fn deliver_audit_entries(&self) {
        for group in self.groups() {
            if let Ok(database) = group.database()
                && database.engine.store().is_following()
            {
                self.deliver(&database).await;
            }
        }
    }

    /// Before the node stops. Without a quorum the entries are lost, which the missing `close` entry shows.
    pub(super) async fn deliver_last_audit_entries(&self) {
        let all = async {
            for group in self.groups() {
                let Ok(database) = group.database() else { continue };
                database.engine.audit_closing(self.platform.now());
                while !self.deliver(&database).await {
                    self.platform.sleep(super::TICK).await;
                }
            }
        };
        self.platform.within(CALL_TIME, all).await;
    }

    /// Returns whether all that was queued is stored.
    async fn deliver(&self, database: &Database) -> bool {
        let mark = database.engine.audit_mark();
        while let Some(batch) = database.engine.audit_batch(mark) {
            let Some(((leader, _), group)) = database.member().leader().zip(database.group()) else {
                return false;
            };
            let stored = async {
                match leader == self.number {
                    true => self.store_audit_batch(group, batch.bytes.clone()).await,
                    false => {
                        self.call::<()>(leader, Purpose::Audit(group, batch.bytes.clone())).await.map(drop)
                    }
                }
            };
            let Some(Ok(())) = self.platform.within(CALL_TIME, stored).await else { return false };
            database.engine.acknowledge_audit_batch(&batch);
        }
        true
    }

    pub(super) async fn store_audit_batch(&self, group: u64, bytes: Vec<u8>) -> Result<()> {
        let mut open = self.groups().into_iter().filter_map(|it| it.database().ok());
        let database = open.find(|it| it.group() == Some(group)).ok_or_else(shutting_down)?;
        database.runner().run(database.engine.store_audit_batch(bytes)).await
    }
}
