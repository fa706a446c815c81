//! Two-phase commit. Preparing commits a [`record`] of a transaction's writes and locks, and keeps the locks. The verdict is a second commit,
//! which deletes the record and, unless it is a rollback, makes the writes. So the log and checkpoints know only ordinary commits.
//!
//! Invariant TPC1: while a record exists, its locks are held. They pass on where a commit is installed, whatever became of its task, and
//! opening a file takes them again.

mod record;

use super::Txn;
use crate::commit::{Access, AccessSet};
use crate::lock::held::HeldLocks;
use crate::lock::{Attempt, LockId};
use crate::options::{Durability, TxnOptions};
use crate::store::Store;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::system_trees::SystemTree;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, TreeId, TxnId, injected_bug, probe};
use record::Item;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// The tree of the records.
pub const PREPARED_TREE: TreeId = SystemTree::Prepared.id();
const PREPARED_COUNT_MAX: usize = 1000;
const NAME_BYTES_MAX: usize = 199;

/// A transaction that waits for its verdict.
#[derive(Clone, Debug)]
pub struct PreparedTxn {
    pub name: String,
    /// The owner of its locks. It changes when the file is opened again.
    pub id: TxnId,
    pub prepared_at: Micros,
    /// The caller's name for whoever prepared it.
    pub owner: String,
    is_serializable: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Preparing,
    Prepared,
    Finishing,
}

pub(crate) struct Parked {
    txn: PreparedTxn,
    phase: Phase,
    locks: HeldLocks,
}

pub(crate) type ParkedByName = BTreeMap<String, Parked>;

/// A phase under way. It travels with the locks of the commit that ends the phase.
pub(crate) struct Transition {
    store: Weak<Store>,
    name: String,
    /// The SERIALIZABLE transaction whose writes the commit makes.
    pub(crate) member: Option<TxnId>,
    pub(crate) is_committed: bool,
}

impl Drop for Transition {
    fn drop(&mut self) {
        let Some(store) = self.store.upgrade() else { return };
        let mut all = lock(&store.prepared);
        let Some(parked) = all.get_mut(&self.name) else { return };
        if self.is_committed == (parked.phase == Phase::Preparing) {
            parked.phase = Phase::Prepared;
        } else if let Some(mut parked) = all.remove(&self.name) {
            drop(all);
            store.conflicts.end_prepared(parked.txn.id, store.views.published());
            parked.locks.release_all(&store.locks, parked.txn.id);
        }
    }
}

impl Txn {
    /// The tables that it has locked.
    pub fn locked_tables(&self) -> Vec<TreeId> {
        lock(&self.held)
            .all()
            .into_iter()
            .filter_map(|it| if let LockId::Table(table) = it.0 { Some(table) } else { None })
            .collect()
    }

    /// Makes it durable without committing it, and ends this handle. After an error it is rolled back.
    ///
    /// Errors: 42710 for a name in use, 22023 for a long one; 53200; 0A000 in a cluster, or with advisory locks or dropped trees; those of a commit.
    pub async fn prepare(self: &Arc<Self>, cx: &Cx, name: &str, owner: &str) -> Result<()> {
        self.check_open()?;
        let _ending = super::Ending(self);
        if self.store.replica.get().is_some() {
            return Err(Error::unsupported("PREPARE TRANSACTION in a cluster"));
        }
        if lock(&self.held).has_advisory() {
            return Err(Error::unsupported("PREPARE TRANSACTION with an advisory lock of the transaction"));
        }
        let txn = PreparedTxn {
            name: name.to_owned(),
            id: self.id,
            prepared_at: cx.now(),
            owner: owner.to_owned(),
            is_serializable: self.is_serializable(),
        };
        let (writer, locks) = (self.store.begin_phase()?, lock(&self.held).all());
        let compacted = lock(&self.held).compacted().cloned();
        self.move_changes_to_parts()?;
        self.park(&txn)?;
        writer.carry(name, None);
        self.store.conflicts.prepare(self.id)?;
        while lock(&self.writes).has_spilled() && self.spill(cx).await? {}
        let writes = Arc::new(std::mem::take(&mut *lock(&self.writes)).seal(false));
        record::write(cx, &writer, &txn, locks, compacted, &writes).await?;
        writer.commit(cx).await.map(drop)
    }

    fn park(&self, txn: &PreparedTxn) -> Result<()> {
        let (mut held, mut all) = (lock(&self.held), lock(&self.store.prepared));
        let refusal =
            |state, why| Err(Error::new(state, format!("transaction identifier \"{}\" {why}", txn.name)));
        if txn.name.len() > NAME_BYTES_MAX || txn.name.contains('\0') {
            return refusal(SqlState::INVALID_PARAMETER_VALUE, "is too long");
        }
        if all.contains_key(&txn.name) {
            return refusal(SqlState::DUPLICATE_OBJECT, "is already in use");
        }
        if all.len() >= PREPARED_COUNT_MAX {
            return Err(Error::new(
                SqlState::OUT_OF_MEMORY,
                "maximum number of prepared transactions reached",
            ));
        }
        all.insert(
            txn.name.clone(),
            Parked { txn: txn.clone(), phase: Phase::Preparing, locks: std::mem::take(&mut *held) },
        );
        Ok(())
    }

