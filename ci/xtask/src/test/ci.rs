//! The CI tier, which `.ci/run` runs after the quick one: lints, WebAssembly, the bindings, real clients, corpora and more seeds.
//!
//! It has two lanes. The first often waits for a download, a browser, a server or one large crate. The second keeps the other
//! core busy, and compiles only with the processor time that the first leaves.

use super::suite::{self, Need, given, ignored};
use crate::clients::suites;
use crate::command::{Failure, Outcome, Program, cargo, program, target_folder};
use crate::profile::Profile::Dev;
use crate::step::Step;
use crate::{bindings, cargo_deny, clients, lint, operator, tools, wasm};

/// Steps that use one core come first, beside the programs of the other lane. Steps whose real servers hold elections come last.
pub const STEPS: &[Step] = &[
    Step::new("deny", || cargo_deny::run(&[])),
    Step::new("lint", lint::run),
    Step::new("xtask", || cargo(&["test", "--locked", "--quiet", "-p", "xtask"]).run()),
    Step::new("doctests", || cargo(&["test", "--locked", "--quiet", "--doc"]).run()),
    Step::new("disk-tests", || ignored(&[Need::Root], &["disk::"])),
    Step::new("flights", || ignored(&[Need::PythonSqlite], &["a_month_of_flights"])),
    Step::new("raft-traces", || {
        given(&[Need::Shared("corpora/raft")], || {
            cargo(&["test", "--locked", "--test", "traces", "--", "--include-ignored"]).run()
        })
    }),
    Step::new("tpch", || ignored(&[Need::Shared("corpora/tpch")], &["at_a_hundredth"])),
    Step::new("instructions", instructions),
    Step::new("c", bindings::c::run_quickly),
    Step::new("files", || suites::FILES.run(Dev)),
    Step::new("slt-on-postgres", slt_on_postgres),
    Step::new("sdks", || suites::SDKS.run(Dev)),
    Step::new("dashboards", || suites::CONSOLE.run_matching(Dev, "test_monitoring")),
    Step::new("deploy", || suites::OPERATIONS.run_matching(Dev, "compose or every_option")),
    Step::new("python", bindings::python::run_quickly),
    Step::new("gpu", || with_gpu(&["-p", "orrery-gpu"])),
    Step::new("more-tests", suite::run_slt_sample),
    Step::new("redis", || suites::REDIS.run_quickly()),
    Step::new("mysql-flight", || suites::MYSQL_FLIGHT.run_quickly()),
    Step::new("http-protocols", || suites::HTTP_PROTOCOLS.run_quickly()),
    Step::new("wasm-traces", wasm::traces::run),
    Step::new("javascript", bindings::javascript::run_quickly),
    Step::new("slt-on-shards", || {
        suites::SHARDS.run_matching(Dev, "test_slt and (constraints/foreign or row_security)")
    }),
    Step::new("clients", || suites::DRIVERS.run(Dev)),
    Step::new("manual", || suites::MANUAL.run(Dev)),
    Step::new("chaos-processes", || chaos(&["processes"])),
    Step::new("chaos-cluster", || chaos_in_namespaces("1")),
];

/// These never need cargo's lock on the target folder: they run what is built already, or build in a folder of their own.
pub const BACKGROUND_STEPS: &[Step] = &[
    // It comes first, because steps of the other lane wait for its modules.
    Step::new("wasm", wasm::run_quickly),
    Step::new("more-seeds", simulate),
    Step::new("fuzz", || Dev.program("orrery-fuzz")?.args(["--iterations", "50"]).run()),
    Step::new("limits", || Dev.program("orrery-limits")?.args(["--quick"]).run()),
    Step::new("turmoil", turmoil),
    Step::new("sqlite-corpus", sqlite_corpus),
    Step::new("clippy", clippy),
    Step::new("operator-tests", operator::check),
];

/// One pass over the whole workspace, so that every crate is checked with one set of features. Then the Rust API alone
/// and without features, as a dependant may build it.
fn clippy() -> Result<Outcome, Failure> {
    let check = |selection: Program| {
        selection.args(["--", "-D", "warnings"]).env("CARGO_TARGET_DIR", target_folder().join("clippy")).run()
    };
    check(
        cargo(&["clippy", "--workspace", "--features", "orrerydb/full", "--examples"]).args(suite::TARGETS),
    )?;
    check(cargo(&["clippy", "--locked", "-p", "orrerydb", "--no-default-features"]))
}

