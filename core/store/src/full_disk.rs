//! Handling a full disk (I6): what is reserved before the log grows, and how space is freed when it cannot
//! grow.
//!
//! 1. Log is admitted only as far as the data file has space, allocated already, for the checkpoint that will fold it.
//!    So a full disk is met by a statement, before anything is sequenced, and never by the log's end.
//! 2. A checkpoint that finds no places for all of its pages is merged in parts. After each part both generations are
//!    put at one root, so that the pages which the part replaced are the places of the next one: what it takes beyond
//!    that is only what the trees gain. The superblock keeps the old log position and commit timestamp until the last
//!    part: after a crash everything is replayed over the trees that hold some of it already, which changes nothing.
//! 3. A commit that only takes away may use the last of the log ([`crate::log::space`] keeps it). Its own checkpoint
//!    gains nothing, so it needs no space beyond rule 2's.
//!
//! What it is not: space for a reader that pins old pages for long, nor for one long value whose extent finds no place in
//! one piece; then a checkpoint can still meet a full disk, and is dropped whole.

use crate::checkpoint::{RETRY_MICROS, not_before};
use crate::log::space::Segment;
use crate::mem::Footprint;
use crate::mem::merge::MergedRun;
use crate::mem::view::Layer;
use crate::observe::CheckpointReason;
use crate::pages::{CheckpointReport, HistoryPlan, PageStore, RunCursor, RunEntry, StoreState};
use crate::range_tombstone::RangeTombstone;
use crate::recovery::remove_segments;
use crate::replica::group_state_for_part;
use crate::store::Store;
use orrery_base::disk::{DiskErrorKind, DiskOp, FileId};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, TreeId, buggify, probe};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Entries of the first part of a checkpoint.
const FIRST_PART_ENTRIES: u64 = 4096;
/// Bytes of log that are admitted at a time while there is little in the layers.
const ADMITTED_BYTES_FIRST: u64 = 128 << 10;
/// The same at most: the data file grows by four times as much.
const ADMITTED_BYTES_MAX: u64 = 4 << 20;
/// Bytes of log that are admitted at a time at least, where there is that much of it.
const ADMITTED_BYTES_MIN: u64 = 64 << 10;

/// How the log must grow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Growth {
    /// Bytes of the item that is to be planned.
    pub bytes: u64,
    /// A large write follows at once: filling the segment first would only write everything twice.
    pub is_bulk: bool,
    /// Writes that are in no layer yet and will be.
    pub unfolded: Footprint,
    /// The item takes away, so it may use what the log keeps.
    pub frees_space: bool,
}

impl Growth {
    /// For an item of so many bytes, with nothing special about it.
    pub fn of(bytes: u64) -> Growth {
        Growth { bytes, is_bulk: false, unfolded: Footprint::default(), frees_space: false }
    }
}

/// A part of a run.
struct PartOf<'r> {
    run: &'r mut MergedRun,
    left: u64,
    /// Range tombstones go with the first part only: later they would delete what earlier parts put.
    with_ranges: &'r [TreeId],
}

impl RunCursor for PartOf<'_> {
    fn entry(&self) -> Option<RunEntry<'_>> {
        if self.left == 0 { None } else { self.run.entry() }
    }

    fn advance(&mut self) {
        self.run.advance();
        self.left -= 1;
    }

    fn trees_with_ranges(&self) -> Vec<TreeId> {
        self.with_ranges.to_vec()
    }

    fn range_tombstones(&self, tree: TreeId) -> Vec<RangeTombstone> {
        if self.with_ranges.contains(&tree) { self.run.range_tombstones(tree) } else { Vec::new() }
    }

    fn needs_io(&self) -> bool {
        self.run.needs_io()
    }

    fn load<'a>(&'a mut self, store: &'a PageStore, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        self.run.load(store, cx)
    }
}

fn is_full<T>(result: &Result<T>) -> bool {
    result.as_ref().is_err_and(|error| error.code() == SqlState::DISK_FULL)
}

