//! Scrubbing removes bytes that must not stay on the disk: erased rows ([`erasure`]), and whatever is under a data key that
//! was rotated out ([`keys`]). It goes through the [`Phase`]s in bounded steps, between which checkpoints run as usual.
//!
//! - SCRUB1: only the end is recorded, in the superblock, after all else is durable. Every step can be repeated, so after
//!   a crash the work begins again.
//! - SCRUB2: each node of a cluster scrubs its own files.

mod convert;
pub mod erasure;
mod files;
mod former_members;
mod keys;
mod log;
mod retention;

use crate::pages::{Amendment, PurgeCursor, Rewrite, RewriteCursor, Stale, Unwiped};
use crate::recovery::remove_segments;
use crate::{AsyncMutex, CheckpointReason, Store};
use erasure::PendingErasures;
use orrery_base::disk::FileId;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, injected_bug, probe};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

const PAUSE_MICROS_MIN: Micros = 20_000;
const PAUSE_MICROS_MAX: Micros = 5_000_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ScrubState {
    #[default]
    Done,
    Running,
    /// For what, in words.
    Waiting(String),
}

#[derive(Default)]
pub(crate) struct Scrub {
    stepping: AsyncMutex,
    job: Mutex<Option<Job>>,
    schedule: Mutex<Schedule>,
    former_members: Mutex<former_members::Search>,
    pub erased: erasure::ErasedTrees,
    pub retention: retention::Retention,
}

#[derive(Default)]
struct Schedule {
    state: ScrubState,
    /// Something has happened that the current job does not cover.
    is_requested: bool,
    not_before: Micros,
    pause: Micros,
}

struct Job {
    erasures: PendingErasures,
    stale: Stale,
    phase: Phase,
}

enum Phase {
    /// Take the erased rows out of the history.
    History(PurgeCursor),
    /// Write stale pages again.
    Pages(RewriteCursor),
    /// Begin a new log segment.
    CutLog,
    /// Wipe the older segments when nothing needs them.
    Log,
    FreeSpace(Unwiped),
    /// Wait until these temporary files are gone.
    TempFiles(BTreeSet<FileId>),
    /// On a cluster's node: look for objects that no member erases.
    FormerMembers,
}

/// Erases rows from a store, rotates its keys, expires its history and converts its leaves.
#[derive(Clone, Copy)]
pub struct Scrubber<'a> {
    store: &'a Store,
}

impl Store {
    pub fn scrubber(&self) -> Scrubber<'_> {
        Scrubber { store: self }
    }
}

impl Store {
    pub(crate) async fn rewrite(&self, cx: &Cx, rewrite: Rewrite) -> Result<()> {
        assert!(
            self.checkpointing.is_taken(),
            "a rewrite is planned and written without a checkpoint between"
        );
        if rewrite.is_empty() {
            return Ok(());
        }
        self.pages.rewrite(cx, rewrite).await.inspect_err(|error| self.poison_if_pages_are(error))?;
        self.show_merged(&[]);
        remove_segments(cx, self.after_superblock(&self.pages.newest_state(), false)).await
    }

    /// Changes all four copies of the superblock.
    pub(crate) async fn amend(&self, cx: &Cx, amendment: Amendment) -> Result<()> {
        assert!(self.checkpointing.is_taken(), "no checkpoint writes a superblock meanwhile");
        self.pages.amend(cx, amendment).await.inspect_err(|error| self.poison_if_pages_are(error))?;
        self.write_both_generations(cx, false).await
    }
}

impl<'a> Scrubber<'a> {
    /// Scrubs until it is done or has to wait; the background task goes on from there. Errors: as [`Store::checkpoint`].
    pub async fn scrub(self, cx: &Cx) -> Result<ScrubState> {
        while self.scrub_state() != ScrubState::Done {
            match self.scrub_step(cx).await? {
                ScrubState::Running => {}
                ScrubState::Waiting(_) if Box::pin(self.store.tier_mover().scrub_objects(cx)).await? => {}
                _ => break,
            }
        }
        Ok(self.scrub_state())
    }

