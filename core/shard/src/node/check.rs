//! Checks the pages of all replicas, each on its own node. Those of the metadata group are among them.

use super::Node;
use super::replica::LocalReplica;
use crate::host::{METADATA, TICKS_PER_SECOND, Volume};
use crate::message::{Call, Finding};
use crate::router::Backoff;
use crate::wait::Monitor;
use orrery_base::disk::DiskOp;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::{CheckFinding, Member, Store};
use std::sync::Arc;

/// A check waits so long for the replicas that have not started.
const START_TICKS: u64 = 10 * TICKS_PER_SECOND;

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

    /// Checks what the map puts on this node. It takes one replica at a time, so that the others keep the disk.
    /// Errors: 57P03 if the node stops meanwhile, or reaches no leader.
    pub(super) async fn check_own_replicas(&self, cx: &Cx) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        if let Some(metadata) = &self.router.metadata {
            findings = self.check_store(METADATA, metadata.clone(), "its file".to_owned()).await;
        }
        // A node that has just started has no map yet, and would find nothing to check.
        let mut backoff = Backoff::for_metadata();
        while !self.router.fetch_map(cx).await? {
            backoff.pause(&self.router, cx).await?;
        }
        let start_deadline = self.router.ticks() + START_TICKS;
        for shard in self.router.map().all() {
            let Some(volume) = self.own_volume_in(shard) else { continue };
            let running = || self.replica(shard.id).filter(|replica| replica.volume == volume);
            let is_in_map = || {
                self.router.map().shard(shard.id).and_then(|shard| self.own_volume_in(shard)) == Some(volume)
            };
            // A replica starts a moment after the map has named it.
            while running().is_none() && is_in_map() && self.router.ticks() < start_deadline {
                self.router.sleep(cx, Member::TICK_MICROS).await?;
            }
            let found = self.check_replica(running(), format!("shard {}", shard.id)).await;
            // A replica that has moved or was merged away is closed on purpose, perhaps during its check.
            if is_in_map() {
                findings.extend(found);
            }
        }
        self.router.check_running(cx).map(|()| findings)
    }

    async fn check_replica(&self, replica: Option<Arc<LocalReplica>>, place: String) -> Vec<Finding> {
        let Some(replica) = replica else {
            let message = "its replica has not started, and the node's log says why".to_owned();
            return vec![Finding { place, message }];
        };
        match replica.member_once_opened().await {
            Ok(member) => self.check_store(replica.volume, member.store().clone(), place).await,
            Err(error) => {
                vec![Finding { place, message: format!("its replica is not open: {}", error.message()) }]
            }
        }
    }

    async fn check_store(&self, volume: Volume, store: Arc<Store>, name: String) -> Vec<Finding> {
        let outcome = Arc::new(Monitor::new(None));
        let awaited = outcome.clone();
        self.router.spawn(volume, |cx| async move {
            let mut found = Vec::new();
            let mut report = |CheckFinding { place, message }| {
                found.push(Finding { place: format!("{name}, {place}"), message });
            };
            // Open files can still be read after somebody has deleted them, but listing them fails.
            let checked = match cx.disk(DiskOp::List).await {
                Ok(_) => store.check(&cx, &mut report).await.map(drop),
                Err(error) => Err(error.into()),
            };
            if let Err(error) = checked {
                found.push(Finding { place: name, message: error.message().to_owned() });
            }
            outcome.notify(|outcome| *outcome = Some(found));
        });
        awaited.until(Option::take).await
    }
}
