//! The executors: they run physical plans over a transaction, batch by batch, or a [`row`] at a time.

mod aggregate;
mod append;
mod apply;
mod build;
mod calls;
mod catalog_scan;
mod coalesce;
mod common_table;
mod correlated;
mod dictionary;
mod direct;
mod distinct;
mod dml;
mod entries;
mod environment;
mod fetch;
mod file_scan;
mod filter;
mod function_scan;
mod hash_join;
mod hash_table;
pub mod incremental;
mod index;
mod key_ranges;
mod keys;
mod limit;
mod lock_rows;
pub mod memory;
mod merge_join;
pub mod methods;
pub mod metrics;
mod nearest;
mod nested_loop;
mod parallel;
mod params;
mod partition;
mod presorted;
mod probe;
mod project;
pub mod pushdown;
pub mod query;
mod reads;
mod recheck;
mod recursive;
mod repeated_values;
pub mod reservoir;
pub mod row;
mod row_widths;
pub mod rows;
mod runtime_filters;
mod scan;
mod scans_ahead;
mod small_batches;
mod sort;
mod sort_merge;
pub mod spill;
pub mod spool;
mod stepwise;
mod stopwatch;
mod subquery;
mod system_view_scan;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod value_output;
mod values;
mod versions;
mod virtual_columns;
mod window;

pub use build::{CopiedColumns, CopiedRows, build_index, duplicated, refuse_newer_rows};
pub use build::{LoadedRow, ShardLoader, load_index};
pub use calls::{CallChannel, CallRequest, CallResult, ChunkRequest};
pub use dml::referrer_tree;
pub use dml::{
    ConstraintCheck, ConstraintModes, Deferred, MovedCheck, Parts, Violation, change, check_foreign_key,
    has_referring_row, insert_many, repeated,
};
pub use dml::{fire_truncate_triggers, last_orphan_ends, past_referrers, rows_of, violated_domain};
pub use environment::{
    AdvisoryLocks, Environment, Routines, SequenceSource, Signals, SystemViews, Vectors, WorkSpace,
};
pub use file_scan::next_file_batch;
pub use memory::MemoryQuota;
pub use metrics::{NodeMetrics, RunMetrics};
use orrery_base::kv::Transaction;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result};
pub use orrery_expr::eval::subquery::{SubqueryResult, SubqueryResults};
use orrery_expr::functions::{EvalContext, SequencePool, SessionSequences};
pub use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
pub use params::{cast_param_columns, cast_param_in, cast_params, check_exact, constant_in, values_in};
pub use query::{Operator, Query, Shared};
pub use scan::find_key;
pub use scan::row_format;
use std::sync::Arc;
use value_output::ValueOutput;
pub use versions::VersionId;
pub use virtual_columns::VirtualColumns;

/// What a statement runs in.
#[derive(Clone)]
pub struct ExecContext {
    /// The transaction.
    pub txn: Arc<dyn Transaction>,
    /// Things outside the transaction.
    pub environment: Arc<dyn Environment>,
    /// `$1…`, cast to the plan's parameter types.
    pub params: Arc<[Datum]>,
    /// Bytes that sorts, joins and aggregates of the statement may hold together; beyond it they spill.
    pub work_memory_bytes: usize,
    /// The limits on time, and on memory that cannot spill.
    pub governor: Arc<orrery_base::Governor>,
    /// The transaction's start.
    pub transaction_start: Micros,
    /// The statement's start.
    pub statement_start: Micros,
    /// The session's time zone, and how it reads and writes values.
    pub format: orrery_types::text::FormatSettings,
    /// What random numbers are drawn from.
    pub random: orrery_expr::functions::Randomness,
    /// What the statement tells of itself.
    pub running: Option<orrery_expr::functions::Running>,
    /// What changes in WITH gave: the numbers of working tables, and their rows.
    pub working: Vec<(usize, Arc<Vec<Batch>>)>,
    /// What the statement shares with changes in WITH, where there are any.
    pub parts: Option<Arc<Parts>>,
    /// Where checks of foreign keys wait, in a transaction of several statements.
    pub deferred: Option<Arc<Deferred>>,
    /// Counters of the operators, for EXPLAIN ANALYZE ([`ExecContext::with_metrics`]).
    pub metrics: Option<Arc<metrics::Metrics>>,
    /// Which executor runs the parts of the plan that run again and again.
    pub executor: row::ExecutorChoice,
}

impl ExecContext {
    /// To be called now and then by whoever writes or locks many rows: lets those leave memory (I7). Errors: 53100, the disk's. Suspends.
    pub async fn spill_writes(&self, cx: &Cx) -> Result<()> {
        if self.txn.needs_spill() { self.txn.spill_writes(cx).await } else { Ok(()) }
    }

    /// Counts what the operators do. Clones made afterwards count into the same place.
    #[must_use]
    pub fn with_metrics(mut self, metrics: metrics::Metrics) -> Self {
        self.metrics = Some(Arc::new(metrics));
        self
    }

    /// What was counted so far; nothing without [`ExecContext::with_metrics`].
    pub fn metrics(&self) -> RunMetrics {
        self.metrics.as_ref().map_or_else(RunMetrics::default, |metrics| metrics.read())
    }

    /// What texts depend on.
    pub fn settings(&self) -> orrery_types::text::FormatSettings {
        let now = i64::try_from(self.transaction_start).ok();
        orrery_types::text::FormatSettings { now, ..self.format }
    }

    /// The evaluation context of this statement.
    pub fn eval<'a>(
        &'a self,
        subqueries: &'a SubqueryResults,
        sequences: &'a SequencePool,
    ) -> EvalContext<'a> {
        EvalContext {
            transaction_start: self.transaction_start,
            statement_start: self.statement_start,
            format: self.format,
            random: Some(&self.random),
            running: self.running.as_ref(),
            params: &self.params,
            subqueries,
            sequences,
            governor: &self.governor,
            subplan_cache: Default::default(),
        }
    }
}

/// An Arrow kernel's error is a defect of ours.
pub fn arrow_result<T>(result: Result<T, arrow_schema::ArrowError>) -> Result<T> {
    result.map_err(|error| Error::internal(error.to_string()))
}

/// The outcome of INSERT, UPDATE or DELETE.
#[derive(Debug)]
pub enum DmlOutcome {
    /// Rows changed, and RETURNING's batches.
    Done {
        row_count: u64,
        /// RETURNING.
        returning: Vec<Batch>,
    },
    /// A row had changed since the snapshot and the statement cannot re-evaluate just that row: roll back to the
    /// statement's start keeping its locks, take a fresh snapshot and run it again (READ COMMITTED only).
    Restart,
}
