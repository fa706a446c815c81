//! Checkpoint metadata: bytes of the store's owner that each checkpoint stores in a tree of their own. They
//! are not logged, have no history and never trigger a checkpoint. A crash resets them to the last
//! checkpoint, and a database that is only read stays unchanged.
//!
//! In the tree, key n (u32, big-endian) holds the n-th slice of [`PIECE_BYTES`].

use crate::options::TxnOptions;
use crate::pages::{RunCursor, RunEntry};
use crate::store::Store;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, Transaction};
use orrery_base::limits::INLINE_VALUE_BYTES_MAX;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use std::sync::Arc;

/// Four fill a leaf of the smallest unit.
const PIECE_BYTES: usize = 1984;
const _: () = assert!(PIECE_BYTES <= INLINE_VALUE_BYTES_MAX);

/// The source of checkpoint metadata. Only one checkpoint calls it at a time.
pub trait CheckpointMetadata: Send + Sync {
    /// The tree that stores the bytes.
    fn tree(&self) -> TreeId;

    /// Returns all the bytes, or `None` if the stored ones are still good.
    fn changed_bytes(&self) -> Option<Vec<u8>>;

    /// What [`CheckpointMetadata::changed_bytes`] gave last is durable.
    fn written(&self);
}

impl Store {
    /// Checkpoints ask this one from now on.
    ///
    /// # Panics
    /// When there is one already.
    pub fn set_checkpoint_metadata(&self, checkpoint_metadata: Arc<dyn CheckpointMetadata>) {
        assert!(
            self.checkpoint_metadata.set(checkpoint_metadata).is_ok(),
            "a store has one source of checkpoint metadata"
        );
    }

    /// What a checkpoint wrote last; nothing if none did. Suspends for pages. Errors: XX001, disk errors.
    pub async fn read_checkpoint_metadata(self: &Arc<Self>, cx: &Cx, tree: TreeId) -> Result<Vec<u8>> {
        let txn = self.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
        txn.begin_statement()?;
        let pieces = kv::rows_of(cx, &*txn, tree, KeyRange::all(), ReadMode::Snapshot).await?;
        Ok(pieces.into_iter().flat_map(|(_, piece)| piece).collect())
    }
}

/// The bytes as rows for a merge.
pub(crate) struct MetadataRun<'a> {
    tree: TreeId,
    rest: &'a [u8],
    key: [u8; 4],
}

impl<'a> MetadataRun<'a> {
    pub(crate) fn new(tree: TreeId, bytes: &'a [u8]) -> Self {
        assert!(!crate::pages::is_history(tree), "{tree} belongs to the history");
        MetadataRun { tree, rest: bytes, key: [0; 4] }
    }
}

impl RunCursor for MetadataRun<'_> {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let piece = self.rest.chunks(PIECE_BYTES).next()?;
        Some(RunEntry { tree: self.tree, key: &self.key, timestamp: Timestamp::ZERO, value: Some(piece) })
    }

    fn advance(&mut self) {
        self.rest = self.rest.get(PIECE_BYTES..).unwrap_or_default();
        self.key = (u32::from_be_bytes(self.key) + 1).to_be_bytes();
    }
}
