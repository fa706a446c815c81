//! `string_agg`, with and without an order of its own.

use super::runs::Keys;
use super::{State, take, wrong_argument};
use crate::functions::kernel::Arg;
use orrery_base::Result;
use orrery_types::allocation;
use orrery_types::datum::Datum;

// ---- string_agg

#[derive(Clone, Default)]
pub(super) struct Joined(Option<(String, usize)>);

/// `string_agg(value, delimiter)`: the delimiter of the first value is not written. NULL delimiters are written as nothing,
/// so this aggregate handles its own NULLs: the accumulator below coalesces them before.
impl State for Joined {
    type Config = ();
    fn add(&mut self, (): &(), args: &[Arg<'_>], row: usize) -> Result<()> {
        let (Arg::Text(values, _), Arg::Text(delimiters, _)) = (&args[0], &args[1]) else {
            return Err(wrong_argument());
        };
        let (value, delimiter) = (values.value(row), delimiters.value(row));
        match &mut self.0 {
            // The first delimiter is kept in front, so that a merge knows it.
            None => self.0 = Some((format!("{delimiter}{value}"), delimiter.len())),
            Some((text, _)) => {
                allocation::grow(text, delimiter.len() + value.len())?;
                text.push_str(delimiter);
                text.push_str(value);
            }
        }
        Ok(())
    }
    fn write(&self, into: &mut Vec<u8>) {
        let (text, first) =
            self.0.as_ref().map_or(("", u32::MAX), |(text, first)| (text.as_str(), *first as u32));
        into.extend_from_slice(&first.to_le_bytes());
        into.extend_from_slice(&(text.len() as u32).to_le_bytes());
        into.extend_from_slice(text.as_bytes());
    }
    fn merge(&mut self, (): &(), bytes: &mut &[u8]) -> Option<Result<()>> {
        let first = u32::from_le_bytes(take(bytes)?);
        let length = u32::from_le_bytes(take(bytes)?) as usize;
        let (text, rest) = bytes.split_at_checked(length)?;
        *bytes = rest;
        if first == u32::MAX {
            return Some(Ok(()));
        }
        let text = std::str::from_utf8(text).ok()?;
        Some(match &mut self.0 {
            None => {
                self.0 = Some((text.to_owned(), first as usize));
                Ok(())
            }
            Some((joined, _)) => allocation::append(joined, text),
        })
    }
    fn finish(&self, (): &()) -> Result<Datum> {
        let Some((text, first)) = &self.0 else { return Ok(Datum::Null) };
        allocation::check(text.len())?;
        Ok(Datum::Text(text[*first..].into()))
    }
    fn extra_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |(text, _)| text.capacity())
    }
}

/// `string_agg(value, delimiter ORDER BY …)`: its rows in the order of arrival.
#[derive(Clone, Default)]
pub(super) struct OrderedJoined {
    keys: Keys,
    /// Delimiter and value of each row, one after the other.
    texts: String,
    /// Where they end.
    ends: Vec<(usize, usize)>,
}

impl OrderedJoined {
    fn push(&mut self, key: &[u8], delimiter: &str, value: &str) -> Result<()> {
        allocation::grow(&mut self.texts, delimiter.len() + value.len())?;
        self.keys.push(key);
        self.texts.push_str(delimiter);
        let delimiter_end = self.texts.len();
        self.texts.push_str(value);
        self.ends.push((delimiter_end, self.texts.len()));
        Ok(())
    }

    /// The delimiter and the value of a row.
    fn parts(&self, row: usize) -> (&str, &str) {
        let start = row.checked_sub(1).map_or(0, |before| self.ends[before].1);
        let (middle, end) = self.ends[row];
        (&self.texts[start..middle], &self.texts[middle..end])
    }
}

fn take_part<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::from_le_bytes(take(bytes)?) as usize;
    let (part, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(part)
}

impl State for OrderedJoined {
    type Config = ();
    fn add(&mut self, (): &(), args: &[Arg<'_>], row: usize) -> Result<()> {
        let (Arg::Text(values, _), Arg::Text(delimiters, _), Arg::Bytes(keys, _)) =
            (&args[0], &args[1], &args[2])
        else {
            return Err(wrong_argument());
        };
        self.push(keys.value(row), delimiters.value(row), values.value(row))
    }
    fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&(self.keys.len() as u32).to_le_bytes());
        for row in 0..self.keys.len() {
            let (delimiter, value) = self.parts(row);
            for part in [self.keys.key(row), delimiter.as_bytes(), value.as_bytes()] {
                into.extend_from_slice(&(part.len() as u32).to_le_bytes());
                into.extend_from_slice(part);
            }
        }
    }
    fn merge(&mut self, (): &(), bytes: &mut &[u8]) -> Option<Result<()>> {
        for _ in 0..u32::from_le_bytes(take(bytes)?) {
            let key = take_part(bytes)?;
            let delimiter = std::str::from_utf8(take_part(bytes)?).ok()?;
            let value = std::str::from_utf8(take_part(bytes)?).ok()?;
            if let Err(error) = self.push(key, delimiter, value) {
                return Some(Err(error));
            }
        }
        Some(Ok(()))
    }
    fn finish(&self, (): &()) -> Result<Datum> {
        if self.keys.len() == 0 {
            return Ok(Datum::Null);
        }
        let mut text = String::new();
        allocation::grow(&mut text, self.texts.len())?;
        for (index, row) in self.keys.sorted().into_iter().enumerate() {
            let (delimiter, value) = self.parts(row as usize);
            if index > 0 {
                text.push_str(delimiter);
            }
            text.push_str(value);
        }
        Ok(Datum::Text(text.into()))
    }
    fn extra_bytes(&self) -> usize {
        self.keys.memory_bytes() + self.texts.capacity() + 16 * self.ends.capacity()
    }
}
