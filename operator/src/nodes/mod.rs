//! Asks a cluster's nodes, at their pods' addresses. The operator needs no right to run commands in pods.

mod admin;
mod sql;

use crate::error::Result;
use crate::observed::{Forecast, Observed, Pod, Report, Shard};
use crate::plan::{health, size};
use crate::resource::NodeNumber;
use futures::future::{join_all, try_join_all};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

pub const CLUSTER_PORT: u16 = 7432;
pub const HTTP_PORT: u16 = 8080;

const SHARDS: &str = "SELECT DISTINCT current_database() AS database, shard, replicas, leader, is_changing \
    FROM orrery.shards ORDER BY shard";
const FORECAST: &str = "SELECT value FROM orrery.forecasts WHERE metric = 'active_statements' ORDER BY at";

pub struct Credentials {
    pub key: String,
    pub token: String,
    pub tls: Option<Tls>,
}

pub struct Tls {
    /// The nodes' chain and its authority, as PEM.
    pub certificates: String,
    pub server_name: String,
}

pub struct Nodes<'a> {
    pub admin: admin::Admin<'a>,
    credentials: Credentials,
}

/// Of a node that has proved that it has the cluster's key. The token is sent to no other address.
pub fn address(seen: &Observed, report: &Report) -> IpAddr {
    seen.pods[&report.node].ip.expect("the report came from there")
}

impl Nodes<'_> {
    pub fn new(orrery: &Path, credentials: Credentials) -> Result<Nodes<'_>> {
        Ok(Nodes { admin: admin::Admin::new(orrery, &credentials.key)?, credentials })
    }

    pub async fn observe(&self, pods: BTreeMap<NodeNumber, Pod>, claims: BTreeSet<NodeNumber>) -> Observed {
        let addresses = Vec::from_iter(pods.iter().filter_map(|(node, pod)| Some((*node, pod.ip?))));
        let answers = join_all(addresses.iter().map(|it| self.admin.status(it.1))).await;
        let mut seen =
            Observed { pods, claims, reports: BTreeMap::new(), shards: Err(health::NO_LEADER.into()) };
        for ((node, _), answer) in addresses.into_iter().zip(answers) {
            match answer {
                // The address of a lost pod may be another's by now.
                Ok(report) => seen.reports.extend((report.node == node).then_some((node, report))),
                Err(error) => seen.shards = Err(format!("{}; node {node}: {error}", health::NO_LEADER)),
            }
        }
        if let Some(leader) = seen.leader() {
            let shards = self.in_each_database::<Shard>(&seen, leader, SHARDS).await;
            seen.shards =
                shards.map(|it| it.concat()).map_err(|error| format!("the shards cannot be read: {error}"));
        }
        seen
    }

    /// One for each node that is healthy.
    pub async fn forecasts(&self, seen: &Observed) -> Result<Vec<Forecast>> {
        let healthy =
            Vec::from_iter(seen.reports.values().filter(|it| health::check_node(seen, it.node, 0).is_ok()));
        try_join_all(healthy.into_iter().map(|it| self.forecast(seen, it))).await
    }

    async fn forecast(&self, seen: &Observed, node: &Report) -> Result<Forecast> {
        #[derive(Deserialize)]
        struct Hour {
            value: f64,
        }
        let databases = self.in_each_database::<Hour>(seen, node, FORECAST).await?;
        Ok(size::sum(&Vec::from_iter(
            databases.iter().map(|hours| hours.iter().map(|it| it.value).collect()),
        )))
    }

    async fn in_each_database<R: DeserializeOwned>(
        &self,
        seen: &Observed,
        node: &Report,
        sql: &str,
    ) -> Result<Vec<Vec<R>>> {
        let mut results = Vec::new();
        for database in &node.databases {
            results.push(sql::query(address(seen, node), &self.credentials, &database.name, sql).await?);
        }
        Ok(results)
    }
}
