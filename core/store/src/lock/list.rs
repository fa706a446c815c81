//! Lists the locks for display, part by part, so that a large lock table is never copied whole. Each part is
//! consistent in itself, but the parts are read at different times.
//!
//! The lock table knows a row only by its hash. It learns the table and key when a transaction waits for the
//! row.

use super::compacted::GATE_WAITER;
use super::queue::Fat;
use super::{FAT, LockId, LockTable, Modes, SHARD_COUNT, Thin};
use crate::sync::lock;
use orrery_base::codec::Stored;
use orrery_base::kv::{AdvisoryKey, RowLock};
use orrery_base::time::Micros;
use orrery_base::{TreeId, TxnId};

/// Private rows of one part, at most.
const PRIVATE_PART_ROW_COUNT: usize = 4096;

/// What a lock is on, and in which mode it is held or wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockMode {
    /// A table, in a mode of [`orrery_base::kv::TableLock`] by number.
    Table(TreeId, u8),
    /// A row by its hash, in a mode of [`orrery_base::kv::RowLock`] by number.
    Row(u64, u8),
    /// An advisory lock: shared or exclusive.
    Advisory(AdvisoryKey, u8),
}

impl LockMode {
    /// Whether both are of one lock, in modes that exclude each other.
    pub fn conflicts_with(self, other: LockMode) -> bool {
        let parts = |mode| match mode {
            LockMode::Table(table, mode) => (LockId::Table(table), mode),
            LockMode::Row(hash, mode) => (LockId::Row(hash), mode),
            LockMode::Advisory(key, mode) => (LockId::Advisory(key), mode),
        };
        let ((id, mode), (other_id, other_mode)) = (parts(self), parts(other));
        id == other_id && id.conflicts(mode) & (1 << other_mode) != 0
    }
}

impl Stored for LockMode {
    fn put(&self, out: &mut Vec<u8>) {
        let (kind, subject, mode) = match *self {
            LockMode::Table(TreeId(table), mode) => (0_u8, u64::from(table), mode),
            LockMode::Row(hash, mode) => (1, hash, mode),
            LockMode::Advisory(AdvisoryKey::One(key), mode) => (2, key as u64, mode),
            LockMode::Advisory(AdvisoryKey::Two(high, low), mode) => {
                (3, u64::from(high as u32) << 32 | u64::from(low as u32), mode)
            }
        };
        (kind, (subject, mode)).put(out);
    }

    fn take(input: &mut &[u8]) -> Option<LockMode> {
        let (kind, (subject, mode)): (u8, (u64, u8)) = Stored::take(input)?;
        let id = match kind {
            0 => LockId::Table(TreeId(subject.try_into().ok()?)),
            1 => LockId::Row(subject),
            2 => LockId::Advisory(AdvisoryKey::One(subject as i64)),
            3 => LockId::Advisory(AdvisoryKey::Two((subject >> 32) as i32, subject as i32)),
            _ => return None,
        };
        (mode < id.mode_count()).then(|| named(id, mode))
    }
}

/// A lock that is held or waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockInfo {
    /// What on.
    pub mode: LockMode,
    /// Of a row that somebody waits for: its table and key.
    pub row: Option<(TreeId, Vec<u8>)>,
    /// Who holds it or waits: a transaction, or, of advisory locks that are held, a session's own number.
    pub owner: TxnId,
    /// Whether it is held.
    pub is_granted: bool,
    /// How many wait for it.
    pub waiter_count: u64,
    /// When the wait began.
    pub since: Option<Micros>,
}

fn of_modes(id: LockId, modes: Modes) -> impl Iterator<Item = LockMode> {
    (0..id.mode_count()).filter(move |mode| modes & (1 << mode) != 0).map(move |mode| named(id, mode))
}

fn named(id: LockId, mode: u8) -> LockMode {
    match id {
        LockId::Table(table) => LockMode::Table(table, mode),
        LockId::Row(hash) => LockMode::Row(hash, mode),
        LockId::Advisory(key) => LockMode::Advisory(key, mode),
        // A gate stands for rows, in two modes that conflict as its own do.
        LockId::Gate(number) => {
            LockMode::Row(number, if mode == GATE_WAITER { RowLock::KeyShare } else { RowLock::Update } as u8)
        }
    }
}

/// The holders and the waiters of a lock, in this order.
pub(super) fn of_fat(id: LockId, fat: &Fat) -> Vec<LockInfo> {
    let row = fat.waiters().find_map(|it| it.row.clone());
    let waiter_count = fat.waiters().count() as u64;
    let held =
        fat.holders().iter().flat_map(|&(owner, modes)| of_modes(id, modes).map(move |it| (owner, it)));
    let held = held.map(|(owner, mode)| (owner, mode, true, None));
    let waiting = fat.waiters().map(|it| (it.waits, named(id, it.mode), false, Some(it.since)));
    let all = held.chain(waiting).map(|(owner, mode, is_granted, since)| {
        let waiter_count = if is_granted { waiter_count } else { 0 };
        LockInfo { mode, row: row.clone(), owner, is_granted, waiter_count, since }
    });
    all.collect()
}

impl LockTable {
    /// The locks, part by part from 0 on; `None` after the last. First those that are shared or waited for, and all of tables.
    pub fn list(&self, part: u64) -> Option<Vec<LockInfo>> {
        let part = usize::try_from(part).ok()?;
        if part == 0 {
            return Some(lock(&self.contended).list());
        }
        let plain = |hash: u64, owner, modes| {
            of_modes(LockId::Row(hash), modes).map(move |mode| LockInfo {
                mode,
                row: None,
                owner,
                is_granted: true,
                waiter_count: 0,
                since: None,
            })
        };
        if part <= SHARD_COUNT {
            let shard = lock(&self.shards[part - 1]);
            let mut thin: Vec<(u64, Thin)> = shard.iter().map(|(hash, thin)| (*hash, *thin)).collect();
            drop(shard);
            thin.retain(|it| it.1.holder != FAT);
            thin.sort_by_key(|it| it.0);
            return Some(
                thin.iter().flat_map(|(hash, thin)| plain(*hash, thin.holder, thin.modes)).collect(),
            );
        }
        let first = (part - SHARD_COUNT - 1) * PRIVATE_PART_ROW_COUNT;
        let (owner, rows) = self.privacy.rows(first, PRIVATE_PART_ROW_COUNT)?;
        Some(rows.iter().flat_map(|row| plain(row.hash, owner, 1 << row.mode)).collect())
    }

    /// Bytes that row locks take, and may take, about.
    pub fn memory(&self) -> (u64, u64) {
        let bytes = |count: usize| (count * 24) as u64;
        (
            bytes(self.row_count()) + self.compacted_bytes() as u64,
            bytes(self.shard_row_count_max * SHARD_COUNT),
        )
    }
}
