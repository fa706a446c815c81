//! Keys, the names of transactions, and what a transaction holds on a key.

use orrery_base::codec::Bytes;
use orrery_base::kv::RowLock;
use orrery_base::sharding::{Position, ShardedTree, Span};
use orrery_base::{Timestamp, stored};
use orrery_store::NodeNumber;
use std::cmp::Ordering;

/// A key that knows its position, so that a shard needs no catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub(crate) tree: u32,
    pub(crate) bytes: Bytes,
    pub(crate) route: Route,
}

stored!(Key { tree, bytes, route });

/// What turns the bytes of a key into its position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    space: u32,
    hash: Option<[u8; 4]>,
    shard_key_bytes: u16,
}

stored!(Route { space, hash, shard_key_bytes });

impl Route {
    pub fn position(self, key: &[u8]) -> Position {
        [&self.space.to_be_bytes(), self.hash_or(key)].concat()
    }

    /// Compares the key's position with another, without building it.
    pub fn compare(self, key: &[u8], other: &[u8]) -> Ordering {
        let space = self.space.to_be_bytes();
        let (other_space, other_rest) = other.split_at(other.len().min(space.len()));
        space[..].cmp(other_space).then_with(|| self.hash_or(key).cmp(other_rest))
    }

    pub fn is_in(self, key: &[u8], span: &Span) -> bool {
        self.compare(key, &span.start).is_ge() && self.compare(key, &span.end).is_lt()
    }

    /// The first position of the key's shard key. A split there keeps colocated rows together.
    pub fn boundary(self, key: &[u8]) -> Position {
        self.position(key.get(..self.shard_key_bytes.into()).unwrap_or(key))
    }

    fn hash_or<'a>(&'a self, key: &'a [u8]) -> &'a [u8] {
        self.hash.as_ref().map_or(key, |hash| hash)
    }
}

impl Key {
    pub fn new(ShardedTree { number, scheme }: &ShardedTree, key: &[u8]) -> Key {
        let route = Route {
            space: scheme.space,
            hash: scheme.is_hashed.then(|| scheme.hash(key).to_be_bytes()),
            shard_key_bytes: scheme.shard_key(key).unwrap_or(key).len().try_into().unwrap_or(u16::MAX),
        };
        Key { tree: *number, bytes: Bytes(key.into()), route }
    }

    pub fn position(&self) -> Position {
        self.route.position(&self.bytes)
    }

    pub(crate) fn is_in(&self, span: &Span) -> bool {
        self.route.is_in(&self.bytes, span)
    }

    /// A search key that orders before the real key with these bytes, and after all lower ones.
    pub(crate) fn before(tree: u32, bytes: &[u8]) -> Key {
        Key { tree, bytes: Bytes(bytes.into()), route: Route::default() }
    }
}

/// One start of a node: a random number, with the node's number in its low bits.
pub(crate) type Process = u64;

/// The name of a transaction or a lease among those that run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    pub process: Process,
    pub number: u64,
}

stored!(Owner { process, number });

impl Owner {
    pub fn node(self) -> NodeNumber {
        self.process as NodeNumber
    }
}

/// The bytes of an id order by `start`, so garbage collection deletes a prefix of the commit decisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TxnId {
    pub start: Timestamp,
    pub owner: Owner,
}

stored!(TxnId { start, owner });

/// The participant that logs a transaction's commit decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Primary {
    Metadata {},
    /// Whichever shard has this position.
    Shard {
        position: Position,
    },
}

stored!(enum Primary { 0 = Metadata {}, 1 = Shard { position } });

/// The outcome of a transaction (SHARD1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Abort {},
    Commit { time: Timestamp },
}

stored!(enum Decision { 0 = Abort {}, 1 = Commit { time } });

impl Decision {
    pub const ABORT: Decision = Decision::Abort {};

    pub fn of(commit_time: Option<Timestamp>) -> Decision {
        commit_time.map_or(Decision::ABORT, |time| Decision::Commit { time })
    }

    pub fn commit_time(self) -> Option<Timestamp> {
        match self {
            Decision::Abort {} => None,
            Decision::Commit { time } => Some(time),
        }
    }
}

/// A row lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    /// Counts the transaction's requests from 1, so that a late release does not meet a later lock.
    pub request: u64,
    pub mode: RowLock,
    /// The token differs if the lock was lost and a repeated request got it again (SHARD4).
    pub token: u64,
}

stored!(Grant { request, mode, token });

/// All that a committing transaction has of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    /// The ordinal is unique among the transaction's items.
    pub ordinal: u64,
    pub key: Key,
    /// `Some(None)` deletes the row.
    pub write: Option<Option<Bytes>>,
    pub grants: Vec<Grant>,
}

