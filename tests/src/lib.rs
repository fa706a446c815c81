//! The corpora and their runners: what `tests/tests` and the binary `corpus` share.
//!
//! - [`adapter`]: a connection as `sqllogictest` sees one; how values and errors are written in `.slt` files.
//! - [`databases`]: a fresh database under each driver.
//! - [`sqlite_corpus`]: SQLite's corpus, run to the end and counted.
//! - [`differential`]: generated queries, run in several ways that must give equal rows.
//! - [`pg_regress`]: PostgreSQL's regression files, scored statement by statement.
//! - [`sessions`]: what tests with several sessions share.
//! - [`tpch`]: TPC-H, its tables, queries and answers.
//! - [`workloads`]: the tables of `orrery workload`.
//! - [`pg_isolation`]: PostgreSQL's isolation specs, scored interleaving by interleaving.
//! - [`history`]: what the crash and damage tests write and expect back.
//!
//! What it deliberately does not do: decide what is right. The expected results of `.slt` files are PostgreSQL's
//! (`verify_on_postgres.py`; `random_on_postgres.py` compares statements that no file holds).

pub mod adapter;
pub mod databases;
pub mod differential;
pub mod history;
pub mod pg_isolation;
pub mod pg_regress;
pub mod session_use;
pub mod sessions;
pub mod sqlite_corpus;
pub mod tpch;
pub mod workloads;

/// The files of a folder by their names without endings, in order.
pub fn names_in(dir: &std::path::Path) -> Vec<String> {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.path().file_stem()?.to_string_lossy().into_owned())).collect();
    names.sort();
    names
}

/// The exit status of a program whose data is missing; `cargo xtask test` reports its step as skipped.
pub const SKIPPED_STATUS: u8 = 77;
