//! `orrery import`: a CSV file into a table, in one transaction, so that after any failure the table is as it was (or
//! absent, with `--create`).
//!
//! Files come as people save them. What form one has is recognised ([`layout`], [`input`]) and said where it is not the usual; what can be
//! read in two ways is refused with the option that decides.

mod columns;
mod csv;
mod groups;
mod infer;
mod input;
mod layout;
mod looks;

pub use input::Input;

use columns::{Column, Target};
use csv::{Field, Reader};
use infer::Inference;
use input::{Source, Text};
use layout::{Layout, Told};

use crate::args::ImportArguments;
use crate::db::{ImportRow, Session};
use crate::error::{Result, ShellError, SqlError};
use crate::format::RowSink;

/// How a file is to be read; what is not said is recognised.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// A text that stands for NULL, beside the unquoted empty field.
    null: Option<String>,
    encoding: Option<String>,
    told: Told,
}

impl Reading {
    /// As recognised, with a text for NULL.
    pub fn with_null(null: &str) -> Reading {
        Reading { null: Some(null.to_string()), ..Reading::default() }
    }

    fn of(arguments: &ImportArguments) -> Result<Reading> {
        let delimiter = arguments.delimiter.as_deref().map(|text| match text.as_bytes() {
            b"tab" | b"\\t" => Ok(b'\t'),
            [one] if one.is_ascii() && !matches!(one, b'"' | b'\n' | b'\r') => Ok(*one),
            _ => Err(ShellError::Usage(format!("--delimiter {text}: one character, or tab"))),
        });
        let has_names = match (arguments.header, arguments.no_header) {
            (true, _) => Some(true),
            (_, true) => Some(false),
            _ => None,
        };
        let told = Told { delimiter: delimiter.transpose()?, skip: arguments.skip, has_names };
        Ok(Reading { null: arguments.null.clone(), encoding: arguments.encoding.clone(), told })
    }
}

/// Imports, and answers how many rows.
///
/// # Errors
/// The file, a row that does not fit (with its line), or the database; the transaction is rolled back.
pub fn run(session: &mut dyn Session, arguments: &ImportArguments) -> Result<u64> {
    let input = Input::File(arguments.file.clone());
    let reading = Reading::of(arguments)?;
    let (count, notes) = import(session, &input, &arguments.table, &reading, arguments.create)?;
    for note in notes {
        eprintln!("NOTICE:  {note}");
    }
    settle(session, &arguments.table);
    Ok(count)
}

/// As [`run`], from any input, and without what comes after the commit. Answers what was assumed, too.
///
/// # Errors
/// As [`run`].
pub fn import(
    session: &mut dyn Session,
    input: &Input,
    table: &str,
    reading: &Reading,
    is_new: bool,
) -> Result<(u64, Vec<String>)> {
    let mut source = Source::open(input, is_new)?;
    let mut rows = Rows::open(&mut source, reading)?;
    let table = columns::table_name(table);
    let target = match is_new {
        false => Target::existing(session, &table, &mut rows)?,
        true => {
            source.progress.set_message("reading types");
            let inferred = infer(&mut rows)?;
            rows = Rows::open(&mut source, reading)?;
            rows.take_names()?;
            inferred
        }
    };
    source.progress.set_message("");
    session.execute("BEGIN", &mut Silent)?;
    let loaded = load(session, &table, &mut rows, &target, is_new);
    source.progress.set_message("committing");
    match loaded.and_then(|count| session.execute("COMMIT", &mut Silent).map(|()| count)) {
        Ok(count) => {
            source.progress.finish_and_clear();
            Ok((count, rows.notes(&target)))
        }
        Err(error) => {
            source.progress.abandon();
            // The first error is the one to tell; a rollback that fails too leaves nothing behind either.
            let _ = session.execute("ROLLBACK", &mut Silent);
            Err(error)
        }
    }
}

/// After the commit: statistics for the planner, and the log folded into the file. The rows are durable without either,
/// so a failure is told and no error.
fn settle(session: &mut dyn Session, table: &str) {
    for statement in [format!("ANALYZE {}", columns::table_name(table)), "CHECKPOINT".to_string()] {
        if let Err(error) = session.execute(&statement, &mut Silent) {
            eprintln!("the rows are in, but {statement} failed: {error}");
        }
    }
}

