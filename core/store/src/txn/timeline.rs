//! Records when the transactions of one session plan, wait and commit, for a server's traces. Nothing in the
//! core reads a timeline, so its clock cannot change an outcome (L2).

use super::Txn;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use std::sync::{Arc, Mutex};

/// Of each phase, so many intervals are kept until they are taken.
const INTERVAL_COUNT_MAX: usize = 32;

/// A part of a statement's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Parse,
    Plan,
    LockWait,
    Commit,
    /// Within a commit on a cluster's leader: from the proposal until the entry is applied.
    Replication,
}

#[derive(Clone, Copy, Debug)]
pub struct PhaseInterval {
    pub phase: Phase,
    pub start: Micros,
    pub end: Micros,
}

/// See the module.
pub struct Timeline {
    /// A task's own clock stands still during a poll.
    clock: Box<dyn Fn() -> Micros + Send + Sync>,
    intervals: Mutex<Vec<PhaseInterval>>,
}

/// Ends its interval when it is dropped.
pub struct PhaseTimer {
    timeline: Arc<Timeline>,
    phase: Phase,
    start: Micros,
}

impl Timeline {
    pub fn new(clock: Box<dyn Fn() -> Micros + Send + Sync>) -> Arc<Timeline> {
        Arc::new(Timeline { clock, intervals: Mutex::default() })
    }

    pub fn now(&self) -> Micros {
        (self.clock)()
    }

    pub fn time(self: &Arc<Self>, phase: Phase) -> PhaseTimer {
        PhaseTimer { timeline: self.clone(), phase, start: self.now() }
    }

    /// Takes the intervals, in the order in which they ended.
    pub fn take(&self) -> Vec<PhaseInterval> {
        std::mem::take(&mut lock(&self.intervals))
    }

    pub fn clear(&self) {
        lock(&self.intervals).clear();
    }
}

impl Drop for PhaseTimer {
    fn drop(&mut self) {
        let (end, mut intervals) = (self.timeline.now(), lock(&self.timeline.intervals));
        if intervals.iter().filter(|it| it.phase == self.phase).count() < INTERVAL_COUNT_MAX {
            intervals.push(PhaseInterval { phase: self.phase, start: self.start, end });
        }
    }
}

impl Txn {
    /// Records its phases there from now on.
    #[inline]
    pub fn set_timeline(&self, timeline: Option<&Arc<Timeline>>) {
        if let Some(timeline) = timeline {
            self.timeline.get_or_init(|| timeline.clone());
        }
    }

    /// Begins an interval, if it has a timeline.
    #[inline]
    pub fn time(&self, phase: Phase) -> Option<PhaseTimer> {
        self.timeline.get().map(|it| it.time(phase))
    }
}
