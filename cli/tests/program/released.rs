//! Databases that released versions wrote open whole, with the answers they gave then. `data/released-COMMIT.tar.gz` has a folder a
//! database; none is ever changed, and each new file format adds its own archive.
//!
//! | file | what |
//! |---|---|
//! | `db`, `db-log` | the database, as it was left: some by `kill -9` |
//! | `options` | words for `-o` |
//! | `queries.sql`, `expected.txt` | questions, and the answers as CSV |
//! | `refused.sql`, `refused.txt` | statements that its constraints refuse, with the SQLSTATE of each |
//! | `pairs.txt` | what `kv db list` prints |
//! | `export.sql` | what `export` wrote then |
//! | `dump.sql` | what PostgreSQL's `pg_dumpall --roles-only` and `pg_dump` wrote, where it was made of that; the answers are PostgreSQL's then |

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::run;
use flate2::read::GzDecoder;
use std::fs::{self, File};
use std::path::Path;

const FORMAT_0: &str = "released-2f4b3e2.tar.gz";
const FORMAT_1: &str = "released-e754d60.tar.gz";
const FORMAT_2: &str = "released-a938e55.tar.gz";
const FORMAT_3: &str = "released-432e227.tar.gz";
const FORMAT_4: &str = "released-9bf7ff8.tar.gz";
const FORMAT_5: &str = "released-88082ff.tar.gz";
const FORMAT_6: &str = "released-8a1ca72.tar.gz";
const FORMAT_7: &str = "released-22689f2.tar.gz";
const FORMAT_8: &str = "released-ceca49d.tar.gz";
const FORMAT_10: &str = "released-6028f4c.tar.gz";
const FORMAT_10_REINDEXED: &str = "released-b1e78e1.tar.gz";
const FORMAT_11: &str = "released-1f05188.tar.gz";
const FORMAT_11_LONG: &str = "released-bc902d3.tar.gz";
const FORMAT_12: &str = "released-c90f55b.tar.gz";
const FORMAT_12_ATTACHED: &str = "released-6b29670.tar.gz";
const FORMAT_12_MODIFIERS: &str = "released-1fdb414.tar.gz";
const FORMAT_12_OPERATORS: &str = "released-df75d43.tar.gz";

/// Unpacks the folder `name` of an archive into `home`.
fn unpack(archive: &str, name: &str, home: &Path) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(archive);
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(path).unwrap()));
    let mut count = 0;
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().into_owned();
        let Ok(inside) = path.strip_prefix(Path::new("fixtures").join(name)) else { continue };
        entry.unpack(home.join(inside)).unwrap();
        count += 1;
    }
    assert!(count > 0, "{name} is in the archive");
}

/// A database of its own for each question, since opening changes a file.
fn with_copy<T>(name: &str, work: impl FnOnce(&Path, &[&str]) -> T) -> T {
    let home = tempfile::tempdir().unwrap();
    let archive = match name {
        "roles" => FORMAT_1,
        "tuned" => FORMAT_2,
        "resolved" => FORMAT_4,
        "columns" => FORMAT_6,
        "tiered" => FORMAT_7,
        "changes" => FORMAT_8,
        "typed" => FORMAT_10,
        "reindexed" => FORMAT_10_REINDEXED,
        "chunked" => FORMAT_11,
        "long" => FORMAT_11_LONG,
        "moved" => FORMAT_12,
        "attached" => FORMAT_12_ATTACHED,
        "modifiers" => FORMAT_12_MODIFIERS,
        "implied" => FORMAT_12_OPERATORS,

        _ => FORMAT_0,
    };
    unpack(archive, name, home.path());
    let options = text(home.path(), "options");
    let options: Vec<&str> = options.split_whitespace().flat_map(|option| ["-o", option]).collect();
    work(home.path(), &options)
}

