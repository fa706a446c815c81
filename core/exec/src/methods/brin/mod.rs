//! BRIN as zone maps: the least and the greatest value of each key, for each range of row keys (docs/internals/format.md).
//!
//! Writers never touch a zone. They leave a pending entry with the row's values, which [`upkeep_step`] adds to the row's zone.
//!
//! - BRIN1: in every snapshot, a row has a pending entry with its values, or its zone's summary includes them.
//! - BRIN2: a zone reaches from its start to that of the next. Only the transaction with the merge lock changes zones.

mod search;
mod summary;
mod upkeep;
mod zone;

pub use upkeep::{has_stale_zone, upkeep_step, zone_count};

use super::pending::PENDING;
use super::{Entry, Found, IndexAccess, IndexMethod, Loader, Search, Tally, check_column_count};
use crate::Shared;
use orrery_base::kv::{self, ReadMode};
use orrery_base::{BoxFuture, Error, Result};
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use zone::{Zone, ZoneWriter};

pub(super) struct Brin;

impl IndexMethod for Brin {
    fn validate(&self, _: &Table, index: &Index) -> Result<()> {
        check_column_count(index)
    }

    fn entry(&self, table: &Table, index: &Index, row: &[Datum], _: &[u8]) -> Result<Entry> {
        summary::of_row(table, index, row).map(|bytes| Entry { bytes, is_unique: false })
    }

    /// A deleted row leaves an empty entry, which counts towards summarizing its zone again.
    fn replace(&self, at: IndexAccess<'_>, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()> {
        if old == new { Ok(()) } else { at.txn.put(at.tree(), &pending_key(row_key), new) }
    }

    fn loader(&self, _memory_bytes: usize) -> Option<Box<dyn Loader>> {
        Some(Box::new(ZoneWriter::starting_at(Vec::new())))
    }

    fn search<'a>(
        &self,
        at: IndexAccess<'a>,
        shared: &'a Shared,
        searches: &'a [Search],
    ) -> BoxFuture<'a, Result<Found>> {
        Box::pin(search::run(at, searches, shared.context.work_memory_bytes))
    }

    /// Checks BRIN1.
    fn covers<'a>(
        &self,
        at: IndexAccess<'a>,
        entry: &'a [u8],
        row_key: &'a [u8],
    ) -> Option<BoxFuture<'a, Result<bool>>> {
        Some(Box::pin(async move {
            let key = pending_key(row_key);
            if let Some(pending) = kv::value_of(at.cx, at.txn, at.tree(), &key, ReadMode::Snapshot).await? {
                return Ok(pending == entry);
            }
            let zone = Zone::of_row(at, row_key, ReadMode::Snapshot).await?;
            Ok(summary::union(&zone.summary, entry)? == zone.summary)
        }))
    }

    fn expect(&self, _: &[u8], _: &[u8], _: &mut Tally) -> Option<(Vec<u8>, Vec<u8>)> {
        None
    }

    /// A summary may include more than the rows need, so there is nothing to count.
    fn tally<'a>(&self, _: IndexAccess<'a>) -> BoxFuture<'a, Result<Tally>> {
        Box::pin(async { Ok(Tally::default()) })
    }
}

fn pending_key(row_key: &[u8]) -> Vec<u8> {
    [&[PENDING], row_key].concat()
}

fn damaged() -> Error {
    Error::corrupt("a zone's summary cannot be read")
}
