//! The engine on a cluster node: cache invalidation when another node's writes are applied, and errors that
//! name the leader.

use crate::state::database::DatabaseState;
use crate::state::{audit, sequences};
use orrery_base::codec::Bytes;
use orrery_base::kv::RowRef;
use orrery_base::sharding::PushdownOutput;
use orrery_base::{BoxFuture, Cx, Error, SqlState, TreeId, TxnId};
use orrery_store::Observer;
use orrery_store::sharded::{SHARD_DECISIONS, SHARD_MAP, SqlService};
use orrery_types::catalog::CatalogFormat;
use orrery_types::catalog::trees::TUNING_DIRECTIVES;
use orrery_types::catalog::trees::{CHANGE_READERS, CHANGE_RELATIONS, SEQUENCE_VALUES};
use std::sync::Weak;

/// Invalidates the catalog cache and the reserved sequence values when replicated writes arrive.
pub(crate) struct Caches(pub(crate) Weak<DatabaseState>);

impl Observer for Caches {
    fn install(&self, trees: &[TreeId], install: &mut dyn FnMut()) {
        let is_of_schema = trees.iter().any(|tree| {
            *tree < TreeId::FIRST_USER
                && ![
                    SEQUENCE_VALUES,
                    audit::BLOCKS,
                    audit::AUTHORS,
                    CHANGE_READERS,
                    CHANGE_RELATIONS,
                    SHARD_MAP,
                    SHARD_DECISIONS,
                ]
                .contains(tree)
                && !orrery_store::CHANGE_TREES.contains(tree)
        });
        let db = self.0.upgrade();
        let change = db.as_ref().filter(|_| is_of_schema).map(|db| db.schema.begin_change());
        install();
        if let Some(db) = db.as_ref().filter(|_| trees.contains(&audit::POLICY)) {
            db.audit.invalidate();
        }
        if let Some(change) = change {
            change.done();
        }
        if let Some(db) = db.as_ref().filter(|_| trees.contains(&TUNING_DIRECTIVES)) {
            db.tuning.invalidate_directives();
        }
        if let Some(db) = db.filter(|_| trees.contains(&SEQUENCE_VALUES)) {
            db.sequences.forget_all();
            if trees.contains(&SHARD_MAP) {
                db.sequences.forget_from_leader();
            }
        }
    }

    fn begin_leading(&self) {
        if let Some(db) = self.0.upgrade() {
            db.sequences.forget_all();
            db.sequences.forget_from_leader();
        }
    }
}

/// What the other nodes of a sharded database ask of this one.
pub(crate) struct Service(pub(crate) Weak<DatabaseState>);

impl SqlService for Service {
    fn run_pushdown(
        &self,
        program: &[u8],
        rows: &[RowRef<'_>],
        joined: &[Option<Bytes>],
    ) -> Option<PushdownOutput> {
        orrery_exec::pushdown::run(program, rows, joined)
    }

    fn join_keys(&self, program: &[u8], rows: &[RowRef<'_>]) -> Option<Vec<Option<Vec<u8>>>> {
        orrery_exec::pushdown::join_keys(program, rows)
    }

    fn answer_node(&self, request: &[u8]) -> Bytes {
        self.0.upgrade().map(|db| super::remote_sessions::answer(&db, request)).unwrap_or_default().into()
    }

    fn next_values<'a>(&'a self, cx: &'a Cx, request: Bytes) -> BoxFuture<'a, orrery_base::Result<Bytes>> {
        Box::pin(async move {
            let db = self
                .0
                .upgrade()
                .ok_or_else(|| Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed"))?;
            sequences::reserve_for_follower(&db, cx, &request.0).await
        })
    }

    fn sessions(&self) -> Vec<(TxnId, u32)> {
        let owners = self.0.upgrade().map(|db| db.sessions.owners()).unwrap_or_default();
        owners
            .into_iter()
            .filter_map(|(txn, owner)| Some((TxnId(txn), owner.session.try_into().ok()?)))
            .collect()
    }
}

impl DatabaseState {
    /// Whether clients are told that it takes no writes: a follower, or a node's file that is served without its cluster.
    pub(crate) fn is_standby(&self) -> bool {
        self.store.is_following() || self.is_served() && self.store.refuse_if_read_only().is_err()
    }

    /// For what other sessions would not see if a follower did it. Errors: 25006.
    pub(crate) fn require_leader(&self, action: &str) -> orrery_base::Result<()> {
        if !self.store.is_following() {
            return Ok(());
        }
        Err(with_leader(
            self,
            Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, format!("cannot {action} on a follower")),
        ))
    }

    /// The newest catalog format that a schema change may write.
    pub(crate) fn newest_format(&self) -> CatalogFormat {
        if self.store.member().is_none() {
            CatalogFormat::NEWEST
        } else {
            *orrery_base::task::lock(&self.members_format)
        }
    }
}

/// Adds the leader's number to a read-only error on a follower.
pub(crate) fn with_leader(db: &DatabaseState, error: Error) -> Error {
    let is_refusal = error.code() == SqlState::READ_ONLY_SQL_TRANSACTION && db.store.is_following();
    let Some(status) = db.store.member().filter(|_| is_refusal).map(|it| it.status()) else { return error };
    let leader = status.leader.map_or("No leader is known.".to_owned(), |it| format!("Node {it} leads."));
    let hint = "This transaction could not be forwarded. Run it again, or connect to the leader.";
    error.with_detail(format!("This is node {} of a cluster. {leader}", status.number)).with_hint(hint)
}
