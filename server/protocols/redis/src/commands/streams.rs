//! Streams: ids, adding, ranges and trimming.

use super::prelude::*;
use crate::sql::bytes_of;
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;

pub(super) const COMMANDS: &[Command] = &commands! {
    "xadd", 4.., Write, add;
    "xdel", 2.., Write, delete;
    "xrange", 3.., Read, range(false);
    "xrevrange", 3.., Read, range(true);
    "xsetid", 2.., Write, set_last_id;
    "xtrim", 3.., Write, trim;
};

const INSERT: &str = "INSERT INTO redis.streams VALUES ($1, $2, $3, $4, $5)";
const DELETE: &str = "DELETE FROM redis.streams WHERE db = $1 AND key = $2 AND id = $3";
const OLDEST: &str =
    "SELECT id FROM redis.streams WHERE db = $1 AND key = $2 AND id BETWEEN $3 AND $4 ORDER BY id LIMIT $5";
const SELECT: [&str; 2] = [
    "SELECT id, fields FROM redis.streams WHERE db = $1 AND key = $2 AND id BETWEEN $3 AND $4 ORDER BY id LIMIT $5",
    "SELECT id, fields FROM redis.streams WHERE db = $1 AND key = $2 AND id BETWEEN $3 AND $4 ORDER BY id DESC LIMIT $5",
];

const INVALID_ID: Fault = refused("ERR Invalid stream ID specified as stream command argument");
const ID_TOO_SMALL: Fault =
    refused("ERR The ID specified in XADD is equal or smaller than the target stream top item");

/// Milliseconds in the high half, a sequence number in the low one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id(u128);

impl Id {
    pub(super) const MIN: Id = Id(0);
    pub(super) const MAX: Id = Id(u128::MAX);

    fn new(ms: u64, sequence: u64) -> Id {
        Id(u128::from(ms) << 64 | u128::from(sequence))
    }

    fn ms(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub(super) fn next(self) -> Option<Id> {
        self.0.checked_add(1).map(Id)
    }

    fn previous(self) -> Option<Id> {
        self.0.checked_sub(1).map(Id)
    }

    pub(super) fn parse(word: &[u8]) -> Step<Id> {
        Id::parse_with(word, 0)
    }

    fn parse_with(word: &[u8], default_sequence: u64) -> Step<Id> {
        let mut parts = word.splitn(2, |it| *it == b'-').map(args::parsed);
        let parts = parts.next().flatten().zip(parts.next().unwrap_or(Some(default_sequence)));
        parts.map(|(ms, sequence)| Id::new(ms, sequence)).ok_or(INVALID_ID)
    }

    /// The inclusive start or end of a range.
    pub(super) fn bound(word: &[u8], is_end: bool) -> Step<Id> {
        match (word, is_end) {
            (b"-", _) => Ok(Id::MIN),
            (b"+", _) => Ok(Id::MAX),
            ([b'(', id @ ..], false) => Id::parse(id)?.next().ok_or(INVALID_ID),
            ([b'(', id @ ..], true) => Id::parse_with(id, u64::MAX)?.previous().ok_or(INVALID_ID),
            _ => Id::parse_with(word, if is_end { u64::MAX } else { 0 }),
        }
    }

    pub(super) fn read(bytes: &[u8]) -> Id {
        Id(bytes.first_chunk().map_or(0, |it| u128::from_be_bytes(*it)))
    }

    pub(super) fn datum(self) -> Datum {
        Datum::Bytea(self.0.to_be_bytes().into())
    }

    pub(super) fn text(self) -> String {
        format!("{}-{}", self.ms(), self.0 as u64)
    }
}

impl From<Id> for Reply {
    fn from(id: Id) -> Reply {
        id.text().into()
    }
}

/// The ids that a stream keeps in [`Object::value`].
#[derive(Clone, Copy)]
pub(super) enum Mark {
    Last,
    GreatestDeleted,
    /// No entry is before it. Scans start here, and so skip the tombstones of trimmed entries.
    Trimmed,
}

impl Mark {
    pub(super) fn of(self, stream: &Object) -> Id {
        stream.value.chunks(size_of::<Id>()).nth(self as usize).map_or(Id::MIN, Id::read)
    }

