//! Keys, and what a transaction holds on them.

use orrery_base::codec::Bytes;
use orrery_base::kv::RowLock;
use orrery_base::sharding::{Position, ShardedTree};
use orrery_base::{Timestamp, stored};
use orrery_store::NodeNumber;

/// A key that knows its position, so that a shard needs no catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub(crate) tree: u32,
    pub(crate) bytes: Bytes,
    pub(crate) route: Route,
}

stored!(Key { tree, bytes, route });

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    space: u32,
    hash: Option<[u8; 4]>,
    shard_key_bytes: u16,
}

stored!(Route { space, hash, shard_key_bytes });

impl Route {
    pub fn position(self, key: &[u8]) -> Position {
        let mut position = Vec::with_capacity(8 + key.len());
        self.position_into(key, &mut position);
        position
    }

    pub fn position_into(self, key: &[u8], position: &mut Position) {
        position.clear();
        position.extend_from_slice(&self.space.to_be_bytes());
        position.extend_from_slice(self.hash.as_ref().map_or(key, |it| it));
    }

    /// The first position of the key's shard key. Splits there keep colocated rows together.
    pub fn boundary(self, key: &[u8]) -> Position {
        self.position(key.get(..self.shard_key_bytes.into()).unwrap_or(key))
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
        self.route.position(&self.bytes.0)
    }

    /// Orders before the real key with these bytes, and after all lower ones.
    pub(crate) fn before(tree: u32, bytes: &[u8]) -> Key {
        Key { tree, bytes: Bytes(bytes.into()), route: Route::default() }
    }
}

/// One start of a node: a random number, with the node's in its low bits.
pub(crate) type Process = u64;

/// A transaction among those that run.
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

/// Its bytes order by `start`, so garbage collection deletes a prefix of the verdicts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TxnId {
    pub start: Timestamp,
    pub owner: Owner,
}

stored!(TxnId { start, owner });

/// Where a transaction's verdict is logged; `None`: in the home.
pub(crate) type Anchor = Option<Position>;

/// The commit time, or `None` for an abort.
pub(crate) type Verdict = Option<Timestamp>;

/// A row lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    /// Counts the transaction's requests, so that a late release does not meet a later lock.
    pub request: u64,
    pub mode: RowLock,
    /// Differs if the lock was lost and a repeated request got it again (SHARD4).
    pub token: u64,
}

stored!(Grant { request, mode, token });

/// All that a committing transaction has of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    /// Unique among the transaction's items.
    pub ordinal: u64,
    pub key: Key,
    /// `Some(None)` deletes.
    pub write: Option<Option<Bytes>>,
    pub grants: Vec<Grant>,
}

stored!(Item { ordinal, key, write, grants });

/// About the bytes of one message or one commit in a shard.
pub(crate) const BATCH_BYTES: usize = 256 << 10;

impl Item {
    pub fn byte_count(&self) -> usize {
        64 + self.key.bytes.0.len() + self.write.iter().flatten().map(|it| it.0.len()).sum::<usize>()
    }
}

/// Takes about [`BATCH_BYTES`], and at least one.
pub(crate) fn take_batch<T>(all: &mut impl Iterator<Item = T>, byte_count: impl Fn(&T) -> usize) -> Vec<T> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while bytes < BATCH_BYTES
        && let Some(next) = all.next()
    {
        bytes += byte_count(&next);
        batch.push(next);
    }
    batch
}
