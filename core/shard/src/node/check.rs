//! Checks the pages of all replicas, each on its own node. Those of the metadata group are among them.

use super::Node;
use crate::host::{METADATA, Volume};
use crate::message::{Call, Finding};
use crate::wait::Monitor;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::{CheckFinding, Store};
use std::sync::Arc;

impl Node {
    /// See [`orrery_store::sharded::Shards::check_replicas`].
    pub(super) async fn check_all_replicas(&self, cx: &Cx) -> Result<Vec<CheckFinding>> {
        if !self.router.members_are_upgraded() {
            let message =
                "a node of the cluster runs an earlier release, or has not been heard since this one started";
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let mut silent = self.all_nodes();
        let mut findings = Vec::new();
        for (node, found) in self.ask_all_nodes::<Vec<Finding>>(cx, Call::Check {}).await {
            silent.remove(&node);
            findings.extend(found.into_iter().map(|Finding { place, message }| CheckFinding {
                place: format!("node {node}, {place}"),
                message,
            }));
        }
        findings.extend(silent.into_iter().map(|node| CheckFinding {
            place: format!("node {node}"),
            message: "it does not answer, so its replicas were not checked".to_owned(),
        }));
        cx.check_cancel().map(|()| findings)
    }

    /// Takes one replica at a time, so that the others keep the disk.
    pub(super) async fn check_own_replicas(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Some(metadata) = &self.router.metadata {
            findings = self.check_store(METADATA, metadata.clone(), "its file".to_owned()).await;
        }
        for replica in self.replicas() {
            let place = format!("shard {}", replica.shard);
            let found = match replica.member_once_opened().await {
                Some(member) => self.check_store(replica.volume, member.store().clone(), place).await,
                None => vec![Finding { place, message: "its replica is not open".to_owned() }],
            };
            // A replica that has moved or was merged away is closed on purpose, perhaps during its check.
            if !replica.is_stopping() {
                findings.extend(found);
            }
        }
        findings
    }

    async fn check_store(&self, volume: Volume, store: Arc<Store>, name: String) -> Vec<Finding> {
        let outcome = Arc::new(Monitor::new(None));
        let awaited = outcome.clone();
        self.router.spawn(volume, |cx| async move {
            let mut found = Vec::new();
            let mut report = |CheckFinding { place, message }| {
                found.push(Finding { place: format!("{name}, {place}"), message });
            };
            if let Err(error) = store.check(&cx, &mut report).await {
                found.push(Finding { place: name, message: error.message().to_owned() });
            }
            outcome.notify(|outcome| *outcome = Some(found));
        });
        awaited.until(Option::take).await
    }
}
