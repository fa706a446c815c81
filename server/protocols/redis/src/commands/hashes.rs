//! The commands that only hashes have.

use super::members::{self, Member};
use super::prelude::*;

pub(super) const COMMANDS: &[Command] = &commands! {
    "hgetall", 1, Read, all(|it| Reply::Map(it.iter().map(Member::pair).collect()));
    "hincrby", 3, Write, increment;
    "hincrbyfloat", 3, Write, increment_float;
    "hkeys", 1, Read, all(|it| members::reply(it, false));
    "hmset", 3.., Write, set;
    "hset", 3.., Write, set;
    "hsetnx", 3, Write, set_new;
    "hvals", 1, Read, all(|it| Reply::array(it.iter().map(Member::bytes)));
};

async fn all(txn: &mut Txn<'_>, mut args: Args<'_>, show: fn(&[Member]) -> Reply) -> Answer {
    let object = txn.open(args.word()?, Kind::Hash).await?;
    Ok(show(&members::all(txn, &object).await?))
}

/// Returns the number of new fields.
async fn put(txn: &mut Txn<'_>, mut object: Object, pairs: &[[Bytes; 2]], event: &str) -> Step<i64> {
    let before = object.length;
    for [field, value] in pairs {
        if txn.may_upsert {
            members::upsert(txn, &mut object, field, bytea(value)).await?;
        } else if !members::insert(txn, &mut object, field, bytea(value)).await? {
            members::update(txn, &object, field, bytea(value)).await?;
        }
    }
    txn.save(&object, event);
    Ok(object.length - before)
}

async fn set(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let object = txn.open(args.word()?, Kind::Hash).await?;
    let added = put(txn, object, args.pairs()?, "hset").await?;
    Ok(if args.name == "hmset" { OK } else { added.into() })
}

async fn set_new(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let mut object = txn.open(args.word()?, Kind::Hash).await?;
    let is_new = members::insert(txn, &mut object, args.word()?, bytea(args.word()?)).await?;
    if is_new {
        txn.save(&object, "hset");
    }
    Ok(is_new.into())
}

async fn increment(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, field, step) = (args.word()?, args.word()?, args.integer()?);
    let object = txn.open(key, Kind::Hash).await?;
    let old = members::get(txn, &object, field).await?.map_or(Some(0), |it| args::integer(&it.bytes()));
    let sum = old.ok_or(refused("ERR hash value is not an integer"))?.checked_add(step).ok_or(OVERFLOW)?;
    put(txn, object, &[[field.clone(), sum.to_string().as_bytes().into()]], args.name).await?;
    Ok(sum.into())
}

async fn increment_float(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, field, step) = (args.word()?, args.word()?, args.float()?);
    ensure(step.is_finite(), refused("ERR value is NaN or Infinity"))?;
    let object = txn.open(key, Kind::Hash).await?;
    let old = members::get(txn, &object, field).await?.map_or(Some(0.0), |it| args::float(&it.bytes()));
    let sum = super::strings::decimal_sum(old.ok_or(refused("ERR hash value is not a float"))?, step)?;
    put(txn, object, &[[field.clone(), sum.clone()]], args.name).await?;
    Ok(sum.into())
}
