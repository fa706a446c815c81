//! A sheet of an Excel workbook as CSV. Cells are read one by one; only the workbook's shared strings are in memory.
//!
//! A cell gives its value, not what its format shows. A formula gives the result that was saved. Texts, and nothing else, stand in
//! quotes, so that each cell keeps its type.

use crate::damage::{damaged, guarded};
use calamine::{DataRef, ExcelDateTime, Reader, Xlsx};
use orrery_base::{Error, Result, SqlState};
use orrery_files::text::error::io_error;
use std::fs::File;
use std::io::{BufReader, Write};

/// Of a sheet, in Excel.
const ROW_COUNT_MAX: u32 = 1 << 20;
const COLUMN_COUNT_MAX: u32 = 1 << 14;

type Workbook = Xlsx<BufReader<File>>;
/// Row and column, from 0.
type Position = (u32, u32);

pub(crate) fn sheet_as_csv(
    file: File,
    name: &str,
    wanted: Option<&str>,
    into: &mut dyn Write,
) -> Result<Vec<String>> {
    let mut workbook: Workbook = guarded(name, || Xlsx::new(BufReader::new(file)))?;
    let sheets = workbook.sheet_names();
    let visible = workbook.sheets_metadata().iter().find(|sheet| {
        sheet.visible == calamine::SheetVisible::Visible && sheet.typ == calamine::SheetType::WorkSheet
    });
    let chosen = wanted.or(visible.map(|sheet| &*sheet.name));
    let Some(sheet) = sheets.iter().find(|it| chosen.is_none_or(|wanted| it.eq_ignore_ascii_case(wanted)))
    else {
        let message = format!("{name} has no sheet \"{}\"", wanted.unwrap_or_default());
        return Err(Error::new(SqlState::UNDEFINED_OBJECT, message)
            .with_hint(format!("It has {}.", sheets.join(", "))));
    };
    let (part, mut notes) = (format!("{name}, sheet {sheet}"), Vec::new());
    if wanted.is_none() && sheets.len() > 1 {
        notes.push(format!(
            "{name}: the sheet {sheet} was read, of {} (--sheet says another)",
            sheets.join(", ")
        ));
    }
    // The size that a sheet states counts cells that have only a format, and some programs state none.
    let (mut first, mut last) = (u32::MAX, 0);
    each_cell(&mut workbook, sheet, &part, &mut |(_, column), _| {
        (first, last) = (first.min(column), last.max(column));
        Ok(())
    })?;
    let mut lines = Lines { into, columns: (first, last), row: 0, column: None };
    let mut first_error = None;
    let mut first_formula = None;
    each_cell(&mut workbook, sheet, &part, &mut |position, value| {
        if let DataRef::Error(error) = value {
            first_error.get_or_insert_with(|| {
                format!("{part}: cells with an error, as {error} in row {}, are NULL", position.0 + 1)
            });
        }
        if let DataRef::Empty = value {
            first_formula.get_or_insert_with(|| {
                format!("{part}: formulas without a saved result, as in row {}, are NULL", position.0 + 1)
            });
        }
        lines.cell(position, &text_of(value)).map_err(|error| io_error("a temporary file", &error))
    })?;
    lines.end_line().map_err(|error| io_error("a temporary file", &error))?;
    Ok(notes.into_iter().chain(first_error).chain(first_formula).collect())
}

/// Visits the cells that have a value or a formula, row by row.
fn each_cell(
    workbook: &mut Workbook,
    sheet: &str,
    part: &str,
    visit: &mut dyn FnMut(Position, &DataRef<'_>) -> Result<()>,
) -> Result<()> {
    let mut cells = guarded(part, move || Xlsx::worksheet_cells_reader(workbook, sheet))?;
    let mut before: Option<Position> = None;
    loop {
        let place = || format!("{part}, row {}", before.map_or(1, |it| it.0 + 1));
        let cell = guarded("", || cells.next_cell_with_formula_metadata())
            .map_err(|error| Error::new(error.code(), place() + error.message()))?;
        let Some(cell) = cell else { return Ok(()) };
        let position = cell.pos;
        if before >= Some(position) || position.0 >= ROW_COUNT_MAX || position.1 >= COLUMN_COUNT_MAX {
            return Err(damaged(&place(), "a cell is out of order, or beyond the size of a sheet"));
        }
        before = Some(position);
        if cell.formula.is_some() || !matches!(cell.value, DataRef::Empty | DataRef::SharedString("")) {
            visit(position, &cell.value)?;
        }
    }
}

/// Writes each row on the line of its number, all with the same number of fields.
struct Lines<'a> {
    into: &'a mut dyn Write,
    /// The first and the last that have a value.
    columns: (u32, u32),
    row: u32,
    /// That of the row's last cell so far.
    column: Option<u32>,
}

impl Lines<'_> {
    fn cell(&mut self, (row, column): Position, text: &str) -> std::io::Result<()> {
        while self.row < row {
            self.end_line()?;
        }
        self.separate_up_to(column)?;
        self.into.write_all(text.as_bytes())
    }

    fn separate_up_to(&mut self, column: u32) -> std::io::Result<()> {
        (self.column.replace(column).unwrap_or(self.columns.0)..column)
            .try_for_each(|_| self.into.write_all(b","))
    }

    fn end_line(&mut self) -> std::io::Result<()> {
        if self.column.is_some() {
            self.separate_up_to(self.columns.1)?;
        }
        (self.row, self.column) = (self.row + 1, None);
        self.into.write_all(b"\n")
    }
}

fn text_of(value: &DataRef<'_>) -> String {
    match value {
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => number.to_string(),
        DataRef::String(text) => quoted(text),
        DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => text.clone(),
        DataRef::SharedString(text) => quoted(text),
        DataRef::Bool(value) => value.to_string(),
        DataRef::DateTime(time) => time_text(time),
        DataRef::Error(_) | DataRef::Empty => String::new(),
    }
}

/// A cell with an empty text looks empty, and is NULL.
fn quoted(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("\"{}\"", text.replace('"', "\"\"")) }
}

/// Excel counts days, and keeps milliseconds. Less than a day is a time of day.
fn time_text(time: &ExcelDateTime) -> String {
    let clock = |hours: u64, minutes: u64, seconds: u64, millis: u64| match millis {
        0 => format!("{hours:02}:{minutes:02}:{seconds:02}"),
        _ => format!("{hours:02}:{minutes:02}:{seconds:02}.{millis:03}"),
    };
    if time.is_duration() || time.as_f64() < 1.0 {
        let (sign, millis) =
            (if time.as_f64() < 0.0 { "-" } else { "" }, (time.as_f64().abs() * 86_400_000.0).round() as u64);
        return format!(
            "{sign}{}",
            clock(millis / 3_600_000, millis / 60_000 % 60, millis / 1000 % 60, millis % 1000)
        );
    }
    match time.to_ymd_hms_milli() {
        (year, month, day, 0, 0, 0, 0) => format!("{year:04}-{month:02}-{day:02}"),
        (year, month, day, hour, minute, second, milli) => {
            format!(
                "{year:04}-{month:02}-{day:02} {}",
                clock(hour.into(), minute.into(), second.into(), milli.into())
            )
        }
    }
}
