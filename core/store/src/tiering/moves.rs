//! Moves trees between the data file and object storage. Each move ends in a checkpoint of its own that swaps the tree's root.

use super::TierMover;
use super::TierProblems;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::Layer;
use crate::pages::{ObjectId, Rewrite, RewriteCursor, Stale, Tier, TreeTiers};
use crate::{CheckpointReason, Store};
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, Timestamp, TreeId, probe};
use orrery_cipher::Sealer;
use std::sync::Arc;

/// A tree that a write has brought back stays in the file until it has been unchanged for this long.
const QUIET_MICROS: Micros = 600_000_000;

impl Store {
    /// Waits for the right to write superblocks.
    pub(super) async fn begin_own_checkpoint(&self, cx: &Cx) -> Result<impl Send> {
        let guard = self.checkpointing.enter().await;
        self.refuse_if_closed()?;
        lock(&self.sequencer).check_poison()?;
        self.pages.write_superblocks_again(cx).await.map(|()| guard)
    }
}

impl TierMover<'_> {
    /// TIERING2. Errors: 58030, and those of a checkpoint.
    pub(crate) async fn recall_written(self, cx: &Cx, writes: &Arc<SealedWrites>) -> Result<()> {
        let layers = Layer::of_commit(writes, Timestamp::ZERO);
        for tree in Vec::from_iter(layers.iter().flat_map(|it| it.trees())) {
            if !writes.dropped().contains(&tree) {
                self.recall(cx, tree).await?;
            }
        }
        Ok(())
    }

    /// Errors: 57014, 57P03.
    pub(super) async fn move_trees(
        self,
        cx: &Cx,
        tiers: &TreeTiers,
        is_requested: bool,
        problems: &mut TierProblems,
    ) -> Result<()> {
        let is_wanted = |tree: &TreeId| tiers.get(tree) == Some(&Tier::Object);
        let mut trees = Vec::from_iter(
            self.store.pages.current().remote_trees().map(|it| it.0).filter(|it| !is_wanted(it)),
        );
        trees.extend(
            tiers.keys().copied().filter(|it| is_wanted(it) && self.is_upload_due(cx, *it, is_requested)),
        );
        // A tree that waits for its next attempt keeps the problem of the last one.
        let version = self.store.pages.current();
        let is_waiting =
            |tree: TreeId| is_wanted(&tree) && !version.is_remote(tree) && !trees.contains(&tree);
        problems.extend(self.tier_problems().into_iter().filter(|(tree, _)| tree.is_some_and(is_waiting)));
        drop(version);
        // It is asked once, since storage that is out of reach takes long to fail.
        let access = match trees.iter().any(is_wanted) {
            true => {
                self.store.pages.objects().check_owner(cx, self.store.pages.object_epoch()).await.map(drop)
            }
            false => Ok(()),
        };
        for tree in trees {
            cx.check_cancel().and(self.store.refuse_if_closed())?;
            let outcome = match (is_wanted(&tree), access.clone()) {
                (true, Ok(())) => self.offload(cx, tree).await,
                (true, refused) => refused,
                (false, _) => self.recall(cx, tree).await,
            };
            problems.extend(outcome.err().map(|it| (Some(tree), it.message().to_owned())));
        }
        Ok(())
    }

    fn is_upload_due(self, cx: &Cx, tree: TreeId, is_requested: bool) -> bool {
        let version = self.store.pages.current();
        let (root, has_newer_rows) = (version.root_ptr(tree), self.has_newer_rows(tree));
        let watched = &mut lock(&self.store.tiering.state).watched;
        if version.is_remote(tree) || !is_requested && watched.get(&tree).is_some_and(|it| it.0 != root) {
            watched.insert(tree, (root, cx.now()));
            return false;
        }
        let is_quiet = watched.get(&tree).is_none_or(|it| cx.now().abs_diff(it.1) >= QUIET_MICROS);
        (root.is_some() || has_newer_rows) && (is_requested || is_quiet)
    }

    fn has_newer_rows(self, tree: TreeId) -> bool {
        self.store.views.current().0.layers.iter().any(|it| it.trees().contains(&tree))
    }

    async fn offload(self, cx: &Cx, tree: TreeId) -> Result<()> {
        if self.has_newer_rows(tree) {
            self.store.checkpoint_for(cx, CheckpointReason::Requested).await?;
            if lock(&self.store.tiering.state).watched.contains_key(&tree) {
                return Ok(());
            }
        }
        // Neither a conversion nor an erasure looks into a remote tree, so their work is done now.
        let separators = Stale { separators_of: [tree].into(), ..Stale::default() };
        for stale in self.store.pages.last_conversion(cx, tree).into_iter().chain([separators]) {
            let mut next = Some(RewriteCursor::default());
            while let Some(cursor) = next {
                let _guard = self.store.begin_own_checkpoint(cx).await?;
                let (rewrite, rest) = self.store.pages.find_stale(cx, &stale, &cursor).await?;
                self.store.rewrite(cx, rewrite).await?;
                next = rest;
            }
        }
        self.upload(cx, tree).await?;
        let root = self.store.pages.current().root_ptr(tree);
        lock(&self.store.tiering.state).watched.insert(tree, (root, cx.now()));
        Ok(())
    }

    /// Copies a tree into a new object, which takes its place unless the tree has changed meanwhile.
    pub(super) async fn upload(self, cx: &Cx, tree: TreeId) -> Result<()> {
        assert!(self.store.tiering.round.is_taken(), "no sweep runs beside an upload (TIERING3)");
        self.own_objects(cx).await?;
        self.advance_object_epoch(cx).await?;
        // The object is known before its rows are chosen, so an erasure either waits for it or precedes them.
        let object = self.new_object(cx);
        let version = self.store.pages.current();
        let Some(root) = version.root_ptr(tree) else { return Ok(()) };
        let rewrite =
            self.store.pages.upload(cx, (&version, tree), object, &|| self.store.refuse_if_closed()).await?;
        drop(version);
        let guard = self.store.begin_own_checkpoint(cx).await?;
        if self.store.pages.current().root_ptr(tree) != Some(root) || self.has_newer_rows(tree) {
            probe!(self.store.hooks, "tiers: a tree changed while it was uploaded");
            return Ok(());
        }
        probe!(self.store.hooks, "tiers: a tree is moved to an object");
        self.store.rewrite(cx, rewrite).await?;
        self.store.measure_data();
        drop(guard);
        self.advance_object_epoch(cx).await
    }

    fn new_object(self, cx: &Cx) -> (ObjectId, Option<Sealer>) {
        let (sequence, state) =
            (self.store.pages.current().sequence(), &mut *lock(&self.store.tiering.state));
        let sealer = self.store.cipher().map(|it| it.sealer());
        loop {
            state.upload_count += 1;
            let inputs = [cx.now(), sequence, state.upload_count].map(u64::to_le_bytes);
            let id = ObjectId::new(
                sealer.as_ref().map_or(0, Sealer::epoch),
                hash64(self.store.options.seed, inputs.as_flattened()),
            );
            if state.stored.as_mut().expect("the owner has listed its objects").insert(id) {
                return (id, sealer);
            }
        }
    }

    /// Brings a tree back into the data file, unless it is there or has been dropped.
    async fn recall(self, cx: &Cx, tree: TreeId) -> Result<()> {
        let remote_version = || {
            let (view, published) = self.store.views.current();
            (view.tree.is_remote(tree) && view.depth(tree, published).1).then(|| view.tree.clone())
        };
        let Some(version) = remote_version() else { return Ok(()) };
        // Checkpoints should not wait for storage that is out of reach.
        self.store.pages.load(cx, version.root_ptr(tree).expect("a remote tree has a root")).await?;
        drop(version);
        let _guard = self.store.begin_own_checkpoint(cx).await?;
        if remote_version().is_some() {
            lock(&self.store.tiering.state).watched.insert(tree, (None, cx.now()));
            self.store.rewrite(cx, Rewrite::recall(tree)).await?;
            self.store.measure_data();
        }
        Ok(())
    }
}
