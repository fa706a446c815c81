//! The publisher's side of logical replication: slots, and the messages of `pgoutput` made from the change log.
//!
//! - SLOT1: only durable commits are sent, so no subscriber is ahead of the database after a crash or a failover.
//! - SLOT2: a slot never passes what its subscriber has confirmed. It may lag, and the subscriber then skips what it has.

mod options;
mod pgoutput;
pub(crate) mod sender;
pub(crate) mod slots;
mod table_output;

use crate::state::database::DatabaseState;
use orrery_base::kv::{self, Isolation, ReadMode, RowLock, Transaction, Wait};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result};
use orrery_store::{Lsn, Txn, TxnOptions};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{Attribute, RoleId};
use orrery_types::catalog::trees::{CHANGE_LIMIT, STATE_KEY};
pub use pgoutput::{ChangeMessage, protocol_time};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, Weak};

/// A database's part.
#[derive(Default)]
pub(crate) struct Replication {
    claims: Mutex<BTreeMap<String, Weak<slots::Claim>>>,
    /// How many bytes each slot was behind at the last [`refresh`].
    pub(crate) lags: Mutex<BTreeMap<String, u64>>,
}

/// A session's part.
#[derive(Default)]
pub(crate) struct SessionSlots {
    temporary: Vec<Arc<slots::Claim>>,
    /// Messages on their way from `pg_slot_decode` to the view `pg_decoded`.
    pub(crate) decoded: Vec<ChangeMessage>,
}

/// Errors: 42501; 25006 on a follower.
pub(crate) fn authorize(db: &DatabaseState, catalog: &Catalog, role: RoleId) -> Result<()> {
    if !catalog.access.may(role, Attribute::Replication) {
        return Err(Error::denied("must be superuser or replication role to use replication slots"));
    }
    db.require_leader("use a replication slot")
}

/// Reads `max_slot_wal_keep_size` and the slots' lags, for those who cannot wait for the disk.
pub(crate) async fn refresh(db: &DatabaseState, cx: &Cx) -> Result<()> {
    let txn = db.snapshot()?;
    let limit = kv::value_of(cx, &*txn, CHANGE_LIMIT, STATE_KEY, ReadMode::Snapshot).await?;
    let limit =
        limit.map_or(Ok(super::changes::KEPT_BYTES_DEFAULT), |it| Lsn::from_key(&it).map(|it| it.0))?;
    db.changes.kept_bytes_max.store(limit, Ordering::Relaxed);
    let (slots, end) = (slots::list(db, cx, &txn).await?, txn.change_position(cx).await?);
    *lock(&db.replication.lags) =
        slots.into_iter().map(|it| (it.name, end.0.saturating_sub(it.confirmed.0))).collect();
    Ok(())
}

/// Stores `max_slot_wal_keep_size`; `None` is the default. Errors: those of a commit.
pub(crate) async fn set_limit(db: &DatabaseState, cx: &Cx, bytes: Option<u64>) -> Result<()> {
    db.newest_format().require_v4("max_slot_wal_keep_size")?;
    let txn = begin_write(db)?;
    // A trim that is under way goes by the old limit.
    txn.lock_change_floor(cx, RowLock::Update, Wait::Block).await?;
    match bytes {
        Some(bytes) => txn.put(CHANGE_LIMIT, STATE_KEY, &bytes.to_be_bytes())?,
        None => txn.delete(CHANGE_LIMIT, STATE_KEY)?,
    }
    txn.commit(cx).await?;
    refresh(db, cx).await
}

/// The end of the change log, in a database that has a publication or a slot.
pub(crate) async fn current_position(db: &DatabaseState, cx: &Cx, catalog: &Catalog) -> Result<Option<Lsn>> {
    let txn = db.snapshot()?;
    if catalog.publications.is_empty() && slots::list(db, cx, &txn).await?.is_empty() {
        return Ok(None);
    }
    txn.change_position(cx).await.map(Some)
}

fn begin_write(db: &DatabaseState) -> Result<Arc<Txn>> {
    db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })
}
