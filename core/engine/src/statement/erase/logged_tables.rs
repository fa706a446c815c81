//! The definitions under which the change log has rows, and how their columns correspond to today's.

use crate::statement::run::Running;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, RowLock, Wait};
use orrery_base::{Error, Result, TreeId};
use orrery_expr::functions::cast::cast_datum;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::catalog::trees::CHANGE_RELATIONS;
use orrery_types::changes::{Relation, RelationId};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use std::collections::{BTreeMap, BTreeSet};

pub(super) type LoggedTables = BTreeMap<RelationId, LoggedTable>;

pub(super) struct LoggedTable {
    pub relation: Relation,
    /// The ordinals of the columns that were not dropped later, by the names that they got last.
    ordinals: BTreeMap<String, usize>,
    /// Those of them that all logged definitions of the table have, in the order of these names.
    pub lasting_columns: Vec<usize>,
}

/// The definitions of these tables and of all that were ever their partitions. If there are any, it keeps the log from being trimmed.
pub(super) async fn lock(running: &Running<'_>, tables: &BTreeSet<TreeId>) -> Result<LoggedTables> {
    let txn = &running.scope.txn;
    let mut by_table = BTreeMap::<TreeId, Vec<Relation>>::new();
    for (key, value) in
        kv::rows_of(running.cx, &**txn, CHANGE_RELATIONS, KeyRange::all(), ReadMode::Current).await?
    {
        if key.len() == 8 {
            let relation = Relation::from_bytes(&value)?;
            by_table.entry(relation.table.id).or_default().push(relation);
        }
    }
    by_table.retain(|_, versions| {
        versions.iter().flat_map(|version| &version.lineage).any(|id| tables.contains(&TreeId(*id)))
    });
    if !by_table.is_empty() {
        if running.scope.isolation != Isolation::ReadCommitted {
            return Err(Error::unsupported("ERASE above READ COMMITTED in a table whose changes are logged"));
        }
        txn.lock_change_floor(running.cx, RowLock::Update, Wait::Block).await?;
    }
    Ok(by_table
        .into_values()
        .flat_map(follow_columns)
        .map(|logged| (RelationId::of(&logged.relation.table), logged))
        .collect())
}

/// Follows the columns of one table from its newest definition back. Within a tree they keep their ordinals, and in a rewrite their names.
fn follow_columns(mut versions: Vec<Relation>) -> Vec<LoggedTable> {
    versions.sort_by_key(|version| (version.table.schema_version, version.table.tree));
    let mut all = Vec::<LoggedTable>::new();
    for relation in versions.into_iter().rev() {
        let table = &relation.table;
        let ordinals = match all.last() {
            None => table.visible().map(|(ordinal, column)| (column.name.clone(), ordinal)).collect(),
            Some(LoggedTable { relation: Relation { table: next, .. }, ordinals, .. }) => {
                let earlier = |ordinal: usize| match next.tree == table.tree {
                    true => table.columns.get(ordinal).filter(|column| !column.hidden).map(|_| ordinal),
                    false => named(table, &next.columns[ordinal].name),
                };
                ordinals
                    .iter()
                    .filter_map(|(name, ordinal)| Some((name.clone(), earlier(*ordinal)?)))
                    .collect()
            }
        };
        all.push(LoggedTable { relation, ordinals, lasting_columns: Vec::new() });
    }
    let lasting = Vec::from_iter(all.last().into_iter().flat_map(|oldest| oldest.ordinals.keys().cloned()));
    for logged in &mut all {
        logged.lasting_columns = lasting.iter().map(|name| logged.ordinals[name]).collect();
    }
    all
}

fn named(table: &Table, name: &str) -> Option<usize> {
    table.visible().find(|(_, column)| column.name == name).map(|(ordinal, _)| ordinal)
}

impl LoggedTable {
    /// A logged row as a row of its table's current definition, or of the table that it was a partition of.
    pub fn as_row_of(&self, row: &[Datum], current: &Table) -> Vec<Datum> {
        let logged = &self.relation.table;
        let mut values = vec![Datum::Null; current.columns.len()];
        for (ordinal, column) in current.visible() {
            // A column that was renamed after the last logged definition is matched by its place.
            let was_renamed = || {
                self.ordinals
                    .iter()
                    .find(|(name, place)| **place == ordinal && named(current, name).is_none())
            };
            values[ordinal] = match self.ordinals.get_key_value(&column.name).or_else(was_renamed) {
                Some((_, &source)) => converted(&row[source], logged.columns[source].ty, column.ty),
                None => column.missing.clone(),
            };
        }
        values
    }
}

/// By a cast, or else by its text. A value that the type cannot hold equals nothing that a condition can name, and becomes NULL.
pub(super) fn converted(value: &Datum, from: SqlType, to: SqlType) -> Datum {
    if from.base() == to.base() {
        return value.clone();
    }
    let format = FormatSettings::default();
    cast_datum(value, to, true, format)
        .or_else(|_| text::parse(&text::format(value, from, format), to))
        .unwrap_or(Datum::Null)
}
