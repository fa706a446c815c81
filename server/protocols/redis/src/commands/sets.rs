//! The commands that only sets have.

use super::members;
use super::prelude::*;

pub(super) const COMMANDS: &[Command] = &commands! {
    "sadd", 2.., Write, add;
    "smembers", 1, Read, all;
    "smove", 3, Write, move_member;
    "spop", 1.., Write, pop;
};

async fn add(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let mut object = txn.open(args.word()?, Kind::Set).await?;
    let before = object.length;
    for name in args.rest {
        members::insert(txn, &mut object, name, Datum::Null).await?;
    }
    if object.length > before {
        txn.save(&object, "sadd");
    }
    Ok((object.length - before).into())
}

async fn all(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let object = txn.open(args.word()?, Kind::Set).await?;
    members::all(txn, &object).await.map(members::set_reply)
}

async fn move_member(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let Some(source) = txn.typed(args.word()?, Kind::Set).await? else { return Ok(false.into()) };
    let target = txn.open(&args.rest[0], Kind::Set).await?;
    let is_member = members::get(txn, &source, &args.rest[1]).await?.is_some();
    if is_member && source.key != target.key {
        members::remove(txn, source, &args.rest[1..], "srem").await?;
        add(txn, args).await?;
    }
    Ok(is_member.into())
}

async fn pop(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (object, count) = (txn.open(args.word()?, Kind::Set).await?, args.count()?);
    let mut chosen = members::sample(txn, &object, count.unwrap_or(1)).await?;
    members::remove(txn, object, &members::names(&chosen), args.name).await?;
    Ok(if count.is_some() { members::set_reply(chosen) } else { chosen.pop().map(|it| it.name).into() })
}
