//! The engine on a cluster node: cache invalidation when another node's writes are applied, and errors that
//! name the leader.

use crate::state::database::DatabaseState;
use orrery_base::{Error, SqlState, TreeId};
use orrery_store::Observer;
use orrery_types::catalog::CatalogFormat;
use orrery_types::catalog::trees::SEQUENCE_VALUES;
use orrery_types::catalog::trees::TUNING_DIRECTIVES;
use std::sync::Weak;
use std::sync::atomic::Ordering;

/// Invalidates the catalog cache and the reserved sequence values when replicated writes arrive.
pub(crate) struct Caches(pub(crate) Weak<DatabaseState>);

impl Observer for Caches {
    fn install(&self, trees: &[TreeId], install: &mut dyn FnMut()) {
        let is_of_schema = trees.iter().any(|tree| *tree < TreeId::FIRST_USER && *tree != SEQUENCE_VALUES);
        let db = self.0.upgrade();
        let change = db.as_ref().filter(|_| is_of_schema).map(|db| db.schema.begin_change());
        install();
        if let Some(change) = change {
            change.done();
        }
        if let Some(db) = db.as_ref().filter(|_| trees.contains(&TUNING_DIRECTIVES)) {
            db.tuning.invalidate_directives();
        }
        if let Some(db) = db.filter(|_| trees.contains(&SEQUENCE_VALUES)) {
            db.sequences.forget_all();
        }
    }

    fn begin_leading(&self) {
        if let Some(db) = self.0.upgrade() {
            db.sequences.forget_all();
        }
    }
}

impl DatabaseState {
    /// The newest catalog format that a schema change may write.
    pub(crate) fn newest_format(&self) -> CatalogFormat {
        match self.store.member().is_none() || self.members_are_current.load(Ordering::Relaxed) {
            true => CatalogFormat::NEWEST,
            false => CatalogFormat::V3,
        }
    }
}

/// Adds the leader's address to a read-only error on a follower.
pub(crate) fn with_leader(db: &DatabaseState, error: Error) -> Error {
    let is_refusal = error.code() == SqlState::READ_ONLY_SQL_TRANSACTION && db.store.is_following();
    let Some(status) = db.store.member().filter(|_| is_refusal).map(|it| it.status()) else { return error };
    let leader = status.members.iter().find(|it| Some(it.number) == status.leader);
    let leader = leader
        .map_or("No leader is known.".to_owned(), |it| format!("Node {} leads ({}).", it.number, it.address));
    let hint = "Name all nodes when you connect, with target_session_attrs=read-write.";
    error.with_detail(format!("This is node {} of a cluster. {leader}", status.number)).with_hint(hint)
}
