//! Finds groups without hashing, where each key column has few possible values: the codes of a dictionary, or integers of a narrow range. A
//! row's values then give a place in an array of group numbers. That array is only a cache in front of the hash table.

use crate::keys::integers;
use arrow_array::cast::AsArray;
use arrow_array::types::Int16Type;
use arrow_array::{Array, ArrayRef};
use orrery_base::Result;
use orrery_base::simd::simd;
use std::sync::Arc;

/// Places of the array, at most, and for each row that came so far.
const SLOT_COUNT_MAX: u64 = 1 << 21;
const SLOTS_PER_ROW: u64 = 4;
/// Smaller batches are not worth it.
const ROW_COUNT_MIN: usize = 64;
const UNKNOWN: u32 = u32::MAX;
/// An earlier row of the batch has asked for it.
const ASKED: u32 = u32::MAX - 1;

/// The values that a key column may have: so many from the least on, and NULL after them.
#[derive(Clone)]
struct Domain {
    least: i64,
    count: u64,
    dictionary: Option<ArrayRef>,
}

#[derive(Default)]
pub(super) struct DirectGroups {
    domains: Vec<Domain>,
    slots: Vec<u32>,
    /// Rows since the array was last made.
    row_count: u64,
    /// Batches that are passed over, after some did not fit.
    pause: (u32, u32),
    places: Vec<u32>,
}

impl DirectGroups {
    pub fn memory_bytes(&self) -> usize {
        4 * self.slots.capacity()
    }

    /// The group of each row; `None` if the keys are not of that kind. `look_up` gives those of the rows whose keys are not cached.
    pub fn numbers(
        &mut self,
        columns: &[ArrayRef],
        look_up: impl FnOnce(Vec<u32>) -> Result<Vec<u32>>,
    ) -> Result<Option<Vec<u32>>> {
        let row_count = columns.first().map_or(0, |it| it.len());
        self.row_count += row_count as u64;
        if self.pause.0 > 0 || row_count < ROW_COUNT_MIN {
            self.pause.0 = self.pause.0.saturating_sub(1);
            return Ok(None);
        }
        if self.find_places(columns).is_none() {
            self.pause = (self.pause.1, (2 * self.pause.1 + 1).min(64));
            return Ok(None);
        }
        self.pause.1 = 0;
        let (slots, places) = (&mut self.slots, &self.places);
        let mut numbers = Vec::from_iter(places.iter().map(|it| slots[*it as usize]));
        if numbers.iter().fold(false, |any, it| any | (*it == UNKNOWN)) {
            // Without a branch: with a new dictionary, whether a row is the first of its key is unpredictable.
            let (mut rows, mut count) = (vec![0; places.len()], 0);
            for (row, place) in (0..).zip(places) {
                let slot = &mut slots[*place as usize];
                rows[count] = row;
                count += usize::from(*slot == UNKNOWN);
                *slot = ASKED.min(*slot);
            }
            rows.truncate(count);
            for (row, number) in rows.iter().zip(look_up(rows.clone())?) {
                slots[places[*row as usize] as usize] = number;
            }
            numbers.iter_mut().zip(places).for_each(|(number, place)| *number = slots[*place as usize]);
        }
        Ok(Some(numbers))
    }

    fn find_places(&mut self, columns: &[ArrayRef]) -> Option<()> {
        let wanted = columns.iter().map(Domain::of).collect::<Option<Vec<_>>>()?;
        if self.domains.is_empty() || !self.domains.iter().zip(&wanted).all(|(known, it)| known.covers(it)) {
            let budget = (SLOTS_PER_ROW * self.row_count).min(SLOT_COUNT_MAX);
            let size = |all: &[Domain]| {
                all.iter().try_fold(1_u64, |size, it| size.checked_mul(it.count.checked_add(1)?))
            };
            let widened =
                Vec::from_iter(wanted.iter().enumerate().map(|(at, it)| it.widened(self.domains.get(at))));
            let (size, domains) = [widened, wanted]
                .into_iter()
                .find_map(|it| Some((size(&it).filter(|it| *it <= budget)?, it)))?;
            self.slots.clear();
            self.slots.resize(size as usize, UNKNOWN);
            (self.domains, self.row_count) = (domains, self.row_count - size / SLOTS_PER_ROW);
        }
        self.places.clear();
        self.places.resize(columns[0].len(), 0);
        for (column, domain) in columns.iter().zip(&self.domains) {
            let column: &dyn Array = column.as_dictionary_opt::<Int16Type>().map_or(column, |it| it.keys());
            let (places, least, null) = (&mut self.places[..], domain.least as u32, domain.count as u32);
            let nulls = column.nulls().map(|it| !it.inner());
            let of_nulls = nulls
                .iter()
                .flat_map(|it| it.set_indices())
                .map(|row| (row, places[row] * (null + 1) + null));
            let of_nulls = Vec::from_iter(of_nulls);
            integers!(column, |values| simd(
                #[inline(always)]
                || {
                    for (place, it) in places.iter_mut().zip(values) {
                        *place = (*place * (null + 1)).wrapping_add((*it as u32).wrapping_sub(least));
                    }
                }
            ))?;
            of_nulls.into_iter().for_each(|(row, place)| places[row] = place);
        }
        Some(())
    }
}

impl Domain {
    fn of(column: &ArrayRef) -> Option<Domain> {
        if let Some(coded) = column.as_dictionary_opt::<Int16Type>() {
            return Some(Domain {
                least: 0,
                count: coded.values().len() as u64,
                dictionary: Some(coded.values().clone()),
            });
        }
        // What is under a NULL only widens the range.
        let (least, greatest): (i64, i64) = integers!(column, |values| {
            let (least, greatest) = simd(
                #[inline(always)]
                || values.iter().fold((values[0], values[0]), |(min, max), it| (min.min(*it), max.max(*it))),
            );
            (least.into(), greatest.into())
        })?;
        Some(Domain { least, count: greatest.abs_diff(least).checked_add(1)?, dictionary: None })
    }

    fn end(&self) -> i128 {
        i128::from(self.least) + i128::from(self.count)
    }

    fn covers(&self, other: &Domain) -> bool {
        match (&self.dictionary, &other.dictionary) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other) || one == other,
            (None, None) => self.least <= other.least && other.end() <= self.end(),
            _ => false,
        }
    }

    /// A domain for this one and the last, with room to grow.
    fn widened(&self, last: Option<&Domain>) -> Domain {
        let Some(last) = last.filter(|it| it.dictionary.is_none() && self.dictionary.is_none()) else {
            return self.clone();
        };
        if last.covers(self) {
            return last.clone();
        }
        let (least, end) = (self.least.min(last.least), self.end().max(last.end()));
        let room = i64::try_from((end - i128::from(least)) / 4).unwrap_or(i64::MAX);
        let least = least.saturating_sub(room);
        Domain {
            least,
            count: u64::try_from(end + i128::from(room) - i128::from(least)).unwrap_or(u64::MAX),
            dictionary: None,
        }
    }
}
