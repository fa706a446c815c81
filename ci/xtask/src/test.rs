//! `cargo xtask test`: the table of everything that must hold. `.ci/run` calls it, and so does a contributor.
//!
//! To add a check, add a row to [`STEPS`]. Counts are fixed, never seconds, so that a slow machine runs the same tests.

use crate::command::{Failure, Outcome, cargo, program, repository_root};
use crate::step::{Step, run_all, run_one};
use crate::{bindings, cargo_deny, clients, tidy, tools, wasm};

const STEPS: &[Step] = &[
    Step { name: "format", is_slow: false, may_lack_tools: false, run: format },
    Step { name: "tidy", is_slow: false, may_lack_tools: false, run: tidy::run },
    Step { name: "deny", is_slow: false, may_lack_tools: false, run: cargo_deny::run },
    Step { name: "clippy", is_slow: false, may_lack_tools: false, run: clippy },
    Step { name: "tests", is_slow: false, may_lack_tools: false, run: tests },
    Step { name: "doctests", is_slow: false, may_lack_tools: false, run: doctests },
    Step { name: "sim", is_slow: false, may_lack_tools: false, run: simulate },
    Step { name: "plants", is_slow: false, may_lack_tools: false, run: hunt_quickly },
    Step { name: "fuzz", is_slow: false, may_lack_tools: false, run: fuzz_quickly },
    Step { name: "chaos", is_slow: false, may_lack_tools: false, run: chaos_quickly },
    Step { name: "corpora, in part", is_slow: false, may_lack_tools: true, run: corpora_in_part },
    Step { name: "wasm", is_slow: false, may_lack_tools: false, run: wasm::run_quickly },
    Step { name: "wasm: traces", is_slow: false, may_lack_tools: true, run: wasm::traces::run },
    Step { name: "door: C", is_slow: false, may_lack_tools: true, run: bindings::c::run },
    Step { name: "door: Python", is_slow: false, may_lack_tools: true, run: bindings::python::run },
    Step {
        name: "doors: Node, browser",
        is_slow: false,
        may_lack_tools: true,
        run: bindings::javascript::run_quickly,
    },
    Step { name: "clients", is_slow: false, may_lack_tools: true, run: || clients::run(&[]) },
    // The long ones early, so that the lanes end together.
    Step { name: "sim at length", is_slow: true, may_lack_tools: false, run: simulate_at_length },
    Step {
        name: "cluster at length",
        is_slow: true,
        may_lack_tools: false,
        run: simulate_clusters_at_length,
    },
    Step { name: "plants, all", is_slow: true, may_lack_tools: false, run: hunt_all },
    Step { name: "corpora", is_slow: true, may_lack_tools: false, run: corpora },
    Step { name: "doors, as shipped", is_slow: true, may_lack_tools: true, run: bindings::javascript::run },
    Step { name: "fuzz at length", is_slow: true, may_lack_tools: false, run: fuzz_at_length },
    Step { name: "chaos at length", is_slow: true, may_lack_tools: false, run: chaos_at_length },
    Step { name: "slow tests", is_slow: true, may_lack_tools: false, run: slow_tests },
    Step { name: "differential", is_slow: true, may_lack_tools: false, run: differential },
    Step { name: "bench", is_slow: true, may_lack_tools: false, run: build_bench },
    Step { name: "threads", is_slow: true, may_lack_tools: false, run: try_orders_of_threads },
];

/// Runs every step, the slow ones only when `full`.
pub fn run(full: bool) -> Result<Outcome, Failure> {
    run_all(STEPS, full)
}

/// Runs one step.
pub fn run_step(name: &str) -> Result<Outcome, Failure> {
    run_one(STEPS, name)
}

fn format() -> Result<Outcome, Failure> {
    cargo(&["fmt", "--all", "--", "--check"]).run()
}

/// The orders of threads run with `--full` only, but take in the store's own files: a change there must not break them unseen.
fn clippy() -> Result<Outcome, Failure> {
    cargo(&["clippy", "--locked", "--all-targets", "--", "-D", "warnings"]).run()?;
    cargo(&["clippy", "--locked", "-p", "orrery-threads", "--", "-D", "warnings"]).run()
}

fn tests() -> Result<Outcome, Failure> {
    match tools::has_nextest() {
        true => cargo(&["nextest", "run", "--locked", "--no-fail-fast"]).run(),
        false => cargo(&["test", "--locked", "--no-fail-fast", "--lib", "--bins", "--tests"]).run(),
    }
}

/// Apart from the other tests, because nextest does not run them.
fn doctests() -> Result<Outcome, Failure> {
    cargo(&["test", "--locked", "--doc"]).run()
}

/// The ignored tests: they take minutes, and need the whole year of flights (`ORRERY_FLIGHTS`).
fn slow_tests() -> Result<Outcome, Failure> {
    let which = ["--test", "program", "--test", "database"];
    cargo(&["test", "--locked"]).args(which).args(["--", "--ignored", "--nocapture"]).run()
}

/// Fixed seeds, each twice; `sim/tests` replays those that once found something.
fn simulate() -> Result<Outcome, Failure> {
    let sim = || cargo(&["run", "--locked", "--bin", "orrery-sim", "--", "--twice"]);
    for (binding, count) in [("tuning", "10"), ("raft", "200"), ("cluster", "30")] {
        sim().args(["--door", binding, "--seeds", count]).run()?;
    }
    sim().args(["--seeds", "200"]).run()
}

