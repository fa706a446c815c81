//! The slices of `--full`. Each can be run alone, and takes at most 40 minutes on two cores, its build included.
//!
//! Most run programs of the profile `checked`, which is optimised and keeps assertions, overflow checks and injected bugs.

use super::ci::{chaos, chaos_in_namespaces, with_gpu};
use super::coverage;
use super::suite::{self, Need, given, ignored};
use crate::clients::{self, suites};
use crate::command::{Failure, Outcome, cargo, program, run_side_by_side, target_folder};
use crate::profile::Profile::Checked;
use crate::step::Step;
use crate::{bindings, operator, released, tools};

pub const SLICES: &[Step] = &[
    Step::new("slow-tests", suite::run_slow),
    Step::new("slow-clients", || suites::SLOW_DRIVERS.run(Checked)),
    Step::new("slow-protocols", protocols),
    Step::new("slow-python", bindings::python::run),
    Step::new("examples", bindings::python::examples),
    Step::new("valgrind", bindings::c::run),
    Step::new("gpu-sql", || with_gpu(&["-p", "orrerydb", "--features", "full"])),
    Step::new("estimates", || ignored(&[Need::Shared("data/stats")], &["real_data_are"])),
    Step::new("sim-1", || simulate("", 0, 5000, "probes")),
    Step::new("sim-2", || simulate("", 5000, 5000, "probes")),
    Step::new("sim-3", || simulate("", 10_000, 5000, "probes")),
    Step::new("sim-4", || simulate("", 15_000, 5000, "probes")),
    Step::new("sim-tuning", || simulate("tuning", 0, 200, "tuning-probes")),
    Step::new("sim-forecasts", || simulate("forecasts", 0, 100, "forecasts-probes")),
    Step::new("demo-week", || ignored(&[], &["the_demo_of_a_week"])),
    Step::new("sim-bookings", || simulate("bookings", 0, 500, "bookings-probes")),
    Step::new("sim-vectors", || simulate("vectors", 0, 100, "vectors-probes")),
    Step::new("sim-columns", || simulate("columns", 0, 300, "columns-probes")),
    Step::new("sim-changes", || simulate("changes", 0, 5000, "changes-probes")),
    Step::new("sim-changes-2", || simulate("changes", 5000, 5000, "changes-probes")),
    Step::new("sim-everything", || {
        Checked
            .program("orrery-sim")?
            .args(["--workload", "everything", "--seeds", "2000", "--all-pairs"])
            .run()
    }),
    Step::new("sim-erasure", || simulate("erasure", 0, 400, "erasure-probes")),
    Step::new("sim-raft", || simulate("raft", 0, 20_000, "raft-probes")),
    Step::new("sim-cluster-1", || simulate("cluster", 0, 2500, "cluster-probes")),
    Step::new("sim-cluster-2", || simulate("cluster", 2500, 2500, "cluster-probes")),
    Step::new("sim-shards-1", || simulate("shards", 0, 10_000, "shards-probes")),
    Step::new("sim-shards-2", || simulate("shards", 10_000, 10_000, "shards-probes")),
    Step::new("sim-applications", bindings::python::applications),
    Step::new("mutation-all", || Checked.program("orrery-mutation")?.run()),
    Step::new("fuzz-long", || {
        fuzz(["sql", "protocol", "mysql", "flight", "neon", "rest", "ingest", "redis"])
    }),
    Step::new("fuzz-files", || fuzz(["pages", "log"])),
    Step::new("limits-all", || Checked.program("orrery-limits")?.run()),
    Step::new("chaos-long", chaos_at_length),
    Step::new("operations", || suites::OPERATIONS.run(Checked)),
    Step::new("operator", operator::on_kubernetes),
    Step::new("madsim", || chaos(&["madsim", "--seeds", "20"])),
    Step::new("corpora", || given(&[Need::Shared("corpora/postgres")], corpora)),
    Step::new("azure", || suites::AZURE.run(Checked)),
    Step::new("changes", || suites::CHANGES.run(Checked)),
    Step::new("programs", || suites::PROGRAMS.run(Checked)),
    Step::new("shards", || suites::SHARDS.run(Checked)),
    Step::new("soak", || suites::SOAK.run(Checked)),
    Step::new("upgrade", released::upgrade),
    Step::new("differential", differential),
    Step::new("postgres", compare_with_postgres),
    Step::new("plans", compare_plans),
    Step::new("tpch-large", || ignored(&[Need::Shared("corpora/tpch")], &["at_a_tenth_and_at_one"])),
    Step::new("flights-year", || {
        ignored(&[Need::Flights, Need::PythonSqlite], &["the_whole_year", "all_flights"])
    }),
    Step::new("npm-package", bindings::javascript::run),
    Step::new("wasm-clippy", crate::wasm::clippy),
    Step::new("windows", crate::cross::windows),
    Step::new("arm", crate::cross::arm),
    Step::new("sqlalchemy", bindings::python::sqlalchemy_suite),
    Step::new("spark", bindings::python::spark),
    Step::new("console", || suites::CONSOLE.run(Checked)),
    Step::new("threads", || {
        cargo(&["run", "--locked", "--profile", "checked", "-p", "orrery-threads"]).run()
    }),
    Step::new("train", check_train),
    Step::new("coverage", coverage::run),
];

