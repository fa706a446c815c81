//! What statements have used since the monitor last asked, and the alarm by which they wake it.

use super::{Counters, LoggedStatement, Record, StatementLog};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_plan::Statement;
use orrery_types::catalog::is_temporary;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Waker;

/// The monitor's period.
pub(crate) const STEP_MICROS: Micros = 300_000_000;

/// Sums over some calls.
#[derive(Clone, Copy, Default)]
pub(crate) struct Usage {
    pub(crate) calls: u64,
    pub(crate) errors: u64,
    pub(crate) micros: u64,
    pub(crate) spilled_bytes: u64,
}

impl Usage {
    pub(crate) fn add(&mut self, other: Usage) {
        self.calls += other.calls;
        self.errors += other.errors;
        self.micros = self.micros.saturating_add(other.micros);
        self.spilled_bytes += other.spilled_bytes;
    }

    /// What so many calls take at this speed.
    pub(crate) fn micros_of(self, calls: u64) -> u64 {
        (u128::from(self.micros) * u128::from(calls) / u128::from(self.calls.max(1))) as u64
    }
}

/// One statement's new calls.
pub(crate) struct StatementUsage {
    pub(crate) logged: Arc<LoggedStatement>,
    pub(crate) usage: Usage,
    pub(crate) tables: Vec<u32>,
    /// Its counters before these calls.
    pub(crate) before: Counters,
    pub(crate) last_seen: Micros,
}

/// Wakes the monitor when a statement runs in another step. A timer cannot do that everywhere: without threads, and in a simulation, a
/// timer that is always set would hide that nothing can go on.
#[derive(Default)]
pub(crate) struct StepAlarm {
    step: AtomicU64,
    waker: Mutex<Option<Waker>>,
}

impl StepAlarm {
    pub(crate) fn set(&self, step: u64, waker: &Waker) {
        self.step.store(step, Ordering::Relaxed);
        *lock(&self.waker) = Some(waker.clone());
    }

    #[inline]
    pub(super) fn check(&self, now: Micros) {
        if now / STEP_MICROS != self.step.load(Ordering::Relaxed) {
            let waker = lock(&self.waker).take();
            waker.into_iter().for_each(Waker::wake);
        }
    }
}

impl Record {
    /// Notes the permanent tables that the statement reads or writes, unless they are known.
    pub(crate) fn note_tables(&mut self, statement: &Statement) {
        self.tables.get_or_insert_with(|| {
            let parts = statement.parts();
            let read = parts.iter().flat_map(|it| &it.source().tables).map(|it| (&it.name, it.id));
            let all = read.chain(parts.iter().filter_map(|it| it.target()).map(|it| (&it.name, it.id)));
            let mut ids = Vec::from_iter(all.filter(|it| !is_temporary(it.0)).map(|it| it.1.0));
            ids.sort_unstable();
            ids.dedup();
            ids
        });
    }

    pub(super) fn take_usage(&mut self) -> Usage {
        let (now, then) = (self.counters, std::mem::replace(&mut self.sampled, self.counters));
        let timed = match now.timed_calls - then.timed_calls {
            0 => Usage { calls: now.timed_calls, micros: now.micros, ..Usage::default() },
            calls => Usage { calls, micros: now.micros - then.micros, ..Usage::default() },
        };
        Usage {
            calls: now.calls - then.calls + self.hits - std::mem::replace(&mut self.sampled_hits, self.hits),
            errors: now.errors - then.errors,
            micros: timed.micros_of(now.calls - then.calls),
            spilled_bytes: now.spilled_bytes - then.spilled_bytes,
        }
    }
}

impl StatementLog {
    /// The usage since the last call: in total, evicted statements included, and of each listed statement that ran.
    pub(crate) fn take_usage(&self) -> (Usage, Vec<StatementUsage>) {
        let (mut total, mut each) = (std::mem::take(&mut *lock(&self.evicted)), Vec::new());
        for logged in self.list() {
            let mut record = logged.record();
            let (before, usage) = (record.sampled, record.take_usage());
            if usage.calls > 0 {
                total.add(usage);
                let tables = record.tables.clone().unwrap_or_default();
                each.push(StatementUsage {
                    logged: logged.clone(),
                    usage,
                    tables,
                    before,
                    last_seen: record.counters.last_seen,
                });
            }
        }
        (total, each)
    }

    /// Makes each statement note its tables again, since their names may mean other tables now.
    pub(crate) fn forget_tables(&self) {
        self.list().iter().for_each(|it| it.record().tables = None);
    }
}
