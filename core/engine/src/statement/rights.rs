//! What access control needs of the engine beside a session's view of the catalog: today's rights for statements that read an older
//! snapshot, another role inside a function, and errors that show no values which may not be read.

use crate::database::Inner;
use crate::session::identity::Identity;
use crate::session::schema;
use crate::session::settings::Settings;
use crate::session::view::CatalogView;
use crate::statement::bind::{OwnCatalog, Scope, written_tables};
use orrery_base::kv::Isolation;
use orrery_base::{Cx, Error, Result};
use orrery_parse::ast::{AccessStatement, StoredSetting};
use orrery_sql::bind::{Bound, Run};
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// The catalog of a statement's snapshot as the session sees it, with the newest roles, privileges and policies.
pub(crate) async fn current(db: &Inner, cx: &Cx, scope: &Scope, then: &Arc<Catalog>) -> Result<Arc<Catalog>> {
    // Who has changed the schema holds the lock that keeps others from it.
    let is_newest = scope.isolation == Isolation::ReadCommitted || scope.own.changed;
    if is_newest || scope.view.from.identity == Identity::default() {
        return Ok(scope.view.of(then));
    }
    let now = schema::newest(db, cx).await?;
    if now.version == then.version && !scope.is_past {
        return Ok(scope.view.of(then));
    }
    let mut catalog = scope.view.from.see(Catalog { access: now.access.clone(), ..(**then).clone() });
    if !catalog.access.is_superuser(catalog.viewer.current) {
        catalog.viewer.is_past = scope.is_past;
        // What a view or a function shows is a right, too.
        (catalog.views, catalog.functions) = (now.views.clone(), now.functions.clone());
        // Today's policies and views are texts. A table in which their names meant other things then is closed.
        for table in then.tables.values().filter(|it| has_traded_names(it, &now)) {
            catalog.access.objects.remove(&table.id.0);
            let ids = [table.id.0, now.table(&table.name).map_or(table.id.0, |it| it.id.0)];
            catalog.views.retain(|_, view| !view.depends.iter().any(|id| ids.contains(id)));
        }
    }
    Ok(Arc::new(catalog))
}

/// Whether a table's name is another table's today, or a column's another column's.
fn has_traded_names(then: &Table, now: &Catalog) -> bool {
    let is_shuffled = |today: &Arc<Table>| {
        then.visible().any(|(ordinal, it)| today.column(&it.name).is_some_and(|it| it != ordinal))
    };
    now.table(&then.name)
        .or_else(|| now.table_by_id(then.id.0))
        .is_some_and(|today| today.id != then.id || is_shuffled(today))
}

/// A statement is bound. Errors: those of SET, for a setting that is to be stored.
pub(crate) fn note(scope: &mut Scope, catalog: &Catalog, bound: &Bound) -> Result<()> {
    if let Bound::Ddl(Ddl::Access { statement, .. }) = bound
        && let AccessStatement::Set(StoredSetting { name: Some(name), value, .. }) = &**statement
    {
        Settings::of_client().set(name, value.as_deref())?;
    }
    let (access, user) = (&catalog.access, catalog.viewer.current);
    let is_open = |table: &&Arc<Table>| table.visible().all(|it| access.reveals(user, table.id.0, it.0));
    scope.own.hides_values |= scope.view.from.identity.definer.is_some()
        || !(access.is_superuser(user) || written_tables(bound).iter().all(is_open));
    Ok(())
}

/// An error of a constraint without the row or key in its detail, if the transaction writes what it may not read.
pub(crate) fn redacted(own: &OwnCatalog, error: Error) -> Error {
    let shows_values = ["23", "44"].iter().any(|class| error.code().as_str().starts_with(class));
    if own.hides_values && shows_values { error.without_detail() } else { error }
}

/// How the statements of a function see the catalog.
pub(crate) fn view_inside(db: &Inner, outside: &Arc<CatalogView>, run: &Run) -> Arc<CatalogView> {
    let mut from = outside.from.clone();
    from.identity.definer = run.definer.or(from.identity.definer);
    from.path.clone_from(&run.path);
    if from == outside.from { outside.clone() } else { db.views.at(from) }
}

/// The same of one catalog, for who only describes them.
pub(crate) fn catalog_inside(outside: &Catalog, run: &Run) -> Arc<Catalog> {
    let mut catalog = Catalog { path: run.path.clone(), ..outside.clone() };
    catalog.viewer.current = run.definer.unwrap_or(outside.viewer.current);
    Arc::new(catalog)
}
