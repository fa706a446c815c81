//! The rows of a CSV file: its records below titles and names, and which of their fields are NULL.

use super::csv::{Field, Reader};
use super::decode::Text;
use super::error::{ReadError, Result};
use super::groups;
use super::layout::{self, Layout};
use super::options::Reading;
use orrery_base::{Error, SqlState};

/// The file's rows.
pub struct Rows {
    pub(super) reader: Reader<Text>,
    pub layout: Layout,
    pub(super) null: Option<String>,
    pub name: String,
    /// The record of names, or the first row, read already.
    first: Option<Vec<Field>>,
    /// Rows of nothing but separators.
    empty_count: u64,
    /// The user said whether there are names.
    pub is_told: bool,
    pads_rows: bool,
    keeps_empty_rows: bool,
    /// The record that was taken for the names.
    names: Option<Vec<Field>>,
    /// The first rows.
    pub sample: Vec<Vec<String>>,
}

impl Rows {
    /// Judges the form of a text, and goes to its names or its first row.
    pub fn open(mut text: Text, name: &str, reading: &Reading) -> Result<Self> {
        let name = name.to_string();
        let encoding = text.encoding.filter(|_| reading.encoding.is_none());
        let (sample, is_whole) = text.sample().map_err(ReadError::io(&name))?;
        let mut layout = layout::judge(sample, is_whole, &reading.told, &name)?;
        let sample = layout::sample_rows(sample, is_whole, &layout);
        layout.notes.extend(encoding.map(|encoding| format!("in {encoding}")));
        let mut reader = Reader::new(text, &name, layout.dialect);
        reader.limit_records(reading.record_bytes_max.unwrap_or(usize::MAX));
        reader.skip_lines(layout.skip)?;
        Ok(Rows {
            reader,
            layout,
            null: reading.null.clone(),
            name,
            first: None,
            empty_count: 0,
            is_told: reading.told.has_names.is_some(),
            pads_rows: reading.pads_rows,
            keeps_empty_rows: reading.keeps_empty_rows,
            names: None,
            sample,
        })
    }

    /// The line on which the last record began.
    pub fn line(&self) -> u64 {
        self.reader.record_line()
    }

    /// How many blank lines were between the records so far.
    pub fn blank_count(&self) -> u64 {
        self.reader.blank_count()
    }

    /// Whether commas in numbers may be decimal without the user saying so.
    pub fn may_have_decimal_commas(&self) -> bool {
        self.layout.dialect.delimiter == b';'
    }

    /// What was taken for names is the first row.
    pub fn give_back(&mut self) {
        self.layout.has_names = false;
        self.first = self.names.take();
    }

    /// The names of the columns, if the file has them. Before any row. Errors: there is no line at all.
    pub fn take_names(&mut self) -> Result<Option<Vec<String>>> {
        let mut next = || {
            let next = self.reader.next_record()?;
            next.ok_or_else(|| ReadError::Usage(format!("{}: no header line", self.name)))
        };
        let texts = |record: Vec<Field>| record.iter().map(|field| field.text.trim().to_string()).collect();
        let groups: Vec<Vec<String>> =
            (0..self.layout.group_count).map(|_| next().map(texts)).collect::<Result<_>>()?;
        let first = next()?;
        if self.layout.has_names {
            self.names = Some(first.clone());
            return Ok(Some(groups::names_below(&groups, &texts(first))));
        }
        self.first = Some(first);
        Ok(None)
    }

    /// The next record that has anything. Errors: 22P04 for one that has not so many fields.
    pub fn next_record(&mut self, width: usize) -> Result<Option<Vec<Field>>> {
        loop {
            let next = match self.first.take() {
                Some(first) => Some(first),
                None => self.reader.next_record()?,
            };
            let Some(mut record) = next else { return Ok(None) };
            if !self.keeps_empty_rows
                && record.len() > 1
                && record.iter().all(|field| field.is_absent(self.layout.all_quoted))
            {
                self.empty_count += 1;
                continue;
            }
            // Separators at the end of a line hold no value.
            let ends_empty = record
                .get(width..)
                .is_some_and(|more| more.iter().all(|field| !field.is_quoted && field.text.is_empty()));
            if record.len() == width
                || ends_empty
                    && (record.len() == self.layout.width
                        || self.names.as_ref().is_some_and(|names| names.len() == record.len()))
                || self.pads_rows && record.len() < width
            {
                record.resize_with(width, Field::default);
                return Ok(Some(record));
            }
            let (line, found) = (self.reader.record_line(), record.len());
            let wanted = if self.layout.has_names {
                format!("the header has {width}")
            } else {
                format!("there are {width} columns")
            };
            let message = format!("{}, line {line}: {found} fields, and {wanted}", self.name);
            let hint = format!(
                "The fields were taken to be separated by {}. --delimiter says another character, --skip and --comment leave lines out, --pad fills short rows with NULL.",
                layout::shown(self.layout.dialect.delimiter)
            );
            return Err(Error::new(SqlState::BAD_COPY_FILE_FORMAT, message).with_hint(hint).into());
        }
    }

    /// Whether the next record begins with the reader's line: see [`Reader::peek_line`].
    pub(super) fn peek_line(&mut self) -> Result<bool> {
        Ok(self.first.is_none() && self.reader.peek_line()?)
    }

    /// See [`Reader::recycle`].
    pub fn recycle(&mut self, record: Vec<Field>) {
        self.reader.recycle(record);
    }

    /// A field's text; `None` is NULL. Quotes around nothing are an empty text, where the column has texts: programs that put all fields
    /// in quotes mean NULL elsewhere.
    pub fn value<'f>(&self, field: &'f Field, is_text: bool) -> Option<&'f str> {
        self.value_of(&field.text, field.is_quoted, is_text)
    }

    #[inline]
    pub(super) fn value_of<'f>(&self, text: &'f str, is_quoted: bool, is_text: bool) -> Option<&'f str> {
        let is_null = match text.is_empty() {
            true => !is_quoted || !is_text || self.null.as_deref() == Some(""),
            // Where all fields stand in quotes, these tell nothing.
            false => {
                (!is_quoted || self.layout.all_quoted)
                    && self.null.as_ref().is_some_and(|null| null.bytes().eq(text.bytes()))
            }
        };
        match (is_null, is_text) {
            (true, _) => None,
            (false, true) => Some(text),
            (false, false) => Some(trimmed(text)),
        }
    }

    /// What was assumed and changed, for people.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.layout.notes.is_empty() {
            notes.push(format!("{}: {}", self.name, self.layout.notes.join("; ")));
        }
        if self.empty_count > 0 {
            let rows = if self.empty_count == 1 { "row" } else { "rows" };
            notes.push(format!("{}: {} empty {rows} left out", self.name, self.empty_count));
        }
        if let (1, count @ 1..) = (self.layout.width, self.reader.blank_count()) {
            notes.push(format!(
                "{}: blank lines, which may stand for NULL in a file of one column, were left out ({count})",
                self.name
            ));
        }
        notes
    }
}

/// Like [`str::trim`], which decodes characters even where there is nothing to cut.
#[inline]
fn trimmed(text: &str) -> &str {
    let is_kept = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_graphic);
    if is_kept(text.as_bytes().first()) && is_kept(text.as_bytes().last()) { text } else { text.trim() }
}
