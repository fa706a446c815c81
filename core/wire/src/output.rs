//! The messages that a server sends, written into one buffer. The buffer holds whole messages only.

use crate::channel::IDLE_BYTES;
use crate::frontend::Formats;
use orrery_base::{Cause, Error, Result, SqlState, Subject};
use orrery_engine::{CopyLayout, Field, Notification};
use orrery_sql::binary::send_field;
use orrery_sql::bind::{Signature, TextOf};
use orrery_sql::system::{VOID_OID, type_length, type_modifier, type_oid};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::encodings::Charset;
use orrery_types::text::{self, FormatSettings};
use std::fmt::{Display, Write as _};
use std::sync::Arc;

/// Bytes of one text of an error: it may quote a value of a gigabyte.
const REPORT_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Notice(orrery_types::notice::Severity),
    /// The statement ends.
    Error,
    /// The connection ends.
    Fatal,
}

/// Messages without a body.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(crate) enum Signal {
    ParseComplete = b'1',
    BindComplete = b'2',
    CloseComplete = b'3',
    CopyDone = b'c',
    EmptyQuery = b'I',
    NoData = b'n',
    PortalSuspended = b's',
}

/// The steps of authentication.
#[derive(Clone, Copy)]
#[repr(u32)]
pub(crate) enum Authentication {
    Ok = 0,
    CleartextPassword = 3,
    Sasl = 10,
    SaslContinue = 11,
    SaslFinal = 12,
}

/// How rows are written.
#[derive(Clone, Copy)]
pub(crate) struct RowLayout<'a> {
    pub(crate) fields: &'a [Field],
    pub(crate) formats: &'a Formats,
    pub(crate) settings: FormatSettings,
}

pub(crate) struct Output {
    pub(crate) bytes: Vec<u8>,
    /// The client's encoding.
    pub(crate) charset: Charset,
    /// While a portal runs: what its composite types are made of.
    pub(crate) catalog: Option<Arc<Catalog>>,
    scratch: String,
    /// Where the last CommandComplete was put.
    completion: std::ops::Range<usize>,
}

impl Default for Output {
    fn default() -> Self {
        Output {
            bytes: Vec::new(),
            charset: Charset::Utf8,
            catalog: None,
            scratch: String::new(),
            completion: 0..0,
        }
    }
}

impl Output {
    pub(crate) fn signal(&mut self, signal: Signal) {
        self.message(signal as u8, |_| {});
    }

    pub(crate) fn authentication(&mut self, step: Authentication, data: &[u8]) {
        self.message(b'R', |out| {
            out.u32(step as u32);
            out.bytes.extend(data);
        });
    }

    pub(crate) fn negotiate_version(&mut self, version: u32, unknown_options: &[String]) {
        self.message(b'v', |out| {
            out.u32(version);
            out.u32(unknown_options.len() as u32);
            unknown_options.iter().for_each(|name| out.string(name));
        });
    }

    pub(crate) fn backend_key(&mut self, process: u32, secret: &[u8]) {
        self.message(b'K', |out| {
            out.u32(process);
            out.bytes.extend(secret);
        });
    }

    pub(crate) fn parameter_status(&mut self, name: &str, value: &str) {
        self.message(b'S', |out| {
            out.string(name);
            out.string(value);
        });
    }

    /// `block`: whether a transaction block is open, and whether it has failed.
    pub(crate) fn ready_for_query(&mut self, block: Option<bool>) {
        let status = block.map_or(b'I', |has_failed| if has_failed { b'E' } else { b'T' });
        self.message(b'Z', |out| out.bytes.push(status));
    }

    pub(crate) fn command_complete(&mut self, tag: impl Display) {
        self.scratch.clear();
        write!(self.scratch, "{tag}\0").expect("writing to a string cannot fail");
        let start = self.bytes.len();
        self.message(b'C', |out| out.bytes.extend(out.scratch.as_bytes()));
        self.completion = start..self.bytes.len();
    }

