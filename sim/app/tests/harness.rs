//! The harness for Rust, what each fault does to a commit, and replay files. The known bugs are in `py/tests/test_known_bugs.py`.
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod frozen_ec3c169;

use orrery_sim::replay_file::{SeedFile, seal, unseal};
use orrery_sim::{SeedOptions, Workload, run_seed};
use orrerydb::{Connection, Result};
use orrerydb_testing::{Failure, Fault, Replay, Test};
use std::collections::BTreeSet;
use std::sync::Mutex;

fn counter<'a>() -> Test<'a> {
    Test::new(|con| con.run("CREATE TABLE t (n int); INSERT INTO t VALUES (0)"))
}

fn read(con: &mut Connection) -> Result<i32> {
    con.query("SELECT n FROM t", &[])?.next().unwrap()?.get(0)
}

fn increment(con: &mut Connection) -> Result<()> {
    con.transaction(|tx| {
        read(tx).and_then(|n| tx.execute("UPDATE t SET n = $1", &[(n + 1).into()])).map(drop)
    })
}

fn lost_update() -> Box<Failure> {
    let test = counter().client("a", increment).client("b", increment);
    test.invariant(|con| read(con).map(|n| assert_eq!(n, 2))).run().unwrap_err()
}

/// Replays a file whose body was changed by somebody who can compute the checksum.
fn forged(file: &str, from: &str, to: &str) -> Result<Replay> {
    let (kind, body) = unseal(file.as_bytes())?;
    assert!(body.contains(from), "{body}");
    Replay::from_bytes(seal(kind, &body.replacen(from, to, 1)).as_bytes())
}

fn code<T>(result: Result<T>) -> String {
    result.err().map_or("ok".to_owned(), |it| it.code().to_string())
}

#[test]
fn a_failure_replays_with_each_step_open_to_queries() {
    let failure = lost_update();
    assert_eq!((failure.anomaly, failure.statements), (Some("lost update"), 8), "{failure}");
    let replay = Replay::from_bytes(failure.file.replace('\n', "\r\n").as_bytes()).unwrap();
    assert_eq!(replay.trace_hash, failure.trace_hash);
    let step = 1 + replay.steps.iter().position(|it| it.contains("UPDATE")).unwrap();
    let writer = replay.steps[step - 1].split_whitespace().nth(1);
    assert_eq!(code(replay.query(0, None, "DROP TABLE t")), "ok");
    let seen = [(0, None), (step, None), (step, writer), (8, None)];
    let seen =
        seen.map(|(step, client)| replay.query(step, client, "TABLE t").unwrap().rows[0][0].clone().unwrap());
    assert_eq!(seen, ["0", "0", "1", "1"]);
    assert_eq!(code(replay.query(step, None, "DELETE FROM t")), "55P03");
    assert_eq!(
        [replay.query(99, None, "TABLE t"), replay.query(1, Some("c"), "TABLE t")].map(code),
        ["22023"; 2]
    );
}

#[test]
fn each_fault_has_all_its_outcomes_and_no_others() {
    let unknown = "08007 0, 08007 1, ok 1";
    for (fault, expected) in [
        (Fault::Crash, unknown),
        (Fault::Failover, unknown),
        (Fault::UnknownCommit, unknown),
        (Fault::Conflict, "40001 0, 40P01 0, ok 1"),
        (Fault::DiskFull, "53100 0, ok 1"),
    ] {
        let (told, seen) = (Mutex::new(String::new()), Mutex::new(BTreeSet::new()));
        let test = counter().faults(&[fault]).seeds(30).client("a", |con| {
            *told.lock().unwrap() = code(con.run("UPDATE t SET n = 1"));
            Ok(())
        });
        let test = test.invariant(|con| {
            seen.lock().unwrap().insert(format!("{} {}", told.lock().unwrap(), read(con)?));
            increment(con)
        });
        test.run().unwrap();
        assert_eq!(Vec::from_iter(seen.lock().unwrap().clone()).join(", "), expected, "{fault:?}");
    }
}

/// Two clients that run one statement in autocommit, after which `holds` must be true.
fn twice<'a>(statement: &'a str, holds: &'a str) -> Test<'a> {
    let client = move |con: &mut Connection| con.run(statement);
    counter().client("a", client).client("b", client).seeds(30).invariant(move |con| {
        assert!(con.query(holds, &[])?.next().unwrap()?.get::<bool>(0)?);
        Ok(())
    })
}

#[test]
fn others_run_before_each_kind_of_implicit_commit() {
    let (two_rows, two) = ("SELECT count(*) = 2 FROM t", "SELECT n = 2 FROM t");
    for (statement, holds) in [
        ("INSERT INTO t SELECT 1 WHERE NOT EXISTS (SELECT FROM t WHERE n = 1)", two_rows),
        ("INSERT INTO t SELECT 1 WHERE NOT EXISTS (SELECT FROM t WHERE n = 1) RETURNING n", two_rows),
        ("DO 'DECLARE m int := (TABLE t); BEGIN UPDATE t SET n = m + 1; END'", two),
        ("DO 'DECLARE m int := (TABLE t); BEGIN UPDATE t SET n = m + 1; COMMIT; END'", two),
    ] {
        let failure = twice(statement, holds).run().unwrap_err();
        assert!(failure.report.contains("(step 1 commits)"), "{failure}");
        assert_eq!(Replay::from_bytes(failure.file.as_bytes()).unwrap().trace_hash, failure.trace_hash);
    }
    // An update by key takes the fast path. Either client is first, and the other comes before or after its commit.
    let by_key =
        |con: &mut Connection| con.execute("UPDATE k SET n = n + 1 WHERE id = $1", &[1.into()]).map(drop);
    let setup = |con: &mut Connection| {
        con.run("CREATE TABLE k (id int PRIMARY KEY, n int); INSERT INTO k VALUES (1, 0)")?;
        (0..3).try_for_each(|_| by_key(con))
    };
    let summary = Test::new(setup).client("a", by_key).client("b", by_key).seeds(30).check();
    assert_eq!((summary.schedules, summary.warnings.len()), (4, 0), "{summary}");
}