/// A first pass over the whole file.
fn infer(rows: &mut Rows) -> Result<Target> {
    let names = rows.take_names()?;
    let width = names.as_ref().map_or(rows.layout.width, Vec::len);
    let unnamed: Vec<bool> = names.iter().flatten().map(String::is_empty).collect();
    let (names, mut notes) = columns::names_of(names, width);
    let mut inference = Inference::new(names.len());
    let mut last = None;
    while let Some(record) = rows.next_record(names.len())? {
        let line = rows.reader.record_line();
        let value = |field| rows.value(field, false).filter(|text| !text.is_empty());
        inference.observe(line, record.iter().map(value));
        last = Some((line, record));
    }
    if let Some((line, record)) = last
        && let Some(text) = record.iter().map(|field| field.text.trim()).find(|text| !text.is_empty())
        && looks::is_total(text)
    {
        notes.push(format!(
            "line {line} (\"{text}\") looks like a sum of the others, and is a row of the table"
        ));
    }
    Ok(Target::new(names, &unnamed, &inference, notes))
}

fn load(
    session: &mut dyn Session,
    table: &str,
    rows: &mut Rows,
    target: &Target,
    is_new: bool,
) -> Result<u64> {
    if is_new {
        session.execute(&target.create_statement(table), &mut Silent)?;
    }
    let taken = target.columns.iter().filter(|column| !column.is_left_out);
    let names: Vec<String> = taken.map(|column| column.name.clone()).collect();
    let mut places = Places::default();
    let loaded = session.load(table, &names, &mut || {
        let Some(record) = rows.next_record(target.columns.len())? else { return Ok(None) };
        places.note(rows.reader.record_line(), &record);
        Ok(Some(rows.row(record, &target.columns)))
    });
    loaded.map_err(|error| places.place(error, &rows.name))
}

/// The file's rows.
struct Rows {
    reader: Reader<Text>,
    layout: Layout,
    null: Option<String>,
    name: String,
    /// The record of names, or the first row, read already.
    first: Option<Vec<Field>>,
    /// Rows of nothing but separators.
    empty_count: u64,
    /// The user said whether there are names.
    is_told: bool,
}

impl Rows {
    fn open(source: &mut Source, reading: &Reading) -> Result<Self> {
        let name = source.name.clone();
        let mut text = source.text(reading.encoding.as_deref())?;
        let encoding = text.encoding.filter(|_| reading.encoding.is_none());
        let (sample, is_whole) = text.sample().map_err(ShellError::io(&name))?;
        let mut layout = layout::judge(sample, is_whole, &reading.told, &name)?;
        layout.notes.extend(encoding.map(|encoding| format!("in {encoding}")));
        let mut reader = Reader::new(text, &name, layout.dialect);
        reader.skip_lines(layout.skip)?;
        Ok(Rows {
            reader,
            layout,
            null: reading.null.clone(),
            name,
            first: None,
            empty_count: 0,
            is_told: reading.told.has_names.is_some(),
        })
    }

    /// What was taken for names is the first row.
    fn give_back(&mut self, names: Vec<String>) {
        self.layout.has_names = false;
        self.first = Some(names.into_iter().map(|text| Field { text, is_quoted: false }).collect());
    }

    /// The names of the columns, if the file has them. Before any row. Errors: there is no line at all.
    fn take_names(&mut self) -> Result<Option<Vec<String>>> {
        let mut next = || {
            let next = self.reader.next_record()?;
            next.ok_or_else(|| ShellError::Usage(format!("{}: no header line", self.name)))
        };
        let texts = |record: Vec<Field>| record.iter().map(|field| field.text.trim().to_string()).collect();
        let groups: Vec<Vec<String>> =
            (0..self.layout.group_count).map(|_| next().map(texts)).collect::<Result<_>>()?;
        let first = next()?;
        if self.layout.has_names {
            return Ok(Some(groups::names_below(&groups, &texts(first))));
        }
        self.first = Some(first);
        Ok(None)
    }

