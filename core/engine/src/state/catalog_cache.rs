//! The catalog cache, which decides the catalog that a statement is bound under.
//!
//! A catalog read in the same snapshot as the data is always correct. The cached catalog is used only when it
//! is equivalent: no schema change was sequenced since it was read.
//!
//! A schema change increments the epoch before its commit is sequenced and again after it is installed, and
//! is in flight in between. A catalog enters the cache only if the epoch did not change and nothing was in
//! flight while it was read, or if a change derived it from the catalog of the previous epoch.

use crate::state::database::DatabaseState;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::task::lock;
use orrery_base::{Cx, Result, Timestamp};
use orrery_sql::ddl;
use orrery_store::TxnOptions;
use orrery_types::catalog::access::Viewer;
use orrery_types::catalog::access::server::RoleServer;
use orrery_types::catalog::{Catalog, Table};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// The cached catalog and its epoch.
#[derive(Default)]
pub(crate) struct SchemaCache {
    epoch: AtomicU64,
    in_flight: AtomicU64,
    cached: Mutex<Option<Cached>>,
    ids: Arc<ddl::IdAllocator>,
    /// The server whose roles are laid over each catalog.
    pub(crate) roles: OnceLock<Arc<dyn RoleServer>>,
}

struct Cached {
    epoch: u64,
    /// The snapshot it was read in.
    read_at: Timestamp,
    catalog: Arc<Catalog>,
}

/// A schema change that is being committed. If it is dropped without [`ChangeInFlight::done`] (its task was
/// dropped, so the time of its installation is unknown), it stays in flight for ever, and every statement
/// then reads the catalog again.
pub(crate) struct ChangeInFlight {
    cache: Arc<SchemaCache>,
    /// The epoch before it.
    before: u64,
}

impl SchemaCache {
    /// The epoch to remember before taking the snapshot that reads a catalog; `None` while a change is in
    /// flight.
    pub(crate) fn quiet_epoch(&self) -> Option<u64> {
        let epoch = self.epoch.load(Ordering::SeqCst);
        (self.in_flight.load(Ordering::SeqCst) == 0).then_some(epoch)
    }

    /// Returns the cached catalog if it is still current and not newer than `snapshot`. A newer one may list
    /// an index that was built after the snapshot.
    pub(crate) fn current(&self, snapshot: Timestamp) -> Option<Arc<Catalog>> {
        let epoch = self.quiet_epoch()?;
        let cached = lock(&self.cached);
        let fits = |it: &&Cached| it.epoch == epoch && it.read_at <= snapshot;
        cached.as_ref().filter(fits).map(|it| it.catalog.clone())
    }

    /// Returns the cached catalog and its epoch if it is still current. A caller that then takes a snapshot
    /// must check that the epoch is unchanged.
    pub(crate) fn current_with_epoch(&self) -> Option<(u64, Arc<Catalog>)> {
        let epoch = self.quiet_epoch()?;
        let cached = lock(&self.cached);
        cached.as_ref().filter(|it| it.epoch == epoch).map(|it| (epoch, it.catalog.clone()))
    }

    /// Returns the last cached catalog, possibly stale, for callers that cannot suspend.
    pub(crate) fn last_known(&self) -> Option<Arc<Catalog>> {
        lock(&self.cached).as_ref().map(|it| it.catalog.clone())
    }

    /// Whether `catalog` is the cached one and nothing changed since.
    #[inline]
    pub(crate) fn is_current(&self, catalog: &Arc<Catalog>) -> bool {
        self.current_with_epoch().is_some_and(|(_, current)| Arc::ptr_eq(&current, catalog))
    }

    /// Caches a catalog read in the snapshot `read_at`, which was taken after `epoch` was asked for.
    pub(crate) fn offer(&self, epoch: u64, read_at: Timestamp, catalog: &Arc<Catalog>) {
        if self.quiet_epoch() == Some(epoch) {
            let catalog = match catalog.access.served {
                None if self.roles.get().is_some() => Arc::new(self.with_roles((**catalog).clone(), None)),
                _ => catalog.followed().map_or_else(|| catalog.clone(), Arc::new),
            };
            catalog.mark_committed();
            *lock(&self.cached) = Some(Cached { epoch, read_at, catalog });
        }
    }

    /// Lays the server's roles over a catalog that was just read. `own` is its transaction's earlier catalog, whose changes of roles
    /// are kept.
    pub(crate) fn with_roles(&self, mut loaded: Catalog, own: Option<&Catalog>) -> Catalog {
        if let Some(server) = self.roles.get() {
            let served = own.and_then(|it| it.access.served.as_ref());
            loaded.follow(server, served.map(|it| it.change.clone()).unwrap_or_default());
        }
        loaded
    }

    /// Called after the server's list has changed. It begins a new epoch, without reading the catalog again.
    pub(crate) fn follow_roles(self: &Arc<Self>) {
        let cached = lock(&self.cached).as_ref().map(|it| (it.epoch, it.read_at, it.catalog.clone()));
        let change = self.begin_change();
        match cached {
            Some((epoch, read_at, catalog)) => change.done_with(read_at, Some(epoch), &catalog),
            None => change.done(),
        }
    }

