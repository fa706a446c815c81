//! Finds the ends of values and the keys of objects in valid JSON, by vectorised searches for quotes and brackets.

use memchr::{memchr_iter, memchr3, memmem};

/// The offset after the value that begins at `at`.
#[inline]
pub(super) fn value_end(bytes: &[u8], at: usize) -> usize {
    match bytes.get(at) {
        Some(b'"') => string_end(bytes, at),
        Some(b'{' | b'[') => container_end(bytes, at),
        _ => bytes[at..]
            .iter()
            .position(|byte| matches!(byte, b',' | b']' | b'}' | ..=b' '))
            .map_or(bytes.len(), |len| at + len),
    }
}

fn container_end(bytes: &[u8], mut at: usize) -> usize {
    // Brackets of the other kind are balanced by themselves.
    let brackets = if bytes[at] == b'{' { *b"{}" } else { *b"[]" };
    let mut depth = 1_usize;
    while depth > 0 {
        let Some(next) = next_bracket(bytes, at + 1, brackets) else { return bytes.len() };
        depth = if bytes[next] == brackets[0] { depth + 1 } else { depth - 1 };
        at = next;
    }
    at + 1
}

/// The first of the brackets that is in no string. `at` is in none.
fn next_bracket(bytes: &[u8], mut at: usize, [opening, closing]: [u8; 2]) -> Option<usize> {
    // The brackets of a small container are reached before a vectorised search is under way.
    let near_end = at + 24;
    while at < near_end {
        at = match *bytes.get(at)? {
            b'"' => string_end(bytes, at),
            byte if byte == opening || byte == closing => return Some(at),
            _ => at + 1,
        };
    }
    loop {
        let found = at + memchr3(opening, closing, b'\\', bytes.get(at..)?)?;
        // No quote on the way is escaped, so an odd number of them leaves a string open.
        if bytes[found] != b'\\' && memchr_iter(b'"', &bytes[at..found]).count().is_multiple_of(2) {
            return Some(found);
        }
        at = open_string_end(bytes, found);
    }
}

/// Whether a quote before this spelling can only begin a string, and not end one.
pub(super) fn is_searchable(spelling: &str) -> bool {
    !matches!(spelling.bytes().next(), None | Some(b',' | b':' | b']' | b'}' | ..=b' '))
}

/// The opening quote of a key in the rest of an object. `bytes` begin with a member's value.
pub(super) fn key_start(bytes: &[u8], spelling: &str) -> Option<usize> {
    const NEAR_BYTES: usize = 1024;
    debug_assert!(is_searchable(spelling));
    let finder = memmem::Finder::new(spelling);
    // A quote after a backslash is escaped or ends a string, since no backslash stands outside of one.
    let is_whole_key = |start: &usize| {
        matches!(bytes[..*start], [.., before, b'"'] if before != b'\\')
            && matches!(&bytes[start + spelling.len()..], [b'"', after @ ..] if after.trim_ascii_start().starts_with(b":"))
    };
    // Most keys are near, with no brace before them. It need not be known then which braces are within strings.
    let near = &bytes[..bytes.len().min(NEAR_BYTES)];
    let plain = &near[..memchr::memchr2(b'{', b'}', near).unwrap_or(near.len())];
    if let Some(start) = finder.find_iter(plain).find(is_whole_key) {
        return Some(start - 1);
    }
    let mut at = 0;
    loop {
        // Up to the next brace, every key is one of this object.
        let brace = next_bracket(bytes, at, *b"{}")?;
        let found = finder.find_iter(&bytes[at..brace]).map(|offset| at + offset).find(is_whole_key);
        if found.is_some() || bytes[brace] == b'}' {
            return found.map(|start| start - 1);
        }
        at = container_end(bytes, brace);
    }
}

#[inline]
pub(super) fn string_end(bytes: &[u8], opening_quote: usize) -> usize {
    open_string_end(bytes, opening_quote + 1)
}

/// `at` is within a string, and not within an escape.
#[inline]
fn open_string_end(bytes: &[u8], mut at: usize) -> usize {
    while let Some(len) = bytes.get(at..).and_then(find_quote_or_backslash) {
        if bytes[at + len] == b'"' {
            return at + len + 1;
        }
        at += len + 2;
    }
    bytes.len()
}

#[inline(always)]
fn find_quote_or_backslash(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::MAX / 255;
    // Most strings end within two words, and testing those takes less than a call of the vectorised search.
    for (index, word) in bytes.as_chunks().0.iter().take(2).enumerate() {
        let matches = |byte: u8| {
            let zero_where_equal = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
            zero_where_equal.wrapping_sub(ONES) & !zero_where_equal & ONES << 7
        };
        let found = matches(b'"') | matches(b'\\');
        if found != 0 {
            return Some(8 * index + found.trailing_zeros() as usize / 8);
        }
    }
    memchr::memchr2(b'"', b'\\', bytes)
}

/// How many of the first bytes stand for themselves in a string.
#[inline]
pub(super) fn literal_len(bytes: &[u8]) -> usize {
    bytes.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..b' ')).unwrap_or(bytes.len())
}
