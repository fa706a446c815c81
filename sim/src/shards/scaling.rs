//! Counts the work of transactions as nodes, shards and clients grow together. Each shard is a warehouse, whose clients run where it is led.

use super::clients::{exclusive, think, tree};
use super::follower::run_here;
use super::process::Running;
use super::script::Script;
use super::world::{METADATA_NODE_COUNT, Setup, World};
use crate::report::SeedOutcome;
use crate::workload::tuning::query;
use orrery_base::rng::Rng;
use orrery_base::sharding::ShardAction;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SimHooks};
use orrery_engine::Session;
use orrery_shard::{Key, Policy};
use orrery_store::sharded::Shards;
use std::sync::{Arc, Mutex};

const SHARDS_PER_NODE: usize = 4;
const CLIENTS_PER_SHARD: usize = 5;
/// The round trip between a client and its node.
const CLIENT_MICROS: u64 = 200;
const STOCK_COUNT: u64 = 500;

#[derive(Clone, Copy, Debug)]
pub enum Mix {
    /// Workload A with uniform keys: one read or one update.
    Ycsb,
    /// The accesses by key of New-Order and Payment, with their shares of remote rows.
    TpcC,
}

#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// Between nodes.
    pub messages_per_txn: f64,
    pub syncs_per_txn: f64,
    /// The messages of the busiest node, by the mean. A client's statement and its answer count too.
    pub busiest: f64,
}

/// Of a row of a warehouse.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    Read,
    Update,
    Insert,
}

/// In SQL there are at most [`orrery_store::MEMBER_COUNT_MAX`] nodes, all with the metadata group. Without it there may be 64, and three have the metadata group.
pub fn measure(node_count: usize, mix: Mix, has_sql: bool) -> Result<Work, SeedOutcome> {
    let setup = Setup {
        node_count,
        metadata_node_count: if has_sql { node_count } else { METADATA_NODE_COUNT },
        has_sql,
        store: Default::default(),
        policy: Policy { pause_ticks: 2, ..Policy::default() },
        disk_micros_max: 200,
    };
    let (mut script, shard_count) =
        (Script::new(World::new(0, setup, SimHooks::quiet(), false)), (SHARDS_PER_NODE * node_count) as u64);
    // Transactions and statements, by node.
    let counts = Arc::new(Mutex::new(vec![(0, 0); node_count]));
    for (warehouse, leader) in (0..).zip(make_warehouses(&mut script, shard_count)?) {
        for _ in 0..CLIENTS_PER_SHARD {
            let (counts, mut rng) = (counts.clone(), Rng::new(script.world.rng.next_u64()));
            script.world.spawn(usize::from(leader) - 1, |cx, at| async move {
                let session = at.engine.as_ref().map(|it| it.session());
                loop {
                    think(&cx, rng.below(1_000)).await;
                    let rows = draw_rows(&mut rng, mix, warehouse, shard_count);
                    let outcome = if let Some(session) = &session {
                        run_sql(&cx, session, &rows).await
                    } else {
                        run_keys(&cx, &at, &rows).await
                    };
                    outcome.expect("nothing fails");
                    let own = &mut lock(&counts)[usize::from(leader) - 1];
                    *own = (own.0 + 1, own.1 + rows.len() as u64);
                }
            });
        }
    }
    script.advance(50_000)?;
    lock(&counts).fill((0, 0));
    script.world.machines.iter_mut().for_each(|it| (it.message_count, it.sync_count) = (0, 0));
    script.advance(200_000)?;
    let (counts, machines) = (lock(&counts).clone(), &script.world.machines);
    let count = counts.iter().map(|it| it.0).sum::<u64>() as f64;
    let messages = machines.iter().zip(&counts).map(|(it, served)| (it.message_count + 2 * served.1) as f64);
    Ok(Work {
        messages_per_txn: machines.iter().map(|it| it.message_count).sum::<u64>() as f64 / 2.0 / count,
        syncs_per_txn: machines.iter().map(|it| it.sync_count).sum::<u64>() as f64 / count,
        busiest: messages.clone().fold(0.0, f64::max) * node_count as f64 / messages.sum::<f64>(),
    })
}

