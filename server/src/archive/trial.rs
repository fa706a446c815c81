//! The trial restore: hashes a snapshot of a database, restores the archive to that snapshot's timestamp in a
//! scratch directory, and compares the hashes. If the rows of shards do not fit there, it reads all of them and restores a sample.

use super::Archive;
use super::manifest::{Generation, Manifest, unusable_manifest};
use super::objects::{Objects, Persistent};
use super::replay::DrivenStore;
use super::restore::roles_at;
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_engine::unfinished_index_trees;
use orrery_store::sharded::ShardSample;
use std::path::Path;
use std::sync::Arc;

/// In the data directory, whose disk is known to be private and writable.
const SCRATCH: &str = "archive-trial";
/// The smallest sample is one of so many parts.
const PART_COUNT_MAX: u64 = 1 << 16;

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
    let mut sample = sample_for(&archive, &name, &source);
    loop {
        let outcome = try_sample(&archive, &name, &generation, &source, sample).await;
        // Under a load the archive grows and the disk fills while the database is hashed, so the sample may no longer fit.
        let next = sample_for(&archive, &name, &source);
        let lacks_space = outcome.as_ref().is_err_and(|error| error.code() == SqlState::DISK_FULL);
        if !lacks_space || part_count(next) <= part_count(sample) {
            return outcome;
        }
        sample = next;
    }
}

async fn try_sample(
    archive: &Arc<Archive>,
    name: &str,
    generation: &str,
    source: &DrivenStore,
    sample: ShardSample,
) -> Result<()> {
    let hash = move |cx, store: Arc<orrery_store::Store>| async move { store.hash_trees(&cx, sample).await };
    let (mut expected, timestamp) = source.run(hash).await?;
    let index = source.run(|cx, store| async move { store.durable_through(&cx).await }).await?;
    let has_snapshot = |it: &&Generation| {
        it.id == generation && it.end.index >= index && (!it.has_shards || it.complete_through >= timestamp.0)
    };
    while archive.stored().newest(name).filter(has_snapshot).is_none() {
        tokio::time::sleep(archive.settings.interval / 4).await;
    }
    // Everything comes from the storage, as in a real restore.
    let objects: Arc<dyn Objects> =
        Arc::new(Persistent { archive: archive.clone(), database: name.to_owned() });
    let (manifest, _) = Manifest::read(&*objects).await?.ok_or_else(|| unusable_manifest("missing"))?;
    let generation =
        manifest.newest(name).filter(has_snapshot).ok_or_else(|| unusable_manifest("out of date"))?;
    roles_at(&*objects, &manifest, None).await?;
    check_space(&archive.data, needed_bytes(generation, source, part_count(sample)))?;
    let _scratch = Scratch(&archive.data);
    let copy = DrivenStore::create(
        &archive.data.join(SCRATCH).join("trial"),
        source.store.keyring().map(Into::into),
    )
    .await?;
    copy.replay(&objects, generation, timestamp, sample).await?;
    let (mut found, _) = copy.run(hash).await?;
    // A build loads its entries into the shards with an earlier time, so the archive has some that the snapshot lacked.
    let unfinished = |cx, store: Arc<orrery_store::Store>| async move {
        unfinished_index_trees(&cx, &*store.begin(Default::default())?).await
    };
    for tree in copy.run(unfinished).await? {
        expected.remove(&tree);
        found.remove(&tree);
    }
    match expected.keys().chain(found.keys()).find(|tree| expected.get(tree) != found.get(tree)) {
        None => Ok(()),
        Some(TreeId(tree)) => {
            Err(Error::corrupt(format!("its state hash differs from the database's, in tree {tree}")))
        }
    }
}

fn part_count(sample: ShardSample) -> u64 {
    if let ShardSample::Part { count, .. } = sample { count } else { 1 }
}

/// The largest sample that takes at most half of the free space. Each trial draws another.
fn sample_for(archive: &Archive, name: &str, source: &DrivenStore) -> ShardSample {
    let stored = archive.stored();
    let Some(generation) = stored.newest(name).filter(|generation| generation.has_shards) else {
        return ShardSample::All;
    };
    let room = free_bytes(&archive.data) / 2;
    let mut counts = (0..=PART_COUNT_MAX.ilog2()).map(|exponent| 1 << exponent);
    match counts.find(|count| needed_bytes(generation, source, *count) <= room).unwrap_or(PART_COUNT_MAX) {
        1 => ShardSample::All,
        count => ShardSample::Part { number: super::random() % count, count },
    }
}

/// For a restore that takes one of so many parts of the rows of shards.
fn needed_bytes(generation: &Generation, source: &DrivenStore, part_count: u64) -> u64 {
    let whole = generation.base.bytes + generation.log_bytes();
    let ordinary = source.store.data_bytes().min(whole);
    // The rows of shards are gathered apart and then moved, so they go twice through the log and the pages.
    let factor = if generation.has_shards { 5 } else { 2 };
    2 * ordinary + factor * ((whole - ordinary) / part_count)
}

/// A disk that does not say counts as large enough.
fn free_bytes(data: &Path) -> u64 {
    rustix::fs::statvfs(data).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// A trial must not fill the disk that commits need.
fn check_space(data: &Path, bytes: u64) -> Result<()> {
    match free_bytes(data) < bytes {
        true => Err(Error::new(
            SqlState::DISK_FULL,
            format!("it needs {} MiB of free space in the data directory", bytes >> 20),
        )),
        false => Ok(()),
    }
}
