//! What all sessions of an open database share: the store, the caches, the registries and the statistics.

use crate::state::activity::Sessions;
use crate::state::audit::AuditLog;
use crate::state::catalog_cache::SchemaCache;
use crate::state::catalog_view::CatalogViews;
use crate::state::changed_rows::ChangedRows;
use crate::state::monitoring::MonitorHost;
use crate::state::notifications::Listeners;
use crate::state::sequences::Sequences;
use crate::state::server::ServerLink;
use crate::state::settings::Settings;
use crate::state::snapshots::Snapshots;
use crate::state::spill_memory::SpillMemory;
use crate::state::statement_log::{LoggedStatement, StatementLog};
use crate::state::temporary::TemporaryNumbers;
use crate::state::tuning_hooks::{Guided, TuningHooks};
use orrery_base::disk::{DiskOp, FileId};
use orrery_base::gauge::Gauge;
use orrery_base::task::lock;
use orrery_base::{Cx, SimHooks};
use orrery_exec::methods::vector::VectorRuntime;
use orrery_plan::optimize::Methods;
use orrery_store::Store;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

pub(crate) struct DatabaseState {
    pub(crate) store: Arc<Store>,
    /// See [`crate::DatabaseOptions::name`].
    pub(crate) name: Option<Arc<str>>,
    pub(crate) schema: Arc<SchemaCache>,
    pub(crate) layouts: Arc<super::layouts::TableLayouts>,
    pub(crate) audit: AuditLog,
    pub(crate) changes: super::changes::ChangeLog,
    pub(crate) sequences: Sequences,
    /// The catalog as each role and `search_path` sees it, each view with its plan cache.
    pub(crate) views: CatalogViews,
    pub(crate) sessions: Sessions,
    pub(crate) listeners: Arc<Listeners>,
    pub(crate) server: ServerLink,
    pub(crate) snapshots: Snapshots,
    pub(crate) replication: super::replication::Replication,
    pub(crate) statements: Arc<StatementLog>,
    pub(crate) tuning: Arc<dyn TuningHooks>,
    /// The memory that sorts and hash tables use.
    pub(crate) work: Arc<Gauge>,
    pub(crate) spill_memory: SpillMemory,
    pub(crate) monitor_host: std::sync::OnceLock<MonitorHost>,
    /// See [`crate::Database::set_external_files`].
    pub(crate) files: std::sync::OnceLock<&'static dyn orrery_plan::external::ExternalFiles>,
    pub(crate) hooks: Arc<SimHooks>,
    /// See [`crate::Database::set_clock`].
    pub(crate) clock: std::sync::OnceLock<orrery_base::governor::Clock>,
    /// See `StoreOptions::seed`.
    pub(crate) seed: u64,
    /// When it was opened.
    pub(crate) opened: orrery_base::time::Micros,
    /// See [`crate::Database::set_members_format`].
    pub(crate) members_format: std::sync::Mutex<orrery_types::catalog::CatalogFormat>,
    next_session: AtomicU64,
    next_temp_file: AtomicU64,
    /// Temporary files that are no longer used and wait to be removed.
    temp_trash: Mutex<Vec<u64>>,
    /// The sessions that have temporary tables.
    pub(crate) temporary: TemporaryNumbers,
    pub(crate) changed_rows: Arc<ChangedRows>,
    pub(crate) vectors: VectorRuntime,
    pub(crate) results: super::result_cache::ResultCache,
}

impl DatabaseState {
    pub(crate) fn new(
        store: Arc<Store>,
        name: Option<Arc<str>>,
        seed: u64,
        statements: Arc<StatementLog>,
        tuning: Arc<dyn TuningHooks>,
        hooks: Arc<SimHooks>,
        opened: orrery_base::time::Micros,
    ) -> Self {
        let schema = Arc::<SchemaCache>::default();
        DatabaseState {
            layouts: super::layouts::TableLayouts::install(&store, schema.clone()),
            audit: AuditLog::new(&store, opened),
            results: super::result_cache::ResultCache::new(&store),
            vectors: VectorRuntime::new(store.memory_bytes()),
            store,
            name,
            schema,
            changes: Default::default(),
            sequences: Sequences::default(),
            views: CatalogViews::default(),
            sessions: Sessions::default(),
            listeners: Arc::default(),
            server: ServerLink::default(),
            snapshots: Snapshots::default(),
            replication: Default::default(),
            statements,
            tuning,
            work: Arc::default(),
            files: std::sync::OnceLock::new(),
            spill_memory: SpillMemory::default(),
            monitor_host: Default::default(),
            hooks,
            seed,
            opened,
            members_format: Default::default(),
            clock: Default::default(),
            next_session: AtomicU64::new(1),
            next_temp_file: AtomicU64::new(1),
            temp_trash: Mutex::default(),
            temporary: TemporaryNumbers::default(),
            changed_rows: Arc::default(),
        }
    }

    /// Returns an unused id for a user's session.
    pub(crate) fn next_session_id(&self) -> u64 {
        self.next_session.fetch_add(1, Ordering::Relaxed)
    }

    /// Decides whether self-tuning steers a statement: not if it is off, or if the session forces planner
    /// methods. Whether it uses threads changes no plan.
    pub(crate) fn guided(
        &self,
        settings: &Settings,
        logged: impl FnOnce() -> Arc<LoggedStatement>,
    ) -> Option<Guided> {
        let switches = self.tuning.switches(settings.tuning);
        let is_steered =
            !switches.is_off() && Methods { parallel: true, ..settings.methods } == Methods::default();
        is_steered.then(|| Guided { logged: logged(), switches, is_explained: false })
    }

    /// Returns an unused number for a temporary file.
    pub(crate) fn next_temp_file(&self) -> u64 {
        self.next_temp_file.fetch_add(1, Ordering::Relaxed)
    }

    /// Queues a temporary file for removal.
    pub(crate) fn discard_temp(&self, file: u64) {
        lock(&self.temp_trash).push(file);
    }

    /// Whether temporary files wait to be removed.
    pub(crate) fn has_temp_trash(&self) -> bool {
        !lock(&self.temp_trash).is_empty()
    }

    /// Submits the removal of the queued temporary files and does not wait for the result: the next open
    /// removes whatever is left.
    pub(crate) fn empty_temp_trash(&self, cx: &Cx) {
        for file in std::mem::take(&mut *lock(&self.temp_trash)) {
            drop(cx.submit(DiskOp::Remove { file: FileId::Temp(file) }));
        }
    }
}
