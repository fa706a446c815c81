//! Erasures in the archive. Its objects are immutable, so erased rows stay in them until they expire. A restore deletes those
//! rows again, by their keyed hashes.

use super::manifest::{ErasureUpload, Generation, Manifest, OBJECTS};
use super::objects::Objects;
use super::replay::DrivenStore;
use super::writer::Writer;
use orrery_base::task::lock;
use orrery_base::{Result, Timestamp};
use orrery_engine::{Database, DatabaseOptions};
use orrery_store::{ERASURES_TREE, Encryption, ErasedRows};
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Uploader {
    /// The number of the last erasure that needs no upload.
    through: u64,
}

impl Uploader {
    /// Uploads the database's new erasures. `next` is a generation whose base is under way.
    pub async fn upload(
        &mut self,
        writer: &Writer,
        name: &str,
        source: &DrivenStore,
        next: Option<&Generation>,
    ) -> Result<()> {
        let log = source.store.log_id();
        let after = lock(&writer.draft)
            .erasures
            .iter()
            .filter(|it| it.log == log)
            .map(|it| it.through)
            .fold(self.through, u64::max);
        let erasures = source
            .run(move |cx, store| async move { store.scrubber().erasures_after(&cx, after).await })
            .await?;
        let Some(last) = erasures.last().map(|it| it.erasure.clone()) else { return Ok(()) };
        let generations = {
            let draft = lock(&writer.draft);
            // A renamed database keeps its log. A restored one keeps its name, and was not dropped.
            let by_log = draft.databases.values().flatten().filter(|it| it.end.log == log);
            let by_name =
                draft.databases.get(name).into_iter().flatten().rev().take_while(|it| it.dropped.is_none());
            BTreeSet::from_iter(by_log.chain(by_name).chain(next).map(|it| it.id.clone()))
        };
        if !generations.is_empty() {
            let folder = writer.new_folder();
            writer.archive.objects.put_value(&key_of(&folder), erasures).await?;
            lock(&writer.draft).erasures.push(ErasureUpload {
                id: folder.to_string(),
                log,
                through: last.number,
                generations,
            });
            writer.changed.notify_one();
        }
        self.through = last.number;
        Ok(())
    }
}

/// The erasures that concern a generation.
pub(super) async fn of_generation(
    objects: &dyn Objects,
    manifest: &Manifest,
    generation: &Generation,
) -> Result<Vec<ErasedRows>> {
    let mut all = Vec::new();
    for upload in manifest.erasures.iter().filter(|it| it.generations.contains(&generation.id)) {
        all.extend(objects.get_value::<Vec<ErasedRows>>(&key_of(&upload.id)).await?);
    }
    Ok(all)
}

/// Closes a restored database on a new timeline, and without a trace of erased rows. Returns how many it had to delete.
pub(super) async fn apply_and_close(
    target: DrivenStore,
    mut erasures: Vec<ErasedRows>,
    restored: Timestamp,
) -> Result<u64> {
    // A restored server uploads the erasures of its original again.
    let mut salts = BTreeSet::new();
    erasures.retain(|rows| salts.insert(rows.erasure.salt));
    target.clone().close().await?;
    let has_erasures = !erasures.is_empty() || target.store.tree_stats(ERASURES_TREE).entry_count > 0;
    let options = DatabaseOptions {
        store: DrivenStore::options(target.store.keyring().map(Encryption::from)),
        name: None,
    };
    target
        .run(move |cx, _| async move {
            let database = cx.run(Database::open(cx.hooks().clone(), options)).await?;
            cx.run(database.begin_timeline(super::random())).await?;
            let row_count =
                if has_erasures { cx.run(database.erase_again(erasures, restored)).await? } else { 0 };
            cx.run(database.close()).await.map(|()| row_count)
        })
        .await
}

fn key_of(folder: &str) -> String {
    format!("{OBJECTS}/{folder}/erasures")
}
