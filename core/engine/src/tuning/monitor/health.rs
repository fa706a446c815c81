//! Alerts about what is wrong now, and known without reading a page: a failing disk, failing nodes and jobs, and long transactions.

use super::{HOUR_MICROS, SECOND_MICROS};
use crate::state::database::DatabaseState;
use crate::state::monitoring::{Alert, AlertKind};
use crate::state::session::INTERNAL_SESSION_ID;
use crate::tuning::Tuner;
use crate::tuning::own_indexes::span;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_store::sharded::ShardProblem;
use orrery_store::{ClusterStatus, Store};
use std::sync::atomic::Ordering;

/// The ages from which a transaction is a warning, and critical.
const LONG_MICROS: Micros = HOUR_MICROS / 6;
const TOO_LONG_MICROS: Micros = 6 * HOUR_MICROS;
/// A node needs this long after its start to hear from the others.
const START_MICROS: Micros = 30 * SECOND_MICROS;

impl Tuner {
    pub(in crate::tuning) fn check_health(&self, db: &DatabaseState, now: Micros) {
        let status = db.store.member().map(|it| it.status());
        let mut found = long_transactions(db, now);
        found.extend(failing_disk(&db.store, status.as_ref()));
        found.extend(failing_jobs(db, now));
        if let Some(status) = status.filter(|_| now.abs_diff(db.opened) >= START_MICROS) {
            found.extend(failing_nodes(&status));
            found.extend(db.store.shard_problems().iter().map(shard_alert));
        }
        self.update_alerts(
            &[AlertKind::Disk, AlertKind::Node, AlertKind::LongTransaction, AlertKind::Job],
            found,
            now,
        );
    }
}

/// A job that has not run for an hour is no longer due, so it could never resolve its alert.
fn failing_jobs(db: &DatabaseState, now: Micros) -> impl Iterator<Item = Alert> {
    const FAILURE_STREAK_MIN: u32 = 3;
    db.jobs().into_iter().filter_map(move |(job, status)| {
        let failure = status.current_failure().filter(|failure| {
            status.failure_streak >= FAILURE_STREAK_MIN && now.abs_diff(failure.time) < HOUR_MICROS
        })?;
        let message = format!(
            "it has failed {} times in a row, last with {}",
            status.failure_streak,
            failure.error.code()
        );
        Some(Alert::new(AlertKind::Job, db.describe_job(job), message, "Read its last_error in orrery.jobs."))
    })
}

fn failing_disk(store: &Store, status: Option<&ClusterStatus>) -> Option<Alert> {
    const REPLACE: &str =
        "Read the kernel's log and the disk's SMART data, and replace the disk if they show errors.";
    let alert = |is_critical, message: &str, advice: &str| {
        Some(Alert {
            is_critical,
            ..Alert::new(AlertKind::Disk, "disk", message, format!("{advice} {REPLACE}"))
        })
    };
    if store.is_poisoned() {
        return alert(
            true,
            "a write or a sync has failed, so the database takes no more writes",
            "Open the database again.",
        );
    }
    if store.has_damaged_page() {
        return alert(
            true,
            "a page has failed its checksum",
            "Run orrery check, and restore a backup if it finds damage.",
        );
    }
    if status.is_some_and(|it| it.is_stalled || it.is_stuck) {
        return alert(true, "writes to the log fail or do not end", "Check the free space.");
    }
    if let Some(Err(error)) = store.checkpoint_records().pop().map(|it| it.outcome) {
        return alert(
            true,
            &format!("the last checkpoint failed: {}", error.message()),
            "Check the free space.",
        );
    }
    let count = status.map(|it| it.repaired_page_count).filter(|it| *it > 0)?;
    alert(false, &format!("{count} damaged pages were repaired from other nodes"), "No data was lost.")
}

fn failing_nodes(status: &ClusterStatus) -> Vec<Alert> {
    let alert = |number: &dyn std::fmt::Display, is_critical, message: String, advice: &str| Alert {
        is_critical,
        ..Alert::new(AlertKind::Node, format!("node {number}"), message, advice)
    };
    if status.has_diverged {
        let advice = "Remove it from the cluster, and add it again with an empty directory.";
        return vec![alert(
            &status.number,
            true,
            "its log differs from the leader's, so it has halted".into(),
            advice,
        )];
    }
    if status.leader.is_none() {
        let advice = "Run orrery cluster status: a majority of the voters must be up and reach each other.";
        return vec![alert(&status.number, true, "it knows no leader".into(), advice)];
    }
    let voters = || status.members.iter().filter(|it| it.is_voter);
    let has_no_spare = voters().filter(|it| it.is_heard).count() <= voters().count() / 2 + 1;
    let silent = status.members.iter().filter(|it| !it.is_heard && it.number != status.number);
    let alerts = silent.map(|it| {
        let is_critical = it.is_voter && has_no_spare;
        let risk = if is_critical { "; one more failure stops all writes" } else { "" };
        let message = format!("{} does not answer the leader{risk}", it.address);
        alert(
            &it.number,
            is_critical,
            message,
            "Restart it or repair its network. If it is lost, remove it and add another node.",
        )
    });
    alerts.collect()
}

