//! What the home's leader does for the shards: it is the oracle, logs verdicts, and owns the map. A [`Controller`] lasts for one term.

mod actions;
mod balance;
mod collect;
mod leases;
mod registry;
mod steer;
#[cfg(test)]
mod tests;

use crate::key::TxnId;
use crate::map::ShardMap;
use crate::message::{Body, HomeRequest, Reply, Served, Stop, decoded};
use crate::router::Router;
use crate::wait::{Batched, Monitor};
use actions::Edit;
use balance::Balancer;
use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::sharding::{ShardAction, ShardDecision};
use orrery_base::{Cx, Result, SqlState, Timestamp, TreeId};
use orrery_store::sharded::{SHARD_MAP, SHARD_VERDICTS};
use orrery_store::{AsyncMutex, ClosedTime, Member, Store, Txn};
use registry::Registry;
use std::sync::{Arc, Mutex};

/// Keys in [`SHARD_MAP`].
const MAP_KEY: &[u8] = &[0];
/// The verdicts of transactions that began earlier may be gone.
const FLOOR_KEY: &[u8] = &[1];
const DECISION_PREFIX: &[u8] = &[2];
/// A decision is kept for so many versions of the map.
const DECISION_VERSIONS: u64 = 4096;

pub(crate) struct Controller {
    router: Arc<Router>,
    home: Arc<Store>,
    member: Member,
    pub term: u64,
    state: Monitor<State>,
    editing: AsyncMutex,
    times: Batched<Option<ClosedTime>>,
    leases: Mutex<leases::LeaseTable>,
}

#[derive(Default)]
struct State {
    /// `None` until it has been read.
    map: Option<Arc<ShardMap>>,
    registry: Registry,
}

/// What an edit records beside the map: an action, its reason and its inverse.
type Record = Option<(ShardAction, String, Option<ShardAction>)>;

impl Controller {
    /// `None` unless this node leads the home.
    pub fn new(router: &Arc<Router>) -> Option<Arc<Controller>> {
        let (home, member) = router.home.clone().zip(router.home_member())?;
        let (term, (state, editing, times, leases)) = (member.leading_term()?, Default::default());
        Some(Arc::new(Controller {
            router: router.clone(),
            home,
            member,
            term,
            state,
            editing,
            times,
            leases,
        }))
    }

    pub fn tick(&self) {
        self.state.notify(|it| {
            (it.registry.ticks, it.registry.oracle) = (it.registry.ticks + 1, self.router.config.number)
        });
    }

    pub async fn serve(&self, cx: &Cx, request: HomeRequest) -> Served {
        match request {
            HomeRequest::Time { process, least } => {
                let mut closed = self.close_time(cx).await?;
                if closed.time <= least {
                    closed = self.member.close_time(cx, least).await?;
                }
                self.with_lease_term(process, closed)
            }
            HomeRequest::UnconfirmedTime { process } => {
                self.with_lease_term(process, self.member.close_time(cx, Timestamp::ZERO).await?)
            }
            HomeRequest::Lease { request } => Box::pin(self.grant_lease(cx, &request)).await,
            HomeRequest::RenewLeases { below, live, least } => {
                Box::pin(self.renew_leases(cx, below, &live, least)).await
            }
            HomeRequest::NextValues { request } => Ok(Reply::Values {
                answer: self.home.sql_service().ok_or(Stop::Retry)?.next_values(cx, request).await?,
            }),
            HomeRequest::Map {} => {
                self.confirm(cx).await?;
                Ok(Reply::Map { map: self.read_map(cx).await? })
            }
            HomeRequest::Abort { txn } => Box::pin(self.abort(cx, txn)).await,
            HomeRequest::Report { report } => {
                self.state.notify(|it| it.registry.record(report));
                let published = self.member.published_time();
                self.until(|map, registry| {
                    Some(Reply::Reported {
                        map_version: map.version,
                        published,
                        trees: registry.tree_sizes(map),
                    })
                })
                .await
            }
            HomeRequest::NewTree {} => Box::pin(self.new_tree(cx)).await,
            HomeRequest::Change { action } => Box::pin(self.change(cx, action)).await,
            HomeRequest::Status {} => {
                let shards = self
                    .until(|map, registry| {
                        Some(map.shards.iter().map(|it| registry.status(map, it)).collect())
                    })
                    .await?;
                Ok(Reply::Status { shards, decisions: self.decisions(cx).await? })
            }
        }
    }

