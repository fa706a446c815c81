//! The CI tier, which `.ci/run` runs after the quick one: lints, WebAssembly, the bindings, real clients, corpora and more seeds.
//!
//! It has two lanes. The first often waits for a download, a browser or one large crate, and the second keeps the other core busy.

use super::quick::built;
use super::suite::{self, Need, given, ignored};
use crate::command::{Failure, Outcome, cargo, program, target_folder};
use crate::step::Step;
use crate::{bindings, cargo_deny, clients, tools, wasm};

/// Steps whose real servers hold elections come last, when the other lane has ended.
pub const STEPS: &[Step] = &[
    Step::required("deny", cargo_deny::run),
    Step::required("xtask", || cargo(&["test", "--locked", "--quiet", "-p", "xtask"]).run()),
    Step::required("clippy", clippy),
    Step::required("wasm", wasm::run_quickly),
    Step::optional("wasm-traces", wasm::traces::run),
    Step::required("more-tests", || suite::run(suite::CI_TIER.iter().copied())),
    Step::required("doctests", || cargo(&["test", "--locked", "--quiet", "--doc"]).run()),
    Step::optional("disk-tests", || ignored(&[Need::Root], &["disk::"])),
    Step::optional("flights", || ignored(&[Need::PythonSqlite], &["a_month_of_flights"])),
    Step::optional("tpch", || ignored(&[Need::Shared("corpora/tpch")], &["at_a_hundredth"])),
    Step::optional("estimates", || ignored(&[Need::Shared("data/stats")], &["real_data_are"])),
    Step::optional("c", bindings::c::run),
    Step::optional("python", bindings::python::run),
    Step::optional("javascript", bindings::javascript::run_quickly),
    Step::optional("clients", || clients::run(&[])),
    Step::optional("chaos-processes", || chaos(&["processes"])),
    Step::optional("chaos-cluster", || chaos_in_namespaces("1")),
];

/// These never need cargo's lock on the target folder: they run what is built already, or build in a folder of their own.
pub const BACKGROUND_STEPS: &[Step] = &[
    Step::required("more-seeds", simulate),
    Step::required("fuzz", || built("orrery-fuzz")?.args(["--iterations", "100"]).run()),
    Step::required("limits", || built("orrery-limits")?.args(["--quick"]).run()),
    Step::required("turmoil", turmoil),
    Step::optional("sqlite-corpus", sqlite_corpus),
    Step::required("train", check_train),
];

/// One pass over the whole workspace, so that every crate is checked with one set of features. The slices `gpu` and `files` check those left out.
fn clippy() -> Result<Outcome, Failure> {
    cargo(&["clippy", "--workspace", "--exclude", "orrery-gpu", "--exclude", "orrery-formats", "--examples"])
        .args(suite::TARGETS)
        .args(["--", "-D", "warnings"])
        .run()
}

/// The first seeds of each workload run twice, and the two traces must be equal.
fn simulate() -> Result<Outcome, Failure> {
    let workloads: [(&[&str], u32, u32); 11] = [
        (&["--workload", "forecasts"], 1, 2),
        (&["--workload", "tuning"], 2, 3),
        (&["--workload", "bookings"], 2, 5),
        (&["--workload", "vectors"], 1, 2),
        (&["--workload", "columns"], 1, 3),
        (&["--workload", "changes"], 1, 5),
        (&["--workload", "erasure"], 1, 3),
        (&["--workload", "raft"], 100, 200),
        (&["--workload", "cluster"], 10, 30),
        (&["--workload", "shards"], 4, 12),
        (&[], 20, 70),
    ];
    for (workload, twice_count, count) in workloads {
        let sim = || Ok::<_, Failure>(built("orrery-sim")?.args(["--jobs", "1"]).args(workload));
        let (twice, once) = (twice_count.to_string(), (count - twice_count).to_string());
        sim()?.args(["--twice", "--seeds", &twice]).run()?;
        sim()?.args(["--from", &twice, "--seeds", &once]).run()?;
    }
    Ok(Outcome::Passed)
}

fn turmoil() -> Result<Outcome, Failure> {
    chaos(&["turmoil", "--seeds", "3"])?;
    chaos(&["roles"])?;
    chaos(&["turmoil-cluster", "--seeds", "2"])
}

fn sqlite_corpus() -> Result<Outcome, Failure> {
    let parts = ["evidence", "select", "groupby", "slt_good_129", "/1000"];
    given(&[Need::Shared("corpora/sqlite-slt.tar.gz")], || {
        built("corpus")?.args(["--jobs", "1"]).args(parts).run()
    })
}

/// `train` is a workspace of its own.
fn check_train() -> Result<Outcome, Failure> {
    let check = cargo(&["check", "--locked", "--all-targets", "--manifest-path", "train/Cargo.toml"]);
    check.env("CARGO_TARGET_DIR", target_folder().join("train")).run()
}

/// Runs `orrery-chaos`.
pub fn chaos(arguments: &[&str]) -> Result<Outcome, Failure> {
    if arguments.first() != Some(&"madsim") {
        return built("orrery-chaos")?.args(arguments).run();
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
