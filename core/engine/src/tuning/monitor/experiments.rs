//! Tunes the store's [`Parameter`]s by hill climbing. An experiment alternates between the present level and another one, a step each,
//! and compares what the same statements took, with their share of the checkpoints. The other level stays only if it wins twice.
//! Nothing is tried where the counters show that it cannot matter.

use super::sampling::Period;
use super::{Action, HOUR_MICROS};
use crate::state::settings::setting::Value;
use crate::state::settings::tuning::MonitorPart;
use crate::statement::system_views::{ViewRows, text};
use crate::tuning::Tuner;
use crate::tuning::decisions::{Decision, Undo};
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_store::{Parameter, Store};
use std::collections::{BTreeMap, BTreeSet};

const PAIR_COUNT: usize = 2;
/// A step with less work says nothing.
const WORK_MICROS_MIN: u64 = 100_000;
/// From so many evictions in a step, the pool is short of memory.
const EVICTION_COUNT_MIN: u64 = 100;
/// The pauses after a move has lost once, twice and so on.
const PAUSE_HOURS: [u64; 4] = [1, 8, 48, 168];

/// A parameter, and whether it is raised.
type Move = (Parameter, bool);

#[derive(Default)]
pub(super) struct Experiments {
    levels: BTreeMap<Parameter, i8>,
    /// Those that a user's REVERT DECISION has set.
    pub(super) held: BTreeSet<Parameter>,
    /// When each move last lost, and how often in a row.
    losses: BTreeMap<Move, (Micros, usize)>,
    running: Option<Experiment>,
}
stored!(Experiments { levels, held, losses; running });

struct Experiment {
    parameter: Parameter,
    level: i8,
    /// The last step at the present level. While there is one, the other level is in effect.
    baseline: Option<Period>,
    pairs: Vec<Pair>,
}

/// What the same calls took at the present level and at the other.
struct Pair {
    calls: u64,
    micros: [u64; 2],
}

impl Experiments {
    pub(super) fn hold(&mut self, parameter: Parameter, level: i8) {
        self.levels.insert(parameter, level);
        self.held.insert(parameter);
        self.running = None;
    }

    fn level(&self, parameter: Parameter) -> i8 {
        self.levels.get(&parameter).copied().filter(|it| parameter.levels().contains(it)).unwrap_or(0)
    }

    fn advance(&mut self, store: &Store, period: Period, now: Micros) -> Option<Decision> {
        let mut experiment = self.running.take().or_else(|| self.choose(store, &period, now))?;
        let Some(baseline) = experiment.baseline.take() else {
            self.running = Some(Experiment { baseline: Some(period), ..experiment });
            return None;
        };
        let Experiment { parameter, level, .. } = experiment;
        let levels = [self.level(parameter), level];
        let is_raised = level > levels[0];
        let Some(pair) = compare([&baseline, &period]) else {
            self.count_loss((parameter, is_raised), now);
            return None;
        };
        experiment.pairs.push(pair);
        let decision = experiment.decision(store, levels, now);
        if decision.chosen == 0 {
            self.count_loss((parameter, is_raised), now);
        } else if experiment.pairs.len() < PAIR_COUNT {
            self.running = Some(experiment);
            return None;
        } else {
            self.levels.insert(parameter, level);
            self.losses.remove(&(parameter, is_raised));
            self.losses.insert((parameter, !is_raised), (now, 2));
        }
        Some(decision)
    }

    fn count_loss(&mut self, tried: Move, now: Micros) {
        let (at, count) = self.losses.entry(tried).or_default();
        (*at, *count) = (now, *count + 1);
    }

    /// The move that has waited longest.
    fn choose(&self, store: &Store, period: &Period, now: Micros) -> Option<Experiment> {
        let moves = [true, false].into_iter().flat_map(|is_raised| Parameter::ALL.map(|it| (it, is_raised)));
        let possible = moves.filter(|it| !self.held.contains(&it.0) && could_help(*it, period)).filter_map(
            |(parameter, is_raised)| {
                let (lost_at, loss_count) =
                    self.losses.get(&(parameter, is_raised)).copied().unwrap_or_default();
                let pause = PAUSE_HOURS.iter().take(loss_count).next_back().map_or(0, |it| it * HOUR_MICROS);
                // One level may change nothing where two do: a sort that still spills, a working set that still does not fit.
                let distance = (1 + (loss_count % 2) as i8) * if is_raised { 1 } else { -1 };
                let (present, range) = (self.level(parameter), parameter.levels());
                let level = (present + distance).clamp(*range.start(), *range.end());
                let differs = store.value_at(parameter, level) != store.value_at(parameter, present);
                (differs && now.abs_diff(lost_at) >= pause).then_some((lost_at, parameter, level))
            },
        );
        let (_, parameter, level) = possible.min_by_key(|it| it.0)?;
        Some(Experiment { parameter, level, baseline: None, pairs: Vec::new() })
    }
}

