//! The bytes of a row whose long values are out of line.
//!
//! Such a row is stored as a *head*: [`HEAD_MARKER`]; the offset of the row's ends, their number and the number of references (u16 each);
//! the references; and the *stub*, which is the row with NULL in place of those values.

use std::borrow::Cow;

use orrery_base::hash::hash64;
use orrery_base::limits::{PAGE_UNIT_BYTES, VALUE_BYTES_MAX};
use orrery_base::long_values::{ColumnSet, HEAD_MARKER, VariableFields};

use crate::format::null_bit;
use crate::{u16_at, u32_at};

const REFERENCES_AT: usize = HEAD_MARKER.len() + 6;
const REFERENCE_BYTES: usize = 24;
/// Four such parts fill a leaf.
const SHORT_PART_BYTES: usize = 1950;
/// What an overflow page holds beside a part: its header, a key of usual length and a seal.
const PAGE_OVERHEAD_BYTES: usize = 256;
const LONG_PART_BYTES: usize = 32 * PAGE_UNIT_BYTES - PAGE_OVERHEAD_BYTES;
/// No LZ4 block expands by more than this.
const EXPANSION_MAX: usize = 255;

/// Stands for a long value in a head. Its fields are stored in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference {
    pub ordinal: u16,
    /// Its place among the variable-length fields.
    slot: u16,
    len: u32,
    /// Less than `len` if the value is an LZ4 block.
    stored_len: u32,
    part_len: u32,
    /// The XXH3 of the value.
    pub fingerprint: u64,
}

impl Reference {
    pub fn stored_len(&self) -> usize {
        self.stored_len as usize
    }

    /// The last part may be shorter.
    pub fn part_len(&self) -> usize {
        self.part_len as usize
    }

    pub fn part_count(&self) -> u16 {
        self.stored_len.div_ceil(self.part_len.max(1)) as u16
    }

    /// Appends the value whose parts are `stored`. `None` if they are damaged.
    pub fn expand(&self, stored: &[u8], into: &mut Vec<u8>) -> Option<()> {
        let len = self.len as usize;
        if stored.len() == len {
            into.extend_from_slice(stored);
            return Some(());
        } else if len > VALUE_BYTES_MAX.min(stored.len().saturating_mul(EXPANSION_MAX)) {
            return None;
        }
        let start = into.len();
        into.resize(start + len, 0);
        (lz4_flex::block::decompress_into(stored, &mut into[start..]).ok()? == len).then_some(())
    }

    fn encode(&self, into: &mut Vec<u8>) {
        into.extend([self.ordinal, self.slot].map(u16::to_le_bytes).as_flattened());
        into.extend([self.len, self.stored_len, self.part_len].map(u32::to_le_bytes).as_flattened());
        into.extend(self.fingerprint.to_le_bytes());
    }

    #[inline]
    fn decode(bytes: &[u8; REFERENCE_BYTES]) -> Reference {
        Reference {
            ordinal: u16_at(bytes, 0) as u16,
            slot: u16_at(bytes, 2) as u16,
            len: u32_at(bytes, 4) as u32,
            stored_len: u32_at(bytes, 8) as u32,
            part_len: u32_at(bytes, 12) as u32,
            fingerprint: u64::from_le_bytes(std::array::from_fn(|index| bytes[16 + index])),
        }
    }
}

/// A value that is to leave its row.
pub struct LongValue<'a> {
    pub bytes: &'a [u8],
    ordinal: u16,
    slot: u16,
    fingerprint: u64,
}

