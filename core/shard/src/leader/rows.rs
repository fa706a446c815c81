//! The rows of a shard's store (docs/internals/format.md).
//!
//! A user's tree has the newest version of each key. That points to the version before it in the undo log, which
//! is in the order of time. These rows, intents, parked locks and decisions have a position, so a split copies
//! them without knowing what they are.

use crate::key::{Decision, Grant, Item, Key, Primary, Route, TxnId};
use crate::message::{Attempt, StoredRow, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, KeyRange, ReadMode};
use orrery_base::sharding::{Position, Span};
use orrery_base::system_trees::SystemTree;
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, probe, stored};
use orrery_store::Txn;
use std::ops::Range;

pub(super) const DESCRIPTOR: TreeId = SystemTree::ShardDescriptor.id();
pub(super) const UNDO: TreeId = SystemTree::ShardUndo.id();
pub(super) const INTENTS: TreeId = SystemTree::ShardIntents.id();
pub(super) const PARKED_LOCKS: TreeId = SystemTree::ShardParkedLocks.id();
pub(super) const DECISIONS: TreeId = SystemTree::ShardLocalDecisions.id();
/// The trees of staged writes have numbers in this range, and those of users are below it.
pub(super) const STAGED_TREES: Range<u32> = 0x7000_0000..0x8000_0000;

/// Keys in [`DESCRIPTOR`].
pub(super) const DESCRIPTOR_KEY: &[u8] = &[0];
pub(super) const READ_LEASE_KEY: &[u8] = &[1];
pub(super) const STAGED_TXN_PREFIX: &[u8] = &[2];

pub(super) fn is_user_tree(TreeId(number): TreeId) -> bool {
    TreeId(number) >= TreeId::FIRST_USER && number < STAGED_TREES.start
}

/// The numbers of the users' trees that may have rows in a snapshot, in order.
pub(super) fn user_trees(txn: &Txn) -> impl Iterator<Item = u32> + use<> {
    txn.trees().into_iter().filter(|tree| is_user_tree(*tree)).map(|TreeId(number)| number)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Descriptor {
    pub span: Span,
    /// The last transfer that has changed the span.
    pub transfer: u64,
    /// See [`crate::message::Garbage::horizon`].
    pub horizon: Timestamp,
    pub incoming: Option<IncomingCopy>,
    /// There may be rows outside the span.
    pub has_foreign_rows: bool,
}

stored!(Descriptor { span, transfer, horizon, incoming, has_foreign_rows });

/// What the target of a transfer has received.
#[derive(Clone, Copy, Debug)]
pub(super) struct IncomingCopy {
    pub attempt: Attempt,
    pub batch_count: u64,
}

stored!(IncomingCopy { attempt, batch_count });

pub(super) struct Version {
    pub route: Route,
    pub time: Timestamp,
    /// A key of the undo log.
    pub previous: Option<Bytes>,
    pub value: Option<Bytes>,
}

stored!(Version { route, time, previous, value });

/// A [`Version`] in the bytes of its row.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct VersionRef<'a> {
    pub route: Route,
    pub time: Timestamp,
    pub value: Option<&'a [u8]>,
}

impl Version {
    /// Decodes a row without a copy.
    pub fn peek(mut bytes: &[u8]) -> Option<VersionRef<'_>> {
        let (route, time) = Stored::take(&mut bytes)?;
        let mut optional_bytes = || match <Option<usize> as Stored>::take(&mut bytes)? {
            Some(len) => bytes.split_off(..len).map(Some),
            None => Some(None),
        };
        let _previous = optional_bytes()?;
        Some(VersionRef { route, time, value: optional_bytes()? })
    }

    /// The version before this one, unless that was garbage.
    pub async fn earlier(&self, cx: &Cx, txn: &Txn) -> Result<Option<Version>> {
        let Some(previous) = &self.previous else { return Ok(None) };
        probe!(cx.hooks(), "shards: a read follows the undo log");
        cx.charge(1024).await?;
        Ok(read::<Undo>(cx, txn, UNDO, previous).await?.map(|undo| undo.version))
    }

    /// Goes back to the version of a time, which is not before the horizon.
    pub async fn at(
        cx: &Cx,
        txn: &Txn,
        mut version: Option<Version>,
        time: Timestamp,
    ) -> Result<Option<Version>> {
        while let Some(later) = version.take_if(|version| version.time > time)
            && later.previous.is_some()
        {
            let earlier = later.earlier(cx, txn).await?;
            version = Some(earlier.ok_or_else(|| Error::corrupt("a shard's undo log lacks a version"))?);
        }
        Ok(version)
    }
}

