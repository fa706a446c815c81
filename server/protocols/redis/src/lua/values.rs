//! Redis's conversions between replies and Lua's values, under RESP 2.

use super::{Link, failure};
use crate::Bytes;
use crate::limits::ITEM_BYTES;
use crate::reply::{Reply, float_text};
use mlua::{Lua, Table, Value};
use std::collections::BTreeMap;
use std::ffi::c_void;

const REPLY_DEPTH_MAX: usize = 64;
/// A larger result is measured before it is converted.
const UNMEASURED_BYTES_MAX: usize = 64 << 10;

pub(super) fn number_of(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(whole) => Some(whole as f64),
        Value::Number(number) => Some(number),
        _ => None,
    }
}

/// The number as an integer, if it is one that 64 bits hold.
pub(super) fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&number)).then_some(number as i64)
}

pub(super) fn list_of(lua: &Lua, words: &[Bytes]) -> mlua::Result<Table> {
    let list = lua.create_table_with_capacity(words.len(), 0)?;
    for (place, word) in words.iter().enumerate() {
        list.raw_seti(place + 1, lua.create_string(word)?)?;
    }
    Ok(list)
}

/// The words of a command, or why they are none.
pub(super) fn words_of(
    list: &Table,
    count: usize,
    mut bytes_left: usize,
) -> mlua::Result<Result<Vec<Bytes>, &'static str>> {
    let mut words = Vec::with_capacity(count);
    for place in 1..=count {
        let value = list.raw_get::<Value>(place)?;
        let word: Bytes = match (&value, number_of(&value)) {
            (Value::String(text), _) => text.as_bytes()[..].into(),
            (_, Some(number)) => {
                whole(number).map_or_else(|| float_text(number), |whole| whole.to_string()).as_bytes().into()
            }
            _ => return Ok(Err("ERR Command arguments must be strings or integers")),
        };
        // Lua may hold one string many times.
        bytes_left = bytes_left.checked_sub(word.len()).ok_or_else(|| failure("not enough memory"))?;
        words.push(word);
    }
    Ok(if words.is_empty() { Err("ERR a command needs a name") } else { Ok(words) })
}

pub(super) fn value_of(lua: &Lua, reply: &Reply) -> mlua::Result<Value> {
    let list = |items: &[Reply]| {
        let list = lua.create_table_with_capacity(items.len(), 0)?;
        items.iter().zip(1..).try_for_each(|(item, place)| list.raw_seti(place, value_of(lua, item)?))?;
        Ok(Value::Table(list))
    };
    match reply {
        Reply::Status(text) => lua.create_table_from([("ok", &**text)]).map(Value::Table),
        Reply::Error(text) => lua.create_table_from([("err", &**text)]).map(Value::Table),
        Reply::Integer(number) => Ok(Value::Number(*number as f64)),
        Reply::Double(number) => lua.create_string(float_text(*number)).map(Value::String),
        Reply::Bulk(bytes) => lua.create_string(bytes).map(Value::String),
        Reply::Null | Reply::NullArray => Ok(Value::Boolean(false)),
        Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items) => list(items),
        Reply::Map(pairs) | Reply::Pairs(pairs) => list(pairs.as_flattened()),
        Reply::Streams(pairs) => {
            let streams = lua.create_table_with_capacity(pairs.len(), 0)?;
            pairs.iter().zip(1..).try_for_each(|(pair, place)| streams.raw_seti(place, list(pair)?))?;
            Ok(Value::Table(streams))
        }
    }
}

/// A script's result. `None` if it is too large or too deep.
pub(super) fn reply_of(value: &Value, link: &Link) -> mlua::Result<Option<Reply>> {
    let bytes_max = link.memory_bytes_max.get();
    let within = |mut bytes_left: usize| convert(value, REPLY_DEPTH_MAX, &mut bytes_left, link);
    if let Some(reply) = within(bytes_max.min(UNMEASURED_BYTES_MAX))? {
        return Ok(Some(reply));
    }
    // A few tables that refer to each other many times can stand for a reply that is far beyond the limit.
    match least_bytes(value, REPLY_DEPTH_MAX, &mut BTreeMap::new(), link)? {
        Some(byte_count) if byte_count <= bytes_max => within(bytes_max),
        _ => Ok(None),
    }
}

