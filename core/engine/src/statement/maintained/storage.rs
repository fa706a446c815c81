//! What a maintained view stores (docs/internals/format.md): its rows with their indexes, its groups, and its progress.

use orrery_base::codec::Stored;
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::long_values::{ColumnSet, RowWrite};
use orrery_base::{Cx, Result, TreeId, stored};
use orrery_exec::incremental::{Group, damaged};
use orrery_exec::methods::IndexAccess;
use orrery_store::{Lsn, Txn, read_rows};
use orrery_types::catalog::Table;
use orrery_types::catalog::trees::CHANGE_READERS;
use orrery_types::codec::RowLayout;
use orrery_types::datum::Datum;
use orrery_types::{SqlType, encode};

/// In the tree of groups, after their keys: the ids of the second and further copies of a row.
const COPY: u8 = 2;
/// After those: the groups of expired rows.
pub(super) const EXPIRED: u8 = 3;

#[derive(Clone, Default, PartialEq)]
pub(super) struct Progress {
    /// Zeros while the view is not built.
    pub(super) position: [u8; 8],
    pub(super) fingerprint: u64,
    pub(super) last_row_id: i64,
    pub(super) rebuild_count: i64,
}

stored!(Progress { position, fingerprint, last_row_id, rebuild_count });

impl Progress {
    pub(super) async fn read(cx: &Cx, txn: &Txn, view: &Table) -> Result<Progress> {
        read(cx, txn, CHANGE_READERS, &view.reader_key()).await.map(Option::unwrap_or_default)
    }

    pub(super) fn position(&self) -> Option<Lsn> {
        Some(Lsn(u64::from_be_bytes(self.position))).filter(|it| *it >= Lsn::FIRST)
    }
}

#[derive(Default)]
pub(super) struct StoredGroup {
    pub(super) key: Vec<u8>,
    pub(super) group: Group,
    /// Of its first row.
    pub(super) row_id: i64,
    pub(super) row_count: i64,
}

stored!(StoredGroup { group, row_id, row_count; key });

/// Its reads see its writes after [`Storage::flush`].
pub(super) struct Storage<'a> {
    pub(super) cx: &'a Cx,
    pub(super) txn: &'a Txn,
    pub(super) table: &'a Table,
    groups: TreeId,
    layout: RowLayout,
    types: Vec<SqlType>,
    pub(super) progress: Progress,
    saved: Progress,
    pub(super) written_count: u64,
}

