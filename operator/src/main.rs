//! The Kubernetes operator (docs/operating/kubernetes.md). Each round of [`reconcile`] observes a cluster, and takes the one step that [`plan`] picks.

mod error;
mod manifests;
mod nodes;
mod objects;
mod observed;
mod plan;
mod reconcile;
mod resource;
mod status;

use clap::Parser;
use futures::StreamExt;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::config::Kubeconfig;
use kube::runtime::controller::Action;
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, Config};
use reconcile::{Context, RETRY_INTERVAL, reconcile};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

/// Runs the OrreryClusters of one namespace: that of its pod, or of the kubeconfig's context
#[derive(Parser)]
#[command(version)]
struct Options {
    /// Use this file in place of the pod's service account
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The program that runs `orrery cluster`
    #[arg(long, value_name = "PROGRAM", default_value = "orrery")]
    orrery: PathBuf,
    /// How often to check a cluster that needs no change
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    interval: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    // At INFO, kube's spans would prefix each line with the object's full type.
    let levels = Targets::new().with_default(Level::WARN).with_target(module_path!(), Level::INFO);
    tracing_subscriber::fmt().with_target(false).finish().with(levels).init();
    match run(Options::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(options: Options) -> Result<(), Box<dyn std::error::Error>> {
    // No fallback to ~/.kube/config: a program that deletes volumes should not guess its cluster.
    let config = match options.kubeconfig {
        Some(path) => {
            Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, &Default::default()).await?
        }
        None => Config::incluster().map_err(|error| format!("{error}; outside a pod, give --kubeconfig"))?,
    };
    let (client, kind) = (Client::try_from(config)?, resource::kind());
    tracing::info!(namespace = client.default_namespace(), "watching");
    let clusters = Api::default_namespaced_with(client.clone(), &kind);
    let sets = Api::<StatefulSet>::default_namespaced(client.clone());
    let interval = Duration::from_secs(options.interval);
    let context = Context { client, clusters: clusters.clone(), orrery: options.orrery, interval };
    Controller::new_with(clusters, watcher::Config::default(), kind)
        .owns(sets, watcher::Config::default().labels(manifests::CLUSTER_LABEL))
        .shutdown_on_signal()
        .run(reconcile, |_, _, _| Action::requeue(RETRY_INTERVAL), Arc::new(context))
        .for_each(async |outcome| {
            if let Err(error) = outcome {
                tracing::warn!(error = &error as &dyn std::error::Error);
            }
        })
        .await;
    Ok(())
}
