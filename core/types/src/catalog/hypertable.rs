//! Hypertables: tables that are partitioned by ranges of one time column, and whose partitions, the chunks, are made as rows arrive.
//!
//! A hypertable is stored as a partitioned table with the storage option [`Parameter::Hypertable`]. Its settings and policies are options too.
//!
//! Invariant HYP1: a chunk has its hypertable's columns at the same ordinals, and its checks, foreign keys, indexes and triggers. It may have
//! more indexes, but nothing else of its own. So what was bound for the hypertable is right for each chunk, even for one that is made later.

use super::options::Parameter;
use super::{Bound, Catalog, Edge, Table};
use crate::datum::Datum;
use crate::{SqlType, civil};
use orrery_base::{Error, Result};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

/// The extension's name, and the namespace of its options.
pub const EXTENSION: &str = "timescaledb";
/// The schema of all chunks.
pub const CHUNK_SCHEMA: &str = "_timescaledb_internal";

/// Times in the unit of their column: microseconds, days, or the integer itself. An open end is the least or the greatest `i128`.
pub type TimeRange = Range<i128>;

/// A time in the unit of its type. `None`: it is NULL, or no time.
pub fn time_of(value: &Datum) -> Option<i64> {
    match *value {
        Datum::Int2(it) => Some(it.into()),
        Datum::Int4(it) | Datum::Date(it) => Some(it.into()),
        Datum::Int8(it) | Datum::Timestamp(it) | Datum::Timestamptz(it) => Some(it),
        _ => None,
    }
}

/// The inverse of [`time_of`], for a time that the type has.
pub fn time_as(time: i64, ty: SqlType) -> Datum {
    match ty {
        SqlType::Int2 => Datum::Int2(time as i16),
        SqlType::Int4 => Datum::Int4(time as i32),
        SqlType::Date => Datum::Date(time as i32),
        SqlType::Timestamp => Datum::Timestamp(time),
        SqlType::Timestamptz => Datum::Timestamptz(time),
        _ => Datum::Int8(time),
    }
}

/// The finite values of a type. `None`: it is no type of time.
pub fn finite_times(ty: SqlType) -> Option<RangeInclusive<i64>> {
    Some(match ty {
        SqlType::Int2 | SqlType::Int4 | SqlType::Int8 => ty.integer_min()..=ty.integer_max(),
        SqlType::Date => civil::DATE_FIRST..=civil::DATE_LAST,
        SqlType::Timestamp | SqlType::Timestamptz => civil::DATE_FIRST * civil::DAY..=civil::TIMESTAMP_LAST,
        _ => return None,
    })
}

pub fn is_integer(ty: SqlType) -> bool {
    matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8)
}

/// The bound of a chunk.
pub fn bound_of(range: &TimeRange, ty: SqlType) -> Bound {
    let edge = |time: i128| match time {
        i128::MIN => Edge::Min,
        i128::MAX => Edge::Max,
        time => Edge::Value(time_as(time as i64, ty)),
    };
    Bound::Range(vec![edge(range.start)], vec![edge(range.end)])
}

impl Table {
    pub fn is_hypertable(&self) -> bool {
        self.is_partitioned() && self.declared.options.has(Parameter::Hypertable)
    }

    /// The ordinal of a hypertable's time column.
    pub fn time_column(&self) -> Result<usize> {
        let name = self.inheritance.partitioning.as_ref().and_then(|it| it.keys.first()?.column());
        name.and_then(|it| self.column(&it)).ok_or_else(|| Error::corrupt("a hypertable has no time column"))
    }

    /// The times of a chunk's rows.
    pub fn time_range(&self) -> TimeRange {
        let Some(Bound::Range(from, to)) = &self.inheritance.bound else { return 0..0 };
        let time = |edges: &[Edge]| match edges.first() {
            Some(Edge::Value(value)) => time_of(value).map_or(0, i128::from),
            Some(Edge::Min) => i128::MIN,
            _ => i128::MAX,
        };
        time(from)..time(to)
    }

