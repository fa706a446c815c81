//! Tables without a primary key. Values can be distinct by chance, so only columns that are declared or named like a key are tried.

use super::reader::Extent;
use super::{Advice, VALUE_COUNT_MIN, row_names, words};
use orrery_base::Result;
use orrery_base::hash::hash64;
use orrery_base::limits::KEY_BYTES_MAX;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table, full_name};
use orrery_types::datum::Datum;
use orrery_types::encode::push_key;
use orrery_types::names::quoted;
use std::collections::BTreeSet;

const CANDIDATE_COUNT_MAX: usize = 4;
const KEY_WORDS: [&str; 6] = ["id", "uuid", "guid", "key", "code", "sku"];

pub(super) struct Candidates<'a> {
    catalog: &'a Catalog,
    table: &'a Table,
    /// Those that no row has refuted, the best first: their columns, and the hashes of their values.
    keys: Vec<(Vec<usize>, BTreeSet<u64>)>,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(catalog: &'a Catalog, table: &'a Table, readable: &[usize]) -> Self {
        let mut keys = Vec::new();
        if let Some(required) = required_columns(catalog, table) {
            for mut key in likely_keys(table) {
                key.extend(Vec::from_iter(required.iter().filter(|it| !key.contains(it))));
                if keys.len() < CANDIDATE_COUNT_MAX
                    && key.iter().all(|it| readable.contains(it) && is_key_type(table.columns[*it].ty))
                {
                    keys.push((key, BTreeSet::new()));
                }
            }
        }
        Candidates { catalog, table, keys }
    }

    pub(super) fn observe(&mut self, row: &[Datum]) -> Result<()> {
        for place in (0..self.keys.len()).rev() {
            let ((columns, seen), mut key) = (&mut self.keys[place], Vec::new());
            columns
                .iter()
                .try_for_each(|it| push_key(&mut key, &row[*it], self.table.columns[*it].ty, false))?;
            // Every index entry ends in the primary key, so it has to leave room.
            if columns.iter().any(|it| row[*it].is_null())
                || key.len() > KEY_BYTES_MAX / 4
                || !seen.insert(hash64(0, &key))
            {
                self.keys.remove(place);
            }
        }
        Ok(())
    }

    pub(super) fn advice(&self, extent: Extent) -> Option<Advice> {
        let (key, _) = self.keys.first().filter(|_| extent.row_count >= VALUE_COUNT_MIN)?;
        let names: Vec<&str> = key.iter().map(|it| self.table.columns[*it].name.as_str()).collect();
        let list = names.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(", ");
        Some(Advice {
            kind: "missing primary key",
            column: Some(names.join(", ")),
            evidence: format!("({list}) is distinct and not NULL in {extent}"),
            statement: Some(format!(
                "ALTER TABLE {} ADD PRIMARY KEY ({list})",
                full_name(self.catalog, &self.table.name)
            )),
        })
    }
}

pub(super) fn is_key_type(ty: SqlType) -> bool {
    use SqlType::{Char, Date, Int2, Int4, Int8, Numeric, Text, Timestamp, Timestamptz, Uuid};
    matches!(ty.base(), Int2 | Int4 | Int8 | Numeric | Text | Char(_) | Uuid | Date | Timestamp | Timestamptz)
}

/// A primary key must have the partition keys of all levels. `None` if the table cannot get one.
fn required_columns(catalog: &Catalog, table: &Table) -> Option<BTreeSet<usize>> {
    let partitions = catalog.descendants(table);
    let family = || [table].into_iter().chain(partitions.iter().map(|it| &**it));
    if family().any(|it| it.primary_key_name.is_some() || !it.primary_key.is_empty()) {
        return None;
    }
    family()
        .flat_map(|it| &it.inheritance.partitioning)
        .flat_map(|it| &it.keys)
        .map(|it| table.column(&it.column()?))
        .collect()
}

/// Identity columns and those named like the table's key; unique indexes; the two references of a table that links two others.
fn likely_keys(table: &Table) -> Vec<Vec<usize>> {
    let own_names = row_names(table);
    let (mut keys, mut references) = (Vec::new(), Vec::new());
    for (ordinal, column) in table.visible() {
        let mut words = words(&column.name);
        let is_key = words.pop().is_some_and(|it| KEY_WORDS.contains(&it.as_str()));
        if column.identity.is_some() || is_key && (words.is_empty() || own_names.contains(&words.concat())) {
            keys.push(vec![ordinal]);
        } else if is_key {
            references.push(ordinal);
        }
    }
    let unique = table.indexes.iter().filter(|it| it.is_always_unique());
    keys.extend(unique.map(|index| index.columns.iter().map(|it| it.ordinal).collect()));
    keys.extend((references.len() == 2 && table.visible().count() <= 3).then_some(references));
    keys.retain(|key| BTreeSet::from_iter(key).len() == key.len());
    keys
}
