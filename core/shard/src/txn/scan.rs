//! Scans in key order: shard after shard for a tree that is sharded by range, and merged from all shards for a
//! hashed one. The writes in the coordinator's memory go over the rows.

use super::Coordinator;
use crate::key::Key;
use crate::message::{self, AsOwner, ReadTime, ScanOutput, ScannedRow};
use crate::router::Backoff;
use orrery_base::codec::Bytes;
use orrery_base::kv::{Flow, KeyRange, RowRef, RowSink, SINK_ROW_COUNT_MAX, Scan};
use orrery_base::sharding::ShardedTree;
use orrery_base::task::{join_all, lock};
use orrery_base::{BoxFuture, Cx, Result, Timestamp, buggify, probe};
use orrery_store::sharded::StatementView;
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

/// The rows of the first request to a shard, since many scans stop early. Each further one asks for more.
const FIRST_ROW_COUNT: usize = 64;
const ROW_COUNT_MAX: usize = 8192;

#[derive(Clone, Copy, Debug)]
pub struct ScanOptions {
    pub snapshot: Timestamp,
    /// The scan has the own writes below this mark. Without one, it has all of them and the newest versions.
    pub mark: Option<u32>,
    pub reverse: bool,
}

impl ScanOptions {
    pub(super) fn of_statement(view: &StatementView, reverse: bool) -> ScanOptions {
        ScanOptions { snapshot: view.snapshot, mark: Some(view.statement_start), reverse }
    }
}

struct ShardScan {
    txn: Arc<Coordinator>,
    /// The request for all rows that were not returned yet, while own writes are left among them.
    unreturned: message::Scan,
    /// All shards are read at once.
    is_parallel: bool,
    needs_order: bool,
    /// The cursors are in the order of the scan.
    cursors: VecDeque<Cursor>,
    mark_limit: u32,
    /// The next own write in the coordinator's memory, and the number of flushes when it was found there.
    next_own: Option<Row>,
    flush_count: u32,
}

/// A row, or an own deletion.
struct Row {
    key: Bytes,
    value: Option<Bytes>,
}

struct Cursor {
    rows: VecDeque<ScannedRow>,
    /// The request for the rows after those.
    rest: Option<message::Scan>,
}

impl Coordinator {
    pub fn scan(
        self: &Arc<Self>,
        tree: &ShardedTree,
        range: KeyRange,
        options: ScanOptions,
    ) -> Box<dyn Scan> {
        self.scan_for(ScanOutput::Rows {}, tree, range, options)
    }

    /// Whether the transaction may have writes in a tree that its shards do not have yet.
    pub(super) fn may_have_written(&self, tree: &ShardedTree) -> bool {
        let state = lock(&self.state);
        let mut held = state.buffer.range(Key::before(tree.number, &[])..Key::before(tree.number + 1, &[]));
        state.staging.is_some() || held.any(|(_, held)| held.write_before(u32::MAX).is_some())
    }

    pub(super) fn scan_for(
        self: &Arc<Self>,
        output: ScanOutput,
        tree: &ShardedTree,
        range: KeyRange,
        ScanOptions { snapshot, mark, reverse }: ScanOptions,
    ) -> Box<dyn Scan> {
        let mut span = tree.scheme.span(&range);
        if let Some(confined) = &lock(&self.state).scanned_span {
            span = span.intersection(confined).unwrap_or_default();
        }
        let request = message::Scan {
            tree: tree.number,
            span,
            range,
            reverse,
            at: ReadTime { snapshot, is_current: mark.is_none() },
            row_count_max: FIRST_ROW_COUNT,
            output,
        };
        let mut scan = ShardScan {
            txn: self.clone(),
            unreturned: request,
            is_parallel: tree.scheme.is_hashed,
            needs_order: true,
            cursors: VecDeque::new(),
            mark_limit: mark.unwrap_or(u32::MAX),
            next_own: None,
            flush_count: 0,
        };
        scan.find_own();
        if let ScanOutput::Pushed { pushdown } | ScanOutput::Joined { pushdown, .. } = &scan.unreturned.output
            && pushdown.combines_rows
        {
            if scan.next_own.is_some() {
                // The output would depend on rows that own writes replace.
                scan.unreturned.output = ScanOutput::Rows {};
            } else if !pushdown.needs_order {
                scan.is_parallel = true;
                scan.needs_order = false;
                scan.unreturned.row_count_max = ROW_COUNT_MAX;
            }
        }
        if buggify!(self.router.hooks, "shards: a scan begins with one row") {
            scan.unreturned.row_count_max = 1;
        }
        scan.open_cursors();
        Box::new(scan)
    }
}

impl Scan for ShardScan {
    fn read_ahead<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.fill(cx))
    }

    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            loop {
                self.fill(cx).await?;
                if self.cursors.is_empty() && self.next_own.is_none() {
                    return Ok(false);
                }
                let wanted_count = sink.wanted_rows().clamp(1, SINK_ROW_COUNT_MAX);
                let taken = Vec::from_iter(std::iter::from_fn(|| self.take_row()).take(wanted_count));
                if let Some(last) = taken.last().filter(|_| self.next_own.is_some()) {
                    self.unreturned.pass(&last.key);
                }
                cx.charge(256 * taken.len()).await?;
                let rows = Vec::from_iter(taken.iter().filter_map(|Row { key, value }| {
                    Some(RowRef { key_prefix: &[], key_suffix: key, value: value.as_ref()? })
                }));
                let flow = match sink.wants_keys() {
                    _ if rows.is_empty() => Flow::More,
                    true => sink.rows(&rows)?,
                    false => {
                        sink.values(&Vec::from_iter(rows.iter().map(|row| row.value)), Default::default())?
                    }
                };
                if flow == Flow::Full {
                    return Ok(true);
                }
            }
        })
    }
}