/// The least share of PostgreSQL's regression statements that must pass. It is raised with the score, never lowered.
const REGRESS_LEAST_PERCENT: &str = "90";
/// The same for the interleavings of PostgreSQL's isolation specs.
const ISOLATION_LEAST_PERCENT: &str = "97.9";

/// An empty `workload` lets each seed choose. The run must reach every rare state that `tests/seeds/PROBES.txt` lists.
fn simulate(workload: &str, from: u64, count: u64, probes: &str) -> Result<Outcome, Failure> {
    let mut sim = Checked.program("orrery-sim")?;
    if !workload.is_empty() {
        sim = sim.args(["--workload", workload]);
    }
    let seeds = ["--from".into(), from.to_string(), "--seeds".into(), count.to_string()];
    sim.args(seeds).args(["--probes", &format!("tests/seeds/{probes}.txt")]).run()
}

/// All tests of the protocols other than PostgreSQL's.
fn protocols() -> Result<Outcome, Failure> {
    suites::REDIS.run(Checked)?;
    suites::MYSQL_FLIGHT.run(Checked)?;
    suites::HTTP_PROTOCOLS.run(Checked)
}

/// Generated statements and definitions beside PostgreSQL 15, and the .slt files of vectors on pgvector.
fn compare_with_postgres() -> Result<Outcome, Failure> {
    let python = || clients::python_with(&[suites::POSTGRES]);
    let definitions = python()?.args(["tests/definitions_on_postgres.py", "--seeds", "10", "--orrery"]);
    definitions.args([clients::orrery(Checked)?]).run()?;
    python()?.args(["tests/dumps_on_postgres.py", "--orrery"]).args([clients::orrery(Checked)?]).run()?;
    let with_module = bindings::python::installed()?.map_err(Failure::new)?;
    program(&with_module.to_string_lossy())
        .args(["-B", "tests/random_on_postgres.py", "--seeds", "17"])
        .run()?;

    // conda-forge has this version of pgvector only for a newer PostgreSQL.
    let programs = tools::install_conda("postgres", &["postgresql=17", "pgvector=0.8"])?;
    let files = program("git").args(["ls-files", "tests/slt/vectors/*.slt"]).output()?;
    python()?
        .args(["tests/verify_on_postgres.py", "--strict"])
        .args(files.lines())
        .env("POSTGRES_BIN", programs)
        .run()
}

/// Compares the answers and the rows read of generated statements with PostgreSQL's.
fn compare_plans() -> Result<Outcome, Failure> {
    clients::python_with(&[suites::POSTGRES])?
        .args(["tests/plans_on_postgres.py", "--brief", "--seeds", "20"])
        .args(["--known", "tests/plan_generator/known_findings.txt", "--orrery"])
        .args([clients::orrery(Checked)?])
        .run()
}

fn fuzz<const N: usize>(targets: [&str; N]) -> Result<Outcome, Failure> {
    let fuzzer = Checked.build("orrery-fuzz")?;
    let target = |name| program(&fuzzer.to_string_lossy()).args([name, "--iterations", "20000"]);
    run_side_by_side(targets.map(target))
}

fn chaos_at_length() -> Result<Outcome, Failure> {
    let built = Checked.build("orrery-chaos")?;
    let simulated = |(name, count)| program(&built.to_string_lossy()).args([name, "--seeds", count]);
    run_side_by_side([("turmoil", "100"), ("turmoil-cluster", "100")].map(simulated))?;
    Ok(chaos(&["processes", "--kills", "50"])?.and(chaos_in_namespaces("3")?))
}

/// SQLite's whole sample, and PostgreSQL's regression files and isolation specs.
fn corpora() -> Result<Outcome, Failure> {
    run_side_by_side([
        Checked.program("corpus")?,
        Checked.program("regress")?.args(["--least", REGRESS_LEAST_PERCENT]),
        Checked.program("isolation")?.args(["--least", ISOLATION_LEAST_PERCENT]),
    ])
}

/// Generated queries, compared with other plans and with SQLite.
fn differential() -> Result<Outcome, Failure> {
    cargo(&[
        "build",
        "--locked",
        "--profile",
        "checked",
        "--bin",
        "differential",
        "--features",
        "orrery-tests/sqlite",
    ])
    .run()?;
    let built = target_folder().join("checked/differential");
    let part = |from| program(&built.to_string_lossy()).args(["--from", from, "--seeds", "150"]);
    run_side_by_side(["0", "150"].map(part))
}

/// `train` is a workspace of its own, and in no build of the database.
fn check_train() -> Result<Outcome, Failure> {
    let check = cargo(&["check", "--locked", "--all-targets", "--manifest-path", "train/Cargo.toml"]);
    check.env("CARGO_TARGET_DIR", target_folder().join("train")).run()
}
