//! Access control beyond the session's catalog view: current privileges for statements that read an older
//! snapshot, the role inside a SECURITY DEFINER function, superuser-only statements, and errors that must not
//! reveal unreadable values.

use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::identity::{DERIVED, Identity};
use crate::state::session::{SessionHandle, SessionState};
use crate::state::settings::Settings;
use crate::state::transaction::{OwnCatalog, Scope};
use crate::statement::bind::written_tables;
use crate::statement::dropped_columns;
use orrery_base::kv::Isolation;
use orrery_base::kv::Transaction;
use orrery_base::{Cx, Error, Result};
use orrery_parse::ast::{AccessStatement, SetValue, StoredSetting};
use orrery_sql::bind::{Bound, Control, refuse_old_rights};
use orrery_sql::ddl::Ddl;
use orrery_sql::ddl::FunctionChange;
use orrery_types::catalog::access::{Role, RoleId, SUPERUSER_SETTINGS};
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// The catalog of a statement's snapshot as the session sees it, with the newest roles, privileges and
/// policies.
pub(crate) async fn current(
    db: &DatabaseState,
    cx: &Cx,
    scope: &Scope,
    then: &Arc<Catalog>,
) -> Result<Arc<Catalog>> {
    // A transaction that changed the schema has the newest catalog (DDL3), but for the server's roles.
    if scope.own.has_shared_changes() {
        return Ok(scope.view.of(&then.followed().map_or_else(|| then.clone(), Arc::new)));
    }
    if scope.isolation == Isolation::ReadCommitted || scope.view.from.identity == Identity::default() {
        return Ok(scope.view.of(then));
    }
    let now = catalog_cache::newest(db, cx).await?;
    let has_newest_roles = then.access.served.as_ref().is_none_or(|it| it.is_current());
    let private = scope.own.private_catalog();
    let committed_then = private.and(scope.own.snapshot.as_ref()).unwrap_or(then);
    if now.version == committed_then.version && has_newest_roles && !scope.is_time_travel {
        return Ok(scope.view.of(then));
    }
    let now = private.map(|own| Arc::new(now.with_temporary_objects_of(own))).unwrap_or(now);
    let mut catalog = scope.view.from.see(Catalog { access: now.access.clone(), ..(**then).clone() });
    // A catalog that the transaction has adopted, or added temporary objects to, has newer privileges than its rows.
    let old_rights = &scope.own.first_snapshot.as_ref().unwrap_or(committed_then).access;
    catalog.access.withheld = dropped_columns::withheld(&readers(scope, &catalog)?, then, old_rights, &now);
    // A superuser's old views and functions may name a column that is withheld from its caller.
    if !catalog.access.is_superuser(catalog.viewer.current) || !catalog.access.withheld.is_empty() {
        catalog.viewer.is_past = scope.is_time_travel;
        catalog.viewer.has_newer_views = !scope.is_time_travel && has_other_definitions(then, &now);
        // Views and functions also grant access to data, so their current definitions apply.
        (catalog.views, catalog.functions) = (now.views.clone(), now.functions.clone());
        // Current policies and views are stored as text. Deny access to a table in which their names meant
        // something else at the snapshot, and to one whose rows would lack a column that it still has.
        let withheld = catalog.access.withheld.clone();
        let is_unusable = |table: &&Arc<Table>| {
            has_traded_names(table, &now) || dropped_columns::lacks_live_column(table, &withheld, &now)
        };
        for table in then.tables.values().filter(is_unusable) {
            catalog.access.objects.remove(&table.id.0);
            if !scope.is_time_travel {
                catalog.viewer.outdated_objects.push(table.id.0);
            }
            let ids = [table.id.0, now.table(&table.name).map_or(table.id.0, |it| it.id.0)];
            catalog.views.retain(|_, view| !view.depends.iter().any(|id| ids.contains(id)));
        }
        // The snapshot's defaults, checks and indexes may use sequences and functions that were dropped with them.
        if !scope.is_time_travel {
            let sequences = committed_then.sequences.keys().filter(|id| !now.sequences.contains_key(id));
            let functions = committed_then.functions.keys().filter(|id| !now.functions.contains_key(id));
            catalog.viewer.outdated_objects.extend(sequences.chain(functions));
        }
    }
    Ok(Arc::new(catalog))
}

/// The roles that get what a statement reads: the current user, and the caller of a SECURITY DEFINER function.
fn readers(scope: &Scope, catalog: &Catalog) -> Result<Vec<RoleId>> {
    let identity = &scope.view.from.identity;
    let mut roles = vec![catalog.viewer.current];
    if identity.definer.is_some() {
        roles.push(Identity { definer: None, ..identity.clone() }.viewer(&catalog.access)?.current);
    }
    Ok(roles)
}

/// Whether a view, a function or a policy differs between two catalogs.
fn has_other_definitions(then: &Catalog, now: &Catalog) -> bool {
    !(then.views.values().eq(now.views.values())
        && then.functions.values().eq(now.functions.values())
        && then.access.policies().eq(now.access.policies()))
}

