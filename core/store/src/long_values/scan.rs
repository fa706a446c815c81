//! A scan of a table that has heads. Rows go straight to the sink until one lacks a column that the sink wants. From there on they
//! wait in a queue, since the store cannot be read while it shows a leaf.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use orrery_base::kv::{
    ColumnRun, Flow, KeyRange, ReadMode, RowChange, RowRef, RowSink, SINK_ROW_COUNT_MAX, Scan, ScanStep,
};
use orrery_base::long_values::ColumnSet;
use orrery_base::prefetch::Ahead;
use orrery_base::task::BoxFuture;
use orrery_base::{Cx, Error, PagePtr, Result, TreeId};
use orrery_column::long_values::{Head, with_placeholders};

use super::join::{Joined, Joiner, Parts};
use crate::Txn;

/// The sink limits its batch in bytes, which it can do only between two calls.
const CALL_BYTES: usize = 64 << 10;

impl Txn {
    /// Scans a tree of this store, with the long values that the sink wants.
    pub(crate) fn scan_joined(
        &self,
        tree: TreeId,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Result<Box<dyn Scan>> {
        let (point, heads): (_, Box<dyn Scan>) = if self.is_time_travel {
            (self.read_point(ReadMode::Snapshot)?, Box::new(self.scan_history(tree, range, reverse)?))
        } else {
            let mut scan = Box::new(self.scan_range(tree, range, mode, reverse)?);
            if !scan.view().may_have_long_values(tree) && !self.has_written_long_values(tree) {
                return Ok(scan);
            }
            if mode == ReadMode::Current {
                // A later write could otherwise come between a head and its parts (LVAL2).
                scan.ignore_writes_from(self.next_mark());
            }
            (scan.read_point(), scan)
        };
        let joiner = Joiner::new(self.store.clone(), tree, point, self.is_time_travel);
        Ok(Box::new(JoiningScan { heads, has_more_heads: true, waiting: VecDeque::new(), joiner }))
    }
}

struct JoiningScan {
    heads: Box<dyn Scan>,
    has_more_heads: bool,
    waiting: VecDeque<Waiting>,
    joiner: Joiner,
}

enum Waiting {
    Row { key: Vec<u8>, stored: Vec<u8> },
    Columns { block: Arc<[u8]>, id: (u64, u64), rows: Range<usize> },
}

impl Waiting {
    fn row(row: &RowRef<'_>) -> Waiting {
        Waiting::Row { key: [row.key_prefix, row.key_suffix].concat(), stored: row.value.to_vec() }
    }
}

struct Delivery {
    flow: Flow,
    missing: Option<PagePtr>,
    byte_count: usize,
}

impl JoiningScan {
    /// Calls the sink at most once, with what is first in the queue.
    fn deliver(&mut self, sink: &mut dyn RowSink) -> Result<Delivery> {
        let mut delivery = Delivery { flow: Flow::More, missing: None, byte_count: 0 };
        if let Some(Waiting::Columns { block, id, rows }) = self.waiting.front() {
            delivery.flow = sink.columns(ColumnRun { block, id: *id, rows: rows.clone(), changes: &[] })?;
            self.waiting.pop_front();
            return Ok(delivery);
        }
        let mut ready = Vec::new();
        while let Some(Waiting::Row { key, stored }) = self.waiting.front_mut()
            && ready.len() < sink.wanted_rows().clamp(1, SINK_ROW_COUNT_MAX)
            && delivery.byte_count < CALL_BYTES
        {
            // The sink can judge only the row that it would get next, and a row with gathered parts must be finished.
            let may_pass = ready.is_empty() && self.joiner.parts.bytes.is_empty();
            if !(may_pass && sink.passes_over(Head::of(stored).map_or(stored.len(), Head::row_len))) {
                match self.joiner.join(key, stored, fetched_columns(sink))? {
                    Joined::Row(row) => {
                        delivery.byte_count += row.len();
                        ready.push((std::mem::take(key), row));
                    }
                    Joined::Missing(page) => {
                        delivery.missing = Some(page);
                        break;
                    }
                }
            }
            self.waiting.pop_front();
        }
        delivery.flow =
            push(sink, ready.iter().map(|(key, value)| RowRef { key_prefix: &[], key_suffix: key, value }))?;
        Ok(delivery)
    }
}

impl Scan for JoiningScan {
    fn next_batch<'a>(&'a mut self, cx: &'a Cx, sink: &'a mut dyn RowSink) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let mut flow = Flow::More;
            while flow == Flow::More {
                if !self.waiting.is_empty() {
                    let delivery = self.deliver(sink)?;
                    flow = delivery.flow;
                    if let Some(page) = delivery.missing.filter(|_| flow == Flow::More) {
                        self.joiner.load(cx, page).await?;
                    }
                    cx.charge(delivery.byte_count).await?;
                } else if self.has_more_heads {
                    let mut sorter = Sorter { sink, waiting: &mut self.waiting, flow };
                    self.has_more_heads = self.heads.next_batch(cx, &mut sorter).await?;
                    flow = sorter.flow;
                } else {
                    break;
                }
            }
            Ok(self.has_more_heads || !self.waiting.is_empty())
        })
    }

    fn try_next(&mut self, sink: &mut dyn RowSink) -> Result<ScanStep> {
        if self.waiting.is_empty() && self.has_more_heads {
            let step =
                self.heads.try_next(&mut Sorter { sink, waiting: &mut self.waiting, flow: Flow::More })?;
            self.has_more_heads = step != ScanStep::End;
            if self.waiting.is_empty() {
                return Ok(step);
            }
        }
        Ok(match self.deliver(sink)?.missing {
            // The caller may drop the scan before it loads the page, which nothing would keep then.
            Some(_) if self.joiner.parts.newer_view.is_some() => {
                return Err(Error::unsupported("this scan without a task"));
            }
            Some(page) => ScanStep::Missing(page),
            None if self.has_more_heads || !self.waiting.is_empty() => ScanStep::More,
            None => ScanStep::End,
        })
    }

    fn restart(&mut self, prefix: &[u8]) -> bool {
        let has_restarted = self.heads.restart(prefix);
        if has_restarted {
            self.has_more_heads = true;
            self.waiting.clear();
            self.joiner.parts = Parts::default();
        }
        has_restarted
    }
}

