//! The chunked form of a block, of which each column can be read, checked and unpacked by itself.
//!
//! It begins with an *outline*. Then comes a *chunk* for each entry of the directory, made of the sections of [`crate::packing`].
//!
//! | bytes of the outline | field |
//! |---|---|
//! | 0–3 | the block's length |
//! | 4–7 | the outline's length |
//! | 8–11 | the CRC-32 of all chunks together |
//! | 12– | the block's header, directory and key template |
//! | 12 for each entry | where its data ends in the block, where its chunk ends here, and the chunk's CRC-32 |

use crate::block::{Block, FIRST_FIELD, HEADER_BYTES, KEYS};
use crate::column::{Column, ENTRY_BYTES, Entry, PADDING_BYTES, codes, mapping};
use crate::format::Field;
use crate::packing::{self, Strings};
use crate::{u16_at, u32_at};
use orrery_base::hash::checksum;
use std::ops::Range;

const DIRECTORY_AT: usize = 12;
const PLACE_BYTES: usize = 12;
/// The encoder aligns codes to this, and a projection keeps them so.
const ALIGNMENT: usize = 64;

/// The chunked form of a block that [`crate::encode`] has made.
pub fn chunk(block: Block<'_>) -> Vec<u8> {
    let bytes = block.bytes();
    let entry_count = FIRST_FIELD + block.field_count();
    let mut block_end = data_at(block);
    let places_at = DIRECTORY_AT + block_end;
    let outline_len = places_at + entry_count * PLACE_BYTES;
    let mut out = Vec::with_capacity(outline_len + bytes.len());
    out.resize(outline_len, 0);
    out[DIRECTORY_AT..places_at].copy_from_slice(&bytes[..block_end]);
    for entry in 0..entry_count {
        let data = block_end..data_end(block.entry(entry), block.row_count()).max(block_end);
        block_end = data.end;
        let start = out.len();
        packing::pack_entries(block, entry..entry + 1, data, Strings::Compressed, &mut out);
        let place = [block_end as u32, out.len() as u32, checksum(&out[start..])];
        put_words(&mut out[places_at + entry * PLACE_BYTES..], place);
    }
    assert_eq!(block_end + PADDING_BYTES, bytes.len(), "the columns follow one another");
    let head = [bytes.len() as u32, outline_len as u32, checksum(&out[outline_len..])];
    put_words(&mut out, head);
    out
}

fn put_words(into: &mut [u8], words: [u32; 3]) {
    into[..12].copy_from_slice(words.map(u32::to_le_bytes).as_flattened());
}

/// Where the key template ends.
fn data_at(block: Block<'_>) -> usize {
    block.template_at() + u16_at(block.bytes(), 10)
}

fn data_end(column: Column<'_>, row_count: usize) -> usize {
    let codes_end = match column.codes() {
        codes::PLAIN => column.codes_at() + row_count * column.code_width(),
        codes::RUNS => column.codes_at() + column.run_count() * (column.code_width() + 2),
        _ => 0,
    };
    let table_end = match column.mapping() {
        mapping::INTEGERS => column.table_at() + 8 * (column.code_max() as usize + 1),
        mapping::STRINGS => column.string_bytes().end,
        _ => 0,
    };
    let validity_end = column.validity().map_or(0, |_| column.valid_at() + row_count.div_ceil(8));
    codes_end.max(table_end).max(validity_end)
}

/// A view of an outline whose places are in order.
#[derive(Clone, Copy)]
pub struct Outline<'a> {
    bytes: &'a [u8],
    directory: &'a [u8],
}

/// Where one column is.
pub struct Chunk {
    /// Its number in the directory.
    pub entry: usize,
    /// In the chunked form.
    pub stored: Range<usize>,
    in_block: Range<usize>,
    checksum: u32,
}

impl Chunk {
    pub fn unpacked_len(&self) -> usize {
        self.in_block.len()
    }

    /// Fills `into`, which has [`Chunk::unpacked_len`] bytes. `None` if `stored` is damaged.
    pub fn unpack(&self, stored: &[u8], into: &mut [u8]) -> Option<()> {
        (checksum(stored) == self.checksum).then(|| packing::unpack_sections(stored, into))?
    }
}

impl<'a> Outline<'a> {
    /// The length of the outline that begins so.
    pub fn len_of(beginning: &[u8]) -> Option<usize> {
        Some(u32_at(beginning.get(..DIRECTORY_AT)?, 4))
    }

