//! Adapts a script's source to the interpreter.
//!
//! Scripts are written for Lua 5.1, where `'k' .. 4 / 2` is `k2`. Lua 5.4 makes it `k2.0`, and calls no metamethod for numbers. So an
//! operand with a metamethod, which the sandbox defines, is put into each concatenation. That keeps precedence and line numbers.

const CONCATENATION: &[u8] = b".. __concat ..";

pub(in crate::commands) fn adapted(mut source: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(source.len());
    while !source.is_empty() {
        let token;
        (token, source) = source.split_at(token_length(source).min(source.len()));
        out.extend_from_slice(if token == b".." { CONCATENATION } else { token });
    }
    out
}

/// Only strings, comments and dots are more than one byte.
fn token_length(source: &[u8]) -> usize {
    match source {
        [b'.', b'.', b'.', ..] => 3,
        [b'.', b'.', ..] => 2,
        [b'-', b'-', rest @ ..] => {
            let line = || rest.iter().take_while(|it| !matches!(it, b'\n' | b'\r')).count();
            2 + long_bracket_length(rest).unwrap_or_else(line)
        }
        [quote @ (b'"' | b'\''), ..] => {
            let mut end = 1;
            while let Some(byte) = source.get(end).filter(|it| *it != quote) {
                end += if *byte == b'\\' { 2 } else { 1 };
            }
            end + 1
        }
        _ => long_bracket_length(source).unwrap_or(1),
    }
}

/// Of `[[…]]` or `[==[…]==]`.
fn long_bracket_length(source: &[u8]) -> Option<usize> {
    let level = |rest: &[u8], bracket: u8| {
        let count = rest.strip_prefix(&[bracket])?.iter().take_while(|it| **it == b'=').count();
        (rest.get(count + 1) == Some(&bracket)).then_some(count)
    };
    let opening = level(source, b'[')?;
    let closing = (opening + 2..source.len()).find(|at| level(&source[*at..], b']') == Some(opening));
    Some(closing.map_or(source.len(), |at| at + opening + 2))
}
