//! Puts a row together from its head and its parts. What was gathered outlasts a wait for a page, so a row may be larger than the pool.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use orrery_base::kv::{Lookup, ReadMode};
use orrery_base::long_values::ColumnSet;
use orrery_base::task::lock;
use orrery_base::{Cx, PagePtr, Result, TreeId, probe};
use orrery_column::long_values::{Head, Reference};

use super::PartKey;
use crate::mem::view::View;
use crate::pages::Reader;
use crate::txn::read::{KeyReader, ReadPoint};
use crate::txn::time_travel::HistoryLookups;
use crate::{Store, Txn};

/// The tasks of one transaction wait for fewer rows at once. The others were given up.
const UNFINISHED_COUNT_MAX: usize = 256;

pub(super) enum Gathered {
    All,
    Missing(PagePtr),
    /// See LVAL3.
    Lacking,
}

pub(super) enum Joined {
    Row(Vec<u8>),
    Missing(PagePtr),
}

/// The parts of one row that have been read so far.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) bytes: Vec<u8>,
    /// Keeps a missing page that the reader's own view does not reach.
    pub(super) newer_view: Option<Arc<View>>,
}

/// Where the parts of a row are.
#[derive(Clone, Copy)]
pub(super) struct PartSource<'a> {
    pub(super) reader: KeyReader<'a>,
    pub(super) point: &'a ReadPoint,
    pub(super) table: TreeId,
    pub(super) key: &'a [u8],
}

impl Parts {
    /// Goes on where the last call with these references stopped.
    pub(super) fn gather(
        &mut self,
        source: PartSource<'_>,
        references: impl Iterator<Item = Reference>,
    ) -> Result<Gathered> {
        let mut start = 0_usize;
        for reference in references {
            let end = start.saturating_add(reference.stored_len());
            while self.bytes.len() < end {
                let number = ((self.bytes.len() - start) / reference.part_len().max(1)) as u16;
                let len = reference.part_len().min(end - self.bytes.len());
                let mut outcome = self.read(source, &reference, number, len)?;
                // A head that the transaction wrote may keep a value that is newer than its snapshot. The row's lock keeps that value current.
                if matches!(outcome, Gathered::Lacking) && source.point.own.is_some() {
                    let (view, at) = source.reader.store.views.current();
                    let point = ReadPoint { view, at, ..source.point.clone() };
                    outcome = self.read(PartSource { point: &point, ..source }, &reference, number, len)?;
                    self.newer_view = Some(point.view);
                }
                if !matches!(outcome, Gathered::All) {
                    return Ok(outcome);
                }
            }
            start = end;
        }
        Ok(Gathered::All)
    }

    fn read(
        &mut self,
        source: PartSource<'_>,
        reference: &Reference,
        number: u16,
        len: usize,
    ) -> Result<Gathered> {
        let Some(tree) = source.table.long_values() else { return Ok(Gathered::Lacking) };
        let key = PartKey { row: source.key, ordinal: reference.ordinal, number }.encode();
        let before = self.bytes.len();
        let lookup = source.reader.read_at(source.point, tree, &key, &mut |value| {
            let part =
                value.strip_prefix(&reference.fingerprint.to_le_bytes()).filter(|part| part.len() == len);
            self.bytes.extend_from_slice(part.unwrap_or_default());
        })?;
        Ok(match lookup {
            Lookup::Missing(page) => Gathered::Missing(page),
            Lookup::Found { .. } if self.bytes.len() > before => Gathered::All,
            Lookup::Found { .. } | Lookup::Absent { .. } => Gathered::Lacking,
        })
    }

    /// Once it returns the row, it is ready for another.
    fn join(&mut self, source: PartSource<'_>, stored: &[u8], wanted: ColumnSet) -> Result<Joined> {
        let Some(head) = Head::of(stored) else { return Ok(Joined::Row(stored.to_vec())) };
        let row = match self.gather(source, head.references(wanted))? {
            Gathered::Missing(page) => return Ok(Joined::Missing(page)),
            Gathered::All => head.join(wanted, &self.bytes),
            Gathered::Lacking => None,
        };
        probe!(source.reader.store.hooks, "long values: a row is put together");
        *self = Parts::default();
        Ok(Joined::Row(row.unwrap_or_else(|| stored.to_vec())))
    }
}

