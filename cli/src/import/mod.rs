//! `orrery import`: a file into a table, in one transaction, so that after any failure the table is as it was (or
//! absent, with `--create`).
//!
//! Files come as people save them. What form one has is recognised ([`orrery_files::text`], [`input`]) and said where it is not the usual; what can be
//! read in two ways is refused with the option that decides.

mod binary;
mod cells;
mod input;
mod options;
mod pieces;
mod places;
pub mod sqlite;
mod table;

pub use input::Input;
pub use orrery_files::text::options::Reading;

use input::{Content, Source};
use orrery_files::text::columns::{self, Target};
use orrery_files::text::convert::Conversion;
use orrery_files::text::copy_text::CopyText;
use orrery_files::text::decode::Text;
use orrery_files::text::infer::Inference;
use orrery_files::text::json::{self, Objects, Survey};
use orrery_files::text::looks;
use orrery_files::text::rows::Rows;
use pieces::NextRow;
use places::Places;

use crate::args::ImportArguments;
use crate::db::Session;
use crate::error::{Result, ShellError};
use crate::format::RowSink;

/// Imports, and answers how many rows.
///
/// # Errors
/// The file, a row that does not fit (with its line), or the database; the transaction is rolled back.
pub fn run(session: &mut dyn Session, arguments: &ImportArguments) -> Result<u64> {
    let reading = options::reading_of(arguments)?;
    let mut source =
        Source::open(&Input::File(arguments.file.clone().unwrap_or_default()), arguments.create)?;
    let mut job = Job {
        session,
        table: table::table_name(&arguments.table),
        reading: &reading,
        is_new: arguments.create,
    };
    let (count, notes) = match source.content()? {
        Content::Workbook => job.import_workbook(source, arguments.sheet.as_deref())?,
        _ if arguments.sheet.is_some() => {
            return Err(ShellError::Usage(format!("--sheet: {} is no Excel workbook", source.name)));
        }
        Content::Columns(format) => job.import_columns(source, format, arguments.truncate_nanoseconds)?,
        Content::Text => job.import_text(source)?,
    };
    for note in notes {
        eprintln!("NOTICE:  {note}");
    }
    settle(session, &table::table_name(&arguments.table));
    Ok(count)
}

/// As [`run`], of a text from any input, and without what comes after the commit. Answers what was assumed, too.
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
    Job { session, table: table::table_name(table), reading, is_new }
        .import_text(Source::open(input, is_new)?)
}

/// An import under way.
struct Job<'j> {
    session: &'j mut dyn Session,
    /// As SQL.
    table: String,
    reading: &'j Reading,
    is_new: bool,
}

impl Job<'_> {
    fn import_text(&mut self, mut source: Source) -> Result<(u64, Vec<String>)> {
        let mut text = source.text(self.reading.encoding.as_deref())?;
        let (sample, _) = text.sample().map_err(ShellError::io(&source.name))?;
        let is_json = self.reading.is_json.unwrap_or_else(|| json::is_json(sample));
        if is_json { self.import_json(source.kept(text)?) } else { self.import_csv(source, text) }
    }

    fn import_csv(&mut self, mut source: Source, text: Text) -> Result<(u64, Vec<String>)> {
        let reading = self.reading;
        let mut rows = Rows::open(text, &source.name, reading)?;
        let target = match self.is_new {
            false => table::existing(self.session, &self.table, &mut rows)?,
            true => {
                source.progress.set_message("reading types");
                let inferred = infer(&mut rows, reading)?;
                rows = Rows::open(source.text(reading.encoding.as_deref())?, &source.name, reading)?;
                rows.take_names()?;
                inferred
            }
        };
        let conversion =
            Conversion::new(&target.columns, reading, rows.may_have_decimal_commas(), &rows.sample);
        let (count, notes) =
            self.load(&source, &target, conversion, &mut |text| Ok(text.push_record(&mut rows)?))?;
        Ok((count, [rows.notes(), notes].concat()))
    }

    fn import_json(&mut self, mut source: Source) -> Result<(u64, Vec<String>)> {
        let reading = self.reading;
        let open = |source: &mut Source| {
            Ok::<_, ShellError>(Objects::new(
                source.text(reading.encoding.as_deref())?,
                &source.name,
                reading,
            ))
        };
        source.progress.set_message("reading keys");
        let survey = Survey::of(&mut open(&mut source)?, reading, &mut || Ok(true))?;
        let target = match self.is_new {
            true => survey.target().with_told_types(reading)?,
            false => table::existing_named(self.session, &self.table, &survey.keys)?,
        };
        let mut objects = open(&mut source)?;
        if survey.keys.is_empty() {
            let is_empty = !self.is_new && objects.next_object()?.is_none();
            let refusal = || {
                ShellError::Usage(format!("{}: no object has a key that could name a column", source.name))
            };
            return is_empty.then(|| (0, Vec::new())).ok_or_else(refusal);
        }
        self.load(&source, &target, Conversion::new(&target.columns, reading, false, &[]), &mut |text| {
            let Some(object) = objects.next_object()? else { return Ok(false) };
            let mut row = vec![None; target.columns.len()];
            for (key, value) in &object {
                let changed =
                    || ShellError::Usage(format!("{}: the file changed while it was read", source.name));
                let place = *survey.places.get(key).ok_or_else(changed)?;
                row[place] = objects.cell(value, &target.columns[place], reading.null.as_deref())?;
            }
            text.push_row(objects.line(), &row)?;
            Ok(true)
        })
    }

    /// Makes the table if it is new, and fills it, in one transaction.
    fn load(
        &mut self,
        source: &Source,
        target: &Target,
        conversion: Conversion,
        next: NextRow<'_>,
    ) -> Result<(u64, Vec<String>)> {
        source.progress.set_message("");
        self.session.execute("BEGIN", &mut Silent)?;
        let mut text = CopyText::new(&source.name, &target.columns, conversion);
        let loaded = self.fill(source, target, &mut text, next);
        source.progress.set_message("committing");
        match loaded.and_then(|count| self.session.execute("COMMIT", &mut Silent).map(|()| count)) {
            Ok(count) => {
                source.progress.finish_and_clear();
                Ok((count, [target.notes.clone(), text.conversion.notes(self.reading)].concat()))
            }
            Err(error) => {
                source.progress.abandon();
                // The first error is the one to tell; a rollback that fails too leaves nothing behind either.
                let _ = self.session.execute("ROLLBACK", &mut Silent);
                Err(error)
            }
        }
    }

    fn fill(
        &mut self,
        source: &Source,
        target: &Target,
        text: &mut CopyText<'_>,
        next: NextRow<'_>,
    ) -> Result<u64> {
        if self.is_new {
            self.session.execute(&table::create_statement(target, &self.table), &mut Silent)?;
        }
        let statement = table::copy_statement(target, &self.table);
        let loaded = pieces::copy(self.session, &statement, text, next, source.is_pipe());
        loaded.map_err(|error| Places { shifts: std::mem::take(&mut text.shifts) }.place(error, &source.name))
    }
}

