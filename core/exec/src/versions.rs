//! A table's rows through time: each version that was current in a period, with when it began and ended.

use super::Batch;
use super::query::{Operator, Place};
use super::scan::RowDecoder;
use arrow_array::ArrayRef;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::hash::hash64;
use orrery_base::kv::Transaction;
use orrery_base::kv::{KeyRange, Period, RowVersion, Versions};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState, Timestamp};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_plan::virtual_table::TableVersions;
use orrery_types::SqlType;
use orrery_types::catalog::{Table, codec, trees};
use orrery_types::columns::{ColumnBuilder, array_of};
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What ERASE needs to know of a version.
pub struct VersionId {
    pub key: Bytes,
    pub until: u64,
    pub value_hash: u64,
}

orrery_base::stored!(VersionId { key, until, value_hash });

/// Where an output column comes from.
#[derive(Clone, Copy)]
enum Origin {
    Id,
    /// This column of the decoder.
    Row(usize),
    Since,
    Until,
    /// The role or the transaction that began the version, or the same of its end.
    Author(usize),
}

/// See the module.
pub struct VersionScan {
    of: Arc<TableVersions>,
    place: Place,
    columns: Vec<Origin>,
    decoder: RowDecoder,
    /// `None` before the first row is asked for.
    versions: Option<Box<dyn Versions>>,
    rows: std::vec::IntoIter<RowVersion>,
}

