//! Frozen layers as one sorted run on the disk (see [`crate::flush`]). It is a piece whose versions have the timestamps of their commits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use orrery_base::{Cx, Result, Timestamp, TreeId, injected_bug};

use super::{Span, SpilledPiece, encode_version};
use crate::mem::filter::Filter;
use crate::mem::merge::MergedRun;
use crate::mem::view::Layer;
use crate::mem::{Footprint, key_hash};
use crate::pages::{PageStore, RunCursor, RunEntry};

pub struct FlushedRun {
    pub piece: Arc<SpilledPiece>,
    /// None of its commits is later.
    pub newest: Timestamp,
}

impl FlushedRun {
    /// The layers are in memory, newest first. Errors: as [`PageStore::spill`].
    pub async fn write(
        pages: &Arc<PageStore>,
        cx: &Cx,
        layers: &[Arc<Layer>],
        newest: Timestamp,
    ) -> Result<FlushedRun> {
        let keys_of = |layer: &Arc<Layer>| {
            layer.trees().into_iter().map(|tree| layer.entry_count(tree) as usize).sum::<usize>()
        };
        let key_count = layers.iter().map(keys_of).sum();
        let mut run = AllVersions {
            merged: MergedRun::new(layers.to_vec()),
            versions: Vec::new(),
            // The false positives of all runs add up.
            filter: Filter::with_capacity(2 * key_count),
            spans: BTreeMap::new(),
            forgets_older: injected_bug!(cx.hooks(), FlushForgetsVersions),
        };
        run.settle();
        let piece = SpilledPiece {
            trees: pages.spill(cx, &mut run).await?,
            filter: Some(run.filter),
            spans: run.spans,
            footprint: FlushedRun::footprint_of(layers),
            key_count,
            scanned_unit_count: AtomicU64::new(0),
            // Only a transaction's own pieces are rolled back or merged in tiers.
            marks: (0, 0),
            tier: 0,
            value_bytes_max: 0,
        };
        Ok(FlushedRun { piece: Arc::new(piece), newest })
    }

    pub fn footprint_of(layers: &[Arc<Layer>]) -> Footprint {
        let mut footprint = Footprint::default();
        layers.iter().for_each(|layer| footprint += layer.footprint());
        footprint
    }

    /// Bytes of memory taken.
    pub fn byte_count(&self) -> u64 {
        self.piece.byte_count() as u64
    }

    pub fn scanned_unit_count(&self) -> u64 {
        self.piece.scanned_unit_count.load(Relaxed)
    }
}

/// Each key of some layers with all its versions (FLUSH2).
struct AllVersions {
    merged: MergedRun,
    versions: Vec<u8>,
    filter: Filter,
    spans: BTreeMap<TreeId, Span>,
    forgets_older: bool,
}

impl AllVersions {
    fn settle(&mut self) {
        assert!(!self.merged.needs_io(), "only layers in memory are flushed");
        let Some(RunEntry { tree, key, timestamp, value }) = self.merged.entry() else { return };
        self.versions.clear();
        encode_version(&mut self.versions, timestamp, value);
        if !self.forgets_older {
            self.merged.older(&mut |timestamp, value| encode_version(&mut self.versions, timestamp, value));
        }
        self.filter.insert(key_hash(tree, key));
        let span = self.spans.entry(tree).or_insert_with(|| Span {
            least: key.to_vec(),
            greatest: Vec::new(),
            is_plain: false,
        });
        key.clone_into(&mut span.greatest);
    }
}

impl RunCursor for AllVersions {
    fn entry(&self) -> Option<RunEntry<'_>> {
        self.merged.entry().map(|newest| RunEntry { value: Some(&self.versions), ..newest })
    }

    fn advance(&mut self) {
        self.merged.advance();
        self.settle();
    }
}
