//! Checks, normalises and orders JSON without building its tree, which can take seventy times the memory of the text.

use super::{DEPTH_MAX, Reader, Value, key_order, quote, sort, write};
use crate::key::KeyWriter;
use crate::numeric::Numeric;
use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;
use std::mem::take;
use std::ops::Range;

/// Numbers are written without exponents, so `1e100000` takes 100 kB. A document may grow by this much beyond four times its length.
const GROWTH_BYTES_MAX: usize = 64 << 20;

/// A member of the object that is being written.
struct Member<'a> {
    key: Cow<'a, str>,
    /// Where its key and value are, counted from the object's first member.
    text: Range<usize>,
}

/// The first byte of a value's key. Indexes store it.
enum Rank {
    Null = 1,
    String,
    Number,
    Bool,
    Array,
    Object,
}

pub(super) const EMPTY_ARRAY_KEY: [u8; 5] = [Rank::Array as u8, 0, 0, 0, 0];

impl Reader<'_> {
    /// Passes a valid value.
    pub(super) fn skip(&mut self, depth: usize) -> Result<()> {
        let mut is_first = true;
        match self.begin_value(depth)? {
            Some(b'{') => {
                while self.next_key(take(&mut is_first))?.is_some() {
                    self.skip(depth + 1)?;
                }
            }
            Some(b'[') => {
                while self.next_item(take(&mut is_first), b']')? {
                    self.skip(depth + 1)?;
                }
            }
            _ => {
                self.node(depth)?;
            }
        }
        Ok(())
    }

    /// Passes a value, and appends its [`super::key`].
    pub(super) fn write_key(&mut self, depth: usize, key: &mut Vec<u8>) -> Result<()> {
        match self.begin_value(depth)? {
            Some(opening @ (b'{' | b'[')) => return self.write_container_key(opening == b'{', depth, key),
            Some(b'"') => {
                key.push(Rank::String as u8);
                KeyWriter::new(key).bytes(self.string()?.as_bytes(), false);
            }
            _ => self.write_word_key(depth, key)?,
        }
        Ok(())
    }

    fn write_word_key(&mut self, depth: usize, key: &mut Vec<u8>) -> Result<()> {
        match self.node(depth)?.value {
            Value::Number(number) => {
                key.push(Rank::Number as u8);
                KeyWriter::new(key).numeric(&number.parse().unwrap_or(Numeric::NaN), false);
            }
            Value::Bool(value) => key.extend([Rank::Bool as u8, u8::from(value)]),
            _ => key.push(Rank::Null as u8),
        }
        Ok(())
    }

    fn write_container_key(&mut self, is_object: bool, depth: usize, key: &mut Vec<u8>) -> Result<()> {
        key.push(if is_object { Rank::Object } else { Rank::Array } as u8);
        // The count comes before the members, and is filled in after them.
        let count_at = key.len();
        let mut count = 0_u32;
        key.extend(count.to_be_bytes());
        loop {
            if is_object {
                let Some(name) = self.next_key(count == 0)? else { break };
                KeyWriter::new(key).bytes(name.as_bytes(), false);
            } else if !self.next_item(count == 0, b']')? {
                break;
            }
            self.write_key(depth + 1, key)?;
            count += 1;
        }
        key[count_at..][..size_of::<u32>()].copy_from_slice(&count.to_be_bytes());
        Ok(())
    }

    /// Passes a value, and appends its normal form.
    pub(super) fn write_normal(&mut self, depth: usize, out: &mut String) -> Result<()> {
        match self.begin_value(depth)? {
            Some(b'{') => self.write_object(depth, out),
            Some(b'[') => self.write_array(depth, out),
            Some(b'"') => self.string().map(|text| quote(out, &text)),
            _ => self.write_scalar(depth, out),
        }
    }

    fn write_scalar(&mut self, depth: usize, out: &mut String) -> Result<()> {
        let mut scalar = self.node(depth)?;
        sort(&mut scalar)?;
        write(out, &scalar);
        if out.len().saturating_sub(GROWTH_BYTES_MAX) / 4 > self.text.len() {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                "the numbers of a jsonb value are too long without their exponents",
            ));
        }
        Ok(())
    }

    fn write_array(&mut self, depth: usize, out: &mut String) -> Result<()> {
        let mut is_first = true;
        out.push('[');
        while self.next_item(is_first, b']')? {
            if !take(&mut is_first) {
                out.push_str(", ");
            }
            self.write_normal(depth + 1, out)?;
        }
        out.push(']');
        Ok(())
    }

    fn write_object(&mut self, depth: usize, out: &mut String) -> Result<()> {
        out.push('{');
        let first = out.len();
        let mut members = Vec::new();
        while let Some(key) = self.next_key(members.is_empty())? {
            if !members.is_empty() {
                out.push_str(", ");
            }
            let start = out.len() - first;
            quote(out, &key);
            out.push_str(": ");
            self.write_normal(depth + 1, out)?;
            members.push(Member { key, text: start..out.len() - first });
        }
        if !members.is_sorted_by(|left, right| key_order(&left.key, &right.key).is_lt()) {
            let unsorted = out.split_off(first);
            write_sorted(members, &unsorted, out);
        }
        out.push('}');
        Ok(())
    }
}

fn write_sorted(mut members: Vec<Member<'_>>, unsorted: &str, out: &mut String) {
    // Of equal keys the last one counts, so it sorts first and stays.
    members.sort_unstable_by(|left, right| {
        key_order(&left.key, &right.key).then(right.text.start.cmp(&left.text.start))
    });
    members.dedup_by(|later, kept| later.key == kept.key);
    for (index, member) in members.into_iter().enumerate() {
        if index > 0 {
            out.push_str(", ");
        }
        out.push_str(&unsorted[member.text]);
    }
}

/// The most members that normalising a text keeps at once: those of the objects that have begun and not ended.
pub(crate) fn open_member_count_max(text: &[u8]) -> usize {
    // For each open object, the count at its beginning.
    let mut counts_before = Vec::new();
    let mut count = 0;
    let mut count_max = 0;
    let mut is_in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => drop(bytes.next()),
            // The reader gets no further.
            (b'{', false) if counts_before.len() > DEPTH_MAX => break,
            (b'{', false) => counts_before.push(count),
            (b'}', false) => count = counts_before.pop().unwrap_or(0),
            (b':', false) => {
                count += 1;
                count_max = count_max.max(count);
            }
            _ => {}
        }
    }
    count_max
}
