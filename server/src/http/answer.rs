//! Results and errors as JSON, on their way from the task that runs the statements to the response.

use super::JSON;
use super::request::{Framing, NDJSON, RowForm, Work};
use super::sink::{Sink, check_document};
use crate::assist::{ENDPOINT_FAILED, Limits};
use crate::auth::{SECOND, throttle};
use axum::body::{Body, Bytes, HttpBody};
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use hyper::body::Frame;
use orrery_base::{Error, Result, SqlState, Subject};
use orrery_engine::{Field, Quotas, Rows, Tag};
use orrery_expr::functions::write_json;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::json::quote;
use orrery_types::text::{self, FormatSettings};
use orrery_types::vector::VectorKind;
use serde_json::json;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;

/// Buffered lines are sent when they reach this size.
const CHUNK_BYTES: usize = 64 << 10;

pub(super) type Chunk = Result<String, Failure>;

/// An error, and which statement of a transaction it is of.
pub(super) struct Failure {
    pub(super) error: Error,
    pub(super) statement: Option<usize>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure { error, statement: None }
    }
}

impl Failure {
    pub(super) fn line(&self) -> String {
        let error = &self.error;
        let mut fields = json!({
            "code": error.code().as_str(),
            "message": error.message(),
            "detail": error.detail(),
            "hint": error.hint(),
            "position": error.position(),
            "table": error.subject(Subject::Table),
            "column": error.subject(Subject::Column),
            "constraint": error.subject(Subject::Constraint),
            "statement": self.statement,
        });
        fields.as_object_mut().expect("it is written as one").retain(|_, value| !value.is_null());
        format!("{}\n", json!({ "error": fields }))
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let limit = self
            .error
            .subject(Subject::Constraint)
            .filter(|_| self.error.code() == SqlState::CONFIGURATION_LIMIT_EXCEEDED);
        let retry_seconds = match limit {
            // No rate is below one a second.
            Some(crate::tenants::RATE_LIMIT) => Some(1),
            Some(throttle::FAILED_LOGINS) => Some(throttle::WAIT_MAX / SECOND),
            _ => None,
        };
        let status = match &self.error.code().0 {
            _ if retry_seconds.is_some() => StatusCode::TOO_MANY_REQUESTS,
            _ if limit == Some(Quotas::BYTES) => StatusCode::INSUFFICIENT_STORAGE,
            _ if self.error.code() == ENDPOINT_FAILED => StatusCode::BAD_GATEWAY,
            b"28P01" => StatusCode::UNAUTHORIZED,
            b"28000" | b"42501" => StatusCode::FORBIDDEN,
            b"3D000" => StatusCode::NOT_FOUND,
            [b'2', b'3', ..] | [b'4', b'0', ..] | b"55P03" => StatusCode::CONFLICT,
            b"53100" => StatusCode::INSUFFICIENT_STORAGE,
            [b'5', b'3', ..] | [b'5', b'7', b'P', ..] => StatusCode::SERVICE_UNAVAILABLE,
            [b'X', ..] | [b'5', b'8', ..] | b"08007" => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        };
        let mut response = (status, [(CONTENT_TYPE, JSON)], self.line()).into_response();
        response.headers_mut().extend(retry_seconds.map(|it| (RETRY_AFTER, HeaderValue::from(it))));
        if status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

pub(super) fn document(json: &serde_json::Value) -> Response {
    ([(CONTENT_TYPE, JSON)], format!("{json}\n")).into_response()
}

pub(super) async fn first_chunk(chunks: &mut mpsc::Receiver<Chunk>) -> Chunk {
    chunks.recv().await.ok_or_else(|| Error::internal("the request ended without an answer"))?
}

/// The response, once its first chunk says which status it has.
pub(super) async fn response(
    mut chunks: mpsc::Receiver<Chunk>,
    framing: Framing,
) -> Result<Response, Failure> {
    let first = first_chunk(&mut chunks).await?;
    Ok(match framing {
        Framing::Lines => ([(CONTENT_TYPE, NDJSON)], streamed(first, chunks)).into_response(),
        Framing::One | Framing::List | Framing::Job => ([(CONTENT_TYPE, JSON)], first).into_response(),
    })
}

pub(super) fn streamed(first: String, chunks: mpsc::Receiver<Chunk>) -> Body {
    Body::new(Lines { first: Some(first), chunks })
}

/// A body that is made as fast as it is read.
struct Lines {
    first: Option<String>,
    chunks: mpsc::Receiver<Chunk>,
}

impl HttpBody for Lines {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let chunk = match self.first.take() {
            Some(first) => Some(first),
            None => std::task::ready!(self.chunks.poll_recv(context))
                .map(|it| it.unwrap_or_else(|failure| failure.line())),
        };
        Poll::Ready(chunk.map(|text| Ok(Frame::data(text.into()))))
    }
}

/// Writes the results of `/api/v1`.
pub(super) struct Writer<'a> {
    form: RowForm,
    framing: Framing,
    text: String,
    limits: Option<Limits>,
    /// Of the current result.
    row_count: usize,
    /// The limits allow no further row of it.
    is_truncated: bool,
    chunks: &'a mpsc::Sender<Chunk>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(work: &Work, chunks: &'a mpsc::Sender<Chunk>) -> Self {
        let Work { rows: form, framing, limits, .. } = *work;
        let text = if framing == Framing::List { r#"{"results":["# } else { "" };
        Writer { form, framing, text: text.to_owned(), limits, row_count: 0, is_truncated: false, chunks }
    }
}

