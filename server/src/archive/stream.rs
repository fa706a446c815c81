//! Archives one open database: uploads its log in rounds, and starts bases and trial restores when they are due.
//!
//! While a base is uploaded, the log goes to the old generation and to the new one. So the archive does not lag
//! meanwhile, and a base that takes hours needs no retained log.

use super::health::Alert;
use super::manifest::{Generation, Series};
use super::objects::Persistent;
use super::replay::DrivenStore;
use super::shipper::{Goal, Shipped, Shipper, upload_base};
use super::writer::Writer;
use super::{now, task_failed, time_text, trial};
use crate::database::Database;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Duty, Result, Timestamp};
use orrery_engine::Database as Engine;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// A generation ends when its log is larger than its base and than this, or has this many objects. That bounds
/// the time of a restore.
const LOG_BYTES_MIN: u64 = 1 << 30;
const LOG_OBJECT_COUNT_MAX: u64 = 250_000;
/// How long a closing database waits for its last upload.
const FLUSH_TIME: Duration = Duration::from_secs(5);
/// How long a round waits for a node's leader. After that it uploads what the node has applied.
const LEADER_TIME: Duration = Duration::from_secs(2);
const LEADER_TIME_AT_CLOSE: Duration = Duration::from_millis(500);
/// Between two looks at whether a database's end is archived.
const END_POLL_PAUSE: Duration = Duration::from_millis(10);
/// If a database is still open so long after its end was announced, the command may have failed and let clients in again.
const ANNOUNCEMENT_MICROS: Micros = 30_000_000;
/// A failed trial restore is repeated after this time at the latest.
const TRIAL_RETRY_MICROS: Micros = 3_600_000_000;

/// Ties a database to its stream.
#[derive(Default)]
pub(crate) struct Attachment {
    is_closing: watch::Sender<bool>,
    /// Held while a stream uses the database's files.
    running: Arc<tokio::sync::Mutex<()>>,
}

impl Attachment {
    /// Lets the stream upload the last commits, and waits until it has ended.
    pub(crate) async fn detach(&self) {
        self.is_closing.send_replace(true);
        drop(self.running.lock().await);
    }
}

struct Stream {
    writer: Arc<Writer>,
    name: String,
    source: DrivenStore,
    /// It knows the quiet hours.
    engine: Engine,
    /// The generation in the manifest, unless the log does not continue it.
    current: Option<Shipper>,
    /// The generation whose base is being uploaded.
    next: Option<Shipper>,
    /// At most one.
    job: JoinSet<Finished>,
    /// Generations from before this time have failed a trial restore.
    suspect_before: Micros,
    trial_not_before: Micros,
    erasures: super::erasures::Uploader,
    _shard_changes: Option<Arc<Timestamp>>,
}

enum Finished {
    Base(Result<Series>),
    Trial(Result<()>),
}

/// Starts the database's stream, unless it has one or is closing.
pub(super) fn start(writer: &Arc<Writer>, database: &Database) {
    let Ok(running) = database.archive.running.clone().try_lock_owned() else { return };
    let mut is_closing = database.archive.is_closing.subscribe();
    let Some(disk) = database.files().upgrade().filter(|_| !*is_closing.borrow()) else { return };
    let source = DrivenStore { store: database.engine.store().clone(), disk };
    let (writer, mut stream) =
        (writer.clone(), Stream::new(writer.clone(), database.name.clone(), source, database.engine.clone()));
    lock(&writer.streaming).insert(database.name.clone());
    tokio::spawn(async move {
        // A sender that is gone means the same.
        let closing = async { drop(is_closing.wait_for(|it| *it).await) };
        tokio::select! {
            biased;
            () = writer.fenced() => {}
            () = closing => stream.close().await,
            () = stream.run() => {}
        }
        stream.job.shutdown().await;
        writer.archive.forget_alerts(&stream.name);
        lock(&writer.streaming).remove(&stream.name);
        lock(&writer.announced_ends).remove(&stream.name);
        drop((stream, running));
    });
}

