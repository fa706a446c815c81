//! Anomalies of error handling: what a client did after a statement failed.

use super::effects::Commit;
use super::{Anomaly, Case};
use orrery_base::SqlState;

const IDEMPOTENCY_KEY: &str = "give the operation an idempotency key: insert it under a unique constraint in the same \
    transaction, do nothing if it is there, and retry until a commit is acknowledged.";

impl Case<'_> {
    /// A client ended with 40001, 40P01 or 55P03.
    pub(super) fn unhandled_conflict(&self) -> Option<Anomaly> {
        let (event, code) = self.fatal_statement().filter(|it| it.1.starts_with("40") || it.1 == "55P03")?;
        let (who, step) = (self.name(event), self.step(event));
        Some(match (code, self.events[event].request()?.fault) {
            ("40P01", None) => Anomaly {
                name: "deadlock",
                story: format!(
                    "at step {step} {who} waited for a lock, in a cycle with {}.",
                    self.waiting_beside(event)
                ),
                fix: "take locks in one order everywhere, such as by ascending key, or retry the transaction on 40P01. \
                    Take a row's strongest lock first: a foreign key's check holds a shared lock on the parent row, \
                    which blocks FOR UPDATE but not FOR NO KEY UPDATE.",
            },
            ("55P03", _) => Anomaly {
                name: "lock timeout",
                story: format!(
                    "at step {step} another transaction held a lock for longer than {who} would wait."
                ),
                fix: "hold locks for less time, wait longer, or roll back and retry on 55P03.",
            },
            _ => Anomaly {
                name: "missing retry",
                story: format!(
                    "the transaction of {who} was aborted with {code} at step {step}, and {who} gave up."
                ),
                fix: "on 40001 and 40P01, roll back and run the whole transaction again.",
            },
        })
    }

    /// The other statements that were under way when this one ended.
    fn waiting_beside(&self, event: usize) -> String {
        let end = |index: usize| self.events[index].outcome.as_ref().map_or(usize::MAX, |it| it.at);
        let others = (0..self.events.len()).filter(|it| *it != event && self.events[*it].request().is_some());
        let others = others.filter(|it| (*it..=end(*it)).contains(&end(event)));
        Vec::from_iter(others.map(|it| format!("{} (step {})", self.name(it), self.step(it)))).join(" or ")
    }

    /// Looks at the statements that failed through no mistake of their own, from the last.
    pub(super) fn mishandled_fault(&self) -> Option<Anomaly> {
        let is_fault = |code: SqlState| ["08", "40", "53"].iter().any(|it| code.as_str().starts_with(it));
        let failed = Vec::from_iter((0..self.events.len()).rev().filter(|at| {
            self.record.clients().contains(&self.actor(*at)) && self.events[*at].error().is_some_and(is_fault)
        }));
        if let (Some(event), Some((_, "25P02"))) = (failed.first(), self.fatal_statement()) {
            let story = format!(
                "{} went on in the transaction that failed at step {}.",
                self.name(*event),
                self.step(*event)
            );
            return Some(Anomaly {
                name: "missing rollback",
                story,
                fix: "roll back, and run the whole transaction again.",
            });
        }
        if let Some(anomaly) = self.missing_savepoint() {
            return Some(anomaly);
        }
        failed
            .iter()
            .find_map(|it| self.duplicate(*it))
            .or_else(|| failed.first().map(|it| self.aftermath(*it)))
    }

    /// A client caught an error of its own statement, such as 23505, and ended with 25P02.
    fn missing_savepoint(&self) -> Option<Anomaly> {
        let (fatal, _) = self.fatal_statement().filter(|(_, code)| *code == "25P02")?;
        let transaction = self.events[fatal].transaction;
        let first = (transaction..fatal).find(|index| {
            self.events[*index].transaction == transaction && self.events[*index].error().is_some()
        })?;
        Some(Anomaly {
            name: "missing savepoint",
            story: format!(
                "{} caught the error of step {} and went on, but an error fails the whole transaction.",
                self.name(first),
                self.step(first)
            ),
            fix: "set a savepoint before the statement that may fail, or avoid the error, as with INSERT ... ON CONFLICT.",
        })
    }

    /// Writes that had been committed when `event` failed were sent again after it.
    fn duplicate(&self, event: usize) -> Option<Anomaly> {
        let (who, fatal) = (self.name(event), self.fatal_statement().map(|it| it.0));
        let repeats = |first: &Commit, again: usize| {
            // After another statement's failure, equal texts with other values are the next round of a loop.
            self.writes(first.event).filter_map(|it| it.request()).any(|a| {
                let mut later = self.writes(again).filter_map(|it| it.request());
                later.any(|b| a.sql == b.sql && (first.event == event || a.call == b.call))
            })
        };
        let first = self.own_commits(event).filter(|it| it.event <= event && it.has_effect()).last()?;
        let mut later = self.own_commits(event).filter(|it| it.has_effect()).map(|it| it.event).chain(fatal);
        let again =
            later.find(|it| *it > event && self.actor(*it) == self.actor(event) && repeats(first, *it))?;
        if first.event != event && repeats(first, event) {
            return None;
        }
        let (first, failed, again) = (self.step(first.event), self.step(event), self.step(again));
        let story = format!(
            "the commit at step {first} took effect. After the error at step {failed}, {who} did the same work again (step {again})."
        );
        Some(Anomaly { name: "duplicate on retry", story, fix: IDEMPOTENCY_KEY })
    }

    fn aftermath(&self, event: usize) -> Anomaly {
        let (who, step) = (self.name(event), self.step(event));
        let effective =
            Vec::from_iter(self.own_commits(event).filter(|it| it.has_effect()).map(|it| it.event));
        let is_unknown = self.events[event].error() == Some(SqlState::TRANSACTION_RESOLUTION_UNKNOWN);
        let has_returned = self.record.actors[self.actor(event)].has_returned;
        let has_more_to_commit = effective.len() < self.serial_commit_counts[self.actor(event)];
        let is_retried = self.own_commits(event).any(|later| {
            later.event > event
                && self.writes(event).all(|a| self.writes(later.event).any(|b| a.sql() == b.sql()))
        });
        let (name, story, fix) = match effective.last() {
            _ if is_retried => (
                "unsafe retry",
                format!(
                    "{who} tried again after step {step}, but what its first attempt read or did outside the database was not undone."
                ),
                "repeat the whole transaction, its reads included. Cause outside effects after the commit, or through an outbox table.",
            ),
            Some(last) if has_more_to_commit => (
                "partial update",
                format!(
                    "{who} committed a part of its work at step {}, and the error at step {step} kept it from the rest.",
                    self.step(*last)
                ),
                "do all of the work in one transaction.",
            ),
            _ if effective.contains(&event) => (
                "commit taken for failed",
                format!(
                    "the commit at step {step} took effect although {who} got an error: 08007 means that the outcome is unknown."
                ),
                IDEMPOTENCY_KEY,
            ),
            _ if has_returned && is_unknown => (
                "unacknowledged commit believed",
                format!(
                    "the commit at step {step} did not take effect, and {who} returned normally: 08007 means that the outcome is unknown."
                ),
                IDEMPOTENCY_KEY,
            ),
            _ if has_returned => (
                "swallowed error",
                format!("the transaction of {who} failed at step {step}, and {who} returned normally."),
                "pass the error on, or roll back and run the transaction again.",
            ),
            _ => (
                "interrupted work",
                format!("{who} ended after the error at step {step}, and its transaction was rolled back."),
                "retry it, and cause outside effects only after the commit. If giving up is right, let the test allow for it.",
            ),
        };
        Anomaly { name, story, fix }
    }
}
