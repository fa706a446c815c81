//! HNSW as a few immutable graphs. New vectors join a copy of a small one, which is merged into a larger one once it has grown to a share of
//! that. A graph grows no further than the memory of a build.

use super::builder::{Builder, REMOVED_SHARE, Removed, Vectors};
use super::search::Search;
use super::storage::{Member, SEGMENT, Segment, VectorIndex, damaged};
use orrery_base::codec::Stored;
use orrery_base::{Result, probe};
use orrery_vector::{Graph, Points};
use std::sync::Arc;

/// A graph is written anew only for at least this share of new members.
const GROWTH_SHARE: usize = 16;
/// In standard deviations of the quantisation's error.
const CONFIDENCE: f32 = 4.0;

/// Stored as its members, by node, then the graph.
#[derive(Clone)]
pub(super) struct MemberGraph {
    pub(super) members: Vec<Member>,
    graph: Graph,
}

impl MemberGraph {
    fn memory_bytes(&self) -> usize {
        self.graph.memory_bytes() + self.members.len() * self.members.last().map_or(0, Member::memory_bytes)
    }
}

impl VectorIndex<'_> {
    pub(super) async fn graph(&self, segment: &Segment) -> Result<Arc<MemberGraph>> {
        let name = (SEGMENT, segment.id, segment.hash);
        if let Some(graph) = self.cached(name) {
            return Ok(graph);
        }
        let input = &mut &self.read_segment(segment).await?[..];
        let members = Vec::<Member>::take(input).ok_or_else(damaged)?;
        let graph =
            Graph::take(self.definition.space, input).filter(|it| it.points().count() == members.len());
        let graph = MemberGraph { members, graph: graph.ok_or_else(damaged)? };
        Ok(self.keep(name, graph.memory_bytes(), graph))
    }

    pub(super) async fn search_graphs(&self, searches: &mut [Search<'_>]) -> Result<()> {
        let largest = self.directory.segments.iter().map(|it| it.member_count).fold(1, usize::max);
        for segment in &self.directory.segments {
            let MemberGraph { members, graph } = &*self.graph(segment).await?;
            // A smaller graph reaches the same recall with less.
            let share = (members.len() as f64 / largest as f64).sqrt().sqrt();
            for search in &mut *searches {
                let ef = search.depth.max((search.effort as f64 * share) as usize);
                for (node, estimate) in graph.search(search.query.bytes(), ef) {
                    search.offer(&members[node], estimate, CONFIDENCE);
                }
                self.at.cx.charge(2048 * ef.min(members.len())).await?;
            }
        }
        Ok(())
    }
}

impl Builder<'_> {
    pub(super) async fn build_graphs(&mut self) -> Result<()> {
        self.begin_phase("building index: loading tuples");
        let (mut scan, mut open) = (self.scan()?, None);
        while let Some(vectors) = self.next_vectors(&mut scan, 1024).await? {
            self.insert_all(&mut open, vectors).await?;
        }
        self.write_graph(open).await
    }

    pub(super) async fn add_to_graphs(&mut self, vectors: Vectors) -> Result<()> {
        let (mut open, mut moved) = (None::<MemberGraph>, Vec::new());
        // The graphs that are small enough are taken in turn. The last and largest keeps its links.
        while let Some(place) =
            (0..self.index.directory.segments.len()).min_by_key(|it| self.segment(*it).member_count)
        {
            let new_count = vectors.len() + moved.len() + open.as_ref().map_or(0, |it| it.members.len());
            if self.segment(place).member_count > GROWTH_SHARE * new_count {
                break;
            }
            let graph = self.index.graph(&self.segment(place)).await?;
            if graph.memory_bytes() >= self.graph_bytes_max() / 2 {
                break;
            }
            probe!(self.index.at.cx.hooks(), "vectors: a graph is merged");
            self.remove_segment(place).await?;
            moved.extend(open.replace(Arc::unwrap_or_clone(graph)).into_iter().flat_map(|it| it.members));
        }
        for members in moved.chunks(256) {
            let vectors = self.vectors_of(members).await?;
            self.insert_all(&mut open, vectors).await?;
        }
        self.insert_all(&mut open, vectors).await?;
        self.write_graph(open).await
    }

    /// Builds the graphs anew that have many removed members, or any if `is_forced`.
    pub(super) async fn remove_from_graphs(&mut self, removed: &mut Removed, is_forced: bool) -> Result<()> {
        for segment in self.index.directory.segments.clone() {
            let old = self.index.graph(&segment).await?;
            let count = old.members.iter().filter(|it| removed.contains_key(it)).count();
            if count == 0 || count * REMOVED_SHARE < old.members.len() && !is_forced {
                continue;
            }
            probe!(self.index.at.cx.hooks(), "vectors: a graph loses its removed members");
            let mut new = self.new_graph(old.graph.points());
            for node in self.cancel(&old.members, removed).await? {
                self.insert(&mut new, old.members[node].clone(), old.graph.points().get(node)).await?;
            }
            self.remove_segment(self.index.directory.segments.partition_point(|it| it.id < segment.id))
                .await?;
            self.write_graph(Some(new)).await?;
        }
        Ok(())
    }

    /// It is in memory a second time while it is written.
    fn graph_bytes_max(&self) -> usize {
        self.source.memory_bytes / 2
    }

    fn new_graph(&self, like: &Points) -> MemberGraph {
        MemberGraph { members: Vec::new(), graph: Graph::new(like, self.index.definition.m) }
    }

    async fn insert_all(&mut self, open: &mut Option<MemberGraph>, vectors: Vectors) -> Result<()> {
        let (sample, definition): (Vec<&[u8]>, _) =
            (vectors.iter().map(|it| &it.1[..]).collect(), self.index.definition);
        for (member, vector) in &vectors {
            let graph = open.get_or_insert_with(|| {
                self.new_graph(&Points::like(definition.space, &sample, definition.dimensions))
            });
            let point = graph.graph.points().encode(vector);
            self.insert(graph, member.clone(), &point).await?;
            if graph.memory_bytes() >= self.graph_bytes_max() {
                self.write_graph(open.take()).await?;
            }
        }
        Ok(())
    }

    async fn insert(&self, into: &mut MemberGraph, member: Member, point: &[u8]) -> Result<()> {
        let ef = self.index.definition.ef_construction;
        into.graph.insert(point, ef);
        into.members.push(member);
        self.index.at.cx.charge(8 * ef * point.len().max(64)).await
    }

    async fn write_graph(&mut self, graph: Option<MemberGraph>) -> Result<()> {
        let Some(graph) = graph.filter(|it| !it.members.is_empty()) else { return Ok(()) };
        let (place, mut bytes) = (self.add_segment(), Vec::with_capacity(graph.memory_bytes()));
        graph.members.put(&mut bytes);
        graph.graph.put(&mut bytes);
        self.append(place, graph.members.len(), &bytes).await?;
        let Segment { id, hash, .. } = self.segment(place);
        self.index.keep((SEGMENT, id, hash), graph.memory_bytes(), graph);
        Ok(())
    }
}
