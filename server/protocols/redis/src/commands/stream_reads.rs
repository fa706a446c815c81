//! XREAD and XREADGROUP.

use super::prelude::*;
use super::stream_groups::{Group, name};
use super::stream_pending::Filter;
use super::streams::{Entry, Id, Mark, entries, entry, last_entry};
use crate::transaction::Call;

pub(super) const COMMANDS: &[Command] = &commands! {
    "xread", 3.., Read, read;
    "xreadgroup", 6.., Blocking, read_group;
};

static BLOCKING_READ: Command = commands!("xread", 3.., Blocking, read;)[0];

/// The command to run outside MULTI. XREAD needs the queue only if it may block.
pub(crate) fn variant(Call { command, args, .. }: &Call) -> &'static Command {
    let name = command.name;
    let blocks =
        name == "xread" && Options::parse(Args { name, rest: args }).is_ok_and(|it| it.timeout_ms.is_some());
    if blocks { &BLOCKING_READ } else { command }
}

#[derive(Default)]
struct Options<'a> {
    count: i64,
    timeout_ms: Option<u64>,
    /// And the consumer.
    group: Option<(&'a Bytes, &'a Bytes)>,
    is_acknowledged: bool,
    keys: &'a [Bytes],
    ids: &'a [Bytes],
}

impl<'a> Options<'a> {
    fn parse(mut args: Args<'a>) -> Step<Self> {
        let mut it = Options::default();
        while !args.flag("streams") {
            match (&*args.keyword().ok_or(SYNTAX)?, args.name) {
                ("count", _) => it.count = args.integer()?,
                ("block", _) => {
                    it.timeout_ms =
                        Some(args.at_least(0, "ERR timeout is negative or not an integer")? as u64)
                }
                ("group", "xreadgroup") => it.group = Some((name(&mut args)?, name(&mut args)?)),
                ("noack", "xreadgroup") => it.is_acknowledged = true,
                _ => return Err(SYNTAX),
            }
        }
        let stream_count =
            args.pairs().or(Err(refused("ERR Unbalanced list of streams: each key needs an ID")))?.len();
        (it.keys, it.ids) = args.rest.split_at(stream_count);
        Ok(Options { count: if it.count > 0 { it.count } else { i64::MAX }, ..it })
    }

    async fn after(&self, txn: &mut Txn<'_>, stream: &Object, id: Id) -> Step<Vec<Entry>> {
        match id.next().filter(|it| *it <= Mark::Last.of(stream)) {
            Some(first) => entries(txn, stream, [first, Id::MAX], self.count, false).await,
            None => Ok(Vec::new()),
        }
    }

    fn answer(&self, found: Vec<[Reply; 2]>, retry: Option<Vec<Bytes>>) -> Answer {
        match self.timeout_ms {
            _ if !found.is_empty() => Ok(Reply::Streams(found)),
            Some(timeout_ms) => Err(Fault::Blocked(Block { keys: self.keys.to_vec(), timeout_ms, retry })),
            None => Ok(Reply::NullArray),
        }
    }
}

async fn read(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    // It needs no privilege to write, even if it blocks.
    txn.is_writing = false;
    let (options, mut found) = (Options::parse(args)?, Vec::new());
    let mut retry = args.rest[..args.rest.len() - options.ids.len()].to_vec();
    for (key, word) in options.keys.iter().zip(options.ids) {
        let stream = match txn.open(key, Kind::Stream).await {
            Err(Fault::Refused(_)) if txn.is_retry => Object::new(key, Kind::Stream),
            opened => opened?,
        };
        let id = if matches!(&**word, b"$" | b"+") { Mark::Last.of(&stream) } else { Id::parse(word)? };
        retry.push(id.text().as_bytes().into());
        let new = match &**word {
            b"+" => Vec::from_iter(last_entry(txn, &stream).await?),
            _ => options.after(txn, &stream, id).await?,
        };
        if !new.is_empty() {
            found.push([key.into(), Reply::array(new)]);
        }
    }
    options.answer(found, Some(retry))
}

async fn read_group(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let (options, mut found, mut ids) = (Options::parse(args)?, Vec::new(), Vec::new());
    let (group, consumer) = options.group.ok_or(SYNTAX)?;
    // All errors come before the first write (REDIS3).
    for (key, word) in options.keys.iter().zip(options.ids) {
        Group::open(txn, key, group).await?;
        ids.push(if **word == *b">" { None } else { Some(Id::parse(word)?) });
    }
    for (key, id) in options.keys.iter().zip(ids) {
        let group = Group::open(txn, key, group).await?;
        let entries = match id {
            Some(id) => redeliver(txn, &group, consumer, id, options.count).await?,
            None => deliver_new(txn, &group, consumer, &options).await?,
        };
        if !txn.is_retry || !entries.is_empty() {
            group.see(txn, consumer, id.is_none() && !entries.is_empty()).await?;
        }
        if id.is_some() || !entries.is_empty() {
            found.push([key.into(), Reply::array(entries)]);
        }
    }
    options.answer(found, None)
}

async fn deliver_new(
    txn: &mut Txn<'_>,
    group: &Group,
    consumer: &Bytes,
    options: &Options<'_>,
) -> Step<Vec<Entry>> {
    let entries = options.after(txn, &group.stream, group.last_id).await?;
    if let Some(last) = entries.last() {
        group.set_last_id(txn, last.id).await?;
    }
    if !options.is_acknowledged {
        for entry in &entries {
            group.deliver(txn, entry.id, consumer, txn.now_ms, 1).await?;
        }
    }
    Ok(entries)
}

async fn redeliver(
    txn: &mut Txn<'_>,
    group: &Group,
    consumer: &Bytes,
    after: Id,
    count: i64,
) -> Step<Vec<Entry>> {
    let Some(first) = after.next() else { return Ok(Vec::new()) };
    let mut entries = Vec::new();
    for old in group
        .pending(txn, Filter { ids: [first, Id::MAX], consumer: Some(consumer), idle_ms: 0, count })
        .await?
    {
        let found = entry(txn, &group.stream, old.id).await?;
        if found.is_some() {
            group.deliver(txn, old.id, consumer, txn.now_ms, old.deliveries.saturating_add(1)).await?;
        }
        entries.push(found.unwrap_or(Entry { id: old.id, fields: Reply::NullArray }));
    }
    Ok(entries)
}
