//! Answers a scan with one page of rows: as they are, through a pushed-down program, or with their past versions.

use super::Leader;
use super::dead_ranges::{DeadRange, successor};
use super::read::{ReadScope, Snapshot};
use super::rows::{Version, damaged_row};
use super::staged::VisibleWrite;
use crate::key::{BATCH_BYTES, Route};
use crate::message::{OwnWrites, PastVersion, Scan, ScanOutput, ScanPage, ScannedRow, ShardResult, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{Flow, KeyRange, Period, ReadMode, RowRef, RowSink, SINK_ROW_COUNT_MAX, Transaction};
use orrery_base::{Cx, Result, Timestamp, TreeId, buggify, probe};
use orrery_store::Txn;
use std::ops::{Bound, Range};

/// A page ends after so many rows of the store, even if none of them is visible.
const VISITED_COUNT_MAX: usize = 1 << 16;
/// So many tombstones in a row are worth a [`DeadRange`].
const DEAD_RUN_MIN: usize = 32;

struct Page<'a> {
    request: &'a Scan,
    /// Keys and values. `rows` says where each row has them.
    bytes: Vec<u8>,
    rows: Vec<PageRow>,
    /// The indexes of the rows whose values are in the undo log, with their newest versions.
    unresolved: Vec<(usize, Version)>,
    unresolved_bytes: usize,
    visited_count: usize,
    /// The key and the route of the last row that was visited.
    last_key: Vec<u8>,
    last_route: Option<Route>,
    newest: Timestamp,
    /// An overlay must know the times of tombstones too.
    keeps_tombstones: bool,
    dead_run: Option<DeadRun>,
    dead_run_min: usize,
    dead_ranges: Vec<DeadRange>,
}

struct PageRow {
    key: Range<usize>,
    value: Option<Range<usize>>,
    time: Timestamp,
}

/// The tombstones and skipped ranges that the scan has passed since the last row with a value.
struct DeadRun {
    range: DeadRange,
    visited_count: usize,
}

impl Leader {
    pub(super) async fn scan(
        &self,
        cx: &Cx,
        request: Scan,
        own: Option<&OwnWrites>,
    ) -> ShardResult<ScanPage> {
        let Scan { tree, ref span, ref range, reverse, at, ref output, .. } = request;
        self.confirm(cx, at).await?;
        let wants_versions = matches!(output, ScanOutput::Versions { .. });
        let Snapshot { txn, overlays, write_count } = loop {
            let snapshot = self.snapshot(cx, ReadScope { span, tree, range }, at, own).await?;
            if snapshot.overlays.is_empty() || !wants_versions {
                break snapshot;
            }
            // Staged writes get their place among the versions only when they are applied.
            self.until(|state| {
                Ok(state.staged.committed_overlays(tree, at.limit()).is_empty().then_some(()))
            })
            .await?;
        };
        if let ScanOutput::Versions { from, is_exact: true, .. } = output {
            self.state.with(|state| state.check_horizon(*from))?;
        }
        let mut page = Page::new(&request);
        page.keeps_tombstones = !overlays.is_empty();
        if buggify!(cx.hooks(), "shards: one tombstone makes a dead range") {
            page.dead_run_min = 1;
        }
        // A range that is known now was dead in the snapshot too, or the read cannot see its tombstones.
        let dead_ranges = match wants_versions || page.keeps_tombstones {
            true => Vec::new(),
            false => {
                self.state.with(|state| state.dead_ranges.within(TreeId(tree), range, reverse, at.snapshot))
            }
        };
        let has_more = page.fill(cx, &txn, dead_ranges).await?;
        page.resolve(cx, &txn).await?;
        self.state.with(|state| {
            page.last_route.inspect(|route| state.meter.record(*route, &page.last_key));
            page.dead_ranges
                .drain(..)
                .for_each(|dead| state.dead_ranges.record(TreeId(tree), dead, write_count));
        });
        let mut resume = has_more.then(|| Bytes::from(&page.last_key[..]));
        for overlay in &overlays {
            let staged = overlay.scan(cx, &txn, &request, &mut resume).await?;
            page.cover(staged, resume.as_deref());
        }
        let rows = page.rows.iter().filter_map(|row| {
            Some(RowRef {
                key_prefix: &[],
                key_suffix: &page.bytes[row.key.clone()],
                value: &page.bytes[row.value.clone()?],
            })
        });
        let rows = Vec::from_iter(rows);
        let mut newest = page.newest;
        let service = self.router.metadata.as_ref().and_then(|metadata| metadata.sql_service());
        let left = match (output, service.filter(|_| !buggify!(cx.hooks(), "shards: a program is not run"))) {
            (ScanOutput::Pushed { pushdown }, Some(service)) => {
                service.run_pushdown(&pushdown.program, &rows, &[])
            }
            (ScanOutput::Joined { pushdown, inner }, Some(service)) => {
                let keys = service.join_keys(&pushdown.program, &rows).unwrap_or_default();
                let joined = Box::pin(self.joined_rows(cx, span, inner, keys, at)).await?;
                joined.filter(|joined| joined.values.len() == rows.len()).and_then(|joined| {
                    newest = newest.max(joined.newest);
                    service.run_pushdown(&pushdown.program, &rows, &joined.values)
                })
            }
            _ => None,
        };
        let copy = |row: &RowRef<'_>, value: Option<&[u8]>| ScannedRow {
            key: row.key_suffix.into(),
            value: value.unwrap_or(row.value).into(),
        };
        let rows = match left {
            Some(left) => {
                probe!(cx.hooks(), "shards: a program runs in a shard");
                left.iter().map(|(index, value)| copy(&rows[*index], value.as_deref())).collect()
            }
            None => rows.iter().map(|row| copy(row, None)).collect(),
        };
        Ok(ScanPage { rows, resume, newest })
    }
}

