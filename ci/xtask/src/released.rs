//! The slice `upgrade`: builds released programs from the repository's history, and upgrades their clusters.

use crate::clients::suites;
use crate::command::{Failure, Outcome, cargo, program, repository_root, target_folder};
use crate::profile::Profile;
use std::path::PathBuf;

struct Release {
    commit: &'static str,
    /// Names its program to the tests. If it is set already, nothing is built.
    variable: &'static str,
}

const RELEASES: &[Release] = &[
    Release { commit: "ec3c1699", variable: "ORRERY_RELEASED" },
    Release { commit: "432e227c", variable: "ORRERY_RELEASED_432E227" },
];

/// These programs handle few rows, so optimising them would take far longer than it saves.
const QUICK_BUILD: &[&str] = &[
    "profile.dev.opt-level=0",
    "profile.dev.package.'*'.opt-level=0",
    "profile.dev.debug=false",
    "profile.dev.incremental=false",
    "profile.dev.codegen-units=1",
];

pub fn upgrade() -> Result<Outcome, Failure> {
    let mut tests = suites::UPGRADE.pytest(Profile::Checked)?;
    for release in RELEASES {
        tests = tests.env(release.variable, release.program()?);
    }
    tests.run()
}

impl Release {
    fn program(&self) -> Result<PathBuf, Failure> {
        if let Some(path) = std::env::var_os(self.variable) {
            return Ok(repository_root().join(path));
        }
        let clone = target_folder().join("released").join(self.commit);
        if !clone.exists() {
            program("git").args(["clone", "--quiet", "--no-checkout", "."]).args([&clone]).run()?;
        }
        program("git").args(["checkout", "--quiet", "--detach", self.commit]).folder(&clone).run()?;
        let build = cargo(&["build", "--locked", "-p", "orrery-cli", "--target-dir", "target"]);
        let settings = QUICK_BUILD.iter().flat_map(|setting| ["--config", setting]);
        build.args(settings).folder(&clone).run()?;
        Ok(clone.join("target/debug/orrery"))
    }
}
