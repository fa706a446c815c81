//! Builds and maintains a vector index: what is due when, and the reads and writes that lists and graphs have in common.

use super::runtime::{PENDING_COUNT_MAX, Progress};
use super::storage::{
    ADDED, DIRECTORY, Directory, Member, REMOVED, SEGMENT, Segment, VectorIndex, damaged, key_of, pending_row,
};
use crate::methods::{BuildSource, IndexAccess, Reader, RowKey};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::kv::{self, KeyRange, ReadMode};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Result, buggify, injected_bug, probe};
use orrery_types::codec::RowLayout;
use orrery_types::encode::{self, OldRows};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Removed vectors leave the segments once they are one in so many: that takes a pass over all.
pub(super) const REMOVED_SHARE: usize = 8;
/// Recall is measured again once one vector in so many has changed.
const UNMEASURED_SHARE: usize = 8;
/// Four fit into a leaf.
const LIST_CHUNK_BYTES: usize = 1960;
/// Whole pages, with their head.
const GRAPH_CHUNK_BYTES: usize = (32 << 10) - 128;

pub(super) type Vectors = Vec<(Member, Vec<u8>)>;
/// The keys of the entries that say that a member was removed.
pub(super) type Removed = BTreeMap<Member, Vec<Vec<u8>>>;

/// What a step of maintenance did.
#[derive(Default)]
pub struct Maintenance {
    pub merged_count: usize,
    pub has_more: bool,
}

pub struct Builder<'a> {
    pub(super) index: VectorIndex<'a>,
    pub(super) source: BuildSource<'a>,
    layout: RowLayout,
    old_rows: OldRows,
}

impl Drop for Builder<'_> {
    fn drop(&mut self) {
        lock(&self.index.runtime.builds).remove(&self.index.at.tree());
    }
}

impl<'a> Builder<'a> {
    /// No other transaction may build or maintain the index meanwhile.
    pub async fn open(at: IndexAccess<'a>, source: BuildSource<'a>) -> Result<Self> {
        let index = VectorIndex::open(at, source.runtime, ReadMode::Current).await?;
        Ok(Builder { index, source, layout: encode::layout(at.table), old_rows: OldRows::of(at.table) })
    }

    /// Fills an empty tree.
    pub(super) async fn build(&mut self) -> Result<()> {
        if self.index.definition.is_graph {
            Box::pin(self.build_graphs()).await?
        } else {
            Box::pin(self.build_lists()).await?
        }
        self.directory().built_count = self.index.directory.member_count();
        self.begin_phase("building index: measuring recall");
        Box::pin(self.measure_recall()).await?;
        self.write_directory()
    }

    /// Does what is due, or with `is_thorough` what VACUUM asks for. The source is the transaction's own snapshot.
    pub async fn maintain(&mut self, is_thorough: bool) -> Result<Maintenance> {
        let (at, is_graph, member_count) =
            (self.index.at, self.index.definition.is_graph, self.index.directory.member_count());
        let is_thorough = is_thorough || buggify!(at.cx.hooks(), "vectors: few entries are merged");
        let [added_count, removed_count] = self.index.pending_counts().await?;
        let removes =
            removed_count > 0 && (removed_count * REMOVED_SHARE >= member_count || is_thorough && !is_graph);
        let measures = self.index.runtime.wants_measurement(at.tree());
        if added_count < if is_thorough { 1 } else { PENDING_COUNT_MAX } && !removes && !measures {
            return Ok(Maintenance::default());
        }
        // Centroids age; links do not. A build for each doubling costs a constant for each row.
        let Directory { built_count, changed_count, .. } = *self.index.directory;
        if added_count + removed_count
            >= if is_graph {
                member_count
            } else {
                built_count.saturating_sub(changed_count).min(member_count)
            }
        {
            return self.rebuild().await.map(|()| Maintenance { merged_count: added_count, has_more: false });
        }
        let merged_count = Box::pin(self.merge_added()).await?;
        let has_more = merged_count < added_count || removes && Box::pin(self.merge_removed()).await?;
        if !has_more && (measures || self.index.directory.unmeasured_count * UNMEASURED_SHARE >= member_count)
        {
            Box::pin(self.measure_recall()).await?;
        }
        self.write_directory().map(|()| Maintenance { merged_count, has_more })
    }

    async fn rebuild(&mut self) -> Result<()> {
        let at = self.index.at;
        probe!(at.cx.hooks(), "vectors: an index is built anew");
        let mut entries = at.read(KeyRange::all(), ReadMode::Snapshot)?;
        while let Some((key, _)) = entries.next().await? {
            self.delete(&key).await?;
        }
        self.index.directory = Arc::default();
        self.build().await
    }

