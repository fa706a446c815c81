//! What `ctid` and `xmin` need while a statement runs. Only the binder calls these functions.
//!
//! `ctid` is a row's key, which may be far longer than the 48 bits of a `tid`. A hidden row id is its own `tid`. For any other key the
//! session hands out a number and remembers the row, so a `tid` leads to that row or to an error.

use super::running::running;
use super::{Scalar, TypedCall, Value, Volatility, typed_entry};
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_types::datum::Datum;
use orrery_types::key::KeyReader;
use orrery_types::text::{self, FormatSettings};
use orrery_types::text_backed::TextBacked;
use orrery_types::{Reg, SqlType, encode};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;

pub const TID: SqlType = SqlType::TextBacked(TextBacked::Tid);
const OID: SqlType = SqlType::Reg(Reg::Oid);

/// The `tid`s that sessions hand out, as numbers. Those below are hidden row ids.
pub const HANDED_OUT: Range<i64> = (2 << 46)..(3 << 46);

/// The rows that a session has given `tid`s to. They are kept until a later transaction hands out its own.
#[derive(Default)]
pub struct RowNumbers(Mutex<Numbered>);

#[derive(Default)]
struct Numbered {
    txn: u64,
    rows: BTreeMap<i64, Row>,
    byte_count: usize,
}

#[derive(Clone, PartialEq)]
struct Row {
    /// Its `tableoid`.
    table: i64,
    key: Vec<u8>,
}

/// Of a key, its row's `tableoid`, and whether a hidden row id tells the row from all others.
pub static TID_OF_KEY: Scalar = of_session("tid of key", TID, |call| {
    call.rows(true, |values| {
        let [Datum::Bytea(key), Datum::Int8(table), Datum::Bool(is_row_id)] = values else {
            return Err(Error::internal("the tid of what is no key"));
        };
        let row_id = if *is_row_id { KeyReader::new(key).i64(false)? } else { None };
        let number = match row_id {
            Some(id) if (0..HANDED_OUT.start).contains(&id) => id,
            _ => hand_out(call, Row { table: *table, key: key.to_vec() })?,
        };
        Ok(Datum::Text(format!("({},{})", number >> 16, number & 0xffff).into()))
    })
});

/// Of a `tid`, and whether the table has hidden row ids. Bytes that are not the text of a `tid` are a key already.
pub static KEY_OF_TID: Scalar = of_session("key of tid", SqlType::Bytea, |call| {
    call.rows(true, |values| {
        Ok(match number_in(&values[0]) {
            None => values[0].clone(),
            Some(number) if !HANDED_OUT.contains(&number) && values[1] == Datum::Bool(true) => {
                let mut key = Vec::new();
                encode::row_id_key(number, &mut key);
                key.into()
            }
            Some(number) => numbered_row(call, number)?.key.into(),
        })
    })
});

/// The `tableoid` of the row that a `tid` was handed out for; otherwise NULL.
pub static TABLE_OF_TID: Scalar = of_session("table of tid", OID, |call| {
    call.rows(true, |values| match number_in(&values[0]).filter(|number| HANDED_OUT.contains(number)) {
        Some(number) => Ok(Datum::Int8(numbered_row(call, number)?.table)),
        None => Ok(Datum::Null),
    })
});

/// A column of a key. The further arguments are NULLs of the key's types, up to that column.
pub static COLUMN_OF_KEY: Scalar = typed_entry("column of key", &[], SqlType::Unknown, false, |call| {
    call.rows(false, |values| {
        let Datum::Bytea(key) = &values[0] else { return Ok(Datum::Null) };
        let mut reader = KeyReader::new(key);
        // No row has a key that cannot be read, and NULL finds none.
        Ok(call.types[1..]
            .iter()
            .try_fold(Datum::Null, |_, ty| encode::read_key(&mut reader, *ty, false))
            .unwrap_or(Datum::Null))
    })
});

