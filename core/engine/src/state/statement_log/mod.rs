//! The statement log: statistics per normalized text, like PostgreSQL's `pg_stat_statements`
//! (`orrery.statements`).
//!
//! - STMTLOG1: the number and the length of the texts are bounded. When the log is full, the least recently
//!   used twentieth is evicted, except for statements with a pinned plan. Eviction depends only on the order
//!   of statements (L2).
//! - STMTLOG2: durations come from the driver's clock, from a task's first poll to its end (`Cx::at_end`).
//!   Producing rows counts; the caller's time between batches does not.
//! - STMTLOG3: only a sample of point statements ([`crate::statement::point`]) is timed. Each session counts
//!   them locally, to avoid contention, and flushes the counts before its next statement of another kind,
//!   or after a second.

pub(crate) mod days;
pub(crate) mod key_sample;
pub(crate) mod plan_guard;
pub(crate) mod plan_history;
pub(crate) mod plan_trials;
pub(crate) mod usage;

use crate::state::prepared::Prepared;
use crate::state::result_cache::admission::Admission;
use crate::state::result_cache::fill::Fill;
use crate::state::statement_log::days::Days;
use crate::state::statement_log::plan_history::{PlanHistory, Writes};
use crate::state::tuning_hooks::Watch;
use orrery_base::hash::hash64;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, stored};
use orrery_learn::times::Histogram;
use orrery_parse::{normal_text, shift};
use orrery_plan::Statement;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

/// Texts remembered (STMTLOG1).
pub(crate) const TEXT_COUNT_MAX: usize = 1000;
/// The approximate length at which a text is cut.
const TEXT_BYTES_MAX: usize = 2 << 10;
/// The overhead of an entry, without its text and plan history.
const ENTRY_BYTES: usize = 1 << 10;

/// The approximate memory limit of the log.
pub(crate) const BYTES_MAX: usize = TEXT_COUNT_MAX * (TEXT_BYTES_MAX + ENTRY_BYTES + PlanHistory::BYTES_MAX);

/// The statement log of one database.
#[derive(Default)]
pub(crate) struct StatementLog {
    texts: Mutex<BTreeMap<Arc<str>, Arc<LoggedStatement>>>,
    uses: AtomicU64,
    /// The latest time that a statement saw.
    clock: AtomicU64,
    pub(crate) alarm: usage::StepAlarm,
    pub(crate) keys: Arc<key_sample::KeySample>,
    /// What evicted statements had used since the last sample.
    evicted: Mutex<usage::Usage>,
}

/// The entry of one normalized text.
pub(crate) struct LoggedStatement {
    pub(crate) text: Arc<str>,
    /// A hash of the text, short enough to be typed.
    pub(crate) id: u64,
    /// Incrementing it invalidates the statement's cached plans.
    pub(crate) generation: AtomicU32,
    pub(crate) admission: Admission,
    is_listed: AtomicBool,
    used: AtomicU64,
    record: Mutex<Record>,
}

/// The statistics and plan history of one text.
#[derive(Clone, Default)]
pub(crate) struct Record {
    pub(crate) counters: Counters,
    pub(crate) times: Histogram,
    pub(crate) days: Days,
    pub(crate) history: PlanHistory,
    /// The counters at the monitor's last sample.
    sampled: Counters,
    tables: Option<Vec<u32>>,
    /// The calls that the result cache answered. The counters leave them out, since self-tuning takes those for runs of a plan.
    pub(crate) hits: u64,
    sampled_hits: u64,
}
stored!(Record { counters, times, days, history; sampled, tables, hits, sampled_hits });

/// A statement's totals, minima and maxima.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    pub(crate) calls: u64,
    pub(crate) errors: u64,
    pub(crate) rows: u64,
    pub(crate) timed_calls: u64,
    pub(crate) micros: u64,
    pub(crate) micros_min: u64,
    pub(crate) micros_max: u64,
    pub(crate) spilled_bytes: u64,
    pub(crate) scanned_rows: u64,
    pub(crate) memory_bytes_max: u64,
    pub(crate) first_seen: Micros,
    pub(crate) last_seen: Micros,
}
stored!(Counters {
    calls,
    errors,
    rows,
    timed_calls,
    micros,
    micros_min,
    micros_max,
    spilled_bytes,
    scanned_rows,
    memory_bytes_max,
    first_seen,
    last_seen
});

