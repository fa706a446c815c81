//! The quick tier, README's test command. It compiles the engine once, installs nothing and needs nothing beside the clone.

use super::suite;
use crate::command::{Failure, Outcome, cargo};
use crate::profile::Profile::Dev;
use crate::step::Step;
use crate::tidy;

pub const STEPS: &[Step] = &[
    Step::new("format", || cargo(&["fmt", "--all", "--", "--check"]).run()),
    Step::new("tidy", tidy::run),
    Step::new("build", build),
    Step::new("tests", suite::run_quick),
    Step::new("sim", simulate),
    Step::new("mutation", || Dev.program("orrery-mutation")?.args(["--quick"]).run()),
];

/// The one build: libraries, programs and tests of the default members.
pub fn build() -> Result<Outcome, Failure> {
    cargo(&["build"]).args(suite::TARGETS).run()
}

fn simulate() -> Result<Outcome, Failure> {
    Dev.program("orrery-sim")?.args(["--seeds", "50"]).run()?;
    Dev.program("orrery-sim")?.args(["--workload", "raft", "--seeds", "50"]).run()?;
    Dev.program("orrery-sim")?.args(["--workload", "cluster", "--seeds", "5"]).run()
}
