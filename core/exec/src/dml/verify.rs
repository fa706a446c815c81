//! Holds stored rows against their table's constraints, for the integrity check. It reads a snapshot and takes no lock.

use super::check::shown_key;
use super::columns_of;
use super::foreign::{converted, pick, place_of_key};
use super::inexact_keys::{indexed_values, is_covered};
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, Error, Governor, Result};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_types::catalog::{Catalog, Entries, ForeignKey, Index, KeyComparison, Table};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::{encode, names};
use std::collections::BTreeMap;
use std::sync::Arc;

const EXAMPLE_BYTES_MAX: usize = 300;

/// The rows that break one constraint.
pub struct Violation {
    pub row_count: u64,
    /// The first of them, by its primary key or else by all its values.
    pub example: String,
}

/// The check of one table.
pub struct ConstraintCheck<'a> {
    table: &'a Table,
    /// The names of CHECK constraints, each with the condition that a row breaks it.
    refusals: Vec<(String, Expr)>,
    references: Vec<Reference<'a>>,
    /// By a description of the constraint.
    pub violations: BTreeMap<String, Violation>,
}

struct Reference<'a> {
    key: &'a ForeignKey,
    target: &'a Table,
    /// The tables that store the target's rows. The one that had the last row comes first.
    parts: Vec<Arc<Table>>,
}

impl<'a> ConstraintCheck<'a> {
    /// `checks` has the names and conditions of CHECK constraints. Errors: XX001 for a foreign key without its target.
    pub fn new(catalog: &'a Catalog, table: &'a Table, checks: Vec<(String, Expr)>) -> Result<Self> {
        // A chunk has the columns of its hypertable, which keeps the foreign keys.
        let owner = catalog
            .partition_parent(table)
            .filter(|parent| parent.is_hypertable())
            .map_or(table, |parent| &**parent);
        let reference = |key: &'a ForeignKey| {
            let target = catalog
                .table_by_id(key.target)
                .ok_or_else(|| Error::corrupt("a foreign key refers to no table"))?;
            let parts = if target.is_partitioned() { catalog.leaves(target) } else { vec![target.clone()] };
            Ok(Reference { key, target, parts })
        };
        let is_enforced = |key: &&ForeignKey| !(key.unchecked || key.skips_check || key.skips_actions);
        let references =
            owner.foreign_keys.iter().filter(is_enforced).map(reference).collect::<Result<_>>()?;
        let refusals =
            checks.into_iter().map(|(name, condition)| (name, Expr::Not(Box::new(condition)))).collect();
        Ok(ConstraintCheck { table, refusals, references, violations: BTreeMap::new() })
    }

    /// Errors: the disk's.
    pub async fn rows(&mut self, cx: &Cx, txn: &dyn Transaction, rows: &[Vec<Datum>]) -> Result<()> {
        let table = self.table;
        let mut broken = self.broken_checks(rows)?;
        // In any other unique index, equal rows have one entry between them, which the check of the entries finds.
        let deferrable =
            Vec::from_iter(table.indexes.iter().filter(|index| {
                index.unique && !index.is_always_unique() && index.entries == Entries::Sound
            }));
        for reference in &self.references {
            reference.read_ahead(cx, txn, table, rows).await?;
        }
        for row in rows {
            cx.charge(64).await?;
            for (_, column) in
                table.visible().filter(|(ordinal, column)| column.not_null && row[*ordinal].is_null())
            {
                broken.push((format!("NOT NULL of column {}", column.name), row));
            }
            for reference in &mut self.references {
                if !reference.holds(cx, txn, table, row).await? {
                    broken.push((format!("foreign key {}", names::last(&reference.key.name)), row));
                }
            }
            for index in &deferrable {
                if is_repeated(cx, txn, table, index, row).await? {
                    broken.push((format!("unique constraint {}", names::last(&index.name)), row));
                }
            }
        }
        for (constraint, row) in broken {
            let violation = self
                .violations
                .entry(constraint)
                .or_insert_with(|| Violation { row_count: 0, example: shown_row(table, row) });
            violation.row_count += 1;
        }
        Ok(())
    }

    fn broken_checks<'r>(&self, rows: &'r [Vec<Datum>]) -> Result<Vec<(String, &'r Vec<Datum>)>> {
        let mut broken = Vec::new();
        if self.refusals.is_empty() {
            return Ok(broken);
        }
        let governor = Governor::default();
        let context = EvalContext::constant(0, 0, Default::default(), &governor);
        let columns = columns_of(rows, &encode::types(self.table))?;
        for (name, refusal) in &self.refusals {
            // A condition that fails with an error would not let the row in either.
            let has_broken = |first: usize, count: usize| {
                let some = Vec::from_iter(columns.iter().map(|column| column.slice(first, count)));
                !eval::filter_mask(refusal, &some, count, &context).is_ok_and(|mask| mask.true_count() == 0)
            };
            if has_broken(0, rows.len()) {
                let found = rows.iter().enumerate().filter(|(place, _)| has_broken(*place, 1));
                broken.extend(found.map(|(_, row)| (format!("check constraint {}", names::last(name)), row)));
            }
        }
        Ok(broken)
    }
}

