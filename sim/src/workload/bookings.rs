//! The workload `bookings`: GIN, GiST and BRIN indexes, an exclusion constraint, triggers and two-phase commit, under concurrent writers, faults and crashes.
//!
//! Each transaction changes bookings, adds one to a shared counter, which may get another key, and writes its number into a ledger. What must hold: a search gives the
//! rows of a table scan; no bookings of a room overlap; the counters add up to the ledger, and what triggers logged to the bookings; and a transaction that was acknowledged as prepared
//! stays so until its verdict, which the ledger then agrees with. A cursor reads the snapshot of its DECLARE.

use super::kv;
use super::tuning::{Shared, compare, note, number, query};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Session};

const BOOKING_COUNT: u64 = 40;
const COUNTER_COUNT: u64 = 6;
const TAG_COUNT: u64 = 6;
const PAUSE_MICROS_MAX: u64 = 100_000;
/// Names and definitions.
const INDEXES: [(&str, &str); 3] = [
    ("by_tags", "gin (tags)"),
    ("by_time", "gist (during)"),
    ("by_price", "brin (price) WITH (pages_per_range = 1)"),
];
const CONFLICTS: &[SqlState] = &[
    SqlState::EXCLUSION_VIOLATION,
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::LOCK_NOT_AVAILABLE,
];

/// What is known of a transaction in two phases.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    Prepared,
    VerdictSent,
    Finished,
}

/// Makes the tables.
pub async fn prepare(cx: &Cx, db: &Database) -> Result<()> {
    let session = db.session();
    for statement in [
        "CREATE EXTENSION btree_gist",
        "CREATE TABLE bookings (id int PRIMARY KEY, room int, during int4range, tags int[], price int)",
        "ALTER TABLE bookings ADD EXCLUDE USING gist (room WITH =, during WITH &&)",
        "INSERT INTO bookings SELECT n, 0, NULL, ARRAY[0, n % 5], n FROM generate_series(-490, 20) n",
"CREATE TABLE deltas (writer text, delta int)",
"CREATE FUNCTION log_delta() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO deltas VALUES (TG_NAME, coalesce(NEW.tags[1], 0) - coalesce(OLD.tags[1], 0)); RETURN NULL; END $$",
"CREATE TRIGGER at_once AFTER INSERT OR UPDATE OR DELETE ON bookings FOR EACH ROW EXECUTE FUNCTION log_delta()",
"CREATE CONSTRAINT TRIGGER at_the_end AFTER INSERT OR UPDATE OR DELETE ON bookings INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION log_delta()",
        &format!(
            "CREATE TABLE counters AS SELECT n - 1 AS id, -n::bigint AS slot, 0 AS total FROM generate_series(1, {COUNTER_COUNT}) n"
        ),
        "ALTER TABLE counters ADD PRIMARY KEY (slot)",
        "CREATE TABLE ledger (id bigint PRIMARY KEY)",
    ] {
        query(cx, &session, statement).await?; }
    for (name, definition) in INDEXES {
        query(cx, &session, &create_index(name, definition)).await?;
    }
    Ok(())
}

fn create_index(name: &str, definition: &str) -> String {
    format!("CREATE INDEX CONCURRENTLY IF NOT EXISTS {name} ON bookings USING {definition}")
}

/// The coordinator's verdict.
fn commits(id: u64) -> bool {
    !id.is_multiple_of(3)
}

async fn numbers(cx: &Cx, session: &Session, text: &str) -> Result<Vec<u64>> {
    Ok(query(cx, session, text).await?.iter().map(|row| number(&row[0])).collect())
}

async fn prepared(cx: &Cx, session: &Session) -> Result<Vec<u64>> {
    numbers(cx, session, "SELECT gid::bigint FROM pg_prepared_xacts").await
}

