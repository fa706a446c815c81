//! The outcomes of work that no caller waits for. The core cannot log, so it records them here, and its host reads them.

use crate::task::lock;
use crate::time::Micros;
use crate::{Error, Result, SqlState};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// A job, or its part for one table or view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId {
    /// For people.
    pub name: &'static str,
    pub relation: Option<u32>,
}

impl From<&'static str> for JobId {
    fn from(name: &'static str) -> JobId {
        JobId { name, relation: None }
    }
}

/// What a job has done since the database was opened.
#[derive(Clone, Debug, Default)]
pub struct JobStatus {
    pub running_since: Option<Micros>,
    pub run_count: u64,
    pub failure_count: u64,
    /// Failures since the last success.
    pub failure_streak: u32,
    pub succeeded_at: Option<Micros>,
    pub last_failure: Option<JobFailure>,
}

#[derive(Clone, Debug)]
pub struct JobFailure {
    pub time: Micros,
    /// Its message may quote users' values.
    pub error: Error,
}

impl JobStatus {
    /// The failure of the last run, if that has failed.
    pub fn current_failure(&self) -> Option<&JobFailure> {
        self.last_failure.as_ref().filter(|_| self.failure_streak > 0)
    }
}

/// The jobs of one store.
#[derive(Default)]
pub struct JobLog {
    jobs: Mutex<BTreeMap<JobId, JobStatus>>,
}

impl JobLog {
    /// Shows the job as running until its outcome is recorded.
    pub fn begin(&self, id: impl Into<JobId>, now: Micros) {
        lock(&self.jobs).entry(id.into()).or_default().running_since = Some(now);
    }

    /// Records a run. Meeting a store that is closed, read-only or no longer the leader is no failure, and ends a streak of them.
    pub fn record<T>(&self, id: impl Into<JobId>, outcome: Result<T>, now: Micros) -> Option<T> {
        self.record_error(id.into(), outcome.as_ref().err(), now);
        outcome.ok()
    }

    pub fn status(&self, id: impl Into<JobId>) -> JobStatus {
        lock(&self.jobs).get(&id.into()).cloned().unwrap_or_default()
    }

    pub fn list(&self) -> BTreeMap<JobId, JobStatus> {
        lock(&self.jobs).clone()
    }

    /// Forgets the other jobs, such as those of dropped tables.
    pub fn retain(&self, mut is_kept: impl FnMut(JobId) -> bool) {
        lock(&self.jobs).retain(|id, _| is_kept(*id));
    }

    /// For an erasure: keeps only the codes of the errors.
    pub fn forget_messages(&self) {
        for failure in lock(&self.jobs).values_mut().filter_map(|status| status.last_failure.as_mut()) {
            failure.error = Error::new(failure.error.code(), "the message was erased");
        }
    }

    fn record_error(&self, id: JobId, error: Option<&Error>, now: Micros) {
        let mut jobs = lock(&self.jobs);
        let status = jobs.entry(id).or_default();
        let earlier_streak = std::mem::take(&mut status.failure_streak);
        status.running_since = None;
        match error {
            None => status.succeeded_at = Some(now),
            Some(error)
                if matches!(
                    error.code(),
                    SqlState::CANNOT_CONNECT_NOW | SqlState::READ_ONLY_SQL_TRANSACTION
                ) && !error.is_caused_by(crate::Cause::JobCode) =>
            {
                return;
            }
            Some(error) => {
                status.failure_count += 1;
                status.failure_streak = earlier_streak.saturating_add(1);
                status.last_failure = Some(JobFailure { time: now, error: error.clone() });
            }
        }
        status.run_count += 1;
    }
}
