//! The commands of a replication connection.

use crate::session::Session;
use crate::session::database::Database;
use crate::state::replication::sender::{Sender, StreamRequest};
use crate::state::replication::slots::{self, NewSlot};
use crate::state::replication::{ChangeMessage, authorize};
use crate::state::session::{SessionHandle, StateGuard};
use crate::state::snapshots::{self, Exported};
use crate::statement::privileges;
use orrery_base::kv::Isolation;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_store::Lsn;
use orrery_types::catalog::Catalog;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What becomes of the snapshot at which a new slot begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotSnapshot {
    Export,
    /// The session's transaction takes it.
    Use,
    Nothing,
}

/// Its snapshot can be imported for as long as this lives.
pub struct CreatedSlot {
    pub position: Lsn,
    pub snapshot_name: Option<String>,
    _exported: Exported,
}

impl Database {
    /// How many bytes each slot was behind a few seconds ago. Only a cluster's leader knows.
    pub fn slot_lags(&self) -> BTreeMap<String, u64> {
        if self.0.store.is_following() { BTreeMap::new() } else { lock(&self.0.replication.lags).clone() }
    }
}

impl Session {
    /// Whether its client connected with `replication=database`.
    pub fn is_for_replication(&self) -> bool {
        self.handle.slot.with(|state| state.activity.connection.get().is_some_and(|it| it.is_replication))
            == Some(true)
    }

    /// The database's identifier, the end of its change log, and its name.
    pub fn identify_system(&self) -> Task<Result<(u64, Lsn, String)>> {
        self.handle.task(|session, cx| async move {
            let ((_, catalog), txn) = (begin_command(&session, &cx).await?, session.db.snapshot()?);
            // Some clients read it as a signed number.
            Ok((
                session.db.store.log_id() >> 1,
                txn.change_position(&cx).await?,
                catalog.database_name().to_owned(),
            ))
        })
    }

    /// Errors: 25000 if the transaction does not fit `snapshot`; 42602, 42622, 42710, 53400, 0A000.
    pub fn create_slot(&self, new: NewSlot, snapshot: SlotSnapshot) -> Task<Result<CreatedSlot>> {
        self.handle.task(move |session, cx| async move {
            let ((mut state, _), db) = (begin_command(&session, &cx).await?, &session.db);
            let is_fresh = state
                .explicit
                .as_ref()
                .map(|it| it.txn.is_none() && it.level.isolation() == Isolation::RepeatableRead);
            let refuse = |rule| {
                Err(Error::new(
                    SqlState::INVALID_TRANSACTION_STATE,
                    format!("CREATE_REPLICATION_SLOT {rule}"),
                ))
            };
            match (snapshot, is_fresh) {
                (SlotSnapshot::Export, Some(_)) => {
                    return refuse("cannot export a snapshot inside a transaction");
                }
                (SlotSnapshot::Use, None | Some(false)) => {
                    return refuse("with SNAPSHOT 'use' must come first in a REPEATABLE READ transaction");
                }
                _ => {}
            }
            let activity = state.activity.clone();
            let (position, txn) = slots::create(db, &cx, &activity, &new).await?;
            let (exported, mut snapshot_name) = (Exported::default(), None);
            match (snapshot, &mut state.explicit) {
                (SlotSnapshot::Use, Some(block)) => block.txn(db)?.adopt_snapshot(&txn)?,
                (SlotSnapshot::Export, _) => {
                    snapshot_name = Some(orrery_expr::functions::snapshot_name(snapshots::export(
                        db,
                        &txn,
                        Some(&exported),
                    )?))
                }
                _ => {}
            }
            Ok(CreatedSlot { position, snapshot_name, _exported: exported })
        })
    }

    /// Errors: 42704, 55006.
    pub fn drop_slot(&self, name: String) -> Task<Result<()>> {
        self.handle.task(|session, cx| async move {
            let activity = begin_command(&session, &cx).await?.0.activity.clone();
            slots::remove(&session.db, &cx, &activity, &name).await
        })
    }

    /// Errors: 25001, 42704, 55006, 55000, and those of the options.
    pub fn start_replication(&self, request: StreamRequest) -> Task<Result<Box<Sender>>> {
        self.handle.task(|session, cx| async move {
            let (state, catalog) = begin_command(&session, &cx).await?;
            if state.explicit.is_some() {
                return Err(Error::new(
                    SqlState::ACTIVE_SQL_TRANSACTION,
                    "START_REPLICATION cannot run inside a transaction block",
                ));
            }
            let (activity, settings) = (state.activity.clone(), state.settings.clone());
            Sender::start(&session.db, &cx, &activity, catalog, settings, &request).await.map(Box::new)
        })
    }

    /// Returns the sender with its next messages, perhaps none. It does not wait for a commit.
    pub fn read_slot(&self, mut sender: Box<Sender>) -> Task<(Box<Sender>, Result<Vec<ChangeMessage>>)> {
        self.handle.task(|session, cx| async move {
            let governor = session.slot.with(|state| session.governor(state, None)).unwrap_or_default();
            let messages = sender.read(&cx, &governor).await;
            (sender, messages)
        })
    }

    /// Stores the confirmed position, and returns the sender.
    pub fn store_slot(&self, sender: Box<Sender>) -> Task<(Box<Sender>, Result<()>)> {
        self.handle.task(|_, cx| async move {
            let outcome = sender.store_position(&cx).await;
            (sender, outcome)
        })
    }
}

/// Errors: 42501, 25006.
async fn begin_command(session: &SessionHandle, cx: &Cx) -> Result<(StateGuard, Arc<Catalog>)> {
    let mut state = session.slot.take()?;
    state.mark_succeeded();
    crate::statement::slot_functions::check_unrestricted(&state.settings)?;
    let catalog = privileges::newest_catalog(session, cx, &mut state).await?;
    authorize(&session.db, &catalog, catalog.viewer.current).map(|()| (state, catalog))
}
