//! The slice `mysql-flight`: the real clients of MySQL's protocol and of Flight SQL.

use crate::bindings::python;
use crate::clients::{TESTS, python_environment, server};
use crate::command::{Failure, Outcome, program};
use crate::{npm, tools};

const FOLDER: &str = "protocols/mysql_flight";

pub fn run() -> Result<Outcome, Failure> {
    if !python::is_installed()
        || !npm::is_installed()
        || !program("micromamba").args(["--version"]).succeeds()
    {
        return Ok(Outcome::Skipped(
            "it needs Python 3.10 with venv, Node 20 with npm, and micromamba".into(),
        ));
    }
    if let skipped @ Outcome::Skipped(_) =
        tools::need_debian(&["mariadb-client-core", "openssl", "sysbench"])?
    {
        return Ok(skipped);
    }
    let (python, folder) = (python_environment()?, format!("{TESTS}/{FOLDER}"));
    python::pip(&python, &["-r", &format!("{folder}/requirements.txt")])?;
    program(&python.to_string_lossy())
        .args(["-B", "-m", "pytest", FOLDER])
        .folder(TESTS)
        .env("ORRERY", server()?)
        .env("NODE_MODULES", npm::install(&folder, "node-mysql")?.join("node_modules"))
        .env("GRPCURL", tools::install_conda("grpcurl", "grpcurl", &["grpcurl"])?.join("grpcurl"))
        .run()
}