    /// Removes and returns the CommandComplete that was added last, unless it has been sent.
    pub(crate) fn take_completion(&mut self) -> Vec<u8> {
        let completion = std::mem::take(&mut self.completion);
        if completion.end == self.bytes.len() { self.bytes.split_off(completion.start) } else { Vec::new() }
    }

    pub(crate) fn parameter_description(&mut self, oids: &[u32]) {
        self.message(b't', |out| {
            out.u16(oids.len() as u16);
            oids.iter().for_each(|&oid| out.u32(oid));
        });
    }

    /// RowDescription, or NoData. A statement has no formats yet.
    pub(crate) fn row_description(
        &mut self,
        fields: Option<&[Field]>,
        signature: Option<&Signature>,
        formats: Option<&Formats>,
    ) {
        let Some(fields) = fields else { return self.signal(Signal::NoData) };
        self.message(b'T', |out| {
            out.u16(fields.len() as u16);
            for (index, field) in fields.iter().enumerate() {
                let ty = if field.ty == SqlType::Unknown { SqlType::Text } else { field.ty };
                let source = signature.and_then(|it| it.columns.get(index));
                let is_binary = formats.map(|it| it.is_binary(index));
                let (oid, length) = match source.and_then(|it| it.text_of) {
                    Some(TextOf::Void) => (VOID_OID, 4),
                    // Its binary format is the object's number, which the result no longer has.
                    Some(TextOf::Reg(kind)) if is_binary == Some(false) => (type_oid(SqlType::Reg(kind)), 4),
                    _ => (type_oid(ty), type_length(ty)),
                };
                let (table, column) = source.and_then(|it| it.attribute).unwrap_or_default();
                out.string(&field.name);
                out.u32(table);
                out.u16(column);
                out.u32(oid as u32);
                out.u16(length as u16);
                out.u32(source.map_or_else(|| type_modifier(ty) as u32, |it| it.modifier as u32));
                out.u16((is_binary == Some(true)).into());
            }
        });
    }

    /// A row of the values that `value` gives by column. Errors: 22P05, 54000; nothing is written then.
    pub(crate) fn data_row(
        &mut self,
        layout: RowLayout<'_>,
        value: impl Fn(usize) -> Result<Datum>,
    ) -> Result<()> {
        let start = self.bytes.len();
        let written = self.message(b'D', |out| {
            out.u16(layout.fields.len() as u16);
            for index in 0..layout.fields.len() {
                out.value(&value(index)?, index, layout)?;
                if i32::try_from(out.bytes.len() - start).is_err() {
                    return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a row is too long to be sent"));
                }
            }
            Ok(())
        });
        written.inspect_err(|_| self.bytes.truncate(start))
    }

    /// FunctionCallResponse. After an error nothing is written.
    pub(crate) fn function_result(&mut self, layout: RowLayout<'_>, value: &Datum) -> Result<()> {
        let start = self.bytes.len();
        let written = self.message(b'V', |out| out.value(value, 0, layout));
        written.inspect_err(|_| self.bytes.truncate(start))
    }

    fn value(&mut self, value: &Datum, index: usize, layout: RowLayout<'_>) -> Result<()> {
        let ty = layout.fields[index].ty;
        if value.is_null() || layout.formats.is_binary(index) {
            return send_field(&mut self.bytes, value, ty, self.charset, self.catalog.as_deref());
        }
        self.scratch.clear();
        text::format_into(&mut self.scratch, value, ty, layout.settings);
        let encoded = self.charset.encode(&self.scratch)?;
        self.bytes.extend((encoded.len() as u32).to_be_bytes());
        self.bytes.extend_from_slice(&encoded);
        Ok(())
    }

    pub(crate) fn copy_in_response(&mut self, layout: CopyLayout) {
        self.copy_response(b'G', layout);
    }

    pub(crate) fn copy_out_response(&mut self, layout: CopyLayout) {
        self.copy_response(b'H', layout);
    }

    pub(crate) fn copy_both_response(&mut self) {
        self.copy_response(b'W', CopyLayout { is_binary: false, column_count: 0 });
    }

