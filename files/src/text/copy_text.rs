//! Writes a file's rows as the CSV that COPY reads, for `orrery import`, whose rows may go to a server.

use super::columns::Column;
use super::convert::Conversion;
use super::error::{Result, in_place};
use super::rows::Rows;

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

    fn push<'v>(&mut self, line: u64, cells: impl Iterator<Item = Option<&'v str>>) -> Result<()> {
        self.line_count += 1;
        let shift = line as i64 - self.line_count as i64;
        if self.shifts.last().is_none_or(|(_, last)| *last != shift) {
            self.shifts.push((self.line_count, shift));
        }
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
        let start = self.bytes.len();
        let mut needs_quotes = matches!(text, [] | [b'\\', ..]);
        self.bytes.extend(text.iter().map(|&byte| {
            needs_quotes |= (byte == b',') | (byte == b'"') | (byte <= b'\r');
            byte
        }));
        if needs_quotes {
            self.bytes.truncate(start);
            self.push_quoted(text);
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
