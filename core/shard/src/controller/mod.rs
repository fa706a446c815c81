//! What the metadata leader does for the shards. It is the timestamp oracle, logs commit decisions, and owns the
//! map. A [`Controller`] lasts for one term.

mod actions;
mod balance;
mod collect;
mod commands;
mod leases;
mod oracle;
mod placement;
mod recovery;
mod registry;
mod steer;
#[cfg(test)]
mod tests;

pub(crate) use oracle::TimeCall;

use crate::key::{Decision, TxnId};
use crate::map::{MapExtension, Shard, ShardMap};
use crate::message::{
    Answer, Body, DiskReport, MetadataRequest, NodeReport, Reply, Reported, ShardResult, Status, Stop,
    decoded,
};
use crate::router::Router;
use crate::wait::{Monitor, unless};
use actions::Edit;
use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::sharding::{ShardAction, ShardDecision};
use orrery_base::{Cx, Result, SqlState, Timestamp};
use orrery_store::sharded::{MAP_EXTENSION_KEY, MAP_KEY, SHARD_DECISIONS, SHARD_MAP};
use orrery_store::{AsyncMutex, Member, Store, Txn};
use placement::Placement;
use registry::Registry;
use std::sync::{Arc, Mutex};

/// Keys in [`SHARD_MAP`]. [`orrery_store::sharded`] has the others.
/// The commit decisions of transactions that began earlier may be gone.
const FLOOR_KEY: &[u8] = &[1];
const HISTORY_PREFIX: &[u8] = &[2];
/// The record of an action is kept for so many versions of the map.
const HISTORY_VERSIONS: u64 = 4096;

pub(crate) struct Controller {
    router: Arc<Router>,
    metadata: Arc<Store>,
    member: Member,
    pub term: u64,
    state: Monitor<State>,
    editing: AsyncMutex,
    time_calls: oracle::TimeCalls,
    leases: Mutex<leases::LeaseTable>,
}

#[derive(Default)]
struct State {
    /// This is `None` until the map has been read.
    map: Option<Arc<ShardMap>>,
    registry: Registry,
}

/// What an edit records beside the map.
struct Record {
    action: ShardAction,
    reason: String,
    inverse: Option<ShardAction>,
}

/// Who wants a change of the map.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    User,
    Balancer,
}

impl Controller {
    /// Returns `None` unless this node leads the metadata group.
    pub fn new(router: &Arc<Router>) -> Option<Arc<Controller>> {
        let member = router.metadata_member()?;
        Some(Arc::new(Controller {
            router: router.clone(),
            metadata: member.store().clone(),
            term: member.leading_term()?,
            member,
            state: Monitor::default(),
            editing: AsyncMutex::default(),
            time_calls: oracle::TimeCalls::default(),
            leases: Mutex::default(),
        }))
    }

    pub fn tick(&self) {
        self.time_calls.wake();
        self.state.notify(|State { map, registry }| {
            registry.oracle = self.router.config.number;
            registry.tick(map.as_deref());
        });
    }

    pub async fn serve(&self, cx: &Cx, request: MetadataRequest) -> ShardResult<Reply> {
        /// Boxes the future, since those of the rare requests are large.
        macro_rules! answer {
            ($future:expr) => {
                Box::pin($future).await?.into_reply()
            };
        }
        Ok(match request {
            MetadataRequest::CloseTime { request } => answer!(self.close_time_after(cx, request)),
            MetadataRequest::CloseUnconfirmedTime { .. } => unreachable!("the oracle's own task answers it"),
            MetadataRequest::TakeLease { request } => answer!(self.grant_lease(cx, request)),
            MetadataRequest::RenewLeases { request } => answer!(self.renew_leases(cx, request)),
            MetadataRequest::RenewLongLeases { request } => answer!(self.renew_long_leases(cx, request)),
            MetadataRequest::NextValues { request } => {
                answer!(self.metadata.sql_service().ok_or(Stop::Retry)?.next_values(cx, request.wanted))
            }
            MetadataRequest::GetMap { .. } => {
                self.confirm(cx).await?;
                answer!(self.read_map(cx))
            }
            MetadataRequest::AbortInMetadata { request } => answer!(self.abort(cx, request.txn)),
            MetadataRequest::NodeReport { request } => answer!(self.take_report(request, None)),
            MetadataRequest::ReportWithDisk { request } => {
                answer!(self.take_report(request.report, Some(request.disk)))
            }
            MetadataRequest::NewTree { .. } => answer!(self.new_tree(cx)),
            MetadataRequest::Change { request } => answer!(self.change(cx, request.action)),
            MetadataRequest::GetStatus { .. } => answer!(self.status(cx)),
        })
    }

    fn check_leading(&self) -> ShardResult<()> {
        let is_leading = self.member.leading_term() == Some(self.term) && !self.router.is_closed();
        if is_leading { Ok(()) } else { Err(Stop::Retry) }
    }

    /// Makes sure that no other node has led since the call.
    async fn confirm(&self, cx: &Cx) -> ShardResult<()> {
        unless(self.member.leadership_changed(true), self.member.read_index(cx))
            .await
            .ok_or(Stop::Retry)??;
        self.check_leading()
    }

    fn begin(&self) -> ShardResult<Arc<Txn>> {
        let txn = self.metadata.begin(Default::default())?;
        self.check_leading().map(|()| txn)
    }

    async fn until<T>(&self, mut take: impl FnMut(&Arc<ShardMap>, &Registry) -> Option<T>) -> ShardResult<T> {
        let look = |state: &mut State| {
            self.check_leading().map(|()| take(state.map.as_ref()?, &state.registry)).transpose()
        };
        self.state.until(look).await
    }