/// Holds ten statements to the instruction counts in `ci/instructions.txt`.
fn instructions() -> Result<Outcome, Failure> {
    let python = clients::python_with(&[clients::Tool::Debian(&["valgrind"])])?;
    python.args(["bench/instruction_budget.py"]).args([Dev.build("orrery")?]).run()
}

/// Checks the .slt files against PostgreSQL 15, and those that need a later version against 18.
fn slt_on_postgres() -> Result<Outcome, Failure> {
    let verify = || {
        clients::python_with(&[suites::POSTGRES]).map(|python| python.args(["tests/verify_on_postgres.py"]))
    };
    verify()?.run()?;
    let programs = tools::install_conda("postgres", suites::POSTGRES_18_PACKAGES)?;
    // In git's patterns, a star also matches slashes.
    let files = program("git").args(["ls-files", "tests/slt/postgres18/*.slt"]).output()?;
    verify()?.args(files.lines()).env("POSTGRES_BIN", programs).run()
}

/// Runs the unit tests of these packages with a GPU. Debian's lavapipe stands in for a device.
pub fn with_gpu(packages: &[&str]) -> Result<Outcome, Failure> {
    let drivers = std::fs::read_dir("/usr/share/vulkan/icd.d");
    let has_driver = cfg!(target_os = "macos") || drivers.is_ok_and(|mut files| files.next().is_some());
    if !has_driver
        && let skipped @ Outcome::Skipped(_) = tools::install_debian(&["libvulkan1", "mesa-vulkan-drivers"])?
    {
        return Ok(skipped);
    }
    cargo(&["test", "--locked", "--lib"]).args(packages).run()
}

/// The first seeds of each workload run twice, and the two traces must be equal.
fn simulate() -> Result<Outcome, Failure> {
    let workloads: [(&[&str], &str); 12] = [
        (&["--workload", "forecasts"], "1"),
        (&["--workload", "tuning"], "1"),
        (&["--workload", "bookings"], "1"),
        (&["--workload", "vectors"], "1"),
        (&["--workload", "columns"], "1"),
        (&["--workload", "changes"], "2"),
        (&["--workload", "erasure"], "1"),
        (&["--workload", "raft"], "100"),
        (&["--workload", "cluster"], "5"),
        (&["--workload", "shards"], "4"),
        (&["--workload", "everything"], "2"),
        (&[], "20"),
    ];
    for (workload, seed_count) in workloads {
        Dev.program("orrery-sim")?
            .args(["--jobs", "1", "--twice", "--seeds", seed_count])
            .args(workload)
            .run()?;
    }
    Ok(Outcome::Passed)
}

/// The slice `chaos-long` runs a hundred seeds of each.
fn turmoil() -> Result<Outcome, Failure> {
    chaos(&["turmoil", "--seeds", "1"])?;
    chaos(&["roles"])?;
    chaos(&["turmoil-cluster", "--seeds", "1"])
}

/// The slice `corpora` runs all files.
fn sqlite_corpus() -> Result<Outcome, Failure> {
    let parts = ["evidence", "select1", "select2", "slt_good_129"];
    given(&[Need::Shared("corpora/sqlite-slt.tar.gz")], || {
        Dev.program("corpus")?.args(["--jobs", "1"]).args(parts).run()
    })
}

/// Runs `orrery-chaos`.
pub fn chaos(arguments: &[&str]) -> Result<Outcome, Failure> {
    if arguments.first() != Some(&"madsim") {
        return Dev.program("orrery-chaos")?.args(arguments).run();
    }
    // madsim is switched on by a `cfg` flag, which cargo gives to every crate. So it has a build of its own, without optimisation.
    cargo(&["run", "--locked", "--profile", "unoptimised", "-p", "orrery-chaos"])
        .args(["--config", "build.rustflags=['--cfg=madsim']", "--"])
        .args(arguments)
        .env("CARGO_TARGET_DIR", target_folder().join("madsim"))
        .run()
}

/// `orrery-chaos` reports itself as skipped where it lacks namespaces or nftables.
pub fn chaos_in_namespaces(round_count: &str) -> Result<Outcome, Failure> {
    if !program("nft").args(["--version"]).succeeds() {
        tools::install_debian(&["iproute2", "nftables"])?;
    }
    chaos(&["cluster", "--rounds", round_count])
}