impl<'a> Page<'a> {
    fn new(request: &'a Scan) -> Page<'a> {
        Page {
            request,
            bytes: Vec::new(),
            rows: Vec::new(),
            unresolved: Vec::new(),
            unresolved_bytes: 0,
            visited_count: 0,
            last_key: Vec::new(),
            last_route: None,
            newest: Timestamp::ZERO,
            keeps_tombstones: false,
            dead_run: None,
            dead_run_min: DEAD_RUN_MIN,
            dead_ranges: Vec::new(),
        }
    }

    /// Reads the rows around the dead ranges until the page is full. Returns whether more may follow.
    async fn fill(&mut self, cx: &Cx, txn: &Txn, dead_ranges: Vec<DeadRange>) -> Result<bool> {
        let mut unread = self.request.range.clone();
        let mut dead_ranges = dead_ranges.into_iter();
        loop {
            let dead = dead_ranges.next();
            let stretch = dead.as_ref().map_or(unread.clone(), |dead| self.take_stretch(&mut unread, dead));
            let mut scan =
                txn.scan(TreeId(self.request.tree), stretch, ReadMode::Snapshot, self.request.reverse)?;
            let mut has_more = true;
            while has_more && !self.is_full() {
                has_more = scan.next_batch(cx, self).await?;
            }
            match dead {
                Some(dead) if !self.is_full() => {
                    probe!(cx.hooks(), "shards: a scan skips deleted rows");
                    self.newest = self.newest.max(dead.time);
                    self.extend_dead_run(dead, 0);
                }
                _ => {
                    self.end_dead_run();
                    return Ok(has_more || dead.is_some());
                }
            }
        }
    }

    /// Returns the unread keys that the scan meets before a dead range, and leaves those after it.
    fn take_stretch(&self, unread: &mut KeyRange, dead: &DeadRange) -> KeyRange {
        let mut stretch = unread.clone();
        let (below, above) =
            if self.request.reverse { (unread, &mut stretch) } else { (&mut stretch, unread) };
        if !matches!(&below.end, Bound::Included(end) | Bound::Excluded(end) if *end < dead.start) {
            below.end = Bound::Excluded(dead.start.clone());
        }
        if !matches!(&above.start, Bound::Included(start) | Bound::Excluded(start) if *start >= dead.end) {
            above.start = Bound::Included(dead.end.clone());
        }
        stretch
    }

    fn extend_dead_run(&mut self, dead: DeadRange, visited_count: usize) {
        let Some(run) = &mut self.dead_run else {
            self.dead_run = Some(DeadRun { range: dead, visited_count });
            return;
        };
        run.visited_count += visited_count;
        run.range.time = run.range.time.max(dead.time);
        match self.request.reverse {
            true => run.range.start = dead.start,
            false => run.range.end = dead.end,
        }
    }

    fn end_dead_run(&mut self) {
        let run = self.dead_run.take().filter(|run| run.visited_count >= self.dead_run_min);
        self.dead_ranges.extend(run.map(|run| run.range));
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= self.request.row_count_max
            || self.bytes.len() + self.unresolved_bytes >= BATCH_BYTES
            || self.visited_count >= VISITED_COUNT_MAX
    }

    fn append(&mut self, bytes: &[u8]) -> Range<usize> {
        self.bytes.extend_from_slice(bytes);
        self.bytes.len() - bytes.len()..self.bytes.len()
    }

    fn push_last_key(&mut self, value: Option<&[u8]>, time: Timestamp) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&self.last_key);
        let key = start..self.bytes.len();
        let value = value.map(|value| self.append(value));
        self.rows.push(PageRow { key, value, time });
    }

    async fn resolve(&mut self, cx: &Cx, txn: &Txn) -> Result<()> {
        for (index, newest) in std::mem::take(&mut self.unresolved) {
            let version = Version::at(cx, txn, Some(newest), self.request.at.limit()).await?;
            self.rows[index].time = version.as_ref().map_or(Timestamp::ZERO, |version| version.time);
            self.rows[index].value = match self.request.output {
                ScanOutput::Versions { from, to, .. } => {
                    Some(self.append(&history(cx, txn, version, Period { from, to }).await?.to_bytes()))
                }
                _ => version.and_then(|version| version.value).map(|value| self.append(&value)),
            };
        }
        Ok(())
    }

    /// Merges staged writes into the rows, and drops the rows after `last_key`.
    fn cover(&mut self, staged: Vec<VisibleWrite>, last_key: Option<&[u8]>) {
        for write in staged {
            // The reader's own writes have no commit time.
            if write.time != Timestamp::MAX {
                self.newest = self.newest.max(write.time);
            }
            let key = self.append(&write.key);
            let value = write.value.map(|value| self.append(&value));
            self.rows.push(PageRow { key, value, time: write.time });
        }
        let key_of = |row: &PageRow| &self.bytes[row.key.clone()];
        let order =
            |left: &[u8], right: &[u8]| if self.request.reverse { right.cmp(left) } else { left.cmp(right) };
        self.rows.retain(|row| last_key.is_none_or(|last_key| order(key_of(row), last_key).is_le()));
        // The latest version of a key comes first, and stays.
        self.rows.sort_by(|left, right| order(key_of(left), key_of(right)).then(right.time.cmp(&left.time)));
        self.rows.dedup_by(|later, first| key_of(later) == key_of(first));
    }
}

