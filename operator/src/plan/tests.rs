//! Decisions on made-up clusters.

use super::Step::*;
use super::*;
use crate::observed::{Database, Member, Pod, Shard};
use crate::resource::Autoscaling;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

const LEADER: NodeNumber = 2;

struct Case {
    spec: Spec,
    status: Status,
    seen: Observed,
}

impl Case {
    /// Healthy, with one shard on the three highest nodes.
    fn new(size: NodeNumber, target_size: NodeNumber) -> Case {
        let member = |node| Member { node, is_voter: true, is_heard: true, lag_entries: Some(5) };
        let report = |node| Report {
            node,
            role: if node == LEADER { "leader" } else { "follower" }.into(),
            term: 2,
            members: (1..=size).map(member).collect(),
            databases: vec![Database { name: "shop".into(), voters: (1..=size).collect() }],
            archive: None,
        };
        let pod = Pod { is_running: true, ready_seconds: Some(30), ..Pod::default() };
        let shard = Shard { replicas: (size - 2..=size).collect(), leader: Some(3), ..Shard::default() };
        Case {
            spec: Spec { size: target_size, min_ready_seconds: 30, ..Spec::default() },
            status: Status { size, target_size, ..Status::default() },
            seen: Observed {
                pods: (1..=size).map(|it| (it, pod.clone())).collect(),
                claims: (1..=size).collect(),
                reports: (1..=size).map(|it| (it, report(it))).collect(),
                shards: Ok(vec![shard]),
            },
        }
    }

    fn pod(&mut self, node: NodeNumber) -> &mut Pod {
        self.seen.pods.get_mut(&node).unwrap()
    }

    fn leader(&mut self) -> &mut Report {
        self.seen.reports.get_mut(&LEADER).unwrap()
    }

    fn shard(&mut self) -> &mut Shard {
        &mut self.seen.shards.as_mut().unwrap()[0]
    }

    fn step(&mut self) -> Step {
        let step = next_step(&self.spec, &self.status, &self.seen);
        self.status.record(&step, Timestamp::UNIX_EPOCH);
        step
    }

    #[track_caller]
    fn waits(&mut self, cause: &str) {
        let step = self.step();
        assert!(matches!(&step, Wait(why) if why.contains(cause)), "{step:?}, not {cause}");
    }
}

#[test]
fn followers_are_upgraded_first_and_one_at_a_time() {
    let mut case = Case::new(3, 3);
    (1..=3).for_each(|it| case.pod(it).is_outdated = true);
    for node in [3, 1, LEADER] {
        assert_eq!(case.step(), Restart(node));
        case.pod(node).is_terminating = true;
        case.waits("stopping");
        *case.pod(node) = Pod { is_running: true, ..Pod::default() };
        case.waits("not ready");
        case.pod(node).ready_seconds = Some(30);
    }
    assert_eq!(case.step(), Done);
}

#[test]
fn any_fault_elsewhere_holds_back_each_disruption() {
    type Fault = fn(&mut Case);
    let faults: [(&str, Fault); 13] = [
        ("not ready", |it| drop(it.seen.pods.remove(&1))),
        ("not ready", |it| it.pod(1).is_terminating = true),
        ("minReadySeconds", |it| it.pod(1).ready_seconds = Some(29)),
        ("does not answer", |it| drop(it.seen.reports.remove(&1))),
        ("as the leader", |it| it.leader().role = "candidate".into()),
        ("not a member", |it| it.leader().members.retain(|it| it.node != 1)),
        ("not heard", |it| it.leader().members[0].is_heard = false),
        ("catching up", |it| it.leader().members[0].is_voter = false),
        ("catching up", |it| it.leader().members[0].lag_entries = Some(5000)),
        ("all databases", |it| it.leader().databases[0].voters.retain(|it| *it != 1)),
        ("has no leader", |it| it.shard().leader = None),
        ("is changing", |it| it.shard().is_changing = true),
        ("unreadable", |it| it.seen.shards = Err("unreadable".into())),
    ];
    for (cause, fault) in faults {
        for (target_size, leaving, step) in
            [(4, None, Restart(4)), (3, None, BeginLeaving(4)), (3, Some(4), Remove(4))]
        {
            let mut case = Case::new(4, target_size);
            case.pod(4).is_outdated = true;
            case.shard().replicas = vec![1, 2, 3];
            case.status.leaving = leaving;
            assert_eq!(next_step(&case.spec, &case.status, &case.seen), step);
            fault(&mut case);
            case.waits(cause);
        }
    }
}

#[test]
fn a_cluster_is_ready_while_shards_move_but_not_while_one_is_down() {
    let mut case = Case::new(3, 3);
    case.shard().is_changing = true;
    assert_eq!(case.step(), Done);
    case.shard().leader = None;
    case.waits("has no leader");
}

