//! Who may write an archive. The writer stores the manifest at least every two seconds, and another server takes
//! over only after it has seen no change for [`LEASE_TIME`]. Safety does not depend on that time (ARCHIVE2).
//!
//! A writer with nothing to archive says in the manifest that it will be silent for longer. The others then look as seldom, and
//! wait that much more, unless they have commits themselves that should have woken it.
//!
//! Nodes of the writer's cluster stand by. Any other server needs the archive's id in its data directory, so that
//! one that starts on an empty disk does not bury the backup. And once it has seen another writer at work it never
//! takes over, so that a copy of the directory does not get the archive while the original restarts. A restored server writes a
//! timeline of its own.

use super::health::{Alert, SERVER};
use super::manifest::{FORMAT, MANIFEST, MANIFEST_COPY, Manifest, OBJECTS, WriterInfo, unusable_manifest};
use super::objects::{Version, is_bucket, write_file};
use super::timelines::{self, TIMELINE_FILE};
use super::writer::{SCAN_PAUSE, Writer, is_own_folder};
use super::{Archive, now, random_id};
use crate::server::Server;
use crate::system::failed;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_drivers::files::if_found;
use orrery_store::Store;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

pub(super) const LEASE_TIME: Duration = Duration::from_secs(6);
/// The file of a data directory that has the id of its archive.
const ID_FILE: &str = "archive.id";
/// No object has this ETag or generation.
const NO_VERSION: &str = "1";

struct Candidate {
    archive: Arc<Archive>,
    server: Arc<Server>,
    place: String,
    /// The manifest's version, and when it was first seen.
    seen: Option<(Version, Instant)>,
    has_met_writer: bool,
    has_timeline: bool,
    first_refusal: Option<Instant>,
    /// When the manifest was last read, if that has not failed.
    last_look: Option<Instant>,
    /// Since when this node has had commits that the manifest lacks.
    ahead_since: Option<Instant>,
}

/// Writes the archive whenever this server may.
pub(super) async fn run(archive: Arc<Archive>, server: Arc<Server>) {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    let place = boot
        .and_then(|boot| Ok(format!("{}/{}", boot.trim(), orrery_drivers::served::identity(&archive.data)?)));
    let place = place.unwrap_or_else(|_| random_id());
    let mut candidate = Candidate {
        archive: archive.clone(),
        server: server.clone(),
        place,
        seen: None,
        has_met_writer: false,
        has_timeline: false,
        first_refusal: None,
        last_look: None,
        ahead_since: None,
    };
    while !server.is_stopping.load(Ordering::SeqCst) {
        // A timeline that began now would lack a database, and its retention could remove what is being loaded.
        while !is_connected(&server) || super::shard_loader::is_restoring(&server).await {
            tokio::time::sleep(SCAN_PAUSE).await;
        }
        if candidate.may_rest() {
            tokio::time::sleep(archive.settings.interval).await;
            continue;
        }
        let outcome = archive.report(Alert::Storage, SERVER, candidate.try_to_acquire().await);
        candidate.last_look = matches!(outcome, Some(None)).then(Instant::now);
        if let Some(Some(writer)) = outcome {
            *lock(&archive.writer) = Arc::downgrade(&writer);
            archive.clear(Alert::SecondWriter, SERVER);
            archive.set_state("writing");
            writer.run(&server).await;
            tracing::warn!("archive: another server has become the writer");
            archive.forget_alerts(SERVER);
            candidate.has_met_writer = true;
            continue;
        }
        tokio::time::sleep(archive.settings.interval).await;
    }
}

/// Whether the server gets new commits. A node that is cut off leaves the archive to another.
pub(super) fn is_connected(server: &Server) -> bool {
    server.config.node.is_none() || server.databases.all().iter().any(|it| is_current(it.engine.store()))
}

/// False for a member of a group that has no data yet or no leader, and for a node's file outside its cluster.
pub(super) fn is_current(store: &Arc<Store>) -> bool {
    store.refuse_if_read_only().is_ok()
        && store.member().map(|it| it.status()).is_none_or(|it| it.applied_index > 0 && it.leader.is_some())
}

/// The ids of the Raft groups that the server is a current member of.
pub(super) fn groups_of(server: &Server) -> BTreeSet<u64> {
    let stores = server.databases.all().into_iter().map(|it| it.engine.store().clone());
    stores.filter(|it| it.member().is_some() && is_current(it)).map(|it| it.log_id()).collect()
}

