//! The logical half of the integrity check (I8): every row decodes and is stored under its key, and every
//! index has exactly one correct entry per row. The rows also meet their constraints.
//!
//! For an index, each row's entry is looked up and compared, and then the entries are counted. If every row
//! has its entry and the counts are equal, there is no extra entry. GIN compares a checksum of all postings instead.
//! The check reads one snapshot and changes
//! nothing. The page walk reports unreadable pages; here they end the check of that table.

use crate::session::database::Database;
use orrery_base::kv::{self, Flow, Isolation, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::task::Task;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use orrery_exec::methods::{IndexAccess, Tally, method_of};
use orrery_exec::{ConstraintCheck, Violation, repeated};
use orrery_sql::ddl::load_catalog;
use orrery_store::{CheckFinding, CheckSummary, Store, TxnOptions};
use orrery_types::catalog::{Catalog, Entries, Index, Table};
use orrery_types::codec::RowLayout;
use orrery_types::encode::{self, OldRows};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Findings of one table or index that are named one by one.
const NAMED_MAX: u64 = 5;
/// Rows looked at between two batches of a scan.
const BATCH_ROW_COUNT: usize = 1024;

/// What is looked for. Each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sought {
    Damage,
    StaleIndexes,
    BrokenConstraints,
}

/// Compares every table with its indexes. Errors: the disk's; damage is reported.
pub(crate) async fn tables(
    cx: &Cx,
    store: &Arc<Store>,
    sought: Sought,
    report: &mut Vec<CheckFinding>,
) -> Result<()> {
    // The tables of a restore that waits for the rows of its shards do not fit each other yet.
    if store.pending_restore(cx).await.is_ok_and(|pending| pending.is_some()) {
        let message = "they were not checked, because the rows of shards are still to be restored".to_owned();
        report.extend(
            (sought > Sought::Damage).then(|| CheckFinding { place: "the tables".to_owned(), message }),
        );
        return Ok(());
    }
    let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: true };
    let txn = store.begin(options)?;
    txn.begin_statement()?;
    let catalog = match load_catalog(cx, &*txn).await {
        Ok(catalog) => catalog,
        Err(error) => return damage(error, "the catalog", report),
    };
    if sought >= Sought::StaleIndexes {
        report.extend(catalog.tables.values().flat_map(|table| invalid_definitions(&catalog, table)));
        report.extend(
            catalog.tables.values().flat_map(|table| table.indexes.iter().filter_map(|it| stale(table, it))),
        );
    }
    let unreadable = store.pages().check_objects(cx).await?;
    let known_count = report.len();
    all(cx, &txn, &catalog, &unreadable, report).await?;
    // In damaged tables, a missing row is no news.
    if sought == Sought::BrokenConstraints && report.len() == known_count {
        for table in catalog.tables.values() {
            if let Err(error) = constraints(cx, &*txn, &catalog, table, report).await {
                damage(error, &format!("table {}", table.name), report)?;
            }
        }
    }
    txn.rollback();
    Ok(())
}

/// What the user must do about an index that an earlier release left.
fn stale(table: &Table, index: &Index) -> Option<CheckFinding> {
    let message = match index.entries {
        Entries::Repeated => {
            let error = repeated(table, index);
            format!("{}. {}", error.message(), error.hint().unwrap_or_default())
        }
        Entries::Unchecked if !index.nulls_equal => {
            let name = orrery_types::names::last(&index.name);
            format!("its expression may have meant another function. Run REINDEX INDEX {name}.")
        }
        Entries::Unchecked | Entries::Sound | Entries::AfterSnapshot => return None,
    };
    Some(CheckFinding { place: place(table, index), message })
}

/// The GIN definitions of an earlier release that cannot be built.
fn invalid_definitions(catalog: &Catalog, table: &Table) -> impl Iterator<Item = CheckFinding> {
    table.placeholder_indexes.iter().filter_map(|index| {
        let error = orrery_sql::system::unbuilt_gin(catalog, table, index)?.err()?;
        let message = format!(
            "it cannot be built: {}. Run DROP INDEX {}.",
            error.message(),
            catalog.shown_name(&index.name)
        );
        Some(CheckFinding { place: format!("index {} of table {}", index.name, table.name), message })
    })
}

