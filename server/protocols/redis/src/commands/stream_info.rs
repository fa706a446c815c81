//! XINFO.

use super::prelude::*;
use super::stream_groups::{Group, name, of_group};
use super::stream_pending::{FIRST, Filter};
use super::streams::{Id, Mark, entries, last_entry};

pub(super) const COMMANDS: &[Command] = &commands! {
    "xinfo", 2.., Read, info;
};

const GROUPS: &str =
    "SELECT group_name, last_id FROM redis.stream_groups WHERE db = $1 AND key = $2 ORDER BY group_name";
const CONSUMERS: &str =
    of_group!("SELECT consumer, seen_ms, active_ms FROM redis.stream_consumers", "ORDER BY consumer");
const LAG: &str = "SELECT count(*) FROM redis.streams WHERE db = $1 AND key = $2 AND id > $3";

/// With FULL: how many entries to show of each list.
type Detail = Option<i64>;

async fn info(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let verb = args.keyword().unwrap_or_default();
    let stream = txn.typed(args.word()?, Kind::Stream).await?.ok_or(NO_KEY)?;
    match (&*verb, args.rest.len()) {
        ("groups", 0) => groups(txn, &stream, None).await.map(Reply::Array),
        ("consumers", 1) => {
            let group = Group::open(txn, &stream.key, name(&mut args)?).await?;
            consumers(txn, &group, None).await.map(Reply::Array)
        }
        ("stream", _) => {
            let detail = args
                .flag("full")
                .then(|| if args.flag("count") { args.integer() } else { Ok(10) })
                .transpose()?;
            args.end()?;
            describe(txn, &stream, detail.map(|it| if it > 0 { it } else { i64::MAX })).await
        }
        (other, _) => Err(unsupported(args.name, other)),
    }
}

async fn describe(txn: &mut Txn<'_>, stream: &Object, detail: Detail) -> Answer {
    let mut first = entries(txn, stream, [Id::MIN, Id::MAX], detail.unwrap_or(1), false).await?;
    // Some clients insist on the fields of Redis's radix tree.
    let mut fields = vec![
        ("length", stream.length.into()),
        ("radix-tree-keys", Reply::Integer(0)),
        ("radix-tree-nodes", Reply::Integer(0)),
        ("last-generated-id", Mark::Last.of(stream).into()),
        ("max-deleted-entry-id", Mark::GreatestDeleted.of(stream).into()),
        ("entries-added", stream.head.into()),
        ("recorded-first-entry-id", first.first().map_or(Id::MIN, |it| it.id).into()),
    ];
    if detail.is_some() {
        fields.extend([
            ("entries", Reply::array(first)),
            ("groups", Reply::Array(groups(txn, stream, detail).await?)),
        ]);
    } else {
        fields.push(("groups", txn.run(GROUPS, &stream.key, &[]).await?.rows.len().into()));
        fields.extend([
            ("first-entry", first.pop().into()),
            ("last-entry", last_entry(txn, stream).await?.into()),
        ]);
    }
    Ok(Reply::record(fields))
}

async fn groups(txn: &mut Txn<'_>, stream: &Object, detail: Detail) -> Step<Vec<Reply>> {
    let mut all = Vec::new();
    for row in txn.run(GROUPS, &stream.key, &[]).await?.rows {
        let group = Group { stream: stream.clone(), name: row.bytes(0), last_id: Id::read(&row.bytes(1)) };
        let pending_count: i64 = group.pending_counts(txn).await?.values().sum();
        let (consumers, lag) =
            (consumers(txn, &group, detail).await?, txn.count(LAG, &stream.key, &row.0[1..]).await?);
        let mut fields = vec![("name", row.bytes(0).into())];
        if detail.is_none() {
            fields.extend([("consumers", consumers.len().into()), ("pending", pending_count.into())]);
        }
        let read_count = (group.last_id > Id::MIN).then_some(stream.head - lag);
        fields.extend([
            ("last-delivered-id", group.last_id.into()),
            ("entries-read", read_count.into()),
            ("lag", lag.into()),
        ]);
        if let Some(count) = detail {
            fields.extend([
                ("pel-count", pending_count.into()),
                ("pending", pending(txn, &group, None, count).await?),
            ]);
            fields.push(("consumers", Reply::Array(consumers)));
        }
        all.push(Reply::record(fields));
    }
    Ok(all)
}

async fn consumers(txn: &mut Txn<'_>, group: &Group, detail: Detail) -> Step<Vec<Reply>> {
    let (counts, now_ms, mut all) = (group.pending_counts(txn).await?, txn.now_ms, Vec::new());
    let since = |at_ms| now_ms.saturating_sub(at_ms).max(0);
    for row in group.run(txn, CONSUMERS, &[]).await?.rows {
        let (name, seen_ms, active_ms) = (row.bytes(0), row.integer(1), row.optional_integer(2));
        let pending_count = counts.get(&name).copied().unwrap_or(0).into();
        all.push(match detail {
            None => Reply::record([
                ("name", name.into()),
                ("pending", pending_count),
                ("idle", since(seen_ms).into()),
                ("inactive", active_ms.map_or(-1, since).into()),
            ]),
            Some(count) => Reply::record([
                ("name", (&name).into()),
                ("seen-time", seen_ms.into()),
                ("active-time", active_ms.unwrap_or(-1).into()),
                ("pel-count", pending_count),
                ("pending", pending(txn, group, Some(&name), count).await?),
            ]),
        });
    }
    Ok(all)
}

async fn pending(txn: &mut Txn<'_>, group: &Group, consumer: Option<&Bytes>, count: i64) -> Answer {
    Ok(Reply::array(group.pending(txn, Filter { consumer, count, ..FIRST }).await?.into_iter().map(|it| {
        let owner = consumer.is_none().then(|| Reply::from(it.consumer));
        Reply::array(
            [it.id.into()].into_iter().chain(owner).chain([it.delivered_ms.into(), it.deliveries.into()]),
        )
    })))
}
