//! The trial restore: hashes a snapshot of a database, restores the archive to that snapshot's timestamp in a
//! scratch directory, and compares the hashes.

use super::Archive;
use super::manifest::{Generation, Manifest, unusable_manifest};
use super::objects::{Objects, Persistent};
use super::replay::DrivenStore;
use super::restore::roles_at;
use orrery_base::{Error, Result, SqlState};
use std::path::Path;
use std::sync::Arc;

/// In the data directory, whose disk is known to be private and writable.
const SCRATCH: &str = "archive-trial";

/// Removes the scratch directory, also when the trial is cancelled.
struct Scratch<'a>(&'a Path);

impl Drop for Scratch<'_> {
    fn drop(&mut self) {
        remove_scratch(self.0);
    }
}

pub(super) fn remove_scratch(data: &Path) {
    crate::best_effort::remove_scratch_folder(&data.join(SCRATCH));
}

/// Errors: XX001 if the archive is damaged or differs; 53100; the storage's.
pub(super) async fn run(
    archive: Arc<Archive>,
    name: String,
    generation: String,
    source: DrivenStore,
) -> Result<()> {
    let hash = |cx, store: Arc<orrery_store::Store>| async move { store.hash_rows(&cx).await };
    let (expected, timestamp) = source.run(hash).await?;
    let index = source.run(|cx, store| async move { store.durable_through(&cx).await }).await?;
    let has_snapshot = |it: &&Generation| {
        it.id == generation && it.end.index >= index && (!it.has_shards || it.complete_through >= timestamp.0)
    };
    while archive.stored().newest(&name).filter(has_snapshot).is_none() {
        tokio::time::sleep(archive.settings.interval / 4).await;
    }
    // Everything comes from the storage, as in a real restore.
    let objects: Arc<dyn Objects> = Arc::new(Persistent { archive: archive.clone(), database: name.clone() });
    let (manifest, _) = Manifest::read(&*objects).await?.ok_or_else(|| unusable_manifest("missing"))?;
    let generation =
        manifest.newest(&name).filter(has_snapshot).ok_or_else(|| unusable_manifest("out of date"))?;
    roles_at(&*objects, &manifest, None).await?;
    check_space(&archive.data, 2 * (generation.base.bytes + generation.log_bytes()))?;
    let _scratch = Scratch(&archive.data);
    let copy = DrivenStore::create(
        &archive.data.join(SCRATCH).join("trial"),
        source.store.keyring().map(Into::into),
    )
    .await?;
    copy.replay(&objects, generation, timestamp).await?;
    match copy.run(hash).await?.0 {
        found if found == expected => Ok(()),
        found => {
            Err(Error::corrupt(format!("its state hash is {found:016x}, and the database's {expected:016x}")))
        }
    }
}

/// A trial must not fill the disk that commits need.
fn check_space(data: &Path, bytes: u64) -> Result<()> {
    match rustix::fs::statvfs(data).is_ok_and(|it| it.f_bavail.saturating_mul(it.f_frsize) < bytes) {
        true => Err(Error::new(
            SqlState::DISK_FULL,
            format!("it needs {} MiB of free space in the data directory", bytes >> 20),
        )),
        false => Ok(()),
    }
}
