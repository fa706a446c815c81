//! Commands on keys of any type, and PUBLISH, which commits with its transaction.

use super::prelude::*;
use crate::keyspace::short;
use crate::limits::DATABASE_COUNT;

pub(super) const COMMANDS: &[Command] = &commands! {
    "copy", 2.., Write, copy;
    "dbsize", 0, Read, size;
    "del", 1.., Write, delete_all;
    "exists", 1.., Read, exists;
    "flushall", 0..=1, Write, flush;
    "flushdb", 0..=1, Write, flush;
    "hlen", 1, Read, length(Kind::Hash);
    "llen", 1, Read, length(Kind::List);
    "memory", 1.., Read, usage;
    "move", 2, Write, move_to_database;
    "publish", 2, Leader, publish;
    "rename", 2, Write, rename(true);
    "renamenx", 2, Write, rename(false);
    "scard", 1, Read, length(Kind::Set);
    "touch", 1.., Read, exists;
    "type", 1, Read, type_name;
    "unlink", 1.., Write, delete_all;
    "xlen", 1, Read, length(Kind::Stream);
    "zcard", 1, Read, length(Kind::SortedSet);
};

/// What WATCH reads. Clients cannot send it.
pub(crate) static FINGERPRINTS: Command = commands!("watch", 0.., Leader, fingerprints;)[0];

const SAME_OBJECT: Fault = refused("ERR source and destination objects are the same");

async fn fingerprints(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let mut all = Vec::new();
    for key in args.rest {
        all.push(txn.find(key).await?.map(|it| it.fingerprint()));
    }
    Ok(Reply::array(all))
}

async fn publish(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    txn.check_privilege().await?;
    let (channel, mut count) = (args.word()?, 0usize);
    txn.hub.each_subscriber(channel, |_, _| count += 1);
    txn.effects.messages.push((channel.clone(), args.word()?.clone()));
    Ok(count.into())
}

/// Returns whether it existed.
pub(super) async fn delete(txn: &mut Txn<'_>, key: &Bytes) -> Step<bool> {
    let Some(object) = txn.find(key).await? else { return Ok(false) };
    txn.remove(&object).await?;
    txn.changed('g', "del", key);
    Ok(true)
}

async fn delete_all(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let mut count = 0;
    for key in args.rest {
        count += i64::from(delete(txn, key).await?);
    }
    Ok(count.into())
}

async fn exists(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let mut count = 0;
    for key in args.rest {
        count += i64::from(txn.find(key).await?.is_some());
    }
    Ok(count.into())
}

async fn type_name(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    Ok(Reply::Status(txn.find(args.word()?).await?.map_or("none", |it| it.kind.name()).into()))
}

async fn length(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind) -> Answer {
    Ok(txn.open(args.word()?, kind).await?.length.into())
}

async fn size(txn: &mut Txn<'_>, _: Args<'_>) -> Answer {
    const COUNT: &str = "SELECT count(*) FROM redis.keys WHERE db = $1 AND (expires_ms <= $2) IS NOT TRUE";
    txn.write_back().await?;
    Ok(txn
        .query(COUNT, vec![Int8(txn.db), Int8(txn.now_ms)])
        .await?
        .rows
        .first()
        .map(|it| it.integer(0))
        .into())
}

/// MEMORY USAGE: the bytes of the names and values in a key's rows.
async fn usage(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    args.keyword().filter(|it| it != "usage").map_or(Ok(()), |it| Err(unsupported(args.name, &it)))?;
    let Some(object) = txn.find(args.word()?).await? else { return Ok(Reply::Null) };
    args.flag("samples").then(|| args.integer()).transpose().and(args.end())?;
    let mut byte_count = (object.key.len() + object.value.len()) as i64;
    for table in object.kind.tables() {
        byte_count += txn.count(table.size, &object.key, &[]).await?;
    }
    Ok(byte_count.into())
}

async fn flush(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    ensure(args.rest.is_empty() || args.either("sync", "async").is_ok(), SYNTAX)?;
    let (first, last) = if args.name == "flushall" { (0, DATABASE_COUNT - 1) } else { (txn.db, txn.db) };
    txn.flush(first, last).await?;
    Ok(OK)
}

/// Copies or moves a key, by `verb`. Returns false if it is missing, or if the target exists and must stay.
async fn transfer(
    txn: &mut Txn<'_>,
    from: &Bytes,
    (db, to): (i64, &Bytes),
    replaces: bool,
    verb: &str,
) -> Step<bool> {
    let Some(object) = txn.find(from).await? else { return Ok(false) };
    let source_db = std::mem::replace(&mut txn.db, db);
    if !replaces && txn.find(to).await?.is_some() {
        return Ok(false);
    }
    txn.overwrite(to, object.kind).await?;
    txn.db = source_db;
    for table in object.kind.tables() {
        txn.run(table.copy, from, &[Int8(db), short(to)]).await?;
    }
    if verb != "copy" {
        txn.remove(&object).await?;
        txn.changed('g', &format!("{verb}_from"), from);
    }
    txn.db = db;
    txn.put(&Object { key: to.clone(), ..object });
    txn.changed('g', &format!("{verb}_to"), to);
    Ok(true)
}

async fn rename(txn: &mut Txn<'_>, mut args: Args<'_>, replaces: bool) -> Answer {
    let (from, to) = (args.word()?, args.word()?);
    txn.find(from).await?.ok_or(NO_KEY)?;
    let is_done = from != to && transfer(txn, from, (txn.db, to), replaces, "rename").await?;
    Ok(if replaces { OK } else { is_done.into() })
}

async fn move_to_database(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, db) = (args.word()?, args.database()?);
    ensure(db != txn.db, SAME_OBJECT)?;
    Ok(transfer(txn, key, (db, key), false, "move").await?.into())
}

async fn copy(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (from, to, mut db, mut replaces) = (args.word()?, args.word()?, txn.db, false);
    while !args.rest.is_empty() {
        match args.either("db", "replace")? {
            false => db = args.database()?,
            true => replaces = true,
        }
    }
    ensure((db, to) != (txn.db, from), SAME_OBJECT)?;
    Ok(transfer(txn, from, (db, to), replaces, "copy").await?.into())
}
