//! BEFORE ROW triggers, which may change a row or skip it (TRG1).

use super::Occasion;
use crate::Batch;
use crate::dml::change::RowsToChange;
use crate::dml::writer::RowWriter;
use crate::dml::{Target, rows_of};
use arrow_array::BooleanArray;
use orrery_base::{Cx, Result};
use orrery_expr::routine::Arguments;
use orrery_plan::triggers::TableTriggers;
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::{Operation, Timing};
use orrery_types::datum::Datum;
use std::sync::Arc;

impl<'a> RowWriter<'a> {
    pub(in crate::dml) fn triggers_of(&self, table: u32) -> Option<&'a TableTriggers> {
        self.referential.as_ref()?.relations.triggers.get(&table)
    }

    /// A foreign key's action runs as the table's owner, and so do its BEFORE triggers. AFTER triggers fire when it is over.
    pub(super) fn as_acting_user<'t>(&self, triggers: &'t TableTriggers) -> &'t TableTriggers {
        triggers.as_owner.as_deref().filter(|_| self.is_cascading).unwrap_or(triggers)
    }

    /// The table's triggers, if one of them is a row trigger of this kind.
    pub(in crate::dml) fn row_triggers(
        &self,
        table: &Table,
        timing: Timing,
        operation: Operation,
    ) -> Option<&'a TableTriggers> {
        self.triggers_of(table.id.0)
            .filter(|triggers| triggers.all.iter().any(|it| it.is_for(timing, true, operation)))
    }

    /// Passes a row through the triggers. Returns `false` if one of them skips it.
    pub(super) async fn pass_row(
        &self,
        cx: &Cx,
        triggers: &TableTriggers,
        timing: Timing,
        old: Option<&[Datum]>,
        mut new: Option<&mut Vec<Datum>>,
    ) -> Result<bool> {
        let table = &*triggers.table;
        if let Some(new) = &mut new {
            table.visible().filter(|it| it.1.generated.is_some()).for_each(|it| new[it.0] = Datum::Null);
        }
        for trigger in &self.as_acting_user(triggers).all {
            let occasion = Occasion::of_row(old, new.as_ref().map(|it| &it[..]), &self.assigned);
            let Some(event) = occasion.event(cx, self.runtime, timing, table, trigger).await? else {
                continue;
            };
            cx.charge(512).await?;
            let Datum::Record(row) =
                self.runtime.context.call_for_value(&trigger.callee, Arguments::Trigger(event)).await?
            else {
                return Ok(false);
            };
            if let Some(new) = &mut new {
                table
                    .visible()
                    .zip(Arc::unwrap_or_clone(row).fields)
                    .for_each(|((ordinal, _), field)| new[ordinal] = field.value);
            }
        }
        Ok(true)
    }

    /// The rows that are to be inserted. `None`: the table has no such triggers.
    pub(in crate::dml) async fn before_insert(
        &self,
        cx: &Cx,
        target: &Target<'_>,
        batch: &Batch,
    ) -> Result<Option<Vec<Vec<Datum>>>> {
        let Some(triggers) = self.row_triggers(target.governed_by, Timing::Before, Operation::Insert) else {
            return Ok(None);
        };
        let mut kept = Vec::with_capacity(batch.row_count);
        for mut row in rows_of(&batch.columns, &target.types, batch.row_count)? {
            if self.pass_row(cx, triggers, Timing::Before, None, Some(&mut row)).await? {
                kept.push(row);
            }
        }
        Ok(Some(kept))
    }

    /// Before locked rows are updated, or without `new_rows` deleted. Removes the rows that are skipped, and returns which stay. `None`:
    /// the table has no such triggers.
    pub(in crate::dml) async fn before_change(
        &self,
        cx: &Cx,
        target: &Target<'_>,
        found: &mut RowsToChange,
        mut new_rows: Option<&mut Vec<Vec<Datum>>>,
    ) -> Result<Option<BooleanArray>> {
        let operation = if new_rows.is_some() { Operation::Update } else { Operation::Delete };
        let Some(triggers) = self.row_triggers(target.governed_by, Timing::Before, operation) else {
            return Ok(None);
        };
        let mut stays = Vec::with_capacity(found.rows.len());
        for (at, old) in found.rows.iter().enumerate() {
            stays.push(
                self.pass_row(
                    cx,
                    triggers,
                    Timing::Before,
                    Some(old),
                    new_rows.as_mut().map(|it| &mut it[at]),
                )
                .await?,
            );
        }
        retain(&mut found.keys, &stays);
        [Some(&mut found.rows), new_rows].into_iter().flatten().for_each(|rows| retain(rows, &stays));
        Ok(Some(stays.into()))
    }
}

fn retain<T>(items: &mut Vec<T>, stays: &[bool]) {
    let mut stays = stays.iter();
    items.retain(|_| stays.next() == Some(&true));
}