/// After the commit: statistics for the planner, and the log folded into the file. The rows are durable without either,
/// so a failure is told and no error.
fn settle(session: &mut dyn Session, tables: &str) {
    // ANALYZE is far quicker once the rows are in the tree. If this fails, so does the CHECKPOINT below.
    let _ = session.checkpoint();
    for statement in [format!("ANALYZE {tables}"), "CHECKPOINT".to_string()] {
        if let Err(error) = session.execute(&statement, &mut Silent) {
            eprintln!("the rows are in, but {statement} failed: {error}");
        }
    }
}

/// A first pass over the whole file.
fn infer(rows: &mut Rows, reading: &Reading) -> Result<Target> {
    let names = rows.take_names()?;
    let width = names.as_ref().map_or(rows.layout.width, Vec::len);
    let unnamed: Vec<bool> = names.iter().flatten().map(String::is_empty).collect();
    let (names, mut notes) = columns::names_of(names, width);
    let mut inference = Inference::new(
        names.len(),
        reading.date_order,
        reading.has_decimal_commas || rows.may_have_decimal_commas(),
    );
    let mut cells = vec![cells::CellTypes::default(); if reading.told.has_typed_cells { width } else { 0 }];
    let mut last = None;
    while let Some(record) = rows.next_record(names.len())? {
        let line = rows.line();
        let value = |field| rows.value(field, false).filter(|text| !text.is_empty());
        inference.observe(line, record.iter().map(value));
        for (types, field) in cells.iter_mut().zip(&record) {
            value(field).inspect(|text| types.observe(text, field.is_quoted));
        }
        if let Some((_, earlier)) = last.replace((line, record)) {
            rows.recycle(earlier);
        }
    }
    notes.extend(last.and_then(|(line, record)| looks::total_note(line, &record)));
    let mut target = Target::new(names, &unnamed, inference, reading, notes);
    cells.iter().enumerate().for_each(|(place, types)| types.apply(&mut target, place));
    Ok(target.with_told_types(reading)?)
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
            file: Some(folder.to_string_lossy().into_owned()),
            null: null.map(str::to_string),
            create,
            ..ImportArguments::default()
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
        let load = r#"COPY "t" ("id", "name", "column3") FROM STDIN WITH (FORMAT csv)"#;
        assert_eq!(session.statements, ["BEGIN", create, load, "COMMIT", "ANALYZE \"t\"", "CHECKPOINT"]);
        assert_eq!(session.loaded, ["1,x,\n", "2,\"\",2013-01-01\n"]);
    }

    #[test]
    fn gzip_is_unpacked() {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(b"a\n1\n2\n").unwrap();
        let (result, session) = import("b.csv.gz", &encoder.finish().unwrap(), None, false);
        assert_eq!(result.unwrap(), 2);
        assert_eq!(
            session.statements[1..4],
            ["BEGIN", r#"COPY "t" ("a") FROM STDIN WITH (FORMAT csv)"#, "COMMIT"]
        );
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

    /// The demo's data has the types that the demo's queries count on.
    #[test]
    fn types_of_the_demo_data() {
        let types = |file: &str| {
            let root = concat!(env!("CARGO_MANIFEST_DIR"), "/data/nycflights13/");
            let mut source = Source::open(&Input::File(format!("{root}{file}")), true).unwrap();
            let reading = Reading::with_null("NA");
            let target =
                infer(&mut Rows::open(source.text(None).unwrap(), file, &reading).unwrap(), &reading)
                    .unwrap();
            let list = table::create_statement(&target, "t").replace("CREATE TABLE t (", "").replace(')', "");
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
