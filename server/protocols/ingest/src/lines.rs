//! The line protocol: `measurement[,tag=value…] field=value[,…] [timestamp]`.

use crate::table::{Role, TableRows, series_id};
use crate::{Skipped, at_most, malformed, not_text};
use orrery_base::{Error, Result};
use orrery_types::catalog::Catalog;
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

/// One point, cut into its parts. What they mean is not checked yet.
struct Line<'a> {
    text: &'a str,
    /// The measurement and the tags.
    start: &'a str,
    fields: Vec<(Cow<'a, str>, FieldText<'a>)>,
    time: Option<i64>,
}

enum FieldText<'a> {
    Quoted(&'a str),
    Word(&'a str),
}

/// Gathers the points of a request by their tables.
struct Gatherer<'a> {
    catalog: &'a Catalog,
    precision: Precision,
    now_micros: i64,
    tables: Vec<TableRows>,
    measurements: BTreeMap<Cow<'a, str>, usize>,
    /// The numbers of a table and of its series, by the start of a line. Most lines repeat an earlier start.
    series: BTreeMap<&'a str, (usize, usize)>,
    value_count: usize,
    value_count_max: usize,
}

pub(crate) fn parse(
    bytes: &[u8],
    catalog: &Catalog,
    precision: Precision,
    now_micros: i64,
    value_count_max: usize,
) -> Result<(Vec<TableRows>, Skipped)> {
    let body = with_nul_for_invalid_bytes(bytes);
    let (tables, measurements, series) = Default::default();
    let mut gatherer = Gatherer {
        catalog,
        precision,
        now_micros,
        tables,
        measurements,
        series,
        value_count: 0,
        value_count_max,
    };
    let (mut rest, mut skipped) = (body.trim_start_matches('\u{feff}'), Skipped::default());
    loop {
        rest = rest.trim_ascii_start();
        let offset = body.len() - rest.len();
        let added = match rest.as_bytes().first() {
            None => break,
            Some(b'#') => {
                skip_line(&mut rest);
                continue;
            }
            Some(_) => Line::take(&mut rest, value_count_max).inspect_err(|_| skip_line(&mut rest)),
        };
        if let Err(error) = added.and_then(|line| gatherer.add(&line)) {
            // Only the first error is shown, and counting lines takes a pass over the body.
            let number =
                if skipped.first_error.is_none() { 1 + body[..offset].matches('\n').count() } else { 0 };
            skipped.reject(
                1,
                if number > 0 { error.reworded(|why| format!("line {number}: {why}")) } else { error },
            )?;
        }
    }
    gatherer.tables.sort_by(|a, b| a.name.cmp(&b.name));
    Ok((gatherer.tables, skipped))
}

fn skip_line(rest: &mut &str) {
    *rest = rest.split_once('\n').map_or("", |(_, next)| next);
}

/// A line with a NUL is refused, so this confines what is not UTF-8 to its line.
fn with_nul_for_invalid_bytes(bytes: &[u8]) -> Cow<'_, str> {
    str::from_utf8(bytes).map(Cow::Borrowed).unwrap_or_else(|_| {
        bytes
            .utf8_chunks()
            .flat_map(|chunk| [chunk.valid(), if chunk.invalid().is_empty() { "" } else { "\0" }])
            .collect()
    })
}

