//! Does the locking and the searching for many of a statement's queued foreign-key checks and actions at once.

use super::{LOCK_COUNT_MIN, lock_all};
use crate::ExecContext;
use crate::dml::foreign::{
    Event, Referential, converted, place_of_key, referrer_tree, referring_in, related, scan_for_referring,
};
use crate::dml::target::Target;
use crate::scans_ahead::{WINDOW_MAX, is_sharded, read_ahead};
use orrery_base::kv::RowLock;
use orrery_base::sharding::WantedLock;
use orrery_base::{Cx, Result};
use orrery_plan::{Referrer, Related};
use orrery_types::catalog::{Action, ForeignKey, KeyComparison};
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};

/// So many events, or rows that refer to their keys, are worked on at once.
pub(in crate::dml) const EVENT_WINDOW: usize = 2048;

/// What is known of the events at the front of the queue.
#[derive(Default)]
pub(in crate::dml) struct EventsAhead {
    count: usize,
    taken_count: usize,
    /// By an event's place: the keys of the rows that refer to the key which it has deleted.
    referring: BTreeMap<usize, Vec<Vec<u8>>>,
}

impl EventsAhead {
    /// For so many events, nothing is done ahead.
    pub fn unprepared(count: usize) -> EventsAhead {
        EventsAhead { count, ..EventsAhead::default() }
    }

    pub fn is_used_up(&self) -> bool {
        self.taken_count >= self.count
    }

    /// An action has made rows refer to a key, which a later event may have deleted.
    pub fn forget_searches(&mut self) {
        self.referring.clear();
    }

    /// Goes on to the next event, and returns the keys that were found for it.
    pub fn take_next(&mut self) -> Option<Vec<Vec<u8>>> {
        let place = self.taken_count;
        self.taken_count += 1;
        self.referring.remove(&place)
    }
}

/// A search for the rows that refer to a deleted key.
struct Search<'a> {
    /// The event's place in the queue.
    place: usize,
    child: &'a Related,
    key: &'a ForeignKey,
    values: Vec<Datum>,
}

impl<'a> Referential<'a> {
    /// Whether [`Referential::work_ahead`] may have work.
    pub(in crate::dml) fn has_many_sharded_checks(&self, context: &ExecContext) -> bool {
        let mut tables = self.relations.tables.values();
        self.queue.len() >= LOCK_COUNT_MIN
            && tables.any(|related| is_sharded(&*context.txn, related.table.tree))
    }

    pub(in crate::dml) async fn work_ahead(&self, cx: &Cx, context: &ExecContext) -> Result<EventsAhead> {
        let mut ahead = EventsAhead::unprepared(self.queue.len().min(EVENT_WINDOW));
        let mut searches = Vec::new();
        for (place, event) in self.queue.iter().take(ahead.count).enumerate() {
            searches.extend(self.search_for(context, place, event)?);
        }
        let mut found_count = 0;
        for window in searches.chunks(WINDOW_MAX) {
            // The locks and keys of further events would only take memory until their turn.
            if found_count >= EVENT_WINDOW {
                ahead.count = window[0].place;
                break;
            }
            found_count += find_referring(cx, context, window, &mut ahead.referring).await?;
        }
        lock_referring(cx, context, &searches, &ahead.referring).await?;
        self.lock_parents(cx, context, ahead.count).await.map(|()| ahead)
    }

    /// Whether an event is worked on in this statement.
    fn is_due(&self, context: &ExecContext, event: &Event) -> Result<bool> {
        let constraint = event.constraint(self.relations)?;
        let waits = constraint.may_wait
            && context.deferred.as_ref().is_some_and(|deferred| deferred.is_deferred(&constraint));
        Ok(!waits && !self.is_skipped(context, event)?)
    }

