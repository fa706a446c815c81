//! The columns that indexes have for their expressions, and indexes that are made anew: after a column in their expressions got another type, and by REINDEX.

use super::alter::At;
use super::apply::no_index;
use super::change::Change;
use super::rewrite::{Fill, has_values, keep_all};
use super::{STATISTICS, codec};
use crate::bind::Alter;
use orrery_base::{Result, SqlState, TreeId};
use orrery_types::catalog::{CatalogFormat, Column, Entries, Index, Table};
use std::sync::Arc;

impl Change {
    /// An index that has a new tree under its old name was built anew, and keeps its id. Rows may hold that as a `regclass`.
    pub(super) fn keep_index_ids(&self, table: &mut Table) {
        let Some(before) =
            self.catalog.table_by_id(table.id.0).filter(|_| self.catalog.format >= CatalogFormat::V10)
        else {
            return;
        };
        let trees = Vec::from_iter(table.indexes.iter().map(|index| index.tree));
        for index in &mut table.indexes {
            let is_same =
                |old: &&Index| old.tree == index.tree || old.name == index.name && !trees.contains(&old.tree);
            index.first_tree = before
                .indexes
                .iter()
                .find(is_same)
                .map(|old| TreeId(old.id()))
                .filter(|&first| first != index.tree);
        }
    }

    /// Adds an index whose expressions are stored in the rows. `new` is the table with their columns.
    pub(super) async fn add_stored_index(
        &mut self,
        at: At<'_>,
        old: &Table,
        mut new: Table,
        index: Index,
    ) -> Result<()> {
        new.indexes.push(index);
        let generated = Alter::new(&self.catalog, &Arc::new(new.clone())).generated()?;
        let mut fills = keep_all(old);
        fills.extend(
            generated
                .into_iter()
                .filter(|(ordinal, _)| *ordinal >= old.columns.len())
                .map(|(_, value)| Fill::Expr(value)),
        );
        for ordinal in self.forget_unused_columns(&mut new, Column::is_of_index)? {
            fills.remove(ordinal);
        }
        let (new, _) = self.rewrite(at, old, new, &mut fills).await?;
        self.put_altered(new)
    }

    /// Forgets the virtual columns of dropped indexes, as far as no row has a place for them.
    pub(super) fn trim_virtual_columns(&mut self, table: &Table) -> Result<()> {
        let mut table = self.current(table)?;
        if self.forget_unused_columns(&mut table, |column| column.is_virtual)?.is_empty() {
            return Ok(());
        }
        self.put_altered(table)
    }

    /// Removes the columns of dropped indexes from among the last ones that `may_move`. Returns their ordinals, the highest first.
    fn forget_unused_columns(&self, table: &mut Table, may_move: fn(&Column) -> bool) -> Result<Vec<usize>> {
        let movable = table.columns.iter().enumerate().rev().take_while(|(_, column)| may_move(column));
        let unused = Vec::from_iter(
            movable.filter(|(_, column)| column.generated.is_none()).map(|(ordinal, _)| ordinal),
        );
        for &ordinal in &unused {
            table.columns.remove(ordinal);
            for key in table.indexes.iter_mut().flat_map(|index| &mut index.columns) {
                key.ordinal -= usize::from(key.ordinal > ordinal);
            }
            if let Some(statistics) = table
                .statistics
                .as_mut()
                .filter(|statistics| ordinal < statistics.columns.len())
                .map(Arc::make_mut)
            {
                statistics.columns.remove(ordinal);
                statistics.groups.retain(|group| group.columns.iter().all(|&column| column < ordinal));
                self.txn.put(STATISTICS, &table.id.0.to_be_bytes(), &codec::encode_statistics(statistics))?;
            }
        }
        Ok(unused)
    }

    /// Drops the indexes whose expressions or operator classes depend on one of these columns. Gives the table without them, and what they were.
    pub(super) fn drop_indexes_over(
        &mut self,
        table: &Arc<Table>,
        ordinals: &[usize],
        recollated: &[usize],
    ) -> Result<(Arc<Table>, Vec<Index>)> {
        let generated = Alter::new(&self.catalog, table).generated()?;
        let reads = |ordinal: usize| {
            let expr = generated.iter().find(|it| it.0 == ordinal && table.columns[ordinal].hidden);
            expr.is_some_and(|it| !it.1.columns_all(|column| !ordinals.contains(&column)))
        };
        let mut gone = Vec::new();
        for index in &table.indexes {
            if index.columns.iter().any(|column| {
                reads(column.ordinal)
                    || recollated.contains(&column.ordinal)
                    || !index.kind.is_ordered() && ordinals.contains(&column.ordinal)
            }) {
                self.drop_index(table, &index.name)?;
                gone.push(index.clone());
            }
        }
        if gone.is_empty() {
            return Ok((table.clone(), gone));
        }
        Ok((self.newest(table.id.0)?, gone))
    }

