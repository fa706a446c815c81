//! Checks and normalises JSON without building its tree, which can take seventy times the memory of the text.

use super::{DEPTH_MAX, Reader, key_order, quote, sort, write};
use orrery_base::{Error, Result, SqlState};
use std::mem::take;
use std::ops::Range;

/// Numbers are written without exponents, so `1e100000` takes 100 kB. A document may grow by this much beyond four times its length.
const GROWTH_BYTES_MAX: usize = 64 << 20;

/// A member of the object that is being written.
struct Member {
    key: String,
    /// Where its key and value are, counted from the object's first member.
    text: Range<usize>,
}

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

    /// Passes a value, and appends its normal form.
    pub(super) fn write_normal(&mut self, depth: usize, out: &mut String) -> Result<()> {
        match self.begin_value(depth)? {
            Some(b'{') => self.write_object(depth, out),
            Some(b'[') => self.write_array(depth, out),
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

fn write_sorted(mut members: Vec<Member>, unsorted: &str, out: &mut String) {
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
