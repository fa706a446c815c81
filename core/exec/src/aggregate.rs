//! Groups and aggregates: by a hash table, or streaming over sorted input.
//!
//! Beyond the budget the hash table is frozen: rows of groups it knows are still folded in, all others wait in
//! partitions as they came. Each partition is then the same problem again. So no group is ever in two places, and a
//! group's rows are folded in the order they came.
//!
//! Groups are numbered in the order of their first rows.

mod by_hash;
mod folds;
mod parts;
mod sorted;

pub use by_hash::by_hash;
pub(crate) use folds::{accumulated_types, arguments, pure_arguments};
pub use parts::in_parts;

use super::dictionary::{plain, rows_of};
use super::filter::select;
use super::hash_table::HashTable;
use super::keys::KeyLayout;
use super::memory::Reservation;
use super::partition::{LEVEL_MAX, Partitions, Source};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use super::spill::SpillReader;
use super::{Batch, direct};
use arrow_array::{Array, ArrayRef, BooleanArray, UInt32Array};
use folds::Folds;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::{AggregateCall, Expr};
use orrery_types::SqlType;
use orrery_types::kernels;
use sorted::SortedAggregate;

/// The operator for these groups and aggregates.
pub fn open(
    input: BoxOperator,
    groups: Vec<Expr>,
    aggregates: Vec<AggregateCall>,
    sorted: bool,
    place: Place,
) -> BoxOperator {
    let folds = Folds::new(aggregates, &place);
    if sorted && !groups.is_empty() {
        return Box::new(SortedAggregate::new(input, groups, folds, place));
    }
    Box::new(HashAggregate::new(input, groups, folds, place))
}

/// The same over rows that have the values of a group, and then a state for each call.
pub(crate) fn over_states(
    input: BoxOperator,
    groups: &[Expr],
    calls: &[AggregateCall],
    is_sorted: bool,
    place: Place,
) -> BoxOperator {
    let mut folds =
        Folds::new(calls.iter().zip(groups.len()..).map(|(it, id)| it.in_two(id).1).collect(), &place);
    folds.gives_states = calls.iter().any(|it| it.stage == orrery_expr::Stage::Partial);
    let groups = groups.iter().enumerate().map(|(id, it)| Expr::Column { id, ty: it.ty() }).collect();
    if is_sorted {
        Box::new(SortedAggregate::new(input, groups, folds, place))
    } else {
        Box::new(HashAggregate::new(input, groups, folds, place))
    }
}

fn types_of(exprs: &[Expr]) -> Vec<SqlType> {
    exprs.iter().map(Expr::ty).collect()
}

/// Gives a large result piece by piece.
#[derive(Default)]
struct Output {
    batch: Option<Batch>,
    at: usize,
}

impl Output {
    fn next(&mut self) -> Option<Batch> {
        let batch = self.batch.as_ref()?;
        let fitting = BATCH_BYTES / (batch_bytes(batch) / batch.row_count.max(1) + 1);
        let row_count = (batch.row_count - self.at).min(fitting.clamp(1, BATCH_ROW_COUNT));
        if row_count == 0 {
            *self = Output::default();
            return None;
        }
        let columns = batch.columns.iter().map(|column| column.slice(self.at, row_count)).collect();
        self.at += row_count;
        Some(Batch { columns, row_count })
    }
}

/// Aggregation by a hash table.
struct HashAggregate {
    source: Source,
    groups: Vec<Expr>,
    known: Groups,
    direct: direct::DirectGroups,
    folds: Folds,
    /// The number 0 for each row of a batch, where there are no groups.
    only_group: Vec<u32>,
    /// There when the table is frozen.
    strangers: Option<Partitions>,
    /// Not while it runs beside others, since timing would decide when (EXE1).
    may_spill: bool,
    /// Beyond so many bytes it gives its groups, and starts anew.
    flush_bytes: Option<usize>,
    level: u32,
    waiting: Vec<(SpillReader, u32)>,
    reservation: Reservation,
    output: Output,
    is_ended: bool,
    place: Place,
}

/// The groups so far.
pub(crate) struct Groups {
    layout: KeyLayout,
    table: HashTable,
    /// Their values, in parts: by group column.
    values: Vec<Vec<ArrayRef>>,
    values_bytes: usize,
}

impl Groups {
    pub fn new(exprs: &[Expr]) -> Groups {
        let layout = KeyLayout::new(&types_of(exprs));
        Groups { table: HashTable::default(), layout, values: vec![Vec::new(); exprs.len()], values_bytes: 0 }
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.values_bytes
    }

    /// The numbers of the groups of all rows, or of these. New groups are added.
    pub fn numbers(&mut self, columns: &[ArrayRef], rows: Option<UInt32Array>) -> Result<Vec<u32>> {
        let columns = rows_of(columns, rows.as_ref())?;
        let (row_count, known_count) = (columns[0].len(), self.table.len());
        let numbers = self.table.insert_all(&self.layout.encode(&columns, row_count)?)?;
        if self.table.len() > known_count {
            let fresh = UInt32Array::from(self.table.first_rows(&numbers, known_count));
            let columns = columns.iter().map(|it| plain(it, Some(&fresh))).collect::<Result<_>>()?;
            let part = Batch { columns, row_count: fresh.len() };
            self.values_bytes += batch_bytes(&part);
            self.values.iter_mut().zip(part.columns).for_each(|(parts, column)| parts.push(column));
        }
        Ok(numbers)
    }
}

