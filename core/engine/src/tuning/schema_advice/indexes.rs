//! Indexes whose work another index or the primary key does. It needs only the definitions.

use super::Advice;
use crate::tuning::own_indexes::drop_statement;
use orrery_types::catalog::{Catalog, Entries, Index, IndexColumn, Table, full_name};
use orrery_types::names::{self, quoted};
use std::cmp::Reverse;

pub(super) fn redundant(catalog: &Catalog, table: &Table) -> Vec<Advice> {
    // An index gives way only to one of higher rank, so of two equal ones the older stays.
    let rank = |place: usize| {
        let it = &table.indexes[place];
        (it.columns.len(), it.unique, it.is_constraint, it.include.len(), Reverse(place))
    };
    let advice = |(place, index): (usize, &Index)| {
        let others = (0..table.indexes.len()).filter(|it| rank(*it) > rank(place));
        let covering = others.filter(|it| {
            covers(table, &table.indexes[*it], index) && catalog.is_complete(table, Some(&table.indexes[*it]))
        });
        let (by, count) = if key_covers(table, index) && catalog.is_complete(table, None) {
            ("the primary key", table.primary_key.len())
        } else {
            let other = &table.indexes[covering.max_by_key(|it| rank(*it))?];
            (names::last(&other.name), other.key_column_count())
        };
        let name = names::last(&index.name);
        let how =
            if count == index.key_column_count() { "the same columns as" } else { "the leading columns of" };
        let statement = match index.is_constraint {
            true => {
                format!("ALTER TABLE {} DROP CONSTRAINT {}", full_name(catalog, &table.name), quoted(name))
            }
            false => drop_statement(catalog, index),
        };
        let first = Some(&table.columns[index.columns[0].ordinal]).filter(|it| !it.hidden);
        (!is_needed(catalog, table, place)).then(|| Advice {
            kind: "redundant index",
            column: first.map(|it| it.name.clone()),
            evidence: format!("{name} has {how} {by}"),
            statement: Some(statement),
        })
    };
    table.indexes.iter().enumerate().filter(|it| is_comparable(it.1)).filter_map(advice).collect()
}

/// Self-tuning drops its own indexes when it likes, so none of them can stand in for a user's.
fn is_comparable(index: &Index) -> bool {
    index.kind.is_ordered() && !index.is_automatic() && index.entries == Entries::Sound
}

fn covers(table: &Table, other: &Index, index: &Index) -> bool {
    let expression =
        |it: IndexColumn| Some(&table.columns[it.ordinal]).filter(|it| it.hidden)?.generated.as_ref();
    let declared = |it: &Index, place: usize| it.declared.keys.get(place).cloned().unwrap_or_default();
    let is_same = |place: usize| {
        let (a, b) = (index.columns[place], other.columns[place]);
        (a.ordinal == b.ordinal || expression(a).is_some() && expression(a) == expression(b))
            && (a.descending, a.other_nulls) == (b.descending, b.other_nulls)
            && declared(index, place) == declared(other, place)
    };
    let rule = |it: &Index| (it.unique, it.columns.len(), it.nulls_equal, it.timing);
    is_comparable(other)
        && other.predicate == index.predicate
        && (!index.unique || rule(index) == rule(other))
        && index.columns.len() <= other.columns.len()
        && (0..index.key_column_count()).all(is_same)
}

/// Rows are stored in the order of the primary key.
fn key_covers(table: &Table, index: &Index) -> bool {
    let key: Vec<_> = table.primary_key.iter().copied().map(IndexColumn::new).collect();
    index.declared.keys.is_empty()
        && if index.unique { key == index.columns } else { key.starts_with(&index.columns) }
}

/// It belongs to a partitioned table's index, or a foreign key may depend on it.
fn is_needed(catalog: &Catalog, table: &Table, place: usize) -> bool {
    let index = &table.indexes[place];
    let is_part = catalog.partition_parent(table).is_some_and(|parent| {
        let alone = Table { indexes: vec![index.clone()], ..table.clone() };
        parent.indexes.iter().any(|it| alone.index_like(parent, it).is_some())
    });
    let mut keys = catalog.tables_around([table.id]).into_iter().flat_map(|it| &it.foreign_keys);
    is_part
        || index.unique
            && keys.any(|key| {
                key.target == table.id.0
                    && index.columns.iter().all(|it| key.target_columns.contains(&it.ordinal))
            })
}
