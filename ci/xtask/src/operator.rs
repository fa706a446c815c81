//! The Kubernetes operator, which is a workspace of its own.

use crate::clients::suites;
use crate::command::{Failure, Outcome, cargo, target_folder};
use crate::profile::Profile;

/// Its format, its lints, and the tests of its decisions.
pub fn check() -> Result<Outcome, Failure> {
    run_cargo(&["fmt", "--check"])?;
    run_cargo(&["clippy", "--locked", "--all-targets", "--", "-D", "warnings"])?;
    run_cargo(&["test", "--locked"])
}

/// Runs it against a real control plane.
pub fn on_kubernetes() -> Result<Outcome, Failure> {
    run_cargo(&["build", "--locked"])?;
    let operator = target_folder().join("operator/debug/orrery-operator");
    suites::OPERATOR.pytest(Profile::Checked)?.env("ORRERY_OPERATOR", operator).run()
}

fn run_cargo(arguments: &[&str]) -> Result<Outcome, Failure> {
    cargo(arguments).folder("operator").env("CARGO_TARGET_DIR", target_folder().join("operator")).run()
}
