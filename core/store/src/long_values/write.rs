//! Writes a row as a head and parts, keeps the values that its last version had too, and deletes the others (LVAL1).

use std::borrow::Cow;
use std::sync::atomic::Ordering;

use orrery_base::kv::{Isolation, Lookup, ReadMode, Transaction};
use orrery_base::limits::{INLINE_VALUE_BYTES_MAX, KEY_BYTES_MAX};
use orrery_base::long_values::{ColumnSet, RowWrite, VariableFields};
use orrery_base::task::lock;
use orrery_base::{Error, PagePtr, Result, TreeId, buggify, injected_bug, probe};
use orrery_column::long_values::{Head, LongValue, Reference};

use super::join::{Gathered, PartSource, Parts};
use super::{KEY_SUFFIX_BYTES, PartKey};
use crate::Txn;
use crate::mem::view::View;
use crate::txn::api::check_value_len;

/// What becomes of the long values of one row.
#[derive(Default)]
struct Changes<'a> {
    kept: Vec<Reference>,
    dropped: Vec<Reference>,
    added: Vec<(Reference, Cow<'a, [u8]>)>,
    /// Whether a new value that equals a dropped one may keep that.
    may_share: bool,
}

impl Txn {
    /// See [`Transaction::try_write_row`].
    #[inline]
    pub(crate) fn write_row(
        &self,
        table: TreeId,
        key: &[u8],
        write: &RowWrite<'_>,
    ) -> Result<Option<PagePtr>> {
        let mut old = Vec::new();
        let mut may_share = true;
        if !matches!(write, RowWrite::Insert { .. }) && self.may_have_long_values(table) {
            let mut take = |stored: &[u8]| {
                old.extend(Head::of(stored).into_iter().flat_map(|head| head.references(ColumnSet::ALL)))
            };
            match self.read_stored(table, key, ReadMode::Current, &mut take)? {
                Lookup::Missing(page) => return Ok(Some(page)),
                // A scratch transaction writes over newer versions without a lock, so it cannot rely on their values to stay.
                Lookup::Found { newer } | Lookup::Absent { newer } => {
                    may_share = !newer || self.isolation() == Isolation::ReadCommitted
                }
            }
        }
        let bytes_max = if buggify!(self.store.hooks, "long values: short ones too") {
            0
        } else {
            INLINE_VALUE_BYTES_MAX
        };
        match *write {
            RowWrite::Insert { row, .. } | RowWrite::Update { row, .. }
                if row.len() <= bytes_max && old.is_empty() =>
            {
                self.put(table, key, row)?
            }
            RowWrite::Insert { row, fields } => {
                self.put_apart(table, key, row, fields, bytes_max, Changes::default())?
            }
            RowWrite::Update { row, fields, read } => {
                let (dropped, kept) = old.into_iter().partition(|value| read.contains(value.ordinal.into()));
                self.put_apart(
                    table,
                    key,
                    row,
                    fields,
                    bytes_max,
                    Changes { kept, dropped, added: Vec::new(), may_share },
                )?;
            }
            RowWrite::Delete => {
                self.delete(table, key)?;
                if !old.is_empty() && !injected_bug!(self.store.hooks, LongValueOutlivesRow) {
                    self.write_parts(table, key, &Changes { dropped: old, ..Changes::default() });
                }
            }
        }
        Ok(None)
    }

    /// Whether the newest version of some row may be a head.
    pub(crate) fn may_have_long_values(&self, table: TreeId) -> bool {
        let in_snapshot = self
            .reading()
            .as_ref()
            .filter(|reading| self.store.views.is_current(reading.epoch))
            .map(|reading| reading.view.may_have_long_values(table));
        in_snapshot.unwrap_or_else(|| self.store.views.current().0.may_have_long_values(table))
            || self.has_written_long_values(table)
    }

    #[inline]
    pub(super) fn has_written_long_values(&self, table: TreeId) -> bool {
        self.tables_with_long_values.get().is_some_and(|tables| lock(tables).contains(&table))
    }

