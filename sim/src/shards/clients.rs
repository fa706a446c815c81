//! Clients that coordinate transactions themselves, on any node.

use super::history::{History, Read, Row, Update, Value};
use super::process::Running;
use orrery_base::codec::Stored;
use orrery_base::kv::{Flow, KeyRange, RowLock, RowRef, RowSink};
use orrery_base::rng::Rng;
use orrery_base::sharding::{Scheme, ShardedTree};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_shard::{Committed, Coordinator, Key, LockOptions, ScanOptions};
use orrery_store::sharded::Shards;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// One is sharded by range, and one by hash.
pub(super) const TABLE_COUNT: usize = 2;
pub(super) const KEY_COUNT: u8 = 16;

/// Its number is beyond those that the metadata group gives out, so it is never taken for a dropped one.
pub(super) fn tree(table: usize) -> ShardedTree {
    let scheme = Scheme { space: table as u32, is_hashed: table == 1, widths: vec![Some(1)] };
    ShardedTree { number: 1_000_000 + 2 * table as u32, scheme }
}

pub(super) fn key((table, key): Row) -> Key {
    Key::new(&tree(table), &[key])
}

/// It is colocated with the row.
fn marker((table, key): Row, number: u64) -> Key {
    Key::new(&ShardedTree { number: tree(table).number + 1, ..tree(table) }, &(key, number).to_bytes())
}

/// The options of a lock for a write.
pub(super) fn exclusive(txn: &Coordinator) -> LockOptions {
    LockOptions { mode: RowLock::Update, waits: true, snapshot: txn.start(), mark: 0 }
}

pub(super) fn draw_row(rng: &mut Rng) -> Row {
    (rng.below(TABLE_COUNT as u64) as usize, rng.below(KEY_COUNT.into()) as u8)
}

pub(super) async fn think(cx: &Cx, micros: Micros) {
    let times = cx.now()..cx.now() + micros;
    let wait = |_: &mut std::task::Context<'_>| {
        cx.wake_no_later_than(times.end);
        if times.contains(&cx.now()) { Poll::Pending } else { Poll::Ready(()) }
    };
    std::future::poll_fn(wait).await;
}

pub(super) struct Client {
    pub cx: Cx,
    pub at: Running,
    pub rng: Rng,
    pub number: u64,
    pub history: Arc<Mutex<History>>,
}

impl Client {
    pub async fn read(&mut self) -> Result<()> {
        let txn = self.begin().await?;
        for _ in 0..self.rng.range(1..5) {
            self.read_some(&txn, &BTreeMap::new()).await?;
            self.pause().await;
        }
        Ok(())
    }

    pub async fn update(&mut self) -> Result<()> {
        let (txn, mut update) = (self.begin().await?, Update::default());
        // It behaves like a transaction that outgrows its memory.
        let is_large = self.rng.chance(1, 5) && self.at.node.members_are_upgraded();
        for mark in 1..self.rng.range(2..6) as u32 {
            let (row, mode) = (
                draw_row(&mut self.rng),
                *self.rng.pick(&[RowLock::Share, RowLock::Update, RowLock::Update]),
            );
            let options = LockOptions { mode, waits: self.rng.chance(9, 10), snapshot: txn.start(), mark };
            let Some(Committed { value: found, .. }) = txn.lock(&self.cx, &key(row), options).await? else {
                continue;
            };
            let value = (mode == RowLock::Update).then(|| self.rng.chance(5, 6).then_some(self.number));
            value.map_or(Ok(()), |value| {
                txn.write(key(row), value.map(|it| it.to_bytes()).as_deref(), mark)
            })?;
            if is_large && self.rng.chance(1, 2) {
                txn.flush(&self.cx).await?;
            }
            if self.rng.chance(1, 10) {
                txn.undo_writes_from(mark);
                txn.unlock_from(mark);
                continue;
            }
            update.marker = row;
            update.locked.entry(row).or_insert(found.and_then(|it| u64::from_bytes(&it.0)));
            update.written.extend(value.map(|it| (row, it)));
            if self.rng.chance(1, 5) {
                self.read_some(&txn, &update.written).await?;
            }
            self.pause().await;
        }
        txn.write(marker(update.marker, self.number), Some(&[0; 200]), u32::MAX)?;
        lock(&self.history).updates.insert(self.number, update);
        let outcome = txn.commit(&self.cx).await;
        let (mut history, time) = (lock(&self.history), outcome.as_ref().ok().copied());
        history.latest = history.latest.max(time.unwrap_or_default());
        if !outcome.as_ref().is_err_and(|it| it.code() == SqlState::TRANSACTION_RESOLUTION_UNKNOWN) {
            history.updates.entry(self.number).or_default().told = Some(time);
        }
        outcome.map(|_| self.cx.hooks().probe("shards: commits"))
    }

