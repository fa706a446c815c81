//! Ranges of sorted sets: by rank, by score, and by name.

use super::members::{self, Member};
use super::prelude::*;
use super::ranks::{self, SMALL_SIZE_MAX};
use crate::counts::Point;
use crate::keyspace::SHORT_BYTES_MAX;

pub(super) const COMMANDS: &[Command] = &commands! {
    "zcount", 3, Read, count(By::Score);
    "zlexcount", 3, Read, count(By::Name);
    "zrange", 3.., Read, range(None);
    "zrangebylex", 3.., Read, range(Some((By::Name, false)));
    "zrangebyscore", 3.., Read, range(Some((By::Score, false)));
    "zrangestore", 4.., Write, range(None);
    "zremrangebylex", 3, Write, remove(By::Name);
    "zremrangebyrank", 3, Write, remove(By::Rank);
    "zremrangebyscore", 3, Write, remove(By::Score);
    "zrevrange", 3.., Read, range(Some((By::Rank, true)));
    "zrevrangebylex", 3.., Read, range(Some((By::Name, true)));
    "zrevrangebyscore", 3.., Read, range(Some((By::Score, true)));
};

macro_rules! select {
    ($columns:literal, $order:literal) => {
        concat!(
            "SELECT ",
            $columns,
            " FROM redis.sorted_sets WHERE db = $1 AND key = $2 \
            AND score BETWEEN $3 AND $4 AND member >= $5 AND member < $6",
            $order
        )
    };
}

const COUNT: &str = select!("count(*)", "");
const ASCENDING: &str = select!("member, long_member, score", " ORDER BY score, member OFFSET $7 LIMIT $8");
const DESCENDING: &str =
    select!("member, long_member, score", " ORDER BY score DESC, member DESC OFFSET $7 LIMIT $8");
const AFTER_ALL_NAMES: &[u8] = &[0xff; 2 * SHORT_BYTES_MAX];

#[derive(Clone, Copy, PartialEq)]
enum By {
    Rank,
    Score,
    Name,
}

pub(super) struct Selection {
    /// Both inclusive.
    scores: [f64; 2],
    /// The second is exclusive.
    names: [Bytes; 2],
    is_reversed: bool,
    offset: i64,
    count: i64,
    /// How many members follow it, if that is known.
    rest_count: Option<i64>,
}

impl Selection {
    pub(super) fn first(count: i64, is_reversed: bool) -> Selection {
        let (scores, names) =
            ([f64::NEG_INFINITY, f64::INFINITY], [Bytes::default(), AFTER_ALL_NAMES.into()]);
        Selection { scores, names, is_reversed, offset: 0, count, rest_count: None }
    }

    fn parse(object: &Object, by: By, [from, to]: [&Bytes; 2], is_reversed: bool) -> Step<Selection> {
        let all = Selection::first(object.length, is_reversed);
        let (low, high) = if is_reversed { (to, from) } else { (from, to) };
        Ok(match by {
            By::Rank => {
                let (first, last) = args::integer(from).zip(args::integer(to)).ok_or(NOT_INTEGER)?;
                let range = index_range(first, last, object.length);
                Selection {
                    offset: range.start,
                    count: range.end - range.start,
                    rest_count: Some(object.length - range.end),
                    ..all
                }
            }
            By::Score => match score_bound(low, f64::next_up)?.zip(score_bound(high, f64::next_down)?) {
                Some(scores) => Selection { scores: scores.into(), ..all },
                None => Selection { count: 0, ..all },
            },
            By::Name => Selection { names: [name_bound(low, b'(')?, name_bound(high, b'[')?], ..all },
        })
    }

    fn bounds(&self) -> [Datum; 4] {
        [Float8(self.scores[0]), Float8(self.scores[1]), bytea(&self.names[0]), bytea(&self.names[1])]
    }

    pub(super) async fn read(&self, txn: &mut Txn<'_>, set: &Object) -> Step<Vec<Member>> {
        if self.count == 0 {
            return Ok(Vec::new());
        }
        if let Some(rest_count) =
            self.rest_count.filter(|rest_count| self.offset.min(*rest_count) > SMALL_SIZE_MAX)
            && let Some(rows) = ranks::rows_from(
                txn,
                set,
                if self.is_reversed { rest_count } else { self.offset },
                self.count,
            )
            .await?
        {
            let members = rows.iter().map(Member::read);
            return Ok(if self.is_reversed { members.rev().collect() } else { members.collect() });
        }
        // An offset takes time, so it reads from the nearer end.
        let from_end = self.rest_count.filter(|it| *it < self.offset);
        let params =
            [&self.bounds()[..], &[Int8(from_end.unwrap_or(self.offset)), Int8(self.count)]].concat();
        let mut rows = txn
            .run(
                if self.is_reversed == from_end.is_some() { ASCENDING } else { DESCENDING },
                &set.key,
                &params,
            )
            .await?
            .rows;
        if from_end.is_some() {
            rows.reverse();
        }
        Ok(rows.iter().map(Member::read).collect())
    }
}

