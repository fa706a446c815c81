//! What a replicated commit costs, and how long a failover takes, in virtual time.

use super::clients::Errand;
use super::*;
use crate::injure::Injury;

/// A whole cluster without clients, and its leader.
fn quiet(seed: u64, delay_micros: Micros, disk_micros_max: Micros) -> (Cluster, usize) {
    let setup = Setup {
        pace: Pace { disk_micros_max, slow_per_mille: 0, poll_micros_max: 0, subtask_per_mille: 0 },
        weather: Weather { delay_micros: delay_micros..delay_micros + 1, ..Weather::FAIR },
        store: StoreOptions { log_segment_first_bytes: 4 << 20, ..StoreOptions::default() },
        client_micros_max: 0,
        ..Setup::default()
    };
    let mut cluster = Cluster::new(seed, setup, SimHooks::simulated(seed, 0, None), false);
    cluster.advance(5_000_000).unwrap();
    assert!(cluster.is_whole(), "{:?}", cluster.statuses());
    let leader = cluster.leader().unwrap();
    (cluster, leader)
}

/// To a tenth of a millisecond.
fn commit_micros(cluster: &mut Cluster, leader: usize) -> Micros {
    let (begun, count) = (cluster.now(), cluster.commit_counts().0);
    cluster.send_client(leader, Errand::Write { is_large: false });
    while cluster.commit_counts().0 == count {
        cluster.advance(100).unwrap();
    }
    let took = cluster.now() - begun;
    cluster.advance(100_000).unwrap();
    took
}

#[test]
fn a_commit_takes_one_round_trip_and_one_sync_on_each_node() {
    let (mut cluster, leader) = quiet(1, 10_000, 0);
    commit_micros(&mut cluster, leader);
    let syncs = |cluster: &Cluster| {
        cluster.machines.iter().map(|it| it.store().unwrap().stats().sync_count).collect::<Vec<_>>()
    };
    let before = syncs(&cluster);
    assert_eq!([(); 20].map(|()| commit_micros(&mut cluster, leader)), [20_000; 20]);
    assert_eq!(syncs(&cluster), before.iter().map(|it| it + 20).collect::<Vec<_>>());
}

/// A write and a sync take up to 10 ms each. One node's after another's, half of the commits would take more than 20.
#[test]
fn the_syncs_of_a_commit_run_side_by_side() {
    let (mut cluster, leader) = quiet(2, 0, 10_000);
    let mut times = [(); 40].map(|()| commit_micros(&mut cluster, leader));
    times.sort_unstable();
    assert!(times[20] > 5_000 && times[36] <= 20_000, "{times:?}");
}

#[test]
fn another_leads_soon_after_the_leader_is_killed() {
    let failover = |seed| {
        let mut cluster = Cluster::new(seed, Setup::default(), SimHooks::simulated(seed, 0, None), false);
        cluster.advance(3_000_000).unwrap();
        cluster.kill(cluster.leader().unwrap());
        let (begun, count) = (cluster.now(), cluster.commit_counts().0);
        while cluster.commit_counts().0 == count {
            cluster.advance(10_000).unwrap();
        }
        let took = cluster.now() - begun;
        cluster.heal_and_judge().unwrap();
        took
    };
    let mut times: Vec<Micros> = (0..21).map(failover).collect();
    times.sort_unstable();
    assert!(times[10] < 1_000_000 && times[20] < 3_000_000, "{times:?}");
}

#[test]
fn a_removed_node_stays_out_though_it_runs_and_restarts() {
    let (mut cluster, leader) = quiet(3, 200, 100);
    let (gone, member) = ((leader + 1) % 3, cluster.machines[leader].member().unwrap());
    cluster.spawn(leader, "remove", move |_| async move { member.remove(gone as u16 + 1).await.unwrap() });
    for _ in 0..2 {
        cluster.advance(5_000_000).unwrap();
        let statuses = cluster.statuses();
        assert_eq!(
            statuses[leader].as_ref().map(|it| (it.role, it.members.len())),
            Some(("leader", 2)),
            "{statuses:?}"
        );
        assert_eq!(statuses[gone].as_ref().map(|it| it.role), Some("removed"));
        cluster.kill(gone);
        cluster.start(gone);
    }
}

#[test]
fn a_late_request_to_join_does_no_harm_whenever_it_comes() {
    for millis in (0..900).step_by(60) {
        let (mut cluster, leader) = quiet(5, 10_000, 10_000);
        let place = (leader + 1) % 3;
        cluster.replace_disk(place);
        cluster.start(place);
        let request = loop {
            cluster.advance(1_000).unwrap();
            if let Some((_, packet)) = cluster.packets().find(|it| it.1.kind == "join") {
                break Envelope::decode(&packet.bytes).unwrap();
            }
        };
        cluster.replace_disk(place);
        cluster.start(place);
        cluster.advance(millis * 1000).unwrap();
        cluster.machines[leader].member().unwrap().deliver(request);
        assert_eq!(cluster.heal_and_judge(), Ok(()), "after {millis} ms");
    }
}

