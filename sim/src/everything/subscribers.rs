//! Clients that keep a copy of `items` by its change stream, across crashes and restores, and of its totals by a live query.

use super::actor::{Actor, is_conflict};
use super::features::Feature;
use super::model::{FIRST_ID, Numbers, OWNER_WIDTH};
use crate::workload::tuning::number;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::subscription::{Events, Operation, StreamOptions, Subscription};
use orrery_types::columns::datum_at;
use std::collections::BTreeMap;

const PAUSE_MICROS_MAX: Micros = 100_000;
/// The leading columns of a row that are compared. The first two are its key.
const COLUMN_COUNT: usize = 4;

#[derive(Default)]
pub(super) struct Copies {
    pub table: RowCopy,
    pub totals: RowCopy,
    /// How often a subscription has said that it has work.
    pub wakeup_count: u64,
}

#[derive(Default)]
pub(super) struct RowCopy {
    by_key: BTreeMap<[u64; 2], Vec<u64>>,
    position: Option<String>,
}

impl RowCopy {
    pub fn rows(&self) -> Numbers {
        self.by_key.values().cloned().collect()
    }

    fn apply(&mut self, events: &Events) -> Result<()> {
        let row = |place: usize| -> Result<Vec<u64>> {
            let cells = events.rows.columns.iter().zip(&events.fields).take(COLUMN_COUNT);
            cells
                .map(|(column, field)| datum_at(&**column, field.ty, place).map(|value| number(&value)))
                .collect()
        };
        for event in &events.events {
            if matches!(event.operation, Operation::Truncate | Operation::Reset) {
                self.by_key.clear();
            }
            if let Some(old) = event.old.map(row).transpose()? {
                self.by_key.remove(&[old[0], old[1]]);
            }
            if let Some(new) = event.new.map(row).transpose()?
                && let Some(known) = self.by_key.insert([new[0], new[1]], new)
            {
                return Err(Error::internal(format!("a subscription adds the key of {known:?} again")));
            }
        }
        self.position.clone_from(&events.position);
        Ok(())
    }
}

pub(super) async fn follow_table(mut actor: Actor) -> Result<()> {
    loop {
        let from = actor.shared().copies.table.position.clone();
        let options = StreamOptions { table: "items".into(), from, snapshot: true, may_hold_locks: false };
        let error = match actor.cx.run(actor.db.session().subscribe(options)).await {
            Ok(stream) => follow(&mut actor, &stream, |copies| &mut copies.table).await,
            Err(error) => error,
        };
        // Only an erasure outdates a snapshot, and only a restore a position.
        let is_too_old = error.code() == SqlState::SNAPSHOT_TOO_OLD;
        if is_too_old && actor.shared().used.has(Feature::Restore) {
            actor.shared().copies.table.position = None;
        } else if !is_conflict(&error) || is_too_old && !actor.has(Feature::Erase) {
            return Err(error);
        }
        actor.pause(PAUSE_MICROS_MAX).await;
    }
}

pub(super) async fn follow_totals(mut actor: Actor) -> Result<()> {
    let session = actor.db.session();
    let text = format!(
        "SELECT t / {OWNER_WIDTH}, grp, count(*), sum(amount) FROM items WHERE id >= {FIRST_ID} GROUP BY 1, 2"
    );
    let query = session.subscribe_to_query(&session.prepare(&text)?, Vec::new());
    loop {
        let error = follow(&mut actor, &query, |copies| &mut copies.totals).await;
        if !is_conflict(&error) {
            return Err(error);
        }
    }
}

/// Waits and reads in turn, as a server does for its client.
async fn follow(
    actor: &mut Actor,
    subscription: &Subscription,
    copy: fn(&mut Copies) -> &mut RowCopy,
) -> Error {
    loop {
        actor.pause(PAUSE_MICROS_MAX).await;
        let round = async {
            actor.cx.run(subscription.wait(None)).await?;
            actor.shared().copies.wakeup_count += 1;
            let events = actor.cx.run(subscription.next(Some(0))).await?;
            events.map_or(Ok(()), |events| copy(&mut actor.shared().copies).apply(&events))
        };
        if let Err(error) = round.await {
            return error;
        }
    }
}
