//! Lists. Their places have no gaps, so an index is a point read; a change in the middle moves the shorter side.

use super::prelude::*;
use crate::keyspace::inconsistent;
use std::ops::Range;

pub(super) const COMMANDS: &[Command] = &commands! {
    "lindex", 2, Read, index;
    "linsert", 4, Write, insert;
    "lpos", 2.., Read, position;
    "lpush", 2.., Write, push_all(End::First, true);
    "lpushx", 2.., Write, push_all(End::First, false);
    "lrange", 3, Read, range;
    "lrem", 3, Write, remove;
    "lset", 3, Write, set;
    "ltrim", 3, Write, trim;
    "rpush", 2.., Write, push_all(End::Last, true);
    "rpushx", 2.., Write, push_all(End::Last, false);
};

const INSERT: &str = "INSERT INTO redis.lists VALUES ($1, $2, $3, $4)";
const UPDATE: &str = "UPDATE redis.lists SET value = $4 WHERE db = $1 AND key = $2 AND place = $3";
const POP: &str = "DELETE FROM redis.lists WHERE db = $1 AND key = $2 AND place = $3 RETURNING value";
const DELETE: &str = "DELETE FROM redis.lists WHERE db = $1 AND key = $2 AND place >= $3 AND place < $4";
const SELECT: &str =
    "SELECT value FROM redis.lists WHERE db = $1 AND key = $2 AND place >= $3 AND place < $4 ORDER BY place";
const SEARCH: [&str; 2] = [
    "SELECT place FROM redis.lists WHERE db = $1 AND key = $2 AND place >= $3 AND place < $4 AND value = $5 ORDER BY place LIMIT $6",
    "SELECT place FROM redis.lists WHERE db = $1 AND key = $2 AND place >= $3 AND place < $4 AND value = $5 ORDER BY place DESC LIMIT $6",
];

/// Left and right of a list; lowest and highest of a sorted set.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum End {
    First,
    Last,
}

impl End {
    pub(super) fn last_if(is_last: bool) -> End {
        if is_last { End::Last } else { End::First }
    }

    pub(super) fn choose<T>(self, first: T, last: T) -> T {
        if self == End::First { first } else { last }
    }

    /// The indexes of so many elements at this end.
    fn indexes(self, list: &Object, count: i64) -> Range<i64> {
        self.choose(0..count, list.length - count..list.length)
    }
}

fn places(list: &Object, indexes: Range<i64>) -> [Datum; 2] {
    [Int8(list.head + indexes.start), Int8(list.head + indexes.end)]
}

pub(super) async fn read(txn: &mut Txn<'_>, list: &Object, indexes: Range<i64>) -> Step<Vec<Bytes>> {
    Ok(txn.run(SELECT, &list.key, &places(list, indexes)).await?.rows.iter().map(|it| it.bytes(0)).collect())
}

pub(super) async fn push(txn: &mut Txn<'_>, list: &mut Object, end: End, values: &[Bytes]) -> Step {
    for value in values {
        txn.run(INSERT, &list.key, &[Int8(list.head + end.choose(-1, list.length)), bytea(value)]).await?;
        list.head -= end.choose(1, 0);
        list.length += 1;
    }
    Ok(())
}

/// The outermost comes first.
pub(super) async fn pop(txn: &mut Txn<'_>, list: &mut Object, end: End, count: i64) -> Step<Vec<Bytes>> {
    let mut values = Vec::new();
    for _ in 0..count.min(list.length) {
        let rows = txn.run(POP, &list.key, &[Int8(list.head + end.choose(0, list.length - 1))]).await?.rows;
        values.push(rows.first().ok_or_else(inconsistent)?.bytes(0));
        list.head += end.choose(1, 0);
        list.length -= 1;
    }
    Ok(values)
}

/// The indexes of up to `count` occurrences among the `depth` elements at an end.
async fn search(
    txn: &mut Txn<'_>,
    list: &Object,
    value: &Bytes,
    (end, depth): (End, i64),
    count: i64,
) -> Step<Vec<i64>> {
    let params = [
        places(list, end.indexes(list, depth.min(list.length))),
        [bytea(value), Int8(count.min(list.length))],
    ];
    let rows = txn.run(SEARCH[end as usize], &list.key, params.as_flattened()).await?.rows;
    Ok(rows.iter().map(|it| it.integer(0) - list.head).collect())
}

fn unlimited_if_zero(count: i64) -> i64 {
    if count == 0 { i64::MAX } else { count.saturating_abs() }
}

