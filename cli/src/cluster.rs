//! `orrery cluster`: commands for a node that runs on this machine, found by its data directory; and `leave`, for one that does not run.

use clap::{Args, Subcommand};
use orrery_server::cluster::admin::{Request, Status, ask};
use orrerydb::{Error, Result, SqlState};
use std::path::PathBuf;

/// The verbs of `cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum ClusterVerb {
    /// Make a running node the first of a new cluster, with the data that it has; the others then join by themselves
    Init(Directory),
    /// Have a running node put its files aside and join as a new one
    Join(Directory),
    /// Take a node out of the cluster; to be run at the leader
    Remove {
        node: u16,
        #[command(flatten)]
        at: Directory,
    },
    /// Say who leads, who votes, and how far each is
    Status {
        /// As JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        at: Directory,
    },
    /// Have another node lead
    Transfer {
        /// Which; if not given, the leader picks one
        node: Option<u16>,
        #[command(flatten)]
        at: Directory,
    },
    /// Make the file of a stopped node a plain database again
    Leave {
        /// The database file
        #[arg(value_name = "DB")]
        database: PathBuf,
    },
}

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct Directory {
    /// The data directory of a node that runs on this machine
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

/// Gives what is to be printed.
pub fn run(verb: &ClusterVerb) -> Result<String> {
    let (at, request) = match verb {
        ClusterVerb::Leave { database } => {
            orrery_server::system::leave_cluster(database)?;
            return Ok(format!("{} is a plain database now\n", database.display()));
        }
        ClusterVerb::Init(at) => (at, Request::Init),
        ClusterVerb::Join(at) => (at, Request::Join),
        ClusterVerb::Remove { node, at } => (at, Request::Remove(*node)),
        ClusterVerb::Status { at, .. } => (at, Request::Status),
        ClusterVerb::Transfer { node, at } => (at, Request::Transfer(*node)),
    };
    let answer = ask(&at.data, request).map_err(|error| {
        Error::new(
            SqlState::CONNECTION_FAILURE,
            format!("no node answers for {}: {error}", at.data.display()),
        )
        .with_hint("Start it with \"orrery serve --node\", and run this as the same system user.")
    })?;
    let status = answer.map_err(|(code, message)| {
        Error::new(code.as_bytes().try_into().map_or(SqlState::INTERNAL_ERROR, SqlState), message)
    })?;
    Ok(match verb {
        ClusterVerb::Status { json: true, .. } => {
            serde_json::to_string(&status).expect("it has no map") + "\n"
        }
        _ => shown(&status),
    })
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
            false => "learner",
        };
        let progress = match (member.lag_entries, member.flow.as_deref()) {
            (_, Some("snapshot")) => "  gets a snapshot".to_owned(),
            (Some(lag), Some("probe")) => format!("  is not heard; {lag} entries behind"),
            (Some(lag @ 1..), _) => format!("  {lag} entries behind"),
            _ => String::new(),
        };
        text += format!("{:>4}  {:width$}  {role:8}{progress}", member.node, member.address).trim_end();
        text.push('\n');
    }
    text
}
