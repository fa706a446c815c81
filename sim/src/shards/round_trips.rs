//! Counts the round trips to a shard that a statement waits for, by the simulated time that it takes.

use super::clients::think;
use super::script::Script;
use super::world::{METADATA_NODE_COUNT, Setup, World};
use crate::report::SeedOutcome;
use crate::workload::tuning::{number, query};
use orrery_base::task::lock;
use orrery_base::{Cx, Result, SimHooks};
use orrery_engine::Session;
use orrery_shard::Policy;
use std::sync::{Arc, Mutex};

/// The time of a round trip is the mean of so many.
const SAMPLE_COUNT: u64 = 50;

/// Runs `schema`, and then each text in a transaction that is rolled back. Semicolons separate statements. The client's node
/// leads the cluster, and another one leads the shard.
pub fn count(schema: &'static str, texts: &'static [&'static str]) -> Result<Vec<u64>, SeedOutcome> {
    let setup = Setup {
        node_count: METADATA_NODE_COUNT,
        metadata_node_count: METADATA_NODE_COUNT,
        has_sql: true,
        store: Default::default(),
        policy: Policy::default(),
        disk_micros_max: 200,
    };
    let mut script = Script::new(World::new(0, setup, SimHooks::quiet(), false));
    script.found()?;
    let counts = Arc::new(Mutex::new(Vec::new()));
    let found = counts.clone();
    script.world.spawn(0, |cx, at| async move {
        let session = at.engine.expect("the node has SQL").session();
        let measured = count_in(&cx, &session, schema, texts).await.expect("nothing fails");
        *lock(&found) = measured;
    });
    while Arc::strong_count(&counts) > 1 {
        script.advance(100_000)?;
    }
    Ok(lock(&counts).clone())
}

async fn count_in(cx: &Cx, session: &Session, schema: &str, texts: &[&str]) -> Result<Vec<u64>> {
    micros_of(cx, session, schema).await?;
    micros_of(cx, session, "CREATE TABLE sample (id int PRIMARY KEY); ALTER TABLE sample SHARD BY HASH")
        .await?;
    for row in query(cx, session, "SELECT DISTINCT shard FROM orrery.shards").await? {
        query(cx, session, &format!("ALTER SYSTEM MOVE LEADER OF SHARD {} TO NODE 2", number(&row[0])))
            .await?;
    }
    while !query(cx, session, "SELECT FROM orrery.shards WHERE leader IS DISTINCT FROM 2").await?.is_empty() {
        think(cx, 100_000).await;
    }
    let reads =
        Vec::from_iter((0..SAMPLE_COUNT).map(|id| format!("SELECT FROM sample WHERE id = {id}"))).join(";");
    // The first reads wait for the new leader.
    micros_of(cx, session, &reads).await?;
    let round_trip_micros = micros_of(cx, session, &reads).await? / SAMPLE_COUNT;
    let mut counts = Vec::new();
    for text in texts {
        query(cx, session, "BEGIN").await?;
        counts.push(micros_of(cx, session, text).await? / round_trip_micros);
        query(cx, session, "ROLLBACK").await?;
        // The locks are released in the background.
        think(cx, 100_000).await;
    }
    Ok(counts)
}

async fn micros_of(cx: &Cx, session: &Session, text: &str) -> Result<u64> {
    let start = cx.now();
    for statement in text.split(';') {
        query(cx, session, statement).await?;
    }
    Ok(cx.now() - start)
}
