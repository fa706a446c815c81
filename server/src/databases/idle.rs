//! Closes databases that nobody uses. The next login opens one again. Its file stays locked, so other processes still attach to the server.
//!
//! A cluster's databases stay open to vote, and an archived one to confirm up to when its archive is complete.

use super::{Databases, MAINTENANCE};
use crate::auth::SECOND;
use crate::config::Config;
use crate::database::Database;
use crate::server::Server;
use orrery_base::Result;
use orrery_base::task::lock;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(500);
/// Beyond `max_idle_databases`, a database still stays open for so long: over HTTP, a busy one has no client between two requests.
const IDLE_SECONDS_MIN: u64 = 2;
/// Closing takes turns with opening and creating. With one database a turn, it would never catch up with them.
const BATCH_COUNT: usize = 16;

impl Server {
    /// [`Databases::find`] for a client, who may leave while the database is half open.
    pub(crate) async fn find_database(self: &Arc<Self>, name: &str) -> Result<Arc<Database>> {
        if self.cluster.is_some() {
            return self.databases.find(name).await;
        }
        if let Some(database) = lock(&self.databases.open).get(name) {
            return Ok(database.clone());
        }
        let (server, name) = (self.clone(), name.to_owned());
        self.platform.to_its_end(async move { server.databases.find(&name).await }).await
    }

    pub(crate) async fn keep_closing_idle_databases(self: Arc<Self>) {
        let mut commit_counts = BTreeMap::new();
        while self.databases.can_close_idle() {
            self.platform.sleep(PAUSE).await;
            for batch in self.databases.due(&self.loaded().config, &mut commit_counts).chunks(BATCH_COUNT) {
                let (server, batch) = (self.clone(), batch.to_vec());
                // It fails only while the server stops.
                drop(
                    self.platform.to_its_end(async move { server.databases.close_batch(batch).await }).await,
                );
            }
        }
    }
}

impl Databases {
    /// The names of those that were closed for being idle.
    pub(crate) fn idle_names(&self) -> Vec<String> {
        lock(&self.idle).keys().cloned().collect()
    }

    fn can_close_idle(&self) -> bool {
        self.replicated.is_none() && !self.storage.is_archived()
    }

    /// How many a start leaves open.
    pub(super) fn open_count_at_start(&self, config: &Config) -> usize {
        if self.can_close_idle() && config.idle_database_seconds > 0 {
            config.max_idle_databases
        } else {
            usize::MAX
        }
    }

    /// Those to close, with the times of their last use. Background work, such as building an index, is a use.
    fn due(&self, config: &Config, commit_counts: &mut BTreeMap<String, u64>) -> Vec<(String, u64)> {
        let (before, mut unused) = (std::mem::take(commit_counts), Vec::new());
        for database in
            self.all().into_iter().filter(|it| config.idle_database_seconds > 0 && Arc::strong_count(it) == 2)
        {
            let stats = database.engine.stats();
            if stats.snapshot_count > 0
                || database.engine.store().scrubber().scrub_state() != orrery_store::ScrubState::Done
                || before.get(&database.name).is_some_and(|it| *it != stats.commit_count)
            {
                database.touch();
            }
            commit_counts.insert(database.name.clone(), stats.commit_count);
            unused.push((database.name.clone(), database.used_at.load(Ordering::Relaxed)));
        }
        unused.sort_by_key(|it| std::cmp::Reverse(it.1));
        let is_due = |(place, (_, used_at)): &(usize, (String, u64))| {
            let seconds = used_at.abs_diff(self.platform.now()) / SECOND;
            seconds >= config.idle_database_seconds
                || *place >= config.max_idle_databases && seconds >= IDLE_SECONDS_MIN
        };
        unused.into_iter().enumerate().filter(is_due).map(|it| it.1).collect()
    }

    async fn close_batch(&self, batch: Vec<(String, u64)>) -> Result<()> {
        let _changing = self.begin_change().await?;
        for (database, used_at) in batch {
            if let Err(error) = self.close_idle(&database, used_at).await {
                tracing::warn!(database, %error, "could not close an idle database");
            }
        }
        Ok(())
    }

    async fn close_idle(&self, name: &str, used_at: u64) -> Result<()> {
        let database = {
            // Clients get it only under this lock, and hold it from the start of their login.
            let mut open = lock(&self.open);
            let is_unused = |it: &Arc<Database>| {
                Arc::strong_count(it) == 1 && it.used_at.load(Ordering::Relaxed) == used_at
            };
            if open.get(name).is_some_and(is_unused) { open.remove(name) } else { None }
        };
        let Some(database) = database else { return Ok(()) };
        if !self.release(&database).await {
            database.touch();
            lock(&self.open).insert(name.to_owned(), database);
            return Ok(());
        }
        self.publish(name, None);
        // This keeps its statement log. What fails here, closing says.
        drop(database.runner().run(database.engine.checkpoint()).await);
        self.close_and_lock(database).await
    }

    /// At a stop: a backup of the stopped directory takes its roles from the files' copies, and must not get old passwords.
    pub(super) async fn update_idle_copies(&self) {
        for name in self.roles.idle_with_stale_copies() {
            let update = async {
                let database = self.find_while_changing(&name).await?;
                self.publish(&name, None);
                self.roles.disconnect(&name);
                database.close().await
            };
            if let Err(error) = update.await {
                tracing::warn!(database = name, %error, "could not update an idle database's copies of roles");
            }
        }
    }

    /// Whether a database without clients may be closed. If so, it no longer follows the list of roles.
    pub(super) async fn release(&self, database: &Database) -> bool {
        database.name != MAINTENANCE
            && database.is_writable()
            && database.engine.store().scrubber().scrub_state() == orrery_store::ScrubState::Done
            && database.engine.store().prepared_transactions().is_empty()
            && self.roles.release(database).await.unwrap_or(false)
    }

    pub(super) async fn close_and_lock(&self, database: Arc<Database>) -> Result<()> {
        let name = database.name.clone();
        let closed = self.close_file(database).await;
        // Opening a file that somebody has removed would make an empty one.
        let open = || self.storage.size(&name).map(|_| self.storage.open(&name)).transpose();
        let disk = self.platform.blocking(open)?;
        tracing::debug!(database = name, "closed an idle database");
        lock(&self.idle).extend(disk.map(|it| (name, it)));
        closed
    }
}
