//! Tells the store the option `tier` of each table, and runs its rounds of moves in the background (`docs/operating/tiers.md`).

use super::catalog_cache::newest;
use super::database::DatabaseState;
use crate::state::jobs::Job;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_store::pages::Tier;
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Catalog, CatalogFormat, Table};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;

/// How often a round is repeated, for what failed or had to wait.
const TICK_MICROS: Micros = 60_000_000;

/// A partition that names no tier has its parent's.
pub(crate) fn tier_of(catalog: &Catalog, table: &Table) -> Tier {
    let of_parent = || Some(tier_of(catalog, catalog.table_by_id(*table.inheritance.parents.first()?)?));
    own_tier(table).or_else(of_parent).unwrap_or_default()
}

fn own_tier(table: &Table) -> Option<Tier> {
    table.declared.options.text(Parameter::Tier).and_then(Tier::named)
}

/// Long values and indexes have the tier of their table.
pub(crate) fn trees_of(table: &Table) -> impl Iterator<Item = TreeId> {
    table.tree.with_long_values().chain(table.indexes.iter().map(|it| it.tree))
}

pub(crate) fn apply(db: &DatabaseState, catalog: &Catalog) {
    // A node must be able to go back to its old release until all have the new one.
    let may_offload = db.store.member().is_none() || catalog.format >= CatalogFormat::V4;
    // Every schema change comes here, and asking the parents of all partitions takes long.
    let has_tiers = catalog.tables_with_options().any(|table| own_tier(table).is_some());
    let tables = catalog.tables.values().take_while(|_| has_tiers).map(|it| (it, tier_of(catalog, it)));
    let tables = tables.filter(|it| it.1 != Tier::Cached && (it.1 != Tier::Object || may_offload));
    let trees = tables.flat_map(|(table, tier)| trees_of(table).map(move |tree| (tree, tier)));
    db.store.tier_mover().set_tiers(Arc::new(trees.collect()));
}

/// The notice for a schema change that asks for object storage where there is none. It is no error, so that a dump can be restored anywhere.
pub(crate) fn notice(db: &DatabaseState, before: &Catalog, after: &Catalog) -> Option<String> {
    let count = |catalog: &Catalog| {
        catalog.tables_with_options().filter(|table| own_tier(table) == Some(Tier::Object)).count()
    };
    (!db.store.tier_mover().has_object_store() && count(after) > count(before))
        .then(|| "no object storage is configured, so the table stays in the data file".to_owned())
}

/// Runs a round, and returns its first problem. Errors: 57014, 57P03.
pub(crate) async fn run_round(db: &DatabaseState, cx: &Cx, is_requested: bool) -> Result<Option<String>> {
    if let Ok(catalog) = newest(db, cx).await {
        apply(db, &catalog);
    }
    db.store.tier_mover().apply_tiers(cx, is_requested).await?;
    Ok(db.store.tier_mover().tier_problems().into_values().next())
}

/// It must not be dropped while `is_busy`: a superblock may be half written.
pub(crate) struct MoveTiers<'a> {
    is_busy: &'a AtomicBool,
    applied: Weak<Catalog>,
    /// The store's counts of tier changes and of checkpoints at the last round.
    seen: Option<(u64, u64)>,
    ended_at: Micros,
}

impl MoveTiers<'_> {
    pub(crate) fn new(is_busy: &AtomicBool, now: Micros) -> MoveTiers<'_> {
        MoveTiers { is_busy, applied: Weak::new(), seen: None, ended_at: now }
    }
}

impl Job for MoveTiers<'_> {
    const NAME: &'static str = "tier moves";
    /// A follower must keep learning of schema changes.
    const BACKOFF_MICROS_MAX: Micros = super::jobs::SECOND_MICROS;

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        std::future::poll_fn(|_| {
            // A follower learns of a schema change only here.
            if let Some(catalog) =
                db.schema.last_known().filter(|it| Arc::as_ptr(it) != self.applied.as_ptr())
            {
                self.applied = Arc::downgrade(&catalog);
                apply(db, &catalog);
            }
            if !db.store.tier_mover().uses_tiers() {
                return Poll::Pending;
            }
            if self.seen != Some((db.store.tier_mover().tier_change_count(), db.store.checkpoint_count()))
                || cx.now().abs_diff(self.ended_at) >= TICK_MICROS
            {
                return Poll::Ready(());
            }
            if db.has_timer() {
                cx.wake_no_later_than(self.ended_at.saturating_add(TICK_MICROS));
            }
            Poll::Pending
        })
        .await;
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let change_count = db.store.tier_mover().tier_change_count();
        self.is_busy.store(true, Ordering::Relaxed);
        let problem = run_round(db, cx, false).await;
        self.is_busy.store(false, Ordering::Relaxed);
        // A round's own checkpoints do not start another.
        self.seen = Some((change_count, db.store.checkpoint_count()));
        self.ended_at = cx.now();
        problem?.map_or(Ok(()), |problem| Err(Error::new(SqlState::IO_ERROR, problem)))
    }
}
