//! Exported snapshots: `pg_export_snapshot()` and SET TRANSACTION SNAPSHOT, with which `pg_dump -j` reads one state in several sessions.

use crate::state::database::DatabaseState;
use crate::state::transaction::TransactionBlock;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_store::{Txn, TxnOptions};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

/// A database's exported snapshots, by number. Each is held by a transaction that does nothing else.
#[derive(Default)]
pub(crate) struct Snapshots(Mutex<BTreeMap<u64, Weak<Txn>>>);

/// Those of one transaction block, which keeps them until it ends.
pub(crate) type Exported = Arc<Mutex<Vec<Arc<Txn>>>>;

/// Exports what `txn` reads now, and returns its number.
pub(crate) fn export(db: &DatabaseState, txn: &Txn, kept_in: Option<&Exported>) -> Result<u64> {
    let holder = db.store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })?;
    holder.adopt_snapshot(txn)?;
    let (number, mut all) = (holder.id().0, lock(&db.snapshots.0));
    all.retain(|_, it| it.strong_count() > 0);
    all.insert(number, Arc::downgrade(&holder));
    kept_in.inspect(|it| lock(it).push(holder));
    Ok(number)
}

/// Errors: 0A000, 25001, 22023.
pub(crate) fn import(
    db: &Arc<DatabaseState>,
    block: Option<&mut TransactionBlock>,
    name: &str,
) -> Result<()> {
    let Some(block) = block.filter(|it| it.level.isolation() == Isolation::RepeatableRead) else {
        let message = "a snapshot-importing transaction must have isolation level REPEATABLE READ";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    };
    if block.txn.is_some() {
        let message = "SET TRANSACTION SNAPSHOT must be called before any query";
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    let number =
        name.strip_suffix("-1").and_then(|it| u64::from_str_radix(&it.replacen('-', "", 1), 16).ok());
    let holder = number.and_then(|it| lock(&db.snapshots.0).get(&it)?.upgrade());
    let unknown =
        || Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid snapshot identifier: \"{name}\""));
    let holder = holder.ok_or_else(unknown)?;
    block.txn(db)?.adopt_snapshot(&holder)
}
