//! The part of `orrery cluster leave` that copies the rows of shards into the database's file.
//!
//! The replicas first move to a folder beside the file, since a plain file has no group to find them by. The last commit removes the shard map.
//! So after a kill the command can run again.

use super::{failed, shard_files};
use orrery_base::disk::FileId;
use orrery_base::kv::{ReadMode, Transaction};
use orrery_base::task::Task;
use orrery_base::{AlignedBuf, Cx, Error, Result, SqlState, TreeId};
use orrery_drivers::served::SHARD_FILE;
use orrery_drivers::{Driver, FileDriver, FileOptions};
use orrery_shard::{JournalContents, PreparedRow, SalvagedRow, StoppedReplica};
use orrery_store::sharded::SHARD_TREES;
use orrery_store::{Cluster, Store, StoreOptions};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Of each replica, which is read once.
const POOL_BYTES: u64 = 4 << 20;

struct Metadata<'a> {
    disk: &'a FileDriver,
    store: Arc<Store>,
    /// By their numbers in the shards.
    trees: BTreeMap<u32, TreeId>,
}

/// `options` are those for leaving. Errors: 55000, with nothing changed, if a shard is missing; 57P03 during a restore; the disk's.
pub(super) fn gather_shards(disk: &FileDriver, options: &StoreOptions) -> Result<()> {
    let for_reading = StoreOptions { cluster: Cluster::None, read_only: true, ..options.clone() };
    let (file, node) = (disk.path(), open(disk, &for_reading)?);
    let restored = node.clone();
    run(disk, |cx| async move { restored.refuse_while_restoring(&cx).await })?;
    if !node.is_sharded() {
        return Ok(());
    }
    let (data, trees) =
        (file.parent().unwrap_or(Path::new(".")), run(disk, |cx| sharded_trees(cx, node.clone()))?);
    let aside = PathBuf::from(std::ffi::OsString::from_iter([file.as_os_str(), "-shards".as_ref()]));
    if let Some(folder) = node
        .stored_group()
        .map(|it| shard_files::folder(data, it, None))
        .filter(|it| it.exists() || !aside.exists())
        && !trees.is_empty()
    {
        open_replicas(&folder, &for_reading)?;
        let moved = std::fs::rename(&folder, &aside).and_then(|()| orrery_drivers::files::sync_dir(data));
        moved.map_err(failed(format!("move {} to {}", folder.display(), aside.display())))?;
    }
    drop(node);
    let replicas = if trees.is_empty() { Vec::new() } else { open_replicas(&aside, &for_reading)? };
    let metadata = Metadata { disk, store: open(disk, options)?, trees };
    metadata.copy(replicas)?;
    let (store, txn) = (metadata.store.clone(), metadata.store.begin(Default::default())?);
    SHARD_TREES.into_iter().try_for_each(|it| txn.drop_tree(it))?;
    run(disk, |cx| async move { txn.commit(&cx).await.and(store.close(&cx).await) })
}

impl Metadata<'_> {
    fn copy(&self, replicas: Vec<(FileDriver, StoppedReplica)>) -> Result<()> {
        let (mut prepared, mut stores) = (Vec::new(), Vec::new());
        for (disk, mut replica) in replicas {
            loop {
                let rows;
                (rows, replica) = run(&disk, |cx| async move { (replica.next_rows(&cx).await, replica) });
                let Some(rows) = rows? else { break };
                self.write(&rows)?;
            }
            let store = replica.store().clone();
            loop {
                let rows;
                (rows, replica) =
                    run(&disk, |cx| async move { (replica.next_prepared_rows(&cx).await, replica) });
                let Some(rows) = rows? else { break };
                prepared.extend(rows);
            }
            stores.push((disk, store));
        }
        for (disk, store) in stores.iter().map(|it| (&it.0, &it.1)).chain([(self.disk, &self.store)]) {
            let committed;
            (committed, prepared) = run(disk, |cx| take_committed(cx, store.clone(), prepared))?;
            self.write(&committed)?;
        }
        Ok(())
    }

    fn write(&self, rows: &[SalvagedRow]) -> Result<()> {
        let (store, txn) = (self.store.clone(), self.store.begin(Default::default())?);
        for (tree, row) in rows.iter().filter_map(|it| Some((*self.trees.get(&it.tree)?, it))) {
            row.value
                .as_ref()
                .map_or_else(|| txn.delete(tree, &row.key.0), |it| txn.put(tree, &row.key.0, &it.0))?;
        }
        run(self.disk, |cx| async move {
            txn.commit(&cx).await?;
            if store.wants_checkpoint() { store.checkpoint(&cx).await.map(drop) } else { Ok(()) }
        })
    }
}