#[test]
fn damaged_pages_are_repaired_by_a_node_that_keeps_its_files() {
    for seed in 0..12 {
        let store = StoreOptions { history_micros: seed % 2 * 60_000_000, ..Setup::default().store };
        let setup = Setup { store, client_micros_max: 10_000, ..Setup::default() };
        let mut cluster = Cluster::new(seed, setup, SimHooks::simulated(seed, 0, None), false);
        cluster.advance(3_000_000).unwrap();
        let place = (cluster.leader().unwrap() + seed as usize) % 3;
        lock(&cluster.ledger).may_rot = true;
        cluster.machines[place].is_injured = true;
        for _ in 0..20 {
            Injury::DataBit.while_running(&mut cluster.machines[place].sim.disk, &mut cluster.rng);
        }
        let store = cluster.machines[place].store().unwrap().clone();
        cluster.spawn(place, "check", |cx| async move { drop(store.check(&cx, &mut drop).await) });
        cluster.advance(2_000_000).unwrap();
        cluster.heal_and_judge().unwrap();
        assert_eq!(cluster.machines[place].life, 0, "seed {seed}");
        assert!(cluster.statuses()[place].as_ref().unwrap().repaired_page_count > 0, "seed {seed}");
    }
}

/// Those of a cluster that is being founded, so snapshots and changes of members too.
#[test]
fn changed_messages_are_read_or_refused() {
    let mut cluster = Cluster::new(4, Setup::default(), SimHooks::simulated(4, 0, None), false);
    let (mut rng, mut read_count, mut refused_count) = (Rng::new(4), 0, 0);
    while cluster.now() < 1_500_000 {
        cluster.advance(100).unwrap();
        for (_, packet) in cluster.packets().flat_map(|it| [it; 20]) {
            let mut bytes = packet.bytes.to_vec();
            let at = rng.below(bytes.len().min(80) as u64) as usize;
            match rng.below(3) {
                0 => bytes.truncate(at),
                1 => bytes[at] = rng.next_u64() as u8,
                _ => drop(bytes.splice(at..at, [0xff; 8])),
            }
            let Some(envelope) = Envelope::decode(&bytes) else {
                refused_count += 1;
                continue;
            };
            let mut again = Vec::new();
            envelope.encode(&mut again);
            assert!(again.len() <= bytes.len() && Envelope::decode(&again).is_some());
            read_count += 1;
        }
    }
    assert!(read_count > 1000 && refused_count > 1000, "{read_count} {refused_count}");
}

#[test]
fn accidents_do_no_harm_and_their_checkers_catch_injected_bugs() {
    use orrery_base::sim_hooks::InjectedBug::*;
    let outcome = |accident, seed, bug| {
        let store = StoreOptions { history_micros: 60_000_000, ..Setup::default().store };
        let mut cluster =
            Cluster::new(seed, Setup { store, ..Setup::default() }, SimHooks::simulated(seed, 0, bug), false);
        cluster.advance(3_000_000).and_then(|()| cluster.have(accident))
    };
    let bugs =
        [ReplicaIgnoresLogHash, ReplicaTrustsAnyClock, ReplicaLeadsWhileStalled, ReplicaRemovesUnchecked];
    for (place, accident) in super::accidents::ACCIDENTS.into_iter().enumerate() {
        (0..4).for_each(|seed| {
            assert_eq!(outcome(accident, seed, None), Ok(()), "accident {place}, seed {seed}")
        });
        assert!(
            bugs.get(place).is_none_or(|bug| (0..4).any(|seed| outcome(accident, seed, Some(*bug)).is_err())),
            "accident {place}"
        );
    }
}

/// 5 Mbit/s, and 100 ms each way.
#[test]
fn large_commits_and_snapshots_cross_slow_links_without_an_election() {
    let (mut cluster, leader) = quiet(6, 100_000, 100);
    cluster.network.bytes_per_second = Some(625_000);
    let term = |cluster: &Cluster| cluster.statuses()[leader].as_ref().map(|it| (it.role, it.term));
    let before = term(&cluster);
    (0..10).for_each(|_| cluster.send_client(leader, Errand::Write { is_large: true }));
    cluster.advance(20_000_000).unwrap();
    cluster.replace_disk((leader + 1) % 3);
    cluster.start((leader + 1) % 3);
    cluster.advance(10_000_000).unwrap();
    assert_eq!((cluster.commit_counts().0, cluster.is_whole(), term(&cluster)), (10, true, before));
}

#[test]
fn a_writer_of_a_past_term_gets_no_new_snapshot() {
    use orrery_base::kv::{Isolation, Transaction};
    let (mut cluster, leader) = quiet(4, 200, 100);
    let (store, member) =
        (cluster.machines[leader].store().unwrap(), cluster.machines[leader].member().unwrap());
    let options = orrery_store::TxnOptions { isolation: Isolation::ReadCommitted, read_only: false };
    let [reader, writer] = [(); 2].map(|()| store.begin(options).unwrap());
    writer.put(orrery_base::TreeId(5000), b"key", b"value").unwrap();
    writer.begin_statement().unwrap();
    cluster.spawn(leader, "transfer", move |_| async move { drop(member.transfer(None).await) });
    cluster.advance(5_000_000).unwrap();
    reader.begin_statement().unwrap();
    assert_eq!(writer.begin_statement().unwrap_err().code(), orrery_base::SqlState::SERIALIZATION_FAILURE);
}
