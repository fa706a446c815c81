//! The server as the archive's writer: it starts a stream for each open database, stores the manifest that the
//! streams fill in, and deletes what has expired.

use super::health::{Alert, SERVER};
use super::lease::{LEASE_TIME, groups_of, is_connected, is_current};
use super::manifest::{MANIFEST, MANIFEST_COPY, Manifest, OBJECTS, RoleUpload};
use super::objects::Version;
use super::shipper::Goal;
use super::{Archive, now, random_id, stream};
use crate::server::Server;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{sleep, timeout};

/// The longest pause between two manifests, unless the writer has said that it is idle. They renew the lease, and say that nothing was committed.
const HEARTBEAT: Duration = Duration::from_secs(2);
/// Between two looks at the server's databases.
pub(super) const SCAN_PAUSE: Duration = Duration::from_millis(100);
/// Between two cleanups while no generation begins or expires.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);
/// The same while the server is idle. Then only time can have made something expire: an earlier timeline.
const IDLE_CLEANUP_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// Bases that are uploaded at once.
const BASE_COUNT_MAX: usize = 4;

pub(super) struct Writer {
    pub archive: Arc<Archive>,
    /// The next manifest. All that it lists is uploaded (ARCHIVE1).
    pub draft: Mutex<Manifest>,
    /// The draft has new objects.
    pub changed: Notify,
    /// Makes each stream begin a round at once.
    pub hurry: watch::Sender<()>,
    /// Of the stored manifest. Held while one is stored.
    version: tokio::sync::Mutex<Option<Version>>,
    /// Another server has become the writer.
    is_fenced: watch::Sender<bool>,
    /// The folders that are being filled.
    open_folders: Mutex<Vec<Weak<str>>>,
    /// Generations from before this time may have lost objects.
    pub suspect_before: AtomicU64,
    /// A database could not be flushed when it closed, so the next ones do not wait either.
    pub is_stalled: AtomicBool,
    /// Databases that were closed, and a time after their last commit.
    pub ended_at: Mutex<BTreeMap<String, Micros>>,
    /// Databases that the cluster's leader is about to drop or rename, and their last commits.
    pub announced_ends: Mutex<BTreeMap<String, Goal>>,
    /// The databases whose streams run, also while they close.
    pub streaming: Mutex<BTreeSet<String>>,
    pub bases: Arc<Semaphore>,
    pub trials: Arc<Semaphore>,
}

/// When the draft last had something new, and when it was last stored.
struct Pace {
    last_news: Instant,
    last_manifest: Option<Instant>,
}

impl Writer {
    pub fn new(archive: Arc<Archive>, manifest: Manifest, version: Version) -> Arc<Writer> {
        Arc::new(Writer {
            archive,
            draft: Mutex::new(manifest),
            changed: Notify::new(),
            hurry: watch::Sender::new(()),
            version: Some(version).into(),
            is_fenced: watch::Sender::new(false),
            open_folders: Mutex::default(),
            suspect_before: AtomicU64::new(0),
            is_stalled: AtomicBool::new(false),
            ended_at: Mutex::default(),
            announced_ends: Mutex::default(),
            streaming: Mutex::default(),
            bases: Arc::new(Semaphore::new(BASE_COUNT_MAX)),
            trials: Arc::new(Semaphore::new(1)),
        })
    }

    /// Returns when another server has become the writer.
    pub async fn run(self: &Arc<Self>, server: &Server) {
        tokio::select! {
            biased;
            () = self.fenced() => {}
            () = self.follow_databases(server) => {}
            () = self.keep_publishing(server) => {}
            () = self.keep_cleaning(server) => {}
        }
    }

    pub async fn fenced(&self) {
        // It cannot fail while this holds the sender.
        drop(self.is_fenced.subscribe().wait_for(|it| *it).await);
    }

    /// Returns the name of a new folder, which no cleanup removes while the name is held.
    pub fn new_folder(&self) -> Arc<str> {
        let name = Arc::from(format!("{:010}-{}", now() / 1_000_000, random_id()));
        let mut open = lock(&self.open_folders);
        open.retain(|it| it.strong_count() > 0);
        open.push(Arc::downgrade(&name));
        name
    }

