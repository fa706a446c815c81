//! Searches within a text under a nondeterministic collation, where a match may be longer or shorter than what is looked for.
//!
//! Each function takes the collation's language tag before the arguments of the built-in one. With the private subtag `chars`, LIKE
//! matches one character with one other, as MySQL does.

use super::arrays::text_of;
use super::collations::{Ties, charge, text_key};
use super::pattern::{Pattern, Segment, dangling_escape};
use super::text_search::Cached;
use super::{Scalar, TypedCall, Value, typed_entry};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_text::collation::{self, Collator};
use orrery_types::SqlType::{Bool, Int4, Text, Unknown};
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The function that takes the place of a built-in one.
pub fn variant(function: &Scalar) -> Option<&'static Scalar> {
    static LIKE: Scalar = typed_entry("collated like", &[], Bool, true, |call| {
        each_row(call, true, |search, _| search.is_like().map(Datum::Bool))
    });
    static UNLIKE: Scalar = typed_entry("collated not like", &[], Bool, true, |call| {
        each_row(call, true, |search, _| Ok(Datum::Bool(!search.is_like()?)))
    });
    static POSITION: Scalar =
        typed_entry("collated strpos", &[], Int4, true, |call| each_row(call, true, position));
    static REPLACE: Scalar =
        typed_entry("collated replace", &[], Text, true, |call| each_row(call, true, replace));
    static PART: Scalar =
        typed_entry("collated split_part", &[], Text, true, |call| each_row(call, true, split_part));
    static PARTS: Scalar = typed_entry("collated string_to_array", &[], Unknown, false, |call| {
        each_row(call, false, string_to_array)
    });
    Some(match function.name {
        "~~" => &LIKE,
        "!~~" => &UNLIKE,
        "strpos" | "position" => &POSITION,
        "replace" => &REPLACE,
        "split_part" => &PART,
        "string_to_array" => &PARTS,
        _ => return None,
    })
}

struct Search<'a> {
    collator: &'a Collator,
    /// Set if the collation matches character by character.
    folding: Option<&'a RefCell<Folding>>,
    governor: &'a Governor,
    text: &'a str,
    /// The pattern or the delimiter. `None` stands for NULL, which splits a text into its characters.
    wanted: Option<&'a str>,
}

/// Replaces each character by the first one that was seen to be equal to it, so that a search by bytes can follow.
#[derive(Default)]
struct Folding {
    by_character: BTreeMap<char, char>,
    by_key: BTreeMap<String, char>,
}

impl Folding {
    fn fold(&mut self, text: &str, collator: &Collator) -> String {
        let fold = |character: char| match character {
            // No other character may become one of those that mean something in a pattern.
            '%' | '_' | '\\' => character,
            _ => *self.by_character.entry(character).or_insert_with(|| {
                // The digit keeps a space from being taken for padding.
                let key = text_key(collator, &format!("{character}0"), Ties::Equal);
                *self.by_key.entry(key).or_insert(character)
            }),
        };
        text.chars().map(fold).collect()
    }
}

fn matches_characters(tag: &str) -> bool {
    tag.split_once("-x-").is_some_and(|(_, private)| private.split('-').any(|subtag| subtag == "chars"))
}

/// `result` also gets the built-in function's third argument, or NULL.
fn each_row(
    call: &TypedCall<'_>,
    is_strict: bool,
    result: fn(&Search<'_>, &Datum) -> Result<Datum>,
) -> Result<Value> {
    let mut collator = Cached::EMPTY;
    // The tag is a constant, so one folding serves all rows.
    let folding = RefCell::default();
    call.rows(is_strict, |values| {
        let Datum::Text(text) = &values[1] else { return Ok(Datum::Null) };
        let governor = call.context.governor;
        charge(governor, text.len())?;
        let wanted = (!values[2].is_null()).then(|| text_of(&values[2])).transpose()?;
        let tag = text_of(&values[0])?;
        let collator = collator.get(tag, collation::collator)?;
        let folding = matches_characters(tag).then_some(&folding);
        result(&Search { collator, folding, governor, text, wanted }, values.get(3).unwrap_or(&Datum::Null))
    })
}

fn position(search: &Search<'_>, _: &Datum) -> Result<Datum> {
    let Some(wanted) = search.wanted.filter(|wanted| !wanted.is_empty()) else { return Ok(Datum::Int4(1)) };
    // Within ASCII no character equals two others, so the faster search finds the same.
    if search.text.is_ascii()
        && wanted.is_ascii()
        && let Some([text, wanted]) = search.folded(wanted)
    {
        return Ok(Datum::Int4(
            text.find(&wanted).map_or(0, |start| text[..start].chars().count() as i32 + 1),
        ));
    }
    let found = search.find(&search.key(wanted)?, 0)?;
    Ok(Datum::Int4(found.map_or(0, |found| search.text[..found.start].chars().count() as i32 + 1)))
}

fn replace(search: &Search<'_>, replacement: &Datum) -> Result<Datum> {
    let parts = search.parts()?;
    let replacement = text_of(replacement)?;
    search.governor.check_value(parts.len().saturating_mul(replacement.len()))?;
    Ok(Datum::Text(parts.join(replacement).into()))
}

fn split_part(search: &Search<'_>, number: &Datum) -> Result<Datum> {
    let mut parts = search.parts()?.into_iter();
    let part = match *number {
        Datum::Int4(number @ 1..) => parts.nth(number as usize - 1),
        Datum::Int4(number @ ..=-1) => parts.nth_back(number.unsigned_abs() as usize - 1),
        _ => return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "field position must not be zero")),
    };
    Ok(Datum::Text(part.unwrap_or_default().into()))
}