impl Candidate {
    /// Whether the next look at the manifest can wait, because nothing is expected to happen.
    fn may_rest(&mut self) -> bool {
        let stored = self.archive.stored();
        let is_ahead = self.is_ahead_of(&stored);
        self.ahead_since = is_ahead.then(|| self.ahead_since.unwrap_or_else(Instant::now));
        let Some(idle_pause) = self.archive.settings.idle_pause else { return false };
        let is_peer = !stored.writer.groups.is_disjoint(&groups_of(&self.server));
        let shares_idleness = is_peer && stored.writer.idle_seconds.is_some() && !is_ahead;
        if shares_idleness {
            self.archive.set_unchanged_through(stored.current().map(|(name, _)| (name.clone(), now())));
        }
        let stays_refused =
            stored.id.is_empty() && self.first_refusal.is_some_and(|time| time.elapsed() >= idle_pause);
        (shares_idleness || stays_refused) && self.last_look.is_some_and(|time| time.elapsed() < idle_pause)
    }

    /// Whether this node has applied entries of a log that the manifest lacks. It cannot tell that of shards.
    fn is_ahead_of(&self, manifest: &Manifest) -> bool {
        self.server.databases.all().iter().any(|database| {
            let archived = manifest.newest(&database.name).map_or(0, |newest| newest.end.index);
            database.engine.store().member().is_some_and(|member| member.status().applied_index > archived)
        })
    }

    /// Whether the writer has been silent for too long. Its manifest has been the same since `seen`.
    fn has_lease_ended(&self, manifest: &Manifest, seen: Instant, is_peer: bool) -> bool {
        let silence_max = manifest.writer.idle_time() + LEASE_TIME;
        let should_have_woken = is_peer && self.ahead_since.is_some_and(|time| time.elapsed() >= LEASE_TIME);
        // After a reboot, most of that time has passed already.
        let is_overdue = now() > manifest.end() + silence_max.as_micros() as u64;
        seen.elapsed() >= if should_have_woken || is_overdue { LEASE_TIME } else { silence_max }
    }

    async fn try_to_acquire(&mut self) -> Result<Option<Arc<Writer>>> {
        self.find_timeline().await?;
        let objects = self.archive.objects.clone();
        let (mut manifest, version) = match Manifest::read(&*objects).await? {
            Some((manifest, version)) if self.may_take_over(&manifest, &version) => (manifest, Some(version)),
            Some(_) => return Ok(None),
            // A new manifest would have them all deleted.
            None if objects.folders(OBJECTS).await?.iter().any(|it| is_own_folder(it)) => {
                return objects
                    .get(MANIFEST)
                    .await?
                    .map(|_| None)
                    .ok_or_else(|| unusable_manifest("missing"));
            }
            None => (
                Manifest {
                    format: FORMAT,
                    id: random_id(),
                    created: orrery_drivers::wall_clock(),
                    ..Manifest::default()
                },
                None,
            ),
        };
        let (config, data) = (&self.server.config, self.archive.data.display());
        manifest.writer = WriterInfo {
            session: random_id(),
            place: self.place.clone(),
            name: config
                .node
                .map_or_else(|| format!("the server of {data}"), |it| format!("node {it} in {data}")),
            default_database: config.database.clone(),
            groups: groups_of(&self.server),
            has_stopped: false,
            idle_seconds: None,
        };
        let Some(version) = objects.swap(MANIFEST, version, manifest.encode()).await? else {
            return Ok(None);
        };
        self.remember(&manifest.id);
        // Some services allow one write a second to a name, so the test of conditions writes to another.
        let is_fenced = !is_bucket(&self.archive.settings.location)
            || objects.swap(MANIFEST_COPY, Some(NO_VERSION.to_owned()), manifest.encode()).await?.is_none();
        if !is_fenced {
            let message =
                "the storage ignores conditional writes, so a second writer could damage the archive";
            self.archive.raise(Alert::Unfenced, SERVER, message);
        }
        Ok(Some(Writer::new(self.archive.clone(), manifest, version)))
    }