    async fn merge_added(&mut self) -> Result<usize> {
        let mut entries = self.index.at.read(KeyRange::prefix(&[ADDED]), ReadMode::Snapshot)?;
        let (mut vectors, mut byte_count) = (Vec::new(), 0);
        while byte_count < self.source.memory_bytes / 8
            && let Some((key, vector)) = entries.next().await?
        {
            byte_count += vector.len() + key.len() + 128;
            vectors.push((Member::new(pending_row(&key)?, &vector), vector));
            self.delete(&key).await?;
        }
        let count = vectors.len();
        if count > 1 && injected_bug!(self.index.at.cx.hooks(), VectorMergeLosesEntry) {
            vectors.pop();
        }
        self.count_changes(count);
        match self.index.definition.is_graph {
            _ if count == 0 => {}
            true => self.add_to_graphs(vectors).await?,
            false => self.add_to_lists(vectors).await?,
        }
        Ok(count)
    }

    /// Returns whether more are left than fit into memory. All added entries are merged, so each has its member (VEC1).
    async fn merge_removed(&mut self) -> Result<bool> {
        let at = self.index.at;
        let mut entries = at.read(KeyRange::prefix(&[REMOVED]), ReadMode::Snapshot)?;
        let (mut removed, mut free_bytes) = (Removed::new(), self.source.memory_bytes / 4);
        while free_bytes > 0
            && let Some((key, value)) = entries.next().await?
        {
            if !self.is_left(&key).await? {
                continue;
            }
            free_bytes = free_bytes.saturating_sub(2 * key.len() + 192);
            let member = Member {
                row: RowKey::new(pending_row(&key)?),
                fingerprint: u32::from_bytes(&value).ok_or_else(damaged)?,
            };
            removed.entry(member).or_default().push(key);
        }
        match self.index.definition.is_graph {
            true => self.remove_from_graphs(&mut removed, free_bytes == 0).await?,
            false => self.remove_from_lists(&mut removed).await?,
        }
        Ok(free_bytes == 0 && removed.values().all(Vec::is_empty))
    }

    /// Deletes an entry for each of these members that was removed, and returns the numbers of the others.
    pub(super) async fn cancel(&mut self, members: &[Member], removed: &mut Removed) -> Result<Vec<usize>> {
        let mut kept = Vec::new();
        for (number, member) in members.iter().enumerate() {
            self.index.at.cx.charge(128).await?;
            match removed.get_mut(member).and_then(Vec::pop) {
                Some(key) => self.delete(&key).await?,
                None => kept.push(number),
            }
        }
        self.count_changes(members.len() - kept.len());
        Ok(kept)
    }

    fn count_changes(&mut self, count: usize) {
        self.directory().changed_count += count;
        self.directory().unmeasured_count += count;
    }

    pub(super) fn begin_phase(&self, phase: &'static str) {
        let (at, session) = (self.index.at, self.source.session);
        let total_count = self.source.txn.estimated_row_count(at.table.tree);
        lock(&self.index.runtime.builds)
            .insert(at.tree(), Progress { session, table: at.table.id, phase, done_count: 0, total_count });
    }
}

/// Writing segments.
impl Builder<'_> {
    pub(super) fn directory(&mut self) -> &mut Directory {
        Arc::make_mut(&mut self.index.directory)
    }

    fn write_directory(&self) -> Result<()> {
        let (at, bytes) = (self.index.at, self.index.directory.to_bytes());
        at.txn.put(at.tree(), &[DIRECTORY], &[&hash64(0, &bytes).to_le_bytes(), &bytes[..]].concat())
    }

    async fn delete(&self, key: &[u8]) -> Result<()> {
        self.index.at.spill().await?;
        self.index.at.txn.delete(self.index.at.tree(), key)
    }

    pub(super) fn segment(&self, place: usize) -> Segment {
        self.index.directory.segments[place]
    }

    /// Returns the place of a new one. It has the lowest free id, so it replaces a segment that is gone in the cache.
    pub(super) fn add_segment(&mut self) -> usize {
        let segments = &mut self.directory().segments;
        let place = segments.iter().zip(0..).take_while(|(it, id)| it.id == *id).count();
        segments.insert(place, Segment { id: place as u32, ..Segment::default() });
        place
    }

    pub(super) async fn append(&mut self, place: usize, member_count: usize, bytes: &[u8]) -> Result<()> {
        let (at, chunk_bytes) = (
            self.index.at,
            if self.index.definition.is_graph { GRAPH_CHUNK_BYTES } else { LIST_CHUNK_BYTES },
        );
        let segment = &mut self.directory().segments[place];
        segment.member_count += member_count;
        for chunk in bytes.chunks(chunk_bytes) {
            at.cx.charge(chunk.len()).await?;
            at.spill().await?;
            at.txn.put(at.tree(), &key_of(SEGMENT, &[segment.id, segment.chunk_count]), chunk)?;
            (segment.hash, segment.chunk_count) = (hash64(segment.hash, chunk), segment.chunk_count + 1);
        }
        Ok(())
    }

    pub(super) async fn clear_segment(&mut self, place: usize) -> Result<()> {
        let Segment { id, chunk_count, .. } = self.segment(place);
        for chunk in 0..chunk_count {
            self.delete(&key_of(SEGMENT, &[id, chunk])).await?;
        }
        self.directory().segments[place] = Segment { id, ..Segment::default() };
        Ok(())
    }

    pub(super) async fn remove_segment(&mut self, place: usize) -> Result<()> {
        self.clear_segment(place).await?;
        self.directory().segments.remove(place);
        Ok(())
    }
}

