//! Records which keys of a tree are written, for an index that is built beside writers.

use std::sync::{Arc, Mutex, Weak};

use orrery_base::{Cx, Result, SqlState, Timestamp, TreeId};

use crate::mem::sealed::SealedWrites;
use crate::store::Store;
use crate::sync::lock;

/// The keys that commits have written since it was made. Dropping it ends the recording.
pub struct KeyWatch {
    tree: TreeId,
    bytes_max: usize,
    log: Mutex<KeyLog>,
}

#[derive(Default)]
struct KeyLog {
    /// In commit order.
    keys: Vec<(Timestamp, Vec<u8>)>,
    byte_count: usize,
    /// The last commit whose keys were too many to keep.
    overflowed_at: Option<Timestamp>,
    /// For a sharded tree: all commits up to this time are recorded, or were taken. See [`KeyWatch::follow_shards`].
    followed_through: Option<Timestamp>,
}

/// The watches of a store.
#[derive(Default)]
pub(crate) struct KeyWatches(Mutex<Vec<Weak<KeyWatch>>>);

impl Store {
    /// Records every commit that a snapshot taken after this call does not see.
    pub fn watch_keys(&self, tree: TreeId) -> Arc<KeyWatch> {
        let bytes_max = if orrery_base::buggify!(self.hooks, "watch: no room for keys") {
            0
        } else {
            self.memory_bytes() / 8
        };
        // Commits in shards do not pass here.
        let log =
            KeyLog { overflowed_at: self.sharded_tree(tree).map(|_| Timestamp::MAX), ..KeyLog::default() };
        let watch = Arc::new(KeyWatch { tree, bytes_max, log: Mutex::new(log) });
        // No commit is between its installation and its publication.
        let _installing = lock(&self.install);
        lock(&self.watches.0).push(Arc::downgrade(&watch));
        watch
    }
}

impl KeyWatches {
    pub(crate) fn record(&self, writes: &SealedWrites, at: Timestamp) {
        lock(&self.0).retain(|watch| watch.upgrade().inspect(|watch| watch.record(writes, at)).is_some());
    }
}

impl KeyWatch {
    /// Records the commits in shards up to a published time, from their undo logs. The first call records
    /// nothing, and the caller must keep a snapshot from that of the last call on. Errors: 57P03, 57014.
    pub async fn follow_shards(&self, cx: &Cx, store: &Store, through: Timestamp) -> Result<()> {
        let Some(sharded) = store.sharded_tree(self.tree) else { return Ok(()) };
        let followed_through = lock(&self.log).followed_through;
        let Some(after) = followed_through else {
            *lock(&self.log) = KeyLog { followed_through: Some(through), ..KeyLog::default() };
            return Ok(());
        };
        if through <= after {
            return Ok(());
        }
        let mut changes = store.shards()?.export(Some(after), through);
        let mut keys = Vec::new();
        let mut byte_count = lock(&self.log).byte_count;
        let is_complete = loop {
            match changes.next(cx).await {
                Ok(None) => break true,
                Ok(Some(rows)) => {
                    for row in rows.into_iter().filter(|row| row.tree == sharded.number) {
                        byte_count += held_bytes(&row.key);
                        keys.push((row.time, row.key.to_vec()));
                    }
                }
                // An erasure has ended the shards' history.
                Err(error) if error.code() == SqlState::SNAPSHOT_TOO_OLD => break false,
                Err(error) => return Err(error),
            }
            if byte_count > self.bytes_max {
                break false;
            }
        };
        let mut log = lock(&self.log);
        if is_complete {
            keys.sort_by_key(|(time, _)| *time);
            log.keys.append(&mut keys);
            log.byte_count = byte_count;
        } else {
            *log = KeyLog { overflowed_at: Some(through), ..KeyLog::default() };
        }
        log.followed_through = Some(through);
        Ok(())
    }

    /// Removes the keys of the commits up to a snapshot, and returns them sorted. `None`: any key may have been written.
    pub fn take_until(&self, snapshot: Timestamp) -> Option<Vec<Vec<u8>>> {
        let mut log = lock(&self.log);
        let count = log.keys.partition_point(|it| it.0 <= snapshot);
        let later = log.keys.split_off(count);
        log.byte_count = later.iter().map(|it| held_bytes(&it.1)).sum();
        let (taken, is_complete) = (std::mem::replace(&mut log.keys, later), log.overflowed_at.is_none());
        log.overflowed_at.take_if(|at| *at <= snapshot);
        drop(log);
        let mut keys: Vec<Vec<u8>> = taken.into_iter().map(|it| it.1).collect();
        keys.sort_unstable();
        keys.dedup();
        is_complete.then_some(keys)
    }

    /// How many writes wait to be taken.
    pub fn backlog(&self) -> usize {
        let log = lock(&self.log);
        if log.overflowed_at.is_some() { usize::MAX } else { log.keys.len() }
    }

    fn record(&self, writes: &SealedWrites, at: Timestamp) {
        let mut log = lock(&self.log);
        let keys = || {
            writes
                .trees()
                .get(&self.tree)
                .into_iter()
                .flat_map(|tree| (0..tree.len()).map(|index| tree.key(index)))
        };
        log.byte_count += keys().map(held_bytes).sum::<usize>();
        if log.byte_count > self.bytes_max
            || !writes.deleted_ranges_of(self.tree).is_empty()
            || writes.pieces().0.iter().any(|piece| piece.version().has_rows(self.tree))
        {
            *log = KeyLog { overflowed_at: Some(at), ..KeyLog::default() };
        } else {
            log.keys.extend(keys().map(|key| (at, key.to_vec())));
        }
    }
}

fn held_bytes(key: &[u8]) -> usize {
    key.len() + 48
}
