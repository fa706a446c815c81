//! Functions and operators over regular expressions, and SQL's own (`SIMILAR TO`), which become the former.

use super::arrays::{int4_of, text_of};
use super::kernel;
use super::regex_cache::RegexCache;
use super::sets::SetCall;
use super::sets::{SetFunction, set};
use super::{ResultType, Scalar, TypedCall, TypedEval, Value};
use crate::eval::sizes::{ITEM_BYTES, reserve};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::allocation;
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::regex::{Options, Regex, Spans};
use orrery_types::{Element, SqlType};

const TEXT: SqlType = SqlType::Text;
const INT4: SqlType = SqlType::Int4;
pub(super) const TEXT_ARRAY: SqlType = match Element::new(SqlType::Text) {
    Some(element) => SqlType::Array(element),
    None => SqlType::ANY_ARRAY,
};

fn bad(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// Options as letters, and whether `g` is among them. Errors: 22023.
fn options(letters: &str) -> Result<(Options, bool)> {
    let (mut options, mut global) = (Options::default(), false);
    for letter in letters.chars() {
        if letter == 'g' {
            global = true;
        } else if !options.set(letter)? {
            return Err(bad(format!("invalid regular expression option: \"{letter}\"")));
        }
    }
    Ok((options, global))
}

fn not_global(letters: &str, function: &str, instead: &str) -> Result<Options> {
    let (options, global) = options(letters)?;
    if global {
        let error = bad(format!("{function}() does not support the \"global\" option"));
        return Err(if instead.is_empty() {
            error
        } else {
            error.with_hint(format!("Use the {instead} function instead."))
        });
    }
    Ok(options)
}

/// A compiled expression with the limits that its searches obey.
#[derive(Clone, Copy)]
struct Search<'a> {
    regex: &'a Regex,
    governor: &'a Governor,
}

impl Search<'_> {
    fn find(self, text: &str, from: usize) -> Result<Option<Spans>> {
        self.regex.find(text, from, self.governor)
    }

    fn is_match(self, text: &str) -> Result<bool> {
        self.regex.is_match(text, self.governor)
    }
}

fn search<'a>(cache: &'a mut RegexCache<'_>, pattern: &str, options: Options) -> Result<Search<'a>> {
    let governor = cache.governor;
    Ok(Search { regex: cache.get(pattern, options)?, governor })
}

fn text(text: &str) -> Datum {
    Datum::Text(text.into())
}

/// Where the character with this number begins, counted from 1. Beyond the text's end no search finds anything.
fn offset_of(text: &str, number: usize) -> usize {
    let mut offsets = text.char_indices().map(|(offset, _)| offset).chain([text.len()]);
    offsets.nth(number - 1).unwrap_or(text.len() + 1)
}

/// The text argument with a number; of none, an empty one.
fn letters(values: &[Datum], index: usize) -> Result<&str> {
    values.get(index).map_or(Ok(""), text_of)
}

/// The integer argument with a number, which is at least `least`. Errors: 22023.
fn number(values: &[Datum], index: usize, name: &str, least: i32, default: i32) -> Result<usize> {
    let value = values.get(index).map_or(Ok(default), int4_of)?;
    if value < least {
        return Err(bad(format!("invalid value for parameter \"{name}\": {value}")));
    }
    Ok(value as usize)
}

/// All matches one after the other, from a place on; an empty one moves the next search on by a character.
fn each(
    regex: Search<'_>,
    text: &str,
    from: usize,
    mut visit: impl FnMut(&Spans) -> Result<bool>,
) -> Result<()> {
    let mut start = from;
    while start <= text.len() {
        let Some(spans) = regex.find(text, start)? else { break };
        let Some((begin, end)) = spans[0] else { break };
        if !visit(&spans)? {
            break;
        }
        start = if begin < end { end } else { end + text[end..].chars().next().map_or(1, char::len_utf8) };
    }
    Ok(())
}

/// The number-th match from a place on.
fn nth(regex: Search<'_>, text: &str, from: usize, count: usize) -> Result<Option<Spans>> {
    let (mut left, mut found) = (count, None);
    each(regex, text, from, |spans| {
        left -= 1;
        if left == 0 {
            found = Some(spans.clone());
        }
        Ok(left > 0)
    })?;
    Ok(found)
}

