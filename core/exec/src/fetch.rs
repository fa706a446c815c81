//! Reads the long values that a scan has left for later. See [`orrery_plan::Op::Fetch`].

use crate::Batch;
use crate::query::{BoxOperator, Operator, Place};
use arrow_array::Array;
use arrow_array::cast::AsArray;
use orrery_base::kv::{Lookup, ReadMode, Transaction, lookup_columns};
use orrery_base::limits::BATCH_BYTES;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_plan::FetchedColumn;
use orrery_types::codec::RowLayout;
use orrery_types::columns::ColumnBuilder;
use orrery_types::encode::{self, OldRows};

pub struct Fetch {
    input: BoxOperator,
    readers: Vec<ColumnReader>,
    /// The input rows whose values did not fit in the last batch.
    rest: Option<Batch>,
    place: Place,
}

struct ColumnReader {
    column: FetchedColumn,
    layout: RowLayout,
    old_rows: OldRows,
    /// The key of `row`. A join may give it many times in turn.
    key: Option<Vec<u8>>,
    row: Vec<u8>,
}

impl Fetch {
    pub fn new(input: BoxOperator, columns: &[FetchedColumn], place: Place) -> Self {
        let reader = |column: &FetchedColumn| ColumnReader {
            column: column.clone(),
            layout: encode::layout(&column.table),
            old_rows: OldRows::of(&column.table),
            key: None,
            row: Vec::new(),
        };
        Fetch { input, readers: columns.iter().map(reader).collect(), rest: None, place }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.rest.is_none() {
            self.rest = self.input.next(cx).await?;
        }
        let Some(batch) = self.rest.take() else { return Ok(None) };
        let builder = |ColumnReader { column, .. }: &ColumnReader| {
            ColumnBuilder::new(column.table.columns[column.ordinal].ty, 0)
        };
        let mut columns = Vec::from_iter(self.readers.iter().map(builder));
        let mut row_count = 0;
        while row_count < batch.row_count
            && columns.iter().map(ColumnBuilder::byte_count).sum::<usize>() < BATCH_BYTES
        {
            for (reader, values) in self.readers.iter_mut().zip(&mut columns) {
                let keys = batch.columns[reader.column.place].as_binary::<i32>();
                if keys.is_null(row_count) {
                    values.push_null();
                } else {
                    reader.push(cx, &*self.place.shared.context.txn, keys.value(row_count), values).await?;
                }
            }
            row_count += 1;
        }
        self.rest =
            (row_count < batch.row_count).then(|| batch.slice(row_count, batch.row_count - row_count));
        let mut given = batch.slice(0, row_count);
        for (reader, values) in self.readers.iter().zip(columns) {
            given.columns[reader.column.place] = values.finish()?;
        }
        Ok(Some(given))
    }
}

impl ColumnReader {
    async fn push(
        &mut self,
        cx: &Cx,
        txn: &dyn Transaction,
        key: &[u8],
        values: &mut ColumnBuilder,
    ) -> Result<()> {
        if self.key.as_deref() != Some(key) {
            self.row = self.read(cx, txn, key).await?;
            self.key = Some(key.to_vec());
        }
        encode::decode_rows(
            &self.layout,
            self.column.ordinal,
            &[&self.row[..]],
            values,
            &mut Default::default(),
        )?;
        cx.charge(128 + self.row.len()).await
    }

    async fn read(&self, cx: &Cx, txn: &dyn Transaction, key: &[u8]) -> Result<Vec<u8>> {
        let mut row = Vec::new();
        let mut keep = |bytes: &[u8]| row = bytes.to_vec();
        let wanted = [self.column.ordinal].into_iter().collect();
        let found =
            lookup_columns(cx, txn, self.column.table.tree, key, ReadMode::Snapshot, wanted, &mut keep)
                .await?;
        if !matches!(found, Lookup::Found { .. }) {
            return Err(Error::internal("a row that the scan gave is not in its snapshot"));
        }
        if self.layout.fits(&row) { Ok(row) } else { self.old_rows.upgrade(&self.layout, &row) }
    }
}

impl Operator for Fetch {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
