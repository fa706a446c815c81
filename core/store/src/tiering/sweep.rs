//! Removes the objects that nothing reaches, and replaces those under an old data key.
//!
//! No list of them is stored. A sweep compares the storage's listing with the trees, so it also finds what a crash has left.

use super::TierMover;
use crate::ScrubState;
use crate::pages::{Amendment, ObjectId};
use orrery_base::task::lock;
use orrery_base::{Cx, Result, injected_bug, probe};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

impl TierMover<'_> {
    /// What a scrub waits for, unless object storage has only current trees, under the newest data key.
    pub(crate) fn wait_for_objects(self) -> Option<ScrubState> {
        let current = self.current_objects();
        let state = lock(&self.store.tiering.state);
        let is_clean = state.stored.as_ref().is_some_and(|it| it.is_subset(&current))
            && !current.iter().any(|it| self.has_old_key(*it));
        let why = state.problems.get(&None).map(|it| format!(" ({it})")).unwrap_or_default();
        (!is_clean && !injected_bug!(self.store.hooks, ErasureKeepsObjects))
            .then(|| ScrubState::Waiting(format!("old objects to be removed from object storage{why}")))
    }

    /// Does what a scrub waits for, if it can. Returns whether that has ended the wait. Errors: 58030, and those of a checkpoint.
    pub(crate) async fn scrub_objects(self, cx: &Cx) -> Result<bool> {
        if self.wait_for_objects().is_none() {
            return Ok(false);
        }
        let _round = self.store.tiering.round.enter().await;
        self.clean_objects(cx).await.map(|()| self.wait_for_objects().is_none())
    }

    pub(super) async fn clean_objects(self, cx: &Cx) -> Result<()> {
        self.sweep(cx).await?;
        let stale =
            Vec::from_iter(self.store.pages.current().remote_trees().filter(|it| self.has_old_key(it.1)));
        for (tree, _) in stale {
            if self.store.pages.current().is_remote(tree) {
                probe!(self.store.hooks, "tiers: an object is encrypted again");
                self.upload(cx, tree).await?;
                self.sweep(cx).await?;
            }
        }
        Ok(())
    }

    /// Makes sure that this file may add and remove objects, and knows those that exist.
    pub(super) async fn own_objects(self, cx: &Cx) -> Result<()> {
        let objects = self.store.pages.objects();
        let is_owner = objects.check_owner(cx, self.store.pages.object_epoch()).await?;
        self.store.tiering.has_had_objects.store(true, Ordering::Relaxed);
        self.set_has_objects(cx, true).await?;
        if !is_owner {
            objects.claim(self.store.pages.object_epoch()).await?;
        }
        if let crate::Cluster::Node(node) = &self.store.options.cluster {
            objects.name_member(self.store.log_id(), node.number).await?;
        }
        if lock(&self.store.tiering.state).stored.is_none() {
            let listed = objects.list(cx).await?;
            lock(&self.store.tiering.state).stored = Some(listed);
        }
        Ok(())
    }

    /// Takes the right to remove objects from the copies that were made of this file so far.
    pub(super) async fn advance_object_epoch(self, cx: &Cx) -> Result<()> {
        let guard = self.store.begin_own_checkpoint(cx).await?;
        self.store.amend(cx, Amendment { advances_object_epoch: true, ..Amendment::default() }).await?;
        drop(guard);
        self.store.pages.objects().claim(self.store.pages.object_epoch()).await
    }

    async fn sweep(self, cx: &Cx) -> Result<()> {
        assert!(
            self.store.tiering.round.is_taken(),
            "only an upload makes an object reachable, and none is running"
        );
        let held = match injected_bug!(self.store.hooks, TierRemovesHeldObject) {
            true => self.current_objects(),
            false => self.store.pages.held_objects(),
        };
        let is_all_held =
            || lock(&self.store.tiering.state).stored.as_ref().is_some_and(|it| it.is_subset(&held));
        let is_done = || !self.store.pages.has_objects() || is_all_held() && !held.is_empty();
        if !is_done() {
            self.own_objects(cx).await?;
        }
        if is_done() {
            return Ok(());
        }
        {
            // The other generation may point to them, and so may a superblock whose write failed there (TIERING3).
            let _guard = self.store.begin_own_checkpoint(cx).await?;
            self.store.write_both_generations(cx, false).await?;
        }
        let objects = self.store.pages.objects();
        for id in objects.list(cx).await?.difference(&held) {
            self.store.refuse_if_closed()?;
            probe!(self.store.hooks, "tiers: an object is removed");
            objects.remove(cx, *id).await?;
        }
        if held.is_empty() {
            objects.release(cx).await?;
            self.set_has_objects(cx, false).await?;
        }
        lock(&self.store.tiering.state).stored = Some(held);
        Ok(())
    }

    async fn set_has_objects(self, cx: &Cx, has_objects: bool) -> Result<()> {
        // After a write that failed, the disk may say otherwise than the newest superblock.
        if has_objects && self.store.pages.current().remote_trees().next().is_some() {
            return Ok(());
        }
        let _guard = self.store.begin_own_checkpoint(cx).await?;
        self.store.amend(cx, Amendment { has_objects: Some(has_objects), ..Amendment::default() }).await
    }

    fn current_objects(self) -> BTreeSet<ObjectId> {
        self.store.pages.current().remote_trees().map(|it| it.1).collect()
    }

    fn has_old_key(self, id: ObjectId) -> bool {
        self.store.cipher().is_some_and(|it| !id.has_epoch(it.write_epoch()))
    }
}