stored!(Item { ordinal, key, write, grants });

impl Item {
    /// An item that only leads a request to the key's shard.
    pub fn naming(key: Key) -> Item {
        Item { ordinal: 0, key, write: None, grants: Vec::new() }
    }
}

/// A write that ROLLBACK TO can still undo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MarkedWrite {
    pub mark: u32,
    /// `None` deletes the row.
    pub value: Option<Bytes>,
}

stored!(MarkedWrite { mark, value });

/// All that a running transaction has of one key, on its way out of the coordinator's memory.
#[derive(Clone, Debug)]
pub(crate) struct StagedItem {
    /// The ordinal is unique among all items that the transaction stages.
    pub ordinal: u64,
    pub key: Key,
    /// The oldest write comes first.
    pub writes: Vec<MarkedWrite>,
    pub locks: Vec<MarkedGrant>,
}

stored!(StagedItem { ordinal, key, writes, locks });

impl StagedItem {
    pub fn grants(&self) -> Vec<Grant> {
        self.locks.iter().map(|lock| lock.grant).collect()
    }
}

/// A lock, with the mark at which it was taken.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MarkedGrant {
    pub mark: u32,
    pub grant: Grant,
}

stored!(MarkedGrant { mark, grant });

/// A rollback of staged writes or locks: of those from a mark on that were staged up to a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rollback {
    pub from_mark: u32,
    pub through_flush: u32,
}

stored!(Rollback { from_mark, through_flush });

impl Rollback {
    pub fn undoes(&self, mark: u32, flush: u32) -> bool {
        mark >= self.from_mark && flush <= self.through_flush
    }
}

/// About the bytes of one message or one commit in a shard.
pub(crate) const BATCH_BYTES: usize = 256 << 10;
/// What an item takes in a message beside its key and its values.
const ITEM_OVERHEAD_BYTES: usize = 64;

/// Something that is sent to the shard of its key, in batches.
pub(crate) trait Keyed: Clone + Send + Sync {
    fn key(&self) -> &Key;
    fn byte_count(&self) -> usize;
}

impl Keyed for Item {
    fn key(&self) -> &Key {
        &self.key
    }

    fn byte_count(&self) -> usize {
        ITEM_OVERHEAD_BYTES + self.key.bytes.len() + self.write.as_ref().map_or(0, value_bytes)
    }
}

impl Keyed for StagedItem {
    fn key(&self) -> &Key {
        &self.key
    }

    fn byte_count(&self) -> usize {
        let written_bytes: usize = self.writes.iter().map(|write| value_bytes(&write.value)).sum();
        ITEM_OVERHEAD_BYTES + self.key.bytes.len() + written_bytes
    }
}

pub(crate) fn value_bytes(value: &Option<Bytes>) -> usize {
    value.as_ref().map_or(0, |value| value.len())
}

/// Takes about [`BATCH_BYTES`] from the front of `all`, and at least one element.
pub(crate) fn take_batch<T>(all: &mut impl Iterator<Item = T>, byte_count: impl Fn(&T) -> usize) -> Vec<T> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while bytes < BATCH_BYTES
        && let Some(next) = all.next()
    {
        bytes += byte_count(&next);
        batch.push(next);
    }
    batch
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::codec::Stored;
    use orrery_base::sharding::Scheme;

    #[test]
    fn a_key_compares_as_its_position_does() {
        let others: [&[u8]; 7] =
            [b"", b"\0\0", b"\0\0\0\x07", b"\0\0\0\x07a", b"\0\0\0\x07ab", b"\0\0\0\x07\xff", b"\0\0\0\x08"];
        for is_hashed in [false, true] {
            let tree =
                ShardedTree { number: 1000, scheme: Scheme { space: 7, is_hashed, widths: Vec::new() } };
            let key = Key::new(&tree, b"ab");
            for other in others {
                assert_eq!(key.route.compare(&key.bytes, other), key.position()[..].cmp(other), "{other:?}");
            }
        }
    }

    /// Release 0.1.0 has stored both as options.
    #[test]
    fn primaries_and_decisions_keep_their_bytes() {
        assert_eq!(Primary::Metadata {}.to_bytes(), None::<Position>.to_bytes());
        assert_eq!(Primary::Shard { position: vec![1, 2] }.to_bytes(), Some(vec![1_u8, 2]).to_bytes());
        for time in [None, Some(Timestamp(9))] {
            assert_eq!(Decision::of(time).to_bytes(), time.to_bytes());
        }
    }
}
