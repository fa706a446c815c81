//! The rows of a shard's store (docs/internals/format.md). Each but the descriptor has a position, so a split copies them without knowing what they are.
//!
//! A user's tree has the newest version of each key. That points to the version before it in the undo log, which is in the order of time.

use crate::key::{Anchor, Grant, Item, Key, Route, TxnId, Verdict};
use crate::message::{Attempt, StoredRow, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, KeyRange, ReadMode};
use orrery_base::sharding::{Position, Span};
use orrery_base::system_trees::SystemTree;
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, probe, stored};
use orrery_store::Txn;

pub(super) const DESCRIPTOR: TreeId = SystemTree::ShardDescriptor.id();
pub(super) const UNDO: TreeId = SystemTree::ShardUndo.id();
pub(super) const INTENTS: TreeId = SystemTree::ShardIntents.id();
pub(super) const PARKED_LOCKS: TreeId = SystemTree::ShardParkedLocks.id();
pub(super) const VERDICTS: TreeId = SystemTree::ShardLocalVerdicts.id();
pub(super) const DESCRIPTOR_KEY: &[u8] = &[0];

#[derive(Clone, Debug, Default)]
pub(super) struct Descriptor {
    pub span: Span,
    /// The last transfer that has changed the span.
    pub transfer: u64,
    /// See [`crate::message::Garbage::horizon`].
    pub horizon: Timestamp,
    /// The copy that it receives, and how many batches it has of it.
    pub incoming: Option<(Attempt, u64)>,
    /// There may be rows outside the span.
    pub has_foreign_rows: bool,
}

stored!(Descriptor { span, transfer, horizon, incoming, has_foreign_rows });

pub(super) struct Version {
    pub route: Route,
    pub time: Timestamp,
    /// A key of the undo log.
    pub previous: Option<Bytes>,
    pub value: Option<Bytes>,
}

stored!(Version { route, time, previous, value });

impl Version {
    /// The route, the time and the value, without a copy.
    pub fn peek(mut bytes: &[u8]) -> Option<(Route, Timestamp, Option<&[u8]>)> {
        let (route, time) = Stored::take(&mut bytes)?;
        let mut field = || {
            <Option<usize> as Stored>::take(&mut bytes)?
                .map_or(Some(None), |len| bytes.split_off(..len).map(Some))
        };
        field().and(field()).map(|value| (route, time, value))
    }

    /// The version before this one, unless that was garbage.
    pub async fn earlier(&self, cx: &Cx, txn: &Txn) -> Result<Option<Version>> {
        let Some(previous) = &self.previous else { return Ok(None) };
        probe!(cx.hooks(), "shards: a read follows the undo log");
        cx.charge(1024).await?;
        Ok(read::<Undo>(cx, txn, UNDO, &previous.0, ReadMode::Snapshot).await?.map(|it| it.version))
    }

    /// Goes back to the version of a time, which is not before the horizon.
    pub async fn at(
        cx: &Cx,
        txn: &Txn,
        mut version: Option<Version>,
        time: Timestamp,
    ) -> Result<Option<Version>> {
        while let Some(later) = version.take_if(|it| it.time > time).filter(|it| it.previous.is_some()) {
            version = Some(
                later
                    .earlier(cx, txn)
                    .await?
                    .ok_or_else(|| Error::corrupt("a shard's undo log lacks a version"))?,
            );
        }
        Ok(version)
    }
}

/// Its key begins with the time of the write. An insert has one too, so the log lists all changes.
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
    pub anchor: Anchor,
    /// The least commit time.
    pub time: Timestamp,
}

stored!(Intent { item, txn, anchor, time });

impl Intent {
    pub fn key(&self) -> Vec<u8> {
        (self.txn, self.item.ordinal).to_bytes()
    }
}

/// A lock on its way to the next leader, who deletes the row before it serves.
pub(super) struct ParkedLock {
    pub key: Key,
    pub txn: TxnId,
    pub grant: Grant,
}

stored!(ParkedLock { key, txn, grant });

/// Its key is the transaction's id.
pub(super) struct VerdictRow {
    pub anchor: Position,
    pub verdict: Verdict,
}

stored!(VerdictRow { anchor, verdict });

pub(super) fn position_of(tree: TreeId, key: &[u8], value: &[u8]) -> Result<Position> {
    Ok(match tree {
        UNDO => decoded::<Undo>(value)?.key.position(),
        INTENTS => decoded::<Intent>(value)?.item.key.position(),
        PARKED_LOCKS => decoded::<ParkedLock>(value)?.key.position(),
        VERDICTS => decoded::<VerdictRow>(value)?.anchor,
        _ => decoded::<Version>(value)?.route.position(key),
    })
}

pub(super) async fn read<T: Stored>(
    cx: &Cx,
    txn: &Txn,
    tree: TreeId,
    key: &[u8],
    mode: ReadMode,
) -> Result<Option<T>> {
    kv::value_of(cx, txn, tree, key, mode).await?.as_deref().map(decoded).transpose()
}

/// Goes through the rows of a snapshot that have a position.
pub(super) struct AllRows {
    /// The next one last.
    trees: Vec<TreeId>,
    unread: KeyRange,
}

impl AllRows {
    pub fn of(txn: &Txn) -> AllRows {
        let has_positions = |tree: &TreeId| *tree >= TreeId::FIRST_USER || (UNDO..=VERDICTS).contains(tree);
        AllRows {
            trees: txn.trees().into_iter().rev().filter(has_positions).collect(),
            unread: KeyRange::all(),
        }
    }

    /// Those of the next rows whose position is wanted; `None` at the end.
    pub async fn next(
        &mut self,
        cx: &Cx,
        txn: &Txn,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<Vec<StoredRow>>> {
        let Some(&tree) = self.trees.last() else { return Ok(None) };
        let (rows, mut wanted) =
            (orrery_store::read_rows(cx, txn, tree, &mut self.unread).await?, Vec::new());
        if rows.is_empty() {
            self.trees.pop();
            self.unread = KeyRange::all();
        }
        for (key, value) in rows {
            cx.charge(256 + value.len()).await?;
            if is_wanted(&position_of(tree, &key, &value)?) {
                wanted.push(StoredRow {
                    tree: tree.0,
                    key: Bytes(key.into()),
                    value: Some(Bytes(value.into())),
                });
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
        assert_eq!(Version::peek(&version.to_bytes()), Some((key.route, Timestamp(9), Some(&[5][..]))));
        let undo = Undo { key, version, was_deleted: true }.to_bytes();
        assert_eq!(undo[..8], [0xe8, 7, 2, b'a', b'b', 7, 0, 1]);
        assert_eq!(position_of(UNDO, &[], &undo).unwrap(), b"\0\0\0\x07ab");
    }
}