/// What a server and a cluster of 432e227c left. `tests/clients/test_released.py` serves it; here the shell opens it.
#[test]
fn a_servers_directory_its_backup_and_an_archive() {
    let home = tempfile::tempdir().unwrap();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(FORMAT_3);
    tar::Archive::new(GzDecoder::new(File::open(path).unwrap())).unpack(home.path()).unwrap();
    let home = &home.path().join("served");
    let between = text(home, "between.txt");
    run(home, &["restore", "backup", "--data", "from-backup"], "").ok();
    run(home, &["restore", "archive", "--data", "whole"], "").ok();
    run(home, &["restore", "archive", "--data", "early", "--to", between.trim()], "").ok();
    let late = run(home, &["restore", "archive", "--data", "late", "--to", "2100-01-01"], "");
    assert!(late.err.contains("ends before that time"), "{}", late.err);
    for (file, rows, count) in [
        ("from-backup/shop.db", "events", 20_001),
        ("directory/shop.db", "events where rare and kind >= 0", 21),
        ("whole/postgres.db", "t", 550),
        ("early/postgres.db", "t", 500),
    ] {
        let answer = run(home, &[file, "--format", "csv", "-c", &format!("select count(*) from {rows}")], "");
        assert_eq!(answer.ok(), format!("count\n{count}\n"), "{file}");
        assert!(run(home, &["check", file], "").ok().ends_with(": 0 findings\n"), "{file}");
    }
}

/// A killed server's directory, with a rotated key, an erasure, an audit log and both kinds of vector index.
#[test]
fn an_encrypted_directory_its_backup_and_its_archive() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    unpack(FORMAT_5, "encrypted", home);
    run(home, &["restore", "backup", "--data", "from-backup", "--key-file", "key"], "").ok();
    run(home, &["restore", "archive", "--data", "from-archive", "--key-file", "key"], "").ok();
    let query = "select count(*), sum(length(body)), (select id from t order by v <-> '[50.1,50]' limit 1), \
        (select count(*) from orrery.erasures) from t";
    for (folder, key) in [("data", "passphrase"), ("from-backup", "key"), ("from-archive", "key")] {
        let file = format!("{folder}/postgres.db");
        assert_eq!(run(home, &[&file, "--key-file", key, "-Atc", query], "").ok(), "100|9493|51|1\n");
        assert!(run(home, &["check", &file, "--key-file", "key"], "").ok().ends_with(": 0 findings\n"));
        assert!(run(home, &["audit", "verify", &file, "--key-file", "key"], "").ok().contains("verified"));
    }
}

fn text(home: &Path, file: &str) -> String {
    fs::read_to_string(home.join(file)).unwrap_or_default()
}

/// The SQLSTATEs of the errors that a run printed.
fn states(err: &str) -> Vec<&str> {
    let errors = err.lines().filter(|line| line.starts_with("ERROR:"));
    errors.filter_map(|line| line.strip_suffix(')')?.rsplit_once('(').map(|(_, state)| state)).collect()
}

fn opens_whole(name: &str) {
    with_copy(name, |home, options| {
        let arguments = [&["db", "--format", "csv"], options].concat();
        let answers = run(home, &arguments, &text(home, "queries.sql"));
        assert_eq!(answers.err, "", "{name}");
        assert!(answers.out == text(home, "expected.txt"), "{name} answers\n{}", answers.out);
        let refused = run(home, &[&["db", "--keep-going"], options].concat(), &text(home, "refused.sql"));
        assert_eq!(states(&refused.err), text(home, "refused.txt").lines().collect::<Vec<_>>(), "{name}");
        assert!(run(home, &["check", "db"], "").ok().ends_with(": 0 findings\n"), "{name}");
    });
    with_copy(name, |home, _| {
        assert!(run(home, &["kv", "db", "list"], "").ok() == text(home, "pairs.txt"), "{name}: its pairs");
    });
}

/// The script that the old version wrote makes the same database today as the old file is.
fn old_export_is_equal(name: &str) {
    with_copy(name, |home, _| {
        let loaded = run(home, &["new", "-f", "export.sql"], "");
        assert_eq!((loaded.status, loaded.err.as_str()), (0, ""), "{name}: its export loads");
        // The old version wrote the queries of views with `select *` in another way.
        let known = |statement: &str| match statement.split_once(" AS ") {
            Some((head, _)) if statement.trim_start().starts_with("CREATE VIEW") => head.to_owned(),
            _ => statement.to_owned(),
        };
        let [old, new] = ["db", "new"].map(|database| {
            let exported = run(home, &["export", database], "");
            assert_eq!(exported.status, 0, "{name}: {}", exported.err);
            exported.out.split(";\n").map(known).collect::<Vec<_>>()
        });
        let differing = old.iter().zip(&new).find(|(old, new)| old != new);
        assert!(old == new, "{name}: loaded from its export it differs: {differing:?}");
    });
}

