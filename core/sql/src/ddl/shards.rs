//! Sharded tables (docs/sharding.md). The catalog does not know of them: the store does, by tree. A schema change builds new trees as for any
//! table, and moves them to the shards at its end.

use super::Ddl;
use super::alter::At;
use super::change::Change;
use super::rewrite::{constant, keep_all};
use crate::bind::Alter;
use orrery_base::kv::Transaction;
use orrery_base::sharding::{Position, Scheme, ShardAction, Sharding};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_parse::ast::{self, ShardKey, SplitPoints};
use orrery_types::catalog::{Catalog, Index, Table, is_temporary};
use orrery_types::{SqlType, encode, names};
use std::sync::Arc;

/// Shards that one statement may make.
const SPLIT_COUNT_MAX: usize = 256;

impl Ddl {
    /// SPLIT or UNSPLIT, which changes no definition and keeps nobody from the table.
    pub fn as_split(&self) -> Option<(&Arc<Table>, &SplitPoints, bool)> {
        let Ddl::AlterTable { table, alter, .. } = self else { return None };
        let [ast::AlterAction::Split { at, merges }] = &alter.actions[..] else { return None };
        Some((table, at, *merges))
    }
}

impl Change {
    /// SHARD BY, or UNSHARD. Errors: 42501, 42P16, 42804, 55000, 0A000.
    pub(super) async fn shard_table(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        key: Option<&ShardKey>,
    ) -> Result<()> {
        self.catalog.require_superuser("shard a table")?;
        self.catalog.format.require_v4("sharding")?;
        let scheme = key.map(|key| self.scheme_for(table, key)).transpose()?;
        if scheme != self.scheme_of(table.id) {
            let (new, _) = self.rewrite(at, table, (**table).clone(), &mut keep_all(table)).await?;
            self.shard_schemes.insert(table.id, scheme);
            self.put_altered(new)?;
        }
        Ok(())
    }

    /// The trees that this change has made for sharded tables. Errors: 0A000.
    pub(super) fn trees_to_shard(&self) -> Result<Vec<(TreeId, Scheme)>> {
        let mut trees = Vec::new();
        for id in self.txn.redefined() {
            let (Some(old), Some(table)) = (self.before.table_by_id(id), self.catalog.table_by_id(id)) else {
                continue;
            };
            let Some(mut scheme) = self.scheme_of(table.id) else { continue };
            check_shardable(&self.catalog, table)?;
            let count = scheme.widths.len();
            if !self.shard_schemes.contains_key(&table.id)
                && table.primary_key.get(..count) != old.primary_key.get(..count)
            {
                return Err(Error::unsupported(
                    "a change of the primary key that takes the shard key out of it",
                )
                .with_hint("Run ALTER TABLE … UNSHARD first."));
            }
            let shard_key = &table.primary_key[..count];
            scheme.widths = widths_of(table, shard_key)?;
            let is_colocated = |index: &Index| {
                count > 0
                    && index
                        .columns
                        .iter()
                        .take(count)
                        .map(|it| (it.ordinal, it.descending))
                        .eq(shard_key.iter().map(|it| (*it, false)))
            };
            let is_new = |tree: TreeId| tree != old.tree && old.indexes.iter().all(|it| it.tree != tree);
            // Other kinds of index have background work that reads much, so every node keeps them.
            for index in table.indexes.iter().filter(|it| it.kind.is_ordered() && is_new(it.tree)) {
                let own = Scheme { space: index.tree.0, is_hashed: false, widths: Vec::new() };
                trees.push((index.tree, if is_colocated(index) { scheme.clone() } else { own }));
            }
            trees.extend(is_new(table.tree).then_some((table.tree, scheme)));
        }
        Ok(trees)
    }

    fn scheme_of(&self, table: TreeId) -> Option<Scheme> {
        let stored = || {
            Some(self.txn.sharding()?.sharded_tree(self.before.table_by_id(table.0)?.tree)?.scheme.clone())
        };
        self.shard_schemes.get(&table).cloned().unwrap_or_else(stored)
    }

    fn scheme_for(
        &self,
        table: &Arc<Table>,
        ShardKey { is_hashed, columns, colocated_with }: &ShardKey,
    ) -> Result<Scheme> {
        check_shardable(&self.catalog, table)?;
        let ordinals = columns
            .iter()
            .map(|it| Alter::new(&self.catalog, table).column(it))
            .collect::<Result<Vec<_>>>()?;
        if !table.primary_key.starts_with(&ordinals) {
            let message =
                format!("the primary key of \"{}\" must begin with the shard key", names::last(&table.name));
            return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).at(columns[0].at));
        }
        let own = Scheme { space: table.id.0, is_hashed: *is_hashed, widths: widths_of(table, &ordinals)? };
        let Some(name) = colocated_with else { return Ok(own) };
        let other = self
            .catalog
            .table(&name.text)
            .and_then(|it| self.scheme_of(it.id))
            .ok_or_else(|| not_sharded(&name.text))?;
        if (other.is_hashed, &other.widths) != (own.is_hashed, &own.widths) {
            let message = format!(
                "\"{}\" is sharded by another method, or by columns of other types",
                names::last(&name.text)
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(name.at));
        }
        Ok(other)
    }
}

