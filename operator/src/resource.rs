//! The custom resource. Its defaults and its validation are in `deploy/crd.yaml`, where the API server applies them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::core::{ApiResource, GroupVersionKind, Object};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub type Cluster = Object<Spec, Status>;
/// Also the ordinal of the node's pod. Nodes are numbered from 1 without gaps, so the highest number is their count.
pub type NodeNumber = u16;

/// A shard has three replicas.
pub const SIZE_MIN: NodeNumber = 3;
pub const SIZE_MAX: NodeNumber = 15;

pub fn kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("orrery-db.github.io", "v1alpha1", "OrreryCluster"))
}

/// Fields of the type `Value` are passed on to Kubernetes, which checks them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Spec {
    pub image: String,
    pub size: NodeNumber,
    pub autoscaling: Option<Autoscaling>,
    pub backup: Option<Backup>,
    pub storage: Storage,
    pub config: String,
    pub tls_secret: Option<String>,
    pub service_account_name: Option<String>,
    pub operator_role: String,
    pub min_ready_seconds: i64,
    pub paused: bool,
    pub resources: Value,
    pub affinity: Option<Value>,
    pub node_selector: Value,
    pub tolerations: Value,
    pub image_pull_secrets: Value,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Autoscaling {
    pub min_size: NodeNumber,
    pub max_size: NodeNumber,
    pub active_statements_per_node: f64,
    pub horizon_hours: usize,
    pub scale_down_delay_seconds: i64,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Backup {
    pub url: Option<String>,
    pub credentials_secret: Option<String>,
    pub claim: Option<String>,
    pub retention: Option<String>,
    pub base_interval: Option<String>,
    pub verify_interval: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    pub size: String,
    pub class_name: Option<String>,
}

/// All that the operator remembers between rounds.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Status {
    /// The StatefulSet's replicas follow this, never the spec.
    pub size: NodeNumber,
    pub target_size: NodeNumber,
    /// Set before a node's drain begins, so that a later round finishes or cancels it.
    pub leaving: Option<NodeNumber>,
    pub last_scale_time: Option<Time>,
    pub ready_nodes: usize,
    pub leader: Option<NodeNumber>,
    pub conditions: Vec<Condition>,
}
