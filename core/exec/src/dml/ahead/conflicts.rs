//! Takes the locks of `INSERT … ON CONFLICT` for a batch of rows. Which those are depends on the keys that are taken.

use super::{LOCK_COUNT_MIN, lock_all};
use crate::dml::target::{Newest, Target};
use orrery_base::kv::{self, Isolation, ReadMode, RowLock, Transaction};
use orrery_base::sharding::WantedLock;
use orrery_base::{Cx, Result, TreeId};
use orrery_plan::Arbiters;
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};

/// A row that is to be inserted.
struct Proposal {
    /// Its place in the batch.
    place: usize,
    /// Its unique keys that decide whether it conflicts, and its other ones.
    arbiter_keys: Vec<WantedLock>,
    other_keys: Vec<WantedLock>,
}

/// A row that has one of the arbiter keys of a proposal.
struct Holder {
    row_key: Vec<u8>,
    /// It keeps that key from going away.
    key_lock: WantedLock,
}

/// The keys that make DO NOTHING skip rows of a batch, by the places of those. Each was found under a lock taken ahead.
#[derive(Default)]
pub(in crate::dml) struct TakenKeys {
    by_place: BTreeMap<usize, WantedLock>,
}

impl TakenKeys {
    /// Whether a row surely conflicts. A wait for an earlier row has given the lock back, and the key may have gone meanwhile.
    pub fn skips(&self, txn: &dyn Transaction, place: usize) -> Result<bool> {
        let found = self.by_place.get(&place).and_then(|key_lock| Some((key_lock, txn.sharding()?)));
        found.map_or(Ok(false), |(key_lock, sharding)| sharding.is_locked_ahead(key_lock))
    }

    /// Ends the batch. A row that is skipped leaves no lock.
    pub fn release(self, txn: &dyn Transaction) {
        if !self.by_place.is_empty() {
            txn.sharding().inspect(|sharding| sharding.give_back_unclaimed());
        }
    }
}

impl Target<'_> {
    /// `update_lock` is what DO UPDATE takes on a row that it meets. Without one, the statement is DO NOTHING.
    pub(in crate::dml) async fn settle_conflicts_ahead(
        &self,
        cx: &Cx,
        rows: &[Vec<Datum>],
        arbiters: &Arbiters,
        update_lock: Option<RowLock>,
    ) -> Result<TakenKeys> {
        if rows.len() < LOCK_COUNT_MIN {
            return Ok(TakenKeys::default());
        }
        let is_arbiter = |wanted: &WantedLock| match wanted.tree == self.table.tree {
            true => arbiters.has_primary(),
            false => arbiters.has_index(wanted.tree),
        };
        let propose = |(place, row): (usize, &Vec<Datum>)| {
            let (arbiter_keys, other_keys) = self.unique_keys(row).partition(is_arbiter);
            Proposal { place, arbiter_keys, other_keys }
        };
        let proposals = Vec::from_iter(rows.iter().enumerate().map(propose));
        self.read_arbiter_keys(cx, &proposals).await?;
        let mut new_keys = BTreeSet::new();
        let mut met = Vec::new();
        for proposal in proposals {
            match self.holder_of(cx, &proposal).await? {
                Some(holder) => met.push((proposal.place, holder)),
                None => new_keys.extend(proposal.arbiter_keys.into_iter().chain(proposal.other_keys)),
            }
        }
        let mut taken = TakenKeys::default();
        match update_lock {
            Some(mode) => self.lock_holders(cx, met, mode).await?,
            // At the other levels a row is skipped only if the snapshot has its holder.
            None if self.context.txn.isolation() == Isolation::ReadCommitted => {
                taken = self.confirm_holders(cx, met).await?
            }
            None => {}
        }
        lock_all(cx, self.context, new_keys).await.map(|_| taken)
    }

    async fn read_arbiter_keys(&self, cx: &Cx, proposals: &[Proposal]) -> Result<()> {
        let mut by_tree = BTreeMap::<TreeId, Vec<&[u8]>>::new();
        for wanted in proposals.iter().flat_map(|proposal| &proposal.arbiter_keys) {
            by_tree.entry(wanted.tree).or_default().push(&wanted.key);
        }
        for (tree, keys) in by_tree {
            kv::read_ahead_in_shards(cx, &*self.context.txn, tree, &keys, ReadMode::Current).await?;
        }
        Ok(())
    }

    async fn holder_of(&self, cx: &Cx, proposal: &Proposal) -> Result<Option<Holder>> {
        cx.charge(256).await?;
        for WantedLock { tree, key, .. } in &proposal.arbiter_keys {
            if let Newest::Row(value, _) = self.newest(cx, *tree, key, ReadMode::Current).await? {
                let row_key = if *tree == self.table.tree { key.clone() } else { value };
                let key_lock = WantedLock { tree: *tree, key: key.clone(), mode: RowLock::KeyShare };
                return Ok(Some(Holder { row_key, key_lock }));
            }
        }
        Ok(None)
    }

    /// Locks the rows that DO UPDATE meets. A locked entry need not be read again each time that it is looked at.
    async fn lock_holders(&self, cx: &Cx, met: Vec<(usize, Holder)>, mode: RowLock) -> Result<()> {
        let tree = self.table.tree;
        let mut wanted = BTreeSet::new();
        for (_, Holder { row_key, key_lock }) in met {
            wanted.insert(WantedLock { tree, key: row_key, mode });
            wanted.extend((key_lock.tree != tree).then_some(key_lock));
        }
        lock_all(cx, self.context, wanted).await.map(drop)
    }

    /// Returns the keys that are still taken under a lock, so that nobody is about to give them up.
    async fn confirm_holders(&self, cx: &Cx, met: Vec<(usize, Holder)>) -> Result<TakenKeys> {
        let mut confirmed = TakenKeys::default();
        if lock_all(cx, self.context, met.iter().map(|(_, holder)| holder.key_lock.clone()).collect()).await?
        {
            for (place, Holder { key_lock, .. }) in met {
                if let Newest::Row(..) =
                    self.newest(cx, key_lock.tree, &key_lock.key, ReadMode::Current).await?
                {
                    confirmed.by_place.insert(place, key_lock);
                }
            }
        }
        Ok(confirmed)
    }
}
