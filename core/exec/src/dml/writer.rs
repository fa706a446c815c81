//! The row writer. INSERT, UPDATE, DELETE, MERGE, upserts, rows that move between partitions and the actions of foreign keys all change rows
//! through it, so that whatever belongs before or after a change is in [`RowWriter::before`] and [`RowWriter::after`].
//! The bulk load, range deletes and the row executor go around it where the table's [`WriteEffects`] allow.

use orrery_base::kv::RowLock;
use orrery_plan::WriteEffects;
use std::sync::Arc;

use arrow_array::ArrayRef;
use orrery_base::{Cx, Result};
use orrery_expr::Expr;
use orrery_plan::{Arbiters, Relations, Rule, Written};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;

use super::change::{RowsToChange, put_changed_row};
use super::check::Checks;
use super::foreign::{Event, Referential};
use super::insert::put_new_row;
use super::unique::Conflict;
use super::{Target, columns_of};
use crate::query::Shared;

/// What a table computes and requires of its rows: generated columns by ordinal, and checks.
pub(super) type Rules<'a> = (&'a [(usize, Expr)], &'a [(Rule, Expr)]);

/// The writer of one statement.
pub(super) struct RowWriter<'a> {
    pub(super) runtime: &'a Shared,
    pub(super) referential: Option<Referential<'a>>,
    /// For triggers: the table that the running operation names, the columns that it assigns, and whether it is moving rows between partitions.
    pub(super) named: u32,
    pub(super) assigned: Vec<usize>,
    pub(super) is_moving: bool,
    /// A foreign key's action is running.
    pub(super) is_cascading: bool,
    /// An action of a foreign key has changed or deleted a row.
    pub(super) has_changed_referrers: bool,
    /// Unless the statement has [`super::Parts`].
    pub(super) own_statements: super::triggers::StatementTriggers,
}

