//! Expiry: a key is gone for commands from its instant on, and a sweep deletes its rows later.

use super::prelude::*;

pub(super) const COMMANDS: &[Command] = &commands! {
    "expire", 2.., Write, expire(1000, true);
    "expireat", 2.., Write, expire(1000, false);
    "expiretime", 1, Read, time_left(1000, false);
    "persist", 1, Write, persist;
    "pexpire", 2.., Write, expire(1, true);
    "pexpireat", 2.., Write, expire(1, false);
    "pexpiretime", 1, Read, time_left(1, false);
    "pttl", 1, Read, time_left(1, true);
    "ttl", 1, Read, time_left(1000, true);
};

/// Clients cannot send it.
pub(crate) static SWEEP: Command = commands!("sweep", 0, Write, sweep;)[0];

/// The limit keeps a sweep from holding up the queue.
const EXPIRED: &str = "SELECT key, long_key, db FROM redis.keys WHERE expires_ms IS NOT NULL AND expires_ms <= $1 ORDER BY expires_ms LIMIT 512";
const NEXT: &str =
    "SELECT expires_ms FROM redis.keys WHERE expires_ms IS NOT NULL ORDER BY expires_ms LIMIT 1";

pub(super) async fn set_expiry(txn: &mut Txn<'_>, object: Object, expires_ms: Option<i64>) -> Step {
    if txn.is_past(expires_ms) {
        return super::keys::delete(txn, &object.key).await.map(drop);
    }
    txn.changed('g', if expires_ms.is_some() { "expire" } else { "persist" }, &object.key);
    txn.put(&Object { expires_ms, ..object });
    Ok(())
}

async fn expire(txn: &mut Txn<'_>, mut args: Args<'_>, unit_ms: i64, is_relative: bool) -> Answer {
    let (key, at_ms) =
        (args.word()?, args.expiry(i64::MIN, unit_ms, if is_relative { txn.now_ms } else { 0 })?);
    let mut flags = [false; 4];
    for option in args.rest {
        let known = [b"nx", b"xx", b"gt", b"lt"].iter().position(|it| it.eq_ignore_ascii_case(option));
        flags[known.ok_or_else(|| formatted(format!("ERR Unsupported option {}", shown(option))))?] = true;
    }
    let [nx, xx, gt, lt] = flags;
    ensure(
        !(nx && (xx || gt || lt)),
        refused("ERR NX and XX, GT or LT options at the same time are not compatible"),
    )?;
    ensure(!(gt && lt), refused("ERR GT and LT options at the same time are not compatible"))?;
    let is_kept =
        |it: &Object| it.expires_ms.map_or(xx || gt, |old| nx || gt && at_ms <= old || lt && at_ms >= old);
    let Some(object) = txn.find(key).await?.filter(|it| !is_kept(it)) else { return Ok(false.into()) };
    set_expiry(txn, object, Some(at_ms)).await.map(|()| true.into())
}

async fn persist(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let Some(object) = txn.find(args.word()?).await?.filter(|it| it.expires_ms.is_some()) else {
        return Ok(false.into());
    };
    set_expiry(txn, object, None).await.map(|()| true.into())
}

async fn time_left(txn: &mut Txn<'_>, mut args: Args<'_>, unit_ms: i64, is_relative: bool) -> Answer {
    let base_ms = if is_relative { txn.now_ms } else { 0 };
    let rounded = |at_ms: i64| (at_ms - base_ms).saturating_add(unit_ms / 2) / unit_ms;
    Ok(txn.find(args.word()?).await?.map_or(-2, |it| it.expires_ms.map_or(-1, rounded)).into())
}

async fn sweep(txn: &mut Txn<'_>, _: Args<'_>) -> Answer {
    for row in txn.query(EXPIRED, vec![Int8(txn.now_ms)]).await?.rows {
        txn.db = row.integer(2);
        txn.find(&row.name()).await?;
    }
    txn.write_back().await?;
    txn.effects.first_expiry_ms = txn.query(NEXT, Vec::new()).await?.rows.first().map(|it| it.integer(0));
    Ok(OK)
}