impl<'a> LongValue<'a> {
    /// The longest values of a row, until a head with `kept_count` other references has at most `head_bytes_max`.
    pub fn choose(
        row: &'a [u8],
        fields: VariableFields<'_>,
        kept_count: usize,
        head_bytes_max: usize,
    ) -> Vec<LongValue<'a>> {
        let shape = Shape::of(fields);
        let value = |slot: usize| shape.field(row, slot).expect("a new row fits its layout");
        // A value must be several times as long as its reference to be worth a lookup.
        let mut slots =
            Vec::from_iter((0..shape.slot_count).filter(|slot| value(*slot).len() > head_bytes_max / 16));
        slots.sort_by_key(|slot| value(*slot).len());
        let mut head_bytes = REFERENCES_AT + REFERENCE_BYTES * kept_count + row.len();
        let mut chosen = Vec::new();
        while let Some(slot) = slots.pop().filter(|_| head_bytes > head_bytes_max) {
            let bytes = value(slot);
            head_bytes = head_bytes + REFERENCE_BYTES - bytes.len();
            chosen.push(LongValue {
                bytes,
                ordinal: fields.ordinals[slot],
                slot: slot as u16,
                fingerprint: hash64(0, bytes),
            });
        }
        chosen.sort_by_key(|value| value.slot);
        chosen
    }

    /// Whether the reference very probably stands for this value.
    pub fn resembles(&self, reference: &Reference) -> bool {
        (reference.ordinal, reference.fingerprint) == (self.ordinal, self.fingerprint)
    }

    /// Its reference, and the bytes to cut into parts. It is compressed if that saves a quarter.
    pub fn stored(&self) -> (Reference, Cow<'a, [u8]>) {
        let compressed = Some(lz4_flex::block::compress(self.bytes))
            .filter(|block| block.len() <= self.bytes.len() / 4 * 3);
        let stored = compressed.map_or(Cow::Borrowed(self.bytes), Cow::Owned);
        // Short parts share their leaves with others, but each costs a lookup.
        let fills_pages =
            stored.len() >= (stored.len() + PAGE_OVERHEAD_BYTES).next_multiple_of(PAGE_UNIT_BYTES) / 10 * 7;
        let reference = Reference {
            ordinal: self.ordinal,
            slot: self.slot,
            len: self.bytes.len() as u32,
            stored_len: stored.len() as u32,
            part_len: if fills_pages { LONG_PART_BYTES } else { SHORT_PART_BYTES } as u32,
            fingerprint: self.fingerprint,
        };
        (reference, stored)
    }
}

/// Where the variable-length fields of a row are.
#[derive(Clone, Copy)]
struct Shape {
    ends_at: usize,
    slot_count: usize,
}

impl Shape {
    fn of(fields: VariableFields<'_>) -> Shape {
        Shape { ends_at: fields.ends_at, slot_count: fields.ordinals.len() }
    }

    fn bytes_at(self) -> usize {
        self.ends_at + 4 * self.slot_count
    }

    fn field(self, row: &[u8], slot: usize) -> Option<&[u8]> {
        let bytes = row.get(self.bytes_at()..)?;
        let end_of = |slot: usize| u32_at(row, self.ends_at + 4 * slot);
        bytes.get(slot.checked_sub(1).map_or(0, end_of)..end_of(slot))
    }

    /// Appends a copy of the row in which the referenced fields have what `append` gives. They are NULL if that is nothing.
    fn replace(
        self,
        row: &[u8],
        references: impl Iterator<Item = Reference>,
        into: &mut Vec<u8>,
        mut append: impl FnMut(&Reference, &mut Vec<u8>) -> Option<()>,
    ) -> Option<()> {
        let start = into.len();
        let mut references = references.peekable();
        into.extend_from_slice(row.get(..self.bytes_at())?);
        for slot in 0..self.slot_count {
            if let Some(reference) = references.next_if(|next| usize::from(next.slot) == slot) {
                let before = into.len();
                append(&reference, into)?;
                let is_null = into.len() == before;
                let (byte, mask) = null_bit(reference.ordinal.into());
                let bits = into[start..start + self.ends_at].get_mut(byte)?;
                *bits = if is_null { *bits | mask } else { *bits & !mask };
            } else {
                into.extend_from_slice(self.field(row, slot)?);
            }
            let end = u32::try_from(into.len() - start - self.bytes_at()).ok()?;
            into[start + self.ends_at + 4 * slot..][..4].copy_from_slice(&end.to_le_bytes());
        }
        references.peek().is_none().then_some(())
    }
}

/// See the file's head.
#[derive(Clone, Copy)]
pub struct Head<'a> {
    shape: Shape,
    references: &'a [[u8; REFERENCE_BYTES]],
    pub stub: &'a [u8],
}