async fn all(
    cx: &Cx,
    txn: &orrery_store::Txn,
    catalog: &Catalog,
    unreadable: &BTreeMap<orrery_base::TreeId, String>,
    report: &mut Vec<CheckFinding>,
) -> Result<()> {
    for table in catalog.tables.values() {
        if let Some(message) = crate::state::tiers::trees_of(table).find_map(|it| unreadable.get(&it)) {
            report.push(CheckFinding {
                place: format!("table {}", catalog.shown_name(&table.name)),
                message: message.clone(),
            });
            continue;
        }
        let due = vec![Tally::default(); table.indexes.len()];
        let computed = orrery_sql::ddl::virtual_columns(catalog, table)?;
        let mut look = TableCheck { cx, computed, txn, table, due, wrong_count: 0, report };
        let checked = match look.rows().await {
            Ok(()) => refuse_orphaned_parts(cx, txn, table)
                .await
                .or_else(|error| damage(error, &format!("table {}", table.name), look.report)),
            failed => failed,
        };
        if let Err(error) = checked {
            damage(error, &format!("table {}", table.name), look.report)?;
            continue;
        }
        for (index, due) in table.indexes.iter().zip(look.due) {
            match method_of(index).tally(IndexAccess { cx, txn, table, index }).await {
                Ok(found) if found != due => report.push(CheckFinding {
                    place: place(table, index),
                    message: match index.kind.is_ordered() {
                        true => format!("it has {} entries, and the table {} rows", found.count, due.count),
                        false => format!(
                            "its {} entries differ from the {} that the rows need",
                            found.count, due.count
                        ),
                    },
                }),
                Ok(_) => {}
                Err(error) => damage(error, &place(table, index), report)?,
            }
        }
    }
    Ok(())
}

/// Errors: XX001, the disk's.
async fn refuse_orphaned_parts(cx: &Cx, txn: &orrery_store::Txn, table: &Table) -> Result<()> {
    txn.find_orphaned_parts(cx, table.tree, &mut |_, key| {
        Err(Error::corrupt(format!("no row has the long value at {}", hex(key))))
    })
    .await
}

async fn constraints(
    cx: &Cx,
    txn: &dyn Transaction,
    catalog: &Catalog,
    table: &Table,
    report: &mut Vec<CheckFinding>,
) -> Result<()> {
    let mut check = ConstraintCheck::new(catalog, table, orrery_sql::bind::lasting_checks(catalog, table)?)?;
    let layout = encode::layout(table);
    let old = OldRows::of(table);
    let mut scan = txn.scan(table.tree, KeyRange::all(), ReadMode::Snapshot, false)?;
    let mut has_more = true;
    while has_more {
        let mut batch = Batch::default();
        has_more = scan.next_batch(cx, &mut batch).await?;
        let rows: Vec<_> =
            batch.0.iter().map(|(_, value)| old.decode(&layout, value)).collect::<Result<_>>()?;
        check.rows(cx, txn, &rows).await?;
    }
    for (constraint, Violation { row_count, example }) in check.violations {
        let rows = if row_count == 1 { "the row".to_owned() } else { format!("{row_count} rows, first by") };
        report.push(CheckFinding {
            place: format!("table {}", catalog.shown_name(&table.name)),
            message: format!("{constraint} is violated by {rows} {example}"),
        });
    }
    Ok(())
}

/// Damage is a finding; anything else ends the check.
fn damage(error: Error, place: &str, report: &mut Vec<CheckFinding>) -> Result<()> {
    if error.code() != SqlState::DATA_CORRUPTED {
        return Err(error);
    }
    report.push(CheckFinding { place: place.to_owned(), message: error.message().to_owned() });
    Ok(())
}

pub(crate) fn place(table: &Table, index: &Index) -> String {
    format!("index {} of table {}", index.name, table.name)
}

/// Rows with their keys, copied: a lookup may not run inside a scan's call.
#[derive(Default)]
struct Batch(Vec<(Vec<u8>, Vec<u8>)>);

impl RowSink for Batch {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            let mut key = Vec::new();
            row.key_into(&mut key);
            self.0.push((key, row.value.to_vec()));
        }
        Ok(if self.0.len() < BATCH_ROW_COUNT { Flow::More } else { Flow::Full })
    }
}

/// The check of one table.
struct TableCheck<'a> {
    cx: &'a Cx,
    txn: &'a dyn Transaction,
    table: &'a Table,
    computed: orrery_exec::VirtualColumns,
    /// For each index, what it should hold.
    due: Vec<Tally>,
    wrong_count: u64,
    report: &'a mut Vec<CheckFinding>,
}

