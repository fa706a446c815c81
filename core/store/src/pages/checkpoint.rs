//! The checkpoint of the page store: merge, write the free-space map, fsync, write the superblock copies,
//! fsync, publish. Its correctness depends on this order:
//!
//! - CKPT1: the superblock is written when all its pages are durable, and the log up to its position is (the caller's
//!   `before_superblock`).
//! - CKPT2: the place of the generation that is *not* the newest is overwritten, so a whole one remains at all times. A
//!   clean one, which needs no log, goes by the same sync into the second copy of the newest generation too, if the first is
//!   known whole: so a database is closed with one sync less, and three copies of four are of its end.
//! - CKPT3: what the new version no longer reaches is handed out again when the older generation is past it too, and no
//!   live [`TreeVersion`] reaches it (I4).

use super::free_space::{CHUNK_UNIT_COUNT, Extent};
use super::history::{self, HISTORY_LIST, History, HistoryPlan, Replaced};
use super::merge::{self, ROOT_BYTES, TreeRoot};
use super::objects::{self, Move};
use super::page::{self, Header, PTR_BYTES, PageKind};
use super::superblock::{COPY_BYTES, MetaRoot, PLACES, Superblock};
use super::writer::PageWriter;
use super::{
    Amendment, CheckpointExtras, CheckpointReport, PageStore, Rewrite, RunCursor, RunEntry, State,
    StoreState, TreeVersion,
};
use crate::checkpoint_metadata::MetadataRun;
use crate::pages::leaf::packed::Packing;
use orrery_base::disk::FileId;
use orrery_base::task::lock;
use orrery_base::{
    AlignedBuf, BoxFuture, Cx, Error, PagePtr, Result, SqlState, Timestamp, TreeId, buggify, injected_bug,
    probe,
};
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The id under which the meta tree's pages are written.
pub const META_TREE: TreeId = TreeId(u32::MAX);

/// One writer at a time; and a superblock write cut by a drop poisons, because a late copy could arrive after the next
/// checkpoint's.
struct WriteGuard<'s> {
    store: &'s PageStore,
    is_superblock_open: bool,
}

impl<'s> WriteGuard<'s> {
    fn new(store: &'s PageStore) -> Result<Self> {
        if store.is_poisoned() {
            return Err(Error::new(
                SqlState::IO_ERROR,
                "a sync of the data file failed: open the database again",
            ));
        }
        if store.is_writing.swap(true, Ordering::AcqRel) {
            return Err(Error::new(SqlState::OBJECT_IN_USE, "a checkpoint is running"));
        }
        Ok(WriteGuard { store, is_superblock_open: false })
    }
}

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        if self.is_superblock_open {
            self.store.is_poisoned.store(true, Ordering::Release);
        }
        self.store.is_writing.store(false, Ordering::Release);
    }
}

/// See [`PageStore::checkpoint`].
pub(super) async fn checkpoint(
    store: &PageStore,
    cx: &Cx,
    run: &mut dyn RunCursor,
    CheckpointExtras { dropped_trees, history, checkpoint_metadata, damage }: CheckpointExtras<'_>,
    mut rewrite: Option<Rewrite>,
    state: StoreState,
    before_superblock: BoxFuture<'_, Result<()>>,
) -> Result<CheckpointReport> {
    let mut guard = WriteGuard::new(store)?;
    let (base, version) = {
        let mut state = lock(&store.state);
        state.last_version += 1;
        release(store, &mut state, cx);
        let base = damage.map_or(&state.current, |it| &it.remains).clone();
        assert_eq!(base.sequence, state.current.sequence, "no checkpoint has come since the survey");
        (base, state.last_version)
    };
    let mut writer = PageWriter::new(store, cx, version);
    match damage {
        Some(damage) => {
            writer.damage = Some(damage);
            writer.free_extents(&damage.freed);
        }
        None if let Some(rewrite) = &mut rewrite => writer.tail = std::mem::take(&mut rewrite.pages),
        None => writer.tail = store.find_tail(cx).await,
    }
    let report = CheckpointReport::default();
    let mut attempt =
        Attempt { guard: &mut guard, base: &base, history, checkpoint_metadata, rewrite, state, report };
    match attempt.write(&mut writer, run, dropped_trees, before_superblock).await {
        Ok(version) => {
            let mut report = attempt.report;
            report.sequence = version.superblock.sequence;
            report.bytes_written = writer.bytes_written;
            publish(store, cx, version, writer);
            Ok(report)
        }
        Err(error) => {
            probe!(cx.hooks(), "pages: a checkpoint failed and was dropped whole");
            let is_reachable = attempt.guard.is_superblock_open;
            writer.abandon(is_reachable).await;
            // The failure is known and its units are kept: the next checkpoint writes the same place again. After a
            // failed sync the store is poisoned already.
            guard.is_superblock_open = false;
            Err(error)
        }
    }
}

