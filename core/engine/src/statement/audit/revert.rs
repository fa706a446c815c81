//! REVERT TRANSACTION: deletes the row versions that a commit made, and inserts those that it replaced.
//!
//! Both are ordinary statements, so indexes and constraints need nothing new. They run as on a replica, because what triggers and
//! foreign keys' actions did is part of the commit. Foreign keys are checked at the end.

use crate::state::audit::chain::{Author, Reader};
use crate::state::audit::event::Commit;
use crate::state::audit::policy::ancestors;
use crate::state::audit::{AUTHORS, flush};
use crate::state::catalog_cache;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::statement::result::Execution;
use crate::statement::run::Running;
use crate::statement::system_views::array;
use orrery_base::codec::Stored;
use orrery_base::kv::{
    Flow, Isolation, KeyRange, Period, ReadMode, RowRef, RowSink, RowVersion, TableLock, Transaction, Wait,
};
use orrery_base::{Error, Result, SqlState, Timestamp, TreeId};
use orrery_types::SqlType;
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::catalog::{Catalog, ForeignKey, Table, is_temporary};
use orrery_types::datum::Datum;
use orrery_types::names::{last, quoted};
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

/// The keys of one DELETE take about this much memory.
const KEY_BYTES_MAX: usize = 8 << 20;

/// Returns how many rows it has changed back. Errors: 25001; 42704 for a transaction that is not known; 0A000 if it changed the schema;
/// 55000 if its rows or tables have changed since; 72000; those of constraints.
pub(super) async fn run(running: &mut Running<'_>, id: i64) -> Result<u64> {
    if running.scope.isolation != Isolation::ReadCommitted
        || running.scope.txn.has_written()
        || running.scope.calls.frame.is_some()
    {
        let message = "REVERT TRANSACTION must be the first change of a READ COMMITTED transaction, outside any routine";
        return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    let commit = find(running, id).await?;
    if commit.has_ddl {
        return Err(Error::unsupported("REVERT TRANSACTION of a transaction that changed the schema"));
    }
    let mut revert = Revert {
        running: Running { is_implicit: false, ..running.reborrow() },
        id,
        at: Timestamp(commit.timestamp),
    };
    let tables = revert.changed_tables(&commit).await?;
    let (catalog, locked) = revert.lock(&tables).await?;
    let mut row_count = 0;
    for table in &tables {
        row_count += revert.restore(&catalog, revert.as_it_is_now(&catalog, table)?).await?;
    }
    for table in catalog.tables.values().filter(|it| !is_temporary(&it.name)) {
        for key in
            table.foreign_keys.iter().filter(|it| locked.contains(&table.id.0) || locked.contains(&it.target))
        {
            revert.check_foreign_key(&catalog, table, key).await?;
        }
    }
    Ok(row_count)
}

/// Searches the commits that the history reaches, the newest first.
async fn find(running: &Running<'_>, id: i64) -> Result<Commit> {
    struct Search(Option<u64>, Option<Author>);
    impl RowSink for Search {
        fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
            let found = rows.iter().find(|it| u64::take(&mut { it.value }) == self.0);
            self.1 = self.1.take().or_else(|| Author::from_bytes(found?.value));
            Ok(Flow::Full)
        }
    }
    let (db, cx) = (&running.session.db, running.cx);
    flush(db, cx).await?;
    let reader = Reader::open(db, cx, 0).await?;
    let range = KeyRange {
        start: Bound::Excluded(db.store.history_since().0.to_be_bytes().into()),
        end: Bound::Unbounded,
    };
    let (mut scan, mut search) =
        (reader.txn.scan(AUTHORS, range, ReadMode::Snapshot, true)?, Search(id.try_into().ok(), None));
    while scan.next_batch(cx, &mut search).await? && search.1.is_none() {}
    search.1.map(|it| it.commit).ok_or_else(|| {
        Error::new(SqlState::UNDEFINED_OBJECT, format!("transaction {id} is not known"))
            .with_hint("It needs a commit entry in orrery.audit, at a time that the history still reaches.")
    })
}

/// One row around the commit.
#[derive(Default)]
struct RowChange {
    key: Vec<u8>,
    was_there: bool,
    /// As the commit left it, and as it is now.
    written: Option<Vec<u8>>,
    current: Option<Vec<u8>>,
}

/// The rows of a table that a commit changed, by key.
struct Changes {
    versions: Box<dyn orrery_base::kv::Versions>,
    batch: std::iter::Peekable<std::vec::IntoIter<RowVersion>>,
    at: Timestamp,
}

impl Changes {
    fn new(txn: &dyn Transaction, table: &Table, at: Timestamp) -> Result<Changes> {
        let period = Period { from: Timestamp(at.0.saturating_sub(1)), to: Timestamp::MAX };
        Ok(Changes {
            versions: txn.versions(table.tree, KeyRange::all(), period)?,
            batch: Vec::new().into_iter().peekable(),
            at,
        })
    }