async fn push_all(txn: &mut Txn<'_>, mut args: Args<'_>, end: End, creates: bool) -> Answer {
    let mut list = txn.open(args.word()?, Kind::List).await?;
    if creates || list.length > 0 {
        push(txn, &mut list, end, args.rest).await?;
        txn.save(&list, end.choose("lpush", "rpush"));
    }
    Ok(list.length.into())
}

async fn range(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let list = txn.open(args.word()?, Kind::List).await?;
    read(txn, &list, index_range(args.integer()?, args.integer()?, list.length)).await.map(Reply::array)
}

async fn index(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (list, at) = (txn.open(args.word()?, Kind::List).await?, args.integer()?);
    Ok(read(txn, &list, index_range(at, at, list.length)).await?.pop().into())
}

async fn set(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (list, at) = (txn.typed(args.word()?, Kind::List).await?.ok_or(NO_KEY)?, args.integer()?);
    let at = index_range(at, at, list.length).next().ok_or(refused("ERR index out of range"))?;
    txn.run(UPDATE, &list.key, &[Int8(list.head + at), bytea(args.word()?)]).await?.expect_count(1)?;
    txn.save(&list, args.name);
    Ok(OK)
}

async fn trim(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let list = txn.open(args.word()?, Kind::List).await?;
    let kept = index_range(args.integer()?, args.integer()?, list.length);
    for cut in [0..kept.start, kept.end..list.length] {
        if let count @ 1.. = cut.end - cut.start {
            txn.run(DELETE, &list.key, &places(&list, cut)).await?.expect_count(count)?;
        }
    }
    txn.save(&Object { head: list.head + kept.start, length: kept.end - kept.start, ..list }, args.name);
    Ok(OK)
}

async fn insert(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, is_after, pivot, value) =
        (args.word()?, args.either("before", "after")?, args.word()?, args.word()?);
    let Some(mut list) = txn.typed(key, Kind::List).await? else { return Ok(Reply::Integer(0)) };
    let Some(at) = search(txn, &list, pivot, (End::First, i64::MAX), 1).await?.pop() else {
        return Ok(Reply::Integer(-1));
    };
    let before = at + i64::from(is_after);
    let after = list.length - before;
    let end = End::last_if(after < before);
    let mut moved = pop(txn, &mut list, end, before.min(after)).await?;
    moved.push(value.clone());
    moved.reverse();
    push(txn, &mut list, end, &moved).await?;
    txn.save(&list, args.name);
    Ok(list.length.into())
}

async fn remove(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (mut list, count) = (txn.open(args.word()?, Kind::List).await?, args.integer()?);
    let mut found =
        search(txn, &list, args.word()?, (End::last_if(count < 0), i64::MAX), unlimited_if_zero(count))
            .await?;
    found.sort_unstable();
    let Some((first, last)) = found.first().zip(found.last()) else { return Ok(Reply::Integer(0)) };
    let length = list.length;
    let end = End::last_if(length - first <= *last);
    let popped = pop(txn, &mut list, end, end.choose(last + 1, length - first)).await?;
    let stays = |depth: i64| found.binary_search(&end.choose(depth, length - 1 - depth)).is_err();
    let moved: Vec<_> =
        popped.into_iter().enumerate().rev().filter(|it| stays(it.0 as i64)).map(|it| it.1).collect();
    push(txn, &mut list, end, &moved).await?;
    txn.save(&list, args.name);
    Ok(found.len().into())
}

async fn position(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... \
        or use negative to start from the end of the list";
    let (key, value, mut rank, mut count, mut depth) = (args.word()?, args.word()?, 1, None, 0);
    while let Some(option) = args.keyword() {
        match &*option {
            "rank" => rank = args.at_least(-i64::MAX, "ERR value is out of range")?,
            "count" => count = Some(args.at_least(0, "ERR COUNT can't be negative")?),
            "maxlen" => depth = args.at_least(0, "ERR MAXLEN can't be negative")?,
            _ => return Err(SYNTAX),
        }
    }
    ensure(rank != 0, refused(ZERO_RANK))?;
    let (list, skipped) = (txn.open(key, Kind::List).await?, rank.abs() - 1);
    let wanted = count.map_or(1, unlimited_if_zero).saturating_add(skipped);
    let found = search(txn, &list, value, (End::last_if(rank < 0), unlimited_if_zero(depth)), wanted).await?;
    let mut found = found.into_iter().skip(skipped as usize);
    Ok(if count.is_some() { Reply::array(found) } else { found.next().into() })
}