/// Uploads all commits of a database that has no clients left. What takes too long is finished when it closes.
pub(super) async fn upload_end(writer: &Arc<Writer>, database: &Database) {
    // A node that has just become the writer has no stream yet.
    start(writer, database);
    let Some(disk) = database.files().upgrade() else { return };
    let source = DrivenStore { store: database.engine.store().clone(), disk };
    let Some(goal) = Goal::now(&source, LEADER_TIME).await else { return };
    lock(&writer.announced_ends).insert(database.name.clone(), goal);
    writer.hurry.send_replace(());
    let deadline = Instant::now() + FLUSH_TIME;
    let is_archived =
        || lock(&writer.draft).newest(&database.name).is_some_and(|newest| newest.through >= goal.time);
    while !is_archived() && Instant::now() < deadline {
        sleep(END_POLL_PAUSE).await;
    }
}

impl Stream {
    fn new(writer: Arc<Writer>, name: String, source: DrivenStore, engine: Engine) -> Stream {
        let mut draft = lock(&writer.draft);
        let ended_at = lock(&writer.ended_at).remove(&name);
        let current = match draft.databases.get_mut(&name).and_then(|it| it.last_mut()) {
            Some(newest) if newest.end.log == source.store.log_id() && newest.dropped.is_none() => {
                Some(Shipper::new(newest.clone(), None))
            }
            newest => {
                // It was dropped and made again between two looks.
                newest.into_iter().for_each(|it| it.dropped = it.dropped.or(ended_at));
                draft.waiting.entry(name.clone()).or_insert_with(now);
                None
            }
        };
        drop(draft);
        Stream {
            writer,
            name,
            source,
            engine,
            current,
            next: None,
            job: JoinSet::new(),
            suspect_before: 0,
            trial_not_before: 0,
            erasures: Default::default(),
            _shard_changes: None,
        }
    }

    async fn run(&mut self) {
        let (archive, mut hurry) = (self.writer.archive.clone(), self.writer.hurry.subscribe());
        while self.source.is_restoring().await {
            sleep(archive.settings.interval).await;
        }
        loop {
            let mut pause = std::pin::pin!(sleep(archive.settings.interval));
            let outcome = self.round(LEADER_TIME, None).await.and_then(|_| self.start_job());
            if outcome.is_err() || self.next.is_none() {
                archive.report(Alert::Storage, &self.name, outcome);
            }
            tokio::select! {
                biased;
                Some(finished) = self.job.join_next() => {
                    if let Err(error) = self.finish_job(finished) {
                        archive.raise(Alert::Storage, &self.name, error.message());
                        pause.await;
                    }
                }
                _ = hurry.changed() => {}
                () = &mut pause => {}
            }
        }
    }

    async fn close(&mut self) {
        let announced = lock(&self.writer.announced_ends).get(&self.name).copied();
        let announced = announced.filter(|goal| now().saturating_sub(goal.time) < ANNOUNCEMENT_MICROS);
        // The database has ended at that time, even if the upload fails.
        lock(&self.writer.ended_at).extend(announced.map(|goal| (self.name.clone(), goal.time)));
        let is_stalled = self.writer.is_stalled.load(Ordering::SeqCst);
        if is_stalled || !matches!(timeout(FLUSH_TIME, self.flush(announced)).await, Ok(Ok(()))) {
            self.writer.is_stalled.store(true, Ordering::SeqCst);
            tracing::warn!(database = self.name, "archive: a database closes before all of it is archived");
        }
    }

    async fn flush(&mut self, announced: Option<Goal>) -> Result<()> {
        if self.source.is_restoring().await {
            return Ok(());
        }
        if self.current.is_none() {
            self.start_job()?;
            if let Some(finished) = self.job.join_next().await {
                self.finish_job(finished)?;
            }
        }
        let through = self.round(LEADER_TIME_AT_CLOSE, announced).await?;
        lock(&self.writer.ended_at).extend(through.map(|it| (self.name.clone(), it)));
        self.writer.publish().await.inspect(|()| self.retain_log())
    }

