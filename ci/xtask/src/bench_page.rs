//! `cargo xtask bench-page`: builds Orrery as `cargo install` and `pip install` do, installs its peers, and runs `bench/page/make.py`.

use crate::bindings::python;
use crate::clients::{self, suites::POSTGRES};
use crate::command::{Failure, Outcome, cargo, program, repository_root, target_folder};

const PROFILE: &str = "release";

/// The arguments are those of the script.
pub fn run(arguments: &[String]) -> Result<Outcome, Failure> {
    // This installs PostgreSQL, whose programs the script finds through `pg_config`.
    clients::python_with(&[POSTGRES])?;
    cargo(&["build", "--locked", "--profile", PROFILE, "-p", "orrery-cli"]).run()?;
    let interpreter = python::install(PROFILE, "python-bench")?;
    python::pip(&interpreter, &["-r", "bench/page/requirements.txt"])?;

    let import_roots = ["bench", clients::TESTS].map(|folder| repository_root().join(folder));
    let import_path = std::env::join_paths(import_roots)
        .map_err(|error| Failure::new(format!("the repository's path: {error}")))?;
    program(&interpreter.to_string_lossy())
        .args(["-B", "bench/page/make.py"])
        .args([target_folder().join(PROFILE).join("orrery")])
        .args(arguments)
        .env("PYTHONPATH", import_path)
        .run()
}
