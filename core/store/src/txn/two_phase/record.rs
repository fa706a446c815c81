//! The stored form of a prepared transaction (docs/internals/format.md): a header, and its locks and writes in numbered parts.

use super::{PREPARED_TREE, PreparedTxn};
use crate::lock::LockId;
use crate::lock::compacted::{CompactedLocks, RunPosition};
use crate::mem::merge::MergedRun;
use crate::mem::sealed::SealedWrites;
use crate::mem::view::Layer;
use crate::pages::{RunCursor, RunEntry};
use crate::range_tombstone::DeletedRange;
use crate::txn::Txn;
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, TxnId};
use std::sync::Arc;

const HEADER: u8 = 1;
const PART: u8 = 2;
const VERSION: u8 = 1;
const PART_BYTES: usize = 32 << 10;

#[derive(Debug, PartialEq)]
pub(super) enum Item<'a> {
    Lock(LockId, u8),
    /// Without a value it is a delete.
    Write(TreeId, &'a [u8], Option<&'a [u8]>),
    DeleteRange(DeletedRange),
}

impl<'a> Item<'a> {
    fn encode(&self, into: &mut Vec<u8>) {
        match *self {
            Item::Lock(LockId::Row(hash), mode) => {
                into.extend([0, mode].into_iter().chain(hash.to_le_bytes()))
            }
            Item::Lock(LockId::Table(table), mode) => {
                into.extend([1, mode].into_iter().chain(table.0.to_le_bytes()))
            }
            Item::Lock(LockId::Advisory(_), _) => unreachable!("advisory locks belong to sessions"),
            Item::Lock(LockId::Gate(_), _) => unreachable!("recovery makes gates anew"),
            Item::Write(tree, key, value) => {
                encode_write(into, 2 + u8::from(value.is_some()), tree, key, value)
            }
            Item::DeleteRange(ref range) => encode_write(into, 4, range.tree, &range.start, Some(&range.end)),
        }
    }

    fn decode(input: &mut &'a [u8]) -> Option<Self> {
        let number = |input: &mut &[u8]| take(input).map(u32::from_le_bytes);
        let bytes =
            |input: &mut &'a [u8]| number(input).and_then(|length| input.split_off(..length as usize));
        Some(match take(input)? {
            [2] => Item::Write(TreeId(number(input)?), bytes(input)?, None),
            [3] => Item::Write(TreeId(number(input)?), bytes(input)?, Some(bytes(input)?)),
            [4] => {
                let range = DeletedRange::new(TreeId(number(input)?), bytes(input)?, bytes(input)?);
                range.contains(&range.start).then_some(Item::DeleteRange(range))?
            }
            [tag] => match (tag, take(input)?) {
                (0, [mode @ 0..4]) => Item::Lock(LockId::Row(u64::from_le_bytes(take(input)?)), mode),
                (1, [mode @ 0..8]) => Item::Lock(LockId::Table(TreeId(number(input)?)), mode),
                _ => return None,
            },
        })
    }
}

fn encode_write(into: &mut Vec<u8>, tag: u8, tree: TreeId, key: &[u8], value: Option<&[u8]>) {
    into.push(tag);
    into.extend(tree.0.to_le_bytes());
    for bytes in [key].into_iter().chain(value) {
        into.extend((bytes.len() as u32).to_le_bytes());
        into.extend_from_slice(bytes);
    }
}

fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    input.split_off(..N)?.try_into().ok()
}

fn header_key(name: &str) -> Vec<u8> {
    [&[HEADER], name.as_bytes()].concat()
}

fn part_key(name: &str, number: u32) -> Vec<u8> {
    [&[PART], name.as_bytes(), &[0], &number.to_be_bytes()].concat()
}