    /// Stores the draft. Errors: 55006 if another server has become the writer (ARCHIVE2); the storage's.
    pub async fn publish(&self) -> Result<()> {
        let (mut version, objects) = (self.version.lock().await, &*self.archive.objects);
        self.upload_roles().await?;
        for _ in 0..3 {
            let manifest = {
                let mut draft = lock(&self.draft);
                draft.sequence += 1;
                draft.clone()
            };
            if let Some(stored) = objects.swap(MANIFEST, version.clone(), manifest.encode()).await? {
                *version = Some(stored);
                self.archive.set_stored(manifest);
                self.is_stalled.store(false, Ordering::SeqCst);
                return Ok(());
            }
            match Manifest::read(objects).await? {
                // An earlier write has succeeded, and its answer was lost.
                Some((found, stored)) if found.writer.session == manifest.writer.session => {
                    *version = Some(stored)
                }
                Some(_) => {
                    self.is_fenced.send_replace(true);
                    return Err(Error::new(
                        SqlState::OBJECT_IN_USE,
                        "another server has become the archive's writer",
                    ));
                }
                None => {
                    *version = None;
                    self.suspect_before.store(now(), Ordering::SeqCst);
                }
            }
        }
        Err(Error::new(SqlState::IO_ERROR, "the storage refuses a conditional write whose condition holds"))
    }

    /// The newest version stays in memory, to be uploaded again if its object becomes suspect.
    async fn upload_roles(&self) -> Result<()> {
        let versions = lock(&self.archive.role_versions).clone();
        let (Some(first), Some(last)) = (versions.first(), versions.last()) else { return Ok(()) };
        let (hash, newest, suspect_before) = (
            hash64(self.archive.keys_changed_at(), &last.1.0),
            last.0,
            self.suspect_before.load(Ordering::SeqCst),
        );
        let known = lock(&self.draft).roles.last().cloned();
        if versions.len() == 1
            && known.as_ref().is_some_and(|it| it.hash == hash && it.from >= suspect_before)
        {
            return Ok(());
        }
        let (folder, from) =
            (self.new_folder(), first.0.max(suspect_before).max(known.map_or(0, |it| it.from)));
        let upload = RoleUpload { id: folder.to_string(), from, hash };
        self.archive.objects.put_value(&upload.key(), versions).await?;
        lock(&self.draft).roles.push(upload);
        let mut waiting = lock(&self.archive.role_versions);
        let uploaded_count = waiting.iter().rposition(|it| it.0 == newest).unwrap_or(0);
        waiting.drain(..uploaded_count);
        Ok(())
    }

    async fn keep_publishing(&self, server: &Server) {
        let pause = self.archive.settings.interval / 2;
        let mut pace = Pace { last_news: Instant::now(), last_manifest: None };
        loop {
            // A change and the timeout both lead to a heartbeat.
            let _ = timeout(HEARTBEAT - pause, self.changed.notified()).await;
            if is_connected(server) {
                let published = self.publish_if_due(&mut pace).await;
                if !*self.is_fenced.borrow() {
                    self.archive.report(Alert::Storage, SERVER, published);
                }
            }
            sleep(pause).await;
        }
    }

    /// Stores the draft, unless the stored manifest says that the writer is idle, and that still holds.
    async fn publish_if_due(&self, pace: &mut Pace) -> Result<()> {
        let Some(idle_pause) = self.archive.settings.idle_pause else { return self.publish().await };
        // A failure leaves it unset, so that the next attempt is due at once.
        let last_manifest = pace.last_manifest.take();
        {
            let _turn = self.version.lock().await;
            self.upload_roles().await?;
        }
        let stored = self.archive.stored();
        {
            let mut draft = lock(&self.draft);
            if draft.has_news_over(&stored) || !draft.waiting.is_empty() {
                pace.last_news = Instant::now();
            }
            let is_idle = pace.last_news.elapsed() >= LEASE_TIME;
            draft.writer.idle_seconds = is_idle.then_some(idle_pause.as_secs());
            if is_idle
                && stored.writer.idle_seconds.is_some()
                && last_manifest.is_some_and(|time| time.elapsed() < idle_pause)
            {
                self.archive.set_unchanged_through(
                    draft.current().map(|(name, newest)| (name.clone(), newest.through)),
                );
                pace.last_manifest = last_manifest;
                return Ok(());
            }
        }
        self.publish().await?;
        pace.last_manifest = Some(Instant::now());
        Ok(())
    }

    async fn follow_databases(self: &Arc<Self>, server: &Server) {
        loop {
            let open = self.start_streams(server);
            if is_connected(server) {
                lock(&self.draft).writer.groups = groups_of(server);
                self.record_drops(server, &open).await;
            }
            sleep(SCAN_PAUSE).await;
        }
    }

    /// Returns the names of the open databases.
    pub fn start_streams(self: &Arc<Self>, server: &Server) -> BTreeSet<String> {
        let databases = server.databases.all();
        databases.iter().filter(|it| is_current(it.engine.store())).for_each(|it| stream::start(self, it));
        databases.iter().map(|it| it.name.clone()).collect()
    }

