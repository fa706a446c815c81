//! The second half of `orrery restore --shards`: the leader of the new cluster loads the rows of shards from the archive.
//!
//! It splits the empty shards as the archived ones were, so that the rows spread over the nodes as they arrive. No node ever has all
//! of them. `orrery_store::sharded` records the progress, and a new leader goes on from there.

use super::manifest::{Manifest, lacks, unusable_manifest};
use super::objects::{self, Encrypted, Objects};
use super::replay::{DrivenStore, Fetcher};
use super::restore::RETRY_TIMEOUT;
use super::timelines::TimelineObjects;
use crate::database::Database;
use crate::runner::Runner;
use crate::server::Server;
use crate::system::Tokio;
use orrery_base::codec::Stored;
use orrery_base::kv::{Isolation, Transaction};
use orrery_base::sharding::{ShardAction, Sharding};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, stored};
use orrery_cipher::Credentials;
use orrery_store::sharded::{PendingRestore, ShardRow};
use orrery_store::{Block, ErasedRows, Store, Txn, TxnOptions};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Between two looks for a restore, and after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// Where the rows are. It is stored in the restored database.
pub(super) struct ShardSource {
    pub location: String,
    pub timeline: String,
    pub generation: String,
    /// Later rows are left out.
    pub until: Timestamp,
    /// The erasures after the restored time, which is that of `last_commit`. They are applied once all rows are there.
    pub erasures: Vec<ErasedRows>,
    pub last_commit: Timestamp,
}

stored!(ShardSource { location, timeline, generation, until, erasures, last_commit });

