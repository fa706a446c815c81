//! Reads the change log in a transaction's snapshot.

use super::{ENTRIES, EntryHeader, FLOOR_KEY, LoggedCommit, Lsn, PARTS, PartPrefix};
use crate::Txn;
use orrery_base::kv::{self, Flow, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState, TreeId};
use std::ops::Bound;
use std::sync::atomic::Ordering;

/// About what one read returns (I7).
const READ_BYTES: usize = 256 << 10;
/// Parts are large: more at once would exceed that, and the processor's cache.
const PART_COUNT: usize = 4;

/// Whole records of one commit.
pub struct ChangeBlock {
    pub commit: LoggedCommit,
    pub records: Vec<u8>,
    pub is_last: bool,
}

/// A place in the log, perhaps within a commit. It holds nothing, so each read may use a newer snapshot.
#[derive(Clone)]
pub struct ChangeCursor {
    after: Lsn,
    /// The commit that is being read, and its unread parts.
    within: Option<(LoggedCommit, KeyRange)>,
}

impl ChangeCursor {
    /// Before the first commit that ends after `position`.
    pub fn after(position: Lsn) -> ChangeCursor {
        ChangeCursor { after: position, within: None }
    }

    /// The end of the last commit that was read whole.
    pub fn position(&self) -> Lsn {
        self.after
    }

    /// Returns nothing at the end of what the snapshot sees. It moves only if it succeeds. Errors: 72000 (CHANGES2), XX001.
    pub async fn read(&mut self, cx: &Cx, txn: &Txn) -> Result<Vec<ChangeBlock>> {
        let floor = txn.change_floor(cx).await?;
        if self.after < floor {
            let message = format!("position {} is too old: changes are kept from {floor} on", self.after);
            return Err(Error::new(SqlState::SNAPSHOT_TOO_OLD, message)
                .with_hint("Read the table anew, and follow its changes from there."));
        }
        if let Some((commit, mut parts)) = self.within.clone() {
            let records = read_parts(cx, txn, &mut parts).await?;
            let is_last = records.is_empty();
            *self = if is_last {
                ChangeCursor::after(commit.end)
            } else {
                ChangeCursor { after: self.after, within: Some((commit, parts)) }
            };
            return Ok(vec![ChangeBlock { commit, records, is_last }]);
        }
        let (mut blocks, mut next) = (Vec::new(), self.clone());
        for (key, value) in read_rows(cx, txn, ENTRIES, &mut entries_after(self.after)).await? {
            let ((header, records), end) = (EntryHeader::split(&value)?, Lsn::from_key(&key)?);
            let commit = LoggedCommit {
                start: Lsn(end.0.saturating_sub(header.length)),
                end,
                txn: header.txn,
                time: header.time,
            };
            blocks.push(ChangeBlock { commit, records: records.to_vec(), is_last: header.parts.is_none() });
            if let Some(prefix) = header.parts {
                next.within = Some((commit, KeyRange::prefix(&prefix)));
                break;
            }
            next.after = end;
        }
        *self = next;
        Ok(blocks)
    }
}

impl Txn {
    /// The end of the last commit in the snapshot's change log.
    pub async fn change_position(&self, cx: &Cx) -> Result<Lsn> {
        let floor = self.change_floor(cx).await?;
        let (mut scan, mut last) =
            (self.scan(ENTRIES, entries_after(floor), ReadMode::Snapshot, true)?, Collected::up_to(1));
        while scan.next_batch(cx, &mut last).await? && last.rows.is_empty() {}
        last.rows.first().map_or(Ok(floor), |it| Lsn::from_key(&it.0))
    }

    /// The oldest position from which the log can be read.
    pub async fn change_floor(&self, cx: &Cx) -> Result<Lsn> {
        kv::value_of(cx, self, ENTRIES, FLOOR_KEY, ReadMode::Snapshot)
            .await?
            .map_or(Ok(Lsn::FIRST), |it| Lsn::from_key(&it))
    }

    /// The records of its own earlier statements; `None` if they have more than `bytes_max`.
    pub async fn own_changes(&self, cx: &Cx, bytes_max: usize) -> Result<Option<Vec<u8>>> {
        let (mut records, prefix): (Vec<u8>, Option<PartPrefix>) =
            self.changes.get().map_or_else(Default::default, |buffer| {
                let buffer = lock(buffer);
                (buffer.records_before(self.statement_start.load(Ordering::Relaxed)).to_vec(), buffer.parts)
            });
        if let Some(mut parts) = prefix.map(|it| KeyRange::prefix(&it)) {
            while records.len() <= bytes_max
                && let more = read_parts(cx, self, &mut parts).await?
                && !more.is_empty()
            {
                records.extend(more);
            }
        }
        Ok(Some(records).filter(|it| it.len() <= bytes_max))
    }
}

pub(super) fn entries_after(position: Lsn) -> KeyRange {
    KeyRange { start: Bound::Excluded(position.to_key().to_vec()), end: Bound::Unbounded }
}

async fn read_parts(cx: &Cx, txn: &Txn, parts: &mut KeyRange) -> Result<Vec<u8>> {
    let rows = read_some(
        cx,
        txn,
        PARTS,
        parts,
        Collected { row_count_max: PART_COUNT, ..Collected::up_to(READ_BYTES) },
    )
    .await?;
    Ok(Vec::from_iter(rows.into_iter().map(|it| it.1)).concat())
}

/// Takes the first rows off a range of any tree, a few hundred KB of them.
pub async fn read_rows(
    cx: &Cx,
    txn: &Txn,
    tree: TreeId,
    range: &mut KeyRange,
) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    read_some(cx, txn, tree, range, Collected::up_to(READ_BYTES)).await
}

async fn read_some(
    cx: &Cx,
    txn: &Txn,
    tree: TreeId,
    range: &mut KeyRange,
    mut found: Collected,
) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut scan = txn.scan(tree, range.clone(), ReadMode::Snapshot, false)?;
    while scan.next_batch(cx, &mut found).await? && found.free_bytes > 0 {}
    if let Some(last) = found.rows.last() {
        range.start = Bound::Excluded(last.0.clone());
    }
    Ok(found.rows)
}

struct Collected {
    rows: Vec<(Vec<u8>, Vec<u8>)>,
    free_bytes: usize,
    /// Of one step of the scan.
    row_count_max: usize,
}

impl Collected {
    fn up_to(free_bytes: usize) -> Self {
        Collected { rows: Vec::new(), free_bytes, row_count_max: 64 }
    }
}

impl RowSink for Collected {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            self.rows.push(([row.key_prefix, row.key_suffix].concat(), row.value.to_vec()));
            self.free_bytes = self.free_bytes.saturating_sub(row.value.len() + 64);
        }
        Ok(if self.free_bytes > 0 { Flow::More } else { Flow::Full })
    }

    fn wanted_rows(&self) -> usize {
        self.free_bytes.clamp(1, self.row_count_max)
    }

    fn is_query(&self) -> bool {
        false
    }
}