fn push<'a>(sink: &mut dyn RowSink, rows: impl ExactSizeIterator<Item = RowRef<'a>>) -> Result<Flow> {
    match rows.len() {
        0 => Ok(Flow::More),
        _ if sink.wants_keys() => sink.rows(&Vec::from_iter(rows)),
        _ => sink.values(&Vec::from_iter(rows.map(|row| row.value)), Ahead::default()),
    }
}

fn fetched_columns(sink: &dyn RowSink) -> ColumnSet {
    sink.wanted_columns().without(sink.null_tested_columns())
}

fn stub_of(stored: &[u8]) -> &[u8] {
    Head::of(stored).map_or(stored, |head| head.stub)
}

fn stub<'a>(row: &RowRef<'a>) -> RowRef<'a> {
    RowRef { value: stub_of(row.value), ..*row }
}

/// Sorts the rows of the inner scan into those that the sink can take at once and those that must wait.
struct Sorter<'a> {
    sink: &'a mut dyn RowSink,
    waiting: &'a mut VecDeque<Waiting>,
    /// Whether the sink itself is full.
    flow: Flow,
}

impl Sorter<'_> {
    /// The wanted columns that some of the rows lack.
    fn missing<'r>(&self, rows: impl Iterator<Item = RowRef<'r>>) -> ColumnSet {
        let wanted = fetched_columns(self.sink);
        rows.filter_map(|row| Head::of(row.value))
            .flat_map(|head| head.references(wanted))
            .map(|reference| reference.ordinal.into())
            .collect()
    }

    fn with_placeholders<'r>(&self, values: impl Iterator<Item = &'r [u8]>) -> Vec<Cow<'r, [u8]>> {
        let columns = self.sink.null_tested_columns();
        values.map(|value| with_placeholders(value, columns)).collect()
    }

    fn record(&mut self, flow: Flow) -> Flow {
        if flow == Flow::Full {
            self.flow = flow;
        }
        flow
    }
}

