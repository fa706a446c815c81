//! The statement log: what statements did, by their texts without literals (`orrery.statements`).
//!
//! - S1: a bounded number of texts, of bounded length. When there is one too many, those that were used least recently go, a twentieth at
//!   once, but for those with a pinned plan; which those are depends on the order of statements only (L2).
//! - S2: time is the driver's: from the clock of a task's first poll to the clock it tells when the task has ended
//!   (`Cx::at_end`). Reading a result counts while rows are made, not while the caller looks at them.
//! - S3: of statements that are answered on the caller's stack ([`crate::statement::point`]) few are timed; a session counts them by itself, so
//!   that sessions do not meet at a counter, and hands the counts over before its next statement of another kind.

use crate::observe::days::Days;
use crate::statement::plans::Prepared;
use crate::tuning::{Tuned, Watch, Writes};
use orrery_base::hash::hash64;
use orrery_base::stored;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Error};
use orrery_learn::times::Histogram;
use orrery_parse::{normal_text, shift};
use orrery_plan::Statement;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

/// Texts remembered (S1).
pub(crate) const TEXT_COUNT_MAX: usize = 1000;
/// Bytes of a text, about.
const TEXT_BYTES_MAX: usize = 2 << 10;
/// Bytes that a text takes beside its own, and beside what self-tuning keeps of it.
const ENTRY_BYTES: usize = 1 << 10;

/// Bytes that all of it may take, about.
pub(crate) const BYTES_MAX: usize = TEXT_COUNT_MAX * (TEXT_BYTES_MAX + ENTRY_BYTES + Tuned::BYTES_MAX);

/// All of a database.
#[derive(Default)]
pub(crate) struct Statements {
    texts: Mutex<BTreeMap<Arc<str>, Arc<Logged>>>,
    uses: AtomicU64,
    /// The latest time that a statement saw.
    clock: AtomicU64,
}

/// One text's.
pub(crate) struct Logged {
    pub(crate) text: Arc<str>,
    /// A hash of the text, short enough to be typed.
    pub(crate) id: u64,
    /// Plans that were made before it last grew are made anew.
    pub(crate) generation: AtomicU32,
    is_listed: AtomicBool,
    used: AtomicU64,
    record: Mutex<Record>,
}

/// What is known of one text.
#[derive(Clone, Default)]
pub(crate) struct Record {
    pub(crate) figures: Figures,
    pub(crate) times: Histogram,
    pub(crate) days: Days,
    pub(crate) tuned: Tuned,
}
stored!(Record { figures, times, days, tuned });

