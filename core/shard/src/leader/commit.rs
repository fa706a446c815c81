//! A shard's part in two-phase commit.
//!
//! The primary participant needs no prepare, since it logs its items with the decision. So a transaction takes one
//! replicated round within a shard, and two across shards.

use super::rows::{self, DECISIONS, DecisionRow, INTENTS, Intent};
use super::write::Permit;
use super::{Leader, State};
use crate::host::TICKS_PER_SECOND;
use crate::key::{Decision, Grant, Item, Key, Keyed, Primary, TxnId, take_batch};
use crate::message::{Abort, Commit, Import, Prepare, Resolve, ShardResult, Stop};
use orrery_base::codec::Stored;
use orrery_base::{Cx, SqlState, Timestamp, buggify, injected_bug, probe};

/// Two transactions that write the same keys without locks may each wait for the other's prepare.
pub(super) const WRITER_WAIT_TICKS_MAX: u64 = 10 * TICKS_PER_SECOND;

/// What is to be admitted.
struct Applicant<'a> {
    txn: TxnId,
    primary: &'a Primary,
    items: &'a [Item],
    deadline: Timestamp,
}

/// See [`Leader::admit`].
enum Admission {
    /// The items are prepared in memory. `intents` are those that were not before.
    Admitted {
        time: Timestamp,
        intents: Vec<Intent>,
    },
    /// [`Leader::wait_for_admission`] comes first.
    NotYet,
    TooLate,
}

impl State {
    fn meets_other_writer(&self, txn: TxnId, items: &[Item]) -> bool {
        let mut written = items.iter().filter(|item| item.write.is_some());
        written.any(|item| self.locks.prepared_write(&item.key).is_some_and(|write| write.txn != txn))
    }

    /// Whether the clock's microsecond has another timestamp (TIME1).
    pub(super) fn has_time_left(&self) -> bool {
        self.clock.next().micros() == self.clock.micros()
    }

    fn remove_intents(&mut self, intents: &[Intent]) {
        intents.iter().for_each(|intent| self.locks.remove_intent(intent));
    }
}

impl Leader {
    pub(super) async fn prepare(
        &self,
        cx: &Cx,
        Prepare { txn, primary, items }: Prepare,
    ) -> ShardResult<Timestamp> {
        let applicant = Applicant { txn, primary: &primary, items: &items, deadline: Timestamp::MAX };
        loop {
            let staged_epoch = self.wait_for_admission(cx, txn, &items).await?;
            let mut permit = self.permit(Some(txn)).await?;
            let Admission::Admitted { time, intents } = self.admit(&mut permit, &applicant, staged_epoch)?
            else {
                continue;
            };
            let mut batch = permit.batch()?;
            for intent in &intents {
                batch.put(intent.item.key.position(), INTENTS, intent.key(), intent)?;
            }
            return permit.commit(cx, batch, |_| {}).await.map(|()| time);
        }
    }

    /// Answers `None` if the deadline has passed.
    pub(super) async fn commit(&self, cx: &Cx, commit: Commit) -> ShardResult<Option<Decision>> {
        let Commit { txn, primary: position, items, min_commit_time, deadline } = commit;
        let primary = Primary::Shard { position: position.clone() };
        let applicant = Applicant { txn, primary: &primary, items: &items, deadline };
        self.state.with(|state| state.advance_clock(min_commit_time));
        loop {
            let staged_epoch = self.wait_for_admission(cx, txn, &items).await?;
            let mut permit = self.permit(Some(txn)).await?;
            if let Some(decision) = self.decision(cx, txn, &position).await?
                && !injected_bug!(cx.hooks(), ShardDecidesTwice)
            {
                probe!(cx.hooks(), "shards: a commit finds its decision");
                return Ok(Some(decision));
            }
            let (time, intents) = match self.admit(&mut permit, &applicant, staged_epoch)? {
                Admission::Admitted { time, intents } => (time, intents),
                Admission::NotYet => continue,
                Admission::TooLate => return Ok(None),
            };
            let mut batch = permit.batch()?;
            for intent in &intents {
                batch.apply(cx, txn, &intent.item, time).await?;
            }
            let decision = Decision::Commit { time };
            batch.put(
                position.clone(),
                DECISIONS,
                txn.to_bytes().into(),
                &DecisionRow { position, decision },
            )?;
            permit.commit(cx, batch, |state| state.remove_intents(&intents)).await?;
            return Ok(Some(decision));
        }
    }

    pub(super) async fn abort(
        &self,
        cx: &Cx,
        Abort { txn, primary: position }: Abort,
    ) -> ShardResult<Decision> {
        let mut permit = self.permit(Some(txn)).await?;
        if let Some(decision) = self.decision(cx, txn, &position).await? {
            return Ok(decision);
        }
        self.state.with(|state| state.check_horizon(txn.start))?;
        let mut batch = permit.batch()?;
        let row = DecisionRow { position: position.clone(), decision: Decision::ABORT };
        batch.put(position, DECISIONS, txn.to_bytes().into(), &row)?;
        permit.commit(cx, batch, |_| {}).await.map(|()| Decision::ABORT)
    }

    pub(super) async fn resolve(
        &self,
        cx: &Cx,
        Resolve { txn, decision, items }: Resolve,
    ) -> ShardResult<()> {
        self.end_transaction(cx, txn, decision).await?;
        // Items that have gone to another shard must be resolved there.
        self.state.with(|state| state.check_items(&items))
    }

