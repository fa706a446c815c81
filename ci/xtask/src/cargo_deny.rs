//! Runs cargo-deny with the rules of `deny.toml`.

use crate::command::{Failure, Outcome, program};
use crate::tools;

/// Licences, sources and duplicate versions. The public workflow adds `advisories`, whose database changes daily.
const OFFLINE_CHECKS: &[&str] = &["bans", "licenses", "sources"];

/// Runs these checks, or without any those that need no network.
pub fn run(checks: &[&str]) -> Result<Outcome, Failure> {
    let checks = if checks.is_empty() { OFFLINE_CHECKS } else { checks };
    let deny = tools::install_conda("cargo-deny", &["cargo-deny=0.19.0"])?.join("cargo-deny");
    program(&deny.to_string_lossy()).args(["--locked", "check", "--deny", "warnings"]).args(checks).run()
}
