//! One call of a query: its history, and its result if the cache holds that.

use super::key::CachedQuery;
use crate::state::statement_log::LoggedStatement;
use orrery_base::time::Micros;
use orrery_base::{Result, SimHooks, Timestamp, injected_bug};
use orrery_exec::Batch;
use orrery_exec::query::batch_bytes;
use orrery_exec::row::OwnedRows;
use orrery_plan::Field;
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};

/// The fast path cannot be cancelled and has no back pressure, so larger results take the general path.
const FAST_BYTES_MAX: usize = 128 << 10;
/// What a value takes in [`OwnedRows`] beside its bytes.
const CELL_BYTES: usize = 16;

pub(crate) struct CacheEntry {
    pub(crate) query: Arc<CachedQuery>,
    pub(crate) params: Arc<[Datum]>,
    pub(crate) logged: Weak<LoggedStatement>,
    pub(crate) result: Option<Arc<CachedResult>>,
    /// How long the latest computation took.
    pub(crate) micros: u64,
    /// The calls that found a table written since the call before.
    pub(crate) invalidations: u64,
    /// The other calls after the first, without the hits of the present result.
    pub(super) repeats: u64,
    /// A bit for each hour of the day in which a client had it computed.
    pub(crate) hours: u32,
    pub(super) computed_at: Micros,
    pub(super) snapshot: Timestamp,
    pub(super) hash: u64,
    pub(super) key_bytes: usize,
}

pub(crate) struct CachedResult {
    pub(crate) query: Arc<CachedQuery>,
    pub(crate) batches: Vec<Batch>,
    pub(crate) bytes: usize,
    pub(crate) expires: Micros,
    pub(crate) hits: AtomicU64,
    snapshot: Timestamp,
    /// Made at the first hit, so that a miss does not pay for it.
    rows: OnceLock<Option<OwnedRows>>,
}

impl CacheEntry {
    pub(super) fn is_for(&self, query: &Arc<CachedQuery>, params: &[Datum]) -> bool {
        (Arc::ptr_eq(&self.query, query) || self.query.key == query.key)
            && self.params.len() == params.len()
            && self.params.iter().zip(params).all(|(a, b)| a.identical(b))
    }

    /// The calls that were hits, or could have been.
    pub(crate) fn repeat_count(&self) -> u64 {
        self.repeats + self.result.as_ref().map_or(0, |it| it.hits.load(Relaxed))
    }

    pub(crate) fn saved_micros(&self) -> u64 {
        self.repeat_count().saturating_mul(self.micros)
    }

    pub(super) fn byte_count(&self) -> usize {
        self.key_bytes + self.result.as_ref().map_or(0, |it| it.bytes)
    }

    /// Returns the bytes freed.
    pub(super) fn drop_result(&mut self) -> usize {
        self.repeats = self.repeat_count();
        self.result.take().map_or(0, |it| it.bytes)
    }

    pub(super) fn age(&mut self) {
        self.repeats += self.result.as_ref().map_or(0, |it| it.hits.swap(0, Relaxed));
        self.repeats -= self.repeats.div_ceil(8);
        self.invalidations -= self.invalidations.div_ceil(8);
    }
}

impl CachedResult {
    pub(super) fn new(
        query: Arc<CachedQuery>,
        batches: Vec<Batch>,
        snapshot: Timestamp,
        expires: Micros,
    ) -> Result<Self> {
        let batches =
            batches.into_iter().map(|it| compacted(it, &query.fields)).collect::<Result<Vec<_>>>()?;
        let as_rows: usize = batches
            .iter()
            .map(|it| batch_bytes(it) + it.row_count * it.columns.len().max(1) * CELL_BYTES)
            .sum();
        let (rows, row_bytes) =
            if as_rows <= FAST_BYTES_MAX { (OnceLock::new(), as_rows) } else { (None.into(), 0) };
        let bytes = size_of::<Self>() + row_bytes + batches.iter().map(allocated_bytes).sum::<usize>();
        Ok(CachedResult { query, batches, bytes, expires, hits: 0.into(), snapshot, rows })
    }

    /// Whether a reader with a new snapshot could use it.
    pub(crate) fn is_current(&self) -> bool {
        self.query.is_unchanged_since(self.snapshot)
    }

    /// CACHE2
    pub(crate) fn is_valid_at(&self, snapshot: Timestamp, hooks: &SimHooks) -> bool {
        self.query.is_unchanged_since(self.snapshot.min(snapshot))
            || injected_bug!(hooks, CacheIgnoresCommits)
    }

    /// The rows for the fast path, unless they are too large.
    pub(crate) fn rows(&self) -> Option<&OwnedRows> {
        self.rows.get_or_init(|| OwnedRows::of_batches(&self.query.fields, &self.batches).ok()).as_ref()
    }
}

pub(super) fn allocated_bytes(batch: &Batch) -> usize {
    size_of::<Batch>() + batch.columns.iter().map(|it| it.get_array_memory_size()).sum::<usize>()
}

/// Copies a batch that is a small slice of large buffers, as after LIMIT.
fn compacted(batch: Batch, fields: &[Field]) -> Result<Batch> {
    if allocated_bytes(&batch) <= 8 * batch_bytes(&batch) + 512 * fields.len() {
        return Ok(batch);
    }
    let columns = batch.columns.iter().zip(fields).map(|(column, field)| {
        let mut builder = ColumnBuilder::new(field.ty, batch.row_count);
        (0..batch.row_count).try_for_each(|row| builder.push(&datum_at(&**column, field.ty, row)?))?;
        builder.finish()
    });
    Ok(Batch { columns: columns.collect::<Result<_>>()?, row_count: batch.row_count })
}