/// What has happened to a row.
enum RowEvent<'r> {
    Inserted(&'r [Datum]),
    Updated {
        old: &'r [Datum],
        new: &'r [Datum],
    },
    Deleted(&'r [Datum]),
    /// It has left for another partition.
    Moved {
        old: &'r [Datum],
        new: &'r [Datum],
    },
}

impl<'a> RowWriter<'a> {
    pub(super) fn new(runtime: &'a Shared, relations: Option<&'a Arc<Relations>>) -> Self {
        RowWriter {
            runtime,
            referential: relations.map(Referential::new),
            named: 0,
            assigned: Vec::new(),
            is_moving: false,
            is_cascading: false,
            has_changed_referrers: false,
            own_statements: Default::default(),
        }
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.referential.as_ref().is_some_and(|it| !it.relations.triggers.is_empty())
    }

    pub(super) fn set_assigned(&mut self, columns: impl Iterator<Item = usize>) {
        if self.has_triggers() {
            self.assigned = columns.collect();
        }
    }

    pub(super) fn effects_on<'t>(&'t self, target: &'t Target<'_>) -> WriteEffects<'t> {
        WriteEffects::of(target.table, self.referential.as_ref().map(|referential| &**referential.relations))
    }

    /// Whether the statement adds work to the table's own, such as the checks of a policy or the triggers of a parent.
    pub(super) fn has_hooks(&self, (generated, checks): Rules<'_>) -> bool {
        self.referential.is_some() || !generated.is_empty() || !checks.is_empty()
    }

    /// Before new rows are written: computes their generated columns, and evaluates the checks.
    pub(super) async fn before<'r>(
        &self,
        cx: &Cx,
        (generated, checks): Rules<'r>,
        written: Written,
        columns: &mut [ArrayRef],
        row_count: usize,
    ) -> Result<Checks<'r>> {
        for (ordinal, expr) in generated {
            columns[*ordinal] = self.runtime.array(cx, expr, columns, row_count).await?;
        }
        Checks::of_written(cx, self.runtime, (checks, written), columns, row_count).await
    }

    /// After a row is written: queues the work of foreign keys, deferrable constraints and triggers.
    async fn after(&mut self, cx: &Cx, target: &Target<'_>, event: RowEvent<'_>) -> Result<()> {
        let Some(referential) = &mut self.referential else { return Ok(()) };
        let first = referential.queue.len();
        match event {
            // Other members of its table have the keys, or there are only triggers.
            _ if !referential.relations.tables.contains_key(&target.governed_by.id.0) => Ok(()),
            RowEvent::Inserted(row) => referential.inserted(target.governed_by, row),
            RowEvent::Updated { old, new } => referential.updated(target.governed_by, old, new),
            RowEvent::Deleted(row) => referential.deleted(target.governed_by, row),
            RowEvent::Moved { old, new } => referential.moved(target.governed_by, old, new),
        }?;
        if target.governed_by.id != target.table.id {
            for event in referential.queue.range_mut(first..) {
                if let Event::Refers { chunk, .. } = event {
                    *chunk = Some(target.table.clone());
                }
            }
        }
        if !self.has_triggers() {
            return Ok(());
        }
        let rows = match event {
            RowEvent::Inserted(new) => [None, Some(new)],
            RowEvent::Updated { old, new } => [Some(old), Some(new)],
            RowEvent::Deleted(old) | RowEvent::Moved { old, .. } => [Some(old), None],
        };
        self.queue_row_triggers(cx, target.governed_by, rows, first).await
    }

    /// Inserts a row that has passed [`RowWriter::before`], or returns the conflict on one of the arbiters. Errors: 23505 for other keys.
    pub(super) async fn insert(
        &mut self,
        cx: &Cx,
        target: &Target<'_>,
        (key, row): (&[u8], &[Datum]),
        arbiters: Option<&Arbiters>,
        scratch: &mut Vec<u8>,
    ) -> Result<Option<Conflict>> {
        let conflict =
            put_new_row(cx, target, key, row, target.table.primary_key.is_empty(), arbiters, scratch).await?;
        if conflict.is_none() {
            target.capture(key, None, scratch)?;
            self.after(cx, target, RowEvent::Inserted(row)).await?;
        }
        Ok(conflict)
    }

    /// Replaces locked rows, and returns their new keys. Errors: 23502, 23514, 23505.
    pub(super) async fn update(
        &mut self,
        cx: &Cx,
        target: &Target<'_>,
        rules: Rules<'_>,
        found: &RowsToChange,
        new_rows: &mut [Vec<Datum>],
    ) -> Result<Vec<Vec<u8>>> {
        let (mut new_keys, mut scratch) = (Vec::with_capacity(new_rows.len()), Vec::new());
        if new_rows.is_empty() {
            return Ok(new_keys);
        }
        let mut columns = columns_of(new_rows, &target.types)?;
        let checks = self.before(cx, rules, Written::Updated, &mut columns, new_rows.len()).await?;
        if target.is_sharded() {
            let changes =
                found.rows.iter().zip(&*new_rows).map(|(old, new)| [Some(&old[..]), Some(&new[..])]);
            Box::pin(target.lock_entries_ahead(cx, changes.collect())).await?;
        }
        for (at, new) in new_rows.iter_mut().enumerate() {
            cx.charge(256).await?;
            for &(ordinal, _) in rules.0 {
                new[ordinal] = datum_at(&*columns[ordinal], target.types[ordinal], at)?;
            }
            if checks.row(target, at, new).is_err() {
                // The error shows the whole row.
                Box::pin(target.fill_carried(cx, &found.keys[at], new)).await?;
                checks.row(target, at, new)?;
            }
            target.check_unchanged(cx, &found.keys[at], &found.rows[at]).await?;
            new_keys.push(
                put_changed_row(cx, target, (&found.keys[at], &found.rows[at]), new, &mut scratch).await?,
            );
            target.capture(&found.keys[at], Some(&found.rows[at]), &scratch)?;
            self.after(cx, target, RowEvent::Updated { old: &found.rows[at], new }).await?;
        }
        Ok(new_keys)
    }

    /// Deletes a locked row. `moved` is what it becomes, if it goes to another partition.
    pub(super) async fn delete(
        &mut self,
        cx: &Cx,
        target: &Target<'_>,
        (key, old): (&[u8], &[Datum]),
        moved: Option<&[Datum]>,
    ) -> Result<()> {
        cx.charge(256).await?;
        if moved.is_some() {
            // It was locked for an update (DML5).
            target.lock(cx, target.table.tree, key, RowLock::Update).await?;
            target.context.txn.record_move(target.table.tree, key, None);
        }
        target.check_unchanged(cx, key, old).await?;
        target.delete_row(cx, key, old).await?;
        target.capture(key, Some(old), &[])?;
        self.after(cx, target, moved.map_or(RowEvent::Deleted(old), |new| RowEvent::Moved { old, new })).await
    }
}
