//! A continuous aggregate must equal its query over the hypertable's rows and copies of those that were dropped with chunks.

use orrery_base::rng::Rng;
use orrery_base::{Cx, Result};
use orrery_engine::Session;

/// Chunks span 10, so a bucket can lose a part of its rows.
const AGGREGATES: &str = "SELECT time_bucket(20, t), sum(v), max(v)";
const TIME_END: u64 = 40;

pub(super) fn schema() -> String {
    format!(
        "CREATE EXTENSION timescaledb;
        CREATE TABLE readings (t int NOT NULL, v int);
        CREATE TABLE dropped (t int, v int);
        SELECT create_hypertable('readings', by_range('t', 10));
        INSERT INTO readings SELECT n, n % 7 FROM generate_series(0, {TIME_END} - 1, 3) n;
        CREATE MATERIALIZED VIEW buckets WITH (timescaledb.continuous) AS {AGGREGATES} FROM readings GROUP BY 1"
    )
}

pub(super) fn change(rng: &mut Rng) -> String {
    let (time, value) = (rng.below(TIME_END), rng.below(9));
    match rng.below(4) {
        0 => format!("DELETE FROM readings WHERE v = {value}"),
        1 => format!("UPDATE readings SET v = {value} WHERE t BETWEEN {time} AND {time} + 5"),
        _ => format!("INSERT INTO readings VALUES ({time}, {value})"),
    }
}

pub(super) fn operation(rng: &mut Rng) -> String {
    let (end, level) = (10 * rng.range(1..4), *rng.pick(&["READ COMMITTED", "REPEATABLE READ"]));
    match rng.below(8) {
        0 => "TRUNCATE readings, dropped".to_owned(),
        1 => format!("ERASE FROM readings WHERE v = {}", rng.below(9)),
        _ => format!(
            "BEGIN ISOLATION LEVEL {level}; {}; LOCK readings; INSERT INTO dropped SELECT * FROM readings WHERE t < {end};
            SELECT drop_chunks('readings', older_than => {end}); COMMIT",
            change(rng)
        ),
    }
}

pub(super) async fn check(cx: &Cx, session: &Session) -> Result<()> {
    let text = format!("{AGGREGATES} FROM (TABLE readings UNION ALL TABLE dropped) r GROUP BY 1");
    super::compare(cx, session, "buckets", &text).await
}
