//! Sharded tables (docs/operating/sharding.md). The catalog does not know of them: the store does, by tree. A schema change makes a new tree sharded
//! before it fills it. At its end it moves the trees to the shards that are empty, or whose scheme a later action has changed.

use super::Ddl;
use super::alter::At;
use super::change::{Change, DdlHost};
use super::rewrite::{constant, keep_all};
use crate::bind::Alter;
use orrery_base::kv::Transaction;
use orrery_base::sharding::{Position, Scheme, ShardAction, ShardedTree, Sharding};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_parse::ast::{self, ShardKey, SplitPoints};
use orrery_types::catalog::TableOperation;
use orrery_types::catalog::{Catalog, Index, Table};
use orrery_types::{SqlType, encode, names};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Shards that one statement may make.
const SPLIT_COUNT_MAX: usize = 256;

/// What a schema change knows of shards.
#[derive(Default)]
pub(super) struct ShardChanges {
    /// What SHARD BY and UNSHARD have said, by table.
    schemes: BTreeMap<TreeId, Option<Scheme>>,
    /// The copies that were made before the change, by the tree whose rows they have.
    pub copies: BTreeMap<TreeId, ShardedTree>,
}

impl Ddl {
    /// SPLIT or UNSPLIT, which changes no definition and keeps nobody from the table.
    pub(super) fn as_split(&self) -> Option<(&Arc<Table>, &SplitPoints, bool)> {
        let (table, ast::AlterAction::Split { at, merges }) = self.only_action()? else { return None };
        Some((table, at, *merges))
    }

    /// SHARD BY, which locks the table only after it has copied the rows.
    pub(super) fn as_shard_by(&self) -> Option<(&Arc<Table>, &ShardKey)> {
        let (table, ast::AlterAction::Shard(Some(key))) = self.only_action()? else { return None };
        Some((table, key))
    }

    fn only_action(&self) -> Option<(&Arc<Table>, &ast::AlterAction)> {
        let Ddl::AlterTable { table, alter, .. } = self else { return None };
        let [action] = &alter.actions[..] else { return None };
        Some((table, action))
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
        let scheme = key.map(|key| scheme_for(&self.catalog, &*self.txn, table, key)).transpose()?;
        if scheme == self.scheme_of(table.id) {
            return Ok(());
        }
        let is_copied = |(tree, scheme): &(TreeId, Scheme)| {
            self.shards.copies.get(tree).is_some_and(|it| it.scheme == *scheme)
        };
        let mut new = (**table).clone();
        if scheme.as_ref().is_some_and(|it| schemes_of_trees(table, it).iter().all(is_copied)) {
            // Older snapshots go on reading the old trees.
            for tree in new.indexes.iter_mut().map(|it| &mut it.tree).chain([&mut new.tree]) {
                let Some(copy) = self.shards.copies.remove(tree) else { continue };
                let old = std::mem::replace(tree, TreeId(self.next_id()?));
                self.txn.drop_tree(old)?;
                sharding_of(&*self.txn)?.adopt_copy(*tree, copy)?;
            }
        } else {
            self.shards.schemes.insert(table.id, scheme);
            new = self.rewrite(at, table, new, &mut keep_all(table)).await?.0;
        }
        self.put_altered(new)
    }

    /// Makes the trees of a table sharded that are about to be filled, if the table is.
    pub(super) async fn shard_new_trees(&self, at: At<'_>, table: &Table, trees: &[TreeId]) -> Result<()> {
        // A later action of the statement may make the definition fit. If not, `trees_to_shard` reports the error.
        let Ok(Some(scheme)) = self.scheme_after_change(table) else { return Ok(()) };
        for (tree, scheme) in
            schemes_of_trees(table, &scheme).into_iter().filter(|(tree, _)| trees.contains(tree))
        {
            sharding_of(&*self.txn)?.shard_tree(at.cx, tree, scheme).await?;
        }
        Ok(())
    }

    /// The new trees of sharded tables that are not in the shards yet, or not as they must be. Errors: 0A000.
    pub(super) fn trees_to_shard(&self) -> Result<Vec<(TreeId, Scheme)>> {
        let mut trees = Vec::new();
        for id in self.txn.redefined() {
            let (Some(old), Some(table)) = (self.before.table_by_id(id), self.catalog.table_by_id(id)) else {
                continue;
            };
            let Some(scheme) = self.scheme_after_change(table)? else { continue };
            let sharding = sharding_of(&*self.txn)?;
            let is_new = |tree: TreeId| tree != old.tree && old.indexes.iter().all(|it| it.tree != tree);
            let is_due = |(tree, scheme): &(TreeId, Scheme)| {
                is_new(*tree) && sharding.sharded_tree(*tree).is_none_or(|sharded| sharded.scheme != *scheme)
            };
            trees.extend(schemes_of_trees(table, &scheme).into_iter().filter(is_due));
        }
        Ok(trees)
    }

