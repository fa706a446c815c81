//! Results as text: a table for people, CSV, JSON or JSON lines for programs.
//!
//! Rows come one at a time as text cells with NULL; CSV and JSON are written as they come, a table is drawn in runs of
//! [`TABLE_ROWS`] rows so that memory stays bounded. In CSV NULL is an unquoted empty field and the empty string is `""`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use comfy_table::{Cell, CellAlignment, Table, presets};

/// How results are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Aligned columns, for people.
    #[default]
    Table,
    /// A header line and comma-separated fields.
    Csv,
    /// One array of objects a result.
    Json,
    /// One object a line.
    Jsonl,
}

/// Whether a table is written with a line for each column of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Expanded {
    /// Never.
    #[default]
    Off,
    /// Always.
    On,
    /// When it is wider than the terminal.
    Auto,
}

/// How tables look.
#[derive(Clone, Debug)]
pub struct Look {
    /// See [`Expanded`].
    pub expanded: Expanded,
    /// No names, no count.
    pub tuples_only: bool,
    /// Values between bars, as programs of old read them.
    pub is_unaligned: bool,
    /// What stands for NULL.
    pub null: String,
    /// Characters of the terminal's line, if that is known.
    pub width: Option<usize>,
}

impl Default for Look {
    fn default() -> Self {
        Look {
            expanded: Expanded::Off,
            tuples_only: false,
            is_unaligned: false,
            null: "NULL".into(),
            width: None,
        }
    }
}

/// What a column's text means, as far as output cares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A number: to the right in a table, bare in JSON.
    Number,
    /// `t` or `f`, `true` or `false`.
    Boolean,
    /// `[1,2]`: a list in JSON.
    Vector,
    /// Anything else.
    Text,
}

/// A result column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// What its text means.
    pub kind: Kind,
}

/// Takes one result: `begin`, any number of `row`, `end`. A statement without rows gives only `tag`. What a sink does not look at is dropped.
pub trait RowSink {
    /// The columns.
    fn begin(&mut self, _columns: &[Column]) -> io::Result<()> {
        Ok(())
    }
    /// A row: as many cells as columns; `None` is NULL.
    fn row(&mut self, _cells: &[Option<&str>]) -> io::Result<()> {
        Ok(())
    }
    /// The end of the rows.
    fn end(&mut self) -> io::Result<()> {
        Ok(())
    }
    /// Bytes of `COPY … TO stdout`, as they are.
    fn data(&mut self, _bytes: &[u8]) -> io::Result<()> {
        Err(io::Error::other("the data of a COPY have no place here"))
    }
    /// What the database remarks on a statement.
    fn notice(&mut self, notice: &str) {
        eprintln!("NOTICE:  {notice}");
    }

    /// What a routine has raised.
    fn raised(&mut self, notice: &orrerydb::Notice) {
        eprintln!("{}:  {}", notice.severity, notice.report.message());
        notice.report.detail().into_iter().for_each(|it| eprintln!("DETAIL:  {it}"));
        notice.report.hint().into_iter().for_each(|it| eprintln!("HINT:  {it}"));
    }
    /// What a statement without rows did (`INSERT 0 3`).
    fn tag(&mut self, _tag: &str) -> io::Result<()> {
        Ok(())
    }
}

/// Rows of a table drawn at once.
const TABLE_ROWS: usize = 10_000;

/// Writes results in a format.
pub struct Writer<W: Write> {
    out: W,
    format: Format,
    columns: Vec<Column>,
    /// Names as JSON keys: no two alike.
    keys: Vec<String>,
    rows: Vec<Vec<Option<String>>>,
    row_count: u64,
    /// Of tables.
    pub look: Look,
}

impl<W: Write> Writer<W> {
    /// A writer of this format to `out`.
    pub fn new(out: W, format: Format) -> Self {
        let look = Look::default();
        Writer { out, format, columns: Vec::new(), keys: Vec::new(), rows: Vec::new(), row_count: 0, look }
    }

    /// The writer below.
    pub fn out(&mut self) -> &mut W {
        &mut self.out
    }

    /// The format of the results to come.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Sets the format of the results to come.
    pub fn set_format(&mut self, format: Format) {
        self.format = format;
    }

    fn draw(&mut self) -> io::Result<()> {
        let rows = std::mem::take(&mut self.rows);
        if self.columns.is_empty() {
            return Ok(());
        }
        let is_expanded = match self.look.expanded {
            Expanded::Off => false,
            Expanded::On => true,
            Expanded::Auto => self.look.width.is_some_and(|width| self.table_width(&rows) > width),
        };
        match (is_expanded, self.look.is_unaligned) {
            (true, _) => self.draw_expanded(&rows),
            (false, true) => self.draw_unaligned(&rows),
            (false, false) => self.draw_table(&rows),
        }
    }

