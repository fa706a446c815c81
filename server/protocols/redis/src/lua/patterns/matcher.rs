//! Matches the patterns of Lua 5.1 (its manual, 5.4.1). Lua's own matcher cannot be interrupted, and recurses without a limit.

use crate::lua::{Link, failure};
use std::ops::Range;

const CAPTURE_COUNT_MAX: usize = 32;
/// One level for each capture and each repetition in a pattern.
const DEPTH_MAX: usize = 1000;

#[derive(Clone, Copy)]
pub(super) enum Capture {
    Open { start: usize },
    Text { start: usize, end: usize },
    Position(usize),
}

pub(super) struct Matcher<'a> {
    link: &'a Link,
    text: &'a [u8],
    pattern: &'a [u8],
    /// Those of the last match.
    pub captures: Vec<Capture>,
}

/// Where a match ends.
type End = mlua::Result<Option<usize>>;

impl<'a> Matcher<'a> {
    /// A pattern ends at a zero byte, for which it has `%z`.
    pub fn new(link: &'a Link, text: &'a [u8], pattern: &'a [u8]) -> Matcher<'a> {
        Matcher {
            link,
            text,
            pattern: &pattern[..memchr::memchr(0, pattern).unwrap_or(pattern.len())],
            captures: Vec::new(),
        }
    }

    /// The first match that begins at `from`, or later unless it `is_anchored`.
    pub fn search(&mut self, from: usize, is_anchored: bool) -> mlua::Result<Option<Range<usize>>> {
        for start in (from..=self.text.len()).take_while(|start| !is_anchored || *start == from) {
            self.captures.clear();
            if let Some(end) = self.rest(start, self.pattern, 0)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    /// Matches what is left of the pattern at a place in the text.
    fn rest(&mut self, mut at: usize, mut pattern: &'a [u8], depth: usize) -> End {
        if depth > DEPTH_MAX {
            return Err(failure("pattern too complex"));
        }
        loop {
            self.link.spend(1)?;
            let step = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', after @ ..] => return self.capturing(Capture::Position(at), at, after, depth),
                [b'(', after @ ..] => return self.capturing(Capture::Open { start: at }, at, after, depth),
                [b')', after @ ..] => return self.closing(at, after, depth),
                [b'%', b'b', open, close, after @ ..] => {
                    self.balanced(at, *open, *close)?.map(|end| (end, after))
                }
                [b'%', b'b', ..] => return Err(failure("unbalanced pattern")),
                [b'%', b'f', after @ ..] => self.frontier(at, after)?.map(|after| (at, after)),
                [b'%', digit @ b'0'..=b'9', after @ ..] => {
                    self.repetition_of_capture(at, *digit)?.map(|end| (end, after))
                }
                _ => {
                    let (class, after) = pattern.split_at(class_length(pattern)?);
                    self.link.spend(class.len() / 8)?;
                    match after {
                        [b'?', after @ ..] => return self.longest(at, class, 0..2, after, depth),
                        [b'*', after @ ..] => return self.longest(at, class, 0..usize::MAX, after, depth),
                        [b'+', after @ ..] => return self.longest(at, class, 1..usize::MAX, after, depth),
                        [b'-', after @ ..] => return self.shortest(at, class, after, depth),
                        _ => self.has(at, class).then_some((at + 1, after)),
                    }
                }
            };
            let Some(next) = step else { return Ok(None) };
            (at, pattern) = next;
        }
    }

    fn has(&self, at: usize, class: &[u8]) -> bool {
        self.text.get(at).is_some_and(|byte| is_in(class, *byte))
    }

    /// Tries the rest after as many bytes of a class as possible, and then after fewer.
    fn longest(
        &mut self,
        at: usize,
        class: &[u8],
        counts: Range<usize>,
        after: &'a [u8],
        depth: usize,
    ) -> End {
        let mut most = 0;
        while most + 1 < counts.end && self.has(at + most, class) {
            most += 1;
            self.link.spend(1 + class.len() / 8)?;
        }
        for count in (counts.start..=most).rev() {
            if let Some(end) = self.rest(at + count, after, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, mut at: usize, class: &[u8], after: &'a [u8], depth: usize) -> End {
        loop {
            let end = self.rest(at, after, depth + 1)?;
            if end.is_some() || !self.has(at, class) {
                return Ok(end);
            }
            at += 1;
            self.link.spend(class.len() / 8)?;
        }
    }

    fn capturing(&mut self, capture: Capture, at: usize, after: &'a [u8], depth: usize) -> End {
        if self.captures.len() == CAPTURE_COUNT_MAX {
            return Err(failure("too many captures"));
        }
        self.captures.push(capture);
        let end = self.rest(at, after, depth + 1)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn closing(&mut self, at: usize, after: &'a [u8], depth: usize) -> End {
        let last_open = self.captures.iter().enumerate().rev().find_map(|(place, capture)| match *capture {
            Capture::Open { start } => Some((place, start)),
            _ => None,
        });
        let (place, start) = last_open.ok_or_else(|| failure("invalid pattern capture"))?;
        self.captures[place] = Capture::Text { start, end: at };
        let end = self.rest(at, after, depth + 1)?;
        if end.is_none() {
            self.captures[place] = Capture::Open { start };
        }
        Ok(end)
    }

    fn balanced(&self, at: usize, open: u8, close: u8) -> End {
        if self.text.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut open_count = 1_usize;
        for (place, &byte) in self.text.iter().enumerate().skip(at + 1) {
            self.link.spend(1)?;
            if byte == close {
                open_count -= 1;
            } else if byte == open {
                open_count += 1;
            }
            if open_count == 0 {
                return Ok(Some(place + 1));
            }
        }
        Ok(None)
    }

    /// Returns the pattern after the set, if the text enters that set here.
    fn frontier(&self, at: usize, pattern: &'a [u8]) -> mlua::Result<Option<&'a [u8]>> {
        if pattern.first() != Some(&b'[') {
            return Err(failure("missing '[' after '%f' in pattern"));
        }
        let (set, after) = pattern.split_at(class_length(pattern)?);
        self.link.spend(set.len() / 8)?;
        let before = at.checked_sub(1).map_or(0, |place| self.text[place]);
        Ok((!is_in(set, before) && is_in(set, self.text.get(at).copied().unwrap_or(0))).then_some(after))
    }

    fn repetition_of_capture(&self, at: usize, digit: u8) -> End {
        match digit.checked_sub(b'1').and_then(|place| self.captures.get(usize::from(place))) {
            Some(&Capture::Text { start, end }) => {
                self.link.spend((end - start) / 64)?;
                Ok(self.text[at..].starts_with(&self.text[start..end]).then_some(at + end - start))
            }
            Some(Capture::Position(_)) => Ok(None),
            _ => Err(failure("invalid capture index")),
        }
    }
}

/// The length of the class at the start of a pattern: a byte, `.`, `%x` or `[set]`.
fn class_length(pattern: &[u8]) -> mlua::Result<usize> {
    match pattern {
        [b'%'] => Err(failure("malformed pattern (ends with '%')")),
        [b'%', ..] => Ok(2),
        [b'[', rest @ ..] => {
            // The first member is ordinary even if it is `]`.
            let mut length = 1 + usize::from(rest.first() == Some(&b'^'));
            loop {
                length += if pattern.get(length) == Some(&b'%') { 2 } else { 1 };
                match pattern.get(length) {
                    Some(b']') => return Ok(length + 1),
                    Some(_) => {}
                    None => return Err(failure("malformed pattern (missing ']')")),
                }
            }
        }
        _ => Ok(1),
    }
}

fn is_in(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => is_in_named(*letter, byte),
        [b'[', b'^', members @ .., b']'] => !is_in_set(members, byte),
        [b'[', members @ .., b']'] => is_in_set(members, byte),
        _ => class == [byte],
    }
}

fn is_in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, rest) = match members {
            [] => return false,
            [b'%', letter, rest @ ..] => (is_in_named(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [single, rest @ ..] => (*single == byte, rest),
        };
        if is_member {
            return true;
        }
        members = rest;
    }
}

/// The classes of C's locale. A capital is the complement.
fn is_in_named(letter: u8, byte: u8) -> bool {
    let is_member = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_member != letter.is_ascii_uppercase()
}
