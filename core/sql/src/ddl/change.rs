//! The beginning and the end of one change of the catalog, beside those of other transactions.
//!
//! - DDL1: a change starts from the newest committed catalog plus its transaction's earlier changes.
//! - DDL2: a change stands only if it held its [locks](super::locks) when it started, or if no other change committed before it got them.
//!   Otherwise it is undone and runs again, and keeps the locks.
//! - DDL3: a transaction commits changes under the exclusive lock on the state row. It takes that lock with its first change if it cannot
//!   follow those of others: above READ COMMITTED (but see DDL5 in [`super::private`]), and in a cluster that is still in format 3.
//! - DDL4: a change fails with 40001 if an object that it replaces or newly uses was redefined after the statement was bound. At
//!   READ COMMITTED the engine then binds it again, with the locks still held.

use std::collections::BTreeSet;
use std::sync::Arc;

use orrery_base::injected_bug;
use orrery_base::kv::{Isolation, ReadMode, RowLock, Savepoint, Transaction, Wait};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::ExecContext;
use orrery_types::catalog::Node;
use orrery_types::catalog::{Catalog, CatalogFormat, Table};

use super::Ddl;
use super::load::load;
use super::locks::{CatalogWriter, SchemaLocks};
use super::state::{IdAllocator, Reach, State, count_change};
use super::{STATE, STATE_KEY};

/// What a schema change needs from its database.
pub struct DdlHost {
    /// The newest format that every reader of the database understands.
    pub newest_format: CatalogFormat,
    pub ids: Arc<IdAllocator>,
}

/// A change under way.
pub(super) struct Change {
    pub(super) txn: CatalogWriter,
    pub(super) catalog: Catalog,
    /// As it was when the change began.
    pub(super) before: Catalog,
    /// What is being done to a table follows from what was done to one that it inherits from.
    pub(super) is_inherited: bool,
    /// It used an id that another transaction took first.
    pub(super) is_outdated: bool,
    pub(super) shards: super::shards::ShardChanges,
    ids: Arc<IdAllocator>,
    new_ids: BTreeSet<u32>,
    start: Savepoint,
}

impl Change {
    pub(super) async fn begin(
        cx: &Cx,
        ctx: &ExecContext,
        bound_under: &Catalog,
        host: &DdlHost,
    ) -> Result<Change> {
        let txn = &*ctx.txn;
        let is_alone = txn.isolation() != Isolation::ReadCommitted
            || bound_under.format.max(host.newest_format) < CatalogFormat::V4;
        // The shared lock keeps commits out while the catalog's trees are read one after the other.
        let unlocked = txn.savepoint();
        txn.lock(cx, STATE, STATE_KEY, if is_alone { RowLock::Update } else { RowLock::Share }, Wait::Block)
            .await?;
        let mut catalog = newest(cx, txn, bound_under).await?;
        if !is_alone {
            txn.rollback_to(unlocked);
        }
        catalog.is_private = false;
        Ok(Change::of(ctx, catalog, host))
    }

    /// [`Change::begin`], under DDL5 if the change `is_temporary` and that is possible.
    pub(super) async fn begin_holding(
        cx: &Cx,
        ctx: &ExecContext,
        bound_under: &Catalog,
        host: &DdlHost,
        held: &SchemaLocks,
        is_temporary: bool,
    ) -> Result<Change> {
        if is_temporary && super::private::may_stay_private(cx, &*ctx.txn, bound_under, held).await? {
            return Ok(Change::of(ctx, Catalog { is_private: true, ..bound_under.clone() }, host));
        }
        Change::begin(cx, ctx, bound_under, host).await
    }

    pub(super) fn reach(&self) -> Reach {
        self.txn.reach(&self.before, &self.catalog)
    }

    fn of(ctx: &ExecContext, mut catalog: Catalog, host: &DdlHost) -> Change {
        catalog.next_tree = catalog.next_tree.max(host.ids.peek());
        Change {
            txn: CatalogWriter::new(ctx.txn.clone()),
            before: catalog.clone(),
            catalog,
            is_inherited: false,
            is_outdated: false,
            shards: Default::default(),
            ids: host.ids.clone(),
            new_ids: BTreeSet::new(),
            start: ctx.txn.savepoint(),
        }
    }

