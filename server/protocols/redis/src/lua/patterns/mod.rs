//! `string.find`, `match` and `gsub` over a matcher that counts its steps. The sandbox builds `gmatch`, and `gsub` with a table or a
//! function, from `search`.

mod matcher;

use super::{Link, failure};
use matcher::{Capture, Matcher};
use mlua::{Lua, LuaString, MultiValue, Table, Value};
use std::ops::Range;
use std::rc::Rc;

pub(super) fn library(lua: &Lua, link: &Rc<Link>) -> mlua::Result<Table> {
    let own = link.clone();
    let find = lua.create_function(
        move |lua, (text, pattern, from, is_plain): (LuaString, LuaString, Option<f64>, Option<bool>)| {
            let [text, pattern] = [text, pattern].map(|string| string.as_bytes());
            let from = start_of(from, text.len());
            let before_zero = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
            if is_plain == Some(true) || !before_zero.iter().any(|byte| b"^$*+?.([%-".contains(byte)) {
                own.spend(text.len() / 64)?;
                let found = memchr::memmem::find(&text[from..], &pattern)
                    .map(|place| from + place..from + place + pattern.len());
                return Ok(found.map_or_else(nothing, |found| bounds(&found).collect()));
            }
            let (pattern, is_anchored) = unanchored(&pattern);
            let mut matcher = Matcher::new(&own, &text, pattern);
            let Some(found) = matcher.search(from, is_anchored)? else { return Ok(nothing()) };
            bounds(&found).map(Ok).chain(values(lua, &text, &matcher.captures)).collect()
        },
    )?;
    let own = link.clone();
    let matching =
        lua.create_function(move |lua, (text, pattern, from): (LuaString, LuaString, Option<f64>)| {
            let [text, pattern] = [text, pattern].map(|string| string.as_bytes());
            let (pattern, is_anchored) = unanchored(&pattern);
            let mut matcher = Matcher::new(&own, &text, pattern);
            let Some(found) = matcher.search(start_of(from, text.len()), is_anchored)? else {
                return Ok(nothing());
            };
            values(lua, &text, &or_whole(matcher.captures, &found)).collect()
        })?;
    let own = link.clone();
    // It takes a `^` as it is, and returns the bounds, and then the captures or the whole match.
    let search = lua.create_function(
        move |lua, (text, pattern, from, is_anchored): (LuaString, LuaString, usize, bool)| {
            let [text, pattern] = [text, pattern].map(|string| string.as_bytes());
            let mut matcher = Matcher::new(&own, &text, &pattern);
            let Some(found) = matcher.search(from.saturating_sub(1), is_anchored)? else {
                return Ok(nothing());
            };
            bounds(&found).map(Ok).chain(values(lua, &text, &or_whole(matcher.captures, &found))).collect()
        },
    )?;
    let own = link.clone();
    let replace = lua.create_function(
        move |lua, (text, pattern, template, count_max): (LuaString, LuaString, LuaString, f64)| {
            let (replaced, count) = replace(
                &own,
                &text.as_bytes(),
                &pattern.as_bytes(),
                &template.as_bytes(),
                count_max as usize,
            )?;
            Ok((lua.create_string(replaced)?, count))
        },
    )?;
    lua.create_table_from([("find", find), ("match", matching), ("search", search), ("replace", replace)])
}

fn replace(
    link: &Link,
    text: &[u8],
    pattern: &[u8],
    template: &[u8],
    count_max: usize,
) -> mlua::Result<(Vec<u8>, usize)> {
    let (pattern, is_anchored) = unanchored(pattern);
    let mut matcher = Matcher::new(link, text, pattern);
    let mut out = Vec::new();
    let mut count = 0;
    // The text before `copied` is dealt with. After an empty match the search goes on one byte later.
    let mut copied = 0;
    let mut from = 0;
    while count < if is_anchored { count_max.min(1) } else { count_max }
        && let Some(found) = matcher.search(from, is_anchored)?
    {
        out.extend_from_slice(&text[copied..found.start]);
        let captures = or_whole(std::mem::take(&mut matcher.captures), &found);
        let mut bytes = template.iter().copied();
        while let Some(byte) = bytes.next() {
            match (byte == b'%').then(|| bytes.next().unwrap_or(0)) {
                Some(b'0') => out.extend_from_slice(&text[found.clone()]),
                Some(digit @ b'1'..=b'9') => match captures.get(usize::from(digit - b'1')) {
                    Some(&Capture::Text { start, end }) => out.extend_from_slice(&text[start..end]),
                    Some(Capture::Position(place)) => out.extend((place + 1).to_string().bytes()),
                    Some(Capture::Open { .. }) => return Err(failure("unfinished capture")),
                    None => return Err(failure("invalid capture index")),
                },
                escaped => out.push(escaped.unwrap_or(byte)),
            }
            link.spend_on(&out)?;
        }
        count += 1;
        copied = found.end;
        from = found.end + usize::from(found.is_empty());
    }
    out.extend_from_slice(&text[copied..]);
    Ok((out, count))
}

fn unanchored(pattern: &[u8]) -> (&[u8], bool) {
    pattern.strip_prefix(b"^").map_or((pattern, false), |rest| (rest, true))
}

/// A position from 1, or from the end if it is negative, as an index.
fn start_of(position: Option<f64>, length: usize) -> usize {
    let position = position.unwrap_or(1.0) as i64;
    let index = if position < 0 { position.saturating_add(length as i64) } else { position - 1 };
    index.clamp(0, length as i64) as usize
}

fn nothing() -> MultiValue {
    MultiValue::from_iter([Value::Nil])
}

fn bounds(found: &Range<usize>) -> impl Iterator<Item = Value> + use<> {
    [found.start + 1, found.end].map(|position| Value::Number(position as f64)).into_iter()
}

fn or_whole(captures: Vec<Capture>, found: &Range<usize>) -> Vec<Capture> {
    if captures.is_empty() { vec![Capture::Text { start: found.start, end: found.end }] } else { captures }
}

fn values(lua: &Lua, text: &[u8], captures: &[Capture]) -> impl Iterator<Item = mlua::Result<Value>> {
    captures.iter().map(move |capture| match *capture {
        Capture::Text { start, end } => lua.create_string(&text[start..end]).map(Value::String),
        Capture::Position(place) => Ok(Value::Number((place + 1) as f64)),
        Capture::Open { .. } => Err(failure("unfinished capture")),
    })
}
