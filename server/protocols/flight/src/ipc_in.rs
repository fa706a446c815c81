//! A client's Arrow stream as the executor's batches. Arrow can describe far more data than it carries, so sizes are checked first (FLIGHT3).

use crate::grpc::{MESSAGE_BYTES_MAX, too_large};
use crate::ipc_out::{DATA_BODY, DATA_HEADER};
use crate::malformed;
use crate::protobuf::Fields;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatch, make_array};
use arrow_buffer::Buffer;
use arrow_ipc::reader::{read_dictionary, read_record_batch};
use arrow_schema::{DataType, SchemaRef};
use orrery_arrow::{column_in, sql_type, sql_type_for};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use std::collections::{BTreeMap, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The parts of a header can share their bytes, so its size is limited as if they did not.
const HEADER_BYTES_MAX: usize = 4 << 20;
/// A batch may grow to this size when its dictionaries and views are written out.
const EXPANDED_BYTES_MAX: usize = 8 * MESSAGE_BYTES_MAX;

#[derive(Default)]
pub(crate) struct Decoder {
    /// That of the session's user, which a decoded batch must fit into.
    pub(crate) memory_limit_bytes: Option<usize>,
    pub(crate) schema: Option<SchemaRef>,
    pub(crate) types: Vec<SqlType>,
    dictionaries: HashMap<i64, ArrayRef>,
    dictionary_bytes: BTreeMap<i64, usize>,
}

impl Decoder {
    /// Takes a `FlightData`, and returns its rows if it has any. After an error the decoder must be dropped. Errors: 08P01, 0A000, 22003, 22008, 54000.
    pub(crate) fn decode(&mut self, data: Fields<'_>) -> Result<Option<Batch>> {
        let (header, body) = (data.bytes(DATA_HEADER), data.bytes(DATA_BODY));
        if header.is_empty() {
            return Ok(None);
        }
        // The library panics at some inconsistent input.
        catch_unwind(AssertUnwindSafe(|| self.read(header, body)))
            .unwrap_or_else(|_| Err(malformed("the Arrow data is inconsistent")))
    }

    /// Reads the coming batches as parameters of these types.
    pub(crate) fn expect(&mut self, parameters: &[SqlType]) -> Result<()> {
        let fields = self.schema.iter().flat_map(|it| it.fields());
        for ((ty, field), wanted) in self.types.iter_mut().zip(fields).zip(parameters) {
            *ty = sql_type_for(field, *wanted)?;
        }
        Ok(())
    }

    fn read(&mut self, header: &[u8], body: &[u8]) -> Result<Option<Batch>> {
        let limits =
            flatbuffers::VerifierOptions { max_apparent_size: HEADER_BYTES_MAX, ..Default::default() };
        let message = arrow_ipc::root_as_message_with_opts(&limits, header).map_err(malformed)?;
        let Some(schema) = self.schema.clone() else {
            let schema = message
                .header_as_schema()
                .ok_or_else(|| malformed("an Arrow stream begins with its schema"))?;
            if !schema.endianness().equals_to_target_endianness() {
                return Err(Error::unsupported("Arrow data of another byte order"));
            }
            let schema = arrow_ipc::convert::try_fb_to_schema(schema).map_err(malformed)?;
            self.types = schema.fields().iter().map(|it| sql_type(it)).collect::<Result<_>>()?;
            self.schema = Some(Arc::new(schema));
            return Ok(None);
        };
        let (dictionary, version) = (message.header_as_dictionary_batch(), message.version());
        let layout = message
            .header_as_record_batch()
            .or_else(|| dictionary?.data())
            .ok_or_else(|| malformed("an Arrow batch was expected"))?;
        check_layout(layout, body.len())?;
        let body = Buffer::from(body);
        let Some(dictionary) = dictionary else {
            return self.convert(
                &read_record_batch(&body, layout, schema, &self.dictionaries, None, &version)
                    .map_err(malformed)?,
            );
        };
        let bytes = self.dictionary_bytes.entry(dictionary.id()).or_default();
        *bytes = body.len() + if dictionary.isDelta() { *bytes } else { 0 };
        if self.dictionary_bytes.values().sum::<usize>() > MESSAGE_BYTES_MAX {
            return Err(too_large("the sum of a stream's dictionaries"));
        }
        read_dictionary(&body, dictionary, &schema, &mut self.dictionaries, &version)
            .map_err(malformed)
            .map(|()| None)
    }

    fn convert(&self, batch: &RecordBatch) -> Result<Option<Batch>> {
        let bytes_max =
            self.memory_limit_bytes.map_or(EXPANDED_BYTES_MAX, |bytes| bytes.min(EXPANDED_BYTES_MAX));
        if batch.columns().iter().map(expanded_bytes).fold(0, usize::saturating_add) > bytes_max {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "a batch is too large when it is decoded",
            )
            .with_hint("Send smaller batches."));
        }
        let column = |(column, &ty): (&ArrayRef, &SqlType)| column_in(column, ty);
        let columns = batch.columns().iter().zip(&self.types).map(column).collect::<Result<_>>()?;
        Ok(Some(Batch { columns, row_count: batch.num_rows() }).filter(|it| it.row_count > 0))
    }
}

