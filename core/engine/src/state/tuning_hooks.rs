//! The one hook through which the state, statement and session layers reach self-tuning, and the values that
//! pass through it. The module `tuning` implements it, and `open` installs it.

use crate::state::database::DatabaseState;
use crate::state::monitoring::Alert;
use crate::state::prepared::{Prepared, Ready};
use crate::state::referrer_lookups;
use crate::state::settings::tuning::{Overrides, Switches, TuningSetting};
use crate::state::statement_log::{LoggedStatement, Measured, StatementRun};
use crate::state::transaction::Scope;
use orrery_base::hash::hash64;
use orrery_base::kv::Transaction;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, TreeId};
use orrery_exec::metrics::Metrics;
use orrery_parse::ast::TuningCommand;
use orrery_plan::optimize::{Guide, is_large};
use orrery_plan::{Outline, Plan, Statement, TuningView};
use orrery_sql::bind::{Bound, ParamUse, Signature};
use orrery_types::catalog::{Catalog, Index, Table, is_temporary};
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// What the binder returns: the bound statement, how each parameter got its type, and the statement's
/// signature.
pub(crate) type BindOutput = (Bound, Vec<ParamUse>, Signature);

/// An index together with its table.
pub(crate) type TableIndex<'a> = (&'a Arc<Table>, &'a Index);

/// The calls from the lower layers to self-tuning, in the order of a statement's life. The fast path only
/// checks the stamp, and records index uses in bulk.
pub(crate) trait TuningHooks: Send + Sync {
    /// The database's switches with a session's overrides.
    fn switches(&self, overrides: Overrides) -> Switches;

    /// The stamp that a cached plan of the statement must have to be reused.
    fn stamp(&self, guided: &Guided) -> Stamp;

    /// Plans a statement by calling `bind`, possibly twice.
    fn plan(
        &self,
        guided: &Guided,
        text: &Arc<str>,
        bind: &dyn Fn(&Guide) -> Result<BindOutput>,
    ) -> Result<BindOutput>;

    /// Records which indexes a plan reads, for this many runs.
    fn record_index_uses(&self, profile: &Profile, run_count: u64, now: Micros);

    /// Called before a plan runs. It may put a [`Watch`] into `run`.
    fn before_run(
        &self,
        db: &DatabaseState,
        run: &StatementRun,
        scope: &Scope,
        prepared: &Prepared,
        ready: &Ready,
        values: &[Datum],
    );

