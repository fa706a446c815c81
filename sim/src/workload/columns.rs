//! The workload `columns`: two tables get the same changes, beside checkpoints, changes of the layout and of the columns, and crashes. One has
//! only row leaves, and has its ranges deleted row by row. Every query must give the same rows, in the same order, from both,
//! also where it runs in parallel on the other.

use super::kv;
use super::tuning::{Shared, note, query};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Database, Execution, Session};

const TABLES: [&str; 2] = ["by_row", "by_column"];
const ID_COUNT: u64 = 400;
const PAUSE_MICROS_MAX: u64 = 50_000;
const CONFLICTS: &[SqlState] =
    &[SqlState::SERIALIZATION_FAILURE, SqlState::DEADLOCK_DETECTED, SqlState::SNAPSHOT_TOO_OLD];

/// The row with the id `n`, of values that have each encoding.
const ROW: &str =
    "n, nullif(n * 7 % 11, 3), n / 100 * 2.5, 'tag ' || nullif(n % 5, 0), md5(n::text), n % 9 / 4.0";

pub async fn prepare(cx: &Cx, db: &Database) -> Result<()> {
    let session = db.session();
    for (table, layout) in TABLES.into_iter().zip(["row", "column"]) {
        let columns = "id int PRIMARY KEY, few int, price numeric(9,2), tag text, body text, share float8";
        query(cx, &session, &format!("CREATE TABLE {table} ({columns}) WITH (layout = {layout})")).await?;
        query(
            cx,
            &session,
            &format!("INSERT INTO {table} SELECT {ROW} FROM generate_series(0, {ID_COUNT} / 2) n"),
        )
        .await?;
    }
    query(cx, &session, "CHECKPOINT").await.map(drop)
}

