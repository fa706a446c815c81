//! Repairs, when a file is opened for writing, what older versions left wrong in it.
//!
//! Some versions encoded the entries of unique indexes with NULLS NOT DISTINCT in two ways, which let
//! duplicates in and made readers miss rows ([`orrery_types::catalog::Entries`]). Such an index is rebuilt
//! once, and the catalog then marks it as sound. Existing duplicates stay; new ones are refused with a hint
//! until REINDEX succeeds.
//!
//! An index whose expression may have meant another function is rebuilt in the same way. If the expression now
//! fails for a row, the index stays unread, and `orrery check` reports it.
//!
//! GIN indexes that an earlier release only declared are built, and so are such GiST and BRIN indexes over plain columns.
//! An automatic index that could refuse a row is dropped.
//!
//! A full disk does not prevent opening: reads avoid such indexes, writes that would change them are refused,
//! and the next open tries again.

use crate::state::database::DatabaseState;
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::state::transaction;
use crate::statement::bind;
use crate::statement::run::Running;
use orrery_base::kv::Transaction;
use orrery_base::{Cx, Result};
use orrery_sql::candidates::{is_named_as_candidate, takes_every_row};
use orrery_sql::ddl::{Ddl, NewIndex, buildable_placeholders};
use orrery_types::catalog::{Commented, CommentedPart, Entries, PlaceholderIndex};
use std::sync::Arc;

/// Rebuilds the indexes whose entries may be wrong, unless the disk is full. Errors: the store's.
pub(crate) async fn indexes(db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
    tolerated(rebuild(db, cx).await)?;
    let catalog = crate::state::catalog_cache::newest(db, cx).await?;
    let mut tables: Vec<_> =
        catalog.tables.values().filter(|it| !it.placeholder_indexes.is_empty()).collect();
    // Partitions come first, so that their parents adopt their indexes.
    tables.sort_by_key(|it| catalog.descendants(it).len());
    for table in tables {
        for index in &table.placeholder_indexes {
            let mut outcome = replace_placeholder(db, cx, &table.name, index, false).await;
            if outcome.as_ref().is_err_and(|it| ["22", "23", "54", "P0"].contains(&&it.code().as_str()[..2]))
            {
                outcome = replace_placeholder(db, cx, &table.name, index, true).await;
            }
            tolerated(outcome)?;
        }
    }
    // An expression may rewrite the table or run a user's code, so such an index waits for REINDEX.
    let plain = buildable_placeholders(&catalog, &|_, index| index.hidden.is_empty());
    for index in plain {
        let rebuild = Ddl::Reindex { indexes: vec![index], is_forced: false };
        db.best_effort(cx, "placeholder index build", change_schema(db, cx, &rebuild).await);
    }
    Ok(())
}

fn tolerated(outcome: Result<()>) -> Result<()> {
    match outcome {
        // Data exceptions, violated constraints and errors of binding come from an index's expression. The rest are limits.
        Err(error)
            if ["22", "23", "42", "0A", "53", "54"]
                .iter()
                .any(|class| error.code().as_str().starts_with(class)) =>
        {
            Ok(())
        }
        outcome => outcome,
    }
}

async fn change_schema(db: &Arc<DatabaseState>, cx: &Cx, ddl: &Ddl) -> Result<()> {
    let session = SessionHandle::new(db.clone(), INTERNAL_SESSION_ID);
    let (mut state, mut scope, catalog) = bind::read_catalog(&session, cx).await?;
    let mut running = Running {
        session: &session,
        cx,
        state: &mut state,
        scope: &mut scope,
        deadline: None,
        is_implicit: true,
    };
    running.change_schema(ddl, &catalog).await?;
    transaction::commit(db, cx, &scope.txn, &scope.own).await.map(drop)
}

async fn rebuild(db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
    let session = SessionHandle::new(db.clone(), INTERNAL_SESSION_ID);
    let (mut state, mut scope, catalog) = bind::read_catalog(&session, cx).await?;
    let indexes = catalog.indexes_where(&|_, index| index.entries == Entries::Unchecked);
    // An automatic index must take any value, for which the catalog must move to format 4. Any change does that.
    let needs_format = catalog.format < db.newest_format().min(orrery_types::catalog::CatalogFormat::V4)
        && catalog.tables.values().flat_map(|it| &it.indexes).any(|it| it.is_automatic());
    let fallible = catalog.indexes_where(&|table, index| {
        // Those releases took any index with such a suffix for their own, so the whole name must fit.
        index.is_automatic()
            && is_named_as_candidate(&catalog, table, index)
            && !takes_every_row(&catalog, table, index)
    });
    if indexes.is_empty() && fallible.is_empty() && !needs_format {
        scope.txn.rollback();
        return Ok(());
    }
    let rebuild = Ddl::Reindex { indexes, is_forced: true };
    let mut running = Running {
        session: &session,
        cx,
        state: &mut state,
        scope: &mut scope,
        deadline: None,
        is_implicit: true,
    };
    running.change_schema(&rebuild, &catalog).await?;
    if !fallible.is_empty() {
        running.scope.txn.begin_statement()?;
        let catalog = bind::catalog(db, cx, running.scope).await?;
        running.change_schema(&Ddl::DropIndex(fallible), &catalog).await?;
    }
    transaction::commit(db, cx, &scope.txn, &scope.own).await?;
    Ok(())
}

/// Replaces a placeholder of GIN by an index, or marks that this has failed.
async fn replace_placeholder(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    table: &str,
    index: &PlaceholderIndex,
    has_failed: bool,
) -> Result<()> {
    let session = SessionHandle::new(db.clone(), INTERNAL_SESSION_ID);
    let (mut state, mut scope, catalog) = bind::read_catalog(&session, cx).await?;
    let bound = catalog.table(table).and_then(|it| orrery_sql::system::unbuilt_gin(&catalog, it, index));
    let Some(Ok(mut indexes)) = bound else { return Ok(()) };
    indexes[0].1.name.clone_from(&index.name);
    let table = indexes[0].0.clone();
    if has_failed {
        let placeholder = Some(index.text.clone());
        indexes = vec![(
            table.clone(),
            NewIndex {
                placeholder,
                has_failed,
                ..NewIndex::plain(index.name.clone(), Vec::new(), false, false)
            },
        )];
    }
    let commented = Commented { object: table.id.0, part: CommentedPart::Index(index.name.clone()) };
    let comment = catalog.comments.get(&commented).cloned();
    let mut running = Running {
        session: &session,
        cx,
        state: &mut state,
        scope: &mut scope,
        deadline: None,
        is_implicit: true,
    };
    for ddl in [
        Ddl::DropIndex(vec![(table, index.name.clone())]),
        Ddl::CreateIndex(indexes),
        Ddl::Comment(commented, comment),
    ] {
        running.scope.txn.begin_statement()?;
        let catalog = bind::catalog(db, cx, running.scope).await?;
        running.change_schema(&ddl, &catalog).await?;
    }
    transaction::commit(db, cx, &scope.txn, &scope.own).await.map(drop)
}
