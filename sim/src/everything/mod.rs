//! The workload `everything`: each seed switches on a random subset of the [`features`], all around one table ([`schema`]).
//!
//! In each round, three [`client`]s, an [`administrator`] and the [`subscribers`] work at once, until they have finished or the database
//! crashes. Then the [`checker`] compares everything with the [`model`], and all disks are searched for erased values. Between two rounds
//! a backup may replace the database. In the end, the idle database must do no work.

mod actor;
mod administrator;
mod checker;
mod client;
mod features;
mod model;
mod questions;
mod schema;
mod site;
mod subscribers;

pub use features::supported_pairs;

use crate::knobs::Knobs;
use crate::objects::Objects;
use crate::report::{SeedOutcome, SeedReport};
use crate::seed::{SeedOptions, Trouble, caught, turn_off};
use crate::trace::Trace;
use actor::{Actor, Shared};
use features::{Feature, Features};
use model::{Account, CLIENT_COUNT, FIRST_ID};
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Result, SimHooks};
use orrery_engine::BackupChunk;
use orrery_store::Durability;
use site::{Machine, Site};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

const ROUND_COUNT: u64 = 3;
const SECOND_MICROS: Micros = 1_000_000;
const TICK_MICROS: Micros = 20_000;
/// Whatever takes longer hangs.
const PATIENCE_MICROS: Micros = 600 * SECOND_MICROS;
/// Background work may go on for a while. In one of so many windows, an idle database must do no more than wake for its timers.
const IDLE_WINDOW_COUNT: u64 = 12;
const IDLE_WINDOW_MICROS: Micros = 5 * SECOND_MICROS;
const IDLE_WORK_MAX: u64 = 12;

type Verdict<T = ()> = Result<T, SeedOutcome>;

pub(crate) fn run_seed(seed: u64, options: &SeedOptions) -> SeedReport {
    let mut script = Script::new(seed, options);
    let outcome = caught(|| script.run().err().unwrap_or(SeedOutcome::Pass));
    let trace = script.take_trace();
    let shared = lock(&script.shared);
    let mut reached = script.hooks.probes();
    reached.extend(shared.used.pairs().map(|pair| (pair, 1)));
    reached.insert("sim: operations", shared.statement_count);
    SeedReport {
        seed,
        trace_hash: trace.hash(),
        reached,
        outcome,
        trace: trace.into_lines(),
        options: options.clone(),
    }
}

struct Script {
    site: Box<dyn Site>,
    features: Features,
    knobs: Knobs,
    objects: Arc<Objects>,
    hooks: Arc<SimHooks>,
    rng: Rng,
    shared: Arc<Mutex<Shared>>,
    elapsed: Micros,
}

struct Backup {
    chunks: Vec<BackupChunk>,
    accounts: Vec<Account>,
}

impl Script {
    fn new(seed: u64, options: &SeedOptions) -> Script {
        let mut rng = Rng::fork(seed, "everything");
        let features = Features::draw(&mut rng);
        let objects = Arc::new(Objects::new(seed));
        let mut knobs = Knobs::draw(seed);
        // The other workloads have failing disks. Here every error but a conflict is a finding.
        turn_off(&mut knobs, &[&[Trouble::Faults, Trouble::Full], &options.without[..]].concat());
        knobs.enlarge_for_tuning();
        knobs.pace.poll_micros_max = knobs.pace.poll_micros_max.min(500);
        // Dozens of trees do not fit the smallest pools, and a large table cannot be spilled row by row in good time.
        // Pinned trees must fit half of the pool, also where a merge puts three items on a page.
        knobs.store.pool_budget_bytes = if features.has(Feature::Tiers) { 48 << 20 } else { 8 << 20 };
        knobs.store.page_unit_bytes = 8 << 10;
        knobs.buggify_per_mille = knobs.buggify_per_mille.min(10);
        if features.has(Feature::Tuning) {
            knobs.store.spill_bytes_min = 0;
        }
        knobs.store.durability = Durability::Full;
        knobs.store.encryption =
            features.has(Feature::Encryption).then(|| crate::entropy::encryption(Rng::fork(seed, "entropy")));
        knobs.store.object_store = features.has(Feature::Tiers).then(|| objects.clone() as _);
        let hooks = SimHooks::simulated(seed, knobs.buggify_per_mille, options.bug);
        let site: Box<dyn Site> = match features.has(Feature::Cluster) {
            true => Box::new(site::cluster(seed, &knobs, hooks.clone(), options.keep_trace)),
            false => {
                Box::new(Machine::new(seed, &knobs, hooks.clone(), Trace::new(options.keep_trace), None))
            }
        };
        let shared = Shared {
            accounts: vec![Account::default(); CLIENT_COUNT as usize],
            next_id: FIRST_ID,
            events: vec![format!("{features:?}, history for {} µs", knobs.store.history_micros)],
            ..Shared::default()
        };
        Script {
            site,
            features,
            knobs,
            objects,
            hooks,
            rng,
            shared: Arc::new(Mutex::new(shared)),
            elapsed: 0,
        }
    }

