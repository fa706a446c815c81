//! Data frames that one connection's queries scan where they are. Only the columns in use are converted, a batch at a time.
//!
//! The connection and its open results own a frame. Plans refer to it weakly, so no cache keeps its memory.

use crate::Connection;
use crate::arrow_table::{data_fields, unreadable};
use crate::session::Session;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, RecordBatchReader};
use orrery_arrow::{column_in, sql_type};
use orrery_base::limits::{BATCH_ROW_COUNT, IDENTIFIER_BYTES_MAX};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Field;
use orrery_engine::external::{Condition, FileRows, FileTable};
use orrery_files::text::columns::{distinct_names, folded};
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use orrery_types::text::FormatSettings;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The chunks that one thread scans in a row.
const PART_CHUNK_COUNT: usize = 16;

/// A connection's frames, by name.
pub(crate) type Frames = BTreeMap<String, Arc<Frame>>;

impl Connection {
    /// Lets this connection's queries read the batches of `reader` under a name, without copying them, and returns the number of rows.
    /// The name hides a table's and replaces a frame's. Names are folded as those of a Parquet file's columns are.
    /// Nothing is written, and no rollback undoes it. Errors: 0A000 for a type without a counterpart, and through a server.
    pub fn register_frame(&mut self, name: &str, reader: impl RecordBatchReader) -> Result<u64> {
        let frame = Arc::new(self.frame_of(reader)?);
        self.set_frame(frame_name(name), Some(frame.clone())).map(|()| frame.row_count() as u64)
    }

    /// Undoes [`Connection::register_frame`], and returns whether there was such a frame.
    pub fn unregister_frame(&mut self, name: &str) -> Result<bool> {
        let name = frame_name(name);
        let is_known = self.link.frames.as_ref().is_some_and(|frames| frames.contains_key(&name));
        if is_known {
            self.set_frame(name, None)?;
        }
        Ok(is_known)
    }

    fn set_frame(&mut self, name: String, frame: Option<Arc<Frame>>) -> Result<()> {
        self.link.shared.check_process()?;
        match &self.session {
            Session::Embedded(session) => {
                session.set_frame(&name, frame.as_ref().map(|frame| Arc::new(frame.table()) as _))?
            }
            #[cfg(unix)]
            Session::Attached(session) if session.is_guest() => {
                session.program.set_frame(&name, frame.as_ref(), |request| session.request(request, false))?
            }
            _ => return Err(Error::unsupported("a temporary frame through a server or in a simulation")),
        }
        let frames = Arc::make_mut(self.link.frames.get_or_insert_default());
        frames.remove(&name);
        frames.extend(frame.map(|frame| (name, frame)));
        Ok(())
    }

    fn frame_of(&self, reader: impl RecordBatchReader) -> Result<Frame> {
        let schema = reader.schema();
        let (places, given): (Vec<usize>, Vec<_>) = data_fields(&schema, &[]).unzip();
        let (names, _) =
            distinct_names(&Vec::from_iter(given.iter().map(|field| field.name().replace('\0', ""))), folded);
        let arrow_types = given.iter().map(|field| sql_type(field)).collect::<Result<Vec<_>>>()?;
        let fields = names.into_iter().zip(&given).zip(&arrow_types).map(|((name, field), ty)| {
            let named =
                self.own_type(field).filter(|_| *ty == SqlType::Text).and_then(|name| self.type_named(name));
            Field { name, ty: named.unwrap_or(if *ty == SqlType::Unknown { SqlType::Text } else { *ty }) }
        });
        let mut frame = Frame { fields: Arc::new(fields.collect()), arrow_types, chunks: Vec::new() };
        for batch in reader {
            let batch = batch.map_err(unreadable)?;
            let columns = places
                .iter()
                .zip(&frame.arrow_types)
                .map(|(place, ty)| with_converted_dictionary(batch.column(*place), *ty));
            let columns: Arc<[ArrayRef]> = columns.collect::<Result<_>>()?;
            let starts = (0..batch.num_rows()).step_by(BATCH_ROW_COUNT);
            frame.chunks.extend(starts.map(|start| Chunk {
                columns: columns.clone(),
                rows: start..batch.num_rows().min(start + BATCH_ROW_COUNT),
            }));
        }
        Ok(frame)
    }

    fn type_named(&self, name: &str) -> Option<SqlType> {
        let statement = self.prepare(&format!("select null::{name}")).ok()?;
        Some(self.session.describe_statement(&self.link, &statement.0).ok()?.fields?.first()?.ty)
    }
}

fn frame_name(given: &str) -> String {
    orrery_types::names::cut(&folded(given), IDENTIFIER_BYTES_MAX).to_owned()
}

