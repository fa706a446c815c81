//! Days of a workload with a morning peak, under the monitor: a user, and an operator who reads its views, switches its parts and
//! reverts its decisions.
//!
//! What must hold, beside what holds for [`super::tuning`]: the history has no more calls than there were, it outlives a crash as far as a
//! checkpoint has it, and tuned settings move memory without adding any.

use super::kv;
use super::tuning::{self, Shared, note, number, query};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Session};
use orrery_store::Parameter;

const HOUR_MICROS: u64 = 3_600_000_000;
const STEP_MICROS: u64 = HOUR_MICROS / 12;
/// The history reaches at least this far back, wherever the clock is set.
const KEPT_MICROS: u64 = 34 * 24 * HOUR_MICROS;
/// The user's steps in an epoch: about a day.
pub const STEP_COUNT: u64 = 300;
/// Either table is larger than the pool.
pub const POOL_BYTES: u64 = 768 << 10;
pub const PAGE_BYTES: usize = 8192;
const ROW_COUNT: u64 = 1200;

/// Makes the tables, and turns self-tuning on.
pub async fn prepare(cx: &Cx, db: &Database) -> Result<()> {
    let session = db.session();
    for table in ["by_day", "by_night"] {
        query(cx, &session, &format!("CREATE TABLE {table} (id int PRIMARY KEY, kind int, body text)"))
            .await?;
        let rows =
            format!("SELECT n, n % 400, repeat(md5(n::text), 30) FROM generate_series(1, {ROW_COUNT}) n");
        query(cx, &session, &format!("INSERT INTO {table} {rows}")).await?;
    }
    query(cx, &session, "CREATE SEQUENCE tickets MAXVALUE 1000").await?;
    tuning::turn_on(cx, &session).await
}

/// Works once in each step, until the epoch ends.
pub async fn user(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, STEP_MICROS - cx.now() % STEP_MICROS + rng.below(10_000)).await;
        lock(&shared.findings).op_count += 1;
        if let Err(error) = work(&cx, &session, &mut rng).await.and_then(|()| check_memory(&shared.db)) {
            note(&shared, "the user", &error, &[SqlState::SEQUENCE_GENERATOR_LIMIT_EXCEEDED]);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

async fn work(cx: &Cx, session: &Session, rng: &mut Rng) -> Result<()> {
    let (table, count) = if cx.now() / HOUR_MICROS % 12 == 9 { ("by_day", 30) } else { ("by_night", 1) };
    for _ in 0..count {
        let id = 1 + rng.below(ROW_COUNT - 80);
        let sum = format!("SELECT sum(id) FROM {table} WHERE id BETWEEN {id} AND {} AND body > ''", id + 80);
        if number(&query(cx, session, &sum).await?[0][0]) != 81 * (id + 40) {
            return Err(Error::internal(format!("{sum} is wrong")));
        }
    }
    // Time that the scheduler's chance decides, so that experiments are won and lost.
    query(cx, session, &format!("SELECT pg_sleep(0.{})", rng.range(1..10))).await?;
    if rng.chance(1, 50) {
        tuning::compare(
            cx,
            session,
            &format!("SELECT id FROM {table} WHERE kind = {} ORDER BY id", rng.below(400)),
        )
        .await?;
    }
    query(
        cx,
        session,
        &format!("UPDATE {table} SET kind = nextval('tickets') WHERE id = {}", rng.below(ROW_COUNT)),
    )
    .await
    .map(drop)
}

fn check_memory(db: &Database) -> Result<()> {
    let store = db.store();
    let others = store.value_of(Parameter::Memtables) + store.value_of(Parameter::SpillMemory);
    // No pool has fewer than 64 pages.
    let left = (POOL_BYTES + store.value_at(Parameter::Memtables, 0) - others).max(64 * PAGE_BYTES as u64);
    match store.stats().pool.budget_bytes {
        pool if pool == left => Ok(()),
        pool => {
            Err(Error::internal(format!("the pool has {pool} bytes, where the other budgets leave {left}")))
        }
    }
}

/// The operator, until the epoch ends.
pub async fn operator(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..2 * HOUR_MICROS)).await;
        let part = rng.pick(&["alerts", "warm_up", "quiet_hours", "memory"]);
        let text = match rng.below(10) {
            0 => format!("ALTER SYSTEM SET orrery.tuning_{part} = {}", rng.chance(3, 4)),
            1..4 => format!(
                "SELECT count(*) FROM orrery.{}",
                rng.pick(&["alerts", "forecasts", "metrics_history"])
            ),
            _ => String::new(),
        };
        let outcome = match text.is_empty() {
            true => tuning::operate(&cx, &shared, &session, &mut rng).await,
            false => query(&cx, &session, &text).await.map(drop),
        };
        outcome.unwrap_or_else(|error| note(&shared, "the operator", &error, tuning::REFUSALS));
    }
}

/// After a recovery: compares the history with the statement log, and with the last recovery's.
pub async fn inspect(cx: &Cx, shared: &Shared) -> Result<()> {
    let text = "SELECT (SELECT sum(calls) FROM orrery.statements)::bigint,
            sum(value * CASE WHEN at = latest AND at <= now() THEN least(3600, greatest(1, extract(epoch FROM now() - at))) ELSE 3600 END)::bigint
        FROM (SELECT *, max(at) OVER () AS latest FROM orrery.metrics_history WHERE metric = 'statements' AND step_seconds = 3600) hours";
    let row = query(cx, &shared.db.session(), text).await?.remove(0);
    let (logged, recorded) = (number(&row[0]), number(&row[1]));
    let mut findings = lock(&shared.findings);
    let earlier = std::mem::replace(&mut findings.recorded_calls, recorded);
    let has_expired = findings.clock_range.is_some_and(|(earliest, latest)| latest - earliest > KEPT_MICROS);
    let earlier = if has_expired { 0 } else { earlier };
    // The query's own duration blurs the present hour.
    match (earlier - earlier / 50..=logged + logged / 50).contains(&recorded) {
        true => Ok(()),
        false => {
            Err(Error::internal(format!("the history has {recorded} of {logged} calls, and had {earlier}")))
        }
    }
}
