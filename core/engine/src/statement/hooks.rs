//! The points at which features take part in a statement. The general path and the fast path call the functions here, and name no feature.
//!
//! A feature implements [`StatementHooks`] in its own module, and is listed in `each_feature`. Only [`StatementHooks::admit_fast`] has
//! no default, so each feature must say whether the fast path may run a statement.

use crate::state::activity::SessionActivity;
use crate::state::audit::trail::Trail;
use crate::state::catalog_view::Viewpoint;
use crate::state::database::DatabaseState;
use crate::state::feature_state::FeatureState;
use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::result_cache::entry::CachedResult;
use crate::state::result_cache::fill::Fill;
use crate::state::session::{SessionHandle, SessionState};
use crate::state::session_plans::Entry;
use crate::state::settings::Settings;
use crate::state::transaction::{Scope, TransactionBlock};
use crate::statement::fast_path::{Admits, Clock};
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_exec::ExecContext;
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::sync::Arc;

pub(super) use super::cached::answer_fast;

/// Repeats a block for each feature, in the order in which their hooks run.
macro_rules! each_feature {
    ($feature:ident => $body:block) => {
        each_feature!($feature => $body for
            super::sandbox::Sandbox,
            super::tenants::Tenants,
            super::chunks::Hypertables,
            super::erase::Erasures,
            super::maintained::MaintainedViews,
            super::tiers::Tiers,
            super::audit::AuditLog,
            // It comes last, because it may answer a statement, which all the others must have admitted.
            super::cached::ResultCache
        )
    };
    ($feature:ident => $body:block for $($implementation:ty),+) => {{
        $({
            type $feature = $implementation;
            $body
        })+
    }};
}

/// The work of a hook. A feature that has none allocates nothing.
pub(super) type Work<'a, T = Result<()>> = Option<BoxFuture<'a, T>>;

/// A client's statement on the general path, from its admission to its end.
pub(super) struct ClientStatement<'a> {
    pub(super) session: &'a SessionHandle,
    pub(super) cx: &'a Cx,
    pub(super) prepared: &'a Arc<Prepared>,
    pub(super) audit_trail: Option<Arc<Trail>>,
}

/// A statement that is planned and holds its table locks.
#[derive(Clone, Copy)]
pub(super) struct PlannedStatement<'a> {
    pub(super) prepared: &'a Arc<Prepared>,
    pub(super) ready: &'a Ready,
    pub(super) params: &'a Params,
}

/// A statement that the fast path has a plan for.
pub(super) struct FastStatement<'a> {
    pub(super) db: &'a DatabaseState,
    pub(super) prepared: &'a Prepared,
    pub(super) entry: &'a mut Entry,
    /// The parameters in the plan's types.
    pub(super) params: &'a [Datum],
    /// The parameters as the client gave them.
    pub(super) given: &'a [Datum],
    pub(super) admits: Admits,
    pub(super) settings: &'a Settings,
    pub(super) viewpoint: &'a Viewpoint,
    pub(super) activity: &'a SessionActivity,
    pub(super) session: &'a mut FeatureState,
}

/// A statement that the fast path has run. Its transaction has not committed.
pub(super) struct FastOutcome<'a> {
    pub(super) db: &'a DatabaseState,
    pub(super) entry: &'a mut Entry,
    pub(super) txn_id: u64,
    pub(super) row_count: u64,
    pub(super) clock: Clock<'a>,
    pub(super) block: Option<&'a mut TransactionBlock>,
    pub(super) session: &'a mut FeatureState,
}

pub(super) enum FastAdmission {
    Run,
    /// The general path must run the statement.
    Decline,
    /// [`answer_fast`] can return this in place of running the plan.
    Answer(Arc<CachedResult>),
}

/// Whether the general path can answer a query without running it.
pub(super) enum Lookup {
    Hit(Box<Execution>),
    /// The fill, if there is one, keeps the rows that the query returns.
    Miss(Option<Box<Fill>>),
}