impl Reference<'_> {
    /// Spares [`Reference::holds`] a round trip for each row if the target is sharded.
    async fn read_ahead(
        &self,
        cx: &Cx,
        txn: &dyn Transaction,
        table: &Table,
        rows: &[Vec<Datum>],
    ) -> Result<()> {
        let ForeignKey { columns, target_columns, .. } = self.key;
        let is_sharded =
            txn.sharding().is_some_and(|sharding| sharding.sharded_tree(self.target.tree).is_some());
        if !is_sharded || self.key.comparison == KeyComparison::Period {
            return Ok(());
        }
        let mut by_tree = BTreeMap::<_, Vec<_>>::new();
        for values in
            rows.iter().map(|row| pick(row, columns)).filter(|values| !values.iter().any(Datum::is_null))
        {
            let Some(values) = converted(&values, table, columns, self.target, target_columns) else {
                continue;
            };
            let (tree, key) = place_of_key(self.target, target_columns, &indexed_values(self.key, values)?)?;
            by_tree.entry(tree).or_default().push(key);
        }
        for (tree, keys) in by_tree {
            let keys = Vec::from_iter(keys.iter().map(|key| &key[..]));
            kv::read_ahead_in_shards(cx, txn, tree, &keys, ReadMode::Snapshot).await?;
        }
        Ok(())
    }

    async fn holds(&mut self, cx: &Cx, txn: &dyn Transaction, table: &Table, row: &[Datum]) -> Result<bool> {
        let ForeignKey { columns, target_columns, match_full, .. } = self.key;
        let values = pick(row, columns);
        if values.iter().any(Datum::is_null) {
            return Ok(!match_full || values.iter().all(Datum::is_null));
        }
        let Some(values) = converted(&values, table, columns, self.target, target_columns) else {
            return Ok(false);
        };
        for (place, part) in self.parts.iter().enumerate() {
            let own = part.columns_like(self.target, target_columns);
            let own = own.ok_or_else(|| Error::corrupt("a partition lacks a column of its table"))?;
            let is_present = if self.key.comparison == KeyComparison::Period {
                is_covered(cx, txn, part, &own, &values, ReadMode::Snapshot).await?
            } else {
                let (tree, key) = place_of_key(part, &own, &indexed_values(self.key, values.clone())?)?;
                let found = kv::lookup(cx, txn, tree, &key, ReadMode::Snapshot, &mut |_| {}).await?;
                matches!(found, kv::Lookup::Found { .. })
            };
            if is_present {
                self.parts.swap(0, place);
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Whether a deferrable index has several entries with the row's key.
async fn is_repeated(
    cx: &Cx,
    txn: &dyn Transaction,
    table: &Table,
    index: &Index,
    row: &[Datum],
) -> Result<bool> {
    let mut prefix = Vec::new();
    for key in &index.columns {
        if row[key.ordinal].is_null() && !index.nulls_equal {
            return Ok(false);
        }
        encode::push_key(&mut prefix, &row[key.ordinal], table.columns[key.ordinal].ty, key.descending)?;
    }
    let mut scan = txn.scan(index.tree, KeyRange::prefix(&prefix), ReadMode::Snapshot, false)?;
    let mut entries = crate::CopiedRows::default();
    while entries.0.len() < 2 && scan.next_batch(cx, &mut entries).await? {}
    Ok(entries.0.len() > 1)
}

fn shown_row(table: &Table, row: &[Datum]) -> String {
    let ordinals = match table.primary_key.is_empty() {
        true => table.visible().map(|(ordinal, _)| ordinal).collect(),
        false => table.primary_key.clone(),
    };
    let shown = shown_key(
        &FormatSettings::default(),
        table,
        &ordinals,
        ordinals.iter().map(|&ordinal| &row[ordinal]),
    );
    names::cut(&shown, EXAMPLE_BYTES_MAX).to_owned()
}
