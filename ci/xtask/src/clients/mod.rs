//! Runs other people's programs against `orrery`, through pytest. [`suites`] lists the tests, and [`tool`] installs
//! what they need.

pub mod suites;
mod tool;

pub use tool::Tool;

use crate::bindings::python;
use crate::command::{Failure, Outcome, Program, program, repository_root, target_folder};
use crate::profile::Profile;
use std::path::PathBuf;

pub const TESTS: &str = "tests/clients";

/// Tests that need the same tools.
pub struct Suite {
    tools: &'static [Tool],
    /// The arguments of pytest that select the tests, with paths from [`TESTS`].
    selection: &'static [&'static str],
}

impl Suite {
    /// Runs all of its tests.
    pub fn run(&self, profile: Profile) -> Result<Outcome, Failure> {
        self.pytest(profile)?.run()
    }

    /// Runs the tests that are not marked `slow`, on the build of the CI tier.
    pub fn run_quickly(&self) -> Result<Outcome, Failure> {
        self.pytest(Profile::Dev)?.args(["-m", "not slow"]).run()
    }

    /// Runs the tests whose names match an expression of `pytest -k`. It fails if none does.
    pub fn run_matching(&self, profile: Profile, expression: &str) -> Result<Outcome, Failure> {
        self.pytest(profile)?.args(["-k", expression]).run()
    }

    /// Installs the tools, builds `orrery`, and returns the command that runs the tests.
    pub fn pytest(&self, profile: Profile) -> Result<Program, Failure> {
        let pytest = python_with(self.tools)?.args(["-m", "pytest", "-c", "pyproject.toml"]);
        Ok(pytest.args(self.selection).folder(TESTS).env("ORRERY", orrery(profile)?))
    }
}

/// The program that `ORRERY` names, or else a new build.
pub fn orrery(profile: Profile) -> Result<PathBuf, Failure> {
    match std::env::var_os("ORRERY") {
        Some(path) => Ok(repository_root().join(path)),
        None => profile.build("orrery"),
    }
}

/// The clients' Python, with these tools installed and named in its environment.
pub fn python_with(tools: &[Tool]) -> Result<Program, Failure> {
    let python = python_environment()?;
    let command = program(&python.to_string_lossy()).args(["-B"]);
    tools.iter().try_fold(command, |command, tool| tool.provide(&python, command))
}

/// The Python that has the clients' packages.
pub fn python_environment() -> Result<PathBuf, Failure> {
    if !python::is_installed() {
        return Err(Failure::new("needs Python 3.10 or newer, with venv"));
    }
    let folder = target_folder().join("bindings/python-clients");
    let python = match folder.join("bin/pytest").exists() {
        true => folder.join("bin/python"),
        false => python::environment(&folder)?,
    };
    python::pip(&python, &["-r", "tests/clients/requirements.txt"])?;
    Ok(python)
}
