//! The catalog's state row: its format, its version and the next free id.
//!
//! Several transactions change the catalog at once, so each counts its changes in a pending row of its own, and adds that to the state row
//! when it commits. No pending row is ever committed.

use std::sync::atomic::{AtomicU32, Ordering};

use orrery_base::kv::{self, ReadMode, RowLock, Transaction, Wait};
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_types::catalog::{Catalog, CatalogFormat, Lineage};

use super::{STATE, STATE_KEY};

const PENDING: u8 = 2;

/// The first byte of the row. A release refuses one that it does not know, and with it a catalog that it would misread.
const PLAIN: u8 = 1;
const WITH_ROLES: u8 = 2;
const FORMAT_4: u8 = 3;
/// The row goes on with the two sums of its [`Lineage`].
const FORMAT_10: u8 = 4;
const FORMAT_12: u8 = 5;
const ROW_BYTES_BEFORE_FORMAT_10: usize = 13;
/// An empty row, which the first change of a catalog writes. Releases before format 10 did not, and they ignore it.
const RECHECKS_KEY: &[u8] = &[3];

/// Whom a change concerns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// Only the session that has these temporary objects.
    Temporary,
    /// The users of a hypertable, which has a chunk more.
    Chunk,
    Everybody,
}

#[derive(Clone, Copy)]
pub(super) struct State {
    marker: u8,
    pub(super) version: u64,
    pub(super) next_tree: u32,
    pub(super) lineage: Lineage,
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
        if id >= orrery_base::long_values::LONG_VALUE_TREES.start {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "no object id is left"));
        }
        Ok(id)
    }
}

impl State {
    const EMPTY: State = State {
        marker: PLAIN,
        version: 0,
        next_tree: TreeId::FIRST_USER.0,
        lineage: Lineage { definitions: 0, chunks: 0 },
    };

    /// The committed state plus the transaction's own changes.
    pub(super) async fn read(cx: &Cx, txn: &dyn Transaction, mode: ReadMode) -> Result<State> {
        let committed = State::at(cx, txn, STATE_KEY, mode).await?.unwrap_or(State::EMPTY);
        let Some(own) = State::at(cx, txn, &pending_key(txn), mode).await? else { return Ok(committed) };
        Ok(State {
            marker: if committed.marker >= FORMAT_4 { committed.marker.max(own.marker) } else { own.marker },
            version: committed.version + own.version,
            next_tree: committed.next_tree.max(own.next_tree),
            lineage: committed.lineage.plus(own.lineage),
        })
    }

    pub(super) fn format(self) -> CatalogFormat {
        match self.marker {
            FORMAT_12 => CatalogFormat::V12,
            FORMAT_10 => CatalogFormat::V10,
            FORMAT_4 => CatalogFormat::V4,
            _ => CatalogFormat::V3,
        }
    }

    async fn at(cx: &Cx, txn: &dyn Transaction, key: &[u8], mode: ReadMode) -> Result<Option<State>> {
        let Some(bytes) = kv::value_of(cx, txn, STATE, key, mode).await? else { return Ok(None) };
        let unreadable = || Error::corrupt("the catalog's state cannot be read");
        let (&[marker, ref version @ .., a, b, c, d], rest) =
            bytes.split_first_chunk::<ROW_BYTES_BEFORE_FORMAT_10>().ok_or_else(unreadable)?;
        let lineage = match (marker, rest.as_chunks()) {
            (PLAIN..=FORMAT_4, ([], [])) => Lineage::default(),
            (FORMAT_10 | FORMAT_12, (&[definitions, chunks], [])) => {
                Lineage { definitions: u64::from_le_bytes(definitions), chunks: u64::from_le_bytes(chunks) }
            }
            _ => return Err(unreadable()),
        };
        let next_tree = u32::from_le_bytes([a, b, c, d]);
        if next_tree < TreeId::FIRST_USER.0 {
            return Err(Error::corrupt("the catalog's next id is one of the fixed trees"));
        }
        Ok(Some(State { marker, version: u64::from_le_bytes(*version), next_tree, lineage }))
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes =
            [&[self.marker][..], &self.version.to_le_bytes(), &self.next_tree.to_le_bytes()].concat();
        if self.marker >= FORMAT_10 {
            bytes.extend(
                [self.lineage.definitions, self.lineage.chunks].into_iter().flat_map(u64::to_le_bytes),
            );
        }
        bytes
    }
}

