//! KEYS, RANDOMKEY and the SCAN family. A cursor is the hash at which to go on, so a name that exists throughout is returned exactly once.

use super::members::{self, Member};
use super::prelude::*;
use crate::glob;
use crate::keyspace::HASH_END;
use crate::reply::float_text;

pub(super) const COMMANDS: &[Command] = &commands! {
    "hscan", 2.., Read, scan_members(Kind::Hash);
    "keys", 1, Read, keys;
    "randomkey", 0, Read, random_key;
    "scan", 1.., Read, scan_keys;
    "sscan", 2.., Read, scan_members(Kind::Set);
    "zscan", 2.., Read, scan_members(Kind::SortedSet);
};

/// `db + 0` keeps the planner on the index by hash.
const KEYS_FROM: &str = "SELECT key, long_key, type, hash FROM redis.keys \
    WHERE db + 0 = $1 AND (expires_ms <= $2) IS NOT TRUE AND hash >= $3 ORDER BY hash LIMIT $4";
const KEYS_BETWEEN: &str = "SELECT key, long_key FROM redis.keys WHERE db = $1 AND (expires_ms <= $2) IS NOT TRUE AND key BETWEEN $3 AND $4";
const HASH_COLUMN: usize = 3;
/// A collection of up to so many is returned in one call, as by Redis.
const SMALL_LENGTH: i64 = 128;

struct Scan<'a> {
    cursor: i64,
    count: i64,
    pattern: &'a [u8],
    type_name: Option<String>,
    with_values: bool,
}

impl<'a> Scan<'a> {
    fn parse(mut args: Args<'a>) -> Step<Self> {
        let cursor =
            args::parsed::<u64>(args.word()?).ok_or(refused("ERR invalid cursor"))?.min(HASH_END) as i64;
        let mut scan =
            Scan { cursor, count: 10, pattern: b"*", type_name: None, with_values: args.name != "sscan" };
        while let Some(option) = args.keyword() {
            match (&*option, args.name) {
                ("match", _) => scan.pattern = args.word()?,
                ("count", _) => scan.count = args.at_least(1, "ERR syntax error")?.min(1 << 32),
                ("type", "scan") => scan.type_name = Some(args.keyword().ok_or(SYNTAX)?),
                ("novalues", "hscan") | ("noscores", "zscan") => scan.with_values = false,
                _ => return Err(SYNTAX),
            }
        }
        Ok(scan)
    }

    /// The next cursor, and the rows before it that match.
    async fn page(&self, txn: &mut Txn<'_>, of: Option<&Object>) -> Step<(String, Vec<Row>)> {
        let mut count = self.count;
        loop {
            let mut rows = rows_from(txn, of, self.cursor, count + 1).await?;
            let next = rows.get(count as usize).map(|it| it.integer(HASH_COLUMN));
            rows.retain(|it| Some(it.integer(HASH_COLUMN)) != next);
            if next.is_none() || !rows.is_empty() {
                return Ok((next.unwrap_or(0).to_string(), matching(rows, self.pattern)?));
            }
            // A cursor cannot point between names of the same hash.
            count *= 2;
        }
    }
}

fn matching(rows: Vec<Row>, pattern: &[u8]) -> Step<Vec<Row>> {
    rows.into_iter()
        .filter_map(|row| glob::matches(pattern, &row.name()).map(|it| it.then_some(row)).transpose())
        .collect()
}

/// A collection's members, or else the keys, from a hash on.
pub(super) async fn rows_from(
    txn: &mut Txn<'_>,
    of: Option<&Object>,
    hash: i64,
    count: i64,
) -> Step<Vec<Row>> {
    if let Some(object) = of {
        return Ok(txn
            .run(members::statements(object).from, &object.key, &[Int8(hash), Int8(count)])
            .await?
            .rows);
    }
    txn.write_back().await?;
    Ok(txn.query(KEYS_FROM, [txn.db, txn.now_ms, hash, count].map(Int8).into()).await?.rows)
}

/// One of the rows after a random hash. The first alone would favour names after wide gaps.
pub(super) async fn random_row(txn: &mut Txn<'_>, of: Option<&Object>) -> Step<Option<Row>> {
    const CHOICE_COUNT: i64 = 16;
    let hash = txn.rng.below(HASH_END) as i64;
    let mut rows = rows_from(txn, of, hash, CHOICE_COUNT).await?;
    if let missing @ 1.. = CHOICE_COUNT - rows.len() as i64 {
        rows.extend(
            rows_from(txn, of, 0, missing).await?.into_iter().filter(|it| it.integer(HASH_COLUMN) < hash),
        );
    }
    txn.rng.shuffle(&mut rows);
    Ok(rows.pop())
}

async fn random_key(txn: &mut Txn<'_>, _: Args<'_>) -> Answer {
    Ok(random_row(txn, None).await?.map(|it| it.name()).into())
}

async fn keys(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    use crate::keyspace::SHORT_BYTES_MAX;
    let pattern = args.word()?;
    let prefix = pattern.iter().copied().take_while(|it| !b"*?[\\".contains(it)).take(SHORT_BYTES_MAX);
    let (first, last) = (prefix.clone().collect(), prefix.chain([0xff; 2 * SHORT_BYTES_MAX]).collect());
    txn.write_back().await?;
    let rows = txn
        .query(KEYS_BETWEEN, vec![Int8(txn.db), Int8(txn.now_ms), bytea(&first), bytea(&last)])
        .await?
        .rows;
    Ok(Reply::array(matching(rows, pattern)?.iter().map(Row::name)))
}

async fn scan_keys(txn: &mut Txn<'_>, args: Args<'_>) -> Answer {
    let scan = Scan::parse(args)?;
    let (next, mut rows) = scan.page(txn, None).await?;
    rows.retain(|row| scan.type_name.as_ref().is_none_or(|it| it == row.text(2)));
    Ok(Reply::pair(next, Reply::array(rows.iter().map(Row::name))))
}

async fn scan_members(txn: &mut Txn<'_>, mut args: Args<'_>, kind: Kind) -> Answer {
    let (object, mut scan) = (txn.open(args.word()?, kind).await?, Scan::parse(args)?);
    if object.length <= SMALL_LENGTH {
        scan.count = SMALL_LENGTH;
    }
    let (next, rows) =
        if object.length == 0 { ("0".to_owned(), Vec::new()) } else { scan.page(txn, Some(&object)).await? };
    let mut found: Vec<_> = rows.iter().map(Member::read).collect();
    found.sort_by(Member::order);
    let items = found.iter().flat_map(|it| {
        let value = if kind == Kind::SortedSet { float_text(it.score()).into() } else { it.value_reply() };
        [Reply::from(&it.name)].into_iter().chain(scan.with_values.then_some(value))
    });
    Ok(Reply::pair(next, Reply::array(items)))
}