impl Counters {
    /// Estimates the total time, assuming that untimed calls took as long as timed ones.
    pub(crate) fn estimated_micros(&self) -> u64 {
        (u128::from(self.micros) * u128::from(self.calls) / u128::from(self.timed_calls.max(1))) as u64
    }
}

impl Record {
    fn add_calls(&mut self, calls: u64, rows: u64, now: Micros) {
        let counters = &mut self.counters;
        if counters.calls == 0 {
            counters.first_seen = now;
        }
        (counters.calls, counters.rows, counters.last_seen) =
            (counters.calls + calls, counters.rows + rows, now);
        self.days.add_calls(calls, now);
    }

    fn add_time(&mut self, micros: u64) {
        let counters = &mut self.counters;
        counters.micros_min =
            if counters.timed_calls == 0 { micros } else { counters.micros_min.min(micros) };
        counters.micros_max = counters.micros_max.max(micros);
        counters.timed_calls += 1;
        counters.micros += micros;
        self.times.add(micros);
        self.days.add_time(micros);
    }
}

impl LoggedStatement {
    fn new(text: Arc<str>, record: Record) -> Arc<LoggedStatement> {
        let (id, record) = (hash64(0, text.as_bytes()) >> 33, Mutex::new(record));
        let (generation, admission, is_listed, used) = Default::default();
        Arc::new(LoggedStatement { text, id, generation, admission, is_listed, used, record })
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }

    pub(crate) fn add_hits(&self, count: u64) {
        self.record().hits += count;
        self.admission.figures().window.hits += count;
    }

    /// Invalidates the statement's cached plans.
    pub(crate) fn replan(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }
}

impl StatementLog {
    /// Starts the statistics of one execution.
    pub(crate) fn begin(self: &Arc<Self>, prepared: &Prepared, now: Micros) -> Arc<StatementRun> {
        self.set_clock(now);
        let (micros, is_timed, rows, spilled_bytes, scanned_rows, memory_bytes) = Default::default();
        let (has_failed, is_being_read, watch, is_hit, fill) = Default::default();
        Arc::new(StatementRun {
            logged: self.of(prepared),
            begun: now,
            offset_chars: prepared.parsed.offset_chars,
            micros,
            trial_micros: AtomicU64::new(0),
            is_timed,
            rows,
            spilled_bytes,
            scanned_rows,
            memory_bytes,
            has_failed,
            is_being_read,
            watch,
            is_hit,
            fill,
        })
    }

    /// Adds the calls of a point statement and the durations of the timed ones (STMTLOG3).
    pub(crate) fn add_calls(
        &self,
        (prepared, statement): (&Prepared, Option<&Statement>),
        calls: u64,
        rows: u64,
        scanned_rows: u64,
        times: &[u64],
    ) {
        let logged = self.of(prepared);
        let mut record = logged.record();
        record.add_calls(calls, rows, self.clock());
        times.iter().for_each(|micros| record.add_time(*micros));
        record.counters.scanned_rows += scanned_rows;
        record.history.uncounted_rows += scanned_rows;
        statement.inspect(|it| record.note_tables(it));
        if record.history.writes.is_none() {
            record.history.writes = statement.and_then(Writes::of);
        }
    }

    pub(crate) fn clock(&self) -> Micros {
        self.clock.load(Ordering::Relaxed)
    }

    pub(crate) fn set_clock(&self, now: Micros) {
        self.clock.store(now, Ordering::Relaxed);
        self.alarm.check(now);
    }

    /// The number of lookups so far. The log is unchanged as long as this is.
    pub(crate) fn use_count(&self) -> u64 {
        self.uses.load(Ordering::Relaxed)
    }

    /// All texts that ran, in order.
    pub(crate) fn list(&self) -> Vec<Arc<LoggedStatement>> {
        let mut all: Vec<Arc<LoggedStatement>> = lock(&self.texts).values().cloned().collect();
        all.retain(|it| it.record().counters.calls > 0);
        all
    }

    /// The approximate memory use of the log.
    pub(crate) fn byte_count(&self) -> usize {
        self.list().iter().map(|it| it.text.len() + ENTRY_BYTES + it.record().history.byte_count()).sum()
    }

