//! Decides, on a cluster's follower, whether statements can run there or must be forwarded to the leader.

use crate::session::Session;
use crate::state::catalog_cache;
use crate::state::placement::RoutineUse;
use crate::state::prepared::{Planned, Prepared};
use crate::state::session::{SessionHandle, SessionState};
use crate::statement::run::Running;
use crate::statement::shard_parts::ShardParts;
use crate::statement::{bind, placement};
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::task::Task;
use orrery_base::{Cx, Result, TreeId};
use orrery_parse::Parsed;
use orrery_parse::ast::{ChannelCommand, CopySource, Statement as Ast};
use orrery_sql::bind::{Bound, Control, SetConfigItem};
use orrery_types::catalog::Catalog;
use std::sync::Arc;
use std::sync::atomic::Ordering;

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

/// How statements are going to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunKind {
    /// To their end, on the node where they begin.
    Final,
    /// One statement, which starts again on the leader if a routine needs that: see [`Session::begin_tentative`].
    Tentative,
    /// Their result may stay open.
    Portal,
}

impl Session {
    /// Judges statements that run one after the other, by this node's catalog. It starts no transaction.
    /// Errors: those of reading the catalog.
    pub fn need(&self, statements: Vec<Arc<Prepared>>, kind: RunKind) -> Task<Result<Need>> {
        self.handle.task(move |session, cx| async move {
            let newest = catalog_cache::newest(&session.db, &cx).await?;
            let mut state = session.slot.take()?;
            state.mark_succeeded();
            let mut judge = Judge {
                is_alone: statements.len() == 1,
                ..Judge::new(&session, &cx, &mut state, &newest, kind)
            };
            Ok(statements.iter().map(|it| judge.next(it)).max().unwrap_or(Need::Session))
        })
    }

    /// For statements that need the leader: whether they write only sharded tables, so that this node can run them after all. If they are
    /// about to run, it also gives them a block and a transaction that has their table locks. The node must then catch up.
    pub fn admit_to_shards(
        &self,
        statements: Vec<Arc<Prepared>>,
        kind: RunKind,
        will_run: bool,
    ) -> Task<Result<bool>> {
        self.handle.task(move |session, cx| async move {
            let mut state = session.slot.take()?;
            state.mark_succeeded();
            cx.set_deadline(state.deadline(|| cx.now()));
            let open_txn = state.explicit.as_ref().and_then(|block| block.leased_txn().cloned());
            let newest = catalog_cache::newest(&session.db, &cx).await?;
            let mut judge = Judge::new(&session, &cx, &mut state, &newest, kind);
            let Some(locks) = judge.locks_for_shards(&statements) else { return Ok(false) };
            let isolation = judge.isolation;
            let keeps_snapshot = isolation != Isolation::ReadCommitted;
            // Describing a statement in a block takes that block's snapshot, which must be leased as well.
            let takes_snapshot = keeps_snapshot && state.explicit.is_some();
            if !will_run && !takes_snapshot {
                return Ok(true);
            }
            let txn = open_txn.clone().map_or_else(|| session.db.store.begin_with_leases(isolation), Ok)?;
            let beginning = open_txn.is_none().then(|| txn.savepoint());
            if keeps_snapshot && !txn.lease_snapshot(&cx).await? {
                return Ok(false);
            }
            for (table, mode) in locks {
                if !txn.lease_table(&cx, table, mode).await? {
                    return Ok(false);
                }
            }
            // A new lease brings the schema changes that came before it.
            let is_judged = session.db.schema.is_current(&newest);
            if is_judged && let Some(beginning) = beginning {
                let block = state.implicit_block(cx.now());
                block.replace_txn(txn, beginning);
                // The first statement takes the snapshot, after the node has caught up.
                block.only_locked = keeps_snapshot;
            }
            Ok(is_judged)
        })
    }

    /// For the later statements of such a transaction, a cheaper way to catch up. Errors: 57P03, 57014.
    pub fn follow_leader(&self) -> Task<Result<()>> {
        self.handle.task(|session, cx| async move {
            match session.slot.with(|it| it.explicit.as_ref()?.leased_txn().cloned()).flatten() {
                Some(txn) => txn.catch_up_with_shards(&cx).await,
                None => Ok(()),
            }
        })
    }

