//! The few messages of OTLP that an exporter of spans needs, with the fields of `opentelemetry/proto/trace/v1/trace.proto`.

use orrery_base::time::Micros;
use prost::Message;
use std::collections::BTreeMap;

const KIND_INTERNAL: i32 = 1;
const KIND_SERVER: i32 = 2;
const STATUS_ERROR: i32 = 2;

pub(super) struct Span<'a> {
    pub(super) trace_id: u128,
    pub(super) id: u64,
    pub(super) parent_id: Option<u64>,
    pub(super) name: &'a str,
    pub(super) is_statement: bool,
    pub(super) start: Micros,
    pub(super) end: Micros,
    pub(super) attributes: &'a [(&'a str, &'a str)],
    pub(super) has_failed: bool,
}

/// Spans that a collector has not taken.
pub(super) struct Refusal {
    pub(super) span_count: usize,
    pub(super) reason: String,
}

impl Span<'_> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let span = SpanMessage {
            trace_id: self.trace_id.to_be_bytes().into(),
            span_id: self.id.to_be_bytes().into(),
            parent_span_id: self.parent_id.map(|id| id.to_be_bytes().into()).unwrap_or_default(),
            name: self.name.to_owned(),
            kind: if self.is_statement { KIND_SERVER } else { KIND_INTERNAL },
            start_time_unix_nano: self.start.saturating_mul(1000),
            // The clock may have been set back.
            end_time_unix_nano: self.end.max(self.start).saturating_mul(1000),
            attributes: self.attributes.iter().map(|(key, value)| attribute(key, value)).collect(),
            status: self.has_failed.then_some(Status { code: STATUS_ERROR }),
        };
        span.encode_to_vec()
    }
}

/// An `ExportTraceServiceRequest` of encoded spans.
pub(super) fn request(attributes: &BTreeMap<String, String>, spans: Vec<Vec<u8>>) -> Vec<u8> {
    let resource =
        Resource { attributes: attributes.iter().map(|(key, value)| attribute(key, value)).collect() };
    let scope_spans = ScopeSpans { scope: Some(Scope { name: "orrery".to_owned() }), spans };
    let resource_spans = ResourceSpans { resource: Some(resource), scope_spans: vec![scope_spans] };
    ExportRequest { resource_spans: vec![resource_spans] }.encode_to_vec()
}

/// What an `ExportTraceServiceResponse` says was rejected. Such spans must not be sent again.
pub(super) fn refusal(response: &[u8]) -> Option<Refusal> {
    let partial = ExportResponse::decode(response).ok()?.partial_success?;
    let span_count = usize::try_from(partial.rejected_spans).ok().filter(|count| *count > 0)?;
    Some(Refusal { span_count, reason: format!("{:.200}", partial.error_message) })
}

fn attribute(key: &str, value: &str) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { string_value: Some(value.to_owned()) }) }
}

#[derive(Message)]
struct ExportRequest {
    #[prost(message, repeated, tag = "1")]
    resource_spans: Vec<ResourceSpans>,
}

#[derive(Message)]
struct ResourceSpans {
    #[prost(message, optional, tag = "1")]
    resource: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    scope_spans: Vec<ScopeSpans>,
}

#[derive(Message)]
struct Resource {
    #[prost(message, repeated, tag = "1")]
    attributes: Vec<KeyValue>,
}

#[derive(Message)]
struct ScopeSpans {
    #[prost(message, optional, tag = "1")]
    scope: Option<Scope>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    spans: Vec<Vec<u8>>,
}

#[derive(Message)]
struct Scope {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Message)]
struct SpanMessage {
    #[prost(bytes = "vec", tag = "1")]
    trace_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    span_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    parent_span_id: Vec<u8>,
    #[prost(string, tag = "5")]
    name: String,
    #[prost(int32, tag = "6")]
    kind: i32,
    #[prost(fixed64, tag = "7")]
    start_time_unix_nano: u64,
    #[prost(fixed64, tag = "8")]
    end_time_unix_nano: u64,
    #[prost(message, repeated, tag = "9")]
    attributes: Vec<KeyValue>,
    #[prost(message, optional, tag = "15")]
    status: Option<Status>,
}

#[derive(Message)]
struct Status {
    #[prost(int32, tag = "3")]
    code: i32,
}

#[derive(Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, optional, tag = "2")]
    value: Option<AnyValue>,
}

#[derive(Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    string_value: Option<String>,
}

#[derive(Message)]
struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Message)]
struct PartialSuccess {
    #[prost(int64, tag = "1")]
    rejected_spans: i64,
    #[prost(string, tag = "2")]
    error_message: String,
}
