//! Indexes with expressions over a column that goes or gets another type: they go with the column, or are made anew after it.

use super::alter::At;
use super::apply::Change;
use crate::bind::Alter;
use orrery_base::Result;
use orrery_types::catalog::{Index, Table};
use std::sync::Arc;

impl Change {
    /// Drops the indexes whose expressions read one of these columns. Gives the table without them, and what they were.
    pub(super) fn drop_indexes_over(
        &mut self,
        table: &Arc<Table>,
        ordinals: &[usize],
    ) -> Result<(Arc<Table>, Vec<Index>)> {
        let generated = Alter::new(&self.catalog, table).generated()?;
        let reads = |ordinal: usize| {
            let expr = generated.iter().find(|it| it.0 == ordinal && table.columns[ordinal].hidden);
            expr.is_some_and(|it| !it.1.columns_all(|column| !ordinals.contains(&column)))
        };
        let mut gone = Vec::new();
        for index in &table.indexes {
            if index.columns.iter().any(|column| reads(column.ordinal)) {
                self.drop_index(table, &index.name)?;
                gone.push(index.clone());
            }
        }
        if gone.is_empty() {
            return Ok((table.clone(), gone));
        }
        Ok((self.newest(table.id.0)?, gone))
    }

    /// Makes indexes of the table as it was before once more.
    pub(super) async fn index_again(&mut self, at: At<'_>, before: &Table, indexes: &[Index]) -> Result<()> {
        for index in indexes {
            self.txn.begin_statement()?;
            let table = self.newest(before.id.0)?;
            let new = Alter::new(&self.catalog, &table).index_again(before, index)?;
            self.create_index(at.cx, at.ctx, &table, new).await?;
        }
        Ok(())
    }
}