#[test]
fn a_pod_that_a_bad_template_broke_is_replaced_first() {
    let mut case = Case::new(4, 3);
    (1..=4).for_each(|it| case.pod(it).is_outdated = true);
    case.pod(1).ready_seconds = None;
    assert_eq!(case.step(), Restart(1));
    case.seen.reports.clear();
    case.waits("leader");
    case.pod(1).is_running = false;
    assert_eq!(case.step(), Restart(1));
    case.spec.paused = true;
    assert_eq!(case.step(), Paused);
}

#[test]
fn a_removed_node_loses_its_pod_and_volume_before_it_returns() {
    let mut case = Case::new(4, 3);
    assert_eq!([case.step(), case.step(), case.step()], [BeginLeaving(4), Drain(4), Drain(4)]);
    case.shard().replicas = vec![1, 2, 3];
    assert_eq!(case.step(), Remove(4));
    case.leader().members.pop();
    case.status.target_size = 5;
    case.waits("still votes");
    case.leader().databases[0].voters.pop();
    assert_eq!(case.step(), DropPod(4));
    case.waits("stopping");
    case.seen.pods.remove(&4);
    assert_eq!(case.step(), DeleteClaim(4));
    case.seen.claims.remove(&4);
    assert_eq!(case.step(), Add(4));
    case.waits("node 4 is joining");
}

#[test]
fn the_leader_is_removed_like_any_node() {
    let mut case = Case::new(4, 3);
    case.leader().node = 4;
    case.shard().replicas = vec![1, 2, 3];
    assert_eq!([case.step(), case.step()], [BeginLeaving(4), Remove(4)]);
}

#[test]
fn a_drain_is_cancelled_if_the_node_is_wanted_again() {
    let mut case = Case::new(4, 3);
    assert_eq!(case.step(), BeginLeaving(4));
    case.status.target_size = 4;
    assert_eq!([case.step(), case.step()], [CancelLeaving(4), Done]);
}

#[test]
fn a_node_that_never_started_can_be_taken_back() {
    let mut case = Case::new(3, 4);
    assert_eq!(case.step(), Add(4));
    case.status.target_size = 3;
    assert_eq!([case.step(), case.step(), case.step()], [BeginLeaving(4), DropPod(4), Done]);
}

#[test]
fn a_member_keeps_its_volume_whatever_the_status_or_a_stale_leader_says() {
    let mut case = Case::new(4, 3);
    case.status.size = 3;
    case.seen.pods.remove(&4);
    case.seen.reports.insert(3, Report { node: 3, term: 1, ..Case::new(3, 3).leader().clone() });
    assert_eq!(case.step(), Add(4));
}

#[test]
fn a_backup_needs_a_writer_all_bases_and_no_alert() {
    let check = |state: &str, name: &str, alerts| {
        let mut case = Case::new(3, 3);
        let archive =
            json!({ "state": state, "alerts": alerts, "databases": [{ "name": name, "base": "noon" }] });
        case.leader().archive = serde_json::from_value(archive).unwrap();
        health::check_backup(&case.seen).map(String::from)
    };
    assert_eq!(check("writing", "shop", json!([])), Ok("noon".into()));
    assert_eq!(check("writing", "shop", json!([{ "message": "full" }])), Err("full".into()));
    assert_eq!(check("writing", "other", json!([])), Err("database shop has no base backup yet".into()));
    assert_eq!(check("standby", "shop", json!([])), Err("no node writes the archive".into()));
}

#[test]
fn the_size_follows_the_forecast_within_its_bounds() {
    let target = |size, target_size, forecasts: &[&[f64]], now| {
        let Case { mut spec, mut status, .. } = Case::new(size, target_size);
        spec.autoscaling = Some(Autoscaling {
            min_size: 4,
            max_size: 8,
            active_statements_per_node: 2.0,
            horizon_hours: 2,
            scale_down_delay_seconds: 100,
        });
        status.last_scale_time = Some(Time(Timestamp::UNIX_EPOCH));
        size::target(&spec, &status, &Vec::from_iter(forecasts.iter().map(|it| it.to_vec())), now)
    };
    let idle: &[f64] = &[0.0];
    assert_eq!([3, 6, 9].map(|it| target(it, it, &[], 100)), [4, 6, 8], "only the bounds without a forecast");
    assert_eq!(
        target(4, 4, &[&[9.0, 1.0, 99.0], &[1.0, 9.5]], 0),
        6,
        "the peak of the sum, within the horizon"
    );
    assert_eq!(target(4, 4, &[&[1e30]], 0), 8);
    assert_eq!(target(4, 4, &[idle; 4], 100), 4);
    assert_eq!(target(6, 6, &[idle; 6], 100), 5, "one node at a time");
    assert_eq!(target(6, 5, &[idle; 5], 100), 5, "the last one is still leaving");
    assert_eq!(target(6, 6, &[idle; 6], 99), 6, "too soon");
    assert_eq!(target(5, 5, &[idle, idle, idle, idle, &[]], 100), 5, "one node's load is unknown");
    assert_eq!([1.4, 1.5].map(|it| target(5, 5, &[&[it][..]; 5], 100)), [4, 5], "the margin");
}
