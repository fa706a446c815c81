//! EXPLAIN, with its options ANALYZE, TIMING, SUMMARY and WHY.

use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::result::{Execution, Rows};
use crate::statement::run::{self, Running};
use crate::statement::{bind, control};
use orrery_base::{Error, Result};
use orrery_exec::Query;
use orrery_exec::metrics::Metrics;
use orrery_expr::functions::EvalContext;
use orrery_parse::{ast, shift};
use orrery_plan::Statement;
use orrery_sql::bind::{Bound, Control};
use orrery_sql::explain;
use orrery_types::datum::Datum;
use std::sync::Arc;

pub(crate) async fn explain(
    running: &mut Running<'_>,
    options: ast::ExplainOptions,
    statement: &Arc<orrery_parse::Parsed>,
    outer: &Prepared,
    given: &Params,
) -> Result<Execution> {
    if let Some(as_of) = statement.as_of.as_ref().filter(|_| !running.scope.is_time_travel) {
        let mut scope =
            running.scope_as_of(as_of).await.map_err(|error| shift(error, statement.offset_chars))?;
        let mut then = Running { scope: &mut scope, ..running.reborrow() };
        return Box::pin(explain(&mut then, options, statement, outer, given)).await;
    }
    let mut prepared = Arc::new(outer.inner(statement));
    // EXPLAIN must show the plan that self-tuning would give the inner statement.
    if let Some(guided) = &mut running.scope.guided {
        (guided.logged, guided.is_explained) = (running.session.db.statements.of(&prepared), true);
    }
    let mut ready = plan(running, options, &prepared, given)
        .await
        .map_err(|error| shift(error, statement.offset_chars))?;
    let mut params = given.values().to_vec();
    if let Bound::Control(Control::Execute { name, args, into: None }) = &*ready.bound {
        (prepared, params) = control::prepared_with_arguments(running, name, args, &ready).await?;
        ready = plan(running, options, &prepared, &Params::Cast(params.clone())).await?;
    }
    let generic = ready.bound.clone();
    let ready = running.plan_for_values(&prepared, ready, &params)?;
    let Bound::Dml(planned) = &*ready.bound else {
        return Err(Error::unsupported("EXPLAIN of this kind of statement"));
    };
    if options.analyze && matches!(*prepared.parsed.statement, orrery_parse::ast::Statement::Erase(_)) {
        return Err(Error::unsupported("EXPLAIN ANALYZE of ERASE"));
    }
    if options.analyze && matches!(planned, Statement::With(_)) {
        return Err(Error::unsupported("EXPLAIN ANALYZE of a change in WITH"));
    }
    let why = match options.why {
        true => {
            let (tuning, plan) = (&running.session.db.tuning, planned.source());
            // The rivals of a custom plan are made for the same values.
            let values = match Arc::ptr_eq(&generic, &ready.bound) {
                true => Arc::default(),
                false => running.context(&ready.catalog, planned.param_types(), &params)?.params,
            };
            tuning.explain_why(running.cx, running.scope, &prepared, &ready.catalog, plan, values).await?
        }
        false => Vec::new(),
    };
    // Tools parse plain EXPLAIN and EXPLAIN ANALYZE, and tests compare them, so neither has this line.
    let predicts = options.summary && options.costs && (!options.analyze || options.why);
    let (tuning, overrides) = (&running.session.db.tuning, running.state.settings.tuning);
    let predicted_millis = predicts.then(|| tuning.predicted_millis(planned, overrides)).flatten();
    let mut run = None;
    if options.analyze {
        // The clock advances only between polls.
        running.cx.yield_now().await;
        let (store, started) = (running.session.db.store.clone(), running.cx.now());
        let loaded = store.stats().pool.load_count;
        let metrics = run_for_metrics(running, options, planned, &ready, &params).await?;
        let page_reads = store.stats().pool.load_count - loaded;
        running.cx.yield_now().await;
        let millis = running.cx.now().saturating_sub(started) as f64 / 1000.0;
        run = Some(explain::Run { metrics, page_reads, millis });
    }
    let mut lines = explain::text(planned, options, run.as_ref(), explain::Remarks { why, predicted_millis });
    if options.format == ast::ExplainFormat::Text && running.session.db.store.has_sharded_trees() {
        let params = running
            .context(&ready.catalog, planned.param_types(), &params)
            .map(|it| it.params)
            .unwrap_or_default();
        let context = EvalContext::constant(
            running.scope.start,
            running.cx.now(),
            running.state.settings.format,
            &running.scope.governor,
        );
        lines.extend(super::placement::explain(
            &running.session.db,
            &ready,
            &EvalContext { params: &params, ..context },
        ));
    }
    lines.iter_mut().for_each(|line| *line = orrery_types::names::shown(line).into_owned());
    let link = running.link(false);
    if running.is_implicit && options.analyze {
        running.autocommit().await?;
    }
    let rows = Rows::of_lines("QUERY PLAN", lines, "EXPLAIN", link);
    Ok(Execution::Rows(if options.format == ast::ExplainFormat::Json { rows.into_json() } else { rows }))
}

/// Without ANALYZE nothing runs, so a read-only transaction and a follower can explain a write.
async fn plan(
    running: &mut Running<'_>,
    options: ast::ExplainOptions,
    prepared: &Prepared,
    params: &Params,
) -> Result<Ready> {
    let was_read_only = running.scope.read_only;
    running.scope.read_only &= options.analyze || running.scope.is_time_travel;
    let ready = bind::prepare_one_run(&running.session.db, running.cx, running.scope, prepared, params).await;
    running.scope.read_only = was_read_only;
    ready
}

async fn run_for_metrics(
    running: &mut Running<'_>,
    options: ast::ExplainOptions,
    statement: &Statement,
    ready: &Ready,
    params: &[Datum],
) -> Result<orrery_exec::RunMetrics> {
    // A host that gives no clock, as a simulation, gets no times.
    let clock = running.session.db.clock.get().filter(|_| options.timing);
    let metrics = clock.cloned().map_or_else(Metrics::default, Metrics::timed);
    let context = running.context(&ready.catalog, run::param_types(statement), params)?.with_metrics(metrics);
    if let Statement::Query(plan) = statement {
        let mut query = Query::open(plan.clone(), context.clone());
        while running.serve_calls(&context, query.next(running.cx)).await?.is_some() {}
    } else {
        running.change_rows(statement, &context).await?;
    }
    Ok(context.metrics())
}
