//! VACUUM FULL.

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
