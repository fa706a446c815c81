//! The workload `changes`: writers, schema changes, erasures and crashes, under everything that follows changes. A maintained view must
//! equal its query in every snapshot, and a cached result the computed one. `subscriber.rs` checks change streams and live queries.

mod retention;
mod subscriber;

pub(super) use subscriber::Replica;
pub use subscriber::subscriber;

use super::kv;
use super::tuning::{Shared, note, query};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Session};
use orrery_types::datum::Datum;

type Rows = Vec<Vec<Datum>>;

const ID_COUNT: u64 = 40;
const CUSTOMER_COUNT: u64 = 6;
const VIEW_COUNT: u64 = 3;
const PAUSE_MICROS_MAX: u64 = 50_000;
const CONFLICTS: &[SqlState] = &[
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::SNAPSHOT_TOO_OLD,
    SqlState::UNIQUE_VIOLATION,
];

/// Each has three columns.
const QUERIES: [&str; 10] = [
    "SELECT id, customer, amount * 2 FROM orders WHERE amount > 3",
    "SELECT customer, count(*), sum(amount) FROM orders GROUP BY 1",
    "SELECT min(amount), max(tag), avg(amount) FROM orders",
    "SELECT tag, min(amount), max(id) FILTER (WHERE amount < 6) FROM orders GROUP BY 1 HAVING count(amount) > 1",
    "SELECT region, amount, tag FROM orders JOIN customers c ON c.id = customer",
    "SELECT region, sum(amount * stars), max(stars) FROM orders o JOIN customers c ON c.id = o.customer
        JOIN ratings r ON r.customer = c.id GROUP BY 1",
    "SELECT a.customer, count(*), min(b.amount) FROM orders a JOIN orders b ON b.id = a.amount GROUP BY 1",
    "SELECT DISTINCT customer, tag, amount > 4 FROM orders",
    "SELECT customer, stars, 0 FROM ratings UNION ALL SELECT id, region, 1 FROM customers",
    "SELECT stars, count(*), bool_and(customer > 1) FROM ratings GROUP BY 1",
];

pub async fn prepare(cx: &Cx, db: &Database, seed: u64) -> Result<()> {
    let (session, mut rng) = (db.session(), Rng::fork(seed, "rows"));
    for statement in [
        "CREATE TABLE orders (id int PRIMARY KEY, customer int, amount int, tag text) WITH (changes = '1d')",
        "CREATE TABLE customers (id int PRIMARY KEY, region int)",
        "CREATE TABLE ratings (customer int, stars int) PARTITION BY RANGE (stars)",
        "CREATE TABLE low PARTITION OF ratings FOR VALUES FROM (0) TO (2)",
        "CREATE TABLE high PARTITION OF ratings DEFAULT",
        &insert_orders(&mut rng, 0, ID_COUNT / 2),
        &format!("INSERT INTO customers SELECT n, n % 3 FROM generate_series(1, {CUSTOMER_COUNT}) n"),
    ] {
        query(cx, &session, statement).await?;
    }
    for view in 0..VIEW_COUNT {
        query(cx, &session, &create_view(seed, view)).await?;
    }
    run_all(cx, &session, &retention::schema()).await?;
    run_all(cx, &session, "CHECKPOINT").await
}

fn definition(seed: u64, view: u64) -> &'static str {
    QUERIES[Rng::fork(seed, &format!("view{view}")).below(QUERIES.len() as u64) as usize]
}

fn create_view(seed: u64, view: u64) -> String {
    format!("CREATE MATERIALIZED VIEW view{view} (a, b, c) WITH (incremental) AS {}", definition(seed, view))
}