    /// Uploads the log so far. Returns the time up to which the draft has all commits now, if that is known.
    /// `announced` stands in for the answer of a leader that has closed the database already.
    async fn round(&mut self, leader_time: Duration, announced: Option<Goal>) -> Result<Option<Micros>> {
        self.retain_log();
        let goal = Goal::now(&self.source, leader_time).await;
        self.erasures
            .upload(&self.writer, &self.name, &self.source, self.next.as_ref().map(|it| &it.generation))
            .await?;
        while let Some(current) = &mut self.current {
            let before = current.generation.log_bytes();
            // Later rounds may have gone beyond the announced goal, and the generation must not go back.
            let announced =
                announced.filter(|announced| announced.time > current.generation.through).map(|announced| {
                    Goal { index: announced.index.max(current.generation.end.index), ..announced }
                });
            let shipped = current.ship(&self.writer, &self.source, goal.or(announced)).await?;
            let (has_grown, through) = (current.generation.log_bytes() != before, current.generation.through);
            self.record(has_grown);
            match shipped {
                Shipped::All => break,
                Shipped::Part => self.retain_log(),
                Shipped::Gone => self.lose_log(through),
            }
        }
        while let Some(next) = &mut self.next {
            match next.ship(&self.writer, &self.source, goal).await? {
                Shipped::All if goal.is_some() && next.generation.base.count > 0 => self.switch_generation(),
                Shipped::All => break,
                Shipped::Part => {}
                Shipped::Gone => (self.next, self.job) = (None, JoinSet::new()),
            }
        }
        Ok(self.current.as_ref().and(goal).map(|it| it.time))
    }

    fn lose_log(&mut self, through: Micros) {
        let through = time_text(through);
        let message = format!(
            "the log does not continue the archive, which has a gap from {through} until its next base"
        );
        self.writer.archive.raise(Alert::Gap, &self.name, &message);
        (self.current, self.next, self.job) = (None, None, JoinSet::new());
    }

    fn switch_generation(&mut self) {
        self.current = self.next.take();
        self.record(true);
        self.writer.archive.clear(Alert::Gap, &self.name);
        let bytes = self.current.as_ref().map(|it| it.generation.base.bytes);
        tracing::info!(database = self.name, bytes, "the archive has a new base");
    }

    /// Copies the current generation into the draft.
    fn record(&self, has_grown: bool) {
        let Some(Shipper { generation, .. }) = &self.current else { return };
        let mut draft = lock(&self.writer.draft);
        draft.waiting.remove(&self.name);
        let all = draft.databases.entry(self.name.clone()).or_default();
        all.pop_if(|it| it.id == generation.id);
        all.push(generation.clone());
        if has_grown {
            self.writer.changed.notify_one();
        }
    }

    /// ARCHIVE3
    fn retain_log(&mut self) {
        let (stored, store) = (self.writer.archive.stored(), &self.source.store);
        let stored = stored.newest(&self.name).filter(|_| self.current.is_some());
        let all = self.current.iter().chain(&self.next).map(|it| &it.generation).chain(stored);
        self._shard_changes = all
            .clone()
            .map(|it| it.complete_through)
            .min()
            .map(|it| store.retain_shard_changes_after(Timestamp(it)));
        let ends = all.map(|it| it.end);
        if let Some(end) = ends.filter(|it| it.log == store.log_id()).min_by_key(|it| it.index) {
            store.retain_log_after(end);
        }
    }

