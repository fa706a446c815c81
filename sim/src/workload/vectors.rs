//! The workload `vectors`: both vector indexes under concurrent writers, maintenance, online builds, faults and crashes.
//!
//! What must hold: a search meets its LIMIT with distinct rows in order; one of the inverted file with all lists finds a row by its own
//! vector; and each index holds exactly the table's vectors, which the integrity check after every recovery compares.

use super::kv;
use super::tuning::{Shared, note, number, query};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Session};

const ID_COUNT: u64 = 400;
const PAUSE_MICROS_MAX: u64 = 100_000;
const CREATE_INDEXES: [&str; 2] = [
    "CREATE INDEX CONCURRENTLY IF NOT EXISTS lists ON items USING ivfflat (v vector_l2_ops)",
    "CREATE INDEX CONCURRENTLY IF NOT EXISTS graphs ON items USING hnsw (v vector_l1_ops) WITH (m = 4, ef_construction = 8)",
];
const CONFLICTS: &[SqlState] =
    &[SqlState::SERIALIZATION_FAILURE, SqlState::DEADLOCK_DETECTED, SqlState::LOCK_NOT_AVAILABLE];

pub async fn prepare(cx: &Cx, db: &Database) -> Result<()> {
    let session = db.session();
    let table = [
        "CREATE EXTENSION vector",
        "CREATE TABLE items (id int PRIMARY KEY, v vector(3))",
        "INSERT INTO items SELECT id, ARRAY[id / 10, id % 7, id % 5] FROM generate_series(0, 250) id",
    ];
    for statement in table.into_iter().chain(CREATE_INDEXES) {
        query(cx, &session, statement).await?;
    }
    Ok(())
}

pub async fn user(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..PAUSE_MICROS_MAX)).await;
        lock(&shared.findings).op_count += 1;
        if let Err(error) = transact(&cx, &session, &mut rng).await {
            note(&shared, "a user", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

async fn transact(cx: &Cx, session: &Session, rng: &mut Rng) -> Result<()> {
    let level = *rng.pick(&["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
    for statement in [
        &format!("BEGIN ISOLATION LEVEL {level}"),
        "SET LOCAL enable_seqscan = off",
        "SET LOCAL ivfflat.probes = 1000",
        &change(rng),
        "SAVEPOINT one",
        &change(rng),
        *rng.pick(&["RELEASE one", "ROLLBACK TO one"]),
    ] {
        query(cx, session, statement).await?;
    }
    let zero = search(rng);
    if number(&query(cx, session, &zero).await?[0][0]) != 0 {
        return Err(Error::internal(format!("not zero: {zero}")));
    }
    query(cx, session, if rng.chance(2, 3) { "COMMIT" } else { "ROLLBACK" }).await.map(drop)
}

/// There are few vectors for each row, so it often gets one back that it had.
fn change(rng: &mut Rng) -> String {
    let first = rng.below(ID_COUNT);
    let (last, vector) =
        (first + rng.below(20), format!("ARRAY[{}, id % 7, id % 5]", rng.pick(&["id / 10", "50", "51"])));
    match rng.below(8) {
        0 | 1 => format!("DELETE FROM items WHERE id BETWEEN {first} AND {last}"),
        2 => format!("UPDATE items SET v = NULL WHERE id = {first}"),
        3 | 4 => format!("UPDATE items SET v = {vector} WHERE id BETWEEN {first} AND {last}"),
        _ => format!(
            "INSERT INTO items SELECT id, {vector} FROM generate_series({first}, {last}) id ON CONFLICT DO NOTHING"
        ),
    }
}

/// One statement, and so one snapshot, that gives 0.
fn search(rng: &mut Rng) -> String {
    let (id, limit, filter) =
        (rng.below(ID_COUNT), rng.range(1..20), format!("id % {} = 0", rng.pick(&[1, 3, 40])));
    let distance = format!("v {} '[{}, 3, 2]'", rng.pick(&["<->", "<+>"]), rng.below(55));
    match rng.chance(1, 2) {
        true => format!(
            "SELECT count(*) FROM items q, LATERAL (SELECT v <-> q.v AS d FROM items ORDER BY 1 LIMIT 1) n
             WHERE q.id BETWEEN {id} AND {id} + 3 AND d > 0"
        ),
        false => format!(
            "SELECT abs(count(DISTINCT id) - (SELECT least({limit}, count(*)) FROM items WHERE {filter}))
                 + (array_agg(d) IS DISTINCT FROM array_agg(d ORDER BY d))::int
             FROM (SELECT id, {distance} AS d FROM items WHERE {filter} ORDER BY d LIMIT {limit}) n"
        ),
    }
}

pub async fn operator(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    drop(query(&cx, &session, "SET lock_timeout = 50").await);
    loop {
        kv::pause(&cx, rng.range(1..3 * PAUSE_MICROS_MAX)).await;
        let upkeep = match rng.below(24) {
            0 => *rng.pick(&[
                "DROP INDEX IF EXISTS lists",
                "DROP INDEX IF EXISTS graphs",
                "REINDEX TABLE items",
            ]),
            1 | 2 => "CHECKPOINT",
            3..9 => *rng.pick(&CREATE_INDEXES),
            _ => "VACUUM items",
        };
        if let Err(error) = query(&cx, &session, upkeep).await {
            note(
                &shared,
                "the operator",
                &error,
                &[SqlState::LOCK_NOT_AVAILABLE, SqlState::DEADLOCK_DETECTED, SqlState::DISK_FULL],
            );
        }
    }
}
