//! Routes for load balancers and supervisors. They take no token, so they name nothing.

use super::answer::document;
use crate::server::Server;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use orrery_store::sharded::ShardProblem;
use serde_json::json;
use std::sync::atomic::Ordering;

/// A node that has more committed entries to apply would keep its clients waiting.
const UNAPPLIED_ENTRIES_MAX: u64 = 10_000;

/// Says what is wrong.
pub(super) type Check = fn(&Server) -> Option<&'static str>;

pub(super) fn answer(server: &Server, check: Check) -> Response {
    let (code, word) =
        check(server).map_or((StatusCode::OK, "ok"), |it| (StatusCode::SERVICE_UNAVAILABLE, it));
    (code, document(&json!({ "status": word }))).into_response()
}

/// A leader that is about to stop still takes writes, and no other node would take its place.
pub(super) fn no_leader(server: &Server) -> Option<&'static str> {
    unwell(server).or((!leads(server)).then_some("not the leader"))
}

pub(super) fn no_replica(server: &Server) -> Option<&'static str> {
    unready(server).or(leads(server).then_some("not a replica"))
}

fn leads(server: &Server) -> bool {
    match &server.cluster {
        Some(node) => node.member().is_some_and(|it| it.is_leading()),
        None => server.databases.all().iter().all(|it| it.is_writable()),
    }
}

pub(super) fn unready(server: &Server) -> Option<&'static str> {
    let is_leaving = server.cluster.as_ref().is_some_and(|it| it.is_leaving.load(Ordering::SeqCst));
    is_leaving.then_some("stopping").or_else(|| unwell(server)).or_else(|| lacks_shards(server))
}

fn unwell(server: &Server) -> Option<&'static str> {
    if server.is_stopping.load(Ordering::SeqCst) {
        return Some("stopping");
    }
    if server.databases.all().iter().any(|it| it.engine.store().is_poisoned()) {
        return Some("a database takes no writes");
    }
    let node = server.cluster.as_ref()?;
    let Some(first) =
        node.member().map(|it| it.status()).filter(|it| it.leader.is_some() || it.role == "removed")
    else {
        return Some("no leader");
    };

    let groups = node.groups();
    match () {
        () if matches!(first.role, "joining" | "removed") => Some("not a member"),
        () if groups.iter().any(|it| it.has_diverged.load(Ordering::SeqCst)) => Some("diverged"),
        () if groups.iter().filter_map(|it| it.member()).any(|it| it.status().is_stuck) => {
            Some("the disk takes no writes")
        }
        () if node.missing_copies().iter().any(|it| it.0 == node.number) => Some("catching up"),
        () if first.commit_index > first.applied_index + UNAPPLIED_ENTRIES_MAX => Some("catching up"),
        () => None,
    }
}

/// A shard without a majority is no reason: no other node could serve it either.
fn lacks_shards(server: &Server) -> Option<&'static str> {
    let mut problems =
        server.databases.all().into_iter().flat_map(|database| database.engine.store().shard_problems());
    problems.find_map(|problem| match problem {
        ShardProblem::CatchingUp => Some("catching up"),
        ShardProblem::DiskRefuses { .. } => Some("the disk takes no writes"),
        ShardProblem::NoMajority { .. } => None,
    })
}
