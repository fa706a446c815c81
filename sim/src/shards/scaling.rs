//! Counts the work of key-value transactions as nodes, shards and clients grow together. Each node has clients that coordinate their own.

use super::clients::{think, tree};
use super::script::Script;
use super::world::{Setup, World};
use crate::report::SeedOutcome;
use orrery_base::kv::RowLock;
use orrery_base::rng::Rng;
use orrery_base::sharding::ShardAction;
use orrery_base::{Cx, Result, SimHooks};
use orrery_shard::{Key, Node, Policy};
use orrery_store::sharded::Shards;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const SHARDS_PER_NODE: usize = 2;
const CLIENTS_PER_NODE: usize = 8;

/// The shape of a transaction.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub row_count: u64,
    pub update_percent: u64,
    /// Of its rows, those in any shard in place of its own.
    pub remote_percent: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct Work {
    pub messages_per_txn: f64,
    pub syncs_per_txn: f64,
    /// The messages of the busiest node, by the mean.
    pub busiest: f64,
}

/// `node_count` is from 3 to 128.
pub fn measure(node_count: usize, shape: Shape) -> Result<Work, SeedOutcome> {
    let (store, shard_count) = (orrery_store::StoreOptions::default(), (SHARDS_PER_NODE * node_count) as u64);
    let setup = Setup {
        node_count,
        has_sql: false,
        store,
        policy: Policy { pause_ticks: 2, ..Policy::default() },
        disk_micros_max: 200,
    };
    let mut script = Script::new(World::new(0, setup, SimHooks::quiet(), false));
    script.found()?;
    script.world.spawn(0, |cx, at| async move {
        for shard in 1..shard_count {
            let split = ShardAction::Split { at: tree(0).scheme.position(&[shard as u8]) };
            at.node.change(&cx, split).await.expect("nothing fails");
        }
    });
    script.advance(shard_count * 1_500_000)?;
    script.until_settled()?;
    let count = Arc::new(AtomicU64::new(0));
    for client in 0..node_count * CLIENTS_PER_NODE {
        let (count, mut rng) = (count.clone(), Rng::new(client as u64));
        script.world.spawn(client % node_count, |cx, at| async move {
            loop {
                think(&cx, rng.below(1_000)).await;
                count.fetch_add(
                    transact(&cx, &at.node, &mut rng, shard_count, shape).await.map_or(0, |()| 1),
                    Ordering::Relaxed,
                );
            }
        });
    }
    script.advance(200_000)?;
    count.store(0, Ordering::Relaxed);
    script.world.machines.iter_mut().for_each(|it| (it.message_count, it.sync_count) = (0, 0));
    script.advance(500_000)?;
    let (count, machines) = (count.load(Ordering::Relaxed) as f64, &script.world.machines);
    let messages = machines.iter().map(|it| it.message_count as f64);
    Ok(Work {
        messages_per_txn: messages.clone().sum::<f64>() / 2.0 / count,
        syncs_per_txn: machines.iter().map(|it| it.sync_count).sum::<u64>() as f64 / count,
        busiest: messages.clone().fold(0.0, f64::max) * node_count as f64 / messages.sum::<f64>(),
    })
}

async fn transact(cx: &Cx, node: &Node, rng: &mut Rng, shard_count: u64, shape: Shape) -> Result<()> {
    let (txn, own) = (node.coordinate(cx).await?, rng.below(shard_count));
    for _ in 0..shape.row_count {
        let shard = if rng.chance(shape.remote_percent, 100) { rng.below(shard_count) } else { own };
        let key = Key::new(&tree(0), &[shard as u8, rng.below(256) as u8, rng.below(256) as u8]);
        if rng.chance(shape.update_percent, 100) {
            txn.lock(cx, &key, (RowLock::Update, true), (txn.start(), 0)).await?;
            txn.write(key, Some(&[0; 100]), 0)?;
        } else {
            txn.read(cx, &key, txn.start(), false).await?;
        }
    }
    txn.commit(cx).await.map(drop)
}
