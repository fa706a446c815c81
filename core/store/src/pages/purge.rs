//! Takes versions out of history runs before the runs expire: erased rows, and trees with a shorter retention.
//!
//! Runs are visited oldest first, a bounded part in each step. A run that is merged into a newer one between two steps
//! is visited again there.

use super::history::{self, History, HistoryRun, KEY_PREFIX_BYTES, Rows, RunRow};
use super::leaf::LeafValue;
use super::merge::{self, TreeRoot};
use super::rewrite::{Rewrite, STEP_BYTES};
use super::writer::PageWriter;
use super::{CursorStep, PageStore, TreeGet, TreeVersion};
use crate::long_values::PartKey;
use orrery_base::injected_bug;
use orrery_base::kv::KeyRange;
use orrery_base::{Cx, Error, PagePtr, Result, Timestamp, TreeId, buggify};
use std::collections::BTreeMap;
use std::ops::Bound;

/// What the lookup of one key in a run counts towards a step.
const LOOKUP_BYTES: usize = 512;

/// What a run keeps of one tree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TreeRule {
    Keep,
    /// Nothing. Time travel in the tree is then refused up to the run's end.
    Drop,
    /// What [`PurgeRules::erased_until`] leaves.
    Filter,
}

pub(crate) trait PurgeRules: Sync {
    /// Runs that begin at this time or later are left alone.
    fn horizon(&self) -> Timestamp;

    fn rule(&self, tree: TreeId, run: &HistoryRun) -> TreeRule;

    /// The versions of a row from before this time go.
    fn erased_until(&self, _tree: TreeId, _key: &[u8]) -> Timestamp {
        Timestamp::ZERO
    }

    /// Under [`TreeRule::Filter`], the versions that were replaced by this time go too.
    fn kept_since(&self, _tree: TreeId) -> Timestamp {
        Timestamp::ZERO
    }
}

/// The run, by its end and its tree, and the key at which a purge goes on. Without a key, that run is done.
#[derive(Default)]
pub(crate) struct PurgeCursor {
    run: Option<(Timestamp, TreeId)>,
    key: Option<Vec<u8>>,
}

#[derive(Default)]
pub(super) struct HistoryEdit {
    /// The changed rows of runs, in key order.
    runs: BTreeMap<TreeId, Vec<RunRow<'static>>>,
    tree_since: BTreeMap<TreeId, Timestamp>,
}

enum StoredVersions {
    Inline(Vec<u8>),
    Overflow(PagePtr, usize),
}

impl HistoryEdit {
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty() && self.tree_since.is_empty()
    }

    /// Writes the changed runs, and returns the new history.
    pub async fn apply(
        self,
        writer: &mut PageWriter<'_>,
        base: &TreeVersion,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<History> {
        let mut history = (*base.history).clone();
        for (tree, since) in self.tree_since {
            let known = history.tree_since.entry(tree).or_default();
            *known = since.max(*known);
        }
        for (tree, rows) in self.runs {
            let merged =
                merge::merge_tree(writer, &mut Rows::new(tree, rows), tree, base.root(tree).copied(), None)
                    .await?;
            history.runs.retain(|run| run.tree != tree || merged.root.is_some());
            changes.insert(tree, merged.root);
        }
        Ok(history)
    }
}

impl Rewrite {
    /// Refuses time travel in `tree` to before `since`.
    pub fn forget_before(&mut self, tree: TreeId, since: Timestamp) {
        let known = self.history.tree_since.entry(tree).or_default();
        *known = since.max(*known);
    }
}

