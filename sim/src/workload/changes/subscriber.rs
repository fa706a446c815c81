//! A client that keeps a copy of a table by its change stream, across crashes, and a result by a live query. Whenever it has caught up,
//! both must equal what a query gives.

use super::{CONFLICTS, PAUSE_MICROS_MAX, QUERIES, Rows, require_equal};
use crate::workload::kv;
use crate::workload::tuning::{Shared, note, number, query};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, probe};
use orrery_engine::LiveUpdate;
use orrery_engine::subscription::{Events, Operation, StreamOptions};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;

const ORDERS: &str = "SELECT id, customer, amount, tag FROM orders ORDER BY id";
/// Live queries that run again after each commit.
const OTHER_QUERIES: [&str; 2] = [
    "SELECT c.id, region, count(amount) FROM customers c LEFT JOIN orders ON customer = c.id GROUP BY 1, 2",
    "SELECT * FROM view0",
];

#[derive(Default)]
pub struct Replica {
    rows: BTreeMap<u64, Vec<Datum>>,
    position: Option<String>,
}

impl Replica {
    /// Applies the first `count` events. Errors: XX000 if one adds a key that is there.
    fn apply(&mut self, events: &Events, count: usize) -> Result<()> {
        let row = |at: usize| {
            let cells = events.rows.columns.iter().zip(&events.fields).take(4);
            cells.map(|(column, field)| datum_at(&**column, field.ty, at)).collect::<Result<Vec<_>>>()
        };
        for event in events.events.iter().take(count) {
            if matches!(event.operation, Operation::Truncate | Operation::Reset) {
                self.rows.clear();
            }
            if let Some(old) = event.old.map(row).transpose()? {
                self.rows.remove(&number(&old[0]));
            }
            if let Some(new) = event.new.map(row).transpose()?
                && let Some(known) = self.rows.insert(number(&new[0]), new)
            {
                return Err(Error::internal(format!("the stream adds the key of {known:?} again")));
            }
            self.position.clone_from(&event.position);
        }
        Ok(())
    }
}

pub async fn subscriber(cx: Cx, shared: Shared, mut rng: Rng) {
    loop {
        kv::pause(&cx, rng.range(1..4 * PAUSE_MICROS_MAX)).await;
        if let Err(error) = follow(&cx, &shared, &mut rng).await {
            note(&shared, "the subscriber", &error, CONFLICTS);
            if error.code() == SqlState::SNAPSHOT_TOO_OLD {
                lock(&shared.findings).replica.position = None;
            }
        }
    }
}

/// Returns at random, as a client that disconnects in the middle of a commit.
async fn follow(cx: &Cx, shared: &Shared, rng: &mut Rng) -> Result<()> {
    let (session, from) = (shared.db.session(), lock(&shared.findings).replica.position.clone());
    let is_resumed = from.is_some();
    let options = StreamOptions { table: "orders".into(), from, snapshot: true, may_hold_locks: false };
    let stream = cx.run(session.fork()?.subscribe(options)).await?;
    let text = &format!("{} ORDER BY 2 DESC, 1, 3", rng.pick(&[&QUERIES[..], &OTHER_QUERIES].concat()));
    let (live, mut result) = (session.fork()?.live_query(&session.prepare(text)?, vec![]), Rows::new());
    loop {
        kv::pause(cx, rng.range(1..4 * PAUSE_MICROS_MAX)).await;
        let before = shared.db.store().published();
        while stream.is_due() {
            let Some(events) = cx.run(stream.next(None)).await? else { continue };
            let count = if rng.chance(1, 10) { rng.below(4) as usize } else { usize::MAX };
            lock(&shared.findings).replica.apply(&events, count)?;
            if count < events.events.len() {
                return Ok(());
            }
        }
        if let Some(update) = cx.run(live.next(Some(0))).await? {
            if update.is_incremental {
                probe!(cx.hooks(), "live query: updated from the changed rows");
            }
            edit(&mut result, update)?;
        }
        let (table, expected) = (query(cx, &session, ORDERS).await?, query(cx, &session, text).await?);
        if shared.db.store().published() == before {
            if is_resumed {
                probe!(cx.hooks(), "stream: compared after it was resumed");
            }
            let copy = lock(&shared.findings).replica.rows.values().cloned().collect();
            require_equal("the stream's copy", ORDERS, &copy, &table)?;
            require_equal("the live query", text, &result, &expected)?;
        }
    }
}

fn edit(result: &mut Rows, update: LiveUpdate) -> Result<()> {
    for (index, row) in update.removed.into_iter().rev() {
        if result.get(index) != Some(&row) {
            return Err(Error::internal(format!("a live query removes {row:?} at {index} of {result:?}")));
        }
        result.remove(index);
    }
    update.added.into_iter().for_each(|(index, row)| result.insert(index, row));
    Ok(())
}