/// A lower bound of a reply's size, for which each table is read once. `None` if it is too deep.
fn least_bytes(
    value: &Value,
    depth_left: usize,
    measured: &mut BTreeMap<*const c_void, usize>,
    link: &Link,
) -> mlua::Result<Option<usize>> {
    link.spend(1)?;
    let table = match value {
        Value::String(text) => return Ok(Some(ITEM_BYTES + text.as_bytes().len())),
        Value::Table(table) => table,
        _ => return Ok(Some(ITEM_BYTES)),
    };
    if let Some(byte_count) = measured.get(&table.to_pointer()) {
        return Ok(Some(*byte_count));
    }
    let mut byte_count = ITEM_BYTES;
    // The items of a table that stands for an error or a status are not sent.
    if !(table.raw_get::<Value>("err")?.is_string() || table.raw_get::<Value>("ok")?.is_string()) {
        let Some(depth_left) = depth_left.checked_sub(1) else { return Ok(None) };
        for item in table.sequence_values::<Value>() {
            let Some(item_bytes) = least_bytes(&item?, depth_left, measured, link)? else { return Ok(None) };
            byte_count = byte_count.saturating_add(item_bytes);
        }
    }
    measured.insert(table.to_pointer(), byte_count);
    Ok(Some(byte_count))
}

/// An error reply, which begins with a code in capitals.
pub(super) fn error_reply(message: &str) -> Reply {
    let has_code = message
        .split_once(' ')
        .is_some_and(|(code, _)| !code.is_empty() && code.bytes().all(|byte| byte.is_ascii_uppercase()));
    Reply::Error(if has_code { message.to_owned() } else { format!("ERR {message}") }.into())
}

fn convert(
    value: &Value,
    depth_left: usize,
    bytes_left: &mut usize,
    link: &Link,
) -> mlua::Result<Option<Reply>> {
    link.spend(1)?;
    let mut take =
        |byte_count: usize| bytes_left.checked_sub(ITEM_BYTES + byte_count).map(|left| *bytes_left = left);
    let table = match value {
        Value::String(text) => {
            return Ok(take(text.as_bytes().len()).map(|()| Reply::Bulk(text.as_bytes()[..].into())));
        }
        Value::Boolean(true) => return Ok(take(0).map(|()| Reply::Integer(1))),
        Value::Table(table) => table,
        // C's conversion gives the least integer for a number that is out of range.
        other => {
            let integer = |number: f64| Reply::Integer(whole(number.trunc()).unwrap_or(i64::MIN));
            return Ok(take(0).map(|()| number_of(other).map_or(Reply::Null, integer)));
        }
    };
    for (field, kind) in [("err", Reply::Error as fn(_) -> Reply), ("ok", Reply::Status)] {
        if let Value::String(text) = table.raw_get(field)? {
            return Ok(take(text.as_bytes().len())
                .map(|()| kind(text.to_string_lossy().replace(['\r', '\n'], " ").into())));
        }
    }
    let is_typed = table.raw_get::<Value>("map")?.is_table() || table.raw_get::<Value>("set")?.is_table();
    if is_typed || number_of(&table.raw_get("double")?).is_some() {
        return Err(failure("ERR RESP 3 types are not supported in scripts"));
    }
    let Some(depth_left) = take(0).and(depth_left.checked_sub(1)) else { return Ok(None) };
    let mut items = Vec::new();
    for item in table.sequence_values::<Value>() {
        let Some(item) = convert(&item?, depth_left, bytes_left, link)? else { return Ok(None) };
        items.push(item);
    }
    Ok(Some(Reply::Array(items)))
}
