//! Runs AUDIT, NOAUDIT and REVERT TRANSACTION. The binder has checked that the user is a superuser.

use super::{actor_of, revert};
use crate::state::audit::event::{Kind, SUCCESS};
use crate::state::audit::policy::Policy;
use crate::state::audit::trail::Access;
use crate::state::audit::{chain, current_policy, flush};
use crate::state::prepared::Prepared;
use crate::statement::result::{Execution, Tag};
use crate::statement::run::Running;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{AuditClass, AuditCommand};
use orrery_types::catalog::{Catalog, CatalogFormat, Table};
use std::sync::Arc;

const RETENTION_DAYS_MAX: u32 = 36_500;

/// Errors: 22023 for a retention out of range; those of [`change`] and [`revert::run`].
pub(crate) async fn run(
    running: &mut Running<'_>,
    prepared: &Prepared,
    command: &AuditCommand,
    tables: &[Arc<Table>],
    catalog: &Catalog,
) -> Result<Execution> {
    let mut access = Access::new(&Policy::default(), Kind::Audit);
    match command {
        AuditCommand::Revert(id) => {
            if let Some(trail) = &running.scope.features.audit_trail
                && let Some(own) = &mut *lock(&trail.access)
            {
                own.detail = format!("transaction {id}");
            }
            return Ok(Execution::Done(Tag::rows(command.tag(), revert::run(running, *id).await?)));
        }
        AuditCommand::Retention(days) => {
            let days = u32::try_from(*days)
                .ok()
                .filter(|it| (1..=RETENTION_DAYS_MAX).contains(it))
                .ok_or_else(|| {
                    Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        format!("the retention must be from 1 to {RETENTION_DAYS_MAX} days"),
                    )
                })?;
            access.detail = format!("{days} days");
            change(running, prepared, catalog, access, |policy| policy.retention_days = days).await?;
        }
        AuditCommand::Choose { enables, classes, .. } => {
            access.tables = tables.iter().map(|it| catalog.shown_name(&it.name)).collect();
            change(running, prepared, catalog, access, |policy| choose(policy, *enables, classes, tables))
                .await?;
        }
    }
    Ok(Execution::Done(Tag::command(command.tag())))
}

fn choose(policy: &mut Policy, enables: bool, classes: &[AuditClass], tables: &[Arc<Table>]) {
    let named = classes.iter().fold(0, |all, it| all | *it as u8);
    let apply = |set: &mut u8| *set = if enables { *set | named } else { *set & !named };
    tables.iter().for_each(|it| apply(policy.tables.entry(it.id.0).or_default()));
    if tables.is_empty() {
        apply(&mut policy.classes);
    }
    let ends_all = !enables && classes == AuditClass::ALL;
    policy.tables.retain(|_, it| *it != 0 && !ends_all);
}

/// Errors: 25001 in a block; 55000 while a member of the cluster runs an earlier release; those of a commit.
async fn change(
    running: &mut Running<'_>,
    prepared: &Prepared,
    catalog: &Catalog,
    access: Access,
    edit: impl FnOnce(&mut Policy),
) -> Result<()> {
    let (db, cx) = (&running.session.db, running.cx);
    if !running.is_implicit {
        return Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            "AUDIT and NOAUDIT cannot run inside a transaction block",
        ));
    }
    if db.newest_format().max(catalog.format) < CatalogFormat::V4 {
        let message = "the audit log needs this release on every member of the cluster";
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    flush(db, cx).await?;
    let event = access.into_event(actor_of(running.state), prepared, Some(SUCCESS), cx.now());
    chain::change_policy(db, cx, event, edit).await?;
    if let Some(trail) = &running.scope.features.audit_trail {
        // It has its entry.
        *lock(&trail.access) = None;
    }
    // Logins use the policy that was loaded last.
    current_policy(db, cx).await.map(drop)
}