/// `~` and the like.
fn matches(call: &TypedCall<'_>, is_unicode: bool, fold_case: bool, negated: bool) -> Result<Value> {
    let options = Options { fold_case, ..Options::default() };
    let mut cache = RegexCache::of(call.context, is_unicode);
    kernel::rows(call.args, call.row_count, SqlType::Bool, |row, results| {
        let is_match = search(&mut cache, row.text(1)?, options)?.is_match(row.text(0)?)?;
        results.push(&Datum::Bool(is_match != negated))
    })
}

fn with_regex(
    call: &TypedCall<'_>,
    is_unicode: bool,
    f: impl Fn(&mut RegexCache<'_>, &str, &[Datum]) -> Result<Datum>,
) -> Result<Value> {
    let mut cache = RegexCache::of(call.context, is_unicode);
    call.rows(true, |values| f(&mut cache, text_of(&values[0])?, values))
}

/// `substring(text from pattern)`: the first group, or the whole match where there is none.
fn substring(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let regex = search(cache, text_of(&values[1])?, Options::default())?;
        first_group(regex, subject)
    })
}

fn first_group(regex: Search<'_>, subject: &str) -> Result<Datum> {
    let Some(spans) = regex.find(subject, 0)? else { return Ok(Datum::Null) };
    let span = spans.get(1).unwrap_or(&spans[0]);
    Ok(span.map_or(Datum::Null, |(begin, end)| text(&subject[begin..end])))
}

fn substring_similar(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let pattern = similar(text_of(&values[1])?, Some(text_of(&values[2])?))?;
        first_group(search(cache, &pattern, Options::default())?, subject)
    })
}

/// What a match gives as an array: its groups, or the whole where there are none.
fn groups(spans: &Spans, subject: &str) -> Datum {
    let own = if spans.len() > 1 { &spans[1..] } else { &spans[..] };
    let item =
        |span: &Option<(usize, usize)>| span.map_or(Datum::Null, |(begin, end)| text(&subject[begin..end]));
    Datum::Array(ArrayValue::of(SqlType::Text, own.iter().map(item).collect()).into())
}

fn regexp_match(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let options = not_global(letters(values, 2)?, "regexp_match", "regexp_matches")?;
        let found = search(cache, text_of(&values[1])?, options)?.find(subject, 0)?;
        Ok(found.map_or(Datum::Null, |spans| groups(&spans, subject)))
    })
}

fn regexp_matches(values: &[Datum], call: &SetCall<'_>, is_unicode: bool) -> Result<Vec<Datum>> {
    let (options, global) = options(letters(values, 2)?)?;
    let (subject, mut all, mut bytes) = (text_of(&values[0])?, Vec::new(), 0);
    let mut cache = RegexCache::new(call.governor, is_unicode);
    each(search(&mut cache, text_of(&values[1])?, options)?, subject, 0, |spans| {
        let length = |span: &Option<(usize, usize)>| span.map_or(0, |(begin, end)| end - begin);
        bytes += ITEM_BYTES + spans.iter().map(|span| ITEM_BYTES + length(span)).sum::<usize>();
        call.governor.check_growing(bytes)?;
        all.push(groups(spans, subject));
        Ok(global)
    })?;
    Ok(all)
}

/// The parts between matches; empty matches at the ends or right after another one do not count.
fn split(values: &[Datum], function: &str, cache: &mut RegexCache<'_>) -> Result<Vec<Datum>> {
    let options = not_global(letters(values, 2)?, function, "")?;
    let (subject, mut parts, mut last) = (text_of(&values[0])?, Vec::new(), 0);
    let governor = cache.governor;
    each(search(cache, text_of(&values[1])?, options)?, subject, 0, |spans| {
        if let Some((begin, end)) = spans[0]
            && begin < subject.len()
            && end > last
        {
            governor.check_growing(ITEM_BYTES * parts.len())?;
            allocation::reserve_items(&mut parts, 1)?;
            parts.push(text(&subject[last..begin]));
            last = end;
        }
        Ok(true)
    })?;
    parts.push(text(&subject[last..]));
    Ok(parts)
}

fn split_to_array(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, _, values| {
        let parts = split(values, "regexp_split_to_array", cache)?;
        Ok(Datum::Array(ArrayValue::of(SqlType::Text, parts).into()))
    })
}

