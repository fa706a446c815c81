//! One round for one cluster. Every step can be repeated, so the operator may be killed at any point.

use crate::error::Result;
use crate::nodes::Nodes;
use crate::objects::Objects;
use crate::observed::Observed;
use crate::plan::{self, Step};
use crate::resource::{Cluster, SIZE_MIN};
use crate::status::StatusWriter;
use k8s_openapi::jiff::Timestamp;
use kube::api::Patch;
use kube::runtime::controller::Action;
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub const RETRY_INTERVAL: Duration = Duration::from_secs(2);

pub struct Context {
    pub client: Client,
    pub clusters: Api<Cluster>,
    pub orrery: PathBuf,
    pub interval: Duration,
}

pub async fn reconcile(cached: Arc<Cluster>, cx: Arc<Context>) -> Result<Action> {
    // The cache may lack the last round's status, and an old size would delete a pod.
    let name = cached.name_any();
    let Some(cluster) =
        cx.clusters.get_opt(&name).await?.filter(|it| it.metadata.deletion_timestamp.is_none())
    else {
        return Ok(Action::await_change());
    };
    let before = cluster.status.clone().unwrap_or_default();
    let mut writer = StatusWriter {
        status: before.clone(),
        generation: cluster.metadata.generation,
        now: Timestamp::now(),
    };
    let outcome = advance(&cx, &cluster, &mut writer).await;
    let message = writer.outcome(&outcome);
    if writer.status != before {
        tracing::info!(cluster = name, "{message}");
        let patch =
            json!({ "metadata": { "resourceVersion": cluster.resource_version() }, "status": writer.status });
        cx.clusters.patch_status(&name, &Default::default(), &Patch::Merge(patch)).await?;
    }
    Ok(Action::requeue(if matches!(outcome, Ok(Step::Done | Step::Paused)) {
        cx.interval
    } else {
        RETRY_INTERVAL
    }))
}

async fn advance(cx: &Context, cluster: &Cluster, writer: &mut StatusWriter) -> Result<Step> {
    let (spec, objects) = (&cluster.spec, Objects { client: &cx.client, cluster });
    let claims = objects.claims().await?;
    if writer.status.size == 0 {
        // Volumes outlive their resource, and the cluster on them needs its majority.
        writer.status.size = claims.last().copied().unwrap_or(0).max(SIZE_MIN);
    }
    let credentials = objects.credentials().await?;
    let mut revision = None;
    if !spec.paused {
        revision = objects.apply_all(writer.status.size, &credentials).await?;
    }
    let nodes = Nodes::new(&cx.orrery, credentials)?;
    let seen = nodes.observe(objects.pods(revision.as_deref(), writer.now).await?, claims).await;
    writer.observed(spec, &seen);

    let mut forecasts = Vec::new();
    // Rounds are frequent while nodes come and go, and forecasts cost the nodes CPU.
    if let Some(policy) =
        spec.autoscaling.as_ref().filter(|_| writer.status.size == writer.status.target_size)
    {
        let read = nodes.forecasts(&seen).await;
        writer.forecast(policy, &read);
        forecasts = read.unwrap_or_default();
    }
    writer.status.target_size = plan::size::target(spec, &writer.status, &forecasts, writer.now.as_second());
    if revision.is_none() && !spec.paused {
        return Ok(Step::Wait("the StatefulSet's controller has not seen the last change".into()));
    }
    let step = plan::next_step(spec, &writer.status, &seen);
    execute(&step, &seen, &objects, &nodes).await?;
    writer.status.record(&step, writer.now);
    Ok(step)
}

async fn execute(step: &Step, seen: &Observed, objects: &Objects<'_>, nodes: &Nodes<'_>) -> Result<()> {
    let leader = || {
        seen.leader().map(|it| crate::nodes::address(seen, it)).expect("the step was planned with a leader")
    };
    match *step {
        // The drain of an earlier node with this number still holds.
        Step::Add(node) | Step::CancelLeaving(node) => nodes.admin.cancel_drain(leader(), node).await,
        Step::Drain(node) => nodes.admin.drain(leader(), node).await,
        Step::Remove(node) => nodes.admin.remove(leader(), node).await,
        Step::Restart(node) => objects.delete_pod(node, seen.pods[&node].uid.clone()).await,
        Step::DeleteClaim(node) => objects.delete_claim(node).await,
        // At most the status changes, and the next round acts on it.
        Step::BeginLeaving(_) | Step::DropPod(_) | Step::Wait(_) | Step::Paused | Step::Done => Ok(()),
    }
}