    fn run(&mut self) -> Verdict {
        self.await_database()?;
        self.finish("setup", |actor| async move {
            let session = actor.db.session();
            for definition in schema::definitions(&actor.features) {
                actor.run(&session, &definition).await?;
            }
            Ok(())
        })?;
        self.start_subscribers()?;
        let mut backup = None;
        for round in 1..=ROUND_COUNT {
            self.work(round < ROUND_COUNT)?;
            self.check()?;
            // The round between a backup and its restore takes the subscribers past the point where the timelines part.
            match backup.take() {
                Some(backup) => self.restore(backup)?,
                None if round == 1 && self.features.has(Feature::Restore) => backup = Some(self.back_up()?),
                None => {}
            }
        }
        self.check_idleness()
    }

    fn work(&mut self, may_crash: bool) -> Verdict {
        lock(&self.shared).working_count = CLIENT_COUNT + 1;
        for number in 0..CLIENT_COUNT {
            self.start(
                &format!("client {number}"),
                move |actor| client::run(actor, number),
                |shared, ()| shared.working_count -= 1,
            )?;
        }
        self.start("administrator", administrator::run, |shared, ()| shared.working_count -= 1)?;
        if !may_crash || !self.features.has(Feature::Crashes) {
            return self.until("the traffic", |script| lock(&script.shared).working_count == 0);
        }
        let crash_at = lock(&self.shared).statement_count + self.rng.range(30..130);
        self.until("the traffic", |script| {
            let shared = lock(&script.shared);
            shared.statement_count >= crash_at || shared.working_count == 0
        })?;
        self.site.crash(&mut self.rng);
        self.hooks.probe("sim: crashes");
        lock(&self.shared).used.add(Feature::Crashes);
        self.await_database()?;
        self.start_subscribers()
    }

    fn start_subscribers(&mut self) -> Verdict {
        if self.features.has(Feature::Stream) {
            self.start("stream", subscribers::follow_table, |_, ()| {})?;
        }
        if self.features.has(Feature::LiveQuery) {
            self.start("live query", subscribers::follow_totals, |_, ()| {})?;
        }
        Ok(())
    }

    fn check(&mut self) -> Verdict {
        self.finish("checker", checker::check_database)?;
        let mut shared = lock(&self.shared);
        let erased = BTreeSet::from_iter(
            shared.accounts.iter().flat_map(|account| &account.committed.erased).copied(),
        );
        let is_forbidden = |id| self.features.has(Feature::Encryption) || erased.contains(&id);
        let objects = lock(&self.objects.0);
        let mut files = Vec::from_iter(objects.contents.iter().map(|(key, bytes)| (key.clone(), &bytes[..])));
        for (number, disk) in self.site.disks().into_iter().enumerate() {
            files.extend(
                disk.file_ids()
                    .into_iter()
                    .filter_map(|file| Some((format!("{file:?} of disk {number}"), disk.durable(file)?))),
            );
        }
        // An erasure counts as checked only if the search finds the rows that should be there.
        if !erased.is_empty()
            && (self.features.has(Feature::Encryption)
                || files.iter().any(|(_, bytes)| checker::find_marker(bytes, |_| true).is_some()))
        {
            shared.used.add(Feature::Erase);
        }
        for (name, bytes) in files {
            if let Some((id, offset)) = checker::find_marker(bytes, is_forbidden) {
                let around = bytes[offset.saturating_sub(48)..bytes.len().min(offset + 32)].escape_ascii();
                return Err(SeedOutcome::Wrong(format!(
                    "item {id} can be read in {name} at {offset}: {around}"
                )));
            }
        }
        Ok(())
    }

    fn back_up(&mut self) -> Verdict<Backup> {
        self.finish("backup", |actor| async move {
            let mut source = actor.cx.run(actor.db.backup_source()).await?;
            let mut chunks = Vec::new();
            while let Some((chunk, rest)) = actor.cx.run(source.next()).await? {
                chunks.push(chunk);
                source = rest;
            }
            Ok(Backup { chunks, accounts: actor.shared().accounts.clone() })
        })
    }