/// Column leaves in each encoding, of two row formats, beside row leaves.
#[test]
fn column_leaves() {
    opens_whole("columns");
}

/// Packed leaves, a table in object storage, and a log with a range tombstone and column blocks.
#[test]
fn packed_leaves_and_objects() {
    opens_whole("tiered");
}

/// A change log that a slot, a maintained view and a continuous aggregate have not read to its end.
#[test]
fn the_change_log_and_its_readers() {
    opens_whole("changes");
}

#[test]
fn every_type_of_column() {
    opens_whole("types");
    old_export_is_equal("types");
}

#[test]
fn everything_that_a_schema_holds() {
    opens_whole("schema");
    old_export_is_equal("schema");
}

#[test]
fn every_kind_of_index() {
    opens_whole("indexes");
    old_export_is_equal("indexes");
}

#[test]
fn long_values_and_changed_columns() {
    opens_whole("values");
    old_export_is_equal("values");
}

/// Its export has a constraint that was NOT VALID, and old rows break it: the version of then could not load it either.
#[test]
fn rows_of_the_past() {
    opens_whole("history");
}

#[test]
fn a_log_that_was_not_replayed() {
    opens_whole("killed");
    old_export_is_equal("killed");
}

#[test]
fn transactions_that_left_memory_before_a_crash() {
    opens_whole("spilled");
    old_export_is_equal("spilled");
}

#[test]
fn pairs_beside_a_table() {
    opens_whole("pairs");
    old_export_is_equal("pairs");
}

#[test]
fn a_new_database() {
    opens_whole("empty");
    old_export_is_equal("empty");
}

#[test]
fn roles_privileges_and_policies() {
    opens_whole("roles");
    old_export_is_equal("roles");
}

#[test]
fn what_self_tuning_learned_and_a_sparse_index() {
    opens_whole("tuned");
    old_export_is_equal("tuned");
}

#[test]
fn a_dump_with_roles_loads_as_written_and_so_does_its_export() {
    with_copy("roles", |home, _| {
        assert_eq!(run(home, &["loaded", "-f", "dump.sql"], "").err, "");
        assert_eq!(run(home, &["copy"], &run(home, &["export", "loaded"], "").out).err, "");
        for database in ["loaded", "copy"] {
            let answers = run(home, &[database, "--format", "csv"], &text(home, "queries.sql"));
            assert_eq!(answers.ok(), text(home, "expected.txt"), "{database}");
        }
        let lists = run(home, &["copy", "-A", "-t"], "\\du nurse\n\\dp care.names\n").ok();
        assert_eq!(lists, "nurse|login|staff\ncare|names|clinic|clinic=arwdDxt/clinic =r/clinic|NULL|NULL\n");
    });
}

#[test]
fn resolved_definitions_and_what_was_declared() {
    opens_whole("resolved");
    old_export_is_equal("resolved");
}

/// It also has a table whose name looks temporary, and an index whose name looks automatic.
#[test]
fn names_of_objects_in_rows_and_signatures() {
    opens_whole("typed");
    old_export_is_equal("typed");
    opens_whole("reindexed");
    old_export_is_equal("reindexed");
}

#[test]
fn chunked_column_leaves() {
    opens_whole("chunked");
}

#[test]
fn long_values_out_of_line() {
    opens_whole("long");
}

#[test]
fn a_locale_gist_brin_and_the_definitions_of_postgresql_18() {
    opens_whole("moved");
    opens_whole("attached");
    opens_whole("modifiers");
    old_export_is_equal("modifiers");
    opens_whole("implied");
    old_export_is_equal("implied");
}

#[test]
fn the_state_hash_is_the_one_that_ec3c169_computes() {
    for (name, expected) in [("resolved", 0x0422_8ab3_6917_c91e), ("columns", 0x42c7_5940_54fb_5e43)] {
        let hash = with_copy(name, |home, _| orrerydb::Database::open(home.join("db")).unwrap().state_hash());
        assert_eq!(hash.unwrap(), expected, "{name}");
    }
}
