//! The sessions of a database that tunes itself: users, whose tables have no index but their keys, and an operator who tunes, pins and
//! reverts by chance. A statement takes as long as the scheduler happens to let it, so all that is measured here is a lie.
//!
//! What must hold: a query gives the rows that it gives without tuning, and has its effects once; a user meets no error but the disk's; a decision has the answer
//! that it had when it is put again; and the decisions that TUNE has told of outlive a crash.

use super::kv::{self, Legal};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Execution, Session};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::sync::{Arc, Mutex};

/// Above the size below which tables are left alone.
const ORDER_COUNT: u64 = 1500;
const CUSTOMER_COUNT: u64 = 300;
/// Between two statements of a user, at most.
const PAUSE_MICROS_MAX: u64 = 100_000;
/// A report runs often enough in a row to earn trials of rival plans.
const REPORT_RUN_COUNT: usize = 8;
/// The planner expects to meet such lines early on its way back through them, and few are so.
const REPORT: &str =
    "FROM lines l JOIN orders o ON o.id = l.order_id WHERE o.id / 4 < 1 ORDER BY l.id DESC LIMIT 3";

/// What the sessions have found, through all epochs.
#[derive(Default)]
pub struct Findings {
    /// Which errors the disk may cause.
    pub legal: Legal,
    /// What was wrong.
    pub failures: Vec<String>,
    /// Statements of users.
    pub op_count: u64,
    /// The newest decision that must be durable.
    told: u64,
    /// Of the workload `forecasts`: the calls in the history at the last recovery.
    pub(super) recorded_calls: u64,
    /// The earliest and the latest time that the clock has shown.
    pub(crate) clock_range: Option<(u64, u64)>,
    /// Of the workload `bookings`.
    pub(super) two_phase: std::collections::BTreeMap<u64, super::bookings::Progress>,
    /// Of the workload `changes`.
    pub(super) replica: super::changes::Replica,
}

/// What the tasks of one epoch share.
#[derive(Clone)]
pub struct Shared {
    /// The database.
    pub db: Database,
    /// See there.
    pub findings: Arc<Mutex<Findings>>,
}

/// Makes the tables, and turns self-tuning on.
pub async fn prepare(cx: &Cx, db: &Database) -> Result<()> {
    let session = db.session();
    for statement in [
        "CREATE TABLE orders (id int PRIMARY KEY, customer int, state int, amount int, note text)",
        "CREATE TABLE lines (id int PRIMARY KEY, order_id int, quantity int)",
        &format!(
            "INSERT INTO orders SELECT n, n % {CUSTOMER_COUNT}, (n % 100 = 0)::int, n * 7 % 1000, 'Note ' || n % 500
             FROM generate_series(1, {ORDER_COUNT}) AS s(n)"
        ),
        &format!(
            "INSERT INTO lines SELECT n, 1 + n * n % {ORDER_COUNT}, n % 5 FROM generate_series(1, 2000) AS s(n)"
        ),
        "CREATE SEQUENCE draws",
        "ANALYZE",
    ] {
        query(cx, &session, statement).await?;
    }
    turn_on(cx, &session).await
}

pub(super) async fn turn_on(cx: &Cx, session: &Session) -> Result<()> {
    loop {
        match query(cx, session, "ALTER SYSTEM SET orrery.tuning = auto").await {
            // Its checkpoints went in parts, as on a full disk.
            Err(error) if error.code() == SqlState::DISK_FULL => {}
            outcome => return outcome.map(drop),
        }
    }
}

/// After a recovery: holds every row against its indexes, and gives kind, state and all else of each decision.
pub async fn inspect(cx: &Cx, shared: &Shared) -> Result<Vec<[String; 3]>> {
    let (_, findings) = cx.run(shared.db.check()).await?;
    // As in `check/structure.rs`: a crash may tear one copy of a superblock.
    if let Some(finding) = findings.iter().find(|it| !it.place.starts_with("superblock")) {
        return Err(Error::corrupt(finding.to_string()));
    }
    let text = "SELECT id, kind, state, d::text FROM orrery.decisions d ORDER BY id";
    let rows = query(cx, &shared.db.session(), text).await?;
    let (newest, told) = (rows.last().map_or(0, |row| number(&row[0])), lock(&shared.findings).told);
    if newest < told {
        return Err(Error::internal(format!("decision {told} is lost: the newest is {newest}")));
    }
    let words = |datum: &Datum| if let Datum::Text(it) = datum { it.to_string() } else { String::new() };
    Ok(rows.iter().map(|row| [1, 2, 3].map(|at| words(&row[at]))).collect())
}

