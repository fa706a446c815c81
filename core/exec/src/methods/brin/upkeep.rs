//! Keeps zones up to date, a little in each transaction. First pending entries widen their zones. Then the stale zones are summarized again
//! from the table's rows, which narrows them, splits the large ones and removes the empty ones.

use super::summary;
use super::zone::{ZONE, Zone, ZoneWriter, key_of, row_range, split_value};
use crate::methods::skip_scan::Next;
use crate::methods::{IndexAccess, pending};
use crate::{CopiedColumns, CopiedRows, VirtualColumns};
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::{Governor, Result, injected_bug, probe};
use orrery_types::encode;
use std::ops::Bound;

/// A step summarizes about so many rows, in whole zones.
const STEP_ROW_COUNT: usize = 1 << 16;

/// Does one step, at the position that the last one returned. Returns `None` at the end, or if another transaction is merging.
///
/// The transaction is at READ COMMITTED, and holds a ROW SHARE lock on the table, whose newest definition `at` has.
pub async fn upkeep_step(
    at: IndexAccess<'_>,
    computed: &VirtualColumns,
    position: Option<Vec<u8>>,
) -> Result<Option<Vec<u8>>> {
    if !pending::lock_for_merge(at).await? {
        return Ok(None);
    }
    let Some([ZONE, start @ ..]) = position.as_deref() else {
        return Ok(Some(merge_pending(at, position.clone()).await?.unwrap_or(vec![ZONE])));
    };
    // A snapshot that is taken under the lock has every row whose pending entry is gone (BRIN1).
    at.txn.begin_statement()?;
    match stale_zone(at, start).await? {
        Some(zone) => Ok(summarize(at, computed, zone).await?.map(|next| key_of(&next))),
        None => Ok(None),
    }
}

pub async fn has_stale_zone(at: IndexAccess<'_>) -> Result<bool> {
    Ok(stale_zone(at, &[]).await?.is_some())
}

pub async fn zone_count(at: IndexAccess<'_>) -> Result<usize> {
    let mut count = 0;
    at.skip_scan(KeyRange::prefix(&[ZONE]), &mut |_, _| {
        count += 1;
        Ok(Next::Entry)
    })
    .await?;
    Ok(count)
}

async fn merge_pending(at: IndexAccess<'_>, after: Option<Vec<u8>>) -> Result<Option<Vec<u8>>> {
    let step = pending::take_step(at, after, |key| Ok(&key[1..])).await?;
    let mut rest = &step.entries[..];
    // It goes backwards, because a zone knows only its start.
    while let Some((last, _)) = rest.last() {
        let mut zone = Zone::of_row(at, &last[1..], ReadMode::Current).await?;
        let (earlier, own) = rest.split_at(rest.partition_point(|(key, _)| key[1..] < zone.start[..]));
        if !injected_bug!(at.cx.hooks(), BrinMergeKeepsSummary) {
            for (_, entry) in own {
                zone.summary = summary::union(&zone.summary, entry)?;
            }
        }
        zone.changes_left = zone.changes_left.saturating_sub(own.len() as u32);
        zone.write(at)?;
        at.spill().await?;
        rest = earlier;
    }
    step.finish(at).await
}

/// The first one that starts at this row key or later.
async fn stale_zone(at: IndexAccess<'_>, start: &[u8]) -> Result<Option<Zone>> {
    let mut found = None;
    let range = KeyRange { start: Bound::Included(key_of(start)), end: Bound::Unbounded };
    at.skip_scan(range, &mut |key, value| {
        let (changes_left, _) = split_value(value)?;
        if changes_left > 0 {
            return Ok(Next::Entry);
        }
        found = Some(Zone::read(key, value)?);
        Ok(Next::Stop)
    })
    .await?;
    Ok(found)
}

/// Replaces a zone by those of its rows. Returns the start of the zone after them.
async fn summarize(at: IndexAccess<'_>, computed: &VirtualColumns, zone: Zone) -> Result<Option<Vec<u8>>> {
    probe!(at.cx.hooks(), "brin: a stale zone is summarized");
    let later = KeyRange { start: Bound::Excluded(key_of(&zone.start)), end: Bound::Unbounded };
    let next = at.first(later, false).await?.map(|(key, _)| key[1..].to_vec());
    let mut scan =
        at.txn.scan(at.table.tree, row_range(&zone.start, next.as_deref()), ReadMode::Snapshot, false)?;
    at.txn.delete(at.tree(), &key_of(&zone.start))?;

    let layout = encode::layout(at.table);
    let old_rows = encode::OldRows::of(at.table);
    let wanted = at.index.columns.iter().map(|column| column.ordinal).chain(computed.inputs()).collect();
    let mut writer = ZoneWriter::starting_at(zone.start.clone());
    let mut rows_left = STEP_ROW_COUNT.next_multiple_of(at.index.zone_row_count());
    let mut has_more = true;
    while has_more {
        let mut run = CopiedColumns::new(wanted);
        has_more = scan.next_batch(at.cx, &mut run).await?;
        let CopiedRows(stored) = run.copied;
        at.cx.charge(128 * stored.len()).await?;
        let mut rows =
            stored.iter().map(|(_, bytes)| old_rows.decode(&layout, bytes)).collect::<Result<Vec<_>>>()?;
        computed.fill(&mut rows, &Governor::default())?;
        for ((row_key, _), row) in stored.into_iter().zip(rows) {
            if rows_left == 0 {
                // The rest keeps the old summary until the next step.
                Zone { start: row_key.clone(), ..zone }.write(at)?;
                return writer.finish(at).map(|()| Some(row_key));
            }
            rows_left -= 1;
            writer.push(at, &row, &row_key)?;
        }
    }
    writer.finish(at).map(|()| next)
}
