//! The patterns of KEYS, SCAN and PSUBSCRIBE: `*`, `?`, `[a-z]`, `[^a]` and `\`.

use crate::fault::{Step, refused};

/// Matching cannot be cancelled, so its steps are limited to this, and a few for each byte.
const STEP_COUNT_MAX: usize = 1 << 20;

pub(crate) fn matches(mut pattern: &[u8], mut text: &[u8]) -> Step<bool> {
    let mut steps = STEP_COUNT_MAX + 16 * (pattern.len() + text.len());
    // Only the last star ever needs to take more bytes.
    let mut star = None;
    while let [byte, rest @ ..] = text {
        if let [b'*', after @ ..] = pattern {
            (pattern, star) = (after, Some((after, text)));
            continue;
        }
        let (is_match, after) = first_matches(pattern, *byte);
        steps = steps
            .checked_sub(pattern.len() - after.len())
            .ok_or(refused("ERR the pattern is too complex"))?;
        match star {
            _ if is_match => (pattern, text) = (after, rest),
            Some((after, [_, rest @ ..])) => (pattern, text, star) = (after, rest, Some((after, rest))),
            _ => return Ok(false),
        }
    }
    Ok(pattern.iter().all(|it| *it == b'*'))
}

/// Whether the pattern's first element matches, and the elements after it.
fn first_matches(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let (is_negated, mut class) = match pattern {
        [] => return (false, pattern),
        [b'?', rest @ ..] => return (true, rest),
        [b'[', b'^', rest @ ..] => (true, rest),
        [b'[', rest @ ..] => (false, rest),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => return (*literal == byte, rest),
    };
    let mut is_member = false;
    loop {
        let (from, to, rest) = match class {
            [b']', rest @ ..] | rest @ [] => return (is_member != is_negated, rest),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        is_member |= (*from..=*to).contains(&byte);
        class = rest;
    }
}