    /// The outline with which `chunked` begins. `None` if it is impossible.
    pub fn new(chunked: &'a [u8]) -> Option<Self> {
        let outline = Outline::reopen(chunked)?;
        let Outline { bytes, directory } = outline;
        let places = &bytes[DIRECTORY_AT + directory.len()..];
        let entry_count = outline.entry_count();
        let is_possible = |entry: usize| {
            let Chunk { stored, in_block, .. } = outline.chunk(entry);
            let field = usize::from(directory[HEADER_BYTES + entry * ENTRY_BYTES]);
            stored.start <= stored.end && in_block.start <= in_block.end && field < Field::ALL.len()
        };
        let data_end = packing::unpacked_len(bytes)?.checked_sub(PADDING_BYTES)?;
        (places.len() == entry_count * PLACE_BYTES
            && (0..entry_count).all(is_possible)
            && outline.chunk(entry_count - 1).in_block.end == data_end)
            .then_some(outline)
    }

    /// The same for bytes that [`Outline::new`] has accepted before. It skips the check of each column.
    pub fn reopen(chunked: &'a [u8]) -> Option<Self> {
        let bytes = chunked.get(..Outline::len_of(chunked)?)?;
        let header = Block::new(bytes.get(DIRECTORY_AT..DIRECTORY_AT + HEADER_BYTES)?);
        Some(Outline { bytes, directory: bytes[DIRECTORY_AT..].get(..data_at(header))? })
    }

    /// The beginning of the block. It tells the rows' head and the kinds of the fields, and has no values.
    pub fn directory(&self) -> &'a [u8] {
        self.directory
    }

    /// Where the chunks are, and their checksum.
    pub fn all_chunks(&self) -> (Range<usize>, u32) {
        (self.bytes.len()..self.chunk(self.entry_count() - 1).stored.end, u32_at(self.bytes, 8) as u32)
    }

    /// The chunks of the keys, and of those of these fields that the block has.
    pub fn chunks_of(&self, fields: &[usize]) -> Vec<Chunk> {
        let entries = fields
            .iter()
            .map(|field| field.saturating_add(FIRST_FIELD))
            .filter(|entry| *entry < self.entry_count());
        let entries = std::collections::BTreeSet::from_iter(entries.chain([KEYS]));
        entries.into_iter().map(|entry| self.chunk(entry)).collect()
    }

    /// Fills `into`, which has [`crate::unpacked_len`] zeros, from the whole chunked form. The block is still to be verified.
    pub fn unpack(&self, chunked: &[u8], into: &mut [u8]) -> Option<()> {
        let data_end = into.len() - PADDING_BYTES;
        into[..self.directory.len()].copy_from_slice(self.directory);
        packing::unpack_sections(chunked.get(self.bytes.len()..)?, &mut into[self.directory.len()..data_end])
    }

    fn entry_count(&self) -> usize {
        FIRST_FIELD + Block::new(self.directory).field_count()
    }

    #[inline]
    fn chunk(&self, entry: usize) -> Chunk {
        let word = |entry: usize, index: usize| {
            u32_at(self.bytes, DIRECTORY_AT + self.directory.len() + entry * PLACE_BYTES + 4 * index)
        };
        let range = |index, first| {
            entry.checked_sub(1).map_or(first, |before| word(before, index))..word(entry, index)
        };
        Chunk {
            entry,
            in_block: range(0, self.directory.len()),
            stored: range(1, self.bytes.len()),
            checksum: word(entry, 2) as u32,
        }
    }
}

/// Makes a block of some chunks. Its other columns have one value: the least one if the directory has their zone map.
pub struct Projection<'a> {
    original: Block<'a>,
    block: Vec<u8>,
}

impl<'a> Projection<'a> {
    pub fn new(outline: &Outline<'a>) -> Self {
        let mut projection =
            Projection { original: Block::new(outline.directory), block: outline.directory.to_vec() };
        for entry in 0..outline.entry_count() {
            let column = projection.original.entry(entry);
            let mapping = if matches!(column.field(), Field::Fixed16 | Field::Bytes) {
                mapping::STRINGS
            } else {
                mapping::LINEAR
            };
            let constant = Entry {
                codes: codes::PLAIN,
                mapping,
                step: column.field().width() as u64,
                base: column.zone_map().map_or(0, |zone| *zone.start()),
                ..Entry::default()
            };
            projection.set_entry(entry, constant.bytes(column.field(), column.place()));
        }
        projection
    }

    /// `data` is what [`Chunk::unpack`] has given.
    pub fn add(&mut self, chunk: &Chunk, data: &[u8]) {
        let old_start = chunk.in_block.start;
        let new_start = self.block.len() + old_start.wrapping_sub(self.block.len()) % ALIGNMENT;
        self.block.resize(new_start, 0);
        self.block.extend_from_slice(data);
        self.set_entry(chunk.entry, self.original.entry(chunk.entry).moved(old_start, new_start));
    }

    /// The block is still to be verified.
    pub fn finish(mut self) -> Vec<u8> {
        self.block.extend([0; PADDING_BYTES]);
        self.block
    }

    fn set_entry(&mut self, entry: usize, bytes: [u8; ENTRY_BYTES]) {
        self.block[HEADER_BYTES + entry * ENTRY_BYTES..][..ENTRY_BYTES].copy_from_slice(&bytes);
    }
}