#[test]
fn a_file_without_a_rule_for_changed_rows_restarts_as_its_release_did() {
    let racy = "UPDATE t SET n = (TABLE t) + 1";
    twice(racy, "SELECT n = 2 FROM t").restart_on_changed_row(true).check();
    let file = twice(racy, "SELECT n = 2 FROM t").run().unwrap_err().file;
    let count = |replay: Replay| {
        replay.query(replay.steps.len(), None, "TABLE t").unwrap().rows[0][0].clone().unwrap()
    };
    assert_eq!(count(Replay::from_bytes(file.as_bytes()).unwrap()), "1");
    assert_eq!(count(forged(&file, r#","on_changed_row":"recheck""#, "").unwrap()), "2");
}

#[test]
fn shrinking_does_not_make_a_failure_of_its_own_by_cutting_a_client_short() {
    let redeem = |con: &mut Connection| match read(con)? {
        0 => con.run("UPDATE t SET n = 1").and_then(|()| con.run("INSERT INTO discounts DEFAULT VALUES")),
        _ => Ok(()),
    };
    let setup = "CREATE TABLE t AS SELECT 0 AS n; CREATE TABLE discounts ()";
    let test = Test::new(|con| con.run(setup)).client("a", redeem).client("b", redeem);
    let failure = test
        .invariant(|con| con.query("TABLE discounts", &[]).map(|rows| assert_eq!(rows.count(), 1)))
        .run()
        .unwrap_err();
    assert_eq!((failure.anomaly, failure.statements), (Some("lost update"), 6), "{failure}");
}

#[test]
fn a_client_that_ignores_all_errors_is_stopped() {
    let test = counter().max_statements(10).client("a", |con| {
        while con.transaction(|tx| tx.run("SELECT 1 / 0")).is_err() {
            orrerydb_testing::sleep(std::time::Duration::from_secs(3600));
        }
        Ok(())
    });
    assert_eq!(test.run().unwrap_err().anomaly, Some("no progress"));
}

#[test]
fn a_damaged_file_is_refused() {
    let file = lost_update().file;
    for at in 0..file.len() - 1 {
        let mut bytes = file.clone().into_bytes();
        bytes[at] ^= 1;
        assert!(Replay::from_bytes(&bytes).is_err() && Replay::from_bytes(&bytes[..at]).is_err(), "{at}");
    }
    let changed = [("UPDATE", "update"), ("replay 1", "replay 2"), ("0.1.0", "0.0.1"), ("orrery", "")];
    let codes = changed.map(|(from, to)| code(Replay::from_bytes(file.replacen(from, to, 1).as_bytes())));
    assert_eq!(codes, ["XX001", "0A000", "0A000", "22023"]);
    assert_eq!(code(forged(&file, r#""actor":1"#, r#""actor":9"#)), "XX001");
    assert_eq!(code(Replay::from_bytes(seal("seed", "").as_bytes())), "XX001");
    let other = forged(&file, "VALUES (0)", "VALUES (5)").unwrap();
    assert_ne!(other.trace_hash, other.recorded_hash);
}

#[test]
fn a_file_reaches_nothing_outside_and_ends() {
    let (file, path) = (lost_update().file, concat!(env!("CARGO_TARGET_TMPDIR"), "/outside-the-replay"));
    std::fs::write(path, "7\n").unwrap();
    for direction in ["TO", "FROM"] {
        let replay = forged(&file, "SELECT n FROM t", &format!("COPY t {direction} '{path}'")).unwrap();
        assert!(replay.steps.iter().any(|it| it.contains("COPY") && it.contains("ERROR")), "{replay}");
    }
    assert_eq!(std::fs::read_to_string(path).unwrap(), "7\n");
    assert_eq!(
        code(forged(&file, "SELECT n FROM t", "DO 'BEGIN LOOP PERFORM pg_sleep(0.001); END LOOP; END'")),
        "54000"
    );
}

#[test]
fn a_failing_seed_of_the_simulator_replays() {
    let options = SeedOptions {
        canary: true,
        workload: Some(Workload::Sql),
        op_count_max: Some(60),
        ..SeedOptions::default()
    };
    let report = (0..20).map(|seed| run_seed(seed, &options)).find(|it| it.exit_code() != 0).unwrap();
    let replay = Replay::from_bytes(SeedFile::text_of(&report).as_bytes()).unwrap();
    assert_eq!((&replay.trace_hash, &replay.finding), (&replay.recorded_hash, &report.outcome.to_string()));
    let tables = |step| {
        replay.query(step, None, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'").unwrap().rows
    };
    assert!(tables(0).is_empty() && !tables(replay.steps.len()).is_empty());
}

#[test]
fn a_client_may_run_a_statement_near_the_limits_on_nesting() {
    let calls = Vec::from_iter((0..400).map(|offset| format!("max(n) OVER (ORDER BY n + {offset})")));
    let query = format!("SELECT greatest({}) FROM t", calls.join(", "));
    counter().client("reader", |con| con.run(&query)).seeds(1).check();
}