/// As many seeds as an issue asks for; the rare states that a run of that length must reach are listed.
fn simulate_at_length() -> Result<Outcome, Failure> {
    let probes = ["--probes", "tests/seeds/probes.txt"];
    let sim = || cargo(&["run", "--locked", "--release", "-p", "orrery-sim", "--"]);
    sim().args(["--seeds", "20000"]).args(probes).run()?;
    sim().args(["--door", "tuning", "--seeds", "200", "--probes", "tests/seeds/tuning-probes.txt"]).run()
}

fn simulate_clusters_at_length() -> Result<Outcome, Failure> {
    let sim = |binding| cargo(&["run", "--locked", "--release", "-p", "orrery-sim", "--", "--door", binding]);
    sim("raft").args(["--seeds", "20000", "--probes", "tests/seeds/raft-probes.txt"]).run()?;
    sim("cluster").args(["--seeds", "5000", "--probes", "tests/seeds/cluster-probes.txt"]).run()
}

/// The bugs that most seeds would find.
fn hunt_quickly() -> Result<Outcome, Failure> {
    cargo(&["run", "--locked", "-p", "orrery-mutation", "--", "--quick"]).run()
}

fn hunt_all() -> Result<Outcome, Failure> {
    cargo(&["run", "--locked", "--release", "-p", "orrery-mutation"]).run()
}

/// The parts of the core where threads share memory.
fn try_orders_of_threads() -> Result<Outcome, Failure> {
    cargo(&["run", "--locked", "--release", "-p", "orrery-threads"]).run()
}

/// Runs `orrery-chaos`. madsim wants its flag in every crate, so it has a build of its own, without optimisation.
pub fn chaos(arguments: &[&str]) -> Result<Outcome, Failure> {
    let mut run = cargo(&["run", "--locked", "--bin", "orrery-chaos"]);
    if arguments.first() == Some(&"madsim") {
        let settings = [
            "build.rustflags=['--cfg=madsim']",
            "profile.dev.opt-level=0",
            "profile.dev.debug=0",
            "profile.dev.package.'*'.opt-level=0",
        ];
        run = run.args(settings.iter().flat_map(|it| ["--config", it])).args([
            "-p",
            "orrery-chaos",
            "--target-dir",
        ]);
        run = run.args([bindings::target_folder().join("madsim")]);
    }
    run.args(["--"]).args(arguments).run()
}

fn chaos_quickly() -> Result<Outcome, Failure> {
    chaos(&["turmoil", "--seeds", "10"])?;
    chaos(&["processes"])?;
    chaos_in_a_cluster("1")
}

/// It says itself where it lacks namespaces or nftables.
fn chaos_in_a_cluster(round_count: &str) -> Result<Outcome, Failure> {
    if !program("nft").args(["--version"]).succeeds() {
        drop(tools::install_debian(&["iproute2", "nftables"]));
    }
    chaos(&["cluster", "--rounds", round_count])
}

fn chaos_at_length() -> Result<Outcome, Failure> {
    chaos(&["turmoil", "--seeds", "100"])?;
    chaos(&["processes", "--kills", "50"])?;
    chaos_in_a_cluster("3")?;
    chaos(&["madsim", "--seeds", "3"])
}

/// A few seconds of each target.
fn fuzz_quickly() -> Result<Outcome, Failure> {
    cargo(&["run", "--locked", "--bin", "orrery-fuzz", "--", "--iterations", "100"]).run()
}

fn fuzz_at_length() -> Result<Outcome, Failure> {
    cargo(&["run", "--locked", "--release", "-p", "orrery-fuzz", "--", "--iterations", "20000"]).run()
}

/// A part of SQLite's sample.
fn corpora_in_part() -> Result<Outcome, Failure> {
    if !repository_root().join("../shared/corpora").exists() {
        return Ok(Outcome::Skipped("the corpora are not beside the repository".into()));
    }
    let parts = ["evidence", "select", "groupby", "slt_good_129", "/1000"];
    cargo(&["run", "--locked", "--bin", "corpus", "--"]).args(parts).run()
}

/// SQLite's whole sample, and PostgreSQL's regression files and isolation specs. They say themselves when the corpora are not there.
fn corpora() -> Result<Outcome, Failure> {
    let run = |program: &[&str]| {
        cargo(&["run", "--locked", "--release", "-p", "orrery-tests", "--bin"]).args(program).run()
    };
    run(&["corpus"])?;
    run(&["regress", "--", "--least", REGRESS_LEAST_PERCENT])?;
    run(&["isolation", "--", "--least", ISOLATION_LEAST_PERCENT])
}

/// Raised with the score, never lowered.
const REGRESS_LEAST_PERCENT: &str = "90";
/// Likewise, of interleavings.
const ISOLATION_LEAST_PERCENT: &str = "92";

/// Generated queries, held against SQLite too.
fn differential() -> Result<Outcome, Failure> {
    let program = ["--bin", "differential", "--features", "sqlite", "--", "--seeds", "300"];
    cargo(&["run", "--locked", "--release", "-p", "orrery-tests"]).args(program).run()
}

/// The peers are C libraries: building them is slow.
fn build_bench() -> Result<Outcome, Failure> {
    cargo(&["check", "--locked", "-p", "orrery-bench", "--all-targets"]).run()
}
