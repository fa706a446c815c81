//! Scans in key order: shard after shard for a tree that is sharded by range, and merged from all for a hashed one. The transaction's own writes
//! go over them.

use super::Coordinator;
use crate::key::Key;
use crate::message::{ReadTime, Reply, Request, ScanOutput, ScanRequest};
use crate::router::Backoff;
use crate::wait::join_all;
use orrery_base::codec::Bytes;
use orrery_base::kv::{Flow, KeyRange, RowRef, RowSink, SINK_ROW_COUNT_MAX, Scan};
use orrery_base::sharding::ShardedTree;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Result, Timestamp, buggify};
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

/// Rows of the first request to a shard, since many scans stop early. Each further one asks for more.
const FIRST_ROW_COUNT: usize = 64;
const ROW_COUNT_MAX: usize = 8192;

struct ShardScan {
    txn: Arc<Coordinator>,
    tree: u32,
    /// All shards are read at once.
    is_parallel: bool,
    needs_order: bool,
    reverse: bool,
    /// In the order of the scan.
    cursors: VecDeque<Cursor>,
    /// Own writes below this mark count.
    own_limit: u32,
    /// Where own writes are still to be looked for.
    own_range: KeyRange,
    next_own: Option<(Bytes, Option<Bytes>)>,
}

struct Cursor {
    rows: VecDeque<(Bytes, Bytes)>,
    /// For the rows after them.
    rest: Option<ScanRequest>,
}

impl Coordinator {
    /// A scan at a snapshot, with the own writes below a mark. Without a mark it has the newest versions and all own writes.
    pub fn scan(
        self: &Arc<Self>,
        tree: &ShardedTree,
        range: KeyRange,
        reverse: bool,
        at: (Timestamp, Option<u32>),
    ) -> Box<dyn Scan> {
        self.scan_for(ScanOutput::Rows {}, tree, range, reverse, at)
    }

    pub(super) fn scan_for(
        self: &Arc<Self>,
        mut output: ScanOutput,
        tree: &ShardedTree,
        range: KeyRange,
        reverse: bool,
        (snapshot, mark): (Timestamp, Option<u32>),
    ) -> Box<dyn Scan> {
        let mut scan = ShardScan {
            txn: self.clone(),
            tree: tree.number,
            is_parallel: tree.scheme.is_hashed,
            needs_order: true,
            reverse,
            cursors: VecDeque::new(),
            own_limit: mark.unwrap_or(u32::MAX),
            own_range: range.clone(),
            next_own: None,
        };
        scan.next_own = scan.take_own();
        let mut row_count_max = FIRST_ROW_COUNT;
        match &output {
            ScanOutput::Pushed { pushdown } if pushdown.aggregates && scan.next_own.is_some() => {
                output = ScanOutput::Rows {}
            }
            ScanOutput::Pushed { pushdown } if pushdown.aggregates && !pushdown.needs_order => {
                (scan.is_parallel, scan.needs_order, row_count_max) = (true, false, ROW_COUNT_MAX);
            }
            _ => {}
        }
        if buggify!(self.router.hooks, "shards: a scan begins with one row") {
            row_count_max = 1;
        }
        let (span, at) = (tree.scheme.span(&range), ReadTime { snapshot, is_current: mark.is_none() });
        let request = ScanRequest { tree: tree.number, span, range, reverse, at, row_count_max, output };
        scan.cursors.push_back(Cursor {
            rows: VecDeque::new(),
            rest: Some(request).filter(|it| !it.span.is_empty()),
        });
        Box::new(scan)
    }
}

