//! A request's rows for one table, and the statements that store them. Names are quoted, and values are parameters.

use crate::{at_most, malformed};
use orrery_base::limits::IDENTIFIER_BYTES_MAX;
use orrery_base::{Error, Result, SqlState};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::names::quoted;
use orrery_types::{SqlType, json, text};
use sha2::{Digest, Sha256};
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

    /// The statement to run with each of [`TableRows::parameters`]. It leaves a row alone that it would not change.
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

    /// Batches of rows. Points with the same key become one row, in which the later value wins.
    pub fn parameters(&self) -> impl Iterator<Item = Vec<Datum>> + Send {
        let mut rest = &self.points[..];
        std::iter::from_fn(move || {
            let rows = rest.chunk_by(|a, b| a.key == b.key).take(STATEMENT_VALUE_COUNT / self.columns.len());
            let rows = Vec::from_iter(rows);
            rest = &rest[rows.iter().map(|it| it.len()).sum()..];
            (!rows.is_empty()).then(|| self.batch(&rows))
        })
    }

    fn batch(&self, rows: &[&[Point]]) -> Vec<Datum> {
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

    pub(crate) fn new(name: &str, primary_key: &'static str, has_nanos: bool) -> Result<TableRows> {
        let mut table = TableRows {
            name: checked_name(name)?,
            primary_key,
            columns: Vec::new(),
            positions: BTreeMap::new(),
            series: Vec::new(),
            points: Vec::new(),
            values: Vec::new(),
        };
        table.column("time", SqlType::Timestamptz, Role::Key)?;
        table.column("_series", SqlType::Uuid, Role::Key)?;
        if has_nanos {
            table.column("_nanos", SqlType::Int2, Role::Key)?;
        }
        Ok(table)
    }

    /// The position of a column, which is added if it is new.
    pub(crate) fn column(&mut self, name: &str, ty: SqlType, role: Role) -> Result<usize> {
        let Some(&position) = self.positions.get(name) else {
            at_most(self.columns.len() + 1, COLUMN_COUNT_MAX, "columns for one table")?;
            self.positions.insert(checked_name(name)?, self.columns.len());
            self.columns.push(Column { name: name.to_owned(), ty, role });
            return Ok(self.columns.len() - 1);
        };
        match &self.columns[position] {
            known if known.role == Role::Key => Err(malformed(format!("the name \"{name}\" is reserved"))),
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

/// SQL would cut a longer name, and so merge two that differ.
fn checked_name(name: &str) -> Result<String> {
    match name.len() {
        1..=IDENTIFIER_BYTES_MAX => Ok(name.to_owned()),
        _ => Err(malformed(format!("a name must have 1 to {IDENTIFIER_BYTES_MAX} bytes: \"{name:.80}\""))),
    }
}

fn defined(column: &Column) -> String {
    format!("{} {}", quoted(&column.name), column.ty.name())
}

fn list(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}