    /// The deleted key is locked, so no other transaction can add a row that refers to it (FK1). A changed key is left to its turn,
    /// because the actions for changed keys make rows refer to others.
    fn search_for(&self, context: &ExecContext, place: usize, event: &Event) -> Result<Option<Search<'a>>> {
        let Event::Left { table, referrer, old, new: None } = event else { return Ok(None) };
        let parent = related(self.relations, *table)?;
        let Referrer { table, key } = &parent.referrers[*referrer];
        let child = related(self.relations, *table)?;
        let is_sharded_prefix =
            referrer_tree(&child.table, &key.columns).is_some_and(|tree| is_sharded(&*context.txn, tree));
        if !is_sharded_prefix
            || key.comparison != KeyComparison::Exact
            || context.has_nested_writes()
            || !self.is_due(context, event)?
        {
            return Ok(None);
        }
        let values = converted(old, &parent.table, &key.target_columns, &child.table, &key.columns);
        Ok(values.map(|values| Search { place, child, key, values }))
    }

    /// Locks the parents that the first `count` events look for.
    async fn lock_parents(&self, cx: &Cx, context: &ExecContext, count: usize) -> Result<()> {
        let mut wanted = BTreeSet::new();
        for event in self.queue.iter().take(count) {
            let Event::Refers { table, key, values, .. } = event else { continue };
            let child = &related(self.relations, *table)?.table;
            let key = &child.foreign_keys[*key];
            let parent = &related(self.relations, key.target)?.table;
            if self.is_due(context, event)?
                && key.comparison == KeyComparison::Exact
                && !values.iter().any(Datum::is_null)
                && is_sharded(&*context.txn, parent.tree)
                && let Some(values) = converted(values, child, &key.columns, parent, &key.target_columns)
            {
                let (tree, key) = place_of_key(parent, &key.target_columns, &values)?;
                wanted.insert(WantedLock { tree, key, mode: RowLock::KeyShare });
            }
        }
        lock_all(cx, context, wanted).await.map(drop)
    }
}

/// Makes searches with one round trip for the first rows of all, and returns how many rows they have found.
async fn find_referring(
    cx: &Cx,
    context: &ExecContext,
    searches: &[Search<'_>],
    found: &mut BTreeMap<usize, Vec<Vec<u8>>>,
) -> Result<usize> {
    let open = |search: &Search<'_>| {
        scan_for_referring(context, &search.child.table, &search.key.columns, &search.values)
    };
    let mut scans = searches.iter().map(open).collect::<Result<Vec<_>>>()?;
    read_ahead(cx, scans.iter_mut()).await?;
    let mut found_count = 0;
    for (Search { place, child, key, values }, scan) in searches.iter().zip(scans) {
        // A key with very many rows leaves the others to their turn.
        if found_count >= 4 * EVENT_WINDOW {
            break;
        }
        let keys = referring_in(cx, context, &child.table, &key.columns, values, scan).await?;
        found_count += keys.len();
        found.insert(*place, keys);
    }
    Ok(found_count)
}

/// Locks the rows that the actions of the searches will change.
async fn lock_referring(
    cx: &Cx,
    context: &ExecContext,
    searches: &[Search<'_>],
    found: &BTreeMap<usize, Vec<Vec<u8>>>,
) -> Result<()> {
    let mut by_table = BTreeMap::new();
    for Search { place, child, key, .. } in searches {
        let mode = match key.on_delete {
            Action::NoAction | Action::Restrict => continue,
            Action::Cascade => RowLock::Update,
            Action::SetNull | Action::SetDefault => RowLock::NoKeyUpdate,
        };
        let (_, keys) = by_table.entry((child.table.id, mode)).or_insert((*child, Vec::new()));
        // `Referrers` locks a longer list by windows.
        keys.extend(found.get(place).filter(|keys| keys.len() < EVENT_WINDOW).into_iter().flatten().cloned());
    }
    for ((_, mode), (child, keys)) in by_table {
        Target::for_writing(context, &child.table, &child.generated).lock_rows_ahead(cx, keys, mode).await?;
    }
    Ok(())
}
