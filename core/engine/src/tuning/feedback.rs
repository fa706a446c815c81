//! Execution feedback. Actual row counts correct the cardinality estimates, and measured times score the
//! learned cost model and become training samples. Each is compared with its fallback
//! ([`orrery_learn::trust`]) and is switched in or out of use by the result.

use super::decisions::{Decision, Undo};
use super::{State, Tuner};
use crate::state::settings::tuning::{Feature, Switches};
use crate::state::statement_log::plan_history::hundredths;
use orrery_base::stored;
use orrery_base::task::lock;
use orrery_exec::RunMetrics;
use orrery_learn::fixed::{ONE, exp2, log2};
use orrery_learn::trust::Trust;
use orrery_learn::{Features, Network};
use orrery_plan::nodes::{inputs, node_count};
use orrery_plan::optimize::cost::without_penalties;
use orrery_plan::{Basis, Op, Plan, PlanNode, Rival, factor, log_of};
use std::sync::Arc;

/// If both the estimate and the count are below this, the error does not affect a plan that matters.
const ROW_COUNT_MIN: f64 = 200.0;
/// Samples that are kept, and the operators of one, at most.
const SAMPLE_COUNT_MAX: usize = 1024;
const SAMPLE_NODE_COUNT_MAX: usize = 32;
/// A first run shorter than this is mostly planning time and is ignored.
const FIRST_RUN_MICROS_MIN: u64 = 2000;
/// The calibration is a moving average over about this many runs.
const CALIBRATION_RUN_COUNT: u32 = 16;
/// What a unit of cost is taken to last until runs have been measured.
const USUAL_NANOS_PER_COST: u64 = 1500;

/// How far the corrections have moved from those that a plan was made with.
#[derive(Clone, Copy, Default)]
pub(super) struct Shift {
    /// The largest change, as a logarithm.
    log: i32,
    /// Some count was far from what had been learned.
    pub(super) is_surprising: bool,
}

impl Shift {
    /// Whether another plan may be the better one now.
    pub(super) fn matters(self) -> bool {
        self.log >= ONE
    }

    /// Whether earlier timings are no longer meaningful.
    pub(super) fn is_far(self) -> bool {
        self.log >= 3 * ONE
    }
}

/// How far this machine's times exceed the predictions of the learned model and of the cost formula, as
/// logarithms.
#[derive(Clone, Copy)]
pub(super) struct Calibration {
    network: i32,
    cost: i32,
}
stored!(Calibration { network, cost });

/// The learned cost model, scaled to this machine.
pub(super) struct Predictor {
    network: Arc<Network>,
    /// See [`Calibration`].
    offset: i32,
}

impl Predictor {
    pub(super) fn millis(&self, plan: &Plan) -> f64 {
        self.calibrated_millis(exp2(self.network.plan(&plan.features())))
    }

    /// Scales what the network has predicted.
    pub(super) fn calibrated_millis(&self, nanos: u64) -> f64 {
        nanos as f64 * factor(self.offset) / 1e6
    }
}

/// A plan and how long it took: a row of `orrery.plan_samples`.
pub(super) struct Sample {
    pub(super) statement: u64,
    /// The features of its operators, one after the other.
    pub(super) nodes: Vec<u8>,
    pub(super) nanos: u64,
    /// In hundredths.
    pub(super) cost: u64,
}
stored!(Sample { statement, nodes, nanos, cost });

impl Tuner {
    /// The model predicts in shadow, too.
    pub(super) fn predictor(&self, switches: Switches) -> Option<Predictor> {
        let mut state = self.state();
        let offset = state.calibration.map_or(0, |it| it.network);
        switches.has(Feature::Network).then(|| Predictor { network: state.network().clone(), offset })
    }

    /// How many microseconds a rival may hope to take: by the network if that was asked, else by its cost.
    pub(super) fn rival_timer(&self) -> impl Fn(&Rival) -> f64 + use<> {
        let usual = Calibration { network: 0, cost: log2(USUAL_NANOS_PER_COST) };
        let measured = self.state().calibration.unwrap_or(usual);
        // A plan that is far slower than its cost makes the machine look slow, and that must not rule out its own rivals.
        let calibration =
            Calibration { network: measured.network.min(usual.network), cost: measured.cost.min(usual.cost) };
        move |rival| match rival.predicted_nanos {
            Some(nanos) => nanos as f64 * factor(calibration.network) / 1e3,
            None => rival.cost * factor(calibration.cost) / 1e3,
        }
    }

    /// Learns from what a plan's operators counted.
    pub(super) fn learn_rows(&self, plan: &Plan, metrics: &RunMetrics, has_null_parameter: bool) -> Shift {
        let mut counted = Vec::new();
        add_counted(plan, &plan.root, 0, metrics, &mut counted);
        // No row is equal to NULL, which says nothing about the other values that the estimate serves.
        counted.retain(|(_, rows)| *rows > 0 || !has_null_parameter);
        let (mut shift, mut errors) = (Shift::default(), Vec::new());
        let mut corrections = lock(&self.corrections);
        for (basis, rows) in counted {
            let (right, before) = (basis.correction_for(rows), corrections.of(basis.key, &basis.terms));
            // No estimate is below one row.
            let error = right - before.max(-log_of(basis.rows));
            errors.push((error, right));
            corrections.observe(basis.key, &basis.terms, right);
            let after = corrections.of(basis.key, &basis.terms);
            if basis.corrected().max(basis.rows * factor(after)).max(rows as f64) >= ROW_COUNT_MIN {
                shift.log = shift.log.max((after - basis.correction).abs());
                shift.is_surprising |= (right - after).abs() >= 2 * ONE;
            }
        }
        drop(corrections);
        let mut state = self.state();
        errors.into_iter().for_each(|(own, other)| self.score(&mut state, Feature::Estimates, own, other));
        if state.corrections_trust.is_trusted { shift } else { Shift::default() }
    }

