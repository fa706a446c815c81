//! Schemas and batches as Flight's messages.

use crate::internal;
use crate::protobuf::Message;
use arrow_array::cast::AsArray;
use arrow_array::types::Time64MicrosecondType;
use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions, StringArray};
use arrow_ipc::writer::{DictionaryTracker, EncodedData, IpcDataGenerator, IpcWriteOptions, write_message};
use arrow_schema::{DataType, Field as ArrowField, FieldRef, Schema, SchemaRef};
use orrery_arrow::{Lists, column_out, decimal_column, field_out, refuse_infinity};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Field;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::{SqlType, text};
use std::sync::Arc;

/// The fields of `FlightData`.
pub(crate) const DATA_HEADER: u64 = 2;
pub(crate) const DATA_BODY: u64 = 1000;
/// gRPC's clients take 4 MiB by default.
const BATCH_BYTES_MAX: usize = 3 << 20;

/// With `numeric` without a precision, and arrays, as text.
pub fn schema_of(fields: &[Field]) -> SchemaRef {
    Arc::new(Schema::new(Vec::from_iter(fields.iter().map(|field| field_of(&field.name, field.ty)))))
}

pub(crate) fn field_of(name: &str, ty: SqlType) -> ArrowField {
    field_out(name, if matches!(ty, SqlType::Record(_)) { SqlType::Text } else { ty }, || ty.name())
}

/// `schema` is that of [`schema_of`], or of a survey that has seen the batch. Errors: 22003, 22008, 22015 for a value that Arrow cannot hold.
pub fn record_batch(batch: &Batch, fields: &[Field], schema: &SchemaRef) -> Result<RecordBatch> {
    let convert = |((column, field), arrow): ((&ArrayRef, &Field), &FieldRef)| {
        column_as(column, &field.name, field.ty, arrow.data_type())
    };
    let columns =
        batch.columns.iter().zip(fields).zip(schema.fields()).map(convert).collect::<Result<_>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.row_count));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options).map_err(internal)
}

fn column_as(column: &ArrayRef, name: &str, ty: SqlType, wanted: &DataType) -> Result<ArrayRef> {
    match (ty, wanted) {
        (SqlType::Numeric, DataType::Decimal128(..) | DataType::Decimal256(..)) => {
            decimal_column(column, wanted)
        }
        (SqlType::Array(element), DataType::List(item)) => {
            let lists = Lists::of(column, ty)?
                .ok_or_else(|| Error::internal("an array is deeper than its survey"))?;
            let items = column_as(&lists.items, name, element.ty(), item.data_type())?;
            lists.with_items(item, items)
        }
        _ => plain_column(column, name, ty),
    }
}

/// A column in the type of [`field_of`].
pub(crate) fn plain_column(column: &ArrayRef, name: &str, ty: SqlType) -> Result<ArrayRef> {
    if let SqlType::Record(_) = ty {
        let text = |row| {
            datum_at(&**column, ty, row)
                .map(|value| (!value.is_null()).then(|| text::format(&value, ty, Default::default())))
        };
        return Ok(Arc::new((0..column.len()).map(text).collect::<Result<StringArray>>()?));
    }
    refuse_infinity(column, name, ty)?;
    let times = column.as_primitive_opt::<Time64MicrosecondType>();
    if times.is_some_and(|times| times.iter().flatten().any(|time| time == orrery_types::civil::DAY)) {
        return Err(Error::new(
            SqlState::DATETIME_FIELD_OVERFLOW,
            format!("column \"{name}\" has the time 24:00, which Arrow cannot hold"),
        ));
    }
    column_out(column, ty)
}

/// A schema outside of a stream.
pub(crate) fn schema_bytes(schema: &Schema) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    write_message(&mut bytes, encode_schema(schema), &IpcWriteOptions::default()).map_err(internal)?;
    Ok(bytes)
}

/// The first message of a stream.
pub fn schema_message(schema: &Schema) -> Message {
    Message::new().bytes(DATA_HEADER, encode_schema(schema).ipc_message)
}

/// A batch without dictionaries, in as many messages as its size needs.
pub fn batch_messages(batch: &RecordBatch) -> Result<Vec<Message>> {
    let (mut tracker, options) = (DictionaryTracker::new(false), IpcWriteOptions::default());
    let (_, data) = IpcDataGenerator::default()
        .encode(batch, &mut tracker, &options, &mut Default::default())
        .map_err(internal)?;
    let (row_count, part_count) = (batch.num_rows(), data.arrow_data.len().div_ceil(BATCH_BYTES_MAX));
    if part_count <= 1 || row_count <= 1 {
        return Ok(vec![
            Message::new().bytes(DATA_HEADER, data.ipc_message).bytes(DATA_BODY, data.arrow_data),
        ]);
    }
    drop(data);
    let (step, mut messages) = (row_count.div_ceil(part_count), Vec::new());
    for start in (0..row_count).step_by(step) {
        messages.extend(batch_messages(&batch.slice(start, step.min(row_count - start)))?);
    }
    Ok(messages)
}

fn encode_schema(schema: &Schema) -> EncodedData {
    IpcDataGenerator::default().schema_to_bytes_with_dictionary_tracker(
        schema,
        &mut DictionaryTracker::new(false),
        &IpcWriteOptions::default(),
    )
}
