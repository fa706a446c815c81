//! The result cache on both paths. A hit takes the snapshot and the table locks, and is audited and counted, as a computed result is.

use crate::state::catalog_view::Viewpoint;
use crate::state::database::DatabaseState;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::result_cache::CacheMode;
use crate::state::result_cache::entry::CachedResult;
use crate::state::result_cache::fill::Fill;
use crate::state::session::INTERNAL_SESSION_ID;
use crate::state::session_plans::Entry;
use crate::state::settings::Settings;
use crate::statement::fast_path::fitting;
use crate::statement::result::{Execution, Rows, Tag};
use crate::statement::run::Running;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Error, Result};
use orrery_store::Txn;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(super) enum Lookup {
    Hit(Arc<CachedResult>),
    /// Without a fill, the cache is bypassed.
    Miss(Option<Box<Fill>>),
}

/// A SERIALIZABLE transaction must record what it reads.
pub(super) fn may_use_cache(txn: &Txn) -> bool {
    !txn.has_written() && txn.isolation() != Isolation::Serializable
}

/// Whether the fast path looks into the cache.
#[inline]
pub(super) fn is_wanted(entry: &Entry, settings: &Settings) -> bool {
    match settings.result_cache {
        CacheMode::Off | CacheMode::Refresh => false,
        CacheMode::Auto => entry.guided.as_ref().is_some_and(|it| it.logged.admission.is_admitted()),
        CacheMode::Always => true,
    }
}

pub(super) fn find_fast(
    db: &DatabaseState,
    (prepared, params): (&Prepared, &[Datum]),
    entry: &Entry,
    from: &Viewpoint,
) -> Option<Arc<CachedResult>> {
    db.results.find(db.results.query_of(prepared, &entry.planned, from)?, params).filter(|it| it.is_current())
}

impl Running<'_> {
    /// `generic` holds its table locks. Errors: those of the parameters; 0A000 if the columns are not the described ones.
    pub(super) fn look_up_result(
        &self,
        prepared: &Prepared,
        generic: &Ready,
        params: &Params,
    ) -> Result<Lookup> {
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
            Some(result) if result.is_valid_at(snapshot, &db.hooks) => Lookup::Hit(result),
            _ => Lookup::Miss(Fill::new(db, query, values, snapshot, settings)),
        })
    }

    pub(super) fn cached_rows(&mut self, result: &CachedResult) -> Execution {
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
