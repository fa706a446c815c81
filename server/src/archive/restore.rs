//! Point-in-time recovery of a server's databases and roles. It only reads the archive.

use super::erasures;
use super::lease::LEASE_TIME;
use super::manifest::{Generation, MANIFEST, MANIFEST_COPY, Manifest, OBJECTS, lacks, unusable_manifest};
use super::objects::{self, Objects, is_bucket, make_folder, write_file};
use super::replay::{DrivenStore, Replayed};
use super::shard_loader::ShardSource;
use super::timelines::{self, Listing, TIMELINE_FILE, Timeline, TimelineObjects};
use super::{legacy, now, time_text};
use crate::databases::MAINTENANCE;
use crate::databases::registry::{self, Record};
use crate::system::failed;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, ReadMode, Transaction};
use orrery_base::time::Micros;
use orrery_base::{Result, Timestamp};
use orrery_cipher::Keyring;
use orrery_drivers::files::sync_dir;
use orrery_drivers::served;
use orrery_store::sharded::ShardSample;
use orrery_store::{ErasedRows, TxnOptions};
use orrery_types::catalog::trees::SERVER_MARK;
use orrerydb::Key;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a request is repeated. A restore may make hundreds of thousands, and ends with the first that fails.
pub(super) const RETRY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(180);

/// Databases that were restored into a scratch directory.
#[derive(Default)]
pub struct Restored {
    pub files: Vec<PathBuf>,
    /// The time of the last commit in any of them.
    pub last_commit: Micros,
    /// Which timeline it is from, if the archive has several.
    pub timeline: Option<String>,
    /// Databases that existed, and had no base yet.
    pub left_out: Vec<String>,
    /// Databases whose shards a cluster is to load.
    pub awaiting_shards: Vec<String>,
    /// Rows of that time that were erased later.
    pub erased_row_count: u64,
    /// The later timelines whose erasures were not applied, because they were written beside this one.
    pub other_erasures: BTreeSet<String>,
    /// The other files of a data directory, if the whole server was restored.
    server_files: Vec<(&'static str, Vec<u8>)>,
}

/// Which databases to restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Selection<'a> {
    All,
    /// All, for a new cluster: the rows of shards stay in the archive until that loads them.
    AllForCluster,
    /// The one that the server's `--database` names.
    Default,
    Named(&'a str),
}

impl Selection<'_> {
    fn is_whole_server(self) -> bool {
        matches!(self, Selection::All | Selection::AllForCluster)
    }
}

/// Whether a location is a bucket, or a directory with an archive's files.
pub fn is_archive(location: &Path) -> bool {
    let has_manifest = [MANIFEST, MANIFEST_COPY].iter().any(|it| location.join(it).is_file());
    is_bucket(location) || has_manifest && location.join(OBJECTS).is_dir() || legacy::is_archive(location)
}