/// After a recovery.
pub async fn inspect(cx: &Cx, shared: &Shared) -> Result<()> {
    let session = shared.db.session();
    check_rows(cx, &session).await?;
    let (prepared, ledger) =
        (prepared(cx, &session).await?, numbers(cx, &session, "SELECT id FROM ledger").await?);
    let is_sound = |id: &u64, progress| match prepared.contains(id) {
        true => progress < Progress::Finished && !ledger.contains(id),
        false => progress > Progress::Prepared && ledger.contains(id) == commits(*id),
    };
    match lock(&shared.findings).two_phase.iter().find(|it| !is_sound(it.0, *it.1)) {
        Some((id, _)) => {
            Err(Error::internal(format!("prepared transaction {id} is lost, or has another outcome")))
        }
        None => Ok(()),
    }
}

async fn check_rows(cx: &Cx, session: &Session) -> Result<()> {
    for zero in [
        "SELECT sum(total) - (SELECT count(*) FROM ledger) FROM counters",
        "SELECT 2 * sum(tags[1]) - (SELECT coalesce(sum(delta), 0) FROM deltas) FROM bookings",
        "SELECT count(*) FROM bookings a JOIN bookings b USING (room) WHERE a.id >= 0 AND b.id >= 0 AND a.id < b.id AND a.during && b.during",
    ] {
        if numbers(cx, session, zero).await? != [0] {
            return Err(Error::internal(format!("not zero: {zero}")));
        }
    }
    Ok(())
}

