//! The session's transaction: explicit between BEGIN and COMMIT, implicit around a single statement.

mod moving;

pub(crate) use moving::BlockDetails;

use crate::state::audit::event::Actor;
use crate::state::audit::trail::PendingCommit;
use crate::state::catalog_cache::ChangeInFlight;
use crate::state::catalog_view::CatalogView;
use crate::state::database::DatabaseState;
use crate::state::session::SessionState;
use crate::state::settings::Settings;
use crate::state::settings::values::on_off;
use crate::state::tuning_hooks::Guided;
use orrery_base::kv::{Isolation, Savepoint, Transaction};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp};
use orrery_exec::{ConstraintModes, Deferred};
use orrery_parse::ast::Level;
use orrery_sql::bind::BindSettings;
use orrery_store::{Txn, TxnOptions};
use orrery_types::catalog::Catalog;
use std::sync::Arc;

/// An open transaction block. The store's transaction begins with the first statement, which therefore takes
/// the snapshot, as in PostgreSQL.
pub(crate) struct TransactionBlock {
    pub(crate) level: Level,
    pub(crate) read_only: bool,
    pub(crate) deferrable: bool,
    /// No BEGIN opened it: see [`crate::Session::begin_implicit_block`].
    pub(crate) is_implicit: bool,
    /// It holds the state of the routines that an autocommit statement calls, and ends with that statement.
    pub(crate) is_of_statement: bool,
    /// DEFERRABLE: it has waited for a safe snapshot.
    pub(crate) is_safe: bool,
    /// The start time, which `now()` returns.
    pub(crate) start: u64,
    /// Set while a mark says where a client's statement begins. The statements that carry it out share the time of the first.
    pub(crate) marked_start: Option<std::sync::OnceLock<u64>>,
    pub(crate) txn: Option<Arc<Txn>>,
    /// The transaction's private catalog.
    pub(crate) own: OwnCatalog,
    /// Above READ COMMITTED: only LOCK TABLE has run so far, so the next statement takes the snapshot.
    pub(crate) only_locked: bool,
    /// A statement failed, so only ROLLBACK is accepted (25P02).
    pub(crate) failed: bool,
    savepoints: Vec<NamedSavepoint>,
    has_had_savepoint: bool,
    moved: moving::MovedParts,
    /// The settings before the transaction's first SET, which ROLLBACK restores.
    settings_at_begin: Option<Arc<Settings>>,
    /// The settings without the effects of SET LOCAL, which COMMIT restores.
    pub(crate) settings_session: Option<Arc<Settings>>,
    /// The deferred foreign-key checks.
    pub(crate) deferred: Arc<Deferred>,
    /// Has a strong reference while a result of this transaction is being read.
    pub(crate) open_rows: std::sync::Weak<()>,
    /// Set by the first statement that takes the general path.
    pub(crate) exported: std::sync::OnceLock<crate::state::snapshots::Exported>,
}

/// Whether the open block, above READ COMMITTED, has run only LOCK TABLE and so takes its snapshot at its
/// first query.
pub(crate) fn may_take_snapshot_later(state: &SessionState) -> bool {
    let explicit = state.explicit.as_ref();
    explicit.is_some_and(|explicit| {
        let begun = explicit.txn.is_some() && !explicit.only_locked;
        explicit.level.isolation() != orrery_base::kv::Isolation::ReadCommitted && !begun
    })
}

/// The session's cursor and notification counts at a savepoint.
#[derive(Clone, Copy)]
pub(crate) struct Marks {
    /// How many cursors had been declared.
    pub(crate) cursors: u64,
    /// How many LISTEN and NOTIFY waited for the commit.
    pub(crate) channels: usize,
}

struct NamedSavepoint {
    name: String,
    /// `None` if the savepoint precedes the first statement, when the store has no transaction yet.
    at: Option<Savepoint>,
    own: OwnCatalog,
    /// The settings in force, and [`TransactionBlock::settings_session`].
    settings: Settings,
    settings_session: Option<Arc<Settings>>,
    marks: Marks,
    read_only: bool,
    /// The modes of SET CONSTRAINTS at the savepoint.
    modes: ConstraintModes,
}

impl TransactionBlock {
    pub(crate) fn new(level: Level, read_only: bool, start: u64) -> Self {
        TransactionBlock {
            level,
            read_only,
            deferrable: false,
            is_implicit: false,
            is_of_statement: false,
            is_safe: false,
            start,
            marked_start: None,
            txn: None,
            own: OwnCatalog::default(),
            only_locked: false,
            failed: false,
            savepoints: Vec::new(),
            has_had_savepoint: false,
            moved: moving::MovedParts::default(),
            settings_at_begin: None,
            settings_session: None,
            deferred: Arc::default(),
            open_rows: std::sync::Weak::new(),
            exported: std::sync::OnceLock::new(),
        }
    }

