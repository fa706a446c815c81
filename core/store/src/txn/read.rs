//! MVCC point reads: the transaction's own writes, then the layers from newest to oldest, then the tree. They
//! neither allocate nor await.

use super::Txn;
use super::time_travel::HistoryLookup;
use super::time_travel::HistoryLookups;
use crate::Store;
use crate::commit::Access;
use crate::mem::key_hash;
use crate::mem::spill::flushed::FlushedRun;
use crate::mem::spill::{PieceGet, SpilledPiece, Undone};
use crate::mem::view::{Layer, View};
use crate::mem::write_set::{OwnWrite, WriteSet};
use crate::pages::Reader;
use crate::pages::TreeGet;
use crate::pages::version_at;
use orrery_base::kv::{Lookup, ReadMode};
use orrery_base::long_values::ColumnSet;
use orrery_base::task::lock;
use orrery_base::{Result, Timestamp, TreeId, injected_bug};
use orrery_column::long_values::Head;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

impl Txn {
    /// See [`orrery_base::kv::Transaction::get_columns`].
    #[inline]
    pub(crate) fn read_key(
        &self,
        tree: TreeId,
        key: &[u8],
        mode: ReadMode,
        wanted: ColumnSet,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        self.check_open()?;
        self.record_read(mode, Access::Key(tree, key))?;
        if let Some(tree) = self.store.routed_tree(tree) {
            return self.read_sharded(tree, key, mode, found);
        }
        let mut incomplete = None;
        let lookup = self.read_stored(tree, key, mode, &mut |stored| match Head::of(stored) {
            None => found(stored),
            Some(head) if head.lacks(wanted) => incomplete = Some(stored.to_vec()),
            Some(head) => found(head.stub),
        })?;
        incomplete.map_or(Ok(lookup), |head| self.read_joined(tree, key, mode, wanted, head, found))
    }

    /// Reads a value of this store as it is stored, and records no read.
    #[inline]
    pub(crate) fn read_stored(
        &self,
        tree: TreeId,
        key: &[u8],
        mode: ReadMode,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        let reader = self.key_reader();
        if self.has_writes.load(Ordering::Acquire)
            && let Some(lookup) =
                reader.read_own(&lock(&self.writes), self.own_limit(mode), tree, key, found)?
        {
            return Ok(lookup);
        }
        let reading = self.reading();
        let Some(reading) = reading.as_ref() else {
            drop(reading);
            self.check_open()?;
            return Err(super::not_open());
        };
        match mode {
            ReadMode::Snapshot => {
                let at = reading.timestamp;
                self.refuse_erased(&reading.view, at, tree)?;
                let lookup = reader.read_view(&reading.view, at, at, tree, key, found)?;
                if self.is_time_travel && !matches!(lookup, Lookup::Missing(_)) {
                    lock(&self.lookups).done(tree, key);
                }
                Ok(lookup)
            }
            // Nothing was published since the snapshot was taken: it is the newest.
            ReadMode::Current if self.store.views.is_current(reading.epoch) => {
                let at = reading.timestamp;
                reader.read_view(&reading.view, at, at, tree, key, found)
            }
            ReadMode::Current => {
                let (view, published) = self.store.views.current();
                let lookup = reader.read_view(&view, published, reading.timestamp, tree, key, found)?;
                if matches!(lookup, Lookup::Missing(_)) {
                    *lock(&self.awaited) = Some(view);
                }
                Ok(lookup)
            }
        }
    }

    /// Own writes below this number are seen: a snapshot read sees earlier statements, a current read all.
    pub(crate) fn own_limit(&self, mode: ReadMode) -> u32 {
        match mode {
            ReadMode::Snapshot => self.statement_start.load(Ordering::Relaxed),
            ReadMode::Current => u32::MAX,
        }
    }

