//! The executor's environment: what a running statement may ask of the engine. That is sequences, advisory
//! locks, system views, signals to other sessions, and memory and temporary files.

use crate::state::activity::SessionActivity;
use crate::state::advisory_locks::Advisory;
use crate::state::cursors::Declaration;
use crate::state::database::DatabaseState;
use crate::state::described::Described;
use crate::state::notifications::Channels;
use crate::state::remote_sessions::{self, SessionSignal};
use crate::state::settings::Settings;
use orrery_types::SqlType;
use orrery_types::text::FormatSettings;

use crate::state::statement_log::StatementRun;
use crate::state::temp_files::TempFiles;
use crate::state::transaction::Modes;
use crate::state::{gin_upkeep, sequences, snapshots};
use crate::statement::system_views;
use orrery_base::gauge::Gauge;
use orrery_exec::methods::vector::{VectorRuntime, VectorSettings};
use orrery_expr::functions::AdvisoryAction;

use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_exec::{AdvisoryLocks, SequenceSource, Signals, SystemViews, WorkSpace};
use orrery_expr::functions::{AdvisoryCall, SequenceRange, SessionSequences, Signal};
use orrery_parse::ast::ChannelCommand;
use orrery_sql::system::SystemViewKind;
use orrery_store::Txn;
use orrery_types::catalog::access::RoleId;
use orrery_types::catalog::{Catalog, Sequence, is_temporary};
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

/// The executor's access to the engine during one statement.
pub(crate) struct StatementEnvironment {
    pub(crate) db: Arc<DatabaseState>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) session_id: u64,
    pub(crate) session: Arc<SessionSequences>,
    pub(crate) held_values: Arc<sequences::HeldValues>,
    pub(crate) activity: Arc<SessionActivity>,
    pub(crate) advisory: Advisory,
    pub(crate) channels: Arc<Channels>,
    pub(crate) calls: orrery_exec::CallChannel,
    pub(crate) prepared: Arc<BTreeMap<String, Arc<Described>>>,
    pub(crate) cursors: Vec<Arc<Declaration>>,
    pub(crate) quota: Option<Arc<orrery_exec::MemoryQuota>>,
    pub(crate) temp_files: Arc<TempFiles>,
    /// Where its transaction block keeps exported snapshots.
    pub(crate) exported: Option<Weak<Mutex<Vec<Arc<Txn>>>>>,
    pub(crate) txn: Arc<Txn>,
    pub(crate) read_only: bool,
    pub(crate) modes: Modes,
    /// The statement has AS OF SYSTEM TIME.
    pub(crate) is_time_travel: bool,
    pub(crate) settings: Arc<Settings>,
    /// The statement's statistics.
    pub(crate) run: Option<Arc<StatementRun>>,
    /// The audit log, once the statement has read it.
    pub(crate) audit: std::sync::OnceLock<Box<crate::state::audit::chain::Reader>>,
}

impl StatementEnvironment {
    fn sequence(&self, id: u32) -> Result<&Sequence> {
        let sequence = self.catalog.sequences.get(&id);
        sequence.ok_or_else(|| Error::internal("a statement asked for an unknown sequence"))
    }

