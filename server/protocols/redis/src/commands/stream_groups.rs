//! Consumer groups and their consumers: XGROUP.

use super::prelude::*;
use super::streams::{Id, Mark};
use crate::keyspace::SHORT_BYTES_MAX;
use crate::sql::Output;

pub(super) const COMMANDS: &[Command] = &commands! {
    "xgroup", 3.., Write, manage;
};

/// Puts the condition for one group into a statement.
macro_rules! of_group {
    ($before:literal $(, $after:literal)?) => {
        concat!($before, " WHERE db = $1 AND key = $2 AND group_name = $3" $(, " ", $after)?)
    };
}
pub(super) use of_group;

const CREATE: &str = "INSERT INTO redis.stream_groups VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
const CREATE_CONSUMER: &str =
    "INSERT INTO redis.stream_consumers VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING";

pub(super) struct Group {
    pub(super) stream: Object,
    pub(super) name: Bytes,
    /// The last entry that was delivered.
    pub(super) last_id: Id,
}

/// The name of a group or consumer.
pub(super) fn name<'a>(args: &mut Args<'a>) -> Step<&'a Bytes> {
    Some(args.word()?)
        .filter(|it| it.len() <= SHORT_BYTES_MAX)
        .ok_or(refused("ERR the name is longer than 256 bytes"))
}

impl Group {
    pub(super) async fn find(txn: &mut Txn<'_>, key: &Bytes, name: &Bytes) -> Step<Option<Group>> {
        let Some(stream) = txn.typed(key, Kind::Stream).await? else { return Ok(None) };
        let rows =
            txn.run(of_group!("SELECT last_id FROM redis.stream_groups"), key, &[bytea(name)]).await?.rows;
        Ok(rows.first().map(|it| Group { stream, name: name.clone(), last_id: Id::read(&it.bytes(0)) }))
    }

    pub(super) async fn open(txn: &mut Txn<'_>, key: &Bytes, name: &Bytes) -> Step<Group> {
        let missing =
            || formatted(format!("NOGROUP No such key '{}' or consumer group '{}'", shown(key), shown(name)));
        Group::find(txn, key, name).await?.ok_or_else(missing)
    }

    /// Runs a statement whose first three parameters name the group.
    pub(super) async fn run(&self, txn: &mut Txn<'_>, text: &'static str, more: &[Datum]) -> Step<Output> {
        Ok(txn.run(text, &self.stream.key, &[&[bytea(&self.name)], more].concat()).await?)
    }

    pub(super) async fn set_last_id(&self, txn: &mut Txn<'_>, id: Id) -> Step {
        Ok(self
            .run(txn, of_group!("UPDATE redis.stream_groups SET last_id = $4"), &[id.datum()])
            .await?
            .expect_count(1)?)
    }

    /// Records that a consumer has asked for entries, and whether it got some.
    pub(super) async fn see(&self, txn: &mut Txn<'_>, consumer: &Bytes, is_active: bool) -> Step {
        let text = match is_active {
            true => of_group!(
                "UPDATE redis.stream_consumers SET seen_ms = $5, active_ms = $5",
                "AND consumer = $4"
            ),
            false => of_group!("UPDATE redis.stream_consumers SET seen_ms = $5", "AND consumer = $4"),
        };
        self.add_consumer(txn, consumer).await?;
        self.run(txn, text, &[bytea(consumer), Int8(txn.now_ms)]).await.map(drop)
    }

    async fn add_consumer(&self, txn: &mut Txn<'_>, consumer: &Bytes) -> Step<bool> {
        let is_new = self.run(txn, CREATE_CONSUMER, &[bytea(consumer), Int8(txn.now_ms)]).await?.count > 0;
        if is_new {
            txn.notify('t', "xgroup-createconsumer", &self.stream.key);
        }
        Ok(is_new)
    }

    async fn remove_consumer(&self, txn: &mut Txn<'_>, consumer: &Bytes) -> Answer {
        let params = [bytea(consumer)];
        if self
            .run(txn, of_group!("DELETE FROM redis.stream_consumers", "AND consumer = $4"), &params)
            .await?
            .count
            > 0
        {
            txn.notify('t', "xgroup-delconsumer", &self.stream.key);
        }
        Ok(self
            .run(txn, of_group!("DELETE FROM redis.stream_pending", "AND consumer = $4"), &params)
            .await?
            .count
            .into())
    }

    async fn destroy(&self, txn: &mut Txn<'_>) -> Answer {
        self.run(txn, of_group!("DELETE FROM redis.stream_pending"), &[]).await?;
        self.run(txn, of_group!("DELETE FROM redis.stream_consumers"), &[]).await?;
        self.run(txn, of_group!("DELETE FROM redis.stream_groups"), &[]).await?;
        txn.changed('t', "xgroup-destroy", &self.stream.key);
        Ok(true.into())
    }
}

async fn manage(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (verb, key, group) = (args.keyword().unwrap_or_default(), args.word()?, name(&mut args)?);
    let argument = if verb == "destroy" { group } else { name(&mut args)? };
    let creates = verb == "create" && args.flag("mkstream");
    args.keyword().map_or(Ok(()), |it| Err(unsupported(args.name, &it)))?;
    ensure(
        creates || txn.find(key).await?.is_some(),
        refused("ERR The XGROUP subcommand requires the key to exist"),
    )?;
    let stream = txn.open(key, Kind::Stream).await?;
    let id = if **argument == *b"$" { Ok(Mark::Last.of(&stream)) } else { Id::bound(argument, false) };
    match &*verb {
        "create" => {
            let is_new = txn.run(CREATE, key, &[bytea(group), id?.datum()]).await?.count > 0;
            ensure(is_new, refused("BUSYGROUP Consumer Group name already exists"))?;
            txn.save(&stream, "xgroup-create");
            Ok(OK)
        }
        "setid" => {
            Group::open(txn, key, group).await?.set_last_id(txn, id?).await?;
            txn.changed('t', "xgroup-setid", key);
            Ok(OK)
        }
        "destroy" => match Group::find(txn, key, group).await? {
            Some(group) => group.destroy(txn).await,
            None => Ok(false.into()),
        },
        "createconsumer" => Ok(Group::open(txn, key, group).await?.add_consumer(txn, argument).await?.into()),
        "delconsumer" => Group::open(txn, key, group).await?.remove_consumer(txn, argument).await,
        other => Err(unsupported(args.name, other)),
    }
}
