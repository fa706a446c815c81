//! Applies the source's transactions in commit order. Those that have arrived together share one transaction of the target, and none is split.
//!
//! - MIGRATE3: the source hears only of positions that the target has committed.

use super::client::Client;
use super::pgoutput::{self, Event};
use super::source::Lsn;
use super::sql::{Call, Sql};
use super::state::{Migration, about};
use super::tables::{Table, schema_changed};
use super::{REPORT_PERIOD, changes, is_transient, refused, say};
use indicatif::HumanBytes;
use orrerydb::{Result, SqlState};
use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

const BATCH_CALL_COUNT_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// While more is waiting, the target commits this often.
const COMMIT_PERIOD: Duration = Duration::from_millis(25);
const STATUS_PERIOD: Duration = Duration::from_millis(500);
const SILENCE_MAX: Duration = Duration::from_secs(120);

struct Follower<'a, 'm> {
    migration: &'a mut Migration<'m>,
    stream: Client,
    /// Where the source's transaction commits, while it is being received.
    receiving: Option<Lsn>,
    /// All transactions before it have been received.
    received: Lsn,
    /// When the target's open transaction began.
    begun: Option<Instant>,
    /// When the first of its transactions committed at the source.
    oldest_commit: Option<SystemTime>,
    batch: Vec<Call>,
    batch_bytes: usize,
    /// For errors, which do not tell which statement failed.
    batch_tables: BTreeSet<u32>,
    change_count: u64,
    /// The greatest since the last report.
    lag: Duration,
}

impl Migration<'_> {
    /// Follows up to a position, or for ever. Returns how many changes the source sent.
    pub fn follow(&mut self, until: Option<Lsn>) -> Result<u64> {
        if until.is_some_and(|it| self.position >= it) {
            return Ok(0);
        }
        let stream = self.source.stream(&self.name, self.position)?;
        stream.set_timeout(Some(STATUS_PERIOD))?;
        let (receiving, begun, oldest_commit, batch, batch_bytes, batch_tables, change_count, lag) =
            Default::default();
        let received = self.position;
        let outcome = Follower {
            migration: self,
            stream,
            receiving,
            received,
            begun,
            oldest_commit,
            batch,
            batch_bytes,
            batch_tables,
            change_count,
            lag,
        }
        .run(until);
        if outcome
            .as_ref()
            .is_err_and(|it| !is_transient(it) && it.code() != SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE)
        {
            // A new enum label or a dropped constraint shows only as a row that the target refuses.
            self.target.run("ROLLBACK")?;
            self.compare_schema()?;
        }
        outcome
    }
}

impl Follower<'_, '_> {
    fn run(mut self, until: Option<Lsn>) -> Result<u64> {
        let [mut heard, mut confirmed, mut reported] = [Instant::now(); 3];
        loop {
            match self.stream.poll()? {
                Some((b'd', data)) => {
                    self.batch_bytes += data.len();
                    self.handle(pgoutput::decode(&data)?)?;
                    heard = Instant::now();
                }
                Some(_) => return Err(self.stream.lost("it ended the stream")),
                None if heard.elapsed() > SILENCE_MAX => return Err(self.stream.lost("it does not answer")),
                None => {}
            }
            let is_status_due = confirmed.elapsed() >= STATUS_PERIOD;
            if self.receiving.is_none() {
                let is_done = until.is_some_and(|it| self.received >= it);
                let is_commit_due =
                    self.begun.is_some_and(|it| !self.stream.has_message() || it.elapsed() >= COMMIT_PERIOD);
                // The position also moves without changes, so that the slot does not keep the WAL of other databases.
                if is_done || is_commit_due || is_status_due && self.received > self.migration.position {
                    self.commit()?;
                }
                if is_done {
                    return Ok(self.change_count);
                }
            }
            if is_status_due {
                self.confirm(true)?;
                confirmed = Instant::now();
            }
            if reported.elapsed() >= REPORT_PERIOD {
                self.report()?;
                reported = Instant::now();
            }
        }
    }