    /// Whether a database that is not open was dropped or renamed.
    async fn is_gone(&self, server: &Server, name: &str) -> bool {
        if server.config.node.is_none() {
            let file = self.archive.data.join(orrery_drivers::served::file_name(name));
            return server.platform.blocking(|| file.try_exists()).is_ok_and(|exists| !exists);
        }
        // A node's files say nothing: it may have just joined. This asks the cluster's current list.
        server.databases.find(name).await.is_err_and(|it| it.code() == SqlState::INVALID_CATALOG_NAME)
    }

    async fn record_drops(&self, server: &Server, open: &BTreeSet<String>) {
        let closed = {
            let draft = lock(&self.draft);
            let names = draft.current().map(|it| it.0).chain(draft.waiting.keys());
            BTreeSet::from_iter(names.filter(|it| !open.contains(*it)).cloned())
        };
        let mut gone = BTreeSet::new();
        for name in closed {
            if !lock(&self.streaming).contains(&name) && self.is_gone(server, &name).await {
                gone.insert(name);
            }
        }
        if gone.is_empty() {
            return;
        }
        let has_unnoticed = self.has_unnoticed_database(server).await;
        let mut draft = lock(&self.draft);
        draft.waiting.retain(|name, _| !gone.contains(name));
        // A renamed database stays under its old name until it has a base under the new one.
        if has_unnoticed || draft.waiting.keys().any(|it| open.contains(it)) {
            return;
        }
        for (name, all) in &mut draft.databases {
            if let Some(newest) = all.last_mut().filter(|it| it.dropped.is_none() && gone.contains(name)) {
                let ended_at = lock(&self.ended_at).remove(name);
                if ended_at.is_none() {
                    tracing::warn!(
                        database = name,
                        "archive: a database is gone, and its last commits may be missing"
                    );
                }
                newest.dropped = Some(ended_at.unwrap_or_else(now));
                self.changed.notify_one();
            }
        }
    }

    /// Whether a database exists that no stream has seen yet. It may be a renamed one that is being opened.
    async fn has_unnoticed_database(&self, server: &Server) -> bool {
        // If they cannot be listed, none can be opened either.
        for name in server.databases.names().unwrap_or_default() {
            let is_known = {
                let draft = lock(&self.draft);
                draft.waiting.contains_key(&name)
                    || draft.newest(&name).is_some_and(|newest| newest.dropped.is_none())
            };
            // A file that cannot be opened never gets a stream.
            if !is_known && (server.config.node.is_some() || server.databases.find(&name).await.is_ok()) {
                return true;
            }
        }
        false
    }

    async fn keep_cleaning(&self, server: &Server) {
        let mut cleaned = (BTreeSet::new(), Instant::now());
        loop {
            sleep(HEARTBEAT).await;
            if let Some(retention) = self.archive.settings.retention {
                lock(&self.draft).expire(now().saturating_sub(retention));
            }
            let folders = lock(&self.draft).folders();
            let is_idle = self.archive.stored().writer.idle_seconds.is_some();
            let interval = if is_idle { IDLE_CLEANUP_INTERVAL } else { CLEANUP_INTERVAL };
            let is_due = folders != cleaned.0 || cleaned.1.elapsed() >= interval;
            if is_due
                && is_connected(server)
                && self.archive.report(Alert::Retention, SERVER, self.clean().await).is_some()
            {
                cleaned = (folders, Instant::now());
            }
        }
    }

    /// Removes expired generations, and those that were never finished (ARCHIVE4).
    async fn clean(&self) -> Result<()> {
        let objects = &self.archive.objects;
        let found = objects.folders(OBJECTS).await?;
        // In this order, because a folder enters the draft before its name is dropped.
        let open =
            Vec::from_iter(lock(&self.open_folders).iter().filter_map(|it| Some(it.upgrade()?.to_string())));
        let listed = lock(&self.draft).folders();
        self.publish().await?;
        objects.put(MANIFEST_COPY, self.archive.stored().encode()).await?;
        for name in found {
            if is_own_folder(&name) && !open.contains(&name) && !listed.contains(&name) {
                objects.remove_folder(&format!("{OBJECTS}/{name}")).await?;
                tracing::debug!(folder = name, "archive: removed objects that are no longer needed");
            }
        }
        let Some(retention) = self.archive.settings.retention else { return Ok(()) };
        super::timelines::expire_predecessors(&self.archive.timeline, now().saturating_sub(retention)).await
    }
}

/// Whether [`Writer::new_folder`] could have made this name. Nothing else is ever removed.
pub(super) fn is_own_folder(name: &str) -> bool {
    let parts = name.split_once('-').filter(|(time, id)| time.len() == 10 && id.len() == 16);
    parts.is_some_and(|(time, id)| time.parse::<u64>().is_ok() && u64::from_str_radix(id, 16).is_ok())
}
