//! LIKE and ILIKE. `%` matches any run of characters, `_` one character, the escape character (a backslash, unless ESCAPE
//! names another) the next one literally.

use super::kernel::{Arg, Shape, bools, predicate};
use super::{Scalar, Value, scalar};
use arrow_array::{Array, StringArray};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::locale::CaseMapping;

#[derive(Debug, PartialEq)]
pub(super) enum Segment {
    Text(String),
    One,
    Any,
    /// An escape character with nothing after it: an error when the match comes to it with text left.
    Dangling,
}

/// A pattern taken apart once for many texts.
#[derive(Debug)]
pub struct Pattern {
    pub(super) pieces: Vec<Segment>,
    fold: Option<CaseMapping>,
}

impl Pattern {
    /// Takes a pattern apart.
    pub fn new(pattern: &str, escape: Option<char>, fold: Option<CaseMapping>) -> Pattern {
        let pattern = fold.map_or_else(|| pattern.to_owned(), |case| case.lower(pattern));
        let mut pieces = Vec::new();
        let mut run = String::new();
        let mut chars = pattern.chars();
        while let Some(c) = chars.next() {
            let piece = match c {
                _ if Some(c) == escape => match chars.next() {
                    Some(escaped) => {
                        run.push(escaped);
                        continue;
                    }
                    None => Segment::Dangling,
                },
                '%' => Segment::Any,
                '_' => Segment::One,
                c => {
                    run.push(c);
                    continue;
                }
            };
            if !run.is_empty() {
                pieces.push(Segment::Text(std::mem::take(&mut run)));
            }
            if piece != Segment::Any || pieces.last() != Some(&Segment::Any) {
                pieces.push(piece);
            }
        }
        if !run.is_empty() {
            pieces.push(Segment::Text(run));
        }
        Pattern { pieces, fold }
    }

    /// Which texts may match, by one search through all of them for the longest literal part. Empty if any may.
    fn candidates(&self, texts: &StringArray) -> Vec<bool> {
        let literals =
            self.pieces.iter().filter_map(|it| if let Segment::Text(run) = it { Some(run) } else { None });
        let pays = self.fold.is_none() && texts.len() >= 16 && self.pieces.last() != Some(&Segment::Dangling);
        let Some(literal) = literals.max_by_key(|it| it.len()).filter(|_| pays) else { return Vec::new() };
        orrery_text::substring::begins_in(literal, texts.value_offsets(), texts.value_data())
    }

    /// Whether the whole text matches. Errors: 22025 when the pattern ends in its escape character and the match comes
    /// to it with text left.
    pub fn matches(&self, text: &str, governor: &Governor) -> Result<bool> {
        if let Some(case) = self.fold {
            matches(&self.pieces, &case.lower(text), governor)
        } else {
            matches(&self.pieces, text, governor)
        }
    }
}

/// Greedy with one point to go back to: what stands before the last `%` seen never needs another look.
fn matches(pieces: &[Segment], text: &str, governor: &Governor) -> Result<bool> {
    let (mut piece, mut at) = (0, 0);
    let mut retry: Option<(usize, usize)> = None;
    loop {
        let rest = &text[at..];
        let step = match pieces.get(piece) {
            Some(Segment::Any) => {
                match &pieces[piece + 1..] {
                    [] => return Ok(true),
                    // Nothing between here and the end needs a look.
                    [Segment::Text(run)] => return Ok(rest.ends_with(run.as_str())),
                    _ => {}
                }
                retry = Some((piece, at));
                Some(0)
            }
            Some(Segment::One) => rest.chars().next().map(char::len_utf8),
            Some(Segment::Text(run)) => rest.starts_with(run.as_str()).then_some(run.len()),
            Some(Segment::Dangling) if !rest.is_empty() => return Err(dangling_escape()),
            Some(Segment::Dangling) => None,
            None if rest.is_empty() => return Ok(true),
            None => None,
        };
        if let Some(step) = step {
            piece += 1;
            at += step;
            continue;
        }
        // Back to the last %, one character further.
        let Some((any, from)) = retry else { return Ok(false) };
        let Some(next) = text[from..].chars().next() else { return Ok(false) };
        governor.spend(at - from + 1)?;
        let mut from = from + next.len_utf8();
        if let Some(Segment::Text(run)) = pieces.get(any + 1) {
            // `contains` is vectorised, and `find` prepares a searcher for each call.
            match Some(&text[from..])
                .filter(|it| it.contains(run.as_str()))
                .and_then(|it| it.find(run.as_str()))
            {
                Some(found) => from += found,
                None => return Ok(false),
            }
        }
        retry = Some((any, from));
        piece = any + 1;
        at = from;
    }
}