    /// Finds out whether a query can be read in one part for each shard. Errors: 25P02, 57P03, 57014.
    pub fn divide_by_shards(&self, prepared: Arc<Prepared>) -> Task<Result<Option<ShardParts>>> {
        self.handle.task(move |session, cx| async move {
            let (mut state, mut scope, _) = bind::read_catalog(&session, &cx).await?;
            let (session, cx) = (&session, &cx);
            let mut running = Running {
                session,
                cx,
                state: &mut state,
                scope: &mut scope,
                deadline: None,
                is_implicit: true,
            };
            running.divide_by_shards(&prepared).await
        })
    }

    /// Whether [`Session::admit_to_shards`] may say yes.
    pub fn has_sharded_tables(&self) -> bool {
        self.handle.db.store.has_sharded_trees()
    }

    /// Whether it has said so for the open transaction.
    pub fn writes_on_follower(&self) -> bool {
        self.handle.slot.with(|it| it.explicit.as_ref().and_then(|it| it.leased_txn()).is_some())
            == Some(true)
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
    /// The block had a transaction before the statements.
    had_txn: bool,
    has_leases: bool,
    /// No other statement is judged under the settings that this one may change.
    is_alone: bool,
    kind: RunKind,
}

impl<'a> Judge<'a> {
    fn new(
        session: &'a SessionHandle,
        cx: &Cx,
        state: &'a mut SessionState,
        newest: &Arc<Catalog>,
        kind: RunKind,
    ) -> Judge<'a> {
        let catalog = state.view(&session.db).of(newest);
        let (block, settings) = (state.explicit.as_ref(), &state.settings);
        let isolation = block.map_or(settings.isolation, |it| it.level).isolation();
        let has_leases = block.and_then(|it| it.leased_txn()).is_some();
        Judge {
            deadline: state.deadline(|| cx.now()),
            is_in_block: has_leases || block.is_some_and(|it| !it.is_implicit),
            is_read_only: block.map_or(settings.read_only, |it| it.read_only),
            has_snapshot: isolation != Isolation::ReadCommitted
                && block.is_some_and(|it| it.txn.is_some() && !it.only_locked),
            had_txn: block.is_some_and(|block| block.txn.is_some()),
            has_leases,
            isolation,
            kind,
            is_alone: false,
            session,
            state,
            catalog,
        }
    }

    /// The table locks of statements that a follower can run within one transaction.
    fn locks_for_shards(&mut self, statements: &[Arc<Prepared>]) -> Option<Vec<(TreeId, TableLock)>> {
        let (mut locks, mut is_fit) = (
            Vec::new(),
            self.may_write_here() && self.state.explicit.as_ref().is_none_or(|it| !it.has_open_rows()),
        );
        let mut may_use_shards = false;
        for (place, prepared) in statements.iter().enumerate() {
            let need = self.next(prepared);
            is_fit &= self.may_write_here();
            match &*prepared.parsed.statement {
                // The transaction would be begun before the statement that gives it its level.
                Ast::Begin(modes)
                    if modes.deferrable.is_none() && self.isolation == Isolation::ReadCommitted => {}
                Ast::Savepoint(_) | Ast::Release(_) if need <= Need::Replica => {}
                Ast::Commit { .. } | Ast::Rollback { .. } if place + 1 == statements.len() => {}
                Ast::Query(_) if need <= Need::Replica => {}
                // A snapshot that is kept must be leased, but only sharded rows make that worthwhile.
                Ast::Query(_) if self.of_query(prepared) == Need::Replica => {
                    let planned = self.bind(prepared)?;
                    let placement = placement::of(&planned)?;
                    may_use_shards |= placement::reads_sharded_table(&self.session.db, placement);
                    locks.extend_from_slice(&placement.table_locks);
                }
                Ast::Query(_) | Ast::Insert(_) | Ast::Update(_) | Ast::Delete(_) | Ast::Merge(_)
                    if is_fit =>
                {
                    let planned = self
                        .bind(prepared)
                        .filter(|it| placement::reason_for_leader(&self.session.db, it).is_none())?;
                    let placement = placement::of(&planned)?;
                    let calls_routine = placement.routines != RoutineUse::None;
                    if calls_routine && self.kind != RunKind::Tentative {
                        return None;
                    }
                    // Only running a routine shows which tables it writes.
                    may_use_shards |= placement.writes || placement.routines == RoutineUse::RunsStatements;
                    locks.extend_from_slice(&placement.table_locks);
                }
                _ => return None,
            }
        }
        (is_fit && may_use_shards).then_some(locks)
    }

    fn may_write_here(&self) -> bool {
        let store = &self.session.db.store;
        let is_possible = match self.isolation {
            Isolation::ReadCommitted => store.has_sharded_trees(),
            Isolation::RepeatableRead => store.has_upgraded_shards() && (self.has_leases || !self.had_txn),
            Isolation::Serializable => false,
        };
        is_possible && !self.is_read_only
    }

