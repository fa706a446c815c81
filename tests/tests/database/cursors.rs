//! Cursors and FOR loops compute their rows on demand, while other sessions go on.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, number};

const QUEUE: &str = "create table queue (id integer primary key, n integer);
    insert into queue select g, 1 from generate_series(1, 20000) g";

#[test]
fn workers_share_a_queue() {
    let db = database(QUEUE);
    db.connect()
        .run(
            "create function next_job() returns bigint language plpgsql as 'declare job integer; begin
        for job in select id from queue order by id for update skip locked loop return job; end loop;
        return 0; end'",
        )
        .unwrap();
    let mut workers = [db.connect(), db.connect(), db.connect()];
    for worker in &mut workers {
        worker.run("begin; declare jobs cursor for select id::bigint from queue order by id for update skip locked").unwrap();
    }
    assert_eq!(workers.each_mut().map(|worker| number(worker, "fetch jobs")), [1, 2, 3]);
    let [first, second, third] = workers.each_mut().map(|worker| number(worker, "select next_job()"));
    assert_eq!((first, second, third), (1, 2, 3));
    assert!(number(&mut db.connect(), "select next_job()") > 3);
}

#[test]
fn a_cursor_keeps_its_snapshot() {
    for own in [
        "select",
        "update queue set n = 5",
        "create index on queue (n)",
        "truncate queue",
        "drop table queue",
        "alter table queue alter n type text",
        "savepoint s; delete from queue; rollback to s",
    ] {
        let db = database(QUEUE);
        let mut reader = db.connect();
        reader
            .run("begin; declare totals cursor for select (id * n)::bigint from queue order by id")
            .unwrap();
        assert_eq!(number(&mut reader, "fetch totals"), 1);
        for other in ["update queue set n = 2", "delete from queue where id % 2 = 0", "checkpoint"] {
            db.connect().run(other).unwrap();
        }
        reader.run(own).unwrap();
        reader.run("move 19998 in totals").unwrap();
        assert_eq!(number(&mut reader, "fetch totals"), 20000, "{own}");
    }
}

#[test]
fn a_cursor_outlasts_the_table_that_its_transaction_made() {
    for index in ["", "create index on queue (n, id)", "create index on queue using gin ((array[n]))"] {
        let mut session = database("select").connect();
        session.run(&format!("begin; {QUEUE}; {index}; set enable_seqscan = off")).unwrap();
        session.run("declare ones cursor for select count(*) from queue where n = 1 and array[n] @> '{1}'; drop table queue").unwrap();
        assert_eq!(number(&mut session, "fetch ones"), 20000, "{index}");
    }
}

#[test]
fn a_cursor_locks_its_rows_before_their_table_is_rewritten() {
    let mut session = database(QUEUE).connect();
    session
        .run("begin isolation level repeatable read; declare jobs cursor for select id::bigint from queue for update")
        .unwrap();
    session.run("alter table queue alter n type text").unwrap();
    assert_eq!(number(&mut session, "fetch jobs"), 1);
}

#[test]
fn a_cursor_draws_no_values_that_its_altered_sequence_gives_again() {
    let mut session = database("create sequence numbers").connect();
    session
        .run("begin; declare drawn cursor for select nextval('numbers') from generate_series(1, 20000)")
        .unwrap();
    assert_eq!(number(&mut session, "fetch drawn"), 1);
    session.run("alter sequence numbers maxvalue 1000000").unwrap();
    assert_eq!(number(&mut session, "fetch last from drawn"), 20000);
    assert!(number(&mut session, "select nextval('numbers')") > 20000);
}
