//! Brings trees to their tiers (`docs/operating/tiers.md`), in rounds that run beside checkpoints.
//!
//! - TIERING1: a move changes no row and is not logged. Each node of a cluster moves its own trees, to objects of its own.
//! - TIERING2: a commit brings back the remote trees that it writes to before it is sequenced. So a failure of object storage fails that
//!   commit, and not the checkpoints of the whole database. A follower, and a commit that races with a move, leave it to the merge.
//! - TIERING3: an object is removed only by the file that owns it, when no superblock and no reader reaches it ([`sweep`]).
//!
//! Lock order: `round`, then the store's `checkpointing`.

mod moves;
mod sweep;

use crate::pages::{ObjectId, Tier, TreeTiers};
use crate::{AsyncMutex, Store};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, PagePtr, Result, TreeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) struct Tiering {
    round: AsyncMutex,
    /// Spares commits all work in a database that uses no object storage.
    has_had_objects: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// `None` until the catalog is known: no tree changes its place.
    tiers: Option<TreeTiers>,
    change_count: u64,
    /// The objects that may exist; `None` until they have been listed.
    stored: Option<BTreeSet<ObjectId>>,
    upload_count: u64,
    /// Of trees that have been uploaded before: the root that was seen last, and when.
    watched: BTreeMap<TreeId, (Option<PagePtr>, Micros)>,
    problems: TierProblems,
}

/// Why the last round did not bring a tree to its tier; under `None`, why it could not remove unused objects.
pub type TierProblems = BTreeMap<Option<TreeId>, String>;

/// Moves the trees of a store between their tiers.
#[derive(Clone, Copy)]
pub struct TierMover<'a> {
    store: &'a Store,
}

impl Store {
    pub fn tier_mover(&self) -> TierMover<'_> {
        TierMover { store: self }
    }
}

impl Tiering {
    pub fn new(has_objects: bool) -> Tiering {
        let state = State { stored: (!has_objects).then(BTreeSet::new), ..State::default() };
        Tiering {
            round: AsyncMutex::default(),
            has_had_objects: has_objects.into(),
            state: Mutex::new(state),
        }
    }

    #[inline]
    pub fn has_had_objects(&self) -> bool {
        self.has_had_objects.load(Ordering::Relaxed)
    }
}

impl<'a> TierMover<'a> {
    /// The pool follows at once; [`crate::TierMover::apply_tiers`] does the rest.
    pub fn set_tiers(self, tiers: TreeTiers) {
        let mut state = lock(&self.store.tiering.state);
        let before = state.tiers.replace(tiers.clone()).unwrap_or_default();
        if before != tiers {
            state.change_count += 1;
            state.watched.retain(|tree, _| tiers.get(tree).is_some_and(|it| before.get(tree) == Some(it)));
            state.problems.clear();
            self.store.pages.set_tiers(tiers);
            drop(state);
            self.store.wake_housekeeping();
        }
    }

    pub fn tier_change_count(self) -> u64 {
        lock(&self.store.tiering.state).change_count
    }

    /// Whether a round may have anything to do.
    pub fn uses_tiers(self) -> bool {
        self.store.pages.has_objects()
            || lock(&self.store.tiering.state).tiers.as_ref().is_some_and(|it| !it.is_empty())
    }

    pub fn has_object_store(self) -> bool {
        self.store.options.object_store.is_some()
    }

    pub fn tier_problems(self) -> TierProblems {
        lock(&self.store.tiering.state).problems.clone()
    }

    /// One round. Unless it `is_requested`, it leaves the trees in the file that are being written to. What fails is in
    /// [`crate::TierMover::tier_problems`]. Dropping it is like dropping a checkpoint. Errors: 57014, 57P03.
    pub fn apply_tiers(self, cx: &'a Cx, is_requested: bool) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let _round = self.store.tiering.round.enter().await;
            let (tiers, mut problems) = (lock(&self.store.tiering.state).tiers.clone(), TierProblems::new());
            let Some(tiers) = tiers else { return Ok(()) };
            if !self.store.options.read_only {
                self.move_trees(cx, &tiers, is_requested, &mut problems).await?;
                if let Err(error) = self.clean_objects(cx).await {
                    problems.insert(None, error.message().to_owned());
                }
            }
            for (&tree, _) in tiers.iter().filter(|it| *it.1 == Tier::Memory) {
                let problem =
                    match self.store.pages.pin_tree(cx, tree, &|| self.store.refuse_if_closed()).await {
                        Ok(true) => continue,
                        Ok(false) => "the pinned tables exceed half of the buffer pool".to_owned(),
                        Err(error) => error.message().to_owned(),
                    };
                problems.insert(Some(tree), problem);
            }
            cx.check_cancel()?;
            lock(&self.store.tiering.state).problems = problems;
            Ok(())
        })
    }
}