    #[inline]
    pub(crate) fn key_reader(&self) -> KeyReader<'_> {
        let reader = self.reader.as_ref().expect("an open transaction has its reader");
        KeyReader { store: &self.store, reader, history: self.is_time_travel.then_some(&self.lookups) }
    }

    /// What a read in this mode sees now.
    pub(crate) fn read_point(&self, mode: ReadMode) -> Result<ReadPoint> {
        let (view, snapshot) = self
            .reading()
            .as_ref()
            .map(|reading| (reading.view.clone(), reading.timestamp))
            .ok_or_else(super::not_open)?;
        let (view, at) = match mode {
            ReadMode::Snapshot => (view, snapshot),
            ReadMode::Current => self.store.views.current(),
        };
        let own =
            self.has_writes.load(Ordering::Acquire).then(|| (self.writes.clone(), self.own_limit(mode)));
        Ok(ReadPoint { view, at, snapshot, own })
    }
}

/// One state of the store, in which several keys are read.
#[derive(Clone)]
pub(crate) struct ReadPoint {
    pub(crate) view: Arc<View>,
    pub(crate) at: Timestamp,
    /// Later versions count as newer.
    pub(crate) snapshot: Timestamp,
    /// A transaction's writes, and the number below which they are seen.
    pub(crate) own: Option<(Arc<Mutex<WriteSet>>, u32)>,
}

/// Reads keys for a transaction or a scan.
#[derive(Clone, Copy)]
pub(crate) struct KeyReader<'a> {
    pub(crate) store: &'a Store,
    pub(crate) reader: &'a Reader,
    /// Time travel searches the history too.
    pub(crate) history: Option<&'a Mutex<HistoryLookups>>,
}

