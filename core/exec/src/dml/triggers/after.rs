//! AFTER triggers, statement triggers and transition tables (TRG2, TRG3).

use super::Occasion;
use crate::Batch;
use crate::dml::columns_of;
use crate::dml::foreign::Event;
use crate::dml::writer::RowWriter;
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::task::lock;
use orrery_base::{Cx, Result};
use orrery_expr::eval::sizes::datum_bytes;
use orrery_expr::routine::{Arguments, TRANSITION_TABLES, TriggerEvent};
use orrery_plan::triggers::BoundTrigger;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::{Operation, Timing};
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// In PostgreSQL, foreign keys are triggers of this name, and a row's triggers fire by name.
const FOREIGN_KEY_TRIGGERS: &str = "RI_ConstraintTrigger";

#[derive(Clone, Debug)]
pub(crate) struct QueuedTrigger {
    pub(crate) trigger: Arc<BoundTrigger>,
    pub(crate) event: TriggerEvent,
    /// The table and the operation whose transition tables it sees.
    statement: (u32, Operation),
    /// Of a statement trigger: it fires only if it was not queued again since.
    round: Option<u64>,
}

/// The operations that a statement has begun, by table.
#[derive(Default)]
pub(crate) struct StatementTriggers(Mutex<BTreeMap<(u32, Operation), Begun>>);

#[derive(Default)]
struct Begun {
    round: u64,
    /// The columns that any part has assigned.
    assigned: Vec<usize>,
    /// The old and the new rows.
    transition: [TransitionTable; 2],
}

#[derive(Default)]
struct TransitionTable {
    batches: Arc<Vec<Batch>>,
    rest: Vec<Vec<Datum>>,
    types: Vec<SqlType>,
}

impl TransitionTable {
    fn flushed(&mut self) -> Result<Arc<Vec<Batch>>> {
        if !self.rest.is_empty() {
            let rows = std::mem::take(&mut self.rest);
            Arc::make_mut(&mut self.batches)
                .push(Batch { columns: columns_of(&rows, &self.types)?, row_count: rows.len() });
        }
        Ok(self.batches.clone())
    }
}

