//! The result cache on both paths. A hit takes the snapshot and the table locks, and is audited and counted, as a computed result is.

use crate::state::database::DatabaseState;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::result_cache::CacheMode;
use crate::state::result_cache::entry::CachedResult;
use crate::state::result_cache::fill::Fill;
use crate::state::session::{INTERNAL_SESSION_ID, SessionState};
use crate::state::session_plans::Entry;
use crate::state::settings::Settings;
use crate::statement::fast_path::{Admits, Clock, TIMED_ONE_IN, begin_statement, enter_block, fitting};
use crate::statement::hooks::{
    self, FastAdmission, FastOutcome, FastStatement, Lookup, PlannedStatement, StatementHooks,
};
use crate::statement::result::{Execution, Rows, Tag};
use crate::statement::run::Running;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Error, Result};
use orrery_exec::row::{RowOutcome, TakeRows};
use orrery_store::{Txn, TxnOptions};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(super) struct ResultCache;

impl StatementHooks for ResultCache {
    #[inline]
    fn admit_fast(statement: &mut FastStatement<'_>) -> FastAdmission {
        let FastStatement { db, prepared, ref entry, params, given, admits, settings, viewpoint, .. } =
            *statement;
        if !is_wanted(entry, settings) || !prepared.is_query() {
            return FastAdmission::Run;
        }
        if admits == Admits::All
            && (std::ptr::eq(params, given) || prepared.reads(&entry.planned, given))
            && let Some(query) = db.results.query_of(prepared, &entry.planned, viewpoint)
            && let Some(result) = db.results.find(query, params).filter(|result| result.is_current())
        {
            return FastAdmission::Answer(result);
        }
        // Only the general path fills the cache.
        if settings.result_cache == CacheMode::Always { FastAdmission::Decline } else { FastAdmission::Run }
    }

    fn look_up(running: &mut Running<'_>, statement: PlannedStatement<'_>) -> Result<Lookup> {
        running.look_up_result(statement.prepared, statement.ready, statement.params)
    }
}

/// Answers the session's plan number `index` with a cached result, as the fast path would have run it.
#[inline(never)]
pub(super) fn answer_fast(
    db: &Arc<DatabaseState>,
    state: &mut SessionState,
    index: usize,
    result: &CachedResult,
    clock: Clock<'_>,
    take: TakeRows<'_>,
) -> Option<(RowOutcome, Option<Arc<Txn>>)> {
    let SessionState { settings, plans, explicit, activity, features, .. } = state;
    let (entry, rows) = (&mut *plans.entries[index].1, result.rows()?.view());
    let own_txn = match explicit {
        Some(block) => {
            activity.since.store(enter_block(db, block, entry, false)?, Relaxed);
            activity.txn.store(block.txn.as_ref()?.id().0, Relaxed);
            None
        }
        None => {
            let options =
                TxnOptions { isolation: settings.isolation.isolation(), read_only: settings.read_only };
            Some(db.store.begin(options).ok()?)
        }
    };
    let txn = &**own_txn.as_ref().or_else(|| explicit.as_ref()?.txn.as_ref())?;
    begin_statement(db, txn, entry, false)?;
    if !(may_use_cache(txn) && result.is_valid_at(txn.snapshot_timestamp(), &db.hooks) && take(&rows)) {
        return None;
    }
    let row_count = rows.row_count() as u64;
    // The monitor and the TTL need the time even if all statements are hits.
    plans.begun = result.hits.fetch_add(1, Relaxed).is_multiple_of(TIMED_ONE_IN).then(|| clock.now());
    entry.counts.hits += 1;
    entry.counts.rows += row_count;
    let txn_id = txn.id().0;
    hooks::finished_fast(FastOutcome {
        db,
        entry,
        txn_id,
        row_count,
        clock,
        block: explicit.as_mut(),
        session: features,
    });
    Some((RowOutcome::Done(row_count), own_txn))
}

/// A SERIALIZABLE transaction must record what it reads.
fn may_use_cache(txn: &Txn) -> bool {
    !txn.has_written() && txn.isolation() != Isolation::Serializable
}

/// Whether the fast path looks into the cache.
#[inline]
fn is_wanted(entry: &Entry, settings: &Settings) -> bool {
    match settings.result_cache {
        CacheMode::Off | CacheMode::Refresh => false,
        CacheMode::Auto => entry.guided.as_ref().is_some_and(|it| it.logged.admission.is_admitted()),
        CacheMode::Always => true,
    }
}

impl Running<'_> {
    /// `generic` holds its table locks. Errors: those of the parameters; 0A000 if the columns are not the described ones.
    fn look_up_result(&mut self, prepared: &Prepared, generic: &Ready, params: &Params) -> Result<Lookup> {
        let (db, settings) = (&self.session.db, &self.state.settings);
        let is_refresh = settings.result_cache == CacheMode::Refresh;
        let is_wanted = self.wants_cache(prepared)
            && !generic.is_exact
            && !matches!(params, Params::Many(..) | Params::TakesCopy);
        let query =
            is_wanted.then(|| db.results.query_of(prepared, generic, &self.scope.view.from)).flatten();
        let Some((query, statement)) = query.zip(generic.statement()) else {
            // After a schema change the text may have effects, which no client has asked for.
            return if is_refresh {
                Err(Error::unsupported("caching this result"))
            } else {
                Ok(Lookup::Miss(None))
            };
        };
        if let Params::Described(_, described) = params {
            described.check_fields(&query.fields)?;
        }
        let values = match fitting(statement.param_types(), params.values(), &mut Vec::new()) {
            Some(values) => values.into(),
            None => self.context(&generic.catalog, statement.param_types(), params.values())?.params,
        };
        let snapshot = self.scope.txn.snapshot_timestamp();
        let may_hit = match settings.result_cache {
            CacheMode::Auto => self.scope.guided.as_ref().is_some_and(|it| it.logged.admission.is_admitted()),
            mode => mode == CacheMode::Always,
        };
        self.cx.check_cancel()?;
        Ok(match may_hit.then(|| db.results.find(query, &values)).flatten() {
            Some(result) if result.is_valid_at(snapshot, &db.hooks) => {
                Lookup::Hit(self.cached_rows(&result).into())
            }
            _ => Lookup::Miss(Fill::new(db, query, values, snapshot, settings)),
        })
    }

    fn cached_rows(&mut self, result: &CachedResult) -> Execution {
        result.hits.fetch_add(1, Relaxed);
        self.state.run.iter().for_each(|run| run.is_hit.store(true, Relaxed));
        let (batches, fields) = (result.batches.clone(), result.query.fields.to_vec());
        Execution::Rows(Rows::of_batches(batches, fields, Tag::rows("SELECT", 0), self.link(false)))
    }

    fn wants_cache(&self, prepared: &Prepared) -> bool {
        let (scope, settings) = (&self.scope, &self.state.settings);
        let is_on = match settings.result_cache {
            CacheMode::Off => false,
            CacheMode::Auto => {
                scope.guided.as_ref().is_some_and(|it| it.logged.admission.is_tracked())
                    && self.session.id != INTERNAL_SESSION_ID
            }
            CacheMode::Always | CacheMode::Refresh => true,
        };
        // Only a client's own statement, or one from PREPARE, is identified by its text: the parts of another one share that one's.
        is_on
            && (prepared.logged.get().is_some() || prepared.format.is_some())
            && !(scope.calls.frame.is_some()
                || scope.is_time_travel
                || scope.own.changed
                || settings.sandbox.is_read_only())
            && may_use_cache(&scope.txn)
    }
}
