//! A shard's part in two-phase commit. The anchor needs no prepare: it logs its items with the verdict. So a transaction takes one replicated round
//! within a shard, and two across shards.

use super::rows::{self, INTENTS, Intent, VERDICTS, VerdictRow};
use super::write::Permit;
use super::{Leader, State};
use crate::host::TICKS_PER_SECOND;
use crate::key::{Anchor, Item, TxnId, Verdict, take_batch};
use crate::message::{Reply, Served, Stop};
use orrery_base::codec::Stored;
use orrery_base::kv::ReadMode;
use orrery_base::sharding::Position;
use orrery_base::{Cx, SqlState, Timestamp, buggify, injected_bug, probe};
use std::ops::RangeInclusive;

/// Two transactions that write the same keys without locks may each wait for the other's prepare.
const WRITER_WAIT_TICKS_MAX: u64 = 10 * TICKS_PER_SECOND;

/// See [`Leader::admit`].
enum Admission {
    /// The time, and the intents that were not there before.
    Admitted(Timestamp, Vec<Intent>),
    /// [`Leader::wait_for_admission`] comes first.
    NotYet,
    TooLate,
}

impl State {
    fn meets_other_writer(&self, txn: TxnId, items: &[Item]) -> bool {
        items
            .iter()
            .any(|it| it.write.is_some() && self.locks.writer_of(&it.key).is_some_and(|writer| writer != txn))
    }

    /// TIME1
    fn has_time_left(&self) -> bool {
        self.clock.next().micros() == self.clock.micros()
    }
}

impl Leader {
    pub(super) async fn prepare(&self, cx: &Cx, txn: TxnId, anchor: Anchor, items: Vec<Item>) -> Served {
        loop {
            self.wait_for_admission(cx, txn, &items).await?;
            let mut permit = self.permit(Some(txn)).await?;
            let Admission::Admitted(time, intents) =
                self.admit(&mut permit, txn, &anchor, &items, Timestamp::MAX)?
            else {
                continue;
            };
            let mut batch = permit.batch()?;
            intents.iter().try_for_each(|it| batch.put(it.item.key.position(), INTENTS, it.key(), it))?;
            return permit.commit(cx, batch, |_| {}).await.map(|()| Reply::Time { time });
        }
    }

    pub(super) async fn commit(
        &self,
        cx: &Cx,
        txn: TxnId,
        anchor: Position,
        items: Vec<Item>,
        times: RangeInclusive<Timestamp>,
    ) -> Served {
        self.state.with(|it| it.clock = it.clock.max(*times.start()));
        loop {
            self.wait_for_admission(cx, txn, &items).await?;
            let mut permit = self.permit(Some(txn)).await?;
            if let Some(verdict) = self
                .verdict(cx, txn, &anchor)
                .await?
                .filter(|_| !injected_bug!(cx.hooks(), ShardDecidesTwice))
            {
                probe!(cx.hooks(), "shards: a commit finds its verdict");
                return Ok(Reply::Verdict { verdict });
            }
            let (time, intents) =
                match self.admit(&mut permit, txn, &Some(anchor.clone()), &items, *times.end())? {
                    Admission::Admitted(time, intents) => (time, intents),
                    Admission::NotYet => continue,
                    Admission::TooLate => return Ok(Reply::Refused {}),
                };
            let (mut batch, verdict) = (permit.batch()?, Some(time));
            for intent in &intents {
                batch.apply(cx, txn, &intent.item, time).await?;
            }
            batch.put(anchor.clone(), VERDICTS, txn.to_bytes(), &VerdictRow { anchor, verdict })?;
            permit
                .commit(cx, batch, |state| intents.iter().for_each(|it| state.locks.remove_intent(it)))
                .await?;
            return Ok(Reply::Verdict { verdict });
        }
    }

    pub(super) async fn abort(&self, cx: &Cx, txn: TxnId, anchor: Position) -> Served {
        let mut permit = self.permit(Some(txn)).await?;
        if let Some(verdict) = self.verdict(cx, txn, &anchor).await? {
            return Ok(Reply::Verdict { verdict });
        }
        self.state.with(|it| it.check_horizon(txn.start))?;
        let mut batch = permit.batch()?;
        batch.put(anchor.clone(), VERDICTS, txn.to_bytes(), &VerdictRow { anchor, verdict: None })?;
        permit.commit(cx, batch, |_| {}).await.map(|()| Reply::Verdict { verdict: None })
    }