    fn draw_table(&mut self, rows: &[Vec<Option<String>>]) -> io::Result<()> {
        let mut table = Table::new();
        table.load_style(presets::UTF8_FULL_CONDENSED);
        if !self.look.tuples_only {
            table.set_header(self.columns.iter().map(|column| Cell::new(printable(&column.name))));
        }
        for row in rows {
            let cells = row.iter().zip(&self.columns);
            table.add_row(cells.map(|(cell, column)| table_cell(self.shown(cell.as_deref()), column.kind)));
        }
        writeln!(self.out, "{table}")
    }

    fn draw_unaligned(&mut self, rows: &[Vec<Option<String>>]) -> io::Result<()> {
        if !self.look.tuples_only && self.row_count <= TABLE_ROWS as u64 {
            let names: Vec<&str> = self.columns.iter().map(|column| column.name.as_str()).collect();
            writeln!(self.out, "{}", names.join("|"))?;
        }
        for row in rows {
            let cells: Vec<&str> =
                row.iter().map(|cell| cell.as_deref().unwrap_or(&self.look.null)).collect();
            writeln!(self.out, "{}", cells.join("|"))?;
        }
        Ok(())
    }

    /// A line a column, records apart.
    fn draw_expanded(&mut self, rows: &[Vec<Option<String>>]) -> io::Result<()> {
        let names: Vec<String> = self.columns.iter().map(|column| printable(&column.name)).collect();
        let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        let first = self.row_count - rows.len() as u64 + 1;
        for (number, row) in (first..).zip(rows) {
            let title = if self.look.tuples_only { String::new() } else { format!("[ RECORD {number} ]") };
            writeln!(self.out, "-{title:-<width$}", width = (width + 12).max(title.len() + 1))?;
            for (name, cell) in names.iter().zip(row) {
                let text = self.shown(cell.as_deref());
                for (index, line) in text.split('\n').enumerate() {
                    let name = if index == 0 { name } else { "" };
                    writeln!(self.out, "{name:width$} │ {line}")?;
                }
            }
        }
        Ok(())
    }

    fn shown(&self, cell: Option<&str>) -> String {
        cell.map_or_else(|| self.look.null.clone(), printable)
    }

    /// Characters of the longest line that the table would have, borders included.
    fn table_width(&self, rows: &[Vec<Option<String>>]) -> usize {
        let longest = |text: &str| text.lines().map(|line| line.chars().count()).max().unwrap_or(0);
        let column = |(at, column): (usize, &Column)| {
            let cells = rows.iter().map(|row| row[at].as_deref().map_or(self.look.null.len(), longest));
            cells.max().unwrap_or(0).max(longest(&column.name)) + 3
        };
        self.columns.iter().enumerate().map(column).sum::<usize>() + 1
    }

    fn write_json_row(&mut self, cells: &[Option<&str>]) -> io::Result<()> {
        self.out.write_all(b"{")?;
        for (index, cell) in cells.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            let value = json_value(*cell, self.columns[index].kind);
            write!(self.out, "{comma}{}:{value}", json_string(&self.keys[index]))?;
        }
        self.out.write_all(b"}")
    }
}

impl<W: Write> RowSink for Writer<W> {
    fn data(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.out.write_all(bytes)
    }

    fn begin(&mut self, columns: &[Column]) -> io::Result<()> {
        self.columns = columns.to_vec();
        self.keys = match self.format {
            Format::Json | Format::Jsonl => distinct_names(columns),
            Format::Table | Format::Csv => Vec::new(),
        };
        self.rows.clear();
        self.row_count = 0;
        match self.format {
            Format::Csv if !self.look.tuples_only => {
                let names: Vec<Option<&str>> =
                    columns.iter().map(|column| Some(column.name.as_str())).collect();
                write_csv_line(&mut self.out, &names)
            }
            Format::Json => self.out.write_all(b"["),
            Format::Table | Format::Csv | Format::Jsonl => Ok(()),
        }
    }

    fn row(&mut self, cells: &[Option<&str>]) -> io::Result<()> {
        debug_assert_eq!(cells.len(), self.columns.len());
        self.row_count += 1;
        match self.format {
            Format::Table => {
                self.rows.push(cells.iter().map(|cell| cell.map(str::to_string)).collect());
                if self.rows.len() == TABLE_ROWS { self.draw() } else { Ok(()) }
            }
            Format::Csv => write_csv_line(&mut self.out, cells),
            Format::Json => {
                self.out.write_all(if self.row_count > 1 { b",\n " } else { b"\n " })?;
                self.write_json_row(cells)
            }
            Format::Jsonl => {
                self.write_json_row(cells)?;
                self.out.write_all(b"\n")
            }
        }
    }