    fn bind(&self, prepared: &Prepared) -> Option<Planned> {
        let governor = Arc::new(self.session.governor(self.state, self.deadline));
        let settings = self.state.settings.bind_settings_with_files(&self.session.db);
        self.session
            .db
            .binding(prepared, &self.catalog, || prepared.bind(&self.catalog, settings, &governor))
            .ok()
    }

    fn next(&mut self, prepared: &Prepared) -> Need {
        if let Ast::Begin(modes) | Ast::SetTransaction { modes, .. } = &*prepared.parsed.statement {
            self.isolation = modes.isolation.map_or(self.isolation, |it| it.isolation());
            self.is_read_only = modes.read_only.unwrap_or(self.is_read_only);
            self.is_in_block |= prepared.begins_block();
        } else if prepared.ends_block() {
            (self.is_read_only, self.has_snapshot) = (self.state.settings.read_only, false);
        }
        let opens_portal = self.kind == RunKind::Portal;
        let least = match self.isolation {
            _ if prepared.is_control() => Need::Session,
            Isolation::Serializable => Need::Leader,
            Isolation::ReadCommitted if !opens_portal => Need::Replica,
            _ => Need::PrefersLeader,
        };
        match self.of_statement(prepared).max(least) {
            // A transaction with leases can still move, and its commit must take a new time.
            need if self.has_snapshot && self.has_leases => match self.of_statement(prepared) {
                Need::Replica if !prepared.ends_block() && !opens_portal => Need::Session,
                Need::Replica if opens_portal => need,
                own_need => own_need,
            },
            Need::Replica | Need::PrefersLeader if self.has_snapshot => Need::Session,
            // A held cursor must be where the session's later transactions may run.
            Need::PrefersLeader if self.is_read_only && !declares_held_cursor(prepared) => Need::Replica,
            need => need,
        }
    }

    fn of_statement(&self, prepared: &Prepared) -> Need {
        match &*prepared.parsed.statement {
            Ast::Query(_) => self.of_query(prepared),
            // Applications begin each transaction so, and it may go on to write only sharded tables.
            Ast::Set { local: true, .. } if self.may_write_here() && self.is_alone => Need::Replica,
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
            // A block can take its savepoints along when it moves.
            Ast::Savepoint(_) if self.may_write_here() && self.session.db.store.has_upgraded_shards() => {
                Need::Session
            }
            Ast::PrepareTransaction(_) if self.has_leases => Need::Leader,
            // Its time must not be that of an old snapshot.
            Ast::Commit { .. } if self.has_leases => Need::Replica,
            Ast::LockTable(it) if it.mode != TableLock::AccessShare => Need::Leader,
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
        // It may bind after the statements before it, or under a newer catalog.
        let Some(planned) = self.bind(prepared) else {
            return Need::PrefersLeader;
        };
        if let Bound::Control(Control::SetConfig(config)) = &*planned.bound
            && config.items.iter().all(|it| matches!(it, SetConfigItem::Call(_)))
            && self.may_write_here()
            && self.is_alone
        {
            return Need::Replica;
        }
        let Bound::Dml(statement) = &*planned.bound else { return Need::PrefersLeader };
        // A transaction's number may be stored and must not change, so it must be one of the leader's.
        let asks_for_number = statement.any_expr(placement::asks_for_transaction_number);
        if self.has_leases && asks_for_number {
            return Need::Leader;
        }
        let of_part = |part: &orrery_plan::Statement| match part.source() {
            plan if part.target().is_some() || plan.locks_rows() || plan.uses_shared_state => Need::Leader,
            plan if plan.calls_volatile_routine => Need::PrefersLeader,
            _ => Need::Replica,
        };
        // Even a routine that cannot write may call one that does.
        let may_write_in_routine = placement::of(&planned).is_some_and(|placement| {
            placement.routines == RoutineUse::RunsStatements && self.kind != RunKind::Tentative
                || placement.has_needed_leader.load(Ordering::Relaxed)
        });
        let needs_number =
            asks_for_number && !placement::of(&planned).is_some_and(|placement| placement.may_guard_number);
        let least = if may_write_in_routine || needs_number { Need::PrefersLeader } else { Need::Replica };
        statement.parts().into_iter().map(of_part).fold(least, Need::max)
    }
}

fn declares_held_cursor(prepared: &Prepared) -> bool {
    matches!(&*prepared.parsed.statement, Ast::Declare(declare) if declare.hold)
}