impl VersionScan {
    /// These columns, by ordinal.
    pub fn new(of: Arc<TableVersions>, columns: &[usize], place: Place) -> Self {
        let own_count = of.table.columns.len();
        let own: Vec<usize> = columns.iter().copied().filter(|&it| it < own_count).collect();
        let mut next = 0..own.len();
        let from = |&ordinal: &usize| match ordinal.checked_sub(own_count) {
            None => Origin::Row(next.next().expect("it is one of the row's own")),
            Some(_) if of.has_ids => Origin::Id,
            Some(0) => Origin::Since,
            Some(1) => Origin::Until,
            Some(added) => Origin::Author(added - 2),
        };
        VersionScan {
            columns: columns.iter().map(from).collect(),
            decoder: RowDecoder::new(&of.table, own, None),
            of,
            place,
            versions: None,
            rows: Vec::new().into_iter(),
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.versions.is_none() {
            let Some(versions) = open(cx, &self.of, &self.place).await? else { return Ok(None) };
            self.versions = Some(versions);
        }
        if self.rows.len() == 0
            && let Some(versions) = &mut self.versions
        {
            self.rows = versions.next_batch(cx).await?.into_iter();
        }
        let rows: Vec<RowVersion> = self.rows.by_ref().take(BATCH_ROW_COUNT).collect();
        if rows.is_empty() {
            return Ok(None);
        }
        let values: Vec<&[u8]> = rows.iter().map(|row| &*row.value).collect();
        self.decoder.push(&values, &|_, _| {}, &self.place.eval())?;
        let own = self.decoder.finish()?;
        let mut authors = BTreeMap::new();
        if self.of.has_authors {
            for at in BTreeSet::from_iter(rows.iter().flat_map(|row| [row.since, row.until])) {
                authors.insert(at, self.place.shared.context.environment.author(cx, at).await?);
            }
        }
        let column = |from: &Origin| match from {
            Origin::Row(column) => Ok(own.columns[*column].clone()),
            Origin::Id => ids(&rows),
            Origin::Since => timestamps(&rows, |row| row.since),
            Origin::Until => timestamps(&rows, |row| row.until),
            Origin::Author(place) => {
                let values = rows.iter().map(|row| &authors[&[row.since, row.until][place / 2]][place % 2]);
                array_of(values, self.of.added_columns()[place + 2].1)
            }
        };
        let columns = self.columns.iter().map(column).collect::<Result<_>>()?;
        Ok(Some(Batch { columns, row_count: rows.len() }))
    }
}

/// `None`: no time is in the period. Errors: 22023 for ends that are no times, 72000 where the history does not reach, 0A000 where none is
/// kept.
async fn open(cx: &Cx, of: &TableVersions, place: &Place) -> Result<Option<Box<dyn Versions>>> {
    let txn = &place.shared.context.txn;
    let since = versions_since(cx, &**txn, &of.table).await?;
    let period = match &of.ends {
        // This transaction has truncated or rewritten the table, and its own changes have no time yet.
        None if since == Timestamp::MAX => return Ok(None),
        // Shards give all that they still have.
        None if txn.sharding().is_some_and(|it| it.sharded_tree(of.table.tree).is_some()) => {
            return txn
                .versions(
                    of.table.tree,
                    KeyRange::all(),
                    Period { from: Timestamp::ZERO, to: Timestamp::MAX },
                )
                .map(Some);
        }
        None => Period { from: since, to: Timestamp::MAX },
        Some((from, to)) => {
            let (from, to) = (micros(from, place)?, micros(to, place)?);
            Period { from: end_of(from), to: end_of(if of.is_open { to - 1 } else { to }) }
        }
    };
    if period.from > period.to {
        return Ok(None);
    }
    if period.from.micros() > cx.now() && period.from > txn.snapshot_timestamp() {
        let message = "a time of the future cannot be read";
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    if period.from < since {
        let message = "snapshot too old: the history of the table does not reach back to it";
        return Err(Error::new(SqlState::SNAPSHOT_TOO_OLD, message));
    }
    txn.versions(of.table.tree, KeyRange::all(), period).map(Some)
}

fn micros(end: &Expr, place: &Place) -> Result<i64> {
    match eval::constant(end, &place.eval())? {
        Datum::Timestamptz(micros) => Ok(micros.max(0)),
        _ => {
            let message = "FOR SYSTEM_TIME with what is not a time that can be read";
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }
}

/// The last time within a microsecond.
fn end_of(micros: i64) -> Timestamp {
    let next = u64::try_from(micros.saturating_add(1)).unwrap_or_default();
    match next > Timestamp::MAX.micros() {
        true => Timestamp::MAX,
        false => Timestamp(Timestamp::from_micros(next).0.saturating_sub(1)),
    }
}

fn timestamps(rows: &[RowVersion], of: fn(&RowVersion) -> Timestamp) -> Result<ArrayRef> {
    let mut column = ColumnBuilder::new(SqlType::Timestamptz, rows.len());
    for row in rows {
        let micros = match of(row) {
            Timestamp::MAX => i64::MAX,
            at => at.micros() as i64,
        };
        column.push(&Datum::Timestamptz(micros))?;
    }
    column.finish()
}

fn ids(rows: &[RowVersion]) -> Result<ArrayRef> {
    let mut column = ColumnBuilder::new(SqlType::Bytea, rows.len());
    for row in rows {
        let id = VersionId {
            key: Bytes(row.key[..].into()),
            until: row.until.0,
            value_hash: hash64(0, &row.value),
        };
        column.push(&Datum::Bytea(id.to_bytes().into()))?;
    }
    column.finish()
}

impl Operator for VersionScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}

/// From when on the versions of a table's rows are known: what it had before it was truncated or written anew lay in another tree.
/// Errors: as [`Transaction::versions_since`].
async fn versions_since(cx: &Cx, txn: &dyn Transaction, table: &Table) -> Result<Timestamp> {
    let mut since = txn.versions_since(table.tree)?;
    if table.tree == table.id {
        return Ok(since);
    }
    let range = KeyRange::prefix(&table.id.0.to_be_bytes());
    let period = Period { from: txn.versions_since(trees::TABLES)?, to: Timestamp::MAX };
    let mut definitions = txn.versions(trees::TABLES, range, period)?;
    loop {
        let batch = definitions.next_batch(cx).await?;
        if batch.is_empty() {
            return Ok(since);
        }
        for definition in batch {
            if codec::decode_table(&definition.value)?.tree != table.tree {
                since = since.max(definition.until);
            }
        }
    }
}