    /// Waits until the nodes have had time to report.
    async fn until_informed(&self) -> ShardResult<()> {
        let members = self.member.status().members;
        self.until(|map, registry| {
            let mut known =
                members.iter().map(|member| member.number).chain(map.all().flat_map(Shard::nodes));
            (registry.ticks > registry::LIVE_TICKS || known.all(|node| registry.report_of(node).is_some()))
                .then_some(())
        })
        .await
    }

    async fn take_report(&self, report: NodeReport, disk: Option<DiskReport>) -> ShardResult<Reported> {
        self.state.notify(|state| state.registry.record(report, disk));
        let published = self.member.published_time();
        self.until(|map, registry| {
            Some(Reported { map_version: map.version, published, trees: registry.tree_sizes(map) })
        })
        .await
    }

    async fn status(&self, cx: &Cx) -> ShardResult<Status> {
        let all_shards = |map: &Arc<ShardMap>, registry: &Registry| {
            Some(map.shards.iter().map(|shard| registry.status(map, shard)).collect())
        };
        Ok(Status { shards: self.until(all_shards).await?, decisions: self.history(cx).await? })
    }

    async fn read_map(&self, cx: &Cx) -> ShardResult<ShardMap> {
        let txn = self.begin()?;
        let map = kv::value_of(cx, &*txn, SHARD_MAP, MAP_KEY, ReadMode::Snapshot).await?;
        let extension = kv::value_of(cx, &*txn, SHARD_MAP, MAP_EXTENSION_KEY, ReadMode::Snapshot).await?;
        Ok(ShardMap {
            extension: extension.as_deref().map(decoded).transpose()?.unwrap_or_default(),
            ..map.as_deref().map(decoded).transpose()?.unwrap_or_default()
        })
    }

    /// The latest actions, the oldest first.
    async fn history(&self, cx: &Cx) -> ShardResult<Vec<ShardDecision>> {
        let rows =
            kv::rows_of(cx, &*self.begin()?, SHARD_MAP, KeyRange::prefix(HISTORY_PREFIX), ReadMode::Snapshot)
                .await?;
        Ok(rows.iter().map(|(_, value)| decoded(value)).collect::<Result<_>>()?)
    }

    fn placement<'a>(&'a self, cx: &Cx, map: &'a ShardMap, registry: &'a Registry) -> Placement<'a> {
        Placement { map, registry, policy: &self.router.config.policy, now: cx.now() }
    }

    /// Changes the map, and tells the nodes.
    async fn edit(
        &self,
        cx: &Cx,
        author: Author,
        mut change: impl FnMut(&mut Edit<'_>) -> Result<Option<Record>>,
    ) -> ShardResult<Arc<ShardMap>> {
        let _editing = self.editing.enter().await;
        let apply = |map: &Arc<ShardMap>, registry: &Registry| {
            let mut edit = Edit::new(self.placement(cx, map, registry), author);
            Some(change(&mut edit).map(|record| (map.clone(), edit.map, record)))
        };
        let (old, mut map, record) = self.until(apply).await?.map_err(Stop::Fail)?;
        if map == *old {
            return Ok(old);
        }
        map.version += 1;
        map.verify();
        let txn = self.begin()?;
        txn.put(SHARD_MAP, MAP_KEY, &map.to_bytes())?;
        match map.extension == MapExtension::default() {
            true => txn.delete(SHARD_MAP, MAP_EXTENSION_KEY)?,
            false => txn.put(SHARD_MAP, MAP_EXTENSION_KEY, &map.extension.to_bytes())?,
        }
        let history_key = |version: u64| [HISTORY_PREFIX, &version.to_be_bytes()].concat();
        txn.delete(SHARD_MAP, &history_key(map.version.saturating_sub(HISTORY_VERSIONS)))?;
        if let Some(Record { action, reason, inverse }) = record {
            let decision = ShardDecision { id: map.version, time: cx.now(), action, reason, inverse };
            txn.put(SHARD_MAP, &history_key(map.version), &decision.to_bytes())?;
        }
        txn.commit(cx).await?;
        let map = Arc::new(map);
        let nodes = self.state.notify(|state| {
            state.map = Some(map.clone());
            Vec::from_iter(state.registry.live_nodes())
        });
        nodes.into_iter().for_each(|node| self.router.send(node, Body::MapChanged {}));
        Ok(map)
    }

    /// [`Controller::edit`] for the controller's own steps, which leave no record.
    async fn update(&self, cx: &Cx, mut change: impl FnMut(&mut ShardMap)) -> ShardResult<Arc<ShardMap>> {
        let without_record = |edit: &mut Edit<'_>| {
            change(&mut edit.map);
            Ok(None)
        };
        self.edit(cx, Author::Balancer, without_record).await
    }

    /// The other writer of a decision here is [`orrery_store::sharded::MetadataCommit::decide`].
    async fn abort(&self, cx: &Cx, id: TxnId) -> ShardResult<Decision> {
        let txn = self.begin()?;
        let key = id.to_bytes();
        txn.lock(cx, SHARD_DECISIONS, &key, RowLock::Update, Wait::Block).await?;
        if let Some(value) = kv::value_of(cx, &*txn, SHARD_DECISIONS, &key, ReadMode::Current).await? {
            return Ok(Decision::of(Timestamp::from_bytes(&value)));
        }
        let floor = kv::value_of(cx, &*txn, SHARD_MAP, FLOOR_KEY, ReadMode::Current).await?;
        if floor.is_some_and(|floor| key < floor) {
            return Err(Stop::fail(
                SqlState::SNAPSHOT_TOO_OLD,
                "the outcome of the transaction is no longer kept",
            ));
        }
        txn.put(SHARD_DECISIONS, &key, &[])?;
        txn.commit(cx).await?;
        Ok(Decision::ABORT)
    }
}
