//! Decides which statements the audit log records. Every plan is made ready either by [`bind::prepare_to_run`] or by the fast path, and
//! both report here. Plans name base tables, so views, policies and inlined functions need no case of their own.

pub(crate) mod commands;
mod hooks;
mod revert;

pub(super) use hooks::AuditLog;

use crate::state::activity::SessionActivity;
use crate::state::audit::event::{Actor, Event, Kind, SUCCESS};
use crate::state::audit::policy::Policy;
use crate::state::audit::trail::{Access, PlanAudit, SessionAudit, Trail};
use crate::state::audit::{current_policy, flush, make_room};
use crate::state::database::DatabaseState;
use crate::state::identity::Identity;
use crate::state::prepared::{Planned, Prepared};
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle, SessionState};
use crate::state::session_plans::Entry;
use crate::state::transaction::Scope;
use crate::statement::bind;
use crate::statement::result::Execution;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_parse::ast::{AccessStatement, AuditClass, Statement as Ast};
use orrery_sql::bind::{Bound, Control};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::names;
use std::sync::{Arc, Mutex};

const READ: u8 = AuditClass::Read as u8;
const WRITE: u8 = AuditClass::Write as u8;

/// The kind that a statement's words tell. One that is not listed is DDL, so that a new statement is not left out.
fn kind_of(prepared: &Prepared) -> Kind {
    match &*prepared.parsed.statement {
        Ast::Query(_) | Ast::CopyTo(_) | Ast::Declare(_) => Kind::Read,
        Ast::Insert(_) | Ast::Update(_) | Ast::Delete(_) | Ast::Merge(_) | Ast::Copy(_) => Kind::Write,
        Ast::PrepareTransaction(_) | Ast::FinishPrepared { .. } => Kind::Write,
        Ast::Audit(_) => Kind::Audit,
        Ast::Erase(_) => Kind::Erase,
        Ast::Access(it)
            if !matches!(
                **it,
                AccessStatement::Trigger { .. }
                    | AccessStatement::Rule { .. }
                    | AccessStatement::Publication(_)
            ) =>
        {
            Kind::Role
        }
        Ast::ApiKey(_) => Kind::Role,
        Ast::AlterSystem { .. } | Ast::AlterShards(_) => Kind::Ddl,
        Ast::Call(_) | Ast::Do { .. } | Ast::Execute { .. } | Ast::Prepare { .. } | Ast::Explain { .. } => {
            Kind::Other
        }
        Ast::Analyze(_) | Ast::Vacuum { .. } | Ast::LockTable(_) | Ast::SetConstraints { .. } => Kind::Other,
        _ if prepared.is_control() => Kind::Other,
        _ => Kind::Ddl,
    }
}

/// Adds what one of a statement's plans does.
fn add_plan(access: &mut Access, policy: &Policy, Planned { bound, catalog, .. }: &Planned) {
    let (mut written, mut read) = bind::own_tables_of(bound);
    let mut of_written = WRITE;
    match &**bound {
        Bound::Dml(statement) => {
            read.extend(statement.parts().into_iter().filter_map(|it| it.returning().and(it.target())))
        }
        // A definition can also reveal rows, or take a partition out of the policy.
        Bound::Ddl(ddl) | Bound::Control(Control::TableAs(orrery_sql::bind::TableAs { table: ddl, .. })) => {
            written.extend(ddl.changed_tables());
            of_written |= READ;
        }
        Bound::Control(Control::Analyze(_) | Control::Vacuum { .. } | Control::LockTable { .. }) => return,
        Bound::Control(_) => {}
    }
    let related = bind::relations_of(bound).into_iter().flat_map(|it| it.tables.values());
    written.extend(related.filter(|it| it.is_changed).map(|it| &it.table));
    access.kind = match access.kind {
        Kind::Read | Kind::Other if !written.is_empty() => Kind::Write,
        Kind::Other if !read.is_empty() => Kind::Read,
        kind => kind,
    };
    for (tables, classes) in [(written, of_written), (read, READ)] {
        for table in tables {
            access.is_audited |= (policy.classes | policy.classes_of(catalog, table)) & classes != 0;
            access.tables.push(catalog.shown_name(&table.name));
        }
    }
}