    /// Restores an entry that was saved in the file.
    pub(crate) fn restore(&self, text: &str, record: Record) {
        let logged = LoggedStatement::new(text.into(), record);
        logged.is_listed.store(true, Ordering::Release);
        logged.used.store(self.uses.fetch_add(1, Ordering::Relaxed), Ordering::Relaxed);
        lock(&self.texts).insert(logged.text.clone(), logged);
    }

    /// The entry of a normalised text, which need not have run here.
    pub(crate) fn entry(&self, text: &str) -> Arc<LoggedStatement> {
        let mut texts = lock(&self.texts);
        let logged = texts
            .entry(text.into())
            .or_insert_with_key(|text| LoggedStatement::new(text.clone(), Record::default()));
        logged.is_listed.store(true, Ordering::Release);
        logged.clone()
    }

    /// The entry of a statement's text.
    pub(crate) fn of(&self, prepared: &Prepared) -> Arc<LoggedStatement> {
        let used = self.uses.fetch_add(1, Ordering::Relaxed);
        let known = prepared.logged.get_or_init(|| {
            let text: Arc<str> = normal_text(prepared.counted_text(), TEXT_BYTES_MAX).into();
            lock(&self.texts)
                .get(&text)
                .cloned()
                .unwrap_or_else(|| LoggedStatement::new(text, Record::default()))
        });
        known.used.store(used, Ordering::Relaxed);
        if known.is_listed.load(Ordering::Acquire) {
            return known.clone();
        }
        let mut texts = lock(&self.texts);
        let listed = texts.entry(known.text.clone()).or_insert_with(|| known.clone()).clone();
        listed.is_listed.store(true, Ordering::Release);
        listed.used.store(used, Ordering::Relaxed);
        if texts.len() > TEXT_COUNT_MAX {
            forget_oldest(&mut texts, &mut lock(&self.evicted));
        }
        listed
    }
}

fn forget_oldest(texts: &mut BTreeMap<Arc<str>, Arc<LoggedStatement>>, evicted: &mut usage::Usage) {
    let free = texts.values().filter(|it| !it.record().history.guard.is_pinned());
    let mut free: Vec<Arc<LoggedStatement>> = free.cloned().collect();
    free.sort_by_cached_key(|it| it.used.load(Ordering::Relaxed));
    for old in free.iter().take(TEXT_COUNT_MAX / 20) {
        // A prepared statement may still hold the entry; it then starts from zero.
        old.is_listed.store(false, Ordering::Release);
        evicted.add(std::mem::take(&mut *old.record()).take_usage());
        texts.remove(&old.text);
    }
}

/// The statistics of one execution. They are added to the log when the last reference is dropped.
pub(crate) struct StatementRun {
    pub(crate) logged: Arc<LoggedStatement>,
    begun: Micros,
    /// Where the statement begins in its text.
    offset_chars: u32,
    micros: AtomicU64,
    /// The part of `micros` that went into trials of other plans.
    pub(crate) trial_micros: AtomicU64,
    is_timed: AtomicBool,
    rows: AtomicU64,
    spilled_bytes: AtomicU64,
    scanned_rows: AtomicU64,
    memory_bytes: AtomicU64,
    has_failed: AtomicBool,
    is_being_read: AtomicBool,
    /// Self-tuning's observation of the first plan that the statement runs.
    pub(crate) watch: OnceLock<Watch>,
    /// The result cache answered it.
    pub(crate) is_hit: AtomicBool,
    /// Its whole result, for the cache.
    pub(crate) fill: OnceLock<Box<Fill>>,
}

/// The measurements of a finished execution.
#[derive(Clone, Copy)]
pub(crate) struct Measured {
    pub(crate) begun: Micros,
    pub(crate) micros: Option<u64>,
    pub(crate) scanned_rows: u64,
    /// It did not fail, and all its rows were read.
    pub(crate) is_complete: bool,
}

impl StatementRun {
    /// Adds the time from now to the end of the current task (STMTLOG2).
    pub(crate) fn measure(self: &Arc<Self>, cx: &Cx) {
        let (run, begun) = (self.clone(), cx.now());
        cx.at_end(Box::new(move |now: Micros| {
            run.micros.fetch_add(now.saturating_sub(begun), Ordering::Relaxed);
            run.is_timed.store(true, Ordering::Relaxed);
        }));
    }

