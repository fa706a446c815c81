//! How many nodes a cluster should have.
//!
//! Each node forecasts only its own load. The sum is too low while a new node has no forecast, and after a node has left with its
//! history. So any sum may add nodes, but only a complete one removes a node, and only after a delay.

use crate::observed::Forecast;
use crate::resource::{Autoscaling, NodeNumber, Spec, Status};

/// The peak must fit into this share of the smaller cluster, so that a load near the threshold does not move shards back and forth.
const SCALE_DOWN_UTILISATION: f64 = 0.9;

/// `now` is in seconds since 1970.
pub fn target(spec: &Spec, status: &Status, forecasts: &[Forecast], now: i64) -> NodeNumber {
    let Some(policy) = &spec.autoscaling else { return spec.size };
    let current = if status.target_size == 0 { spec.size } else { status.target_size };
    let needed = peak(policy, forecasts).unwrap_or(0.0) / policy.active_statements_per_node;
    let scaled_at = status.last_scale_time.as_ref().map_or(0, |it| it.0.as_second());
    let may_shrink = current == status.size
        && forecasts.iter().filter(|it| !it.is_empty()).count() == usize::from(current)
        && now - scaled_at >= policy.scale_down_delay_seconds
        && needed <= f64::from(current - 1) * SCALE_DOWN_UTILISATION;
    let wanted = if may_shrink { current - 1 } else { current.max(needed.ceil() as NodeNumber) };
    wanted.min(policy.max_size).max(policy.min_size)
}

/// The whole cluster's load in its busiest hour within the horizon.
pub fn peak(policy: &Autoscaling, forecasts: &[Forecast]) -> Option<f64> {
    sum(forecasts).into_iter().take(policy.horizon_hours).reduce(f64::max)
}

pub fn sum(forecasts: &[Forecast]) -> Forecast {
    let hours = forecasts.iter().map(Vec::len).max().unwrap_or(0);
    (0..hours).map(|hour| forecasts.iter().filter_map(|it| it.get(hour)).sum()).collect()
}
