//! The statement log and the advice, for outside advisors. One table gives the queries, the messages, and their description for reflection.

use crate::protobuf::{Fields, Message};
use Kind::{Double, Integer, Integers, Micros, Text, Texts};
use orrery_base::Result;
use orrery_engine::Host;
use orrery_gateway::served::{ServedSession, quote_name};
use orrery_types::datum::Datum;

pub(crate) const PACKAGE: &str = "orrery.v1";
pub(crate) const SERVICE: &str = "orrery.v1.Advisor";
pub(crate) const FILE: &str = "orrery/v1/advisor.proto";
pub(crate) const REQUEST: &str = "ListRequest";

/// A method that streams the rows of a view.
pub(crate) struct List {
    pub(crate) method: &'static str,
    pub(crate) message: &'static str,
    /// The view and its order.
    source: &'static str,
    /// A field's number is its place, so new ones go to the end.
    columns: &'static [(&'static str, Kind)],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Texts,
    Integer,
    Integers,
    Double,
    /// A time, since 1970.
    Micros,
}

pub(crate) const LISTS: &[List] = &[
    List {
        method: "ListStatements",
        message: "Statement",
        source: "orrery.statements ORDER BY total_ms DESC NULLS LAST, id",
        columns: &[
            ("id", Integer),
            ("statement", Text),
            ("calls", Integer),
            ("errors", Integer),
            ("rows", Integer),
            ("rows_scanned", Integer),
            ("timed_calls", Integer),
            ("total_ms", Double),
            ("min_ms", Double),
            ("mean_ms", Double),
            ("p95_ms", Double),
            ("max_ms", Double),
            ("memory_bytes", Integer),
            ("spilled_bytes", Integer),
            ("plans", Integers),
            ("indexes", Texts),
            ("first_seen", Micros),
            ("last_seen", Micros),
        ],
    },
    List {
        method: "ListAdvice",
        message: "Advice",
        source: "orrery.advice ORDER BY gain_ms DESC NULLS LAST, statement",
        columns: &[
            ("statement", Text),
            ("reason", Text),
            ("relation", Text),
            ("gain_ms", Double),
            ("speedup", Double),
            ("bytes", Integer),
            ("upkeep_ms", Double),
            ("helps", Integers),
        ],
    },
    List {
        method: "ListSchemaAdvice",
        message: "SchemaAdvice",
        source: "orrery.schema_advice ORDER BY relation, kind, column_name",
        columns: &[
            ("kind", Text),
            ("relation", Text),
            ("column_name", Text),
            ("evidence", Text),
            ("statement", Text),
        ],
    },
];

impl List {
    pub(crate) async fn answer(
        &self,
        served: &mut ServedSession<impl Host>,
        request: Fields<'_>,
    ) -> Result<Vec<Message>> {
        let columns: Vec<_> = self.columns.iter().map(|it| quote_name(it.0)).collect();
        let sql = format!("SELECT {} FROM {} LIMIT nullif($1::bigint, 0)", columns.join(", "), self.source);
        let rows = served.query(&sql, vec![Datum::Int8(request.integer(1) as i64)]).await?.rows;
        Ok(rows
            .iter()
            .map(|row| row.iter().zip(1..).fold(Message::new(), |all, (value, field)| put(all, field, value)))
            .collect())
    }
}

/// The service as a `FileDescriptorProto`.
pub(crate) fn descriptor() -> Message {
    let mut file = Message::new()
        .bytes(1, FILE)
        .bytes(2, PACKAGE)
        .bytes(4, message_descriptor(REQUEST, &[("limit", Integer)]));
    let mut service = Message::new().bytes(1, &SERVICE[PACKAGE.len() + 1..]);
    for list in LISTS {
        let [input, output] = [REQUEST, list.message].map(|it| format!(".{PACKAGE}.{it}"));
        // Field 6 is `server_streaming`.
        service = service
            .bytes(2, Message::new().bytes(1, list.method).bytes(2, input).bytes(3, output).integer(6, 1));
        file = file.bytes(4, message_descriptor(list.message, list.columns));
    }
    file.bytes(6, service).bytes(12, "proto3")
}

fn message_descriptor(name: &str, columns: &[(&str, Kind)]) -> Message {
    columns.iter().zip(1..).fold(Message::new().bytes(1, name), |message, (&(name, kind), number)| {
        // The enums `Label` and `Type` of `FieldDescriptorProto`.
        let label = if matches!(kind, Texts | Integers) { 3 } else { 1 };
        let ty = match kind {
            Double => 1,
            Integer | Integers | Micros => 3,
            Text | Texts => 9,
        };
        let name = format!("{name}{}", if kind == Micros { "_micros" } else { "" });
        message.bytes(2, Message::new().bytes(1, name).integer(3, number).integer(4, label).integer(5, ty))
    })
}

fn put(message: Message, field: u64, value: &Datum) -> Message {
    match value {
        Datum::Text(text) => message.bytes(field, &**text),
        Datum::Int8(value) | Datum::Timestamp(value) | Datum::Timestamptz(value) => {
            message.integer(field, *value)
        }
        Datum::Float8(value) => message.double(field, *value),
        Datum::Array(array) => array.items.iter().fold(message, |all, item| put(all, field, item)),
        _ => message,
    }
}