/// Starts the entry of a client's statement. Errors: those of reading the policy.
pub(crate) async fn begin(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
    prepared: &Arc<Prepared>,
) -> Result<Option<Arc<Trail>>> {
    state.features.audit.trail = Default::default();
    if !session.db.audit.policy.may_be_on() || session.id == INTERNAL_SESSION_ID {
        return Ok(None);
    }
    let Some(policy) = current_policy(&session.db, cx).await? else { return Ok(None) };
    let trail = Arc::new(Trail {
        db: session.db.clone(),
        access: Mutex::new(Some(Access::new(&policy, kind_of(prepared)))),
        policy,
        actor: actor_of(state),
        prepared: prepared.clone(),
        begun: cx.now(),
    });
    state.features.audit.trail = Arc::downgrade(&trail);
    Ok(Some(trail))
}

fn actor_of(state: &mut SessionState) -> Arc<Actor> {
    let identity = state.identity();
    state.features.audit.actor(&identity, &state.activity)
}

/// Ends it, before the client gets a row. Returns whether the client should wait for [`store_now`].
pub(crate) fn end(trail: &Trail, outcome: &Result<Execution>) -> bool {
    let rows = outcome.as_ref().map(|it| match it {
        Execution::Done(tag) => tag.row_count,
        Execution::Rows(rows) => Some(rows.tag()).filter(|it| it.command != "SELECT")?.row_count,
    });
    matches!(trail.end(rows), Some(Kind::Erase | Kind::Audit)) && outcome.is_ok()
}

/// The statement has had its effect, so an error is left to the background task, which tries again.
pub(crate) async fn store_now(db: &DatabaseState, cx: &Cx) {
    db.best_effort(cx, "audit log", flush(db, cx).await);
}

/// Records a statement that ends outside the engine's paths: the server has run it, or it was denied when it was described.
pub(crate) fn record_outside(
    session: &SessionHandle,
    prepared: &Prepared,
    error: Option<&Error>,
    now: Micros,
) {
    let Some(policy) = session.db.audit.policy.last_known() else { return };
    let (access, code) = (Access::new(&policy, kind_of(prepared)), error.map_or(SUCCESS, Error::code));
    if (access.is_audited || code == SqlState::INSUFFICIENT_PRIVILEGE)
        && let Some(actor) = session.slot.with(actor_of)
    {
        session.db.audit.record(access.into_event(actor, prepared, Some(code), now));
    }
}

/// Starts the entry of a job that maintains a view: a write of the view that reads `sources`. Errors: those of reading the policy.
pub(crate) async fn begin_maintenance(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
    catalog: &Catalog,
    (view, sources): (&Table, &[Arc<Table>]),
) -> Result<Option<Arc<Trail>>> {
    if !session.db.audit.policy.may_be_on() {
        return Ok(None);
    }
    let name = [catalog.schema_name(&view.name), names::last(&view.name)].map(names::quoted).join(".");
    let statement = state.view(&session.db).plans.get(&format!("REFRESH MATERIALIZED VIEW {name}"), None)?;
    let Some(trail) = begin(session, cx, state, &statement).await? else { return Ok(None) };
    let policy = &trail.policy;
    let mut access = Access { detail: "in the background".to_owned(), ..Access::new(policy, Kind::Write) };
    for (table, class) in sources.iter().map(|source| (&**source, READ)).chain([(view, WRITE)]) {
        access.is_audited |= (policy.classes | policy.classes_of(catalog, table)) & class != 0;
        access.tables.push(catalog.shown_name(&table.name));
    }
    *lock(&trail.access) = Some(access);
    Ok(Some(trail))
}

