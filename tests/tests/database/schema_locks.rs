//! Transactions that change the schema beside each other.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number, start, until_waiting, value};
use orrerydb::SqlState;

const SETUP: &str = "create table t (id int primary key, n int); insert into t values (1, 1);
    create table u (id int primary key, n int); insert into u values (1, 1);
    create materialized view t_sum as select sum(id) from t; create materialized view u_sum as select sum(id) from u;
    create schema s; create role ann; create type mood as enum ('sad'); create domain feeling as mood;
    create function one() returns int language sql immutable return 1";

/// Each is about the table `#` alone.
const CHANGES: [&str; 11] = [
    "create temp table scratch (a serial primary key)",
    "create table s.#_new (a serial primary key, m feeling)",
    "truncate #",
    "analyze #",
    "refresh materialized view #_sum",
    "create index on # (n)",
    "alter table # add column m int default one()",
    "create view #_view as select * from #",
    "grant select on # to ann",
    "comment on table # is 'noted'",
    "drop table # cascade",
];

#[test]
fn changes_of_unrelated_objects_do_not_wait_and_both_stand() {
    let summary = "select string_agg(concat(relname, relnatts, relacl, obj_description(oid, 'pg_class')), ',' order by relname) from pg_class where relname ~ '^[tu]($|_)'";
    for (place, first) in CHANGES.iter().enumerate() {
        for second in [first, &CHANGES[(place + 1) % CHANGES.len()]] {
            let (first, second, db, serial) =
                (first.replace('#', "t"), second.replace('#', "u"), database(SETUP), database(SETUP));
            let (mut a, mut b) = (db.connect(), db.connect());
            a.run(&format!("begin; {first}")).unwrap();
            b.run(&format!("set lock_timeout = '5s'; {second}"))
                .unwrap_or_else(|error| panic!("{first}; {second}: {error}"));
            a.run("create table t_last (a int); commit").unwrap();
            serial.connect().run(&first).unwrap();
            serial.connect().run(&format!("{second}; create table t_last (a int)")).unwrap();
            assert_eq!(value(&mut b, summary), value(&mut serial.connect(), summary), "{first}; {second}");
            assert_eq!(db.check().unwrap().1, []);
        }
    }
}

#[test]
fn of_two_changes_that_exclude_each_other_the_second_waits_and_fails() {
    let pairs = [
        ("create table x (a int)", "create view x as select 1"),
        ("create index x on t (n)", "alter table u rename to x"),
        ("create schema x", "create schema x"),
        ("create role x", "create role x"),
        ("create table s.x (a int)", "drop schema s"),
        ("create table x (a feeling)", "drop domain feeling"),
        ("create view x as select n from t", "alter table t drop column n"),
        ("create policy x on t using (n = one())", "drop function one"),
        ("grant select on t to ann", "drop role ann"),
    ];
    for (first, second) in pairs.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]) {
        for end in ["commit", "rollback"] {
            let db = database(SETUP);
            let mut holder = db.connect();
            holder.run(&format!("begin; {first}")).unwrap();
            let waiter = start(db.connect(), second);
            while db.stats().lock_wait_count == 0 {
                assert!(!waiter.is_finished(), "{second} did not wait for {first}");
                std::thread::yield_now();
            }
            holder.run(end).unwrap();
            assert_eq!(waiter.join().unwrap().1.is_err(), end == "commit", "{first}; {end}; {second}");
            assert_eq!(db.check().unwrap().1, []);
        }
    }
}

#[test]
fn two_changes_of_one_object_both_stand() {
    let cases = [
        (
            "create index a on t (n)",
            "create index b on t (n, id)",
            "select count(*) = 3 from pg_indexes where tablename = 't'",
        ),
        (
            "grant select on t to ann",
            "grant insert on t to ann",
            "select has_table_privilege('ann', 't', 'select') and has_table_privilege('ann', 't', 'insert')",
        ),
        (
            "alter table t alter n type text",
            "create view later as select n from t",
            "select data_type = 'text' from information_schema.columns where table_name = 'later'",
        ),
        (
            "create table x as select 'sad'::feeling as f",
            "alter type mood rename value 'sad' to 'blue'",
            "select f::text = 'blue' from x",
        ),
        (
            "alter type letter add value 'b'",
            "alter type letter add value 'c'",
            "select enum_range(null::letter)::text = '{a,b,c}'",
        ),
        (
            "alter domain amount add check (value > 0)",
            "alter domain amount add check (value < 9)",
            "select count(*) = 2 from pg_constraint where contypid = 'amount'::regtype",
        ),
        (
            "create or replace view one as select 2 as n",
            "alter view one rename to two",
            "select n = 2 from two",
        ),
        (
            "create or replace function unit() returns int return 2",
            "alter function unit rename to pair",
            "select pair() = 2",
        ),
    ];
    let objects = "create type letter as enum ('a'); create domain amount int; create view one as select 1 as n; create function unit() returns int return 1";
    for (first, second, check) in cases {
        let db = database(&format!("{SETUP}; {objects}"));
        let mut holder = db.connect();
        holder.run(&format!("begin; {first}")).unwrap();
        let waiter = start(db.connect(), second);
        until_waiting(&db, 1);
        holder.run("commit").unwrap();
        waiter.join().unwrap().1.unwrap();
        assert_eq!(value(&mut holder, check), "t", "{first}");
    }
}

#[test]
fn a_revoke_reaches_a_transaction_that_has_changed_the_schema() {
    let db = database(&format!("{SETUP}; create role staff; grant staff to ann; grant select on t to staff"));
    let mut ann = db.connect();
    ann.run("set session authorization ann; begin; create temp table mine (a int); savepoint s").unwrap();
    assert_eq!(number(&mut ann, "select count(*) from t"), 1);
    db.connect().run("set lock_timeout = '5s'; revoke staff from ann").unwrap();
    for refused in ["set role staff", "select count(*) from t"] {
        assert_eq!(code(ann.run(refused)), SqlState::INSUFFICIENT_PRIVILEGE, "{refused}");
        ann.run("rollback to s").unwrap();
    }
}

#[test]
fn a_change_that_was_rolled_back_fails_no_writer() {
    let db = database(SETUP);
    let (mut changer, mut writer) = (db.connect(), db.connect());
    changer.run("begin; savepoint s; create index on t (n); rollback to s; create table k (a int)").unwrap();
    writer.run("begin; insert into t values (2, 2)").unwrap();
    changer.run("commit").unwrap();
    writer.run("commit").unwrap();
    assert_eq!(number(&mut changer, "select count(*) from t"), 2);
}
