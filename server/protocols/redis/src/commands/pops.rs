//! Takes elements from the ends of lists and sorted sets, at once or when there are some.

use super::lists::{self, End};
use super::members::{self, Member};
use super::prelude::*;
use super::sorted_ranges::Selection;

pub(super) const COMMANDS: &[Command] = &commands! {
    "blmove", 5, Blocking, move_element(true);
    "blmpop", 4.., Blocking, pop_many(Kind::List, true);
    "blpop", 2.., Blocking, pop_or_block(Kind::List, End::First);
    "brpop", 2.., Blocking, pop_or_block(Kind::List, End::Last);
    "brpoplpush", 3, Blocking, move_element(true);
    "bzmpop", 4.., Blocking, pop_many(Kind::SortedSet, true);
    "bzpopmax", 2.., Blocking, pop_or_block(Kind::SortedSet, End::Last);
    "bzpopmin", 2.., Blocking, pop_or_block(Kind::SortedSet, End::First);
    "lmove", 4, Write, move_element(false);
    "lmpop", 3.., Write, pop_many(Kind::List, false);
    "lpop", 1.., Write, pop_list(End::First);
    "rpop", 1.., Write, pop_list(End::Last);
    "rpoplpush", 2, Write, move_element(false);
    "zmpop", 3.., Write, pop_many(Kind::SortedSet, false);
    "zpopmax", 1.., Write, pop_sorted(End::Last);
    "zpopmin", 1.., Write, pop_sorted(End::First);
};

/// The first key that exists. With a timeout, it blocks instead of returning `None`.
async fn source(
    txn: &mut Txn<'_>,
    keys: &[Bytes],
    kind: Kind,
    timeout_ms: Option<u64>,
) -> Step<Option<Object>> {
    for key in keys {
        match txn.find(key).await? {
            Some(object) if object.kind == kind => return Ok(Some(object)),
            Some(_) if !txn.is_retry => return Err(WRONG_TYPE),
            _ => {}
        }
    }
    timeout_ms.map_or(Ok(None), |timeout_ms| {
        Err(Fault::Blocked(Block { keys: keys.to_vec(), timeout_ms, retry: None }))
    })
}

async fn take_values(txn: &mut Txn<'_>, mut list: Object, end: End, count: i64) -> Step<Vec<Bytes>> {
    let values = lists::pop(txn, &mut list, end, count).await?;
    if count > 0 {
        txn.save(&list, end.choose("lpop", "rpop"));
    }
    Ok(values)
}

async fn take_members(txn: &mut Txn<'_>, set: Object, end: End, count: i64) -> Step<Vec<Member>> {
    let found = Selection::first(count.min(set.length), end == End::Last).read(txn, &set).await?;
    members::remove(txn, set, &members::names(&found), end.choose("zpopmin", "zpopmax")).await?;
    Ok(found)
}

async fn pop_list(txn: &mut Txn<'_>, mut args: Args<'_>, end: End) -> Answer {
    let (key, count) = (args.word()?, args.count()?);
    Ok(match (txn.typed(key, Kind::List).await?, count) {
        (None, None) => Reply::Null,
        (None, Some(_)) => Reply::NullArray,
        (Some(list), None) => take_values(txn, list, end, 1).await?.pop().into(),
        (Some(list), Some(count)) => Reply::array(take_values(txn, list, end, count).await?),
    })
}

async fn pop_sorted(txn: &mut Txn<'_>, mut args: Args<'_>, end: End) -> Answer {
    let (key, count) = (args.word()?, args.count()?);
    let set = txn.open(key, Kind::SortedSet).await?;
    let found = take_members(txn, set, end, count.unwrap_or(1)).await?;
    Ok(if count.is_some() {
        members::reply(&found, true)
    } else {
        Reply::array(found.iter().flat_map(Member::pair))
    })
}

async fn pop_or_block(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind, end: End) -> Answer {
    let timeout_ms = args.last_timeout_ms()?;
    let object = source(txn, args.rest, kind, Some(timeout_ms)).await?.ok_or(NO_KEY)?;
    let mut items = vec![Reply::from(&object.key)];
    match kind {
        Kind::List => items.push(take_values(txn, object, end, 1).await?.pop().into()),
        _ => items.extend(take_members(txn, object, end, 1).await?.iter().flat_map(Member::pair)),
    }
    Ok(Reply::Array(items))
}

async fn pop_many(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind, blocks: bool) -> Answer {
    let (timeout_ms, keys) = (blocks.then(|| args::timeout_ms(args.word()?)).transpose()?, args.keys()?);
    let end = End::last_if(if kind == Kind::List {
        args.either("left", "right")?
    } else {
        args.either("min", "max")?
    });
    let count = if args.flag("count") { args.at_least(1, "ERR count should be greater than 0")? } else { 1 };
    args.end()?;
    let Some(object) = source(txn, keys, kind, timeout_ms).await? else { return Ok(Reply::NullArray) };
    let key = object.key.clone();
    let items = match kind {
        Kind::List => Reply::array(take_values(txn, object, end, count).await?),
        _ => Reply::array(
            take_members(txn, object, end, count).await?.iter().map(|it| Reply::array(it.pair())),
        ),
    };
    Ok(Reply::pair(key, items))
}

async fn move_element(txn: &mut Txn<'_>, mut args: Args<'_>, blocks: bool) -> Answer {
    let timeout_ms = blocks.then(|| args.last_timeout_ms()).transpose()?;
    let (from, to) = (args.word()?, args.word()?);
    let [out, into] = match args.rest {
        [] => [End::Last, End::First],
        _ => [args.either("left", "right")?, args.either("left", "right")?].map(End::last_if),
    };
    let Some(mut list) = source(txn, std::slice::from_ref(from), Kind::List, timeout_ms).await? else {
        return Ok(Reply::Null);
    };
    let mut other = txn.open(to, Kind::List).await?;
    let mut values = lists::pop(txn, &mut list, out, 1).await?;
    let target = if from == to { &mut list } else { &mut other };
    lists::push(txn, target, into, &values).await?;
    txn.save(target, into.choose("lpush", "rpush"));
    txn.save(&list, out.choose("lpop", "rpop"));
    Ok(values.pop().into())
}
