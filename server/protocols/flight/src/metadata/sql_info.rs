//! `CommandGetSqlInfo`: what the server is and can do.

use crate::internal;
use crate::protobuf::Fields;
use arrow_array::builder::{ListBuilder, StringBuilder};
use arrow_array::{
    ArrayRef, BooleanArray, Int32Array, RecordBatch, StringArray, UInt32Array, UnionArray, new_empty_array,
};
use arrow_schema::{DataType, Field};
use orrery_base::Result;
use std::sync::Arc;

enum Value {
    Text(&'static str),
    Flag(bool),
    Number(i32),
    Keywords,
}

const MEMBERS: [&str; 6] =
    ["string_value", "bool_value", "bigint_value", "int32_bitmask", "string_list", "int32_to_int32_list_map"];

/// By the numbers of the enum `SqlInfo`.
fn facts() -> Vec<(u32, Value)> {
    use Value::{Flag, Keywords, Number, Text};
    vec![
        (0, Text("Orrery")),
        (1, Text(env!("CARGO_PKG_VERSION"))),
        (3, Flag(false)),
        (4, Flag(true)),    // SQL
        (5, Flag(false)),   // Substrait
        (8, Number(1)),     // actions for transactions, but not for savepoints
        (9, Flag(false)),   // the action CancelQuery
        (10, Flag(true)),   // ingest
        (11, Flag(true)),   // ingest in a transaction
        (500, Flag(true)),  // CREATE and DROP of catalogs
        (501, Flag(true)),  // of schemas
        (502, Flag(true)),  // of tables
        (503, Number(3)),   // names are folded to lower case
        (504, Text("\"")),  // the quote of names
        (506, Flag(false)), // every listed table can be read
        (507, Number(0)),   // NULL sorts high
        (508, Keywords),
        (513, Text("\\")), // the escape in patterns
        (514, Text("$")),  // further characters of names
        (529, Text("schema")),
        (530, Text("procedure")),
        (531, Text("database")),
    ]
}

pub(super) fn answer(command: Fields<'_>) -> Result<RecordBatch> {
    let mut facts = facts();
    facts.retain(|fact| {
        command.integers(1).next().is_none() || command.integers(1).any(|it| it == u64::from(fact.0))
    });
    let (mut texts, mut flags, mut numbers, mut lists) =
        (Vec::new(), Vec::new(), Vec::new(), ListBuilder::new(StringBuilder::new()));
    let (mut members, mut offsets) = (Vec::<i8>::new(), Vec::new());
    for (_, value) in &facts {
        let (member, ()) = match *value {
            Value::Text(text) => (0, texts.push(text)),
            Value::Flag(flag) => (1, flags.push(flag)),
            Value::Number(number) => (3, numbers.push(number)),
            Value::Keywords => {
                (4, lists.append_value(orrery_types::keywords::keywords().map(|it| Some(it.0))))
            }
        };
        offsets.push(members.iter().filter(|it| **it == member).count() as i32);
        members.push(member);
    }
    let (key, value) = (
        Field::new("key", DataType::Int32, false),
        Field::new("value", DataType::new_list(DataType::Int32, true), true),
    );
    let children: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from(texts)),
        Arc::new(BooleanArray::from(flags)),
        new_empty_array(&DataType::Int64),
        Arc::new(Int32Array::from(numbers)),
        Arc::new(lists.finish()),
        new_empty_array(Field::new_map("", "entries", key, value, false, true).data_type()),
    ];
    let fields = MEMBERS
        .iter()
        .zip(&children)
        .map(|(name, it)| Arc::new(Field::new(*name, it.data_type().clone(), true)));
    let values =
        UnionArray::try_new((0..).zip(fields).collect(), members.into(), Some(offsets.into()), children)
            .map_err(internal)?;
    let names: ArrayRef = Arc::new(UInt32Array::from_iter_values(facts.iter().map(|it| it.0)));
    RecordBatch::try_from_iter_with_nullable([
        ("info_name", names, false),
        ("value", Arc::new(values), false),
    ])
    .map_err(internal)
}
