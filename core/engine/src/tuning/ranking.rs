//! Decides which rivals of a plan are worth a trial, and in which order.
//!
//! Their costs do that, unless the learned cost model is in use or `orrery.rank_by_network` asks for it. For that setting the shipped model
//! is fine-tuned on this database's own samples, those of trials included, so what one statement has shown carries over to others.

use super::{State, Tuner};
use crate::state::tuning_hooks::TrialTrack;
use orrery_learn::fixed::exp2;
use orrery_learn::shared_model::{Sample, SharedModel};
use orrery_learn::{FEATURE_COUNT, Network};
use orrery_plan::{Outline, Plan, Rival};
use std::sync::Arc;

/// The model is fine-tuned on at least so many samples, and at most on so many of the latest.
const FITTED_COUNT_MIN: usize = 32;
const FITTED_COUNT_MAX: usize = 256;

/// The shipped model as it was last fine-tuned. It is not saved, since the samples are.
#[derive(Default)]
pub(super) struct FineTuned {
    network: Option<Arc<Network>>,
    fitted_count: usize,
    /// The samples that have come since.
    pub(super) fresh_count: usize,
}

impl Tuner {
    /// The network that ranks rivals. It is fine-tuned first if there are as many new samples as it was last fitted to.
    pub(super) fn ranking_network(&self, track: &dyn TrialTrack) -> Arc<Network> {
        let due_samples = self.state().take_due_samples();
        if let Some(samples) = due_samples {
            let mut fitted = None;
            // With too few different plans there is no fit, and the network stays as it is.
            track.off_thread(&mut || {
                fitted = SharedModel::fit(Network::shipped(), samples.clone())
                    .and_then(|model| model.network())
                    .ok();
            });
            if let Some(network) = fitted {
                self.state().fine_tuned.network = Some(Arc::new(network));
            }
        }
        let mut state = self.state();
        let fine_tuned = state.fine_tuned.network.clone().filter(|_| state.model.is_none());
        fine_tuned.unwrap_or_else(|| state.network().clone())
    }

    /// The rivals of a plan whose runs take `median_micros`, the most promising first. Each comes with the time that it is expected
    /// to take, and none is expected to be the slower. `network` is the one that predicted the rivals' times.
    pub(super) fn ranked_rivals(
        &self,
        plan: &Plan,
        median_micros: u64,
        network: Option<&Network>,
    ) -> Vec<(Outline, u64)> {
        let expected_micros = self.rival_timer();
        let own_nanos = network.map(|network| exp2(network.plan(&plan.features())).max(1));
        let micros_of = |rival: &Rival| match rival.predicted_nanos.zip(own_nanos) {
            // A ratio of two predictions is free of the machine's speed. It is too high if the plan itself is slower than it looks.
            Some((nanos, own_nanos)) => {
                let by_ratio = median_micros as f64 * nanos as f64 / own_nanos as f64;
                by_ratio.min(expected_micros(rival))
            }
            None => expected_micros(rival),
        };
        let mut rivals = Vec::from_iter(
            plan.reasons.rivals.iter().map(|rival| (rival.outline.clone(), micros_of(rival) as u64)),
        );
        rivals.retain(|(_, micros)| *micros <= median_micros);
        rivals.sort_by_key(|(_, micros)| *micros);
        rivals
    }
}

impl State {
    /// The samples to fine-tune on, if that is due. The caller is then the only one to do it.
    fn take_due_samples(&mut self) -> Option<Vec<Sample>> {
        let count = self.samples.len().min(FITTED_COUNT_MAX);
        if self.model.is_some()
            || count < FITTED_COUNT_MIN
            || self.fine_tuned.fresh_count < self.fine_tuned.fitted_count
        {
            return None;
        }
        (self.fine_tuned.fitted_count, self.fine_tuned.fresh_count) = (count, 0);
        let decoded = |sample: &super::feedback::Sample| Sample {
            nodes: sample
                .nodes
                .as_chunks::<FEATURE_COUNT>()
                .0
                .iter()
                .map(|node| node.map(u8::cast_signed))
                .collect(),
            nanos: sample.nanos,
        };
        Some(self.samples.iter().rev().take(count).map(decoded).collect())
    }
}
