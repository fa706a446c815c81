//! The slices of `--full`. Each can be run alone, and takes at most 40 minutes on two cores, its build included.
//!
//! Most run programs of the profile `checked`, which is optimised and keeps assertions, overflow checks and injected bugs.

use super::ci::{chaos, chaos_in_namespaces};
use super::coverage;
use super::suite::{Need, given, ignored};
use crate::bindings;
use crate::command::{Failure, Outcome, Program, cargo, program, run_side_by_side, target_folder};
use crate::step::Step;

pub const SLICES: &[Step] = &[
    Step::required("sim-1", || simulate("", 0, 5000, "probes")),
    Step::required("sim-2", || simulate("", 5000, 5000, "probes")),
    Step::required("sim-3", || simulate("", 10_000, 5000, "probes")),
    Step::required("sim-4", || simulate("", 15_000, 5000, "probes")),
    Step::required("sim-tuning", || simulate("tuning", 0, 200, "tuning-probes")),
    Step::required("sim-forecasts", || simulate("forecasts", 0, 100, "forecasts-probes")),
    Step::required("demo-week", || ignored(&[], &["the_demo_of_a_week"])),
    Step::required("sim-bookings", || simulate("bookings", 0, 500, "bookings-probes")),
    Step::required("sim-vectors", || simulate("vectors", 0, 100, "vectors-probes")),
    Step::required("sim-columns", || simulate("columns", 0, 300, "columns-probes")),
    Step::required("sim-changes", || simulate("changes", 0, 10_000, "changes-probes")),
    Step::required("sim-erasure", || simulate("erasure", 0, 400, "erasure-probes")),
    Step::required("sim-raft", || simulate("raft", 0, 20_000, "raft-probes")),
    Step::required("sim-cluster-1", || simulate("cluster", 0, 2500, "cluster-probes")),
    Step::required("sim-cluster-2", || simulate("cluster", 2500, 2500, "cluster-probes")),
    Step::required("sim-shards-1", || simulate("shards", 0, 10_000, "shards-probes")),
    Step::required("sim-shards-2", || simulate("shards", 10_000, 10_000, "shards-probes")),
    Step::optional("sim-applications", bindings::python::applications),
    Step::required("mutation-all", || {
        Checked::build("orrery-mutation", &[])?.program("orrery-mutation").run()
    }),
    Step::required("fuzz-long", fuzz),
    Step::required("limits-all", || Checked::build("orrery-fuzz", &[])?.program("orrery-limits").run()),
    Step::optional("chaos-long", chaos_at_length),
    Step::optional("operations", crate::clients::operations),
    Step::optional("operator", crate::operator::run),
    Step::required("madsim", || chaos(&["madsim", "--seeds", "20"])),
    Step::optional("corpora", || given(&[Need::Shared("corpora/postgres")], corpora)),
    Step::optional("changes", || {
        Checked::build("orrery-cli", &[])?;
        crate::clients::changes(&target_folder().join("checked/orrery"))
    }),
    Step::optional("shards", || {
        Checked::build("orrery-cli", &[])?;
        crate::clients::shards(&target_folder().join("checked/orrery"))
    }),
    Step::optional("http-protocols", crate::http_protocols::run),
    Step::optional("sdks", crate::clients::sdks),
    Step::optional("redis", crate::redis::run),
    Step::required("differential", differential),
    Step::optional("plans", || {
        Checked::build("orrery-cli", &[])?;
        crate::clients::compare_plans(&target_folder().join("checked/orrery"))
    }),
    Step::optional("tpch-large", || ignored(&[Need::Shared("corpora/tpch")], &["at_a_tenth_and_at_one"])),
    Step::optional("flights-year", || {
        ignored(&[Need::Flights, Need::PythonSqlite], &["the_whole_year", "all_flights"])
    }),
    Step::optional("npm-package", bindings::javascript::run),
    Step::optional("sqlalchemy", bindings::python::sqlalchemy_suite),
    Step::optional("console", crate::console::run),
    Step::optional("mysql-flight", crate::mysql_flight::run),
    Step::required("threads", || Checked::build("orrery-threads", &[])?.program("orrery-threads").run()),
    Step::optional("gpu", gpu),
    Step::optional("files", files),
    Step::optional("coverage", coverage::run),
];