/// `None` if it excludes the infinity beyond which nothing is.
fn score_bound(word: &[u8], inwards: fn(f64) -> f64) -> Step<Option<f64>> {
    let open = word.strip_prefix(b"(");
    let score = args::float(open.unwrap_or(word)).ok_or(refused("ERR min or max is not a float"))?;
    Ok(if open.is_some() { Some(inwards(score)).filter(|it| *it != score) } else { Some(score) })
}

/// With the mark `after`, the bound is the name that follows the given one.
fn name_bound(word: &[u8], after: u8) -> Step<Bytes> {
    ensure(word.len() <= SHORT_BYTES_MAX + 1, refused("ERR min or max is longer than 256 bytes"))?;
    match word {
        b"-" => Ok(Bytes::default()),
        b"+" => Ok(AFTER_ALL_NAMES.into()),
        [mark @ (b'(' | b'['), name @ ..] => {
            Ok(name.iter().copied().chain((*mark == after).then_some(0)).collect())
        }
        _ => Err(refused("ERR min or max not valid string range item")),
    }
}

/// `fixed` is the kind and direction, unless options choose them.
async fn range(txn: &mut Txn<'_>, mut args: Args<'_>, fixed: Option<(By, bool)>) -> Answer {
    let target = txn.is_writing.then(|| args.word()).transpose()?;
    let (key, ends) = (args.word()?, [args.word()?, args.word()?]);
    let ((mut by, mut is_reversed), mut with_scores, mut limit) =
        (fixed.unwrap_or((By::Rank, false)), false, None);
    while let Some(option) = args.keyword() {
        match (&*option, fixed) {
            ("withscores", _) if target.is_none() => with_scores = true,
            ("limit", _) => limit = Some((args.integer()?, args.integer()?)),
            ("rev", None) => is_reversed = true,
            ("byscore", None) if by == By::Rank => by = By::Score,
            ("bylex", None) if by == By::Rank => by = By::Name,
            _ => return Err(SYNTAX),
        }
    }
    ensure(!(by == By::Rank && limit.is_some() || by == By::Name && with_scores), SYNTAX)?;
    let set = txn.open(key, Kind::SortedSet).await?;
    let mut selection = Selection::parse(&set, by, ends, is_reversed)?;
    match limit {
        Some((offset, _)) if !(0..selection.count).contains(&offset) => selection.count = 0,
        Some((offset, ..0)) => selection.offset = offset,
        Some((offset, count)) => (selection.offset, selection.count) = (offset, count.min(selection.count)),
        None => {}
    }
    let found = selection.read(txn, &set).await?;
    match target {
        Some(target) => members::store(txn, target, Kind::SortedSet, found, args.name).await,
        None => Ok(members::reply(&found, with_scores)),
    }
}

async fn count(txn: &mut Txn<'_>, mut args: Args<'_>, by: By) -> Answer {
    let object = txn.open(args.word()?, Kind::SortedSet).await?;
    let selection = Selection::parse(&object, by, [args.word()?, args.word()?], false)?;
    if by == By::Score && selection.count > SMALL_SIZE_MAX {
        let [low, high] = selection.scores;
        let through =
            ranks::of_point(txn, &object, &Point { score: high, member: AFTER_ALL_NAMES.into() }).await?;
        let before = ranks::of_point(txn, &object, &Point { score: low, member: Bytes::default() }).await?;
        return Ok((through - before).max(0).into());
    }
    Ok(txn.count(COUNT, &object.key, &selection.bounds()).await?.min(selection.count).into())
}

async fn remove(txn: &mut Txn<'_>, mut args: Args<'_>, by: By) -> Answer {
    let object = txn.open(args.word()?, Kind::SortedSet).await?;
    let found =
        Selection::parse(&object, by, [args.word()?, args.word()?], false)?.read(txn, &object).await?;
    Ok(members::remove(txn, object, &members::names(&found), args.name).await?.into())
}