/// The buffers must fit in the body side by side, and no length may exceed what a message could hold.
fn check_layout(layout: arrow_ipc::RecordBatch<'_>, body_bytes: usize) -> Result<()> {
    if layout.compression().is_some() {
        return Err(Error::unsupported("a compressed Arrow batch"));
    }
    let (fits, buffers) =
        (|it: i64| (0..=body_bytes as i64).contains(&it), || layout.buffers().into_iter().flatten());
    let mut lengths = layout.nodes().into_iter().flatten().map(|it| it.length()).chain([layout.length()]);
    let is_sound = buffers()
        .all(|it| fits(it.offset()) && fits(it.length()) && fits(it.offset() + it.length()))
        && fits(buffers().map(|it| it.length()).sum())
        && layout
            .variadicBufferCounts()
            .into_iter()
            .flatten()
            .all(|it| (0..=layout.buffers().map_or(0, |all| all.len() as i64)).contains(&it))
        && lengths.all(|it| (0..=MESSAGE_BYTES_MAX as i64).contains(&it));
    if is_sound { Ok(()) } else { Err(malformed("an Arrow batch claims more than it holds")) }
}

/// An upper estimate of a column's size without sharing.
fn expanded_bytes(column: &ArrayRef) -> usize {
    let (data, mut bytes) = (column.to_data(), 0);
    let children = data
        .child_data()
        .iter()
        .map(|it| expanded_bytes(&make_array(it.clone())))
        .fold(0, usize::saturating_add);
    let per_row = match column.data_type() {
        DataType::Dictionary(..) => widest_value(column.as_any_dictionary().values()).unwrap_or(children),
        // It becomes JSON, which repeats the names.
        DataType::Struct(fields) => fields.iter().map(|it| it.name().len()).sum(),
        DataType::ListView(_)
        | DataType::LargeListView(_)
        | DataType::RunEndEncoded(..)
        | DataType::Union(..) => children,
        DataType::Utf8View | DataType::BinaryView => {
            bytes = data.buffer::<u128>(0).iter().map(|view| *view as u32 as usize).sum();
            0
        }
        _ => {
            bytes = data.buffers().iter().map(Buffer::len).sum();
            0
        }
    };
    per_row.saturating_add(8).saturating_mul(column.len()).saturating_add(bytes).saturating_add(children)
}

/// In bytes, if the values are flat.
fn widest_value(values: &ArrayRef) -> Option<usize> {
    match values.data_type() {
        DataType::Utf8 => values.as_string::<i32>().offsets().lengths().max(),
        DataType::LargeUtf8 => values.as_string::<i64>().offsets().lengths().max(),
        DataType::Utf8View => values.as_string_view().lengths().max().map(|it| it as usize),
        DataType::Binary => values.as_binary::<i32>().offsets().lengths().max(),
        other => other.primitive_width(),
    }
}
