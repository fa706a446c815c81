//! Round trips of PostgreSQL's messages, against an encoder and a decoder that follow the protocol's
//! specification.

use crate::frontend::{Formats, Message};
use crate::output::{Output, RowLayout, Severity};
use orrery_base::{Error, SqlState};
use orrery_engine::Field;
use orrery_sql::binary::Reader;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

/// The bytes of a string, which cannot contain NUL.
fn string() -> impl Strategy<Value = Vec<u8>> {
    vec(1..=u8::MAX, 0..10)
}

fn text() -> impl Strategy<Value = String> {
    vec(proptest::char::range('\u{1}', char::MAX), 0..10).prop_map(String::from_iter)
}

fn put_string(body: &mut Vec<u8>, string: &[u8]) {
    body.extend(string);
    body.push(0);
}

fn put_formats(body: &mut Vec<u8>, is_binary: &[bool]) {
    body.extend((is_binary.len() as u16).to_be_bytes());
    body.extend(is_binary.iter().flat_map(|&it| u16::from(it).to_be_bytes()));
}

/// Checks a message's type and length, and returns a reader of its body.
fn body_of(output: &Output, tag: u8) -> Reader<'_> {
    let mut reader = Reader(&output.bytes);
    assert_eq!((reader.u8().unwrap(), reader.u32().unwrap() as usize), (tag, output.bytes.len() - 1));
    reader
}

/// Whether every shorter body, and one with an extra byte, is refused with 08P01.
fn only_the_whole_decodes(tag: u8, body: &[u8]) -> bool {
    let is_refused =
        |body: &[u8]| Message::decode(tag, body).is_err_and(|it| it.code() == SqlState::PROTOCOL_VIOLATION);
    (0..body.len()).all(|length| is_refused(&body[..length])) && is_refused(&[body, &[0]].concat())
}

proptest! {
    #![proptest_config(crate::testing::config())]

    #[test]
    fn parse_round_trips(name in string(), sql in string(), oids in vec(any::<u32>(), 0..5)) {
        let mut body = Vec::new();
        put_string(&mut body, &name);
        put_string(&mut body, &sql);
        body.extend((oids.len() as u16).to_be_bytes());
        body.extend(oids.iter().flat_map(|oid| oid.to_be_bytes()));
        let Ok(Message::Parse { name: read_name, text, oids: read_oids }) = Message::decode(b'P', &body) else {
            return Err(TestCaseError::fail("it is not a Parse"));
        };
        prop_assert_eq!((read_name, text, read_oids), (&name[..], &sql[..], oids));
        prop_assert!(only_the_whole_decodes(b'P', &body));
    }

    #[test]
    fn bind_round_trips(
        portal in string(),
        statement in string(),
        params in vec((any::<bool>(), option::of(vec(any::<u8>(), 0..10))), 0..5),
        results in vec(any::<bool>(), 0..4),
    ) {
        let (formats, values): (Vec<bool>, Vec<_>) = params.into_iter().unzip();
        let mut body = Vec::new();
        put_string(&mut body, &portal);
        put_string(&mut body, &statement);
        put_formats(&mut body, &formats);
        body.extend((values.len() as u16).to_be_bytes());
        for value in &values {
            body.extend(value.as_ref().map_or(-1, |it| it.len() as i32).to_be_bytes());
            body.extend(value.iter().flatten());
        }
        put_formats(&mut body, &results);
        let Ok(Message::Bind(bind)) = Message::decode(b'B', &body) else {
            return Err(TestCaseError::fail("it is not a Bind"));
        };
        prop_assert_eq!((bind.portal, bind.statement), (&portal[..], &statement[..]));
        prop_assert_eq!(bind.values, values.iter().map(Option::as_deref).collect::<Vec<_>>());
        for (read, sent) in [(bind.formats, formats), (bind.result_formats, results)] {
            prop_assert_eq!((0..sent.len()).map(|at| read.is_binary(at)).collect::<Vec<_>>(), sent);
        }
        prop_assert!(only_the_whole_decodes(b'B', &body));
    }

    #[test]
    fn execute_round_trips(name in string(), limit: i32) {
        let mut body = Vec::new();
        put_string(&mut body, &name);
        body.extend(limit.to_be_bytes());
        let Ok(Message::Execute { portal, row_count_max }) = Message::decode(b'E', &body) else {
            return Err(TestCaseError::fail("it is not an Execute"));
        };
        prop_assert_eq!((portal, row_count_max), (&name[..], (limit > 0).then_some(limit as u64)));
        prop_assert!(only_the_whole_decodes(b'E', &body));
    }

    #[test]
    fn data_rows_round_trip(number in any::<Option<i64>>(), string in option::of(text()), is_binary: bool) {
        let fields = [SqlType::Int8, SqlType::Text].map(|ty| Field { name: String::new(), ty });
        let row = [number.map(Datum::Int8), string.as_deref().map(|it| Datum::Text(it.into()))];
        let layout = RowLayout { fields: &fields, formats: &Formats::All(is_binary.into()), settings: FormatSettings::default() };
        let mut output = Output::default();
        output.data_row(layout, |at| Ok(row[at].clone().unwrap_or(Datum::Null))).unwrap();
        let mut body = body_of(&output, b'D');
        prop_assert_eq!(body.u16().unwrap(), 2);
        let number = number.map(|it| if is_binary { it.to_be_bytes().to_vec() } else { it.to_string().into_bytes() });
        prop_assert_eq!(body.field().unwrap(), number.as_deref());
        prop_assert_eq!(body.field().unwrap(), string.as_deref().map(str::as_bytes));
        prop_assert!(body.0.is_empty());
    }

    #[test]
    fn error_responses_round_trip(message in text(), hint in text(), position in 1..10_000_u32) {
        let error = Error::new(SqlState::SYNTAX_ERROR, message.clone()).with_hint(hint.clone()).at(position);
        let mut output = Output::default();
        output.report(Severity::Error, &error);
        let mut body = body_of(&output, b'E');
        for expected in ["SERROR".to_owned(), "VERROR".to_owned(), "C42601".to_owned(), format!("M{message}"), format!("H{hint}"), format!("P{position}"), String::new()] {
            prop_assert_eq!(body.string().unwrap(), expected.as_bytes());
        }
        prop_assert!(body.0.is_empty());
    }
}
