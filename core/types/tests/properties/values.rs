//! Generators of SQL values.

use orrery_types::SqlType;
use orrery_types::datum::{Datum, Interval};
use orrery_types::numeric::Numeric;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

/// Small integers, so that equal values are common, and ones from the whole range.
fn integer() -> impl Strategy<Value = i64> {
    prop_oneof![-2..3_i64, any::<i64>(), select(vec![i64::MIN, i64::MAX, 255, 256])]
}

fn float() -> impl Strategy<Value = f64> {
    let special = vec![0.0, -0.0, f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY];
    prop_oneof![select(special), -9.0..9.0, any::<u64>().prop_map(f64::from_bits)]
}

pub fn numeric() -> impl Strategy<Value = Numeric> {
    let special = vec!["NaN", "-inf", "inf", "0", "-0.00", "1.1", "1.10", "1e40", "-1e-40", "10", "9.99"];
    prop_oneof![
        1 => select(special).prop_map(|text| text.parse().unwrap()),
        2 => crate::numeric::decimal().prop_map(|it| it.numeric()),
    ]
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    // Keys escape 00 and invert it to ff.
    vec(prop_oneof![select(vec![0, 1, 0xff]), any::<u8>()], 0..5)
}

/// A month equals 30 days and a day 24 hours, so different fields can be equal intervals.
fn interval() -> impl Strategy<Value = Interval> {
    let hour = 3_600_000_000;
    (-1..2, select(vec![-30, -1, 0, 1, 30]), select(vec![-24 * hour, 0, 1, 24 * hour]))
        .prop_map(|(months, days, micros)| Interval { months, days, micros })
}

pub fn sql_type() -> impl Strategy<Value = SqlType> {
    use SqlType::*;
    select(vec![
        Bool, Int2, Int4, Int8, Float4, Float8, Numeric, Text, Bytea, Date, Timestamp, Interval, Uuid, Jsonb,
    ])
}

/// A value of one of the types of [`sql_type`], or NULL.
pub fn value(ty: SqlType) -> BoxedStrategy<Datum> {
    let not_null = match ty {
        SqlType::Bool => any::<bool>().prop_map(Datum::Bool).boxed(),
        SqlType::Int2 => integer().prop_map(|it| Datum::Int2(it as i16)).boxed(),
        SqlType::Int4 => integer().prop_map(|it| Datum::Int4(it as i32)).boxed(),
        SqlType::Int8 => integer().prop_map(Datum::Int8).boxed(),
        SqlType::Float4 => float().prop_map(|it| Datum::Float4(it as f32)).boxed(),
        SqlType::Float8 => float().prop_map(Datum::Float8).boxed(),
        SqlType::Numeric => numeric().prop_map(Datum::Numeric).boxed(),
        SqlType::Text => "[ab é😀]{0,4}".prop_map(|it| Datum::Text(it.into())).boxed(),
        SqlType::Bytea => bytes().prop_map(|it| Datum::Bytea(it.into())).boxed(),
        SqlType::Date => integer().prop_map(|it| Datum::Date(it as i32)).boxed(),
        SqlType::Timestamp => integer().prop_map(Datum::Timestamp).boxed(),
        SqlType::Interval => interval().prop_map(Datum::Interval).boxed(),
        SqlType::Uuid => any::<[u8; 16]>().prop_map(Datum::Uuid).boxed(),
        SqlType::Jsonb => crate::json::document().prop_map(|it| Datum::Jsonb(it.jsonb().into())).boxed(),
        other => unreachable!("no generator for {other}"),
    };
    prop_oneof![1 => Just(Datum::Null), 7 => not_null].boxed()
}
