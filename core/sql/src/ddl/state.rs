//! The catalog's state row: its format, its version and the next free id.
//!
//! Several transactions change the catalog at once, so each counts its changes in a pending row of its own, and adds that to the state row
//! when it commits. No pending row is ever committed.

use std::sync::atomic::{AtomicU32, Ordering};

use orrery_base::kv::{self, ReadMode, RowLock, Transaction, Wait};
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_types::catalog::{Catalog, CatalogFormat};

use super::{STATE, STATE_KEY};

const PENDING: u8 = 2;

/// The first byte of the row. A release refuses one that it does not know, and with it a catalog that it would misread.
const PLAIN: u8 = 1;
const WITH_ROLES: u8 = 2;
const FORMAT_4: u8 = 3;

#[derive(Clone, Copy)]
pub(super) struct State {
    marker: u8,
    pub(super) version: u64,
    pub(super) next_tree: u32,
}

/// Hands out the ids of objects and trees, which uncommitted transactions must not share. A database has one.
#[derive(Default)]
pub struct IdAllocator(AtomicU32);

impl IdAllocator {
    pub(super) fn peek(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    /// Errors: 54000.
    pub(super) fn take(&self, least: u32) -> Result<u32> {
        let id = self
            .0
            .update(Ordering::Relaxed, Ordering::Relaxed, |next| next.max(least).saturating_add(1))
            .max(least);
        if id == u32::MAX {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "no object id is left"));
        }
        Ok(id)
    }
}

impl State {
    const EMPTY: State = State { marker: PLAIN, version: 0, next_tree: TreeId::FIRST_USER.0 };

    /// The committed state plus the transaction's own changes.
    pub(super) async fn read(cx: &Cx, txn: &dyn Transaction, mode: ReadMode) -> Result<State> {
        let committed = State::at(cx, txn, STATE_KEY, mode).await?.unwrap_or(State::EMPTY);
        let Some(own) = State::at(cx, txn, &pending_key(txn), mode).await? else { return Ok(committed) };
        Ok(State {
            marker: if committed.marker == FORMAT_4 { FORMAT_4 } else { own.marker },
            version: committed.version + own.version,
            next_tree: committed.next_tree.max(own.next_tree),
        })
    }

    pub(super) fn format(self) -> CatalogFormat {
        if self.marker == FORMAT_4 { CatalogFormat::V4 } else { CatalogFormat::V3 }
    }

    async fn at(cx: &Cx, txn: &dyn Transaction, key: &[u8], mode: ReadMode) -> Result<Option<State>> {
        let Some(bytes) = kv::value_of(cx, txn, STATE, key, mode).await? else { return Ok(None) };
        let Ok([marker @ PLAIN..=FORMAT_4, version @ .., a, b, c, d]) = <[u8; 13]>::try_from(bytes) else {
            return Err(Error::corrupt("the catalog's state cannot be read"));
        };
        let next_tree = u32::from_le_bytes([a, b, c, d]);
        if next_tree < TreeId::FIRST_USER.0 {
            return Err(Error::corrupt("the catalog's next id is one of the fixed trees"));
        }
        Ok(Some(State { marker, version: u64::from_le_bytes(version), next_tree }))
    }

    fn encode(self) -> Vec<u8> {
        [&[self.marker][..], &self.version.to_le_bytes(), &self.next_tree.to_le_bytes()].concat()
    }
}

/// Counts one change, after which the catalog is this.
pub(super) async fn count_change(cx: &Cx, txn: &dyn Transaction, catalog: &mut Catalog) -> Result<()> {
    let key = pending_key(txn);
    let version = State::at(cx, txn, &key, ReadMode::Current).await?.unwrap_or(State::EMPTY).version + 1;
    let marker = match catalog.format {
        CatalogFormat::V3 if catalog.access.is_empty() => PLAIN,
        CatalogFormat::V3 => WITH_ROLES,
        CatalogFormat::V4 => FORMAT_4,
    };
    catalog.version += 1;
    txn.put(STATE, &key, &State { marker, version, next_tree: catalog.next_tree }.encode())
}

/// The last step of a transaction that has changed the catalog. Errors: those of locks.
pub async fn prepare_commit(cx: &Cx, txn: &dyn Transaction) -> Result<()> {
    let key = pending_key(txn);
    if State::at(cx, txn, &key, ReadMode::Current).await?.is_none() {
        return Ok(());
    }
    txn.lock(cx, STATE, STATE_KEY, RowLock::Update, Wait::Block).await?;
    txn.put(STATE, STATE_KEY, &State::read(cx, txn, ReadMode::Current).await?.encode())?;
    txn.delete(STATE, &key)
}

fn pending_key(txn: &dyn Transaction) -> Vec<u8> {
    [&[PENDING][..], &txn.id().0.to_be_bytes()].concat()
}