pub(super) async fn write(
    cx: &Cx,
    writer: &Txn,
    txn: &PreparedTxn,
    locks: Vec<(LockId, u8)>,
    compacted: Option<Arc<CompactedLocks>>,
    writes: &Arc<SealedWrites>,
) -> Result<()> {
    if !writes.dropped().is_empty() {
        return Err(Error::unsupported("PREPARE TRANSACTION after a schema change"));
    }
    let (mut locks, mut run) = (locks.into_iter(), MergedRun::new(Layer::of_commit(writes, Timestamp::ZERO)));
    let mut position = RunPosition::default();
    let mut ranges = writes.deleted_ranges().iter();
    let (mut part, mut part_count) = (Vec::new(), 0);
    loop {
        if run.needs_io() {
            run.load(&writer.store.pages, cx).await?;
        }
        if let Some((id, mode)) = locks.next() {
            Item::Lock(id, mode).encode(&mut part);
        } else if let Some(compacted) = &compacted
            && let Some(more) = compacted.next_locks(cx, &mut position).await?
        {
            locks = more.into_iter();
        } else if let Some(range) = ranges.next() {
            Item::DeleteRange(range.clone()).encode(&mut part);
        } else if let Some(RunEntry { tree, key, value, .. }) = run.entry() {
            Item::Write(tree, key, value).encode(&mut part);
            run.advance();
        } else {
            break;
        }
        if part.len() >= PART_BYTES {
            writer.put(PREPARED_TREE, &part_key(&txn.name, part_count), &std::mem::take(&mut part))?;
            part_count += 1;
            pace(cx, writer).await?;
        }
    }
    writer.put(PREPARED_TREE, &part_key(&txn.name, part_count), &part)?;
    let header = [
        &[VERSION, txn.is_serializable.into()][..],
        &(part_count + 1).to_le_bytes(),
        &txn.prepared_at.to_le_bytes(),
        txn.owner.as_bytes(),
    ];
    writer.put(PREPARED_TREE, &header_key(&txn.name), &header.concat())
}

/// The transaction without its id, and the number of its parts.
fn decode_header(name: &[u8], mut bytes: &[u8]) -> Option<(PreparedTxn, u32)> {
    let [VERSION, level @ (0 | 1)] = take(&mut bytes)? else { return None };
    let (part_count, prepared_at) =
        (u32::from_le_bytes(take(&mut bytes)?), u64::from_le_bytes(take(&mut bytes)?));
    let [name, owner] = [name, bytes].map(|it| String::from_utf8(it.to_vec()).ok());
    Some((
        PreparedTxn { name: name?, id: TxnId(0), prepared_at, owner: owner?, is_serializable: level == 1 },
        part_count,
    ))
}

pub(super) async fn list(cx: &Cx, reader: &Txn) -> Result<Vec<PreparedTxn>> {
    let headers =
        kv::rows_of(cx, reader, PREPARED_TREE, KeyRange::prefix(&[HEADER]), ReadMode::Snapshot).await?;
    headers
        .iter()
        .map(|(key, value)| decode_header(&key[1..], value).map(|it| it.0).ok_or_else(damaged))
        .collect()
}

/// Returns the number of parts. Errors: XX001.
pub(super) async fn read(
    cx: &Cx,
    txn: &Txn,
    name: &str,
    mut visit: impl FnMut(Item<'_>) -> Result<()>,
) -> Result<u32> {
    let (_, part_count) =
        decode_header(name.as_bytes(), &value(cx, txn, &header_key(name)).await?).ok_or_else(damaged)?;
    for number in 0..part_count {
        let part = value(cx, txn, &part_key(name, number)).await?;
        let mut rest = &part[..];
        while !rest.is_empty() {
            visit(Item::decode(&mut rest).ok_or_else(damaged)?)?;
        }
        pace(cx, txn).await?;
    }
    Ok(part_count)
}

pub(super) fn delete(writer: &Txn, name: &str, part_count: u32) -> Result<()> {
    writer.delete(PREPARED_TREE, &header_key(name))?;
    (0..part_count).try_for_each(|number| writer.delete(PREPARED_TREE, &part_key(name, number)))
}

async fn value(cx: &Cx, txn: &Txn, key: &[u8]) -> Result<Vec<u8>> {
    kv::value_of(cx, txn, PREPARED_TREE, key, ReadMode::Snapshot).await?.ok_or_else(damaged)
}

async fn pace(cx: &Cx, txn: &Txn) -> Result<()> {
    if txn.needs_spill() {
        txn.spill_writes(cx).await?;
    }
    cx.charge(PART_BYTES).await
}

fn damaged() -> Error {
    Error::corrupt("a prepared transaction cannot be read")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let cases = [
            (Item::Lock(LockId::Row(9), 3), &[0, 3, 9, 0, 0, 0, 0, 0, 0, 0][..]),
            (Item::Lock(LockId::Table(TreeId(7)), 2), &[1, 2, 7, 0, 0, 0]),
            (Item::Write(TreeId(7), &[5], None), &[2, 7, 0, 0, 0, 1, 0, 0, 0, 5]),
            (Item::Write(TreeId(7), &[], Some(&[6])), &[3, 7, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 6]),
            (
                Item::DeleteRange(DeletedRange::new(TreeId(7), &[5], &[])),
                &[4, 7, 0, 0, 0, 1, 0, 0, 0, 5, 0, 0, 0, 0],
            ),
        ];
        for (item, mut expected) in cases {
            let mut bytes = Vec::new();
            item.encode(&mut bytes);
            assert_eq!(bytes, expected);
            assert_eq!(Item::decode(&mut expected), Some(item));
        }
    }
}
