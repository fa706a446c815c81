//! Self-tuning's implementation of [`TuningHooks`]. Each method forwards to the module that does the work.

use super::{Tuner, auto_analyze, commands, rounds, views};
use crate::state::database::DatabaseState;
use crate::state::jobs::{beside, keep_running};
use crate::state::monitoring::Alert;
use crate::state::prepared::{Prepared, Ready};
use crate::state::settings::tuning::{Overrides, Switches, TuningSetting};
use crate::state::statement_log::{LoggedStatement, Measured, StatementRun};
use crate::state::transaction::Scope;
use crate::state::tuning_hooks::{
    BindOutput, CommandOutput, Guided, Profile, Stamp, TableIndex, TrialTrack, TuningHooks, Watch,
};
use orrery_base::kv::Transaction;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_parse::ast::TuningCommand;
use orrery_plan::optimize::Guide;
use orrery_plan::{Plan, Statement, TuningView};
use orrery_types::catalog::{Catalog, Index};
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

impl TuningHooks for Tuner {
    fn switches(&self, overrides: Overrides) -> Switches {
        overrides.over(Switches(self.switches.load(Ordering::Relaxed)))
    }

    fn stamp(&self, guided: &Guided) -> Stamp {
        Stamp {
            switches: guided.switches,
            tuner_generation: self.generation.load(Ordering::Relaxed),
            statement_generation: guided.logged.generation.load(Ordering::Relaxed),
        }
    }

    fn plan(
        &self,
        guided: &Guided,
        text: &Arc<str>,
        bind: &dyn Fn(&Guide) -> Result<BindOutput>,
    ) -> Result<BindOutput> {
        self.steer(guided, text, bind)
    }

    fn record_index_uses(&self, profile: &Profile, run_count: u64, now: Micros) {
        self.count_index_uses(profile, run_count, now);
    }

    fn before_run(
        &self,
        db: &DatabaseState,
        run: &StatementRun,
        scope: &Scope,
        prepared: &Prepared,
        ready: &Ready,
        values: &[Datum],
    ) {
        self.start_watch(db, run, scope, prepared, ready, values);
    }

    fn try_rivals<'a>(
        &'a self,
        watch: &'a Watch,
        logged: &'a LoggedStatement,
        track: &'a mut dyn TrialTrack,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.run_trials(watch, logged, track))
    }

    fn after_run(&self, watch: &Watch, logged: &LoggedStatement, measured: Measured) {
        self.finish_watch(watch, logged, measured);
    }

    fn admits_results(&self, logged: &LoggedStatement, now: Micros) -> bool {
        self.decide_admission(logged, now)
    }

    fn record_dropped_indexes(
        &self,
        catalog: &Catalog,
        indexes: &[TableIndex<'_>],
        reason: &str,
        now: Micros,
    ) {
        indexes.iter().for_each(|&index| self.record_forced_drop(catalog, index, reason, now));
    }

    fn explain_why<'a>(
        &'a self,
        cx: &'a Cx,
        scope: &'a Scope,
        prepared: &'a Prepared,
        catalog: &'a Catalog,
        plan: &'a Plan,
        values: Arc<[Datum]>,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(super::why::explain(self, cx, scope, prepared, catalog, plan, values))
    }

    fn predicted_millis(&self, statement: &Statement, overrides: Overrides) -> Option<f64> {
        let predictor = self.predictor(self.switches(overrides))?;
        Some(statement.parts().into_iter().map(|it| predictor.millis(it.source())).sum())
    }

    fn schema_advice<'a>(
        &'a self,
        db: &'a DatabaseState,
        cx: &'a Cx,
        catalog: &'a Catalog,
        txn: &'a dyn Transaction,
    ) -> BoxFuture<'a, Result<Vec<Vec<Datum>>>> {
        Box::pin(async move {
            let mut rows = super::schema_advice::rows(&self.statements, cx, catalog, txn).await?;
            rows.extend(super::result_cache::advice::rows(&db.results, cx, catalog).await?);
            Ok(rows)
        })
    }

    fn shard_advice<'a>(
        &'a self,
        cx: &'a Cx,
        catalog: &'a Catalog,
        txn: &'a dyn Transaction,
    ) -> BoxFuture<'a, Result<Vec<Vec<Datum>>>> {
        Box::pin(super::shard_advice::rows(&self.statements.keys, cx, catalog, txn))
    }

    fn run_command<'a>(
        &'a self,
        db: &'a Arc<DatabaseState>,
        cx: &'a Cx,
        command: TuningCommand,
    ) -> BoxFuture<'a, Result<CommandOutput>> {
        Box::pin(commands::run(self, db, cx, command))
    }

    fn view_rows<'a>(
        &'a self,
        db: &'a Arc<DatabaseState>,
        cx: &'a Cx,
        view: TuningView,
        overrides: Overrides,
    ) -> BoxFuture<'a, Result<Vec<Vec<Datum>>>> {
        self.record_layout_decisions(db);
        Box::pin(views::rows(self, db, cx, view, overrides))
    }

    fn scan_count(&self, index: &Index) -> u64 {
        self.index_scan_count(index)
    }

    fn show_setting(&self, setting: TuningSetting) -> String {
        self.show(setting)
    }

    fn alter_system<'a>(
        &'a self,
        db: &'a DatabaseState,
        cx: &'a Cx,
        setting: TuningSetting,
        value: Option<&'a str>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.alter(db, cx, setting, value))
    }

    fn invalidate_directives(&self) {
        self.directives.invalidate();
    }

    fn sample_metrics(&self, db: &DatabaseState, now: Micros) {
        self.sample(db, now);
    }

    fn firing_alerts(&self, db: &Arc<DatabaseState>, now: Micros) -> Vec<Alert> {
        self.check_health(db, now);
        self.firing()
    }

    fn postpones_backup(&self, db: &DatabaseState, now: Micros, delay_max: Micros) -> bool {
        self.postpones_base_backup(db, now, delay_max)
    }

    fn has_unsaved_measurements(&self) -> bool {
        self.has_learned.load(Ordering::Relaxed)
    }

    fn refresh_statistics<'a>(&'a self, db: &'a Arc<DatabaseState>, cx: &'a Cx) -> BoxFuture<'a, ()> {
        self.record_layout_decisions(db);
        Box::pin(auto_analyze::refresh(db, cx))
    }

    fn run_in_background<'a>(&'a self, db: &'a Arc<DatabaseState>, cx: &'a Cx) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut jobs = vec![
                keep_running(auto_analyze::AutoAnalyze::new(db), db, cx),
                keep_running(rounds::TuningRounds { tuner: self }, db, cx),
                keep_running(super::directives::FollowDirectives { tuner: self }, db, cx),
                Box::pin(self.monitor_in_background(db, cx)),
            ];
            let layouts = std::future::poll_fn(|_| {
                self.record_layout_decisions(db);
                Poll::Pending
            });
            beside(&mut jobs, layouts).await
        })
    }
}