    fn end(&mut self) -> io::Result<()> {
        match self.format {
            Format::Table => {
                if !self.rows.is_empty() || self.row_count == 0 {
                    self.draw()?;
                }
                if !self.look.tuples_only {
                    let plural = if self.row_count == 1 { "" } else { "s" };
                    writeln!(self.out, "({} row{plural})", self.row_count)?;
                }
            }
            Format::Json => self.out.write_all(if self.row_count > 0 { b"\n]\n" } else { b"]\n" })?,
            Format::Csv | Format::Jsonl => {}
        }
        self.out.flush()
    }

    fn tag(&mut self, tag: &str) -> io::Result<()> {
        if self.format == Format::Table {
            writeln!(self.out, "{tag}")?;
        }
        self.out.flush()
    }
}

fn table_cell(text: String, kind: Kind) -> Cell {
    let shown = Cell::new(text);
    if kind == Kind::Number { shown.set_alignment(CellAlignment::Right) } else { shown }
}

/// Data must not steer the terminal: control characters but line ends are shown as escapes.
fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => shown.push('\n'),
            '\t' => shown.push_str("    "),
            c if c.is_control() => shown.extend(c.escape_default()),
            c => shown.push(c),
        }
    }
    shown
}

/// Writes one line of CSV (RFC 4180, with `\n`), NULL as an unquoted empty field.
pub fn write_csv_line(out: &mut impl Write, cells: &[Option<&str>]) -> io::Result<()> {
    for (index, cell) in cells.iter().enumerate() {
        if index > 0 {
            out.write_all(b",")?;
        }
        let Some(text) = cell else { continue };
        let is_plain = !text.is_empty() && !text.contains([',', '"', '\n', '\r']);
        match is_plain {
            true => out.write_all(text.as_bytes())?,
            false => write!(out, "\"{}\"", text.replace('"', "\"\""))?,
        }
    }
    out.write_all(b"\n")
}

/// Column names as keys of one object: a second `a` becomes `a_2`.
pub fn distinct_names(columns: &[Column]) -> Vec<String> {
    let (mut names, mut seen) = (Vec::with_capacity(columns.len()), BTreeSet::new());
    // The number that the next column of a name gets, so that a thousand of one name cost a thousand steps.
    let mut next: BTreeMap<&str, u64> = BTreeMap::new();
    for column in columns {
        let mut name = column.name.clone();
        let number = next.entry(&column.name).or_insert(2);
        while !seen.insert(name.clone()) {
            name = format!("{}_{number}", column.name);
            *number += 1;
        }
        names.push(name);
    }
    names
}

pub fn json_value(cell: Option<&str>, kind: Kind) -> String {
    match (cell, kind) {
        (None, _) => "null".to_string(),
        (Some("t" | "true"), Kind::Boolean) => "true".to_string(),
        (Some("f" | "false"), Kind::Boolean) => "false".to_string(),
        (Some(text), Kind::Number) if is_json_number(text) => text.to_string(),
        (Some(text), Kind::Vector) => text.to_string(),
        (Some(text), _) => json_string(text),
    }
}

fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// JSON has no NaN, no infinities, no leading zero and no bare point: those stay strings.
fn is_json_number(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit() || c == '-')
        && text.ends_with(|c: char| c.is_ascii_digit())
        && serde_json::from_str::<serde_json::Number>(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(format: Format, columns: &[(&str, Kind)], rows: &[&[Option<&str>]]) -> String {
        let columns: Vec<Column> =
            columns.iter().map(|(name, kind)| Column { name: name.to_string(), kind: *kind }).collect();
        let mut writer = Writer::new(Vec::new(), format);
        writer.begin(&columns).unwrap();
        for row in rows {
            writer.row(row).unwrap();
        }
        writer.end().unwrap();
        String::from_utf8(writer.out).unwrap()
    }

    const COLUMNS: &[(&str, Kind)] = &[("id", Kind::Number), ("ok", Kind::Boolean), ("name", Kind::Text)];
    const ROWS: &[&[Option<&str>]] =
        &[&[Some("1"), Some("t"), Some("a,\"b\"")], &[Some("NaN"), None, Some("")], &[None, Some("f"), None]];

    #[test]
    fn csv_tells_null_from_empty() {
        assert_eq!(write(Format::Csv, COLUMNS, ROWS), "id,ok,name\n1,t,\"a,\"\"b\"\"\"\nNaN,,\"\"\n,f,\n");
        assert_eq!(write(Format::Csv, &[("a", Kind::Text)], &[&[Some("x\r\ny")]]), "a\n\"x\r\ny\"\n");
    }

    #[test]
    fn json_has_its_own_types() {
        let lines = "{\"id\":1,\"ok\":true,\"name\":\"a,\\\"b\\\"\"}\n{\"id\":\"NaN\",\"ok\":null,\"name\":\"\"}\n{\"id\":null,\"ok\":false,\"name\":null}\n";
        assert_eq!(write(Format::Jsonl, COLUMNS, ROWS), lines);
        let whole = write(Format::Json, COLUMNS, ROWS);
        let parsed: serde_json::Value = serde_json::from_str(&whole).unwrap();
        assert_eq!(parsed.as_array().unwrap().len(), 3);
        assert_eq!(write(Format::Json, COLUMNS, &[]), "[]\n");
    }

    #[test]
    fn json_numbers() {
        for good in ["0", "-1", "1.50", "1e10", "123456789012345678901234567890.5"] {
            assert!(is_json_number(good), "{good}");
        }
        for bad in ["NaN", "Infinity", "-Infinity", "01", ".5", "1.", "", "1 2", "--1", "-", "true", " 1"] {
            assert!(!is_json_number(bad), "{bad}");
        }
    }

    #[test]
    fn json_keys_are_distinct() {
        let columns = [("a", Kind::Number), ("a", Kind::Number), ("a_2", Kind::Number)];
        let line = write(Format::Jsonl, &columns, &[&[Some("1"), Some("2"), Some("3")]]);
        assert_eq!(line, "{\"a\":1,\"a_2\":2,\"a_2_2\":3}\n");
    }

    #[test]
    fn tables_align_and_count() {
        let expected = "\
┌──────┬──────┬───────┐
│ id   ┆ ok   ┆ name  │
╞══════╪══════╪═══════╡
│    1 ┆ t    ┆ a,\"b\" │
│  NaN ┆ NULL ┆       │
│ NULL ┆ f    ┆ NULL  │
└──────┴──────┴───────┘
(3 rows)
";
        assert_eq!(write(Format::Table, COLUMNS, ROWS), expected);
        assert!(write(Format::Table, COLUMNS, &ROWS[..1]).ends_with("(1 row)\n"));
        assert!(write(Format::Table, COLUMNS, &[]).contains("name"));
    }

    #[test]
    fn a_line_a_column() {
        let shown = |expanded, width| {
            let mut writer = Writer::new(Vec::new(), Format::Table);
            writer.look = Look { expanded, width, null: "-".into(), ..Look::default() };
            let columns = [("id", Kind::Number), ("name", Kind::Text)];
            writer.begin(&columns.map(|(name, kind)| Column { name: name.into(), kind })).unwrap();
            writer.row(&[Some("1"), Some("a\nb")]).unwrap();
            writer.row(&[Some("2"), None]).unwrap();
            writer.end().unwrap();
            String::from_utf8(writer.out).unwrap()
        };
        let expected = "-[ RECORD 1 ]----\nid   │ 1\nname │ a\n     │ b\n-[ RECORD 2 ]----\nid   │ 2\nname │ -\n(2 rows)\n";
        assert_eq!(shown(Expanded::On, None), expected);
        assert_eq!(shown(Expanded::Auto, Some(10)), expected);
        assert!(shown(Expanded::Auto, Some(80)).contains('┌') && shown(Expanded::Auto, None).contains('┌'));
    }

    #[test]
    fn data_does_not_steer_the_terminal() {
        let table = write(Format::Table, &[("a", Kind::Text)], &[&[Some("\u{1b}[2J")]]);
        assert!(!table.contains('\u{1b}'), "{table}");
    }

    #[test]
    fn long_results_are_drawn_in_runs() {
        let row: &[Option<&str>] = &[Some("1")];
        let rows = vec![row; TABLE_ROWS + 1];
        let table = write(Format::Table, &[("a", Kind::Number)], &rows);
        assert_eq!(table.matches('╞').count(), 2);
        assert!(table.ends_with("(10001 rows)\n"));
        let exact = write(Format::Table, &[("a", Kind::Number)], &rows[1..]);
        assert_eq!(exact.matches('╞').count(), 1);
    }

    #[test]
    fn tags_are_for_people() {
        let mut writer = Writer::new(Vec::new(), Format::Table);
        writer.tag("INSERT 0 3").unwrap();
        writer.set_format(Format::Csv);
        writer.tag("INSERT 0 4").unwrap();
        assert_eq!(String::from_utf8(writer.out).unwrap(), "INSERT 0 3\n");
    }
}