    /// Errors: 25006 in a read-only transaction, unless the sequence is temporary.
    fn check_writable(&self, sequence: &Sequence, what: &str) -> Result<()> {
        if self.read_only && !sequence.name.as_deref().is_some_and(is_temporary) {
            let message = format!("cannot execute {what}() in a read-only transaction");
            return Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        Ok(())
    }
}

/// Each reservation syncs the log. So a batch of this many rows reserves hidden row ids for the batches after it too: a gap in them
/// after a crash does no harm.
const LOAD_ROW_COUNT_MIN: u32 = 1024;
const LOAD_ROW_ID_CACHE: u32 = 1 << 17;

impl SequenceSource for StatementEnvironment {
    fn reserve<'a>(
        &'a self,
        cx: &'a Cx,
        sequence: u32,
        count: u32,
    ) -> BoxFuture<'a, Result<Vec<SequenceRange>>> {
        Box::pin(async move {
            let of_chunk = self.calls.chunk_sequence(sequence);
            let sequence = of_chunk.as_ref().map_or_else(|| self.sequence(sequence), Ok)?;
            self.check_writable(sequence, "nextval")?;
            // Several values must be consecutive, so a request for them discards the held one.
            if let (Some(held), 1) = (self.held_values.take(&self.db.sequences, sequence), count) {
                return Ok(vec![(held, 1)]);
            }
            let is_load = sequence.name.is_none() && count >= LOAD_ROW_COUNT_MIN;
            let widened = is_load.then(|| Sequence { cache: LOAD_ROW_ID_CACHE, ..sequence.clone() });
            let sequence = widened.as_ref().unwrap_or(sequence);
            if self.txn.uses_leases() {
                return sequences::reserve_at_leader(&self.db, cx, sequence, count).await;
            }
            sequences::reserve(&self.db, cx, sequence, count).await
        })
    }

    fn position<'a>(&'a self, cx: &'a Cx, sequence: &'a Sequence) -> BoxFuture<'a, Result<(i64, bool)>> {
        Box::pin(sequences::latest_position(&self.db, cx, sequence))
    }

    fn set_value<'a>(
        &'a self,
        cx: &'a Cx,
        sequence: u32,
        values: &'a [(i64, bool)],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let sequence = self.sequence(sequence)?;
            self.check_writable(sequence, "setval")?;
            for (value, _) in values {
                if !(sequence.min..=sequence.max).contains(value) {
                    let name = sequence.name.as_deref().unwrap_or("");
                    let message = format!(
                        "setval: value {value} is out of bounds for sequence \"{name}\" ({}..{})",
                        sequence.min, sequence.max
                    );
                    return Err(Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message));
                }
            }
            let Some(position) = values.last() else { return Ok(()) };
            sequences::set_position(&self.db, cx, sequence, *position).await
        })
    }

    fn new_value_id<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<u32>> {
        Box::pin(async move {
            let runs = sequences::reserve(&self.db, cx, &sequences::value_ids(), 1).await?;
            let id = runs.first().and_then(|run| u32::try_from(run.0).ok());
            id.ok_or_else(|| Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "no sequence value id is left"))
        })
    }

    fn session_sequences(&self) -> Arc<SessionSequences> {
        self.session.clone()
    }

    fn sequence_step(&self, sequence: u32) -> i64 {
        self.catalog.sequences.get(&sequence).map_or(1, |sequence| sequence.increment)
    }

    fn sequence_name(&self, sequence: u32) -> String {
        self.catalog.sequences.get(&sequence).and_then(|it| it.name.clone()).unwrap_or_default()
    }
}

impl orrery_exec::Routines for StatementEnvironment {
    fn calls(&self) -> Option<&orrery_exec::CallChannel> {
        Some(&self.calls)
    }

    fn restarts_statements(&self) -> bool {
        self.settings.on_changed_row.restarts(&self.catalog)
    }

    fn has_deleted(&self, tree: orrery_base::TreeId, key: &[u8]) -> bool {
        self.txn.has_deleted(tree, key)
    }
}

impl AdvisoryLocks for StatementEnvironment {
    fn advisory<'a>(&'a self, cx: &'a Cx, call: &'a AdvisoryCall) -> BoxFuture<'a, Result<Vec<i64>>> {
        if !matches!(call.action, AdvisoryAction::Sleep | AdvisoryAction::SleepUntil)
            && let Err(error) = self.settings.sandbox.check_effect("use advisory locks")
        {
            return Box::pin(async { Err(error) });
        }
        if matches!(call.action, AdvisoryAction::Lock | AdvisoryAction::Try)
            && let Err(error) = self.db.require_leader("take an advisory lock")
        {
            return Box::pin(async { Err(error) });
        }
        let user_limit = self.quota.as_ref().and_then(|it| it.user_limit_bytes());
        let limit_bytes = user_limit.unwrap_or(self.memory_bytes());
        Box::pin(self.advisory.call(&self.db, &self.activity, &self.txn, cx, call, limit_bytes))
    }
}

