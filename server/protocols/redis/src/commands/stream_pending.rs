//! The entries that a group has delivered and nobody has acknowledged.

use super::prelude::*;
use super::stream_groups::{Group, name, of_group};
use super::streams::{Entry, Id, entry};

pub(super) const COMMANDS: &[Command] = &commands! {
    "xack", 3.., Write, acknowledge;
    "xautoclaim", 5.., Write, claim_idle;
    "xclaim", 5.., Write, claim;
    "xpending", 2.., Read, list;
};

const SELECT: &str = of_group!(
    "SELECT id, consumer, delivered_ms, deliveries FROM redis.stream_pending",
    "AND id BETWEEN $4 AND $5 AND (consumer = $6 OR $7) AND delivered_ms <= $8 ORDER BY id LIMIT $9"
);
const UPSERT: &str = "INSERT INTO redis.stream_pending VALUES ($1, $2, $3, $4, $5, $6, $7) \
    ON CONFLICT (db, key, group_name, id) DO UPDATE SET consumer = $5, delivered_ms = $6, deliveries = $7";
const DELETE: &str = of_group!("DELETE FROM redis.stream_pending", "AND id = $4");
const COUNTS: &str = of_group!("SELECT consumer, count(*) FROM redis.stream_pending", "GROUP BY consumer");
const LAST: &str = of_group!("SELECT id FROM redis.stream_pending", "ORDER BY id DESC LIMIT 1");

/// XAUTOCLAIM looks at so many entries for each that it may claim.
const ATTEMPTS_PER_CLAIM: i64 = 10;

pub(super) struct Pending {
    pub(super) id: Id,
    pub(super) consumer: Bytes,
    pub(super) delivered_ms: i64,
    pub(super) deliveries: i64,
}

pub(super) struct Filter<'a> {
    pub(super) ids: [Id; 2],
    pub(super) consumer: Option<&'a Bytes>,
    pub(super) idle_ms: i64,
    pub(super) count: i64,
}

pub(super) const FIRST: Filter<'_> = Filter { ids: [Id::MIN, Id::MAX], consumer: None, idle_ms: 0, count: 1 };

impl Group {
    pub(super) async fn pending(&self, txn: &mut Txn<'_>, filter: Filter<'_>) -> Step<Vec<Pending>> {
        let Filter { ids, consumer, idle_ms, count } = filter;
        let params = [
            ids.map(Id::datum),
            [Datum::Bytea(consumer.cloned().unwrap_or_default()), Datum::Bool(consumer.is_none())],
            [Int8(if idle_ms > 0 { txn.now_ms - idle_ms } else { i64::MAX }), Int8(count.max(0))],
        ];
        let read = |it: &Row| Pending {
            id: Id::read(&it.bytes(0)),
            consumer: it.bytes(1),
            delivered_ms: it.integer(2),
            deliveries: it.integer(3),
        };
        Ok(self.run(txn, SELECT, params.as_flattened()).await?.rows.iter().map(read).collect())
    }

    pub(super) async fn pending_counts(
        &self,
        txn: &mut Txn<'_>,
    ) -> Step<std::collections::BTreeMap<Bytes, i64>> {
        Ok(self.run(txn, COUNTS, &[]).await?.rows.iter().map(|it| (it.bytes(0), it.integer(1))).collect())
    }

    pub(super) async fn deliver(
        &self,
        txn: &mut Txn<'_>,
        id: Id,
        consumer: &Bytes,
        at_ms: i64,
        deliveries: i64,
    ) -> Step {
        self.run(txn, UPSERT, &[id.datum(), bytea(consumer), Int8(at_ms), Int8(deliveries)]).await.map(drop)
    }

    /// An entry that has left the stream stops being pending.
    async fn claimable(&self, txn: &mut Txn<'_>, id: Id) -> Step<Option<Entry>> {
        let found = entry(txn, &self.stream, id).await?;
        if found.is_none() {
            self.run(txn, DELETE, &[id.datum()]).await?;
        }
        Ok(found)
    }
}

impl Pending {
    fn idle_ms(&self, txn: &Txn<'_>) -> i64 {
        txn.now_ms.saturating_sub(self.delivered_ms).max(0)
    }
}

fn claimed_reply(entries: Vec<Entry>, only_ids: bool) -> Reply {
    if only_ids { Reply::array(entries.iter().map(|it| it.id)) } else { Reply::array(entries) }
}

async fn acknowledge(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let Some(group) = Group::find(txn, args.word()?, name(&mut args)?).await? else {
        return Ok(Reply::Integer(0));
    };
    let (ids, mut count) = (args.rest.iter().map(|it| Id::parse(it)).collect::<Step<Vec<_>>>()?, 0);
    for id in ids {
        count += group.run(txn, DELETE, &[id.datum()]).await?.count;
    }
    Ok(count.into())
}

