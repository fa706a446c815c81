//! What hashes, sets and sorted sets have in common: a row for each name, with a value, nothing, or a score.

use super::prelude::*;
use super::scan::{random_row, rows_from};
use crate::keyspace::{hash, inconsistent, long, short};
use crate::limits::SAMPLE_COUNT_MAX;
use std::cmp::Ordering;
use std::collections::BTreeSet;

pub(super) const COMMANDS: &[Command] = &commands! {
    "hdel", 2.., Write, delete(Kind::Hash);
    "hexists", 2, Read, look_up_one(Kind::Hash, exists);
    "hget", 2, Read, look_up_one(Kind::Hash, value);
    "hmget", 2.., Read, look_up(Kind::Hash, value);
    "hrandfield", 1.., Read, random(Kind::Hash, "withvalues");
    "hstrlen", 2, Read, look_up_one(Kind::Hash, |it| it.map_or(0, |it| it.bytes().len()).into());
    "sismember", 2, Read, look_up_one(Kind::Set, exists);
    "smismember", 2.., Read, look_up(Kind::Set, exists);
    "srandmember", 1..=2, Read, random(Kind::Set, "");
    "srem", 2.., Write, delete(Kind::Set);
    "zmscore", 2.., Read, look_up(Kind::SortedSet, value);
    "zrandmember", 1.., Read, random(Kind::SortedSet, "withscores");
    "zrem", 2.., Write, delete(Kind::SortedSet);
    "zscore", 2, Read, look_up_one(Kind::SortedSet, value);
};

pub(super) struct Statements {
    pub(super) from: &'static str,
    select: &'static str,
    insert: &'static str,
    update: &'static str,
    delete: &'static str,
    delete_returning: &'static str,
}

macro_rules! statements {
    ($table:literal, $name:literal, $value:literal, $last_param:literal) => {
        &Statements {
            from: concat!(
                "SELECT ",
                $name,
                ", long_",
                $name,
                ", ",
                $value,
                ", hash FROM redis.",
                $table,
                " AS t WHERE db = $1 AND key = $2 AND hash >= $3 ORDER BY t.hash LIMIT $4"
            ),
            select: concat!("SELECT ", $value, " FROM redis.", $table, statements!($name)),
            insert: concat!(
                "INSERT INTO redis.",
                $table,
                " VALUES ($1, $2, $3, $4, $5",
                $last_param,
                ") ON CONFLICT DO NOTHING"
            ),
            update: concat!("UPDATE redis.", $table, " SET ", $value, " = $5", statements!($name)),
            delete: concat!("DELETE FROM redis.", $table, statements!($name)),
            delete_returning: concat!(
                "DELETE FROM redis.",
                $table,
                statements!($name),
                " RETURNING ",
                $value
            ),
        }
    };
    ($name:literal) => {
        concat!(" WHERE db = $1 AND key = $2 AND hash = $3 AND ", $name, " = $4")
    };
}

pub(super) fn statements(object: &Object) -> &'static Statements {
    match object.kind {
        Kind::Hash => statements!("hashes", "field", "value", ", $6"),
        Kind::SortedSet => statements!("sorted_sets", "member", "score", ", $6"),
        // A set has no values, and no updates. Any column serves.
        _ => statements!("sets", "member", "db", ""),
    }
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) name: Bytes,
    pub(super) value: Datum,
}

impl Member {
    pub(super) fn read(row: &Row) -> Member {
        Member { name: row.name(), value: row.0[2].clone() }
    }

    /// A member of a plain set counts as 1.
    pub(super) fn score(&self) -> f64 {
        if let Float8(score) = self.value { score } else { 1.0 }
    }

    pub(super) fn bytes(&self) -> Bytes {
        crate::sql::bytes_of(&self.value)
    }

    pub(super) fn value_reply(&self) -> Reply {
        if let Float8(score) = self.value { score.into() } else { self.bytes().into() }
    }

    pub(super) fn pair(&self) -> [Reply; 2] {
        [(&self.name).into(), self.value_reply()]
    }

    pub(super) fn order(&self, other: &Member) -> Ordering {
        self.score().total_cmp(&other.score()).then_with(|| self.name.cmp(&other.name))
    }
}

pub(super) fn reply(members: &[Member], with_values: bool) -> Reply {
    if with_values {
        Reply::Pairs(members.iter().map(Member::pair).collect())
    } else {
        Reply::array(members.iter().map(|it| &it.name))
    }
}

pub(super) fn set_reply(members: Vec<Member>) -> Reply {
    Reply::Set(members.into_iter().map(|it| it.name.into()).collect())
}

pub(super) async fn get(txn: &mut Txn<'_>, object: &Object, name: &Bytes) -> Step<Option<Member>> {
    if object.length == 0 {
        return Ok(None);
    }
    let rows = txn.run(statements(object).select, &object.key, &[Int8(hash(name)), short(name)]).await?.rows;
    Ok(rows.first().map(|it| Member { name: name.clone(), value: it.0[0].clone() }))
}

/// Returns false, and changes nothing, if the name is there.
pub(super) async fn insert(txn: &mut Txn<'_>, object: &mut Object, name: &Bytes, value: Datum) -> Step<bool> {
    let score = if let Float8(score) = value { Some(score) } else { None };
    let params = [Int8(hash(name)), short(name), long(name), value];
    let params = if object.kind == Kind::Set { &params[..3] } else { &params };
    let count = txn.run(statements(object).insert, &object.key, params).await?.count;
    object.length += count;
    score.into_iter().for_each(|score| txn.adjust_counts(&object.key, name, score, count));
    Ok(count > 0)
}

/// What [`upsert`] has done.
#[derive(PartialEq, Eq)]
pub(super) enum Upserted {
    Added,
    Replaced,
    Unchanged,
}

