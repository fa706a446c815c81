//! Answers a query that has a condition on each key of an exclusion constraint: its rows are among those that would conflict with its values.

use super::interval::{self, Interval};
use super::{HASH_BYTES, Shape, head, key, row_key_of};
use crate::methods::skip_scan::Next;
use crate::methods::{Found, IndexAccess, RowKey, Search, Wanted};
use orrery_base::hash::hash64;
use orrery_base::kv::KeyRange;
use orrery_base::{Error, Result};

pub(super) async fn run(at: IndexAccess<'_>, searches: &[Search], byte_count_max: usize) -> Result<Found> {
    let shape = Shape::of(at.table, at.index);
    let nothing = Found::Rows { keys: Vec::new(), is_exact: true };
    let mut hash = 0;
    let mut first = None;
    for (place, (own_operator, &key_type)) in shape.operators.iter().zip(&shape.types).enumerate() {
        let wanted = searches.iter().find(|search| search.place == place).map(|search| &search.wanted);
        let Some(Wanted::Operator { operator, value, ty }) = wanted else { return Ok(Found::Unknown) };
        if value.is_null() {
            return Ok(nothing);
        }
        if own_operator == "=" {
            // A number may not fit the key's precision, which is no error in a comparison.
            let Ok(bytes) = key(value, key_type) else { return Ok(Found::Unknown) };
            hash = hash64(hash, &bytes);
            continue;
        }
        match Interval::of("&&", value, *ty)? {
            Some(interval) => first = first.or(Some(interval)),
            // Every range contains the empty one, and none overlaps it.
            None => return Ok(if *operator == "@>" { Found::Unknown } else { nothing }),
        }
    }
    overlapping(at, hash, first.unwrap_or(Interval::ALL), byte_count_max).await
}

async fn overlapping(
    at: IndexAccess<'_>,
    hash: u64,
    wanted: Interval,
    byte_count_max: usize,
) -> Result<Found> {
    let mut keys = Vec::new();
    let mut byte_count = 0;
    let least_start = |level: u8| wanted.first.saturating_sub(interval::span(level.min(64)));
    at.skip_scan(KeyRange::prefix(&hash.to_be_bytes()), &mut |entry, _| {
        let Some(&[level @ 0..=64, ref start @ ..]) = entry[HASH_BYTES..].first_chunk::<9>() else {
            return Err(Error::corrupt("an index entry cannot be read"));
        };
        let start = u64::from_be_bytes(*start);
        if start < least_start(level) {
            return Ok(Next::Seek(head(hash, level, least_start(level))));
        }
        if start > wanted.last {
            // Levels are even.
            return Ok(Next::Seek(head(hash, level + 2, least_start(level + 2))));
        }
        let row = RowKey::new(row_key_of(entry));
        byte_count += row.memory_bytes();
        keys.push(row);
        Ok(if byte_count > byte_count_max { Next::Stop } else { Next::Entry })
    })
    .await?;
    if byte_count > byte_count_max {
        return Ok(Found::Unknown);
    }
    keys.sort_unstable();
    Ok(Found::Rows { keys, is_exact: false })
}
