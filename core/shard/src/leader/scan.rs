//! Answers a scan with one page of rows: as they are, through a pushed-down program, or with their past versions.

use super::Leader;
use super::rows::Version;
use crate::key::{BATCH_BYTES, Route};
use crate::message::{PastVersion, Reply, ScanOutput, ScanRequest, Served, decoded};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{Flow, Period, ReadMode, RowRef, RowSink, SINK_ROW_COUNT_MAX, Transaction};
use orrery_base::sharding::Position;
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, buggify, probe};
use orrery_store::Txn;
use std::ops::Range;

struct Page<'a> {
    request: &'a ScanRequest,
    /// Keys and values, and where each row has them.
    bytes: Vec<u8>,
    rows: Vec<(Range<usize>, Option<Range<usize>>)>,
    /// The places of the rows whose values are in the undo log, with their newest versions.
    unresolved: Vec<(usize, Version)>,
    unresolved_bytes: usize,
    first_route: Option<Route>,
    newest: Timestamp,
    position: Position,
}

impl Leader {
    pub(super) async fn scan(&self, cx: &Cx, request: ScanRequest) -> Served {
        let ScanRequest { tree, ref span, ref range, reverse, at, ref output, .. } = request;
        self.confirm(cx, at).await?;
        let txn = self.snapshot(cx, span, (tree, range), at).await?;
        if let ScanOutput::Versions { from, is_exact: true, .. } = output {
            self.state.with(|it| it.check_horizon(*from))?;
        }
        let (bytes, rows, unresolved, unresolved_bytes, first_route, newest, position) = Default::default();
        let mut page = Page {
            request: &request,
            bytes,
            rows,
            unresolved,
            unresolved_bytes,
            first_route,
            newest,
            position,
        };
        let (mut scan, mut has_more) =
            (txn.scan(TreeId(tree), range.clone(), ReadMode::Snapshot, reverse)?, true);
        while has_more && !page.is_full() {
            has_more = scan.next_batch(cx, &mut page).await?;
        }
        page.resolve(cx, &txn).await?;
        let slice = |range: &Range<usize>| &page.bytes[range.clone()];
        if let Some(route) = page.first_route {
            self.state.with(|it| it.meter.record(route, slice(&page.rows[0].0)));
        }
        let rows = page.rows.iter().filter_map(|(key, value)| {
            Some(RowRef { key_prefix: &[], key_suffix: slice(key), value: slice(value.as_ref()?) })
        });
        let resume = page.rows.last().filter(|_| has_more).map(|it| Bytes(slice(&it.0).into()));
        Ok(Reply::Rows { rows: self.output_of(output, &Vec::from_iter(rows)), resume, newest: page.newest })
    }

    fn output_of(&self, output: &ScanOutput, rows: &[RowRef<'_>]) -> Vec<(Bytes, Bytes)> {
        let copy = |row: &RowRef<'_>, value: Option<&[u8]>| {
            (Bytes(row.key_suffix.into()), Bytes(value.unwrap_or(row.value).into()))
        };
        if let ScanOutput::Pushed { pushdown } = output
            && !buggify!(self.router.hooks, "shards: a program is not run")
            && let Some(left) = self
                .router
                .home
                .as_ref()
                .and_then(|it| it.sql_service()?.run_pushdown(&pushdown.program.0, rows))
        {
            probe!(self.router.hooks, "shards: a program runs in a shard");
            return left.iter().map(|(place, value)| copy(&rows[*place], value.as_deref())).collect();
        }
        rows.iter().map(|it| copy(it, None)).collect()
    }
}

impl Page<'_> {
    fn is_full(&self) -> bool {
        self.rows.len() >= self.request.row_count_max
            || self.bytes.len() + self.unresolved_bytes >= BATCH_BYTES
    }

    fn append(&mut self, bytes: &[u8]) -> Range<usize> {
        self.bytes.extend_from_slice(bytes);
        self.bytes.len() - bytes.len()..self.bytes.len()
    }

    async fn resolve(&mut self, cx: &Cx, txn: &Txn) -> Result<()> {
        for (place, newest) in std::mem::take(&mut self.unresolved) {
            let version = Version::at(cx, txn, Some(newest), self.request.at.limit()).await?;
            self.rows[place].1 = match self.request.output {
                ScanOutput::Versions { from, to, .. } => {
                    Some(self.append(&history(cx, txn, version, Period { from, to }).await?.to_bytes()))
                }
                _ => version.and_then(|it| it.value).map(|it| self.append(&it.0)),
            };
        }
        Ok(())
    }
}

/// The versions up to this one that were current in a period, the oldest first.
async fn history(cx: &Cx, txn: &Txn, mut next: Option<Version>, period: Period) -> Result<Vec<PastVersion>> {
    let (mut all, mut until) = (Vec::new(), Timestamp::MAX);
    while let Some(version) = next.filter(|_| until > period.from) {
        next = version.earlier(cx, txn).await?;
        let since = version.time;
        all.extend(version.value.filter(|_| since <= period.to).map(|value| PastVersion {
            since,
            until,
            value,
        }));
        until = since;
    }
    all.reverse();
    Ok(all)
}

impl RowSink for Page<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let ScanRequest { span, at, output, .. } = self.request;
        for row in rows {
            let (route, time, mut value) =
                Version::peek(row.value).ok_or_else(|| Error::corrupt("a row of a shard is damaged"))?;
            let key = self.append(row.key_prefix).start..self.append(row.key_suffix).end;
            self.first_route.get_or_insert(route);
            route.position_into(&self.bytes[key.clone()], &mut self.position);
            if !span.contains(&self.position) {
                value = None;
            } else if time > at.limit() || matches!(output, ScanOutput::Versions { .. }) {
                self.unresolved.push((self.rows.len(), decoded(row.value)?));
                self.unresolved_bytes += value.take().map_or(0, <[u8]>::len);
            } else {
                self.newest = self.newest.max(time);
            }
            let value = value.map(|it| self.append(it));
            self.rows.push((key, value));
        }
        Ok(if self.is_full() { Flow::Full } else { Flow::More })
    }

    fn wanted_rows(&self) -> usize {
        self.request.row_count_max.min(SINK_ROW_COUNT_MAX)
    }
}