    #[inline(never)]
    fn put_apart<'a>(
        &self,
        table: TreeId,
        key: &[u8],
        row: &'a [u8],
        fields: VariableFields<'_>,
        bytes_max: usize,
        mut changes: Changes<'a>,
    ) -> Result<()> {
        check_value_len(row.len())?;
        if (row.len() > bytes_max || !changes.kept.is_empty()) && self.may_write_parts(table, key) {
            for value in LongValue::choose(row, fields, changes.kept.len(), bytes_max) {
                match changes.dropped.iter().position(|old| value.resembles(old)) {
                    Some(place)
                        if changes.may_share
                            && self.is_stored(table, key, changes.dropped[place], value.bytes)? =>
                    {
                        probe!(self.store.hooks, "long values: an equal one is shared");
                        changes.kept.push(changes.dropped.remove(place));
                    }
                    _ => changes.added.push(value.stored()),
                }
            }
        }
        let mut references = Vec::from_iter(
            changes.added.iter().map(|(reference, _)| reference).chain(&changes.kept).copied(),
        );
        references.sort_by_key(|reference| reference.ordinal);
        if references.is_empty() {
            self.put(table, key, row)?;
        } else {
            let head = Head::encode(row, fields, &references)
                .ok_or_else(|| Error::corrupt("a row's long values do not fit its columns"))?;
            check_value_len(Head::of(&head).map_or(0, Head::row_len))?;
            self.put(table, key, &head)?;
        }
        self.write_parts(table, key, &changes);
        Ok(())
    }

    fn may_write_parts(&self, table: TreeId, key: &[u8]) -> bool {
        table.long_values().is_some()
            && key.len() + KEY_SUFFIX_BYTES <= KEY_BYTES_MAX
            && self.store.sharded_tree(table).is_none()
            && self.store.pages.allows_long_values()
    }

    /// Compares the bytes, since fingerprints can be made to collide. A value that is not in memory counts as another.
    fn is_stored(&self, table: TreeId, key: &[u8], reference: Reference, value: &[u8]) -> Result<bool> {
        let source =
            PartSource { reader: self.key_reader(), point: &self.read_point(ReadMode::Current)?, table, key };
        let mut parts = Parts::default();
        let mut stored = Vec::new();
        Ok(matches!(parts.gather(source, [reference].into_iter())?, Gathered::All)
            && reference.expand(&parts.bytes, &mut stored).is_some()
            && stored == value)
    }

    /// It cannot fail, so a row is written whole or not at all: the write of the head has made the checks.
    fn write_parts(&self, table: TreeId, row: &[u8], changes: &Changes<'_>) {
        let Some(tree) = table.long_values() else { return };
        if !changes.added.is_empty() || !changes.kept.is_empty() {
            lock(self.tables_with_long_values.get_or_init(Default::default)).insert(table);
        }
        let mark = self.mark.load(Ordering::Relaxed);
        let mut writes = lock(&self.writes);
        for (new, stored) in &changes.added {
            for (number, part) in (0..).zip(stored.chunks(new.part_len())) {
                let value = [&new.fingerprint.to_le_bytes(), part].concat();
                writes.write(
                    tree,
                    &PartKey { row, ordinal: new.ordinal, number }.encode(),
                    Some(&value),
                    mark,
                );
            }
        }
        for old in &changes.dropped {
            let successor = changes.added.iter().find(|(new, _)| new.ordinal == old.ordinal);
            for number in successor.map_or(0, |(new, _)| new.part_count())..old.part_count() {
                writes.write(tree, &PartKey { row, ordinal: old.ordinal, number }.encode(), None, mark);
            }
        }
        writes.count_in(&self.store.gauges.write_sets);
        self.record_written(writes.byte_count());
    }
}

impl View {
    #[inline]
    pub(super) fn may_have_long_values(&self, table: TreeId) -> bool {
        table.long_values().is_some_and(|tree| {
            self.tree.has_rows(tree) || self.layers.iter().any(|layer| layer.entry_count(tree) > 0)
        })
    }
}
