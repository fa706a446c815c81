//! Encodes pending rows as column leaves, several in parallel. The leaves do not depend on how many threads there are.

use crate::pages::assemble::Assembler;
use crate::pages::codec::PageCodec;
use crate::pages::leaf::column;
use crate::pages::leaf::packed::Packing;
use crate::pages::page::Header;
use orrery_base::task::SubTaskBody;
use orrery_base::{Cx, Result, TreeId};
use orrery_column::{Block, RowFormat};
use std::ops::Range;
use std::sync::Arc;

/// Bytes of a column leaf, at most: a point read that misses the pool reads them all.
pub(super) const LEAF_BYTES_MAX: usize = (256 << 10) - 256;
/// A leaf is packed if that saves this part of its units. Less would not pay for unpacking it.
const SAVED_SHARE_MIN: u64 = 16;

#[derive(Clone)]
pub(super) struct LeafEncoder {
    pub tree: TreeId,
    pub format: RowFormat,
    pub codec: PageCodec,
    pub rewrite_count: usize,
    /// Fewer rows make no leaf.
    pub row_count_min: usize,
    pub may_chunk: bool,
    /// For the simulator, whose leaves are too small to gain by it.
    pub always_packs: bool,
}

pub(super) struct EncodedLeaf {
    pub header: Header,
    pub payload: Vec<u8>,
    pub packing: Packing,
    pub block_bytes: usize,
}

impl LeafEncoder {
    /// A leaf for each range of the pending rows, which ends early at a row that does not fit it.
    pub(super) async fn encode_all(
        self,
        cx: &Cx,
        pending: &mut Assembler,
        ranges: &[Range<usize>],
    ) -> Result<Vec<Option<EncodedLeaf>>> {
        if let [only] = ranges {
            return Ok(vec![self.encode(pending, only.clone())]);
        }
        let shared = Arc::new(std::mem::replace(pending, Assembler::new(0, 0)));
        let part = |range: &Range<usize>| -> SubTaskBody<_> {
            let (encoder, pending, range) = (self.clone(), shared.clone(), range.clone());
            Box::new(move |_| Box::pin(async move { Ok(encoder.encode(&pending, range)) }))
        };
        let leaves = cx.join(ranges.iter().map(part).collect()).await;
        *pending = Arc::into_inner(shared).expect("the sub-tasks have ended");
        leaves
    }

    fn encode(&self, pending: &Assembler, range: Range<usize>) -> Option<EncodedLeaf> {
        let first = pending.inline_row(range.start)?.value;
        let format = self.format.of_row(first)?;
        let mut rows = Vec::with_capacity(range.len());
        rows.extend(
            range.map_while(|it| pending.inline_row(it).filter(|it| format.accepts(first, it.value))),
        );
        if rows.len() < self.row_count_min {
            return None;
        }
        let block = orrery_column::encode(&format, &rows);
        let block_bytes = block.len();
        let (packing, payload) = self.pack(&block).unwrap_or((Packing::None, block));
        let header = column::header(self.tree.0, &rows, &payload, self.rewrite_count);
        Some(EncodedLeaf { header, payload, packing, block_bytes })
    }

    fn pack(&self, block: &[u8]) -> Option<(Packing, Vec<u8>)> {
        if block.len() > LEAF_BYTES_MAX {
            return None;
        }
        // A leaf of one unit is read whole anyway.
        if self.may_chunk && (self.always_packs || self.codec.units_for(block.len()) > 1) {
            return Some((Packing::Chunks, orrery_column::chunk(Block::new(block))));
        }
        let packed = orrery_column::pack(Block::new(block));
        let [before, after] = [block.len(), packed.len()].map(|it| self.codec.units_for(it));
        (self.always_packs || after + before.div_ceil(SAVED_SHARE_MIN) <= before)
            .then_some((Packing::Whole, packed))
    }
}