/// Appends what replaces a match: `\1` to `\9` are groups, `\&` the match.
fn replacement(
    out: &mut String,
    with: &str,
    spans: &Spans,
    subject: &str,
    governor: &Governor,
) -> Result<()> {
    governor.spend(with.len())?;
    reserve(out, with.len(), governor)?;
    let mut rest = with.chars().peekable();
    while let Some(c) = rest.next() {
        let group = match (c, rest.peek()) {
            ('\\', Some('&')) => 0,
            ('\\', Some(digit @ '1'..='9')) => *digit as usize - '0' as usize,
            ('\\', Some('\\')) => {
                rest.next();
                out.push('\\');
                continue;
            }
            _ => {
                out.push(c);
                continue;
            }
        };
        rest.next();
        if let Some(Some((begin, end))) = spans.get(group) {
            reserve(out, end - begin, governor)?;
            out.push_str(&subject[*begin..*end]);
        }
    }
    Ok(())
}

/// Replaces match number `count`, or all of them for 0.
fn replace(regex: Search<'_>, subject: &str, with: &str, from: usize, count: usize) -> Result<Datum> {
    let (mut out, mut copied, mut number) = (String::new(), 0, 0);
    each(regex, subject, from, |spans| {
        number += 1;
        if count != 0 && number < count {
            return Ok(true);
        }
        if let Some((begin, end)) = spans[0] {
            out.push_str(&subject[copied..begin]);
            replacement(&mut out, with, spans, subject, regex.governor)?;
            copied = end;
        }
        Ok(count == 0)
    })?;
    out.push_str(&subject[copied..]);
    Ok(Datum::Text(out.into()))
}

fn regexp_replace(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let with = text_of(&values[2])?;
        let letters = letters(values, 3)?;
        if letters.starts_with(|c: char| c.is_ascii_digit()) {
            let first = &letters[..1];
            return Err(bad(format!("invalid regular expression option: \"{first}\"")).with_hint(
                "If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer explicitly.",
            ));
        }
        let (options, global) = options(letters)?;
        replace(search(cache, text_of(&values[1])?, options)?, subject, with, 0, usize::from(!global))
    })
}

/// With a start, and maybe a number and options.
fn regexp_replace_from(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let start = number(values, 3, "start", 1, 1)?;
        let count = number(values, 4, "n", 0, 1)?;
        let (options, global) = options(letters(values, 5)?)?;
        // Without a number, `g` decides.
        let count = if global && values.len() < 5 { 0 } else { count };
        let regex = search(cache, text_of(&values[1])?, options)?;
        replace(regex, subject, text_of(&values[2])?, offset_of(subject, start), count)
    })
}

fn regexp_count(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let start = number(values, 2, "start", 1, 1)?;
        let options = not_global(letters(values, 3)?, "regexp_count", "")?;
        let mut count = 0;
        each(search(cache, text_of(&values[1])?, options)?, subject, offset_of(subject, start), |_| {
            count += 1;
            Ok(true)
        })?;
        Ok(Datum::Int4(count))
    })
}

fn regexp_like(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let options = not_global(letters(values, 2)?, "regexp_like", "")?;
        Ok(Datum::Bool(search(cache, text_of(&values[1])?, options)?.is_match(subject)?))
    })
}

fn regexp_instr(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let start = number(values, 2, "start", 1, 1)?;
        let count = number(values, 3, "n", 1, 1)?;
        let side = number(values, 4, "endoption", 0, 0)?;
        if side > 1 {
            return Err(bad(format!("invalid value for parameter \"endoption\": {side}")));
        }
        let options = not_global(letters(values, 5)?, "regexp_instr", "")?;
        let group = number(values, 6, "subexpr", 0, 0)?;
        let found =
            nth(search(cache, text_of(&values[1])?, options)?, subject, offset_of(subject, start), count)?;
        let span = found.and_then(|spans| spans.get(group).copied().flatten());
        let offset = span.map(|(begin, end)| if side == 1 { end } else { begin });
        Ok(Datum::Int4(offset.map_or(0, |offset| subject[..offset].chars().count() as i32 + 1)))
    })
}

fn regexp_substr(call: &TypedCall<'_>, is_unicode: bool) -> Result<Value> {
    with_regex(call, is_unicode, |cache, subject, values| {
        let start = number(values, 2, "start", 1, 1)?;
        let count = number(values, 3, "n", 1, 1)?;
        let options = not_global(letters(values, 4)?, "regexp_substr", "")?;
        let group = number(values, 5, "subexpr", 0, 0)?;
        let found =
            nth(search(cache, text_of(&values[1])?, options)?, subject, offset_of(subject, start), count)?;
        let span = found.and_then(|spans| spans.get(group).copied().flatten());
        Ok(span.map_or(Datum::Null, |(begin, end)| text(&subject[begin..end])))
    })
}

