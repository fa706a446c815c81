//! TUNE, PIN PLAN, UNPIN PLAN, REPLAY DECISION and REVERT DECISION. What they change is durable when they answer.

use super::Tuner;
use super::decisions::{Decision, Standing, Undo};
use super::rounds;
use crate::database::Inner;
use crate::observe::statements::{Logged, TEXT_COUNT_MAX};
use crate::observe::system_views::{int, text};
use crate::session::{Session, State};
use crate::statement::result::{Execution, Link, Rows, Tag};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_exec::Batch;
use orrery_learn::decision::REFUSED;
use orrery_parse::ast::TuningCommand;
use orrery_plan::{Field, Outline};
use orrery_types::SqlType;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// Pinned statements stay in the log, which must have room for others.
const PIN_COUNT_MAX: usize = TEXT_COUNT_MAX / 2;

/// Errors: 25001 in a transaction block, but for REPLAY; 42704, 55000.
pub(crate) async fn run(
    session: &Session,
    cx: &Cx,
    state: &State,
    command: TuningCommand,
) -> Result<Execution> {
    let (db, mut tag) = (&session.db, Tag::command(command.tag()));
    match command {
        TuningCommand::Replay(id) => {
            return replay(&db.tuner, id, Link::detached(session, state.settings.format));
        }
        _ if state.explicit.is_some() => {
            let message = format!("{} cannot run inside a transaction block", command.tag());
            return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        TuningCommand::Tune => {
            let decided = rounds::round(db, cx).await?;
            let mut state = db.tuner.state();
            let line = |id| state.decisions.get(id).ok().map(|it| format!("decision {id}: {}", it.action()));
            tag.notice = decided.into_iter().filter_map(line).reduce(|all, line| all + "\n" + &line);
            return Ok(Execution::Done(tag));
        }
        TuningCommand::Pin(id) => db.tuner.pin(id, true, cx.now())?,
        TuningCommand::Unpin(id) => db.tuner.pin(id, false, cx.now())?,
        TuningCommand::Revert(id) => revert(db, cx, id).await?,
    }
    Tuner::save(db, cx).await?;
    Ok(Execution::Done(tag))
}

/// The columns of REPLAY DECISION.
pub(crate) fn replay_fields() -> Vec<Field> {
    let columns = [
        ("alternative", SqlType::Text),
        ("score", SqlType::Int8),
        ("wins", SqlType::Bool),
        ("won_then", SqlType::Bool),
    ];
    columns.map(|(name, ty)| Field { name: name.to_owned(), ty }).into()
}

/// Puts the question again: a row for each alternative.
fn replay(tuner: &Tuner, id: u64, link: Link) -> Result<Execution> {
    let Decision { question, chosen, .. } = tuner.state().decisions.get(id)?.clone();
    let answer = question.answer();
    let row = |(place, score): (usize, i64)| {
        let score = if score == REFUSED { Datum::Null } else { int(score.unsigned_abs()) };
        [
            text(&question.alternatives[place].name),
            score,
            Datum::Bool(place == answer),
            Datum::Bool(place == chosen),
        ]
    };
    let (rows, fields) = (question.scores().enumerate().map(row).collect::<Vec<_>>(), replay_fields());
    let columns =
        fields.iter().enumerate().map(|(at, field)| array_of(rows.iter().map(|row| &row[at]), field.ty));
    let batch = Batch { columns: columns.collect::<Result<_>>()?, row_count: rows.len() };
    Ok(Execution::Rows(Rows::of_batches(vec![batch], fields, Tag::command("REPLAY DECISION"), link)))
}

async fn revert(db: &Arc<Inner>, cx: &Cx, id: u64) -> Result<()> {
    let tuner = &*db.tuner;
    let Decision { state, undo, .. } = tuner.state().decisions.get(id)?.clone();
    if !matches!(state, Standing::Done | Standing::OnTrial) {
        let message = format!("decision {id} cannot be reverted: its state is \"{}\"", state.name());
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    match undo {
        Undo::Run(statement, index) => {
            rounds::run(db, cx, &statement, None).await?;
            let mut state = tuner.state();
            state.trials.retain(|it| it.index != index);
            state.decisions.close_those_of(&index, Standing::Reverted);
            state.vetoes.insert(index, Micros::MAX);
        }
        Undo::Pin(statement, outline) => drop(tuner.set_pin(&*tuner.statement(statement)?, outline)?),
        Undo::Accept(statement, outline) => {
            let logged = tuner.statement(statement)?;
            logged.record().tuned.guard.accept(&outline);
            logged.replan();
        }
        Undo::Trust(part, is_trusted) => {
            let mut state = tuner.state();
            let trust = state.trust(part);
            (trust.is_trusted, trust.is_by_hand) = (is_trusted, true);
            tuner.replan();
        }
        Undo::Nothing => {}
    }
    tuner.state().decisions.get(id)?.state = Standing::Reverted;
    Ok(())
}

impl Tuner {
    /// Pins or unpins the plan of this number. Errors: 42704, 55000, 54000.
    fn pin(&self, id: u64, pins: bool, now: Micros) -> Result<()> {
        let found = self.statements.list().into_iter().find_map(|logged| {
            let tuned = logged.record().tuned.clone();
            let mut outlines = tuned.plans.into_iter().map(|it| it.outline).chain(tuned.guard.pinned);
            outlines.find(|it| it.id(logged.id) == id).map(|outline| (logged, outline))
        });
        let (logged, outline) = found.ok_or_else(|| {
            Error::new(SqlState::UNDEFINED_OBJECT, format!("plan {id} does not exist"))
                .with_hint("orrery.plans lists the plans that have run.")
        })?;
        if !pins && logged.record().tuned.guard.pinned.as_ref() != Some(&outline) {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("plan {id} is not pinned"),
            ));
        }
        let before = self.set_pin(&logged, pins.then_some(outline))?;
        let action = format!("{}PIN PLAN {id}", if pins { "" } else { "UN" });
        let decision = Decision::forced(now, &logged.text, action, "by hand", Undo::Pin(logged.id, before));
        self.state().decisions.add(decision);
        Ok(())
    }

    /// Gives what was pinned before. Errors: 54000.
    fn set_pin(&self, logged: &Logged, outline: Option<Outline>) -> Result<Option<Outline>> {
        let others = self.statements.list().into_iter().filter(|it| it.id != logged.id);
        if outline.is_some()
            && others.filter(|it| it.record().tuned.guard.is_pinned()).count() >= PIN_COUNT_MAX
        {
            let message = format!("at most {PIN_COUNT_MAX} statements can have a pinned plan");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let before = logged.record().tuned.guard.pin(outline);
        logged.replan();
        Ok(before)
    }

    /// Errors: 55000.
    fn statement(&self, id: u64) -> Result<Arc<Logged>> {
        self.statements.list().into_iter().find(|it| it.id == id).ok_or_else(|| {
            Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the decision's statement is not in the log any more",
            )
        })
    }
}