/// Returns their leaders, once the balancer has placed them.
fn make_warehouses(script: &mut Script, count: u64) -> Result<Vec<u16>, SeedOutcome> {
    script.found()?;
    let leaders = Arc::new(Mutex::new(Vec::new()));
    let found = leaders.clone();
    script.world.spawn(0, |cx, at| async move {
        split(&cx, &at, count).await.expect("nothing fails");
        think(&cx, count * 500_000).await;
        let shards = at.node.status(&cx).await.expect("nothing fails").0;
        lock(&found).extend(shards.iter().map(|it| it.leader.expect("the balancer has ended")));
    });
    while Arc::strong_count(&leaders) > 1 {
        script.advance(100_000)?;
    }
    Ok(lock(&leaders).clone())
}

async fn split(cx: &Cx, at: &Running, count: u64) -> Result<()> {
    let Some(session) = at.engine.as_ref().map(|it| it.session()) else {
        for warehouse in 1..count {
            at.node
                .change(cx, ShardAction::Split { at: tree(0).scheme.position(&[warehouse as u8]) })
                .await?;
        }
        return Ok(());
    };
    query(cx, &session, "CREATE TABLE t (w int, id bigint, n int, PRIMARY KEY (w, id))").await?;
    query(cx, &session, "ALTER TABLE t SHARD BY RANGE (w)").await?;
    for warehouse in 1..count {
        query(cx, &session, &format!("ALTER TABLE t SPLIT AT VALUES ({warehouse})")).await?;
    }
    let rows = format!(
        "INSERT INTO t SELECT w, id, 0 FROM generate_series(0, {count} - 1) w, generate_series(0, {STOCK_COUNT}) id"
    );
    query(cx, &session, &rows).await.map(drop)
}

/// Warehouses and ids, in one order for all, so that nothing deadlocks. Id 0 is the warehouse, and the next ten are its districts.
fn draw_rows(rng: &mut Rng, mix: Mix, own: u64, count: u64) -> Vec<(Access, u64, u64)> {
    use Access::*;
    let any = |rng: &mut Rng, access, remote_percent| {
        (
            access,
            if rng.chance(remote_percent, 100) { rng.below(count) } else { own },
            rng.range(11..STOCK_COUNT),
        )
    };
    let (district, new) =
        ((Update, own, rng.range(1..11)), |rng: &mut Rng| (Insert, own, rng.next_u64() >> 1));
    let mut rows = match (mix, rng.chance(1, 2)) {
        (Mix::Ycsb, reads) => vec![any(rng, if reads { Read } else { Update }, 0)],
        (Mix::TpcC, false) => vec![(Update, own, 0), district, any(rng, Update, 15), new(rng)],
        (Mix::TpcC, true) => {
            let head = [(Read, own, 0), district, any(rng, Read, 0), new(rng), new(rng)];
            (0..rng.range(5..16)).flat_map(|_| [any(rng, Update, 1), new(rng)]).chain(head).collect()
        }
    };
    rows.sort();
    rows
}

async fn run_keys(cx: &Cx, at: &Running, rows: &[(Access, u64, u64)]) -> Result<()> {
    let txn = at.node.coordinate(cx).await?;
    for &(access, warehouse, id) in rows {
        let key = Key::new(&tree(0), &[&[warehouse as u8][..], &id.to_be_bytes()].concat());
        if access == Access::Read {
            txn.read(cx, &key, txn.start(), false).await?;
        } else {
            txn.lock(cx, &key, exclusive(&txn)).await?;
            txn.write(key, Some(&[0; 100]), 0)?;
        }
    }
    txn.commit(cx).await.map(drop)
}

async fn run_sql(cx: &Cx, session: &Session, rows: &[(Access, u64, u64)]) -> Result<()> {
    let statements = rows.iter().map(|(access, w, id)| match access {
        Access::Read => format!("SELECT n FROM t WHERE w = {w} AND id = {id}"),
        Access::Update => format!("UPDATE t SET n = n + 1 WHERE w = {w} AND id = {id}"),
        Access::Insert => format!("INSERT INTO t VALUES ({w}, {id}, 0)"),
    });
    let [begin, commit] = ["BEGIN", "COMMIT"].map(|it| (rows.len() > 1).then(|| it.to_owned()));
    if !session.is_on_follower() {
        session.database().store().shards()?.catch_up(cx).await?;
    }
    for text in begin.into_iter().chain(statements).chain(commit) {
        think(cx, CLIENT_MICROS).await;
        if !session.is_on_follower() {
            query(cx, session, &text).await?;
        } else if !run_here(cx, session, &text).await? && !run_here(cx, session, &text).await? {
            return Err(Error::internal("a follower does not run the statement"));
        }
    }
    Ok(())
}