/// Errors: 0A000.
pub(super) fn sharding_of(txn: &dyn Transaction) -> Result<&dyn Sharding> {
    txn.sharding().ok_or_else(|| Error::unsupported("sharding in this transaction"))
}

/// SPLIT and UNSPLIT. Errors: 42501, 55000, 22023.
pub(super) async fn split(
    at: At<'_>,
    catalog: &Catalog,
    table: &Arc<Table>,
    points: &SplitPoints,
    merges: bool,
) -> Result<()> {
    catalog.require_superuser("split a table")?;
    let sharding = sharding_of(&*at.ctx.txn)?;
    let scheme = &sharding.sharded_tree(table.tree).ok_or_else(|| not_sharded(&table.name))?.scheme;
    let mut positions = Vec::new();
    match points {
        SplitPoints::Parts(_) if !scheme.is_hashed => {
            return Err(invalid("SPLIT INTO needs a table that is sharded by hash"));
        }
        SplitPoints::Parts(count @ 1..=SPLIT_COUNT_MAX) => {
            let hashes = (1..*count as u64).map(|part| ((part << 32) / *count as u64) as u32);
            positions.extend(hashes.map(|it| scheme.position_of(&it.to_be_bytes())));
        }
        SplitPoints::Values(rows) if rows.len() <= SPLIT_COUNT_MAX => {
            for row in rows {
                positions.push(position_of(at, catalog, (table, scheme), row).await?);
            }
        }
        _ => return Err(invalid(&format!("one statement splits a table into 1 to {SPLIT_COUNT_MAX} parts"))),
    }
    // Rows move to the right in a split and to the left in a merge. In this order each moves once.
    positions.sort_by(|a, b| if merges { a.cmp(b) } else { b.cmp(a) });
    for position in positions {
        let action =
            if merges { ShardAction::Merge { at: position } } else { ShardAction::Split { at: position } };
        sharding.change_shards(at.cx, action).await?;
    }
    Ok(())
}

async fn position_of(
    at: At<'_>,
    catalog: &Catalog,
    (table, scheme): (&Arc<Table>, &Scheme),
    row: &[ast::Expr],
) -> Result<Position> {
    let (columns, mut key) = (encode::primary_key_columns(table), Vec::new());
    let count = if scheme.widths.is_empty() { columns.len() } else { scheme.widths.len() };
    if row.len() > count || scheme.is_hashed && row.len() < count {
        return Err(invalid(&format!("a split point has {} values, and the shard key {count}", row.len())));
    }
    for (value, (ty, _)) in row.iter().zip(columns) {
        let value = Alter::new(catalog, table).under(at.ctx.format).constant(ty, value)?;
        let value = constant(at.cx, at.ctx, &value).await?;
        encode::push_key(&mut key, &value, ty, false)?;
        if value.is_null() || key.len() > orrery_base::limits::KEY_BYTES_MAX {
            return Err(invalid("a split point cannot be NULL, or longer than a key"));
        }
    }
    Ok(scheme.position(&key))
}

fn check_shardable(catalog: &Catalog, table: &Table) -> Result<()> {
    let obstacles = [
        (table.is_hypertable() || catalog.hypertable_of(table).is_some(), "a hypertable"),
        (table.is_partitioned(), "a partitioned table as a whole"),
        (is_temporary(&table.name), "a temporary table"),
        (catalog.materialized.contains_key(&table.id.0), "a materialized view"),
    ];
    obstacles
        .into_iter()
        .find(|it| it.0)
        .map_or(Ok(()), |it| Err(Error::unsupported(format!("sharding {}", it.1))))
}

/// See [`Scheme::widths`]. A tag precedes each value.
fn widths_of(table: &Table, ordinals: &[usize]) -> Result<Vec<Option<usize>>> {
    let width = |ty: SqlType| match ty {
        SqlType::Bool => Ok(Some(2)),
        SqlType::Int2 => Ok(Some(3)),
        SqlType::Int4 | SqlType::Date | SqlType::Float4 => Ok(Some(5)),
        SqlType::Int8 | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Time | SqlType::Float8 => {
            Ok(Some(9))
        }
        SqlType::Uuid | SqlType::Decimal { .. } => Ok(Some(17)),
        SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_) | SqlType::Bytea | SqlType::TextBacked(_) => {
            Ok(None)
        }
        _ => Err(Error::unsupported(format!("a column of type {} in a shard key", ty.name()))
            .with_hint("Without a list of columns, the table is sharded by its whole primary key.")),
    };
    ordinals.iter().map(|it| width(table.columns[*it].ty)).collect()
}

fn not_sharded(name: &str) -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("table \"{}\" is not sharded", names::last(name)),
    )
}

fn invalid(message: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}
