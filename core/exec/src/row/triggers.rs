//! BEFORE ROW triggers of INSERT and UPDATE that only compute, such as one that sets a timestamp. They have no effects to undo (ROW1).

use std::sync::Arc;

use orrery_base::Governor;
use orrery_expr::functions::EvalContext;
use orrery_expr::routine::{Arguments, TriggerEvent};
use orrery_plan::Statement;
use orrery_plan::triggers::BoundTrigger;
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::{Firing, Operation, Timing};
use orrery_types::datum::Datum;

use super::cell::Cell;
use super::expr::{Assignment, RowExpr};
use super::frame::{Frame, Slot, Step, Stop, require};

const CALL_WORK: usize = 24;

pub(super) struct BeforeTriggers {
    /// Fills `new`, which has registers of its own.
    pub(super) assignments: Vec<Assignment>,
    pub(super) new: Vec<Slot>,
    /// Each with its WHEN.
    pub(super) all: Vec<(Arc<BoundTrigger>, Option<RowExpr>)>,
}

/// Whether the statement has no other triggers than these. Those of other tables fire only in actions of foreign keys, which fall back.
pub(super) fn are_supported(statement: &Statement) -> bool {
    let mut all = statement.relations().into_iter().flat_map(|it| it.all_triggers());
    all.all(|it| {
        matches!(statement, Statement::Insert(_) | Statement::Update(_))
            && it.kind.timing == Timing::Before
            && it.kind.is_for_row
            && it.firing != Firing::Replica
            && !it.callee.suspends
    })
}

impl BeforeTriggers {
    #[inline(never)]
    pub(super) fn fire(&self, table: &Table, old: Option<&[Slot]>, frame: &mut Frame<'_>) -> Step {
        let at = frame.context;
        require(!at.is_replica)?;
        frame.assign(&self.assignments)?;
        table
            .visible()
            .filter(|it| it.1.generated.is_some())
            .for_each(|it| frame.set(self.new[it.0], Cell::Null));
        for (trigger, condition) in &self.all {
            if !frame.passes(condition)? {
                continue;
            }
            let values = |row: &[Slot]| {
                table
                    .visible()
                    .map(|it| frame.scratch.arena.datum(frame.get(row[it.0]), row[it.0].ty))
                    .collect::<Result<Vec<_>, _>>()
            };
            let event = TriggerEvent {
                trigger: trigger.description.clone(),
                operation: if old.is_some() { Operation::Update } else { Operation::Insert }.name(),
                old: old.map(values).transpose()?,
                new: Some(values(&self.new)?),
                transition_tables: Vec::new(),
            };
            let governor = Governor::bounded(256 * frame.budget.work as u64, frame.budget.bytes);
            let context = EvalContext {
                random: Some(at.random),
                ..EvalContext::constant(at.transaction_start, at.statement_start, *at.format, &governor)
            };
            let Datum::Record(row) = trigger.callee.call_directly(Arguments::Trigger(event), &context)?
            else {
                return Err(Stop::Fallback);
            };
            frame.spend(CALL_WORK)?;
            frame.spend_bytes(governor.spent() as usize)?;
            for ((ordinal, _), field) in table.visible().zip(&row.fields) {
                let cell = frame.store(&field.value, self.new[ordinal].ty)?;
                frame.set(self.new[ordinal], cell);
            }
        }
        Ok(())
    }
}