impl Sink for Writer<'_> {
    /// Errors: 42701 for objects that would have a member twice.
    fn begin(&mut self, fields: &[Field]) -> Result<()> {
        (self.row_count, self.is_truncated) = (0, false);
        let mut names = BTreeSet::new();
        if let Some(twice) = fields.iter().find(|it| self.form == RowForm::Objects && !names.insert(&it.name))
        {
            let message = format!("the result has two columns named \"{}\"", twice.name);
            return Err(Error::new(SqlState::DUPLICATE_COLUMN, message)
                .with_hint(r#"Rename one, or ask for "rows": "arrays"."#));
        }
        let columns: Vec<_> =
            fields.iter().map(|it| json!({ "name": it.name, "type": it.ty.name() })).collect();
        let next = if self.framing == Framing::Lines { "}\n" } else { r#","rows":["# };
        self.separate();
        self.text.push_str(&format!(r#"{{"columns":{}{next}"#, json!(columns)));
        Ok(())
    }

    /// Errors: 54000 for a document that grows too large; 08006.
    async fn rows(&mut self, of: &mut Rows, batch: &Batch) -> Result<()> {
        for row in 0..batch.row_count {
            if self.framing != Framing::Lines {
                let start = self.text.len();
                self.separate();
                self.row(of.fields(), of.format(), batch, row)?;
                self.row_count += 1;
                if self
                    .limits
                    .is_some_and(|it| self.row_count > it.row_count || self.text.len() > it.byte_count)
                {
                    self.text.truncate(start);
                    self.is_truncated = true;
                    break;
                }
                check_document(self.text.len())
                    .map_err(|it| it.with_hint(format!("Ask for it with `Accept: {NDJSON}`.")))?;
                continue;
            }
            self.text.push_str(r#"{"row":"#);
            self.row(of.fields(), of.format(), batch, row)?;
            self.text.push_str("}\n");
            if self.text.len() >= CHUNK_BYTES {
                self.chunks.send(Ok(std::mem::take(&mut self.text))).await.map_err(|_| gone())?;
            }
        }
        Ok(())
    }

    fn end(&mut self, tag: &Tag, notices: &[orrery_engine::Notice]) {
        let before = if self.framing == Framing::Lines { "{" } else { "]," };
        let is_counted = !self.is_truncated || tag.command != "SELECT";
        let (command, row_count) = (json!(tag.command), json!(tag.row_count.filter(|_| is_counted)));
        let mut notice =
            tag.notice.as_ref().map_or_else(String::new, |it| format!(r#","notice":{}"#, json!(it)));
        if self.is_truncated {
            notice += r#","truncated":true"#;
        }
        if !notices.is_empty() {
            let all = notices.iter().map(|orrery_engine::Notice { severity, report }| {
                json!({
                    "severity": severity.name(), "code": report.code().as_str(), "message": report.message(),
                    "detail": report.detail(), "hint": report.hint(),
                })
            });
            notice += &format!(r#","notices":{}"#, json!(Vec::from_iter(all)));
        }
        self.text.push_str(&format!(r#"{before}"command":{command},"row_count":{row_count}{notice}}}"#));
    }

    fn is_truncated(&self) -> bool {
        self.is_truncated
    }
}

impl Writer<'_> {
    /// What was not sent yet. It has the last result's end, which says that all is committed.
    pub(super) fn finish(self) -> String {
        self.text + if self.framing == Framing::List { "]}\n" } else { "\n" }
    }

    /// A row's JSON, apart from the answer.
    pub(super) fn single_row(
        &mut self,
        fields: &[Field],
        format: FormatSettings,
        batch: &Batch,
        row: usize,
    ) -> Result<String> {
        let start = self.text.len();
        self.row(fields, format, batch, row).map(|()| self.text.split_off(start))
    }

    fn row(&mut self, fields: &[Field], format: FormatSettings, batch: &Batch, row: usize) -> Result<()> {
        let (start, is_object) = (self.text.len(), self.form == RowForm::Objects);
        self.text.push(if is_object { '{' } else { '[' });
        for (field, column) in fields.iter().zip(&batch.columns) {
            self.separate();
            if is_object {
                quote(&mut self.text, &field.name);
                self.text.push(':');
            }
            let value = datum_at(&**column, field.ty, row)?;
            match self.form {
                RowForm::Texts if !value.is_null() => {
                    quote(&mut self.text, &text::format(&value, field.ty, format))
                }
                // A dense vector's text is a JSON list.
                _ if matches!(field.ty.vector(), Some((VectorKind::Full | VectorKind::Half, _)))
                    && !value.is_null() =>
                {
                    text::format_into(&mut self.text, &value, field.ty, format)
                }
                _ => write_json(&mut self.text, &value, field.ty, format),
            }
        }
        self.text.push(if is_object { '}' } else { ']' });
        // A value of type `json` has the line ends that it was given with, between its tokens.
        if self.text[start..].contains(['\n', '\r']) {
            let line = self.text.split_off(start).replace(['\n', '\r'], " ");
            self.text.push_str(&line);
        }
        Ok(())
    }

    /// A comma, but before the first of a list.
    fn separate(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with(['[', '{']) {
            self.text.push(',');
        }
    }
}

/// 08006
pub(super) fn gone() -> Error {
    Error::new(SqlState::CONNECTION_FAILURE, "connection to client lost")
}
