//! Finds the messages of an Arrow file or stream, and checks their lengths before Arrow's decoder gets them. Arrow's own readers allocate
//! what a damaged length says, which aborts the process.

use arrow_array::RecordBatch;
use arrow_buffer::Buffer;
use arrow_ipc::convert::try_fb_to_schema;
use arrow_ipc::reader::{FileDecoder, read_footer_length};
use arrow_ipc::{Block, MessageHeader, root_as_footer, root_as_message};
use arrow_schema::SchemaRef;
use orrery_base::governor::check_available;
use std::io::{Read, Seek, SeekFrom};
use std::sync::Arc;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// A message begins with four bytes of ones, and the length of its metadata.
const PREFIX_BYTES: u64 = 8;
/// A file ends with the length of its footer, and `ARROW1`.
const TRAILER_BYTES: u64 = 10;
/// More than zstd can reach.
const COMPRESSION_RATIO_MAX: i64 = 1 << 16;

/// The record batches of a file or a stream.
pub(crate) struct Batches {
    input: Input,
    pub(crate) schema: SchemaRef,
    decoder: FileDecoder,
    /// Of a file: where its dictionaries and batches are.
    offsets: Option<std::vec::IntoIter<u64>>,
    /// Of a stream: where the next message is.
    next: u64,
}

struct Input {
    file: orrery_files::Input,
    byte_count: u64,
}

impl Batches {
    pub(crate) fn open(file: orrery_files::Input) -> Result<Batches> {
        let mut input = Input { byte_count: file.byte_count()?, file };
        let (schema, version, offsets, next) = match input.read(0, PREFIX_BYTES)?[..] {
            [b'A', b'R', b'R', b'O', b'W', b'1', ..] => {
                let end = input.byte_count.saturating_sub(TRAILER_BYTES);
                let length = read_footer_length(input.read(end, TRAILER_BYTES)?[..].try_into()?)? as u64;
                let bytes = input
                    .read(end.checked_sub(length).ok_or("the footer is longer than the file")?, length)?;
                let footer = root_as_footer(&bytes).map_err(|it| it.to_string())?;
                let batches = footer.recordBatches().ok_or("the footer lists no record batches")?;
                let offsets: Vec<u64> = footer
                    .dictionaries()
                    .into_iter()
                    .flatten()
                    .chain(batches)
                    .map(|it| it.offset() as u64)
                    .collect();
                (schema_of(footer.schema())?, footer.version(), Some(offsets.into_iter()), 0)
            }
            [0xff, 0xff, 0xff, 0xff, ..] => {
                let (_, _, bytes) = input.message(0)?.ok_or("the stream is empty")?;
                let message =
                    root_as_message(&bytes[PREFIX_BYTES as usize..]).map_err(|it| it.to_string())?;
                (schema_of(message.header_as_schema())?, message.version(), None, bytes.len() as u64)
            }
            _ => return Err("not an Arrow file or stream".into()),
        };
        Ok(Batches { input, decoder: FileDecoder::new(schema.clone(), version), schema, offsets, next })
    }

    pub(crate) fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            let message = match self.offsets.as_mut().map(Iterator::next) {
                Some(Some(offset)) => {
                    Some(self.input.message(offset)?.ok_or("the footer points to no message")?)
                }
                None if self.next < self.input.byte_count => self.input.message(self.next)?,
                _ => None,
            };
            let Some((kind, block, bytes)) = message else { return Ok(None) };
            self.next += bytes.len() as u64;
            if kind != MessageHeader::DictionaryBatch {
                return Ok(Some(
                    self.decoder.read_record_batch(&block, &bytes)?.ok_or("a message is empty")?,
                ));
            }
            self.decoder.read_dictionary(&block, &bytes)?;
        }
    }
}

impl Input {
    fn read(&mut self, offset: u64, length: u64) -> Result<Buffer> {
        if offset.checked_add(length).is_none_or(|end| end > self.byte_count) {
            return Err("the file ends too early".into());
        }
        check_available(length as usize)?;
        let mut bytes = vec![0; length as usize];
        self.file.seek(SeekFrom::Start(offset))?;
        self.file.read_exact(&mut bytes)?;
        Ok(Buffer::from_vec(bytes))
    }

    /// A whole message; `None` for the mark at the end of a stream.
    fn message(&mut self, offset: u64) -> Result<Option<(MessageHeader, Block, Buffer)>> {
        let [0xff, 0xff, 0xff, 0xff, a, b, c, d] = self.read(offset, PREFIX_BYTES)?[..] else {
            return Err("no message begins here".into());
        };
        let head_length = PREFIX_BYTES + u64::from(u32::from_le_bytes([a, b, c, d]));
        if head_length == PREFIX_BYTES {
            return Ok(None);
        }
        let head = self.read(offset, head_length)?;
        let message = root_as_message(&head[PREFIX_BYTES as usize..]).map_err(|it| it.to_string())?;
        let bytes = self.read(offset, head_length + u64::try_from(message.bodyLength())?)?;
        let batch = message.header_as_record_batch().or_else(|| message.header_as_dictionary_batch()?.data());
        if let Some(batch) = batch.filter(|it| it.compression().is_some()) {
            check_unpacked_lengths(batch, &bytes[head_length as usize..])?;
        }
        Ok(Some((message.header_type(), Block::new(0, head_length.try_into()?, message.bodyLength()), bytes)))
    }
}

/// Each compressed buffer begins with the length that it has unpacked.
fn check_unpacked_lengths(batch: arrow_ipc::RecordBatch<'_>, body: &[u8]) -> Result<()> {
    let mut total: usize = 0;
    for buffer in batch.buffers().into_iter().flatten().filter(|it| it.length() > 0) {
        let prefix = body
            .get(buffer.offset() as usize..)
            .and_then(<[u8]>::first_chunk)
            .ok_or("a buffer is outside its message")?;
        let length = i64::from_le_bytes(*prefix).max(0);
        if length / COMPRESSION_RATIO_MAX > buffer.length() {
            return Err("a compressed buffer has an impossible length".into());
        }
        total = total.saturating_add(length as usize);
    }
    Ok(check_available(total)?)
}

fn schema_of(schema: Option<arrow_ipc::Schema<'_>>) -> Result<SchemaRef> {
    let schema = schema.ok_or("there is no schema")?;
    if !schema.endianness().equals_to_target_endianness() {
        return Err("its numbers have another byte order than this machine's".into());
    }
    Ok(Arc::new(try_fb_to_schema(schema)?))
}