impl Scan for ShardScan {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            loop {
                self.fill(cx).await?;
                if self.cursors.is_empty() && self.next_own.is_none() {
                    return Ok(false);
                }
                let taken = Vec::from_iter(
                    std::iter::from_fn(|| self.take_row())
                        .take(sink.wanted_rows().clamp(1, SINK_ROW_COUNT_MAX)),
                );
                cx.charge(256 * taken.len()).await?;
                let rows = taken.iter().filter_map(|(key, value)| {
                    Some(RowRef { key_prefix: &[], key_suffix: &key.0, value: &value.as_ref()?.0 })
                });
                let rows = Vec::from_iter(rows);
                let flow = match sink.wants_keys() {
                    _ if rows.is_empty() => Flow::More,
                    true => sink.rows(&rows)?,
                    false => {
                        sink.values(&Vec::from_iter(rows.iter().map(|it| it.value)), Default::default())?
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
    /// How many cursors may have the next row.
    fn active_count(&self) -> usize {
        if self.is_parallel { self.cursors.len() } else { self.cursors.len().min(1) }
    }

    /// Fetches until each of those has a row.
    async fn fill(&mut self, cx: &Cx) -> Result<()> {
        let mut backoff = Backoff::default();
        loop {
            self.cut_cursors();
            let (count, txn) = (self.active_count(), &*self.txn);
            let fetches = Vec::from_iter(
                self.cursors
                    .iter_mut()
                    .take(count)
                    .filter(|it| it.rows.is_empty())
                    .map(|it| it.fetch(cx, txn)),
            );
            if fetches.is_empty() {
                return Ok(());
            }
            if join_all(fetches).await.into_iter().collect::<Result<Vec<bool>>>()?.contains(&false) {
                backoff.pause(&txn.router, cx).await?;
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
                    if self.reverse {
                        spans.reverse();
                    }
                    let requests = spans.into_iter().map(|span| ScanRequest { span, ..request.clone() });
                    self.cursors.extend(requests.map(|it| Cursor { rows: VecDeque::new(), rest: Some(it) }));
                }
                _ => self.cursors.push_back(cursor),
            }
        }
    }

    /// The next row or own deletion; `None` at the end, or when a cursor must fetch first.
    fn take_row(&mut self) -> Option<(Bytes, Option<Bytes>)> {
        let (reverse, mut first) = (self.reverse, None::<(usize, &Bytes)>);
        let precedes = |a: &Bytes, b: &Bytes| if reverse { a > b } else { a < b };
        for (place, cursor) in self.cursors.iter().take(self.active_count()).enumerate() {
            if cursor.rows.is_empty() && !self.needs_order {
                continue;
            }
            let key = &cursor.rows.front()?.0;
            if first.is_none_or(|it| precedes(key, it.1)) {
                first = Some((place, key));
            }
        }
        if let Some((place, key)) = first {
            match &self.next_own {
                Some(own) if precedes(&own.0, key) => {}
                Some(own) if own.0 == *key => drop(self.cursors[place].rows.pop_front()),
                _ => return self.cursors[place].rows.pop_front().map(|(key, value)| (key, Some(value))),
            }
        }
        let own = self.next_own.take()?;
        self.next_own = self.take_own();
        Some(own)
    }

    fn take_own(&mut self) -> Option<(Bytes, Option<Bytes>)> {
        let after = |key: &[u8]| Key::before(self.tree, &[key, &[0]].concat());
        let start = match &self.own_range.start {
            Bound::Included(key) => Key::before(self.tree, key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => Key::before(self.tree, &[]),
        };
        let end = match &self.own_range.end {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => Key::before(self.tree, key),
            Bound::Unbounded => Key::before(self.tree + 1, &[]),
        };
        let state = lock(&self.txn.state);
        let keys = (start < end).then(|| state.keys.range(start..end))?;
        let mut writes = keys
            .filter_map(|(key, held)| Some((key.bytes.clone(), held.write_before(self.own_limit)?.clone())));
        let found = if self.reverse { writes.next_back() } else { writes.next() }?;
        pass(&mut self.own_range, &found.0, self.reverse);
        Some(found)
    }
}

impl Cursor {
    /// Returns whether the shard has answered.
    async fn fetch(&mut self, cx: &Cx, txn: &Coordinator) -> Result<bool> {
        let Some(request) = &mut self.rest else { return Ok(true) };
        let reply =
            txn.router.try_at(cx, &request.span.start, Request::Scan { scan: request.clone() }).await?;
        let Some(Reply::Rows { rows, resume, newest }) = reply else { return Ok(false) };
        txn.record_seen(newest.max(request.at.snapshot));
        (self.rows, request.row_count_max) = (rows.into(), ROW_COUNT_MAX.min(8 * request.row_count_max));
        match resume {
            Some(key) => pass(&mut request.range, &key, request.reverse),
            None => self.rest = None,
        }
        Ok(true)
    }
}

fn pass(range: &mut KeyRange, key: &Bytes, reverse: bool) {
    *(if reverse { &mut range.end } else { &mut range.start }) = Bound::Excluded(key.0.to_vec());
}
