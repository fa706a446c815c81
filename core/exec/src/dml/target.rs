//! The table a statement writes to: its layout, and locking and reading its rows.

use super::changed_concurrently;
use super::parts::Keys;
use crate::ExecContext;
use crate::VirtualColumns;
use orrery_base::kv;
use orrery_base::kv::{Isolation, Lookup, ReadMode, RowLock, Wait};
use orrery_base::long_values::{ColumnSet, RowWrite};
use orrery_base::task::lock;
use orrery_base::{Cx, Result, TreeId};
use orrery_expr::Expr;
use orrery_plan::CarriedColumns;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::changes::Record;
use orrery_types::codec::RowLayout;
use orrery_types::datum::Datum;
use orrery_types::encode::{self, OldRows};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// A table being written to.
pub(crate) struct Target<'a> {
    pub(crate) context: &'a ExecContext,
    pub(crate) table: &'a Arc<Table>,
    /// Whose foreign keys and triggers apply: `table`, or the hypertable through which a row goes into a chunk.
    pub(super) governed_by: &'a Arc<Table>,
    pub(super) layout: RowLayout,
    pub(crate) types: Vec<SqlType>,
    old: OldRows,
    pub(super) computed: VirtualColumns,
    pub(super) carried: &'a CarriedColumns,
    /// Keys, by tree, that rows of this statement moved away from, where it has no others beside it.
    vacated: Keys,
    /// The statement has given a row another key.
    pub(super) has_moved_rows: AtomicBool,
}

/// The newest version of a row.
pub(crate) enum Newest {
    /// There, with its bytes; whether another transaction committed it after the snapshot.
    Row(Vec<u8>, bool),
    /// Not there.
    Gone,
}

impl<'a> Target<'a> {
    /// For locking and reading rows.
    pub(crate) fn new(context: &'a ExecContext, table: &'a Arc<Table>) -> Self {
        Target::for_writing(context, table, &[])
    }

    pub(super) fn for_writing(
        context: &'a ExecContext,
        table: &'a Arc<Table>,
        generated: &[(usize, Expr)],
    ) -> Self {
        Target {
            context,
            table,
            governed_by: table,
            layout: encode::layout(table),
            types: encode::types(table),
            old: OldRows::of(table),
            computed: VirtualColumns::new(table, generated),
            carried: CarriedColumns::none(),
            vacated: Keys::default(),
            has_moved_rows: AtomicBool::new(false),
        }
    }

    /// Locks a row, waiting if it must.
    pub(super) async fn lock(&self, cx: &Cx, tree: TreeId, key: &[u8], mode: RowLock) -> Result<()> {
        if !self.context.txn.try_lock(tree, key, mode)? {
            self.context.txn.lock(cx, tree, key, mode, Wait::Block).await?;
        }
        Ok(())
    }

    /// The newest version of a key's value.
    pub(crate) async fn newest(&self, cx: &Cx, tree: TreeId, key: &[u8], mode: ReadMode) -> Result<Newest> {
        let mut value = Vec::new();
        let mut found = |bytes: &[u8]| value.extend_from_slice(bytes);
        let wanted = if tree == self.table.tree { self.carried.read } else { ColumnSet::ALL };
        match kv::lookup_columns(cx, &*self.context.txn, tree, key, mode, wanted, &mut found).await? {
            Lookup::Found { newer } => Ok(Newest::Row(value, newer)),
            _ => Ok(Newest::Gone),
        }
    }

    /// Records that this statement took a row away from a key: another of its rows may come there.
    pub(super) fn vacate(&self, tree: TreeId, key: &[u8]) {
        if self.context.txn.isolation() != Isolation::ReadCommitted {
            lock(self.vacated()).insert((tree, key.to_vec()));
        }
    }

    fn vacated(&self) -> &Keys {
        self.context.parts.as_ref().map_or(&self.vacated, |parts| &parts.vacated)
    }

    /// Whether another part of the statement has changed the row, or this one before (CTE1).
    pub(crate) fn is_touched(&self, key: &[u8]) -> bool {
        self.context.parts.as_ref().is_some_and(|parts| parts.is_touched(self.table.tree, key))
    }

    fn touch(&self, key: &[u8], row: &[u8]) {
        if let Some(parts) = &self.context.parts {
            parts.touch(self.table.tree, key, row);
        }
    }

    /// A key without a row is about to get one. Above READ COMMITTED the snapshot must not have one there either: its
    /// index entries would stay in sight beside the new row. Errors: 40001.
    pub(super) async fn check_vacant(&self, cx: &Cx, tree: TreeId, key: &[u8]) -> Result<()> {
        if self.context.txn.isolation() == Isolation::ReadCommitted
            || self.was_deleted_by_call(tree, key)
            || lock(self.vacated()).contains(&(tree, key.to_vec()))
        {
            return Ok(());
        }
        match self.newest(cx, tree, key, ReadMode::Snapshot).await? {
            Newest::Gone => Ok(()),
            Newest::Row(..) => Err(changed_concurrently("delete")),
        }
    }