impl SystemViews for StatementEnvironment {
    fn text_with_names(&self, value: &Datum, ty: SqlType, format: FormatSettings) -> Option<String> {
        // The text is for another error, which matters more than a type with too many names.
        orrery_sql::bind::output_text(&self.catalog, value, ty.into(), format).ok()
    }

    fn is_replica(&self) -> Result<bool> {
        // SET checks this too, but a setting may also come with the login, or outlast its user's rights.
        if self.settings.is_replica && !self.catalog.access.is_superuser(self.catalog.viewer.session) {
            return Err(Error::denied("must be superuser to skip foreign keys by session_replication_role"));
        }
        Ok(self.settings.is_replica)
    }

    fn with_current_views<'a>(
        &'a self,
        cx: &'a Cx,
        context: &'a orrery_exec::ExecContext,
        tables: &'a [Arc<orrery_types::catalog::Table>],
    ) -> BoxFuture<'a, Result<Arc<dyn orrery_base::kv::Transaction>>> {
        Box::pin(super::maintained::with_current_views(self, cx, context, tables))
    }

    fn author<'a>(&'a self, cx: &'a Cx, at: orrery_base::Timestamp) -> BoxFuture<'a, Result<[Datum; 2]>> {
        Box::pin(system_views::audit::author(self, cx, at))
    }

    fn system_view_rows<'a>(
        &'a self,
        cx: &'a Cx,
        what: SystemViewKind,
        wanted: &'a [usize],
        part: u64,
    ) -> BoxFuture<'a, Result<Option<Vec<Vec<Datum>>>>> {
        Box::pin(system_views::rows(self, cx, what, wanted, part))
    }
}

impl orrery_exec::Vectors for StatementEnvironment {
    fn vectors(&self) -> &VectorRuntime {
        &self.db.vectors
    }

    fn vector_settings(&self) -> VectorSettings {
        self.settings.vectors
    }

    fn session_id(&self) -> u64 {
        self.session_id
    }
}

impl WorkSpace for StatementEnvironment {
    fn memory_bytes(&self) -> usize {
        self.db.store.memory_bytes()
    }

    fn work_gauge(&self) -> Option<Arc<Gauge>> {
        Some(self.db.work.clone())
    }

    fn quota(&self) -> Option<Arc<orrery_exec::MemoryQuota>> {
        self.quota.clone()
    }

    fn spilled(&self, bytes: u64) {
        if let Some(run) = &self.run {
            run.spilled(bytes);
        }
    }

    fn scanned(&self, row_count: u64) {
        if let Some(run) = &self.run {
            run.scanned(row_count);
        }
    }

    fn held(&self, bytes: u64) {
        if let Some(run) = &self.run {
            run.held(bytes);
        }
    }

    fn temp_sealer(&self) -> Option<orrery_cipher::Sealer> {
        self.db.store.temp_sealer()
    }

    fn temp_file(&self) -> u64 {
        self.db.next_temp_file()
    }

    fn grow_temp(&self, file: u64, bytes: u64) -> Result<()> {
        self.temp_files.grow(file, bytes, self.settings.temp_file_limit_bytes)
    }

    fn discard_temp(&self, file: u64) {
        self.temp_files.discard(file);
        self.db.discard_temp(file);
    }
}

impl Signals for StatementEnvironment {
    fn signal<'a>(&'a self, cx: &'a Cx, signal: &'a Signal) -> BoxFuture<'a, Result<i64>> {
        Box::pin(self.send(cx, signal))
    }
}

