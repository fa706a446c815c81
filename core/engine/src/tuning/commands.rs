//! TUNE, PIN PLAN, UNPIN PLAN, REPLAY DECISION and REVERT DECISION. Their changes are durable when they
//! return.

use super::decisions::{Decision, DecisionState, Undo};
use super::directives::Directive;
use super::{Tuner, rounds};
use crate::state::database::DatabaseState;
use crate::state::statement_log::{LoggedStatement, TEXT_COUNT_MAX};
use crate::state::tuning_hooks::CommandOutput;
use crate::statement::system_views::{ViewRows, int, text};

use orrery_base::{Cx, Error, Result, SqlState};
use orrery_learn::decision::{REFUSED, Rule};
use orrery_parse::ast::TuningCommand;
use orrery_plan::Outline;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Pinned statements are never evicted from the log, so they may fill only half of it.
const PIN_COUNT_MAX: usize = TEXT_COUNT_MAX / 2;

/// Errors: 42704, 55000, 54000, and those of a round.
pub(super) async fn run(
    tuner: &Tuner,
    db: &Arc<DatabaseState>,
    cx: &Cx,
    command: TuningCommand,
) -> Result<CommandOutput> {
    match command {
        TuningCommand::Replay(id) => return replay(tuner, id).map(CommandOutput::Rows),
        TuningCommand::Tune => {
            let decided = rounds::round(tuner, db, cx, rounds::Builds::Now).await?;
            let mut state = tuner.state();
            let line = |id| state.decisions.get(id).ok().map(|it| format!("decision {id}: {}", it.action()));
            let notice = decided.into_iter().filter_map(line).reduce(|all, line| all + "\n" + &line);
            return Ok(CommandOutput::Done { notice });
        }
        TuningCommand::Pin(id) => tuner.pin(db, cx, id, true).await?,
        TuningCommand::Unpin(id) => tuner.pin(db, cx, id, false).await?,
        TuningCommand::Revert(id) => revert(tuner, db, cx, id).await?,
    }
    tuner.save(db, cx).await?;
    Ok(CommandOutput::Done { notice: None })
}

/// Evaluates a recorded decision again and returns a row for each alternative.
fn replay(tuner: &Tuner, id: u64) -> Result<ViewRows> {
    let Decision { question, chosen, .. } = tuner.state().decisions.get(id)?.clone();
    let answer = question.answer();
    let row = |(place, score): (usize, i64)| {
        let score = if score == REFUSED { Datum::Null } else { int(score.unsigned_abs()) };
        vec![
            text(&question.alternatives[place].name),
            score,
            Datum::Bool(place == answer),
            Datum::Bool(place == chosen),
        ]
    };
    Ok(question.scores().enumerate().map(row).collect())
}

async fn revert(tuner: &Tuner, db: &Arc<DatabaseState>, cx: &Cx, id: u64) -> Result<()> {
    let Decision { state, undo, question, chosen, .. } = tuner.state().decisions.get(id)?.clone();
    if question.rule == Rule::Layout {
        let message = format!("decision {id} cannot be reverted: it chose a layout");
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Use ALTER TABLE with SET (layout = row) or SET (layout = column)."));
    }
    if !matches!(state, DecisionState::Done | DecisionState::OnTrial) {
        let message = format!("decision {id} cannot be reverted: its state is \"{}\"", state.name());
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    match undo {
        Undo::Run(statement, index) => {
            rounds::run(db, cx, &statement, None).await?;
            tuner.direct(db, cx, vec![Directive::LeaveIndex { name: index.clone() }]).await?;
            let mut state = tuner.state();
            state.trials.retain(|it| it.index != index);
            state.decisions.close_those_of(&index, DecisionState::Reverted);
        }
        Undo::Pin(statement, outline) => {
            drop(tuner.set_pin(db, cx, &*tuner.statement(statement)?, outline).await?)
        }
        Undo::Accept(statement, outline) => {
            let statement = tuner.statement(statement)?.text.to_string();
            tuner.direct(db, cx, vec![Directive::Accept { statement, outline }]).await?;
        }
        Undo::Trust(feature, is_trusted) => {
            tuner.direct(db, cx, vec![Directive::Trust { feature, is_trusted: Some(is_trusted) }]).await?
        }
        Undo::Monitor(action) => tuner.revert_action(db, action, cx.now()),
        Undo::Nothing if question.rule == Rule::CacheResults => {
            let logged = tuner.statement(question.known.value("statement").unsigned_abs())?;
            logged.admission.figures().is_fixed = true;
            logged.admission.set_admitted(chosen == 0);
        }
        Undo::Nothing => {}
    }
    tuner.state().decisions.get(id)?.state = DecisionState::Reverted;
    Ok(())
}

impl Tuner {
    /// Pins or unpins the plan of this number. Errors: 42704, 55000, 54000.
    async fn pin(&self, db: &DatabaseState, cx: &Cx, id: u64, pins: bool) -> Result<()> {
        let found = self.statements.list().into_iter().find_map(|logged| {
            let history = logged.record().history.clone();
            let mut outlines = history.plans.into_iter().map(|it| it.outline).chain(history.guard.pinned);
            outlines.find(|it| it.id(logged.id) == id).map(|outline| (logged, outline))
        });
        let (logged, outline) = found.ok_or_else(|| {
            Error::new(SqlState::UNDEFINED_OBJECT, format!("plan {id} does not exist"))
                .with_hint("orrery.plans lists the plans that have run.")
        })?;
        if !pins && logged.record().history.guard.pinned.as_ref() != Some(&outline) {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("plan {id} is not pinned"),
            ));
        }
        let before = self.set_pin(db, cx, &logged, pins.then_some(outline)).await?;
        let action = format!("{}PIN PLAN {id}", if pins { "" } else { "UN" });
        let decision =
            Decision::forced(cx.now(), &logged.text, action, "by hand", Undo::Pin(logged.id, before));
        self.state().decisions.add(decision);
        Ok(())
    }

    /// Sets the pinned plan and returns the previous one. Errors: 54000.
    async fn set_pin(
        &self,
        db: &DatabaseState,
        cx: &Cx,
        logged: &LoggedStatement,
        outline: Option<Outline>,
    ) -> Result<Option<Outline>> {
        let others = self.statements.list().into_iter().filter(|it| it.id != logged.id);
        if outline.is_some()
            && others.filter(|it| it.record().history.guard.is_pinned()).count() >= PIN_COUNT_MAX
        {
            let message = format!("at most {PIN_COUNT_MAX} statements can have a pinned plan");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let before = logged.record().history.guard.pinned.clone();
        self.direct(db, cx, vec![Directive::Pin { statement: logged.text.to_string(), outline }]).await?;
        Ok(before)
    }

    /// Errors: 55000.
    fn statement(&self, id: u64) -> Result<Arc<LoggedStatement>> {
        self.statements.list().into_iter().find(|it| it.id == id).ok_or_else(|| {
            Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the decision's statement is not in the log any more",
            )
        })
    }
}