impl ShardScan {
    fn open_cursors(&mut self) {
        let rest = Some(self.unreturned.clone()).filter(|request| !request.span.is_empty());
        self.cursors = [Cursor { rows: VecDeque::new(), rest }].into();
    }

    /// How many cursors may have the next row.
    fn active_count(&self) -> usize {
        if self.is_parallel { self.cursors.len() } else { self.cursors.len().min(1) }
    }

    /// Fetches until each of those has a row.
    async fn fill(&mut self, cx: &Cx) -> Result<()> {
        // A flush has moved own writes into the shards, and the pages that were fetched before lack them.
        if self.next_own.is_some() && lock(&self.txn.state).flush_count() != self.flush_count {
            probe!(cx.hooks(), "shards: a scan starts again after a flush");
            self.find_own();
            self.open_cursors();
        }
        let mut backoff = Backoff::default();
        loop {
            self.cut_cursors();
            let active_count = self.active_count();
            let mut fetches = Vec::new();
            for cursor in self.cursors.iter_mut().take(active_count).filter(|cursor| cursor.rows.is_empty()) {
                fetches.push(cursor.fetch(cx, &self.txn, self.mark_limit));
            }
            if fetches.is_empty() {
                return Ok(());
            }
            if join_all(fetches).await.into_iter().collect::<Result<Vec<bool>>>()?.contains(&false) {
                backoff.pause(&self.txn.router, cx).await?;
            } else {
                // A filter may leave no row of many pages.
                backoff = Backoff::default();
                cx.check_cancel()?;
            }
        }
    }

    /// Drops the cursors that are at their end, and gives each shard of the present map its own.
    fn cut_cursors(&mut self) {
        let map = self.txn.router.map();
        for cursor in std::mem::take(&mut self.cursors) {
            match &cursor.rest {
                None if cursor.rows.is_empty() => {}
                Some(request) if cursor.rows.is_empty() && !map.shards.is_empty() => {
                    let mut spans = map.cut(&request.span);
                    if request.reverse {
                        spans.reverse();
                    }
                    let cursor = |span| Cursor {
                        rows: VecDeque::new(),
                        rest: Some(message::Scan { span, ..request.clone() }),
                    };
                    self.cursors.extend(spans.into_iter().map(cursor));
                }
                _ => self.cursors.push_back(cursor),
            }
        }
    }

    /// Returns `None` at the end, or when a cursor must fetch first.
    fn take_row(&mut self) -> Option<Row> {
        let reverse = self.unreturned.reverse;
        let precedes = |left: &Bytes, right: &Bytes| if reverse { left > right } else { left < right };
        let mut first = None::<(usize, &Bytes)>;
        for (index, cursor) in self.cursors.iter().take(self.active_count()).enumerate() {
            if cursor.rows.is_empty() && !self.needs_order {
                continue;
            }
            let key = &cursor.rows.front()?.key;
            if first.is_none_or(|(_, first_key)| precedes(key, first_key)) {
                first = Some((index, key));
            }
        }
        if let Some((index, key)) = first {
            match &self.next_own {
                Some(own) if precedes(&own.key, key) => {}
                Some(own) if own.key == *key => drop(self.cursors[index].rows.pop_front()),
                _ => {
                    let ScannedRow { key, value } = self.cursors[index].rows.pop_front()?;
                    return Some(Row { key, value: Some(value) });
                }
            }
        }
        let own = self.next_own.take()?;
        self.unreturned.pass(&own.key);
        self.find_own();
        Some(own)
    }

    /// Finds the first own write among the unreturned keys.
    fn find_own(&mut self) {
        let message::Scan { tree, range, reverse, .. } = &self.unreturned;
        let after = |key: &[u8]| Key::before(*tree, &[key, &[0]].concat());
        let start = match &range.start {
            Bound::Included(key) => Key::before(*tree, key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => Key::before(*tree, &[]),
        };
        let end = match &range.end {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => Key::before(*tree, key),
            Bound::Unbounded => Key::before(tree + 1, &[]),
        };
        let state = lock(&self.txn.state);
        self.flush_count = state.flush_count();
        let keys = (start < end).then(|| state.buffer.range(start..end)).into_iter().flatten();
        let mut writes = keys.filter_map(|(key, held)| {
            Some(Row { key: key.bytes.clone(), value: held.write_before(self.mark_limit)?.clone() })
        });
        self.next_own = if *reverse { writes.next_back() } else { writes.next() };
    }
}

impl Cursor {
    /// Returns whether the shard has answered.
    async fn fetch(&mut self, cx: &Cx, txn: &Coordinator, mark_limit: u32) -> Result<bool> {
        let Some(request) = &mut self.rest else { return Ok(true) };
        let own = lock(&txn.state).own_writes(txn.id, mark_limit)?.filter(|_| mark_limit > 0);
        let asked = AsOwner { own, read: request.clone() };
        let Some(page) = txn.router.try_at(cx, &request.span.start, asked).await? else { return Ok(false) };
        txn.record_seen(page.newest.max(request.at.snapshot));
        self.rows = page.rows.into();
        request.row_count_max = ROW_COUNT_MAX.min(8 * request.row_count_max);
        match page.resume {
            Some(key) => request.pass(&key),
            None => self.rest = None,
        }
        Ok(true)
    }
}

impl message::Scan {
    /// Leaves only the keys that come after this one.
    fn pass(&mut self, key: &[u8]) {
        *(if self.reverse { &mut self.range.end } else { &mut self.range.start }) =
            Bound::Excluded(key.to_vec());
    }
}
