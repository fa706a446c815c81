//! Strings and counters. A string is stored in its key's row.

use super::expiry::set_expiry;
use super::prelude::*;
use crate::limits::{LCS_CELL_COUNT_MAX, VALUE_BYTES_MAX};

pub(super) const COMMANDS: &[Command] = &commands! {
    "append", 2, Write, append;
    "decr", 1, Write, increment(-1);
    "decrby", 2, Write, increment(-1);
    "get", 1, Read, get;
    "getdel", 1, Write, get_delete;
    "getex", 1.., Write, get_expiring;
    "getrange", 3, Read, get_range;
    "getset", 2, Write, set;
    "incr", 1, Write, increment(1);
    "incrby", 2, Write, increment(1);
    "incrbyfloat", 2, Write, increment_float;
    "lcs", 2.., Read, common_subsequence;
    "mget", 1.., Read, get_many;
    "mset", 2.., Write, set_many;
    "msetnx", 2.., Write, set_new;
    "psetex", 3, Write, set_expiring(1);
    "set", 2.., Write, set;
    "setex", 3, Write, set_expiring(1000);
    "setnx", 2, Write, set_new;
    "setrange", 3, Write, set_range;
    "strlen", 1, Read, length;
    "substr", 3, Read, get_range;
};

async fn get(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    Ok(txn.typed(args.word()?, Kind::String).await?.map(|it| it.value).into())
}

async fn get_many(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let mut values = Vec::new();
    for key in args.rest {
        values.push(txn.find(key).await?.filter(|it| it.kind == Kind::String).map(|it| it.value));
    }
    Ok(Reply::array(values))
}

async fn get_delete(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let value = get(txn, args).await?;
    super::keys::delete(txn, &args.rest[0]).await.map(|_| value)
}

async fn get_expiring(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let key = args.word()?;
    let change = match args.keyword().as_deref() {
        None => None,
        Some("persist") => Some(None),
        Some(option) => Some(Some(expiry_option(option, &mut args, txn.now_ms)?)),
    };
    args.end()?;
    let Some(object) = txn.typed(key, Kind::String).await? else { return Ok(Reply::Null) };
    if let Some(at_ms) = change.filter(|it| *it != object.expires_ms) {
        set_expiry(txn, object.clone(), at_ms).await?;
    }
    Ok(object.value.into())
}

fn expiry_option(option: &str, args: &mut Args<'_>, now_ms: i64) -> Step<i64> {
    match option {
        "ex" => args.expiry(1, 1000, now_ms),
        "px" => args.expiry(1, 1, now_ms),
        "exat" => args.expiry(1, 1000, 0),
        "pxat" => args.expiry(1, 1, 0),
        _ => Err(SYNTAX),
    }
}

pub(super) async fn store(txn: &mut Txn<'_>, key: &Bytes, value: &Bytes, expires_ms: Option<i64>) -> Step {
    if txn.is_past(expires_ms) {
        return super::keys::delete(txn, key).await.map(drop);
    }
    if txn.upsert_string(key, value, expires_ms).await? {
        return Ok(());
    }
    let object = Object { value: value.clone(), expires_ms, ..txn.overwrite(key, Kind::String).await? };
    txn.save(&object, "set");
    Ok(())
}

async fn set(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, value) = (args.word()?, args.word()?);
    let (mut must_exist, mut gets, mut keeps_expiry, mut expiry) = (None, args.name == "getset", false, None);
    while let Some(option) = args.keyword() {
        match &*option {
            "nx" if must_exist != Some(true) => must_exist = Some(false),
            "xx" if must_exist != Some(false) => must_exist = Some(true),
            "get" => gets = true,
            "keepttl" if expiry.is_none() => keeps_expiry = true,
            _ if keeps_expiry || expiry.is_some() => return Err(SYNTAX),
            _ => expiry = Some(expiry_option(&option, &mut args, txn.now_ms)?),
        }
    }
    let old = match gets {
        true => txn.typed(key, Kind::String).await?,
        false if must_exist.is_some() || keeps_expiry => txn.find(key).await?,
        false => None,
    };
    let is_allowed = must_exist.is_none_or(|it| it == old.is_some());
    if is_allowed {
        let kept = old.as_ref().filter(|_| keeps_expiry).and_then(|it| it.expires_ms);
        store(txn, key, value, expiry.or(kept)).await?;
        expiry.filter(|it| *it > txn.now_ms).inspect(|_| txn.notify('g', "expire", key));
    }
    Ok(if gets { old.map(|it| it.value).into() } else { is_allowed.then_some(OK).into() })
}

async fn set_expiring(txn: &mut Txn<'_>, mut args: Args<'_>, unit_ms: i64) -> Answer {
    let (key, at_ms) = (args.word()?, args.expiry(1, unit_ms, txn.now_ms)?);
    store(txn, key, args.word()?, Some(at_ms)).await?;
    txn.notify('g', "expire", key);
    Ok(OK)
}

async fn set_many(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    for [key, value] in args.pairs()? {
        store(txn, key, value, None).await?;
    }
    Ok(OK)
}

async fn set_new(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    for [key, _] in args.pairs()? {
        if txn.find(key).await?.is_some() {
            return Ok(false.into());
        }
    }
    set_many(txn, args).await.map(|_| true.into())
}

async fn length(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    Ok(txn.open(args.word()?, Kind::String).await?.value.len().into())
}

/// Unlike in a list, an end before the first item means the first item.
pub(super) fn string_range(first: i64, last: i64, length: usize) -> std::ops::Range<usize> {
    let length = length as i64;
    let range = if last < first && first < 0 { 0..0 } else { index_range(first, last.max(-length), length) };
    range.start as usize..range.end as usize
}

