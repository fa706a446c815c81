//! Decides, on a cluster's follower, whether statements can run there or must be forwarded to the leader.

use crate::session::Session;
use crate::state::catalog_cache;
use crate::state::prepared::Prepared;
use crate::state::session::{SessionHandle, SessionState};
use orrery_base::Result;
use orrery_base::kv::Isolation;
use orrery_base::task::Task;
use orrery_parse::Parsed;
use orrery_parse::ast::{ChannelCommand, CopySource, Statement as Ast};
use orrery_sql::bind::Bound;
use orrery_types::catalog::Catalog;
use std::sync::Arc;

/// What statements need. Each variant includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Only what the session has, such as its snapshot.
    Session,
    /// A replica that has caught up.
    Replica,
    /// The leader, if there is one: they may write, or they keep their transaction from moving there later.
    PrefersLeader,
    Leader,
}

impl Session {
    /// Judges statements that run one after the other, by this node's catalog. `opens_portal` says that a result
    /// may stay open. It starts no transaction. Errors: those of reading the catalog.
    pub fn need(&self, statements: Vec<Arc<Prepared>>, opens_portal: bool) -> Task<Result<Need>> {
        self.handle.task(move |session, cx| async move {
            let newest = catalog_cache::newest(&session.db, &cx).await?;
            let mut state = session.slot.take()?;
            state.mark_succeeded();
            let catalog = state.view(&session.db).of(&newest);
            let (block, settings) = (state.explicit.as_ref(), &state.settings);
            let isolation = block.map_or(settings.isolation, |it| it.level).isolation();
            let mut judge = Judge {
                deadline: state.deadline(|| cx.now()),
                is_in_block: block.is_some_and(|it| !it.is_implicit),
                is_read_only: block.map_or(settings.read_only, |it| it.read_only),
                has_snapshot: isolation != Isolation::ReadCommitted
                    && block.is_some_and(|it| it.txn.is_some() && !it.only_locked),
                isolation,
                opens_portal,
                session: &session,
                state: &state,
                catalog,
            };
            Ok(statements.iter().map(|it| judge.next(it)).max().unwrap_or(Need::Session))
        })
    }
}

/// Follows the transaction's modes through a list of statements.
struct Judge<'a> {
    session: &'a SessionHandle,
    state: &'a SessionState,
    catalog: Arc<Catalog>,
    deadline: Option<u64>,
    isolation: Isolation,
    is_read_only: bool,
    is_in_block: bool,
    has_snapshot: bool,
    opens_portal: bool,
}

impl Judge<'_> {
    fn next(&mut self, prepared: &Prepared) -> Need {
        if let Ast::Begin(modes) | Ast::SetTransaction { modes, .. } = &*prepared.parsed.statement {
            self.isolation = modes.isolation.map_or(self.isolation, |it| it.isolation());
            self.is_read_only = modes.read_only.unwrap_or(self.is_read_only);
            self.is_in_block |= prepared.begins_block();
        } else if prepared.ends_block() {
            (self.is_read_only, self.has_snapshot) = (self.state.settings.read_only, false);
        }
        let least = match self.isolation {
            _ if prepared.is_control() => Need::Session,
            Isolation::Serializable => Need::Leader,
            Isolation::ReadCommitted if !self.opens_portal => Need::Replica,
            _ => Need::PrefersLeader,
        };
        match self.of_statement(prepared).max(least) {
            Need::Replica | Need::PrefersLeader if self.has_snapshot => Need::Session,
            Need::PrefersLeader if self.is_read_only => Need::Replica,
            need => need,
        }
    }

    fn of_statement(&self, prepared: &Prepared) -> Need {
        match &*prepared.parsed.statement {
            Ast::Query(_) => self.of_query(prepared),
            Ast::Explain { options, statement } if options.analyze => {
                self.of_statement(&prepared.inner(statement))
            }
            Ast::Declare(it) => self.of_statement(&prepared.inner(&it.statement)).max(Need::PrefersLeader),
            Ast::Execute { name, .. } => match self.state.executed(&name.text) {
                Ok(named)
                    if orrery_parse::called_functions(prepared.text()).is_ok_and(|it| it.is_empty()) =>
                {
                    self.of_statement(&named)
                }
                _ => Need::PrefersLeader,
            },
            Ast::CopyTo(copy) => match &copy.source {
                CopySource::Table(..) => Need::Replica,
                CopySource::Statement(source) => {
                    let parsed = Parsed { statement: source.clone(), ..Parsed::clone(&prepared.parsed) };
                    self.of_statement(&Prepared::new(Arc::new(parsed), Vec::new()))
                }
            },
            Ast::Set { .. } | Ast::Reset(_) | Ast::SetTransaction { session: true, .. }
                if self.is_in_block =>
            {
                Need::PrefersLeader
            }
            Ast::LockTable(it) if it.mode != orrery_base::kv::TableLock::AccessShare => Need::Leader,
            Ast::Set { local: true, .. }
            | Ast::Savepoint(_)
            | Ast::SetConstraints { .. }
            | Ast::LockTable(_)
            | Ast::Discard(_)
            | Ast::Call(_)
            | Ast::Do { .. } => Need::PrefersLeader,
            // Memory budgets belong to each node.
            Ast::AlterSystem { name, .. } if name.text.starts_with("memory.") => Need::Session,
            Ast::Set { .. } | Ast::Show(_) | Ast::Explain { .. } | Ast::Prepare { .. } => Need::Replica,
            Ast::Channel(ChannelCommand::Unlisten(_)) => Need::Session,
            Ast::Channel(_) | Ast::AlterSystem { .. } | Ast::AlterShards(_) | Ast::FinishPrepared { .. } => {
                Need::Leader
            }
            _ if prepared.is_control() => Need::Session,
            _ => Need::Leader,
        }
    }

    fn of_query(&self, prepared: &Prepared) -> Need {
        let governor = Arc::new(self.session.governor(self.state, self.deadline));
        let settings = self.state.settings.bind_settings_with_files(&self.session.db);
        let bind = || prepared.bind(&self.catalog, settings, &governor);
        // It may bind after the statements before it, or under a newer catalog.
        let Ok(planned) = self.session.db.binding(prepared, &self.catalog, bind) else {
            return Need::PrefersLeader;
        };
        let Bound::Dml(statement) = &*planned.bound else { return Need::PrefersLeader };
        let of_part = |part: &orrery_plan::Statement| match part.source() {
            plan if part.target().is_some() || plan.locks_rows() || plan.uses_shared_state => Need::Leader,
            plan if plan.calls_volatile_routine => Need::PrefersLeader,
            _ => Need::Replica,
        };
        statement.parts().into_iter().map(of_part).max().unwrap_or(Need::Replica)
    }
}