    /// The store's transaction, begun if it was not yet.
    pub(crate) fn txn(&mut self, db: &Arc<DatabaseState>) -> Result<Arc<Txn>> {
        if let Some(txn) = &self.txn {
            return Ok(txn.clone());
        }
        let options = TxnOptions { isolation: self.level.isolation(), read_only: self.read_only };
        let txn = db.store.begin(options)?;
        // Savepoints taken before the first statement go back to its beginning.
        let beginning = txn.savepoint();
        for savepoint in &mut self.savepoints {
            savepoint.at.get_or_insert(beginning);
        }
        self.txn = Some(txn.clone());
        Ok(txn)
    }

    /// Goes on in another transaction. The one that the block has must have nothing to roll back. `beginning` is a
    /// savepoint from before the new one's first lock.
    pub(crate) fn replace_txn(&mut self, txn: Arc<Txn>, beginning: Savepoint) {
        assert!(self.txn.as_ref().is_none_or(|old| !old.has_written()), "its writes would be lost");
        self.savepoints.iter_mut().for_each(|savepoint| savepoint.at = Some(beginning));
        self.txn = Some(txn);
    }

    /// SAVEPOINT name
    pub(crate) fn savepoint(&mut self, name: String, settings: &Settings, marks: Marks) {
        self.has_had_savepoint = true;
        self.savepoints.push(NamedSavepoint {
            name,
            at: self.txn.as_ref().map(|txn| txn.savepoint()),
            own: self.own.clone(),
            settings: settings.clone(),
            settings_session: self.settings_session.clone(),
            marks,
            read_only: self.read_only,
            modes: self.deferred.modes(),
        });
    }

    /// Its transaction, if that writes sharded tables from a follower.
    pub(crate) fn leased_txn(&self) -> Option<&Arc<Txn>> {
        self.txn.as_ref().filter(|it| it.uses_leases() && it.is_open())
    }

    /// Whether a block that has only read could begin anew without anybody noticing. A [`TransactionBlock::leased_txn`] moves apart from it.
    pub(crate) fn can_move(&self) -> bool {
        let has_snapshot = self.txn.is_some() && self.level.isolation() != Isolation::ReadCommitted;
        !(self.failed || self.has_savepoints() || has_snapshot)
    }

    /// Whether a later write would take the block from a follower to the leader.
    pub(crate) fn moves_when_it_writes(&self) -> bool {
        !self.read_only && self.level.isolation() == Isolation::ReadCommitted
    }

    /// Whether ROLLBACK TO could restore an earlier state.
    pub(crate) fn has_savepoints(&self) -> bool {
        !self.savepoints.is_empty()
    }

    fn find(&self, name: &str) -> Result<usize> {
        self.savepoints.iter().rposition(|savepoint| savepoint.name == name).ok_or_else(|| {
            let message = format!("savepoint \"{name}\" does not exist");
            Error::new(SqlState::INVALID_SAVEPOINT_SPECIFICATION, message)
        })
    }

    /// Forgets the latest savepoint of this name, and no other.
    pub(crate) fn forget_savepoint(&mut self, name: &str) -> bool {
        let place = self.savepoints.iter().rposition(|savepoint| savepoint.name == name);
        place.map(|place| self.savepoints.remove(place)).is_some()
    }

    /// Runs RELEASE: forgets this savepoint and later ones, and keeps their changes. Errors: 3B001.
    pub(crate) fn release(&mut self, name: &str) -> Result<()> {
        let at = self.find(name)?;
        self.read_only = self.savepoints[at].read_only;
        self.savepoints.truncate(at);
        Ok(())
    }

    /// Runs ROLLBACK TO: undoes the later changes, keeps the savepoint and makes a failed transaction usable
    /// again. Returns the settings and marks to restore. Errors: 3B001.
    pub(crate) fn rollback_to(&mut self, name: &str) -> Result<(Settings, Marks)> {
        let at = self.find(name)?;
        self.savepoints.truncate(at + 1);
        let savepoint = &self.savepoints[at];
        if let (Some(txn), Some(at)) = (&self.txn, savepoint.at) {
            txn.rollback_to(at);
        }
        self.own = savepoint.own.clone();
        self.settings_session = savepoint.settings_session.clone();
        self.read_only = savepoint.read_only;
        self.deferred.set_modes(savepoint.modes.clone());
        self.failed = false;
        Ok((savepoint.settings.clone(), savepoint.marks))
    }

