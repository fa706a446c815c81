//! Applies the source's transactions in commit order. Those that have arrived together share one transaction of the target, and none is split.

use super::pgoutput::{self, Event, Tuple};
use super::source::Lsn;
use super::sql::{Call, Sql};
use super::state::{Migration, about};
use super::stream::Stream;
use super::tables::{Table, schema_changed};
use super::{REPORT_PERIOD, changes, is_transient, refused, say};
use indicatif::HumanBytes;
use orrerydb::{Result, SqlState};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

const BATCH_CALL_COUNT_MAX: usize = 256;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// While more is waiting, the target commits this often.
const COMMIT_PERIOD: Duration = Duration::from_millis(25);
/// Without changes, it records the position this often.
const IDLE_COMMIT_PERIOD: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub enum Until {
    /// The target then has exactly the transactions that committed before it, unless it was further already.
    Position(Lsn),
    Time(Instant),
}

struct Follower<'a, 'm> {
    migration: &'a mut Migration<'m>,
    stream: &'a Stream,
    until: Until,
    /// For each table, which of the columns that the source sends are generated.
    generated: BTreeMap<u32, Vec<bool>>,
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
    /// The greatest since the last report.
    lag: Duration,
}

impl Migration<'_> {
    pub fn follow(&mut self, until: Until) -> Result<()> {
        if until.is_reached(self.position) {
            return Ok(());
        }
        Stream::run(self.source.stream(&self.name, self.position)?, self.position, |stream| {
            let follower = Follower {
                received: self.position,
                migration: self,
                stream,
                until,
                generated: BTreeMap::new(),
                receiving: None,
                begun: None,
                oldest_commit: None,
                batch: Vec::new(),
                batch_bytes: 0,
                batch_tables: BTreeSet::new(),
                lag: Duration::ZERO,
            };
            follower.run()
        })
    }
}

impl Until {
    fn is_reached(self, received: Lsn) -> bool {
        match self {
            Until::Position(end) => received >= end,
            Until::Time(end) => Instant::now() >= end,
        }
    }
}

impl Follower<'_, '_> {
    fn run(mut self) -> Result<()> {
        let [mut committed, mut reported] = [Instant::now(); 2];
        loop {
            if let Some(data) = self.stream.poll()? {
                self.batch_bytes += data.len();
                self.handle(pgoutput::decode(&data)?)?;
            }
            if self.receiving.is_none() {
                if self.until.is_reached(self.received) {
                    return self.commit().and_then(|()| self.stream.answer());
                }
                let is_commit_due = match self.begun {
                    Some(begun) => !self.stream.has_message() || begun.elapsed() >= COMMIT_PERIOD,
                    // The position also moves without changes, so that the slot does not keep the WAL of other databases.
                    None => {
                        committed.elapsed() >= IDLE_COMMIT_PERIOD && self.received > self.migration.position
                    }
                };
                if is_commit_due {
                    self.commit()?;
                    committed = Instant::now();
                }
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
                    self.stream.answer()?;
                }
            }
            Event::Begin { commit } => match self.until {
                Until::Position(end) if commit >= end => self.received = self.received.max(end),
                _ => self.receiving = Some(commit),
            },
            Event::Commit { end, time } => {
                (self.receiving, self.received) = (None, self.received.max(end));
                self.oldest_commit = self.oldest_commit.or(self.begun.map(|_| time));
            }
            Event::Relation(oid, columns) => self.check_relation(oid, &columns)?,
            Event::Insert(oid, new) => {
                let new = self.without_generated(oid, new);
                call = self.changed(oid).map(|table| changes::insert(table, &new));
            }
            Event::Update(oid, old, new) => {
                let old = old.map(|old| self.without_generated(oid, old));
                let new = self.without_generated(oid, new);
                call = self
                    .changed(oid)
                    .and_then(|table| changes::update(table, old.as_ref().unwrap_or(&new), &new).transpose());
            }
            Event::Delete(oid, old) => {
                let old = self.without_generated(oid, old);
                call = self.changed(oid).map(|table| changes::delete(table, &old));
            }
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

    fn check_relation(&mut self, oid: u32, columns: &[(String, u32, i32)]) -> Result<()> {
        let Some(table) = self.migration.tables.get(&oid) else { return Ok(()) };
        let known = table.columns.iter().map(|it| (&it.name, it.type_oid, it.type_modifier));
        let is_generated = |name: &String| table.generated_columns.contains(name);
        self.generated.insert(oid, columns.iter().map(|(name, ..)| is_generated(name)).collect());
        let sent = columns.iter().map(|(name, type_oid, modifier)| (name, *type_oid, *modifier));
        match known.eq(sent.filter(|(name, ..)| !is_generated(name))) {
            true => Ok(()),
            false => Err(schema_changed(format_args!("table {} has other columns", table.name))),
        }
    }

    fn without_generated<'t>(&self, oid: u32, mut tuple: Tuple<'t>) -> Tuple<'t> {
        let mut is_generated = self.generated.get(&oid).into_iter().flatten();
        tuple.retain(|_| is_generated.next() != Some(&true));
        tuple
    }

    /// Counts a change, and returns its table unless the copy has the change already.
    fn changed(&mut self, oid: u32) -> Option<&Table> {
        self.migration.change_count += 1;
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
        self.stream.set_committed(self.received);
        self.lag =
            self.lag.max(self.oldest_commit.take().and_then(|it| it.elapsed().ok()).unwrap_or_default());
        Ok(())
    }

    fn report(&mut self) -> Result<()> {
        // The stream says nothing of a new table. Whoever catches up to a position may be about to add one.
        if matches!(self.until, Until::Time(_)) {
            self.migration.load_tables()?;
        }
        let end = Lsn::parse(&self.migration.source.client.value("SELECT pg_current_wal_flush_lsn()")?)?;
        let (behind, lag) =
            (HumanBytes(end.0.saturating_sub(self.received.0)), std::mem::take(&mut self.lag).as_millis());
        say(format_args!(
            "following: {} changes, {behind} of WAL behind, lag at most {lag} ms",
            self.migration.change_count
        ));
        Ok(())
    }
}