impl<'a> Storage<'a> {
    /// The view in `txn`, which has the snapshot of `reader`.
    pub(super) async fn open(
        cx: &'a Cx,
        reader: &Txn,
        txn: &'a Txn,
        table: &'a Table,
    ) -> Result<Storage<'a>> {
        let (progress, groups) =
            (Progress::read(cx, txn, table).await?, table.group_tree().ok_or_else(damaged)?);
        let (layout, types) = (encode::layout(table), encode::types(table));
        let storage = Storage {
            cx,
            txn,
            table,
            groups,
            layout,
            types,
            saved: progress.clone(),
            progress,
            written_count: 0,
        };
        if reader.has_written() && reader.id() != txn.id() {
            Box::pin(storage.copy_new_indexes(reader)).await?;
        }
        Ok(storage)
    }

    /// A scratch transaction lacks the indexes that the reader has built and not committed.
    async fn copy_new_indexes(&self, reader: &Txn) -> Result<()> {
        let is_new = |tree| self.txn.estimated_row_count(tree) == 0 && reader.estimated_row_count(tree) > 0;
        for index in Vec::from_iter(self.table.indexes.iter().filter(|it| is_new(it.tree))) {
            let (access, mut unread) =
                (IndexAccess { cx: self.cx, txn: self.txn, table: self.table, index }, KeyRange::all());
            while let rows = read_rows(self.cx, self.txn, self.table.tree, &mut unread).await?
                && !rows.is_empty()
            {
                for (key, row) in rows {
                    access.replace(
                        &[],
                        &access.entry(&encode::decode_row(&self.layout, &self.types, &row)?, &key)?.bytes,
                        &key,
                    )?;
                }
                self.txn.spill_writes(self.cx).await?;
            }
        }
        Ok(())
    }

    pub(super) fn save_progress(&self) -> Result<()> {
        if self.progress == self.saved {
            return Ok(());
        }
        self.txn.put(CHANGE_READERS, &self.table.reader_key(), &self.progress.to_bytes())
    }

    pub(super) fn flush(&self) -> Result<()> {
        self.txn.begin_own_statement()
    }

    /// An empty group if there is none.
    pub(super) async fn group(&mut self, key: Vec<u8>) -> Result<StoredGroup> {
        let stored = read(self.cx, self.txn, self.groups, &key).await?;
        Ok(StoredGroup {
            key,
            ..stored.unwrap_or_else(|| StoredGroup { row_id: self.new_row_id(), ..StoredGroup::default() })
        })
    }

    pub(super) fn all_groups() -> KeyRange {
        KeyRange { end: std::ops::Bound::Excluded(vec![COPY]), ..KeyRange::all() }
    }

    pub(super) async fn next_groups(&self, unread: &mut KeyRange) -> Result<Vec<StoredGroup>> {
        let rows = read_rows(self.cx, self.txn, self.groups, unread).await?;
        rows.into_iter()
            .map(|(key, value)| {
                Ok(StoredGroup { key, ..StoredGroup::from_bytes(&value).ok_or_else(damaged)? })
            })
            .collect()
    }

    pub(super) async fn put_group(&self, stored: &StoredGroup) -> Result<()> {
        self.txn.put(self.groups, &stored.key, &stored.to_bytes())?;
        self.pace().await
    }

    /// Stores a group with so many copies of its row.
    pub(super) async fn put_rows(
        &mut self,
        mut stored: StoredGroup,
        row: &[Datum],
        count: i64,
    ) -> Result<()> {
        self.replace_row(stored.row_id, stored.row_count > 0, (count > 0).then_some(row)).await?;
        let copy_key =
            |number: i64| [&[COPY][..], &stored.row_id.to_be_bytes(), &number.to_be_bytes()].concat();
        for key in (count.max(1)..stored.row_count).map(copy_key) {
            let id = read(self.cx, self.txn, self.groups, &key).await?.ok_or_else(damaged)?;
            self.replace_row(id, true, None).await?;
            self.txn.delete(self.groups, &key)?;
        }
        for key in (stored.row_count.max(1)..count).map(copy_key) {
            let id = self.new_row_id();
            self.replace_row(id, false, Some(row)).await?;
            self.txn.put(self.groups, &key, &id.to_bytes())?;
        }
        stored.row_count = count;
        if stored.group.count == 0 && count == 0 {
            self.txn.delete(self.groups, &stored.key)
        } else {
            self.put_group(&stored).await
        }
    }

    /// Makes the view unbuilt.
    pub(super) async fn clear(&mut self) -> Result<()> {
        self.progress.position = Default::default();
        let mut unread = Storage::all_groups();
        while let groups = self.next_groups(&mut unread).await?
            && !groups.is_empty()
        {
            for stored in groups {
                self.put_rows(StoredGroup { group: Group::default(), ..stored }, &[], 0).await?;
            }
        }
        self.flush()
    }

    fn new_row_id(&mut self) -> i64 {
        self.progress.last_row_id += 1;
        self.progress.last_row_id
    }

    async fn replace_row(&mut self, id: i64, exists: bool, new: Option<&[Datum]>) -> Result<()> {
        let (cx, txn, table) = (self.cx, self.txn, self.table);
        let (mut key, mut bytes) = (Vec::new(), Vec::new());
        encode::row_id_key(id, &mut key);
        new.map_or(Ok(()), |row| encode::row(&self.layout, &self.types, row, &mut bytes))?;
        let old =
            if exists { kv::value_of(cx, txn, table.tree, &key, ReadMode::Snapshot).await? } else { None };
        if old.as_deref().unwrap_or_default() == bytes {
            return Ok(());
        }
        let old = old
            .filter(|_| !table.indexes.is_empty())
            .map(|it| encode::decode_row(&self.layout, &self.types, &it))
            .transpose()?;
        for access in table.indexes.iter().map(|index| IndexAccess { cx, txn, table, index }) {
            let entry = |row: Option<&[Datum]>| {
                row.map_or(Ok(Vec::new()), |row| access.entry(row, &key).map(|it| it.bytes))
            };
            let (old, new) = (entry(old.as_deref())?, entry(new)?);
            if old != new {
                access.replace(&old, &new, &key)?;
            }
        }
        self.written_count += 1;
        let update =
            RowWrite::Update { row: &bytes, fields: self.layout.variable_fields(), read: ColumnSet::ALL };
        kv::write_row(cx, txn, table.tree, &key, if new.is_some() { update } else { RowWrite::Delete })
            .await?;
        self.pace().await
    }

    async fn pace(&self) -> Result<()> {
        if self.txn.needs_spill() {
            self.txn.spill_writes(self.cx).await?;
        }
        self.cx.charge(256).await
    }
}

async fn read<T: Stored>(cx: &Cx, txn: &Txn, tree: TreeId, key: &[u8]) -> Result<Option<T>> {
    kv::value_of(cx, txn, tree, key, ReadMode::Snapshot)
        .await?
        .map(|it| T::from_bytes(&it).ok_or_else(damaged))
        .transpose()
}
