//! Point-in-time recovery of a server's databases and roles. It only reads the archive.

use super::erasures;
use super::lease::{ID_FILE, LEASE_TIME};
use super::manifest::{MANIFEST, MANIFEST_COPY, Manifest, OBJECTS, lacks, unusable_manifest};
use super::objects::{self, Objects, is_bucket, make_folder, write_file};
use super::replay::DrivenStore;
use super::{legacy, now, time_text};
use crate::databases::MAINTENANCE;
use crate::databases::registry::{self, Record};
use crate::system::failed;
use orrery_base::codec::Bytes;
use orrery_base::kv::{self, ReadMode, Transaction};
use orrery_base::time::Micros;
use orrery_base::{Result, Timestamp};
use orrery_cipher::Keyring;
use orrery_drivers::files::sync_dir;
use orrery_drivers::served;
use orrery_store::TxnOptions;
use orrery_types::catalog::trees::SERVER_MARK;
use orrerydb::Key;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Databases that were restored into a scratch directory.
#[derive(Default)]
pub struct Restored {
    pub files: Vec<PathBuf>,
    /// The time of the last commit in any of them.
    pub last_commit: Micros,
    /// Databases that existed, and had no base yet.
    pub left_out: Vec<String>,
    /// Rows of that time that were erased later.
    pub erased_row_count: u64,
    /// The other files of a data directory, if the whole server was restored.
    server_files: Vec<(&'static str, Vec<u8>)>,
}

/// Which databases to restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Selection<'a> {
    All,
    /// The one that the server's `--database` names.
    Default,
    Named(&'a str),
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
    keys: &[Key],
) -> Result<Restored> {
    block_on(async {
        let credentials = Key::credentials_of_all(keys);
        let keyring = credentials.as_ref().map(|it| Arc::new(Keyring::create(it)));
        let objects: Arc<dyn Objects> =
            Arc::new(objects::Encrypted { inner: objects::open(location)?, credentials, keys: None });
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
        let is_selected = |name: &&String| match selection {
            Selection::All => true,
            Selection::Default => **name == manifest.writer.default_database,
            Selection::Named(only) => *name == only,
        };
        let (mut restored, mut generations) = (Restored::default(), Vec::new());
        for name in manifest.databases.keys().filter(is_selected) {
            let generation = match until {
                Some(time) => manifest.generation_at(name, time)?,
                // Who names a dropped database wants its last state.
                None => {
                    manifest.newest(name).filter(|it| it.dropped.is_none() || selection != Selection::All)
                }
            };
            generations.extend(generation.map(|it| (name, it)));
        }
        if generations.is_empty() {
            return Err(lacks("has no such database at that time").with_hint("--list shows what it has."));
        }
        if selection == Selection::All {
            let waiting = manifest.waiting_at(until.unwrap_or(Micros::MAX)).into_iter();
            restored.left_out.extend(waiting.filter(|name| generations.iter().all(|it| it.0 != name)));
            restored.server_files.push((ID_FILE, manifest.id.clone().into_bytes()));
            restored
                .server_files
                .extend(roles_at(&*objects, &manifest, until).await?.map(|it| (served::ROLES_FILE, it)));
        }
        for (name, generation) in generations {
            let file = scratch.join(served::file_name(name));
            let target = DrivenStore::create(&file, keyring.clone().map(Into::into)).await?;
            let last_commit = target.replay(&objects, generation, end).await?;
            restored.last_commit = restored.last_commit.max(last_commit.micros());
            if selection == Selection::All {
                let roles = roles_of_cluster(&target, generation.end.log).await?;
                restored.server_files.extend(roles.map(|it| (served::ROLES_FILE, it)));
            }
            let erased = erasures::of_generation(&*objects, &manifest, generation).await?;
            restored.erased_row_count += erasures::apply_and_close(target, erased, last_commit).await?;
            restored.files.push(file);
        }
        for (name, bytes) in restored.server_files.iter_mut().filter(|it| it.0 == served::ROLES_FILE) {
            keyring.iter().for_each(|it| *bytes = it.envelope(name, bytes));
        }
        Ok(restored)
    })
}

/// Lists the generations of an archive, one on a line. Errors: XX001, the storage's.
pub fn describe(location: &Path) -> Result<Vec<String>> {
    let manifest = block_on(async { manifest_through(&*objects::open(location)?, None).await })?;
    let mut lines = legacy::describe(location);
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
    if lines.is_empty() { Err(lacks("has no base yet")) } else { Ok(lines) }
}

impl Restored {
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
            // The archive's id last: a directory that is not whole must not continue the archive.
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
