//! Self-tuning (*preview*; `docs/guides/tuning.md`). The lower layers reach it only through
//! [`crate::state::tuning_hooks::TuningHooks`], implemented in [`hooks`].
//!
//! It sees a statement twice: before planning ([`steering`]) and after execution ([`watch`]). The
//! measurements feed the plan guard, the cardinality corrections and the learned cost model ([`feedback`]).
//! A query that runs often has its rival plans tried ([`trials`]).
//! The index [`advisor`] proposes indexes, which [`rounds`] build and drop. Every decision is recorded in
//! [`decisions`]. The [`monitor`] records metrics, forecasts them, raises alerts and acts ahead of time.
//!
//! - TUNING1: it changes plans and indexes, never a result. Only a round changes what the database stores.
//! - TUNING2: nothing here blocks a running statement. Only a round, a user's command or the monitor (MONITOR3) causes a write; what
//!   was learned is saved with checkpoints that happen anyway, and when the database closes ([`saved`]).
//! - TUNING3: its behaviour depends only on the statements, their order, and the driver's clock and resources (L2).
//! - TUNING4: lock order: a statement's record, then the monitor, then [`State`].

mod advisor;
mod auto_analyze;
mod commands;
mod decisions;
mod directives;
mod feedback;
mod gains;
mod hooks;
mod layouts;
mod monitor;
mod own_indexes;
mod ranking;
mod result_cache;
mod rounds;
mod saved;
mod schema_advice;
mod settings;
mod shard_advice;
mod steering;
mod summaries;
mod trials;
mod views;
mod watch;
mod why;

use crate::state::settings::tuning::Switches;
use crate::state::statement_log::StatementLog;
use orrery_base::stored;
use orrery_base::task::lock;
use orrery_learn::trust::Trust;
use orrery_learn::{Corrections, Network};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// The self-tuning state of one database.
pub(crate) struct Tuner {
    statements: Arc<StatementLog>,
    /// The database's [`Switches`].
    switches: AtomicU8,
    /// Incrementing it invalidates all cached plans.
    generation: AtomicU32,
    corrections: Arc<Mutex<Corrections>>,
    state: Mutex<State>,
    monitor: Mutex<monitor::Monitor>,
    /// Index usage, by tree id.
    index_uses: Mutex<BTreeMap<u32, own_indexes::IndexUse>>,
    alarm: rounds::Alarm,
    progress: Mutex<saved::Progress>,
    directives: directives::Directives,
    /// A statement over a large table has been measured since the last checkpoint.
    has_learned: AtomicBool,
}

/// The state that belongs to no single statement.
struct State {
    corrections_trust: Trust,
    network_trust: Trust,
    /// The file of the learned cost model, if a user replaced the built-in one.
    model: Option<Vec<u8>>,
    calibration: Option<feedback::Calibration>,
    samples: VecDeque<feedback::Sample>,
    budget: settings::Budget,
    decisions: decisions::Decisions,
    /// The indexes that were built and whose effect is not yet measured.
    trials: Vec<rounds::Trial>,
    /// Names of indexes that are not to be built, and until when.
    blocked_indexes: BTreeMap<String, u64>,
    /// The parsed `model`, loaded on first use.
    network: Option<Arc<Network>>,
    fine_tuned: ranking::FineTuned,
}
stored!(State {
    corrections_trust, network_trust, model, calibration, samples, budget, decisions, trials, blocked_indexes; network, fine_tuned
});

impl Default for State {
    fn default() -> Self {
        let (model, calibration, samples, budget, decisions, trials, blocked_indexes, network) =
            Default::default();
        let (corrections_trust, network_trust) = (Trust::new(true), Trust::new(false));
        State {
            corrections_trust,
            network_trust,
            model,
            calibration,
            samples,
            budget,
            decisions,
            trials,
            blocked_indexes,
            network,
            fine_tuned: ranking::FineTuned::default(),
        }
    }
}

impl State {
    fn network(&mut self) -> &Arc<Network> {
        self.network.get_or_insert_with(|| {
            let own = self.model.as_deref().and_then(|bytes| Network::from_bytes(bytes).ok());
            Arc::new(own.unwrap_or_else(|| Network::shipped().clone()))
        })
    }
}

impl Tuner {
    pub(crate) fn new(statements: Arc<StatementLog>) -> Self {
        let (generation, corrections, state, index_uses, alarm, progress, directives, has_learned) =
            Default::default();
        let switches = AtomicU8::new(Switches::DEFAULT.0);
        Tuner {
            statements,
            switches,
            generation,
            corrections,
            state,
            monitor: Mutex::default(),
            index_uses,
            alarm,
            progress,
            directives,
            has_learned,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Invalidates all cached plans.
    fn replan(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }
}
