//! Beside the sessions of the SQL workload: their tables are defined anew while they are written to, and a sequence is drawn from.
//!
//! An index that is made must have every row (`tables.rs` compares it after the next recovery), columns that come and go must leave
//! the others as they are, and no value of the sequence comes twice, whatever crashes.

use super::kv::{self, Shared};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, SqlState};
use orrery_engine::{Execution, Session};
use orrery_store::Durability;
use orrery_types::SqlType;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The sequence that is drawn from.
pub const SEQUENCE: &str = "drawn";

/// Indexes of each kind that no two rows can break: what is unique, and the columns.
const INDEXES: [(&str, &str); 9] = [
    ("", "(v, k)"),
    ("UNIQUE", "(v, id)"),
    ("", "(k DESC, u NULLS FIRST)"),
    ("", "((v + k))"),
    ("UNIQUE", "((v - id), id)"),
    ("", "(left(p, 8), prev)"),
    ("", "(v) WHERE k > 3"),
    ("UNIQUE", "(u, id) NULLS NOT DISTINCT"),
    ("UNIQUE", "(prev DESC, id) INCLUDE (k) NULLS NOT DISTINCT WHERE u IS NULL"),
];

/// Goes on until the epoch ends, with pauses of up to `pause_max` microseconds.
pub async fn run(cx: Cx, shared: Arc<Shared>, mut rng: Rng, pause_max: u64) {
    let session = shared.db.as_ref().expect("the run has an engine").session();
    while !shared.stop_checkpoints.load(Ordering::Relaxed) {
        kv::pause(&cx, rng.range(1..pause_max)).await;
        let outcome = match rng.below(4) {
            0 if rng.chance(1, 8) => execute(&cx, &session, "VACUUM FULL").await.map(drop),
            0 => draw(&cx, &shared, &session).await,
            1 => define_spare(&cx, &session, &mut rng, pause_max).await,
            _ => define(&cx, &shared, &session, &mut rng).await,
        };
        // Two may find at once that there is no such index; one of them is told later that there is, as in PostgreSQL.
        if let Err(error) = outcome
            && error.code() != SqlState::DUPLICATE_TABLE
        {
            kv::record_error(&shared, "schema", &error);
        }
    }
}

/// One change of a table, at times undone.
async fn define(cx: &Cx, shared: &Shared, session: &Session, rng: &mut Rng) -> Result<()> {
    let table = rng.below(shared.mix.tree_count);
    let column = rng.below(3);
    let index = rng.below(INDEXES.len() as u64);
    let how = if (table + column + index).is_multiple_of(3) { "" } else { "CONCURRENTLY" };
    let change = match rng.below(5) {
        0 | 1 => {
            let (unique, columns) = INDEXES[index as usize];
            format!("CREATE {unique} INDEX {how} IF NOT EXISTS t{table}_i{index} ON t{table} {columns}")
        }
        2 => format!("DROP INDEX {how} IF EXISTS t{table}_i{index}"),
        3 => format!("ALTER TABLE t{table} ADD COLUMN IF NOT EXISTS e{column} bigint DEFAULT {column}"),
        _ => format!("ALTER TABLE t{table} DROP COLUMN IF EXISTS e{column}"),
    };
    if rng.chance(3, 4) {
        return execute(cx, session, &change).await.map(drop);
    }
    execute(cx, session, "BEGIN").await?;
    let outcome = execute(cx, session, &change).await;
    execute(cx, session, if rng.chance(1, 2) { "COMMIT" } else { "ROLLBACK" }).await?;
    outcome.map(drop)
}

/// Creates or drops a table or a view that no traffic uses, and stays open for a while, so that others meet the change.
async fn define_spare(cx: &Cx, session: &Session, rng: &mut Rng, pause_max: u64) -> Result<()> {
    let changes = [
        "CREATE TABLE spare (a int PRIMARY KEY)",
        "CREATE OR REPLACE VIEW on_spare AS SELECT a FROM spare",
        "DROP TABLE spare CASCADE",
    ];
    execute(cx, session, "BEGIN").await?;
    let outcome = execute(cx, session, changes[rng.below(3) as usize]).await;
    if outcome.is_ok() {
        kv::pause(cx, rng.range(1..4 * pause_max)).await;
    }
    execute(cx, session, "COMMIT").await?;
    outcome
        .map(drop)
        .or_else(|error| if error.code() == SqlState::UNDEFINED_TABLE { Ok(()) } else { Err(error) })
}

async fn draw(cx: &Cx, shared: &Shared, session: &Session) -> Result<()> {
    let value = execute(cx, session, &format!("SELECT nextval('{SEQUENCE}')")).await?;
    let Some(value) = value else { return Ok(()) };
    let mut log = lock(&shared.log);
    let is_new = log.drawn.insert(value);
    if !is_new && shared.store.durability() == Durability::Full {
        log.failures.push(format!("the sequence gave {value} twice"));
    }
    Ok(())
}

/// Runs a statement; its first value, if that is a number.
async fn execute(cx: &Cx, session: &Session, text: &str) -> Result<Option<i64>> {
    let prepared = session.prepare(text)?;
    let Execution::Rows(mut rows) = cx.run(session.execute(&prepared, vec![])).await? else {
        return Ok(None);
    };
    let mut first = None;
    loop {
        let (rest, batch) = cx.run(rows.next_batch()).await?;
        rows = rest;
        let Some(batch) = batch else { return Ok(first) };
        if let (None, Some(column)) = (first, batch.columns.first().filter(|_| batch.row_count > 0)) {
            first = match datum_at(&**column, SqlType::Int8, 0)? {
                Datum::Int8(value) => Some(value),
                _ => None,
            };
        }
    }
}