    fn carry(&self, name: &str, member: Option<TxnId>) {
        lock(&self.held).transition = Some(Box::new(Transition {
            store: Arc::downgrade(&self.store),
            name: name.to_owned(),
            member,
            is_committed: false,
        }));
    }
}

impl Store {
    /// By name.
    pub fn prepared_transactions(&self) -> Vec<PreparedTxn> {
        lock(&self.prepared)
            .values()
            .filter(|it| it.phase != Phase::Preparing)
            .map(|it| it.txn.clone())
            .collect()
    }

    /// Commits a prepared transaction, or rolls it back. After an error it is still prepared.
    ///
    /// Errors: 42704; 55000 while another verdict is under way; those of `permit` and of a commit.
    pub async fn finish_prepared(
        self: &Arc<Self>,
        cx: &Cx,
        name: &str,
        commits: bool,
        permit: impl FnOnce(&PreparedTxn) -> Result<()>,
    ) -> Result<orrery_base::Timestamp> {
        let writer = self.begin_phase()?;
        let refusal = |state, why| {
            Err(Error::new(state, format!("prepared transaction with identifier \"{name}\" {why}")))
        };
        let (member, moves) = match lock(&self.prepared).get_mut(name) {
            Some(Parked { txn, phase: phase @ Phase::Prepared, locks }) => {
                permit(txn)?;
                *phase = Phase::Finishing;
                ((commits && txn.is_serializable).then_some(txn.id), locks.moves.clone().filter(|_| commits))
            }
            Some(_) => return refusal(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "is busy"),
            None => return refusal(SqlState::UNDEFINED_OBJECT, "does not exist"),
        };
        writer.carry(name, member);
        // The snapshot must not be older than the record.
        writer.begin_statement()?;
        let part_count = record::read(cx, &writer, name, |item| match item {
            Item::Write(crate::changes::PARTS, key, Some(records)) if commits => {
                writer.adopt_change_part(key, records)
            }
            Item::Write(tree, key, Some(value)) if commits => writer.put(tree, key, value),
            Item::Write(tree, key, None) if commits => writer.delete(tree, key),
            Item::DeleteRange(range) if commits => writer.delete_range(range),
            _ => Ok(()),
        })
        .await?;
        record::delete(&writer, name, part_count)?;
        lock(&writer.held).moves = moves;
        writer.commit(cx).await
    }

    /// Takes the locks of the file's prepared transactions. Call it before any transaction begins. Errors: XX001, 53200, the disk's.
    pub async fn recover_prepared(self: &Arc<Self>, cx: &Cx) -> Result<()> {
        let reader = self.begin_phase()?;
        for mut txn in record::list(cx, &reader).await? {
            probe!(self.hooks, "two-phase: a prepared transaction is recovered");
            txn.id = self.begin_phase()?.id;
            let (mut locks, mut writes) = (HeldLocks::default(), AccessSet::default());
            record::read(cx, &reader, &txn.name, |item| {
                match item {
                    Item::Write(tree, key, _) => {
                        // The record does not say which of its writes were moves.
                        locks.moves.get_or_insert_default().forget(tree, 0);
                        writes.add(Access::Key(tree, key));
                    }
                    Item::DeleteRange(range) => writes.add(Access::Range(range.tree, &range.keys())),
                    Item::Lock(..) if injected_bug!(self.hooks, PreparedForgetsLocks) => {}
                    Item::Lock(id, mode) => match self.locks.attempt(id, txn.id, mode)? {
                        Attempt::Granted(before) => {
                            locks.record(id, mode, before, 0);
                            // They stay in memory, since the file must open on a full disk too.
                            if locks.needs_compaction(&self.locks, locks.row_count()) {
                                locks.compact(&self.locks, txn.id);
                            }
                        }
                        Attempt::Held => {}
                        Attempt::Conflict => {
                            return Err(Error::corrupt("two prepared transactions hold one lock"));
                        }
                    },
                }
                Ok(())
            })
            .await?;
            if txn.is_serializable {
                self.conflicts.recover_prepared(txn.id, reader.snapshot_timestamp(), writes);
            }
            lock(&self.prepared).insert(txn.name.clone(), Parked { txn, phase: Phase::Prepared, locks });
        }
        Ok(())
    }

    pub(crate) async fn has_prepared_records(self: &Arc<Self>, cx: &Cx) -> Result<bool> {
        Ok(!record::list(cx, &*self.begin_phase()?).await?.is_empty())
    }

    fn begin_phase(self: &Arc<Self>) -> Result<Arc<Txn>> {
        let txn = self.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        txn.set_durability(Durability::Full);
        Ok(txn)
    }
}
