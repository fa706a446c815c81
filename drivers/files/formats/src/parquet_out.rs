//! Rows as the bytes of a Parquet file. One row group is in memory at a time.
//!
//! A type that Parquet cannot hold without loss is written as text, with its name in the field's metadata, by which it is read back.

use crate::columns::is_of_texts;
use crate::decimals::{decimal_field, decimal_type};
use crate::parquet_schema::{self, JSON_MARK, marked};
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use arrow_schema::{DataType, Field as ArrowField, Schema, SchemaRef};
use orrery_arrow::{Digits, Lists, TYPE_KEY, column_out, decimal_column, field_out, refuse_infinity};
use orrery_base::{Error, Result, SqlState};
use orrery_files::text::error::in_place;
use orrery_files::{invalid_option, parse_count};
use orrery_plan::Field;
use orrery_plan::external::{FileEncoder, FileOption};
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::vector::VectorKind;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::arrow::{ArrowSchemaConverter, ArrowWriter};
use parquet::basic::{BrotliLevel, Compression, GzipLevel, ZstdLevel};
use parquet::file::properties::WriterProperties;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

/// As DuckDB's.
const GROUP_ROW_COUNT: u64 = 122_880;
/// A row group of wide rows ends earlier.
const GROUP_BYTES_MAX: usize = 64 << 20;

/// See the module.
pub(crate) struct Encoder {
    fields: Vec<Field>,
    properties: WriterProperties,
    /// For each column of `numeric` without a precision, by its place.
    digits: BTreeMap<usize, Digits>,
    /// It begins after the survey.
    file: Option<OpenFile>,
}

struct OpenFile {
    writer: ArrowWriter<Vec<u8>>,
    schema: SchemaRef,
}

impl Encoder {
    /// Errors: 22023 for an option; 42701 for two columns of one name; 0A000 for none.
    pub(crate) fn new(fields: &[Field], options: &[FileOption]) -> Result<Encoder> {
        let mut names = BTreeSet::new();
        if let Some(second) = fields.iter().find(|it| !names.insert(&it.name)) {
            return Err(Error::new(
                SqlState::DUPLICATE_COLUMN,
                format!("column \"{}\" specified more than once", second.name),
            ));
        }
        if fields.is_empty() {
            return Err(Error::unsupported("a Parquet file without columns"));
        }
        let numerics = fields.iter().enumerate().filter(|(_, field)| field.ty == SqlType::Numeric);
        let digits = numerics.map(|(place, _)| (place, Digits::default())).collect();
        Ok(Encoder { fields: fields.to_vec(), properties: properties(options)?, digits, file: None })
    }

    fn begin(&self) -> Result<OpenFile> {
        let fields = self.fields.iter().enumerate().map(|(place, field)| {
            let plain = field_of(&field.name, field.ty);
            match self.digits.get(&place) {
                Some(digits) => decimal_field(digits, plain),
                None => plain,
            }
        });
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let plain = ArrowSchemaConverter::new().convert(&schema).map_err(failed)?;
        let options = ArrowWriterOptions::new()
            .with_properties(self.properties.clone())
            .with_parquet_schema(parquet_schema::for_writing(&plain, &schema).map_err(failed)?);
        let writer =
            ArrowWriter::try_new_with_options(Vec::new(), schema.clone(), options).map_err(failed)?;
        Ok(OpenFile { writer, schema })
    }
}

impl OpenFile {
    fn write(&mut self, batch: &Batch, fields: &[Field]) -> Result<()> {
        let column = |((column, field), arrow): ((&ArrayRef, &Field), &arrow_schema::FieldRef)| {
            column_of(column, field.ty, arrow)
                .map_err(|error| in_place(&error, &format!("column {}: ", field.name)))
        };
        let columns =
            batch.columns.iter().zip(fields).zip(self.schema.fields()).map(column).collect::<Result<_>>()?;
        self.writer
            .write(&RecordBatch::try_new(self.schema.clone(), columns).map_err(failed)?)
            .map_err(failed)?;
        if self.writer.memory_size() > GROUP_BYTES_MAX { self.writer.flush().map_err(failed) } else { Ok(()) }
    }
}

impl FileEncoder for Encoder {
    fn needs_survey(&self) -> bool {
        !self.digits.is_empty()
    }

    fn survey(&mut self, batch: &Batch) -> Result<()> {
        assert!(self.file.is_none(), "the types are settled");
        self.digits.iter_mut().try_for_each(|(place, digits)| digits.observe(&batch.columns[*place]))
    }

