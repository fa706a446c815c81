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
//! A full disk does not prevent opening: reads avoid such indexes, writes that would change them are refused,
//! and the next open tries again.

use crate::state::database::DatabaseState;
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::state::transaction;
use crate::statement::bind;
use crate::statement::run::Running;
use orrery_base::{Cx, Result, SqlState};
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::Entries;
use std::sync::Arc;

/// Rebuilds the indexes whose entries may be wrong, unless the disk is full. Errors: the store's.
pub(crate) async fn indexes(db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
    match rebuild(db, cx).await {
        Err(error) if error.code() == SqlState::DISK_FULL => Ok(()),
        // Data exceptions, violated constraints and errors of binding come from an index's expression.
        Err(error)
            if ["22", "23", "42", "0A"].iter().any(|class| error.code().as_str().starts_with(class)) =>
        {
            Ok(())
        }
        outcome => outcome,
    }
}

async fn rebuild(db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
    let session = SessionHandle::new(db.clone(), INTERNAL_SESSION_ID);
    let (mut state, mut scope, catalog) = bind::read_catalog(&session, cx).await?;
    let indexes = catalog.indexes_to_rebuild(&|_, index| index.entries == Entries::Unchecked);
    // An automatic index must take any value, for which the catalog must move to format 4. Any change does that.
    let needs_format = catalog.format < db.newest_format()
        && catalog.tables.values().flat_map(|it| &it.indexes).any(|it| it.is_automatic());
    if indexes.is_empty() && !needs_format {
        scope.txn.rollback();
        return Ok(());
    }
    let rebuild = Ddl::Reindex { indexes, keeps_repeated: true };
    let mut running = Running {
        session: &session,
        cx,
        state: &mut state,
        scope: &mut scope,
        deadline: None,
        is_implicit: true,
    };
    running.change_schema(&rebuild, &catalog).await?;
    transaction::commit(db, cx, &scope.txn, &scope.own).await?;
    Ok(())
}
