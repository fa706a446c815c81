//! Surveys a tree version that has damaged pages, so that a checkpoint can repair it. The caller's run
//! supplies the rows that the lost pages held.
//!
//! Nobody knows what hung below a lost page. So all that is whole is counted again, and whatever else the version had is freed: with it the
//! history, of which a part may be lost, and the meta tree, which is written again.

use super::checkpoint::META_TREE;
use super::free_space::{Bitmap, Extent, difference, superblock_extents};
use super::history::is_history;
use super::inner::InnerView;
use super::leaf::{self, Leaf};
use super::merge::TreeRoot;
use super::open::Loader;
use super::page::{self, PageKind};
use super::{PageStore, TreeVersion};
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, Cx, PagePtr, Result, SqlState, TreeId, probe};
use std::collections::VecDeque;
use std::sync::Arc;

/// A damaged page, or a leaf with a damaged long value, and the keys that it stood for.
#[derive(Clone, Debug, PartialEq)]
pub struct LostPage {
    pub tree: TreeId,
    pub lower: Vec<u8>,
    /// Not included. `None`: the right edge of the tree.
    pub upper: Option<Vec<u8>>,
    pub(super) ptr: PagePtr,
}

/// See the module. It is true of the version that it was made of, and of no later one.
pub struct Damage {
    /// Those whose rows are to be brought, in the order of tree and key.
    pub lost: Vec<LostPage>,
    /// With those of trees that go whole.
    pub page_count: u64,
    /// The trees that stay, counted without the lost pages, to which they still point.
    pub(super) remains: Arc<TreeVersion>,
    pub(super) freed: Vec<Extent>,
}

impl Damage {
    /// The lost pages that the remains of a tree point to.
    pub(super) fn holes_of(&self, tree: TreeId) -> VecDeque<LostPage> {
        self.lost.iter().filter(|it| it.tree == tree && self.remains.has_rows(tree)).cloned().collect()
    }
}

/// What a walk has found of one tree.
struct Walked {
    root: TreeRoot,
    whole: Vec<Extent>,
    lost: Vec<LostPage>,
}

impl PageStore {
    /// Reads all trees of the newest version from the disk. `expendable` is given up whole if it is damaged. No checkpoint may run until
    /// the answer has been used. Errors: disk errors, 57014.
    pub async fn survey(&self, cx: &Cx, expendable: Option<TreeId>) -> Result<Damage> {
        let version = self.current();
        let loader = self.loader(cx);
        let mut kept = Bitmap::new(loader.file_unit_count);
        for extent in superblock_extents(self.unit_bytes).iter().chain(&version.free_space_extents) {
            kept.set(*extent);
        }
        let (mut roots, mut lost, mut page_count) = (Vec::new(), Vec::new(), 0);
        let meta = version.meta.map(|it| (META_TREE, it.root()));
        for (tree, root) in version.roots.iter().copied().chain(meta) {
            if version.is_remote(tree) {
                roots.push((tree, root));
                continue;
            }
            let walked = walk(&loader, tree, root).await?;
            page_count += walked.lost.len() as u64;
            if is_history(tree) || expendable == Some(tree) && !walked.lost.is_empty() {
                continue;
            }
            lost.extend(walked.lost);
            if walked.root.entry_count > 0 {
                walked.whole.into_iter().for_each(|extent| _ = kept.set(extent));
                roots.push((tree, walked.root));
            }
        }
        assert_eq!(self.current().sequence, version.sequence, "no checkpoint runs during a survey");
        let freed = difference(lock(&self.state).free.live(), &kept);
        let remains = TreeVersion { roots, meta: None, history: Arc::default(), ..(*version).clone() };
        Ok(Damage { lost, page_count, remains: Arc::new(remains), freed })
    }
}

async fn walk(loader: &Loader<'_>, tree: TreeId, root: TreeRoot) -> Result<Walked> {
    let uncounted =
        TreeRoot { entry_count: 0, unit_count: 0, overflow_unit_count: 0, column_unit_count: 0, ..root };
    let mut walked = Walked { root: uncounted, whole: Vec::new(), lost: Vec::new() };
    let mut stack = vec![(LostPage { tree, lower: Vec::new(), upper: None, ptr: root.ptr }, root.height)];
    while let Some((place, height)) = stack.pop() {
        let page = read(loader, &place.ptr).await?;
        let Some(page) = page.filter(|it| page::is_at_level(it, height.saturating_sub(1))) else {
            if height > 1 {
                probe!(loader.cx.hooks(), "pages: an inner page is lost");
            }
            walked.lost.push(place);
            continue;
        };
        if height > 1 {
            let (inner, mut upper) = (InnerView::new(&page), place.upper.clone());
            for index in (0..inner.len()).rev() {
                let lower = if index == 0 { place.lower.clone() } else { inner.separator(index) };
                let upper = upper.replace(lower.clone());
                stack.push((LostPage { tree, lower, upper, ptr: inner.child(index) }, height - 1));
            }
        } else if let Some(long_values) = whole_long_values(loader, &page).await? {
            walked.root.entry_count += page::entry_count(&page) as u64;
            walked.root.overflow_unit_count += long_values.iter().map(|it| it.count).sum::<u64>();
            walked.root.column_unit_count += leaf::column_units(&page);
            walked.whole.extend(long_values);
        } else {
            probe!(loader.cx.hooks(), "pages: a long value is lost");
            walked.lost.push(place);
            continue;
        }
        walked.whole.push(Extent::of(&place.ptr));
    }
    walked.root.unit_count = walked.whole.iter().map(|it| it.count).sum();
    Ok(walked)
}

/// `None` if one of them is damaged.
async fn whole_long_values(loader: &Loader<'_>, page: &[u8]) -> Result<Option<Vec<Extent>>> {
    let mut extents = Vec::new();
    for (_, ptr, _) in Leaf::new(page).into_iter().flat_map(Leaf::long_values) {
        if read(loader, &ptr).await?.is_none_or(|it| page::kind_byte(&it) != PageKind::Overflow as u8) {
            return Ok(None);
        }
        extents.push(Extent::of(&ptr));
    }
    Ok(Some(extents))
}

/// `None` if it is damaged.
async fn read(loader: &Loader<'_>, ptr: &PagePtr) -> Result<Option<AlignedBuf>> {
    loader.cx.charge(ptr.unit_count as usize * loader.codec.unit_bytes).await?;
    match loader.page(ptr).await {
        Err(error) if error.code() == SqlState::DATA_CORRUPTED => Ok(None),
        page => page.map(Some),
    }
}