    pub(super) fn was_deleted_by_call(&self, tree: TreeId, key: &[u8]) -> bool {
        self.context.has_nested_writes() && self.context.environment.has_deleted(tree, key)
    }

    /// Errors: 27000 if a routine that the statement called has changed a locked row since it was read. Writing over it would lose
    /// that change and leave its index entries.
    pub(super) async fn check_unchanged(&self, cx: &Cx, key: &[u8], row: &[Datum]) -> Result<()> {
        if !self.context.has_nested_writes() {
            return Ok(());
        }
        let Newest::Row(bytes, _) = self.newest(cx, self.table.tree, key, ReadMode::Current).await? else {
            return Err(changed_by_call());
        };
        let newest = self.decode(&bytes)?;
        if self.table.visible().all(|it| newest[it.0].identical(&row[it.0])) {
            Ok(())
        } else {
            Err(changed_by_call())
        }
    }

    /// Errors: 27000 if a routine has changed a row after another part of the statement did.
    pub(super) async fn check_touched(&self, cx: &Cx, key: &[u8]) -> Result<()> {
        let Some(parts) = self.context.parts.as_ref().filter(|_| self.context.has_nested_writes()) else {
            return Ok(());
        };
        let newest = kv::value_of(cx, &*self.context.txn, self.table.tree, key, ReadMode::Current).await?;
        if parts.has_written_other(self.table.tree, key, &newest.unwrap_or_default()) {
            Err(changed_by_call())
        } else {
            Ok(())
        }
    }

    pub(crate) fn decode(&self, bytes: &[u8]) -> Result<Vec<Datum>> {
        self.old.decode(&self.layout, bytes)
    }

    /// Removes a locked row with its index entries.
    pub(super) async fn delete_row(&self, cx: &Cx, key: &[u8], row: &[Datum]) -> Result<()> {
        let entries = self.stored_entries(row, key)?;
        self.delete_entries(cx, &entries, key).await?;
        if self.context.parts.is_some() {
            self.vacate(self.table.tree, key);
            entries.iter().filter(|it| it.is_unique).for_each(|entry| self.vacate(entry.tree, &entry.key));
        }
        self.delete_key(cx, key).await
    }

    /// Removes a locked row whose index entries are gone.
    pub(super) async fn delete_key(&self, cx: &Cx, key: &[u8]) -> Result<()> {
        self.touch(key, &[]);
        kv::write_row(cx, &*self.context.txn, self.table.tree, key, RowWrite::Delete).await
    }

    /// Adds a change to the change log, if the table is captured. `new` is what [`Target::insert_row`] or [`Target::update_row`] has encoded, or empty.
    pub(super) fn capture(&self, key: &[u8], old: Option<&[Datum]>, new: &[u8]) -> Result<()> {
        if !self.table.declared.is_captured {
            return Ok(());
        }
        let mut bytes = Vec::new();
        if let Some(old) = old {
            bytes.reserve(new.len());
            encode::row(&self.layout, &self.types, old, &mut bytes)?;
        }
        Record::of_row(self.table, key, &bytes, new).log(&*self.context.txn)
    }

    /// Writes a row under a vacant key, and leaves its bytes in `scratch`.
    pub(super) fn insert_row(&self, key: &[u8], row: &[Datum], scratch: &mut Vec<u8>) -> Result<()> {
        encode::row(&self.layout, &self.types, row, scratch)?;
        self.touch(key, scratch);
        kv::insert_row(&*self.context.txn, self.table.tree, key, scratch, self.layout.variable_fields())
    }

    /// The same in place of a locked row.
    pub(super) async fn update_row(
        &self,
        cx: &Cx,
        key: &[u8],
        row: &[Datum],
        scratch: &mut Vec<u8>,
    ) -> Result<()> {
        encode::row(&self.layout, &self.types, row, scratch)?;
        self.touch(key, scratch);
        let write =
            RowWrite::Update { row: scratch, fields: self.layout.variable_fields(), read: self.carried.read };
        kv::write_row(cx, &*self.context.txn, self.table.tree, key, write).await
    }

    /// Gives the new version of a locked row the long values that it carries.
    pub(super) async fn fill_carried(&self, cx: &Cx, key: &[u8], row: &mut [Datum]) -> Result<()> {
        if let Some(bytes) =
            kv::value_of(cx, &*self.context.txn, self.table.tree, key, ReadMode::Current).await?
        {
            let stored = self.decode(&bytes)?;
            self.carried.ordinals.iter().for_each(|&ordinal| row[ordinal] = stored[ordinal].clone());
        }
        Ok(())
    }
}

pub(super) fn changed_by_call() -> orrery_base::Error {
    orrery_base::Error::new(
        orrery_base::SqlState::TRIGGERED_DATA_CHANGE_VIOLATION,
        "tuple to be updated was already modified by an operation triggered by the current command",
    )
    .with_hint(
        "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
    )
}
