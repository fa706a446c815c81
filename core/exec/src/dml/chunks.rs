//! Inserts rows into the chunks of a hypertable.
//!
//! The plan names only the hypertable, so it does not grow with the number of chunks, and serves those that are made while it runs (HYP1).
//! The engine finds or makes each chunk, and locks it, when the first row for it arrives.

use super::conflict::Upsert;
use super::insert::insert_batch;
use super::tables::{Changed, TableChange};
use super::writer::RowWriter;
use super::{Target, columns_of, returned};
use crate::calls::ChunkRequest;
use crate::partition::take;
use crate::{Batch, ExecContext};
use arrow_array::{Array, ArrayRef, UInt32Array};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_expr::functions::Value;
use orrery_expr::functions::kernel::Arg;
use orrery_plan::Arbiters;
use orrery_types::catalog::Table;
use orrery_types::catalog::hypertable::{TimeRange, time_of};
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The chunks that a statement has inserted into, by the end of their range.
#[derive(Default)]
pub(super) struct ChunkWriter(BTreeMap<i128, Chunk>);

struct Chunk {
    table: Arc<Table>,
    range: TimeRange,
    /// The statement's arbiters, as indexes of the chunk.
    skip: Option<Arbiters>,
    /// See [`Upsert::touched`].
    touched: BTreeSet<Vec<u8>>,
}

