//! How far off the predictions are for the samples that were held out, as Q-errors: the larger of predicted and measured
//! time over the smaller. And how many pairs of rivals they put in the right order.

use std::collections::BTreeSet;

use orrery_learn::Network;
use orrery_learn::fixed::ONE;

use crate::float::FloatNetwork;
use crate::samples::{Pair, Sample, Split, mean, rival_groups, rival_pairs};

/// The sizes of the two sets, and a line for each predictor.
pub fn report(split: &Split, float: &FloatNetwork, network: &Network) -> String {
    if split.held_out.is_empty() {
        return format!("trained on {}; none is held out\n", size(&split.training));
    }
    let line = |name: &str, predict: &dyn Fn(&Sample) -> f64| {
        let ratios = split.held_out.iter().map(|sample| predict(sample) / sample.nanos);
        let mut errors: Vec<f64> = ratios.map(|ratio| ratio.max(ratio.recip())).collect();
        errors.sort_by(f64::total_cmp);
        let percentile = |percent: usize| errors[(errors.len() * percent).div_ceil(100) - 1];
        let in_order =
            share_in_order(&split.held_out, predict).map_or(String::new(), |share| format!("{share:>18.3}"));
        format!("{name:<18}{:>8.3}{:>18.3}{in_order}\n", percentile(50), percentile(95))
    };
    [
        format!("trained on {}; held out {}\n", size(&split.training), size(&split.held_out)),
        format!(
            "{:<18}{:>8}{:>18}{:>18}\n",
            "Q-error, held out", "median", "95th percentile", "rivals in order"
        ),
        line("float network", &|sample| float.nanos(&sample.nodes)),
        line("integer network", &|sample| (f64::from(network.plan(&sample.nodes)) / f64::from(ONE)).exp2()),
        line("cost x constant", &baseline(&split.training)),
    ]
    .concat()
}

/// `None` if no statement has two plans of clearly different times.
fn share_in_order(samples: &[Sample], predict: &dyn Fn(&Sample) -> f64) -> Option<f64> {
    let verdicts = |group: Vec<&Sample>| {
        let predicted: Vec<f64> = group.iter().map(|sample| predict(sample)).collect();
        rival_pairs(&group)
            .into_iter()
            .map(move |Pair { slower, faster }| predicted[slower] > predicted[faster])
    };
    let verdicts: Vec<bool> = rival_groups(samples).into_iter().flat_map(verdicts).collect();
    (!verdicts.is_empty()).then(|| mean(verdicts.into_iter().map(f64::from)))
}

/// The planner's cost times the constant that has the least loss on the training samples. A cost of 0 counts as the
/// smallest other.
fn baseline(training: &[Sample]) -> impl Fn(&Sample) -> f64 {
    let costs = training.iter().map(|sample| sample.cost).filter(|cost| *cost > 0.0);
    let smallest = costs.reduce(f64::min).unwrap_or(1.0);
    let cost = move |sample: &Sample| if sample.cost > 0.0 { sample.cost } else { smallest };
    let constant = mean(training.iter().map(|sample| (sample.nanos / cost(sample)).log2())).exp2();
    move |sample| cost(sample) * constant
}

fn size(samples: &[Sample]) -> String {
    let statements: BTreeSet<_> = samples.iter().map(|sample| sample.statement).collect();
    format!("{} samples of {} statements", samples.len(), statements.len())
}
