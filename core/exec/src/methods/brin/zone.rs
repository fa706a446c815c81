//! Reads and writes zones, and cuts rows that come in key order into them.

use super::{damaged, summary};
use crate::methods::{IndexAccess, Loader};
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::{BoxFuture, Result};
use orrery_types::datum::Datum;
use std::ops::Bound;

/// The first byte of a zone's key. Zones come after the pending entries.
pub(super) const ZONE: u8 = 3;

#[derive(Default)]
pub(super) struct Zone {
    /// The least row key in it.
    pub(super) start: Vec<u8>,
    /// How many more changes it takes until it is stale. A stale zone is right, but may be wider and larger than it need be.
    pub(super) changes_left: u32,
    pub(super) summary: Vec<u8>,
}

impl Zone {
    /// The zone that a row belongs to. Before the first stored one lies an empty zone.
    pub(super) async fn of_row(at: IndexAccess<'_>, row_key: &[u8], mode: ReadMode) -> Result<Zone> {
        let range = KeyRange { start: Bound::Included(vec![ZONE]), end: Bound::Included(key_of(row_key)) };
        at.first_in(range, mode, true)
            .await?
            .map_or(Ok(Zone::default()), |(key, value)| Zone::read(&key, &value))
    }

    pub(super) fn read(key: &[u8], value: &[u8]) -> Result<Zone> {
        let (changes_left, summary) = split_value(value)?;
        Ok(Zone { start: key[1..].to_vec(), changes_left, summary: summary.to_vec() })
    }

    pub(super) fn write(&self, at: IndexAccess<'_>) -> Result<()> {
        at.txn.put(
            at.tree(),
            &key_of(&self.start),
            &[&self.changes_left.to_be_bytes()[..], &self.summary[..]].concat(),
        )
    }
}

pub(super) fn key_of(start: &[u8]) -> Vec<u8> {
    [&[ZONE], start].concat()
}

/// The row keys of a zone, given the start of the next one.
pub(super) fn row_range(start: &[u8], next: Option<&[u8]>) -> KeyRange {
    KeyRange {
        start: if start.is_empty() { Bound::Unbounded } else { Bound::Included(start.to_vec()) },
        end: next.map_or(Bound::Unbounded, |next| Bound::Excluded(next.to_vec())),
    }
}

/// [`Zone::changes_left`] and the summary. Errors: XX001.
pub(super) fn split_value(value: &[u8]) -> Result<(u32, &[u8])> {
    let (count, summary) = value.split_first_chunk::<4>().ok_or_else(damaged)?;
    Ok((u32::from_be_bytes(*count), summary))
}

pub(super) struct ZoneWriter {
    zone: Zone,
    row_count: usize,
}

impl ZoneWriter {
    pub(super) fn starting_at(start: Vec<u8>) -> Self {
        ZoneWriter { zone: Zone { start, ..Zone::default() }, row_count: 0 }
    }

    pub(super) fn push(&mut self, at: IndexAccess<'_>, row: &[Datum], row_key: &[u8]) -> Result<()> {
        debug_assert!(self.zone.start.as_slice() <= row_key, "the rows of zones come in key order");
        if self.row_count >= at.index.zone_row_count() {
            self.finish(at)?;
            *self = ZoneWriter::starting_at(row_key.to_vec());
        }
        self.row_count += 1;
        self.zone.summary = summary::union(&self.zone.summary, &summary::of_row(at.table, at.index, row)?)?;
        Ok(())
    }

    /// Writes the last zone, unless it has no rows.
    pub(super) fn finish(&mut self, at: IndexAccess<'_>) -> Result<()> {
        // So summarizing a zone again reads at most three rows for each change.
        self.zone.changes_left = self.row_count.div_ceil(2) as u32;
        if self.row_count == 0 { Ok(()) } else { self.zone.write(at) }
    }
}

impl Loader for ZoneWriter {
    fn add<'a>(
        &'a mut self,
        at: IndexAccess<'a>,
        row: &'a [Datum],
        row_key: &'a [u8],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(std::future::ready(self.push(at, row, row_key)))
    }

    fn flush<'a>(&'a mut self, at: IndexAccess<'a>) -> BoxFuture<'a, Result<()>> {
        Box::pin(std::future::ready(self.finish(at)))
    }
}