/// Reading the table.
impl<'a> Builder<'a> {
    pub(super) fn scan(&self) -> Result<Reader<'a>> {
        lock(&self.index.runtime.builds).entry(self.index.at.tree()).and_modify(|it| it.done_count = 0);
        let scan =
            self.source.txn.scan(self.index.at.table.tree, KeyRange::all(), self.source.mode, false)?;
        Ok(Reader::new(self.index.at.cx, scan))
    }

    /// Up to `count` more; `None` at the end.
    pub(super) async fn next_vectors(&self, scan: &mut Reader<'_>, count: usize) -> Result<Option<Vectors>> {
        let (mut vectors, mut row_count) = (Vec::new(), 0);
        while vectors.len() < count
            && let Some((key, row)) = scan.next().await?
        {
            row_count += 1;
            vectors.extend(self.vector_in(&row)?.map(|it| (Member::new(&key, &it), it)));
            self.index.at.cx.charge(row.len() + 128).await?;
        }
        lock(&self.index.runtime.builds)
            .entry(self.index.at.tree())
            .and_modify(|it| it.done_count += row_count);
        Ok(Some(vectors).filter(|it| !it.is_empty()))
    }

    /// A reservoir sample, and the number of all vectors.
    pub(super) async fn sample(&self, count: usize) -> Result<(Vectors, usize)> {
        let (mut scan, mut rng, mut sample, mut seen) = (self.scan()?, Rng::new(count as u64), Vec::new(), 0);
        while let Some(vectors) = self.next_vectors(&mut scan, 64).await? {
            for vector in vectors {
                seen += 1;
                if sample.len() < count {
                    sample.push(vector);
                } else if let Some(replaced) = sample.get_mut(rng.below(seen) as usize) {
                    *replaced = vector;
                }
            }
        }
        Ok((sample, seen as usize))
    }

    /// `None` if the row is gone, or has another one now.
    pub(super) async fn vector_of(&self, member: &Member) -> Result<Option<Vec<u8>>> {
        let (IndexAccess { cx, table, .. }, key) = (self.index.at, member.row.to_vec());
        let Some(row) = kv::value_of(cx, self.source.txn, table.tree, &key, self.source.mode).await? else {
            return Ok(None);
        };
        cx.charge(row.len() + 1024).await?;
        Ok(self.vector_in(&row)?.filter(|it| Member::new(&key, it) == *member))
    }

    /// For members that move to another segment. Those that were removed are left out, and their entries are deleted.
    pub(super) async fn vectors_of(&mut self, members: &[Member]) -> Result<Vectors> {
        let mut vectors = Vec::new();
        for member in members {
            match self.vector_of(member).await? {
                Some(vector) => vectors.push((member.clone(), vector)),
                None => self.delete_removal(member).await?,
            }
        }
        self.count_changes(members.len() - vectors.len());
        Ok(vectors)
    }

    async fn delete_removal(&self, member: &Member) -> Result<()> {
        let (at, row) = (self.index.at, member.row.to_vec());
        let mut entries = at.read(KeyRange::prefix(&[&[REMOVED], &row[..]].concat()), ReadMode::Snapshot)?;
        while let Some((key, value)) = entries.next().await? {
            if pending_row(&key)? == row
                && u32::from_bytes(&value) == Some(member.fingerprint)
                && self.is_left(&key).await?
            {
                return self.delete(&key).await;
            }
        }
        Err(damaged())
    }

    /// Whether this transaction has not yet deleted an entry of its snapshot.
    async fn is_left(&self, key: &[u8]) -> Result<bool> {
        let at = self.index.at;
        Ok(kv::value_of(at.cx, at.txn, at.tree(), key, ReadMode::Current).await?.is_some())
    }

    fn vector_in(&self, row: &[u8]) -> Result<Option<Vec<u8>>> {
        let row = self.old_rows.decode(&self.layout, row)?;
        self.index
            .definition
            .vector_in(self.index.at.index, &self.source.computed.filled(&row, self.source.governor)?)
    }
}