/// Sets the value of a field or the score of a member with one statement. The transaction must allow that, and a sorted set have no counts.
pub(super) async fn upsert(
    txn: &mut Txn<'_>,
    object: &mut Object,
    name: &Bytes,
    value: Datum,
) -> Step<Upserted> {
    const FIELD: &str = "INSERT INTO redis.hashes VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (db, key, hash, field) \
        DO UPDATE SET value = excluded.value RETURNING xmax = 0";
    const MEMBER: &str = "INSERT INTO redis.sorted_sets AS old VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (db, key, hash, member) \
        DO UPDATE SET score = excluded.score WHERE old.score <> excluded.score RETURNING xmax = 0";
    assert!(txn.may_upsert, "a second attempt must get by with fewer privileges");
    let text = if object.kind == Kind::Hash { FIELD } else { MEMBER };
    let output =
        txn.run_uncharged(text, &object.key, &[Int8(hash(name)), short(name), long(name), value]).await?;
    Ok(match output.rows.first().map(|row| row.truth(0)) {
        Some(true) => {
            object.length += 1;
            Upserted::Added
        }
        Some(false) => Upserted::Replaced,
        None => Upserted::Unchanged,
    })
}

/// Changes the value of a name that is there. The caller adjusts the counts of a sorted set.
pub(super) async fn update(txn: &mut Txn<'_>, object: &Object, name: &Bytes, value: Datum) -> Step {
    let params = [Int8(hash(name)), short(name), value];
    Ok(txn.run(statements(object).update, &object.key, &params).await?.expect_count(1)?)
}

/// Removes those that are there, saves the object, and returns their number.
pub(super) async fn remove(txn: &mut Txn<'_>, mut object: Object, names: &[Bytes], event: &str) -> Step<i64> {
    let mut count = 0;
    let Statements { delete, delete_returning, .. } = statements(&object);
    let text = if object.kind == Kind::SortedSet { delete_returning } else { delete };
    for name in names {
        let deleted = txn.run(text, &object.key, &[Int8(hash(name)), short(name)]).await?;
        deleted.rows.iter().for_each(|row| txn.adjust_counts(&object.key, name, row.float(0), -1));
        count += deleted.count.max(deleted.rows.len() as i64);
    }
    if count > 0 {
        object.length -= count;
        txn.save(&object, event);
    }
    Ok(count)
}

pub(super) fn names(members: &[Member]) -> Vec<Bytes> {
    members.iter().map(|it| it.name.clone()).collect()
}

/// By score, then by name.
pub(super) async fn all(txn: &mut Txn<'_>, object: &Object) -> Step<Vec<Member>> {
    let mut all: Vec<_> =
        rows_from(txn, Some(object), 0, object.length).await?.iter().map(Member::read).collect();
    all.sort_by(Member::order);
    Ok(all)
}

/// Replaces a key, and replies with the new length.
pub(super) async fn store(
    txn: &mut Txn<'_>,
    key: &Bytes,
    kind: Kind,
    members: Vec<Member>,
    event: &str,
) -> Answer {
    let mut object = txn.overwrite(key, kind).await?;
    for Member { name, value } in members {
        insert(txn, &mut object, &name, value).await?;
    }
    txn.save(&object, event);
    Ok(object.length.into())
}

/// Random members. With a negative count they may repeat.
pub(super) async fn sample(txn: &mut Txn<'_>, object: &Object, count: i64) -> Step<Vec<Member>> {
    // A random seek costs about as much as reading so many rows in order.
    const SEEK_COST: i64 = 32;
    let wanted = count.unsigned_abs() as usize;
    if count.abs() < object.length / SEEK_COST {
        let (mut chosen, mut seen) = (Vec::new(), BTreeSet::new());
        while chosen.len() < wanted {
            let member = Member::read(&random_row(txn, Some(object)).await?.ok_or_else(inconsistent)?);
            chosen.extend((count < 0 || seen.insert(member.name.clone())).then_some(member));
        }
        return Ok(chosen);
    }
    let mut all = all(txn, object).await?;
    if count < 0 && !all.is_empty() {
        return Ok((0..wanted).map(|_| txn.rng.pick(&all).clone()).collect());
    }
    txn.rng.shuffle(&mut all);
    all.truncate(wanted);
    Ok(all)
}

type Show = fn(Option<Member>) -> Reply;

fn exists(member: Option<Member>) -> Reply {
    member.is_some().into()
}

fn value(member: Option<Member>) -> Reply {
    member.map(|it| it.value_reply()).into()
}

async fn look_up_one(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind, show: Show) -> Answer {
    let object = txn.open(args.word()?, kind).await?;
    get(txn, &object, args.word()?).await.map(show)
}

async fn look_up(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind, show: Show) -> Answer {
    let (object, mut replies) = (txn.open(args.word()?, kind).await?, Vec::new());
    for name in args.rest {
        replies.push(show(get(txn, &object, name).await?));
    }
    Ok(Reply::Array(replies))
}

async fn delete(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind) -> Answer {
    let object = txn.open(args.word()?, kind).await?;
    Ok(remove(txn, object, args.rest, args.name).await?.into())
}

async fn random(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind, option: &str) -> Answer {
    let object = txn.open(args.word()?, kind).await?;
    if args.rest.is_empty() {
        return Ok(sample(txn, &object, 1).await?.pop().map(|it| it.name).into());
    }
    let (count, with_values) = (args.integer()?, args.flag(option));
    args.end().and(ensure(count >= -SAMPLE_COUNT_MAX, OUT_OF_RANGE))?;
    Ok(reply(&sample(txn, &object, count).await?, with_values))
}