    fn set(self, stream: &mut Object, id: Id) {
        let mut ids = [Mark::Last, Mark::GreatestDeleted, Mark::Trimmed].map(|it| it.of(stream));
        ids[self as usize] = id;
        stream.value = ids.map(|it| it.0.to_be_bytes()).as_flattened().into();
    }
}

pub(super) struct Entry {
    pub(super) id: Id,
    pub(super) fields: Reply,
}

impl From<Entry> for Reply {
    fn from(entry: Entry) -> Reply {
        Reply::pair(entry.id, entry.fields)
    }
}

pub(super) async fn entries(
    txn: &mut Txn<'_>,
    stream: &Object,
    [first, last]: [Id; 2],
    count: i64,
    is_reversed: bool,
) -> Step<Vec<Entry>> {
    let params =
        [first.max(Mark::Trimmed.of(stream)).datum(), last.datum(), Int8(count.clamp(0, stream.length))];
    let read = |row: &Row| {
        let items = if let Datum::Array(array) = &row.0[1] { &array.items[..] } else { &[] };
        Entry { id: Id::read(&row.bytes(0)), fields: Reply::array(items.iter().map(bytes_of)) }
    };
    Ok(txn.run(SELECT[usize::from(is_reversed)], &stream.key, &params).await?.rows.iter().map(read).collect())
}

pub(super) async fn entry(txn: &mut Txn<'_>, stream: &Object, id: Id) -> Step<Option<Entry>> {
    Ok(entries(txn, stream, [id, id], 1, false).await?.pop())
}

pub(super) async fn last_entry(txn: &mut Txn<'_>, stream: &Object) -> Step<Option<Entry>> {
    Ok(entries(txn, stream, [Id::MIN, Id::MAX], 1, true).await?.pop())
}

/// MAXLEN or MINID. `~` allows an inexact trim, and gets an exact one.
struct Trim {
    kept_count: i64,
    through: Id,
    limit: i64,
}

impl Trim {
    fn parse(args: &mut Args<'_>) -> Step<Option<Trim>> {
        let Ok(is_by_id) = args.either("maxlen", "minid") else { return Ok(None) };
        let is_inexact = args.either("=", "~").unwrap_or(false);
        let (kept_count, through) = match is_by_id {
            true => (0, Id::parse(args.word()?)?.previous().unwrap_or(Id::MIN)),
            false => (args.at_least(0, "ERR The MAXLEN argument must be >= 0.")?, Id::MAX),
        };
        let limit = args
            .flag("limit")
            .then(|| args.at_least(0, "ERR The LIMIT argument must be >= 0."))
            .transpose()?;
        ensure(is_inexact || limit.is_none(), refused("ERR syntax error, LIMIT needs ~"))?;
        Ok(Some(Trim { kept_count, through, limit: limit.filter(|it| *it > 0).unwrap_or(i64::MAX) }))
    }

