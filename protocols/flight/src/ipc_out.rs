//! Schemas and batches as Flight's messages.

use crate::internal;
use crate::protobuf::Message;
use arrow_array::cast::AsArray;
use arrow_array::types::Time64MicrosecondType;
use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions, StringArray};
use arrow_ipc::writer::{DictionaryTracker, EncodedData, IpcDataGenerator, IpcWriteOptions, write_message};
use arrow_schema::{Schema, SchemaRef};
use orrery_arrow::{column_out, field_out, refuse_infinity};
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

pub fn schema_of(fields: &[Field]) -> SchemaRef {
    let field = |it: &Field| {
        field_out(&it.name, if matches!(it.ty, SqlType::Record(_)) { SqlType::Text } else { it.ty }, || {
            it.ty.name()
        })
    };
    Arc::new(Schema::new(fields.iter().map(field).collect::<Vec<_>>()))
}

/// Errors: 22003, 22008, 22015 for a value that Arrow cannot hold.
pub fn record_batch(batch: &Batch, fields: &[Field]) -> Result<RecordBatch> {
    let column = |(column, Field { name, ty }): (&ArrayRef, &Field)| -> Result<ArrayRef> {
        if let SqlType::Record(_) = ty {
            let text = |row| {
                datum_at(&**column, *ty, row)
                    .map(|it| (!it.is_null()).then(|| text::format(&it, *ty, Default::default())))
            };
            return Ok(Arc::new((0..batch.row_count).map(text).collect::<Result<StringArray>>()?));
        }
        refuse_infinity(column, name, *ty)?;
        if column
            .as_primitive_opt::<Time64MicrosecondType>()
            .is_some_and(|all| all.iter().flatten().any(|it| it == orrery_types::civil::DAY))
        {
            return Err(Error::new(
                SqlState::DATETIME_FIELD_OVERFLOW,
                format!("column \"{name}\" has the time 24:00, which Arrow cannot hold"),
            ));
        }
        column_out(column, *ty)
    };
    let columns = batch.columns.iter().zip(fields).map(column).collect::<Result<_>>()?;
    RecordBatch::try_new_with_options(
        schema_of(fields),
        columns,
        &RecordBatchOptions::new().with_row_count(Some(batch.row_count)),
    )
    .map_err(internal)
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