    /// Saves the settings that COMMIT or ROLLBACK restores. Call it before a setting changes.
    pub(crate) fn before_set(&mut self, settings: &Settings, local: bool) {
        self.settings_at_begin.get_or_insert_with(|| Arc::new(settings.clone()));
        if local {
            self.settings_session.get_or_insert_with(|| Arc::new(settings.clone()));
        }
    }

    /// After SET LOCAL: the settings that COMMIT restores, which a plain SET must change too.
    pub(crate) fn session_settings(&mut self) -> Option<&mut Settings> {
        self.settings_session.as_mut().map(Arc::make_mut)
    }

    /// The settings to go back to at the transaction's end, if they are not those in force.
    pub(crate) fn settings_after(&mut self, committed: bool) -> Option<Arc<Settings>> {
        if committed { self.settings_session.take() } else { self.settings_at_begin.take() }
    }

    /// Marks the block as failed. It rolls back to the latest savepoint and releases those locks at once, so
    /// that waiting transactions can continue. The block stays open until COMMIT or ROLLBACK.
    pub(crate) fn fail(&mut self) {
        self.failed = true;
        let Some(txn) = &self.txn else { return };
        match self.savepoints.last() {
            Some(NamedSavepoint { at: Some(at), .. }) => txn.rollback_to(*at),
            // A savepoint from before the first statement gets its place when the transaction begins.
            Some(NamedSavepoint { at: None, .. }) => {}
            None => txn.rollback(),
        }
    }

    /// What ROLLBACK would restore, if the block has changed any setting.
    pub(crate) fn settings_at_begin(&self) -> Option<&Arc<Settings>> {
        self.settings_at_begin.as_ref()
    }

    pub(crate) fn has_changed_settings(&self) -> bool {
        self.settings_at_begin.is_some()
    }

    /// Whether a result of this transaction is still being read.
    pub(crate) fn has_open_rows(&self) -> bool {
        self.open_rows.strong_count() > 0
    }
}

/// Commits and returns the commit timestamp. A schema change is announced to the catalog cache before and
/// after.
pub(crate) async fn commit(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    txn: &Arc<Txn>,
    own: &OwnCatalog,
) -> Result<Timestamp> {
    let entry = own.author.clone().map(|it| PendingCommit::new(it, txn, own.changed));
    let record = |at: &Timestamp| entry.into_iter().for_each(|it| it.record(db, *at));
    if own.changed {
        Box::pin(orrery_sql::ddl::prepare_commit(cx, &**txn)).await.inspect_err(|_| txn.rollback())?;
        if let Some(commit) = db.commit_roles(txn, own).inspect_err(|_| txn.rollback())? {
            return commit.await.inspect(record).inspect_err(|_| txn.rollback());
        }
    }
    let change: Option<ChangeInFlight> = own.changed.then(|| db.schema.begin_change());
    let outcome = txn.commit(cx).await.inspect(record);
    let is_for_snapshot = |catalog: &Catalog| {
        own.snapshot.is_some()
            && catalog
                .tables
                .values()
                .flat_map(|it| &it.indexes)
                .any(|it| it.entries == orrery_types::catalog::Entries::AfterSnapshot)
    };
    match (change, &outcome, &own.catalog) {
        (None, ..) => {}
        (Some(change), Ok(at), Some(changed)) if !is_for_snapshot(changed) => {
            change.done_with(*at, own.base_epoch, changed)
        }
        (Some(change), ..) => change.done(),
    }
    if let Some(catalog) = own.catalog.as_ref().filter(|_| own.has_shared_changes() && outcome.is_ok()) {
        super::retention::apply(db, catalog);
        super::tiers::apply(db, catalog);
    }
    if txn.has_erased() && outcome.is_ok() {
        db.statements.keys.clear();
        db.results.sweep(cx.now());
        // The commit stands whatever happens here. The background task does the rest, and `orrery.erasures` shows it.
        db.best_effort(cx, "scrub", Box::pin(db.store.scrubber().scrub(cx)).await);
    }
    outcome
}

/// The modes of the current transaction.
#[derive(Clone, Copy)]
pub(crate) struct Modes {
    level: Level,
    read_only: bool,
    deferrable: bool,
}

impl Modes {
    /// The modes of the open block, or those that an autocommit statement gets.
    pub(crate) fn of(state: &SessionState, db: &DatabaseState) -> Modes {
        let modes = match &state.explicit {
            Some(it) => Modes { level: it.level, read_only: it.read_only, deferrable: it.deferrable },
            None => Modes {
                level: state.settings.isolation,
                read_only: state.settings.read_only,
                deferrable: state.settings.deferrable,
            },
        };
        // Without shards, such a block would have moved to the leader by now.
        let may_write_here = |block: &TransactionBlock| {
            block.leased_txn().is_some()
                || block.has_had_savepoint && db.store.has_upgraded_shards() && db.store.has_sharded_trees()
        };
        let is_standby = db.is_standby() && !state.explicit.as_ref().is_some_and(may_write_here);
        Modes { read_only: modes.read_only || is_standby, ..modes }
    }

