//! Replays a generation into a new file, for a restore and for a trial restore.

use super::manifest::Generation;
use super::objects::{Objects, write_file};
use super::{random, task_failed};
use crate::runner::Runner;
use crate::system::{Tokio, failed};
use orrery_base::task::Task;
use orrery_base::{Cx, Error, Result, Timestamp};
use orrery_drivers::{Driver, FileDriver, FileOptions};
use orrery_store::Encryption;
use orrery_store::sharded::ShardSample;
use orrery_store::{Block, Restorer, Store, StoreOptions, TxnOptions};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use tokio::task::JoinHandle;

/// Objects that are fetched ahead.
const PREFETCH_COUNT: usize = 8;
/// The memory of the new store. A trial restore takes it beside the server's databases.
const MEMORY_BYTES: u64 = 256 << 20;

/// A store, and the disk that its tasks run on.
#[derive(Clone)]
pub(super) struct DrivenStore {
    pub store: Arc<Store>,
    pub disk: Arc<dyn Driver>,
}

/// What a replay has found.
pub(super) struct Replayed {
    pub last_commit: Timestamp,
    /// Later commits were left out.
    pub until: Timestamp,
    /// The first so many objects of the generation have all rows of shards up to that time.
    pub shard_object_count: u64,
    /// The database had sharded tables at that time.
    pub has_sharded_trees: bool,
}

/// Fetches objects in their order, some ahead of their use.
pub(super) struct Fetcher {
    objects: Arc<dyn Objects>,
    keys: std::vec::IntoIter<String>,
    fetches: VecDeque<JoinHandle<Result<Vec<Block>>>>,
}

impl Fetcher {
    pub fn new(objects: &Arc<dyn Objects>, keys: Vec<String>) -> Fetcher {
        Fetcher { objects: objects.clone(), keys: keys.into_iter(), fetches: VecDeque::new() }
    }

    /// Errors: XX001, the storage's.
    pub async fn next(&mut self) -> Result<Option<Vec<Block>>> {
        for key in self.keys.by_ref().take(PREFETCH_COUNT - self.fetches.len()) {
            let objects = self.objects.clone();
            self.fetches.push_back(tokio::spawn(async move { objects.get_value::<Vec<Block>>(&key).await }));
        }
        match self.fetches.pop_front() {
            Some(fetch) => fetch.await.map_err(task_failed)?.map(Some),
            None => Ok(None),
        }
    }
}

impl DrivenStore {
    /// Makes an empty store in a private file.
    pub async fn create(file: &Path, encryption: Option<Encryption>) -> Result<DrivenStore> {
        write_file(file, &[]).map_err(failed(format!("make {}", file.display())))?;
        let disk: Arc<dyn Driver> = Arc::new(FileDriver::open(file, &FileOptions::default())?);
        let options = DrivenStore::options(encryption);
        let task = Task::new(disk.hooks(), |cx| async move { Store::open(&cx, options).await });
        let store = Runner::new(Arc::new(Tokio), disk.clone()).run(task).await?;
        Ok(DrivenStore { store, disk })
    }

    pub fn options(encryption: Option<Encryption>) -> StoreOptions {
        StoreOptions {
            history_micros: 0,
            memory_bytes: MEMORY_BYTES,
            pool_budget_bytes: MEMORY_BYTES / 4,
            encryption,
            ..orrerydb::Options::default().for_store(random)
        }
    }

    pub async fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        work: impl FnOnce(Cx, Arc<Store>) -> F + Send + 'static,
    ) -> T {
        let store = self.store.clone();
        let task = Task::new(self.disk.hooks(), |cx| work(cx, store));
        Runner::new(Arc::new(Tokio), self.disk.clone()).run(task).await
    }

    pub async fn close(self) -> Result<()> {
        self.run(|cx, store| async move { store.close(&cx).await }).await
    }

    pub async fn add(&self, mut restorer: Restorer, block: Block) -> Result<Restorer> {
        self.run(|cx, _| async move { restorer.add(&cx, block).await.map(|()| restorer) }).await
    }

    /// Replays the commits up to `until`. Errors: XX001, the storage's, the disk's.
    pub async fn replay(
        &self,
        objects: &Arc<dyn Objects>,
        generation: &Generation,
        until: Timestamp,
        sample: ShardSample,
    ) -> Result<Replayed> {
        let until =
            if generation.has_shards { until.min(Timestamp(generation.complete_through)) } else { until };
        let mut restorer = Restorer::new(self.store.clone(), until);
        restorer.sample = sample;
        let mut fetcher = Fetcher::new(objects, generation.keys());
        let mut shard_object_count = 0;
        while !restorer.is_complete || generation.has_shards && !restorer.are_shards_complete {
            let Some(blocks) = fetcher.next().await? else { break };
            shard_object_count += u64::from(!restorer.are_shards_complete);
            for block in blocks {
                restorer = self.add(restorer, block).await?;
            }
        }
        match restorer.is_complete || restorer.index == Some(generation.end.index) {
            true => {
                let finish = move |cx, store: Arc<Store>| async move {
                    let txn = store.begin(TxnOptions::default())?;
                    let has_sharded_trees = !txn.layout_rows(&cx).await?.is_empty();
                    drop(txn);
                    let last_commit = restorer.finish(&cx).await?;
                    Ok(Replayed { last_commit, until, shard_object_count, has_sharded_trees })
                };
                self.run(finish).await
            }
            false => Err(Error::corrupt(format!(
                "generation {} does not end where the manifest says",
                generation.id
            ))),
        }
    }
}