/// Whether the table's name, or one of its column names, now refers to a different object.
fn has_traded_names(then: &Table, now: &Catalog) -> bool {
    let is_shuffled = |today: &Arc<Table>| {
        then.visible().any(|(ordinal, it)| today.column(&it.name).is_some_and(|it| it != ordinal))
    };
    now.table(&then.name)
        .or_else(|| now.table_by_id(then.id.0))
        .is_some_and(|today| today.id != then.id || is_shuffled(today))
}

/// Validates a setting that the statement would store, and records whether errors must hide row values.
/// Errors: those of SET.
pub(crate) fn check_bound(scope: &mut Scope, catalog: &Catalog, bound: &Bound) -> Result<()> {
    if let Bound::Ddl(Ddl::Access { statement, .. }) = bound
        && let AccessStatement::Set(StoredSetting { name: Some(name), value, .. }) = &**statement
        && !crate::state::quotas::Quotas::is_name(name)
        && name != Role::CREATEROLE_NEEDS_ADMIN
    {
        scope.governor.check_held(Settings::parsing_bytes(name, value.as_deref().unwrap_or_default()))?;
        Settings::of_client().set(name, value.as_deref())?;
    }
    if let (true, Some(_), Bound::Dml(statement)) =
        (scope.is_time_travel, scope.view.from.identity.definer, bound)
    {
        let caller =
            Identity { definer: None, ..scope.view.from.identity.clone() }.viewer(&catalog.access)?;
        refuse_old_rights(catalog, caller.current, &statement.source().tables)?;
    }
    if let Bound::Ddl(Ddl::Function(
        FunctionChange::Create { function, .. } | FunctionChange::Alter(function, _),
    )) = bound
    {
        Settings::check_for_clients(&function.settings)?;
    }
    scope.own.hides_values |= scope.view.from.identity.definer.is_some() || hides_values(catalog, bound);
    Ok(())
}

/// Whether a statement writes a table that its role cannot fully read.
pub(crate) fn hides_values(catalog: &Catalog, bound: &Bound) -> bool {
    let (access, user) = (&catalog.access, catalog.viewer.current);
    let is_open = |table: &&Arc<Table>| access.reveals_all(user, table);
    !(access.is_superuser(user) || written_tables(bound).iter().all(is_open))
}

/// Removes the row or key from a constraint violation if the transaction writes data that it may not read.
pub(crate) fn redacted(own: &OwnCatalog, error: Error) -> Error {
    let shows_values = ["23", "44"].iter().any(|class| error.code().as_str().starts_with(class));
    if own.hides_values && shows_values { error.without_detail() } else { error }
}

/// Checks the privileges of statements that are bound without a catalog. Errors: 42501, 22023.
pub(crate) async fn authorize(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
    control: &Control,
) -> Result<()> {
    let action = match control {
        Control::Set { name, value: SetValue::Values(values), .. }
            if DERIVED.contains(&name.as_str()) || name == Settings::REPLICATION_ROLE =>
        {
            let catalog = newest_catalog(session, cx, state).await?;
            return state.check_setting(&catalog, name, Some(&values.join(", ")));
        }
        Control::Set { name, .. } | Control::Reset(Some(name))
            if SUPERUSER_SETTINGS.contains(&name.as_str()) =>
        {
            return newest_catalog(session, cx, state).await?.require_setting(name);
        }
        Control::Set { name, .. } | Control::Reset(Some(name))
            if state.definer.is_some() && DERIVED.contains(&name.as_str()) =>
        {
            return state.check_setting(super::control::no_catalog(), name, None);
        }
        Control::Checkpoint => "do CHECKPOINT",
        Control::AlterSystem { .. } | Control::AlterShards(_) => "execute ALTER SYSTEM",
        Control::Tuning(_) => "direct self-tuning",
        _ => return Ok(()),
    };
    state.settings.check_may_write(action)?;
    if state.identity() == Identity::default() {
        return Ok(());
    }
    newest_catalog(session, cx, state).await?.require_superuser(action)
}

/// The newest catalog as the session sees it, without taking its transaction's snapshot.
pub(crate) async fn newest_catalog(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut SessionState,
) -> Result<Arc<Catalog>> {
    let block = state.explicit.as_ref().filter(|it| it.own.has_shared_changes());
    let catalog = match block.and_then(|it| Some((it, it.own.catalog.clone()?, it.txn.clone()?))) {
        Some((block, own, txn))
            if !block.failed
                && txn.isolation() == Isolation::ReadCommitted
                && !super::bind::is_newest(&session.db, &block.own, &own) =>
        {
            txn.begin_statement()?;
            Arc::new(
                session.db.schema.with_roles(orrery_sql::ddl::load_catalog(cx, &*txn).await?, Some(&own)),
            )
        }
        Some((_, own, _)) => own.followed().map_or(own, Arc::new),
        None => catalog_cache::newest(&session.db, cx).await?,
    };
    Ok(state.view(&session.db).of(&catalog))
}
