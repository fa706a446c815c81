//! What SQL, the store and the shards agree on (docs/operating/sharding.md).
//!
//! Each key of a sharded tree has a *position*: its key space, then the key itself or the hash of its shard key. A shard holds a [`Span`]
//! of positions. Trees of one key space are colocated.

use crate::codec::Bytes;
use crate::kv::{KeyRange, ReadMode, RowLock, Scan, Transaction, prefix_end};
use crate::time::Micros;
use crate::{BoxFuture, Cx, Error, Result, TreeId, stored};
use std::ops::Bound;
use std::sync::Arc;

pub type Position = Vec<u8>;

/// From `start` up to, and without, `end`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Span {
    pub start: Position,
    pub end: Position,
}

stored!(Span { start, end });

impl Span {
    pub fn all() -> Span {
        Span { start: Vec::new(), end: vec![0xff; 4] }
    }

    pub fn point(position: Position) -> Span {
        Span { end: [&position[..], &[0]].concat(), start: position }
    }

    pub fn is_empty(&self) -> bool {
        self.start >= self.end
    }

    pub fn contains(&self, position: &[u8]) -> bool {
        *self.start <= *position && *position < *self.end
    }

    pub fn covers(&self, other: &Span) -> bool {
        self.start <= other.start && other.end <= self.end
    }

    pub fn intersection(&self, other: &Span) -> Option<Span> {
        let (start, end) = ((&self.start).max(&other.start), (&self.end).min(&other.end));
        (start < end).then(|| Span { start: start.clone(), end: end.clone() })
    }

    /// `other` is adjacent, or this one is empty.
    #[must_use]
    pub fn with(&self, other: &Span) -> Span {
        if self.is_empty() {
            return other.clone();
        }
        assert!(self.end == other.start || other.end == self.start, "a shard has no gap");
        Span { start: (&self.start).min(&other.start).clone(), end: (&self.end).max(&other.end).clone() }
    }

    /// `other` lies at one of its ends.
    #[must_use]
    pub fn without(&self, other: &Span) -> Span {
        assert!(
            self.covers(other) && (self.start == other.start || self.end == other.end),
            "a shard has no gap"
        );
        match self.end == other.end {
            true => Span { start: self.start.clone(), end: other.start.clone() },
            false => Span { start: other.end.clone(), end: self.end.clone() },
        }
    }
}

/// How the keys of a tree get their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheme {
    /// Below `u32::MAX`.
    pub space: u32,
    pub is_hashed: bool,
    /// The bytes of each column of the shard key, which leads the key. `None` stands for a column that ends with two zero bytes.
    /// Without columns, the whole key is the shard key.
    pub widths: Vec<Option<usize>>,
}

stored!(Scheme { space, is_hashed, widths });

impl Scheme {
    /// `None` if `key` does not begin with a whole one.
    pub fn shard_key<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let mut end = 0;
        for width in &self.widths {
            end += width.or_else(|| Some(key.get(end..)?.windows(2).position(|it| it == [0, 0])? + 2))?;
        }
        key.get(..end).filter(|_| end > 0)
    }

    pub fn hash(&self, key: &[u8]) -> u32 {
        crate::hash::hash64(0, self.shard_key(key).unwrap_or(key)) as u32
    }

    pub fn position(&self, key: &[u8]) -> Position {
        if self.is_hashed { self.position_of(&self.hash(key).to_be_bytes()) } else { self.position_of(key) }
    }

    /// `rest` is a hash or a key.
    pub fn position_of(&self, rest: &[u8]) -> Position {
        [&self.space.to_be_bytes(), rest].concat()
    }

    /// Contains the positions of all keys in the range.
    pub fn span(&self, range: &KeyRange) -> Span {
        let whole = Span { start: self.position_of(&[]), end: (self.space + 1).to_be_bytes().into() };
        let first = match &range.start {
            Bound::Included(key) | Bound::Excluded(key) => &key[..],
            Bound::Unbounded => &[],
        };
        if self.is_hashed {
            let has_no_other = |prefix: &&[u8]| match &range.end {
                Bound::Included(last) | Bound::Excluded(last) if last.starts_with(prefix) => true,
                end => *end == prefix_end(prefix),
            };
            return self
                .shard_key(first)
                .filter(has_no_other)
                .map_or(whole, |it| Span::point(self.position(it)));
        }
        let end = match &range.end {
            Bound::Included(key) => Span::point(self.position(key)).end,
            Bound::Excluded(key) => self.position(key),
            Bound::Unbounded => whole.end,
        };
        Span { start: self.position(first), end }
    }
}

