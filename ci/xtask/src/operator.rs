//! The slice `operator`: the checks of that workspace, then the operator against a real Kubernetes control plane.

use crate::bindings::python;
use crate::clients::{TESTS, python_environment, server};
use crate::command::{Failure, Outcome, cargo, program, target_folder};
use crate::tools;

pub fn run() -> Result<Outcome, Failure> {
    let target = target_folder().join("operator");
    for command in
        ["fmt --check", "clippy --locked --all-targets -- -D warnings", "test --locked", "build --locked"]
    {
        cargo(&[]).args(command.split(' ')).folder("operator").env("CARGO_TARGET_DIR", &target).run()?;
    }
    let needs = [("micromamba", "--version"), ("openssl", "version")];
    if !python::is_installed() || !needs.iter().all(|(name, flag)| program(name).args([*flag]).succeeds()) {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv, micromamba and openssl".into()));
    }
    if let skipped @ Outcome::Skipped(_) = tools::need_debian(&["libfaketime"])? {
        return Ok(skipped);
    }
    let packages = ["etcd", "kubernetes-server=1.34", "kubernetes-client=1.34"];
    program(&python_environment()?.to_string_lossy())
        .args(["-B", "-m", "pytest", "test_operator.py"])
        .folder(TESTS)
        .env("ORRERY", server()?)
        .env("ORRERY_OPERATOR", target.join("debug/orrery-operator"))
        .env("OPERATIONS_TOOLS", tools::install_conda("kubernetes", "kubectl", &packages)?)
        .run()
}