    async fn next(&mut self, cx: &orrery_base::Cx) -> Result<Option<RowChange>> {
        loop {
            if self.batch.len() == 0 {
                // A batch has all versions of its keys.
                self.batch = self.versions.next_batch(cx).await?.into_iter().peekable();
            }
            let Some(first) = self.batch.peek() else { return Ok(None) };
            let mut row = RowChange { key: first.key.clone(), ..RowChange::default() };
            while let Some(version) = self.batch.next_if(|it| it.key == row.key) {
                row.was_there |= version.until == self.at;
                if version.since == self.at {
                    row.written = Some(version.value.clone());
                }
                row.current = (version.until == Timestamp::MAX).then_some(version.value);
            }
            if row.was_there || row.written.is_some() {
                return Ok(Some(row));
            }
        }
    }
}

struct Revert<'a> {
    running: Running<'a>,
    id: i64,
    at: Timestamp,
}

impl Revert<'_> {
    /// The tables as they were defined at the commit.
    async fn changed_tables(&self, commit: &Commit) -> Result<Vec<Arc<Table>>> {
        let (db, cx) = (&self.running.session.db, self.running.cx);
        let then = db.store.begin_at(cx, self.at).await?;
        then.begin_statement()?;
        let (before, now) =
            (orrery_sql::ddl::load_catalog(cx, &*then).await?, catalog_cache::newest(db, cx).await?);
        self.running.scope.txn.begin_statement()?;
        let mut changed = Vec::new();
        for id in &commit.tables {
            let Some(table) = before.table_by_id(*id).filter(|it| !is_temporary(&it.name)) else { continue };
            self.as_it_is_now(&now, table)?;
            if Changes::new(&*self.running.scope.txn, table, self.at)?.next(cx).await?.is_some() {
                changed.push(table.clone());
            }
        }
        Ok(changed)
    }

    /// Keeps writers, and the checks of foreign keys, out of the tables and their ancestors. Returns the catalog after that, and their ids.
    async fn lock(&self, tables: &[Arc<Table>]) -> Result<(Arc<Catalog>, BTreeSet<u32>)> {
        let (cx, txn, mut locked) = (self.running.cx, &self.running.scope.txn, BTreeSet::new());
        loop {
            let (catalog, mut wanted) =
                (catalog_cache::newest(&self.running.session.db, cx).await?, BTreeSet::new());
            for table in tables {
                wanted.insert(table.id.0);
                wanted.extend(ancestors(&catalog, self.as_it_is_now(&catalog, table)?));
            }
            if wanted.is_subset(&locked) {
                return txn.begin_statement().map(|()| (catalog, locked));
            }
            for id in wanted {
                txn.lock_table(cx, TreeId(id), TableLock::Exclusive, Wait::Block).await?;
                locked.insert(id);
            }
        }
    }

    fn as_it_is_now<'c>(&self, catalog: &'c Catalog, table: &Table) -> Result<&'c Arc<Table>> {
        let now = catalog.table_by_id(table.id.0).filter(|it| it.tree == table.tree);
        now.ok_or_else(|| self.conflict(table, "was dropped, truncated or rewritten since"))
    }

    fn conflict(&self, table: &Table, why: &str) -> Error {
        let message = format!("cannot revert transaction {}: table \"{}\" {why}", self.id, last(&table.name));
        Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    }

    async fn restore(&mut self, catalog: &Catalog, table: &Table) -> Result<u64> {
        let (name, mut changes) =
            (full_name(catalog, table), Changes::new(&*self.running.scope.txn, table, self.at)?);
        let (mut row_count, mut old_count, mut keys, mut key_bytes) = (0, 0, Vec::new(), 0);
        while let Some(row) = changes.next(self.running.cx).await? {
            if row.written != row.current {
                return Err(self.conflict(table, "has later changes of the same rows"));
            }
            // A row that comes back gets a new hidden key, so nothing would show that it is back already.
            if table.primary_key.is_empty() && row.written.is_none() {
                return Err(self.conflict(table, "has no primary key, and rows of it were deleted"));
            }
            (row_count, old_count) = (row_count + 1, old_count + u64::from(row.was_there));
            if row.written.is_some() {
                key_bytes += row.key.len() + 2 * size_of::<Datum>();
                keys.push(Datum::Bytea(row.key.into()));
            }
            if key_bytes >= KEY_BYTES_MAX {
                key_bytes = 0;
                self.delete(table, &name, std::mem::take(&mut keys)).await?;
            }
        }
        self.delete(table, &name, keys).await?;
        self.change(table, &self.insert_text(table, &name), Vec::new(), old_count).await.map(|()| row_count)
    }

    async fn delete(&mut self, table: &Table, name: &str, keys: Vec<Datum>) -> Result<()> {
        let (text, count) = (
            format!("DELETE FROM ONLY {name} WHERE ctid IN (SELECT pg_catalog.unnest($1::bytea[]))"),
            keys.len() as u64,
        );
        self.change(table, &text, vec![array(SqlType::Bytea, keys.into_iter())], count).await
    }

    /// The columns are renamed, because one may be called like those that FOR SYSTEM_TIME adds.
    fn insert_text(&self, table: &Table, name: &str) -> String {
        let given = || table.visible().filter(|it| it.1.generated.is_none());
        format!(
            "INSERT INTO {name} ({}) OVERRIDING SYSTEM VALUE SELECT {} FROM {name} FOR SYSTEM_TIME ALL WITH AUTHORS v ({}) WHERE row_end_transaction = {}",
            Vec::from_iter(given().map(|it| quoted(&it.1.name))).join(", "),
            Vec::from_iter(given().map(|it| format!("c{}", it.0))).join(", "),
            Vec::from_iter(table.visible().map(|it| format!("c{}", it.0))).join(", "),
            self.id,
        )
    }

    async fn change(
        &mut self,
        table: &Table,
        text: &str,
        params: Vec<Datum>,
        expected_count: u64,
    ) -> Result<()> {
        if expected_count > 0 && self.count(text, params).await? != expected_count {
            return Err(self.conflict(table, "has lost history meanwhile, or a trigger has skipped rows"));
        }
        Ok(())
    }

    async fn check_foreign_key(&mut self, catalog: &Catalog, table: &Table, key: &ForeignKey) -> Result<()> {
        let Some(target) = catalog.table_by_id(key.target) else { return Ok(()) };
        let rows = |it: &Table| {
            format!("{}{}", if it.is_partitioned() { "" } else { "ONLY " }, full_name(catalog, it))
        };
        let list = |alias: &str, of: &Table, columns: &[usize]| {
            Vec::from_iter(columns.iter().map(|it| format!("{alias}.{}", quoted(&of.columns[*it].name))))
                .join(", ")
        };
        let (own, theirs) = (list("c", table, &key.columns), list("p", target, &key.target_columns));
        let text = format!(
            "SELECT 1 FROM {} c WHERE ({own}) IS NOT NULL AND NOT EXISTS (SELECT 1 FROM {} p WHERE ({theirs}) = ({own})) LIMIT 1",
            rows(table),
            rows(target)
        );
        if self.count(&text, Vec::new()).await? > 0 {
            let why = format!("would violate foreign key constraint \"{}\"", key.name);
            return Err(Error::new(SqlState::FOREIGN_KEY_VIOLATION, self.conflict(table, &why).message()));
        }
        Ok(())
    }

    /// Runs a statement, and returns how many rows it has changed or found.
    async fn count(&mut self, text: &str, params: Vec<Datum>) -> Result<u64> {
        let parsed = orrery_parse::statements(&with_builtin_hint(text))?
            .pop()
            .ok_or_else(|| Error::internal("a text without a statement"))?;
        let prepared = Arc::new(Prepared::new(Arc::new(parsed), Vec::new()));
        // Rules fire no more than triggers do. The scope ends with the REVERT.
        let mut viewpoint = self.running.scope.view.from.clone();
        viewpoint.identity.assumed.is_replica = true;
        self.running.scope.view = self.running.session.db.views.at(viewpoint);
        let was_replica =
            std::mem::replace(&mut Arc::make_mut(&mut self.running.state.settings).is_replica, true);
        let mut guard = AsReplica(self.running.reborrow(), was_replica);
        match Box::pin(guard.0.prepared(&prepared, Params::Cast(params)))
            .await
            .map_err(|it| it.moved_to(None))?
        {
            Execution::Done(tag) => Ok(tag.row_count.unwrap_or(0)),
            Execution::Rows(mut rows) => Ok(rows.pull(guard.0.cx).await?.map_or(0, |it| it.row_count as u64)),
        }
    }
}

/// Restores `session_replication_role`, also if the task is dropped.
struct AsReplica<'a>(Running<'a>, bool);

impl Drop for AsReplica<'_> {
    fn drop(&mut self) {
        let (slot, was_replica) = (self.0.state.slot().clone(), self.1);
        let restore = |state: &mut crate::state::session::SessionState| {
            Arc::make_mut(&mut state.settings).is_replica = was_replica
        };
        // A trigger that was dropped has put the state back into its slot.
        if slot.with(restore).is_none() && self.0.state.is_held() {
            restore(self.0.state);
        }
    }
}

fn full_name(catalog: &Catalog, table: &Table) -> String {
    format!("{}.{}", quoted(catalog.schema_name(&table.name)), quoted(last(&table.name)))
}
