//! Ranks in sorted sets. In a large one they come from its [counts](crate::counts), and from the rows of one block.

use super::prelude::*;
use crate::counts::{Blocks, Point};
use crate::keyspace::inconsistent;

/// The size of a new block. A set of up to four times that has no counts.
const BLOCK_SIZE: i64 = 128;
pub(super) const SMALL_SIZE_MAX: i64 = 4 * BLOCK_SIZE;

const COUNT_BETWEEN: &str = "SELECT count(*) FROM redis.sorted_sets WHERE db = $1 AND key = $2 \
    AND (score, member) >= ($3::float8, $4::bytea) AND (score, member) < ($5::float8, $6::bytea)";
const READ_FROM: &str = "SELECT member, long_member, score FROM redis.sorted_sets WHERE db = $1 AND key = $2 \
    AND (score, member) >= ($3::float8, $4::bytea) ORDER BY score, member OFFSET $5 LIMIT $6";
const POINT_FROM: &str = "SELECT score, member FROM redis.sorted_sets WHERE db = $1 AND key = $2 \
    AND (score, member) >= ($3::float8, $4::bytea) ORDER BY score, member OFFSET $5 LIMIT 1";
/// The sum keeps it off the index of scores, through which each row would be fetched by itself. Sorting a whole set is much faster.
const EVERY_POINT: &str = "SELECT score, member FROM (SELECT score, member, row_number() OVER (ORDER BY score + 0, member) - 1 AS rank \
    FROM redis.sorted_sets WHERE db = $1 AND key = $2) AS ranked WHERE rank > 0 AND rank % $3::bigint = 0 ORDER BY rank";

/// The number of members before a point.
pub(super) async fn of_point(txn: &mut Txn<'_>, set: &Object, point: &Point) -> Step<i64> {
    let count_from = |start: &Point| [&datums(start)[..], &datums(point)].concat();
    if let Some((start, before)) = block_with(txn, set, |blocks| blocks.block_of(point)).await? {
        let within = txn.count(COUNT_BETWEEN, &set.key, &count_from(&start)).await?;
        if txn.has_valid_counts() {
            return Ok(before + within);
        }
    }
    Ok(txn.count(COUNT_BETWEEN, &set.key, &count_from(&Point::first())).await?)
}

/// So many rows from the one of a rank on, or `None` if the set has no counts.
pub(super) async fn rows_from(
    txn: &mut Txn<'_>,
    set: &Object,
    rank: i64,
    count: i64,
) -> Step<Option<Vec<Row>>> {
    let Some((start, before)) = block_with(txn, set, |blocks| blocks.block_of_rank(rank)).await? else {
        return Ok(None);
    };
    let rows = txn
        .run(READ_FROM, &set.key, &[&datums(&start)[..], &[Int8(rank - before), Int8(count)]].concat())
        .await?
        .rows;
    Ok(txn.has_valid_counts().then_some(rows))
}

/// The start of the block that `choose` picks, and the number of members before it. A block that has grown large is cut first.
async fn block_with(
    txn: &mut Txn<'_>,
    set: &Object,
    choose: impl Fn(&Blocks) -> usize,
) -> Step<Option<(Point, i64)>> {
    if set.length <= SMALL_SIZE_MAX {
        return Ok(None);
    }
    let key = (txn.db, set.key.clone());
    let now = txn.clock();
    let counts = txn.counts()?;
    let known = counts.take(&key);
    let is_new = known.is_none();
    if !counts.is_valid() || is_new && now < counts.may_count_from {
        return Ok(None);
    }
    let mut blocks = known.unwrap_or_else(|| Blocks::whole(set.length));
    let mut block = choose(&blocks);
    if blocks.size(block) > 2 * BLOCK_SIZE {
        let Some(cuts) = cuts_of(txn, set, &blocks, block).await? else { return Ok(None) };
        blocks.split(block, cuts, BLOCK_SIZE);
        block = choose(&blocks);
    }
    let found = (blocks.start(block).clone(), blocks.count_before(block));
    txn.counts()?.put(key, blocks, is_new);
    Ok(Some(found))
}

/// The points that cut a block into new ones. `None` if another writer has made the counts useless.
async fn cuts_of(txn: &mut Txn<'_>, set: &Object, blocks: &Blocks, block: usize) -> Step<Option<Vec<Point>>> {
    let cut_count = ((blocks.size(block) - 1) / BLOCK_SIZE) as usize;
    let point = |row: &Row| Point { score: row.float(0), member: row.bytes(1) };
    let mut cuts: Vec<Point> = Vec::new();
    // These rows are no part of the command's answer, so they do not count against its size.
    if blocks.len() == 1 {
        cuts.extend(
            txn.run_uncharged(EVERY_POINT, &set.key, &[Int8(BLOCK_SIZE)]).await?.rows.iter().map(point),
        );
    } else {
        for _ in 0..cut_count {
            let params =
                [&datums(cuts.last().unwrap_or(blocks.start(block)))[..], &[Int8(BLOCK_SIZE)]].concat();
            let Some(cut) = txn.run_uncharged(POINT_FROM, &set.key, &params).await?.rows.first().map(point)
            else {
                break;
            };
            cuts.push(cut);
        }
    }
    match cuts.len() == cut_count {
        true => Ok(Some(cuts)),
        false if txn.has_valid_counts() => Err(inconsistent().into()),
        false => Ok(None),
    }
}

fn datums(point: &Point) -> [Datum; 2] {
    [Float8(point.score), bytea(&point.member)]
}