    /// The next record that has anything. Errors: 22P04 for one that has not so many fields.
    fn next_record(&mut self, width: usize) -> Result<Option<Vec<Field>>> {
        loop {
            let next = match self.first.take() {
                Some(first) => Some(first),
                None => self.reader.next_record()?,
            };
            let Some(record) = next else { return Ok(None) };
            if record.len() > 1 && record.iter().all(|field| field.is_absent(self.layout.all_quoted)) {
                self.empty_count += 1;
                continue;
            }
            if record.len() == width {
                return Ok(Some(record));
            }
            let (line, found) = (self.reader.record_line(), record.len());
            let wanted = if self.layout.has_names {
                format!("the header has {width}")
            } else {
                format!("there are {width} columns")
            };
            let message = format!("{}, line {line}: {found} fields, and {wanted}", self.name);
            let hint = format!(
                "The fields were taken to be separated by {}. --delimiter says another character, --skip leaves lines out.",
                layout::shown(self.layout.dialect.delimiter)
            );
            return Err(
                SqlError { code: "22P04".into(), message, hint: Some(hint), ..SqlError::default() }.into()
            );
        }
    }

    /// A field's text; `None` is NULL. Quotes around nothing are an empty text, where the column has texts: programs that put all fields
    /// in quotes mean NULL elsewhere.
    fn value<'f>(&self, field: &'f Field, is_text: bool) -> Option<&'f str> {
        let text = field.text.as_str();
        let is_null = match text.is_empty() {
            true => !field.is_quoted || !is_text || self.null.as_deref() == Some(""),
            // Where all fields stand in quotes, these tell nothing.
            false => (!field.is_quoted || self.layout.all_quoted) && self.null.as_deref() == Some(text),
        };
        match (is_null, is_text) {
            (true, _) => None,
            (false, true) => Some(text),
            (false, false) => Some(text.trim()),
        }
    }

    fn row(&self, record: Vec<Field>, columns: &[Column]) -> ImportRow {
        let cells = record.iter().zip(columns).filter(|(_, column)| !column.is_left_out);
        cells.map(|(field, column)| self.value(field, column.is_text).map(str::to_string)).collect()
    }

    /// What was assumed and changed, for people.
    fn notes(&self, target: &Target) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.layout.notes.is_empty() {
            notes.push(format!("{}: {}", self.name, self.layout.notes.join("; ")));
        }
        if self.empty_count > 0 {
            let rows = if self.empty_count == 1 { "row" } else { "rows" };
            notes.push(format!("{}: {} empty {rows} left out", self.name, self.empty_count));
        }
        notes.extend(target.notes.iter().cloned());
        notes
    }
}

/// Where in the file the lines came from that the database was given: it tells its own.
#[derive(Default)]
struct Places {
    given: u64,
    /// From this line given on, this much is to be added.
    shifts: Vec<(u64, i64)>,
}

impl Places {
    fn note(&mut self, line: u64, record: &[Field]) {
        let shift = line as i64 - (self.given + 1) as i64;
        if self.shifts.last().is_none_or(|(_, last)| *last != shift) {
            self.shifts.push((self.given + 1, shift));
        }
        self.given += 1 + record.iter().map(|field| field.text.matches('\n').count() as u64).sum::<u64>();
    }

    fn line(&self, given: u64) -> u64 {
        let at = self.shifts.partition_point(|(from, _)| *from <= given);
        at.checked_sub(1).map_or(given, |at| given.saturating_add_signed(self.shifts[at].1))
    }

    /// `COPY t, line 4` becomes the file's name and line.
    fn place(&self, error: ShellError, name: &str) -> ShellError {
        let ShellError::Sql(mut error) = error else { return error };
        let detail = error.detail.take();
        error.detail = detail.map(|detail| self.told(&detail, name).unwrap_or(detail));
        ShellError::Sql(error)
    }

    fn told(&self, detail: &str, name: &str) -> Option<String> {
        let start = detail.rfind("COPY ")?;
        let number_at = start + detail[start..].find(", line")? + ", line".len();
        let rest = detail[number_at..].trim_start_matches('s').trim_start();
        let mut ends = rest.splitn(2, |c: char| !c.is_ascii_digit());
        let (first, after) = (
            ends.next()?.parse().ok()?,
            &rest[rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len())..],
        );
        let (before, first) = (&detail[..start], self.line(first));
        if let Some(last) = after.strip_prefix(" to ") {
            let digits = last.find(|c: char| !c.is_ascii_digit()).unwrap_or(last.len());
            let (last, after) = (self.line(last[..digits].parse().ok()?), &last[digits..]);
            return Some(format!("{before}{name}, lines {first} to {last}{after}"));
        }
        Some(format!("{before}{name}, line {first}{after}"))
    }
}

/// For statements whose result nobody reads.
struct Silent;

impl RowSink for Silent {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::FakeSession;
    use std::io::Write;