/// A pattern of SIMILAR TO as a regular expression. In a pattern with two `escape "` the part between them is its group.
/// Errors: 22025, 2200C.
fn similar(pattern: &str, escape: Option<&str>) -> Result<String> {
    let mut letters = escape.unwrap_or("\\").chars();
    let (escape, more) = (letters.next(), letters.next());
    if more.is_some() {
        return Err(Error::new(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .with_hint("Escape string must be empty or one character."));
    }
    let mut out = String::from("^(?:");
    let (mut after_escape, mut in_class, mut quotes) = (false, false, 0);
    for c in pattern.chars() {
        if after_escape {
            after_escape = false;
            if c != '"' || in_class {
                out.extend(['\\', c]);
                continue;
            }
            match quotes {
                0 => out.push_str("){1,1}?("),
                1 => out.push_str("){1,1}(?:"),
                _ => {
                    let message =
                        "SQL regular expression may not contain more than two escape-double-quote separators";
                    return Err(Error::new(SqlState::INVALID_USE_OF_ESCAPE_CHARACTER, message));
                }
            }
            quotes += 1;
        } else if Some(c) == escape {
            after_escape = true;
        } else if in_class {
            if c == '\\' {
                out.push('\\');
            }
            out.push(c);
            in_class = c != ']';
        } else {
            match c {
                '[' => {
                    out.push(c);
                    in_class = true;
                }
                '%' => out.push_str(".*"),
                '_' => out.push('.'),
                '(' => out.push_str("(?:"),
                '\\' | '.' | '^' | '$' => out.extend(['\\', c]),
                c => out.push(c),
            }
        }
    }
    out.push_str(")$");
    Ok(out)
}

fn similar_to_escape(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| {
        let escape = values.get(1).map(text_of).transpose()?;
        similar(text_of(&values[0])?, escape).map(|pattern| Datum::Text(pattern.into()))
    })
}

// ---- The catalogue.

const fn entry(name: &'static str, args: &'static [SqlType], result: SqlType, typed: TypedEval) -> Scalar {
    Scalar::of_types(name, args, ResultType::Fixed(result), typed)
}

const CHAR: SqlType = SqlType::Char(None);

pub(super) static ENTRIES: &[Scalar] = &entries::<false>();

/// The same functions under a locale that has Unicode's classes.
pub(super) static UNICODE_ENTRIES: &[Scalar] = &entries::<true>();