/// Runs on each node of a cluster, until it stops.
pub(crate) async fn load_restored_shards(server: Arc<Server>, credentials: Option<Credentials>) {
    let mut last_complaint = None;
    while !server.is_stopping.load(Ordering::SeqCst) {
        let open = server.databases.all();
        let led = open
            .iter()
            .filter(|database| database.is_writable() && database.engine.store().may_have_former_layout());
        let loads = Vec::from_iter(led.filter_map(|database| Load::of(&server, database, &credentials)));
        // A database is not closed while it is held.
        drop(open);
        for load in loads {
            if let Err(error) = load.run().await
                && last_complaint.replace(error.message().to_owned()).as_deref() != Some(error.message())
            {
                tracing::warn!(database = load.name, %error, "the restore of shards waits, and tries again");
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Whether a database of the server still waits for rows.
pub(super) async fn is_restoring(server: &Server) -> bool {
    for database in server.databases.all() {
        let Some(disk) = database.files().upgrade() else { continue };
        if (DrivenStore { store: database.engine.store().clone(), disk }).is_restoring().await {
            return true;
        }
    }
    false
}

impl DrivenStore {
    /// If the record cannot be read, whoever reads the database next says why.
    pub(super) async fn is_restoring(&self) -> bool {
        let pending = |cx, store: Arc<Store>| async move { store.pending_restore(&cx).await };
        self.store.may_have_former_layout() && self.run(pending).await.is_ok_and(|pending| pending.is_some())
    }
}

/// One attempt of this node at one database.
struct Load {
    server: Arc<Server>,
    name: String,
    engine: orrery_engine::Database,
    target: DrivenStore,
    credentials: Option<Credentials>,
}

impl Load {
    fn of(server: &Arc<Server>, database: &Database, credentials: &Option<Credentials>) -> Option<Load> {
        Some(Load {
            server: server.clone(),
            name: database.name.clone(),
            engine: database.engine.clone(),
            target: DrivenStore { store: database.engine.store().clone(), disk: database.files().upgrade()? },
            credentials: credentials.clone(),
        })
    }

    async fn run(&self) -> Result<()> {
        let Some(pending) = self.step(|cx, txn| async move { txn.pending_restore(&cx).await }).await? else {
            return Ok(());
        };
        let source = self.step(|cx, txn| async move { txn.restore_source(&cx).await }).await?;
        let source = ShardSource::from_bytes(&source)
            .ok_or_else(|| Error::corrupt("the record of the restore is damaged"))?;
        if pending.loaded_count == 0 {
            self.check_peers()?;
            self.step(|cx, txn| async move { txn.shard_archived_trees(&cx).await }).await?;
            self.step(split_as_archived).await?;
        }
        tracing::info!(database = self.name, "loading the rows of shards from the archive");
        self.load_rows(&source, pending).await?;
        self.step(unpin_as_archived).await?;
        let mut erased_row_count = 0;
        if !source.erasures.is_empty() {
            let erasure = self.engine.erase_again_in_cluster(source.erasures, source.last_commit);
            erased_row_count = Runner::new(Arc::new(Tokio), self.target.disk.clone()).run(erasure).await?;
        }
        self.step(|_, txn| async move { txn.end_restore() }).await?;
        tracing::info!(database = self.name, erased_row_count, "the database is restored");
        Ok(())
    }

    /// Shards that were placed earlier would all go to the first few nodes. Errors: 55000.
    fn check_peers(&self) -> Result<()> {
        let members = self.target.store.member().map(|member| member.status().members).unwrap_or_default();
        let has_joined =
            |number: &u16| members.iter().any(|member| member.number == *number && member.is_heard);
        let peers = self.server.config.cluster_peers()?.map(|(_, peers)| peers).unwrap_or_default();
        match peers.keys().find(|number| !has_joined(number)) {
            Some(number) => Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("node {number} has not joined"),
            )),
            None => Ok(()),
        }
    }

    async fn load_rows(&self, source: &ShardSource, mut pending: PendingRestore) -> Result<()> {
        let root = objects::open(Path::new(&source.location), RETRY_TIMEOUT)?;
        let objects: Arc<dyn Objects> = Arc::new(Encrypted {
            inner: TimelineObjects::new(root, &source.timeline),
            credentials: self.credentials.clone(),
            keys: None,
        });
        let (manifest, _) = Manifest::read(&*objects).await?.ok_or_else(|| unusable_manifest("missing"))?;
        let generation =
            manifest.databases.values().flatten().find(|generation| generation.id == source.generation);
        let generation = generation.ok_or_else(|| lacks("has lost the generation that is being restored"))?;
        let keys = generation
            .keys()
            .into_iter()
            .take(pending.object_count as usize)
            .skip(pending.loaded_count as usize);
        let mut fetcher = Fetcher::new(&objects, keys.collect());
        while pending.loaded_count < pending.object_count {
            let blocks =
                fetcher.next().await?.ok_or_else(|| lacks("has lost objects of the restored generation"))?;
            let is_of_base = pending.loaded_count < generation.base.count;
            let rows = rows_of(blocks, if is_of_base { Timestamp::MAX } else { source.until });
            self.step(move |cx, txn| async move {
                match txn.pending_restore(&cx).await? == Some(pending) {
                    true => txn.load_archived_rows(&cx, pending, rows).await,
                    false => {
                        Err(Error::new(SqlState::SERIALIZATION_FAILURE, "another leader has gone on with it"))
                    }
                }
            })
            .await?;
            pending.loaded_count += 1;
        }
        Ok(())
    }

    /// Runs and commits one transaction.
    async fn step<T: Send + 'static, F: Future<Output = Result<T>> + Send>(
        &self,
        work: impl FnOnce(Cx, Arc<Txn>) -> F + Send + 'static,
    ) -> Result<T> {
        if self.server.is_stopping.load(Ordering::SeqCst) {
            return Err(crate::database::shutting_down());
        }
        let transact = |cx: Cx, store: Arc<Store>| async move {
            let txn = store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: false })?;
            txn.begin_statement()?;
            let outcome = work(cx.clone(), txn.clone()).await?;
            txn.commit(&cx).await.map(|_| outcome)
        };
        self.target.run(transact).await
    }
}

/// The rows of shards in an object, up to a time.
fn rows_of(blocks: Vec<Block>, until: Timestamp) -> Vec<ShardRow> {
    let rows = blocks
        .into_iter()
        .flat_map(|block| if let Block::ShardRows { rows } = block { rows } else { Vec::new() });
    rows.filter(|row| row.time <= until).collect()
}

/// All boundaries are pinned at first, or the balancer would merge the shards whose rows come late.
async fn split_as_archived(cx: Cx, txn: Arc<Txn>) -> Result<()> {
    if let count @ Some(_) = txn.former_layout(&cx).await?.and_then(|layout| layout.replica_count) {
        txn.change_shards(&cx, ShardAction::SetReplicaCount { count }).await?;
    }
    for shard in txn.archived_map(&cx).await?.shards.into_iter().skip(1) {
        txn.change_shards(&cx, ShardAction::Split { at: shard.span.start }).await?;
    }
    Ok(())
}

async fn unpin_as_archived(cx: Cx, txn: Arc<Txn>) -> Result<()> {
    for shard in txn.archived_map(&cx).await?.shards.into_iter().skip(1).filter(|shard| !shard.is_pinned) {
        txn.change_shards(&cx, ShardAction::Unpin { at: shard.span.start }).await?;
    }
    Ok(())
}
