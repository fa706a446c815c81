//! One call that answers a statement by the shortest way there is, and one that says beforehand what it takes and gives.

use crate::observe::describe::StatementDescription;
use crate::session::path::shown_error;
use crate::session::{Session, cursors, show};
use crate::statement::bind;
use crate::statement::params::Params;
use crate::statement::plans::{Planned, Prepared};
use crate::statement::point::{Clock, PointStep};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::rights;
use crate::statement::run;
use orrery_base::task::Task;
use orrery_base::{Cx, Error, Result};
use orrery_exec::Batch;
use orrery_exec::point::PointRow;
use orrery_parse::ast;
use orrery_plan::Field;
use orrery_sql::bind::{Bound, Control};
use orrery_types::SqlType;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use std::sync::Arc;

impl Session {
    /// Runs one statement. Parameters are cast to the types the statement gives them. Errors leave the database as it was;
    /// inside a transaction block they fail the block (25P02 until ROLLBACK). Dropping the task cancels the statement, up
    /// to the point of no return of its commit.
    pub fn execute(&self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Task<Result<Execution>> {
        let prepared = prepared.clone();
        self.task(move |session, cx| async move {
            match session.at_once(&cx, &prepared, &params).await? {
                Some(execution) => Ok(execution),
                None => run::statement(&session, &cx, &prepared, Params::One(params)).await,
            }
        })
    }

    /// The answer to a statement about one row by its key; `None` when it must go the general way.
    async fn at_once(
        &self,
        cx: &Cx,
        prepared: &Arc<Prepared>,
        params: &[Datum],
    ) -> Result<Option<Execution>> {
        loop {
            let mut row = None;
            let clock = Clock::Stopped(cx.now());
            let step = self.point_by(prepared, params, clock, &mut |found| row = Some(values_of(found)));
            let row_count = match step {
                PointStep::Done(row_count) => row_count,
                PointStep::Commit(row_count, commit) => {
                    cx.run(commit).await?;
                    row_count
                }
                PointStep::Load(page) => {
                    // What is wrong with the page, the general way says.
                    if cx.run(page).await.is_err() {
                        return Ok(None);
                    }
                    continue;
                }
                PointStep::General => return Ok(None),
            };
            if !prepared.is_query() {
                let command =
                    prepared.command().ok_or_else(|| Error::internal("no change is run at once"))?;
                return Ok(Some(Execution::Done(Tag::rows(command, row_count))));
            }
            let fields = self.point_fields(prepared).unwrap_or_default();
            let batches = row.transpose()?.map(|row| batch_of_row(&row, &fields)).transpose()?;
            let link = Link::detached(self, self.format());
            let rows = Rows::of_batches(batches.into_iter().collect(), fields, Tag::rows("SELECT", 0), link);
            return Ok(Some(Execution::Rows(rows)));
        }
    }

    /// What a statement takes and gives, known without running it. Errors: those of its names and types; 25P02 in a failed block, but for
    /// the statements that may end it.
    pub fn describe_statement(&self, prepared: &Arc<Prepared>) -> Task<Result<StatementDescription>> {
        let prepared = prepared.clone();
        self.task(
            move |session, cx| async move { described(&session, &cx, &prepared).await.map_err(shown_error) },
        )
    }
}

fn values_of(row: &PointRow<'_>) -> Result<Vec<Datum>> {
    (0..row.column_count()).map(|index| row.value(index).map(Datum::from)).collect()
}

fn batch_of_row(row: &[Datum], fields: &[Field]) -> Result<Batch> {
    let columns = row.iter().zip(fields).map(|(value, field)| array_of([value], field.ty));
    Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: 1 })
}

pub(crate) async fn described(
    session: &Session,
    cx: &Cx,
    prepared: &Prepared,
) -> Result<StatementDescription> {
    let gives = |fields| Ok(StatementDescription { parameters: Vec::new(), fields });
    match &*prepared.parsed.statement {
        ast::Statement::Show(name) => {
            return gives(Some(show::fields(name.as_ref().map(|it| it.text.as_str()))));
        }
        ast::Statement::Fetch(fetch) if !fetch.moves => {
            let mut state = session.slot.take()?;
            state.ended_well();
            return gives(Some(state.cursors.fields(&fetch.name.text)?));
        }
        ast::Statement::Tuning(ast::TuningCommand::Replay(_)) => {
            return gives(Some(crate::tuning::replay_fields()));
        }
        _ if prepared.is_control() => return gives(None),
        _ => {}
    }
    let (mut state, scope, catalog) = bind::look(session, cx).await?;
    let catalog = rights::current(&session.db, cx, &scope, &catalog).await?;
    let bind = |prepared: &Prepared| prepared.bind(&catalog, scope.settings);
    if let ast::Statement::Execute { name, .. } = &*prepared.parsed.statement {
        return gives(description(&*state.executed(&name.text)?, &bind)?.fields);
    }
    description(cursors::positioned(&mut state, prepared)?.as_deref().unwrap_or(prepared), &bind)
}

/// What a statement takes and gives when it is bound in this way.
pub(crate) fn description(
    prepared: &Prepared,
    bind: &dyn Fn(&Prepared) -> Result<Planned>,
) -> Result<StatementDescription> {
    let parameters_of = |inner: &Arc<orrery_parse::Parsed>| {
        let described = description(&prepared.inner(inner), bind);
        described.map(|it| it.parameters).map_err(|error| orrery_parse::shift(error, inner.offset_chars))
    };
    let planned = bind(prepared)?;
    let (mut parameters, fields) = match &*planned.bound {
        Bound::Dml(statement) => (statement.param_types().to_vec(), run::fields_of(statement).cloned()),
        Bound::Control(Control::SetConfig(config)) => {
            (config.param_types.clone(), Some(config.fields.clone()))
        }
        Bound::Control(Control::Explain { options, statement }) => {
            let ty = if options.json { SqlType::Json } else { SqlType::Text };
            (parameters_of(statement)?, Some(vec![Field { name: "QUERY PLAN".to_owned(), ty }]))
        }
        Bound::Control(Control::Declare(declare)) => (parameters_of(&declare.statement)?, None),
        Bound::Control(Control::Run(run)) => {
            // The last statement's, unless one before it makes what that one names.
            let last = run.statements.last().filter(|_| run.gives_rows).and_then(|last| {
                let types = run.args.iter().map(|arg| arg.ty()).collect();
                let inside = rights::catalog_inside(&planned.catalog, run);
                description(&Prepared::new(last.clone(), types), &|it| it.bind(&inside, planned.settings))
                    .ok()
            });
            (run.param_types.clone(), last.and_then(|last| last.fields))
        }
        Bound::Control(_) | Bound::Ddl(_) => (Vec::new(), None),
    };
    for (index, ty) in parameters.iter_mut().enumerate() {
        *ty = planned.signature.parameters.get(&index).copied().unwrap_or(*ty);
    }
    Ok(StatementDescription { parameters, fields })
}
