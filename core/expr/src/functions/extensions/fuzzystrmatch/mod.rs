//! `fuzzystrmatch`: the edit distance, and codes for how a word sounds.

mod double_metaphone;
mod metaphone;
mod soundex;

use super::Extension;
use crate::functions::Scalar;
use crate::functions::extras::declare::{Text, functions};
use double_metaphone::double_metaphone;
use metaphone::metaphone;
use orrery_base::{Error, Governor, Result, SqlState};
use soundex::{daitch_mokotoff, soundex};

pub(super) static EXTENSION: Extension = Extension {
    scalars: ENTRIES,
    ..Extension::new("fuzzystrmatch", "1.1", "edit distances and phonetic codes")
};

const LENGTH_MAX: usize = 255;
const UNIT_COSTS: [i32; 3] = [1; 3];
const NO_LIMIT: i32 = -1;

/// The costs are those of an insertion, a deletion and a substitution. A distance above a limit is given as one more than the limit.
fn levenshtein(source: &str, target: &str, costs: [i32; 3], limit: i32, governor: &Governor) -> Result<i32> {
    let [insertion, deletion, substitution] = costs.map(i64::from);
    let [source_length, target_length] = [source, target].map(|text| text.chars().count());
    let in_range = |distance: i64| {
        i32::try_from(distance).map_err(|_| {
            Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "levenshtein distance out of range")
        })
    };
    if source.is_empty() || target.is_empty() {
        return in_range(source_length as i64 * deletion + target_length as i64 * insertion);
    }
    check_length(source_length.max(target_length))?;
    governor.spend(source_length * target_length)?;
    // For each prefix of the source, the distance to the part of the target that has been read.
    let mut distances = Vec::from_iter((0..=source_length as i64).map(|length| length * deletion));
    for wanted in target.chars() {
        let mut diagonal = distances[0];
        distances[0] += insertion;
        for (place, given) in source.chars().enumerate() {
            let substituted = diagonal + if given == wanted { 0 } else { substitution };
            diagonal = distances[place + 1];
            distances[place + 1] = substituted.min(diagonal + insertion).min(distances[place] + deletion);
        }
    }
    in_range(distances[source_length].min(if limit < 0 { i64::MAX } else { i64::from(limit) + 1 }))
}

fn check_length(length: usize) -> Result<()> {
    if length <= LENGTH_MAX {
        return Ok(());
    }
    Err(Error::new(
        SqlState::INVALID_PARAMETER_VALUE,
        format!("argument exceeds the maximum length of {LENGTH_MAX}"),
    ))
}

fn checked_metaphone(word: &str, length: i32) -> Result<String> {
    if word.is_empty() {
        return Ok(String::new());
    }
    if length <= 0 {
        return Err(Error::new(SqlState::ZERO_LENGTH_CHARACTER_STRING, "output cannot be empty string"));
    }
    check_length(word.len().max(length as usize))?;
    Ok(metaphone(word, length as usize))
}

/// In how many of their four places the Soundex codes agree.
fn difference(a: &str, b: &str) -> i32 {
    let [a, b] = [a, b].map(|word| soundex(word).into_bytes());
    (0..4).filter(|place| a.get(*place) == b.get(*place)).count() as i32
}

static ENTRIES: &[&[Scalar]] = functions! {
    governor;
    "levenshtein" (a: Text, b: Text) -> i32 = levenshtein(a, b, UNIT_COSTS, NO_LIMIT, governor)?;
    "levenshtein" (a: Text, b: Text, insertion: i32, deletion: i32, substitution: i32) -> i32 =
        levenshtein(a, b, [insertion, deletion, substitution], NO_LIMIT, governor)?;
    "levenshtein_less_equal" (a: Text, b: Text, limit: i32) -> i32 = levenshtein(a, b, UNIT_COSTS, limit, governor)?;
    "levenshtein_less_equal" (a: Text, b: Text, insertion: i32, deletion: i32, substitution: i32, limit: i32) -> i32 =
        levenshtein(a, b, [insertion, deletion, substitution], limit, governor)?;
    "soundex" | "text_soundex" (word: Text) -> Text = soundex(word);
    "difference" (a: Text, b: Text) -> i32 = difference(a, b);
    "daitch_mokotoff" (word: Text) -> Option<Vec<Text>> = daitch_mokotoff(word, governor)?;
    "metaphone" (word: Text, length: i32) -> Text = checked_metaphone(word, length)?;
    "dmetaphone" (word: Text) -> Text = double_metaphone(word, false, governor)?;
    "dmetaphone_alt" (word: Text) -> Text = double_metaphone(word, true, governor)?;
};
