//! One CSV file as a [`Source`].

use crate::Input;
use crate::Source;
use crate::options::Options;
use crate::pruning::Keep;
use crate::text::columns::Target;
use crate::text::csv::Field as Cell;
use crate::text::error::{ReadError, in_sql};
use crate::text::infer::Inference;
use crate::text::layout::Layout;
use crate::text::looks::total_note;
use crate::text::rows::Rows;
use crate::text_source::{Progress, Sample, Setup, Values, open_text, sql_type};
use orrery_base::{Governor, Result};
use orrery_plan::Field;
use orrery_plan::external::FileRows;
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use orrery_types::text::{self, FormatSettings};

struct CsvFile {
    rows: Rows,
    options: Options,
    /// See [`Source::column_notes`].
    column_notes: Vec<String>,
    columns: Vec<Field>,
    /// Fields of a record. There may be one more than columns, for a separator at the end of each line.
    width: usize,
    row_estimate: f64,
    comma_columns: Vec<String>,
}

/// With `sampling` it reads rows to find the types, and cannot be read afterwards.
pub(crate) fn open(
    file: Input,
    path: &str,
    setup: Setup<'_>,
    declared: Option<&[Field]>,
    sampling: Option<&Governor>,
) -> Result<Box<dyn Source>> {
    let (mut text, progress) = open_text(file, path, setup)?;
    let is_empty = text.sample().map_err(ReadError::io(path))?.0.trim_ascii().is_empty();
    let mut reading = setup.0.reading.clone();
    if [".tsv", ".tsv.gz", ".tsv.zst"]
        .iter()
        .any(|suffix| orrery_types::names::without_query(path).ends_with(suffix))
    {
        reading.told.delimiter.get_or_insert(b'\t');
    }
    let mut rows = Rows::open(text, path, &reading)?;
    let columns = match (is_empty, declared) {
        (true, _) => Vec::new(),
        (false, Some(declared)) => pass_header(&mut rows, declared).map(|()| declared.to_vec())?,
        (false, None) => named_columns(&mut rows)?,
    };
    setup.0.notices.add(path, rows.layout.notes.clone());
    let comma_columns = setup.0.comma_columns.clone();
    let mut file = CsvFile {
        width: columns.len(),
        rows,
        options: setup.0.clone(),
        column_notes: Vec::new(),
        columns,
        row_estimate: 0.0,
        comma_columns,
    };
    if let Some(governor) = sampling {
        file.sample(setup.0, governor, &progress)?;
    }
    Ok(Box::new(file))
}

/// Without names they are numbered from 0, with equal numbers of digits, as in DuckDB.
fn named_columns(rows: &mut Rows) -> Result<Vec<Field>> {
    let names = rows.take_names()?.unwrap_or_else(|| vec![String::new(); rows.layout.width]);
    let count = names.len();
    let column = |(place, name): (usize, String)| {
        let name = if name.is_empty() { unnamed(place, count) } else { name };
        Field { name, ty: SqlType::Unknown }
    };
    Ok(names.into_iter().enumerate().map(column).collect())
}

fn unnamed(place: usize, count: usize) -> String {
    format!("column{place:0digits$}", digits = (count - 1).to_string().len())
}

/// Unless the statement says, the first line is a header if it has one of the declared names, or is no row of the declared types.
fn pass_header(rows: &mut Rows, declared: &[Field]) -> Result<()> {
    let Some(names) = rows.take_names()? else { return Ok(()) };
    let is_name = |(name, column): (&String, &Field)| {
        name.eq_ignore_ascii_case(&column.name) || !name.is_empty() && text::parse(name, column.ty).is_err()
    };
    if !rows.is_told && !names.iter().zip(declared).any(is_name) {
        rows.give_back();
    }
    Ok(())
}