    async fn apply(&self, txn: &mut Txn<'_>, mut stream: Object) -> Step<i64> {
        let count @ 1.. = (stream.length - self.kept_count).min(self.limit) else { return Ok(0) };
        let params = [Mark::Trimmed.of(&stream).datum(), self.through.datum(), Int8(count)];
        let ids: Vec<_> = txn
            .run(OLDEST, &stream.key, &params)
            .await?
            .rows
            .iter()
            .map(|it| Id::read(&it.bytes(0)))
            .collect();
        ids.last().inspect(|it| Mark::Trimmed.set(&mut stream, **it));
        remove(txn, stream, ids, "xtrim").await
    }
}

async fn remove(txn: &mut Txn<'_>, mut stream: Object, ids: Vec<Id>, event: &str) -> Step<i64> {
    let before = stream.length;
    for id in ids {
        let count = txn.run(DELETE, &stream.key, &[id.datum()]).await?.count;
        stream.length -= count;
        if count > 0 && id > Mark::Trimmed.of(&stream).max(Mark::GreatestDeleted.of(&stream)) {
            Mark::GreatestDeleted.set(&mut stream, id);
        }
    }
    if stream.length < before {
        txn.save(&stream, event);
    }
    Ok(before - stream.length)
}

fn new_id(word: &[u8], last: Id, now_ms: i64) -> Step<Id> {
    let least = last.next().ok_or(refused("ERR The stream has exhausted the last possible ID"))?;
    let id = match word {
        b"*" => least.max(Id::new(now_ms as u64, 0)),
        [ms @ .., b'-', b'*'] => match args::parsed(ms).ok_or(INVALID_ID)? {
            ms if ms == least.ms() => least,
            ms => Id::new(ms, 0),
        },
        _ => Id::parse(word)?,
    };
    ensure(id >= least, ID_TOO_SMALL).map(|()| id)
}

async fn add(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, must_exist, trim) = (args.word()?, args.flag("nomkstream"), Trim::parse(&mut args)?);
    let (must_exist, id, fields) = (must_exist || args.flag("nomkstream"), args.word()?, args.pairs()?);
    if must_exist && txn.find(key).await?.is_none() {
        return Ok(Reply::Null);
    }
    let mut stream = txn.open(key, Kind::Stream).await?;
    let id = new_id(id, Mark::Last.of(&stream), txn.now_ms)?;
    let fields = ArrayValue::of(SqlType::Bytea, fields.as_flattened().iter().map(bytea).collect());
    txn.run(INSERT, key, &[id.datum(), Datum::Text(id.text().into()), Datum::Array(fields.into())]).await?;
    Mark::Last.set(&mut stream, id);
    stream.length += 1;
    stream.head += 1;
    txn.save(&stream, args.name);
    if let Some(trim) = trim {
        trim.apply(txn, stream).await?;
    }
    Ok(id.into())
}

async fn trim(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (stream, trim) =
        (txn.open(args.word()?, Kind::Stream).await?, Trim::parse(&mut args)?.ok_or(SYNTAX)?);
    args.end()?;
    Ok(trim.apply(txn, stream).await?.into())
}

async fn delete(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let stream = txn.open(args.word()?, Kind::Stream).await?;
    let ids = args.rest.iter().map(|it| Id::parse(it)).collect::<Step<_>>()?;
    Ok(remove(txn, stream, ids, args.name).await?.into())
}

async fn range(txn: &mut Txn<'_>, mut args: Args<'_>, is_reversed: bool) -> Answer {
    let (key, from, to) =
        (args.word()?, Id::bound(args.word()?, is_reversed)?, Id::bound(args.word()?, !is_reversed)?);
    let count = if args.flag("count") { args.integer()? } else { i64::MAX };
    args.end()?;
    let stream = txn.open(key, Kind::Stream).await?;
    entries(txn, &stream, if is_reversed { [to, from] } else { [from, to] }, count, is_reversed)
        .await
        .map(Reply::array)
}

async fn set_last_id(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (mut stream, id) =
        (txn.typed(args.word()?, Kind::Stream).await?.ok_or(NO_KEY)?, Id::parse(args.word()?)?);
    args.keyword().map_or(Ok(()), |it| Err(unsupported(args.name, &it)))?;
    let least =
        last_entry(txn, &stream).await?.map_or(Id::MIN, |it| it.id).max(Mark::GreatestDeleted.of(&stream));
    ensure(
        id >= least,
        refused("ERR The ID specified in XSETID is smaller than the target stream top item"),
    )?;
    Mark::Last.set(&mut stream, id);
    Mark::Trimmed.set(&mut stream, Id::MIN);
    txn.save(&stream, args.name);
    Ok(OK)
}