/// Counts one change, after which the catalog is this.
pub(super) async fn count_change(
    cx: &Cx,
    txn: &dyn Transaction,
    catalog: &mut Catalog,
    reach: Reach,
) -> Result<()> {
    let key = pending_key(txn);
    let own = State::at(cx, txn, &key, ReadMode::Current).await?.unwrap_or(State::EMPTY);
    // No other change has this number, not even one that took the place of this in a restored copy.
    let number = orrery_base::hash::hash64(cx.now(), &[&key[..], &catalog.version.to_le_bytes()].concat());
    let step = match reach {
        _ if catalog.format < CatalogFormat::V10 => Lineage::default(),
        Reach::Temporary => Lineage::default(),
        Reach::Chunk => Lineage { definitions: 0, chunks: number },
        Reach::Everybody => Lineage { definitions: number, chunks: 0 },
    };
    let marker = match catalog.format {
        CatalogFormat::V3 if catalog.access.is_empty() => PLAIN,
        CatalogFormat::V3 => WITH_ROLES,
        CatalogFormat::V4 => FORMAT_4,
        CatalogFormat::V10 => FORMAT_10,
        CatalogFormat::V12 => FORMAT_12,
    };
    catalog.version += 1;
    catalog.lineage = catalog.lineage.plus(step);
    txn.put(
        STATE,
        &key,
        &State {
            marker,
            version: own.version + 1,
            next_tree: catalog.next_tree,
            lineage: own.lineage.plus(step),
        }
        .encode(),
    )
}

/// The last step of a transaction that has changed the catalog. Errors: those of locks.
pub async fn prepare_commit(cx: &Cx, txn: &dyn Transaction) -> Result<()> {
    let key = pending_key(txn);
    let Some(own) = State::at(cx, txn, &key, ReadMode::Current).await? else { return Ok(()) };
    txn.lock(cx, STATE, STATE_KEY, RowLock::Update, Wait::Block).await?;
    let mut state = State::read(cx, txn, ReadMode::Current).await?;
    if state.version == own.version {
        txn.put(STATE, RECHECKS_KEY, &[])?;
    }
    if own.marker < FORMAT_10 && state.marker >= FORMAT_10 {
        // Another transaction has raised the format meanwhile, so this one has recorded no lineage.
        state.lineage = state.lineage.plus(Lineage { definitions: own.version, chunks: 0 });
    }
    txn.put(STATE, STATE_KEY, &state.encode())?;
    txn.delete(STATE, &key)
}

pub(super) async fn has_changed_catalog(cx: &Cx, txn: &dyn Transaction) -> Result<bool> {
    Ok(State::at(cx, txn, &pending_key(txn), ReadMode::Current).await?.is_some())
}

/// See [`Catalog::predates_format_10`].
pub(super) async fn predates_format_10(cx: &Cx, txn: &dyn Transaction, mode: ReadMode) -> Result<bool> {
    Ok(State::at(cx, txn, STATE_KEY, mode).await?.is_some()
        && kv::value_of(cx, txn, STATE, RECHECKS_KEY, mode).await?.is_none())
}

/// A row of the state tree as `state_hash` counts it: as format 4 has it, so that an upgrade changes no hash.
pub fn canonical_state_row(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    match (key, value.first_chunk::<ROW_BYTES_BEFORE_FORMAT_10>()) {
        (RECHECKS_KEY, _) => None,
        (STATE_KEY, Some([FORMAT_10 | FORMAT_12, rest @ ..])) => Some([&[FORMAT_4][..], rest].concat()),
        _ => Some(value.to_vec()),
    }
}

fn pending_key(txn: &dyn Transaction) -> Vec<u8> {
    [&[PENDING][..], &txn.id().0.to_be_bytes()].concat()
}
