//! Scores and ranks of single members of sorted sets.

use super::members::{self, Upserted};
use super::prelude::*;
use super::ranks;
use crate::counts::Point;
use crate::keyspace::short;
use crate::sql::bytes_of;

pub(super) const COMMANDS: &[Command] = &commands! {
    "zadd", 3.., Write, add;
    "zincrby", 3, Write, add;
    "zrank", 2..=3, Read, rank(false);
    "zrevrank", 2..=3, Read, rank(true);
};

async fn add(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    let (key, mut flags) = (args.word()?, [args.name == "zincrby", false, false, false, false, false]);
    while let Some(index) = ["incr", "ch", "nx", "xx", "gt", "lt"].iter().position(|it| args.flag(it)) {
        flags[index] = true;
    }
    let ([increments, counts_changes, nx, xx, gt, lt], pairs) = (flags, args.pairs().or(Err(SYNTAX))?);
    ensure(!(nx && xx), refused("ERR XX and NX options at the same time are not compatible"))?;
    ensure(
        !(nx && (gt || lt) || gt && lt),
        refused("ERR GT, LT, and/or NX options at the same time are not compatible"),
    )?;
    ensure(
        !increments || pairs.len() == 1,
        refused("ERR INCR option supports a single increment-element pair"),
    )?;
    let scores = pairs.iter().map(|it| args::float(&it[0])).collect::<Option<Vec<_>>>().ok_or(NOT_FLOAT)?;
    let mut object = txn.open(key, Kind::SortedSet).await?;
    let (before, mut change_count, mut last) = (object.length, 0, None);
    let needs_old_scores = increments || nx || xx || gt || lt || txn.counts_members_of(key);
    for ([_, name], score) in pairs.iter().zip(scores) {
        if txn.may_upsert && !needs_old_scores {
            // The sum makes 0 of -0, as it does below.
            change_count += i64::from(
                members::upsert(txn, &mut object, name, Float8(score + 0.0)).await? != Upserted::Unchanged,
            );
            continue;
        }
        let old = members::get(txn, &object, name).await?.map(|it| it.score());
        let score = score + old.filter(|_| increments).unwrap_or(0.0);
        if old.map_or(xx, |old| nx || gt && score <= old || lt && score >= old) {
            continue;
        }
        ensure(!score.is_nan(), refused("ERR resulting score is not a number (NaN)"))?;
        last = Some(score);
        match old {
            Some(old) if old == score => continue,
            Some(old) => {
                members::update(txn, &object, name, Float8(score)).await?;
                txn.adjust_counts(key, name, old, -1);
                txn.adjust_counts(key, name, score, 1);
            }
            None => _ = members::insert(txn, &mut object, name, Float8(score)).await?,
        }
        change_count += 1;
    }
    if change_count > 0 {
        txn.save(&object, if increments { "zincr" } else { "zadd" });
    }
    let count = if counts_changes { change_count } else { object.length - before };
    Ok(if increments { last.into() } else { count.into() })
}

async fn rank(txn: &mut Txn<'_>, mut args: Args<'_>, is_reversed: bool) -> Answer {
    let (key, name, with_score) = (args.word()?, args.word()?, args.flag("withscore"));
    args.end()?;
    let object = txn.open(key, Kind::SortedSet).await?;
    let Some(member) = members::get(txn, &object, name).await? else {
        return Ok(if with_score { Reply::NullArray } else { Reply::Null });
    };
    let before =
        ranks::of_point(txn, &object, &Point { score: member.score(), member: bytes_of(&short(name)) })
            .await?;
    let rank = if is_reversed { object.length - 1 - before } else { before };
    Ok(if with_score { Reply::pair(rank, member.score()) } else { rank.into() })
}
