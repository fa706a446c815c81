//! A node's dealings with the controller: it reports what it has, and follows the map with its replicas.

use super::Node;
use super::replica::{Founding, LocalReplica};
use crate::host::Volume;
use crate::map::{Shard, ShardMap};
use crate::message::{DiskReport, LogEnd, NodeReport, ReportWithDisk, Reported};
use crate::wait::unless;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_store::Member;
use orrery_store::sharded::Shards;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const REPORT_MICROS: Micros = 500_000;

impl Node {
    /// Errors: 57P03 when the node is closed.
    pub(super) async fn keep_reporting(&self, cx: &Cx) -> Result<()> {
        loop {
            let mut is_current = false;
            if let Ok(Some(Reported { map_version, published, trees })) = self.send_report(cx).await {
                // A commit in a shard leaves nothing in the metadata log, and live queries here wait for its time.
                self.router.metadata_member().inspect(|member| member.offer_time(published));
                // A new controller knows no sizes yet.
                lock(&self.tree_sizes).extend(trees);
                is_current = map_version <= self.router.map().version;
                if !is_current {
                    self.router.record_job(cx, "shard map refresh", self.router.fetch_map(cx).await);
                }
            }
            let map = self.router.map();
            if let Err(error) = self.follow(&map) {
                self.router.host.warn(&format!("a shard cannot be opened: {}", error.message()));
            }
            if is_current && !self.has_caught_up() && self.has_all_replicas(&map) {
                self.has_caught_up.store(true, Ordering::Relaxed);
            }
            // The controller waits for the reports of a founder.
            let is_settled = is_current
                && map.founder != Some(self.router.process)
                && map.extension.recoveries.is_empty()
                && self.followed_version.load(Ordering::Relaxed) == map.version;
            let pause = if is_settled { REPORT_MICROS } else { Member::TICK_MICROS };
            unless(self.map_has_changed.raised(), self.router.sleep(cx, pause)).await.transpose()?;
        }
    }

    fn has_all_replicas(&self, map: &ShardMap) -> bool {
        map.shards.iter().filter(|shard| shard.staying().contains(&self.router.config.number)).all(|shard| {
            let status =
                self.replica(shard.id).and_then(|replica| replica.member()).map(|member| member.status());
            status.is_some_and(|status| status.is_full_member() && !status.is_changing)
        })
    }

    async fn send_report(&self, cx: &Cx) -> Result<Option<Reported>> {
        let config = &self.router.config;
        let replicas = self.replicas();
        let report = NodeReport {
            process: self.router.process,
            zone: config.zone.clone(),
            map_version: self.router.map().version,
            declines_replicas: !config.takes_replicas,
            led: replicas
                .iter()
                .filter_map(|replica| Some((replica.shard, replica.leader()?.report()?)))
                .collect(),
            broken: replicas
                .iter()
                .filter(|replica| replica.is_broken())
                .map(|replica| replica.volume)
                .collect(),
        };
        if !self.router.members_are_upgraded() {
            return self.router.try_metadata(cx, report).await;
        }
        let mut disk = DiskReport { space: self.router.host.disk_space(), ..DiskReport::default() };
        for replica in replicas {
            disk.staging
                .extend(replica.leader().filter(|leader| leader.has_staged_writes()).map(|_| replica.shard));
            disk.stuck.extend(replica.is_stuck().then_some(replica.volume));
            let Some(member) = replica.member() else { continue };
            let status = member.status();
            if status.is_full_member() {
                let term = member.last_terms(1).pop().unwrap_or(status.term);
                disk.voters.insert(replica.volume, LogEnd { term, index: status.last_index });
            }
        }
        self.router.try_metadata(cx, ReportWithDisk { report, disk }).await
    }

    /// Starts the replicas that the map puts here, and removes the others. Errors: that of the first replica that
    /// cannot be started. The others start all the same.
    fn follow(&self, map: &ShardMap) -> Result<()> {
        if self.followed_version.load(Ordering::Relaxed) == map.version || !self.router.journal.is_open() {
            return Ok(());
        }
        let Some(_changing) = self.changing_replicas.try_enter() else { return Ok(()) };
        let volume_of = |shard: &Shard| self.own_volume_in(shard);
        let is_wanted = |replica: &Arc<LocalReplica>| {
            map.shard(replica.shard).and_then(volume_of) == Some(replica.volume)
        };
        lock(&self.replicas).retain(|_, replica| is_wanted(replica) || !replica.has_stopped());
        let replicas = self.replicas();
        replicas.iter().filter(|replica| !is_wanted(replica)).for_each(|replica| replica.stop());
        let open_volumes = BTreeSet::from_iter(replicas.iter().map(|replica| replica.volume));
        let wanted_volumes = BTreeSet::from_iter(map.all().filter_map(volume_of));
        let mut is_complete = replicas.iter().all(is_wanted);
        // A higher number is not of this map, as after the metadata was put back from a copy.
        for volume in self.router.host.volumes().into_iter().filter(|volume| *volume <= map.last_id) {
            if !open_volumes.contains(&volume) && !wanted_volumes.contains(&volume) {
                match self.router.journal.forget(volume) {
                    true => self.router.host.remove(volume),
                    false => is_complete = false,
                }
            }
        }
        let mut outcome = Ok(());
        for shard in map.all().filter(|shard| self.replica(shard.id).is_none()) {
            // The replica of a lost shard must have stopped before its volume founds the replacement.
            if let Some(volume) = volume_of(shard).filter(|volume| !open_volumes.contains(volume)) {
                outcome = outcome.and(self.start_replica(map, shard, volume));
            }
        }
        if is_complete && outcome.is_ok() {
            self.followed_version.store(map.version, Ordering::Relaxed);
        }
        outcome
    }

    /// The volume of the replica that a shard has on this node.
    pub(super) fn own_volume_in(&self, shard: &Shard) -> Option<Volume> {
        shard.replica_on(self.router.config.number).map(|replica| replica.volume)
    }

    fn start_replica(&self, map: &ShardMap, shard: &Shard, volume: Volume) -> Result<()> {
        let founding = if map.extension.recoveries.contains_key(&shard.id) {
            Founding::WithOwnRows
        } else if map.founder == Some(self.router.process) && shard.span.is_empty() {
            Founding::Empty
        } else {
            Founding::No
        };
        let options = self.router.host.open(volume)?;
        let mut replicas = lock(&self.replicas);
        if !self.router.is_closed() {
            replicas.insert(shard.id, LocalReplica::start(&self.router, shard, volume, options, founding));
        }
        Ok(())
    }
}
