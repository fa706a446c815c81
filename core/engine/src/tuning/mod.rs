//! Self-tuning (*preview*; `docs/tuning.md`). A statement meets it twice: before it is planned ([`steering`]) and when it has run
//! ([`watch`]), which feeds the plan [`guard`], and the corrections and the network ([`feedback`]). Indexes are the [`advisor`]'s, and are
//! built and dropped in [`rounds`]. All that is decided is written down in [`decisions`].
//!
//! - U1: it changes plans and indexes, never an answer. Only a round changes what the database holds.
//! - U2: nothing here waits, or is waited for, on a statement's way; and nothing here causes a write, but a round and what a user asks
//!   for. What was learned rides along with checkpoints ([`saved`]).
//! - U3: all of it is a function of the statements, their order and the driver's clock (L2).
//! - U4: a statement's record is locked before [`State`], never after.

mod advisor;
mod commands;
mod decisions;
mod feedback;
mod guard;
mod own_indexes;
mod record;
mod rounds;
mod saved;
mod steering;
mod switches;
mod views;
mod watch;
mod why;

pub(crate) use commands::{replay_fields, run as run_command};
pub(crate) use own_indexes::{hinted, is_in_the_way, make_way};
pub(crate) use record::{Tuned, Writes};
pub(crate) use rounds::keep;
pub(crate) use steering::{Guided, Profile, Stamp, Steering};
pub(crate) use switches::{Overrides, SETTINGS};
pub(crate) use views::{rows, statement_rows};
pub(crate) use watch::Watch;
pub(crate) use why::why;

use crate::observe::statements::Statements;
use orrery_base::stored;
use orrery_base::task::lock;
use orrery_learn::trust::Trust;
use orrery_learn::{Corrections, Network};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU8, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// That of one database.
pub(crate) struct Tuner {
    statements: Arc<Statements>,
    /// The database's [`switches::Switches`].
    switches: AtomicU8,
    /// Plans that were made before it last grew are made anew.
    generation: AtomicU32,
    corrections: Arc<Mutex<Corrections>>,
    state: Mutex<State>,
    /// By the numbers of their trees.
    index_uses: Mutex<BTreeMap<u32, own_indexes::IndexUse>>,
    alarm: rounds::Alarm,
    progress: Mutex<saved::Progress>,
}

/// What is not of one statement.
struct State {
    corrections_trust: Trust,
    network_trust: Trust,
    /// The file of the network, if it is not the one that is shipped.
    model: Option<Vec<u8>>,
    calibration: Option<feedback::Calibration>,
    samples: VecDeque<feedback::Sample>,
    budget: switches::Budget,
    decisions: decisions::Decisions,
    /// Indexes that were built, and are still to be measured.
    trials: Vec<rounds::Trial>,
    /// Names of indexes that are not to be built, and until when.
    vetoes: BTreeMap<String, u64>,
    /// `model`, once it was needed.
    network: Option<Arc<Network>>,
}
stored!(State {
    corrections_trust, network_trust, model, calibration, samples, budget, decisions, trials, vetoes; network
});

impl Default for State {
    fn default() -> Self {
        let (model, calibration, samples, budget, decisions, trials, vetoes, network) = Default::default();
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
            vetoes,
            network,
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
    pub(crate) fn new(statements: Arc<Statements>) -> Self {
        let (generation, corrections, state, index_uses, alarm, progress) = Default::default();
        let switches = AtomicU8::new(switches::Switches::DEFAULT.0);
        Tuner { statements, switches, generation, corrections, state, index_uses, alarm, progress }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// All plans are made anew before they next run.
    fn replan(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }
}
