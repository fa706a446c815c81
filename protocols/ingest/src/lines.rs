//! The line protocol: `measurement[,tag=value…] field=value[,…] [timestamp]`.

use crate::table::{Role, TableRows, series_id};
use crate::{at_most, malformed};
use orrery_base::Result;
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;

const MEASUREMENT_COUNT_MAX: usize = 1000;
/// What a backslash escapes in the keys of tags and fields, and in the values of tags.
const KEY_ESCAPES: &[char] = &[',', '=', ' '];

/// The unit of timestamps, in nanoseconds.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub struct Precision(i64);

impl Precision {
    /// Errors: 08P01.
    pub fn parse(name: &str) -> Result<Precision> {
        Ok(Precision(match name {
            "" | "n" | "ns" => 1,
            "u" | "us" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return Err(malformed(format!("unknown precision `{name}`"))),
        }))
    }
}

#[derive(Default)]
struct Parser<'a> {
    rest: &'a str,
    tables: Vec<TableRows>,
    measurements: BTreeMap<Cow<'a, str>, usize>,
    /// The numbers of a table and of its series, by the start of a line. Most lines repeat an earlier start.
    series: BTreeMap<&'a str, (usize, usize)>,
    value_count: usize,
    value_count_max: usize,
}

pub(crate) fn parse(
    body: &str,
    Precision(unit): Precision,
    now_micros: i64,
    value_count_max: usize,
) -> Result<Vec<TableRows>> {
    let mut parser =
        Parser { rest: body.trim_start_matches('\u{feff}'), value_count_max, ..Parser::default() };
    let now = now_micros.saturating_mul(1000) / unit;
    loop {
        parser.rest = parser.rest.trim_ascii_start();
        let start = body.len() - parser.rest.len();
        match parser.rest.as_bytes().first() {
            None => break,
            Some(b'#') => parser.rest = parser.rest.split_once('\n').map_or("", |it| it.1),
            Some(_) => parser.point(unit, now).map_err(|error| {
                let line = 1 + body[..start].matches('\n').count();
                error.reworded(|why| format!("line {line}: {why}"))
            })?,
        }
    }
    parser.tables.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(parser.tables)
}

impl<'a> Parser<'a> {
    fn point(&mut self, unit: i64, now: i64) -> Result<()> {
        let start = take_until(&mut self.rest, b' ', b' ');
        let (table, series) = match self.series.get(start) {
            Some(known) => *known,
            None => self.new_series(start)?,
        };
        self.rest = self.rest.trim_start_matches(' ');
        loop {
            let name = unescaped(take_until(&mut self.rest, b'=', b' '), KEY_ESCAPES);
            self.rest = self.rest.strip_prefix('=').ok_or_else(|| malformed("expected field=value"))?;
            let (ty, value) = self.value()?;
            let column = self.tables[table].column(&name, ty, Role::Field)?;
            self.tables[table].add_value(column, value);
            self.count_value()?;
            let Some(rest) = self.rest.strip_prefix(',') else { break };
            self.rest = rest;
        }
        let end = take_until(&mut self.rest, b'\n', b'\n');
        let time = match end.trim_ascii() {
            "" => Some(now),
            digits => digits.parse().ok().filter(|_| end.starts_with(' ')),
        };
        let nanos = time.and_then(|it| it.checked_mul(unit));
        let nanos = nanos
            .ok_or_else(|| malformed("the timestamp is no integer, or out of range for its precision"))?;
        self.tables[table].end_point(series, nanos.div_euclid(1000), nanos.rem_euclid(1000) as i16)
    }

    fn new_series(&mut self, start: &'a str) -> Result<(usize, usize)> {
        let mut rest = start;
        let name = unescaped(take_until(&mut rest, b',', b','), &[',', ' ']);
        let table = *self.measurements.entry(name.clone()).or_insert(self.tables.len());
        if table == self.tables.len() {
            at_most(table + 1, MEASUREMENT_COUNT_MAX, "measurements")?;
            self.tables.push(TableRows::new(&name, "_series, time, _nanos", true)?);
        }
        let (mut tags, mut values) = (Vec::new(), Vec::new());
        while let Some(tag) = rest.strip_prefix(',') {
            rest = tag;
            let key = unescaped(take_until(&mut rest, b'=', b','), KEY_ESCAPES);
            // A second `=` means that a backslash at the end of a value has escaped the comma.
            let value = take_until(&mut rest, b',', b',').strip_prefix('=');
            let value = value.filter(|it| !it.is_empty() && take_until(&mut { *it }, b'=', b'=') == *it);
            let value = unescaped(value.ok_or_else(|| malformed("expected tag=value"))?, KEY_ESCAPES);
            values.push((
                self.tables[table].column(&key, SqlType::Text, Role::Tag)?,
                Datum::Text((*value).into()),
            ));
            tags.push((key, value));
            self.count_value()?;
        }
        let found = (table, self.tables[table].add_series(series_id(&mut tags)?, values));
        self.series.insert(start, found);
        Ok(found)
    }

    fn count_value(&mut self) -> Result<()> {
        self.value_count += 1;
        at_most(self.value_count, self.value_count_max, "values")
    }

    fn value(&mut self) -> Result<(SqlType, Datum)> {
        if let Some(rest) = self.rest.strip_prefix('"') {
            let mut end = 0;
            loop {
                match rest.as_bytes().get(end).ok_or_else(|| malformed("a string has no closing quote"))? {
                    b'"' => break,
                    b'\\' => end += 2,
                    _ => end += 1,
                }
            }
            self.rest = &rest[end + 1..];
            return Ok((SqlType::Text, Datum::Text(unescaped(&rest[..end], &['"', '\\']).into())));
        }
        let word = take_until(&mut self.rest, b',', b' ').trim_ascii_end();
        let value = match word {
            "t" | "T" | "true" | "True" | "TRUE" => Some((SqlType::Bool, Datum::Bool(true))),
            "f" | "F" | "false" | "False" | "FALSE" => Some((SqlType::Bool, Datum::Bool(false))),
            _ if let Some(digits) = word.strip_suffix('i') => {
                digits.parse().ok().map(|it| (SqlType::Int8, Datum::Int8(it)))
            }
            _ if let Some(digits) = word.strip_suffix('u').filter(|it| it.parse::<u64>().is_ok()) => {
                Some((SqlType::Numeric, text::parse(digits, SqlType::Numeric)?))
            }
            _ => word
                .parse()
                .ok()
                .filter(|it: &f64| it.is_finite())
                .map(|it| (SqlType::Float8, Datum::Float8(it))),
        };
        value.ok_or_else(|| malformed(format!("invalid field value `{word:.40}`")))
    }
}

/// Takes the text before the line's end, or before one of two delimiters that follows no backslash.
fn take_until<'a>(rest: &mut &'a str, first: u8, second: u8) -> &'a str {
    let (bytes, mut end) = (rest.as_bytes(), 0);
    while end < bytes.len() && bytes[end] != b'\n' {
        if (bytes[end] == first || bytes[end] == second) && (end == 0 || bytes[end - 1] != b'\\') {
            break;
        }
        end += 1;
    }
    let taken;
    (taken, *rest) = rest.split_at(end);
    taken
}

/// A backslash before any other character stands for itself.
fn unescaped<'a>(text: &'a str, escapes: &[char]) -> Cow<'a, str> {
    if !text.contains('\\') {
        return text.into();
    }
    let mut chars = text.chars().peekable();
    std::iter::from_fn(|| {
        chars.next().map(|it| chars.next_if(|next| it == '\\' && escapes.contains(next)).unwrap_or(it))
    })
    .collect()
}