/// A user, until the epoch ends. Each writes rows of its own, so that they wait for nobody but self-tuning.
pub async fn user(cx: Cx, shared: Shared, (place, count): (u64, u64), mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..PAUSE_MICROS_MAX)).await;
        lock(&shared.findings).op_count += 1;
        let outcome = match rng.below(40) {
            0 => repeat_report(&cx, &session).await,
            1 if place == 0 => repeat_draws(&cx, &session).await,
            2..12 => query(&cx, &session, &change(&mut rng, place, count)).await.map(drop),
            _ => compare(&cx, &session, &question(&mut rng)).await,
        };
        if let Err(error) = outcome {
            note(&shared, "a user", &error, &[]);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

/// Runs one query again and again in one snapshot, so that its rivals are tried. It must give the same rows each time.
async fn repeat_report(cx: &Cx, session: &Session) -> Result<()> {
    let text = format!("SELECT l.id, o.amount {REPORT}");
    query(cx, session, "BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
    let first = query(cx, session, &text).await?;
    for _ in 1..REPORT_RUN_COUNT {
        let rows = query(cx, session, &text).await?;
        if rows != first {
            return Err(Error::internal(format!("{text} gives {first:?}, and then {rows:?}")));
        }
    }
    query(cx, session, "COMMIT").await.map(drop)
}

/// The same with a value of a sequence for each run, which nobody else draws from. A rival that ran would leave a gap.
async fn repeat_draws(cx: &Cx, session: &Session) -> Result<()> {
    let text = format!("SELECT nextval('draws'), count(*) FROM (SELECT l.id {REPORT}) AS report");
    let mut drawn = Vec::new();
    for _ in 0..REPORT_RUN_COUNT {
        drawn.push(number(&query(cx, session, &text).await?[0][0]));
    }
    match drawn.iter().copied().eq(drawn[0]..drawn[0] + REPORT_RUN_COUNT as u64) {
        true => Ok(()),
        false => Err(Error::internal(format!("{text} has drawn {drawn:?}"))),
    }
}

fn change(rng: &mut Rng, place: u64, count: u64) -> String {
    let (id, value) = (rng.below(ORDER_COUNT / count) * count + place, rng.below(CUSTOMER_COUNT));
    match rng.below(40) {
        // The rare state becomes a usual one, and back.
        0 => format!("UPDATE orders SET state = 1 WHERE id % {count} = {place} AND amount < 300"),
        1 => {
            format!("UPDATE orders SET state = 0 WHERE id % {count} = {place} AND state = 1 AND id % 100 > 0")
        }
        // Longer than a key of the store.
        2 if place == 0 => format!("UPDATE orders SET note = repeat('long', 1000) WHERE id = {id}"),
        3..10 => format!("DELETE FROM orders WHERE id = {id}"),
        10..20 => {
            format!("INSERT INTO orders VALUES ({id}, {value}, 1, {value}, NULL) ON CONFLICT DO NOTHING")
        }
        20..30 => format!("UPDATE orders SET state = 1 - state WHERE id = {id}"),
        _ => format!(
            "UPDATE orders SET amount = amount + 1 WHERE customer = {value} AND id % {count} = {place}"
        ),
    }
}

fn question(rng: &mut Rng) -> String {
    let value = rng.below(CUSTOMER_COUNT);
    match rng.below(7) {
        // The statistics expect few such lines, and all are so.
        6 => "SELECT sum(o.amount) FROM lines l JOIN orders o ON o.id = l.order_id WHERE l.quantity / 7 = 0".to_owned(),
        0 => format!("SELECT id, amount FROM orders WHERE customer = {value} ORDER BY amount DESC, id LIMIT 3"),
        1 => "SELECT id FROM orders WHERE state = 1 ORDER BY amount, id LIMIT 5".to_owned(),
        2 => format!("SELECT id FROM orders WHERE lower(note) = 'note {value}' ORDER BY id"),
        3 => format!("SELECT count(*), sum(customer) FROM orders WHERE amount BETWEEN {value} AND {value} + 9"),
        4 => format!(
            "SELECT count(*), sum(l.quantity) FROM orders o JOIN lines l ON l.order_id = o.id WHERE o.customer = {value}"
        ),
        _ => "SELECT count(*), sum(l.quantity) FROM orders o JOIN lines l ON l.order_id = o.id WHERE o.state = 1"
            .to_owned(),
    }
}

/// Runs a query twice in one snapshot: tuned, and untuned without any index.
pub(super) async fn compare(cx: &Cx, session: &Session, text: &str) -> Result<()> {
    query(cx, session, "BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
    let tuned = query(cx, session, text).await?;
    for setting in ["orrery.tuning", "enable_indexscan", "enable_indexonlyscan"] {
        query(cx, session, &format!("SET LOCAL {setting} = off")).await?;
    }
    let plain = query(cx, session, text).await?;
    query(cx, session, "COMMIT").await?;
    match format!("{tuned:?}") == format!("{plain:?}") {
        true => Ok(()),
        false => Err(Error::internal(format!("{text} gives {tuned:?}, and {plain:?} without tuning"))),
    }
}

/// The operator names what is gone, or has been reverted; checkpoints go in parts.
pub(super) const REFUSALS: &[SqlState] = &[
    SqlState::UNDEFINED_OBJECT,
    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::DISK_FULL,
];

/// The operator, until the epoch ends.
pub async fn operator(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..10 * PAUSE_MICROS_MAX)).await;
        if let Err(error) = operate(&cx, &shared, &session, &mut rng).await {
            note(&shared, "the operator", &error, REFUSALS);
        }
    }
}

