//! JSON_TABLE. A set-returning function has one column, so each row is a `bytea` of cells, which scalar functions take apart.
//!
//! A cell is its length as four bytes, its [`Outcome`] as one, and its value. The cells of an item are computed once, however many
//! nested rows repeat them.

use super::bad_plan;
use super::conversion::Converter;
use super::query::{Answer, Environment, Outcome, Query};
use crate::eval::sizes::ITEM_BYTES;
use crate::functions::arrays::{int4_of, special, text_of};
use crate::functions::jsonpath::Stop;
use crate::functions::kernel::datums;
use crate::functions::sets::{SetCall, SetFunction, set};
use crate::functions::{ResultType, Scalar, TypedCall, Value, Volatility};
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::jsonpath::{self, JsonPath};
use orrery_types::value_bytes::{read_datum, write_datum};
use std::ops::Range;

/// Arguments: the plan, whether errors of row paths are raised, [`super::Options::is_unicode`], the document, and
/// the names and values of PASSING in turn.
///
/// The plan is one flat row value. It has a row path, the number of its columns, the columns, the number of its nested paths, and then
/// the same of each of those. A column is NULL for FOR ORDINALITY, or else the first three arguments of [`super::VALUE`].
pub static ROWS: SetFunction = {
    let mut function = set("json_table", &[], ResultType::Fixed(SqlType::Bytea), false, rows);
    function.signature.volatility = Volatility::Stable;
    function
};

/// Arguments: a row, and the place of a column.
pub static CELL_VALUE: Scalar =
    special("cell", |call| cells(call, |cell, ty| read_datum(&mut cell.get(1..)?, ty)));

/// The [`Outcome`] of [`CELL_VALUE`] with the same arguments.
pub static CELL_OUTCOME: Scalar =
    special("cell outcome", |call| cells(call, |cell, _| Some(Datum::Int4((*cell.first()?).into()))));

fn cells(call: &TypedCall<'_>, read: fn(&[u8], SqlType) -> Option<Datum>) -> Result<Value> {
    datums(call.args, call.row_count, call.result, |row| {
        let mut rest = row.bytes(0)?;
        let mut cells = std::iter::from_fn(|| {
            let (length, after) = rest.split_first_chunk::<4>()?;
            let (cell, after) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            rest = after;
            Some(cell)
        });
        cells.nth(row.i32(1)? as usize).and_then(|cell| read(cell, call.result)).ok_or_else(bad_plan)
    })
}

fn write_cell(cell: &mut Vec<u8>, answer: &Answer) {
    cell.clear();
    cell.extend([0, 0, 0, 0, answer.outcome as u8]);
    write_datum(cell, &answer.value);
    let length = (cell.len() - 4) as u32;
    cell[..4].copy_from_slice(&length.to_le_bytes());
}

struct RowPath {
    path: JsonPath,
    /// The places of its own columns.
    places: Range<usize>,
    nested: Vec<RowPath>,
}

impl RowPath {
    /// Reads it from the plan, and appends its columns and the nested ones. The parser has limited the depth.
    fn read(plan: &mut dyn Iterator<Item = &Datum>, columns: &mut Vec<Option<Query>>) -> Result<RowPath> {
        let mut next = || plan.next().ok_or_else(bad_plan);
        let path = jsonpath::read(text_of(next()?)?)?;
        let places = columns.len()..columns.len() + int4_of(next()?)? as usize;
        while columns.len() < places.end {
            columns.push(match next()? {
                Datum::Null => None,
                path => Some(Query::new(path, next()?, next()?)?),
            });
        }
        let nested_count = int4_of(next()?)?;
        let nested = (0..nested_count).map(|_| RowPath::read(plan, columns)).collect::<Result<_>>()?;
        Ok(RowPath { path, places, nested })
    }
}

struct Scan<'a> {
    environment: &'a Environment<'a>,
    raises_errors: bool,
    is_unicode: bool,
    /// `None` is FOR ORDINALITY.
    columns: Vec<Option<Query>>,
    /// The row that is being made.
    cells: Vec<Vec<u8>>,
    rows: Vec<Datum>,
    byte_count: usize,
}

impl Scan<'_> {
    /// An item is outer-joined to the union of the rows of its nested paths.
    fn add_rows(&mut self, row_path: &RowPath, document: &str) -> Result<()> {
        let environment = self.environment;
        let governor = environment.converter.governor;
        let items = match environment.items(&row_path.path, document, false, self.is_unicode) {
            Err(Stop::Soft(_)) if !self.raises_errors => return Ok(()),
            found => found.map_err(Stop::error)?,
        };
        for (ordinal, item) in (1..).zip(&items) {
            let item = item.text();
            governor.spend(item.len())?;
            for place in row_path.places.clone() {
                let answer = match &self.columns[place] {
                    Some(query) => query.answer(&item, environment)?,
                    None => Answer { outcome: Outcome::Found, value: Datum::Int4(ordinal) },
                };
                write_cell(&mut self.cells[place], &answer);
                self.count(self.cells[place].len())?;
            }
            let row_count = self.rows.len();
            for nested in &row_path.nested {
                self.add_rows(nested, &item)?;
            }
            if self.rows.len() == row_count {
                let row = self.cells.concat();
                self.count(ITEM_BYTES + row.len())?;
                self.rows.push(row.into());
            }
        }
        self.clear(row_path.places.clone());
        Ok(())
    }

    fn count(&mut self, byte_count: usize) -> Result<()> {
        self.byte_count += byte_count;
        self.environment.converter.governor.check_growing(self.byte_count)
    }

    fn clear(&mut self, places: Range<usize>) {
        for cell in &mut self.cells[places] {
            write_cell(cell, &Answer { outcome: Outcome::Absent, value: Datum::Null });
        }
    }
}

fn rows(values: &[Datum], call: &SetCall<'_>) -> Result<Vec<Datum>> {
    let [Datum::Record(plan), Datum::Bool(raises_errors), Datum::Bool(is_unicode), document, passing @ ..] =
        values
    else {
        return Err(bad_plan());
    };
    let Datum::Jsonb(document) = document else { return Ok(Vec::new()) };
    let mut columns = Vec::new();
    let root = RowPath::read(&mut plan.fields.iter().map(|field| &field.value), &mut columns)?;
    let converter = Converter { settings: call.settings, governor: call.governor };
    let environment = Environment::new(passing, &call.types[4..], converter)?;
    let width = columns.len();
    let mut scan = Scan {
        environment: &environment,
        raises_errors: *raises_errors,
        is_unicode: *is_unicode,
        columns,
        cells: vec![Vec::new(); width],
        rows: Vec::new(),
        byte_count: 0,
    };
    scan.clear(0..width);
    scan.add_rows(&root, document)?;
    Ok(scan.rows)
}
