//! When an erasure is done, the value is in no file, whatever else has handled its row.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{start, until_waiting};
use orrerydb::Database;
use std::path::Path;

const MARKER: &str = "Qz7marker@example.org";

fn has_marker(path: &Path) -> bool {
    match path.is_dir() {
        true => path.read_dir().unwrap().any(|entry| has_marker(&entry.unwrap().path())),
        false => String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(MARKER),
    }
}

/// `#` stands for the marker.
fn check(statements: &[&str]) {
    check_with("", statements);
}

fn check_with(options: &str, statements: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open_with_words(folder.path().join("db"), options, None).unwrap();
    let mut connection = database.connect();
    for statement in statements {
        connection.run(&statement.replace('#', MARKER)).unwrap();
    }
    assert!(has_marker(folder.path()));
    connection.run(&format!("erase from visits where mail = '{MARKER}'")).unwrap();
    super::jobs::wait_for(&mut connection, "select 1 from orrery.erasures where state = 'done'");
    assert!(!has_marker(folder.path()));
}

#[test]
fn a_row_of_a_two_phase_commit() {
    for end in ["commit prepared 'one'", "rollback prepared 'one'"] {
        check(&[
            "create table visits (mail text)",
            "begin",
            "insert into visits values ('#')",
            "prepare transaction 'one'",
            end,
        ]);
    }
}

#[test]
fn a_logged_row_of_a_dropped_chunk() {
    check(&[
        "create extension timescaledb; create table visits (t timestamptz, address text)",
        "select create_hypertable('visits', 't'); alter table visits set (changes = '1d')",
        "insert into visits values ('2020-01-01', '#')",
        "select drop_chunks('visits', interval '90 days')",
        "alter table visits rename address to mail",
    ]);
}

#[test]
fn a_logged_row_of_a_dropped_partition_with_another_order_of_columns() {
    check(&[
        "create table visits (n int, mail text) partition by list (n); create table one (mail text, n int)",
        "alter table visits attach partition one for values in (1); alter table visits set (changes = '1d')",
        "insert into visits values (1, '#')",
        "drop table one",
    ]);
}

#[test]
fn a_value_that_self_tuning_has_seen() {
    let load = [
        "create table visits (id int primary key, mail text, n int)",
        "insert into visits select g, 'u' || g % 5, g from generate_series(10000, 30000) g; insert into visits values (1, '#', 1)",
        "analyze",
    ];
    check(
        &[
            &load[..],
            &["select * from visits where mail = '#' order by n limit 5"; 100],
            &["tune", "checkpoint"],
        ]
        .concat(),
    );
}

#[test]
fn an_erasure_waits_for_a_cursor_that_has_the_row_in_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let mut connection = Database::open(folder.path().join("db")).unwrap().connect();
    for statement in [
        &format!("create table visits as select '{MARKER}' as mail"),
        "set work_mem = '64kB'",
        "declare held cursor with hold for select mail from visits, generate_series(1, 100000)",
        "erase from visits",
    ] {
        connection.run(statement).unwrap();
    }
    super::jobs::wait_for(&mut connection, "select 1 from orrery.erasures where waiting_for like '%cursor%'");
    connection.run("close held").unwrap();
    super::jobs::wait_for(&mut connection, "select 1 from orrery.erasures where state = 'done'");
    assert!(!has_marker(folder.path()));
}

#[test]
fn logged_rows_from_before_a_change_of_types() {
    let table = "create table visits (id int primary key, mail text, note text, n int) with (changes = '1d')";
    let rewrite = "alter table visits alter n type bigint";
    check(&[table, "insert into visits values (1, '#')", "delete from visits", rewrite]);
    check(&[table, "insert into visits values (1, 'old', '#')", rewrite, "update visits set mail = '#'"]);
}

const LOGGED: &str = "create table visits (id int primary key, mail text, note text) with (changes = '1d')";

#[test]
fn earlier_logged_versions_that_do_not_match() {
    let update = "insert into visits values (1, 'old', '#'); update visits set mail = '#', note = null";
    for change in [
        "truncate visits",
        "alter table visits alter id type text",
        "delete from visits; alter table visits alter id type bigint",
    ] {
        check(&[LOGGED, update, change]);
    }
}

#[test]
fn a_logged_row_whose_columns_have_swapped_names() {
    check(&[
        LOGGED,
        "insert into visits values (1, 'other', '#'); delete from visits",
        "alter table visits rename mail to old; alter table visits rename note to mail; alter table visits alter id type bigint",
    ]);
}

#[test]
fn a_logged_row_from_before_its_partition_was_attached() {
    check(&[
        "create table visits (mail text) partition by list (mail); create table one (mail text) with (changes = '1d')",
        "insert into one values ('#')",
        "alter table visits attach partition one default",
        "drop table one",
    ]);
}