    /// Learns from the duration of a plan's n-th run. Runs are sampled ever more sparsely, so that no
    /// statement outweighs the others. Statements that the model was trained on do not count for its score.
    pub(super) fn learn_time(&self, statement: u64, plan: &Plan, (run, micros): (u64, u64), is_known: bool) {
        let is_scored = run.is_power_of_two() || run % 256 == 0;
        if micros == 0
            || run == 1 && micros < FIRST_RUN_MICROS_MIN
            || !(is_scored || run < 8 || run % 32 == 0)
        {
            return;
        }
        let (features, nanos) = (plan.features(), micros.saturating_mul(1000));
        let mut state = self.state();
        if is_scored {
            let above = Calibration {
                network: log2(nanos) - state.network().plan(&features),
                cost: log2(nanos) - log_of(1.0 + without_penalties(plan.cost())),
            };
            // At first it is a plain mean, so that one cold run does not linger.
            let count = if is_known { u32::MAX } else { state.network_trust.count.saturating_add(1) };
            let count = count.min(CALIBRATION_RUN_COUNT).cast_signed();
            let usual = state.calibration.get_or_insert(above);
            let (own, other) = (above.network - usual.network, above.cost - usual.cost);
            usual.network += own / count;
            usual.cost += other / count;
            if !is_known {
                self.score(&mut state, Feature::Network, own, other);
            }
        }
        state.add_sample(statement, plan, &features, nanos);
    }

    /// Keeps the time of a rival that has run to its end in a trial.
    pub(super) fn learn_rival_time(&self, statement: u64, rival: &Plan, micros: u64) {
        let features = rival.features();
        self.state().add_sample(statement, rival, &features, micros.max(1).saturating_mul(1000));
    }

    fn score(&self, state: &mut State, feature: Feature, own: i32, other: i32) {
        let is_shipped = feature == Feature::Network && state.model.is_none();
        let trust = state.trust(feature);
        // The shipped model predicts well, but its choices save no time (`bench/cost_model.py`), so it stays in shadow.
        if is_shipped && !trust.is_trusted {
            trust.score(own, other);
            trust.is_trusted = false;
            return;
        }
        let Some(question) = trust.score(own, other) else { return };
        let ((own, other), was_trusted) = (trust.errors(), !trust.is_trusted);
        let instead = if feature == Feature::Network { "the costs" } else { "the statistics alone" };
        state.decisions.add(Decision {
            reason: format!(
                "its predictions are off by a factor of {:.2}; {instead}, {:.2}",
                factor(own),
                factor(other)
            ),
            undo: Undo::Trust(feature, was_trusted),
            ..Decision::new(self.statements.clock(), feature.name(), question)
        });
        self.replan();
    }
}

impl State {
    fn add_sample(&mut self, statement: u64, plan: &Plan, features: &[Features], nanos: u64) {
        if features.len() > SAMPLE_NODE_COUNT_MAX {
            return;
        }
        if self.samples.len() >= SAMPLE_COUNT_MAX {
            self.samples.pop_front();
        }
        let nodes = features.as_flattened().iter().map(|feature| feature.cast_unsigned()).collect();
        self.samples.push_back(Sample {
            statement,
            nodes,
            nanos,
            cost: hundredths(without_penalties(plan.cost())),
        });
        self.fine_tuned.fresh_count += 1;
    }

    /// The trust record of the cost model or of the corrections.
    pub(super) fn trust(&mut self, feature: Feature) -> &mut Trust {
        if feature == Feature::Network { &mut self.network_trust } else { &mut self.corrections_trust }
    }
}

/// Collects the estimates whose true row counts are known. It skips operators that stopped early, ran
/// repeatedly, or were filtered by a runtime join filter.
fn add_counted<'p>(
    plan: &Plan,
    node: &'p PlanNode,
    number: usize,
    metrics: &RunMetrics,
    all: &mut Vec<(&'p Basis, u64)>,
) {
    let once = if matches!(node.op, Op::Apply { .. } | Op::Recursive { .. }) { 1 } else { usize::MAX };
    let mut next = number + 1;
    for input in inputs(node).into_iter().take(once) {
        add_counted(plan, input, next, metrics, all);
        next += node_count(input);
    }
    let own = metrics.node(number);
    let is_thinned =
        plan.runtime_filters.iter().any(|it| it.join < number && (number..next).contains(&it.scan));
    if own.is_complete && !is_thinned {
        let (output, entries) = (node.estimates.output.as_deref(), node.estimates.entries.as_deref());
        all.extend(
            entries
                .filter(|it| output.is_none_or(|output| output.key != it.key))
                .map(|it| (it, own.scanned_rows)),
        );
        all.extend(output.map(|it| (it, own.rows)));
    }
}
