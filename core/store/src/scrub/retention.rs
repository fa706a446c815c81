//! History retention by tree. Runs expire whole after the longest retention. Before that, they lose the trees that have a
//! shorter one.

use super::Scrubber;
use crate::pages::{CursorStep, HistoryRun, PurgeCursor, PurgeRules, TreeRule};
use orrery_base::kv::KeyRange;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The trees that do not have the store's retention.
#[derive(Default)]
pub(crate) struct Retention(Mutex<Arc<BTreeMap<TreeId, Micros>>>);

struct Expiry {
    by_tree: Arc<BTreeMap<TreeId, Micros>>,
    default: Micros,
    now: Micros,
}

impl Scrubber<'_> {
    /// Sets the retention of some trees, for as long as the store is open. All others get the store's own.
    pub fn set_tree_retention(self, by_tree: BTreeMap<TreeId, Micros>) {
        *lock(&self.store.scrub.retention.0) = Arc::new(by_tree);
    }

    pub(crate) fn longest_retention(self) -> Micros {
        lock(&self.store.scrub.retention.0)
            .values()
            .copied()
            .fold(self.store.options.history_micros, Micros::max)
    }

    /// Whether a checkpoint may drop a tree's rows without a trace: they would expire at once, and no run has an older version, which
    /// would look current without a tombstone after it. Errors: XX001, disk errors.
    pub(crate) async fn needs_no_history(self, cx: &Cx, tree: TreeId) -> Result<bool> {
        if lock(&self.store.scrub.retention.0).get(&tree.owner().unwrap_or(tree)) != Some(&0) {
            return Ok(false);
        }
        let (version, reader) = (self.store.pages.current(), self.store.pages.reader());
        for run in &version.history().runs {
            let keys = KeyRange::prefix(&tree.0.to_be_bytes());
            let mut cursor = self.store.pages.cursor(version.clone(), run.tree, keys, false);
            loop {
                let missing = match cursor.next(&self.store.pages, &reader.pin())? {
                    CursorStep::Leaf(_) => return Ok(false),
                    CursorStep::End => break,
                    CursorStep::Missing(page) => page,
                };
                self.store.pages.load(cx, missing).await?;
            }
        }
        Ok(true)
    }

    /// Removes the checkpointed versions that have outlived their tree's retention. Errors: as [`Store::checkpoint`].
    pub async fn expire_history(self, cx: &Cx) -> Result<()> {
        let by_tree = lock(&self.store.scrub.retention.0).clone();
        let mut next = (!by_tree.is_empty() && !self.store.options.read_only).then(PurgeCursor::default);
        let expiry = Expiry { by_tree, default: self.store.options.history_micros, now: cx.now() };
        while let Some(cursor) = next {
            let _guard = self.store.checkpointing.enter().await;
            self.store.refuse_if_closed()?;
            lock(&self.store.sequencer).check_poison()?;
            let (rewrite, rest) = self.store.pages.plan_purge(cx, &expiry, &cursor).await?;
            self.store.rewrite(cx, rewrite).await?;
            next = rest;
        }
        Ok(())
    }
}

impl PurgeRules for Expiry {
    fn horizon(&self) -> Timestamp {
        Timestamp::MAX
    }

    fn rule(&self, tree: TreeId, run: &HistoryRun) -> TreeRule {
        let retention = self.by_tree.get(&tree).copied().unwrap_or(self.default);
        // Time travel in any tree needs the definitions of that time.
        let has_expired = tree >= TreeId::FIRST_USER && self.now.saturating_sub(run.to.micros()) >= retention;
        if has_expired { TreeRule::Drop } else { TreeRule::Keep }
    }
}