    fn check_leading(&self) -> Served<()> {
        if self.member.leading_term() == Some(self.term) && !self.router.is_closed() {
            Ok(())
        } else {
            Err(Stop::Retry)
        }
    }

    async fn confirm(&self, cx: &Cx) -> Served<()> {
        crate::wait::unless(self.member.leadership_changed(true), self.member.read_index(cx))
            .await
            .ok_or(Stop::Retry)??;
        self.check_leading()
    }

    fn begin(&self) -> Served<Arc<Txn>> {
        let txn = self.home.begin(Default::default())?;
        self.check_leading().map(|()| txn)
    }

    async fn until<T>(&self, mut take: impl FnMut(&Arc<ShardMap>, &Registry) -> Option<T>) -> Served<T> {
        self.state
            .until(|it| self.check_leading().map(|()| take(it.map.as_ref()?, &it.registry)).transpose())
            .await
    }

    /// Waits until the nodes have had time to report.
    async fn until_informed(&self) -> Served<()> {
        let members = self.member.status().members;
        self.until(|map, registry| {
            let mut known = members.iter().map(|it| it.number).chain(map.all().flat_map(|it| it.nodes()));
            (registry.ticks > registry::LIVE_TICKS || known.all(|it| registry.report_of(it).is_some()))
                .then_some(())
        })
        .await
    }

    async fn close_time(&self, cx: &Cx) -> Served<ClosedTime> {
        let close = async {
            // Without a map, the next leader would log no fence.
            if !self.home.is_sharded() || self.confirm(cx).await.is_err() {
                return Served::Ok(None);
            }
            Ok(self.member.close_time(cx, Timestamp::ZERO).await.ok())
        };
        self.times.run(close).await?.ok_or(Stop::Retry)
    }

    async fn read_map(&self, cx: &Cx) -> Served<ShardMap> {
        let bytes = kv::value_of(cx, &*self.begin()?, SHARD_MAP, MAP_KEY, ReadMode::Snapshot).await?;
        Ok(bytes.as_deref().map(decoded).transpose()?.unwrap_or_default())
    }

    async fn decisions(&self, cx: &Cx) -> Served<Vec<ShardDecision>> {
        let rows = kv::rows_of(
            cx,
            &*self.begin()?,
            SHARD_MAP,
            KeyRange::prefix(DECISION_PREFIX),
            ReadMode::Snapshot,
        )
        .await?;
        Ok(rows.iter().map(|it| decoded(&it.1)).collect::<Result<_>>()?)
    }

