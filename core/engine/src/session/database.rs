//! The handle of an open database: its sessions, its background task, checkpoints and closing.

use super::change_upkeep::{FoldViews, RenewBaselines, TrimChangeLog};
use super::resharding::Reshard;
use super::retention_policies::RunPolicies;
use crate::session::Session;
use crate::state::audit::FlushAuditLog;
use crate::state::database::DatabaseState;
use crate::state::jobs::{beside, keep_running};
use crate::state::monitoring::{Alert, MonitorHost};
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::state::settings::tuning::TuningSetting;
use crate::state::tiers::MoveTiers;
use crate::state::vector_upkeep::MaintainVectors;
use crate::state::{catalog_cache, sequences};
use orrery_base::jobs::JobStatus;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Result, SimHooks};
use orrery_exec::methods::vector::Accelerator;
use orrery_store::{Store, StoreStats};
use orrery_types::catalog::locale::Locale;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

/// An open database. Cheap to clone; sessions of it may live on different threads.
#[derive(Clone)]
pub struct Database(pub(crate) Arc<DatabaseState>);

impl Database {
    /// A new session.
    pub fn session(&self) -> Session {
        Session::new(self.0.clone(), self.0.next_session_id())
    }

    /// Tells the database which other databases its server has open, for `pg_stat_activity` and signals.
    pub fn set_other_databases<'a>(&self, others: impl Iterator<Item = &'a Database>) {
        *lock(&self.0.server.other_databases) = others.map(|it| Arc::downgrade(&it.0)).collect();
    }

    /// Gives the database a running clock, so that `statement_timeout` also ends work that cannot suspend.
    pub fn set_clock(&self, clock: orrery_base::governor::Clock) {
        self.0.clock.get_or_init(|| clock);
    }

    /// Lets its monitor see the machine. Call it before [`Database::housekeeping`]. Only the first call counts.
    pub fn set_monitor_host(&self, host: MonitorHost) {
        self.0.monitor_host.get_or_init(|| host);
    }

    /// The rows of `orrery.alerts` that fire. It reads no page.
    pub fn firing_alerts(&self, now: Micros) -> Vec<Alert> {
        self.0.tuning.firing_alerts(&self.0, now)
    }

    /// The rows of `orrery.jobs`, each by the name of its job and relation.
    pub fn jobs(&self) -> BTreeMap<String, JobStatus> {
        self.0.jobs().into_iter().map(|(job, status)| (self.0.describe_job(job), status)).collect()
    }

    /// Whether a base backup that is due should wait for a quiet hour, which is at most `delay_max` after the first call.
    pub fn postpones_backup(&self, now: Micros, delay_max: Micros) -> bool {
        self.0.tuning.postpones_backup(&self.0, now, delay_max)
    }

    /// Gives it a GPU, for batches of exact vector searches and for k-means. No result depends on it. Only the first call counts.
    pub fn set_accelerator(&self, accelerator: Arc<dyn Accelerator>) {
        self.0.vectors.accelerator.get_or_init(|| accelerator);
    }

    /// Lets superusers' statements read files as tables, and write Parquet. Only the first call counts.
    pub fn set_external_files(&self, files: &'static dyn orrery_plan::external::ExternalFiles) {
        self.0.files.get_or_init(|| files);
    }

    /// Tells the database that a server has it.
    pub fn set_served(&self, server: Box<dyn crate::state::server::ServerHooks>) {
        self.0.server.hooks.get_or_init(|| server);
    }

    /// Says which catalog format every member of the cluster is known to understand. A node's schema changes move to no newer one.
    pub fn set_members_format(&self, format: orrery_types::catalog::CatalogFormat) {
        *orrery_base::task::lock(&self.0.members_format) = format;
    }

    /// The format of the catalog that was read last, without reading it again.
    pub fn last_known_format(&self) -> Option<orrery_types::catalog::CatalogFormat> {
        self.0.schema.last_known().map(|it| it.format)
    }

    /// The storage engine, for its key-value interface and its statistics.
    pub fn store(&self) -> &Arc<Store> {
        &self.0.store
    }

    /// The simulator's hooks.
    pub fn hooks(&self) -> &Arc<SimHooks> {
        &self.0.hooks
    }

    /// The database's background task, which a driver polls alongside the sessions. It runs checkpoints,
    /// interval fsyncs, WAL segment preallocation, automatic ANALYZE and tuning rounds, and ends when the
    /// store closes.
    pub fn housekeeping(&self) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let is_moving = AtomicBool::new(false);
            let mut tiers = keep_running(MoveTiers::new(&is_moving, cx.now()), &db, &cx);
            let mut jobs = vec![
                db.tuning.run_in_background(&db, &cx),
                Box::pin(crate::state::result_cache::run_in_background(&db, &cx)),
                keep_running(MaintainVectors::default(), &db, &cx),
                keep_running(FlushAuditLog, &db, &cx),
                keep_running(RunPolicies, &db, &cx),
                keep_running(Reshard, &db, &cx),
                keep_running(FoldViews::new(&db), &db, &cx),
                keep_running(TrimChangeLog::new(&db), &db, &cx),
                keep_running(RenewBaselines, &db, &cx),
                Box::pin(&mut tiers),
            ];
            let end = beside(&mut jobs, db.store.housekeeping(&cx)).await;
            // The others may hold a lock that the last round of moves waits for.
            drop(jobs);
            let is_moving = || is_moving.load(Ordering::Relaxed);
            std::future::poll_fn(|context| {
                match is_moving() && tiers.as_mut().poll(context).is_pending() && is_moving() {
                    true => Poll::Pending,
                    false => Poll::Ready(()),
                }
            })
            .await;
            end
        })
    }

    /// Runs a checkpoint, which merges the memtable into the B+ trees. The background task refreshes the
    /// statistics later.
    pub fn checkpoint(&self) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            crate::state::layouts::refresh(&db, &cx).await;
            db.store.checkpoint(&cx).await?;
            crate::state::tiers::run_round(&db, &cx, true).await.map(drop)
        })
    }

    /// Sets the layout of the tables that name none, for as long as the database is open.
    pub fn set_default_layout(&self, layout: orrery_store::pages::Layout) {
        self.0.layouts.set_default(layout);
    }

    /// Returns a task that removes the temporary files of results that were dropped before their end, or
    /// `None` if there are none. The next statement of any session would also remove them.
    pub fn tidy(&self) -> Option<Task<()>> {
        let db = self.0.clone();
        self.0
            .has_temp_trash()
            .then(|| Task::new(self.0.hooks.clone(), move |cx| async move { db.empty_temp_trash(&cx) }))
    }

    /// Returns a task that drops the temporary objects of sessions that have ended, or `None` if no session that had any has.
    pub fn drop_orphaned_objects(&self) -> Option<Task<Result<()>>> {
        self.0.temporary.take_has_ended().then(|| {
            SessionHandle::new(self.0.clone(), INTERNAL_SESSION_ID).task(|session, cx| async move {
                crate::statement::temporary::drop_orphans(&session, &cx, &mut session.slot.take()?, false)
                    .await
            })
        })
    }

    /// Errors: 55000 if the database has tables and another locale.
    pub fn set_locale(&self, locale: &Locale) -> Task<Result<()>> {
        let session = self.session();
        let statement = locale.statement();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            cx.run(session.execute(&session.prepare(&statement)?, Vec::new())).await.map(drop)
        })
    }

    /// Sets the locale if the database is new, which it is until its catalog first changes.
    pub fn set_initial_locale(&self, locale: &Locale) -> Task<Result<()>> {
        let db = self.0.clone();
        let change = self.set_locale(locale);
        Task::new(self.0.hooks.clone(), move |cx| async move {
            if catalog_cache::newest(&db, &cx).await?.version == 0 { cx.run(change).await } else { Ok(()) }
        })
    }

    /// Does what `ALTER SYSTEM SET orrery.tuning = auto` does.
    pub fn enable_auto_tuning(&self) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            db.tuning.alter_system(&db, &cx, TuningSetting::Mode, Some("auto")).await
        })
    }

    /// Closes cleanly. Sessions still open get 57P03 afterwards.
    pub fn close(&self) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            // If unused sequence values cannot be returned they are lost, as after a crash, and the store
            // closes anyway. A cluster node does not try, because the commit could wait for a quorum.
            let released = match db.store.is_poisoned() || db.store.member().is_some() {
                true => Ok(()),
                false => sequences::release_unused(&db, &cx).await,
            };
            let audited = crate::state::audit::close(&db, &cx).await;
            db.tuning.sample_metrics(&db, cx.now());
            // The store writes nothing when it closes after reads alone. What was learned is not worth an error.
            if db.tuning.has_unsaved_measurements() && db.store.stats().commit_count == 0 {
                db.best_effort(&cx, "checkpoint", db.store.checkpoint(&cx).await);
            }
            // A program that runs briefly would never finish an erasure otherwise.
            if db.store.member().is_none() && !db.is_served() {
                db.best_effort(&cx, "scrub", Box::pin(db.store.scrubber().scrub(&cx)).await);
            }
            db.store.close(&cx).await.and(released).and(audited)
        })
    }

    /// Counters.
    pub fn stats(&self) -> StoreStats {
        self.0.store.stats()
    }
}