/// Makes plain databases in the empty directory `scratch`, of all that was committed until a time, or of all there
/// is. Errors: 22023 for a time or a database that the archive does not have; XX001; the storage's and the disk's.
pub fn restore(
    location: &Path,
    until: Option<Micros>,
    selection: Selection<'_>,
    scratch: &Path,
    timeline: Option<&str>,
    keys: &[Key],
) -> Result<Restored> {
    block_on(async {
        let credentials = Key::credentials_of_all(keys);
        let keyring = credentials.as_ref().map(|it| Arc::new(Keyring::create(it)));
        let root = objects::open(location, RETRY_TIMEOUT)?;
        let objects_of = |name: &str| -> Arc<dyn Objects> {
            Arc::new(objects::Encrypted {
                inner: TimelineObjects::new(root.clone(), name),
                credentials: credentials.clone(),
                keys: None,
            })
        };
        let Listing { readable: all, damaged } = timelines::list(&root).await?;
        // To pass over a damaged timeline could be to restore the wrong one.
        if let Some((name, error)) =
            damaged.into_iter().find(|(name, _)| timeline.is_none_or(|wanted| wanted == name))
        {
            return Err(error.with_detail(format!("It is that of timeline {name}.")));
        }
        let timeline = find_timeline(&all, timeline, selection, until)?;
        let timeline_name = timeline.map_or(timelines::FIRST, |timeline| &timeline.name);
        let objects = objects_of(timeline_name);
        let manifest = manifest_through(&*objects, until).await?;
        let end = until.map_or(Timestamp::MAX, |it| {
            Timestamp(Timestamp::from_micros(it.min(Timestamp::LATEST.micros()) + 1).0 - 1)
        });
        match manifest.begin() {
            Some(begin) if until.is_none_or(|it| it >= begin) => {}
            _ if legacy::is_archive(location) => {
                if !keys.is_empty() {
                    return Err(orrery_cipher::not_encrypted("the archive"));
                }
                let name = if let Selection::Named(name) = selection { name } else { MAINTENANCE };
                let file = scratch.join(served::file_name(name));
                let last_commit = legacy::restore(location, end, &file).await?;
                return Ok(Restored { files: vec![file], last_commit, ..Restored::default() });
            }
            Some(begin) => return Err(lacks(&format!("begins after that time, at {}", time_text(begin)))),
            None => return Err(lacks("has no base yet")),
        }
        let generations = selected_generations(&manifest, selection, until)?;
        let mut restored = Restored {
            timeline: timeline.filter(|_| all.len() > 1).map(|timeline| timeline.name.clone()),
            ..Restored::default()
        };
        if selection.is_whole_server() {
            let waiting = manifest.waiting_at(until.unwrap_or(Micros::MAX)).into_iter();
            restored.left_out.extend(waiting.filter(|name| generations.iter().all(|it| it.0 != name)));
            let archive_id = all.first().map_or(&manifest.id, |first| &first.manifest.id);
            restored
                .server_files
                .push((TIMELINE_FILE, format!("{archive_id} {}", timelines::new_name()).into_bytes()));
            restored
                .server_files
                .extend(roles_at(&*objects, &manifest, until).await?.map(|it| (served::ROLES_FILE, it)));
        }
        for (name, generation) in generations {
            let file = scratch.join(served::file_name(name));
            let target = DrivenStore::create(&file, keyring.clone().map(Into::into)).await?;
            let leaves_shards = selection == Selection::AllForCluster && generation.has_shards;
            let sample = if leaves_shards { ShardSample::Nothing } else { ShardSample::All };
            let replayed = target.replay(&objects, generation, end, sample).await?;
            let last_commit = replayed.last_commit;
            restored.last_commit = restored.last_commit.max(last_commit.micros());
            if selection.is_whole_server() {
                let roles = roles_of_cluster(&target, generation.end.log).await?;
                restored.server_files.extend(roles.map(|it| (served::ROLES_FILE, it)));
            }
            let mut erased = erasures::of_generation(&*objects, &manifest, generation).await?;
            if let Some(own) = timeline.filter(|_| generation.dropped.is_none()) {
                erased.extend(restored.erasures_of_successors(own, &all, name, &objects_of).await?);
            }
            if leaves_shards && replayed.has_sharded_trees {
                let origin = Origin { location, timeline: timeline_name, generation };
                leave_shards(&target, origin, replayed, std::mem::take(&mut erased)).await?;
                restored.awaiting_shards.push(name.clone());
            }
            restored.erased_row_count += erasures::apply_and_close(target, erased, last_commit).await?;
            restored.files.push(file);
        }
        for (name, bytes) in restored.server_files.iter_mut().filter(|it| it.0 == served::ROLES_FILE) {
            keyring.iter().for_each(|it| *bytes = it.envelope(name, bytes));
        }
        Ok(restored)
    })
}

/// Where a generation is.
struct Origin<'a> {
    location: &'a Path,
    timeline: &'a str,
    generation: &'a Generation,
}

