//! All of the crate at commit ec3c1699, except items that are hidden from its documentation. It is never
//! edited: if it fails, so do users' programs.

use orrerydb::{Connection, Isolation, Result, SqlState};
use orrerydb_testing::{Failure, Fault, Replay, Summary, Table, Test, sleep};
use std::time::Duration;

fn counter<'a>() -> Test<'a> {
    Test::new(|con| con.run("create table t as select 0 as n"))
}

fn read(con: &mut Connection) -> Result<i32> {
    con.query("table t", &[])?.next().unwrap()?.get(0)
}

fn increment(con: &mut Connection) -> Result<()> {
    con.transaction(|txn| {
        let next = read(txn)? + 1;
        txn.run(&format!("update t set n = {next}"))
    })
}

#[test]
fn a_simulation_that_passes() {
    let Summary { seeds, statements, faults, .. } = counter()
        .client("divider", |con| {
            sleep(Duration::from_secs(3600));
            con.run("select 1 / n from t")
        })
        .invariant(|con| con.show("transaction_isolation").map(|level| assert_eq!(level, "serializable")))
        .faults(&[Fault::Crash, Fault::UnknownCommit, Fault::Conflict, Fault::DiskFull, Fault::Failover])
        .max_faults(0)
        .max_statements(50)
        .seed(7)
        .isolation(Isolation::Serializable)
        .tolerate(SqlState::DIVISION_BY_ZERO)
        .check_determinism(false)
        .check();
    assert_eq!((seeds, statements, faults), (1_u64, 1_usize, 0_usize));
}

#[test]
fn a_simulation_that_fails_and_its_replay() -> Result<()> {
    let test = counter().client("a", increment).client("b", increment).seeds(100);
    let failure = test.invariant(|con| read(con).map(|count| assert_eq!(count, 2))).run().unwrap_err();
    let Failure { seed, anomaly, clients, statements, faults, trace_hash, report, file, .. } =
        *failure.clone();
    assert_eq!((anomaly, clients, statements, faults), (Some("lost update"), 2, 8, 0));
    assert_eq!((failure as Box<dyn std::error::Error>).to_string(), report);

    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/frozen_ec3c169.replay");
    std::fs::write(path, &file).unwrap();
    let replay = Replay::open(path)?;
    assert_eq!(replay.to_string(), Replay::from_bytes(file.as_bytes())?.to_string());
    assert_eq!((replay.seed, &replay.trace_hash, &replay.recorded_hash), (seed, &trace_hash, &trace_hash));
    assert_eq!(replay.clients(), ["a", "b"]);
    assert!(replay.finding.contains("invariant failed"));
    let index = replay.steps.iter().position(|line| line.contains("update t")).unwrap();
    let writer = replay.steps[index].split_whitespace().nth(1);
    let Table { columns, rows, .. } = replay.query(index + 1, writer, "table t")?;
    assert_eq!((columns, rows), (vec!["n".to_owned()], vec![vec![Some("1".to_owned())]]));
    Ok(())
}