impl Store {
    /// Makes sure that the log has space for an item, and the data file for its checkpoint, before anything is sequenced;
    /// on a full disk it folds first what is there. `true`: the item may take what is kept. Errors: 53100, 57P03, disk errors.
    pub(crate) fn grow_log<'a>(&'a self, cx: &'a Cx, growth: Growth) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let _guard = self.growing.enter().await;
            self.refuse_if_closed()?;
            let mut grown = self.grow_alone(cx, growth).await;
            if is_full(&grown) && self.remove_idle_segments(cx).await? {
                grown = self.grow_alone(cx, growth).await;
            }
            if is_full(&grown) && self.may_take_kept(growth) {
                return Ok(true);
            }
            if is_full(&grown) && Box::pin(self.make_space(cx, growth.frees_space)).await? {
                grown = self.grow_alone(cx, growth).await;
                if is_full(&grown) {
                    // Folding gained too little: the next statements need not try it.
                    self.starved_not_before.store(cx.now() + RETRY_MICROS, Ordering::Relaxed);
                    if self.may_take_kept(growth) {
                        return Ok(true);
                    }
                } else {
                    probe!(self.hooks, "log: space was freed on a full disk");
                }
            }
            grown.inspect_err(|error| self.replicator().transfer_on_full_disk(error))?;
            self.declare_log(cx).await?;
            Ok(false)
        })
    }

    /// Segments that wait to be used again only save writes, so they are the first to make room. Whether there were any.
    async fn remove_idle_segments(&self, cx: &Cx) -> Result<bool> {
        let files = lock(&self.sequencer).log.as_mut().map_or(Vec::new(), |log| log.space.trim_idle(0));
        let has_any = !files.is_empty();
        crate::recovery::remove_segments(cx, files).await?;
        Ok(has_any)
    }

    /// Rule 3.
    fn may_take_kept(&self, growth: Growth) -> bool {
        let sequencer = lock(&self.sequencer);
        let has_space = sequencer
            .log
            .as_ref()
            .is_some_and(|log| !log.is_superblock_clean && log.space.has_space(growth.bytes, true));
        if growth.frees_space && has_space {
            probe!(self.hooks, "log: what is kept for a full disk is used");
        }
        growth.frees_space && has_space
    }

    async fn grow_alone(&self, cx: &Cx, growth: Growth) -> Result<()> {
        assert!(self.growing.is_taken(), "one task grows the log at a time");
        // Whoever made the file may have died before its sync, and a log without its data file is taken for damage.
        if self.pages.is_as_created() {
            let _guard = self.checkpointing.enter().await;
            if self.pages.is_as_created() {
                self.pages.write_superblocks_again(cx).await?;
            }
        }
        if let Some(segment) = self.segment_to_allocate(growth)? {
            let segment = self.allocate_segment(cx, segment, growth).await?;
            let mut sequencer = lock(&self.sequencer);
            let log = sequencer.log.as_mut().expect("the log stays");
            log.space.grown(segment, growth.is_bulk);
            log.space.limit_segments(self.log_budget());
        }
        self.admit(cx, growth).await
    }

    /// Rule 1: admits as much log as checkpoints have space for, the item and some more at least: a disk that is nearly
    /// full must not be asked for every commit. Errors: 53100, disk errors.
    async fn admit(&self, cx: &Cx, growth: Growth) -> Result<()> {
        let mut unfolded = growth.unfolded;
        unfolded += self.views.current().0.footprint();
        let space = {
            let sequencer = lock(&self.sequencer);
            unfolded += sequencer.uninstalled();
            sequencer.log.as_ref().map_or(0, |log| log.space.space())
        };
        let page_bytes = self.checkpoint_bytes(unfolded);
        let least = growth.bytes.max(ADMITTED_BYTES_MIN.min(space));
        // Not far ahead of its use: the data file need not grow for it long before.
        let step = (unfolded.bytes / 4).clamp(ADMITTED_BYTES_FIRST, ADMITTED_BYTES_MAX).min(space);
        for admitted in [step.max(least), least] {
            // What will be written is not known: values that just do not fit into leaves take four times their bytes.
            let reserved = self.pages.reserve(cx, page_bytes + 4 * admitted).await;
            if !is_full(&reserved) || admitted == least {
                reserved?;
                let mut sequencer = lock(&self.sequencer);
                sequencer.log.as_mut().expect("the log stays").space.admit(admitted);
                return Ok(());
            }
            probe!(self.hooks, "log: less is admitted on a full disk");
        }
        Err(Error::internal("the last amount is tried and answered"))
    }

    fn checkpoint_bytes(&self, unfolded: Footprint) -> u64 {
        unfolded.page_bytes_beside(self.pages.live_bytes(), self.pages.page_unit_bytes() as u64)
    }

    /// After a checkpoint: gives back what of the data file neither it nor the log that is admitted needs. Errors: disk errors.
    pub(crate) async fn shrink(&self, cx: &Cx) -> Result<()> {
        // A task that is growing the log needs that space itself.
        let Some(_guard) = self.growing.try_enter() else { return Ok(()) };
        let mut unfolded = self.views.current().0.footprint();
        let admitted = {
            let sequencer = lock(&self.sequencer);
            unfolded += sequencer.uninstalled();
            sequencer.log.as_ref().map_or(0, |log| log.space.admitted())
        };
        let page_bytes = self.checkpoint_bytes(unfolded);
        self.pages.shrink(cx, page_bytes + 4 * admitted).await
    }

    /// Makes sure that a piece of a write set of this size leaves the space that rule 1 promised. Errors: 53100, disk errors.
    pub(crate) async fn reserve_for_spill(&self, cx: &Cx, piece: Footprint) -> Result<()> {
        let mut unfolded = self.views.current().0.footprint();
        let admitted = {
            let sequencer = lock(&self.sequencer);
            unfolded += sequencer.uninstalled();
            sequencer.log.as_ref().map_or(0, |log| log.space.space())
        };
        unfolded += piece;
        let page_bytes = self.checkpoint_bytes(unfolded);
        self.pages.reserve(cx, page_bytes + 4 * admitted.min(ADMITTED_BYTES_FIRST)).await
    }

    /// The segment to be made; `None` when there is space, or an idle one was taken.
    fn segment_to_allocate(&self, growth: Growth) -> Result<Option<Segment>> {
        let mut sequencer = lock(&self.sequencer);
        sequencer.check_poison()?;
        let log = sequencer.log.as_mut().ok_or_else(|| Error::internal("there is no log to grow"))?;
        if log.space.has_space(growth.bytes, false) && !log.space.wants_ready() {
            return Ok(None);
        }
        let len = log.space.len_for(growth.bytes);
        Ok(log.space.grow(len, growth.is_bulk).err())
    }

    /// Allocates a segment; on a nearly full disk just as much as is needed. Errors: 53100, disk errors.
    pub(crate) async fn allocate_segment(
        &self,
        cx: &Cx,
        mut segment: Segment,
        growth: Growth,
    ) -> Result<Segment> {
        assert!(!self.options.read_only, "a read-only store creates no log");
        assert!(segment.len >= growth.bytes, "a batch never spans segments");
        let file = FileId::Log(segment.file);
        let (len_min, fill) = {
            let sequencer = lock(&self.sequencer);
            let log = sequencer.log.as_ref().expect("the log stays");
            (log.space.len_for(growth.bytes), !growth.is_bulk && log.space.needs_zeros())
        };
        let error = match cx.disk(DiskOp::Allocate { file, len: segment.len, fill }).await {
            Ok(_) => return Ok(segment),
            Err(error) => error,
        };
        // Whatever the failed attempt left behind is only in the way.
        let removed = cx.disk(DiskOp::Remove { file }).await;
        if error.kind != DiskErrorKind::Full || removed.is_err() || len_min >= segment.len {
            return Err(error.into());
        }
        probe!(self.hooks, "log: smaller segment on a full disk");
        segment.len = len_min;
        match cx.disk(DiskOp::Allocate { file, len: segment.len, fill }).await {
            Ok(_) => Ok(segment),
            Err(error) => {
                // The caller gets the first error. A segment that stays has no batch in it.
                let _ = cx.disk(DiskOp::Remove { file }).await;
                Err(error.into())
            }
        }
    }

    /// Folds what is there and frees all log and pages that only the older generation needs. `false`: there is nothing to
    /// gain. Where the disk is too full even for that, it may have gained a part. Errors: disk errors.
    async fn make_space(&self, cx: &Cx, is_urgent: bool) -> Result<bool> {
        if !is_urgent && cx.now() < not_before(&self.starved_not_before, cx.now()) {
            return Ok(false);
        }
        let _guard = self.checkpointing.enter().await;
        let has_writes = {
            let (view, _) = self.views.current();
            !view.active().is_empty() || view.layers.len() > 1
        };
        let is_lagging = {
            let generations = lock(&self.generations);
            generations.older < generations.newer
        };
        let is_declared = lock(&self.sequencer).log.as_ref().is_some_and(|log| !log.is_superblock_clean);
        let is_over = self.is_closed.load(Ordering::Acquire) || self.is_poisoned();
        let older = lock(&self.generations).older;
        let is_retained = |log: &_| self.local_log.retained_bytes(log, older) > 0;
        let is_retained = lock(&self.sequencer).log.as_ref().is_some_and(is_retained);
        if is_over || !is_declared || !(has_writes || is_lagging || is_retained) {
            return Ok(false);
        }
        if has_writes {
            let reason = if is_urgent { CheckpointReason::DiskForDelete } else { CheckpointReason::Disk };
            let folded = self.checkpoint_alone(cx, reason).await;
            if !is_full(&folded) {
                folded?;
            }
        }
        self.level_generations(cx).await?;
        Ok(true)
    }

    /// Puts the older generation at the newer one's root: what only it held is free. The caller holds `checkpointing`.
    async fn level_generations(&self, cx: &Cx) -> Result<()> {
        assert!(self.checkpointing.is_taken(), "no checkpoint writes a superblock meanwhile");
        self.write_both_generations(cx, true).await
    }

    /// The same, where the disk need not be full.
    pub(crate) async fn write_both_generations(&self, cx: &Cx, is_disk_full: bool) -> Result<()> {
        let state = self.pages.newest_state();
        let sealed = self.pages.seal(cx, state.clone()).await;
        sealed.inspect_err(|error| self.poison_if_pages_are(error))?;
        remove_segments(cx, self.after_superblock(&state, is_disk_full)).await
    }

    /// Rule 2: merges frozen layers in as many parts as it takes. Errors: 53100 (parts may be in the trees, the layers
    /// stay over them), disk errors.
    pub(crate) async fn merge_in_parts(
        &self,
        cx: &Cx,
        layers: &[Arc<Layer>],
        state: &StoreState,
    ) -> Result<CheckpointReport> {
        assert!(
            !self.replica.get().is_some_and(|it| it.has_unlogged_layers()),
            "replay repairs a checkpoint that stops between two parts"
        );
        probe!(self.hooks, "checkpoint: in parts on a full disk");
        let old = self.pages.newest_state();
        assert!(old.commit_timestamp <= state.commit_timestamp, "a checkpoint never takes the trees back");
        let part_state = StoreState {
            log_position: old.log_position,
            commit_timestamp: old.commit_timestamp,
            group: old
                .group
                .zip(state.group.as_deref())
                .map(|(old, new)| group_state_for_part(&old, new))
                .transpose()?,
            ..state.clone()
        };
        // All that the parts hold must be replayed after a crash, so all of it is durable first.
        let batch_no = lock(&self.sequencer).installed.batch_no;
        // A checkpoint that failed has freed nothing, but the one before it may have.
        self.level_generations(cx).await?;
        let mut run = MergedRun::new(layers.to_vec());
        self.skip(cx, &mut run, 0).await?;
        let mut dropped: Vec<TreeId> = run.dropped_trees().keys().copied().collect();
        let mut with_ranges = run.trees_with_ranges();
        // The history goes first: it is what the disk can do without.
        let plan = HistoryPlan { to: state.commit_timestamp, ..HistoryPlan::default() };
        let is_small = buggify!(self.hooks, "checkpoint: small parts");
        let (mut done_count, mut part_count) = (0, if is_small { 3 } else { FIRST_PART_ENTRIES });
        while run.entry().is_some() || !dropped.is_empty() || !with_ranges.is_empty() {
            let mut part = PartOf { run: &mut run, left: part_count, with_ranges: &with_ranges };
            let merged =
                self.merge_part(cx, &mut part, (&dropped, &plan), part_state.clone(), batch_no).await;
            let taken_count = part_count - part.left;
            match merged {
                Ok(_) => {
                    self.show_merged(&[]);
                    self.level_generations(cx).await?;
                    dropped.clear();
                    with_ranges.clear();
                    done_count += taken_count;
                    part_count *= 2;
                }
                Err(error) if error.code() == SqlState::DISK_FULL && taken_count > 1 => {
                    part_count = (taken_count / 8).max(1);
                    run = MergedRun::new(layers.to_vec());
                    self.skip(cx, &mut run, done_count).await?;
                }
                Err(error) => return Err(error),
            }
            cx.yield_now().await;
        }
        let mut nothing = PartOf { run: &mut run, left: 0, with_ranges: &[] };
        let report = self.merge_part(cx, &mut nothing, (&[], &plan), state.clone(), batch_no).await?;
        self.show_merged(layers);
        Ok(CheckpointReport { entry_count: done_count, ..report })
    }

    /// Goes over the first entries of a run.
    async fn skip(&self, cx: &Cx, run: &mut MergedRun, count: u64) -> Result<()> {
        for index in 0..=count {
            if index > 0 {
                run.advance();
            }
            if run.needs_io() {
                run.load(&self.pages, cx).await?;
            }
        }
        Ok(())
    }

    async fn merge_part(
        &self,
        cx: &Cx,
        part: &mut PartOf<'_>,
        (dropped, plan): (&[TreeId], &HistoryPlan),
        state: StoreState,
        batch_no: u64,
    ) -> Result<CheckpointReport> {
        let before_superblock: BoxFuture<'_, Result<()>> = Box::pin(self.sync_log(cx, batch_no));
        let extras = crate::pages::CheckpointExtras {
            dropped_trees: dropped,
            history: plan,
            checkpoint_metadata: None,
            damage: None,
        };
        self.pages.checkpoint(cx, part, extras, state, before_superblock).await
    }
}