    /// Applies or discards a transaction's prepared writes, and releases its locks.
    pub(super) async fn end_transaction(&self, cx: &Cx, txn: TxnId, decision: Decision) -> ShardResult<()> {
        let is_staged = self.state.with(|state| {
            state.advance_clock(decision.commit_time().unwrap_or_default());
            state.staged.has(txn)
        });
        if is_staged {
            Box::pin(self.resolve_staged(cx, txn, decision)).await?;
        }
        loop {
            let mut permit = self.permit(Some(txn)).await?;
            let intents = self.state.with(|state| {
                take_batch(&mut state.locks.intents_of(txn).cloned(), |intent| intent.item.byte_count())
            });
            if intents.is_empty() {
                self.state.with(|state| state.locks.release_all(txn));
                return Ok(());
            }
            let mut batch = permit.batch()?;
            for intent in &intents {
                if let Decision::Commit { time } = decision {
                    batch.apply(cx, txn, &intent.item, time).await?;
                }
                batch.delete(intent.item.key.position(), INTENTS, intent.key())?;
            }
            permit.commit(cx, batch, |state| state.remove_intents(&intents)).await?;
        }
    }

    pub(super) async fn import(
        &self,
        cx: &Cx,
        Import { txn, items, time }: Import,
    ) -> ShardResult<Timestamp> {
        let mut permit = self.permit(Some(txn)).await?;
        let mut batch = permit.batch()?;
        let logged_at = self.state.with(|state| {
            state.check_items(&items).and(state.check_horizon(txn.start))?;
            ShardResult::Ok(*state.imports.entry(txn).or_insert(state.clock.max(time).next()))
        })?;
        batch.logged_at = logged_at;
        for item in &items {
            batch.apply(cx, txn, item, time).await?;
        }
        permit.commit(cx, batch, |_| {}).await.map(|()| logged_at)
    }

    async fn decision(&self, cx: &Cx, txn: TxnId, primary: &[u8]) -> ShardResult<Option<Decision>> {
        self.state.with(|state| {
            state.check_running()?;
            if state.descriptor.span.contains(primary) { Ok(()) } else { Err(Stop::Moved) }
        })?;
        let row: Option<DecisionRow> = rows::read(cx, &*self.begin()?, DECISIONS, &txn.to_bytes()).await?;
        Ok(row.map(|row| row.decision))
    }

    /// Takes a new microsecond from the oracle if the clock's is used up.
    pub(super) async fn replenish_clock(&self, cx: &Cx) -> ShardResult<()> {
        if !self.state.with(|state| state.has_time_left())
            || buggify!(cx.hooks(), "shards: a microsecond is used up")
        {
            let now = self.router.closed_time(cx).await?.time;
            self.state.with(|state| state.advance_clock(now));
        }
        Ok(())
    }

    /// Waits until no other transaction has a prepared write of the items' keys. Returns the
    /// [`super::staged::StagedTxns::epoch`] for which that holds.
    async fn wait_for_admission(&self, cx: &Cx, txn: TxnId, items: &[Item]) -> ShardResult<u64> {
        self.replenish_clock(cx).await?;
        let (staged_epoch, has_staged) =
            self.state.with(|state| (state.staged.epoch(), !state.staged.is_empty()));
        if has_staged {
            Box::pin(self.wait_for_staged_writers(cx, txn, items)).await?;
        }
        let last_tick = self.router.ticks() + WRITER_WAIT_TICKS_MAX;
        self.until(|state| match state.meets_other_writer(txn, items) {
            true if self.router.ticks() > last_tick => Err(concurrent_commit()),
            must_wait => Ok((!must_wait).then_some(staged_epoch)),
        })
        .await
    }

    /// Checks the locks, draws the time and makes readers wait, all in one step (SHARD2).
    fn admit(
        &self,
        permit: &mut Permit<'_>,
        applicant: &Applicant<'_>,
        staged_epoch: u64,
    ) -> ShardResult<Admission> {
        let Applicant { txn, primary, items, deadline } = *applicant;
        self.state.with(|state| {
            state.check_items(items)?;
            state.check_horizon(txn.start)?;
            for item in items {
                self.check_locks_are_held(state, txn, &item.key, &item.grants)?;
            }
            if state.meets_other_writer(txn, items)
                || !state.has_time_left()
                || state.staged.epoch() != staged_epoch
            {
                return Ok(Admission::NotYet);
            } else if state.clock >= deadline {
                return Ok(Admission::TooLate);
            }
            // From here on memory is ahead of the log.
            permit.ends_leader = true;
            state.clock = state.clock.next();
            let time = state.clock;
            let new_items = items.iter().filter(|item| !state.locks.is_prepared(txn, &item.key));
            let intents = Vec::from_iter(new_items.map(|item| Intent {
                item: item.clone(),
                txn,
                primary: primary.clone(),
                time,
            }));
            for intent in &intents {
                state.meter.record(intent.item.key.route, &intent.item.key.bytes);
                state.locks.add_intent(intent.clone());
            }
            Ok(Admission::Admitted { time, intents })
        })
    }

    /// SHARD4
    pub(super) fn check_locks_are_held(
        &self,
        state: &State,
        txn: TxnId,
        key: &Key,
        grants: &[Grant],
    ) -> ShardResult<()> {
        if state.locks.holds(txn, key, grants) || injected_bug!(self.router.hooks, ShardTrustsOldLocks) {
            return Ok(());
        }
        probe!(self.router.hooks, "shards: a lock was lost");
        Err(Stop::fail(
            SqlState::SERIALIZATION_FAILURE,
            "could not commit, because a shard has lost a row lock in a failover",
        ))
    }
}

pub(super) fn concurrent_commit() -> Stop {
    Stop::fail(SqlState::SERIALIZATION_FAILURE, "could not serialize access due to a concurrent commit")
}