    fn start_job(&mut self) -> Result<()> {
        if !self.job.is_empty() || self.next.is_some() {
            return Ok(());
        }
        let Some(Shipper { generation, .. }) = &self.current else { return self.start_base() };
        let (archive, time) = (self.writer.archive.clone(), now());
        if generation.from < self.writer.suspect_before.load(Ordering::SeqCst) {
            archive.raise(
                Alert::Gap,
                &self.name,
                "the manifest had disappeared, so other objects may be lost too",
            );
            return self.start_base();
        }
        let is_due = |since: Micros, interval: Option<Micros>| {
            interval.is_some_and(|it| time.saturating_sub(since) >= it)
        };
        if generation.from < archive.keys_changed_at() {
            return self.start_base();
        }
        if is_due(generation.verified.unwrap_or(generation.trials_from), archive.settings.verify_interval)
            && time >= self.trial_not_before
            && generation.from >= self.suspect_before
            && let Ok(permit) = self.writer.trials.clone().try_acquire_owned()
        {
            let trial = trial::run(archive, self.name.clone(), generation.id.clone(), self.source.clone());
            self.job.spawn(async move {
                let _permit = permit;
                Finished::Trial(trial.await)
            });
            return Ok(());
        }
        let is_long = generation.log_bytes() > generation.base.bytes.max(LOG_BYTES_MIN)
            || generation.log.iter().map(|it| it.count).sum::<u64>() > LOG_OBJECT_COUNT_MAX;
        let interval = archive.settings.base_interval;
        let is_old = !generation.log.is_empty()
            && is_due(generation.from, interval)
            && !self.engine.postpones_backup(time, interval.unwrap_or(0) / 2);
        if is_long || is_old || generation.from < self.suspect_before { self.start_base() } else { Ok(()) }
    }

    fn start_base(&mut self) -> Result<()> {
        let Ok(permit) = self.writer.bases.clone().try_acquire_owned() else { return Ok(()) };
        let (base, folder) = (self.source.store.archive_base()?, self.writer.new_folder());
        let from = now().max(base.timestamp().micros());
        let before = self.current.as_ref().map(|it| &it.generation);
        let (trials_from, verified) = before.map_or((from, None), |it| (it.trials_from, it.verified));
        let generation = Generation {
            id: folder.to_string(),
            from,
            waited_from: lock(&self.writer.draft).without_base_since(&self.name, base.position.log),
            end: base.position,
            complete_through: base.timestamp().0,
            trials_from,
            verified,
            ..Generation::default()
        };
        self.next = Some(Shipper::new(generation, Some(folder.clone())));
        let objects = Persistent { archive: self.writer.archive.clone(), database: self.name.clone() };
        let source = self.source.clone();
        self.job.spawn(async move {
            let _permit = permit;
            Finished::Base(upload_base(&objects, &source, &folder, base).await)
        });
        Ok(())
    }

    /// Errors: those of a base, which is then given up.
    fn finish_job(&mut self, finished: Result<Finished, tokio::task::JoinError>) -> Result<()> {
        let (next, archive) = (self.next.take(), &self.writer.archive);
        match finished.map_err(task_failed)? {
            Finished::Base(base) => {
                let base = base?;
                self.next = next;
                self.next.iter_mut().for_each(|it| it.generation.base = base.clone());
            }
            Finished::Trial(Ok(())) => {
                tracing::info!(database = self.name, "archive: a trial restore has the same state hash");
                self.current.iter_mut().for_each(|it| it.generation.verified = Some(now()));
                archive.clear(Alert::Verify, &self.name);
            }
            Finished::Trial(Err(error)) => {
                archive.raise(
                    Alert::Verify,
                    &self.name,
                    &format!("a trial restore has failed: {}", error.message()),
                );
                self.trial_not_before =
                    now() + archive.settings.verify_interval.unwrap_or(0).min(TRIAL_RETRY_MICROS);
                if error.duty() == Duty::Corrupt {
                    self.suspect_before = now();
                    // The next manifest uploads the roles again too.
                    lock(&self.writer.draft).roles.last_mut().into_iter().for_each(|it| it.hash = 0);
                }
            }
        }
        Ok(())
    }
}