/// Notes a plan that is about to run, or that none could be made. Errors: those of [`make_room`].
pub(crate) async fn planned(
    trail: &Trail,
    cx: &Cx,
    scope: &mut Scope,
    prepared: &Prepared,
    ready: &Result<Planned>,
) -> Result<()> {
    let (is_in_routine, txn) = (scope.calls.frame.is_some(), scope.txn.id().0);
    let changes = |kind| !matches!(kind, Kind::Read | Kind::Other);
    let note = |access: &mut Access| {
        add_plan(access, &trail.policy, ready.as_ref().ok()?);
        access.txn = if changes(access.kind) { txn } else { 0 };
        access.is_audited.then_some(access.kind)
    };
    let audited = if is_in_routine {
        let mut access = Access::new(&trail.policy, kind_of(prepared));
        // Expressions of a routine are queries too.
        let audited = note(&mut access).filter(|it| changes(*it) || !access.tables.is_empty());
        // A handler may catch the error, so that the client's statement does not show it.
        let denial =
            ready.as_ref().err().map(Error::code).filter(|it| *it == SqlState::INSUFFICIENT_PRIVILEGE);
        if audited.is_some() || denial.is_some() {
            let role = ready
                .as_ref()
                .map_or(&*trail.actor.role, |it| it.catalog.access.name_of(it.catalog.viewer.current));
            let actor = Actor { role: role.to_owned(), ..Actor::clone(&trail.actor) };
            access.detail = "in a routine".to_owned();
            let event = access.into_event(actor.into(), prepared, denial, cx.now());
            trail.db.audit.wake_after(|queue| queue.push_or_count(event));
        }
        audited
    } else {
        lock(&trail.access).as_mut().and_then(note)
    };
    let Some(kind) = audited else { return Ok(()) };
    if changes(kind) {
        scope.own.author = Some(trail.actor.clone());
    }
    make_room(&trail.db, cx, kind).await
}

/// Applies the policy to a plan of the fast path. Returns `None` if the general path must load the policy or make room.
#[inline]
pub(crate) fn admit_fast(
    db: &DatabaseState,
    entry: &mut Entry,
    prepared: &Prepared,
    (session, identity, activity): (&mut SessionAudit, &Identity, &SessionActivity),
) -> Option<()> {
    let policy_version = db.audit.policy.version();
    if entry.audit.policy_version != policy_version || entry.audit.must_wait {
        entry.audit = PlanAudit {
            policy_version,
            ..audit_plan(db, &entry.planned, prepared, &mut || session.actor(identity, activity))?
        };
    }
    Some(())
}

#[cold]
fn audit_plan(
    db: &DatabaseState,
    planned: &Planned,
    prepared: &Prepared,
    actor: &mut dyn FnMut() -> Arc<Actor>,
) -> Option<PlanAudit> {
    if !db.audit.policy.may_be_on() {
        return Some(PlanAudit::default());
    }
    if db.audit.policy.stale_version().is_some() || lock(&db.audit.queue).is_full() {
        return None;
    }
    let policy = db.audit.policy.last_known()?;
    let mut access = Access::new(&policy, kind_of(prepared));
    add_plan(&mut access, &policy, planned);
    let subject = access.is_audited.then(|| access.into_event(actor(), prepared, Some(SUCCESS), 0).subject);
    Some(PlanAudit { subject, ..PlanAudit::default() })
}

/// Records a run on the fast path. Returns the author if it is an audited write.
#[inline]
pub(crate) fn ran_fast(
    db: &DatabaseState,
    plan: &mut PlanAudit,
    txn: u64,
    rows: u64,
    now: impl FnOnce() -> Micros,
) -> Option<Arc<Actor>> {
    let subject = plan.subject.as_ref()?;
    if plan.repeats.as_ref().is_some_and(|it| it.add(rows)) {
        return None;
    }
    let is_read = subject.kind == Kind::Read;
    let event =
        Event { txn: if is_read { 0 } else { txn }, rows: Some(rows), ..Event::new(subject.clone(), now()) };
    plan.repeats = is_read.then(Arc::default);
    plan.must_wait = db.audit.wake_after(|queue| {
        queue.push(event, plan.repeats.clone());
        queue.is_full()
    });
    (!is_read).then(|| subject.actor.clone())
}
