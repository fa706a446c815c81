//! `orrery cluster`: commands for a running node, found by its data directory or its address; and `leave`, for one that does not run.

use clap::{Args, Subcommand};
use orrery_server::cluster::admin::{Request, Status, ask};
use orrerydb::{Error, Result, SqlState};
use std::path::PathBuf;

/// The verbs of `cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum ClusterVerb {
    /// Form a cluster from this node without waiting for all peers; it changes nothing if there is one
    Init(Target),
    /// Have a running node put its files aside and join as a new one
    Join(Target),
    /// Check the rows and indexes of all databases, and the files of all shards, while the cluster runs
    Check(Target),
    /// Move all shards off a node, and wait until that is done
    Drain {
        node: u16,
        /// Let the node have shards again
        #[arg(long)]
        cancel: bool,
        #[command(flatten)]
        at: Target,
    },
    /// Succeed only if every database and shard keeps a majority without a node
    MayStop {
        /// Which; if not given, the one that is asked
        node: Option<u16>,
        #[command(flatten)]
        at: Target,
    },
    /// Take a node out of the cluster
    Remove {
        node: u16,
        #[command(flatten)]
        at: Target,
    },
    /// Say who leads, who votes, and how far each is
    Status {
        /// As JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        at: Target,
    },
    /// Have another node lead
    Transfer {
        /// Which; if not given, the leader picks one
        node: Option<u16>,
        #[command(flatten)]
        at: Target,
    },
    /// Make the file of a stopped node a plain database again
    Leave {
        /// The database file
        #[arg(value_name = "DB")]
        database: PathBuf,
    },
}

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The data directory of a node that runs on this machine
    #[arg(long, value_name = "DIR", required_unless_present = "host", conflicts_with = "host")]
    data: Option<PathBuf>,
    /// A node's address, as among its peers
    #[arg(long, value_name = "HOST:PORT", requires = "cluster_key")]
    host: Option<String>,
    /// The file with the cluster's secret, for --host
    #[arg(long, value_name = "FILE")]
    cluster_key: Option<PathBuf>,
}

impl Target {
    fn ask(&self, request: Request) -> Result<Status> {
        if let Some((host, key)) = self.host.as_ref().zip(self.cluster_key.as_ref()) {
            return orrery_server::system::command_node(host, key, request).map_err(|error| {
                match error.code() {
                    SqlState::CONNECTION_FAILURE => {
                        error.reworded(|why| format!("no node answers at {host}: {why}")).with_hint(
                            "Give its port among the peers, not that for clients, and the cluster's key.",
                        )
                    }
                    _ => error,
                }
            });
        }
        let data = self.data.clone().unwrap_or_default();
        let answer = ask(&data, request).map_err(|error| {
            Error::new(
                SqlState::CONNECTION_FAILURE,
                format!("no node answers for {}: {error}", data.display()),
            )
            .with_hint("Start it with \"orrery serve --node\", and run this as the same system user.")
        })?;
        answer.map_err(|(code, message)| {
            Error::new(code.as_bytes().try_into().map_or(SqlState::INTERNAL_ERROR, SqlState), message)
        })
    }
}

/// Gives what is to be printed.
pub fn run(verb: &ClusterVerb) -> Result<String> {
    let (at, request) = match verb {
        ClusterVerb::Leave { database } => {
            orrery_server::system::leave_cluster(database, crate::keys::key_for(database)?)?;
            return Ok(format!("{} is a plain database now\n", database.display()));
        }
        ClusterVerb::Check(at) => return check(at),
        ClusterVerb::Drain { node, cancel: false, at } => return drain(*node, at),
        ClusterVerb::Drain { node, cancel: true, at } => (at, Request::Drain { node: *node, is_on: false }),
        ClusterVerb::MayStop { node, at } => (at, Request::MayStop(*node)),
        ClusterVerb::Init(at) => (at, Request::Init),
        ClusterVerb::Join(at) => (at, Request::Join),
        ClusterVerb::Remove { node, at } => (at, Request::Remove(*node)),
        ClusterVerb::Status { at, .. } => (at, Request::Status),
        ClusterVerb::Transfer { node, at } => (at, Request::Transfer(*node)),
    };
    let status = at.ask(request)?;
    Ok(match verb {
        ClusterVerb::Status { json: true, .. } => {
            serde_json::to_string(&status).expect("it has no map") + "\n"
        }
        ClusterVerb::MayStop { node, .. } => format!("node {} may stop\n", node.unwrap_or(status.node)),
        _ => shown(&status),
    })
}

/// Errors: XX001 with the findings.
fn check(at: &Target) -> Result<String> {
    let findings = at.ask(Request::Check)?.findings;
    match findings.is_empty() {
        true => Ok("the check has found nothing wrong\n".to_owned()),
        false => Err(Error::corrupt("the check has found something wrong").with_detail(findings.join("\n"))),
    }
}

fn drain(node: u16, at: &Target) -> Result<String> {
    let mut reported = None;
    while let Some(left @ 1..) = at.ask(Request::Drain { node, is_on: true })?.replicas_left {
        if reported.replace(left) != Some(left) {
            eprintln!("replicas left on node {node}: {left}");
        }
        std::thread::sleep(std::time::Duration::from_millis(250));
    }
    Ok(format!("node {node} has no shards\n"))
}

fn shown(status: &Status) -> String {
    let Status { node, role, term, commit_index, applied_index, .. } = status;
    let stuck = if status.is_stuck { "; its disk refuses" } else { "" };
    let mut text = format!(
        "node {node}: {role}, term {term}, committed {commit_index}, applied {applied_index}{stuck}\n"
    );
    let width = status.members.iter().map(|it| it.address.len()).max().unwrap_or(0);
    for member in &status.members {
        let role = match member.is_voter {
            true if status.leader == Some(member.node) => "leader",
            true => "follower",
            false if member.is_non_voting => "replica",
            false => "learner",
        };
        let flow = member.flow.as_deref();
        let notes = [
            member.zone.as_ref().map(|it| format!("zone {it}")),
            member.is_preferred.then(|| "preferred".to_owned()),
            (!member.is_heard.unwrap_or(flow != Some("probe"))).then(|| "is not heard".to_owned()),
            (flow == Some("snapshot")).then(|| "gets a snapshot".to_owned()),
            member.lag_entries.filter(|it| *it > 0).map(|lag| format!("{lag} entries behind")),
        ];
        let notes = Vec::from_iter(notes.into_iter().flatten()).join("; ");
        text += format!("{:>4}  {:width$}  {role:8}  {notes}", member.node, member.address).trim_end();
        text.push('\n');
    }
    for it in status.databases.iter().skip(1) {
        text += &format!("database {}: {}, voters {:?}\n", it.name, it.role, it.voters);
    }
    let alerts = status.archive.iter().filter_map(|it| it["alerts"].as_array()).flatten();
    for message in alerts.filter_map(|it| it["message"].as_str()) {
        text += &format!("warning: archive: {message}\n");
    }
    status.warnings.iter().fold(text, |text, warning| text + "warning: " + warning + "\n")
}