/// A user, until the epoch ends.
pub async fn user(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..PAUSE_MICROS_MAX)).await;
        lock(&shared.findings).op_count += 1;
        let id = lock(&shared.findings).op_count;
        let search = format!(
            "SELECT count(*), sum(id) FROM bookings WHERE tags {} {}",
            rng.pick(&["@>", "&&", "<@"]),
            tags(&mut rng)
        );
        let outcome = match rng.below(11) {
            0 => check_rows(&cx, &session).await,
            1 | 2 => compare(&cx, &session, &search).await,
            3 => check_cursor(&cx, &session).await,
            4 | 5 => check_search(&cx, &session, &condition(&mut rng)).await,
            _ => transact(&cx, &shared, &session, id, &mut rng).await,
        };
        if let Err(error) = outcome {
            note(&shared, "a user", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

fn tags(rng: &mut Rng) -> String {
    format!("ARRAY[{}, {}]", rng.below(TAG_COUNT), rng.below(TAG_COUNT))
}

/// One that GiST, BRIN or the exclusion constraint answers.
fn condition(rng: &mut Rng) -> String {
    let start = rng.below(100);
    let end = start + rng.below(40);
    match rng.below(6) {
        0 => format!("room = {} AND during && int4range({start}, {end})", start % 2),
        1 | 2 => format!("during {} int4range({start}, {end})", rng.pick(&["&&", "@>", "<@", "<<", "-|-"])),
        3 => "price IS NULL".to_owned(),
        _ => format!("price BETWEEN {start} AND {end}"),
    }
}

/// The table is so small that the planner must be made to use the index. An aggregate's FILTER never does.
async fn check_search(cx: &Cx, session: &Session, condition: &str) -> Result<()> {
    let difference = format!(
        "SELECT abs(count(*) FILTER (WHERE {condition}) - (SELECT count(*) FROM bookings WHERE {condition})) FROM bookings"
    );
    query(cx, session, "BEGIN").await?;
    query(cx, session, "SET LOCAL enable_seqscan = off").await?;
    if numbers(cx, session, &difference).await? != [0] {
        return Err(Error::internal(format!("an index and the table differ in the rows with {condition}")));
    }
    query(cx, session, "COMMIT").await.map(drop)
}

fn change(rng: &mut Rng) -> String {
    let (id, start, tags) = (rng.below(BOOKING_COUNT), rng.below(100), tags(rng));
    let during = format!("int4range({start}, {})", start + rng.below(20));
    match rng.below(5) {
        0 => format!("DELETE FROM bookings WHERE id = {id}"),
        1 => format!("UPDATE bookings SET during = {during} WHERE id = {id}"),
        2 => format!("UPDATE bookings SET tags = {tags}, price = {start} WHERE id IN ({id}, -12 * {id})"),
        _ => format!("INSERT INTO bookings VALUES ({id}, {id} % 2, {during}, {tags}) ON CONFLICT DO NOTHING"),
    }
}

/// Each form judges a counter that changed during its wait in another way.
fn increment(transaction: u64, rng: &mut Rng) -> String {
    let id = rng.below(COUNTER_COUNT);
    let set = format!(
        "SET total = total + 1, slot = {}",
        if rng.chance(1, 2) { transaction.to_string() } else { "slot".to_owned() }
    );
    match rng.below(5) {
        0 => format!("UPDATE counters {set} FROM (VALUES ({id})) v (chosen) WHERE id = chosen"),
        1 => format!("UPDATE counters {set} WHERE id = {id} AND total >= (SELECT min(total) FROM counters)"),
        2 => {
            format!("UPDATE counters {set} WHERE id IN (SELECT id FROM counters WHERE id = {id} FOR UPDATE)")
        }
        3 => format!(
            "MERGE INTO counters USING (VALUES ({id})) v (chosen) ON id = chosen WHEN MATCHED THEN UPDATE {set}"
        ),
        _ => format!("UPDATE counters {set} WHERE id = {id}"),
    }
}

async fn check_cursor(cx: &Cx, session: &Session) -> Result<()> {
    const COUNT: &str = "SELECT count(*) FROM ledger";
    query(cx, session, "BEGIN").await?;
    let before = numbers(cx, session, COUNT).await?;
    query(cx, session, &format!("DECLARE counted CURSOR FOR {COUNT}")).await?;
    let after = numbers(cx, session, COUNT).await?;
    kv::pause(cx, PAUSE_MICROS_MAX).await;
    // This moves the transaction to a newer snapshot.
    numbers(cx, session, COUNT).await?;
    let fetched = numbers(cx, session, "FETCH counted").await?;
    if fetched < before || fetched > after {
        return Err(Error::internal(format!(
            "a cursor counts {fetched:?}, not from {before:?} to {after:?}"
        )));
    }
    query(cx, session, "COMMIT").await.map(drop)
}

async fn transact(cx: &Cx, shared: &Shared, session: &Session, id: u64, rng: &mut Rng) -> Result<()> {
    let level = *rng.pick(&["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]);
    for statement in [
        format!("BEGIN ISOLATION LEVEL {level}"),
        change(rng),
        change(rng),
        increment(id, rng),
        format!("INSERT INTO ledger VALUES ({id})"),
    ] {
        query(cx, session, &statement).await?;
    }
    if rng.chance(1, 2) {
        return query(cx, session, "COMMIT").await.map(drop);
    }
    query(cx, session, &format!("PREPARE TRANSACTION '{id}'")).await?;
    lock(&shared.findings).two_phase.entry(id).or_insert(Progress::Prepared);
    Ok(())
}

/// The coordinator, who also maintains the indexes, until the epoch ends.
pub async fn operator(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    drop(query(&cx, &session, "SET lock_timeout = 50").await);
    loop {
        kv::pause(&cx, rng.range(1..5 * PAUSE_MICROS_MAX)).await;
        // A verdict never meets a conflict.
        if let Err(error) = send_verdicts(&cx, &shared, &session, &mut rng).await {
            note(&shared, "the coordinator", &error, &[]);
        }
        let (name, definition) = *rng.pick(&INDEXES);
        let upkeep = match rng.below(16) {
            0 => format!("DROP INDEX IF EXISTS {name}"),
            1 | 2 => "CHECKPOINT".to_owned(),
            3..9 => "VACUUM bookings".to_owned(),
            _ => create_index(name, definition),
        };
        if let Err(error) = query(&cx, &session, &upkeep).await {
            note(
                &shared,
                "the operator",
                &error,
                &[SqlState::LOCK_NOT_AVAILABLE, SqlState::DEADLOCK_DETECTED, SqlState::DISK_FULL],
            );
        }
    }
}

async fn send_verdicts(cx: &Cx, shared: &Shared, session: &Session, rng: &mut Rng) -> Result<()> {
    for id in prepared(cx, session).await? {
        if rng.chance(2, 3) {
            lock(&shared.findings).two_phase.insert(id, Progress::VerdictSent);
            query(
                cx,
                session,
                &format!("{} PREPARED '{id}'", if commits(id) { "COMMIT" } else { "ROLLBACK" }),
            )
            .await?;
            lock(&shared.findings).two_phase.insert(id, Progress::Finished);
        }
    }
    Ok(())
}