/// A durable version, about to be published.
struct Durable {
    superblock: Superblock,
    /// What the other generation has now, where it was written too.
    twin: Option<Superblock>,
    roots: Vec<(TreeId, TreeRoot)>,
    free_space_extents: Vec<Extent>,
    live: super::free_space::Bitmap,
    history: Arc<History>,
}

struct Attempt<'a, 's> {
    guard: &'a mut WriteGuard<'s>,
    base: &'a TreeVersion,
    history: &'a HistoryPlan,
    checkpoint_metadata: Option<(TreeId, &'a [u8])>,
    rewrite: Option<Rewrite>,
    state: StoreState,
    report: CheckpointReport,
}

impl Attempt<'_, '_> {
    async fn write(
        &mut self,
        writer: &mut PageWriter<'_>,
        run: &mut dyn RunCursor,
        dropped_trees: &[TreeId],
        before_superblock: BoxFuture<'_, Result<()>>,
    ) -> Result<Durable> {
        let (store, cx) = (writer.store(), writer.cx());
        assert!(writer.version > self.base.sequence, "a page number and version are used together once");
        let mut replaced = self.history.is_kept.then(|| Replaced::new(self.history, &self.base.history));
        let mut changes = self.merge_trees(writer, run, dropped_trees, replaced.as_mut()).await?;
        self.keep_remains(writer, &mut changes).await?;
        self.move_tree(writer, &mut changes).await?;
        let history = match self.rewrite.take() {
            Some(rewrite) => Box::pin(rewrite.history.apply(writer, self.base, &mut changes)).await?,
            None => self.write_history(writer, replaced, &mut changes).await?,
        };
        let history = self.write_history_list(writer, history, &mut changes).await?;
        self.write_checkpoint_metadata(writer, &mut changes).await?;
        self.move_tail(writer, &mut changes).await?;
        let meta = self.merge_meta(writer, &changes).await?;
        let roots = apply(&self.base.roots, &changes);
        debug_assert!(roots.is_sorted_by(|a, b| a.0 < b.0), "roots are searched by bisection");
        let (free_space, free_space_extents, live) = self.write_free_space(writer).await?;
        writer.finish().await?;
        if !injected_bug!(cx.hooks(), SuperblockBeforePages) {
            sync(store, cx).await?;
        }
        before_superblock.await?;
        let (superblock, twin) = self.superblocks(store, (meta, free_space, &roots), writer);
        self.guard.is_superblock_open = true;
        let written = write_superblock(store, cx, &superblock, twin.as_ref()).await;
        if written.is_err() && twin.is_some() {
            // Nobody knows which generation is the newest: the next checkpoint could overwrite the only whole one.
            store.is_poisoned.store(true, Ordering::Release);
        }
        writer.bytes_written += written?;
        self.guard.is_superblock_open = false;
        Ok(Durable { superblock, twin, roots, free_space_extents, live, history })
    }