    /// A restored directory names its timeline. The other nodes of a restored cluster find it by their groups.
    async fn find_timeline(&mut self) -> Result<()> {
        let file = self.archive.data.join(TIMELINE_FILE);
        if self.has_timeline
            || self.server.config.node.is_none() && !self.server.platform.blocking(|| file.exists())
        {
            return Ok(());
        }
        let all = timelines::list(&self.archive.timeline.root).await?.readable;
        // Without the first timeline's manifest, the caller makes a new archive or reports the damage.
        let Some(first) = all.first().filter(|timeline| timeline.name == timelines::FIRST) else {
            return Ok(());
        };
        let saved = self
            .server
            .platform
            .blocking(|| if_found(std::fs::read_to_string(&file)))
            .map_err(failed(format!("read {}", file.display())))?;
        let groups = groups_of(&self.server);
        let of_cluster = all.iter().rfind(|timeline| !timeline.manifest.writer.groups.is_disjoint(&groups));
        let of_directory =
            saved.as_ref().and_then(|text| text.strip_prefix(&first.manifest.id)).map(str::trim);
        let Some(name) = of_cluster.map(|timeline| timeline.name.as_str()).or(of_directory) else {
            return Ok(());
        };
        if name != timelines::FIRST {
            if of_directory != Some(name) {
                let text = format!("{} {name}", first.manifest.id);
                self.server
                    .platform
                    .blocking(|| write_file(&file, text.as_bytes()))
                    .map_err(failed(format!("write {}", file.display())))?;
            }
            tracing::info!(
                timeline = name,
                "archive: this server was restored, and has a timeline of its own"
            );
            self.archive.timeline.switch_to(name);
            self.seen = None;
            self.has_met_writer = false;
        }
        self.has_timeline = true;
        Ok(())
    }

    fn may_take_over(&mut self, manifest: &Manifest, version: &Version) -> bool {
        let (archive, writer, databases) = (&self.archive, &manifest.writer, self.server.databases.all());
        // This process has the lock on the data directory, so an earlier one in the same place is dead.
        let is_own = writer.place == self.place;
        self.has_met_writer |= self.seen.take_if(|it| it.0 != *version).is_some() && !is_own;
        let since = self.seen.get_or_insert_with(|| (version.clone(), Instant::now())).1;
        let is_peer = !writer.groups.is_disjoint(&groups_of(&self.server));
        let is_related = manifest.databases.is_empty() && manifest.successor.is_none()
            || self.has_id(&manifest.id)
            || databases.iter().any(|it| {
                manifest.newest(&it.name).is_some_and(|newest| newest.end.log == it.engine.store().log_id())
            });
        if !is_peer && (self.has_met_writer || !is_related) {
            // In a cluster that was just restored, the node with the data is about to take the archive over.
            let waited = self.first_refusal.get_or_insert_with(Instant::now).elapsed();
            if self.server.config.node.is_some() && !self.has_met_writer && waited < 2 * LEASE_TIME {
                return false;
            }
            let name = &writer.name;
            let message = match self.has_met_writer {
                true => format!(
                    "a second writer is refused: {name} writes this archive. Give this server another --archive"
                ),
                false => format!(
                    "this is the archive of other data, last written by {name}. Restore from it, or give another --archive"
                ),
            };
            archive.set_state("refused");
            archive.set_stored(Manifest::default());
            archive.raise(Alert::SecondWriter, SERVER, &message);
            databases.iter().for_each(|it| it.engine.store().release_log());
            return false;
        }
        archive.set_stored(manifest.clone());
        if is_own || writer.has_stopped || self.has_lease_ended(manifest, since, is_peer) {
            return true;
        }
        if is_peer {
            archive.set_state("standby");
            archive.clear(Alert::SecondWriter, SERVER);
            self.remember(&manifest.id);
            for database in &databases {
                manifest
                    .newest(&database.name)
                    .inspect(|it| database.engine.store().retain_log_after(it.end));
            }
        }
        false
    }

    fn has_id(&self, id: &str) -> bool {
        self.server
            .platform
            .blocking(|| std::fs::read_to_string(self.archive.data.join(ID_FILE)))
            .is_ok_and(|it| it.trim() == id)
    }

    /// A full disk must not stop the backup: the ids of the databases' logs also show whose archive it is.
    fn remember(&self, id: &str) {
        if !self.has_id(id) {
            drop(
                self.server.platform.blocking(|| write_file(&self.archive.data.join(ID_FILE), id.as_bytes())),
            );
        }
    }
}