async fn get_range(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, first, last) = (args.word()?, args.integer()?, args.integer()?);
    let value = txn.open(key, Kind::String).await?.value;
    Ok(Reply::Bulk(value[string_range(first, last, value.len())].into()))
}

/// Writes into a string, which grows with zeros. Replies with its length.
pub(super) fn patch(txn: &mut Txn<'_>, object: Object, at: usize, bytes: &[u8], event: &str) -> Answer {
    let length = object.value.len().max(at + bytes.len());
    ensure(
        length <= VALUE_BYTES_MAX,
        refused("ERR string exceeds maximum allowed size (proto-max-bulk-len)"),
    )?;
    txn.charge(length - object.value.len())?;
    let mut value = vec![0; length];
    value[..object.value.len()].copy_from_slice(&object.value);
    value[at..][..bytes.len()].copy_from_slice(bytes);
    txn.save(&Object { value: value.into(), ..object }, event);
    Ok(length.into())
}

async fn append(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let object = txn.open(args.word()?, Kind::String).await?;
    let end = object.value.len();
    patch(txn, object, end, args.word()?, args.name)
}

async fn set_range(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, at, bytes) = (args.word()?, args.at_least(0, "ERR offset is out of range")?, args.word()?);
    let object = txn.open(key, Kind::String).await?;
    if bytes.is_empty() {
        Ok(object.value.len().into())
    } else {
        patch(txn, object, at as usize, bytes, args.name)
    }
}

async fn counter(txn: &mut Txn<'_>, key: &Bytes) -> Step<Object> {
    Ok(txn
        .typed(key, Kind::String)
        .await?
        .unwrap_or_else(|| Object { value: (*b"0").into(), ..Object::new(key, Kind::String) }))
}

async fn increment(txn: &mut Txn<'_>, mut args: Args<'_>, sign: i64) -> Answer {
    let key = args.word()?;
    let step = if args.rest.is_empty() { sign } else { args.integer()?.checked_mul(sign).ok_or(OVERFLOW)? };
    let object = counter(txn, key).await?;
    let sum = args::integer(&object.value).ok_or(NOT_INTEGER)?.checked_add(step).ok_or(OVERFLOW)?;
    txn.save(&Object { value: sum.to_string().as_bytes().into(), ..object }, "incrby");
    Ok(sum.into())
}

async fn increment_float(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let object = counter(txn, args.word()?).await?;
    let value = decimal_sum(args::float(&object.value).ok_or(NOT_FLOAT)?, args.float()?)?;
    txn.save(&Object { value: value.clone(), ..object }, args.name);
    Ok(value.into())
}

/// Rounded to the decimals of the operands, so that 0.1 + 0.2 is 0.3, as with Redis's wider floats.
pub(super) fn decimal_sum(left: f64, right: f64) -> Step<Bytes> {
    let decimals = |it: f64| it.to_string().split_once('.').map_or(0, |it| it.1.len());
    let rounded = format!("{:.*}", decimals(left).max(decimals(right)).min(17), left + right);
    let sum = rounded.parse().ok().filter(|it: &f64| it.is_finite());
    // Adding zero removes the sign of a zero.
    Ok((sum.ok_or(refused("ERR increment would produce NaN or Infinity"))? + 0.0)
        .to_string()
        .as_bytes()
        .into())
}

async fn common_subsequence(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let left = txn.open(args.word()?, Kind::String).await?.value;
    let right = txn.open(args.word()?, Kind::String).await?.value;
    let (mut wants_length, mut wants_indexes, mut with_lengths, mut least) = (false, false, false, 0);
    while let Some(option) = args.keyword() {
        match &*option {
            "len" if !wants_indexes => wants_length = true,
            "idx" if !wants_length => wants_indexes = true,
            "withmatchlen" => with_lengths = true,
            "minmatchlen" => least = args.integer()?,
            _ => return Err(SYNTAX),
        }
    }
    let cell_count = (left.len() + 1) * (right.len() + 1);
    ensure(cell_count <= LCS_CELL_COUNT_MAX, refused("ERR the strings are too long for LCS"))?;
    txn.charge(2 * cell_count)?;
    let common = common_indexes(&left, &right);
    if !wants_indexes {
        return Ok(if wants_length {
            common.len().into()
        } else {
            Reply::Bulk(common.iter().rev().map(|it| left[it[0]]).collect())
        });
    }
    let runs = common.chunk_by(|later, earlier| *later == earlier.map(|it| it + 1));
    let matches = runs.filter(|run| run.len() as i64 >= least).map(|run| {
        let ranges = run[0].map(|last| Reply::pair(last + 1 - run.len(), last));
        Reply::array(ranges.into_iter().chain(with_lengths.then(|| run.len().into())))
    });
    Ok(Reply::record([("matches", Reply::array(matches)), ("len", common.len().into())]))
}

/// Where the bytes of a longest common subsequence are in both strings, the last first.
fn common_indexes(left: &[u8], right: &[u8]) -> Vec<[usize; 2]> {
    let width = right.len() + 1;
    let mut lengths = vec![0u16; (left.len() + 1) * width];
    for (row, a) in left.iter().enumerate() {
        for (column, b) in right.iter().enumerate() {
            let at = row * width + column;
            lengths[at + width + 1] =
                if a == b { lengths[at] + 1 } else { lengths[at + 1].max(lengths[at + width]) };
        }
    }
    let (mut row, mut column, mut common) = (left.len(), right.len(), Vec::new());
    while row > 0 && column > 0 {
        if left[row - 1] == right[column - 1] {
            (row, column) = (row - 1, column - 1);
            common.push([row, column]);
        } else if lengths[(row - 1) * width + column] > lengths[row * width + column - 1] {
            row -= 1;
        } else {
            column -= 1;
        }
    }
    common
}