impl Experiment {
    fn decision(&self, store: &Store, levels: [i8; 2], now: Micros) -> Decision {
        let Experiment { parameter, ref pairs, .. } = *self;
        let [present, other] = levels.map(|it| shown(parameter, store.value_at(parameter, it)));
        let micros = |side: usize| pairs.iter().map(move |it| it.micros[side]);
        let alternative = |name, side| Alternative::new(name, Facts::default().list("micros", micros(side)));
        let question = Question {
            rule: Rule::FasterSetting,
            known: Facts::default().list("calls", pairs.iter().map(|it| it.calls)),
            alternatives: vec![
                alternative(format!("keep {present}"), 0),
                alternative(format!("change to {other}"), 1),
            ],
        };
        let times = pairs.iter().map(|pair| {
            let [before, after] = pair.micros.map(|it| it as f64 / 1e6);
            format!("{before:.3} s with {present} and {after:.3} s with {other}")
        });
        // Each pair is judged alone, and the last one decides.
        let per_call = |side: usize| pairs.last().and_then(|it| it.micros[side].checked_div(it.calls));
        Decision {
            reason: format!(
                "the same calls took {}; a change must be 3 % faster twice",
                Vec::from_iter(times).join(", then ")
            ),
            before_micros: per_call(0),
            measured_micros: per_call(1),
            undo: Undo::Monitor(Action::Setting { parameter, other: levels[1 - question.answer()] }),
            ..Decision::new(now, name(parameter), question)
        }
    }
}

fn could_help(tried: Move, period: &Period) -> bool {
    period.total.micros >= WORK_MICROS_MIN
        && match tried {
            // With fewer checkpoints, a step's time depends on whether one falls into it.
            (Parameter::Memtables, true) | (Parameter::CheckpointLog, _) => period.checkpoint_count >= 3,
            (Parameter::SpillMemory, true) => period.total.spilled_bytes > 0,
            (Parameter::SmallQueue, _) | (Parameter::Memtables | Parameter::SpillMemory, false) => {
                period.eviction_count >= EVICTION_COUNT_MIN
            }
        }
}

/// `None` if the two steps have less than half of their work in common.
fn compare(periods: [&Period; 2]) -> Option<Pair> {
    let common = periods[0]
        .statements
        .iter()
        .filter_map(|(id, it)| Some([it.usage, periods[1].statements.get(id)?.usage]));
    let mut pair = Pair { calls: 0, micros: [0; 2] };
    let mut shared_micros = [0_u64; 2];
    for usages in common {
        let calls = usages[0].calls.min(usages[1].calls);
        pair.calls += calls;
        pair.micros = [0, 1].map(|side| pair.micros[side].saturating_add(usages[side].micros_of(calls)));
        shared_micros = [0, 1].map(|side| shared_micros[side].saturating_add(usages[side].micros));
    }
    let commits = periods[0].commit_count.min(periods[1].commit_count);
    for ((period, micros), shared) in periods.iter().zip(&mut pair.micros).zip(shared_micros) {
        if shared < period.total.micros / 2 {
            return None;
        }
        *micros = micros
            .saturating_add(period.checkpoint_micros.saturating_mul(commits) / period.commit_count.max(1));
    }
    (pair.micros[0] >= WORK_MICROS_MIN / 2).then_some(pair)
}

fn name(parameter: Parameter) -> &'static str {
    match parameter {
        Parameter::Memtables => "memtables",
        Parameter::CheckpointLog => "checkpoint log",
        Parameter::SmallQueue => "small queue",
        Parameter::SpillMemory => "spill memory",
    }
}

fn shown(parameter: Parameter, value: u64) -> String {
    match parameter {
        Parameter::SmallQueue => format!("{} %", value / 10),
        _ => Value::Bytes(value >> 10 << 10).shown(),
    }
}

impl Tuner {
    /// Takes the step that has ended, and sets the levels for the next one.
    pub(super) fn experiment(&self, store: &Store, period: Period, now: Micros) {
        if self.runs(MonitorPart::Memory) {
            let decision = self.monitor().experiments.advance(store, period, now);
            if let Some(decision) = decision {
                self.state().decisions.add(decision);
            }
        }
        self.apply_levels(store);
    }

    /// Gives the store its levels; the defaults if this part is off.
    pub(in crate::tuning) fn apply_levels(&self, store: &Store) {
        let is_on = self.runs(MonitorPart::Memory);
        let levels = Parameter::ALL.map(|parameter| {
            let experiments = &mut self.monitor().experiments;
            experiments.running.take_if(|_| !is_on);
            let tried =
                experiments.running.as_ref().filter(|it| it.parameter == parameter && it.baseline.is_some());
            (parameter, if is_on { tried.map_or(experiments.level(parameter), |it| it.level) } else { 0 })
        });
        levels.into_iter().for_each(|(parameter, level)| store.set_level(parameter, level));
    }

    /// The rows of `orrery.tuned_settings`.
    pub(in crate::tuning) fn setting_rows(&self, store: &Store) -> ViewRows {
        let is_on = self.runs(MonitorPart::Memory);
        let experiments = &self.monitor().experiments;
        let row = |parameter| {
            let state = match experiments.level(parameter) {
                _ if !store.is_tunable(parameter) => "fixed",
                _ if !is_on => "off",
                _ if experiments.held.contains(&parameter) => "held",
                _ if experiments.running.as_ref().is_some_and(|it| it.parameter == parameter) => "on trial",
                0 => "default",
                _ => "tuned",
            };
            let [value, initial] = [store.value_of(parameter), store.value_at(parameter, 0)]
                .map(|it| text(shown(parameter, it)));
            vec![text(name(parameter)), value, initial, text(state)]
        };
        Parameter::ALL.map(row).into()
    }
}