pub async fn user(cx: Cx, shared: Shared, seed: u64, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        if let Err(error) = transaction(&cx, &shared, &session, seed, &mut rng).await {
            note(&shared, "a user", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

async fn transaction(cx: &Cx, shared: &Shared, session: &Session, seed: u64, rng: &mut Rng) -> Result<()> {
    let level = *rng.pick(&["READ COMMITTED", "REPEATABLE READ", "REPEATABLE READ", "SERIALIZABLE"]);
    query(cx, session, &format!("BEGIN ISOLATION LEVEL {level}")).await?;
    for _ in 0..rng.range(1..5) {
        kv::pause(cx, rng.range(1..PAUSE_MICROS_MAX)).await;
        lock(&shared.findings).op_count += 1;
        let view = rng.below(VIEW_COUNT);
        match rng.below(13) {
            0..2 => check_view(cx, session, seed, view).await?,
            2..5 if level == "REPEATABLE READ" => {
                let of_view = format!("SELECT * FROM view{view}");
                check_cache(cx, session, if rng.chance(1, 4) { &of_view } else { definition(seed, view) })
                    .await?
            }
            5 => run_all(cx, session, &format!("SAVEPOINT s; {}; ROLLBACK TO s", change(rng))).await?,
            6 => retention::check(cx, session).await?,
            7 | 8 => run_all(cx, session, &retention::change(rng)).await?,
            _ => run_all(cx, session, &change(rng)).await?,
        }
    }
    run_all(cx, session, if rng.chance(1, 10) { "ROLLBACK" } else { "COMMIT" }).await
}

async fn run_all(cx: &Cx, session: &Session, script: &str) -> Result<()> {
    for statement in script.split(';') {
        query(cx, session, statement).await?;
    }
    Ok(())
}

async fn check_view(cx: &Cx, session: &Session, seed: u64, view: u64) -> Result<()> {
    compare(cx, session, &format!("view{view}"), definition(seed, view)).await
}

/// One statement reads both, so it holds under READ COMMITTED too.
async fn compare(cx: &Cx, session: &Session, view: &str, text: &str) -> Result<()> {
    let both =
        format!("SELECT *, true FROM {view} UNION ALL SELECT *, false FROM ({text}) q ORDER BY 1, 2, 3");
    let mut sides = [Rows::new(), Rows::new()];
    for mut row in query(cx, session, &both).await? {
        sides[usize::from(row.pop() == Some(Datum::Bool(true)))].push(row);
    }
    require_equal("the view", text, &sides[1], &sides[0])
}

async fn check_cache(cx: &Cx, session: &Session, text: &str) -> Result<()> {
    let text = &format!("{text} ORDER BY 1, 2, 3");
    query(cx, session, "SET LOCAL orrery.result_cache = always").await?;
    let found = query(cx, session, text).await?;
    query(cx, session, "SET LOCAL orrery.result_cache = off").await?;
    require_equal("the cache", text, &found, &query(cx, session, text).await?)
}

/// Errors: XX000.
fn require_equal(what: &str, text: &str, found: &Rows, expected: &Rows) -> Result<()> {
    if found == expected {
        return Ok(());
    }
    Err(Error::internal(format!("{text}: {what} has {found:?}, the query gives {expected:?}")))
}

fn insert_orders(rng: &mut Rng, first: u64, last: u64) -> String {
    format!(
        "INSERT INTO orders SELECT n, n % {CUSTOMER_COUNT}, nullif(n * {} % 9, 2), 'tag ' || nullif(n % 4, 0)
        FROM generate_series({first}, {last}) n ON CONFLICT (id) DO UPDATE SET amount = excluded.amount",
        rng.below(9)
    )
}

fn change(rng: &mut Rng) -> String {
    let (first, customer, small) = (rng.below(ID_COUNT), rng.below(CUSTOMER_COUNT), rng.below(4));
    let last = first + rng.pick(&[0, 0, 2, 12]);
    let some = format!("id BETWEEN {first} AND {last}");
    match rng.below(13) {
        0..3 => insert_orders(rng, first, last),
        3 | 4 => format!("DELETE FROM orders WHERE {some}"),
        5 => format!("UPDATE orders SET amount = (amount + {small}) % 9, customer = {customer} WHERE {some}"),
        6 => format!("UPDATE orders SET id = {} WHERE id = {first}", rng.below(ID_COUNT)),
        7 => format!("UPDATE orders SET tag = repeat('long', {}) WHERE id = {first}", rng.pick(&[1, 900])),
        8 => format!(
            "INSERT INTO customers VALUES ({customer}, {small}) ON CONFLICT (id) DO UPDATE SET region = {small}"
        ),
        9 => format!(
            "DELETE FROM {} = {customer}",
            rng.pick(&["customers WHERE id", "ratings WHERE customer"])
        ),
        10 => format!("UPDATE ratings SET stars = (stars + {small}) % 4 WHERE customer = {customer}"),
        _ => format!("INSERT INTO ratings VALUES ({customer}, {small}), ({customer}, 1)"),
    }
}

pub async fn operator(cx: Cx, shared: Shared, seed: u64, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..10 * PAUSE_MICROS_MAX)).await;
        if let Err(error) = run_all(&cx, &session, &operation(seed, &mut rng)).await {
            note(&shared, "the operator", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

fn operation(seed: u64, rng: &mut Rng) -> String {
    let view = rng.below(VIEW_COUNT);
    match rng.below(15) {
        0 => format!("TRUNCATE {}", rng.pick(&["orders", "ratings", "low"])),
        1 => format!(
            "BEGIN; DROP MATERIALIZED VIEW view{view}; {}; {}; {}; COMMIT",
            change(rng),
            create_view(seed, view),
            change(rng)
        ),
        2 => format!("REFRESH MATERIALIZED VIEW view{view}"),
        3 => {
            // A tag may be too long for a key.
            let column = if definition(seed, view).starts_with("SELECT tag") { "b" } else { "a" };
            format!("CREATE INDEX IF NOT EXISTS index{view} ON view{view} ({column})")
        }
        4 => "ALTER TABLE orders ADD IF NOT EXISTS added int DEFAULT 7".to_owned(),
        5 => rng
            .pick(&[
                "ALTER TABLE orders DROP IF EXISTS added",
                "CREATE INDEX IF NOT EXISTS by_customer ON orders (customer)",
            ])
            .to_string(),
        6 => "BEGIN; ALTER TABLE ratings DETACH PARTITION low; DELETE FROM low WHERE stars = 1;
            ALTER TABLE ratings ATTACH PARTITION low FOR VALUES FROM (0) TO (2); COMMIT"
            .to_owned(),
        7 => format!("ERASE FROM orders WHERE customer = {}", rng.below(CUSTOMER_COUNT)),
        8 => "ANALYZE".to_owned(),
        9..12 => retention::operation(rng),
        _ => "CHECKPOINT".to_owned(),
    }
}

/// After a recovery.
pub async fn inspect(cx: &Cx, db: &Database, seed: u64) -> Result<()> {
    for view in 0..VIEW_COUNT {
        check_view(cx, &db.session(), seed, view).await?;
    }
    retention::check(cx, &db.session()).await
}