async fn list(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let group = Group::open(txn, args.word()?, name(&mut args)?).await?;
    if args.rest.is_empty() {
        return summary(txn, &group).await;
    }
    let idle_ms = if args.flag("idle") { args.integer()? } else { 0 };
    let ids = [Id::bound(args.word()?, false)?, Id::bound(args.word()?, true)?];
    let filter = Filter { ids, idle_ms, count: args.integer()?, consumer: args.word().ok() };
    args.end()?;
    let found = group.pending(txn, filter).await?;
    let show = |it: &Pending| {
        Reply::Array(vec![it.id.into(), (&it.consumer).into(), it.idle_ms(txn).into(), it.deliveries.into()])
    };
    Ok(Reply::array(found.iter().map(show)))
}

async fn summary(txn: &mut Txn<'_>, group: &Group) -> Answer {
    let counts = group.pending_counts(txn).await?;
    let first = group.pending(txn, FIRST).await?.pop().map(|it| it.id);
    let last = group.run(txn, LAST, &[]).await?.rows.pop().map(|it| Id::read(&it.bytes(0)));
    let consumers = counts.iter().map(|(name, count)| Reply::pair(name, count.to_string()));
    let consumers = if counts.is_empty() { Reply::NullArray } else { Reply::array(consumers) };
    Ok(Reply::Array(vec![counts.values().sum::<i64>().into(), first.into(), last.into(), consumers]))
}

async fn claim(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let group = Group::open(txn, args.word()?, name(&mut args)?).await?;
    let (consumer, idle_ms) = (name(&mut args)?, args.integer()?);
    let ids: Vec<_> = args.rest.iter().map_while(|it| Id::parse(it).ok()).collect();
    args.rest = &args.rest[ids.len()..];
    let (mut at_ms, mut deliveries, mut is_forced, mut only_ids, mut last_id) =
        (txn.now_ms, None, false, false, Id::MIN);
    while let Some(option) = args.keyword() {
        match &*option {
            "idle" => at_ms = txn.now_ms.saturating_sub(args.integer()?),
            "time" => at_ms = args.integer()?,
            "retrycount" => deliveries = Some(args.integer()?).filter(|it| *it >= 0),
            "force" => is_forced = true,
            "justid" => only_ids = true,
            "lastid" => last_id = Id::parse(args.word()?)?,
            other => return Err(unsupported(args.name, other)),
        }
    }
    if last_id > group.last_id {
        group.set_last_id(txn, last_id).await?;
    }
    let (at_ms, mut claimed) = (if at_ms < 0 { txn.now_ms } else { at_ms.min(txn.now_ms) }, Vec::new());
    for id in ids {
        let Some(entry) = group.claimable(txn, id).await? else { continue };
        let old = group.pending(txn, Filter { ids: [id, id], ..FIRST }).await?.pop();
        if old.as_ref().map_or(is_forced, |it| it.idle_ms(txn) >= idle_ms) {
            let counted = old.map_or(1, |it| it.deliveries).saturating_add((!only_ids).into());
            group.deliver(txn, id, consumer, at_ms, deliveries.unwrap_or(counted)).await?;
            claimed.push(entry);
        }
    }
    group.see(txn, consumer, !claimed.is_empty()).await?;
    Ok(claimed_reply(claimed, only_ids))
}

async fn claim_idle(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    const BAD_COUNT: &str = "ERR COUNT must be > 0";
    let (key, group, consumer) = (args.word()?, name(&mut args)?, name(&mut args)?);
    let (idle_ms, first, mut count, mut only_ids) =
        (args.integer()?, Id::bound(args.word()?, false)?, 100, false);
    while !args.rest.is_empty() {
        match args.either("count", "justid")? {
            false => count = args.at_least(1, BAD_COUNT)?,
            true => only_ids = true,
        }
    }
    let attempt_count = count.checked_mul(ATTEMPTS_PER_CLAIM).ok_or(refused(BAD_COUNT))?;
    let group = Group::open(txn, key, group).await?;
    let mut found = group
        .pending(txn, Filter { ids: [first, Id::MAX], count: attempt_count + 1, ..FIRST })
        .await?
        .into_iter();
    let (mut claimed, mut deleted) = (Vec::new(), Vec::new());
    for old in found.by_ref().take(attempt_count as usize) {
        match group.claimable(txn, old.id).await? {
            None => deleted.push(old.id),
            Some(_) if old.idle_ms(txn) < idle_ms => {}
            Some(entry) => {
                group
                    .deliver(
                        txn,
                        old.id,
                        consumer,
                        txn.now_ms,
                        old.deliveries.saturating_add((!only_ids).into()),
                    )
                    .await?;
                claimed.push(entry);
            }
        }
        if claimed.len() + deleted.len() == count as usize {
            break;
        }
    }
    group.see(txn, consumer, !claimed.is_empty()).await?;
    let next = found.next().map_or(Id::MIN, |it| it.id);
    Ok(Reply::Array(vec![next.into(), claimed_reply(claimed, only_ids), Reply::array(deleted)]))
}
