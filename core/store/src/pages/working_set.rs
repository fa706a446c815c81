//! Records which leaves are in the buffer pool, and loads them again later.
//!
//! Page numbers change with every checkpoint (L4), and keys are users' data, which ERASE would have to find. So a leaf is named by its
//! position in its tree: the root spans all positions, and each inner page divides its span equally among its children. Positions shift
//! when pages split, so a working set is exact for an unchanged tree, and approximate otherwise. Long values are left out.

use super::PageStore;
use super::inner::InnerView;
use super::page::{self, PageKind};
use orrery_base::{Cx, PagePtr, Result, TreeId, stored};
use std::collections::BTreeMap;

/// Positions from the first up to the second.
type Span = (u32, u32);

/// Positions are stored in four bytes.
const WHOLE_TREE: Span = (0, (1 << 28) - 1);
/// Above this count, the spans that are nearest to each other are joined.
const SPAN_COUNT_MAX: usize = 2048;
/// The most leaves that are read at once.
const BATCH_COUNT_MAX: u64 = 64;

/// The sorted spans of each tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkingSet {
    spans: BTreeMap<u32, Vec<Span>>,
}
stored!(WorkingSet { spans });

impl PageStore {
    /// The users' leaves that are in the pool and in use. It reads nothing from the disk. Errors: 57014.
    pub async fn working_set(&self, cx: &Cx) -> Result<WorkingSet> {
        let (version, reader, mut set) = (self.current(), self.reader(), WorkingSet::default());
        for tree in version.trees().filter(|it| *it >= TreeId::FIRST_USER) {
            let mut stack = Vec::from_iter(version.root(tree).map(|it| (it.ptr, WHOLE_TREE)));
            while let Some((ptr, span)) = stack.pop() {
                cx.charge(size_of::<PagePtr>()).await?;
                let pin = reader.pin();
                match self.pool.peek(&pin, &ptr).map(|page| children(page, span)) {
                    Some(children) if children.is_empty() && self.pool.was_used(&ptr) => {
                        join(set.spans.entry(tree.0).or_default(), span, 0)
                    }
                    Some(children) => stack.extend(children.into_iter().rev()),
                    None => {}
                }
            }
        }
        set.coarsen(|tree| self.tree_stats(&version, TreeId(tree)).page_bytes / self.unit_bytes as u64);
        Ok(set)
    }

    /// Loads a working set, as far as the pool has room for it, and returns the number of leaves read. Errors: XX001, disk errors, 57014.
    ///
    /// It starts with the highest keys. What is loaded first is evicted first, and each miss of an ascending scan would evict its next page.
    pub async fn warm_up(&self, cx: &Cx, set: &WorkingSet) -> Result<u64> {
        let version = self.current();
        // With a full pool, the last pages would evict the first.
        let mut room = self.pool.stats().budget_bytes / 10 * 9 / self.unit_bytes as u64;
        // A batch must fit into the small queue.
        let batch_count = (room / 64).clamp(1, BATCH_COUNT_MAX) as usize;
        let mut read_count = 0;
        self.pool.forget_uses();
        for (tree, spans) in &set.spans {
            let Some(root) = version.root(TreeId(*tree)).filter(|it| !super::objects::is_remote(&it.ptr))
            else {
                continue;
            };
            let mut stack = vec![(root.ptr, WHOLE_TREE, root.height)];
            while let Some((ptr, span, height)) = stack.pop().filter(|_| room > 0) {
                read_count += self.load_as_used(cx, &[ptr]).await? * u64::from(height == 1);
                let mut wanted = children(&self.read_page(cx, &ptr).await?, span);
                wanted.retain(|it| overlaps(spans, it.1));
                room -= 1;
                if height > 2 {
                    stack.extend(wanted.into_iter().map(|it| (it.0, it.1, height - 1)));
                    continue;
                }
                let mut leaves = Vec::new();
                for (leaf, _) in wanted.iter().rev() {
                    leaves.extend((room > 0).then_some(*leaf));
                    room = room.saturating_sub(u64::from(leaf.unit_count));
                }
                for batch in leaves.chunks(batch_count) {
                    read_count += self.load_as_used(cx, batch).await?;
                }
            }
        }
        Ok(read_count)
    }

    /// Returns how many pages it read. Left in the small queue, they would be evicted by the following ones.
    async fn load_as_used(&self, cx: &Cx, ptrs: &[PagePtr]) -> Result<u64> {
        let missing = Vec::from_iter(ptrs.iter().copied().filter(|it| !self.pool.contains(it)));
        cx.charge(self.unit_bytes).await?;
        self.load_all(cx, &missing).await?;
        ptrs.iter().for_each(|it| self.pool.expect_use(it));
        Ok(missing.len() as u64)
    }
}

impl WorkingSet {
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Closes gaps of one page, then of two, four and so on, until few enough spans are left.
    fn coarsen(&mut self, page_count: impl Fn(u32) -> u64) {
        for doublings in 0..u32::BITS {
            if self.spans.values().map(|it| it.len() - 1).sum::<usize>() <= SPAN_COUNT_MAX {
                break;
            }
            for (tree, spans) in &mut self.spans {
                let gap = (u64::from(WHOLE_TREE.1) << doublings) / page_count(*tree).max(1);
                std::mem::take(spans).into_iter().for_each(|span| join(spans, span, gap));
            }
        }
    }
}

/// None for a leaf.
fn children(page: &[u8], (start, end): Span) -> Vec<(PagePtr, Span)> {
    if page::kind_byte(page) != PageKind::Inner as u8 {
        return Vec::new();
    }
    let inner = InnerView::new(page);
    let position = |at: usize| start + (u64::from(end - start) * at as u64 / inner.len() as u64) as u32;
    (0..inner.len()).map(|at| (inner.child(at), (position(at), position(at + 1)))).collect()
}

fn join(spans: &mut Vec<Span>, next: Span, gap_max: u64) {
    match spans.last_mut() {
        Some(last) if u64::from(next.0 - last.1) <= gap_max => last.1 = next.1,
        _ => spans.push(next),
    }
}

fn overlaps(spans: &[Span], (start, end): Span) -> bool {
    spans.get(spans.partition_point(|it| it.1 <= start)).is_some_and(|it| it.0 < end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coarsening_bounds_the_size_and_keeps_every_leaf() {
        let leaves = Vec::from_iter((0..10_000_u32).map(|it| (2 * it * it, 2 * it * it + 1)));
        let mut set = WorkingSet { spans: BTreeMap::from([(1, leaves.clone())]) };
        set.coarsen(|_| 1 << 20);
        let spans = &set.spans[&1];
        assert!((2..=SPAN_COUNT_MAX + 1).contains(&spans.len()));
        assert!(leaves.iter().all(|it| overlaps(spans, *it)));
        assert!(!overlaps(spans, (leaves[9998].1, leaves[9999].0)));
    }
}
