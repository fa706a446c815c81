//! The two builds that tests run. Both have assertions, overflow checks and the injected bugs.

use crate::command::{Failure, Program, cargo, is_in_background, program, target_folder};
use std::path::PathBuf;

#[derive(Clone, Copy)]
pub enum Profile {
    /// The quickest from cold, and so the one build of the quick and CI tiers.
    Dev,
    /// Optimised and incremental, for daily work and the slices.
    Checked,
}

impl Profile {
    /// Builds a program of the default members, and returns its path.
    pub fn build(self, name: &str) -> Result<PathBuf, Failure> {
        let (profile, folder) = match self {
            Profile::Dev => ("dev", "debug"),
            Profile::Checked => ("checked", "checked"),
        };
        // The background lane starts after the build, and cargo would wait for whatever the other lane compiles.
        if !is_in_background() {
            // Naming no package gives the dependencies of all programs the same features, and so one build.
            cargo(&["build", "--locked", "--profile", profile, "--bin", name]).run()?;
        }
        Ok(target_folder().join(folder).join(name))
    }

    /// Builds a program, and returns the command that runs it.
    pub fn program(self, name: &str) -> Result<Program, Failure> {
        Ok(program(&self.build(name)?.to_string_lossy()))
    }
}