    pub fn scrub_state(self) -> ScrubState {
        lock(&self.store.scrub.schedule).state.clone()
    }

    pub(crate) fn request_scrub(self) {
        *lock(&self.store.scrub.schedule) =
            Schedule { state: ScrubState::Running, is_requested: true, ..Schedule::default() };
        self.store.wake_housekeeping();
    }

    /// Looks for what the last process left unfinished.
    pub(crate) async fn resume_scrub(self, cx: &Cx) {
        self.find_unfinished_erasures(cx).await;
        if self.store.keyring().is_some_and(|it| it.has_older_keys()) {
            self.request_scrub();
        }
    }

    /// Whether the background task should take a step now. If later, it is woken then.
    pub(crate) fn is_scrub_due(self, cx: &Cx) -> bool {
        let mut schedule = lock(&self.store.scrub.schedule);
        if schedule.state == ScrubState::Done {
            return false;
        }
        // The clock may have been set back.
        schedule.not_before = schedule.not_before.min(cx.now() + schedule.pause);
        cx.wake_no_later_than(schedule.not_before.max(cx.now() + PAUSE_MICROS_MIN));
        cx.now() >= schedule.not_before && !self.store.scrub.stepping.is_taken()
    }

    pub(crate) fn scrub_step(self, cx: &'a Cx) -> BoxFuture<'a, Result<ScrubState>> {
        Box::pin(async move {
            self.store.refuse_if_read_only()?;
            let _stepping = self.store.scrub.stepping.enter().await;
            let is_requested = std::mem::take(&mut lock(&self.store.scrub.schedule).is_requested);
            // A job that waits must not keep newer erasures in the history. If this task is dropped, the job begins again.
            let mut job = lock(&self.store.scrub.job).take().filter(|_| !is_requested);
            let outcome = match &mut job {
                Some(job) => self.advance(cx, job).await,
                None => self.plan_scrub(cx).await.map(|planned| {
                    job = planned;
                    if job.is_some() { ScrubState::Running } else { ScrubState::Done }
                }),
            };
            *lock(&self.store.scrub.job) = job.filter(|_| !matches!(outcome, Ok(ScrubState::Done)));
            let mut schedule = lock(&self.store.scrub.schedule);
            schedule.state = match &outcome {
                Err(error) => ScrubState::Waiting(format!("a retry after an error: {}", error.message())),
                Ok(_) if schedule.is_requested => ScrubState::Running,
                Ok(state) => state.clone(),
            };
            schedule.pause = match schedule.state {
                ScrubState::Waiting(_) => (2 * schedule.pause).clamp(PAUSE_MICROS_MIN, PAUSE_MICROS_MAX),
                _ => 0,
            };
            schedule.not_before = cx.now() + schedule.pause;
            outcome.map(|_| schedule.state.clone())
        })
    }

    async fn plan_scrub(self, cx: &Cx) -> Result<Option<Job>> {
        let _guard = self.store.checkpointing.enter().await;
        self.store.refuse_if_closed()?;
        // The erasures must be in the trees, and both generations must have the newest data key (KEYS1).
        self.store.checkpoint_alone(cx, CheckpointReason::Requested).await?;
        let erasures = self.pending_erasures(cx).await?;
        let epoch = self.store.cipher().filter(|it| it.keyring().has_older_keys()).map(|it| it.write_epoch());
        if erasures.last_number().is_none() && epoch.is_none() {
            self.history_is_purged(&erasures);
            return Ok(None);
        }
        let stale = Stale { epoch, separators_of: erasures.trees(), ..Stale::default() };
        Ok(Some(Job { erasures, stale, phase: Phase::History(PurgeCursor::default()) }))
    }

    async fn advance(self, cx: &Cx, job: &mut Job) -> Result<ScrubState> {
        if matches!(job.phase, Phase::CutLog) && !injected_bug!(self.store.hooks, ErasureKeepsLog) {
            self.cut_log(cx).await?;
        }
        let _guard = self.store.checkpointing.enter().await;
        self.store.refuse_if_closed()?;
        lock(&self.store.sequencer).check_poison()?;
        job.phase = match &mut job.phase {
            Phase::History(cursor) => {
                let (mut rewrite, next) = self.store.pages.plan_purge(cx, &job.erasures, cursor).await?;
                job.erasures.forgotten().for_each(|(tree, at)| rewrite.forget_before(tree, at));
                self.store.rewrite(cx, rewrite).await?;
                if next.is_none() {
                    self.history_is_purged(&job.erasures);
                }
                next.map_or(Phase::Pages(RewriteCursor::default()), Phase::History)
            }
            Phase::Pages(cursor) => {
                let (rewrite, next) = self.store.pages.find_stale(cx, &job.stale, cursor).await?;
                self.store.rewrite(cx, rewrite).await?;
                next.map_or(Phase::CutLog, Phase::Pages)
            }
            Phase::CutLog => Phase::Log,
            Phase::TempFiles(awaited) => {
                if !awaited.is_empty() && !files::awaited_files(cx).await?.is_disjoint(awaited) {
                    return Ok(ScrubState::Waiting(
                        "a statement or a cursor that has temporary files".into(),
                    ));
                }
                if self.store.shared().member().is_none()
                    || !self.store.tier_mover().has_object_store()
                    || self.store.tier_mover().wait_for_objects().is_some()
                {
                    return self.complete_scrub(cx, job).await;
                }
                Phase::FormerMembers
            }
            Phase::FormerMembers => {
                return match job.erasures.last_number().and_then(|_| self.wait_for_former_members()) {
                    Some(waiting) => Ok(waiting),
                    None => self.complete_scrub(cx, job).await,
                };
            }
            Phase::Log => match self.wipe_retired_log(cx).await? {
                true => Phase::FreeSpace(self.store.pages.unwiped()),
                false => {
                    return Ok(ScrubState::Waiting(
                        "a follower, the archive or a large commit that needs old log".into(),
                    ));
                }
            },
            Phase::FreeSpace(units) => {
                let is_skipped = injected_bug!(self.store.hooks, ErasureSkipsFreeSpace);
                if !is_skipped && self.store.pages.wipe_some(cx, units).await? {
                    return Ok(ScrubState::Running);
                }
                if is_skipped || units.is_empty() {
                    // No reader can see the erased rows now, so later files cannot have them.
                    job.phase = Phase::TempFiles(match job.erasures.last_number() {
                        Some(_) => files::awaited_files(cx).await?,
                        None => BTreeSet::new(),
                    });
                    return Ok(ScrubState::Running);
                }
                // What a failed checkpoint or a dropped commit left becomes free by checkpoints.
                self.store.checkpoint_alone(cx, CheckpointReason::Requested).await?;
                return Ok(ScrubState::Waiting("older transactions to end".into()));
            }
        };
        Ok(ScrubState::Running)
    }

    async fn complete_scrub(self, cx: &Cx, job: &Job) -> Result<ScrubState> {
        if let Some(waiting) = self.store.tier_mover().wait_for_objects() {
            return Ok(waiting);
        }
        // This syncs the zeros (SCRUB1).
        self.store.write_both_generations(cx, false).await?;
        let keyring = self
            .store
            .keyring()
            .filter(|it| Some(it.epoch()) == job.stale.epoch)
            .map(|it| Arc::new(it.without_older_keys()));
        self.store
            .amend(
                cx,
                Amendment { keyring, erased_through: job.erasures.last_number(), ..Amendment::default() },
            )
            .await?;
        probe!(self.store.hooks, "scrub: complete");
        Ok(ScrubState::Done)
    }
}
