//! Gives a session its temporary namespace ([`crate::state::temporary`]) and drops the temporary objects of
//! sessions that have ended.

use crate::state::database::DatabaseState;
use crate::state::session::{SessionHandle, StateGuard};
use crate::state::temporary::TemporarySpace;
use crate::state::transaction::{self, OwnCatalog, Scope};
use crate::statement::bind;
use crate::statement::run::Running;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Cx, Result};
use orrery_parse::ast::Statement;
use orrery_sql::ddl::{self, Ddl};
use orrery_store::TxnOptions;
use orrery_types::catalog::{Catalog, Node, temporary_number};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Whether a statement makes a temporary table.
pub(crate) fn creates_temporary_object(statement: &Statement) -> bool {
    match statement {
        Statement::CreateTable(create) => create.temporary,
        Statement::CreateTableAs(create) => create.temporary,
        Statement::CreateView(create) => create.temporary,
        Statement::Graph(it) => {
            matches!(**it, orrery_parse::ast::GraphStatement::Create { temporary: true, .. })
        }
        Statement::CreateSequence(create) => create.temporary,
        Statement::CreateFunction(create) => {
            matches!(orrery_types::names::split_written(&create.name.text), Some(("pg_temp", _)))
        }
        _ => false,
    }
}

/// Gives the session a temporary namespace if it has none, and drops orphaned temporary objects.
pub(crate) async fn claim(session: &SessionHandle, cx: &Cx, state: &mut StateGuard) -> Result<()> {
    state.refuse_if_restricted("create temporary table")?;
    if state.temporary.is_some() {
        return Ok(());
    }
    drop_orphans(session, cx, state, true).await
}

/// Drops the temporary objects of sessions that have ended. `claims`: the session also gets a namespace.
pub(crate) async fn drop_orphans(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    claims: bool,
) -> Result<()> {
    let db = &session.db;
    let options = TxnOptions { isolation: Isolation::ReadCommitted, read_only: false };
    let txn = db.store.begin(options)?;
    let mut scope = Scope {
        txn,
        isolation: Isolation::ReadCommitted,
        read_only: false,
        settings: state.settings.bind_settings(),
        start: cx.now(),
        own: OwnCatalog::default(),
        view: state.view(db).clone(),
        is_time_travel: false,
        ends_restore: false,
        is_locking: false,
        calls: Default::default(),
        guided: None,
        features: Default::default(),
        governor: Arc::default(),
    };
    scope.txn.begin_statement()?;
    let catalog = bind::catalog(db, cx, &mut scope).await?;
    let names = temporary_names(&catalog);
    if claims {
        state.temporary = Some(Arc::new(TemporarySpace::new(db, &names)));
    }
    let has_orphans = names.iter().any(|&number| !db.temporary.is_in_use(number));
    // A separate transaction could wait for locks that the open block holds.
    if !has_orphans || state.explicit.is_some() {
        scope.txn.rollback();
        return Ok(());
    }
    let running = Running { session, cx, state, scope: &mut scope, deadline: None, is_implicit: true };
    let context = running.context(&catalog, &[], &[])?;
    let mut dropped = Ok((*catalog).clone());
    for drop in [orphaned_functions, orphaned_views, orphaned_tables, orphaned_sequences, orphaned_types] {
        if let Ok(catalog) = &dropped
            && let Some(ddl) = drop(catalog, &|name| is_orphan(db, name))
        {
            dropped = ddl::execute(cx, &context, catalog, &ddl, &db.ddl_host()).await;
        }
    }
    match dropped {
        Ok(_) => {
            let own = OwnCatalog { changed: true, ..Default::default() };
            transaction::commit(db, cx, &scope.txn, &own).await.map(drop)
        }
        Err(_) => {
            // Another session has already dropped them.
            scope.txn.rollback();
            Ok(())
        }
    }
}

/// The numbers under which the catalog holds something.
fn temporary_names(catalog: &Catalog) -> BTreeSet<u64> {
    let tables = catalog.tables.values().map(|table| &table.name);
    let views = catalog.views.values().map(|view| &view.name);
    let sequences = catalog.sequences.values().filter_map(|sequence| sequence.name.as_ref());
    BTreeSet::from_iter(
        tables
            .chain(views)
            .chain(sequences)
            .chain(catalog.functions.values().map(|it| &it.name))
            .chain(catalog.types.values().map(|ty| &ty.name))
            .filter_map(|name| temporary_number(name)),
    )
}

/// Whether the object belongs to a session that has ended.
fn is_orphan(db: &DatabaseState, name: &str) -> bool {
    temporary_number(name).is_some_and(|it| !db.temporary.is_in_use(it))
}

type IsOrphan<'a> = &'a dyn Fn(&str) -> bool;

fn orphaned_views(catalog: &Catalog, is_orphan: IsOrphan<'_>) -> Option<Ddl> {
    let views: Vec<_> = catalog.views.values().filter(|view| is_orphan(&view.name)).cloned().collect();
    (!views.is_empty()).then_some(Ddl::DropView { views, cascade: true })
}

fn orphaned_tables(catalog: &Catalog, is_orphan: IsOrphan<'_>) -> Option<Ddl> {
    let tables: Vec<_> = catalog.tables.values().filter(|table| is_orphan(&table.name)).cloned().collect();
    (!tables.is_empty()).then_some(Ddl::DropTable { tables, cascade: true })
}

fn orphaned_sequences(catalog: &Catalog, is_orphan: IsOrphan<'_>) -> Option<Ddl> {
    let is_left = |name: &Option<String>| name.as_deref().is_some_and(is_orphan);
    let left = catalog.sequences.values().filter(|sequence| is_left(&sequence.name));
    let ids: Vec<u32> = left.map(|sequence| sequence.id).collect();
    (!ids.is_empty()).then_some(Ddl::DropSequence { ids, cascade: true })
}

fn orphaned_functions(catalog: &Catalog, is_orphan: IsOrphan<'_>) -> Option<Ddl> {
    let functions: Vec<_> = catalog.functions.values().filter(|it| is_orphan(&it.name)).cloned().collect();
    (!functions.is_empty()).then_some(Ddl::Function(ddl::FunctionChange::Drop { functions, cascade: true }))
}

fn orphaned_types(catalog: &Catalog, is_orphan: IsOrphan<'_>) -> Option<Ddl> {
    // Nothing keeps a permanent table from using one, and its column must not go with it.
    let is_unused = |id: u32| {
        catalog
            .cascade(&[Node::Object(id)])
            .order
            .iter()
            .all(|node| catalog.name_by_id(node.object()).is_some_and(is_orphan))
    };
    let types =
        Vec::from_iter(catalog.types.values().filter(|ty| is_orphan(&ty.name) && is_unused(ty.id)).cloned());
    (!types.is_empty()).then_some(Ddl::DropTypes { types, domain: false, cascade: true })
}
