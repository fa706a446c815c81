//! A request's rows for one table, and the statements that store them. Names are quoted, and values are parameters.

use crate::{at_most, malformed};
use orrery_base::limits::{self, IDENTIFIER_BYTES_MAX};
use orrery_base::{Error, Result, SqlState};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::names::{cut, quoted};
use orrery_types::{SqlType, json, text};
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

const COLUMN_COUNT_MAX: usize = 1000;
/// Each array counts against the limit on the relations of a statement, so wider rows are passed as JSON.
const ARRAY_COUNT_MAX: usize = 64;
/// Points are sparse and parameters are not, so a statement gets only so many values.
const STATEMENT_VALUE_COUNT: usize = 1 << 17;
/// The years 1 to 9999.
const MICROS: RangeInclusive<i64> = -62_135_596_800_000_000..=253_402_300_799_999_999;

/// No table can have a column of such a name.
const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];
/// How much of its hash ends a name that is too long.
const NAME_HASH_BYTES: usize = 8;

/// The positions of the columns that all tables have.
const TIME: usize = 0;
const SERIES: usize = 1;
/// The part of a time that `timestamptz` cannot hold.
const NANOS: usize = 2;

/// See the module.
pub struct TableRows {
    pub(crate) name: String,
    primary_key: &'static str,
    columns: Vec<Column>,
    positions: BTreeMap<String, usize>,
    series: Vec<Series>,
    points: Vec<Point>,
    /// Of all points, each with its column's position.
    values: Vec<(usize, Datum)>,
    /// The columns of the table as it is, and those that the request adds.
    table_width: usize,
}

/// The points of one statement. Those with one key are never apart.
#[derive(Clone)]
pub struct Batch {
    points: Range<usize>,
}

impl Batch {
    /// Its statement fails only for a reason that no point is to blame for.
    pub const EMPTY: Batch = Batch { points: 0..0 };

    pub fn point_count(&self) -> usize {
        self.points.len()
    }
}

/// The sizes of a [`TableRows`] before a point that may yet be refused.
pub(crate) struct Mark {
    column_count: usize,
    value_count: usize,
    table_width: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Key,
    Tag,
    Field,
}

struct Column {
    name: String,
    ty: SqlType,
    role: Role,
}

struct Series {
    id: [u8; 16],
    tags: Vec<(usize, Datum)>,
}

struct Point {
    /// The series' id, microseconds and nanoseconds.
    key: (u128, i64, i16),
    series: usize,
    values: Range<usize>,
}