impl CsvFile {
    fn sample(&mut self, options: &Options, governor: &Governor, progress: &Progress) -> Result<()> {
        let (rows, reading) = (&mut self.rows, &options.reading);
        let may_have_commas = reading.has_decimal_commas || rows.may_have_decimal_commas();
        let mut inference = Inference::new(self.width, reading.date_order, may_have_commas);
        let mut sample = Sample::new(options, governor);
        while sample.goes_on()?
            && let Some(record) = rows.next_record(self.width)?
        {
            inference.observe(
                rows.line(),
                record.iter().map(|it| rows.value(it, false).filter(|it| !it.is_empty())),
            );
        }
        self.row_estimate = sample.row_estimate(progress);
        let is_null: Vec<bool> = (0..self.width).map(|place| inference.is_empty(place)).collect();
        let names = self.columns.iter().map(|column| crate::text::columns::folded(&column.name)).collect();
        let target = Target::new(names, &[], inference, reading, Vec::new());
        self.column_notes = target.notes;
        for ((column, found), _) in
            self.columns.iter_mut().zip(&target.columns).zip(&is_null).filter(|it| !it.1)
        {
            column.ty = sql_type(&found.type_name);
            if found.has_decimal_commas == Some(true) && !self.comma_columns.contains(&column.name) {
                self.comma_columns.push(column.name.clone());
            }
        }
        // A separator at the end of each line, the header's too, makes no column.
        if let ([_, .., last], Some(true)) = (&self.columns[..], is_null.last())
            && rows.layout.has_names
            && last.name == unnamed(self.width - 1, self.width)
        {
            self.columns.pop();
        }
        Ok(())
    }
}

impl Source for CsvFile {
    fn columns(&self) -> &[Field] {
        &self.columns
    }

    fn row_estimate(&self) -> f64 {
        self.row_estimate
    }

    fn comma_columns(&self) -> &[String] {
        &self.comma_columns
    }

    fn notes(&self) -> Vec<String> {
        self.rows.layout.notes.iter().map(|it| in_sql(it)).collect()
    }

    fn column_notes(&self) -> &[String] {
        &self.column_notes
    }

    fn layout(&self) -> Option<&Layout> {
        Some(&self.rows.layout)
    }

    fn read(
        self: Box<Self>,
        wanted: &[(usize, SqlType)],
        _: Keep<'_>,
        settings: FormatSettings,
    ) -> Result<Box<dyn FileRows>> {
        let CsvFile { rows, options, columns, width, comma_columns, .. } = *self;
        let has_commas = |name: &str| {
            options.reading.has_decimal_commas
                || rows.may_have_decimal_commas() && comma_columns.iter().any(|it| it == name)
        };
        let places = wanted.iter().map(|it| it.0).collect();
        let fields =
            wanted.iter().map(|&(place, ty)| Field { name: columns[place].name.clone(), ty }).collect();
        let values = Values::new(&rows.name, fields, &options, has_commas, settings);
        Ok(Box::new(CsvRows {
            rows,
            width,
            places,
            values,
            blank_count: 0,
            waiting: None,
            previous: Vec::new(),
        }))
    }
}

struct CsvRows {
    rows: Rows,
    width: usize,
    places: Vec<usize>,
    values: Values,
    /// The blank lines that were given as rows.
    blank_count: u64,
    /// A record that comes after blank lines.
    waiting: Option<Vec<Cell>>,
    /// The record before, which may turn out to be the last.
    previous: Vec<Cell>,
}

impl CsvRows {
    /// In a file of one column, a blank line is NULL.
    fn next_record(&mut self) -> Result<Option<Vec<Cell>>> {
        if self.waiting.is_none() {
            self.waiting = self.rows.next_record(self.width)?;
        }
        if self.width == 1 && self.blank_count < self.rows.blank_count() {
            self.blank_count += 1;
            return Ok(Some(vec![Cell::default()]));
        }
        Ok(self.waiting.take())
    }
}

impl FileRows for CsvRows {
    fn next_batch(&mut self) -> Result<Option<Batch>> {
        while let Some(record) = self.next_record()? {
            for (column, &place) in self.places.iter().enumerate() {
                let is_text = self.values.columns[column].is_text;
                let value = self.rows.value(&record[place], is_text).filter(|it| is_text || !it.is_empty());
                self.values.push(column, value, self.rows.line())?;
            }
            let has_room = self.values.end_row(record.iter().map(|it| it.text.len()).sum());
            self.rows.recycle(std::mem::replace(&mut self.previous, record));
            if !has_room {
                return self.values.take();
            }
        }
        self.values.note(total_note(self.rows.line(), &self.previous));
        self.values.take()
    }
}
