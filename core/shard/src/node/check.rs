//! Checks the pages of all replicas, each on its own node.

use super::Node;
use crate::message::{Call, Finding};
use crate::wait::Monitor;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::CheckFinding;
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
        for replica in self.replicas() {
            let shard = replica.shard;
            let whole =
                move |message: &str| Finding { place: format!("shard {shard}"), message: message.to_owned() };
            let Some(member) = replica.member() else {
                findings.push(whole("its replica is not open"));
                continue;
            };
            let outcome = Arc::new(Monitor::new(None));
            let awaited = outcome.clone();
            self.router.spawn(replica.volume, |cx| async move {
                let mut found = Vec::new();
                let mut report = |CheckFinding { place, message }| {
                    found.push(Finding { place: format!("shard {shard}, {place}"), message });
                };
                if let Err(error) = member.store().check(&cx, &mut report).await {
                    found.push(whole(error.message()));
                }
                outcome.notify(|outcome| *outcome = Some(found));
            });
            findings.extend(awaited.until(Option::take).await);
        }
        findings
    }
}
