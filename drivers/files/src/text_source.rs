//! What the sources of CSV and JSON share: a sample of rows, and batches of values that were texts.

use crate::Formats;
use crate::Input;
use crate::options::Options;
use crate::text::columns::Column;
use crate::text::convert::Conversion;
use crate::text::decode::Text;
use crate::text::error::{ReadError, in_place};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_plan::Field;
use orrery_types::SqlType;
use orrery_types::columns::{Batch, ColumnBuilder};
use orrery_types::text::FormatSettings;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// How a text is to be read, and what can unpack it.
pub(crate) type Setup<'a> = (&'a Options, &'a dyn Formats);

/// How far a file has been read.
#[derive(Clone)]
pub(crate) struct Progress {
    read_bytes: Arc<AtomicU64>,
    file_bytes: u64,
}

struct Counted(Input, Progress);

impl Read for Counted {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(into)?;
        self.1.read_bytes.fetch_add(count as u64, Relaxed);
        Ok(count)
    }
}

impl Progress {
    pub(crate) fn read_bytes(&self) -> u64 {
        self.read_bytes.load(Relaxed)
    }
}

pub(crate) fn open_text(file: Input, path: &str, (options, formats): Setup<'_>) -> Result<(Text, Progress)> {
    let progress = Progress { read_bytes: Arc::default(), file_bytes: file.byte_count().unwrap_or(0) };
    let raw = Box::new(Counted(file, progress.clone()));
    Ok((Text::open(raw, options.reading.encoding.as_deref(), path, formats)?, progress))
}

/// Counts the rows by which a file is judged.
pub(crate) struct Sample<'a> {
    governor: &'a Governor,
    asked_count: u64,
    row_count_max: u64,
}

impl<'a> Sample<'a> {
    pub(crate) fn new(options: &Options, governor: &'a Governor) -> Self {
        Sample { governor, asked_count: 0, row_count_max: options.sample_row_count }
    }

    /// Call it before each row. Errors: 57014.
    pub(crate) fn goes_on(&mut self) -> Result<bool> {
        self.governor.spend(1 << 10)?;
        self.asked_count += 1;
        Ok(self.asked_count <= self.row_count_max)
    }

    /// The rows of the whole file, if the rest is like the sample.
    pub(crate) fn row_estimate(&self, progress: &Progress) -> f64 {
        let share = progress.read_bytes().max(1) as f64 / progress.file_bytes.max(1) as f64;
        self.asked_count.saturating_sub(1) as f64 / share.min(1.0)
    }
}

/// The type that detection calls so.
pub(crate) fn sql_type(name: &str) -> SqlType {
    match name {
        "boolean" => SqlType::Bool,
        "integer" => SqlType::Int4,
        "bigint" => SqlType::Int8,
        "double precision" => SqlType::Float8,
        "numeric" => SqlType::Numeric,
        "date" => SqlType::Date,
        "time" => SqlType::Time,
        "timestamp" => SqlType::Timestamp,
        "timestamptz" => SqlType::Timestamptz,
        "uuid" => SqlType::Uuid,
        "jsonb" => SqlType::Jsonb,
        _ => SqlType::Text,
    }
}

/// Gathers the texts of the wanted columns as a batch of their types.
pub(crate) struct Values {
    path: String,
    pub(crate) columns: Vec<Column>,
    types: Vec<SqlType>,
    conversion: Conversion,
    options: Options,
    settings: FormatSettings,
    builders: Vec<ColumnBuilder>,
    row_count: usize,
    byte_count: usize,
}

impl Values {
    /// How a column is read must not depend on which others are, so `has_decimal_commas` is settled beforehand.
    pub(crate) fn new(
        path: &str,
        fields: Vec<Field>,
        options: &Options,
        has_decimal_commas: impl Fn(&str) -> bool,
        settings: FormatSettings,
    ) -> Values {
        let types: Vec<SqlType> = fields.iter().map(|it| it.ty).collect();
        let column = |it: Field| Column {
            has_decimal_commas: Some(has_decimal_commas(&it.name)),
            ..Column::new(it.name, &it.ty.name())
        };
        let columns: Vec<Column> = fields.into_iter().map(column).collect();
        let mut conversion = Conversion::new(&columns, &options.reading, false, &[]);
        for (index, column) in columns.iter().enumerate() {
            conversion.settle_dates(index, options.date_orders.of_column(&column.name));
        }
        let builders = builders(&types);
        Values {
            path: path.to_owned(),
            columns,
            types,
            conversion,
            options: options.clone(),
            settings,
            builders,
            row_count: 0,
            byte_count: 0,
        }
    }

    /// Takes a value of the row on this line. Errors: those of the type's input, with the place.
    pub(crate) fn push(&mut self, column: usize, value: Option<&str>, line: u64) -> Result<()> {
        let (builder, ty) = (&mut self.builders[column], self.types[column]);
        let Some(value) = value else {
            builder.push_null();
            return Ok(());
        };
        if ty == SqlType::Text {
            return builder.push_bytes(value.as_bytes());
        }
        let placed =
            |error: Error, column: &str| in_place(&error, &format!("{}, line {line}, {column}", self.path));
        let plain =
            self.conversion.convert(column, value).map_err(|it| placed(ReadError::Data(it).into(), ""))?;
        let parsed = match self.conversion.cut(column) {
            // A declared scale asks for rounding.
            Some(_) if ty.base() != SqlType::Numeric => Err(Error::new(
                SqlState::INVALID_DATETIME_FORMAT,
                format!("type {} would keep only a part of \"{value}\"", ty.name()),
            )),
            _ => builder.push_parsed(&plain, &ty, &self.settings),
        };
        parsed.map_err(|error| {
            let hint = "Types are detected from the first rows. sample_size = -1 looks at all, and types = {'name': 'text'} gives one.";
            placed(error, &format!("column {}: ", self.columns[column].name)).with_hint(hint)
        })
    }

    /// Ends a row that had so many bytes in the file. Returns whether the batch has room for another.
    pub(crate) fn end_row(&mut self, byte_count: usize) -> bool {
        self.row_count += 1;
        self.byte_count += byte_count;
        self.row_count < BATCH_ROW_COUNT && self.byte_count < BATCH_BYTES
    }

    /// Tells the session something about the file.
    pub(crate) fn note(&self, notes: impl IntoIterator<Item = String>) {
        self.options.notices.add(&self.path, notes);
    }

    /// The rows since the last call; `None` if there are none.
    pub(crate) fn take(&mut self) -> Result<Option<Batch>> {
        let (row_count, full) = (
            std::mem::take(&mut self.row_count),
            std::mem::replace(&mut self.builders, builders(&self.types)),
        );
        self.byte_count = 0;
        self.note(self.conversion.notes(&self.options.reading));
        for (index, column) in self.columns.iter().enumerate() {
            self.options.agreement.check(&self.path, &column.name, &self.conversion, index)?;
        }
        let columns = full.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        Ok((row_count > 0).then_some(Batch { columns, row_count }))
    }
}

fn builders(types: &[SqlType]) -> Vec<ColumnBuilder> {
    types.iter().map(|ty| ColumnBuilder::new(ty.layout(), BATCH_ROW_COUNT)).collect()
}