impl KeyReader<'_> {
    pub(crate) fn read_at(
        &self,
        point: &ReadPoint,
        tree: TreeId,
        key: &[u8],
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        if let Some((writes, limit)) = &point.own
            && let Some(lookup) = self.read_own(&lock(writes), *limit, tree, key, found)?
        {
            return Ok(lookup);
        }
        let lookup = self.read_view(&point.view, point.at, point.snapshot, tree, key, found)?;
        if let Some(lookups) = self.history.filter(|_| !matches!(lookup, Lookup::Missing(_))) {
            lock(lookups).done(tree, key);
        }
        Ok(lookup)
    }

    /// What own writes say of a key; `None`: nothing.
    #[inline]
    fn read_own(
        &self,
        writes: &WriteSet,
        limit: u32,
        tree: TreeId,
        key: &[u8],
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Lookup>> {
        let lookup = match writes.get(tree, key, limit) {
            OwnWrite::None if writes.may_be_in_pieces(tree, key) => {
                self.read_own_pieces(writes, limit, tree, key, found)?
            }
            OwnWrite::None => None,
            OwnWrite::Deleted => Some(Lookup::Absent { newer: false }),
            OwnWrite::Value(value) => {
                found(value);
                Some(Lookup::Found { newer: false })
            }
        };
        Ok(lookup
            .or_else(|| writes.is_range_deleted(tree, key, limit).then_some(Lookup::Absent { newer: false })))
    }

    /// What own writes that left the memory say of a key; `None`: nothing.
    fn read_own_pieces(
        &self,
        writes: &WriteSet,
        limit: u32,
        tree: TreeId,
        key: &[u8],
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Lookup>> {
        let (pieces, undone) = writes.pieces();
        let hash = key_hash(tree, key);
        let limit = if injected_bug!(self.store.hooks, SpillShowsOwnStatement) { u32::MAX } else { limit };
        for piece in pieces.iter().rev() {
            let lookup = self.read_piece(piece, (tree, key, hash), (limit, undone), false, found)?;
            if lookup.is_some() {
                return Ok(lookup);
            }
        }
        Ok(None)
    }

    fn read_piece(
        &self,
        piece: &SpilledPiece,
        (tree, key, hash): (TreeId, &[u8], u64),
        visible: (u32, &Undone),
        newer: bool,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Lookup>> {
        if !piece.may_contain(tree, key, hash) {
            return Ok(None);
        }
        let pin = self.reader.pin();
        // Time travel reads long values without the buffer pool.
        let mut time_travel = self.history.map(lock);
        let long = time_travel.as_ref().map_or(&[][..], |lookups| &lookups.long);
        let answer = piece.get(&self.store.pages, &pin, (tree, key, long), visible, |value| match value {
            Some(value) => {
                found(value);
                Lookup::Found { newer }
            }
            None => Lookup::Absent { newer },
        })?;
        if let (Some(lookups), PieceGet::Missing(_)) = (&mut time_travel, &answer) {
            lookups.wait((tree, key.to_vec()), HistoryLookup::default());
        }
        Ok(match answer {
            PieceGet::Nothing => None,
            PieceGet::Missing(page) => Some(Lookup::Missing(page)),
            PieceGet::Found(lookup) => Some(lookup),
        })
    }

    #[inline(never)]
    fn read_flushed(
        &self,
        run: &FlushedRun,
        at: Timestamp,
        snapshot: Timestamp,
        tree: TreeId,
        key: &[u8],
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Lookup>> {
        let pin = self.reader.pin();
        let mut time_travel = self.history.map(lock);
        let long = time_travel.as_ref().map_or(&[][..], |lookups| &lookups.long);
        Ok(match self.store.pages.get_with(run.piece.version(), &pin, (tree, key), long)? {
            TreeGet::Absent => None,
            TreeGet::Missing(page) => {
                if let Some(lookups) = &mut time_travel {
                    lookups.wait((tree, key.to_vec()), HistoryLookup::default());
                }
                Some(Lookup::Missing(page))
            }
            TreeGet::Found { value: versions, .. } => {
                version_at(versions, at)?.map(|(timestamp, value)| match value.map(found) {
                    Some(()) => Lookup::Found { newer: timestamp > snapshot },
                    None => Lookup::Absent { newer: timestamp > snapshot },
                })
            }
        })
    }

    fn read_view(
        &self,
        view: &View,
        at: Timestamp,
        snapshot: Timestamp,
        tree: TreeId,
        key: &[u8],
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        let mut hash = None;
        for layer in &view.layers {
            if matches!(&**layer, Layer::Memtable(table) if !table.may_have(tree)) {
                continue;
            }
            let hash = *hash.get_or_insert_with(|| key_hash(tree, key));
            if let Some(run) = layer.flushed() {
                if run.piece.may_contain(tree, key, hash)
                    && let Some(lookup) = self.read_flushed(run, at, snapshot, tree, key, found)?
                {
                    return Ok(lookup);
                }
                continue;
            }
            if let Some((piece, undone, timestamp)) = layer.piece() {
                if timestamp > at {
                    continue;
                }
                let newer = timestamp > snapshot;
                if layer.dropped(tree, at).is_some() {
                    return Ok(Lookup::Absent { newer });
                }
                match self.read_piece(piece, (tree, key, hash), (u32::MAX, undone), newer, found)? {
                    Some(lookup) => return Ok(lookup),
                    None if layer.range_deleted(tree, key, at).is_some() => {
                        return Ok(Lookup::Absent { newer });
                    }
                    None => continue,
                }
            }
            let answer = layer.get(tree, key, hash, at, |version| {
                let newer = version.timestamp > snapshot;
                match version.value {
                    Some(value) => {
                        found(value);
                        Lookup::Found { newer }
                    }
                    None => Lookup::Absent { newer },
                }
            });
            if let Some(answer) = answer {
                return Ok(answer);
            }
            if let Some(dropped) = layer.dropped(tree, at).or_else(|| layer.range_deleted(tree, key, at)) {
                return Ok(Lookup::Absent { newer: dropped > snapshot });
            }
        }
        if let Some(lookups) = self.history {
            return self.read_history(lookups, view, at, tree, key, found);
        }
        if !view.tree.has_rows(tree) {
            return Ok(Lookup::Absent { newer: false });
        }
        let pin = self.reader.pin();
        Ok(match self.store.pages.get(&view.tree, &pin, tree, key)? {
            TreeGet::Found { value, timestamp } => {
                found(value);
                Lookup::Found { newer: timestamp > snapshot }
            }
            TreeGet::Absent => Lookup::Absent { newer: false },
            TreeGet::Missing(page) => Lookup::Missing(page),
        })
    }
}