pub(super) fn like(
    governor: &Governor,
    args: &[Value],
    rows: usize,
    fold: Option<CaseMapping>,
    negated: bool,
) -> Result<Value> {
    governor.check_value(size_of::<Segment>() * crate::eval::sizes::longest(args[1].array()).len())?;
    if let (Value::Constant(pattern), Arg::Text(texts, mask), Arg::Text(pattern_text, _)) =
        (&args[1], Arg::new(&args[0])?, Arg::new(&args[1])?)
        && !pattern.is_null(0)
    {
        let pattern = Pattern::new(pattern_text.value(0), Some('\\'), fold);
        let (shape, mut outcome) = (Shape::of(args, rows), Ok(()));
        let candidates = pattern.candidates(texts);
        let matches = |row: usize| match candidates.get(row) {
            Some(false) => Ok(false),
            _ => pattern.matches(texts.value(row & mask), governor),
        };
        let found = bools(&shape, |row| match matches(row) {
            Ok(found) => found != negated,
            Err(error) => {
                if !shape.is_null(row) {
                    outcome = Err(error);
                }
                false
            }
        });
        return outcome.map(|()| found);
    }
    predicate(args, rows, |row| {
        Ok(Pattern::new(row.text(1)?, Some('\\'), fold).matches(row.text(0)?, governor)? != negated)
    })
}

pub(super) fn dangling_escape() -> Error {
    Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "LIKE pattern must not end with escape character")
}

/// `like_escape(pattern, escape)`: the same pattern with a backslash as its escape character.
pub(super) fn like_escape(pattern: &str, escape: &str, out: &mut String) -> Result<()> {
    let mut escapes = escape.chars();
    let (escape, more) = (escapes.next(), escapes.next());
    if more.is_some() {
        return Err(Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .with_hint("Escape string must be empty or one character."));
    }
    let mut after_escape = false;
    for c in pattern.chars() {
        if Some(c) == escape && !after_escape {
            out.push('\\');
            after_escape = true;
            continue;
        }
        if c == '\\' && !after_escape {
            out.push('\\');
        }
        out.push(c);
        after_escape = false;
    }
    Ok(())
}

/// In patterns the spaces of `char` count.
const PADDED: &[SqlType] = &[SqlType::Char(None), SqlType::Text];

pub(super) static ENTRIES: &[Scalar] = &[
    scalar!("~~", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, None, false)),
    scalar!("!~~", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, None, true)),
    scalar!("~~*", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, Some(CaseMapping::Ascii), false)),
    scalar!("!~~*", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, Some(CaseMapping::Ascii), true)),
    Scalar {
        args: PADDED,
        ..scalar!("~~", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, None, false))
    },
    Scalar {
        args: PADDED,
        ..scalar!("!~~", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, None, true))
    },
    Scalar {
        args: PADDED,
        ..scalar!("~~*", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, Some(CaseMapping::Ascii), false))
    },
    Scalar {
        args: PADDED,
        ..scalar!("!~~*", [Text, Text] => Bool, |context, args, rows| like(context.governor, args, rows, Some(CaseMapping::Ascii), true))
    },
    scalar!("like_escape", [Text, Text] => Text, |_, args, rows| {
        super::kernel::texts(args, rows, |row, out| like_escape(row.text(0)?, row.text(1)?, out))
    }),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        let cases = [
            ("abc", "abc", true),
            ("abc", "a%", true),
            ("abc", "_b_", true),
            ("abc", "c", false),
            ("", "%", true),
            ("", "_", false),
            ("aXbXc", "%X%X_", true),
            ("mississippi", "%iss%ip%i", true),
            ("mississippi", "%iss%ipp", false),
            ("100%", "100\\%", true),
            ("1000", "100\\%", false),
            ("äö", "_ö", true),
            ("aaab", "%aab", true),
            ("ab", "%_%_%", true),
            ("a", "%_%_%", false),
        ];
        for (text, pattern, expected) in cases {
            let got = Pattern::new(pattern, Some('\\'), None).matches(text, &Governor::default()).unwrap();
            assert_eq!(got, expected, "{text:?} LIKE {pattern:?}");
        }
        assert!(
            Pattern::new("ABC%", Some('\\'), Some(CaseMapping::Ascii))
                .matches("abcd", &Governor::default())
                .unwrap()
        );
        let dangling = Pattern::new("a\\", Some('\\'), None);
        assert!(
            !dangling.matches("a", &Governor::default()).unwrap()
                && !dangling.matches("b", &Governor::default()).unwrap()
        );
        assert_eq!(dangling.matches("ab", &Governor::default()).unwrap_err().code().as_str(), "22025");
    }
}