impl TableRows {
    /// The next statement that the table needs before it can take the rows. Errors: 42804, 42809.
    pub fn missing_definition(&self, catalog: &Catalog) -> Result<Option<String>> {
        let name = quoted(&self.name);
        let unfit = || {
            Error::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("{name} is not a table with the key ({})", self.primary_key),
            )
        };
        let Some(table) = catalog.tables.get(&self.name) else {
            if catalog.is_taken(&self.name) {
                return Err(unfit());
            }
            if catalog.extensions.get("timescaledb").is_none() {
                return Ok(Some("CREATE EXTENSION IF NOT EXISTS timescaledb".to_owned()));
            }
            return Ok(Some(format!(
                "CREATE TABLE IF NOT EXISTS public.{name} ({}, PRIMARY KEY ({})) \
                 WITH (tsdb.hypertable, tsdb.partition_column = 'time', tsdb.create_default_indexes = false)",
                list(self.columns.iter().map(defined)),
                self.primary_key
            )));
        };
        let mut additions = Vec::new();
        for column in &self.columns {
            match table.column(&column.name).map(|it| table.columns[it].ty) {
                None if column.role == Role::Key => return Err(unfit()),
                None => additions.push(format!("ADD COLUMN IF NOT EXISTS {}", defined(column))),
                Some(ty) if ty != column.ty => return Err(self.type_conflict(&column.name, ty, column.ty)),
                Some(_) => {}
            }
        }
        Ok((!additions.is_empty()).then(|| format!("ALTER TABLE public.{name} {}", additions.join(", "))))
    }

    /// The statement to run with the [`TableRows::parameters`] of each batch. It leaves a row alone that it would not change.
    pub fn upsert(&self) -> String {
        let fields = || self.columns.iter().filter(|it| it.role == Role::Field).map(|it| quoted(&it.name));
        format!(
            "INSERT INTO public.{} AS t ({}) SELECT * FROM {} ON CONFLICT ({}) DO UPDATE SET {} WHERE ({}) IS DISTINCT FROM ({})",
            quoted(&self.name),
            list(self.columns.iter().map(|it| quoted(&it.name))),
            self.source(),
            self.primary_key,
            list(fields().map(|it| format!("{it} = coalesce(excluded.{it}, t.{it})"))),
            list(fields().map(|it| format!("t.{it}"))),
            list(fields().map(|it| format!("coalesce(excluded.{it}, t.{it})"))),
        )
    }

    fn source(&self) -> String {
        if self.columns.len() > ARRAY_COUNT_MAX {
            return format!(
                "json_to_recordset($1::json) AS points({})",
                list(self.columns.iter().map(defined))
            );
        }
        let arrays =
            self.columns.iter().zip(1..).map(|(it, number)| format!("unnest(${number}::{}[])", it.ty.name()));
        format!("ROWS FROM ({})", list(arrays))
    }

    pub fn point_count(&self) -> usize {
        self.points.len()
    }

    /// In the order of their keys.
    pub fn batches(&self) -> Vec<Batch> {
        let rows = Vec::from_iter(self.points.chunk_by(|a, b| a.key == b.key).map(<[Point]>::len));
        let mut end = 0;
        let batch = |point_counts: &[usize]| {
            let start = end;
            end += point_counts.iter().sum::<usize>();
            Batch { points: start..end }
        };
        rows.chunks(STATEMENT_VALUE_COUNT / self.columns.len()).map(batch).collect()
    }

    /// `None` for a batch of one row.
    pub fn halves(&self, batch: &Batch) -> Option<[Batch; 2]> {
        let (Range { start, end }, points) = (batch.points.clone(), &self.points[batch.points.clone()]);
        let middle_key = points.get(points.len() / 2)?.key;
        let cuts = [
            points.partition_point(|point| point.key < middle_key),
            points.partition_point(|point| point.key <= middle_key),
        ];
        let cut = start + cuts.into_iter().find(|cut| (1..points.len()).contains(cut))?;
        Some([Batch { points: start..cut }, Batch { points: cut..end }])
    }

    /// Points with the same key become one row, in which the later value wins.
    pub fn parameters(&self, batch: &Batch) -> Vec<Datum> {
        let rows = Vec::from_iter(self.points[batch.points.clone()].chunk_by(|a, b| a.key == b.key));
        let mut arrays = vec![vec![Datum::Null; rows.len()]; self.columns.len()];
        for (row, points) in rows.iter().enumerate() {
            let ((_, micros, nanos), series) = (points[0].key, &self.series[points[0].series]);
            arrays[TIME][row] = Datum::Timestamptz(micros);
            arrays[SERIES][row] = Datum::Uuid(series.id);
            if self.columns[NANOS].role == Role::Key {
                arrays[NANOS][row] = Datum::Int2(nanos);
            }
            for (column, value) in
                series.tags.iter().chain(points.iter().flat_map(|it| &self.values[it.values.clone()]))
            {
                arrays[*column][row] = value.clone();
            }
        }
        if self.columns.len() > ARRAY_COUNT_MAX {
            let objects = list((0..rows.len()).map(|row| self.json_object(arrays.iter().map(|it| &it[row]))));
            return vec![Datum::Text(format!("[{objects}]").into())];
        }
        self.columns
            .iter()
            .zip(arrays)
            .map(|(it, items)| Datum::Array(Arc::new(ArrayValue::of(it.ty, items))))
            .collect()
    }

    fn json_object<'a>(&self, row: impl Iterator<Item = &'a Datum>) -> String {
        let mut object = String::new();
        for (column, value) in self.columns.iter().zip(row).filter(|it| !it.1.is_null()) {
            object.push(if object.is_empty() { '{' } else { ',' });
            json::quote(&mut object, &column.name);
            object.push(':');
            json::quote(&mut object, &text::format(value, column.ty, Default::default()));
        }
        object + "}"
    }

    pub(crate) fn new(
        catalog: &Catalog,
        name: &str,
        primary_key: &'static str,
        has_nanos: bool,
    ) -> Result<TableRows> {
        let name = identifier(name)?.into_owned();
        let mut table = TableRows {
            table_width: catalog.tables.get(&name).map_or(0, |table| table.columns.len()),
            name,
            primary_key,
            columns: Vec::new(),
            positions: BTreeMap::new(),
            series: Vec::new(),
            points: Vec::new(),
            values: Vec::new(),
        };
        table.column(catalog, "time", SqlType::Timestamptz, Role::Key)?;
        table.column(catalog, "_series", SqlType::Uuid, Role::Key)?;
        if has_nanos {
            table.column(catalog, "_nanos", SqlType::Int2, Role::Key)?;
        }
        Ok(table)
    }

    pub(crate) fn mark(&self) -> Mark {
        Mark {
            column_count: self.columns.len(),
            value_count: self.values.len(),
            table_width: self.table_width,
        }
    }

    /// Forgets the columns and values of a point that is refused. A series that it has added must not be used again.
    pub(crate) fn roll_back(&mut self, mark: Mark) {
        for column in self.columns.drain(mark.column_count..) {
            self.positions.remove(&column.name);
        }
        self.values.truncate(mark.value_count);
        self.table_width = mark.table_width;
    }

    fn add_column(&mut self, catalog: &Catalog, name: &str, ty: SqlType, role: Role) -> Result<usize> {
        at_most(self.columns.len() + 1, COLUMN_COUNT_MAX, "columns for one table")?;
        let table = catalog.tables.get(&self.name);
        match table.and_then(|table| Some(table.columns[table.column(name)?].ty)) {
            Some(known) if known != ty => return Err(self.type_conflict(name, known, ty)),
            Some(_) => {}
            None if SYSTEM_COLUMNS.contains(&name) => return Err(reserved(name)),
            None if self.table_width >= limits::COLUMN_COUNT_MAX => {
                let message = format!("\"{}\" has no room for the column \"{name}\"", self.name);
                return Err(Error::new(SqlState::TOO_MANY_COLUMNS, message));
            }
            None => self.table_width += 1,
        }
        self.positions.insert(name.to_owned(), self.columns.len());
        self.columns.push(Column { name: name.to_owned(), ty, role });
        Ok(self.columns.len() - 1)
    }

    /// The position of a column, which is added if it is new.
    pub(crate) fn column(&mut self, catalog: &Catalog, name: &str, ty: SqlType, role: Role) -> Result<usize> {
        let name = &*identifier(name)?;
        let Some(&position) = self.positions.get(name) else {
            return self.add_column(catalog, name, ty, role);
        };
        match &self.columns[position] {
            known if known.role == Role::Key => Err(reserved(name)),
            known if known.role != role => Err(malformed(format!("\"{name}\" is both a tag and a field"))),
            known if known.ty != ty => Err(self.type_conflict(name, known.ty, ty)),
            _ => Ok(position),
        }
    }

    /// Returns the series' number for [`TableRows::end_point`].
    pub(crate) fn add_series(&mut self, id: [u8; 16], tags: Vec<(usize, Datum)>) -> usize {
        self.series.push(Series { id, tags });
        self.series.len() - 1
    }

    pub(crate) fn add_value(&mut self, column: usize, value: Datum) {
        self.values.push((column, value));
    }

    /// Makes a point of the values that were added since the last one.
    pub(crate) fn end_point(&mut self, series: usize, micros: i64, nanos: i16) -> Result<()> {
        if !MICROS.contains(&micros) {
            return Err(malformed("the timestamp is outside the years 1 to 9999"));
        }
        let values = self.points.last().map_or(0, |it| it.values.end)..self.values.len();
        self.points.push(Point {
            key: (u128::from_be_bytes(self.series[series].id), micros, nanos),
            series,
            values,
        });
        Ok(())
    }

    pub(crate) fn sort(&mut self) {
        self.points.sort_by_key(|it| it.key);
    }

    fn type_conflict(&self, column: &str, known: SqlType, given: SqlType) -> Error {
        let message = format!(
            "field type conflict: \"{column}\" of \"{}\" is {}, not {}",
            self.name,
            known.name(),
            given.name()
        );
        Error::new(SqlState::DATATYPE_MISMATCH, message)
    }
}

