//! Writes a file's rows as the CSV that COPY reads, for `orrery import`, whose rows may go to a server.

use super::columns::Column;
use super::convert::Conversion;
use super::csv::Dialect;
use super::error::{Result, in_place};
use super::rows::Rows;
use orrery_types::byte_search::find_any;

/// A field up to this long is copied by one move of so many bytes.
const SHORT_BYTES: usize = 16;

/// The text that is not sent yet.
pub struct CopyText<'c> {
    pub bytes: Vec<u8>,
    pub conversion: Conversion,
    /// From this line of the text on, the file's lines are so many ahead.
    pub shifts: Vec<(u64, i64)>,
    columns: &'c [Column],
    file: &'c str,
    line_count: u64,
}

impl<'c> CopyText<'c> {
    pub fn new(file: &'c str, columns: &'c [Column], conversion: Conversion) -> Self {
        CopyText { bytes: Vec::new(), conversion, shifts: Vec::new(), columns, file, line_count: 0 }
    }

    /// Appends the next record of a CSV file; `false` at its end. Errors: the reader's, and as [`CopyText::push_row`].
    pub fn push_record(&mut self, rows: &mut Rows) -> Result<bool> {
        let start = self.bytes.len();
        if rows.peek_line()? && self.push_simple_line(rows).is_some() {
            rows.reader.take_line();
            self.count_line(rows.line());
            return Ok(true);
        }
        self.bytes.truncate(start);
        let Some(record) = rows.next_record(self.columns.len())? else { return Ok(false) };
        let cells = record.iter().zip(self.columns).map(|(field, column)| rows.value(field, column.is_text));
        self.push(rows.line(), cells)?;
        rows.recycle(record);
        Ok(true)
    }

    /// Appends the row that begins on this line of the file: a text for each column, or NULL. Errors: those of [`Conversion::convert`].
    pub fn push_row(&mut self, line: u64, row: &[Option<String>]) -> Result<()> {
        self.push(line, row.iter().map(Option::as_deref))
    }

    /// Appends the reader's line in one pass, without making a record of it. `None` if it is anything but one good row. Then it is
    /// read again as a record, which raises the errors.
    fn push_simple_line(&mut self, rows: &Rows) -> Option<()> {
        let Dialect { delimiter, quote, has_blanks, .. } = rows.layout.dialect;
        let line = rows.reader.simple_line().filter(|_| !has_blanks)?;
        let (bytes, null) = (line.as_bytes(), rows.null.as_deref().unwrap_or_default().as_bytes());
        let is_end = |at: usize| at == bytes.len() || bytes.get(at) == Some(&delimiter);
        let (mut at, mut has_value) = (0, false);
        for (index, column) in self.columns.iter().enumerate() {
            let rest = bytes.get(at..).filter(|_| !column.is_left_out)?;
            let quote = quote.filter(|it| rest.first() == Some(it));
            let len = find_any(rest, 0, [delimiter, b',', b'"', b'.']);
            let is_trimmed = len > 0 && rest[0].is_ascii_graphic() && rest[len - 1].is_ascii_graphic();
            if is_trimmed
                && quote.is_none()
                && is_end(at + len)
                && self.conversion.keeps_plain_values(index)
                && (rest.first() != null.first() || rest[..len] != *null)
            {
                self.push_prefix(rest, len);
                (at, has_value) = (at + len, true);
            } else {
                let start = at + usize::from(quote.is_some());
                let end = find_any(bytes, start, [quote.unwrap_or(delimiter)]);
                at = Some(end + usize::from(quote.is_some())).filter(|it| is_end(*it))?;
                if let Some(text) = rows.value_of(line.get(start..end)?, quote.is_some(), column.is_text) {
                    has_value = has_value || !text.trim().is_empty();
                    let text = self.conversion.convert(index, text).ok()?;
                    self.push_value(text.as_bytes());
                }
            }
            self.bytes.push(if at < bytes.len() { b',' } else { b'\n' });
            at += 1;
        }
        (has_value && at > bytes.len()).then_some(())
    }

    #[inline(always)]
    fn push_prefix(&mut self, bytes: &[u8], len: usize) {
        let end = self.bytes.len() + len;
        match bytes.first_chunk::<SHORT_BYTES>().filter(|_| len <= SHORT_BYTES) {
            Some(short) => self.bytes.extend_from_slice(short),
            None => self.bytes.extend_from_slice(&bytes[..len]),
        }
        self.bytes.truncate(end);
    }

    /// The next line of the text is this one of the file.
    fn count_line(&mut self, line: u64) {
        self.line_count += 1;
        let shift = line as i64 - self.line_count as i64;
        if self.shifts.last().is_none_or(|(_, last)| *last != shift) {
            self.shifts.push((self.line_count, shift));
        }
    }

    fn push<'v>(&mut self, line: u64, cells: impl Iterator<Item = Option<&'v str>>) -> Result<()> {
        self.count_line(line);
        let (start, columns) = (self.bytes.len(), self.columns);
        for (index, cell) in cells.enumerate().filter(|it| !columns[it.0].is_left_out) {
            if let Some(text) = cell {
                let converted = self.conversion.convert(index, text);
                let text =
                    converted.map_err(|error| in_place(&error, &format!("{}, line {line}, ", self.file)))?;
                self.push_value(text.as_bytes());
            }
            self.bytes.push(b',');
        }
        if self.bytes.len() > start {
            self.bytes.pop();
        }
        self.bytes.push(b'\n');
        Ok(())
    }

    #[inline]
    fn push_value(&mut self, text: &[u8]) {
        // Without quotes an empty text is NULL, and `\.` ends the data.
        if matches!(text, [] | [b'\\', ..]) || find_any(text, 0, *b",\"\r\n") < text.len() {
            self.push_quoted(text);
        } else {
            self.bytes.extend_from_slice(text);
        }
    }

    fn push_quoted(&mut self, text: &[u8]) {
        self.line_count += text.iter().filter(|it| **it == b'\n').count() as u64;
        // Parts in quotes, side by side, have a doubled quote between them.
        for part in text.split(|it| *it == b'"') {
            self.bytes.push(b'"');
            self.bytes.extend_from_slice(part);
            self.bytes.push(b'"');
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_quoted_where_they_must_be_and_lines_are_counted() {
        let columns = [Column::new("a".into(), "text")];
        let mut text = CopyText::new("x.csv", &columns, Conversion::exact(&columns));
        for (line, value) in
            [(4, Some("a")), (5, Some("b\n\"c\"\nd")), (9, Some("")), (10, None), (11, Some("\\."))]
        {
            text.push_row(line, &[value.map(str::to_owned)]).unwrap();
        }
        assert_eq!(text.bytes, b"a\n\"b\n\"\"c\"\"\nd\"\n\"\"\n\n\"\\.\"\n");
        assert_eq!(text.shifts, [(1, 3), (5, 4)]);
    }
}