/// The key of a row, from the columns of its primary key.
pub static KEY_OF_COLUMNS: Scalar = typed_entry("key of columns", &[], SqlType::Bytea, true, |call| {
    call.rows(true, |values| {
        let mut key = Vec::new();
        for (value, ty) in values.iter().zip(call.types) {
            encode::push_key(&mut key, value, *ty, false)?;
        }
        Ok(key.into())
    })
});

/// `xmin`: a hash of a row's values. The first argument says whether a row of NULLs is no row, as after an outer join.
pub static ROW_VERSION: Scalar = typed_entry("row version", &[], OID, false, |call| {
    call.rows(false, |values| {
        if values[0] == Datum::Bool(true) && values[1..].iter().all(Datum::is_null) {
            return Ok(Datum::Null);
        }
        let hash = values.iter().zip(call.types).skip(1).fold(0_u64, |hash, (value, ty)| match value {
            Datum::Null => hash64(!hash, &[]),
            _ => hash64(hash, text::format(value, *ty, FormatSettings::default().lossless()).as_bytes()),
        });
        // It fits an `integer`, and is none of the three numbers that PostgreSQL reserves.
        Ok(Datum::Int8(((hash >> 33) as i64).max(3)))
    })
});

/// `age(xmin)`. It fails only when it meets a row, so that a migration passes on an empty table.
pub static AGE_OF_VERSION: Scalar = typed_entry("age of row version", &[OID], SqlType::Int4, true, |call| {
    call.rows(true, |_| Err(unordered_versions()))
});

/// 0A000
pub fn unordered_versions() -> Error {
    Error::unsupported("xmin as the number or the age of a transaction")
        .with_detail("Here xmin is a hash of the row's values, which only tells whether they have changed.")
}

/// The 48 bits of `(block,offset)`.
pub fn tid_number(text: &str) -> Option<i64> {
    let (block, offset) = text.trim_ascii().strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    Some(
        (i64::from(block.trim_ascii().parse::<u32>().ok()?) << 16)
            | i64::from(offset.trim_ascii().parse::<u16>().ok()?),
    )
}

pub(super) fn asks_session(function: &Scalar) -> bool {
    [&TID_OF_KEY, &KEY_OF_TID, &TABLE_OF_TID].into_iter().any(|own| std::ptr::eq(own, function))
}

const fn of_session(
    name: &'static str,
    result: SqlType,
    typed: fn(&TypedCall<'_>) -> Result<Value>,
) -> Scalar {
    Scalar { volatility: Volatility::Stable, ..typed_entry(name, &[], result, true, typed) }
}

/// A key begins with a tag, and so never with a parenthesis.
fn number_in(value: &Datum) -> Option<i64> {
    match value {
        Datum::Text(text) => tid_number(text),
        Datum::Bytea(bytes) => tid_number(std::str::from_utf8(bytes).ok()?),
        _ => None,
    }
}

/// Errors: 53200.
fn hand_out(call: &TypedCall<'_>, row: Row) -> Result<i64> {
    let running = running(call.context)?;
    let mut numbered = lock(&running.row_numbers.0);
    if numbered.txn != running.txn {
        *numbered = Numbered { txn: running.txn, ..Numbered::default() };
    }
    // Numbers are hashes, so a row keeps its number, and one from another session is unknown here. The offset is never 0.
    let mut hash = row.table as u64;
    loop {
        hash = hash64(hash, &row.key);
        let number = HANDED_OUT.start | (hash >> 18) as i64 | 1;
        match numbered.rows.get(&number) {
            Some(known) if *known == row => return Ok(number),
            Some(_) => {}
            None => {
                numbered.byte_count += row.key.len() + 2 * size_of::<Row>();
                call.context.governor.check_held(numbered.byte_count)?;
                numbered.rows.insert(number, row);
                return Ok(number);
            }
        }
    }
}

/// Errors: 55000.
fn numbered_row(call: &TypedCall<'_>, number: i64) -> Result<Row> {
    let row = lock(&running(call.context)?.row_numbers.0).rows.get(&number).cloned();
    row.ok_or_else(|| {
        Error::new(
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "this session does not know the row of this ctid",
        )
        .with_hint("Use a ctid from a cursor in the transaction that fetched it.")
    })
}
