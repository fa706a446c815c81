//! COPY … TO: rows become text or the binary format, as PostgreSQL writes it and COPY FROM reads it.

use super::tuples::{HEADER, TRAILER};
use crate::binary;
use crate::bind::{CopyFormat, ForceQuote};
use orrery_base::{Error, Result, SqlState};
use orrery_exec::Batch;
use orrery_plan::Field;
use orrery_types::catalog::Catalog;
use orrery_types::columns::datum_at;
use orrery_types::encodings::Charset;
use orrery_types::text::{self, FormatSettings};
use std::sync::Arc;

/// Some rows, whole.
#[derive(Default)]
pub struct CopyData {
    pub bytes: Vec<u8>,
    /// Where each ends: the protocol has a message a row.
    pub ends: Vec<usize>,
}

/// Writes rows of these columns.
pub struct CopyOut {
    format: CopyFormat,
    settings: FormatSettings,
    fields: Vec<Field>,
    /// FORCE_QUOTE, by column.
    force: Vec<bool>,
    /// The value that is being written.
    cell: String,
    charset: Charset,
    catalog: Arc<Catalog>,
    /// The names, or the signature, are still to come.
    header: bool,
}

impl CopyOut {
    /// Errors: 42703 for a name in FORCE_QUOTE that is no column.
    pub fn new(
        format: CopyFormat,
        fields: &[Field],
        settings: FormatSettings,
        client_encoding: Charset,
        catalog: Arc<Catalog>,
    ) -> Result<Self> {
        let mut force = vec![format.force_quote == ForceQuote::All; fields.len()];
        if let ForceQuote::Of(names) = &format.force_quote {
            for name in names {
                let Some(at) = fields.iter().position(|field| field.name == name.text) else {
                    let message = format!("column \"{}\" does not exist", name.text);
                    return Err(Error::new(SqlState::UNDEFINED_COLUMN, message).at(name.at));
                };
                force[at] = true;
            }
        }
        let (header, charset) = (format.header || format.binary, format.encoding.unwrap_or(client_encoding));
        Ok(CopyOut {
            format,
            settings,
            fields: fields.to_vec(),
            force,
            cell: String::new(),
            charset,
            catalog,
            header,
        })
    }

    pub fn is_binary(&self) -> bool {
        self.format.binary
    }

    /// Appends a batch's rows, or for `None` the end; the first time with what comes before. Errors: 22P05.
    pub fn write(&mut self, batch: Option<&Batch>, into: &mut CopyData) -> Result<()> {
        let is_first = std::mem::take(&mut self.header);
        if self.format.binary {
            into.bytes.extend(if is_first { &HEADER[..] } else { &[] });
            return self.write_binary(batch, into);
        }
        let mut line = String::new();
        if is_first {
            self.names(&mut line);
            self.end_line(&mut line, into)?;
        }
        let Some(batch) = batch else { return Ok(()) };
        for row in 0..batch.row_count {
            self.row(batch, row, &mut line)?;
            self.end_line(&mut line, into)?;
        }
        Ok(())
    }

    fn write_binary(&self, batch: Option<&Batch>, into: &mut CopyData) -> Result<()> {
        let Some(batch) = batch else {
            into.bytes.extend(TRAILER.to_be_bytes());
            into.ends.push(into.bytes.len());
            return Ok(());
        };
        for row in 0..batch.row_count {
            into.bytes.extend((self.fields.len() as u16).to_be_bytes());
            for (column, field) in batch.columns.iter().zip(&self.fields) {
                let value = datum_at(&**column, field.ty, row)?;
                binary::send_field(&mut into.bytes, &value, field.ty, self.charset, Some(&self.catalog))?;
            }
            into.ends.push(into.bytes.len());
        }
        Ok(())
    }

    fn end_line(&self, line: &mut String, into: &mut CopyData) -> Result<()> {
        line.push('\n');
        into.bytes.extend_from_slice(&self.charset.encode(line)?);
        into.ends.push(into.bytes.len());
        line.clear();
        Ok(())
    }

    fn names(&self, into: &mut String) {
        for (at, field) in self.fields.iter().enumerate() {
            self.separate(at, into);
            match self.format.csv {
                true => push_csv(into, &field.name, &self.format, false, self.fields.len() == 1),
                false => push_text(into, &field.name, self.format.delimiter),
            }
        }
    }

    fn row(&mut self, batch: &Batch, row: usize, into: &mut String) -> Result<()> {
        for at in 0..self.fields.len() {
            self.separate(at, into);
            let value = datum_at(&*batch.columns[at], self.fields[at].ty, row)?;
            if value.is_null() {
                into.push_str(&self.format.null);
                continue;
            }
            self.cell.clear();
            text::format_into(&mut self.cell, &value, self.fields[at].ty, self.settings);
            match self.format.csv {
                true => push_csv(into, &self.cell, &self.format, self.force[at], self.fields.len() == 1),
                false => push_text(into, &self.cell, self.format.delimiter),
            }
        }
        Ok(())
    }

    fn separate(&self, at: usize, into: &mut String) {
        if at > 0 {
            into.push(self.format.delimiter as char);
        }
    }
}

fn push_text(into: &mut String, cell: &str, delimiter: u8) {
    let mut plain = 0;
    for (at, byte) in cell.bytes().enumerate() {
        let escaped = match byte {
            8 => 'b',
            9 => 't',
            10 => 'n',
            11 => 'v',
            12 => 'f',
            13 => 'r',
            b'\\' => '\\',
            _ if byte == delimiter => byte as char,
            _ => continue,
        };
        into.push_str(&cell[plain..at]);
        into.push('\\');
        into.push(escaped);
        plain = at + 1;
    }
    into.push_str(&cell[plain..]);
}

fn push_csv(into: &mut String, cell: &str, format: &CopyFormat, force: bool, is_alone: bool) {
    let is_special =
        |byte: u8| byte == format.delimiter || byte == format.quote || matches!(byte, b'\n' | b'\r');
    // `\.` on a line of its own would be the end.
    let is_end = is_alone && cell == "\\.";
    if !force && cell != format.null && !is_end && !cell.bytes().any(is_special) {
        into.push_str(cell);
        return;
    }
    into.push(format.quote as char);
    let mut plain = 0;
    for (at, byte) in cell.bytes().enumerate() {
        if byte == format.quote || byte == format.escape {
            into.push_str(&cell[plain..at]);
            into.push(format.escape as char);
            plain = at;
        }
    }
    into.push_str(&cell[plain..]);
    into.push(format.quote as char);
}
