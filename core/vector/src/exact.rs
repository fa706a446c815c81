//! Exact search for one query or many, over vectors that come one by one.

use crate::{Accelerator, Best, Prefilter, Query, Rank, Space};
use orrery_base::prefetch::Ahead;
use std::sync::Arc;

/// With fewer queries, a matrix product costs more than it saves.
const BATCH_QUERY_COUNT_MIN: usize = 8;
/// Vectors of one matrix product.
const BLOCK_COUNT: usize = 64;
const ACCELERATED_BLOCK_COUNT: usize = 2048;

/// Each vector comes with an item that names it. One of other dimensions than the query has [`Rank::FIRST`].
pub struct ExactSearch<T> {
    space: Space,
    queries: Vec<(Query, Best<T>)>,
    prefilter: Option<Prefilter>,
    accelerator: Option<Arc<dyn Accelerator>>,
    block: Vec<(Vec<u8>, T)>,
    /// Blocks grow, since the prefilter knows no limits at first.
    block_count: usize,
}

impl<T: Ord + Clone> ExactSearch<T> {
    pub fn new(
        space: Space,
        queries: &[Query],
        count: usize,
        accelerator: Option<Arc<dyn Accelerator>>,
    ) -> Self {
        let vectors: Vec<&[u8]> = queries.iter().map(Query::bytes).collect();
        let prefilter =
            if queries.len() < BATCH_QUERY_COUNT_MIN { None } else { Prefilter::new(space, &vectors) };
        let queries = queries.iter().map(|it| (it.clone(), Best::new(count))).collect();
        ExactSearch { space, queries, prefilter, accelerator, block: Vec::new(), block_count: BLOCK_COUNT }
    }

    /// Leaves out what is not after this, to go on where an earlier search ended.
    pub fn start_after(&mut self, last: Option<&(Rank, T)>) {
        self.queries.iter_mut().for_each(|it| it.1.after = last.cloned());
    }

    /// `None` is NULL.
    #[inline]
    pub fn offer(&mut self, vector: Option<&[u8]>, ahead: Ahead, item: impl Fn() -> T) {
        if let Some(vector) = vector.filter(|_| self.prefilter.is_some()) {
            self.block.push((vector.to_vec(), item()));
            if self.block.len() >= self.block_count {
                self.flush();
            }
            return;
        }
        for (query, best) in &mut self.queries {
            best.offer(vector.map_or(Rank::NULL, |it| rank(query, it, ahead)), &item);
        }
    }

    /// The nearest of each query, in order.
    pub fn finish(mut self) -> Vec<Vec<(Rank, T)>> {
        self.flush();
        self.queries.into_iter().map(|it| it.1.into_sorted()).collect()
    }

    fn flush(&mut self) {
        let Some(prefilter) = self.prefilter.as_ref().filter(|_| !self.block.is_empty()) else { return };
        let vectors: Vec<&[u8]> = self.block.iter().map(|it| &it.0[..]).collect();
        let limits: Vec<f32> =
            self.queries.iter().map(|it| self.space.score(it.1.limit().distance())).collect();
        for (vector, query) in prefilter.pairs(&vectors, &limits, self.accelerator.as_deref()) {
            let ((vector, item), (query, best)) = (&self.block[vector], &mut self.queries[query]);
            best.offer(rank(query, vector, Ahead::default()), || item.clone());
        }
        self.block.clear();
        if self.accelerator.is_some() {
            self.block_count = ACCELERATED_BLOCK_COUNT.min(8 * self.block_count);
        }
    }
}

fn rank(query: &Query, vector: &[u8], ahead: Ahead) -> Rank {
    query.distance_prefetching(vector, ahead).map_or(Rank::FIRST, Rank::of)
}
