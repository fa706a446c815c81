//! The budgets of the pool, the memtables and the log, and the parameters by which self-tuning changes them.
//!
//! - BUDGET1: tuning moves memory and adds none. What the memtables and spilling statements gain, the pool loses, and it keeps a quarter.
//! - BUDGET2: a size that a user has given is never changed.

use crate::options::StoreOptions;
use crate::pages::SMALL_QUEUE_PER_MILLE;
use crate::store::Store;
use orrery_base::injected_bug;
use orrery_base::task::lock;
use std::ops::RangeInclusive;
use std::sync::Mutex;
use std::sync::atomic::{AtomicI8, AtomicU64, Ordering::Relaxed};

/// What self-tuning may change. Each has levels, and 0 is its default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Parameter {
    /// Each level doubles the memtables' budget.
    Memtables,
    /// Each level doubles the log at which a checkpoint is due.
    CheckpointLog,
    /// Each level triples the small queue's share of the pool.
    SmallQueue,
    /// Each level sets three eighths of the pool aside for a statement that would spill.
    SpillMemory,
}
orrery_base::stored!(
    enum Parameter {
        Memtables,
        CheckpointLog,
        SmallQueue,
        SpillMemory,
    }
);

impl Parameter {
    pub const ALL: [Parameter; 4] =
        [Parameter::Memtables, Parameter::CheckpointLog, Parameter::SmallQueue, Parameter::SpillMemory];

    pub fn levels(self) -> RangeInclusive<i8> {
        match self {
            Parameter::Memtables => -3..=3,
            Parameter::SmallQueue => -1..=2,
            Parameter::CheckpointLog | Parameter::SpillMemory => 0..=2,
        }
    }
}

pub(crate) struct Budgets {
    /// What a user has set; 0 if nothing.
    own_pool_bytes: AtomicU64,
    own_memtable_bytes: AtomicU64,
    /// This store's shares of its server's budgets.
    pool_share_bytes: AtomicU64,
    memtable_share_bytes: AtomicU64,
    levels: [AtomicI8; Parameter::ALL.len()],
    /// Keeps a stale size from overwriting a newer one.
    /// What the pool has given up for the result cache.
    result_cache_bytes: AtomicU64,
    resizing: Mutex<()>,
}

impl Budgets {
    pub(crate) fn new(options: &StoreOptions) -> Self {
        Budgets {
            own_pool_bytes: 0.into(),
            own_memtable_bytes: options.memtable_budget_bytes.into(),
            pool_share_bytes: options.pool_budget_bytes.into(),
            memtable_share_bytes: u64::MAX.into(),
            levels: Default::default(),
            result_cache_bytes: 0.into(),
            resizing: Mutex::default(),
        }
    }
}

impl Store {
    /// Changes the pool's budget, or makes it what it was at first; pages over it are thrown out at once. It is not remembered beyond
    /// this opening.
    pub fn set_pool_budget(&self, bytes: Option<u64>) {
        self.budgets.own_pool_bytes.store(bytes.map_or(0, |it| it.max(1)), Relaxed);
        self.resize_pool();
    }

    /// Gives the pool its share of a budget that several stores have together, unless [`Store::set_pool_budget`] gave it its own.
    pub fn share_pool_budget(&self, bytes: u64) {
        self.budgets.pool_share_bytes.store(bytes, Relaxed);
        self.resize_pool();
    }

    /// The same for the memtables: a budget that was not given as a size stays within this one.
    pub fn share_memtable_budget(&self, bytes: u64) {
        let before = self.memtable_budget();
        self.budgets.memtable_share_bytes.store(bytes.max(1 << 20), Relaxed);
        self.follow_memtable_budget();
        if self.memtable_budget() < before {
            self.nudge_housekeeping();
        }
    }

    /// Changes the memtables' budget, or makes it what it was at first. A checkpoint that is due by the new one is begun. It is not
    /// remembered beyond this opening.
    pub fn set_memtable_budget(&self, bytes: Option<u64>) {
        self.budgets.own_memtable_bytes.store(bytes.unwrap_or(self.options.memtable_budget_bytes), Relaxed);
        self.follow_memtable_budget();
        self.nudge_housekeeping();
    }

    /// How much the engine's result cache may take.
    pub fn result_cache_budget(&self) -> u64 {
        (self.budgets.pool_share_bytes.load(Relaxed) / 8).max(256 << 10)
    }

    /// Takes what the result cache uses out of the pool's budget, in whole mebibytes.
    pub fn set_result_cache_bytes(&self, bytes: u64) {
        let bytes = bytes >> 20 << 20;
        if self.budgets.result_cache_bytes.swap(bytes, Relaxed) != bytes {
            self.resize_pool();
        }
    }

