//! Where the audit log takes part in statements.

use crate::state::prepared::{Prepared, Ready};
use crate::state::session::{INTERNAL_SESSION_ID, SessionState};
use crate::state::transaction::Scope;
use crate::statement::hooks::{
    ClientStatement, FastAdmission, FastOutcome, FastStatement, PlannedStatement, StatementHooks, Work,
};
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::{Cx, Result};
use orrery_sql::bind::{Bound, Control};

pub(in crate::statement) struct AuditLog;

impl StatementHooks for AuditLog {
    fn admit<'a>(statement: &'a mut ClientStatement<'_>, state: &'a mut SessionState) -> Work<'a> {
        let ClientStatement { session, cx, prepared, audit_trail } = statement;
        state.features.audit.trail = Default::default();
        if !session.db.audit.policy.may_be_on() || session.id == INTERNAL_SESSION_ID {
            return None;
        }
        Some(Box::pin(async move {
            *audit_trail = super::begin(session, cx, state, prepared).await?;
            Ok(())
        }))
    }

    #[inline]
    fn admit_fast(statement: &mut FastStatement<'_>) -> FastAdmission {
        let actor = (&mut statement.session.audit, &statement.viewpoint.identity, statement.activity);
        match super::admit_fast(statement.db, statement.entry, statement.prepared, actor) {
            Some(()) => FastAdmission::Run,
            None => FastAdmission::Decline,
        }
    }

    fn planned<'a>(
        cx: &'a Cx,
        scope: &'a mut Scope,
        prepared: &'a Prepared,
        ready: &'a Result<Ready>,
    ) -> Work<'a> {
        let trail = scope.features.audit_trail.clone()?;
        Some(Box::pin(async move { super::planned(&trail, cx, scope, prepared, ready).await }))
    }

    fn replace<'a>(
        running: &'a mut Running<'_>,
        statement: PlannedStatement<'a>,
    ) -> Work<'a, Result<Execution>> {
        let Bound::Control(Control::Audit(command, tables)) = &*statement.ready.bound else { return None };
        Some(Box::pin(super::commands::run(
            running,
            statement.prepared,
            command,
            tables,
            &statement.ready.catalog,
        )))
    }

    fn finished<'a>(
        statement: &'a ClientStatement<'_>,
        _: bool,
        outcome: &Result<Execution>,
    ) -> Work<'a, ()> {
        if !super::end(statement.audit_trail.as_ref()?, outcome) {
            return None;
        }
        Some(Box::pin(super::store_now(&statement.session.db, statement.cx)))
    }

    #[inline]
    fn finished_fast(outcome: &mut FastOutcome<'_>) {
        let FastOutcome { db, entry, txn_id, row_count, clock, block, session } = outcome;
        if let Some(author) = super::ran_fast(db, &mut entry.audit, *txn_id, *row_count, || clock.now()) {
            *block.as_mut().map_or(&mut session.audit.author, |block| &mut block.own.author) = Some(author);
        }
    }
}