    /// Shifts an error's position to count from the start of the client's text.
    pub(crate) fn placed(&self, error: Error) -> Error {
        shift(error, self.offset_chars)
    }

    /// Counts rows returned or changed.
    pub(crate) fn rows(&self, count: u64) {
        self.rows.fetch_add(count, Ordering::Relaxed);
    }

    /// Counts rows or index entries scanned.
    pub(crate) fn scanned(&self, count: u64) {
        self.scanned_rows.fetch_add(count, Ordering::Relaxed);
    }

    /// Records the peak memory of the operators.
    pub(crate) fn held(&self, bytes: u64) {
        self.memory_bytes.fetch_max(bytes, Ordering::Relaxed);
    }

    /// Counts bytes spilled to temporary files.
    pub(crate) fn spilled(&self, bytes: u64) {
        self.spilled_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records whether the result still has rows to produce.
    pub(crate) fn set_being_read(&self, is_being_read: bool) {
        self.is_being_read.store(is_being_read, Ordering::Relaxed);
    }

    /// Records that the statement failed.
    pub(crate) fn failed(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }
}

impl Drop for StatementRun {
    fn drop(&mut self) {
        if *self.is_hit.get_mut() {
            self.logged.record().add_calls(0, *self.rows.get_mut(), self.begun);
            return self.logged.add_hits(1);
        }
        let measured = Measured {
            begun: self.begun,
            micros: self.is_timed.get_mut().then_some(*self.micros.get_mut()),
            scanned_rows: *self.scanned_rows.get_mut(),
            is_complete: !*self.has_failed.get_mut() && !*self.is_being_read.get_mut(),
        };
        let mut record = self.logged.record();
        record.add_calls(1, *self.rows.get_mut(), self.begun);
        measured.micros.into_iter().for_each(|micros| record.add_time(micros));
        let counters = &mut record.counters;
        counters.errors += u64::from(*self.has_failed.get_mut());
        counters.spilled_bytes += *self.spilled_bytes.get_mut();
        counters.scanned_rows += measured.scanned_rows;
        counters.memory_bytes_max = counters.memory_bytes_max.max(*self.memory_bytes.get_mut());
        drop(record);
        let micros = measured.micros.unwrap_or(0);
        self.logged.admission.record_time(micros);
        if let Some(fill) = self.fill.take().filter(|_| !*self.has_failed.get_mut()) {
            fill.finish(&self.logged, self.begun, micros);
        }
        if let Some(watch) = self.watch.take() {
            let own_micros =
                measured.micros.map(|micros| micros.saturating_sub(*self.trial_micros.get_mut()));
            watch.tuning.after_run(&watch, &self.logged, Measured { micros: own_micros, ..measured });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_parse as parse;

    fn prepared(text: &str) -> Prepared {
        Prepared::new(Arc::new(parse::statements(text).unwrap().pop().unwrap()), Vec::new())
    }

    #[test]
    fn counts_by_normal_text_and_forgets_the_oldest() {
        let statements = Arc::new(StatementLog::default());
        let calls = |text: &str| {
            statements.list().iter().find(|it| &*it.text == text).map(|it| it.record().counters.calls)
        };
        let first = prepared("select 1 as c0");
        statements.add_calls((&first, None), 2, 2, 0, &[]);
        statements.add_calls((&prepared("SELECT   2 AS c0"), None), 1, 1, 0, &[]);
        assert_eq!((statements.list().len(), calls("select ? as c0")), (1, Some(3)));
        let used = prepared("select 1 as kept");
        for number in 0..3 * TEXT_COUNT_MAX {
            drop(statements.begin(&prepared(&format!("select 1 as c{number}")), 0));
            drop(statements.begin(&used, 0));
            assert!(lock(&statements.texts).len() <= TEXT_COUNT_MAX);
        }
        assert!(statements.byte_count() <= BYTES_MAX);
        assert_eq!(calls("select ? as kept"), Some(3 * TEXT_COUNT_MAX as u64), "what is used stays");
        assert_eq!(calls("select ? as c0"), None);
        statements.add_calls((&first, None), 1, 1, 0, &[]);
        assert_eq!(calls("select ? as c0"), Some(1), "what was forgotten begins anew");
    }
}