    /// The length of a hypertable's new chunks, in the unit of its time column.
    fn chunk_length(&self, ty: SqlType) -> Option<i128> {
        let length: i128 = self.declared.options.number(Parameter::ChunkInterval)?;
        Some(length / i128::from(if ty == SqlType::Date { civil::DAY } else { 1 }))
    }
}

/// The chunks of a hypertable, in the order of time.
#[derive(Clone, Default)]
pub struct Chunks(pub Arc<Vec<Arc<Table>>>);

impl Chunks {
    /// How many chunks end at or before a time.
    fn place(&self, time: i128) -> usize {
        self.0.partition_point(|it| it.time_range().end <= time)
    }

    pub fn at(&self, time: i64) -> Option<&Arc<Table>> {
        self.0.get(self.place(time.into())).filter(|it| it.time_range().start <= time.into())
    }

    pub fn overlap(&self, range: &TimeRange) -> bool {
        self.0.get(self.place(range.start)).is_some_and(|it| it.time_range().start < range.end)
    }

    /// The range of a new chunk for a time that none has. It begins at a multiple of its length, as far as its neighbours leave room.
    pub fn free_range(&self, hypertable: &Table, time: i64) -> Result<TimeRange> {
        let ty = hypertable.columns[hypertable.time_column()?].ty;
        let known = hypertable.chunk_length(ty).filter(|it| *it > 0).zip(finite_times(ty));
        let (length, finite) = known.ok_or_else(|| Error::corrupt("a hypertable has no chunk interval"))?;
        let (first, last) = (i128::from(*finite.start()), i128::from(*finite.end()));
        // The infinities belong to the first and the last chunk that there can be.
        let start = i128::from(time).clamp(first, last).div_euclid(length) * length;
        let end = if start + length > last { i128::MAX } else { start + length };
        let start = if start <= first { i128::MIN } else { start };
        let place = self.place(time.into());
        let before = self.0[..place].last().map_or(start, |it| it.time_range().end);
        let after = self.0.get(place).map_or(end, |it| it.time_range().start);
        Ok(start.max(before)..end.min(after))
    }
}

impl Catalog {
    pub fn has_time_series(&self) -> bool {
        self.extensions.contains_key(EXTENSION)
    }

    pub fn hypertables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.tables.values().filter(|it| it.is_hypertable())
    }

    /// The hypertable that a table is a chunk of.
    pub fn hypertable_of(&self, table: &Table) -> Option<&Arc<Table>> {
        self.partition_parent(table).filter(|it| it.is_hypertable())
    }

    pub fn chunks(&self, hypertable: u32) -> Chunks {
        let all = self.memoized(("chunks", hypertable), || {
            let users = self.users_of(hypertable).filter_map(|id| self.table_by_id(id));
            let mut all = Vec::from_iter(users.filter(|it| it.inheritance.parents == [hypertable]).cloned());
            all.sort_by_cached_key(|it| it.time_range().start);
            Ok(Chunks(Arc::new(all)))
        });
        all.unwrap_or_default()
    }

    /// Makes it the catalog that dumps and other tools see: a hypertable is an ordinary table with the options that make it again, and
    /// chunks do not exist.
    pub fn fold_hypertables(&mut self) {
        for hypertable in Vec::from_iter(self.hypertables().cloned()) {
            for chunk in self.chunks(hypertable.id.0).0.iter() {
                self.remove_table(&chunk.name);
                self.access.objects.remove(&chunk.id.0);
            }
            let mut plain = Table::clone(&hypertable);
            let column = plain.inheritance.partitioning.take().and_then(|it| it.keys.first()?.column());
            plain.declared.options.set(Parameter::PartitionColumn, column.as_deref());
            plain.declared.options.set(Parameter::DefaultIndexes, Some("false"));
            self.insert_table(plain);
        }
        if let Some(id) = self.schema(CHUNK_SCHEMA).filter(|_| self.has_time_series()) {
            self.schemas.remove(&id);
            self.access.objects.remove(&id);
        }
    }
}
