//! The keys and values of a vector index, and reading them through the cache.

use super::definition::Definition;
use super::runtime::VectorRuntime;
use crate::methods::{IndexAccess, RowKey};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::kv::{self, Flow, KeyRange, ReadMode, RowRef, RowSink};
use orrery_base::task::lock;
use orrery_base::{Error, Result, stored};
use std::sync::Arc;

/// The first byte of a key.
pub(super) const DIRECTORY: u8 = 1;
pub(super) const CODEBOOK: u8 = 2;
pub(super) const CENTROID: u8 = 3;
pub(super) const SEGMENT: u8 = 4;
pub(super) const REMOVED: u8 = 5;
pub(super) const ADDED: u8 = 6;

/// Describes all but the pending entries. It is stored after a hash of its bytes.
#[derive(Clone, Default)]
pub struct Directory {
    /// By id.
    pub(super) segments: Vec<Segment>,
    /// Chained over all changes of centroids and codebook.
    pub(super) model_hash: u64,
    /// The members after the last build, and how many came or went since that and since the last measurement.
    pub(super) built_count: usize,
    pub(super) changed_count: usize,
    pub(super) unmeasured_count: usize,
    /// By growing effort.
    pub(super) measurements: Vec<Measurement>,
    pub(super) was_measured_with_queries: bool,
}
stored!(Directory {
    segments,
    model_hash,
    built_count,
    changed_count,
    unmeasured_count,
    measurements,
    was_measured_with_queries
});

/// A list or a graph, stored in numbered chunks.
#[derive(Clone, Copy, Default)]
pub(super) struct Segment {
    pub(super) id: u32,
    /// Chained over the chunks.
    pub(super) hash: u64,
    pub(super) chunk_count: u32,
    pub(super) member_count: usize,
}
stored!(Segment { id, hash, chunk_count, member_count });

#[derive(Clone, Copy)]
pub(super) struct Measurement {
    /// Probes, or `ef_search`.
    pub(super) effort: usize,
    /// In ten-thousandths: the mean, and the lower end of its confidence interval.
    pub(super) recall: u32,
    pub(super) recall_min: u32,
}
stored!(Measurement { effort, recall, recall_min });

/// A vector that a row has or had.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(crate) row: RowKey,
    pub(crate) fingerprint: u32,
}

impl Member {
    pub(super) fn new(row_key: &[u8], vector: &[u8]) -> Self {
        Member { row: RowKey::new(row_key), fingerprint: fingerprint(vector) }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Member>() - size_of::<RowKey>() + self.row.memory_bytes()
    }
}

impl Stored for Member {
    fn put(&self, out: &mut Vec<u8>) {
        let row = self.row.to_vec();
        (self.fingerprint, row.len()).put(out);
        out.extend(row);
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        let (fingerprint, length): (u32, usize) = Stored::take(input)?;
        Some(Member { row: RowKey::new(input.split_off(..length)?), fingerprint })
    }
}

impl Directory {
    pub fn member_count(&self) -> usize {
        self.segments.iter().map(|it| it.member_count).fold(0, usize::saturating_add)
    }

    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }
}

pub(crate) fn fingerprint(vector: &[u8]) -> u32 {
    hash64(0, vector) as u32
}

/// The row's key in that of a pending entry.
pub(super) fn pending_row(key: &[u8]) -> Result<&[u8]> {
    key.get(1..key.len().saturating_sub(8)).ok_or_else(damaged)
}

pub(super) fn key_of(kind: u8, numbers: &[u32]) -> Vec<u8> {
    std::iter::once(kind).chain(numbers.iter().flat_map(|it| it.to_be_bytes())).collect()
}

pub(super) fn damaged() -> Error {
    Error::corrupt("a vector index cannot be read").with_hint("REINDEX builds it anew.")
}

/// A vector index, as a transaction sees it.
pub struct VectorIndex<'a> {
    pub(super) at: IndexAccess<'a>,
    pub(super) runtime: &'a VectorRuntime,
    pub(super) mode: ReadMode,
    pub(super) definition: Definition,
    pub directory: Arc<Directory>,
}

