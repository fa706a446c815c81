//! HNSW: a hierarchical navigable small world graph (Malkov and Yashunin, 2016). It depends only on its points and their order.

use crate::{Estimate, Points, Rank, Space};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::prefetch::prefetch_bytes;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// A node, with its distance from some point.
type Near = (Rank, u32);

#[derive(Clone)]
pub struct Graph {
    points: Points,
    /// The most links of a node on an upper layer. The lowest has twice as many.
    m: usize,
    /// For each node, the number of its links on the lowest layer, then room for them.
    lowest: Vec<u32>,
    /// By layer and node. Searches begin at the last.
    upper: BTreeMap<(u8, u32), Vec<u32>>,
}

impl Graph {
    /// An empty one, for points like these.
    pub fn new(like: &Points, m: usize) -> Self {
        Graph { points: like.emptied(), m, lowest: Vec::new(), upper: BTreeMap::new() }
    }

    pub fn points(&self) -> &Points {
        &self.points
    }

    pub fn memory_bytes(&self) -> usize {
        self.points.memory_bytes() + 4 * self.lowest.len() + self.upper.len() * (48 + 4 * self.m)
    }

    /// About the `ef` nearest nodes, in order.
    pub fn search(&self, vector: &[u8], ef: usize) -> Vec<(usize, Estimate)> {
        let point = self.points.encode(vector);
        let found = self.search_layer(&point, &self.descend(&point, 0), 0, ef);
        found.iter().map(|it| (it.1 as usize, self.points.estimate(&point, self.point(it.1)))).collect()
    }

    /// Adds what [`Points::encode`] gave, as the next node.
    pub fn insert(&mut self, point: &[u8], ef: usize) {
        let (node, top) = (self.points.count() as u32, self.entry().0);
        let level = (u64::MAX / hash64(0, &node.to_le_bytes()).max(1)).ilog(self.m as u64) as u8;
        let mut found = self.descend(point, level);
        self.points.push(point);
        self.lowest.resize(self.lowest.len() + self.stride(), 0);
        for layer in (0..=level).rev() {
            if layer > top {
                self.set_links(layer, node, Vec::new());
                continue;
            }
            found = self.search_layer(point, &found, layer, ef);
            let links = self.select(&found, self.capacity(layer));
            links.iter().for_each(|it| self.link(layer, *it, node));
            self.set_links(layer, node, links);
        }
    }

    fn entry(&self) -> (u8, u32) {
        self.upper.keys().next_back().copied().unwrap_or_default()
    }

    fn point(&self, node: u32) -> &[u8] {
        self.points.get(node as usize)
    }

    fn near(&self, point: &[u8], node: u32) -> Near {
        (Rank::of(self.points.score(point, self.point(node))), node)
    }

    fn stride(&self) -> usize {
        1 + self.capacity(0)
    }

    fn capacity(&self, layer: u8) -> usize {
        if layer == 0 { 2 * self.m } else { self.m }
    }

    fn links(&self, layer: u8, node: u32) -> &[u32] {
        if layer > 0 {
            return self.upper.get(&(layer, node)).map_or(&[], Vec::as_slice);
        }
        let slots = &self.lowest[node as usize * self.stride()..];
        &slots[1..][..slots[0] as usize]
    }

    fn set_links(&mut self, layer: u8, node: u32, links: Vec<u32>) {
        let start = node as usize * self.stride();
        if layer > 0 {
            self.upper.insert((layer, node), links);
        } else {
            self.lowest[start] = links.len() as u32;
            self.lowest[start + 1..][..links.len()].copy_from_slice(&links);
        }
    }

    fn link(&mut self, layer: u8, from: u32, to: u32) {
        let mut links = [self.links(layer, from), &[to]].concat();
        if links.len() > self.capacity(layer) {
            let mut candidates: Vec<Near> = links.iter().map(|it| self.near(self.point(from), *it)).collect();
            candidates.sort_unstable();
            links = self.select(&candidates, self.capacity(layer));
        }
        self.set_links(layer, from, links);
    }

    /// Of sorted candidates, those that are not nearer to one that is selected already. Equally near ones get half of the links at
    /// most, or duplicates would link only to each other.
    fn select(&self, candidates: &[Near], count: usize) -> Vec<u32> {
        let mut selected = Vec::with_capacity(count);
        for &(rank, node) in
            candidates.chunk_by(|a, b| a.0 == b.0).flat_map(|equal| equal.iter().take(count / 2))
        {
            if selected.len() < count && selected.iter().all(|it| self.near(self.point(node), *it).0 >= rank)
            {
                selected.push(node);
            }
        }
        selected
    }

    /// Where a search of this layer begins; nowhere in an empty graph.
    fn descend(&self, point: &[u8], layer: u8) -> Vec<Near> {
        if self.points.count() == 0 {
            return Vec::new();
        }
        let (top, entry) = self.entry();
        let mut best = self.near(point, entry);
        for layer in (layer + 1..=top).rev() {
            while let Some(better) =
                self.links(layer, best.1).iter().map(|it| self.near(point, *it)).min().filter(|it| *it < best)
            {
                best = better;
            }
        }
        vec![best]
    }

    fn search_layer(&self, point: &[u8], starts: &[Near], layer: u8, ef: usize) -> Vec<Near> {
        let mut visited = vec![0_u64; self.points.count().div_ceil(64)];
        let mut is_new = |node: &u32| {
            let (word, bit) = (&mut visited[*node as usize / 64], 1 << (node % 64));
            std::mem::replace(word, *word | bit) & bit == 0
        };
        let mut open: BinaryHeap<_> =
            starts.iter().filter(|it| is_new(&it.1)).map(|it| Reverse(*it)).collect();
        let (mut found, mut fresh) = (BinaryHeap::from(starts.to_vec()), Vec::new());
        while let Some(Reverse(next)) = open.pop()
            && found.peek().is_some_and(|worst| next <= *worst)
        {
            fresh.extend(self.links(layer, next.1).iter().copied().filter(&mut is_new));
            fresh.iter().for_each(|it| prefetch_bytes(self.point(*it), 512));
            for near in fresh.drain(..).map(|it| self.near(point, it)) {
                if found.len() < ef {
                    found.push(near);
                } else if let Some(mut worst) = found.peek_mut().filter(|worst| near < **worst) {
                    *worst = near;
                } else {
                    continue;
                }
                open.push(Reverse(near));
            }
        }
        found.into_sorted_vec()
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        self.points.put(out);
        self.m.put(out);
        self.upper.put(out);
        (0..self.points.count()).for_each(|node| self.links(0, node as u32).to_vec().put(out));
    }

    /// `None` for bytes that are no graph.
    pub fn take(space: Space, input: &mut &[u8]) -> Option<Self> {
        let (points, m) = (Points::take(space, input)?, u8::take(input).filter(|it| *it >= 2)?);
        let count = u32::try_from(points.count()).ok()?;
        let mut graph = Graph { points, m: m.into(), lowest: Vec::new(), upper: Stored::take(input)? };
        let are_sound =
            |links: &Vec<u32>| links.len() <= 2 * usize::from(m) && links.iter().all(|it| *it < count);
        graph.lowest = vec![0; count as usize * graph.stride()];
        for node in 0..count {
            graph.set_links(0, node, Vec::take(input).filter(are_sound)?);
        }
        graph.upper.iter().all(|(key, links)| key.1 < count && are_sound(links)).then_some(graph)
    }
}