/// Records in a restored database what a cluster needs to load its shards.
async fn leave_shards(
    target: &DrivenStore,
    Origin { location, timeline, generation }: Origin<'_>,
    Replayed { last_commit, until, shard_object_count, .. }: Replayed,
    erasures: Vec<ErasedRows>,
) -> Result<()> {
    // The nodes may run in other folders.
    let location = match is_bucket(location) {
        true => location.to_owned(),
        false => std::path::absolute(location).map_err(failed("find the archive's directory"))?,
    };
    let source = ShardSource {
        location: location.to_string_lossy().into_owned(),
        timeline: timeline.to_owned(),
        generation: generation.id.clone(),
        until,
        erasures,
        last_commit,
    };
    let txn = target.store.begin(TxnOptions::default())?;
    let record = move |cx, _| async move {
        txn.record_pending_restore(&source.to_bytes(), shard_object_count)?;
        txn.commit(&cx).await.map(drop)
    };
    target.run(record).await
}

/// Errors: 22023.
fn selected_generations<'a>(
    manifest: &'a Manifest,
    selection: Selection<'_>,
    until: Option<Micros>,
) -> Result<Vec<(&'a String, &'a Generation)>> {
    let is_selected = |name: &&String| match selection {
        Selection::All | Selection::AllForCluster => true,
        Selection::Default => **name == manifest.writer.default_database,
        Selection::Named(only) => *name == only,
    };
    let mut generations = Vec::new();

    for name in manifest.databases.keys().filter(is_selected) {
        let generation = match until {
            Some(time) => manifest.generation_at(name, time)?,
            // Who names a dropped database wants its last state.
            None => manifest.newest(name).filter(|it| it.dropped.is_none() || !selection.is_whole_server()),
        };
        generations.extend(generation.map(|it| (name, it)));
    }
    if generations.is_empty() {
        return Err(lacks("has no such database at that time").with_hint("--list shows what it has."));
    }
    Ok(generations)
}

/// Lists the generations of an archive, one on a line. Errors: XX001, the storage's.
pub fn describe(location: &Path) -> Result<Vec<String>> {
    let Listing { readable: all, damaged } =
        block_on(async { timelines::list(&objects::open(location, RETRY_TIMEOUT)?).await })?;
    if let ([], [(_, error), ..]) = (&all[..], &damaged[..]) {
        return Err(error.clone());
    }
    let mut lines = legacy::describe(location);
    for Timeline { name, manifest, .. } in &all {
        if all.len() + damaged.len() > 1 {
            lines.push(format!("timeline {name}, written by {}:", manifest.writer.name));
        }
        describe_generations(manifest, &mut lines);
    }
    lines.extend(damaged.iter().map(|(name, error)| format!("timeline {name}: {}", error.message())));
    if lines.is_empty() { Err(lacks("has no base yet")) } else { Ok(lines) }
}

/// Errors: 22023.
fn find_timeline<'a>(
    all: &'a [Timeline],
    name: Option<&str>,
    selection: Selection<'_>,
    until: Option<Micros>,
) -> Result<Option<&'a Timeline>> {
    if let Some(name) = name {
        let named = all.iter().find(|timeline| timeline.name == name);
        return named
            .map(Some)
            .ok_or_else(|| lacks("has no such timeline").with_hint("--list shows what it has."));
    }
    let all = timelines::since_last_expiry(all);
    let has_selection = |timeline: &&Timeline| match selection {
        Selection::Named(database) => timeline.manifest.databases.contains_key(database),
        Selection::All | Selection::AllForCluster | Selection::Default => true,
    };
    // If none fits, the oldest one tells the user why.
    let oldest = all.iter().find(|timeline| timeline.manifest.begin().is_some());
    Ok(timelines::choose(all.iter().filter(has_selection), until)?.or(oldest))
}

fn describe_generations(manifest: &Manifest, lines: &mut Vec<String>) {
    for (name, all) in &manifest.databases {
        for (place, it) in all.iter().enumerate() {
            let remark = match all.get(place + 1) {
                _ if it.dropped.is_some() => ", then dropped or renamed",
                Some(next) if next.from > it.through => ", then a gap",
                _ => "",
            };
            let (from, through) = (time_text(it.from.max(manifest.retained_from)), time_text(it.through));
            lines.push(format!(
                "{name}: from {from} to {through}, {} bytes{remark}",
                it.base.bytes + it.log_bytes()
            ));
        }
    }
    lines.extend(manifest.waiting.keys().map(|name| format!("{name}: waits for a base")));
}

