//! Reads frozen layers as one sorted run, for a checkpoint or for logging a commit that has spilled.

use super::{Patches, Sources};
use crate::mem::sealed::SealedWrites;
use crate::mem::sections::{Section, sections};
use crate::mem::view::{Layer, range_tombstones};
use crate::pages::{LoneTree, PageStore, RunCursor, RunEntry};
use crate::range_tombstone::RangeTombstone;
use orrery_base::{BoxFuture, Cx, Error, Result, Timestamp, TreeId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The newest version of everything in some frozen layers.
pub struct MergedRun {
    layers: Vec<Arc<Layer>>,
    trees: Vec<TreeId>,
    dropped: BTreeMap<TreeId, Timestamp>,
    next_tree: usize,
    /// What is left of the tree under the cursor, after the section that is read.
    sections: VecDeque<Section>,
    /// The layers of that section.
    read_from: Vec<Arc<Layer>>,
    /// What that section is, as long as the cursor stands at its beginning.
    lone: Option<LoneTree>,
    patches: Option<Patches>,
    needs_io: bool,
    /// Damage found while it went on without being asked.
    error: Option<Error>,
}

impl MergedRun {
    /// Of these layers, newest first. None of them changes any more.
    pub fn new(layers: Vec<Arc<Layer>>) -> Self {
        let mut trees: Vec<TreeId> = layers.iter().flat_map(|layer| layer.trees()).collect();
        trees.sort();
        trees.dedup();
        let dropped_at = |&tree: &TreeId| {
            let newest = layers.iter().find_map(|layer| layer.dropped(tree, Timestamp::MAX));
            newest.map(|timestamp| (tree, timestamp))
        };
        let dropped = BTreeMap::from_iter(trees.iter().filter_map(dropped_at));
        let mut run = MergedRun {
            layers,
            trees,
            dropped,
            next_tree: 0,
            sections: VecDeque::new(),
            read_from: Vec::new(),
            lone: None,
            patches: None,
            needs_io: false,
            error: None,
        };
        run.settle();
        run
    }

    /// The trees that are dropped, and when.
    pub fn dropped_trees(&self) -> &BTreeMap<TreeId, Timestamp> {
        &self.dropped
    }

    /// The layers over the last drop of a tree.
    fn layers_of(&self, tree: TreeId) -> &[Arc<Layer>] {
        let hides = |layer: &Arc<Layer>| layer.dropped(tree, Timestamp::MAX).is_some();
        let depth = match self.dropped.contains_key(&tree) {
            true => self.layers.iter().position(hides),
            false => None,
        };
        depth.map_or(&self.layers[..], |index| &self.layers[..=index])
    }

    /// Goes on until an entry is under the cursor, or there is none, or pages are needed.
    fn settle(&mut self) {
        self.needs_io = false;
        loop {
            if let Some(patches) = &mut self.patches {
                let refilled = patches.refill_from_memory(Sources { own: None, layers: &self.read_from });
                if patches.peek().is_some() {
                    return;
                }
                if !matches!(refilled, Ok(true)) {
                    // Whoever loads it is told of the damage.
                    self.needs_io = true;
                    self.error = refilled.err();
                    return;
                }
            }
            let tree = self.next_tree.checked_sub(1).map(|index| self.trees[index]);
            if let (Some(section), Some(tree)) = (self.sections.pop_front(), tree) {
                let patches = Patches::new(tree, section.range, false, Timestamp::MAX).with_older_versions();
                self.patches = Some(patches.under(self.range_tombstones(tree)));
                (self.read_from, self.lone) = (section.layers, section.lone);
                continue;
            }
            self.patches = None;
            let Some(&tree) = self.trees.get(self.next_tree) else { return };
            self.next_tree += 1;
            self.sections = sections(tree, self.layers_of(tree));
        }
    }

    /// Reads the pages that the inputs need.
    async fn read_pages(&mut self, store: &PageStore, cx: &Cx) -> Result<()> {
        let reader = store.reader();
        while self.needs_io {
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            let patches = self.patches.as_mut().expect("only patches need pages");
            let missing = {
                let pin = reader.pin();
                let missing = patches.load(store, &pin)?;
                missing.map(|page| (page, patches.upcoming(store, &pin)))
            };
            match missing {
                None => {
                    patches.long = None;
                    self.settle();
                }
                Some((page, _)) if page.unit_count > 1 => {
                    patches.long = store.load_unless_long(cx, page).await?.or(patches.long.take());
                }
                Some((page, mut upcoming)) => {
                    upcoming.push(page);
                    store.load_all(cx, &upcoming).await?;
                }
            }
        }
        Ok(())
    }
}

impl RunCursor for MergedRun {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let patches = self.patches.as_ref()?;
        let index = patches.peek()?;
        let version = patches.version(index);
        Some(RunEntry {
            tree: patches.tree,
            key: patches.key(index),
            timestamp: version.timestamp,
            value: version.value,
        })
    }

    fn advance(&mut self) {
        debug_assert!(!self.needs_io, "a run is advanced only after its pages are loaded");
        self.lone = None;
        if let Some(patches) = &mut self.patches {
            patches.advance();
            if patches.peek().is_none() {
                self.settle();
            }
        }
    }

    fn trees_with_ranges(&self) -> Vec<TreeId> {
        self.trees.iter().copied().filter(|tree| !self.range_tombstones(*tree).is_empty()).collect()
    }

    fn range_tombstones(&self, tree: TreeId) -> Vec<RangeTombstone> {
        range_tombstones(self.layers_of(tree), tree, Timestamp::MAX)
    }

    fn lone_tree(&self) -> Option<&LoneTree> {
        self.lone.as_ref()
    }

    fn pass_lone_tree(&mut self) {
        if self.lone.take().is_some() {
            self.patches = None;
            self.settle();
        }
    }

    fn needs_io(&self) -> bool {
        self.needs_io
    }

    fn load<'a>(&'a mut self, store: &'a PageStore, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.read_pages(store, cx))
    }

    fn has_older(&self) -> bool {
        let patches = self.patches.as_ref();
        patches.is_some_and(|it| it.peek().is_some_and(|index| it.version(index).has_older))
    }

    fn older(&self, each: &mut dyn FnMut(Timestamp, Option<&[u8]>)) {
        let Some(patches) = self.patches.as_ref().filter(|_| self.has_older()) else { return };
        let Some(index) = patches.peek() else { return };
        patches.replaced(index, &self.read_from, &mut |version| {
            each(version.timestamp, version.value);
        });
    }
}

/// A single adopted run, read in place.
pub struct AdoptedRun {
    writes: Arc<SealedWrites>,
    timestamp: Timestamp,
    trees: Vec<TreeId>,
    tree: usize,
    index: usize,
}

impl AdoptedRun {
    /// Of this commit.
    pub fn new(writes: Arc<SealedWrites>, timestamp: Timestamp) -> Self {
        debug_assert!(writes.pieces().0.is_empty(), "only a commit in memory is read in place");
        debug_assert!(writes.trees().values().all(|it| it.len() > 0), "a sealed tree has a key");
        let trees = writes.trees().keys().copied().collect();
        AdoptedRun { writes, timestamp, trees, tree: 0, index: 0 }
    }
}

impl RunCursor for AdoptedRun {
    fn entry(&self) -> Option<RunEntry<'_>> {
        let &tree = self.trees.get(self.tree)?;
        let (key, value) = self.writes.trees()[&tree].pair(self.index);
        Some(RunEntry { tree, key, timestamp: self.timestamp, value })
    }

    fn advance(&mut self) {
        self.index += 1;
        if self.index == self.writes.trees()[&self.trees[self.tree]].len() {
            (self.tree, self.index) = (self.tree + 1, 0);
        }
    }
}