/// Each chunk would otherwise convert the whole dictionary.
fn with_converted_dictionary(column: &ArrayRef, ty: SqlType) -> Result<ArrayRef> {
    match column.as_any_dictionary_opt() {
        Some(dictionary) if ty == SqlType::Text => {
            Ok(dictionary.with_values(column_in(dictionary.values(), ty)?))
        }
        _ => Ok(column.clone()),
    }
}

/// The batches of a program, in its own Arrow types.
pub(crate) struct Frame {
    pub(crate) fields: Arc<Vec<Field>>,
    /// The types that the columns convert to. A text of one of our own results is then parsed as its field's type.
    arrow_types: Vec<SqlType>,
    chunks: Vec<Chunk>,
}

struct Chunk {
    columns: Arc<[ArrayRef]>,
    rows: Range<usize>,
}

impl Frame {
    pub(crate) fn row_count(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.rows.len()).sum()
    }

    pub(crate) fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    /// Errors: 22021, 22003 and 22008 for values that SQL's types cannot hold.
    pub(crate) fn read(&self, chunk: usize, wanted: &[usize]) -> Result<Batch> {
        let Chunk { columns, rows } = &self.chunks[chunk];
        let convert = |place: usize| {
            let column = column_in(&columns[place].slice(rows.start, rows.len()), self.arrow_types[place])?;
            refuse_zero_bytes(&column)?;
            orrery_files::cast_column(
                column,
                self.arrow_types[place],
                self.fields[place].ty,
                FormatSettings::default(),
            )
        };
        let columns = wanted.iter().map(|place| {
            convert(*place).map_err(|error| {
                error.reworded(|message| format!("column {}: {message}", self.fields[*place].name))
            })
        });
        Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: rows.len() })
    }

    fn table(self: &Arc<Self>) -> FrameTable {
        let frame = Arc::downgrade(self);
        let read =
            move |chunk, wanted: &[usize]| frame.upgrade().ok_or_else(unregistered)?.read(chunk, wanted);
        FrameTable {
            fields: self.fields.clone(),
            row_count: self.row_count(),
            chunks: 0..self.chunk_count(),
            is_divisible: true,
            read: Arc::new(read),
        }
    }
}

fn refuse_zero_bytes(column: &ArrayRef) -> Result<()> {
    let Some(texts) = column.as_string_opt::<i32>() else { return Ok(()) };
    let offsets = texts.value_offsets();
    // The bytes may include some under NULLs.
    let bytes = &texts.value_data()[offsets[0] as usize..offsets[texts.len()] as usize];
    if bytes.contains(&0) && texts.iter().flatten().any(|text| text.contains('\0')) {
        return Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "a text has a zero byte"));
    }
    Ok(())
}

pub(crate) fn unregistered() -> Error {
    Error::new(SqlState::UNDEFINED_TABLE, "the data frame was replaced or unregistered while it was read")
}

type ReadChunk = Arc<dyn Fn(usize, &[usize]) -> Result<Batch> + Send + Sync>;

/// A frame as the engine sees it, or some of its chunks. It may be in a guest's process.
#[derive(Clone)]
pub(crate) struct FrameTable {
    pub(crate) fields: Arc<Vec<Field>>,
    pub(crate) row_count: usize,
    pub(crate) chunks: Range<usize>,
    pub(crate) is_divisible: bool,
    pub(crate) read: ReadChunk,
}

impl FileTable for FrameTable {
    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn row_estimate(&self) -> f64 {
        self.row_count.max(1) as f64
    }

    fn properties(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn prunes_by(&self, _: usize) -> bool {
        false
    }

    fn has_file(&self, _: &str) -> bool {
        false
    }

    fn parts(&self) -> Vec<Arc<dyn FileTable>> {
        let starts = self.chunks.clone().step_by(PART_CHUNK_COUNT).filter(|_| self.is_divisible);
        starts
            .map(|start| {
                Arc::new(FrameTable {
                    chunks: start..self.chunks.end.min(start + PART_CHUNK_COUNT),
                    is_divisible: false,
                    ..self.clone()
                }) as _
            })
            .collect()
    }

    fn scan(
        self: Arc<Self>,
        columns: &[usize],
        _: Condition,
        _: FormatSettings,
        _: Arc<orrery_base::Governor>,
    ) -> Box<dyn FileRows> {
        Box::new(FrameRows {
            chunks: self.chunks.clone(),
            columns: columns.to_vec(),
            read: self.read.clone(),
        })
    }
}

impl std::fmt::Debug for FrameTable {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("FrameTable").field("chunks", &self.chunks).finish_non_exhaustive()
    }
}

struct FrameRows {
    chunks: Range<usize>,
    columns: Vec<usize>,
    read: ReadChunk,
}

impl FileRows for FrameRows {
    fn next_batch(&mut self) -> Result<Option<Batch>> {
        self.chunks.next().map(|chunk| (self.read)(chunk, &self.columns)).transpose()
    }
}
