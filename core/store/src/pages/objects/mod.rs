//! Trees in object storage (`docs/operating/tiers.md`). Such a *remote* tree is one immutable object that holds all its pages.
//!
//! A pointer says by itself where its page is ([`address`]), so readers load remote pages through the pool like any other, and check
//! them against their pointers.
//!
//! - OBJECT1: a tree is wholly in the data file, or wholly in one object. A merge copies it back before it changes it.
//! - OBJECT2: an object is complete before a superblock points to it, and a superblock says `has_objects` before one is begun.
//! - OBJECT3: every failure of object storage is 58030. XX001 would make a node try to repair its data file.

mod address;
mod client;
mod copy;

pub(crate) use address::ObjectId;
pub(super) use address::{is_remote, is_remote_page};
pub(crate) use client::ObjectClient;
pub use client::{ObjectFolder, ObjectStore, read_object_folder, remove_object_folder};
pub(super) use copy::{download, pointer_offsets};

use super::merge::TreeRoot;
use super::{PageStore, Rewrite, TreeVersion};
use orrery_base::task::lock;
use orrery_base::{Cx, PagePtr, Result, SqlState, TreeId};
use std::collections::{BTreeMap, BTreeSet};

/// How a checkpoint changes where a tree is.
pub(super) enum Move {
    /// To this copy of it, which is uploaded.
    ToObject(TreeRoot),
    ToFile,
}

impl TreeVersion {
    /// It changes whenever the tree does.
    pub(crate) fn root_ptr(&self, tree: TreeId) -> Option<PagePtr> {
        self.root(tree).map(|it| it.ptr)
    }

    pub fn is_remote(&self, tree: TreeId) -> bool {
        self.root(tree).is_some_and(|it| is_remote(&it.ptr))
    }

    pub(crate) fn remote_trees(&self) -> impl Iterator<Item = (TreeId, ObjectId)> {
        self.roots.iter().filter_map(|(tree, root)| Some((*tree, ObjectId::of(&root.ptr)?)))
    }
}

impl Rewrite {
    /// Brings a remote tree back into the data file.
    pub(crate) fn recall(tree: TreeId) -> Rewrite {
        Rewrite { moved: Some((tree, Move::ToFile)), ..Rewrite::default() }
    }
}

impl PageStore {
    pub(crate) fn objects(&self) -> ObjectClient<'_> {
        self.codec.objects()
    }

    /// Whether object storage may have objects of this file, in use or not.
    pub fn has_objects(&self) -> bool {
        lock(&self.state).newest.has_objects
    }

    pub(crate) fn object_epoch(&self) -> u64 {
        lock(&self.state).newest.object_epoch
    }

    /// The objects that the newest version or a reader of an older one can reach.
    pub(crate) fn held_objects(&self) -> BTreeSet<ObjectId> {
        let versions = Vec::from_iter(lock(&self.state).versions.iter().filter_map(|it| it.upgrade()));
        versions.iter().flat_map(|it| it.remote_trees()).map(|it| it.1).collect()
    }

    /// Reads every remote tree, and says what is wrong with those that are missing, damaged or out of reach. Errors: 57014.
    pub async fn check_objects(&self, cx: &Cx) -> Result<BTreeMap<TreeId, String>> {
        let (version, mut unreadable) = (self.current(), BTreeMap::new());
        for (tree, root) in version.roots.iter().filter(|it| is_remote(&it.1.ptr)) {
            match copy::verify(self, cx, *root).await {
                Err(error) if error.code() != SqlState::QUERY_CANCELED => {
                    unreadable.insert(*tree, error.message().to_owned());
                }
                outcome => outcome?,
            }
        }
        Ok(unreadable)
    }

    /// Loads leaves of one object with one request, and the long values that lie between them. Errors: 58030, 57014.
    pub(super) async fn load_remote_leaves(&self, cx: &Cx, leaves: &[PagePtr]) -> Result<()> {
        let range_of = |ptr: &PagePtr| address::byte_range(ptr, self.unit_bytes);
        let Some(span) = leaves.iter().map(range_of).reduce(|a, b| a.start.min(b.start)..a.end.max(b.end))
        else {
            return Ok(());
        };
        let mut bytes = self.objects().read(cx, ObjectId(leaves[0].version), span.clone()).await?;
        let mut waiting = Vec::from_iter(leaves.iter().rev().copied());
        while let Some(ptr) = waiting.pop() {
            let range = range_of(&ptr);
            if range.start < span.start || range.end > span.start + bytes.len() as u64 {
                continue;
            }
            let page = &mut bytes[(range.start - span.start) as usize..(range.end - span.start) as usize];
            self.decode_into_pool(cx, page, &ptr)?;
            waiting.extend(pointer_offsets(page).into_iter().map(|at| super::page::decode_ptr(&page[at..])));
            cx.charge(page.len()).await?;
        }
        Ok(())
    }
}
