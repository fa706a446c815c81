//! Tiers, with object storage in a directory. Crashes are the simulator's; buckets and clusters are in `tests/clients/test_tiers.py`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::value;
use orrerydb::{Connection, Database, Options};
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const SUM: &str = "select sum(id) from t where body like md5(id::text) || '%'";
const IS_REMOTE: &str =
    "select (file_bytes = 0 and object_bytes > 0)::text from orrery.tiers where relation = 't'";
const POOL_BYTES: u64 = 4 << 20;

fn open(file: &Path) -> (Database, Connection) {
    let db =
        Database::open_with(file, &Options { pool_bytes: Some(POOL_BYTES), ..Options::default() }).unwrap();
    (db.clone(), db.connect())
}

fn run(connection: &mut Connection, script: &str) {
    script.split(';').for_each(|it| connection.run(it).unwrap());
}

/// A closed database whose table `t` is in object storage. Every 500th row is long.
fn tiered(long_repeat_count: usize) -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("orrery-objects")).unwrap();
    let file = folder.path().join("db");
    let connection = &mut open(&file).1;
    let script = format!(
        "create table t (id int primary key, kind int, body text); create index on t (kind); create table other (n int);
        insert into t select n, n % 100, repeat(md5(n::text), case n % 500 when 0 then {long_repeat_count} else 2 end) from generate_series(1, 6000) n;
        alter table t set (tier = object); checkpoint"
    );
    run(connection, &script);
    assert_eq!(value(connection, IS_REMOTE), "true");
    (folder, file)
}

/// The files of the object storage, in order. The owner's name is the last.
fn keys(folder: &TempDir) -> Vec<PathBuf> {
    let mut all = vec![folder.path().join("orrery-objects")];
    while let Some(at) = all.iter().position(|it| it.is_dir()) {
        let entries = fs::read_dir(all.remove(at)).unwrap();
        all.extend(entries.map(|it| it.unwrap().path()));
    }
    all.sort();
    all
}

#[test]
fn a_table_of_several_parts_is_read_written_and_brought_back() {
    let (folder, file) = tiered(30_000);
    assert_eq!(keys(&folder).len(), 4, "two parts of the table, the index, and the owner");
    let (db, connection) = &mut open(&file);
    assert_eq!(value(connection, SUM), "18003000");
    assert_eq!(value(connection, "select count(*) from t where kind = 7"), "60");
    assert_eq!(value(connection, "select id from t order by id desc offset 4000 limit 1"), "2000");
    assert_eq!(db.check().unwrap().1, []);
    run(connection, "delete from t where id = 3000");
    assert_eq!(value(connection, IS_REMOTE), "false");
    run(connection, "checkpoint");
    assert_eq!([IS_REMOTE, SUM].map(|it| value(connection, it)), ["true", "18000000"]);
    run(connection, "alter table t reset (tier); checkpoint");
    assert_eq!((keys(&folder), db.check().unwrap().1), (vec![], vec![]));
    assert_eq!(value(connection, SUM), "18000000");
}

#[test]
fn a_missing_or_damaged_object_fails_only_its_statements() {
    for problem in ["missing", "damaged"] {
        let (folder, file) = tiered(100);
        for part in keys(&folder).iter().filter(|it| it.ends_with("0")) {
            let mut bytes = fs::read(part).unwrap();
            bytes[1000] ^= 1;
            if problem == "missing" { fs::remove_file(part) } else { fs::write(part, bytes) }.unwrap();
        }
        let (db, connection) = &mut open(&file);
        for statement in [SUM, "insert into t values (9000, 99, '')"] {
            let error = connection.run(statement).unwrap_err();
            assert!(error.code().as_str() == "58030" && error.message().contains(problem), "{error}");
        }
        run(connection, "insert into other values (1); checkpoint");
        assert_eq!(Vec::from_iter(db.check().unwrap().1.into_iter().map(|it| it.place)), ["table t"]);
        run(connection, "drop table t; checkpoint");
        assert_eq!((keys(&folder), db.check().unwrap().1), (vec![], vec![]));
    }
}

