//! The quick tier, README's test command. It compiles the engine once, installs nothing and needs nothing beside the clone.

use super::suite;
use crate::command::{Failure, Outcome, Program, cargo, program, target_folder};
use crate::step::Step;
use crate::tidy;

pub const STEPS: &[Step] = &[
    Step::required("format", || cargo(&["fmt", "--all", "--", "--check"]).run()),
    Step::required("tidy", tidy::run),
    Step::required("build", build),
    Step::required("tests", || suite::run(suite::CI_TIER.iter().flat_map(|name| ["--skip", name]))),
    Step::required("sim", simulate),
    Step::required("mutation", || built("orrery-mutation")?.args(["--quick"]).run()),
];

/// The one build: libraries, programs and tests of the default members.
pub fn build() -> Result<Outcome, Failure> {
    cargo(&["build"]).args(suite::TARGETS).run()
}

/// A program of the one build. It is started directly: `cargo run` would wait for whatever another lane compiles.
pub fn built(name: &str) -> Result<Program, Failure> {
    let path = target_folder().join("debug").join(name);
    if !crate::command::is_in_background() {
        cargo(&["build", "--locked", "--quiet", "--bin", name]).run()?;
    }
    Ok(program(&path.to_string_lossy()))
}

fn simulate() -> Result<Outcome, Failure> {
    built("orrery-sim")?.args(["--seeds", "50"]).run()?;
    built("orrery-sim")?.args(["--workload", "raft", "--seeds", "50"]).run()?;
    built("orrery-sim")?.args(["--workload", "cluster", "--seeds", "5"]).run()
}
