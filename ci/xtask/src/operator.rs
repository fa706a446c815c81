//! The Kubernetes operator, which is a workspace of its own.

use crate::clients::suites;
use crate::command::{Failure, Outcome, Program, cargo, target_folder};
use crate::profile::Profile;

/// Its format, its lints, and the tests of its decisions.
pub fn check() -> Result<Outcome, Failure> {
    operator_cargo(&["fmt", "--check"]).run()?;
    // Clippy stands in for the compiler, so that Kubernetes' large crates are compiled once for the lints and the tests.
    let linted = |arguments| {
        operator_cargo(arguments)
            .env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver")
            .env("CARGO_BUILD_WARNINGS", "deny")
    };
    linted(&["build", "--locked", "--all-targets"]).run()?;
    linted(&["test", "--locked", "--all-targets"]).run()
}

/// Runs it against a real control plane.
pub fn on_kubernetes() -> Result<Outcome, Failure> {
    operator_cargo(&["build", "--locked"]).run()?;
    let operator = target_folder().join("operator/debug/orrery-operator");
    suites::OPERATOR.pytest(Profile::Checked)?.env("ORRERY_OPERATOR", operator).run()
}

fn operator_cargo(arguments: &[&str]) -> Program {
    cargo(arguments).folder("operator").env("CARGO_TARGET_DIR", target_folder().join("operator"))
}