    /// The new superblock, and for CKPT2 the newest generation's twin of it.
    fn superblocks(
        &self,
        store: &PageStore,
        (meta, free_space, roots): (Option<MetaRoot>, PagePtr, &[(TreeId, TreeRoot)]),
        writer: &PageWriter<'_>,
    ) -> (Superblock, Option<Superblock>) {
        let keyring = store.cipher().map(|it| it.keyring());
        let mut state = lock(&store.state);
        let newest = &state.newest;
        let has_columns = roots.iter().any(|it| it.1.column_unit_count > 0);
        let superblock = Superblock {
            sequence: writer.version,
            parent_checksum: newest.checksum(),
            generation: 1 - newest.generation,
            meta,
            free_space: Some(free_space),
            has_columns,
            packing: if has_columns { newest.packing.max(writer.packing) } else { Packing::None },
            file_unit_count: state.free.file_unit_count(),
            state: self.state.clone(),
            ..newest.clone()
        }
        .signed(keyring.as_deref());
        assert!(
            superblock.sequence > newest.sequence,
            "recovery takes the superblock with the highest sequence number"
        );
        if !self.state.clean || !state.is_newest_whole {
            return (superblock, None);
        }
        state.last_version += 1;
        let twin = Superblock {
            sequence: state.last_version,
            parent_checksum: superblock.checksum(),
            generation: 1 - superblock.generation,
            ..superblock.clone()
        }
        .signed(keyring.as_deref());
        (superblock, Some(twin))
    }

    /// Frees the dropped trees and merges the run, tree by tree. Answers the new roots of the trees that changed.
    async fn merge_trees(
        &mut self,
        writer: &mut PageWriter<'_>,
        run: &mut dyn RunCursor,
        dropped_trees: &[TreeId],
        mut replaced: Option<&mut Replaced>,
    ) -> Result<BTreeMap<TreeId, Option<TreeRoot>>> {
        let mut changes = BTreeMap::new();
        for tree in dropped_trees {
            if let Some(root) = self.base.root(*tree)
                && changes.insert(*tree, None).is_none()
            {
                merge::free_tree(writer, *root).await?;
            }
        }
        let mut last = None;
        if run.needs_io() {
            run.load(writer.store(), writer.cx()).await?;
        }
        let mut with_ranges = run.trees_with_ranges().into_iter().peekable();
        while let Some(tree) =
            run.entry().map(|it| it.tree).into_iter().chain(with_ranges.peek().copied()).min()
        {
            with_ranges.next_if_eq(&tree);
            if last.replace(tree).is_some_and(|last| last >= tree) || history::is_history(tree) {
                return Err(Error::internal(format!("{tree} reached a merge out of order")));
            }
            let old = if changes.contains_key(&tree) { None } else { self.base.root(tree).copied() };
            let replaced = replaced.as_deref_mut().filter(|_| !self.history.unkept_trees.contains(&tree));
            let merged = merge::merge_tree(writer, run, tree, old, replaced).await?;
            self.report.entry_count += merged.taken_count;
            self.report.leaf_count += merged.leaf_count;
            self.report.adopted_leaf_count += merged.adopted_leaf_count;
            changes.insert(tree, merged.root);
        }
        Ok(changes)
    }

    /// Moves a tree between the data file and object storage.
    async fn move_tree(
        &mut self,
        writer: &mut PageWriter<'_>,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<()> {
        let Some((tree, to)) = self.rewrite.as_mut().and_then(|it| it.moved.take()) else { return Ok(()) };
        let old = *self.base.root(tree).expect("no checkpoint has run since the move was planned");
        let new = match to {
            Move::ToObject(new) => merge::free_tree(writer, old).await.map(|()| new)?,
            Move::ToFile => Box::pin(objects::download(writer, old)).await?,
        };
        changes.insert(tree, Some(new));
        Ok(())
    }

    /// After damage the meta tree begins again, and trees that the run has no rows for may have lost pages too.
    async fn keep_remains(
        &mut self,
        writer: &mut PageWriter<'_>,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<()> {
        let Some(damage) = writer.damage else { return Ok(()) };
        for &(tree, root) in &self.base.roots {
            let Entry::Vacant(change) = changes.entry(tree) else { continue };
            let mut nothing = MetaRun { entries: Vec::new(), index: 0 };
            change.insert(match damage.lost.iter().any(|it| it.tree == tree) {
                true => merge::merge_tree(writer, &mut nothing, tree, Some(root), None).await?.root,
                false => Some(root),
            });
        }
        Ok(())
    }