    fn import(name: &str, bytes: &[u8], null: Option<&str>, create: bool) -> (Result<u64>, FakeSession) {
        let folder = std::env::temp_dir().join(format!("orrery-import-{}-{name}", std::process::id()));
        std::fs::write(&folder, bytes).unwrap();
        let arguments = ImportArguments {
            database: ":memory:".into(),
            table: "T".into(),
            file: folder.to_string_lossy().into_owned(),
            null: null.map(str::to_string),
            create,
            delimiter: None,
            encoding: None,
            skip: None,
            header: false,
            no_header: false,
        };
        let mut session = FakeSession::default();
        let result = run(&mut session, &arguments);
        std::fs::remove_file(&folder).unwrap();
        (result, session)
    }

    #[test]
    fn a_table_is_created_and_filled_in_one_transaction() {
        let (result, session) = import("a.csv", b"Id,name,\n1,x,NA\n2,\"\",2013-01-01\n", Some("NA"), true);
        assert_eq!(result.unwrap(), 2);
        let create = "CREATE TABLE \"t\" (\"id\" integer, \"name\" text, \"column3\" date)";
        let load = "LOAD \"t\" (id, name, column3)";
        assert_eq!(session.statements, ["BEGIN", create, load, "COMMIT", "ANALYZE \"t\"", "CHECKPOINT"]);
        let cell = |text: &str| Some(text.to_string());
        assert_eq!(session.loaded[0], [cell("1"), cell("x"), None]);
        assert_eq!(session.loaded[1], [cell("2"), cell(""), cell("2013-01-01")]);
    }

    #[test]
    fn gzip_is_unpacked() {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(b"a\n1\n2\n").unwrap();
        let (result, session) = import("b.csv.gz", &encoder.finish().unwrap(), None, false);
        assert_eq!(result.unwrap(), 2);
        assert_eq!(session.statements[1..4], ["BEGIN", "LOAD \"t\" (a)", "COMMIT"]);
    }

    #[test]
    fn a_bad_row_rolls_back() {
        let (result, session) = import("d.csv", b"a,b\n1,2\n3\n", None, false);
        assert!(result.unwrap_err().to_string().contains("line 3: 1 fields, and the header has 2 (22P04)"));
        assert_eq!(session.statements.last().unwrap(), "ROLLBACK");
    }

    #[test]
    fn an_empty_file_is_told() {
        assert!(import("f.csv", b"", None, false).0.unwrap_err().to_string().contains("no header"));
    }

    #[test]
    fn lines_are_the_files_own() {
        let field = |text: &str| Field { text: text.into(), is_quoted: true };
        let mut places = Places::default();
        // Two lines of a title and one of names are before; the second record has three lines, and an empty line follows.
        for (line, text) in [(4, "a"), (5, "b\nc\nd"), (9, "e"), (10, "f")] {
            places.note(line, &[field(text)]);
        }
        assert_eq!([1, 2, 5, 6].map(|given| places.line(given)), [4, 5, 9, 10]);
        for (detail, expected) in [
            ("COPY t, line 5, column qty: \"12a\"", "x.csv, line 9, column qty: \"12a\""),
            (
                "Failing row contains (1). (COPY t, lines 1 to 6)",
                "Failing row contains (1). (x.csv, lines 4 to 10)",
            ),
        ] {
            assert_eq!(places.told(detail, "x.csv").unwrap(), expected);
        }
    }

    /// The demo's data has the types that the demo's queries count on.
    #[test]
    fn types_of_the_demo_data() {
        let types = |file: &str| {
            let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../data/nycflights13/");
            let mut source = Source::open(&Input::File(format!("{root}{file}")), true).unwrap();
            let target = infer(&mut Rows::open(&mut source, &Reading::with_null("NA")).unwrap()).unwrap();
            let list = target.create_statement("t").replace("CREATE TABLE t (", "").replace(')', "");
            list.split(", ")
                .map(|column| column.rsplit('"').next().unwrap().trim().to_string())
                .collect::<Vec<_>>()
                .join(", ")
        };
        assert_eq!(types("airlines.csv"), "text, text");
        assert_eq!(
            types("airports.csv"),
            "text, text, double precision, double precision, integer, integer, text, text"
        );
        let flights = types("flights-2013-01.csv.gz");
        assert!(flights.starts_with("integer, integer, integer, integer"), "{flights}");
        assert!(flights.ends_with("timestamptz"), "{flights}");
    }
}