/// Its sums and extremes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Figures {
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
stored!(Figures {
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

impl Figures {
    /// The time of all calls, those that were not timed taken to be like the others.
    pub(crate) fn estimated_micros(&self) -> u64 {
        (u128::from(self.micros) * u128::from(self.calls) / u128::from(self.timed_calls.max(1))) as u64
    }
}

impl Record {
    fn add_calls(&mut self, calls: u64, rows: u64, now: Micros) {
        let figures = &mut self.figures;
        if figures.calls == 0 {
            figures.first_seen = now;
        }
        (figures.calls, figures.rows, figures.last_seen) = (figures.calls + calls, figures.rows + rows, now);
        self.days.add_calls(calls, now);
    }

    fn add_time(&mut self, micros: u64) {
        let figures = &mut self.figures;
        figures.micros_min = if figures.timed_calls == 0 { micros } else { figures.micros_min.min(micros) };
        figures.micros_max = figures.micros_max.max(micros);
        figures.timed_calls += 1;
        figures.micros += micros;
        self.times.add(micros);
        self.days.add_time(micros);
    }
}

impl Logged {
    fn new(text: Arc<str>, record: Record) -> Arc<Logged> {
        let (id, record) = (hash64(0, text.as_bytes()) >> 33, Mutex::new(record));
        let (generation, is_listed, used) = Default::default();
        Arc::new(Logged { text, id, generation, is_listed, used, record })
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }

    /// Its plans are made anew before they next run.
    pub(crate) fn replan(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }
}

impl Statements {
    /// A statement begins.
    pub(crate) fn begin(self: &Arc<Self>, prepared: &Prepared, now: Micros) -> Arc<StatementRun> {
        self.set_clock(now);
        let (micros, is_timed, rows, spilled_bytes, scanned_rows, memory_bytes) = Default::default();
        let (has_failed, is_being_read, watch) = Default::default();
        Arc::new(StatementRun {
            logged: self.of(prepared),
            begun: now,
            offset_chars: prepared.parsed.offset_chars,
            micros,
            is_timed,
            rows,
            spilled_bytes,
            scanned_rows,
            memory_bytes,
            has_failed,
            is_being_read,
            watch,
        })
    }

    /// Runs of a statement that were answered on the caller's stack, and the times of some (S3).
    pub(crate) fn add_calls(
        &self,
        (prepared, statement): (&Prepared, Option<&Statement>),
        calls: u64,
        rows: u64,
        times: &[u64],
    ) {
        let logged = self.of(prepared);
        let mut record = logged.record();
        record.add_calls(calls, rows, self.clock());
        times.iter().for_each(|micros| record.add_time(*micros));
        if !prepared.is_insert() {
            record.figures.scanned_rows += rows;
        }
        if record.tuned.writes.is_none() {
            record.tuned.writes = statement.and_then(Writes::of);
        }
    }

    pub(crate) fn clock(&self) -> Micros {
        self.clock.load(Ordering::Relaxed)
    }

    pub(crate) fn set_clock(&self, now: Micros) {
        self.clock.store(now, Ordering::Relaxed);
    }

    /// How many times a text was looked up: while it stands still, nothing here changes.
    pub(crate) fn use_count(&self) -> u64 {
        self.uses.load(Ordering::Relaxed)
    }

    /// All texts that ran, in order.
    pub(crate) fn list(&self) -> Vec<Arc<Logged>> {
        let mut all: Vec<Arc<Logged>> = lock(&self.texts).values().cloned().collect();
        all.retain(|it| it.record().figures.calls > 0);
        all
    }

    /// Bytes that they take, about.
    pub(crate) fn byte_count(&self) -> usize {
        self.list().iter().map(|it| it.text.len() + ENTRY_BYTES + it.record().tuned.byte_count()).sum()
    }

    /// Takes in what an earlier opening knew of a text.
    pub(crate) fn restore(&self, text: &str, record: Record) {
        let logged = Logged::new(text.into(), record);
        logged.is_listed.store(true, Ordering::Release);
        logged.used.store(self.uses.fetch_add(1, Ordering::Relaxed), Ordering::Relaxed);
        lock(&self.texts).insert(logged.text.clone(), logged);
    }

    /// The entry of a statement's text.
    pub(crate) fn of(&self, prepared: &Prepared) -> Arc<Logged> {
        let used = self.uses.fetch_add(1, Ordering::Relaxed);
        let known = prepared.logged.get_or_init(|| {
            let text: Arc<str> = normal_text(prepared.counted_text(), TEXT_BYTES_MAX).into();
            lock(&self.texts).get(&text).cloned().unwrap_or_else(|| Logged::new(text, Record::default()))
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
            forget_oldest(&mut texts);
        }
        listed
    }
}

fn forget_oldest(texts: &mut BTreeMap<Arc<str>, Arc<Logged>>) {
    let free = texts.values().filter(|it| !it.record().tuned.guard.is_pinned());
    let mut free: Vec<Arc<Logged>> = free.cloned().collect();
    free.sort_by_cached_key(|it| it.used.load(Ordering::Relaxed));
    for old in free.iter().take(TEXT_COUNT_MAX / 20) {
        // Should it be used again, it begins anew.
        old.is_listed.store(false, Ordering::Release);
        *old.record() = Record::default();
        texts.remove(&old.text);
    }
}

/// A statement under way. When the last who has part in it lets go, it is counted.
pub(crate) struct StatementRun {
    pub(crate) logged: Arc<Logged>,
    begun: Micros,
    /// Where the statement begins in its text.
    offset_chars: u32,
    micros: AtomicU64,
    is_timed: AtomicBool,
    rows: AtomicU64,
    spilled_bytes: AtomicU64,
    scanned_rows: AtomicU64,
    memory_bytes: AtomicU64,
    has_failed: AtomicBool,
    is_being_read: AtomicBool,
    /// Self-tuning's, of the first plan that it runs.
    pub(crate) watch: OnceLock<Watch>,
}

/// What a run came to.
#[derive(Clone, Copy)]
pub(crate) struct Measured {
    pub(crate) begun: Micros,
    pub(crate) micros: Option<u64>,
    pub(crate) scanned_rows: u64,
    /// It did not fail, and all its rows were read.
    pub(crate) is_complete: bool,
}

impl StatementRun {
    /// A task works for it, from now to its end (S2).
    pub(crate) fn measure(self: &Arc<Self>, cx: &Cx) {
        let (run, begun) = (self.clone(), cx.now());
        cx.at_end(Box::new(move |now: Micros| {
            run.micros.fetch_add(now.saturating_sub(begun), Ordering::Relaxed);
            run.is_timed.store(true, Ordering::Relaxed);
        }));
    }

    /// An error of it, its position counted from the beginning of the text that the client gave.
    pub(crate) fn placed(&self, error: Error) -> Error {
        shift(error, self.offset_chars)
    }

    /// It gave or changed so many rows.
    pub(crate) fn rows(&self, count: u64) {
        self.rows.fetch_add(count, Ordering::Relaxed);
    }

    /// It read so many rows or entries.
    pub(crate) fn scanned(&self, count: u64) {
        self.scanned_rows.fetch_add(count, Ordering::Relaxed);
    }

    /// Its operators held so much at once.
    pub(crate) fn held(&self, bytes: u64) {
        self.memory_bytes.fetch_max(bytes, Ordering::Relaxed);
    }

    /// It wrote so much to temporary files.
    pub(crate) fn spilled(&self, bytes: u64) {
        self.spilled_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Whether it has rows that are still to be made.
    pub(crate) fn set_being_read(&self, is_being_read: bool) {
        self.is_being_read.store(is_being_read, Ordering::Relaxed);
    }

    /// It ended with an error.
    pub(crate) fn failed(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }
}

impl Drop for StatementRun {
    fn drop(&mut self) {
        let measured = Measured {
            begun: self.begun,
            micros: self.is_timed.get_mut().then_some(*self.micros.get_mut()),
            scanned_rows: *self.scanned_rows.get_mut(),
            is_complete: !*self.has_failed.get_mut() && !*self.is_being_read.get_mut(),
        };
        let mut record = self.logged.record();
        record.add_calls(1, *self.rows.get_mut(), self.begun);
        measured.micros.into_iter().for_each(|micros| record.add_time(micros));
        let figures = &mut record.figures;
        figures.errors += u64::from(*self.has_failed.get_mut());
        figures.spilled_bytes += *self.spilled_bytes.get_mut();
        figures.scanned_rows += measured.scanned_rows;
        figures.memory_bytes_max = figures.memory_bytes_max.max(*self.memory_bytes.get_mut());
        drop(record);
        if let Some(watch) = self.watch.take() {
            watch.finish(&self.logged, measured);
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
        let statements = Arc::new(Statements::default());
        let calls = |text: &str| {
            statements.list().iter().find(|it| &*it.text == text).map(|it| it.record().figures.calls)
        };
        let first = prepared("select 1 as c0");
        statements.add_calls((&first, None), 2, 2, &[]);
        statements.add_calls((&prepared("SELECT   2 AS c0"), None), 1, 1, &[]);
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
        statements.add_calls((&first, None), 1, 1, &[]);
        assert_eq!(calls("select ? as c0"), Some(1), "what was forgotten begins anew");
    }
}