#[test]
fn a_logged_row_that_referred_to_an_erased_one() {
    check(&[
        "create table visits (id int primary key, mail text); insert into visits values (1, '#')",
        "create table notes (id int primary key, visit int references visits on delete cascade) with (changes = '1d')",
        "create table replies (note int references notes on delete cascade, body text) with (changes = '1d')",
        "insert into notes values (7, 1); insert into replies values (7, '#')",
        "truncate notes, replies",
    ]);
}

#[test]
fn a_row_that_once_had_the_erased_key_stays_in_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let mut connection = Database::open(folder.path().join("db")).unwrap().connect();
    for statement in [
        LOGGED,
        &format!(
            "insert into visits values (1, 'ada'), (2, '{MARKER}'); update visits set mail = 'bob' where id = 2"
        ),
        "alter table visits alter id type int using id + 1",
        "erase from visits where mail = 'ada'",
    ] {
        connection.run(statement).unwrap();
    }
    super::jobs::wait_for(&mut connection, "select 1 from orrery.erasures where state = 'done'");
    assert!(has_marker(folder.path()));
}

/// Its last checkpoint writes two runs of the history. The second has the marker, and is merged with the next change of `other`.
const TWO_RUNS: [&str; 6] = [
    "create table visits (id int primary key, mail text); create table other (id int primary key, note text)",
    "insert into visits select g, repeat('x', 400) from generate_series(1, 10000) g; insert into visits values (10001, '#')",
    "insert into other select g, repeat('x', 400) from generate_series(1, 6000) g",
    "checkpoint",
    "delete from visits where id > 0",
    "checkpoint",
];

#[test]
fn a_past_row_that_is_older_than_the_history() {
    let first_run_expires = ["delete from other where id > 0", "checkpoint"];
    check_with("memory=128MB history_bytes=6MB", &[&TWO_RUNS[..], &first_run_expires].concat());
}

#[test]
fn a_past_row_that_is_older_than_the_history_of_its_table() {
    let table_leaves_first_run = [
        "select pg_sleep(3)",
        "delete from other where id > 0",
        "checkpoint",
        "alter table visits set (history = '3s')",
        "checkpoint",
    ];
    check_with("memory=128MB", &[&TWO_RUNS[..], &table_leaves_first_run].concat());
}

#[test]
fn a_past_row_whose_parent_has_left_the_history() {
    for change in [
        "alter table visits alter n type bigint using n + 1",
        "alter table visits detach partition early; drop table early",
        "alter table visits set (history = 0)",
    ] {
        check(&[
            "create table visits (id int primary key, mail text, n int) partition by range (id)",
            "create table early partition of visits for values from (0) to (9)",
            "create table notes (id int primary key, visit int references visits on delete cascade)",
            "create table replies (note int references notes on delete cascade, body text)",
            "insert into visits values (1, '#', 0); insert into notes values (2, 1); insert into replies values (2, '#')",
            "delete from visits",
            change,
            "checkpoint",
        ]);
    }
}

#[test]
fn past_rows_in_several_partitions_whose_parent_has_left_the_history() {
    check(&[
        "create table visits (id int primary key, mail text) partition by range (id)",
        "create table early partition of visits for values from (0) to (9)",
        "create table notes (day int, visit int references visits on delete cascade, body text) partition by list (day)",
        "create table first partition of notes for values in (1); create table second partition of notes for values in (2)",
        "create table links (visit bigint references visits on delete cascade, body text)",
        "insert into visits values (1, '#'); insert into notes values (1, 1, '#'), (2, 1, '#'); insert into links values (1, '#')",
        "delete from visits",
        "alter table visits detach partition early; drop table early",
        "checkpoint",
    ]);
}

#[test]
fn a_build_waits_for_an_erasure_only_until_its_lock_timeout() {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path().join("db")).unwrap();
    let mut eraser = database.connect();
    eraser.run("create table visits (mail text); insert into visits values ('ann')").unwrap();
    eraser.run("begin; erase from visits").unwrap();
    let mut builder = database.connect();
    builder.run("set lock_timeout = 10").unwrap();
    let error = builder.run("create index concurrently on visits (mail)").unwrap_err();
    assert_eq!(error.code(), orrerydb::SqlState::LOCK_NOT_AVAILABLE);
}

#[test]
fn a_row_in_an_index_that_is_being_built() {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::open(folder.path().join("db")).unwrap();
    let mut eraser = database.connect();
    eraser.run(&format!("create table visits (mail text); insert into visits values ('{MARKER}')")).unwrap();
    eraser.run("begin; insert into visits values ('other')").unwrap();
    let build = start(database.connect(), "create index concurrently on visits (mail)");
    until_waiting(&database, 1);
    eraser.run(&format!("erase from visits where mail = '{MARKER}'; commit")).unwrap();
    build.join().unwrap().1.unwrap();
    super::jobs::wait_for(&mut eraser, "select 1 from orrery.erasures where state = 'done'");
    assert!(!has_marker(folder.path()));
    assert_eq!(database.check().unwrap().1, []);
}