pub(super) async fn operate(cx: &Cx, shared: &Shared, session: &Session, rng: &mut Rng) -> Result<()> {
    let (command, relation) = *rng.pick(&[
        ("TUNE", ""),
        ("TUNE", ""),
        ("ANALYZE", ""),
        ("CHECKPOINT", ""),
        ("PIN PLAN", "plans"),
        ("UNPIN PLAN", "plans WHERE state = 'pinned'"),
        ("REVERT DECISION", "decisions"),
        ("REPLAY DECISION", "decisions"),
    ]);
    if relation.is_empty() {
        if let Execution::Done(tag) = cx.run(session.execute(&session.prepare(command)?, vec![])).await? {
            let last = tag.notice.iter().flat_map(|it| it.lines()).next_back();
            let told = last.and_then(|it| it.strip_prefix("decision ")?.split(':').next()?.parse().ok());
            let mut findings = lock(&shared.findings);
            findings.told = findings.told.max(told.unwrap_or(0));
        }
        return Ok(());
    }
    let ids = query(cx, session, &format!("SELECT id FROM orrery.{relation} ORDER BY id")).await?;
    let Some(id) = (!ids.is_empty()).then(|| number(&rng.pick(&ids)[0])) else { return Ok(()) };
    let replayed = query(cx, session, &format!("{command} {id}")).await?;
    match replayed.iter().all(|row| matches!(row[2..], [Datum::Bool(now), Datum::Bool(then)] if now == then))
    {
        true => Ok(()),
        false => Err(Error::internal(format!("decision {id} has another answer now: {replayed:?}"))),
    }
}

pub(crate) fn note(shared: &Shared, who: &str, error: &Error, refusals: &[SqlState]) {
    let mut findings = lock(&shared.findings);
    let is_the_disks = findings.legal.allows(error) && !Legal::default().allows(error);
    if !is_the_disks && !refusals.contains(&error.code()) {
        findings.failures.push(format!("{who}: {error:?}"));
    }
}

/// An integer without its sign; 0 for NULL. Any other type is a mistake that would blind a checker.
pub(crate) fn number(datum: &Datum) -> u64 {
    match datum {
        Datum::Int8(it) => it.unsigned_abs(),
        Datum::Int4(it) => it.unsigned_abs().into(),
        Datum::Null => 0,
        other => panic!("{other:?} is no integer"),
    }
}

/// All rows of a statement.
pub(crate) async fn query(cx: &Cx, session: &Session, text: &str) -> Result<Vec<Vec<Datum>>> {
    query_with(cx, session, text, Vec::new()).await
}

pub(crate) async fn query_with(
    cx: &Cx,
    session: &Session,
    text: &str,
    params: Vec<Datum>,
) -> Result<Vec<Vec<Datum>>> {
    let mut all = Vec::new();
    let Execution::Rows(mut rows) = cx.run(session.execute(&session.prepare(text)?, params)).await? else {
        return Ok(all);
    };
    loop {
        let (rest, batch) = cx.run(rows.next_batch()).await?;
        rows = rest;
        let Some(batch) = batch else { return Ok(all) };
        for at in 0..batch.row_count {
            let cells = batch.columns.iter().zip(rows.fields());
            all.push(cells.map(|(column, field)| datum_at(&**column, field.ty, at)).collect::<Result<_>>()?);
        }
    }
}