impl RowWriter<'_> {
    fn statements(&self) -> &Mutex<BTreeMap<(u32, Operation), Begun>> {
        &self.runtime.context.parts.as_ref().map_or(&self.own_statements, |parts| &parts.statements).0
    }

    /// The statement, or the action of a foreign key, begins an operation on a table and its partitions.
    pub(in crate::dml) async fn begin_operation(
        &mut self,
        cx: &Cx,
        table: u32,
        occasion: Occasion<'_>,
    ) -> Result<()> {
        self.named = table;
        let Some(triggers) = self.triggers_of(table) else { return Ok(()) };
        let is_first = lock(self.statements()).get(&(table, occasion.operation)).is_none();
        if is_first {
            lock(self.statements()).insert((table, occasion.operation), Begun::default());
            Box::pin(occasion.fire_now(cx, self.runtime, Timing::Before, self.as_acting_user(triggers)))
                .await?;
        }
        Ok(())
    }

    pub(in crate::dml) async fn end_operation(&mut self, cx: &Cx, occasion: Occasion<'_>) -> Result<()> {
        if let Some(queue) = self.referential.as_mut().map(|it| &mut it.queue).filter(|it| it.len() > 1)
            && orrery_base::injected_bug!(cx.hooks(), TriggerSkipsLastRow)
        {
            queue.pop_back();
        }
        let Some(triggers) = self.triggers_of(self.named) else { return Ok(()) };
        let (round, assigned) = {
            let mut all = lock(self.statements());
            let begun = all.entry((self.named, occasion.operation)).or_default();
            begun.assigned.retain(|it| !occasion.assigned.contains(it));
            begun.assigned.extend(occasion.assigned);
            begun.round += 1;
            (Some(begun.round), begun.assigned.clone())
        };
        for trigger in &triggers.all {
            if let Some(event) = Box::pin(Occasion { assigned: &assigned, ..occasion }.event(
                cx,
                self.runtime,
                Timing::After,
                &triggers.table,
                trigger,
            ))
            .await?
            {
                self.enqueue([Event::Trigger(Box::new(QueuedTrigger {
                    trigger: trigger.clone(),
                    event,
                    statement: (self.named, occasion.operation),
                    round,
                }))]);
            }
        }
        Ok(())
    }

    /// After a row was written. The work of its foreign keys is in the queue from `first` on.
    pub(in crate::dml) async fn queue_row_triggers(
        &mut self,
        cx: &Cx,
        table: &Table,
        rows: [Option<&[Datum]>; 2],
        mut first: usize,
    ) -> Result<()> {
        let occasion = Occasion::of_row(rows[0], rows[1], &self.assigned);
        let statement = (self.named, if self.is_moving { Operation::Update } else { occasion.operation });
        self.capture(table, rows, statement.1)?;
        let Some(triggers) = self.triggers_of(table.id.0) else { return Ok(()) };
        for trigger in &triggers.all {
            let Some(event) = occasion.event(cx, self.runtime, Timing::After, table, trigger).await? else {
                continue;
            };
            self.runtime.context.governor.hold(
                size_of::<QueuedTrigger>()
                    + rows
                        .into_iter()
                        .flatten()
                        .flatten()
                        .map(|it| size_of::<Datum>() + datum_bytes(it))
                        .sum::<usize>(),
            )?;
            let Some(queue) = self.referential.as_mut().map(|it| &mut it.queue) else { break };
            let position = if &*event.trigger.name < FOREIGN_KEY_TRIGGERS { first } else { queue.len() };
            queue.insert(
                position,
                Event::Trigger(Box::new(QueuedTrigger {
                    trigger: trigger.clone(),
                    event,
                    statement,
                    round: None,
                })),
            );
            first += 1;
        }
        Ok(())
    }

    /// Adds a row to the transition tables of the named table, which may have its columns in another order.
    fn capture(&self, table: &Table, rows: [Option<&[Datum]>; 2], operation: Operation) -> Result<()> {
        let Some(triggers) = self.triggers_of(self.named) else { return Ok(()) };
        let is_wanted = |side: usize| {
            triggers
                .all
                .iter()
                .any(|it| it.kind.transition_names[side].is_some() && it.kind.operations.contains(&operation))
        };
        for (side, row) in rows
            .into_iter()
            .enumerate()
            .filter_map(|(side, row)| Some((side, row?)))
            .filter(|it| is_wanted(it.0))
        {
            let own = triggers.table.visible().map(|(ordinal, it)| {
                if table.id == triggers.table.id { Some(ordinal) } else { table.column(&it.name) }
            });
            let row: Vec<Datum> = own.map(|ordinal| ordinal.map(|it| row[it].clone()).into()).collect();
            self.runtime.context.governor.hold(row.iter().map(datum_bytes).sum())?;
            let mut all = lock(self.statements());
            let transition = &mut all.entry((self.named, operation)).or_default().transition[side];
            if transition.rest.is_empty() {
                transition.types = triggers.table.visible().map(|it| it.1.ty).collect();
            }
            transition.rest.push(row);
            if transition.rest.len() >= BATCH_ROW_COUNT {
                transition.flushed()?;
            }
        }
        Ok(())
    }

    /// Fires a trigger from the queue, or leaves it to the end of the transaction.
    pub(in crate::dml) async fn fire_queued(&self, mut queued: QueuedTrigger) -> Result<()> {
        let context = &self.runtime.context;
        if let Some(deferred) = context.deferred.as_ref().filter(|it| it.is_deferred(&queued.constraint())) {
            deferred.push_trigger(queued);
            return Ok(());
        }
        if let Some(begun) = lock(self.statements()).get_mut(&queued.statement) {
            if queued.round.is_some_and(|it| it != begun.round) {
                return Ok(());
            }
            for side in (0..2).filter(|it| queued.trigger.kind.transition_names[*it].is_some()) {
                queued
                    .event
                    .transition_tables
                    .push((TRANSITION_TABLES[side], begun.transition[side].flushed()?));
            }
        }
        context.call(&queued.trigger.callee, Arguments::Trigger(queued.event)).await.map(drop)
    }
}