pub async fn user(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        if let Err(error) = transaction(&cx, &shared, &session, &mut rng).await {
            note(&shared, "a user", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

async fn transaction(cx: &Cx, shared: &Shared, session: &Session, rng: &mut Rng) -> Result<()> {
    query(cx, session, "BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
    if rng.chance(1, 8) {
        // Among several writers a range delete would seldom find its lock free.
        query(cx, session, "LOCK TABLE by_row, by_column IN EXCLUSIVE MODE").await?;
        delete_range(cx, session, rng).await?;
    }
    for _ in 0..rng.range(1..5) {
        kv::pause(cx, rng.range(1..PAUSE_MICROS_MAX)).await;
        lock(&shared.findings).op_count += 1;
        match rng.below(12) {
            0 => delete_range(cx, session, rng).await?,
            1..6 => change_both(cx, session, &change(rng)).await?,
            _ => on_both(cx, session, &read(rng), rng.chance(1, 2)).await?,
        }
    }
    query(cx, session, "COMMIT").await.map(drop)
}

/// Runs a statement on each table in place of `@`. Errors: XX000 if the rows differ.
async fn on_both(cx: &Cx, session: &Session, text: &str, is_parallel: bool) -> Result<()> {
    query(cx, session, "RESET orrery.plan_for_many").await?;
    let expected = query(cx, session, &text.replace('@', TABLES[0])).await?;
    query(cx, session, &format!("SET orrery.plan_for_many = {is_parallel}")).await?;
    let found = query(cx, session, &text.replace('@', TABLES[1])).await?;
    let differing = (0..expected.len().max(found.len())).find(|at| found.get(*at) != expected.get(*at));
    differing.map_or(Ok(()), |at| {
        Err(Error::internal(format!(
            "{text}: row {at} is {:?} from columns, {:?} from rows",
            found.get(at),
            expected.get(at)
        )))
    })
}

/// Errors: XX000 if it changes more rows of one table than of the other.
async fn change_both(cx: &Cx, session: &Session, text: &str) -> Result<()> {
    let mut counts = Vec::new();
    for table in TABLES {
        let prepared = session.prepare(&text.replace('@', table))?;
        if let Execution::Done(tag) = cx.run(session.execute(&prepared, vec![])).await? {
            counts.push(tag.row_count);
        }
    }
    if counts[0] == counts[1] {
        Ok(())
    } else {
        Err(Error::internal(format!("{text}: it changes {counts:?} rows")))
    }
}

/// Errors: XX000 if a range tombstone deletes another number of rows than RETURNING, which rules one out.
async fn delete_range(cx: &Cx, session: &Session, rng: &mut Rng) -> Result<()> {
    let first = rng.below(ID_COUNT);
    let text = format!("DELETE FROM @ WHERE id >= {first} AND id < {}", first + rng.pick(&[5, 30, 120]));
    // The row executor would take so few rows.
    query(cx, session, "SET LOCAL orrery.executor = batch").await?;
    let expected = query(cx, session, &format!("{} RETURNING id", text.replace('@', TABLES[0]))).await?.len();
    let prepared = session.prepare(&text.replace('@', TABLES[1]))?;
    match cx.run(session.execute(&prepared, vec![])).await? {
        Execution::Done(tag) if tag.row_count == Some(expected as u64) => Ok(()),
        _ => Err(Error::internal(format!("{text}: it does not delete {expected} rows"))),
    }
}

fn change(rng: &mut Rng) -> String {
    let first = rng.below(ID_COUNT);
    let last = first + rng.pick(&[0, 3, 20, 100]);
    let some = format!("id BETWEEN {first} AND {last} AND id % {} = 0", rng.pick(&[1, 2, 17]));
    match rng.below(6) {
        // ON CONFLICT alone goes by the newest rows, and a delete may commit between the two statements.
        0 | 1 => format!(
            "INSERT INTO @ SELECT {ROW} FROM generate_series({first}, {last}) n
            WHERE NOT EXISTS (SELECT FROM @ WHERE id = n) ON CONFLICT DO NOTHING"
        ),
        2 => format!("DELETE FROM @ WHERE {some}"),
        3 => format!(
            "UPDATE @ SET body = repeat(md5(id::text), {}) WHERE id = {first}",
            rng.pick(&[0, 9, 100])
        ),
        _ => format!("UPDATE @ SET few = few + 1, tag = nullif('tag ' || id % 7, tag) WHERE {some}"),
    }
}

fn read(rng: &mut Rng) -> String {
    let (id, few) = (rng.below(ID_COUNT), rng.below(12));
    let conditions = [
        "true".to_owned(),
        format!("id = {id}"),
        format!("id > {id}"),
        format!("few <= {few}"),
        format!("few % 3 = {} OR few IS NULL", few % 3),
        format!("price >= {few}.5"),
        format!("tag IN ('tag 1', 'tag {few}')"),
        "tag IS NOT NULL".to_owned(),
        format!("body > '{few}' OR share > 1"),
        format!("id IN (SELECT id + 1 FROM @ WHERE few = {few})"),
    ];
    let filter = format!("({}) AND ({})", rng.pick(&conditions), rng.pick(&conditions));
    match rng.below(8) {
        0 => format!("SELECT count(*) FROM @ WHERE {filter}"),
        1 => format!(
            "SELECT tag, few, count(*), sum(price), max(share) FROM @ WHERE {filter} GROUP BY 1, 2 ORDER BY 1, 2"
        ),
        2 => format!("SELECT * FROM @ WHERE {filter} ORDER BY id DESC LIMIT 30"),
        3 => format!("SELECT id, few FROM @ WHERE {filter} ORDER BY few DESC, id LIMIT 5"),
        4 => format!("SELECT count(DISTINCT tag) FROM @ WHERE {filter}"),
        5 => format!(
            "SELECT a.id, count(b.id) FROM (SELECT * FROM @ WHERE {filter}) a {} JOIN @ b ON b.few = a.id GROUP BY 1 ORDER BY 1",
            rng.pick(&["INNER", "LEFT"])
        ),
        _ => format!("SELECT * FROM @ WHERE {filter} ORDER BY id"),
    }
}

pub async fn operator(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        kv::pause(&cx, rng.range(1..8 * PAUSE_MICROS_MAX)).await;
        if let Err(error) = operate(&cx, &session, &mut rng).await {
            note(&shared, "the operator", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

async fn operate(cx: &Cx, session: &Session, rng: &mut Rng) -> Result<()> {
    let last = match rng.below(8) {
        0 => {
            format!("ALTER TABLE by_column SET (layout = {})", rng.pick(&["row", "auto", "column", "column"]))
        }
        1 => {
            query(cx, session, "BEGIN").await?;
            on_both(
                cx,
                session,
                &format!("ALTER TABLE @ ADD IF NOT EXISTS added{} int DEFAULT 7", rng.below(2)),
                false,
            )
            .await?;
            "COMMIT".to_owned()
        }
        _ => "CHECKPOINT".to_owned(),
    };
    query(cx, session, &last).await.map(drop)
}

/// After a recovery.
pub async fn inspect(cx: &Cx, db: &Database) -> Result<()> {
    on_both(cx, &db.session(), "SELECT * FROM @ ORDER BY id", false).await
}
