//! The notices that a session's statements have raised and its client has not taken yet.

use orrery_base::Subject;
use orrery_base::task::lock;
use orrery_types::notice::Notice;
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Beyond this, the oldest are dropped.
const KEPT_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Default)]
pub(crate) struct Notices {
    /// With the sum of their sizes.
    kept: Mutex<(VecDeque<Notice>, usize)>,
    /// How many were raised since they were last taken.
    count: AtomicU64,
}

fn bytes_of(Notice { report, .. }: &Notice) -> usize {
    let subjects = [
        Subject::Schema,
        Subject::Table,
        Subject::Column,
        Subject::DataType,
        Subject::Constraint,
        Subject::Context,
    ]
    .map(|it| report.subject(it));
    200 + [Some(report.message()), report.detail(), report.hint()]
        .into_iter()
        .chain(subjects)
        .flatten()
        .map(str::len)
        .sum::<usize>()
}

impl Notices {
    pub(crate) fn push(&self, notice: Notice) {
        let (all, bytes) = &mut *lock(&self.kept);
        *bytes += bytes_of(&notice);
        while *bytes > KEPT_BYTES_MAX
            && let Some(oldest) = all.pop_front()
        {
            *bytes -= bytes_of(&oldest);
        }
        all.push_back(notice);
        self.count.fetch_add(1, Relaxed);
    }

    pub(crate) fn mark(&self) -> u64 {
        self.count.load(Relaxed)
    }

    /// Withdraws those of a statement that starts again.
    pub(crate) fn roll_back_to(&self, mark: u64) {
        let (all, bytes) = &mut *lock(&self.kept);
        for _ in mark..self.count.fetch_min(mark, Relaxed) {
            *bytes -= all.pop_back().as_ref().map_or(0, bytes_of);
        }
    }

    pub(crate) fn take(&self) -> Vec<Notice> {
        if self.mark() == 0 {
            return Vec::new();
        }
        let mut kept = lock(&self.kept);
        self.count.store(0, Relaxed);
        std::mem::take(&mut *kept).0.into()
    }
}