    /// Tries rivals of the watched plan, if [`Watch::has_trial_due`]. Errors: 57014.
    fn try_rivals<'a>(
        &'a self,
        watch: &'a Watch,
        logged: &'a LoggedStatement,
        track: &'a mut dyn TrialTrack,
    ) -> BoxFuture<'a, Result<()>>;

    /// Called when a watched execution has ended.
    fn after_run(&self, watch: &Watch, logged: &LoggedStatement, measured: Measured);

    /// Decides, after a slow miss, whether the result cache keeps the results of this statement.
    fn admits_results(&self, logged: &LoggedStatement, now: Micros) -> bool;

    /// Records that a statement dropped automatic indexes that were in its way.
    fn record_dropped_indexes(
        &self,
        catalog: &Catalog,
        indexes: &[TableIndex<'_>],
        reason: &str,
        now: Micros,
    );

    /// The lines that EXPLAIN (WHY) adds. `values` are those of a custom plan, and empty for a generic one. Errors: 57014.
    fn explain_why<'a>(
        &'a self,
        cx: &'a Cx,
        scope: &'a Scope,
        prepared: &'a Prepared,
        catalog: &'a Catalog,
        plan: &'a Plan,
        values: Arc<[Datum]>,
    ) -> BoxFuture<'a, Result<Vec<String>>>;

    /// How long the learned cost model expects a statement to take on this machine, unless it is switched off.
    fn predicted_millis(&self, statement: &Statement, overrides: Overrides) -> Option<f64>;

    /// The rows of `orrery.schema_advice` for the catalog's viewer. Errors: 57014, those of reading.
    fn schema_advice<'a>(
        &'a self,
        db: &'a DatabaseState,
        cx: &'a Cx,
        catalog: &'a Catalog,
        txn: &'a dyn Transaction,
    ) -> BoxFuture<'a, Result<Vec<Vec<Datum>>>>;

    /// The same for `orrery.shard_advice`.
    fn shard_advice<'a>(
        &'a self,
        cx: &'a Cx,
        catalog: &'a Catalog,
        txn: &'a dyn Transaction,
    ) -> BoxFuture<'a, Result<Vec<Vec<Datum>>>>;

    /// Runs TUNE, PIN PLAN, UNPIN PLAN, REVERT DECISION or REPLAY DECISION. Errors: 42704, 55000, 54000,
    /// 25006.
    fn run_command<'a>(
        &'a self,
        db: &'a Arc<DatabaseState>,
        cx: &'a Cx,
        command: TuningCommand,
    ) -> BoxFuture<'a, Result<CommandOutput>>;

    /// The rows of one of self-tuning's system views, for a session with these overrides. Errors: 57014.
    fn view_rows<'a>(
        &'a self,
        db: &'a Arc<DatabaseState>,
        cx: &'a Cx,
        view: TuningView,
        overrides: Overrides,
    ) -> BoxFuture<'a, Result<Vec<Vec<Datum>>>>;

    /// How many statements have read an index.
    fn scan_count(&self, index: &Index) -> u64;

    /// The value of one of self-tuning's database-wide settings.
    fn show_setting(&self, setting: TuningSetting) -> String;

    /// Runs ALTER SYSTEM for one of self-tuning's settings, durably. `None` means the default. Errors: 22023,
    /// the disk's.
    fn alter_system<'a>(
        &'a self,
        db: &'a DatabaseState,
        cx: &'a Cx,
        setting: TuningSetting,
        value: Option<&'a str>,
    ) -> BoxFuture<'a, Result<()>>;

    /// Called when another node's ALTER SYSTEM, pin or revert has arrived.
    fn invalidate_directives(&self);

    /// Adds the latest calls to the metrics history.
    fn sample_metrics(&self, db: &DatabaseState, now: Micros);

    /// The alerts that fire, after the checks that need no disk.
    fn firing_alerts(&self, db: &Arc<DatabaseState>, now: Micros) -> Vec<Alert>;

    /// Whether a base backup that is due should wait for a quiet hour, which is at most `delay_max` away.
    fn postpones_backup(&self, db: &DatabaseState, now: Micros, delay_max: Micros) -> bool;

    /// Whether what was learned since the last checkpoint is worth one of its own.
    fn has_unsaved_measurements(&self) -> bool;

    /// Analyses the tables whose statistics are stale. The CHECKPOINT statement calls it.
    fn refresh_statistics<'a>(&'a self, db: &'a Arc<DatabaseState>, cx: &'a Cx) -> BoxFuture<'a, ()>;

    /// Self-tuning's share of the database's background task. It never completes.
    fn run_in_background<'a>(&'a self, db: &'a Arc<DatabaseState>, cx: &'a Cx) -> BoxFuture<'a, ()>;
}

/// Plans and runs the rivals of a query that is about to run, with its values and in its snapshot. Their rows go nowhere.
pub(crate) trait TrialTrack: Send {
    /// `None` if the query cannot be planned so.
    fn plan(&self, guide: Guide) -> Option<Arc<Plan>>;

    /// How long a plan takes; `None` if it fails, or is stopped at the limit. Errors: 57014 if the statement itself must end.
    fn run<'a>(&'a mut self, plan: &'a Arc<Plan>, limit_micros: u64) -> BoxFuture<'a, Result<Option<u64>>>;

    /// The session's `orrery.rank_by_network`.
    fn ranks_by_network(&self) -> bool;

    /// Does long work that cannot give way, where it holds up no other session.
    fn off_thread(&self, work: &mut dyn FnMut());

    /// Gives way, and returns the time since the trials of this call began.
    fn elapsed_micros(&mut self) -> BoxFuture<'_, u64>;
}

/// The result of a tuning command.
pub(crate) enum CommandOutput {
    Done {
        notice: Option<String>,
    },
    /// The rows of REPLAY DECISION.
    Rows(Vec<Vec<Datum>>),
}

