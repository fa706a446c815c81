//! The rows behind `pg_replication_slots`, `pg_stat_replication` and `pg_logical_slot_get_binary_changes`.

use super::{ViewRows, int, sees_all_sessions, text, timestamp};
use crate::state::replication::slots::{self, Slot};
use crate::state::replication::{ChangeMessage, authorize};
use crate::statement::environment::StatementEnvironment;
use orrery_base::task::lock;
use orrery_base::{Cx, Result};
use orrery_store::Lsn;
use orrery_types::datum::{Datum, Interval};
use std::sync::atomic::Ordering;

pub(super) async fn slots(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let (db, txn) = (&environment.db, environment.db.snapshot()?);
    let (floor, end) = (txn.change_floor(cx).await?, txn.change_position(cx).await?);
    let limit = db.changes.kept_bytes_max.load(Ordering::Relaxed);
    let row = |slot: Slot| {
        let is_lost = slot.confirmed < floor;
        let spare_bytes = limit.checked_sub(end.0.saturating_sub(slot.restart.0));
        vec![
            text(&slot.name),
            Datum::Bool(slot.is_temporary),
            slot.session.map_or(Datum::Null, |it| Datum::Int4(it as i32)),
            if is_lost { Datum::Null } else { int(slot.restart.0) },
            int(slot.confirmed.0),
            text(if is_lost { "lost" } else { spare_bytes.map_or("unreserved", |_| "reserved") }),
            if is_lost || limit == u64::MAX { Datum::Null } else { int(spare_bytes.unwrap_or(0)) },
        ]
    };
    Ok(slots::list(db, cx, &txn).await?.into_iter().map(row).collect())
}

pub(super) fn senders(environment: &StatementEnvironment) -> ViewRows {
    let position = |it: Lsn| if it.0 == 0 { Datum::Null } else { int(it.0) };
    let interval = |micros: u64| Datum::Interval(Interval { months: 0, days: 0, micros: micros as i64 });
    let mut rows = Vec::new();
    slots::for_each_claim(&environment.db, |claim| {
        let Some(progress) = *lock(&claim.progress) else { return };
        let mut row = vec![
            Datum::Int4(claim.session as i32),
            text(if progress.has_caught_up { "streaming" } else { "catchup" }),
            position(progress.sent),
        ];
        row.extend(progress.reported.map(position));
        row.extend(progress.lags.map(|it| it.map_or(Datum::Null, interval)));
        row.push(progress.replied_at.map_or(Datum::Null, timestamp));
        if !sees_all_sessions(environment) {
            row[1..].fill(Datum::Null);
        }
        rows.push(row);
    });
    rows
}

/// Takes the messages that the session has just decoded.
pub(super) fn decoded(environment: &StatementEnvironment) -> Result<ViewRows> {
    let StatementEnvironment { db, catalog, activity, .. } = environment;
    let mut messages = std::mem::take(&mut lock(&activity.slots).decoded);
    if !messages.is_empty() {
        authorize(db, catalog, catalog.viewer.current)?;
    }
    // In SQL, a definition has the position of the change after it.
    for index in (1..messages.len()).rev() {
        if messages[index - 1].position.0 == 0 {
            messages[index - 1].position = messages[index].position;
        }
    }
    let row = |it: ChangeMessage| vec![int(it.position.0), int(it.xid.into()), Datum::Bytea(it.bytes.into())];
    Ok(messages.into_iter().map(row).collect())
}