    /// Whether a parameter's level has an effect (BUDGET2).
    pub fn is_tunable(&self, parameter: Parameter) -> bool {
        let is_pool_free = !self.options.is_pool_fixed && self.budgets.own_pool_bytes.load(Relaxed) == 0;
        match parameter {
            Parameter::Memtables => is_pool_free && self.budgets.own_memtable_bytes.load(Relaxed) == 0,
            Parameter::CheckpointLog => self.options.log_budget_bytes == 0,
            Parameter::SmallQueue => true,
            Parameter::SpillMemory => is_pool_free,
        }
    }

    /// It is not remembered beyond this opening.
    pub fn set_level(&self, parameter: Parameter, level: i8) {
        let level = level.clamp(*parameter.levels().start(), *parameter.levels().end());
        if self.budgets.levels[parameter as usize].swap(level, Relaxed) != level {
            self.pages.set_small_queue_share(self.value_of(Parameter::SmallQueue));
            self.resize_pool();
            self.nudge_housekeeping();
        }
    }

    /// A parameter's present value: bytes, or thousandths for the small queue.
    pub fn value_of(&self, parameter: Parameter) -> u64 {
        self.value_at(parameter, self.budgets.levels[parameter as usize].load(Relaxed))
    }

    /// The value that it would have at this level, which must be one of [`Parameter::levels`].
    pub fn value_at(&self, parameter: Parameter, level: i8) -> u64 {
        let level = if level != 0 && self.is_tunable(parameter) { level } else { 0 };
        let scaled = |value: u64, base: u64| {
            let factor = base.pow(level.unsigned_abs().into());
            if level < 0 { value / factor } else { value.saturating_mul(factor) }
        };
        let pool_eighth = self.budgets.pool_share_bytes.load(Relaxed) / 8;
        match parameter {
            Parameter::Memtables => {
                let default = self.default_memtable_budget();
                let room = (6 * pool_eighth).saturating_sub(self.value_of(Parameter::SpillMemory));
                scaled(default, 2).min(default.saturating_add(room))
            }
            Parameter::CheckpointLog => scaled(self.default_log_budget(), 2),
            Parameter::SmallQueue => scaled(SMALL_QUEUE_PER_MILLE, 3),
            Parameter::SpillMemory => 3 * pool_eighth * u64::from(level.unsigned_abs()),
        }
    }

    pub(crate) fn memtable_budget(&self) -> u64 {
        // Every commit asks.
        match self.budgets.levels[Parameter::Memtables as usize].load(Relaxed) {
            0 => self.default_memtable_budget(),
            level => self.value_at(Parameter::Memtables, level),
        }
    }

    pub(crate) fn log_budget(&self) -> u64 {
        self.value_of(Parameter::CheckpointLog)
    }

    /// Upholds BUDGET1 after the memtables' default has changed.
    pub(crate) fn follow_memtable_budget(&self) {
        if self.budgets.levels[Parameter::Memtables as usize].load(Relaxed) != 0 {
            self.resize_pool();
        }
    }

    fn resize_pool(&self) {
        let _guard = lock(&self.budgets.resizing);
        let share = self.budgets.pool_share_bytes.load(Relaxed);
        self.pages.set_pool_budget(match self.budgets.own_pool_bytes.load(Relaxed) {
            0 if injected_bug!(self.hooks, MonitorKeepsPool) => share,
            0 => {
                let others = self.memtable_budget()
                    + self.value_of(Parameter::SpillMemory)
                    + self.budgets.result_cache_bytes.load(Relaxed).min(share / 8);
                share.saturating_add(self.default_memtable_budget()).saturating_sub(others)
            }
            own => own,
        });
    }

    fn default_memtable_budget(&self) -> u64 {
        let given = self.budgets.own_memtable_bytes.load(Relaxed);
        let budget = memtable_budget_of(&self.options, given, self.data_bytes.load(Relaxed));
        if given == 0 { budget.min(self.budgets.memtable_share_bytes.load(Relaxed)) } else { budget }
    }

    fn default_log_budget(&self) -> u64 {
        match self.options.log_budget_bytes {
            0 => {
                // Stores that share the memory, such as the replicas of shards, also share the disk that one's log would take.
                let share = self.budgets.memtable_share_bytes.load(Relaxed).saturating_mul(4);
                let most = (4 * self.memtable_budget()).max(64 << 20).min(share);
                // The log of two checkpoints is kept, and one of a small database is cheap.
                let data_bytes = self.data_bytes.load(Relaxed).saturating_sub(self.history_budget());
                data_bytes.clamp(most.min(16 << 20), most)
            }
            bytes => bytes,
        }
    }
}

pub(crate) fn memtable_budget_of(options: &StoreOptions, given: u64, data_bytes: u64) -> u64 {
    match given {
        0 => (options.memory_bytes / 8).min((16 << 20).max(data_bytes / 4)),
        bytes => bytes,
    }
}
