//! Where maintained views take part in statements.

use crate::statement::hooks::{ClientStatement, FastAdmission, FastStatement, StatementHooks, Work};
use crate::statement::result::Execution;
use crate::statement::run::Running;
use orrery_base::Result;
use orrery_exec::ExecContext;
use orrery_parse::ast::{CreateTableAs, Statement};
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::Catalog;
use std::sync::Arc;

pub(in crate::statement) struct MaintainedViews;

impl StatementHooks for MaintainedViews {
    /// Writes reach views through the change log.
    #[inline]
    fn admit_fast(_: &mut FastStatement<'_>) -> FastAdmission {
        FastAdmission::Run
    }

    /// A view that is created or refreshed has its rows stored before the statement returns.
    fn finished<'a>(
        statement: &'a ClientStatement<'_>,
        is_in_block: bool,
        outcome: &Result<Execution>,
    ) -> Work<'a, ()> {
        match &*statement.prepared.parsed.statement {
            Statement::Refresh { name, .. }
            | Statement::CreateTableAs(CreateTableAs { name, materialized: Some(_), .. })
                if outcome.is_ok() && !is_in_block =>
            {
                Some(Box::pin(async {
                    super::fold_all(&statement.session.db, statement.cx, Some(&name.own().text)).await;
                }))
            }
            _ => None,
        }
    }

    fn schema_changing<'a>(
        running: &'a Running<'_>,
        context: &'a ExecContext,
        ddl: &'a Ddl,
        catalog: &'a Arc<Catalog>,
    ) -> Work<'a> {
        Some(Box::pin(super::expired::before_ddl(
            &running.session.db,
            running.cx,
            &running.scope.txn,
            context,
            catalog,
            ddl,
        )))
    }
}