async fn take_committed(
    cx: Cx,
    store: Arc<Store>,
    all: Vec<PreparedRow>,
) -> Result<(Vec<SalvagedRow>, Vec<PreparedRow>)> {
    let (mut committed, mut rest) = (Vec::new(), Vec::new());
    for prepared in all {
        if prepared.is_committed_in(&cx, &store).await? {
            committed.push(prepared.row)
        } else {
            rest.push(prepared)
        }
    }
    Ok((committed, rest))
}

async fn sharded_trees(cx: Cx, store: Arc<Store>) -> Result<BTreeMap<u32, TreeId>> {
    let trees = store.begin(Default::default())?.sharded_trees(&cx, ReadMode::Snapshot).await?;
    Ok(trees.into_iter().map(|(id, it)| (it.number, id)).collect())
}

fn open_replicas(folder: &Path, options: &StoreOptions) -> Result<Vec<(FileDriver, StoppedReplica)>> {
    let (options, mut replicas) =
        (StoreOptions { pool_budget_bytes: POOL_BYTES, object_store: None, ..options.clone() }, Vec::new());
    let is_journal = |volume: &PathBuf| {
        volume.file_name().is_some_and(|name| name.to_string_lossy().starts_with(shard_files::JOURNAL_FOLDER))
    };
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let (journals, volumes): (Vec<_>, Vec<_>) = entries.map(|entry| entry.path()).partition(is_journal);
    journals.iter().try_for_each(|journal| replay(folder, journal))?;
    for file in volumes.into_iter().map(|volume| volume.join(SHARD_FILE)) {
        let named = |error: Error| error.reworded(|why| format!("{}: {why}", file.display()));
        let disk =
            FileDriver::open(&file, &FileOptions { create: false, read_only: true, subtask_thread_count: 0 })
                .map_err(named)?;
        let store = open(&disk, &options).map_err(named)?;
        let replica = run(&disk, |cx| async move { StoppedReplica::new(&cx, store).await })?;
        replicas.push((disk, replica));
    }
    if StoppedReplica::divide(&mut Vec::from_iter(replicas.iter_mut().map(|it| &mut it.1))) {
        return Ok(replicas);
    }
    Err(Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        "this node lacks some of the database's shards",
    )
    .with_hint(format!("Copy the replicas of other stopped nodes into {}, and their journals as journal-2, journal-3 and so on.", folder.display())))
}

/// Writes the last commits of a node that was killed into its replicas. The journal stays, since a replay can be repeated.
fn replay(folder: &Path, journal: &Path) -> Result<()> {
    let open_volume = |volume: &Path, read_only| {
        FileDriver::open(
            volume.join(SHARD_FILE),
            &FileOptions { create: false, read_only, subtask_thread_count: 0 },
        )
    };
    let contents = run(&open_volume(journal, true)?, |cx| async move { JournalContents::read(&cx).await })?;
    let mut by_volume = BTreeMap::<PathBuf, Vec<_>>::new();
    for write in contents.writes {
        by_volume.entry(folder.join(write.volume.to_string())).or_default().push(write);
    }
    // The journal may have writes of a replica that has moved away, or that was not copied here.
    for (volume, writes) in by_volume.into_iter().filter(|(volume, _)| volume.exists()) {
        run(&open_volume(&volume, false)?, |cx| async move {
            let mut files = BTreeSet::new();
            for write in writes {
                let mut data = AlignedBuf::default();
                write.expand_into(&mut data);
                cx.write(FileId::Log(write.file), write.offset, data).await?;
                files.insert(write.file);
            }
            for file in files {
                cx.sync(FileId::Log(file)).await?;
            }
            Ok::<(), Error>(())
        })?;
    }
    Ok(())
}

fn open(disk: &FileDriver, options: &StoreOptions) -> Result<Arc<Store>> {
    let options = options.clone();
    run(disk, |cx| async move { Store::open(&cx, options).await })
}

fn run<T, F: Future<Output = T> + Send + 'static>(disk: &FileDriver, work: impl FnOnce(Cx) -> F) -> T {
    orrery_drivers::run(disk, Task::new(disk.hooks(), work))
}