    fn copy_response(&mut self, tag: u8, layout: CopyLayout) {
        self.message(tag, |out| {
            out.bytes.push(layout.is_binary.into());
            out.u16(layout.column_count as u16);
            (0..layout.column_count).for_each(|_| out.u16(layout.is_binary.into()));
        });
    }

    pub(crate) fn copy_data(&mut self, row: &[u8]) {
        self.message(b'd', |out| out.bytes.extend(row));
    }

    /// One CopyData.
    pub(crate) fn copy_parts(&mut self, parts: &[&[u8]]) {
        self.message(b'd', |out| parts.iter().for_each(|it| out.bytes.extend_from_slice(it)));
    }

    pub(crate) fn notification(&mut self, notification: &Notification) {
        self.message(b'A', |out| {
            out.u32(notification.sender as u32);
            out.string(&notification.channel);
            out.string(&notification.payload);
        });
    }

    /// ErrorResponse or NoticeResponse.
    pub(crate) fn report(&mut self, severity: Severity, error: &Error) {
        let (tag, word) = match severity {
            Severity::Notice(severity) => (b'N', severity.name()),
            Severity::Error => (b'E', "ERROR"),
            Severity::Fatal => (b'E', "FATAL"),
        };
        let (code, position) = (error.code(), error.position().map(|it| it.to_string()));
        let context = error.subject(Subject::Context);
        // A detail repeats the context, alone or in parentheses at its end.
        let detail = error.detail().filter(|it| Some(*it) != context);
        let detail = detail
            .map(|it| context.and_then(|context| it.strip_suffix(&format!(" ({context})"))).unwrap_or(it));
        let fields = [
            (b'S', Some(word)),
            (b'V', Some(word)),
            (b'C', Some(code.as_str())),
            (b'M', Some(error.message())),
            (b'D', detail),
            (b'H', error.hint()),
            (b'P', position.as_deref()),
            (b'W', context),
            (b's', error.subject(Subject::Schema)),
            (b't', error.subject(Subject::Table)),
            (b'c', error.subject(Subject::Column)),
            (b'd', error.subject(Subject::DataType)),
            (b'n', error.subject(Subject::Constraint)),
            (b'R', routine_of(error)),
        ];
        self.message(tag, |out| {
            for (kind, text) in fields.into_iter().filter_map(|(kind, text)| Some((kind, text?))) {
                out.bytes.push(kind);
                out.string(orrery_types::names::cut(text, REPORT_BYTES_MAX));
            }
            out.bytes.push(0);
        });
    }

    pub(crate) fn shrink(&mut self) {
        self.scratch.clear();
        self.scratch.shrink_to(IDLE_BYTES);
        self.bytes.shrink_to(IDLE_BYTES);
    }

    fn message<T>(&mut self, tag: u8, body: impl FnOnce(&mut Self) -> T) -> T {
        self.bytes.push(tag);
        let start = self.bytes.len();
        self.u32(0);
        let answer = body(self);
        let length = (self.bytes.len() - start) as u32;
        self.bytes[start..start + 4].copy_from_slice(&length.to_be_bytes());
        answer
    }

    /// A name or a message, with `?` for what the client's encoding lacks.
    fn string(&mut self, text: &str) {
        match self.charset.encode(text) {
            Ok(encoded) => self.bytes.extend(encoded.iter().filter(|&&byte| byte != 0)),
            Err(_) => {
                for one in text.split_inclusive(|_| true).filter(|one| *one != "\0") {
                    self.bytes.extend(self.charset.encode(one).as_deref().unwrap_or(b"?"));
                }
            }
        }
        self.bytes.push(0);
    }

    fn u16(&mut self, value: u16) {
        self.bytes.extend(value.to_be_bytes());
    }

    fn u32(&mut self, value: u32) {
        self.bytes.extend(value.to_be_bytes());
    }
}

/// Drivers recognise by the name of PostgreSQL's routine that they may prepare the statement again and retry.
fn routine_of(error: &Error) -> Option<&'static str> {
    if error.is_caused_by(Cause::ResultTypeChanged) {
        return Some("RevalidateCachedQuery");
    }
    error.is_caused_by(Cause::AssignmentMismatch).then_some("transformAssignedExpr")
}
