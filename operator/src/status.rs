//! Turns what a round saw and did into the resource's status.
//!
//! Each change of the status starts another round, so it holds nothing that changes by the second.

use crate::error::Result;
use crate::observed::{Forecast, Observed};
use crate::plan::{Step, health, size};
use crate::resource::{Autoscaling, Spec, Status};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

const AVAILABLE: &str = "Available";
const READY: &str = "Ready";
const BACKED_UP: &str = "BackedUp";
const AUTOSCALING: &str = "Autoscaling";

impl Status {
    /// After a step has succeeded.
    pub fn record(&mut self, step: &Step, now: Timestamp) {
        match *step {
            Step::Add(node) => (self.size, self.last_scale_time) = (node, Some(Time(now))),
            Step::DropPod(node) => {
                (self.size, self.leaving, self.last_scale_time) = (node - 1, None, Some(Time(now)))
            }
            Step::BeginLeaving(node) => self.leaving = Some(node),
            Step::CancelLeaving(_) => self.leaving = None,
            _ => {}
        }
    }
}

pub struct StatusWriter {
    pub status: Status,
    pub generation: Option<i64>,
    pub now: Timestamp,
}

impl StatusWriter {
    pub fn observed(&mut self, spec: &Spec, seen: &Observed) {
        self.status.leader = seen.leader().map(|it| it.node);
        self.status.ready_nodes =
            seen.pods.keys().filter(|it| health::check_node(seen, **it, 0).is_ok()).count();
        match health::check_shards_led(seen) {
            Ok(()) => self.set(AVAILABLE, true, "Serving", "the cluster and all shards have leaders".into()),
            Err(why) => self.set(AVAILABLE, false, "Unavailable", why),
        }
        match spec.backup.as_ref().map(|_| health::check_backup(seen)) {
            Some(Ok(base)) => self.set(
                BACKED_UP,
                true,
                "Archiving",
                format!("each database has a base backup of {base} or later"),
            ),
            Some(Err(why)) => self.set(BACKED_UP, false, "NotArchiving", why),
            None => self.set(BACKED_UP, false, "Off", "spec.backup is not set".into()),
        }
        if spec.autoscaling.is_none() {
            self.set(AUTOSCALING, false, "Off", "spec.autoscaling is not set".into());
        }
    }

    pub fn forecast(&mut self, policy: &Autoscaling, forecasts: &Result<Vec<Forecast>>) {
        match forecasts.as_ref().map(|it| size::peak(policy, it)) {
            Ok(Some(peak)) => {
                let is_capped = peak > f64::from(policy.max_size) * policy.active_statements_per_node;
                let reason = if is_capped { "LimitedByMaxSize" } else { "Forecast" };
                self.set(
                    AUTOSCALING,
                    true,
                    reason,
                    format!("the forecast peaks at {peak:.2} active statements"),
                );
            }
            Ok(None) => {
                let why = "a forecast needs 24 hours of history, and a role with pg_read_all_stats";
                self.set(AUTOSCALING, false, "NoForecast", why.into());
            }
            Err(error) => self.set(AUTOSCALING, false, "Error", error.to_string()),
        }
    }

    /// Returns the message.
    pub fn outcome(&mut self, outcome: &Result<Step>) -> String {
        let (reason, message) = match outcome {
            Ok(Step::Done) => ("UpToDate", "all nodes are healthy and match the spec".into()),
            Ok(Step::Paused) => ("Paused", "spec.paused is set".into()),
            Ok(Step::Wait(why)) => ("Waiting", why.clone()),
            Ok(Step::Add(node)) => ("Growing", format!("adding node {node}")),
            Ok(Step::CancelLeaving(node)) => ("Growing", format!("cancelling the drain of node {node}")),
            Ok(Step::Restart(node)) => ("Upgrading", format!("restarting node {node}")),
            Ok(Step::BeginLeaving(node) | Step::Drain(node)) => {
                ("Shrinking", format!("draining node {node}"))
            }
            Ok(Step::Remove(node)) => ("Shrinking", format!("removing node {node}")),
            Ok(Step::DropPod(node)) => ("Shrinking", format!("deleting the pod of node {node}")),
            Ok(Step::DeleteClaim(node)) => ("Shrinking", format!("deleting the volume of node {node}")),
            Err(error) => ("Error", error.to_string()),
        };
        self.set(READY, matches!(outcome, Ok(Step::Done)), reason, message.clone());
        message
    }

    fn set(&mut self, kind: &str, holds: bool, reason: &str, message: String) {
        let new = Condition {
            type_: kind.into(),
            status: if holds { "True" } else { "False" }.into(),
            reason: reason.into(),
            message,
            observed_generation: self.generation,
            last_transition_time: Time(self.now),
        };
        match self.status.conditions.iter_mut().find(|it| it.type_ == kind) {
            Some(old) if old.status == new.status => {
                *old = Condition { last_transition_time: old.last_transition_time.clone(), ..new }
            }
            Some(old) => *old = new,
            None => self.status.conditions.push(new),
        }
    }
}