/// The key of an undo record begins with the time of the write. An insert has one too, so the log lists all
/// changes.
pub(super) struct Undo {
    pub key: Key,
    pub version: Version,
    pub was_deleted: bool,
}

stored!(Undo { key, version, was_deleted });

/// A prepared item.
#[derive(Clone)]
pub(super) struct Intent {
    pub item: Item,
    pub txn: TxnId,
    pub primary: Primary,
    /// The least commit time.
    pub time: Timestamp,
}

stored!(Intent { item, txn, primary, time });

impl Intent {
    pub fn key(&self) -> Bytes {
        (self.txn, self.item.ordinal).to_bytes().into()
    }
}

/// A lock on its way to the next leader, who deletes the row before it serves.
pub(super) struct ParkedLock {
    pub key: Key,
    pub txn: TxnId,
    pub grant: Grant,
}

stored!(ParkedLock { key, txn, grant });

/// The key of a decision is the transaction's id.
pub(super) struct DecisionRow {
    /// See [`Primary::Shard`].
    pub position: Position,
    pub decision: Decision,
}

stored!(DecisionRow { position, decision });

pub(super) fn position_of(tree: TreeId, key: &[u8], value: &[u8]) -> Result<Position> {
    Ok(match tree {
        UNDO => decoded::<Undo>(value)?.key.position(),
        INTENTS => decoded::<Intent>(value)?.item.key.position(),
        PARKED_LOCKS => decoded::<ParkedLock>(value)?.key.position(),
        DECISIONS => decoded::<DecisionRow>(value)?.position,
        _ => Version::peek(value).ok_or_else(damaged_row)?.route.position(key),
    })
}

pub(super) fn damaged_row() -> Error {
    Error::corrupt("a row of a shard is damaged")
}

/// Reads a row of the transaction's snapshot.
pub(super) async fn read<T: Stored>(cx: &Cx, txn: &Txn, tree: TreeId, key: &[u8]) -> Result<Option<T>> {
    kv::value_of(cx, txn, tree, key, ReadMode::Snapshot).await?.as_deref().map(decoded).transpose()
}

/// Reads a row as it is now.
pub(super) async fn read_current<T: Stored>(
    cx: &Cx,
    txn: &Txn,
    tree: TreeId,
    key: &[u8],
) -> Result<Option<T>> {
    kv::value_of(cx, txn, tree, key, ReadMode::Current).await?.as_deref().map(decoded).transpose()
}

/// Goes through the rows of a snapshot that have a position.
pub(super) struct AllRows {
    /// The next tree is the last.
    trees: Vec<TreeId>,
    unread: KeyRange,
}

impl AllRows {
    pub fn of(txn: &Txn) -> AllRows {
        let has_positions = |tree: &TreeId| is_user_tree(*tree) || (UNDO..=DECISIONS).contains(tree);
        AllRows {
            trees: txn.trees().into_iter().rev().filter(has_positions).collect(),
            unread: KeyRange::all(),
        }
    }

    /// Returns those of the next rows whose position is wanted, or `None` at the end.
    pub async fn next(
        &mut self,
        cx: &Cx,
        txn: &Txn,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<Vec<StoredRow>>> {
        let Some(&tree @ TreeId(number)) = self.trees.last() else { return Ok(None) };
        let rows = orrery_store::read_rows(cx, txn, tree, &mut self.unread).await?;
        if rows.is_empty() {
            self.trees.pop();
            self.unread = KeyRange::all();
        }
        let mut wanted = Vec::new();
        for (key, value) in rows {
            cx.charge(256 + value.len()).await?;
            if is_wanted(&position_of(tree, &key, &value)?) {
                wanted.push(StoredRow { tree: number, key: key.into(), value: Some(value.into()) });
            }
        }
        Ok(Some(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::sharding::{Scheme, ShardedTree};

    #[test]
    fn golden_bytes() {
        let tree = ShardedTree {
            number: 1000,
            scheme: Scheme { space: 7, is_hashed: false, widths: vec![Some(1)] },
        };
        let key = Key::new(&tree, b"ab");
        let version =
            Version { route: key.route, time: Timestamp(9), previous: None, value: Some(Bytes([5].into())) };
        assert_eq!(version.to_bytes(), [7, 0, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 1, 5]);
        let expected = VersionRef { route: key.route, time: Timestamp(9), value: Some(&[5]) };
        assert_eq!(Version::peek(&version.to_bytes()), Some(expected));
        let undo = Undo { key, version, was_deleted: true }.to_bytes();
        assert_eq!(undo[..8], [0xe8, 7, 2, b'a', b'b', 7, 0, 1]);
        assert_eq!(position_of(UNDO, &[], &undo).unwrap(), b"\0\0\0\x07ab");
    }
}