    /// Changes the map, and tells the nodes.
    async fn edit(
        &self,
        cx: &Cx,
        is_by_user: bool,
        mut change: impl FnMut(&mut Edit<'_>) -> Result<Record>,
    ) -> Served<Arc<ShardMap>> {
        let _editing = self.editing.enter().await;
        let apply = |map: &Arc<ShardMap>, registry: &Registry| {
            let mut edit = Edit::new(
                Balancer { map, registry, policy: &self.router.config.policy, now: cx.now() },
                is_by_user,
            );
            Some(change(&mut edit).map(|record| (map.clone(), edit.map, record)))
        };
        let (old, mut map, record) = self.until(apply).await?.map_err(Stop::Fail)?;
        if map == *old {
            return Ok(old);
        }
        map.version += 1;
        let (txn, decision_key) = (self.begin()?, |id: u64| [DECISION_PREFIX, &id.to_be_bytes()].concat());
        txn.put(SHARD_MAP, MAP_KEY, &map.to_bytes())?;
        txn.delete(SHARD_MAP, &decision_key(map.version.saturating_sub(DECISION_VERSIONS)))?;
        if let Some((action, reason, inverse)) = record {
            txn.put(
                SHARD_MAP,
                &decision_key(map.version),
                &ShardDecision { id: map.version, time: cx.now(), action, reason, inverse }.to_bytes(),
            )?;
        }
        txn.commit(cx).await?;
        let map = Arc::new(map);
        let nodes = self.state.notify(|state| {
            state.map = Some(map.clone());
            Vec::from_iter(state.registry.live().map(|it| it.0))
        });
        nodes.into_iter().for_each(|it| self.router.send(it, Body::MapChanged {}));
        Ok(map)
    }

    async fn new_tree(&self, cx: &Cx) -> Served {
        let count_tree = |edit: &mut Edit<'_>| {
            edit.map.tree_count += 1;
            Ok(None)
        };
        let number = TreeId::FIRST_USER.0 + self.edit(cx, true, count_tree).await?.tree_count - 1;
        self.until(|map, _| map.shards.first().map(drop)).await?;
        Ok(Reply::Tree { number })
    }

    async fn change(&self, cx: &Cx, mut action: ShardAction) -> Served {
        if !self.home.is_sharded() {
            return Err(Stop::fail(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "the database has no shards"));
        }
        let mut reason = "a user asked for it".to_owned();
        if let ShardAction::Revert { decision } = action
            && let Some(inverse) =
                self.decisions(cx).await?.into_iter().find(|it| it.id == decision).and_then(|it| it.inverse)
        {
            (action, reason) = (inverse, format!("a user reverted decision {decision}"));
        }
        self.until_informed().await?;
        // A transfer of another action, or one that was given up, leaves this one to do.
        while self.act(cx, &action, &reason, true).await? {
            self.until(|map, _| map.transfer.is_none().then_some(())).await?;
        }
        Ok(Reply::Done {})
    }

    /// Returns whether the action is a split or a merge, and a transfer is under way.
    async fn act(&self, cx: &Cx, action: &ShardAction, reason: &str, is_by_user: bool) -> Served<bool> {
        let must_wait = |map: &ShardMap| {
            matches!(action, ShardAction::Split { .. } | ShardAction::Merge { .. }) && map.transfer.is_some()
        };
        let apply = |edit: &mut Edit<'_>| match must_wait(&edit.map) {
            true => Ok(None),
            false => edit.apply(action).map(|inverse| Some((action.clone(), reason.to_owned(), inverse))),
        };
        self.edit(cx, is_by_user, apply).await.map(|it| must_wait(&it))
    }

    /// The other writer of a verdict here is [`orrery_store::sharded::HomeCommit::decide`].
    async fn abort(&self, cx: &Cx, id: TxnId) -> Served {
        let (txn, key) = (self.begin()?, id.to_bytes());
        txn.lock(cx, SHARD_VERDICTS, &key, RowLock::Update, Wait::Block).await?;
        if let Some(value) = kv::value_of(cx, &*txn, SHARD_VERDICTS, &key, ReadMode::Current).await? {
            return Ok(Reply::Verdict { verdict: Timestamp::from_bytes(&value) });
        }
        let floor = kv::value_of(cx, &*txn, SHARD_MAP, FLOOR_KEY, ReadMode::Current).await?;
        if floor.is_some_and(|it| key < it) {
            return Err(Stop::fail(
                SqlState::SNAPSHOT_TOO_OLD,
                "the verdict of the transaction is no longer kept",
            ));
        }
        txn.put(SHARD_VERDICTS, &key, &[])?;
        txn.commit(cx).await?;
        Ok(Reply::Verdict { verdict: None })
    }
}