/// The least share of PostgreSQL's regression statements that must pass. It is raised with the score, never lowered.
const REGRESS_LEAST_PERCENT: &str = "90";
/// The same for the interleavings of PostgreSQL's isolation specs.
const ISOLATION_LEAST_PERCENT: &str = "92";

/// A package whose programs are built in the profile `checked`.
struct Checked;

impl Checked {
    fn build(package: &str, options: &[&str]) -> Result<Checked, Failure> {
        cargo(&["build", "--locked", "--profile", "checked", "-p", package])
            .args(options)
            .run()
            .map(|_| Checked)
    }

    fn program(&self, name: &str) -> Program {
        program(&target_folder().join("checked").join(name).to_string_lossy())
    }
}

/// An empty `workload` lets each seed choose. The run must reach every rare state that `tests/seeds/PROBES.txt` lists.
fn simulate(workload: &str, from: u64, count: u64, probes: &str) -> Result<Outcome, Failure> {
    let mut sim = Checked::build("orrery-sim", &[])?.program("orrery-sim");
    if !workload.is_empty() {
        sim = sim.args(["--workload", workload]);
    }
    let seeds = ["--from".into(), from.to_string(), "--seeds".into(), count.to_string()];
    sim.args(seeds).args(["--probes", &format!("tests/seeds/{probes}.txt")]).run()
}

/// The shader against the CPU, then SQL with and without it. Debian's lavapipe stands in for a device.
fn gpu() -> Result<Outcome, Failure> {
    let has_driver = cfg!(target_os = "macos") || std::path::Path::new("/usr/share/vulkan/icd.d").exists();
    if !has_driver
        && let skipped @ Outcome::Skipped(_) =
            crate::tools::install_debian(&["libvulkan1", "mesa-vulkan-drivers"])?
    {
        return Ok(skipped);
    }
    cargo(&["clippy", "--locked", "-p", "orrery-gpu", "--all-targets", "--", "-D", "warnings"]).run()?;
    cargo(&["test", "--locked", "-p", "orrery-gpu", "--lib"]).run()?;
    cargo(&["test", "--locked", "-p", "orrerydb", "--features", "full", "--lib", "gpu"]).run()
}

/// Parquet, Arrow, xlsx and zstd, against the programs that write them.
fn files() -> Result<Outcome, Failure> {
    cargo(&["clippy", "--locked", "-p", "orrery-formats", "--all-targets", "--", "-D", "warnings"]).run()?;
    cargo(&["build", "--locked", "-p", "orrery-cli", "--features", "formats"]).run()?;
    crate::clients::formats(&target_folder().join("debug/orrery"))
}

fn fuzz() -> Result<Outcome, Failure> {
    let built = Checked::build("orrery-fuzz", &[])?;
    let target = |name| built.program("orrery-fuzz").args([name, "--iterations", "20000"]);
    run_side_by_side(
        ["pages", "log", "sql", "protocol", "mysql", "flight", "neon", "rest", "ingest", "redis"].map(target),
    )
}

fn chaos_at_length() -> Result<Outcome, Failure> {
    let built = Checked::build("orrery-chaos", &[])?;
    let simulated = |(name, count)| built.program("orrery-chaos").args([name, "--seeds", count]);
    run_side_by_side([("turmoil", "100"), ("turmoil-cluster", "100")].map(simulated))?;
    Ok(chaos(&["processes", "--kills", "50"])?.and(chaos_in_namespaces("3")?))
}

/// SQLite's whole sample, and PostgreSQL's regression files and isolation specs.
fn corpora() -> Result<Outcome, Failure> {
    let built = Checked::build("orrery-tests", &[])?;
    run_side_by_side([
        built.program("corpus"),
        built.program("regress").args(["--least", REGRESS_LEAST_PERCENT]),
        built.program("isolation").args(["--least", ISOLATION_LEAST_PERCENT]),
    ])
}

/// Generated queries, compared with other plans and with SQLite.
fn differential() -> Result<Outcome, Failure> {
    let built = Checked::build("orrery-tests", &["--bin", "differential", "--features", "sqlite"])?;
    let part = |from| built.program("differential").args(["--from", from, "--seeds", "150"]);
    run_side_by_side(["0", "150"].map(part))
}
