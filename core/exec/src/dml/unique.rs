//! Keys that must be unique: locking them, finding who has them, and keeping index entries.

use super::check::duplicate;
use super::target::{Newest, Target};
use crate::methods::exclusion::{self, Checked};
use crate::methods::{IndexAccess, method_of};
use orrery_base::kv::{ReadMode, RowLock};
use orrery_base::{Cx, Error, Result, SqlState, TreeId, injected_bug};
use orrery_types::catalog::{Entries, Index, IndexColumn, Table};
use orrery_types::datum::Datum;

use orrery_types::names;

/// An index entry of a row.
pub(super) struct Entry {
    pub(super) tree: TreeId,
    /// See [`crate::methods::Entry::bytes`].
    pub(super) key: Vec<u8>,
    pub(super) is_unique: bool,
    /// The index's place in the table.
    place: usize,
    /// The row's key, if the method locks that in its tree.
    locked_row: Option<Vec<u8>>,
}

/// A key that another row has.
pub(super) struct Conflict {
    pub(super) error: Error,
    /// The other row was committed after the snapshot: the statement cannot see it.
    pub(super) is_invisible: bool,
}

impl Target<'_> {
    /// The index entries of a row that was read from the table.
    pub(super) fn stored_entries(&self, row: &[Datum], primary_key: &[u8]) -> Result<Vec<Entry>> {
        self.entries(&self.computed.filled(row, &self.context.governor)?, primary_key)
    }

    /// The index entries of a row whose generated columns are computed.
    pub(super) fn entries(&self, row: &[Datum], primary_key: &[u8]) -> Result<Vec<Entry>> {
        let entry = |(place, index): (usize, &Index)| {
            let method = method_of(index);
            let entry = method.entry(self.table, index, row, primary_key)?;
            if index.kind.is_vector() {
                self.context.environment.vectors().record_write(index.tree);
            }
            let locked_row = (method.locks_rows() && !entry.bytes.is_empty()).then(|| primary_key.to_vec());
            Ok(Entry { tree: index.tree, key: entry.bytes, is_unique: entry.is_unique, place, locked_row })
        };
        self.table.indexes.iter().enumerate().map(entry).collect()
    }

    fn index_of<'a>(&'a self, cx: &'a Cx, entry: &Entry) -> IndexAccess<'a> {
        IndexAccess {
            cx,
            txn: &*self.context.txn,
            table: self.table,
            index: &self.table.indexes[entry.place],
        }
    }

    async fn lock_entry(&self, cx: &Cx, entry: &Entry) -> Result<()> {
        match &entry.locked_row {
            Some(row_key) => {
                // Such an entry may take many writes, or many locks.
                self.context.spill_writes(cx).await?;
                self.lock(cx, entry.tree, row_key, RowLock::Update).await
            }
            None if entry.is_unique => self.lock(cx, entry.tree, &entry.key, RowLock::Update).await,
            None => Ok(()),
        }
    }

    /// Locks the row's primary key and says whether another row has it (DML3, DML4).
    pub(super) async fn primary_conflict(
        &self,
        cx: &Cx,
        key: &[u8],
        row: &[Datum],
    ) -> Result<Option<Conflict>> {
        self.lock_to_claim(cx, self.table.tree, key).await?;
        match self.newest(cx, self.table.tree, key, mode(cx)).await? {
            Newest::Gone => {
                self.check_vacant(cx, self.table.tree, key).await?;
                Ok(None)
            }
            Newest::Row(_, is_invisible) => {
                self.context.txn.is_going_to_write(self.table.tree, key)?;
                let name = self.table.primary_key_name.as_deref().unwrap_or(&self.table.name);
                let error = duplicate(&self.context.format, self.table, name, &self.table.primary_key, row);
                Ok(Some(Conflict { error, is_invisible }))
            }
        }
    }

    /// Locks a new entry, and says whether a row other than `own` conflicts with it.
    pub(super) async fn entry_conflict(
        &self,
        cx: &Cx,
        entry: &Entry,
        row: &[Datum],
        own: Option<&[u8]>,
    ) -> Result<Option<Conflict>> {
        if let Some(row_key) = &entry.locked_row {
            let (at, mut found) = (self.index_of(cx, entry), None);
            if at.index.kind.is_exclusion() && !at.index.timing.0 {
                found = Box::pin(exclusion::conflict(
                    at,
                    &exclusion::values_of(at.index, row),
                    Checked::Row(row_key),
                ))
                .await?;
            }
            self.lock_entry(cx, entry).await?;
            return Ok(found.map(|(error, is_invisible)| Conflict { error, is_invisible }));
        }
        if !entry.is_unique {
            return self.refuse_repeated(entry, row).map(|()| None);
        }
        self.refuse_unchecked(entry)?;
        self.lock_to_claim(cx, entry.tree, &entry.key).await?;
        match self.newest(cx, entry.tree, &entry.key, mode(cx)).await? {
            Newest::Row(holder, is_invisible) if own != Some(holder.as_slice()) => {
                self.context.txn.is_going_to_write(entry.tree, &entry.key)?;
                let index = &self.table.indexes[entry.place];
                let key = &index.columns[..index.key_column_count()];
                let ordinals: Vec<_> = key.iter().map(|column| column.ordinal).collect();
                let error = duplicate(&self.context.format, self.table, &index.name, &ordinals, row);
                Ok(Some(Conflict { error, is_invisible }))
            }
            Newest::Row(..) => Ok(None),
            Newest::Gone => {
                self.check_vacant(cx, entry.tree, &entry.key).await?;
                Ok(None)
            }
        }
    }

    /// Errors: 23505 for a row with a NULL in the key of an index in which NULLs are equal, while equal rows are there.
    fn refuse_repeated(&self, entry: &Entry, row: &[Datum]) -> Result<()> {
        let is_it = |index: &&Index| {
            index.tree == entry.tree && index.entries == Entries::Repeated && index.nulls_equal
        };
        let Some(index) = self.table.indexes.iter().find(is_it) else { return Ok(()) };
        let key = &index.columns[..index.key_column_count()];
        let is_whole = key.iter().all(|column| !row[column.ordinal].is_null());
        let is_left_out = index.predicate.is_some() && row[index.columns[key.len()].ordinal].is_null();
        if is_whole || is_left_out { Ok(()) } else { Err(repeated(self.table, index)) }
    }

    /// Errors: 53100 for an index that opening the database could not make anew: it cannot say which rows are equal.
    fn refuse_unchecked(&self, entry: &Entry) -> Result<()> {
        let is_it = |index: &&Index| {
            index.tree == entry.tree && index.entries == Entries::Unchecked && index.nulls_equal
        };
        let Some(index) = self.table.indexes.iter().find(is_it) else { return Ok(()) };
        let name = names::last(&index.name);
        let message = format!(
            "the unique index \"{name}\" must be made anew, and the disk was full when that was tried"
        );
        let hint = format!("Make space, then run REINDEX INDEX {name}, or open the database again.");
        Err(Error::new(SqlState::DISK_FULL, message)
            .with_detail("An earlier version made some of its entries in another way.")
            .with_hint(hint))
    }

    /// Locks and removes a row's index entries (DML3).
    pub(super) async fn delete_entries(&self, cx: &Cx, entries: &[Entry], primary_key: &[u8]) -> Result<()> {
        for entry in entries {
            self.replace_entry(cx, entry, &[], primary_key).await?;
        }
        Ok(())
    }

    /// Locks an entry, and replaces it by one whose conflicts were looked for.
    pub(super) async fn replace_entry(
        &self,
        cx: &Cx,
        old: &Entry,
        new: &[u8],
        primary_key: &[u8],
    ) -> Result<()> {
        self.lock_entry(cx, old).await?;
        let removed = if injected_bug!(cx.hooks(), IgnoreIndexOnDelete) { &[] } else { &old.key[..] };
        self.index_of(cx, old).replace(removed, new, primary_key)
    }

    /// Adds index entries whose conflicts were looked for.
    pub(super) fn put_entries(&self, cx: &Cx, entries: &[Entry], primary_key: &[u8]) -> Result<()> {
        entries.iter().try_for_each(|entry| self.index_of(cx, entry).replace(&[], &entry.key, primary_key))
    }
}

/// What is to be done about an index of [`Entries::Repeated`].
pub fn repeated(table: &Table, index: &Index) -> Error {
    let name = names::last(&index.name);
    let column = |it: &IndexColumn| names::last(&table.columns[it.ordinal].name).to_owned();
    let key: Vec<String> = index.columns[..index.key_column_count()].iter().map(column).collect();
    let message = format!("rows of table \"{}\" are equal in the unique index \"{name}\"", table.name);
    Error::new(SqlState::UNIQUE_VIOLATION, message)
        .with_detail(format!(
            "An earlier version let rows in that are equal in ({}){}.",
            key.join(", "),
            if index.nulls_equal { ", NULLs included" } else { "" }
        ))
        .with_hint(format!("Change or delete all but one of each, then run REINDEX INDEX {name}."))
}

/// Uniqueness is a matter of the newest versions (DML4).
pub(super) fn mode(cx: &Cx) -> ReadMode {
    if injected_bug!(cx.hooks(), SnapshotReadUniqueCheck) { ReadMode::Snapshot } else { ReadMode::Current }
}
