//! How an epoch ends when no crash comes first: the sessions finish, nothing is left behind, the store is closed.

use super::{Crew, Run, Stop};
use crate::check;
use crate::simulator::{ActorId, Step};
use crate::workload::kv::{self, Shared};
use orrery_base::task::{Task, lock};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

/// Virtual time in which no session is polled, after which they are said to wait for ever: longer than any timer.
const TIMEOUT_MICROS: u64 = 100_000_000;
/// Steps in which the sessions of the largest runs finish many times over: whoever works on goes round in circles.
const DRAIN_STEP_COUNT_MAX: u64 = 200_000;

impl Run {
    /// Lets the sessions finish; each of them must.
    pub(super) fn drain(&mut self, crew: &mut Crew, shared: &Shared) -> Result<(), Stop> {
        shared.stop_checkpoints.store(true, Ordering::Relaxed);
        let mut deadline = self.sim.now() + TIMEOUT_MICROS;
        let last_step = self.sim.step_count() + DRAIN_STEP_COUNT_MAX;
        while !crew.actors.is_empty() {
            match self.sim.step() {
                Step::Stuck | Step::Idle => return Err(self.stuck()),
                Step::Finished(id) => drop(crew.actors.remove(&id)),
                Step::Progress => {}
            }
            shared.store.verify();
            if self.sim.newest_poll(|id| crew.actors.contains_key(&id)) == self.sim.step_count() {
                deadline = self.sim.now() + TIMEOUT_MICROS;
            } else if self.sim.now() > deadline {
                return Err(self.stuck());
            }
            if self.sim.step_count() > last_step {
                return Err(self.stuck());
            }
        }
        self.count("sim: drained epochs", 1);
        Ok(())
    }

    /// Closes: the next opening must find everything.
    pub(super) fn close(&mut self, shared: &Arc<Shared>) -> Result<(), Stop> {
        lock(&shared.legal).closing = true;
        let task = {
            let shared = shared.clone();
            Task::new(self.hooks.clone(), |cx| async move {
                let acked = lock(&shared.log).history.newest_acked;
                let closed = match &shared.db {
                    Some(db) => cx.run(db.close()).await,
                    None => shared.store.close(&cx).await,
                };
                match closed {
                    Ok(()) => kv::record_durable(&shared, acked),
                    Err(error) => kv::record_error(&shared, "close", &error),
                }
            })
        };
        let id = self.sim.spawn("close", task);
        self.finish(id, "closing")?;
        shared.store.verify();
        self.count("sim: clean closes", 1);
        Ok(())
    }

    /// When nobody works any more, every page unit belongs to one of the two newest tree versions, or is free.
    pub(super) fn look_for_leaks(&mut self, shared: &Arc<Shared>) -> Result<(), Stop> {
        while self.sim.waiting_names().iter().any(|name| name != "housekeeping") {
            if matches!(self.sim.step(), Step::Stuck | Step::Idle) {
                return Err(self.stuck());
            }
            shared.store.verify();
        }
        let found = Arc::new(Mutex::new(Ok(0)));
        let (store, into) = (shared.store.clone(), found.clone());
        let task = Task::new(self.hooks.clone(), |cx| async move {
            // A scrub holds the units that it wipes.
            let answer = store.scrubber().scrub(&cx).await.and(check::leaks::unit_count(&cx, &store).await);
            *lock(&into) = answer;
        });
        let id = self.sim.spawn("leaks", task);
        self.finish(id, "the search for leaks")?;
        match &*lock(&found) {
            Ok(0) => {}
            Ok(count) => {
                return Err(Stop::Wrong(format!("{count} page units are taken, and nothing reaches them")));
            }
            Err(error) => kv::record_error(shared, "the search for leaks", error),
        }
        self.count("sim: epochs without a leak", 1);
        Ok(())
    }

    pub(super) fn finish(&mut self, id: ActorId, what: &str) -> Result<(), Stop> {
        loop {
            match self.sim.step() {
                Step::Finished(finished) if finished == id => return Ok(()),
                Step::Stuck | Step::Idle => return Err(Stop::Stuck(format!("{what} waits for ever"))),
                _ => {}
            }
        }
    }
}