/// Where the rows of a sharded tree are. It never changes: a table that is sharded in another way gets new trees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardedTree {
    /// Its number in the shards, which is never used again.
    pub number: u32,
    pub scheme: Scheme,
}

stored!(ShardedTree { number, scheme });

/// A change of the shard map, by a user or by the balancer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardAction {
    Split {
        at: Position,
    },
    /// Removes the boundary there.
    Merge {
        at: Position,
    },
    /// Without `from` it adds a replica. From a node to itself it replaces the replica's files.
    Move {
        shard: u64,
        from: Option<u16>,
        to: u16,
    },
    Lead {
        shard: u64,
        node: u16,
    },
    Drain {
        node: u16,
        is_on: bool,
    },
    Revert {
        decision: u64,
    },
    /// Sets how many replicas each shard is to have. `None` stands for the default.
    SetReplicaCount {
        count: Option<usize>,
    },
    /// Removes a replica without a replacement, or calls a move to that node off.
    Remove {
        shard: u64,
        node: u16,
    },
    /// Founds a shard that has lost its majority anew from one replica, by default the one with the longest log.
    Recover {
        shard: u64,
        node: Option<u16>,
    },
    /// Replaces a shard that has lost its majority by an empty one.
    Abandon {
        shard: u64,
    },
    /// Lets the balancer merge at a boundary that a split by a user has pinned.
    Unpin {
        at: Position,
    },
}

stored!(enum ShardAction {
    1 = Split { at }, 2 = Merge { at }, 3 = Move { shard, from, to }, 4 = Lead { shard, node }, 5 = Drain { node, is_on },
    6 = Revert { decision }, 7 = SetReplicaCount { count }, 8 = Remove { shard, node }, 9 = Recover { shard, node },
    10 = Abandon { shard }, 11 = Unpin { at },
});

impl ShardAction {
    /// Whether release 0.1.0 knows the action.
    pub fn is_of_first_release(&self) -> bool {
        use ShardAction::*;
        match self {
            Split { .. } | Merge { .. } | Move { .. } | Lead { .. } | Drain { .. } | Revert { .. } => true,
            SetReplicaCount { .. } | Remove { .. } | Recover { .. } | Abandon { .. } | Unpin { .. } => false,
        }
    }
}

/// An action that was taken (L7).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardDecision {
    pub id: u64,
    pub time: Micros,
    pub action: ShardAction,
    pub reason: String,
    /// What reverts it.
    pub inverse: Option<ShardAction>,
}

stored!(ShardDecision { id, time, action, reason, inverse });

/// A shard, as its leader last reported it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardStatus {
    pub id: u64,
    pub span: Span,
    pub replicas: Vec<u16>,
    pub leader: Option<u16>,
    pub bytes: u64,
    pub operations_per_second: u64,
    pub is_changing: bool,
}

stored!(ShardStatus { id, span, replicas, leader, bytes, operations_per_second, is_changing });

/// A filter, a partial aggregate, a top-N sort or a join, for shards to run over the rows of a scan. A shard may also send its rows as they are.
#[derive(Clone, Debug)]
pub struct Pushdown {
    /// Only the executor reads it.
    pub program: Bytes,
    /// What becomes of a row depends on other rows, so the output cannot be merged with the transaction's own writes.
    pub combines_rows: bool,
    pub needs_order: bool,
    /// The tree in which the program looks up a row for each of the scan's.
    pub joined: Option<TreeId>,
}

stored!(Pushdown { program, combines_rows, needs_order; joined });

/// What a [`Pushdown`] makes of some rows: the places of those that are left, in order, with their new values if any.
pub type PushdownOutput = Vec<(usize, Option<Vec<u8>>)>;

/// A row lock that a statement is about to take.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WantedLock {
    pub tree: TreeId,
    pub key: Vec<u8>,
    pub mode: RowLock,
}

/// The part of a transaction that knows of shards.
pub trait Sharding: Send + Sync {
    /// `None` for a tree that every node has.
    fn sharded_tree(&self, tree: TreeId) -> Option<Arc<ShardedTree>>;