impl<'a> Line<'a> {
    /// Errors: 08P01, 54000. `rest` is then at the mistake.
    fn take(rest: &mut &'a str, value_count_max: usize) -> Result<Line<'a>> {
        let (whole, mut fields) = (*rest, Vec::new());
        let start = take_until(rest, b' ', b' ');
        *rest = rest.trim_start_matches(' ');
        loop {
            let name = unescaped(take_until(rest, b'=', b' '), KEY_ESCAPES);
            *rest = rest.strip_prefix('=').ok_or_else(|| malformed("expected field=value"))?;
            fields.push((name, FieldText::take(rest)?));
            at_most(fields.len(), value_count_max, "values")?;
            let Some(next) = rest.strip_prefix(',') else { break };
            *rest = next;
        }
        let end = take_until(rest, b'\n', b'\n');
        let time = match end.trim_ascii() {
            "" => None,
            digits => Some(digits.parse().ok().filter(|_| end.starts_with(' ')).ok_or_else(bad_time)?),
        };
        Ok(Line { text: &whole[..whole.len() - rest.len()], start, fields, time })
    }
}

impl<'a> FieldText<'a> {
    fn take(rest: &mut &'a str) -> Result<FieldText<'a>> {
        let Some(inside) = rest.strip_prefix('"') else {
            return Ok(FieldText::Word(take_until(rest, b',', b' ').trim_ascii_end()));
        };
        let mut end = 0;
        loop {
            match inside.as_bytes().get(end).ok_or_else(|| malformed("a string has no closing quote"))? {
                b'"' => break,
                b'\\' => end += 2,
                _ => end += 1,
            }
        }
        // A string may span lines, and none of those is a point. But if no delimiter follows, this quote has opened another point's.
        let after = &inside[end + 1..];
        if !after.is_empty() && !after.starts_with([',', ' ', '\t', '\r', '\n']) {
            return Err(malformed("a string has no closing quote"));
        }
        *rest = after;
        Ok(FieldText::Quoted(&inside[..end]))
    }

    fn value(&self) -> Result<(SqlType, Datum)> {
        let word = match *self {
            FieldText::Quoted(text) => {
                return Ok((SqlType::Text, Datum::Text(unescaped(text, &['"', '\\']).into())));
            }
            FieldText::Word(word) => word,
        };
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

impl<'a> Gatherer<'a> {
    /// Adds the whole point, or nothing of it.
    fn add(&mut self, line: &Line<'a>) -> Result<()> {
        if line.text.contains('\0') {
            return Err(not_text());
        }
        let known = self.series.get(line.start).copied();
        let table = known.map_or_else(|| self.table(line.start), |(table, _)| Ok(table))?;
        let mark = self.tables[table].mark();
        let series = known.map_or_else(|| self.new_series(table, line.start), |(_, series)| Ok(series));
        match series.and_then(|series| self.add_point(table, series, line).map(|()| series)) {
            Ok(series) if known.is_none() => _ = self.series.insert(line.start, (table, series)),
            Ok(_) => {}
            Err(error) => {
                self.tables[table].roll_back(mark);
                return Err(error);
            }
        }
        Ok(())
    }

    fn add_point(&mut self, table: usize, series: usize, line: &Line<'a>) -> Result<()> {
        for (name, text) in &line.fields {
            let (ty, value) = text.value()?;
            let column = self.tables[table].column(self.catalog, name, ty, Role::Field)?;
            self.tables[table].add_value(column, value);
            self.count_value()?;
        }
        let Precision(unit) = self.precision;
        let time = line.time.unwrap_or(self.now_micros.saturating_mul(1000) / unit);
        let nanos = time.checked_mul(unit).ok_or_else(bad_time)?;
        self.tables[table].end_point(series, nanos.div_euclid(1000), nanos.rem_euclid(1000) as i16)
    }

    fn table(&mut self, mut start: &'a str) -> Result<usize> {
        let name = unescaped(take_until(&mut start, b',', b','), &[',', ' ']);
        if let Some(table) = self.measurements.get(&name) {
            return Ok(*table);
        }
        at_most(self.tables.len() + 1, MEASUREMENT_COUNT_MAX, "measurements")?;
        self.tables.push(TableRows::new(self.catalog, &name, "_series, time, _nanos", true)?);
        self.measurements.insert(name, self.tables.len() - 1);
        Ok(self.tables.len() - 1)
    }

    fn new_series(&mut self, table: usize, mut rest: &'a str) -> Result<usize> {
        take_until(&mut rest, b',', b',');
        let (mut tags, mut values) = (Vec::new(), Vec::new());
        while let Some(tag) = rest.strip_prefix(',') {
            rest = tag;
            let key = unescaped(take_until(&mut rest, b'=', b','), KEY_ESCAPES);
            // A second `=` means that a backslash at the end of a value has escaped the comma.
            let value = take_until(&mut rest, b',', b',').strip_prefix('=');
            let value = value.filter(|it| !it.is_empty() && take_until(&mut { *it }, b'=', b'=') == *it);
            let value = unescaped(value.ok_or_else(|| malformed("expected tag=value"))?, KEY_ESCAPES);
            let column = self.tables[table].column(self.catalog, &key, SqlType::Text, Role::Tag)?;
            values.push((column, Datum::Text((*value).into())));
            tags.push((key, value));
            self.count_value()?;
        }
        Ok(self.tables[table].add_series(series_id(&mut tags)?, values))
    }

    fn count_value(&mut self) -> Result<()> {
        self.value_count += 1;
        at_most(self.value_count, self.value_count_max, "values")
    }
}

fn bad_time() -> Error {
    malformed("the timestamp is no integer, or out of range for its precision")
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
