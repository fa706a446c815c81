//! Continuous backup of all databases and roles of a server, to a directory or a bucket (`docs/operating/backup.md`).
//!
//! The archive is immutable objects and one [`manifest`] that lists them. A server first becomes the archive's
//! writer ([`lease`], [`writer`]). Then a [`stream`] for each open database uploads its bases and its log.
//!
//! - ARCHIVE1: an object is durable before a manifest lists it, and no name is used for two contents. So the
//!   archive can be restored after a kill at any request.
//! - ARCHIVE2: the manifest is replaced by compare-and-swap. A writer that loses one stops.
//! - ARCHIVE3: a store retains its log after the position in the stored manifest, within limits. No commit waits
//!   for the archive.
//! - ARCHIVE4: an object is deleted only if it was found before a manifest was stored that does not list it.
//!
//! Like `system`, this module uses tokio and files directly.

mod erasures;
mod health;
mod lease;
mod legacy;
mod manifest;
mod objects;
mod replay;
mod restore;
mod settings;
mod shard_loader;
mod shipper;
mod stream;
mod timelines;
mod trial;
mod writer;

pub use restore::{Restored, Selection, describe, is_archive, restore};
pub(crate) use shard_loader::load_restored_shards;
pub(crate) use stream::Attachment;

use crate::config::Config;
use crate::database::Database;
use crate::platform::Platform;
use crate::server::Server;
use crate::system::Tokio;
use health::Health;
use objects::Objects;
use orrery_base::Result;
use orrery_base::codec::Bytes;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_drivers::wall_clock as now;
use orrery_types::civil::{Civil, civil_from_days, days_from_civil};
use orrerydb::DirectoryKeys;
use serde::{Deserialize, Serialize};
use settings::Settings;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use writer::Writer;

/// Versions of the list of roles that wait in memory. Beyond that, the newest replaces the one before it.
const ROLE_VERSION_COUNT_MAX: usize = 256;
/// How long a stopping server waits for each step of the archive.
const STOP_TIME: Duration = Duration::from_secs(2);
/// How long a request is repeated before it is an alert. Its caller tries again after that.
const RETRY_TIMEOUT: Duration = Duration::from_secs(4);

/// A server's archiver.
pub(crate) struct Archive {
    settings: Settings,
    objects: Arc<dyn Objects>,
    /// The same below the encryption.
    timeline: Arc<timelines::TimelineObjects>,
    /// The server's data directory.
    data: PathBuf,
    keys: DirectoryKeys,
    health: Mutex<Health>,
    /// The versions of the roles' file that are not uploaded yet. An empty one means that there is no such file.
    role_versions: Mutex<Vec<(Micros, Bytes)>>,
    writer: Mutex<Weak<Writer>>,
}

/// A node's answer to [`Archive::upload_end`].
#[derive(Deserialize, Serialize)]
pub(crate) struct EndReceipt {
    pub(crate) archive_id: String,
    pub(crate) is_writer: bool,
}

impl Archive {
    /// Makes no request, so a server starts while its bucket is down. Errors: F0000.
    pub(crate) fn new(config: &Config, data: &Path, keys: &DirectoryKeys) -> Result<Option<Arc<Archive>>> {
        let Some(settings) = Settings::of(config)? else { return Ok(None) };
        let timeline = timelines::TimelineObjects::new(
            objects::open(&settings.location, RETRY_TIMEOUT)?,
            timelines::FIRST,
        );
        Ok(Some(Arc::new(Archive {
            objects: Arc::new(objects::Encrypted {
                inner: timeline.clone(),
                credentials: keys.credentials.clone(),
                keys: Some(keys.clone()),
            }),
            timeline,
            keys: keys.clone(),
            settings,
            data: data.to_owned(),
            health: Mutex::new(Health::new()),
            role_versions: Mutex::default(),
            writer: Mutex::default(),
        })))
    }