    /// Finds out which of a catalog's trees are sharded. It must precede their use.
    fn load_sharded_trees<'a>(
        &'a self,
        cx: &'a Cx,
        mode: ReadMode,
        trees: Vec<TreeId>,
    ) -> BoxFuture<'a, Result<()>>;

    /// Moves the rows of a tree that nobody else uses yet to the shards. Errors: 55000 outside a cluster, 57P03.
    fn shard_tree<'a>(&'a self, cx: &'a Cx, tree: TreeId, scheme: Scheme) -> BoxFuture<'a, Result<()>>;

    /// Writes rows straight into the shards of a tree that nobody else uses yet, so that they need no room on this node. Only dropping
    /// the tree undoes that. No key may be loaded twice. Errors: 54000, 57P03.
    fn load_rows<'a>(
        &'a self,
        cx: &'a Cx,
        tree: TreeId,
        rows: Vec<(Vec<u8>, Vec<u8>)>,
    ) -> BoxFuture<'a, Result<()>>;

    /// Copies trees of a table to the shards while others write to them, then takes its `AccessExclusive` lock and copies the rest. It leaves out
    /// the trees that cannot be copied in this way. Errors: as [`Sharding::shard_tree`], and those of locks.
    fn copy_and_lock<'a>(
        &'a self,
        cx: &'a Cx,
        table: TreeId,
        trees: Vec<(TreeId, Scheme)>,
    ) -> BoxFuture<'a, Result<Vec<(TreeId, ShardedTree)>>>;

    /// Makes such a copy the rows of a new tree.
    fn adopt_copy(&self, tree: TreeId, copy: ShardedTree) -> Result<()>;

    /// Scans a snapshot, as [`crate::kv::Transaction::scan`] does.
    fn scan_with(
        &self,
        tree: TreeId,
        range: KeyRange,
        reverse: bool,
        pushdown: &Pushdown,
    ) -> Result<Box<dyn Scan>>;

    /// Takes the locks on sharded rows that are free, with one round trip, and returns whether it has all. The transaction keeps one only
    /// if the statement then asks for it. Until then, any wait for another lock gives it back, and so does the statement's end.
    fn lock_ahead<'a>(&'a self, cx: &'a Cx, wanted: Vec<WantedLock>) -> BoxFuture<'a, Result<bool>>;

    /// Whether a lock that was taken ahead has not been given back.
    fn is_locked_ahead(&self, wanted: &WantedLock) -> Result<bool>;

    /// Gives back the locks that the current statement has taken ahead, and has not asked for since.
    fn give_back_unclaimed(&self);

    /// Waits until a split or merge is done, and until another action has begun. No rollback undoes it. Errors: 55000, 22023, 57P03.
    fn change_shards<'a>(&'a self, cx: &'a Cx, action: ShardAction) -> BoxFuture<'a, Result<()>>;
}

/// Takes the locks of a few rows with one round trip, and keeps them if all are free. Returns whether they were.
pub async fn lock_at_once(cx: &Cx, txn: &dyn Transaction, wanted: Vec<WantedLock>) -> Result<bool> {
    let sharding =
        txn.sharding().ok_or_else(|| Error::internal("a lock in a shard is wanted without shards"))?;
    let mut has_all = sharding.lock_ahead(cx, wanted.clone()).await?;
    for WantedLock { tree, key, mode } in &wanted {
        has_all = has_all && txn.try_lock(*tree, key, *mode)?;
    }
    Ok(has_all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_span_of_a_range_has_all_its_keys() {
        let keys = Vec::from_iter((0..=3).flat_map(|len| {
            (0..3_usize.pow(len))
                .map(move |it| Vec::from_iter((0..len).map(|at| [0, 1, 0xff][it / 3_usize.pow(at) % 3])))
        }));
        let bounds = keys.iter().flat_map(|it| [Bound::Included(it.clone()), Bound::Excluded(it.clone())]);
        let bounds = Vec::from_iter(bounds.chain([Bound::Unbounded]));
        for (is_hashed, widths) in
            [(false, vec![]), (true, vec![]), (true, vec![Some(1), Some(1)]), (true, vec![None])]
        {
            let scheme = Scheme { space: 7, is_hashed, widths };
            for (start, end) in
                bounds.iter().flat_map(|start| bounds.iter().map(move |end| (start.clone(), end.clone())))
            {
                let range = KeyRange { start, end };
                let span = scheme.span(&range);
                assert!(
                    keys.iter().all(|it| !range.contains(it) || span.contains(&scheme.position(it))),
                    "{scheme:?} {range:?}"
                );
            }
        }
    }

    #[test]
    fn a_whole_shard_key_names_one_position() {
        let scheme = Scheme { space: 7, is_hashed: true, widths: vec![Some(2), None] };
        assert_eq!(
            scheme.span(&KeyRange::prefix(b"ab\x01c\0\0")),
            Span::point(scheme.position(b"ab\x01c\0\0rest"))
        );
    }
}