    /// Called before a schema change is committed.
    pub(crate) fn begin_change(self: &Arc<Self>) -> ChangeInFlight {
        self.in_flight.fetch_add(1, Ordering::SeqCst);
        let before = self.epoch.fetch_add(1, Ordering::SeqCst);
        ChangeInFlight { cache: self.clone(), before }
    }
}

impl ChangeInFlight {
    /// Called when the commit has ended, whatever its outcome.
    pub(crate) fn done(self) {
        self.cache.epoch.fetch_add(1, Ordering::SeqCst);
        self.cache.in_flight.fetch_sub(1, Ordering::SeqCst);
    }

    /// Like [`ChangeInFlight::done`], after a commit at `at`. `changed` is the catalog of epoch `base` plus
    /// this change. If no other change came in between, it is cached and need not be read again.
    pub(crate) fn done_with(self, at: Timestamp, base: Option<u64>, changed: &Arc<Catalog>) {
        let (cache, before) = (self.cache.clone(), self.before);
        self.done();
        if base != Some(before) || changed.is_private {
            return;
        }
        let catalog = match (&changed.temporary, &changed.path) {
            (None, None) if changed.viewer == Viewer::default() => changed.clone(),
            _ => Arc::new(Catalog {
                temporary: None,
                path: None,
                viewer: Viewer::default(),
                ..(**changed).clone()
            }),
        };
        cache.offer(before + 2, at, &catalog);
    }
}

impl DatabaseState {
    pub(crate) fn ddl_host(&self) -> ddl::DdlHost {
        ddl::DdlHost { newest_format: self.newest_format(), ids: self.schema.ids.clone() }
    }
}

/// The newest catalog that is committed. Suspends for pages.
pub(crate) async fn newest(db: &DatabaseState, cx: &Cx) -> Result<Arc<Catalog>> {
    if let Some((_, cached)) = db.schema.current_with_epoch() {
        return Ok(cached);
    }
    let epoch = db.schema.quiet_epoch();
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
    txn.begin_statement()?;
    let catalog = Arc::new(db.schema.with_roles(ddl::load_catalog(cx, &*txn).await?, None));
    if let Some(epoch) = epoch {
        db.schema.offer(epoch, txn.snapshot_timestamp(), &catalog);
    }
    Ok(catalog)
}

/// Whether a plan made for one definition of a table may run under the other.
pub(crate) fn same_definition(one: &Table, other: &Table) -> bool {
    let indexes = |table: &Table| table.indexes.iter().map(|index| index.tree).collect::<Vec<_>>();
    one.id == other.id
        && one.tree == other.tree
        && one.schema_version == other.schema_version
        && indexes(one) == indexes(other)
}

/// Whether a writer under the `newest` definition writes to every tree of the definition `before`. If not,
/// SSI would miss the read-write conflict with a reader of the old trees
/// (`core/store/src/commit/conflict.rs`).
pub(crate) fn keeps_trees(newest: &Table, before: &Table) -> bool {
    let has = |tree| newest.indexes.iter().any(|index| index.tree == tree);
    newest.tree == before.tree && before.indexes.iter().all(|index| has(index.tree))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catalog_read_across_a_change_is_not_cached() {
        let cache = Arc::new(SchemaCache::default());
        let catalog = Arc::new(Catalog::default());
        let before = cache.quiet_epoch().unwrap();
        let change = cache.begin_change();
        assert!(cache.quiet_epoch().is_none());
        cache.offer(before, Timestamp(7), &catalog);
        assert!(cache.current(Timestamp(9)).is_none());
        change.done();
        cache.offer(before, Timestamp(7), &catalog);
        assert!(cache.current(Timestamp(9)).is_none(), "the epoch moved on");
        cache.offer(cache.quiet_epoch().unwrap(), Timestamp(7), &catalog);
        assert!(cache.current(Timestamp(6)).is_none(), "a snapshot older than the catalog");
        assert!(cache.current(Timestamp(7)).is_some());
        assert!(cache.is_current(&catalog));
    }

    #[test]
    fn a_changed_catalog_is_cached_if_nobody_else_changed_one() {
        let cache = Arc::new(SchemaCache::default());
        let catalog = Arc::new(Catalog::default());
        let base = cache.quiet_epoch();
        cache.begin_change().done_with(Timestamp(7), base, &catalog);
        assert!(cache.is_current(&catalog));
        assert!(cache.current(Timestamp(6)).is_none(), "a snapshot older than the change");
        let other = Arc::new(Catalog::default());
        cache.begin_change().done_with(Timestamp(8), base, &other);
        assert!(cache.current_with_epoch().is_none(), "made of a catalog without the first change");
        let (base, one, two) = (cache.quiet_epoch(), cache.begin_change(), cache.begin_change());
        one.done_with(Timestamp(9), base, &catalog);
        two.done_with(Timestamp(10), base, &other);
        assert!(cache.current_with_epoch().is_none(), "two at once");
    }

    #[test]
    fn an_abandoned_change_stays_in_flight() {
        let cache = Arc::new(SchemaCache::default());
        drop(cache.begin_change());
        assert!(cache.quiet_epoch().is_none());
    }
}
