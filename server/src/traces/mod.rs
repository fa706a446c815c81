//! OpenTelemetry traces of statements, exported over OTLP/HTTP. `docs/operating/tracing.md` is the manual.
//!
//! - TRACE1: no span has a literal, a parameter, a comment or the message of an error.
//! - TRACE2: no statement waits for the collector. Spans that do not fit into the queue are dropped and counted.

mod context;
mod export;
mod otlp;
mod session;
mod settings;

pub(crate) use context::SpanContext;
pub(crate) use export::Exporter;
pub(crate) use session::SessionTracer;
