//! Writes pages again without changing a row: those under an old data key, or below a separator that is left from a
//! deleted key. A walk finds a bounded number of them, and a checkpoint of its own replaces them.

use super::checkpoint::{self, META_TREE};
use super::history::Rows;
use super::inner::InnerView;
use super::layout::TreeLayout;
use super::leaf::Leaf;
use super::merge::TreeRoot;
use super::page::{self, PageKind};
use super::purge::HistoryEdit;
use super::size::Tail;
use super::{CheckpointExtras, HistoryPlan, PageStore};
use orrery_base::{AlignedBuf, Cx, PageNo, PagePtr, Result, TreeId, buggify, injected_bug};
use std::collections::{BTreeMap, BTreeSet};

/// Bytes of pages that one step reads, and so at most writes. Ordinary checkpoints wait that long.
pub(super) const STEP_BYTES: usize = 16 << 20;

/// What a checkpoint without new rows changes.
#[derive(Default)]
pub(crate) struct Rewrite {
    pub(super) pages: Tail,
    pub(super) history: HistoryEdit,
    pub(super) moved: Option<(TreeId, super::objects::Move)>,
}

/// Which pages must go.
#[derive(Default)]
pub(crate) struct Stale {
    /// All that are not under the data key of this epoch.
    pub epoch: Option<u32>,
    /// In these trees, the leaves whose separator is no prefix of their first key. Earlier releases wrote such.
    pub separators_of: BTreeSet<TreeId>,
    /// In these trees, the leaves of the other kind.
    pub layouts: BTreeMap<TreeId, TreeLayout>,
}

/// The tree and the key at which a walk goes on.
pub(crate) struct RewriteCursor(TreeId, Vec<u8>);

impl Default for RewriteCursor {
    fn default() -> Self {
        RewriteCursor(TreeId(0), Vec::new())
    }
}

impl Rewrite {
    pub fn is_empty(&self) -> bool {
        self.pages.trees().is_empty() && self.history.is_empty() && self.moved.is_none()
    }
}

impl PageStore {
    /// Makes a rewrite durable. No checkpoint may have run since it was planned. Errors: as [`PageStore::checkpoint`].
    pub(crate) async fn rewrite(&self, cx: &Cx, rewrite: Rewrite) -> Result<()> {
        let state = self.newest_state();
        let history = &HistoryPlan { to: state.commit_timestamp, ..HistoryPlan::default() };
        let extras =
            CheckpointExtras { dropped_trees: &[], history, checkpoint_metadata: None, damage: None };
        let nothing = &mut Rows::new(META_TREE, Vec::new());
        checkpoint::checkpoint(self, cx, nothing, extras, Some(rewrite), state, Box::pin(async { Ok(()) }))
            .await
            .map(drop)
    }

    /// Plans the next step, and says where the one after it begins. Errors: XX001, disk errors.
    pub(crate) async fn find_stale(
        &self,
        cx: &Cx,
        stale: &Stale,
        from: &RewriteCursor,
    ) -> Result<(Rewrite, Option<RewriteCursor>)> {
        let version = self.current();
        let left_bytes =
            if buggify!(cx.hooks(), "scrub: a short walk") { 4 * self.unit_bytes } else { STEP_BYTES };
        let mut walk =
            Walk { store: self, cx, stale, left_bytes, path: Vec::new(), found: Rewrite::default() };
        walk.found.pages.converts = !stale.layouts.is_empty();
        let meta = version.meta.map(|it| (META_TREE, it.root()));
        for (tree, root) in version.roots.iter().copied().chain(meta) {
            if tree >= from.0
                && !version.is_remote(tree)
                && (stale.epoch.is_some()
                    || stale.separators_of.contains(&tree)
                    || stale.layouts.contains_key(&tree))
                && let Some(key) = walk.tree(tree, root, if tree == from.0 { &from.1 } else { &[] }).await?
            {
                return Ok((walk.found, Some(RewriteCursor(tree, key))));
            }
        }
        Ok((walk.found, None))
    }
}

struct Walk<'a> {
    store: &'a PageStore,
    cx: &'a Cx,
    stale: &'a Stale,
    left_bytes: usize,
    /// From the root to the page that was read last.
    path: Vec<PageNo>,
    found: Rewrite,
}

impl Walk<'_> {
    /// Walks from `start`. Returns the key at which the budget ran out.
    async fn tree(&mut self, tree: TreeId, root: TreeRoot, start: &[u8]) -> Result<Option<Vec<u8>>> {
        if self.left_bytes == 0 {
            return Ok(Some(start.to_vec()));
        }
        let mut stack = vec![(root.ptr, 0, Vec::new())];
        while let Some((ptr, depth, lower)) = stack.pop() {
            if self.left_bytes == 0 && *lower > *start {
                return Ok(Some(lower));
            }
            if depth + 1 >= root.height as usize {
                self.leaf(tree, &ptr, depth, &lower).await?;
                continue;
            }
            let page = self.visit(tree, &ptr, depth, Some(PageKind::Inner)).await?;
            let inner = InnerView::new(&page);
            for index in (0..inner.len()).rev() {
                let lower = if index == 0 { lower.clone() } else { inner.separator(index) };
                let has_start = *lower <= *start;
                stack.push((inner.child(index), depth + 1, lower));
                if has_start {
                    break;
                }
            }
        }
        Ok(None)
    }

    async fn leaf(&mut self, tree: TreeId, ptr: &PagePtr, depth: usize, separator: &[u8]) -> Result<()> {
        let page = self.visit(tree, ptr, depth, None).await?;
        let leaf = Leaf::at(ptr, &page)?;
        let is_stale = match self.stale.layouts.get(&tree) {
            Some(layout) => layout.converts(&leaf),
            None => !leaf.key(0).starts_with(separator),
        };
        if is_stale {
            self.found.pages.add(tree, &self.path);
        }
        if self.stale.epoch.is_none() || injected_bug!(self.cx.hooks(), RotationSkipsLongValues) {
            return Ok(());
        }
        for (_, ptr, _) in leaf.long_values() {
            self.visit(tree, &ptr, depth + 1, Some(PageKind::Overflow)).await?;
        }
        Ok(())
    }

    async fn visit(
        &mut self,
        tree: TreeId,
        ptr: &PagePtr,
        depth: usize,
        kind: Option<PageKind>,
    ) -> Result<AlignedBuf> {
        let mut page = self.store.codec.read_stored(self.cx, ptr, self.store.file_unit_count()).await?;
        self.path.truncate(depth);
        self.path.push(ptr.page_no);
        if self.stale.epoch.is_some() && orrery_cipher::epoch_of(&page) != self.stale.epoch {
            self.found.pages.add(tree, &self.path);
        }
        self.store.decode(self.cx, &mut page, ptr)?;
        self.left_bytes = self.left_bytes.saturating_sub(page.len());
        self.cx.charge(page.len()).await?;
        if kind.is_none_or(|it| page::kind_byte(&page) == it as u8) {
            Ok(page)
        } else {
            Err(page::wrong_kind(ptr, &page))
        }
    }
}