/// The versions up to this one that were current in a period, the oldest first.
async fn history(cx: &Cx, txn: &Txn, mut next: Option<Version>, period: Period) -> Result<Vec<PastVersion>> {
    let mut versions = Vec::new();
    let mut until = Timestamp::MAX;
    while let Some(version) = next.filter(|_| until > period.from) {
        next = version.earlier(cx, txn).await?;
        let since = version.time;
        versions.extend(version.value.filter(|_| since <= period.to).map(|value| PastVersion {
            since,
            until,
            value,
        }));
        until = since;
    }
    versions.reverse();
    Ok(versions)
}

impl RowSink for Page<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let Scan { span, at, output, .. } = self.request;
        for row in rows {
            let version = Version::peek(row.value).ok_or_else(damaged_row)?;
            self.visited_count += 1;
            self.last_route = Some(version.route);
            self.last_key.clear();
            self.last_key.extend_from_slice(row.key_prefix);
            self.last_key.extend_from_slice(row.key_suffix);
            if version.value.is_some() {
                self.end_dead_run();
            } else {
                let tombstone = DeadRange {
                    start: self.last_key.clone(),
                    end: successor(&self.last_key),
                    time: version.time,
                };
                self.extend_dead_run(tombstone, 1);
            }
            if !version.route.is_in(&self.last_key, span) {
                continue;
            }
            if version.time > at.limit() || matches!(output, ScanOutput::Versions { .. }) {
                self.unresolved.push((self.rows.len(), decoded(row.value)?));
                self.unresolved_bytes += version.value.map_or(0, <[u8]>::len);
                self.push_last_key(None, version.time);
                continue;
            }
            self.newest = self.newest.max(version.time);
            if version.value.is_some() || self.keeps_tombstones {
                self.push_last_key(version.value, version.time);
            }
        }
        Ok(if self.is_full() { Flow::Full } else { Flow::More })
    }

    fn wanted_rows(&self) -> usize {
        self.request.row_count_max.max(self.visited_count).min(SINK_ROW_COUNT_MAX)
    }
}