    /// Returns the changed catalog, or `None` if the change was undone and must run again (DDL2).
    pub(super) async fn finish(mut self, cx: &Cx, held: &mut SchemaLocks) -> Result<Option<Catalog>> {
        let (txn, needed) =
            (&*self.txn, SchemaLocks::needed(&self.txn, &self.before, &self.catalog, &self.new_ids));
        let was_unprotected =
            held.acquire(cx, txn, needed).await? && !injected_bug!(cx.hooks(), SkipSchemaRerun);
        let reach = self.reach();
        if self.is_outdated
            || self.catalog.is_private && reach != Reach::Temporary
            || was_unprotected
                && State::read(cx, txn, ReadMode::Current).await?.version != self.before.version
        {
            txn.undo_writes_to(self.start);
            return txn.begin_statement().map(|()| None);
        }
        count_change(cx, txn, &mut self.catalog, reach).await?;
        Ok(Some(self.catalog))
    }

    /// Whether users' changes may have committed since the statement was bound. Above READ COMMITTED, [`newest`] has ruled that out.
    pub(super) fn follows_others(&self, bound_under: &Catalog) -> bool {
        bound_under.version != self.before.version && self.txn.isolation() == Isolation::ReadCommitted
    }

    /// DDL4, before the change is applied.
    pub(super) fn check_redefined(&self, ddl: &Ddl, bound_under: &Catalog) -> Result<()> {
        // Above READ COMMITTED the statement lists the chunks of its snapshot.
        let has_new_chunks = |table: &Table| {
            table.is_hypertable()
                && self.before.child_counts.get(&table.id.0) > bound_under.child_counts.get(&table.id.0)
        };
        if self.txn.isolation() != Isolation::ReadCommitted
            && ddl.tables().into_iter().any(|table| has_new_chunks(table))
        {
            return Err(concurrent_change());
        }
        let Some(id) = ddl.replaced_object().filter(|_| self.follows_others(bound_under)) else {
            return Ok(());
        };
        let users = |it: &Catalog| it.cascade(&[Node::Object(id)]).order;
        if is_redefined(id, bound_under, &self.before) || users(bound_under) != users(&self.before) {
            Err(concurrent_change())
        } else {
            Ok(())
        }
    }

    /// DDL4, after it.
    pub(super) fn check_used(&self, bound_under: &Catalog) -> Result<()> {
        for id in self.txn.redefined() {
            let old = self.before.dependencies_of(id);
            let mut used = self
                .catalog
                .dependencies_of(id)
                .into_iter()
                .filter(|it| old.binary_search(it).is_err())
                .map(|it| it.on.object());
            if used.any(|on| on != id && is_redefined(on, bound_under, &self.before)) {
                return Err(concurrent_change());
            }
        }
        Ok(())
    }

    pub(super) fn next_id(&mut self) -> Result<u32> {
        let id = self.ids.take(self.catalog.next_tree)?;
        self.catalog.next_tree = id + 1;
        self.new_ids.insert(id);
        Ok(id)
    }
}

/// DDL1, as the session of `bound_under` sees it.
async fn newest(cx: &Cx, txn: &dyn Transaction, bound_under: &Catalog) -> Result<Catalog> {
    let mut catalog = if State::read(cx, txn, ReadMode::Current).await?.version == bound_under.version {
        bound_under.clone()
    } else {
        let loaded = match txn.isolation() {
            Isolation::ReadCommitted => load(cx, txn, ReadMode::Current).await?,
            _ => super::load::load_if_only_tuned(cx, txn).await?.ok_or_else(concurrent_change)?,
        };
        let (temporary, path) = (bound_under.temporary.clone(), bound_under.path.clone());
        Catalog { temporary, path, viewer: bound_under.viewer.clone(), ..loaded }
    };
    if let Some(served) = &bound_under.access.served {
        // The last commit may have changed roles.
        served.server.settled().await;
        if catalog.access.served.is_none() || !served.is_current() {
            catalog.follow(&served.server, served.change.clone());
        }
    }
    Ok(catalog)
}

fn is_redefined(id: u32, then: &Catalog, now: &Catalog) -> bool {
    let table = |it: &Catalog| it.table_by_id(id).map(|it| it.schema_version);
    table(then) != table(now)
        || then.text_objects.get(&id) != now.text_objects.get(&id)
        || then.types.get(&id) != now.types.get(&id)
        || then.functions.get(&id) != now.functions.get(&id)
        || then.view_by_id(id) != now.view_by_id(id)
}

fn concurrent_change() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "could not serialize access due to a concurrent schema change",
    )
}