    /// Applies or discards a transaction's intents, and releases its locks.
    pub(super) async fn resolve(&self, cx: &Cx, txn: TxnId, verdict: Verdict) -> Served<()> {
        loop {
            let mut permit = self.permit(Some(txn)).await?;
            let intents = self.state.with(|state| {
                state.clock = state.clock.max(verdict.unwrap_or_default());
                let mut all = state
                    .locks
                    .participants
                    .get(&txn)
                    .into_iter()
                    .flat_map(|it| it.intents.values().cloned());
                take_batch(&mut all, |it| it.item.byte_count())
            });
            if intents.is_empty() {
                self.state.with(|it| it.locks.release_all(txn));
                return Ok(());
            }
            let mut batch = permit.batch()?;
            for intent in &intents {
                if let Some(time) = verdict {
                    batch.apply(cx, txn, &intent.item, time).await?;
                }
                batch.delete(intent.item.key.position(), INTENTS, intent.key())?;
            }
            permit
                .commit(cx, batch, |state| intents.iter().for_each(|it| state.locks.remove_intent(it)))
                .await?;
        }
    }

    pub(super) async fn import(&self, cx: &Cx, txn: TxnId, items: Vec<Item>, time: Timestamp) -> Served {
        let mut permit = self.permit(Some(txn)).await?;
        self.state.with(|it| it.check_items(&items).and(it.check_horizon(txn.start)))?;
        let mut batch = permit.batch()?;
        let logged_at = self.state.with(|it| *it.imports.entry(txn).or_insert(it.clock.max(time).next()));
        batch.logged_at = logged_at;
        for item in &items {
            batch.apply(cx, txn, item, time).await?;
        }
        permit.commit(cx, batch, |_| {}).await.map(|()| Reply::Time { time: logged_at })
    }

    async fn verdict(&self, cx: &Cx, txn: TxnId, anchor: &[u8]) -> Served<Option<Verdict>> {
        self.state.with(|it| it.check_holds(anchor))?;
        let row: Option<VerdictRow> =
            rows::read(cx, &*self.begin()?, VERDICTS, &txn.to_bytes(), ReadMode::Snapshot).await?;
        Ok(row.map(|it| it.verdict))
    }

    async fn wait_for_admission(&self, cx: &Cx, txn: TxnId, items: &[Item]) -> Served<()> {
        if !self.state.with(|it| it.has_time_left())
            || buggify!(cx.hooks(), "shards: a microsecond is used up")
        {
            let now = self.router.closed_time(cx).await?.time;
            self.state.with(|it| it.clock = it.clock.max(now));
        }
        let last_tick = self.router.ticks() + WRITER_WAIT_TICKS_MAX;
        self.until(|state| match state.meets_other_writer(txn, items) {
            true if self.router.ticks() > last_tick => Err(Stop::fail(
                SqlState::SERIALIZATION_FAILURE,
                "could not serialize access due to a concurrent commit",
            )),
            must_wait => Ok((!must_wait).then_some(())),
        })
        .await
    }

    /// Checks the locks, draws the time and makes readers wait, all in one step (SHARD2).
    fn admit(
        &self,
        permit: &mut Permit<'_>,
        txn: TxnId,
        anchor: &Anchor,
        items: &[Item],
        deadline: Timestamp,
    ) -> Served<Admission> {
        let hooks = &self.router.hooks;
        self.state.with(|state| {
            state.check_items(items)?;
            state.check_horizon(txn.start)?;
            if !items.iter().all(|it| state.locks.holds_locks(txn, it))
                && !injected_bug!(hooks, ShardTrustsOldLocks)
            {
                probe!(hooks, "shards: a lock was lost");
                return Err(Stop::fail(
                    SqlState::SERIALIZATION_FAILURE,
                    "could not commit, because a shard has lost a row lock in a failover",
                ));
            } else if state.meets_other_writer(txn, items) || !state.has_time_left() {
                return Ok(Admission::NotYet);
            } else if state.clock >= deadline {
                return Ok(Admission::TooLate);
            }
            (state.clock, permit.ends_leader) = (state.clock.next(), true);
            let (time, new) = (state.clock, items.iter().filter(|it| !state.locks.is_prepared(txn, &it.key)));
            let intents = Vec::from_iter(new.map(|item| Intent {
                item: item.clone(),
                txn,
                anchor: anchor.clone(),
                time,
            }));
            for intent in &intents {
                state.meter.record(intent.item.key.route, &intent.item.key.bytes.0);
                state.locks.add_intent(intent.clone());
            }
            Ok(Admission::Admitted(time, intents))
        })
    }
}