#[allow(unused_variables, reason = "the defaults do nothing")]
pub(super) trait StatementHooks {
    /// Before a client's statement begins on the general path.
    fn admit<'a>(statement: &'a mut ClientStatement<'_>, state: &'a mut SessionState) -> Work<'a> {
        None
    }

    /// Stands for `admit`, `planned`, `look_up`, `surround` and `replace` on the fast path. A feature whose work there would suspend declines.
    fn admit_fast(statement: &mut FastStatement<'_>) -> FastAdmission;

    /// Whether the fast path may run a plan in a SERIALIZABLE transaction. It is asked once for each plan.
    fn admits_fast_serializable(entry: &Entry) -> bool {
        true
    }

    /// After planning has succeeded or failed, also for the statements of routines.
    fn planned<'a>(
        cx: &'a Cx,
        scope: &'a mut Scope,
        prepared: &'a Prepared,
        ready: &'a Result<Ready>,
    ) -> Work<'a> {
        None
    }

    /// Before a plan is chosen for the parameters' values.
    fn look_up(running: &mut Running<'_>, statement: PlannedStatement<'_>) -> Result<Lookup> {
        Ok(Lookup::Miss(None))
    }

    /// Takes over a statement, and calls [`Running::ready`] for it.
    fn surround<'a>(
        running: &'a mut Running<'_>,
        statement: PlannedStatement<'a>,
    ) -> Work<'a, Result<Execution>> {
        None
    }

    /// Runs a statement of the feature's own, in place of the executor.
    fn replace<'a>(
        running: &'a mut Running<'_>,
        statement: PlannedStatement<'a>,
    ) -> Work<'a, Result<Execution>> {
        None
    }

    /// After a client's statement has ended on the general path, before the client hears of it.
    fn finished<'a>(
        statement: &'a ClientStatement<'_>,
        is_in_block: bool,
        outcome: &Result<Execution>,
    ) -> Work<'a, ()> {
        None
    }

    fn finished_fast(outcome: &mut FastOutcome<'_>) {}

    /// May refuse a statement that defines something.
    fn admit_ddl(running: &Running<'_>, ddl: &Ddl, catalog: &Catalog) -> Result<()> {
        Ok(())
    }

    /// Before any change of the schema is applied.
    fn schema_changing<'a>(
        running: &'a Running<'_>,
        context: &'a ExecContext,
        ddl: &'a Ddl,
        catalog: &'a Arc<Catalog>,
    ) -> Work<'a> {
        None
    }

    /// Returns a notice for a statement that has changed the schema.
    fn schema_changed(db: &DatabaseState, before: &Catalog, after: &Catalog) -> Option<String> {
        None
    }
}

impl<'a> ClientStatement<'a> {
    pub(super) async fn admit(
        session: &'a SessionHandle,
        cx: &'a Cx,
        prepared: &'a Arc<Prepared>,
        state: &mut SessionState,
    ) -> Result<Self> {
        let mut statement = ClientStatement { session, cx, prepared, audit_trail: None };
        each_feature!(Feature => {
            if let Some(work) = Feature::admit(&mut statement, state) {
                work.await?;
            }
        });
        Ok(statement)
    }

    /// The outcome is borrowed exclusively only because it is not `Sync`.
    pub(super) async fn finished(self, is_in_block: bool, outcome: &mut Result<Execution>) {
        each_feature!(Feature => {
            if let Some(work) = Feature::finished(&self, is_in_block, outcome) {
                work.await;
            }
        });
    }
}

#[inline]
pub(super) fn admit_fast(mut statement: FastStatement<'_>) -> FastAdmission {
    each_feature!(Feature => {
        match Feature::admit_fast(&mut statement) {
            FastAdmission::Run => {}
            other => return other,
        }
    });
    FastAdmission::Run
}

pub(super) fn admits_fast_serializable(entry: &Entry) -> bool {
    let mut is_admitted = true;
    each_feature!(Feature => { is_admitted &= Feature::admits_fast_serializable(entry) });
    is_admitted
}

pub(super) async fn planned(
    cx: &Cx,
    scope: &mut Scope,
    prepared: &Prepared,
    ready: &Result<Ready>,
) -> Result<()> {
    each_feature!(Feature => {
        if let Some(work) = Feature::planned(cx, scope, prepared, ready) {
            work.await?;
        }
    });
    Ok(())
}

pub(super) fn look_up(running: &mut Running<'_>, statement: PlannedStatement<'_>) -> Result<Lookup> {
    each_feature!(Feature => {
        match Feature::look_up(running, statement)? {
            Lookup::Miss(None) => {}
            other => return Ok(other),
        }
    });
    Ok(Lookup::Miss(None))
}

pub(super) async fn surround(
    running: &mut Running<'_>,
    statement: PlannedStatement<'_>,
) -> Option<Result<Execution>> {
    each_feature!(Feature => {
        if let Some(work) = Feature::surround(running, statement) {
            return Some(work.await);
        }
    });
    None
}

pub(super) async fn replace(
    running: &mut Running<'_>,
    statement: PlannedStatement<'_>,
) -> Option<Result<Execution>> {
    each_feature!(Feature => {
        if let Some(work) = Feature::replace(running, statement) {
            return Some(work.await);
        }
    });
    None
}

#[inline]
pub(super) fn finished_fast(mut outcome: FastOutcome<'_>) {
    each_feature!(Feature => { Feature::finished_fast(&mut outcome) });
}

pub(super) fn admit_ddl(running: &Running<'_>, ddl: &Ddl, catalog: &Catalog) -> Result<()> {
    each_feature!(Feature => { Feature::admit_ddl(running, ddl, catalog)? });
    Ok(())
}

pub(super) async fn schema_changing(
    running: &mut Running<'_>,
    context: &ExecContext,
    ddl: &Ddl,
    catalog: &Arc<Catalog>,
) -> Result<()> {
    each_feature!(Feature => {
        if let Some(work) = Feature::schema_changing(running, context, ddl, catalog) {
            work.await?;
        }
    });
    Ok(())
}

pub(super) fn schema_changed(db: &DatabaseState, before: &Catalog, after: &Catalog) -> Option<String> {
    let mut notices = Vec::new();
    each_feature!(Feature => { notices.extend(Feature::schema_changed(db, before, after)) });
    (!notices.is_empty()).then(|| notices.join("\n"))
}