/// Joins the rows of a scan, which may outlive its statement.
pub(super) struct Joiner {
    store: Arc<Store>,
    reader: Option<Reader>,
    history: Option<Mutex<HistoryLookups>>,
    table: TreeId,
    point: ReadPoint,
    pub(super) parts: Parts,
}

impl Joiner {
    pub(super) fn new(store: Arc<Store>, table: TreeId, point: ReadPoint, reads_history: bool) -> Joiner {
        Joiner {
            store,
            reader: None,
            history: reads_history.then(Mutex::default),
            table,
            point,
            parts: Parts::default(),
        }
    }

    pub(super) fn join(&mut self, key: &[u8], stored: &[u8], wanted: ColumnSet) -> Result<Joined> {
        let reader = self.reader.get_or_insert_with(|| self.store.take_reader());
        let reader = KeyReader { store: &self.store, reader, history: self.history.as_ref() };
        self.parts.join(PartSource { reader, point: &self.point, table: self.table, key }, stored, wanted)
    }

    pub(super) async fn load(&self, cx: &Cx, page: PagePtr) -> Result<()> {
        let Some(history) = &self.history else { return self.store.pages.load(cx, page).await };
        let long = self.store.pages.load_unless_long(cx, page).await?;
        lock(history).long.extend(long);
        Ok(())
    }
}

impl Drop for Joiner {
    fn drop(&mut self) {
        if let Some(reader) = self.reader.take() {
            self.store.give_reader(reader);
        }
    }
}

/// The reads by key of a transaction that wait for a part.
#[derive(Default)]
pub(crate) struct UnfinishedJoins(VecDeque<UnfinishedJoin>);

struct UnfinishedJoin {
    table: TreeId,
    key: Vec<u8>,
    head: Vec<u8>,
    wanted: ColumnSet,
    parts: Parts,
}

impl UnfinishedJoins {
    fn take(&mut self, table: TreeId, key: &[u8], head: Vec<u8>, wanted: ColumnSet) -> UnfinishedJoin {
        let place =
            self.0.iter().position(|join| join.table == table && join.key == key && join.wanted == wanted);
        let begun = place.and_then(|place| self.0.remove(place)).filter(|join| join.head == head);
        begun.unwrap_or_else(|| UnfinishedJoin {
            table,
            key: key.to_vec(),
            head,
            wanted,
            parts: Parts::default(),
        })
    }

    fn keep(&mut self, join: UnfinishedJoin) {
        if self.0.len() == UNFINISHED_COUNT_MAX {
            self.0.pop_front();
        }
        self.0.push_back(join);
    }
}

impl Txn {
    /// Ends a read by key that has found a head which lacks `wanted` columns.
    #[cold]
    pub(crate) fn read_joined(
        &self,
        table: TreeId,
        key: &[u8],
        mode: ReadMode,
        wanted: ColumnSet,
        mut head: Vec<u8>,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        let reader = self.key_reader();
        let point = self.read_point(mode)?;
        let mut lookup = match mode {
            ReadMode::Snapshot => Lookup::Found { newer: false },
            // Another version may have been committed since the head was read (LVAL2).
            ReadMode::Current => {
                reader.read_at(&point, table, key, &mut |value| value.clone_into(&mut head))?
            }
        };
        if let Lookup::Found { .. } = lookup {
            let mut join = lock(&self.joins).take(table, key, head, wanted);
            match join.parts.join(PartSource { reader, point: &point, table, key }, &join.head, wanted)? {
                Joined::Row(row) => found(&row),
                Joined::Missing(page) => {
                    lookup = Lookup::Missing(page);
                    if let Some(history) = reader.history {
                        lock(history).keep_answer(table, key, &join.head);
                    }
                    lock(&self.joins).keep(join);
                }
            }
        }
        if mode == ReadMode::Current && matches!(lookup, Lookup::Missing(_)) {
            *lock(&self.awaited) = Some(point.view);
        }
        Ok(lookup)
    }
}
