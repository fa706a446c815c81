//! The few messages of OTLP that an exporter of spans writes, as Protocol Buffers. The numbers are the fields of
//! `opentelemetry/proto/trace/v1/trace.proto`.

use orrery_base::time::Micros;
use std::collections::BTreeMap;

const KIND_INTERNAL: u64 = 1;
const KIND_SERVER: u64 = 2;
const STATUS_ERROR: u64 = 2;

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

impl Span<'_> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut span = Message(Vec::with_capacity(128));
        span.bytes(1, &self.trace_id.to_be_bytes()).bytes(2, &self.id.to_be_bytes());
        if let Some(parent_id) = self.parent_id {
            span.bytes(4, &parent_id.to_be_bytes());
        }
        span.bytes(5, self.name.as_bytes())
            .number(6, if self.is_statement { KIND_SERVER } else { KIND_INTERNAL });
        // The clock may have been set back.
        span.time(7, self.start).time(8, self.end.max(self.start));
        self.attributes.iter().for_each(|(key, value)| span.attribute(9, key, value));
        if self.has_failed {
            span.bytes(15, &Message::default().number(3, STATUS_ERROR).0);
        }
        span.0
    }
}

/// An `ExportTraceServiceRequest` of encoded spans.
pub(super) fn request(attributes: &BTreeMap<String, String>, spans: &[Vec<u8>]) -> Vec<u8> {
    let [mut resource, mut scope_spans, mut request] = <[Message; 3]>::default();
    attributes.iter().for_each(|(key, value)| resource.attribute(1, key, value));
    scope_spans.bytes(1, &Message::default().bytes(1, b"orrery").0);
    for span in spans {
        scope_spans.bytes(2, span);
    }
    request.bytes(1, &Message::default().bytes(1, &resource.0).bytes(2, &scope_spans.0).0);
    request.0
}

#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    fn varint(&mut self, mut value: u64) -> &mut Self {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        self
    }

    fn number(&mut self, field: u64, value: u64) -> &mut Self {
        self.varint(field << 3).varint(value)
    }

    fn time(&mut self, field: u64, micros: Micros) -> &mut Self {
        self.varint((field << 3) | 1).0.extend(micros.saturating_mul(1000).to_le_bytes());
        self
    }

    fn bytes(&mut self, field: u64, bytes: &[u8]) -> &mut Self {
        self.varint((field << 3) | 2).varint(bytes.len() as u64).0.extend_from_slice(bytes);
        self
    }

    fn attribute(&mut self, field: u64, key: &str, value: &str) {
        let [mut pair, mut any] = <[Message; 2]>::default();
        self.bytes(field, &pair.bytes(1, key.as_bytes()).bytes(2, &any.bytes(1, value.as_bytes()).0).0);
    }
}