fn shard_alert(problem: &ShardProblem) -> Alert {
    match problem {
        ShardProblem::CatchingUp => Alert::new(
            AlertKind::Node,
            "shards",
            problem.to_string(),
            "Stop no other node until it has them.",
        ),
        ShardProblem::DiskRefuses { shard } => Alert {
            is_critical: true,
            ..Alert::new(
                AlertKind::Disk,
                format!("shard {shard}"),
                problem.to_string(),
                "Check the free space.",
            )
        },
        ShardProblem::NoMajority { shard, missing } => unavailable_shard(*shard, missing),
    }
}

fn unavailable_shard(id: u64, missing: &[u16]) -> Alert {
    let message =
        format!("it has no majority without the nodes {missing:?}, so statements that need it fail");
    let advice = "Restart those nodes or repair their network. If their disks are lost, \
        run ALTER SYSTEM RECOVER SHARD. orrery.shards lists its tables.";
    Alert { is_critical: true, ..Alert::new(AlertKind::Node, format!("shard {id}"), message, advice) }
}

fn long_transactions(db: &DatabaseState, now: Micros) -> Vec<Alert> {
    let alert = |subject: String, since: Micros, state: &str, advice: &str| {
        let age = Some(now.saturating_sub(since)).filter(|it| *it >= LONG_MICROS)?;
        let message = format!(
            "its transaction began {} ago and is {state}; it holds its locks",
            span(age / SECOND_MICROS)
        );
        Some(Alert {
            is_critical: age >= TOO_LONG_MICROS,
            ..Alert::new(AlertKind::LongTransaction, subject, message, advice)
        })
    };
    let mut found = Vec::new();
    for session in db.sessions.list().iter().filter(|it| it.id != INTERNAL_SESSION_ID) {
        let latest = lock(&session.latest);
        let is_running = latest.run.strong_count() > 0;
        let since = match latest.block {
            Some(false) => latest.block_begun.max(session.since.load(Ordering::Relaxed)),
            None if is_running => latest.begun,
            _ => continue,
        };
        let advice = "End it in the application, or end the session. idle_in_transaction_session_timeout and statement_timeout prevent this.";
        let long = alert(
            format!("session {}", session.id),
            since,
            if is_running { "running" } else { "idle" },
            advice,
        );
        let statement = || db.is_served().then(|| format!("SELECT pg_terminate_backend({})", session.id));
        found.extend(long.map(|it| Alert { statement: statement(), ..it }));
    }
    for prepared in db.store.prepared_transactions() {
        let advice = "Ask its coordinator for the outcome, and run COMMIT PREPARED or ROLLBACK PREPARED.";
        found.extend(alert(
            format!("prepared transaction {}", prepared.name),
            prepared.prepared_at,
            "prepared",
            advice,
        ));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_store::MemberStatus;

    /// Node 1 leads. A member is `v` or `l` for a voter or a learner, in capitals if it is heard.
    fn status(members: &str) -> ClusterStatus {
        let member = |(number, kind): (u16, char)| MemberStatus {
            number,
            address: format!("db{number}"),
            is_voter: kind.eq_ignore_ascii_case(&'v'),
            placement: Default::default(),
            is_heard: kind.is_uppercase(),
            is_fit: kind.is_uppercase(),
            published: None,
            progress: None,
        };
        ClusterStatus {
            number: 1,
            cluster: 1,
            role: "leader",
            term: 1,
            leader: Some(1),
            leader_change_count: 0,
            last_index: 0,
            durable_index: 0,
            commit_index: 0,
            applied_index: 0,
            published: Default::default(),
            is_stuck: false,
            is_stalled: false,
            has_diverged: false,
            is_repairing: false,
            repaired_page_count: 0,
            is_changing: false,
            members: (1..).zip(members.chars()).map(member).collect(),
        }
    }

    #[test]
    fn a_silent_node_is_critical_if_the_quorum_has_no_spare() {
        let check = |status: ClusterStatus, expected: &[&str]| {
            let found =
                failing_nodes(&status).into_iter().map(|it| format!("{} {}", it.subject, it.severity()));
            assert_eq!(Vec::from_iter(found), expected);
        };
        check(status("VVV"), &[]);
        check(status("VVv"), &["node 3 critical"]);
        check(status("VVVVv"), &["node 5 warning"]);
        check(status("VvVVv"), &["node 2 critical", "node 5 critical"]);
        check(status("VVvLl"), &["node 3 critical", "node 5 warning"]);
        check(ClusterStatus { leader: None, ..status("Vvv") }, &["node 1 critical"]);
        check(ClusterStatus { has_diverged: true, ..status("VVV") }, &["node 1 critical"]);
    }
}
