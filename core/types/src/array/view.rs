//! Reads the bytes of an array in place.

use super::{Dimension, damaged};
use crate::SqlType;
use crate::datum::Datum;
use crate::encode::physical_type;
use crate::record::take_type;
use crate::value_bytes::{fixed, read_datum, take, take_bytes};
use orrery_base::Result;

#[derive(Clone, Copy)]
pub struct ArrayView<'a> {
    pub element: SqlType,
    pub item_count: usize,
    dimensions: &'a [[u8; 8]],
    /// Of a value, if all have the same.
    width: Option<usize>,
    items: &'a [u8],
}

impl<'a> ArrayView<'a> {
    /// Errors: XX001.
    pub fn new(bytes: &'a [u8]) -> Result<Self> {
        Self::read(bytes).ok_or_else(damaged)
    }

    fn read(mut bytes: &'a [u8]) -> Option<Self> {
        let [dimension_count] = fixed(&mut bytes)?;
        let element = take_type(&mut bytes, false)?;
        let (dimensions, _) = take(&mut bytes, 8 * usize::from(dimension_count))?.as_chunks();
        let view = ArrayView {
            element,
            item_count: 0,
            dimensions,
            width: physical_type(element.base()).width(),
            items: bytes,
        };
        let item_count = view.dimensions().try_fold(usize::from(dimension_count > 0), |count, next| {
            count.checked_mul(next.length as usize)
        })?;
        (item_count <= bytes.len()).then_some(ArrayView { item_count, ..view })
    }

    pub fn dimensions(&self) -> impl ExactSizeIterator<Item = Dimension> + use<'a> {
        let words = self.dimensions.iter().map(|bytes| u64::from_le_bytes(*bytes));
        words.map(|word| Dimension { length: word as u32, lower: (word >> 32) as i32 })
    }

    /// Whether the elements have one width and none is NULL, so that each is found in constant time.
    pub fn has_stride(&self) -> bool {
        self.width.and_then(|width| self.item_count.checked_mul(1 + width)) == Some(self.items.len())
    }

    /// The element at a position below `item_count`. Errors: XX001.
    pub fn item(&self, position: usize) -> Result<Datum> {
        let mut rest = self.items;
        match self.width.filter(|_| self.has_stride()) {
            Some(width) => rest = &rest[position * (1 + width)..],
            None => (0..position).try_for_each(|_| self.take_item(&mut rest).map(|_| ()))?,
        }
        read_datum(&mut rest, self.element).ok_or_else(damaged)
    }

    /// Errors: XX001.
    pub fn items(self) -> impl Iterator<Item = Result<Datum>> {
        let mut rest = self.items;
        (0..self.item_count).map(move |_| read_datum(&mut rest, self.element).ok_or_else(damaged))
    }

    /// The bytes of each element, or `None` for a NULL. Errors: XX001.
    pub fn stored_items(self) -> impl Iterator<Item = Result<Option<&'a [u8]>>> {
        let mut rest = self.items;
        (0..self.item_count).map(move |_| self.take_item(&mut rest))
    }

    #[inline]
    fn take_item(&self, rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>> {
        match (fixed(rest), self.width) {
            (Some([0]), _) => Ok(None),
            (_, Some(width)) => take(rest, width).map(Some).ok_or_else(damaged),
            (_, None) => take_bytes(rest).map(Some).ok_or_else(damaged),
        }
    }

    pub(super) fn all_items(&self) -> Result<Vec<Datum>> {
        let mut rest = self.items;
        let items =
            (0..self.item_count).map(|_| read_datum(&mut rest, self.element)).collect::<Option<Vec<_>>>();
        items.filter(|_| rest.is_empty()).ok_or_else(damaged)
    }
}
