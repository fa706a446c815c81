//! Fires triggers, in PostgreSQL's order.
//!
//! Invariants:
//! - TRG1: a BEFORE ROW trigger runs when its row is locked, and before generated columns, checks and the choice of a new partition.
//! - TRG2: AFTER triggers share one queue with foreign keys (FK2). Their WHEN is evaluated when they enter it.
//! - TRG3: a table's statement triggers fire once for each operation, however many parts of WITH and actions of foreign keys do it.

mod after;
mod before;
mod instead;

pub(super) use after::{QueuedTrigger, StatementTriggers};
pub(super) use instead::run as run_instead;

use crate::{ExecContext, Query, Shared};
use orrery_base::{Cx, Result};
use orrery_expr::routine::{Arguments, TriggerEvent};
use orrery_plan::Plan;
use orrery_plan::triggers::{BoundTrigger, TableTriggers};
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::{Firing, Operation, Timing};
use orrery_types::columns::{array_of, nulls_of};
use orrery_types::datum::Datum;

/// What triggers are asked about. A statement has no rows.
#[derive(Clone, Copy)]
pub(super) struct Occasion<'a> {
    pub(super) operation: Operation,
    pub(super) old: Option<&'a [Datum]>,
    pub(super) new: Option<&'a [Datum]>,
    /// The columns that an UPDATE assigns.
    pub(super) assigned: &'a [usize],
}

impl<'a> Occasion<'a> {
    pub(super) fn of_statement(operation: Operation, assigned: &'a [usize]) -> Self {
        Occasion { operation, old: None, new: None, assigned }
    }

    pub(super) fn of_row(old: Option<&'a [Datum]>, new: Option<&'a [Datum]>, assigned: &'a [usize]) -> Self {
        let operation = match (old, new) {
            (None, _) => Operation::Insert,
            (_, None) => Operation::Delete,
            _ => Operation::Update,
        };
        Occasion { operation, old, new, assigned }
    }

    /// The arguments of a trigger's function, if the trigger fires.
    async fn event(
        self,
        cx: &Cx,
        runtime: &Shared,
        timing: Timing,
        table: &Table,
        trigger: &BoundTrigger,
    ) -> Result<Option<TriggerEvent>> {
        let is_of_columns = self.operation != Operation::Update
            || trigger.columns.is_empty()
            || trigger.columns.iter().any(|it| self.assigned.contains(it));
        let role = if runtime.context.environment.is_replica()? { Firing::Replica } else { Firing::Origin };
        if !trigger.is_for(timing, self.old.or(self.new).is_some(), self.operation)
            || !is_of_columns
            || trigger.firing != role && trigger.firing != Firing::Always
        {
            return Ok(None);
        }
        if let Some(condition) = &trigger.condition {
            let (width, mut read) = (table.columns.len(), Vec::new());
            let mut columns = vec![nulls_of(orrery_types::SqlType::Bool, 1)?; 2 * width];
            condition.each_column(&mut |id| read.push(id));
            for id in read {
                let value = [self.old, self.new][id / width].map_or(&Datum::Null, |row| &row[id % width]);
                columns[id] = array_of([value], table.columns[id % width].ty)?;
            }
            if !Box::pin(runtime.mask(cx, condition, &columns, 1)).await?.value(0) {
                return Ok(None);
            }
        }
        let [old, new] = [self.old, self.new]
            .map(|row| row.map(|row| table.visible().map(|it| row[it.0].clone()).collect()));
        Ok(Some(TriggerEvent {
            trigger: trigger.description.clone(),
            operation: self.operation.name(),
            old,
            new,
            transition_tables: Vec::new(),
        }))
    }

    /// Fires statement triggers that need no queue.
    async fn fire_now(
        self,
        cx: &Cx,
        runtime: &Shared,
        timing: Timing,
        triggers: &TableTriggers,
    ) -> Result<()> {
        for trigger in &triggers.all {
            if let Some(event) = self.event(cx, runtime, timing, &triggers.table, trigger).await? {
                runtime.context.call(&trigger.callee, Arguments::Trigger(event)).await?;
            }
        }
        Ok(())
    }
}

pub async fn fire_truncate_triggers(
    cx: &Cx,
    context: &ExecContext,
    tables: &[TableTriggers],
    timing: Timing,
) -> Result<()> {
    let runtime = Query::open(Plan::empty().into(), context.clone()).start(cx).await?;
    for triggers in tables {
        Occasion::of_statement(Operation::Truncate, &[]).fire_now(cx, &runtime, timing, triggers).await?;
    }
    Ok(())
}