    /// As settings: names and values.
    pub(crate) fn shown(self) -> [(&'static str, String); 3] {
        [
            ("transaction_deferrable", on_off(self.deferrable)),
            ("transaction_isolation", self.level.name().to_owned()),
            ("transaction_read_only", on_off(self.read_only)),
        ]
    }
}

/// The transaction that a statement runs in, and that transaction's catalog.
#[derive(Clone)]
pub(crate) struct Scope {
    pub(crate) txn: Arc<Txn>,
    pub(crate) isolation: Isolation,
    pub(crate) read_only: bool,
    /// The session settings that plans depend on.
    pub(crate) settings: BindSettings,
    /// When the transaction began.
    pub(crate) start: u64,
    /// The catalog after the transaction's own DDL, or that of its snapshot.
    pub(crate) own: OwnCatalog,
    /// How the session sees the catalog.
    pub(crate) view: Arc<CatalogView>,
    /// The statement has AS OF SYSTEM TIME.
    pub(crate) is_time_travel: bool,
    /// It applies the erasures of a restore, so it may use a database that refuses all other statements.
    pub(crate) ends_restore: bool,
    /// The statement is a LOCK TABLE, and the next statement takes the snapshot.
    pub(crate) is_locking: bool,
    /// Set if self-tuning steers the statement's plan.
    pub(crate) guided: Option<Guided>,
    pub(crate) governor: Arc<orrery_base::Governor>,
    pub(crate) calls: super::calls::CallScope,
    /// The client's statement, if the database audits anything.
    pub(crate) features: super::feature_state::StatementFeatures,
}

/// See [`Scope::own`].
#[derive(Clone, Default)]
pub(crate) struct OwnCatalog {
    /// The catalog as the transaction sees it.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// The schema epoch on which this catalog is based. If the epoch is unchanged at commit, this catalog
    /// becomes the newest.
    pub(crate) base_epoch: Option<u64>,
    /// Above READ COMMITTED: the snapshot's catalog, before the transaction's own DDL.
    pub(crate) snapshot: Option<Arc<Catalog>>,
    /// What `snapshot` was before the transaction adopted newer definitions, if it did.
    pub(crate) first_snapshot: Option<Arc<Catalog>>,
    /// The transaction changed the schema.
    pub(crate) changed: bool,
    /// It holds the lock under which a hypertable gets chunks (HYP3).
    pub(crate) has_made_chunks: bool,
    /// The transaction writes tables that its role cannot fully read, so errors must not quote row values.
    pub(crate) hides_values: bool,
    /// Who made the transaction's latest audited change.
    pub(crate) author: Option<Arc<Actor>>,
}

impl OwnCatalog {
    /// Whether it has changed the schema, starting from the newest catalog (DDL1).
    pub(crate) fn has_shared_changes(&self) -> bool {
        self.changed && self.private_catalog().is_none()
    }

    /// Its catalog, if it has changed only temporary objects beside its snapshot (DDL5).
    pub(crate) fn private_catalog(&self) -> Option<&Arc<Catalog>> {
        self.catalog.as_ref().filter(|catalog| catalog.is_private)
    }

    /// Above READ COMMITTED: goes on under other definitions, with the temporary objects that it has.
    pub(crate) fn adopt(&mut self, snapshot: Catalog) {
        assert!(!self.has_shared_changes(), "only temporary objects can be carried over");
        let snapshot = Arc::new(snapshot);
        self.catalog = Some(match self.private_catalog() {
            Some(own) => Arc::new(Catalog {
                version: own.version,
                format: own.format,
                is_private: true,
                temporary: own.temporary.clone(),
                ..snapshot.with_temporary_objects_of(own)
            }),
            None => snapshot.clone(),
        });
        let replaced = self.snapshot.replace(snapshot);
        self.first_snapshot = self.first_snapshot.take().or(replaced);
    }
}

impl Scope {
    /// See [`Trail::end`].
    pub(crate) fn end_audit(&self, outcome: Result<Option<u64>, &Error>) {
        if let Some(trail) = &self.features.audit_trail {
            trail.end(outcome);
        }
    }

    /// Goes on in the transaction, and with the schema changes, that a call has left.
    pub(crate) fn follow_transaction(&mut self, other: Scope) {
        Scope {
            txn: self.txn,
            isolation: self.isolation,
            read_only: self.read_only,
            start: self.start,
            own: self.own,
            ..
        } = other;
    }
}
