//! The trees that a large transaction spills when it outgrows its memory. They are stored in the data file
//! and read like any tree, but no superblock points to them. A crash therefore frees their pages, and they
//! need no fsync.
//!
//! - SPILL1: their units are taken in the bitmap of busy units (FREE1) and in no other, from before the first write until
//!   [`SpilledUnits`] is dropped, after whose last holder nobody can read them any more.
//! - SPILL2: a checkpoint may take leaves as they are ([`LoneTree`]). Once it is published, their units are the database's. The spilled
//!   trees hold that tree version, so the leaves stay for as long as anybody can read them there.
//!
//! What they hold is the caller's business: here a value is bytes.

use super::free_space::{self, Extent};
use super::history::History;
use super::merge::{TreeRoot, merge_tree};
use super::tree::TreeVersion;
use super::writer::PageWriter;
use super::{PageStore, RunCursor, StoreState};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, PageNo, PagePtr, Result, SqlState, Timestamp, TreeId, injected_bug, probe};
use std::sync::{Arc, Mutex};

/// Some trees that nothing on the disk points to. Dropping it frees their pages.
pub struct SpilledTrees {
    version: Arc<TreeVersion>,
    units: Arc<SpilledUnits>,
}

/// The units of spilled trees.
pub struct SpilledUnits {
    store: Arc<PageStore>,
    extents: Vec<Extent>,
    adopted: Mutex<Adopted>,
    /// Of the data key that encrypts them.
    pub(super) epoch: Option<u32>,
}

/// What a checkpoint did with units of spilled trees.
#[derive(Default)]
struct Adopted {
    extents: Vec<Extent>,
    /// The versions that first reached them.
    versions: Vec<Arc<TreeVersion>>,
    /// A superblock that may be on the disk reaches some, though its checkpoint failed.
    is_in_doubt: bool,
}

/// A spilled tree that a run consists of for a while ([`RunCursor::lone_tree`]). Its values are those of the rows, and all were committed at
/// once.
#[derive(Clone)]
pub struct LoneTree {
    pub(super) root: TreeRoot,
    pub(super) units: Arc<SpilledUnits>,
    /// Its last key.
    pub(super) greatest: Vec<u8>,
    /// The commit.
    pub(super) timestamp: Timestamp,
}

impl SpilledTrees {
    /// How they are read.
    pub fn version(&self) -> &Arc<TreeVersion> {
        &self.version
    }

    /// One of them, for a run that has nothing else up to its greatest key.
    pub fn lone_tree(&self, tree: TreeId, greatest: &[u8], timestamp: Timestamp) -> Option<LoneTree> {
        let root = *self.version.root(tree)?;
        Some(LoneTree { root, units: self.units.clone(), greatest: greatest.to_vec(), timestamp })
    }
}

impl SpilledUnits {
    /// Whether one of them reaches into what `is_there` knows.
    pub(super) fn any(&self, is_there: impl Fn(&PagePtr) -> bool) -> bool {
        debug_assert!(self.extents.iter().all(|it| it.count > 0), "spilled extents are not empty");
        let ends = self.extents.iter().map(|it| it.start + it.count - 1);
        let last_unit = |unit| PagePtr { page_no: PageNo(unit), unit_count: 1, version: 0, checksum: 0 };
        ends.map(last_unit).any(|ptr| is_there(&ptr))
    }

    /// A published version of the database reaches these now (SPILL2).
    pub(super) fn hand_over(&self, extents: Vec<Extent>, version: &Arc<TreeVersion>) {
        let mut adopted = lock(&self.adopted);
        adopted.extents.extend(extents);
        adopted.versions.push(version.clone());
    }

    /// See [`Adopted::is_in_doubt`].
    pub(super) fn doubt(&self) {
        lock(&self.adopted).is_in_doubt = true;
    }
}

impl Drop for SpilledUnits {
    fn drop(&mut self) {
        let Adopted { mut extents, is_in_doubt, versions: _ } = std::mem::take(&mut *lock(&self.adopted));
        extents.sort();
        self.extents.sort();
        let own = free_space::without(&self.extents, &extents);
        let mut state = lock(&self.store.state);
        if is_in_doubt {
            state.free.orphan(own);
            return;
        }
        for extent in own {
            (0..extent.count).for_each(|unit| self.store.pool.remove(extent.start + unit));
            state.free.give_back(extent);
        }
    }
}

/// Writes a run as trees of its own. Errors: 53100, 58030 after a failed sync, disk errors; what was written is free again. Suspends on the
/// disk; dropping it leaves the units that had writes in flight taken until the next open (WRITE1).
pub async fn spill(store: &Arc<PageStore>, cx: &Cx, run: &mut dyn RunCursor) -> Result<SpilledTrees> {
    if store.is_poisoned() {
        return Err(Error::new(
            SqlState::IO_ERROR,
            "a sync of the data file failed: open the database again",
        ));
    }
    // A page's number and version together are used once.
    let sequence = {
        let mut state = lock(&store.state);
        state.last_version += 1;
        state.last_version
    };
    let mut writer = PageWriter::new(store, cx, sequence);
    writer.is_spill = true;
    match write_trees(&mut writer, run).await {
        Ok(roots) => {
            let version = Arc::new(TreeVersion {
                sequence,
                state: StoreState::default(),
                roots,
                meta: None,
                free_space_extents: Vec::new(),
                history: Arc::new(History::default()),
            });
            let epoch = writer.epoch();
            let mut extents = writer.settle_unpublished();
            if injected_bug!(cx.hooks(), LeakSpilledPages) {
                extents.clear();
            }
            let units =
                Arc::new(SpilledUnits { store: store.clone(), extents, adopted: Mutex::default(), epoch });
            Ok(SpilledTrees { version, units })
        }
        Err(error) => {
            probe!(cx.hooks(), "spill: failed, and its pages were given back");
            writer.abandon(false).await;
            Err(error)
        }
    }
}

async fn write_trees(
    writer: &mut PageWriter<'_>,
    run: &mut dyn RunCursor,
) -> Result<Vec<(TreeId, TreeRoot)>> {
    let mut roots: Vec<(TreeId, TreeRoot)> = Vec::new();
    while let Some(tree) = run.entry().map(|entry| entry.tree) {
        if let Some(root) = merge_tree(writer, run, tree, None, None).await?.root {
            assert!(roots.last().is_none_or(|(last, _)| *last < tree), "roots are searched by bisection");
            roots.push((tree, root));
        }
    }
    assert!(!run.needs_io(), "the run has ended, and does not wait for pages");
    writer.finish().await?;
    Ok(roots)
}
