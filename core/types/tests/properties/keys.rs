//! Memcomparable keys: byte order is SQL order, and invertible types read back.

use crate::values::{numeric, sql_type, value};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::encode::{is_invertible, push_key, read_key};
use orrery_types::key::{KeyReader, KeyWriter};
use proptest::collection::vec;
use proptest::prelude::*;
use std::cmp::Ordering;

/// One column of two keys.
#[derive(Clone, Debug)]
struct Column {
    ty: SqlType,
    descending: bool,
    values: [Datum; 2],
}

fn column() -> impl Strategy<Value = Column> {
    // Often both keys have the same value, so that a later column decides.
    sql_type().prop_flat_map(|ty| {
        (any::<bool>(), value(ty), proptest::option::of(value(ty))).prop_map(
            move |(descending, left, right)| Column {
                ty,
                descending,
                values: [left.clone(), right.unwrap_or(left)],
            },
        )
    })
}

fn key(columns: &[Column], side: usize) -> Vec<u8> {
    let mut key = Vec::new();
    for column in columns {
        push_key(&mut key, &column.values[side], column.ty, column.descending).unwrap();
    }
    key
}

proptest! {
    #![proptest_config(crate::config())]

    #[test]
    fn byte_order_is_sql_order(columns in vec(column(), 1..4)) {
        let expected = columns.iter().fold(Ordering::Equal, |earlier, column| {
            let order = column.values[0].order(&column.values[1]);
            earlier.then(if column.descending { order.reverse() } else { order })
        });
        prop_assert_eq!(key(&columns, 0).cmp(&key(&columns, 1)), expected);
    }

    #[test]
    fn invertible_columns_read_back(mut columns in vec(column(), 1..6)) {
        columns.retain(|column| is_invertible(column.ty));
        let key = key(&columns, 0);
        let mut reader = KeyReader::new(&key);
        for column in &columns {
            let read = read_key(&mut reader, column.ty, column.descending).unwrap();
            prop_assert!(read.identical(&column.values[0]), "read {:?}", read);
        }
        prop_assert!(reader.rest().is_empty());
    }

    #[test]
    fn numerics_keep_order_and_value(left in numeric(), right in numeric(), descending in any::<bool>()) {
        let [left_key, right_key] = [&left, &right].map(|value| {
            let mut key = Vec::new();
            KeyWriter::new(&mut key).numeric(value, descending);
            key
        });
        prop_assert_eq!(left_key.cmp(&right_key), if descending { right.cmp(&left) } else { left.cmp(&right) });
        prop_assert_eq!(KeyReader::new(&left_key).numeric(descending).unwrap(), Some(left));
    }
}