#[test]
fn a_copy_of_the_file_reads_the_objects_and_changes_them_only_once_it_owns_them() {
    let (folder, file) = tiered(100);
    let (copy, before) = (folder.path().join("copy"), keys(&folder));
    fs::copy(&file, &copy).unwrap();
    let connection = &mut open(&copy).1;
    run(connection, "delete from t where id = 3000; checkpoint");
    // The checkpoint also starts a round in the background, which leaves the table alone and must not hide its problem.
    for _ in 0..20 {
        assert!(value(connection, "select max(problem) from orrery.tiers").contains("another copy"));
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    assert_eq!(keys(&folder), before);
    assert_eq!(value(&mut open(&file).1, SUM), "18003000");
    fs::remove_file(before.last().unwrap()).unwrap();
    run(connection, "checkpoint");
    assert_eq!([IS_REMOTE, SUM].map(|it| value(connection, it)), ["true", "18000000"]);
    assert!(!before[0].exists());
}

#[test]
fn an_older_copy_written_over_the_file_removes_no_newer_object() {
    let (folder, file) = tiered(100);
    let older = fs::read(&file).unwrap();
    run(&mut open(&file).1, "create table u with (tier = object) as select 7 n; checkpoint");
    let (newer, objects) = (fs::read(&file).unwrap(), keys(&folder));
    fs::write(&file, older).unwrap();
    (0..3).for_each(|_| run(&mut open(&file).1, "checkpoint"));
    assert_eq!(keys(&folder), objects);
    fs::write(&file, newer).unwrap();
    assert_eq!(value(&mut open(&file).1, "select n from u"), "7");
}

#[test]
fn a_backup_and_a_salvage_need_no_objects() {
    let (folder, file) = tiered(100);
    let copies = ["backup", "salvaged"].map(|it| folder.path().join(it));
    open(&file).0.backup(&copies[0]).unwrap();
    Database::salvage(&file, &copies[1]).unwrap();
    fs::remove_dir_all(folder.path().join("orrery-objects")).unwrap();
    copies.iter().for_each(|it| assert_eq!(value(&mut open(it).1, SUM), "18003000"));
    assert_eq!(open(&file).1.run(SUM).unwrap_err().message(), "no object storage is configured");
}

#[test]
fn pinned_pages_outlast_other_reads_and_uncached_ones_take_little_room() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("db");
    let script = "create table small with (tier = memory) as select n, repeat('x', 1000) v from generate_series(1, 1000) n;
        create table large as select n, repeat('x', 1000) v from generate_series(1, 6000) n";
    run(&mut open(&file).1, script);
    let (db, connection) = &mut open(&file);
    let bytes = |connection: &mut Connection, what: &str| value(connection, what).parse::<u64>().unwrap();
    let cached = "select cached_bytes from orrery.tiers where relation = 'large'";
    run(connection, "checkpoint; select max(v) from large; select max(v) from large");
    let load_count = db.stats().pool.load_count;
    run(connection, "select max(v) from small");
    assert_eq!(db.stats().pool.load_count, load_count);
    assert!(bytes(connection, cached) > POOL_BYTES / 2);
    run(connection, "alter table large set (tier = uncached); select max(v) from large");
    assert!(bytes(connection, cached) < POOL_BYTES / 8);
    run(connection, "alter table large set (tier = memory); checkpoint");
    assert_eq!(bytes(connection, "select sum(pinned_bytes) from orrery.tiers"), POOL_BYTES / 2);
    assert_eq!(value(connection, "select relation from orrery.tiers where problem is not null"), "large");
    assert!(db.stats().pool.peak_bytes <= POOL_BYTES);
}

/// A hard link has the file's inode and times, as a snapshot of its volume does.
#[test]
fn a_snapshot_that_is_mounted_elsewhere_removes_no_object() {
    let (folder, file) = tiered(100);
    let (mount, before) = (folder.path().join("mount"), keys(&folder));
    fs::create_dir(&mount).unwrap();
    std::os::unix::fs::symlink("../orrery-objects", mount.join("orrery-objects")).unwrap();
    fs::hard_link(&file, mount.join("db")).unwrap();
    let connection = &mut open(&mount.join("db")).1;
    assert_eq!(value(connection, SUM), "18003000");
    run(connection, "drop table t; checkpoint; checkpoint");
    assert_eq!(keys(&folder), before);
}
