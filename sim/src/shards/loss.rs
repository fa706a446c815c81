//! The end of some seeds: a shard loses its majority while nothing is written, and an operator recovers it. Then the lost nodes come
//! back with that majority, and the history must still be true (SHARD10). Others end by abandoning a shard, after the last check.

use super::clients::Client;
use super::script::{Script, is_legal};
use super::world::METADATA_NODE_COUNT;
use crate::report::SeedOutcome;
use orrery_base::sharding::ShardAction;
use orrery_base::task::lock;
use orrery_base::{Result, SqlState};
use orrery_store::sharded::Shards;
use std::sync::Arc;

/// A shard, and the places of the two nodes that are cut off.
#[derive(Clone, Copy)]
pub(super) struct Loss {
    shard: u64,
    places: [usize; 2],
}

impl Script {
    pub(super) fn lose_and_recover_a_shard(&mut self) -> Result<(), SeedOutcome> {
        let Some(Loss { shard, places }) = self.cut_off_a_majority()? else { return Ok(()) };
        if self.world.rng.chance(1, 2) {
            self.begin_merge_into(shard);
        }
        self.until_done("recovering a shard", |client| {
            Box::pin(client.replace_lost_shard(|shard| ShardAction::Recover { shard, node: None }))
        })?;
        // The clients of the lost nodes are still trying when those come back, before they hear of the replacement.
        for round in 0..40 {
            if round == 20 {
                self.world.network.cuts.clear();
            }
            let place = if round % 3 == 2 { self.world.leader().unwrap_or(0) } else { places[round % 3] };
            self.start(place, true, |client| Box::pin(client.update()));
            self.advance(2_000)?;
        }
        self.heal()
    }

    pub(super) fn lose_and_abandon_a_shard(&mut self) -> Result<(), SeedOutcome> {
        if self.cut_off_a_majority()?.is_some() {
            self.until_done("abandoning a shard", |client| {
                Box::pin(client.replace_lost_shard(|shard| ShardAction::Abandon { shard }))
            })?;
        }
        self.heal()
    }

    /// Begins to merge the next shard into the lost one, which must not cost it any row.
    fn begin_merge_into(&self, lost: u64) {
        // The merge lasts until the shard is recovered, so it must not count as a client that the script waits for.
        let history = Arc::downgrade(&self.history);
        self.world.spawn(self.world.leader().unwrap_or(0), |cx, at| async move {
            let merge = async {
                let (shards, _) = at.node.status(&cx).await?;
                match shards.iter().skip_while(|status| status.id != lost).nth(1) {
                    Some(next) => {
                        at.node.change(&cx, ShardAction::Merge { at: next.span.start.clone() }).await
                    }
                    None => Ok(()),
                }
            };
            // The balancer may have removed the boundary meanwhile.
            if let Err(error) = merge.await
                && !(is_legal(&error, false) || error.code() == SqlState::INVALID_PARAMETER_VALUE)
                && let Some(history) = history.upgrade()
            {
                lock(&history).failure.get_or_insert(format!("the merge into shard {lost}: {error:?}"));
            }
        });
    }

    /// The two nodes still reach each other. Returns `None` if the metadata group would lose its majority too.
    fn cut_off_a_majority(&mut self) -> Result<Option<Loss>, SeedOutcome> {
        // The survivor gets all that was acknowledged, once it hears its leader again.
        let stalls =
            self.world.machines.iter().map(|machine| machine.deaf_until.max(machine.skips_ticks_until));
        self.advance(stalls.max().unwrap_or(0).saturating_sub(self.world.now) + 1_000_000)?;
        self.until_done("choosing a shard to lose", |client| Box::pin(client.choose_loss()))?;
        let Some(loss) = lock(&self.history).loss else { return Ok(None) };
        lock(&self.history).is_calm = false;
        for lost in loss.places {
            let others = (0..self.world.machines.len()).filter(|place| !loss.places.contains(place));
            self.world.network.cuts.extend(others.flat_map(|other| [(lost, other), (other, lost)]));
        }
        Ok(Some(loss))
    }
}

impl Client {
    async fn choose_loss(&mut self) -> Result<()> {
        let leader =
            self.at.metadata.as_ref().and_then(|store| store.member()).map(|member| member.status().number);
        let (shards, _) = self.at.node.status(&self.cx).await?;
        let loss = shards.iter().filter(|shard| !shard.is_changing).find_map(|shard| {
            let [_, low, high] = shard.replicas[..] else { return None };
            let is_bearable = usize::from(high) > METADATA_NODE_COUNT && Some(low) != leader;
            is_bearable
                .then(|| Loss { shard: shard.id, places: [low, high].map(|node| usize::from(node) - 1) })
        });
        lock(&self.history).loss = loss;
        Ok(())
    }

    async fn replace_lost_shard(&mut self, action: fn(u64) -> ShardAction) -> Result<()> {
        let Loss { shard, .. } = lock(&self.history).loss.expect("a shard was chosen");
        match self.at.node.change(&self.cx, action(shard)).await {
            // The balancer has moved or merged the shard just before the cut.
            Err(error)
                if error.code() == SqlState::INVALID_PARAMETER_VALUE
                    || error.message().contains("is not lost") =>
            {
                Ok(())
            }
            outcome => outcome,
        }
    }
}