impl<'a> VectorIndex<'a> {
    pub async fn open(at: IndexAccess<'a>, runtime: &'a VectorRuntime, mode: ReadMode) -> Result<Self> {
        let definition = Definition::of(at.table, at.index)?;
        let index = VectorIndex { at, runtime, mode, definition, directory: Arc::default() };
        let mut found = Some(index.directory.clone());
        kv::lookup(at.cx, at.txn, at.tree(), &[DIRECTORY], mode, &mut |value| {
            found = index.directory_in(value)
        })
        .await?;
        Ok(VectorIndex { directory: found.ok_or_else(damaged)?, ..index })
    }

    fn directory_in(&self, value: &[u8]) -> Option<Arc<Directory>> {
        let (hash, bytes) = value.split_first_chunk()?;
        let name = (DIRECTORY, 0, u64::from_le_bytes(*hash));
        self.cached(name).or_else(|| Some(self.keep(name, 2 * bytes.len(), Directory::from_bytes(bytes)?)))
    }

    /// The part of this kind, id and hash.
    pub(super) fn cached<T: Send + Sync + 'static>(
        &self,
        (kind, id, hash): (u8, u32, u64),
    ) -> Option<Arc<T>> {
        lock(&self.runtime.cache).get((self.at.tree(), kind, id), hash ^ self.salt())?.downcast().ok()
    }

    pub(super) fn keep<T: Send + Sync + 'static>(
        &self,
        (kind, id, hash): (u8, u32, u64),
        byte_count: usize,
        part: T,
    ) -> Arc<T> {
        let (part, slot) = (Arc::new(part), (self.at.tree(), kind, id));
        lock(&self.runtime.cache).put(
            slot,
            hash ^ self.salt(),
            part.clone(),
            byte_count + 256,
            self.runtime.cache_bytes(),
        );
        part
    }

    /// After a rollback another index may get the same tree, and decode the same bytes otherwise.
    fn salt(&self) -> u64 {
        let Definition { space, dimensions, .. } = self.definition;
        (dimensions as u64) << 8 | (space.encoding as u64) << 4 | space.metric as u64
    }

    pub(super) async fn read_segment(&self, segment: &Segment) -> Result<Vec<u8>> {
        let (mut bytes, mut hash) = (Vec::new(), 0);
        self.each_entry(&key_of(SEGMENT, &[segment.id]), self.mode, &mut |chunk| {
            hash = hash64(hash, chunk.value);
            bytes.extend_from_slice(chunk.value);
        })
        .await?;
        if hash == segment.hash { Ok(bytes) } else { Err(damaged()) }
    }

    pub(super) async fn members(&self, segment: &Segment) -> Result<Vec<Member>> {
        Ok(if self.definition.is_graph {
            self.graph(segment).await?.members.clone()
        } else {
            self.list(segment).await?.members.clone()
        })
    }

    /// How many entries say that a vector was added, and how many that one was removed.
    pub async fn pending_counts(&self) -> Result<[usize; 2]> {
        let mut counts = [0; 2];
        for (kind, count) in [ADDED, REMOVED].into_iter().zip(&mut counts) {
            self.each_entry(&[kind], ReadMode::Snapshot, &mut |_| *count += 1).await?;
        }
        Ok(counts)
    }

    /// Visits entries in place.
    pub(super) async fn each_entry(
        &self,
        prefix: &[u8],
        mode: ReadMode,
        visit: &mut (dyn FnMut(&RowRef<'_>) + Send),
    ) -> Result<()> {
        let (mut scan, mut sink) =
            (self.at.txn.scan(self.at.tree(), KeyRange::prefix(prefix), mode, false)?, Visitor(visit));
        while scan.next_batch(self.at.cx, &mut sink).await? {}
        Ok(())
    }
}

struct Visitor<'a>(&'a mut (dyn FnMut(&RowRef<'_>) + Send));

impl RowSink for Visitor<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        rows.iter().for_each(&mut *self.0);
        Ok(Flow::More)
    }
}
