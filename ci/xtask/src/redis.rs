//! The slice `redis`: real clients against `orrery serve --redis`, and its replies against Valkey's.

use crate::bindings::python;
use crate::clients::{TESTS, python_environment, server};
use crate::command::{Failure, Outcome, program};
use crate::tools;

pub fn run() -> Result<Outcome, Failure> {
    let needs = [("micromamba", "--version"), ("openssl", "version")];
    if !python::is_installed() || !needs.iter().all(|(name, flag)| program(name).args([*flag]).succeeds()) {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv, micromamba and openssl".into()));
    }
    let (python, valkey) =
        (python_environment()?, tools::install_conda("valkey", "valkey-server", &["valkey-server=9.1"])?);
    python::pip(&python, &["-r", "tests/clients/protocols/redis_port/requirements.txt"])?;
    let tests = program(&python.to_string_lossy()).args(["-B", "-m", "pytest", "protocols/redis_port"]);
    tests.folder(TESTS).env("ORRERY", server()?).env("VALKEY_TOOLS", valkey).run()
}
