//! The shard keys that a table could have, and which value of each the sampled transactions have touched.

use crate::state::statement_log::key_sample::{Footprint, TreeUse};
use orrery_base::hash::hash64;
use orrery_base::kv::{self, ReadMode, TableLock, Transaction};
use orrery_base::sharding::Scheme;
use orrery_base::{Cx, Result};
use orrery_sql::ddl::shards::{schemes_of_trees, widths_of};
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::encode::{self, OldRows};
use std::sync::Arc;

const KEY_COLUMN_COUNT_MAX: usize = 3;
/// Columns of one table that are tried although its primary key does not begin with them.
const OTHER_COLUMN_COUNT_MAX: usize = 16;
/// The work of a lookup, for [`Cx::charge`].
const LOOKUP_CHARGE: usize = 1024;

/// The hash of a shard key's value. `None` stands for several.
pub(super) type KeyValue = Option<u64>;

pub(super) struct Candidate {
    pub(super) columns: Vec<usize>,
    pub(super) scheme: Scheme,
    pub(super) needs_new_primary_key: bool,
    /// The schema says that it identifies something. Otherwise a column such as `status` would make the best key.
    pub(super) may_lead: bool,
    /// For each of the table's visits.
    pub(super) values: Vec<KeyValue>,
    /// The visits that scanned a range of its values.
    pub(super) range_count: usize,
}

/// What one transaction did to a table and its indexes.
pub(super) struct Visit<'a> {
    /// Its place in the sample.
    pub(super) transaction: usize,
    pub(super) trees: Vec<&'a TreeUse>,
}

impl Visit<'_> {
    pub(super) fn writes(&self) -> bool {
        self.trees.iter().any(|it| it.is_written)
    }
}

pub(super) struct TableUse<'a> {
    pub(super) table: &'a Table,
    pub(super) visits: Vec<Visit<'a>>,
    /// Empty for a table that stays on every node.
    pub(super) candidates: Vec<Candidate>,
}

impl<'a> TableUse<'a> {
    pub(super) fn new(table: &'a Table, sample: &'a [Arc<Footprint>]) -> Self {
        let is_own =
            |it: &&TreeUse| it.tree == table.tree || table.indexes.iter().any(|index| index.tree == it.tree);
        let visits = sample
            .iter()
            .enumerate()
            .map(|(transaction, it)| Visit { transaction, trees: it.trees.iter().filter(is_own).collect() });
        TableUse { table, visits: visits.filter(|it| !it.trees.is_empty()).collect(), candidates: Vec::new() }
    }

    /// Errors: 57014, those of reading.
    pub(super) async fn find_candidates(
        &mut self,
        cx: &Cx,
        catalog: &Catalog,
        txn: &dyn Transaction,
    ) -> Result<()> {
        let table = self.table;
        let mut candidates = possible_keys(catalog, table);
        let reads_rows = candidates.iter().any(|it| it.0.needs_new_primary_key)
            && txn.try_lock_table(table.id, TableLock::AccessShare)?;
        let (layout, old) = (encode::layout(table), OldRows::of(table));
        for visit in &self.visits {
            let (own, mut rows) = (visit.trees.iter().find(|it| it.tree == table.tree), Vec::new());
            if let Some(own) = own.filter(|it| reads_rows && !it.prefix().is_empty()) {
                for key in &own.examples {
                    cx.charge(LOOKUP_CHARGE).await?;
                    if !key.is_empty()
                        && let Some(stored) =
                            kv::value_of(cx, txn, table.tree, key, ReadMode::Snapshot).await?
                    {
                        rows.push(old.decode(&layout, &stored)?);
                    }
                }
            }
            for (candidate, trees) in &mut candidates {
                let value =
                    only(visit.trees.iter().filter_map(|used| candidate.value_in(table, trees, used, &rows)));
                candidate.values.push(value);
                let range = own.and_then(|it| it.examples[0].get(..it.range_prefix_bytes?));
                candidate.range_count += usize::from(
                    value.is_none() && range.is_some_and(|it| candidate.scheme.shard_key(it).is_none()),
                );
            }
        }
        self.candidates = candidates.into_iter().map(|it| it.0).collect();
        Ok(())
    }
}

/// How a key would shard a table and its indexes.
type Trees = Vec<(orrery_base::TreeId, Scheme)>;

impl Candidate {
    /// `None` for a read of an index that every node has.
    fn value_in(
        &self,
        table: &Table,
        trees: &Trees,
        used: &TreeUse,
        rows: &[Vec<Datum>],
    ) -> Option<KeyValue> {
        let Some((_, scheme)) = trees.iter().find(|it| it.0 == used.tree) else {
            return used.is_written.then_some(None);
        };
        if used.tree != table.tree || !self.needs_new_primary_key {
            return Some(scheme.shard_key(used.prefix()).map(|it| hash64(0, it)));
        }
        let column = self.columns[0];
        Some(only(rows.iter().map(|row| {
            let mut key = Vec::new();
            encode::push_key(&mut key, &row[column], table.columns[column].ty, false).ok()?;
            (!row[column].is_null()).then(|| hash64(0, &key))
        })))
    }
}

fn only(values: impl Iterator<Item = KeyValue>) -> KeyValue {
    values.reduce(|a, b| a.filter(|_| a == b)).flatten()
}

/// The prefixes of the primary key, then single other columns; all readable by the viewer.
fn possible_keys(catalog: &Catalog, table: &Table) -> Vec<(Candidate, Trees)> {
    let role = catalog.viewer.current;
    let may_read = |column: &usize| {
        catalog.require_schema(role, &table.name, Privileges::USAGE).is_ok()
            && catalog.access.reveals(role, table.id.0, *column)
    };
    let refers = |column: usize| table.foreign_keys.iter().any(|it| it.columns == [column]);
    let mut others = Vec::from_iter(
        table
            .visible()
            .filter(|it| !it.1.is_virtual && table.primary_key.first() != Some(&it.0))
            .map(|it| it.0),
    );
    others.sort_by_key(|it| !refers(*it));
    others.truncate(OTHER_COLUMN_COUNT_MAX);
    let prefixes =
        (1..=table.primary_key.len().min(KEY_COLUMN_COUNT_MAX)).map(|it| table.primary_key[..it].to_vec());
    let candidate = |columns: Vec<usize>| {
        let scheme = Scheme { space: table.id.0, is_hashed: true, widths: widths_of(table, &columns).ok()? };
        let trees = schemes_of_trees(&Table { primary_key: columns.clone(), ..table.clone() }, &scheme);
        let needs_new_primary_key = !table.primary_key.starts_with(&columns);
        let may_lead = !needs_new_primary_key || refers(columns[0]);
        Some((
            Candidate {
                columns,
                scheme,
                needs_new_primary_key,
                may_lead,
                values: Vec::new(),
                range_count: 0,
            },
            trees,
        ))
    };
    prefixes
        .chain(others.into_iter().map(|it| vec![it]))
        .filter(|it| it.iter().all(may_read))
        .filter_map(candidate)
        .collect()
}