impl StatementEnvironment {
    async fn send(&self, cx: &Cx, signal: &Signal) -> Result<i64> {
        self.settings.sandbox.check_effect("call a function with side effects")?;
        let (id, signal) = match signal.clone() {
            Signal::Notify { channel, payload } => {
                self.db.require_leader("send a notification")?;
                return self
                    .channels
                    .push(ChannelCommand::Notify { channel, payload }, self.quota.as_deref())
                    .map(|()| 1);
            }

            Signal::SummarizeZones(oid) => {
                return Box::pin(gin_upkeep::summarize(&self.db, cx, &self.catalog, oid)).await;
            }
            Signal::MergePending(oid) => {
                return Box::pin(gin_upkeep::clean(&self.db, cx, &self.catalog, oid)).await;
            }
            Signal::Slot(name, action) => {
                return Box::pin(super::slot_functions::call(self, cx, &name, action))
                    .await
                    .map(|it| it.0 as i64);
            }
            Signal::Cancel(id) => (id, SessionSignal::Cancel),
            Signal::Terminate(_) if !self.settings.is_served => {
                return Err(Error::unsupported("pg_terminate_backend without a server"));
            }
            Signal::Terminate(id) => (id, SessionSignal::Terminate),
            Signal::Reload => {
                self.catalog.require_superuser("reload the configuration")?;
                let server = self.db.server.hooks.get();
                server.ok_or_else(|| Error::unsupported("pg_reload_conf without a server"))?.reload();
                return Ok(1);
            }
            Signal::ExportSnapshot if self.is_time_travel => {
                return Err(Error::unsupported("pg_export_snapshot with AS OF SYSTEM TIME"));
            }
            Signal::ExportSnapshot => {
                let kept_in = self.exported.as_ref().and_then(Weak::upgrade);
                return snapshots::export(&self.db, &self.txn, kept_in.as_ref()).map(|it| it as i64);
            }
        };
        let Ok(id @ 1..) = u64::try_from(id) else { return Ok(0) };
        let sessions = system_views::sessions::all(self);
        if let Some(session) = sessions.iter().find(|session| session.activity.id == id) {
            self.check_may_signal(session.role, session.is_in_reach && !session.is_superuser)?;
            signal.send_to(&session.activity.mailbox);
            self.db.server.hooks.get().inspect(|server| server.cancel_elsewhere(id));
            if signal == SessionSignal::Terminate {
                // The session here may only be the leader's counterpart of one on a follower.
                Box::pin(remote_sessions::signal(&self.db, cx, id, signal)).await?;
            }
            return Ok(1);
        }
        let elsewhere = Box::pin(remote_sessions::list(&self.db, cx)).await?;
        let Some(session) = elsewhere.iter().find(|session| session.status.id == id) else { return Ok(0) };
        self.check_may_signal(session.role(), !session.is_superuser)?;
        Box::pin(remote_sessions::signal(&self.db, cx, id, signal)).await.map(|()| 1)
    }

    /// Only a superuser may signal a session that is not `is_ordinary`. Errors: 42501.
    fn check_may_signal(&self, role: RoleId, is_ordinary: bool) -> Result<()> {
        let (access, own) = (&self.catalog.access, self.catalog.viewer.current);
        let has_rights = access.can_set_role(own, role)
            || access.inherits(own, role)
            || access.inherits(own, RoleId::SIGNAL_BACKEND);
        if has_rights && is_ordinary || access.is_superuser(own) {
            return Ok(());
        }
        Err(Error::denied(
            "must be a superuser, or a member of pg_signal_backend or of the role whose session is signalled",
        ))
    }
}

impl super::run::Running<'_> {
    pub(super) fn environment(&self, catalog: &Arc<Catalog>) -> StatementEnvironment {
        StatementEnvironment {
            db: self.session.db.clone(),
            catalog: catalog.clone(),
            session: self.state.sequences.clone(),
            held_values: self.state.held_values.clone(),
            session_id: self.session.id,
            activity: self.state.activity.clone(),
            advisory: self.state.advisory.clone(),
            channels: self.state.channels.clone(),
            calls: Default::default(),
            prepared: self.state.prepared.clone(),
            cursors: self.state.cursors.declarations(),
            quota: self.state.quota.clone(),
            temp_files: self.state.temp_files.clone(),
            exported: self
                .state
                .explicit
                .as_ref()
                .map(|it| it.exported.get_or_init(Arc::default))
                .map(Arc::downgrade),
            txn: self.scope.txn.clone(),
            read_only: self.scope.read_only,
            modes: Modes::of(self.state, &self.session.db),
            is_time_travel: self.scope.is_time_travel,
            settings: self.state.settings.clone(),
            run: self.state.run.clone(),
            audit: Default::default(),
        }
    }
}
