//! A limit on the bytes of a database's trees. Old versions, free pages and the log do not count, so that deleting helps at once.
//!
//! Commits are judged one by one before they are sequenced, so those that commit together can pass the limit by their own sizes.

use crate::commit::prepare::{EMERGENCY_BYTES_MAX, operations};
use crate::log::format::Operation;
use crate::mem::merge::MergedRun;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::Layer;
use crate::pages::{RunCursor, RunEntry};
use crate::{PREPARED_TREE, Store};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, Subject, Timestamp, TreeId};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// A write set that deletes every row takes several times the bytes of those rows' pages.
const SPILL_FACTOR: u64 = 8;

#[derive(Default)]
pub(crate) struct Quota {
    /// 0: there is none.
    limit_bytes: AtomicU64,
    system_trees: OnceLock<&'static [TreeId]>,
    /// A deletion may write to an index, such as to its list of pending changes.
    index_trees: Mutex<BTreeSet<TreeId>>,
}

/// What a commit does to the trees that count.
#[derive(Default)]
struct Effect {
    put_bytes: u64,
    /// Some of the puts are not to indexes.
    puts_rows: bool,
    deletes: bool,
    /// COMMIT PREPARED must not fail.
    finishes_prepared: bool,
}

impl Quota {
    pub(crate) fn limit_bytes(&self) -> Option<u64> {
        Some(self.limit_bytes.load(Ordering::Relaxed)).filter(|it| *it > 0)
    }

    fn counts(&self, tree: TreeId) -> bool {
        tree >= TreeId::FIRST_USER
            || tree == PREPARED_TREE
            || self.system_trees.get().is_some_and(|it| it.contains(&tree))
    }
}

impl Store {
    /// The constraint that an error of the quota names.
    pub const QUOTA_NAME: &str = "orrery.quota_bytes";

    /// Limits the bytes of the users' trees and of `system_trees`, which must be the same in each call. It is not stored.
    pub fn set_quota(
        &self,
        limit_bytes: Option<u64>,
        system_trees: &'static [TreeId],
        index_trees: BTreeSet<TreeId>,
    ) {
        *lock(&self.quota.index_trees) = index_trees;
        self.quota.system_trees.get_or_init(|| system_trees);
        self.quota.limit_bytes.store(limit_bytes.unwrap_or(0), Ordering::Relaxed);
    }

    /// What counts against the quota, as of the last checkpoint.
    pub fn quota_used_bytes(&self) -> u64 {
        let version = self.pages.current();
        let counted = version.trees().filter(|it| self.quota.counts(*it));
        counted.map(|it| self.pages.tree_stats(&version, it).page_bytes).sum()
    }

    /// Errors: 53400, those of a checkpoint.
    pub(crate) async fn check_quota(
        self: &Arc<Self>,
        cx: &Cx,
        writes: &Arc<SealedWrites>,
        limit_bytes: u64,
    ) -> Result<()> {
        let unfolded_bytes = self.views.current().0.footprint().bytes;
        let estimate = self.quota_used_bytes() + unfolded_bytes;
        if estimate + writes.footprint().bytes <= limit_bytes {
            return Ok(());
        }
        let Effect { put_bytes, puts_rows, deletes, finishes_prepared } = self.effect_of(cx, writes).await?;
        // TRUNCATE and DROP also write catalog rows.
        let free_bytes = if writes.dropped().is_empty() { 0 } else { EMERGENCY_BYTES_MAX };
        let allowed = limit_bytes.saturating_add(if deletes { limit_bytes / 8 } else { 0 });
        if put_bytes <= free_bytes
            || deletes && !puts_rows
            || finishes_prepared
            || estimate + put_bytes <= allowed
        {
            return Ok(());
        }
        // The memtable may hold replaced and deleted rows. Only the trees tell the true size.
        let (view, _) = self.views.current();
        let has_writes = !view.active().is_empty() || view.layers.len() > 1;
        drop(view);
        if has_writes {
            self.checkpoint(cx).await?;
        }
        if self.quota_used_bytes() + put_bytes <= allowed { Ok(()) } else { Err(exceeded(limit_bytes)) }
    }

    /// Stops a transaction that would fill the disk before it commits. Errors: 53400.
    pub(crate) fn check_spill_quota(&self, spilled_bytes: u64) -> Result<()> {
        let is_far_over = |limit: &u64| spilled_bytes / SPILL_FACTOR > self.quota_used_bytes().max(*limit);
        self.quota.limit_bytes().filter(is_far_over).map_or(Ok(()), |limit| Err(exceeded(limit)))
    }

    async fn effect_of(&self, cx: &Cx, writes: &Arc<SealedWrites>) -> Result<Effect> {
        let (mut effect, indexes) = (Effect::default(), lock(&self.quota.index_trees).clone());
        let mut add = |tree, key: &[u8], value: Option<&[u8]>| match value {
            _ if !self.quota.counts(tree) => {}
            Some(value) => {
                effect.put_bytes += (key.len() + value.len()) as u64;
                effect.puts_rows |= !indexes.contains(&tree);
            }
            None if tree == PREPARED_TREE => effect.finishes_prepared = true,
            None => effect.deletes = true,
        };
        for operation in operations(writes) {
            match operation {
                Operation::Put { tree, key, value } => add(tree, key, Some(value)),
                Operation::PutBlock { .. } => unreachable!("only the log has blocks"),
                Operation::Delete { tree, key } | Operation::DeleteRange { tree, start: key, .. } => {
                    add(tree, key, None)
                }
                Operation::DropTree { .. } => {}
            }
        }
        if !writes.pieces().0.is_empty() {
            let mut run = MergedRun::new(Layer::of_commit(writes, Timestamp::ZERO));
            loop {
                if run.needs_io() {
                    run.load(&self.pages, cx).await?;
                }
                let Some(RunEntry { tree, key, value, .. }) = run.entry() else { break };
                add(tree, key, value);
                run.advance();
            }
        }
        Ok(effect)
    }
}

fn exceeded(limit_bytes: u64) -> Error {
    let message = format!("the database would exceed its quota of {limit_bytes} bytes");
    Error::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message)
        .about(Subject::Constraint, Store::QUOTA_NAME)
        .with_hint("Delete rows, drop tables, or have the quota raised.")
}
