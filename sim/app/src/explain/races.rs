//! Anomalies of isolation. Each begins with a stale read: a query whose result another client's commit changed.

use super::effects::Commit;
use super::{Anomaly, Case};
use crate::world::Event;

const ONE_SNAPSHOT: &str = "read in one statement, or in one transaction at REPEATABLE READ.";

impl Case<'_> {
    pub(super) fn race(&self) -> Option<Anomaly> {
        let pairs =
            self.commits.iter().flat_map(|commit| commit.changed_reads.keys().map(move |it| (*it, commit)));
        let mut stale = Vec::from_iter(pairs.filter(|(read, commit)| self.is_stale(*read, commit)));
        stale.sort_by_key(|it| self.actor(it.0) != self.finding.actor);
        let rules =
            [Self::duplicate_key, Self::lost_update, Self::write_skew, Self::repeated_read, Self::read_skew];
        let named = rules.iter().find_map(|rule| {
            stale.iter().find_map(|&(read, commit)| {
                let anomaly = rule(self, read, commit)?;
                let (who, other) = (self.name(read), self.name(commit.event));
                let story = format!(
                    "{who} read at step {}. The commit of {other} at step {} changed that result, and {who} {}.",
                    self.step(read),
                    self.step(commit.at),
                    anomaly.story
                );
                Some(Anomaly { story, ..anomaly })
            })
        });
        named
            .or_else(|| self.intermediate_read())
            .or_else(|| self.stale_snapshot())
            .or_else(|| self.unnamed())
    }

    /// Whether the query did not see the commit: it came first, or its snapshot did.
    fn is_stale(&self, read: usize, commit: &Commit) -> bool {
        let event = &self.events[read];
        let saw_before =
            |digest| event.transaction < commit.at && commit.changed_reads.get(&read) == Some(&digest);
        !self.is_same_party(read, commit.event)
            && event.success().is_some_and(|it| it.at < commit.at || saw_before(it.digest))
    }

    /// The reader's first commit after its query, if that is also after the other's.
    fn next_commit(&self, read: usize, other: &Commit) -> Option<&Commit> {
        self.own_commits(read)
            .find(|it| it.event > read)
            .filter(|it| it.at >= other.at && self.events[it.event].success().is_some())
    }

    fn duplicate_key(&self, read: usize, _: &Commit) -> Option<Anomaly> {
        let (event, _) =
            self.fatal_statement().filter(|it| it.1 == "23505" && self.actor(it.0) == self.actor(read))?;
        Some(Anomaly {
            name: "check-then-insert race",
            story: format!("inserted the same key at step {}", self.step(event)),
            fix: "use INSERT ... ON CONFLICT, or handle 23505 by reading the row again.",
        })
    }

    fn lost_update(&self, read: usize, other: &Commit) -> Option<Anomaly> {
        let own = self.next_commit(read, other)?;
        let is_overwritten = |row: &&super::effects::Row| {
            // Writing the value that the other has written changes no row, so it shows only in the counts.
            let updates = self.writes(own.event).filter(|it| mentions(it, &row.0)).filter_map(Event::success);
            let updated: u64 = updates.filter(|it| it.command == "UPDATE").map(|it| it.row_count).sum();
            own.removed.contains(*row)
                || updated > own.removed.iter().filter(|it| it.0 == row.0).count() as u64
        };
        let (table, ..) =
            other.added.iter().filter(|it| mentions(&self.events[read], &it.0)).find(is_overwritten)?;
        let commit = self.step(own.at);
        let mut updates = self.writes(own.event).filter(|it| mentions(it, table) && !it.role.is_query);
        Some(match updates.all(|it| is_relative(it.sql())) {
            true => Anomaly {
                name: "check-then-act race",
                story: format!(
                    "changed the same row of {table} without checking again (committed at step {commit})"
                ),
                fix: "repeat the check in the WHERE clause and look at the row count, or read with SELECT ... FOR UPDATE in the same transaction.",
            },
            false => Anomaly {
                name: "lost update",
                story: format!("overwrote the row of {table} (committed at step {commit})"),
                fix: "read with SELECT ... FOR UPDATE in the transaction that writes, or read and write in one UPDATE.",
            },
        })
    }

    fn write_skew(&self, read: usize, other: &Commit) -> Option<Anomaly> {
        let own = self.next_commit(read, other)?;
        let is_mutual =
            own.changed_reads.keys().any(|it| self.is_same_party(*it, other.event) && *it < other.event);
        let story = format!("acted on the old one (committed at step {})", self.step(own.at));
        let is_phantom = !other.removed.iter().any(|it| mentions(&self.events[read], &it.0));
        let name = match (is_mutual, is_phantom) {
            (false, _) => "check-then-act race",
            (true, false) => "write skew",
            (true, true) => "phantom write skew",
        };
        let fix = match is_phantom {
            true => {
                "add a unique or exclusion constraint, lock a parent row first, or use one SERIALIZABLE transaction. \
                FOR UPDATE cannot lock rows that do not exist yet."
            }
            false => {
                "lock all rows that the decision depends on with SELECT ... FOR UPDATE, or use one SERIALIZABLE transaction."
            }
        };
        Some(Anomaly { name, story, fix })
    }

    /// The reader's later queries that did see the commit.
    fn fresh_reads(&self, read: usize, other: &Commit) -> Vec<usize> {
        let is_fresh = |it: &usize| *it > read && self.is_same_party(*it, read) && !self.is_stale(*it, other);
        other.changed_reads.keys().copied().filter(is_fresh).collect()
    }

    fn repeated_read(&self, read: usize, other: &Commit) -> Option<Anomaly> {
        let again = self
            .fresh_reads(read, other)
            .into_iter()
            .find(|it| self.events[*it].step == self.events[read].step)?;
        let name =
            if other.added.len() == other.removed.len() { "non-repeatable read" } else { "phantom read" };
        Some(Anomaly {
            name,
            story: format!("got the new one at step {}", self.step(again)),
            fix: ONE_SNAPSHOT,
        })
    }

    fn read_skew(&self, read: usize, other: &Commit) -> Option<Anomaly> {
        // The other may have committed its work in parts.
        let mut parts = self.own_commits(other.event).filter(|part| part.at >= other.at);
        let later = self.step(parts.find_map(|part| self.fresh_reads(read, part).first().copied())?);
        let story = format!("combined it with what it read after that commit, at step {later}");
        Some(Anomaly { name: "read skew", story, fix: ONE_SNAPSHOT })
    }

    /// A query between two commits of another client, both of which change its result.
    fn intermediate_read(&self) -> Option<Anomaly> {
        self.commits.iter().find_map(|first| {
            let second = self.own_commits(first.event).find(|it| it.at > first.at);
            let is_cut_short = self.record.actors[self.actor(first.event)].is_stopped;
            let read = *first.changed_reads.keys().find(|it| {
                let is_early =
                    second.map_or(is_cut_short, |next| **it < next.at && next.changed_reads.contains_key(it));
                **it > first.at && !self.is_same_party(**it, first.event) && is_early
            })?;
            let (who, other) = (self.name(read), self.name(first.event));
            let story = format!(
                "at step {} {who} saw the part of its work that {other} had committed so far.",
                self.step(read)
            );
            Some(Anomaly { name: "partial update", story, fix: "do all of the work in one transaction." })
        })
    }

    /// A statement that writes began while another client's write to one of its tables was not committed, and so did not see it.
    fn stale_snapshot(&self) -> Option<Anomaly> {
        let overlaps = self.commits.iter().flat_map(|other| (0..other.at).map(move |write| (write, other)));
        let stale = overlaps.filter(|&(write, other)| {
            let event = &self.events[write];
            let has_changed_its_table =
                other.added.iter().chain(&other.removed).any(|(table, ..)| mentions(event, table));
            // A function hides its tables, but then the other client has called it too.
            let is_about_same =
                has_changed_its_table || self.writes(other.event).any(|same| same.sql() == event.sql());
            // Without a subquery, a write that has not waited depends on nothing but the absence of rows to delete.
            let has_read = event.has_waited || ["select", "delete"].iter().any(|word| mentions(event, word));
            event.role.writes
                && has_read
                && self.events[other.event].transaction < write
                && !self.is_same_party(write, other.event)
                && is_about_same
        });
        // One that waited for the other's lock is the likeliest.
        let (write, other) = stale.min_by_key(|&(write, _)| !self.events[write].has_waited)?;
        Some(Anomaly {
            name: "stale snapshot",
            story: format!(
                "the statement of {} at step {} began before {} committed at step {}, so its subqueries and conditions did not see that work. \
                 Waiting for a row does not renew them.",
                self.name(write),
                self.step(write),
                self.name(other.event),
                self.step(other.at)
            ),
            fix: "guard it with a unique constraint and ON CONFLICT, lock what it reads in an earlier statement or with FOR UPDATE \
                in the subquery, or use SERIALIZABLE.",
        })
    }

    fn unnamed(&self) -> Option<Anomaly> {
        self.record.choices.faults.is_empty().then(|| Anomaly {
            name: "race condition",
            story: "it fails in this order, and not when the clients run one after another as listed.".to_owned(),
            fix: "put what belongs together into one transaction, guarded by a lock, a constraint or SERIALIZABLE.",
        })
    }
}

fn words(sql: &str) -> impl DoubleEndedIterator<Item = &str> {
    sql.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|it| !it.is_empty())
}

fn mentions(event: &Event, table: &str) -> bool {
    words(event.sql()).any(|it| it.eq_ignore_ascii_case(table))
}

/// Whether the first assignment uses its own column, as `SET n = n - 1` does. That loses nobody's update.
fn is_relative(sql: &str) -> bool {
    let Some((target, rest)) = sql.split_once('=') else { return false };
    let value = rest.split(',').next().unwrap_or(rest);
    let column = words(target).next_back();
    words(value).take_while(|it| !it.eq_ignore_ascii_case("where")).any(|it| Some(it) == column)
}
