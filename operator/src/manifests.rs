//! The objects that a cluster consists of. Paths, ports and probes are those of the Helm chart.

use crate::nodes::{CLUSTER_PORT, Credentials, HTTP_PORT};
use crate::resource::{self, Cluster, NodeNumber, Spec};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

pub const CLUSTER_LABEL: &str = "orrery-db.github.io/cluster";
const POSTGRES_PORT: u16 = 5432;
/// The shell leaves `--zone` out where Kubernetes sets none.
const START: &str = r#"exec orrery serve --node="$NODE" --peers="$PEERS" ${ZONE:+--zone="$ZONE"} "$@""#;

pub struct Manifests<'a> {
    cluster: &'a Cluster,
    spec: &'a Spec,
    name: String,
}

impl Manifests<'_> {
    pub fn new(cluster: &Cluster) -> Manifests<'_> {
        Manifests { cluster, spec: &cluster.spec, name: cluster.name_any() }
    }

    pub fn secret_name(&self) -> String {
        format!("{}-keys", self.name)
    }

    pub fn secret(&self, key: &str, token: &str) -> Value {
        json!({ "metadata": self.metadata(&self.secret_name()), "stringData": { "key": key, "token": token } })
    }

    /// The peers are here and not in the pod template, so that a new size restarts nobody.
    pub fn config_map(&self, size: NodeNumber, credentials: &Credentials) -> Value {
        let peer = |node| format!("{node}={}-{node}.{}:{CLUSTER_PORT}", self.name, self.subdomain());
        json!({
            "metadata": self.metadata(&self.name),
            "data": { "orrery.toml": self.config(credentials), "peers": Vec::from_iter((1..=size).map(peer)).join(",") },
        })
    }

    pub fn client_service(&self) -> Value {
        json!({
            "metadata": self.metadata(&self.name),
            "spec": {
                "selector": self.labels(),
                "ports": [{ "name": "postgres", "port": POSTGRES_PORT }, { "name": "http", "port": HTTP_PORT }],
            },
        })
    }

    pub fn node_service(&self) -> Value {
        json!({
            "metadata": self.metadata(&self.subdomain()),
            "spec": {
                "clusterIP": "None",
                // Nodes must find each other before any of them is ready.
                "publishNotReadyAddresses": true,
                "selector": self.labels(),
                "ports": [{ "name": "nodes", "port": CLUSTER_PORT }],
            },
        })
    }

    pub fn disruption_budget(&self) -> Value {
        json!({
            "metadata": self.metadata(&self.name),
            "spec": { "maxUnavailable": 1, "selector": { "matchLabels": self.labels() } },
        })
    }

    pub fn stateful_set(&self, size: NodeNumber, credentials: &Credentials) -> Value {
        // A server reads both at its start, so a change of either must change the template.
        let checksum =
            sha256(&(self.config(credentials) + credentials.tls.as_ref().map_or("", |it| &it.certificates)));
        json!({
            "metadata": self.metadata(&self.name),
            "spec": {
                "serviceName": self.subdomain(),
                "replicas": size,
                "ordinals": { "start": 1 },
                "podManagementPolicy": "Parallel",
                // The operator picks the order.
                "updateStrategy": { "type": "OnDelete" },
                "selector": { "matchLabels": self.labels() },
                "template": {
                    "metadata": { "labels": self.labels(), "annotations": { "checksum/config": checksum } },
                    "spec": self.pod(),
                },
                "volumeClaimTemplates": [{
                    "metadata": { "name": "data" },
                    "spec": {
                        "accessModes": ["ReadWriteOnce"],
                        "storageClassName": self.spec.storage.class_name,
                        "resources": { "requests": { "storage": self.spec.storage.size } },
                    },
                }],
            },
        })
    }

    fn pod(&self) -> Value {
        let apart = ["kubernetes.io/hostname", "topology.kubernetes.io/zone"].map(|key| {
            let term = json!({ "topologyKey": key, "labelSelector": { "matchLabels": self.labels() } });
            json!({ "weight": 100, "podAffinityTerm": term })
        });
        let spread =
            json!({ "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": apart } });
        let mut pod = json!({
            "terminationGracePeriodSeconds": 120,
            "serviceAccountName": self.spec.service_account_name,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "imagePullSecrets": self.spec.image_pull_secrets,
            "nodeSelector": self.spec.node_selector,
            "tolerations": self.spec.tolerations,
            "affinity": self.spec.affinity.as_ref().unwrap_or(&spread),
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": 999,
                "fsGroup": 999,
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [self.container()],
            "volumes": Vec::from_iter(self.volumes().into_iter().map(|it| it.1)),
        });
        pod.as_object_mut().expect("it is an object").retain(|_, it| !it.is_null());
        pod
    }

    fn container(&self) -> Value {
        let label = |name| json!({ "fieldRef": { "fieldPath": format!("metadata.labels['{name}']") } });
        let scheme = if self.spec.tls_secret.is_some() { "HTTPS" } else { "HTTP" };
        let probe = |path, period_seconds, failures| {
            let get = json!({ "path": path, "port": "http", "scheme": scheme });
            json!({ "httpGet": get, "periodSeconds": period_seconds, "timeoutSeconds": 5, "failureThreshold": failures })
        };
        let mut mounts = vec![json!({ "name": "data", "mountPath": "/var/lib/orrery" })];
        mounts
            .extend(self.volumes().iter().map(|(path, it)| json!({ "name": it["name"], "mountPath": path })));
        let bucket_secret = self.spec.backup.as_ref().and_then(|it| it.credentials_secret.as_ref());
        json!({
            "name": "orrery",
            "image": self.spec.image,
            "command": ["sh", "-c", START, "orrery"],
            "args": self.arguments(),
            "env": [
                { "name": "NODE", "valueFrom": label("apps.kubernetes.io/pod-index") },
                { "name": "ZONE", "valueFrom": label("topology.kubernetes.io/zone") },
                { "name": "PEERS", "valueFrom": { "configMapKeyRef": { "name": self.name, "key": "peers" } } },
            ],
            "envFrom": Vec::from_iter(bucket_secret.map(|it| json!({ "secretRef": { "name": it } }))),
            "ports": [
                { "name": "postgres", "containerPort": POSTGRES_PORT },
                { "name": "http", "containerPort": HTTP_PORT },
                { "name": "nodes", "containerPort": CLUSTER_PORT },
            ],
            "resources": self.spec.resources,
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": { "drop": ["ALL"] },
            },
            // Recovery may take an hour.
            "startupProbe": probe("/health/live", 2, 1800),
            "livenessProbe": probe("/health/live", 10, 6),
            "readinessProbe": probe("/health/ready", 2, 3),
            // The Service stops sending connections before the server stops taking them.
            "lifecycle": { "preStop": { "sleep": { "seconds": 5 } } },
            "volumeMounts": mounts,
        })
    }

    fn arguments(&self) -> Vec<String> {
        let mut arguments = vec![
            "--data=/var/lib/orrery/data".into(),
            "--config=/etc/orrery/config/orrery.toml".into(),
            "--cluster-key=/etc/orrery/cluster/key".into(),
            "--socket=/tmp".into(),
            format!("--listen=0.0.0.0:{POSTGRES_PORT}"),
            format!("--http=0.0.0.0:{HTTP_PORT}"),
            format!("--cluster-listen=0.0.0.0:{CLUSTER_PORT}"),
        ];
        if let Some(backup) = self.spec.backup.clone() {
            let flags = [
                ("archive", backup.url.or(Some(format!("/var/backups/orrery/{}", self.name)))),
                ("archive-retention", backup.retention),
                ("archive-base-interval", backup.base_interval),
                ("archive-verify-interval", backup.verify_interval),
            ];
            arguments
                .extend(flags.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value?))));
        }
        arguments
    }

    /// Each with the path at which it is mounted.
    fn volumes(&self) -> Vec<(&'static str, Value)> {
        let secret = |name, secret: &str| json!({ "name": name, "secret": { "secretName": secret, "defaultMode": 0o440 } });
        let mut volumes = vec![
            ("/tmp", json!({ "name": "sockets", "emptyDir": {} })),
            ("/etc/orrery/config", json!({ "name": "config", "configMap": { "name": self.name } })),
            ("/etc/orrery/cluster", secret("key", &self.secret_name())),
        ];
        volumes.extend(self.spec.tls_secret.as_ref().map(|it| ("/etc/orrery/tls", secret("tls", it))));
        if let Some(claim) = self.spec.backup.as_ref().and_then(|it| it.claim.as_ref()) {
            let volume = json!({ "name": "archive", "persistentVolumeClaim": { "claimName": claim } });
            volumes.push(("/var/backups/orrery", volume));
        }
        volumes
    }

    /// In TOML, plain keys must precede the user's tables, and our table must follow the user's plain keys.
    fn config(&self, credentials: &Credentials) -> String {
        let tls = match self.spec.tls_secret {
            Some(_) => "tls_certificate = '/etc/orrery/tls/tls.crt'\ntls_key = '/etc/orrery/tls/tls.key'\n",
            None => "",
        };
        // JSON's escapes are valid in TOML.
        let (hash, user) = (sha256(&credentials.token), json!(self.spec.operator_role));
        format!("{tls}{}\n[[tokens]]\nsha256 = '{hash}'\nuser = {user}\n", self.spec.config)
    }

    fn subdomain(&self) -> String {
        format!("{}-nodes", self.name)
    }

    fn labels(&self) -> Value {
        json!({ "app.kubernetes.io/name": "orrery", CLUSTER_LABEL: self.name })
    }

    fn metadata(&self, name: &str) -> Value {
        let mut owner = self.cluster.owner_ref(&resource::kind()).expect("a stored object has a uid");
        owner.controller = Some(true);
        json!({ "name": name, "labels": self.labels(), "ownerReferences": [owner] })
    }
}

fn sha256(text: &str) -> String {
    hex::encode(ring::digest::digest(&ring::digest::SHA256, text.as_bytes()))
}
