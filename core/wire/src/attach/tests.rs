//! Round trips of calls and answers, and the treatment of malformed ones.

use super::client::{self, Inbox};
use super::codec::{Decoder, encode};
use super::values::SUBJECTS;
use super::{Call, Codec, Columns, Executed, Received, Source, VERSION, Values, encoded, write_answer};
use bincode::error::DecodeError;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{ColumnDescription, Field, TableDescription, Tag};
use orrery_types::array::ArrayValue;
use orrery_types::civil::{DateStyle, Zone};
use orrery_types::columns::{Batch, array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::{Element, SqlType};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

fn text() -> impl Strategy<Value = String> {
    vec(any::<char>(), 0..12).prop_map(String::from_iter)
}

fn datum() -> impl Strategy<Value = Datum> {
    let integer = || prop_oneof![Just(Datum::Null), any::<i64>().prop_map(Datum::Int8)];
    prop_oneof![
        integer(),
        any::<bool>().prop_map(Datum::Bool),
        any::<i16>().prop_map(Datum::Int2),
        any::<i32>().prop_map(Datum::Date),
        any::<i64>().prop_map(Datum::Timestamptz),
        any::<f64>().prop_map(Datum::Float8),
        any::<[u8; 16]>().prop_map(Datum::Uuid),
        text().prop_map(|it| Datum::Text(it.into())),
        vec(any::<u8>(), 0..12).prop_map(|it| Datum::Bytea(it.into())),
        vec(integer(), 0..4).prop_map(|it| Datum::Array(ArrayValue::of(SqlType::Int8, it).into())),
    ]
}

fn sql_type() -> impl Strategy<Value = SqlType> {
    let scalar =
        || select(vec![SqlType::Bool, SqlType::Int4, SqlType::Numeric, SqlType::Text, SqlType::Jsonb]);
    prop_oneof![scalar(), scalar().prop_map(|ty| SqlType::Array(Element::new(ty).unwrap()))]
}

fn call() -> impl Strategy<Value = Call> {
    let source =
        || {
            (text(), any::<u32>(), any::<Option<u64>>())
                .prop_map(|(text, offset_chars, as_of_micros)| Source { text, offset_chars, as_of_micros })
        };
    prop_oneof![
        (source(), vec(datum(), 0..5))
            .prop_map(|(statement, it)| Call::Execute { statement, params: Values::of(&it) }),
        source().prop_map(|statement| Call::CopyOut { statement }),
        (any::<u64>(), vec(any::<u8>(), 0..40)).prop_map(|(handle, bytes)| Call::Write { handle, bytes }),
        vec(any::<u64>(), 0..5).prop_map(|handles| Call::Close { handles }),
        Just(Call::Backup),
    ]
}

fn executed() -> impl Strategy<Value = Executed> {
    let fields = || vec((text(), sql_type()).prop_map(|(name, ty)| Field { name, ty }), 0..4);
    let tag = || {
        (select(vec!["SELECT", "CREATE TABLE", ""]), any::<Option<u64>>(), option::of(text()))
            .prop_map(|(command, row_count, notice)| Tag { command, row_count, notice })
    };
    let format = || {
        let zone =
            prop_oneof![any::<i32>().prop_map(Zone::Fixed), Just(Zone::named("Europe/Berlin").unwrap())];
        (zone, select(vec![DateStyle::Iso, DateStyle::German]), any::<i8>()).prop_map(
            |(zone, date_style, extra_float_digits)| FormatSettings {
                zone,
                date_style,
                extra_float_digits,
                ..FormatSettings::default()
            },
        )
    };
    prop_oneof![
        tag().prop_map(|tag| Executed::Done { tag }),
        (fields(), format(), option::of(vec(datum(), 0..4)))
            .prop_map(|(fields, format, values)| Executed::Row { fields, format, values }),
        (fields(), format(), tag(), any::<u64>()).prop_map(|(fields, format, tag, handle)| Executed::Rows {
            fields,
            format,
            tag,
            handle
        }),
    ]
}

/// Sends an outcome as the server does, and receives it one byte at a time.
fn deliver<T: Codec>(block: Option<bool>, outcome: Result<T>) -> client::Answer<T> {
    let (mut bytes, mut inbox) = (Vec::new(), Inbox::default());
    write_answer(&mut bytes, block, outcome.map(encoded)).unwrap();
    for byte in bytes {
        assert!(inbox.answer::<T>().unwrap().is_none());
        inbox.push(&[byte]);
    }
    inbox.answer().unwrap().unwrap()
}

proptest! {
    #![proptest_config(crate::testing::config())]

    #[test]
    fn calls_round_trip(call in call(), is_cancelled: bool) {
        let message = client::request(&call, is_cancelled).unwrap();
        prop_assert_eq!(Received::read(&message[5..]).unwrap(), Received { is_cancelled, call });
    }

    #[test]
    fn a_truncated_or_padded_call_is_refused(call in call()) {
        let body = client::request(&call, false).unwrap().split_off(5);
        for length in 0..body.len() {
            prop_assert_eq!(Received::read(&body[..length]).unwrap_err().code(), SqlState::PROTOCOL_VIOLATION);
        }
        prop_assert!(Received::read(&[&body[..], &[0]].concat()).is_err());
    }

    #[test]
    fn values_round_trip(values in vec(datum(), 0..8)) {
        prop_assert_eq!(Values::of(&values).datums().unwrap(), values);
    }

    #[test]
    fn results_round_trip(executed in executed(), block: Option<bool>) {
        let answer = deliver(block, Ok(executed.clone()));
        prop_assert_eq!((answer.block, answer.outcome.unwrap()), (block, executed));
    }

    #[test]
    fn batches_round_trip(texts in vec(option::of(text()), 0..8)) {
        let values: Vec<Datum> = texts.into_iter().map(|it| it.map_or(Datum::Null, |it| Datum::Text(it.into()))).collect();
        let batch = Batch { columns: vec![array_of(&values, SqlType::Text).unwrap()], row_count: values.len() };
        let batch = deliver(None, Columns::of(&batch, vec![SqlType::Text])).outcome.unwrap().batch().unwrap();
        let read: Result<Vec<Datum>> = (0..batch.row_count).map(|row| datum_at(&*batch.columns[0], SqlType::Text, row)).collect();
        prop_assert_eq!(read.unwrap(), values);
    }

    #[test]
    fn errors_round_trip(message in text(), hint in text(), position in option::of(1..1000_u32), subject in 0..SUBJECTS.len(), name in text()) {
        let error = Error::new(SqlState::SYNTAX_ERROR, message).with_hint(hint).moved_to(position).about(SUBJECTS[subject], name);
        prop_assert_eq!(deliver::<()>(Some(true), Err(error.clone())).outcome, Err(error));
    }
}

#[test]
fn the_memory_limit_admits_the_densest_answer() {
    let column = ColumnDescription {
        name: String::new(),
        ty: SqlType::Int4,
        not_null: false,
        default: None,
        identity: None,
    };
    let table = |columns| TableDescription {
        name: String::new(),
        columns,
        indexes: Vec::new(),
        checks: Vec::new(),
        row_estimate: 0,
        byte_estimate: 0,
        analyzed_row_count: None,
        view: None,
        inheritance: Vec::new(),
    };
    for tables in [vec![table(Vec::new()); 200], vec![table(vec![column; 200])]] {
        assert_eq!(deliver(None, Ok(tables.clone())).outcome.unwrap(), tables);
    }
}

#[test]
fn a_false_length_is_refused_before_memory_is_reserved() {
    // Both calls end with the length of an empty list.
    for call in [Call::Write { handle: 1, bytes: Vec::new() }, Call::Close { handles: Vec::new() }] {
        for length in [1_000, 1 << 29, u64::MAX >> 1] {
            let mut body = Vec::new();
            encode(&mut body, &call);
            body.truncate(body.len() - 8);
            encode(&mut body, length);
            assert!(matches!(Decoder::new(&body).try_next::<Call>(), Err(DecodeError::LimitExceeded)));
        }
    }
}

#[test]
fn the_start_up_packet_is_the_released_one_with_another_version() {
    assert_ne!(VERSION, "0.1.0/1", "that version has another encoding of calls");
    let parameters = format!("user\0orrery\0database\0shop\0_pq_.orrery_join\0{VERSION} file\0\0");
    assert_eq!(client::startup("shop", "file")[4..], [&[0, 3, 0, 2], parameters.as_bytes()].concat());
}