    /// The scheme of a table under a definition that this change has given it. Errors: 0A000.
    fn scheme_after_change(&self, table: &Table) -> Result<Option<Scheme>> {
        let TreeId(id) = table.id;
        let (Some(old), Some(mut scheme)) = (self.before.table_by_id(id), self.scheme_of(table.id)) else {
            return Ok(None);
        };
        check_shardable(&self.catalog, table)?;
        let count = scheme.widths.len();
        let is_named = self.shards.schemes.contains_key(&table.id);
        let shard_key = table
            .primary_key
            .get(..count)
            .filter(|key| is_named || Some(*key) == old.primary_key.get(..count));
        let Some(shard_key) = shard_key else {
            return Err(Error::unsupported("a change of the primary key that takes the shard key out of it")
                .with_hint("Run ALTER TABLE … UNSHARD first."));
        };
        let widths = widths_of(table, shard_key)?;
        let is_rewritten = table.tree != old.tree && !is_named;
        if widths != scheme.widths || is_rewritten && key_encodings(table, count) != key_encodings(old, count)
        {
            // The boundaries of its key space are values of the old types.
            (scheme.space, scheme.widths) = (table.tree.0, widths);
        }
        Ok(Some(scheme))
    }

    fn scheme_of(&self, table: TreeId) -> Option<Scheme> {
        self.shards
            .schemes
            .get(&table)
            .cloned()
            .unwrap_or_else(|| stored_scheme(&*self.txn, self.before.table_by_id(table.0)?))
    }
}

/// The part of SHARD BY that runs beside writers. Errors: those of [`Change::shard_table`].
pub(super) async fn copy_and_lock(
    at: At<'_>,
    catalog: &Catalog,
    host: &DdlHost,
    ddl: &Ddl,
) -> Result<BTreeMap<TreeId, ShardedTree>> {
    let Some((table, key)) = ddl.as_shard_by() else { return Ok(BTreeMap::new()) };
    catalog.require_superuser("shard a table")?;
    catalog.format.max(host.newest_format).require_v4("sharding")?;
    let trees = schemes_of_trees(table, &scheme_for(catalog, &*at.ctx.txn, table, key)?);
    sharding_of(&*at.ctx.txn)?.copy_and_lock(at.cx, table.id, trees).await.map(BTreeMap::from_iter)
}

pub fn stored_scheme(txn: &dyn Transaction, table: &Table) -> Option<Scheme> {
    Some(txn.sharding()?.sharded_tree(table.tree)?.scheme.clone())
}

fn scheme_for(
    catalog: &Catalog,
    txn: &dyn Transaction,
    table: &Arc<Table>,
    key: &ShardKey,
) -> Result<Scheme> {
    check_shardable(catalog, table)?;
    let ordinals =
        key.columns.iter().map(|it| Alter::new(catalog, table).column(it)).collect::<Result<Vec<_>>>()?;
    if !table.primary_key.starts_with(&ordinals) {
        let message =
            format!("the primary key of \"{}\" must begin with the shard key", names::last(&table.name));
        return Err(Error::new(SqlState::INVALID_TABLE_DEFINITION, message).at(key.columns[0].at));
    }
    let own = Scheme { space: table.id.0, is_hashed: key.is_hashed, widths: widths_of(table, &ordinals)? };
    let Some(name) = &key.colocated_with else { return Ok(own) };
    let other = catalog
        .table(&name.text)
        .and_then(|it| stored_scheme(txn, it))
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

/// Only B-trees are sharded: other indexes have background work that reads much.
pub fn schemes_of_trees(table: &Table, scheme: &Scheme) -> Vec<(TreeId, Scheme)> {
    let shard_key = &table.primary_key[..scheme.widths.len()];
    let of_index = |index: &Index| {
        let first = index.columns.iter().take(shard_key.len()).map(|it| (it.ordinal, it.descending));
        match !shard_key.is_empty() && first.eq(shard_key.iter().map(|it| (*it, false))) {
            true => (index.tree, scheme.clone()),
            false => (index.tree, Scheme { space: index.tree.0, is_hashed: false, widths: Vec::new() }),
        }
    };
    table
        .indexes
        .iter()
        .filter(|it| it.kind.is_ordered())
        .map(of_index)
        .chain([(table.tree, scheme.clone())])
        .collect()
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

pub fn check_shardable(catalog: &Catalog, table: &Table) -> Result<()> {
    let kind = catalog.kind_of(table);
    if kind.supports(TableOperation::Shard) {
        Ok(())
    } else {
        Err(Error::unsupported(format!("sharding {}", kind.description())))
    }
}

/// See [`Scheme::widths`]. A tag precedes each value.
pub fn widths_of(table: &Table, ordinals: &[usize]) -> Result<Vec<Option<usize>>> {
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

/// The types of a shard key of `count` named columns, without what does not show in a key's bytes.
fn key_encodings(table: &Table, count: usize) -> Vec<SqlType> {
    let columns =
        encode::primary_key_columns(table).into_iter().take(if count == 0 { usize::MAX } else { count });
    let encoding = |(ty, _)| match ty {
        SqlType::Varchar(_) => SqlType::Text,
        SqlType::Timestamptz => SqlType::Timestamp,
        SqlType::Decimal { scale, .. } => SqlType::Decimal { precision: 0, scale },
        ty => ty,
    };
    columns.map(encoding).collect()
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