    /// Archives the server's databases from now on. `roles` is the roles' file.
    pub(crate) fn start(self: &Arc<Self>, server: &Arc<Server>, roles: Option<Vec<u8>>) {
        server.archive.get_or_init(|| self.clone());
        // A node has its roles in its databases.
        self.record_roles(&roles.filter(|_| server.config.node.is_none()).unwrap_or_default());
        trial::remove_scratch(&self.data);
        tokio::spawn(self.clone().watch_lag());
        tokio::spawn(lease::run(self.clone(), server.clone()));
    }

    /// Makes sure that each database has a stream to flush it, also if the server or the database is brand new.
    pub(crate) async fn prepare_to_stop(&self, server: &Server) {
        let has_started = || !lock(&self.health).is_starting() || !lease::is_connected(server);
        server.platform.within(STOP_TIME, server.platform.until(has_started)).await;
        let Some(writer) = lock(&self.writer).upgrade() else { return };
        let (time, open) = (now(), writer.start_streams(server));
        if server.config.node.is_some() && lease::is_connected(server) {
            // Only a node that still hears its cluster can tell up to when the archive is complete.
            writer.hurry.send_replace(());
            let is_archived =
                |name: &String| lock(&writer.draft).newest(name).is_some_and(|it| it.through >= time);
            server.platform.within(STOP_TIME, server.platform.until(|| open.iter().all(is_archived))).await;
        }
    }

    /// Uploads the last commits of a database that its cluster is about to drop or rename, if this node is the writer.
    /// Returns `None` if it does not stand by either.
    pub(crate) async fn upload_end(&self, server: &Server, database: &Database) -> Option<EndReceipt> {
        let stored = self.stored();
        let writer = lock(&self.writer).upgrade();
        match &writer {
            Some(writer) => stream::upload_end(writer, database).await,
            None if stored.writer.groups.is_disjoint(&lease::groups_of(server)) => return None,
            None => {}
        }
        Some(EndReceipt { archive_id: stored.id.clone(), is_writer: writer.is_some() })
    }

    /// Gives up the lease, after the databases were closed.
    pub(crate) async fn stop(&self) {
        let Some(writer) = lock(&self.writer).upgrade() else { return };
        lock(&writer.draft).writer.has_stopped = true;
        match tokio::time::timeout(STOP_TIME, writer.publish()).await {
            Ok(published) => crate::best_effort::best_effort("store the archive's last manifest", published),
            Err(_) => tracing::warn!("the archive's last manifest was not stored in time"),
        }
    }

    /// Reports that the roles' file was replaced.
    pub(crate) fn record_roles(&self, bytes: &[u8]) {
        let mut versions = lock(&self.role_versions);
        versions.truncate(ROLE_VERSION_COUNT_MAX - 1);
        versions.push((now(), Bytes(bytes.into())));
    }

    /// When the keys last changed. What is older is uploaded again, so that the current keys restore the newest state.
    fn keys_changed_at(&self) -> Micros {
        let time = self.keys.changed_at().and_then(|it| it.duration_since(std::time::UNIX_EPOCH).ok());
        time.map(|it| it.as_micros() as Micros).filter(|it| *it <= now()).unwrap_or(0)
    }
}

fn random() -> u64 {
    u64::from_le_bytes((&Tokio as &dyn Platform).random())
}

fn random_id() -> String {
    format!("{:016x}", random())
}

/// Formats a time as `--to` takes it.
fn time_text(time: Micros) -> String {
    let seconds = time / 1_000_000;
    let epoch = days_from_civil(Civil { year: 1970, month: 1, day: 1 });
    let Civil { year, month, day } = civil_from_days(epoch + (seconds / 86_400) as i64);
    let (hour, minute, second) = (seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}.{:06}+00", time % 1_000_000)
}

fn task_failed(error: tokio::task::JoinError) -> orrery_base::Error {
    orrery_base::Error::internal(format!("a task of the archive has failed: {error}"))
}
