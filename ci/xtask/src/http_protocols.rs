//! The slice `http-protocols`: the real clients of Neon, PostgREST, InfluxDB and Prometheus, and PostGraphile.

use crate::bindings::{javascript, python};
use crate::clients::{TESTS, python_environment, server};
use crate::command::{Failure, Outcome, program};
use crate::{console, npm};

pub const FOLDER: &str = "tests/clients/protocols/http_port";

pub fn run() -> Result<Outcome, Failure> {
    if !python::is_installed() || !npm::is_installed() {
        return Ok(Outcome::Skipped("it needs Python 3.10 with venv, and Node 20 with npm".into()));
    }
    let chromium = match javascript::chromium()? {
        Ok(chromium) => chromium,
        Err(why) => return Ok(Outcome::Skipped(why)),
    };
    let Some(prometheus) = console::prometheus_folder()? else {
        return Ok(Outcome::Skipped("it needs prometheus and promtool on the PATH, or Debian".into()));
    };
    let python = python_environment()?;
    python::pip(&python, &["-r", &format!("{FOLDER}/requirements.txt")])?;
    program(&python.to_string_lossy())
        .args(["-B", "-m", "pytest", "protocols/http_port"])
        .folder(TESTS)
        .env("ORRERY", server()?)
        .env("CHROMIUM", chromium)
        .env("NODE_MODULES", npm::install(FOLDER, "node-http-protocols")?.join("node_modules"))
        .env("PROMETHEUS_TOOLS", prometheus)
        .run()
}
