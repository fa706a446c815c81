//! Gives each version of a row the long values that it had.
//!
//! The history keeps all versions of a part in one value, which a lookup for each version would read again and again. So one scan
//! of the parts serves a *window* of many versions.

use std::collections::VecDeque;

use orrery_base::kv::{KeyRange, Period, RowVersion, Versions};
use orrery_base::limits::BATCH_BYTES;
use orrery_base::long_values::ColumnSet;
use orrery_base::task::BoxFuture;
use orrery_base::{Cx, Result, Timestamp, TreeId, buggify};
use orrery_column::long_values::{Head, Reference};

use super::PartKey;
use crate::txn::versions::VersionScan;

/// A window ends with the version that brings its parts to this size.
const WINDOW_BYTES: usize = 16 << 20;

pub(crate) struct JoinedVersions {
    table: TreeId,
    heads: VersionScan,
    waiting: VecDeque<RowVersion>,
    /// In the order of keys and times.
    window: VecDeque<Gathering>,
}

/// A version with the parts that have been found for it.
struct Gathering {
    version: RowVersion,
    /// Its last moment. The history may not reach back to its first, and a restore commits a head before its parts.
    read_at: Timestamp,
    parts: Vec<u8>,
}

impl Gathering {
    fn references(&self) -> impl Iterator<Item = Reference> {
        Head::of(&self.version.value).into_iter().flat_map(|head| head.references(ColumnSet::ALL))
    }

    fn wanted_bytes(&self) -> usize {
        self.references().map(|reference| reference.stored_len()).fold(0, usize::saturating_add)
    }

    /// Parts come in the order of their keys, which is that of the references.
    fn add(&mut self, key: PartKey<'_>, stored: &[u8]) {
        let reference = self
            .references()
            .find(|reference| reference.ordinal == key.ordinal && key.number < reference.part_count());
        let part = reference.and_then(|reference| stored.strip_prefix(&reference.fingerprint.to_le_bytes()));
        self.parts.extend_from_slice(part.unwrap_or_default());
    }

    /// See LVAL3 for a head that lacks parts.
    fn finish(self) -> RowVersion {
        let head = Head::of(&self.version.value).filter(|_| self.parts.len() == self.wanted_bytes());
        match head.and_then(|head| head.join(ColumnSet::ALL, &self.parts)) {
            Some(value) => RowVersion { value, ..self.version },
            None => self.version,
        }
    }
}

impl JoinedVersions {
    pub(crate) fn new(table: TreeId, heads: VersionScan) -> JoinedVersions {
        JoinedVersions { table, heads, waiting: VecDeque::new(), window: VecDeque::new() }
    }

    async fn read_window(&mut self, cx: &Cx) -> Result<()> {
        if self.waiting.is_empty() {
            self.waiting = self.heads.next_batch(cx).await?.into();
        }
        let mut free_bytes =
            if buggify!(cx.hooks(), "long values: a short window of versions") { 1 } else { WINDOW_BYTES };
        while free_bytes > 0
            && let Some(version) = self.waiting.pop_front()
        {
            let read_at = Timestamp(version.until.0.saturating_sub(1)).min(self.heads.snapshot());
            let gathering = Gathering { version, read_at, parts: Vec::new() };
            free_bytes = free_bytes.saturating_sub(gathering.wanted_bytes());
            self.window.push_back(gathering);
        }
        let (Some(tree), Some((range, period))) = (self.table.long_values(), self.extent_of_parts()) else {
            return Ok(());
        };
        let mut parts = self.heads.beside(tree, range, period)?;
        loop {
            let batch = parts.next_batch(cx).await?;
            if batch.is_empty() {
                return Ok(());
            }
            batch.iter().for_each(|part| self.distribute(part));
        }
    }

    /// `None` if the window has no heads.
    fn extent_of_parts(&self) -> Option<(KeyRange, Period)> {
        let heads = || self.window.iter().filter(|row| Head::of(&row.version.value).is_some());
        let times = || heads().map(|row| row.read_at);
        let range = KeyRange {
            start: KeyRange::prefix(&heads().next()?.version.key).start,
            end: KeyRange::prefix(&heads().next_back()?.version.key).end,
        };
        Some((range, Period { from: times().min()?, to: times().max()? }))
    }

    /// Gives a part to all versions that share it.
    fn distribute(&mut self, part: &RowVersion) {
        let Some(key) = PartKey::decode(&part.key) else { return };
        let place =
            |time| self.window.partition_point(|row| (&row.version.key[..], row.read_at) < (key.row, time));
        let sharing = place(part.since)..place(part.until);
        self.window.range_mut(sharing).for_each(|row| row.add(key, &part.value));
    }
}

impl Versions for JoinedVersions {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowVersion>>> {
        Box::pin(async move {
            if self.window.is_empty() {
                self.read_window(cx).await?;
            }
            let mut batch = Vec::new();
            let mut byte_count = 0;
            while byte_count < BATCH_BYTES
                && let Some(version) = self.window.pop_front().map(Gathering::finish)
            {
                byte_count += version.value.len();
                batch.push(version);
            }
            cx.charge(byte_count).await?;
            Ok(batch)
        })
    }
}
