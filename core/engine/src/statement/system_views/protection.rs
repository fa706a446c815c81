//! The rows of `orrery.erasures` and `orrery.encryption_keys`.

use super::{ViewRows, int, opt, sees_all_sessions, text, timestamp};
use crate::statement::environment::StatementEnvironment;
use orrery_base::{Cx, Result};
use orrery_store::{Erasure, ScrubState};
use orrery_types::datum::Datum;

pub(super) async fn erasures(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let (store, catalog) = (&environment.db.store, &environment.catalog);
    let (here, everywhere) = store.scrubber().erased_through();
    let complete = everywhere.min(environment.txn.erased_in_shards(cx).await?);
    let row = |it: Erasure| {
        let waiting_for = match store.scrubber().scrub_state() {
            _ if it.number <= complete => None,
            _ if it.number <= everywhere => Some("the shards".to_owned()),
            _ if it.number <= here => Some("other members of the cluster".to_owned()),
            ScrubState::Waiting(reason) => Some(reason),
            ScrubState::Running | ScrubState::Done => None,
        };
        let state = if it.number <= complete { "done" } else { "pending" };
        vec![
            int(it.number),
            timestamp(it.time),
            text(it.name),
            text(it.role),
            int(it.row_count),
            text(state),
            opt(waiting_for),
        ]
    };
    let is_visible = |it: &Erasure| {
        sees_all_sessions(environment) || it.role == catalog.access.name_of(catalog.viewer.current)
    };
    Ok(environment.txn.erasures(cx, 0).await?.into_iter().filter(is_visible).map(row).collect())
}

pub(super) fn keys(environment: &StatementEnvironment) -> ViewRows {
    let Some(keyring) = environment.db.store.keyring().filter(|_| sees_all_sessions(environment)) else {
        return Vec::new();
    };
    let is_rotating =
        keyring.has_older_keys() || environment.db.store.shards().is_ok_and(|it| it.is_rotating());
    let row = |slot: &orrery_cipher::SlotInfo| {
        let kind = if slot.is_passphrase { "passphrase" } else { "key" };
        vec![text(&slot.name), text(kind), int(keyring.epoch().into()), Datum::Bool(is_rotating)]
    };
    keyring.slots().map(row).collect()
}