    fn notices(&self) -> Vec<String> {
        let texts = self.digits.iter().filter(|(_, digits)| decimal_type(digits).is_none());
        texts
            .map(|(place, _)| {
                format!(
                    "column {} was written as strings, because no decimal of 38 digits holds all its values",
                    self.fields[*place].name
                )
            })
            .collect()
    }

    fn encode(&mut self, batch: Option<&Batch>) -> Result<Vec<u8>> {
        let file = self.file.take().map_or_else(|| self.begin(), Ok)?;
        let file = self.file.insert(file);
        match batch {
            Some(batch) => file.write(batch, &self.fields)?,
            None => drop(file.writer.finish().map_err(failed)?),
        }
        // The writer counts its offsets itself.
        Ok(std::mem::take(file.writer.inner_mut()))
    }
}

fn properties(options: &[FileOption]) -> Result<WriterProperties> {
    let (mut compression, mut row_count) = (Compression::SNAPPY, GROUP_ROW_COUNT);
    for option in options {
        match option.name.as_str() {
            "row_group_size" => row_count = parse_count(option, 1)?,
            "compression" | "codec" => {
                compression = match option.values.concat().to_ascii_lowercase().as_str() {
                    "uncompressed" | "none" => Compression::UNCOMPRESSED,
                    "snappy" => Compression::SNAPPY,
                    "gzip" => Compression::GZIP(GzipLevel::default()),
                    "zstd" => Compression::ZSTD(ZstdLevel::default()),
                    "brotli" => Compression::BROTLI(BrotliLevel::default()),
                    "lz4" | "lz4_raw" => Compression::LZ4_RAW,
                    _ => {
                        return Err(invalid_option(
                            option,
                            "snappy, zstd, gzip, brotli, lz4 or uncompressed",
                        ));
                    }
                }
            }
            other => {
                return Err(Error::new(
                    SqlState::INVALID_PARAMETER_VALUE,
                    format!("there is no option {other} for writing Parquet"),
                ));
            }
        }
    }
    Ok(WriterProperties::builder()
        .set_compression(compression)
        .set_max_row_group_row_count(Some(row_count as usize))
        .build())
}

fn field_of(name: &str, ty: SqlType) -> ArrowField {
    let field = match ty {
        SqlType::Array(element) => {
            ArrowField::new(name, DataType::List(Arc::new(field_of("element", element.ty()))), true)
        }
        SqlType::Json | SqlType::Jsonb => marked(ArrowField::new(name, DataType::Utf8, true), JSON_MARK),
        _ if is_written_as_text(ty) => ArrowField::new(name, DataType::Utf8, true),
        _ => return field_out(name, without_dimensions(ty), || ty.name()),
    };
    let mut metadata = field.metadata().clone();
    metadata.insert(TYPE_KEY.to_owned(), ty.name());
    field.with_metadata(metadata)
}

fn is_written_as_text(ty: SqlType) -> bool {
    is_of_texts(ty) || matches!(ty, SqlType::Record(_) | SqlType::Vector(VectorKind::Sparse, _))
}

/// Other readers fail on lists of a fixed size that have NULLs.
fn without_dimensions(ty: SqlType) -> SqlType {
    if let SqlType::Vector(kind, _) = ty { SqlType::Vector(kind, None) } else { ty }
}

fn column_of(column: &ArrayRef, ty: SqlType, field: &ArrowField) -> Result<ArrayRef> {
    let values = || (0..column.len()).map(|row| datum_at(&**column, ty, row));
    match (ty.element(), field.data_type()) {
        (Some(element), DataType::List(item)) => {
            let lists = Lists::of(column, ty)?.ok_or_else(|| {
                Error::unsupported(
                    "an array of several dimensions, or with another lower bound than 1, in Parquet",
                )
                .with_hint("Cast it to text, or use to_jsonb().")
            })?;
            let items = column_of(&lists.items, element, item)?;
            lists.with_items(item, items)
        }
        (_, decimal @ DataType::Decimal128(..)) if ty == SqlType::Numeric => decimal_column(column, decimal),
        _ if is_written_as_text(ty) => {
            let text = |value: Datum| {
                (!value.is_null()).then(|| text::format(&value, ty, FormatSettings::default().lossless()))
            };
            Ok(Arc::new(values().map(|it| it.map(text)).collect::<Result<StringArray>>()?))
        }
        _ => refuse_infinity(column, field.name(), ty)
            .and_then(|()| column_out(column, without_dimensions(ty))),
    }
}

fn failed(error: impl Display) -> Error {
    Error::internal(format!("could not encode Parquet: {error}"))
}
