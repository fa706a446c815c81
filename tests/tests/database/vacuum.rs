//! The data file's length: VACUUM FULL, and what a load reserves.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::number;
use orrerydb::Database;

#[test]
fn the_file_shrinks_while_it_is_open() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("vacuum.db");
    let db = Database::open_with(&path, &"history=0".parse().unwrap()).unwrap();
    let (mut connection, length) = (db.connect(), || std::fs::metadata(&path).unwrap().len());
    connection
        .run(
            "create table t as select n, repeat('x', 1000) as p from generate_series(1, 20000) n; checkpoint",
        )
        .unwrap();
    let full = length();
    connection.run("delete from t where n % 20 > 0; vacuum full").unwrap();
    assert!(length() < full / 4, "{} of {full} bytes", length());
    assert_eq!(number(&mut connection, "select sum(length(p)) from t"), 1_000_000);
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn a_load_reserves_enough_for_its_checkpoint_and_little_more() {
    for (width, count, per_cent_max) in [(10, 150_000, 200), (200, 120_000, 130), (1600, 8000, 160)] {
        // Column leaves reserve what their rows would need as row leaves, and this text would shrink to nothing in them.
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("load.db");
        let db =
            Database::open_with(&path, &orrerydb::Options { threads: false, ..Default::default() }).unwrap();
        let mut connection = db.connect();
        connection
            .run(&format!(
                "create table t with (layout = row) as select repeat('x', {width}) as p from generate_series(1, {count})"
            ))
            .unwrap();
        let reserved = std::fs::metadata(&path).unwrap().len() as i64;
        db.checkpoint().unwrap();
        let used = number(&mut connection, "select pg_table_size('t')");
        // The log that is admitted next has up to 16 MiB reserved.
        assert!(
            (used..used * per_cent_max / 100 + (16 << 20)).contains(&reserved),
            "{width}: {reserved} for {used}"
        );
    }
}