    /// Fills an index anew, in another tree. Errors: 23505 where rows are equal, unless it is forced.
    pub(super) async fn rebuild_index(
        &mut self,
        at: At<'_>,
        table: &Table,
        name: &str,
        is_forced: bool,
    ) -> Result<()> {
        let mut table = self.current(table)?;
        if let Some(placeholder) =
            table.placeholder_indexes.iter().find(|placeholder| placeholder.name == name)
        {
            return Box::pin(self.build_placeholder(at, &table, placeholder)).await;
        }
        let position =
            table.indexes.iter().position(|index| index.name == name).ok_or_else(|| no_index(name))?;
        // A rewrite would cost the table its history, which routine maintenance must not.
        let is_current = table.indexes[position].entries == Entries::Sound
            && self.is_current(at, &table, position).await?;
        let mut index = table.indexes.remove(position);
        self.txn.drop_tree(index.tree)?;
        if !is_current
            && index.columns.iter().map(|it| &table.columns[it.ordinal]).any(|it| it.hidden && !it.is_virtual)
        {
            table = self.with_expressions_computed(at, table, &index).await?;
            self.txn.begin_statement()?;
        }
        index.timing.0 &= index.is_constraint;
        (index.tree, index.entries) = (TreeId(self.next_id()?), Entries::Sound);
        match self.build_index(at, &table, &index).await {
            Err(error) if is_forced && error.code() == SqlState::UNIQUE_VIOLATION => {
                self.txn.drop_tree(index.tree)?;
                (index.tree, index.entries) = (TreeId(self.next_id()?), Entries::Repeated);
                // The entries of a deferrable index may be equal, and new ones are checked all the same.
                index.timing.0 |= index.columns.iter().any(|it| table.columns[it.ordinal].hidden);
                let built = Index { unique: index.is_always_unique(), ..index.clone() };
                self.build_index(at, &table, &built).await?;
            }
            outcome => outcome?,
        }
        table.indexes.insert(position, index);
        self.put_altered(table)
    }

    pub(super) async fn build_index(&self, at: At<'_>, table: &Table, index: &Index) -> Result<()> {
        if super::shards::stored_scheme(&*self.txn, table).is_some() {
            let with_index = Table { indexes: vec![index.clone()], ..table.clone() };
            Box::pin(self.shard_new_trees(at, &with_index, &[index.tree])).await?;
        }
        orrery_exec::build_index(
            at.cx,
            at.ctx,
            table,
            index,
            &super::virtual_columns::virtual_columns_with(&self.catalog, table, index)?,
        )
        .await
    }

    /// Whether every row holds the values that an index's expressions give now.
    async fn is_current(&self, at: At<'_>, table: &Table, position: usize) -> Result<bool> {
        let mut computed = Alter::new(&self.catalog, &Arc::new(table.clone())).generated()?;
        let is_key = |ordinal| table.indexes[position].columns.iter().any(|it| it.ordinal == ordinal);
        computed.retain(|&(ordinal, _)| {
            table.columns[ordinal].hidden && !table.columns[ordinal].is_virtual && is_key(ordinal)
        });
        Ok(computed.is_empty() || has_values(at.cx, at.ctx, table, &computed).await?)
    }

    /// Writes the rows anew, with the values that the index's expressions have now.
    async fn with_expressions_computed(&mut self, at: At<'_>, old: Table, index: &Index) -> Result<Table> {
        let (old, mut fills) = (Arc::new(old.clone()), keep_all(&old));
        let mut new = (*old).clone();
        let mut values = Vec::new();
        for column in index.columns.iter().filter(|it| old.columns[it.ordinal].hidden) {
            let Some(expression) = &old.columns[column.ordinal].generated else { continue };
            let value = Alter::new(&self.catalog, &old).index_value(expression)?;
            new.columns[column.ordinal].set_type(value.ty(), None);
            values.push((column.ordinal, value));
        }
        crate::bind::guard_partial_keys(&old, index, &mut values);
        values.into_iter().for_each(|(ordinal, value)| fills[ordinal] = Fill::Expr(value));
        Ok(self.rewrite(at, &old, new, &mut fills).await?.0)
    }

    /// Makes indexes of the table as it was before once more.
    pub(super) async fn index_again(&mut self, at: At<'_>, before: &Table, indexes: &[Index]) -> Result<()> {
        // An automatic one may not fit the new types, and must not fail the change. It is built again if it is missed.
        for index in indexes.iter().filter(|it| !it.is_automatic()) {
            self.txn.begin_statement()?;
            let table = self.newest(before.id.0)?;
            let new = Alter::new(&self.catalog, &table).index_again(before, index)?;
            self.create_index(at.cx, at.ctx, &table, new).await?;
        }
        Ok(())
    }
}