impl PageStore {
    /// Plans the next step, and says where the one after it begins. Errors: XX001, disk errors.
    pub(crate) async fn plan_purge(
        &self,
        cx: &Cx,
        rules: &dyn PurgeRules,
        from: &PurgeCursor,
    ) -> Result<(Rewrite, Option<PurgeCursor>)> {
        let (version, mut rewrite, mut read_bytes) = (self.current(), Rewrite::default(), 0);
        let bytes_max = if buggify!(cx.hooks(), "scrub: a short purge") { 1 } else { STEP_BYTES };
        for run in &version.history.runs {
            let name = Some((run.to, run.tree));
            if run.after >= rules.horizon() || name < from.run {
                continue;
            }
            let mut next = if name == from.run { from.key.clone() } else { Some(Vec::new()) };
            while let Some(key) = next {
                if read_bytes >= bytes_max {
                    return Ok((rewrite, Some(PurgeCursor { run: name, key: Some(key) })));
                }
                next = self.purge_leaf(cx, rules, run, key, &mut rewrite, &mut read_bytes).await?;
            }
        }
        Ok((rewrite, None))
    }

    /// Judges the rows of one leaf from `start` on. Returns the key at which to go on.
    async fn purge_leaf(
        &self,
        cx: &Cx,
        rules: &dyn PurgeRules,
        run: &HistoryRun,
        start: Vec<u8>,
        rewrite: &mut Rewrite,
        read_bytes: &mut usize,
    ) -> Result<Option<Vec<u8>>> {
        let (version, mut next) = (self.current(), None);
        *read_bytes += self.unit_bytes;
        cx.charge(self.unit_bytes).await?;
        for (key, stored) in self.rest_of_leaf(cx, run.tree, start).await? {
            let (tree, row_key) = key
                .split_first_chunk::<KEY_PREFIX_BYTES>()
                .ok_or_else(|| Error::corrupt("a key of the history is cut"))?;
            let tree = TreeId(u32::from_be_bytes(*tree));
            // A part of a long value goes by the rules for its row.
            let part = tree.owner().and_then(|_| PartKey::decode(row_key));
            let table = tree.owner().unwrap_or(tree);
            let mut since = rules.kept_since(table);
            // Nobody can read what a tree had before it was dropped, and an erased row may be among it.
            let dropped_at = version.history.dropped_at.get(&table).copied().filter(|at| *at > run.after);
            next = Some([&key[..], &[0]].concat());
            let mut until = match (rules.rule(table, run), dropped_at) {
                (TreeRule::Keep, None) => {
                    return Ok(tree.0.checked_add(1).map(|it| it.to_be_bytes().to_vec()));
                }
                (TreeRule::Keep, Some(dropped_at)) => dropped_at,
                (TreeRule::Filter, _) => {
                    let mut erased_until = rules.erased_until(table, part.map_or(row_key, |part| part.row));
                    // The first version that stays may share a value that is older than itself.
                    if part.is_some() && !injected_bug!(cx.hooks(), ErasureTakesSharedValue) {
                        since = since.max(std::mem::take(&mut erased_until));
                    }
                    erased_until.max(dropped_at.unwrap_or_default())
                }
                (TreeRule::Drop, _) => {
                    rewrite.forget_before(table, run.to);
                    Timestamp::MAX
                }
            };
            if until == Timestamp::ZERO && since <= run.after {
                continue;
            }
            let old = self.read_versions(cx, stored).await?;
            if since >= run.to {
                until = Timestamp::MAX;
            } else if since > run.after {
                let current = match version_within(&old, since)? {
                    Some(timestamp) => timestamp,
                    None => self.version_at(cx, run, tree, &key, since, read_bytes).await?,
                };
                until = until.max(current);
            }
            let kept = versions_from(&old, until)?;
            *read_bytes += kept.len();
            if kept.len() < old.len() {
                let value = (!kept.is_empty()).then_some(kept.into());
                rewrite.history.runs.entry(run.tree).or_default().push((key.into(), run.to, value));
            }
        }
        Ok(next)
    }

    async fn read_versions(&self, cx: &Cx, stored: StoredVersions) -> Result<Vec<u8>> {
        match stored {
            StoredVersions::Inline(bytes) => Ok(bytes),
            StoredVersions::Overflow(ptr, len) => history::read_long(self, cx, &ptr, len).await,
        }
    }

