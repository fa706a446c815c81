//! The making of a database is cut off twice, which the seeds seldom do.

use crate::disk::{Disk, DiskFaults};
use crate::simulator::{Pace, Simulator};
use crate::trace::Trace;
use orrery_base::kv::Transaction;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Result, SimHooks, TreeId};
use orrery_store::{Store, TxnOptions};
use std::sync::{Arc, Mutex};

async fn open_and_commit(cx: &Cx) -> Result<()> {
    let options = crate::cluster::Setup::default().store;
    let txn = Store::open(cx, options).await?.begin(TxnOptions::default())?;
    txn.begin_statement()?;
    txn.put(TreeId::FIRST_USER, b"key", b"value")?;
    txn.commit(cx).await.map(drop)
}

/// `None` unless it ends within so many steps.
fn run(sim: &mut Simulator, step_count: u64) -> Option<Result<()>> {
    let slot = Arc::new(Mutex::new(None));
    let into = slot.clone();
    let task = Task::new(SimHooks::shortening(), |cx| async move {
        let outcome = open_and_commit(&cx).await;
        *lock(&into) = Some(outcome);
    });
    sim.spawn("first commit", task);
    (0..step_count).find_map(|_| {
        sim.step();
        lock(&slot).take()
    })
}

#[test]
fn a_database_opens_after_a_kill_in_its_making_and_a_power_cut() {
    for (kill, cut) in (0..20).flat_map(|kill| (0..50).map(move |cut| (kill, cut))) {
        let seed = kill * 100 + cut;
        let mut sim =
            Simulator::new(seed, Disk::new(seed, DiskFaults::default()), Pace::default(), Trace::new(false));
        run(&mut sim, kill);
        sim.kill();
        run(&mut sim, cut);
        sim.crash();
        let outcome = run(&mut sim, 10_000);
        assert!(matches!(outcome, Some(Ok(()))), "killed at step {kill}, cut at {cut}: {outcome:?}");
    }
}