    /// Exports a base and then changes, as continuous backup does. What it has after each round counts as a read.
    pub async fn archive(&mut self) -> Result<()> {
        let (mut last, mut copy) = (None::<Arc<Coordinator>>, BTreeMap::<Row, Value>::new());
        for _ in 0..self.rng.range(2..8) {
            let txn = self.begin().await?;
            let mut export = self.at.node.export(last.as_ref().map(|it| it.start()), txn.start());
            while let Some(rows) = export.next(&self.cx).await? {
                for (table, row) in rows
                    .iter()
                    .filter_map(|row| Some(((0..TABLE_COUNT).find(|it| tree(*it).number == row.tree)?, row)))
                {
                    copy.insert(
                        (table, row.key.0[0]),
                        row.value.as_ref().and_then(|it| u64::from_bytes(&it.0)),
                    );
                }
            }
            let found = copy.iter().filter_map(|(row, value)| Some((*row, (*value)?))).collect();
            lock(&self.history).reads.push(Read {
                snapshot: txn.start(),
                rows: (0, 0)..=(TABLE_COUNT, 0),
                own: BTreeMap::new(),
                found,
            });
            last = Some(txn);
            self.pause().await;
        }
        Ok(())
    }

    /// Reads everything once all other clients have ended, and judges the history.
    pub async fn judge(&mut self) -> Result<()> {
        // No lock may be left, and no commit may be on its way.
        let locker = self.begin().await?;
        for row in (0..TABLE_COUNT).flat_map(|table| (0..KEY_COUNT).map(move |key| (table, key))) {
            locker.lock(&self.cx, &key(row), exclusive(&locker)).await?;
        }
        let (txn, mut committed) = (self.begin().await?, BTreeMap::new());
        for table in 0..TABLE_COUNT {
            self.scan(&txn, (table, 0), KEY_COUNT, &BTreeMap::new()).await?;
        }
        let markers = Vec::from_iter(
            lock(&self.history).updates.iter().map(|(number, it)| (*number, marker(it.marker, *number))),
        );
        for (number, key) in markers {
            let Committed { value, time, .. } = txn.read(&self.cx, &key, txn.start(), false).await?;
            committed.extend(value.map(|_| (number, time)));
        }
        lock(&self.history).judge(&committed).map_err(Error::internal)
    }

    pub async fn pause(&mut self) {
        let micros_max = *self.rng.pick(&[1, 1, 1, 1_000, 1_000, 20_000, 20_000, 300_000]);
        think(&self.cx, self.rng.below(micros_max)).await;
    }

    async fn begin(&self) -> Result<Arc<Coordinator>> {
        let least = lock(&self.history).latest;
        let txn = self.at.node.coordinate(&self.cx).await?;
        let mut history = lock(&self.history);
        history.latest = history.latest.max(txn.start());
        if txn.start() < least {
            Err(Error::internal(format!("time went back from {least} to {}", txn.start())))
        } else {
            Ok(txn)
        }
    }

    async fn read_some(&mut self, txn: &Arc<Coordinator>, own: &BTreeMap<Row, Value>) -> Result<()> {
        let (row, more) = (draw_row(&mut self.rng), self.rng.below(KEY_COUNT.into()) as u8);
        if self.rng.chance(2, 3) {
            return self.scan(txn, (row.0, row.1.saturating_sub(more)), row.1 + more, own).await;
        }
        let found = txn
            .read(&self.cx, &key(row), txn.start(), false)
            .await?
            .value
            .and_then(|it| Some((row, u64::from_bytes(&it.0)?)));
        lock(&self.history).reads.push(Read {
            snapshot: txn.start(),
            rows: row..=row,
            own: BTreeMap::new(),
            found: Vec::from_iter(found),
        });
        Ok(())
    }

    async fn scan(
        &mut self,
        txn: &Arc<Coordinator>,
        (table, first): Row,
        last: u8,
        own: &BTreeMap<Row, Value>,
    ) -> Result<()> {
        let (range, reverse) = (
            KeyRange { start: Bound::Included(vec![first]), end: Bound::Included(vec![last]) },
            self.rng.chance(1, 2),
        );
        let (mut scan, mut rows) = (
            txn.scan(
                &tree(table),
                range,
                ScanOptions { snapshot: txn.start(), mark: Some(u32::MAX), reverse },
            ),
            CollectedRows::default(),
        );
        while scan.next_batch(&self.cx, &mut rows).await? {}
        if reverse {
            rows.0.reverse();
        }
        let found = rows.0.into_iter().map(|(key, value)| ((table, key), value)).collect();
        lock(&self.history).reads.push(Read {
            snapshot: txn.start(),
            rows: (table, first)..=(table, last),
            own: own.clone(),
            found,
        });
        Ok(())
    }
}

#[derive(Default)]
struct CollectedRows(Vec<(u8, u64)>);

impl RowSink for CollectedRows {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.0
            .extend(rows.iter().map(|it| (it.key_suffix[0], u64::from_bytes(it.value).unwrap_or(u64::MAX))));
        Ok(Flow::Full)
    }
}