impl Restored {
    /// The erasures in a database that the timelines after a restored one have made.
    async fn erasures_of_successors(
        &mut self,
        own: &Timeline,
        all: &[Timeline],
        database: &str,
        objects_of: &impl Fn(&str) -> Arc<dyn Objects>,
    ) -> Result<Vec<ErasedRows>> {
        let mut erased = Vec::new();
        for later in all.iter().filter(|later| own.name < later.name) {
            let generations = later.manifest.databases.get(database);
            let Some(first) = generations.and_then(|generations| generations.first()) else { continue };
            // What a test copy erases beside its original is not erased from that.
            if later.succeeds(own) {
                erased.extend(
                    erasures::of_generation(&*objects_of(&later.name), &later.manifest, first).await?,
                );
            } else if !later.manifest.erasures.is_empty() {
                self.other_erasures.insert(later.name.clone());
            }
        }
        Ok(erased)
    }

    /// Whether [`Restored::move_into`] applies: this is a whole server, and no server has used the directory.
    pub fn can_become(&self, data: &Path) -> bool {
        let is_free = |file: &PathBuf| {
            !orrery_drivers::files::log_dir_of(&data.join(file.file_name().unwrap_or_default())).exists()
        };
        !self.server_files.is_empty()
            && !data.join(served::ROLES_FILE).exists()
            && served::database_names(data).unwrap_or_default().is_empty()
            && self.files.iter().all(is_free)
    }

    /// Makes `data` the server's data directory, with its roles, and with the right to continue the archive.
    /// Errors: the disk's; also if a server has the directory.
    pub fn move_into(&self, data: &Path) -> Result<()> {
        let moved = make_folder(data).and_then(|()| {
            let directory = std::fs::File::open(data)?;
            directory.try_lock()?;
            for file in &self.files {
                std::fs::rename(file, data.join(file.file_name().unwrap_or_default()))?;
            }
            sync_dir(data)?;
            // The timeline's name comes last: a directory that is not whole must not continue the archive.
            self.server_files.iter().rev().try_for_each(|(name, bytes)| write_file(&data.join(name), bytes))
        });
        moved.map_err(failed(format!("restore into {}", data.display())))
    }
}

/// Returns the roles' file as of a time, if the server had one.
pub(super) async fn roles_at(
    objects: &dyn Objects,
    manifest: &Manifest,
    time: Option<Micros>,
) -> Result<Option<Vec<u8>>> {
    let time = time.unwrap_or(Micros::MAX);
    let Some(upload) = manifest.roles.iter().rfind(|it| it.from <= time).or(manifest.roles.first()) else {
        return Ok(None);
    };
    let versions: Vec<(Micros, Bytes)> = objects.get_value(&upload.key()).await?;
    let version = versions.iter().rfind(|it| it.0 <= time).or(versions.first());
    Ok(version.map(|it| it.1.0.to_vec()).filter(|it| !it.is_empty()))
}

/// Returns the list of roles that a cluster keeps in its first database, if this is that one.
async fn roles_of_cluster(database: &DrivenStore, group: u64) -> Result<Option<Vec<u8>>> {
    let (txn, key) =
        (database.store.begin(TxnOptions::default())?, registry::key(Record::Roles, Some(group)));
    txn.begin_statement()?;
    database
        .run(|cx, _| async move { kv::value_of(&cx, &*txn, SERVER_MARK, &key, ReadMode::Snapshot).await })
        .await
}

/// Reads the manifest. For a time that has just passed, it gives a running writer the chance to get there.
async fn manifest_through(objects: &dyn Objects, time: Option<Micros>) -> Result<Manifest> {
    let begun = Instant::now();
    loop {
        let Some((manifest, _)) = Manifest::read(objects).await? else {
            return objects
                .get(MANIFEST_COPY)
                .await?
                .map_or(Ok(Manifest::default()), |_| Err(unusable_manifest("missing")));
        };
        let is_coming =
            time.is_some_and(|time| time <= now() && manifest.current().any(|it| it.1.through < time));
        if !is_coming || manifest.writer.has_stopped || begun.elapsed() >= LEASE_TIME {
            return Ok(manifest);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(failed("start the runtime"))?.block_on(work)
}