impl<'a> Head<'a> {
    /// `None` for a row that is stored whole.
    #[inline]
    pub fn of(stored: &'a [u8]) -> Option<Head<'a>> {
        let (counts, rest) = stored.strip_prefix(&HEAD_MARKER)?.split_first_chunk::<6>()?;
        let (references, stub) = rest.split_at_checked(REFERENCE_BYTES * u16_at(counts, 4))?;
        let shape = Shape { ends_at: u16_at(counts, 0), slot_count: u16_at(counts, 2) };
        (!references.is_empty()).then_some(Head { shape, references: references.as_chunks().0, stub })
    }

    /// The head of a row. The references are in the order of their columns.
    pub fn encode(row: &[u8], fields: VariableFields<'_>, references: &[Reference]) -> Option<Vec<u8>> {
        let mut head = HEAD_MARKER.to_vec();
        for number in [fields.ends_at, fields.ordinals.len(), references.len()] {
            head.extend(u16::try_from(number).ok()?.to_le_bytes());
        }
        references.iter().for_each(|reference| reference.encode(&mut head));
        Shape::of(fields).replace(row, references.iter().copied(), &mut head, |_, _| Some(()))?;
        Some(head)
    }

    #[inline]
    pub fn references(self, columns: ColumnSet) -> impl Iterator<Item = Reference> {
        self.references
            .iter()
            .map(Reference::decode)
            .filter(move |reference| columns.contains(reference.ordinal.into()))
    }

    /// Whether the stub lacks one of these columns.
    #[inline]
    pub fn lacks(self, columns: ColumnSet) -> bool {
        self.references(columns).next().is_some()
    }

    /// The length of the whole row.
    pub fn row_len(self) -> usize {
        self.references(ColumnSet::ALL)
            .fold(self.stub.len(), |sum, reference| sum.saturating_add(reference.len as usize))
    }

    /// The row with these columns, whose parts are one after the other in `stored`. `None` if anything is damaged.
    pub fn join(self, columns: ColumnSet, mut stored: &[u8]) -> Option<Vec<u8>> {
        let mut row = Vec::with_capacity(self.stub.len() + stored.len());
        self.shape.replace(self.stub, self.references(columns), &mut row, |reference, row| {
            reference.expand(stored.split_off(..reference.stored_len())?, row)
        })?;
        Some(row)
    }
}

/// A stored row whose stub has empty values, and not NULL, for the long values of these columns.
#[inline]
pub fn with_placeholders(stored: &[u8], columns: ColumnSet) -> Cow<'_, [u8]> {
    let mut row = Cow::Borrowed(stored);
    let Some(head) = Head::of(stored).filter(|_| columns != ColumnSet::NONE) else { return row };
    let stub_at = stored.len() - head.stub.len();
    for reference in head.references(columns) {
        let (byte, mask) = null_bit(reference.ordinal.into());
        // A stub without that byte is damaged, which its decoder reports.
        if let Some(bits) = row.to_mut().get_mut(stub_at + byte) {
            *bits &= !mask;
        }
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIELDS: VariableFields<'static> = VariableFields { ends_at: 5, ordinals: &[0, 1] };

    /// A row of a long text and a short one, its head, and the stored bytes of the long text.
    fn split_row() -> (Vec<u8>, Vec<u8>, Vec<u8>) {
        let row = [&[1, 0, 2, 0, 0, 0, 16, 0, 0, 2, 16, 0, 0][..], &[b'a'; 4096], b"bc"].concat();
        let [value] = &LongValue::choose(&row, FIELDS, 0, 2048)[..] else {
            panic!("only the long text leaves")
        };
        let (reference, stored) = value.stored();
        (row.clone(), Head::encode(&row, FIELDS, &[reference]).expect("it fits"), stored.into_owned())
    }

    #[test]
    fn golden_bytes() {
        let (row, head, stored) = split_row();
        let reference = [0, 0, 0, 0, 0, 16, 0, 0, stored.len() as u8, 0, 0, 0, 0x9e, 7, 0, 0];
        let stub = [1, 0, 2, 0, 1, 0, 0, 0, 0, 2, 0, 0, 0, b'b', b'c'];
        let fingerprint = hash64(0, &[b'a'; 4096]).to_le_bytes();
        assert_eq!(
            head,
            [&[255, 255, 255, 255, 5, 0, 2, 0, 1, 0][..], &reference, &fingerprint, &stub].concat()
        );
        let head = Head::of(&head).expect("it is a head");
        assert_eq!(head.join([1].into_iter().collect(), &[]), Some(stub.to_vec()));
        assert_eq!(head.join(ColumnSet::ALL, &stored), Some(row));
    }

    #[test]
    fn no_damaged_byte_makes_a_longer_row_than_its_head_says() {
        let (_, head, stored) = split_row();
        for (place, byte) in (0..head.len()).flat_map(|place| [0, 1, 127, 255].map(|byte| (place, byte))) {
            let mut damaged = head.clone();
            damaged[place] = byte;
            for head in [&damaged[..], &damaged[..place]].into_iter().filter_map(Head::of) {
                assert!(head.join(ColumnSet::ALL, &stored).is_none_or(|row| row.len() <= head.row_len()));
            }
        }
    }
}