/// A statement whose plan self-tuning steers.
#[derive(Clone)]
pub(crate) struct Guided {
    pub(crate) logged: Arc<LoggedStatement>,
    pub(crate) switches: Switches,
    /// The statement is under EXPLAIN, so its plan is not recorded.
    pub(crate) is_explained: bool,
}

/// A steered statement together with the hooks that steer it.
#[derive(Clone, Copy)]
pub(crate) struct Steering<'a> {
    pub(crate) tuning: &'a dyn TuningHooks,
    pub(crate) guided: &'a Guided,
}

/// Identifies the tuning state under which a plan was made. The default means that it was not steered.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) switches: Switches,
    /// Grows when all plans must be made again.
    pub(crate) tuner_generation: u32,
    /// Grows when this statement's plans must be made again.
    pub(crate) statement_generation: u32,
}

impl Steering<'_> {
    pub(crate) fn stamp(self) -> Stamp {
        self.tuning.stamp(self.guided)
    }
}

/// The facts about a plan that self-tuning needs at each run.
pub(crate) struct Profile {
    /// It reads a table that is large enough for the access path to matter.
    pub(crate) is_large: bool,
    /// A hash of the schema, table sizes and tuning state. The plan guard compares only plans of different
    /// eras.
    pub(crate) era: u64,
    /// The indexes of its permanent tables, and whether it reads each.
    pub(crate) indexes: Vec<(TreeId, bool)>,
    /// The unqualified names of those that it reads.
    pub(crate) index_names: Vec<String>,
    /// How often it ran on the general path, where self-tuning observes it.
    pub(crate) observed_runs: AtomicU64,
}

impl Profile {
    /// Returns `None` if the planner had no choice of access paths.
    pub(crate) fn of(statement: &Statement, catalog: &Catalog, stamp: Stamp) -> Option<Profile> {
        let plans: Vec<&Plan> = statement.parts().into_iter().map(Statement::source).collect();
        let tables = || plans.iter().flat_map(|plan| &plan.tables);
        let reads = |plan: &&Plan| plan.reasons.outline != Outline::default();
        if !plans.iter().any(reads) {
            return None;
        }
        let read: Vec<TreeId> =
            plans.iter().flat_map(|it| it.indexes()).map(|it| it.0.indexes[it.1].tree).collect();
        let lasting = tables().filter(|table| !is_temporary(&table.name)).flat_map(|table| &table.indexes);
        let changes = [stamp.tuner_generation.into(), stamp.statement_generation.into()]
            .into_iter()
            .chain(tables().map(|it| it.assumed_rows()));
        Some(Profile {
            observed_runs: AtomicU64::new(0),
            is_large: tables().any(|table| is_large(table)) || !referrer_lookups::of(statement).is_empty(),
            index_names: referrer_lookups::indexes_read(statement),
            era: changes.fold(catalog.version, |era, it: u64| hash64(era, &it.to_le_bytes())),
            indexes: lasting.map(|index| (index.tree, read.contains(&index.tree))).collect(),
        })
    }
}

/// Self-tuning's observation of one execution.
pub(crate) struct Watch {
    pub(crate) tuning: Arc<dyn TuningHooks>,
    pub(crate) switches: Switches,
    /// Its time counts towards the next round.
    pub(crate) is_auto: bool,
    /// The statement has earned a trial of its plan's rivals.
    pub(crate) has_trial_due: bool,
    /// Its rows are counted, and one of its parameters is NULL.
    pub(crate) has_null_parameter: bool,
    pub(crate) bound: Arc<Bound>,
    pub(crate) text: Arc<str>,
    pub(crate) profile: Arc<Profile>,
    pub(crate) metrics: Option<Arc<Metrics>>,
}

impl Watch {
    /// The counters for a plan's operators, if this is the watched plan and it should count.
    pub(crate) fn counters_of(&self, bound: &Arc<Bound>) -> Option<Arc<Metrics>> {
        self.metrics.clone().filter(|_| Arc::ptr_eq(bound, &self.bound))
    }
}
