//! The vector indexes `ivfflat` and `hnsw` (docs/guides/vectors.md, docs/internals/format.md).
//!
//! Both are segments, which writers never touch: the lists of an inverted file, or graphs. A writer adds a pending entry for each vector that
//! it adds or removes, and [`Builder::maintain`] moves those into the segments.
//!
//! - VEC1: the members of segments, plus the added entries, less the removed ones, are the table's vectors, as a multiset.
//! - VEC2: a pending entry has a key of its own and never changes. So maintenance deletes those of its snapshot, and locks no row.
//! - VEC3: an index only proposes rows. A query reads each from the table, and orders by its exact distance.

mod builder;
mod cache;
mod clustering;
mod definition;
mod graphs;
mod list_writer;
mod lists;
mod recall;
mod runtime;
mod search;
mod storage;

pub use builder::{Builder, Maintenance};
pub(crate) use definition::{space_of, vector_of};
pub use orrery_vector::Accelerator;
pub use runtime::{Progress, VectorRuntime, VectorSettings};
pub(crate) use search::{Candidate, Search};
pub use storage::{Directory, VectorIndex};
pub(crate) use storage::{Member, fingerprint};

use super::{BuildSource, Entry, IndexAccess, IndexMethod, Tally};
use definition::Definition;
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::{BoxFuture, Result, injected_bug};
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use storage::{ADDED, REMOVED, damaged, pending_row};

pub(super) struct VectorMethod;

impl IndexMethod for VectorMethod {
    fn validate(&self, table: &Table, index: &Index) -> Result<()> {
        Definition::of(table, index).map(drop)
    }

    /// The vector.
    fn entry(&self, table: &Table, index: &Index, row: &[Datum], _: &[u8]) -> Result<Entry> {
        Ok(Entry {
            bytes: Definition::of(table, index)?.vector_in(index, row)?.unwrap_or_default(),
            is_unique: false,
        })
    }

    fn locks_rows(&self) -> bool {
        false
    }

    fn replace(&self, at: IndexAccess<'_>, old: &[u8], new: &[u8], row_key: &[u8]) -> Result<()> {
        if old == new {
            return Ok(());
        }
        // Ids start anew with each process, and snapshots do not. Savepoints count up within a transaction.
        let write = (at.txn.snapshot_timestamp().0, (at.txn.id().0, at.txn.savepoint().0));
        let key = |kind| [&[kind], row_key, &hash64(0, &write.to_bytes()).to_le_bytes()].concat();
        if !old.is_empty() {
            at.txn.put(at.tree(), &key(REMOVED), &fingerprint(old).to_bytes())?;
        }
        if new.is_empty() || !old.is_empty() && injected_bug!(at.cx.hooks(), VectorUpdateIsNotIndexed) {
            return Ok(());
        }
        at.txn.put(at.tree(), &key(ADDED), new)
    }

    fn build<'a>(&self, at: IndexAccess<'a>, source: BuildSource<'a>) -> Option<BoxFuture<'a, Result<()>>> {
        Some(Box::pin(async move { Builder::open(at, source).await?.build().await }))
    }

    fn expect(&self, entry: &[u8], row_key: &[u8], tally: &mut Tally) -> Option<(Vec<u8>, Vec<u8>)> {
        count(tally, row_key, fingerprint(entry), 1);
        None
    }

    fn tally<'a>(&self, at: IndexAccess<'a>) -> BoxFuture<'a, Result<Tally>> {
        Box::pin(async move {
            let (uncached, mut tally) = (VectorRuntime::default(), Tally::default());
            let index = VectorIndex::open(at, &uncached, ReadMode::Snapshot).await?;
            if !index.definition.is_graph {
                index.model().await?;
            }
            for segment in &index.directory.segments {
                for member in index.members(segment).await? {
                    count(&mut tally, &member.row.to_vec(), member.fingerprint, 1);
                }
            }
            for kind in [ADDED, REMOVED] {
                let mut pending = at.read(KeyRange::prefix(&[kind]), ReadMode::Snapshot)?;
                while let Some((key, value)) = pending.next().await? {
                    match kind {
                        ADDED => count(&mut tally, pending_row(&key)?, fingerprint(&value), 1),
                        _ => count(
                            &mut tally,
                            pending_row(&key)?,
                            u32::from_bytes(&value).ok_or_else(damaged)?,
                            -1,
                        ),
                    }
                }
            }
            Ok(tally)
        })
    }
}

fn count(tally: &mut Tally, row_key: &[u8], fingerprint: u32, sign: i64) {
    tally.count = tally.count.wrapping_add_signed(sign);
    tally.checksum =
        tally.checksum.wrapping_add(hash64(fingerprint.into(), row_key).wrapping_mul(sign as u64));
}