    /// A backup is one plain file, so the seed goes on with one machine.
    fn restore(&mut self, Backup { chunks, accounts }: Backup) -> Verdict {
        let now = self.finish("restore", |actor| async move { Ok(actor.cx.now()) })?;
        let trace = self.take_trace();
        let mut machine =
            Machine::new(self.rng.next_u64(), &self.knobs, self.hooks.clone(), trace, Some(chunks));
        machine.set_clock(now);
        self.site = Box::new(machine);
        lock(&self.objects.0).contents.clear();
        let mut shared = lock(&self.shared);
        shared.accounts = accounts;
        shared.used.add(Feature::Restore);
        // What is first used from now on has not run on the cluster.
        shared.used.pairs().for_each(|pair| self.hooks.probe(pair));
        for feature in [Feature::Cluster, Feature::Shards] {
            self.features.remove(feature);
            shared.used.remove(feature);
        }
        drop(shared);
        self.await_database()?;
        self.start_subscribers()?;
        self.check()
    }

    fn check_idleness(&mut self) -> Verdict {
        let mut excess = BTreeMap::new();
        for _ in 0..IDLE_WINDOW_COUNT {
            let before = self.work_counts();
            self.advance(IDLE_WINDOW_MICROS)?;
            excess = self.work_counts();
            excess.retain(|kind, count| {
                *count = count.abs_diff(before.get(kind).copied().unwrap_or(0));
                *count > IDLE_WORK_MAX
            });
            if excess.is_empty() {
                return Ok(());
            }
        }
        Err(SeedOutcome::Stuck(format!(
            "the idle database keeps working: {excess:?} in {IDLE_WINDOW_MICROS} µs"
        )))
    }

    /// The steps so far, and the runs of each job on each node.
    fn work_counts(&self) -> BTreeMap<String, u64> {
        let step_count = self.site.work_count() + lock(&self.shared).copies.wakeup_count;
        let mut counts = BTreeMap::from([("steps".to_owned(), step_count)]);
        for (node, database) in self.site.all_databases().iter().enumerate() {
            let jobs = database.jobs().into_iter();
            counts.extend(
                jobs.map(|(job, status)| (format!("runs of {job} on node {node}"), status.run_count)),
            );
        }
        counts
    }

    fn await_database(&mut self) -> Verdict {
        // A cluster's first node leads before the others have joined it.
        self.advance(SECOND_MICROS)?;
        self.until("the start", |script| script.site.database().is_some())
    }

    /// Starts an actor. Its result goes to `take`, and its error fails the seed.
    fn start<T, F: Future<Output = Result<T>> + Send + 'static>(
        &mut self,
        name: &str,
        body: impl FnOnce(Actor) -> F + 'static,
        take: impl FnOnce(&mut Shared, T) + Send + 'static,
    ) -> Verdict {
        let db = self
            .site
            .database()
            .ok_or_else(|| SeedOutcome::Stuck("a sound cluster has lost its leader".into()))?;
        let features = self.features.clone();
        let rng = Rng::new(self.rng.next_u64());
        let shared = self.shared.clone();
        let own_name = name.to_owned();
        let task: site::Body = Box::new(move |cx| {
            let work = body(Actor { name: own_name.clone(), cx, db, features, rng, shared: shared.clone() });
            Box::pin(async move {
                match work.await {
                    Ok(result) => take(&mut lock(&shared), result),
                    Err(error) => _ = lock(&shared).failure.get_or_insert(format!("{own_name}: {error:?}")),
                }
            })
        });
        self.site.spawn(name, task);
        Ok(())
    }

    /// Runs an actor to its end.
    fn finish<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &mut self,
        name: &str,
        body: impl FnOnce(Actor) -> F + 'static,
    ) -> Verdict<T> {
        let slot = Arc::new(Mutex::new(None));
        let into = slot.clone();
        self.start(name, body, move |_, result| *lock(&into) = Some(result))?;
        self.until(name, |_| lock(&slot).is_some())?;
        Ok(lock(&slot).take().expect("the actor has ended"))
    }

    fn until(&mut self, what: &str, is_done: impl Fn(&Script) -> bool) -> Verdict {
        let deadline = self.elapsed + PATIENCE_MICROS;
        while !is_done(self) {
            if self.elapsed >= deadline {
                return Err(SeedOutcome::Stuck(format!("{what} does not end")));
            }
            // Short ticks let a crash come in the middle of a statement.
            let micros = self.rng.range(1..TICK_MICROS) >> self.rng.below(8);
            self.advance(micros)?;
        }
        Ok(())
    }

    fn advance(&mut self, micros: Micros) -> Verdict {
        self.elapsed += micros;
        let advanced = self.site.advance(micros);
        self.trace_events();
        advanced.and(lock(&self.shared).failure.clone().map_or(Ok(()), Err)).map_err(SeedOutcome::Wrong)
    }

    fn trace_events(&mut self) {
        for event in lock(&self.shared).events.drain(..) {
            self.site.trace().event(0, self.elapsed, "sql", format_args!("{event}"));
        }
    }

    fn take_trace(&mut self) -> Trace {
        self.trace_events();
        std::mem::replace(self.site.trace(), Trace::new(false))
    }
}