    /// Writes the checkpoint metadata's tree again, unless the run had rows of it: those of a copy that is being made.
    async fn write_checkpoint_metadata(
        &mut self,
        writer: &mut PageWriter<'_>,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<()> {
        let Some((tree, bytes)) = self.checkpoint_metadata.filter(|it| !changes.contains_key(&it.0)) else {
            return Ok(());
        };
        if let Some(root) = self.base.root(tree) {
            merge::free_tree(writer, *root).await?;
        }
        let merged = merge::merge_tree(writer, &mut MetadataRun::new(tree, bytes), tree, None, None).await?;
        changes.insert(tree, merged.root);
        Ok(())
    }

    /// Moves what is in the file's tail of trees that did not change.
    async fn move_tail(
        &mut self,
        writer: &mut PageWriter<'_>,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<()> {
        for tree in writer.tail.trees() {
            if let Some(root) = self.base.root(tree).copied()
                && !changes.contains_key(&tree)
            {
                let mut nothing = MetaRun { entries: Vec::new(), index: 0 };
                let moved = merge::merge_tree(writer, &mut nothing, tree, Some(root), None).await?;
                changes.insert(tree, moved.root);
            }
        }
        Ok(())
    }

    /// Writes what was replaced as a run, lets old runs go, and answers the new history.
    async fn write_history(
        &mut self,
        writer: &mut PageWriter<'_>,
        replaced: Option<Replaced>,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<History> {
        let (base, plan) = (&*self.base.history, self.history);
        let mut new = base.clone();
        let mut gone = Vec::new();
        let everything_goes = match &replaced {
            Some(replaced) => {
                new.since = new.since.or(Some(self.base.state.commit_timestamp));
                for (&tree, &at) in &plan.dropped_at {
                    new.dropped_at.insert(tree, at);
                }
                new.tree_since.extend(plan.unkept_trees.iter().map(|tree| (*tree, plan.to)));
                replaced.is_over()
            }
            // A part of a checkpoint has versions of commits after the state's.
            None => new.since.is_some() || plan.to > self.state.commit_timestamp || writer.damage.is_some(),
        };
        if everything_goes {
            gone.extend(new.runs.iter().map(|run| run.tree));
            new = History { since: Some(plan.to), ..History::default() };
        }
        // Even if they are of no use now, their pages can be freed only by the next checkpoint.
        for &history::WrittenRun { tree, bytes, root } in
            replaced.iter().flat_map(|replaced| &replaced.written)
        {
            new.runs.push(history::HistoryRun {
                tree,
                after: self.base.state.commit_timestamp,
                to: plan.to,
                bytes,
            });
            changes.insert(tree, root);
        }
        if let Some(replaced) = replaced.filter(|replaced| !replaced.is_empty()) {
            gone.extend(self.write_run(writer, &replaced, &mut new, changes).await?);
        }
        let unit_bytes = writer.store().unit_bytes as u64;
        let run_bytes = |tree: TreeId| {
            let root = changes.get(&tree).copied().flatten().or_else(|| self.base.root(tree).copied());
            root.map_or(0, |root| root.unit_count * unit_bytes)
        };
        let expired = new.expire(plan, run_bytes);
        for tree in gone.into_iter().chain(expired) {
            changes.insert(tree, None);
            if let Some(root) = self.base.root(tree).copied() {
                merge::free_tree(writer, root).await?;
            }
        }
        Ok(new)
    }

    async fn write_history_list(
        &mut self,
        writer: &mut PageWriter<'_>,
        new: History,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<Arc<History>> {
        let base = &*self.base.history;
        let mut list = base.changes(&new, self.history.to);
        if !list.is_empty() {
            let old = self.base.root(HISTORY_LIST).copied();
            let merged = merge::merge_tree(writer, &mut list, HISTORY_LIST, old, None).await?;
            changes.insert(HISTORY_LIST, merged.root);
        }
        Ok(if new == *base { self.base.history.clone() } else { Arc::new(new) })
    }

    /// Writes a run, the small ones before it merged in; answers those.
    async fn write_run(
        &mut self,
        writer: &mut PageWriter<'_>,
        replaced: &Replaced,
        new: &mut History,
        changes: &mut BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<Vec<TreeId>> {
        let (store, cx) = (writer.store(), writer.cx());
        let small =
            if replaced.written.is_empty() { new.take_small(replaced.byte_count()) } else { Vec::new() };
        let mut older = Vec::with_capacity(small.len());
        for run in &small {
            let root = self.base.root(run.tree);
            let root = root.ok_or_else(|| Error::corrupt("a run of the history has no tree"))?;
            older.push(history::read_rows(store, cx, root).await?);
        }
        if !small.is_empty() {
            probe!(cx.hooks(), "history: small runs merged");
        }
        let bytes = replaced.byte_count() + small.iter().map(|run| run.bytes).sum::<u64>();
        let after = small.first().map_or(self.base.state.commit_timestamp, |run| run.after);
        let tree = new.add(&self.base.history, after, self.history.to, bytes);
        debug_assert!(
            !new.runs[..new.runs.len() - 1].iter().any(|it| it.tree == tree),
            "a run gets a tree of its own (HIST3)"
        );
        let mut rows = replaced.over(&older, tree);
        // A run that will not be merged again is read only by time travel.
        writer.is_pooled = bytes <= history::MERGED_RUN_BYTES_MAX;
        let merged = merge::merge_tree(writer, &mut rows, tree, None, None).await;
        writer.is_pooled = true;
        changes.insert(tree, merged?.root);
        Ok(small.iter().map(|run| run.tree).collect())
    }

    /// The changed roots go into the meta tree, by the same merge.
    async fn merge_meta(
        &mut self,
        writer: &mut PageWriter<'_>,
        changes: &BTreeMap<TreeId, Option<TreeRoot>>,
    ) -> Result<Option<MetaRoot>> {
        let old = self.base.meta.map(MetaRoot::root);
        if changes.is_empty() && !writer.tail.trees().contains(&META_TREE) {
            return Ok(self.base.meta);
        }
        let entries =
            changes.iter().map(|(tree, root)| (tree.0.to_be_bytes(), root.map(|root| root.encode())));
        let mut run = MetaRun { entries: entries.collect(), index: 0 };
        let merged = merge::merge_tree(writer, &mut run, META_TREE, old, None).await?;
        Ok(merged.root.map(|root| MetaRoot {
            ptr: root.ptr,
            height: root.height,
            entry_count: root.entry_count,
            unit_count: root.unit_count,
        }))
    }

    /// Writes the bitmap of what the new version reaches, its own pages included (FREE2).
    async fn write_free_space(
        &mut self,
        writer: &mut PageWriter<'_>,
    ) -> Result<(PagePtr, Vec<Extent>, super::free_space::Bitmap)> {
        let store = writer.store();
        // The open runs' unused units are given back first, so that they are not written as taken.
        writer.finish().await?;
        writer.free_extents(&self.base.free_space_extents);
        // Taking places may grow the file, and then the bitmap: places are taken until none is missing.
        let mut places: Vec<Extent> = vec![writer.take_extent(0).await?];
        let (mut sized_for, mut unit_count) = (0, lock(&store.state).free.file_unit_count());
        while sized_for != unit_count {
            sized_for = unit_count;
            let chunk_count = unit_count.div_ceil(CHUNK_UNIT_COUNT);
            let root_bytes = 8 + chunk_count as usize * PTR_BYTES;
            let sizes = std::iter::once(root_bytes)
                .chain((0..chunk_count).map(|chunk| chunk_bytes(unit_count, chunk)));
            for (index, payload_bytes) in sizes.enumerate() {
                let needed = store.codec.units_for(payload_bytes);
                if places.get(index).is_some_and(|place| place.count >= needed) {
                    continue;
                }
                let place = writer.take_extent(payload_bytes).await?;
                match places.get_mut(index) {
                    Some(old) => {
                        let small = std::mem::replace(old, place);
                        writer.give_back(small);
                    }
                    None => places.push(place),
                }
            }
            unit_count = lock(&store.state).free.file_unit_count();
        }
        let live = {
            let (taken, freed) = writer.taken_and_freed();
            let mut live = lock(&store.state).free.live_after(taken, freed)?;
            live.grow(unit_count);
            writer.superseded.iter().for_each(|it| _ = live.clear(*it));
            live
        };
        debug_assert!(
            places.iter().all(|it| live.is_set(it.start)),
            "the bitmap covers its own pages (FREE2)"
        );
        let mut root = unit_count.to_le_bytes().to_vec();
        let mut chunk = 0;
        while chunk < unit_count.div_ceil(CHUNK_UNIT_COUNT) {
            let bytes = live.chunk_bytes(chunk);
            let ptr = writer
                .write_extent_at(
                    places[chunk as usize + 1],
                    header(PageKind::FreeSpace, &bytes),
                    [&bytes, &[]],
                )
                .await?;
            root.extend_from_slice(&page::encode_ptr(&ptr));
            chunk += 1;
        }
        let ptr =
            writer.write_extent_at(places[0], header(PageKind::FreeSpaceRoot, &root), [&root, &[]]).await?;
        Ok((ptr, places, live))
    }
}

fn chunk_bytes(unit_count: u64, chunk: u64) -> usize {
    ((unit_count - chunk * CHUNK_UNIT_COUNT).min(CHUNK_UNIT_COUNT).div_ceil(64) * 8) as usize
}

fn header(kind: PageKind, payload: &[u8]) -> Header {
    Header {
        kind,
        tree: 0,
        entry_count: 0,
        prefix_bytes: 0,
        timestamp_max: 0,
        payload_bytes: payload.len() as u64,
    }
}

fn apply(
    roots: &[(TreeId, TreeRoot)],
    changes: &BTreeMap<TreeId, Option<TreeRoot>>,
) -> Vec<(TreeId, TreeRoot)> {
    let kept = roots.iter().copied().filter(|(tree, _)| !changes.contains_key(tree));
    let changed = changes.iter().filter_map(|(tree, root)| root.map(|root| (*tree, root)));
    let mut all: Vec<_> = kept.chain(changed).collect();
    all.sort_by_key(|(tree, _)| *tree);
    all
}

/// The run of a meta tree's merge.
struct MetaRun {
    entries: Vec<([u8; 4], Option<[u8; ROOT_BYTES]>)>,
    index: usize,
}

impl RunCursor for MetaRun {
    fn entry(&self) -> Option<RunEntry<'_>> {
        self.entries.get(self.index).map(|(key, value)| RunEntry {
            tree: META_TREE,
            key,
            timestamp: Timestamp::ZERO,
            value: value.as_ref().map(|value| &value[..]),
        })
    }

    fn advance(&mut self) {
        self.index += 1;
    }
}

/// A failed sync poisons (I5). It is never tried again.
async fn sync(store: &PageStore, cx: &Cx) -> Result<()> {
    let result = cx.sync(FileId::Data).await;
    if result.is_err() {
        probe!(cx.hooks(), "pages: a sync of the data file failed");
        store.is_poisoned.store(true, Ordering::Release);
    }
    Ok(result?)
}

/// Writes both copies, and the second one of `twin`, and syncs. Answers the bytes written.
async fn write_superblock(
    store: &PageStore,
    cx: &Cx,
    superblock: &Superblock,
    twin: Option<&Superblock>,
) -> Result<u64> {
    assert!(store.is_writing.load(Ordering::Acquire), "one task writes superblocks at a time");
    if let Some(twin) = twin {
        assert!(twin.state.clean, "only a superblock that needs no log overwrites both generations (CKPT2)");
        assert_ne!(twin.generation, superblock.generation, "the twin goes to the other generation (CKPT2)");
    }
    assert!(!store.is_poisoned(), "no superblock is written after a failed fsync (I5)");
    let mut copies = PLACES[superblock.generation].map(|at| (at, superblock)).to_vec();
    copies.extend(twin.map(|twin| (PLACES[twin.generation][1], twin)));
    if buggify!(cx.hooks(), "pages: superblock copies in the other order") {
        copies.reverse();
    }
    for &(at, copy) in &copies {
        cx.write(FileId::Data, at, AlignedBuf::from(&copy.encode()[..])).await?;
    }
    sync(store, cx).await?;
    // Writing the copies that were found at open again would now undo this one.
    lock(&store.state).found_copies.clear();
    Ok((copies.len() * COPY_BYTES) as u64)
}

fn publish(store: &PageStore, cx: &Cx, durable: Durable, writer: PageWriter<'_>) {
    let written = writer.bytes_written / store.unit_bytes as u64;
    let Durable { superblock, twin, roots, free_space_extents, live, history } = durable;
    let version = Arc::new(TreeVersion {
        sequence: superblock.sequence,
        state: superblock.state.clone(),
        roots,
        meta: superblock.meta,
        free_space_extents,
        history,
    });
    let freed = writer.settle(&version);
    let mut state = lock(&store.state);
    let busy = state.free.busy().set_count();
    state.demand.end_checkpoint(busy, written);
    assert!(superblock.sequence > state.current.sequence, "tree versions are published in order");
    assert_ne!(
        superblock.generation, state.newest.generation,
        "a checkpoint spares the newest generation (CKPT2)"
    );
    state.free.publish(superblock.sequence, live, freed);
    state.versions.push(Arc::downgrade(&version));
    state.current = version;
    state.is_newest_whole = twin.is_none();
    store.cipher().inspect(|it| it.superblock_written(None));
    for superblock in [Some(superblock), twin].into_iter().flatten() {
        state.older = Some(std::mem::replace(&mut state.newest, superblock));
    }
    release(store, &mut state, cx);
}

/// Hands out again what neither generation nor a live version reaches (CKPT3).
pub(super) fn release(store: &PageStore, state: &mut State, cx: &Cx) {
    let State { versions, current, free, newest, older, .. } = state;
    versions.retain(|version| version.strong_count() > 0);
    let mut held = Vec::from_iter(
        versions.iter().filter_map(|version| version.upgrade()).map(|version| version.sequence),
    );
    let oldest_held = held.iter().copied().min().unwrap_or(current.sequence);
    if injected_bug!(cx.hooks(), OnlyOldestVersionHoldsPages) {
        held = vec![oldest_held];
    }
    let older_sequence = match older {
        Some(_) if injected_bug!(cx.hooks(), FreePageEarly) => newest.sequence,
        Some(older) => older.sequence,
        // The other generation's copies are damaged: nothing is reached through them.
        None => newest.sequence,
    };
    if oldest_held < older_sequence {
        probe!(cx.hooks(), "pages: a held version keeps pages from being freed");
    }
    assert!(oldest_held <= current.sequence, "the current version pins its pages (I4)");
    for extent in free.release(older_sequence, &held) {
        (0..extent.count).for_each(|unit| store.pool.remove(extent.start + unit));
    }
}

/// See [`PageStore::seal`].
pub(super) async fn seal(store: &PageStore, cx: &Cx, state: StoreState, amendment: Amendment) -> Result<()> {
    let mut guard = WriteGuard::new(store)?;
    let keyring = amendment.keyring.clone().or_else(|| store.cipher().map(|it| it.keyring()));
    let superblock = {
        let mut locked = lock(&store.state);
        locked.last_version += 1;
        let newest = &locked.newest;
        Superblock {
            sequence: locked.last_version,
            parent_checksum: newest.checksum(),
            generation: 1 - newest.generation,
            state,
            object_epoch: newest.object_epoch + u64::from(amendment.advances_object_epoch),
            has_objects: amendment.has_objects.unwrap_or(newest.has_objects),
            erased_through: amendment.erased_through.unwrap_or(newest.erased_through),
            ..newest.clone()
        }
        .signed(keyring.as_deref())
    };
    guard.is_superblock_open = true;
    let written = write_superblock(store, cx, &superblock, None).await;
    guard.is_superblock_open = false;
    written?;
    let mut locked = lock(&store.state);
    locked.older = Some(std::mem::replace(&mut locked.newest, superblock));
    locked.is_newest_whole = true;
    store.cipher().inspect(|it| it.superblock_written(amendment.keyring));
    release(store, &mut locked, cx);
    Ok(())
}