fn string_to_array(search: &Search<'_>, null_marker: &Datum) -> Result<Datum> {
    let null_key = (!null_marker.is_null()).then(|| search.key(text_of(null_marker)?)).transpose()?;
    let item = |part: &str| {
        Ok(match &null_key {
            Some(key) if search.key(part)? == *key => Datum::Null,
            _ => Datum::Text(part.into()),
        })
    };
    let parts = if search.text.is_empty() { Vec::new() } else { search.parts()? };
    Ok(Datum::Array(ArrayValue::of(Text, parts.into_iter().map(item).collect::<Result<_>>()?).into()))
}

impl Search<'_> {
    /// The text and what is wanted, unless the collation matches whole substrings.
    fn folded(&self, wanted: &str) -> Option<[String; 2]> {
        let mut folding = self.folding?.borrow_mut();
        Some([self.text, wanted].map(|text| folding.fold(text, self.collator)))
    }

    fn is_like(&self) -> Result<bool> {
        let pattern = self.wanted.unwrap_or_default();
        charge(self.governor, pattern.len())?;
        if let Some([text, pattern]) = self.folded(pattern) {
            return Pattern::new(&pattern, Some('\\'), None).matches(&text, self.governor);
        }
        // These are the places at which the segments so far can end.
        let mut reached = BTreeSet::from([0]);
        for segment in &Pattern::new(pattern, Some('\\'), None).pieces {
            let Some(&first) = reached.first() else { break };
            self.governor.spend(self.text.len())?;
            reached = match segment {
                Segment::Any => self.boundaries(first).collect(),
                Segment::One => reached.iter().filter_map(|start| self.boundaries(*start).nth(1)).collect(),
                Segment::Dangling if first < self.text.len() => return Err(dangling_escape()),
                Segment::Dangling => return Ok(false),
                Segment::Text(run) => {
                    let key = self.key(run)?;
                    let mut ends = BTreeSet::new();
                    for start in reached {
                        ends.extend(self.match_ends(&key, start)?);
                    }
                    ends
                }
            };
        }
        Ok(reached.contains(&self.text.len()))
    }

    /// What stands between the delimiters.
    fn parts(&self) -> Result<Vec<&str>> {
        let key = match self.wanted {
            None => return Ok(self.text.split_inclusive(|_| true).collect()),
            Some("") => return Ok(vec![self.text]),
            Some(delimiter) => self.key(delimiter)?,
        };
        let mut parts = Vec::new();
        let mut start = 0;
        while let Some(found) = self.find(&key, start)? {
            parts.push(&self.text[start..found.start]);
            start = found.end;
        }
        parts.push(&self.text[start..]);
        Ok(parts)
    }

    /// The longest of the first matches, unless it is empty.
    fn find(&self, key: &str, from: usize) -> Result<Option<Range<usize>>> {
        for start in self.boundaries(from) {
            if let Some(end) = self.match_ends(key, start)?.pop().filter(|end| *end > start) {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    /// The ends of the substrings from `start` that have this key, in ascending order.
    fn match_ends(&self, key: &str, start: usize) -> Result<Vec<usize>> {
        /// A further character can shorten a key, by completing a contraction, but by fewer bytes than these.
        const SLACK_BYTES: usize = 32;
        let mut ends = Vec::new();
        for end in self.boundaries(start) {
            let own = self.key(&self.text[start..end])?;
            if own.len() > key.len() + SLACK_BYTES {
                break;
            }
            ends.extend((own == key).then_some(end));
        }
        Ok(ends)
    }

    /// The places between characters, from `start` to the end of the text.
    fn boundaries(&self, start: usize) -> impl Iterator<Item = usize> {
        (start..=self.text.len()).filter(|place| self.text.is_char_boundary(*place))
    }

    fn key(&self, text: &str) -> Result<String> {
        charge(self.governor, text.len() + 1).map(|()| text_key(self.collator, text, Ties::Equal))
    }
}