/// The id of a set of tags. It is stored, so it must never change. Errors: 08P01.
pub(crate) fn series_id<T: AsRef<str> + Ord>(tags: &mut [(T, T)]) -> Result<[u8; 16]> {
    tags.sort();
    if tags.windows(2).any(|it| it[0].0 == it[1].0) {
        return Err(malformed("a tag or label is given twice"));
    }
    let texts = tags.iter().flat_map(|it| [it.0.as_ref(), "\0", it.1.as_ref(), "\0"]);
    Ok(*texts.fold(Sha256::new(), Sha256::chain_update).finalize().first_chunk().expect("it has 32 bytes"))
}

/// SQL would cut a name that is too long, and so merge two that differ. Here it ends in a hash instead, which must never change.
fn identifier(name: &str) -> Result<Cow<'_, str>> {
    match name.len() {
        0 => Err(malformed("a name is empty")),
        1..=IDENTIFIER_BYTES_MAX => Ok(name.into()),
        _ => {
            let hash = String::from_iter(
                Sha256::digest(name)[..NAME_HASH_BYTES].iter().map(|byte| format!("{byte:02x}")),
            );
            Ok(format!("{}_{hash}", cut(name, IDENTIFIER_BYTES_MAX - 1 - hash.len())).into())
        }
    }
}

fn reserved(name: &str) -> Error {
    malformed(format!("the name \"{name}\" is reserved"))
}

fn defined(column: &Column) -> String {
    format!("{} {}", quoted(&column.name), column.ty.name())
}

fn list(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}
