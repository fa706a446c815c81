//! A miss: it keeps the batches as the client reads them, and offers them to the cache once the statement's duration is known.

use super::entry::{CacheEntry, CachedResult, allocated_bytes};
use super::key::CachedQuery;
use super::{CacheMode, Entries};
use crate::state::database::DatabaseState;
use crate::state::settings::Settings;
use crate::state::statement_log::LoggedStatement;
use orrery_base::Timestamp;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_exec::Batch;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::task::Waker;

/// Each running statement may hold so much beside the cache's budget.
const RESULT_BYTES_MAX: u64 = 4 << 20;
const HOUR_MICROS: Micros = 3_600_000_000;

pub(crate) struct Fill {
    db: Arc<DatabaseState>,
    query: Arc<CachedQuery>,
    params: Arc<[Datum]>,
    hash: u64,
    key_bytes: usize,
    snapshot: Timestamp,
    mode: CacheMode,
    ttl_micros: Micros,
    batches: Vec<Batch>,
    bytes: usize,
}

/// How a call relates to the one before it with the same key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Miss {
    First,
    Repeat,
    Invalidated,
}

impl Fill {
    /// `None` if the parameters are too large.
    pub(crate) fn new(
        db: &Arc<DatabaseState>,
        query: &Arc<CachedQuery>,
        params: Arc<[Datum]>,
        snapshot: Timestamp,
        settings: &Settings,
    ) -> Option<Box<Fill>> {
        let (hash, param_bytes) = query.hash_with(&params)?;
        Some(Box::new(Fill {
            db: db.clone(),
            query: query.clone(),
            params,
            hash,
            // A bucket has room for four entries.
            key_bytes: 4 * size_of::<CacheEntry>() + query.byte_count() + param_bytes,
            snapshot,
            mode: settings.result_cache,
            ttl_micros: settings.result_cache_ttl_ms.saturating_mul(1000),
            batches: Vec::new(),
            bytes: 0,
        }))
    }

    /// Adds the next batch or the end. Returns the fill once it is complete, and gives it up if it grows too large.
    pub(crate) fn push(slot: &mut Option<Box<Fill>>, batch: Option<&Batch>) -> Option<Box<Fill>> {
        let Some((fill, batch)) = slot.as_mut().zip(batch) else { return slot.take() };
        fill.bytes += allocated_bytes(batch);
        fill.batches.push(batch.clone());
        if fill.bytes as u64 > RESULT_BYTES_MAX.min(fill.db.store.result_cache_budget() / 4) {
            *slot = None;
        }
        // A client that expects one row may never ask for the end.
        slot.take_if(|it| it.query.gives_one_row && batch.row_count == 1)
    }

    pub(crate) fn finish(mut self, logged: &Arc<LoggedStatement>, begun: Micros, micros: u64) {
        if self.mode == CacheMode::Auto && !logged.admission.is_worth_keeping(micros) {
            return;
        }
        let (miss, now) = (self.classify(), begun.saturating_add(micros));
        if self.mode != CacheMode::Refresh {
            let figures = &mut *logged.admission.figures();
            figures.misses += 1;
            figures.invalidations += u64::from(miss == Miss::Invalidated);
            figures.window.misses += 1;
            figures.window.repeats += u64::from(miss == Miss::Repeat);
            figures.window.micros = figures.window.micros.saturating_add(micros);
        }
        let is_admitted = self.mode != CacheMode::Auto || self.db.tuning.admits_results(logged, now);
        let (batches, expires) = (std::mem::take(&mut self.batches), now.saturating_add(self.ttl_micros));
        let result =
            (is_admitted && expires > now && self.query.is_unchanged_since(self.snapshot)).then(|| {
                CachedResult::new(self.query.clone(), batches, self.snapshot, expires).ok().map(Arc::new)
            });
        let is_call = self.mode != CacheMode::Refresh;
        let entry = CacheEntry {
            query: self.query,
            params: self.params,
            logged: Arc::downgrade(logged),
            result: result.flatten(),
            micros,
            invalidations: u64::from(is_call && miss == Miss::Invalidated),
            repeats: u64::from(is_call && miss == Miss::Repeat),
            hours: u32::from(is_call) << (now / HOUR_MICROS % 24),
            computed_at: now,
            snapshot: self.snapshot,
            hash: self.hash,
            key_bytes: self.key_bytes,
        };
        self.db.results.change(now, |entries| entries.put(entry)).into_iter().for_each(Waker::wake);
    }

    fn classify(&self) -> Miss {
        let entries = lock(&self.db.results.entries);
        match entries
            .by_hash
            .get(&self.hash)
            .into_iter()
            .flatten()
            .find(|it| it.is_for(&self.query, &self.params))
        {
            Some(known) if !known.query.is_unchanged_since(known.snapshot) => Miss::Invalidated,
            Some(known) if known.query.has_catalog_of(&self.query) => Miss::Repeat,
            _ => Miss::First,
        }
    }
}

impl Entries {
    /// Returns the background task's waker if it must set an earlier timer.
    fn put(&mut self, mut entry: CacheEntry) -> Option<Waker> {
        if Some(entry.snapshot) < self.erased_at {
            return None;
        }
        let (bucket, expires) =
            (self.by_hash.entry(entry.hash).or_default(), entry.result.as_ref().map(|it| it.expires));
        match bucket.iter_mut().find(|it| it.is_for(&entry.query, &entry.params)) {
            // A reader on an old snapshot must not displace a newer result.
            Some(known) if known.snapshot > entry.snapshot => return None,
            Some(known) => {
                entry.repeats += known.repeat_count();
                entry.invalidations += known.invalidations;
                entry.hours |= known.hours;
                self.bytes = self.bytes - known.byte_count() + entry.byte_count();
                *known = entry;
            }
            None => {
                (self.bytes, self.count) = (self.bytes + entry.byte_count(), self.count + 1);
                bucket.push(entry);
            }
        }
        self.next_sweep = Some(expires.filter(|it| self.next_sweep.is_none_or(|next| *it < next))?);
        self.sweeper.take()
    }
}