impl HashAggregate {
    fn new(input: BoxOperator, groups: Vec<Expr>, folds: Folds, place: Place) -> Self {
        HashAggregate {
            source: Source::Operator(input),
            known: Groups::new(&groups),
            direct: Default::default(),
            groups,
            folds,
            only_group: Vec::new(),
            strangers: None,
            may_spill: true,
            flush_bytes: None,
            level: 0,
            waiting: Vec::new(),
            reservation: place.reserve(),
            output: Output::default(),
            is_ended: false,
            place,
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if let Some(batch) = self.output.next() {
                cx.charge(batch_bytes(&batch)).await?;
                return Ok(Some(batch));
            }
            if self.is_ended {
                return Ok(None);
            }
            let mut is_full = false;
            while !is_full && let Some(batch) = self.source.next(cx).await? {
                cx.charge(16 * batch.row_count).await?;
                if self.groups.is_empty() {
                    if self.only_group.len() < batch.row_count {
                        self.only_group.resize(batch.row_count, 0);
                    }
                    self.folds.update(cx, &batch, &self.only_group[..batch.row_count], 1).await?;
                    self.reservation.hold(self.folds.memory_bytes())?;
                } else {
                    self.consume(cx, batch).await?;
                    is_full = self.flush_bytes.is_some_and(|it| self.held_bytes() > it);
                }
            }
            self.finish(cx).await?;
            if !is_full {
                self.next_partition(cx).await?;
            }
        }
    }

    async fn consume(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        if self.strangers.is_some() {
            return self.consume_frozen(cx, batch).await;
        }
        let columns = evaluate_all(cx, &self.groups, &batch, &self.place).await?;
        let numbers =
            match self.direct.numbers(&columns, |rows| self.known.numbers(&columns, Some(rows.into())))? {
                Some(numbers) => numbers,
                None => self.known.numbers(&columns, None)?,
            };
        self.folds.update(cx, &batch, &numbers, self.known.table.len()).await?;
        if self.reservation.hold(self.held_bytes())? && self.level < LEVEL_MAX && self.may_spill {
            self.strangers = Some(Partitions::new(&self.place, self.level));
        }
        Ok(())
    }

    /// Folds in the rows of known groups, and puts the others away.
    async fn consume_frozen(&mut self, cx: &Cx, mut batch: Batch) -> Result<()> {
        batch.columns = batch.columns.iter().map(|it| plain(it, None)).collect::<Result<_>>()?;
        let columns = evaluate_all(cx, &self.groups, &batch, &self.place).await?;
        let keys = &self.known.layout.encode(&columns, batch.row_count)?;
        let found: Vec<Option<u32>> =
            (0..batch.row_count).map(|row| self.known.table.find(keys, row)).collect();
        let known = BooleanArray::from_iter(found.iter().map(|number| Some(number.is_some())));
        if let Some(strangers) = &mut self.strangers {
            strangers.write(cx, &batch, &keys.hashes, |row| found[row].is_none()).await?;
        }
        let numbers: Vec<u32> = found.iter().flatten().copied().collect();
        if !numbers.is_empty() {
            self.folds.update(cx, &select(&batch, &known)?, &numbers, self.known.table.len()).await?;
            self.reservation.hold(self.held_bytes())?;
        }
        Ok(())
    }

    fn held_bytes(&self) -> usize {
        self.known.memory_bytes() + self.direct.memory_bytes() + self.folds.memory_bytes()
    }

    /// Makes the output of the groups in the table, and empties it.
    async fn finish(&mut self, cx: &Cx) -> Result<()> {
        let group_count = if self.groups.is_empty() { 1 } else { self.known.table.len() };
        let mut columns = Vec::new();
        if group_count > 0 {
            for parts in &mut self.known.values {
                columns.push(concat(&std::mem::take(parts))?);
            }
            columns.extend(self.folds.finish(cx, group_count).await?);
            self.output = Output { batch: Some(Batch { columns, row_count: group_count }), at: 0 };
        }
        (self.known, self.direct) = (Groups::new(&self.groups), Default::default());
        self.reservation.set(self.output.batch.as_ref().map_or(0, batch_bytes));
        Ok(())
    }

    async fn next_partition(&mut self, cx: &Cx) -> Result<()> {
        if let Some(strangers) = self.strangers.take() {
            let level = self.level + 1;
            let files = strangers.finish(cx).await?.into_iter().flatten();
            self.waiting.extend(files.map(|file| (file, level)));
        }
        match self.waiting.pop() {
            Some((file, level)) => (self.source, self.level) = (Source::File(file), level),
            None => (self.source, self.is_ended) = (Source::Empty, true),
        }
        Ok(())
    }
}

fn concat(parts: &[ArrayRef]) -> Result<ArrayRef> {
    if let [one] = parts {
        return Ok(one.clone());
    }
    let parts: Vec<&dyn Array> = parts.iter().map(|part| &**part).collect();
    kernels::concat(&parts)
}

async fn evaluate_all(cx: &Cx, exprs: &[Expr], batch: &Batch, place: &Place) -> Result<Vec<ArrayRef>> {
    crate::project::computed(cx, &place.shared, exprs, batch).await
}

impl Operator for HashAggregate {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