impl TableCheck<'_> {
    async fn rows(&mut self) -> Result<()> {
        let (layout, old) = (encode::layout(self.table), encode::OldRows::of(self.table));
        let mut scan = self.txn.scan(self.table.tree, KeyRange::all(), ReadMode::Snapshot, false)?;
        loop {
            let mut batch = Batch::default();
            let is_more = scan.next_batch(self.cx, &mut batch).await?;
            self.read_entries_ahead(&layout, &old, &batch).await?;
            for (key, value) in &batch.0 {
                self.row(&layout, &old, key, value).await?;
            }
            if !is_more {
                break;
            }
        }
        if self.wrong_count > NAMED_MAX {
            let message = format!("{} findings in all; the first {NAMED_MAX} are named", self.wrong_count);
            self.report.push(CheckFinding { place: format!("table {}", self.table.name), message });
        }
        Ok(())
    }

    /// Spares [`TableCheck::row`] a round trip for each entry of a sharded index. That reports the rows that cannot be read.
    async fn read_entries_ahead(
        &self,
        layout: &RowLayout,
        old: &OldRows,
        Batch(stored): &Batch,
    ) -> Result<()> {
        let is_sharded = |index: &&Index| {
            self.txn.sharding().is_some_and(|sharding| sharding.sharded_tree(index.tree).is_some())
        };
        for index in self.table.indexes.iter().filter(is_sharded) {
            let method = method_of(index);
            let expected_key = |(key, value): &(Vec<u8>, Vec<u8>)| {
                let row = self.computed.complete(old.decode(layout, value).ok()?).ok()?;
                let entry = method
                    .entry(self.table, index, &row, key)
                    .ok()
                    .filter(|entry| !entry.bytes.is_empty())?;
                method.expect(&entry.bytes, key, &mut Tally::default()).map(|(key, _)| key)
            };
            let keys = Vec::from_iter(stored.iter().filter_map(expected_key));
            let keys = Vec::from_iter(keys.iter().map(Vec::as_slice));
            kv::read_ahead_in_shards(self.cx, self.txn, index.tree, &keys, ReadMode::Snapshot).await?;
        }
        Ok(())
    }

    async fn row(&mut self, layout: &RowLayout, old: &OldRows, key: &[u8], value: &[u8]) -> Result<()> {
        let here = || format!("table {}, row {}", self.table.name, hex(key));
        let row = match old.decode(layout, value).and_then(|row| self.computed.complete(row)) {
            Ok(row) => row,
            Err(error) => {
                self.due.iter_mut().for_each(|it| it.count += 1);
                let place = here();
                self.wrong(place, error.message().to_owned());
                return Ok(());
            }
        };
        if !self.table.primary_key.is_empty() {
            let mut expected = Vec::new();
            encode::primary_key(self.table, &row, &mut expected)?;
            if expected != key {
                let place = here();
                self.wrong(place, format!("its primary key is {}", hex(&expected)));
            }
        }
        for (place_in_table, index) in self.table.indexes.iter().enumerate() {
            let method = method_of(index);
            let entry = Some(method.entry(self.table, index, &row, key)?.bytes).filter(|it| !it.is_empty());
            let at = IndexAccess { cx: self.cx, txn: self.txn, table: self.table, index };
            if let Some(entry) = &entry
                && let Some(is_covered) = method.covers(at, entry, key)
                && !is_covered.await?
            {
                self.wrong(place(self.table, index), format!("no summary includes row {}", hex(key)));
            }
            let Some((entry, value)) =
                entry.and_then(|it| method.expect(&it, key, &mut self.due[place_in_table]))
            else {
                continue;
            };
            let problem = match self.value_of(index.tree, &entry).await? {
                None => format!("no entry for row {}", hex(key)),
                Some(found) if found != value => {
                    format!("the entry of row {} leads to {}", hex(key), hex(&found))
                }
                Some(_) => continue,
            };
            self.wrong(place(self.table, index), problem);
        }
        Ok(())
    }

    async fn value_of(&self, tree: TreeId, key: &[u8]) -> Result<Option<Vec<u8>>> {
        kv::value_of(self.cx, self.txn, tree, key, ReadMode::Snapshot).await
    }

    fn wrong(&mut self, place: String, message: String) {
        self.wrong_count += 1;
        if self.wrong_count <= NAMED_MAX {
            self.report.push(CheckFinding { place, message });
        }
    }
}

/// A key for people: its first bytes.
fn hex(key: &[u8]) -> String {
    let shown: String = key.iter().take(24).map(|byte| format!("{byte:02x}")).collect();
    if key.len() > 24 { format!("{shown}…") } else { shown }
}

impl Database {
    /// Verifies every page, compares every row with its index entries, and reports each problem with its
    /// location (I8).
    pub fn check(&self) -> Task<Result<(CheckSummary, Vec<CheckFinding>)>> {
        self.check_all(Sought::BrokenConstraints)
    }

    /// Like [`Database::check`], without broken constraints and the indexes that only wait for REINDEX. A backup is whole with those.
    pub fn check_for_damage(&self) -> Task<Result<(CheckSummary, Vec<CheckFinding>)>> {
        self.check_all(Sought::Damage)
    }

    /// Like [`Database::check`], on a cluster's node. With shards, every node checks the pages of all its files. Errors: also 55000, 57P03.
    pub fn check_with_shards(&self) -> Task<Result<Vec<CheckFinding>>> {
        let database = self.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let store = database.store();
            store.refuse_while_restoring(&cx).await?;
            if !store.is_sharded() {
                return cx.run(database.check()).await.map(|(_, findings)| findings);
            }
            let mut findings = store.shards()?.check_replicas(&cx).await?;
            store.shards()?.catch_up(&cx).await?;
            tables(&cx, store, Sought::BrokenConstraints, &mut findings).await.map(|()| findings)
        })
    }

    fn check_all(&self, sought: Sought) -> Task<Result<(CheckSummary, Vec<CheckFinding>)>> {
        let store = self.0.store.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let mut findings = Vec::new();
            let mut summary = store.check(&cx, &mut |finding| findings.push(finding)).await?;
            tables(&cx, &store, sought, &mut findings).await?;
            summary.finding_count = findings.len() as u64;
            Ok((summary, findings))
        })
    }
}
