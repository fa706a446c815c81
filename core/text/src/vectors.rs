//! Makes a `tsvector` from documents, or from other vectors.

use crate::Configuration;
use crate::language::sort_prefix;
use orrery_base::{Governor, Result};
use orrery_types::text_backed::tsvector::{self, POSITION_COUNT_MAX, Position, Writer, entries};

/// The memory of one word until the vector is written.
const WORD_BYTES: usize = 64;

/// `to_tsvector` of several texts, whose words are numbered through. `gap` positions stay free after a text that has lexemes: 1 for the
/// strings of a JSON document, 0 for the columns of `tsvector_update_trigger`. Errors: 54000, 53200, 57014.
pub fn to_tsvector(
    configuration: &Configuration,
    texts: &[&str],
    gap: usize,
    governor: &Governor,
) -> Result<String> {
    write_lexemes(configuration, texts, gap, governor)?.finish()
}

/// [`to_tsvector`] before its length is checked.
pub fn write_lexemes(
    configuration: &Configuration,
    texts: &[&str],
    gap: usize,
    governor: &Governor,
) -> Result<Writer> {
    let (mut words, mut offset) = (Vec::new(), 0);
    for text in texts {
        let count_before = words.len();
        offset += configuration.lexemes(text, governor, &mut |lexeme, number| {
            words.push((sort_prefix(&lexeme), lexeme, Position::new(offset + number, 0).at));
            governor.check_growing(words.len() * WORD_BYTES)
        })?;
        offset += if words.len() > count_before { gap } else { 0 };
    }
    words.sort_unstable();
    words.dedup();
    let mut out = Writer::default();
    for same in words.chunk_by(|a, b| a.0 == b.0 && a.1 == b.1) {
        out.push(
            &same[0].1,
            same.iter().take(POSITION_COUNT_MAX - 1).map(|it| Position { at: it.2, weight: 0 }),
        );
    }
    Ok(out)
}

/// `left || right`: the positions of the right one follow those of the left one. Errors: 54000.
pub fn concatenate(left: &str, right: &str) -> Result<String> {
    let last = entries(left).flat_map(|it| it.positions()).map(|it| it.at).max().unwrap_or(0);
    let shifted = |vector, offset: u16| {
        entries(vector).map(move |entry| {
            let positions = entry.positions().map(|it| Position::new((it.at + offset).into(), it.weight));
            (entry.lexeme, positions.collect())
        })
    };
    tsvector::normal_text(shifted(left, 0).chain(shifted(right, last)).collect())
}

/// The vector with the lexemes for which `keep` is true. That may change their weights or remove positions.
pub fn edit(vector: &str, keep: &dyn Fn(&str, &mut Vec<Position>) -> bool) -> Result<String> {
    let (mut out, mut positions) = (Writer::default(), Vec::new());
    for entry in entries(vector) {
        positions.clear();
        positions.extend(entry.positions());
        if keep(&entry.lexeme, &mut positions) {
            out.push(&entry.lexeme, positions.iter().copied());
        }
    }
    out.finish()
}
