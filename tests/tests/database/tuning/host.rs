//! What the monitor does with its host's figures and questions. Only the engine's own interface has those.

use super::{DAY_MICROS, HOUR_MICROS};
use orrery_base::disk::{DiskOp, DiskResult};
use orrery_base::resources::{Capacity, Resources};
use orrery_drivers::{CooperativeDriver, Driver, MemoryDriver};
use orrery_engine::{Alert, AlertKind, Database, DatabaseOptions, Execution, MonitorHost};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// One core, and 1,000 bytes of memory. Time passes only in `pg_sleep`, a minute at once.
struct Machine {
    disk: MemoryDriver,
    now: AtomicU64,
    used_bytes: AtomicU64,
}

impl Driver for Machine {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.disk.perform(op)
    }
    fn now(&self) -> u64 {
        self.now.load(Relaxed)
    }
    fn sleep(&self, _until: u64) {
        self.now.fetch_add(60_000_000, Relaxed);
    }
}

struct Host {
    machine: Arc<Machine>,
    turns: CooperativeDriver,
    db: Database,
}

impl Host {
    fn new() -> Host {
        let machine = Arc::new(Machine {
            disk: MemoryDriver::new(),
            now: (20_000 * DAY_MICROS).into(),
            used_bytes: 0.into(),
        });
        let turns = CooperativeDriver::new(machine.clone());
        let db = turns.run(Database::open(turns.hooks(), DatabaseOptions::default())).unwrap();
        let seen = machine.clone();
        let resources = Box::new(move || Resources {
            disk_bytes: None,
            memory_bytes: Some(Capacity { used: seen.used_bytes.load(Relaxed), limit: 1000 }),
            core_count: Some(1),
        });
        db.set_monitor_host(MonitorHost { resources, has_timer: false });
        turns.adopt(db.housekeeping());
        let host = Host { machine, turns, db };
        host.run("create table one as select 1 as n");
        host
    }

    fn run(&self, sql: &str) {
        let session = self.db.session();
        let execution = self.turns.run(session.execute(&session.prepare(sql).unwrap(), Vec::new())).unwrap();
        let Execution::Rows(mut rows) = execution else { return };
        while let (rest, Some(_)) = self.turns.run(rows.next_batch()).unwrap() {
            rows = rest;
        }
    }

    /// Goes on to the next hour, where a statement wakes the monitor. Returns the hour of the day.
    fn next_hour(&self) -> u64 {
        let hour = self.machine.now() / HOUR_MICROS + 1;
        self.machine.now.store(hour * HOUR_MICROS, Relaxed);
        self.run("show orrery.tuning");
        self.turns.turn();
        hour % 24
    }

    /// So many hours, of which those from 08:00 to 18:00 each have a query of so many seconds.
    fn work(&self, hour_count: u64, seconds: u64) {
        for _ in 0..hour_count {
            if (8..18).contains(&self.next_hour()) {
                self.run(&format!("select pg_sleep({seconds}) from one"));
            }
        }
    }

    fn alert(&self, kind: AlertKind) -> Option<Alert> {
        self.db.firing_alerts(self.machine.now()).into_iter().find(|it| it.kind == kind)
    }

    fn postpones_backup(&self, hour_count_max: u64) -> bool {
        self.db.postpones_backup(self.machine.now(), hour_count_max * HOUR_MICROS)
    }
}

#[test]
fn memory_is_an_alert_by_its_level_or_its_growth() {
    let host = Host::new();
    let with = |bytes| {
        host.machine.used_bytes.store(bytes, Relaxed);
        host.next_hour();
        host.alert(AlertKind::Memory)
            .map(|it| (it.severity(), it.due_at.map(|at| (at - host.machine.now()) / HOUR_MICROS)))
    };
    for bytes in [300, 300, 300, 300, 400] {
        assert_eq!(with(bytes), None);
    }
    with(500);
    assert_eq!(with(600), Some(("critical", Some(4))));
    (0..3).for_each(|_| _ = with(950));
    assert_eq!(with(950), Some(("warning", None)));
    assert_eq!(with(100), None);
}

#[test]
fn replicas_are_advised_if_the_forecast_outgrows_the_cores() {
    let after = |seconds| {
        let host = Host::new();
        host.work(4 * 24, seconds);
        host.alert(AlertKind::Replicas)
    };
    assert_eq!(after(2400), None);
    let alert = after(3420).unwrap();
    assert!((8..18).contains(&(alert.due_at.unwrap() / HOUR_MICROS % 24)), "{alert:?}");
    assert!(alert.advice.contains("Spread them over 2 nodes"), "{alert:?}");
}

#[test]
fn a_backup_waits_for_a_quiet_hour_within_its_limit() {
    let host = Host::new();
    host.run("create table large as select repeat(md5(n::text), 30) from generate_series(1, 20000) n");
    host.run("checkpoint");
    host.work(4 * 24 + 12, 1800);
    assert!(!host.postpones_backup(12), "only auto postpones");
    host.run("alter system set orrery.tuning = auto");
    assert!(!host.postpones_backup(2), "no hour within the limit is quieter");
    let mut hour_count = 0;
    while host.postpones_backup(12) {
        host.work(1, 1800);
        hour_count += 1;
        assert!(hour_count <= 12);
    }
    assert!(hour_count >= 6, "it began at {}:00", 12 + hour_count);
}