const fn entries<const UNICODE: bool>() -> [Scalar; 37] {
    [
        entry("~", &[TEXT, TEXT], SqlType::Bool, |call| matches(call, UNICODE, false, false)),
        entry("~*", &[TEXT, TEXT], SqlType::Bool, |call| matches(call, UNICODE, true, false)),
        entry("!~", &[TEXT, TEXT], SqlType::Bool, |call| matches(call, UNICODE, false, true)),
        entry("!~*", &[TEXT, TEXT], SqlType::Bool, |call| matches(call, UNICODE, true, true)),
        entry("~", &[CHAR, TEXT], SqlType::Bool, |call| matches(call, UNICODE, false, false)),
        entry("~*", &[CHAR, TEXT], SqlType::Bool, |call| matches(call, UNICODE, true, false)),
        entry("!~", &[CHAR, TEXT], SqlType::Bool, |call| matches(call, UNICODE, false, true)),
        entry("!~*", &[CHAR, TEXT], SqlType::Bool, |call| matches(call, UNICODE, true, true)),
        entry("substring", &[TEXT, TEXT], TEXT, |call| substring(call, UNICODE)),
        entry("substring", &[TEXT, TEXT, TEXT], TEXT, |call| substring_similar(call, UNICODE)),
        entry("similar_to_escape", &[TEXT], TEXT, similar_to_escape),
        entry("similar_to_escape", &[TEXT, TEXT], TEXT, similar_to_escape),
        entry("regexp_match", &[TEXT, TEXT], TEXT_ARRAY, |call| regexp_match(call, UNICODE)),
        entry("regexp_match", &[TEXT, TEXT, TEXT], TEXT_ARRAY, |call| regexp_match(call, UNICODE)),
        entry("regexp_split_to_array", &[TEXT, TEXT], TEXT_ARRAY, |call| split_to_array(call, UNICODE)),
        entry("regexp_split_to_array", &[TEXT, TEXT, TEXT], TEXT_ARRAY, |call| split_to_array(call, UNICODE)),
        entry("regexp_replace", &[TEXT, TEXT, TEXT], TEXT, |call| regexp_replace(call, UNICODE)),
        entry("regexp_replace", &[TEXT, TEXT, TEXT, TEXT], TEXT, |call| regexp_replace(call, UNICODE)),
        entry("regexp_replace", &[TEXT, TEXT, TEXT, INT4], TEXT, |call| regexp_replace_from(call, UNICODE)),
        entry("regexp_replace", &[TEXT, TEXT, TEXT, INT4, INT4], TEXT, |call| {
            regexp_replace_from(call, UNICODE)
        }),
        entry("regexp_replace", &[TEXT, TEXT, TEXT, INT4, INT4, TEXT], TEXT, |call| {
            regexp_replace_from(call, UNICODE)
        }),
        entry("regexp_count", &[TEXT, TEXT], INT4, |call| regexp_count(call, UNICODE)),
        entry("regexp_count", &[TEXT, TEXT, INT4], INT4, |call| regexp_count(call, UNICODE)),
        entry("regexp_count", &[TEXT, TEXT, INT4, TEXT], INT4, |call| regexp_count(call, UNICODE)),
        entry("regexp_like", &[TEXT, TEXT], SqlType::Bool, |call| regexp_like(call, UNICODE)),
        entry("regexp_like", &[TEXT, TEXT, TEXT], SqlType::Bool, |call| regexp_like(call, UNICODE)),
        entry("regexp_instr", &[TEXT, TEXT], INT4, |call| regexp_instr(call, UNICODE)),
        entry("regexp_instr", &[TEXT, TEXT, INT4], INT4, |call| regexp_instr(call, UNICODE)),
        entry("regexp_instr", &[TEXT, TEXT, INT4, INT4], INT4, |call| regexp_instr(call, UNICODE)),
        entry("regexp_instr", &[TEXT, TEXT, INT4, INT4, INT4], INT4, |call| regexp_instr(call, UNICODE)),
        entry("regexp_instr", &[TEXT, TEXT, INT4, INT4, INT4, TEXT], INT4, |call| {
            regexp_instr(call, UNICODE)
        }),
        entry("regexp_instr", &[TEXT, TEXT, INT4, INT4, INT4, TEXT, INT4], INT4, |call| {
            regexp_instr(call, UNICODE)
        }),
        entry("regexp_substr", &[TEXT, TEXT], TEXT, |call| regexp_substr(call, UNICODE)),
        entry("regexp_substr", &[TEXT, TEXT, INT4], TEXT, |call| regexp_substr(call, UNICODE)),
        entry("regexp_substr", &[TEXT, TEXT, INT4, INT4], TEXT, |call| regexp_substr(call, UNICODE)),
        entry("regexp_substr", &[TEXT, TEXT, INT4, INT4, TEXT], TEXT, |call| regexp_substr(call, UNICODE)),
        entry("regexp_substr", &[TEXT, TEXT, INT4, INT4, TEXT, INT4], TEXT, |call| {
            regexp_substr(call, UNICODE)
        }),
    ]
}

pub(super) static SETS: &[SetFunction] = &sets::<false>();
pub(super) static UNICODE_SETS: &[SetFunction] = &sets::<true>();

const fn sets<const UNICODE: bool>() -> [SetFunction; 4] {
    [
        set("regexp_matches", &[TEXT, TEXT], ResultType::Fixed(TEXT_ARRAY), true, |values, call| {
            regexp_matches(values, call, UNICODE)
        }),
        set("regexp_matches", &[TEXT, TEXT, TEXT], ResultType::Fixed(TEXT_ARRAY), true, |values, call| {
            regexp_matches(values, call, UNICODE)
        }),
        set("regexp_split_to_table", &[TEXT, TEXT], ResultType::Fixed(TEXT), true, |values, call| {
            split(values, "regexp_split_to_table", &mut RegexCache::new(call.governor, UNICODE))
        }),
        set("regexp_split_to_table", &[TEXT, TEXT, TEXT], ResultType::Fixed(TEXT), true, |values, call| {
            split(values, "regexp_split_to_table", &mut RegexCache::new(call.governor, UNICODE))
        }),
    ]
}
