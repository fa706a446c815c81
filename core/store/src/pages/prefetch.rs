//! Software prefetching for a batch of lookups. A lookup reads a chain of addresses, each known only from the
//! one before. This code prefetches the first address of all lookups, then the second, and so on, so that
//! they wait for memory about as long as one lookup does.

use super::inner::InnerView;
use super::leaf::{ColumnLeaf, LeafView};
use super::page::{self, PageKind};
use super::pool::{Pin, Pool};
use super::tree::TreeVersion;
use orrery_base::kv::PREFETCH_KEY_COUNT_MAX;
use orrery_base::{PagePtr, TreeId};

/// See [`super::PageStore::prefetch_keys`]. What is not in memory is left out.
pub fn prefetch_keys(pool: &Pool, version: &TreeVersion, pin: &Pin<'_>, tree: TreeId, keys: &[&[u8]]) {
    let Some(root) = version.root(tree) else { return };
    let mut ptrs = [Some(root.ptr); PREFETCH_KEY_COUNT_MAX];
    let mut children = [None; PREFETCH_KEY_COUNT_MAX];
    for _ in 1..root.height {
        for ((child, ptr), key) in children.iter_mut().zip(&ptrs).zip(keys) {
            let inner = page_of(pool, pin, ptr.as_ref(), PageKind::Inner).map(InnerView::new);
            *child = inner.map(|inner| (inner, inner.child_index(key)));
            child.iter().for_each(|(inner, index)| inner.prefetch_child(*index));
        }
        for (ptr, child) in ptrs.iter_mut().zip(&children) {
            *ptr = child.map(|(inner, index)| inner.child(index));
            ptr.iter().for_each(|ptr| pool.prefetch_entry(ptr));
        }
        ptrs.iter().flatten().for_each(|ptr| pool.prefetch_head(ptr));
    }
    let mut leaves = [None; PREFETCH_KEY_COUNT_MAX];
    for ((leaf, ptr), key) in leaves.iter_mut().zip(&ptrs).zip(keys) {
        *leaf = page_of(pool, pin, ptr.as_ref(), PageKind::RowLeaf).map(LeafView::new);
        leaf.iter().for_each(|leaf| leaf.prefetch_search(key));
    }
    let columns =
        |ptr: &Option<PagePtr>| page_of(pool, pin, ptr.as_ref(), PageKind::ColumnLeaf).map(ColumnLeaf::new);
    if root.column_unit_count > 0 {
        ptrs.iter().take(keys.len()).filter_map(columns).for_each(|leaf| leaf.block.prefetch_directory());
        for (leaf, key) in ptrs.iter().zip(keys).filter_map(|(ptr, key)| Some((columns(ptr)?, key))) {
            leaf.block.search(key).into_iter().for_each(|row| leaf.block.prefetch_row(row));
        }
    }
    for (leaf, key) in leaves.iter().zip(keys) {
        if let Some(leaf) = leaf {
            let row = leaf.search(key).unwrap_or_else(|row| row);
            leaf.prefetch_values(row..row + 1, usize::MAX);
        }
    }
}

fn page_of<'p>(pool: &Pool, pin: &'p Pin<'_>, ptr: Option<&PagePtr>, kind: PageKind) -> Option<&'p [u8]> {
    pool.peek(pin, ptr?).filter(|page| page::kind_byte(page) == kind as u8)
}