impl ChunkWriter {
    /// `beside`: what RETURNING reads after a single row that an update moves or MERGE inserts. Errors: those of INSERT; 23502 for a row without a time.
    pub(super) async fn insert(
        &mut self,
        cx: &Cx,
        (context, named): (&ExecContext, TableChange<'_>),
        writer: &mut RowWriter<'_>,
        batch: &Batch,
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        let columns = batch.columns[..named.table.columns.len()].to_vec();
        let mut batch = Batch { columns, row_count: batch.row_count };
        // A trigger may set the time, so it runs before the chunk is chosen.
        if writer.has_triggers() {
            let whole = Target::new(context, named.table);
            if let Some(kept) = writer.before_insert(cx, &whole, &batch).await? {
                batch = Batch { columns: columns_of(&kept, &whole.types)?, row_count: kept.len() };
            }
        }
        let keeps_order = named.returning.is_some() || writer.has_triggers();
        let mut changed = Changed::default();
        for (end, rows) in self.route(cx, (context, named), &batch, keeps_order).await? {
            let chunk = self.0.get_mut(&end).ok_or_else(|| Error::internal("a chunk was lost"))?;
            let part = if rows.len() == batch.row_count {
                batch.clone()
            } else {
                take(&batch, &UInt32Array::from(rows))?
            };
            changed.add(chunk.insert(cx, (context, named), writer, &part, beside).await?);
        }
        Ok(changed)
    }

    /// The rows of each chunk. With `keeps_order`, a chunk comes once for each run of its rows (PRT1).
    async fn route(
        &mut self,
        cx: &Cx,
        (context, named): (&ExecContext, TableChange<'_>),
        batch: &Batch,
        keeps_order: bool,
    ) -> Result<Vec<(i128, Vec<u32>)>> {
        let ordinal = named.table.time_column()?;
        let mut groups: Vec<(i128, Vec<u32>)> = Vec::new();
        let (mut places, mut current, mut place) = (BTreeMap::new(), 0..0, 0);
        for (row, time) in times(named.table, ordinal, &batch.columns[ordinal])?.into_iter().enumerate() {
            if !current.contains(&time.into()) {
                current = self.open(cx, (context, named), time).await?;
                place = if keeps_order {
                    groups.len()
                } else {
                    *places.entry(current.end).or_insert(groups.len())
                };
                if place == groups.len() {
                    groups.push((current.end, Vec::new()));
                }
            }
            groups[place].1.push(row as u32);
        }
        Ok(groups)
    }

    /// Returns the range of the chunk for a time.
    async fn open(
        &mut self,
        cx: &Cx,
        (context, named): (&ExecContext, TableChange<'_>),
        time: i64,
    ) -> Result<TimeRange> {
        let next = self.0.range(i128::from(time) + 1..).next();
        if let Some((_, known)) = next.filter(|it| it.1.range.contains(&time.into())) {
            return Ok(known.range.clone());
        }
        cx.charge(1024).await?;
        let found = context
            .chunk(ChunkRequest { hypertable: named.table.clone(), time, is_for_writing: true })
            .await?;
        let table = found.ok_or_else(|| Error::unsupported("a new row of a hypertable in this place"))?;
        let skip = named.skip.map(|it| own_arbiters(named.table, &table, it)).transpose()?;
        let range = table.time_range();
        self.0.insert(range.end, Chunk { table, range: range.clone(), skip, touched: BTreeSet::new() });
        Ok(range)
    }
}

impl Chunk {
    async fn insert(
        &mut self,
        cx: &Cx,
        (context, named): (&ExecContext, TableChange<'_>),
        writer: &mut RowWriter<'_>,
        batch: &Batch,
        beside: &[ArrayRef],
    ) -> Result<Changed> {
        let change = TableChange { table: &self.table, skip: self.skip.as_ref(), ..named };
        let mut target = Target::for_writing(context, &self.table, change.rules.0);
        target.governed_by = named.table;
        let mut upsert = Upsert::of(change);
        upsert.iter_mut().for_each(|it| std::mem::swap(&mut it.touched, &mut self.touched));
        let inserted = insert_batch(cx, &target, change, batch, writer, upsert.as_mut()).await?;
        upsert.iter_mut().for_each(|it| std::mem::swap(&mut it.touched, &mut self.touched));
        let beside = [beside, inserted.beside(&target)?.as_slice()].concat();
        let rows =
            returned(cx, change.returning, &inserted.rows, &target.types, &beside, writer.runtime).await?;
        Ok(Changed { row_count: inserted.row_count, returning: rows.into_iter().collect() })
    }
}

impl Target<'_> {
    /// Errors: 23514 if DO UPDATE would take a row out of its chunk.
    pub(super) fn check_chunk(&self, row: &[Datum]) -> Result<()> {
        if self.governed_by.id == self.table.id {
            return Ok(());
        }
        match time_of(&row[self.governed_by.time_column()?]) {
            Some(time) if !self.table.time_range().contains(&time.into()) => Err(Error::new(
                SqlState::CHECK_VIOLATION,
                "ON CONFLICT DO UPDATE cannot move a row to another chunk",
            )),
            _ => Ok(()),
        }
    }
}

/// Errors: 23502.
fn times(table: &Table, ordinal: usize, column: &ArrayRef) -> Result<Vec<i64>> {
    if column.logical_null_count() > 0 {
        let (column, table) = (&table.columns[ordinal].name, &table.name);
        let message =
            format!("null value in column \"{column}\" of relation \"{table}\" violates not-null constraint");
        return Err(Error::new(SqlState::NOT_NULL_VIOLATION, message));
    }
    Ok(match Arg::new(&Value::Array(column.clone()))? {
        Arg::I64(values, _) => values.to_vec(),
        Arg::I32(values, _) => values.iter().map(|it| i64::from(*it)).collect(),
        Arg::I16(values, _) => values.iter().map(|it| i64::from(*it)).collect(),
        _ if column.is_empty() => Vec::new(),
        _ => return Err(Error::internal("a time column of another type")),
    })
}

fn own_arbiters(hypertable: &Table, chunk: &Table, named: &Arbiters) -> Result<Arbiters> {
    let Arbiters::Some { primary, indexes } = named else { return Ok(Arbiters::All) };
    let own = hypertable.indexes.iter().filter(|it| indexes.contains(&it.tree)).map(|index| {
        let place = chunk.index_like(hypertable, index);
        place
            .map(|it| chunk.indexes[it].tree)
            .ok_or_else(|| Error::corrupt("a chunk lacks a key of its hypertable"))
    });
    Ok(Arbiters::Some { primary: *primary, indexes: own.collect::<Result<_>>()? })
}
