//! Reads and writes a cluster's objects in Kubernetes. `deploy/operator.yaml` grants these calls.

use crate::error::{Error, Result};
use crate::manifests::{CLUSTER_LABEL, Manifests};
use crate::nodes::{Credentials, Tls};
use crate::observed;
use crate::resource::{Cluster, NodeNumber};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

trait Kind:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned
{
}
impl<K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned> Kind
    for K
{
}

pub struct Objects<'a> {
    pub client: &'a Client,
    pub cluster: &'a Cluster,
}

impl Objects<'_> {
    /// Makes the cluster's Secret if there is none.
    pub async fn credentials(&self) -> Result<Credentials> {
        let (api, manifests) = (self.api::<Secret>(), Manifests::new(self.cluster));
        let keys = match api.get_opt(&manifests.secret_name()).await? {
            Some(secret) => secret,
            None => {
                let secret = serde_json::from_value(manifests.secret(&random_secret(), &random_secret()))?;
                api.create(&Default::default(), &secret).await?
            }
        };
        let mut tls = None;
        if let Some(name) = &self.cluster.spec.tls_secret {
            let secret = api.get(name).await?;
            tls = Some(Tls {
                certificates: entry(&secret, "tls.crt")?
                    + "\n"
                    + &entry(&secret, "ca.crt").unwrap_or_default(),
                server_name: format!("{}.{}.svc", self.cluster.name_any(), self.client.default_namespace()),
            });
        }
        Ok(Credentials { key: entry(&keys, "key")?, token: entry(&keys, "token")?.trim().into(), tls })
    }

    /// Returns the revision that new pods get, once the StatefulSet's controller has computed it.
    pub async fn apply_all(&self, size: NodeNumber, credentials: &Credentials) -> Result<Option<String>> {
        let manifests = Manifests::new(self.cluster);
        self.apply::<ConfigMap>(manifests.config_map(size, credentials)).await?;
        self.apply::<Service>(manifests.client_service()).await?;
        self.apply::<Service>(manifests.node_service()).await?;
        self.apply::<PodDisruptionBudget>(manifests.disruption_budget()).await?;
        let set = self.apply::<StatefulSet>(manifests.stateful_set(size, credentials)).await?;
        Ok(set
            .status
            .filter(|it| it.observed_generation == set.metadata.generation)
            .and_then(|it| it.update_revision))
    }

    pub async fn pods(
        &self,
        revision: Option<&str>,
        now: Timestamp,
    ) -> Result<BTreeMap<NodeNumber, observed::Pod>> {
        let pods = self.by_node::<Pod>("").await?;
        Ok(pods.into_iter().map(|(node, pod)| (node, summary(pod, revision, now))).collect())
    }

    pub async fn claims(&self) -> Result<BTreeSet<NodeNumber>> {
        Ok(self.by_node::<PersistentVolumeClaim>("data-").await?.into_keys().collect())
    }

    /// With the uid, a successor of the observed pod is not deleted in its place.
    pub async fn delete_pod(&self, node: NodeNumber, uid: Option<String>) -> Result<()> {
        let params = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
        self.api::<Pod>().delete(&format!("{}-{node}", self.cluster.name_any()), &params).await?;
        Ok(())
    }

    pub async fn delete_claim(&self, node: NodeNumber) -> Result<()> {
        let name = format!("data-{}-{node}", self.cluster.name_any());
        self.api::<PersistentVolumeClaim>().delete(&name, &Default::default()).await?;
        Ok(())
    }

    fn api<K: Kind>(&self) -> Api<K> {
        Api::default_namespaced(self.client.clone())
    }

    async fn by_node<K: Kind>(&self, prefix: &str) -> Result<BTreeMap<NodeNumber, K>> {
        let name = self.cluster.name_any();
        let all =
            self.api::<K>().list(&ListParams::default().labels(&format!("{CLUSTER_LABEL}={name}"))).await?;
        let prefix = format!("{prefix}{name}-");
        Ok(all
            .into_iter()
            .filter_map(|it| Some((it.name_any().strip_prefix(&prefix)?.parse().ok()?, it)))
            .collect())
    }

    async fn apply<K: Kind>(&self, mut object: Value) -> Result<K> {
        let name = object["metadata"]["name"].as_str().expect("each manifest has a name").to_owned();
        let (api, cluster) = (self.api::<K>(), self.cluster.name_any());
        if api.get_opt(&name).await?.is_some_and(|it| it.labels().get(CLUSTER_LABEL) != Some(&cluster)) {
            return Err(Error::NotOwned { kind: K::kind(&()).into(), name });
        }
        object["apiVersion"] = json!(K::api_version(&()));
        object["kind"] = json!(K::kind(&()));
        Ok(api.patch(&name, &PatchParams::apply("orrery-operator").force(), &Patch::Apply(object)).await?)
    }
}

fn summary(pod: Pod, revision: Option<&str>, now: Timestamp) -> observed::Pod {
    let is_outdated = pod.labels().get("controller-revision-hash").map(String::as_str) != revision;
    let status = pod.status.unwrap_or_default();
    let ready = status.conditions.iter().flatten().find(|it| it.type_ == "Ready" && it.status == "True");
    let server = status.container_statuses.iter().flatten().find(|it| it.name == "orrery");
    observed::Pod {
        uid: pod.metadata.uid,
        ip: status.pod_ip.and_then(|it| it.parse().ok()),
        is_running: server.and_then(|it| it.state.as_ref()).is_some_and(|it| it.running.is_some()),
        is_terminating: pod.metadata.deletion_timestamp.is_some(),
        is_outdated,
        ready_seconds: ready
            .and_then(|it| it.last_transition_time.as_ref())
            .map(|it| (now.as_second() - it.0.as_second()).max(0)),
    }
}

fn entry(secret: &Secret, entry: &'static str) -> Result<String> {
    let text = secret.data.as_ref().and_then(|it| String::from_utf8(it.get(entry)?.0.clone()).ok());
    text.filter(|it| !it.trim().is_empty()).ok_or_else(|| Error::Secret { name: secret.name_any(), entry })
}

fn random_secret() -> String {
    let random = ring::rand::generate::<[u8; 32]>(&ring::rand::SystemRandom::new());
    hex::encode(random.expect("the system has a random number generator").expose())
}