    /// The timestamp of the version of a row that was current at a `time` within `run` (HIST1). `key` is the row's key in a run.
    async fn version_at(
        &self,
        cx: &Cx,
        run: &HistoryRun,
        tree: TreeId,
        key: &[u8],
        time: Timestamp,
        read_bytes: &mut usize,
    ) -> Result<Timestamp> {
        let version = self.current();
        let reader = self.reader();
        loop {
            let missing = match self.get(&version, &reader.pin(), tree, &key[KEY_PREFIX_BYTES..])? {
                TreeGet::Found { timestamp, .. } if timestamp <= time => return Ok(timestamp),
                TreeGet::Found { .. } | TreeGet::Absent => break,
                TreeGet::Missing(ptr) => ptr,
            };
            self.load(cx, missing).await?;
        }
        let mut newest = Timestamp::ZERO;
        for later in version.history.runs.iter().filter(|later| later.to >= run.to) {
            *read_bytes += LOOKUP_BYTES;
            cx.charge(LOOKUP_BYTES).await?;
            let Some(versions) = self.versions_in(cx, later, key).await? else { continue };
            for stored_version in history::versions(&versions) {
                let (timestamp, _) = stored_version?;
                if timestamp <= time {
                    newest = newest.max(timestamp);
                }
            }
            // A run after this one has the version that replaced this one's newest, and all runs after that have only newer ones.
            if later.to > run.to {
                break;
            }
        }
        Ok(newest)
    }

    async fn versions_in(&self, cx: &Cx, run: &HistoryRun, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let (version, reader) = (self.current(), self.reader());
        loop {
            let missing = match self.get(&version, &reader.pin(), run.tree, key)? {
                TreeGet::Found { value, .. } => return Ok(Some(value.to_vec())),
                TreeGet::Absent => return Ok(None),
                TreeGet::Missing(ptr) => ptr,
            };
            self.load(cx, missing).await?;
        }
    }

    /// The rows of the first leaf that has any from `start` on.
    async fn rest_of_leaf(
        &self,
        cx: &Cx,
        tree: TreeId,
        start: Vec<u8>,
    ) -> Result<Vec<(Vec<u8>, StoredVersions)>> {
        let range = KeyRange { start: Bound::Included(start), end: Bound::Unbounded };
        let (mut cursor, reader) = (self.cursor(self.current(), tree, range, false), self.reader());
        loop {
            let missing = match cursor.next(self, &reader.pin())? {
                CursorStep::End => return Ok(Vec::new()),
                CursorStep::Missing(ptr) => ptr,
                CursorStep::Leaf(leaf) if leaf.is_empty() => continue,
                CursorStep::Leaf(leaf) => {
                    let stored = |row| match leaf.value(row) {
                        LeafValue::Inline(bytes) => StoredVersions::Inline(bytes.to_vec()),
                        LeafValue::Overflow(ptr, len) => StoredVersions::Overflow(ptr, len),
                    };
                    return Ok((0..leaf.len())
                        .map(|row| ([leaf.prefix(), leaf.suffix(row)].concat(), stored(row)))
                        .collect());
                }
            };
            self.load(cx, missing).await?;
        }
    }
}

/// The timestamp of the version that was current at a `time` within the run that has these `versions`, or zero if all are newer.
/// `None`: only the tree or a later run says when the newest of them was replaced.
fn version_within(versions: &[u8], time: Timestamp) -> Result<Option<Timestamp>> {
    for (place, version) in history::versions(versions).enumerate() {
        let (timestamp, value) = version?;
        if timestamp <= time {
            return Ok((place > 0 || value.is_none()).then_some(timestamp));
        }
    }
    Ok(Some(Timestamp::ZERO))
}

/// The versions from `until` on. A tombstone of that very time goes too, because its key may be what is erased.
fn versions_from(versions: &[u8], until: Timestamp) -> Result<Vec<u8>> {
    let mut kept = Vec::new();
    for version in history::versions(versions) {
        let (timestamp, value) = version?;
        if timestamp > until || timestamp == until && value.is_some() {
            history::encode_version(&mut kept, timestamp, value);
        }
    }
    Ok(kept)
}
