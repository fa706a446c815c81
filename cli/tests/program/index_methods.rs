//! The files of `data/index-methods.tar.gz`, which never change. `declared.db` has GIN definitions without entries, two of them invalid.
//! `built.db` has GIN terms, an exclusion constraint, a long index entry and a prepared transaction, all as they were first stored.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::run;

fn unpacked() -> tempfile::TempDir {
    let (home, bytes) = (tempfile::tempdir().unwrap(), &include_bytes!("../data/index-methods.tar.gz")[..]);
    tar::Archive::new(flate2::read::GzDecoder::new(bytes)).unpack(home.path()).unwrap();
    home
}

#[test]
fn declared_gin_indexes_are_built_and_invalid_ones_stop_nothing() {
    let home = unpacked();
    let sql = |text| run(home.path(), &["declared.db"], text).ok();
    assert!(sql("explain select id from t where to_tsvector('english', body) @@ '7'").contains("by_words"));
    assert!(sql("select obj_description('by_tags'::regclass)").contains("kept"));
    let findings = run(home.path(), &["check", "declared.db"], "").out;
    assert!(findings.contains("DROP INDEX no_class") && findings.contains("DROP INDEX raises"), "{findings}");
    run(home.path(), &["copy.db"], &run(home.path(), &["export", "declared.db"], "").ok()).ok();
    sql("update t set body = 'dogs'; drop index no_class, raises");
    run(home.path(), &["check", "declared.db"], "").ok();
}

#[test]
fn stored_terms_and_lock_hashes_keep_their_meaning() {
    let home = unpacked();
    assert!(run(home.path(), &["built.db"], "select from t for update nowait").err.contains("55P03"));
    run(home.path(), &["built.db"], "commit prepared 'waiting'").ok();
    run(home.path(), &["check", "built.db"], "").ok();
}