    fn handle(&mut self, event: Event<'_>) -> Result<()> {
        let mut call = None;
        match event {
            Event::Keepalive { sent, wants_reply } => {
                if self.receiving.is_none() {
                    self.received = self.received.max(sent);
                }
                if wants_reply {
                    self.confirm(false)?;
                }
            }
            Event::Begin { commit } => self.receiving = Some(commit),
            Event::Commit { end, time } => {
                (self.receiving, self.received) = (None, self.received.max(end));
                self.oldest_commit = self.oldest_commit.or(self.begun.map(|_| time));
            }
            Event::Relation(oid, columns) => self.check_relation(oid, &columns)?,
            Event::Insert(oid, new) => call = self.changed(oid).map(|it| changes::insert(it, &new)),
            Event::Update(oid, old, new) => {
                call = self
                    .changed(oid)
                    .and_then(|it| changes::update(it, old.as_ref().unwrap_or(&new), &new).transpose())
            }
            Event::Delete(oid, old) => call = self.changed(oid).map(|it| changes::delete(it, &old)),
            Event::Truncate(oids) => self.truncate(&oids)?,
            Event::Other => {}
        }
        if let Some(call) = call {
            self.begin()?;
            self.batch.push(call?);
        }
        if self.batch.len() >= BATCH_CALL_COUNT_MAX || self.batch_bytes >= BATCH_BYTES_MAX {
            self.send_batch()?;
        }
        Ok(())
    }

    fn check_relation(&self, oid: u32, columns: &[(String, u32, i32)]) -> Result<()> {
        let Some(table) = self.migration.tables.get(&oid) else { return Ok(()) };
        let known = table.columns.iter().map(|it| (&it.name, it.type_oid, it.type_modifier));
        match known.eq(columns.iter().map(|it| (&it.0, it.1, it.2))) {
            true => Ok(()),
            false => Err(schema_changed(format_args!("table {} has other columns", table.name))),
        }
    }

    /// Counts a change, and returns its table unless the copy has the change already.
    fn changed(&mut self, oid: u32) -> Option<&Table> {
        self.change_count += 1;
        self.batch_tables.insert(oid);
        let is_new = self.receiving? >= *self.migration.copied_at.get(&oid)?;
        self.migration.tables.get(&oid).filter(|_| is_new)
    }

    fn truncate(&mut self, oids: &[u32]) -> Result<()> {
        let names =
            Vec::from_iter(oids.iter().filter_map(|it| Some(format!("ONLY {}", self.changed(*it)?.name))));
        if names.is_empty() {
            return Ok(());
        }
        self.begin()?;
        self.send_batch()?;
        let target = &mut self.migration.target;
        match target.run(&format!("SAVEPOINT attempt; TRUNCATE {}", names.join(", "))) {
            // A table that refers to them is not in the list: it is partitioned, or not published.
            Err(error) if error.code() == SqlState::FEATURE_NOT_SUPPORTED => {
                target.run("ROLLBACK TO attempt")?;
                names.iter().try_for_each(|it| target.run(&format!("DELETE FROM {it}")))?;
            }
            outcome => outcome?,
        }
        target.run("RELEASE attempt")
    }

    fn begin(&mut self) -> Result<()> {
        if self.begun.is_none() {
            self.begun = Some(Instant::now());
            self.migration.target.run("BEGIN")?;
        }
        Ok(())
    }

    fn send_batch(&mut self) -> Result<()> {
        let (batch, oids) = (std::mem::take(&mut self.batch), std::mem::take(&mut self.batch_tables));
        self.batch_bytes = 0;
        let counts = self.migration.target.run_batch(&batch).map_err(|error| {
            let names = oids.iter().filter_map(|it| Some(self.migration.tables.get(it)?.name.as_str()));
            if is_transient(&error) { error } else { about(&Vec::from_iter(names).join(" or "), error) }
        })?;
        let Some((call, count)) = batch.iter().zip(counts).find(|it| it.1 != 1) else { return Ok(()) };
        Err(refused(format!("the target differs from the source: a change of one row found {count}"))
            .with_detail(&call.sql)
            .with_hint("Nothing else may write to the target before the switch."))
    }

    fn commit(&mut self) -> Result<()> {
        self.begin()?;
        self.send_batch()?;
        (self.migration.position, self.begun) = (self.received, None);
        self.migration.commit()?;
        self.lag =
            self.lag.max(self.oldest_commit.take().and_then(|it| it.elapsed().ok()).unwrap_or_default());
        Ok(())
    }

    /// MIGRATE3
    fn confirm(&mut self, wants_reply: bool) -> Result<()> {
        self.stream.send(b'd', &[&pgoutput::status(self.migration.position, wants_reply)]);
        self.stream.flush()
    }

    fn report(&mut self) -> Result<()> {
        // The stream says nothing of a new table.
        self.migration.load_tables()?;
        let end = Lsn::parse(&self.migration.source.client.value("SELECT pg_current_wal_flush_lsn()")?)?;
        let (behind, lag) =
            (HumanBytes(end.0.saturating_sub(self.received.0)), std::mem::take(&mut self.lag).as_millis());
        say(format_args!(
            "following: {} changes, {behind} of WAL behind, lag at most {lag} ms",
            self.change_count
        ));
        Ok(())
    }
}
