//! Visits the entries of an index in place. It passes over short gaps, and descends the tree again for longer ones.

use super::IndexAccess;
use orrery_base::Result;
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink};
use std::ops::Bound;

/// Passing over so many entries costs about as much as a descent.
const RUN_ENTRY_COUNT: usize = 32;

/// Where a scan goes on.
pub(super) enum Next {
    Entry,
    /// At this key, which is above the current one.
    Seek(Vec<u8>),
    Stop,
}

type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<Next> + Send + 'a;

impl IndexAccess<'_> {
    /// Calls `visit` with the keys and values that the snapshot has in a range.
    pub(super) async fn skip_scan(self, mut range: KeyRange, visit: &mut Visit<'_>) -> Result<()> {
        let mut sink = Visitor { visit, key: Vec::new(), next: Next::Entry };
        let mut scan = self.txn.scan(self.tree(), range.clone(), ReadMode::Snapshot, false)?;
        while scan.next_batch(self.cx, &mut sink).await? {
            match std::mem::replace(&mut sink.next, Next::Entry) {
                Next::Entry => {}
                Next::Seek(key) if range.contains(&key) => {
                    self.cx.charge(256).await?;
                    range.start = Bound::Included(key);
                    scan = self.txn.scan(self.tree(), range.clone(), ReadMode::Snapshot, false)?;
                }
                Next::Seek(_) | Next::Stop => break,
            }
        }
        Ok(())
    }
}

struct Visitor<'a> {
    visit: &'a mut Visit<'a>,
    key: Vec<u8>,
    next: Next,
}

impl RowSink for Visitor<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            self.key.clear();
            row.key_into(&mut self.key);
            match &self.next {
                Next::Stop => break,
                Next::Seek(target) if self.key < *target => {}
                Next::Seek(_) | Next::Entry => self.next = (self.visit)(&self.key, row.value)?,
            }
        }
        // Even a damaged key must not send the scan backwards.
        if matches!(&self.next, Next::Seek(target) if *target <= self.key) {
            self.next = Next::Entry;
        }
        Ok(if matches!(self.next, Next::Entry) { Flow::More } else { Flow::Full })
    }

    fn wanted_rows(&self) -> usize {
        RUN_ENTRY_COUNT
    }
}