impl RowSink for Sorter<'_> {
    fn values(&mut self, values: &[&[u8]], ahead: Ahead) -> Result<Flow> {
        let flow = if values.iter().any(|value| Head::of(value).is_some()) {
            let values = self.with_placeholders(values.iter().copied());
            self.sink.values(&Vec::from_iter(values.iter().map(|value| stub_of(value))), ahead)?
        } else {
            self.sink.values(values, ahead)?
        };
        Ok(self.record(flow))
    }

    /// A long value is found by its row's key.
    fn wants_keys(&self) -> bool {
        self.sink.wants_keys() || fetched_columns(self.sink) != ColumnSet::NONE
    }

    fn wanted_bytes(&self) -> usize {
        self.sink.wanted_bytes()
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let values = self.with_placeholders(rows.iter().map(|row| row.value));
        let rows = Vec::from_iter(rows.iter().zip(&values).map(|(row, value)| RowRef { value, ..*row }));
        let missing = self.missing(rows.iter().copied());
        if missing == ColumnSet::NONE && self.waiting.is_empty() {
            return push(self.sink, rows.iter().map(stub)).map(|flow| self.record(flow));
        }
        match self.sink.screen(&Vec::from_iter(rows.iter().map(stub)), missing) {
            Some(places) => self.waiting.extend(places.into_iter().map(|place| Waiting::row(&rows[place]))),
            None => self.waiting.extend(rows.iter().map(Waiting::row)),
        }
        Ok(if self.waiting.is_empty() { Flow::More } else { Flow::Full })
    }

    fn columns(&mut self, run: ColumnRun<'_>) -> Result<Flow> {
        // A column leaf has no heads, but the changes over it may.
        let values = self
            .with_placeholders(run.changes.iter().map(|change| change.new.map_or(&[][..], |row| row.value)));
        let changes = Vec::from_iter(run.changes.iter().zip(&values).map(|(change, value)| RowChange {
            new: change.new.map(|row| RowRef { value, ..row }),
            ..*change
        }));
        let run = ColumnRun { changes: &changes, ..run };
        if self.missing(run.changes.iter().filter_map(|change| change.new)) == ColumnSet::NONE
            && self.waiting.is_empty()
        {
            let changes = Vec::from_iter(
                run.changes.iter().map(|change| RowChange { new: change.new.as_ref().map(stub), ..*change }),
            );
            return self.sink.columns(ColumnRun { changes: &changes, ..run }).map(|flow| self.record(flow));
        }
        let block = Arc::<[u8]>::from(run.block);
        let unchanged = |rows: Range<usize>| {
            (!rows.is_empty()).then(|| Waiting::Columns { block: block.clone(), id: run.id, rows })
        };
        let mut next = run.rows.start;
        for change in run.changes {
            self.waiting.extend(unchanged(next..change.row));
            self.waiting.extend(change.new.as_ref().map(Waiting::row));
            next = change.row + usize::from(change.replaces);
        }
        self.waiting.extend(unchanged(next..run.rows.end));
        Ok(Flow::Full)
    }

    fn wanted_column_rows(&self) -> usize {
        self.sink.wanted_column_rows()
    }

    fn wanted_fields(&self, directory: &[u8]) -> Option<&[usize]> {
        self.sink.wanted_fields(directory)
    }

    fn is_query(&self) -> bool {
        self.sink.is_query()
    }

    fn wanted_rows(&self) -> usize {
        self.sink.wanted_rows()
    }
}
